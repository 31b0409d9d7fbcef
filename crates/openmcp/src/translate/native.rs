//! Writes the native requests, and reads their results.

use allotment_api::names::access_secret::KUBECONFIG;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_pki::login::digest;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::grants::explain_roles;
use super::plan::{Input, Step, create, delete, patch};
use super::status::Problem;
use crate::kind::Kind;
use crate::names::{MANAGED_LABEL, SOURCE_ANNOTATION, native_name, source};
use crate::views::{Access, Cause, Cluster, NativeAccess, NativeRequest, Secret, Status, is_owned_by, is_terminating};

/// One native AccessRequest: a token, or personal access for a subject.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Grant {
    /// The native `spec.subject`, or null.
    pub(super) subject: Value,
    pub(super) permissions: Vec<Value>,
    pub(super) role_refs: Vec<Value>,
}

/// An OpenMCP object that needs access, and the place of its native AccessRequests.
pub(super) struct Owner<'a> {
    pub(super) kind: Kind,
    pub(super) object: &'a DynamicObject,
    /// The namespace of the native AccessRequests.
    pub(super) namespace: &'a str,
    /// The native ClusterRequest to which they refer.
    pub(super) request: ObjectKey,
}

impl Owner<'_> {
    fn key(&self) -> ObjectKey {
        ObjectKey::of(&self.object.metadata)
    }

    /// Returns the `spec.ttl` of the native AccessRequests, or null.
    ///
    /// It counts from the grant, so the provider's revocation comes first. It limits the token itself, which matters on
    /// a cluster that the platform cannot reach at that time.
    fn ttl(&self) -> &Value {
        match self.kind {
            Kind::Access => Access(self.object).spec().ttl(),
            _ => &Value::Null,
        }
    }

    /// Returns the key of the native AccessRequest for a grant.
    fn key_of(&self, grant: &Grant) -> ObjectKey {
        // The name covers the immutable fields, and the UID keeps a later owner from inheriting a token.
        let uid = self.object.metadata.uid.as_deref().unwrap_or_default();
        let identity = digest(&format!("{uid} {} {}", self.request, grant.subject));
        let prefix = native_name(self.kind, &self.key());
        ObjectKey::new(self.namespace, format!("{prefix}-{identity:.12}"))
    }
}

/// Returns the native ClusterRequest of a Cluster.
pub(super) fn request_of<'a>(input: &Input<'a>, cluster: Cluster<'_>) -> Option<NativeRequest<'a>> {
    let requests = input.state.children(Kind::Cluster, &ObjectKey::of(&cluster.0.metadata), Kind::NativeRequest);
    let mut requests = requests.into_iter().map(NativeRequest);
    let Some(recorded) = cluster.recorded_request() else { return requests.next() };
    // Once a request has been granted, no other may take its place, because the cluster's data belongs to it.
    let recorded = ObjectKey::parse(recorded)?;
    requests.find(|request| request.key() == recorded)
}

/// Returns a new native object for the OpenMCP object at `key`.
pub(super) fn render(input: &Input<'_>, kind: Kind, key: &ObjectKey, spec: Value) -> Value {
    let metadata = json!({
        "labels": {MANAGED_LABEL: input.settings.provider},
        "annotations": {SOURCE_ANNOTATION: source(kind, key)},
    });
    Value::from_iter([("metadata", metadata), ("spec", spec)])
}

/// Gives `owner` exactly one native AccessRequest for each grant. Returns them once all are granted.
pub(super) fn ensure_access<'a>(
    input: &Input<'a>,
    owner: &Owner<'_>,
    grants: &[Grant],
) -> Step<Result<Vec<NativeAccess<'a>>, Problem>> {
    let keys: Vec<ObjectKey> = grants.iter().map(|grant| owner.key_of(grant)).collect();
    let mut obsolete = input.state.children(owner.kind, &owner.key(), Kind::NativeAccess);
    obsolete.retain(|access| !keys.contains(&ObjectKey::of(&access.metadata)));
    for access in &obsolete {
        delete(Kind::NativeAccess, access)?;
    }

    let mut granted = Vec::new();
    let mut problems = Vec::new();
    for (grant, key) in grants.iter().zip(&keys) {
        let existing = input.state.get(Kind::NativeAccess, key).map(NativeAccess);
        let step = match existing {
            Some(access) => ensure_permissions(access, grant).and_then(|()| ensure_ttl(access, owner.ttl())),
            None => create_access(input, owner, key, grant),
        };
        if let Some(rejection) = input.attempt(step)? {
            problems.push(Problem::rejected(rejection));
        }
        if let Some(access) = existing {
            problems.extend(problem(Kind::NativeAccess, access.0).map(|it| explain_roles(input.settings, grant, it)));
            granted.push(access);
        }
    }
    // The access does not match the spec until the obsolete requests no longer exist.
    for access in obsolete {
        problems.extend(problem(Kind::NativeAccess, access));
    }

    // A denial comes first, because it ends the access whatever else is pending.
    let denial = problems.iter().find(|problem| problem.is_denial);
    match denial.or(problems.first()) {
        Some(problem) => Ok(Err(problem.clone())),
        None => Ok(Ok(granted)),
    }
}

