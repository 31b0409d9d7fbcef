//! Ends everything of one person or group, in a team or on the whole platform
//! (docs/adr/access.md#ending-a-persons-access).

mod confirmation;
mod execution;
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
use anyhow::{anyhow, ensure};
use jiff::Timestamp;
use kube::ResourceExt as _;

pub(crate) use self::confirmation::confirm_demotion;
use self::holdings::Holdings;
use self::leftovers::Fate;
pub use self::leftovers::Leftover;
pub use self::replacement::replace_access;
use crate::access::revocation::{self, Preview};
use crate::access::sign_in;
use crate::calls::errors;
use crate::calls::scope::Scope;
use crate::connection::PlatformClient;
use crate::teams::blocks;
use crate::teams::members::{Team, complete_name, longer_names, roles_of};

/// The effects of a removal. After [`Plan::apply`], the lists say what has happened.
pub struct Plan {
    /// The user or group, with its full name.
    pub subject: AccessSubject,
    /// The memberships, logins and access that end.
    pub ends: Vec<String>,
    /// The access that the subject has requested for others, and that gets new tokens.
    pub replaces: Vec<String>,
    /// The webhooks and token Secrets that stop.
    pub stops: Vec<String>,
    /// The credentials and access that keep working.
    pub leftovers: Vec<Leftover>,
    /// The ways in which the subject may keep access that no command ends.
    pub gaps: Vec<String>,
    /// The revocations that were not seen to arrive.
    pub unconfirmed: Vec<String>,
    pub warnings: Vec<String>,
    platform: PlatformClient,
    /// The teams that list the subject as a member.
    teams: Vec<String>,
    block: Option<UserBlock>,
    /// When an earlier removal blocked the user.
    blocked_at: Option<Timestamp>,
    /// The requests that the platform denies after the removal.
    ending: Vec<Ending>,
    /// The subject's uses of their groups' access, as `ends` describes them.
    group_uses: Vec<String>,
    /// The requests that this removal replaces, or that an earlier one has.
    requested: Vec<Leftover>,
    /// Whether the platform has any record of the subject.
    is_known: bool,
    /// Whether the caller could search every namespace for leftovers.
    is_complete: bool,
    /// Whether the subject is the caller, or one of their groups.
    includes_caller: bool,
}

struct Ending {
    request: AccessRequest,
    /// Its line in [`Plan::ends`]. A request that has ended earlier has none.
    description: Option<String>,
}

