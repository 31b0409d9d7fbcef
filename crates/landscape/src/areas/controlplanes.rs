//! The control plane area: NestedControlPlanes and their components. It shares its API group with Cluster API.

use allotment_api::controlplanes::names::{CLUSTER_API_GROUP, GROUP};

use super::{Area, Ownership, Roles};
use crate::admission::Chain;
use crate::error::LandscapeError;

pub(crate) const AREA: Area = Area {
    // `ExternalLandscape::with_control_planes` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: allotment_api::controlplanes::crds,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    // A patch can run any command, so no role gives these kinds to anyone but administrators.
    roles: Roles::default,
    defaults: None,
    permissions: &[
        (GROUP, "nestedcontrolplanes"),
        ("nested.cluster.openmcp.cloud", "*"),
        (CLUSTER_API_GROUP, "clusters"),
        ("", "services"),
        ("", "pods"),
        ("apps", "statefulsets"),
        ("discovery.k8s.io", "endpointslices"),
        ("policy", "poddisruptionbudgets"),
    ],
    admission: |_| Box::new(Chain::new(Vec::new())),
    mutates_platform_writes: &[],
    extra_webhooks: |_| Vec::new(),
};
