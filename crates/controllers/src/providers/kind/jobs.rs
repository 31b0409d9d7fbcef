//! Background jobs for `kind` commands that take minutes. Each Cluster has at most one job at a time.

use std::collections::BTreeMap;
use std::future::Future;

use allotment_core::providers::{FORCE_DELETE_TIMEOUT, Job, kind_retry_delay};
use tokio::task::{AbortHandle, JoinError, JoinSet};
use tokio::time::Instant;

/// The failure message of a job that panicked.
const PANICKED: &str = "internal error while running the command; see the server log";

/// The jobs, by Cluster UID. Dropping this value aborts them.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    running: JoinSet<(String, Result<(), String>)>,
    states: BTreeMap<String, State>,
}

#[derive(Debug)]
struct State {
    /// Whether the last job creates the cluster, as opposed to deleting it.
    creates: bool,
    failures: u32,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    Running { task: AbortHandle, since: Instant },
    Succeeded,
    Failed { message: String, due: Instant },
}

impl State {
    fn failed(&mut self, message: String) {
        self.failures = self.failures.saturating_add(1);
        self.phase = Phase::Failed { message, due: Instant::now() + kind_retry_delay(self.failures) };
    }
}

impl Jobs {
    /// Returns the status of the Cluster's job.
    pub(super) fn status(&mut self, uid: &str) -> Job {
        self.reap();
        let Some(State { creates, phase, .. }) = self.states.get(uid) else { return Job::None };
        match phase {
            Phase::Succeeded => Job::None,
            Phase::Running { since, .. } => {
                Job::Running { makes: *creates, long: since.elapsed() >= FORCE_DELETE_TIMEOUT }
            }
            Phase::Failed { message, due } => {
                Job::Failed { made: *creates, message: message.clone(), due: Instant::now() >= *due }
            }
        }
    }

    /// Starts a job for the Cluster, unless one is running.
    pub(super) fn start(
        &mut self,
        uid: &str,
        creates: bool,
        work: impl Future<Output = Result<(), String>> + Send + 'static,
    ) {
        if matches!(self.status(uid), Job::Running { .. }) {
            return;
        }
        let failures = self.states.get(uid).map_or(0, |state| state.failures);
        let task = {
            let uid = uid.to_owned();
            self.running.spawn(async move { (uid, work.await) })
        };
        let phase = Phase::Running { task, since: Instant::now() };
        self.states.insert(uid.to_owned(), State { creates, failures, phase });
    }

    /// Aborts the Cluster's job and its processes. The job counts as running until it has stopped.
    pub(super) fn abort(&self, uid: &str) {
        if let Some(State { phase: Phase::Running { task, .. }, .. }) = self.states.get(uid) {
            task.abort();
        }
    }

    /// Discards the result of a finished job.
    pub(super) fn forget(&mut self, uid: &str) {
        self.reap();
        if self.states.get(uid).is_some_and(|state| !matches!(state.phase, Phase::Running { .. })) {
            self.states.remove(uid);
        }
    }

    fn reap(&mut self) {
        while let Some(ended) = self.running.try_join_next() {
            match ended {
                Ok((uid, outcome)) => {
                    let Some(state) = self.states.get_mut(&uid) else { continue };
                    match outcome {
                        Ok(()) => (state.failures, state.phase) = (0, Phase::Succeeded),
                        Err(message) => state.failed(message),
                    }
                }
                Err(error) => self.record_join_error(&error),
            }
        }
    }

    /// Records a job that was aborted or panicked. It would otherwise appear to run forever.
    fn record_join_error(&mut self, error: &JoinError) {
        let is_same_task =
            |state: &State| matches!(&state.phase, Phase::Running { task, .. } if task.id() == error.id());
        let Some((uid, state)) = self.states.iter_mut().find(|(_, state)| is_same_task(state)) else { return };
        if error.is_cancelled() {
            let uid = uid.clone();
            self.states.remove(&uid);
        } else {
            state.failed(PANICKED.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn runs_one_job_per_cluster_and_backs_off() {
        let mut jobs = Jobs::default();
        assert_eq!(jobs.status("a"), Job::None);
        jobs.start("a", true, async { Err("no disk".to_owned()) });
        jobs.start("a", true, async { panic!("a second job was started") });
        assert_eq!(jobs.status("a"), Job::Running { makes: true, long: false });
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        assert_eq!(jobs.status("a"), Job::Failed { made: true, message: "no disk".to_owned(), due: false });
        tokio::time::sleep(kind_retry_delay(1)).await;
        assert_eq!(jobs.status("a"), Job::Failed { made: true, message: "no disk".to_owned(), due: true });
        jobs.start("a", true, async { Ok(()) });
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        assert_eq!(jobs.status("a"), Job::None);
        jobs.forget("a");
        assert!(jobs.states.is_empty());
    }
    #[tokio::test(start_paused = true)]
    async fn panic_is_a_failure_but_abort_is_not() {
        let mut jobs = Jobs::default();
        jobs.start("a", true, async { panic!("injected") });
        jobs.start("b", false, std::future::pending());
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        assert_eq!(jobs.status("a"), Job::Failed { made: true, message: PANICKED.to_owned(), due: false });
        tokio::time::sleep(FORCE_DELETE_TIMEOUT).await;
        assert_eq!(jobs.status("b"), Job::Running { makes: false, long: true });
        jobs.abort("b");
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        assert_eq!(jobs.status("b"), Job::None);
        jobs.forget("a");
        assert!(jobs.states.is_empty());
    }
}
