//! The admission plugin that guards a host's `spec.owner`, and checks a write that opens an owner's host to tenants
//! (docs/adr/virtual-clusters.md#the-owners-host).
//!
//! It only validates, because the mutating webhook of external mode fails open.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::hosts::widens_owner;
use allotment_admission::signed_texts::ACCESS_REQUESTS;
use allotment_api::hosts::{Freedom, GROUP as HOST_GROUP, HostConfig, HostConfigSpec, OwnerSettings, STOP_PODS};
use allotment_api::requests::AccessRequest;
use allotment_api::tenancy::{Project, ProjectGroup};
use allotment_api::{catalog, names};
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::requests::RequestIndex;
use allotment_core::tenancy::Team;
use allotment_fields::Fields as _;
use allotment_framework::is_not_found;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use serde::de::DeserializeOwned;

use super::context::{Context, denial_error};
use super::local_nodes::{annotation, changes_spec, require_local_nodes};
use super::lookup::{LookupError, failed, with_timeout};
use super::request_limits::{name_of, writes_object};
use super::withdrawals::Withdrawal;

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
        if !writes_object(request) {
            return Ok(Vec::new());
        }
        if request.group == HOST_GROUP {
            return self.validate_host(request).await;
        }
        self.validate_access(request).await
    }
}

impl OwnerHosts {
    async fn validate_host(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !changes_spec(request) {
            return Ok(Vec::new());
        }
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

        let name = name_of(request.object);
        if let (Some(before), Some(after)) = (&old.owner, &spec.owner)
            && !self.is_from_platform(request)
        {
            let stop_pods = annotation(request.object, STOP_PODS);
            Withdrawal { host: name, before, after, stop_pods }.validate(&self.0, request).await?;
        }
        if !spec.serves_only_owner() {
            return Ok(Vec::new());
        }

        // Without an index, the controller opens the host again as soon as it runs.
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

    /// Checks a write that may give another person access, and returns a warning for each host that it opens.
    async fn validate_access(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let changes_mark =
            annotation(request.object, names::SHARED_FILE) != annotation(request.old, names::SHARED_FILE);
        let may_give_access = changes_spec(request) || changes_mark;
        if !may_give_access || self.is_from_platform(request) {
            return Ok(Vec::new());
        }

        let Some(controllers) = self.0.controllers.with_complete_index() else {
            if self.list_owner_only_hosts().await?.is_empty() {
                return Ok(Vec::new());
            }
            let message = "cannot tell yet whether this opens an owner's host to tenants; retry in a moment";
            return Err(ApiError::unavailable(message));
        };
        let opened = controllers.with_index(|index| opened_hosts(index, request));
        if opened.is_empty() {
            return Ok(Vec::new());
        }

        // A command stores the freedoms to keep just before this write, so the cache can lack them.
        let mut warnings = Vec::new();
        for host in self.list_owner_only_hosts().await? {
            let name = host.name_any();
            if !opened.contains(&name) {
                continue;
            }

            let before = host.spec.owner.clone().unwrap_or_default();
            let after = OwnerSettings { serves_tenants: true, ..before.clone() };
            let stop_pods = host.annotations().get(STOP_PODS).map(String::as_str);
            Withdrawal { host: &name, before: &before, after: &after, stop_pods }.validate(&self.0, request).await?;
            warnings.push(opening_warning(&name, &after));
        }
        Ok(warnings)
    }

    async fn list_owner_only_hosts(&self) -> Result<Vec<HostConfig>, LookupError> {
        let api = Api::<HostConfig>::all(self.0.client().ok_or(LookupError::NoClient)?.clone());
        let list = async {
            match api.list(&ListParams::default()).await {
                Ok(list) => Ok(list.items),
                // The leader has yet to install the CRD.
                Err(error) if is_not_found(&error) => Ok(Vec::new()),
                Err(error) => Err(failed("the hosts")(error)),
            }
        };

        let mut hosts = with_timeout(list).await?;
        hosts.retain(|host| host.spec.serves_only_owner());
        Ok(hosts)
    }

    /// Returns whether the platform itself writes. It opens a host only for access that already exists.
    fn is_from_platform(&self, request: &AdmissionRequest<'_>) -> bool {
        self.0.config.platform_users.contains(&request.user.name)
    }
}

/// Returns the hosts that a write opens to tenants.
fn opened_hosts(index: &RequestIndex, request: &AdmissionRequest<'_>) -> Vec<String> {
    let mut opened = Vec::new();
    for (name, _) in index.owner_only_hosts() {
        // Earlier access opens the host anyway, and this write may be the one that removes a person.
        if gives_other_person_access(index, request, name) && index.find_other_access(name).is_none() {
            opened.push(name.to_owned());
        }
    }
    opened
}

fn opening_warning(host: &str, opened: &OwnerSettings) -> String {
    let lost: Vec<&str> = Freedom::ALL.iter().filter(|it| !opened.allows(**it)).map(|it| it.as_str()).collect();
    let loss = if lost.is_empty() { "nothing".to_owned() } else { lost.join(", ") };
    format!("access for another person opens host {host} to tenants, and its clusters lose {loss}")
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
