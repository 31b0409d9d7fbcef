//! The Cluster behind the host `local`, which has a node on the platform's machine.

use std::path::PathBuf;
use std::time::Duration;

use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::hosts::HostConfig;
use allotment_api::names::{CLUSTERS_NAMESPACE, PLANES_NAMESPACE};
use allotment_api::nodes::NodePool;
use allotment_api::reasons::HostCondition;
use allotment_api::requests::{ClusterRequestSpec, ExtendedClusterRequest, ObjectRef, RequestExtensions};
use allotment_client::connection::Discovered;
use allotment_client::creation::{ensure_request, wait_until_ready};
use allotment_client::hosts::{self, Addition, Source};
use allotment_client::local_nodes::{Pulls, control_plane_at, unless_start_fails, wait_until_started};
use allotment_client::scope::Scope;
use allotment_client::{deletion, errors};
use allotment_core::nodes::images::{INGRESS, LOAD_BALANCERS};
use allotment_core::nodes::{NodeNetwork, Rootless};
use allotment_processes::nodes::{ProgramImage, check_for_setup, load_image};
use allotment_system::daemon::Daemon;
use allotment_system::exit::Failure;
use allotment_system::files::private_temp_dir;
use allotment_views::host::{self, HostSummary};
use anyhow::{Context as _, anyhow};
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use super::nearby_host;
use super::recovery::{restart_failed_node, unless_disk_fills};
use crate::cli::Settings;
use crate::commands::local;
use crate::commands::setup::{self, Consent};
use crate::output::note;

pub(crate) const NAME: &str = "local";
/// The image that is built from this machine's BusyBox.
pub(crate) const BUSYBOX_IMAGE: &str = "localhost/busybox:allot";
/// The ClusterRequest, in a namespace that only operators can read.
const REQUEST: &str = "local-host";
const NOBODY: u32 = 65534;
/// Browsers and curl resolve every name below this domain to 127.0.0.1.
const DOMAIN: &str = "localhost";
const DEFAULT_LOAD_BALANCERS: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Makes this machine the host for a request that no host serves, if the platform is the local one and the user agrees.
/// If it cannot run a node, offers a cluster that the user has. Returns a scope for the restarted platform.
pub(crate) async fn offer(scope: &Scope, name: &str, yes: bool, timeout: Duration) -> Result<Option<Scope>, Failure> {
    let daemon = Daemon::new(None).ok().filter(|daemon| daemon.url().as_ref() == Some(&scope.platform.server));
    let Some(daemon) = daemon else { return Ok(None) };
    let request = scope.get::<ExtendedClusterRequest>(name).await?;
    let needs_host =
        request.is_some_and(|it| it.status.is_some_and(|status| host::needs_host(&it.spec.base, &status.base.reason)));
    // A user who cannot list the hosts cannot add one.
    let Some(hosts) = list_hosts(scope).await.ok().filter(|_| needs_host) else { return Ok(None) };
    let is_unfinished =
        |host: &HostConfig, name: &str| host.name_any() == name && HostSummary::new(host).ready.passed != Some(true);
    let machine = check_for_setup(&local::assets(&Settings::after_restart(&daemon)));
    let steps = match (&hosts[..], machine) {
        ([], Ok(())) => {
            vec![format!("Start a node, which pulls the images of its add-ons, and make it the host {NAME}.")]
        }
        ([own], _) if is_unfinished(own, NAME) => Vec::new(),
        ([], Err(problem)) => return nearby_host::offer(scope, problem, yes, timeout).await,
        ([own], Err(problem)) if is_unfinished(own, nearby_host::NAME) => {
            return nearby_host::offer(scope, problem, yes, timeout).await;
        }
        _ => return Ok(None),
    };
    let has_agreed = match Consent::of(yes) {
        Some(consent) => setup::ensure(&daemon, consent, &steps).await?,
        None => false,
    };
    if !has_agreed {
        note("This machine was not set up to run Pods. To do that without a question, add --yes.");
        return Ok(None);
    }
    let scope = Scope::new(Discovered::Local(daemon).connect().await?, Some(&scope.namespace), timeout);
    note("Starting the node. If you interrupt this command, run it again to continue.");
    let mut settings = hosts::Settings::default();
    let source = prepare(&scope, &mut settings).await?;
    note("Checking the host.");
    let addition = Addition { name: NAME, source, settings };
    let mut host = unless_disk_fills(&scope, addition.run(&scope)).await?.summary;
    // While the add-ons start on a slow machine, the API server can miss the check's deadline.
    while host.failure().is_some_and(|check| check.name == HostCondition::Connected.as_str())
        && scope.remaining() > RETRY_DELAY
    {
        tokio::time::sleep(RETRY_DELAY).await;
        host = unless_disk_fills(&scope, addition.run(&scope)).await?.summary;
    }
    if let Some(check) = host.failure() {
        let fix = "correct that and run this command again; `allot doctor` may say more";
        return Err(anyhow!("host {NAME} is not ready: {}\nhint: {fix}", check.message).into());
    }
    note(&format!("Host {NAME} is ready."));
    Ok(Some(scope))
}

