//! Tests for Clusters that are shared because their requests override a dedicated Purpose.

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
