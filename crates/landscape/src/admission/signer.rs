//! The plugins that sign objects, and that reject a write whose signature is missing.
//!
//! The signer runs last in the mutating webhook, which fails open. The API server shows the URL of a failed webhook to the
//! user only if it fails closed, so no user learns the token with which signatures are obtained.

use std::sync::Arc;

use allotment_admission::signed_texts::{
    ACCESS_REQUESTS, message_of, mounts_message_of, role_refs_message_of, signed_fields,
};
use allotment_api::catalog;
use allotment_api::names::{ADMISSION_SIGNATURE, GROUP};
use allotment_api::placement::ShootCertificate;
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::{ApiError, ErrorSubject};
use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};
use allotment_macros::async_impl;

use super::chain::Chain;
use super::context::Context;
use super::local_nodes::changes_spec;
use super::lookup::{LookupError, Permission, is_allowed, with_timeout};
use super::signatures::{
    LOCAL_NODE_KINDS, MOUNTS_SIGNATURE, ROLE_REFS_SIGNATURE, SIGNED_KINDS, is_enforced, is_local_node_resource,
    is_signed, predates,
};
use crate::admission_key::{AdmissionKey, CurrentKey};

/// The value of the signature's annotation with which an administrator asks for a new signature.
const ACCEPT: &str = "accept";

/// The plugin of the mutating webhook that signs objects. It must run after all others.
#[derive(Debug)]
pub(crate) struct Signer {
    pub(crate) key: CurrentKey,
    pub(crate) context: Arc<Context>,
    /// The rules of the validating webhook.
    pub(crate) rules: Chain,
}

/// The plugin of the validating webhook that requires the signature. It must run after all others.
#[derive(Debug)]
pub(crate) struct SignatureCheck(pub(crate) CurrentKey);

/// Returns whether objects of the resource are signed.
pub(crate) fn is_signed_resource(group: &str, resource: &str) -> bool {
    (group, resource) == (GROUP, ACCESS_REQUESTS)
        || (group, resource) == (catalog::GROUP, ShootCertificate::RESOURCE)
        || SIGNED_KINDS
            .iter()
            .chain(&LOCAL_NODE_KINDS)
            .any(|(api_version, plural, ..)| *plural == resource && api_version.split('/').next() == Some(group))
}

#[async_impl]
impl InProcessAdmission for Signer {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        is_signed_resource(group, resource)
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let Some(key) = self.key.get() else { return Ok(Vec::new()) };
        let new = convert(request.object);
        let old = convert(request.old);
        if !needs_signature(&key, request, &old) {
            return Ok(Vec::new());
        }
        if is_acceptance(request) && !is_signed(&key, request.resource, &old) {
            self.require_administrator(request).await?;
        }
        let message = |object: &serde_json::Value| message_of(request.resource, request.namespace, object);
        let Some(text) = message(&new) else { return Ok(Vec::new()) };
        let role_refs = role_refs_message_of(request.resource, request.namespace, &new);
        let needs_review = match (request.operation, request.resource) {
            (AdmissionOperation::Create, ACCESS_REQUESTS) => false,
            // This webhook has already removed the mark if the author of the spec lacks the verb.
            (_, "clusterrequests" | "purposes")
                if changes_spec(request) && new.field("spec.quota") == old.field("spec.quota") =>
            {
                false
            }
            (AdmissionOperation::Create, resource) => {
                signed_fields(resource, &new) != signed_fields(resource, &serde_json::Value::Null)
            }
            _ => {
                let old_role_refs = role_refs_message_of(request.resource, request.namespace, &old);
                message(&old).as_ref() != Some(&text) || old_role_refs != role_refs
            }
        };
        // The validating webhook denies such a write with the cause, but it may be the missing one.
        let is_own = self.context.config.platform_users.contains(&request.user.name);
        if needs_review && !is_own && !self.is_valid(request).await {
            return Ok(Vec::new());
        }
        if let Some(metadata) = request.object.get_mut("metadata").and_then(Value::as_object_mut) {
            let mut annotations: Map =
                metadata.get("annotations").and_then(Value::as_object).cloned().unwrap_or_default();
            annotations.insert(ADMISSION_SIGNATURE, key.mac.sign(&text));
            if let Some(text) = role_refs {
                annotations.insert(ROLE_REFS_SIGNATURE, key.mac.sign(&text));
            }
            if let Some(text) = mounts_message_of(request.resource, request.namespace, &new) {
                annotations.insert(MOUNTS_SIGNATURE, key.mac.sign(&text));
            }
            metadata.insert("annotations", Value::Object(annotations));
        }
        Ok(Vec::new())
    }

    async fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Ok(Vec::new())
    }
}

