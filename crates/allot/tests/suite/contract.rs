//! The conformance suite for providers. Each provider declares its capabilities, and the suite also verifies its
//! limitations.

mod interception;

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, KindConfig, Purpose};
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::existing;
use crate::external_providers::ExampleProvider;
use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, client_with_token, code, create, create_namespace,
    kube_apiserver_in_soak, retry_forbidden, wait_for, wait_for_deletion,
};
use crate::requests::is_ready;

/// A fake `kind` executable whose clusters consist of kube-apiserver and etcd.
const FAKE_KIND: &str = include_str!("../kind.py");

/// The behavior that differs between providers.
struct Capabilities {
    /// A trait that selects only this provider.
    vendor_trait: &'static str,
    second: SecondCluster,
    /// Whether the clusters are logical clusters of this process, which limit their webhooks and policies.
    is_logical: bool,
}

/// The result of requesting a second dedicated cluster.
#[derive(PartialEq)]
enum SecondCluster {
    /// The provider creates another, isolated cluster.
    Another,
    /// The request stays pending, because each profile represents one cluster.
    MaxClustersReached,
}

#[tokio::test]
async fn local_provider_conforms() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let capabilities =
        Capabilities { vendor_trait: "infrastructure/vendor/local", second: SecondCluster::Another, is_logical: true };
    check_conformance(&admin, &capabilities).await;
    let remaining = records(&admin, "c-").await;
    assert!(remaining.is_empty(), "provider records were not deleted: {remaining:?}");
}

#[tokio::test]
#[ignore = "needs python3"]
async fn example_external_provider_conforms() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let example = ExampleProvider::start(&env).await;
    let capabilities = Capabilities {
        vendor_trait: "infrastructure/vendor/planes",
        second: SecondCluster::Another,
        is_logical: false,
    };
    check_conformance(&example.admin, &capabilities).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn existing_provider_conforms() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (_server, kubernetes) = tokio::join!(Server::start(&env), existing::kubernetes(&env));
    let admin = client(&env.kubeconfig()).await;
    let own = std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig");
    let target = client_from(&own).await;
    let config_maps = Api::<ConfigMap>::namespaced(target.clone(), "default");
    create(&config_maps, json!({"metadata": {"name": "unrelated"}})).await;
    existing::apply_example(&admin, &own).await;
    let capabilities = Capabilities {
        vendor_trait: "infrastructure/vendor/example",
        second: SecondCluster::MaxClustersReached,
        is_logical: false,
    };
    check_conformance(&admin, &capabilities).await;
    // The imported cluster's own objects are preserved.
    assert_eq!(code(config_maps.get("unrelated").await), 200);
    assert_eq!(existing::count_access_objects(&target).await, 0, "platform objects were left behind");
    wait_for_deletion(&Api::<Namespace>::all(target), "allot-access").await;
    let remaining = records(&admin, "existing-").await;
    assert!(remaining.is_empty(), "provider records were not deleted: {remaining:?}");
}

#[tokio::test]
#[ignore = "needs kube-apiserver and python3"]
async fn kind_provider_conforms() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let kind = FakeKind::install(&env);
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let provider = json!({"metadata": {"name": "kind"}, "spec": {"package": "builtin:kind"}});
    create(&Api::<ClusterProvider>::all(admin.clone()), provider).await;
    let config = json!({"metadata": {"name": "small"},
        "spec": {"providerRef": "kind", "versions": [{"version": "1.36.3"}]}});
    create(&Api::<KindConfig>::all(admin.clone()), config).await;
    let capabilities =
        Capabilities { vendor_trait: "infrastructure/vendor/kind", second: SecondCluster::Another, is_logical: false };
    check_conformance(&admin, &capabilities).await;
    assert_eq!(kind.clusters(), Vec::<String>::new(), "kind clusters were not deleted");
    let remaining = records(&admin, "kind-").await;
    assert!(remaining.is_empty(), "provider records were not deleted: {remaining:?}");
}

