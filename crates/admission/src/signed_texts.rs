//! The texts that admission signs. They hold the fields that depend on an object's author.
//!
//! Stored signatures depend on each text, so a text never changes.

use allotment_api::catalog::{PrivateCloudProfileSpec, ShootSpec};
use allotment_api::nodes::names::{HAS_LOCAL_NODES, MAY_USE_LOCAL_NODES, REQUESTED_NODES};
use allotment_api::nodes::{Mount, NodePoolSpec, SourceKind};
use allotment_api::placement::{SeedSpec, ShootCertificate};
use allotment_api::requests::{AccessRequestSpec, ClusterRequestSpec, ClusterSpec, PurposeSpec};
use allotment_api::restored;
use allotment_api::tenancy::names::PROJECT_UIDS;
use allotment_api::tenancy::{ProjectGroupSpec, ProjectSpec, Quota, SeedBinding};
use allotment_core::snapshots::signatures::{id_message, signed_purpose};
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use serde::Deserialize as _;
use serde_json::{Value, json};

/// The resource of AccessRequests, whose text leaves out the name.
pub const ACCESS_REQUESTS: &str = "accessrequests";
/// The resource of ClusterSnapshots, which need this signature only after a restore.
pub const SNAPSHOTS: &str = "clustersnapshots";

/// Returns the signed fields of any object but an AccessRequest, or `None` if it needs no signature.
pub fn signed_fields(resource: &str, object: &Value) -> Option<Value> {
    let spec = object.field("spec");
    let annotations = object.field("metadata.annotations");
    let may_use_nodes = annotations[MAY_USE_LOCAL_NODES].is_string();
    let has_nodes = annotations[HAS_LOCAL_NODES].is_string();
    // The controllers check objects after decoding them, which drops empty and unknown fields.
    let mut fields = match resource {
        "projects" => {
            let spec = ProjectSpec::deserialize(spec).unwrap_or_default();
            let people = json!([spec.owner, spec.members, spec.tolerations.unwrap_or_default().whitelist]);
            let grants =
                json!(ProjectSpec { quota: spec.quota, invitations: spec.invitations, ..ProjectSpec::default() });
            if grants == json!({}) { people } else { json!([people, grants]) }
        }
        "projectgroups" => {
            let spec = ProjectGroupSpec::deserialize(spec).unwrap_or_default();
            json!([spec.owner, spec.members, spec.projects, annotations[PROJECT_UIDS]])
        }
        "seedbindings" => {
            let binding = SeedBinding::deserialize(object).ok().filter(|binding| !binding.is_copy())?;
            json!([binding.is_tainting(), binding.is_locked(), binding.selector()])
        }
        "shoots" => ShootSpec::deserialize(spec).map_or_else(|_| spec.clone(), |spec| json!(spec)),
        ShootCertificate::RESOURCE => spec.clone(),
        "privatecloudprofiles" => {
            let protected = ["kubernetes", "machineImages"].map(|name| Some((name, spec.get(name)?.clone())));
            let protected = Value::from_iter(protected.into_iter().flatten());
            let decoded = PrivateCloudProfileSpec::deserialize(&protected).ok();
            decoded.map_or(protected, |spec| json!([spec.kubernetes, spec.machine_images]))
        }
        // `providerConfig` has no effect, so it needs no signature.
        "namespacedcloudprofiles" => {
            json!([signed_fields("privatecloudprofiles", object), spec.field("limits.maxNodesTotal")])
        }
        "clusterrequests" => {
            let nodes = may_use_nodes.then(|| {
                let selection = ClusterRequestSpec::deserialize(spec).ok().map(|spec| spec.selection());
                json!([selection, spec.field("nodes"), annotations[REQUESTED_NODES]])
            });
            match Quota::deserialize(spec.field("quota")) {
                Ok(quota) => json!([nodes, quota]),
                Err(_) => nodes?,
            }
        }
        "purposes" if may_use_nodes => json!(PurposeSpec::deserialize(spec).ok().map(signed_purpose)),
        "clusters" if may_use_nodes || has_nodes => {
            let spec = ClusterSpec::deserialize(spec).unwrap_or_default();
            json!([spec.cluster_provider_ref, spec.cluster_config_ref, has_nodes])
        }
        "nodepools" if spec.field("source.local").is_object() => {
            let mut spec = NodePoolSpec::deserialize(spec).unwrap_or_default();
            // A write of `/scale` cannot change the signature.
            spec.template.replicas = None;
            json!(spec)
        }
        "seeds" => {
            let spec = SeedSpec::deserialize(spec).ok().filter(|it| it.machine_source() == Some(SourceKind::Local))?;
            json!([spec.machines(), spec.cluster_ref, spec.secret_ref])
        }
        _ => return None,
    };
    fields.sort_all_objects();
    Some(fields)
}

