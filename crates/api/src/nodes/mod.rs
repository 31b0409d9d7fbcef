//! The kinds that give a NestedControlPlane worker nodes, in the API group `controlplane.cluster.x-k8s.io`.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

pub mod names;
mod pool;
mod scheduler;
mod source;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

use crate::crds::{crd, without_defaults};

pub use pool::{
    MachineSettings, NodePool, NodePoolSpec, NodePoolStatus, NodeTaint, PoolAddOns, PoolNetwork, PoolTemplate,
};
pub use scheduler::{NestedScheduler, NestedSchedulerSpec};
pub use source::{
    ClusterApiSource, InfrastructureRef, LocalSource, MachineFirewall, MachineSource, ManualSource, Mount,
    ProviderImage, SourceKind,
};

/// Returns the CRDs of this area, in installation order.
pub fn crds() -> Vec<CustomResourceDefinition> {
    vec![without_defaults(crd::<NestedScheduler>()), without_defaults(crd::<NodePool>())]
}
