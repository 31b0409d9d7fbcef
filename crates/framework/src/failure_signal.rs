//! Panic handling (docs/adr/operations.md#panics): a signal for failures that affect a whole task group, and helpers
//! that confine a panic to one item.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};

use futures::FutureExt;
use tokio_util::sync::CancellationToken;
use tracing::error;

/// A one-shot signal that a component has failed. Clones share the signal, and only the first reason is kept.
#[derive(Clone, Debug, Default)]
pub struct FailureSignal(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    reason: OnceLock<String>,
    triggered: CancellationToken,
}

impl FailureSignal {
    /// Reports a failure.
    pub fn trigger(&self, reason: impl Into<String>) {
        self.0.reason.get_or_init(|| reason.into());
        self.0.triggered.cancel();
    }

    /// Waits for a failure and returns its reason.
    pub async fn triggered(&self) -> String {
        self.0.triggered.cancelled().await;
        self.reason().unwrap_or_default().to_owned()
    }

    /// Returns the reason if the signal has been triggered.
    pub fn reason(&self) -> Option<&str> {
        self.0.reason.get().map(String::as_str)
    }
}

/// Runs `work`, and returns `None` if it panics.
///
/// Only `item` is logged. The panic message goes to standard error alone, because it can contain object data.
pub async fn catch_panic<T>(item: &str, work: impl Future<Output = T>) -> Option<T> {
    let result = AssertUnwindSafe(work).catch_unwind().await;
    result.map_err(|_| error!("panicked while processing {item}; see the panic message above")).ok()
}

/// Runs a synchronous closure like [`catch_panic`].
pub fn catch_panic_sync<T>(item: &str, work: impl FnOnce() -> T) -> Option<T> {
    let result = catch_unwind(AssertUnwindSafe(work));
    result.map_err(|_| error!("panicked while processing {item}; see the panic message above")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn all_waiters_receive_the_first_reason() {
        let signal = FailureSignal::default();
        let early = signal.clone();
        let (early, ()) = tokio::join!(early.triggered(), async { signal.trigger("a") });
        signal.trigger("b");
        assert_eq!((early.as_str(), signal.triggered().await.as_str(), signal.reason()), ("a", "a", Some("a")));
    }

    #[tokio::test]
    async fn caught_panic_returns_none() {
        assert_eq!(catch_panic("an item", async { 1 }).await, Some(1));
        assert_eq!(catch_panic::<u8>("an item", async { panic!("injected") }).await, None);
        assert_eq!(
            (catch_panic_sync("an item", || 1), catch_panic_sync::<u8>("an item", || panic!("injected"))),
            (Some(1), None)
        );
    }
}