#[tokio::test]
#[ignore = "soak(slow): starts three control planes"]
async fn nested_provider_conforms() {
    crate::harness::embedded_only!("it starts three control planes; controlplanes::nested covers external mode");
    let env = TestEnv::new();
    let programs = std::env::var("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set");
    let _server = Server::start_with(&env, &["--assets", &programs]).await;
    let admin = client(&env.kubeconfig()).await;
    let capabilities = Capabilities {
        vendor_trait: "infrastructure/vendor/nested",
        second: SecondCluster::Another,
        is_logical: false,
    };
    check_conformance(&admin, &capabilities).await;
    let remaining = records(&admin, "c-").await;
    assert!(remaining.is_empty(), "control plane Secrets were not deleted: {remaining:?}");
    assert!(crate::harness::control_plane_pids(&env).is_empty(), "control plane processes are still running");
}

#[tokio::test]
async fn gardener_provider_conforms() {
    crate::harness::embedded_only!("agent::provider covers external mode");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = crate::agent::fixture::Garden::create(&env).await;
    garden.add_provider().await;
    let capabilities = Capabilities {
        vendor_trait: "infrastructure/vendor/sandbox",
        second: SecondCluster::Another,
        is_logical: true,
    };
    check_conformance(&garden.admin, &capabilities).await;
    for prefix in ["gardener-", "shoot."] {
        assert_eq!(records(&garden.admin, prefix).await, [""; 0], "records were not deleted");
    }
}

/// The installed fake `kind`. Dropping it deletes its clusters.
struct FakeKind<'a>(&'a TestEnv);

impl FakeKind<'_> {
    fn install(env: &TestEnv) -> FakeKind<'_> {
        let path = env.path().join("bin/kind");
        std::fs::create_dir_all(env.path().join("bin")).expect("a directory");
        std::fs::write(&path, FAKE_KIND).expect("a script");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
        FakeKind(env)
    }

    fn clusters(&self) -> Vec<String> {
        let Ok(found) = std::fs::read_dir(self.0.path().join("clusters")) else { return Vec::new() };
        found.map(|entry| entry.expect("a directory").file_name().to_string_lossy().into_owned()).collect()
    }
}

impl Drop for FakeKind<'_> {
    fn drop(&mut self) {
        let command =
            std::process::Command::new(self.0.path().join("bin/kind")).args(["delete", "clusters", "--all"]).status();
        drop(command);
    }
}

/// Returns the names of the provider record Secrets that start with `prefix`.
async fn records(admin: &Client, prefix: &str) -> Vec<String> {
    let all = Api::<Secret>::namespaced(admin.clone(), "allot-planes").list(&ListParams::default()).await;
    let names = all.expect("a list").items.into_iter().map(|secret| secret.name_any());
    names.filter(|name| name.starts_with(prefix)).collect()
}

/// Tests provisioning, access, status recovery, sharing and deletion.
async fn check_conformance(admin: &Client, capabilities: &Capabilities) {
    create_namespace(admin, "team").await;
    for (name, dedicated) in [("alone", true), ("together", false)] {
        let spec = json!({"dedicated": dedicated, "traits": [{"trait": capabilities.vendor_trait}]});
        create(&Api::<Purpose>::all(admin.clone()), json!({"metadata": {"name": name}, "spec": spec})).await;
    }
    check_dedicated_cluster(admin, capabilities).await;
    check_shared_cluster(admin, capabilities).await;
}

