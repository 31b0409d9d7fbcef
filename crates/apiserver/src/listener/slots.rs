//! The connection limit and its eviction policy.
//!
//! When all slots are taken, each new connection evicts the oldest unauthenticated one. During a flood, a client
//! therefore has until the slots turn over once to complete its handshake and first request. Idle connections are
//! evicted next. Authenticated connections with a request in flight are never evicted, and the new one waits.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::CLOSE_TIMEOUT;
use super::connection::{ConnectionState, EvictionRank};
use super::limits::Limits;

/// How often to retry while no connection can be evicted.
const EVICTION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The connection slots of one listener.
#[derive(Clone)]
pub(super) struct Slots {
    permits: Arc<Semaphore>,
    connections: Arc<Mutex<Connections>>,
}

#[derive(Default)]
struct Connections {
    next_id: u64,
    open: BTreeMap<u64, Weak<ConnectionState>>,
}

/// The slot of an open connection.
pub(super) struct Slot {
    pub(super) state: Arc<ConnectionState>,
    id: u64,
    connections: Arc<Mutex<Connections>>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        lock(&self.connections).open.remove(&self.id);
    }
}

fn lock(connections: &Mutex<Connections>) -> MutexGuard<'_, Connections> {
    connections.lock().ignore_poison()
}

impl Slots {
    pub(super) fn new(limits: &Limits) -> Self {
        Slots { permits: Arc::new(Semaphore::new(limits.connections)), connections: Arc::default() }
    }

    /// Acquires a slot for an accepted connection, evicting another if necessary.
    pub(super) async fn acquire(&self, limits: &Limits) -> Slot {
        let permit = self.acquire_permit().await;
        let state = Arc::new(ConnectionState::new(limits, permit));
        let mut connections = lock(&self.connections);
        let id = connections.next_id;
        connections.next_id += 1;
        connections.open.insert(id, Arc::downgrade(&state));
        Slot { state, id, connections: Arc::clone(&self.connections) }
    }

    async fn acquire_permit(&self) -> OwnedSemaphorePermit {
        loop {
            if let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() {
                return permit;
            }
            // Give the evicted connection time to close before evicting a second one.
            let wait = match self.eviction_candidate() {
                Some(state) => {
                    state.evicted.cancel();
                    CLOSE_TIMEOUT
                }
                None => EVICTION_POLL_INTERVAL,
            };
            let freed = tokio::time::timeout(wait, Arc::clone(&self.permits).acquire_owned());
            if let Ok(Ok(permit)) = freed.await {
                return permit;
            }
        }
    }

    /// Returns the connection to evict, or `None` if all are active and authenticated, or already evicted.
    fn eviction_candidate(&self) -> Option<Arc<ConnectionState>> {
        let open: Vec<Arc<ConnectionState>> = lock(&self.connections).open.values().filter_map(Weak::upgrade).collect();
        let candidates = open.into_iter().filter(|state| !state.evicted.is_cancelled());
        let ranked = candidates.filter_map(|state| state.eviction_rank().map(|eviction_rank| (eviction_rank, state)));
        ranked.min_by_key(|(eviction_rank, _): &(EvictionRank, _)| *eviction_rank).map(|(_, state)| state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn evicts_one_connection_per_new_connection() {
        let limits = Limits { connections: 3, ..Limits::default() };
        let slots = Slots::new(&limits);
        let mut acquired = Vec::new();
        for _ in 0..3 {
            let slot = slots.acquire(&limits).await;
            slot.state.mark_authenticated();
            drop(slot.state.begin());
            acquired.push(slot);
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        let evicted = |acquired: &[Slot]| acquired.iter().filter(|slot| slot.state.evicted.is_cancelled()).count();
        let incoming = slots.acquire(&limits);
        let mut incoming = std::pin::pin!(incoming);
        let early = tokio::time::timeout(CLOSE_TIMEOUT - Duration::from_millis(1), incoming.as_mut()).await;
        assert!(early.is_err() && acquired[0].state.evicted.is_cancelled(), "the longest-idle connection is evicted");
        assert_eq!(evicted(&acquired), 1);
        drop(acquired.remove(0));
        acquired.push(incoming.await);
        assert_eq!(evicted(&acquired), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn evicts_another_if_the_first_does_not_close() {
        let limits = Limits { connections: 2, ..Limits::default() };
        let slots = Slots::new(&limits);
        let acquired = [slots.acquire(&limits).await, slots.acquire(&limits).await];
        let incoming = tokio::time::timeout(CLOSE_TIMEOUT + EVICTION_POLL_INTERVAL, slots.acquire(&limits)).await;
        assert!(incoming.is_err() && acquired.iter().all(|slot| slot.state.evicted.is_cancelled()));
    }
}
