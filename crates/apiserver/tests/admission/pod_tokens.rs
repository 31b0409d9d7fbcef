//! A revocation ends the tokens that Pods held until then, and what was obtained with them.

use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::{HistoryLimits, Memory};
use tokio::time::{Instant, sleep};

use super::origins::{for_a_year, named, request};
use super::server::WebhookServer;
use super::{GROUP, assert_fails, config_map, rule};
use crate::fixture::{Fixture, JsonResponse, next};

const ROOT: &str = "/clusters/pods-a";
const DEFAULT: &str = "/clusters/pods-a/api/v1/namespaces/default";
const MANAGED: &str = "/clusters/pods-a/api/v1/namespaces/managed/serviceaccounts";
const TOKEN: &str = "/clusters/pods-a/api/v1/namespaces/default/serviceaccounts/default/token";
const GRACE: Duration = Duration::from_secs(180);

/// A cluster with one Pod, in which every ServiceAccount is an administrator.
struct Cluster(Fixture);

impl Cluster {
    async fn new() -> Self {
        let fixture = crate::tokens::with_issuer(
            Fixture::with_pod_host(Memory::new(0, HistoryLimits::default())).await,
            "pods-a",
        )
        .await;
        fixture.server.set_managed_accounts("managed", "access-");
        fixture.server.set_webhook_allowed_addresses(vec!["127.0.0.1".parse().expect("a range")]);
        fixture.create(&format!("{ROOT}/api/v1/namespaces"), named("managed")).await;
        let binding = json!({
            "metadata": {"name": "all"}, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "Group", "name": "system:serviceaccounts"}]
        });
        fixture.create(&format!("{ROOT}/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"), binding).await;
        let pod = json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
        fixture.create(&format!("{DEFAULT}/pods"), pod).await;
        fixture.create(MANAGED, named("access-bob")).await;
        fixture.create(MANAGED, with_epoch("access-pods", "first")).await;
        Cluster(fixture)
    }

    /// Requests a token as the Pod's host does.
    async fn mount(&self) -> JsonResponse {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "name": "p"});
        self.0.send("POST", TOKEN, &json!({"spec": {"boundObjectRef": pod}})).await
    }

    async fn pod_token(&self) -> String {
        self.mount().await.text("status.token")
    }

    async fn send(&self, token: &str, method: &str, path: &str, body: &Value) -> JsonResponse {
        self.0.execute(request(token, method, path, body, &[])).await
    }

    async fn code(&self, token: &str) -> u16 {
        self.send(token, "GET", DEFAULT, &Value::Null).await.code
    }
}

fn with_epoch(name: &str, epoch: &str) -> Value {
    json!({"metadata": {"name": name, "annotations": {"allotment.dev/access-epoch": epoch}}})
}

#[tokio::test(start_paused = true)]
async fn each_revocation_ends_earlier_tokens_after_the_grace_period() {
    let (cluster, bob) = (Cluster::new().await, format!("{MANAGED}/access-bob"));
    let first = cluster.pod_token().await;
    let derived = cluster.send(&first, "POST", TOKEN, &for_a_year()).await.text("status.token");
    let watch = format!("{DEFAULT}/secrets?watch=true&timeoutSeconds=3000");
    let mut watch = cluster.0.open_watch(request(&derived, "GET", &watch, &Value::Null, &[])).await;

    cluster.0.create(MANAGED, named("access-carol")).await;
    assert_eq!(cluster.0.send("DELETE", &format!("{bob}?dryRun=All"), &Value::Null).await.code, 200);
    sleep(2 * GRACE).await;
    assert_eq!([cluster.code(&first).await, cluster.code(&derived).await], [200, 200], "nobody was revoked");

    assert_eq!(cluster.0.patch(&bob, &with_epoch("access-bob", "lowered")).await.code, 200);
    let lowered = Instant::now();
    let second = cluster.pod_token().await;
    sleep(GRACE - Duration::from_secs(1)).await;
    let late = cluster.send(&first, "POST", TOKEN, &for_a_year()).await.text("status.token");
    assert_eq!(cluster.code(&late).await, 200);
    cluster.0.delete(&bob).await;
    let third = cluster.pod_token().await;

    assert_eq!(next(&mut watch).await, None, "an operator reconnects with its new token");
    assert!(lowered.elapsed() <= GRACE + Duration::from_secs(1), "the second revocation does not postpone the end");
    for (token, expected) in [(&first, 401), (&derived, 401), (&late, 401), (&second, 200), (&third, 200)] {
        assert_eq!(cluster.code(token).await, expected);
    }
    sleep(GRACE).await;
    assert_eq!([cluster.code(&second).await, cluster.code(&third).await], [401, 200]);
}

