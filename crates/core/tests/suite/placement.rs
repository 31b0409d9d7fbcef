//! Fixtures for the placement rule.

mod capacity;
mod guarantees;
mod rule;

use std::sync::Arc;

use allotment_api::catalog::{SeedSelector, Shoot};
use allotment_api::placement::Seed;
use allotment_api::tenancy::names::PROJECT_UIDS;
use allotment_core::placement::views::Explanation;
use allotment_core::placement::{Refusal, Scheduler, ShootEntry, Snapshot};
use allotment_core::write::ObjectKey;
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const NOW: Timestamp = Timestamp::UNIX_EPOCH;
const GROUP: &str = "gardenprojectgroup-acme";

fn decode<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("a valid object")
}

fn merged(mut base: Value, patch: &Value) -> Value {
    let Some(fields) = patch.as_object() else { return patch.clone() };
    for (key, value) in fields {
        base[key] = merged(base[key].take(), value);
    }
    base
}

/// Returns a platform without Seeds. The projects `a` and `b` are in the group `acme`, and `c` is in none.
fn platform() -> Snapshot {
    let mut snapshot = Snapshot::default();
    snapshot.set_profile("central", Some(SeedSelector::default()));
    for name in ["a", "b", "c"] {
        add_project(&mut snapshot, name, name);
    }
    let record = |uid: &str| json!({"uid": uid, "since": "2026-01-01T00:00:00.000000Z"});
    let annotations = json!({PROJECT_UIDS: json!({"a": record("a"), "b": record("b")}).to_string()});
    let group = json!({"metadata": {"name": "acme", "annotations": annotations}, "spec": {"projects": ["a", "b"]}});
    snapshot.policy.set_group("acme", Some(&decode(group)));
    snapshot
}

fn add_project(snapshot: &mut Snapshot, name: &str, uid: &str) {
    snapshot.policy.set_project(name, Some(&decode(json!({"metadata": {"name": name, "uid": uid}, "spec": {}}))));
}

fn add_seed(snapshot: &mut Snapshot, name: &str, patch: &Value) {
    let base = json!({"metadata": {"name": name, "labels": {"id": name}},
        "spec": {"provider": {"type": "aws", "region": "eu-west-1"}},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    snapshot.set_seed(name, Some(Arc::new(decode::<Seed>(merged(base, patch)))));
}

/// Adds a binding that selects the named Seeds and was created at `second`.
fn add_binding(snapshot: &mut Snapshot, namespace: &str, name: &str, second: u8, taints: bool, seeds: &[&str]) {
    let binding = json!({"metadata": {"creationTimestamp": format!("2026-01-01T00:00:{second:02}Z")},
        "taintSeed": taints, "seedSelector": {"matchExpressions": [{"key": "id", "operator": "In", "values": seeds}]}});
    snapshot.policy.set_binding(&ObjectKey::new(namespace, name), Some(&decode(binding)));
}

fn shoot(namespace: &str, name: &str, spec: &Value) -> ShootEntry {
    let base = json!({"cloudProfileName": "central", "region": "eu-west-1", "provider": {"type": "aws"}});
    let metadata = json!({"namespace": namespace, "name": name, "uid": name, "resourceVersion": "1"});
    decode::<Shoot>(json!({"metadata": metadata, "spec": merged(base, spec)})).into()
}

fn store(snapshot: &mut Snapshot, shoot: &ShootEntry) {
    snapshot.set_shoot(&shoot.key, Some(Arc::new(shoot.clone())));
}

fn place<'a>(snapshot: &'a Snapshot, shoot: &ShootEntry) -> Result<&'a str, Refusal> {
    Scheduler::new(snapshot, NOW).place(shoot)
}

fn feasible(snapshot: &Snapshot, shoot: &ShootEntry) -> Vec<String> {
    let verdicts = Explanation::new(snapshot, shoot.clone(), true, NOW).seeds.into_iter();
    verdicts.filter(|verdict| verdict.failures.is_empty()).map(|verdict| verdict.seed.name).collect()
}