/// Starts the host's Cluster, and completes the settings. A new host offers what the Cluster's add-ons provide.
pub(crate) async fn prepare(scope: &Scope, settings: &mut hosts::Settings) -> Result<Source, Failure> {
    let busybox = find_busybox(&Settings::after_restart(&daemon_of(scope)?));
    let existing = list_hosts(scope).await?.into_iter().find(|host| host.name_any() == NAME);
    // The first checks of the host would otherwise wait for their own pull to fail.
    let has_passed = existing.as_ref().is_some_and(|host| HostSummary::new(host).ready.passed == Some(true));
    let has_image = busybox.is_ok() || settings.busybox_image.is_some() || has_passed;
    let pulls = if has_image { Pulls::Optional } else { Pulls::Needed };
    let cluster = unless_disk_fills(scope, Box::pin(ensure_cluster(scope, pulls))).await?;
    let plane =
        control_plane_at(&scope.platform, &cluster).await?.context("the host's Cluster has no control plane")?;
    if let Ok(busybox) = busybox {
        match load_busybox(scope, &plane, busybox).await {
            Ok(()) if existing.is_none() => _ = settings.busybox_image.get_or_insert_with(|| BUSYBOX_IMAGE.to_owned()),
            Ok(()) => {}
            Err(error) => note(&format!("warning: the checks must download their image: {}", errors::describe(&error))),
        }
    }
    use_gateway(scope, &cluster, settings).await;

    let pool = scope.with_namespace(PLANES_NAMESPACE).get::<NodePool>(&plane.name_any()).await?;
    let (add_ons, traffic) = (pool.and_then(|it| it.spec.template.add_ons).unwrap_or_default(), &mut settings.traffic);
    let port = NodeNetwork::recorded(&plane).and_then(|it| it.ingress_port).filter(|_| add_ons.is_enabled(INGRESS));
    let current = existing.as_ref().map(|host| host.spec.ingress.as_ref().map_or("", |it| &it.domain));
    if let Some(port) = port.filter(|_| traffic.domain.as_deref().or(current).is_none_or(|it| it == DOMAIN)) {
        traffic.domain = Some(DOMAIN.to_owned());
        (traffic.http_port, traffic.https_port) =
            (traffic.http_port.or(Some(port)), traffic.https_port.or(port.checked_add(1)));
        if traffic.classes.is_empty() && current != Some(DOMAIN) {
            (traffic.classes, traffic.namespaces) = (vec!["allot".to_owned()], vec!["kube-system".to_owned()]);
        }
    }
    // A load balancer takes a port of this machine, which the users of other machines must not do by default.
    let is_private = daemon_of(scope)?.address().is_some_and(|address| address.ip().is_loopback());
    if existing.is_none() && is_private && add_ons.is_enabled(LOAD_BALANCERS) {
        traffic.load_balancers.get_or_insert(DEFAULT_LOAD_BALANCERS);
    }
    Ok(Source::Cluster(cluster))
}

/// Makes the Pods of a Cluster with rootless nodes reach the platform through its gateway, unless the settings differ.
pub(super) async fn use_gateway(scope: &Scope, cluster: &ObjectRef, settings: &mut hosts::Settings) {
    let mut cluster = cluster.clone();
    cluster.namespace.get_or_insert_with(|| scope.namespace.clone());
    let network =
        control_plane_at(&scope.platform, &cluster).await.ok().flatten().and_then(|it| NodeNetwork::recorded(&it));
    if let Some(NodeNetwork { api_server, rootless: Some(Rootless { platform_port, .. }), .. }) = network
        && settings.platform_address.is_none()
    {
        settings.platform_address = Some(format!("{}:{platform_port}", api_server.ip()));
        settings.listen_address = Some(format!("127.0.0.1:{platform_port}"));
    }
}

fn daemon_of(scope: &Scope) -> anyhow::Result<Daemon> {
    Daemon::of_kubeconfig(&scope.platform.kubeconfig).map_or_else(|| Daemon::new(None), Ok)
}

