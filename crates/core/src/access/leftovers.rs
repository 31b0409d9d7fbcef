//! Cleans up objects that revoked AccessRequests left in a target cluster.
//!
//! Identities that could not be removed in time are listed in the Cluster's `status.leftovers`. If the status is lost,
//! their labels still identify them. Providers remove the objects that they created.

use std::collections::BTreeSet;

use allotment_api::names::{self, provider_access_finalizer};
use allotment_api::requests::{AccessBy, AccessRequest, Cluster, Leftover};
use allotment_api::restored::id_of;
use allotment_fields::Fields as _;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::plan::{Change, RemoteState};
use super::remote_objects;
use crate::metadata::has_finalizer;
use crate::requests::{RequestIndex, to_value};
use crate::write::{Body, Kind, ObjectKey, Write, merge_diff, preconditions};

/// Returns the AccessRequest UIDs in the labels of these objects.
pub fn owner_uids(objects: &[Value]) -> BTreeSet<String> {
    objects.iter().filter_map(owner).map(str::to_owned).collect()
}

/// Returns the UIDs in `owner_uids` whose AccessRequest is active in the given Cluster.
///
/// The `live-in` annotation is reliable: it is set before the first object is created and removed after the last one is
/// deleted.
pub fn active_uids<'a>(
    owner_uids: &BTreeSet<String>,
    cluster_uid: &str,
    requests: impl Iterator<Item = &'a AccessRequest>,
) -> BTreeSet<String> {
    let is_active = |request: &&AccessRequest| {
        let annotations = request.metadata.annotations.as_ref();
        annotations.and_then(|all| all.get(names::LIVE_IN)).is_some_and(|uid| uid == cluster_uid)
    };
    requests
        .filter(is_active)
        .map(|request| id_of(&request.metadata).to_owned())
        .filter(|uid| owner_uids.contains(uid))
        .collect()
}

/// Returns the deletions for objects whose AccessRequest is not active, identities first.
pub fn removal_of_leftovers(objects: Vec<Value>, active_uids: &BTreeSet<String>) -> Vec<Change> {
    let objects = objects.into_iter().filter(|object| owner(object).is_some_and(|uid| !active_uids.contains(uid)));
    remote_objects::removal(&RemoteState { objects: objects.collect(), ..RemoteState::default() })
}

/// Returns a write that removes the entries of `status.leftovers` that are not in `active_uids`, or `None` if there are
/// none.
pub fn prune_leftovers(cluster: &Cluster, active_uids: &BTreeSet<String>) -> Option<Write> {
    let old = cluster.status.clone()?;
    let mut new = old.clone();
    new.leftovers.retain(|leftover| active_uids.contains(&leftover.uid));
    let change = merge_diff(&to_value(&old), &to_value(&new))?;
    Some(Write::PatchStatus {
        kind: Kind::Cluster,
        key: ObjectKey::of(&cluster.metadata),
        patch: Body::of(&json!({ "metadata": preconditions(&cluster.metadata), "status": change })),
    })
}

/// Returns the UIDs of provider-managed leftovers that remain, and the earliest time at which one expires. Returns
/// `None` if the platform manages access to the Cluster.
///
/// A provider confirms cleanup by removing its finalizer. If the AccessRequest no longer exists, the provider removes
/// the entry itself.
pub(crate) fn provider_leftovers(
    index: &RequestIndex,
    cluster: &Cluster,
    now: Timestamp,
) -> Option<(BTreeSet<String>, Option<Timestamp>)> {
    let profile = &index.profile_of(cluster)?.profile;
    if profile.access_by != Some(AccessBy::Provider) {
        return None;
    }
    let finalizer = provider_access_finalizer(&cluster.spec.cluster_provider_ref.name);
    let is_released = |leftover: &Leftover| {
        let access = ObjectKey::parse(&leftover.access_request).and_then(|key| index.access.get(&key));
        access.is_some_and(|access| {
            // On a terminating request the platform removes the provider's finalizer, so its absence proves nothing.
            id_of(&access.metadata) == leftover.uid
                && access.metadata.deletion_timestamp.is_none()
                && !has_finalizer(&access.metadata, &finalizer)
        })
    };
    let expiry = |leftover: &Leftover| leftover.not_after.as_ref().map(|expiry| expiry.0);
    let listed = cluster.status.iter().flat_map(|status| &status.leftovers);
    let remaining: Vec<&Leftover> = listed
        .filter(|leftover| expiry(leftover).is_none_or(|expiry| now < expiry) && !is_released(leftover))
        .collect();
    let next = remaining.iter().filter_map(|leftover| expiry(leftover)).min();
    Some((remaining.into_iter().map(|leftover| leftover.uid.clone()).collect(), next))
}

