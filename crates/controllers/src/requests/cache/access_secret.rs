//! The cached summary of an AccessRequest's Secret. Tokens are parsed but never kept.

use std::borrow::Cow;

use allotment_api::names::{ENDPOINT, LIVE_IN, OIDC_SCOPES, access_secret};
use allotment_api::requests::AccessType;
use allotment_core::access::ObservedSecret;
use allotment_framework::ObjectKey;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};

use super::kubeconfig::kubeconfig_fault;
use crate::access::gitops::recorded_labels;
use crate::tokens::TokenFacts;

pub(crate) const OPAQUE: &str = "Opaque";

/// The cached summary of an AccessRequest's Secret.
#[derive(Clone, Debug)]
pub struct AccessSecret {
    metadata: ObjectMeta,
    request: ObjectKey,
    request_uid: String,
    opaque: bool,
    holds: Option<AccessType>,
    fault: Option<String>,
    issuer: Option<(String, String)>,
    claims: Option<TokenFacts>,
}

impl AccessSecret {
    /// Summarizes `secret`.
    pub fn read(secret: &Secret) -> Self {
        let owner = secret.owner_references().iter().find(|owner| owner.kind == "AccessRequest");
        let text = |key: &str| {
            let bytes = secret.data.as_ref()?.get(key)?;
            std::str::from_utf8(&bytes.0).ok().filter(|text| !text.is_empty())
        };
        let token = text(access_secret::TOKEN);
        let issuer = text(access_secret::ISSUER).zip(text(access_secret::CLIENT_ID));
        let holds = text(access_secret::KUBECONFIG).and(match (token, issuer) {
            (Some(_), None) => Some(AccessType::Token),
            (None, Some(_)) => Some(AccessType::Oidc),
            (Some(_), Some(_)) | (None, None) => None,
        });
        let mut metadata = secret.metadata.clone();
        metadata.managed_fields = None;
        AccessSecret {
            metadata,
            request: ObjectKey::new(
                secret.namespace().unwrap_or_default(),
                owner.map(|owner| owner.name.clone()).unwrap_or_default(),
            ),
            request_uid: owner.map(|owner| owner.uid.clone()).unwrap_or_default(),
            opaque: is_opaque(secret),
            holds,
            fault: kubeconfig_fault(secret),
            issuer: issuer.map(|(issuer, client_id)| (issuer.to_owned(), client_id.to_owned())),
            claims: token.and_then(TokenFacts::read),
        }
    }

    /// Returns the AccessRequest in the Secret's owner reference.
    pub fn request(&self) -> ObjectKey {
        self.request.clone()
    }

    /// Returns the facts that decisions need for the AccessRequest with this UID. An undecodable token counts as
    /// expired.
    pub fn facts(&self, request_uid: &str) -> ObservedSecret {
        let claims = self.claims.clone().unwrap_or_else(|| TokenFacts {
            service_account_uid: String::new(),
            issued_at: Timestamp::UNIX_EPOCH,
            expires_at: Timestamp::UNIX_EPOCH,
        });
        ObservedSecret {
            name: self.name_any(),
            uid: self.uid().unwrap_or_default(),
            owned: self.request_uid == request_uid,
            opaque: self.opaque,
            cluster_uid: self.annotations().get(LIVE_IN).cloned().unwrap_or_default(),
            holds: self.holds,
            endpoint: self.annotations().get(ENDPOINT).cloned().unwrap_or_default(),
            labels: recorded_labels(&self.metadata),
            fault: self.fault.clone(),
            issuer: self.issuer.clone(),
            extra_scopes: self
                .annotations()
                .get(OIDC_SCOPES)
                .map(|scopes| scopes.split(' '))
                .into_iter()
                .flatten()
                .filter(|scope| !scope.is_empty())
                .map(str::to_owned)
                .collect(),
            service_account_uid: claims.service_account_uid,
            issued_at: claims.issued_at,
            expires_at: claims.expires_at,
        }
    }
}

impl Resource for AccessSecret {
    type DynamicType = ();
    type Scope = <Secret as Resource>::Scope;

    fn kind(dt: &()) -> Cow<'_, str> {
        <Secret as Resource>::kind(dt)
    }

    fn group(dt: &()) -> Cow<'_, str> {
        <Secret as Resource>::group(dt)
    }

    fn version(dt: &()) -> Cow<'_, str> {
        <Secret as Resource>::version(dt)
    }

    fn plural(dt: &()) -> Cow<'_, str> {
        <Secret as Resource>::plural(dt)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// Returns whether the Secret is `Opaque`, which means that no built-in controller writes to it.
pub(crate) fn is_opaque(secret: &Secret) -> bool {
    secret.type_.as_deref().is_none_or(|type_| type_ == OPAQUE)
}
