//! Objects at the server's limits can be read, updated and deleted like any others.

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;

use crate::crd;
use crate::fixture::Fixture;

const THINGS: &str = "/apis/example.com/v1/namespaces/default/things";

async fn with_things() -> Fixture {
    let fixture = Fixture::new().await;
    fixture.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd("things", "Thing")).await;
    fixture
}

fn thing(spec: Value) -> Value {
    let metadata = json!({"name": "a", "finalizers": ["a.b/c"]});
    json!({"apiVersion": "example.com/v1", "kind": "Thing", "metadata": metadata, "spec": spec})
}

/// Takes the stored Thing through its deletion.
async fn check_deletion(fixture: &Fixture) {
    let path = format!("{THINGS}/a");
    assert_eq!(fixture.get(THINGS).await.body.list("items").len(), 1);
    assert_eq!(fixture.send("PUT", &path, &fixture.get(&path).await.body).await.code, 200);
    assert_eq!(fixture.delete(&path).await.code, 200);
    assert_eq!(fixture.patch(&path, &json!({"metadata": {"finalizers": null}})).await.code, 200);
    assert_eq!(fixture.get(&path).await.code, 404);
}

#[tokio::test]
async fn deepest_objects_can_be_deleted() {
    let fixture = with_things().await;
    let mut codes = Vec::new();
    for levels in [253, 255, 259, 263, 264] {
        let spec = (0..levels).fold(Value::from(1_i64), |inner, _| json!({"a": inner}));
        let code = fixture.send("POST", THINGS, &thing(spec)).await.code;
        if code == 201 {
            check_deletion(&fixture).await;
        }
        codes.push(code);
    }
    assert_eq!(codes, [201, 201, 201, 201, 400]);
}

#[tokio::test]
async fn largest_object_can_be_deleted() {
    let fixture = with_things().await;
    let mut length = 1_572_864 - 150;
    while fixture.send("POST", THINGS, &thing(json!({"text": ("x".repeat(length))}))).await.code == 413 {
        length -= 16;
    }
    check_deletion(&fixture).await;
}
