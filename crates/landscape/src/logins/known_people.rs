//! Records who is in the groups of teams, so that a block on an external API server leaves the others their roles.

use std::time::Duration;

use allotment_api::catalog;
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::status::ApiError;
use allotment_core::requests::RequestIndex;
use allotment_core::tenancy::{DEFAULT_SIGN_IN_TIMEOUT, KNOWN_PEOPLE, KnownPeopleUpdate, KnownPerson, Team};
use allotment_framework::is_not_found;
use allotment_pki::login::block_name;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use super::{FIELD_MANAGER, Logins, apply, failed};
use crate::admission::lookup::{Permission, is_allowed};
use crate::blocks::PROJECTS;

/// How long a sign-in waits for the person's roles. A client waits three seconds for the sign-in.
const BINDING_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The changes that a sign-in causes.
struct Sighting {
    update: KnownPeopleUpdate,
    /// The Projects in which the person has a role only once the update has been applied.
    awaited_teams: Vec<String>,
}

impl Logins {
    /// Records the user's groups if that is due. A failure fails the request, because a block relies on the record.
    pub(super) async fn record_groups(&self, user: &UserInfo) -> Result<(), ApiError> {
        // The embedded API server refuses a blocked user itself.
        if self.info.platform.is_none() {
            return Ok(());
        }
        let Some(sighting) = self.with_index(|index| decide(index, user, self.env.now()))? else { return Ok(()) };

        let client = self.client()?;
        write(client, &sighting.update).await.map_err(failed)?;

        // The client's next request needs the roles. If they are late, that request says so.
        let _ = tokio::time::timeout(BINDING_TIMEOUT, wait_for_roles(client, user, &sighting.awaited_teams)).await;
        Ok(())
    }
}

fn decide(index: &RequestIndex, user: &UserInfo, now: Timestamp) -> Option<Sighting> {
    let mut groups: Vec<String> = user.groups.iter().filter(|group| index.is_member_group(group)).cloned().collect();
    groups.sort();

    let mut timeout = DEFAULT_SIGN_IN_TIMEOUT;
    let mut awaited_teams = Vec::new();
    for entry in index.teams() {
        let team = Team::from(&*entry.project);
        let own_groups: Vec<&str> = team.groups().into_iter().filter(|it| groups.iter().any(|own| own == it)).collect();
        if own_groups.is_empty() || index.find_block(&team.namespace, &user.name).is_some() {
            continue;
        }

        timeout = timeout.min(team.sign_in_timeout);
        if own_groups.iter().any(|group| index.may_have_blocked_user(&team.namespace, group)) {
            awaited_teams.push(team.key.name);
        }
    }

    let person = KnownPerson { user: user.name.clone(), groups, signed_in_at: now };
    let update = index.known_people().decide_sign_in(&block_name(&user.name), &person, timeout)?;
    Some(Sighting { update, awaited_teams })
}

/// Each person has a key of their own, so the writes of two replicas cannot conflict.
async fn write(client: &Client, update: &KnownPeopleUpdate) -> kube::Result<()> {
    let config_maps = Api::<ConfigMap>::namespaced(client.clone(), SYSTEM_NAMESPACE);
    let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let patch = Patch::Merge(json!({"data": update}));

    match config_maps.patch(KNOWN_PEOPLE, &params, &patch).await {
        Err(error) if is_not_found(&error) => {}
        result => return result.map(drop),
    }
    apply::<ConfigMap>(client, SYSTEM_NAMESPACE, KNOWN_PEOPLE, json!({})).await?;
    config_maps.patch(KNOWN_PEOPLE, &params, &patch).await.map(drop)
}

/// The controller binds the role for the Project itself after those for its namespace.
async fn wait_for_roles(client: &Client, user: &UserInfo, teams: &[String]) {
    for name in teams {
        let read = || Permission { verb: "get", group: catalog::GROUP, resource: PROJECTS, namespace: "", name };
        while is_allowed(client, user, read()).await.is_ok_and(|is_allowed| !is_allowed) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
