//! Recognizes writes that would destroy a Shoot's control plane or leave it running without its Shoot.

use allotment_api::names::{CLUSTERS_NAMESPACE, FORCE_DELETE};
use allotment_api::requests::ObjectRef;
use allotment_machinery::json::Value;

use crate::write::ObjectKey;

/// Finalizer that holds a Shoot until its control plane is gone.
pub const FINALIZER: &str = "allotment.dev/control-plane";

/// Returns the Cluster that a Seed's `spec.clusterRef` names.
pub fn hosting_cluster(reference: &ObjectRef) -> ObjectKey {
    ObjectKey::new(reference.namespace.as_deref().unwrap_or(CLUSTERS_NAMESPACE), &reference.name)
}

/// Describes the part of a Shoot's creation or update that lets it go without its control plane.
pub fn bypassed_cleanup(old: &Value, new: &Value) -> Option<String> {
    let has_finalizer = |shoot: &Value| {
        let finalizers = shoot.at(&["metadata", "finalizers"]).and_then(Value::as_array).unwrap_or_default();
        finalizers.iter().any(|finalizer| finalizer.as_str() == Some(FINALIZER))
    };
    let is_forced =
        |shoot: &Value| shoot.at(&["metadata", "annotations", FORCE_DELETE]).and_then(Value::as_str) == Some("true");
    if has_finalizer(old) && !has_finalizer(new) {
        return Some(format!("remove the finalizer {FINALIZER}"));
    }
    (is_forced(new) && !is_forced(old)).then(|| format!("set the annotation {FORCE_DELETE}"))
}
