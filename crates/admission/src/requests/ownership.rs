//! Protection of the objects and fields that the platform owns: Grants, statuses, and reserved spec fields and
//! metadata. Also limits what a provider may change in the AccessRequests that it fulfils.

use std::collections::BTreeSet;

use allotment_api::names;
use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
use allotment_api::reasons::ConditionType;
use allotment_core::requests::{Snapshot, is_blocked_by_grant};
use allotment_core::write::ObjectKey;
use serde_json::Value;

use super::request::Request;
use crate::{Denial, Operation};

/// Fields of a Cluster's spec that the platform writes.
const CLUSTER_FIELDS: [&str; 4] = ["tenants", "deletionPolicy", "idleGrace", "ceilings"];
/// Fields that determine a Cluster's tenants, permission ceilings and configuration. They are locked once the platform
/// uses the Cluster. Otherwise a user who can edit it could share it or remove a ceiling.
const PLACEMENT_FIELDS: [&str; 5] = ["clusterProviderRef", "clusterConfigRef", "kubernetes", "purposes", "dedicated"];

/// Denies changes to platform-owned data. Call it for every caller except the platform.
pub(crate) fn check(request: &Request<'_>) -> Result<(), Denial> {
    let forbidden = |target: String| Err(Denial::Forbidden(format!("{target} may only be written by the platform")));
    if !request.subresource.is_empty() {
        return forbidden(format!("{} of {}", request.subresource, request.kind));
    }
    if request.kind == "ClusterRequestGrant" && !is_gc_update(request) {
        return forbidden("ClusterRequestGrant".to_owned());
    }
    let (new, old) = (request.object, request.old_object);
    if request.kind == "Cluster" {
        let changed = |field: &&&str| non_empty(&new["spec"][**field]) != non_empty(&old["spec"][**field]);
        if let Some(field) = CLUSTER_FIELDS.iter().find(changed) {
            return forbidden(format!("spec.{field}"));
        }
        if let Some(field) = PLACEMENT_FIELDS.iter().filter(|_| is_used_by_platform(old)).find(changed) {
            return forbidden(format!("spec.{field} of a Cluster that the platform created or placed requests on"));
        }
    }
    for section in ["annotations", "labels"] {
        let (after, before) = (&new["metadata"][section], &old["metadata"][section]);
        let keys = [after, before].into_iter().filter_map(Value::as_object).flat_map(|map| map.keys());
        // A tenant that sets the operators' mark also gets the tenants' mark, which overrides it. The mark for local
        // nodes has its own check.
        let is_open = |key: &str| {
            [names::FORCE_DELETE, MAY_USE_LOCAL_NODES].contains(&key)
                || request.kind == "ClusterRequest" && key == names::REQUESTED_BY_OPERATOR
        };
        let reserved = |key: &&String| key.starts_with(names::PLATFORM_PREFIX) && !is_open(key);
        if let Some(key) = keys.filter(reserved).find(|key| after[key.as_str()] != before[key.as_str()]) {
            return Err(Denial::Forbidden(format!(
                "metadata.{section}[{key}] may only be written by the platform; in an exported manifest, remove the \
                 annotations, labels and finalizers that the platform has added"
            )));
        }
    }
    // A finalizer also identifies a Cluster's provider. Removing one would leak a control plane, and adding one would
    // hand the Cluster to another provider.
    let reserved = |object: &'_ Value| -> BTreeSet<String> {
        finalizers(object).filter(|name| names::is_platform_finalizer(name)).map(str::to_owned).collect()
    };
    let (after, before) = (reserved(new), reserved(old));
    if let Some(finalizer) = after.symmetric_difference(&before).next() {
        return Err(Denial::Forbidden(format!(
            "metadata.finalizers: only the platform and its providers may add or remove {finalizer}; to force \
             deletion, delete the object with annotation {}: \"true\"",
            names::FORCE_DELETE
        )));
    }
    Ok(())
}

