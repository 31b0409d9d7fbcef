//! The Cluster behind the host `local`, which has a node on the platform's machine.

use std::path::PathBuf;

use allotment_api::hosts::HostConfig;
use allotment_api::names::CLUSTERS_NAMESPACE;
use allotment_api::requests::{ClusterRequestSpec, ExtendedClusterRequest, ObjectRef, RequestExtensions};
use allotment_client::creation::{ensure_request, wait_until_ready};
use allotment_client::scope::Scope;
use allotment_client::{deletion, errors};
use allotment_processes::nodes::{ProgramImage, load_image};
use allotment_system::daemon::Daemon;
use allotment_system::exit::Failure;
use allotment_system::files::private_temp_dir;
use anyhow::{Context as _, anyhow};
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use crate::cli::Settings;
use crate::commands::load::find_control_plane;
use crate::commands::local;

pub(crate) const NAME: &str = "local";
/// The image that is built from this machine's BusyBox.
pub(crate) const BUSYBOX_IMAGE: &str = "localhost/busybox:allot";
/// The ClusterRequest, in a namespace that only operators can read.
const REQUEST: &str = "local-host";
const NOBODY: u32 = 65534;

/// Returns the arguments that select the host's cluster in a suggested command.
pub(super) fn selector() -> String {
    format!("{REQUEST} -n {CLUSTERS_NAMESPACE}")
}

/// Requests the Cluster unless it exists, and waits for its node.
pub(crate) async fn ensure_cluster(scope: &Scope) -> Result<ObjectRef, Failure> {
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
    let nodes = existing.and_then(|request| request.spec.extensions.nodes).unwrap_or(1);
    let mut extensions = RequestExtensions::default();
    extensions.nodes = Some(nodes);
    let is_new = ensure_request(&scope, REQUEST, ClusterRequestSpec::default(), &extensions, &[]).await?;
    let request = wait_until_ready(&scope, REQUEST, is_new).await?;
    Ok(request.status.and_then(|status| status.base.cluster_ref).context("the granted request names no Cluster")?)
}

/// Returns this machine's BusyBox.
pub(crate) fn find_busybox(flags: &[String]) -> anyhow::Result<PathBuf> {
    local::assets(flags).find_tool("busybox").context("busybox is not installed; install it with your package manager")
}

/// Builds [`BUSYBOX_IMAGE`] and loads it into the nodes.
pub(crate) async fn load_busybox(scope: &Scope) -> Result<(), Failure> {
    let daemon = Daemon::of_kubeconfig(&scope.platform.kubeconfig).map_or_else(|| Daemon::new(None), Ok)?;
    let (programs, entry_point) = (vec![find_busybox(&Settings::after_restart(&daemon))?], vec!["busybox".to_owned()]);
    let dir = private_temp_dir("allot-image-").context("cannot create a temporary directory")?;
    let archive = dir.path().join("busybox.tar");
    ProgramImage { name: BUSYBOX_IMAGE.to_owned(), programs, entry_point, user: NOBODY }.write(&archive)?;
    let plane = find_control_plane(&scope.platform, CLUSTERS_NAMESPACE, REQUEST).await?;
    let uid = plane.and_then(|plane| plane.uid()).context("the host's Cluster has no control plane")?;
    load_image(daemon.data_dir(), &uid, &archive, None).await?;
    Ok(())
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
