//! The rules of an AccessRequest that names a person or a group (docs/adr/access.md#personal-access).
//!
//! Such access has a ServiceAccount in its cluster, like any other, but no Secret. Its roles are bound to a group that
//! only the personal tokens of that account have.

use std::collections::BTreeMap;

use allotment_api::hosts::FINALIZER as VIRTUAL_FINALIZER;
use allotment_api::names::{self, LOCAL_FINALIZER};
use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessSubject, Cluster, SubjectKind};
use allotment_api::tenancy::names::team_of_invited;
use allotment_api::tenancy::{InvitationState, Role};
use k8s_openapi::jiff::Timestamp;

use super::authorize::{Refused, annotation, authorize, ttl_end};
use super::decide::is_granted;
use super::remote_objects::object_name;
use super::{AccessPlan, TargetCluster};
use crate::metadata::{annotate, has_finalizer};
use crate::requests::Snapshot;
use crate::tenancy::{Team, TeamKind};
use crate::write::Kind;

/// What a personal token needs to say.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct PersonalGrant {
    pub cluster: TargetCluster,
    /// The tenant's prefix, or empty.
    pub prefix: String,
    /// The name of the ServiceAccount.
    pub account: String,
    /// The group that has the roles, and the user's group that the request names.
    pub groups: Vec<String>,
    /// The end of `spec.ttl`.
    pub not_after: Option<Timestamp>,
    /// Whether the user has requested the access, and so must still be allowed to.
    pub is_own: bool,
}

/// Returns what the access gives to the user that it names.
///
/// # Errors
/// Says why it gives nothing now.
#[doc(hidden)]
pub fn personal_grant(
    snapshot: &Snapshot,
    request: &AccessRequest,
    subject: &AccessSubject,
    now: Timestamp,
) -> Result<PersonalGrant, String> {
    let allowed = authorize(snapshot, request, now).map_err(|refused| refused.message)?;
    let is_active = annotation(request, names::LIVE_IN) == Some(&allowed.target.uid);
    if request.metadata.deletion_timestamp.is_some() || !is_active || !is_granted(request) {
        let status = request.status.as_ref().filter(|_| !is_granted(request));
        return Err(status.map_or_else(|| "it is not granted".to_owned(), |status| status.message.clone()));
    }
    let uid = request.metadata.uid.as_deref().unwrap_or_default();
    let named = (subject.kind == SubjectKind::Group).then(|| subject.name.clone());
    Ok(PersonalGrant {
        cluster: allowed.target,
        prefix: allowed.prefix,
        account: object_name(uid),
        groups: named.into_iter().chain([group(uid)]).collect(),
        not_after: ttl_end(request),
        is_own: is_own(request, subject),
    })
}

/// Returns whether the platform's own server has the cluster, and so can issue personal tokens for it.
#[doc(hidden)]
pub fn is_logical(cluster: &Cluster) -> bool {
    [LOCAL_FINALIZER, VIRTUAL_FINALIZER].iter().any(|finalizer| has_finalizer(&cluster.metadata, finalizer))
}

/// Returns the group that has the roles of the AccessRequest with this UID.
pub(super) fn group(uid: &str) -> String {
    format!("{}:{}", names::ACCESS_NAMESPACE, object_name(uid))
}

/// Refuses a subject whose login has ended, or who was a member of the namespace's team and is none now.
pub(super) fn check_subject(snapshot: &Snapshot, request: &AccessRequest) -> Result<(), Refused> {
    let extensions = snapshot.extensions.access.of(request);
    let Some(subject) = &extensions.subject else { return Ok(()) };
    let refuse = |cause: String| Err(Refused::new(AccessReason::NotAllowed, format!("{subject} {cause}")));
    if let Some(name) = team_of_invited(&subject.name) {
        // A later team with the same name must not inherit the access.
        let team = snapshot
            .team(name)
            .filter(|it| it.project.metadata.creation_timestamp <= request.metadata.creation_timestamp);
        let mut invitations = team.iter().flat_map(|team| &team.extensions.invitations);
        if !invitations.any(|it| it.user == subject.name && it.state != InvitationState::Ended) {
            return refuse(format!("has no login or invitation of team {name}; delete the AccessRequest"));
        }
    }
    if annotation(request, names::FOR_MEMBER).is_some() && !is_member(snapshot, request, subject) {
        return refuse("was removed from the team, or lost the role; delete the AccessRequest".to_owned());
    }
    Ok(())
}

pub(super) fn check_cluster(cluster: &Cluster) -> Result<(), Refused> {
    let message =
        "spec.subject is available only for logical and virtual clusters; create the AccessRequest without it";
    if is_logical(cluster) { Ok(()) } else { Err(Refused::new(AccessReason::AccessTypeNotSupported, message)) }
}

/// Records that the subject is a member, so that the access ends with the membership. A guest's access has no mark.
pub(super) fn mark_member(snapshot: &Snapshot, request: &AccessRequest) -> Option<AccessPlan> {
    let extensions = snapshot.extensions.access.of(request);
    let subject = extensions.subject.as_ref().filter(|_| annotation(request, names::FOR_MEMBER).is_none())?;
    let mark = BTreeMap::from([(names::FOR_MEMBER, Some("true".to_owned()))]);
    is_member(snapshot, request, subject)
        .then(|| AccessPlan::Record(annotate(Kind::AccessRequest, &request.metadata, &mark)))
}

fn is_own(request: &AccessRequest, subject: &AccessSubject) -> bool {
    subject.kind == SubjectKind::User
        && request.spec.requested_by.as_ref().is_some_and(|it| it.username == subject.name)
}

/// Users who request their own access need a role that allows that, which one of their groups can have.
fn is_member(snapshot: &Snapshot, request: &AccessRequest, subject: &AccessSubject) -> bool {
    let Some(team) = snapshot.team_in(request.metadata.namespace.as_deref().unwrap_or_default()) else { return false };
    let (roles, groups) = match &request.spec.requested_by {
        Some(requester) if is_own(request, subject) => (&[Role::Owner, Role::Admin][..], &requester.groups[..]),
        _ => (TeamKind::Project.roles(), &[][..]),
    };
    Team::from(&*team.project).subjects(roles).into_iter().any(|member| {
        (member.kind == subject.kind.as_str() && member.name == subject.name)
            || (member.kind == "Group" && groups.contains(&member.name))
    })
}
