//! Finds the objects that bypassed admission, and reports them in Events.
//!
//! With a new key, it first signs the existing objects.

use allotment_admission::signed_texts::message_of;
use allotment_api::catalog::{API_VERSION, GROUP};
use allotment_api::names::{ADMISSION_SIGNATURE, PLANES_NAMESPACE};
use allotment_api::reasons::AdmissionReason;
use allotment_core::bypass::bypass_message;
use allotment_framework::{Env, emit, new_event};
use k8s_openapi::api::core::v1::{ObjectReference, Secret};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;
use tracing::warn;

use super::lookup::for_each_object;
use super::signatures::{LOCAL_NODE_KINDS, RESTORED_KIND, SIGNED_KINDS, is_enforced, is_signed};
use crate::admission_key::{AdmissionKey, COMPLETE_ANNOTATION, KEY_SECRET, LOCAL_NODES_ANNOTATION};

/// Maximum number of Events for one kind in one audit.
const MAX_EVENTS: usize = 100;

/// The inputs of one audit.
pub(crate) struct BypassAudit<'a> {
    pub(crate) client: &'a Client,
    pub(crate) env: &'a Env,
    pub(crate) manager: &'a str,
    /// The signed resources of the enabled areas.
    pub(crate) resources: Vec<String>,
}

/// Returns the API resource of a kind in Gardener's group.
pub(super) fn garden_resource(kind: &str, plural: &str) -> ApiResource {
    let version = API_VERSION.rsplit('/').next().unwrap_or_default();
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(GROUP, version, kind), plural)
}

impl BypassAudit<'_> {
    /// Reports or signs every object without a valid signature. Returns false if the audit must be repeated soon.
    pub(crate) async fn run(&self) -> Result<bool, kube::Error> {
        let secrets = Api::<Secret>::namespaced(self.client.clone(), PLANES_NAMESPACE);
        let secret = secrets.get(KEY_SECRET).await?;
        let Some(key) = AdmissionKey::read(&secret) else { return Ok(false) };
        // Until then, replicas of an earlier version can admit objects.
        let mut is_done = key.is_complete || self.env.now().as_second() >= key.unsigned_until;
        let kinds = SIGNED_KINDS.iter().chain(&LOCAL_NODE_KINDS).chain([&RESTORED_KIND]);
        let enabled = kinds.filter(|(_, plural, ..)| self.resources.iter().any(|name| name == plural));
        for (api_version, plural, kind, fields) in enabled {
            let (group, version) = api_version.split_once('/').unwrap_or_default();
            let resource = ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural);
            let unsigned = self.list_unsigned(&key, &resource).await?;
            if !is_enforced(&key, plural) {
                for (object, signature) in &unsigned {
                    // Only a later list proves that no replica has replaced the signature with one of an earlier key.
                    is_done &= !self.sign(&resource, object, signature).await?;
                }
            } else if !unsigned.is_empty() {
                let reason = AdmissionReason::AdmissionBypassed;
                warn!(%kind, count = unsigned.len(), "objects bypassed admission; see the Events with reason {reason}");
                for (object, _) in unsigned.into_iter().take(MAX_EVENTS) {
                    emit(self.client, &new_event(self.env.now(), object, "Warning", reason, &bypass_message(fields)))
                        .await?;
                }
            }
        }
        if is_done && !(key.is_complete && key.covers_local_nodes) {
            let annotations = json!({COMPLETE_ANNOTATION: "true", LOCAL_NODES_ANNOTATION: "true"});
            let patch = json!({"metadata": {"resourceVersion": secret.resource_version(), "annotations": annotations}});
            secrets.patch(KEY_SECRET, &self.params(), &Patch::Merge(patch)).await?;
        }
        Ok(is_done)
    }

    /// Returns the objects without a valid signature, each with the one that it would need.
    async fn list_unsigned(
        &self,
        key: &AdmissionKey,
        resource: &ApiResource,
    ) -> Result<Vec<(ObjectReference, String)>, kube::Error> {
        let mut unsigned = Vec::new();
        let visit = |object: DynamicObject| {
            let value = json!(object);
            if !is_signed(key, &resource.plural, &value)
                && let Some(text) = message_of(&resource.plural, &object.namespace().unwrap_or_default(), &value)
            {
                unsigned.push((object.object_ref(resource), key.mac.sign(&text)));
            }
        };
        for_each_object(&Api::all_with(self.client.clone(), resource), visit).await?;
        Ok(unsigned)
    }

    /// Writes a signature. Returns false if the object is gone, or if the API server will never accept the write.
    async fn sign(
        &self,
        resource: &ApiResource,
        object: &ObjectReference,
        signature: &str,
    ) -> Result<bool, kube::Error> {
        let api: Api<DynamicObject> = match &object.namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, resource),
            None => Api::all_with(self.client.clone(), resource),
        };
        let patch = Patch::Merge(json!({"metadata": {"annotations": {ADMISSION_SIGNATURE: signature}}}));
        match api.patch(object.name.as_deref().unwrap_or_default(), &self.params(), &patch).await {
            Err(kube::Error::Api(status)) if matches!(status.code, 400 | 403 | 404 | 413 | 422) => Ok(false),
            result => result.map(|_| true),
        }
    }

    fn params(&self) -> PatchParams {
        PatchParams { field_manager: Some(self.manager.to_owned()), ..PatchParams::default() }
    }
}
