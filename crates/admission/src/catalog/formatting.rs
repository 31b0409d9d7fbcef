//! Reports a profile's unquoted versions together with the errors that they would hide until the next attempt.

use allotment_api::catalog::{CloudProfileSpec, GROUP};
use allotment_core::catalog::{
    Correction, PrivateKind, correct, parent_form_error, past_date_errors, validate_cloud_profile,
};
use allotment_machinery::field::MAX_ERRORS;

use super::context::{PrivateSpecs, Specs};
use crate::mistakes::check_quoted_versions;
use crate::{Denial, Operation, Write};

/// Returns whether [`check_formatting`] replaces [`check_quoted_versions`] for this kind.
pub fn is_profile(group: &str, kind: &str) -> bool {
    group == GROUP && matches!(kind, "CloudProfile" | "PrivateCloudProfile" | "NamespacedCloudProfile")
}

/// Denies a profile with a version that is a number, or with a parent of the wrong form. Call it before schema validation.
///
/// # Errors
/// Also lists the malformed dates, and the errors of the corrected profile that do not depend on its parent.
pub fn check_formatting(write: &Write<'_>) -> Result<(), Denial> {
    if !is_profile(GROUP, write.kind) || !write.subresource.is_empty() {
        return Ok(());
    }
    let is_namespaced = write.kind == PrivateKind::Namespaced.as_str();
    let mut errors = Vec::new();
    if is_namespaced {
        errors.extend(parent_form_error(write.object));
    }
    match check_quoted_versions(GROUP, write.kind, write.object, write.old) {
        Err(Denial::Invalid(unquoted)) => errors.extend(unquoted),
        Ok(()) if !errors.is_empty() => {}
        other => return other,
    }
    let mut object = write.object.clone();
    errors.extend(correct(&mut object).iter().filter(|it| it.is_date()).map(Correction::error));
    let corrected = Write { object: &object, ..*write };
    if write.kind == "CloudProfile" {
        let specs = Specs::<CloudProfileSpec>::parse(&corrected);
        errors.extend(specs.iter().flat_map(|it| validate_cloud_profile(&it.new, it.old.as_ref(), write.now).errors));
    } else if write.operation == Operation::Create && !is_namespaced {
        errors.extend(PrivateSpecs::parse_new(&corrected).iter().flat_map(|it| past_date_errors(&it.new, write.now)));
    }
    errors.truncate(MAX_ERRORS);
    Err(Denial::Invalid(errors))
}
