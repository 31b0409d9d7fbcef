//! Parses untrusted kubeconfigs. Only an inline server address, CA bundle and credential are used.
//!
//! # Guarantees
//! - No command is run and no file is read: `exec`, `auth-provider`, `certificate-authority`, `client-certificate`,
//!   `client-key` and `tokenFile` are rejected. Proxies, including the environment's, and impersonation are never used.
//! - The server is always verified: `https` with an explicit CA, and never `insecure-skip-tls-verify`.
//! - Responses are limited in size. The caller should shorten the default timeout.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allotment_framework::client::{ClientConfig, ConfigError, Entry, Kubeconfig};
use tokio::time::timeout;

use super::Endpoint;
use crate::error::{KubeconfigFault, MAX_KUBECONFIG_BYTES};

/// Maximum response size, far above one page of RBAC objects.
const MAX_RESPONSE_BYTES: usize = 64 * 1024 * 1024;
/// Timeout for trying a new token. A slow cluster should not delay the access for long.
const TOKEN_CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// A validated kubeconfig from an untrusted source.
pub(crate) struct UntrustedKubeconfig {
    /// `https://HOST:PORT[/PATH]`, no trailing slash.
    pub(crate) server: String,
    /// The CA bundle, as PEM.
    pub(crate) certificate_authority: String,
    /// The TLS server name, if it differs from the URL's host.
    pub(crate) tls_server_name: Option<String>,
    config: ClientConfig,
}

impl fmt::Debug for UntrustedKubeconfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("UntrustedKubeconfig").field("server", &self.server).finish_non_exhaustive()
    }
}

/// The alternative to a plugin, whose own tokens expire too soon to be copied.
const LASTING_TOKEN: &str = "token of a ServiceAccount (see docs/reference/providers.md#import-with-a-serviceaccount)";
/// Forbidden fields, each with its supported alternative.
const FORBIDDEN_CLUSTER_FIELDS: [(&str, &str); 3] = [
    ("certificate-authority", "certificate-authority-data"),
    ("proxy-url", "address of the server itself"),
    ("insecure-skip-tls-verify", "certificate-authority-data"),
];
const FORBIDDEN_USER_FIELDS: [(&str, &str); 11] = [
    ("exec", LASTING_TOKEN),
    ("auth-provider", LASTING_TOKEN),
    ("tokenFile", "token"),
    ("client-certificate", "client-certificate-data"),
    ("client-key", "client-key-data"),
    ("username", "token"),
    ("password", "token"),
    ("as", "credential of the identity itself"),
    ("as-uid", "credential of the identity itself"),
    ("as-groups", "credential of the identity itself"),
    ("as-user-extra", "credential of the identity itself"),
];

/// Returns a client for an untrusted kubeconfig.
///
/// # Errors
/// Fails if the kubeconfig is malformed or not self-contained.
pub fn untrusted_client(text: &str) -> Result<kube::Client, KubeconfigFault> {
    // The limit is for one response. A stream of logs or a watch would reach it eventually.
    UntrustedKubeconfig::read(text)?.config.with_max_response_bytes(usize::MAX).client().map_err(fault)
}

impl UntrustedKubeconfig {
    /// Parses the current context of a YAML or JSON kubeconfig.
    ///
    /// # Errors
    /// Fails if the kubeconfig is malformed or not self-contained.
    pub(crate) fn read(text: &str) -> Result<Self, KubeconfigFault> {
        if text.len() > MAX_KUBECONFIG_BYTES {
            return Err(KubeconfigFault::TooLong);
        }
        let kubeconfig = Kubeconfig::parse(text.as_bytes()).map_err(fault)?;
        let context = kubeconfig.context(None).map_err(fault)?;
        let cluster = &context.cluster;
        let user = &context.user;
        reject_fields(cluster, &FORBIDDEN_CLUSTER_FIELDS)?;
        reject_fields(user, &FORBIDDEN_USER_FIELDS)?;
        let server = cluster.text("server").map_err(fault)?.unwrap_or_default().trim_end_matches('/').to_owned();
        if server.strip_prefix("https://").is_none_or(|rest| rest.contains(['@', '?', '#', ' ', '\t', '\r', '\n'])) {
            return Err(invalid("has no clusters[].cluster.server of the form https://HOST[:PORT][/PATH]"));
        }
        let has_token = user.text("token").map_err(fault)?.is_some_and(|token| !token.trim().is_empty());
        if !(has_token || user.is_set("client-certificate-data") && user.is_set("client-key-data")) {
            return Err(invalid("has neither a token nor client-certificate-data with client-key-data"));
        }
        // The server is untrusted, so an endless response must not exhaust memory.
        let config = ClientConfig::without_proxy(&context).map_err(fault)?.with_max_response_bytes(MAX_RESPONSE_BYTES);
        let authority = cluster.data("certificate-authority-data").map_err(fault)?;
        let authority = authority.ok_or_else(|| invalid("has no clusters[].cluster.certificate-authority-data"))?;
        let certificates = config.certificate_authority().map_err(fault)?.unwrap_or_default();
        // Users receive the bundle, so it must hold no key. Otherwise its text is kept, because Secrets record a digest.
        let original = String::from_utf8(authority).ok().filter(|pem| !pem.contains("PRIVATE KEY"));
        let tls_server_name = config.tls_server_name().map(str::to_owned);
        Ok(UntrustedKubeconfig {
            server,
            certificate_authority: original.unwrap_or(certificates),
            tls_server_name,
            config,
        })
    }

