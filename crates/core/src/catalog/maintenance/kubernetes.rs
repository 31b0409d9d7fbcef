//! Selects the Kubernetes version of an automatic upgrade.

use allotment_api::catalog::{CloudProfileSpec, KubernetesVersion};
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;

use super::expiration::{DEPRECATED, expires};
use crate::catalog::render::kubernetes_of;
use crate::catalog::stepping::{is_necessary_step, is_released};
use crate::catalog::usage::version_matches;
use crate::catalog::versions::VersionKey;

/// The preference for a successor. The fields are compared in order, and the greatest rank wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank<'a> {
    is_same_minor: bool,
    is_not_deprecated: bool,
    version: Version,
    text: &'a str,
}

/// Returns the entry of a Shoot's version. A partial version lasts as long as any match.
pub(super) fn current<'p>(profile: &'p CloudProfileSpec, requested: &str) -> Option<&'p KubernetesVersion> {
    let requested = VersionKey::Kubernetes(requested);
    let all = kubernetes_of(profile).iter().map(|entry| &**entry);
    let matching = all.filter(|entry| version_matches(&requested, &VersionKey::Kubernetes(&entry.version)));
    matching.max_by_key(|entry| expires(entry.lifecycle()).unwrap_or(Timestamp::MAX))
}

/// Returns the best later patch release that `fits`. If there is none and `current` has expired, returns the best
/// release of the next minor version, even an expired one. A deprecated version comes last, and a preview never.
pub(super) fn successor<'p>(
    profile: &'p CloudProfileSpec,
    current: &KubernetesVersion,
    now: Timestamp,
    fits: impl Fn(&Version) -> bool,
) -> Option<&'p str> {
    let may_leave_minor = expires(current.lifecycle()).is_some_and(|end| end <= now);
    let current: Version = current.version.parse().ok()?;
    let mut best = None;
    for entry in kubernetes_of(profile) {
        let Ok(version) = entry.version.parse::<Version>() else { continue };
        if version.major != current.major || version <= current {
            continue;
        }
        let is_same_minor = version.minor == current.minor;
        let is_next_minor = version.minor.checked_sub(current.minor) == Some(1);
        let is_in_reach = is_same_minor || (may_leave_minor && is_next_minor);
        if !is_in_reach || !fits(&version) {
            continue;
        }

        if is_released(entry, now) || is_necessary_step(profile, &current, entry, now) {
            let stage = entry.lifecycle().classification(now);
            let rank = Rank { is_same_minor, is_not_deprecated: stage != DEPRECATED, version, text: &entry.version };
            best = best.max(Some(rank));
        }
    }
    best.map(|rank| rank.text)
}
