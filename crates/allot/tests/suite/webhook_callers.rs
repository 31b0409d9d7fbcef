//! Authentication on the webhook listener of `allot controllers`, and objects that bypassed the webhooks.

use allotment_api::catalog::{CloudProfile, Shoot};
use allotment_api::requests::{AccessRequest, ClusterRequest, ClusterRequestGrant};
use allotment_api::tenancy::Project;
use allotment_testkit::ports;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::core::v1::{Event, Secret};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::access::{is_granted, setup_access};
use crate::harness::{
    Server, TestEnv, client, client_with_token, code, create, eventually, external_only, impersonate, wait_for,
};
use crate::monitoring::{listener_client, scrape, token_with_role};
use crate::requests::is_ready;
use crate::strict_defaults::{UPGRADE_WARNING, set_strict_defaults};

/// Returns the path of the validating webhook.
async fn validate_path(admin: &Client) -> String {
    let stored = Api::<ValidatingWebhookConfiguration>::all(admin.clone()).get("allotment").await.expect("it exists");
    let url = stored.webhooks.expect("webhooks").remove(0).client_config.url.expect("a URL");
    url[url.find("/validate").expect("a path")..].to_owned()
}

/// Sends a review, and returns the status code.
async fn review(caller: &Client, path: &str) -> u16 {
    let body = json!({"apiVersion": "admission.k8s.io/v1", "request": {"uid": "u", "operation": "CREATE"}});
    code(caller.request_text(http::Request::post(path).body(body.to_string().into_bytes()).expect("a request")).await)
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn reviews_and_metrics_need_tokens_unless_the_platform_was_upgraded() {
    external_only!("tests `allot controllers`");
    let (env, [port]) = (TestEnv::new(), ports::unused().expect("a port"));
    let flags = [format!("--webhook-listen=127.0.0.1:{port}"), format!("--webhook-url=https://127.0.0.1:{port}")];
    let flags = [flags[0].as_str(), flags[1].as_str()];
    let server = Server::start_with(&env, &flags).await;
    let (admin, anonymous) = (client(&env.kubeconfig()).await, listener_client(port, None).await);
    let path = validate_path(&admin).await;
    assert_eq!(review(&anonymous, &path).await, 200);
    for wrong in ["/validate", "/mutate", &path.replace("validate", "mutate"), &path[..path.len() - 1]] {
        assert_eq!(review(&anonymous, wrong).await, 403, "{wrong}");
    }
    assert_eq!(code(scrape(&anonymous).await), 401);
    for (name, role, expected) in [("viewer", "view", 403), ("prometheus", "system:monitoring", 200)] {
        let scraper = listener_client(port, Some(&token_with_role(&admin, name, role).await)).await;
        eventually(async || Some(code(scrape(&scraper).await)).filter(|code| *code == expected).ok_or(name)).await;
    }
    assert!(!server.log().contains(&path) && !server.log().contains(UPGRADE_WARNING), "{}", server.log());

    set_strict_defaults(&admin, false).await;
    assert!(server.interrupt().await.success());
    let server = Server::start_with(&env, &flags).await;
    assert!(server.log().contains(UPGRADE_WARNING), "{}", server.log());
    assert_eq!(validate_path(&admin).await, "/validate", "replicas of earlier versions serve only this path");
    assert_eq!((review(&anonymous, "/validate").await, code(scrape(&anonymous).await)), (200, 200));
    assert!(!server.log().contains("repaired modified webhooks"), "{}", server.log());
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn objects_that_bypassed_admission_get_no_access_and_can_be_deleted() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, _) = setup_access(&admin, "n").await;
    let object = |name: &str| {
        let rule = json!({"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get"]});
        json!({"metadata": {"name": name}, "spec": {"requestRef": {"name": "r"}, "permissions": [{"rules": [rule]}],
            "requestedBy": {"username": "root", "groups": ["operators"]}}})
    };
    let dry_run = async || {
        let (params, probe) = (PostParams { dry_run: true, field_manager: None }, object("probe"));
        access.create(&params, &serde_json::from_value(probe).expect("a request")).await
    };
    // Objects from the second in which the key was created need no signature.
    let key = Api::<Secret>::namespaced(admin.clone(), "allot-planes").get("admission-key").await.expect("the key");
    let is_newer = |probe: &AccessRequest| probe.metadata.creation_timestamp > key.metadata.creation_timestamp;
    eventually(async || dry_run().await.ok().filter(is_newer).ok_or("the key is new")).await;
    let patch =
        async |name: &str, patch: Value| access.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await;
    for name in ["kept", "edited"] {
        create(&access, object(name)).await;
        wait_for(&access, name, is_granted).await;
    }
    patch(
        "kept",
        json!({"metadata": {"annotations": {"allotment.dev/admission-signature": null}}, "spec": {"ttl": "9h"}}),
    )
    .await
    .expect("an admitted edit is signed again");

    assert!(server.interrupt().await.success());
    let params = DeleteParams::default();
    delete_webhooks(&admin).await;
    eventually(dry_run).await;
    create(&access, object("forged")).await;
    patch("edited", json!({"spec": {"ttl": "1h"}})).await.expect("nothing checks the edit");
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "n");
    create(&requests, json!({"metadata": {"name": "blocked"}, "spec": {"purposes": ["mcp"]}})).await;
    let grants = Api::<ClusterRequestGrant>::namespaced(admin.clone(), "n");
    let mut grant = json!(grants.get("r").await.expect("the Grant"));
    grant["metadata"] = json!({"name": "blocked"});
    create(&grants, grant).await;

    let _server = Server::start(&env).await;
    patch("forged", json!({"spec": {"ttl": "2h"}})).await.expect("an edit is admitted, but not signed");
    for name in ["forged", "edited"] {
        let is_denied = |request: &AccessRequest| {
            request.status.as_ref().is_some_and(|status| {
                status.observed_generation == request.metadata.generation
                    && status.message.contains("cannot be trusted")
            })
        };
        assert!(!is_granted(&wait_for(&access, name, is_denied).await));
    }
    patch("kept", json!({"spec": {"ttl": "8h"}})).await.expect("the edit is admitted");
    let is_current = |request: &AccessRequest| {
        request.status.as_ref().is_some_and(|status| status.observed_generation == request.metadata.generation)
    };
    wait_for(&access, "kept", |request| is_granted(request) && is_current(request)).await;
    // Admission does not restrict `system:masters`.
    let token = token_with_role(&admin, "operator", "cluster-admin").await;
    let operator = client_with_token(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), &token).await;
    let grants = Api::<ClusterRequestGrant>::namespaced(operator, "n");
    eventually(async || grants.delete("blocked", &params).await).await;
    assert_eq!(code(grants.delete("r", &params).await), 403);
    wait_for(&requests, "blocked", is_ready).await;
}

