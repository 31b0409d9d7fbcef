//! Enforces the name prefix policy in logical clusters. `allotment-core` decides which identities it applies to.
//!
//! It also keeps tenants from configuring webhooks and admission policies, and keeps those from blocking revocation.

use std::fmt;
use std::sync::Arc;

use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_controllers::Controllers;
use allotment_core::access::prefix_policy::POLICY_NAME;
use allotment_core::access::{ClusterScopedWrite, NamesAllowed, is_access_object, names_allowed};
use allotment_core::requests::owns;
use allotment_machinery::json::Value;
use allotment_store::{Key, Resource, Store};
use async_trait::async_trait;

use crate::cluster_index::ClusterIndex;
use crate::controllers::CurrentControllers;

/// API groups of the review resources, which are never stored.
const REVIEW_GROUPS: [&str; 2] = ["authentication.k8s.io", "authorization.k8s.io"];

const ADMISSION_GROUP: &str = "admissionregistration.k8s.io";

/// An admission plugin that restricts tenants to cluster-scoped names with their prefix.
pub(crate) struct PrefixPolicy {
    index: Arc<ClusterIndex>,
    store: Arc<dyn Store>,
    controllers: CurrentControllers,
}

impl fmt::Debug for PrefixPolicy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PrefixPolicy").finish_non_exhaustive()
    }
}

impl PrefixPolicy {
    pub(crate) fn new(index: Arc<ClusterIndex>, store: Arc<dyn Store>) -> Self {
        PrefixPolicy { index, store, controllers: CurrentControllers::default() }
    }

    /// Sets the controllers whose cache provides the prefixes.
    pub(crate) fn set_controllers(&self, controllers: Arc<Controllers>) {
        self.controllers.set(controllers);
    }

    fn allowed(&self, id: &str, username: &str) -> NamesAllowed {
        let controllers = self.controllers.get();
        // The cache of stopped controllers is still correct, because no prefix is assigned while they are down.
        let cached = controllers.zip(self.index.get(id)).and_then(|(controllers, (cluster, uid))| {
            controllers.try_with_snapshot(|snapshot| names_allowed(snapshot, &cluster, &uid, username))
        });
        match cached {
            Some(allowed) => allowed,
            None if self.index.nested(id).is_some() => NamesAllowed::Any,
            None if username.starts_with("system:serviceaccount:") => NamesAllowed::Unknown,
            None => NamesAllowed::Any,
        }
    }

    /// Returns the denial message for a write to a nested cluster that is shared. The platform's
    /// ValidatingAdmissionPolicy enforces the prefixes there, but no policy applies to policies and webhooks. The
    /// tenants of such a cluster are not known here, so every ServiceAccount counts as one.
    async fn nested_refusal(
        &self,
        request: &AdmissionRequest<'_>,
        write: ClusterScopedWrite<'_>,
    ) -> Result<Option<String>, ApiError> {
        let refusal = write.interception_refusal().or_else(|| {
            let message = "this cluster is shared: only its operators can change webhooks and admission policies";
            (request.group == ADMISSION_GROUP).then(|| message.to_owned())
        });
        if refusal.is_none()
            || !request.user.name.starts_with("system:serviceaccount:")
            || self.index.nested(request.tenant.as_str()).is_none()
        {
            return Ok(None);
        }
        let resource = Resource::new("validatingadmissionpolicies", ADMISSION_GROUP);
        let key = Key { tenant: request.tenant.clone(), resource, namespace: "".into(), name: POLICY_NAME.into() };
        let policy = self.store.get(&key).await.map_err(|error| ApiError::unavailable(error.to_string()))?;
        Ok(policy.and(refusal))
    }
}

#[async_trait]
impl InProcessAdmission for PrefixPolicy {
    fn covers(&self, group: &str, _resource: &str, namespace: &str) -> bool {
        namespace.is_empty() && !REVIEW_GROUPS.contains(&group)
    }

    /// Exempts the platform's writes to a cluster that it reaches over the network, with an administrator's certificate.
    fn exempts(&self, user: &UserInfo, group: &str, resource: &str, namespace: &str, name: &str) -> bool {
        user.is_in(GROUP_MASTERS) && is_access_object(group, resource, namespace, name)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if request.tenant.is_platform() || request.operation == AdmissionOperation::Connect {
            return Ok(Vec::new());
        }
        let about = ErrorSubject { group: request.group, resource: request.resource, name: request.name };
        let AdmissionRequest { group, resource, subresource, .. } = *request;
        let write = ClusterScopedWrite { group, resource, subresource, object: &*request.object };
        let verdict = |refusal: Option<String>| {
            refusal.map_or(Ok(Vec::new()), |message| Err(ApiError::forbidden(about, &message)))
        };
        match self.allowed(request.tenant.as_str(), &request.user.name) {
            NamesAllowed::Any => verdict(self.nested_refusal(request, write).await?),
            NamesAllowed::Prefix { prefix, .. } if owns(&prefix, name(request)) => {
                verdict(write.refusal(&prefix).or_else(|| write.interception_refusal()))
            }
            NamesAllowed::Prefix { prefix, request } => {
                // The ValidatingAdmissionPolicy on other target clusters uses the same wording.
                let message = format!(
                    "this cluster is shared: names of objects outside namespaces have to begin with \"{prefix}\", the \
                     prefix of ClusterRequest {request}"
                );
                Err(ApiError::forbidden(about, &message))
            }
            NamesAllowed::Unknown => {
                let message = "this cluster may be shared, and the name prefix of this identity is not known yet; retry the \
                 request";
                Err(ApiError::forbidden(about, message))
            }
        }
    }
}

/// Returns the object's name, or its `generateName`.
fn name<'a>(request: &'a AdmissionRequest<'_>) -> &'a str {
    let metadata = request.object.get("metadata");
    let text = |field: &str| metadata.and_then(|metadata| metadata.get(field)).and_then(Value::as_str);
    match request.name {
        "" => text("name").filter(|name| !name.is_empty()).or_else(|| text("generateName")).unwrap_or_default(),
        name => name,
    }
}
