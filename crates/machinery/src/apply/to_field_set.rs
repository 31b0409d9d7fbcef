//! Computes the field set of an object, like `ToFieldSet` in structured-merge-diff.

use super::element::PathElement;
use super::set::{FieldSet, Node};
use super::types::{ListAtom, MapAtom, TypeRef, is_scalar};
use crate::json::{Map, Value};

/// Returns the fields that `object` specifies: scalars, atomic lists and maps, list items, undeclared fields, and null
/// or empty fields.
pub(crate) fn fields_of(object: &Map, ty: TypeRef<'_>) -> FieldSet {
    match ty.resolve().map {
        Some(map) if !map.atomic => visit_map(&map, object),
        _ => FieldSet::new(),
    }
}

/// Returns whether the value itself is a member of the set, and the set of its children.
fn visit_value(value: &Value, ty: TypeRef<'_>) -> (bool, FieldSet) {
    if is_scalar(value) && ty.scalar().is_some() {
        return (true, FieldSet::new());
    }
    let atom = ty.resolve().deduced(Some(value));
    if let Some(map) = atom.map {
        return match value.as_object() {
            _ if map.atomic => (true, FieldSet::new()),
            Some(object) => (false, visit_map(&map, object)),
            None => (false, FieldSet::new()),
        };
    }
    if atom.scalar.is_some() {
        return (true, FieldSet::new());
    }
    match (atom.list, value.as_array()) {
        (Some(list), _) if list.atomic => (true, FieldSet::new()),
        (Some(list), Some(elements)) => (false, visit_list(&list, elements)),
        _ => (false, FieldSet::new()),
    }
}

fn visit_map(map: &MapAtom<'_>, object: &Map) -> FieldSet {
    let mut set = FieldSet::with_capacity(object.len());
    for (name, child) in object.iter() {
        let declared = map.field(name);
        let (is_member, children) = visit_value(child, declared.unwrap_or_else(|| map.element()));
        let empty = child.is_null() || child.as_object().is_some_and(Map::is_empty);
        let is_member = is_member || empty || declared.is_none();
        set.push(Node { element: PathElement::field(name), member: is_member, children });
    }
    set
}

fn visit_list(list: &ListAtom<'_>, elements: &[Value]) -> FieldSet {
    let mut keyed: Vec<(PathElement, &Value)> =
        elements.iter().filter_map(|item| Some((list.path_element(item).ok()?, item))).collect();
    keyed.sort_by(|left, right| left.0.cmp(&right.0));
    let mut set = FieldSet::new();
    for group in keyed.chunk_by(|left, right| left.0 == right.0) {
        let Some((element, item)) = group.first() else { continue };
        // Fields inside items with duplicate keys cannot be owned.
        let children = if group.len() == 1 { visit_value(item, list.element()).1 } else { FieldSet::new() };
        set.push(Node { element: element.clone(), member: true, children });
    }
    set
}
