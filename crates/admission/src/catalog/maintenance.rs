//! The defaults, errors and warnings of a Shoot's maintenance.
//!
//! Earlier releases stored Shoots without defaults, and stored the operation `maintain` without effect. Admission marks
//! the Shoots and the operations that it sees as new, so that the stored ones start no update.

use allotment_api::catalog::{MAINTENANCE_DEFAULTS, MAINTENANCE_REQUESTED, OPERATION_ANNOTATION, ShootSpec};
use allotment_api::names::CLUSTER_UID;
use allotment_core::catalog::maintenance::{Automation, Settings, Window, lists_maintain, other_operations};
use allotment_fields::Fields as _;
use allotment_machinery::field::FieldError;
use allotment_machinery::json::{Map, Value};

use super::context::{RequestContext, Specs};
use crate::{Operation, Write};

const ANNOTATIONS: &str = "metadata.annotations";
/// Gardener's annotation for the operations that wait for the next maintenance window.
const DEFERRED_OPERATION: &str = "maintenance.gardener.cloud/operation";

/// The mutations of a Shoot's maintenance.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct MaintenanceChanges {
    /// Whether to add the annotation that enables the defaults.
    marks_defaults: bool,
    /// Whether the operation must be confirmed, if its annotation must change.
    confirmation: Option<bool>,
    window: Option<Value>,
    updates_kubernetes: Option<bool>,
    updates_images: Option<bool>,
}

impl MaintenanceChanges {
    pub(super) fn of(write: &Write<'_>) -> Self {
        let mut changes = MaintenanceChanges::default();
        let is_confirmed = is_operation_confirmed(write);
        if write.object.entry(ANNOTATIONS, MAINTENANCE_REQUESTED) != is_confirmed.then_some("true") {
            changes.confirmation = Some(is_confirmed);
        }
        if has_defaults(write) {
            changes.marks_defaults = !is_marked(write.object, MAINTENANCE_DEFAULTS);
            changes.add_defaults(write);
        }
        changes
    }

    /// Follows `SetDefaults_Shoot` and `SetDefaults_Maintenance` in Gardener, except that an update keeps the window and
    /// the refusals that it omits. An incomplete manifest would otherwise start an update that its owner has ruled out.
    fn add_defaults(&mut self, write: &Write<'_>) {
        let maintenance = write.object.field("spec.maintenance");
        let updates = maintenance.field("autoUpdate");
        // Validation rejects a value of the wrong type, which a default would overwrite.
        if [maintenance, updates].iter().any(|value| !value.is_null() && value.as_object().is_none()) {
            return;
        }
        if !maintenance.has("timeWindow") {
            self.window = Some(stored_or_default_window(write));
        }
        let stored = write.old.field("spec.maintenance.autoUpdate");
        let was_refused = |field: &str| *stored.field(field) == Value::Bool(false);
        // In Gardener, this field is false if `autoUpdate` is present without it.
        if !updates.has("kubernetesVersion") {
            self.updates_kubernetes = Some(updates.is_null() && !was_refused("kubernetesVersion"));
        }
        if !updates.has("machineImageVersion") && has_workers(write.object) {
            self.updates_images = Some(!was_refused("machineImageVersion"));
        }
    }

    pub(super) fn apply(&self, object: &mut Value) {
        if self.marks_defaults {
            object.set_entry(ANNOTATIONS, MAINTENANCE_DEFAULTS, "true");
        }
        match self.confirmation {
            Some(true) => object.set_entry(ANNOTATIONS, MAINTENANCE_REQUESTED, "true"),
            Some(false) => {
                if let Some(annotations) = object.field_mut(ANNOTATIONS).as_object_mut() {
                    annotations.remove(MAINTENANCE_REQUESTED);
                }
            }
            None => {}
        }
        // Schema validation rejects a spec of the wrong type.
        if object.get("spec").and_then(Value::as_object).is_none() {
            return;
        }
        if let Some(window) = &self.window {
            object.set("spec.maintenance.timeWindow", window.clone());
        }
        if let Some(value) = self.updates_kubernetes {
            object.set("spec.maintenance.autoUpdate.kubernetesVersion", value);
        }
        if let Some(value) = self.updates_images {
            object.set("spec.maintenance.autoUpdate.machineImageVersion", value);
        }
    }
}

