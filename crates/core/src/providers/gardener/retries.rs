//! Decides when to retry a Shoot that Gardener has given up on.
//!
//! gardenlet leaves a failed Shoot alone, also after the cause has gone, and a requester cannot annotate it.

use std::time::Duration;

use allotment_fields::Fields as _;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

const OPERATION: &str = "gardener.cloud/operation";
/// Shoot annotation: the number of retries since the last operation that succeeded.
const RETRIES: &str = "gardener.cluster.openmcp.cloud/retries";
const FIRST_DELAY: Duration = Duration::from_mins(1);
const MAX_DELAY: Duration = Duration::from_hours(1);

/// The next step for a Shoot's retries.
#[derive(Clone, Debug, PartialEq)]
pub enum RetryPlan {
    Nothing,
    /// Decide again after this time.
    Wait(Duration),
    /// Send this merge patch.
    Patch(Value),
}

/// Plans a retry, with a delay that doubles each time. The Shoot holds all state.
pub fn decide_retry(shoot: &Value, now: Timestamp) -> RetryPlan {
    let status = &shoot["status"];
    let retries = shoot.entry("metadata.annotations", RETRIES);
    let state = &status["lastOperation"]["state"];
    if state == "Succeeded" && retries.is_some() {
        return annotate(shoot, json!({RETRIES: null}));
    }

    // gardenlet starts again by itself for a generation that it has not seen.
    if state != "Failed" || status["observedGeneration"] != shoot["metadata"]["generation"] {
        return RetryPlan::Nothing;
    }
    // Someone's pending operation, such as a rotation, must not get lost. A retry includes a reconcile.
    if shoot.entry("metadata.annotations", OPERATION).is_some_and(|operation| operation != "reconcile") {
        return RetryPlan::Nothing;
    }

    let retries: u32 = retries.and_then(|text| text.parse().ok()).unwrap_or(0);
    let delay = FIRST_DELAY.saturating_mul(2_u32.saturating_pow(retries)).min(MAX_DELAY);
    let failed_at = status["lastOperation"]["lastUpdateTime"].as_str().and_then(|text| text.parse().ok());
    let elapsed = Duration::try_from(now.duration_since(failed_at.unwrap_or(now))).unwrap_or_default();
    if elapsed < delay {
        return RetryPlan::Wait(delay.saturating_sub(elapsed));
    }
    annotate(shoot, json!({OPERATION: "retry", RETRIES: retries.saturating_add(1).to_string()}))
}

fn annotate(shoot: &Value, annotations: Value) -> RetryPlan {
    let mut patch = json!({"metadata": {"resourceVersion": shoot["metadata"]["resourceVersion"]}});
    patch["metadata"]["annotations"] = annotations;
    RetryPlan::Patch(patch)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decide(state: &str, annotations: &Value, minutes_ago: i64) -> RetryPlan {
        let operation = json!({"state": state, "lastUpdateTime": Timestamp::UNIX_EPOCH.to_string()});
        let shoot = json!({"metadata": {"generation": 2, "annotations": annotations},
            "status": {"observedGeneration": 2, "lastOperation": operation}});
        decide_retry(&shoot, Timestamp::from_second(60 * minutes_ago).unwrap())
    }

    #[test]
    fn delay_doubles_up_to_an_hour_and_a_success_resets_it() {
        let wait = |minutes| RetryPlan::Wait(Duration::from_mins(minutes));
        let retry = |count: &str| annotate(&Value::Null, json!({OPERATION: "retry", RETRIES: count}));
        for (state, annotations, minutes_ago, expected) in [
            ("Failed", json!({}), 0, wait(1)),
            ("Failed", json!({}), 1, retry("1")),
            ("Failed", json!({RETRIES: "3"}), 1, wait(7)),
            ("Failed", json!({RETRIES: "3", OPERATION: "reconcile"}), 8, retry("4")),
            ("Failed", json!({RETRIES: "500"}), 1, wait(59)),
            ("Failed", json!({OPERATION: "rotate-ca-start"}), 9, RetryPlan::Nothing),
            ("Error", json!({RETRIES: "3"}), 99, RetryPlan::Nothing),
            ("Succeeded", json!({RETRIES: "3"}), 0, annotate(&Value::Null, json!({RETRIES: null}))),
            ("Succeeded", json!({}), 0, RetryPlan::Nothing),
        ] {
            assert_eq!(decide(state, &annotations, minutes_ago), expected, "{state} {annotations}");
        }
    }
}
