//! Decides how long a deleted cluster can be brought back (docs/adr/requests.md#undelete).

use std::fmt;

use allotment_api::hosts::{FINALIZER as VIRTUAL_FINALIZER, HAS_VOLUMES};
use allotment_api::names::{CLUSTER_FINALIZER, DRAINING, IDLE_SINCE};
use allotment_api::requests::{Cluster, DeletionPolicy};
use allotment_machinery::duration::Duration;
use allotment_machinery::text::join_truncated;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::aggregate::DEFAULT_IDLE_GRACE;
use super::index::RequestIndex;
use super::survival::is_retained;
use super::undelete::{Release, can_be_undeleted};
use crate::metadata::{annotation, has_finalizer};
use crate::write::ObjectKey;

/// The default grace of a cluster with volumes. Five minutes would be too short to notice the loss of a database.
pub const VOLUME_GRACE: SignedDuration = SignedDuration::from_hours(24);
/// The default grace, which also replaces an `idleGrace` that does not parse.
const SHORT_GRACE: SignedDuration = SignedDuration::from_mins(5);
/// The most deleted clusters that a message names.
const MAX_NAMES: usize = 10;

/// A cluster whose request is deleted, and which an undelete can bring back.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeletedCluster {
    /// The deleted request.
    pub request: ObjectKey,
    pub deleted_at: Timestamp,
    /// When the platform deletes the data. It is unset for a retained cluster.
    pub deadline: Option<Timestamp>,
    pub cluster: ObjectKey,
    pub creator: Option<String>,
}

impl DeletedCluster {
    pub fn of(cluster: &Cluster) -> Option<Self> {
        if !can_be_undeleted(cluster) {
            return None;
        }
        let release = Release::of(cluster)?;
        let [tenant] = &cluster.spec.tenants[..] else { return None };

        let is_kept = is_retained(cluster) || cluster.spec.deletion_policy != Some(DeletionPolicy::WhenIdle);
        let idle_since = annotation(&cluster.metadata, IDLE_SINCE).and_then(|text| text.parse().ok());
        let deadline = end_of_grace(cluster, idle_since.unwrap_or(release.deleted_at));
        Some(DeletedCluster {
            request: ObjectKey::new(&tenant.namespace, &tenant.name),
            deleted_at: release.deleted_at,
            deadline: (!is_kept).then_some(deadline),
            cluster: ObjectKey::of(&cluster.metadata),
            creator: release.creator,
        })
    }

    /// Returns whether the platform is going to erase the data. Otherwise it is retained.
    pub fn is_in_grace(&self) -> bool {
        self.deadline.is_some()
    }

    /// Returns whether `name` is that of the deleted request or of its Cluster.
    pub fn has_name(&self, name: &str) -> bool {
        self.request.name == name || self.cluster.name == name
    }

    /// Tells the cluster from others with its name, as in `cluster dev of jane, deleted at TIME`.
    pub fn describe_origin(&self) -> String {
        let creator = self.creator.as_ref().map(|creator| format!(" of {creator}")).unwrap_or_default();
        format!("cluster {}{creator}, deleted at {}", self.request.name, self.deleted_at)
    }
}

impl RequestIndex {
    /// Returns when the platform destroys a Cluster, which is `now` if that has begun. Returns `None` if the Cluster stays.
    pub fn destruction_time(&self, key: &ObjectKey, now: Timestamp) -> Option<Timestamp> {
        let Some(cluster) = self.cluster(key) else { return Some(now) };
        let metadata = &cluster.metadata;
        let is_terminating = metadata.deletion_timestamp.is_some();
        if is_terminating && !has_finalizer(metadata, CLUSTER_FINALIZER) {
            return Some(now);
        }

        if cluster.spec.tenants.iter().any(|tenant| !tenant.released) || is_retained(cluster) {
            return None;
        }
        if is_terminating || annotation(metadata, DRAINING).is_some() || self.skips_idle_grace(cluster) {
            return Some(now);
        }
        DeletedCluster::of(cluster)?.deadline
    }

    /// Names the deleted clusters of a namespace that count toward a quota or a limit, and says how to free their room.
    pub fn describe_deleted_clusters(&self, namespace: &str, counts: impl Fn(&Cluster) -> bool) -> Option<String> {
        let counted = self.deleted_in(namespace).into_iter().map(|candidate| candidate.cluster).filter(|it| counts(it));
        let mut deleted: Vec<DeletedCluster> = counted.filter_map(DeletedCluster::of).collect();
        if deleted.is_empty() {
            return None;
        }

        deleted.sort();
        Some(format!(
            "deleted clusters count until their grace ends: {}; to end one now, run `allot delete cluster NAME -n \
             {namespace} --now`",
            join_truncated(deleted, MAX_NAMES)
        ))
    }
}

impl fmt::Display for DeletedCluster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.deadline {
            Some(deadline) => write!(formatter, "{} (until {deadline})", self.request.name),
            None => write!(formatter, "{} (retained)", self.request.name),
        }
    }
}

