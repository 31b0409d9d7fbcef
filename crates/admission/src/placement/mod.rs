//! Admission rules for Seeds and for the placement fields of Shoots.
//!
//! A rule stops with [`Halt::Needs`] at the first object that it lacks. The caller looks it up and runs the rule again.

mod lookups;
pub mod seed;
pub mod shoot;

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use serde::de::DeserializeOwned;

use crate::Denial;

pub use lookups::{Found, Halt, Lookup, LookupResults};

fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, Denial> {
    serde_json::from_slice(&object.to_vec())
        .map_err(|error| Denial::Invalid(vec![FieldError::invalid_omitted(&Path::new("spec"), error.to_string())]))
}

/// Turns the messages of a name check into field errors.
fn invalid(path: &Path, value: &str, check: fn(&str) -> Vec<&'static str>) -> Vec<FieldError> {
    check(value).into_iter().map(|message| FieldError::invalid(path, value, message)).collect()
}

fn deny_if_any(errors: Vec<FieldError>) -> Result<(), Halt> {
    if errors.is_empty() { Ok(()) } else { Err(Denial::Invalid(errors).into()) }
}
