//! The parts that Projects and ProjectGroups have in common: a namespace, an owner and members.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use allotment_api::tenancy::{Member, Project, ProjectGroup, Role, Subject, names};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::lifetimes;

/// The sign-in timeout of a team that sets none.
pub const DEFAULT_SIGN_IN_TIMEOUT: Duration = Duration::from_hours(24);

/// A view of a Project or a ProjectGroup.
#[derive(Clone, Debug)]
pub struct Team<'a> {
    /// The kind and name.
    pub key: TeamKey,
    /// The object's metadata.
    pub metadata: &'a ObjectMeta,
    /// `spec.namespace` or its default.
    pub namespace: String,
    /// `spec.owner`.
    pub owner: Option<&'a Subject>,
    /// `spec.createdBy`.
    pub created_by: Option<&'a Subject>,
    /// `spec.members`.
    pub members: &'a [Member],
    /// `spec.signInTimeout` or its default.
    pub sign_in_timeout: Duration,
}

/// The identity of a [`Team`]. It is displayed as `Project "name"`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TeamKey {
    /// The kind.
    pub kind: TeamKind,
    /// The name.
    pub name: String,
}

/// The kind of a [`Team`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TeamKind {
    /// A Project.
    Project,
    /// A ProjectGroup.
    Group,
}

impl<'a> Team<'a> {
    /// Returns the subjects that have one of the roles. `spec.owner` has the owner role.
    pub fn subjects(&self, roles: &[Role]) -> BTreeSet<&'a Subject> {
        let members = self.members.iter().filter(|member| roles.iter().any(|role| member.has(*role)));
        let owner = if roles.contains(&Role::Owner) { self.owner } else { None };
        members.map(|member| &member.subject).chain(owner).collect()
    }

    /// Returns the subjects that create clusters, and manage only their own.
    pub fn creators(&self) -> BTreeSet<&'a Subject> {
        let is_creator = |member: &&Member| member.role_names().any(|role| role == names::CREATOR);
        self.members.iter().filter(is_creator).map(|member| &member.subject).collect()
    }

    /// Returns the names of the groups that have a role.
    pub fn groups(&self) -> BTreeSet<&'a str> {
        let subjects = self.members.iter().map(|member| &member.subject).chain(self.owner);
        subjects.filter(|subject| subject.kind == "Group").map(|subject| subject.name.as_str()).collect()
    }

    /// Returns the names of the roles that a user has, by name or through one of `groups`.
    pub fn roles_of(&self, user: &str, groups: &[String]) -> BTreeSet<&'a str> {
        let own = self.members.iter().filter(|member| member.subject.includes(user, groups));
        let mut roles: BTreeSet<&str> = own.flat_map(Member::role_names).collect();
        if self.owner.is_some_and(|owner| owner.includes(user, groups)) {
            roles.insert(Role::Owner.as_str());
        }
        roles
    }

    /// Returns a user or a group that has a role, and has not created the team.
    pub fn other_person(&self) -> Option<&'a Subject> {
        let mut subjects = self.members.iter().map(|member| &member.subject).chain(self.owner);
        subjects.find(|subject| self.is_other_person(&subject.kind, &subject.name))
    }

    pub(super) fn is_other_person(&self, kind: &str, name: &str) -> bool {
        let is_creator = self.created_by.is_some_and(|creator| creator.kind == kind && creator.name == name);
        kind != "ServiceAccount" && !is_creator
    }

    /// Returns whether the object is being deleted.
    pub fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }
}

impl<'a> From<&'a Project> for Team<'a> {
    fn from(project: &'a Project) -> Self {
        let sign_in_timeout = project.spec.sign_in_timeout.as_deref().and_then(lifetimes::parse);
        Team {
            key: TeamKind::Project.named(project.metadata.name.as_deref().unwrap_or_default()),
            metadata: &project.metadata,
            namespace: project.namespace_name(),
            owner: project.spec.owner.as_ref(),
            created_by: project.spec.created_by.as_ref(),
            members: &project.spec.members,
            sign_in_timeout: sign_in_timeout.unwrap_or(DEFAULT_SIGN_IN_TIMEOUT),
        }
    }
}

