//! Owned task groups. Tasks stop with their group, and their panics are reported to its owner.

use std::future::Future;
use std::panic::{AssertUnwindSafe, Location};

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::FailureSignal;

/// A group of tasks with one owner. Dropping a handle has no effect; [`Tasks::stop`] stops the tasks.
///
/// # Guarantees
/// A panicking task triggers the group's failure signal. The other tasks keep running until the owner reacts.
#[derive(Clone, Debug, Default)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    failure_signal: FailureSignal,
    /// The parent group's tracker, so that stopping the parent also waits for this group.
    parent: Option<TaskTracker>,
}

impl Tasks {
    /// Creates a group that reports panics to `failure_signal`.
    pub fn with_failure_signal(failure_signal: FailureSignal) -> Self {
        Tasks { failure_signal, ..Tasks::default() }
    }

    /// Creates a child group with its own failure signal. It can be stopped separately, and stops with this group.
    pub fn child(&self) -> Self {
        let stop = self.stop.child_token();
        Tasks { stop, parent: Some(self.tracker.clone()), ..Tasks::default() }
    }

    /// Returns the signal that is triggered when a task panics.
    pub fn failure_signal(&self) -> &FailureSignal {
        &self.failure_signal
    }

    /// Spawns `task`. When the group stops, the task is dropped at its next await.
    #[track_caller]
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_until_stopped(Box::pin(task));
    }

    /// Spawns a task that shuts down gracefully. It must finish once [`Tasks::stopping`] is cancelled.
    #[track_caller]
    pub fn spawn_draining(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    #[track_caller]
    fn spawn_until_stopped(&self, task: BoxFuture<'static, ()>) {
        let stop = self.stop.clone();
        self.spawn_draining(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
    }

    /// Takes a boxed future, so that Tokio's task code is compiled once instead of once for each caller.
    #[track_caller]
    fn spawn_boxed(&self, task: BoxFuture<'static, ()>) {
        let failure_signal = self.failure_signal.clone();
        let location = Location::caller();
        let parent_token = self.parent.as_ref().map(TaskTracker::token);
        self.tracker.spawn(async move {
            // Unwind safety: the owner stops or restarts the whole group, discarding any half-updated state.
            if AssertUnwindSafe(task).catch_unwind().await.is_err() {
                failure_signal.trigger(format!("the task spawned at {}:{} panicked", location.file(), location.line()));
            }
            drop(parent_token);
        });
    }

    /// Returns a token that is cancelled when the group stops.
    pub fn stopping(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Stops all tasks and waits for them to finish.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[tokio::test]
    async fn panic_signals_only_its_own_group() {
        let tasks = Tasks::default();
        let (other, ended) = (Arc::new(tokio::sync::Notify::new()), Arc::new(AtomicBool::new(false)));
        let (child, resume, flag) = (tasks.child(), other.clone(), ended.clone());
        child.spawn(async move {
            resume.notified().await;
            flag.store(true, Ordering::Relaxed);
            std::future::pending().await
        });
        child.spawn(async { panic!("injected") });
        let reason = child.failure_signal().triggered().await;
        assert!(reason.starts_with("the task spawned at ") && reason.contains("tasks.rs:"), "{reason}");
        assert_eq!(tasks.failure_signal().reason(), None, "the parent group is not signalled");
        other.notify_one();
        tokio::task::yield_now().await;
        assert!(ended.load(Ordering::Relaxed), "the other task keeps running");
        tasks.spawn_draining(async { panic!("injected") });
        tasks.failure_signal().triggered().await;
        tasks.stop().await;
    }

    #[tokio::test]
    async fn children_stop_separately_or_with_their_parent() {
        struct DropFlag(Arc<AtomicBool>);
        impl Drop for DropFlag {
            fn drop(&mut self) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let tasks = Tasks::default();
        let spawn = |child: &Tasks| {
            let dropped = Arc::new(AtomicBool::new(false));
            let flag = DropFlag(dropped.clone());
            child.spawn(async move {
                let _flag = flag;
                std::future::pending().await
            });
            dropped
        };
        let (first, second) = (tasks.child(), tasks.child());
        let (first_dropped, second_dropped) = (spawn(&first), spawn(&second));
        first.stop().await;
        assert_eq!((first_dropped.load(Ordering::Relaxed), second_dropped.load(Ordering::Relaxed)), (true, false));
        tasks.stop().await;
        assert!(second_dropped.load(Ordering::Relaxed));
    }
}
