//! The admission plugin of worker nodes.

use allotment_api::controlplanes::names::GROUP;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_macros::async_impl;

#[derive(Debug)]
pub(crate) struct NodeAdmission;

#[async_impl]
impl InProcessAdmission for NodeAdmission {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && resource == "nodepools"
    }

    async fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(Vec::new())
    }
}
