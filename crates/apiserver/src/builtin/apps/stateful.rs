//! The StatefulSet strategy (`k8s.io/kubernetes/pkg/apis/apps/validation`).

use std::collections::BTreeSet;

use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names;

use super::{
    POD_SPEC_PATH, TEMPLATE_PATH, WORKLOAD, drop_disabled_template_fields, set_zero_replicas, spec,
    validate_long_running, validate_replica_status, validate_selector_and_template, with_spec,
};
use crate::builtin::core::pod::{claim_warnings, template_warnings};
use crate::builtin::print::{self, cells, number, ratio};
use crate::builtin::rules::accessors::{int, items, object, object_at, string};
use crate::builtin::rules::checks::{validate_enum, validate_non_negative, validate_optional_name};
use crate::builtin::rules::{Errors, Rules};
use crate::builtin::storage;
use crate::registry::{NameRule, Operation, Warnings};

pub(crate) const STATEFUL_SET: Rules = Rules {
    name_rule: NameRule::Label,
    bookmark: set_zero_replicas,
    prepare: |operation, object| {
        drop_disabled_template_fields(object);
        // The status always includes `availableReplicas`, even when it is zero.
        if matches!(operation, Operation::Create)
            && let Some(status) = object.object_mut("status")
        {
            status.insert("availableReplicas", 0);
        }
    },
    warn: stateful_warnings,
    validate: |object, errors| with_spec(object, errors, validate_spec),
    validate_create: |object, errors| with_spec(object, errors, validate_spec_on_create),
    validate_update,
    validate_status: |_, new, errors| validate_replica_status(new, STATEFUL_STATUS, "status.readyReplicas", errors),
    cells: Some(|object, now| {
        let [names, images] = print::containers(object_at(object, POD_SPEC_PATH));
        let ready = number(object, &["status", "readyReplicas"]);
        let desired = number(object, &["spec", "replicas"]);
        vec![cells::name(object), ratio(ready, desired), cells::age(object, now), names, images]
    }),
    ..WORKLOAD.with_message("apps/v1.StatefulSet")
};

const STATEFUL_STATUS: &[&str] = &[
    "observedGeneration",
    "replicas",
    "readyReplicas",
    "currentReplicas",
    "updatedReplicas",
    "availableReplicas",
    "collisionCount",
];
fn validate_spec(spec: &Map, path: &Path, errors: &mut Errors) {
    let detail = "must be 'OrderedReady' or 'Parallel'";
    match string(spec, "podManagementPolicy") {
        "OrderedReady" | "Parallel" => {}
        other => errors.push(FieldError::invalid(&path.child("podManagementPolicy"), other, detail)),
    }
    if let Some(strategy) = object(spec, "updateStrategy") {
        validate_update_strategy(strategy, &path.child("updateStrategy"), errors);
    }
    if let Some(policy) = object(spec, "persistentVolumeClaimRetentionPolicy") {
        for name in ["whenDeleted", "whenScaled"] {
            validate_enum(
                policy,
                name,
                &["Retain", "Delete"],
                &path.child("persistentVolumeClaimRetentionPolicy"),
                errors,
            );
        }
    }
    validate_non_negative(spec, &["replicas", "minReadySeconds"], path, errors);
    if let Some(ordinals) = object(spec, "ordinals") {
        validate_non_negative(ordinals, &["start"], &path.child("ordinals"), errors);
    }
    let spec = with_claim_volumes(spec);
    validate_selector_and_template(&spec, "statefulset", None, path, errors);
    if let Some(template) = object(&spec, "template") {
        validate_long_running(template, "StatefulSet", &path.child("template"), errors);
    }
}

/// Validates the immutable fields, which only need checking on create.
fn validate_spec_on_create(spec: &Map, path: &Path, errors: &mut Errors) {
    validate_optional_name(spec, "serviceName", names::dns1123_label, path, errors);
    for (index, claim) in items(spec, "volumeClaimTemplates") {
        if let Some(claim) = object(claim, "spec") {
            storage::validate_claim_spec(claim, &path.child("volumeClaimTemplates").index(index).child("spec"), errors);
        }
    }
}

