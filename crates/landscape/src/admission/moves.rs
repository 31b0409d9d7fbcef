//! The admission plugin for the move of a cluster to another host (docs/adr/volumes.md#moves).
//!
//! It gives the early answer. The provider checks the host again before the Pods stop, and before the cluster moves.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_api::names::GROUP;
use allotment_api::requests::ClusterRequest;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_controllers::MOVED_FROM;
use allotment_core::requests::{MoveOptions, RequestIndex};
use allotment_fields::Fields as _;
use allotment_machinery::field::FieldError;
use allotment_machinery::names::dns1123_label;
use allotment_macros::async_impl;

use super::context::{Context, denial_error};
use super::request_limits::writes_object;
use super::upgrades::{changes, path};

const HOST: &str = "spec.moveTo.host";

/// The plugin. It must follow those that mark the request's author.
#[derive(Debug)]
pub(crate) struct Moves(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for Moves {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        (group, resource) == (GROUP, "clusterrequests")
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !request.dry_run || !asks_for_options(request) {
            return Ok(Vec::new());
        }
        let options = self.read(request, RequestIndex::move_options);
        if let Some(text) = options.and_then(|options| serde_json::to_string(&options).ok()) {
            request.object.set_entry("metadata.annotations", MoveOptions::ANNOTATION, text);
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !writes_object(request) || (request.dry_run && asks_for_options(request)) {
            return Ok(Vec::new());
        }
        if let Some(cause) = self.find_denial(request) {
            let error = FieldError::invalid(&path(HOST), request.object.text(HOST), cause);
            return Err(denial_error(Denial::Invalid(vec![error]), request));
        }
        if asks_for_options(request) {
            let key = MoveOptions::ANNOTATION;
            return Ok(vec![format!("metadata.annotations[{key}] has an effect only in a dry run")]);
        }
        Ok(Vec::new())
    }
}

impl Moves {
    fn find_denial(&self, request: &AdmissionRequest<'_>) -> Option<String> {
        let host = request.object.field(HOST).as_str()?;
        // A landscape that moves to another API server brings its requests as they are.
        let is_copy = request.operation == AdmissionOperation::Create
            && request.object.entry("metadata.annotations", MOVED_FROM).is_some();
        if is_copy || !changes(request, "spec.moveTo") {
            return None;
        }
        if let Some(fault) = dns1123_label(host).into_iter().next() {
            return Some(fault.to_string());
        }
        // Without the cache, the request's status reports the refusal.
        self.read(request, |index, candidate| index.find_move_denial(candidate, host, self.0.clock.now()))
    }

    /// Calls `read` with the request as it would be stored. Returns `None` until the cache has synced.
    fn read<T>(
        &self,
        request: &AdmissionRequest<'_>,
        read: impl FnOnce(&RequestIndex, &ClusterRequest) -> Option<T>,
    ) -> Option<T> {
        let mut candidate = serde_json::from_slice::<ClusterRequest>(&request.object.to_vec()).ok()?;
        candidate.metadata.namespace = Some(request.namespace.to_owned());
        // The UID leads to the cluster, so it must not be one that the caller has chosen.
        candidate.metadata.uid = request.old.field("metadata.uid").as_str().map(str::to_owned);
        self.0.controllers.with_complete_index()?.try_with_index(|index| read(index, &candidate))?
    }
}

fn asks_for_options(request: &AdmissionRequest<'_>) -> bool {
    request.operation == AdmissionOperation::Update
        && request.object.entry("metadata.annotations", MoveOptions::ANNOTATION).is_some()
}
