//! Wrong results in the recordings, which later versions have corrected.

use allotment_api::traits::COMPUTE;
use allotment_core::controlplanes::BUILT_IN_VERSION;
use serde_json::Value;

/// The virtual cluster that version 0.3 recorded as unhealthy, although its host only lacks nodes.
const UNHEALTHY_CLUSTER: &str = "team-a/mcp-mrzxkf7v";
/// The ClusterRequest that is bound to [`UNHEALTHY_CLUSTER`], and repeats its health.
const UNHEALTHY_REQUEST: &str = "team-a/pods";

/// Replaces the version that each NestedEtcd reports. All recorded control planes are logical, and so run no etcd.
pub(crate) fn correct_etcd_versions(value: &mut Value) {
    if value["kind"] == "NestedEtcd" {
        for pointer in ["/version", "/status/version"] {
            if let Some(version) = value.pointer_mut(pointer) {
                *version = BUILT_IN_VERSION.into();
            }
        }
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(correct_etcd_versions),
        Value::Object(fields) => fields.values_mut().for_each(correct_etcd_versions),
        _ => {}
    }
}

/// Makes [`UNHEALTHY_CLUSTER`] and [`UNHEALTHY_REQUEST`] healthy. Every other object keeps its recorded health.
pub(crate) fn correct_cluster_health(value: &mut Value) {
    // In the output of `allot tree`, the request is a child of the cluster.
    if has_name(value, UNHEALTHY_CLUSTER) || is_unhealthy_request(value) {
        make_healthy(value);
        return;
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(correct_cluster_health),
        Value::Object(fields) => fields.values_mut().for_each(correct_cluster_health),
        _ => {}
    }
}

fn is_unhealthy_request(value: &Value) -> bool {
    // Another release has a request of the same name, which is bound to another cluster.
    let cluster = value.get("cluster").unwrap_or(&value["status"]["clusterRef"]);
    let is_bound = *cluster == UNHEALTHY_CLUSTER || has_name(cluster, UNHEALTHY_CLUSTER);
    is_bound && has_name(value, UNHEALTHY_REQUEST)
}

/// Returns whether an object, a reference or an entry in a command's output has this `NAMESPACE/NAME`.
fn has_name(value: &Value, expected: &str) -> bool {
    let metadata = value.get("metadata").unwrap_or(value);
    let Some(name) = metadata["name"].as_str() else {
        return false;
    };
    match metadata["namespace"].as_str() {
        Some(namespace) => expected.split_once('/') == Some((namespace, name)),
        None => name == expected,
    }
}

/// Replaces every sign of bad health in one object.
fn make_healthy(value: &mut Value) {
    let has = |list: &Value, field: &str, text: &str| list.as_array().into_iter().flatten().any(|it| it[field] == text);
    let corrections: &[(&str, &str)] = match value["reason"].as_str() {
        Some("ClusterUnhealthy") => &[("status", "True"), ("reason", "ClusterReady")],
        Some("Unreachable" | "NotHealthy") => &[("status", "True"), ("reason", "AllGood")],
        _ if has(&value["conditions"], "reason", "NotHealthy") => &[("phase", "Succeeded")],
        _ if has(&value["children"], "notReady", "ClusterUnhealthy") => &[("state", "Ready")],
        _ if value["status"] == "Unhealthy" => &[("status", "Ready")],
        _ => &[],
    };
    corrections.iter().for_each(|(field, text)| value[field] = (*text).into());
    match value {
        Value::Array(items) => items.iter_mut().for_each(make_healthy),
        Value::Object(fields) => {
            fields.retain(|field, value| field != "notReady" || *value != "ClusterUnhealthy");
            fields.values_mut().for_each(make_healthy);
        }
        _ => {}
    }
}

/// Accepts any number of objects in a recorded host, which gets the holder's namespace some time after the start.
pub(crate) fn ignore_host_object_count(value: &mut Value) {
    if ["team-a/host", "team-a/old-host"].iter().any(|host| value["request"] == *host) && value["objects"].is_number() {
        value["objects"] = "$NUMBER".into();
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(ignore_host_object_count),
        Value::Object(fields) => fields.values_mut().for_each(ignore_host_object_count),
        _ => {}
    }
}

/// Removes the compute trait from the profiles of recorded ClusterProviders. The recorded garden has no machines.
pub(crate) fn remove_compute_trait(route: &mut Value) {
    let items = route.pointer_mut("/body/items").and_then(Value::as_array_mut).into_iter().flatten();
    let profiles = items.filter_map(|item| item.pointer_mut("/status/profiles")?.as_array_mut()).flatten();
    for traits in profiles.filter_map(|profile| profile.get_mut("supportedTraits")?.as_array_mut()) {
        traits.retain(|supported| supported["trait"] != COMPUTE);
    }
}

/// Takes `allNamespaces` from the recorded Purpose `onboarding`, as its migration does.
pub(crate) fn narrow_onboarding(route: &mut Value) {
    let items = route.pointer_mut("/body/items").and_then(Value::as_array_mut).into_iter().flatten();
    for purpose in items.filter(|item| item["kind"] == "Purpose" && item["metadata"]["name"] == "onboarding") {
        let rule = purpose.pointer_mut("/spec/tenantAPIGroups/0").and_then(Value::as_object_mut);
        if rule.and_then(|rule| rule.remove("allNamespaces")).is_some() {
            purpose["metadata"]["generation"] = 2.into();
            purpose["status"]["observedGeneration"] = 2.into();
        }
    }
}

/// Accepts any ID and times of the platform's instance, which each restore renews.
pub(crate) fn ignore_instance(route: &mut Value) {
    let items = route.pointer_mut("/body/items").and_then(Value::as_array_mut).into_iter().flatten();
    for instance in items.filter(|item| item["metadata"]["name"] == "allot-instance") {
        let entries = instance.get_mut("data").and_then(Value::as_object_mut).into_iter().flatten();
        entries.for_each(|(_, value)| *value = "$STRING".into());
    }
}

/// Returns today's spelling of a recorded command line. The changelog of 0.6 lists these changes.
pub(crate) fn respell(command: &str) -> String {
    const SPELLINGS: [[&str; 2]; 9] = [
        ["host add", "create host"],
        ["host list", "get hosts"],
        ["host remove", "delete host"],
        ["node list", "get nodes"],
        ["node remove", "delete node"],
        ["orphan list", "get orphans"],
        ["orphan delete", "delete orphan"],
        ["traits", "get traits"],
        ["list", "get clusters"],
    ];

    if command.starts_with("create cluster ") {
        return command.replace(" --wait", "");
    }
    for [removed, current] in SPELLINGS {
        if let Some(arguments) = command.strip_prefix(removed) {
            return format!("{current}{arguments}");
        }
    }
    command.to_owned()
}
