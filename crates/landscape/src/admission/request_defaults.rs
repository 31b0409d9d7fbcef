//! The admission plugin that records who creates a ClusterRequest, a ClusterSnapshot or an AccessPolicy, and gives a
//! request without Purposes the default of its team.

use std::sync::Arc;

use allotment_api::catalog;
use allotment_api::names::{CREATED_BY, GROUP};
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::requests::RequestIndex;
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::json::Value;
use allotment_macros::async_impl;

use super::Context;
use super::local_nodes::{annotation, set_annotation};
use super::request_limits::writes_object;
use super::team_requests::is_move;
use crate::blocks::PROJECTS;

const CLUSTER_REQUESTS: &str = "clusterrequests";
const SNAPSHOTS: &str = "clustersnapshots";

#[derive(Debug)]
pub(crate) struct RequestDefaults(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for RequestDefaults {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        matches!(
            (group, resource),
            (GROUP, CLUSTER_REQUESTS | SNAPSHOTS | "accesspolicies") | (catalog::GROUP, PROJECTS)
        )
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if request.resource == PROJECTS || !writes_object(request) || is_move(&self.0, request) {
            return Ok(Vec::new());
        }
        let creator = match request.operation {
            AdmissionOperation::Create => self.former_creator(request).or_else(|| Some(request.user.name.clone())),
            // The next replacement destroys this user's content, so a CI job needs no confirmation for its own.
            _ if replaces_snapshot(request) => Some(request.user.name.clone()),
            _ => annotation(request.old, CREATED_BY).map(str::to_owned),
        };
        set_annotation(request.object, CREATED_BY, creator);
        if request.resource == CLUSTER_REQUESTS
            && request.object.list("spec.purposes").is_empty()
            && let Some(purposes) = self.default_purposes(request)
        {
            request.object.set("spec.purposes", purposes);
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let purpose = request.object.text("spec.defaultPurpose");
        if request.resource != PROJECTS || purpose.is_empty() || purpose == request.old.text("spec.defaultPurpose") {
            return Ok(Vec::new());
        }
        let controllers = self.0.controllers.with_complete_index();
        let is_missing = controllers.is_some_and(|it| it.with_index(|index| index.purpose(purpose).is_none()));
        let warning = format!("spec.defaultPurpose: Purpose {purpose:?} does not exist, so plain requests are denied");
        Ok(Vec::from_iter(is_missing.then_some(warning)))
    }
}

impl RequestDefaults {
    /// Returns the creator of the cluster that a new request undeletes, so that the cluster stays theirs.
    fn former_creator(&self, request: &AdmissionRequest<'_>) -> Option<String> {
        let deleted = ObjectKey::new(request.namespace, request.object.field("spec.undelete.name").as_str()?);
        let controllers = self.0.controllers.with_complete_index()?;
        controllers.with_index(|index| index.former_request(&deleted)).ok()?.creator
    }

    fn default_purposes(&self, request: &AdmissionRequest<'_>) -> Option<Value> {
        let of_team = |index: &RequestIndex| index.team_in(request.namespace)?.project.spec.default_purpose.clone();
        let default = self.0.controllers.with_complete_index()?.with_index(of_team)?;
        // A manifest that is applied again keeps the default that it got.
        let stored = request.old.at(&["spec", "purposes"]).cloned();
        Some(stored.unwrap_or_else(|| Value::Array(vec![default.into()])))
    }
}

fn replaces_snapshot(request: &AdmissionRequest<'_>) -> bool {
    request.resource == SNAPSHOTS && request.object.int("spec.serial") > request.old.int("spec.serial")
}
