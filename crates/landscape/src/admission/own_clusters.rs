//! The admission plugin that limits a team's creators to their own requests (docs/adr/access.md#the-role-creator).

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::signed_texts::ACCESS_REQUESTS;
use allotment_api::names::{CREATED_BY, GROUP, OWN_CLUSTERS_ONLY};
use allotment_api::requests::ClusterRequest;
use allotment_api::tenancy::names::{CREATOR, MANAGE_OWN, is_project_namespace};
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::requests::DELETE_RELEASED;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::names::dns1123_subdomain;
use allotment_macros::async_impl;
use kube::{Api, ResourceExt as _};

use super::context::{Context, caller, denial_error};
use super::local_nodes::{annotation, set_annotation};
use super::lookup::{LookupError, Permission, failed, is_allowed, with_timeout};
use super::request_limits::{name_of, writes_object};

#[derive(Debug)]
pub(crate) struct OwnClusters(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for OwnClusters {
    fn covers(&self, group: &str, resource: &str, namespace: &str) -> bool {
        group == GROUP && matches!(resource, "clusterrequests" | ACCESS_REQUESTS) && is_project_namespace(namespace)
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if self.lacks_mark(request).await? {
            set_annotation(request.object, OWN_CLUSTERS_ONLY, Some("true".to_owned()));
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let deny = |message: String| Err(denial_error(Denial::Forbidden(message), request));
        if self.lacks_mark(request).await? {
            return deny(format!("the platform maintains the annotation {OWN_CLUSTERS_ONLY}; retry the request"));
        }
        if with_timeout(self.names_teammates_cluster(request)).await? {
            return deny(format!(
                "the role {CREATOR} gives access only to your own clusters, and this one is a teammate's; ask them to \
                 share it, or choose another name for a new cluster"
            ));
        }
        // Most writes concern the caller's own objects, and need no review of permissions.
        let Some(action) = foreign_action(request) else { return Ok(Vec::new()) };
        if !self.is_restricted(request).await? || with_timeout(self.revokes_from_own_cluster(request)).await? {
            return Ok(Vec::new());
        }
        deny(format!("the role {CREATOR} cannot {action}; ask an admin of the team"))
    }
}

impl OwnClusters {
    /// Returns whether an AccessRequest needs the mark with which the controller confines it. No write removes that.
    async fn lacks_mark(&self, request: &AdmissionRequest<'_>) -> Result<bool, LookupError> {
        let has_mark = |object: &Value| annotation(object, OWN_CLUSTERS_ONLY).is_some();
        if request.resource != ACCESS_REQUESTS || !writes_object(request) || has_mark(request.object) {
            return Ok(false);
        }
        Ok(has_mark(request.old) || self.is_restricted(request).await?)
    }

    /// Asks RBAC and not the Project, because a removed member's permissions outlast the membership for a moment.
    async fn is_restricted(&self, request: &AdmissionRequest<'_>) -> Result<bool, LookupError> {
        if self.0.config.is_platform(&caller(request.user)) {
            return Ok(false);
        }
        if self.may(request, "deletecollection").await? {
            return Ok(false);
        }
        if self.may(request, MANAGE_OWN).await? {
            return Ok(true);
        }
        // The role may have been removed since the request was authorized.
        let verbs: &[&str] = match request.operation {
            AdmissionOperation::Create => &["create"],
            AdmissionOperation::Delete => &["delete"],
            AdmissionOperation::Update | AdmissionOperation::Connect => &["update", "patch"],
        };
        for verb in verbs {
            if self.may(request, verb).await? {
                return Ok(false);
            }
        }
        Ok(request.subresource.is_empty())
    }

    async fn may(&self, request: &AdmissionRequest<'_>, verb: &str) -> Result<bool, LookupError> {
        let client = self.0.client().ok_or(LookupError::NoClient)?;
        let resource = request.resource;
        let namespace = request.namespace;
        let permission = Permission { verb, group: GROUP, resource, namespace, name: name_of(request.old) };
        match with_timeout(is_allowed(client, request.user, permission)).await {
            // Without the catalog, the platform may lack the permission to review access, and has no teams.
            Err(LookupError::Request { source: kube::Error::Api(status), .. }) if status.code == 403 => Ok(true),
            result => result,
        }
    }

    /// Returns whether a creator requests access that the controller would deny. It would occupy a teammate's name.
    async fn names_teammates_cluster(&self, request: &AdmissionRequest<'_>) -> Result<bool, LookupError> {
        let is_confined = annotation(request.object, OWN_CLUSTERS_ONLY).is_some();
        if request.resource != ACCESS_REQUESTS || request.operation != AdmissionOperation::Create || !is_confined {
            return Ok(false);
        }
        Ok(self.has_created_target(request, request.object).await? == Some(false))
    }

    /// Returns whether the caller deletes a teammate's access to a cluster that the caller has created.
    async fn revokes_from_own_cluster(&self, request: &AdmissionRequest<'_>) -> Result<bool, LookupError> {
        if request.operation != AdmissionOperation::Delete {
            return Ok(false);
        }
        Ok(self.has_created_target(request, request.old).await? == Some(true))
    }

    /// Returns `None` unless an AccessRequest names an existing ClusterRequest in its own namespace.
    async fn has_created_target(
        &self,
        request: &AdmissionRequest<'_>,
        access: &Value,
    ) -> Result<Option<bool>, LookupError> {
        let target = access.text("spec.requestRef.name");
        let is_local = ["", request.namespace].contains(&access.text("spec.requestRef.namespace"));
        if !is_local || !dns1123_subdomain(target).is_empty() {
            return Ok(None);
        }
        let client = self.0.client().ok_or(LookupError::NoClient)?;
        let clusters = Api::<ClusterRequest>::namespaced(client.clone(), request.namespace);
        let cluster = clusters.get_metadata_opt(target).await.map_err(failed(format!("ClusterRequest {target}")))?;
        Ok(cluster.map(|it| it.annotations().get(CREATED_BY) == Some(&request.user.name)))
    }
}

/// Describes a write that can affect a teammate's cluster or access.
fn foreign_action(request: &AdmissionRequest<'_>) -> Option<&'static str> {
    let user = request.user.name.as_str();
    let is_stored = !request.old.is_null();
    if request.resource == ACCESS_REQUESTS {
        let is_foreign = is_stored && request.old.text("spec.requestedBy.username") != user;
        return is_foreign.then_some("change or delete a teammate's access");
    }
    if is_stored && annotation(request.old, CREATED_BY) != Some(user) {
        return Some("change or delete a teammate's cluster");
    }
    if !writes_object(request) {
        return None;
    }
    if request.object.text("spec.undelete.name") != request.old.text("spec.undelete.name") {
        return Some("undelete a cluster, which can be a teammate's");
    }
    let deletes_released = annotation(request.object, DELETE_RELEASED) != annotation(request.old, DELETE_RELEASED);
    deletes_released.then_some("delete the team's released data")
}
