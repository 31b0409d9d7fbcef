//! Ends everything of one person or group, in a team or on the whole platform
//! (docs/adr/access.md#ending-a-persons-access).

mod holdings;
mod leftovers;
mod replacement;

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessSubject, ExtendedAccessRequest, SubjectKind, UserBlock};
use allotment_api::tenancy::ExtendedProject;
use allotment_api::tenancy::names::team_of_invited;
use anyhow::{anyhow, bail, ensure};
use kube::{Api, ResourceExt as _};
use tokio::time::Instant;

use self::holdings::Holdings;
pub use self::leftovers::Leftover;
pub use self::replacement::replace_access;
use crate::connection::PlatformClient;
use crate::members::{Team, complete_name, roles_of};
use crate::{blocks, errors, sign_in};

/// The time in which the controllers revoke access. They normally need less than a second.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a removal ends, and what it leaves.
pub struct Plan {
    /// The user or group, with its full name.
    pub subject: AccessSubject,
    /// The memberships, logins and access that end.
    pub ends: Vec<String>,
    /// The webhooks and token Secrets that stop.
    pub stops: Vec<String>,
    /// What keeps working.
    pub leftovers: Vec<Leftover>,
    pub warnings: Vec<String>,
    platform: PlatformClient,
    /// The teams that list the subject as a member.
    teams: Vec<String>,
    block: Option<UserBlock>,
    ending: Vec<ExtendedAccessRequest>,
}

impl Plan {
    /// Plans the removal of a user or group from one team. It changes nothing.
    pub async fn for_team(platform: &PlatformClient, team: &str, subject: &AccessSubject) -> anyhow::Result<Plan> {
        let project = Team { platform, name: team }.get().await?;
        let holdings = Holdings::of_team(platform, project).await?;
        let mut plan = Plan::new(platform, subject, std::slice::from_ref(&holdings));
        let stranger = anyhow!("{} is not in team {team}; run `allot team members {team}`", plan.subject);
        let is_member = !plan.teams.is_empty();
        let is_user = plan.subject.kind == SubjectKind::User;
        let is_known = is_member || !plan.ends.is_empty();
        let user = plan.subject.name.clone();
        if !is_user || !signs_in_elsewhere(&user, team) {
            return if is_member { Ok(plan.with_leftovers(&[holdings]).await) } else { Err(stranger) };
        }
        if !is_known && holdings.member_groups(|_| true).is_empty() {
            return Err(stranger);
        }
        if !is_known {
            plan.warnings.push(format!("the team has no record of {}; check the name", plan.subject));
        }
        if is_caller(platform, &user).await {
            ensure!(is_member, "you cannot block yourself; ask another owner of team {team}");
            return Ok(plan.with_leftovers(&[holdings]).await);
        }
        let groups = holdings.admin_groups_of(&user).unwrap_or_else(|| holdings.admin_groups());
        match plan.add_block(&holdings.namespace, groups).await {
            Err(error) if !is_member => return Err(error),
            Err(error) => {
                plan.warnings.push(format!("a group can still give them access: {}", errors::describe(&error)))
            }
            Ok(()) => {}
        }
        Ok(plan.with_leftovers(&[holdings]).await)
    }

    /// Plans the end of a user's access to the whole platform. It changes nothing.
    pub async fn for_platform(platform: &PlatformClient, user: &str) -> anyhow::Result<Plan> {
        let all = Holdings::of_platform(platform).await?;
        let mut plan = Plan::new(platform, &AccessSubject::new(SubjectKind::User, user), &all);
        let user = plan.subject.name.clone();
        ensure!(!is_caller(platform, &user).await, "you cannot block yourself; ask another operator");
        if plan.ends.is_empty() {
            plan.warnings.push(format!("the platform has no record of {}; check the name", plan.subject));
        }
        // A mistyped name must not take the Secrets from the groups of every team.
        let groups = all.iter().filter_map(|holdings| holdings.admin_groups_of(&user)).flatten().collect();
        plan.add_block(SYSTEM_NAMESPACE, groups).await?;
        let related: Vec<Holdings> = all.into_iter().filter(|holdings| holdings.knows(&plan.subject)).collect();
        Ok(plan.with_leftovers(&related).await)
    }

    /// Returns whether the plan blocks the user.
    pub fn blocks(&self) -> bool {
        self.block.is_some()
    }

    /// Removes the member, blocks the user, and waits until the access has ended.
    pub async fn apply(&self) -> anyhow::Result<()> {
        let (platform, subject) = (&self.platform, &self.subject);
        match &self.block {
            // The block must hold even if a team cannot lose its only owner.
            Some(block) if block.namespace().as_deref() == Some(SYSTEM_NAMESPACE) => {
                blocks::ensure(platform, block).await?;
                for name in &self.teams {
                    if let Err(error) = (Team { platform, name }).remove(subject).await {
                        let cause = errors::describe(&error);
                        allotment_system::terminal::note(&format!("warning: team {name} still lists them: {cause}"));
                    }
                }
            }
            // A team must not block its only owner, whose removal fails.
            block => {
                for name in &self.teams {
                    Team { platform, name }.remove(subject).await?;
                }
                if let Some(block) = block {
                    blocks::ensure(platform, block).await?;
                }
            }
        }
        self.wait_for_revocation().await
    }

