//! Defaulting for built-in types (`SetDefaults_*` in `k8s.io/kubernetes/pkg/apis/*/v1`).
//!
//! Defaults come from `defaults.txt`, the type table and [`conditional_defaults`]. As in Kubernetes, a message is
//! defaulted before its nested messages. Any other defaults are set by the kind's strategy.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::quantity::Quantity;

use crate::builtin::types::conditional_defaults;
use crate::builtin::types::{self, Field, Message, Type};

const TABLE: &str = include_str!("defaults.txt");

type FieldDefaults = Vec<(&'static str, Value)>;

/// The contents of `defaults.txt`, by message name.
static DEFAULTS: LazyLock<BTreeMap<&'static str, FieldDefaults>> = LazyLock::new(|| {
    let mut defaults: BTreeMap<&'static str, FieldDefaults> = BTreeMap::new();
    let mut message = "";
    for line in TABLE.lines().filter(|line| !line.starts_with('#')) {
        match line.strip_prefix('=') {
            Some(name) => message = name,
            None => defaults.entry(message).or_default().extend(parse_default(line)),
        }
    }
    defaults
});

fn parse_default(line: &'static str) -> Option<(&'static str, Value)> {
    let (name, value) = line.split_once(' ')?;
    Some((name, json::parse(value.as_bytes()).ok()?))
}

/// Returns a message's entries in `defaults.txt`.
pub(super) fn of_message(name: &str) -> &'static [(&'static str, Value)] {
    DEFAULTS.get(name).map(Vec::as_slice).unwrap_or_default()
}

/// Applies defaults to a decoded object, recursively.
pub(crate) fn apply(message: &'static Message, object: &mut Map) {
    for (name, value) in message.defaults {
        let pointer = message.fields.iter().find(|field| field.name == *name).is_some_and(|field| field.pointer);
        set_if_unset(object, name, pointer, value);
    }
    for field in message.fields.iter().filter(|field| field.name != ".") {
        if let Some(default) = &field.default {
            let is_zero_default = !field.pointer && is_zero(default);
            if !is_zero_default {
                set_if_unset(object, field.name, field.pointer, default);
            }
        }
    }
    conditional_defaults::apply(message.name, object);
    for field in &message.fields {
        apply_nested(field, object);
    }
}

/// Sets a field that Go considers unset: a nil pointer, or the zero value of any other type.
fn set_if_unset(object: &mut Map, name: &str, pointer: bool, default: &Value) {
    let has_value = object.get(name).is_some_and(|value| !value.is_null() && (pointer || !is_zero(value)));
    if !has_value {
        object.put(name, default.clone());
    }
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(_) => false,
    }
}

fn apply_nested(field: &'static Field, object: &mut Map) {
    let Some(name) = nested_message(&field.ty) else {
        if matches!(&field.ty, Type::Map(element) if **element == Type::Quantity) {
            round_quantities(object.get_mut(field.name));
        }
        return;
    };
    // Most fields are absent, and need no lookup of their message.
    if field.name != "." && !object.contains_key(field.name) {
        return;
    }
    let Some(inner) = types::message(name) else { return };
    if field.name == "." {
        return apply(inner, object);
    }
    match object.get_mut(field.name) {
        Some(Value::Object(map)) if matches!(field.ty, Type::Message(_)) => apply(inner, map),
        Some(Value::Object(map)) => {
            map.iter_mut().filter_map(|(_, value)| value.as_object_mut()).for_each(|map| apply(inner, map));
        }
        Some(Value::Array(items)) => {
            items.iter_mut().filter_map(Value::as_object_mut).for_each(|map| apply(inner, map));
        }
        _ => {}
    }
}

/// Returns the message name of a type or of its elements. Skips metadata and CRD schemas, which have no defaults.
fn nested_message(ty: &Type) -> Option<&'static str> {
    match ty {
        Type::Message("meta/v1.ObjectMeta" | types::SCHEMA_PROPS) => None,
        Type::Message(name) => Some(*name),
        Type::List(element) | Type::Map(element) => nested_message(element),
        _ => None,
    }
}

