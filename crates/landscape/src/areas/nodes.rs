//! The nodes area: NodePools and NestedSchedulers. It needs the control plane area.

use allotment_api::controlplanes::NestedConfig;
use allotment_api::controlplanes::names::{CLUSTER_API_GROUP, GROUP};
use allotment_api::nodes::names::{LOCAL_NODES_ROLE, LOCAL_NODES_VERB};

use super::permissions::{RequiredRule, WATCH_AND_WRITE};
use super::rbac::cluster_role;
use super::{Area, Defaults, Manifest, Ownership, Roles};
use crate::admission::nodes::NodeAdmission;
use crate::error::LandscapeError;

const LOCAL_NODES_CONFIG: &str = include_str!("../../embedded/local-nodes.yaml");
const APPLY: &[&str] = &["get", "list", "create", "patch", "delete"];

pub(crate) const AREA: Area = Area {
    name: "nodes",
    // `ExternalLandscape::with_control_planes` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: allotment_core::crds::NODES,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    roles: || Roles {
        cluster_roles: vec![cluster_role(LOCAL_NODES_ROLE, None, GROUP, &["nodepools"], &[LOCAL_NODES_VERB])],
        bindings: Vec::new(),
    },
    defaults: Some(Defaults {
        marker: "local-nodes-config-created",
        objects: || Manifest::parse::<NestedConfig>(LOCAL_NODES_CONFIG, "ProviderConfig"),
    }),
    permissions: &[
        RequiredRule {
            purpose: "Manage NodePools and NestedSchedulers.",
            groups: &[GROUP],
            resources: &[
                "nodepools",
                "nodepools/status",
                "nodepools/finalizers",
                "nestedschedulers",
                "nestedschedulers/status",
                "nestedschedulers/finalizers",
            ],
            verbs: WATCH_AND_WRITE,
        },
        RequiredRule {
            purpose: "Get the machines of a NodePool from Cluster API.",
            groups: &[CLUSTER_API_GROUP, "bootstrap.cluster.x-k8s.io"],
            resources: &["machinedeployments", "machines", "kubeadmconfigtemplates"],
            verbs: APPLY,
        },
    ],
    admission: |context| Box::new(NodeAdmission(context)),
    extra_webhooks: |_| Vec::new(),
};
