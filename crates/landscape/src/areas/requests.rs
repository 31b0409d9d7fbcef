//! The requests area: ClusterRequests, AccessRequests, Clusters, Purposes and providers.

use std::sync::Arc;

use allotment_api::names::INITIALIZED_MARKER;
use allotment_api::names::{CLUSTERS_NAMESPACE, EXISTING_GROUP, GROUP, KIND_GROUP, LOCAL_GROUP, PROVIDER_USER_PREFIX};
use allotment_api::requests::{ClusterProvider, ClusterSnapshot, ProviderConfig, Purpose};
use k8s_openapi::api::admissionregistration::v1::{MatchCondition, ValidatingWebhook};

use super::permissions::{ANY, RequiredRule};
use super::rbac::{bind_to_authenticated, cluster_role};
use super::{Area, Defaults, Manifest, Ownership, Roles, write_rule};
use crate::admission::Chain;
use crate::admission::access_audit::AccessAudit;
use crate::admission::blocked_writes::BlockedWrites;
use crate::admission::claims::Claims;
use crate::admission::direct_clusters::DirectClusters;
use crate::admission::event_rate::EVENT_GROUPS;
use crate::admission::lifetimes::Lifetimes;
use crate::admission::local_nodes::LocalNodeMarks;
use crate::admission::moves::Moves;
use crate::admission::offers::Offers;
use crate::admission::own_clusters::OwnClusters;
use crate::admission::request_defaults::RequestDefaults;
use crate::admission::request_limits::RequestLimits;
use crate::admission::requests::RequestsAdmission;
use crate::admission::secret_formats::SecretFormats;
use crate::admission::sleep::Sleep;
use crate::admission::snapshots::SnapshotAdmission;
use crate::admission::suspended_writes::SuspendedWrites;
use crate::admission::team_requests::TeamRequests;
use crate::admission::undeletes::Undeletes;
use crate::admission::upgrades::Upgrades;
use crate::admission::user_blocks::UserBlocks;
use crate::error::LandscapeError;

const PROVIDER: &str = include_str!("../../embedded/provider.yaml");
const PURPOSES: &str = include_str!("../../embedded/purposes.yaml");

pub(crate) const AREA: Area = Area {
    name: "requests",
    is_enabled: |_| true,
    crds: allotment_core::crds::REQUESTS,
    ownership: Ownership::Groups,
    conflict_error: |found| LandscapeError::Foreign { found },
    namespaces: &[CLUSTERS_NAMESPACE],
    roles,
    defaults: Some(Defaults { marker: INITIALIZED_MARKER, objects: default_objects }),
    permissions: &[RequiredRule {
        purpose: "Manage Allotment's own kinds.",
        groups: &[GROUP, EXISTING_GROUP, KIND_GROUP, LOCAL_GROUP],
        resources: ANY,
        verbs: ANY,
    }],
    admission: |context| {
        let rules = Box::new(RequestsAdmission::new(context.clone()));
        let claims = Arc::new(Claims::default());
        let limits = Box::new(RequestLimits::new(context.clone(), claims.clone()));
        let lifetimes = Box::new(Lifetimes(context.clone()));
        let formats = Box::new(SecretFormats(context.clone()));
        let marks = Box::new(LocalNodeMarks(context.clone()));
        let snapshots = Box::new(SnapshotAdmission(context.clone()));
        let offers = Box::new(Offers(context.clone()));
        Box::new(Chain::new(vec![
            Box::new(SuspendedWrites(context.clone())),
            Box::new(BlockedWrites(context.clone())),
            Box::new(OwnClusters(context.clone())),
            Box::new(Undeletes(context.clone())),
            Box::new(RequestDefaults(context.clone())),
            rules,
            Box::new(UserBlocks(context.clone())),
            Box::new(AccessAudit),
            lifetimes,
            Box::new(Sleep(context.clone())),
            Box::new(Upgrades(context.clone())),
            formats,
            marks,
            snapshots,
            limits,
            Box::new(TeamRequests::new(context.clone(), claims)),
            offers,
            Box::new(Moves(context.clone())),
            Box::new(DirectClusters(context)),
        ]))
    },
    extra_webhooks: provider_webhooks,
};

