//! The rules for the roles that an AccessRequest binds by name (docs/adr/access.md#roles-by-name).
//!
//! The users of the target cluster can give such a role any rules later, so it counts as every permission.

use allotment_api::reasons::AccessReason;
use allotment_api::requests::{AccessRequest, AccessRoleRef, Cluster};

use super::authorize::{Refused, withholding_full_access};
use super::method::AccessMethod;
use super::reserved_rules::creator_groups;
use crate::requests::RequestIndex;
use crate::write::ObjectKey;

/// Checks that the requester could have every permission in the Cluster, and that the platform writes the bindings.
pub(super) fn check(
    index: &RequestIndex,
    request: &AccessRequest,
    cluster: &Cluster,
    method: &AccessMethod,
) -> Result<(), Refused> {
    let Some(role) = request.spec.role_refs.first() else { return Ok(()) };
    let key = ObjectKey::of(&cluster.metadata);
    if cluster.spec.dedicated != Some(true) {
        let message = format!("{}, but Cluster {key} is shared; {LIST_RULES}, or request a dedicated one", risk(role));
        return Err(Refused::new(AccessReason::NotAllowed, message));
    }
    if let Some(purpose) = withholding_full_access(index, cluster, creator_groups(&request.spec)) {
        let message = format!(
            "{}, but the permission ceiling of Purpose {purpose:?} does not allow everything; {LIST_RULES}, or ask an \
             administrator to raise the Purpose's spec.permissionCeiling",
            risk(role)
        );
        return Err(Refused::new(AccessReason::ExceedsCeiling, message));
    }
    // A provider reads only `spec.permissions`.
    if matches!(method, AccessMethod::Provider(_)) {
        let message = format!(
            "spec.roleRefs is not available, because the provider of Cluster {key} grants access; {LIST_RULES}"
        );
        return Err(Refused::new(AccessReason::AccessTypeNotSupported, message));
    }
    Ok(())
}

/// The fix that every denial offers.
pub(super) const LIST_RULES: &str = "list the role's rules in the request instead";

/// Says why a role needs every permission.
pub(super) fn risk(role: &AccessRoleRef) -> String {
    format!("roleRefs: {role} can gain any permission later")
}
