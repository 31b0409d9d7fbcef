//! Per-kind REST strategies. The generic handlers call the hooks in a fixed order: default, prepare, validate,
//! warnings, canonicalise. Hooks do no I/O.

use std::fmt::Debug;

use allotment_machinery::field::FieldError;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names::NameRule;
use jiff::Timestamp;

use super::Warnings;
use crate::crd::ConversionWebhook;

/// The write that a hook is called for.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    /// A new object.
    Create,
    /// An update. `subresource` is empty for the main resource.
    Update {
        /// The existing object.
        old: &'a Map,
        /// The subresource, such as `status` or `finalize`.
        subresource: &'a str,
    },
}

/// The number of times that kube-apiserver's validation of a kind repeats the generic metadata checks. Each repetition
/// reports the same errors again as additional causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataChecks {
    /// Repetitions of the checks that compare old and new metadata.
    pub change: usize,
    /// Repetitions, on update, of the checks on the new metadata alone.
    pub whole: usize,
    /// Whether finalizers without a domain have to be standard ones.
    pub core: bool,
}

/// The kind-specific behavior of a resource. Schema validation, pruning, schema defaults, metadata validation and
/// generation tracking are generic.
pub trait Strategy: Debug + Send + Sync + 'static {
    /// Returns the rule for object names.
    fn name_rule(&self) -> NameRule {
        NameRule::Subdomain
    }

    /// Returns whether an object created without a name gets a UID as its name.
    fn names_itself(&self) -> bool {
        false
    }

    /// Returns whether the kind's create validation includes metadata. If not, metadata is validated only after all
    /// other checks pass.
    fn validates_metadata(&self) -> bool {
        true
    }

    /// Returns whether changes outside metadata and status increment `metadata.generation`.
    fn counts_generation(&self) -> bool {
        false
    }

    /// Returns whether a PUT can create an object (`AllowCreateOnUpdate`).
    fn creates_on_update(&self) -> bool {
        false
    }

    /// Returns a metadata field whose changes also increment the generation.
    fn counts_metadata(&self) -> Option<&'static str> {
        None
    }

    /// Returns `Some` if a delete without a propagation policy orphans dependents. The value is a warning for the
    /// client and may be empty.
    fn orphans_unasked(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether the delete response shows the object as terminating, as after a graceful deletion.
    fn ends_gracefully(&self) -> bool {
        false
    }

    /// Returns whether a PUT may omit the resourceVersion (`AllowUnconditionalUpdate`).
    fn updates_unconditionally(&self) -> bool {
        true
    }

    /// Returns whether `/status` ignores metadata changes, as it always does for custom resources. Otherwise it can
    /// also change labels, annotations, owner references and finalizers.
    fn status_keeps_metadata(&self) -> bool {
        false
    }

    /// Returns how often the metadata checks are repeated. Most kinds repeat the update checks once.
    fn metadata_checks(&self) -> MetadataChecks {
        MetadataChecks { change: 1, whole: 0, core: false }
    }

    /// Returns whether objects can be created. This is false while a CRD is terminating.
    fn takes_new(&self) -> bool {
        true
    }

    /// Applies defaults that depend on other fields, and converts write-only fields such as `stringData`.
    ///
    /// Runs on every create, update, patch and apply before managedFields are updated, so the client owns the fields
    /// set here.
    fn default(&self, _object: &mut Map) {}

    /// Clears fields that clients may not set, preserves those they may not change, and sets server-allocated values.
    /// No manager owns the fields set here.
    fn prepare(&self, _operation: Operation<'_>, _object: &mut Map) {}

    /// Returns the dotted paths that writes to `subresource` (empty for the main resource) ignore, so no manager
    /// acquires them there.
    ///
    /// `None` selects the default: if there is a status subresource, the main resource resets `status`, and `/status`
    /// resets `spec`.
    fn reset_fields(&self, _subresource: &str) -> Option<&'static [&'static str]> {
        None
    }

    /// Validates the object beyond its schema and metadata.
    fn validate(&self, _operation: Operation<'_>, _object: &Map) -> Vec<FieldError> {
        Vec::new()
    }

    /// Returns warnings for the client.
    fn warnings(&self, _operation: Operation<'_>, _object: &Map) -> Warnings {
        Warnings::default()
    }

    /// Converts a validated object to its canonical form.
    fn canonicalise(&self, _object: &mut Map) {}

    /// Returns the object's Table cells, one per column, or `None` to evaluate the columns' JSONPaths.
    fn cells(&self, _object: &Map, _now: Timestamp) -> Option<Vec<Value>> {
        None
    }

    /// Returns the value of `field` for field selectors, or `None` to use the value at that path.
    fn selected_field(&self, _object: &Map, _field: &str) -> Option<String> {
        None
    }

    /// Returns the error message for an unsupported field selector, for kinds with selectable fields of their own.
    fn unselectable(&self, field: &str) -> String {
        format!("field label not supported: {field}")
    }

    /// Adds fields to a bookmark's object that are plain numbers in Kubernetes' internal type, and so appear as 0.
    fn fill_bookmark(&self, _object: &mut Map) {}

    /// Returns whether a successful delete responds with the object instead of a Status.
    fn delete_answers_object(&self) -> bool {
        false
    }

    /// Returns whether objects are stored in another representation, converted by [`Strategy::to_stored`] and
    /// [`Strategy::to_shown`]. All other hooks see the served representation.
    fn stores_other_form(&self) -> bool {
        false
    }

    /// Converts an object to the stored representation.
    fn to_stored(&self, _object: &mut Map) {}

    /// Converts a stored object to the served representation.
    fn to_shown(&self, _object: &mut Map) {}

    /// Returns the webhook that converts between the kind's versions, if its CRD has one.
    fn conversion_webhook(&self) -> Option<&ConversionWebhook> {
        None
    }

    /// Returns the message for a 403 error if the object must never be deleted.
    fn refuses_deletion(&self, _object: &Map) -> Option<String> {
        None
    }

    /// Modifies an object after its deletionTimestamp and grace period are set. For example, a Namespace becomes
    /// Terminating and has no grace period.
    fn begin_deletion(&self, _object: &mut Map) {}

    /// Returns whether anything besides `metadata.finalizers` blocks deletion, such as a Namespace's `spec.finalizers`.
    fn holds_deletion(&self, _object: &Map) -> bool {
        false
    }
}
