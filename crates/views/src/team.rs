//! Teams, their members and their usage.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use allotment_api::catalog::Amount;
use allotment_api::tenancy::ProjectGroup;
use allotment_api::tenancy::{InvitationState, Project, TeamQuota};
use allotment_core::tenancy::Team;
use allotment_machinery::quantity::Quantity;
use jiff::Timestamp;
use serde::Serialize;

use crate::format;

/// A Project or a ProjectGroup.
#[derive(Clone, Debug, Serialize)]
pub struct TeamSummary {
    pub name: String,
    pub namespace: String,
    pub status: Option<String>,
    pub owner: Option<String>,
    pub members: Vec<String>,
    /// The projects of a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub projects: Option<Vec<String>>,
    pub created: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota: Option<TeamQuota>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<TeamQuota>,
}

/// A user, group or ServiceAccount in a team.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSummary {
    pub name: String,
    pub kind: String,
    pub roles: Vec<String>,
    /// The state of an invited user's login.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub login: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invited_by: Option<String>,
}

/// What is used of one resource, and its limit.
pub struct Amounts {
    pub resource: &'static str,
    pub used: Option<Quantity>,
    pub limit: Option<Quantity>,
}

impl TeamSummary {
    fn new(team: Team<'_>, status: Option<String>, projects: Option<Vec<String>>) -> Self {
        TeamSummary {
            name: team.key.name,
            namespace: team.namespace,
            status,
            owner: team.owner.map(|owner| owner.name.clone()),
            members: team.members.iter().map(|member| member.subject.name.clone()).collect(),
            projects,
            created: team.metadata.creation_timestamp.as_ref().map(|time| time.0),
            quota: None,
            usage: None,
        }
    }

    pub fn amounts(&self) -> [Amounts; 5] {
        let [usage, quota] = [&self.usage, &self.quota].map(|it| it.clone().unwrap_or_default());
        let quantity = |amount: Option<&Amount>| amount?.quantity();
        let usage = usage.entries();
        let quota = quota.entries();
        std::array::from_fn(|at| Amounts {
            resource: usage[at].0,
            used: quantity(usage[at].1),
            limit: quantity(quota[at].1),
        })
    }
}

impl fmt::Display for Amounts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let used = self.used.map_or("?".to_owned(), |used| used.to_string());
        write!(formatter, "{used}{}", self.limit.map(|limit| format!("/{limit}")).unwrap_or_default())
    }
}

impl From<Project> for TeamSummary {
    fn from(project: Project) -> Self {
        let usage = project.status.as_ref().and_then(|status| status.usage.clone());
        let phase = project.status.as_ref().and_then(|status| status.phase.clone());
        TeamSummary { quota: project.spec.quota.clone(), usage, ..TeamSummary::new(Team::from(&project), phase, None) }
    }
}

impl From<ProjectGroup> for TeamSummary {
    fn from(group: ProjectGroup) -> Self {
        let phase = group.status.as_ref().and_then(|status| status.phase.clone());
        TeamSummary::new(Team::from(&group), phase, Some(group.spec.projects.clone()))
    }
}

/// Formats teams of one kind. `wide` names the members and projects instead of counting them.
pub fn table(teams: &[TeamSummary], wide: bool, now: Timestamp) -> String {
    let mut heading = vec!["NAME", "NAMESPACE", "STATUS", "OWNER", "MEMBERS"];
    heading.extend(teams.iter().any(|team| team.projects.is_some()).then_some("PROJECTS"));
    heading.push("AGE");
    let list = |names: &[String]| if wide && !names.is_empty() { names.join(",") } else { names.len().to_string() };
    let row = |team: &TeamSummary| {
        let [status, owner] = [&team.status, &team.owner].map(|text| text.as_deref().unwrap_or("-").to_owned());
        let mut cells = vec![team.name.clone(), team.namespace.clone(), status, owner, list(&team.members)];
        cells.extend(team.projects.as_deref().map(list));
        cells.push(format::age(team.created, now));
        cells
    };
    format::table(&heading, &teams.iter().map(row).collect::<Vec<_>>())
}

/// Returns the usage of a team that has only clusters.
pub fn usage_without_pods(clusters: usize) -> TeamQuota {
    TeamQuota::new(Some(Amount::new(clusters.to_string())), [(); 4].map(|()| Some(Amount::new("0"))).into())
}

/// Formats what each team uses, and after a slash its quota.
pub fn usage_table(teams: &[TeamSummary]) -> String {
    let row =
        |team: &TeamSummary| [team.name.clone()].into_iter().chain(team.amounts().map(|it| it.to_string())).collect();
    format::table(&["TEAM", "CLUSTERS", "PODS", "CPU", "MEMORY", "STORAGE"], &teams.iter().map(row).collect::<Vec<_>>())
}

/// Returns the owner and the members, each once.
pub fn members(project: &Project, now: Timestamp) -> Vec<MemberSummary> {
    let spec = &project.spec;
    let mut roles = BTreeMap::<_, BTreeSet<&str>>::new();
    let listed = spec.members.iter().flat_map(|member| member.role_names().map(|role| (&member.subject, role)));
    for (subject, role) in listed.chain(spec.owner.iter().map(|owner| (owner, "owner"))) {
        roles.entry((&subject.name, &subject.kind)).or_default().insert(role);
    }
    let summarize = |((name, kind), roles): ((&String, &String), BTreeSet<&str>)| {
        let own = project.spec.invitations.iter().filter(|it| it.user == *name);
        let invitation = own.max_by_key(|it| it.state == InvitationState::Accepted);
        let login = invitation.map(|it| match it.state {
            InvitationState::Accepted => "logged in",
            InvitationState::Pending if it.expires_at.as_ref().is_some_and(|time| time.0 <= now) => {
                "invitation expired"
            }
            InvitationState::Pending => "invited",
            _ => "logged out",
        });
        let roles = roles.into_iter().map(str::to_owned).collect();
        let invited_by = invitation.map(|it| it.invited_by.clone());
        MemberSummary { name: name.clone(), kind: kind.clone(), roles, login, invited_by }
    };
    roles.into_iter().map(summarize).collect()
}

pub fn member_table(members: &[MemberSummary]) -> String {
    let row = |it: &MemberSummary| {
        let [login, inviter] = [it.login, it.invited_by.as_deref()].map(|text| text.unwrap_or("-").to_owned());
        vec![it.name.clone(), it.kind.clone(), it.roles.join(","), login, inviter]
    };
    format::table(&["NAME", "KIND", "ROLES", "LOGIN", "INVITED-BY"], &members.iter().map(row).collect::<Vec<_>>())
}