/// The result of a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completion {
    /// All known access has ended.
    Ended,
    /// The subject may still use something that the platform cannot end.
    Partial,
    /// A revocation has not arrived. The platform keeps trying.
    Unconfirmed,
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
            match plan.add_block(&holdings.namespace, groups, &all).await {
                Err(error) if !is_member => return Err(error),
                Err(error) => {
                    let gap = format!("a group can still give them access: {}", errors::describe(&error));
                    plan.add_group_gap(gap, &all);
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
        plan.add_block(SYSTEM_NAMESPACE, groups, &all).await?;
        let related: Vec<Holdings> = all.into_iter().filter(|holdings| holdings.knows(&plan.subject)).collect();
        Ok(plan.with_leftovers(&related).await)
    }

    /// Returns whether the plan blocks the user.
    pub fn blocks(&self) -> bool {
        self.block.is_some()
    }

    /// Returns whether a cascade would end more than the removal.
    pub fn can_cascade(&self) -> bool {
        self.requested.iter().chain(&self.leftovers).any(Leftover::cascades)
    }

    /// Makes the plan delete what the subject has set up for others, instead of replacing or leaving it.
    pub fn cascade(&mut self) -> anyhow::Result<()> {
        ensure!(self.is_complete, "your role cannot read what they have set up for others; ask an owner of the team");
        self.requested.extend(self.leftovers.extract_if(.., |leftover| leftover.cascades()));
        for leftover in &mut self.requested {
            leftover.fate = Fate::Deleted;
            self.ends.push(leftover.describe());
        }
        self.replaces.clear();
        Ok(())
    }

    /// Returns the result of an applied plan.
    pub fn completion(&self) -> Completion {
        if !self.unconfirmed.is_empty() {
            return Completion::Unconfirmed;
        }
        if self.gaps.is_empty() && self.leftovers.iter().all(Leftover::is_for_review) {
            return Completion::Ended;
        }
        Completion::Partial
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
            replaces: Vec::new(),
            leftovers: Vec::new(),
            gaps: Vec::new(),
            unconfirmed: Vec::new(),
            warnings: Vec::new(),
            platform: platform.clone(),
            teams: Vec::new(),
            block: None,
            ending: Vec::new(),
            group_uses: Vec::new(),
            requested: Vec::new(),
        };
        for holdings in all {
            plan.add_memberships(holdings);
            plan.add_held_access(holdings);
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

    fn add_held_access(&mut self, holdings: &Holdings) {
        for held in holdings.held_by(&self.subject) {
            self.ends.push(held.description.clone());
            match held.revoked {
                Some(request) => {
                    self.ending.push(Ending { request: request.clone(), description: Some(held.description) })
                }
                None => self.group_uses.push(held.description),
            }
        }
        for request in holdings.denied_to(&self.subject) {
            self.ending.push(Ending { request: request.clone(), description: None });
        }
    }

    /// Records what a group still gives the user. It is only a warning if no group of a team can include them.
    fn add_group_gap(&mut self, gap: String, all: &[Holdings]) {
        if all.iter().any(|holdings| holdings.may_include_through_group(&self.subject.name)) {
            self.gaps.push(gap);
        } else {
            self.warnings.push(gap);
        }
    }

    /// `groups` may give the user the team's Secrets.
    async fn add_block(&mut self, namespace: &str, groups: BTreeSet<String>, all: &[Holdings]) -> anyhow::Result<()> {
        let is_external = sign_in::login_info(&self.platform).await.is_ok_and(|info| info.platform.is_some());
        let is_invited = team_of_invited(&self.subject.name).is_some();
        // An external API server ignores blocks, so only the withdrawal of the groups' roles keeps the Secrets safe.
        let has_gap = is_external && !is_invited;
        let guarded = if has_gap { Vec::from_iter(groups) } else { Vec::new() };
        let block = blocks::render(namespace, &self.subject.name, guarded);
        self.add_preview(blocks::preview(&self.platform, &block).await?);
        if has_gap {
            self.add_group_gap(describe_external_gap(&block), all);
        }
        self.block = Some(block);
        Ok(())
    }

    async fn with_leftovers(mut self, all: &[Holdings]) -> Plan {
        // The preview of a block has covered these.
        if self.block.is_none() {
            let ending: Vec<AccessRequest> = self.ending.iter().map(|ending| ending.request.clone()).collect();
            for access in &ending {
                self.preview_revocation(access).await;
            }
        }

        for holdings in all {
            let Some(found) = leftovers::find(&self.platform, holdings, &self.subject, self.blocked_at).await else {
                self.is_complete = false;
                self.gaps.push(describe_unreadable(&holdings.namespace));
                continue;
            };
            for leftover in found {
                self.add_leftover(leftover).await;
            }
        }
        self
    }

    async fn add_leftover(&mut self, leftover: Leftover) {
        if let Some(access) = leftover.access() {
            // A replacement would turn the access of a leaving member into that of a guest.
            if self.ending.iter().any(|ending| ending.request.uid() == access.uid()) {
                return;
            }
            if leftover.fate == Fate::Replaced {
                self.preview_revocation(access).await;
                self.replaces.push(leftover.describe());
            }
        }

        match leftover.fate {
            Fate::Replaced | Fate::ReplacedEarlier | Fate::Deleted => self.requested.push(leftover),
            Fate::Remains | Fate::ForReview => self.leftovers.push(leftover),
        }
    }

    async fn preview_revocation(&mut self, access: &AccessRequest) {
        if !revocation::is_live(access) {
            return;
        }
        let scope = Scope::new(self.platform.clone(), access.namespace().as_deref(), Duration::ZERO);
        match revocation::preview(&scope, access).await {
            Ok(preview) => self.add_preview(preview),
            Err(error) => {
                let cause = errors::describe(&error);
                self.warnings.push(format!("a cluster was not searched for webhooks and token Secrets: {cause}"));
            }
        }
    }

    fn add_preview(&mut self, preview: Preview) {
        self.stops.extend(preview.stops);
        self.warnings.extend(preview.warnings);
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