/// Rounds the quantities of a resource list up to milli-units.
fn round_quantities(list: Option<&mut Value>) {
    const MILLI: i128 = 1_000_000;
    let Some(Value::Object(list)) = list else { return };
    for (_, value) in list.iter_mut() {
        let quantity = value.as_str().and_then(|text| text.parse::<Quantity>().ok());
        if let Some(quantity) = quantity.filter(|quantity| quantity.nanos() % MILLI != 0) {
            *value = Value::from(quantity.rounded_up(MILLI).to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(name: &str, input: &str, expect: &str) {
        let message = types::message(name).expect(name);
        let mut object = json::parse(input.as_bytes()).expect(input).as_object().expect("an object").clone();
        crate::builtin::types::canonical::decode_with_metadata(message, &mut object).expect("object matches its type");
        apply(message, &mut object);
        assert_eq!(Value::Object(object.clone()).to_string(), expect, "{input}");
        let once = object.clone();
        apply(message, &mut object);
        assert_eq!(object, once, "defaulting is idempotent");
    }

    #[test]
    fn table_names_existing_fields() {
        let mut lines = 0;
        for (name, fields) in &*DEFAULTS {
            let message = types::message(name).unwrap_or_else(|| panic!("unknown message {name}"));
            for (field_name, _) in fields {
                assert!(message.fields.iter().any(|field| field.name == *field_name), "{name}.{field_name}");
                lines += 1;
            }
        }
        assert_eq!(lines, TABLE.lines().filter(|line| !line.starts_with(['#', '='])).count());
    }

    #[test]
    fn defaults_unset_fields() {
        check(
            "core/v1.Probe",
            r#"{"httpGet":{"port":80},"periodSeconds":5}"#,
            r#"{"failureThreshold":3,"httpGet":{"path":"/","port":80,"scheme":"HTTP"},"periodSeconds":5,"successThreshold":1,"timeoutSeconds":1}"#,
        );
        check(
            "core/v1.Probe",
            r#"{"grpc":{"port":1}}"#,
            r#"{"failureThreshold":3,"grpc":{"port":1,"service":""},"periodSeconds":10,"successThreshold":1,"timeoutSeconds":1}"#,
        );
        check("core/v1.Volume", r#"{"name":"v"}"#, r#"{"emptyDir":{},"name":"v"}"#);
        check(
            "core/v1.Volume",
            r#"{"name":"v","secret":{"secretName":"s"}}"#,
            r#"{"name":"v","secret":{"defaultMode":420,"secretName":"s"}}"#,
        );
        check(
            "networking/v1.NetworkPolicySpec",
            r#"{"podSelector":{},"egress":[{}]}"#,
            r#"{"egress":[{}],"podSelector":{},"policyTypes":["Ingress","Egress"]}"#,
        );
    }

    #[test]
    fn defaults_pull_policy_from_tag() {
        for (image, expect) in [
            ("i", "Always"),
            ("i:latest", "Always"),
            ("i:1", "IfNotPresent"),
            ("registry:5000/i", "Always"),
            ("registry:5000/i:1", "IfNotPresent"),
            ("i@sha256:0123456789012345678901234567890123456789012345678901234567890123", "IfNotPresent"),
            ("i:latest@sha256:0123456789012345678901234567890123456789012345678901234567890123", "Always"),
        ] {
            let mut container = Map::from_iter([("image".to_owned(), Value::from(image))]);
            apply(types::message("core/v1.Container").expect("exists"), &mut container);
            assert_eq!(container.get("imagePullPolicy"), Some(&Value::from(expect)), "{image}");
        }
    }

    #[test]
    fn rounds_quantities_up_to_milli() {
        check(
            "core/v1.ResourceRequirements",
            r#"{"limits":{"cpu":"1.0001","memory":"1024Mi"}}"#,
            r#"{"limits":{"cpu":"1001m","memory":"1Gi"}}"#,
        );
    }
}
