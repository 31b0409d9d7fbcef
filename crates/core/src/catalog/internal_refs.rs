//! Validates references within a profile: the bastion's machine type and image, and the unavailable types of zones.

use std::collections::BTreeSet;

use allotment_api::catalog::{Bastion, BastionImage, CloudProfileSpec, ImageVersion, MachineType, Region, Shared};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::text::join_truncated;

use super::capabilities::Hardware;
use super::entries::ValidationResult;
use super::versions::VersionKey;

/// Maximum number of names in one warning.
const MAX_LISTED: usize = 8;

/// Checks that the bastion's machine type and image exist in the profile and are compatible.
pub(super) fn bastion(profile: &CloudProfileSpec, result: &mut ValidationResult) {
    let Some(bastion) = &profile.bastion else { return };
    let path = Path::new("spec").child("bastion");
    if bastion.machine_type.is_none() && bastion.machine_image.is_none() {
        result.error(FieldError::required(&path, "set machineType, machineImage or both, or remove bastion"));
    }
    let machine = machine_type(profile, bastion, &path, result);
    if let Some(image) = &bastion.machine_image {
        machine_image(profile, image, machine, &path.child("machineImage"), result);
    }
}

/// Returns the bastion's image version. The version is empty if the profile specifies none.
pub(super) fn bastion_version(profile: &CloudProfileSpec) -> Option<VersionKey<'_>> {
    let image = profile.bastion.as_ref()?.machine_image.as_ref()?;
    Some(VersionKey::Image(&image.name, image.version.as_deref().unwrap_or_default()))
}

fn machine_type<'p>(
    profile: &'p CloudProfileSpec,
    bastion: &Bastion,
    path: &Path,
    result: &mut ValidationResult,
) -> Option<&'p MachineType> {
    let requested = &bastion.machine_type.as_ref()?.name;
    let known = profile.machine_types.iter().find(|known| known.name == *requested);
    if known.is_none() {
        let detail = "is not in spec.machineTypes: add it there or choose a listed one";
        result.error(FieldError::invalid(&path.child("machineType").child("name"), requested, detail));
    }
    known.map(|known| &**known)
}

fn machine_image(
    profile: &CloudProfileSpec,
    requested: &BastionImage,
    machine: Option<&MachineType>,
    path: &Path,
    result: &mut ValidationResult,
) {
    let Some(image) = profile.machine_images.iter().find(|image| image.name == requested.name) else {
        let detail = "is not in spec.machineImages: add it there or choose a listed one";
        return result.error(FieldError::invalid(&path.child("name"), &requested.name, detail));
    };
    let matches =
        |version: &&Shared<ImageVersion>| requested.version.as_ref().is_none_or(|name| version.version == *name);
    let mut versions = image.versions.iter().filter(matches).peekable();
    let (path, value) = match &requested.version {
        Some(version) => (path.child("version"), version),
        None => (path.child("name"), &requested.name),
    };
    if versions.peek().is_none() {
        let detail = "has no entry in spec.machineImages: add it there, choose a listed version, or omit the version";
        return result.error(FieldError::invalid(&path, value, detail));
    }
    let Some(machine) = machine else { return };
    let hardware = Hardware::of_type(profile, machine);
    if !versions.clone().any(|version| hardware.can_run(version)) {
        let unmet = match versions.find(|version| hardware.has_architecture_of(version)) {
            Some(version) => hardware.unmet(version).join(" and "),
            None => hardware.architecture.to_owned(),
        };
        let detail =
            format!("does not support {unmet}, which machine type {:?} requires: choose another one", machine.name);
        result.error(FieldError::invalid(&path, value, detail));
    }
}

/// Warns about unavailable types in the zones of `regions` that `profile` does not define.
pub(super) fn unavailable(regions: &[Shared<Region>], profile: &CloudProfileSpec, result: &mut ValidationResult) {
    let zones = || regions.iter().flat_map(|region| region.zones.iter().map(move |zone| (region, zone)));
    if zones().all(|(_, zone)| zone.unavailable_machine_types.is_empty() && zone.unavailable_volume_types.is_empty()) {
        return;
    }
    let machines: BTreeSet<&str> = profile.machine_types.iter().map(|entry| entry.name.as_str()).collect();
    let volumes: BTreeSet<&str> = profile.volume_types.iter().map(|entry| entry.name.as_str()).collect();
    for (region, zone) in zones() {
        let mut check = |field: &str, names: &[String], known: &BTreeSet<&str>, kind: &str| {
            let unknown: Vec<&str> = names.iter().map(String::as_str).filter(|name| !known.contains(name)).collect();
            if !unknown.is_empty() {
                let path = Path::new("spec").child("regions").key(&region.name).child("zones").key(&zone.name);
                let names = join_truncated(unknown, MAX_LISTED);
                result.warn(|| format!("{}: the profile has no {kind} {names}", path.child(field)));
            }
        };
        check("unavailableMachineTypes", &zone.unavailable_machine_types, &machines, "machine type");
        check("unavailableVolumeTypes", &zone.unavailable_volume_types, &volumes, "volume type");
    }
}
