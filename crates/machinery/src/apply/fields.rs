//! The `FieldsV1` encoding of field sets: nested objects keyed by path element. The key `.` marks a field that is a
//! member of the set and also has children in it.

use super::element::{ElementError, PathElement};
use super::scalar;
use super::set::{FieldSet, Node};
use crate::json::{Key, Map, Value};

/// An error decoding `FieldsV1`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldsError {
    /// A key is not a valid path element.
    #[error("parsing key as path element: {0}")]
    Element(ElementError),
    /// A value is not an object.
    #[error("fieldsV1 values must be objects, got {0}")]
    NoObject(&'static str),
}

impl FieldSet {
    /// Decodes `fieldsV1`, skipping path elements of unknown types and their children.
    ///
    /// # Errors
    /// Fails if a path element is malformed or a value is not an object.
    pub(crate) fn from_fields(fields: &Value) -> Result<FieldSet, FieldsError> {
        Ok(read(fields)?.1)
    }

    /// Encodes the set as `fieldsV1`.
    pub(crate) fn to_fields(&self) -> Value {
        Value::Object(write(self, false))
    }

    /// Serializes the set as `fieldsV1` JSON, with keys in path element order instead of string order.
    pub fn to_json(&self) -> String {
        let mut out = String::new();
        write_text(self, false, &mut out);
        out
    }
}

/// Returns whether the field itself is a member, and the set of its children.
fn read(value: &Value) -> Result<(bool, FieldSet), FieldsError> {
    let map = match value {
        Value::Object(map) => map,
        Value::Null => return Ok((true, FieldSet::new())),
        other => return Err(FieldsError::NoObject(other.type_name())),
    };
    let mut children = FieldSet::with_capacity(map.len());
    let mut is_member = false;
    for (key, value) in map.iter() {
        if key == "." {
            is_member = true;
            continue;
        }
        let element = match PathElement::parse(key) {
            Ok(element) => element,
            Err(ElementError::UnknownKind) => continue,
            Err(error) => return Err(FieldsError::Element(error)),
        };
        let (member, nested) = read(value)?;
        children.push(Node { element, member, children: nested });
    }
    Ok((is_member || children.is_empty(), children))
}

fn write(set: &FieldSet, is_member: bool) -> Map {
    if set.is_empty() {
        return Map::new();
    }
    let mut entries = Vec::with_capacity(set.nodes().len() + usize::from(is_member));
    if is_member {
        entries.push((Key::const_new("."), Value::Object(Map::new())));
    }
    for node in set.nodes() {
        let key = node.element.name().map_or_else(|| node.element.text().into(), |name| Key::const_new("f:") + name);
        entries.push((key, Value::Object(write(&node.children, node.member))));
    }
    Map::from_entries(entries)
}

fn write_text(set: &FieldSet, is_member: bool, out: &mut String) {
    out.push('{');
    let mut comma = "";
    if is_member && !set.is_empty() {
        out.push_str("\".\":{}");
        comma = ",";
    }
    for node in set.nodes() {
        out.push_str(comma);
        comma = ",";
        scalar::write_json_string(&node.element.text(), false, out);
        out.push(':');
        write_text(&node.children, node.member, out);
    }
    out.push('}');
}
