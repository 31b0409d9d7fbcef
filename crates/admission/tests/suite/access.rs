//! Tests the restrictions on provider writes to AccessRequests.

use allotment_admission::{Caller, Config, Denial, Operation, Request, review};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

const OWN: &str = "system:serviceaccount:allot-system:provider-far";
const OTHER: &str = "system:serviceaccount:allot-system:provider-near";
const FINALIZER: &str = "access.cluster.openmcp.cloud/far";

fn denial(username: &str, subresource: &str, old: &Value, new: &Value) -> Option<String> {
    let config = Config { platform_users: ["allotment".to_owned()].into() };
    let caller = Caller { username: username.to_owned(), uid: "u".to_owned(), groups: Vec::new() };
    let request = Request {
        operation: Operation::Update,
        group: "cluster.openmcp.cloud",
        kind: "AccessRequest",
        resource: "accessrequests",
        subresource,
        namespace: "team",
        name: "a",
        object: new,
        old_object: old,
        caller: &caller,
        dry_run: false,
        now: Timestamp::UNIX_EPOCH,
    };
    match review(&config, None, &request) {
        Ok(_) => None,
        Err(Denial::Forbidden(message)) => Some(message),
        Err(other) => panic!("{other}"),
    }
}

fn assigned() -> Value {
    json!({"metadata": {"name": "a", "namespace": "team", "resourceVersion": "1",
            "labels": {"cluster.openmcp.cloud/access-by": "far", "custom": "x"},
            "finalizers": ["cluster.openmcp.cloud/access", "example.com/other"]},
        "spec": {"requestRef": {"name": "r"}, "permissions": [], "requestedBy": {"username": "jane"}},
        "status": {"status": "Pending", "reason": "NotProvided", "conditions": [
            {"type": "Approved", "status": "True"}, {"type": "Ready", "status": "False"}]}})
}

fn push(list: &mut Value, item: Value) {
    list.as_array_mut().expect("a list").push(item);
}

fn with(change: impl FnOnce(&mut Value)) -> Value {
    let mut object = assigned();
    change(&mut object);
    object
}

#[test]
fn only_assigned_provider_may_write_provider_fields() {
    let with_finalizer = with(|object| {
        object["metadata"]["finalizers"] = json!(["cluster.openmcp.cloud/access", "example.com/other", FINALIZER]);
        object["metadata"]["resourceVersion"] = json!("2");
        object["metadata"]["managedFields"] = json!([{"manager": "far"}]);
    });
    let provided = with(|object| {
        object["status"]["access"] = json!({"type": "Token", "secretRef": {"name": "s"}, "clusterUID": "c"});
        push(&mut object["status"]["conditions"], json!({"type": "Provided", "status": "True"}));
    });
    for (username, subresource, old, new, allowed) in [
        (OWN, "", assigned(), with_finalizer.clone(), true),
        (OWN, "", with_finalizer.clone(), assigned(), true),
        (OWN, "status", assigned(), provided.clone(), true),
        (OWN, "status", provided.clone(), assigned(), true),
        (OTHER, "", assigned(), with_finalizer.clone(), false),
        (OTHER, "status", assigned(), provided.clone(), false),
        ("jane", "", assigned(), with_finalizer.clone(), false),
        ("jane", "", with_finalizer.clone(), assigned(), false),
        ("jane", "status", assigned(), provided.clone(), false),
        ("system:serviceaccount:team:provider-far", "status", assigned(), provided.clone(), false),
        ("system:serviceaccount:allot-system:provider-", "status", assigned(), provided, false),
        ("allotment", "", with_finalizer, assigned(), true),
    ] {
        let message = denial(username, subresource, &old, &new);
        assert_eq!(message.is_none(), allowed, "{username} {subresource}: {message:?}");
    }
}

#[test]
fn provider_may_not_change_other_fields() {
    for (subresource, expected, new) in [
        ("", "spec", with(|object| object["spec"]["permissions"] = json!([{"rules": []}]))),
        ("", "spec", with(|object| object["spec"]["requestedBy"]["username"] = json!("eve"))),
        ("", "metadata", with(|object| object["metadata"]["finalizers"] = json!(["example.com/other"]))),
        ("", "metadata", with(|object| object["metadata"]["finalizers"] = json!(["cluster.openmcp.cloud/access"]))),
        (
            "",
            "metadata",
            with(|object| push(&mut object["metadata"]["finalizers"], json!("access.cluster.openmcp.cloud/near"))),
        ),
        ("", "metadata", with(|object| object["metadata"]["labels"] = json!({"custom": "x"}))),
        ("", "metadata", with(|object| object["metadata"]["labels"]["custom"] = json!("y"))),
        (
            "",
            "metadata",
            with(|object| object["metadata"]["annotations"] = json!({"cluster.openmcp.cloud/live-in": "c"})),
        ),
        ("", "metadata", with(|object| object["metadata"]["ownerReferences"] = json!([{"uid": "x"}]))),
        ("status", "status fields other than", with(|object| object["status"]["status"] = json!("Granted"))),
        ("status", "status fields other than", with(|object| object["status"]["observedGeneration"] = json!(1))),
        (
            "status",
            "status fields other than",
            with(|object| object["status"]["conditions"][0]["status"] = json!("False")),
        ),
        ("status", "status fields other than", with(|object| object["status"]["conditions"] = json!([]))),
        (
            "status",
            "status fields other than",
            with(|object| push(&mut object["status"]["conditions"], json!({"type": "Ready2", "status": "True"}))),
        ),
        ("status", "finalizers", with(|object| push(&mut object["metadata"]["finalizers"], json!(FINALIZER)))),
        ("scale", "scale", assigned()),
    ] {
        let message =
            denial(OWN, subresource, &assigned(), &new).unwrap_or_else(|| panic!("{subresource}: {new} was admitted"));
        assert!(message.contains(expected) && message.contains("far"), "{message}");
    }
}

#[test]
fn provider_may_not_write_unassigned_request() {
    let plain = with(|object| object["metadata"]["labels"] = json!({"custom": "x"}));
    let mut claimed = plain.clone();
    claimed["metadata"]["labels"]["cluster.openmcp.cloud/access-by"] = json!("far");
    for username in [OWN, "jane"] {
        assert!(denial(username, "", &plain, &claimed).is_some(), "{username} assigned the request");
        assert!(
            denial(username, "status", &plain, &claimed).is_some(),
            "{username} assigned the request through the status"
        );
    }
    assert!(denial(OWN, "", &plain, &plain).is_some());
}