    /// Builds a client that uses no proxy.
    ///
    /// # Errors
    /// Fails if the certificate and key do not match.
    pub(crate) fn client(&self) -> Result<kube::Client, KubeconfigFault> {
        self.client_with_rejection_flag(Arc::default())
    }

    /// Builds a client like [`Self::client`] that also sets `rejected` when the server returns 401.
    pub(crate) fn client_with_rejection_flag(
        &self,
        rejected: Arc<AtomicBool>,
    ) -> Result<kube::Client, KubeconfigFault> {
        let observe = move |response: &http::response::Parts| {
            if response.status == http::StatusCode::UNAUTHORIZED {
                rejected.store(true, Ordering::Relaxed);
            }
        };
        self.config.client_with_observer(observe).map_err(fault)
    }

    /// Returns the server's endpoint.
    pub(crate) fn endpoint(&self) -> Endpoint {
        Endpoint {
            server: self.server.clone(),
            certificate_authority: self.certificate_authority.clone(),
            tls_server_name: self.tls_server_name.clone(),
        }
    }
}

fn invalid(what: impl Into<String>) -> KubeconfigFault {
    KubeconfigFault::Wrong { what: what.into() }
}

/// Converts an error of the loader, and drops the parts that quote the kubeconfig.
fn fault(error: ConfigError) -> KubeconfigFault {
    match error {
        ConfigError::File { .. } | ConfigError::Syntax(_) => KubeconfigFault::Unreadable,
        ConfigError::NoContexts | ConfigError::NoCurrentContext(_) => invalid("has no current-context"),
        ConfigError::UnknownContext { .. } => invalid("lacks the entry in contexts that its current context names"),
        ConfigError::Invalid(what) => invalid(what),
    }
}

fn reject_fields(entry: &Entry<'_>, fields: &[(&str, &'static str)]) -> Result<(), KubeconfigFault> {
    match fields.iter().find(|(field, _)| entry.is_set(field)) {
        Some((field, instead)) => Err(KubeconfigFault::NotInline { member: entry.field_path(field), instead }),
        None => Ok(()),
    }
}

impl Endpoint {
    /// Returns whether the endpoint rejects a token. A proxy with its own authentication, such as Rancher's, does not
    /// know the tokens of the cluster behind it. Any other failure says nothing about the token.
    pub(crate) async fn rejects_token(&self, token: &str) -> bool {
        let Endpoint { server, certificate_authority, tls_server_name } = self;
        let config = ClientConfig::with_token(server, certificate_authority, tls_server_name.clone(), token);
        let Ok(client) = config.and_then(|config| config.with_max_response_bytes(MAX_RESPONSE_BYTES).client()) else {
            return false;
        };
        let Ok(Err(kube::Error::Api(status))) = timeout(TOKEN_CHECK_TIMEOUT, client.list_core_api_versions()).await
        else {
            return false;
        };
        status.code == 401 || (status.code == 403 && denies_anonymous_user(&status.message))
    }
}

/// Returns whether the message of a 403 names the user or group that Kubernetes gives to an unauthenticated request.
fn denies_anonymous_user(message: &str) -> bool {
    message.contains("system:anonymous") || message.contains("system:unauthenticated")
}

#[cfg(test)]
mod tests {
    use allotment_pki::{CertificateAuthority, KeySource, RandomKeys};
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use serde_json::{Value, json};

    use super::*;

    fn authority() -> String {
        let key = RandomKeys.generate().expect("a key");
        let authority = CertificateAuthority::new("test", key, 1_800_000_000, 3600).expect("valid CA");
        STANDARD.encode(authority.certificate().to_pem())
    }

