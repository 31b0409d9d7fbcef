//! Decodes the objects of API responses.
//!
//! serde compiles a kind's decoder once for each input type. Everything here decodes from `&str`, as kube does.
//!
//! [`scan`] takes the place of serde_json's `RawValue`. Its feature gives one key a special meaning in every
//! `Value`, so an object with that key would break the list of its kind.

use std::borrow::Cow;

use allotment_core::write::ObjectKey;
use allotment_machinery::json::scan;
use kube::api::ObjectMeta;
use serde::de::DeserializeOwned;

/// Decodes an object.
pub(crate) fn decode<K: DeserializeOwned>(json: &str) -> serde_json::Result<K> {
    serde_json::from_str(json)
}

/// Decodes an object without its managed fields, which caches drop and which take longer to decode than the rest.
pub(crate) fn decode_for_cache<K: DeserializeOwned>(json: &str) -> serde_json::Result<K> {
    decode(&without_managed_fields(json))
}

/// Decodes only an object's metadata, without the managed fields.
pub fn decode_metadata(json: &str) -> serde_json::Result<ObjectMeta> {
    let metadata = scan::field(json, "metadata").unwrap_or_default();
    decode(&replace_with_null(metadata, scan::field(metadata, "managedFields")))
}

/// Decodes like [`decode_for_cache`], unless `is_watched` returns true for the object's numeric resource version.
pub fn decode_unless_watched<K: DeserializeOwned>(
    json: &str,
    is_watched: impl FnOnce(u64) -> bool,
) -> serde_json::Result<Option<K>> {
    let scanned = Scanned::of(json);
    if scanned.version.is_some_and(is_watched) {
        return Ok(None);
    }
    decode(&scanned.without_managed_fields()).map(Some)
}

/// An object's JSON, with the metadata that tells whether a cache needs it. One pass finds all of it.
#[derive(Default)]
pub(crate) struct Scanned<'a> {
    json: &'a str,
    /// The JSON of the field, like `name` and `managed_fields`.
    namespace: Option<&'a str>,
    name: Option<&'a str>,
    managed_fields: Option<&'a str>,
    /// The resource version, if it is numeric.
    version: Option<u64>,
}

impl<'a> Scanned<'a> {
    pub(crate) fn of(json: &'a str) -> Self {
        let mut scanned = Scanned { json, ..Scanned::default() };
        for (field, value) in scan::fields(scan::seek(json, "metadata").unwrap_or_default()) {
            match field {
                "namespace" => scanned.namespace = Some(value),
                "name" => scanned.name = Some(value),
                "managedFields" => scanned.managed_fields = Some(value),
                "resourceVersion" => scanned.version = parse_version(value),
                _ => {}
            }
        }
        scanned
    }

    /// Returns the object's key and numeric resource version.
    pub(crate) fn identify(&self) -> Option<(ObjectKey, u64)> {
        let namespace = self.namespace.map_or(Some(""), plain_text)?;
        let name = plain_text(self.name?)?;
        Some((ObjectKey::new(namespace, name), self.version?))
    }

    pub(crate) fn without_managed_fields(&self) -> Cow<'a, str> {
        replace_with_null(self.json, self.managed_fields)
    }
}

/// Returns the contents of a JSON string, unless it has escapes.
fn plain_text(json: &str) -> Option<&str> {
    scan::unquote(json).filter(|text| !text.contains('\\'))
}

fn parse_version(json: &str) -> Option<u64> {
    scan::unquote(json)?.parse::<u64>().ok().filter(|version| *version > 0)
}

pub(crate) fn without_managed_fields(json: &str) -> Cow<'_, str> {
    replace_with_null(json, scan::seek(json, "metadata").and_then(|metadata| scan::field(metadata, "managedFields")))
}

/// Replaces `value`, which must be a slice of `json`.
fn replace_with_null<'a>(json: &'a str, value: Option<&str>) -> Cow<'a, str> {
    let Some(value) = value else { return Cow::Borrowed(json) };
    let start = value.as_ptr().addr() - json.as_ptr().addr();
    Cow::Owned([&json[..start], "null", &json[start + value.len()..]].concat())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn skips_only_versions_that_the_watch_has_delivered() {
        for (version, is_decoded) in [("7", false), ("8", true), ("0", true), ("opaque", true)] {
            let object = |fields: Value| json!({"metadata": {"managedFields": fields, "resourceVersion": version}});
            let decoded = decode_unless_watched::<Value>(&object(json!([{}])).to_string(), |version| version <= 7);
            assert_eq!(decoded.unwrap(), is_decoded.then(|| object(Value::Null)), "{version}");
        }
        assert!(decode_unless_watched::<Value>("{", |_| true).is_err());
    }

    #[test]
    fn identifies_an_object_by_its_own_metadata() {
        let object = |version| {
            let fields = r#""labels": {"name": "x"}, "name": "a", "namespace": "n""#;
            format!(r#"{{"metadata": {{{fields}, "resourceVersion": "{version}"}}, "name": "y"}}"#)
        };
        assert_eq!(Scanned::of(&object("7")).identify(), Some((ObjectKey::new("n", "a"), 7)));
        assert_eq!(Scanned::of(&object("opaque")).identify(), None);
    }

    #[test]
    fn removes_only_the_objects_own_managed_fields() {
        let object = |fields| {
            let nested = r#"{"metadata": {"managedFields": [1]}}"#;
            format!(r#"{{"data": {nested}, "metadata": {{"name": "é", "managedFields": {fields} , "uid": "u"}}}}"#)
        };
        assert_eq!(without_managed_fields(&object(r#"[{"manager": "]"}]"#)), object("null"));
        for unchanged in [r#"{"metadata": {}}"#, r#"{"kind": "Status"}"#, "{"] {
            assert_eq!(without_managed_fields(unchanged), unchanged);
        }
    }
}
