//! The `existing` provider, tested by importing a real kube-apiserver as a Cluster.

use std::path::PathBuf;

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, ExistingConfig};
use allotment_machinery::yaml;
use allotment_testkit::kubernetes::{Kubernetes, Options};
use k8s_openapi::api::admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::config::{AuthInfo, Kubeconfig};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, code, create, create_namespace, kube_apiserver_in_soak,
    retry_forbidden, wait_for, wait_for_deletion,
};
use crate::requests::is_ready;

/// The documented example manifests.
pub(crate) const EXAMPLE: &str = include_str!("../../../../examples/existing.yaml");
pub(crate) const SHARED: &str = "team-workload";

/// Starts the cluster to import.
pub(crate) async fn kubernetes(env: &TestEnv) -> Kubernetes {
    kubernetes_with(env, Vec::new()).await
}

/// Starts the cluster to import, with extra kube-apiserver flags.
pub(crate) async fn kubernetes_with(env: &TestEnv, flags: Vec<String>) -> Kubernetes {
    let programs = std::env::var_os("ALLOTMENT_KUBERNETES").map(PathBuf::from);
    let options = Options {
        programs: programs.expect("ALLOTMENT_KUBERNETES is set"),
        dir: env.path().join("existing"),
        controllers: true,
        quotas: false,
        durable: false,
        flags,
    };
    Kubernetes::start(&options).await.expect("Kubernetes starts")
}

/// Stores `kubeconfig` and applies the example, which must not contain a Secret that would overwrite it.
pub(crate) async fn apply_example(admin: &Client, kubeconfig: &str) {
    let secret = json!({"metadata": {"name": "production"}, "stringData": {"kubeconfig": kubeconfig}});
    create(&Api::<Secret>::namespaced(admin.clone(), "allot-planes"), secret).await;
    for document in yaml::parse_stream(EXAMPLE).expect("YAML") {
        let object: Value = serde_json::from_slice(&document.value.to_vec()).expect("JSON");
        let kind = object["kind"].as_str().expect("a kind").to_owned();
        match kind.as_str() {
            "ClusterProvider" => drop(create(&Api::<ClusterProvider>::all(admin.clone()), object).await),
            "ProviderConfig" => drop(create(&Api::<ExistingConfig>::all(admin.clone()), object).await),
            "Purpose" => {
                create(&Api::<allotment_api::requests::Purpose>::all(admin.clone()), object).await;
            }
            other => panic!("unexpected kind {other} in the example"),
        }
    }
}

fn provider_has_condition(provider: &ClusterProvider, kind: &str, reason: &str) -> bool {
    let conditions = provider.status.iter().flat_map(|status| &status.conditions);
    conditions.into_iter().any(|condition| condition.type_ == kind && condition.reason == reason)
}

fn cluster_has_condition(cluster: &Cluster, kind: &str, status: &str, reason: &str) -> bool {
    let conditions = cluster.status.iter().flat_map(|status| &status.conditions);
    let mut conditions = conditions.into_iter();
    conditions.any(|condition| {
        (condition.type_.as_str(), condition.status.as_str(), condition.reason.as_str()) == (kind, status, reason)
    })
}

pub(crate) async fn request_cluster(admin: &Client, name: &str, spec: Value) {
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": name}, "spec": spec});
    create(&requests, object).await;
}

/// Requests access, waits for it and returns the kubeconfig.
pub(crate) async fn grant_access(admin: &Client, name: &str, request: &str, permissions: Value) -> String {
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": name}, "spec": {"requestRef": {"name": request}, "permissions": permissions}});
    create(&access, object).await;
    let granted = wait_for(&access, name, is_granted).await;
    let secret = granted.status.and_then(|status| status.access).expect("access").secret_ref.name;
    let secret = Api::<Secret>::namespaced(admin.clone(), "team").get(&secret).await.expect("the Secret");
    String::from_utf8(secret.data.expect("data")["kubeconfig"].0.clone()).expect("text")
}

