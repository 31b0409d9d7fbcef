//! Builds API clients from the user's kubeconfig and turns client errors into readable messages.
//!
//! The platform client never uses a proxy.

mod discovery;
mod inline;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use kube::config::{KubeConfigOptions, Kubeconfig};
use tower::util::MapResponseLayer;

use crate::cli::Target;
use crate::{output, paths};
pub(crate) use discovery::{CONTEXT_PREFIX, Discovered, discover, discover_strictly, selected_daemon};
pub(crate) use inline::INLINE_KUBECONFIG;

/// A connection to the platform's API server.
#[derive(Clone)]
pub(crate) struct Platform {
    pub(crate) client: kube::Client,
    /// The context's namespace, or `default`.
    pub(crate) namespace: String,
    /// The kubeconfig path, for use in hints and exec plugins.
    pub(crate) kubeconfig: PathBuf,
    /// The name of the selected context.
    pub(crate) context: String,
    /// The URL of the API server.
    pub(crate) server: String,
}

impl Platform {
    /// Connects to the platform. Fetches the server version first, so that an unreachable server is reported once, with
    /// its address.
    pub(crate) async fn connect(target: &Target) -> anyhow::Result<Self> {
        Platform::connect_with_warnings(target, print_warning).await
    }

    /// Connects like [`Platform::connect`], but passes API warnings to `on_warning` instead of printing them.
    pub(crate) async fn connect_with_warnings(
        target: &Target,
        on_warning: impl Fn(&str) + Clone + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        let platform = Platform::open(&discovery::follow(target), on_warning).await?;
        match platform.client.apiserver_version().await {
            // The server is reachable. The next request reports any problem with the credentials.
            Ok(_) | Err(kube::Error::Api(_)) => Ok(platform),
            Err(error) => {
                let hint = "start it with `allot up`";
                Err(unreachable(&platform.server, Some(&platform.kubeconfig), &root_cause(&error), hint))
            }
        }
    }

    /// Builds the client without contacting the server.
    async fn open(target: &Target, on_warning: impl Fn(&str) + Clone + Send + Sync + 'static) -> anyhow::Result<Self> {
        let path = locate(target)?;
        let (config, context) = read(&path, target.context.as_deref()).await?;
        Platform::from_config(config, path, context, on_warning)
    }

    fn from_config(
        mut config: kube::Config,
        kubeconfig: PathBuf,
        context: String,
        on_warning: impl Fn(&str) + Clone + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        config.proxy_url = None;
        let namespace = config.default_namespace.clone();
        let server = config.cluster_url.to_string().trim_end_matches('/').to_owned();
        let builder = kube::client::ClientBuilder::try_from(config).context("cannot create the API client")?;
        let warning_layer = MapResponseLayer::new(move |response| forward_warnings(response, &on_warning));
        let client = builder.with_layer(&warning_layer).build();
        Ok(Platform { client, namespace, kubeconfig, context, server })
    }
}

fn print_warning(text: &str) {
    output::note(&format!("warning: {text}"));
}

/// Connects to the external API server, using `--kubeconfig`, `$KUBECONFIG` or the in-cluster configuration.
///
/// Default kubeconfig files are ignored, because the caller installs CRDs and webhooks on that server.
pub(crate) async fn connect_external(target: &Target) -> anyhow::Result<kube::Client> {
    let is_explicit =
        target.kubeconfig.is_some() || std::env::var_os("KUBECONFIG").is_some_and(|list| !list.is_empty());
    let (mut config, path) = if is_explicit {
        let path = locate(target)?;
        (read(&path, target.context.as_deref()).await?.0, Some(path))
    } else {
        let in_cluster = kube::Config::incluster().map_err(|error| {
            anyhow!("no API server configured; pass --kubeconfig (in-cluster configuration is unavailable: {error})")
        })?;
        (in_cluster, None)
    };
    if is_loopback(&config.cluster_url) {
        config.proxy_url = None;
    }
    let server = config.cluster_url.to_string().trim_end_matches('/').to_owned();
    let client = kube::Client::try_from(config).context("cannot create the API client")?;
    match client.apiserver_version().await {
        Ok(_) | Err(kube::Error::Api(_)) => Ok(client),
        Err(error) => {
            Err(unreachable(&server, path.as_deref(), &root_cause(&error), "check that the API server is running"))
        }
    }
}

