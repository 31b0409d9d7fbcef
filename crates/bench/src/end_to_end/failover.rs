//! Kills or stops the leader of three replicas on etcd. It needs `ALLOTMENT_KUBERNETES`.

use std::path::Path;
use std::time::{Duration, Instant};

use allotment_machinery::env::Entropy as _;
use allotment_system::env::RandomBytes;
use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use serde_json::json;
use tempfile::{TempDir, tempdir};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::baseline::{BASELINE, with_baseline};
use super::kubernetes::start_etcd;
use super::load::grant_all;
use super::platform::{DEDICATED, request_kubeconfig, start_platform_with, watch_secrets};
use super::rest::http_get;
use super::server::Server;
use crate::figure::{Figure, grouped, maximum, plain, seconds};
use crate::row::Row;
use crate::scale::scaled;

/// The time that the clients run before the kill.
const WARM_UP: Duration = Duration::from_secs(2);
/// The pause between a client's requests, which leaves CPU time for the failover.
const REQUEST_INTERVAL: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(120);
const HANDOVERS: usize = 3;

/// Kills the leader while clients use the other two replicas.
#[tokio::main]
pub(crate) async fn crash(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let etcd = start_etcd(dir.path()).await?;
    let url = etcd.etcd_url();
    let (granted, traffic) =
        timeout(TIMEOUT, kill_leader(binary, &["--etcd-servers", &url])).await.context("no failover")??;
    let requests = grouped(traffic.iter().map(|client| client.requests).sum());
    let failures: usize = traffic.iter().map(|client| client.failures).sum();
    let gaps: Vec<_> = traffic.iter().map(|client| client.longest_gap).collect();
    Row::new(format!("Failures among {requests} requests to the other replicas"), plain(failures as f64))
        .exactly(0)
        .report()?;
    Row::new("Longest gap between a client's responses", maximum(&gaps)).report()?;
    Row::new("From the kill to the first response of a newly requested cluster", granted).under(seconds(20.0)).report()
}

/// Stops the leader cleanly.
#[tokio::main]
pub(crate) async fn handover(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let etcd = start_etcd(dir.path()).await?;
    let url = etcd.etcd_url();
    let [(ours, theirs)] = with_baseline(binary, HANDOVERS, async |binary| stop_leader(binary, &url).await).await?;
    Row::new(format!("From the leader's SIGTERM to a grant by the next leader, p50 of {}", scaled(HANDOVERS)), ours)
        .under(seconds(1.0))
        .beside(BASELINE, theirs)
        .report()
}

async fn stop_leader(binary: &Path, etcd_url: &str) -> Result<[Figure; 1]> {
    let (dirs, prefix) = ([tempdir()?, tempdir()?, tempdir()?], format!("/{}", RandomBytes.uid()));
    let flags = ["--etcd-servers", etcd_url, "--etcd-prefix", &prefix];
    let (leader, survivors) = start_replicas(binary, &dirs, &flags).await?;
    let admin = survivors[0].ready_client().await?;
    grant_all(&admin, DEDICATED, 0..1, 1).await?;
    let stopped = Instant::now();
    // The old leader could still grant a request that arrives before its exit.
    ensure!(leader.terminate()?.success(), "the leader did not stop cleanly");
    grant_all(&admin, DEDICATED, 1..2, 0).await?;
    Ok([stopped.elapsed().into()])
}

/// Returns the leader and the other replicas. The leader acquires the Lease before they start.
async fn start_replicas(binary: &Path, dirs: &[TempDir; 3], flags: &[&str]) -> Result<(Server, [Server; 2])> {
    let (leader, _) = start_platform_with(binary, dirs[0].path(), flags).await?;
    let second = Server::start_with(binary, dirs[1].path(), flags).await?;
    Ok((leader, [second, Server::start_with(binary, dirs[2].path(), flags).await?]))
}

/// Returns the time from the kill to the first response of a newly requested cluster, and each client's traffic.
async fn kill_leader(binary: &Path, flags: &[&str]) -> Result<(Duration, Vec<Traffic>)> {
    let dirs = [tempdir()?, tempdir()?, tempdir()?];
    let (leader, survivors) = start_replicas(binary, &dirs, flags).await?;
    let admin = survivors[0].client().await?;
    let mut events = watch_secrets(&admin).await?;
    let existing = request_kubeconfig(&admin, &mut events, "existing").await?;
    let mut clients = Vec::new();
    for survivor in &survivors {
        clients.push(connect(Kubeconfig::read_from(&survivor.kubeconfig)?, survivor).await?);
        clients.push(connect(existing.clone(), survivor).await?);
    }

    let stop = CancellationToken::new();
    let traffic = try_join_all(clients.into_iter().enumerate().map(|(id, client)| write_and_read(client, id, &stop)));
    let failover = async {
        sleep(WARM_UP).await;
        let killed = Instant::now();
        // Dropping a server sends SIGKILL.
        drop(leader);
        let cluster = connect(request_kubeconfig(&admin, &mut events, "new").await?, &survivors[1]).await?;
        cluster.request_text(http_get("/api/v1/namespaces")?).await?;
        stop.cancel();
        Ok(killed.elapsed())
    };
    tokio::try_join!(failover, traffic)
}

/// Connects to `replica` instead of the kubeconfig's host, as a load balancer would. The client never retries.
async fn connect(kubeconfig: Kubeconfig, replica: &Server) -> Result<Client> {
    let options = KubeConfigOptions::default();
    let own = Config::from_custom_kubeconfig(Kubeconfig::read_from(&replica.kubeconfig)?, &options).await?;
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &options).await?;
    let mut url = config.cluster_url.into_parts();
    url.authority = own.cluster_url.authority().cloned();
    config.cluster_url = http::Uri::from_parts(url)?;
    config.default_retry = false;
    Ok(Client::try_from(config)?)
}

/// The requests of one client.
#[derive(Default)]
struct Traffic {
    requests: usize,
    failures: usize,
    /// The longest time without a successful response.
    longest_gap: Duration,
}

/// Writes and reads a ConfigMap in turn until `stop`. Fails if a read misses an acknowledged write.
async fn write_and_read(client: Client, id: usize, stop: &CancellationToken) -> Result<Traffic> {
    let (config_maps, name) = (Api::<ConfigMap>::namespaced(client, "default"), format!("client-{id}"));
    let (mut traffic, mut last_success, mut acknowledged) = (Traffic::default(), Instant::now(), 0);
    while !stop.is_cancelled() {
        let response = if traffic.requests.is_multiple_of(2) {
            let patch = Patch::Apply(json!({
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name},
                "data": {"version": traffic.requests.to_string()}
            }));
            config_maps.patch(&name, &PatchParams::apply("figures"), &patch).await
        } else {
            config_maps.get(&name).await
        };
        traffic.requests += 1;
        traffic.longest_gap = traffic.longest_gap.max(last_success.elapsed());
        match response {
            Ok(config_map) => {
                let version: usize = config_map.data.unwrap_or_default().get("version").context("no data")?.parse()?;
                ensure!(version >= acknowledged, "{name} has version {version} after {acknowledged} was acknowledged");
                (acknowledged, last_success) = (version, Instant::now());
            }
            Err(_) => traffic.failures += 1,
        }
        sleep(REQUEST_INTERVAL).await;
    }
    Ok(traffic)
}
