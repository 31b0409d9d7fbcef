//! Compatibility checks within a worker pool: image against kubelet version, and volume size against volume and machine
//! type. The `usage` module decides when to run them.

use allotment_api::catalog::{CloudProfileSpec, ImageVersion, KubernetesVersion, ShootSpec, Worker};
use allotment_machinery::version::{Version, VersionRequest};

use super::constraint::Constraint;
use super::render::kubernetes_of;
use super::usage::{architecture, has_architecture, list_or_none};

/// Returns the pool's kubelet version, which defaults to the Shoot's Kubernetes version.
pub(super) fn kubelet_version<'a>(shoot: &'a ShootSpec, worker: &'a Worker) -> Option<&'a str> {
    let all = worker.kubernetes.iter().chain(&shoot.kubernetes);
    all.filter_map(|entry| entry.version.as_deref()).find(|version| !version.is_empty())
}

/// Returns the pool's image version and an error message if the image does not support the pool's kubelet version.
///
/// For a partial version such as `1.30`, the image must support at least one `usable` match. `offered` selects the
/// image versions to suggest instead.
pub(super) fn kubelets(
    profile: &CloudProfileSpec,
    (shoot, worker): (&ShootSpec, &Worker),
    usable: impl Fn(&KubernetesVersion) -> bool,
    offered: impl Fn(&ImageVersion) -> bool,
) -> Option<(String, String)> {
    let (image, requested) = (worker.machine.image.as_ref()?, kubelet_version(shoot, worker)?);
    let profile_image = profile.machine_images.iter().find(|entry| entry.name == image.name)?;
    let entry = profile_image.versions.iter().find(|entry| Some(&entry.version) == image.version.as_ref())?;
    let text = entry.kubelet_version_constraint.as_ref()?;
    let request = requested.parse::<VersionRequest>().ok()?;
    let candidates: Vec<Version> = match requested.parse() {
        Ok(version) => vec![version],
        Err(_) => {
            let usable = kubernetes_of(profile).iter().filter(|entry| usable(entry));
            let versions = usable.filter_map(|entry| entry.version.parse().ok());
            versions.filter(|version| request.matches(version)).collect()
        }
    };
    let is_compatible = |entry: &ImageVersion| {
        let constraint = entry.kubelet_version_constraint.as_ref().and_then(|text| Constraint::parse(text));
        constraint.is_none_or(|constraint| candidates.iter().any(|version| constraint.allows(version)))
    };
    if candidates.is_empty() || is_compatible(entry) {
        return None;
    }
    let is_alternative = |version: &&str| {
        let entry = profile_image.versions.iter().find(|entry| entry.version == **version);
        entry.is_some_and(|entry| {
            offered(entry) && has_architecture(entry, architecture(worker)) && is_compatible(entry)
        })
    };
    let alternatives =
        list_or_none(profile_image.versions.iter().map(|entry| entry.version.as_str()).filter(is_alternative));
    let (version, name) = (&entry.version, &image.name);
    let detail = format!(
        "version {version} of machine image {name:?} requires kubelet version {text:?} but the pool uses \
         {requested}; offered for {requested}: {alternatives}"
    );
    Some((version.clone(), detail))
}

/// Returns the pool's volume size and an error message if the volume is too small. Ignores invalid quantities.
pub(super) fn volume_size(profile: &CloudProfileSpec, worker: &Worker) -> Option<(String, String)> {
    let volume = worker.volume.as_ref()?;
    let (requested, size) = (volume.type_.as_deref()?, volume.size.as_ref()?);
    let size_nanos = size.quantity()?.nanos();
    let machine = profile.machine_types.iter().find(|entry| entry.name == worker.machine.type_);
    let storage = machine.and_then(|entry| entry.storage.as_ref()).filter(|storage| storage.type_ == requested);
    let machine_min = storage.and_then(|storage| storage.min_size.as_ref());
    let type_min =
        profile.volume_types.iter().find(|entry| entry.name == requested).and_then(|entry| entry.min_size.as_ref());
    let nanos = |min: &&allotment_api::catalog::Amount| min.quantity().map(|quantity| quantity.nanos());
    let min = machine_min.into_iter().chain(type_min).max_by_key(nanos)?;
    if size_nanos >= nanos(&min)? {
        return None;
    }
    let detail = match machine_min == Some(min) {
        true => {
            format!(
                "with machine type {:?} a volume of type {requested:?} must be at least {min}",
                worker.machine.type_
            )
        }
        false => format!("a volume of type {requested:?} must be at least {min}"),
    };
    Some((size.text().to_owned(), format!("{detail}: increase the size or choose another type")))
}
