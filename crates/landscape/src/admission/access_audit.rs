//! The admission plugin that says in the audit log whose access a write changes. The default policy logs no bodies.

use allotment_admission::access_changes::{describe_access, describe_members};
use allotment_admission::signed_texts::ACCESS_REQUESTS;
use allotment_api::catalog;
use allotment_api::names::GROUP;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_fields::Fields as _;
use allotment_macros::async_impl;

use crate::blocks::{PROJECTS, USER_BLOCKS};

const ACCESS_CHANGE: &str = "allotment.dev/access-change";

#[derive(Debug)]
pub(crate) struct AccessAudit;

#[async_impl]
impl InProcessAdmission for AccessAudit {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        matches!(
            (group, resource),
            (GROUP, USER_BLOCKS | ACCESS_REQUESTS) | (catalog::GROUP, PROJECTS | "projectgroups")
        )
    }

    async fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(Vec::new())
    }

    fn audit_annotations(&self, request: &AdmissionRequest<'_>) -> Vec<(&'static str, String)> {
        let old = request.old;
        let new = &*request.object;
        if request.dry_run || old.get("spec") == new.get("spec") {
            return Vec::new();
        }
        let changes = match request.resource {
            USER_BLOCKS if new.is_null() => vec![format!("unblocked User {}", old.text("spec.user"))],
            USER_BLOCKS => vec![format!("blocked User {}", new.text("spec.user"))],
            ACCESS_REQUESTS => vec![describe_access(old, new)],
            _ => describe_members(old, new),
        };
        if changes.is_empty() { Vec::new() } else { vec![(ACCESS_CHANGE, changes.join("; "))] }
    }
}