/// Returns the roles for requesters and for people on call. None can write Clusters or Grants, which would bypass the scheduler.
fn roles() -> Roles {
    const PURPOSES_VIEW: &str = "allotment:purposes-view";
    let visible =
        ["accesspolicies", "accessrequests", "clusterrequestgrants", "clusterrequests", "clusters", "clustersnapshots"];
    let read = ["get", "list", "watch"];
    let write = ["create", "delete", "deletecollection", "patch", "update"];
    Roles {
        cluster_roles: vec![
            cluster_role("allotment:requests-view", Some("view"), GROUP, &visible, &read),
            cluster_role(
                "allotment:requests-edit",
                Some("edit"),
                GROUP,
                &["accessrequests", "clusterrequests", "clustersnapshots"],
                &write,
            ),
            cluster_role("allotment:requests-admin", Some("admin"), GROUP, &["accesspolicies"], &write),
            cluster_role(
                "allotment:snapshots-use",
                Some("edit"),
                GROUP,
                &["clustersnapshots"],
                &[ClusterSnapshot::USE_VERB],
            ),
            cluster_role(PURPOSES_VIEW, None, GROUP, &["purposes"], &read),
            super::on_call::role(),
        ],
        bindings: vec![bind_to_authenticated(PURPOSES_VIEW)],
    }
}

/// Returns the `local` provider and the default Purposes.
fn default_objects() -> Result<Vec<Manifest>, LandscapeError> {
    let mut objects = Manifest::parse::<ClusterProvider>(PROVIDER, "ClusterProvider")?;
    objects.extend(Manifest::parse::<ProviderConfig>(PROVIDER, "ProviderConfig")?);
    objects.extend(Manifest::parse::<Purpose>(PURPOSES, "Purpose")?);
    Ok(objects)
}

/// Returns the Purposes of a new platform.
pub(crate) fn default_purposes() -> Result<Vec<Purpose>, LandscapeError> {
    let manifests = Manifest::parse::<Purpose>(PURPOSES, "Purpose")?;
    Ok(manifests.into_iter().filter_map(|manifest| manifest.object.try_parse().ok()).collect())
}

/// Returns the condition that matches the writes of external providers.
pub(crate) fn by_provider() -> MatchCondition {
    MatchCondition {
        name: format!("by-provider.{GROUP}"),
        expression: format!("request.userInfo.username.startsWith('{PROVIDER_USER_PREFIX}')"),
    }
}

/// Returns the webhook that restricts external providers' writes to ProviderConfigs and Events.
fn provider_webhooks(template: &ValidatingWebhook) -> Vec<ValidatingWebhook> {
    let providers = ValidatingWebhook {
        name: format!("providers.{GROUP}"),
        rules: Some(vec![write_rule(&["*"], &["providerconfigs"]), write_rule(&EVENT_GROUPS, &["events"])]),
        match_conditions: Some(vec![by_provider()]),
        ..template.clone()
    };
    vec![providers]
}

#[cfg(test)]
mod tests {
    use kube::ResourceExt;

    use super::*;

    #[test]
    fn default_objects_decode() {
        let objects = default_objects().unwrap();
        let names = |kind: &str| -> Vec<String> {
            objects
                .iter()
                .filter(|manifest| manifest.resource.kind == kind)
                .map(|manifest| manifest.object.name_any())
                .collect()
        };
        assert_eq!(names("ClusterProvider"), ["local"]);
        assert_eq!(names("ProviderConfig"), ["local"]);
        assert_eq!(names("Purpose"), ["platform", "onboarding", "workload", "mcp"]);
        let workload = objects.iter().find(|manifest| manifest.object.name_any() == "workload").unwrap();
        assert_eq!(workload.object.data["spec"]["permissionCeiling"].as_array().map(Vec::len), Some(2));
    }

    /// An upgrade would report any change of these rules as tampering.
    #[test]
    fn webhook_rules_match_whole_groups() {
        let groups: Vec<&str> = std::iter::once(GROUP).chain(allotment_api::names::BUILT_IN_GROUPS).collect();
        assert_eq!(AREA.webhook_rules(), [write_rule(&groups, &["*/*"])]);
    }
}
