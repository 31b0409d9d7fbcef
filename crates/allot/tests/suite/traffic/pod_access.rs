//! The settings that let load balancers reach Pods, and Pods reach the ingress controllers.

use super::*;

const POLICIES: &str = "/apis/networking.k8s.io/v1/networkpolicies";

#[tokio::test(flavor = "multi_thread")]
async fn administrator_connects_pods_with_load_balancers_and_controllers() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.add_new_host("--domain apps.test --node-ports 2", "is ready");
    let shop = fixture.create_cluster("shop --pods").await;

    // A tenant can neither choose a port, nor pass one off as chosen.
    let spec = json!({"type": "NodePort", "selector": {"a": "b"}, "ports": [{"port": 80, "nodePort": 30080}]});
    let metadata = json!({"name": "web", "annotations": {"virtual.allotment.dev/fixed-node-ports": "30080"}});
    let mut service = json!({"metadata": metadata, "spec": spec});
    let error = send(&shop, "POST", SERVICES, service.clone()).await.expect_err("the port is rejected");
    assert!(error.contains("the host allocates node ports"), "{error}");
    service["spec"]["ports"] = json!([{"port": 80}]);
    let created = send(&shop, "POST", SERVICES, service).await.expect("it is accepted");
    assert_eq!(created["metadata"]["annotations"], Value::Null);

    fixture.add_host("--ingress-source-range 0.0.0.0/0", 1, "spec.ingress.sourceRanges[0]");
    fixture.add_host("--ingress-source-range 172.31.0.0/24", 0, "can reach every port of all clusters' Pods");
    let policies = wait_for_text(&fixture.host, POLICIES, "172.31.0.0/24").await;
    assert!(!policies.to_string().contains("192.0.0.254"), "a tenant reaches the machine: {policies}");

    fixture.add_host("--ingress-reachable-from-pods", 0, "reachableFromPods has no effect");
    create_namespace(&fixture.host, "edge").await;
    for (name, port, target) in [("controller", 80, 18000), ("webhook", 443, 18443)] {
        let spec = json!({"selector": {"app": "controller"}, "ports": [{"port": port, "targetPort": target}]});
        let service = json!({"metadata": {"name": name}, "spec": spec});
        send(&fixture.host, "POST", "/api/v1/namespaces/edge/services", service).await.expect("it is valid");
    }
    // Another change of the spec spares the wait for the host's next check.
    fixture.add_host("--ingress-reachable-from-pods --node-ports 3", 0, "can now reach every route");
    let policies = wait_for_text(&fixture.host, POLICIES, "\"port\":18000").await;
    assert!(!policies.to_string().contains("\"port\":18443"), "the webhook is open: {policies}");
}
