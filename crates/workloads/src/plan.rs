//! The result of a decision.

use allotment_machinery::json::Value;
use jiff::Timestamp;

use crate::kind::Kind;
use crate::object::Object;

/// The changes for one reconcile. A plan for an object that has converged is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The writes, in order. Adjacent ones with the same action and kind may run concurrently. A failure skips the rest.
    pub writes: Vec<Write>,
    /// The object's new status, which is written last, and only if it differs.
    pub status: Option<Value>,
    /// The Events to record about the object.
    pub events: Vec<Event>,
    /// The time of the next reconcile if nothing changes.
    pub requeue_at: Option<Timestamp>,
}

/// One request to the API server, in the namespace of the reconciled object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub kind: Kind,
    pub action: Action,
    /// The Event to record about the reconciled object after a success. [`Event::NAME`] in its message stands for the
    /// name of the written object, which the server may have generated.
    pub event: Option<Event>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Creates an object. It needs no `apiVersion`, `kind` or namespace.
    Create(Value),
    /// Replaces an object, unless it has changed since its `resourceVersion`.
    Update(Value),
    /// Replaces an object's status, on the same condition.
    UpdateStatus(Value),
    /// Deletes the object with this UID, and its dependents in the background.
    Delete(Object),
}

/// A Kubernetes Event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub is_warning: bool,
    pub reason: &'static str,
    pub message: String,
}

impl Action {
    /// Returns the object to write or delete.
    pub fn object(&self) -> &Value {
        match self {
            Action::Create(object) | Action::Update(object) | Action::UpdateStatus(object) => object,
            Action::Delete(object) => object,
        }
    }
}

impl Write {
    pub fn new(kind: Kind, action: Action) -> Self {
        Write { kind, action, event: None }
    }

    #[must_use]
    pub(crate) fn with_event(self, event: Event) -> Self {
        Write { event: Some(event), ..self }
    }
}

impl Event {
    /// The placeholder in [`Write::event`].
    pub const NAME: &str = "{name}";

    pub fn normal(reason: &'static str, message: impl Into<String>) -> Self {
        Event { is_warning: false, reason, message: message.into() }
    }

    pub fn warning(reason: &'static str, message: impl Into<String>) -> Self {
        Event { is_warning: true, reason, message: message.into() }
    }
}
