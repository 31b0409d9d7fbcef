//! Scheduler benchmarks: grant throughput, latency at a steady arrival rate, and a landscape with 10,000 Clusters and
//! 100,000 requests.

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use kube::api::{Api, ApiResource, DynamicObject, PostParams};
use kube::core::GroupVersionKind;
use kube::runtime::watcher;
use kube::{Client, ResourceExt as _};
use serde_json::json;
use tempfile::tempdir;

use super::platform::{MAX_CONCURRENCY, NAMESPACE, api, object, start_platform, wait_for_clusters};
use super::report;
use super::rest::http_get;
use super::server::Server;

/// The number of existing Clusters in `grants` and `arrivals`.
const CLUSTERS: usize = 100;
const GRANTS: usize = 20_000;
/// The maximum number of tenants per Cluster.
const CAPACITY: usize = 1000;
/// The requests per second in `arrivals`.
const RATE: usize = 200;
const SECONDS: usize = 60;
/// The number of requests in `landscape`.
const REQUESTS: usize = 100_000;
const TENANTS_PER_CLUSTER: usize = 10;
const EXPLAIN_SAMPLES: usize = 50;
const PURPOSE: &str = "shared";

/// Measures grants per second, first across many Clusters and then on a single one.
pub(super) async fn grants(binary: &Path) -> Result<()> {
    for (clusters, count) in [(CLUSTERS, GRANTS), (1, CAPACITY)] {
        let dir = tempdir()?;
        let (server, client) = start_shared(binary, dir.path(), clusters, CAPACITY).await?;
        let mut granted = Granted::watch(&client).await?;
        let before = server.cpu_time()?;
        let started = Instant::now();
        let (_, ()) = tokio::try_join!(create_requests(&client, 0..count), granted.wait(count))?;
        let seconds = started.elapsed().as_secs_f64();
        println!(
            "{count} requests into {clusters} Clusters: {seconds:.2} s, {:.0} grants/s, {:.2} ms of CPU time each",
            count as f64 / seconds,
            (server.cpu_time()? - before) * 1e3 / count as f64
        );
    }
    Ok(())
}

/// Measures grant latency under open-loop load.
pub(super) async fn arrivals(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (_server, client) = start_shared(binary, dir.path(), CLUSTERS, CAPACITY).await?;
    let mut granted = Granted::watch(&client).await?;
    let requests = api(&client, "v1alpha1", "ClusterRequest");
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / u32::try_from(RATE)?);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Burst);
    let mut sent = HashMap::new();
    let mut creating = tokio::task::JoinSet::new();
    let mut times = Vec::new();
    while times.len() < RATE * SECONDS {
        tokio::select! {
            biased;
            name = granted.next() => {
                let at: &Instant = sent.get(&name?).context("granted before it was sent")?;
                times.push(at.elapsed());
            }
            scheduled = ticks.tick(), if sent.len() < RATE * SECONDS => {
                let name = format!("a{}", sent.len());
                let request = object("v1alpha1", "ClusterRequest", &name, json!({"purposes": [PURPOSE]}))?;
                // Measure from the scheduled time to avoid coordinated omission.
                sent.insert(name, scheduled.into_std());
                let requests = requests.clone();
                creating.spawn(async move { requests.create(&PostParams::default(), &request).await.map(drop) });
            }
        }
    }
    while let Some(created) = creating.join_next().await {
        created??;
    }
    report(&format!("request to grant at {RATE} requests/s"), &mut times);
    Ok(())
}

