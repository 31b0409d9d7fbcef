//! The check for objects on an API server that can store them without the platform's admission.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use allotment_api::catalog::{CachedProfile, Shoot, Stored};
use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;
use allotment_api::requests::AccessRequest;
use allotment_core::bypass::bypass_message;
use allotment_core::catalog::PrivateKind;
use allotment_core::nodes::NodeProblem;
use allotment_core::placement::ShootEntry;
use allotment_core::snapshots::signatures::SigningKey;
use kube::ResourceExt as _;
use serde::Serialize;
use serde_json::{Value, json};

/// A check for objects on an API server that can store objects without the platform's admission.
pub trait AdmissionCheck: std::fmt::Debug + Send + Sync {
    /// Returns whether admission has seen the request's current spec.
    fn was_admitted(&self, request: &AccessRequest) -> bool;

    /// Returns whether admission has seen the protected fields of an object of another kind.
    fn was_object_admitted(&self, resource: &str, object: &Value) -> bool;

    /// Returns whether `signature` is admission's signature of `message`, or none is required.
    fn has_signed(&self, message: &str, signature: &str) -> bool;

    /// Returns admission's signature of `message`, if the platform has a key.
    fn sign(&self, message: &str) -> Option<String>;

    /// Returns a value that changes whenever the result for an unchanged object can change.
    fn revision(&self) -> Option<i64>;
}

/// An optional [`AdmissionCheck`]. Without one, every object is trusted. So is an absent object.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trust(pub(crate) Option<Arc<dyn AdmissionCheck>>);

impl Trust {
    pub(crate) fn admits(&self, resource: &str, object: Option<&impl Serialize>) -> bool {
        self.0.as_ref().zip(object).is_none_or(|(check, object)| check.was_object_admitted(resource, &json!(object)))
    }

    pub(crate) fn admits_shoot(&self, shoot: &Shoot) -> bool {
        self.admits("shoots", Some(shoot))
    }

    /// Fails for a local pool that admission has not signed.
    pub(crate) fn check_pool(&self, pool: &NodePool) -> Result<(), NodeProblem> {
        if self.admits("nodepools", Some(pool)) {
            return Ok(());
        }
        let cause = bypass_message(&format!("the spec of NodePool {}", pool.name_any()));
        Err(NodeProblem::new(NodeReason::AdmissionBypassed, format!("no node is added or changed, because {cause}")))
    }

    pub(crate) fn admits_profile(&self, profile: &CachedProfile) -> bool {
        let object = || json!({"metadata": profile.metadata, "spec": profile.spec});
        self.0
            .as_ref()
            .is_none_or(|check| check.was_object_admitted(PrivateKind::of(&profile.spec).resource(), &object()))
    }

    /// Converts a Shoot for placement. The platform never acts on an undecodable one, so that needs no check.
    pub(crate) fn shoot_entry(&self, shoot: Stored<Shoot>) -> ShootEntry {
        match shoot {
            Stored::Read(shoot) if !self.admits_shoot(&shoot) => ShootEntry::from(shoot).held(),
            shoot => shoot.into(),
        }
    }

    pub(crate) fn revision(&self) -> Option<i64> {
        self.0.as_ref()?.revision()
    }
}

/// The key of an [`AdmissionCheck`] for the scheduler, which only reads it.
#[derive(Debug)]
pub(crate) struct SchedulerKey(AssertUnwindSafe<Arc<dyn AdmissionCheck>>);

impl SchedulerKey {
    pub(crate) fn new(check: Arc<dyn AdmissionCheck>) -> Self {
        SchedulerKey(AssertUnwindSafe(check))
    }
}

impl SigningKey for SchedulerKey {
    fn sign(&self, message: &str) -> Option<String> {
        self.0.sign(message)
    }

    fn verify(&self, message: &str, signature: &str) -> bool {
        self.0.has_signed(message, signature)
    }
}