/// Waits until the token is rejected. kube-apiserver caches successful authentication for ten seconds.
async fn wait_for_unauthorized(kubeconfig: &str) {
    let namespaces = Api::<Namespace>::all(client_from(kubeconfig).await);
    let started = tokio::time::Instant::now();
    loop {
        let response = code(namespaces.get("default").await);
        if response == 401 {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "the token still works: {response}");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
}

/// Counts the ServiceAccounts and RBAC objects that belong to AccessRequests.
pub(crate) async fn count_access_objects(target: &Client) -> usize {
    let selector = ListParams::default().labels("cluster.openmcp.cloud/access-request");
    let accounts = Api::<ServiceAccount>::all(target.clone()).list(&selector).await.expect("a list").items.len();
    let roles = Api::<Role>::all(target.clone()).list(&selector).await.expect("a list").items.len();
    let bindings = Api::<RoleBinding>::all(target.clone()).list(&selector).await.expect("a list").items.len();
    let cluster_roles = Api::<ClusterRole>::all(target.clone()).list(&selector).await.expect("a list").items.len();
    let cluster_bindings =
        Api::<ClusterRoleBinding>::all(target.clone()).list(&selector).await.expect("a list").items.len();
    accounts + roles + bindings + cluster_roles + cluster_bindings
}

/// Asserts that a tenant and its ServiceAccounts can create only namespaces with the tenant's prefix.
async fn assert_prefix_enforced(target: &Client, kubeconfig: &str, prefix: &str) {
    let tenant = client_from(kubeconfig).await;
    let (named, params) = (|name: &str| json!({"metadata": {"name": name}}), PostParams::default());
    let try_create = |client: &Client, name: String| {
        let (namespaces, params) = (Api::<Namespace>::all(client.clone()), params.clone());
        let namespace = serde_json::from_value(named(&name)).expect("a namespace");
        async move { namespaces.create(&params, &namespace).await }
    };
    assert_eq!(code(try_create(&tenant, format!("{prefix}a")).await), 200);
    let rejected = try_create(&tenant, "bar".to_owned()).await.expect_err("the request is rejected").to_string();
    assert!(
        rejected.contains(&format!("have to begin with \"{prefix}\"")) && rejected.contains("team/one"),
        "{rejected}"
    );
    let namespace_name = format!("{prefix}a");
    create(&Api::<ServiceAccount>::namespaced(target.clone(), &namespace_name), named("robot")).await;
    let binding = json!({"metadata": {"name": "robot"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "robot", "namespace": namespace_name}]});
    create(&Api::<ClusterRoleBinding>::all(target.clone()), binding).await;
    let accounts = Api::<ServiceAccount>::namespaced(target.clone(), &namespace_name);
    let token = accounts.create_token_request("robot", &params, &TokenRequest::default()).await.expect("a token");
    let mut robot_config = Kubeconfig::from_yaml(kubeconfig).expect("a kubeconfig");
    let token = token.status.and_then(|status| status.token).expect("a token");
    for user in &mut robot_config.auth_infos {
        user.auth_info = Some(AuthInfo { token: Some(token.clone().into()), ..AuthInfo::default() });
    }
    let robot = client_from(&serde_json::to_string(&robot_config).expect("JSON")).await;
    retry_forbidden(|| try_create(&robot, format!("{prefix}b"))).await;
    assert_eq!(code(try_create(&robot, "bar".to_owned()).await), 403);
    assert_eq!(code(Api::<Namespace>::all(robot.clone()).delete("default", &DeleteParams::default()).await), 403);
    assert_eq!(code(try_create(target, "bar".to_owned()).await), 200, "administrators are exempt");
    let bar = Api::<Namespace>::all(target.clone());
    bar.delete("bar", &DeleteParams::default()).await.expect("delete succeeds");
    Api::<ClusterRoleBinding>::all(target.clone())
        .delete("robot", &DeleteParams::default())
        .await
        .expect("delete succeeds");

    // The controller reverts a change that disables enforcement.
    let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(target.clone());
    let audit = Patch::Merge(json!({"spec": {"validationActions": ["Audit"]}}));
    bindings.patch("allotment-prefixes", &PatchParams::default(), &audit).await.expect("the write succeeds");
    let denies = |found: &ValidatingAdmissionPolicyBinding| found.spec.validation_actions == ["Deny"];
    wait_for(&bindings, "allotment-prefixes", denies).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn imported_cluster_lifecycle() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let (server, mut kubernetes) = tokio::join!(Server::start(&env), kubernetes(&env));
    let admin = client(&env.kubeconfig()).await;
    let admin_kubeconfig = std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig");
    let target = client_from(&admin_kubeconfig).await;
    create_namespace(&admin, "team").await;
    // This object predates the import and must be preserved.
    create(&Api::<ConfigMap>::namespaced(target.clone(), "default"), json!({"metadata": {"name": "unrelated"}})).await;

    // An invalid kubeconfig is reported in a condition until it is fixed.
    apply_example(&admin, "no kubeconfig").await;
    let providers = Api::<ClusterProvider>::all(admin.clone());
    let provider =
        wait_for(&providers, "existing", |found| provider_has_condition(found, "ConfigsUsable", "ConfigNotUsable"))
            .await;
    let status = provider.status.expect("a status");
    assert!(status.ready, "{status:?}");
    let usable =
        status.conditions.iter().find(|condition| condition.type_ == "ConfigsUsable").expect("the condition is set");
    assert!(usable.message.contains("Secret allot-planes/production"), "{}", usable.message);
    let secrets = Api::<Secret>::namespaced(admin.clone(), "allot-planes");
    let fix = Patch::Merge(json!({"stringData": {"kubeconfig": admin_kubeconfig}}));
    secrets.patch("production", &PatchParams::default(), &fix).await.expect("patch succeeds");
    let provider =
        wait_for(&providers, "existing", |found| provider_has_condition(found, "ConfigsUsable", "AllGood")).await;
    let profile = provider.status.expect("a status").profiles.remove(0);
    assert_eq!((profile.name.as_str(), profile.max_clusters), ("production", Some(1)));
    assert_eq!(profile.supported_versions.first().map(|offered| offered.version.as_str()), Some("1.36.3"));
    let traits: Vec<_> = profile.supported_traits.iter().filter_map(|known| known.key()).collect();
    assert_eq!(traits, ["cluster.openmcp.cloud/workerless", "infrastructure/vendor/example"]);

    // Two tenants share the cluster.
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    for (name, prefix) in [("one", "foo-"), ("two", "bar-")] {
        request_cluster(&admin, name, json!({"purposes": [SHARED], "prefix": prefix})).await;
        wait_for(&requests, name, is_ready).await;
    }
    // The profile has only one cluster, so a dedicated request stays pending.
    request_cluster(&admin, "own", json!({"purposes": [SHARED], "dedicated": true})).await;
    let pending = wait_for(&requests, "own", |found: &ClusterRequest| {
        found.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Pending))
    })
    .await;
    let status = pending.status.expect("a status");
    assert_eq!(status.reason, "MaxClustersReached", "{status:?}");
    assert!(
        status.findings.iter().any(|finding| finding.reason == "MaxClustersReached" && finding.profile == "production")
    );

    let rule =
        |groups: &[&str], kind: &str, verbs: &[&str]| json!({"apiGroups": groups, "resources": [kind], "verbs": verbs});
    let first = grant_access(
        &admin,
        "a",
        "one",
        json!([{"rules": [rule(&[""], "namespaces", &["get", "create"])]},
            {"namespace": "foo-app", "rules": [rule(&[""], "configmaps", &["*"])]}]),
    )
    .await;
    assert!(
        first.contains(&kubernetes.target().address.to_string()),
        "the kubeconfig must point to the imported cluster: {first}"
    );
    let tenant = client_from(&first).await;
    let maps = Api::<ConfigMap>::namespaced(tenant.clone(), "foo-app");
    retry_forbidden(|| maps.get_opt("m")).await;
    create(&maps, json!({"metadata": {"name": "m"}})).await;
    let namespaces = Api::<Namespace>::all(tenant.clone());
    retry_forbidden(|| namespaces.get("default")).await;
    assert_eq!(code(namespaces.delete("default", &DeleteParams::default()).await), 403);
    assert_eq!(code(Api::<ConfigMap>::namespaced(tenant.clone(), "default").get("unrelated").await), 403);
    assert_eq!(code(Api::<Secret>::all(tenant.clone()).list(&ListParams::default()).await), 403);
    assert_prefix_enforced(&target, &first, "foo-").await;
    let second = grant_access(&admin, "b", "two", json!([{"rules": [rule(&[""], "namespaces", &["get"])]}])).await;

    // Revocation invalidates only that tenant's token.
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, "a").await;
    wait_for_unauthorized(&first).await;
    assert_eq!(code(Api::<Namespace>::all(client_from(&second).await).get("default").await), 200);

    // An outage marks the Cluster unhealthy without affecting others. Cleanup resumes afterwards.
    let cluster = requests.get("one").await.expect("the object exists");
    let annotated = cluster.annotations()["cluster.openmcp.cloud/cluster-name"].clone();
    let (namespace_name, name) = annotated.split_once('/').expect("a namespace and a name");
    let clusters = Api::<Cluster>::namespaced(admin.clone(), namespace_name);
    kubernetes.kill_apiserver();
    wait_for(&clusters, name, |found| cluster_has_condition(found, "ClusterHealthy", "False", "Unreachable")).await;
    request_cluster(&admin, "elsewhere", json!({"purposes": ["mcp"]})).await;
    wait_for(&requests, "elsewhere", is_ready).await;
    access.delete("b", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, "b").await;
    let with_leftovers =
        wait_for(&clusters, name, |found| found.status.as_ref().is_some_and(|status| !status.leftovers.is_empty()))
            .await;
    assert_eq!(with_leftovers.status.expect("a status").leftovers[0].access_request, "team/b");
    kubernetes.restart_apiserver().await.expect("kube-apiserver restarts");
    wait_for(&clusters, name, |found| cluster_has_condition(found, "ClusterHealthy", "True", "AllGood")).await;
    wait_for(&clusters, name, |found| found.status.as_ref().is_some_and(|status| status.leftovers.is_empty())).await;
    wait_for_unauthorized(&second).await;

    // The platform recovers from a crash.
    server.kill();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let third = grant_access(&admin, "c", "two", json!([{"rules": [rule(&[""], "namespaces", &["get"])]}])).await;

    // Deleting the Cluster removes only the platform's objects.
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    for name in ["one", "two", "own"] {
        requests.delete(name, &DeleteParams::default()).await.expect("delete succeeds");
        wait_for_deletion(&requests, name).await;
    }
    let clusters = Api::<Cluster>::namespaced(admin.clone(), namespace_name);
    clusters.delete(name, &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&clusters, name).await;
    wait_for_unauthorized(&third).await;
    assert_eq!(count_access_objects(&target).await, 0, "platform objects were left behind");
    wait_for_deletion(&Api::<Namespace>::all(target.clone()), "allot-access").await;
    let policies = Api::<ValidatingAdmissionPolicy>::all(target.clone());
    assert!(policies.list(&ListParams::default()).await.expect("a list").items.is_empty());
    assert_eq!(code(Api::<ConfigMap>::namespaced(target.clone(), "default").get("unrelated").await), 200);
    assert_eq!(
        code(Api::<ConfigMap>::namespaced(target.clone(), "foo-app").get("m").await),
        200,
        "tenant objects must be preserved"
    );
    let records = Api::<Secret>::namespaced(admin.clone(), "allot-planes").list(&ListParams::default()).await;
    let records = records.expect("a list").items;
    assert!(
        records.iter().all(|secret| !secret.name_any().starts_with("existing-")),
        "the provider record was not deleted"
    );

    // The cluster can be imported again, this time as a dedicated Cluster.
    request_cluster(&admin, "mine", json!({"purposes": [SHARED], "dedicated": true})).await;
    wait_for(&requests, "mine", is_ready).await;
    let fourth = grant_access(&admin, "d", "mine", json!([{"rules": [rule(&["*"], "*", &["*"])]}])).await;
    let owner = client_from(&fourth).await;
    let namespaces = Api::<Namespace>::all(owner.clone());
    retry_forbidden(|| namespaces.get("default")).await;
    create_namespace(&owner, "anything").await;
}
