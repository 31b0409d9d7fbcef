//! Pins the texts that admission signs, because stored signatures depend on them.

use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
use serde_json::{Value, json};

use super::{message_of, role_refs_message_of};

fn object(spec: Value) -> Value {
    json!({"metadata": {"name": "a", "annotations": {MAY_USE_LOCAL_NODES: "true"}}, "spec": spec})
}

#[test]
fn a_request_signs_its_selection_its_nodes_and_its_quota() {
    let spec = json!({"purposes": ["p"], "priority": 1, "nodes": 2, "lifetime": "1h", "sleep": {"requested": true},
        "apiGroups": ["a.example"], "snapshotRef": {"name": "s"}, "quota": {"pods": "3"}});
    let expected = r#"clusterrequests/n/a/[[{"priority":1,"purposes":["p"]},2,null],{"pods":"3"}]"#;
    assert_eq!(message_of("clusterrequests", "n", &object(spec)).unwrap(), expected);
}

#[test]
fn a_purpose_does_not_sign_its_description_lifetimes_sleep_or_api_groups() {
    let spec = json!({"dedicated": true, "description": "d", "snapshotRef": {"name": "s"}, "defaultLifetime": "1h",
        "maxLifetime": "2h", "sleepAfterIdle": "1m", "wakeOnVisit": true, "tenantAPIGroups": [{"group": "*"}]});
    assert_eq!(message_of("purposes", "", &object(spec)).unwrap(), r#"purposes//a/{"dedicated":true}"#);
}

#[test]
fn access_signs_its_format_and_its_roles_separately() {
    let access = object(json!({"requestRef": {"name": "r"}, "permissions": [], "secretFormat": "Flux",
        "roleRefs": [{"kind": "ClusterRole", "name": "view"}], "subject": {"kind": "User", "name": "u"}}));
    let spec = r#"accessrequests/n/{"permissions":[],"requestRef":{"name":"r"}}"#;
    let roles = r#"[[{"kind":"ClusterRole","name":"view"}],{"kind":"User","name":"u"}]"#;

    assert_eq!(message_of("accessrequests", "n", &access).unwrap(), format!(r#"{spec}/"Flux""#));
    assert_eq!(role_refs_message_of("accessrequests", "n", &access).unwrap(), format!("role-refs/{spec}/{roles}"));
}

#[test]
fn a_project_signs_its_quota_and_invitations_only_if_it_has_them() {
    let mut spec = json!({"description": "d", "defaultPurpose": "p", "signInTimeout": "1h"});
    assert_eq!(message_of("projects", "", &object(spec.clone())).unwrap(), "projects//a/[null,[],[]]");

    spec["quota"] = json!({"clusters": "1"});
    spec["invitations"] = json!([{"user": "u", "codeDigest": "c"}]);
    let grants = r#"{"invitations":[{"codeDigest":"c","state":"Pending","user":"u"}],"quota":{"clusters":"1"}}"#;
    assert_eq!(message_of("projects", "", &object(spec)).unwrap(), format!("projects//a/[[null,[],[]],{grants}]"));
}
