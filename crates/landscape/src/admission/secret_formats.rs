//! The admission plugin for an AccessRequest's `spec.secretFormat`.
//!
//! A GitOps tool acts on the Secrets in its namespace, so only a user who could write such a Secret may request one, or
//! change the labels that it gets.

use std::sync::Arc;

use allotment_admission::Denial;
use allotment_admission::signed_texts::ACCESS_REQUESTS;
use allotment_api::names::GROUP;
use allotment_api::requests::AccessType;
use allotment_apiserver::server::{AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_macros::async_impl;

use super::context::{Context, caller, denial_error};
use super::local_nodes::changes_spec;
use super::lookup::{LookupError, Permission, is_allowed, with_timeout};
use super::request_limits::writes_object;

const FIELD: &str = "secretFormat";

/// Admission for the AccessRequests of GitOps tools.
#[derive(Debug)]
pub(crate) struct SecretFormats(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for SecretFormats {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        (group, resource) == (GROUP, ACCESS_REQUESTS)
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        self.denial(request).await?.map_or(Ok(Vec::new()), |denial| Err(denial_error(denial, request)))
    }
}

impl SecretFormats {
    async fn denial(&self, request: &AdmissionRequest<'_>) -> Result<Option<Denial>, LookupError> {
        let new = request.object.entry("spec", FIELD);
        let old = request.old.entry("spec", FIELD);
        if new.or(old).is_none() || !writes_object(request) {
            return Ok(None);
        }
        let changes_labels = request.object.field("metadata.labels") != request.old.field("metadata.labels");
        if !changes_spec(request) && !changes_labels {
            return Ok(None);
        }

        let invalid =
            |detail: &str| Denial::Invalid(vec![FieldError::forbidden(&Path::new("spec").child(FIELD), detail)]);
        let is_update = !request.old.is_null();
        if is_update && new != old {
            return Ok(Some(invalid("field is immutable; create a new AccessRequest instead")));
        }
        if request.object.field("spec.type").as_str() == Some(AccessType::Oidc.as_str()) {
            return Ok(Some(invalid("a GitOps tool cannot log in with OIDC; set spec.type to Token")));
        }
        if self.0.config.is_platform(&caller(request.user)) {
            return Ok(None);
        }
        let verb = if is_update { "update" } else { "create" };
        let namespace = request.namespace;
        let permission = Permission { verb, group: "", resource: "secrets", namespace, name: "" };
        let client = self.0.client().ok_or(LookupError::NoClient)?;
        let may_write = with_timeout(is_allowed(client, request.user, permission)).await?;
        Ok((!may_write).then(|| {
            Denial::Forbidden(format!(
                "spec.{FIELD}: you cannot {verb} Secrets in namespace {namespace:?}; ask its administrator to {verb} \
                 this AccessRequest"
            ))
        }))
    }
}
