//! Tests which machines start before their API server responds.

use allotment_api::controlplanes::{Component, ComponentKind, ComponentSpec, NestedControlPlane};
use allotment_api::reasons::NodeReason;
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::{merge, pool};
use crate::controlplanes::update::record_applied;
use crate::nodes::early_start::{EarlyStart, starting_version};
use crate::nodes::{Machine, NodeProblem, Start};

fn apiserver(applied_version: Option<&str>) -> Component {
    let mut component = Component {
        control_plane: None,
        kind: ComponentKind::ApiServer,
        metadata: Default::default(),
        spec: ComponentSpec::default(),
        status: None,
    };
    if let Some(version) = applied_version {
        let spec = ComponentSpec { version: Some(version.to_owned()), ..ComponentSpec::default() };
        record_applied(&mut component.metadata, &spec);
    }
    component
}

/// Returns a control plane in its first start, changed by a merge patch.
fn control_plane(patch: &Value) -> NestedControlPlane {
    let mut ncp = json!(NestedControlPlane::new("demo", Default::default()));
    ncp["status"] = json!({"phase": "Provisioning", "members": [{"name": "demo-etcd-0", "restartCount": 0}]});
    merge(&mut ncp, patch);
    serde_json::from_value(ncp).unwrap()
}

fn machine(name: &str, is_waiting: bool) -> Machine {
    Machine {
        name: name.to_owned(),
        pool: "a".to_owned(),
        version: "1.36.3".to_owned(),
        problem: None,
        started: Some(Timestamp::UNIX_EPOCH),
        mounts: None,
        is_waiting,
    }
}

#[test]
fn only_a_healthy_first_start_has_a_version() {
    let started = apiserver(Some("1.36.3"));
    let healthy = control_plane(&json!({}));
    let waiting = NodeProblem::new(NodeReason::WaitingForControlPlane, "");
    assert_eq!(starting_version(&healthy, &started, &waiting), Some(Version::new(1, 36, 3)));

    assert_eq!(starting_version(&healthy, &apiserver(None), &waiting), None, "etcd is not ready");
    for reason in [NodeReason::AdmissionBypassed, NodeReason::ProgramNotFound] {
        assert_eq!(starting_version(&healthy, &started, &NodeProblem::new(reason, "")), None, "{reason:?}");
    }
    for patch in [
        json!({"status": {"phase": "Sleeping"}}),
        json!({"status": {"phase": "NotReady"}}),
        json!({"status": {"errors": ["apiserver-0 exited with code 1"]}}),
        json!({"status": {"members": [{"name": "demo-apiserver-0", "restartCount": 1}]}}),
        json!({"metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"}}),
    ] {
        assert_eq!(starting_version(&control_plane(&patch), &started, &waiting), None, "{patch}");
    }
}

#[test]
fn the_running_version_replaces_the_requested_one() {
    let ncp = control_plane(&json!({"status": {"version": "1.36.3"}}));
    let waiting = NodeProblem::new(NodeReason::WaitingForControlPlane, "");
    assert_eq!(starting_version(&ncp, &apiserver(Some("1.36.0")), &waiting), Some(Version::new(1, 36, 3)));
}

#[test]
fn waiting_machines_follow_the_size_of_the_pool() {
    let local = pool("a", "local", json!({"replicas": 2}));
    assert_eq!(EarlyStart::decide(&local, &[], true).run, ["a-1", "a-2"]);

    let plan = EarlyStart::decide(&local, &[machine("a-1", true), machine("a-3", true)], true);
    assert_eq!(plan.run, ["a-1", "a-2"]);
    assert_eq!(plan.remove, ["a-3"]);

    let manual = pool("a", "manual", json!({"replicas": 2}));
    assert_eq!(EarlyStart::decide(&manual, &[], true), EarlyStart::default());
}

#[test]
fn only_waiting_machines_are_removed() {
    let local = pool("a", "local", json!({"replicas": 2}));
    let machines = [machine("a-1", false), machine("a-2", true), machine("a-3", false)];

    let stalled = EarlyStart::decide(&local, &machines, false);
    assert!(stalled.run.is_empty(), "{stalled:?}");
    assert_eq!(stalled.remove, ["a-2"]);

    let starting = EarlyStart::decide(&local, &machines, true);
    assert_eq!(starting.run, ["a-2"]);
    assert!(starting.remove.is_empty(), "{starting:?}");
}

#[test]
fn the_time_limit_of_a_start_does_not_run_while_a_machine_waits() {
    assert_eq!(Start::of(&[machine("a-1", true)]), Start::Unknown);
    assert_eq!(Start::of(&[machine("a-1", false)]), Start::At(Timestamp::UNIX_EPOCH));
}
