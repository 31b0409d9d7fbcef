//! Lets a member who cannot read the team's Secrets read the one of their own AccessRequest.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::requests::AccessRequest;
use allotment_api::tenancy::Role;
use serde_json::{Value, json};

use super::authorize::annotation;
use super::delegated::render_secret_role;
use super::sign_ins::SignIns;
use super::{AccessObserved, AccessPlan, holders};
use crate::metadata::annotate;
use crate::requests::RequestIndex;
use crate::write::Kind;

/// Plans the Role for an authorized request, once its Secret exists.
pub(super) fn decide(index: &RequestIndex, observed: &AccessObserved<'_>) -> Option<AccessPlan> {
    let request = observed.request;
    let secret = observed.secret.filter(|secret| secret.owned)?;
    // Only the access of a member ends with the membership, and takes the Role with it.
    let is_of_member = annotation(request, names::FOR_MEMBER).is_some();
    let has_role = annotation(request, names::READABLE_SECRET) == Some(&secret.uid);
    if !is_of_member || has_role || reads_all_secrets(index, request)? {
        return None;
    }
    let record = BTreeMap::from([(names::READABLE_SECRET, Some(secret.uid.clone()))]);
    Some(AccessPlan::Approve {
        rights: secret_reader_rbac(request, &secret.name),
        write: annotate(Kind::AccessRequest, &request.metadata, &record),
    })
}

/// Returns the Role and RoleBinding that let the requester read the named Secret.
pub fn secret_reader_rbac(request: &AccessRequest, secret: &str) -> Vec<Value> {
    let user = request.spec.requested_by.as_ref().map(|requester| &requester.username);
    let subject = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": user});
    render_secret_role(request, "-reader", secret, &["get"], subject)
}

fn reads_all_secrets(index: &RequestIndex, request: &AccessRequest) -> Option<bool> {
    let team = holders::team_of(index, request)?;
    let holder = holders::holder_of(request)?;
    let sign_ins = SignIns::of(request).ok()?;
    let roles = team.roles_of(&holder.name, holders::groups_of(request, &holder, &sign_ins));
    Some(roles.contains(Role::Owner.as_str()) || roles.contains(Role::Admin.as_str()))
}
