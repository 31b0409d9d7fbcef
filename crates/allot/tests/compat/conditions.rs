//! Waits for the states that objects report to their users.

use allotment_fields::Fields as _;
use allotment_testutil::polling::eventually;
use kube::Client;
use serde_json::Value;

const DEFAULT_NAMESPACE: &str = "/apis/cluster.openmcp.cloud/v1alpha1/namespaces/default";

/// Returns the path of a ClusterRequest in the namespace `default`.
pub(crate) fn request(name: &str) -> String {
    format!("{DEFAULT_NAMESPACE}/clusterrequests/{name}")
}

/// Returns the path of a ClusterSnapshot in the namespace `default`.
pub(crate) fn snapshot(name: &str) -> String {
    format!("{DEFAULT_NAMESPACE}/clustersnapshots/{name}")
}

/// Returns an object's condition of this type, or null.
pub(crate) fn condition<'a>(object: &'a Value, type_: &str) -> &'a Value {
    let conditions = object.list("status.conditions");
    conditions.iter().find(|condition| condition["type"] == type_).unwrap_or(&Value::Null)
}

/// Waits until the object at `path` exists and is as expected, and returns it.
#[track_caller]
pub(crate) fn wait_for(
    client: &Client,
    path: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> impl Future<Output = Value> {
    eventually(async move || {
        let request = http::Request::get(path).body(Vec::new()).expect("a valid request");
        let object: Value = client.request(request).await.map_err(|error| format!("{path}: {error}"))?;
        if is_expected(&object) { Ok(object) } else { Err(format!("{path} is {object}")) }
    })
}

/// Waits until a request's condition `Sleeping` has this reason.
pub(crate) async fn wait_for_sleep_reason(admin: &Client, cluster: &str, reason: &str) {
    wait_for(admin, &request(cluster), |request| condition(request, "Sleeping")["reason"] == reason).await;
}

/// Waits until a cluster has left its sleep or its hold, and the only Pod in its namespace `default` is ready.
pub(crate) async fn wait_until_running(admin: &Client, name: &str, cluster: &Client) {
    wait_for(admin, &request(name), |request| condition(request, "Sleeping").is_null()).await;
    wait_for(cluster, "/api/v1/namespaces/default/pods", |pods| match pods.list("items") {
        [pod] => condition(pod, "Ready")["status"] == "True",
        _ => false,
    })
    .await;
}
