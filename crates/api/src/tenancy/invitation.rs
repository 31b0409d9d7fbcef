//! The invitations of a Project, for members who have no other login.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An invitation, and the login that it has led to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Invitation {
    /// The member, whose name has the form `invited:PROJECT:NAME`.
    #[schemars(length(max = 256))]
    pub user: String,
    /// SHA-256 digest of the code, in lowercase hexadecimal. A code is `PROJECT.` and 64 random hexadecimal digits.
    #[schemars(regex(pattern = "^[0-9a-f]{64}$"))]
    pub code_digest: String,
    /// Time until which the code can be used. It defaults to 3 days from now, and can be at most 30 days away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// The inviter. Admission sets it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub invited_by: String,
    /// `Pending`, `Accepted` or `Ended`. The platform sets it.
    #[serde(default)]
    pub state: InvitationState,
    /// SHA-256 digest of the login's secret, while the state is `Accepted`. The platform sets it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 64))]
    pub login_digest: String,
}

/// Whether the code is unused (`Pending`), has led to a login (`Accepted`), or that login is over (`Ended`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum InvitationState {
    /// Nobody has used the code.
    #[default]
    Pending,
    /// The code has led to a login.
    Accepted,
    /// The user has logged out or was removed. The entry keeps others from taking the name.
    Ended,
}

impl Invitation {
    /// Creates a pending invitation.
    pub fn new(user: String, code_digest: String, expires_at: Option<Time>) -> Self {
        Invitation { user, code_digest, expires_at, ..Invitation::default() }
    }

    /// Returns the name of the ServiceAccount through which the login authenticates.
    pub fn account(&self, project: &str) -> String {
        format!("{project}.{:.20}", self.code_digest)
    }

    /// Ends the login.
    pub fn end(&mut self) {
        (self.state, self.login_digest) = (InvitationState::Ended, String::new());
    }
}
