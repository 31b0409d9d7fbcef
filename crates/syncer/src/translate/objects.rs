//! Renders the host's ConfigMaps, Secrets and claims.

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::pick;
use crate::names::{SOURCE, SOURCE_UID, Source, VirtualCluster};

/// The Secret types that kubelets and ingress controllers need. The host would fill in a ServiceAccount token.
const SECRET_TYPES: [&str; 3] = ["kubernetes.io/dockerconfigjson", "kubernetes.io/dockercfg", "kubernetes.io/tls"];

pub(crate) const CLAIM_FIELDS: &[&str] = &["accessModes", "resources", "storageClassName", "volumeMode"];

/// Returns the copy of a ConfigMap or a Secret.
pub(crate) fn data(cluster: &VirtualCluster, kind: Kind, source: &Object) -> Value {
    let mut copy = cluster.copy_of(kind, source);
    for field in ["data", "binaryData"].into_iter().filter(|field| source.map(field).is_some_and(|map| !map.is_empty()))
    {
        copy.set(field, source.field(field).clone());
    }
    if kind == Kind::Secret {
        copy.set("type", SECRET_TYPES.into_iter().find(|known| *known == source.text("type")).unwrap_or("Opaque"));
    }
    copy
}

/// Returns the copy of a claim that uses the StorageClass `class`.
pub(crate) fn claim(cluster: &VirtualCluster, source: &Object, class: &str) -> Value {
    let mut copy = cluster.copy_of(Kind::PersistentVolumeClaim, source);
    copy.set("spec", pick(source.field("spec"), CLAIM_FIELDS));
    copy.set("spec.storageClassName", class);
    copy
}

/// Returns a new host claim with the source and the spec of an existing one.
pub(crate) fn claim_like(cluster: &VirtualCluster, copy: &Object) -> Value {
    let mut claim = cluster.object(copy.name());
    for key in [SOURCE, SOURCE_UID] {
        claim.set_entry("metadata.annotations", key, copy.annotation(key).unwrap_or_default());
    }
    claim.set("spec", pick(copy.field("spec"), CLAIM_FIELDS));
    claim
}

/// Returns a tenant's claim that matches a host claim.
pub(crate) fn source_claim(source: &Source, copy: &Object) -> Value {
    let mut claim = json!({"metadata": {"name": (source.name.as_str()), "namespace": (source.namespace.as_str())}});
    claim.set("spec", pick(copy.field("spec"), CLAIM_FIELDS));
    claim
}
