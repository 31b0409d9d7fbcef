//! Finds the platform when the user's current context may be a granted or an unrelated cluster.

use std::cell::OnceCell;
use std::path::PathBuf;
use std::time::Duration;

use allotment_api::names::API_VERSION;
use allotment_framework::client::{Kubeconfig, RequestTimeout};
use allotment_system::daemon::{self, Daemon};
use allotment_system::terminal::note;
use anyhow::bail;
use futures::future::LocalBoxFuture;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResourceList;

use super::{PlatformClient, Target, file_list, has_kubeconfig_variable, locate, select, warning_printer};
use crate::calls::errors::{explain, root_cause};
use crate::login::Login;

/// The prefix of the kubeconfig entries that `allot create cluster` and `allot share cluster` write.
pub const CONTEXT_PREFIX: &str = "allot:";
/// The time that a server has to respond if the user selected it.
const SELECTED_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that the current context of `~/.kube/config` has to respond. It is often a cluster that no longer exists.
const DEFAULT_CONTEXT_TIMEOUT: Duration = Duration::from_secs(3);

tokio::task_local! {
    static CONNECTED: OnceCell<PlatformClient>;
}

/// The platform that a command should use.
pub enum Discovered {
    /// A configured server that serves the Allotment API.
    Configured(Box<PlatformClient>),
    /// The platform in the default data directory, which may be stopped or not exist yet.
    Local(Daemon),
}

/// Finds the platform. Other servers receive only one discovery request.
pub fn discover(target: &Target) -> LocalBoxFuture<'_, anyhow::Result<Discovered>> {
    Box::pin(async move {
        if let Ok(Some(platform)) = CONNECTED.try_with(|cell| cell.get().cloned()) {
            return Ok(Discovered::Configured(Box::new(platform)));
        }
        let discovered = find(target, false).await?;
        if let Discovered::Configured(platform) = &discovered {
            let _ = CONNECTED.try_with(|cell| cell.set(PlatformClient::clone(platform)).is_ok());
        }
        Ok(discovered)
    })
}

/// Makes [`discover`] reuse its first connection, so that a repeated command logs in once and never falls back to the
/// local platform.
pub(crate) async fn with_one_platform<T>(commands: impl Future<Output = T>) -> T {
    CONNECTED.scope(OnceCell::new(), commands).await
}

/// Finds the platform for a command that deletes or shares a cluster. Fails if `KUBECONFIG` selects anything else,
/// because the local platform may have a different cluster with the same name.
pub fn discover_strictly(target: &Target) -> LocalBoxFuture<'_, anyhow::Result<Discovered>> {
    Box::pin(async move { find(target, true).await })
}

async fn find(target: &Target, is_strict: bool) -> anyhow::Result<Discovered> {
    let has_flags = target.kubeconfig.is_some() || target.context.is_some();
    let target = &follow(target);
    let is_explicit = target.kubeconfig.is_some() || target.context.is_some();
    let from_env = has_kubeconfig_variable();
    let fix = match (has_flags, from_env) {
        (true, true) => "unset KUBECONFIG and omit --kubeconfig and --context",
        (true, false) => "omit --kubeconfig and --context",
        (false, true) => "unset KUBECONFIG",
        (false, false) => "run `allot up --detach`",
    };
    let other = if Login::current().is_some() { "the platform of your login" } else { "the local platform" };
    let fallback = async || match Login::current() {
        Some(login) => connect_login(login).await,
        None => Daemon::new(None).map(Discovered::Local),
    };
    let files = match locate(target) {
        Ok(files) if is_explicit || !has_no_context(&files) => files,
        Err(error) if is_explicit => return Err(error),
        Ok(_) | Err(_) if from_env && is_strict => {
            bail!("KUBECONFIG selects no cluster; unset it to use {other}")
        }
        Ok(_) | Err(_) => {
            if from_env {
                note(&format!("KUBECONFIG selects no cluster; using {other}."));
            }
            return fallback().await;
        }
    };
    if is_local(&files, target.context.as_deref()) {
        return Daemon::new(None).map(Discovered::Local);
    }
    if let [file] = &files[..]
        && let Some(login) = Login::of_kubeconfig(file)
    {
        return connect_login(login).await;
    }
    let timeout = if is_explicit || from_env { SELECTED_TIMEOUT } else { DEFAULT_CONTEXT_TIMEOUT };
    let context = target.context.as_ref().map_or("the current context".to_owned(), |name| format!("context {name:?}"));
    let source = format!("{context} of {}", file_list(&files));
    match probe(target, timeout).await {
        Ok(Some(platform)) => return Ok(Discovered::Configured(Box::new(platform))),
        Ok(None) if is_explicit => {
            bail!("{source} is not an Allotment platform; {fix} to use {other}")
        }
        Ok(None) if from_env && is_strict => {
            bail!("{source} is not an Allotment platform; unset KUBECONFIG to use {other}")
        }
        Ok(None) => note(&format!("Using {other}, because {source} is not an Allotment platform.")),
        // The server may be a platform that is down. Falling back would act on the wrong clusters.
        Err(error) if is_explicit || from_env => {
            bail!("cannot use {source}: {error}\nhint: to use {other}, {fix}")
        }
        Err(error) => note(&format!("Using {other}, because {source} is unavailable: {error}")),
    }
    fallback().await
}