fn owner(object: &Value) -> Option<&str> {
    object.entry("metadata.labels", names::ACCESS_REQUEST)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn object(kind: &str, uid: &str) -> Value {
        json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": format!("access-{uid}"), "uid": format!("{kind}-{uid}"),
            "labels": {names::ACCESS_REQUEST: uid}}})
    }

    fn request(uid: &str, active_in: Option<&str>) -> AccessRequest {
        let annotations = active_in.map_or(json!({}), |cluster| json!({names::LIVE_IN: cluster}));
        serde_json::from_value(json!({"apiVersion": names::API_VERSION, "kind": "AccessRequest",
            "metadata": {"name": uid, "namespace": "n", "uid": uid, "annotations": annotations},
            "spec": {"permissions": []}}))
        .expect("an AccessRequest")
    }

    #[test]
    fn removes_inactive_objects_identities_first() {
        let objects = vec![
            object("Role", "gone"),
            object("ServiceAccount", "gone"),
            object("RoleBinding", "gone"),
            object("Role", "moved"),
            object("Role", "active"),
            json!({"apiVersion": "v1", "kind": "Role", "metadata": {"name": "unrelated", "uid": "u"}}),
        ];
        let requests = [request("moved", Some("other")), request("active", Some("here")), request("idle", None)];
        let active_uids = active_uids(&owner_uids(&objects), "here", requests.iter());
        assert_eq!(active_uids, BTreeSet::from(["active".to_owned()]));
        let kinds: Vec<_> = removal_of_leftovers(objects, &active_uids)
            .into_iter()
            .map(|change| match change {
                Change::Delete { kind, uid, .. } => format!("{kind} {uid}"),
                other => panic!("expected a deletion, got {other:?}"),
            })
            .collect();
        assert_eq!(
            kinds,
            ["ServiceAccount ServiceAccount-gone", "RoleBinding RoleBinding-gone", "Role Role-gone", "Role Role-moved"]
        );
    }

    #[test]
    fn provider_leftovers_remain_until_expired_or_released() {
        let expiry: Timestamp = "2027-01-01T00:00:00Z".parse().expect("a time");
        let before = Timestamp::from_second(expiry.as_second() - 1).expect("a time");
        for (access_by, with_finalizer, deleting, now, expect) in [
            ("Platform", true, false, before, None),
            ("Provider", true, false, before, Some(true)),
            ("Provider", false, false, before, Some(false)),
            ("Provider", false, true, before, Some(true)),
            ("Provider", true, false, expiry, Some(false)),
        ] {
            let cluster: Cluster = serde_json::from_value(json!({"apiVersion": names::API_VERSION, "kind": "Cluster",
                "metadata": {"name": "c", "namespace": "n", "uid": "here"},
                "spec": {"clusterProviderRef": {"name": "p", "profile": "q"}, "kubernetes": {}, "purposes": []},
                "status": {"leftovers": [{"accessRequest": "n/a", "uid": "a", "notAfter": expiry}]}}))
            .expect("a Cluster");
            let mut access = request("a", None);
            access.metadata.name = Some("a".to_owned());
            access.metadata.finalizers = with_finalizer.then(|| vec![provider_access_finalizer("p")]);
            let deleted_at = k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(expiry);
            access.metadata.deletion_timestamp = deleting.then_some(deleted_at);
            let mut index = RequestIndex::new();
            let provider = json!({"apiVersion": names::API_VERSION, "kind": "ClusterProvider", "metadata": {"name": "p"},
                "spec": {"package": "x"}, "status": {"ready": true, "profiles": [{"name": "q", "accessBy": access_by}]}});
            let provider = serde_json::from_value(provider).expect("a ClusterProvider");
            index.apply(crate::requests::Object::Provider(Arc::new(provider)));
            index.apply(crate::requests::Object::Access(Arc::new(access)));
            let remaining = provider_leftovers(&index, &cluster, now).map(|(uids, _)| uids.contains("a"));
            assert_eq!(
                remaining, expect,
                "accessBy={access_by} finalizer={with_finalizer} deleting={deleting} now={now}"
            );
        }
    }

    #[test]
    fn prunes_only_inactive_leftovers() {
        let cluster_with = |uids: &[&str]| -> Cluster {
            let leftovers: Vec<Value> = uids.iter().map(|uid| json!({"accessRequest": "n/a", "uid": uid})).collect();
            serde_json::from_value(json!({"apiVersion": names::API_VERSION, "kind": "Cluster",
                "metadata": {"name": "c", "namespace": "n", "uid": "here", "resourceVersion": "7"},
                "spec": {"clusterProviderRef": {"name": "p", "profile": "p"}, "kubernetes": {}, "purposes": []},
                "status": {"leftovers": leftovers}}))
            .expect("a Cluster")
        };
        let active_uids = BTreeSet::from(["active".to_owned()]);
        assert_eq!(prune_leftovers(&cluster_with(&["active"]), &active_uids), None);
        assert_eq!(prune_leftovers(&cluster_with(&[]), &active_uids), None);
        let Some(Write::PatchStatus { patch, .. }) = prune_leftovers(&cluster_with(&["gone", "active"]), &active_uids)
        else {
            panic!("expected a status patch");
        };
        let patch = patch.to_value();
        assert_eq!(patch["metadata"]["resourceVersion"], "7", "a compare-and-swap");
        assert_eq!(patch["status"]["leftovers"], json!([{"accessRequest": "n/a", "uid": "active"}]));
        let Some(Write::PatchStatus { patch, .. }) = prune_leftovers(&cluster_with(&["gone"]), &active_uids) else {
            panic!("expected a status patch");
        };
        let patch = patch.to_value();
        assert_eq!(patch["status"]["leftovers"], Value::Null);
    }
}
