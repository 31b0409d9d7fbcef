//! `allot get projects` and `allot get projectgroups`: list the teams that the user can read.

use allotment_api::tenancy::{Project, ProjectGroup};
use allotment_client::connection::{self, Target};
use allotment_client::teams;
use allotment_core::tenancy::TeamKind;
use allotment_system::exit::Outcome;
use allotment_views::team;
use anyhow::anyhow;
use jiff::Timestamp;

use crate::cli::{Format, GetTeams};
use crate::output::{self, note};

pub(crate) async fn get(target: &Target, kind: TeamKind, arguments: GetTeams) -> Outcome {
    let platform = connection::discover(target).await?.connect().await?;
    let mut teams = match kind {
        TeamKind::Project => teams::list::<Project>(&platform).await?,
        TeamKind::Group => teams::list::<ProjectGroup>(&platform).await?,
    };
    if let Some(name) = &arguments.name {
        teams.retain(|team| team.name == *name);
        if teams.is_empty() {
            return Err(anyhow!("{} does not exist, or you are not a member", kind.named(name)).into());
        }
    }
    match arguments.output {
        Some(Format::Json) => output::data(&output::json(&teams)?),
        Some(Format::Yaml) => output::data(&output::yaml(&teams)?),
        _ if teams.is_empty() => {
            note(&format!("You are not a member of any {}.", kind.name()));
            Ok(())
        }
        Some(Format::Name) => output::data(&output::lines(teams.iter().map(|team| &team.name))),
        Some(Format::Wide) | None => output::data(&team::table(&teams, arguments.output.is_some(), Timestamp::now())),
    }
}
