//! Tenants of earlier Kubernetes versions. `allotment-testkit` compares their whole API with kube-apiserver's.

use std::sync::Arc;

use allotment_apiserver::server::bootstrap_template;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::{Store as _, Tenant, Write};

use crate::fixture::{Fixture, JsonResponse};

const PODS: &str = "/clusters/a/api/v1/namespaces/default/pods";
const DEVICE_CLASSES: &str = "/clusters/a/apis/resource.k8s.io/v1/deviceclasses";
const CRDS: &str = "/clusters/a/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// Starts a server with the tenant `a`.
async fn serving(version: &str) -> Fixture {
    let fixture = Fixture::new().await;
    fixture.set_version("a", version).await;
    fixture
}

/// Starts a server whose store has the tenant `a` as an earlier release created it.
async fn upgraded() -> Fixture {
    let fixture = Fixture::new().await;
    let mut template = bootstrap_template(jiff::Timestamp::UNIX_EPOCH);
    template.entries.retain(|entry| &*entry.name != "versioned-api");
    let write = Write::Instantiate { tenant: Tenant::logical("a"), template: Arc::new(template) };
    fixture.store.commit(write).await.expect("a tenant");
    fixture
}

/// Returns a Pod with a field of 1.34, and one that 1.31 added to an embedded message.
fn pod(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "containers": [{"name": "c", "image": "i"}], "hostnameOverride": "h",
        "volumes": [{"name": "v", "image": {"reference": "i"}}]
    }})
}

fn device_class() -> Value {
    json!({"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": "gpu"}, "spec": {}})
}

fn crd(group: &str, plural: &str, kind: &str) -> Value {
    let version =
        json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    json!({
        "metadata": {"name": (format!("{plural}.{group}")), "annotations": {"api-approved.kubernetes.io": "unapproved"}},
        "spec": {"group": group, "scope": "Cluster", "names": {"plural": plural, "kind": kind}, "versions": [version]}
    })
}

async fn send_as(fixture: &Fixture, method: &str, path: &str, media: &str, body: Vec<u8>) -> JsonResponse {
    let mut request = fixture.request(method, path, &Value::Null).map(|_| body.into());
    request.headers_mut().insert("content-type", format!("application/{media}").parse().expect("a value"));
    fixture.execute(request).await
}

async fn mentions(fixture: &Fixture, path: &str, text: &str) -> bool {
    fixture.get(path).await.body.to_string().contains(text)
}

#[tokio::test]
async fn each_upgrade_adds_its_resources_and_keeps_custom_ones() {
    let fixture = serving("1.30.14").await;
    fixture.create(CRDS, crd("example.com", "things", "Thing")).await;
    fixture.create(PODS, pod("p")).await;
    for minor in 30..=36 {
        fixture.set_version("a", &format!("1.{minor}.1")).await;
        for (since, api, resource, path) in [
            (30, "apis/example.com/v1", "things", "things"),
            (33, "api/v1", "pods/resize", "namespaces/default/pods/p/resize"),
            (33, "apis/networking.k8s.io/v1", "servicecidrs", "servicecidrs/kubernetes"),
            (34, "apis/resource.k8s.io/v1", "deviceclasses", "deviceclasses"),
            (36, "apis/admissionregistration.k8s.io/v1", "mutatingadmissionpolicies", "mutatingadmissionpolicies"),
        ] {
            let is_listed = mentions(&fixture, &format!("/clusters/a/{api}"), resource).await;
            let code = fixture.get(&format!("/clusters/a/{api}/{path}")).await.code;
            assert_eq!(
                (is_listed, code),
                if minor < since { (false, 404) } else { (true, 200) },
                "{resource}, {minor}"
            );
        }
        for index in ["/clusters/a/", "/clusters/a/apis", "/clusters/a/openapi/v3"] {
            assert_eq!(mentions(&fixture, index, "resource.k8s.io").await, minor >= 34, "{index}, {minor}");
        }
        let strict = fixture.send("POST", &format!("{PODS}?fieldValidation=Strict&dryRun=All"), &pod("q")).await;
        assert_eq!(strict.code, if minor < 34 { 400 } else { 201 }, "{minor}: {}", strict.body);
        let endpoints = fixture.raw(fixture.request("GET", "/clusters/a/api/v1/endpoints", &Value::Null)).await;
        assert_eq!(endpoints.headers().contains_key("warning"), minor >= 33);
    }
}

#[tokio::test]
async fn later_field_is_unknown_in_every_kind_of_write() {
    let fixture = serving("1.30.14").await;
    let response = fixture.raw(fixture.request("POST", PODS, &pod("p"))).await;
    let warnings: Vec<_> = response.headers().get_all("warning").iter().cloned().collect();
    let expected = ["hostnameOverride", "volumes[0].image"].map(|it| format!(r#"299 - "unknown field \"spec.{it}\"""#));
    assert_eq!(warnings, expected);

    let path = format!("{PODS}/p?fieldValidation=Strict&fieldManager=test");
    let stored = fixture.get(&path).await.body;
    assert_eq!(stored.at(&["spec", "hostnameOverride"]), None);
    assert_eq!(fixture.send("PUT", &path, &stored).await.code, 200, "no default adds a later field");
    let change =
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"hostnameOverride": "h"}});
    let operations = json!([{"op": "add", "path": "/spec/hostnameOverride", "value": "h"}]);
    let unknown = "unknown field \"spec.hostnameOverride\"";
    for (method, media, body, expected) in [
        ("PUT", "json", &change, unknown),
        ("PATCH", "merge-patch+json", &change, unknown),
        ("PATCH", "strategic-merge-patch+json", &change, unknown),
        ("PATCH", "json-patch+json", &operations, unknown),
        ("PATCH", "apply-patch+yaml", &change, ".spec.hostnameOverride: field not declared in schema"),
    ] {
        let response = send_as(&fixture, method, &path, media, body.to_vec()).await;
        assert!(response.text("message").contains(expected), "{media}: {}", response.body);
    }
    let options = json!({"ignoreStoreReadErrorWithClusterBreakingPotential": false});
    let eviction = json!({"metadata": {"name": "p"}, "deleteOptions": options});
    assert_eq!(fixture.send("POST", &format!("{PODS}/p/eviction?fieldValidation=Strict"), &eviction).await.code, 400);
}

