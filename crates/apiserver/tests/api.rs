//! In-process API tests on an in-memory store, for behavior that the golden recordings do not cover. Individual rules
//! have unit tests next to their code.

mod admission;
mod api_services;
mod audit;
mod authorization;
mod background;
mod certificates;
mod conformance;
mod cpu;
mod disk;
mod evictions;
mod extremes;
mod fixture;
mod flow_control;
mod hostile;
mod kinds;
mod metrics;
mod oidc;
mod openapi;
mod pods;
mod quota;
mod resource_quota;
mod rules;
mod shares;
mod streams;
mod tenants;
mod tokens;
mod versions;
mod workloads;

use std::io::Read as _;
use std::time::Duration;

use allotment_apiserver::service::ConnectionTenant;
use allotment_machinery::json;
use allotment_machinery::json::{Number, Value, parse};
use allotment_store::conformance::noise;
use allotment_store::{Faults, Store as _, Tenant};
use fixture::{Fixture, JsonResponse};
use http_body_util::BodyExt as _;

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

fn config_map(name: &str, text: &str) -> Value {
    json!({"metadata": {"name": name}, "data": {"text": text}})
}

fn names(list: &Value) -> Vec<String> {
    let items = list.get("items").and_then(Value::as_array).unwrap_or_default();
    items.iter().filter_map(|item| item.at(&["metadata", "name"])?.as_str().map(str::to_owned)).collect()
}

#[tokio::test]
async fn pagination_is_consistent_until_compaction() {
    let fixture = Fixture::new().await;
    for name in ["a", "b", "c"] {
        fixture.create(CONFIG_MAPS, config_map(name, "")).await;
    }
    let first = fixture.get(&format!("{CONFIG_MAPS}?limit=2")).await;
    assert_eq!(names(&first.body), ["a", "b"]);
    let token = first.text("metadata.continue");
    fixture.delete(&format!("{CONFIG_MAPS}/c")).await;
    let second = fixture.get(&format!("{CONFIG_MAPS}?limit=2&continue={token}")).await;
    assert!(names(&second.body).contains(&"c".to_owned()), "the second page uses the first page's revision");

    fixture.store.compact(fixture.revision().await);
    let expired = fixture.get(&format!("{CONFIG_MAPS}?limit=2&continue={token}")).await;
    assert_eq!((expired.code, expired.text("reason").as_str()), (410, "Expired"));
    let token = expired.text("metadata.continue");
    let rest = fixture.get(&format!("{CONFIG_MAPS}?continue={token}")).await;
    assert!(!names(&rest.body).contains(&"c".to_owned()), "the newest state has no c");
    assert_eq!(fixture.get(&format!("{CONFIG_MAPS}?continue=nonsense")).await.code, 400);
}

#[tokio::test]
async fn watch_from_compacted_revision_gets_error_event() {
    let fixture = Fixture::new().await;
    let created = fixture.create(CONFIG_MAPS, config_map("a", "")).await;
    fixture.create(CONFIG_MAPS, config_map("b", "")).await;
    fixture.store.compact(fixture.revision().await);
    let from = created.text("metadata.resourceVersion").parse::<u64>().expect("a revision") - 1;
    let mut watch = fixture.watch(&format!("{CONFIG_MAPS}?watch=1&resourceVersion={from}")).await;
    let frame = fixture::next(&mut watch).await.expect("a frame");
    assert_eq!(frame.at(&["type"]), Some(&Value::from("ERROR")));
    assert_eq!(frame.at(&["object", "code"]).and_then(Value::as_i64), Some(410));
    assert!(fixture::next(&mut watch).await.is_none(), "the watch ends");
}

#[tokio::test]
async fn recovers_from_lost_store_response() {
    let fixture = Fixture::new().await;
    fixture.store.set_faults(Faults { lost_replies: 1000, ..Faults::default() });
    let created = fixture.create(CONFIG_MAPS, config_map("a", "1")).await;
    let version = created.text("metadata.resourceVersion");
    let mut changed = config_map("a", "2");
    changed.get_mut("metadata").and_then(Value::as_object_mut).expect("metadata").insert("resourceVersion", version);
    let updated = fixture.send("PUT", &format!("{CONFIG_MAPS}/a"), &changed).await;
    assert_eq!((updated.code, updated.text("data.text").as_str()), (200, "2"));
    assert_eq!(fixture.delete(&format!("{CONFIG_MAPS}/a")).await.code, 200);
    // A request that never reached the store must fail.
    fixture.store.set_faults(Faults { lost_requests: 1000, ..Faults::default() });
    assert_eq!(fixture.send("POST", CONFIG_MAPS, &config_map("b", "")).await.code, 504);
}

