//! The machine type, image and volume of a Shoot's worker pools: in their NodePools, and in the Shoot's status.

use allotment_api::catalog::ShootSpec;
use allotment_api::controlplanes::RuntimeKind;
use allotment_api::nodes::NodePool;
use allotment_api::placement::{SeedMachines, ShootStatus};
use allotment_core::agent::workers::{PoolPlan, decide_pools, decide_pools_of_outdated_seed, report_pools};
use allotment_core::agent::{Outcome, Record, Site};
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

fn decode<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("a valid object")
}

fn record() -> Record {
    let site = Site { seed: "vault".into(), cluster: "vault".into(), runtime: RuntimeKind::Process };
    Record { shoot_uid: "u".into(), namespace: "n".into(), name: "c".into(), site, initialized: true, migration: None }
}

fn shoot(image_version: Option<&str>) -> ShootSpec {
    let machine = json!({"type": "large", "image": {"name": "linux", "version": image_version}});
    decode(
        json!({"provider": {"workers": [{"name": "a", "minimum": 2, "machine": machine, "volume": {"size": "50Gi"}}]}}),
    )
}

/// Returns a source as release 0.4 stored it.
fn released_source() -> Value {
    let template = json!({"apiGroup": "example.com", "kind": "TestMachineTemplate", "name": "small"});
    json!({"clusterAPI": {"templateNamespace": "templates", "infrastructureRef": template}})
}

fn with_fields(fields: &Value) -> SeedMachines {
    let mut source = released_source();
    source["clusterAPI"]["machineFields"] = fields.clone();
    decode(json!({"source": source}))
}

fn all_fields() -> SeedMachines {
    with_fields(&json!({"a": "${MACHINE_TYPE}", "b": "${IMAGE_NAME}-${IMAGE_VERSION}", "c": "${VOLUME_SIZE_GIB}"}))
}

fn condition(kind: &str, reason: &str) -> Value {
    let status = if reason == "AsExpected" { "True" } else { "False" };
    json!({"type": kind, "status": status, "reason": reason, "message": "m",
        "lastTransitionTime": "2027-01-01T00:00:00Z"})
}

/// Plans a Shoot whose NodePools are ready. Their condition `MachineSettingsApplied` has this reason.
fn settled_plan(shoot: &ShootSpec, machines: Option<&SeedMachines>, reason: &str) -> PoolPlan {
    let status = json!({"conditions": [condition("Ready", "AsExpected"), condition("MachineSettingsApplied", reason)]});
    let writes = decide_pools(shoot, &record(), machines, &[]).write.into_iter();
    let pools: Vec<NodePool> = writes
        .map(|(name, spec)| decode(json!({"metadata": {"name": name}, "spec": spec, "status": status})))
        .collect();
    decide_pools(shoot, &record(), machines, &pools)
}

#[test]
fn a_seed_without_machine_fields_gets_the_node_pool_of_release_0_4() {
    let released = json!({"controlPlane": "c", "source": released_source(), "replicas": 2,
        "labels": {"worker.gardener.cloud/pool": "a"}});
    let shoot = shoot(Some("1.0"));
    let plan = decide_pools(&shoot, &record(), Some(&decode(json!({"source": released_source()}))), &[]);
    assert_eq!(json!(plan.write), json!([["c-a", released]]));

    // A Seed that still runs that release would drop the new fields.
    let outdated = decide_pools_of_outdated_seed(&shoot, &record(), all_fields(), &[]);
    assert_eq!(outdated.write, plan.write);
    assert!(format!("{:?}", outdated.settings).contains("SeedOutdated"), "{outdated:?}");
}

#[test]
fn a_shoot_says_why_its_values_do_not_apply_and_still_succeeds() {
    let manual: SeedMachines = decode(json!({"source": {"manual": {}}}));
    let only_type = with_fields(&json!({"a": "${MACHINE_TYPE}"}));
    let version = Some("1.0");
    for (machines, version, pool_reason, expected) in [
        (Some(all_fields()), version, "AsExpected", "True AsExpected"),
        (None, version, "AsExpected", "False NoMachineSource: Seed vault has no source"),
        (Some(manual), version, "AsExpected", "False FixedMachines: Seed vault has manual machines"),
        (
            Some(with_fields(&json!({}))),
            version,
            "AsExpected",
            "False NoPlaceholder: worker pool a: Seed vault does not",
        ),
        (
            Some(only_type.clone()),
            None,
            "AsExpected",
            "machine.image.name and volume.size; ask an administrator to add",
        ),
        (Some(all_fields()), None, "AsExpected", "machine.image.name only together with machine.image.version"),
        (Some(only_type), version, "ValueRejected", "False ValueRejected: worker pool a: m"),
        (Some(all_fields()), version, "Outdated", "False Outdated"),
        (Some(all_fields()), version, "WaitingForControlPlane", "Unknown WaitingForControlPlane"),
    ] {
        let plan = settled_plan(&shoot(version), machines.as_ref(), pool_reason);
        assert_eq!(plan.gate(Outcome::Done), Outcome::Done, "{expected}");
        let mut status: ShootStatus = decode(json!({"conditions": [condition("VersionExpired", "Expired")]}));
        report_pools(&mut status, Some(&plan), Timestamp::UNIX_EPOCH);
        let found = status.conditions.iter().find(|it| it.type_ == "MachineSettingsApplied").expect(expected);
        let text = format!("{} {}: {}", found.status, found.reason, found.message);
        assert!(text.contains(expected), "{text}");

        // A workerless Shoot keeps only the conditions of other controllers.
        let plan = decide_pools(&ShootSpec::default(), &record(), machines.as_ref(), &[]);
        report_pools(&mut status, Some(&plan), Timestamp::UNIX_EPOCH);
        assert_eq!(json!(status.conditions), json!([condition("VersionExpired", "Expired")]));
    }
}
