//! Tests of the kubernetes runtime's decisions.

use std::sync::Arc;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind};
use k8s_openapi::api::core::v1::{Pod, Service};
use serde_json::{Value, json};

use super::*;
use crate::controlplanes::ControlPlane;

const EMPTY: &str = r#"{"level":"fatal","error":"cannot fetch cluster info from peer urls: could not retrieve"}"#;

fn parse<T: serde::de::DeserializeOwned>(value: Value) -> Arc<T> {
    Arc::new(serde_json::from_value(value).expect("a valid object"))
}

fn plane(initialized: bool) -> ControlPlane {
    let ncp = parse::<NestedControlPlane>(json!({"metadata": {"namespace": "n", "name": "c", "uid": "u"}, "spec": {}}));
    ControlPlane { initialized, ..ControlPlane::of(&ncp, RuntimeKind::Kubernetes) }
}

/// Returns three replicas with bound volumes, in a rollout from version 1 to version 2.
fn observed(status: Value) -> Observed {
    let set = json!({"metadata": {"generation": 2, "annotations": {VERSION: "1"}}, "status": status,
        "spec": {"replicas": 3, "template": {"metadata": {"annotations": {VERSION: "2", SECRETS_REVISION: "r"}}}}});
    let claims = (0..3).map(|ordinal| (ordinal, parse(json!({"spec": {"volumeName": "v"}})))).collect();
    Observed { stateful_set: Some(parse(set)), claims, ..Observed::default() }
}

fn exited(log: &str, started: bool) -> Arc<Pod> {
    let last = json!({"terminated": {"exitCode": 1, "message": log}});
    parse(json!({"status": {"containerStatuses": [{"name": "etcd", "started": started, "lastState": last}]}}))
}

#[test]
fn version_and_revision_change_when_the_rollout_completes() {
    for (generation, ready, updated, expected) in [
        (1, 3, 3, (false, Some("1"), None)),
        (2, 3, 2, (true, Some("1"), None)),
        (2, 2, 3, (false, Some("1"), None)),
        (2, 3, 3, (true, Some("2"), Some("r"))),
    ] {
        let observed = observed(json!({"observedGeneration": generation, "readyReplicas": ready,
            "updatedReplicas": updated, "updateRevision": "x"}));
        let state = observed.state(&plane(true), ComponentKind::Etcd);
        assert_eq!((observed.is_ready(), state.version.as_deref(), state.secrets_revision.as_deref()), expected);
    }
}

#[test]
fn etcd_bootstraps_only_once() {
    let (new, nothing, starting) = (plane(false), Observed::default(), observed(json!({})));
    let first = MemberConfig::decide(&new, 3, None, &nothing);
    assert_eq!((first.size, first.bootstrapped), (3, false));
    let stored = first.render(&new);
    assert_eq!(MemberConfig::decide(&new, 1, Some(&stored), &nothing).size, 1);
    assert_eq!(MemberConfig::decide(&new, 1, Some(&stored), &starting), first);

    let formed = MemberConfig::for_members(&new, &[0, 1, 2], false);
    let ready = observed(json!({"observedGeneration": 2, "readyReplicas": 3}));
    assert_eq!(MemberConfig::decide(&new, 5, Some(&stored), &ready), formed);
    assert_eq!(MemberConfig::decide(&new, 0, Some(&formed.render(&new)), &nothing), formed);
    // The ConfigMap was deleted, with and without the volumes.
    assert_eq!(MemberConfig::decide(&plane(true), 3, None, &nothing), formed);
    assert_eq!(MemberConfig::decide(&plane(true), 1, None, &starting), formed);
}

#[test]
fn data_is_lost_only_if_every_volume_is_empty() {
    for (last, lost) in [(exited(EMPTY, false), true), (exited(EMPTY, true), false), (exited("bad flag", false), false)]
    {
        let pods = [(0, exited(EMPTY, false)), (1, exited(EMPTY, false)), (2, last)].into();
        let state = Observed { pods, ..observed(json!({})) }.state(&plane(true), ComponentKind::Etcd);
        assert_eq!(state.data_loss.is_some(), lost);
    }
}

#[test]
fn new_members_never_get_a_former_members_volume() {
    let pods = [(0, exited(EMPTY, false)), (1, exited("removed from the cluster", false))].into();
    let observed = Observed { pods, ..observed(json!({})) };
    let slots = [0, 1, 2, 3].map(|ordinal| decide_slot(ordinal, 5, &observed));
    assert_eq!(slots, [Slot::Free, Slot::Stale, Slot::Pending, Slot::Free]);
    assert_eq!(decide_slot(2, 2, &observed), Slot::Stale);
}

#[test]
fn endpoint_follows_the_service_type() {
    let exposure = Exposure { node_address: Some("nodes.example".to_owned()), ..Exposure::default() };
    for (kind, ingress, initialized, expected) in [
        ("ClusterIP", json!([]), false, Some("c-apiserver.n.svc:6443")),
        ("NodePort", json!([]), false, Some("nodes.example:30001")),
        ("LoadBalancer", json!([]), false, None),
        ("LoadBalancer", json!([]), true, Some("c-apiserver.n.svc:6443")),
        ("LoadBalancer", json!([{"ip": "2001:db8::1"}]), false, Some("[2001:db8::1]:6443")),
    ] {
        let service = parse::<Service>(json!({"spec": {"type": kind, "ports": [{"port": 6443, "nodePort": 30001}]},
            "status": {"loadBalancer": {"ingress": ingress}}}));
        let network = exposure.network(&plane(initialized), Some(&service)).ok();
        assert_eq!(network.map(|network| network.endpoint.to_string()).as_deref(), expected);
    }
}

#[test]
fn restores_with_a_program_that_the_image_has() {
    for (version, image, expected) in [
        ("3.5.21", "registry.k8s.io/etcd:3.5.21-0", "etcdctl"),
        ("3.5.21", "mirror.example:5000/etcd@sha256:00", "etcdctl"),
        ("3.5.21", "mirror.example/etcd:v3.6.8@sha256:00", "etcdutl"),
        ("3.6.16", "mirror.example/etcd:1.0.0", "etcdutl"),
    ] {
        let template = json!({"metadata": {"annotations": {VERSION: version}},
            "spec": {"containers": [{"name": "etcd", "image": image, "args": ["--data-dir=/data"]}]}});
        let set = json!({"metadata": {"annotations": {"controlplane.allotment.dev/shell-image": "shell"}},
            "spec": {"template": template, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}});
        let plan = RestorePlan::new(&plane(true), &serde_json::from_value(set).unwrap(), 1).unwrap();
        assert_eq!(json!(plan.pod)["spec"]["initContainers"][1]["command"][0], expected, "{image}");
    }
}
