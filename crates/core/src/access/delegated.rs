//! Access that is delegated to the Cluster's provider (`accessBy: Provider`).
//!
//! # Flow
//! 1. The platform records the target Cluster and labels the AccessRequest with the ClusterProvider. It creates an
//!    empty Secret, grants the provider access to only that Secret, and sets `Approved=True` for the generation.
//! 2. The provider adds its finalizer, creates the identity and roles, and fills the Secret. It sets `status.access`
//!    and `Provided=True` for the same generation.
//! 3. On `Approved=False` or deletion, the provider removes the identity and roles, then its finalizer. The platform
//!    deletes the Secret.
//!
//! # Guarantees
//! The provider's status counts only if it matches the approved generation, the requested type, the target Cluster and
//! the AccessRequest's own Secret. Access is never granted without approval. An unresponsive provider does not block
//! revocation: after a timeout, its objects are listed as leftovers.

use std::collections::BTreeMap;

use allotment_api::names::{self, access_secret};
use allotment_api::reasons::{AccessReason, ConditionType};
use allotment_api::requests::{AccessRequest, AccessType};
use allotment_api::restored::id_of;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::authorize::{Allowed, Refused, annotation, ttl_end};
use super::decide::{active_cluster, record, secret_name};
use super::plan::{AccessObserved, AccessPlan, LeftBehind, LeftoverObjects, ObservedSecret};
use super::revocation::{delete_secret, revocation_annotations};
use super::status::{self, Outcome};
use crate::metadata::{annotate, has_finalizer, is_forced};
use crate::requests::RequestIndex;
use crate::write::{Body, Kind, ObjectKey, Write, preconditions};

/// Time that a ready provider has to revoke access.
const REVOCATION_TIMEOUT_SECS: i64 = 60;
/// Time that an unready provider has to recover and revoke access.
const UNREADY_REVOCATION_TIMEOUT_SECS: i64 = 10;
const TERMINATING_MESSAGE: &str = "the AccessRequest is being deleted; waiting for the provider to revoke the access";
/// Maximum length of a provider message that is copied into the status.
const MAX_MESSAGE_CHARS: usize = 1024;
/// Failure reasons that are passed through from a provider. All others become `NotProvided`.
const PROVIDER_REASONS: [AccessReason; 3] =
    [AccessReason::NamespaceNotFound, AccessReason::AccessTypeNotSupported, AccessReason::NoAdminAccess];

/// Returns the next step in delegating an authorized request to the provider.
pub(crate) fn fulfil(
    index: &RequestIndex,
    observed: &AccessObserved<'_>,
    allowed: &Allowed,
    provider: &str,
) -> AccessPlan {
    let request = observed.request;
    if let Some(write) = record(request, allowed, observed.now) {
        return AccessPlan::Record(write);
    }
    // Kubernetes fills Secrets of other types, for example with the token of a ServiceAccount that they name.
    let owned = observed.secret.filter(|secret| secret.owned && secret.opaque);
    let Some(secret) = owned else {
        let uid = id_of(&request.metadata);
        return AccessPlan::MakeSecret { cluster: allowed.target.clone(), secret: secret_name(request, uid) };
    };
    let rbac = || secret_rbac(request, provider, &secret.name);
    if annotation(request, names::ACCESS_SECRET) != Some(secret.name.as_str()) {
        let annotations = BTreeMap::from([(names::ACCESS_SECRET, Some(secret.name.clone()))]);
        return AccessPlan::Approve {
            rights: rbac(),
            write: annotate(Kind::AccessRequest, &request.metadata, &annotations),
        };
    }
    let outcome = check_response(index, observed, allowed, provider, secret);
    if outcome.is_ok()
        && let Some(unverified) = &allowed.unverified
    {
        // The prefix is random and needs no scan. From now on, matching objects belong to the tenant, even if the
        // platform manages its access later.
        return AccessPlan::Record(unverified.mark_verified.clone());
    }
    // Provided access is checked again when it expires, in case the provider does not renew it.
    let expiry = reported_expiry(request).filter(|end| outcome.is_ok() && observed.now < *end);
    let approved =
        status::condition(request, ConditionType::Approved).is_some_and(|condition| condition.status == "True");
    match status::write(request, &Outcome::Approved(outcome), observed.now) {
        Some(write) if approved => AccessPlan::WriteStatus(write),
        Some(write) => AccessPlan::Approve { rights: rbac(), write },
        None => AccessPlan::Done { again: ttl_end(request).into_iter().chain(expiry).min() },
    }
}

/// Returns the end of the credentials that the provider has reported.
fn reported_expiry(request: &AccessRequest) -> Option<Timestamp> {
    let access = request.status.as_ref()?.access.as_ref()?;
    Some(access.not_after.as_ref()?.0)
}

/// Returns a Role and RoleBinding that let a provider update only the named Secret of an AccessRequest.
///
/// The provider must not create Secrets: Kubernetes would fill a token Secret with the token of any ServiceAccount that
/// it names.
pub fn secret_rbac(request: &AccessRequest, provider: &str, secret: &str) -> Vec<Value> {
    let account = names::provider_object(provider);
    let subject = json!({ "kind": "ServiceAccount", "name": account, "namespace": names::SYSTEM_NAMESPACE });
    render_secret_role(request, "", secret, &["get", "update", "patch"], subject)
}

