//! The admission plugin that adds the caller's offers to the dry run of a ClusterRequest (docs/adr/requests.md#offers).

use std::sync::Arc;

use allotment_api::names::GROUP;
use allotment_api::requests::OFFERS_ANNOTATION;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_machinery::json;
use allotment_machinery::patch::merge;
use allotment_macros::async_impl;
use kube::api::ObjectMeta;

use super::context::Context;

/// Sets [`OFFERS_ANNOTATION`]. It must follow the plugins that mark the request's author.
#[derive(Debug)]
pub(crate) struct Offers(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for Offers {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        (group, resource) == (GROUP, "clusterrequests")
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if request.dry_run
            && asks_for_offers(request)
            && let Some(reviews) = self.review(request)
        {
            let patch = json!({"metadata": {"annotations": {(OFFERS_ANNOTATION): reviews}}});
            *request.object = merge::apply(std::mem::take(request.object), patch);
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let warning = || format!("metadata.annotations[{OFFERS_ANNOTATION}] has an effect only in a dry run");
        Ok(Vec::from_iter((!request.dry_run && asks_for_offers(request)).then(warning)))
    }
}

fn asks_for_offers(request: &AdmissionRequest<'_>) -> bool {
    request.operation == AdmissionOperation::Create
        && request.object.at(&["metadata", "annotations", OFFERS_ANNOTATION]).is_some()
}

impl Offers {
    /// Returns the annotation's value, or `None` until the cache has synced.
    fn review(&self, request: &AdmissionRequest<'_>) -> Option<String> {
        let annotations = serde_json::from_slice(&request.object.at(&["metadata", "annotations"])?.to_vec()).ok()?;
        let metadata =
            ObjectMeta { namespace: Some(request.namespace.to_owned()), annotations, ..ObjectMeta::default() };
        let controllers = self.0.controllers.with_complete_index()?;
        let reviews = controllers.with_index(|index| index.review_offers(&metadata, self.0.clock.now()));
        serde_json::to_string(&reviews).ok()
    }
}
