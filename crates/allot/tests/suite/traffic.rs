//! Traffic into the virtual clusters of a team without special permissions, on a simulated host.

mod controller_settings;
mod pod_access;
mod route_kinds;
mod saved_manifests;

use std::process::Command;

use allotment_testkit::simulated_node::SimulatedNode;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, create, create_namespace, eventually, kube_apiserver_in_soak,
};
use crate::permissions::restricted_kubeconfig;

const NETWORKING: &str = "/apis/networking.k8s.io/v1";
const INGRESSES: &str = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";
const GATEWAY_API: &str = "/apis/gateway.networking.k8s.io/v1";
const SERVICES: &str = "/api/v1/namespaces/default/services";

/// The host `lab` with the IngressClass `public`, which it does not offer yet.
struct Fixture {
    server: Server,
    _node: SimulatedNode,
    host: Client,
    team: String,
    env: TestEnv,
}

impl Fixture {
    async fn new() -> Self {
        let env = TestEnv::new();
        let (server, admin) = (Server::start(&env).await, client(&env.kubeconfig()).await);
        let mut command = allot(&env);
        let line = "create cluster host --static --write-kubeconfig host";
        check_command(command.current_dir(env.path()).env("KUBECONFIG", env.kubeconfig()), line, 0, "Created");
        let host = client(&env.path().join("host")).await;
        let metadata = json!({"name": "public", "annotations": {"meta.helm.sh/release-namespace": "edge"}});
        let class = json!({"metadata": metadata, "spec": {"controller": "example.com/ingress"}});
        send(&host, "POST", &format!("{NETWORKING}/ingressclasses"), class).await.expect("the class is valid");
        create_namespace(&admin, "team").await;
        let rules = json!([{"apiGroups": ["cluster.openmcp.cloud"], "resources": ["*"], "verbs": ["*"]},
            {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "list", "watch"]}]);
        let team = restricted_kubeconfig(&env, &admin, "team", rules).await;
        Fixture { server, _node: SimulatedNode::start(host.clone()).await, host, team, env }
    }

    #[track_caller]
    fn add_host(&self, flags: &str, code: i32, expected: &str) {
        let mut command = allot(&self.env);
        command.current_dir(self.env.path()).env("KUBECONFIG", self.env.kubeconfig());
        check_command(&mut command, format!("create host lab {flags}").trim_end(), code, expected);
    }

    #[track_caller]
    fn add_new_host(&self, flags: &str, expected: &str) {
        // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
        let address = format!("192.0.2.1:{}", allotment_testkit::ports::unused::<1>().expect("a port")[0]);
        self.add_host(&format!("--host-kubeconfig host --platform-address {address} {flags}"), 0, expected);
    }

    /// Runs a command as a member of the team.
    #[track_caller]
    fn run(&self, line: &str, code: i32, expected: &str) -> String {
        let mut command = allot(&self.env);
        command.current_dir(self.env.path()).env("KUBECONFIG", &self.team);
        check_command(&mut command, &format!("{line} -n team"), code, expected)
    }

    async fn create_cluster(&self, name_and_flag: &str) -> Client {
        client_from(&self.run(&format!("create cluster {name_and_flag} --static --write-kubeconfig -"), 0, "Created"))
            .await
    }

    /// Creates the cluster `shop`, which [`Self::run_client`] uses.
    async fn create_shop(&self) -> Client {
        self.run("create cluster shop --pods --static --write-kubeconfig shop", 0, "Created");
        client(&self.env.path().join("shop")).await
    }

    /// Runs the program that a variable names in the cluster `shop`, and returns its errors and warnings.
    #[track_caller]
    fn run_client(&self, variable: &str, line: &str, code: i32) -> String {
        let mut command = Command::new(std::env::var_os(variable).expect("xtask sets the path of the client"));
        command.current_dir(self.env.path()).env("HOME", self.env.path()).env("KUBECONFIG", "shop");
        let output = command.args(line.split(' ')).output().expect("the client runs");
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}: {errors}");
        errors
    }

    /// Applies manifests to the cluster `shop`, and returns the warnings.
    #[track_caller]
    fn apply(&self, manifests: &str) -> String {
        std::fs::write(self.env.path().join("applied.yaml"), manifests).expect("the write succeeds");
        self.run_client("KUBECTL", "apply -f applied.yaml", 0)
    }

    async fn wait_for_urls(&self, cluster: &str, expected: &[&str]) {
        eventually(async || {
            let rows: Value = serde_json::from_str(&self.run("get clusters -o json", 0, "")).expect("JSON");
            let row = rows.as_array().and_then(|rows| rows.iter().find(|row| row["name"] == cluster)).expect(cluster);
            let urls = row.get("urls").cloned().unwrap_or(json!([]));
            if urls == json!(expected) { Ok(()) } else { Err(urls) }
        })
        .await;
    }

    /// Waits until the host's objects of a resource have these values at a JSON pointer, and returns the objects.
    async fn wait_for_copies(&self, path: &str, pointer: &str, expected: Value) -> Vec<Value> {
        eventually(async || {
            let mut items =
                send(&self.host, "GET", path, Value::Null).await?["items"].as_array().cloned().unwrap_or_default();
            items.retain(|item| item["metadata"]["annotations"]["virtual.allotment.dev/source"].is_string());
            let values: Value = items.iter().filter_map(|item| item.pointer(pointer).cloned()).collect();
            if values == expected { Ok(items) } else { Err(values.to_string()) }
        })
        .await
    }
}

