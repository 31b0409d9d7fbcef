//! Plans the steps that end the access of a refused, moved or terminating AccessRequest.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessType};
use allotment_api::restored::id_of;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;

use super::authorize::Refused;
use super::decide::{active_cluster, report};
use super::method::delegated_provider;
use super::plan::{
    AccessObserved, AccessPlan, LeftBehind, LeftoverObjects, ObservedSecret, RemoteObservation, TargetCluster,
};
use super::status::Outcome;
use super::{delegated, remote_objects};
use crate::metadata::{annotate, is_forced, remove_finalizer};
use crate::requests::RequestIndex;
use crate::write::{Kind, ObjectKey};

/// Revokes existing access, then reports the refusal. Delegated access is reported first, which notifies the provider.
pub(super) fn refuse(index: &RequestIndex, observed: &AccessObserved<'_>, refused: &Refused) -> AccessPlan {
    revoke(index, observed, Some(refused)).unwrap_or_else(|| report(observed, &Outcome::Refused(refused), None))
}

/// Revokes platform-managed access, then reports the refusal and requeues at `again`.
pub(super) fn refuse_platform_access(
    observed: &AccessObserved<'_>,
    refused: &Refused,
    again: Option<Timestamp>,
) -> AccessPlan {
    match revoke_platform_access(observed, Some(refused.reason)) {
        Some(plan) => plan,
        None => report(observed, &Outcome::Refused(refused), again),
    }
}

/// Returns the next revocation step, or `None` when revocation is complete.
pub(super) fn revoke(
    index: &RequestIndex,
    observed: &AccessObserved<'_>,
    refused: Option<&Refused>,
) -> Option<AccessPlan> {
    match delegated_provider(observed.request) {
        Some(provider) => delegated::revoke(index, observed, provider, refused),
        None => revoke_platform_access(observed, refused.map(|refused| refused.reason)),
    }
}

/// Returns the next step in revoking platform-managed access: the identity, the Secret, then the annotations.
fn revoke_platform_access(observed: &AccessObserved<'_>, reason: Option<AccessReason>) -> Option<AccessPlan> {
    let request = observed.request;
    let active_in = active_cluster(request);
    let mut may_leave_objects = false;
    if let Some(cluster) = &active_in {
        match observed.inside {
            // A forced deletion does not wait for the target cluster.
            _ if is_forced(&request.metadata) => may_leave_objects = true,
            // `Unguarded` does not list the objects, so the target cluster is read again.
            RemoteObservation::NotRead | RemoteObservation::Unguarded(..) => {
                let namespaces = remote_objects::namespaces(request);
                return Some(AccessPlan::Observe { cluster: cluster.clone(), namespaces });
            }
            RemoteObservation::Read(state) if !state.objects.is_empty() => {
                let takes = remote_objects::removal(state);
                return Some(AccessPlan::Change { cluster: cluster.clone(), takes, gives: Vec::new() });
            }
            RemoteObservation::Unreachable(_) => may_leave_objects = true,
            RemoteObservation::Read(_) | RemoteObservation::Gone => {}
        }
    }
    if let Some(secret) = observed.secret.filter(|secret| secret.owned) {
        return Some(delete_secret(request, secret));
    }
    // The annotations go last, because they are the only record of the target cluster.
    let cluster = active_in?;
    let write = annotate(Kind::AccessRequest, &request.metadata, &revocation_annotations(&request.metadata, reason));
    if may_leave_objects {
        return Some(AccessPlan::LeaveBehind { left: left_behind(request, cluster), write });
    }
    Some(AccessPlan::Forget(write))
}

/// Describes the objects that platform-managed access may leave in a Cluster.
fn left_behind(request: &AccessRequest, cluster: TargetCluster) -> LeftBehind {
    let access = request.status.as_ref().and_then(|status| status.access.as_ref());
    let not_after = access.and_then(|access| access.not_after.as_ref());
    let uid = id_of(&request.metadata);
    let what = match access.map(|access| access.type_) {
        Some(AccessType::Oidc) => LeftoverObjects::Bindings(remote_objects::object_name(uid)),
        Some(AccessType::Token) | None => LeftoverObjects::ServiceAccount(remote_objects::service_account(uid)),
    };
    LeftBehind { cluster, what, not_after: not_after.map(|time| time.0) }
}

/// Plans the deletion of a Secret that the AccessRequest owns.
pub(super) fn delete_secret(request: &AccessRequest, secret: &ObservedSecret) -> AccessPlan {
    let namespace = request.metadata.namespace.clone().unwrap_or_default();
    AccessPlan::DeleteSecret { key: ObjectKey::new(namespace, &secret.name), uid: secret.uid.clone() }
}

/// Returns the annotation changes that complete a revocation. An expiry is recorded for the current generation.
pub(super) fn revocation_annotations(
    metadata: &ObjectMeta,
    reason: Option<AccessReason>,
) -> BTreeMap<&'static str, Option<String>> {
    let removed = [names::LIVE_IN, names::LIVE_IN_NAME, names::GRANTED_AT, names::ACCESS_SECRET];
    let mut annotations: BTreeMap<&str, Option<String>> = removed.into_iter().map(|name| (name, None)).collect();
    if crate::metadata::annotation(metadata, names::READABLE_SECRET).is_some() {
        annotations.insert(names::READABLE_SECRET, None);
    }
    if reason == Some(AccessReason::Expired) {
        annotations.insert(names::EXPIRED, metadata.generation.map(|generation| generation.to_string()));
    }
    annotations
}

pub(super) fn finish_deletion(request: &AccessRequest) -> AccessPlan {
    match remove_finalizer(Kind::AccessRequest, &request.metadata, names::ACCESS_FINALIZER) {
        Some(write) => AccessPlan::RemoveFinalizer(write),
        None => AccessPlan::Done { again: None },
    }
}