/// Measures memory, restart time and `allot explain` latency on a large landscape.
pub(super) async fn landscape(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_shared(binary, dir.path(), 0, TENANTS_PER_CLUSTER).await?;
    let mut granted = Granted::watch(&client).await?;
    let started = Instant::now();
    let grow = async {
        for tenth in 1..=10 {
            let before = started.elapsed().as_secs_f64();
            granted.wait(REQUESTS / 10).await?;
            println!(
                "{} granted after {:.0} s, {:.0}/s in this batch, resident {} MB",
                tenth * REQUESTS / 10,
                started.elapsed().as_secs_f64(),
                (REQUESTS / 10) as f64 / (started.elapsed().as_secs_f64() - before),
                megabytes(&server)?
            );
        }
        anyhow::Ok(())
    };
    tokio::try_join!(create_requests(&client, 0..REQUESTS), grow)?;
    let seconds = started.elapsed().as_secs_f64();
    println!(
        "{REQUESTS} requests, {TENANTS_PER_CLUSTER} to a Cluster: granted in {seconds:.0} s, {:.0}/s",
        REQUESTS as f64 / seconds
    );
    wait_for_clusters(&client, "allot-clusters", REQUESTS / TENANTS_PER_CLUSTER).await?;
    println!("all Clusters are up after {:.0} s, resident {} MB", started.elapsed().as_secs_f64(), megabytes(&server)?);
    measure_explain(binary, &server, "grown")?;
    drop((granted, client, server));

    let started = Instant::now();
    let server = Server::start(binary, dir.path()).await?;
    let client = server.client().await?;
    while !client
        .request_text(http_get("/readyz?verbose")?)
        .await
        .is_ok_and(|text| text.contains("readyz check passed"))
    {
        ensure!(started.elapsed() < Duration::from_secs(120), "not ready after two minutes");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let ready = started.elapsed();
    let mut granted = Granted::watch(&client).await?;
    create_requests(&client, REQUESTS..REQUESTS + 1).await?;
    granted.wait(1).await?;
    println!(
        "restarted: ready after {:.2} s, a new request granted after {:.2} s, resident {} MB",
        ready.as_secs_f64(),
        started.elapsed().as_secs_f64(),
        megabytes(&server)?
    );
    measure_explain(binary, &server, "restarted")?;
    tokio::time::sleep(Duration::from_secs(60)).await;
    println!("60 s later: resident {} MB", megabytes(&server)?);
    Ok(())
}

fn megabytes(server: &Server) -> Result<u64> {
    Ok(server.resident()? / 1000)
}

/// Measures `allot explain request`, including process startup.
fn measure_explain(binary: &Path, server: &Server, when: &str) -> Result<()> {
    let mut times = Vec::new();
    for number in 0..EXPLAIN_SAMPLES {
        let name = format!("a{}", number * (REQUESTS / EXPLAIN_SAMPLES));
        let started = Instant::now();
        let output = Command::new(binary)
            .args(["explain", "request", &name, "-n", NAMESPACE, "--kubeconfig"])
            .arg(&server.kubeconfig)
            .output()?;
        times.push(started.elapsed());
        if !output.status.success() {
            bail!("explain {name}: {}", String::from_utf8_lossy(&output.stderr));
        }
    }
    report(&format!("explain request, {when}"), &mut times);
    Ok(())
}

/// Starts a server with a shared Purpose and `clusters` ready Clusters for it.
async fn start_shared(binary: &Path, dir: &Path, clusters: usize, capacity: usize) -> Result<(Server, Client)> {
    let (server, client) = start_platform(binary, dir).await?;
    let resource = |kind| ApiResource::from_gvk(&GroupVersionKind::gvk("cluster.openmcp.cloud", "v1alpha1", kind));
    let purposes: Api<DynamicObject> = Api::all_with(client.clone(), &resource("Purpose"));
    let purpose = object("v1alpha1", "Purpose", PURPOSE, json!({"dedicated": false, "maxTenants": capacity}))?;
    purposes.create(&PostParams::default(), &purpose).await?;
    let cluster_api: Api<DynamicObject> = Api::namespaced_with(client.clone(), "allot-clusters", &resource("Cluster"));
    for number in 0..clusters {
        let spec = json!({
            "clusterProviderRef": {"name": "local", "profile": "local"}, "purposes": [PURPOSE], "dedicated": false
        });
        cluster_api
            .create(&PostParams::default(), &object("v1alpha1", "Cluster", &format!("c{number}"), spec)?)
            .await?;
    }
    wait_for_clusters(&client, "allot-clusters", clusters).await?;
    Ok((server, client))
}

/// Creates the numbered requests concurrently.
async fn create_requests(client: &Client, numbers: std::ops::Range<usize>) -> Result<()> {
    let requests = api(client, "v1alpha1", "ClusterRequest");
    let create = async |number: usize| {
        let request = object("v1alpha1", "ClusterRequest", &format!("a{number}"), json!({"purposes": [PURPOSE]}))?;
        requests.create(&PostParams::default(), &request).await?;
        Ok::<_, anyhow::Error>(())
    };
    futures::stream::iter(numbers).map(create).buffer_unordered(MAX_CONCURRENCY).try_collect::<Vec<()>>().await?;
    Ok(())
}

/// A watch that reports each granted request once.
struct Granted {
    events: BoxStream<'static, watcher::Result<watcher::Event<DynamicObject>>>,
    seen: std::collections::HashSet<String>,
}

impl Granted {
    /// Starts the watch, ignoring existing requests.
    async fn watch(client: &Client) -> Result<Granted> {
        let requests = api(client, "v1alpha1", "ClusterRequest");
        let mut granted =
            Granted { events: watcher(requests, watcher::Config::default()).boxed(), seen: Default::default() };
        loop {
            match granted.events.try_next().await?.context("the watch ended")? {
                watcher::Event::InitDone => return Ok(granted),
                watcher::Event::InitApply(request) => _ = granted.seen.insert(request.name_any()),
                _ => {}
            }
        }
    }

    /// Returns the name of the next granted request.
    async fn next(&mut self) -> Result<String> {
        loop {
            let watcher::Event::Apply(request) = self.events.try_next().await?.context("the watch ended")? else {
                continue;
            };
            let status = request.data["status"]["status"].as_str().unwrap_or_default();
            ensure!(status != "Denied", "{} is Denied: {}", request.name_any(), request.data["status"]);
            if status == "Granted" && self.seen.insert(request.name_any()) {
                return Ok(request.name_any());
            }
        }
    }

    async fn wait(&mut self, count: usize) -> Result<()> {
        for _ in 0..count {
            self.next().await?;
        }
        Ok(())
    }
}
