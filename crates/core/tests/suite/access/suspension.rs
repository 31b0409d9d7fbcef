//! Tests for the AccessRequests of a restored platform whose access is not confirmed yet.

use serde_json::{Value, json};

use super::fixture::{Fixture, LIFETIME, access, cluster_of, fixture, pods};

const GRANTED: (&str, &str) = ("Granted", "Success");

fn request(name: &str, group: &str, verbs: &[&str]) -> Value {
    let requester = json!({"username": "u", "groups": [group]});
    let spec =
        json!({"requestRef": {"name": "own"}, "requestedBy": requester, "permissions": [{"rules": pods(verbs)}]});
    access("team", name, spec)
}

/// Returns a restored platform with the granted request `old`, and the UID of its Cluster.
fn restored() -> (Fixture, String) {
    let mut fixture = fixture();
    fixture.store.put(request("old", "system:masters", &["get", "delete"]));
    fixture.expect("team", "old", GRANTED);

    fixture.scheduler.index.set_restored_at(Some(fixture.store.time()));
    fixture.scheduler.index.set_access_suspended(true);
    fixture.drift_checks.clear();
    fixture.store.now += 1;

    let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
    (fixture, uid)
}

#[test]
fn identity_that_was_revoked_after_the_backup_returns_only_with_the_confirmation() {
    let (mut fixture, uid) = restored();
    let before = fixture.effective(&uid);
    fixture.remote.get_mut(&uid).unwrap().retain(|(kind, _), _| kind == "Namespace");

    fixture.run("team", "old");
    assert_eq!(fixture.effective(&uid), []);

    fixture.scheduler.index.set_access_suspended(false);
    fixture.drift_checks.clear();
    fixture.expect("team", "old", GRANTED);
    assert_eq!(fixture.effective(&uid), before);
}

#[test]
fn secret_stays_but_gets_no_new_token() {
    let (mut fixture, _) = restored();
    let before = fixture.secrets.clone();

    fixture.store.now += LIFETIME;
    fixture.expect("team", "old", GRANTED);
    assert_eq!(fixture.secrets, before);
}

#[test]
fn only_an_administrator_gets_new_access() {
    let (mut fixture, _) = restored();
    for (group, expected) in [("team", ("Pending", "AccessSuspended")), ("system:masters", GRANTED)] {
        let name = group.replace(':', "-");
        fixture.store.put(request(&name, group, &["get"]));
        fixture.expect("team", &name, expected);
    }
}

#[test]
fn granted_request_has_a_condition_until_the_confirmation() {
    let (mut fixture, _) = restored();
    let status = fixture.expect("team", "old", GRANTED);
    assert_eq!(status["conditions"][1]["type"], "Suspended", "{status}");

    fixture.scheduler.index.set_access_suspended(false);
    let status = fixture.expect("team", "old", GRANTED);
    assert_eq!(status["conditions"][1], Value::Null, "{status}");
}
