//! How the provider for OpenMCP separates teams, and binds the roles that ControlPlanes name.

use allotment_testkit::issuer::Issuer;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role};
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, client_with_token, code, create, create_namespace, eventually,
    kube_apiserver_in_soak,
};
use crate::openmcp::{self, allow_provider, api, hand_over, start_with_issuer};

const OPENMCP: &str = "clusters.openmcp.cloud/v1alpha1";
const NATIVE: &str = "cluster.openmcp.cloud/v1alpha1";
/// The label in which openmcp-operator records a ControlPlane's namespace on the onboarding cluster.
const LABEL: &str = "core.openmcp.cloud/mcp-namespace";
const MAPPINGS: [&str; 3] = [
    "--openmcp-namespace=mcp--*[core.openmcp.cloud/mcp-namespace=project-shop--*]=shop",
    "--openmcp-namespace=mcp--*[core.openmcp.cloud/mcp-namespace=project-bank--*]=bank",
    "--openmcp-namespace=mcp--*=others",
];

/// The namespace of one ControlPlane on the platform cluster. It has the Cluster `dev`.
struct ControlPlane {
    admin: Client,
    namespace: &'static str,
}

impl ControlPlane {
    /// Creates the namespace and the Cluster. `owner` is the value of [`LABEL`].
    async fn create(admin: &Client, namespace: &'static str, owner: Option<&str>) -> Self {
        let plane = ControlPlane { admin: admin.clone(), namespace };
        create_namespace(admin, namespace).await;
        plane.label(owner).await;
        let spec = json!({"profile": "allotment.mcp", "purposes": ["mcp"], "tenancy": "Exclusive"});
        let cluster = json!({"apiVersion": OPENMCP, "kind": "Cluster", "metadata": {"name": "dev"}, "spec": spec});
        create(&plane.api("Cluster"), cluster).await;
        plane
    }

    fn api(&self, kind: &str) -> Api<DynamicObject> {
        api(&self.admin, OPENMCP, kind, self.namespace)
    }

    async fn label(&self, owner: Option<&str>) {
        let namespaces = api(&self.admin, "/v1", "Namespace", "");
        patch(&namespaces, self.namespace, json!({"metadata": {"labels": {LABEL: owner}}})).await;
    }

    /// Creates an AccessRequest for the Cluster in `target`, and hands it to the provider.
    async fn request_access(&self, name: &str, target: &str, mut spec: Value) {
        spec["clusterRef"] = json!({"name": "dev", "namespace": target});
        let metadata = json!({"name": name, "labels": {"openmcp.cloud/managed-by": "ManagedControlPlane"}});
        let access = json!({"apiVersion": OPENMCP, "kind": "AccessRequest", "metadata": metadata, "spec": spec});
        create(&self.api("AccessRequest"), access).await;
        self.hand_over(name).await;
    }

    async fn hand_over(&self, name: &str) {
        hand_over(&self.admin, self.namespace, name).await;
    }

    /// Waits for a current phase, and for a text in the status.
    async fn wait(&self, kind: &str, name: &str, phase: &str, text: &str) -> DynamicObject {
        eventually(async || {
            let object = self.api(kind).get(name).await.expect("a read");
            let status = object.data["status"].clone();
            let is_current = status["observedGeneration"].as_i64() == object.metadata.generation;
            let matches = is_current && status["phase"] == phase && status.to_string().contains(text);
            if matches { Ok(object) } else { Err(format!("{name}: {status}")) }
        })
        .await
    }

    /// Waits for the Cluster, and returns the namespace of its native request.
    async fn team(&self) -> String {
        let cluster = self.wait("Cluster", "dev", "Ready", "").await;
        let (team, _) = cluster.annotations()["allotment.dev/openmcp-request"].split_once('/').expect("a key");
        team.to_owned()
    }

    /// Waits for an AccessRequest, and returns an entry of its Secret.
    async fn entry(&self, name: &str, key: &str) -> String {
        self.wait("AccessRequest", name, "Granted", "").await;
        let secrets = Api::<Secret>::namespaced(self.admin.clone(), self.namespace);
        let secret = secrets.get(&format!("{name}.kubeconfig")).await.expect("a Secret");
        String::from_utf8(secret.data.unwrap_or_default().remove(key).unwrap_or_default().0).expect("text")
    }

    /// Requests a token with these roles, and returns its client.
    async fn token(&self, name: &str, roles: Value) -> Client {
        self.request_access(name, self.namespace, json!({"token": {"roleRefs": roles}})).await;
        client_from(&self.entry(name, "kubeconfig").await).await
    }
}

async fn patch(api: &Api<DynamicObject>, name: &str, patch: Value) {
    api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.expect("a write");
}

