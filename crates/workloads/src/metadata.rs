//! Builds and edits object metadata.

use allotment_machinery::json;
use allotment_machinery::json::Value;

use crate::{Kind, Object};

/// Returns an owner reference that names the object as the controller.
pub(crate) fn controller_ref(kind: Kind, owner: &Object) -> Value {
    json!({
        "apiVersion": (kind.api_version()), "kind": (kind.name()), "name": (owner.name()), "uid": (owner.uid()),
        "controller": true, "blockOwnerDeletion": true,
    })
}
