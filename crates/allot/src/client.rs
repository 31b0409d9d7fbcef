//! Builds API clients from the user's kubeconfig and turns client errors into readable messages.

mod discovery;
mod inline;
mod rejections;

use std::path::{Path, PathBuf};
use std::time::Duration;

use allotment_controllers::client::{ClientConfig, ConfigError, Kubeconfig, RequestError, RequestTimeout, Retry};
use anyhow::anyhow;
use http::response::Parts;

use crate::cli::Target;
use crate::{output, paths};
pub(crate) use discovery::{CONTEXT_PREFIX, Discovered, discover, discover_strictly, selected_daemon};
pub(crate) use inline::INLINE_KUBECONFIG;
pub(crate) use rejections::Rejections;

/// Timeout for the first request, which costs a working server nothing.
const VERSION_TIMEOUT: Duration = Duration::from_secs(15);

/// A connection to the platform's API server.
#[derive(Clone)]
pub(crate) struct Platform {
    pub(crate) client: kube::Client,
    /// The context's namespace, or `default`.
    pub(crate) namespace: String,
    /// The kubeconfig file that has the server's address.
    pub(crate) kubeconfig: PathBuf,
    /// The files that the context needs, in order of precedence.
    pub(crate) files: Vec<PathBuf>,
    /// The name of the selected context.
    pub(crate) context: String,
    /// The URL of the API server.
    pub(crate) server: String,
    config: ClientConfig,
}

/// The context that the flags and the environment select.
struct Selection {
    config: ClientConfig,
    context: String,
    /// See [`Platform::kubeconfig`].
    kubeconfig: PathBuf,
    /// See [`Platform::files`].
    files: Vec<PathBuf>,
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
        let platform = Platform::open(&discovery::follow(target), on_warning)?;
        check_reachable(&platform.client, &platform.server, Some(&platform.kubeconfig), "start it with `allot up`")
            .await?;
        Ok(platform)
    }

    /// Returns another connection to the same server, which passes API warnings to `on_warning`.
    pub(crate) fn with_warnings(&self, on_warning: impl Fn(&str) + Send + Sync + 'static) -> anyhow::Result<Self> {
        let Platform { config, context, kubeconfig, files, .. } = self.clone();
        Platform::new(Selection { config, context, kubeconfig, files }, on_warning)
    }

    /// Builds the client without contacting the server.
    fn open(target: &Target, on_warning: impl Fn(&str) + Send + Sync + 'static) -> anyhow::Result<Self> {
        Platform::new(select(target)?, on_warning)
    }

    fn new(selection: Selection, on_warning: impl Fn(&str) + Send + Sync + 'static) -> anyhow::Result<Self> {
        let client =
            selection.client(Retry::ReadsAndWrites, move |response| forward_warnings(response, &on_warning))?;
        let Selection { config, context, kubeconfig, files } = selection;
        let (namespace, server) = (config.namespace().to_owned(), config.server());
        Ok(Platform { client, namespace, kubeconfig, files, context, server, config })
    }
}

impl Selection {
    fn new(kubeconfig: &Kubeconfig, context: Option<&str>) -> Result<Self, ConfigError> {
        let context = kubeconfig.context(context)?;
        Ok(Selection {
            config: ClientConfig::new(&context)?,
            context: context.name.to_owned(),
            kubeconfig: context.cluster.file().map(Path::to_owned).unwrap_or_default(),
            files: context.files.iter().map(|path| path.to_path_buf()).collect(),
        })
    }

    fn client(&self, retry: Retry, observe: impl Fn(&Parts) + Send + Sync + 'static) -> anyhow::Result<kube::Client> {
        let client = self.config.clone().with_retry(retry).client_with_observer(observe);
        client.map_err(|error| unusable(&self.files, &error))
    }
}

fn print_warning(text: &str) {
    output::note(&format!("warning: {text}"));
}

/// Connects to the external API server, using `--kubeconfig`, `$KUBECONFIG` or the in-cluster configuration.
///
/// Default kubeconfig files are ignored, because the caller installs CRDs and webhooks on that server.
pub(crate) async fn connect_external(target: &Target, rejections: Rejections) -> anyhow::Result<kube::Client> {
    connect_explicit(target, Retry::Reads, move |response| rejections.record(response.status)).await
}

/// Connects to the cluster that kubectl would use, and never to the platform that granted it.
pub(crate) async fn connect_cluster(target: &Target) -> anyhow::Result<kube::Client> {
    let mut target = target.clone();
    if target.kubeconfig.is_none() && !has_kubeconfig_variable() {
        target.kubeconfig = std::env::home_dir().map(|home| home.join(".kube/config")).filter(|path| path.exists());
    }
    connect_explicit(&target, Retry::ReadsAndWrites, |_| {}).await
}

async fn connect_explicit(
    target: &Target,
    retry: Retry,
    observe: impl Fn(&Parts) + Send + Sync + 'static,
) -> anyhow::Result<kube::Client> {
    let (client, server, path) = if target.kubeconfig.is_some() || has_kubeconfig_variable() {
        let selection = select(target)?;
        (selection.client(retry, observe)?, selection.config.server(), Some(selection.kubeconfig))
    } else {
        let unavailable = |cause: &dyn std::fmt::Display| {
            anyhow!("no API server configured; pass --kubeconfig (in-cluster configuration is unavailable: {cause})")
        };
        let config = ClientConfig::in_cluster().map_err(|error| unavailable(&error))?;
        let config = config.ok_or_else(|| unavailable(&"KUBERNETES_SERVICE_HOST is not set"))?.with_retry(retry);
        (config.client_with_observer(observe).map_err(|error| unavailable(&error))?, config.server(), None)
    };
    check_reachable(&client, &server, path.as_deref(), "check that the API server is running").await?;
    Ok(client)
}

