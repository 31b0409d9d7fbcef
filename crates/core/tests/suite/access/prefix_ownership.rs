//! Tests for the ownership of objects whose names start with a tenant's prefix.

use allotment_core::write::ObjectKey;
use serde_json::json;

use super::delegated::{delegated_fixture, edit_profile, run_provider};
use super::fixture::{Fixture, access, cluster_of, pods};
use crate::store::request;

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

#[test]
fn tenant_cannot_choose_a_prefix_that_the_platform_cannot_scan() {
    let mut fixture = delegated_fixture();
    fixture.store.put(request("team", "late", json!({"purposes": ["workload"], "prefix": "cert-"})));
    fixture.converge_requests();
    let status = fixture.store.get("ClusterRequest", "team", "late").expect("exists")["status"].to_string();
    assert!(status.contains("the platform cannot check"), "{status}");
    let permissions = json!([{"namespace": "cert-manager", "rules": pods(&["get"])}]);
    fixture.store.put(access("team", "a", json!({"requestRef": {"name": "late"}, "permissions": permissions})));
    fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
}

#[test]
fn delegated_access_writes_cluster_wide_only_on_a_dedicated_cluster() {
    for (target, verb, is_approved) in [("shared", "delete", false), ("shared", "list", true), ("own", "delete", true)]
    {
        let mut fixture = delegated_fixture();
        let rules = json!([{"apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"], "verbs": [verb]}]);
        let ceiling = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
        fixture.store.edit("Purpose", "", "workload", &json!({"spec": {"permissionCeiling": ceiling}}));
        fixture.store.put(access(
            "team",
            "a",
            json!({"requestRef": {"name": target}, "permissions": [{"rules": rules}]}),
        ));
        fixture.run("team", "a");
        run_provider(&mut fixture);
        fixture.expect("team", "a", if is_approved { ("Granted", "Success") } else { ("Denied", "NotAllowed") });
    }
}
