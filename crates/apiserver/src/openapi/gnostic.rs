//! Table-driven encoding of JSON OpenAPI documents as gnostic's `OpenAPIv2.proto` and `OpenAPIv3.proto` messages.
//!
//! Fields that are neither in a table nor extensions (`x-…`) are omitted, such as `oneOf` in v2.

pub(super) mod v2;
pub(super) mod v3;

use allotment_machinery::json::{Map, Value};

/// A protobuf message's fields, and the field number for its extensions (0 if it has none).
#[derive(Debug)]
pub(super) struct Descriptor {
    pub(super) fields: &'static [(&'static str, u32, Field)],
    pub(super) extensions: u32,
}

/// The protobuf encoding of a JSON field.
#[derive(Debug)]
pub(super) enum Field {
    String,
    /// A repeated string.
    Strings,
    /// A string wrapped in a message, used for a schema's type.
    WrappedString,
    Bool,
    Integer,
    Double,
    /// Any value, as YAML.
    Any,
    /// A repeated `Any`.
    Anys,
    /// A default value: a message with a number, boolean or string. It is empty for other types.
    Scalar,
    Message(&'static Descriptor),
    /// A repeated message.
    Messages(&'static Descriptor),
    /// A `oneof` of a message and a reference.
    OrReference(&'static Descriptor),
    /// A repeated `OrReference`.
    OrReferences(&'static Descriptor),
    /// A value wrapped in a message, under this field number.
    Wrapped(u32, &'static Field),
    /// A message of name-value pairs: the field number of the entries, and the encoding of the values.
    Named(u32, &'static Field),
    /// A schema or a boolean (`additionalProperties`).
    OrBool(&'static Field),
    /// A repeated field.
    Repeated(&'static Field),
    /// An OpenAPI v2 body, query or path parameter.
    V2Parameter,
}

/// Encodes a JSON object as the message that `descriptor` describes.
pub(super) fn encode(descriptor: &Descriptor, value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some(map) = value.as_object() {
        encode_fields(descriptor, map, &mut out);
    }
    out
}

/// Encodes a name-value pair as field `number`.
pub(super) fn entry(number: u32, name: &str, value: &[u8]) -> Vec<u8> {
    let mut inner = Vec::with_capacity(name.len() + value.len() + 8);
    bytes(1, name.as_bytes(), &mut inner);
    bytes(2, value, &mut inner);
    let mut out = Vec::with_capacity(inner.len() + 8);
    bytes(number, &inner, &mut out);
    out
}

/// Appends a length-delimited field.
pub(super) fn bytes(number: u32, content: &[u8], out: &mut Vec<u8>) {
    varint(u64::from(number) << 3 | 2, out);
    varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

fn varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn encode_fields(descriptor: &Descriptor, map: &Map, out: &mut Vec<u8>) {
    for (name, number, field) in descriptor.fields {
        if let Some(value) = map.get(name) {
            write(*number, field, value, out);
        }
    }
    if descriptor.extensions == 0 {
        return;
    }
    for (name, value) in map.iter().filter(|(name, _)| name.starts_with("x-")) {
        out.extend_from_slice(&entry(descriptor.extensions, name, &any(value)));
    }
}

/// Encodes an `Any`. Its field 2 holds YAML, which is a superset of JSON.
fn any(value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    bytes(2, &value.to_vec(), &mut out);
    out
}

fn write(number: u32, field: &Field, value: &Value, out: &mut Vec<u8>) {
    let list = value.as_array().unwrap_or_default();
    match field {
        Field::String => bytes(number, value.as_str().unwrap_or_default().as_bytes(), out),
        Field::Strings => list.iter().for_each(|text| write(number, &Field::String, text, out)),
        Field::WrappedString => {
            let mut inner = Vec::new();
            write(1, &Field::String, value, &mut inner);
            bytes(number, &inner, out);
        }
        Field::Bool => {
            if value.as_bool() == Some(true) {
                varint(u64::from(number) << 3, out);
                varint(1, out);
            }
        }
        Field::Integer => {
            varint(u64::from(number) << 3, out);
            varint(value.as_i64().unwrap_or_default().cast_unsigned(), out);
        }
        Field::Double => double(number, value, out),
        Field::Any => bytes(number, &any(value), out),
        Field::Anys => list.iter().for_each(|value| write(number, &Field::Any, value, out)),
        Field::Scalar => {
            let mut inner = Vec::new();
            match value {
                Value::Number(_) => double(1, value, &mut inner),
                // A `oneof` field is encoded even if it is false.
                Value::Bool(flag) => inner.extend_from_slice(&[2 << 3, u8::from(*flag)]),
                Value::String(text) => bytes(3, text.as_bytes(), &mut inner),
                Value::Null | Value::Array(_) | Value::Object(_) => {}
            }
            bytes(number, &inner, out);
        }
        Field::Message(descriptor) => bytes(number, &encode(descriptor, value), out),
        Field::Messages(descriptor) => list.iter().for_each(|value| bytes(number, &encode(descriptor, value), out)),
        Field::OrReference(descriptor) => {
            let mut inner = Vec::new();
            match value.get("$ref") {
                Some(target) => {
                    let mut reference = Vec::new();
                    write(1, &Field::String, target, &mut reference);
                    bytes(2, &reference, &mut inner);
                }
                None => bytes(1, &encode(descriptor, value), &mut inner),
            }
            bytes(number, &inner, out);
        }
        Field::OrReferences(descriptor) => {
            list.iter().for_each(|value| write(number, &Field::OrReference(descriptor), value, out));
        }
        Field::Wrapped(inner_number, field) => {
            let mut inner = Vec::new();
            write(*inner_number, field, value, &mut inner);
            bytes(number, &inner, out);
        }
        Field::Named(entries, field) => {
            let mut inner = Vec::new();
            for (name, value) in value.as_object().into_iter().flat_map(Map::iter) {
                let mut named = Vec::new();
                bytes(1, name.as_bytes(), &mut named);
                write(2, field, value, &mut named);
                bytes(*entries, &named, &mut inner);
            }
            bytes(number, &inner, out);
        }
        Field::OrBool(field) => {
            let mut inner = Vec::new();
            match value {
                Value::Bool(flag) => inner.extend_from_slice(&[2 << 3, u8::from(*flag)]),
                other => write(1, field, other, &mut inner),
            }
            bytes(number, &inner, out);
        }
        Field::Repeated(field) => list.iter().for_each(|value| write(number, field, value, out)),
        Field::V2Parameter => bytes(number, &v2::parameter(value), out),
    }
}

fn double(number: u32, value: &Value, out: &mut Vec<u8>) {
    let Value::Number(literal) = value else { return };
    let value: f64 = literal.as_str().parse().unwrap_or_default();
    varint(u64::from(number) << 3 | 1, out);
    out.extend_from_slice(&value.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json::parse;

    use super::*;

    #[track_caller]
    fn check(descriptor: &Descriptor, text: &str, expect: &[u8]) {
        assert_eq!(encode(descriptor, &parse(text.as_bytes()).expect(text)), expect, "{text}");
    }

    #[test]
    fn encodes_varints() {
        let mut out = Vec::new();
        bytes(8, &[0; 300], &mut out);
        assert_eq!(out[..3], [0x42, 0xac, 0x02]);
        let mut out = Vec::new();
        bytes(16, b"", &mut out);
        assert_eq!(out, [0x82, 0x01, 0]);
    }

    #[test]
    fn encodes_v3_schemas() {
        check(&v3::SCHEMA, r#"{"type":"string"}"#, b"\xca\x01\x06string");
        check(&v3::SCHEMA, r#"{"default":""}"#, b"\x8a\x02\x02\x1a\x00");
        check(&v3::SCHEMA, r#"{"default":false}"#, b"\x8a\x02\x02\x10\x00");
        check(&v3::SCHEMA, r#"{"default":{}}"#, b"\x8a\x02\x00");
        check(&v3::SCHEMA, r##"{"items":{"$ref":"#/a"}}"##, b"\xf2\x01\x09\x0a\x07\x12\x05\x0a\x03#/a".as_slice());
        check(&v3::SCHEMA, r#"{"additionalProperties":true}"#, b"\x82\x02\x02\x10\x01");
        check(&v3::SCHEMA, r#"{"x-a":true}"#, b"\xa2\x02\x0d\x0a\x03x-a\x12\x06\x12\x04true");
        check(&v3::SCHEMA, r#"{"unknown":1}"#, b"");
    }

    #[test]
    fn encodes_v2_schemas() {
        check(&v2::SCHEMA, r##"{"$ref":"#/a"}"##, b"\x0a\x03#/a");
        check(&v2::SCHEMA, r#"{"type":"string"}"#, b"\xb2\x01\x08\x0a\x06string");
        check(&v2::SCHEMA, r#"{"oneOf":[{}]}"#, b"");
        check(&v2::SCHEMA, r#"{"properties":{"a":{"maxLength":5}}}"#, b"\xca\x01\x09\x0a\x07\x0a\x01a\x12\x02\x58\x05");
    }

    #[test]
    fn encodes_v2_parameters_by_location() {
        let parameter = |text: &str| v2::parameter(&parse(text.as_bytes()).expect(text));
        assert_eq!(parameter(r#"{"in":"query","name":"q"}"#), b"\x0a\x0e\x12\x0c\x1a\x0a\x12\x05query\x22\x01q");
        assert_eq!(parameter(r#"{"in":"path","name":"p"}"#), b"\x0a\x0d\x12\x0b\x22\x09\x12\x04path\x22\x01p");
        assert_eq!(parameter(r#"{"in":"body","name":"b"}"#), b"\x0a\x0b\x0a\x09\x12\x01b\x1a\x04body");
        assert_eq!(parameter(r##"{"$ref":"#/p"}"##), b"\x12\x05\x0a\x03#/p");
    }
}
