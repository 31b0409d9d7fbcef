//! The rows of `allot get projects` and `allot get projectgroups`.

use allotment_api::tenancy::{Project, ProjectGroup};
use allotment_core::tenancy::Team;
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
        }
    }
}

impl From<Project> for TeamSummary {
    fn from(project: Project) -> Self {
        TeamSummary::new(Team::from(&project), project.status.as_ref().and_then(|status| status.phase.clone()), None)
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
