//! Compares the versions that Shoots end up with, in profiles whose versions have random stages.
//!
//! Gardener takes smaller steps, so both sides repeat the maintenance until nothing changes.

use allotment_fields::Fields as _;
use allotment_testutil::rng::Rng;
use jiff::{SignedDuration, Timestamp};
use kube::Client;
use serde_json::{Value, json};

use super::{Comparison, FUTURE, PAST, assert_documented, stored_object};
use crate::gardener::garden::api_of;
use crate::harness::eventually;

const RANDOM_CASES: usize = 40;
/// More than the longest chain of updates.
const ROUNDS: usize = 7;
const OPERATION: &str = "gardener.cloud/operation";
/// A Shoot starts with the first version of each list. The last one is always supported.
const KUBERNETES: [&str; 7] = ["1.33.1", "1.33.4", "1.34.1", "1.34.3", "1.35.2", "1.35.4", "1.36.3"];
const IMAGES: [&str; 7] = ["1.0.0", "1.0.1", "1.1.0", "1.1.1", "2.0.0", "2.1.0", "3.0.0"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stage {
    Supported,
    Preview,
    Deprecated,
    Expired,
    Unlisted,
}

#[derive(Debug)]
struct Case {
    kubernetes: [Stage; 7],
    images: [Stage; 7],
    strategy: &'static str,
    follows_releases: bool,
    /// The row of the manual's table, if the results must differ.
    difference: Option<&'static str>,
}

#[derive(Debug, PartialEq)]
struct Versions {
    kubernetes: String,
    image: String,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn both_gardens_update_to_the_same_versions() {
    let mut comparison = Comparison::start().await;
    let mut cases = fixed_cases();
    cases.extend((0..RANDOM_CASES).map(|_| Case::random(&mut comparison.rng)));
    let mut shoots = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        shoots.push(comparison.prepare(&format!("m{number}"), case).await);
    }

    for _ in 0..ROUNDS {
        for shoot in &shoots {
            comparison.patch(shoot, &json!({"metadata": {"annotations": {OPERATION: "maintain"}}})).await;
        }
        for shoot in &shoots {
            for side in comparison.sides() {
                versions_after_maintenance(side, shoot).await;
            }
        }
    }

    for (case, shoot) in cases.iter().zip(&shoots) {
        let theirs = versions_after_maintenance(&comparison.garden.admin, shoot).await;
        let ours = versions_after_maintenance(&comparison.platform, shoot).await;
        case.difference.into_iter().for_each(assert_documented);
        let is_expired_either_way =
            theirs.kubernetes == ours.kubernetes && case.has_expired(&theirs.image) && case.has_expired(&ours.image);
        if is_expired_either_way {
            assert_documented("The next minor or major image version has expired too");
        } else if (theirs != ours) != case.difference.is_some() {
            comparison.surprises.push(format!("{case:?}: Gardener has {theirs:?}, and the platform {ours:?}"));
        }
    }
    comparison.assert_no_surprises();

    let stepped = versions_after_maintenance(&comparison.platform, &shoots[0]).await;
    assert_eq!([stepped.kubernetes, stepped.image], ["1.35.4", "1.0.0"]);
}

fn fixed_cases() -> Vec<Case> {
    use Stage::{Deprecated, Expired, Supported, Unlisted};
    let case = |kubernetes, images, follows_releases, difference| Case {
        kubernetes,
        images,
        strategy: "major",
        follows_releases,
        difference,
    };
    let current = [Supported; 7];
    vec![
        case([Expired, Expired, Expired, Expired, Supported, Supported, Supported], current, false, None),
        case(
            [Expired, Unlisted, Supported, Deprecated, Supported, Supported, Supported],
            current,
            false,
            Some("The newest release of the next minor version is deprecated"),
        ),
    ]
}

impl Case {
    fn random(rng: &mut Rng) -> Self {
        Case {
            kubernetes: random_stages(rng),
            images: random_stages(rng),
            strategy: rng.choose(&["patch", "minor", "major"]),
            follows_releases: rng.choose(&[false, true]),
            difference: None,
        }
    }

    fn has_expired(&self, image: &str) -> bool {
        IMAGES.into_iter().zip(self.images).any(|entry| entry == (image, Stage::Expired))
    }

    /// Returns the profile's versions, of which the expired ones have this date.
    fn versions(&self, date: &str) -> Value {
        let image =
            json!({"name": "linux", "updateStrategy": self.strategy, "versions": entries(IMAGES, self.images, date)});
        json!({"kubernetes": {"versions": entries(KUBERNETES, self.kubernetes, date)}, "machineImages": [image]})
    }
}

impl Comparison {
    /// Stores a profile and its Shoot, and then lets the versions expire. Returns the Shoot.
    async fn prepare(&self, name: &str, case: &Case) -> Value {
        let mut profile = stored_object("CloudProfile");
        profile["metadata"] = json!({"name": name, "annotations": {"allotment.dev/automatic-upgrades": "true"}});
        allotment_core::write::merge_apply(&mut profile["spec"], &case.versions(FUTURE));
        profile["spec"]["automaticImageUpdates"] = json!(true);
        self.store(&profile).await;

        // Only the operation may start an update.
        let [begin, end] = [11, 12]
            .map(|hours| (Timestamp::now() + SignedDuration::from_hours(hours)).strftime("%H0000+0000").to_string());
        let updates = json!({"kubernetesVersion": case.follows_releases, "machineImageVersion": case.follows_releases});
        let mut shoot = stored_object("Shoot");
        shoot["metadata"]["name"] = json!(name);
        let spec = &mut shoot["spec"];
        spec["cloudProfile"]["name"] = json!(name);
        spec["kubernetes"]["version"] = json!(KUBERNETES[0]);
        spec["provider"]["workers"][0]["machine"]["image"]["version"] = json!(IMAGES[0]);
        spec["maintenance"] = json!({"timeWindow": {"begin": begin, "end": end}, "autoUpdate": updates});
        self.store(&shoot).await;

        self.patch(&profile, &json!({"spec": case.versions(PAST)})).await;
        shoot
    }
}

fn random_stages(rng: &mut Rng) -> [Stage; 7] {
    use Stage::{Expired, Preview, Supported, Unlisted};
    let mut stages = [(); 7].map(|()| rng.choose(&[Supported, Supported, Preview, Expired, Expired, Unlisted]));
    stages[0] = rng.choose(&[Supported, Expired, Expired]);
    stages[6] = Supported;
    stages
}

fn entries(versions: [&str; 7], stages: [Stage; 7], date: &str) -> Vec<Value> {
    let entry = |(version, stage): (&str, Stage)| match stage {
        Stage::Supported => Some(json!({"version": version})),
        Stage::Preview => Some(json!({"version": version, "classification": "preview"})),
        Stage::Deprecated => Some(json!({"version": version, "classification": "deprecated"})),
        Stage::Expired => Some(json!({"version": version, "expirationDate": date})),
        Stage::Unlisted => None,
    };
    versions.into_iter().zip(stages).filter_map(entry).collect()
}

/// Waits until a Shoot's operation is done, and returns its versions.
async fn versions_after_maintenance(client: &Client, shoot: &Value) -> Versions {
    eventually(async || {
        let stored = json!(api_of(client, shoot).get(shoot.text("metadata.name")).await.expect("a Shoot"));
        if stored["metadata"]["annotations"][OPERATION] == "maintain" {
            return Err(stored);
        }
        let image = stored["spec"]["provider"]["workers"][0].text("machine.image.version");
        Ok(Versions { kubernetes: stored.text("spec.kubernetes.version").to_owned(), image: image.to_owned() })
    })
    .await
}
