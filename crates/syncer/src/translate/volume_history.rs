//! Tells an older volume of a claim from a newer one (docs/adr/virtual-clusters.md#older-volumes).
//!
//! A claim has a volume on each host that its cluster has been on. The dates are on the hosts' claims, because a restore
//! of the platform must not turn them back.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::time;
use allotment_volumes::is_unfilled;
use allotment_workloads::Object;
use jiff::Timestamp;

use super::incoming::is_incoming;
use super::mounts::is_mount_claim;
use super::remove_annotation;
use crate::views::Claim;

/// Annotation on a copy: when its cluster stopped using it. On a tenant's claim: the same for the volume that it has
/// just left, until the claim has had its Warning.
const LEFT_AT: &str = "virtual.allotment.dev/left-at";
/// Annotation on a copy: when its cluster returned to it, or arrived with its data.
const USED_SINCE: &str = "virtual.allotment.dev/used-since";
/// Annotation on a tenant's claim: the [`LEFT_AT`] of the volume that it may return to.
pub(crate) const ACCEPT: &str = "virtual.allotment.dev/accept-volume-from";
const ANNOTATIONS: &str = "metadata.annotations";

/// The record of a volume that a cluster has left.
#[derive(Clone, Copy)]
pub(crate) struct Left<'a>(&'a str);

impl<'a> Left<'a> {
    /// Returns the record of a copy or a claim. One that does not parse still counts.
    pub(crate) fn of(object: &'a Value) -> Option<Self> {
        object.entry(ANNOTATIONS, LEFT_AT).map(Left)
    }

    /// Returns when the volume was last used, as a timestamp of the API.
    pub(crate) fn date(self) -> &'a str {
        self.0
    }

    pub(crate) fn is_accepted_by(self, claim: &Value) -> bool {
        claim.entry(ANNOTATIONS, ACCEPT) == Some(self.0)
    }

    pub(crate) fn accept(self, claim: &mut Value) {
        claim.set_entry(ANNOTATIONS, ACCEPT, self.0);
    }

    pub(crate) fn copy_to(self, claim: &mut Value) {
        claim.set_entry(ANNOTATIONS, LEFT_AT, self.0);
    }
}

pub(crate) fn has_left_a_volume(claim: &Value) -> bool {
    Left::of(claim).is_some()
}

/// Returns whether a claim on a host has a volume that is not being deleted. The data of a mount is elsewhere, and so is
/// that of a claim that a transfer has not filled, or that a move has not handed over.
pub(crate) fn holds_data(copy: &Value) -> bool {
    let has_volume = !Claim(copy).volume_name().is_empty() && !copy.has("metadata.deletionTimestamp");
    has_volume && !is_mount_claim(copy) && !is_unfilled(copy) && !is_incoming(copy)
}

pub(crate) fn leave(object: &mut Value, time: Timestamp) {
    object.set_entry(ANNOTATIONS, LEFT_AT, time::format(time));
}

/// Records that a cluster uses a copy again.
pub(crate) fn take_back(copy: &mut Value, now: Timestamp) {
    remove_annotation(copy, LEFT_AT);
    copy.set_entry(ANNOTATIONS, USED_SINCE, time::format(now));
}

pub(crate) fn was_taken_back(copy: &Object) -> bool {
    copy.annotation(USED_SINCE).is_some()
}

/// Removes the record from a claim that has had its Warning.
pub(crate) fn settle(claim: &mut Value) {
    remove_annotation(claim, LEFT_AT);
}

/// Removes the history from the claim of a copied cluster, which has had no volume.
pub(crate) fn forget(claim: &mut Value) {
    remove_annotation(claim, LEFT_AT);
    remove_annotation(claim, ACCEPT);
}

/// Returns when a cluster last started to use a copy.
pub(crate) fn used_since(copy: &Object) -> Option<Timestamp> {
    let returned = copy.annotation(USED_SINCE).and_then(|time| time.parse().ok());
    returned.or(copy.time("metadata.creationTimestamp"))
}

/// Returns whether the cluster has used `other` after it last used `copy`.
pub(crate) fn is_superseded_by(copy: &Object, other: &Object) -> bool {
    used_since(copy) < used_since(other)
}

/// Returns whether `kept` has data that is newer than what `current` had when the claim went back to it.
pub(crate) fn has_newer_data(kept: &Object, current: &Object) -> bool {
    current.time("metadata.creationTimestamp") < used_since(kept)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    fn copy(created: i64, returned: Option<i64>) -> Object {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut copy = json!({"metadata": {"creationTimestamp": (time::format(at(created)))}});
        returned.inspect(|second| take_back(&mut copy, at(*second)));
        Object::new(copy)
    }

    #[test]
    fn kept_volume_is_newer_only_if_the_claim_has_gone_back_from_it() {
        for (moves, kept, current, expected) in [
            ("a to b", copy(1, None), copy(2, None), false),
            ("a to b to a", copy(2, None), copy(1, Some(3)), true),
            ("a to b to a to b", copy(1, Some(3)), copy(2, Some(4)), true),
            ("a to b, restored to a, and on to b", copy(1, None), copy(2, Some(4)), false),
        ] {
            assert_eq!(has_newer_data(&kept, &current), expected, "{moves}");
        }
    }
}