/// Installs the CRDs and the teams' namespaces, and waits for the provider.
async fn install(env: &TestEnv) -> Client {
    let admin = openmcp::install(env).await;
    allow_provider(&admin, openmcp::TARGET).await;
    for team in ["bank", "others"] {
        create_namespace(&admin, team).await;
        allow_provider(&admin, team).await;
    }
    admin
}

fn cluster_role(name: &str) -> Value {
    json!({"kind": "ClusterRole", "name": name})
}

fn reader_role(name: &str) -> Value {
    json!({"metadata": {"name": name}, "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}]})
}

async fn read(cluster: &Client, namespace: &str) -> u16 {
    code(Api::<ConfigMap>::namespaced(cluster.clone(), namespace).list(&ListParams::default()).await)
}

async fn wait_for_code(cluster: &Client, namespace: &str, expected: u16) {
    eventually(async || {
        let code = read(cluster, namespace).await;
        if code == expected { Ok(()) } else { Err(code) }
    })
    .await;
}

#[tokio::test]
async fn label_of_the_namespace_selects_the_team() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &MAPPINGS).await;
    let admin = install(&env).await;
    let bank = ControlPlane::create(&admin, "mcp--1", Some("project-bank--ws-dev")).await;
    let other = ControlPlane::create(&admin, "mcp--2", Some("project-shopping--ws-dev")).await;
    assert_eq!(bank.team().await, "bank");
    assert_eq!(other.team().await, "others");

    // A service provider can create the namespace before openmcp-operator labels it.
    let shop = ControlPlane::create(&admin, "mcp--3", None).await;
    shop.wait("Cluster", "dev", "Progressing", "NamespaceNotLabeled").await;
    shop.label(Some("project-shop--ws-dev")).await;
    assert_eq!(shop.team().await, "shop");
    let viewer = shop.token("viewer", json!([cluster_role("view")])).await;
    wait_for_code(&viewer, "default", 200).await;

    // Another team gets no access, and its denial does not show on the Cluster.
    bank.request_access("foreign", shop.namespace, json!({"token": {"roleRefs": [cluster_role("view")]}})).await;
    bank.wait("AccessRequest", "foreign", "Denied", "AccessPolicy").await;

    shop.label(Some("project-bank--ws-dev")).await;
    let cluster = shop.wait("Cluster", "dev", "Ready", "the cluster stays in namespace").await;
    assert!(!cluster.data["status"].to_string().contains("False"), "{}", cluster.data);
    let second = shop.token("second", json!([cluster_role("view")])).await;
    wait_for_code(&second, "default", 200).await;
    assert_eq!(read(&viewer, "default").await, 200);
    assert_eq!(shop.team().await, "shop");

    shop.label(None).await;
    let third = shop.token("third", json!([cluster_role("view")])).await;
    wait_for_code(&third, "default", 200).await;
    assert_eq!(read(&viewer, "default").await, 200);

    // openmcp-operator deletes the namespace without waiting for the Cluster. Its release needs no label.
    Api::<Namespace>::all(admin.clone()).delete(shop.namespace, &DeleteParams::default()).await.expect("a deletion");
    // The external API server of the tests may have no namespace controller.
    _ = shop.api("Cluster").delete("dev", &DeleteParams::default()).await;
    let requests = api(&admin, NATIVE, "ClusterRequest", "shop");
    eventually(async || {
        let count = requests.list(&ListParams::default()).await.expect("a list").items.len();
        if count == 0 { Ok(()) } else { Err(count) }
    })
    .await;
}

#[tokio::test]
async fn token_follows_its_named_roles_until_the_ceiling_is_lowered() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &MAPPINGS).await;
    let admin = install(&env).await;
    let shop = ControlPlane::create(&admin, "mcp--1", Some("project-shop--ws-dev")).await;
    let owner = shop.token("admin", json!([cluster_role("cluster-admin")])).await;
    let local = json!({"kind": "Role", "name": "local", "namespace": "app"});
    let job = shop.token("job", json!([cluster_role("my:reader"), local])).await;
    wait_for_code(&job, "app", 403).await;

    create(&Api::<Role>::namespaced(owner.clone(), "app"), reader_role("local")).await;
    wait_for_code(&job, "app", 200).await;
    assert_eq!(read(&job, "default").await, 403);
    let cluster_roles = Api::<ClusterRole>::all(owner.clone());
    create(&cluster_roles, reader_role("my:reader")).await;
    wait_for_code(&job, "default", 200).await;

    // The platform repairs a binding at once.
    let bindings = Api::<ClusterRoleBinding>::all(owner.clone());
    let all = bindings.list(&ListParams::default()).await.expect("a list").items;
    let name = all.iter().find(|binding| binding.role_ref.name == "my:reader").expect("a binding").name_any();
    bindings.delete(&name, &DeleteParams::default()).await.expect("a deletion");
    eventually(async || bindings.get(&name).await.map_err(|error| error.to_string())).await;
    wait_for_code(&job, "default", 200).await;

    patch(&shop.api("AccessRequest"), "job", json!({"spec": {"token": {"roleRefs": [local]}}})).await;
    shop.hand_over("job").await;
    wait_for_code(&job, "default", 403).await;
    assert_eq!(read(&job, "app").await, 200);

    let purposes = api(&admin, NATIVE, "Purpose", "");
    patch(&purposes, "mcp", json!({"spec": {"permissionCeiling": reader_role("")["rules"]}})).await;
    let denied = shop.wait("AccessRequest", "job", "Denied", "RoleNotSupported").await;
    assert!(denied.data["status"].to_string().contains("does not allow everything"), "{}", denied.data);
    assert!(denied.data["status"].to_string().contains("operation=reconcile"), "{}", denied.data);
    wait_for_code(&job, "app", 401).await;

    // The ControlPlane repeats the conditions of its Cluster, so its author learns the cause.
    shop.api("AccessRequest").delete("admin", &DeleteParams::default()).await.expect("a deletion");
    shop.wait("Cluster", "dev", "Ready", "RoleNotSupported").await;
    patch(&purposes, "mcp", json!({"spec": {"permissionCeiling": null}})).await;
    shop.api("AccessRequest").delete("job", &DeleteParams::default()).await.expect("a deletion");
    shop.wait("Cluster", "dev", "Ready", r#""reason":"AccessAccepted""#).await;
}

