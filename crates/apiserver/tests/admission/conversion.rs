//! Conversion webhooks. A Widget has `spec.size` in `v1`, and the same number as `spec.length` in `v2`.

use allotment_machinery::json;
use allotment_machinery::json::Value;

use super::server::WebhookServer;
use super::{GROUP, assert_fails, rule, with};
use crate::fixture::{Fixture, JsonResponse, next};

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const V1: &str = "/apis/example.com/v1/widgets";
const V2: &str = "/apis/example.com/v2/widgets";

pub(super) fn convert(path: &str, request: &Value) -> Value {
    if path == "/broken" {
        return json!({"result": {"status": "Failure", "message": "out of order"}});
    }
    let version = request.get("desiredAPIVersion").and_then(Value::as_str).expect("a version");
    let (from, to) = if version.ends_with("v2") { ("size", "length") } else { ("length", "size") };
    let objects = request.get("objects").and_then(Value::as_array).expect("objects").iter().map(|object| {
        let value = object.at(&["spec", from]).cloned().unwrap_or_default();
        with(object.clone(), json!({"apiVersion": version, "spec": {from: null, to: value}}))
    });
    json!({"result": {"status": "Success"}, "convertedObjects": (objects.collect::<Vec<_>>())})
}

pub(super) fn version(name: &str, field: &str, storage: bool) -> Value {
    let spec = json!({"type": "object", "properties": {field: {"type": "integer"}, "color": {"type": "string"}}});
    json!({
        "name": name, "served": true, "storage": storage, "selectableFields": [{"jsonPath": (format!(".spec.{field}"))}],
        "schema": {"openAPIV3Schema": {
            "type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": {"spec": spec}
        }}
    })
}

fn widget(version: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": (format!("example.com/{version}")), "kind": "Widget", "metadata": {"name": name}, "spec": spec})
}

/// Creates the Widget `old` while the CRD has only `v1`. Then adds the webhook, and `v2` as the storage version.
async fn upgraded() -> (Fixture, WebhookServer) {
    let (fixture, server) = single_version().await;
    set_webhook(&fixture, &server, "/convert").await;
    fixture.wait_for(V2, |response| response.code == 200).await;
    (fixture, server)
}

async fn single_version() -> (Fixture, WebhookServer) {
    let (fixture, server) = (Fixture::new().await, WebhookServer::start(convert).await);
    fixture.server.set_webhook_allowed_addresses(vec!["127.0.0.1".parse().expect("a range")]);
    let spec = json!({
        "group": "example.com", "scope": "Cluster", "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [(version("v1", "size", true))]
    });
    fixture.create(CRDS, json!({"metadata": {"name": "widgets.example.com"}, "spec": spec})).await;
    fixture.wait_for(V1, |response| response.code == 200).await;
    fixture.create(V1, widget("v1", "old", json!({"size": 1}))).await;
    (fixture, server)
}

async fn set_webhook(fixture: &Fixture, server: &WebhookServer, path: &str) {
    let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": (server.client_config(path))});
    let spec = json!({
        "versions": [(version("v1", "size", false)), (version("v2", "length", true))],
        "conversion": {"strategy": "Webhook", "webhook": webhook}
    });
    let response = fixture.patch(&format!("{CRDS}/widgets.example.com"), &json!({"spec": spec})).await;
    assert_eq!(response.code, 200, "{}", response.body);
}

#[track_caller]
fn assert_spec(response: &JsonResponse, spec: Value) {
    assert_eq!(response.body.get("spec"), Some(&spec), "{}", response.body);
    assert!(!response.body.to_string().contains("storedVersion"), "{}", response.body);
}

async fn specs(fixture: &Fixture, path: &str) -> Value {
    let list = fixture.get(path).await.body;
    assert!(!list.to_string().contains("storedVersion"), "{list}");
    let items = list.get("items").and_then(Value::as_array).unwrap_or_else(|| panic!("not a list: {list}"));
    items.iter().filter_map(|item| item.get("spec").cloned()).collect::<Vec<_>>().into()
}

#[tokio::test]
async fn reads_and_writes_convert_from_the_version_of_each_object() {
    let (fixture, server) = upgraded().await;
    assert_spec(&fixture.create(V1, widget("v1", "new", json!({"size": 2}))).await, json!({"size": 2}));
    server.take_requests();
    assert_spec(&fixture.get(&format!("{V2}/new")).await, json!({"length": 2}));
    assert_spec(&fixture.get(&format!("{V1}/old")).await, json!({"size": 1}));
    assert!(server.take_requests().is_empty(), "both objects are stored in the requested version");
    assert_eq!(specs(&fixture, V1).await, json!([{"size": 2}, {"size": 1}]));
    assert_eq!(specs(&fixture, V2).await, json!([{"length": 2}, {"length": 1}]));
    assert_eq!(specs(&fixture, &format!("{V1}?fieldSelector=spec.size%3D2")).await, json!([{"size": 2}]));

    let mut watch = fixture.watch(&format!("{V1}?watch=1&fieldSelector=metadata.name%3Dnew")).await;
    assert_spec(&fixture.patch(&format!("{V1}/new"), &json!({"spec": {"size": 3}})).await, json!({"size": 3}));
    for size in [2_i64, 3] {
        let event = next(&mut watch).await.expect("an event");
        assert_eq!(event.at(&["object", "spec"]), Some(&json!({"size": size})), "{event}");
    }
}