/// Connects to the cluster that kubectl would use, and never to the platform that granted it.
pub(crate) async fn connect_cluster(target: &Target) -> anyhow::Result<kube::Client> {
    let mut target = target.clone();
    if target.kubeconfig.is_none() && std::env::var_os("KUBECONFIG").is_none_or(|list| list.is_empty()) {
        target.kubeconfig = std::env::home_dir().map(|home| home.join(".kube/config")).filter(|path| path.exists());
    }
    connect_external(&target).await
}

/// Builds a client for a granted cluster from the text of its kubeconfig.
pub(crate) async fn connect_granted(kubeconfig: &str) -> anyhow::Result<kube::Client> {
    let options = KubeConfigOptions::default();
    let mut config = kube::Config::from_custom_kubeconfig(Kubeconfig::from_yaml(kubeconfig)?, &options).await?;
    config.proxy_url = None;
    kube::Client::try_from(config).context("cannot create the API client")
}

/// Returns a client for the selected API server if it is on this machine. The server may not be running.
pub(crate) async fn connect_loopback(target: &Target) -> Option<kube::Client> {
    let target = &discovery::follow(target);
    let (mut config, _) = read(&locate(target).ok()?, target.context.as_deref()).await.ok()?;
    config.proxy_url = None;
    is_loopback(&config.cluster_url).then(|| kube::Client::try_from(config).ok())?
}

/// Returns whether a URL points to this machine.
pub(crate) fn is_loopback(url: &http::Uri) -> bool {
    url.host().is_some_and(|host| ["localhost", "127.0.0.1", "[::1]"].contains(&host))
}

/// Builds the error for an unreachable API server.
fn unreachable(server: &str, kubeconfig: Option<&Path>, cause: &str, hint: &str) -> anyhow::Error {
    let source = kubeconfig.map(|path| format!(" (from kubeconfig {})", path.display())).unwrap_or_default();
    // After a certificate error, advice to start the server would be misleading.
    let hint = match cause.contains("certificate") {
        true => "check that the kubeconfig's CA signed the server's certificate",
        false => hint,
    };
    let alternative = if kubeconfig.is_some() { ", or select another kubeconfig with --kubeconfig" } else { "" };
    anyhow!("cannot reach {server}{source}: {cause}; {hint}{alternative}")
}

/// Loads the given or current context of a kubeconfig. Returns its configuration and name.
async fn read(path: &Path, context: Option<&str>) -> anyhow::Result<(kube::Config, String)> {
    let file = path.display();
    // Read the file first to get a short I/O error message.
    std::fs::read(path).map_err(|error| {
        anyhow!("cannot read the kubeconfig {file}: {error}; select another file with --kubeconfig")
    })?;
    let kubeconfig = Kubeconfig::read_from(path).map_err(|error| {
        // Drop the source excerpt that the parser adds after the first line.
        let text = chain(&error);
        anyhow!("cannot read the kubeconfig {file}: {}", text.lines().next().unwrap_or_default())
    })?;
    let names: Vec<&str> = kubeconfig.contexts.iter().map(|context| context.name.as_str()).collect();
    let current = kubeconfig.current_context.as_deref().filter(|name| !name.is_empty());
    let Some(name) = context.or(current).map(str::to_owned) else {
        let hint = match names.is_empty() {
            true => "it has no contexts; select another file with --kubeconfig".to_owned(),
            false => format!("it has no current context; select one with --context: {}", names.join(", ")),
        };
        return Err(anyhow!("the kubeconfig {file} cannot be used: {hint}"));
    };
    if !names.contains(&name.as_str()) {
        let available = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        return Err(anyhow!(
            "the kubeconfig {file} cannot be used: it has no context {name:?}; available contexts: {available}"
        ));
    }
    let options = KubeConfigOptions { context: Some(name.clone()), ..KubeConfigOptions::default() };
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &options).await;
    let config = config
        .map_err(|error| anyhow!("context {name:?} of the kubeconfig {file} cannot be used: {}", chain(&error)))?;
    Ok((config, name))
}

/// Passes each `Warning` header to `on_warning`.
fn forward_warnings<B>(response: http::Response<B>, on_warning: &impl Fn(&str)) -> http::Response<B> {
    for header in response.headers().get_all(http::header::WARNING) {
        if let Some(text) = std::str::from_utf8(header.as_bytes()).ok().and_then(warning) {
            on_warning(&text);
        }
    }
    response
}

