//! Releases: the sets of manifests that clusters get.

mod cluster_version;
mod extensions;
pub mod names;

pub use cluster_version::{
    CapabilitiesSpec, CapabilitiesStatus, ClusterVersion, ClusterVersionSpec, ClusterVersionStatus, ComponentOverride,
    ReleaseRef, UpdateHistory, UpdateState, cluster_version_crd,
};
pub use extensions::{
    ClusterVersionExtensions, ClusterVersionStatusExtensions, ExtendedClusterVersion, ExtendedClusterVersionSpec,
    ExtendedClusterVersionStatus,
};
