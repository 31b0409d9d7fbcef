//! The person or group that an AccessRequest is for.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A user or a group of the platform API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccessSubject {
    /// `User` or `Group`.
    pub kind: SubjectKind,
    /// The name, as `allot whoami` shows it.
    #[schemars(length(min = 1, max = 512))]
    pub name: String,
}

/// The kind of a subject: `User` or `Group`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SubjectKind {
    /// One person.
    User,
    /// Everybody whose login has the group.
    Group,
}

impl SubjectKind {
    /// Returns the string used in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            SubjectKind::User => "User",
            SubjectKind::Group => "Group",
        }
    }
}

impl AccessSubject {
    /// Creates a subject.
    pub fn new(kind: SubjectKind, name: impl Into<String>) -> Self {
        AccessSubject { kind, name: name.into() }
    }

    /// Returns whether the subject is this user, or one of these groups.
    pub fn includes(&self, user: &str, groups: &[String]) -> bool {
        match self.kind {
            SubjectKind::User => self.name == user,
            SubjectKind::Group => groups.contains(&self.name),
        }
    }
}

impl std::fmt::Display for AccessSubject {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            formatter,
            "{} {}",
            self.kind.as_str().to_lowercase(),
            allotment_machinery::printable::sanitize(&self.name)
        )
    }
}
