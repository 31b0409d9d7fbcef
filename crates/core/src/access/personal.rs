//! The rules of an AccessRequest that names a person or a group (docs/adr/access.md#personal-access).
//!
//! Such access has a ServiceAccount in its cluster, like any other, but no Secret. Its roles are bound to a group that
//! only the personal tokens of that account have.

use allotment_api::hosts::FINALIZER as VIRTUAL_FINALIZER;
use allotment_api::names::{self, LOCAL_FINALIZER};
use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessSubject, Cluster, SubjectKind};
use allotment_api::restored::id_of;
use k8s_openapi::jiff::Timestamp;

use super::TargetCluster;
use super::authorize::{Refused, annotation, authorize, ttl_end};
use super::decide::is_granted;
use super::holders::is_own;
use super::remote_objects::object_name;
use crate::metadata::has_finalizer;
use crate::requests::RequestIndex;

/// The contents of a personal token.
#[derive(Clone, Debug, PartialEq)]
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
pub fn personal_grant(
    index: &RequestIndex,
    request: &AccessRequest,
    subject: &AccessSubject,
    now: Timestamp,
) -> Result<PersonalGrant, String> {
    let allowed = authorize(index, request, now).map_err(|refused| refused.message)?;
    // The status says why the controller has not granted the access.
    if !is_granted(request)
        && let Some(status) = &request.status
    {
        return Err(status.message.clone());
    }
    let is_active = annotation(request, names::LIVE_IN) == Some(&allowed.target.uid);
    if request.metadata.deletion_timestamp.is_some() || !is_active || !is_granted(request) {
        return Err("it is not granted".to_owned());
    }
    let uid = id_of(&request.metadata);
    let mut groups = Vec::new();
    if subject.kind == SubjectKind::Group {
        groups.push(subject.name.clone());
    }
    groups.push(group(uid));
    Ok(PersonalGrant {
        cluster: allowed.target,
        prefix: allowed.prefix,
        account: object_name(uid),
        groups,
        not_after: ttl_end(request),
        is_own: is_own(request, subject),
    })
}

/// Returns whether the platform's own server has the cluster, and so can issue personal tokens for it.
pub fn is_logical(cluster: &Cluster) -> bool {
    [LOCAL_FINALIZER, VIRTUAL_FINALIZER].iter().any(|finalizer| has_finalizer(&cluster.metadata, finalizer))
}

/// Returns the group that has the roles of the AccessRequest with this UID.
pub(super) fn group(uid: &str) -> String {
    format!("{}:{}", names::ACCESS_NAMESPACE, object_name(uid))
}

pub(super) fn check_cluster(cluster: &Cluster) -> Result<(), Refused> {
    let message =
        "spec.subject is available only for logical and virtual clusters; create the AccessRequest without it";
    if is_logical(cluster) { Ok(()) } else { Err(Refused::new(AccessReason::AccessTypeNotSupported, message)) }
}
