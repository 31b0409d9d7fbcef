//! The connection limit and its eviction policy.
//!
//! When all slots are taken, each new connection evicts one that has no admitted request. Shares keep those that have one
//! from taking all slots. Rejected connections go first. New ones may take a quarter of the slots before they go ahead of
//! idle ones, and then the address with the most loses its oldest. During a flood, a client therefore has time to
//! complete its handshake and first request.

use std::cmp::Reverse;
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
        let permit = self.acquire_permit(limits).await;
        let state = Arc::new(ConnectionState::new(limits, permit));
        let mut connections = lock(&self.connections);
        let id = connections.next_id;
        connections.next_id += 1;
        connections.open.insert(id, Arc::downgrade(&state));
        Slot { state, id, connections: Arc::clone(&self.connections) }
    }

    async fn acquire_permit(&self, limits: &Limits) -> OwnedSemaphorePermit {
        loop {
            if let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() {
                return permit;
            }
            // Give the evicted connection time to close before evicting a second one.
            let wait = match self.eviction_candidate(limits) {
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

    /// Returns the connection to evict, or `None` if all have admitted requests, or already evicted.
    fn eviction_candidate(&self, limits: &Limits) -> Option<Arc<ConnectionState>> {
        let open: Vec<Arc<ConnectionState>> = lock(&self.connections).open.values().filter_map(Weak::upgrade).collect();
        let candidates = open.into_iter().filter(|state| !state.evicted.is_cancelled());
        let ranked: Vec<_> = candidates.filter_map(|state| Some((state.eviction_rank()?, state))).collect();
        let is_new = |rank: &EvictionRank| matches!(rank, EvictionRank::Unauthenticated(_));
        let mut new_by_peer = BTreeMap::<_, usize>::new();
        for (_, state) in ranked.iter().filter(|(rank, _)| is_new(rank)) {
            *new_by_peer.entry(state.peer()).or_default() += 1;
        }
        let spares_new = new_by_peer.values().sum::<usize>() <= limits.connections / 4;
        let order = |(rank, state): &(EvictionRank, Arc<ConnectionState>)| match rank {
            EvictionRank::Rejected(_) => (0, Reverse(0), *rank),
            EvictionRank::Idle(_) => (2, Reverse(0), *rank),
            EvictionRank::Unauthenticated(_) => {
                (if spares_new { 3 } else { 1 }, Reverse(new_by_peer.get(&state.peer()).copied().unwrap_or(0)), *rank)
            }
        };
        ranked.into_iter().min_by_key(order).map(|(_, state)| state)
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
    async fn new_connection_outlasts_idle_ones_and_a_flood_from_another_address() {
        let limits = Limits { connections: 8, ..Limits::default() };
        let (slots, mut open) = (Slots::new(&limits), Vec::new());
        // The first connection is the newcomer. Then come users with rejected requests, and a flood.
        for (peer, is_user, victim) in [(1, false, 0), (2, true, 1), (2, false, 1), (2, false, 2)] {
            let slot = slots.acquire(&limits).await;
            slot.state.peer.get_or_init(|| [127, 0, 0, peer].into());
            let request = is_user.then(|| (slot.state.mark_user(), slot.state.begin()));
            open.push((slot, request));
            tokio::time::advance(Duration::from_millis(1)).await;
            let candidate = slots.eviction_candidate(&limits).expect("no request was admitted");
            assert!(Arc::ptr_eq(&candidate, &open[victim].0.state), "with {} connections", open.len());
        }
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
