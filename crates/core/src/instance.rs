//! Decides which instance of a platform may change a host, an imported cluster or a Seed.
//!
//! A backup preserves the platform's keys and credentials, so only the instance tells a restored copy from the original.

use allotment_api::names::IDLE_SINCE;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;

use crate::lifetimes::ACCESS_ENDED;
use crate::metadata::annotation;
use crate::requests::RETENTION;

/// The error of every credential and request that a restore has suspended.
pub const ACCESS_SUSPENDED: &str = "the platform was restored from a backup, so all access is suspended until an \
    administrator has reviewed it; ask them to run `allot confirm-access`";

/// One running copy of a platform. Its replicas share it, a migration keeps it, and a restore replaces it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Instance {
    /// A random ID. It is empty until the platform first needs it.
    pub id: String,
    /// The time of the restore that created this instance.
    pub restored_at: Option<Timestamp>,
    /// The time of an administrator's last takeover.
    pub taken_over_at: Option<Timestamp>,
    /// Whether the access from the backup still needs an administrator's confirmation.
    pub is_access_suspended: bool,
}

/// The record in a target that names its holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HolderRecord {
    /// The holder's [`Instance::id`].
    pub instance: String,
    /// The holder's last takeover. Only a later one replaces the holder.
    pub taken_over_at: Option<Timestamp>,
}

/// The reason why an instance must not change a target. Tenants can read the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotHolder {
    /// The target comes from a backup, and no takeover was requested.
    #[error(
        "this platform was restored from a backup, and changes nothing that the original may still use; if it \
         replaces the original, an administrator can run `allot take-over`"
    )]
    Restored,
    /// The target's record names another instance.
    #[error(
        "another instance of this platform holds the cluster, so this one changes nothing there; to replace that \
         instance, an administrator can run `allot take-over`"
    )]
    Replaced,
}

impl Instance {
    /// Returns the instance that a restore creates.
    pub fn restored(id: String, now: Timestamp, takes_over: bool) -> Self {
        Instance { id, restored_at: Some(now), taken_over_at: takes_over.then_some(now), is_access_suspended: true }
    }

    /// Returns whether something that happened at `time` can come from a backup.
    pub fn predates_restore(&self, time: Timestamp) -> bool {
        self.restored_at.is_some_and(|restored_at| time <= restored_at)
    }

    /// Returns whether the target of an object with this creation time must stay unchanged until a takeover.
    pub fn awaits_takeover(&self, created: Timestamp, now: Timestamp) -> bool {
        self.predates_restore(created) && self.takeover(now).is_none()
    }

    /// Returns the time until which the spec of an object from the backup must delete no data, unless that has passed.
    pub fn in_doubt_until(&self, created: Timestamp, now: Timestamp) -> Option<Timestamp> {
        let start = self.restored_at.max(self.takeover(now)).filter(|_| self.predates_restore(created))?;
        Some(start.saturating_add(RETENTION).unwrap_or(Timestamp::MAX)).filter(|end| now < *end)
    }

    /// Returns whether `time` is before the last restore or takeover, when another instance may have been in use.
    pub fn predates_takeover(&self, time: Timestamp, now: Timestamp) -> bool {
        Some(time) <= self.restored_at.max(self.takeover(now))
    }

    /// Returns whether a terminating Cluster may end by a decision from before the last restore or takeover.
    pub fn doubts_deletion(&self, cluster: &ObjectMeta, now: Timestamp) -> bool {
        let is_early = |time: Timestamp| self.predates_takeover(time, now);
        let idle_since = annotation(cluster, IDLE_SINCE).and_then(|time| time.parse().ok());
        let may_be_scheduled = annotation(cluster, ACCESS_ENDED).is_some() || idle_since.is_some_and(is_early);
        // A Cluster from the backup has already had its retention.
        let created = cluster.creation_timestamp.as_ref().filter(|time| !self.predates_restore(time.0));
        cluster.deletion_timestamp.as_ref().is_some_and(|time| is_early(time.0))
            || (may_be_scheduled && created.is_some_and(|time| is_early(time.0)))
    }

    /// Returns the effective end of a retention. One that ran out between the restore and the takeover starts again.
    pub fn retention_end(&self, recorded: Timestamp, now: Timestamp) -> Timestamp {
        let ran_out = !self.predates_restore(recorded) && self.predates_takeover(recorded, now);
        self.in_doubt_until(Timestamp::MIN, now).filter(|_| ran_out).unwrap_or(recorded)
    }

    /// Ignores a time in the future. In a record, it would defeat every real takeover.
    fn takeover(&self, now: Timestamp) -> Option<Timestamp> {
        self.taken_over_at.filter(|time| *time <= now)
    }
}