/// Requests the Cluster unless it exists, and waits for its node and its add-ons.
async fn ensure_cluster(scope: &Scope, pulls: Pulls) -> Result<ObjectRef, Failure> {
    let scope = scope.with_namespace(CLUSTERS_NAMESPACE);
    let existing = scope.get::<ExtendedClusterRequest>(REQUEST).await?;
    let is_foreign = |host: &HostConfig| host.name_any() == NAME && !existing.as_ref().is_some_and(|it| uses(host, it));
    if list_hosts(&scope).await?.iter().any(is_foreign) {
        return Err(anyhow!(
            "host {NAME} uses another cluster; to replace it, run `allot host remove {NAME}` first, with --force \
             if that cluster is lost"
        )
        .into());
    }
    if let Some(request) = &existing {
        restart_failed_node(&scope, NAME, request).await?;
    }
    let nodes = existing.and_then(|request| request.spec.extensions.nodes).unwrap_or(1);
    let mut extensions = RequestExtensions::default();
    extensions.nodes = Some(nodes);
    let is_new = ensure_request(&scope, REQUEST, ClusterRequestSpec::default(), &extensions, &[]).await?;
    let start = async {
        let request = wait_until_ready(&scope, REQUEST, is_new).await?;
        wait_until_started(&scope, &request, pulls).await?;
        Ok(request)
    };
    let request = unless_start_fails(&scope, REQUEST, pulls, start).await?;
    Ok(request.status.and_then(|status| status.base.cluster_ref).context("the granted request names no Cluster")?)
}

/// Returns this machine's BusyBox.
pub(crate) fn find_busybox(flags: &[String]) -> anyhow::Result<PathBuf> {
    local::assets(flags).find_tool("busybox").context("busybox is not installed; install it with your package manager")
}

/// Builds [`BUSYBOX_IMAGE`] and loads it into the nodes.
async fn load_busybox(scope: &Scope, plane: &NestedControlPlane, busybox: PathBuf) -> anyhow::Result<()> {
    let (programs, entry_point) = (vec![busybox], vec!["busybox".to_owned()]);
    let dir = private_temp_dir("allot-image-").context("cannot create a temporary directory")?;
    let archive = dir.path().join("busybox.tar");
    ProgramImage { name: BUSYBOX_IMAGE.to_owned(), programs, scripts: &[], entry_point, user: NOBODY }
        .write(&archive)?;
    load_image(daemon_of(scope)?.data_dir(), &plane.uid().unwrap_or_default(), &archive, None).await.map(drop)
}

/// Tells an operator that the host's node keeps running without clusters.
pub(crate) async fn report_if_idle(scope: &Scope) {
    let hosts = hosts::list(&scope.platform).await.unwrap_or_default();
    if hosts.iter().any(|host| host.name == NAME && host.clusters == Some(0))
        && let Ok(Some(_)) = scope.with_namespace(CLUSTERS_NAMESPACE).get::<ExtendedClusterRequest>(REQUEST).await
    {
        note(&format!(
            "Host {NAME} has no clusters, but its node keeps running and uses memory. To stop it, run `allot down`. To \
             delete it, run `allot host remove {NAME}`."
        ));
    }
}

/// Deletes the Cluster unless a host uses it, and describes the result. Returns `None` if it does not exist.
pub(super) async fn delete_cluster(scope: &Scope) -> anyhow::Result<Option<String>> {
    let scope = scope.with_namespace(CLUSTERS_NAMESPACE);
    let request = scope.get::<ExtendedClusterRequest>(REQUEST).await?;
    let Some(request) = request.filter(|request| request.spec.extensions.nodes.is_some()) else { return Ok(None) };
    Ok(Some(match list_hosts(&scope).await?.iter().find(|host| uses(host, &request)) {
        Some(host) => {
            format!("Cluster {CLUSTERS_NAMESPACE}/{REQUEST} remains, because host {} uses it.", host.name_any())
        }
        None => deletion::delete(&scope, &request).await?,
    }))
}

fn uses(host: &HostConfig, request: &ExtendedClusterRequest) -> bool {
    let cluster = request.status.as_ref().and_then(|status| status.base.cluster_ref.as_ref());
    cluster.is_some() && host.spec.host.cluster_ref.as_ref() == cluster
}

async fn list_hosts(scope: &Scope) -> anyhow::Result<Vec<HostConfig>> {
    let hosts = Api::all(scope.platform.client.clone()).list(&ListParams::default()).await;
    Ok(hosts.map_err(|error| anyhow!("cannot list the hosts: {}", errors::explain(&error)))?.items)
}
