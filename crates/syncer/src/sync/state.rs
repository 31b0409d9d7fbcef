//! The syncer's in-memory state for one cluster. It only saves requests, and is rebuilt after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};

use allotment_machinery::sync::IgnorePoison as _;
use jiff::Timestamp;

use crate::names::{Source, VirtualCluster};

pub(super) struct ClusterState {
    pub(super) cluster: VirtualCluster,
    /// The address of the API server's Service, once the namespace is complete. The lock serializes its creation.
    pub(super) api_address: tokio::sync::Mutex<Option<IpAddr>>,
    /// The address of CoreDNS, once its objects exist.
    pub(super) dns_address: tokio::sync::Mutex<Option<IpAddr>>,
    /// Held while a ConfigMap or a Secret is copied, because many Pods can need the same one.
    pub(super) copying: tokio::sync::Mutex<()>,
    memory: Mutex<Memory>,
}

#[derive(Default)]
pub(super) struct Memory {
    last_rank: u64,
    /// The ConfigMaps and Secrets that are used or may have a copy, and whether the copy is known to be current.
    pub(super) copies: BTreeMap<Source, bool>,
    /// The Pods that have a Secret with tokens, with `POD_UID/EPOCH` and the time of renewal if they are known.
    pub(super) tokens: BTreeMap<Source, Option<(String, Timestamp)>>,
    /// The objects that wait for the quota or for a claim.
    pub(super) waiting: BTreeSet<Source>,
}

impl ClusterState {
    pub(super) fn new(cluster: VirtualCluster) -> Self {
        let (api_address, dns_address, copying, memory) = Default::default();
        ClusterState { cluster, api_address, dns_address, copying, memory }
    }

    pub(super) fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().ignore_poison()
    }

    /// Returns the position of the cluster's next key in the queue. Each key counts as one second of service, so the
    /// key of a quiet cluster precedes the backlog of a busy one.
    pub(super) fn next_rank(&self, now_secs: u64, is_queue_empty: bool) -> u64 {
        let mut memory = self.memory();
        memory.last_rank = if is_queue_empty { now_secs } else { memory.last_rank.max(now_secs) } + 1;
        memory.last_rank
    }
}
