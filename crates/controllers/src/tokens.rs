//! Reads delivered tokens without verifying them, and defines who can give them another lifetime.

use std::fmt::Debug;
use std::time::Duration;

use allotment_api::requests::AccessRequest;
use allotment_pki::Claims;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// A source of token lifetimes for AccessRequests whose readers keep a token, and do not see its renewal.
pub trait TokenLifetimes: Debug + Send + Sync {
    /// Returns the lifetime of the request's tokens, or `None` for the ordinary one. It can exceed 24 hours, so it must
    /// depend on a field that tenants cannot set.
    fn lifetime_of(&self, request: &AccessRequest) -> Option<Duration>;
}

/// The claims of a ServiceAccount token that decisions need.
#[derive(Clone, Debug)]
pub struct TokenFacts {
    /// The UID of the token's ServiceAccount.
    pub service_account_uid: String,
    /// The `iat` claim.
    pub issued_at: Timestamp,
    /// The `exp` claim.
    pub expires_at: Timestamp,
}

impl TokenFacts {
    /// Returns the claims, or `None` if `token` is no ServiceAccount token.
    pub fn read(token: &str) -> Option<Self> {
        let claims: Claims = decode(token.split('.').nth(1)?)?;
        Some(TokenFacts {
            service_account_uid: claims.kubernetes.serviceaccount.uid,
            issued_at: Timestamp::from_second(claims.iat).ok()?,
            expires_at: Timestamp::from_second(claims.exp).ok()?,
        })
    }
}

/// Returns the ID of the key that signed a token, if the token names one.
pub fn signing_key_id(token: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Header {
        kid: String,
    }
    let header: Header = decode(token.split('.').next()?)?;
    Some(header.kid)
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}
