//! Authenticates OpenID Connect ID tokens, as kube-apiserver does with its `--oidc-*` flags or its
//! AuthenticationConfiguration.
//!
//! # Guarantees
//! - Only the platform accepts ID tokens. A logical cluster never does.
//! - A token never yields a user or group that Kubernetes reserves, such as `system:masters`.
//! - Keys are fetched in the background. Only a request whose token matches no known key waits for the issuer.

mod claims;
mod config;
mod fetch;
mod keys;
mod structured;

use std::sync::Arc;

use allotment_machinery::json::{self, Value};
use allotment_store::Tenant;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::Algorithm;

pub use config::{OidcConfig, OidcConfigError};
use fetch::IssuerClient;
use keys::KeySet;

use super::UserInfo;
use super::authenticate::{AuthenticatedToken, TokenRejection};
use crate::server::{ApiServer, TenantState};

/// Maximum length of a token, in bytes. It leaves room for a thousand groups with names of 80 characters.
const MAX_TOKEN_BYTES: usize = 128 * 1024;

/// The authenticator for the ID tokens of one or more issuers.
#[derive(Debug)]
pub struct OidcAuthenticator {
    issuers: Vec<Issuer>,
}

#[derive(Debug)]
struct Issuer {
    config: OidcConfig,
    extras: structured::Extras,
    algorithms: Vec<Algorithm>,
    keys: KeySet,
}

impl OidcAuthenticator {
    /// Creates an authenticator without contacting the issuer.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn new(config: OidcConfig) -> Result<Self, OidcConfigError> {
        if structured::is_public(&config) && config.required_claims.is_empty() {
            let cause = format!(
                "must be set, because anyone can get a token from {}; name your organization, such as hd=DOMAIN for \
                 Google or repository_owner=NAME for GitHub",
                config.issuer_url
            );
            return Err(OidcConfigError { flag: "required-claim", cause });
        }
        Ok(OidcAuthenticator { issuers: vec![Issuer::new(config, structured::Extras::default())?] })
    }

    /// Creates an authenticator for the issuers of an AuthenticationConfiguration, given as YAML or JSON.
    ///
    /// # Errors
    /// Names the field that is invalid or not supported.
    pub fn from_configuration(text: &str) -> Result<Self, String> {
        let issuers = structured::parse(text)?;
        let issuers = issuers.into_iter().enumerate().map(|(index, (config, extras))| {
            Issuer::new(config, extras)
                .map_err(|it| format!("jwt[{index}]: the {} {}", it.flag.replace('-', " "), it.cause))
        });
        Ok(OidcAuthenticator { issuers: issuers.collect::<Result<_, _>>()? })
    }

    /// Returns the settings of the first issuer, at which people sign in.
    pub fn first_issuer(&self) -> Option<&OidcConfig> {
        self.issuers.first().map(|issuer| &issuer.config)
    }

    /// Keeps the issuers' keys current until the server stops.
    pub(crate) async fn run(self: Arc<Self>, server: ApiServer) {
        // A watch must end if the key of its token was withdrawn.
        let on_change = || {
            if let Some(platform) = server.tenant(&Tenant::platform()) {
                platform.access.watchers.notify_all();
            }
        };
        let refreshes = self.issuers.iter().map(|issuer| issuer.keys.run(server.clock().as_ref(), on_change));
        server.stopping().run_until_cancelled(futures::future::join_all(refreshes)).await;
    }

    /// Returns whether the latest attempt to fetch each issuer's keys succeeded.
    pub(crate) fn is_issuer_reachable(&self) -> bool {
        self.issuers.iter().all(|issuer| issuer.keys.is_current())
    }
}

impl Issuer {
    fn new(config: OidcConfig, mut extras: structured::Extras) -> Result<Self, OidcConfigError> {
        config.validate()?;
        let algorithms = config.algorithms()?;
        let keys = KeySet::new(IssuerClient::new(&config, extras.discovery_url.take())?);
        Ok(Issuer { config, extras, algorithms, keys })
    }

    async fn verify(&self, server: &ApiServer, token: &Jwt<'_>) -> Result<UserInfo, String> {
        // The token's header is not verified yet, so it can only choose among the configured algorithms.
        let algorithm = token.header.get("alg").and_then(Value::as_str).and_then(|name| name.parse().ok());
        let Some(algorithm) = algorithm.filter(|algorithm| self.algorithms.contains(algorithm)) else {
            return Err(format!("the signing algorithm is not one of --oidc-signing-algs {:?}", self.algorithms));
        };
        if token.header.get("crit").is_some() {
            return Err("the token requires JWS extensions, which are not supported".to_owned());
        }
        if !self.keys.verifies(token, algorithm) {
            // The issuer may have rotated its keys since the last fetch.
            self.keys.refresh(server.clock().as_ref()).await;
            if !self.keys.verifies(token, algorithm) {
                if !self.keys.is_current() {
                    return Err("the issuer's keys cannot be fetched; see the server's log".to_owned());
                }
                return Err("no key of the issuer matches the signature".to_owned());
            }
        }
        claims::user(&self.config, &self.extras, &token.claims, server.clock().now().as_second())
    }
}

/// Authenticates an ID token. Like every token without a Kubernetes audience, it is valid for the API audiences.
pub(super) async fn authenticate(
    server: &ApiServer,
    tenant: &TenantState,
    token: &str,
    audiences: &[String],
) -> Result<AuthenticatedToken, TokenRejection> {
    let (issuer, token) = claimed_by(server, tenant, token).ok_or(TokenRejection::Unknown)?;
    let own = tenant.access.service_account_issuer().map(|issuer| issuer.api_audiences()).unwrap_or_default();
    let matching: Vec<String> = audiences.iter().filter(|audience| own.contains(audience)).cloned().collect();
    if matching.is_empty() && !audiences.is_empty() {
        return Err(TokenRejection::Unknown);
    }
    let user = issuer.verify(server, &token).await;
    let user = user.map_err(|cause| TokenRejection::Invalid(format!("oidc: {cause}")))?;
    Ok(AuthenticatedToken { user, audiences: matching })
}

/// Returns the Unix second at which an ID token claims to expire.
pub(super) fn expiry(server: &ApiServer, tenant: &TenantState, token: &str) -> Option<i64> {
    let (_, token) = claimed_by(server, tenant, token)?;
    claims::seconds(token.claims.get("exp")?)
}

/// Returns the issuer and the parsed token if the tenant trusts the issuer that the token names.
fn claimed_by<'a>(server: &'a ApiServer, tenant: &TenantState, token: &'a str) -> Option<(&'a Issuer, Jwt<'a>)> {
    if !tenant.tenant.is_platform() {
        return None;
    }
    let authenticator = server.oidc_authenticator()?;
    let token = Jwt::parse(token)?;
    let url = token.claims.get("iss")?.as_str()?;
    let issuer = authenticator.issuers.iter().find(|issuer| issuer.config.issuer_url == url)?;
    Some((issuer, token))
}

/// A JSON Web Token whose signature has not been verified.
struct Jwt<'a> {
    header: Value,
    claims: Value,
    /// The encoded header and claims, which the signature covers.
    signed: &'a str,
    signature: &'a str,
}

impl<'a> Jwt<'a> {
    fn parse(token: &'a str) -> Option<Self> {
        if token.len() > MAX_TOKEN_BYTES {
            return None;
        }
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let decode = |part: &str| json::parse(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        Some(Jwt { header: decode(header)?, claims: decode(claims)?, signed, signature })
    }
}
