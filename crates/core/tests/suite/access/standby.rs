//! Tests for the revocations that a standby applies.

use allotment_api::names::ACCESS_EPOCH;
use allotment_api::requests::AccessRequest;
use allotment_core::access::standby::{DueRevocation, due_revocation};
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, fixture, pods};

/// Returns a fixture in which an AccessPolicy lets `guest/a` get and list Pods for an hour.
fn granted() -> Fixture {
    let mut fixture = fixture();
    let from = json!({"namespaceSelector": {"matchLabels": {"trust": "yes"}}});
    fixture.store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessPolicy",
        "metadata": {"name": "guests", "namespace": "team"},
        "spec": {"from": [from], "permissions": [{"rules": pods(&["*"])}]}}));
    let spec = json!({"requestRef": {"name": "own", "namespace": "team"}, "ttl": "1h",
        "permissions": [{"rules": pods(&["get", "list"])}]});
    fixture.store.put(access("guest", "a", spec));
    fixture.expect("guest", "a", ("Granted", "Success"));
    fixture.scheduler.index.take_dirty();
    fixture.actions.clear();
    fixture
}

fn stored_request(fixture: &Fixture) -> AccessRequest {
    let object = fixture.store.get("AccessRequest", "guest", "a").expect("it exists");
    serde_json::from_value(object.clone()).expect("an AccessRequest")
}

fn due(fixture: &mut Fixture) -> Option<DueRevocation> {
    fixture.scheduler.observe(&fixture.store, usize::MAX);
    due_revocation(&fixture.scheduler.index, &stored_request(fixture), fixture.store.time())
}

/// Applies the due revocation until it plans nothing more.
fn revoke(fixture: &mut Fixture) {
    let due = due(fixture).expect("a revocation is due");
    for _ in 0..3 {
        let state = fixture.state(&due.cluster, &due.uid, &Default::default());
        let changes = due.changes(&stored_request(fixture), &state);
        if changes.is_empty() {
            return;
        }
        for change in &changes {
            fixture.change(&due.cluster, change);
        }
    }
    panic!("the revocation did not converge: {:?}", fixture.actions);
}

fn object<'a>(fixture: &'a Fixture, kind: &str) -> &'a Value {
    let mut objects = fixture.remote.values().flat_map(|objects| objects.values());
    objects.find(|object| object["kind"] == kind).expect("the object exists")
}

fn set_verbs(fixture: &mut Fixture, verbs: &[&str]) {
    let patch = json!({"metadata": {"generation": 2}, "spec": {"permissions": [{"rules": pods(verbs)}]}});
    fixture.store.edit("AccessRequest", "guest", "a", &patch);
}

#[test]
fn each_cause_enqueues_the_request_and_removes_its_identity() {
    let deletion = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    let ceiling = json!({"spec": {"permissionCeiling": pods(&["get"])}});
    for (kind, namespace, name, patch) in [
        ("AccessRequest", "guest", "a", deletion.clone()),
        ("ClusterRequest", "team", "own", deletion),
        ("AccessPolicy", "team", "guests", json!({"spec": {"permissions": [{"rules": pods(&["get"])}]}})),
        ("Namespace", "", "guest", json!({"metadata": {"labels": {"trust": "no"}}})),
        ("Purpose", "", "mcp", ceiling),
    ] {
        let fixture = &mut granted();
        assert_eq!(due(fixture), None);
        fixture.store.edit(kind, namespace, name, &patch);
        assert_eq!(due(fixture).map(|due| due.is_final()), Some(kind == "AccessRequest"), "{kind}");
        assert!(fixture.scheduler.index.take_dirty().access.contains(&ObjectKey::new("guest", "a")), "{kind}");
        revoke(fixture);
        assert_eq!(fixture.actions, ["delete ServiceAccount", "delete ClusterRoleBinding", "delete ClusterRole"]);
    }
}

#[test]
fn expiry_removes_the_identity() {
    let fixture = &mut granted();
    fixture.store.now += 3599;
    assert_eq!(due(fixture), None);
    fixture.store.now += 1;
    revoke(fixture);
    assert_eq!(fixture.actions[0], "delete ServiceAccount");
}

#[test]
fn an_edit_only_loses_permissions_until_the_leader_applies_it() {
    let fixture = &mut granted();
    set_verbs(fixture, &["get", "watch"]);
    revoke(fixture);
    let rules = object(fixture, "ClusterRole")["rules"].as_array().expect("rules");
    assert!(!rules.is_empty() && rules.iter().all(|rule| rule["verbs"] == json!(["get"])), "{rules:?}");
    assert_eq!(object(fixture, "ServiceAccount")["metadata"]["annotations"][ACCESS_EPOCH], "2");

    fixture.actions.clear();
    fixture.expect("guest", "a", ("Granted", "Success"));
    assert_eq!(fixture.actions, ["apply ClusterRole "], "the leader only adds the rest");
    assert_eq!(due(fixture), None);
}

#[test]
fn a_wider_spec_changes_nothing() {
    let fixture = &mut granted();
    set_verbs(fixture, &["get", "list", "watch"]);
    revoke(fixture);
    assert!(fixture.actions.is_empty(), "{:?}", fixture.actions);
}