    /// Ends the leftovers that the subject has set up, and describes them. The others stay in `leftovers`.
    pub async fn cascade(&mut self) -> anyhow::Result<Vec<String>> {
        let mut ended = Vec::new();
        for leftover in &self.leftovers {
            ended.extend(leftover.end(&self.platform).await?);
        }
        self.leftovers.retain(|leftover| !leftover.cascades());
        Ok(ended)
    }

    fn new(platform: &PlatformClient, subject: &AccessSubject, all: &[Holdings]) -> Plan {
        let known: BTreeSet<String> = all.iter().flat_map(|holdings| holdings.names(subject.kind)).collect();
        let mut plan = Plan {
            subject: complete_name(&known, subject).unwrap_or_else(|| subject.clone()),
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
        plan
    }

    fn add_memberships(&mut self, holdings: &Holdings) {
        let Some(project) = &holdings.project else { return };
        let roles = roles_of(&project.spec.base, &self.subject);
        if roles.is_empty() {
            return;
        }
        let team = project.name_any();
        self.ends.push(format!("the role {} in team {team}", roles.join(",")));
        if team_of_invited(&self.subject.name) == Some(&team) {
            self.ends.push(format!("the login and invitations of team {team}"));
        }
        self.teams.push(team);
    }

    /// `groups` may give the user the team's Secrets.
    async fn add_block(&mut self, namespace: &str, groups: BTreeSet<String>) -> anyhow::Result<()> {
        let is_external = sign_in::login_info(&self.platform).await.is_ok_and(|info| info.platform.is_some());
        let is_invited = team_of_invited(&self.subject.name).is_some();
        let guarded: Vec<String> = groups.into_iter().filter(|_| is_external && !is_invited).collect();
        let block = blocks::render(namespace, &self.subject.name, guarded);
        for message in blocks::preview(&self.platform, &block).await? {
            match message.strip_prefix("this stops ") {
                Some(stopped) => self.stops.push(stopped.to_owned()),
                None => self.warnings.push(message),
            }
        }
        if is_external && !is_invited {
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
            match leftovers::find(&self.platform, holdings, &self.subject).await {
                Some(found) => self.leftovers.extend(found),
                None => self.warnings.push(describe_unreadable(&holdings.namespace)),
            }
        }
        self
    }

    /// A removal that needs no block stops the same objects as a block.
    async fn preview_without_block(&mut self, all: &[Holdings]) {
        for holdings in all.iter().filter(|_| !self.ending.is_empty()) {
            let block = blocks::render(&holdings.namespace, &self.subject.name, Vec::new());
            let messages = blocks::preview(&self.platform, &block).await.unwrap_or_default();
            self.stops.extend(messages.iter().filter_map(|it| Some(it.strip_prefix("this stops ")?.to_owned())));
        }
    }

    async fn wait_for_revocation(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + REVOCATION_TIMEOUT;
        for access in &self.ending {
            let (namespace, name) = (access.namespace().unwrap_or_default(), access.name_any());
            let api = Api::<ExtendedAccessRequest>::namespaced(self.platform.client.clone(), &namespace);
            // Someone who has left the team can no longer read it.
            while api.get(&name).await.is_ok_and(|current| is_granted(&current)) {
                if Instant::now() > deadline {
                    bail!(
                        "{} was removed, but AccessRequest {namespace}/{name} is still granted; check that the \
                         controllers run, and run `allot explain access {name} -n {namespace}`",
                        self.subject
                    );
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }
}

/// Returns what a member who has lost a role may still use. `project` is the team before the change.
pub async fn leftovers_of(
    platform: &PlatformClient,
    project: ExtendedProject,
    subject: &AccessSubject,
) -> anyhow::Result<Vec<Leftover>> {
    let holdings = Holdings::of_team(platform, project).await?;
    let found = leftovers::find(platform, &holdings, subject).await;
    found.ok_or_else(|| anyhow!(describe_unreadable(&holdings.namespace)))
}

/// Returns whether a user can still authenticate after leaving the team. A ServiceAccount has no group to come through.
fn signs_in_elsewhere(user: &str, team: &str) -> bool {
    team_of_invited(user) != Some(team) && !user.starts_with("system:")
}

async fn is_caller(platform: &PlatformClient, user: &str) -> bool {
    sign_in::whoami(platform).await.is_ok_and(|caller| caller.username.as_deref() == Some(user))
}

fn is_granted(access: &ExtendedAccessRequest) -> bool {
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
    let groups = allotment_machinery::printable::sanitize(&block.spec.groups.join(", ")).into_owned();
    format!("{gap}. Therefore nobody gets the team's Secrets through {groups} until you run `allot unblock`")
}
