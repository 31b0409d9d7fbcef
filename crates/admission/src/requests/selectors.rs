//! Label selector validation. An invalid selector could otherwise include or exclude a namespace silently.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::report::Report;

const OPERATORS: [&str; 4] = ["DoesNotExist", "Exists", "In", "NotIn"];

/// Validates a selector like Kubernetes' `ValidateLabelSelector`.
pub(crate) fn check(selector: &LabelSelector, path: &Path, report: &mut Report) {
    let labels = path.child("matchLabels");
    for (key, value) in selector.match_labels.iter().flatten() {
        check_key(key, &labels, report);
        check_value(value, &labels.key(key), report);
    }
    for (index, requirement) in selector.match_expressions.iter().flatten().enumerate() {
        let at = path.child("matchExpressions").index(index);
        check_key(&requirement.key, &at.child("key"), report);
        let values = requirement.values.as_deref().unwrap_or_default();
        match requirement.operator.as_str() {
            "In" | "NotIn" if values.is_empty() => {
                let detail = "must be specified when `operator` is 'In' or 'NotIn'";
                report.errors.push(FieldError::required(&at.child("values"), detail));
            }
            "Exists" | "DoesNotExist" if !values.is_empty() => {
                let detail = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'";
                report.errors.push(FieldError::forbidden(&at.child("values"), detail));
            }
            "In" | "NotIn" | "Exists" | "DoesNotExist" => {}
            other => report.errors.push(FieldError::not_supported(&at.child("operator"), other, &OPERATORS)),
        }
        for (index, value) in values.iter().enumerate() {
            check_value(value, &at.child("values").index(index), report);
        }
    }
}

fn check_key(key: &str, path: &Path, report: &mut Report) {
    let errors = names::qualified_name(key);
    report.errors.extend(errors.into_iter().map(|error| FieldError::invalid(path, key, error.to_string())));
}

fn check_value(value: &str, path: &Path, report: &mut Report) {
    let errors = names::label_value(value);
    report.errors.extend(errors.into_iter().map(|error| FieldError::invalid(path, value, error.to_string())));
}