/// A platform whose webhooks a test can call like the API server does.
struct Listener {
    admin: Client,
    caller: Client,
    server: Server,
}

impl Listener {
    async fn start(env: &TestEnv) -> Self {
        let [port] = ports::unused().expect("a port");
        let flags = [format!("--webhook-listen=127.0.0.1:{port}"), format!("--webhook-url=https://127.0.0.1:{port}")];
        let server = Server::start_with(env, &[&flags[0], &flags[1]]).await;
        Listener { admin: client(&env.kubeconfig()).await, caller: listener_client(port, None).await, server }
    }

    /// Returns the response to a review of the creation of an object in the namespace `default`.
    async fn review(&self, path: &str, (group, kind): (&str, &str), object: &Value) -> Value {
        let request = json!({"uid": "u", "operation": "CREATE", "namespace": "default", "object": object,
            "name": object["metadata"]["name"], "kind": {"group": group, "kind": kind}, "userInfo": {"username": "u"},
            "resource": {"resource": format!("{}s", kind.to_lowercase())}});
        let body = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string().into_bytes();
        let response = self.caller.request::<Value>(http::Request::post(path).body(body).expect("a request")).await;
        response.expect("a response")["response"].take()
    }
}

async fn wait_for_event(admin: &Client, reason: &str, name: &str) {
    let params = kube::api::ListParams::default().fields(&format!("reason={reason},involvedObject.name={name}"));
    let events = Api::<Event>::all(admin.clone());
    eventually(async || events.list(&params).await.expect("a list").items.pop().ok_or(format!("{reason}: {name}")))
        .await;
}

fn profile(versions: &[&str]) -> Value {
    let versions = Vec::from_iter(versions.iter().map(|version| json!({"version": version})));
    json!({"metadata": {"name": "central"}, "spec": {"type": "local", "kubernetes": {"versions": versions},
        "machineImages": [{"name": "linux", "versions": [{"version": "1.0.0", "architectures": ["amd64"]}]}],
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"}], "regions": [{"name": "here"}]}})
}

fn shoot(name: &str, version: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"cloudProfileName": "central", "region": "here",
        "kubernetes": {"version": version}, "provider": {"type": "local"}}})
}

