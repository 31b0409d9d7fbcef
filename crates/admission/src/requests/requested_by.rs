//! Records the creator of an AccessRequest in the immutable field `spec.requestedBy`.

use allotment_api::requests::RequestedBy;
use allotment_machinery::field::{FieldError, Path};
use serde_json::{Value, json};

use super::review::Request;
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
