//! The check of the verb for local nodes, and the plugin that records its result for the controllers
//! (docs/adr/nodes.md#permission-for-local-nodes).

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::nodes::validate_request;
use allotment_admission::signed_texts::{ACCESS_REQUESTS, local_nodes_message};
use allotment_api::controlplanes::names::GROUP as POOL_GROUP;
use allotment_api::names::{CLUSTER_NAME, GROUP, LIVE_IN_NAME};
use allotment_api::nodes::Mount;
use allotment_api::nodes::names::{LOCAL_NODES_VERB, MAY_USE_LOCAL_NODES, REQUESTED_NODES};
use allotment_api::requests::Cluster;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_controllers::MOVED_FROM;
use allotment_core::nodes::mounts::{self, Holder};
use allotment_core::requests::{LOCAL_NODES_DENIAL, has_local_nodes};
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_macros::async_impl;
use kube::Api;

use super::context::{Context, caller, denial_error};
use super::lookup::{LookupError, failed, with_timeout};
use super::request_limits::{has_cluster_wide, writes_object};
use super::{pod_deletions, root_shares};

const CLUSTER_REQUESTS: &str = "clusterrequests";

/// Maintains the annotation [`MAY_USE_LOCAL_NODES`], and admits a ClusterRequest's `spec.nodes` and `spec.mounts`.
#[derive(Debug)]
pub(crate) struct LocalNodeMarks(pub(crate) Arc<Context>);

/// Returns whether the caller has the verb in all namespaces. A wildcard role in one namespace must not give root.
pub(super) async fn may_use_local_nodes(
    context: &Context,
    request: &AdmissionRequest<'_>,
) -> Result<bool, LookupError> {
    Ok(context.config.is_platform(&caller(request.user))
        || has_cluster_wide(context, request, LOCAL_NODES_VERB, POOL_GROUP, "nodepools").await?)
}

/// Denies the write of `field` unless the caller has the verb.
pub(super) async fn require_local_nodes(
    context: &Context,
    request: &AdmissionRequest<'_>,
    field: &str,
) -> Result<(), ApiError> {
    match may_use_local_nodes(context, request).await? {
        true => Ok(()),
        false => Err(denial_error(Denial::Forbidden(format!("{field}: {LOCAL_NODES_DENIAL}")), request)),
    }
}

pub(super) fn changes_spec(request: &AdmissionRequest<'_>) -> bool {
    request.object.get("spec") != request.old.get("spec")
}

#[async_impl]
impl InProcessAdmission for LocalNodeMarks {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && [CLUSTER_REQUESTS, ACCESS_REQUESTS, "clusters", "purposes"].contains(&resource)
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if self.applies_to(request) {
            let mark = self.desired_mark(request).await?;
            set_annotation(request.object, MAY_USE_LOCAL_NODES, mark);
            // The annotation is part of the request's signed text.
            let nodes = nodes_of(request.object).map(|nodes| nodes.to_string());
            set_annotation(request.object, REQUESTED_NODES, nodes);
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        if !self.applies_to(request) {
            return Ok(Vec::new());
        }
        let nodes = nodes_of(request.object);
        if let Some(nodes) = nodes
            && changes_spec(request)
        {
            require_local_nodes(&self.0, request, "spec.nodes").await?;
            let errors = validate_request(nodes, request.object.field("spec.dedicated").as_bool());
            if !errors.is_empty() {
                return Err(denial_error(Denial::Invalid(errors), request));
            }
        }
        self.validate_mounts(request).await?;
        if self.would_end_access(request).await? {
            require_local_nodes(&self.0, request, "spec").await?;
        }
        // The mutating webhook fails open.
        let is_written = |key| changes_spec(request) || annotation(request.object, key) != annotation(request.old, key);
        if is_written(REQUESTED_NODES)
            && annotation(request.object, REQUESTED_NODES) != nodes.map(|it| it.to_string()).as_deref()
        {
            let message = format!("metadata.annotations[{REQUESTED_NODES}] must equal spec.nodes; retry, or set both");
            return Err(denial_error(Denial::Forbidden(message), request));
        }
        if is_written(MAY_USE_LOCAL_NODES) && annotation(request.object, MAY_USE_LOCAL_NODES).is_some() {
            require_local_nodes(&self.0, request, &format!("metadata.annotations[{MAY_USE_LOCAL_NODES}]")).await?;
        }

        // Few writes get far in these checks, so their state must not enlarge the future of every write.
        match request.resource {
            ACCESS_REQUESTS => Box::pin(root_shares::validate(&self.0, request)).await?,
            CLUSTER_REQUESTS => Box::pin(pod_deletions::check_mounts(&self.0, request)).await?,
            _ => {}
        }
        Ok(Vec::new())
    }
}

impl LocalNodeMarks {
    /// Skips the Clusters and Purposes that the platform writes, because it does so on behalf of others.
    fn applies_to(&self, request: &AdmissionRequest<'_>) -> bool {
        let is_request = [CLUSTER_REQUESTS, ACCESS_REQUESTS].contains(&request.resource);
        writes_object(request) && (is_request || !self.0.config.platform_users.contains(&request.user.name))
    }

