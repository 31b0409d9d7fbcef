//! Shares on a whole platform: who counts as one tenant or owner, the flags, and `allot top shares`.

use std::path::Path;

use allotment_api::catalog::Shoot;
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, Purpose};
use allotment_api::tenancy::ProjectGroup;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, ResourceQuota, Secret};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::Patch;
use kube::config::Kubeconfig;
use kube::{Api, Client, Config, ResourceExt};
use serde_json::{Value, json};

use crate::agent::fixture::Garden;
use crate::commands::check;
use crate::existing::request_cluster;
use crate::harness::{
    Server, TestEnv, client, client_from, code, create, create_namespace, embedded_only, eventually, impersonate,
    is_external, kube_apiserver_in_soak, retry_forbidden, run, wait_for,
};
use crate::permissions::restricted_kubeconfig;
use crate::prefixes::{grant_rule, request_shared};
use crate::quotas::{add, fill};

/// Opens a watch, which stays open until the result is dropped. Returns the response's status code too.
async fn watch(client: &Client, path: &str) -> (u16, impl Sized + use<>) {
    let request = http::Request::get(format!("{path}?watch=1")).body(kube::client::Body::empty());
    let response = client.send(request.expect("a request")).await.expect("a response");
    (response.status().as_u16(), response)
}

/// Creates a ProjectGroup as `user`, and returns its namespace.
async fn create_group(user: &Client, name: &str) -> String {
    let group = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "ProjectGroup",
        "metadata": {"name": name}, "spec": {}});
    create(&Api::<ProjectGroup>::all(user.clone()), group).await.namespace_name()
}

#[tokio::test]
async fn more_project_groups_give_no_more_storage() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let flags: &[&str] = if is_external() { &[] } else { &["--platform-max-bytes", "100k"] };
    let _server = Server::start_with(&env, flags).await;
    let admin = client(&env.kubeconfig()).await;
    if is_external() {
        let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
        let user = impersonate(&kubeconfig, "mallory").await;
        let namespace = create_group(&user, "one").await;
        let quotas = |client: &Client| Api::<ResourceQuota>::namespaced(client.clone(), &namespace);
        let quota = eventually(async || quotas(&admin).get("allot-storage").await).await;
        assert_eq!(json!(quota)["spec"]["hard"]["count/configmaps"], "10");
        let maps = Api::<ConfigMap>::namespaced(user.clone(), &namespace);
        retry_forbidden(|| add(&maps)).await;
        assert_eq!(code(quotas(&user).delete("allot-storage", &Default::default()).await), 403);
        return;
    }
    let user = async |name: &str| {
        create_namespace(&admin, name).await;
        client(Path::new(&restricted_kubeconfig(&env, &admin, name, json!([])).await)).await
    };
    let maps = async |user: &Client, group: &str| {
        let maps = Api::<ConfigMap>::namespaced(user.clone(), &create_group(user, group).await);
        retry_forbidden(|| maps.get_opt("missing")).await;
        maps
    };
    let (hostile, neighbor) = (user("hostile").await, user("neighbor").await);
    let message = fill(&maps(&hostile, "one").await).await;
    assert!(message.contains("created by namespace hostile") && message.contains("limit of 100000"), "{message}");
    assert_eq!(code(add(&maps(&hostile, "two").await).await), 403);
    assert_eq!(code(add(&maps(&neighbor, "three").await).await), 200);
    assert_eq!(code(add(&Api::namespaced(admin, "gardenprojectgroup-one")).await), 200);
}