#[tokio::test(start_paused = true)]
async fn write_with_unknown_outcome_reserves_its_address_only_briefly_and_against_other_services() {
    let fixture = Fixture::new().await;
    let create = async |name: &str, address: &str| {
        let spec = json!({"clusterIP": address, "ports": [{"port": 80_i64}]});
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec});
        fixture.send("POST", "/api/v1/namespaces/default/services", &service).await.code
    };
    fixture.store.set_faults(Faults { lost_requests: 1000, ..Faults::default() });
    assert_eq!((create("retried", "10.0.0.8").await, create("abandoned", "10.0.0.9").await), (504, 504));
    fixture.store.set_faults(Faults::default());
    assert_eq!((create("retried", "10.0.0.8").await, create("other", "10.0.0.9").await), (201, 422));
    tokio::time::sleep(Duration::from_secs(180)).await;
    assert_eq!(create("other", "10.0.0.9").await, 201);
}

#[tokio::test]
async fn dropped_caller_does_not_cancel_write() {
    let fixture = Fixture::new().await;
    fixture.store.set_faults(Faults { delay: Duration::from_millis(300), ..Faults::default() });
    let object = config_map("a", "");
    let pending = fixture.send("POST", CONFIG_MAPS, &object);
    assert!(tokio::time::timeout(Duration::from_millis(1), pending).await.is_err(), "the write takes longer");
    fixture.store.set_faults(Faults::default());
    fixture.wait_for(&format!("{CONFIG_MAPS}/a"), |response| response.code == 200).await;
}

#[tokio::test]
async fn tenants_are_isolated() {
    let fixture = Fixture::new().await;
    fixture.tenant("one").await;
    fixture.tenant("two").await;
    let config_maps_in = |tenant: &str| format!("/clusters/{tenant}{CONFIG_MAPS}");
    fixture.create(&config_maps_in("one"), config_map("a", "one")).await;
    fixture.create(&config_maps_in("two"), config_map("a", "two")).await;
    for tenant in ["one", "two"] {
        assert_eq!(fixture.get(&format!("{}/a", config_maps_in(tenant))).await.text("data.text"), tenant);
    }
    assert_eq!(fixture.get(&format!("{CONFIG_MAPS}/a")).await.code, 404);
    assert_eq!(fixture.get(&config_maps_in("three")).await.code, 404);
    assert_eq!(fixture.get(&config_maps_in("platform")).await.code, 404, "the platform's key space has no prefix");
    fixture.server.remove_tenant(&Tenant::logical("one")).await.expect("removed");
    assert_eq!(fixture.get(&config_maps_in("one")).await.code, 404);
    assert_eq!(fixture.get(&format!("{}/a", config_maps_in("two"))).await.code, 200);
}

/// A caller with a stale view would otherwise create an orphaned key space.
#[tokio::test]
async fn removed_tenant_cannot_be_recreated() {
    let fixture = Fixture::new().await;
    fixture.tenant("one").await;
    fixture.server.remove_tenant(&Tenant::logical("one")).await.expect("removed");
    let error = fixture.ensure(Tenant::logical("one")).await.expect_err("the tenant was removed");
    assert_eq!(error.message, "tenant one was removed");
    assert_eq!(fixture.store.tenants().await.expect("the tenants"), [Tenant::platform()]);
}

