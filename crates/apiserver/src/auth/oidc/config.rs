//! The settings of OIDC authentication and their validation.

use std::collections::BTreeMap;

use http::Uri;
use jsonwebtoken::{Algorithm, AlgorithmFamily};

use super::claims::is_reserved;

/// The settings of an [`OidcAuthenticator`](super::OidcAuthenticator). Each field has the meaning of the
/// kube-apiserver flag of the same name.
#[derive(Clone, Debug)]
pub struct OidcConfig {
    /// The HTTPS URL that must equal the `iss` claim.
    pub issuer_url: String,
    /// The value that the `aud` claim must contain.
    pub client_id: String,
    /// The PEM certificates that verify the issuer. If unset, the host's CAs apply.
    pub ca_pem: Option<Vec<u8>>,
    pub username_claim: String,
    /// The prefix of user names, or `-` for none. If empty, it is `ISSUER_URL#` unless the claim is `email`.
    pub username_prefix: String,
    /// The claim with the user's groups. If empty, users have no groups.
    pub groups_claim: String,
    pub groups_prefix: String,
    /// The claims that must have these string values.
    pub required_claims: BTreeMap<String, String>,
    /// The JOSE names of the accepted algorithms.
    pub signing_algs: Vec<String>,
}

/// An invalid [`OidcConfig`]. The message names the corresponding flag.
#[derive(Clone, Debug, thiserror::Error)]
#[error("--oidc-{flag}: {cause}")]
pub struct OidcConfigError {
    pub(super) flag: &'static str,
    pub(super) cause: String,
}

impl OidcConfig {
    /// Returns kube-apiserver's defaults for an issuer and a client.
    pub fn new(issuer_url: impl Into<String>, client_id: impl Into<String>) -> Self {
        OidcConfig {
            issuer_url: issuer_url.into(),
            client_id: client_id.into(),
            ca_pem: None,
            username_claim: "sub".to_owned(),
            username_prefix: String::new(),
            groups_claim: String::new(),
            groups_prefix: String::new(),
            required_claims: BTreeMap::new(),
            signing_algs: vec!["RS256".to_owned()],
        }
    }

    pub(super) fn validate(&self) -> Result<(), OidcConfigError> {
        const RESERVED: &str = "must not start with system: or kubeadm: or invited:, which are reserved";
        let is_https = self.issuer_url.parse::<Uri>().is_ok_and(|uri| {
            uri.scheme_str() == Some("https") && uri.authority().is_some_and(|host| !host.as_str().contains('@'))
        });
        let checks = [
            (is_https, "issuer-url", "must be an https:// URL without a user name or password"),
            (!self.issuer_url.contains(['?', '#']), "issuer-url", "must not contain a query or a fragment"),
            (!self.client_id.is_empty(), "client-id", "must not be empty"),
            (!self.username_claim.is_empty(), "username-claim", "must not be empty"),
            (!is_reserved(&self.username_prefix), "username-prefix", RESERVED),
            (!is_reserved(&self.groups_prefix), "groups-prefix", RESERVED),
            (!self.signing_algs.is_empty(), "signing-algs", "must name at least one algorithm"),
        ];
        let failed = checks.into_iter().find(|(is_valid, ..)| !is_valid);
        failed.map_or(Ok(()), |(_, flag, cause)| Err(OidcConfigError { flag, cause: cause.to_owned() }))
    }

    /// Parses the algorithms. A symmetric one would let anyone sign tokens with the issuer's public key.
    pub(super) fn algorithms(&self) -> Result<Vec<Algorithm>, OidcConfigError> {
        let is_supported = |it: &Algorithm| matches!(it.family(), AlgorithmFamily::Rsa | AlgorithmFamily::Ec);
        let parse = |name: &String| {
            name.parse().ok().filter(is_supported).ok_or_else(|| OidcConfigError {
                flag: "signing-algs",
                cause: format!("{name:?} is not one of RS256, RS384, RS512, PS256, PS384, PS512, ES256 and ES384"),
            })
        };
        self.signing_algs.iter().map(parse).collect()
    }

    /// Returns the user name for a value of the user name claim.
    pub(super) fn username(&self, value: &str) -> String {
        match self.username_prefix.as_str() {
            "-" => value.to_owned(),
            "" if self.username_claim != "email" => format!("{}#{value}", self.issuer_url),
            prefix => format!("{prefix}{value}"),
        }
    }
}