async fn check_dedicated_cluster(admin: &Client, capabilities: &Capabilities) {
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    request_cluster(admin, "r", json!({"purposes": ["alone"]})).await;
    wait_for(&requests, "r", is_ready).await;
    let (clusters, name) = cluster_of(admin, "r").await;
    // The platform and the provider each add one finalizer and their part of the status, in any order.
    let cluster = wait_for(&clusters, &name, has_full_status).await;
    let (from_platform, from_provider): (Vec<_>, Vec<_>) =
        cluster.finalizers().iter().partition(|finalizer| finalizer.starts_with("cluster.openmcp.cloud/"));
    assert_eq!((from_platform.len(), from_provider.len()), (1, 1), "{:?}", cluster.finalizers());

    let everything = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]);
    let kubeconfig = grant_access(admin, "a", "r", json!([{"namespace": "default", "rules": everything}])).await;
    let target = Api::<ConfigMap>::namespaced(client_from(&kubeconfig).await, "default");
    wait_for_rbac(&target, capabilities).await;
    create(&target, json!({"metadata": {"name": "c"}, "data": {"a": "b"}})).await;
    let other = Api::<Secret>::namespaced(client_from(&kubeconfig).await, "default");
    assert_eq!(code(other.list(&ListParams::default()).await), 403, "Secrets were not requested");
    let elsewhere = Api::<ConfigMap>::namespaced(client_from(&kubeconfig).await, "kube-system");
    assert_eq!(code(elsewhere.list(&ListParams::default()).await), 403, "nowhere else");

    request_cluster(admin, "second", json!({"purposes": ["alone"]})).await;
    match capabilities.second {
        SecondCluster::Another => {
            wait_for(&requests, "second", is_ready).await;
            let (_, another) = cluster_of(admin, "second").await;
            assert_ne!(another, name);
            let rules = json!([{"namespace": "default", "rules": everything}]);
            let second = grant_access(admin, "b", "second", rules).await;
            let maps = Api::<ConfigMap>::namespaced(client_from(&second).await, "default");
            wait_for_rbac(&maps, capabilities).await;
            assert_eq!(code(maps.get("c").await), 404, "the clusters must be isolated");
        }
        SecondCluster::MaxClustersReached => {
            let pending = wait_for(&requests, "second", |found| is_pending(found, "MaxClustersReached")).await;
            assert!(!pending.status.expect("a status").message.is_empty());
        }
    }

    // A wiped status is rebuilt.
    let wiped =
        Patch::Json::<()>(serde_json::from_value(json!([{"op": "remove", "path": "/status"}])).expect("a patch"));
    let patched = clusters.patch_status(&name, &PatchParams::default(), &wiped).await;
    assert_eq!(patched.expect("patch succeeds").status, None, "the status was not removed");
    wait_for(&clusters, &name, has_full_status).await;
    wait_for(&requests, "r", is_ready).await;
    assert_eq!(target.get("c").await.expect("the object exists").data.expect("data")["a"], "b");

    // A terminating Cluster keeps working while it has tenants.
    if capabilities.is_logical {
        interception::block_all_writes(admin, "r").await;
    }
    clusters.delete(&name, &DeleteParams::default()).await.expect("delete succeeds");
    wait_for(&clusters, &name, |cluster| is_condition_true(cluster, "DeletionBlocked")).await;
    assert_eq!(code(target.get("c").await), 200, "the Cluster is still in use");
    revoke(admin, "a").await;
    wait_for_unauthorized(&target).await;
    if capabilities.second == SecondCluster::Another {
        revoke(admin, "b").await;
    }
    let (others, another) = match capabilities.second {
        SecondCluster::Another => cluster_of(admin, "second").await,
        SecondCluster::MaxClustersReached => (clusters.clone(), name.clone()),
    };
    for request in ["second", "r"] {
        requests.delete(request, &DeleteParams::default()).await.expect("delete succeeds");
        wait_for_deletion(&requests, request).await;
    }
    wait_for_deletion(&clusters, &name).await;
    let _ = others.delete(&another, &DeleteParams::default()).await;
    wait_for_deletion(&others, &another).await;
}

