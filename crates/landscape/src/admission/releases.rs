//! The admission plugin of ClusterVersions. It protects the profile even if the installed CRD has no CEL rule for it.

use allotment_admission::Denial;
use allotment_api::releases::names::GROUP;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_macros::async_impl;

use super::context::denial_error;

/// Admission that keeps `status.clusterProfile` immutable.
#[derive(Debug)]
pub(crate) struct ReleaseAdmission;

#[async_impl]
impl InProcessAdmission for ReleaseAdmission {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && resource == "clusterversions"
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let recorded = request.old.get("status").and_then(profile);
        if recorded.is_some() && request.object.get("status").is_some_and(|status| profile(status) != recorded) {
            let error = FieldError::invalid_omitted(&Path::new("status"), "status.clusterProfile is immutable");
            return Err(denial_error(Denial::Invalid(vec![error]), request));
        }
        Ok(Vec::new())
    }
}

fn profile(status: &Value) -> Option<&str> {
    status.get("clusterProfile")?.as_str()
}