impl Login {
    /// Returns the login through which a client connects.
    pub fn of(platform: &PlatformClient) -> Option<Login> {
        Login::of_kubeconfig(&platform.kubeconfig)
    }

    pub fn target(&self) -> Target {
        Target { kubeconfig: Some(self.kubeconfig()), context: None }
    }
}

/// Connects to the platform of a login. It never falls back to another one.
async fn connect_login(mut login: Login) -> anyhow::Result<Discovered> {
    let url = login.server().url.clone();
    // Most failures pass, and only a new invitation can undo a logout, so the hint must not advise one.
    let hint = "hint: to use another platform, such as one on this machine, pass --kubeconfig";
    let failed = |error: anyhow::Error| {
        anyhow::anyhow!("cannot use your login to {url}: {}\n{hint}", crate::calls::errors::describe(&error))
    };
    login.platform_token().await.map_err(failed)?;
    let mut probed = probe(&login.target(), SELECTED_TIMEOUT).await;
    if probed.is_err() {
        login.diagnose().await.map_or(Ok(()), |cause| Err(failed(cause)))?;
        probed = probe(&login.target(), SELECTED_TIMEOUT).await;
    }
    let platform = probed.and_then(|platform| platform.ok_or_else(|| anyhow::anyhow!("it has no Allotment API")));
    Ok(Discovered::Configured(Box::new(platform.map_err(failed)?)))
}

/// Returns the platform on this machine that the user's kubeconfig belongs to, if any.
pub fn selected_daemon(target: &Target) -> Option<Daemon> {
    let target = follow(target);
    let file = select(&target).map(|selection| selection.kubeconfig).ok().or_else(|| locate(&target).ok()?.pop())?;
    Daemon::of_kubeconfig(&file)
}

impl Discovered {
    /// Connects to the platform. Fails if it is local and not running.
    pub fn connect(self) -> LocalBoxFuture<'static, anyhow::Result<PlatformClient>> {
        Box::pin(async move {
            let platform = match self {
                Discovered::Configured(platform) => *platform,
                Discovered::Local(daemon) if !daemon.kubeconfig().exists() && daemon.address().is_none() => {
                    bail!("no platform found; run `allot create cluster NAME` to start one, or pass --kubeconfig")
                }
                Discovered::Local(daemon) if !daemon.is_in_use() => {
                    bail!("the local platform is stopped; start it with `{}`", daemon::start_command(&daemon))
                }
                Discovered::Local(daemon) => {
                    let target = Target { kubeconfig: Some(daemon.kubeconfig()), context: None };
                    PlatformClient::open(&target, warning_printer())?
                }
            };

            platform.check_release().await?;
            Ok(platform)
        })
    }
}