/// Returns a Role with `verbs` on one Secret, and its binding to `subject`. The AccessRequest owns both.
pub(super) fn render_secret_role(
    request: &AccessRequest,
    suffix: &str,
    secret: &str,
    verbs: &[&str],
    subject: Value,
) -> Vec<Value> {
    let metadata = &request.metadata;
    let uid = metadata.uid.as_deref().unwrap_or_default();
    let name = format!("access-{uid}{suffix}");
    let owned = json!({
        "name": name, "namespace": metadata.namespace,
        "ownerReferences": [{ "apiVersion": names::API_VERSION, "kind": Kind::AccessRequest.as_str(),
            "name": metadata.name, "uid": uid, "controller": true }],
    });
    let rbac = "rbac.authorization.k8s.io";
    vec![
        json!({ "apiVersion": format!("{rbac}/v1"), "kind": "Role", "metadata": owned, "rules": [
            { "apiGroups": [""], "resources": ["secrets"], "resourceNames": [secret], "verbs": verbs },
        ] }),
        json!({ "apiVersion": format!("{rbac}/v1"), "kind": "RoleBinding", "metadata": owned,
            "roleRef": { "apiGroup": rbac, "kind": "Role", "name": name },
            "subjects": [subject] }),
    ]
}

/// Checks the provider's status against the approval.
fn check_response(
    index: &RequestIndex,
    observed: &AccessObserved<'_>,
    allowed: &Allowed,
    provider: &str,
    secret: &ObservedSecret,
) -> Result<(), Refused> {
    let request = observed.request;
    let refused = |message: String| Err(Refused::new(AccessReason::NotProvided, message));
    // A response counts only after the platform has approved the current spec.
    if !status::is_approved(request) {
        return refused(waiting_message(index, provider));
    }
    let Some(provided) = status::condition(request, ConditionType::Provided) else {
        return refused(waiting_message(index, provider));
    };
    if provided.observed_generation != request.metadata.generation {
        let generation = provided.observed_generation.unwrap_or_default();
        return refused(format!(
            "{}; its last response was for generation {generation}",
            waiting_message(index, provider)
        ));
    }
    if provided.status != "True" {
        let detail: String = provided.message.chars().take(MAX_MESSAGE_CHARS).collect();
        let reason = AccessReason::from_text(&provided.reason).filter(|reason| PROVIDER_REASONS.contains(reason));
        let message = format!("ClusterProvider {provider:?}: {}: {detail}", provided.reason);
        return Err(Refused::new(reason.unwrap_or(AccessReason::NotProvided), message));
    }
    match validation_error(observed, allowed, secret) {
        Some(validation_error) => {
            refused(format!("ClusterProvider {provider:?} reported the access as provided, but {validation_error}"))
        }
        None => Ok(()),
    }
}

/// Returns the first problem with the provider's `status.access` or Secret, if any.
fn validation_error(observed: &AccessObserved<'_>, allowed: &Allowed, secret: &ObservedSecret) -> Option<String> {
    let request = observed.request;
    let Some(access) = request.status.as_ref().and_then(|status| status.access.as_ref()) else {
        return Some("status.access is missing".to_owned());
    };
    let requested = request.spec.type_.unwrap_or_default();
    if access.type_ != requested {
        return Some(format!("status.access.type is {}, expected {}", access.type_.as_str(), requested.as_str()));
    }
    if access.cluster_uid != allowed.target.uid {
        return Some(format!("status.access.clusterUID does not match Cluster {}", allowed.target.key));
    }
    let end = access.not_after.as_ref().map(|end| end.0);
    match (end, ttl_end(request)) {
        (None, _) if requested == AccessType::Token => return Some("status.access.notAfter is missing".to_owned()),
        (Some(end), _) if end <= observed.now => return Some(format!("status.access.notAfter ({end}) is in the past")),
        (Some(end), Some(ttl)) if ttl < end => {
            return Some(format!("status.access.notAfter ({end}) is after the end of spec.ttl ({ttl})"));
        }
        _ => {}
    }
    let reported = &access.secret_ref.name;
    let secret_name = &secret.name;
    if reported != secret_name {
        return Some(format!("status.access.secretRef.name is {reported:?}, expected {secret_name:?}"));
    }
    if secret.holds != Some(requested) {
        return Some(format!(
            "Secret {secret_name:?} does not have the expected keys for access type {}",
            requested.as_str()
        ));
    }
    // A kubeconfig can run commands with the user's files and permissions, which the provider must not gain.
    let fault = secret.fault.as_ref()?;
    Some(format!("key {} of Secret {secret_name:?} cannot be trusted: {fault}", access_secret::KUBECONFIG))
}