/// Extracts the text from a `Warning: 299 - "text"` header (RFC 7234, section 5.5).
fn warning(header: &str) -> Option<String> {
    let quoted = header.strip_prefix("299 ")?.split_once('"')?.1;
    let mut text = String::new();
    let mut characters = quoted.chars();
    loop {
        match characters.next()? {
            '"' => return Some(text),
            '\\' => text.push(characters.next()?),
            plain => text.push(plain),
        }
    }
}

/// Finds the kubeconfig. Tries `--kubeconfig`, `$KUBECONFIG`, the one from `allot up` and `~/.kube/config`, in order.
fn locate(target: &Target) -> anyhow::Result<PathBuf> {
    if let Some(path) = &target.kubeconfig {
        return Ok(path.clone());
    }
    if let Some(list) = std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) {
        let mut paths = std::env::split_paths(&list);
        return paths.find(|path| path.exists()).ok_or_else(|| {
            anyhow!("none of the files in KUBECONFIG={} exists; correct or unset the variable", list.to_string_lossy())
        });
    }
    let from_up = paths::default_data_dir().map(|dir| paths::kubeconfig(&dir));
    let from_kubectl = std::env::home_dir().map(|home| home.join(".kube/config"));
    [from_up, from_kubectl]
        .into_iter()
        .flatten()
        .find(|path| path.exists())
        .ok_or_else(|| anyhow!("no platform found; start one with `allot up`, or pass --kubeconfig"))
}

/// Formats a client error for the user, with a hint for common causes.
pub(crate) fn explain(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if status.code == 404 && is_unknown_resource(&status.message) => {
            format!(
                "{}: this server does not serve the Allotment API; select the platform with --kubeconfig or \
                 --context",
                status.message.trim()
            )
        }
        kube::Error::Api(status) if status.code == 401 => {
            format!(
                "{}: the kubeconfig's credentials are invalid or expired; select another file with --kubeconfig",
                status.message.trim()
            )
        }
        kube::Error::Api(status) if status.code == 404 && is_about(status, "namespaces") => {
            format!("{}; create it first, or select another namespace with -n", status.message)
        }
        kube::Error::Api(status) => status.message.clone(),
        kube::Error::Service(_) | kube::Error::HyperError(_) => {
            format!("lost the connection to the server: {}", root_cause(error))
        }
        other => chain(other),
    }
}

/// Returns whether `status` refers to an object of this kind.
fn is_about(status: &kube::core::Status, kind: &str) -> bool {
    status.details.as_ref().is_some_and(|details| details.kind == kind)
}

/// Returns whether a 404 message refers to a resource type rather than an object.
fn is_unknown_resource(message: &str) -> bool {
    message.contains("page not found") || message.contains("could not find the requested resource")
}

/// Joins an error and its sources, skipping sources that the text already includes.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let message = cause.to_string();
        if !text.contains(&message) {
            text = format!("{text}: {message}");
        }
        source = cause.source();
    }
    text
}

/// Returns the root cause, which is the only informative part of a connection error.
fn root_cause(error: &kube::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::{unreachable, warning};

    #[test]
    fn unreachable_error_names_kubeconfig_and_fix() {
        let check = |path: Option<&str>, cause: &str, expect: &str| {
            let message = unreachable("https://s", path.map(std::path::Path::new), cause, "start it").to_string();
            assert_eq!(message, expect);
        };
        let (at, alternative) =
            ("cannot reach https://s (from kubeconfig f): ", ", or select another kubeconfig with --kubeconfig");
        check(Some("f"), "Connection refused", &format!("{at}Connection refused; start it{alternative}"));
        let tls_error = "invalid peer certificate: UnknownIssuer";
        let next = "check that the kubeconfig's CA signed the server's certificate";
        check(Some("f"), tls_error, &format!("{at}{tls_error}; {next}{alternative}"));
        check(None, "gone", "cannot reach https://s: gone; start it");
    }

    #[test]
    fn parses_warning_headers() {
        let check = |header: &str, expect: Option<&str>| assert_eq!(warning(header).as_deref(), expect, "{header}");
        check(r#"299 - "plain""#, Some("plain"));
        check(r#"299 - "no profile publishes \"a\\b\"""#, Some(r#"no profile publishes "a\b""#));
        check(r#"299 - "not ended"#, None);
        check(r#"199 - "of a proxy""#, None);
    }
}