async fn delete_webhooks(admin: &Client) {
    let params = DeleteParams::default();
    Api::<MutatingWebhookConfiguration>::all(admin.clone()).delete("allotment", &params).await.expect("deleted");
    Api::<ValidatingWebhookConfiguration>::all(admin.clone()).delete("allotment", &params).await.expect("deleted");
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn token_that_an_error_shows_gets_no_signature() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let platform = Listener::start(&env).await;
    let stored = Api::<MutatingWebhookConfiguration>::all(platform.admin.clone()).get("allotment").await;
    let object = json!({"metadata": {"name": "a"}, "spec": {"requestRef": {"name": "r"}, "permissions": []}});
    let mut signing = Vec::new();
    for webhook in stored.expect("it exists").webhooks.expect("webhooks") {
        let url: http::Uri = webhook.client_config.url.expect("a URL").parse().expect("a URL");
        let response = platform.review(url.path(), ("cluster.openmcp.cloud", "AccessRequest"), &object).await;
        let patch = STANDARD.decode(response["patch"].as_str().expect("a patch")).expect("base64");
        if String::from_utf8_lossy(&patch).contains("admission-signature") {
            signing.push((webhook.failure_policy, url));
        }
    }
    let [(policy, url)] = signing.as_slice() else { panic!("{} webhooks sign", signing.len()) };
    assert_eq!(policy.as_deref(), Some("Ignore"));

    // Only the signing webhook is called for this user's Projects, so the error comes from the validating one.
    assert!(platform.server.interrupt().await.success());
    let projects = Api::<Project>::all(client(&env.controller_kubeconfig()).await);
    let project = serde_json::from_value(json!({"metadata": {"name": "p"}, "spec": {}})).expect("a Project");
    let error = projects.create(&PostParams::default(), &project).await.expect_err("the webhooks are down").to_string();
    assert!(error.contains("/validate/") && !error.contains(url.path()), "{error}");
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn changes_that_bypassed_admission_are_reported_and_grant_no_roles() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (projects, shoots) = (Api::<Project>::all(admin.clone()), Api::<Shoot>::default_namespaced(admin.clone()));
    let members = |names: &[&str]| {
        let members = Vec::from_iter(names.iter().map(|name| json!({"kind": "User", "name": name, "role": "admin"})));
        json!({"metadata": {"name": "p"}, "spec": {"owner": {"kind": "User", "name": "alice"}, "members": members}})
    };
    let bindings = Api::<RoleBinding>::namespaced(admin.clone(), "garden-p");
    let wait_for_admins = async |expected: &[&str]| {
        let has_them = |binding: &RoleBinding| {
            binding.subjects.iter().flatten().map(|it| it.name.as_str()).eq(expected.iter().copied())
        };
        wait_for(&bindings, "allotment:project:p:admin", has_them).await;
    };
    create(&projects, members(&["bob", "carol"])).await;
    create(&projects, json!({"metadata": {"generateName": "g-"}, "spec": {}})).await;
    create(&Api::<CloudProfile>::all(admin.clone()), profile(&["1.31.0"])).await;
    for name in ["kept", "moved"] {
        create(&shoots, shoot(name, "1.31.0")).await;
    }
    wait_for_admins(&["alice", "bob", "carol"]).await;

    // A new key signs the existing objects, as it does in an upgrade.
    assert!(server.interrupt().await.success());
    let secrets = Api::<Secret>::namespaced(admin.clone(), "allot-planes");
    secrets.delete("admission-key", &DeleteParams::default()).await.expect("deleted");
    let server = Server::start(&env).await;
    wait_for(&secrets, "admission-key", |key| json!(key.metadata.annotations).to_string().contains("objects-signed"))
        .await;
    create(&projects, json!({"metadata": {"generateName": "h-"}, "spec": {}})).await;

    assert!(server.interrupt().await.success());
    delete_webhooks(&admin).await;
    let (params, moved) = (PatchParams::default(), Patch::Merge(json!({"spec": {"seedName": "vault"}})));
    eventually(async || projects.patch("p", &params, &Patch::Merge(members(&["bob", "mallory"]))).await).await;
    shoots.patch("moved", &params, &moved).await.expect("nothing checks the change");
    let _server = Server::start(&env).await;
    for name in ["p", "moved"] {
        wait_for_event(&admin, "AdmissionBypassed", name).await;
    }
    let events = Api::<Event>::all(admin.clone());
    let reported = events.list(&kube::api::ListParams::default().fields("reason=AdmissionBypassed")).await;
    assert_eq!(reported.expect("a list").items.len(), 2);
    wait_for(&projects, "p", |project| json!(project.status).to_string().contains("AdmissionBypassed")).await;
    wait_for_admins(&["alice", "bob"]).await;

    let accept = Patch::Merge(json!({"metadata": {"annotations": {"allotment.dev/admission-signature": "accept"}}}));
    let owner = impersonate(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), "alice").await;
    let denial = Api::<Project>::all(owner).patch("p", &params, &accept).await.expect_err("the owner cannot accept");
    assert!(denial.to_string().contains("ask an administrator"), "{denial}");
    projects.patch("p", &params, &accept).await.expect("an administrator can accept");
    wait_for_admins(&["alice", "bob", "mallory"]).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn version_is_not_removed_while_a_shoot_that_uses_it_is_being_stored() {
    external_only!("embedded mode holds its locks itself");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (profiles, shoots) = (Api::<CloudProfile>::all(admin.clone()), Api::<Shoot>::default_namespaced(admin));
    create(&profiles, profile(&["1.31.0"])).await;
    let params = PatchParams::default();
    for round in 0..30_u64 {
        let (name, version) = (format!("s{round}"), "1.30.1");
        profiles.patch("central", &params, &Patch::Merge(profile(&["1.31.0", version]))).await.expect("a patch");
        let (new, removal) =
            (serde_json::from_value(shoot(&name, version)).expect("a Shoot"), Patch::Merge(profile(&["1.31.0"])));
        let post = PostParams::default();
        let (created, removed) = tokio::join!(shoots.create(&post, &new), profiles.patch("central", &params, &removal));
        assert!(created.is_err() || removed.is_err(), "both writes were stored in round {round}");
        if created.is_ok() {
            shoots.delete(&name, &DeleteParams::default()).await.expect("deleted");
            crate::harness::wait_for_deletion(&shoots, &name).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn shoot_that_is_stored_after_its_lock_has_expired_is_reported() {
    external_only!("embedded mode holds its locks itself");
    let env = TestEnv::new();
    let platform = Listener::start(&env).await;
    let admin = &platform.admin;
    let (profiles, shoots) = (Api::<CloudProfile>::all(admin.clone()), Api::<Shoot>::default_namespaced(admin.clone()));
    create(&profiles, profile(&["1.31.0", "1.30.1"])).await;
    create(&shoots, shoot("slow", "1.31.0")).await;
    let old = json!(wait_for(&shoots, "slow", |shoot| shoot.status.is_some()).await);
    let mut new = old.clone();
    new["spec"]["kubernetes"]["version"] = json!("1.30.1");

    // The test admits the update in place of a slow API server, and stores it after the removal.
    let request = json!({"uid": "u", "operation": "UPDATE", "namespace": "default", "name": "slow", "object": new,
        "oldObject": old, "kind": {"group": "core.gardener.cloud", "kind": "Shoot"}, "resource": {"resource": "shoots"}});
    let body = json!({"apiVersion": "admission.k8s.io/v1", "request": request}).to_string().into_bytes();
    let review = http::Request::post(validate_path(admin).await).body(body).expect("a request");
    let response = platform.caller.request::<Value>(review).await.expect("a response");
    assert_eq!(response["response"]["allowed"], true, "{response}");
    let params = PatchParams::default();
    profiles.patch("central", &params, &Patch::Merge(profile(&["1.31.0"]))).await.expect("the lock expires");
    platform.server.signal("STOP");
    delete_webhooks(admin).await;
    let path = "/apis/core.gardener.cloud/v1beta1/namespaces/default/shoots/slow?timeout=1s";
    let update = || {
        let request = http::Request::patch(path).header("content-type", "application/merge-patch+json");
        request.body(json!({"spec": new["spec"]}).to_string().into_bytes()).expect("a request")
    };
    eventually(async || admin.request_text(update()).await).await;
    platform.server.signal("CONT");
    wait_for_event(admin, "ConcurrentChange", "slow").await;
}
