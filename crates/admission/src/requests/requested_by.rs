//! Records the creator of an AccessRequest in the immutable field `spec.requestedBy`, and keeps other users from
//! borrowing the creator's groups.

use allotment_api::requests::{AccessRequestSpec, RequestedBy};
use allotment_core::access::reserved_rules::{deny_access_edit, deny_purposes};
use allotment_core::requests::Snapshot;
use allotment_core::write::ObjectKey;
use allotment_machinery::field::{FieldError, Path};
use serde_json::{Value, json};

use super::request::Request;
use crate::{Denial, Operation};

/// Sets `spec.requestedBy` on create and preserves it on update. Only the platform may supply its own value, to copy an
/// existing request.
pub(crate) fn requested_by(request: &Request<'_>, platform: bool, object: &mut Value) -> Result<(), Denial> {
    if !object["spec"].is_object() {
        return Ok(());
    }
    let sent = object["spec"]["requestedBy"].clone();
    if request.operation == Operation::Create {
        if !(platform && sent.is_object()) {
            let caller = request.caller;
            let creator = RequestedBy {
                username: caller.username.clone(),
                uid: caller.uid.clone(),
                groups: caller.groups.clone(),
            };
            object["spec"]["requestedBy"] = json!(creator);
        }
        return Ok(());
    }
    let stored = request.old_object["spec"]["requestedBy"].clone();
    if !sent.is_null() && sent != stored {
        let path = Path::new("spec").child("requestedBy");
        return Err(Denial::Invalid(vec![FieldError::forbidden(&path, "is set at creation and is immutable")]));
    }
    if sent.is_null() && !stored.is_null() {
        object["spec"]["requestedBy"] = stored;
    }
    Ok(())
}

/// Rejects a valid new spec that would let the caller use ceiling rules reserved for an AccessRequest's creator.
pub(crate) fn check_reserved_rules(
    request: &Request<'_>,
    spec: &Value,
    snapshot: Option<&Snapshot>,
) -> Result<(), Denial> {
    let groups = &request.caller.groups;
    let denial = match (request.kind, snapshot) {
        ("AccessRequest", _) if request.operation == Operation::Update => {
            serde_json::from_value(spec.clone()).ok().and_then(|spec: AccessRequestSpec| match snapshot {
                Some(snapshot) => deny_access_edit(snapshot, request.namespace, &spec, groups),
                None => spec.requested_by?.groups.iter().any(|group| !groups.contains(group)).then(|| {
                    "spec: cannot check a change to another user's AccessRequest while the controllers start; retry"
                        .to_owned()
                }),
            })
        }
        ("ClusterRequest", Some(snapshot))
            if ["purposes", "dedicated"].iter().any(|field| spec[*field] != request.old_object["spec"][*field]) =>
        {
            let purposes: Vec<String> = serde_json::from_value(spec["purposes"].clone()).unwrap_or_default();
            let key = ObjectKey::new(request.namespace, request.name);
            deny_purposes(snapshot, &key, &purposes, spec["dedicated"].as_bool(), groups)
        }
        _ => None,
    };
    denial.map_or(Ok(()), |message| Err(Denial::Forbidden(message)))
}
