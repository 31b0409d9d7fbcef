//! Compares the Seeds that both schedulers choose for random Shoots.

use allotment_fields::Fields as _;
use allotment_testutil::rng::Rng;
use kube::Client;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use super::{Comparison, assert_documented, stored_object};
use crate::gardener::garden::{CORE, PROJECT, api_of, seed_manifest};
use crate::gardener::gardenlet::send_heartbeat;
use crate::harness::eventually;

const SEEDS: usize = 7;
const SHOOTS_PER_STRATEGY: usize = 60;
const REGIONS: [&str; 4] = ["eu-west-1", "eu-west-2", "eu-north-1", "us-east-1"];
/// The profiles, and the provider types that their Seeds can have.
const PROFILES: [(&str, &str); 2] = [("own", "lab"), ("any", "*")];

#[derive(Debug, PartialEq)]
enum Placement {
    Rejected,
    Pending,
    On(String),
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn both_schedulers_choose_the_same_seeds() {
    let mut comparison = Comparison::start().await;
    for (name, provider) in PROFILES {
        let mut profile = stored_object("CloudProfile");
        profile["metadata"]["name"] = json!(name);
        profile["spec"]["seedSelector"] = json!({"matchLabels": {"compared": "true"}, "providerTypes": [provider]});
        comparison.store(&profile).await;
    }
    let mut seeds = Vec::new();
    for index in 0..SEEDS {
        let seed = random_seed(index, &mut comparison.rng);
        comparison.add_seed(index, &seed).await;
        seeds.push(seed);
    }

    let mut placed = 0;
    for strategy in ["SameRegion", "MinimalDistance"] {
        comparison.set_strategy(strategy).await;
        for number in 0..SHOOTS_PER_STRATEGY {
            let shoot = random_shoot(&format!("s{}{number}", strategy.len()), &mut comparison.rng);
            let [gardener, platform] = comparison.sides();
            let (theirs, ours) = tokio::join!(place(gardener, &shoot), place(platform, &shoot));
            placed += usize::from(matches!(ours, Placement::On(_)));
            let is_by_distance = strategy == "MinimalDistance" && shoot["spec"]["purpose"] != "testing";
            if theirs != ours && !(is_by_distance && prefers_own_provider(&seeds, &theirs, &ours)) {
                comparison.surprises.push(format!("{strategy} {}: {theirs:?}, but {ours:?}", shoot["spec"]));
            }
        }
    }

    assert!(placed > 0, "the seed {} leaves nothing to compare", comparison.seed);

    assert_documented(
        "`spec.seedName` names a hidden Seed, or one of another provider if the profile has no `providerTypes`",
    );
    let pinned = filler("pinned", "seed0");
    assert_eq!(place(&comparison.garden.admin, &pinned).await, Placement::On("seed0".to_owned()));
    assert_eq!(place(&comparison.platform, &pinned).await, Placement::Rejected);
    comparison.assert_no_surprises();
}

impl Comparison {
    /// Adds a ready Seed. Its load is unique, because Gardener breaks ties at random, and stays so if a cache lags.
    async fn add_seed(&self, index: usize, seed: &Value) {
        let name = seed.text("metadata.name");
        self.store(seed).await;
        send_heartbeat(&self.garden.admin, name).await.expect("a write");
        let ready = Patch::Merge(json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}));
        api_of(&self.platform, seed).patch_status(name, &PatchParams::default(), &ready).await.expect("a write");

        for number in 0..2 * index {
            self.store(&filler(&format!("f{index}x{number}"), name)).await;
        }
    }

    async fn set_strategy(&mut self, strategy: &str) {
        let config = json!({"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": "allotment-scheduler", "namespace": "garden"}, "data": {"strategy": strategy}});
        crate::agent::fixture::apply(&self.platform, config).await;
        self.garden.start_scheduler(strategy).await;

        let seeds = api_of(&self.platform, &seed_manifest("any"));
        eventually(async || {
            let seed = json!(seeds.get("seed0").await.expect("a Seed"));
            let is_applied = seed["metadata"]["annotations"].to_string().contains("MinimalDistance")
                == (strategy == "MinimalDistance");
            if is_applied { Ok(()) } else { Err(seed) }
        })
        .await;
    }
}