/// Builds a client from the text of a kubeconfig that Allotment wrote.
pub(crate) fn from_text(kubeconfig: &str) -> anyhow::Result<kube::Client> {
    let selection = Kubeconfig::parse(kubeconfig.as_bytes()).and_then(|parsed| Selection::new(&parsed, None));
    selection.map_err(|error| unusable(&[], &error))?.client(Retry::ReadsAndWrites, |_| {})
}

/// Returns a client for the selected API server, which may not be running yet.
pub(crate) fn connect_lazily(target: &Target) -> anyhow::Result<kube::Client> {
    select(target)?.client(Retry::Reads, |_| {})
}

/// Returns a client for the selected API server if it is on this machine. The server may not be running.
pub(crate) fn connect_loopback(target: &Target) -> Option<kube::Client> {
    let selection = select(&discovery::follow(target)).ok()?;
    is_loopback(&selection.config.server().parse().ok()?).then(|| selection.client(Retry::Reads, |_| {}).ok())?
}

/// Requests the server's version. Any response will do, because the next request reports rejected credentials.
async fn check_reachable(client: &kube::Client, server: &str, path: Option<&Path>, hint: &str) -> anyhow::Result<()> {
    let request = http::Request::get("/version").extension(RequestTimeout(VERSION_TIMEOUT)).body(Vec::new())?;
    match client.request_text(request).await {
        Ok(_) | Err(kube::Error::Api(_)) => Ok(()),
        Err(error) => Err(match request_error(&error) {
            Some(cause @ (RequestError::Plugin { .. } | RequestError::Config(_))) => anyhow!("{cause}"),
            Some(cause @ RequestError::Proxy { .. }) => {
                unreachable(server, path, &cause.to_string(), "check proxy-url, HTTPS_PROXY and NO_PROXY")
            }
            Some(_) | None => unreachable(server, path, &root_cause(&error), hint),
        }),
    }
}

fn request_error(error: &kube::Error) -> Option<&RequestError> {
    let first: &(dyn std::error::Error + 'static) = error;
    std::iter::successors(Some(first), |cause| cause.source()).find_map(|cause| cause.downcast_ref())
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

/// Loads the given or current context.
fn select(target: &Target) -> anyhow::Result<Selection> {
    let files = locate(target)?;
    Selection::new(&Kubeconfig::load(&files)?, target.context.as_deref()).map_err(|error| unusable(&files, &error))
}

fn unusable(files: &[PathBuf], error: &ConfigError) -> anyhow::Error {
    let subject = format!("the kubeconfig {}", file_list(files));
    anyhow!("{} cannot be used: {error}", subject.trim_end())
}

/// Joins paths as in `KUBECONFIG`.
pub(crate) fn file_list(files: &[PathBuf]) -> String {
    files.iter().map(|path| path.to_string_lossy()).collect::<Vec<_>>().join(":")
}

/// Passes each `Warning` header to `on_warning`.
fn forward_warnings(response: &Parts, on_warning: &impl Fn(&str)) {
    for header in response.headers.get_all(http::header::WARNING) {
        if let Some(text) = std::str::from_utf8(header.as_bytes()).ok().and_then(warning) {
            on_warning(&text);
        }
    }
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

pub(crate) fn has_kubeconfig_variable() -> bool {
    std::env::var_os("KUBECONFIG").is_some_and(|list| !list.is_empty())
}

/// Finds the kubeconfig files to merge. Tries `--kubeconfig`, `$KUBECONFIG`, the one from `allot up` and
/// `~/.kube/config`, in order.
fn locate(target: &Target) -> anyhow::Result<Vec<PathBuf>> {
    if let Some(path) = &target.kubeconfig {
        // The flag also takes a list, which credential plugins need for a context that spans files.
        return Ok(if path.exists() { vec![path.clone()] } else { std::env::split_paths(path).collect() });
    }
    if let Some(list) = std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) {
        let files: Vec<PathBuf> = std::env::split_paths(&list).filter(|path| path.exists()).collect();
        let list = list.to_string_lossy();
        anyhow::ensure!(
            !files.is_empty(),
            "none of the files in KUBECONFIG={list} exists; correct or unset the variable"
        );
        return Ok(files);
    }
    let from_up = paths::default_data_dir().map(|dir| paths::kubeconfig(&dir));
    let from_kubectl = std::env::home_dir().map(|home| home.join(".kube/config"));
    let found = [from_up, from_kubectl].into_iter().flatten().find(|path| path.exists());
    Ok(vec![found.ok_or_else(|| anyhow!("no platform found; start one with `allot up`, or pass --kubeconfig"))?])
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
        // A proxy or load balancer can respond without any text.
        kube::Error::Api(status) if status.message.trim().is_empty() => {
            format!("the server responded with status {}; check that the API server is running", status.code)
        }
        kube::Error::Api(status) => status.message.clone(),
        kube::Error::Service(_) | kube::Error::HyperError(_) => match request_error(error) {
            Some(cause @ (RequestError::Plugin { .. } | RequestError::Config(_))) => cause.to_string(),
            Some(_) | None => format!("lost the connection to the server: {}", root_cause(error)),
        },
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
