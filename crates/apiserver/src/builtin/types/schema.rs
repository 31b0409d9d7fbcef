//! The [`Schema`] implementation for built-in kinds, backed by the type table.

use std::sync::OnceLock;

use allotment_machinery::apply::TypeRef;
use allotment_machinery::field::FieldError;
use allotment_machinery::json::Map;
use allotment_machinery::patch::strategic;
use allotment_machinery::schema::NamedSchema;

use crate::builtin::types::canonical;
use crate::builtin::types::defaults;
use crate::builtin::types::expand;
use crate::builtin::types::{self, Message};
use crate::builtin::{Minor, cel_libraries, gates};
use crate::registry::{DecodeError, Decoded, PatchError, Published, Schema};

/// The schema of one built-in kind in one version of Kubernetes.
#[derive(Debug)]
pub(crate) struct TypeSchema {
    name: &'static str,
    minor: Minor,
    message: OnceLock<Option<&'static Message>>,
    expanded: OnceLock<NamedSchema>,
    empty_object: OnceLock<Map>,
}

impl TypeSchema {
    /// Creates the schema for a message such as `core/v1.ConfigMap`.
    pub(crate) fn new(name: &'static str, minor: Minor) -> Self {
        TypeSchema { name, minor, message: OnceLock::new(), expanded: OnceLock::new(), empty_object: OnceLock::new() }
    }

    fn expanded(&self) -> &NamedSchema {
        self.expanded.get_or_init(|| expand::schema_as_of(self.name, self.minor))
    }

    /// Returns the kind, unless this is the newest version, which has all gates of [`gates`] on.
    fn gated_kind(&self) -> Option<&str> {
        (self.minor < Minor::NEWEST).then(|| self.kind())
    }

    fn kind(&self) -> &str {
        self.name.rsplit('.').next().unwrap_or_default()
    }

    fn message(&self) -> Result<&'static Message, DecodeError> {
        let found = *self.message.get_or_init(|| types::message(self.name));
        found.ok_or_else(|| DecodeError {
            message: format!("the type {} is not in the table", self.name),
            at_once: true,
        })
    }
}

impl Schema for TypeSchema {
    fn decode(&self, object: &mut Map) -> Result<Decoded, DecodeError> {
        canonical::decode(self.message()?, self.minor, object)
    }

    fn empty_object_cache(&self) -> Option<&OnceLock<Map>> {
        Some(&self.empty_object)
    }

    fn drop_empty(&self, object: &mut Map) {
        if let Ok(message) = self.message() {
            canonical::drop_empty(message, object);
        }
    }

    fn default(&self, object: &mut Map) {
        if let Ok(message) = self.message() {
            defaults::apply(message, object);
        }
    }

    fn drop_gated_fields(&self, old: Option<&Map>, object: &mut Map) -> Vec<String> {
        self.gated_kind().map(|kind| gates::drop_gated_fields(kind, self.minor, old, object)).unwrap_or_default()
    }

    fn validate(&self, old: Option<&Map>, object: &Map) -> Vec<FieldError> {
        let Some(kind) = self.gated_kind() else { return Vec::new() };
        let mut errors = gates::validate(kind, self.minor, old, object);
        errors.extend(cel_libraries::validate(kind, self.minor, old, object));
        errors
    }

    fn drop_gated_errors(&self, old: Option<&Map>, object: &Map, errors: &mut Vec<FieldError>) -> Vec<String> {
        if errors.is_empty() {
            return Vec::new();
        }
        gates::allow_legacy_addresses(self.kind(), self.minor, old, object, errors)
    }

    fn type_ref(&self) -> Option<TypeRef<'_>> {
        Some(TypeRef::of(self.expanded().get()))
    }

    fn strategic_merge(&self, object: &Map, patch: &Map) -> Option<Result<Map, PatchError>> {
        let merged = strategic::apply(object.clone(), patch.clone(), Some(self.expanded().get()));
        Some(merged.map_err(|error| PatchError { message: error.to_string() }))
    }

    fn published(&self) -> Published {
        Published::Message(self.name)
    }

    fn published_name(&self) -> String {
        self.name.to_owned()
    }
}
