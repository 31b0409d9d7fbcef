//! Parses untrusted kubeconfigs. Only an inline server address, CA bundle and credential are used.
//!
//! # Guarantees
//! - No command is run and no file is read: `exec`, `auth-provider`, `certificate-authority`, `client-certificate`,
//!   `client-key` and `tokenFile` are rejected. Proxies, including the environment's, and impersonation are never used.
//! - The server is always verified: `https` with an explicit CA, and never `insecure-skip-tls-verify`.
//! - Responses are limited in size. The caller must add a timeout.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use allotment_machinery::yaml;
use allotment_pki::Certificate;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_body_util::Limited;
use kube::client::ClientBuilder;
use kube::config::AuthInfo;
use serde_json::{Value, json};
use tower::util::MapResponseLayer;

use super::Endpoint;
use crate::error::{KubeconfigFault, MAX_KUBECONFIG_BYTES};

/// Maximum response size, far above one page of RBAC objects.
const MAX_RESPONSE_BYTES: usize = 64 * 1024 * 1024;

/// A validated kubeconfig from an untrusted source.
pub(crate) struct UntrustedKubeconfig {
    /// `https://HOST:PORT[/PATH]`, no trailing slash.
    pub(crate) server: String,
    /// The CA bundle, as PEM.
    pub(crate) certificate_authority: String,
    /// The TLS server name, if it differs from the URL's host.
    pub(crate) tls_server_name: Option<String>,
    ca_certificates: Vec<Certificate>,
    auth: AuthInfo,
}

impl fmt::Debug for UntrustedKubeconfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("UntrustedKubeconfig").field("server", &self.server).finish_non_exhaustive()
    }
}

