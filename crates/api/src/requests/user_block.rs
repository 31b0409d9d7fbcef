//! UserBlock: ends one person's access to a namespace, or to the whole platform.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The person who is blocked.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "UserBlock",
    namespaced,
    derive = "PartialEq",
    doc = "A UserBlock ends a person's access to the team that has its namespace, whatever their groups. In the \
           namespace `allot-system`, it ends their access to the whole platform. Delete it to lift the block.",
    printcolumn(name = "User", type_ = "string", json_path = ".spec.user"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
pub struct UserBlockSpec {
    /// The user's name, as `allot whoami` shows it. The object's name is derived from it: `user-`, and the first 20
    /// hexadecimal digits of its SHA-256 digest.
    #[schemars(length(min = 1, max = 512))]
    pub user: String,
    /// The only groups that the user can have at the issuer. By default, they can have any. An external API server
    /// cannot refuse one user's reads, so there the people who have signed in replace these groups in a team's roles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 500))]
    pub groups: Vec<String>,
}

impl UserBlockSpec {
    /// Creates the spec that blocks a user.
    pub fn new(user: impl Into<String>, groups: Vec<String>) -> Self {
        UserBlockSpec { user: user.into(), groups }
    }
}
