//! Validates the lifecycle stages of a version by Gardener's rules, and explains why a version cannot be used.

use allotment_api::catalog::{Lifecycle, LifecycleStage, Tolerant};
use allotment_machinery::field::{FieldError, Path};
use k8s_openapi::jiff::Timestamp;

use super::dates::has_passed;
use super::entries::ValidationResult;

/// The stages in the order in which a version passes through them.
pub(super) const STAGES: [&str; 5] = ["unavailable", "preview", "supported", "deprecated", "expired"];

/// Validates the `lifecycle` of the version at `path`. `has_plain_fields` tells whether the version also sets
/// `expirationDate` or `classification`.
pub(super) fn check(
    lifecycle: Option<&Tolerant<Vec<LifecycleStage>>>,
    has_plain_fields: bool,
    path: &Path,
    result: &mut ValidationResult,
) {
    let Some(lifecycle) = lifecycle else { return };
    let list = path.child("lifecycle");
    result.well_formed(Some(lifecycle), "a list of stages with classification and startTime", || list.clone());
    let Some(stages) = lifecycle.valid().filter(|stages| !stages.is_empty()) else { return };
    if has_plain_fields {
        let detail = "cannot be combined with expirationDate or classification: express them as stages";
        result.error(FieldError::forbidden(&list, detail));
    }
    if stages[0].classification == LifecycleStage::EXPIRED && stages[0].start_time.is_some() {
        let detail =
            "the version is usable until it expires, but Gardener would keep it unavailable: add an earlier stage";
        result.warn(|| format!("{list}: {detail}"));
    }
    for (index, stage) in stages.iter().enumerate() {
        let path = list.index(index);
        result.one_of(Some(&stage.classification), &STAGES, || path.child("classification"));
        result.date(stage.start_time.as_ref(), || path.child("startTime"));
        result.other(&stage.other, || path.clone());
        if let Some(previous) = stages[..index].last() {
            check_order(previous, stage, &path, result);
        }
    }
}

fn check_order(previous: &LifecycleStage, stage: &LifecycleStage, path: &Path, result: &mut ValidationResult) {
    let rank = |stage: &LifecycleStage| STAGES.iter().position(|name| *name == stage.classification);
    if rank(previous).zip(rank(stage)).is_some_and(|(previous, next)| previous >= next) {
        let detail = format!(
            "must not follow {}: list each stage once, in the order {}",
            previous.classification,
            STAGES.join(", ")
        );
        result.error(FieldError::invalid(&path.child("classification"), &stage.classification, detail));
    }
    let Some(start) = &stage.start_time else {
        return result.error(FieldError::required(&path.child("startTime"), "only the first stage can omit it"));
    };
    if let Some(before) = &previous.start_time
        && before.at().zip(start.at()).is_some_and(|(before, start)| start < before)
    {
        let detail = format!("must not be before {before}, when the previous stage starts");
        result.error(FieldError::invalid(&path.child("startTime"), start.text(), detail));
    }
}

/// Completes the sentence "version V …" for a version that Shoots cannot start using. Returns `None` if they can.
pub(super) fn why_unusable(lifecycle: Lifecycle<'_>, now: Timestamp) -> Option<String> {
    if lifecycle.is_usable(now) {
        return None;
    }
    let expired = lifecycle.expires().filter(|date| has_passed(Some(date), now));
    Some(match (expired, lifecycle.available_from()) {
        // The classification `expired` has no date.
        (Some(date), _) if date.at() == Some(Timestamp::UNIX_EPOCH) => "is expired".to_owned(),
        (Some(date), _) => format!("expired on {date}"),
        (None, Some(date)) => format!("is unavailable until {date}"),
        (None, None) => "is unavailable".to_owned(),
    })
}
