//! Validating and mutating admission webhooks.

use allotment_apiserver::shares::ShareLimits;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::object::Encoded;
use allotment_store::{Expect, Key, Resource, Store as _, Tenant, Write};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::server::WebhookServer;
use super::{CONFIG_MAPS, GROUP, assert_fails, config_map, rule, with};
use crate::fixture::Fixture;

fn review(path: &str, request: &Value) -> Value {
    let set = |path: &str, value: Value| {
        let patch = json!([{"op": "add", "path": path, "value": value}]).to_vec();
        json!({"allowed": true, "patchType": "JSONPatch", "patch": (STANDARD.encode(patch))})
    };
    let log = request.at(&["object", "data", "log"]).and_then(Value::as_str).unwrap_or_default();
    match path {
        "/allow" => json!({"allowed": true, "warnings": ["careful"]}),
        "/deny" => json!({"allowed": false, "status": {"code": 403, "reason": "Forbidden", "message": "no"}}),
        "/wrong-uid" => json!({"allowed": true, "uid": "other"}),
        "/rename" => set("/metadata/name", json!("renamed")),
        "/move" => set("/metadata/namespace", json!("kube-system")),
        "/dense" => json!({"allowed": true, "padding": (vec![json!({"a": 1}); 30_000])}),
        "/dense-patch" => set("/padding", vec![json!({"a": 1}); 30_000].into()),
        "/seven" => set("/spec/replicas", json!(7)),
        letter => set("/data/log", format!("{log}{}", &letter[1..]).into()),
    }
}

async fn start() -> (Fixture, WebhookServer) {
    let fixture = Fixture::new().await;
    fixture.server.set_webhook_allowed_addresses(vec!["127.0.0.1".parse().expect("a range")]);
    (fixture, WebhookServer::start(review).await)
}

/// Creates or replaces the only configuration of a kind. Each webhook is a path and the fields to override.
async fn configure(fixture: &Fixture, server: &WebhookServer, phase: &str, webhooks: &[(&str, Value)]) {
    let webhooks = webhooks.iter().map(|(path, changes)| {
        let webhook = json!({
            "name": (format!("{}.example.com", &path[1..])), "clientConfig": (server.client_config(path)),
            "rules": [(rule("configmaps"))], "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "timeoutSeconds": 30
        });
        with(webhook, changes.clone())
    });
    let path = format!("{GROUP}/{phase}webhookconfigurations");
    fixture.delete(&path).await;
    fixture.create(&path, json!({"metadata": {"name": "c"}, "webhooks": (webhooks.collect::<Vec<_>>())})).await;
}

#[tokio::test]
async fn a_validating_webhook_sees_every_write_of_a_client() {
    let (fixture, server) = start().await;
    configure(&fixture, &server, "validating", &[("/allow", json!({}))]).await;
    let response = fixture.raw(fixture.client_request("POST", CONFIG_MAPS, &config_map("a"))).await;
    assert_eq!(response.status(), 201);
    assert_eq!(response.headers()["warning"], "299 - \"careful\"");
    let path = format!("{CONFIG_MAPS}/a");
    fixture.client("PATCH", &format!("{path}?dryRun=All"), &json!({"data": {"log": "x"}})).await;
    fixture.client("DELETE", CONFIG_MAPS, &Value::Null).await;
    let summary = |request: &Value| {
        let fields: [&[&str]; 5] =
            [&["operation"], &["dryRun"], &["userInfo", "username"], &["object", "data"], &["oldObject", "data"]];
        Value::from(fields.map(|field| request.at(field).cloned().unwrap_or_default()).to_vec())
    };
    let requests = server.take_requests();
    assert_eq!(
        requests.iter().filter(|request| request.get("name") == Some(&json!("a"))).map(summary).collect::<Vec<_>>(),
        [
            json!(["CREATE", false, "alice", {"log": ""}, null]),
            json!(["UPDATE", true, "alice", {"log": "x"}, {"log": ""}]),
            json!(["DELETE", false, "alice", null, {"log": ""}]),
        ]
    );
}

#[tokio::test]
async fn a_denial_spares_the_platform_other_clusters_and_the_configuration() {
    let (fixture, server) = start().await;
    fixture.tenant("other").await;
    configure(&fixture, &server, "validating", &[("/deny", json!({"rules": [(rule("*/*"))]}))]).await;
    let denied = fixture.client("POST", CONFIG_MAPS, &config_map("a")).await;
    assert_fails(&denied, 403, "admission webhook \"deny.example.com\" denied the request: no");
    assert_eq!(denied.text("reason"), "Forbidden");
    server.take_requests();
    fixture.create(CONFIG_MAPS, config_map("a")).await;
    assert_eq!(fixture.client("POST", &format!("/clusters/other{CONFIG_MAPS}"), &config_map("a")).await.code, 201);
    let configuration = format!("{GROUP}/validatingwebhookconfigurations/c");
    assert_eq!(fixture.client("DELETE", &configuration, &Value::Null).await.code, 200);
    assert_eq!(fixture.client("POST", CONFIG_MAPS, &config_map("b")).await.code, 201);
    assert!(server.take_requests().is_empty());
}

