//! Finds the teams in which an external API server still gives a role to a group that may contain a blocked user.

use std::time::Duration;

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
use futures::{StreamExt as _, stream};
use kube::Client;

use super::context::Context;
use super::lookup::{Permission, is_allowed};
use crate::blocks::PROJECTS;

/// Maximum number of teams that are reviewed at the same time.
const MAX_CONCURRENCY: usize = 16;
/// The time for all reviews. A webhook has ten seconds, in which the clusters are searched too.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(5);

/// A team with groups that may contain the blocked user.
struct ExposedTeam {
    name: String,
    namespace: String,
    groups: Vec<String>,
}

/// Returns a warning if the user of a block may still read a team through a group.
pub(super) async fn preview_group_roles(context: &Context, namespace: &str, user: &str) -> Vec<String> {
    if !context.is_external_platform_group(GROUP) {
        return Vec::new();
    }
    let (Some(controllers), Some(client)) = (context.controllers.with_complete_index(), context.client()) else {
        return vec![WarningReason::GroupAccessWorks.warning("the teams, which the platform has not listed yet")];
    };

    let teams = controllers.with_index(|index| find_exposed_teams(index, namespace, user));
    let open = find_open_team(client, &teams).await;
    open.iter().map(|open| WarningReason::GroupAccessWorks.warning(open)).collect()
}

/// Describes the first team that its groups can read. One is enough, because the caller polls until there is none.
async fn find_open_team(client: &Client, teams: &[ExposedTeam]) -> Option<String> {
    let reviews: Vec<_> = teams.iter().map(|team| can_groups_read(client, team)).collect();
    let mut results = stream::iter(reviews).buffered(MAX_CONCURRENCY);
    let search = async {
        for team in teams {
            if results.next().await == Some(true) {
                return Some(format!("team {}", team.name));
            }
        }
        None
    };

    let found = tokio::time::timeout(REVIEW_TIMEOUT, search).await;
    found.unwrap_or_else(|_| Some("the teams that the API server did not review in time".to_owned()))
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

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;
    use tokio::time::Instant;

    use super::*;

    /// Returns a client whose mock server needs 100 ms for each review.
    fn slow_authorizer(is_allowed: bool) -> Client {
        let service = tower::service_fn(move |_: Request<Body>| async move {
            tokio::time::sleep(Duration::from_millis(100)).await;
            let review = json!({"metadata": {}, "spec": {}, "status": {"allowed": is_allowed}});
            Ok::<_, Infallible>(Response::new(Body::from(review.to_string().into_bytes())))
        });
        Client::new(service, "default")
    }

    #[tokio::test(start_paused = true)]
    async fn reviews_end_in_time_and_fail_closed() {
        let team = |number| ExposedTeam { name: format!("t{number}"), namespace: "n".to_owned(), groups: Vec::new() };
        for (count, is_allowed, expected) in [
            (100, false, None),
            (1000, true, Some("team t0")),
            (1000, false, Some("the teams that the API server did not review in time")),
        ] {
            let teams: Vec<ExposedTeam> = (0..count).map(team).collect();
            let started = Instant::now();
            assert_eq!(find_open_team(&slow_authorizer(is_allowed), &teams).await.as_deref(), expected);
            assert!(started.elapsed() < Duration::from_secs(6), "{count}");
        }
    }
}
