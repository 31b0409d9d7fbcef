//! Protects worker pools that specify a partial image version (`15`, or none) and cannot run all of its matches.
//!
//! Keeping the last match is not enough for such a pool, so it counts as a user of the version that it resolves to.
//! The controller and admission share this rule.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::catalog::{CloudProfileSpec, PrivateCloudProfileSpec};

use super::capabilities::Hardware;
use super::image_request;
use super::index::{CachedShoot, PoolMachine};
use super::parent::Parent;
use super::render::render;
use super::usage::{lists, resolve_version};
use super::versions::{VersionKey, versions_with_dates};

/// The image versions that Shoots need because their machines cannot run every match of a partial version.
#[derive(Debug)]
pub struct ResolvedImages {
    /// Shoot names by image and version.
    users: BTreeMap<(String, String), BTreeSet<String>>,
}

impl ResolvedImages {
    /// Resolves the partial versions of the live `shoots`, which use `private`, or `parent` if that is `None`. Renders
    /// the private profile only if there is a version to resolve.
    pub fn new<'s>(
        parent: &Parent,
        private: Option<&PrivateCloudProfileSpec>,
        shoots: impl IntoIterator<Item = &'s CachedShoot>,
    ) -> Self {
        let mut requests: BTreeMap<(VersionKey<'s>, &'s PoolMachine), Vec<&'s String>> = BTreeMap::new();
        for shoot in shoots.into_iter().filter(|shoot| shoot.is_live()) {
            for (key, machine) in shoot.versions_by_machine() {
                let Some(machine) = machine.filter(|_| parent.date(&key).is_none()) else { continue };
                requests.entry((key, machine)).or_default().extend(shoot.metadata.name.as_ref());
            }
        }
        if let Some(private) = private {
            requests
                .retain(|(key, _), _| versions_with_dates(None, &private.machine_images).all(|(own, _)| own != *key));
        }
        let rendered = private.filter(|_| !requests.is_empty()).map(|private| render(parent, private).spec);
        let profile = rendered.as_ref().unwrap_or(parent.spec());
        let mut users: BTreeMap<(String, String), BTreeSet<String>> = BTreeMap::new();
        for ((key, (machine_type, architecture)), names) in requests {
            let hardware = Hardware::named(profile, machine_type, architecture.as_deref());
            let runnable = can_run_matches(profile, &key, hardware);
            if runnable.contains(&true)
                && runnable.contains(&false)
                && let Some((VersionKey::Image(image, version), _)) = resolve_version(profile, &key, Some(hardware))
            {
                users.entry((image.to_owned(), version.to_owned())).or_default().extend(names.into_iter().cloned());
            }
        }
        ResolvedImages { users }
    }

    /// Returns the names of the Shoots that need an image version, or `None` if there are none.
    pub fn users(&self, image: &str, version: &str) -> Option<&BTreeSet<String>> {
        self.users.get(&(image.to_owned(), version.to_owned()))
    }
}

/// Returns whether a change between two rendered specs takes away the last match of the partial image version
/// `requested` that one of the Shoot's pools can run.
pub fn withdraws_runnable_image(
    old: &CloudProfileSpec,
    new: &CloudProfileSpec,
    shoot: &CachedShoot,
    requested: &VersionKey<'_>,
) -> bool {
    !lists(old, requested) && withdraws_runnable_match(old, new, shoot, requested)
}

/// Decides like [`withdraws_runnable_image`], for a version that is known to be partial.
pub(super) fn withdraws_runnable_match(
    old: &CloudProfileSpec,
    new: &CloudProfileSpec,
    shoot: &CachedShoot,
    requested: &VersionKey<'_>,
) -> bool {
    let mut machines = shoot.versions_by_machine().filter_map(|(key, machine)| machine.filter(|_| key == *requested));
    machines.any(|(machine_type, architecture)| {
        // The pool keeps its machines even if the change drops their type.
        let hardware = Hardware::named(old, machine_type, architecture.as_deref());
        can_run_matches(old, requested, hardware).contains(&true)
            && !can_run_matches(new, requested, hardware).contains(&true)
    })
}

/// Returns, for each image version that matches `requested`, whether the hardware can run it.
fn can_run_matches(profile: &CloudProfileSpec, requested: &VersionKey<'_>, hardware: Hardware<'_>) -> Vec<bool> {
    let VersionKey::Image(name, version) = *requested else { return Vec::new() };
    let images = profile.machine_images.iter().filter(|image| image.name == name);
    let entries = images.flat_map(|image| image_request::matching(image, version));
    entries.map(|entry| hardware.can_run(entry)).collect()
}
