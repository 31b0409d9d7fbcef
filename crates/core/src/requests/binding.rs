//! Determines a request's binding from its Grant, the Clusters' tenants and its annotations.
//!
//! Single decisions, batches and dry runs all start here, so they agree.

use allotment_api::names;
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestGrant};
use k8s_openapi::jiff::Timestamp;

use super::index::RequestIndex;
use super::request::{bound_to, tenant_of};
use crate::metadata::annotation;
use crate::write::ObjectKey;

/// How long the Cluster of a new Grant can be missing from the cache before it is considered deleted.
const CLUSTER_CACHE_TIMEOUT_SECS: i64 = 60;

/// The binding state of a request.
pub(crate) enum Binding<'a> {
    /// The request needs scheduling.
    None,
    /// The request is a tenant of this Cluster but has no Grant yet.
    Reserved { cluster: &'a ObjectKey },
    /// The request has a Grant and is a tenant of the Grant's Cluster.
    Granted { grant: &'a ClusterRequestGrant, bound: ObjectKey, cluster: &'a Cluster },
    /// The Grant is new and its Cluster is not cached yet. `until` is the deadline in Unix seconds.
    Unseen { bound: ObjectKey, until: i64 },
    /// The request has a Grant, but its Cluster was deleted.
    Lost { grant: &'a ClusterRequestGrant, bound: ObjectKey },
    /// The request cannot be scheduled, for the reason in `message`.
    Blocked { message: String },
}

impl<'a> Binding<'a> {
    /// Returns the request's binding. A request without a UID or name is treated as not yet created.
    pub(crate) fn of(index: &'a RequestIndex, request: &ClusterRequest, now: Timestamp) -> Binding<'a> {
        let uid = request.metadata.uid.as_deref();
        let grant = request.metadata.name.as_ref().and_then(|_| index.grants.get(&ObjectKey::of(&request.metadata)));
        if let Some(grant) = grant {
            return match uid.filter(|uid| grant.spec.request_uid == *uid) {
                Some(uid) => granted(index, request, uid, grant, now),
                None => Binding::Blocked {
                    message:
                        "a ClusterRequestGrant with the same name belongs to another request; scheduling continues \
                     after that Grant is deleted"
                            .to_owned(),
                },
            };
        }
        let tenancy = uid.and_then(|uid| index.tenants.by_request.get(uid)).and_then(|clusters| clusters.first());
        match tenancy {
            Some(cluster) => Binding::Reserved { cluster },
            None if annotation(&request.metadata, names::LOST_CLUSTER).is_some() => {
                let bound = bound_to(request).unwrap_or_default();
                let message = format!(
                    "Cluster {bound} and the ClusterRequestGrant were deleted; delete and re-create the request \
                     to get a new Cluster"
                );
                Binding::Blocked { message }
            }
            None => Binding::None,
        }
    }
}

/// Returns whether the request `key` cannot be scheduled because of the Grant with its name.
pub fn is_blocked_by_grant(index: &RequestIndex, key: &ObjectKey, now: Timestamp) -> bool {
    let request = index.request(key).filter(|_| index.grant(key).is_some());
    request.is_some_and(|request| matches!(Binding::of(index, request, now), Binding::Blocked { .. }))
}

fn granted<'a>(
    index: &'a RequestIndex,
    request: &ClusterRequest,
    uid: &str,
    grant: &'a ClusterRequestGrant,
    now: Timestamp,
) -> Binding<'a> {
    let reference = &grant.spec.cluster_ref;
    let bound = ObjectKey::new(reference.namespace.clone(), reference.name.clone());
    let cached = index.clusters.get(&bound);
    if let Some(cluster) = cached.filter(|cluster| cluster.metadata.uid.as_deref() == Some(reference.uid.as_str())) {
        if tenant_of(cluster, uid).is_some() {
            return Binding::Granted { grant, bound, cluster };
        }
        let message = format!("the ClusterRequestGrant refers to Cluster {bound}, which has no record of this request");
        return Binding::Blocked { message };
    }
    // A Grant can be forged, and the tenant record was deleted with the Cluster. Only the request can confirm the Grant.
    if bound_to(request).as_ref() != Some(&bound) {
        let message = format!(
            "the ClusterRequestGrant refers to Cluster {bound}, which does not exist and was never assigned to \
             this request; delete the Grant"
        );
        return Binding::Blocked { message };
    }
    let deadline =
        grant.metadata.creation_timestamp.as_ref().map(|time| time.0.as_second() + CLUSTER_CACHE_TIMEOUT_SECS);
    let unseen = !index.is_deleted(&reference.uid);
    match deadline.filter(|until| unseen && now.as_second() < *until) {
        Some(until) => Binding::Unseen { bound, until },
        None if was_tenant(request) => Binding::Lost { grant, bound },
        None => Binding::Blocked {
            message: format!(
                "the ClusterRequestGrant refers to Cluster {bound}, which does not exist, and this request has no \
                 record of joining it; delete the Grant"
            ),
        },
    }
}

/// Returns whether the request joined the Cluster in its annotation, which can also name one that it only meant to join.
///
/// A forced deletion marks the tenants as lost. The status covers a Cluster whose finalizer was removed by hand.
fn was_tenant(request: &ClusterRequest) -> bool {
    annotation(&request.metadata, names::LOST_CLUSTER).is_some()
        || request.status.as_ref().is_some_and(|status| status.cluster_ref.is_some())
}
