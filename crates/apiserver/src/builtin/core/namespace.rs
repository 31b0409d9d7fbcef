//! The Namespace strategy: finalizers, phase and name label. The namespace controller deletes the contents of a
//! terminating namespace.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::{metadata_mut, metadata_str};
use allotment_machinery::{json, names};
use jiff::Timestamp;

use crate::builtin::print::cells;
use crate::builtin::rules::Errors;
use crate::registry::{MetadataChecks, NameRule, Operation, Strategy};

/// The label that carries a namespace's name.
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// The finalizer added to every new namespace. It is removed once a terminating namespace is empty.
pub(crate) const FINALIZER: &str = "kubernetes";

/// Namespaces that cannot be deleted.
const PROTECTED: [&str; 3] = ["default", "kube-public", "kube-system"];

#[derive(Debug)]
pub(crate) struct Namespace;

fn finalizers(object: &Map) -> &[Value] {
    object.get("spec").and_then(|spec| spec.get("finalizers")).and_then(Value::as_array).unwrap_or_default()
}

fn restore_field(object: &mut Map, old: &Map, field: &str) {
    match old.get(field) {
        Some(value) => object.insert(field, value.clone()),
        None => object.remove(field),
    };
}

impl Strategy for Namespace {
    fn metadata_checks(&self) -> MetadataChecks {
        MetadataChecks { change: 1, whole: 1, core: true }
    }

    fn name_rule(&self) -> NameRule {
        NameRule::Label
    }

    fn default(&self, object: &mut Map) {
        self.canonicalise(object);
        if let Some(status) = object.object_mut("status") {
            status.get_or_insert_with("phase", || Value::from("Active"));
        }
    }

    fn prepare(&self, operation: Operation<'_>, object: &mut Map) {
        match operation {
            Operation::Create => {
                object.insert("status", json!({"phase": "Active"}));
                if !finalizers(object).iter().any(|name| name.as_str() == Some(FINALIZER))
                    && let Some(spec) = object.object_mut("spec")
                {
                    let list = spec.get_or_insert_with("finalizers", || Value::Array(Vec::new()));
                    if let Some(list) = list.as_array_mut() {
                        list.push(Value::from(FINALIZER));
                    }
                }
            }
            Operation::Update { old, subresource: "finalize" } => restore_field(object, old, "status"),
            Operation::Update { old, subresource: "status" } => restore_field(object, old, "spec"),
            Operation::Update { old, .. } => {
                restore_field(object, old, "spec");
                restore_field(object, old, "status");
            }
        }
        self.canonicalise(object);
    }

    fn reset_fields(&self, subresource: &str) -> Option<&'static [&'static str]> {
        (subresource == "finalize").then_some(&["status"])
    }

    fn validate(&self, operation: Operation<'_>, object: &Map) -> Vec<FieldError> {
        let mut errors = Errors::default();
        match operation {
            Operation::Create | Operation::Update { subresource: "finalize", .. } => {
                let path = Path::new("spec").child("finalizers");
                for (index, name) in finalizers(object).iter().enumerate() {
                    // Kubernetes omits the index from the path on create.
                    let path = if matches!(operation, Operation::Create) { path.clone() } else { path.index(index) };
                    validate_finalizer(name.as_str().unwrap_or_default(), &path, &mut errors);
                }
            }
            Operation::Update { subresource: "status", .. } => validate_phase(object, &mut errors),
            Operation::Update { .. } => {}
        }
        errors.into_vec()
    }

    fn canonicalise(&self, object: &mut Map) {
        let Some(name) = metadata_str(object, "name").filter(|name| !name.is_empty()).map(str::to_owned) else {
            return;
        };
        if let Some(labels) = metadata_mut(object).and_then(|metadata| metadata.object_mut("labels")) {
            labels.insert(NAME_LABEL, name);
        }
    }

    fn cells(&self, object: &Map, now: Timestamp) -> Option<Vec<Value>> {
        let phase = Value::from(cells::string_at(object, &["status", "phase"]));
        Some(vec![cells::name(object), phase, cells::age(object, now)])
    }

    fn delete_answers_object(&self) -> bool {
        true
    }

    /// The first delete only marks the namespace as terminating, even if it is empty.
    fn ends_gracefully(&self) -> bool {
        true
    }

    fn begin_deletion(&self, object: &mut Map) {
        if let Some(status) = object.object_mut("status") {
            status.insert("phase", "Terminating");
        }
        if let Some(metadata) = metadata_mut(object) {
            metadata.remove("deletionGracePeriodSeconds");
            // Undo the increment: kube-apiserver keeps the generation when it marks a namespace for deletion.
            let incremented = metadata.get("generation").and_then(Value::as_i64).filter(|count| *count > 1);
            if let Some(generation) = incremented {
                metadata.insert("generation", generation - 1);
            }
        }
    }

    fn holds_deletion(&self, object: &Map) -> bool {
        !finalizers(object).is_empty()
    }

    fn refuses_deletion(&self, object: &Map) -> Option<String> {
        let protected = metadata_str(object, "name").is_some_and(|name| PROTECTED.contains(&name));
        protected.then(|| "this namespace may not be deleted".to_owned())
    }
}

