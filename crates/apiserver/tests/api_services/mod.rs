//! APIServices report their availability, and affect nothing else.

use allotment_machinery::json;
use allotment_machinery::json::Value;

use crate::fixture::{Fixture, JsonResponse};

const API_SERVICES: &str = "/clusters/a/apis/apiregistration.k8s.io/v1/apiservices";
const NAMESPACES: &str = "/clusters/a/api/v1/namespaces";
const NAME: &str = "v1beta1.metrics.k8s.io";

fn availability(response: &JsonResponse) -> Option<(&str, &str)> {
    let condition = response.body.at(&["status", "conditions"])?.as_array()?.first()?;
    Some((condition.get("status")?.as_str()?, condition.get("reason")?.as_str()?))
}

#[tokio::test]
async fn unavailable_api_service_blocks_neither_discovery_nor_namespace_deletion() {
    let fixture = Fixture::new().await;
    fixture.tenant("a").await;
    let path = format!("{API_SERVICES}/{NAME}");
    let wait_for =
        async |status, reason| fixture.wait_for(&path, |it| availability(it) == Some((status, reason))).await;
    let discovery = fixture.get("/clusters/a/apis").await.body;
    fixture.create(NAMESPACES, json!({"metadata": {"name": "metrics"}})).await;
    let spec = json!({"group": "metrics.k8s.io", "version": "v1beta1", "groupPriorityMinimum": 100,
        "versionPriority": 100, "service": {"namespace": "metrics", "name": "server"}});
    fixture.create(API_SERVICES, json!({"metadata": {"name": NAME}, "spec": spec})).await;
    wait_for("False", "ServiceNotFound").await;

    let service = json!({"metadata": {"name": "server"}, "spec": {"ports": [{"port": 443}]}});
    fixture.create(&format!("{NAMESPACES}/metrics/services"), service).await;
    wait_for("False", "FailedDiscoveryCheck").await;
    assert_eq!(fixture.get("/clusters/a/apis").await.body, discovery);

    fixture.delete(&format!("{NAMESPACES}/metrics")).await;
    fixture.wait_for(&format!("{NAMESPACES}/metrics"), |response| response.code == 404).await;
    wait_for("False", "ServiceNotFound").await;

    assert_eq!(fixture.patch(&path, &json!({"spec": {"service": (Value::Null)}})).await.code, 200);
    wait_for("True", "Local").await;
}
