//! Whose access an AccessRequest is, and whether they may still have it (docs/adr/access.md#ending-a-persons-access).
//!
//! The *holder* is the person or group with whom the access ends. A token that someone requests for a CI job or for a
//! colleague has no holder, so it outlasts its requester.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessSubject, AccessType, ClusterRequest, SubjectKind};
use allotment_api::restored::created_at;
use allotment_api::tenancy::names::{CREATOR, team_of_invited};
use allotment_api::tenancy::{InvitationState, Role};
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::AccessPlan;
use super::authorize::{Refused, annotation};
use super::blocks::describe_block;
use super::decide::active_cluster;
use super::sign_ins::SignIns;
use crate::metadata::{self, annotate};
use crate::requests::RequestIndex;
use crate::tenancy::Team;
use crate::write::{Kind, ObjectKey, Write};

/// The end of the name of a token that `allot` requests for its own user.
pub const OWN_TOKEN_SUFFIX: &str = "-token";
/// The length of the digest of the user's name in such a name.
const DIGEST_LENGTH: usize = 8;
/// The time by which one kind's cache is assumed to lag behind another's at most.
const MAX_CACHE_LAG: SignedDuration = SignedDuration::from_mins(1);

/// Returns the user or group with whom the access ends.
pub fn holder_of(request: &AccessRequest) -> Option<AccessSubject> {
    if let Some(subject) = &request.spec.subject {
        return Some(subject.clone());
    }
    let is_for_requester = is_own_token(request)
        || request.spec.type_ == Some(AccessType::Oidc)
        || annotation(request, names::OWN_CLUSTERS_ONLY).is_some();
    if !is_for_requester {
        return None;
    }
    Some(AccessSubject::new(SubjectKind::User, &request.spec.requested_by.as_ref()?.username))
}

/// Returns whether the name ends with `.xDIGEST-token`. Only the name marks the tokens that version 0.4 has stored.
pub(super) fn is_own_token(request: &AccessRequest) -> bool {
    let name = request.metadata.name.as_deref().unwrap_or_default();
    let Some((_, digest)) = name.strip_suffix(OWN_TOKEN_SUFFIX).and_then(|rest| rest.rsplit_once(".x")) else {
        return false;
    };
    digest.len() == DIGEST_LENGTH && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns whether the holder has requested the access.
pub(super) fn is_own(request: &AccessRequest, holder: &AccessSubject) -> bool {
    holder.kind == SubjectKind::User && request.spec.requested_by.as_ref().is_some_and(|it| it.username == holder.name)
}

/// Refuses a holder who has left, also if they have returned since.
pub(super) fn check(index: &RequestIndex, request: &AccessRequest) -> Result<(), Refused> {
    let refuse = |message: String| Err(Refused::new(AccessReason::NotAllowed, message));
    if annotation(request, names::OWN_CLUSTERS_ONLY).is_some() && targets_foreign_cluster(index, request) {
        return refuse(format!(
            "the role {CREATOR} gives access only to the ClusterRequests that the requester has created in this \
             namespace; ask an admin of the team to share the cluster"
        ));
    }
    let Some(holder) = holder_of(request) else { return Ok(()) };
    if let Some(departure) = find_departure(index, request, &holder)? {
        return refuse(departure.describe(&holder));
    }
    if annotation(request, names::HOLDER_LEFT).is_some() {
        return refuse(format!(
            "this access ended when {holder} was blocked or left the team; delete the AccessRequest, and request new \
             access"
        ));
    }
    Ok(())
}

/// Returns whether a person's access is older than a ClusterRequest that another user has created or undeleted.
///
/// Its requester then meant an earlier cluster with that name. One user's manifests keep working together, and so does
/// a token without a holder, which only the readers of its new Secret get.
pub fn is_for_earlier_cluster(access: &AccessRequest, cluster: &ClusterRequest) -> bool {
    let is_older = created_at(&access.metadata) < created_at(&cluster.metadata);
    if !is_older || holder_of(access).is_none() {
        return false;
    }

    let undeleter = metadata::annotation(&cluster.metadata, names::UNDELETED_BY);
    let author = undeleter.or_else(|| metadata::annotation(&cluster.metadata, names::CREATED_BY));
    let requester = access.spec.requested_by.as_ref();
    author.zip(requester).is_some_and(|(author, requester)| author != requester.username)
}

/// The reason why a holder may no longer have access.
enum Departure<'a> {
    /// A UserBlock in this namespace names them.
    Blocked(&'a str),
    /// Their invitation to this team has ended.
    NoLogin(&'a str),
    NoRole,
}

impl Departure<'_> {
    fn describe(&self, holder: &AccessSubject) -> String {
        match self {
            Departure::Blocked(namespace) => describe_block(namespace, &holder.name),
            Departure::NoLogin(team) => {
                format!("{holder} has no login or invitation of team {team}; delete the AccessRequest")
            }
            Departure::NoRole => {
                format!("{holder} was removed from the team, or lost the role; delete the AccessRequest")
            }
        }
    }
}

fn find_departure<'a>(
    index: &'a RequestIndex,
    request: &AccessRequest,
    holder: &'a AccessSubject,
) -> Result<Option<Departure<'a>>, Refused> {
    if holder.kind == SubjectKind::User
        && let Some(block) = find_block(index, request, &holder.name)
    {
        return Ok(Some(Departure::Blocked(&block.namespace)));
    }
    if let Some(team) = team_of_invited(&holder.name)
        && !has_login(index, request, team, &holder.name)
    {
        return Ok(Some(Departure::NoLogin(team)));
    }

    let sign_ins = SignIns::of(request)?;
    let was_member = annotation(request, names::FOR_MEMBER).is_some();
    let has_lost_role = was_member && !is_member(index, request, holder, &sign_ins);
    Ok(has_lost_role.then_some(Departure::NoRole))
}

