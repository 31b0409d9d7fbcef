//! Tests for the epoch of an identity, which changes when its AccessRequest loses permissions.

use allotment_api::names::ACCESS_EPOCH;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, fixture, pods};

fn object<'a>(fixture: &'a mut Fixture, kind: &str) -> &'a mut Value {
    let mut objects = fixture.remote.values_mut().flat_map(|objects| objects.values_mut());
    objects.find(|object| object["kind"] == kind).expect("the object exists")
}

/// Reconciles with a drift check, and returns the epoch.
fn epoch(fixture: &mut Fixture) -> Option<String> {
    fixture.drift_checks.clear();
    fixture.expect("team", "a", ("Granted", "Success"));
    object(fixture, "ServiceAccount")["metadata"]["annotations"][ACCESS_EPOCH].as_str().map(str::to_owned)
}

fn set_verbs(fixture: &mut Fixture, generation: i64, verbs: &[&str]) {
    let patch = json!({"metadata": {"generation": generation}, "spec": {"permissions": [{"rules": pods(verbs)}]}});
    fixture.store.edit("AccessRequest", "team", "a", &patch);
}

#[test]
fn epoch_changes_only_when_the_spec_loses_permissions() {
    let fixture = &mut fixture();
    let spec = json!({"requestRef": {"name": "own"}, "permissions": [{"rules": pods(&["get"])}]});
    fixture.store.put(access("team", "a", spec));
    assert_eq!(epoch(fixture), None);
    set_verbs(fixture, 2, &["get", "list", "watch"]);
    assert_eq!(epoch(fixture), None);
    object(fixture, "ClusterRole")["rules"] = pods(&["*"]);
    assert_eq!(epoch(fixture), None, "another user's change must not end the holder's tokens");
    set_verbs(fixture, 3, &["get", "list"]);
    assert_eq!(epoch(fixture).as_deref(), Some("3"));
    assert_eq!(fixture.actions.iter().filter(|action| action.starts_with("mint")).count(), 1);

    // The controller crashed after it had changed the role.
    set_verbs(fixture, 4, &["get"]);
    object(fixture, "ServiceAccount")["metadata"]["annotations"][ACCESS_EPOCH] = json!("4-lowering");
    object(fixture, "ClusterRole")["rules"] = pods(&["get"]);
    assert_eq!(epoch(fixture).as_deref(), Some("4"));

    fixture.remote.values_mut().for_each(|objects| objects.retain(|(kind, _), _| kind != "ServiceAccount"));
    assert_eq!(epoch(fixture).as_deref(), Some("4"));
}
