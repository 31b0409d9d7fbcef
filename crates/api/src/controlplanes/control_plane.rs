//! NestedControlPlane, which combines three components into a Kubernetes control plane.

use std::fmt;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{CustomResource, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CommonStatus, ComponentKind, names};

/// The components and endpoint of a control plane.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "controlplane.cluster.x-k8s.io",
    version = "v1alpha4",
    kind = "NestedControlPlane",
    plural = "nestedcontrolplanes",
    shortname = "ncp",
    category = "capi",
    category = "capn",
    namespaced,
    status = "NestedControlPlaneStatus",
    derive = "PartialEq",
    doc = "A NestedControlPlane combines an etcd, an API server and a controller manager into a Kubernetes control \
     plane. It owns these components and their certificates.",
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct NestedControlPlaneSpec {
    /// The NestedEtcd, in the same namespace. Immutable once the control plane is initialized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<ObjectReference>,
    /// The NestedAPIServer, in the same namespace. Immutable once the control plane is initialized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apiserver: Option<ObjectReference>,
    /// The NestedControllerManager, in the same namespace. Immutable once the control plane is initialized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controller_manager: Option<ObjectReference>,
    /// The address in the kubeconfig and the serving certificate. Defaults to the runtime's own endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane_endpoint: Option<ApiEndpoint>,
}

/// The address of an API server. It is displayed as `host:port`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApiEndpoint {
    /// DNS name or IP address.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// TCP port.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
}

/// The observed state of a control plane.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NestedControlPlaneStatus {
    /// The observed state of a control plane.
    #[serde(flatten)]
    pub common: CommonStatus,
    /// Whether the control plane has accepted requests. Never reverts to false.
    #[serde(default)]
    pub initialized: bool,
    /// The form of `initialized` in Cluster API's v1beta2 contract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initialization: Option<Initialization>,
    /// Always true. It tells Cluster API that the control plane has no Machines or Nodes.
    #[serde(default)]
    pub external_managed_control_plane: bool,
    /// The components that the control plane owns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub components: Vec<ComponentSummary>,
}

/// The fields of a control plane's status that [`NestedControlPlaneStatus`] lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusVersions {
    /// The form of `version` in Cluster API's v1beta2 contract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<Vec<StatusVersion>>,
}

/// A running version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusVersion {
    /// The version, with a leading `v`.
    pub version: String,
}

/// The progress of the first start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Initialization {
    /// Same as `status.initialized`.
    #[serde(default)]
    pub control_plane_initialized: bool,
}

/// A component and what it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ComponentSummary {
    /// Kind of the component.
    pub kind: String,
    /// Name of the component.
    pub name: String,
    /// The running version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The running program, such as `kube-apiserver 1.36.3` or `logical`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
}

impl NestedControlPlane {
    /// Returns whether the control plane has accepted requests. The answer does not depend on the status.
    pub fn is_initialized(&self) -> bool {
        self.annotations().contains_key(names::INITIALIZED)
    }

    /// Returns whether the status reports the control plane as ready.
    pub fn is_ready(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.common.is_ready())
    }
}

impl NestedControlPlaneSpec {
    /// Returns the reference to the component of this kind.
    pub fn reference(&self, kind: ComponentKind) -> Option<&ObjectReference> {
        match kind {
            ComponentKind::Etcd => self.etcd.as_ref(),
            ComponentKind::ApiServer => self.apiserver.as_ref(),
            ComponentKind::ControllerManager => self.controller_manager.as_ref(),
            ComponentKind::Scheduler => None,
        }
    }

    /// Returns the name of the referenced component of this kind.
    pub fn component_name(&self, kind: ComponentKind) -> Option<&str> {
        self.reference(kind)?.name.as_deref().filter(|name| !name.is_empty())
    }
}

impl StatusVersions {
    /// Returns the fields that belong to `status`.
    pub fn of(status: &NestedControlPlaneStatus) -> Self {
        let version = status.common.version.as_ref().map(|version| format!("v{}", version.trim_start_matches('v')));
        StatusVersions { versions: version.map(|version| vec![StatusVersion { version }]) }
    }
}

impl ApiEndpoint {
    /// Returns `https://host:port`.
    pub fn url(&self) -> String {
        format!("https://{self}")
    }
}

impl fmt::Display for ApiEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ApiEndpoint { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Adds the schema of [`StatusVersions`] to the CRD of control planes.
pub(super) fn with_status_versions(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    let version = serde_json::json!({"type": "string", "description": "The version, with a leading `v`."});
    let versions = serde_json::json!({
        "type": "array",
        "description": "The form of `version` in Cluster API's v1beta2 contract.",
        "items": {"type": "object", "required": ["version"], "properties": {"version": version}},
    });
    let root = crd.spec.versions.first_mut().and_then(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
    if let Some(fields) = root.and_then(|root| root.properties.as_mut()?.get_mut("status")?.properties.as_mut()) {
        fields.insert("versions".to_owned(), serde_json::from_value(versions).expect("the schema is valid"));
    }
    crd
}
