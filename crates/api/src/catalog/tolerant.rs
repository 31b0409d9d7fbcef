//! A wrapper for fields that earlier releases stored without a schema.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// A value that may be malformed in stored objects. A malformed value has no effect, and is written back unchanged.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Tolerant<T> {
    /// The decoded value.
    Valid(T),
    /// A value of another type.
    Malformed(Value),
}

impl<T> Tolerant<T> {
    /// Returns the value unless it is malformed.
    pub fn valid(&self) -> Option<&T> {
        match self {
            Tolerant::Valid(value) => Some(value),
            Tolerant::Malformed(_) => None,
        }
    }
}

/// Returns the items of a list, or none if it is unset or malformed.
pub(super) fn items<T>(list: Option<&Tolerant<Vec<T>>>) -> &[T] {
    list.and_then(Tolerant::valid).map_or(&[], Vec::as_slice)
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Tolerant<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        Ok(T::deserialize(&value).ok().map_or(Tolerant::Malformed(value), Tolerant::Valid))
    }
}

impl<T: JsonSchema> JsonSchema for Tolerant<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn schema_id() -> Cow<'static, str> {
        T::schema_id()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        T::json_schema(generator)
    }
}
