//! Tests the order in which a restarted platform serves its logical clusters.

use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::service::ApiService;
use allotment_machinery::json;
use allotment_store::{Faults, HistoryLimits, Memory, Store as _};
use kube::client::Body;
use tower::ServiceExt as _;

use crate::catalog::fixture::Fixture;

const CLUSTERS: usize = 90;

async fn create_cluster(fixture: &Fixture, name: String) {
    let cluster = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster", "metadata": {"name": name},
        "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "purposes": ["mcp"]}});
    fixture.post("/apis/cluster.openmcp.cloud/v1alpha1/namespaces/allot-clusters/clusters", cluster).await.accepted();
}

/// The paused clock advances only once every task waits.
async fn settle() {
    tokio::time::sleep(Duration::from_secs(1)).await;
}

#[tokio::test(start_paused = true)]
async fn requested_cluster_is_served_before_the_others() {
    let store = Arc::new(Memory::new(0, HistoryLimits::default()));
    let first = Fixture::on(store.clone()).await;
    first.controllers().synced().await;
    for index in 1..CLUSTERS {
        create_cluster(&first, format!("c{index}")).await;
    }
    settle().await;
    let others = store.tenants().await.expect("the tenants");
    create_cluster(&first, "last".to_owned()).await;
    settle().await;
    let last = store.tenants().await.expect("the tenants").into_iter().find(|tenant| !others.contains(tenant));
    drop(first);

    let second = Fixture::on(store.clone()).await;
    // With latency, the order of the reconciles decides the result, and not the order in which tasks are polled.
    store.set_faults(Faults { delay: Duration::from_millis(2), ..Faults::default() });
    let server = second.landscape.server();
    server.expect_stored_tenants().await.expect("the tenants");
    let path = format!("/clusters/{}/api/v1/namespaces", last.expect("a new tenant").as_str());
    let response =
        ApiService::new(server.clone()).oneshot(http::Request::get(path).body(Body::empty()).expect("a request"));
    second.controllers();
    let status = response.await.expect("a response").status().as_u16();
    assert!(matches!(status, 401 | 403), "the request did not reach the cluster's authentication: {status}");
    assert!(server.tenants().len() < CLUSTERS * 2 / 3, "it waited for {} clusters", server.tenants().len());

    settle().await;
    assert_eq!(server.tenants().len(), CLUSTERS + 1, "the other clusters and the platform are served too");
}
