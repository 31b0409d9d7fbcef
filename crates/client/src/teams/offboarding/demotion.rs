//! Plans and confirms the end of the access that needed a member's earlier role.

use std::cmp::Ordering;
use std::time::Duration;

use allotment_api::names::CREATED_BY;
use allotment_api::requests::{AccessSubject, ClusterRequest, SubjectKind};
use allotment_api::tenancy::Project;
use allotment_api::tenancy::names::CREATOR;
use allotment_core::access::people::known_groups;
use allotment_core::tenancy::Team as TeamView;
use kube::ResourceExt as _;

use super::history::History;
use super::holdings::{Access, Holdings};
use super::leftovers::{self, Fate};
use super::{Ending, Plan, bindings};
use crate::calls::scope::Scope;
use crate::teams::former_admins;
use crate::teams::members::{Team, find_grantee};
use crate::teams::membership::{is_admin, roles_of};

/// The effects of a lower role. [`Team::add`] makes the change itself.
pub struct Demotion(Plan);

impl Demotion {
    /// Returns `None` if the role ends no access, and no earlier demotion has. It changes nothing.
    pub async fn plan(team: &Team<'_>, subject: &AccessSubject, role: &str) -> anyhow::Result<Option<Self>> {
        if is_admin(role) {
            return Ok(None);
        }
        let before = team.get().await?;
        let Some(subject) = find_grantee(&before, subject) else { return Ok(None) };
        let after = team.preview_role(&subject, role).await?;
        let lists_leftovers = match level_in(&after, &subject).cmp(&level_in(&before, &subject)) {
            Ordering::Less => true,
            Ordering::Equal => former_admins::find(&before, &subject).is_some(),
            Ordering::Greater => false,
        };

        let holdings = Holdings::of_team(team.platform, before).await?;
        let mut demotion = Demotion(Plan::empty(team.platform, subject).await);
        // Without a lower role, these are the requests that an earlier demotion may not have seen end.
        demotion.add_uncovered_access(&holdings, &after).await?;
        if lists_leftovers {
            demotion.add_leftovers(&holdings).await;
        } else if demotion.0.ending.is_empty() {
            return Ok(None);
        }
        Ok(Some(demotion))
    }

    /// Returns the webhooks and token Secrets that stop.
    pub fn stops(&self) -> &[String] {
        &self.0.stops
    }

    /// Waits until the clusters have followed the change of the role, and returns what has happened.
    pub async fn confirm(self) -> Plan {
        let Demotion(mut plan) = self;
        plan.confirm_ended().await;
        plan
    }

    /// Adds the requests that people have made for themselves, and that their roles in `after` do not allow.
    async fn add_uncovered_access(&mut self, holdings: &Holdings, after: &Project) -> anyhow::Result<()> {
        let plan = &mut self.0;
        let scope = Scope::new(plan.platform.clone(), Some(&holdings.namespace), Duration::ZERO);
        for access in holdings.all_access().filter(|access| access.is_requesters_own() && access.is_for_member()) {
            let Some(holder) = &access.holder else { continue };
            let groups = known_groups(&access.request, holder);
            let roles = TeamView::from(after).roles_of(&holder.name, &groups);
            if !plan.subject.includes(&holder.name, &groups) || roles.iter().any(|role| is_admin(role)) {
                continue;
            }
            if roles.contains(CREATOR) && has_created_cluster(&scope, access, holder).await? {
                continue;
            }

            let description = (!access.is_denied()).then(|| format!("the access of {holder} to {}", access.describe()));
            plan.ends.extend(description.clone());
            plan.ending.push(Ending { request: access.request.clone(), description });
            plan.preview_revocation(&access.request).await;
        }
        Ok(())
    }

    /// The subject remains a member, so a demotion replaces no token and changes no binding.
    async fn add_leftovers(&mut self, holdings: &Holdings) {
        let plan = &mut self.0;
        if plan.subject.kind == SubjectKind::User {
            for group in holdings.admin_groups_of(&plan.subject.name).unwrap_or_default() {
                plan.gaps.push(format!("they were last seen in group {group}, which keeps them an admin of the team"));
            }
        }

        let bindings = bindings::find(&plan.platform, &holdings.namespace, &plan.subject).await;
        plan.leftovers.extend(bindings.iter().map(bindings::Binding::to_leftover));

        let is_bound_to_secrets = bindings.iter().any(|binding| binding.gives_secrets);
        let exposure = History::default().exposure(holdings, &plan.subject, is_bound_to_secrets);
        let Some(found) = leftovers::find(&plan.platform, holdings, &plan.subject, exposure).await else {
            return plan.add_unreadable(holdings);
        };
        for mut leftover in found {
            if plan.is_ending(&leftover) {
                continue;
            }
            if !leftover.is_for_review() {
                leftover.fate = Fate::Remains;
            }
            plan.leftovers.push(leftover);
        }
    }
}

/// The clusters for which a member can request access.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    NoCluster,
    OwnClusters,
    AllClusters,
}

fn level_in(project: &Project, subject: &AccessSubject) -> Level {
    let roles = roles_of(&project.spec, subject);
    if roles.iter().any(|role| is_admin(role)) {
        return Level::AllClusters;
    }
    if roles.contains(&CREATOR) { Level::OwnClusters } else { Level::NoCluster }
}

async fn has_created_cluster(scope: &Scope, access: &Access, holder: &AccessSubject) -> anyhow::Result<bool> {
    let request = scope.get::<ClusterRequest>(access.cluster()).await?;
    Ok(request.is_some_and(|request| request.annotations().get(CREATED_BY) == Some(&holder.name)))
}
