//! The admission plugin that keeps the annotations of a restored object as the restore has written them.
//!
//! An object's ID leads to its identity and its data, so a copy of its manifest must not get it. The restore's own writes
//! skip admission.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::signed_texts::SNAPSHOTS;
use allotment_api::names::{ADMISSION_SIGNATURE, GROUP};
use allotment_api::restored::{CREATED, ID, UNFINISHED};
use allotment_api::{catalog, controlplanes};
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_macros::async_impl;

use super::context::{Context, caller, denial_error};
use super::local_nodes::{annotation, set_annotation};
use super::request_limits::writes_object;

const ANNOTATIONS: [&str; 3] = [ID, CREATED, UNFINISHED];

#[derive(Debug)]
pub(crate) struct RestoredMetadata(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for RestoredMetadata {
    fn covers(&self, group: &str, _resource: &str, _namespace: &str) -> bool {
        group.ends_with(GROUP) || group == catalog::GROUP || group == controlplanes::names::GROUP
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !writes_object(request) {
            return Ok(Vec::new());
        }

        // Admission signs the other kinds again with every write.
        let has_signed_id = request.resource == SNAPSHOTS && annotation(request.old, ID).is_some();
        for key in ANNOTATIONS.into_iter().chain(has_signed_id.then_some(ADMISSION_SIGNATURE)) {
            set_annotation(request.object, key, annotation(request.old, key).map(str::to_owned));
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let is_changed = |key: &&str| annotation(request.object, key) != annotation(request.old, key);
        let Some(key) = ANNOTATIONS.into_iter().find(is_changed) else { return Ok(Vec::new()) };
        if !writes_object(request) || self.0.config.is_platform(&caller(request.user)) {
            return Ok(Vec::new());
        }

        let message = format!("metadata.annotations[{key}] may only be written by a restore; leave it as it is");
        Err(denial_error(Denial::Forbidden(message), request))
    }
}