/// Forbidden fields, each with its supported alternative.
const FORBIDDEN_CLUSTER_FIELDS: [(&str, &str); 3] = [
    ("certificate-authority", "certificate-authority-data"),
    ("proxy-url", "address of the server itself"),
    ("insecure-skip-tls-verify", "certificate-authority-data"),
];
const FORBIDDEN_USER_FIELDS: [(&str, &str); 11] = [
    ("exec", "token"),
    ("auth-provider", "token"),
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

impl UntrustedKubeconfig {
    /// Parses the current context of a YAML or JSON kubeconfig.
    ///
    /// # Errors
    /// Fails if the kubeconfig is malformed or not self-contained.
    pub(crate) fn read(text: &str) -> Result<Self, KubeconfigFault> {
        if text.len() > MAX_KUBECONFIG_BYTES {
            return Err(KubeconfigFault::TooLong);
        }
        let document = yaml::parse(text).map_err(|_| KubeconfigFault::Unreadable)?;
        let document: Value = serde_json::from_slice(&document.to_vec()).map_err(|_| KubeconfigFault::Unreadable)?;
        let context = document["current-context"].as_str().ok_or_else(|| invalid("has no current-context"))?;
        let context = entry(&document, "contexts", "context", context)?;
        let name = |field: &str| {
            context[field].as_str().ok_or_else(|| invalid(format!("names no {field} in its current context")))
        };
        let cluster = entry(&document, "clusters", "cluster", name("cluster")?)?;
        let user = entry(&document, "users", "user", name("user")?)?;
        reject_fields(cluster, "clusters[].cluster", &FORBIDDEN_CLUSTER_FIELDS)?;
        reject_fields(user, "users[].user", &FORBIDDEN_USER_FIELDS)?;
        let server = cluster["server"].as_str().unwrap_or_default().trim_end_matches('/').to_owned();
        let plain =
            server.strip_prefix("https://").is_some_and(|rest| !rest.is_empty() && !rest.contains(['@', '?', '#']));
        if !plain || server.parse::<http::Uri>().is_err() {
            return Err(invalid("has no clusters[].cluster.server of the form https://HOST[:PORT][/PATH]"));
        }
        let certificate_authority = decoded(cluster, "certificate-authority-data")?
            .ok_or_else(|| invalid("has no clusters[].cluster.certificate-authority-data"))?;
        let ca_certificates = Certificate::all_from_pem(&certificate_authority).unwrap_or_default();
        if ca_certificates.is_empty() {
            return Err(invalid("has no certificate in clusters[].cluster.certificate-authority-data"));
        }
        let tls_server_name = cluster["tls-server-name"].as_str().filter(|name| !name.is_empty()).map(str::to_owned);
        Ok(UntrustedKubeconfig { server, certificate_authority, tls_server_name, ca_certificates, auth: auth(user)? })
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
        let url = self.server.parse().map_err(|_| invalid("has no usable server"))?;
        let mut config = kube::Config::new(url);
        config.root_cert = Some(self.ca_certificates.iter().map(|authority| authority.der().to_vec()).collect());
        config.tls_server_name = self.tls_server_name.clone();
        config.auth_info = self.auth.clone();
        config.proxy_url = None;
        let builder = ClientBuilder::try_from(config).map_err(|_| KubeconfigFault::NoClient)?;
        let bounded = MapResponseLayer::new(move |response: http::Response<_>| {
            if response.status() == http::StatusCode::UNAUTHORIZED {
                rejected.store(true, Ordering::Relaxed);
            }
            // The server is untrusted, so an endless response must not exhaust memory.
            response.map(|body| Limited::new(body, MAX_RESPONSE_BYTES))
        });
        Ok(builder.with_layer(&bounded).build())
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

/// Returns `field` of the named entry in `clusters`, `users` or `contexts`.
fn entry<'a>(document: &'a Value, list: &str, field: &str, name: &str) -> Result<&'a Value, KubeconfigFault> {
    let entries = document[list].as_array().into_iter().flatten();
    let found = entries.into_iter().find(|entry| entry["name"].as_str() == Some(name));
    let found = found.and_then(|entry| entry.get(field)).filter(|value| value.is_object());
    found.ok_or_else(|| invalid(format!("lacks the entry in {list} that its current context names")))
}

fn reject_fields(value: &Value, path: &str, fields: &[(&str, &'static str)]) -> Result<(), KubeconfigFault> {
    let is_set = |value: &Value| match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Bool(true) | Value::Number(_) => true,
    };
    match fields.iter().find(|(field, _)| is_set(&value[*field])) {
        Some((field, instead)) => Err(KubeconfigFault::NotInline { member: format!("{path}.{field}"), instead }),
        None => Ok(()),
    }
}

/// Decodes a base64 field as UTF-8.
fn decoded(value: &Value, field: &str) -> Result<Option<String>, KubeconfigFault> {
    let Some(text) = value[field].as_str().filter(|text| !text.is_empty()) else { return Ok(None) };
    let bytes = STANDARD.decode(text.trim()).ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    text.map(Some).ok_or_else(|| invalid(format!("has a {field} that is not base64-encoded text")))
}

fn auth(user: &Value) -> Result<AuthInfo, KubeconfigFault> {
    let token = user["token"].as_str().map(str::trim).filter(|token| !token.is_empty());
    // The token becomes a header value (RFC 6750), and the client panics on an invalid one.
    if token.is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(invalid("has a users[].user.token with whitespace, control or non-ASCII characters"));
    }
    let certificate = decoded(user, "client-certificate-data")?;
    let key = decoded(user, "client-key-data")?;
    let auth = match (token, certificate, key) {
        (Some(token), _, _) => json!({ "token": token }),
        (None, Some(_), Some(_)) => json!({ "client-certificate-data": user["client-certificate-data"],
            "client-key-data": user["client-key-data"] }),
        _ => return Err(invalid("has neither a token nor client-certificate-data with client-key-data")),
    };
    serde_json::from_value(auth).map_err(|_| invalid("has a malformed credential"))
}

#[cfg(test)]
mod tests {
    use allotment_pki::{CertificateAuthority, KeySource, RandomKeys};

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
    fn parses_inline_credentials() {
        let read =
            UntrustedKubeconfig::read(&kubeconfig(&json!({}), &json!({"token": "t"}))).expect("valid kubeconfig");
        assert_eq!(read.server, "https://127.0.0.1:6443/x");
        assert!(!format!("{read:?}").contains("token"));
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
