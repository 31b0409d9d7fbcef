//! The identity of a control plane, and the names and labels of the objects that belong to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use allotment_machinery::names::dns1035_label;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};

use crate::metadata::{annotation, controller_of};
use crate::write::ObjectKey;

/// Maximum length of a cluster name. With `-controller-manager`, it reaches the 52 characters of a StatefulSet name.
pub const MAX_CLUSTER_NAME_LENGTH: usize = 33;

/// The identity of a NestedControlPlane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlPlane {
    /// The namespace of the control plane and all its objects.
    pub namespace: String,
    /// The name of the NestedControlPlane.
    pub name: String,
    /// The UID of the NestedControlPlane, under which runtimes store its data.
    pub uid: String,
    /// The prefix of its objects' names. See [`cluster_name`].
    pub cluster_name: String,
    /// The runtime.
    pub runtime: RuntimeKind,
    /// Whether it has accepted requests. If so, a runtime must never start it with empty storage.
    pub initialized: bool,
}

/// The existing Secrets of a control plane, including those that a user supplied.
pub type Secrets = BTreeMap<SecretKind, Arc<Secret>>;

/// The role of a Secret in a control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SecretKind {
    /// The cluster CA.
    Ca,
    /// The front proxy CA.
    ProxyCa,
    /// The etcd CA.
    EtcdCa,
    /// The service account keys.
    ServiceAccount,
    /// The admin kubeconfig.
    Kubeconfig,
    /// The API server's serving certificate.
    ApiServer,
    /// The API server's client certificate for kubelets.
    KubeletClient,
    /// The API server's client certificate for aggregated servers.
    ProxyClient,
    /// The controller manager's client certificate and kubeconfig.
    ControllerManager,
    /// The API server's client certificate for etcd.
    EtcdClient,
    /// Etcd's serving certificate.
    EtcdServer,
    /// Etcd's peer certificate.
    EtcdPeer,
    /// The scheduler's client certificate and kubeconfig.
    Scheduler,
    /// The konnectivity server's certificate and kubeconfig.
    Tunnel,
}

impl ControlPlane {
    /// Returns the identity of `ncp`. It uses `default_runtime` unless an annotation selects another one.
    pub fn of(ncp: &NestedControlPlane, default_runtime: RuntimeKind) -> Self {
        let ObjectKey { namespace, name } = ObjectKey::of(&ncp.metadata);
        let runtime = annotation(&ncp.metadata, names::RUNTIME).and_then(|text| text.parse().ok());
        ControlPlane {
            namespace,
            name,
            uid: ncp.metadata.uid.clone().unwrap_or_default(),
            cluster_name: cluster_name(ncp).to_owned(),
            runtime: runtime.unwrap_or(default_runtime),
            initialized: ncp.is_initialized(),
        }
    }

    /// Returns the key of the NestedControlPlane.
    pub fn key(&self) -> ObjectKey {
        ObjectKey::new(&self.namespace, &self.name)
    }

    /// Returns the name of a component's StatefulSet and Service.
    pub fn workload_name(&self, role: ComponentKind) -> String {
        format!("{}-{}", self.cluster_name, role.suffix())
    }

    /// Returns the name of a Secret.
    pub fn secret_name(&self, secret: SecretKind) -> String {
        secret.name(&self.cluster_name)
    }

    /// Returns the TLS server name that identifies the control plane on a shared listener.
    pub fn server_name(&self) -> String {
        format!("{}.clusters.allotment.internal", self.uid)
    }

    /// Returns the DNS name of an etcd member's Pod.
    pub fn etcd_member_host(&self, ordinal: usize) -> String {
        let etcd = self.workload_name(ComponentKind::Etcd);
        format!("{etcd}-{ordinal}.{etcd}.{}.svc", self.namespace)
    }

