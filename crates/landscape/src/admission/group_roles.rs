//! Finds the teams in which an external API server still gives a role to a group that may contain a blocked user.

use allotment_api::catalog;
use allotment_api::names::{GROUP, SYSTEM_NAMESPACE};
use allotment_api::reasons::WarningReason;
use allotment_api::requests::UserBlockSpec;
use allotment_apiserver::auth::UserInfo;
use allotment_core::access::people::may_be_in_group;
use allotment_core::requests::RequestIndex;
use allotment_core::tenancy::Team;
use allotment_core::write::ObjectKey;
use allotment_pki::login::block_name;
use kube::Client;

use super::context::Context;
use super::lookup::{Permission, is_allowed};
use crate::blocks::PROJECTS;

/// A team with groups that may contain the blocked user.
struct ExposedTeam {
    name: String,
    namespace: String,
    groups: Vec<String>,
}

/// Returns a warning for each team that the user of a block may still read through a group.
pub(super) async fn preview_group_roles(context: &Context, namespace: &str, user: &str) -> Vec<String> {
    if !context.is_external_platform_group(GROUP) {
        return Vec::new();
    }
    let (Some(controllers), Some(client)) = (context.controllers.with_complete_index(), context.client()) else {
        return vec![WarningReason::GroupAccessWorks.warning("the teams, which the platform has not listed yet")];
    };

    let mut warnings = Vec::new();
    for team in controllers.with_index(|index| find_exposed_teams(index, namespace, user)) {
        if can_groups_read(client, &team).await {
            warnings.push(WarningReason::GroupAccessWorks.warning(&format!("team {}", team.name)));
        }
    }
    warnings
}

fn find_exposed_teams(index: &RequestIndex, namespace: &str, user: &str) -> Vec<ExposedTeam> {
    // An administrator may have listed the user's groups in the stored block.
    let stored = index.block(&ObjectKey::new(namespace, block_name(user)));
    let block = stored.cloned().unwrap_or_else(|| UserBlockSpec::new(user, Vec::new()));

    let mut exposed = Vec::new();
    for entry in index.teams() {
        let team = Team::from(&*entry.project);
        if namespace != SYSTEM_NAMESPACE && namespace != team.namespace {
            continue;
        }

        let groups = team.groups().into_iter().filter(|group| may_be_in_group(&block, group));
        let groups: Vec<String> = groups.map(str::to_owned).collect();
        if !groups.is_empty() {
            exposed.push(ExposedTeam { name: team.key.name, namespace: team.namespace, groups });
        }
    }
    exposed
}

/// Asks the authorizer about each kind of binding that a team has. A review that fails proves nothing.
async fn can_groups_read(client: &Client, team: &ExposedTeam) -> bool {
    // The review names no user, because a block does not limit what an administrator has bound to the user by name.
    let groups = UserInfo { groups: team.groups.clone(), ..UserInfo::default() };
    let namespace = team.namespace.as_str();
    let reads = [
        Permission { verb: "list", group: "", resource: "configmaps", namespace, name: "" },
        Permission { verb: "list", group: GROUP, resource: "clusterrequests", namespace, name: "" },
        Permission { verb: "get", group: catalog::GROUP, resource: PROJECTS, namespace: "", name: &team.name },
    ];

    for read in reads {
        if is_allowed(client, &groups, read).await.unwrap_or(true) {
            return true;
        }
    }
    false
}