fn ensure_permissions(access: NativeAccess<'_>, grant: &Grant) -> Step {
    let is_current = access.permissions() == grant.permissions && access.role_refs() == grant.role_refs;
    if is_terminating(access.0) || is_current {
        return Ok(());
    }
    patch(
        Kind::NativeAccess,
        access.0,
        json!({"spec": {"permissions": grant.permissions, "roleRefs": grant.role_refs}}),
    )
}

fn ensure_ttl(access: NativeAccess<'_>, ttl: &Value) -> Step {
    if is_terminating(access.0) || access.ttl() == ttl {
        return Ok(());
    }
    patch(Kind::NativeAccess, access.0, json!({"spec": {"ttl": ttl}}))
}

fn create_access(input: &Input<'_>, owner: &Owner<'_>, key: &ObjectKey, grant: &Grant) -> Step {
    let mut spec = json!({
        "permissions": grant.permissions,
        "requestRef": {"name": owner.request.name, "namespace": owner.request.namespace},
    });
    spec.set("subject", grant.subject.clone());
    if !grant.role_refs.is_empty() {
        spec.set("roleRefs", grant.role_refs.clone());
    }
    spec.set("ttl", owner.ttl().clone());
    create(Kind::NativeAccess, key, render(input, owner.kind, &owner.key(), spec))
}

/// Deletes the native AccessRequests of an OpenMCP object. Returns whether none is left.
pub(super) fn revoke(input: &Input<'_>, kind: Kind, key: &ObjectKey) -> Step<bool> {
    let all = input.state.children(kind, key, Kind::NativeAccess);
    for access in &all {
        delete(Kind::NativeAccess, access)?;
    }
    Ok(all.is_empty())
}

/// Returns the Secret of a native AccessRequest.
pub(super) fn secret_of<'a>(input: &Input<'a>, access: NativeAccess<'_>) -> Result<Secret<'a>, Problem> {
    let key = access.secret();
    if let Some(secret) = input.state.get(Kind::NativeSecret, &key).map(Secret) {
        let has_kubeconfig = secret.encoded(KUBECONFIG).is_some_and(|text| !text.is_empty());
        if has_kubeconfig && is_owned_by(secret.0, access.0) {
            return Ok(secret);
        }
    }
    Err(Problem::waiting_for(&format!("Secret {key}")))
}

/// Returns why a native request is not granted and ready.
pub(super) fn problem(kind: Kind, request: &DynamicObject) -> Option<Problem> {
    let name = format!("{} {}", kind.name(), ObjectKey::of(&request.metadata));
    if is_terminating(request) {
        return Some(Problem::new("Terminating", format!("waiting for the deletion of {name}")));
    }
    let status = Status(request);
    // A cluster stays usable while a new version is considered, but access must have the current permissions.
    if kind == Kind::NativeAccess && !status.is_current() {
        return Some(Problem::waiting_for(&name));
    }
    match status.decision() {
        Some("Granted") => match status.condition("Ready") {
            Some(ready) if ready.is_true() => None,
            Some(ready) => Some(quote(&name, ready.cause())),
            None => Some(Problem::waiting_for(&name)),
        },
        Some(decision) => Some(Problem { is_denial: decision == "Denied", ..quote(&name, status.cause()) }),
        None => Some(Problem::waiting_for(&name)),
    }
}

/// Repeats the reason and message of a native status or condition.
pub(super) fn quote(name: &str, cause: Cause<'_>) -> Problem {
    let reason = if cause.reason.is_empty() { "Pending" } else { cause.reason };
    Problem::new(reason, format!("{name}: {}", cause.message))
}
