//! Permission ceiling rules that are reserved for some groups (`requesterGroups`).
//!
//! A rule applies according to the AccessRequest's creator. Another user could borrow the creator's groups by editing
//! the AccessRequest, or by replacing the ClusterRequest that it refers to. Admission rejects both.

use allotment_api::requests::{AccessRequestSpec, CeilingRule, ClusterCeiling, ObjectRef};

use super::authorize::ceilings_of;
use crate::requests::{RequestIndex, ceilings};
use crate::write::ObjectKey;

/// Returns the denial message if a user in `groups` must not change an AccessRequest in `namespace` to `spec`.
pub fn deny_access_edit(
    index: &RequestIndex,
    namespace: &str,
    spec: &AccessRequestSpec,
    groups: &[String],
) -> Option<String> {
    let purpose = borrowed_from(&target_ceilings(index, namespace, spec), spec, groups)?;
    Some(format!(
        "spec: Purpose {purpose:?} allows the creator of this AccessRequest more permissions than you; create your own \
         AccessRequest"
    ))
}

/// Returns the denial message if a user in `groups` must not give the ClusterRequest `key` these Purposes and
/// this value of `spec.dedicated`.
pub fn deny_purposes(
    index: &RequestIndex,
    key: &ObjectKey,
    purposes: &[String],
    dedicated: Option<bool>,
    groups: &[String],
) -> Option<String> {
    let referrers = index.access_keys.by_request.get(key)?;
    let ceilings = request_ceilings(index, purposes, dedicated);
    referrers.iter().find_map(|access| {
        let purpose = borrowed_from(&ceilings, &index.access.get(access)?.spec, groups)?;
        Some(format!(
            "spec.purposes: AccessRequest {access} refers to this ClusterRequest, and Purpose {purpose:?} allows its \
             creator more permissions than you; delete that AccessRequest or choose another name"
        ))
    })
}

/// Returns whether one of these Purposes has a ceiling rule that a user in `groups` cannot use.
pub fn has_reserved_rules(
    index: &RequestIndex,
    purposes: &[String],
    dedicated: Option<bool>,
    groups: &[String],
) -> bool {
    request_ceilings(index, purposes, dedicated)
        .iter()
        .flat_map(|ceiling| &ceiling.rules)
        .any(|rule| !is_open_to(rule, groups))
}

pub(super) fn creator_groups(spec: &AccessRequestSpec) -> &[String] {
    spec.requested_by.as_ref().map_or(&[], |creator| &creator.groups)
}

/// Returns whether a user in `groups` can use the rule.
pub(super) fn is_open_to(rule: &CeilingRule, groups: &[String]) -> bool {
    rule.requester_groups.is_empty() || rule.requester_groups.iter().any(|group| groups.contains(group))
}

/// Returns a Purpose with a rule that is open to the AccessRequest's creator but not to `groups`.
fn borrowed_from(ceilings: &[ClusterCeiling], spec: &AccessRequestSpec, groups: &[String]) -> Option<String> {
    let is_borrowed = |rule: &CeilingRule| is_open_to(rule, creator_groups(spec)) && !is_open_to(rule, groups);
    ceilings.iter().find(|ceiling| ceiling.rules.iter().any(is_borrowed)).map(|ceiling| ceiling.purpose.clone())
}

/// Returns the ceilings of the Cluster that a ClusterRequest with these fields would get.
fn request_ceilings(index: &RequestIndex, purposes: &[String], dedicated: Option<bool>) -> Vec<ClusterCeiling> {
    let is_dedicated = |name: &String| index.purpose(name).is_some_and(|purpose| purpose.dedicated == Some(true));
    let dedicated = dedicated.unwrap_or_else(|| purposes.iter().any(is_dedicated));
    ceilings(index, purposes, Some(dedicated), &[])
}

/// Returns the ceilings of the AccessRequest's target. A target that does not exist yet could get any Purpose.
fn target_ceilings(index: &RequestIndex, namespace: &str, spec: &AccessRequestSpec) -> Vec<ClusterCeiling> {
    let key = |target: &ObjectRef| ObjectKey::new(target.namespace.as_deref().unwrap_or(namespace), &target.name);
    let request = spec.request_ref.as_ref().and_then(|target| index.request(&key(target)));
    let bound = request.and_then(|request| index.tenants.by_request.get(request.metadata.uid.as_deref()?)?.first());
    let cluster_key = spec.cluster_ref.as_ref().map(key).or_else(|| bound.cloned());
    if let Some(cluster) = cluster_key.and_then(|key| index.cluster(&key)) {
        return ceilings_of(index, cluster);
    }
    if let Some(request) = request {
        return request_ceilings(index, &request.spec.purposes, request.spec.dedicated);
    }
    let if_shared = |name: &String| ceilings(index, std::slice::from_ref(name), Some(false), &[]);
    index.purposes.keys().flat_map(if_shared).collect()
}
