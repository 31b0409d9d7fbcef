//! Decodes `application/vnd.kubernetes.protobuf` request bodies to the JSON that Go produces for the same object.
//!
//! A body is the prefix `k8s\0` followed by a `runtime.Unknown` that wraps the object
//! (`k8s.io/apimachinery/pkg/runtime/serializer/protobuf`). The type table drives decoding, so there is no per-kind
//! code. Input is untrusted: depth, value count and lengths are limited, and decoding never panics.

mod message;
mod wire;

use allotment_machinery::json::{MAX_DEPTH, Value};

use crate::builtin::{self, Message};
use wire::{Field, Reader};

/// The prefix of every body.
const MAGIC: &[u8] = b"k8s\0";

/// An error from decoding a protobuf request body.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtobufError {
    /// The body does not start with `k8s\0`.
    #[error("provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]")]
    Magic,
    /// A field extends past the end of the input.
    #[error("unexpected EOF")]
    Truncated,
    /// A varint exceeds 64 bits.
    #[error("proto: integer overflow")]
    Overflow,
    /// A tag has an invalid field number or wire type.
    #[error("proto: illegal tag {0}")]
    Tag(u64),
    /// A known field has the wrong wire type.
    #[error("proto: wrong wireType = {wire_type} for field {field}")]
    WireType {
        /// The message and field, such as `ConfigMap.data`.
        field: String,
        /// The wire type in the input.
        wire_type: u8,
    },
    /// The object exceeds the nesting limit.
    #[error("the object is nested too deep")]
    TooDeep,
    /// The object exceeds the limit on list items, map entries and fields.
    #[error("the object has too many values")]
    TooMany,
    /// A field holds an invalid value, such as malformed embedded JSON.
    #[error("{field}: {reason}")]
    Embedded {
        /// The message and field, such as `CustomResourceDefinition.spec`.
        field: String,
        /// The cause.
        reason: String,
    },
    /// A timestamp is outside the supported range.
    #[error("{field}: the time is out of range")]
    Time {
        /// The message and field.
        field: String,
    },
    /// The wrapped object is compressed or is not protobuf.
    #[error("content encoding {encoding:?} and content type {content_type:?} of the object are not supported")]
    Encoding {
        /// The content encoding in the envelope.
        encoding: String,
        /// The content type in the envelope.
        content_type: String,
    },
    /// The kind is not in the type table.
    #[error("no kind {kind:?} is registered for version {api_version:?}")]
    UnknownKind {
        /// The API version from the envelope, or the caller's default.
        api_version: String,
        /// The kind from the envelope, or the caller's default.
        kind: String,
    },
}

/// Decodes a request body. `api_version` and `kind` are defaults for an envelope that omits them, so the returned
/// object can have a different kind than the caller expects.
///
/// # Errors
/// Fails if the body is malformed, or holds neither a built-in kind nor request options.
pub fn decode(content: &[u8], api_version: &str, kind: &str) -> Result<Value, ProtobufError> {
    let envelope = Envelope::read(content.strip_prefix(MAGIC).ok_or(ProtobufError::Magic)?)?;
    let or_default = |value: String, default: &str| if value.is_empty() { default.to_owned() } else { value };
    let api_version = or_default(envelope.api_version, api_version);
    let kind = or_default(envelope.kind, kind);
    if !envelope.encoding.is_empty() || !matches!(&*envelope.content_type, "" | "application/vnd.kubernetes.protobuf") {
        let encoding = envelope.encoding;
        let content_type = envelope.content_type;
        return Err(ProtobufError::Encoding { encoding, content_type });
    }
    let Some(message) = builtin::message_for_kind(&api_version, &kind) else {
        return Err(ProtobufError::UnknownKind { api_version, kind });
    };
    let mut object = read_message(message, envelope.raw)?;
    if let Value::Object(map) = &mut object {
        map.insert("apiVersion", api_version);
        map.insert("kind", kind);
    }
    if object.is_deeper_than(MAX_DEPTH) { Err(ProtobufError::TooDeep) } else { Ok(object) }
}

fn read_message(message: &'static Message, raw: &[u8]) -> Result<Value, ProtobufError> {
    let mut map = message::read(message, raw)?;
    // Drop the zero values that Go writes in protobuf but omits from JSON.
    builtin::decode_with_metadata(message, &mut map)
        .map_err(|error| ProtobufError::Embedded { field: message.name.to_owned(), reason: error.message })?;
    Ok(Value::Object(map))
}

/// `runtime.Unknown`
#[derive(Default)]
struct Envelope<'a> {
    api_version: String,
    kind: String,
    raw: &'a [u8],
    encoding: String,
    content_type: String,
}

impl<'a> Envelope<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, ProtobufError> {
        let mut envelope = Envelope::default();
        let mut reader = Reader::new(bytes);
        while let Some((number, field)) = reader.next()? {
            match (number, field) {
                (1, Field::Bytes(bytes)) => envelope.read_type(bytes)?,
                (2, Field::Bytes(bytes)) => envelope.raw = bytes,
                (3, Field::Bytes(bytes)) => envelope.encoding = wire::string(bytes),
                (4, Field::Bytes(bytes)) => envelope.content_type = wire::string(bytes),
                _ => {}
            }
        }
        Ok(envelope)
    }

    fn read_type(&mut self, bytes: &[u8]) -> Result<(), ProtobufError> {
        let mut reader = Reader::new(bytes);
        while let Some((number, field)) = reader.next()? {
            match (number, field) {
                (1, Field::Bytes(bytes)) => self.api_version = wire::string(bytes),
                (2, Field::Bytes(bytes)) => self.kind = wire::string(bytes),
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod encode;
#[cfg(test)]
mod tests;
