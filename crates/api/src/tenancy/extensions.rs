//! The fields that were added to Project (docs/adr/api-fields.md#folding).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Project, ProjectSpec, ProjectStatus, TeamQuota};
use crate::folding::folding;

const MAX_INVITATIONS: u32 = 1000;

/// The later fields of a Project's spec.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ProjectExtensions {
    /// Limits for all clusters of the team together. A change requires the verb `modify-spec-quota`. Lowering a limit
    /// stops nothing that exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<TeamQuota>,
    /// The invitations of members who have no other login. A write can only add entries, and removing a member ends
    /// that member's entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_INVITATIONS))]
    pub invitations: Vec<Invitation>,
    /// The Purpose of the team's ClusterRequests that name none. Only an operator can change it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub default_purpose: Option<String>,
    /// Time after a person's last sign-in at which their tokens in the team's clusters are suspended, as a Go duration.
    /// With strict defaults, it defaults to `24h`. It does not apply to invited users.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub sign_in_timeout: Option<String>,
}

/// An invitation, and the login that it has led to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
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
#[non_exhaustive]
pub enum InvitationState {
    /// Nobody has used the code.
    #[default]
    Pending,
    /// The code has led to a login.
    Accepted,
    /// The user has logged out or was removed. The entry keeps others from taking the name.
    Ended,
}

/// The later fields of a Project's status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ProjectStatusExtensions {
    /// What counts against `spec.quota`. It is unset if the team has neither a quota nor Pods or claims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<TeamQuota>,
}

/// The complete spec of a Project.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "core.gardener.cloud", version = "v1beta1", kind = "Project")]
#[kube(root = "ExtendedProject", status = "ExtendedProjectStatus")]
#[kube(attr = "non_exhaustive", derive = "PartialEq", doc = "A Project with all its fields.")]
#[non_exhaustive]
pub struct ExtendedProjectSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: ProjectSpec,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: ProjectExtensions,
}

/// The complete status of a Project.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ExtendedProjectStatus {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: ProjectStatus,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: ProjectStatusExtensions,
}

folding! {
    ExtendedProject => Project,
    spec: ExtendedProjectSpec(ProjectSpec, ProjectExtensions),
    status: ExtendedProjectStatus(ProjectStatusExtensions),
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
