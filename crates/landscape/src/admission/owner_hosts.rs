//! The admission plugin that guards a host's `spec.owner`, and warns of a write that opens an owner's host to tenants
//! (docs/adr/virtual-clusters.md#the-owners-host).
//!
//! It only validates, because the mutating webhook of external mode fails open.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::hosts::widens_owner;
use allotment_admission::signed_texts::ACCESS_REQUESTS;
use allotment_api::hosts::{Freedom, GROUP as HOST_GROUP, HostConfigSpec};
use allotment_api::requests::AccessRequest;
use allotment_api::tenancy::{Project, ProjectGroup};
use allotment_api::{catalog, names};
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::requests::RequestIndex;
use allotment_core::tenancy::Team;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use serde::de::DeserializeOwned;

use super::context::{Context, denial_error};
use super::local_nodes::{changes_spec, require_local_nodes};
use super::request_limits::{name_of, writes_object};

pub(crate) const ACCESS_POLICIES: &str = "accesspolicies";
const PROJECTS: &str = "projects";
const PROJECT_GROUPS: &str = "projectgroups";
const OWNER_REMOVED: &str = "cannot be removed, because it also keeps tenants from the machine and from the images of \
    its registry; to end the freedoms, set spec.owner.servesTenants and empty spec.owner.keep; for any other change, \
    add the field to the manifest, or use a patch or a current client";

#[derive(Debug)]
pub(crate) struct OwnerHosts(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for OwnerHosts {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == HOST_GROUP
            || (group == names::GROUP && [ACCESS_REQUESTS, ACCESS_POLICIES].contains(&resource))
            || (group == catalog::GROUP && [PROJECTS, PROJECT_GROUPS].contains(&resource))
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !writes_object(request) || !changes_spec(request) {
            return Ok(Vec::new());
        }
        if request.group == HOST_GROUP {
            return self.validate_host(request).await;
        }
        let Some(controllers) = self.0.controllers.with_complete_index() else { return Ok(Vec::new()) };
        Ok(controllers.with_index(|index| opening_warnings(index, request)))
    }
}

impl OwnerHosts {
    async fn validate_host(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        // The plugin before this one has rejected a spec that does not decode.
        let Some(spec) = decode::<HostConfigSpec>(request.object.field("spec")) else { return Ok(Vec::new()) };
        let old = decode::<HostConfigSpec>(request.old.field("spec")).unwrap_or_default();
        if old.owner.is_some() && spec.owner.is_none() {
            let error = FieldError::forbidden(&Path::new("spec").child("owner"), OWNER_REMOVED);
            return Err(denial_error(Denial::Invalid(vec![error]), request));
        }
        if widens_owner(&old, &spec) {
            require_local_nodes(&self.0, request, "spec.owner").await?;
        }
        if !spec.serves_only_owner() {
            return Ok(Vec::new());
        }
        // Without an index, the controller opens the host again as soon as it runs.
        let name = name_of(request.object);
        if !old.serves_only_owner()
            && let Some(controllers) = self.0.controllers.with_complete_index()
            && let Some(cause) = controllers.with_index(|index| index.find_other_access(name))
        {
            let message = format!(
                "spec.owner: the host cannot serve only its owner, because {cause}; end that access, or set \
                 spec.owner.servesTenants and keep the freedoms that everybody may have, as `allot create host {name} \
                 --keep` does"
            );
            return Err(denial_error(Denial::Forbidden(message), request));
        }
        if spec.allow_unisolated && !old.allow_unisolated {
            let warning = "spec.allowUnisolated has no effect until spec.owner.servesTenants is set";
            return Ok(vec![warning.to_owned()]);
        }
        Ok(Vec::new())
    }
}

/// Returns a warning for each host that a write opens to tenants. A server dry run shows them beforehand.
fn opening_warnings(index: &RequestIndex, request: &AdmissionRequest<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, spec) in index.owner_only_hosts() {
        if !gives_other_person_access(index, request, name) {
            continue;
        }
        let kept = spec.owner.as_ref().map_or(&[][..], |owner| &owner.keep);
        let lost: Vec<&str> = Freedom::ALL.iter().filter(|it| !kept.contains(it)).map(|it| it.as_str()).collect();
        let loss = if lost.is_empty() { "nothing".to_owned() } else { lost.join(", ") };
        warnings.push(format!("access for another person opens host {name} to tenants, and its clusters lose {loss}"));
    }
    warnings
}

fn gives_other_person_access(index: &RequestIndex, request: &AdmissionRequest<'_>, host: &str) -> bool {
    let object = &*request.object;
    match request.resource {
        PROJECTS => decode::<Project>(object).is_some_and(|it| Team::from(&it).other_person().is_some()),
        PROJECT_GROUPS => decode::<ProjectGroup>(object).is_some_and(|it| Team::from(&it).other_person().is_some()),
        ACCESS_REQUESTS => decode::<AccessRequest>(object).is_some_and(|it| index.is_for_other_person(&it, host)),
        _ => true,
    }
}

fn decode<T: DeserializeOwned>(value: &Value) -> Option<T> {
    serde_json::from_slice(&value.to_vec()).ok()
}
