//! OIDC access to an imported kube-apiserver that trusts a test issuer.

use std::time::Duration;

use allotment_api::requests::{AccessRequest, ClusterRequest, ExistingConfig, Purpose};
use allotment_testkit::issuer::Issuer;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::existing::{apply_example, count_access_objects, kubernetes_with};
use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, client_with_token, code, create, create_namespace,
    kube_apiserver_in_soak, run, until, wait_for, wait_for_deletion,
};
use crate::requests::is_ready;

/// The username prefixes for the issuer's users, on the platform and in the target cluster.
const PLATFORM_PREFIX: &str = "sso:";
const CLUSTER_PREFIX: &str = "oidc:";
const CLIENT_ID: &str = "clusters";

/// Builds a platform client that impersonates `user`.
async fn as_user(env: &TestEnv, user: &str) -> Client {
    let text = std::fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let mut kubeconfig = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    for named in &mut kubeconfig.auth_infos {
        named.auth_info.as_mut().expect("a user").impersonate = Some(user.to_owned());
    }
    client_from(&serde_json::to_string(&kubeconfig).expect("JSON")).await
}

/// Waits until listing ConfigMaps returns the expected status code.
async fn wait_for_code(maps: &Api<ConfigMap>, expected: u16) {
    let started = tokio::time::Instant::now();
    loop {
        let found = code(maps.list(&ListParams::default()).await);
        if found == expected {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "still {found}, not {expected}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Allows the test users to create AccessRequests in namespace `team`.
async fn allow_access_requests(admin: &Client) {
    let group = "rbac.authorization.k8s.io";
    let role = json!({"metadata": {"name": "asks"}, "rules": [{"apiGroups": ["cluster.openmcp.cloud"],
        "resources": ["accessrequests"], "verbs": ["*"]}]});
    create(&Api::<Role>::namespaced(admin.clone(), "team"), role).await;
    let users: Vec<Value> = ["sso:alice", "bob", "sso:system:admin"]
        .map(|name| json!({"kind": "User", "apiGroup": group, "name": name}))
        .to_vec();
    let binding = json!({"metadata": {"name": "asks"}, "subjects": users,
        "roleRef": {"apiGroup": group, "kind": "Role", "name": "asks"}});
    create(&Api::<RoleBinding>::namespaced(admin.clone(), "team"), binding).await;
}

fn access_request(name: &str) -> Value {
    let rule = |kind: &str, verbs: &[&str]| json!({"apiGroups": [""], "resources": [kind], "verbs": verbs});
    json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest", "metadata": {"name": name},
        "spec": {"requestRef": {"name": "r"}, "type": "OIDC", "permissions": [
            {"rules": [rule("namespaces", &["get"])]},
            {"namespace": "default", "rules": [rule("configmaps", &["get", "list"])]}]}})
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn oidc_user_has_requested_permissions_until_revoked() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let issuer = Issuer::start(CLIENT_ID).await.expect("an issuer");
    let flags = issuer.apiserver_flags(&env.path().join("issuer.crt"), CLUSTER_PREFIX).expect("a CA");
    let (_server, kubernetes) = tokio::join!(Server::start(&env), kubernetes_with(&env, flags));
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    allow_access_requests(&admin).await;
    let admin_kubeconfig = std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig");
    apply_example(&admin, &admin_kubeconfig).await;
    // The example's ceiling is meant for tenants of a shared cluster. This test uses a dedicated one.
    let patch = Patch::Merge(json!({"spec": {"permissionCeiling": null}}));
    let purposes = Api::<Purpose>::all(admin.clone());
    purposes.patch("team-workload", &PatchParams::default(), &patch).await.expect("patch succeeds");
    let oidc = json!({"issuer": issuer.url(), "clientID": CLIENT_ID, "usernamePrefix": CLUSTER_PREFIX,
        "requesterPrefix": PLATFORM_PREFIX, "extraScopes": ["email"]});
    let patch = Patch::Merge(json!({"spec": {"oidc": oidc}}));
    let configs = Api::<ExistingConfig>::all(admin.clone());
    configs.patch("production", &PatchParams::default(), &patch).await.expect("patch succeeds");
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": "r"}, "spec": {"purposes": ["team-workload"], "dedicated": true}});
    create(&requests, object).await;
    wait_for(&requests, "r", is_ready).await;

    // The cluster authenticates the user, who has no permissions yet.
    let alice = client_with_token(&admin_kubeconfig, &issuer.token("alice").expect("a token")).await;
    let maps = Api::<ConfigMap>::namespaced(alice.clone(), "default");
    wait_for_code(&maps, 403).await;

    let access = Api::<AccessRequest>::namespaced(as_user(&env, "sso:alice").await, "team");
    create(&access, access_request("a")).await;
    let granted = wait_for(&access, "a", is_granted).await;
    let issued = granted.status.and_then(|status| status.access).expect("access");
    assert_eq!((issued.type_.as_str(), issued.renew_after), ("OIDC", None), "there is nothing to renew");
    let secret =
        Api::<Secret>::namespaced(admin.clone(), "team").get(&issued.secret_ref.name).await.expect("the Secret");
    let data = secret.data.clone().expect("data");
    let keys: Vec<&str> = data.keys().map(String::as_str).collect();
    assert_eq!(keys, ["ca.crt", "clientID", "host", "issuer", "kubeconfig"], "the Secret must have no token or expiry");
    let text = |key: &str| String::from_utf8(data[key].0.clone()).expect("text");
    assert_eq!((text("issuer"), text("clientID")), (issuer.url(), CLIENT_ID.to_owned()));
    assert_eq!(secret.owner_references()[0].name, "a");

    // The printed kubeconfig logs in at the issuer.
    let printed = run(&env, &["access", "a", "-n", "team"]);
    assert!(printed.status.success(), "{printed:?}");
    let kubeconfig = String::from_utf8(printed.stdout).expect("text");
    let file = Kubeconfig::from_yaml(&kubeconfig).expect("a kubeconfig");
    let login = file.auth_infos[0].auth_info.clone().expect("a user").exec.expect("a plugin");
    let url = format!("--oidc-issuer-url={}", issuer.url());
    let arguments = ["oidc-login", "get-token", &url, "--oidc-client-id=clusters", "--oidc-extra-scope=email"];
    assert_eq!(
        (login.command.as_deref(), login.args.unwrap_or_default()),
        (Some("kubectl"), arguments.map(str::to_owned).to_vec())
    );

    // The user has exactly the requested permissions.
    let alice = client_with_token(&kubeconfig, &issuer.token("alice").expect("a token")).await;
    let maps = Api::<ConfigMap>::namespaced(alice.clone(), "default");
    let namespaces = Api::<Namespace>::all(alice.clone());
    // kube-apiserver applies each binding a moment after it was written.
    wait_for_code(&maps, 200).await;
    until("the ClusterRoleBinding applies", async || code(namespaces.get("kube-system").await) == 200).await;
    let rejected = [
        code(maps.delete("kube-root-ca.crt", &DeleteParams::default()).await),
        code(Api::<ConfigMap>::namespaced(alice.clone(), "kube-system").list(&ListParams::default()).await),
        code(Api::<Secret>::namespaced(alice.clone(), "default").list(&ListParams::default()).await),
        code(Api::<Namespace>::all(alice.clone()).list(&ListParams::default()).await),
    ];
    assert_eq!(rejected, [403; 4]);
    // Another user of the same issuer and group has no access. Tokens for alice with another issuer or signing key are
    // rejected.
    let bob = client_with_token(&kubeconfig, &issuer.token("bob").expect("a token")).await;
    assert_eq!(code(Api::<Namespace>::all(bob.clone()).get("kube-system").await), 403);
    assert_eq!(code(Api::<ConfigMap>::namespaced(bob, "default").list(&ListParams::default()).await), 403);
    let other = Issuer::start(CLIENT_ID).await.expect("an issuer");
    for token in [other.token("alice"), issuer.forged("alice")] {
        let impostor = client_with_token(&kubeconfig, &token.expect("a token")).await;
        assert_eq!(code(Api::<ConfigMap>::namespaced(impostor, "default").list(&ListParams::default()).await), 401);
    }

    // Requesters who are not users of the issuer are denied.
    for (user, name) in [("bob", "b"), ("sso:system:admin", "s")] {
        let access = Api::<AccessRequest>::namespaced(as_user(&env, user).await, "team");
        create(&access, access_request(name)).await;
        let denied = |found: &AccessRequest| {
            found.status.as_ref().is_some_and(|status| status.reason == "AccessTypeNotSupported")
        };
        wait_for(&access, name, denied).await;
    }

    // After revocation, the user still authenticates but has no permissions.
    access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, "a").await;
    wait_for_code(&maps, 403).await;
    until("the ClusterRoleBinding has ended", async || code(namespaces.get("kube-system").await) == 403).await;
    assert_eq!(count_access_objects(&client_from(&admin_kubeconfig).await).await, 0, "RBAC objects were left behind");
    let secrets = Api::<Secret>::namespaced(admin.clone(), "team");
    assert!(
        secrets.get_opt(&issued.secret_ref.name).await.expect("a response").is_none(),
        "the Secret was not deleted"
    );
}
