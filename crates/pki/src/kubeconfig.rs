//! Renders kubeconfig files with one cluster, one user and one context.

use std::fmt;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::CertificatePair;

/// A kubeconfig with one context.
#[derive(Clone, Debug)]
pub struct Kubeconfig {
    /// The name of the cluster, user and context.
    pub name: String,
    /// The API server URL, including any path prefix.
    pub server: String,
    /// The PEM CA bundle for the server. `None` uses the system's trust store.
    pub ca_pem: Option<String>,
    /// The name for SNI and certificate verification, if it differs from the URL's host.
    pub tls_server_name: Option<String>,
    /// The context's default namespace.
    pub namespace: Option<String>,
    pub user: KubeconfigUser,
}

/// The credentials in a kubeconfig.
#[derive(Clone)]
pub enum KubeconfigUser {
    /// A bearer token.
    Token(Zeroizing<String>),
    /// A client certificate.
    ClientCertificate(CertificatePair),
    /// A credential plugin that prints an ExecCredential (`client.authentication.k8s.io/v1`).
    Exec {
        command: String,
        args: Vec<String>,
        /// Whether the plugin may prompt the user when a terminal is available.
        interactive: bool,
        /// The message to show if the plugin is not installed.
        install_hint: Option<String>,
    },
}

impl fmt::Debug for KubeconfigUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KubeconfigUser::Token(_) => f.write_str("Token(…)"),
            KubeconfigUser::ClientCertificate(pair) => pair.certificate().fmt(f),
            KubeconfigUser::Exec { command, args, .. } => {
                f.debug_struct("Exec").field("command", command).field("args", args).finish_non_exhaustive()
            }
        }
    }
}

impl KubeconfigUser {
    /// Returns credentials that use the kubectl plugin `oidc-login` (github.com/int128/kubelogin) to log in to an
    /// OpenID Connect issuer and cache the token.
    pub fn oidc(issuer: &str, client_id: &str, extra_scopes: &[String]) -> Self {
        let mut args = vec!["oidc-login".to_owned(), "get-token".to_owned()];
        args.push(format!("--oidc-issuer-url={issuer}"));
        args.push(format!("--oidc-client-id={client_id}"));
        args.extend(extra_scopes.iter().map(|scope| format!("--oidc-extra-scope={scope}")));
        KubeconfigUser::Exec {
            command: "kubectl".to_owned(),
            args,
            interactive: true,
            install_hint: Some(
                "kubectl's plugin oidc-login is needed: https://github.com/int128/kubelogin#setup".to_owned(),
            ),
        }
    }
}

impl Kubeconfig {
    /// Renders the kubeconfig as YAML.
    pub fn to_yaml(&self) -> Zeroizing<String> {
        let mut out = Zeroizing::new(String::with_capacity(4096));
        let name = quote(&self.name);
        out.push_str("apiVersion: v1\nkind: Config\nclusters:\n- cluster:\n");
        write_field(&mut out, "server", &self.server);
        if let Some(ca) = &self.ca_pem {
            write_field(&mut out, "certificate-authority-data", &STANDARD.encode(ca));
        }
        if let Some(server_name) = &self.tls_server_name {
            write_field(&mut out, "tls-server-name", server_name);
        }
        out.extend(["  name: ", &name, "\ncontexts:\n- context:\n"]);
        write_field(&mut out, "cluster", &self.name);
        if let Some(namespace) = &self.namespace {
            write_field(&mut out, "namespace", namespace);
        }
        write_field(&mut out, "user", &self.name);
        out.extend(["  name: ", &name, "\ncurrent-context: ", &name]);
        out.push_str("\npreferences: {}\nusers:\n- name: ");
        out.extend([&name, "\n  user:\n"]);
        self.user.write(&mut out);
        out
    }
}

impl KubeconfigUser {
    fn write(&self, out: &mut Zeroizing<String>) {
        match self {
            KubeconfigUser::Token(token) => write_field(out, "token", token),
            KubeconfigUser::ClientCertificate(pair) => {
                write_field(out, "client-certificate-data", &STANDARD.encode(pair.certificate_pem()));
                let key = Zeroizing::new(STANDARD.encode(pair.key_pem().as_bytes()));
                write_field(out, "client-key-data", &key);
            }
            KubeconfigUser::Exec { command, args, interactive, install_hint } => {
                out.push_str("    exec:\n      apiVersion: client.authentication.k8s.io/v1\n");
                let mode = if *interactive { "IfAvailable" } else { "Never" };
                out.extend(["      interactiveMode: ", mode, "\n      provideClusterInfo: false\n"]);
                out.extend(["      command: ", &quote(command), "\n"]);
                if !args.is_empty() {
                    let args: Vec<String> = args.iter().map(|arg| quote(arg)).collect();
                    out.extend(["      args: [", &args.join(", "), "]\n"]);
                }
                if let Some(hint) = install_hint {
                    out.extend(["      installHint: ", &quote(hint), "\n"]);
                }
            }
        }
    }
}

fn write_field(out: &mut Zeroizing<String>, key: &str, value: &str) {
    out.extend(["    ", key, ": "]);
    let quoted = Zeroizing::new(quote(value));
    out.extend([quoted.as_str(), "\n"]);
}

/// Formats `text` so that every YAML parser reads it as a string. Uses JSON quoting unless a plain scalar is safe.
fn quote(text: &str) -> String {
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./=+:".contains(&byte);
    let safe_start = text.bytes().next().is_some_and(|byte| byte.is_ascii_alphabetic() || byte == b'/');
    let reserved = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];
    let plain = safe_start
        && text.bytes().all(is_safe)
        && !text.ends_with(':')
        && !reserved.contains(&text.to_ascii_lowercase().as_str());
    if plain {
        return text.to_owned();
    }
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            other if other.is_control() || matches!(other, '\u{2028}' | '\u{2029}' | '\u{feff}') => {
                let written = write!(out, "\\u{:04x}", u32::from(other));
                debug_assert!(written.is_ok(), "writing to a string does not fail");
            }
            other => out.push(other),
        }
    }
    out.push('"');
    out
}