#[tokio::test]
async fn selectors_and_conditions_choose_the_writes() {
    let (fixture, server) = start().await;
    let namespace = |name: &str| json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}});
    let condition = |expression: &str| json!({"matchConditions": [{"name": "c", "expression": expression}]});
    for (changes, code) in [
        (namespace("default"), 403),
        (namespace("kube-system"), 201),
        (json!({"objectSelector": {"matchLabels": {"a": "b"}}}), 201),
        (json!({"rules": [(with(rule("*"), json!({"scope": "Cluster"})))]}), 201),
        (json!({"rules": [(rule("configmaps/status"))]}), 201),
        (condition("request.namespace == 'default' && authorizer.requestResource.check('get').allowed()"), 403),
        (condition("authorizer.serviceAccount('default', 'a').group('').resource('pods').check('get').allowed()"), 201),
        (with(condition("object.missing == 1"), json!({"failurePolicy": "Ignore"})), 201),
    ] {
        configure(&fixture, &server, "validating", &[("/deny", changes.clone())]).await;
        let response = fixture.client("POST", &format!("{CONFIG_MAPS}?dryRun=All"), &config_map("a")).await;
        let calls = server.take_requests().len();
        assert_eq!((response.code, calls), (code, usize::from(code == 403)), "{changes}: {}", response.body);
    }
}

#[tokio::test]
async fn mutations_run_in_order_and_are_reinvoked_once() {
    let (fixture, server) = start().await;
    let again = json!({"reinvocationPolicy": "IfNeeded"});
    configure(&fixture, &server, "mutating", &[("/a", again.clone()), ("/b", json!({}))]).await;
    assert_eq!(fixture.client("POST", CONFIG_MAPS, &config_map("a")).await.text("data.log"), "aba");
    configure(&fixture, &server, "mutating", &[("/b", json!({})), ("/c", again)]).await;
    let path = format!("{CONFIG_MAPS}/a");
    assert_eq!(fixture.client("PATCH", &path, &json!({})).await.text("data.log"), "ababc");
    assert_fails(&fixture.client("DELETE", &path, &Value::Null).await, 500, "attempted to modify the object");

    configure(&fixture, &server, "mutating", &[("/rename", json!({}))]).await;
    assert_eq!(fixture.client("POST", CONFIG_MAPS, &config_map("b")).await.text("metadata.name"), "renamed");
    assert_eq!(fixture.client("PATCH", &path, &json!({})).await.code, 400);
    configure(&fixture, &server, "mutating", &[("/move", json!({}))]).await;
    assert_fails(&fixture.client("POST", CONFIG_MAPS, &config_map("c")).await, 400, "does not match the namespace");
}

#[tokio::test]
async fn a_webhook_on_the_scale_subresource_sees_a_scale() {
    let (fixture, server) = start().await;
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": template});
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    fixture.create(deployments, json!({"metadata": {"name": "d"}, "spec": spec})).await;
    configure(&fixture, &server, "mutating", &[("/seven", json!({"rules": [(rule("deployments/scale"))]}))]).await;
    let scale = fixture.client("PATCH", &format!("{deployments}/d/scale"), &json!({"spec": {"replicas": 2}})).await;
    assert_eq!(scale.body.at(&["spec", "replicas"]), Some(&json!(7)), "{}", scale.body);
    let kinds: Vec<_> = server.take_requests().iter().map(|request| request.get("kind").cloned()).collect();
    assert_eq!(kinds, [Some(json!({"group": "autoscaling", "version": "v1", "kind": "Scale"}))]);
}

#[tokio::test]
async fn failed_calls_follow_the_failure_policy() {
    let (fixture, server) = start().await;
    let stranger = WebhookServer::start(review).await;
    let dry_run = format!("{CONFIG_MAPS}?dryRun=All");
    for (path, changes, message) in [
        ("/hang", json!({"timeoutSeconds": 1}), "context deadline exceeded"),
        ("/huge", json!({}), "the response is larger than"),
        ("/redirect", json!({}), "the webhook responded with 307"),
        ("/wrong-uid", json!({}), "received invalid webhook response: expected response.uid="),
        ("/a", json!({}), "validating webhook may not return response.patch"),
        (
            "/allow",
            json!({"clientConfig": {"caBundle": (stranger.ca_bundle.as_str())}}),
            "tls: invalid peer certificate",
        ),
    ] {
        configure(&fixture, &server, "validating", &[(path, changes)]).await;
        assert_fails(&fixture.client("POST", &dry_run, &config_map("a")).await, 500, message);
    }
    configure(&fixture, &server, "validating", &[("/redirect", json!({"failurePolicy": "Ignore"}))]).await;
    assert_eq!(fixture.client("POST", &dry_run, &config_map("a")).await.code, 201);
}