#[tokio::test]
async fn malformed_role_reference_names_the_field() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let requests = api(&client(&env.kubeconfig()).await, NATIVE, "AccessRequest", "default");
    for (roles, expected) in [
        (json!([{"kind": "Role", "name": "a"}]), "spec.roleRefs[0].namespace"),
        (json!([{"kind": "Role", "name": "a", "namespace": "A"}]), "spec.roleRefs[0].namespace"),
        (json!([{"kind": "role", "name": "a"}]), "spec.roleRefs[0].kind"),
        (json!([cluster_role("a?b")]), "spec.roleRefs[0].name"),
        (json!([cluster_role("a"), cluster_role("a")]), "spec.roleRefs[1]"),
    ] {
        let spec = json!({"requestRef": {"name": "dev"}, "roleRefs": roles});
        let request = json!({"apiVersion": NATIVE, "kind": "AccessRequest", "metadata": {"name": "a"}, "spec": spec});
        let request = serde_json::from_value(request).expect("an object");
        let error = requests.create(&PostParams::default(), &request).await.expect_err("a rejection").to_string();
        assert!(error.contains(expected), "{roles}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn person_follows_a_named_role() {
    kube_apiserver_in_soak!();
    let mut env = TestEnv::new();
    let issuer = Issuer::start("allot").await.expect("an issuer");
    let _server = start_with_issuer(&mut env, &issuer, &MAPPINGS).await;
    let admin = install(&env).await;
    let shop = ControlPlane::create(&admin, "mcp--1", Some("project-shop--ws-dev")).await;
    let owner = shop.token("admin", json!([cluster_role("cluster-admin")])).await;
    let bindings = json!([{"subjects": [{"kind": "User", "name": "jane"}], "roleRefs": [cluster_role("reader")]}]);
    let oidc = json!({"name": "people", "issuer": issuer.url(), "clientID": "allot", "roleBindings": bindings});
    shop.request_access("people", shop.namespace, json!({"oidc": oidc})).await;

    let kubeconfig = shop.entry("people", "kubeconfig").await;
    let user = Kubeconfig::from_yaml(&kubeconfig).expect("a kubeconfig").auth_infos.remove(0).auth_info;
    let plugin = user.and_then(|user| user.exec?.args).expect("a plugin");
    let url = plugin.last().expect("a URL");
    std::fs::write(env.path().join("ca.crt"), shop.entry("people", "ca.crt").await).expect("a file");
    std::fs::write(env.path().join("token"), issuer.token("jane").expect("a token")).expect("a file");
    // kube-apiserver fetches the issuer's keys some seconds after its start.
    eventually(async || {
        let arguments = ["login", url, "--certificate-authority", "ca.crt", "--token-file", "token"];
        let output = allot(&env).current_dir(env.path()).args(arguments).output().expect("the command runs");
        if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
    })
    .await;
    let credential = check_command(&mut allot(&env), &plugin.join(" "), 0, "");
    let credential: Value = serde_json::from_str(&credential).expect("JSON");
    let jane = client_with_token(&kubeconfig, credential["status"]["token"].as_str().expect("a token")).await;
    assert_eq!(read(&jane, "default").await, 403);

    let cluster_roles = Api::<ClusterRole>::all(owner);
    create(&cluster_roles, reader_role("reader")).await;
    wait_for_code(&jane, "default", 200).await;
    let no_rules = Patch::Merge(json!({"rules": []}));
    cluster_roles.patch("reader", &PatchParams::default(), &no_rules).await.expect("a write");
    wait_for_code(&jane, "default", 403).await;
}