/// Clients and controllers write to a tenant while it is removed, with different timing in each round. Dropping the key
/// space must be the last write.
#[tokio::test(start_paused = true)]
async fn no_writes_after_tenant_removal() {
    let fixture = Fixture::new().await;
    fixture.store.set_faults(Faults { delay: Duration::from_millis(20), ..Faults::default() });
    // Let the controllers create the platform's default objects.
    tokio::time::sleep(Duration::from_secs(1)).await;
    for round in 0..40 {
        let id = format!("t{round}");
        fixture.tenant(&id).await;
        let object = |name: usize| json!({"metadata": {"name": (format!("n{name}"))}});
        let source_role = |name: usize| {
            let labels = json!({"rbac.authorization.k8s.io/aggregate-to-view": "true"});
            let rule = json!({"apiGroups": [""], "resources": [(format!("n{name}"))], "verbs": ["get"]});
            json!({"metadata": {"name": (format!("n{name}")), "labels": labels}, "rules": [rule]})
        };
        let namespaces = format!("/clusters/{id}/api/v1/namespaces");
        let roles = format!("/clusters/{id}/apis/rbac.authorization.k8s.io/v1/clusterroles");
        let writes = (0..8).flat_map(|name| [(&namespaces, object(name)), (&roles, source_role(name))]);
        let writes = futures::future::join_all(
            writes.map(async |(path, object)| fixture.send("POST", path, &object).await.code),
        );
        let removal = async {
            tokio::time::sleep(Duration::from_millis(5 * round)).await;
            fixture.server.remove_tenant(&Tenant::logical(&id)).await.expect("removed");
            fixture.revision().await
        };
        let (codes, dropped) = futures::future::join(writes, removal).await;
        assert!(codes.iter().all(|code| [201, 404].contains(code)), "{codes:?}");
        // Allow time for any late write.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let tenants = fixture.store.tenants().await.expect("the tenants");
        assert_eq!(tenants, [Tenant::platform()], "after {round} rounds");
        assert_eq!(fixture.revision().await, dropped, "after {round} rounds");
    }
}

#[tokio::test]
async fn bound_connection_cannot_reach_other_tenants() {
    let fixture = Fixture::new().await;
    fixture.tenant("one").await;
    fixture.tenant("two").await;
    let bound = |path: &str| {
        let mut request = fixture.request("GET", path, &Value::Null);
        request.extensions_mut().insert(ConnectionTenant(Tenant::logical("one")));
        request
    };
    assert_eq!(fixture.execute(bound(CONFIG_MAPS)).await.code, 200);
    assert_eq!(fixture.execute(bound(&format!("/clusters/one{CONFIG_MAPS}"))).await.code, 200);
    assert_eq!(fixture.execute(bound(&format!("/clusters/two{CONFIG_MAPS}"))).await.code, 404);
}

#[tokio::test]
async fn compresses_large_responses_on_request() {
    let fixture = Fixture::new().await;
    fixture.create(CONFIG_MAPS, config_map("big", &"x".repeat(200_000))).await;
    let mut request = fixture.request("GET", &format!("{CONFIG_MAPS}/big"), &Value::Null);
    request.headers_mut().insert("accept-encoding", "gzip".parse().expect("a value"));
    let response = fixture.raw(request).await;
    assert_eq!(response.headers().get("content-encoding").map(|value| value.as_bytes()), Some(&b"gzip"[..]));
    let compressed = response.into_body().collect().await.expect("infallible").to_bytes();
    let mut plain = Vec::new();
    flate2::read::GzDecoder::new(&*compressed).read_to_end(&mut plain).expect("is gzip");
    assert_eq!(parse(&plain).expect("JSON").at(&["metadata", "name"]), Some(&Value::from("big")));
    let small = fixture.request("GET", CONFIG_MAPS, &Value::Null);
    assert!(fixture.raw(small).await.headers().get("content-encoding").is_none());
}

#[tokio::test]
async fn discovery_honors_etag() {
    let fixture = Fixture::new().await;
    let discover = |etag: Option<&str>| {
        let mut request = fixture.request("GET", "/apis", &Value::Null);
        let accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
        request.headers_mut().insert("accept", accept.parse().expect("a value"));
        if let Some(etag) = etag {
            request.headers_mut().insert("if-none-match", etag.parse().expect("a value"));
        }
        request
    };
    let first = fixture.raw(discover(None)).await;
    let etag = first.headers().get("etag").and_then(|value| value.to_str().ok()).expect("an ETag").to_owned();
    let second = fixture.raw(discover(Some(&etag))).await;
    assert_eq!(second.status(), 304);
    assert!(second.into_body().collect().await.expect("infallible").to_bytes().is_empty(), "304 has no body");
}

