//! Tests for shared Clusters whose Purposes have no ceiling.

use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, pods};
use crate::store::{landscape, request};

#[test]
fn overriding_a_dedicated_purpose_confines_everyone_but_administrators() {
    let (granted, denied) = (("Granted", "Success"), ("Denied", "ExceedsCeiling"));
    for is_purpose_deleted in [false, true] {
        for (group, namespace, expect) in [
            ("team", json!("bbb-app"), granted),
            ("team", json!("aaa-app"), denied),
            ("team", Value::Null, denied),
            ("system:masters", Value::Null, granted),
        ] {
            let mut store = landscape();
            store.put(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team", "labels": {}}}));
            store.put(request("team", "b", json!({"purposes": ["mcp"], "dedicated": false, "prefix": "bbb-"})));
            let mut fixture = Fixture::new(store);
            if is_purpose_deleted {
                fixture.store.delete(&("Purpose".to_owned(), ObjectKey::new("", "mcp")));
                fixture.converge_requests();
            }
            let spec = json!({"requestRef": {"name": "b"}, "requestedBy": {"username": "u", "groups": [group]},
                "permissions": [{"namespace": namespace, "rules": pods(&["get"])}]});
            fixture.store.put(access("team", "a", spec));
            fixture.expect("team", "a", expect);
        }
    }
}

#[test]
fn shared_purpose_gets_the_default_and_its_denial_has_a_ceiling_that_allows_the_access() {
    let purpose = |spec: Value| json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose", "metadata": {"name": "open"}, "spec": spec});
    let mut store = landscape();
    store.put(purpose(json!({})));
    store.put(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team", "labels": {}}}));
    store.put(request("team", "b", json!({"purposes": ["open"], "prefix": "bbb-"})));
    let mut fixture = Fixture::new(store);
    let spec = json!({"requestRef": {"name": "b"}, "permissions": [{"rules": pods(&["get"])}]});
    fixture.store.put(access("team", "a", spec));
    fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));

    let status = fixture.status("team", "a");
    let (_, ceiling) = status["message"].as_str().unwrap().split_once("adds that rule: ").unwrap();
    fixture.store.put(purpose(json!({"permissionCeiling": serde_json::from_str::<Value>(ceiling).unwrap()})));
    fixture.converge_requests();
    fixture.expect("team", "a", ("Granted", "Success"));
}
