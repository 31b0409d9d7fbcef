//! Decides which access inherits the webhooks and token Secrets of a copy or an undeleted cluster
//! (docs/adr/access.md#inherited-objects).

use allotment_api::names::{ACCESS_HANDOVER, CREATED_BY, LIVE_IN, UNDELETED_BY};
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, SubjectKind};
use allotment_fields::Fields as _;
use k8s_openapi::jiff::Timestamp;

use crate::access::authorize::authorize;
use crate::access::decide::is_granted;
use crate::access::holders::{self, holder_of};
use crate::access::personal::is_logical;
use crate::access::plan::{RemoteState, TargetCluster};
use crate::access::remote_objects::is_account;
use crate::access::shared_files::is_shared_file;
use crate::lifetimes::FIRST_CREATED;
use crate::metadata::annotation;
use crate::requests::{RequestIndex, copied_snapshot};
use crate::write::ObjectKey;

const INHERIT: &str = "inherit";
const BEQUEATH: &str = "bequeath";

/// A new value for the annotation [`ACCESS_HANDOVER`] of an AccessRequest's ServiceAccount.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    /// The name of the ServiceAccount.
    pub account: String,
    pub value: &'static str,
    /// Whether the next step must wait for it. A revocation never does.
    pub is_required: bool,
}

/// Returns the handover that is due for an access whose objects in `target` are `state`.
pub fn decide_handover(
    index: &RequestIndex,
    access: &AccessRequest,
    target: &TargetCluster,
    state: &RemoteState,
    now: Timestamp,
) -> Option<Handover> {
    let account = state.objects.iter().find(|object| is_account(object))?;
    let cluster = index.cluster(&target.key).filter(|cluster| is_dedicated_and_logical(cluster))?;
    let [tenant] = &cluster.spec.tenants[..] else { return None };
    let key = ObjectKey::new(tenant.namespace.clone(), tenant.name.clone());
    let request = index.request(&key).filter(|request| request.metadata.uid.as_ref() == Some(&tenant.request_uid));

    let value = match request.filter(|request| request.metadata.deletion_timestamp.is_none()) {
        Some(request) => {
            let maker = maker_of(request, cluster)?;
            let is_allowed = authorize(index, access, now).is_ok_and(|allowed| allowed.target.uid == target.uid);
            (is_allowed && is_heir(index, access, target, maker)).then_some(INHERIT)?
        }
        None => ends_with_deletion(index, access).then_some(BEQUEATH)?,
    };
    if account.entry("metadata.annotations", ACCESS_HANDOVER) == Some(value) {
        return None;
    }
    let is_required = value == INHERIT && !is_granted(access);
    Some(Handover { account: account.text("metadata.name").to_owned(), value, is_required })
}

fn is_dedicated_and_logical(cluster: &Cluster) -> bool {
    cluster.spec.dedicated == Some(true) && is_logical(cluster)
}

/// Returns the user who has undeleted the cluster or made the copy, or `None` if the cluster started empty.
fn maker_of<'a>(request: &'a ClusterRequest, cluster: &Cluster) -> Option<&'a str> {
    if let Some(user) = annotation(&request.metadata, UNDELETED_BY) {
        return Some(user);
    }
    // A stored request of an undeleted cluster can lack that annotation.
    let is_undeleted = annotation(&request.metadata, FIRST_CREATED).is_some();
    if !is_undeleted && copied_snapshot(cluster).is_none() {
        return None;
    }
    annotation(&request.metadata, CREATED_BY)
}

/// Returns whether the access ends with the maker's, and no other one of theirs suits better.
fn is_heir(index: &RequestIndex, access: &AccessRequest, target: &TargetCluster, maker: &str) -> bool {
    let Some(own) = rank(access, maker) else { return false };
    let keys = index.access_keys.live.get(&target.uid).into_iter().flatten();
    let mut others = keys.filter_map(|key| rank(index.access.get(key)?, maker));
    others.all(|other| own <= other)
}

/// How soon an access is likely to end before its user leaves. The lowest rank inherits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Lasting,
    Expiring,
    ForSomeoneElse,
}

/// Returns `None` unless the access ends when `maker` leaves.
fn rank(access: &AccessRequest, maker: &str) -> Option<Rank> {
    if access.metadata.deletion_timestamp.is_some() || annotation(&access.metadata, LIVE_IN).is_none() {
        return None;
    }
    let is_requester = access.spec.requested_by.as_ref().is_some_and(|requester| requester.username == maker);
    let is_user = match holder_of(access) {
        Some(holder) => holder.kind == SubjectKind::User && holder.name == maker,
        None => is_requester && !is_shared_file(access),
    };

    if !is_user {
        // Personal access that they have given to another person outlasts them.
        return (is_requester && access.spec.subject.is_none()).then_some(Rank::ForSomeoneElse);
    }
    Some(if access.spec.ttl.is_some() { Rank::Expiring } else { Rank::Lasting })
}

/// Returns whether the access to a deleted cluster ends only because of that deletion.
fn ends_with_deletion(index: &RequestIndex, access: &AccessRequest) -> bool {
    access.spec.request_ref.is_some() && holders::check(index, access).is_ok()
}

#[cfg(test)]
mod tests {
    use allotment_api::names::SHARED_FILE;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_access_that_ends_with_the_maker_can_inherit() {
        let for_user = |name: &str| json!({"subject": {"kind": "User", "name": name}});
        for (requester, mut spec, is_file, expected) in [
            ("jane", for_user("jane"), "false", Some(Rank::Lasting)),
            ("boss", for_user("jane"), "false", Some(Rank::Lasting)),
            ("jane", json!({}), "false", Some(Rank::Lasting)),
            ("jane", json!({"ttl": "1h"}), "false", Some(Rank::Expiring)),
            ("jane", json!({}), "true", Some(Rank::ForSomeoneElse)),
            ("jane", for_user("bob"), "false", None),
            ("bob", json!({}), "false", None),
        ] {
            spec["requestedBy"] = json!({"username": requester});
            let metadata = json!({"name": "dev", "annotations": {LIVE_IN: "uid", SHARED_FILE: is_file}});
            let access: AccessRequest = from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
            assert_eq!(rank(&access, "jane"), expected, "{spec}");
        }
    }
}
