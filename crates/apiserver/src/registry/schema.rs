//! The schema interface of the generic handlers. Built-in kinds implement it with the generated type table, and custom
//! resources with their CRD's structural schema.

use std::fmt::Debug;
use std::sync::OnceLock;

use allotment_machinery::apply::TypeRef;
use allotment_machinery::field::FieldError;
use allotment_machinery::json::{Map, Value};

/// The findings of a successful decode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decoded {
    /// The paths of the pruned unknown fields, as strict decoding reports them: `spec.nope`, `spec.list[0].nope`.
    pub unknown: Vec<String>,
}

/// An error from decoding a value into a kind's type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DecodeError {
    /// The message of Kubernetes' decoder, such as `json: cannot unmarshal number into Go struct field ConfigMap.data
    /// of type string`.
    pub message: String,
    /// Whether the error aborts Go's decoder, as errors from custom unmarshalers do. After a type mismatch, the decoder
    /// continues and reports the first mismatch unless it aborts later.
    pub at_once: bool,
}

/// An error from applying a strategic merge patch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PatchError {
    /// A human-readable description.
    pub message: String,
}

/// The schema of one version of a kind. Methods do no I/O.
pub trait Schema: Debug + Send + Sync + 'static {
    /// Normalizes a submitted object: prunes and reports unknown fields, drops nulls that mean unset, and rejects (400)
    /// what a typed decoder would reject.
    ///
    /// The caller has already decoded `metadata`. `apiVersion` and `kind` may be present and are not changed.
    fn decode(&self, object: &mut Map) -> Result<Decoded, DecodeError>;

    /// Returns a cell for the kind's decoded empty object, with which the field manager compares each new object.
    fn empty_object_cache(&self) -> Option<&OnceLock<Map>> {
        None
    }

    /// Replaces empty lists and maps with null where storage does not preserve them. Runs after managedFields are
    /// updated.
    fn drop_empty(&self, _object: &mut Map) {}

    /// Converts numbers to their stored type. Returns whether any changed outside metadata and status, which Kubernetes
    /// counts as a spec change.
    fn settle_numbers(&self, _object: &mut Map) -> bool {
        false
    }

    /// Returns the most memory that defaults add to an object whose parsed form needs `cost` bytes.
    fn default_cost(&self, _cost: u64) -> u64 {
        0
    }

    /// Rejects an object that its defaults would make too large. Call it before applying them.
    fn check_defaults(&self, _object: &Map) -> Result<(), DecodeError> {
        Ok(())
    }

    /// Applies the schema's defaults after decoding.
    fn default(&self, _object: &mut Map) {}

    /// Defaults and prunes the result of a server-side apply. Keeps nulls.
    fn default_applied(&self, object: &mut Map) {
        self.default(object);
    }

    /// Returns whether reads must default and prune stored objects, because the schema has changed or differs between
    /// versions. Otherwise stored bytes are served unchanged.
    fn reads_need_work(&self) -> bool {
        false
    }

    /// Converts a stored object to this version by applying newer defaults and pruning unknown fields. Called if
    /// [`Schema::reads_need_work`] is true.
    fn read_stored(&self, object: &mut Map) {
        self.default(object);
    }

    /// Validates the object against the schema (422). `old` is used for ratcheting.
    fn validate(&self, _old: Option<&Map>, _object: &Map) -> Vec<FieldError> {
        Vec::new()
    }

    /// Drops the fields whose feature gates are off in the schema's Kubernetes version, and returns warnings.
    fn drop_gated_fields(&self, _old: Option<&Map>, _object: &mut Map) -> Vec<String> {
        Vec::new()
    }

    /// Removes the errors that only a later Kubernetes version than the schema's reports, and returns warnings.
    fn drop_gated_errors(&self, _old: Option<&Map>, _object: &Map, _errors: &mut Vec<FieldError>) -> Vec<String> {
        Vec::new()
    }

    /// Validates an update of the status subresource (422).
    fn validate_status(&self, old: &Map, object: &Map) -> Vec<FieldError> {
        self.validate(Some(old), object)
    }

    /// Evaluates the CEL rules after all other validations, whose results are in `errors`. Appends the violations (422)
    /// and returns warnings.
    fn validate_rules(&self, _old: Option<&Map>, _object: &Map, _errors: &mut Vec<FieldError>) -> Vec<String> {
        Vec::new()
    }

    /// Validates only embedded resources and list uniqueness (422). This subset of [`Schema::validate`] also runs for
    /// an object of the wrong kind.
    fn validate_parts(&self, _old: Option<&Map>, _object: &Map) -> Vec<FieldError> {
        Vec::new()
    }

    /// Returns the type that server-side apply uses to track field ownership, if there is one.
    fn type_ref(&self) -> Option<TypeRef<'_>> {
        None
    }

    /// Applies a strategic merge patch. Returns `None` if the kind does not support it, which results in 415.
    fn strategic_merge(&self, _object: &Map, _patch: &Map) -> Option<Result<Map, PatchError>> {
        None
    }

    /// Returns the schema to publish in OpenAPI documents.
    fn published(&self) -> Published {
        Published::Nothing
    }

    /// Returns the size of the stored CRD that [`Schema::published`] parses, if any.
    fn source_len(&self) -> usize {
        0
    }

    /// Returns a cache key that changes whenever the result of [`Schema::published`] does.
    fn published_name(&self) -> String {
        String::new()
    }
}

/// The source of a kind's OpenAPI schema.
#[derive(Clone, Debug, PartialEq)]
pub enum Published {
    /// No schema: any object is allowed.
    Nothing,
    /// The message of this name in the table of built-in types.
    Message(&'static str),
    /// A CRD's `openAPIV3Schema`, unchanged.
    Structural(Value),
}