#[tokio::test]
async fn malformed_bodies_return_a_status() {
    let fixture = Fixture::new().await;
    let deep = "[".repeat(10_000);
    let huge = format!("{{\"a\":\"{}\"}}", "x".repeat(4 << 20));
    for (media, body, code) in [
        ("application/json", "{".to_owned(), 400),
        ("application/json", deep.clone(), 400),
        ("application/json", "[]".to_owned(), 400),
        ("application/json", "null".to_owned(), 422),
        ("application/json", String::new(), 400),
        ("application/json", huge, 413),
        ("application/yaml", "a: [".to_owned(), 400),
        ("application/yaml", deep, 400),
        ("application/yaml", "a: &a [x, *a]".to_owned(), 400),
        ("application/vnd.kubernetes.protobuf", "k8s\0\u{7f}\u{7f}\u{7f}".to_owned(), 400),
        ("application/xml", "<a/>".to_owned(), 415),
    ] {
        let excerpt: String = body.chars().take(20).collect();
        let mut request = fixture.request("POST", CONFIG_MAPS, &Value::Null);
        *request.body_mut() = http_body_util::Full::new(body.into());
        request.headers_mut().insert("content-type", media.parse().expect("a value"));
        let response = fixture.execute(request).await;
        assert_eq!((response.code, response.text("kind").as_str()), (code, "Status"), "{media} {excerpt}");
    }
    assert_eq!(fixture.get("/readyz").await.code, 200);
}

