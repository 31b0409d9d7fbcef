//! Strategic merge patch errors, with the same messages as Kubernetes.

use crate::gotext::{go_plain, go_type};
use crate::json::{Map, Value};

/// An error applying a strategic merge patch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StrategicError {
    /// A `$patch` directive has an unknown value.
    #[error("unknown patch type: {directive} in map: {map}")]
    UnknownDirective {
        directive: String,
        /// The object that contains the directive.
        map: String,
    },
    /// `$retainKeys` is not a list, or omits a field that the patch sets.
    #[error("invalid patch format of retainKeys")]
    BadRetainKeys,
    /// `$deleteFromPrimitiveList` without a field.
    #[error("invalid patch format of primitive list")]
    BadPrimitiveList,
    /// `$setElementOrder` without a field.
    #[error("invalid patch format of setElementOrder list")]
    BadElementOrder,
    /// The patch's items are not a subsequence of its `$setElementOrder` list.
    #[error("The order in patch list:\n{patch}\n doesn't match $setElementOrder list:\n{order}\n")]
    OrderMismatch { patch: String, order: String },
    /// A list item lacks the merge key.
    #[error("map: {map} does not contain declared merge key: {key}")]
    NoMergeKey {
        /// The list item.
        map: String,
        /// The merge key.
        key: String,
    },
    /// The schema defines no merge key for a merged list of objects.
    #[error("cannot merge lists without merge key")]
    UnknownMergeKey,
    /// A merged list contains lists.
    #[error("lists of lists are not supported")]
    ListOfLists,
    /// A merged list contains items of different types.
    #[error("list element types are not identical: {0}")]
    MixedElements(String),
    /// `$patch: merge` in a list.
    #[error("merging lists cannot yet be specified in the patch")]
    MergeDirective,
    /// A value has the wrong type.
    #[error("expected a {expected}, but received a {actual}")]
    Type {
        /// The expected Go type.
        expected: &'static str,
        /// The actual Go type.
        actual: &'static str,
    },
}

impl StrategicError {
    /// Returns the HTTP status code that kube-apiserver uses for this error.
    pub fn status(&self) -> u16 {
        match self {
            StrategicError::BadRetainKeys | StrategicError::BadPrimitiveList | StrategicError::BadElementOrder => 400,
            StrategicError::ListOfLists => 422,
            StrategicError::UnknownDirective { .. }
            | StrategicError::OrderMismatch { .. }
            | StrategicError::NoMergeKey { .. }
            | StrategicError::UnknownMergeKey
            | StrategicError::MixedElements(_)
            | StrategicError::MergeDirective
            | StrategicError::Type { .. } => 500,
        }
    }

    pub(super) fn unknown_directive(map: &Map) -> Self {
        let directive = map.get(super::DIRECTIVE).map(go_plain).unwrap_or_default();
        StrategicError::UnknownDirective { directive, map: go_plain(&Value::Object(map.clone())) }
    }

    pub(super) fn no_merge_key(element: &Value, key: &str) -> Self {
        StrategicError::NoMergeKey { map: go_plain(element), key: key.to_owned() }
    }

    pub(super) fn expected_list(actual: &Value) -> Self {
        StrategicError::Type { expected: "[]interface {}", actual: go_type(actual) }
    }

    pub(super) fn expected_object(actual: &Value) -> Self {
        StrategicError::Type { expected: "map[string]interface {}", actual: go_type(actual) }
    }
}
