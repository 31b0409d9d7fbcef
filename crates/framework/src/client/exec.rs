//! Runs credential plugins (<https://kubernetes.io/docs/reference/access-authn-authz/authentication/#client-go-credential-plugins>).

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use allotment_pki::Zeroizing;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::config::{Source, is_token};
use super::error::{ConfigError, RequestError};
use super::kubeconfig::{Entry, parse_yaml};

/// Timeout for one run. It leaves time to log in with a browser.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The name of the cluster extension that holds a plugin's settings.
const CLUSTER_EXTENSION: &str = "client.authentication.k8s.io/exec";

/// A user's `exec` settings.
#[derive(Clone)]
pub(super) struct Plugin {
    command: PathBuf,
    args: Vec<String>,
    env: Vec<Variable>,
    api_version: String,
    interactive_mode: InteractiveMode,
    install_hint: Option<String>,
    /// The cluster's description and CA bundle, if the plugin asks for them.
    cluster: Option<(Value, Option<Source>)>,
}

/// The credential that a plugin printed.
pub(super) struct Issued {
    pub(super) token: Option<Zeroizing<String>>,
    /// The client certificate and its key.
    pub(super) identity: Option<(Source, Source)>,
    pub(super) expires: Option<SystemTime>,
}

#[derive(Clone, Deserialize)]
struct Variable {
    name: String,
    value: Option<String>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
enum InteractiveMode {
    Never,
    #[default]
    IfAvailable,
    Always,
}

impl Plugin {
    pub(super) fn new(exec: &Entry<'_>, cluster: &Entry<'_>) -> Result<Self, ConfigError> {
        let command = match exec.text("command")? {
            Some(name) if !name.contains('/') => Some(PathBuf::from(name)),
            Some(_) | None => exec.path("command")?,
        };
        let cluster = match exec.flag("provideClusterInfo")? {
            true => Some((describe(cluster), Source::new(cluster, "certificate-authority")?)),
            false => None,
        };
        Ok(Plugin {
            command: command.ok_or_else(|| exec.malformed("command", "is empty"))?,
            args: decode(exec, "args", "is not a list of strings; quote the values")?,
            env: decode(exec, "env", "is not a list of names and string values")?,
            api_version: exec.text("apiVersion")?.unwrap_or("client.authentication.k8s.io/v1").to_owned(),
            interactive_mode: decode(exec, "interactiveMode", "is not Never, IfAvailable or Always")?,
            install_hint: exec.text("installHint")?.map(str::to_owned),
            cluster,
        })
    }

    /// Runs the plugin. It shares this process's stderr, and is killed if the future is dropped.
    pub(super) async fn run(&self) -> Result<Issued, RequestError> {
        let failed = |problem: String| RequestError::Plugin { command: self.command.display().to_string(), problem };
        let is_interactive = self.interactive_mode != InteractiveMode::Never && io::stdin().is_terminal();
        if self.interactive_mode == InteractiveMode::Always && !is_interactive {
            return Err(failed("needs a terminal, because its interactiveMode is Always".to_owned()));
        }
        let child = tokio::process::Command::new(&self.command)
            .args(&self.args)
            .envs(self.env.iter().map(|Variable { name, value }| (name, value.as_deref().unwrap_or_default())))
            .env("KUBERNETES_EXEC_INFO", self.request(is_interactive).map_err(RequestError::Config)?.to_string())
            .stdin(if is_interactive { Stdio::inherit() } else { Stdio::null() })
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        let child = child.map_err(|error| {
            let hint = self.install_hint.as_ref().map(|hint| format!("; {}", hint.trim())).unwrap_or_default();
            failed(format!("cannot be started: {error}{hint}"))
        })?;
        let output = tokio::time::timeout(PLUGIN_TIMEOUT, child.wait_with_output()).await;
        let output = output.map_err(|_| failed(format!("did not finish within {}s", PLUGIN_TIMEOUT.as_secs())))?;
        let output = output.map_err(|error| failed(format!("failed: {error}")))?;
        if !output.status.success() {
            return Err(failed(format!("failed with {}", output.status)));
        }
        parse_output(&Zeroizing::new(output.stdout)).map_err(|problem| failed(problem.to_owned()))
    }

    /// Returns the ExecCredential that the plugin receives.
    fn request(&self, is_interactive: bool) -> Result<Value, ConfigError> {
        let mut spec = json!({"interactive": is_interactive});
        if let Some((cluster, authority)) = &self.cluster {
            spec["cluster"] = cluster.clone();
            if let Some(authority) = authority {
                spec["cluster"]["certificate-authority-data"] = STANDARD.encode(authority.read()?).into();
            }
        }
        Ok(json!({"kind": "ExecCredential", "apiVersion": self.api_version, "spec": spec}))
    }
}

fn decode<T: DeserializeOwned + Default>(exec: &Entry<'_>, field: &str, problem: &str) -> Result<T, ConfigError> {
    if !exec.is_set(field) {
        return Ok(T::default());
    }
    T::deserialize(exec.value(field)).map_err(|_| exec.malformed(field, problem))
}

/// Returns `spec.cluster` of an ExecCredential, without the CA bundle.
fn describe(cluster: &Entry<'_>) -> Value {
    let mut extensions = cluster.value("extensions").as_array().into_iter().flatten();
    let config = extensions.find(|named| named["name"] == CLUSTER_EXTENSION).map(|named| &named["extension"]);
    let mut described = json!({ "config": config });
    for field in ["server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url", "disable-compression"] {
        if cluster.is_set(field) {
            described[field] = cluster.value(field).clone();
        }
    }
    described
}

/// Parses an ExecCredential. The error is a predicate about the plugin, and does not quote its output.
fn parse_output(stdout: &[u8]) -> Result<Issued, &'static str> {
    let credential = parse_yaml(stdout).map_err(|_| "printed something other than an ExecCredential")?;
    let field = |name: &str| credential["status"][name].as_str().map(str::trim).filter(|text| !text.is_empty());
    let inline = |pem: &str| Source::Inline(pem.as_bytes().to_vec().into());
    let identity = field("clientCertificateData").map(inline).zip(field("clientKeyData").map(inline));
    let token = field("token");
    if token.map_or(identity.is_none(), |token| !is_token(token)) {
        return Err("printed neither a valid token nor a client certificate with its key");
    }
    let expires = field("expirationTimestamp").map(str::parse::<jiff::Timestamp>).transpose();
    let expires = expires.map_err(|_| "printed a malformed expirationTimestamp")?.map(SystemTime::from);
    Ok(Issued { token: token.map(|token| token.to_owned().into()), identity, expires })
}
