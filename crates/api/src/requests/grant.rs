//! ClusterRequestGrant: the binding of a ClusterRequest to a Cluster.

use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ClusterRequestSpec, DeletionPolicy};
use crate::traits::TraitEntry;

/// The binding of the request to a Cluster. Immutable.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ClusterRequestGrant",
    plural = "clusterrequestgrants",
    singular = "clusterrequestgrant",
    shortname = "cgrant",
    category = "openmcp",
    namespaced,
    status = "ClusterRequestGrantStatus",
    derive = "PartialEq",
    doc = "A ClusterRequestGrant binds the ClusterRequest with the same name to a Cluster. It is valid only while the \
     Cluster lists the request in spec.tenants.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Cluster-Namespace", type_ = "string", json_path = ".spec.clusterRef.namespace"),
    printcolumn(name = "Prefix", type_ = "string", json_path = ".spec.prefix"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRequestGrantSpec {
    /// The Cluster that the request is bound to.
    pub cluster_ref: BoundClusterRef,
    /// The tenant's prefix for the names of cluster-scoped objects. Unique within the Cluster, and empty on a dedicated
    /// Cluster.
    #[serde(default)]
    #[schemars(length(max = 20))]
    pub prefix: String,
    /// UID of the ClusterRequest.
    #[serde(rename = "requestUID")]
    #[schemars(length(min = 1, max = 64))]
    pub request_uid: String,
    /// The request merged with its Purposes at the time it was granted.
    pub resolved: ResolvedRequest,
}

/// A reference to a Cluster by name and UID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BoundClusterRef {
    /// Name of the Cluster.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Namespace of the Cluster.
    #[schemars(length(min = 1, max = 63))]
    pub namespace: String,
    /// UID of the Cluster.
    #[schemars(length(min = 1, max = 64))]
    pub uid: String,
}

/// A request merged with its Purposes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedRequest {
    /// Names of the Purposes, in the request's order.
    #[schemars(length(max = 16))]
    pub purposes: Vec<String>,
    /// Whether the Cluster is dedicated to the request.
    pub dedicated: bool,
    /// Deduplicated traits and trait expressions.
    #[serde(default)]
    #[schemars(length(max = 1100))]
    pub traits: Vec<ResolvedTrait>,
    /// The requested Kubernetes version. Empty if none was specified.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub version: String,
    /// Whether the Cluster is deleted when idle.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
    /// How long the Cluster is kept while idle, as a Go duration.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub idle_grace: String,
}

/// A trait or an expression after aggregation.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ResolvedTrait {
    /// Canonical name of the trait.
    #[serde(rename = "trait", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub trait_: Option<String>,
    /// The trait expression, if the entry is not a single trait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expression: Option<Box<TraitEntry>>,
    /// Whether the entry is preferred instead of required.
    pub optional: bool,
    /// Whether the entry asks for the absence of the trait.
    pub negated: bool,
    /// Weight of an optional entry when candidates are ranked.
    pub weight: i32,
}

/// Observed state of the Grant. It is informational and can be rebuilt.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterRequestGrantStatus {
    /// Whether the Cluster still exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<GrantPhase>,
    /// Copy of the granted request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<MirroredRequest>,
}

/// `Bound` while the Cluster exists, and `Lost` afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum GrantPhase {
    /// The Cluster exists.
    Bound,
    /// The Cluster no longer exists.
    Lost,
}

/// A copy of a ClusterRequest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MirroredRequest {
    /// Name and namespace of the request.
    pub metadata: MirroredMetadata,
    /// The request's spec.
    #[schemars(schema_with = "selection_schema")]
    pub spec: ClusterRequestSpec,
}

/// Returns the schema of a [`ClusterRequestSpec::selection`].
fn selection_schema(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = ClusterRequestSpec::json_schema(generator);
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        properties.retain(|name, _| ClusterRequestSpec::SELECTION_FIELDS.contains(&name.as_str()));
    }
    schema
}

/// Name and namespace of a copied ClusterRequest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MirroredMetadata {
    /// Name of the request.
    pub name: String,
    /// Namespace of the request.
    pub namespace: String,
}
