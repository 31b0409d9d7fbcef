//! Finds the atomic lists and maps in a value, which a merge replaces as a whole.

use super::types::TypeRef;
use crate::json::{Map, Value};

/// Returns the paths of the atomic lists and maps among the declared fields of `object`, such as `.spec.args`.
pub fn atomic_paths(object: &Map, ty: TypeRef<'_>) -> Vec<String> {
    let mut paths = Vec::new();
    visit_map(object, ty, "", &mut paths);
    paths
}

fn visit_map(object: &Map, ty: TypeRef<'_>, path: &str, paths: &mut Vec<String>) {
    let Some(map) = ty.resolve().map else { return };
    if map.atomic {
        paths.push(path.to_owned());
    }
    for (name, value) in object.iter() {
        if let Some(field) = map.field(name) {
            visit(value, field, &format!("{path}.{name}"), paths);
        }
    }
}

fn visit(value: &Value, ty: TypeRef<'_>, path: &str, paths: &mut Vec<String>) {
    match (value, ty.resolve().list) {
        (Value::Object(object), _) => visit_map(object, ty, path, paths),
        (Value::Array(items), Some(list)) => {
            if list.atomic {
                paths.push(path.to_owned());
            }
            for (index, item) in items.iter().enumerate() {
                visit(item, list.element(), &format!("{path}[{index}]"), paths);
            }
        }
        _ => {}
    }
}