#[tokio::test]
async fn a_watch_from_before_the_webhook_ends_instead_of_misreading_objects() {
    let (fixture, server) = single_version().await;
    let mut watch = fixture.watch(&format!("{V1}?watch=1")).await;
    assert!(next(&mut watch).await.is_some(), "the existing object");
    set_webhook(&fixture, &server, "/convert").await;
    fixture.wait_for(V2, |response| response.code == 200).await;
    fixture.create(V2, widget("v2", "new", json!({"length": 2}))).await;
    assert_eq!(next(&mut watch).await, None);
}

#[tokio::test]
async fn the_first_stored_version_stays_until_its_objects_are_rewritten() {
    let (fixture, _server) = upgraded().await;
    let (status, old) = (format!("{CRDS}/widgets.example.com/status"), format!("{V2}/old"));
    let migrated = json!({"status": {"storedVersions": ["v2"]}});
    assert_fails(&fixture.patch(&status, &migrated).await, 422, "must start with v1");
    assert_spec(&fixture.patch(&old, &json!({})).await, json!({"length": 1}));
    assert_eq!(fixture.patch(&status, &migrated).await.code, 200);
    assert_spec(&fixture.get(&old).await, json!({"length": 1}));
}

#[tokio::test]
async fn apply_tracks_fields_across_versions() {
    let (fixture, _server) = upgraded().await;
    let (first, second) = (format!("{V1}/a?fieldManager=first"), format!("{V2}/a?fieldManager=second"));
    assert_eq!(fixture.client("PATCH", &first, &widget("v1", "a", json!({"size": 1}))).await.code, 201);
    let conflict = fixture.client("PATCH", &second, &widget("v2", "a", json!({"length": 2}))).await;
    assert_fails(&conflict, 409, "conflict with \"first\": .spec.size");
    let both = fixture.client("PATCH", &second, &widget("v2", "a", json!({"color": "red"}))).await;
    assert_spec(&both, json!({"length": 1, "color": "red"}));
    let first_in_v2 = format!("{V2}/a?fieldManager=first");
    assert_spec(&fixture.client("PATCH", &first_in_v2, &widget("v2", "a", json!({}))).await, json!({"color": "red"}));
}

#[tokio::test]
async fn a_policy_sees_the_equivalent_version_that_it_names() {
    let (fixture, _server) = upgraded().await;
    let spec = json!({
        "matchConstraints": {"resourceRules": [(with(rule("widgets"), json!({"apiVersions": ["v2"]})))]},
        "validations": [{"expression": "object.spec.length < 5 || request.requestKind.version != 'v1'"}]
    });
    fixture
        .create(&format!("{GROUP}/validatingadmissionpolicies"), json!({"metadata": {"name": "p"}, "spec": spec}))
        .await;
    let binding = json!({"metadata": {"name": "b"}, "spec": {"policyName": "p", "validationActions": ["Deny"]}});
    fixture.create(&format!("{GROUP}/validatingadmissionpolicybindings"), binding).await;
    assert_fails(&fixture.client("POST", V1, &widget("v1", "a", json!({"size": 5}))).await, 422, "failed expression");
    assert_eq!(fixture.client("POST", V1, &widget("v1", "a", json!({"size": 4}))).await.code, 201);
}

#[tokio::test]
async fn a_broken_webhook_blocks_only_conversions() {
    let (fixture, server) = upgraded().await;
    fixture.create(V1, widget("v1", "new", json!({"size": 2}))).await;
    set_webhook(&fixture, &server, "/broken").await;
    fixture.wait_for(V2, |response| response.code == 500).await;
    assert_fails(
        &fixture.get(V2).await,
        500,
        "conversion webhook for example.com/v1, Kind=Widget failed: out of order",
    );
    assert_spec(&fixture.patch(&format!("{V2}/new"), &json!({"spec": {"length": 3}})).await, json!({"length": 3}));
    let crd = format!("{CRDS}/widgets.example.com");
    fixture.delete(&crd).await;
    fixture.wait_for(&crd, |response| response.code == 404).await;
}

#[tokio::test]
async fn a_client_cannot_set_the_stored_version() {
    let (fixture, server) = single_version().await;
    let forged = |name: &str| with(widget("v1", name, json!({"size": 1})), json!({"$storedVersion": "v9"}));
    for (method, path, name) in [
        ("POST", V1.to_owned(), "created"),
        ("PATCH", format!("{V1}/applied?fieldManager=test"), "applied"),
        ("PATCH", format!("{V1}/old"), "old"),
    ] {
        let response = fixture.client(method, &path, &forged(name)).await;
        assert!(response.code < 300 && response.body.get("$storedVersion").is_none(), "{}", response.body);
    }
    set_webhook(&fixture, &server, "/convert").await;
    fixture.wait_for(V2, |response| response.code != 404).await;
    for name in ["created", "applied", "old"] {
        let response = fixture.get(&format!("{V2}/{name}")).await;
        assert_eq!(response.body.get("spec"), Some(&json!({"length": 1})), "{}", response.body);
    }
}
