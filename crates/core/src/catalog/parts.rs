//! Tracks the machine types, volume types and regions that Shoots use.
//!
//! A profile can drop these while they are in use, because existing Shoots keep their values. Admission only warns.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use allotment_api::catalog::{CloudProfileSpec, ShootSpec, Worker};

use super::index::CachedShoot;
use super::partial_images::withdraws_runnable_match;
use super::usage::{lists, withdraws};
use super::versions::VersionKey;

/// A list in a profile that Shoots select entries from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// `spec.machineTypes`.
    MachineType,
    /// `spec.volumeTypes`.
    VolumeType,
    /// `spec.regions`.
    Region,
}

impl Part {
    /// Returns the names in this list of `profile`.
    fn names(self, profile: &CloudProfileSpec) -> BTreeSet<&str> {
        match self {
            Part::MachineType => profile.machine_types.iter().map(|entry| entry.name.as_str()).collect(),
            Part::VolumeType => profile.volume_types.iter().map(|entry| entry.name.as_str()).collect(),
            Part::Region => profile.regions.iter().map(|entry| entry.name.as_str()).collect(),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Part::MachineType => "spec.machineTypes",
            Part::VolumeType => "spec.volumeTypes",
            Part::Region => "spec.regions",
        })
    }
}

/// Returns the region, machine types and volume types that a Shoot uses.
pub(super) fn used_parts(shoot: &ShootSpec) -> impl Iterator<Item = (Part, &str)> {
    fn worker_parts(worker: &Worker) -> impl Iterator<Item = (Part, &str)> {
        let volumes = worker.volume.iter().chain(&worker.data_volumes).filter_map(|volume| volume.type_.as_deref());
        let volumes = volumes.map(|name| (Part::VolumeType, name));
        std::iter::once((Part::MachineType, worker.machine.type_.as_str())).chain(volumes)
    }
    let workers = shoot.provider.iter().flat_map(|provider| &provider.workers).flat_map(worker_parts);
    let region = shoot.region.as_deref().map(|name| (Part::Region, name));
    region.into_iter().chain(workers).filter(|(_, name)| !name.is_empty())
}

/// Returns the paths of the entries that a change from `old` to `new` removes, each with the live Shoots that use it.
///
/// Skips a Shoot if `is_available_elsewhere` returns true. Checks image versions only if `include_images` is set.
pub fn dropped_in_use<'s, T>(
    old: &CloudProfileSpec,
    new: &CloudProfileSpec,
    shoots: impl IntoIterator<Item = (T, &'s CachedShoot)>,
    is_available_elsewhere: impl Fn(&CachedShoot, Part, &str) -> bool,
    include_images: bool,
) -> BTreeMap<String, Vec<T>>
where
    T: Copy,
{
    let all = [Part::MachineType, Part::VolumeType, Part::Region];
    let dropped: BTreeMap<Part, BTreeSet<&str>> = all
        .map(|part| {
            let remaining = part.names(new);
            (part, part.names(old).into_iter().filter(|name| !remaining.contains(name)).collect())
        })
        .into();
    let mut dependents: BTreeMap<String, Vec<T>> = BTreeMap::new();
    // Many Shoots use the same version, so each version is looked up only for the first.
    let mut checked: BTreeMap<VersionKey<'s>, (bool, bool)> = BTreeMap::new();
    for (id, shoot) in shoots.into_iter().filter(|(_, shoot)| shoot.is_live()) {
        for (part, name) in shoot.parts() {
            if dropped.get(&part).is_some_and(|dropped| dropped.contains(name))
                && !is_available_elsewhere(shoot, part, name)
            {
                dependents.entry(format!("{part}[{name}]")).or_default().push(id);
            }
        }
        for key in shoot.versions().filter(|key| include_images && matches!(key, VersionKey::Image(..))) {
            let (is_withdrawn, is_partial) =
                *checked.entry(key).or_insert_with(|| (withdraws(old, new, &key), !lists(old, &key)));
            if is_withdrawn || (is_partial && withdraws_runnable_match(old, new, shoot, &key)) {
                let path = match key {
                    VersionKey::Image(image, "") => format!("spec.machineImages[{image}]"),
                    key => key.to_string(),
                };
                dependents.entry(path).or_default().push(id);
            }
        }
    }
    dependents
}
