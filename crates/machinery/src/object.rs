//! The storage encoding of objects.
//!
//! An object is stored as JSON with `metadata` first and all other keys sorted. It omits `apiVersion` and `kind`, which
//! follow from the key and the requested version. Once a write has a revision, `metadata.resourceVersion` is spliced in
//! just before `metadata.uid`.
//!
//! The resulting bytes are never encoded again. A list item uses them unchanged, and a single object only needs
//! `apiVersion` and `kind` inserted after the opening brace.

use compact_str::ToCompactString as _;

use crate::json::{Map, Value, scan, write_compact, write_string};

/// An encoded object that has no `resourceVersion` yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encoded {
    /// JSON without `apiVersion`, `kind` and `metadata.resourceVersion`.
    pub bytes: Vec<u8>,
    /// The offset at which to insert `"resourceVersion":"…",`.
    pub splice: usize,
}

impl Encoded {
    /// Encodes an object without `apiVersion`, `kind` and `metadata.resourceVersion`. Returns `None` if it has no
    /// `metadata.uid`.
    pub fn of(object: &Map) -> Option<Encoded> {
        let metadata = object.get("metadata")?.as_object()?;
        let mut bytes = Vec::with_capacity(1024);
        bytes.extend_from_slice(b"{\"metadata\":{");
        let mut splice = None;
        let mut first = true;
        for (key, value) in metadata.iter().filter(|(key, _)| *key != "resourceVersion") {
            if !std::mem::take(&mut first) {
                bytes.push(b',');
            }
            if key == "uid" {
                splice = Some(bytes.len());
            }
            write_string(key, &mut bytes);
            bytes.push(b':');
            write_compact(value, &mut bytes);
        }
        bytes.push(b'}');
        for (key, value) in object.iter().filter(|(key, _)| !matches!(*key, "apiVersion" | "kind" | "metadata")) {
            bytes.push(b',');
            write_string(key, &mut bytes);
            bytes.push(b':');
            write_compact(value, &mut bytes);
        }
        bytes.push(b'}');
        Some(Encoded { bytes, splice: splice? })
    }

    /// Returns the final bytes, with `resourceVersion` set to `revision`.
    pub fn at_revision(&self, revision: u64) -> Vec<u8> {
        const START: &[u8] = b"\"resourceVersion\":\"";
        const END: &[u8] = b"\",";
        let digits = revision.to_compact_string();
        let mut out = Vec::with_capacity(self.bytes.len() + START.len() + digits.len() + END.len());
        out.extend_from_slice(&self.bytes[..self.splice]);
        out.extend_from_slice(START);
        out.extend_from_slice(digits.as_bytes());
        out.extend_from_slice(END);
        out.extend_from_slice(&self.bytes[self.splice..]);
        out
    }
}

/// Returns the prefix that replaces a stored object's opening brace in a response, such as
/// `{"apiVersion":"v1","kind":"ConfigMap",`.
pub fn type_prefix(api_version: &str, kind: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(32 + api_version.len() + kind.len());
    out.extend_from_slice(b"{\"apiVersion\":");
    write_string(api_version, &mut out);
    out.extend_from_slice(b",\"kind\":");
    write_string(kind, &mut out);
    out.push(b',');
    out
}

/// Returns the `metadata` JSON of a stored object without scanning the rest. Returns `None` if `body` is not in the
/// storage encoding.
pub fn stored_metadata(body: &[u8]) -> Option<&[u8]> {
    let rest = body.strip_prefix(b"{\"metadata\":")?;
    rest.get(..scan::value_length(rest)?)
}

/// Returns `metadata.<field>` if it is a string.
pub fn metadata_str<'a>(object: &'a Map, field: &str) -> Option<&'a str> {
    object.get("metadata")?.get(field)?.as_str()
}

/// Returns the object's `metadata`, creating it if it is absent. Returns `None` if it is not an object.
pub fn metadata_mut(object: &mut Map) -> Option<&mut Map> {
    match object.get_or_insert_with("metadata", || Value::Object(Map::new())) {
        Value::Object(map) => Some(map),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::parse;

    #[test]
    fn omits_type_meta_and_splices_resource_version() {
        let object = parse(br#"{"kind":"K","apiVersion":"v1","data":{"b":"1"},"metadata":{"uid":"u","name":"n","resourceVersion":"7"}}"#)
            .expect("parses");
        let encoded = Encoded::of(object.as_object().expect("an object")).expect("has a uid");
        let bytes = encoded.at_revision(42);
        assert_eq!(
            String::from_utf8_lossy(&bytes),
            r#"{"metadata":{"name":"n","resourceVersion":"42","uid":"u"},"data":{"b":"1"}}"#
        );
        let full = [type_prefix("v1", "K"), bytes[1..].to_vec()].concat();
        assert_eq!(parse(&full).expect("parses").at(&["metadata", "resourceVersion"]), Some(&Value::from("42")));
    }

    #[test]
    fn extracts_metadata_without_parsing_the_rest() {
        let metadata = r#"{"annotations":{"a":"}\"{\\"},"finalizers":["x"],"uid":"u"}"#;
        let check = |body: &str, expect: Option<&str>| {
            let found = stored_metadata(body.as_bytes()).map(String::from_utf8_lossy);
            assert_eq!(found.as_deref(), expect, "{body}");
        };
        check(&format!(r#"{{"metadata":{metadata},"spec":{{"metadata":{{}}}}}}"#), Some(metadata));
        check(&format!(r#"{{"metadata":{metadata},"spec": this is never read"#), Some(metadata));
        check(r#"{"spec":{},"metadata":{"uid":"u"}}"#, None);
        check(r#"{"metadata":{"uid":"u}"#, None);
        check("", None);
        let object = parse(format!(r#"{{"metadata":{metadata},"z":1}}"#).as_bytes()).expect("parses");
        let stored = Encoded::of(object.as_object().expect("an object")).expect("has a uid").at_revision(7);
        let found = stored_metadata(&stored).and_then(|text| parse(text).ok());
        let full = parse(&stored).expect("parses");
        assert_eq!(found.as_ref(), full.as_object().and_then(|object| object.get("metadata")));
    }
}
