//! `allot create team`, `allot invite` and `allot team`.

use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::{AccessSubject, SubjectKind};
use allotment_api::tenancy::TeamQuota;
use allotment_api::tenancy::login::LoginInfo;
use allotment_api::tenancy::names::team_of_invited;
use allotment_client::access::sign_in::login_info;
use allotment_client::clusters::offers;
use allotment_client::connection::{self, PlatformClient, Target};
use allotment_client::login::login_command;
use allotment_client::teams::members::{Invited, Team};
use allotment_client::teams::offboarding::Demotion;
use allotment_client::teams::{blocks, team_list};
use allotment_core::lifetimes;
use allotment_machinery::printable::sanitize;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_system::net::is_loopback;
use allotment_views::team;
use anyhow::Context as _;
use jiff::Timestamp;
use serde_json::json;

use super::{local, offboarding};
use crate::cli::{CreateTeam, Invite, TeamCommand, TeamSettings};
use crate::output::{self, note};

pub(super) async fn create_team(target: &Target, arguments: CreateTeam) -> Outcome {
    let platform = &local::connect_or_start(target).await?;
    let name = arguments.name.as_str();
    let quota: TeamQuota = serde_json::from_value(arguments.quota.patch().into()).context("the quota is invalid")?;
    let quota = Some(quota).filter(|quota| *quota != TeamQuota::default());
    let team = Team { platform, name };
    let keep = arguments.opening.keep.freedoms();
    // A team that its creator owns has no other person yet.
    let opening = match &arguments.owner {
        Some(_) => Some(arguments.opening.announce(platform).await?),
        None if keep.is_some() => return Err(Failure::new(Code::Usage, "--keep needs --owner")),
        None => None,
    };
    let creation =
        Box::pin(team.create(arguments.owner.as_deref(), quota, arguments.default_purpose, arguments.timeout));
    let namespace = match &opening {
        Some(opening) => opening.give_access(platform, creation).await?,
        None => creation.await?,
    };
    if let Some(opening) = opening {
        opening.finish(platform).await;
    }
    note(&format!("Created team {name} with the namespace {namespace}."));
    note(&match login_info(platform).await.ok().and_then(|info| info.issuer) {
        Some(_) => format!("\n  allot team add {name} --group GROUP"),
        None => format!("\n  allot invite USER --team {name}"),
    });
    Ok(())
}

pub(super) async fn invite(target: &Target, arguments: Invite) -> Outcome {
    let platform = &connection::discover_strictly(target).await?.connect().await?;
    let Invite { user, team, role, ttl, opening } = arguments;
    let info = login_info(platform).await?;
    let now = Timestamp::from_second(Timestamp::now().as_second() + 1).context("the clock is wrong")?;
    let expiry = now.checked_add(Duration::from_secs(ttl.as_secs())).context("--ttl is too long")?;
    let opening = opening.announce(platform).await?;
    let team = Team { platform, name: &team };
    let invitation = Box::pin(team.invite(&user, role.as_deref(), expiry));
    let Invited { user, roles, code } = opening.give_access(platform, invitation).await?;
    opening.finish(platform).await;
    note(&format!("Invited {user} as {roles}. Send this command privately. It works once, until {expiry}."));
    warn_of_addresses(&info);
    output::credential(&format!("{} --invitation {}", login_command(&info), *code))
}

pub(super) async fn run(target: &Target, command: TeamCommand) -> Outcome {
    let platform = &connection::discover_strictly(target).await?.connect().await?;
    match command {
        TeamCommand::Add { member, role, opening } => {
            let subject = member.subject.subject().context("pass --user or --group")?;
            let team = Team { platform, name: &member.team };
            let demotion = match &role {
                Some(role) => Demotion::plan(&team, &subject, role).await?,
                None => None,
            };

            let opening = opening.announce(platform).await?;
            if let Some(demotion) = &demotion {
                offboarding::announce_stops(demotion.stops());
            }
            opening.give_access(platform, Box::pin(add(&team, &subject, role.as_deref()))).await?;
            opening.finish(platform).await;

            let Some(demotion) = demotion else { return Ok(()) };
            offboarding::finish_demotion(demotion).await
        }
        TeamCommand::Remove { member, removal } => {
            let subject = member.subject.subject().context("pass --user or --group")?;
            offboarding::remove(platform, &member.team, &subject, removal).await
        }
        TeamCommand::Set(settings) => set(&Team { platform, name: &settings.team }, &settings).await,
        TeamCommand::Members { team, output } => {
            let project = Team { platform, name: &team }.get().await?;
            let members = team::members(&project, Timestamp::now());
            let print = |_| output::data(&team::member_table(&members));
            output::list(output, &members, |member| &member.name, "The team has no members.", print)?;
            let blocked = blocks::list(platform, &project.namespace_name()).await.unwrap_or_default();
            if !blocked.is_empty() {
                note(&format!("Blocked users: {}", sanitize(&blocked.join(", "))));
            }
            let everywhere = blocks::list(platform, SYSTEM_NAMESPACE).await.unwrap_or_default();
            if !everywhere.is_empty() {
                note(&format!("Blocked on the platform: {}", sanitize(&everywhere.join(", "))));
            }
            Ok(())
        }
    }
}