#[tokio::test]
async fn identities_of_a_tenant_share_its_watches() {
    kube_apiserver_in_soak!();
    const NAMESPACES: &str = "/api/v1/namespaces";
    let env = TestEnv::new();
    assert_eq!(run(&env, &["up", "--memory-limit", "1Mi"]).status.code(), Some(64));
    let _server = Server::start_with(&env, &["--user-max-watches", "2", "--memory-limit", "1Gi"]).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    request_shared(&admin, "full", "full-").await;
    request_shared(&admin, "quiet", "quiet-").await;
    let rule = json!({"apiGroups": [""], "resources": ["namespaces"], "verbs": ["watch"]});
    let identity = async |name: &str, request: &str| {
        grant_rule(&admin, "team", name, &json!({"requestRef": {"name": request}}), &rule).await;
        let access = Api::<AccessRequest>::namespaced(admin.clone(), "team").get(name).await.expect("an AccessRequest");
        let secret = access.status.and_then(|status| status.access).expect("access").secret_ref.name;
        let secret = Api::<Secret>::namespaced(admin.clone(), "team").get(&secret).await.expect("the Secret");
        let text = String::from_utf8_lossy(&secret.data.expect("data")["kubeconfig"].0).into_owned();
        let kubeconfig = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await.expect("a kubeconfig");
        // By default, the client retries after 429.
        config.default_retry = false;
        Client::try_from(config).expect("a client")
    };
    let (first, second, quiet) =
        (identity("a", "full").await, identity("b", "full").await, identity("c", "quiet").await);
    let mut held = Vec::new();
    for (client, expected) in [(&first, 200), (&first, 200), (&second, 200), (&second, 429), (&quiet, 200)] {
        held.push(watch(client, NAMESPACES).await);
        assert_eq!(held[held.len() - 1].0, expected, "watch {}", held.len());
    }
    eventually(async || {
        let output = run(&env, &["top", "shares", "--limit", "0", "-o", "json"]);
        let top: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let is_full = |row: &Value| row["resource"] == "watches" && row["name"] == "tenant full-" && row["used"] == 3;
        top["shares"]["items"].as_array().is_some_and(|rows| rows.iter().any(is_full)).then_some(()).ok_or(top)
    })
    .await;
}

#[tokio::test]
async fn top_shares_needs_only_the_usage() {
    embedded_only!("an external API server has no /usage");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "monitor").await;
    let kubeconfig = restricted_kubeconfig(&env, &admin, "monitor", json!([])).await;
    let metadata = json!({"name": "usage"});
    let role = json!({"metadata": metadata, "rules": [{"nonResourceURLs": ["/usage"], "verbs": ["get"]}]});
    create(&Api::<ClusterRole>::all(admin.clone()), role).await;
    let binding = json!({"metadata": metadata, "subjects": [{"kind": "Group", "name": "system:serviceaccounts"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "usage"}});
    create(&Api::<ClusterRoleBinding>::all(admin), binding).await;
    check(&run(&env, &["top", "shares", "--kubeconfig", &kubeconfig]), 0, &["watches"]);
}

#[tokio::test]
async fn create_cluster_works_without_a_watch() {
    embedded_only!("only the embedded platform API has shares");
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--user-max-watches", "1"]).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let rules = json!([{"apiGroups": ["", "cluster.openmcp.cloud"], "verbs": ["*"], "resources": ["*"]}]);
    let kubeconfig = restricted_kubeconfig(&env, &admin, "team", rules).await;
    let held = watch(&client(Path::new(&kubeconfig)).await, "/api/v1/namespaces/team/configmaps").await;
    assert_eq!(held.0, 200);
    let arguments =
        ["create", "cluster", "a", "-p", "mcp", "-n", "team", "--timeout", "30s", "--kubeconfig", &kubeconfig];
    check(&run(&env, &arguments), 0, &[]);
}

/// Returns the caller's own usage in a logical cluster.
async fn own_usage(client: &Client) -> Value {
    client.request(http::Request::get("/usage/self").body(Vec::new()).expect("a request")).await.expect("the usage")
}

