//! The parts of the index that are derived from its objects. Each answers one kind of question.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster_classes::{ClusterClass, Origin};
use super::key_map::KeyMap;
use super::open::{Shape, Slot};
use crate::requests::findings::Members;
use crate::write::ObjectKey;

/// The objects whose inputs have changed since they were last enqueued.
#[derive(Clone, Debug, Default)]
pub(super) struct Dirty {
    pub(super) requests: BTreeSet<ObjectKey>,
    /// Whether all waiting requests need reconciling. `take_dirty` expands this to keys once.
    pub(super) all_waiting: bool,
    /// Purposes whose waiting requests need reconciling.
    pub(super) waiting_for: BTreeSet<String>,
    pub(super) clusters: BTreeSet<ObjectKey>,
    pub(super) access: BTreeSet<ObjectKey>,
    pub(super) purposes: BTreeSet<String>,
}

/// The Clusters that a request can be placed on.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenClusters {
    /// Shared Clusters that accept requests and have capacity.
    pub(crate) shared: BTreeMap<Shape, BTreeSet<(usize, ObjectKey)>>,
    /// Dedicated Clusters that accept requests and never had a tenant, by their exact set of Purposes.
    pub(crate) dedicated: BTreeMap<BTreeSet<String>, BTreeSet<ObjectKey>>,
    pub(super) slots: KeyMap<ObjectKey, Slot>,
}

/// All Clusters by their class, from which findings are computed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Classes {
    /// All Clusters, by equivalence class.
    pub(crate) by_origin: BTreeMap<Origin, BTreeMap<ClusterClass, Members>>,
    pub(super) of_cluster: KeyMap<ObjectKey, (Origin, ClusterClass)>,
}

/// The spare Clusters, and the Purposes that keep them.
#[derive(Clone, Debug, Default)]
pub(crate) struct WarmPool {
    /// Spare Clusters without a tenant, by Purpose.
    pub(crate) unused: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// All spare Clusters without a tenant, including draining and terminating ones.
    pub(crate) all: BTreeSet<ObjectKey>,
    /// Purposes with a positive `spec.warm`.
    pub(super) purposes: BTreeSet<String>,
}

/// Finds Clusters by their properties.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterKeys {
    pub(crate) by_purpose: BTreeMap<String, BTreeSet<ObjectKey>>,
    pub(crate) by_provider: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// Clusters by provider and profile, including terminating ones.
    pub(crate) by_profile: BTreeMap<(String, String), BTreeSet<ObjectKey>>,
    /// Virtual Clusters by their published host names.
    pub(super) by_host_name: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// Manually created Clusters, by Purpose.
    pub(crate) manually_created: BTreeMap<String, BTreeSet<ObjectKey>>,
}

/// Which requests the Clusters list as their tenants.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tenants {
    /// Active tenant counts, by provider and profile.
    pub(crate) count_by_profile: BTreeMap<(String, String), usize>,
    /// The Clusters that list a request as a tenant, by request UID.
    pub(crate) by_request: KeyMap<String, BTreeSet<ObjectKey>>,
    /// The UIDs of tenants that have neither a request nor a Grant, by Cluster.
    pub(crate) orphans: BTreeMap<ObjectKey, BTreeSet<String>>,
}

/// Finds AccessRequests by what they refer to.
#[derive(Clone, Debug, Default)]
pub(crate) struct AccessKeys {
    /// Active AccessRequests, by Cluster UID.
    pub(crate) live: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// AccessRequests, by the ClusterRequest that they refer to.
    pub(crate) by_request: BTreeMap<ObjectKey, BTreeSet<ObjectKey>>,
    /// AccessRequests, by the Cluster that they refer to.
    pub(super) by_cluster: BTreeMap<ObjectKey, BTreeSet<ObjectKey>>,
}