fn stateful_warnings(operation: Operation<'_>, object: &Map) -> Warnings {
    let mut warnings = template_warnings(operation, object, TEMPLATE_PATH);
    let path = Path::new("spec").child("volumeClaimTemplates");
    for (index, claim) in items(spec(object), "volumeClaimTemplates") {
        // Kubernetes reports different paths on create and update.
        let field_path = match operation {
            Operation::Create => path.index(index),
            Operation::Update { .. } => path.index(index).child("Spec"),
        };
        if let Some(claim) = crate::builtin::rules::accessors::object(claim, "spec") {
            claim_warnings(claim, &field_path, &mut warnings);
        }
    }
    if int(spec(object), "revisionHistoryLimit").is_some_and(|limit| limit < 0) {
        let advice = "a negative value retains all historical revisions; a value >= 0 is recommended";
        warnings.push(format!("spec.revisionHistoryLimit: {advice}"));
    }
    warnings
}

/// Returns the spec with the template that the controller would use: claim templates become volumes, and `hostname` and
/// `subdomain` are cleared.
fn with_claim_volumes(spec: &Map) -> Map {
    let claims: Vec<Value> = items(spec, "volumeClaimTemplates")
        .filter_map(|(_, claim)| object(claim, "metadata"))
        .map(|metadata| {
            let name = string(metadata, "name");
            allotment_machinery::json!({"name": name, "persistentVolumeClaim": {"claimName": name}})
        })
        .collect();
    let mut spec = spec.clone();
    if let Some(Value::Object(template)) = spec.get_mut("template")
        && let Some(Value::Object(pod)) = template.get_mut("spec")
    {
        pod.remove("subdomain");
        pod.remove("hostname");
        if !claims.is_empty()
            && let Some(volumes) = pod.get_or_insert_with("volumes", || Value::Array(Vec::new())).as_array_mut()
        {
            fn name(volume: &Value) -> Option<&str> {
                volume.get("name").and_then(Value::as_str)
            }
            let claimed: BTreeSet<Option<&str>> = claims.iter().map(name).collect();
            volumes.retain(|volume| !claimed.contains(&name(volume)));
            volumes.splice(0..0, claims);
        }
    }
    spec
}

fn validate_update_strategy(strategy: &Map, path: &Path, errors: &mut Errors) {
    match string(strategy, "type") {
        "OnDelete" => {
            if let Some(update) = strategy.get("rollingUpdate").filter(|update| !update.is_null()) {
                let detail = "only allowed for updateStrategy 'RollingUpdate'";
                errors.push(FieldError::invalid(
                    &path.child("rollingUpdate"),
                    BadValue::raw(format_rolling_update(update)),
                    detail,
                ));
            }
        }
        "RollingUpdate" => {
            if let Some(update) = object(strategy, "rollingUpdate") {
                validate_non_negative(update, &["partition"], &path.child("rollingUpdate"), errors);
            }
        }
        _ => {
            let detail = "must be 'RollingUpdate' or 'OnDelete'";
            let update = strategy.get("rollingUpdate").filter(|update| !update.is_null());
            let update = update.map_or_else(|| "null".to_owned(), format_rolling_update);
            let bad_value =
                format!("{{\"Type\":{},\"RollingUpdate\":{update}}}", Value::from(string(strategy, "type")));
            errors.push(FieldError::invalid(path, BadValue::raw(bad_value), detail));
        }
    }
}

fn validate_update(old: &Map, new: &Map, errors: &mut Errors) {
    const MUTABLE_FIELDS: [&str; 7] = [
        "replicas",
        "ordinals",
        "template",
        "updateStrategy",
        "revisionHistoryLimit",
        "persistentVolumeClaimRetentionPolicy",
        "minReadySeconds",
    ];
    let immutable_fields = |object: &Map| {
        let mut spec = spec(object).clone();
        spec.retain(|name, _| !MUTABLE_FIELDS.contains(&name));
        spec
    };
    if immutable_fields(old) != immutable_fields(new) {
        let detail = "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', \
            'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are \
            forbidden";
        errors.push(FieldError::forbidden(&Path::new("spec"), detail));
    }
}

/// Formats a rolling update as Kubernetes error messages do, with the field names of the internal Go type.
fn format_rolling_update(update: &Value) -> String {
    let partition = update.get("partition").cloned().unwrap_or_else(|| Value::from(0));
    let unavailable = update.get("maxUnavailable").unwrap_or(&Value::Null);
    format!("{{\"Partition\":{partition},\"MaxUnavailable\":{unavailable}}}")
}
