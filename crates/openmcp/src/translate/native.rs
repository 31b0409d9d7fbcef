//! Writes the native requests, and reads their results.

use allotment_core::write::ObjectKey;
use allotment_pki::login::digest;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::plan::{Input, Step, create, delete, patch};
use super::status::Problem;
use crate::types::{
    Kind, MANAGED_LABEL, REQUEST_ANNOTATION, SOURCE_ANNOTATION, annotation, is_terminating, items, native_name, source,
    text,
};

/// One native AccessRequest: a token, or personal access for a subject.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Grant {
    /// The native `spec.subject`, or null.
    pub(super) subject: Value,
    pub(super) permissions: Vec<Value>,
}

/// Returns the native ClusterRequest of a Cluster.
pub(super) fn request_of<'a>(input: &Input<'a>, cluster: &DynamicObject) -> Option<&'a DynamicObject> {
    let requests = input.state.children(Kind::Cluster, &ObjectKey::of(&cluster.metadata), Kind::NativeRequest);
    let recorded = annotation(cluster, REQUEST_ANNOTATION).map(ObjectKey::parse);
    let is_own =
        |request: &&DynamicObject| recorded.as_ref().is_none_or(|key| *key == Some(ObjectKey::of(&request.metadata)));
    requests.into_iter().find(is_own)
}

/// Returns a new native object for the OpenMCP object at `key`.
pub(super) fn render(input: &Input<'_>, kind: Kind, key: &ObjectKey, spec: Value) -> Value {
    let metadata = json!({
        "labels": {MANAGED_LABEL: input.settings.provider}, "annotations": {SOURCE_ANNOTATION: source(kind, key)},
    });
    Value::from_iter([("metadata", metadata), ("spec", spec)])
}

/// Gives `owner` exactly one native AccessRequest in `namespace` for each grant. Returns them once all are granted.
pub(super) fn ensure_access<'a>(
    input: &Input<'a>,
    (kind, owner): (Kind, &DynamicObject),
    namespace: &str,
    request: &DynamicObject,
    grants: &[Grant],
) -> Step<Result<Vec<&'a DynamicObject>, Problem>> {
    let (owner_key, request) = (ObjectKey::of(&owner.metadata), ObjectKey::of(&request.metadata));
    // The name covers the immutable fields, and the UID keeps a later owner from inheriting a token.
    let key_of = |grant: &Grant| {
        let identity = digest(&format!("{} {request} {}", owner.uid().unwrap_or_default(), grant.subject));
        ObjectKey::new(namespace, format!("{}-{identity:.12}", native_name(kind, &owner_key)))
    };
    let keys: Vec<ObjectKey> = grants.iter().map(key_of).collect();
    let mut obsolete = input.state.children(kind, &owner_key, Kind::NativeAccess);
    obsolete.retain(|access| !keys.contains(&ObjectKey::of(&access.metadata)));
    obsolete.iter().try_for_each(|access| delete(Kind::NativeAccess, access))?;

    let (mut granted, mut problems) = (Vec::new(), Vec::new());
    for (grant, key) in grants.iter().zip(&keys) {
        let access = input.state.get(Kind::NativeAccess, key);
        let mut spec = json!({"permissions": grant.permissions});
        let step = match access {
            Some(access) if is_terminating(access) => Ok(()),
            Some(access) if items(&access.data["spec"]["permissions"]) == grant.permissions => Ok(()),
            Some(access) => patch(Kind::NativeAccess, access, json!({"spec": spec})),
            None => {
                spec["requestRef"] = json!({"name": request.name, "namespace": request.namespace});
                if !grant.subject.is_null() {
                    spec["subject"] = grant.subject.clone();
                }
                create(Kind::NativeAccess, key, render(input, kind, &owner_key, spec))
            }
        };
        problems.extend(input.attempt(step)?.map(Problem::rejected));
        problems.extend(access.and_then(|access| problem(Kind::NativeAccess, access)));
        granted.extend(access);
    }
    problems.extend(obsolete.iter().filter_map(|access| problem(Kind::NativeAccess, access)));
    Ok(problems.into_iter().min_by_key(|problem| !problem.is_denial).map_or(Ok(granted), Err))
}

/// Deletes the native AccessRequests of an OpenMCP object. Returns one that is still terminating.
pub(super) fn revoke<'a>(input: &Input<'a>, kind: Kind, key: &ObjectKey) -> Step<Option<&'a DynamicObject>> {
    let all = input.state.children(kind, key, Kind::NativeAccess);
    all.iter().try_for_each(|access| delete(Kind::NativeAccess, access))?;
    Ok(all.first().copied())
}

/// Returns the Secret of a native AccessRequest.
pub(super) fn secret_of<'a>(input: &Input<'a>, access: &DynamicObject) -> Result<&'a DynamicObject, Problem> {
    let key = ObjectKey::new(access.namespace().unwrap_or_default(), text(access, "/status/access/secretRef/name"));
    let is_owned = |secret: &&DynamicObject| {
        secret.owner_references().iter().any(|it| Some(&it.uid) == access.metadata.uid.as_ref())
    };
    let secret = input.state.get(Kind::NativeSecret, &key).filter(is_owned);
    let secret = secret.filter(|secret| !text(secret, "/data/kubeconfig").is_empty());
    secret.ok_or_else(|| Problem::new("Pending", format!("waiting for Secret {key}")))
}

/// Returns why a native request is not granted and ready.
pub(super) fn problem(kind: Kind, request: &DynamicObject) -> Option<Problem> {
    let name = format!("{} {}", kind.name(), ObjectKey::of(&request.metadata));
    let status = &request.data["status"];
    let waiting = || Some(Problem::new("Pending", format!("waiting for {name}")));
    if is_terminating(request) {
        return Some(Problem::new("Terminating", format!("waiting for the deletion of {name}")));
    }
    // A cluster stays usable while a new version is considered, but access must have the current permissions.
    if kind == Kind::NativeAccess && status["observedGeneration"].as_i64() != request.metadata.generation {
        return waiting();
    }
    let cause = match (status["status"].as_str(), condition(request, "Ready")) {
        (Some("Granted"), Some(ready)) if ready["status"] == "True" => return None,
        (Some("Granted"), Some(ready)) => ready,
        (Some("Granted") | None, _) => return waiting(),
        (Some(_), _) => status,
    };
    Some(Problem { is_denial: status["status"] == "Denied", ..quote(&name, cause) })
}

pub(super) fn condition<'a>(request: &'a DynamicObject, type_: &str) -> Option<&'a Value> {
    items(&request.data["status"]["conditions"]).iter().find(|condition| condition["type"] == type_)
}

/// Repeats the reason and message of a native status or condition.
pub(super) fn quote(name: &str, cause: &Value) -> Problem {
    let message = format!("{name}: {}", cause["message"].as_str().unwrap_or_default());
    Problem::new(cause["reason"].as_str().filter(|reason| !reason.is_empty()).unwrap_or("Pending"), message)
}
