//! The flags of OIDC login, which are those of kube-apiserver.

use std::path::PathBuf;
use std::sync::Arc;

use allotment_api::tenancy::login::{Endpoint, LoginInfo, LoginIssuer};
use allotment_apiserver::auth::{OidcAuthenticator, OidcConfig};
use allotment_client::connection::{Target, external_endpoint};
use allotment_client::login::read_flag_file;
use allotment_pki::input::{read_file, read_text};
use allotment_system::exit::{Code, Failure};
use anyhow::{Context as _, ensure};
use clap::Args;

/// OIDC settings shared by `allot up` and `allot apiserver`.
#[derive(Clone, Debug, Args)]
pub(crate) struct OidcFlags {
    /// Accept the ID tokens of this OpenID Connect issuer. Must use https
    #[arg(long, value_name = "URL", requires = "oidc_client_id")]
    oidc_issuer_url: Option<String>,
    /// Accept the ID tokens of the issuers in this AuthenticationConfiguration. People sign in at the first one
    #[arg(long, value_name = "FILE", conflicts_with = "oidc_issuer_url")]
    authentication_config: Option<PathBuf>,
    /// Client ID that tokens must be issued for
    #[arg(long, value_name = "ID", requires = "oidc_issuer_url")]
    oidc_client_id: Option<String>,
    /// CAs that verify the issuer [default: the host's CAs]
    #[arg(long, value_name = "FILE", requires = "oidc_issuer_url")]
    oidc_ca_file: Option<PathBuf>,
    /// Claim to use as the user name [default: sub]
    #[arg(long, value_name = "CLAIM", requires = "oidc_issuer_url")]
    oidc_username_claim: Option<String>,
    /// Prefix of user names, or `-` for none [default: the issuer's URL and `#`, or none for the claim `email`]
    #[arg(long, value_name = "PREFIX", requires = "oidc_issuer_url")]
    oidc_username_prefix: Option<String>,
    /// Claim to use as the user's groups
    #[arg(long, value_name = "CLAIM", requires = "oidc_issuer_url")]
    oidc_groups_claim: Option<String>,
    /// Prefix of group names
    #[arg(long, value_name = "PREFIX", requires = "oidc_issuer_url")]
    oidc_groups_prefix: Option<String>,
    /// Claim that tokens must have with this value. Repeatable
    #[arg(long, value_name = "CLAIM=VALUE", requires = "oidc_issuer_url", value_parser = claim)]
    oidc_required_claim: Vec<(String, String)>,
    /// Accepted signing algorithms [default: RS256]
    #[arg(long, value_name = "ALGORITHMS", requires = "oidc_issuer_url", value_delimiter = ',')]
    oidc_signing_algs: Vec<String>,
}

/// The settings of `allot up` for sign-in.
#[derive(Clone, Debug, Args)]
pub(crate) struct EmbeddedLoginFlags {
    #[command(flatten)]
    pub(crate) oidc: OidcFlags,
    #[command(flatten)]
    secret: SecretFlag,
}

#[derive(Clone, Debug, Args)]
struct SecretFlag {
    /// Client secret that `allot login` sends, as Google demands. Everybody who can reach the platform can read it
    #[arg(long, value_name = "FILE")]
    oidc_public_client_secret_file: Option<PathBuf>,
}

/// What `allot login` needs to know in external mode, in which the API server authenticates users.
#[derive(Clone, Debug, Args)]
pub(crate) struct ExternalLoginFlags {
    /// URL at which users reach the API server [default: that of the controllers' kubeconfig]
    #[arg(long, value_name = "URL", value_parser = super::url)]
    platform_url: Option<String>,
    /// CAs that verify --platform-url [default: those that the controllers use]
    #[arg(long, value_name = "FILE", requires = "platform_url")]
    platform_ca_file: Option<PathBuf>,
    /// OpenID Connect issuer that the API server trusts, at which `allot login` signs in
    #[arg(long, value_name = "URL", requires = "oidc_client_id")]
    oidc_issuer_url: Option<String>,
    /// Client ID that the API server expects in tokens
    #[arg(long, value_name = "ID", requires = "oidc_issuer_url")]
    oidc_client_id: Option<String>,
    /// CAs that verify the issuer [default: each user's own]
    #[arg(long, value_name = "FILE", requires = "oidc_issuer_url")]
    oidc_ca_file: Option<PathBuf>,
    #[command(flatten)]
    secret: SecretFlag,
}

