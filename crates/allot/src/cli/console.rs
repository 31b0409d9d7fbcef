//! Arguments of `allot console`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use allotment_client::login::IssuerOptions;
use allotment_console::shared::Options;
use allotment_system::duration;
use clap::Args;

use super::{address, limits, namespace, url};

/// Tokens stay in memory for the whole session, so it must end within a few days.
const MAX_SESSION_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// `allot console`
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  allot console
  allot console --listen 127.0.0.1:8001 -n team-a -n team-b

Prints a URL and serves the console until you press Ctrl-C. The console acts with your kubeconfig, so keep the token \
in the URL private.

With --oidc-issuer-url, it serves many users behind an HTTPS proxy, and acts with the token of each. See \
docs/operations/shared-console.md.")]
pub(crate) struct Console {
    /// Address to listen on. Port 0 picks a free port
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:0", value_parser = address)]
    pub(crate) listen: SocketAddr,
    /// Namespace to show if you cannot list all namespaces (repeatable), in addition to that of the kubeconfig context
    #[arg(short, long = "namespace", value_name = "NAMESPACE", value_parser = namespace)]
    pub(crate) namespaces: Vec<String>,
    /// The --url of `allot controllers`. The console lists Pods only at this URL and at the platform's
    #[arg(long, value_name = "URL", value_parser = url)]
    pub(crate) clusters_url: Option<String>,
    #[command(flatten)]
    shared: SharedFlags,
}

/// The flags of a console for many users.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Shared console")]
struct SharedFlags {
    /// Let users sign in at this OpenID Connect issuer, which the API server must trust
    #[arg(long, value_name = "URL", requires_all = ["oidc_client_id", "url", "server"])]
    oidc_issuer_url: Option<String>,
    /// Client ID at the issuer. The API server must accept it as an audience
    #[arg(long, value_name = "ID", requires = "oidc_issuer_url")]
    oidc_client_id: Option<String>,
    /// File with the client's secret, unless the client is public
    #[arg(long, value_name = "FILE", requires = "oidc_issuer_url")]
    oidc_client_secret_file: Option<PathBuf>,
    /// CAs that verify the issuer [default: the host's CAs]
    #[arg(long, value_name = "FILE", requires = "oidc_issuer_url")]
    oidc_ca_file: Option<PathBuf>,
    /// Scopes to request in addition to `openid`, separated by commas
    #[arg(long, value_name = "SCOPES", requires = "oidc_issuer_url", value_delimiter = ',', default_value = "email")]
    oidc_scopes: Vec<String>,
    /// URL at which browsers reach the console. Register URL/auth/callback at the issuer
    #[arg(long, value_name = "URL", requires = "oidc_issuer_url", value_parser = url)]
    url: Option<String>,
    /// URL of the platform's API server
    #[arg(long, value_name = "URL", requires = "oidc_issuer_url", value_parser = url)]
    server: Option<String>,
    /// CAs that verify the API server [default: the host's CAs]
    #[arg(long, value_name = "FILE", requires = "oidc_issuer_url")]
    certificate_authority: Option<PathBuf>,
    /// Time after which a user must sign in again, at most 7d
    #[arg(long, value_name = "DURATION", requires = "oidc_issuer_url", default_value = "12h", value_parser = lifetime)]
    session_lifetime: Duration,
    /// Total size of the objects that the console caches for all users
    #[arg(long, value_name = "SIZE", requires = "oidc_issuer_url", default_value = "512Mi")]
    #[arg(value_parser = limits::size)]
    cache_max_bytes: u64,
}

impl Console {
    /// Returns the settings of a shared console, if the flags ask for one.
    pub(crate) fn shared_options(&self) -> Option<Options> {
        let flags = self.shared.clone();
        Some(Options {
            listen: self.listen,
            url: flags.url?,
            server: flags.server?,
            clusters_url: self.clusters_url.clone(),
            certificate_authority: flags.certificate_authority,
            issuer: IssuerOptions {
                url: flags.oidc_issuer_url?,
                client_id: flags.oidc_client_id?,
                client_secret_file: flags.oidc_client_secret_file,
                ca_file: flags.oidc_ca_file,
                scopes: flags.oidc_scopes,
            },
            namespaces: self.namespaces.clone(),
            session_lifetime: flags.session_lifetime,
            cache_max_bytes: usize::try_from(flags.cache_max_bytes).unwrap_or(usize::MAX),
        })
    }
}

fn lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = duration::parse(text)?;
    let is_valid = (Duration::from_secs(1)..=MAX_SESSION_LIFETIME).contains(&lifetime);
    is_valid.then_some(lifetime).ok_or_else(|| "must be between 1s and 7d".to_owned())
}
