//! Finds the expired Kubernetes versions that an upgrade must pass through, because it cannot skip a minor version.

use allotment_api::catalog::{CloudProfileSpec, KubernetesVersion, LifecycleStage};
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;

use super::render::kubernetes_of;

/// Returns whether Shoots can start using a version that is no preview.
pub(super) fn is_released(entry: &KubernetesVersion, now: Timestamp) -> bool {
    entry.lifecycle().is_usable(now) && entry.lifecycle().classification(now) != LifecycleStage::PREVIEW
}

/// Returns whether `entry` has expired, but is a step on the only way from `current` to a later minor version.
pub(super) fn is_necessary_step(
    profile: &CloudProfileSpec,
    current: &Version,
    entry: &KubernetesVersion,
    now: Timestamp,
) -> bool {
    let Ok(step) = entry.version.parse::<Version>() else { return false };
    let is_next_minor = step.major == current.major && step.minor.checked_sub(current.minor) == Some(1);
    if !is_next_minor || entry.lifecycle().classification(now) != LifecycleStage::EXPIRED {
        return false;
    }

    let released = kubernetes_of(profile).iter().filter(|entry| is_released(entry, now));
    let released = released.filter_map(|entry| entry.version.parse::<Version>().ok());
    let minors = released.filter(|version| version.major == step.major).map(|version| version.minor);
    let nearest = minors.filter(|minor| *minor >= step.minor).min();
    nearest.is_some_and(|minor| minor > step.minor)
}
