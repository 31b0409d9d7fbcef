//! Tests the status that admission gives a new Grant.

use allotment_api::requests::{ClusterRequest, ClusterRequestGrant};
use allotment_apiserver::auth::GROUP_MASTERS;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};

use crate::catalog::fixture::Fixture;

/// Returns the status of a Grant that the scheduler's user creates in a dry run, which no controller can change.
async fn first_status(fixture: &Fixture, name: &str, request_uid: &str) -> Value {
    let grant = json!({"metadata": {"name": name}, "spec": {
        "clusterRef": {"name": "c", "namespace": "team", "uid": "u"}, "requestUID": request_uid,
        "resolved": {"purposes": ["missing"], "dedicated": true, "traits": [], "version": "1.36.3",
            "deletionPolicy": "WhenIdle", "idleGrace": "5m"}}});
    let grant: ClusterRequestGrant = serde_json::from_value(grant).expect("a Grant");
    let grants = Api::<ClusterRequestGrant>::namespaced(fixture.landscape.client().clone(), "team");
    let created = grants.create(&PostParams { dry_run: true, ..PostParams::default() }, &grant).await;
    json!(created.expect("the Grant is admitted").status)
}

#[tokio::test]
async fn new_grant_gets_a_status_only_from_its_cached_request() {
    let fixture = Fixture::new().await;
    // The Purpose does not exist, so the scheduler creates no Grant of its own.
    let request = json!({"metadata": {"name": "r"}, "spec": {"purposes": ["missing"]}});
    let request: ClusterRequest = serde_json::from_value(request).expect("a request");
    let requests = Api::<ClusterRequest>::namespaced(fixture.client("admin", &[GROUP_MASTERS]), "team");
    let request = requests.create(&PostParams::default(), &request).await.expect("the request is admitted");
    let uid = request.metadata.uid.as_deref().expect("a UID");
    assert_eq!(first_status(&fixture, "r", uid).await, Value::Null, "there is no cache yet");

    fixture.controllers().synced().await;
    let mirrored = json!({"metadata": {"name": "r", "namespace": "team"}, "spec": request.spec});
    assert_eq!(first_status(&fixture, "r", uid).await, json!({"phase": "Bound", "request": mirrored}));
    assert_eq!(first_status(&fixture, "r", "earlier").await, Value::Null, "the request has another UID");
    assert_eq!(first_status(&fixture, "unknown", uid).await, Value::Null, "the request does not exist");
}
