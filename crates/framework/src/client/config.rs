//! The settings of a client, from a kubeconfig's context or from a Pod's ServiceAccount.

use std::path::{Path, PathBuf};

use allotment_http::{Proxy, is_https};
use allotment_pki::Zeroizing;
use http::Uri;
use kube::config::AuthInfo;
use serde_json::{Map, Value};

use super::error::{ConfigError, invalid};
use super::exec::Plugin;
use super::kubeconfig::{Context, Entry};

/// The directory in which the kubelet mounts a Pod's ServiceAccount.
/// The directory with the credentials of a Pod.
pub const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The fields of a user that kube's own layers turn into headers.
const HEADER_FIELDS: [&str; 7] =
    ["username", "password", "auth-provider", "as", "as-uid", "as-groups", "as-user-extra"];

/// The address, trust and credentials for one API server.
#[derive(Clone)]
pub struct ClientConfig {
    pub(super) server: Uri,
    pub(super) namespace: String,
    /// The CA bundle. `None` uses the system's trust store.
    pub(super) authority: Option<Source>,
    pub(super) tls_server_name: Option<String>,
    pub(super) is_insecure: bool,
    pub(super) proxy: Option<Proxy>,
    pub(super) credentials: Credentials,
    pub(super) retry: Retry,
    pub(super) max_response_bytes: usize,
}

/// The requests that a client repeats after the response 429 Too Many Requests. No other failure is retried, because
/// the server may have acted on the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// Only reads. A controller decides again before it repeats a write, and may no longer be the leader by then.
    Reads,
    /// All requests, for commands that would otherwise fail.
    ReadsAndWrites,
}

#[derive(Clone, Default)]
pub(super) struct Credentials {
    pub(super) token: Option<Zeroizing<String>>,
    /// A file whose token takes precedence over `token`.
    pub(super) token_file: Option<PathBuf>,
    /// The client certificate and its key.
    pub(super) identity: Option<(Source, Source)>,
    pub(super) plugin: Option<Plugin>,
    /// The values of [`HEADER_FIELDS`].
    pub(super) headers: AuthInfo,
}

/// PEM data, or the file that holds it.
#[derive(Clone)]
pub(super) enum Source {
    Inline(Zeroizing<Vec<u8>>),
    File(PathBuf),
}

impl ClientConfig {
    /// Interprets a context. It reads no file and runs no program. The environment's proxy variables apply.
    ///
    /// # Errors
    /// Fails if a field of the context's cluster or user is malformed.
    pub fn new(context: &Context<'_>) -> Result<Self, ConfigError> {
        let mut config = ClientConfig::without_proxy(context)?;
        config.proxy = match context.cluster.text("proxy-url")? {
            Some(url) => Some(Proxy::parse(url).ok_or_else(|| {
                context.cluster.malformed("proxy-url", "is not an http://, https:// or socks5:// URL")
            })?),
            None => Proxy::from_environment(&config.server).map_err(|_| {
                let name = if is_https(&config.server) { "HTTPS_PROXY" } else { "HTTP_PROXY" };
                invalid(format!("needs the proxy in {name}, which is not an http, https or socks5 URL"))
            })?,
        };
        Ok(config)
    }

    /// Interprets a context like [`ClientConfig::new`], but always connects directly.
    pub fn without_proxy(context: &Context<'_>) -> Result<Self, ConfigError> {
        let cluster = &context.cluster;
        let server = parse_server(cluster.text("server")?.unwrap_or_default())?;
        // Like kubectl, never send credentials over plain HTTP.
        let credentials = if is_https(&server) { Credentials::new(context)? } else { Credentials::default() };
        Ok(ClientConfig {
            namespace: context.namespace.unwrap_or("default").to_owned(),
            authority: Source::new(cluster, "certificate-authority")?,
            tls_server_name: cluster.text("tls-server-name")?.map(str::to_owned),
            is_insecure: cluster.flag("insecure-skip-tls-verify")?,
            credentials,
            ..ClientConfig::anonymous(server)
        })
    }

