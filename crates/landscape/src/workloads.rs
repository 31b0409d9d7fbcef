//! Warns that workloads in a logical cluster never run.

use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use async_trait::async_trait;

const WARNING: &str =
    "this cluster has no nodes and runs no Pods; to run workloads, request a cluster from a provider such as kind";

/// An admission plugin that warns when a Pod or a Pod controller is created.
#[derive(Debug)]
pub(crate) struct WorkloadWarning;

#[async_trait]
impl InProcessAdmission for WorkloadWarning {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        matches!(
            (group, resource),
            ("", "pods" | "replicationcontrollers")
                | ("apps", "deployments" | "replicasets" | "statefulsets" | "daemonsets")
                | ("batch", "jobs" | "cronjobs")
        )
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let creates = request.operation == AdmissionOperation::Create && request.subresource.is_empty();
        Ok(if creates && !request.tenant.is_platform() { vec![WARNING.to_owned()] } else { Vec::new() })
    }
}
