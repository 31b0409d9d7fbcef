//! The EndpointSlices and Endpoints of Services.

use super::*;

async fn addresses(cluster: &Cluster) -> Vec<String> {
    let slices = cluster.list(Kind::EndpointSlice).await;
    let slices = slices.iter().filter(|slice| slice.label("kubernetes.io/service-name") == Some("web"));
    slices.flat_map(|slice| slice.list("endpoints")).map(|it| it.list("addresses")[0].text("").to_owned()).collect()
}

async fn has_endpoints(cluster: &Cluster) -> bool {
    cluster.names(Kind::Endpoints).await.iter().any(|name| name == "web")
}

#[tokio::test(start_paused = true)]
async fn a_service_publishes_its_pods() {
    let cluster = Cluster::with(Kind::ReplicaSet, json!({"replicas": 2})).await;
    let spec = json!({"selector": {"app": "web"}, "clusterIP": "None", "ports": [{"port": 80}]});
    cluster.create(Kind::Service, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    cluster.settle().await;
    for (pod, ip) in cluster.names(Kind::Pod).await.iter().zip(["10.1.0.1", "10.1.0.2"]) {
        cluster
            .patch(Kind::Pod, &format!("{pod}/status"), json!({"status": {"podIP": ip, "podIPs": [{"ip": ip}]}}))
            .await;
        cluster.settle().await;
    }
    assert_eq!(addresses(&cluster).await, ["10.1.0.1", "10.1.0.2"]);
    assert_eq!(cluster.get(Kind::Endpoints, "web").await.list("subsets")[0].list("addresses").len(), 2);

    cluster.0.delete(&path(Kind::Endpoints, "web")).await;
    cluster.settle().await;
    assert!(has_endpoints(&cluster).await);
    cluster.0.delete(&path(Kind::Service, "web")).await;
    cluster.settle().await;
    assert_eq!((addresses(&cluster).await, has_endpoints(&cluster).await), (vec![], false));
}

#[tokio::test(start_paused = true)]
async fn endpoints_without_a_selector_are_mirrored() {
    let cluster = Cluster::new().await;
    let subset = json!({"addresses": [{"ip": "10.2.0.1"}], "ports": [{"port": 80}]});
    cluster.create(Kind::Endpoints, json!({"metadata": {"name": "web"}, "subsets": [subset]})).await;
    cluster.settle().await;
    let spec = json!({"clusterIP": "None", "ports": [{"port": 80}]});
    cluster.create(Kind::Service, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    cluster.settle().await;
    assert_eq!(addresses(&cluster).await, ["10.2.0.1"]);
    cluster.0.delete(&path(Kind::Service, "web")).await;
    cluster.settle().await;
    assert_eq!((addresses(&cluster).await, has_endpoints(&cluster).await), (vec![], false));
}

#[tokio::test(start_paused = true)]
async fn pod_change_reconciles_only_the_services_that_select_its_old_or_new_labels() {
    let cluster = Cluster::new().await;
    let spec = json!({"selector": {"app": "web"}, "clusterIP": "None", "ports": [{"port": 80}]});
    cluster.create(Kind::Service, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    for app in ["web", "other"] {
        let mut pod = json!({"metadata": {"name": app, "labels": {"app": app}}, "spec": (pod_spec("v1"))});
        pod.set("spec.nodeName", "node");
        cluster.create(Kind::Pod, pod).await;
    }
    let status = json!({"status": {"podIP": "10.1.0.1", "podIPs": [{"ip": "10.1.0.1"}]}});
    cluster.patch(Kind::Pod, "web/status", status).await;
    cluster.settle().await;
    // A change of a Node causes no reconcile, so its zone reveals the next one.
    let node = json!({"metadata": {"name": "node", "labels": {"topology.kubernetes.io/zone": "a"}}});
    cluster.create(Kind::Node, node).await;
    for (pod, is_reconciled) in [("other", false), ("web", true)] {
        cluster.patch(Kind::Pod, pod, json!({"metadata": {"labels": {"touched": "yes"}}})).await;
        cluster.settle().await;
        let slices = cluster.list(Kind::EndpointSlice).await;
        assert_eq!(slices.iter().flat_map(|it| it.list("endpoints")).any(|it| it.has("zone")), is_reconciled, "{pod}");
    }
    cluster.patch(Kind::Pod, "web", json!({"metadata": {"labels": null}})).await;
    cluster.settle().await;
    assert_eq!(addresses(&cluster).await, [""; 0]);
}
