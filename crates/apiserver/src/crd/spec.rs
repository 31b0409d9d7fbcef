//! Accessors for the fields of a CRD in JSON form. Missing fields read as empty.

use allotment_machinery::json::{Map, Value};

/// Returns the CRD's `spec`.
pub(super) fn of(crd: &Map) -> &Map {
    static NONE: Map = Map::new();
    crd.get("spec").and_then(Value::as_object).unwrap_or(&NONE)
}

/// Returns a string field.
pub(super) fn text<'a>(map: &'a Map, name: &str) -> &'a str {
    map.get(name).and_then(Value::as_str).unwrap_or("")
}

/// Returns the strings in a list field.
pub(super) fn strings<'a>(map: &'a Map, name: &str) -> impl Iterator<Item = &'a str> {
    list(map, name).iter().filter_map(Value::as_str)
}

/// Returns a list field.
pub(super) fn list<'a>(map: &'a Map, name: &str) -> &'a [Value] {
    map.get(name).and_then(Value::as_array).unwrap_or_default()
}

/// Returns an object field.
pub(super) fn map<'a>(map: &'a Map, name: &str) -> &'a Map {
    static NONE: Map = Map::new();
    map.get(name).and_then(Value::as_object).unwrap_or(&NONE)
}

/// Returns `spec.group`.
pub(super) fn group(crd: &Map) -> &str {
    text(of(crd), "group")
}

/// Returns `spec.names`.
pub(super) fn names(crd: &Map) -> &Map {
    map(of(crd), "names")
}

/// Returns `spec.versions`, in declaration order.
pub(super) fn versions(crd: &Map) -> impl Iterator<Item = VersionSpec<'_>> {
    list(of(crd), "versions").iter().filter_map(Value::as_object).map(VersionSpec)
}

/// One of `spec.versions`.
#[derive(Clone, Copy)]
pub(super) struct VersionSpec<'a>(pub(super) &'a Map);

impl<'a> VersionSpec<'a> {
    pub(super) fn name(self) -> &'a str {
        text(self.0, "name")
    }

    pub(super) fn is_storage(self) -> bool {
        self.flag("storage")
    }

    /// Returns whether the field `name` is true.
    pub(super) fn flag(self, name: &str) -> bool {
        self.0.get(name) == Some(&Value::Bool(true))
    }

    pub(super) fn schema(self) -> Option<&'a Value> {
        self.0.get("schema")?.get("openAPIV3Schema").filter(|value| !value.is_null())
    }

    /// Returns a field, treating null and an empty list as unset.
    pub(super) fn field(self, name: &str) -> Option<&'a Value> {
        self.0.get(name).filter(|value| !value.is_null() && value.as_array().is_none_or(|items| !items.is_empty()))
    }

    /// Returns whether the status subresource is enabled.
    pub(super) fn has_status(self) -> bool {
        self.subresource("status").is_some()
    }

    pub(super) fn subresource(self, name: &str) -> Option<&'a Map> {
        self.0.get("subresources")?.get(name)?.as_object()
    }
}
