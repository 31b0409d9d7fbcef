//! Server-side apply (KEP-555): field ownership tracking and merging of applied configurations. This is a pure
//! implementation that follows `sigs.k8s.io/structured-merge-diff` and `k8s.io/apimachinery/pkg/util/managedfields`.
//!
//! - [`FieldSet`] is a set of field paths, serialized as `FieldsV1`. A path consists of [`PathElement`]s.
//! - [`TypeRef`] describes which parts of a value are atomic or granular, based on a [`crate::schema::Schema`].
//! - [`Managers`] is the decoded `metadata.managedFields`.
//! - [`FieldManager::update`] handles creates, updates and patches, and [`FieldManager::apply`] handles apply.
//!
//! The API server supplies types and conversions through [`Versions`], and handles requests and storage.
//!
//! Recursion never goes deeper than the input values and field sets, whose depth the JSON parser limits.

mod atomic;
mod compare;
mod disown;
mod element;
mod fields;
mod managers;
mod merge;
mod object_meta;
mod reconcile;
mod remove;
mod scalar;
mod scale;
mod set;
#[cfg(test)]
mod tests;
mod to_field_set;
mod track;
mod types;
mod update;
mod validate;

pub use atomic::atomic_paths;
pub use compare::Comparison;
pub use disown::disown_absent;
pub use element::{ElementError, PathElement};
pub use fields::FieldsError;
pub use managers::{Managed, ManagerId, ManagerOperation, Managers, ManagersError};
pub use merge::merge;
pub use reconcile::reconcile;
pub use remove::remove;
pub use scale::{ReplicasPaths, SCALE_VERSION};
pub use set::FieldSet;
pub use track::{Applied, FieldManager, format_gvk, set_managers};
pub use types::TypeRef;
pub use update::{Conflict, Conflicts, UpdateError, Versions};
pub use validate::{Duplicates, TypeErrors, validate};