fn validate_finalizer(name: &str, path: &Path, errors: &mut Errors) {
    let messages = names::qualified_name(name);
    errors.extend(messages.iter().map(|message| FieldError::invalid(path, name, *message)));
    if !name.contains('/') && ![FINALIZER, "orphan", "foregroundDeletion"].contains(&name) {
        let detail = "name is neither a standard finalizer name nor is it fully qualified";
        errors.push(FieldError::invalid(path, name, detail));
    }
}

fn validate_phase(object: &Map, errors: &mut Errors) {
    let phase = cells::string_at(object, &["status", "phase"]);
    let (expected, detail) = match metadata_str(object, "deletionTimestamp") {
        None => ("Active", "may only be 'Active' if `deletionTimestamp` is empty"),
        Some(_) => ("Terminating", "may only be 'Terminating' if `deletionTimestamp` is not empty"),
    };
    if phase != expected {
        errors.push(FieldError::invalid(&Path::new("status").child("Phase"), phase, detail));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(value: &Value) -> Map {
        value.as_object().expect("an object").clone()
    }

    #[test]
    fn create_sets_phase_and_finalizer() {
        let mut namespace = object(&json!({
            "metadata": {"name": "n", "labels": {"kubernetes.io/metadata.name": "wrong"}},
            "spec": {"finalizers": ["example.com/f"]}, "status": {"phase": "Terminating"}
        }));
        Namespace.prepare(Operation::Create, &mut namespace);
        assert_eq!(
            Value::Object(namespace.clone()),
            json!({
                "metadata": {"name": "n", "labels": {"kubernetes.io/metadata.name": "n"}},
                "spec": {"finalizers": ["example.com/f", "kubernetes"]}, "status": {"phase": "Active"}
            })
        );
        assert_eq!(Namespace.validate(Operation::Create, &namespace), []);
        assert!(Namespace.holds_deletion(&namespace));
    }

    #[test]
    fn subresources_update_only_their_fields() {
        let old = object(
            &json!({"metadata": {"name": "n"}, "spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}}),
        );
        let sent = json!({"metadata": {"name": "n"}, "spec": {"finalizers": ["a"]}, "status": {"phase": "X"}});
        for (subresource, finalizer, phase) in
            [("", "kubernetes", "Active"), ("status", "kubernetes", "X"), ("finalize", "a", "Active")]
        {
            let mut new = object(&sent);
            Namespace.prepare(Operation::Update { old: &old, subresource }, &mut new);
            assert_eq!(new.get("spec"), Some(&json!({"finalizers": [finalizer]})), "{subresource}");
            assert_eq!(new.get("status"), Some(&json!({"phase": phase})), "{subresource}");
        }
    }

    #[test]
    fn finalizers_must_be_standard_or_qualified() {
        let old = object(&json!({}));
        let new = object(&json!({"spec": {"finalizers": ["kubernetes", "a", "b c", "example.com/x"]}}));
        let errors = Namespace.validate(Operation::Update { old: &old, subresource: "finalize" }, &new);
        let paths: Vec<String> = errors.iter().map(|error| error.path.to_string()).collect();
        // A malformed name is also reported as non-standard.
        assert_eq!(paths, ["spec.finalizers[1]", "spec.finalizers[2]", "spec.finalizers[2]"]);
    }
}
