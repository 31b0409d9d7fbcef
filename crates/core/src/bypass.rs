//! The messages for objects that an external API server stored without admission.

use allotment_api::names::ADMISSION_SIGNATURE;

/// Explains that `fields` have no valid signature, and how to resolve that.
pub fn bypass_message(fields: &str) -> String {
    format!(
        "{fields} may have been written without the platform's admission webhooks; revert the change, or ask an \
         administrator to review it and to set the annotation {ADMISSION_SIGNATURE}=accept"
    )
}

/// Explains why the platform does not act on a Shoot's spec.
pub fn held_shoot_message() -> String {
    format!("the control plane is not created, moved or updated, because {}", bypass_message("the spec"))
}
