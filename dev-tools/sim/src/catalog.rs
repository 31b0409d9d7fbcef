//! The catalog scenario and its invariants.
//!
//! It runs a workload under faults, lets versions expire, wipes all statuses and deletes everything. It uses its own
//! random stream, so changing it does not affect the seeds of other scenarios.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::catalog::{
    CloudProfile, Date, PrivateCloudProfile, REMOVE_EXPIRED_VERSIONS, RenderedProfile, Shoot,
};
use allotment_core::catalog::{CachedShoot, Parent, ProfileKey, VersionKey, render};
use allotment_core::write::ObjectKey;
use allotment_store::Event;
use allotment_testutil::rng::Rng;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use serde_json::{Value, json};

use crate::model::{Change, change};
use crate::platform::SimulatedPlatform;
use crate::simulation::{converge, has_violations};
use crate::workload::{api, create, delete, delete_cluster_scoped, patch, shoot_metadata, wipe_status};

const NAMESPACES: [&str; 2] = ["team-a", "team-b"];
const PARENTS: [&str; 2] = ["central", "other"];
const NAMES: usize = 3;
/// Steps of the workload.
const STEPS: usize = 40;
/// Maximum number of store steps before a scheduled crash.
const MAX_CRASH_STEPS: usize = 60;
/// Maximum time until a generated expiration date.
const MAX_EXPIRY_SECS: usize = 1_800;
/// Time that a version may remain after it expires.
const EXPIRY_GRACE: SignedDuration = SignedDuration::from_secs(5);
/// A wait that outlasts every generated expiration date.
const EXPIRY_WAIT: Duration = Duration::from_secs(3_600);
/// The machine images that the workload uses.
const IMAGES: [&str; 2] = ["linux", "own"];

/// The catalog's objects, reconstructed from the store's writes.
#[derive(Debug, Default)]
pub(crate) struct CatalogModel {
    pub(crate) profiles: BTreeMap<ObjectKey, CloudProfile>,
    pub(crate) private: BTreeMap<ObjectKey, PrivateCloudProfile>,
    pub(crate) shoots: BTreeMap<ObjectKey, Shoot>,
}

impl CatalogModel {
    /// Applies a write to a catalog kind and records the invariants that it violates.
    pub(crate) fn apply(&mut self, event: &Event, now: Timestamp, violations: &mut Vec<String>) -> Result<(), String> {
        match event.entry.resource.as_str() {
            "cloudprofiles.core.gardener.cloud" => {
                let change = change(&mut self.profiles, event)?;
                self.check_cloud(&change, now, violations);
            }
            "privatecloudprofiles.core.gardener.cloud" => {
                let change = change(&mut self.private, event)?;
                self.check_private(&change, now, violations);
            }
            "shoots.core.gardener.cloud" => drop(change(&mut self.shoots, event)?),
            _ => {}
        }
        Ok(())
    }

    fn users(&self, profile: &ProfileKey) -> impl Iterator<Item = (&ObjectKey, CachedShoot)> {
        let shoots = self.shoots.iter().map(|(key, shoot)| (key, CachedShoot::read(shoot)));
        shoots.filter(move |(_, shoot)| shoot.profile.as_ref() == Some(profile))
    }

    fn parent(&self, private: &PrivateCloudProfile) -> Option<Parent> {
        let name = &private.spec.parent.name;
        let profile = self.profiles.get(&ObjectKey::cluster_wide(name.clone()))?;
        Some(Parent::new(name.clone(), profile.spec.clone()))
    }

