//! The admission plugin for NodePools, and for the pools in the ProviderConfigs of the provider `nested`.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::nodes::{Surroundings, review_pool, validate_config};
use allotment_api::controlplanes::NestedConfig;
use allotment_api::controlplanes::names::{GROUP, PROVIDER_GROUP};
use allotment_api::nodes::{ClusterApiSource, NodePool};
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::nodes::templates::{named_templates, resource_of};
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use kube::Api;
use serde::de::DeserializeOwned;

use super::context::{Context, caller, denial_error};
use super::local_nodes::{changes_spec, require_local_nodes};
use super::lookup::{Latest, LookupError, Permission, failed, for_each_object, get_latest, is_allowed, with_timeout};

#[derive(Debug)]
pub(crate) struct NodeAdmission(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for NodeAdmission {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        (group, resource) == (GROUP, "nodepools") || group == PROVIDER_GROUP
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if request.object.is_null() || request.subresource == "status" || !changes_spec(request) {
            return Ok(Vec::new());
        }
        if request.group == PROVIDER_GROUP {
            return self.validate_config(request).await.map(|()| Vec::new());
        }
        let (pool, old) = match request.kind {
            "Scale" => with_timeout(self.scaled_pool(request)).await?,
            _ => (decode::<NodePool>(request.object)?, decode(request.old).ok()),
        };
        if pool.spec.template.source.local.is_some() {
            require_local_nodes(&self.0, request, "spec.source.local").await?;
        }
        let has_new_source = old.as_ref().is_none_or(|old| old.spec.template.source != pool.spec.template.source);
        if has_new_source && let Some(source) = &pool.spec.template.source.cluster_api {
            self.require_templates(request, source).await?;
        }
        let around = with_timeout(self.surroundings(request.namespace, &pool)).await?;
        review_pool(&pool, old.as_ref(), &around).map_err(|denial| denial_error(denial, request))
    }
}

impl NodeAdmission {
    async fn validate_config(&self, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let spec = |object: &Value| decode::<NestedConfig>(object).map(|config| config.spec);
        let config = spec(request.object)?;
        if config.node_pool.as_ref().is_some_and(|template| template.source.local.is_some()) {
            require_local_nodes(&self.0, request, "spec.nodePool.source.local").await?;
        }
        match validate_config(&config, spec(request.old).ok().as_ref()).as_slice() {
            [] => Ok(()),
            errors => Err(ApiError::invalid(request.group, request.kind, request.name, errors)),
        }
    }

    /// Denies templates that the caller may not read, because the platform copies them into the pool's namespace.
    async fn require_templates(
        &self,
        request: &AdmissionRequest<'_>,
        source: &ClusterApiSource,
    ) -> Result<(), ApiError> {
        let Some(namespace) = source.template_namespace.as_deref() else { return Ok(()) };
        if self.0.config.is_platform(&caller(request.user)) {
            return Ok(());
        }
        let client = self.0.client().ok_or(LookupError::NoClient)?;
        for (group, kind, name) in named_templates(source) {
            let permission = Permission { verb: "get", group, resource: &resource_of(kind), namespace, name };
            if !with_timeout(is_allowed(client, request.user, permission)).await? {
                let message = format!(
                    "spec.source.clusterAPI: you may not get {kind} {namespace}/{name}; ask its owner for that \
                     permission, or use your own templates"
                );
                return Err(denial_error(Denial::Forbidden(message), request));
            }
        }
        Ok(())
    }

    /// Returns the pool after and before a write of `/scale`, for which a webhook receives only the Scale.
    async fn scaled_pool(&self, request: &AdmissionRequest<'_>) -> Result<(NodePool, Option<NodePool>), LookupError> {
        let api = Api::<NodePool>::namespaced(self.0.client().ok_or(LookupError::NoClient)?.clone(), request.namespace);
        let old = api.get(request.name).await.map_err(failed(format!("NodePool {}", request.name)))?;
        let replicas = request.object.int("spec.replicas").unwrap_or(0);
        let mut pool = old.clone();
        pool.spec.template.replicas = Some(i32::try_from(replicas).unwrap_or(i32::MAX));
        Ok((pool, Some(old)))
    }

    async fn surroundings(&self, namespace: &str, pool: &NodePool) -> Result<Surroundings, LookupError> {
        let client = self.0.client().ok_or(LookupError::NoClient)?;
        let name = &pool.spec.control_plane;
        let mut around = Surroundings::default();
        let plane = get_latest(&Api::namespaced(client.clone(), namespace), name, None).await;
        if let Latest::Fetched(plane) = plane.map_err(failed(format!("NestedControlPlane {name}")))? {
            around.control_plane = Some(plane);
        }
        let add_sibling = |other: NodePool| {
            if other.spec.control_plane == *name && other.metadata.name != pool.metadata.name {
                around.siblings.push(other);
            }
        };
        for_each_object(&Api::namespaced(client.clone(), namespace), add_sibling).await.map_err(failed("NodePools"))?;
        Ok(around)
    }
}

fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, ApiError> {
    serde_json::from_slice(&object.to_vec()).map_err(|error| ApiError::bad_request(format!("spec: {error}")))
}
