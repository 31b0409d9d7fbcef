//! A wrapper that polls a future only after that future has asked for it.
//!
//! `select!` polls all of its branches whenever one of them wakes the task. Polling a timer or a cancellation token
//! takes locks, which a busy connection or watch would pay for several times for each request or event.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// A future that is cheap to poll while it waits. It allocates, so it suits futures that outlive many polls.
pub(crate) struct WhenWoken<F> {
    future: Pin<Box<F>>,
    /// The waker of `future`, while it is pending.
    signal: Option<Arc<Signal>>,
}

/// A waker that records the wake-up before it passes it on.
struct Signal {
    is_woken: AtomicBool,
    task: Waker,
}

impl<F: Future> WhenWoken<F> {
    pub(crate) fn new(future: F) -> Self {
        WhenWoken { future: Box::pin(future), signal: None }
    }

    pub(crate) fn get_ref(&self) -> &F {
        &self.future
    }

    #[cold]
    fn poll_future(&mut self, task: &Waker) -> Poll<F::Output> {
        // Each poll gets a new signal, so no flag is ever reset, and no wake-up can be lost in a race with that.
        let signal = Arc::new(Signal { is_woken: AtomicBool::new(false), task: task.clone() });
        let waker = Waker::from(Arc::clone(&signal));
        let polled = self.future.as_mut().poll(&mut Context::from_waker(&waker));
        self.signal = polled.is_pending().then_some(signal);
        polled
    }
}

impl<F: Future> Future for WhenWoken<F> {
    type Output = F::Output;

    #[inline]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.get_mut();
        if let Some(signal) = &this.signal
            && signal.task.will_wake(cx.waker())
            && !signal.is_woken.load(Ordering::Acquire)
        {
            return Poll::Pending;
        }
        this.poll_future(cx.waker())
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::sync::atomic::AtomicUsize;

    use futures::FutureExt as _;
    use tokio::sync::oneshot;
    use tokio::task::JoinSet;

    use super::*;

    /// Polls once with the waker of the current task.
    async fn poll_once<F: Future + Unpin>(future: &mut F) -> Poll<F::Output> {
        poll_fn(|cx| Poll::Ready(future.poll_unpin(cx))).await
    }

    #[tokio::test]
    async fn skips_polls_until_the_future_is_woken() {
        let (sender, mut receiver) = oneshot::channel();
        let polls = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&polls);
        let mut future = WhenWoken::new(poll_fn(move |cx| {
            counted.fetch_add(1, Ordering::Relaxed);
            receiver.poll_unpin(cx)
        }));
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            for _ in 0..3 {
                assert!(poll_once(&mut future).await.is_pending());
            }
            assert_eq!(polls.load(Ordering::Relaxed), 1);
            sender.send(7).expect("the receiver waits");
            future.await
        });
        assert_eq!(tasks.join_all().await, [Ok(7)]);
    }

    #[tokio::test]
    async fn wakes_the_task_that_polled_last() {
        let (sender, receiver) = oneshot::channel();
        let mut future = WhenWoken::new(receiver);
        assert!(poll_once(&mut future).await.is_pending());
        let (polled, has_polled) = oneshot::channel();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            assert!(poll_once(&mut future).await.is_pending());
            polled.send(()).expect("the test waits");
            future.await
        });
        has_polled.await.expect("the task runs");
        sender.send(7).expect("the receiver waits");
        assert_eq!(tasks.join_all().await, [Ok(7)]);
    }
}