/// Returns the platform that granted the current context, if `allot create cluster` wrote that context. This keeps
/// `allot` working after `export KUBECONFIG=…`. Otherwise, and if flags select a server, returns `target`.
pub(super) fn follow(target: &Target) -> Target {
    let is_implicit = target.kubeconfig.is_none() && target.context.is_none();
    let files = locate(target).ok().filter(|_| is_implicit);
    let Some(granting) = files.and_then(|files| granting_platform(&Kubeconfig::load(&files).ok()?, None)) else {
        return target.clone();
    };
    // All jobs of a user share `~/.kube/config`, so `XDG_DATA_HOME` decides between their local platforms.
    let is_from_local = granting.kubeconfig.as_ref().is_some_and(|path| path.ends_with("allot/kubeconfig"));
    match Daemon::new(None) {
        Ok(daemon) if is_from_local && !has_kubeconfig_variable() => {
            Target { kubeconfig: Some(daemon.kubeconfig()), context: None }
        }
        Ok(_) | Err(_) => granting,
    }
}

/// Returns the namespace and the name in kubectl's current context, if `allot create cluster` wrote that context.
pub fn current_cluster() -> Option<(String, String)> {
    let default = std::env::home_dir().map(|home| home.join(".kube/config")).filter(|_| !has_kubeconfig_variable());
    let kubeconfig = Kubeconfig::load(&locate(&Target { kubeconfig: default, context: None }).ok()?).ok()?;
    let context = kubeconfig.context(None).ok()?;
    let (namespace, name) = context.name.strip_prefix(CONTEXT_PREFIX)?.split_once('/')?;
    Some((namespace.to_owned(), name.to_owned()))
}

/// Returns the platform from which the given or current context fetches its token.
pub(crate) fn granting_platform(kubeconfig: &Kubeconfig, context: Option<&str>) -> Option<Target> {
    let context = kubeconfig.context(context).ok().filter(|context| context.name.starts_with(CONTEXT_PREFIX))?;
    let arguments = context.user.value("exec")["args"].as_array()?;
    let value = |flag: &str| arguments.iter().skip_while(|argument| *argument != flag).nth(1)?.as_str();
    Some(Target {
        kubeconfig: Some(PathBuf::from(value("--kubeconfig")?)),
        context: value("--context").map(str::to_owned),
    })
}

/// Returns whether the context comes from the kubeconfig of the default data directory, which may not exist yet.
fn is_local(files: &[PathBuf], context: Option<&str>) -> bool {
    let Ok(daemon) = Daemon::new(None) else { return false };
    let local = daemon.kubeconfig();
    let merged = Kubeconfig::load(files).unwrap_or_default();
    match merged.context(context) {
        Ok(selected) => selected.name == daemon::CLUSTER_NAME && selected.files == [local.as_path()],
        Err(_) => context.is_none_or(|name| name == daemon::CLUSTER_NAME) && files == [local],
    }
}

fn has_no_context(files: &[PathBuf]) -> bool {
    Kubeconfig::load(files).is_ok_and(|kubeconfig| kubeconfig.current_context().is_none())
}

/// Returns a connection to the server, or `None` if it does not serve the Allotment API.
async fn probe(target: &Target, timeout: Duration) -> anyhow::Result<Option<PlatformClient>> {
    let platform = PlatformClient::open(target, warning_printer())?;
    let server = &platform.server;
    // The timeout excludes the credential plugin. A slow login must not make a command fall back to another platform.
    let request = http::Request::get(format!("/apis/{API_VERSION}")).extension(RequestTimeout(timeout));
    match platform.client.request::<APIResourceList>(request.body(Vec::new())?).await {
        Ok(list) => Ok(has_grants(&list).then_some(platform)),
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        Err(error @ kube::Error::Api(_)) => bail!(explain(&error)),
        Err(error) => bail!("cannot reach {server}: {}", root_cause(&error)),
    }
}

/// Returns whether the server is known to serve the Allotment API.
pub async fn is_platform(client: &kube::Client) -> bool {
    client.list_api_group_resources(API_VERSION).await.is_ok_and(|list| has_grants(&list))
}

fn has_grants(list: &APIResourceList) -> bool {
    list.resources.iter().any(|resource| resource.name == "clusterrequestgrants")
}