/// Returns the signed text of an object. If its name is still to be generated, the text has the prefix instead.
pub fn message_of(resource: &str, namespace: &str, object: &Value) -> Option<String> {
    let id = object.entry("metadata.annotations", restored::ID);
    if resource == ACCESS_REQUESTS {
        let spec = AccessRequestSpec::deserialize(object.field("spec")).ok()?;
        return Some(with_id(access_message(namespace, &spec)?, id));
    }
    if resource == SNAPSHOTS {
        return Some(id_message(&ObjectKey::new(namespace, object.text("metadata.name")), id?));
    }

    let name = match object.text("metadata.name") {
        "" => format!("{}*", object.text("metadata.generateName")),
        name => name.to_owned(),
    };
    Some(with_id(format!("{resource}/{namespace}/{name}/{}", signed_fields(resource, object)?), id))
}

/// Adds the ID of a restored object to its text, because the ID selects the object's identity and data.
pub fn with_id(text: String, id: Option<&str>) -> String {
    match id {
        Some(id) => format!("{text}/id={id}"),
        None => text,
    }
}

/// Returns the text whose signature lets an AccessRequest reach local nodes. It is separate from the request's own
/// signature, whose text must not change.
pub fn local_nodes_message(namespace: &str, spec: &AccessRequestSpec) -> Option<String> {
    Some(format!("local-nodes/{}", message(namespace, spec)?))
}

/// Returns the text that the signature of the mounts covers, if the object is a ClusterRequest whose mounts would take effect.
pub fn mounts_message_of(resource: &str, namespace: &str, object: &Value) -> Option<String> {
    let is_marked = object.entry("metadata.annotations", MAY_USE_LOCAL_NODES).is_some();
    if resource != "clusterrequests" || !is_marked || object.list("spec.mounts").is_empty() {
        return None;
    }
    let mounts = Vec::<Mount>::deserialize(object.field("spec.mounts")).unwrap_or_default();
    let mut mounts = json!(mounts);
    mounts.sort_all_objects();
    Some(format!("mounts/{}/{mounts}", message_of(resource, namespace, object)?))
}

/// Returns the text that the signature of the roles covers, if the object is an AccessRequest with `spec.roleRefs`.
pub fn role_refs_message_of(resource: &str, namespace: &str, object: &Value) -> Option<String> {
    if resource != ACCESS_REQUESTS || object.list("spec.roleRefs").is_empty() {
        return None;
    }
    role_refs_message(namespace, &AccessRequestSpec::deserialize(object.field("spec")).ok()?)
}

/// Returns the text that the signature of the roles covers, if the spec has any.
pub fn role_refs_message(namespace: &str, spec: &AccessRequestSpec) -> Option<String> {
    if spec.role_refs.is_empty() {
        return None;
    }
    let mut fields = json!([spec.role_refs, spec.subject]);
    fields.sort_all_objects();
    Some(format!("role-refs/{}/{fields}", message(namespace, spec)?))
}

/// Returns the signed text of an AccessRequest. The mutating webhook knows neither the UID nor a generated name.
pub fn message(namespace: &str, spec: &AccessRequestSpec) -> Option<String> {
    // The callers add these fields to the texts that need them. None needs `wakes_on_write`, which grants nothing.
    let spec = AccessRequestSpec {
        role_refs: Vec::new(),
        secret_format: None,
        subject: None,
        wakes_on_write: None,
        ..spec.clone()
    };
    let mut spec = serde_json::to_value(spec).ok()?;
    spec.sort_all_objects();
    Some(format!("accessrequests/{namespace}/{spec}"))
}

/// Returns the signed text of an AccessRequest, followed by its `spec.secretFormat` if it has one.
pub fn access_message(namespace: &str, spec: &AccessRequestSpec) -> Option<String> {
    let suffix = spec.secret_format.map(|format| format!("/{}", json!(format)));
    Some(format!("{}{}", message(namespace, spec)?, suffix.unwrap_or_default()))
}

#[cfg(test)]
mod tests;