    /// Checks that a profile in use is not deleted, that versions are removed only after they expire, and that an image
    /// version in use stays unless the parent has it. The workload itself never removes versions.
    fn check_private(&self, change: &Change<PrivateCloudProfile>, now: Timestamp, violations: &mut Vec<String>) {
        let (key, Some(before)) = (&change.key, &change.before) else { return };
        let id = ProfileKey::Private(key.clone());
        let Some(after) = &change.after else {
            let users = self.users(&id).map(|(user, _)| user.to_string()).collect::<Vec<_>>();
            if !users.is_empty() {
                violations
                    .push(format!("PrivateCloudProfile {key} was deleted while Shoots use it: {}", users.join(", ")));
            }
            return;
        };
        let remaining = versions(after.spec.kubernetes.as_ref(), &after.spec.machine_images);
        let parent = self.parent(before);
        for (version, date) in versions(before.spec.kubernetes.as_ref(), &before.spec.machine_images) {
            if remaining.iter().any(|(kept, _)| *kept == version) {
                continue;
            }
            let own = parent.as_ref().and_then(|parent| parent.date(&version));
            let effective = match own {
                Some(own) => allotment_core::catalog::later(own, date),
                None => date,
            };
            if effective.and_then(Date::at).is_none_or(|at| at > now) {
                violations.push(format!(
                    "{version} was removed from PrivateCloudProfile {key} before its expiration date {effective:?}"
                ));
            }
            let used = self.users(&id).find(|(_, shoot)| shoot.is_live() && shoot.uses(&version));
            if let (None, VersionKey::Image(..), Some((user, _))) = (own, version, used) {
                violations
                    .push(format!("{version} was removed from PrivateCloudProfile {key} while Shoot {user} uses it"));
            }
        }
    }

    fn check_cloud(&self, change: &Change<CloudProfile>, now: Timestamp, violations: &mut Vec<String>) {
        let (name, Some(before)) = (&change.key.name, &change.before) else { return };
        let children = || self.private.iter().filter(|(_, private)| private.spec.parent.name == *name);
        let profiles = || {
            let private = children().map(|(key, _)| ProfileKey::Private(key.clone()));
            std::iter::once(ProfileKey::Cloud(name.clone())).chain(private)
        };
        let Some(after) = &change.after else {
            let users =
                profiles().flat_map(|profile| self.users(&profile).map(|(user, _)| user.clone()).collect::<Vec<_>>());
            let users = children().map(|(key, _)| key.clone()).chain(users).map(|key| key.to_string());
            let users = users.collect::<Vec<_>>();
            if !users.is_empty() {
                violations.push(format!("CloudProfile {name} was deleted while in use by {}", users.join(", ")));
            }
            return;
        };
        let remaining = versions(after.spec.kubernetes.as_ref(), &after.spec.machine_images);
        for (version, date) in versions(before.spec.kubernetes.as_ref(), &before.spec.machine_images) {
            if remaining.iter().any(|(kept, _)| *kept == version) {
                continue;
            }
            if date.and_then(Date::at).is_none_or(|at| at > now) {
                violations.push(format!(
                    "{version} was removed from CloudProfile {name} before its expiration date {date:?}"
                ));
            }
            let users = profiles()
                .any(|profile| self.users(&profile).any(|(_, shoot)| shoot.is_live() && shoot.uses(&version)));
            if users {
                violations.push(format!("{version} was removed from CloudProfile {name} while a Shoot uses it"));
            }
        }
    }

