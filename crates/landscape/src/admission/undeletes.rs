//! The admission plugin that completes a ClusterRequest with `spec.undelete`, and records who undeletes.
//!
//! The request's author may be unable to read the released Cluster, and so cannot know its Purposes.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_api::names::{GROUP, UNDELETED_BY};
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json;
use allotment_machinery::patch::merge;
use allotment_macros::async_impl;

use super::context::{Context, denial_error};
use super::local_nodes::{annotation, set_annotation};
use super::request_limits::writes_object;
use super::team_requests::is_move;

#[derive(Debug)]
pub(crate) struct Undeletes(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for Undeletes {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        (group, resource) == (GROUP, "clusterrequests")
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if writes_object(request) && !is_move(&self.0, request) {
            let user = undeleting_user(request);
            set_annotation(request.object, UNDELETED_BY, user);
        }

        let name = request.object.text("spec.undelete.name");
        let is_complete = !request.object.list("spec.purposes").is_empty();
        if request.operation != AdmissionOperation::Create || name.is_empty() || is_complete {
            return Ok(Vec::new());
        }
        let deleted = ObjectKey::new(request.namespace, name);
        let Some(controllers) = self.0.controllers.with_complete_index() else {
            return Err(ApiError::unavailable("the platform is still starting; retry in a moment"));
        };
        let former = controllers.with_index(|index| index.former_request(&deleted)).map_err(|cause| {
            let error = FieldError::invalid(&Path::new("spec").child("undelete").child("name"), name, cause);
            denial_error(Denial::Invalid(vec![error]), request)
        })?;

        // The author's own fields replace those of the deleted request.
        for (key, value) in former.labels {
            if request.object.entry("metadata.labels", &key).is_none() {
                request.object.set_entry("metadata.labels", &key, value);
            }
        }
        let former = json::parse(&serde_json::to_vec(&former.spec).unwrap_or_default()).unwrap_or_default();
        let mut own = request.object.take_field("spec");
        own.take_field("purposes");
        request.object.set("spec", merge::apply(former, own));
        Ok(Vec::new())
    }

    /// The scheduler decides whether the cluster can be given back.
    async fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(Vec::new())
    }
}

/// Returns the user who has set `spec.undelete`. The record outlasts that field.
fn undeleting_user(request: &AdmissionRequest<'_>) -> Option<String> {
    let name = request.object.text("spec.undelete.name");
    if name.is_empty() || name == request.old.text("spec.undelete.name") {
        return annotation(request.old, UNDELETED_BY).map(str::to_owned);
    }
    Some(request.user.name.clone())
}