/// Returns the time from which the holder's departure counts as final, unless that is recorded already.
pub(super) fn final_departure_time(index: &RequestIndex, request: &AccessRequest) -> Option<Timestamp> {
    if annotation(request, names::HOLDER_LEFT).is_some() {
        return None;
    }
    let holder = holder_of(request)?;

    // A Project that cannot be decoded is missing from the index, and its repair must bring the access back.
    let is_certain = match find_departure(index, request, &holder).ok()?? {
        Departure::Blocked(_) => true,
        Departure::NoLogin(team) => index.team(team).is_some(),
        Departure::NoRole => team_of(index, request).is_some(),
    };
    if !is_certain {
        return None;
    }

    let was_allowed = [names::LIVE_IN, names::FOR_MEMBER].iter().any(|name| annotation(request, name).is_some());
    if was_allowed {
        return Some(Timestamp::MIN);
    }
    // The index may not yet have the invitation or the unblock that came just before a new request.
    request.metadata.creation_timestamp.as_ref()?.0.checked_add(MAX_CACHE_LAG).ok()
}

/// Records that the holder has left, so that an unblock or a new member with their name does not get the access.
pub(super) fn finish_departure(index: &RequestIndex, request: &AccessRequest) -> AccessPlan {
    let mark = BTreeMap::from([(names::HOLDER_LEFT, Some("true".to_owned()))]);
    let write = annotate(Kind::AccessRequest, &request.metadata, &mark);
    unbind_and_record(request, departed_people(index, request), write)
}

/// Plans the removal of departed people from the cluster's role bindings, and then the write that makes that final.
pub(super) fn unbind_and_record(request: &AccessRequest, users: Vec<String>, write: Write) -> AccessPlan {
    match active_cluster(request) {
        Some(cluster) if !users.is_empty() => AccessPlan::Unbind { cluster, users, write },
        _ => AccessPlan::Record(write),
    }
}

/// Returns the people who lose a cluster with the departure of a request's subject.
fn departed_people(index: &RequestIndex, request: &AccessRequest) -> Vec<String> {
    let Some(subject) = &request.spec.subject else { return Vec::new() };
    let mut people = people_of(request, subject);
    if subject.kind == SubjectKind::User {
        return people;
    }

    // The people of a group can also use the cluster by name, or through another group.
    let cluster = active_cluster(request);
    for (other, subject) in index.personal_access() {
        if active_cluster(other) == cluster && check(index, other).is_ok() {
            let remaining = people_of(other, subject);
            people.retain(|person| !remaining.contains(person));
        }
    }
    people
}

