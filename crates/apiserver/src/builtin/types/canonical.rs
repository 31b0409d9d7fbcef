//! Converts built-in objects to the canonical JSON that a round trip through their Go types produces.
//!
//! Unknown fields are dropped, empty values follow the JSON tags, and times and bytes are normalized. Every response
//! uses this form, so the conversion runs once, when a request body is decoded. Strategies validate the values.

use allotment_machinery::field::{LazyPath, record_path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::quantity::Quantity;
use allotment_machinery::time::{self, TimeError};
use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use jiff::Timestamp;

use crate::builtin::Minor;
use crate::builtin::types::{self, Field, Message, SCHEMA_PROPS, Type};
use crate::registry::{DecodeError, Decoded};

/// A base64 engine that accepts non-zero trailing bits, as Go does.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

/// Canonicalizes an object in place, except for its top-level `metadata`. Fields added after `minor` are unknown.
///
/// # Errors
/// Returns Go's error for the first value that does not match its type.
pub(crate) fn decode(message: &'static Message, minor: Minor, object: &mut Map) -> Result<Decoded, DecodeError> {
    Decoder::new(message, minor).run(object, true)
}

/// Canonicalizes an object including its metadata. Also accepts messages that are not kinds.
///
/// # Errors
/// See [`decode`].
pub(crate) fn decode_with_metadata(message: &'static Message, object: &mut Map) -> Result<Decoded, DecodeError> {
    decode_as_of(message, Minor::NEWEST, object)
}

/// Like [`decode_with_metadata`], but fields added after `minor` are unknown.
pub(crate) fn decode_as_of(message: &'static Message, minor: Minor, object: &mut Map) -> Result<Decoded, DecodeError> {
    Decoder::new(message, minor).run(object, false)
}

/// Replaces the remaining empty lists and maps of a decoded object with null. Kubernetes stores built-in kinds as
/// protobuf, which does not distinguish empty from nil. CRDs are exempt because it stores them as JSON.
pub(crate) fn drop_empty(message: &'static Message, object: &mut Map) {
    if message.name.starts_with("apiextensions/") {
        return;
    }
    for field in &message.fields {
        match (&field.ty, field.name) {
            (_, "metadata") if message.is_kind => {}
            (Type::Message(inner), ".") => {
                if let Some(inner) = types::message(inner) {
                    drop_empty(inner, object);
                }
            }
            (ty, name) => {
                if let Some(value) = object.get_mut(name) {
                    drop_empty_nested(ty, value);
                    if !field.pointer && is_empty_collection(ty, value) {
                        *value = Value::Null;
                    }
                }
            }
        }
    }
}

fn is_empty_collection(ty: &Type, value: &Value) -> bool {
    match (ty, value) {
        (Type::List(_), Value::Array(items)) => items.is_empty(),
        (Type::Map(_), Value::Object(map)) => map.is_empty(),
        _ => false,
    }
}

fn drop_empty_nested(ty: &'static Type, value: &mut Value) {
    match (ty, value) {
        (Type::Message(name), Value::Object(map)) => {
            if let Some(message) = types::message(name) {
                drop_empty(message, map);
            }
        }
        (Type::List(element), Value::Array(items)) => {
            items.iter_mut().for_each(|item| drop_empty_nested(element, item))
        }
        (Type::Map(element), Value::Object(map)) => {
            map.iter_mut().for_each(|(_, value)| drop_empty_nested(element, value))
        }
        _ => {}
    }
}

struct Decoder {
    minor: Minor,
    unknown: Vec<String>,
    /// The message that contains the current field, for error messages.
    owner: &'static Message,
    /// The first type mismatch.
    first_error: Option<DecodeError>,
}

/// Finds a field by name, searching embedded messages too.
fn find_field(message: &'static Message, name: &str) -> Option<&'static Field> {
    message.fields.iter().find_map(|field| match (field.name, &field.ty) {
        (".", Type::Message(inner)) => find_field(types::message(inner)?, name),
        (field_name, _) => (field_name == name).then_some(field),
    })
}

/// Returns the names in a path. Go's errors omit the indexes.
fn field_names<'a>(at: &LazyPath<'a>) -> Vec<&'a str> {
    match *at {
        LazyPath::Root => Vec::new(),
        LazyPath::Index(parent, _) => field_names(parent),
        LazyPath::Field(parent, name) | LazyPath::Key(parent, name) => {
            let mut names = field_names(parent);
            names.push(name);
            names
        }
    }
}