#[tokio::test]
async fn team_sees_and_deletes_what_it_has_released() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let cluster = request_shared(&admin, "old", "old-").await.spec.cluster_ref;
    request_shared(&admin, "new", "new-").await;
    let all = json!({"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]});
    let clusters = Api::<Cluster>::namespaced(admin.clone(), &cluster.namespace);
    let no_ceiling = Patch::Merge(json!({"spec": {"permissionCeiling": null}}));
    Api::<Purpose>::all(admin.clone()).patch("workload", &Default::default(), &no_ceiling).await.expect("a Purpose");
    let mut tenants = Vec::new();
    for name in ["old", "new"] {
        let tenant = grant_rule(&admin, "team", name, &json!({"requestRef": {"name": name}}), &all).await;
        let held = json!({"name": format!("{name}-app"), "finalizers": ["example.com/hold"]});
        let spec = json!({"finalizers": ["example.com/hold"]});
        create(&Api::<Namespace>::all(tenant.clone()), json!({"metadata": held, "spec": spec})).await;
        create(&Api::<ClusterRole>::all(tenant.clone()), json!({"metadata": held})).await;
        let map = json!({"metadata": held, "data": {"text": "x".repeat(100_000)}});
        create(&Api::<ConfigMap>::namespaced(tenant.clone(), &format!("{name}-app")), map).await;
        tenants.push(tenant);
    }
    let (new, requests) = (&tenants[1], Api::<ClusterRequest>::namespaced(admin, "team"));
    requests.delete("old", &Default::default()).await.expect("a deletion");
    let usage = eventually(async || {
        let usage = own_usage(new).await;
        if usage["storage"]["released"].as_u64() > Some(100_000) { Ok(usage) } else { Err(usage) }
    })
    .await;
    assert_eq!(usage["storage"]["owner"], "namespace team");
    assert!(usage["quota"]["bytes"].as_u64().is_some_and(|bytes| (100_000..150_000).contains(&bytes)), "{usage}");

    let annotate = async |value: &str| {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {"allotment.dev/delete-released": value}}}));
        code(requests.patch("new", &Default::default(), &patch).await)
    };
    assert_eq!((annotate("yes").await, annotate("true").await), (422, 200));
    // The prefix leaves its quarantine only when no object has it.
    wait_for(&clusters, &cluster.name, |cluster| cluster.spec.tenants.len() == 1).await;
    let maps = Api::<ConfigMap>::all(new.clone()).list(&Default::default()).await.expect("a list");
    assert_eq!(
        Vec::from_iter(maps.iter().map(ResourceExt::name_any).filter(|name| name.ends_with("-app"))),
        ["new-app"]
    );
}

#[tokio::test]
async fn shoots_count_toward_their_project_or_their_request() {
    embedded_only!("it reads /usage");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    garden.add_provider().await;
    let admin = &garden.admin;
    let spec = json!({"cloudProfile": {"name": "sandbox"}, "region": "lab", "kubernetes": {"version": "1.35.4"},
        "provider": {"type": "sandbox"}});
    let shoots = Api::<Shoot>::namespaced(admin.clone(), "garden-ledger");
    create(&shoots, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    let kubeconfig = eventually(async || {
        let request = json!({"spec": {"expirationSeconds": 600}});
        let response: Value =
            shoots.create_subresource("adminkubeconfig", "web", &Default::default(), &request).await?;
        serde_json::from_value::<ByteString>(response["status"]["kubeconfig"].clone()).map_err(kube::Error::SerdeError)
    })
    .await;
    let direct = client_from(&String::from_utf8_lossy(&kubeconfig.0)).await;
    assert_eq!(own_usage(&direct).await["storage"]["owner"], "namespace garden-ledger");

    // The provider creates its Shoots in the same project.
    create_namespace(admin, "team").await;
    let restriction = json!({"profiles": ["ledger-workerless"], "allowedNamespaces": {}});
    let patch = Patch::Merge(json!({"spec": {"restrictions": [restriction]}}));
    Api::<ClusterProvider>::all(admin.clone()).patch("gardener", &Default::default(), &patch).await.expect("a patch");
    request_cluster(admin, "r", json!({"purposes": ["mcp"], "traits": [{"trait": "infrastructure/vendor/sandbox"}]}))
        .await;
    let rule = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]});
    let requested = grant_rule(admin, "team", "r", &json!({"requestRef": {"name": "r"}}), &rule).await;
    assert_eq!(own_usage(&requested).await["storage"]["owner"], "namespace team");
}
