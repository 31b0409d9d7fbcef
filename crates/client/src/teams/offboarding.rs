//! Ends everything of one person or group, in a team or on the whole platform
//! (docs/adr/access.md#ending-a-persons-access).

mod holdings;
mod leftovers;
mod replacement;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, AccessSubject, SubjectKind, UserBlock};
use allotment_api::tenancy::Project;
use allotment_api::tenancy::names::team_of_invited;
use allotment_machinery::printable::sanitize;
use allotment_system::terminal::note;
use anyhow::{anyhow, bail, ensure};
use jiff::Timestamp;
use kube::{Api, ResourceExt as _};
use tokio::time::Instant;

use self::holdings::Holdings;
pub use self::leftovers::Leftover;
pub use self::replacement::replace_access;
use crate::access::sign_in;
use crate::calls::errors;
use crate::connection::PlatformClient;
use crate::teams::blocks;
use crate::teams::members::{Team, complete_name, longer_names, roles_of};

/// The time in which the controllers revoke access. They normally need less than a second.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The effects of a removal.
pub struct Plan {
    /// The user or group, with its full name.
    pub subject: AccessSubject,
    /// The memberships, logins and access that end.
    pub ends: Vec<String>,
    /// The webhooks and token Secrets that stop.
    pub stops: Vec<String>,
    /// The credentials and access that keep working.
    pub leftovers: Vec<Leftover>,
    pub warnings: Vec<String>,
    platform: PlatformClient,
    /// The teams that list the subject as a member.
    teams: Vec<String>,
    block: Option<UserBlock>,
    /// When an earlier removal blocked the user.
    blocked_at: Option<Timestamp>,
    ending: Vec<AccessRequest>,
    /// Whether the platform has any record of the subject.
    is_known: bool,
    /// Whether the caller could search every namespace for leftovers.
    is_complete: bool,
    /// Whether the subject is the caller, or one of their groups.
    includes_caller: bool,
}

impl Plan {
    /// Plans the removal of a user or group from one team. It changes nothing, and can follow an earlier removal.
    pub async fn for_team(platform: &PlatformClient, name: &str, subject: &AccessSubject) -> anyhow::Result<Plan> {
        let team = Team { platform, name };
        let all = [Holdings::of_team(platform, team.get().await?).await?];
        let [holdings] = &all;
        let mut plan = Plan::new(platform, subject, &all, &holdings.namespace).await?;
        let is_member = !plan.teams.is_empty();
        let user = plan.subject.name.clone();
        let can_sign_in = plan.subject.kind == SubjectKind::User && signs_in_elsewhere(&user, name);
        let may_come_through_group = can_sign_in && !holdings.member_groups(|_| true).is_empty();
        if is_member {
            team.check_removal(&plan.subject).await?;
        }
        ensure!(
            plan.is_known || may_come_through_group,
            "{} is not in team {name}; run `allot team members {name}`",
            plan.subject
        );
        if can_sign_in && is_caller(platform, &user).await {
            ensure!(is_member, "you cannot block yourself; ask another owner of team {name}");
        } else if can_sign_in {
            let groups = holdings.admin_groups_of(&user).unwrap_or_else(|| holdings.admin_groups());
            match plan.add_block(&holdings.namespace, groups).await {
                Err(error) if !is_member => return Err(error),
                Err(error) => {
                    plan.warnings.push(format!("a group can still give them access: {}", errors::describe(&error)));
                }
                Ok(()) => {}
            }
        }
        Ok(plan.with_leftovers(&all).await)
    }

