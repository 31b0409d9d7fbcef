//! The admission plugin for the ProviderConfigs of the provider `virtual`.

use allotment_api::hosts::{GROUP, HostConfigSpec};
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_macros::async_impl;

#[derive(Debug)]
pub(crate) struct HostAdmission;

#[async_impl]
impl InProcessAdmission for HostAdmission {
    fn covers(&self, group: &str, _resource: &str, _namespace: &str) -> bool {
        group == GROUP
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let changed = request.object.get("spec").filter(|spec| Some(*spec) != request.old.get("spec"));
        let Some(spec) = changed else { return Ok(Vec::new()) };
        let spec: HostConfigSpec =
            serde_json::from_slice(&spec.to_vec()).map_err(|error| ApiError::bad_request(format!("spec: {error}")))?;
        match allotment_syncer::validate_config(request.name, &spec).as_slice() {
            [] => Ok(Vec::new()),
            errors => Err(ApiError::invalid(GROUP, request.kind, request.name, errors)),
        }
    }
}