fn people_of(request: &AccessRequest, subject: &AccessSubject) -> Vec<String> {
    if subject.kind == SubjectKind::User {
        return vec![subject.name.clone()];
    }
    SignIns::of(request).unwrap_or_default().into_users()
}

/// Returns the block of a user in the request's namespace or in that of its target.
pub(super) fn find_block<'a>(index: &'a RequestIndex, request: &AccessRequest, user: &str) -> Option<&'a ObjectKey> {
    namespaces_of(request).find_map(|namespace| index.blocks().find(namespace, user))
}

/// Returns the namespace of a request, and that of its target if the request names one.
pub fn namespaces_of(request: &AccessRequest) -> impl Iterator<Item = &str> {
    let target = request.spec.request_ref.as_ref().or(request.spec.cluster_ref.as_ref());
    request.metadata.namespace.as_deref().into_iter().chain(target.and_then(|it| it.namespace.as_deref()))
}

/// Records that the holder is a member, so that the access ends with the membership. A guest's access has no mark.
pub(super) fn mark_member(index: &RequestIndex, request: &AccessRequest) -> Option<AccessPlan> {
    if annotation(request, names::FOR_MEMBER).is_some() {
        return None;
    }
    let holder = holder_of(request)?;
    if !is_member(index, request, &holder, &SignIns::of(request).ok()?) {
        return None;
    }
    let mark = BTreeMap::from([(names::FOR_MEMBER, Some("true".to_owned()))]);
    Some(AccessPlan::Record(annotate(Kind::AccessRequest, &request.metadata, &mark)))
}

/// Returns whether the holder has a role that covers this access. Requesting one's own needs more than receiving it.
pub(super) fn is_member(
    index: &RequestIndex,
    request: &AccessRequest,
    holder: &AccessSubject,
    sign_ins: &SignIns,
) -> bool {
    let Some(team) = team_of(index, request) else { return false };
    let roles = match holder.kind {
        SubjectKind::User => team.roles_of(&holder.name, groups_of(request, holder, sign_ins)),
        _ => team.roles_of("", std::slice::from_ref(&holder.name)),
    };
    if !is_own(request, holder) {
        return !roles.is_empty();
    }
    if roles.contains(Role::Owner.as_str()) || roles.contains(Role::Admin.as_str()) {
        return true;
    }
    roles.contains(CREATOR) && !targets_foreign_cluster(index, request)
}

/// Returns the groups that a person had at their last sign-in, or else when they requested the access.
pub(super) fn groups_of<'a>(request: &'a AccessRequest, holder: &AccessSubject, sign_ins: &'a SignIns) -> &'a [String] {
    match (sign_ins.groups_of(&holder.name), &request.spec.requested_by) {
        (Some(groups), _) => groups,
        (None, Some(requester)) if is_own(request, holder) => &requester.groups,
        (None, _) => &[],
    }
}

pub(super) fn team_of<'a>(index: &'a RequestIndex, request: &AccessRequest) -> Option<Team<'a>> {
    Some(Team::from(&*index.team_in(request.metadata.namespace.as_deref()?)?.project))
}

fn has_login(index: &RequestIndex, request: &AccessRequest, team: &str, user: &str) -> bool {
    let Some(team) = index.team(team) else { return false };
    // A later team with the same name must not inherit the access.
    if created_at(&request.metadata) < created_at(&team.project.metadata) {
        return false;
    }
    team.project.spec.invitations.iter().any(|it| it.user == user && it.state != InvitationState::Ended)
}

/// Returns whether the target is anything but a ClusterRequest that the requester has created in the same namespace.
///
/// Admission cannot decide this, because a teammate can later create a cluster with the name of a deleted one.
fn targets_foreign_cluster(index: &RequestIndex, request: &AccessRequest) -> bool {
    let namespace = request.metadata.namespace.as_deref().unwrap_or_default();
    let Some(target) = &request.spec.request_ref else { return true };
    if target.namespace.as_deref().is_some_and(|other| other != namespace) {
        return true;
    }
    // A target that does not exist is refused later, with a better message.
    let Some(cluster) = index.request(&ObjectKey::new(namespace, &target.name)) else { return false };
    let Some(requester) = &request.spec.requested_by else { return true };
    metadata::annotation(&cluster.metadata, names::CREATED_BY) != Some(requester.username.as_str())
}
