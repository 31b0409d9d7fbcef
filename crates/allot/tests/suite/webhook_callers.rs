//! Authentication on the webhook listener of `allot controllers`, and objects that bypassed the webhooks.

use allotment_api::requests::{AccessRequest, ClusterRequest, ClusterRequestGrant};
use allotment_testkit::ports;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::access::{is_granted, setup_access};
use crate::harness::{Server, TestEnv, client, client_with_token, code, create, eventually, external_only, wait_for};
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
    Api::<MutatingWebhookConfiguration>::all(admin.clone()).delete("allotment", &params).await.expect("deleted");
    Api::<ValidatingWebhookConfiguration>::all(admin.clone()).delete("allotment", &params).await.expect("deleted");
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
