//! The part of an access decision that any replica may apply (docs/adr/access.md#revocation-on-every-replica).
//!
//! It only removes access from the target cluster. The Secret, the status and all grants are left to the leader.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::requests::{AccessRequest, AccessSubject};
use allotment_api::restored::id_of;
use allotment_fields::Fields as _;
use k8s_openapi::jiff::Timestamp;

use super::authorize::{authorize, ttl_end};
use super::decide::{active_cluster, is_granted, observes_current};
use super::method::{AccessMethod, delegated_provider};
use super::plan::{Change, RemoteState, TargetCluster};
use super::remote_objects::{self, Subject, is_account, users_of};
use super::sign_ins::exclusions;
use crate::metadata::annotate;
use crate::requests::RequestIndex;
use crate::write::{Kind, Write};

/// Access that may be wider in its cluster than the AccessRequest now allows.
#[derive(Clone, Debug, PartialEq)]
pub struct DueRevocation {
    /// The Cluster that has the access.
    pub cluster: TargetCluster,
    /// The UID of the AccessRequest.
    pub uid: String,
    extent: Extent,
}

#[derive(Clone, Debug, PartialEq)]
enum Extent {
    /// The AccessRequest is terminating.
    Deleted,
    /// The AccessRequest is refused, or now refers to another Cluster.
    Refused,
    /// The AccessRequest is allowed, but may have lost permissions or people.
    Partial(RemainingAccess),
}

#[derive(Clone, Debug, PartialEq)]
struct RemainingAccess {
    /// The generation of the spec, unless a leader has applied it.
    new_generation: Option<i64>,
    /// The subject of personal access.
    subject: Option<AccessSubject>,
    /// The account's list of the people who use it, or empty.
    users: String,
}

/// Returns the revocation that an AccessRequest may need. It returns `None` for an unchanged grant, and for a new one.
pub fn due_revocation(index: &RequestIndex, request: &AccessRequest, now: Timestamp) -> Option<DueRevocation> {
    let cluster = active_cluster(request)?;
    if delegated_provider(request).is_some() {
        return None;
    }
    let extent = extent(index, request, &cluster, now)?;
    Some(DueRevocation { cluster, uid: id_of(&request.metadata).to_owned(), extent })
}

fn extent(index: &RequestIndex, request: &AccessRequest, cluster: &TargetCluster, now: Timestamp) -> Option<Extent> {
    if request.metadata.deletion_timestamp.is_some() {
        return Some(Extent::Deleted);
    }
    let allowed = match authorize(index, request, now) {
        Ok(allowed) if allowed.target.uid == cluster.uid => allowed,
        Ok(_) | Err(_) => return Some(Extent::Refused),
    };
    let subject = match allowed.method {
        AccessMethod::Token => None,
        AccessMethod::Personal(subject) => Some(subject),
        // Logical clusters have only ServiceAccounts.
        AccessMethod::Oidc(_) | AccessMethod::ExistingOidc | AccessMethod::Provider(_) => return None,
    };
    let is_applied = is_granted(request) && observes_current(request);
    // The first generation has no earlier permissions to lose.
    let is_edited = request.metadata.generation > Some(1);
    let new_generation = if is_edited && !is_applied { request.metadata.generation } else { None };
    let users = allowed.users.unwrap_or_default();
    if new_generation.is_none() && exclusions(&users).next().is_none() {
        return None;
    }
    Some(Extent::Partial(RemainingAccess { new_generation, subject, users }))
}

impl DueRevocation {
    /// Returns whether no later change can allow the access again.
    pub fn is_final(&self) -> bool {
        self.extent == Extent::Deleted
    }

    /// Returns the next changes to the objects in `state`. None of them applies to an object that was created later.
    pub fn changes(&self, request: &AccessRequest, state: &RemoteState) -> Vec<Change> {
        match &self.extent {
            Extent::Deleted | Extent::Refused => remote_objects::removal(state),
            Extent::Partial(remaining) => remaining.narrowing(request, &self.uid, state),
        }
    }
}

impl RemainingAccess {
    fn narrowing(&self, request: &AccessRequest, uid: &str, state: &RemoteState) -> Vec<Change> {
        // Without its account, the access gives nothing.
        let Some(account) = state.objects.iter().find(|object| is_account(object)) else { return Vec::new() };
        let stored = users_of(account);
        let excludes_more = exclusions(&self.users).any(|line| !stored.lines().any(|known| known == line));
        // The rest of the list changes with each sign-in, which only the leader applies.
        let users = if excludes_more { self.users.as_str() } else { stored };
        let users = (!users.is_empty()).then_some(users);
        let subject = self.subject.as_ref().map_or(Subject::ServiceAccount, Subject::Personal);
        let is_applied = self.new_generation.is_none();
        let mut changes = remote_objects::changes(request, uid, subject, users, state, is_applied).revocations;
        for change in &mut changes {
            // The leader can change the account at the same time, and an epoch must never return.
            if let Change::Apply(object) = change
                && is_account(object)
            {
                *object.field_mut("metadata.resourceVersion") = account.field("metadata.resourceVersion").clone();
            }
        }
        changes
    }
}

/// Returns when the `ttl` ends the access, if that is still to come.
pub fn next_expiry(request: &AccessRequest, now: Timestamp) -> Option<Timestamp> {
    ttl_end(request).filter(|end| now < *end)
}

/// Returns the write that makes the leader read the target cluster again. `nonce` must differ from any earlier one.
///
/// Returns `None` if the access has ended, because the leader reads the cluster before every new grant.
pub fn request_drift_check(request: &AccessRequest, nonce: String) -> Option<Write> {
    if request.metadata.deletion_timestamp.is_some() || active_cluster(request).is_none() {
        return None;
    }
    let annotations = BTreeMap::from([(names::DRIFT_CHECK, Some(nonce))]);
    Some(annotate(Kind::AccessRequest, &request.metadata, &annotations))
}

#[cfg(test)]
mod tests {
    use allotment_api::requests::SubjectKind;
    use serde_json::json;

    use super::*;

    #[test]
    fn writes_the_users_of_a_group_only_to_exclude_a_person() {
        let request = AccessRequest::new("team", Default::default());
        let metadata = json!({"namespace": names::ACCESS_NAMESPACE, "name": "access-u", "uid": "a",
            "resourceVersion": "7", "annotations": {names::ACCESS_USERS: "70 ann\nended bob"}});
        let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata});
        let state = RemoteState { objects: vec![account], ..RemoteState::default() };
        for (users, is_written) in [
            ("70 ann\nended bob", false),
            ("90 ann\nended bob", false),
            ("ended ann\nended bob", true),
            ("0 ann\nended bob", true),
        ] {
            let subject = Some(AccessSubject::new(SubjectKind::Group, "team"));
            let remaining = RemainingAccess { new_generation: None, subject, users: users.to_owned() };
            match &remaining.narrowing(&request, "u", &state)[..] {
                [] if !is_written => {}
                [Change::Apply(account)] if is_written => {
                    assert_eq!(users_of(account), users);
                    assert_eq!(account.text("metadata.resourceVersion"), "7");
                }
                changes => panic!("{users}: {changes:?}"),
            }
        }
    }
}
