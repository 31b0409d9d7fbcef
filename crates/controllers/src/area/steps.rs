//! The bounded decide-and-apply loop of a reconcile.
//!
//! A decision function plans one write at a time. Each response goes into the cache, so a controller can decide
//! again immediately instead of waiting for the watch.

use std::time::Duration;

use allotment_framework::{Env, Next, ReconcileError};
use jiff::Timestamp;

/// Requeue delay after the step limit is reached. It only needs to let other keys go first.
const YIELD_DELAY: Duration = Duration::from_millis(1);

/// The outcome of deciding and applying once.
pub(crate) enum Step<T = ()> {
    /// Decide again, passing this value to the next step.
    Continue(T),
    /// End the reconcile.
    Done(Next),
}

impl<T> Step<T> {
    /// Ends the reconcile until something changes.
    pub(crate) const AWAIT_CHANGE: Self = Step::Done(Next::Change);

    /// Ends the reconcile until something changes or `deadline` is reached.
    pub(crate) fn done_until(deadline: Option<Timestamp>, env: &Env) -> Self {
        Step::Done(deadline.map_or(Next::Change, |deadline| Next::After(env.until(deadline))))
    }
}

impl Step {
    /// Continues if the cache reflects the write, and otherwise waits for its watch event.
    pub(crate) fn after_write(cached: bool) -> Self {
        if cached { Step::Continue(()) } else { Step::AWAIT_CHANGE }
    }
}

/// Calls `step` until it is done or fails, starting with `state`.
///
/// After `max_steps` the key is requeued, so an object that never converges cannot keep a worker.
pub(crate) async fn run_steps<T, F>(
    max_steps: usize,
    mut state: T,
    mut step: impl FnMut(T) -> F,
) -> Result<Next, ReconcileError>
where
    F: Future<Output = Result<Step<T>, ReconcileError>>,
{
    for _ in 0..max_steps {
        match step(state).await? {
            Step::Continue(next_state) => state = next_state,
            Step::Done(next) => return Ok(next),
        }
    }
    Ok(Next::After(YIELD_DELAY))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn yields_at_the_step_limit() {
        let done_at_third =
            |count| async move { Ok(if count == 3 { Step::AWAIT_CHANGE } else { Step::Continue(count + 1) }) };
        assert_eq!(run_steps(3, 1, done_at_third).await.unwrap(), Next::Change);
        assert_eq!(run_steps(2, 1, done_at_third).await.unwrap(), Next::After(YIELD_DELAY));
    }
}
