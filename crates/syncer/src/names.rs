//! The names, labels and marks of objects on a host.

pub(crate) use allotment_api::hosts::{CLUSTER_UID, SOURCE};
use allotment_controllers::providers::ClusterContext;
pub(crate) use allotment_controllers::providers::host_name::digest;
use allotment_controllers::providers::host_name::{MAX_STEM, hashed};
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::Tenant;
use allotment_workloads::{Kind, Object};

/// The start of every host namespace. The host's admission policy confines the syncer to it.
pub(crate) const NAMESPACE_PREFIX: &str = "allot-v-";

/// Label: the ID of the platform that owns the object.
pub(crate) const PLATFORM: &str = "virtual.allotment.dev/platform";
/// Label: the ProviderConfig through which the platform uses the host.
pub(crate) const HOST: &str = "virtual.allotment.dev/host";
/// Label on a Pod: its namespace in the virtual cluster.
pub(crate) const NAMESPACE: &str = "virtual.allotment.dev/namespace";
/// Annotations on a namespace: `NAMESPACE/NAME` of the Cluster, and the ID of its data.
pub(crate) const CLUSTER: &str = "virtual.allotment.dev/cluster";
pub(crate) const CLUSTER_ID: &str = "virtual.allotment.dev/cluster-id";
/// Annotation on a namespace or a claim whose source is gone: the time until which its volumes are kept.
pub(crate) const DELETE_AFTER: &str = "virtual.allotment.dev/delete-after";
/// Annotation: the UID of a copy's [`Source`].
pub(crate) const SOURCE_UID: &str = "virtual.allotment.dev/source-uid";
/// Annotation: a digest of the desired state, which reveals that a field was removed from it.
pub(crate) const DIGEST: &str = "virtual.allotment.dev/digest";
/// Annotation: the keys of the source's annotations that the copy has too, separated by spaces.
pub(crate) const PASSED_ANNOTATIONS: &str = "virtual.allotment.dev/passed-annotations";
/// Annotation: the same for the source's labels.
pub(crate) const PASSED_LABELS: &str = "virtual.allotment.dev/passed-labels";
/// The domain of the labels and annotations that stand for a tenant's. No controller on the host obeys them.
const TENANT_DOMAIN: &str = "tenant.allotment.dev/";

/// The end of the name in a [`Source::certificate`]. No object can have such a name.
const CERTIFICATE_SUFFIX: &str = ":tls";

/// The identity of a virtual cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VirtualCluster {
    pub(crate) tenant: Tenant,
    /// The key and the UID of the Cluster object.
    pub(crate) key: ObjectKey,
    pub(crate) uid: String,
    pub(crate) platform: String,
    /// The name of the host's ProviderConfig.
    pub(crate) host: String,
    /// The cluster's namespace on the host.
    pub(crate) namespace: String,
}

/// An object in a virtual cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source {
    pub(crate) kind: Kind,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl VirtualCluster {
    pub(crate) fn new(platform: &str, tenant: Tenant, context: &ClusterContext) -> Self {
        VirtualCluster {
            tenant,
            key: ObjectKey::new(&context.namespace, &context.name),
            uid: context.uid.clone(),
            platform: platform.to_owned(),
            host: context.profile.clone(),
            namespace: host_namespace(platform, context),
        }
    }

    /// Returns the cluster's generated label in host names. It is valid beside the label of its request.
    pub(crate) fn subdomain(&self) -> &str {
        self.namespace.trim_start_matches(NAMESPACE_PREFIX)
    }

    /// Returns a new object in the cluster's host namespace, with its mark.
    pub(crate) fn object(&self, name: &str) -> Value {
        json!({"metadata": {
            "name": name,
            "namespace": (self.namespace.as_str()),
            "labels": {PLATFORM: (self.platform.as_str()), HOST: (self.host.as_str())},
            "annotations": {CLUSTER_UID: (self.uid.as_str())},
        }})
    }

    /// Returns a new host object that stands for `object`.
    pub(crate) fn copy_of(&self, kind: Kind, object: &Object) -> Value {
        let source = Source::of(kind, object);
        let mut copy = self.object(&source.copy_name());
        copy.set_entry("metadata.annotations", SOURCE, source.to_string());
        copy.set_entry("metadata.annotations", SOURCE_UID, object.uid());
        copy
    }

    /// Returns whether a host object has this cluster's mark.
    pub(crate) fn owns(&self, object: &Object) -> bool {
        object.label(PLATFORM) == Some(&self.platform) && object.annotation(CLUSTER_UID) == Some(&self.uid)
    }

    /// Replaces the host's names for the cluster and for `sources` in a message.
    pub(crate) fn restore_names(&self, message: &str, namespace: &str, sources: &[Source]) -> String {
        let mut restored = message.replace(&self.namespace, namespace);
        for source in sources {
            restored = restored.replace(&source.copy_name(), &source.name);
        }
        restored
    }
}

