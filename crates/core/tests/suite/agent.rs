//! Decisions of the seed agent and of the provider `gardener`.

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::{RuntimeKind, names};
use allotment_api::nodes::NodePool;
use allotment_api::placement::Seed;
use allotment_core::agent::workers::{PoolPlan, decide_pools};
use allotment_core::agent::{
    MigrationBlocker, MovePhase, Observed, Outcome, Plan, PlaneState, Record, Site, check_migration, decide,
    shoot_status, technical_id,
};
use allotment_core::providers::gardener::{
    Placeholders, is_version_confirmed, offered_versions, render_shoot, shoot_health, shoot_name, without_workers,
};
use allotment_core::write::ObjectKey;
use k8s_openapi::jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

fn decode<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("a valid object")
}

fn site(seed: &str) -> Site {
    Site { seed: seed.into(), cluster: seed.into(), runtime: RuntimeKind::Logical }
}

fn record() -> Record {
    decode(json!({"shootUid": "u", "namespace": "n", "name": "c", "site": site("a"), "initialized": true}))
}

fn shoot(seed: &str, version: &str) -> Shoot {
    let spec = json!({"seedName": seed, "kubernetes": {"version": version}});
    decode(json!({"metadata": {}, "spec": spec, "status": {"seedName": "a"}}))
}

fn running() -> PlaneState {
    let annotations = json!({names::INITIALIZED: "true", names::REQUESTED_VERSION: "1.35.4"});
    let status = json!({"ready": true, "version": "1.35.4"});
    PlaneState::Found(decode(json!({"metadata": {"annotations": annotations}, "spec": {}, "status": status})))
}

#[test]
fn follows_versions_but_never_replaces_lost_data() {
    for (version, plane, expected) in [
        ("1.36.3", running(), "SetVersion"),
        ("1.35.3", running(), "would be a downgrade"),
        ("1.37.0", running(), "set it to a 1.36 release first"),
        ("1.35.4", PlaneState::Missing, "restore it"),
        ("1.36.3", PlaneState::Unreachable("down".into()), "down"),
    ] {
        let plan = decide(&Observed { shoot: &shoot("a", version), record: &record(), plane: &plane, target: None });
        assert!(format!("{plan:?}").contains(expected), "{version}: {plan:?}");
    }
}

#[test]
fn migration_can_be_cancelled_only_before_the_commit() {
    let (shoot, moving) = (shoot("a", "1.35.4"), |phase| record().moving(phase, &site("b")));
    let plan = |phase| decide(&Observed { shoot: &shoot, record: &moving(phase), plane: &running(), target: None });
    assert_eq!(plan(MovePhase::Copying), Plan::Save(moving(MovePhase::Cancelling)));
    assert!(matches!(plan(MovePhase::Committing), Plan::Migrate(_)));
}

#[test]
fn seeds_of_one_cluster_exchange_a_shoot_without_removing_anything() {
    let (shoot, alias) = (shoot("b", "1.35.4"), Site { seed: "b".into(), ..site("a") });
    let plan =
        decide(&Observed { shoot: &shoot, record: &record(), plane: &running(), target: Some(&Ok(alias.clone())) });
    assert_eq!(plan, Plan::Save(Record { site: alias, ..record() }));
}

#[test]
fn rejects_migrations_whose_data_cannot_move() {
    use MigrationBlocker::{ExternallyManaged, InProgress, NotReady, OutOfReach, StorageFormat};
    use RuntimeKind::{Kubernetes, Logical, Process};
    let seed = |name: &str, runtime: RuntimeKind, own: bool| -> Seed {
        decode(json!({"metadata": {"name": name},
            "spec": {"secretRef": {"name": "s"}, "provider": {"type": "t", "region": "r"}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}], "clusterIdentity": name,
                "controlPlaneRuntime": runtime, "runsControllers": own}}))
    };
    let (logical, external) = (|name| seed(name, Logical, false), |name| Seed::new(name, Default::default()));
    for (from, to, expected) in [
        (logical("a"), logical("b"), None),
        (seed("a", Process, false), seed("b", Kubernetes, true), None),
        (external("a"), external("b"), None),
        (logical("a"), external("b"), Some(ExternallyManaged("b".into()))),
        (logical("a"), seed("b", Process, false), Some(StorageFormat(Logical, Process))),
        (logical("a"), seed("b", Logical, true), Some(OutOfReach("b".into()))),
        (Seed { status: None, ..logical("a") }, logical("b"), Some(NotReady("a".into()))),
        (logical("b"), logical("c"), Some(InProgress("a".into()))),
        (Seed { status: None, ..logical("b") }, logical("a"), None),
    ] {
        assert_eq!(check_migration(&shoot("a", "1.35.4"), &from, &to).err(), expected);
    }
}