#[tokio::test]
async fn crd_is_served_from_creation_until_deletion() {
    let fixture = Fixture::new().await;
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    fixture.create(crds, crd("things", "Thing")).await;
    let things = "/apis/example.com/v1/namespaces/default/things";
    let fraction = Value::Number(Number::parse("1.5").expect("a number"));
    let thing =
        json!({"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "a"}, "spec": {"x": (fraction)}});
    let created = fixture.create(things, thing).await;
    assert_eq!(
        created.body.at(&["spec", "x"]).map(ToString::to_string).as_deref(),
        Some("1.5"),
        "a fraction is preserved"
    );
    fixture.delete(&format!("{crds}/things.example.com")).await;
    fixture.wait_for(&format!("{crds}/things.example.com"), |response| response.code == 404).await;
    fixture.wait_for(things, |response| response.code == 404).await;
}

#[tokio::test]
async fn terminating_crd_rejects_creates_and_waits_for_instances() {
    let fixture = Fixture::new().await;
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    fixture.create(crds, crd("things", "Thing")).await;
    let things = "/apis/example.com/v1/namespaces/default/things";
    let thing = |name: &str, finalizers: Value| {
        json!({
            "apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": name, "finalizers": finalizers}
        })
    };
    fixture.create(things, thing("held", json!(["example.com/held"]))).await;
    fixture.delete(&format!("{crds}/things.example.com")).await;
    let rejected = fixture.send("POST", things, &thing("late", json!([]))).await;
    assert_eq!((rejected.code, rejected.text("reason").as_str()), (403, "Forbidden"), "{}", rejected.body);
    let put = fixture.send("PUT", &format!("{things}/late"), &thing("late", json!([]))).await;
    assert_eq!(put.code, 404, "{}", put.body);
    fixture
        .wait_for(&format!("{crds}/things.example.com"), |response| {
            response.body.to_string().contains("InstanceDeletionInProgress")
        })
        .await;
    // Updates must still work, or finalizers could never be removed.
    let released = fixture.patch(&format!("{things}/held"), &json!({"metadata": {"finalizers": (Value::Null)}})).await;
    assert_eq!(released.code, 200, "{}", released.body);
    fixture.wait_for(&format!("{crds}/things.example.com"), |response| response.code == 404).await;
    fixture.create(crds, crd("things", "Thing")).await;
    assert_eq!(names(&fixture.get(things).await.body), Vec::<String>::new(), "no object may outlive its CRD");
}

#[tokio::test]
async fn released_crd_names_go_to_the_conflicting_crd() {
    let fixture = Fixture::new().await;
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    // A CRD holds its names even if no version is served.
    let text = crd("things", "Thing").to_string().replace("\"served\":true", "\"served\":false");
    let first = parse(text.as_bytes()).expect("JSON");
    fixture.create(crds, first).await;
    fixture.create(crds, crd("others", "Thing")).await;
    let waiting = fixture.get(&format!("{crds}/others.example.com")).await;
    let reasons = waiting.body.at(&["status", "conditions"]).map(ToString::to_string).unwrap_or_default();
    assert!(reasons.contains("KindConflict") && reasons.contains("NotAccepted"), "{reasons}");
    assert_eq!(fixture.get("/apis/example.com/v1/others").await.code, 404);
    fixture.delete(&format!("{crds}/things.example.com")).await;
    fixture.wait_for("/apis/example.com/v1/others", |response| response.code == 200).await;
}

#[tokio::test]
async fn only_one_concurrent_crd_gets_a_name() {
    let fixture = Fixture::new().await;
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    let creates = (0..8).map(|number| fixture.create(crds, crd(&format!("things{number}"), "Thing")));
    futures::future::join_all(creates).await;
    let list = fixture.get(crds).await.body;
    let items = list.get("items").and_then(Value::as_array).unwrap_or_default();
    let accepted = items.iter().filter(|item| item.to_string().contains("InitialNamesAccepted")).count();
    assert_eq!((items.len(), accepted), (8, 1), "{list}");
}

#[tokio::test]
async fn drops_managed_fields_from_oversized_object() {
    let fixture = Fixture::new().await;
    // Each key appears twice: in the data and in managedFields.
    let data = (0..5_000).map(|number| (format!("{number:0>200}"), Value::from(""))).collect();
    let large = json!({"metadata": {"name": "large"}, "data": (Value::Object(data))});
    let created = fixture.create(CONFIG_MAPS, large).await;
    assert_eq!(created.body.at(&["metadata", "managedFields"]), None);
    let small = config_map("small", "");
    fixture.create(CONFIG_MAPS, small).await;
    let data = (0..5_000).map(|number| (format!("{number:0>200}"), Value::from(""))).collect();
    let changed = fixture.patch(&format!("{CONFIG_MAPS}/small"), &json!({"data": (Value::Object(data))})).await;
    assert_eq!((changed.code, changed.body.at(&["metadata", "managedFields"])), (200, None));
}

#[tokio::test]
async fn watch_list_from_future_revision_gets_error_event() {
    let fixture = Fixture::new().await;
    let future = fixture.revision().await.0 + 1_000;
    let query = format!("watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&resourceVersion={future}");
    let mut watch = fixture.watch(&format!("{CONFIG_MAPS}?{query}&allowWatchBookmarks=true")).await;
    let frame = fixture::next(&mut watch).await.expect("a frame");
    assert_eq!(frame.at(&["type"]), Some(&Value::from("ERROR")));
    assert_eq!(frame.at(&["object", "code"]).and_then(Value::as_i64), Some(504));
    assert!(fixture::next(&mut watch).await.is_none(), "the watch ends");
}

#[tokio::test(start_paused = true)]
async fn quiet_watch_gets_a_current_bookmark_before_its_timeout() {
    let fixture = Fixture::new().await;
    let query = format!("watch=1&allowWatchBookmarks=true&resourceVersion={}", fixture.revision().await.0);
    let mut watch = fixture.watch(&format!("/api/v1/secrets?{query}&timeoutSeconds=3")).await;
    fixture.create(CONFIG_MAPS, config_map("other", "")).await;
    let frame = fixture::next(&mut watch).await.expect("a frame");
    assert_eq!(frame.at(&["type"]), Some(&Value::from("BOOKMARK")));
    let current = fixture.revision().await.0.to_string();
    assert_eq!(frame.at(&["object", "metadata", "resourceVersion"]), Some(&Value::from(current.as_str())));
    assert!(fixture::next(&mut watch).await.is_none(), "the watch ends");
}

#[tokio::test]
async fn continue_token_is_bound_to_its_tenant() {
    let fixture = Fixture::new().await;
    fixture.tenant("one").await;
    fixture.tenant("two").await;
    let config_maps_in = |tenant: &str| format!("/clusters/{tenant}{CONFIG_MAPS}");
    for tenant in ["one", "two"] {
        for name in ["a", "b", "c"] {
            fixture.create(&config_maps_in(tenant), config_map(name, "")).await;
        }
    }
    let token = fixture.get(&format!("{}?limit=1", config_maps_in("one"))).await.text("metadata.continue");
    for (path, code) in [(config_maps_in("one"), 200), (config_maps_in("two"), 400), (CONFIG_MAPS.to_owned(), 400)] {
        assert_eq!(fixture.get(&format!("{path}?limit=1&continue={token}")).await.code, code, "{path}");
    }
}

#[tokio::test]
async fn crd_is_established_by_its_create() {
    let fixture = Fixture::new().await;
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    // The response matches kube-apiserver's, whose controllers have not run yet.
    let unobserved = r#"{"storedVersions":["v1"],"conditions":null,"acceptedNames":{"plural":"","kind":""}}"#;
    let unobserved = parse(unobserved.as_bytes()).expect("JSON");
    let dry = fixture.create(&format!("{crds}?dryRun=All"), crd("things", "Thing")).await;
    let created = fixture.create(crds, crd("things", "Thing")).await;
    for response in [&dry, &created] {
        assert_eq!(response.body.at(&["status"]), Some(&unobserved));
    }
    assert_eq!(fixture.get("/apis/example.com/v1/things").await.code, 200);
    let stored = fixture.get(&format!("{crds}/things.example.com")).await;
    let version = "metadata.resourceVersion";
    assert_eq!(stored.text(version), created.text(version), "the status is set in the same write");
    let conditions = stored.body.at(&["status", "conditions"]).map(ToString::to_string).unwrap_or_default();
    assert!(conditions.contains("Established") && conditions.contains("InitialNamesAccepted"), "{conditions}");
}

/// Builds a CRD for `PLURAL.example.com` that accepts any fields.
fn crd(plural: &str, kind: &str) -> Value {
    json!({
        "metadata": {"name": (format!("{plural}.example.com"))},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
                "type": "object", "x-kubernetes-preserve-unknown-fields": true
            }}}]
        }
    })
}

