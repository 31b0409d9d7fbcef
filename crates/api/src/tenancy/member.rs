//! The members of Projects and ProjectGroups, and their roles.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(super) const MAX_MEMBERS: u32 = 500;
const MAX_ROLES: u32 = 16;
const MAX_NAME_LENGTH: u32 = 512;

/// A user, group or ServiceAccount.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Subject {
    /// `rbac.authorization.k8s.io` for users and groups. It can be omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_group: Option<String>,
    /// `User`, `Group` or `ServiceAccount`.
    #[serde(default)]
    pub kind: String,
    /// Name of the subject.
    #[serde(default)]
    #[schemars(length(max = MAX_NAME_LENGTH))]
    pub name: String,
    /// Namespace of a ServiceAccount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// A subject and its roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Member {
    /// A subject and its roles.
    #[serde(flatten)]
    pub subject: Subject,
    /// `owner`, `admin`, `viewer`, `project-group-assigner` or, in a Project, `creator` or `uam`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Additional roles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_ROLES))]
    pub roles: Vec<String>,
}

/// A role that grants permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Manages the object itself and the contents of its namespace.
    Owner,
    /// Manages the contents of the namespace.
    Admin,
    /// Reads the contents of the namespace, except Secrets.
    Viewer,
    /// Manages the members of a Project.
    UserAccessManager,
    /// Adds projects to groups and removes them.
    Assigner,
}

impl Subject {
    /// Returns whether the subject is this user, or one of these groups.
    pub fn includes(&self, user: &str, groups: &[String]) -> bool {
        match (self.kind.as_str(), &self.namespace) {
            ("User", _) => self.name == user,
            ("Group", _) => groups.contains(&self.name),
            ("ServiceAccount", Some(namespace)) => user == format!("system:serviceaccount:{namespace}:{}", self.name),
            _ => false,
        }
    }
}

impl Member {
    /// Returns `role`, followed by `roles`.
    pub fn role_names(&self) -> impl Iterator<Item = &str> {
        self.role.iter().chain(&self.roles).map(String::as_str)
    }

    /// Returns whether the member has the role.
    pub fn has(&self, role: Role) -> bool {
        self.role_names().any(|name| name == role.as_str())
    }
}

impl Role {
    /// Returns the name used in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Role::Owner => "owner",
            Role::Admin => "admin",
            Role::Viewer => "viewer",
            Role::UserAccessManager => "uam",
            Role::Assigner => "project-group-assigner",
        }
    }
}
