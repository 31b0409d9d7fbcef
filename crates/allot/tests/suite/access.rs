//! AccessRequests: issued kubeconfigs have exactly the requested permissions, and are renewed and revoked.

use allotment_api::reasons::Verdict;
use allotment_api::requests::{AccessRequest, ClusterRequest};
use allotment_testkit::ports;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::config::Kubeconfig;
use serde_json::json;

use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, code, create, create_namespace, eventually, is_external,
    kube_apiserver_in_soak, run, wait_for, wait_for_deletion,
};
use crate::requests::is_ready;

pub(crate) fn is_granted(request: &AccessRequest) -> bool {
    request.status.as_ref().is_some_and(|status| {
        status.status == Some(Verdict::Granted) && status.observed_generation == request.metadata.generation
    })
}

/// Creates ClusterRequest `r` and AccessRequest `a` in a new namespace. Returns the API and the issued kubeconfig.
pub(crate) async fn setup_access(admin: &kube::Client, namespace: &str) -> (Api<AccessRequest>, String) {
    create_namespace(admin, namespace).await;
    (Api::namespaced(admin.clone(), namespace), request_access(admin, namespace).await)
}

/// Like [`setup_access`], in a namespace that exists. Returns the issued kubeconfig.
pub(crate) async fn request_access(admin: &kube::Client, namespace: &str) -> String {
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), namespace);
    create(
        &requests,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": "r"}, "spec": {"purposes": ["mcp"]}}),
    )
    .await;
    let access = Api::<AccessRequest>::namespaced(admin.clone(), namespace);
    create(
        &access,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": "a"}, "spec": {"requestRef": {"name": "r"}, "permissions": [
            {"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get", "list"]}]},
            {"namespace": "default", "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]}]}}),
    )
    .await;
    wait_for(&requests, "r", is_ready).await;
    let request = wait_for(&access, "a", is_granted).await;
    let name = request.status.and_then(|status| status.access).expect("access").secret_ref.name;
    let secret = Api::<Secret>::namespaced(admin.clone(), namespace).get(&name).await.expect("the Secret");
    let data = secret.data.expect("data");
    for key in ["kubeconfig", "host", "ca.crt", "token", "expirationTimestamp"] {
        assert!(data.contains_key(key), "the Secret lacks {key}");
    }
    String::from_utf8(data["kubeconfig"].0.clone()).expect("text")
}

#[tokio::test]
async fn kubeconfig_has_only_requested_permissions_until_revoked() {
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, kubeconfig) = setup_access(&admin, "n").await;
    let target = client_from(&kubeconfig).await;

    let namespaces = Api::<Namespace>::all(target.clone());
    assert!(namespaces.list(&ListParams::default()).await.expect("list succeeds").items.len() >= 4);
    let maps = Api::<ConfigMap>::namespaced(target.clone(), "default");
    create(&maps, json!({"metadata": {"name": "m"}, "data": {"k": "v"}})).await;
    assert_eq!(code(Api::<Secret>::all(target.clone()).list(&ListParams::default()).await), 403);
    assert_eq!(code(Api::<ConfigMap>::namespaced(target.clone(), "kube-system").get("m").await), 403);
    assert_eq!(code(Api::<ClusterRole>::all(target.clone()).list(&ListParams::default()).await), 403);
    assert_eq!(code(namespaces.delete("default", &DeleteParams::default()).await), 403);

    access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, "a").await;
    assert_eq!(code(namespaces.list(&ListParams::default()).await), 401);
    let secrets = Api::<Secret>::namespaced(admin, "n").list(&ListParams::default()).await.expect("list succeeds");
    assert!(secrets.items.is_empty(), "the Secret outlived its AccessRequest");
}