    /// Plans the end of a user's access to the whole platform. It changes nothing.
    pub async fn for_platform(platform: &PlatformClient, user: &str) -> anyhow::Result<Plan> {
        let all = Holdings::of_platform(platform).await?;
        let subject = AccessSubject::new(SubjectKind::User, user);
        let mut plan = Plan::new(platform, &subject, &all, SYSTEM_NAMESPACE).await?;
        let user = plan.subject.name.clone();
        ensure!(!is_caller(platform, &user).await, "you cannot block yourself; ask another operator");
        // A mistyped name must not take the Secrets from the groups of every team.
        let groups = all.iter().filter_map(|holdings| holdings.admin_groups_of(&user)).flatten().collect();
        plan.add_block(SYSTEM_NAMESPACE, groups).await?;
        let related: Vec<Holdings> = all.into_iter().filter(|holdings| holdings.knows(&plan.subject)).collect();
        Ok(plan.with_leftovers(&related).await)
    }

    /// Fails if a cascade would miss something.
    pub fn check_cascade(&self) -> anyhow::Result<()> {
        ensure!(self.is_complete, "your role cannot read what they have set up for others; ask an owner of the team");
        Ok(())
    }

    /// Returns whether the plan blocks the user.
    pub fn blocks(&self) -> bool {
        self.block.is_some()
    }

    /// Removes the member, blocks the user, and waits until the access has ended.
    pub async fn apply(&self) -> anyhow::Result<()> {
        match &self.block {
            Some(block) if block.namespace().as_deref() == Some(SYSTEM_NAMESPACE) => {
                self.block_everywhere(block).await?
            }
            _ => self.remove_from_teams().await?,
        }
        self.wait_for_revocation().await
    }

    /// Blocks first, because the block must hold even if a team cannot lose its only owner.
    async fn block_everywhere(&self, block: &UserBlock) -> anyhow::Result<()> {
        blocks::ensure(&self.platform, block).await?;
        for name in &self.teams {
            let team = Team { platform: &self.platform, name };
            if let Err(error) = team.remove(&self.subject).await {
                let cause = errors::describe(&error);
                note(&format!("warning: team {name} still lists them: {cause}"));
            }
        }
        Ok(())
    }

    /// Blocks last, because a team must not block its only owner, whose removal fails.
    async fn remove_from_teams(&self) -> anyhow::Result<()> {
        for name in &self.teams {
            Team { platform: &self.platform, name }.remove(&self.subject).await?;
        }
        if let Some(block) = &self.block {
            blocks::ensure(&self.platform, block).await?;
        }
        Ok(())
    }

    /// Ends the leftovers that the subject has set up, and describes them. The others stay in `leftovers`.
    pub async fn cascade(&mut self) -> anyhow::Result<Vec<String>> {
        self.check_cascade()?;
        let mut ended = Vec::new();
        for leftover in &self.leftovers {
            ended.extend(leftover.end(&self.platform).await?);
        }
        self.leftovers.retain(|leftover| !leftover.cascades());
        Ok(ended)
    }

    /// A block of the subject would be in `namespace`.
    async fn new(
        platform: &PlatformClient,
        subject: &AccessSubject,
        all: &[Holdings],
        namespace: &str,
    ) -> anyhow::Result<Plan> {
        let mut known: BTreeSet<String> = all.iter().flat_map(|holdings| holdings.names(subject.kind)).collect();
        let blocked = match subject.kind {
            SubjectKind::User => blocks::creation_times(platform, namespace).await.unwrap_or_default(),
            _ => BTreeMap::new(),
        };
        known.extend(blocked.keys().cloned());
        let subject = complete_name(&known, subject).unwrap_or_else(|| subject.clone());
        let is_known = known.contains(&subject.name) || all.iter().any(|holdings| holdings.knows(&subject));
        if !is_known {
            reject_short_name(&known, &subject)?;
        }
        let includes_caller = includes_caller(platform, &subject).await;
        let mut plan = Plan {
            includes_caller,
            blocked_at: blocked.get(&subject.name).copied(),
            is_known,
            is_complete: true,
            subject,
            ends: Vec::new(),
            stops: Vec::new(),
            leftovers: Vec::new(),
            warnings: Vec::new(),
            platform: platform.clone(),
            teams: Vec::new(),
            block: None,
            ending: Vec::new(),
        };
        for holdings in all {
            plan.add_memberships(holdings);
            for held in holdings.held_by(&plan.subject) {
                plan.ends.push(held.description);
                plan.ending.extend(held.revoked.cloned());
            }
        }
        // An exact name wins, although the caller may have meant a longer one that ends with it.
        for name in longer_names(&known, &plan.subject.name) {
            let namesake = AccessSubject::new(plan.subject.kind, name);
            plan.warnings.push(format!("{namesake} has a similar name, and is not affected"));
        }
        if !is_known {
            plan.warnings.push(format!("there is no record of {}; check the name", plan.subject));
        }
        Ok(plan)
    }

