//! OpenID Connect Discovery documents, which let relying parties verify a tenant's service account tokens.

use allotment_pki::{ISSUER_DISCOVERY_PATH, JWKS_PATH, issuer_metadata, jwks};

use crate::server::TenantState;

/// A discovery document or key set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OpenIdDocument {
    /// The media type; a client that does not accept it gets 406.
    pub(crate) content_type: &'static str,
    pub(crate) body: String,
}

/// Returns the document at `path`, or `None` if there is none or the tenant issues no tokens.
pub(crate) fn openid_document(tenant: &TenantState, path: &str) -> Option<OpenIdDocument> {
    let path = path.strip_suffix('/').unwrap_or(path);
    if path != ISSUER_DISCOVERY_PATH && path != JWKS_PATH {
        return None;
    }
    let issuer = tenant.access.service_account_issuer()?;
    let keys = issuer.keys.verifying();
    if path == JWKS_PATH {
        return Some(OpenIdDocument { content_type: "application/jwk-set+json", body: jwks(keys) });
    }
    let jwks_uri = format!("{}{JWKS_PATH}", tenant.server_url);
    Some(OpenIdDocument { content_type: "application/json", body: issuer_metadata(&issuer.issuer, &jwks_uri, keys) })
}