#[test]
fn status_settles() {
    let mut shoot = shoot("a", "1.35.4");
    for outcome in [Outcome::Done, Outcome::Blocked("no".into())] {
        shoot.status = Some(shoot_status(&shoot, Some(&record()), &running(), &outcome, NOW));
        assert_eq!(Some(shoot_status(&shoot, Some(&record()), &running(), &outcome, Timestamp::MAX)), shoot.status);
    }
}

#[test]
fn names_fit_their_limits() {
    assert_eq!(technical_id("p", &"s".repeat(53), "h").len(), 63);
    assert_eq!(technical_id("p", &"s".repeat(54), "h"), "shoot--h");
    assert_eq!(shoot_name("0123456789abcdef"), "s0123456789");
}

#[test]
fn renders_a_workerless_shoot_whose_identity_no_config_can_change() {
    let template = decode(json!({"metadata": {"namespace": "garden-p"}, "spec": {
        "secretBindingName": "b", "networking": {"type": "calico", "services": "10.0.0.0/16"},
        "provider": {"type": "aws", "workers": [{}], "infrastructureConfig": {}}}}));
    let config = decode(json!({"shootTemplate": {"kind": "Seed", "metadata": {"namespace": "other", "labels": 1},
        "spec": {"kubernetes": {"version": "9.9.9"}, "dns": {"domain": "${CLUSTER_NAME}.example.com"}}}}));
    let values = Placeholders { cluster: &ObjectKey::new("n", "c"), cluster_uid: "u", shoot: "s", version: "1.36.3" };
    let expected = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "Shoot",
        "metadata": {"namespace": "garden-p", "name": "s", "annotations": {},
            "labels": {"cluster.openmcp.cloud/cluster-uid": "u"}},
        "spec": {"provider": {"type": "aws"}, "networking": {"services": "10.0.0.0/16"},
            "kubernetes": {"version": "1.36.3"}, "dns": {"domain": "c.example.com"}}});
    assert_eq!(render_shoot(&without_workers(&template), Some(&config), &values), expected);
}

#[test]
fn offers_unexpired_versions_and_previews_only_on_request() {
    let spec = json!({"kubernetes": {"versions": [{"version": "1.10.0", "classification": "preview"},
        {"version": "1.9.0"}, {"version": "1.8.0", "expirationDate": "2020-01-01T00:00:00Z"}]}});
    let offered: Vec<_> = offered_versions(&spec, NOW).into_iter().map(|it| (it.version, it.deprecated)).collect();
    assert_eq!(offered, [("1.9.0".to_owned(), false), ("1.10.0".to_owned(), true)]);
}

#[test]
fn a_routine_reconcile_in_gardener_leaves_the_cluster_healthy() {
    for (state, available, provisioned, expected) in [
        ("Processing", "True", false, "Progressing"),
        ("Failed", "False", false, "Unhealthy"),
        ("Succeeded", "True", false, "Healthy"),
        ("Processing", "Progressing", true, "Healthy"),
        ("Succeeded", "Unknown", true, "Unhealthy"),
    ] {
        let conditions = json!([{"type": "APIServerAvailable", "status": available}]);
        let shoot = json!({"status": {"lastOperation": {"state": state}, "conditions": conditions}});
        assert!(format!("{:?}", shoot_health(&shoot, provisioned)).starts_with(expected), "{shoot}");
    }
}

#[test]
fn version_in_the_spec_counts_only_after_gardener_has_rolled_it_out() {
    for (observed, state, is_confined, expected) in [
        (2, "Succeeded", false, true),
        (1, "Succeeded", false, false),
        (2, "Processing", false, false),
        (2, "Failed", false, false),
        (2, "Succeeded", true, false),
    ] {
        let mut shoot = json!({"metadata": {"generation": 2},
            "spec": {"maintenance": {"confineSpecUpdateRollout": is_confined}},
            "status": {"observedGeneration": observed, "lastOperation": {"state": state}}});
        assert_eq!(is_version_confirmed(&shoot), expected, "{shoot}");
        shoot["status"]["kubernetes"] = json!({"version": "1.36.3"});
        assert!(is_version_confirmed(&shoot), "{shoot}");
    }
}

#[test]
fn workerless_template_has_no_node_masks_or_ssh_keys() {
    let spec = |manager: Value, credentials: Value| {
        json!({"kubernetes": {"kubeControllerManager": manager},
            "maintenance": {"autoRotation": {"credentials": credentials}}})
    };
    let full = spec(json!({"nodeCIDRMaskSizeIPv6": 80}), json!({"sshKeypair": {}, "observability": {}}));
    let template = decode(json!({"metadata": {"namespace": "garden-p"}, "spec": full}));
    assert_eq!(json!(without_workers(&template).spec), spec(json!({}), json!({"observability": {}})));
}

