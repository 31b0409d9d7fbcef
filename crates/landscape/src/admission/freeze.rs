//! The admission plugin that rejects users' writes while the landscape moves to another API server.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use allotment_admission::Denial;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_macros::async_impl;

use super::CONTROLLERS;
use super::context::denial_error;

const MESSAGE: &str = "the landscape is frozen while `allot bootstrap` moves it; retry on the platform Cluster";

/// A switch that makes the platform API read-only for everyone but the platform. Clones share the switch.
#[derive(Clone, Debug, Default)]
pub(crate) struct Freeze(Arc<AtomicBool>);

impl Freeze {
    pub(crate) fn set(&self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

#[async_impl]
impl InProcessAdmission for Freeze {
    fn covers(&self, _group: &str, _resource: &str, _namespace: &str) -> bool {
        self.0.load(Ordering::SeqCst)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if request.user.name == CONTROLLERS {
            return Ok(Vec::new());
        }
        Err(denial_error(Denial::Forbidden(MESSAGE.to_owned()), request))
    }
}