/// Creates a Shoot, waits for the scheduler's decision, and deletes the Shoot.
async fn place(client: &Client, shoot: &Value) -> Placement {
    let shoots = api_of(client, shoot);
    let name = shoot.text("metadata.name");
    if shoots.create(&PostParams::default(), &serde_json::from_value(shoot.clone()).expect("a Shoot")).await.is_err() {
        return Placement::Rejected;
    }

    let placement = eventually(async || {
        let stored = json!(shoots.get(name).await.expect("a Shoot"));
        let is_refused = stored.text("status.lastOperation.description").starts_with("Failed to schedule")
            || stored.list("status.conditions").iter().any(|it| it["type"] == "Scheduled" && it["status"] == "False");
        match stored["spec"]["seedName"].as_str() {
            Some(seed) => Ok(Placement::On(seed.to_owned())),
            None if is_refused => Ok(Placement::Pending),
            None => Err(stored),
        }
    })
    .await;

    eventually(async || shoots.delete(name, &DeleteParams::default()).await).await;
    eventually(async || shoots.get_opt(name).await.expect("a read").map_or(Ok(()), |it| Err(json!(it)))).await;
    placement
}

/// Returns whether the platform has chosen a Seed of the Shoot's provider, and Gardener one of another provider.
fn prefers_own_provider(seeds: &[Value], theirs: &Placement, ours: &Placement) -> bool {
    assert_documented("Seeds of several providers at the same distance");
    let provider = |placement: &Placement| {
        let seed = seeds.iter().find(|seed| *placement == Placement::On(seed.text("metadata.name").to_owned()));
        seed.map(|seed| seed.text("spec.provider.type"))
    };
    provider(theirs) == Some("other") && provider(ours) == Some("lab")
}

/// The first Seed has the fewest Shoots, and is hidden.
fn random_seed(index: usize, rng: &mut Rng) -> Value {
    let mut seed = seed_manifest(&format!("seed{index}"));
    seed["metadata"]["labels"] = json!({"compared": "true", "tier": rng.pick(&["gold", "silver"])});
    let zones = rng.pick(&[json!(["a"]), json!(["a", "b", "c"])]).clone();

    let spec = &mut seed["spec"];
    spec["provider"] =
        json!({"type": rng.pick(&["lab", "lab", "other"]), "region": rng.pick(&REGIONS), "zones": zones});
    spec["accessRestrictions"] = rng.pick(&[json!([]), json!([{"name": "eu-only"}])]).clone();
    spec["settings"] = json!({"scheduling": {"visible": index > 0}});
    spec["taints"] =
        rng.pick(&[json!([]), json!([]), json!([{"key": "spot"}]), json!([{"key": "team", "value": "a"}])]).clone();
    seed
}

fn random_shoot(name: &str, rng: &mut Rng) -> Value {
    let mut shoot = workerless(name, rng.pick(&PROFILES).0);
    let spec = &mut shoot["spec"];
    spec["region"] = json!(rng.pick(&REGIONS));
    spec["purpose"] = json!(rng.pick(&["evaluation", "production", "testing"]));

    let not_gold = json!({"key": "tier", "operator": "NotIn", "values": ["gold"]});
    let options = [
        ("seedSelector", json!({"matchLabels": {"tier": "gold"}})),
        ("seedSelector", json!({"matchExpressions": [not_gold]})),
        ("seedSelector", json!({"matchLabels": {"seed.gardener.cloud/region": "eu-west-1"}})),
        ("tolerations", json!([{"key": "spot"}])),
        ("tolerations", json!([{"key": "team", "value": "b"}])),
        ("tolerations", json!([{"key": "spot", "value": "any"}, {"key": "team", "value": "a"}])),
        ("accessRestrictions", json!([{"name": "eu-only"}])),
        ("controlPlane", json!({"highAvailability": {"failureTolerance": {"type": "zone"}}})),
    ];
    for _ in 0..rng.choose(&[0, 1, 2]) {
        let (field, value) = rng.pick(&options).clone();
        spec[field] = value;
    }
    shoot
}

/// Returns a Shoot that names its Seed, and tolerates all taints.
fn filler(name: &str, seed: &str) -> Value {
    let mut shoot = workerless(name, "any");
    shoot["spec"]["seedName"] = json!(seed);
    shoot["spec"]["tolerations"] = json!([{"key": "spot"}, {"key": "team", "value": "a"}]);
    shoot
}

fn workerless(name: &str, profile: &str) -> Value {
    let metadata =
        json!({"name": name, "namespace": PROJECT, "annotations": {"confirmation.gardener.cloud/deletion": "true"}});
    json!({"apiVersion": CORE, "kind": "Shoot", "metadata": metadata, "spec": {"cloudProfile": {"name": profile},
        "region": REGIONS[0], "kubernetes": {"version": "1.34.3"}, "provider": {"type": "lab"}}})
}
