//! Serves an AccessRequest through native AccessRequests.

use allotment_core::write::ObjectKey;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::grants::{self, Grants};
use super::native::Owner;
use super::plan::{Input, Step, ensure_metadata, remove_finalizer};
use super::status::{Output, Problem, Report, ensure_status};
use super::{cluster, namespaces, native, secret};
use crate::kind::Kind;
use crate::names::OPERATION_ANNOTATION;
use crate::views::{Access, Cluster, NativeAccess, NativeRequest, Status, has_finalizer, is_terminating};

const EXPIRED: &str = "Expired";

/// The cluster that an AccessRequest is for.
struct Target<'a> {
    /// The namespace for the native AccessRequests.
    namespace: &'a str,
    cluster: ObjectKey,
    request: NativeRequest<'a>,
}

/// Returns the time at which the access expires.
pub(super) fn decide(input: &Input<'_>, key: &ObjectKey, access: Option<Access<'_>>) -> Step<Option<Timestamp>> {
    let Some(access) = access else {
        revoke(input, key)?;
        return Ok(None);
    };
    if is_terminating(access.0) {
        let is_revoked = revoke(input, key)?;
        if is_revoked && has_finalizer(access.0) {
            remove_finalizer(Kind::Access, access.0)?;
        }
        return Ok(None);
    }
    if !access.is_assigned_to(&input.settings.provider) || access.phase() == "Denied" {
        revoke(input, key)?;
        return Ok(None);
    }
    if !is_responsible(input, access) {
        return enforce_ttl(input, key, Some(access));
    }

    ensure_metadata(Kind::Access, access.0, &[], &[])?;
    let report = match current_grants(input, access) {
        Ok(grants) => {
            let ready = ensure_granted(input, key, access, &grants)?;
            render_report(key, ready, &grants.ignored)
        }
        Err(problem) => render_report(key, Some(problem), &[]),
    };
    // A denial is reported first and revoked afterwards, because the revocation deletes its cause.
    ensure_status(input, Kind::Access, access.0, report)?;
    Ok(access.expiry())
}

/// Leaves a request alone, except that its access still ends with `spec.ttl`.
pub(super) fn enforce_ttl(input: &Input<'_>, key: &ObjectKey, access: Option<Access<'_>>) -> Step<Option<Timestamp>> {
    let expiry = access.and_then(Access::expiry);
    if expiry.is_some_and(|expiry| expiry <= input.now) {
        revoke(input, key)?;
        return Ok(None);
    }
    Ok(expiry)
}

/// Returns whether the provider acts next, and not openmcp-operator.
fn is_responsible(input: &Input<'_>, access: Access<'_>) -> bool {
    let has_expired = access.expiry().is_some_and(|expiry| expiry <= input.now);
    match access.phase() {
        "Pending" => true,
        // After an edit, openmcp-operator acts first. It may be down, and an expired request must not stay `Granted`.
        "Granted" => Status(access.0).is_current() || has_expired,
        // openmcp-operator does not notice a wiped status.
        "" => has_finalizer(access.0),
        _ => false,
    }
}

fn current_grants(input: &Input<'_>, access: Access<'_>) -> Result<Grants, Problem> {
    if let Some(expiry) = access.expiry()
        && expiry <= input.now
    {
        return Err(Problem::denial(EXPIRED, format!("spec.ttl ended at {expiry}; create a new AccessRequest")));
    }
    grants::translate(input.settings, access.spec())
}

/// Returns the status. `ready` says why the access is not granted, and `ignored` describes the fields without effect.
fn render_report(key: &ObjectKey, ready: Option<Problem>, ignored: &[String]) -> Report<'static> {
    let phase = match &ready {
        None => "Granted",
        Some(problem) if problem.is_denial => "Denied",
        Some(_) => "Pending",
    };
    let ready = ready.map(with_next_step);
    let secret = if ready.is_none() { json!({"name": secret::key(key).name}) } else { Value::Null };
    let applied = if ignored.is_empty() { None } else { Some(Problem::field_ignored(ignored.join("; "))) };
    Report { phase, ready, applied, output: Output::SecretRef(secret) }
}

