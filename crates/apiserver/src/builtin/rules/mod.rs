//! A declarative [`Strategy`], so that a new kind needs only a few flags and hook functions.
//!
//! It also implements the rule that only the `/status` subresource can change an object's status.

pub(crate) mod accessors;
pub(super) mod addresses;
pub(super) mod checks;
mod errors;
pub(super) mod load_balancer;
#[cfg(test)]
pub(super) mod testing;

use std::fmt;

use allotment_machinery::field::FieldError;
use allotment_machinery::json::{Map, Value};
use jiff::Timestamp;

use crate::builtin::types;
use crate::builtin::types::canonical;
use crate::registry::{MetadataChecks, NameRule, Operation, Strategy, Warnings};

pub(crate) use errors::Errors;

/// Metadata checks for kinds whose updates run both `ValidateObjectMetaUpdate` and `ValidateObjectMeta`.
pub(crate) const REVALIDATE_METADATA: MetadataChecks = MetadataChecks { change: 1, whole: 1, core: true };

/// An update validator. It receives the old object, then the new one.
pub(crate) type UpdateValidator = fn(&Map, &Map, &mut Errors);

/// The strategy of a built-in kind. [`Rules::new`] provides the defaults.
#[derive(Clone, Copy)]
pub(crate) struct Rules {
    /// The name of the kind's message in the type table.
    pub(crate) message: &'static str,
    /// The rule for `metadata.name`.
    pub(crate) name_rule: NameRule,
    /// Whether an object created without a name gets a UID as its name.
    pub(crate) default_name_to_uid: bool,
    /// Whether updates increment `metadata.generation`.
    pub(crate) tracks_generation: bool,
    /// A metadata field whose changes also increment the generation.
    pub(crate) generation_metadata_field: Option<&'static str>,
    /// If set, deletion orphans dependents by default and returns this warning, unless it is empty.
    pub(crate) orphan_by_default: Option<&'static str>,
    /// Whether the response to a delete shows the object as terminating.
    pub(crate) graceful_delete: bool,
    /// Whether a PUT creates the object if it does not exist.
    pub(crate) allow_create_on_update: bool,
    /// Whether a PUT can omit the resourceVersion.
    pub(crate) allow_unconditional_update: bool,
    /// Whether the kind's own validation covers the metadata on create.
    pub(crate) validates_metadata: bool,
    /// The number of metadata validation passes.
    pub(crate) metadata: MetadataChecks,
    /// Whether a delete returns the object instead of a Status.
    pub(crate) return_deleted_object: bool,
    /// Whether `validate_update` runs before `validate`. This determines the order of errors.
    pub(crate) validate_update_first: bool,
    /// Whether a create keeps the status that the client sent.
    pub(crate) keep_status_on_create: bool,
    /// Whether `/status` ignores changes to the metadata.
    pub(crate) status_keeps_metadata: bool,
    /// Returns the fields that no manager acquires through a subresource, if they differ from the default.
    pub(crate) reset_fields: fn(&str) -> Option<&'static [&'static str]>,
    /// Sets defaults that the type table and the defaults table do not cover.
    pub(crate) default: fn(&mut Map),
    /// Sets and preserves server-managed fields. Runs after the status is reset.
    pub(crate) prepare: fn(Operation<'_>, &mut Map),
    /// Validates the object on both create and update.
    pub(crate) validate: fn(&Map, &mut Errors),
    /// Runs additional validation on create.
    pub(crate) validate_create: fn(&Map, &mut Errors),
    /// Runs additional validation on update. Receives the old object, then the new one.
    pub(crate) validate_update: fn(&Map, &Map, &mut Errors),
    /// Validators that replace [`Rules::validate_update`] for the named subresources.
    pub(crate) subresource_validators: &'static [(&'static str, UpdateValidator)],
    /// Validates a status update. Receives the old object, then the new one.
    pub(crate) validate_status: fn(&Map, &Map, &mut Errors),
    /// Returns warnings for the client.
    pub(crate) warn: fn(Operation<'_>, &Map) -> Warnings,
    /// Returns the cells of the object's table row.
    pub(crate) cells: Option<fn(&Map, Timestamp) -> Vec<Value>>,
    /// Returns the value of a selectable field that needs more than a path lookup.
    pub(crate) select: fn(&Map, &str) -> Option<String>,
    /// Returns the error message for an unsupported field selector.
    pub(crate) unsupported_field_message: fn(&str) -> String,
    /// Sets the fields that a bookmark event's object has in addition to the type's zero value.
    pub(crate) bookmark: fn(&mut Map),
}

