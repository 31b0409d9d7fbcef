//! `allot get teams` and `allot get projectgroups`: list the teams that the user can read.

use allotment_api::tenancy::{Project, ProjectGroup};
use allotment_client::connection::{self, Target};
use allotment_client::teams::team_list;
use allotment_core::tenancy::TeamKind;
use allotment_system::exit::Outcome;
use allotment_views::team;
use anyhow::anyhow;
use jiff::Timestamp;

use crate::cli::GetTeams;
use crate::output;

pub(crate) async fn get(target: &Target, kind: TeamKind, arguments: GetTeams) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let mut teams = match kind {
        TeamKind::Project => team_list::list::<Project>(&platform).await?,
        TeamKind::Group => team_list::list::<ProjectGroup>(&platform).await?,
    };
    if let Some(name) = &arguments.name {
        teams.retain(|team| team.name == *name);
        if teams.is_empty() {
            return Err(anyhow!("{} does not exist, or you are not a member", kind.named(name)).into());
        }
    }
    let if_empty = format!("You are not a member of any {}.", kind.name());
    output::list(
        arguments.output,
        &teams,
        |team| &team.name,
        &if_empty,
        |is_wide| output::data(&team::table(&teams, is_wide, Timestamp::now())),
    )
}
