//! The lifetime of the tokens that the provider for OpenMCP delivers, and the warnings about them.

use allotment_api::controlplanes::{NestedConfig, NestedControlPlane};
use allotment_api::requests::{AccessRequest, ClusterProvider, Purpose};
use allotment_controllers::tokens::TokenFacts;
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{Event, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::create_cluster::check_command;
use crate::existing;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, create, embedded_only, eventually, impersonate,
    kube_apiserver_in_soak, retry_forbidden, wait_for,
};
use crate::openmcp::{
    MAPPINGS, Objects, SOURCE, TARGET, allow_provider, cluster_spec, entry, install, read, role, wait_for_code,
};

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// Creates the Cluster `dev` and the AccessRequest `ci`, and waits until the access is granted.
async fn grant(admin: &Client, purpose: &str, spec: Value) {
    allow_provider(admin, TARGET).await;
    Objects::new(admin, "Cluster", SOURCE).create(json!({"name": "dev"}), cluster_spec(purpose)).await;
    requests(admin).request_access("ci", spec).await;
    requests(admin).wait("ci", "Granted", "").await;
}

fn requests(admin: &Client) -> Objects {
    Objects::new(admin, "AccessRequest", SOURCE)
}

fn with_role(name: &str) -> Value {
    json!({"token": {"roleRefs": role(name)}})
}

fn lifetime(token: &str) -> i64 {
    let facts = TokenFacts::read(token).expect("a ServiceAccount token");
    facts.expires_at.duration_since(facts.issued_at).as_secs()
}

/// Returns a client with a copy of the current kubeconfig, once its role is in effect.
async fn copy_kubeconfig(admin: &Client) -> Client {
    let copy = client_from(&entry(admin, "ci", "kubeconfig").await).await;
    wait_for_code(&copy, 200).await;
    copy
}

/// Waits for a Warning Event on OpenMCP's AccessRequest, and returns its message.
async fn wait_for_warning(admin: &Client, reason: &str) -> String {
    let events = Api::<Event>::namespaced(admin.clone(), SOURCE);
    let selector = ListParams::default().fields(&format!("involvedObject.name=ci,type=Warning,reason={reason}"));
    eventually(async || {
        let event = events.list(&selector).await.expect("a list").items.pop();
        event.and_then(|event| event.message).ok_or(format!("no Event {reason}"))
    })
    .await
}

#[tokio::test]
async fn only_openmcp_gets_long_tokens_and_all_of_them_end_with_the_access() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start_with(&env, &MAPPINGS).await;
    let admin = install(&env).await;
    grant(&admin, "mcp", with_role("cluster-admin")).await;
    assert_eq!(lifetime(&entry(&admin, "ci", "token").await), 30 * DAY);
    let superseded = copy_kubeconfig(&admin).await;

    let natives = Api::<AccessRequest>::namespaced(admin.clone(), TARGET).list(&ListParams::default()).await;
    let mut natives = natives.expect("a list").items;
    natives.retain(|native| native.name_any().starts_with("openmcp-ci-"));
    let native = natives.pop().expect("the native request");
    assert_eq!(lifetime(&token_of_tenants_copy(&env, &admin, &native).await), 12 * HOUR);

    let accounts = Api::<ServiceAccount>::namespaced(superseded.clone(), "allot-access");
    let account = format!("access-{}", native.uid().expect("a UID"));
    let spec = TokenRequestSpec { expiration_seconds: Some(30 * DAY), ..TokenRequestSpec::default() };
    let request = TokenRequest { spec: Some(spec), ..TokenRequest::default() };
    assert_eq!(code(accounts.create_token_request(&account, &PostParams::default(), &request).await), 403);

    // Another lifetime renews the token at once, as an upgrade does.
    server.kill();
    let _server = Server::start_with(&env, &[MAPPINGS[0], "--openmcp-token-lifetime=365d"]).await;
    let admin = client(&env.kubeconfig()).await;
    let message = wait_for_warning(&admin, "SupersededTokenExpiring").await;
    assert!(message.contains("ci.kubeconfig") && message.contains("operation=reconcile"), "{message}");
    assert_eq!(lifetime(&entry(&admin, "ci", "token").await), 365 * DAY);
    let current = copy_kubeconfig(&admin).await;
    assert_eq!(read(&superseded).await, 200);

    let rules = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]);
    let lowered = json!({"spec": {"token": {"roleRefs": null, "permissions": [{"rules": rules}]}}});
    requests(&admin).edit("ci", lowered).await;
    wait_for_code(&current, 403).await;
    assert_eq!(read(&superseded).await, 403);

    requests(&admin).0.delete("ci", &DeleteParams::default()).await.expect("a deletion");
    wait_for_code(&current, 401).await;
    assert_eq!(read(&superseded).await, 401);
}

/// Lets a tenant create a copy of the provider's request, as a restore from its manifest does. Returns the token.
async fn token_of_tenants_copy(env: &TestEnv, admin: &Client, native: &AccessRequest) -> String {
    let binding = json!({
        "metadata": {"name": "eve"}, "subjects": [{"kind": "User", "name": "eve"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "allotment:requests-edit"},
    });
    create(&Api::<RoleBinding>::namespaced(admin.clone(), TARGET), binding).await;
    let eve = impersonate(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), "eve").await;
    let own = Api::<AccessRequest>::namespaced(eve, TARGET);

    let name = format!("{}-copy", native.name_any());
    let mut copy = AccessRequest::new(&name, native.spec.clone());
    *copy.labels_mut() = native.labels().clone();
    let source = "allotment.dev/openmcp-source";
    copy.annotations_mut().insert(source.to_owned(), native.annotations()[source].clone());
    let params = PostParams::default();
    retry_forbidden(|| own.create(&params, &copy)).await;

    let all = Api::<AccessRequest>::namespaced(admin.clone(), TARGET);
    let status = wait_for(&all, &name, is_granted).await.status.expect("a status");
    let secrets = Api::<Secret>::namespaced(admin.clone(), TARGET);
    let secret = secrets.get(&status.access.expect("access").secret_ref.name).await.expect("a Secret");
    String::from_utf8(secret.data.expect("data")["token"].0.clone()).expect("text")
}