async fn send(client: &Client, method: &str, path: &str, body: Value) -> Result<Value, String> {
    let media = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    let request = http::Request::builder().method(method).uri(path).header("content-type", media);
    let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
    client.request(request.body(body).expect("a request")).await.map_err(|error| error.to_string())
}

/// Waits until an object or a list contains a text, and returns it.
async fn wait_for_text(client: &Client, path: &str, expected: &str) -> Value {
    eventually(async || {
        let found = send(client, "GET", path, Value::Null).await?;
        if found.to_string().contains(expected) { Ok(found) } else { Err(found.to_string()) }
    })
    .await
}

async fn wait_for_event(cluster: &Client, expected: &str) {
    wait_for_text(cluster, "/api/v1/events", expected).await;
}

async fn create_ingress(cluster: &Client, name: &str, class: Option<&str>, host: &str) {
    let path =
        json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}});
    let spec = json!({"ingressClassName": class, "rules": [{"host": host, "http": {"paths": [path]}}]});
    send(cluster, "POST", INGRESSES, json!({"metadata": {"name": name}, "spec": spec})).await.expect("it is accepted");
}

/// Installs a kind that accepts any fields.
pub(crate) async fn install(client: &Client, group: &str, kind: &str, plural: &str) {
    install_version(client, group, "v1", kind, plural).await;
}

