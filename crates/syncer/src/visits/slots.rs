//! Limits the listener's connections and its waiting requests, for each cluster and in total.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_apiserver::listener::Limits;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;

/// Each waiting request needs a file descriptor, and the API's listeners need far more of them.
const MAX_WAITING: usize = 1024;
const MAX_WAITING_PER_CLUSTER: usize = 256;
/// The limit for each cluster once half of all slots are taken. It takes 64 more clusters to fill the other half.
const MAX_RESERVED_PER_CLUSTER: usize = 8;
/// The connections beyond the waiting requests can be evicted, so the listener always accepts a new one.
const MAX_CONNECTIONS: usize = MAX_WAITING + 512;
/// The time for sending a request's headers, or for reading a response. The peer is a nearby ingress controller.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the limits of a listener that serves a `VisitService`.
pub(crate) fn limits() -> Limits {
    Limits {
        connections: MAX_CONNECTIONS,
        // An HTTP/2 connection can then hold no more requests than any other.
        streams: 1,
        first_request: PEER_TIMEOUT,
        idle: PEER_TIMEOUT,
        stalled: PEER_TIMEOUT,
        unread: PEER_TIMEOUT,
        ..Limits::default()
    }
}

/// The slots for waiting requests.
#[derive(Clone, Default)]
pub(super) struct Slots(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    total: usize,
    /// Only clusters with waiting requests have an entry.
    by_cluster: BTreeMap<ObjectKey, usize>,
}

/// The slot of one waiting request, which is free again once this is dropped.
pub(super) struct Slot {
    slots: Slots,
    cluster: ObjectKey,
}

impl Slots {
    pub(super) fn try_acquire(&self, cluster: &ObjectKey) -> Option<Slot> {
        let mut counts = self.0.lock().ignore_poison();
        let own = counts.by_cluster.get(cluster).copied().unwrap_or(0);
        let limit = if counts.total < MAX_WAITING / 2 { MAX_WAITING_PER_CLUSTER } else { MAX_RESERVED_PER_CLUSTER };
        if own >= limit || counts.total >= MAX_WAITING {
            return None;
        }
        counts.total += 1;
        counts.by_cluster.insert(cluster.clone(), own + 1);
        Some(Slot { slots: self.clone(), cluster: cluster.clone() })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut counts = self.slots.0.lock().ignore_poison();
        counts.total -= 1;
        let Some(own) = counts.by_cluster.get_mut(&self.cluster) else { return };
        *own -= 1;
        if *own == 0 {
            counts.by_cluster.remove(&self.cluster);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes all slots that a cluster can get.
    fn flood(slots: &Slots, cluster: usize) -> Vec<Slot> {
        let key = ObjectKey::new("clusters", cluster.to_string());
        std::iter::from_fn(|| slots.try_acquire(&key)).collect()
    }

    #[test]
    fn flooded_clusters_leave_slots_for_others() {
        let slots = Slots::default();
        let held: Vec<Vec<Slot>> = (0..67).map(|cluster| flood(&slots, cluster)).collect();
        for (cluster, expected) in [(0, 256), (1, 256), (2, 8), (65, 8), (66, 0)] {
            assert_eq!(held[cluster].len(), expected, "cluster {cluster}");
        }
        assert!(held.iter().map(Vec::len).sum::<usize>() < limits().connections);
    }

    #[test]
    fn cluster_without_waiting_requests_has_no_entry() {
        let slots = Slots::default();
        for _ in 0..5 {
            assert_eq!(flood(&slots, 0).len(), MAX_WAITING_PER_CLUSTER);
        }
        assert!(slots.0.lock().unwrap().by_cluster.is_empty());
    }
}
