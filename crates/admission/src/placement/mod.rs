//! Admission rules for Seeds and for the placement fields of Shoots.
//!
//! A rule stops with [`Halt::Needs`] at the first object that it lacks. The caller looks it up and runs the rule again.

mod fixed_fields;
pub mod ignored;
mod lookups;
pub mod machines;
pub mod seed;
pub mod shoot;

use allotment_api::tenancy::names::GROUP_NAMESPACE_PREFIX;
use allotment_machinery::field::{FieldError, Path};

use crate::{Denial, Operation, Write};

pub use crate::mistakes::misspelled_fields;
pub use lookups::{Found, Halt, Lookup, LookupResults};

/// Denies a new Shoot or private profile in the namespace of a ProjectGroup. Any user can get such a namespace, and
/// both kinds block the deletion of their CloudProfile.
pub fn check_namespace(write: &Write<'_>, results: &LookupResults) -> Result<(), Halt> {
    let Write { namespace, kind, operation, .. } = *write;
    if operation == Operation::Create
        && namespace.starts_with(GROUP_NAMESPACE_PREFIX)
        && results.answer(Lookup::IsGroupNamespace)?
    {
        let message = format!("namespace {namespace} belongs to a ProjectGroup; create the {kind} in a project");
        return Err(Denial::Forbidden(message).into());
    }
    Ok(())
}

/// Turns the messages of a name check into field errors.
fn invalid(path: &Path, value: &str, check: fn(&str) -> Vec<&'static str>) -> Vec<FieldError> {
    check(value).into_iter().map(|message| FieldError::invalid(path, value, message)).collect()
}

fn deny_if_any(errors: Vec<FieldError>) -> Result<(), Halt> {
    if errors.is_empty() { Ok(()) } else { Err(Denial::Invalid(errors).into()) }
}
