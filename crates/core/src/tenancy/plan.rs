//! The writes that tenancy decisions plan.

use allotment_api::reasons::{ConditionType, TenancyReason};
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use crate::conditions::DesiredCondition;
use crate::write::{ObjectKey, merge_diff};

/// Maximum number of names in a condition's message.
pub(super) const MAX_MESSAGE_NAMES: usize = 5;

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The kind of the object.
    pub resource: Resource,
    /// The object's namespace and name.
    pub key: ObjectKey,
    /// The change.
    pub action: Action,
    /// A fact to confirm with the API server first, because the write cannot be undone.
    pub precondition: Option<Precondition>,
    /// The earliest time for the write.
    pub not_before: Option<Timestamp>,
    /// An Event to emit first.
    pub event: Option<JoinEvent>,
}

/// A kind that the tenancy controllers write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    Project,
    ProjectGroup,
    SeedBinding,
    Seed,
    Namespace,
    ClusterRole,
    ClusterRoleBinding,
    RoleBinding,
}

/// A change to an object. Bodies are JSON text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Creates the object, and fails if it exists.
    Create(String),
    /// Applies the object, whether or not it exists.
    Apply(String),
    /// Sends a conditional merge patch.
    Patch(String),
    /// Sends a conditional merge patch of the status.
    PatchStatus(String),
    /// Deletes the object with this UID.
    Delete(String),
}

/// An absence that a stale cache could report wrongly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// The namespace has no Shoots.
    NoShoots(String),
    /// No Project has one of these pairs of name and UID.
    ProjectsGone(Vec<(String, String)>),
}

/// An Event that names a project to which a shared object now applies.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinEvent {
    /// The original in the group's namespace.
    pub object: ObjectReference,
    /// The Event's message.
    pub message: String,
}

impl Plan {
    pub(super) fn new(resource: Resource, metadata: &ObjectMeta, action: Action) -> Self {
        Plan { resource, key: ObjectKey::of(metadata), action, precondition: None, not_before: None, event: None }
    }

    pub(super) fn delete(resource: Resource, metadata: &ObjectMeta) -> Self {
        Plan::new(resource, metadata, Action::Delete(metadata.uid.clone().unwrap_or_default()))
    }

    pub(super) fn patch(resource: Resource, metadata: &ObjectMeta, patch: Value) -> Self {
        Plan::new(resource, metadata, Action::Patch(conditional(metadata, patch)))
    }

    /// Plans a status update, unless the status is unchanged.
    pub(super) fn status<S>(resource: Resource, metadata: &ObjectMeta, old: Option<&S>, new: &S) -> Option<Self>
    where
        S: PartialEq + Serialize,
    {
        if old == Some(new) {
            return None;
        }
        let patch = merge_diff(&json!({"status": old}), &json!({"status": new}))?;
        Some(Plan::new(resource, metadata, Action::PatchStatus(conditional(metadata, patch))))
    }
}

/// Returns a `Ready` condition, which is true only for the reason `Reconciled`.
pub(super) fn ready(reason: TenancyReason, message: impl Into<String>) -> DesiredCondition {
    DesiredCondition::new(ConditionType::Ready, reason == TenancyReason::Reconciled, reason.as_str(), message)
}

/// Returns a condition of a type that is present only while it is true.
pub(super) fn problem(kind: ConditionType, reason: TenancyReason, message: String) -> DesiredCondition {
    DesiredCondition::new(kind, true, reason.as_str(), message)
}

fn conditional(metadata: &ObjectMeta, mut patch: Value) -> String {
    patch["metadata"]["uid"] = json!(metadata.uid);
    patch["metadata"]["resourceVersion"] = json!(metadata.resource_version);
    patch.to_string()
}