impl Decoder {
    fn new(message: &'static Message, minor: Minor) -> Decoder {
        Decoder { minor, unknown: Vec::new(), owner: message, first_error: None }
    }

    fn run(mut self, object: &mut Map, root: bool) -> Result<Decoded, DecodeError> {
        if let Err(error) = self.fields(self.owner, object, root, &LazyPath::Root) {
            // A caller that ignores the error must not get a partly decoded object.
            *object = Map::new();
            return Err(error);
        }
        match self.first_error {
            Some(error) => Err(error),
            None => Ok(Decoded { unknown: self.unknown }),
        }
    }

    fn fields(
        &mut self,
        message: &'static Message,
        map: &mut Map,
        root: bool,
        at: &LazyPath<'_>,
    ) -> Result<(), DecodeError> {
        let outer = std::mem::replace(&mut self.owner, message);
        let mut failure = None;
        map.retain(|name, value| {
            let type_meta = message.is_kind && matches!(name, "apiVersion" | "kind");
            if failure.is_some() || type_meta || root && name == "metadata" {
                return true;
            }
            let at = LazyPath::Field(at, name);
            let field = if message.additions.is_later(name, self.minor) { None } else { find_field(message, name) };
            let Some(field) = field else {
                record_path(&mut self.unknown, || at.to_string());
                return false;
            };
            self.field(field, value, &at).unwrap_or_else(|error| {
                failure = Some(error);
                true
            })
        });
        if let Some(error) = failure {
            return Err(error);
        }
        self.owner = outer;
        add_zero_values(message, map, root);
        Ok(())
    }

    /// Decodes a field's value. Returns false if Go would omit it when encoding.
    fn field(&mut self, field: &'static Field, value: &mut Value, at: &LazyPath<'_>) -> Result<bool, DecodeError> {
        if value.is_null() {
            return Ok(false);
        }
        self.value(&field.ty, value, at)?;
        if field.pointer {
            return Ok(true);
        }
        let empty = match &*value {
            Value::String(text) => text.is_empty() && field.ty != Type::IntOrString,
            Value::Bool(value) => !value,
            Value::Number(number) => number.as_i64() == Some(0) && field.ty != Type::IntOrString,
            Value::Array(items) => items.is_empty() && field.ty != Type::RawExtension && !self.keeps_empty_list(field),
            Value::Object(map) => map.is_empty() && matches!(field.ty, Type::Map(_)),
            Value::Null => true,
        };
        let is_dropped = empty && field.omit_empty || field.omit_zero && Some(&*value) == zero(&field.ty).as_ref();
        Ok(!is_dropped)
    }

    /// Returns whether an empty list must be kept, because an unset list would be defaulted.
    fn keeps_empty_list(&self, field: &Field) -> bool {
        (self.owner.name, field.name) == ("autoscaling/v2.HPAScalingRules", "policies")
    }

    /// Decodes a value. On a recoverable error, records it and sets the zero value.
    fn value(&mut self, ty: &'static Type, value: &mut Value, at: &LazyPath<'_>) -> Result<(), DecodeError> {
        match self.try_value(ty, value, at) {
            Err(error) if !error.at_once => {
                self.first_error.get_or_insert(error);
                *value = element_zero(ty);
                Ok(())
            }
            done => done,
        }
    }

