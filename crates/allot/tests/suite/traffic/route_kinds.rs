//! The routes of other kinds than HTTPRoute.

use super::*;

const GROUP: &str = "gateway.networking.k8s.io";
const ROLE: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles/allot-syncer";

fn route(kind: &str, version: &str, name: &str, gateway: &str) -> String {
    format!(
        "apiVersion: {GROUP}/{version}\nkind: {kind}\nmetadata: {{name: {name}}}\n\
         spec: {{parentRefs: [{{name: {gateway}}}], rules: [{{backendRefs: [{{name: web, port: 80}}]}}]}}"
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kubectl"]
async fn grpc_route_is_published_with_a_current_role_and_other_kinds_say_why_not() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    install(&fixture.host, GROUP, "HTTPRoute", "httproutes").await;
    install(&fixture.host, GROUP, "GRPCRoute", "grpcroutes").await;
    fixture.add_new_host("--domain apps.test --gateway edge/main --ingress-namespace edge", "Gateway edge/main");

    // The role of an earlier release lacks GRPCRoutes.
    let role = send(&fixture.host, "GET", ROLE, Value::Null).await.expect("the role exists");
    let earlier = serde_json::from_str(&role.to_string().replace(r#""grpcroutes","#, "")).expect("JSON");
    send(&fixture.host, "PUT", ROLE, earlier).await.expect("the role is valid");
    fixture.add_host(
        "--http-port 8080",
        0,
        "does not cover GRPCRoutes; run `allot create host` with --host-kubeconfig",
    );
    let shop = fixture.create_shop().await;
    install(&shop, GROUP, "Gateway", "gateways").await;
    install(&shop, GROUP, "GRPCRoute", "grpcroutes").await;
    install_version(&shop, GROUP, "v1alpha2", "TLSRoute", "tlsroutes").await;

    let own = json!({"apiVersion": format!("{GROUP}/v1"), "kind": "Gateway", "metadata": {"name": "own"}});
    send(&shop, "POST", &format!("{GATEWAY_API}/namespaces/default/gateways"), own).await.expect("a Gateway");
    assert_eq!(fixture.apply(&route("TLSRoute", "v1alpha2", "private", "own")), "");
    let only = "the host publishes only HTTPRoutes and GRPCRoutes";
    let warnings = fixture.apply(&route("TLSRoute", "v1alpha2", "public", "main"));
    assert!(warnings.contains(only), "{warnings}");
    let tls_routes = format!("/apis/{GROUP}/v1alpha2/namespaces/default/tlsroutes");
    wait_for_text(&shop, &format!("{tls_routes}/public"), only).await;
    wait_for_event(&shop, only).await;

    let orders = format!("{GATEWAY_API}/namespaces/default/grpcroutes/orders");
    fixture.apply(&route("GRPCRoute", "v1", "orders", "main"));
    wait_for_text(&shop, &orders, "check the condition GrpcRoutes of host lab").await;
    fixture.add_host("--host-kubeconfig host", 0, "is ready");
    let name = fixture.run("host-name shop", 0, "").trim().to_owned();
    let copies = format!("{GATEWAY_API}/grpcroutes");
    let copy = fixture.wait_for_copies(&copies, "/spec/hostnames", json!([[name]])).await.remove(0);
    let accepted = json!({"type": "Accepted", "status": "True", "reason": "Accepted", "observedGeneration": 1});
    let parent = json!({"parentRef": copy["spec"]["parentRefs"][0], "conditions": [accepted]});
    let text = |field: &str| copy["metadata"][field].as_str().expect(field).to_owned();
    let path = format!("{GATEWAY_API}/namespaces/{}/grpcroutes/{}/status", text("namespace"), text("name"));
    send(&fixture.host, "PATCH", &path, json!({"status": {"parents": [parent]}})).await.expect("the write succeeds");
    wait_for_text(&shop, &orders, r#""status":"True""#).await;
    fixture.wait_for_urls("shop", &[&format!("http://{name}:8080")]).await;

    send(&shop, "DELETE", &orders, Value::Null).await.expect("the route exists");
    fixture.wait_for_copies(&copies, "/spec/hostnames", json!([])).await;
    let private = send(&shop, "GET", &format!("{tls_routes}/private"), Value::Null).await.expect("the route exists");
    assert!(private["status"].is_null(), "{private}");
}
