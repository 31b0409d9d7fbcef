//! The rules for Clusters with local nodes, whose administrators are root on the platform's machine
//! (docs/adr/nodes.md#permission-for-local-nodes).
//!
//! Admission marks the objects whose authors may use local nodes. Only a marked request or Purpose gets such a Cluster,
//! and only a marked AccessRequest gets access to it.

use std::borrow::Cow;

use allotment_api::nodes::Mount;
use allotment_api::nodes::names::{HAS_LOCAL_NODES, MAY_USE_LOCAL_NODES, REQUESTED_NODES};
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestSpec};
use allotment_api::traits::{LOCAL_NODES, NESTED, TraitEntry};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::index::RequestIndex;
use super::virtual_clusters::has_trait;
use crate::metadata::{annotate, annotation};
use crate::nodes::mounts::MOUNTS_TRAIT;
use crate::write::{Body, Kind, ObjectKey, Write};

/// The key of the mark in a Cluster's `status.providerStatus`.
const STATUS_KEY: &str = "hasLocalNodes";

/// The denial for a user who may not use local nodes.
pub const LOCAL_NODES_DENIAL: &str = "local nodes give root on the platform's machine, so every author of this object \
    needs the verb use-local-nodes on nodepools; ask an administrator for a ClusterRoleBinding to allotment:local-nodes, \
    then create the object again";

/// The denial for a request that needs local nodes on a platform without them.
pub(super) const NOT_OFFERED: &str = "no profile offers local nodes; the platform must run with --local-nodes, \
    and have a ProviderConfig of the provider nested with spec.nodePool.source.local";

/// Returns whether a Cluster's provider may give it local nodes. Unlike the profile's trait, this never changes.
pub fn has_local_nodes(cluster: &Cluster) -> bool {
    annotation(&cluster.metadata, HAS_LOCAL_NODES).is_some() || is_recorded(cluster)
}

/// Returns the write that repeats a Cluster's mark in its status. Removing the annotation then gives no access.
pub fn record_local_nodes(cluster: &Cluster) -> Option<Write> {
    (cluster.status.is_some() && !is_recorded(cluster)).then(|| {
        let patch =
            json!({"metadata": {"uid": cluster.metadata.uid}, "status": {"providerStatus": {STATUS_KEY: true}}});
        Write::PatchStatus { kind: Kind::Cluster, key: ObjectKey::of(&cluster.metadata), patch: Body::of(&patch) }
    })
}

fn is_recorded(cluster: &Cluster) -> bool {
    cluster.status.as_ref().and_then(|status| status.provider_status.as_ref()?.get(STATUS_KEY)).is_some()
}

/// Returns admission's copy of a ClusterRequest's `spec.nodes`, or the value that was last applied to a NodePool.
pub fn requested_nodes(metadata: &ObjectMeta) -> Option<i32> {
    annotation(metadata, REQUESTED_NODES)?.parse().ok()
}

pub(crate) fn may_use_local_nodes(metadata: &ObjectMeta) -> bool {
    annotation(metadata, MAY_USE_LOCAL_NODES).is_some()
}

/// Returns a request's `spec.nodes`. A request from release 0.3 has only the annotation.
pub(super) fn node_count(request: &ClusterRequest) -> Option<i32> {
    request.spec.nodes.or_else(|| requested_nodes(&request.metadata))
}

/// Returns a request's spec with the requirements that `spec.nodes` and `spec.mounts` imply.
pub(super) fn effective_spec<'a>(index: &RequestIndex, request: &'a ClusterRequest) -> Cow<'a, ClusterRequestSpec> {
    if index.nodes_of(request).is_none() {
        let mut spec = Cow::Borrowed(&request.spec);
        if !request.spec.mounts.is_empty() {
            spec.to_mut().traits.push(TraitEntry::plain(MOUNTS_TRAIT));
        }
        return spec;
    }
    let mut spec = ClusterRequestSpec { dedicated: Some(true), ..request.spec.clone() };
    spec.traits.extend([LOCAL_NODES, NESTED].map(TraitEntry::plain));
    Cow::Owned(spec)
}

impl RequestIndex {
    /// Returns the number of local nodes that a request asks for.
    pub fn nodes_of(&self, request: &ClusterRequest) -> Option<i32> {
        node_count(request)
    }

    /// Returns the mounts of a dedicated Cluster's request, if its authors may use local nodes.
    pub fn mounts_of(&self, cluster: &ObjectKey) -> Vec<Mount> {
        let Some(cluster) = self.cluster(cluster) else { return Vec::new() };
        let is_in_use = cluster.spec.tenants.last().is_some_and(|tenant| !tenant.released);
        match self.request_of(cluster) {
            Some(request) if is_in_use && may_use_local_nodes(&request.metadata) => request.spec.mounts.clone(),
            _ => Vec::new(),
        }
    }

    /// Returns whether a Cluster's profile is published, and its host gives no mounts.
    pub fn lacks_mounts(&self, cluster: &ObjectKey) -> bool {
        let profile = self.cluster(cluster).and_then(|cluster| self.profile_of(cluster));
        profile.is_some_and(|entry| !has_trait(&entry.profile, MOUNTS_TRAIT))
    }

    /// Returns the write that allows local nodes for a manually created Cluster. It must precede provisioning.
    pub fn allow_local_nodes(&self, cluster: &Cluster) -> Option<Write> {
        (self.offers_local_nodes(cluster) && may_use_local_nodes(&cluster.metadata) && !has_local_nodes(cluster))
            .then(|| annotate(Kind::Cluster, &cluster.metadata, &[(HAS_LOCAL_NODES, Some("true".to_owned()))].into()))
    }

    /// Returns whether a Cluster's profile is published with local nodes.
    pub(super) fn offers_local_nodes(&self, cluster: &Cluster) -> bool {
        self.profile_of(cluster).is_some_and(|entry| has_trait(&entry.profile, LOCAL_NODES))
    }
}