    fn try_value(&mut self, ty: &'static Type, value: &mut Value, at: &LazyPath<'_>) -> Result<(), DecodeError> {
        let canonical = match (ty, &mut *value) {
            (_, Value::Null) => element_zero(ty),
            (Type::String | Type::Duration | Type::IntOrString, Value::String(_))
            | (Type::Bool | Type::SchemaOrBool, Value::Bool(_))
            | (Type::Double, Value::Number(_))
            | (Type::FieldsV1, Value::Object(_))
            | (Type::Json | Type::RawExtension, _) => return Ok(()),
            (Type::Quantity, Value::String(text)) => canonical_quantity(text)?,
            (Type::Quantity, Value::Number(number)) => canonical_quantity(number.as_str())?,
            (Type::Quantity, other) => canonical_quantity(&other.to_string())?,
            (Type::Int32 | Type::Int64 | Type::IntOrString, Value::Number(number)) => {
                let in_range = |value: &i64| *ty == Type::Int64 || i32::try_from(*value).is_ok();
                match number.as_i64().filter(in_range) {
                    // `-0` is the only other literal of an integer.
                    Some(0) => Value::from(0_i64),
                    Some(_) => return Ok(()),
                    None => return Err(self.mismatch(&format!("number {number}"), ty, at)),
                }
            }
            (Type::Bytes, Value::String(text)) => canonical_bytes(text)?,
            (Type::Bytes, Value::Array(items)) => self.byte_array(items, at)?,
            (Type::Time, Value::String(text)) => canonical_time(text, time::parse, time::format)?,
            (Type::MicroTime, Value::String(text)) => canonical_time(text, time::parse_micro, time::format_micro)?,
            (Type::List(element), Value::Array(items)) => return self.items(element, items, at),
            (Type::Items | Type::SchemaOrStrings, Value::Array(items)) => return self.items(&Type::String, items, at),
            (Type::SchemaOrArray, Value::Array(items)) => return self.items(&Type::Message(SCHEMA_PROPS), items, at),
            (Type::Map(element), Value::Object(map)) => return self.entries(element, map, at),
            (Type::Message(name), Value::Object(map)) => return self.message(name, map, at),
            (Type::SchemaOrBool | Type::SchemaOrArray | Type::SchemaOrStrings, Value::Object(map)) => {
                return self.message(SCHEMA_PROPS, map, at);
            }
            (ty, other) => return Err(self.mismatch(other.go_kind(), ty, at)),
        };
        *value = canonical;
        Ok(())
    }

    /// Decodes bytes from a list of numbers, which Go also accepts.
    fn byte_array(&self, items: &[Value], at: &LazyPath<'_>) -> Result<Value, DecodeError> {
        let mut out = Vec::with_capacity(items.len());
        for item in items {
            let byte = match item {
                Value::Null => Some(0),
                item => item.as_i64().and_then(|number| u8::try_from(number).ok()),
            };
            let found = match item {
                Value::Number(number) => format!("number {number}"),
                other => other.go_kind().to_owned(),
            };
            out.push(byte.ok_or_else(|| self.unmarshal_error(&found, "uint8", at))?);
        }
        Ok(Value::from(BASE64.encode(out)))
    }

    fn message(&mut self, name: &str, map: &mut Map, at: &LazyPath<'_>) -> Result<(), DecodeError> {
        match types::message(name) {
            Some(message) => self.fields(message, map, false, at),
            None => Ok(()),
        }
    }

    fn items(&mut self, element: &'static Type, items: &mut [Value], at: &LazyPath<'_>) -> Result<(), DecodeError> {
        for (index, item) in items.iter_mut().enumerate() {
            self.value(element, item, &LazyPath::Index(at, index))?;
        }
        Ok(())
    }

    fn entries(&mut self, element: &'static Type, map: &mut Map, at: &LazyPath<'_>) -> Result<(), DecodeError> {
        for (key, value) in map.iter_mut() {
            self.value(element, value, &LazyPath::Field(at, key))?;
        }
        Ok(())
    }

    /// Returns Go's type mismatch error.
    fn mismatch(&self, found: &str, ty: &Type, at: &LazyPath<'_>) -> DecodeError {
        let at_once = matches!(ty, Type::IntOrString | Type::Time | Type::MicroTime | Type::Duration);
        DecodeError { at_once, ..self.unmarshal_error(found, &go_type(ty), at) }
    }

    fn unmarshal_error(&self, found: &str, ty: &str, at: &LazyPath<'_>) -> DecodeError {
        let owner = self.owner.name.rsplit('.').next().unwrap_or_default();
        let path = field_names(at).join(".");
        DecodeError {
            message: format!("json: cannot unmarshal {found} into Go struct field {owner}.{path} of type {ty}"),
            at_once: false,
        }
    }
}

/// Adds the unset fields that Go always encodes.
fn add_zero_values(message: &'static Message, out: &mut Map, root: bool) {
    for field in &message.fields {
        if let (".", Type::Message(name)) = (field.name, &field.ty) {
            if let Some(inner) = types::message(name) {
                add_zero_values(inner, out, false);
            }
            continue;
        }
        if is_omitted(field) || root && field.name == "metadata" || out.contains_key(field.name) {
            continue;
        }
        if let Some(value) = unset_value(field) {
            out.put(field.name, value);
        }
    }
}

/// Returns whether Go omits the field when it is unset. Unlike `omitzero`, `omitempty` does not omit structs.
fn is_omitted(field: &Field) -> bool {
    let is_struct = matches!(
        field.ty,
        Type::Message(_) | Type::Time | Type::MicroTime | Type::IntOrString | Type::Quantity | Type::RawExtension
    );
    if field.pointer { field.omit_empty } else { field.omit_zero || field.omit_empty && !is_struct }
}

