//! The placement scenario: two schedulers and several clients compete for small Seeds while the policy changes.
//!
//! Binds follow each policy change at once, so they run ahead of the watches, the copies and the taints.

pub(crate) mod chain;
pub(crate) mod chain_invariants;
mod invariants;

use std::time::Duration;

use allotment_api::catalog::{API_VERSION, CloudProfile, Shoot};
use allotment_api::placement::{BINDING_SUBRESOURCE, Seed};
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::write::ObjectKey;
use allotment_testutil::rng::Rng;
use futures::future::join_all;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tokio::time::sleep;

use crate::platform::SimulatedPlatform;
use crate::simulation::{converge, has_violations};
use crate::workload::{api, best_effort, create, delete, delete_cluster_scoped, patch, shoot_metadata, wipe_status};

pub(crate) use invariants::PlacementModel;

const SEEDS: [&str; 4] = ["s0", "s1", "s2", "s3"];
const TIERS: [&str; 3] = ["gold", "silver", "bronze"];
const PROJECTS: [&str; 3] = ["a", "b", "c"];
const GROUP: &str = "acme";
const SHOOT_NAMESPACES: [&str; 4] = ["garden-a", "garden-b", "garden-c", "default"];
const BINDING_NAMESPACES: [&str; 3] = ["gardenprojectgroup-acme", "garden-a", "garden-c"];
const CAPACITY: usize = 2;
const STEPS: usize = 25;
/// Number of concurrent Shoot writes per step.
const BURST: usize = 5;
/// Maximum number of store steps before a scheduled crash.
const MAX_CRASH_STEPS: usize = 200;
/// A wait that outlasts the reservation of a write that crashed.
const RESERVATION_WAIT: Duration = Duration::from_secs(100);

