//! Tests the restrictions on external providers' writes to CRDs and ProviderConfigs.

use std::sync::Arc;

use allotment_admission::{Caller, Config, Denial, Operation, Request, is_provider_restricted, review};
use allotment_core::requests::{Object, RequestIndex};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

const OWN: &str = "planes.cluster.openmcp.cloud";
const CRDS: [&str; 3] = ["apiextensions.k8s.io", "CustomResourceDefinition", "customresourcedefinitions"];

/// Returns an index with one provider for each type of package.
fn index() -> RequestIndex {
    let mut index = RequestIndex::new();
    for (name, package) in [
        ("far", "registry.example.com/planes-cluster-provider:v1"),
        ("near", "./planes.py"),
        ("inside", "builtin:local"),
        ("nameless", "registry.example.com/a..b:v1"),
    ] {
        let provider = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterProvider",
            "metadata": {"name": name}, "spec": {"package": package}});
        index.apply(Object::Provider(Arc::new(serde_json::from_value(provider).expect("a ClusterProvider"))));
    }
    index
}

/// Returns the denial message for a write by the named ClusterProvider.
fn denial(provider: &str, target: [&str; 3], index: Option<&RequestIndex>, new: &Value, old: &Value) -> Option<String> {
    let username = format!("system:serviceaccount:allot-system:provider-{provider}");
    let caller = Caller { username, uid: "u".to_owned(), groups: Vec::new() };
    let operation = match (new, old) {
        (Value::Null, _) => Operation::Delete,
        (_, Value::Null) => Operation::Create,
        _ => Operation::Update,
    };
    let [group, kind, resource] = target;
    assert!(is_provider_restricted(group, resource), "{group} {resource} is not restricted");
    let request = Request {
        operation,
        group,
        kind,
        resource,
        subresource: "",
        namespace: "",
        name: "x",
        object: new,
        old_object: old,
        caller: &caller,
        dry_run: false,
        now: Timestamp::UNIX_EPOCH,
    };
    match review(&Config::default(), index, &request) {
        Ok(_) => None,
        Err(Denial::Forbidden(message)) => Some(message),
        Err(other) => panic!("{other}"),
    }
}

#[track_caller]
fn check(result: Option<String>, expect: Option<&str>, case: &str) {
    match (result, expect) {
        (None, None) => {}
        (Some(message), Some(part)) => assert!(message.contains(part), "{case}: {message}"),
        (result, _) => panic!("{case}: {result:?}"),
    }
}

fn crd(group: &str, plural: &str, kind: &str) -> Value {
    json!({"metadata": {"name": format!("{plural}.{group}")},
        "spec": {"group": group, "names": {"plural": plural, "kind": kind}, "versions": []}})
}

#[test]
fn provider_may_write_crds_only_in_its_group() {
    let cache = index();
    let crd_in = |group: &str| crd(group, "providerconfigs", "ProviderConfig");
    let other = "gardener.cluster.openmcp.cloud";
    for (provider, new, old, expect) in [
        ("far", crd_in(OWN), Value::Null, None),
        ("near", crd_in(OWN), Value::Null, None),
        ("far", crd_in(OWN), crd_in(OWN), None),
        ("near", crd_in(OWN), crd_in(OWN), None),
        ("far", crd_in(OWN), crd(OWN, "providerconfigs", "Earlier"), None),
        ("near", crd_in(OWN), crd(OWN, "providerconfigs", "Earlier"), Some("older ClusterProvider \"far\"")),
        ("far", crd(OWN, "landscapes", "Landscape"), Value::Null, None),
        ("far", crd_in(other), Value::Null, Some("gives group \"planes.cluster.openmcp.cloud\"")),
        ("far", crd_in(other), crd_in(other), Some("its own group only")),
        ("far", crd_in(OWN), crd_in(other), Some("its own group only")),
        ("far", Value::Null, crd_in(other), Some("may not delete CRDs")),
        ("far", Value::Null, crd_in(OWN), Some("may not delete CRDs")),
        ("inside", crd_in("local.cluster.openmcp.cloud"), Value::Null, Some("not in \"local.cluster.openmcp.cloud\"")),
        ("inside", crd_in(OWN), Value::Null, Some("its own group only")),
        ("nameless", crd_in(OWN), Value::Null, Some("its own group only")),
        ("gone", crd_in(OWN), Value::Null, Some("unknown ClusterProvider")),
        ("far", crd_in("cluster.openmcp.cloud"), Value::Null, Some("not in \"cluster.openmcp.cloud\"")),
        ("far", crd_in("kind.cluster.openmcp.cloud"), Value::Null, Some("not in")),
        ("far", crd_in("a.planes.cluster.openmcp.cloud"), Value::Null, Some("its own group only")),
        ("far", crd_in("example.com"), Value::Null, Some("not in \"example.com\"")),
        ("far", json!({"spec": {}}), Value::Null, Some("not in \"\"")),
    ] {
        check(denial(provider, CRDS, Some(&cache), &new, &old), expect, &format!("{provider} {new} {old}"));
    }
    check(denial("far", CRDS, None, &crd_in(OWN), &Value::Null), Some("retry the request"), "no snapshot");
}

