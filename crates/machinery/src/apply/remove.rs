//! Removes a field set from an object.

use super::element::PathElement;
use super::set::FieldSet;
use super::types::{ListAtom, MapAtom, TypeRef};
use crate::json::{Map, Value};

/// Returns `object` without `fields`. A map or list becomes null if it ends up empty, or if it is atomic and any of its
/// children is removed.
pub fn remove(object: &Map, fields: &FieldSet, ty: TypeRef<'_>) -> Map {
    match ty.resolve().map {
        Some(map) if !map.atomic => remove_from_map(&map, object, fields),
        _ => Map::new(),
    }
}

fn remove_from_value(value: &Value, fields: &FieldSet, ty: TypeRef<'_>) -> Value {
    let atom = ty.resolve().deduced(Some(value));
    if let Some(map) = atom.map {
        return match value.as_object().filter(|_| !map.atomic).map(|object| remove_from_map(&map, object, fields)) {
            Some(remaining) if !remaining.is_empty() => Value::Object(remaining),
            _ => Value::Null,
        };
    }
    if atom.scalar.is_some() {
        return value.clone();
    }
    match (atom.list, value.as_array()) {
        (Some(list), Some(elements)) if !list.atomic => match remove_from_list(&list, elements, fields) {
            remaining if remaining.is_empty() => Value::Null,
            remaining => Value::Array(remaining),
        },
        _ => Value::Null,
    }
}

fn remove_from_map(map: &MapAtom<'_>, object: &Map, fields: &FieldSet) -> Map {
    let remaining = object.iter().filter_map(|(name, child)| {
        let Some(node) = fields.find(&PathElement::field(name)) else {
            return Some((name.to_owned(), child.clone()));
        };
        if node.member {
            return None;
        }
        Some((name.to_owned(), remove_from_value(child, &node.children, map.child_type(name))))
    });
    remaining.collect()
}

fn remove_from_list(list: &ListAtom<'_>, elements: &[Value], fields: &FieldSet) -> Vec<Value> {
    let element = list.element();
    let remaining = elements.iter().filter_map(|item| {
        let Some(node) = list.path_element(item).ok().and_then(|key| fields.find(&key)) else {
            return Some(item.clone());
        };
        if node.member {
            return None;
        }
        Some(remove_from_value(item, &node.children, element))
    });
    remaining.collect()
}
