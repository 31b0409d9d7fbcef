//! The decoded objects of a write.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use serde::de::DeserializeOwned;

use crate::Denial;

/// An object before and after a write.
#[derive(Debug)]
pub(crate) struct Change<K> {
    pub(crate) new: K,
    pub(crate) old: Option<K>,
}

impl<K> Change<K> {
    /// Returns whether the write creates the object or changes the selected part of it.
    pub(crate) fn alters<'a, T: PartialEq>(&'a self, part: impl Fn(&'a K) -> T) -> bool {
        self.old.as_ref().is_none_or(|old| part(old) != part(&self.new))
    }
}

/// Decodes an object, and reports a failure as an invalid `spec`.
pub(crate) fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, Denial> {
    serde_json::from_str(&object.to_string())
        .map_err(|error| Denial::Invalid(vec![FieldError::invalid_omitted(&Path::new("spec"), error.to_string())]))
}
