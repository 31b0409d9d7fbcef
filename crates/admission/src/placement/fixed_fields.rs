//! The fields that say where a Shoot belongs: its region, its purpose and its scheduler.

use allotment_api::catalog::ShootSpec;
use allotment_api::placement::{DEFAULT_SCHEDULER, GARDEN_NAMESPACE};
use allotment_machinery::field::{FieldError, Path};

use crate::{Operation, Write};

const PURPOSES: [&str; 4] = ["development", "evaluation", "production", "testing"];
/// The purpose that only the Shoots in the administrators' namespace can have.
const INFRASTRUCTURE: &str = "infrastructure";

/// Returns the errors of the fields that a write changes. `old` is empty for a new Shoot.
pub(super) fn check(write: &Write<'_>, new: &ShootSpec, old: &ShootSpec) -> Vec<FieldError> {
    [check_region(write, new, old), check_purpose(write, new, old), check_scheduler(write, new, old)]
        .into_iter()
        .flatten()
        .collect()
}

/// A stored Shoot without a region can get one. Nothing would move a Shoot to another one.
fn check_region(write: &Write<'_>, new: &ShootSpec, old: &ShootSpec) -> Option<FieldError> {
    let path = Path::new("spec").child("region");
    let region = new.region.as_deref().unwrap_or_default();
    if write.operation == Operation::Create && region.is_empty() {
        return Some(FieldError::required(&path, "specify a region of the Shoot's profile"));
    }

    let stored = old.region.as_deref().unwrap_or_default();
    if stored.is_empty() || stored == region {
        return None;
    }
    Some(FieldError::invalid(&path, region, format!("field is immutable: keep {stored:?}, or create another Shoot")))
}

fn check_purpose(write: &Write<'_>, new: &ShootSpec, old: &ShootSpec) -> Option<FieldError> {
    let purpose = new.purpose.as_deref()?;
    let is_supported =
        PURPOSES.contains(&purpose) || (purpose == INFRASTRUCTURE && write.namespace == GARDEN_NAMESPACE);
    if is_supported || new.purpose == old.purpose {
        return None;
    }
    Some(FieldError::not_supported(&Path::new("spec").child("purpose"), purpose, &PURPOSES))
}

fn check_scheduler(write: &Write<'_>, new: &ShootSpec, old: &ShootSpec) -> Option<FieldError> {
    if write.operation == Operation::Create || scheduler(new) == scheduler(old) {
        return None;
    }
    let detail = format!("field is immutable: keep {:?}, or create another Shoot", scheduler(old));
    Some(FieldError::invalid(&Path::new("spec").child("schedulerName"), scheduler(new), detail))
}

fn scheduler(spec: &ShootSpec) -> &str {
    spec.scheduler_name.as_deref().filter(|name| !name.is_empty()).unwrap_or(DEFAULT_SCHEDULER)
}
