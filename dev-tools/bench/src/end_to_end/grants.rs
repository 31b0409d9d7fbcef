//! The rate of grants on shared and on new dedicated clusters, and their latency at a steady arrival rate.

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use kube::Client;
use kube::api::{Api, ApiResource, DynamicObject, PostParams};
use kube::core::GroupVersionKind;
use serde_json::json;
use tempfile::tempdir;

use super::load::{Progress, create_request, grant_all};
use super::platform::{DEDICATED, object, start_platform, wait_for_clusters};
use super::rest::wait_for_last_write;
use super::rounds::in_rounds;
use super::server::Server;
use crate::figure::{Figure, grouped, millis, p50, p99, per_second, rate, seconds};
use crate::row::Row;
use crate::scale::scaled;

/// The number of existing Clusters in `grants` and `arrivals`.
const CLUSTERS: usize = 100;
const REQUESTS: usize = 10_000;
/// The maximum number of tenants per Cluster.
const CAPACITY: usize = 1000;
/// The requests per second in `arrivals`.
const RATE: u32 = 200;
const ARRIVALS: usize = 4000;
const ROUNDS: usize = 3;
/// The Purpose whose requests share Clusters.
pub(super) const SHARED: &str = "shared";

/// Measures grants across many Clusters, and then on a single one.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn shared(binary: &Path) -> Result<()> {
    let count = scaled(REQUESTS);
    let target = per_second(1000.0);
    let [grants, cpu] = in_rounds(ROUNDS, async || measure_shared(binary, CLUSTERS, count).await).await?;
    Row::new(format!("{} grants on {CLUSTERS} shared clusters", grouped(count)), grants).at_least(target).report()?;
    Row::new("CPU time for each, including trailing writes", cpu).report()?;

    let count = scaled(CAPACITY);
    let [grants, _] = in_rounds(ROUNDS, async || measure_shared(binary, 1, count).await).await?;
    Row::new(format!("{} grants on one shared cluster", grouped(count)), grants).at_least(target).report()
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn dedicated(binary: &Path) -> Result<()> {
    let [clusters, cpu] = in_rounds(ROUNDS, async || measure_dedicated(binary).await).await?;
    Row::new(format!("{} new dedicated clusters", grouped(scaled(REQUESTS))), clusters).report()?;
    Row::new("CPU time for each, including trailing writes", cpu).report()
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn arrivals(binary: &Path) -> Result<()> {
    let [median, tail] = measure_arrivals(binary).await?;
    Row::new(format!("Grant latency at {RATE} requests/s, p99 of {}", grouped(scaled(ARRIVALS))), tail)
        .under(millis(50))
        .report()?;
    Row::new("The same, p50", median).report()
}

/// Returns the rate, and the server's CPU time for each request.
async fn measure_shared(binary: &Path, clusters: usize, count: usize) -> Result<[Figure; 2]> {
    let dir = tempdir()?;
    let (server, client) = start_shared(binary, dir.path(), clusters, CAPACITY).await?;
    let before = server.cpu_time()?;
    let time = grant_all(&client, SHARED, 0..count, 0).await?;
    wait_for_last_write(&client).await?;
    Ok([rate(count, time), seconds(server.cpu_time()? - before).per(count)])
}

async fn measure_dedicated(binary: &Path) -> Result<[Figure; 2]> {
    let dir = tempdir()?;
    let count = scaled(REQUESTS);
    let (server, client) = start_platform(binary, dir.path()).await?;
    let before = server.cpu_time()?;
    let time = grant_all(&client, DEDICATED, 0..count, count).await?;
    wait_for_last_write(&client).await?;
    Ok([rate(count, time), seconds(server.cpu_time()? - before).per(count)])
}

/// Returns the p50 and the p99 under open-loop load.
async fn measure_arrivals(binary: &Path) -> Result<[Figure; 2]> {
    let dir = tempdir()?;
    let count = scaled(ARRIVALS);
    let (_server, client) = start_shared(binary, dir.path(), CLUSTERS, CAPACITY).await?;
    let mut granted = Progress::of_grants(&client).await?;
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / RATE);
    let mut creating = tokio::task::JoinSet::<Result<()>>::new();
    let mut sent = HashMap::<String, Instant>::new();
    let mut times = Vec::new();
    while times.len() < count {
        tokio::select! {
            biased;
            name = granted.next_name() => times.push(sent.get(&name?).context("granted before it was sent")?.elapsed()),
            Some(created) = creating.join_next() => created??,
            scheduled = ticks.tick(), if sent.len() < count => {
                let number = sent.len();
                let client = client.clone();
                // Measure from the scheduled time to avoid coordinated omission.
                sent.insert(format!("r{number}"), scheduled.into_std());
                creating.spawn(async move { create_request(&client, SHARED, number).await });
            }
        }
    }
    Ok([p50(&times), p99(&times)])
}

/// Starts a server with a shared Purpose and `clusters` ready Clusters for it.
pub(super) async fn start_shared(
    binary: &Path,
    dir: &Path,
    clusters: usize,
    capacity: usize,
) -> Result<(Server, Client)> {
    let (server, client) = start_platform(binary, dir).await?;
    let resource = |kind| ApiResource::from_gvk(&GroupVersionKind::gvk("cluster.openmcp.cloud", "v1alpha1", kind));
    let purposes: Api<DynamicObject> = Api::all_with(client.clone(), &resource("Purpose"));
    let purpose = object("v1alpha1", "Purpose", SHARED, json!({"dedicated": false, "maxTenants": capacity}))?;
    purposes.create(&PostParams::default(), &purpose).await?;
    let cluster_api: Api<DynamicObject> = Api::namespaced_with(client.clone(), "allot-clusters", &resource("Cluster"));
    for number in 0..clusters {
        let spec = json!({
            "clusterProviderRef": {"name": "local", "profile": "local"}, "purposes": [SHARED], "dedicated": false
        });
        cluster_api
            .create(&PostParams::default(), &object("v1alpha1", "Cluster", &format!("c{number}"), spec)?)
            .await?;
    }
    wait_for_clusters(&client, "allot-clusters", clusters).await?;
    Ok((server, client))
}
