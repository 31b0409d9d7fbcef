//! The control plane area: NestedControlPlanes and their components. It shares its API group with Cluster API.

use allotment_api::controlplanes::NestedConfig;
use allotment_api::controlplanes::names::{CLUSTER_API_GROUP, GROUP, PROVIDER_GROUP};
use allotment_api::requests::ClusterProvider;

use super::{Area, Defaults, Manifest, Ownership, Roles};
use crate::admission::controlplanes::ControlPlaneAdmission;
use crate::error::LandscapeError;

const PROVIDER: &str = include_str!("../../embedded/nested.yaml");

pub(crate) const AREA: Area = Area {
    // `ExternalLandscape::with_control_planes` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: allotment_api::controlplanes::crds,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    // A patch can run any command, so no role gives these kinds to anyone but administrators.
    roles: Roles::default,
    defaults: Some(Defaults { marker: "nested-provider-created", objects: default_objects }),
    permissions: &[
        (GROUP, "nestedcontrolplanes"),
        (PROVIDER_GROUP, "*"),
        (CLUSTER_API_GROUP, "clusters"),
        ("", "services"),
        ("", "pods"),
        ("apps", "statefulsets"),
        ("discovery.k8s.io", "endpointslices"),
        ("policy", "poddisruptionbudgets"),
    ],
    admission: |context| Box::new(ControlPlaneAdmission::new(context)),
    mutates_platform_writes: &[],
    extra_webhooks: |_| Vec::new(),
};

/// Returns the `nested` provider.
fn default_objects() -> Result<Vec<Manifest>, LandscapeError> {
    let mut objects = Manifest::parse::<ClusterProvider>(PROVIDER, "ClusterProvider")?;
    objects.extend(Manifest::parse::<NestedConfig>(PROVIDER, "ProviderConfig")?);
    Ok(objects)
}