impl<'a> From<&'a ProjectGroup> for Team<'a> {
    fn from(group: &'a ProjectGroup) -> Self {
        Team {
            key: TeamKind::Group.named(group.metadata.name.as_deref().unwrap_or_default()),
            metadata: &group.metadata,
            namespace: group.namespace_name(),
            owner: group.spec.owner.as_ref(),
            created_by: group.spec.created_by.as_ref(),
            members: &group.spec.members,
            sign_in_timeout: DEFAULT_SIGN_IN_TIMEOUT,
        }
    }
}

impl TeamKey {
    /// Returns the labels of the team's namespace.
    pub(crate) fn namespace_labels(&self) -> [(&'static str, &str); 2] {
        [(names::ROLE_LABEL, self.kind.singular()), (self.kind.name_label(), &self.name)]
    }

    /// Returns why the team cannot adopt the namespace, and the fix.
    pub fn adoption_obstacle(&self, namespace: &Namespace) -> Option<String> {
        let label = |key: &str| namespace.metadata.labels.as_ref()?.get(key).map(String::as_str);
        let required = self.namespace_labels();
        required.iter().any(|(key, value)| label(key) != Some(*value)).then(|| {
            let name = namespace.metadata.name.as_deref().unwrap_or_default();
            let labels = required.map(|(key, value)| format!("{key}={value}")).join(" ");
            format!("namespace {name} already exists; to adopt it, run `kubectl label namespace {name} {labels}`")
        })
    }
}

impl fmt::Display for TeamKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {:?}", self.kind.name(), self.name)
    }
}

impl TeamKind {
    /// Both kinds.
    pub const ALL: [TeamKind; 2] = [TeamKind::Project, TeamKind::Group];

    /// Returns the key of the object with this name.
    pub fn named(self, name: &str) -> TeamKey {
        TeamKey { kind: self, name: name.to_owned() }
    }

    /// Returns the name of the kind.
    pub const fn name(self) -> &'static str {
        match self {
            TeamKind::Project => "Project",
            TeamKind::Group => "ProjectGroup",
        }
    }

    /// Returns the singular resource name.
    pub const fn singular(self) -> &'static str {
        match self {
            TeamKind::Project => "project",
            TeamKind::Group => "projectgroup",
        }
    }

    /// Returns the plural resource name.
    pub const fn plural(self) -> &'static str {
        match self {
            TeamKind::Project => "projects",
            TeamKind::Group => "projectgroups",
        }
    }

    /// Returns the required prefix of the namespace.
    pub const fn namespace_prefix(self) -> &'static str {
        match self {
            TeamKind::Project => names::PROJECT_NAMESPACE_PREFIX,
            TeamKind::Group => names::GROUP_NAMESPACE_PREFIX,
        }
    }

    /// Returns whether an object of this kind can have the namespace.
    pub fn can_have(self, namespace: &str) -> bool {
        match self {
            TeamKind::Project => names::is_project_namespace(namespace),
            TeamKind::Group => namespace.starts_with(names::GROUP_NAMESPACE_PREFIX),
        }
    }

    /// Returns the namespace label that names the object.
    pub const fn name_label(self) -> &'static str {
        match self {
            TeamKind::Project => names::PROJECT_LABEL,
            TeamKind::Group => names::GROUP_LABEL,
        }
    }

    /// Returns the roles that members can have.
    pub const fn roles(self) -> &'static [Role] {
        match self {
            TeamKind::Project => &[Role::Owner, Role::Admin, Role::Viewer, Role::Assigner, Role::UserAccessManager],
            TeamKind::Group => &[Role::Owner, Role::Admin, Role::Viewer, Role::Assigner],
        }
    }
}