#[test]
fn a_record_holds_the_source_of_a_migration_while_it_is_reachable() {
    let seed = |name: &str, cluster: &str, ready: &str| -> Seed {
        let status = json!({"clusterIdentity": cluster, "conditions": [{"type": "Ready", "status": ready}]});
        decode(json!({"metadata": {"name": name}, "spec": {}, "status": status}))
    };
    let cleaning = record().moving(MovePhase::Cleaning, &site("b"));
    assert!(cleaning.holds(&seed("a", "a", "True")));
    for lost in [seed("a", "a", "False"), seed("a", "other", "True"), seed("c", "a", "True")] {
        assert!(!cleaning.holds(&lost), "{lost:?}");
    }
    assert!(!Record { migration: None, ..cleaning }.holds(&seed("a", "a", "True")));
}

/// Plans one worker pool on a Seed with the source `offered`.
fn plan_pool(worker: &Value, selected: Option<&str>, offered: &str, existing: &[NodePool]) -> PoolPlan {
    let selector = selected.map(|source| json!({"matchLabels": {"seed.allotment.dev/machines": source}}));
    let spec = decode(json!({"seedSelector": selector, "provider": {"workers": [worker]}}));
    let record = Record { site: Site { runtime: RuntimeKind::Process, ..site("a") }, ..record() };
    decide_pools(&spec, &record, Some(&decode(json!({"source": {offered: {}}}))), existing)
}

#[test]
fn only_a_shoot_that_selects_local_machines_gets_them() {
    for (selected, offered, pools) in
        [(None, "manual", 1), (None, "local", 0), (Some("manual"), "local", 0), (Some("local"), "local", 1)]
    {
        assert_eq!(
            plan_pool(&json!({"name": "a"}), selected, offered, &[]).write.len(),
            pools,
            "{selected:?} {offered}"
        );
    }
}

#[test]
fn shoot_succeeds_only_when_its_pools_are_ready() {
    let valid = json!({"name": "a", "minimum": 2, "kubernetes": {"version": "1.34.3"}});
    let (name, spec) = plan_pool(&valid, None, "manual", &[]).write.remove(0);
    assert_eq!((&*name, &*spec.control_plane, spec.version.as_deref()), ("c-a", "c", Some("1.34.3")));
    for (worker, observed, status, reason, expected) in [
        (&valid, 2, "True", "AsExpected", "Done"),
        (&valid, 1, "True", "AsExpected", "Waiting"),
        (&valid, 2, "False", "WaitingForNodes", "Waiting"),
        (&valid, 2, "False", "NoAddress", "Blocked"),
        (&json!({"name": "b", "taints": "none"}), 2, "True", "AsExpected", "workers[0].taints"),
        (&json!({"name": "b", "minimum": 251}), 2, "True", "AsExpected", "workers[0].minimum"),
    ] {
        let ready = json!({"type": "Ready", "status": status, "reason": reason, "message": "",
            "lastTransitionTime": NOW.to_string()});
        let pool = json!({"metadata": {"name": name, "generation": 2}, "spec": spec,
            "status": {"observedGeneration": observed, "conditions": [ready]}});
        let plan = plan_pool(worker, None, "manual", &[decode(pool)]);
        assert!(!plan.has_writes() && format!("{:?}", plan.gate(Outcome::Done)).contains(expected), "{plan:?}");
    }
}

#[test]
fn shoot_reports_a_node_that_its_scale_down_must_keep() {
    let worker = |minimum| json!({"name": "a", "minimum": minimum});
    let (name, spec) = plan_pool(&worker(2), Some("local"), "local", &[]).write.remove(0);
    let pool = json!({"metadata": {"name": name}, "spec": spec});
    // The agent only changes the pool, whose controller knows the volumes.
    let mut plan = plan_pool(&worker(1), Some("local"), "local", &[decode(pool)]);
    let (name, spec) = plan.write.remove(0);
    assert_eq!((spec.template.replicas(), plan.delete.len()), (1, 0));
    let conditions = [("Ready", "True", "AsExpected"), ("UpToDate", "False", "HoldsVolumes")].map(|(kind, status, reason)| {
        json!({"type": kind, "status": status, "reason": reason, "message": "node a-2 stays", "lastTransitionTime": NOW.to_string()})
    });
    let pool = json!({"metadata": {"name": name}, "spec": spec, "status": {"conditions": conditions}});
    let outcome = plan_pool(&worker(1), Some("local"), "local", &[decode(pool)]).gate(Outcome::Done);
    assert!(matches!(&outcome, Outcome::Blocked(message) if message.contains("node a-2 stays")), "{outcome:?}");
}
