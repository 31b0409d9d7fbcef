//! Admission of the `cluster.openmcp.cloud` kinds.

use allotment_api::requests::{AccessRequest, ClusterRequest};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::harness::{
    Server, TestEnv, client, create, create_namespace, kube_apiserver_in_soak, retry_forbidden, wait_for,
};
use crate::requests::is_ready;

const BASE: &str = "/apis/cluster.openmcp.cloud/v1alpha1";

/// Returns a client for a user who is bound to `cluster-admin`, but is not the platform.
async fn alice(env: &TestEnv, admin: &Client) -> Client {
    create(
        &Api::<ClusterRoleBinding>::all(admin.clone()),
        json!({"metadata": {"name": "alice"}, "subjects": [{"kind": "User", "name": "alice",
            "apiGroup": "rbac.authorization.k8s.io"}],
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}}),
    )
    .await;
    let text = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let kubeconfig = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
    let mut config = config.expect("a valid kubeconfig");
    config.auth_info.impersonate = Some("alice".to_owned());
    config.auth_info.impersonate_groups = Some(vec!["team".to_owned()]);
    let alice = Client::try_from(config).expect("a client");

    let bindings = Api::<ClusterRoleBinding>::all(alice.clone());
    retry_forbidden(|| bindings.get("alice")).await;
    alice
}

pub(crate) struct ApiResponse {
    pub(crate) code: u16,
    pub(crate) warnings: String,
    pub(crate) body: Value,
}

pub(crate) async fn send(client: &Client, method: &str, path: &str, body: &Value) -> ApiResponse {
    let media = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    let request = http::Request::builder().method(method).uri(path).header("content-type", media);
    let request = request.body(kube::client::Body::from(serde_json::to_vec(body).expect("JSON"))).expect("a request");
    let response = client.send(request).await.expect("a response");
    let headers = response.headers().get_all("warning").iter();
    let warnings = headers.map(|value| value.to_str().unwrap_or_default().to_owned()).collect::<Vec<_>>().join("\n");
    let code = response.status().as_u16();
    let body = response.into_body().collect_bytes().await.expect("a body");
    ApiResponse { code, warnings, body: serde_json::from_slice(&body).expect("JSON") }
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

#[tokio::test]
async fn rejects_invalid_and_platform_only_writes() {
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "n").await;
    let alice = alice(&env, &admin).await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "n");
    create(&requests, object("ClusterRequest", "r", json!({"purposes": ["mcp"]}))).await;
    wait_for(&requests, "r", is_ready).await;

    let namespaced = |resource: &str| format!("{BASE}/namespaces/n/{resource}");
    let configs = |group: &str| format!("/apis/{group}.cluster.openmcp.cloud/v1alpha1/providerconfigs");
    let config = |group: &str, more: Value| {
        let mut spec = json!({"providerRef": group});
        spec.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
        json!({"apiVersion": format!("{group}.cluster.openmcp.cloud/v1alpha1"), "kind": "ProviderConfig",
            "metadata": {"name": "x"}, "spec": spec})
    };
    let rules = json!([{"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}]);
    let grant = json!({"clusterRef": {"name": "c", "namespace": "n", "uid": "u"}, "prefix": "", "requestUID": "u",
        "resolved": {"purposes": ["mcp"], "dedicated": true, "traits": [], "version": "1.36.3",
            "deletionPolicy": "WhenIdle", "idleGrace": "5m"}});
    let mut deep = json!({"trait": "a"});
    for _ in 0..7 {
        deep = json!({"not": deep});
    }
    let cases = [
        (
            "PATCH",
            format!("{}/status", namespaced("clusterrequests/r")),
            json!({"status": {"status": "Denied"}}),
            403,
            "status of ClusterRequest may only be written by the platform",
        ),
        (
            "POST",
            namespaced("clusterrequestgrants"),
            object("ClusterRequestGrant", "forged", grant),
            403,
            "ClusterRequestGrant may only be written by the platform",
        ),
        (
            "DELETE",
            namespaced("clusterrequestgrants/r"),
            json!({}),
            403,
            "a ClusterRequestGrant is deleted with its request",
        ),
        (
            "PATCH",
            namespaced("clusterrequests/r"),
            json!({"metadata": {"annotations": {"cluster.openmcp.cloud/cluster-name": "n/other"}}}),
            403,
            "metadata.annotations[cluster.openmcp.cloud/cluster-name] may only be written by the platform",
        ),
        (
            "PATCH",
            namespaced("clusterrequests/r"),
            json!({"metadata": {"finalizers": null}}),
            403,
            "metadata.finalizers: only the platform and its providers may add or remove cluster.openmcp.cloud/request",
        ),
        (
            "POST",
            namespaced("clusterrequests"),
            object("ClusterRequest", "x", json!({"purposes": ["mcp"], "prefix": "Foo"})),
            422,
            "spec.prefix",
        ),
        (
            "POST",
            namespaced("clusterrequests"),
            object("ClusterRequest", "x", json!({"purposes": ["mcp", "mcp"]})),
            422,
            "spec.purposes[1]",
        ),
        (
            "POST",
            namespaced("clusterrequests"),
            object("ClusterRequest", "x", json!({"purposes": ["mcp"], "traits": [deep]})),
            422,
            "spec.traits[0]",
        ),
        (
            "POST",
            namespaced("accessrequests"),
            object("AccessRequest", "x", json!({"permissions": rules})),
            422,
            "exactly one of clusterRef and requestRef",
        ),
        (
            "POST",
            namespaced("accessrequests"),
            object(
                "AccessRequest",
                "x",
                json!({"requestRef": {"name": "r"},
            "permissions": [{"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": []}]}]}),
            ),
            422,
            "spec.permissions[0].rules[0].verbs",
        ),
        (
            "POST",
            format!("{BASE}/purposes"),
            object("Purpose", "x", json!({"idleGrace": "soon"})),
            422,
            "spec.idleGrace",
        ),
        (
            "POST",
            format!("{BASE}/clusterproviders"),
            object("ClusterProvider", "x", json!({"package": " "})),
            422,
            "spec.package",
        ),
        (
            "POST",
            configs("existing"),
            config("existing", json!({"kubeconfigRef": {"name": "k", "namespace": "n"}})),
            422,
            "spec.kubeconfigRef.namespace",
        ),
        ("POST", configs("kind"), config("kind", json!({"versions": [{"version": "1.34"}]})), 422, "spec.versions[0]"),
        ("POST", configs("local"), config("local", json!({"providerRef": "A"})), 422, "spec.providerRef"),
    ];
    for (method, path, body, code, expected_message) in cases {
        let response = send(&alice, method, &path, &body).await;
        let message = response.body["message"].as_str().unwrap_or_default();
        assert_eq!(response.code, code, "{method} {path}: {message}");
        assert!(message.contains(expected_message), "{method} {path}: expected {expected_message:?} in: {message}");
    }
}

