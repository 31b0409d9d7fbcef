//! Records the creator of an AccessRequest in the immutable field `spec.requestedBy`, and keeps other users from
//! borrowing the creator's groups.

use allotment_api::requests::{AccessRequestSpec, RequestedBy};
use allotment_core::access::reserved_rules::{deny_access_edit, deny_purposes};
use allotment_core::requests::RequestIndex;
use allotment_core::write::ObjectKey;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use serde_json::{Value, json};

use super::request::Request;
use crate::{Denial, Operation};

/// Sets `spec.requestedBy` on create and preserves it on update. Only the platform may supply its own value, to copy an
/// existing request.
pub(crate) fn requested_by(request: &Request<'_>, platform: bool, object: &mut Value) -> Result<(), Denial> {
    if !object.field("spec").is_object() {
        return Ok(());
    }
    let sent = object.field("spec.requestedBy").clone();
    if request.operation == Operation::Create {
        let is_copy = platform && sent.is_object();
        if !is_copy {
            let caller = request.caller;
            let creator = RequestedBy {
                username: caller.username.clone(),
                uid: caller.uid.clone(),
                groups: caller.groups.clone(),
            };
            object.set("spec.requestedBy", json!(creator));
        }
        return Ok(());
    }
    let stored = request.old_object.field("spec.requestedBy").clone();
    if !sent.is_null() && sent != stored {
        let path = Path::new("spec").child("requestedBy");
        return Err(Denial::Invalid(vec![FieldError::forbidden(&path, "is set at creation and is immutable")]));
    }
    // A user's manifest lacks the field, so an update that omits it keeps the stored value.
    if sent.is_null() && !stored.is_null() {
        object.set("spec.requestedBy", stored);
    }
    Ok(())
}

/// Rejects a valid new spec that would let the caller use ceiling rules reserved for an AccessRequest's creator.
pub(crate) fn check_reserved_rules(
    request: &Request<'_>,
    spec: &Value,
    index: Option<&RequestIndex>,
) -> Result<(), Denial> {
    let denial = match request.kind {
        "AccessRequest" if request.operation == Operation::Update => deny_edit(request, spec, index),
        "ClusterRequest" => index.and_then(|index| deny_target(request, spec, index)),
        _ => None,
    };
    match denial {
        Some(message) => Err(Denial::Forbidden(message)),
        None => Ok(()),
    }
}

/// Returns why the caller must not change an AccessRequest to `spec`.
fn deny_edit(request: &Request<'_>, spec: &Value, index: Option<&RequestIndex>) -> Option<String> {
    let groups = &request.caller.groups;
    let spec: AccessRequestSpec = serde_json::from_value(spec.clone()).ok()?;
    if let Some(index) = index {
        return deny_access_edit(index, request.namespace, &spec, groups);
    }
    // The ceilings are unknown, but a caller who has all of the creator's groups can borrow none.
    if spec.requested_by?.groups.iter().all(|group| groups.contains(group)) {
        return None;
    }
    Some("spec: cannot check a change to another user's AccessRequest while the controllers start; retry".to_owned())
}

/// Returns why the caller must not give `spec` to a ClusterRequest that AccessRequests refer to.
fn deny_target(request: &Request<'_>, spec: &Value, index: &RequestIndex) -> Option<String> {
    // Only these two fields select the ceilings.
    let old = request.old_object.field("spec");
    if spec.field("purposes") == old.field("purposes") && spec.field("dedicated") == old.field("dedicated") {
        return None;
    }
    let purposes: Vec<String> = serde_json::from_value(spec.field("purposes").clone()).unwrap_or_default();
    let key = ObjectKey::new(request.namespace, request.name);
    deny_purposes(index, &key, &purposes, spec.field("dedicated").as_bool(), &request.caller.groups)
}
