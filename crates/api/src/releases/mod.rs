//! Releases: the sets of manifests that clusters get.

mod cluster_version;
pub mod names;

pub use cluster_version::{
    CapabilitiesSpec, CapabilitiesStatus, ClusterVersion, ClusterVersionSpec, ClusterVersionStatus, ComponentOverride,
    ReleaseRef, UpdateHistory, UpdateState, cluster_version_crd,
};
