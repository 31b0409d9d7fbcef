//! Derives a Cluster's health from the status of its Shoot.

use allotment_api::reasons::{ClusterConditionReason, ConditionType};
use serde_json::Value;

use crate::providers::{Health, Removal, one_line};

const MAX_MESSAGE_BYTES: usize = 1024;

/// Returns the health of a Cluster. It is `provisioned` if it has been healthy before.
pub fn shoot_health(shoot: &Value, provisioned: bool) -> Health {
    let (status, operation) = (&shoot["status"], &shoot["status"]["lastOperation"]);
    let unhealthy = |reason, message| Health::Unhealthy { reason, message: describe(shoot, message) };
    if shoot["metadata"]["deletionTimestamp"].is_string() {
        return unhealthy(ClusterConditionReason::Deleting, Some("it is being deleted; request a new cluster"));
    }
    // Gardener's conditions stay true while a Shoot is hibernated.
    if status["hibernated"] == true {
        return unhealthy(ClusterConditionReason::NotServed, Some("it is hibernated; unset spec.hibernation.enabled"));
    }
    let available = condition(shoot, ConditionType::APIServerAvailable);
    // `Progressing` is Gardener's grace period before a condition becomes false.
    let is_available = available["status"] == "True" || (provisioned && available["status"] == "Progressing");
    if is_available && (provisioned || operation["state"] == "Succeeded") {
        let version = [status, &shoot["spec"]].into_iter().find_map(|part| part["kubernetes"]["version"].as_str());
        return Health::Healthy { version: version.unwrap_or_default().to_owned() };
    }
    if provisioned {
        return unhealthy(ClusterConditionReason::NotServed, available["message"].as_str());
    }
    match operation["state"].as_str() {
        Some("Failed") => unhealthy(ClusterConditionReason::Failed, operation["description"].as_str()),
        _ => Health::Progressing { message: describe(shoot, operation["description"].as_str()) },
    }
}

/// Returns whether gardenlet has stopped reporting on a running Shoot, whose API server may still work.
pub fn is_health_unknown(shoot: &Value) -> bool {
    let is_running = shoot["status"]["hibernated"] != true && shoot["metadata"]["deletionTimestamp"].is_null();
    is_running && condition(shoot, ConditionType::APIServerAvailable)["status"] == "Unknown"
}

/// Describes the Shoot's last operation if it has failed. Gardener retries after `Error`, but not after `Failed`.
pub fn failed_operation(shoot: &Value) -> Option<String> {
    let operation = &shoot["status"]["lastOperation"];
    if !matches!(operation["state"].as_str(), Some("Error" | "Failed")) {
        return None;
    }
    Some(format!("the last operation failed on {}", describe(shoot, operation["description"].as_str())))
}

/// Returns whether the Shoot certainly runs the version that [`shoot_health`] reports.
///
/// Gardener's status has no version, so the spec counts once it has been reconciled. A change that waits for the
/// maintenance window does not raise the generation, and thus looks reconciled.
pub fn is_version_confirmed(shoot: &Value) -> bool {
    let status = &shoot["status"];
    let is_reconciled = status["observedGeneration"] == shoot["metadata"]["generation"]
        && status["lastOperation"]["state"] == "Succeeded"
        && shoot["spec"]["maintenance"]["confineSpecUpdateRollout"] != true;
    status["kubernetes"]["version"].is_string() || is_reconciled
}

/// Returns the progress of a terminating Shoot.
pub fn shoot_removal(shoot: &Value) -> Removal {
    let operation = &shoot["status"]["lastOperation"];
    match operation["state"].as_str() {
        Some("Error" | "Failed") => Removal::Waiting {
            reason: ClusterConditionReason::Deleting,
            message: describe(shoot, operation["description"].as_str()),
        },
        _ => Removal::Going,
    }
}

/// Prepares a garden's message for a Cluster's users, who need not belong to the project with this namespace.
pub fn quote_garden(message: &str, namespace: &str) -> String {
    let project = namespace.strip_prefix("garden-").unwrap_or(namespace);
    let message = message.replace(&format!("shoot--{project}--"), "shoot--PROJECT--");
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && it != '-';
    let hide = |word: &str| match word.strip_prefix(namespace) {
        Some(rest) if !namespace.is_empty() && rest.chars().all(is_separator) => format!("PROJECT{rest}"),
        _ => word.to_owned(),
    };
    one_line(&String::from_iter(message.split_inclusive(is_separator).map(hide)), MAX_MESSAGE_BYTES)
}

fn condition(shoot: &Value, kind: ConditionType) -> &Value {
    let mut conditions = shoot["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|condition| condition["type"] == kind.as_str()).unwrap_or(&Value::Null)
}

fn describe(shoot: &Value, message: Option<&str>) -> String {
    let [namespace, name] = ["namespace", "name"].map(|field| shoot["metadata"][field].as_str().unwrap_or_default());
    format!("Shoot {name}: {}", quote_garden(message.unwrap_or("waiting for its status"), namespace))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn messages_omit_the_project() {
        let description = "profile garden-ledger/own is missing in shoot--ledger--s";
        let shoot = json!({"metadata": {"namespace": "garden-ledger", "name": "s"},
            "status": {"lastOperation": {"description": description}}});
        let message = "Shoot s: profile PROJECT/own is missing in shoot--PROJECT--s".to_owned();
        assert_eq!(shoot_health(&shoot, false), Health::Progressing { message });
    }
}
