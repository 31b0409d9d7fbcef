//! Renders the objects that give the writes to one owner's API groups their own seats in API Priority and Fairness.
//!
//! On kube-apiserver, a request keeps its seat while it waits for a webhook. Without these objects, a webhook that
//! hangs could take every seat of the priority level that all ServiceAccounts share.

use serde_json::{Value, json};

use super::webhook_rule::webhook_configuration_name;

/// The label of the FlowSchema and the PriorityLevelConfiguration of an owner with webhooks.
pub const FLOW_CONTROL_LABEL: &str = "allotment.dev/tenant-webhooks";

const API_VERSION: &str = "flowcontrol.apiserver.k8s.io/v1";
/// The default levels of kube-apiserver have 245 shares, so an owner gets about 12 of its 600 seats.
const SHARES: u32 = 5;
/// An idle owner lends most of its seats, so that many owners take little from the cluster's own levels.
const LENDABLE_PERCENT: u32 = 75;
/// The schemas of the built-in controllers come earlier, because they clean up for all tenants and skip the webhooks.
/// Those of other ServiceAccounts and of users come later, from 9000.
const PRECEDENCE: u32 = 8000;
const WRITE_VERBS: [&str; 5] = ["create", "update", "patch", "delete", "deletecollection"];

/// Returns the priority level of an owner, and then the FlowSchema that refers to it.
pub(super) fn objects(prefix: &str, groups: &[&str]) -> Vec<Value> {
    let name = format!("allot-{}", webhook_configuration_name(prefix));
    let metadata = json!({"name": name, "labels": {FLOW_CONTROL_LABEL: "true"}});
    let level = json!({
        "apiVersion": API_VERSION,
        "kind": "PriorityLevelConfiguration",
        "metadata": metadata,
        "spec": {
            "type": "Limited",
            "limited": {
                "nominalConcurrencyShares": SHARES,
                "lendablePercent": LENDABLE_PERCENT,
                // Waiting requests would hold borrowed seats too.
                "borrowingLimitPercent": 0,
                "limitResponse": {"type": "Queue", "queuing": {"queues": 16, "handSize": 4, "queueLengthLimit": 50}},
            },
        },
    });
    let writes = json!({
        "verbs": WRITE_VERBS,
        "apiGroups": groups,
        "resources": ["*"],
        "clusterScope": true,
        "namespaces": ["*"],
    });
    let everyone = json!({"kind": "Group", "group": {"name": "system:authenticated"}});
    let schema = json!({
        "apiVersion": API_VERSION,
        "kind": "FlowSchema",
        "metadata": metadata,
        "spec": {
            "priorityLevelConfiguration": {"name": name},
            "matchingPrecedence": PRECEDENCE,
            "distinguisherMethod": {"type": "ByUser"},
            "rules": [{"subjects": [everyone], "resourceRules": [writes]}],
        },
    });
    vec![level, schema]
}
