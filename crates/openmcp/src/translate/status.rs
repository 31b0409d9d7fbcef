//! The conditions and the status of OpenMCP's objects.

use allotment_core::metadata::whole_seconds;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::plan::{Action, Input, Rejection, Step, ensure_field};
use crate::types::{Kind, TENANT, items};

/// The cause of a condition that is `False`.
#[derive(Clone, Debug)]
pub(super) struct Problem {
    pub(super) reason: String,
    pub(super) message: String,
    /// Whether the same request would fail again. An AccessRequest is then denied.
    pub(super) is_denial: bool,
}

impl Problem {
    pub(super) fn new(reason: &str, message: String) -> Self {
        Problem { reason: reason.to_owned(), message, is_denial: false }
    }

    pub(super) fn denial(reason: &str, message: String) -> Self {
        Problem { is_denial: true, ..Problem::new(reason, message) }
    }

    pub(super) fn not_mapped(namespace: &str) -> Self {
        let message = format!(
            "the provider does not serve namespace {namespace:?}; ask an operator to pass \
             --openmcp-namespace {namespace}=TO together with the existing mappings"
        );
        Problem::new("NamespaceNotMapped", message)
    }

    pub(super) fn rejected(Rejection { write, code, message }: &Rejection) -> Self {
        let fix = match code {
            403 if write.kind != Kind::Secret => {
                format!("; the provider has the permissions and limits of user {TENANT} in that namespace")
            }
            404 => "; ask an operator to create the namespace".to_owned(),
            409 => "; delete that object".to_owned(),
            _ => String::new(),
        };
        let message = format!("cannot write {} {}: {message}{fix}", write.kind.name(), write.key);
        // After a rejected update, the earlier permissions must not stay in effect.
        let is_denial = matches!(code, 400 | 422) || matches!(write.action, Action::Patch(_));
        Problem { is_denial, ..Problem::new("Rejected", message) }
    }
}

/// The provider's part of a status.
pub(super) struct Report<'a> {
    pub(super) phase: &'a str,
    /// The cause of `Ready=False`.
    pub(super) ready: Option<Problem>,
    /// The cause of `SpecApplied=False`.
    pub(super) applied: Option<Problem>,
    /// The kind's own field, which is removed if it is null.
    pub(super) field: (&'a str, Value),
}

/// Writes the status, and keeps the conditions of other controllers.
pub(super) fn ensure_status(input: &Input<'_>, kind: Kind, object: &DynamicObject, report: Report<'_>) -> Step {
    let mut status = object.data["status"].as_object().cloned().unwrap_or_default();
    let mut conditions = items(&object.data["status"]["conditions"]).to_vec();
    let generation = object.metadata.generation.unwrap_or_default();
    for (type_, problem) in [("Ready", report.ready), ("SpecApplied", report.applied)] {
        let (state, reason, message) = match &problem {
            Some(problem) => ("False", problem.reason.as_str(), problem.message.as_str()),
            None => ("True", type_, ""),
        };
        let mut condition = json!({
            "type": type_, "status": state, "reason": reason, "message": message, "observedGeneration": generation,
            "lastTransitionTime": whole_seconds(input.now).to_string(),
        });
        match conditions.iter_mut().find(|old| old["type"] == type_) {
            Some(old) => {
                if old["status"] == state {
                    condition["lastTransitionTime"] = old["lastTransitionTime"].take();
                }
                *old = condition;
            }
            None => conditions.push(condition),
        }
    }
    let (phase, generation) = (("phase", report.phase.into()), ("observedGeneration", generation.into()));
    for (field, value) in [phase, generation, ("conditions", conditions.into()), report.field] {
        _ = if value.is_null() { status.remove(field) } else { status.insert(field.to_owned(), value) };
    }
    ensure_field(kind, object, "status", &status.into())
}
