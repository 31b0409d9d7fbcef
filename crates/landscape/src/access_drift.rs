//! Reports changes of the platform's identities and roles in logical clusters, so that they are repaired at once.

use std::sync::Arc;

use allotment_api::names::ACCESS_NAMESPACE;
use allotment_apiserver::server::{AdmissionGuard, AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_controllers::Controllers;
use allotment_core::access::uid_in_object_name;
use allotment_macros::async_impl;

use crate::controllers::CurrentControllers;
use crate::tenants::ADMIN;

/// An admission plugin that denies nothing, and triggers the drift check of an AccessRequest.
#[derive(Debug)]
pub(crate) struct AccessDrift(pub(crate) Arc<CurrentControllers>);

/// A guard that triggers the check. The server drops it once the write is stored.
struct PendingCheck {
    controllers: Arc<Controllers>,
    uid: String,
}

impl Drop for PendingCheck {
    fn drop(&mut self) {
        self.controllers.check_access_drift(&self.uid);
    }
}

#[async_impl]
impl InProcessAdmission for AccessDrift {
    fn covers(&self, group: &str, resource: &str, namespace: &str) -> bool {
        group == "rbac.authorization.k8s.io"
            || (group, resource, namespace) == ("", "serviceaccounts", ACCESS_NAMESPACE)
    }

    async fn turn(&self, request: &AdmissionRequest<'_>) -> Result<Option<AdmissionGuard>, ApiError> {
        let is_own = request.user.is_in_process() && request.user.name == ADMIN;
        let is_change = matches!(request.operation, AdmissionOperation::Update | AdmissionOperation::Delete);
        if is_own || !is_change || request.dry_run || request.tenant.is_platform() {
            return Ok(None);
        }
        let Some(uid) = uid_in_object_name(request.name).map(str::to_owned) else { return Ok(None) };
        let Some(controllers) = self.0.get() else { return Ok(None) };
        Ok(Some(Box::new(PendingCheck { controllers, uid })))
    }

    async fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(Vec::new())
    }
}