#[tokio::test]
async fn watch_reports_objects_entering_and_leaving_selector() {
    let fixture = Fixture::new().await;
    let start = fixture.get(CONFIG_MAPS).await.text("metadata.resourceVersion");
    let selector = "labelSelector=color%3Dred";
    let mut watch = fixture.watch(&format!("{CONFIG_MAPS}?watch=1&resourceVersion={start}&{selector}")).await;
    fixture.create(CONFIG_MAPS, config_map("a", "")).await;
    for labels in [json!({"color": "red"}), json!({"color": "blue"})] {
        let patch = json!({"metadata": {"labels": labels}});
        let response: JsonResponse = fixture.patch(&format!("{CONFIG_MAPS}/a"), &patch).await;
        assert_eq!(response.code, 200);
    }
    let mut seen = Vec::new();
    for _ in 0..2 {
        let frame = fixture::next(&mut watch).await.expect("a frame");
        let text = |path: &[&str]| frame.at(path).and_then(Value::as_str).unwrap_or_default().to_owned();
        seen.push((text(&["type"]), text(&["object", "metadata", "labels", "color"])));
    }
    let pair = |kind: &str| (kind.to_owned(), "red".to_owned());
    assert_eq!(seen, [pair("ADDED"), pair("DELETED")]);
}

#[tokio::test]
async fn slow_watcher_expires_without_affecting_others() {
    const UPDATES: usize = 40;
    let fixture = Fixture::new().await;
    fixture.wait_for(&format!("{CONFIG_MAPS}/kube-root-ca.crt"), |response| response.code == 200).await;
    fixture.create(CONFIG_MAPS, config_map("a", "")).await;
    let path = format!("{CONFIG_MAPS}?watch=1&resourceVersion={}", fixture.revision().await);
    let (mut slow, mut quick) = (fixture.watch(&path).await, fixture.watch(&path).await);
    // In total, twice the size of the default history.
    let text = |number: usize| format!("{number} {}", noise(100_000, 1));
    for number in 0..UPDATES {
        fixture.patch(&format!("{CONFIG_MAPS}/a"), &json!({"data": {"text": (text(number))}})).await;
        let event = fixture::next(&mut quick).await.expect("the stream stays open");
        assert_eq!(event.at(&["object", "data", "text"]), Some(&Value::from(text(number))));
    }
    let mut seen = 0;
    let end = loop {
        let event = fixture::next(&mut slow).await.expect("an error before the end");
        match event.at(&["type"]).and_then(Value::as_str) {
            Some("MODIFIED") => seen += 1,
            _ => break event,
        }
    };
    assert_eq!(end.at(&["object", "code"]).and_then(Value::as_i64), Some(410), "{end}");
    assert!(fixture::next(&mut slow).await.is_none(), "the watch ends");
    assert_eq!(seen, 0, "no events are buffered for the slow watcher");
}