    /// Returns the labels of a component's objects, which also select its Pods.
    pub fn labels(&self, role: ComponentKind) -> BTreeMap<String, String> {
        let labels = [
            (names::CLUSTER_NAME_LABEL, self.cluster_name.as_str()),
            (names::CONTROL_PLANE_NAME_LABEL, &self.name),
            (names::CONTROL_PLANE_UID_LABEL, &self.uid),
            (names::COMPONENT_LABEL, role.suffix()),
        ];
        labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
    }

    /// Returns a reference that makes the NestedControlPlane the controller of another object.
    pub fn owner_reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: names::API_VERSION.to_owned(),
            kind: "NestedControlPlane".to_owned(),
            name: self.name.clone(),
            uid: self.uid.clone(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }

    /// Returns whether the NestedControlPlane is the controller of an object.
    pub fn owns(&self, metadata: &ObjectMeta) -> bool {
        controller_of(metadata).is_some_and(|owner| owner.uid == self.uid)
    }
}

impl SecretKind {
    /// Returns all Secrets. Each CA precedes the certificates that it signs.
    pub fn all() -> impl Iterator<Item = SecretKind> {
        Self::WITHOUT_NODES.into_iter().chain([Self::Scheduler, Self::Tunnel])
    }

    /// The Secrets that a control plane has even if it has no nodes.
    pub const WITHOUT_NODES: [SecretKind; 12] = [
        Self::Ca,
        Self::ProxyCa,
        Self::EtcdCa,
        Self::ServiceAccount,
        Self::Kubeconfig,
        Self::ApiServer,
        Self::KubeletClient,
        Self::ProxyClient,
        Self::ControllerManager,
        Self::EtcdClient,
        Self::EtcdServer,
        Self::EtcdPeer,
    ];

    /// Returns the part of the Secret's name that follows the cluster name and a hyphen.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Ca => "ca",
            Self::ProxyCa => "proxy",
            Self::EtcdCa => "etcd",
            Self::ServiceAccount => "sa",
            Self::Kubeconfig => "kubeconfig",
            Self::ApiServer => "apiserver",
            Self::KubeletClient => "apiserver-kubelet-client",
            Self::ProxyClient => "proxy-client",
            Self::ControllerManager => "controller-manager",
            Self::EtcdClient => "apiserver-etcd-client",
            Self::EtcdServer => "etcd-server",
            Self::EtcdPeer => "etcd-peer",
            Self::Scheduler => "scheduler",
            Self::Tunnel => "konnectivity",
        }
    }

    /// Returns the Secret's name for a cluster name.
    pub fn name(self, cluster_name: &str) -> String {
        format!("{cluster_name}-{}", self.suffix())
    }

    /// Returns the component with which the Secret is created.
    pub const fn component(self) -> ComponentKind {
        match self {
            Self::EtcdCa | Self::EtcdServer | Self::EtcdPeer => ComponentKind::Etcd,
            Self::ControllerManager => ComponentKind::ControllerManager,
            Self::Scheduler => ComponentKind::Scheduler,
            _ => ComponentKind::ApiServer,
        }
    }
}

/// Returns the recorded cluster name, or else the name of the owning Cluster API Cluster, or else the object's name.
pub fn cluster_name(ncp: &NestedControlPlane) -> &str {
    annotation(&ncp.metadata, names::CLUSTER_NAME)
        .or_else(|| owning_cluster(ncp).map(|owner| owner.name.as_str()))
        .or(ncp.metadata.name.as_deref())
        .unwrap_or_default()
}

/// Returns the reference to the Cluster API Cluster that owns `ncp`.
pub fn owning_cluster(ncp: &NestedControlPlane) -> Option<&OwnerReference> {
    ncp.metadata
        .owner_references
        .iter()
        .flatten()
        .find(|owner| owner.kind == "Cluster" && owner.api_version.split('/').next() == Some(names::CLUSTER_API_GROUP))
}

/// Returns whether all objects of a control plane can be named after `name`.
pub fn is_valid_cluster_name(name: &str) -> bool {
    name.len() <= MAX_CLUSTER_NAME_LENGTH && dns1035_label(name).is_empty()
}