#[tokio::test]
async fn a_shutdown_does_not_skip_a_webhook_that_fails_open() {
    let (fixture, server) = start().await;
    configure(&fixture, &server, "validating", &[("/hang", json!({"failurePolicy": "Ignore"}))]).await;
    let object = config_map("a");
    let shutdown = async {
        while server.take_requests().is_empty() {
            tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        }
        fixture.server.stopping().cancel();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        response = fixture.client("POST", CONFIG_MAPS, &object) => {
            assert_fails(&response, 503, "the server is stopping");
        }
        () = shutdown => {}
    }
}

#[tokio::test]
async fn deleting_a_collection_has_one_deadline() {
    let (fixture, server) = start().await;
    for name in ["a", "b", "c"] {
        fixture.create(CONFIG_MAPS, config_map(name)).await;
    }
    configure(&fixture, &server, "validating", &[("/hang", json!({"failurePolicy": "Ignore"}))]).await;
    // The first call exceeds the webhook's 30 seconds. The deadline passes while the second one still has time.
    let clock = async {
        for seconds in [45, 16] {
            while server.take_requests().is_empty() {
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
            tokio::time::pause();
            tokio::time::advance(std::time::Duration::from_secs(seconds)).await;
            tokio::time::resume();
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        response = fixture.client("DELETE", CONFIG_MAPS, &Value::Null) => {
            assert_fails(&response, 504, "the collection was not deleted within 60s");
        }
        () = clock => {}
    }
    for (name, code) in [("a", 404), ("b", 200), ("c", 200)] {
        assert_eq!(fixture.get(&format!("{CONFIG_MAPS}/{name}")).await.code, code, "{name}");
    }
}

#[tokio::test]
async fn the_path_of_a_url_is_cleaned() {
    let (fixture, server) = start().await;
    configure(&fixture, &server, "validating", &[("//a/.././deny/", json!({"name": "deny.example.com"}))]).await;
    assert_eq!(fixture.client("POST", CONFIG_MAPS, &config_map("a")).await.code, 403);
}

#[tokio::test]
async fn loopback_needs_the_flag() {
    let (fixture, server) = (Fixture::new().await, WebhookServer::start(review).await);
    configure(&fixture, &server, "validating", &[("/allow", json!({}))]).await;
    let response = fixture.client("POST", CONFIG_MAPS, &config_map("a")).await;
    assert_fails(&response, 500, "--allow-webhook-address 127.0.0.1/32");
    assert!(server.take_requests().is_empty());
}

#[tokio::test]
async fn a_service_resolves_through_its_endpoint_slices() {
    let (fixture, server) = start().await;
    let reference = json!({"url": null, "service": {"namespace": "default", "name": "hooks", "path": "/deny"}});
    configure(&fixture, &server, "validating", &[("/deny", json!({"clientConfig": reference}))]).await;
    let object = config_map("a");
    assert_fails(&fixture.client("POST", CONFIG_MAPS, &object).await, 500, "service \"hooks\" not found");
    let service = json!({"metadata": {"name": "hooks"}, "spec": {"ports": [{"name": "https", "port": 443}]}});
    fixture.create("/api/v1/namespaces/default/services", service).await;
    assert_fails(&fixture.client("POST", CONFIG_MAPS, &object).await, 500, "no endpoints available for service");

    // The API rejects loopback endpoints, so the slice goes directly into the store.
    let slice = json!({
        "metadata": {"name": "s", "namespace": "default", "uid": "u", "labels": {"kubernetes.io/service-name": "hooks"}},
        "ports": [{"name": "https", "port": (i64::from(server.port))}], "endpoints": [{"addresses": ["127.0.0.1"]}]
    });
    let resource = Resource::new("endpointslices", "discovery.k8s.io");
    let key = Key { tenant: Tenant::platform(), resource, namespace: "default".into(), name: "s".into() };
    let body = slice.as_object().and_then(Encoded::of).expect("an object");
    fixture.store.commit(Write::Put { key, expect: Expect::Absent, body }).await.expect("stored");
    assert_fails(&fixture.client("POST", CONFIG_MAPS, &object).await, 403, "denied the request: no");
}

#[tokio::test]
async fn a_response_counts_toward_the_callers_share() {
    let (fixture, server) = start().await;
    let limits = ShareLimits { memory: Some(64 << 20), ..ShareLimits::default() };
    fixture.server.set_share_limits(limits);
    fixture.tenant("a").await;
    let configurations = format!("/clusters/a{GROUP}/mutatingwebhookconfigurations");
    for (path, code) in [("/dense", 429), ("/dense-patch", 429), ("/x", 201)] {
        let webhook = json!({"name": "hook.example.com", "clientConfig": (server.client_config(path)),
            "rules": [(rule("configmaps"))], "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "failurePolicy": "Ignore"});
        fixture.delete(&configurations).await;
        fixture.create(&configurations, json!({"metadata": {"name": "c"}, "webhooks": [webhook]})).await;
        let response = fixture.client("POST", &format!("/clusters/a{CONFIG_MAPS}"), &config_map("m")).await;
        assert_eq!(response.code, code, "{path}: {}", response.body);
    }
}
