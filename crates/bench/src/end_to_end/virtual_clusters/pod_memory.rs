//! The platform's memory for each Pod, with many virtual clusters on simulated nodes.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::config::Kubeconfig;

use super::bench::{Bench, POLL_INTERVAL, run_deployment};
use super::kwok::simulate_nodes;
use crate::end_to_end::platform::{request_kubeconfig, watch_secrets};
use crate::end_to_end::rest::{get, wait_until};
use crate::end_to_end::server::client;
use crate::scale::scaled;

const DNS: &str = "/apis/apps/v1/namespaces/kube-system/deployments/coredns";
const MAX_CONCURRENCY: usize = 32;
/// The workload controllers drop their parsed objects within 20 seconds, and the allocator then releases the memory.
const QUIET_PERIOD: Duration = Duration::from_secs(30);

/// Gives each cluster CoreDNS and `replicas` other Pods.
pub(crate) async fn run(binary: &Path, clusters: usize, replicas: usize) -> Result<()> {
    let bench = Bench::start(binary).await?;
    let (_kwok, clusters) = (simulate_nodes(&bench).await?, scaled(clusters));
    bench.require_compute().await?;
    let (mut secrets, mut kubeconfigs) = (watch_secrets(&bench.platform).await?, Vec::new());
    for number in 0..clusters {
        kubeconfigs.push(request_kubeconfig(&bench.platform, &mut secrets, &format!("c{number}")).await?);
    }
    drop(secrets);
    tokio::time::sleep(QUIET_PERIOD / 2).await;
    let (idle, started) = (bench.server.anonymous()?, Instant::now());

    let runs = stream::iter(kubeconfigs).map(|kubeconfig| run_pods(kubeconfig, replicas));
    runs.buffer_unordered(MAX_CONCURRENCY).try_collect::<()>().await?;
    let (pods, busy) = (clusters * (replicas + 1), bench.server.anonymous()?);
    println!("{pods} Pods in {clusters} clusters are ready after {:.1?}", started.elapsed());
    tokio::time::sleep(QUIET_PERIOD).await;
    let settled = bench.server.anonymous()?;
    let each = |memory: u64| memory.saturating_sub(idle) / pods as u64;
    println!("anonymous memory: {idle} KiB with idle clusters, {settled} KiB with their Pods");
    println!("{} KiB for each Pod, and {} KiB when the last one became ready", each(settled), each(busy));
    Ok(())
}

/// Closes its connection afterwards, so that the result does not include it.
async fn run_pods(kubeconfig: Kubeconfig, replicas: usize) -> Result<()> {
    let (cluster, interval) = (client(kubeconfig).await?, POLL_INTERVAL * 3);
    run_deployment(&cluster, "web", replicas, interval).await?;
    wait_until("CoreDNS", interval, async || Ok(get(&cluster, DNS).await?["status"]["readyReplicas"] == 1)).await
}
