//! Prepares a block on an external API server, where it replaces the groups of a team with their known people
//! (docs/adr/access.md#blocks-on-an-external-api-server).

use std::collections::BTreeSet;

use allotment_api::requests::UserBlock;
use allotment_core::access::people::may_be_in_group;
use allotment_core::tenancy::Team;
use allotment_machinery::printable::sanitize;
use allotment_machinery::text::join_truncated;
use anyhow::bail;

use super::holdings::Holdings;
use crate::access::sign_in;
use crate::calls::errors;
use crate::connection::PlatformClient;

/// Maximum number of groups that a message names.
const MAX_NAMES: usize = 5;

/// Makes sure that the caller keeps their role, and returns a warning for the other people of the replaced groups.
///
/// # Errors
/// Fails if the block would take away the caller's only role in its team, so that they could not lift it.
pub(super) async fn prepare_replacement(
    platform: &PlatformClient,
    block: &UserBlock,
    all: &[Holdings],
) -> anyhow::Result<Option<String>> {
    let projects = all.iter().filter_map(|holdings| holdings.project.as_ref());
    let teams: Vec<Team<'_>> = projects.map(Team::from).collect();
    let groups = teams.iter().flat_map(Team::groups);
    let replaced: BTreeSet<&str> = groups.filter(|group| may_be_in_group(&block.spec, group)).collect();
    if replaced.is_empty() || !is_external(platform).await {
        return Ok(None);
    }

    // A block on the whole platform needs an administrator, who depends on no team.
    let own_team = teams.iter().find(|team| block.metadata.namespace.as_ref() == Some(&team.namespace));
    if let Some(team) = own_team {
        keep_callers_role(platform, team).await?;
    }

    let names = join_truncated(replaced.iter().map(|group| sanitize(group)), MAX_NAMES);
    Ok(Some(format!(
        "until you lift the block, the other people of {names} keep their roles only while they sign in; those \
         without a login run `allot whoami`"
    )))
}

async fn is_external(platform: &PlatformClient) -> bool {
    sign_in::login_info(platform).await.is_ok_and(|info| info.platform.is_some())
}

async fn keep_callers_role(platform: &PlatformClient, team: &Team<'_>) -> anyhow::Result<()> {
    let caller = sign_in::whoami(platform).await?;
    let user = caller.username.unwrap_or_default();
    let groups = caller.groups.unwrap_or_default();
    if team.roles_of(&user, &groups) == team.roles_of(&user, &[]) {
        return Ok(());
    }

    if let Err(error) = sign_in::report_groups(platform).await {
        let name = &team.key.name;
        bail!(
            "the block would end the role that your group gives you in team {name}, because you cannot sign in ({}); \
             first give yourself that role by name with `allot team add {name}`",
            errors::describe(&error)
        );
    }
    Ok(())
}