    /// Returns the configuration of the Pod's ServiceAccount, or `None` outside a Pod.
    ///
    /// # Errors
    /// Fails if the environment has a malformed address.
    pub fn in_cluster() -> Result<Option<Self>, ConfigError> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let (Some(host), Some(port)) = (variable("KUBERNETES_SERVICE_HOST"), variable("KUBERNETES_SERVICE_PORT"))
        else {
            return Ok(None);
        };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let server = parse_server(&format!("https://{host}:{port}"))?;
        let dir = Path::new(SERVICE_ACCOUNT_DIR);
        let namespace = std::fs::read_to_string(dir.join("namespace"));
        Ok(Some(ClientConfig {
            namespace: namespace.as_deref().map_or("default", str::trim).to_owned(),
            authority: Some(Source::File(dir.join("ca.crt"))),
            credentials: Credentials { token_file: Some(dir.join("token")), ..Credentials::default() },
            ..ClientConfig::anonymous(server)
        }))
    }

    /// Returns the configuration for a direct connection with a bearer token.
    pub fn with_token(
        server: &str,
        authority: &str,
        tls_server_name: Option<String>,
        token: &str,
    ) -> Result<Self, ConfigError> {
        Ok(ClientConfig {
            authority: Some(Source::Inline(authority.as_bytes().to_vec().into())),
            tls_server_name,
            credentials: Credentials { token: Some(token.to_owned().into()), ..Credentials::default() },
            ..ClientConfig::anonymous(parse_server(server)?)
        })
    }

    fn anonymous(server: Uri) -> Self {
        ClientConfig {
            server,
            namespace: "default".to_owned(),
            authority: None,
            tls_server_name: None,
            is_insecure: false,
            proxy: None,
            credentials: Credentials::default(),
            retry: Retry::Reads,
            max_response_bytes: usize::MAX,
        }
    }

    /// Keeps the credentials and the proxy, and addresses another server. `authority` has its CAs as PEM.
    ///
    /// # Errors
    /// Fails if the URL is malformed, or would send the credentials without TLS.
    pub fn for_server(self, url: &str, authority: Option<&str>) -> Result<Self, ConfigError> {
        let server = parse_server(url)?;
        if !is_https(&server) {
            return Err(invalid("cannot send its credentials to a server without TLS"));
        }
        // The environment can exempt only one of the two servers from its proxy.
        let has_own_proxy = self.proxy.is_some() && matches!(Proxy::from_environment(&self.server), Ok(None));
        let proxy = if has_own_proxy { self.proxy } else { Proxy::from_environment(&server).ok().flatten() };
        let authority = authority.map(|pem| Source::Inline(pem.as_bytes().to_vec().into()));
        Ok(ClientConfig { server, authority, tls_server_name: None, is_insecure: false, proxy, ..self })
    }

    /// Connects to `address` in place of the server, whose name the certificate must still have.
    ///
    /// # Errors
    /// Fails if the address cannot be part of a URL.
    pub fn through(self, address: std::net::SocketAddr) -> Result<Self, ConfigError> {
        let tls_server_name = self.server.host().map(str::to_owned);
        Ok(ClientConfig { server: parse_server(&format!("https://{address}"))?, tls_server_name, proxy: None, ..self })
    }

    /// Sets which throttled requests are repeated. The default is [`Retry::Reads`].
    #[must_use]
    pub fn with_retry(self, retry: Retry) -> Self {
        ClientConfig { retry, ..self }
    }

    /// Limits the size of each response.
    #[must_use]
    pub fn with_max_response_bytes(self, max_response_bytes: usize) -> Self {
        ClientConfig { max_response_bytes, ..self }
    }

    /// Returns the server's URL without a trailing slash.
    pub fn server(&self) -> String {
        self.server.to_string().trim_end_matches('/').to_owned()
    }

    /// Returns the default namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns the name that the server's certificate must have, if it differs from the URL's host.
    pub fn tls_server_name(&self) -> Option<&str> {
        self.tls_server_name.as_deref()
    }

    /// Returns the certificates of the CA bundle as PEM, without anything else that its file contains.
    ///
    /// # Errors
    /// Fails if the bundle is unreadable or has no certificate.
    pub fn certificate_authority(&self) -> Result<Option<String>, ConfigError> {
        self.authority.as_ref().map(|source| super::tls::certificates_only(&source.read()?)).transpose()
    }
}

