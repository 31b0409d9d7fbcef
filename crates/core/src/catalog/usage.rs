//! Validates a Shoot against its profile.
//!
//! Unchanged values always pass, so a Shoot can still be updated and deleted after its versions expire or its region is
//! removed.

mod image;
mod region;

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::catalog::{CloudProfileSpec, Date, Lifecycle, ShootSpec, Worker};
use allotment_machinery::field::{FieldError, MAX_ERRORS, Path};
use allotment_machinery::text::join_truncated;
use allotment_machinery::version::{Version, VersionRequest};
use k8s_openapi::jiff::Timestamp;

use super::capabilities::{Hardware, machine_architecture};
use super::dates::has_passed;
use super::lifecycle::why_unusable;
use super::pools::Pool;
use super::reference::Reference;
use super::render::kubernetes_of;
use super::stepping::is_necessary_step;
use super::versions::{VersionKey, dedup_versions, versions_with_dates};
use super::{compatibility, image_request, node_limit};

/// Maximum number of alternatives in a message.
const MAX_LISTED: usize = 20;

pub(super) fn list_or_none<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let mut names = names.peekable();
    if names.peek().is_none() { "none".to_owned() } else { join_truncated(names, MAX_LISTED) }
}

/// Validator for one Shoot and one profile.
struct Validator<'a> {
    profile: &'a CloudProfileSpec,
    name: &'a Reference,
    /// The Shoot's region.
    region: Option<&'a str>,
    same_region: bool,
    /// `None` for a profile switch, where entries only have to exist.
    now: Option<Timestamp>,
    errors: Vec<FieldError>,
}

/// Validates a Shoot against `profile`, the rendered spec of `name`. Skips the values that the stored spec `old`
/// already uses.
pub fn check_usage(
    shoot: &ShootSpec,
    old: Option<&ShootSpec>,
    profile: &CloudProfileSpec,
    name: &Reference,
    now: Timestamp,
) -> Vec<FieldError> {
    let same_region = old.is_some_and(|old| old.region == shoot.region);
    let region = shoot.region.as_deref();
    let mut validator = Validator { profile, name, region, same_region, now: Some(now), errors: Vec::new() };
    let path = Path::new("spec");
    let provider_before = old.and_then(|old| old.provider.as_ref()).map(|provider| &provider.type_);
    if let Some(provider) = shoot.provider.as_ref().filter(|provider| provider_before != Some(&provider.type_))
        && provider.type_ != profile.type_
    {
        let detail = format!("{name} is for provider {:?}: use that provider or another profile", profile.type_);
        let path = path.child("provider").child("type");
        validator.errors.push(FieldError::invalid(&path, &provider.type_, detail));
    }
    validator.names(workers(shoot), old.map(workers).unwrap_or_default());
    validator.errors.extend(node_limit::check(shoot, old, profile, name));
    let version = kubernetes(shoot);
    let stored_version = old.and_then(kubernetes);
    if version != stored_version && !is_step(profile, stored_version, version, now) {
        validator.kubernetes(version, &path.child("kubernetes").child("version"));
    }
    if !same_region {
        validator.region(&path.child("region"));
    }
    validator.access_restrictions(shoot, old.filter(|_| same_region));
    // If pool names are duplicated, the first pool wins.
    let before = old.map(workers).unwrap_or_default().iter().rev().map(|worker| (worker.name.as_str(), worker));
    let before: BTreeMap<&str, &Worker> = before.collect();
    for worker in workers(shoot) {
        if validator.is_full() {
            break;
        }
        let before = before.get(worker.name.as_str()).copied();
        validator.worker(worker, before);
        validator.compatibility((shoot, worker), old.zip(before));

        let stored = old.zip(before).map(|(shoot, worker)| Pool { shoot, worker });
        let path = path.child("provider").child("workers").key(&worker.name);
        validator.errors.extend(Pool { shoot, worker }.check(stored, &path));
    }
    validator.errors.truncate(MAX_ERRORS);
    validator.errors
}

/// Returns whether an upgrade goes to an expired version because there is no way around it.
fn is_step(profile: &CloudProfileSpec, from: Option<&str>, to: Option<&str>, now: Timestamp) -> bool {
    let Some(current) = from.and_then(|text| Version::parse_short(text).ok()) else { return false };
    let entry = kubernetes_of(profile).iter().find(|entry| Some(entry.version.as_str()) == to);
    entry.is_some_and(|entry| is_necessary_step(profile, &current, entry, now))
}

