//! Ends a set-up of the local host whose disk is full, and lets the next attempt begin afresh.

use std::time::Duration;

use allotment_api::requests::ClusterRequest;
use allotment_client::calls::scope::Scope;
use allotment_client::calls::wait::{WaitStatus, until};
use allotment_client::clusters::local_nodes::control_plane_of;
use allotment_client::clusters::request_status;
use allotment_client::hosts;
use allotment_core::providers::node_pool::NodesSummary;
use allotment_processes::nodes::{disk_problem, stop_machines};
use allotment_system::daemon::Daemon;
use allotment_system::exit::Failure;
use anyhow::anyhow;
use kube::ResourceExt as _;

use crate::output::note;

const DISK_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time in which the platform notices a stopped machine.
const RESTART_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `work`, unless the disk of a platform on this machine is full first.
pub(super) async fn unless_disk_fills<T>(
    scope: &Scope,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let Some(daemon) = Daemon::of_kubeconfig(&scope.platform.kubeconfig) else { return work.await };
    let full_disk = async {
        loop {
            match disk_problem(daemon.data_dir()) {
                Some(problem) => return problem,
                None => tokio::time::sleep(DISK_POLL_INTERVAL).await,
            }
        }
    };
    tokio::select! {
        biased;
        problem = full_disk => Err(anyhow!("{problem}\nhint: then run this command again").into()),
        result = work => result,
    }
}

/// Restarts the node of the host `name` if it has failed and has no clusters. `request` is that of the host's Cluster.
///
/// A kubelet retries a failed pull only after up to five minutes, and a machine reads some programs only when it starts.
pub(super) async fn restart_failed_node(scope: &Scope, name: &str, request: &ClusterRequest) -> Result<(), Failure> {
    let Some(daemon) = Daemon::of_kubeconfig(&scope.platform.kubeconfig) else { return Ok(()) };
    let Some(cluster) = request_status::cluster(&scope.platform, request).await else { return Ok(()) };
    let hosts = hosts::list(&scope.platform).await.map_err(anyhow::Error::from)?;
    let host = hosts.iter().find(|host| host.name == name);
    let has_failed = |nodes: NodesSummary| nodes.start_failure.is_some() || nodes.pull_failure.is_some();
    let nodes_have_failed = NodesSummary::of(&cluster).is_some_and(has_failed);
    // The Cluster can also be a host under another name.
    let source = format!("Cluster {}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any());
    let is_in_use = hosts.iter().any(|host| host.source == source && host.clusters != Some(0));
    let is_ready = host.is_some_and(|host| host.ready.passed == Some(true));
    if !nodes_have_failed || is_in_use || is_ready {
        return Ok(());
    }
    let Some(plane) = control_plane_of(&scope.platform, &cluster).await? else { return Ok(()) };
    note("Restarting the node, which has failed before.");
    stop_machines(daemon.data_dir(), &plane.uid().unwrap_or_default()).await?;

    // Until then, the status has the earlier failure. If it stays, the caller reports it.
    let is_starting = |cluster: &_| {
        if NodesSummary::of(cluster).is_some_and(|nodes| nodes.starting.is_some() && !has_failed(nodes)) {
            return WaitStatus::Done;
        }
        WaitStatus::Pending("waiting for the node to restart".to_owned())
    };
    let clusters = scope.with_namespace(&cluster.namespace().unwrap_or_default()).api();
    let _ = until(clusters, &cluster.name_any(), RESTART_TIMEOUT.min(scope.remaining()), is_starting).await;
    Ok(())
}