impl Rules {
    /// Returns the default strategy for `message`: DNS subdomain names, unconditional updates and no validation.
    pub(crate) const fn new(message: &'static str) -> Self {
        Rules {
            message,
            name_rule: NameRule::Subdomain,
            default_name_to_uid: false,
            tracks_generation: false,
            generation_metadata_field: None,
            orphan_by_default: None,
            graceful_delete: false,
            allow_create_on_update: false,
            allow_unconditional_update: true,
            validates_metadata: true,
            metadata: MetadataChecks { change: 1, whole: 0, core: true },
            return_deleted_object: false,
            validate_update_first: false,
            keep_status_on_create: false,
            status_keeps_metadata: false,
            reset_fields: |_| None,
            default: |_| {},
            prepare: |_, _| {},
            validate: |_, _| {},
            validate_create: |_, _| {},
            validate_update: |_, _, _| {},
            subresource_validators: &[],
            validate_status: |_, _, _| {},
            warn: |_, _| Warnings::default(),
            cells: None,
            select: |_, _| None,
            unsupported_field_message: |field| format!("field label not supported: {field}"),
            bookmark: |_| {},
        }
    }

    /// Reuses this strategy for another message.
    pub(crate) const fn with_message(self, message: &'static str) -> Self {
        Rules { message, ..self }
    }

    /// Clears the status on create, and restores the old status on updates to the main resource or `/scale`.
    fn reset_status(&self, operation: Operation<'_>, object: &mut Map) {
        let status = match operation {
            Operation::Create if self.keep_status_on_create && object.get("status").is_some() => return,
            Operation::Create => {
                types::message(self.message).and_then(|message| canonical::unset_field(message, "status"))
            }
            Operation::Update { old, subresource: "" | "scale" } => old.get("status").cloned(),
            Operation::Update { .. } => return,
        };
        match status {
            Some(status) => object.insert("status", status),
            None => object.remove("status"),
        };
    }
}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rules").field("message", &self.message).finish_non_exhaustive()
    }
}

impl Strategy for Rules {
    fn name_rule(&self) -> NameRule {
        self.name_rule
    }

    fn names_itself(&self) -> bool {
        self.default_name_to_uid
    }

    fn counts_generation(&self) -> bool {
        self.tracks_generation
    }

    fn counts_metadata(&self) -> Option<&'static str> {
        self.generation_metadata_field
    }

    fn orphans_unasked(&self) -> Option<&'static str> {
        self.orphan_by_default
    }

    fn ends_gracefully(&self) -> bool {
        self.graceful_delete
    }

    fn creates_on_update(&self) -> bool {
        self.allow_create_on_update
    }

    fn updates_unconditionally(&self) -> bool {
        self.allow_unconditional_update
    }

    fn validates_metadata(&self) -> bool {
        self.validates_metadata
    }

    fn metadata_checks(&self) -> MetadataChecks {
        self.metadata
    }

    fn status_keeps_metadata(&self) -> bool {
        self.status_keeps_metadata
    }

    fn reset_fields(&self, subresource: &str) -> Option<&'static [&'static str]> {
        match subresource {
            "status" if self.status_keeps_metadata => Some(&["metadata", "spec"]),
            _ => (self.reset_fields)(subresource),
        }
    }

    fn default(&self, object: &mut Map) {
        (self.default)(object);
    }

    fn prepare(&self, operation: Operation<'_>, object: &mut Map) {
        self.reset_status(operation, object);
        (self.prepare)(operation, object);
    }

    fn validate(&self, operation: Operation<'_>, object: &Map) -> Vec<FieldError> {
        let mut errors = Errors::default();
        match operation {
            Operation::Create => {
                (self.validate)(object, &mut errors);
                (self.validate_create)(object, &mut errors);
            }
            Operation::Update { old, subresource: "status" } => (self.validate_status)(old, object, &mut errors),
            Operation::Update { old, .. } if self.validate_update_first => {
                (self.validate_update)(old, object, &mut errors);
                (self.validate)(object, &mut errors);
            }
            Operation::Update { old, subresource } => {
                (self.validate)(object, &mut errors);
                let validator = self
                    .subresource_validators
                    .iter()
                    .find(|(name, _)| *name == subresource)
                    .map(|(_, validate)| *validate);
                validator.unwrap_or(self.validate_update)(old, object, &mut errors);
            }
        }
        errors.into_vec()
    }

    fn warnings(&self, operation: Operation<'_>, object: &Map) -> Warnings {
        (self.warn)(operation, object)
    }

    fn cells(&self, object: &Map, now: Timestamp) -> Option<Vec<Value>> {
        self.cells.map(|cells| cells(object, now))
    }

    fn selected_field(&self, object: &Map, field: &str) -> Option<String> {
        (self.select)(object, field)
    }

    fn unselectable(&self, field: &str) -> String {
        (self.unsupported_field_message)(field)
    }

    fn fill_bookmark(&self, object: &mut Map) {
        (self.bookmark)(object);
    }

    fn delete_answers_object(&self) -> bool {
        self.return_deleted_object
    }
}