/// Checks that the target of a profile switch has the Shoot's region, zones, machine types, volume types and image
/// versions, with matching architectures, and allows its number of nodes. Expired versions are accepted.
pub fn check_switch_usage(shoot: &ShootSpec, target: &CloudProfileSpec, name: &Reference) -> Vec<FieldError> {
    let region = shoot.region.as_deref();
    let mut validator = Validator { profile: target, name, region, same_region: false, now: None, errors: Vec::new() };
    validator.region(&Path::new("spec").child("region"));
    validator.errors.extend(node_limit::check(shoot, None, target, name));
    for worker in workers(shoot) {
        if validator.is_full() {
            break;
        }
        validator.worker(worker, None);
    }
    validator.errors
}

/// Returns the Kubernetes versions of a Shoot's control plane and worker pools.
pub fn used_kubernetes(shoot: &ShootSpec) -> impl Iterator<Item = &str> {
    kubernetes(shoot).into_iter().chain(workers(shoot).iter().filter_map(kubernetes_of_worker))
}

/// Returns whether any version in the profile matches `requested`, even an expired one. A version can be partial
/// (`1.30`), and an empty image version matches any version.
pub fn offers(profile: &CloudProfileSpec, requested: &VersionKey<'_>) -> bool {
    versions_with_dates(profile.kubernetes.as_ref(), &profile.machine_images)
        .any(|(key, _)| version_matches(requested, &key))
}

/// Returns whether a change from `old` to `new` takes away the version of a Shoot that specifies `requested`. Another
/// match can replace a partial version, but not an exact one.
pub fn withdraws(old: &CloudProfileSpec, new: &CloudProfileSpec, requested: &VersionKey<'_>) -> bool {
    if lists(old, requested) { !lists(new, requested) } else { offers(old, requested) && !offers(new, requested) }
}

/// Returns whether the profile has exactly this version.
pub(super) fn lists(profile: &CloudProfileSpec, requested: &VersionKey<'_>) -> bool {
    versions_with_dates(profile.kubernetes.as_ref(), &profile.machine_images).any(|(key, _)| key == *requested)
}

/// A version prefix such as `1.30`.
pub(super) struct PartialVersion(VersionRequest);

impl PartialVersion {
    /// Returns `None` if `text` is a full version or is invalid.
    pub(super) fn parse(text: &str) -> Option<Self> {
        text.parse::<VersionRequest>().ok().filter(|request| !request.is_full()).map(PartialVersion)
    }

    pub(super) fn matches(&self, version: &str) -> bool {
        version.parse::<Version>().is_ok_and(|version| self.0.matches(&version))
    }
}

/// Returns whether `key` matches `requested`, which may be partial.
pub fn version_matches(requested: &VersionKey<'_>, key: &VersionKey<'_>) -> bool {
    match (requested, key) {
        (VersionKey::Kubernetes(requested), VersionKey::Kubernetes(version)) => {
            requested == version || PartialVersion::parse(requested).is_some_and(|partial| partial.matches(version))
        }
        (VersionKey::Image(requested, requested_version), VersionKey::Image(image, version)) => {
            requested == image && image_request::matches(requested_version, version)
        }
        _ => false,
    }
}

/// Resolves `requested` to a version in the profile and its date. Prefers an exact match, then an image that the
/// `hardware` can run, then the latest expiration, then the highest version.
pub(super) fn resolve_version<'p>(
    profile: &'p CloudProfileSpec,
    requested: &VersionKey<'_>,
    hardware: Option<Hardware<'_>>,
) -> Option<(VersionKey<'p>, Option<&'p Date>)> {
    let can_run = |key: &VersionKey<'_>| {
        let (VersionKey::Image(name, version), Some(hardware)) = (*key, hardware) else { return true };
        let images = profile.machine_images.iter().filter(|image| image.name == name);
        images.flat_map(|image| image.versions.iter()).any(|entry| entry.version == version && hardware.can_run(entry))
    };
    let matching = dedup_versions(versions_with_dates(profile.kubernetes.as_ref(), &profile.machine_images));
    let matching = matching.into_iter().filter(|(key, _)| version_matches(requested, key));
    matching.max_by_key(|(key, date)| {
        let expires_at = date.and_then(Date::at).unwrap_or(Timestamp::MAX);
        // Image versions can have any number of components.
        let parts: Vec<Option<u64>> = key.version().split('.').map(|part| part.parse().ok()).collect();
        (key == requested, can_run(key), expires_at, parts)
    })
}

/// Returns the expired versions that must be kept because a partial version in `requested` (`1.30`, or an image without
/// a version) would otherwise have no match.
pub fn last_matching_versions<'p>(
    profile: &'p CloudProfileSpec,
    requested: &BTreeSet<VersionKey<'_>>,
    now: Timestamp,
) -> BTreeSet<VersionKey<'p>> {
    let all: Vec<(VersionKey<'p>, Option<&Date>)> =
        versions_with_dates(profile.kubernetes.as_ref(), &profile.machine_images).collect();
    let mut last = BTreeSet::new();
    for partial in requested.iter().filter(|requested| !all.iter().any(|(key, _)| key == *requested)) {
        let matching = || all.iter().filter(|(key, _)| version_matches(partial, key));
        if matching().all(|(key, date)| has_passed(*date, now) && !requested.contains(key)) {
            last.extend(matching().map(|(key, _)| *key));
        }
    }
    last
}