#[tokio::test]
async fn token_is_valid_only_in_its_own_cluster() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let ((_, first), (_, other)) = (setup_access(&admin, "one").await, setup_access(&admin, "other").await);
    let server_url = |text: &str| {
        let line = text.lines().find(|line| line.trim_start().starts_with("server:")).expect("a server");
        line.split_once("server:").expect("a value").1.trim().trim_matches('"').to_owned()
    };
    let (first_url, other_url) = (server_url(&first), server_url(&other));
    assert_ne!(first_url, other_url);
    let elsewhere = client_from(&first.replace(&first_url, &other_url)).await;
    let response = Api::<Namespace>::all(elsewhere).list(&ListParams::default()).await;
    assert_eq!(code(response), 401, "the token of one cluster worked at {other_url}");

    let token = Kubeconfig::from_yaml(&first).expect("a kubeconfig").auth_infos.remove(0).auth_info.expect("a user");
    let text = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let mut platform = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    platform.auth_infos[0].auth_info = Some(token);
    let platform = client_from(&serde_json::to_string(&platform).expect("JSON")).await;
    let response = code(Api::<Namespace>::all(platform).get("one").await);
    // The embedded server routes the request to the token's cluster, which has no such namespace.
    assert_eq!(response, if is_external() { 401 } else { 404 }, "the token of a cluster worked at the platform");

    // Without the cluster's path, as in `kubectl get --raw`, the token still reaches only its own cluster.
    let (base_url, _) = first_url.split_once("/clusters/").expect("a cluster path");
    let unprefixed = Api::<Namespace>::all(client_from(&first.replace(&first_url, base_url)).await);
    let own = Api::<Namespace>::all(client_from(&first).await);
    let reached = unprefixed.list(&ListParams::default()).await.expect("list succeeds").items;
    assert_eq!(reached, own.list(&ListParams::default()).await.expect("list succeeds").items);
}

#[tokio::test]
async fn removed_permissions_are_revoked() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, kubeconfig) = setup_access(&admin, "n").await;
    let target = client_from(&kubeconfig).await;
    let narrower = json!({"spec": {"permissions": [
        {"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get", "list"]}]}]}});
    access.patch("a", &PatchParams::default(), &Patch::Merge(&narrower)).await.expect("patch succeeds");
    wait_for(&access, "a", is_granted).await;
    let maps = Api::<ConfigMap>::namespaced(target.clone(), "default");
    assert_eq!(code(maps.list(&ListParams::default()).await), 403);
    let namespaces = Api::<Namespace>::all(target);
    assert_eq!(code(namespaces.list(&ListParams::default()).await), 200);
}

#[tokio::test]
async fn tokens_are_renewed_before_expiry() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--access-token-lifetime", "5s"]).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, first) = setup_access(&admin, "n").await;
    let request = access.get("a").await.expect("the object exists");
    let info = request.status.and_then(|status| status.access).expect("access");
    let expiry = info.not_after.clone().expect("an expiry time").0;
    let renewed = wait_for(&access, "a", move |request: &AccessRequest| {
        let access = request.status.as_ref().and_then(|status| status.access.as_ref());
        access.and_then(|access| access.not_after.as_ref()).is_some_and(|at| at.0 > expiry)
    })
    .await;
    assert!(is_granted(&renewed), "renewal revoked the access");
    let secrets = Api::<Secret>::namespaced(admin, "n");
    // A stall can outlast the renewed token too, and the Secret then has the next one.
    eventually(async || {
        let secret = secrets.get(&info.secret_ref.name).await.expect("the Secret");
        let second = String::from_utf8(secret.data.expect("data")["kubeconfig"].0.clone()).expect("text");
        assert_ne!(first, second);
        let namespaces = Api::<Namespace>::all(client_from(&second).await);
        namespaces.list(&ListParams::default()).await
    })
    .await;
}

#[tokio::test]
async fn exec_plugin_fetches_current_token() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "n").await;
    let printed = run(&env, &["access", "a", "-n", "n", "--wait"]);
    assert!(printed.status.success(), "{}", String::from_utf8_lossy(&printed.stderr));
    let target = client_from(&String::from_utf8(printed.stdout).expect("text")).await;
    let listed =
        tokio::time::timeout(TIMEOUT, async { Api::<Namespace>::all(target).list(&ListParams::default()).await });
    assert_eq!(code(listed.await.expect("a response in time")), 200);
    let with_token = run(&env, &["access", "a", "-n", "n", "--static"]);
    let target = client_from(&String::from_utf8(with_token.stdout).expect("text")).await;
    assert_eq!(code(Api::<Namespace>::all(target).list(&ListParams::default()).await), 200);
}

#[tokio::test]
async fn access_wait_reports_progress_and_times_out() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    // A stall can use up the timeout before the command's first read has returned.
    let output = eventually(async || {
        let output = run(&env, &["access", "missing", "-n", "default", "--wait", "--timeout", "2s"]);
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        let has_stalled = text.contains("no status received") || text.contains("raise --timeout");
        if has_stalled { Err(text) } else { Ok(output) }
    })
    .await;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{text}");
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(
        lines,
        [
            "AccessRequest missing does not exist yet; waiting for it to be created",
            "error: AccessRequest default/missing: timed out after 2.0 s: AccessRequest missing does not exist",
        ]
    );
    assert!(output.stdout.is_empty());
}