async fn check_shared_cluster(admin: &Client, capabilities: &Capabilities) {
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    for (name, prefix) in [("one", "foo-"), ("two", "bar-")] {
        request_cluster(admin, name, json!({"purposes": ["together"], "prefix": prefix})).await;
        wait_for(&requests, name, is_ready).await;
    }
    let ((clusters, name), (_, same)) = (cluster_of(admin, "one").await, cluster_of(admin, "two").await);
    assert_eq!(name, same, "the requests must share a Cluster");
    let first = grant_access(admin, "a", "one", tenant_permissions("foo-")).await;
    let second = grant_access(admin, "b", "two", tenant_permissions("bar-")).await;
    assert_prefix_enforced(&first, "foo-", "bar-").await;
    assert_prefix_enforced(&second, "bar-", "foo-").await;
    if capabilities.is_logical {
        interception::assert_tenant_cannot_intercept(admin, "one").await;
    }
    for (access, kubeconfig, namespace) in [("a", first, "foo-app"), ("b", second, "bar-app")] {
        let target = Api::<ConfigMap>::namespaced(client_from(&kubeconfig).await, namespace);
        revoke(admin, access).await;
        wait_for_unauthorized(&target).await;
    }
    for request in ["one", "two"] {
        requests.delete(request, &DeleteParams::default()).await.expect("delete succeeds");
        wait_for_deletion(&requests, request).await;
    }
    let _ = clusters.delete(&name, &DeleteParams::default()).await;
    wait_for_deletion(&clusters, &name).await;
}

/// Returns the permissions for a tenant to create namespaces, and to delegate that to a ServiceAccount.
fn tenant_permissions(prefix: &str) -> Value {
    let rule =
        |group: &str, kind: &str, verbs: &[&str]| json!({"apiGroups": [group], "resources": [kind], "verbs": verbs});
    let rbac = "rbac.authorization.k8s.io";
    json!([
        {"rules": [rule("", "namespaces", &["get", "create", "delete"]), rule(rbac, "clusterroles", &["create", "delete"]),
            rule(rbac, "clusterrolebindings", &["create", "delete"])]},
        {"namespace": format!("{prefix}app"), "rules": [rule("", "configmaps", &["*"]),
            rule("", "serviceaccounts", &["create"]), rule("", "serviceaccounts/token", &["create"])]},
    ])
}

