//! Decodes the objects of API responses.
//!
//! serde compiles a kind's decoder once for each input type. Everything here decodes from `&str`, as kube does.
//!
//! [`field`] and [`items`] take the place of serde_json's `RawValue`. Its feature gives one key a special meaning in every
//! `Value`, so an object with that key would break the list of its kind.

use std::borrow::Cow;

use serde::de::{DeserializeOwned, IgnoredAny};

/// Decodes an object.
pub(super) fn decode<K: DeserializeOwned>(json: &str) -> serde_json::Result<K> {
    serde_json::from_str(json)
}

/// Decodes an object without its managed fields, which caches drop and which take longer to decode than the rest.
pub(super) fn decode_for_cache<K: DeserializeOwned>(json: &str) -> serde_json::Result<K> {
    decode(&without_managed_fields(json))
}

/// Returns the JSON of an object's field. It is `None` if the field is missing, or if the text is malformed up to there.
pub(super) fn field<'a>(object: &'a str, name: &str) -> Option<&'a str> {
    let mut rest = after(object, '{')?;
    loop {
        let (key, tail) = split_value(rest)?;
        let (value, tail) = split_value(after(tail, ':')?)?;
        if key.get(1..key.len() - 1) == Some(name) {
            return Some(value);
        }
        rest = after(tail, ',')?;
    }
}

/// Returns the JSON of each item of a well-formed array.
pub(super) fn items(array: &str) -> impl Iterator<Item = &str> {
    let mut rest = after(array, '[');
    std::iter::from_fn(move || {
        let (item, tail) = split_value(rest?)?;
        rest = after(tail, ',');
        Some(item)
    })
}

fn after(json: &str, punctuation: char) -> Option<&str> {
    json.trim_ascii_start().strip_prefix(punctuation)
}

/// Returns the first value and the text after it.
fn split_value(json: &str) -> Option<(&str, &str)> {
    let json = json.trim_ascii_start();
    let mut values = serde_json::Deserializer::from_str(json).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    json.split_at_checked(values.byte_offset())
}

fn without_managed_fields(json: &str) -> Cow<'_, str> {
    let Some(fields) = field(json, "metadata").and_then(|metadata| field(metadata, "managedFields")) else {
        return Cow::Borrowed(json);
    };
    // `fields` is a slice of `json`.
    let start = fields.as_ptr().addr() - json.as_ptr().addr();
    Cow::Owned([&json[..start], "null", &json[start + fields.len()..]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_fields_and_items() {
        let json = r#" { "a" : 1,"b":"\",\"c\":" , "c" : [ 2.5 ,{"c": []},null ] }"#;
        assert_eq!((field(json, "a"), field(json, "d"), field("{}", "a")), (Some("1"), None, None));
        assert_eq!(items(field(json, "c").unwrap()).collect::<Vec<_>>(), ["2.5", r#"{"c": []}"#, "null"]);
        assert_eq!((items("[ ]").count(), items("null").count()), (0, 0));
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