#[tokio::test]
async fn deleting_the_pod_account_ends_everything_but_webhooks_in_the_cluster() {
    let (cluster, server) = (Cluster::new().await, WebhookServer::start(|_, _| json!({"allowed": true})).await);
    let (token, account) = (cluster.pod_token().await, format!("{MANAGED}/access-pods"));
    let bob = cluster.0.create(&format!("{MANAGED}/access-bob/token"), json!({"spec": {}})).await;
    let bob = bob.text("status.token");
    let service = json!({"service": {"namespace": "default", "name": "hooks", "port": (i64::from(server.port))}});
    for (resource, config) in [("configmaps", server.client_config("/")), ("secrets", service)] {
        let webhook = json!({
            "name": "hook.example.com", "clientConfig": config, "rules": [(rule(resource))],
            "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30
        });
        let configuration = json!({"metadata": {"name": resource}, "webhooks": [webhook]});
        let path = format!("{ROOT}{GROUP}/validatingwebhookconfigurations");
        assert_eq!(cluster.send(&token, "POST", &path, &configuration).await.code, 201);
    }
    let (maps, secrets) = (format!("{DEFAULT}/configmaps"), format!("{DEFAULT}/secrets"));
    assert_eq!(cluster.send(&bob, "POST", &maps, &config_map("before")).await.code, 201);
    assert_eq!(server.take_requests().len(), 1);
    assert_fails(&cluster.send(&token, "PATCH", &account, &with_epoch("access-pods", "x")).await, 403, "can change it");

    assert_eq!(cluster.send(&bob, "DELETE", &account, &Value::Null).await.code, 200);
    assert_eq!((cluster.code(&token).await, cluster.mount().await.code), (401, 503));
    assert_fails(&cluster.send(&bob, "POST", MANAGED, &with_epoch("access-pods", "first")).await, 403, "can create it");
    cluster.0.create(MANAGED, with_epoch("access-pods", "second")).await;
    assert_eq!([cluster.code(&token).await, cluster.code(&cluster.pod_token().await).await], [401, 200]);

    assert_fails(&cluster.send(&bob, "POST", &maps, &config_map("after")).await, 500, "has ended");
    assert!(server.take_requests().is_empty());
    assert_fails(&cluster.send(&bob, "POST", &secrets, &named("s")).await, 500, "failed to call webhook");
    let alias = json!({"metadata": {"name": "hooks"}, "spec": {"type": "ExternalName", "externalName": "localhost"}});
    cluster.0.create(&format!("{DEFAULT}/services"), alias).await;
    assert_fails(&cluster.send(&bob, "POST", &secrets, &named("s")).await, 500, "has ended");
}

#[tokio::test]
async fn webhook_that_calls_the_clusters_pods_outlasts_its_installer() {
    let cluster = Cluster::new().await;
    let bob = cluster.0.create(&format!("{MANAGED}/access-bob/token"), json!({"spec": {}})).await;
    let webhook = json!({
        "name": "hook.example.com", "clientConfig": {"service": {"namespace": "default", "name": "hooks"}},
        "rules": [(rule("configmaps"))], "sideEffects": "None", "admissionReviewVersions": ["v1"]
    });
    let configuration = json!({"metadata": {"name": "policy"}, "webhooks": [webhook]});
    let path = format!("{ROOT}{GROUP}/validatingwebhookconfigurations");
    assert_eq!(cluster.send(&bob.text("status.token"), "POST", &path, &configuration).await.code, 201);

    cluster.0.delete(&format!("{MANAGED}/access-bob")).await;

    // The Service is missing, so this error shows that the server has tried the call.
    let token = cluster.pod_token().await;
    let response = cluster.send(&token, "POST", &format!("{DEFAULT}/configmaps"), &config_map("after")).await;
    assert_fails(&response, 500, "failed to call webhook");
}

#[tokio::test(start_paused = true)]
async fn default_token_outlasts_its_renewal_but_not_its_pod() {
    let cluster = Cluster::new().await;
    let mount = async |seconds: i64| {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "name": "p"});
        cluster.0.create(TOKEN, json!({"spec": {"boundObjectRef": pod, "expirationSeconds": seconds}})).await
    };
    let (default, other) = (mount(3607).await, mount(3600).await.text("status.token"));
    assert!(default.text("status.expirationTimestamp").starts_with("2026-07-01T01:00:"), "{}", default.body);
    let default = default.text("status.token");
    sleep(Duration::from_secs(2 * 3600)).await;
    assert_eq!([cluster.code(&default).await, cluster.code(&other).await], [200, 401]);
    cluster.0.delete(&format!("{DEFAULT}/pods/p")).await;
    assert_eq!(cluster.code(&default).await, 401);
}