/// Describes the provider that the request is waiting for.
fn waiting_message(index: &RequestIndex, provider: &str) -> String {
    let status = index.providers.get(provider).map(|found| found.status.clone().unwrap_or_default());
    match status {
        None => format!("waiting for ClusterProvider {provider:?}, which does not exist"),
        Some(status) if !status.ready => {
            let reason = &status.reason;
            let message = &status.message;
            format!("waiting for ClusterProvider {provider:?}, which is not ready: {reason}: {message}")
        }
        Some(_) => format!("waiting for ClusterProvider {provider:?} to provide the access"),
    }
}

/// Returns the next step in revoking delegated access, or `None` when there is nothing left to wait for.
///
/// `refused` is `None` for a terminating AccessRequest, which the provider detects itself.
pub(crate) fn revoke(
    index: &RequestIndex,
    observed: &AccessObserved<'_>,
    provider: &str,
    refused: Option<&Refused>,
) -> Option<AccessPlan> {
    let request = observed.request;
    let now = observed.now;
    let report = |refused| status::write(request, &Outcome::Refused(refused), now).map(AccessPlan::WriteStatus);
    // The status comes first, because `Approved=False` is the provider's signal to revoke.
    if let Some(plan) = refused.and_then(report) {
        return Some(plan);
    }
    let deleting = request.metadata.deletion_timestamp.is_some();
    let has_provider_finalizer = has_finalizer(&request.metadata, &names::provider_access_finalizer(provider));
    let active_in = active_cluster(request);
    let cluster_deleted = active_in.as_ref().is_some_and(|target| {
        let cached = index.cluster(&target.key);
        cached.is_none_or(|cluster| cluster.metadata.uid.as_deref() != Some(target.uid.as_str()))
    });
    let is_provided =
        status::condition(request, ConditionType::Provided).is_some_and(|condition| condition.status == "True");
    // The provider keeps its finalizer for as long as any of its objects can exist.
    let is_released = !has_provider_finalizer && (deleting || !is_provided);
    let done = cluster_deleted || is_released;
    if active_in.is_some() && !done && !is_forced(&request.metadata) {
        let terminating = Refused::new(AccessReason::NotProvided, TERMINATING_MESSAGE);
        if deleting && let Some(plan) = report(&terminating) {
            return Some(plan);
        }
        let deadline = revocation_deadline(index, observed, provider);
        if now < deadline {
            return Some(AccessPlan::Done { again: Some(deadline) });
        }
    }
    if let Some(secret) = observed.secret.filter(|secret| secret.owned) {
        return Some(delete_secret(request, secret));
    }
    let write = || clear_metadata(observed, provider, refused.map(|refused| refused.reason));
    match active_in {
        Some(cluster) if !done => {
            let what = LeftoverObjects::OfProvider(provider.to_owned());
            let left = LeftBehind { cluster, what, not_after: reported_expiry(request) };
            Some(AccessPlan::LeaveBehind { left, write: write() })
        }
        Some(_) => Some(AccessPlan::Forget(write())),
        // The access is already listed as a leftover. Keep the label while the provider needs it to find the request.
        None if has_provider_finalizer && !deleting => None,
        None => Some(AccessPlan::Forget(write())),
    }
}

/// Returns the provider's deadline for revoking the access.
fn revocation_deadline(index: &RequestIndex, observed: &AccessObserved<'_>, provider: &str) -> Timestamp {
    let request = observed.request;
    let deleted = request.metadata.deletion_timestamp.as_ref().map(|time| time.0);
    let refused =
        || status::condition(request, ConditionType::Approved).map(|condition| condition.last_transition_time.0);
    let since = deleted.or_else(refused).unwrap_or(observed.now);
    let status = index.providers.get(provider).and_then(|provider| provider.status.as_ref());
    let timeout = if status.is_some_and(|status| status.ready) {
        REVOCATION_TIMEOUT_SECS
    } else {
        UNREADY_REVOCATION_TIMEOUT_SECS
    };
    since.saturating_add(SignedDuration::from_secs(timeout)).unwrap_or(Timestamp::MAX)
}

/// Removes the target annotations. Also removes the provider label, unless the provider still has to clean up, and the
/// provider's finalizer if the AccessRequest is terminating.
fn clear_metadata(observed: &AccessObserved<'_>, provider: &str, reason: Option<AccessReason>) -> Write {
    let metadata = &observed.request.metadata;
    let finalizer = names::provider_access_finalizer(provider);
    let has_provider_finalizer = has_finalizer(metadata, &finalizer);
    let deleting = metadata.deletion_timestamp.is_some();
    let mut patched = preconditions(metadata);
    let annotations: BTreeMap<&str, Value> =
        revocation_annotations(metadata, reason).into_iter().map(|(name, value)| (name, json!(value))).collect();
    patched.insert("annotations".to_owned(), json!(annotations));
    if !has_provider_finalizer || deleting {
        patched.insert("labels".to_owned(), json!({ names::ACCESS_BY: null }));
    }
    if has_provider_finalizer && deleting {
        let rest = metadata.finalizers.iter().flatten().filter(|name| **name != finalizer).map(String::as_str);
        patched.insert("finalizers".to_owned(), Value::from_iter(rest));
    }
    Write::Patch {
        kind: Kind::AccessRequest,
        key: ObjectKey::of(metadata),
        patch: Body::of(&json!({ "metadata": patched })),
    }
}