#[test]
fn unreachable_server_gives_one_line_error() {
    crate::harness::embedded_only!("it uses no platform");
    let env = TestEnv::new();
    let [port] = ports::unused().expect("a port");
    let address = format!("127.0.0.1:{port}");
    let text = format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: a\nclusters: [{{name: a, cluster: {{server: \
         \"https://{address}\"}}}}]\ncontexts: [{{name: a, context: {{cluster: a, user: a}}}}]\nusers: [{{name: a, \
         user: {{token: t}}}}]\n"
    );
    std::fs::write(env.kubeconfig(), text).expect("a kubeconfig");
    for arguments in [&["tree"][..], &["request", "r", "--purpose", "mcp", "--wait"], &["explain", "request", "r"]] {
        let output = run(&env, arguments);
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert_eq!(text.lines().count(), 1, "{text}");
        assert!(text.starts_with(&format!("error: cannot reach https://{address} (from kubeconfig ")), "{text}");
        assert!(text.contains("allot up"), "{text}");
    }
}

#[tokio::test]
async fn deleted_service_account_is_recreated_with_new_token() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, first) = setup_access(&admin, "n").await;
    let uid = access.get("a").await.expect("the object exists").metadata.uid.expect("a UID");
    create(
        &access,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": "janitor"}, "spec": {"requestRef": {"name": "r"}, "permissions": [
            {"namespace": "allot-access", "rules": [{"apiGroups": [""], "resources": ["serviceaccounts"],
                "verbs": ["delete"]}]},
            {"rules": [{"apiGroups": ["rbac.authorization.k8s.io"], "resources": ["clusterrolebindings"],
                "verbs": ["delete"]}]}]}}),
    )
    .await;
    let janitor = wait_for(&access, "janitor", is_granted).await;
    let secrets = Api::<Secret>::namespaced(admin.clone(), "n");
    let kubeconfig =
        |secret: Secret| String::from_utf8(secret.data.expect("data")["kubeconfig"].0.clone()).expect("text");
    let name = janitor.status.and_then(|status| status.access).expect("access").secret_ref.name;
    let target = client_from(&kubeconfig(secrets.get(&name).await.expect("the Secret"))).await;
    let accounts = Api::<k8s_openapi::api::core::v1::ServiceAccount>::namespaced(target, "allot-access");
    accounts.delete(&format!("access-{uid}"), &DeleteParams::default()).await.expect("delete succeeds");
    let list = ListParams::default();
    assert_eq!(code(Api::<Namespace>::all(client_from(&first).await).list(&list).await), 401);

    let old = first.clone();
    let secret = wait_for(&secrets, "a-kubeconfig", move |secret: &Secret| {
        secret.data.as_ref().is_some_and(|data| data["kubeconfig"].0 != old.as_bytes())
    })
    .await;
    assert_eq!(code(Api::<Namespace>::all(client_from(&kubeconfig(secret)).await).list(&list).await), 200);
}

#[tokio::test]
async fn unrelated_secret_with_same_name_is_preserved() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, _) = setup_access(&admin, "team").await;
    let secrets = Api::<Secret>::namespaced(admin.clone(), "team");
    create(&secrets, json!({"metadata": {"name": "b-kubeconfig"}, "stringData": {"mine": "yes"}})).await;
    create(
        &access,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest", "metadata": {"name": "b"},
        "spec": {"requestRef": {"name": "r"}, "permissions": [
            {"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get"]}]}]}}),
    )
    .await;
    let request = wait_for(&access, "b", is_granted).await;
    let secret_name = request.status.and_then(|status| status.access).expect("granted").secret_ref.name;
    assert_eq!(secret_name, format!("access-{}", request.metadata.uid.expect("a UID")));
    assert!(secrets.get(&secret_name).await.expect("the object exists").data.expect("data").contains_key("kubeconfig"));
    let existing = secrets.get("b-kubeconfig").await.expect("the object exists").data.expect("data");
    assert!(existing.len() == 1 && existing.contains_key("mine"), "the existing Secret was modified");
}
