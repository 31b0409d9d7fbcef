//! The inputs and outputs that the admission rules of all areas share.

use std::collections::BTreeSet;

use allotment_machinery::field::FieldError;
use allotment_machinery::json::Value;
use k8s_openapi::jiff::Timestamp;

/// A write under admission. Its JSON values preserve the original text of numbers.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    /// The operation.
    pub operation: Operation,
    /// Kind of the object.
    pub kind: &'a str,
    /// The subresource written; empty for the object itself.
    pub subresource: &'a str,
    /// Namespace; empty for cluster-scoped objects.
    pub namespace: &'a str,
    /// Name; empty on a create with `generateName`.
    pub name: &'a str,
    /// The object as it would be stored; null on delete.
    pub object: &'a Value,
    /// The object as it is stored; null on create.
    pub old: &'a Value,
    /// The authenticated user.
    pub caller: &'a Caller,
    /// The time of admission.
    pub now: Timestamp,
}

/// A stage of admission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Runs before schema validation and may change the object.
    Mutate,
    /// Runs on the final object and may reject it.
    Validate,
    /// Runs after validation and adds derived fields, such as a status. Embedded mode only.
    Complete,
}

/// The operation of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Creates the object.
    Create,
    /// Updates or patches the object.
    Update,
    /// Deletes the object.
    Delete,
}

/// The authenticated user of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// User name.
    pub username: String,
    /// UID; empty if the authenticator provides none.
    pub uid: String,
    /// Groups.
    pub groups: Vec<String>,
}

impl Caller {
    /// Returns whether the caller is in `system:masters`, which bypasses authorization.
    pub(crate) fn is_administrator(&self) -> bool {
        self.groups.iter().any(|group| group == "system:masters")
    }
}

/// The identities that admission treats as the platform.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// User names of the platform's own identities: its controllers and providers, such as
    /// `system:serviceaccount:allot-system:allot-controllers`. The group `system:masters` always counts.
    pub platform_users: BTreeSet<String>,
}

impl Config {
    /// Returns whether the caller is one of the platform's own identities. Administrators are not.
    pub fn is_own(&self, caller: &Caller) -> bool {
        self.platform_users.contains(&caller.username)
    }

    /// Returns whether the caller is the platform or an administrator.
    pub fn is_platform(&self, caller: &Caller) -> bool {
        self.is_own(caller) || caller.is_administrator()
    }
}

/// The reason for rejecting a write.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    /// Invalid fields: 422, reason `Invalid`, one cause per field.
    #[error("{} is invalid", .0.first().map(ToString::to_string).unwrap_or_default())]
    Invalid(Vec<FieldError>),
    /// The caller may not do this: 403, reason `Forbidden`.
    #[error("{0}")]
    Forbidden(String),
}
