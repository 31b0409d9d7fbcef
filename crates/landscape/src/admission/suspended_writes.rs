//! The admission plugin that refuses the writes of tenants to a restored platform on an external API server, which
//! accepts their credentials (docs/adr/backups-and-snapshots.md#restored-access).

use std::sync::Arc;

use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_controllers::instance::read_instance;
use allotment_macros::async_impl;

use super::context::{Context, caller};
use super::lookup::{LookupError, failed, with_timeout};
use super::request_limits::can_write_everywhere;
use crate::suspension::suspended;

#[derive(Debug)]
pub(crate) struct SuspendedWrites(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for SuspendedWrites {
    fn covers(&self, group: &str, _resource: &str, _namespace: &str) -> bool {
        self.0.is_external_platform_group(group)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if self.0.config.is_platform(&caller(request.user)) || !with_timeout(self.is_suspended()).await? {
            return Ok(Vec::new());
        }

        // Administrators and the controllers of Kubernetes need no role in a team.
        if can_write_everywhere(&self.0, request).await? {
            return Ok(Vec::new());
        }
        Err(suspended())
    }
}

impl SuspendedWrites {
    async fn is_suspended(&self) -> Result<bool, LookupError> {
        if let Some(controllers) = self.0.controllers.with_complete_index()
            && !controllers.with_index(|index| index.is_access_suspended())
        {
            return Ok(false);
        }

        // The index learns of a confirmation only after a moment.
        let client = self.0.client().ok_or(LookupError::NoClient)?;
        let instance = read_instance(client).await.map_err(failed("the platform's instance"))?;
        Ok(instance.is_access_suspended)
    }
}