fn stored_or_default_window(write: &Write<'_>) -> Value {
    let stored = write.old.field("spec.maintenance.timeWindow");
    if !stored.is_null() {
        return stored.clone();
    }
    let name = match write.object.text("metadata.name") {
        "" => write.object.text("metadata.generateName"),
        name => name,
    };
    let default = Window::default_for(write.namespace, name);
    let mut window = Value::Object(Map::new());
    window.set("begin", default.begin().as_str());
    window.set("end", default.end().as_str());
    window
}

/// Returns whether a write changes an annotation that lists operations.
pub(super) fn changes_operations(write: &Write<'_>) -> bool {
    [OPERATION_ANNOTATION, DEFERRED_OPERATION].iter().any(|name| new_annotation(write, name).is_some())
}

/// Returns the errors in `spec.maintenance` that deny the write.
pub(super) fn check(request: &RequestContext<'_>, specs: &Specs<ShootSpec>) -> Vec<FieldError> {
    if tolerates_errors(request) {
        return Vec::new();
    }
    let stored = specs.old.as_ref().map(Settings::of).unwrap_or_default();
    let is_new = |error: &&FieldError| stored.errors().all(|known| known != *error);
    Settings::of(&specs.new).errors().filter(is_new).cloned().collect()
}

/// Returns a warning for each error that [`check`] tolerates in a new Shoot.
pub(super) fn tolerated_errors(request: &RequestContext<'_>, specs: &Specs<ShootSpec>) -> Vec<String> {
    if !tolerates_errors(request) {
        return Vec::new();
    }
    Settings::of(&specs.new).errors().map(ToString::to_string).collect()
}

/// Returns whether a new Shoot comes from settings that an earlier release may have stored: an export, or the template
/// of a ProviderConfig. The Shoot then reports its errors in a condition.
fn tolerates_errors(request: &RequestContext<'_>) -> bool {
    let object = request.write.object;
    if request.write.operation != Operation::Create {
        return false;
    }
    // Validation runs after the API server has reset the fields of an export, but only an export lacks the mark.
    let is_imported = !is_marked(object, MAINTENANCE_DEFAULTS) && !is_templated(object);
    is_imported || (request.platform && is_templated(object))
}

/// Returns a warning for each new setting or operation without effect. `automation` is `None` without a usable profile.
pub(super) fn warnings(write: &Write<'_>, automation: Option<Automation>) -> Vec<String> {
    let mut warnings = operation_warnings(write, automation);
    let mut warn = |field: &str, cause: &str| {
        if is_new_setting(write, field) {
            warnings.push(format!("spec.maintenance.{field}: no effect{cause}"));
        }
    };
    warn("autoRotation", ", because the maintenance rotates no credentials");
    warn("confineSpecUpdateRollout", ", because every change of the spec applies at once");
    let Some(automation) = automation else { return warnings };
    if !automation.kubernetes {
        warn("autoUpdate.kubernetesVersion", &format!(" until {}", Automation::KUBERNETES_FIX));
    }
    if !has_workers(write.object) {
        warn("autoUpdate.machineImageVersion", ", because the Shoot has no worker pools");
    } else if !automation.images {
        warn("autoUpdate.machineImageVersion", &format!(" until {}", Automation::IMAGES_FIX));
    }
    if !automation.is_on() {
        warn("timeWindow", &format!(" until {}", any_fix()));
    }
    warnings
}

