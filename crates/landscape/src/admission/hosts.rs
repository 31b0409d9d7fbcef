//! The admission plugin for the ProviderConfigs of the provider `virtual`.

use std::sync::Arc;

use allotment_admission::hosts::find_contradictions;
use allotment_api::hosts::{GROUP, HostConfigSpec, InactiveObject};
use allotment_api::requests::Cluster;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_controllers::providers::host_name;
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use kube::Api;
use kube::api::ListParams;

use super::context::Context;
use super::lookup::{failed, with_timeout};

/// The objects that the warnings name. An API server shortens long warnings.
const MAX_LISTED: usize = 20;

#[derive(Debug)]
pub(crate) struct HostAdmission(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for HostAdmission {
    fn covers(&self, group: &str, _resource: &str, _namespace: &str) -> bool {
        group == GROUP
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let changed = request.object.get("spec").filter(|spec| Some(*spec) != request.old.get("spec"));
        let Some(spec) = changed else { return Ok(Vec::new()) };
        let decode = |spec: &Value| serde_json::from_slice::<HostConfigSpec>(&spec.to_vec());
        let spec = decode(spec).map_err(|error| ApiError::bad_request(format!("spec: {error}")))?;
        let old = request.old.get("spec").and_then(|old| decode(old).ok());
        let mut errors = allotment_syncer::validate_config(request.name, &spec);
        if old.as_ref().is_none_or(|old| old.drain != spec.drain) {
            errors.extend(spec.drain.iter().flat_map(find_contradictions));
        }
        if !errors.is_empty() {
            return Err(ApiError::invalid(GROUP, request.kind, request.name, &errors));
        }
        match old {
            Some(old) if InactiveObject::may_publish(&old, &spec) => {
                Ok(self.list_published(request.name, &old, &spec).await)
            }
            _ => Ok(Vec::new()),
        }
    }
}

impl HostAdmission {
    /// Returns a warning for each inactive object that a change makes public. A server dry run shows them beforehand.
    async fn list_published(&self, name: &str, before: &HostConfigSpec, after: &HostConfigSpec) -> Vec<String> {
        let Some(api) = self.0.client().cloned().map(Api::<Cluster>::all) else { return Vec::new() };
        let list = async { api.list(&ListParams::default()).await.map_err(failed("the Clusters")) };
        let Ok(clusters) = with_timeout(list).await else {
            return vec![
                "this change may make inactive objects public, but the Clusters could not be listed".to_owned(),
            ];
        };
        let objects =
            clusters.iter().flat_map(|it| InactiveObject::published_by(name, before, after, it, host_name::of_request));
        let mut warnings: Vec<String> = objects.map(|object| format!("this change makes {object} public")).collect();
        if warnings.len() > MAX_LISTED {
            let omitted = warnings.split_off(MAX_LISTED).len();
            warnings.push(format!("this change makes {omitted} more objects public"));
        }
        warnings
    }
}
