//! Consistent reads. A read first waits at a barrier until the mirror includes every write that etcd has acknowledged.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::engine::{Engine, unavailable};
use super::proto::RangeRequest;
use crate::StoreError;

/// Delay before asking for etcd's revision again, for example during an election.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A read that waits at the barrier.
pub(super) type Waiter = oneshot::Sender<Result<(), StoreError>>;

tokio::task_local! {
    /// Whether the current request has passed a barrier.
    static PASSED: Cell<bool>;
}

/// Runs a request in which only the first read contacts etcd.
///
/// All reads of `request` reflect the writes that were acknowledged before it started, its own writes, and those that
/// [`crate::Store::lock`] guarantees. They may briefly miss other servers' later writes. The request must use only one
/// store. Other backends are unaffected.
pub fn with_one_read_barrier<F: Future>(request: F) -> impl Future<Output = F::Output> {
    PASSED.scope(Cell::new(false), request)
}

/// Records whether the current request's next read may skip the barrier.
pub(super) fn set_passed(passed: bool) {
    // Outside a request, every read waits.
    let _ = PASSED.try_with(|cell| cell.set(passed));
}

impl Engine {
    /// Waits until the mirror is current.
    pub(super) async fn read_barrier(&self) -> Result<(), StoreError> {
        if PASSED.try_with(Cell::get).unwrap_or(false) {
            return Ok(());
        }
        let (waiter, released) = oneshot::channel();
        // If the task has ended, the waiter is dropped, which the next line reports.
        let _ = self.barriers.send(waiter);
        released.await.map_err(|_| unavailable("it is closed"))??;
        set_passed(true);
        Ok(())
    }

    /// Releases the waiting reads in batches, each with one request to etcd.
    ///
    /// A read never joins a request that is already running, because its revision may predate the read.
    pub(super) async fn serve_barriers(self: Arc<Self>, mut waiting: mpsc::UnboundedReceiver<Waiter>) {
        let mut batch = Vec::new();
        while waiting.recv_many(&mut batch, usize::MAX).await > 0 {
            let result = tokio::time::timeout(self.options.request_timeout, self.reach_current_revision()).await;
            let result = result.map_err(|_| unavailable("etcd did not confirm its revision in time"));
            for waiter in batch.drain(..) {
                let _ = waiter.send(result.clone());
            }
        }
    }

    /// Retries until the mirror has reached a revision that etcd reported after this call.
    async fn reach_current_revision(&self) {
        loop {
            if let Ok(link) = self.link().await {
                let request = link.client.call(RangeRequest::count(self.layout.meta()));
                match link.retired.run_until_cancelled(request).await {
                    None => continue,
                    Some(Ok(response)) => {
                        if self.catch_up(&link, response.header.revision).await.is_ok() {
                            return;
                        }
                    }
                    Some(Err(error)) => tracing::debug!(%error, "failed to read etcd's revision, retrying"),
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