impl SecretFlag {
    fn read(&self, has_issuer: bool) -> anyhow::Result<Option<String>> {
        const FLAG: &str = "--oidc-public-client-secret-file";
        let Some(path) = &self.oidc_public_client_secret_file else { return Ok(None) };
        ensure!(has_issuer, "{FLAG} has no effect without an issuer; add --oidc-issuer-url, or omit it");
        read_flag_file(FLAG, path).map(Some)
    }
}

impl EmbeddedLoginFlags {
    pub(crate) fn public_client_secret(&self) -> anyhow::Result<Option<String>> {
        self.secret.read(self.oidc.oidc_issuer_url.is_some() || self.oidc.authentication_config.is_some())
    }
}

impl ExternalLoginFlags {
    /// `target` selects the controllers' API server.
    pub(crate) fn info(&self, target: &Target) -> anyhow::Result<LoginInfo> {
        let own = external_endpoint(target)?;
        let read = |flag: &str, path: &Option<PathBuf>| {
            let read =
                |path: &PathBuf| read_file(path).with_context(|| format!("{flag}: cannot read {}", path.display()));
            anyhow::Ok(path.as_ref().map(read).transpose()?.map(|pem| allotment_pki::login::certificates_only(&pem)))
        };
        let (ca, issuer_ca) =
            (read("--platform-ca-file", &self.platform_ca_file)?, read("--oidc-ca-file", &self.oidc_ca_file)?);
        let issuer = self.oidc_issuer_url.clone().zip(self.oidc_client_id.clone());
        let client_secret = self.secret.read(issuer.is_some())?;
        Ok(LoginInfo {
            platform: Some(Endpoint { url: self.platform_url.clone().unwrap_or(own.url), ca: ca.or(own.ca) }),
            is_platform_internal: self.platform_url.is_none() && !target.names_kubeconfig(),
            issuer: issuer.map(|(url, client_id)| LoginIssuer {
                endpoint: Endpoint { url, ca: issuer_ca },
                client_id,
                client_secret,
            }),
            ..LoginInfo::default()
        })
    }
}

impl OidcFlags {
    /// Returns the authenticator if the flags name an issuer. Does not contact the issuer.
    pub(crate) fn authenticator(&self) -> Result<Option<Arc<OidcAuthenticator>>, Failure> {
        if let Some(path) = &self.authentication_config {
            let flag = format!("--authentication-config {}", path.display());
            let text = read_text(path).with_context(|| format!("{flag}: cannot read the file"))?;
            let authenticator = OidcAuthenticator::from_configuration(&text);
            return Ok(Some(Arc::new(
                authenticator.map_err(|cause| Failure::new(Code::Usage, format!("{flag}: {cause}")))?,
            )));
        }
        let (Some(issuer), Some(client)) = (&self.oidc_issuer_url, &self.oidc_client_id) else { return Ok(None) };
        let mut config = OidcConfig::new(issuer, client);
        if let Some(path) = &self.oidc_ca_file {
            let pem = read_file(path).with_context(|| format!("--oidc-ca-file: cannot read {}", path.display()))?;
            config.ca_pem = Some(pem);
        }
        if let Some(claim) = &self.oidc_username_claim {
            config.username_claim.clone_from(claim);
        }
        if !self.oidc_signing_algs.is_empty() {
            config.signing_algs.clone_from(&self.oidc_signing_algs);
        }
        config.username_prefix = self.oidc_username_prefix.clone().unwrap_or_default();
        config.groups_claim = self.oidc_groups_claim.clone().unwrap_or_default();
        config.groups_prefix = self.oidc_groups_prefix.clone().unwrap_or_default();
        config.required_claims = self.oidc_required_claim.iter().cloned().collect();
        let authenticator = OidcAuthenticator::new(config).map_err(|error| Failure::new(Code::Usage, error))?;
        Ok(Some(Arc::new(authenticator)))
    }
}

fn claim(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) =
        text.split_once('=').filter(|(name, _)| !name.trim().is_empty()).ok_or("expected CLAIM=VALUE")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}
