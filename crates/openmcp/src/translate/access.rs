//! Serves an AccessRequest through native AccessRequests.

use allotment_core::write::ObjectKey;
use allotment_machinery::duration::Duration;
use jiff::{SignedDuration, Timestamp};
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::grants::{self, Grants};
use super::plan::{Input, Step, ensure_metadata, has_finalizer, remove_finalizer};
use super::status::{Problem, Report, ensure_status};
use super::{cluster, native, secret};
use crate::state::parent;
use crate::types::{Kind, PROFILE_LABEL, PROVIDER_LABEL, is_terminating, label, text};

/// Returns the time at which the access expires.
pub(super) fn decide(input: &Input<'_>, key: &ObjectKey, access: Option<&DynamicObject>) -> Step<Option<Timestamp>> {
    let Some(access) = access else { return revoke(input, key).map(|_| None) };
    let is_ours =
        label(access, PROVIDER_LABEL) == Some(&input.settings.provider) && label(access, PROFILE_LABEL).is_some();
    let phase = text(access, "/status/phase");
    if is_terminating(access) || !is_ours || phase == "Denied" {
        let is_revoked = revoke(input, key)?;
        if is_revoked && is_terminating(access) && has_finalizer(access) {
            remove_finalizer(Kind::Access, access)?;
        }
        return Ok(None);
    }
    let is_responsible = match phase {
        "Pending" => true,
        "Granted" => access.data["status"]["observedGeneration"].as_i64() == access.metadata.generation,
        // openmcp-operator does not notice a wiped status.
        _ => phase.is_empty() && has_finalizer(access),
    };
    if !is_responsible {
        return Ok(None);
    }
    ensure_metadata(Kind::Access, access, &[], &[])?;
    let expiry = expiry(access);
    let grants = match expiry {
        Some(expiry) if expiry <= input.now => {
            Err(Problem::denial("Expired", format!("spec.ttl ended at {expiry}; create a new AccessRequest")))
        }
        _ => grants::translate(input.settings, &access.data["spec"]),
    };
    let ready = match &grants {
        Ok(grants) => ensure_granted(input, key, access, grants)?,
        Err(problem) => Some(problem.clone()),
    };
    // A denial is reported first and revoked afterwards, because the revocation deletes its cause.
    let (phase, secret) = match &ready {
        None => ("Granted", json!({"name": secret::key(key).name})),
        Some(problem) => (if problem.is_denial { "Denied" } else { "Pending" }, Value::Null),
    };
    let applied = grants.ok().filter(|grants| !grants.ignored.is_empty());
    let applied = applied.map(|grants| Problem::new("FieldIgnored", grants.ignored.join("; ")));
    ensure_status(input, Kind::Access, access, Report { phase, ready, applied, field: ("secretRef", secret) })?;
    Ok(expiry)
}

/// Leaves a suspended request alone, except that its access still ends with `spec.ttl`.
pub(super) fn decide_suspended(
    input: &Input<'_>,
    key: &ObjectKey,
    access: Option<&DynamicObject>,
) -> Step<Option<Timestamp>> {
    match access.and_then(expiry) {
        Some(expiry) if expiry <= input.now => revoke(input, key).map(|_| None),
        expiry => Ok(expiry),
    }
}

/// Requests the access and delivers its Secret. Returns why the access is not granted.
fn ensure_granted(
    input: &Input<'_>,
    key: &ObjectKey,
    access: &DynamicObject,
    grants: &Grants,
) -> Step<Option<Problem>> {
    let (namespace, cluster_key, request) = match target(input, key, access) {
        Ok(target) => target,
        Err(problem) => return revoke(input, key).map(|_| Some(problem)),
    };
    let granted = native::ensure_access(input, (Kind::Access, access), namespace, request, &grants.grants)?;
    let data = granted.and_then(|granted| match (&grants.client_id, granted.first()) {
        (None, Some(token)) => Ok(secret::for_token(input, key, native::secret_of(input, token)?, expiry(access))),
        (client_id, _) => {
            let endpoint = cluster::endpoint(input, &cluster_key)?;
            secret::for_login(key, endpoint, request, client_id.as_deref().unwrap_or_default())
        }
    });
    match data {
        Ok(data) => Ok(input.attempt(secret::ensure(input, access, &data))?.map(Problem::rejected)),
        // The Secret stays, because its token keeps working while the permissions change.
        Err(problem) => Ok(Some(problem)),
    }
}

/// Returns the namespace for the native AccessRequests, the Cluster and its native request.
fn target<'a>(
    input: &Input<'a>,
    key: &ObjectKey,
    access: &DynamicObject,
) -> Result<(&'a str, ObjectKey, &'a DynamicObject), Problem> {
    let map = |namespace: &str| input.settings.map(namespace).ok_or_else(|| Problem::not_mapped(namespace));
    let namespace = map(&key.namespace)?;
    let Some((_, cluster_key)) = parent(Kind::Access, access) else {
        let message = "spec.clusterRef is not set; set it, or wait until openmcp-operator resolves spec.requestRef";
        return Err(Problem::new("ClusterNotFound", message.to_owned()));
    };
    map(&cluster_key.namespace)?;
    let Some(cluster) = input.state.get(Kind::Cluster, &cluster_key) else {
        return Err(Problem::new("ClusterNotFound", format!("spec.clusterRef: Cluster {cluster_key} does not exist")));
    };
    match native::request_of(input, cluster).filter(|request| !is_terminating(request)) {
        Some(request) => Ok((namespace, cluster_key, request)),
        None => Err(Problem::new("ClusterNotReady", format!("Cluster {cluster_key} is not ready; see its conditions"))),
    }
}

/// Deletes the native AccessRequests and the Secret. Returns whether the identities no longer exist.
fn revoke(input: &Input<'_>, key: &ObjectKey) -> Step<bool> {
    let terminating = native::revoke(input, Kind::Access, key)?;
    secret::remove(input, key)?;
    Ok(terminating.is_none())
}

/// Returns the end of `spec.ttl`. openmcp-operator deletes the request then, but the access must end without it too.
fn expiry(access: &DynamicObject) -> Option<Timestamp> {
    let ttl: Duration = text(access, "/spec/ttl").parse().ok()?;
    access.metadata.creation_timestamp.as_ref()?.0.checked_add(SignedDuration::from_nanos(ttl.as_nanos())).ok()
}