    async fn validate_mounts(&self, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let wanted = mounts_of(request.object);
        if request.resource != CLUSTER_REQUESTS || wanted.is_empty() || !changes_spec(request) {
            return Ok(());
        }
        require_local_nodes(&self.0, request, "spec.mounts").await?;
        let at = Path::new("spec").child("mounts");
        let has_nodes = nodes_of(request.object).is_some();
        let holder = if has_nodes { Holder::ClusterWithNodes } else { Holder::VirtualCluster };
        let mut errors = mounts::validate(&at, &wanted, holder);
        let stored = mounts_of(request.old);
        let adds_mount = wanted.iter().any(|mount| !stored.contains(mount));
        if adds_mount && self.has_cluster_without_mounts(request.old) {
            errors.push(FieldError::forbidden(&at, mounts::NOT_OFFERED));
        }
        // An edit does not vouch for the request's other authors, and the mounts of an unmarked request have no effect.
        if adds_mount && annotation(request.object, MAY_USE_LOCAL_NODES).is_none() {
            let detail = format!(
                "an author of the request may lack the verb {LOCAL_NODES_VERB}; to vouch for it, also set the \
                 annotation {MAY_USE_LOCAL_NODES} to \"true\""
            );
            errors.push(FieldError::forbidden(&at, detail));
        }
        if errors.is_empty() { Ok(()) } else { Err(denial_error(Denial::Invalid(errors), request)) }
    }

    /// Returns whether a stored request has been granted a cluster that cannot have mounts.
    fn has_cluster_without_mounts(&self, stored: &Value) -> bool {
        if stored.text("status.status") != "Granted" || nodes_of(stored).is_some() {
            return false;
        }
        let Some(cluster) = annotation(stored, CLUSTER_NAME).and_then(ObjectKey::parse) else { return false };
        let controllers = self.0.controllers.get();
        controllers.and_then(|it| it.try_with_index(|index| index.lacks_mounts(&cluster))) == Some(true)
    }

    /// Returns whether the write removes the mark from an AccessRequest that is in effect on a Cluster with local nodes.
    async fn would_end_access(&self, request: &AdmissionRequest<'_>) -> Result<bool, LookupError> {
        let was_marked = annotation(request.old, MAY_USE_LOCAL_NODES).is_some();
        let is_marked = annotation(request.object, MAY_USE_LOCAL_NODES).is_some();
        if request.resource != ACCESS_REQUESTS || !was_marked || is_marked {
            return Ok(false);
        }
        let target = annotation(request.old, LIVE_IN_NAME).and_then(|key| key.split_once('/'));
        let Some((namespace, name)) = target else { return Ok(false) };
        let clusters = Api::<Cluster>::namespaced(self.0.client().ok_or(LookupError::NoClient)?.clone(), namespace);
        let cluster = with_timeout(async { clusters.get_opt(name).await.map_err(failed("Clusters")) }).await?;
        Ok(cluster.as_ref().is_some_and(has_local_nodes))
    }

    async fn desired_mark(&self, request: &AdmissionRequest<'_>) -> Result<Option<String>, LookupError> {
        let sent = annotation(request.object, MAY_USE_LOCAL_NODES);
        let stored = annotation(request.old, MAY_USE_LOCAL_NODES);
        let is_explicit = sent.is_some() && sent != stored;
        if !is_explicit && !changes_spec(request) {
            return Ok(stored.map(str::to_owned));
        }
        // An administrator who edits or copies another user's object does not vouch for that user.
        let is_original = request.old.is_null() && annotation(request.object, MOVED_FROM).is_none();
        let is_author = match request.resource {
            "purposes" => request.object.at(&["spec", "warm"]).is_some() && (is_original || !request.old.is_null()),
            _ => is_original,
        };
        let is_marked = (is_author || is_explicit || stored.is_some()) && may_use_local_nodes(&self.0, request).await?;
        Ok(is_marked.then(|| self.signature(request).unwrap_or_else(|| "true".to_owned())))
    }

    /// Returns the mark of an AccessRequest in external mode, where an object can bypass admission.
    fn signature(&self, request: &AdmissionRequest<'_>) -> Option<String> {
        if request.resource != ACCESS_REQUESTS {
            return None;
        }
        let key = self.0.key.get()?;
        let spec = serde_json::from_slice(&request.object.get("spec")?.to_vec()).ok()?;
        Some(key.mac.sign(&local_nodes_message(request.namespace, &spec)?))
    }
}

fn nodes_of(object: &Value) -> Option<i64> {
    object.int("spec.nodes")
}

pub(super) fn mounts_of(object: &Value) -> Vec<Mount> {
    serde_json::from_slice(&object.field("spec.mounts").to_vec()).unwrap_or_default()
}

pub(super) fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object.entry("metadata.annotations", key)
}

pub(super) fn set_annotation(object: &mut Value, key: &str, value: Option<String>) {
    if annotation(object, key) == value.as_deref() {
        return;
    }
    if let Some(value) = value {
        object.set_entry("metadata.annotations", key, value);
    } else if let Some(annotations) = object.field_mut("metadata.annotations").as_object_mut() {
        annotations.remove(key);
    }
}
