//! The control plane area: NestedControlPlanes and their components. It shares its API group with Cluster API.

use allotment_api::controlplanes::NestedConfig;
use allotment_api::controlplanes::names::{CLUSTER_API_GROUP, GROUP, PROVIDER_GROUP};
use allotment_api::requests::ClusterProvider;

use super::permissions::{ANY, RequiredRule, SERVICES_AND_CONFIG_MAPS, WATCH_AND_APPLY, WATCH_AND_WRITE};
use super::{Area, Defaults, Manifest, Ownership, Roles};
use crate::admission::controlplanes::ControlPlaneAdmission;
use crate::error::LandscapeError;

const PROVIDER: &str = include_str!("../../embedded/nested.yaml");

pub(crate) const AREA: Area = Area {
    name: "controlplanes",
    // `ExternalLandscape::with_control_planes` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: allotment_core::crds::CONTROLPLANES,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    // A patch can run any command, so no role gives these kinds to anyone but administrators.
    roles: Roles::default,
    defaults: Some(Defaults { marker: "nested-provider-created", objects: default_objects }),
    permissions: &[
        RequiredRule {
            purpose: "Manage NestedControlPlanes and their components.",
            groups: &[GROUP],
            resources: &[
                "nestedcontrolplanes",
                "nestedcontrolplanes/status",
                "nestedcontrolplanes/finalizers",
                "nestedetcds",
                "nestedetcds/status",
                "nestedetcds/finalizers",
                "nestedapiservers",
                "nestedapiservers/status",
                "nestedapiservers/finalizers",
                "nestedcontrollermanagers",
                "nestedcontrollermanagers/status",
                "nestedcontrollermanagers/finalizers",
            ],
            verbs: WATCH_AND_WRITE,
        },
        RequiredRule {
            purpose: "Manage the ProviderConfigs of the provider builtin:nested.",
            groups: &[PROVIDER_GROUP],
            resources: ANY,
            verbs: ANY,
        },
        RequiredRule {
            purpose: "Read the name, endpoint and paused state of a Cluster API Cluster.",
            groups: &[CLUSTER_API_GROUP],
            resources: &["clusters"],
            verbs: &["get", "list"],
        },
        RequiredRule {
            purpose: "Run the components in their control plane's namespace.",
            groups: &["apps"],
            resources: &["statefulsets"],
            verbs: WATCH_AND_APPLY,
        },
        SERVICES_AND_CONFIG_MAPS,
        RequiredRule {
            purpose: "Manage the endpoints of the components.",
            groups: &["discovery.k8s.io"],
            resources: &["endpointslices"],
            verbs: WATCH_AND_APPLY,
        },
        RequiredRule {
            purpose: "Limit evictions of the components.",
            groups: &["policy"],
            resources: &["poddisruptionbudgets"],
            verbs: WATCH_AND_APPLY,
        },
        RequiredRule {
            purpose: "Watch and delete the Pods and volumes of the components.",
            groups: &[""],
            resources: &["pods", "persistentvolumeclaims"],
            verbs: &["get", "list", "watch", "delete"],
        },
    ],
    admission: |context| Box::new(ControlPlaneAdmission::new(context)),
    extra_webhooks: |_| Vec::new(),
};

/// Returns the `nested` provider.
fn default_objects() -> Result<Vec<Manifest>, LandscapeError> {
    let mut objects = Manifest::parse::<ClusterProvider>(PROVIDER, "ClusterProvider")?;
    objects.extend(Manifest::parse::<NestedConfig>(PROVIDER, "ProviderConfig")?);
    Ok(objects)
}
