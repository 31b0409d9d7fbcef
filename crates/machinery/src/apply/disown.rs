//! Removes ownership of fields that an object no longer has.
//!
//! Managed fields are computed before admission. A field that admission removes would otherwise stay owned by the
//! sender and cause conflicts for other appliers.

use super::element::PathElement;
use super::managers::Managers;
use super::set::{FieldSet, Node};
use super::track::set_managers;
use crate::json::{Map, Value};

/// Removes absent fields at or below `paths` from every manager. Leaves undecodable `managedFields` unchanged.
pub fn disown_absent(object: &mut Map, paths: &[&[&str]]) {
    let entries = object.get("metadata").and_then(|metadata| metadata.get("managedFields"));
    let Ok(mut managers) = Managers::decode(entries) else { return };
    let mut changed = false;
    for path in paths {
        managers.retain(|_, managed| {
            let retained = present_at(&managed.fields, path, object);
            changed |= retained != managed.fields;
            managed.fields = retained;
            !managed.fields.is_empty()
        });
    }
    if changed {
        set_managers(object, &managers);
    }
}

/// Returns `set` without the fields at or below `path` that `object` lacks.
fn present_at(set: &FieldSet, path: &[&str], object: &Map) -> FieldSet {
    let Some((name, rest)) = path.split_first() else { return present_in(set, object) };
    let mut retained = FieldSet::new();
    for node in set.nodes() {
        if node.element.name() != Some(name) {
            retained.push(node.clone());
            continue;
        }
        match object.get(name) {
            Some(Value::Object(inner)) if !rest.is_empty() => {
                let children = present_at(&node.children, rest, inner);
                retained.push(Node { element: node.element.clone(), member: node.member, children });
            }
            Some(value) if rest.is_empty() => retained.push(retain_present(node, value)),
            _ => {}
        }
    }
    retained
}

fn present_in(set: &FieldSet, object: &Map) -> FieldSet {
    let mut retained = FieldSet::new();
    for node in set.nodes() {
        let value = node.element.name().and_then(|name| object.get(name));
        if let Some(value) = value {
            retained.push(retain_present(node, value));
        }
    }
    retained
}

/// Copies `node`, keeping only the children that exist in `value`.
fn retain_present(node: &Node, value: &Value) -> Node {
    let children = match value {
        Value::Object(object) => present_in(&node.children, object),
        Value::Array(items) => present_in_list(&node.children, items),
        _ => FieldSet::new(),
    };
    Node { element: node.element.clone(), member: node.member, children }
}

fn present_in_list(set: &FieldSet, items: &[Value]) -> FieldSet {
    let mut retained = FieldSet::new();
    for node in set.nodes() {
        let item = match &node.element {
            PathElement::Key(key_fields) => items.iter().find(|item| {
                key_fields.iter().all(|(name, value)| item.get(name).is_some_and(|actual| is_same(actual, value)))
            }),
            PathElement::Value(value) => items.iter().find(|item| is_same(item, value)),
            PathElement::Index(index) => usize::try_from(*index).ok().and_then(|index| items.get(index)),
            PathElement::Field(_) => None,
        };
        if let Some(item) = item {
            retained.push(retain_present(node, item));
        }
    }
    retained
}

/// Compares values as field sets do, so `1` equals `1.0`.
fn is_same(left: &Value, right: &Value) -> bool {
    PathElement::Value(left.clone()) == PathElement::Value(right.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json;

    const PATHS: [&[&str]; 2] = [&["spec", "kubernetes"], &["spec", "images"]];

    #[track_caller]
    fn check(spec: Value, fields: Value, expect: Value) {
        let entries = |fields: Value| {
            json!([{"apiVersion": "a/v1", "fieldsType": "FieldsV1", "fieldsV1": fields, "manager": "m",
                "operation": "Update", "time": "2026-01-01T00:00:00Z"}])
        };
        let mut object = json!({"metadata": {"name": "n", "managedFields": (entries(fields))}, "spec": spec});
        let object = object.as_object_mut().expect("an object");
        disown_absent(object, &PATHS);
        let actual = object.get("metadata").and_then(|metadata| metadata.get("managedFields")).cloned();
        let expect = if expect.is_null() { None } else { Some(entries(expect)) };
        assert_eq!(actual, expect);
    }

    #[test]
    fn disowns_only_absent_fields_below_the_paths() {
        let fields = json!({"f:spec": {"f:parent": {}, "f:gone": {},
            "f:kubernetes": {".": {}, "f:versions": {".": {},
                "k:{\"version\":\"1\"}": {".": {}, "f:version": {}}, "k:{\"version\":\"2\"}": {".": {}, "f:date": {}}}}}});
        check(
            json!({"parent": "p", "kubernetes": {"versions": [{"version": "2", "date": "d"}]}}),
            fields.clone(),
            json!({"f:spec": {"f:gone": {}, "f:kubernetes": {".": {}, "f:versions": {".": {},
                "k:{\"version\":\"2\"}": {".": {}, "f:date": {}}}}, "f:parent": {}}}),
        );
        check(json!({"parent": "p"}), fields, json!({"f:spec": {"f:gone": {}, "f:parent": {}}}));
    }

    #[test]
    fn removes_managers_left_without_fields() {
        check(json!({}), json!({"f:spec": {"f:images": {"k:{\"name\":\"a\"}": {".": {}}}}}), Value::Null);
    }

    #[test]
    fn matches_items_by_key_value_and_index() {
        let fields = json!({"f:spec": {"f:images": {"i:0": {}, "i:2": {}, "k:{\"name\":1}": {".": {}}, "v:\"x\"": {}, "v:\"y\"": {}}}});
        check(
            json!({"images": ["x", {"name": 1}]}),
            fields,
            json!({"f:spec": {"f:images": {"i:0": {}, "k:{\"name\":1}": {}, "v:\"x\"": {}}}}),
        );
    }

    #[test]
    fn ignores_undecodable_managed_fields() {
        let mut object = json!({"metadata": {"managedFields": [{"operation": "Other"}]}});
        let before = object.clone();
        disown_absent(object.as_object_mut().expect("an object"), &PATHS);
        assert_eq!(object, before);
    }
}