#[test]
fn provider_crds_cannot_alter_provider_configs() {
    let cache = index();
    let with = |plural: &str, kind: &str, change: fn(&mut Value)| {
        let mut crd = crd(OWN, plural, kind);
        let reference = json!({"type": "object", "properties": {"name": {"type": "string"}}});
        // A field may be named `default`.
        let spec = json!({"type": "object", "properties": {"providerRef": {"type": "string"}, "aSecretRef": reference,
            "default": {"type": "string"}, "list": {"type": "array", "items": {"type": "object", "properties": {}}}}});
        let status = json!({"type": "object", "properties": {"phase": {"type": "string", "default": "New"}}});
        let schema = json!({"type": "object", "properties": {"spec": spec, "status": status}});
        crd["spec"]["versions"] =
            json!([{"name": "v1alpha0"}, {"name": "v1alpha1", "schema": {"openAPIV3Schema": schema}}]);
        crd["spec"]["conversion"] = json!({"strategy": "None"});
        change(&mut crd);
        crd
    };
    fn spec(crd: &mut Value) -> &mut Value {
        let schema = &mut crd["spec"]["versions"][1]["schema"]["openAPIV3Schema"];
        &mut schema["properties"]["spec"]
    }
    let default = |crd: &mut Value| spec(crd)["properties"]["aSecretRef"]["default"] = json!({"name": "k"});
    let webhook = |crd: &mut Value| crd["spec"]["conversion"] = json!({"strategy": "Webhook"});
    for (plural, kind, change, expect) in [
        ("providerconfigs", "ProviderConfig", (|_| {}) as fn(&mut Value), None),
        ("providerconfigs", "Foo", |_| {}, Some("must be used together")),
        ("foos", "ProviderConfig", |_| {}, Some("must be used together")),
        ("providerconfigs", "ProviderConfig", default, Some("versions[1].schema.openAPIV3Schema.properties[spec]")),
        ("providerconfigs", "ProviderConfig", |object| spec(object)["default"] = json!({}), Some(".default")),
        (
            "providerconfigs",
            "ProviderConfig",
            |object| spec(object)["properties"]["list"]["items"]["properties"]["x"] = json!({"default": 1}),
            Some("properties[list].items.properties[x].default"),
        ),
        (
            "providerconfigs",
            "ProviderConfig",
            |object| spec(object)["additionalProperties"] = json!({"default": "k"}),
            Some("additionalProperties.default"),
        ),
        ("providerconfigs", "ProviderConfig", |object| spec(object)["status"] = json!({"default": "ignored"}), None),
        (
            "providerconfigs",
            "ProviderConfig",
            |object| spec(object)["properties"]["status"] = json!({"default": "k"}),
            Some("properties[status].default"),
        ),
        ("providerconfigs", "ProviderConfig", webhook, Some("spec.conversion")),
        ("foos", "Foo", webhook, Some("spec.conversion")),
        ("foos", "Foo", default, None),
        (
            "foos",
            "Foo",
            |object| object["metadata"]["ownerReferences"] = json!([{"uid": "gone"}]),
            Some("metadata.ownerReferences"),
        ),
    ] {
        let new = with(plural, kind, change);
        check(denial("far", CRDS, Some(&cache), &new, &Value::Null), expect, &new.to_string());
        let before = with("providerconfigs", "ProviderConfig", |_| {});
        check(denial("far", CRDS, Some(&cache), &new, &before), expect, &format!("changed to {new}"));
    }
}

#[test]
fn provider_configs_are_protected_by_resource_name() {
    let config = |spec: Value| json!({"metadata": {"name": "x"}, "spec": spec});
    let (before, after) = (config(json!({"a": 1})), config(json!({"a": 2})));
    let mut with_finalizer = before.clone();
    with_finalizer["metadata"]["finalizers"] = json!(["example.com/x"]);
    let mut owned = before.clone();
    owned["metadata"]["ownerReferences"] = json!([{"uid": "gone"}]);
    for kind in ["ProviderConfig", "Foo"] {
        for (new, old, expect) in [
            (&with_finalizer, &before, None),
            (&after, &before, Some("may only update the status and finalizers")),
            (&after, &Value::Null, Some("may only update the status and finalizers")),
            (&Value::Null, &before, Some("may only update the status and finalizers")),
            (&owned, &before, Some("may only update the status and finalizers")),
        ] {
            let result = denial("far", [OWN, kind, "providerconfigs"], None, new, old);
            check(result, expect, &format!("{kind} {new} {old}"));
        }
    }
}