/// Returns when the platform deletes a Cluster that has been idle since this time.
pub fn end_of_grace(cluster: &Cluster, idle_since: Timestamp) -> Timestamp {
    idle_since.saturating_add(grace(cluster)).unwrap_or(Timestamp::MAX)
}

/// Returns whether the provider has yet to say if a deleted virtual cluster has volumes.
pub fn awaits_volume_report(cluster: &Cluster) -> bool {
    let is_virtual = has_finalizer(&cluster.metadata, VIRTUAL_FINALIZER);
    is_virtual && can_be_undeleted(cluster) && annotation(&cluster.metadata, HAS_VOLUMES).is_none()
}

/// Returns whether a released cluster has volumes. They count as present until the provider has looked.
pub fn may_have_volumes(cluster: &Cluster) -> bool {
    has_finalizer(&cluster.metadata, VIRTUAL_FINALIZER) && annotation(&cluster.metadata, HAS_VOLUMES) != Some("false")
}

/// Returns whether a deleted cluster has volumes in their grace, or a grace that its Purpose has made longer.
pub fn has_long_grace(cluster: &Cluster) -> bool {
    can_be_undeleted(cluster) && (may_have_volumes(cluster) || grace(cluster) > SHORT_GRACE)
}

fn grace(cluster: &Cluster) -> SignedDuration {
    let text = cluster.spec.idle_grace.as_deref().unwrap_or(DEFAULT_IDLE_GRACE);

    // A Purpose can get its own grace after the deletion.
    let is_default = text == DEFAULT_IDLE_GRACE && Release::of(cluster).is_some_and(|it| it.extends_for_volumes);
    if is_default && may_have_volumes(cluster) {
        return VOLUME_GRACE;
    }
    text.parse::<Duration>().map_or(SHORT_GRACE, |grace| SignedDuration::from_nanos(grace.as_nanos().max(0)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::super::Object;
    use super::super::released::IDLE_GRACE_WAIVED_BY;
    use super::super::undelete::DELETED_REQUEST;
    use super::*;

    #[test]
    fn cluster_is_destroyed_when_its_grace_ends_or_is_skipped() {
        let now = Timestamp::UNIX_EPOCH;
        let key = ObjectKey::new("shop", "c");
        let release = json!({"owner": {}, "deletedAt": now, "firstCreated": now, "spec": {"purposes": ["a"]}});
        assert_eq!(RequestIndex::new().destruction_time(&key, now), Some(now));

        for (is_released, policy, waived_by, minutes) in [
            (false, DeletionPolicy::WhenIdle, "", None),
            (true, DeletionPolicy::WhenIdle, "", Some(5)),
            (true, DeletionPolicy::WhenIdle, "u", Some(0)),
            (true, DeletionPolicy::Retain, "u", None),
        ] {
            let annotations = json!({DELETED_REQUEST: release.to_string(), IDLE_GRACE_WAIVED_BY: waived_by});
            let tenant = json!({"requestUID": "u", "namespace": "shop", "name": "dev", "released": is_released});
            let cluster = json!({"metadata": {"namespace": "shop", "name": "c", "annotations": annotations},
                "spec": {"clusterProviderRef": {"name": "p", "profile": "p"}, "dedicated": true, "deletionPolicy": policy,
                    "tenants": [tenant]}});
            let mut index = RequestIndex::new();
            index.apply(Object::Cluster(Arc::new(serde_json::from_value(cluster).unwrap())));

            let left = index.destruction_time(&key, now).map(|time| time.duration_since(now).as_mins());
            assert_eq!(left, minutes, "{is_released}, {policy:?}, {waived_by}");
        }
    }

    #[test]
    fn only_volumes_extend_only_the_default_grace() {
        for (idle_grace, extends, has_volumes, minutes) in [
            ("5m", true, Some("true"), 1440),
            ("5m", true, None, 1440),
            ("5m", true, Some("false"), 5),
            ("5m", false, Some("true"), 5),
            ("1m", true, Some("true"), 1),
        ] {
            let start = Timestamp::UNIX_EPOCH;
            let release = json!({"owner": {}, "deletedAt": start, "firstCreated": start, "spec": {"purposes": ["a"]},
                "extendsForVolumes": extends});
            let mut cluster = Cluster::new("dev", Default::default());
            cluster.spec.idle_grace = Some(idle_grace.to_owned());
            cluster.metadata.finalizers = Some(vec![VIRTUAL_FINALIZER.to_owned()]);
            let annotations = cluster.metadata.annotations.get_or_insert_default();
            annotations.insert(DELETED_REQUEST.to_owned(), release.to_string());
            annotations.extend(has_volumes.map(|report| (HAS_VOLUMES.to_owned(), report.to_owned())));

            let grace = end_of_grace(&cluster, start).duration_since(start);
            assert_eq!(grace.as_mins(), minutes, "{idle_grace}, {extends}, {has_volumes:?}");
        }
    }
}