pub(super) fn kubernetes(shoot: &ShootSpec) -> Option<&str> {
    shoot.kubernetes.as_ref()?.version.as_deref().filter(|version| !version.is_empty())
}

pub(super) fn kubernetes_of_worker(worker: &Worker) -> Option<&str> {
    worker.kubernetes.as_ref()?.version.as_deref().filter(|version| !version.is_empty())
}

pub(super) fn workers(shoot: &ShootSpec) -> &[Worker] {
    shoot.provider.as_ref().map_or(&[], |provider| &provider.workers)
}

impl Validator<'_> {
    fn is_usable(&self, lifecycle: Lifecycle<'_>) -> bool {
        self.now.is_none_or(|now| lifecycle.is_usable(now))
    }

    /// Returns whether the error limit is reached.
    fn is_full(&self) -> bool {
        self.errors.len() >= MAX_ERRORS
    }

    fn reject(&mut self, path: &Path, value: &str, detail: String) {
        if !self.is_full() {
            self.errors.push(FieldError::invalid(path, value, detail));
        }
    }

    /// Rejects new duplicates among pool names, because pools are matched by name.
    fn names(&mut self, workers: &[Worker], before: &[Worker]) {
        let mut stored_counts: BTreeMap<&str, usize> = BTreeMap::new();
        for worker in before {
            *stored_counts.entry(&worker.name).or_default() += 1;
        }
        let mut seen = BTreeSet::new();
        for (index, worker) in workers.iter().enumerate() {
            let known = stored_counts.entry(&worker.name).or_default();
            let is_known = *known > 0;
            *known = known.saturating_sub(1);
            if !seen.insert(worker.name.as_str()) && !is_known && !self.is_full() {
                let path = Path::new("spec").child("provider").child("workers").index(index).child("name");
                let detail = "must be unique: rename one of the pools";
                self.errors.push(FieldError::duplicate(&path, &worker.name).with_detail(detail));
            }
        }
    }

    fn kubernetes(&mut self, version: Option<&str>, path: &Path) {
        let (Some(version), Some(now)) = (version, self.now) else { return };
        let all = kubernetes_of(self.profile);
        let usable = || all.iter().filter(|entry| self.is_usable(entry.lifecycle()));
        let offered = || format!("{} offers {}", self.name, list_or_none(usable().map(|entry| entry.version.as_str())));
        if let Some(entry) = all.iter().find(|entry| entry.version == version) {
            if let Some(cause) = why_unusable(entry.lifecycle(), now) {
                let detail = format!("version {version} {cause}; {}", offered());
                self.reject(path, version, detail);
            }
            return;
        }
        let partial = PartialVersion::parse(version);
        if partial.as_ref().is_some_and(|partial| usable().any(|entry| partial.matches(&entry.version))) {
            return;
        }
        let is_match = |text: &str| partial.as_ref().is_some_and(|partial| partial.matches(text));
        let matching = all.iter().filter(|entry| is_match(&entry.version));
        let matching: Vec<_> = matching.map(|entry| (entry.version.as_str(), entry.lifecycle())).collect();
        let detail = match matching.is_empty() {
            true => format!("there is no version {version}; {}", offered()),
            false => format!("{}; {}", describe_unusable(version, &matching, now), offered()),
        };
        self.reject(path, version, detail);
    }

    fn worker(&mut self, worker: &Worker, before: Option<&Worker>) {
        let path = Path::new("spec").child("provider").child("workers").key(&worker.name);
        let machine = path.child("machine");
        let version = kubernetes_of_worker(worker);
        if before.and_then(kubernetes_of_worker) != version {
            self.kubernetes(version, &path.child("kubernetes").child("version"));
        }
        let profile = self.profile;
        let same_architecture = |before: &&Worker| {
            Hardware::of_pool(profile, before).architecture == Hardware::of_pool(profile, worker).architecture
        };
        // Another architecture needs another machine type and image, so both are checked even if they are unchanged.
        let comparable = before.filter(same_architecture);
        if comparable.is_none_or(|before| before.machine.type_ != worker.machine.type_) {
            self.machine_type(worker, &machine);
        }
        if comparable.is_none_or(|before| image_of(before) != image_of(worker)) {
            self.image(worker, &machine.child("image"));
        }
        self.volumes(worker, before, &path);
        let before_in_region = if self.same_region { before } else { None };
        self.zones(worker, before_in_region, &path);
    }

    /// Checks the compatibility of a pool's fields, if one of the fields involved has changed.
    fn compatibility(&mut self, pool: (&ShootSpec, &Worker), before: Option<(&ShootSpec, &Worker)>) {
        let path = Path::new("spec").child("provider").child("workers").key(&pool.1.name);
        self.image_compatibility(pool, before, &path);
        let volumes = |(_, worker): (&ShootSpec, &Worker)| {
            let volume = worker.volume.as_ref().map(|volume| (volume.type_.clone(), volume.size.clone()));
            (worker.machine.type_.clone(), volume)
        };
        if before.map(volumes) != Some(volumes(pool))
            && let Some((size, detail)) = compatibility::volume_size(self.profile, pool.1)
        {
            self.reject(&path.child("volume").child("size"), &size, detail);
        }
    }

    fn machine_type(&mut self, worker: &Worker, path: &Path) {
        let requested = worker.machine.type_.as_str();
        let path = path.child("type");
        if requested.is_empty() {
            self.errors.push(FieldError::required(&path, "specify a machine type from the profile"));
            return;
        }
        let detail = match self.profile.machine_types.iter().find(|entry| entry.name == requested) {
            None => {
                let names = list_or_none(self.profile.machine_types.iter().map(|entry| entry.name.as_str()));
                format!("there is no machine type {requested:?}; {} offers {names}", self.name)
            }
            // `usable: false` does not affect existing machines, so a profile switch ignores it.
            Some(entry) if self.now.is_some() && entry.usable == Some(false) => {
                format!("machine type {requested:?} is no longer usable: choose another one")
            }
            Some(entry) => {
                let actual = machine_architecture(self.profile, entry);
                let Some(expected) = worker.machine.architecture.as_deref().filter(|name| *name != actual) else {
                    return;
                };
                format!(
                    "machine type {requested:?} has architecture {actual}, but the pool requests {expected}: change \
                     one of them"
                )
            }
        };
        self.reject(&path, requested, detail);
    }

    fn volumes(&mut self, worker: &Worker, before: Option<&Worker>, path: &Path) {
        let known = before.map(volume_types).unwrap_or_default();
        let root = worker.volume.iter().map(|volume| (path.child("volume"), volume));
        let data = worker.data_volumes.iter().enumerate();
        let data = data.map(|(index, volume)| (path.child("dataVolumes").index(index), volume));
        for (path, volume) in root.chain(data).collect::<Vec<_>>() {
            if self.is_full() {
                return;
            }
            let Some(requested) = volume.type_.as_ref().filter(|requested| !known.contains(requested.as_str())) else {
                continue;
            };
            let detail = match self.profile.volume_types.iter().find(|entry| entry.name == *requested) {
                None => {
                    let names = list_or_none(self.profile.volume_types.iter().map(|entry| entry.name.as_str()));
                    format!("there is no volume type {requested:?}; {} offers {names}", self.name)
                }
                Some(entry) if self.now.is_some() && entry.usable == Some(false) => {
                    format!("volume type {requested:?} is no longer usable: choose another one")
                }
                Some(_) => continue,
            };
            self.reject(&path.child("type"), requested, detail);
        }
    }
}

