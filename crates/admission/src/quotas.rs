//! Validation of the quotas of Projects and ClusterRequests.

use allotment_api::catalog::Amount;
use allotment_machinery::field::{FieldError, Path};

const NANOS_PER_UNIT: i128 = 1_000_000_000;
/// A smaller amount of memory or storage has most likely lost its unit.
const MIN_BYTES: i64 = 1 << 20;

/// Returns the errors in the entries of `spec.quota`.
pub(crate) fn errors(entries: &[(&str, Option<&Amount>)]) -> Vec<FieldError> {
    let error = |(name, amount): &(&str, Option<&Amount>)| {
        let detail = match (*name, (*amount)?.quantity()) {
            (_, None) => "must be a quantity, such as 20, 500m or 64Gi",
            (_, Some(quantity)) if quantity.is_negative() => "must not be negative",
            ("clusters" | "pods", Some(count)) if count.nanos() % NANOS_PER_UNIT != 0 => "must be a whole number",
            ("memory" | "storage", Some(bytes)) if (1..MIN_BYTES).contains(&bytes.units()) => {
                "must be 0 or at least 1Mi; add a unit, as in 64Gi"
            }
            _ => return None,
        };
        Some(FieldError::invalid(&Path::new("spec").child("quota").child(name), (*amount)?.text(), detail))
    };
    entries.iter().filter_map(error).collect()
}
