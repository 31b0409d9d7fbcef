//! Reads and writes the fields of API objects as JSON. Generated types would take minutes to compile.

use std::ops::Deref;
use std::sync::Arc;

use allotment_machinery::json::{self, Map, Value, scan};
use allotment_machinery::time;
use jiff::Timestamp;

/// The fields by which controllers choose the objects that they need.
const SUMMARY: [&str; 6] = [
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "metadata.labels",
    "metadata.ownerReferences",
    "spec.selector",
];

/// Accessors that take a path of field names, separated by dots. An empty path selects the value itself.
///
/// A field that is missing, or has another type, reads as its zero value.
pub trait Fields {
    /// Returns a field, or `null`.
    fn field(&self, path: &str) -> &Value;

    /// Returns a field for writing. It and its parents are created as needed.
    fn field_mut(&mut self, path: &str) -> &mut Value;

    /// Removes a field and returns it, or `null`.
    fn take(&mut self, path: &str) -> Value;

    /// Sets a field. `null` removes it.
    fn set(&mut self, path: &str, value: impl Into<Value>) {
        match value.into() {
            Value::Null => drop(self.take(path)),
            value => *self.field_mut(path) = value,
        }
    }

    /// Sets a key of the map at `path`. The key may contain dots.
    fn set_entry(&mut self, path: &str, key: &str, value: impl Into<Value>) {
        as_map(self.field_mut(path)).insert(key, value);
    }

    /// Returns the string under a key of the map at `path`. The key may contain dots.
    fn entry(&self, path: &str, key: &str) -> Option<&str> {
        self.field(path).get(key)?.as_str()
    }

    fn has(&self, path: &str) -> bool {
        !self.field(path).is_null()
    }

    fn text(&self, path: &str) -> &str {
        self.field(path).as_str().unwrap_or_default()
    }

    fn int(&self, path: &str) -> Option<i64> {
        self.field(path).as_i64()
    }

    fn flag(&self, path: &str) -> bool {
        self.field(path).as_bool().unwrap_or_default()
    }

    fn list(&self, path: &str) -> &[Value] {
        self.field(path).as_array().unwrap_or_default()
    }

    fn map(&self, path: &str) -> Option<&Map> {
        self.field(path).as_object()
    }

    fn time(&self, path: &str) -> Option<Timestamp> {
        time::parse(self.field(path).as_str()?).ok()
    }
}

impl Fields for Value {
    fn field(&self, path: &str) -> &Value {
        static NULL: Value = Value::Null;
        path.split_terminator('.').try_fold(self, Value::get).unwrap_or(&NULL)
    }

    fn field_mut(&mut self, path: &str) -> &mut Value {
        path.split_terminator('.').fold(self, |value, name| as_map(value).get_or_insert_with(name, Value::default))
    }

    fn take(&mut self, path: &str) -> Value {
        let (parents, name) = path.rsplit_once('.').unwrap_or(("", path));
        let parent = parents.split_terminator('.').try_fold(self, Value::get_mut);
        parent.and_then(|parent| parent.as_object_mut()?.remove(name)).unwrap_or_default()
    }
}

/// Returns the value as a map, after replacing it with an empty one if necessary.
fn as_map(value: &mut Value) -> &mut Map {
    match value {
        Value::Object(map) => map,
        other => {
            *other = Map::new().into();
            as_map(other)
        }
    }
}

/// Returns the approximate bytes that a value has allocated.
pub fn heap_size(value: &Value) -> usize {
    match value {
        Value::Null | Value::Bool(_) => 0,
        Value::Number(number) => number.as_str().len().next_multiple_of(8),
        Value::String(text) => text.capacity().next_multiple_of(8),
        Value::Array(items) => items.capacity() * size_of::<Value>() + items.iter().map(heap_size).sum::<usize>(),
        Value::Object(map) => {
            map.iter().map(|(key, it)| size_of::<(String, Value)>() + key.len() + heap_size(it)).sum()
        }
    }
}

/// An API object without its managed fields. It may lack `apiVersion` and `kind`. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object(Arc<Value>);

/// The reference to an object's controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnerRef<'a> {
    pub api_version: &'a str,
    pub kind: &'a str,
    pub name: &'a str,
    pub uid: &'a str,
}

impl Object {
    pub fn new(mut value: Value) -> Self {
        value.take("metadata.managedFields");
        Object(Arc::new(value))
    }

    /// Parses only the name, namespace, UID, labels, owner references and selector in an object's JSON.
    pub fn summary(body: &[u8]) -> Self {
        let (text, mut summary) = (std::str::from_utf8(body).unwrap_or_default(), Value::Null);
        for path in SUMMARY {
            let field = path.split_once('.').and_then(|(parent, name)| scan::field(scan::seek(text, parent)?, name));
            summary.set(path, field.and_then(|field| json::parse(field.as_bytes()).ok()).unwrap_or_default());
        }
        // A clone has no spare capacity.
        Object(Arc::new(summary.clone()))
    }

    /// Returns a copy for editing.
    pub fn to_value(&self) -> Value {
        Value::clone(&self.0)
    }

    pub fn name(&self) -> &str {
        self.text("metadata.name")
    }

    pub fn namespace(&self) -> &str {
        self.text("metadata.namespace")
    }

    pub fn uid(&self) -> &str {
        self.text("metadata.uid")
    }

    pub fn labels(&self) -> Option<&Map> {
        self.map("metadata.labels")
    }

    pub fn label(&self, key: &str) -> Option<&str> {
        self.entry("metadata.labels", key)
    }

    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.entry("metadata.annotations", key)
    }

    pub fn is_terminating(&self) -> bool {
        self.has("metadata.deletionTimestamp")
    }

    pub fn has_finalizer(&self, finalizer: &str) -> bool {
        self.list("metadata.finalizers").iter().any(|item| item.as_str() == Some(finalizer))
    }

    pub fn controller(&self) -> Option<OwnerRef<'_>> {
        let owner = self.list("metadata.ownerReferences").iter().find(|owner| owner.flag("controller"))?;
        let [api_version, kind, name, uid] = ["apiVersion", "kind", "name", "uid"].map(|field| owner.text(field));
        Some(OwnerRef { api_version, kind, name, uid })
    }

    /// Returns the status condition of this type.
    pub fn condition(&self, type_: &str) -> Option<&Value> {
        self.list("status.conditions").iter().find(|condition| condition.text("type") == type_)
    }

    /// Returns whether the status condition of this type is `True`.
    pub fn is(&self, type_: &str) -> bool {
        self.condition(type_).is_some_and(|condition| condition.text("status") == "True")
    }
}

impl Deref for Object {
    type Target = Value;

    fn deref(&self) -> &Value {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn creates_parents_and_removes_null_fields() {
        let mut value = json!({"spec": {"paused": true}});
        value.set("spec.template.spec.hostname", "web");
        value.set_entry("metadata.labels", "example.com/tier", "front");
        value.set("spec.paused", Value::Null);
        value.set("status.replicas", Value::Null);
        let labels = json!({"example.com/tier": "front"});
        assert_eq!(value, json!({"metadata": {"labels": labels}, "spec": {"template": {"spec": {"hostname": "web"}}}}));
        assert_eq!(value.text("spec.template.spec.hostname"), "web");
        assert_eq!((value.int("spec.template"), value.list("spec.missing.items").len()), (None, 0));
    }
}