#[tokio::test]
async fn warning_follows_a_regular_renewal() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &[MAPPINGS[0], "--openmcp-token-lifetime=6s"]).await;
    let admin = install(&env).await;
    grant(&admin, "mcp", with_role("view")).await;
    assert_eq!(lifetime(&entry(&admin, "ci", "token").await), 6);
    wait_for_warning(&admin, "SupersededTokenExpiring").await;
}

#[tokio::test]
async fn edited_request_ends_at_its_ttl_without_the_operator() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &MAPPINGS).await;
    let admin = install(&env).await;
    grant(&admin, "mcp", json!({"ttl": "1h", "token": {"roleRefs": role("edit")}})).await;
    assert!(lifetime(&entry(&admin, "ci", "token").await) <= HOUR);
    let copy = copy_kubeconfig(&admin).await;

    // Nothing resets the phase after this edit.
    let edited = requests(&admin).patch("ci", json!({"spec": with_role("view")})).await;
    let age = Timestamp::now().duration_since(edited.creation_timestamp().expect("a time").0);
    requests(&admin).patch("ci", json!({"spec": {"ttl": format!("{}s", age.as_secs() + 2)}})).await;
    wait_for_code(&copy, 401).await;
    requests(&admin).wait("ci", "Denied", "Expired").await;
}

#[tokio::test]
async fn logical_control_plane_issues_long_tokens_and_replaces_them_after_a_rotation() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start_with(&env, &MAPPINGS).await;
    let admin = install(&env).await;
    let params = PatchParams::default();
    let runtime = Patch::Merge(json!({"spec": {"runtime": "logical"}}));
    Api::<NestedConfig>::all(admin.clone()).patch("nested", &params, &runtime).await.expect("a write");
    let traits = Patch::Merge(json!({"spec": {"traits": [{"trait": "infrastructure/vendor/nested"}]}}));
    let purposes = Api::<Purpose>::all(admin.clone());
    let generation = purposes.patch("mcp", &params, &traits).await.expect("a write").metadata.generation;

    // With the earlier settings, the request would get another kind of cluster.
    let providers = Api::<ClusterProvider>::all(admin.clone());
    wait_for(&providers, "nested", |provider| json!(provider.status).to_string().contains("1.30.14")).await;
    wait_for(&purposes, "mcp", |it| it.status.as_ref().is_some_and(|status| status.observed_generation >= generation))
        .await;

    grant(&admin, "mcp", with_role("view")).await;
    assert_eq!(lifetime(&entry(&admin, "ci", "token").await), 30 * DAY);
    let superseded = copy_kubeconfig(&admin).await;

    let planes = Api::<NestedControlPlane>::all(admin).list(&ListParams::default()).await.expect("a list");
    let rotate = format!("certs {} -n allot-planes --rotate sa", planes.items[0].name_any());
    check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), &rotate, 0, "(2 keys)");
    // A start checks every token, so the test need not wait for the next drift check.
    server.kill();
    let _server = Server::start_with(&env, &MAPPINGS).await;
    let admin = client(&env.kubeconfig()).await;
    wait_for_warning(&admin, "TokenReplacedEarly").await;
    copy_kubeconfig(&admin).await;
    assert_eq!(read(&superseded).await, 200);
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn shortened_token_has_its_true_expiry_and_a_warning() {
    embedded_only!("the limit belongs to the imported cluster");
    let env = TestEnv::new();
    let imported = existing::kubernetes_with(&env, vec!["--service-account-max-token-expiration=2h".to_owned()]).await;
    let _server = Server::start_with(&env, &MAPPINGS).await;
    let admin = install(&env).await;
    existing::apply_example(&admin, &std::fs::read_to_string(imported.kubeconfig()).expect("a kubeconfig")).await;
    // A preferred profile would not do: until it is published, the request would get a logical cluster.
    let spec = json!({"dedicated": true, "traits": [{"trait": "infrastructure/vendor/example"}]});
    create(&Api::<Purpose>::all(admin.clone()), json!({"metadata": {"name": "imported"}, "spec": spec})).await;
    grant(&admin, "imported", with_role("view")).await;

    let token = entry(&admin, "ci", "token").await;
    assert_eq!(lifetime(&token), 2 * HOUR);
    let expiry = TokenFacts::read(&token).expect("claims").expires_at;
    assert_eq!(entry(&admin, "ci", "expirationTimestamp").await, expiry.as_second().to_string());
    let message = wait_for_warning(&admin, "TokenShortened").await;
    assert!(message.contains("to 2h, which is less than --openmcp-token-lifetime"), "{message}");
}

#[test]
fn lifetime_flag_is_validated() {
    embedded_only!("no platform starts");
    let env = TestEnv::new();
    for command in ["up", "controllers"] {
        for (flags, expected) in [
            ("--openmcp-namespace=a=b --openmcp-token-lifetime=4s", "must be between 5s and 365d"),
            ("--openmcp-namespace=a=b --openmcp-token-lifetime=366d", "must be between 5s and 365d"),
            ("--openmcp-token-lifetime=7d", "--openmcp-namespace"),
        ] {
            let line = format!("{command} --data-dir=data --listen=127.0.0.1:0 {flags}");
            check_command(allot(&env).current_dir(env.path()), &line, 64, expected);
        }
    }
}