/// Returns Go's encoding of an unset field, or `None` if it is omitted.
fn unset_value(field: &Field) -> Option<Value> {
    if is_omitted(field) {
        return None;
    }
    if field.pointer { Some(Value::Null) } else { zero(&field.ty) }
}

/// Returns Go's encoding of the field `name` when it is unset.
pub(crate) fn unset_field(message: &Message, name: &str) -> Option<Value> {
    message.fields.iter().find(|field| field.name == name).and_then(unset_value)
}

/// Returns Go's encoding of a type's zero value.
fn zero(ty: &Type) -> Option<Value> {
    Some(match ty {
        Type::String => Value::from(""),
        Type::Duration => Value::from("0s"),
        Type::Quantity => Value::from("0"),
        Type::Bool => Value::from(false),
        Type::Int32 | Type::Int64 | Type::Double | Type::IntOrString => Value::from(0),
        Type::Message(name) => {
            let mut map = Map::new();
            add_zero_values(types::message(name)?, &mut map, false);
            Value::Object(map)
        }
        _ => Value::Null,
    })
}

/// Returns the value that a null list item or map value decodes to.
fn element_zero(ty: &Type) -> Value {
    match ty {
        Type::Bytes => Value::from(""),
        other => zero(other).unwrap_or_default(),
    }
}

fn canonical_bytes(text: &str) -> Result<Value, DecodeError> {
    let wrapped = text.contains(['\n', '\r']);
    let unwrapped = if wrapped { text.replace(['\n', '\r'], "") } else { text.to_owned() };
    let decoded = BASE64.decode(&unwrapped).map_err(|error| {
        let offset = match error {
            base64::DecodeError::InvalidByte(offset, _) | base64::DecodeError::InvalidLastSymbol { offset, .. } => {
                offset
            }
            base64::DecodeError::InvalidLength(length) => length / 4 * 4,
            base64::DecodeError::InvalidPadding => unwrapped.len(),
        };
        DecodeError { message: format!("illegal base64 data at input byte {offset}"), at_once: false }
    })?;
    Ok(Value::String(BASE64.encode(decoded)))
}

fn fatal_error(error: impl std::fmt::Display) -> DecodeError {
    DecodeError { message: error.to_string(), at_once: true }
}

fn canonical_quantity(text: &str) -> Result<Value, DecodeError> {
    let quantity = text.trim().parse::<Quantity>().map_err(fatal_error)?;
    Ok(Value::from(quantity.to_string()))
}

fn canonical_time(
    text: &str,
    parse: fn(&str) -> Result<Timestamp, TimeError>,
    format: fn(Timestamp) -> String,
) -> Result<Value, DecodeError> {
    let time = parse(text).map_err(fatal_error)?;
    Ok(Value::String(format(time)))
}

/// Returns the Go name of a type.
fn go_type(ty: &Type) -> String {
    match ty {
        Type::String => "string".to_owned(),
        Type::Bool => "bool".to_owned(),
        Type::Int32 => "int32".to_owned(),
        Type::Int64 => "int64".to_owned(),
        Type::Double => "float64".to_owned(),
        Type::Bytes => "[]uint8".to_owned(),
        Type::List(element) => format!("[]{}", go_type(element)),
        Type::Map(element) => format!("map[string]{}", go_type(element)),
        Type::Message(name) => {
            // `core/v1.Secret` is `v1.Secret` in Go.
            name.split_once('/').map_or(*name, |(_, rest)| rest).to_owned()
        }
        Type::Time => "v1.Time".to_owned(),
        Type::MicroTime => "v1.MicroTime".to_owned(),
        Type::Duration => "v1.Duration".to_owned(),
        Type::IntOrString => "intstr.IntOrString".to_owned(),
        Type::Quantity => "resource.Quantity".to_owned(),
        Type::RawExtension => "runtime.RawExtension".to_owned(),
        Type::FieldsV1 => "v1.FieldsV1".to_owned(),
        Type::Json => "v1.JSON".to_owned(),
        Type::Items => "[]string".to_owned(),
        Type::SchemaOrArray => "v1.JSONSchemaPropsOrArray".to_owned(),
        Type::SchemaOrBool => "v1.JSONSchemaPropsOrBool".to_owned(),
        Type::SchemaOrStrings => "v1.JSONSchemaPropsOrStringArray".to_owned(),
    }
}

#[cfg(test)]
mod tests;