    fn add_memberships(&mut self, holdings: &Holdings) {
        let Some(project) = &holdings.project else { return };
        let roles = roles_of(&project.spec, &self.subject);
        if roles.is_empty() {
            return;
        }
        let team = project.name_any();
        self.ends.push(format!("the role {} in team {team}", roles.join(",")));
        if team_of_invited(&self.subject.name) == Some(&team) {
            self.ends.push(format!("the login and invitations of team {team}, and with them any role in another team"));
        }
        self.teams.push(team);
    }

    /// `groups` may give the user the team's Secrets.
    async fn add_block(&mut self, namespace: &str, groups: BTreeSet<String>) -> anyhow::Result<()> {
        let is_external = sign_in::login_info(&self.platform).await.is_ok_and(|info| info.platform.is_some());
        let is_invited = team_of_invited(&self.subject.name).is_some();
        // An external API server ignores blocks, so only the withdrawal of the groups' roles keeps the Secrets safe.
        let has_gap = is_external && !is_invited;
        let guarded = if has_gap { Vec::from_iter(groups) } else { Vec::new() };
        let block = blocks::render(namespace, &self.subject.name, guarded);
        self.add_preview(&block).await?;
        if has_gap {
            self.warnings.push(describe_external_gap(&block));
        }
        self.block = Some(block);
        Ok(())
    }

    async fn with_leftovers(mut self, all: &[Holdings]) -> Plan {
        if self.block.is_none() && self.subject.kind == SubjectKind::User {
            self.preview_without_block(all).await;
        }
        for holdings in all {
            match leftovers::find(&self.platform, holdings, &self.subject, self.blocked_at).await {
                Some(found) => self.leftovers.extend(found),
                None => {
                    self.is_complete = false;
                    self.warnings.push(describe_unreadable(&holdings.namespace));
                }
            }
        }
        self
    }

    /// A removal that needs no block stops the same objects as a block.
    async fn preview_without_block(&mut self, all: &[Holdings]) {
        if self.ending.is_empty() {
            return;
        }
        for holdings in all {
            let block = blocks::render(&holdings.namespace, &self.subject.name, Vec::new());
            if let Err(error) = self.add_preview(&block).await {
                let cause = errors::describe(&error);
                self.warnings.push(format!("the clusters were not searched for webhooks and token Secrets: {cause}"));
            }
        }
    }

    async fn add_preview(&mut self, block: &UserBlock) -> anyhow::Result<()> {
        let preview = blocks::preview(&self.platform, block).await?;
        self.stops.extend(preview.stops);
        self.warnings.extend(preview.warnings);
        Ok(())
    }

