//! The kinds for requesting clusters and access in the API group `cluster.openmcp.cloud`, one file per kind.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

mod access_policy;
mod access_request;
mod cluster;
mod cluster_provider;
mod cluster_request;
mod cluster_snapshot;
mod equivalence;
mod existing_config;
mod fleet;
mod grant;
mod kind_config;
mod local_config;
mod offer;
mod purpose;
mod subject;
mod user_block;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

use crate::crds::{also_served_as_v1, crd};

pub use access_policy::{AccessPolicy, AccessPolicySpec, PolicyPeer};
pub use access_request::{
    AccessInfo, AccessRequest, AccessRequestSpec, AccessRequestStatus, AccessRoleRef, AccessType, Permission,
    RequestedBy, RoleKind, SecretFormat, SecretRef,
};
pub use cluster::{
    Cluster, ClusterCeiling, ClusterConfigRef, ClusterPhase, ClusterProviderRef, ClusterSpec, ClusterStatus, Leftover,
    Tenant,
};
pub use cluster_provider::{
    AccessBy, ClusterProvider, ClusterProviderSpec, ClusterProviderStatus, OidcIssuer, Profile, ProfileRestriction,
    SupportedTrait, SupportedVersion,
};
pub use cluster_request::{
    ClusterRequest, ClusterRequestSpec, ClusterRequestStatus, Finding, MoveTarget, SleepSettings,
};
pub use cluster_snapshot::{
    ClusterSnapshot, ClusterSnapshotSpec, ClusterSnapshotStatus, SnapshotContent, SnapshotVolumes,
};
pub use equivalence::{TraitEquivalence, TraitEquivalenceSpec};
pub use existing_config::{ExistingConfig, ExistingConfigSpec, KubeconfigRef, KubeconfigRefType};
pub use fleet::{ClusterReleaseStatus, FleetRelease};
pub use grant::{
    BoundClusterRef, ClusterRequestGrant, ClusterRequestGrantSpec, ClusterRequestGrantStatus, GrantPhase,
    MirroredMetadata, MirroredRequest, ResolvedRequest, ResolvedTrait,
};
pub use kind_config::{KindConfig, KindConfigSpec, KindVersion};
pub use local_config::{ProviderConfig, ProviderConfigSpec};
pub use offer::{GrantedCluster, OFFERS_ANNOTATION, Offer, OfferReview};
pub use purpose::{
    CeilingRule, CeilingScope, DeletionPolicy, Purpose, PurposeSpec, PurposeStatus, Strategy, TenantApiGroup,
};
pub use subject::{AccessSubject, SubjectKind};
pub use user_block::{UserBlock, UserBlockSpec};

/// Returns the CRDs of this area, in installation order.
pub fn crds() -> Vec<CustomResourceDefinition> {
    vec![
        crd::<ClusterProvider>(),
        crd::<ProviderConfig>(),
        crd::<ExistingConfig>(),
        crd::<KindConfig>(),
        crd::<Purpose>(),
        crd::<TraitEquivalence>(),
        crd::<Cluster>(),
        crd::<ClusterRequest>(),
        also_served_as_v1(crd::<ClusterRequestGrant>()),
        also_served_as_v1(crd::<AccessRequest>()),
        crd::<AccessPolicy>(),
        crd::<ClusterSnapshot>(),
        crd::<UserBlock>(),
    ]
}

/// A reference to an object that is cluster-scoped or whose namespace is implied.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct NameRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// A reference to a namespaced object.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ObjectRef {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Namespace of the object. Defaults to the namespace of the referring object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub namespace: Option<String>,
}

/// The Kubernetes version of a request or a Cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KubernetesVersion {
    /// Partial (`1.30`) or full (`1.30.2`) version. Components are compared numerically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
}

/// Returns the schema of a condition list. It is keyed by type, so several field managers can own one condition each.
pub(crate) fn conditions_schema(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = Vec::<Condition>::json_schema(generator);
    schema.insert("x-kubernetes-list-type".into(), "map".into());
    schema.insert("x-kubernetes-list-map-keys".into(), serde_json::json!(["type"]));
    schema
}

/// Returns the schema of an object with arbitrary fields.
fn any_object_schema(_: &mut SchemaGenerator) -> Schema {
    schemars::json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}