fn operation_warnings(write: &Write<'_>, automation: Option<Automation>) -> Vec<String> {
    let mut warnings = Vec::new();
    if new_annotation(write, DEFERRED_OPERATION).is_some() {
        warnings.push(format!(
            "{ANNOTATIONS}[{DEFERRED_OPERATION}]: no effect, because the maintenance runs no operations"
        ));
    }
    let Some(operations) = new_annotation(write, OPERATION_ANNOTATION) else { return warnings };
    let path = format!("{ANNOTATIONS}[{OPERATION_ANNOTATION}]");
    if let Some(others) = other_operations(operations) {
        warnings.push(format!("{path}: {others:?} has no effect, because the platform performs only maintain"));
    }
    if !lists_maintain(operations) {
        return warnings;
    }
    let cause = match automation {
        _ if !is_marked(write.object, MAINTENANCE_REQUESTED) => {
            "has no effect, because it comes from an export or an earlier release; remove it, and add it again"
                .to_owned()
        }
        _ if write.old.has("metadata.deletionTimestamp") => "has no effect on a Shoot that is being deleted".to_owned(),
        None => "waits until the Shoot's profile is repaired".to_owned(),
        Some(automation) if !automation.is_on() => format!("has no effect until {}", any_fix()),
        Some(_) => return warnings,
    };
    warnings.push(format!("{path}: maintain {cause}"));
    warnings
}

fn any_fix() -> String {
    format!("{}, or its spec.automaticImageUpdates", Automation::KUBERNETES_FIX)
}

/// Returns whether the caller, and not a default, has given a field of `spec.maintenance` a new value other than false.
fn is_new_setting(write: &Write<'_>, field: &str) -> bool {
    let value = write.object.field("spec.maintenance").field(field);
    let asks_for_nothing = [Value::Null, Value::Bool(false), Value::Object(Map::new())].contains(value);
    if asks_for_nothing || value == write.old.field("spec.maintenance").field(field) {
        return false;
    }
    if !is_marked(write.object, MAINTENANCE_DEFAULTS) {
        return true;
    }
    // The API server records the field managers before admission, so a default has none.
    let owned = format!("fieldsV1.f:spec.f:maintenance.f:{}", field.replace('.', ".f:"));
    write.object.list("metadata.managedFields").iter().any(|manager| manager.has(&owned))
}

/// Returns whether the Shoot gets Gardener's defaults.
fn has_defaults(write: &Write<'_>) -> bool {
    if is_marked(write.object, MAINTENANCE_DEFAULTS) || is_marked(write.old, MAINTENANCE_DEFAULTS) {
        return true;
    }
    // The version of a provider's Shoot follows its Cluster, unless the template asks for more.
    write.operation == Operation::Create && !is_exported(write.object) && !is_templated(write.object)
}

/// Returns whether the Shoot has the operation `maintain`, and this or an earlier write has asked for it.
fn is_operation_confirmed(write: &Write<'_>) -> bool {
    let has_operation = |object: &Value| object.entry(ANNOTATIONS, OPERATION_ANNOTATION).is_some_and(lists_maintain);
    if !has_operation(write.object) {
        return false;
    }
    if write.operation == Operation::Create {
        return !is_exported(write.object);
    }
    !has_operation(write.old) || is_marked(write.old, MAINTENANCE_REQUESTED)
}

/// Returns whether a new object was stored before. The API server resets these fields only after mutating admission.
fn is_exported(object: &Value) -> bool {
    let has_generation = object.int("metadata.generation").is_some_and(|generation| generation > 0);
    has_generation || !object.list("status.conditions").is_empty()
}

fn is_templated(object: &Value) -> bool {
    object.entry("metadata.labels", CLUSTER_UID).is_some()
}

fn has_workers(object: &Value) -> bool {
    !object.list("spec.provider.workers").is_empty()
}

fn is_marked(object: &Value, annotation: &str) -> bool {
    object.entry(ANNOTATIONS, annotation) == Some("true")
}

/// Returns the value of an annotation that the write adds or changes.
fn new_annotation<'a>(write: &Write<'a>, name: &str) -> Option<&'a str> {
    let value = write.object.entry(ANNOTATIONS, name)?;
    (write.old.entry(ANNOTATIONS, name) != Some(value)).then_some(value)
}
