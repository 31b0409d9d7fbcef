//! The admission plugin that applies the default and maximum lifetimes of Purposes to ClusterRequests
//! (docs/adr/requests.md#lifetimes).

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::lifetimes::{LifetimeChange, validate_purpose};
use allotment_api::names::GROUP;
use allotment_api::requests::{Purpose, PurposeSpec};
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_controllers::MOVED_FROM;
use allotment_core::lifetimes::EXEMPT_NAMESPACES;
use allotment_core::requests::RequestIndex;
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use kube::{Api, ResourceExt};

use super::context::{Context, caller, denial_error};
use super::local_nodes::changes_spec;
use super::lookup::{LookupError, failed, for_each_object, with_timeout};
use super::request_limits::writes_object;
use super::requests::purposes_of;

const PURPOSES: &str = "purposes";

type Purposes = BTreeMap<String, PurposeSpec>;

/// Admission for the lifetime fields.
#[derive(Debug)]
pub(crate) struct Lifetimes(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for Lifetimes {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && ["clusterrequests", PURPOSES].contains(&resource)
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let Some(lifetime) = self.change(request).await?.and_then(|change| change.default_lifetime(self.0.clock.now()))
        else {
            return Ok(Vec::new());
        };
        let is_update = !request.old.is_null();
        let verb = if request.old.at(&["spec", "lifetime"]).is_some() { "stays" } else { "is now" };
        let warning = is_update.then(|| format!("spec.lifetime {verb} {lifetime}, because a Purpose sets a lifetime"));
        if let Some(spec) = request.object.get_mut("spec").and_then(Value::as_object_mut) {
            spec.insert("lifetime", Value::from(lifetime));
        }
        Ok(warning.into_iter().collect())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let result = if request.resource == PURPOSES && writes_object(request) && changes_spec(request) {
            let decode = |object: &Value| serde_json::from_slice::<PurposeSpec>(&object.get("spec")?.to_vec()).ok();
            decode(request.object).map(|new| validate_purpose(&new, decode(request.old).as_ref()))
        } else {
            self.change(request).await?.map(|change| change.validate(self.0.clock.now()).map(|()| Vec::new()))
        };
        result.unwrap_or(Ok(Vec::new())).map_err(|error| denial_error(Denial::Invalid(vec![error]), request))
    }
}

impl Lifetimes {
    /// Returns the change of a ClusterRequest's spec, if a lifetime is involved. Other rules reject a malformed request.
    async fn change(&self, request: &AdmissionRequest<'_>) -> Result<Option<LifetimeChange>, LookupError> {
        if request.resource == PURPOSES || !writes_object(request) || !changes_spec(request) {
            return Ok(None);
        }
        let objects = [&*request.object, request.old];
        let names = if self.is_exempt(request) { Vec::new() } else { objects.map(purposes_of).concat() };
        let mut purposes = with_timeout(self.purposes(&names)).await?;
        purposes.retain(|_, purpose| purpose.default_lifetime.is_some() || purpose.max_lifetime.is_some());
        if purposes.is_empty() && objects.iter().all(|object| object.at(&["spec", "lifetime"]).is_none()) {
            return Ok(None);
        }
        let decode = |object: &Value| serde_json::from_str(std::str::from_utf8(&object.to_vec()).ok()?).ok();
        let [new, old] = objects.map(decode);
        Ok(new.map(|new| LifetimeChange::new(new, old, purposes)))
    }

    /// Returns whether the platform itself depends on the request, or `allot bootstrap` copies it.
    fn is_exempt(&self, request: &AdmissionRequest<'_>) -> bool {
        let is_copy = request.old.is_null() && request.object.at(&["metadata", "annotations", MOVED_FROM]).is_some();
        EXEMPT_NAMESPACES.contains(&request.namespace) || (is_copy && self.0.config.is_platform(&caller(request.user)))
    }

    /// Returns the named Purposes. It lists them if the cache lacks one, which may have just been created.
    async fn purposes(&self, names: &[String]) -> Result<Purposes, LookupError> {
        let read = |index: &RequestIndex| -> Option<Purposes> {
            names.iter().map(|name| Some((name.clone(), index.purpose(name)?.clone()))).collect()
        };
        if let Some(cached) = self.0.controllers.with_complete_index().and_then(|it| it.with_index(read)) {
            return Ok(cached);
        }
        let client = self.0.client().ok_or(LookupError::NoClient)?;
        let mut listed = Purposes::new();
        let add = |purpose: Purpose| _ = listed.insert(purpose.name_any(), purpose.spec);
        for_each_object(&Api::all(client.clone()), add).await.map_err(failed("Purposes"))?;
        listed.retain(|name, _| names.contains(name));
        Ok(listed)
    }
}
