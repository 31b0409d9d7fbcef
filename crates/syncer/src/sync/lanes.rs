//! The workers of one cluster. Deletions and Events have their own, so that neither waits for a rollout.

use std::collections::BTreeMap;
use std::sync::Mutex;

use allotment_apiserver::shares::Priority;
use allotment_machinery::sync::IgnorePoison as _;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio_util::sync::CancellationToken;

const ORDINARY_WORKERS: usize = 8;
const DELETION_WORKERS: usize = 4;
const EVENT_WORKERS: usize = 2;

pub(super) struct Lanes {
    ordinary: Semaphore,
    deletions: Semaphore,
    events: Semaphore,
    /// The keys whose reconcile has not started.
    backlog: Mutex<BTreeMap<String, Pending>>,
}

#[derive(Default)]
struct Pending {
    /// Cancelled once the key stands for a deletion.
    deletion: CancellationToken,
    /// Whether the key has left the queue, and waits for a worker.
    is_waiting: bool,
}

impl Default for Lanes {
    fn default() -> Self {
        let [ordinary, deletions, events] = [ORDINARY_WORKERS, DELETION_WORKERS, EVENT_WORKERS].map(Semaphore::new);
        Lanes { ordinary, deletions, events, backlog: Mutex::default() }
    }
}

impl Lanes {
    /// Adds a key to the backlog. Returns false if it already waits for a worker, and so needs no place in the queue.
    pub(super) fn add(&self, key: &str, is_deletion: bool) -> bool {
        let mut backlog = self.backlog.lock().ignore_poison();
        let pending = backlog.entry(key.to_owned()).or_default();
        if is_deletion {
            pending.deletion.cancel();
        }
        !pending.is_waiting
    }

    /// Waits for a worker. Returns `None` after [`Self::close`].
    pub(super) async fn enter(&self, key: &str, is_event: bool) -> Option<(SemaphorePermit<'_>, Priority)> {
        let deletion = {
            let mut backlog = self.backlog.lock().ignore_poison();
            let pending = backlog.entry(key.to_owned()).or_default();
            pending.is_waiting = true;
            pending.deletion.clone()
        };
        let (lane, priority) =
            if is_event { (&self.events, Priority::Watch) } else { (&self.ordinary, Priority::Ordinary) };
        let (worker, priority) = tokio::select! {
            biased;
            () = deletion.cancelled() => (self.deletions.acquire().await, Priority::Deletion),
            worker = lane.acquire() => (worker, priority),
        };
        self.backlog.lock().ignore_poison().remove(key);
        Some((worker.ok()?, priority))
    }

    pub(super) fn backlog(&self) -> usize {
        self.backlog.lock().ignore_poison().len()
    }

    pub(super) fn close(&self) {
        [&self.ordinary, &self.deletions, &self.events].into_iter().for_each(Semaphore::close);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.ordinary.is_closed()
    }
}
