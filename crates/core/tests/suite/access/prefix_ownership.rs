//! Tests for the ownership of objects whose names start with a tenant's prefix.

use allotment_core::write::ObjectKey;
use serde_json::json;

use super::delegated::{delegated_fixture, edit_profile, run_provider};
use super::fixture::{Fixture, access, cluster_of, pods};

#[test]
fn tenant_keeps_objects_created_under_delegated_access() {
    let mut fixture = delegated_fixture();
    let request_access = |fixture: &mut Fixture, name: &str| {
        let permissions = json!([{"namespace": "foo-app", "rules": pods(&["get"])}]);
        fixture.store.put(access("team", name, json!({"requestRef": {"name": "shared"}, "permissions": permissions})));
        fixture.run("team", name);
    };
    let cluster_ref = cluster_of(&fixture, "shared");
    let text = |field: &str| cluster_ref[field].as_str().expect("a string").to_owned();
    let is_unverified = |fixture: &Fixture| {
        let cluster = fixture.store.get("Cluster", &text("namespace"), &text("name")).expect("exists");
        cluster["spec"]["tenants"][0]["unseen"] == json!(true)
    };
    request_access(&mut fixture, "a");
    assert!(is_unverified(&fixture), "no access is granted yet");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    assert!(!is_unverified(&fixture));
    let namespace = ObjectKey::new("", "foo-app");
    fixture
        .remote
        .entry(text("uid"))
        .or_default()
        .insert(("Namespace".to_owned(), namespace), json!({"metadata": {"name": "foo-app"}}));
    edit_profile(&mut fixture, &json!({"accessBy": "Platform"}));
    request_access(&mut fixture, "b");
    fixture.expect("team", "b", ("Granted", "Success"));
}