/// Returns the record that a target must have before `instance` changes it. `created` is the creation time of the object
/// that refers to the target.
///
/// # Errors
/// Fails if the instance must leave the target unchanged.
pub fn decide_holder(
    instance: &Instance,
    created: Timestamp,
    current: Option<&HolderRecord>,
    now: Timestamp,
) -> Result<HolderRecord, NotHolder> {
    let own = instance.takeover(now);
    let recorded = current.and_then(|record| record.taken_over_at);
    // A target without a record can still be in use, because version 0.3 writes none.
    if instance.awaits_takeover(created, now) {
        return Err(NotHolder::Restored);
    }
    if current.is_some_and(|record| record.instance != instance.id) && own <= recorded {
        return Err(NotHolder::Replaced);
    }
    Ok(HolderRecord { instance: instance.id.clone(), taken_over_at: own.max(recorded) })
}

#[cfg(test)]
mod tests {
    use super::NotHolder::{Replaced, Restored};
    use super::*;

    #[test]
    fn restored_spec_is_in_doubt_for_seven_days_after_the_takeover() {
        let day = |number: i64| Timestamp::constant(number * 86_400, 0);
        let instance = Instance { taken_over_at: Some(day(5)), ..Instance::restored("own".into(), day(2), false) };
        let ends = [(1, 11), (1, 12), (3, 6)].map(|(created, now)| instance.in_doubt_until(day(created), day(now)));
        assert_eq!(ends, [Some(day(12)), None, None]);
        assert_eq!([1, 3, 6].map(|end| instance.retention_end(day(end), day(7))), [1, 12, 6].map(day));
    }

    #[test]
    fn original_that_takes_a_host_back_doubts_earlier_decisions() {
        let at = |second: i64| Timestamp::constant(second, 0);
        let instance = Instance { taken_over_at: Some(at(5)), ..Instance::default() };
        for (created, (key, marked), deleted, expected) in [
            (1, ("other", 0), 4, true),
            (1, (IDLE_SINCE, 4), 7, true),
            (1, (IDLE_SINCE, 6), 7, false),
            (1, (ACCESS_ENDED, 6), 7, true),
            (6, (ACCESS_ENDED, 6), 7, false),
        ] {
            let [created, marked, deleted] = [created, marked, deleted].map(|second| at(second).to_string());
            let metadata = serde_json::json!({"creationTimestamp": created, "deletionTimestamp": deleted,
                "annotations": {key: marked}});
            let metadata: ObjectMeta = serde_json::from_value(metadata).unwrap();
            assert_eq!(instance.doubts_deletion(&metadata, at(9)), expected, "{metadata:?}");
        }
    }

    #[test]
    fn only_a_later_takeover_replaces_a_holder() {
        let at = |second| Timestamp::constant(second, 0);
        let record =
            |(id, time): (&str, Option<i64>)| HolderRecord { instance: id.into(), taken_over_at: time.map(at) };
        let (created, now) = (at(10), at(100));
        for (case, restored, takeover, current, expected) in [
            ("new or upgraded", None, None, None, Ok(None)),
            ("restart", None, None, Some(("own", None)), Ok(None)),
            ("drill", Some(20), None, Some(("other", None)), Err(Restored)),
            ("drill beside 0.3", Some(20), None, None, Err(Restored)),
            ("drill adds a free target", Some(5), None, None, Ok(None)),
            ("drill adds a held target", Some(5), None, Some(("other", None)), Err(Replaced)),
            ("recovery", Some(20), Some(30), Some(("other", None)), Ok(Some(30))),
            ("recovery from 0.3", Some(20), Some(30), None, Ok(Some(30))),
            ("original returns", None, None, Some(("other", Some(30))), Err(Replaced)),
            ("original takes it back", None, Some(40), Some(("other", Some(30))), Ok(Some(40))),
            ("old takeover", Some(20), Some(30), Some(("other", Some(40))), Err(Replaced)),
            ("simultaneous takeover", Some(20), Some(30), Some(("other", Some(30))), Err(Replaced)),
            ("holder repeats its takeover", None, Some(40), Some(("own", Some(30))), Ok(Some(40))),
            ("holder withdraws its takeover", None, None, Some(("own", Some(30))), Ok(Some(30))),
            ("takeover in the future", Some(20), Some(101), None, Err(Restored)),
        ] {
            let instance = Instance {
                id: "own".into(),
                restored_at: restored.map(at),
                taken_over_at: takeover.map(at),
                ..Instance::default()
            };
            let decided = decide_holder(&instance, created, current.map(record).as_ref(), now);
            assert_eq!(decided, expected.map(|time| record(("own", time))), "{case}");
        }
    }
}
