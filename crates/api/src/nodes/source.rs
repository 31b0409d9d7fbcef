//! The sources from which a NodePool gets its machines.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where the machines come from. Set exactly one field. The choice is immutable.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MachineSource {
    /// Machines that you join with the command from `allot node join-command`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manual: Option<ManualSource>,
    /// Linux namespaces on the platform's machine. The cluster's administrators can act as the platform's user there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local: Option<LocalSource>,
    /// A MachineDeployment of the Cluster API Cluster that owns the control plane.
    #[serde(default, rename = "clusterAPI", skip_serializing_if = "Option::is_none")]
    pub cluster_api: Option<ClusterApiSource>,
}

/// The settings of manual nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ManualSource {}

/// The settings of local nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalSource {
    /// If true, the nodes get no Pod network, so that you can install your own. It is immutable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disable_pod_network: bool,
    /// Directories of the platform's machine that the nodes have. A change restarts no node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub mounts: Vec<Mount>,
    /// If true, the cluster's node ports answer on the machine's loopback address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub publish_node_ports: bool,
    /// If true, nodes and Pods reach the machine's TCP servers, including those on its loopback address, under the name
    /// `host.allot.internal`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reach_machine: bool,
    /// If set, Pods cannot connect to the machine's own addresses, whatever the NetworkPolicies allow. The platform sets
    /// it for an owner's host that has withdrawn the freedom `machine`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_firewall: Option<MachineFirewall>,
}

/// The connections that Pods can still open to the platform's machine, in addition to those to their API server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineFirewall {
    /// TCP ports that stay open at every address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(range(min = 1, max = 65535)))]
    pub allowed_ports: Vec<i32>,
    /// IPv4 CIDRs in which every port stays open.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub allowed_ranges: Vec<String>,
}

/// A directory of the platform's machine that `hostPath` volumes can use.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Mount {
    /// The absolute path of the directory on the machine.
    #[schemars(length(min = 1, max = 4096))]
    pub directory: String,
    /// The absolute path under which a `hostPath` volume finds the directory.
    #[schemars(length(min = 1, max = 4096))]
    pub path: String,
    /// If true, Pods cannot change the directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
}

impl Mount {
    /// Creates a writable mount.
    pub fn new(directory: impl Into<String>, path: impl Into<String>) -> Self {
        Mount { directory: directory.into(), path: path.into(), read_only: false }
    }
}

/// The settings of nodes from Cluster API.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterApiSource {
    /// The infrastructure provider's machine template.
    pub infrastructure_ref: InfrastructureRef,
    /// Name of a KubeadmConfigTemplate. By default, the pool creates a minimal one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub bootstrap_template: Option<String>,
    /// The namespace of the templates. If set, the platform copies them, and creates and deletes the Cluster API
    /// Cluster. Otherwise, you create the templates and that Cluster in the pool's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub template_namespace: Option<String>,
    /// The template of the infrastructure cluster, if the provider needs one. It requires `templateNamespace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_template: Option<InfrastructureRef>,
    /// The fields that get a pool's values in its copy of the machine template. A key is a path below
    /// `spec.template.spec`, such as `rootVolume.size`. A value is text with the placeholders `${MACHINE_TYPE}`,
    /// `${IMAGE_NAME}`, `${IMAGE_VERSION}`, `${IMAGE_ID}`, `${VOLUME_TYPE}`, `${VOLUME_SIZE_GIB}`, `${CLUSTER_NAME}` and
    /// `${KUBERNETES_VERSION}`. It requires `templateNamespace`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub machine_fields: BTreeMap<String, String>,
    /// The values of `${IMAGE_ID}`. A pool gets the first entry that matches it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub images: Vec<ProviderImage>,
}

/// The ID that an infrastructure provider has for a machine image.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProviderImage {
    /// Name of the image.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Version of the image, exactly as a pool names it. An entry without one matches the pools that name none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub version: Option<String>,
    /// Version of the kubelet in the image, such as `1.36.3`. By default, the entry matches every version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub kubernetes_version: Option<String>,
    /// The machine types that can run the image, such as those of one architecture. By default, all can.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machine_types: Vec<String>,
    /// The provider's ID, such as that of an AMI.
    #[schemars(length(min = 1, max = 1024))]
    pub id: String,
}

/// A reference to a template of an infrastructure provider.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InfrastructureRef {
    /// API group without a version, such as `infrastructure.cluster.x-k8s.io`.
    pub api_group: String,
    /// Kind, such as `AWSMachineTemplate` or `AWSClusterTemplate`.
    pub kind: String,
    /// Name of the template.
    pub name: String,
}

/// The field of a [`MachineSource`] that is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SourceKind {
    /// [`MachineSource::manual`]
    Manual,
    /// [`MachineSource::local`]
    Local,
    /// [`MachineSource::cluster_api`]
    #[serde(rename = "clusterAPI")]
    ClusterApi,
}

impl MachineSource {
    /// Returns the source, or `None` unless exactly one field is set.
    pub fn kind(&self) -> Option<SourceKind> {
        match (&self.manual, &self.local, &self.cluster_api) {
            (Some(_), None, None) => Some(SourceKind::Manual),
            (None, Some(_), None) => Some(SourceKind::Local),
            (None, None, Some(_)) => Some(SourceKind::ClusterApi),
            _ => None,
        }
    }
}

impl SourceKind {
    /// Returns the name of the field.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Manual => "manual",
            Self::Local => "local",
            Self::ClusterApi => "clusterAPI",
        }
    }
}