impl Source {
    pub(crate) fn new(kind: Kind, namespace: &str, name: &str) -> Self {
        Source { kind, namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub(crate) fn of(kind: Kind, object: &Object) -> Self {
        Source::new(kind, object.namespace(), object.name())
    }

    /// Returns the source of a host object.
    pub(crate) fn of_copy(copy: &Object) -> Option<Self> {
        Source::parse(copy.annotation(SOURCE)?)
    }

    /// Parses the result of `to_string`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once('/')?;
        let (namespace, name) = rest.split_once('/')?;
        Some(Source::new(Kind::named(kind)?, namespace, name))
    }

    /// Returns the source of the copy that Ingresses get of this Secret.
    pub(crate) fn certificate(&self) -> Self {
        Source { name: format!("{}{CERTIFICATE_SUFFIX}", self.name), ..self.clone() }
    }

    /// Reverses [`Self::certificate`].
    pub(crate) fn secret_of_certificate(&self) -> Option<Self> {
        if self.kind != Kind::Secret {
            return None;
        }
        let name = self.name.strip_suffix(CERTIFICATE_SUFFIX)?;
        Some(Source::new(Kind::Secret, &self.namespace, name))
    }

    /// Returns the name of the object's copy. The Secret with a Pod's tokens has the name of the Pod's copy.
    pub(crate) fn copy_name(&self) -> String {
        // A tenant could search for a name with the hash of a pull Secret or a certificate, but never gets a dot.
        if self.kind == Kind::Secret && self.namespace.is_empty() {
            return format!("pull.{}", hashed(&self.name, MAX_STEM, &self.name));
        }
        // All namespaces of a cluster are one on the host. The readable part is ambiguous, so the hash keeps the
        // objects apart.
        let name = hashed(&format!("{}-{}", self.name, self.namespace), MAX_STEM, &self.to_string());
        if self.secret_of_certificate().is_some() { format!("{name}.tls") } else { name }
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}/{}", self.kind.name(), self.namespace, self.name)
    }
}

/// Returns the name of a cluster's namespace on a host. It depends on the UID, so a later Cluster with the same name
/// does not inherit the namespace.
pub(crate) fn host_namespace(platform: &str, cluster: &ClusterContext) -> String {
    let name = hashed(&cluster.name, MAX_STEM - NAMESPACE_PREFIX.len(), &format!("{platform}/{}", cluster.uid));
    format!("{NAMESPACE_PREFIX}{name}")
}

/// Returns the key that stands for a tenant's label or downward API field on the host.
pub(crate) fn tenant_key(key: &str) -> String {
    format!("{TENANT_DOMAIN}{}", hashed(key.rsplit('/').next().unwrap_or(key), MAX_STEM, key))
}

pub(crate) fn is_tenant_key(key: &str) -> bool {
    key.starts_with(TENANT_DOMAIN)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::names::{dns1035_label, qualified_name};

    use super::*;

    #[test]
    fn host_names_are_readable_valid_and_distinct() {
        let name = |namespace: &str, name: &str| Source::new(Kind::Service, namespace, name).copy_name();
        assert!(name("shop", "web").starts_with("web-shop-"));
        assert_ne!(name("b-c", "a"), name("c", "a-b"));
        assert_ne!(name("shop", "web"), Source::new(Kind::Pod, "shop", "web").copy_name());
        let long = "n".repeat(253);
        assert_ne!(name("a", &long), name("b", &long));
        for odd in [&long, "1.2.3", "", "../secrets?", "Ünï"] {
            assert_eq!(dns1035_label(&name("shop", odd)), Vec::<&str>::new(), "{odd}");
            assert_eq!(qualified_name(&tenant_key(odd)), Vec::<&str>::new(), "{odd}");
        }
    }
}