async fn add(team: &Team<'_>, subject: &AccessSubject, role: Option<&str>) -> Outcome {
    let Team { platform, name } = *team;
    let change = team.add(subject, role).await?;
    let subject = &change.subject;
    if change.was_blocked {
        note(&format!("Lifted the block of {subject} in team {name}."));
    }
    let old = change.old_roles().join(",");
    let new = change.new_roles().join(",");
    let is_new_role = !old.is_empty() && old != new;
    if is_new_role {
        note(&format!("Changed the role of {subject} in team {name} from {old} to {new}."));
    } else if old.is_empty() {
        note(&format!("Added {subject} to team {name} as {new}."));
    } else {
        note(&format!("Team {name} already has {subject} as {new}."));
    }
    for warning in change.warnings() {
        note(&format!("warning: {warning}"));
    }
    if is_new_role {
        return Ok(());
    }
    match login_info(platform).await {
        Ok(info) if info.issuer.is_some() => {
            note("Members sign in with this command:");
            warn_of_addresses(&info);
            output::data(&login_command(&info))?;
        }
        _ if subject.kind == SubjectKind::User && team_of_invited(&subject.name).is_none() => {
            note(&format!("If that user has no login, run `allot invite USER --team {name}` instead."));
        }
        _ => {}
    }
    Ok(())
}

/// Writes the settings that the flags name, and prints those that the platform has stored.
async fn set(team: &Team<'_>, settings: &TeamSettings) -> Outcome {
    let mut patch = serde_json::Map::new();
    if let Some(purpose) = &settings.default_purpose {
        patch.insert("defaultPurpose".to_owned(), json!(Some(purpose).filter(|purpose| *purpose != "none")));
    }
    if let Some(timeout) = settings.sign_in_timeout {
        patch.insert("signInTimeout".to_owned(), json!(timeout.0.map(lifetimes::format)));
    }
    let project = if patch.is_empty() { team.get().await? } else { team.update(|_| Ok(json!(patch))).await? };
    let stored = &project.spec;
    if let Some(purpose) = &stored.default_purpose {
        warn_if_unavailable(team.platform, &team_list::namespace_of(&project), purpose).await;
    }
    let [purpose, timeout] = [&stored.default_purpose, &stored.sign_in_timeout]
        .map(|setting| sanitize(setting.as_deref().unwrap_or("the platform's default")));
    output::data(&format!("Default Purpose:  {purpose}\nSign-in timeout:  {timeout}"))
}

/// Admission warns only of a Purpose that does not exist.
async fn warn_if_unavailable(platform: &PlatformClient, namespace: &str, purpose: &str) {
    let offers = offers::list(platform, namespace).await.unwrap_or_default();
    if let Some(cause) = offers.into_iter().find(|offer| offer.name == purpose).and_then(|offer| offer.unavailable) {
        note(&format!("warning: the team gets no cluster of Purpose {purpose}: {}", sanitize(&cause)));
    }
}

fn warn_of_addresses(info: &LoginInfo) {
    if let Some(problem) = info.describe_internal_address() {
        note(&format!("warning: {problem}"));
    }
    for url in info.platform.iter().chain([&info.server]).map(|endpoint| &endpoint.url) {
        if url.parse().is_ok_and(|url| is_loopback(&url)) {
            note(&format!("warning: only this machine can reach {url}; see `allot help teams`"));
        }
    }
}
