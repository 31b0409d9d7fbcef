//! Nested control planes and their components, in the API group `controlplane.cluster.x-k8s.io`.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

mod component;
mod component_spec;
mod control_plane;
pub mod names;
mod provider_config;
mod runtime;
mod status;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{CustomResourceExt, ResourceExt};

use crate::crds::{crd, without_defaults};

pub use component::{
    Component, ComponentKind, NestedAPIServer, NestedAPIServerSpec, NestedControllerManager,
    NestedControllerManagerSpec, NestedEtcd, NestedEtcdSpec,
};
pub use component_spec::{ComponentSpec, DEFAULT_CHANNEL, Resources, UpdatePolicy};
pub use control_plane::{
    ApiEndpoint, ComponentSummary, Initialization, NestedControlPlane, NestedControlPlaneSpec,
    NestedControlPlaneStatus, StatusVersion, StatusVersions,
};
pub use provider_config::{ComponentSettings, NestedConfig, NestedConfigSpec};
pub use runtime::RuntimeKind;
pub use status::{CommonStatus, ComponentStatus, EtcdAddress, Exit, Member};

/// Returns the CRDs of this area, in installation order.
pub fn crds() -> Vec<CustomResourceDefinition> {
    vec![
        control_plane::with_status_versions(contract_crd::<NestedControlPlane>()),
        contract_crd::<NestedEtcd>(),
        contract_crd::<NestedAPIServer>(),
        contract_crd::<NestedControllerManager>(),
        without_defaults(crd::<NestedConfig>()),
    ]
}

/// Returns a CRD with the labels that tell Cluster API which version implements each of its contracts.
fn contract_crd<K: CustomResourceExt>() -> CustomResourceDefinition {
    let mut crd = without_defaults(crd::<K>());
    for contract in ["v1beta1", "v1beta2"] {
        crd.labels_mut().insert(format!("{}/{contract}", names::CLUSTER_API_GROUP), "v1alpha4".to_owned());
    }
    crd
}