    /// Checks the invariants that hold after convergence.
    fn check_steady_state(&self, now: Timestamp) -> Vec<String> {
        let mut violations = Vec::new();
        for (key, private) in &self.private {
            let status = private.status.clone().unwrap_or_default();
            let rendered = self
                .parent(private)
                .map(|parent| RenderedProfile::new(key.name.clone(), render(&parent, &private.spec).spec));
            if status.cloud_profile != rendered {
                violations.push(format!("the status of PrivateCloudProfile {key} does not match the rendered profile"));
            }
            let users = self.users(&ProfileKey::Private(key.clone())).count();
            let in_use = status.conditions.iter().any(|item| item.type_ == "InUse" && item.status == "True");
            if in_use != (users > 0) {
                violations.push(format!("PrivateCloudProfile {key} reports InUse={in_use}, but {users} Shoots use it"));
            }
            if private.metadata.deletion_timestamp.is_some() && users == 0 {
                violations.push(format!("PrivateCloudProfile {key} is unused but stuck terminating"));
            }
            let spec = rendered.map(|rendered| rendered.spec).unwrap_or_default();
            for (version, date) in versions(spec.kubernetes.as_ref(), &spec.machine_images) {
                let own = versions(private.spec.kubernetes.as_ref(), &private.spec.machine_images);
                let listed = own.iter().any(|(own, _)| *own == version);
                let expired = date.and_then(Date::at).is_some_and(|at| at <= now);
                // Removal lags slightly behind expiration.
                if date.and_then(Date::at).is_some_and(|at| at <= now && now.duration_since(at) < EXPIRY_GRACE) {
                    continue;
                }
                let reported = status.expired_in_use.iter().any(|item| item.path == version.to_string());
                if (listed && expired) != reported {
                    violations.push(format!(
                        "{version} of PrivateCloudProfile {key}: expired {expired}, reported {reported}"
                    ));
                }
            }
        }
        for (key, profile) in &self.profiles {
            let name = &key.name;
            let children = self.private.iter().filter(|(_, private)| private.spec.parent.name == *name);
            let children: Vec<&ObjectKey> = children.map(|(key, _)| key).collect();
            let on = |profile: ProfileKey| self.users(&profile).count();
            let child_shoots: usize = children.iter().map(|key| on(ProfileKey::Private((*key).clone()))).sum();
            let shoots = on(ProfileKey::Cloud(name.clone())) + child_shoots;
            let expected = format!("{} private profiles, {shoots} Shoots", children.len());
            let status = profile.status.clone().unwrap_or_default();
            if !status.conditions.iter().any(|item| item.type_ == "InUse" && item.message.starts_with(&expected)) {
                violations.push(format!("CloudProfile {name} does not report {expected:?}: {:?}", status.conditions));
            }
            if profile.metadata.deletion_timestamp.is_some() && children.len() + shoots == 0 {
                violations.push(format!("CloudProfile {name} is unused but stuck terminating"));
            }
        }
        violations
    }
}

/// Returns a profile's versions and their expiration dates.
fn versions<'a>(
    kubernetes: Option<&'a allotment_api::catalog::Shared<allotment_api::catalog::Kubernetes>>,
    images: &'a [allotment_api::catalog::Shared<allotment_api::catalog::MachineImage>],
) -> Vec<(VersionKey<'a>, Option<&'a Date>)> {
    let kubernetes = kubernetes.into_iter().flat_map(|kubernetes| &kubernetes.versions);
    let kubernetes = kubernetes.map(|item| (VersionKey::Kubernetes(&item.version), item.expiration_date.as_ref()));
    let images = images.iter().flat_map(|image| {
        let key = |version| VersionKey::Image(&image.name, version);
        image.versions.iter().map(move |item| (key(&item.version), item.expiration_date.as_ref()))
    });
    kubernetes.chain(images).collect()
}

/// Runs the scenario and returns its steady-state violations.
pub(crate) async fn run_scenario(platform: &mut SimulatedPlatform, mut rng: Rng) -> Vec<String> {
    prepare(platform, &mut rng).await;
    platform.enable_faults(true);
    for _ in 0..STEPS {
        act(platform, &mut rng).await;
        tokio::time::sleep(Duration::from_millis(rng.below(3_000) as u64)).await;
        platform.ensure_running().await;
        if has_violations(platform) {
            return Vec::new();
        }
    }
    platform.enable_faults(false);
    for phase in ["after the faults", "after expiration", "after every status was wiped"] {
        match phase {
            "after expiration" => tokio::time::sleep(EXPIRY_WAIT).await,
            "after every status was wiped" => wipe_all(platform).await,
            _ => {}
        }
        let violations = check_converged(platform, phase).await;
        if !violations.is_empty() || has_violations(platform) {
            return violations;
        }
    }
    clean_up(platform).await;
    let mut violations = check_converged(platform, "after everything was deleted").await;
    let report = platform.checker.report();
    let catalog = &report.model.catalog;
    let remaining = catalog.private.keys().chain(catalog.profiles.keys());
    violations.extend(remaining.map(|key| format!("profile {key} remains although it is unused")));
    violations
}