#[tokio::test]
async fn protobuf_drops_a_later_field_silently() {
    // A PodTemplate named `p` with one container, and `h` in field 41 of its PodSpec.
    let body = b"k8s\0\x12\x15\x0a\x03\x0a\x01p\x12\x0e\x12\x0c\x12\x06\x0a\x01c\x12\x01i\xca\x02\x01h";
    let path = "/clusters/a/api/v1/namespaces/default/podtemplates?fieldValidation=Strict";
    for (version, expected) in [("1.33.0", ""), ("1.35.0", "h")] {
        let created = send_as(&serving(version).await, "POST", path, "vnd.kubernetes.protobuf", body.into()).await;
        assert_eq!((created.code, &*created.text("template.spec.hostnameOverride")), (201, expected));
    }
}

#[tokio::test]
async fn crd_cannot_store_objects_of_a_later_kind() {
    let fixture = serving("1.30.14").await;
    fixture.create(CRDS, crd("resource.k8s.io", "deviceclasses", "DeviceClass")).await;
    assert_eq!(fixture.send("POST", DEVICE_CLASSES, &device_class()).await.code, 404);
}

#[tokio::test]
async fn only_a_tenant_of_an_earlier_release_keeps_the_newest_api() {
    let fixture = upgraded().await;
    fixture.set_version("a", "1.30.14").await;
    fixture.set_version("new", "1.30.14").await;
    fixture.create(DEVICE_CLASSES, device_class()).await;

    let fixture = fixture.restarted().await;
    for version in ["1.30.14", "1.31.0"] {
        for (id, has_all) in [("a", true), ("new", false)] {
            fixture.set_version(id, version).await;
            let class = format!("/clusters/{id}/apis/resource.k8s.io/v1/deviceclasses");
            assert_eq!(mentions(&fixture, &class, "gpu").await, has_all);
            let document = format!("/clusters/{id}/openapi/v3/apis/autoscaling/v2");
            assert_eq!(mentions(&fixture, &document, "\"tolerance\":").await, has_all);
        }
    }
    fixture.create(&format!("{PODS}?fieldValidation=Strict"), pod("p")).await;
}

#[tokio::test]
async fn tenant_of_an_earlier_release_evaluates_rules_like_a_new_one() {
    let fixture = upgraded().await;
    let rule = json!({"rule": "!oldSelf.hasValue() || oldSelf.value().wait < self.wait", "optionalOldSelf": true});
    let crd = json!({"metadata": {"name": "things.example.com"}, "spec": {
        "group": "example.com", "scope": "Cluster", "names": {"plural": "things", "kind": "Thing"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
            "type": "object", "properties": {"wait": {"type": "string", "format": "duration"}},
            "x-kubernetes-validations": [rule]
        }}}]
    }});
    let thing = json!({"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "t"}, "wait": "1s"});
    for id in ["a", "new"] {
        let things = format!("/clusters/{id}/apis/example.com/v1/things");
        fixture.tenant(id).await;
        fixture.create(&CRDS.replace("/a/", &format!("/{id}/")), crd.clone()).await;
        fixture.wait_for(&things, |response| response.code == 200).await;
        fixture.create(&things, thing.clone()).await;
        assert_eq!(fixture.patch(&format!("{things}/t"), &json!({"wait": "2s"})).await.code, 422);
    }
}

#[tokio::test]
async fn tenants_of_one_minor_version_share_their_kinds() {
    let fixture = serving("1.30.13").await;
    fixture.set_version("b", "1.30.14").await;
    let pods = |id| Some(fixture.server.tenant(&Tenant::logical(id))?.registry().find("", "v1", "pods")?.kind);
    assert!(Arc::ptr_eq(&pods("a").expect("a kind"), &pods("b").expect("a kind")));
}

#[tokio::test]
async fn object_with_a_legacy_address_stays_writable_after_an_upgrade() {
    let fixture = serving("1.35.0").await;
    let legacy =
        allotment_machinery::patch::merge::apply(pod("p"), json!({"spec": {"hostAliases": [{"ip": "010.0.0.1"}]}}));
    fixture.create(PODS, legacy.clone()).await;
    fixture.set_version("a", "1.36.0").await;
    assert_eq!(fixture.patch(&format!("{PODS}/p"), &json!({"metadata": {"labels": {"a": "b"}}})).await.code, 200);
    assert_eq!(fixture.send("POST", PODS, &legacy).await.code, 422);
}
