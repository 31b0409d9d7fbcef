//! Verifies the marks that allow local nodes, which anyone can write while the webhooks are missing
//! (docs/adr/nodes.md#permission-for-local-nodes).

use std::sync::Arc;

use allotment_api::nodes::names::{HAS_LOCAL_NODES, MAY_USE_LOCAL_NODES};
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_core::requests::Object;
use kube::ResourceExt;

use super::State;

impl State {
    /// Returns whether a provider may give a Cluster local nodes.
    pub(crate) fn may_start_local_nodes(&self, cluster: &Cluster) -> bool {
        cluster.annotations().contains_key(HAS_LOCAL_NODES) && self.trust.admits("clusters", Some(cluster))
    }

    /// Returns an object as decisions must see it. An unsigned request or Purpose has no permission for local nodes,
    /// and no quota of its own.
    pub(super) fn verified(&self, mut object: Object) -> Object {
        let trust = &self.trust;
        match &mut object {
            _ if trust.0.is_none() => {}
            Object::Request(request) => {
                let is_signed = |it: &ClusterRequest| trust.admits("clusterrequests", Some(it));
                let drops_quota = request.spec.quota.is_some() && !is_signed(request);
                unmark_unless(request, is_signed);
                if drops_quota {
                    Arc::make_mut(request).spec.quota = None;
                }
            }
            Object::Purpose(purpose) => unmark_unless(purpose, |purpose| trust.admits("purposes", Some(purpose))),
            _ => {}
        }
        object
    }
}

fn unmark_unless<K: Clone + ResourceExt>(object: &mut Arc<K>, is_signed: impl FnOnce(&K) -> bool) {
    if object.annotations().contains_key(MAY_USE_LOCAL_NODES) && !is_signed(object) {
        Arc::make_mut(object).annotations_mut().remove(MAY_USE_LOCAL_NODES);
    }
}
