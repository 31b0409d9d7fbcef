//! Validates the API groups that a ClusterRequest asks for, and those that a Purpose permits.

use allotment_core::api_groups::{is_pattern, name_error};
use allotment_machinery::field::FieldError;
use serde_json::Value;

use super::report::{Report, spec};

/// Validates `spec.apiGroups` of a ClusterRequest. `old` is null for a new one.
pub(super) fn check_request(object: &Value, old: &Value, report: &mut Report) {
    let groups = items(&object["spec"]["apiGroups"]);
    for (index, item) in groups.iter().enumerate() {
        let (path, group) = (spec().child("apiGroups").index(index), item.as_str().unwrap_or_default());
        if let Some(detail) = name_error(group) {
            report.errors.push(FieldError::invalid(&path, group, detail));
        } else if groups[..index].contains(item) {
            report.errors.push(FieldError::duplicate(&path, group));
        }
    }
    if old["status"]["status"] == "Granted" && items(&old["spec"]["apiGroups"]).iter().any(|it| !groups.contains(it)) {
        let warning = "spec.apiGroups: the tenant keeps the groups that it already owns until the request is deleted";
        report.warnings.push(warning.to_owned());
    }
}

/// Validates `spec.tenantAPIGroups` of a Purpose.
pub(super) fn check_purpose(object: &Value, report: &mut Report) {
    for (index, rule) in items(&object["spec"]["tenantAPIGroups"]).iter().enumerate() {
        let pattern = rule["group"].as_str().unwrap_or_default();
        if !is_pattern(pattern) {
            let detail = "must be \"*\", a pattern such as \"*.example.com\", or a group such as widgets.example.com \
                          that is not reserved for Kubernetes or the platform";
            let path = spec().child("tenantAPIGroups").index(index).child("group");
            report.errors.push(FieldError::invalid(&path, pattern, detail));
        }
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