async fn check_converged(platform: &mut SimulatedPlatform, phase: &str) -> Vec<String> {
    converge(platform, phase, |model, _, now| model.catalog.check_steady_state(now)).await
}

async fn prepare(platform: &SimulatedPlatform, rng: &mut Rng) {
    let client = platform.admin();
    for name in NAMESPACES {
        create::<Namespace>(Api::all(client.clone()), json!({ "metadata": { "name": name } })).await;
    }
    for name in PARENTS {
        let versions =
            json!([{"version": "1.30.1"}, {"version": "1.29.1", "expirationDate": future_date(platform, rng)}]);
        let images = json!([image("linux", &[("1.0.0", None), ("2.0.0", Some(future_date(platform, rng)))])]);
        let spec = json!({"type": "local", "kubernetes": {"versions": versions}, "machineImages": images,
            "machineTypes": [machine("small")], "volumeTypes": [{"name": "disk", "class": "standard"}],
            "regions": [{"name": "r1", "zones": [{"name": "a"}]}]});
        create::<CloudProfile>(Api::all(client.clone()), json!({"metadata": {"name": name}, "spec": spec})).await;
    }
}

fn future_date(platform: &SimulatedPlatform, rng: &mut Rng) -> String {
    let seconds = 60 + rng.below(MAX_EXPIRY_SECS - 60);
    Date::of(platform.now() + SignedDuration::from_secs(seconds as i64)).text().to_owned()
}

fn machine(name: &str) -> Value {
    json!({"name": name, "cpu": "2", "gpu": "0", "memory": "8Gi"})
}

fn image(name: &str, versions: &[(&str, Option<String>)]) -> Value {
    let version = |(version, date): &(&str, Option<String>)| {
        let mut entry = json!({"version": version, "cri": [{"name": "containerd"}], "architectures": ["amd64"]});
        if let Some(date) = date {
            entry["expirationDate"] = json!(date);
        }
        entry
    };
    json!({"name": name, "versions": versions.iter().map(version).collect::<Vec<_>>()})
}

fn keys<T>(objects: &BTreeMap<ObjectKey, T>) -> Vec<ObjectKey> {
    objects.keys().cloned().collect()
}

/// Picks an existing object, or a nonexistent one if there are none.
fn pick_key(
    platform: &SimulatedPlatform,
    rng: &mut Rng,
    candidates: impl Fn(&CatalogModel) -> Vec<ObjectKey>,
) -> ObjectKey {
    let keys = candidates(&platform.checker.report().model.catalog);
    if keys.is_empty() { ObjectKey::new(NAMESPACES[0], "none") } else { rng.pick(&keys).clone() }
}