    async fn wait_for_revocation(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + REVOCATION_TIMEOUT;
        for access in &self.ending {
            let namespace = access.namespace().unwrap_or_default();
            let name = access.name_any();
            let api = Api::<AccessRequest>::namespaced(self.platform.client.clone(), &namespace);
            while let Some(doubt) = revocation_doubt(api.get(&name).await, self.includes_caller) {
                if Instant::now() > deadline {
                    bail!(
                        "{} was removed, but AccessRequest {namespace}/{name} {doubt}; check that the controllers \
                         run, and run `allot explain access {name} -n {namespace}`",
                        self.subject
                    );
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

/// Returns why a read of an AccessRequest does not show that its access has ended.
fn revocation_doubt(read: kube::Result<AccessRequest>, has_removed_caller: bool) -> Option<String> {
    match read {
        Ok(access) if is_granted(&access) => Some("is still granted".to_owned()),
        Ok(_) => None,
        Err(kube::Error::Api(status)) if status.code == 404 => None,
        // A caller who has removed themselves can no longer read it, and an invited one can no longer sign in.
        Err(kube::Error::Api(status)) if has_removed_caller && matches!(status.code, 401 | 403) => None,
        Err(error) => Some(format!("may still be granted: {}", errors::explain(&error))),
    }
}

/// Returns what a member who has lost a role may still use. `project` is the team before the change.
pub(crate) async fn leftovers_of(
    platform: &PlatformClient,
    project: Project,
    subject: &AccessSubject,
) -> anyhow::Result<Vec<Leftover>> {
    let holdings = Holdings::of_team(platform, project).await?;
    let found = leftovers::find(platform, &holdings, subject, None).await;
    found.ok_or_else(|| anyhow!(describe_unreadable(&holdings.namespace)))
}

/// Fails if an unknown name is a part of known ones. Blocking it would have no effect on them.
fn reject_short_name(known: &BTreeSet<String>, subject: &AccessSubject) -> anyhow::Result<()> {
    let is_meant = |name: &&String| {
        let last = name.rsplit(':').next().unwrap_or_default();
        [last, last.split('@').next().unwrap_or_default()].iter().any(|part| part.eq_ignore_ascii_case(&subject.name))
    };
    let meant: Vec<&str> = known.iter().filter(is_meant).map(String::as_str).collect();
    ensure!(meant.is_empty(), "there is no {subject}; pass the full name: {}", sanitize(&meant.join(" or ")));
    Ok(())
}

/// Returns whether a user can still authenticate after leaving the team. A ServiceAccount has no group to come through.
fn signs_in_elsewhere(user: &str, team: &str) -> bool {
    team_of_invited(user) != Some(team) && !user.starts_with("system:")
}

async fn is_caller(platform: &PlatformClient, user: &str) -> bool {
    sign_in::whoami(platform).await.is_ok_and(|caller| caller.username.as_deref() == Some(user))
}

async fn includes_caller(platform: &PlatformClient, subject: &AccessSubject) -> bool {
    let Ok(caller) = sign_in::whoami(platform).await else { return false };
    let name = caller.username.unwrap_or_default();
    let groups = caller.groups.unwrap_or_default();
    subject.includes(&name, &groups)
}

fn is_granted(access: &AccessRequest) -> bool {
    access.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Granted))
}

fn describe_unreadable(namespace: &str) -> String {
    format!("you cannot read the credentials in namespace {namespace}; ask an admin of the team to replace them")
}

fn describe_external_gap(block: &UserBlock) -> String {
    let gap = "until the issuer removes them, their groups still let them read the platform's objects";
    if block.spec.groups.is_empty() {
        return gap.to_owned();
    }
    let groups = sanitize(&block.spec.groups.join(", ")).into_owned();
    format!("{gap}. Therefore nobody gets the team's Secrets through {groups} until you run `allot unblock`")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn doubt(code: u16, has_removed_caller: bool) -> Option<String> {
        let status = kube::core::Status { code, message: "failure".to_owned(), ..Default::default() };
        revocation_doubt(Err(kube::Error::Api(Box::new(status))), has_removed_caller)
    }

    #[test]
    fn outage_is_no_proof_that_access_has_ended() {
        assert_eq!(doubt(404, false), None);
        for code in [429, 500, 503] {
            assert_eq!(doubt(code, true).as_deref(), Some("may still be granted: failure"));
        }
    }

    #[test]
    fn refusal_is_proof_only_for_a_caller_who_has_removed_themselves() {
        for code in [401, 403] {
            assert_eq!(doubt(code, true), None);
            assert!(doubt(code, false).is_some(), "{code}");
        }
    }
}
