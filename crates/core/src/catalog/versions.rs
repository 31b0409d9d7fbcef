//! Treats a profile's Kubernetes and image versions as one list of keys and expiration dates.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use allotment_api::catalog::{
    CloudProfileSpec, Date, Kubernetes, KubernetesVersion, MachineImage, PrivateCloudProfileSpec, Shared,
};

/// The key of a version in a profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VersionKey<'a> {
    /// A Kubernetes version.
    Kubernetes(&'a str),
    /// An image name and a version.
    Image(&'a str, &'a str),
}

impl<'a> VersionKey<'a> {
    /// Returns the version string.
    pub fn version(&self) -> &'a str {
        match self {
            VersionKey::Kubernetes(version) | VersionKey::Image(_, version) => version,
        }
    }
}

impl fmt::Display for VersionKey<'_> {
    /// Formats the entry's path, such as `spec.machineImages[suse-chost].versions[16.4]`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VersionKey::Kubernetes(version) => write!(f, "spec.kubernetes.versions[{version}]"),
            VersionKey::Image(image, version) => write!(f, "spec.machineImages[{image}].versions[{version}]"),
        }
    }
}

pub(super) fn kubernetes_versions(kubernetes: Option<&Shared<Kubernetes>>) -> &[Shared<KubernetesVersion>] {
    kubernetes.map_or(&[], |kubernetes| &kubernetes.versions)
}

/// Returns all versions and their expiration dates, in profile order.
pub(super) fn versions_with_dates<'a>(
    kubernetes: Option<&'a Shared<Kubernetes>>,
    images: &'a [Shared<MachineImage>],
) -> impl Iterator<Item = (VersionKey<'a>, Option<&'a Date>)> {
    let versions = kubernetes_versions(kubernetes).iter();
    let kubernetes = versions.map(|entry| (VersionKey::Kubernetes(&entry.version), entry.lifecycle().expires()));
    let images = images.iter().flat_map(|image| {
        image.versions.iter().map(|entry| (VersionKey::Image(&image.name, &entry.version), entry.lifecycle().expires()))
    });
    kubernetes.chain(images)
}

/// Returns the field that holds the date of a version: `lifecycle` if it has stages, otherwise `expirationDate`.
pub(super) fn date_field(
    kubernetes: Option<&Shared<Kubernetes>>,
    images: &[Shared<MachineImage>],
    key: &VersionKey<'_>,
) -> &'static str {
    let lifecycle = match *key {
        VersionKey::Kubernetes(version) => {
            kubernetes_versions(kubernetes).iter().find(|entry| entry.version == version).map(|entry| entry.lifecycle())
        }
        VersionKey::Image(name, version) => {
            let mut entries = images.iter().filter(|image| image.name == name).flat_map(|image| &image.versions);
            entries.find(|entry| entry.version == version).map(|entry| entry.lifecycle())
        }
    };
    if lifecycle.is_some_and(|lifecycle| !lifecycle.stages().is_empty()) { "lifecycle" } else { "expirationDate" }
}

/// Returns the date that expires later. Unset and invalid dates never expire.
fn latest_expiration<'a>(first: Option<&'a Date>, second: Option<&'a Date>) -> Option<&'a Date> {
    let expiration = |date: Option<&'a Date>| date.and_then(|date| Some((date.at()?, date)));
    match (expiration(first), expiration(second)) {
        (None, _) => first,
        (_, None) => second,
        (Some((first, date)), Some((second, _))) if first >= second => Some(date),
        (Some(_), Some((_, date))) => Some(date),
    }
}

/// Deduplicates versions, keeping the latest expiration. Duplicates occur only in objects that bypassed admission.
pub(super) fn dedup_versions<'a>(
    versions: impl Iterator<Item = (VersionKey<'a>, Option<&'a Date>)>,
) -> BTreeMap<VersionKey<'a>, Option<&'a Date>> {
    let mut unique = BTreeMap::new();
    for (key, date) in versions {
        unique.entry(key).and_modify(|current| *current = latest_expiration(*current, date)).or_insert(date);
    }
    unique
}

/// Returns the versions that `old` has and `new` lacks. Render a private profile to find out whether it still provides
/// a dropped image version.
pub fn dropped_versions<'a>(old: &'a CloudProfileSpec, new: &CloudProfileSpec) -> Vec<VersionKey<'a>> {
    let remaining: BTreeSet<VersionKey<'_>> =
        versions_with_dates(new.kubernetes.as_ref(), &new.machine_images).map(|(key, _)| key).collect();
    let before = versions_with_dates(old.kubernetes.as_ref(), &old.machine_images).map(|(key, _)| key);
    before.filter(|key| !remaining.contains(key)).collect()
}

/// Returns `kubernetes` and `machineImages` without the `removed` versions. An image or a `kubernetes` field that
/// becomes empty is removed too.
pub(super) fn without_versions(
    kubernetes: Option<&Shared<Kubernetes>>,
    images: &[Shared<MachineImage>],
    removed: &BTreeSet<VersionKey<'_>>,
    keeps_strategies: bool,
) -> (Option<Shared<Kubernetes>>, Vec<Shared<MachineImage>>) {
    let kubernetes = kubernetes.and_then(|kubernetes| {
        let keep = |version: &str| !removed.contains(&VersionKey::Kubernetes(version));
        if kubernetes.versions.iter().all(|entry| keep(&entry.version)) {
            return Some(kubernetes.clone());
        }
        let versions = kubernetes.versions.iter().filter(|entry| keep(&entry.version)).cloned().collect();
        let remaining = Kubernetes { versions, other: kubernetes.other.clone() };
        (!remaining.versions.is_empty() || !remaining.other.is_empty()).then(|| Shared::new(remaining))
    });
    let images = images.iter().filter_map(|image| {
        let keep = |version: &str| !removed.contains(&VersionKey::Image(&image.name, version));
        if image.versions.iter().all(|entry| keep(&entry.version)) {
            return Some(image.clone());
        }
        let versions: Vec<_> = image.versions.iter().filter(|entry| keep(&entry.version)).cloned().collect();
        (!versions.is_empty() || (keeps_strategies && image.update_strategy.is_some()))
            .then(|| Shared::new(MachineImage { versions, ..(**image).clone() }))
    });
    (kubernetes, images.collect())
}

/// Returns a private profile's spec without the `removed` versions. In a NamespacedCloudProfile, an image without
/// versions stays if it sets the update strategy.
pub(super) fn private_without(
    spec: &PrivateCloudProfileSpec,
    removed: &BTreeSet<VersionKey<'_>>,
) -> PrivateCloudProfileSpec {
    let (kubernetes, machine_images) =
        without_versions(spec.kubernetes.as_ref(), &spec.machine_images, removed, spec.overrides_parent);
    PrivateCloudProfileSpec { kubernetes, machine_images, ..spec.clone() }
}
