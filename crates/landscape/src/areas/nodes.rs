//! The nodes area: NodePools and NestedSchedulers. It needs the control plane area.

use allotment_api::controlplanes::names::{CLUSTER_API_GROUP, GROUP};

use super::permissions::{RequiredRule, WATCH_AND_WRITE};
use super::{Area, Ownership, Roles};
use crate::admission::nodes::NodeAdmission;
use crate::error::LandscapeError;

const APPLY: &[&str] = &["get", "list", "create", "patch", "delete"];

pub(crate) const AREA: Area = Area {
    name: "nodes",
    // `ExternalLandscape::with_control_planes` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: || super::parse_crds(include_str!("../../embedded/crds/nodes.jsonl")),
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[],
    roles: Roles::default,
    defaults: None,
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
    admission: |_| Box::new(NodeAdmission),
    extra_webhooks: |_| Vec::new(),
};