impl Credentials {
    fn new(context: &Context<'_>) -> Result<Self, ConfigError> {
        let user = &context.user;
        let token = user.text("token")?.map(str::trim).filter(|token| !token.is_empty());
        if token.is_some_and(|token| !is_token(token)) {
            return Err(invalid("has a users[].user.token with whitespace, control or non-ASCII characters"));
        }
        let identity = match Source::new(user, "client-certificate")? {
            Some(certificate) => {
                let key = Source::new(user, "client-key")?;
                Some((certificate, key.ok_or_else(|| invalid("has a client certificate but no client-key-data"))?))
            }
            None => None,
        };
        let token_file = user.path("tokenFile")?;
        let is_static = token.is_some() || token_file.is_some() || identity.is_some() || user.is_set("username");
        // Like kubectl, prefer a static credential to the plugin.
        let plugin = user.exec().filter(|_| !is_static).map(|exec| Plugin::new(&exec, &context.cluster)).transpose()?;
        let token = token.map(|token| token.to_owned().into());
        Ok(Credentials { token, token_file, identity, plugin, headers: header_fields(user)? })
    }
}

impl Source {
    /// Returns `FIELD-data`, or else the file that `FIELD` names.
    pub(super) fn new(entry: &Entry<'_>, field: &str) -> Result<Option<Self>, ConfigError> {
        Ok(match entry.data(&format!("{field}-data"))? {
            Some(data) => Some(Source::Inline(data.into())),
            None => entry.path(field)?.map(Source::File),
        })
    }

    pub(super) fn read(&self) -> Result<Zeroizing<Vec<u8>>, ConfigError> {
        match self {
            Source::Inline(data) => Ok(data.clone()),
            Source::File(path) => read_file(path),
        }
    }

    pub(super) fn is_file(&self) -> bool {
        matches!(self, Source::File(_))
    }
}

pub(super) fn read_file(path: &Path) -> Result<Zeroizing<Vec<u8>>, ConfigError> {
    let unreadable = |error| invalid(format!("needs the file {}, which cannot be read: {error}", path.display()));
    allotment_pki::input::read_file(path).map(Zeroizing::new).map_err(unreadable)
}

/// Returns whether the text can be a bearer token in a header (RFC 6750).
pub(super) fn is_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn parse_server(text: &str) -> Result<Uri, ConfigError> {
    let url = text.trim().split(['?', '#']).next().unwrap_or_default().trim_end_matches('/').parse::<Uri>().ok();
    url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")) && url.host().is_some_and(|it| !it.is_empty()))
        .ok_or_else(|| invalid("has no clusters[].cluster.server of the form https://HOST[:PORT][/PATH]"))
}

fn header_fields(user: &Entry<'_>) -> Result<AuthInfo, ConfigError> {
    let mut fields = Map::new();
    for field in HEADER_FIELDS.into_iter().filter(|field| user.is_set(field)) {
        let mut value = user.value(field).clone();
        if let Some(provider) = value.as_object_mut() {
            provider.retain(|_, value| !value.is_null());
        }
        fields.insert(field.to_owned(), value);
        // Decode after each field, to name the malformed one without serde's message, which quotes the value.
        serde_json::from_value::<AuthInfo>(Value::Object(fields.clone()))
            .map_err(|_| user.malformed(field, "is malformed"))?;
    }
    Ok(serde_json::from_value(Value::Object(fields)).unwrap_or_default())
}