    fn kubeconfig(cluster: &Value, user: &Value) -> String {
        let mut merged = json!({"server": "https://127.0.0.1:6443/x/", "certificate-authority-data": authority()});
        for (key, value) in cluster.as_object().expect("a JSON object") {
            merged[key] = value.clone();
        }
        json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
            "clusters": [{"name": "k", "cluster": merged}], "users": [{"name": "u", "user": user}]})
        .to_string()
    }

    #[test]
    fn recognizes_the_denial_of_an_anonymous_user() {
        assert!(denies_anonymous_user(r#"forbidden: User "system:anonymous" cannot get path "/api""#));
        assert!(denies_anonymous_user(r#"forbidden: User "system:unauthenticated" cannot get path "/api""#));
        assert!(!denies_anonymous_user(r#"forbidden: User "system:serviceaccount:a:b" cannot get path "/api""#));
    }

    #[test]
    fn parses_inline_credentials() {
        let read =
            UntrustedKubeconfig::read(&kubeconfig(&json!({}), &json!({"token": "t"}))).expect("valid kubeconfig");
        assert_eq!(read.server, "https://127.0.0.1:6443/x");
        assert!(!format!("{read:?}").contains("token"));
    }

    #[test]
    fn ignores_unused_entries_and_drops_a_key_from_the_bundle() {
        let ca = CertificateAuthority::new("test", RandomKeys.generate().unwrap(), 1_800_000_000, 3600).unwrap();
        let bundle = STANDARD.encode(format!("{}{}", ca.certificate().to_pem(), *ca.pair().key_pem()));
        let wrapped = format!("{}\n{}\n", &bundle[..76], &bundle[76..]);
        let text = kubeconfig(&json!({"certificate-authority-data": wrapped}), &json!({"token": "t", "exec": null}));
        let mut document: Value = serde_json::from_str(&text).unwrap();
        document["users"].as_array_mut().unwrap().push(json!({"name": "x", "user": {"exec": {"command": "x"}}}));
        let read = UntrustedKubeconfig::read(&document.to_string()).unwrap();
        assert_eq!(read.certificate_authority, ca.certificate().to_pem());
    }

    #[tokio::test]
    async fn builds_a_client() {
        // A token read from a file can end with a newline.
        for token in ["t", "a.b-c_d~e+f/g==", "t\n"] {
            let read =
                UntrustedKubeconfig::read(&kubeconfig(&json!({}), &json!({"token": token}))).expect("valid kubeconfig");
            read.client().expect("a client");
        }
    }

    #[test]
    fn rejects_unsafe_and_malformed_kubeconfigs() {
        let none = json!({});
        let token = json!({"token": "t"});
        let with = |field: &str, value: Value| {
            let mut user = token.clone();
            user[field] = value;
            user
        };
        for (cluster, user, expected) in [
            (none.clone(), with("exec", json!({"command": "sh"})), "users[].user.exec"),
            (none.clone(), with("auth-provider", json!({"name": "x"})), "auth-provider"),
            (none.clone(), with("tokenFile", json!("/etc/shadow")), "tokenFile"),
            (none.clone(), with("client-certificate", json!("/c")), "client-certificate-data"),
            (none.clone(), with("client-key", json!("/c")), "client-key-data"),
            (none.clone(), with("as", json!("root")), "users[].user.as"),
            (none.clone(), with("username", json!("root")), "username"),
            (none.clone(), none.clone(), "neither a token"),
            (none.clone(), json!({"token": "  "}), "neither a token"),
            (none.clone(), json!({"token": "SECRET\nTOKEN"}), "users[].user.token with"),
            (none.clone(), json!({"token": "a\rb"}), "users[].user.token with"),
            (none.clone(), json!({"token": "a\u{0}b"}), "users[].user.token with"),
            (none.clone(), json!({"token": "a b"}), "users[].user.token with"),
            (none.clone(), json!({"token": "\u{e9}"}), "users[].user.token with"),
            (none.clone(), json!({"client-certificate-data": "YQ=="}), "neither a token"),
            (none.clone(), json!({"client-certificate-data": "%", "client-key-data": "YQ=="}), "base64"),
            (json!({"certificate-authority": "/c"}), token.clone(), "certificate-authority-data"),
            (json!({"proxy-url": "http://p"}), token.clone(), "proxy-url"),
            (json!({"insecure-skip-tls-verify": true}), token.clone(), "insecure-skip-tls-verify"),
            (json!({"certificate-authority-data": ""}), token.clone(), "certificate-authority-data"),
            (json!({"certificate-authority-data": "YQ=="}), token.clone(), "no certificate"),
            (json!({"server": "http://127.0.0.1"}), token.clone(), "https://HOST"),
            (json!({"server": "https://u:p@127.0.0.1"}), token.clone(), "https://HOST"),
            (json!({"server": "https://"}), token.clone(), "https://HOST"),
        ] {
            let fault = UntrustedKubeconfig::read(&kubeconfig(&cluster, &user)).expect_err(expected);
            assert!(fault.to_string().contains(expected), "{cluster} {user}: {fault}");
            assert!(!fault.to_string().contains("SECRET"), "{fault}");
        }
        for text in ["", "a: [", "current-context: x", "- a", &"x".repeat(MAX_KUBECONFIG_BYTES + 1)] {
            assert!(UntrustedKubeconfig::read(text).is_err());
        }
        let off = kubeconfig(&json!({"insecure-skip-tls-verify": false}), &token);
        UntrustedKubeconfig::read(&off).expect("a disabled option is accepted");
    }
}