async fn act(platform: &mut SimulatedPlatform, rng: &mut Rng) {
    let client = platform.admin();
    let target = ObjectKey::new(*rng.pick(&NAMESPACES), format!("p{}", rng.below(NAMES)));
    match rng.below(100) {
        0..20 => {
            let dates = [future_date(platform, rng), future_date(platform, rng)].map(Some);
            let [first, second] = dates;
            let spec = json!({"parent": rng.pick(&PARENTS), "machineTypes": [machine("big")],
                "machineImages": [image("own", &[("1.0.0", first), ("2.0.0", second)])]});
            create::<PrivateCloudProfile>(
                api(&client, &target),
                json!({"metadata": {"name": target.name}, "spec": spec}),
            )
            .await;
        }
        20..45 => {
            let key = ObjectKey::new(target.namespace, format!("s{}", rng.below(NAMES)));
            let private = rng.per_mille(700);
            let reference = match private {
                true => json!({"kind": "PrivateCloudProfile", "name": target.name}),
                false => json!({"kind": "CloudProfile", "name": rng.pick(&PARENTS)}),
            };
            let image =
                json!({"name": rng.pick(&IMAGES), "version": if rng.per_mille(500) { "1.0.0" } else { "2.0.0" }});
            let worker = json!({"name": "w", "machine": {"type": "small", "image": image}, "minimum": 1, "maximum": 1,
                "volume": {"type": "disk", "size": "20Gi"}, "zones": ["a"]});
            let spec = json!({"cloudProfile": reference, "region": "r1", "kubernetes": {"version": "1.30.1"},
                "provider": {"type": "local", "workers": [worker]}});
            create::<Shoot>(api(&client, &key), json!({"metadata": shoot_metadata(&key.name), "spec": spec})).await;
        }
        45..57 => {
            let key = pick_key(platform, rng, |catalog| keys(&catalog.shoots));
            delete::<Shoot>(&client, &key).await;
        }
        57..67 => {
            let key = pick_key(platform, rng, |catalog| keys(&catalog.private));
            delete::<PrivateCloudProfile>(&client, &key).await;
        }
        67..75 => {
            let more: Vec<Value> = (0..=rng.below(4)).map(|number| machine(&format!("m{number}"))).collect();
            let all = [vec![machine("small")], more].concat();
            let name = *rng.pick(&PARENTS);
            patch::<CloudProfile>(Api::all(client), name, json!({"spec": {"machineTypes": all}})).await;
        }
        75..79 => {
            let key = pick_key(platform, rng, |catalog| keys(&catalog.private));
            let own = machine(&format!("m{}", rng.below(4)));
            patch::<PrivateCloudProfile>(api(&client, &key), &key.name, json!({"spec": {"machineTypes": [own]}})).await;
        }
        79..83 => {
            let key = pick_key(platform, rng, |catalog| keys(&catalog.private));
            wipe_status::<PrivateCloudProfile>(api(&client, &key), &key.name).await;
        }
        83..86 => {
            let annotations = json!({REMOVE_EXPIRED_VERSIONS: if rng.per_mille(700) { "true" } else { "false" }});
            let name = *rng.pick(&PARENTS);
            patch::<CloudProfile>(Api::all(client), name, json!({"metadata": {"annotations": annotations}})).await;
        }
        86..88 => delete_cluster_scoped::<CloudProfile>(&client, PARENTS[1]).await,
        88..94 => {
            let steps = rng.below(MAX_CRASH_STEPS) as u64;
            let index = rng.below(2);
            platform.kill_controllers_after(steps, index);
        }
        94..97 => platform.kill_after(rng.below(MAX_CRASH_STEPS) as u64),
        _ => tokio::time::sleep(Duration::from_secs(rng.below(600) as u64)).await,
    }
}

async fn wipe_all(platform: &mut SimulatedPlatform) {
    let client = platform.admin();
    let (private, profiles) = {
        let report = platform.checker.report();
        (keys(&report.model.catalog.private), keys(&report.model.catalog.profiles))
    };
    for key in &private {
        wipe_status::<PrivateCloudProfile>(api(&client, key), &key.name).await;
    }
    for key in &profiles {
        wipe_status::<CloudProfile>(Api::all(client.clone()), &key.name).await;
    }
    platform.kill();
}

/// Deletes all objects. Profiles are deleted first, so that they must wait for their dependents.
async fn clean_up(platform: &SimulatedPlatform) {
    let client = platform.admin();
    let (private, profiles, shoots) = {
        let report = platform.checker.report();
        let catalog = &report.model.catalog;
        (keys(&catalog.private), keys(&catalog.profiles), keys(&catalog.shoots))
    };
    for key in &profiles {
        delete_cluster_scoped::<CloudProfile>(&client, &key.name).await;
    }
    for key in &private {
        delete::<PrivateCloudProfile>(&client, key).await;
    }
    for key in &shoots {
        delete::<Shoot>(&client, key).await;
    }
}