/// Returns the name and version of a pool's image. An empty version matches any version.
pub(super) fn image_of(worker: &Worker) -> Option<(&str, &str)> {
    worker.machine.image.as_ref().map(|image| (image.name.as_str(), image.version.as_deref().unwrap_or_default()))
}

/// Explains why a Shoot can use none of the versions that match the partial version `requested`.
fn describe_unusable(requested: &str, matching: &[(&str, Lifecycle<'_>)], now: Timestamp) -> String {
    let all_expired = matching.iter().all(|(_, lifecycle)| has_passed(lifecycle.expires(), now));
    let describe = |(version, lifecycle): &(&str, Lifecycle<'_>)| match lifecycle.expires() {
        Some(date) if all_expired => format!("{version} on {date}"),
        _ => {
            let cause = why_unusable(*lifecycle, now);
            format!("{version} {}", cause.as_deref().unwrap_or("is a preview, which needs the full version"))
        }
    };
    let all: Vec<String> = matching.iter().map(describe).collect();
    let all = list_or_none(all.iter().map(String::as_str));
    if all_expired {
        format!("every version of {requested} expired: {all}")
    } else {
        format!("no version of {requested} is available: {all}")
    }
}

fn volume_types(worker: &Worker) -> BTreeSet<&str> {
    worker.volume.iter().chain(&worker.data_volumes).filter_map(|volume| volume.type_.as_deref()).collect()
}