/// Asserts that a tenant can use its `own` prefix, but not the `other` tenant's.
async fn assert_prefix_enforced(kubeconfig: &str, own: &str, other: &str) {
    let tenant = client_from(kubeconfig).await;
    assert_namespace_access(&tenant, own, other, "b").await;
    let app = format!("{own}app");
    let maps = Api::<ConfigMap>::namespaced(tenant.clone(), &app);
    create(&maps, json!({"metadata": {"name": "m"}})).await;
    let elsewhere = Api::<ConfigMap>::namespaced(tenant.clone(), &format!("{own}b"));
    assert_eq!(code(elsewhere.list(&ListParams::default()).await), 403);

    // The prefix also applies to ServiceAccounts in the tenant's namespaces.
    let accounts = Api::<ServiceAccount>::namespaced(tenant.clone(), &app);
    create(&accounts, json!({"metadata": {"name": "robot"}})).await;
    let (roles, bindings) = (Api::<ClusterRole>::all(tenant.clone()), Api::<ClusterRoleBinding>::all(tenant));
    let rules = json!([{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get", "create", "delete"]}]);
    create(&roles, json!({"metadata": {"name": format!("{own}makes")}, "rules": rules})).await;
    let binding = json!({"metadata": {"name": format!("{own}makes")},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": format!("{own}makes")},
        "subjects": [{"kind": "ServiceAccount", "name": "robot", "namespace": app}]});
    create(&bindings, binding).await;
    let token = accounts.create_token_request("robot", &PostParams::default(), &TokenRequest::default()).await;
    let token = token.expect("a token").status.and_then(|status| status.token).expect("a token");
    let robot = client_with_token(kubeconfig, &token).await;
    let namespaces = Api::<Namespace>::all(robot.clone());
    retry_forbidden(|| namespaces.get(&app)).await;
    assert_namespace_access(&robot, own, other, "c").await;
    for status in [
        code(bindings.delete(&format!("{own}makes"), &DeleteParams::default()).await),
        code(roles.delete(&format!("{own}makes"), &DeleteParams::default()).await),
    ] {
        assert_eq!(status, 200, "a tenant can delete objects with its prefix");
    }
}

/// Asserts that the caller can create and delete only namespaces with its `own` prefix.
async fn assert_namespace_access(caller: &Client, own: &str, other: &str, suffix: &str) {
    let namespaces = Api::<Namespace>::all(caller.clone());
    let name = |prefix: &str, suffix: &str| format!("{prefix}{suffix}");
    for (name, expect) in [
        (name(own, suffix), 200),
        (name(other, suffix), 403),
        (name("plain", ""), 403),
        (name(own.trim_end_matches('-'), ""), 403),
    ] {
        let namespace = serde_json::from_value(json!({"metadata": {"name": name}})).expect("a namespace");
        assert_eq!(code(namespaces.create(&PostParams::default(), &namespace).await), expect, "{name}");
    }
    for (name, expect) in [(name("default", ""), 403), (name(other, "app"), 403), (name(own, suffix), 200)] {
        assert_eq!(code(namespaces.delete(&name, &DeleteParams::default()).await), expect, "{name}");
    }
}

/// Returns whether both the platform and the provider have filled in the status.
fn has_full_status(cluster: &Cluster) -> bool {
    let status = cluster.status.clone().unwrap_or_default();
    let types: Vec<String> = status.conditions.iter().map(|condition| condition.type_.clone()).collect();
    let required = ["ClusterHealthy", "Provisioned", "Ready", "Withdrawn"];
    status.phase.is_some()
        && status.kubernetes.is_some_and(|kubernetes| kubernetes.version.is_some())
        && required.iter().all(|name| types.iter().any(|found| found == name))
}

fn is_condition_true(cluster: &Cluster, kind: &str) -> bool {
    let conditions = cluster.status.iter().flat_map(|status| &status.conditions);
    conditions.into_iter().any(|condition| condition.type_ == kind && condition.status == "True")
}

fn is_pending(request: &ClusterRequest, reason: &str) -> bool {
    let status = request.status.as_ref();
    status.is_some_and(|status| status.status == Some(Verdict::Pending) && status.reason == reason)
}

async fn request_cluster(admin: &Client, name: &str, spec: Value) {
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": name}, "spec": spec});
    create(&Api::<ClusterRequest>::namespaced(admin.clone(), "team"), object).await;
}

/// Returns the API and name of the Cluster assigned to a request.
async fn cluster_of(admin: &Client, request: &str) -> (Api<Cluster>, String) {
    let request = Api::<ClusterRequest>::namespaced(admin.clone(), "team").get(request).await.expect("the request");
    let annotated = &request.annotations()["cluster.openmcp.cloud/cluster-name"];
    let (namespace, name) = annotated.split_once('/').expect("a namespace and a name");
    (Api::namespaced(admin.clone(), namespace), name.to_owned())
}

async fn request_access(admin: &Client, name: &str, request: &str, permissions: Value) {
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": name}, "spec": {"requestRef": {"name": request}, "permissions": permissions}});
    create(&access, object).await;
}

/// Requests access, waits for it and returns the kubeconfig.
async fn grant_access(admin: &Client, name: &str, request: &str, permissions: Value) -> String {
    request_access(admin, name, request, permissions).await;
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let granted = wait_for(&access, name, is_granted).await;
    let secret = granted.status.and_then(|status| status.access).expect("access").secret_ref.name;
    let secret = Api::<Secret>::namespaced(admin.clone(), "team").get(&secret).await.expect("the Secret");
    String::from_utf8(secret.data.expect("data")["kubeconfig"].0.clone()).expect("text")
}

/// Waits until kube-apiserver applies a new role. In a logical cluster, granted access must work at once.
async fn wait_for_rbac(maps: &Api<ConfigMap>, capabilities: &Capabilities) {
    if !capabilities.is_logical {
        retry_forbidden(|| maps.get_opt("any")).await;
    }
}

async fn revoke(admin: &Client, name: &str) {
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    access.delete(name, &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, name).await;
}

/// Waits until the token is rejected. kube-apiserver caches successful authentication for ten seconds.
async fn wait_for_unauthorized(target: &Api<ConfigMap>) {
    let started = tokio::time::Instant::now();
    while code(target.get("c").await) != 401 {
        assert!(started.elapsed() < TIMEOUT, "the token still works");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
