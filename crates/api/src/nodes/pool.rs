//! NodePool, a group of worker nodes of one control plane.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MachineSource;
use crate::requests::conditions_schema;

/// The desired state of a pool.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "controlplane.cluster.x-k8s.io", version = "v1alpha4", namespaced)]
#[kube(kind = "NodePool", plural = "nodepools", shortname = "npool")]
#[kube(doc = "A NodePool is a group of worker nodes. The first pool makes its NestedControlPlane joinable.")]
#[kube(category = "capi", category = "capn", status = "NodePoolStatus", derive = "PartialEq")]
#[kube(scale(spec_replicas_path = ".spec.replicas", status_replicas_path = ".status.replicas"))]
#[kube(printcolumn(name = "Control plane", type_ = "string", json_path = ".spec.controlPlane"))]
#[kube(printcolumn(name = "Desired", type_ = "integer", json_path = ".spec.replicas"))]
#[kube(printcolumn(name = "Joined", type_ = "integer", json_path = ".status.replicas"))]
#[kube(printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"))]
#[kube(printcolumn(name = "Version", type_ = "string", json_path = ".status.version"))]
#[kube(printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"))]
#[kube(printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"))]
#[serde(rename_all = "camelCase")]
pub struct NodePoolSpec {
    /// Name of the NestedControlPlane in the same namespace. It is immutable.
    #[schemars(length(min = 1, max = 253))]
    pub control_plane: String,
    /// Version of the kubelet, such as `1.36.3`. By default, the pool follows the API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
    /// The desired state of a pool.
    #[serde(flatten)]
    pub template: PoolTemplate,
}

/// The desired state of a pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolTemplate {
    /// Where the machines come from. Set exactly one field. The choice is immutable.
    pub source: MachineSource,
    /// Number of nodes. Defaults to 1. A manual pool is ready with this many, and accepts more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 250))]
    pub replicas: Option<i32>,
    /// Labels of each Node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Taints of each Node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub taints: Vec<NodeTaint>,
    /// The cluster's network. All pools of a control plane that set a field must agree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<PoolNetwork>,
    /// The cluster's add-ons. All pools of a control plane that set this must agree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub add_ons: Option<PoolAddOns>,
    /// The values of the placeholders in `source.clusterAPI.machineFields`. A change replaces the machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<MachineSettings>,
}

/// The machine type, image and root volume of a pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineSettings {
    /// The machine type, for `${MACHINE_TYPE}`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<String>,
    /// Name of the image, for `${IMAGE_NAME}` and `${IMAGE_ID}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_name: Option<String>,
    /// Version of the image, for `${IMAGE_VERSION}` and `${IMAGE_ID}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_version: Option<String>,
    /// Type of the root volume, for `${VOLUME_TYPE}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_type: Option<String>,
    /// Size of the root volume, such as `50Gi`. `${VOLUME_SIZE_GIB}` rounds it up to whole GiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_size: Option<String>,
}

/// A taint of a Node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeTaint {
    /// The taint's key.
    pub key: String,
    /// The taint's value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`.
    pub effect: String,
}

/// The network of a cluster with nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PoolNetwork {
    /// The IPv4 range of Pods, from which each node gets a /24. It is immutable. Defaults to the range of the Cluster
    /// API Cluster, or else `10.244.0.0/16`, and for local nodes to a range that the machine does not route.
    #[serde(default, rename = "podCIDR", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub pod_cidr: Option<String>,
    /// The IPv4 address or DNS name at which nodes reach the control plane. The process runtime needs it unless the
    /// nodes are local. The kubernetes runtime defaults to the address of the API server's Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub address: Option<String>,
    /// The IPv4 address on which the process runtime listens, if `address` is forwarded to it. Defaults to `address`.
    #[serde(default, rename = "listenAddress", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub listen_address: Option<String>,
    /// Whether the API server reaches kubelets and webhooks through konnectivity. Defaults to true, unless the nodes
    /// are local.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tunnel: Option<bool>,
    /// The port of 127.0.0.1 on which the add-on `ingress` serves HTTP. HTTPS has the next one. Defaults to the first
    /// free pair from 7080.
    #[serde(default, rename = "ingressPort", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1024, max = 65534))]
    pub ingress_port: Option<i32>,
    /// The port of `localhost` at which the add-on `registry` serves, on the machine and on the nodes. Defaults to 5001.
    #[serde(default, rename = "registryPort", skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1024, max = 65535))]
    pub registry_port: Option<i32>,
}

/// The add-ons of a cluster with nodes. Every cluster has `kube-proxy`, `coredns` and `konnectivity-agent`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PoolAddOns {
    /// The optional add-ons of local nodes: `volumes`, `network-policies`, `metrics`, `ingress`, `load-balancers` and
    /// `registry`. Unless a ProviderConfig lists some, its new pools get all except `registry`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub enabled: Vec<String>,
    /// The add-ons that you provide yourself, or do not want.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub disabled: Vec<String>,
    /// Images that replace the upstream ones, by add-on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
}

/// The observed state of a pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodePoolStatus {
    /// Number of nodes that have joined.
    #[serde(default)]
    pub replicas: i32,
    /// Number of nodes that are ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The oldest kubelet version among the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Ready`, `UpToDate` and `AddOnsReady`, and further conditions that depend on the source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,
}

impl PoolTemplate {
    /// Returns the number of nodes, with the default applied.
    pub fn replicas(&self) -> i32 {
        self.replicas.unwrap_or(1)
    }
}

impl PoolAddOns {
    /// Returns whether an optional add-on is requested.
    pub fn is_enabled(&self, name: &str) -> bool {
        self.enabled.iter().any(|it| it == name) && !self.disabled.iter().any(|it| it == name)
    }
}
