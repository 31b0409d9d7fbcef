//! The syncer's in-memory state for one cluster. It only saves requests, and is rebuilt after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};

use allotment_api::hosts::Need;
use allotment_apiserver::shares::HostMemory;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use jiff::Timestamp;
use kube::core::Status;
use tokio::time::Instant;

use super::filling::FillMemory;
use super::first_pass::FirstPass;
use super::lanes::Lanes;
use super::network_policies::Applied;
use super::visits::VisitMode;
use crate::names::{Source, VirtualCluster};

pub(super) struct ClusterState {
    pub(super) cluster: VirtualCluster,
    pub(super) added_at: Timestamp,
    /// The address of the API server's Service, once the namespace is complete. The lock serializes its creation.
    pub(super) api_address: tokio::sync::Mutex<Option<IpAddr>>,
    /// The address of CoreDNS, once its objects exist.
    pub(super) dns_address: tokio::sync::Mutex<Option<IpAddr>>,
    /// Held while an object is written that many Pods or routes can need: a ConfigMap, a Secret, the claim of a mount or
    /// the Service for visits.
    pub(super) copying: tokio::sync::Mutex<()>,
    /// Held while the NetworkPolicies are written, so that no Pod overtakes them.
    pub(super) network_policies: tokio::sync::Mutex<Option<Applied>>,
    pub(super) lanes: Lanes,
    pub(super) first_pass: FirstPass,
    memory: Mutex<Memory>,
}

#[derive(Default)]
pub(super) struct Memory {
    /// The cached objects and the backlog.
    pub(super) charged: HostMemory,
    /// The ConfigMaps and Secrets that are used or may have a copy, and whether the copy is known to be current.
    pub(super) copies: BTreeMap<Source, bool>,
    /// The Pods that have a Secret with tokens, with their version and the time of renewal if they are known.
    pub(super) tokens: BTreeMap<Source, Option<(String, Timestamp)>>,
    /// The host namespace that `copies` and `tokens` describe.
    pub(super) namespace_uid: Option<String>,
    /// The objects that wait for the quota, for a claim or for CoreDNS.
    pub(super) waiting: BTreeSet<Source>,
    /// The terminating claims that wait for the deletion of a Pod.
    pub(super) held_claims: BTreeSet<Source>,
    /// The Pods for which no node of the host has room.
    pub(super) without_room: BTreeSet<Source>,
    /// The time until which each Pod waits for CoreDNS.
    pub(super) dns_deadlines: BTreeMap<Source, Instant>,
    pub(super) unknown_work: UnknownWork,
    pub(super) filling: FillMemory,
    /// Whether a Service has a cluster IP but no selector.
    pub(super) has_manual_endpoints: bool,
    /// The ClusterRequest for which the work that depends on it was last enqueued.
    pub(super) request: Option<ObjectKey>,
    /// The sleep for which the Pods were last enqueued, without its obstacle.
    pub(super) pod_orders: allotment_lifecycle::PodOrders,
    /// The mode for which the routes were last enqueued.
    pub(super) visit_mode: VisitMode,
    pub(super) is_visit_service_rejected: bool,
    /// The quota for which the namespace was last enqueued.
    pub(super) quota: Option<allotment_machinery::json::Map>,
    /// The last report about the mounts, as JSON.
    pub(super) mount_report: Option<String>,
    /// Whether a Pod has been seen with a mount that the cluster has lost.
    pub(super) uses_withdrawn_mount: bool,
    /// The settings of the host with which more of each object would be public.
    pub(super) needs: BTreeMap<Source, Vec<Need>>,
    /// The Services with annotations that may protect the routes to them or that those must report, each with a digest.
    pub(super) annotated_backends: BTreeMap<Source, String>,
    /// The number of times that something happened for which objects can wait.
    pub(super) wakes: u64,
    pub(super) rejections: BTreeMap<Source, Rejection>,
}

/// Whether the host has unfinished Pods that a restore has made the platform forget.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum UnknownWork {
    #[default]
    Unchecked,
    Remains,
    Gone,
}

/// The host's last rejection of an object.
#[derive(Clone)]
pub(super) struct Rejection {
    /// A digest of the object, and [`Memory::wakes`], before the attempt.
    pub(super) object: String,
    pub(super) wakes: u64,
    pub(super) status: Box<Status>,
    pub(super) retries: u32,
    pub(super) retry_at: Instant,
}

impl ClusterState {
    pub(super) fn new(cluster: VirtualCluster, now: Timestamp) -> Self {
        ClusterState {
            cluster,
            added_at: now,
            api_address: Default::default(),
            dns_address: Default::default(),
            copying: Default::default(),
            network_policies: Default::default(),
            lanes: Lanes::default(),
            first_pass: FirstPass::default(),
            memory: Mutex::default(),
        }
    }

    pub(super) fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().ignore_poison()
    }
}

impl Memory {
    /// Forgets the obstacles of an object that has converged or is gone.
    pub(super) fn settle(&mut self, source: &Source) {
        self.waiting.remove(source);
        self.dns_deadlines.remove(source);
        self.rejections.remove(source);
    }
}
