//! Tests of the control plane admission rules.

use allotment_api::controlplanes::names;
use allotment_core::controlplanes::Channels;
use serde_json::{Value, json};

use super::*;
use crate::{Caller, Operation, Write};

fn object(kind: &str, spec: Value) -> Value {
    json!({"kind": kind, "metadata": {"name": "c", "namespace": "n", "uid": "u"}, "spec": spec})
}

fn ncp(spec: Value) -> Value {
    object("NestedControlPlane", spec)
}

fn with(mut object: Value, field: &str, value: Value) -> Value {
    object["metadata"][field] = value;
    object
}

fn owned(component: Value, uid: &str) -> Value {
    let owner = json!({"apiVersion": names::API_VERSION, "kind": "NestedControlPlane", "name": "c", "uid": uid,
        "controller": true});
    with(component, "ownerReferences", json!([owner]))
}

fn admit(old: &Value, new: &Value) -> Result<Vec<String>, String> {
    let convert = |value: &Value| allotment_machinery::json::parse(value.to_string().as_bytes()).unwrap();
    let write = Write {
        operation: if old.is_null() { Operation::Create } else { Operation::Update },
        kind: new["kind"].as_str().unwrap(),
        subresource: "",
        namespace: "n",
        name: "c",
        object: &convert(new),
        old: &convert(old),
        caller: &Caller::default(),
        now: Default::default(),
    };
    let (parsed, mut results) =
        (ParsedRequest::parse(&write).map_err(|denial| denial.to_string())?.unwrap(), LookupResults::default());
    for name in parsed.required_lookups(&results) {
        results.put(name, serde_json::from_value(ncp(json!({}))).unwrap());
    }
    parsed.validate(&Channels::embedded(), &results).map_err(|denial| denial.to_string())
}

/// Asserts that the denial contains `expected`, or that the write is admitted if `expected` is empty.
#[track_caller]
fn check(old: &Value, new: &Value, expected: &str) {
    let denial = admit(old, new).err().unwrap_or_default();
    assert!(denial.contains(expected) && denial.is_empty() == expected.is_empty(), "{new}: {denial}");
}

#[test]
fn validates_new_objects() {
    let (etcd, config) = (|spec| object("NestedEtcd", spec), |spec| object("ProviderConfig", spec));
    let patched = |spec| json!({"providerRef": "p", "etcd": {"patches": [{"apiVersion": "v1", "kind": "Service", "spec": spec}]}});
    for (new, expected) in [
        (etcd(json!({"replicas": 3, "version": "9.9.9"})), ""),
        (etcd(json!({"replicas": 2})), "must be odd, at most 5"),
        (etcd(json!({"replicas": 7})), "must be odd, at most 5"),
        (object("NestedAPIServer", json!({"replicas": 2, "channel": "unknown"})), ""),
        (etcd(json!({"version": "../x"})), "spec.version"),
        (etcd(json!({"channel": "Stable"})), "spec.channel"),
        (etcd(json!({"patches": [{"kind": "Service"}]})), "spec.patches[0]: "),
        (etcd(json!({"resources": {"limits": {"cpu": 1}, "requests": {"cpu": "1500m"}}})), "requests[cpu]"),
        (ncp(json!({"etcd": {"name": "e", "namespace": "n", "uid": "ignored"}})), ""),
        (ncp(json!({"etcd": {"name": "e", "namespace": "other"}})), "spec.etcd.namespace"),
        (ncp(json!({"apiserver": {"name": "e", "kind": "NestedEtcd"}})), "must be NestedAPIServer"),
        (ncp(json!({"etcd": {"name": "e", "apiVersion": "apps/v1"}})), "spec.etcd.apiVersion"),
        (ncp(json!({"controlPlaneEndpoint": {"host": "::1", "port": 1}})), ""),
        (ncp(json!({"controlPlaneEndpoint": {"host": "https://a", "port": 1}})), "without a scheme"),
        (with(ncp(json!({})), "name", json!("a".repeat(34))), "at most 33"),
        (with(ncp(json!({})), "annotations", json!({names::RUNTIME: "docker"})), "\"process\""),
        (config(json!({"providerRef": "p", "etcd": {"replicas": 2}})), "spec.etcd.replicas"),
        (config(patched(json!({"sessionAffinity": "None"}))), ""),
        (config(patched(json!({"selector": null}))), "spec.etcd.patches[0]"),
    ] {
        check(&Value::Null, &new, expected);
    }
}

#[test]
fn warns_about_sleep_and_ignored_channels() {
    let new = object("NestedEtcd", json!({"replicas": 0, "version": "3.6.16", "channel": "edge"}));
    let expected = ["spec.replicas is 0: the component sleeps", "spec.channel is ignored because spec.version is set"];
    assert_eq!(admit(&Value::Null, &new).unwrap(), expected);
}

#[test]
fn renders_only_changed_patches_of_owned_components() {
    let patch = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "other"}});
    let (plain, patched) = (object("NestedEtcd", json!({})), object("NestedEtcd", json!({"patches": [patch]})));
    let adopted = owned(patched.clone(), "u");
    check(&plain, &patched, "");
    check(&patched, &adopted, "");
    check(&plain, &adopted, "named c-etcd");
    check(&plain, &owned(patched, "deleted"), "");
    check(&plain, &with(adopted, "annotations", json!({names::MANAGED_BY: "operator"})), "");
}

#[test]
fn fixes_references_and_annotations() {
    let state = |etcd: &str, annotations: Value| with(ncp(json!({"etcd": {"name": etcd}})), "annotations", annotations);
    let initialized = |etcd| state(etcd, json!({names::INITIALIZED: "true"}));
    let on = |runtime: &str| state("a", json!({names::RUNTIME: runtime}));
    check(&state("a", json!({})), &state("b", json!({})), "");
    check(&initialized("a"), &initialized("b"), "immutable");
    check(&initialized("a"), &state("a", json!({})), "immutable");
    check(&on("logical"), &on("process"), "immutable");
    check(&state("a", json!({names::ROTATE: "ca"})), &on("process"), "");
}

#[test]
fn validates_schedulers_like_other_components() {
    let scheduler = |plane: &str, target: &str| {
        let patch = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": target}});
        owned(object("NestedScheduler", json!({"controlPlane": plane, "patches": [patch]})), "u")
    };
    check(&Value::Null, &scheduler("c", "c-scheduler"), "");
    check(&Value::Null, &scheduler("c", "c-controller-manager"), "named c-scheduler");
    check(&Value::Null, &scheduler("n/c", "c-scheduler"), "spec.controlPlane");
    check(&scheduler("c", "c-scheduler"), &scheduler("d", "c-scheduler"), "immutable");
}

#[test]
fn warns_once_that_a_ca_rotation_disconnects_nodes() {
    let network =
        json!({"apiServer": "192.0.2.1:1", "podCidr": "", "serviceCidr": "", "dns": "10.96.0.10", "isLocal": false});
    let rotating = |target: &str, network: &Value| {
        let annotations =
            json!({names::ROTATE: target, allotment_api::nodes::names::NODE_NETWORK: network.to_string()});
        with(ncp(json!({})), "annotations", annotations)
    };
    let (leaves, ca) = (rotating("leaves", &network), rotating("ca", &network));
    assert!(admit(&leaves, &ca).unwrap()[0].contains("kubeadm reset"));
    for (old, new) in [(&ca, &ca), (&ca, &leaves), (&leaves, &rotating("ca", &Value::Null))] {
        assert_eq!(admit(old, new), Ok(Vec::new()));
    }
}
