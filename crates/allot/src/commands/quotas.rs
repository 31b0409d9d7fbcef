//! `allot quota` and `allot top teams`.

use std::time::Duration;

use allotment_api::requests::ClusterRequest;
use allotment_api::tenancy::{Project, Quota, TeamQuota};
use allotment_client::calls::scope::Scope;
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_client::teams::members::Team;
use allotment_client::teams::team_list;
use allotment_system::exit::Outcome;
use allotment_views::team;
use anyhow::anyhow;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::cli::{QuotaCommand, Top, TopFormat};
use crate::output;

pub(super) async fn run(target: &Target, command: QuotaCommand) -> Outcome {
    let platform = connection::discover_strictly(target).await?.connect().await?;
    let (subject, quota, default) = match command {
        QuotaCommand::Team { name, limits } => {
            let team = Team { platform: &platform, name: &name };
            let patch = limits.patch();
            let project =
                if patch.is_empty() { team.get().await? } else { team.update(|_| Ok(json!({"quota": patch}))).await? };
            (format!("Team {name}"), project.spec.quota.unwrap_or_default(), "no quota")
        }
        QuotaCommand::Cluster { object, limits } => {
            let scope = Scope::new(platform, object.namespace.as_deref(), Duration::ZERO);
            let name = &object.name;
            let Some(mut request) = scope.get::<ClusterRequest>(name).await? else {
                return Err(anyhow!(scope.describe_missing(name).await).into());
            };
            if !limits.patch().is_empty() {
                let patch = Patch::Merge(json!({"spec": {"quota": limits.patch()}}));
                let patched = scope.api().patch(name, &PatchParams::default(), &patch).await;
                request = patched.map_err(|error| scope.error::<ClusterRequest>(name, &error))?;
            }
            let quota: Quota = request.spec.quota.unwrap_or_default();
            (format!("Cluster {name}"), TeamQuota::new(None, quota), "the quota of its host")
        }
    };
    let limits: Vec<_> = quota.entries().into_iter().filter_map(|(name, it)| Some(format!("{name}={}", it?))).collect();
    output::data(&match limits.is_empty() {
        true => format!("{subject} has {default}."),
        false => format!("{subject} has the quota {}.", limits.join(", ")),
    })
}

pub(super) async fn top_teams(platform: &PlatformClient, arguments: &Top) -> Outcome {
    let mut teams = team_list::list::<Project>(platform).await?;
    let has_teams = !teams.is_empty();
    teams.retain(|team| arguments.namespace.as_ref().is_none_or(|namespace| team.namespace == *namespace));
    team_list::count_clusters(platform, &mut teams).await;
    output::data(&match arguments.output {
        TopFormat::Json if arguments.watch.is_some() => json!({"teams": teams}).to_string(),
        TopFormat::Json => output::json(&json!({"teams": teams}))?,
        _ if !has_teams => team_list::explain_absence(platform).await.to_owned(),
        _ if teams.is_empty() => "None of the teams that you can see has this namespace.".to_owned(),
        _ => team::usage_table(&teams),
    })
}