impl Signer {
    /// Validates the write as a dry run, with an example for a name that is still to be generated.
    async fn is_valid(&self, request: &AdmissionRequest<'_>) -> bool {
        let mut object = request.object.clone();
        let name = match object.text("metadata.name") {
            "" => format!("{:.58}xxxxx", object.text("metadata.generateName")),
            name => name.to_owned(),
        };
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.insert("name", name.as_str());
        }
        let dry_run = AdmissionRequest { object: &mut object, name: &name, dry_run: true, ..*request };
        self.rules.validate(&dry_run).await.is_ok()
    }

    /// Denies a caller who could not also remove the webhooks.
    async fn require_administrator(&self, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
        let group = "admissionregistration.k8s.io";
        let resource = "validatingwebhookconfigurations";
        let permission = Permission { verb: "delete", group, resource, namespace: "", name: "" };
        let client = self.context.client().ok_or(LookupError::NoClient)?;
        if with_timeout(is_allowed(client, request.user, permission)).await? {
            return Ok(());
        }
        let about = ErrorSubject { group: request.group, resource: request.resource, name: request.name };
        let message = format!(
            "metadata.annotations[{ADMISSION_SIGNATURE}]: accepting a change requires permission to delete {resource}; \
             ask an administrator"
        );
        Err(ApiError::forbidden(about, &message))
    }
}

#[async_impl]
impl InProcessAdmission for SignatureCheck {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        is_signed_resource(group, resource)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        // During an upgrade from 0.3, the leader's webhooks do not sign these kinds yet.
        let key = self.0.get().filter(|key| key.covers_local_nodes || !is_local_node_resource(request.resource));
        let key = key.filter(|key| needs_signature(key, request, &convert(request.old)));
        if key.is_none_or(|key| is_signed(&key, request.resource, &convert(request.object))) {
            return Ok(Vec::new());
        }
        // The stored object would look as if it had bypassed admission.
        Err(ApiError::unavailable(format!(
            "metadata.annotations[{ADMISSION_SIGNATURE}] was not set by the platform's mutating webhook, or another \
             webhook changed the object afterwards; no changes were saved, retry the request"
        )))
    }
}

/// Returns whether the written object must be signed. An ordinary update never makes an object trusted that bypassed
/// admission.
fn needs_signature(key: &AdmissionKey, request: &AdmissionRequest<'_>, old: &serde_json::Value) -> bool {
    match request.operation {
        _ if !request.subresource.is_empty() => false,
        AdmissionOperation::Create => true,
        AdmissionOperation::Update if request.resource == ACCESS_REQUESTS => {
            let created = old.field("metadata.creationTimestamp").as_str().and_then(|time| time.parse().ok());
            created.is_some_and(|created| !predates(key, created))
                && message_of(ACCESS_REQUESTS, request.namespace, old).is_some()
                && is_signed(key, ACCESS_REQUESTS, old)
        }
        AdmissionOperation::Update => {
            !is_enforced(key, request.resource) || is_acceptance(request) || is_signed(key, request.resource, old)
        }
        AdmissionOperation::Delete | AdmissionOperation::Connect => false,
    }
}

fn is_acceptance(request: &AdmissionRequest<'_>) -> bool {
    let accepts = |object: &Value| object.entry("metadata.annotations", ADMISSION_SIGNATURE) == Some(ACCEPT);
    !request.old.is_null() && accepts(request.object) && !accepts(request.old)
}

/// Converts an object without its status, which can be large.
fn convert(object: &Value) -> serde_json::Value {
    let fields = object.as_object().into_iter().flat_map(Map::iter).filter(|(name, _)| *name != "status");
    fields
        .map(|(name, value)| (name, serde_json::from_slice::<serde_json::Value>(&value.to_vec()).unwrap_or_default()))
        .collect()
}
