//! Signatures that prove to the controllers that an AccessRequest passed admission.
//!
//! An external API server stores objects without admission while the webhook configurations are missing. Permission
//! ceilings and OIDC users depend on `spec.requestedBy`, which cannot be checked afterwards. The mutating webhook
//! therefore signs the namespace and the spec, and the access controller denies a request without a valid signature.

use std::sync::Arc;

use allotment_api::names::GROUP;
use allotment_api::requests::{AccessRequest, AccessRequestSpec};
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_machinery::json::{Map, Value};
use allotment_macros::async_impl;
use jiff::Timestamp;
use kube::ResourceExt;

use super::context::Context;
use super::requests::RequestsAdmission;
use crate::admission_key::{AdmissionKey, CurrentKey};

const SIGNATURE_ANNOTATION: &str = "allotment.dev/admission-signature";

/// The plugin that signs AccessRequests. It must run after all others.
#[derive(Debug)]
pub(crate) struct Signer {
    key: CurrentKey,
    rules: RequestsAdmission,
}

impl Signer {
    pub(crate) fn new(key: CurrentKey, context: Arc<Context>) -> Self {
        Signer { key, rules: RequestsAdmission::new(context) }
    }

    /// Returns the signature that the written object must have, if it needs and deserves one.
    fn expected_signature(&self, request: &AdmissionRequest<'_>) -> Option<String> {
        let key = self.key.get().filter(|_| request.subresource.is_empty())?;
        let message_of = |object: &Value| {
            let spec = serde_json::from_slice(&object.get("spec")?.to_vec()).ok()?;
            message(request.namespace, &spec)
        };
        match request.operation {
            AdmissionOperation::Create => {}
            AdmissionOperation::Update => {
                let created = request.old.at(&["metadata", "creationTimestamp"])?.as_str()?.parse().ok()?;
                // An update must not make a request that bypassed admission trusted.
                if predates(&key, created) || !key.mac.verify(&message_of(request.old)?, signature(request.old)?) {
                    return None;
                }
            }
            AdmissionOperation::Delete | AdmissionOperation::Connect => return None,
        }
        Some(key.mac.sign(&message_of(&*request.object)?))
    }
}

#[async_impl]
impl InProcessAdmission for Signer {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        group == GROUP && resource == "accessrequests"
    }

    async fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let Some(expected) = self.expected_signature(request) else { return Ok(Vec::new()) };
        // An edit can borrow the creator's groups. The validating webhook denies that, but it may be the missing one.
        let is_edit = !request.old.is_null() && signature(request.old) != Some(expected.as_str());
        if is_edit && self.rules.validate(request).await.is_err() {
            return Ok(Vec::new());
        }
        if let Some(metadata) = request.object.get_mut("metadata").and_then(Value::as_object_mut) {
            let mut annotations: Map =
                metadata.get("annotations").and_then(Value::as_object).cloned().unwrap_or_default();
            annotations.insert(SIGNATURE_ANNOTATION, expected);
            metadata.insert("annotations", Value::Object(annotations));
        }
        Ok(Vec::new())
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        match self.expected_signature(request) {
            // Storing the object would revoke its access.
            Some(expected) if signature(&*request.object) != Some(expected.as_str()) => {
                Err(ApiError::unavailable(format!(
                    "metadata.annotations[{SIGNATURE_ANNOTATION}] was not set by the platform's mutating webhook, or another \
                 webhook changed the object afterwards; no changes were saved, retry the request"
                )))
            }
            _ => Ok(Vec::new()),
        }
    }
}

/// Returns whether the request has a valid signature, or is too old to have one.
pub(crate) fn was_admitted(key: &AdmissionKey, request: &AccessRequest) -> bool {
    if request.metadata.creation_timestamp.as_ref().is_some_and(|created| predates(key, created.0)) {
        return true;
    }
    let message = message(request.metadata.namespace.as_deref().unwrap_or_default(), &request.spec);
    let signed = message.zip(request.annotations().get(SIGNATURE_ANNOTATION));
    signed.is_some_and(|(message, signature)| key.mac.verify(&message, signature))
}

fn predates(key: &AdmissionKey, created: Timestamp) -> bool {
    created.as_second() <= key.unsigned_until
}

/// Returns the signed text. The mutating webhook knows neither the UID nor a generated name.
fn message(namespace: &str, spec: &AccessRequestSpec) -> Option<String> {
    let mut spec = serde_json::to_value(spec).ok()?;
    spec.sort_all_objects();
    Some(format!("accessrequests/{namespace}/{spec}"))
}

fn signature(object: &Value) -> Option<&str> {
    object.at(&["metadata", "annotations", SIGNATURE_ANNOTATION])?.as_str()
}

#[cfg(test)]
mod tests {
    use allotment_pki::mac::MacKey;
    use serde_json::json;

    use super::*;

    fn request(created: i64, namespace: &str, group: &str, signature: &str) -> AccessRequest {
        let metadata = json!({"name": "a", "namespace": namespace, "annotations": {SIGNATURE_ANNOTATION: signature},
            "creationTimestamp": Timestamp::from_second(created).unwrap().to_string()});
        let rules = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]);
        let spec = json!({"requestRef": {"name": "r"}, "permissions": [{"rules": rules}], "ttl": "1h",
            "requestedBy": {"username": "alice", "groups": [group]}});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    #[test]
    fn trusts_only_signed_requests_and_those_older_than_the_key() {
        let key = AdmissionKey { mac: MacKey::new(b"key"), unsigned_until: 100 };
        let signature = key.mac.sign(&message("team", &request(0, "team", "dev", "").spec).unwrap());
        assert!(was_admitted(&key, &request(101, "team", "dev", &signature)));
        assert!(was_admitted(&key, &request(100, "team", "dev", "")));
        assert!(!was_admitted(&key, &request(101, "team", "dev", "")));
        assert!(!was_admitted(&key, &request(101, "team", "admins", &signature)));
        assert!(!was_admitted(&key, &request(101, "other", "dev", &signature)));
    }

    /// A change of this text would revoke the access of all stored requests.
    #[test]
    fn signed_text_is_stable() {
        let expected = concat!(
            r#"accessrequests/team/{"permissions":[{"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["get"]}]}],"#,
            r#""requestRef":{"name":"r"},"requestedBy":{"groups":["dev"],"username":"alice"},"ttl":"1h"}"#
        );
        assert_eq!(message("team", &request(0, "team", "dev", "").spec).unwrap(), expected);
    }
}