/// Adds what to do after the fix of a denial, because OpenMCP neither retries nor notices the new token by itself.
fn with_next_step(mut problem: Problem) -> Problem {
    if problem.is_denial && problem.reason != EXPIRED {
        problem.message += &format!(
            ". If the fix does not change the spec, then annotate the AccessRequest, and after it any ControlPlane that \
             uses it, with {OPERATION_ANNOTATION}=reconcile"
        );
    }
    problem
}

/// Requests the access and delivers its Secret. Returns why the access is not granted.
fn ensure_granted(input: &Input<'_>, key: &ObjectKey, access: Access<'_>, grants: &Grants) -> Step<Option<Problem>> {
    let target = match target(input, key, access) {
        Ok(target) => target,
        Err(problem) => {
            revoke(input, key)?;
            return Ok(Some(problem));
        }
    };
    let owner =
        Owner { kind: Kind::Access, object: access.0, namespace: target.namespace, request: target.request.key() };
    let granted = native::ensure_access(input, &owner, &grants.grants)?;
    let data = granted.and_then(|granted| secret_data(input, access, &target, grants, &granted));
    match data {
        Ok(data) => {
            let rejection = input.attempt(secret::ensure(input, access, &data))?;
            Ok(rejection.map(Problem::rejected))
        }
        // The Secret stays, because its token keeps working while the permissions change.
        Err(problem) => Ok(Some(problem)),
    }
}

fn secret_data(
    input: &Input<'_>,
    access: Access<'_>,
    target: &Target<'_>,
    grants: &Grants,
    granted: &[NativeAccess<'_>],
) -> Result<Value, Problem> {
    let key = ObjectKey::of(&access.0.metadata);
    // A request for a token has exactly one grant.
    if grants.client_id.is_none()
        && let Some(&token) = granted.first()
    {
        let native_secret = native::secret_of(input, token)?;
        return Ok(secret::for_token(input, access, token, native_secret));
    }
    let endpoint = cluster::endpoint(input, &target.cluster)?;
    secret::for_login(&key, endpoint, target.request, grants.client_id.as_deref().unwrap_or_default())
}

fn target<'a>(input: &Input<'a>, key: &ObjectKey, access: Access<'_>) -> Result<Target<'a>, Problem> {
    let Some(cluster_key) = access.cluster() else {
        namespaces::map(input, &key.namespace, None)?;
        let message = "spec.clusterRef is not set; set it, or wait until openmcp-operator resolves spec.requestRef";
        return Err(Problem::new("ClusterNotFound", message.to_owned()));
    };
    let cluster = input.state.get(Kind::Cluster, &cluster_key).map(Cluster);
    let request = cluster.and_then(|cluster| native::request_of(input, cluster));
    let is_local = cluster_key.namespace == key.namespace;
    let mut namespace = namespaces::map(input, &key.namespace, if is_local { request } else { None })?;
    // The Cluster can be in another namespace, which the provider must serve too.
    namespaces::map(input, &cluster_key.namespace, request)?;
    if cluster.is_none() {
        return Err(Problem::new("ClusterNotFound", format!("spec.clusterRef: Cluster {cluster_key} does not exist")));
    }
    let Some(request) = request.filter(|request| !is_terminating(request.0)) else {
        return Err(Problem::new("ClusterNotReady", format!("Cluster {cluster_key} is not ready; see its conditions")));
    };
    // A cluster stays with its team when a label or a mapping changes, and so does the access from its own namespace.
    if is_local {
        namespace = request.namespace();
    }
    Ok(Target { namespace, cluster: cluster_key, request })
}

/// Deletes the native AccessRequests and the Secret. Returns whether the identities no longer exist.
fn revoke(input: &Input<'_>, key: &ObjectKey) -> Step<bool> {
    let is_revoked = native::revoke(input, Kind::Access, key)?;
    secret::remove(input, key)?;
    Ok(is_revoked)
}
