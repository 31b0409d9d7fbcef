//! The tenancy area: Projects, ProjectGroups, SeedBindings and Seeds. It requires the catalog, which defines Shoot.

use allotment_api::catalog::GROUP;
use allotment_api::names::GROUP as REQUESTS_GROUP;
use allotment_api::placement::{GARDEN_NAMESPACE, ShootCertificate};
use allotment_api::requests::ClusterSnapshot;
use allotment_api::tenancy::names;
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::api::ObjectMeta;

use super::permissions::{RequiredRule, SERVICES_AND_CONFIG_MAPS};
use super::rbac::{bind_to_authenticated, cluster_role, policy_rule};
use super::{Area, Ownership, Roles, catalog};
use crate::admission::Chain;
use crate::admission::DependentsAdmission;
use crate::admission::placement::PlacementAdmission;
use crate::admission::shoot_certificates::ShootCertificateAdmission;
use crate::admission::team_creation::TeamCreation;
use crate::admission::tenancy::TenancyAdmission;
use crate::blocks::USER_BLOCKS;
use crate::error::LandscapeError;

/// Permission to create ProjectGroups, for all authenticated users.
const CREATE_GROUPS: &str = "allotment:projectgroups-create";
/// Read access to Seeds, for all authenticated users.
const VIEW_SEEDS: &str = "allotment:seeds-view";

const READ: &[&str] = &["get", "list", "watch"];
/// The ordinary verbs. A wildcard would include the custom verbs too.
const MANAGE: &[&str] = &["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"];
const PROJECT_RESOURCES: &[&str] = &["shoots", "privatecloudprofiles", "namespacedcloudprofiles", "seedbindings"];
/// The kinds that a requester writes.
const REQUESTS: &[&str] = &["accesspolicies", "accessrequests", "clusterrequests", "clustersnapshots"];
/// The kinds that a requester only reads.
const OUTCOMES: &[&str] = &["clusterrequestgrants", "clusters", USER_BLOCKS];
/// The verbs with which admission lets a user manage only their own objects. `deletecollection` would lift that limit.
const MANAGE_OWN: &[&str] = &["create", "update", "patch", "delete", names::MANAGE_OWN];

pub(crate) const AREA: Area = Area {
    name: "tenancy",
    // `ExternalLandscape::with_tenancy` adds the area if the API server allows it.
    is_enabled: |_| false,
    crds: allotment_core::crds::TENANCY,
    ownership: Ownership::Resources,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[GARDEN_NAMESPACE],
    roles,
    defaults: None,
    permissions: &[
        catalog::MANAGE_KINDS,
        catalog::REVIEW_ACCESS,
        RequiredRule {
            purpose: "Delete the namespaces of projects.",
            groups: &[""],
            resources: &["namespaces"],
            verbs: &["delete"],
        },
        RequiredRule {
            purpose: "Watch the roles of projects.",
            groups: &["rbac.authorization.k8s.io"],
            resources: &["rolebindings", "clusterroles", "clusterrolebindings"],
            verbs: &["list", "watch"],
        },
        SERVICES_AND_CONFIG_MAPS,
        RequiredRule {
            purpose: "Limit the objects in the namespaces of ProjectGroups.",
            groups: &[""],
            resources: &["resourcequotas"],
            verbs: &["list", "create"],
        },
    ],
    admission: |context| {
        let tenancy = Box::new(TenancyAdmission::new(context.clone()));
        let creation = Box::new(TeamCreation::new(context.clone()));
        let certificates = Box::new(ShootCertificateAdmission(context.clone()));
        Box::new(Chain::new(vec![tenancy, creation, certificates, Box::new(PlacementAdmission::new(context))]))
    },
    extra_webhooks: |template| vec![DependentsAdmission::team_webhook(template)],
};

fn roles() -> Roles {
    let admin: &[Rule] =
        &[(GROUP, PROJECT_RESOURCES, MANAGE), ("", &["secrets", "configmaps", "serviceaccounts"], MANAGE)];
    let viewer: &[Rule] = &[(GROUP, PROJECT_RESOURCES, READ), ("", &["configmaps", "serviceaccounts"], READ)];
    let events: &[Rule] = &[("", &["events"], READ)];
    let kubeconfigs: &[Rule] = &[
        (GROUP, &["shoots/adminkubeconfig"], &["create"]),
        (GROUP, &[ShootCertificate::RESOURCE], &["create", "get", "list", "watch", "delete"]),
    ];
    let requester: &[Rule] = &[
        (REQUESTS_GROUP, REQUESTS, MANAGE),
        (REQUESTS_GROUP, OUTCOMES, READ),
        (REQUESTS_GROUP, &["clustersnapshots"], &[ClusterSnapshot::USE_VERB]),
    ];
    let request_viewer: &[Rule] = &[(REQUESTS_GROUP, REQUESTS, READ), (REQUESTS_GROUP, OUTCOMES, READ)];
    let creator: &[Rule] = &[(REQUESTS_GROUP, &["accessrequests", "clusterrequests"], MANAGE_OWN)];
    let blocker: &[Rule] = &[(REQUESTS_GROUP, &[USER_BLOCKS], MANAGE)];
    let operator: &[Rule] = &[
        (GROUP, &["projects", "projectgroups", "seeds"], MANAGE),
        (GROUP, PROJECT_RESOURCES, MANAGE),
        (GROUP, &["seeds/status", "shoots/binding"], &["get", "update", "patch"]),
        (GROUP, &["projects", "projectgroups"], &[names::ASSIGN_PROJECTS]),
        (GROUP, &["projects"], &[names::MODIFY_WHITELIST, names::MODIFY_QUOTA]),
        (GROUP, &["seedbindings"], &[names::TAINT_SEEDS]),
    ];
    Roles {
        cluster_roles: vec![
            role(names::ADMIN_ROLE, &[admin, events, kubeconfigs].concat()),
            role(names::VIEWER_ROLE, &[viewer, events].concat()),
            role(names::REQUESTER_ROLE, requester),
            role(names::REQUEST_VIEWER_ROLE, request_viewer),
            role(names::CREATOR_ROLE, &[creator, request_viewer, events].concat()),
            role(names::BLOCKER_ROLE, blocker),
            role(names::OPERATOR_ROLE, &[operator, blocker, events].concat()),
            cluster_role(CREATE_GROUPS, None, GROUP, &["projectgroups"], &["create"]),
            cluster_role(VIEW_SEEDS, None, GROUP, &["seeds"], READ),
        ],
        bindings: vec![bind_to_authenticated(CREATE_GROUPS), bind_to_authenticated(VIEW_SEEDS)],
    }
}

/// An API group, resources and verbs.
type Rule = (&'static str, &'static [&'static str], &'static [&'static str]);

fn role(name: &str, rules: &[Rule]) -> ClusterRole {
    let rules = rules.iter().map(|(group, resources, verbs)| policy_rule(group, resources, verbs)).collect();
    let metadata = ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
    ClusterRole { metadata, rules: Some(rules), aggregation_rule: None }
}