async fn install_version(client: &Client, group: &str, name: &str, kind: &str, plural: &str) {
    let version = json!({"name": name, "served": true, "storage": true, "subresources": {"status": {}},
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}});
    let metadata =
        json!({"name": format!("{plural}.{group}"), "annotations": {"api-approved.kubernetes.io": "unapproved"}});
    let spec = json!({"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]});
    create(&Api::<CustomResourceDefinition>::all(client.clone()), json!({"metadata": metadata, "spec": spec})).await;
    wait_for_text(client, &format!("/apis/{group}/{name}/{plural}"), "items").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_stay_inactive_until_the_operator_has_seen_what_becomes_public() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    fixture.add_new_host("", "found IngressClass public; pass --domain DOMAIN");
    fixture.run("host-name shop", 1, "--domain DOMAIN");
    fixture.run("get purposes", 0, "without volumes, ingress, routes, load-balancers");
    let shop = fixture.create_cluster("shop --pods").await;
    let spec = json!({"type": "LoadBalancer", "selector": {"a": "b"}, "ports": [{"port": 80, "nodePort": 30080}]});
    send(&shop, "POST", SERVICES, json!({"metadata": {"name": "web"}, "spec": spec})).await.expect("it is accepted");
    create_ingress(&shop, "web", None, "").await;
    create_ingress(&shop, "foreign", None, "www.example.com").await;
    let own = |name: &str| json!({"metadata": {"name": name}, "spec": {"controller": "example.com/own"}});
    let classes = format!("{NETWORKING}/ingressclasses");
    send(&shop, "POST", &classes, own("own")).await.expect("a tenant can have its own class");
    create_ingress(&shop, "private", Some("own"), "").await;
    let own_status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}}});
    send(&shop, "PATCH", &format!("{INGRESSES}/private/status"), own_status).await.expect("the write succeeds");
    wait_for_event(&shop, "allot create host lab --load-balancers N").await;
    wait_for_event(&shop, "allot create host lab --domain DOMAIN").await;
    fixture.wait_for_copies("/api/v1/services", "/spec/type", json!(["ClusterIP"])).await;

    let admin = client(&fixture.env.kubeconfig()).await;
    for inactive in ["Ingress default/foreign", "Ingress default/web", "Service default/web"] {
        wait_for_text(&admin, "/apis/cluster.openmcp.cloud/v1alpha1/clusters", inactive).await;
    }
    let listed =
        "their names:\n  Ingress default/web of cluster team/shop\n  Service default/web of cluster team/shop\nNothing";
    fixture.add_host("--domain apps.test --load-balancers 1", 1, listed);
    fixture.add_host("--domain apps.test --load-balancers 1 --yes", 0, "IngressClass public, at NAME-HASH.apps.test");
    let name = fixture.run("host-name shop", 0, ".apps.test").trim().to_owned();
    fixture.wait_for_copies(&format!("{NETWORKING}/ingresses"), "/spec/rules/0/host", json!([name])).await;
    let copy = fixture.wait_for_copies("/api/v1/services", "/spec/type", json!(["LoadBalancer"])).await.remove(0);
    let port = &copy["spec"]["ports"][0]["nodePort"];
    assert_ne!(port, 30080, "the host allocates the port");
    wait_for_text(&shop, &format!("{SERVICES}/web"), &format!("\"nodePort\":{port}")).await;
    let [namespace, copy] =
        ["namespace", "name"].map(|field| copy["metadata"][field].as_str().expect(field).to_owned());
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.80"}]}}});
    let path = format!("/api/v1/namespaces/{namespace}/services/{copy}/status");
    send(&fixture.host, "PATCH", &path, status).await.expect("the write succeeds");
    fixture.wait_for_urls("shop", &["http://192.0.2.80", &format!("http://{name}")]).await;
    fixture.run("get clusters", 0, "http://192.0.2.80,+1");

    wait_for_text(&shop, &classes, "example.com/ingress").await;
    for (method, path) in
        [("POST", classes.clone()), ("PATCH", format!("{classes}/public")), ("DELETE", format!("{classes}/public"))]
    {
        let body = if method == "DELETE" {
            Value::Null
        } else {
            json!({"metadata": {"name": "public", "labels": {"a": "b"}}, "spec": {"controller": "example.com/ingress"}})
        };
        let error = send(&shop, method, &path, body).await.expect_err(method);
        assert!(error.contains("the host offers a class with this name"), "{error}");
    }
    fixture.add_host("--domain= --load-balancers 0", 0, "pass --load-balancers N");
    fixture.wait_for_copies("/api/v1/services", "/spec/type", json!(["ClusterIP"])).await;
    fixture.wait_for_urls("shop", &[]).await;
    wait_for_text(&shop, &format!("{SERVICES}/web"), "\"loadBalancer\":{}").await;
    wait_for_text(&shop, &format!("{INGRESSES}/private"), "192.0.2.7").await;
    wait_for_text(&shop, &classes, "example.com/own").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_cluster_holds_a_name_and_a_copy_never_takes_it() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    fixture.add_new_host("--domain apps.test --team-domain team=shop.test", "the platform listens on");
    fixture.add_host("--domain=", 1, "also removes the domains of all teams");
    fixture.add_host("--image-pull-secret absent", 0, "allot-planes/absent is not a Secret");
    let [first_name, copy_name] =
        ["first", "copy"].map(|it| fixture.run(&format!("host-name {it}"), 0, "").trim().to_owned());
    let (first, second) = (fixture.create_cluster("first --pods").await, fixture.create_cluster("second --pods").await);
    let (classes, www) = (format!("{NETWORKING}/ingressclasses"), "http://www.shop.test");
    let class = json!({"metadata": {"name": "own"}, "spec": {"controller": "example.com/own"}});
    send(&first, "POST", &classes, class).await.expect("a tenant can have its own class");
    create_ingress(&first, "www", None, "www.shop.test").await;
    create_ingress(&first, "default", None, "").await;
    fixture.wait_for_urls("first", &[&format!("http://{first_name}"), www]).await;
    create_ingress(&second, "www", None, "www.shop.test").await;
    create_ingress(&second, "theirs", None, &first_name).await;
    wait_for_event(&second, "another cluster holds it").await;
    wait_for_event(&second, &format!("the host name {first_name} is not published")).await;

    fixture.run("create snapshot golden --cluster first", 0, "golden");
    let copy = fixture.create_cluster("copy --from golden").await;
    wait_for_text(&copy, &classes, "example.com/own").await;
    wait_for_event(&copy, "the source of this copy had it").await;
    fixture.server.interrupt().await;
    fixture.server = Server::start(&fixture.env).await;
    let first =
        client_from(&fixture.run("create cluster first --pods --static --write-kubeconfig -", 0, "ready")).await;
    fixture.wait_for_urls("second", &[]).await;
    send(&first, "DELETE", &format!("{INGRESSES}/www"), Value::Null).await.expect("the Ingress exists");
    fixture.wait_for_urls("second", &[www]).await;
    fixture.wait_for_urls("copy", &[&format!("http://{copy_name}")]).await;

    // A new cluster gets the name of a deleted one.
    fixture.run("delete cluster first", 0, "Deleted");
    // The Cluster stays for some minutes, without its Ingresses.
    eventually(async || {
        let all = send(&fixture.host, "GET", &format!("{NETWORKING}/ingresses"), Value::Null).await?;
        if all["items"].as_array().map(Vec::len) == Some(2) { Ok(()) } else { Err(all.to_string()) }
    })
    .await;
    fixture.run("explain cluster copy", 0, &format!("http://{copy_name}"));
    create_ingress(&fixture.create_cluster("first --pods").await, "default", None, "").await;
    fixture.wait_for_urls("first", &[&format!("http://{first_name}")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn route_attaches_to_the_hosts_gateway_unless_a_policy_protects_it() {
    kube_apiserver_in_soak!();
    let (fixture, group) = (Fixture::new().await, "gateway.networking.k8s.io");
    install(&fixture.host, group, "Gateway", "gateways").await;
    install(&fixture.host, group, "HTTPRoute", "httproutes").await;
    let listeners = json!([{"name": "http", "allowedRoutes": {"namespaces": {"from": "All"}}}]);
    let gateway = json!({"apiVersion": format!("{group}/v1"), "kind": "Gateway", "metadata": {"name": "main"},
        "spec": {"listeners": listeners}});
    send(&fixture.host, "POST", &format!("{GATEWAY_API}/namespaces/default/gateways"), gateway)
        .await
        .expect("a Gateway");
    fixture.add_new_host("--domain apps.test", "Gateway default/main, at NAME-HASH.apps.test");
    let (shop, name) =
        (fixture.create_cluster("shop --pods").await, fixture.run("host-name shop", 0, "").trim().to_owned());
    install(&shop, group, "HTTPRoute", "httproutes").await;
    let (routes, copies) =
        (format!("{GATEWAY_API}/namespaces/default/httproutes"), format!("{GATEWAY_API}/httproutes"));
    let route = json!({"apiVersion": format!("{group}/v1"), "kind": "HTTPRoute", "metadata": {"name": "web"},
        "spec": {"parentRefs": [{"name": "main"}], "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}});
    send(&shop, "POST", &routes, route).await.expect("the route is accepted");

    let copy = fixture.wait_for_copies(&copies, "/spec/hostnames", json!([[name]])).await.remove(0);
    let accepted = json!({"type": "Accepted", "status": "True", "reason": "Accepted", "observedGeneration": 1});
    let status =
        json!({"status": {"parents": [{"parentRef": copy["spec"]["parentRefs"][0], "conditions": [accepted]}]}});
    let [namespace, copy] =
        ["namespace", "name"].map(|field| copy["metadata"][field].as_str().expect(field).to_owned());
    let path = format!("{GATEWAY_API}/namespaces/{namespace}/httproutes/{copy}/status");
    send(&fixture.host, "PATCH", &path, status).await.expect("the write succeeds");
    let reported = wait_for_text(&shop, &format!("{routes}/web"), "\"status\":\"True\"").await;
    assert_eq!(reported["status"]["parents"][0]["parentRef"], json!({"name": "main"}));
    fixture.wait_for_urls("shop", &[&format!("http://{name}")]).await;

    install(&shop, "gateway.envoyproxy.io", "SecurityPolicy", "securitypolicies").await;
    let policies = "/apis/gateway.envoyproxy.io/v1/namespaces/default/securitypolicies";
    let policy = json!({"apiVersion": "gateway.envoyproxy.io/v1", "kind": "SecurityPolicy", "metadata": {"name": "login"},
        "spec": {"targetRefs": [{"kind": "HTTPRoute", "name": "web"}]}});
    send(&shop, "POST", policies, policy).await.expect("the policy is valid");
    fixture.wait_for_copies(&copies, "/spec/hostnames", json!([])).await;
    wait_for_text(&shop, &format!("{routes}/web"), "default/login may restrict access").await;
    send(&shop, "DELETE", &format!("{policies}/login"), Value::Null).await.expect("the policy exists");
    fixture.wait_for_copies(&copies, "/spec/hostnames", json!([[name]])).await;
}
