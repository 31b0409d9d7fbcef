//! A borrowed view of the JSON schema in a CRD.

use crate::field::Path;
use crate::json::{Map, Value};

/// A JSON schema node. A value that is not an object is treated as an empty schema.
#[derive(Clone, Copy)]
pub(super) struct Raw<'a>(Option<&'a Map>);

/// A logical junctor keyword.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Junctor {
    AllOf,
    AnyOf,
    OneOf,
    Not,
}

impl Junctor {
    const ALL: [Junctor; 4] = [Junctor::AllOf, Junctor::AnyOf, Junctor::OneOf, Junctor::Not];

    fn name(self) -> &'static str {
        match self {
            Junctor::AllOf => "allOf",
            Junctor::AnyOf => "anyOf",
            Junctor::OneOf => "oneOf",
            Junctor::Not => "not",
        }
    }

    /// Returns the path of the nested schema. `at` is its index, or `None` for `not`.
    pub(super) fn path(self, path: &Path, at: Option<usize>) -> Path {
        let path = path.child(self.name());
        at.map_or(path.clone(), |index| path.index(index))
    }
}

impl<'a> Raw<'a> {
    pub(super) fn new(value: &'a Value) -> Self {
        Raw(value.as_object())
    }

    /// Returns the keyword's value unless it is null.
    pub(super) fn get(self, name: &str) -> Option<&'a Value> {
        self.0?.get(name).filter(|value| !value.is_null())
    }

    /// Returns the keyword's value if it is a non-empty string.
    pub(super) fn text(self, name: &str) -> Option<&'a str> {
        self.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    /// Returns `type`, or an empty string if it is unspecified.
    pub(super) fn kind(self) -> &'a str {
        self.text("type").unwrap_or("")
    }

    /// Returns whether the keyword is `true`.
    pub(super) fn flag(self, name: &str) -> bool {
        self.get(name) == Some(&Value::Bool(true))
    }

    /// Returns whether the keyword is set. Empty and `false` values count as unset, except for keywords where they are
    /// meaningful.
    pub(super) fn is_set(self, name: &str) -> bool {
        let Some(value) = self.get(name) else { return false };
        if matches!(name, "default" | "additionalProperties" | "externalDocs" | "dependencies" | "example" | "$ref") {
            return true;
        }
        match value {
            Value::Null | Value::Bool(false) => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(map) => !map.is_empty() || matches!(name, "not" | "items" | "additionalItems"),
            Value::Bool(true) | Value::Number(_) => true,
        }
    }

    /// Returns whether any keyword outside `allowed` is set.
    pub(super) fn has_keywords_except(self, allowed: &[&str]) -> bool {
        self.0.is_some_and(|map| map.keys().any(|name| !allowed.contains(&name) && self.is_set(name)))
    }

    /// Iterates over the schemas in a map-valued keyword.
    fn nodes(self, name: &str) -> impl Iterator<Item = (&'a str, Raw<'a>)> + use<'a> {
        let map = self.get(name).and_then(Value::as_object);
        map.into_iter().flat_map(Map::iter).map(|(name, value)| (name, Raw::new(value)))
    }

    pub(super) fn properties(self) -> impl Iterator<Item = (&'a str, Raw<'a>)> + use<'a> {
        self.nodes("properties")
    }

    pub(super) fn property(self, name: &str) -> Option<Raw<'a>> {
        self.get("properties")?.get(name).map(Raw::new)
    }

    /// Returns the item schema, or `None` if `items` is absent or a list.
    pub(super) fn items(self) -> Option<Raw<'a>> {
        self.get("items").filter(|value| value.as_object().is_some()).map(Raw::new)
    }

    /// Returns whether `additionalProperties` is present.
    pub(super) fn has_additional(self) -> bool {
        self.get("additionalProperties").is_some()
    }

    /// Returns `additionalProperties` if it is a schema.
    pub(super) fn additional(self) -> Option<Raw<'a>> {
        self.get("additionalProperties").filter(|value| value.as_object().is_some()).map(Raw::new)
    }

    /// Returns the items of a list-valued keyword.
    pub(super) fn list(self, name: &str) -> &'a [Value] {
        self.get(name).and_then(Value::as_array).unwrap_or_default()
    }

    /// Iterates over the strings in a list-valued keyword.
    pub(super) fn strings(self, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.list(name).iter().filter_map(Value::as_str)
    }

    /// Iterates over the schemas nested in junctors, with each one's junctor and index.
    pub(super) fn junctors(self) -> impl Iterator<Item = (Junctor, Option<usize>, Raw<'a>)> {
        Junctor::ALL.into_iter().flat_map(move |junctor| {
            let nodes: Vec<(Junctor, Option<usize>, Raw<'a>)> = match junctor {
                Junctor::Not => self.get("not").map(|value| (junctor, None, Raw::new(value))).into_iter().collect(),
                _ => {
                    let list = self.list(junctor.name()).iter().enumerate();
                    list.map(|(index, value)| (junctor, Some(index), Raw::new(value))).collect()
                }
            };
            nodes
        })
    }

    /// Returns whether `anyOf` is exactly `[{type: integer}, {type: string}]`.
    pub(super) fn is_int_or_string_choice(self) -> bool {
        let [first, second] = self.list("anyOf") else { return false };
        let only = |value: &Value, kind: &str| {
            let node = Raw::new(value);
            node.kind() == kind && !node.has_keywords_except(&["type"])
        };
        only(first, "integer") && only(second, "string")
    }
}
