//! The description of a controller, and the input of its decision.

use jiff::Timestamp;

use crate::kind::Kind;
use crate::object::Object;
use crate::plan::{Plan, Write};

/// A controller that reconciles the objects of one kind.
#[derive(Debug)]
pub struct Controller {
    /// The name of its ServiceAccount in Kubernetes, such as `replicaset-controller`. Writes have that identity.
    pub name: &'static str,
    pub kind: Kind,
    /// The other kinds that the decision reads.
    pub related: &'static [Related],
    pub decide: fn(&Observed<'_>) -> Plan,
}

/// A kind that a controller reads, and the reconciles that a change of one of its objects causes.
#[derive(Clone, Copy, Debug)]
pub enum Related {
    /// A change reconciles the object's controller. If it has none, all objects in the namespace are reconciled, or
    /// for a Pod those that select it.
    Owned(Kind),
    /// A change of a Pod reconciles the objects whose [`crate::pod_selector`] matches its old or new labels.
    SelectedPods,
    /// A change reconciles all objects in the namespace, or in the cluster if the kind is cluster-scoped.
    Any(Kind),
    /// A change reconciles the object with the same name, and the decision reads no other object of this kind.
    SameName(Kind),
    /// The termination or deletion of an object reconciles those that the function names. Other changes do not.
    Released(Kind, fn(&Object) -> Vec<String>),
    /// A change reconciles nothing.
    Read(Kind),
    /// Like `Read`, but only if the function accepts the reconciled object.
    ReadIf(Kind, fn(&Object) -> bool),
}

impl Related {
    pub fn kind(self) -> Kind {
        match self {
            Related::SelectedPods => Kind::Pod,
            Related::Owned(kind)
            | Related::Any(kind)
            | Related::SameName(kind)
            | Related::Released(kind, _)
            | Related::ReadIf(kind, _)
            | Related::Read(kind) => kind,
        }
    }
}

/// The input of a decision. It includes every earlier write, so controllers need no expectations.
#[derive(Clone, Copy)]
pub struct Observed<'a> {
    /// The object to reconcile. A deleted object is not reconciled.
    pub object: &'a Object,
    pub related: &'a dyn Inputs,
    pub now: Timestamp,
    /// Whether the cluster sleeps until a visit. No Pod can become ready, so rollouts do not wait for that.
    pub awaits_visit: bool,
    /// The write that was just rejected. After a rejection, the decision runs once more, and only its status and its
    /// Events are applied.
    pub failure: Option<&'a Failure>,
}

/// The objects of the related kinds. Namespaced ones are those in the reconciled object's namespace.
///
/// An object takes memory only if the decision asks for it. Past a limit, the results are incomplete, and the caller of
/// the decision discards its plan.
pub trait Inputs {
    /// Returns the objects whose [`Object::summary`] is needed, sorted by name.
    fn select(&self, kind: Kind, is_needed: &dyn Fn(&Object) -> bool) -> Vec<&Object>;

    fn get(&self, kind: Kind, name: &str) -> Option<&Object>;

    /// Returns whether the decision may use `bytes` more. It must ask if it copies a part of its inputs many times.
    fn reserve(&self, bytes: usize) -> bool;
}

impl<'a> Observed<'a> {
    /// See [`Inputs::select`].
    pub fn select(&self, kind: Kind, is_needed: impl Fn(&Object) -> bool) -> Vec<&'a Object> {
        self.related.select(kind, &is_needed)
    }

    /// Returns one object of a related kind.
    pub fn get(&self, kind: Kind, name: &str) -> Option<&'a Object> {
        self.related.get(kind, name)
    }
}

/// A write that the API server rejected for another reason than a concurrent change.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Its object may have only a name.
    pub write: Write,
    /// The API server's message.
    pub message: String,
}
