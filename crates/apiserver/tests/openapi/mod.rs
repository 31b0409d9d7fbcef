//! The OpenAPI endpoints: hashed URLs, caching, content negotiation and tenant isolation.

use std::io::Read as _;

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value, parse};
use http::HeaderMap;
use http_body_util::BodyExt as _;

use crate::fixture::Fixture;

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn crd(description: &str) -> Value {
    json!({
        "metadata": {"name": "things.example.org"},
        "spec": {
            "group": "example.org", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "description": description, "properties": {
                    "spec": {"type": "object", "properties": {"size": {"x-kubernetes-int-or-string": true}}}
                }}}
            }]
        }
    })
}

struct RawResponse {
    code: u16,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl RawResponse {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    fn json(&self) -> Value {
        parse(&self.body).expect("JSON")
    }
}

async fn get(fixture: &Fixture, path: &str, headers: &[(&'static str, &str)]) -> RawResponse {
    let mut request = fixture.request("GET", path, &Value::Null);
    for (name, value) in headers {
        request.headers_mut().insert(*name, value.parse().expect("a value"));
    }
    let response = fixture.raw(request).await;
    let (code, headers) = (response.status().as_u16(), response.headers().clone());
    let body = response.into_body().collect().await.expect("infallible").to_bytes().to_vec();
    RawResponse { code, headers, body }
}

/// Returns the URL of the document `path` from the index under `prefix`.
async fn url(fixture: &Fixture, prefix: &str, path: &str) -> String {
    let index = get(fixture, &format!("{prefix}/openapi/v3"), &[]).await.json();
    let url = index.at(&["paths", path, "serverRelativeURL"]).and_then(Value::as_str);
    url.unwrap_or_else(|| panic!("the index lacks {path}: {index}")).to_owned()
}

#[tokio::test]
async fn indexed_documents_exist_and_are_immutable() {
    let fixture = Fixture::new().await;
    fixture.create(CRDS, crd("A thing.")).await;
    let index = get(&fixture, "/openapi/v3", &[]).await.json();
    let paths = index.get("paths").and_then(Value::as_object).expect("paths");
    for expect in ["api", "api/v1", "apis", "apis/rbac.authorization.k8s.io", "apis/example.org/v1", "version"] {
        assert!(paths.contains_key(expect), "{expect}: {index}");
    }
    for (path, entry) in paths.iter() {
        let url = entry.get("serverRelativeURL").and_then(Value::as_str).expect("a URL");
        let got = get(&fixture, url, &[]).await;
        assert_eq!((got.code, got.header("cache-control")), (200, "public, immutable"), "{path}");
        assert_eq!(got.header("expires"), "Thu, 01 Jul 2027 00:00:00 GMT");
        let document = got.json();
        assert_eq!(document.get("openapi"), Some(&Value::from("3.0.0")), "{path}");
        assert_refs_resolve(path, &document);
    }
}

/// Asserts that every `$ref` resolves within the document.
fn assert_refs_resolve(path: &str, document: &Value) {
    let none = Map::new();
    let schemas = document.at(&["components", "schemas"]).and_then(Value::as_object).unwrap_or(&none);
    let mut open = vec![document];
    while let Some(value) = open.pop() {
        match value {
            Value::Object(map) => {
                if let Some(target) = map.get("$ref").and_then(Value::as_str) {
                    let name = target.strip_prefix("#/components/schemas/").unwrap_or(target);
                    assert!(schemas.contains_key(name), "{path} refers to {target}");
                }
                open.extend(map.iter().map(|(_, value)| value));
            }
            Value::Array(items) => open.extend(items),
            _ => {}
        }
    }
}

#[tokio::test]
async fn stale_hash_redirects_to_the_current_document() {
    let fixture = Fixture::new().await;
    fixture.tenant("one").await;
    let got = get(&fixture, "/clusters/one/openapi/v3/version?hash=0815", &[]).await;
    assert_eq!(got.code, 301);
    let current = url(&fixture, "/clusters/one", "version").await;
    assert_eq!(got.header("location"), format!("/clusters/one{current}"));
    assert_eq!(get(&fixture, &format!("/clusters/one{current}"), &[]).await.code, 200);
    let plain = get(&fixture, "/openapi/v3/version", &[]).await;
    assert_eq!((plain.code, plain.header("cache-control")), (200, "no-cache, private"));
    assert_eq!(get(&fixture, "/openapi/v3/apis/nope.example.org/v1", &[]).await.code, 404);
}

#[tokio::test]
async fn honors_etag_and_accept() {
    let fixture = Fixture::new().await;
    for path in ["/openapi/v2", "/openapi/v3/api/v1"] {
        let first = get(&fixture, path, &[]).await;
        let again = get(&fixture, path, &[("if-none-match", first.header("etag"))]).await;
        assert_eq!((again.code, again.body.len()), (304, 0), "{path}");
        assert_eq!(get(&fixture, path, &[("accept", "image/png")]).await.code, 406, "{path}");
        let version = if path.ends_with("v2") { "v2" } else { "v3" };
        for sign in ['.', '@'] {
            let accept = format!("application/com.github.proto-openapi.spec.{version}{sign}v1.0+protobuf");
            let got = get(&fixture, path, &[("accept", &accept)]).await;
            let content_type = format!("application/com.github.proto-openapi.spec.{version}.v1.0+protobuf");
            assert_eq!((got.code, got.header("content-type")), (200, content_type.as_str()));
            // The version of OpenAPI is the first field of both messages.
            assert!(got.body.starts_with(if version == "v2" { b"\x0a\x032.0" } else { b"\x0a\x053.0.0" }), "{path}");
        }
    }
}

#[tokio::test]
async fn compresses_openapi_v2_on_request() {
    let fixture = Fixture::new().await;
    let plain = get(&fixture, "/openapi/v2", &[]).await;
    let compressed = get(&fixture, "/openapi/v2", &[("accept-encoding", "gzip")]).await;
    assert_eq!((compressed.header("content-encoding"), compressed.body.len() < plain.body.len() / 5), ("gzip", true));
    let mut decompressed = Vec::new();
    flate2::read::GzDecoder::new(compressed.body.as_slice()).read_to_end(&mut decompressed).expect("is gzip");
    assert_eq!(decompressed, plain.body);
}

#[tokio::test]
async fn documents_are_shared_only_for_equal_crds() {
    let fixture = Fixture::new().await;
    for (tenant, description) in [("one", "A thing."), ("two", "A thing."), ("three", "Another thing.")] {
        fixture.tenant(tenant).await;
        fixture.create(&format!("/clusters/{tenant}{CRDS}"), crd(description)).await;
    }
    let group = "apis/example.org/v1";
    let one = url(&fixture, "/clusters/one", group).await;
    assert_eq!(one, url(&fixture, "/clusters/two", group).await);
    assert_ne!(one, url(&fixture, "/clusters/three", group).await);
    let index = get(&fixture, "/openapi/v3", &[]).await.json();
    assert_eq!(index.at(&["paths", group]), None, "the platform has no such CRD");
    let three = get(&fixture, &format!("/clusters/three/openapi/v3/{group}"), &[]).await.json();
    let text = three.at(&["components", "schemas", "org.example.v1.Thing", "description"]);
    assert_eq!(text, Some(&Value::from("Another thing.")));
}

#[tokio::test]
async fn documents_track_crd_changes() {
    let fixture = Fixture::new().await;
    let group = "apis/example.org/v1";
    let in_v2 = async || {
        let document = get(&fixture, "/openapi/v2", &[]).await.json();
        document.at(&["definitions", "org.example.v1.Thing"]).is_some()
    };
    assert!(!in_v2().await);
    fixture.create(CRDS, crd("Before.")).await;
    assert!(in_v2().await);
    let before = url(&fixture, "", group).await;
    let schema = json!({"type": "object", "description": "After."});
    let versions = json!([{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}]);
    let patch = json!({"spec": {"versions": versions}});
    let changed = fixture.patch(&format!("{CRDS}/things.example.org"), &patch).await;
    assert_eq!(changed.code, 200, "{}", changed.body);
    assert_eq!(get(&fixture, &before, &[]).await.code, 301, "the old URL must redirect");
    let after = get(&fixture, &url(&fixture, "", group).await, &[]).await.json();
    let text = after.at(&["components", "schemas", "org.example.v1.Thing", "description"]);
    assert_eq!(text, Some(&Value::from("After.")));
    fixture.delete(&format!("{CRDS}/things.example.org")).await;
    fixture.wait_for(&format!("{CRDS}/things.example.org"), |response| response.code == 404).await;
    assert_eq!(get(&fixture, &format!("/openapi/v3/{group}"), &[]).await.code, 404);
    assert!(!in_v2().await);
}

#[tokio::test]
async fn built_in_types_and_nested_fields_have_descriptions() {
    let fixture = Fixture::new().await;
    let document = get(&fixture, "/openapi/v3/apis/apps/v1", &[]).await.json();
    for (schema, field, start) in [
        ("apps.v1.Deployment", "", "Deployment enables declarative updates"),
        ("apps.v1.Deployment", "apiVersion", "APIVersion defines"),
        ("apps.v1.DeploymentSpec", "replicas", "Number of desired pods"),
        // This field belongs to an embedded type.
        ("core.v1.Probe", "httpGet", "HTTPGet specifies"),
    ] {
        let schema = document.at(&["components", "schemas", &format!("io.k8s.api.{schema}")]).expect(schema);
        let described = if field.is_empty() { Some(schema) } else { schema.at(&["properties", field]) };
        let text = described.and_then(|it| it.get("description")?.as_str()).unwrap_or_default();
        assert!(text.starts_with(start), "{field}: {text}");
    }
}
