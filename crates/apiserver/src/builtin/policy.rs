//! PodDisruptionBudgets, PriorityClasses and RuntimeClasses (`k8s.io/kubernetes/pkg/apis/policy/validation`,
//! `pkg/apis/scheduling/validation`, `pkg/apis/node/validation`).

use allotment_machinery::field::{BadValue, FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names;
use allotment_machinery::object::metadata_str;

use crate::builtin::print::cells;
use crate::builtin::rules::accessors::{flag, int, is_set, object, string};
use crate::builtin::rules::checks::{
    selector_json, validate_enum, validate_immutable, validate_int_or_percent, validate_label_selector,
    validate_max_100_percent, validate_non_negative, validate_required_name,
};
use crate::builtin::rules::{Errors, Rules};
use crate::registry::{MetadataChecks, NameRule};

/// Maximum value of a user-defined PriorityClass.
const MAX_USER_PRIORITY: i64 = 1_000_000_000;
const SYSTEM_PREFIX: &str = "system-";
/// The PriorityClasses that exist in every cluster.
const SYSTEM_CLASSES: [(&str, i64); 2] =
    [("system-node-critical", 2_000_001_000), ("system-cluster-critical", 2_000_000_000)];

/// Returns the value of a system PriorityClass.
pub(crate) fn system_priority(name: &str) -> Option<i64> {
    SYSTEM_CLASSES.iter().find(|(class, _)| *class == name).map(|(_, value)| *value)
}

pub(crate) const POD_DISRUPTION_BUDGET: Rules = Rules {
    metadata: MetadataChecks { change: 0, whole: 0, core: false },
    name_rule: NameRule::PathSegment,
    validates_metadata: false,
    tracks_generation: true,
    allow_unconditional_update: false,
    validate: validate_budget,
    validate_status: |_, new, errors| {
        let numbers = ["disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"];
        if let Some(status) = object(new, "status") {
            validate_non_negative(status, &numbers, &Path::new("status"), errors);
        }
    },
    cells: Some(|budget, now| {
        let spec = object(budget, "spec");
        let cell = |name: &str| match spec.and_then(|spec| spec.get(name)) {
            Some(Value::String(text)) => Value::from(text.as_str()),
            Some(Value::Number(number)) => Value::from(number.as_str()),
            _ => Value::from("N/A"),
        };
        let allowed = crate::builtin::print::number(budget, &["status", "disruptionsAllowed"]);
        vec![
            cells::name(budget),
            cell("minAvailable"),
            cell("maxUnavailable"),
            Value::from(allowed),
            cells::age(budget, now),
        ]
    }),
    ..Rules::new("policy/v1.PodDisruptionBudget")
};

pub(crate) const PRIORITY_CLASS: Rules = Rules {
    tracks_generation: true,
    validate: validate_priority,
    validate_update: |old, new, errors| {
        if int(old, "value") != int(new, "value") {
            errors.push(FieldError::forbidden(&Path::new("value"), "may not be changed in an update."));
        }
        validate_immutable(old, new, &["preemptionPolicy"], &Path::root(), errors);
    },
    cells: Some(|class, now| {
        vec![
            cells::name(class),
            Value::from(int(class, "value").unwrap_or_default()),
            Value::from(flag(class, "globalDefault")),
            cells::age(class, now),
            Value::from(string(class, "preemptionPolicy")),
        ]
    }),
    ..Rules::new("scheduling/v1.PriorityClass")
};

pub(crate) const RUNTIME_CLASS: Rules = Rules {
    metadata: MetadataChecks { change: 1, whole: 1, core: false },
    allow_create_on_update: true,
    allow_unconditional_update: false,
    validate: |class, errors| validate_required_name(class, "handler", names::dns1123_label, &Path::root(), errors),
    validate_update: |old, new, errors| validate_immutable(old, new, &["handler"], &Path::root(), errors),
    cells: Some(|class, now| vec![cells::name(class), Value::from(string(class, "handler")), cells::age(class, now)]),
    ..Rules::new("node/v1.RuntimeClass")
};

fn validate_budget(budget: &Map, errors: &mut Errors) {
    let Some(spec) = object(budget, "spec") else { return };
    let path = Path::new("spec");
    if is_set(spec, "minAvailable") && is_set(spec, "maxUnavailable") {
        let detail = "minAvailable and maxUnavailable cannot be both set";
        errors.push(FieldError::invalid(&path, format_budget_spec(spec), detail));
    }
    for name in ["minAvailable", "maxUnavailable"] {
        if let Some(value) = spec.get(name).filter(|value| !value.is_null()) {
            validate_int_or_percent(value, &path.child(name), errors);
            validate_max_100_percent(value, &path.child(name), errors);
        }
    }
    validate_label_selector(spec, "selector", &path, errors);
    validate_enum(spec, "unhealthyPodEvictionPolicy", &["AlwaysAllow", "IfHealthyBudget"], &path, errors);
}

/// Formats a PodDisruptionBudget spec as Kubernetes error messages do, with the field names of the internal Go type.
fn format_budget_spec(spec: &Map) -> BadValue {
    let fields = ["minAvailable", "selector", "maxUnavailable", "unhealthyPodEvictionPolicy"].map(|name| {
        let go_name = name[..1].to_uppercase() + &name[1..];
        let selector = object(spec, name).filter(|_| name == "selector");
        match selector {
            Some(selector) => format!("\"{go_name}\":{}", selector_json(selector)),
            None => format!("\"{go_name}\":{}", spec.get(name).unwrap_or(&Value::Null)),
        }
    });
    BadValue::raw(format!("{{{}}}", fields.join(",")))
}

fn validate_priority(class: &Map, errors: &mut Errors) {
    let name = metadata_str(class, "name").unwrap_or_default();
    let value = int(class, "value").unwrap_or_default();
    if name.starts_with(SYSTEM_PREFIX) {
        let message = match SYSTEM_CLASSES.iter().find(|(known, _)| *known == name) {
            None => Some(format!("{name} is not a known system priority class")),
            Some((_, expected)) if *expected != value => {
                Some(format!("value of {name} PriorityClass must be {expected}"))
            }
            Some(_) if flag(class, "globalDefault") => {
                Some(format!("globalDefault of {name} PriorityClass must be false"))
            }
            Some(_) => None,
        };
        if let Some(message) = message {
            let detail = format!(
                "priority class names with '{SYSTEM_PREFIX}' prefix are reserved for system use only. error: {message}"
            );
            errors.push(FieldError::forbidden(&Path::new("metadata").child("name"), detail));
        }
    } else if value > MAX_USER_PRIORITY {
        let detail = format!("maximum allowed value of a user defined priority is {MAX_USER_PRIORITY}");
        errors.push(FieldError::forbidden(&Path::new("value"), detail));
    }
    validate_enum(class, "preemptionPolicy", &["PreemptLowerPriority", "Never"], &Path::root(), errors);
}