fn finalizers(object: &Value) -> impl Iterator<Item = &str> {
    object["metadata"]["finalizers"].as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Limits a provider to its own finalizer, the `Provided` condition and `status.access` of an AccessRequest. A label
/// that only the platform can write assigns the request to the provider.
pub(crate) fn check_provider(request: &Request<'_>, provider: &str) -> Result<(), Denial> {
    let forbidden = |target: &str| {
        let message = format!("ClusterProvider {provider:?} may not change {target} of AccessRequest {}", request.name);
        Err(Denial::Forbidden(message))
    };
    let (new, old) = (request.object, request.old_object);
    if old["metadata"]["labels"][names::ACCESS_BY] != provider {
        return forbidden("any field (the request is not assigned to this provider)");
    }
    let own = names::provider_access_finalizer(provider);
    let others =
        |object: &'_ Value| finalizers(object).filter(|name| *name != own).map(str::to_owned).collect::<Vec<_>>();
    let metadata = |object: &Value| {
        let mut fields = object["metadata"].as_object().cloned().unwrap_or_default();
        // The API server maintains these fields, except for the finalizers, which are compared separately.
        ["finalizers", "managedFields", "resourceVersion", "generation"]
            .iter()
            .for_each(|name| _ = fields.remove(*name));
        fields
    };
    if metadata(new) != metadata(old) || others(new) != others(old) {
        return forbidden("metadata other than its own finalizer");
    }
    match request.subresource {
        "" if new["spec"] != old["spec"] => forbidden("spec"),
        "" => Ok(()),
        "status" if finalizers(new).eq(finalizers(old)) => {
            let protected = |object: &Value| {
                let mut status = object["status"].as_object().cloned().unwrap_or_default();
                status.remove("access");
                if let Some(Value::Array(conditions)) = status.get_mut("conditions") {
                    conditions.retain(|condition| condition["type"] != ConditionType::Provided.as_str());
                    conditions.sort_by_key(|condition| condition["type"].as_str().unwrap_or_default().to_owned());
                }
                status.retain(|_, value| non_empty(value).is_some());
                status
            };
            if protected(new) != protected(old) {
                return forbidden("status fields other than access and condition Provided");
            }
            Ok(())
        }
        other => forbidden(if other == "status" { "finalizers through the status subresource" } else { other }),
    }
}

/// The identities that kube-controller-manager uses for garbage collection. The embedded server's controllers are in
/// `system:masters` instead.
const GC_USERS: [&str; 3] = [
    "system:serviceaccount:kube-system:generic-garbage-collector",
    "system:serviceaccount:kube-system:namespace-controller",
    // Used with `--use-service-account-credentials=false`.
    "system:kube-controller-manager",
];

/// Returns whether a garbage collector is updating metadata only. Deleting an owner with `propagationPolicy: Orphan`
/// requires such an update.
fn is_gc_update(request: &Request<'_>) -> bool {
    request.operation == Operation::Update
        && GC_USERS.contains(&request.caller.username.as_str())
        && request.object["spec"] == request.old_object["spec"]
}

/// Denies deleting a ClusterRequestGrant, except by garbage collection or if it blocks its request.
pub(crate) fn check_deletion(request: &Request<'_>, snapshot: Option<&Snapshot>) -> Result<(), Denial> {
    let is_gc = GC_USERS.contains(&request.caller.username.as_str());
    if request.kind != "ClusterRequestGrant" || is_gc {
        return Ok(());
    }
    let key = ObjectKey::new(request.namespace, request.name);
    if snapshot.is_some_and(|snapshot| is_blocked_by_grant(snapshot, &key, request.now)) {
        return Ok(());
    }
    let message = "a ClusterRequestGrant is deleted with its request; delete the ClusterRequest of the same name";
    Err(Denial::Forbidden(message.to_owned()))
}

/// Returns whether the platform created the Cluster or placed a request on it.
fn is_used_by_platform(cluster: &Value) -> bool {
    ["deletionPolicy", "tenants"].iter().any(|field| non_empty(&cluster["spec"][*field]).is_some())
}

/// Returns `None` for null and for an empty list.
fn non_empty(value: &Value) -> Option<&Value> {
    (!value.is_null() && value.as_array().is_none_or(|list| !list.is_empty())).then_some(value)
}