#[tokio::test]
async fn serves_compressed_objects_unchanged() {
    let fixture = Fixture::new().await;
    fixture.wait_for(&format!("{CONFIG_MAPS}/kube-root-ca.crt"), |response| response.code == 200).await;
    let from = fixture.revision().await;
    // Highly compressible, half compressible, incompressible, and small.
    let half = noise(30_000, 1);
    let texts = [("a", "x".repeat(300_000)), ("b", half.repeat(2)), ("c", noise(100_000, 2)), ("d", "x".to_owned())];
    for (name, text) in &texts {
        let metadata = json!({"name": (*name), "labels": {"of": "the-test"}});
        let created =
            fixture.create(CONFIG_MAPS, json!({"metadata": metadata, "data": {"text": (text.as_str())}})).await;
        let read = fixture.get(&format!("{CONFIG_MAPS}/{name}")).await;
        assert_eq!(created.body, read.body, "{name}");
        assert_eq!(read.body.at(&["data", "text"]), Some(&Value::from(text.as_str())), "{name}");
        let again = fixture.patch(&format!("{CONFIG_MAPS}/{name}"), &json!({"data": {"text": (text.as_str())}})).await;
        assert_eq!(again.body, read.body, "{name}: nothing changed");
    }
    let text_of = |object: &Value| object.at(&["data", "text"]).and_then(Value::as_str).unwrap_or_default().to_owned();
    let expected: Vec<String> = texts.iter().map(|(_, text)| text.clone()).collect();
    for query in ["labelSelector=of%3Dthe-test", "fieldSelector=metadata.name!%3Dkube-root-ca.crt"] {
        let list = fixture.get(&format!("{CONFIG_MAPS}?{query}")).await;
        let items = list.body.get("items").and_then(Value::as_array).expect("a list");
        assert_eq!(items.iter().map(text_of).collect::<Vec<_>>(), expected, "{query}");
        let mut watch = fixture.watch(&format!("{CONFIG_MAPS}?watch=1&resourceVersion={from}&{query}")).await;
        for text in &expected {
            let event = fixture::next(&mut watch).await.expect("the stream stays open");
            assert_eq!(event.get("object").map(text_of).as_ref(), Some(text), "{query}");
        }
    }
    // When the object stops matching, the watch sends its previous state at the new revision.
    let path =
        format!("{CONFIG_MAPS}?watch=1&resourceVersion={}&labelSelector=of%3Dthe-test", fixture.revision().await);
    let mut watch = fixture.watch(&path).await;
    let small = json!({"metadata": {"labels": {"of": null}}, "data": {"text": "small"}});
    let changed = fixture.patch(&format!("{CONFIG_MAPS}/a"), &small).await.body;
    let event = fixture::next(&mut watch).await.expect("the stream stays open");
    let object = event.get("object").expect("an object");
    assert_eq!((event.at(&["type"]), text_of(object)), (Some(&Value::from("DELETED")), expected[0].clone()));
    let revision = ["metadata", "resourceVersion"];
    assert_eq!(object.at(&revision), changed.at(&revision));
}

#[tokio::test]
async fn watch_batches_ready_events_in_one_frame() {
    let fixture = Fixture::new().await;
    fixture.wait_for(&format!("{CONFIG_MAPS}/kube-root-ca.crt"), |response| response.code == 200).await;
    let path = format!("{CONFIG_MAPS}?watch=1&resourceVersion={}", fixture.revision().await);
    let response = fixture.raw(fixture.request("GET", &path, &Value::Null)).await;
    for name in ["a", "b", "c"] {
        fixture.create(CONFIG_MAPS, config_map(name, "")).await;
    }
    let mut body = response.into_body();
    let frame = body.frame().await.expect("the stream stays open").expect("infallible").into_data().expect("data");
    assert_eq!(frame.iter().filter(|byte| **byte == b'\n').count(), 3, "one line per event");
}
