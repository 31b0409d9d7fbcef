//! A test-only encoder that mimics Go's generated protobuf code for any kind in the type table.

use allotment_machinery::json::{Map, Value};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::MAGIC;
use crate::builtin::{self, Message, SCHEMA_PROPS, Type};

/// Encodes a request body, including the prefix and the envelope.
pub(super) fn body(api_version: &str, kind: &str, message: &'static Message, object: &Map) -> Vec<u8> {
    let mut type_meta = Vec::new();
    bytes(1, api_version.as_bytes(), &mut type_meta);
    bytes(2, kind.as_bytes(), &mut type_meta);
    let mut out = MAGIC.to_vec();
    bytes(1, &type_meta, &mut out);
    bytes(2, &encode(message, object), &mut out);
    bytes(3, b"", &mut out);
    bytes(4, b"", &mut out);
    out
}

pub(super) fn varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub(super) fn tag(number: u32, wire_type: u8, out: &mut Vec<u8>) {
    varint(u64::from(number) << 3 | u64::from(wire_type), out);
}

pub(super) fn bytes(number: u32, content: &[u8], out: &mut Vec<u8>) {
    tag(number, 2, out);
    varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

fn integer(number: u32, value: i64, out: &mut Vec<u8>) {
    tag(number, 0, out);
    varint(value as u64, out);
}

/// Encodes a message. Like Go, it writes non-pointer fields even if they are unset.
pub(super) fn encode(message: &'static Message, object: &Map) -> Vec<u8> {
    let mut out = Vec::new();
    for field in message.fields.iter().filter(|field| field.number != 0) {
        if let (".", Type::Message(name)) = (field.name, &field.ty) {
            bytes(field.number, &encode(builtin::message(name).expect(name), object), &mut out);
            continue;
        }
        match (object.get(field.name).filter(|value| !value.is_null()), &field.ty) {
            (Some(Value::Array(items)), Type::List(element)) => {
                items.iter().for_each(|item| value(field.number, element, item, &mut out))
            }
            (Some(Value::Object(map)), Type::Map(element)) => {
                for (key, item) in map.iter() {
                    let mut entry = Vec::new();
                    bytes(1, key.as_bytes(), &mut entry);
                    value(2, element, item, &mut entry);
                    bytes(field.number, &entry, &mut out);
                }
            }
            (Some(json), ty) => value(field.number, ty, json, &mut out),
            (None, _) if field.pointer => {}
            (None, Type::String) => bytes(field.number, b"", &mut out),
            (None, Type::Bool | Type::Int32 | Type::Int64) => integer(field.number, 0, &mut out),
            (None, Type::Time | Type::MicroTime) => bytes(field.number, b"", &mut out),
            (None, Type::Message(name)) => {
                bytes(field.number, &encode(builtin::message(name).expect(name), &Map::new()), &mut out);
            }
            (None, _) => {}
        }
    }
    out
}

fn value(number: u32, ty: &'static Type, json: &Value, out: &mut Vec<u8>) {
    let wrap = |field: u32, content: &[u8]| {
        let mut inner = Vec::new();
        bytes(field, content, &mut inner);
        inner
    };
    let schema =
        |json: &Value| encode(builtin::message(SCHEMA_PROPS).expect("exists"), json.as_object().expect("a schema"));
    let repeated = |field: u32, items: &[Value], content: &dyn Fn(&Value) -> Vec<u8>| {
        let mut inner = Vec::new();
        items.iter().for_each(|item| bytes(field, &content(item), &mut inner));
        inner
    };
    let text = |json: &Value| json.as_str().unwrap_or_default().as_bytes().to_vec();
    match (ty, json) {
        (Type::Bool, json) => integer(number, i64::from(json.as_bool() == Some(true)), out),
        (Type::Int32 | Type::Int64, json) => integer(number, json.as_i64().unwrap_or(0), out),
        (Type::Double, Value::Number(json)) => {
            tag(number, 1, out);
            out.extend_from_slice(&json.as_f64().to_le_bytes());
        }
        (Type::Bytes, json) => bytes(number, &STANDARD.decode(text(json)).expect("base64"), out),
        (Type::String, json) => bytes(number, &text(json), out),
        (Type::Quantity, json) => bytes(number, &wrap(1, &text(json)), out),
        (Type::Time | Type::MicroTime, Value::String(json)) => {
            let time: jiff::Timestamp = json.parse().expect("a time");
            let mut inner = Vec::new();
            integer(1, time.as_second(), &mut inner);
            integer(2, i64::from(time.subsec_nanosecond()), &mut inner);
            bytes(number, &inner, out);
        }
        (Type::Time | Type::MicroTime, _) => bytes(number, b"", out),
        (Type::IntOrString, json) => {
            let mut inner = Vec::new();
            integer(1, i64::from(json.as_str().is_some()), &mut inner);
            integer(2, json.as_i64().unwrap_or(0), &mut inner);
            bytes(3, &text(json), &mut inner);
            bytes(number, &inner, out);
        }
        (Type::RawExtension | Type::FieldsV1 | Type::Json, json) => bytes(number, &wrap(1, &json.to_vec()), out),
        (Type::Items, Value::Array(items)) => bytes(number, &repeated(1, items, &text), out),
        (Type::SchemaOrBool, Value::Bool(allows)) => {
            let mut inner = Vec::new();
            integer(1, i64::from(*allows), &mut inner);
            bytes(number, &inner, out);
        }
        (Type::SchemaOrBool, json) => {
            let mut inner = Vec::new();
            integer(1, 1, &mut inner);
            bytes(2, &schema(json), &mut inner);
            bytes(number, &inner, out);
        }
        (Type::SchemaOrArray, Value::Array(items)) => bytes(number, &repeated(2, items, &schema), out),
        (Type::SchemaOrStrings, Value::Array(items)) => bytes(number, &repeated(2, items, &text), out),
        (Type::SchemaOrArray | Type::SchemaOrStrings, json) => bytes(number, &wrap(1, &schema(json)), out),
        (Type::Message(name), json) => {
            let message = builtin::message(name).expect(name);
            bytes(number, &encode(message, json.as_object().unwrap_or(&Map::new())), out);
        }
        (ty, json) => panic!("{json} is not a valid {ty:?}"),
    }
}
