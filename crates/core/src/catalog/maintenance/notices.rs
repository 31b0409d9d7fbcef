//! The messages of the conditions that the maintenance writes.

use std::collections::BTreeMap;

use allotment_api::catalog::OPERATION_ANNOTATION;
use allotment_api::reasons::{ConditionType, LifecycleCondition, LifecycleReason, MaintenanceReason};
use allotment_machinery::text::join_truncated;
use k8s_openapi::jiff::Timestamp;

use super::expiration::Expiration;
use super::images::Pool;
use super::plan::Notice;
use super::settings::{Settings, Window};

/// Maximum number of image versions in a message, and of pools for each. Events have room for about that many.
const MAX_IMAGES: usize = 4;
const MAX_POOLS: usize = 10;

/// The expiration of a version, and the update that replaces it.
#[derive(Clone, Copy)]
pub(super) struct Outlook<'a> {
    pub(super) expiration: Expiration,
    pub(super) successor: Option<&'a str>,
    /// The Shoot's window, if the platform performs the update.
    pub(super) window: Option<Window>,
}

/// The state of an image version, by which pools are grouped. Expired versions sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ImageState {
    is_in_future: bool,
    text: String,
}

/// What keeps a Shoot from the successor of its Kubernetes version.
#[derive(Clone, Copy)]
pub(super) enum Hold {
    Image,
    Kubelet,
}

/// Describes the expiration of the Kubernetes version. `hold` applies only if it has no successor.
pub(super) fn kubernetes(version: &str, outlook: Outlook<'_>, hold: Option<Hold>) -> Notice {
    let type_ = LifecycleCondition::VersionExpired.as_str();
    let end = outlook.expiration.at;
    if !outlook.expiration.has_passed {
        let then = if outlook.window.is_some() { ", and the platform then upgrades the Shoot" } else { "" };
        let fix = "raise spec.kubernetes.version, or extend the version in a private profile";
        let message = format!("Kubernetes {version} expires at {end}{then}; {fix}");
        return Notice { type_, status: false, reason: LifecycleReason::VersionExpiresSoon.as_str(), message };
    }
    let fix = match (outlook.successor, outlook.window) {
        (Some(next), Some(window)) => {
            format!("the platform upgrades the Shoot to {next} in its maintenance window, {window}")
        }
        (Some(next), None) => format!("set spec.kubernetes.version to {next}"),
        (None, _) => explain_hold(hold).to_owned(),
    };
    // The classification `expired` has no date.
    let since = if end == Timestamp::UNIX_EPOCH { "is expired".to_owned() } else { format!("expired at {end}") };
    let message = format!("Kubernetes {version} {since}; {fix}");
    Notice { type_, status: true, reason: LifecycleReason::VersionExpired.as_str(), message }
}

fn explain_hold(hold: Option<Hold>) -> &'static str {
    match hold {
        Some(Hold::Image) => {
            "the kubeletVersionConstraint of a pool's machine image excludes the next versions; change both together"
        }
        Some(Hold::Kubelet) => "a pool's own Kubernetes version is too old for the next version; raise it first",
        None => "the profile has no usable version of this or the next minor release; ask an administrator",
    }
}

/// Describes the expirations of the pools' image versions, if there are any.
pub(super) fn images(pools: &[(&Pool, Outlook<'_>)]) -> Option<Notice> {
    let mut groups = BTreeMap::<ImageState, Vec<&str>>::new();
    for (pool, outlook) in pools {
        let state = ImageState { is_in_future: !outlook.expiration.has_passed, text: describe_image(pool, *outlook) };
        groups.entry(state).or_default().push(&pool.name);
    }
    let has_expired = !groups.keys().next()?.is_in_future;

    let mut parts = Vec::new();
    for (state, names) in groups.iter().take(MAX_IMAGES) {
        let noun = if names.len() == 1 { "worker pool" } else { "worker pools" };
        parts.push(format!("{noun} {}: {}", join_truncated(names, MAX_POOLS), state.text));
    }
    if groups.len() > MAX_IMAGES {
        let names = groups.values().skip(MAX_IMAGES).flatten();
        parts.push(format!("also affected: {}", join_truncated(names, MAX_POOLS)));
    }
    let reason =
        if has_expired { MaintenanceReason::MachineImageExpired } else { MaintenanceReason::MachineImageExpiresSoon };
    let type_ = ConditionType::MachineImageExpired.as_str();
    Some(Notice { type_, status: has_expired, reason: reason.as_str(), message: parts.join(". ") })
}

fn describe_image(pool: &Pool, outlook: Outlook<'_>) -> String {
    let image = format!("machine image {} {}", pool.image, pool.version);
    let image = image.trim_end();
    let end = outlook.expiration.at;
    if !outlook.expiration.has_passed {
        let then = if outlook.window.is_some() { ", and the platform then updates it" } else { "" };
        let fix = "raise machine.image.version, or extend the version in a private profile";
        return format!("{image} expires at {end}{then}; {fix}");
    }
    let fix = match (outlook.successor, outlook.window) {
        (Some(next), Some(window)) => format!("the platform updates it to {next} in the maintenance window, {window}"),
        (Some(next), None) => format!("set machine.image.version to {next}"),
        (None, _) => {
            "no later version fits the pool and the image's updateStrategy; choose another one, or ask an administrator"
                .to_owned()
        }
    };
    format!("{image} expired at {end}; {fix}")
}

/// Describes the most serious problem of the settings and the operation, if they have one.
pub(super) fn problem(settings: &Settings, has_unconfirmed_operation: bool) -> Option<Notice> {
    let notice = |reason: MaintenanceReason, message| {
        let type_ = ConditionType::MaintenanceValid.as_str();
        Some(Notice { type_, status: false, reason: reason.as_str(), message })
    };
    if let Some(mistake) = settings.mistakes.first() {
        let message = format!("the Shoot gets no maintenance until you correct {mistake}");
        return notice(MaintenanceReason::InvalidMaintenance, message);
    }
    if has_unconfirmed_operation {
        let message = format!(
            "the operation maintain has no effect, because it comes from an earlier release or an export; remove the \
             annotation {OPERATION_ANNOTATION}, and add it again if you want to maintain the Shoot now"
        );
        return notice(MaintenanceReason::OperationNotConfirmed, message);
    }
    let error = settings.length_error.as_ref()?;
    notice(MaintenanceReason::WindowOutsideLimits, format!("the window still applies, but correct {error}"))
}