#[tokio::test]
async fn warnings_report_dry_run_decisions_and_unknown_traits() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "n").await;
    let alice = alice(&env, &admin).await;
    let path = format!("{BASE}/namespaces/n/clusterrequests");
    for (query, spec, warning) in [
        ("?dryRun=All", json!({"purposes": ["workload"]}), "would create a Cluster from local/local"),
        ("?dryRun=All", json!({"purposes": ["nope"]}), "would be Denied: UnknownPurpose"),
        ("?dryRun=All", json!({"purposes": ["mcp"], "kubernetes": {"version": "1.12"}}), "VersionNotOffered"),
        ("", json!({"purposes": ["mcp"], "traits": [{"trait": "odd", "optional": true}]}), "spec.traits[0].trait"),
    ] {
        let response =
            send(&alice, "POST", &format!("{path}{query}"), &object("ClusterRequest", "x", spec.clone())).await;
        assert_eq!(response.code, 201, "{spec}: {}", response.body);
        assert!(response.warnings.contains(warning), "{spec}: expected warning {warning:?} in: {}", response.warnings);
    }
}

#[tokio::test]
async fn requested_by_is_set_by_admission_and_immutable() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "n").await;
    let alice = alice(&env, &admin).await;
    let path = format!("{BASE}/namespaces/n/accessrequests");
    let spec = json!({"requestRef": {"name": "r"}, "requestedBy": {"username": "bob", "uid": "1", "groups": ["wheel"]},
        "permissions": [{"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}]});
    let created = send(&alice, "POST", &path, &object("AccessRequest", "a", spec)).await;
    assert_eq!(created.code, 201, "{}", created.body);
    let requester = Api::<AccessRequest>::namespaced(admin, "n")
        .get("a")
        .await
        .expect("the object exists")
        .spec
        .requested_by
        .expect("requestedBy is set");
    assert_eq!(requester.username, "alice");
    assert!(
        requester.groups.contains(&"team".to_owned()) && !requester.groups.contains(&"wheel".to_owned()),
        "{requester:?}"
    );
    let path = format!("{path}/a");
    let other = send(&alice, "PATCH", &path, &json!({"spec": {"requestedBy": {"username": "carol"}}})).await;
    assert_eq!(other.code, 422, "{}", other.body);
    let omitted = send(&alice, "PATCH", &path, &json!({"spec": {"requestedBy": null, "ttl": "1h"}})).await;
    assert_eq!((omitted.code, omitted.body["spec"]["requestedBy"]["username"].as_str()), (200, Some("alice")));
}