enum Action {
    Create(ObjectKey, Option<&'static str>),
    Migrate(ObjectKey, &'static str),
    Delete(ObjectKey),
}

/// Runs the scenario and returns its steady-state violations.
pub(crate) async fn run_scenario(platform: &mut SimulatedPlatform, mut rng: Rng) -> Vec<String> {
    prepare(&platform.admin()).await;
    platform.enable_faults(true);
    for step in 0..STEPS {
        let client = platform.admin();
        disturb(platform, &mut rng).await;
        let actions = (0..BURST).map(|index| choose(platform, &mut rng, format!("shoot-{step}-{index}")));
        join_all(actions.map(|action| perform(&client, action))).await;
        sleep(Duration::from_millis(rng.below(1_500) as u64)).await;
        platform.ensure_running().await;
        if has_violations(platform) {
            return Vec::new();
        }
    }
    platform.enable_faults(false);
    sleep(RESERVATION_WAIT).await;
    let mut violations = check_converged(platform, "after the faults").await;
    if platform.checker.report().model.placement.binds == 0 {
        violations.push("the workload bound no Shoot".to_owned());
    }
    for key in shoots(platform) {
        wipe_status::<Shoot>(api(&platform.admin(), &key), &key.name).await;
    }
    platform.kill();
    violations.extend(check_converged(platform, "after every status was wiped").await);
    for name in SEEDS {
        delete_cluster_scoped::<Seed>(&platform.admin(), name).await;
    }
    for key in shoots(platform) {
        delete::<Shoot>(&platform.admin(), &key).await;
    }
    violations.extend(check_converged(platform, "after everything was deleted").await);
    violations
}

async fn check_converged(platform: &mut SimulatedPlatform, phase: &str) -> Vec<String> {
    converge(platform, phase, |model, _, _| model.placement.check_steady_state()).await
}

async fn prepare(client: &Client) {
    let spec = json!({"type": "local", "kubernetes": {"versions": [{"version": "1.30.1"}]}, "regions": [{"name": "r1"}],
        "machineImages": [{"name": "linux", "versions": [{"version": "1.0.0"}]}],
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"}]});
    create::<CloudProfile>(Api::all(client.clone()), json!({"metadata": {"name": "central"}, "spec": spec})).await;
    let seeds = Api::<Seed>::all(client.clone());
    for (name, tier) in SEEDS.into_iter().zip(TIERS.into_iter().cycle()) {
        let spec = json!({"provider": {"type": "local", "region": "r1"}});
        create(seeds.clone(), json!({"metadata": {"name": name, "labels": {"tier": tier}}, "spec": spec})).await;
        let status = json!({"conditions": [{"type": "Ready", "status": "True"}], "allocatable": {"shoots": CAPACITY}});
        best_effort(seeds.patch_status(name, &PatchParams::default(), &Patch::Merge(json!({"status": status})))).await;
    }
    for name in PROJECTS {
        create::<Project>(Api::all(client.clone()), json!({"metadata": {"name": name}, "spec": {}})).await;
    }
    let group = json!({"metadata": {"name": GROUP}, "spec": {"projects": ["a", "b"]}});
    create::<ProjectGroup>(Api::all(client.clone()), group).await;
    sleep(Duration::from_secs(1)).await;
}

/// Changes the policy or schedules a crash.
async fn disturb(platform: &SimulatedPlatform, rng: &mut Rng) {
    let client = platform.admin();
    let owner = rng.below(BINDING_NAMESPACES.len());
    let key = ObjectKey::new(BINDING_NAMESPACES[owner], format!("binding-{owner}-{}", rng.below(2)));
    let labels = json!({"tier": rng.pick(&TIERS)});
    match rng.below(100) {
        0..30 => {
            let binding = json!({"apiVersion": API_VERSION, "kind": "SeedBinding", "metadata": {"name": key.name},
                "taintSeed": rng.per_mille(400), "seedSelector": {"matchLabels": labels}});
            create::<SeedBinding>(api(&client, &key), binding).await;
        }
        30..50 => delete::<SeedBinding>(&client, &key).await,
        50..65 => {
            let projects: Vec<_> = PROJECTS.into_iter().filter(|_| rng.per_mille(600)).collect();
            patch::<ProjectGroup>(Api::all(client), GROUP, json!({"spec": {"projects": projects}})).await;
        }
        65..78 => {
            let name = *rng.pick(&SEEDS);
            patch::<Seed>(Api::all(client), name, json!({"metadata": {"labels": labels}})).await;
        }
        78..92 => platform.kill_controllers_after(rng.below(MAX_CRASH_STEPS) as u64, rng.below(2)),
        _ => platform.kill_after(rng.below(MAX_CRASH_STEPS) as u64),
    }
}

/// Picks a write. Deletions become likelier as the Seeds fill up, which keeps them close to their capacity.
fn choose(platform: &SimulatedPlatform, rng: &mut Rng, name: String) -> Action {
    let existing = shoots(platform);
    let seed = *rng.pick(&SEEDS);
    match existing.get(rng.below(2 * CAPACITY * SEEDS.len())).cloned() {
        Some(key) if rng.per_mille(300) => Action::Migrate(key, seed),
        Some(key) => Action::Delete(key),
        None => Action::Create(ObjectKey::new(*rng.pick(&SHOOT_NAMESPACES), name), rng.per_mille(400).then_some(seed)),
    }
}

async fn perform(client: &Client, action: Action) {
    match action {
        Action::Create(key, seed) => {
            let spec = json!({"cloudProfileName": "central", "region": "r1", "kubernetes": {"version": "1.30.1"},
                "provider": {"type": "local"}, "seedName": seed});
            create::<Shoot>(api(client, &key), json!({"metadata": shoot_metadata(&key.name), "spec": spec})).await;
        }
        Action::Migrate(key, seed) => {
            let api = api::<Shoot>(client, &key);
            let patch = Patch::Merge(json!({"spec": {"seedName": seed}}));
            best_effort(api.patch_subresource(BINDING_SUBRESOURCE, &key.name, &PatchParams::default(), &patch)).await;
        }
        Action::Delete(key) => delete::<Shoot>(client, &key).await,
    }
}

fn shoots(platform: &SimulatedPlatform) -> Vec<ObjectKey> {
    platform.checker.report().model.placement.shoots.keys().cloned().collect()
}
