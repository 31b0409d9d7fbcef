//! Tests for the roles that an AccessRequest binds by name.

use allotment_api::names::ACCESS_EPOCH;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, fixture, pods};

fn roles() -> Value {
    json!([{"kind": "ClusterRole", "name": "reader"}, {"kind": "Role", "name": "writer", "namespace": "app"}])
}

fn request_roles(fixture: &mut Fixture, namespace: &str, target: &str) {
    let mut request = access(namespace, "a", json!({"requestRef": {"name": target, "namespace": "team"}}));
    request["spec"]["roleRefs"] = roles();
    fixture.store.put(request);
}

fn objects(fixture: &Fixture) -> impl Iterator<Item = &Value> {
    fixture.remote.values().flat_map(|objects| objects.values())
}

fn bound_roles(fixture: &Fixture) -> Vec<&str> {
    objects(fixture).filter_map(|object| object["roleRef"]["name"].as_str()).collect()
}

#[test]
fn removing_a_role_keeps_the_other_binding_and_ends_the_epoch() {
    let fixture = &mut fixture();
    request_roles(fixture, "team", "own");
    fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!(bound_roles(fixture), ["reader", "writer"]);
    assert!(objects(fixture).any(|object| object["kind"] == "Namespace" && object["metadata"]["name"] == "app"));

    fixture.actions.clear();
    let patch = json!({"metadata": {"generation": 2}, "spec": {"roleRefs": [roles()[1]]}});
    fixture.store.edit("AccessRequest", "team", "a", &patch);
    fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!(bound_roles(fixture), ["writer"]);
    assert!(!fixture.actions.iter().any(|action| action.starts_with("create")), "{:?}", fixture.actions);
    assert!(objects(fixture).any(|object| object["metadata"]["annotations"][ACCESS_EPOCH] == "2"));
}

#[test]
fn ceiling_must_allow_the_requester_everything() {
    let everything = json!({"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]});
    let mut reserved = everything.clone();
    reserved["requesterGroups"] = json!(["admins"]);
    for lowered in [pods(&["*"]), json!([reserved])] {
        let fixture = &mut fixture();
        fixture.store.edit("Purpose", "", "mcp", &json!({"spec": {"permissionCeiling": [everything]}}));
        request_roles(fixture, "team", "own");
        fixture.expect("team", "a", ("Granted", "Success"));
        fixture.store.edit("Purpose", "", "mcp", &json!({"spec": {"permissionCeiling": lowered}}));
        fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
        assert!(bound_roles(fixture).is_empty());
    }
}

#[test]
fn shared_cluster_binds_no_role_by_name() {
    let fixture = &mut fixture();
    request_roles(fixture, "team", "shared");
    fixture.expect("team", "a", ("Denied", "NotAllowed"));
}

#[test]
fn access_policy_must_allow_everything_where_the_role_applies() {
    let everything = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
    for (permission, expected) in [
        (json!({"rules": pods(&["*"])}), ("Denied", "NotAllowed")),
        (json!({"namespace": "app", "rules": everything}), ("Denied", "NotAllowed")),
        (json!({"rules": everything}), ("Granted", "Success")),
    ] {
        let fixture = &mut fixture();
        fixture.store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessPolicy",
            "metadata": {"name": "guests", "namespace": "team"},
            "spec": {"from": [{"namespace": "guest"}], "permissions": [permission]}}));
        request_roles(fixture, "guest", "own");
        fixture.expect("guest", "a", expected);
    }
}
