//! The `catalog` benchmark: the time, CPU and memory needed to re-render thousands of private profiles after their
//! parent changes.

use std::collections::HashSet;
use std::path::Path;
use std::time::{Duration, Instant};

use allotment_api::catalog::{CachedProfile, CloudProfile, PrivateCloudProfile};
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use kube::runtime::watcher;
use kube::{Client, ResourceExt};
use serde_json::{Value, json};
use tempfile::tempdir;

use super::server::Server;

const CHILDREN: usize = 5_000;
const NAMESPACES: usize = 100;
const TYPES: usize = 500;
const IMAGES: usize = 10;
const VERSIONS: usize = 40;
const MAX_CONCURRENCY: usize = 16;
const PAGE_SIZE: u32 = 250;
/// The idle time before measuring steady-state memory.
const IDLE_TIME: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(300);
const PARENT: &str = "central";

fn machine(number: usize) -> Value {
    json!({"name": format!("m5.{number}xlarge"), "cpu": format!("{}", number + 1), "gpu": "0",
        "memory": format!("{}Gi", 4 * (number + 1)), "usable": true, "architecture": "amd64"})
}

fn parent() -> Result<CloudProfile> {
    let date = |number: usize| format!("20{}-06-01T00:00:00Z", 30 + number % 10);
    let kubernetes = |number: usize| json!({"version": format!("1.{}.{}", 20 + number / 5, number % 5), "expirationDate": date(number)});
    let image = |index: usize| {
        let version = |number: usize| {
            json!({"version": format!("15.{number}.20260101"), "expirationDate": date(number),
                "architectures": ["amd64", "arm64"], "cri": [{"name": "containerd"}]})
        };
        json!({"name": format!("image-{index}"), "versions": (0..VERSIONS).map(version).collect::<Vec<_>>()})
    };
    let region = |number: usize| {
        let zone = |at: usize| json!({"name": format!("region-{number}-{at}")});
        json!({"name": format!("region-{number}"), "zones": (0..3).map(zone).collect::<Vec<_>>()})
    };
    Ok(serde_json::from_value(json!({"metadata": {"name": PARENT}, "spec": {"type": "aws",
        "kubernetes": {"versions": (0..VERSIONS).map(kubernetes).collect::<Vec<_>>()},
        "machineImages": (0..IMAGES).map(image).collect::<Vec<_>>(),
        "machineTypes": (0..TYPES).map(machine).collect::<Vec<_>>(),
        "regions": (0..20).map(region).collect::<Vec<_>>(),
        "volumeTypes": [{"name": "gp3", "class": "standard", "usable": true}]}}))?)
}

fn child(index: usize) -> Result<PrivateCloudProfile> {
    let machine_type = json!({"name": format!("own-{index}"), "cpu": "8", "gpu": "0", "memory": "16Gi"});
    Ok(serde_json::from_value(json!({"metadata": {"name": format!("own-{index}")},
        "spec": {"parent": PARENT, "machineTypes": [machine_type]}}))?)
}

/// Runs the benchmark.
pub(crate) async fn catalog(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let server = Server::start(binary, dir.path()).await?;
    let client = server.client().await?;
    let profiles = Api::<CloudProfile>::all(client.clone());
    let empty = megabytes(server.resident()?);
    profiles.create(&PostParams::default(), &parent()?).await?;
    let namespaces = Api::<Namespace>::all(client.clone());
    for number in 0..NAMESPACES {
        let namespace: Namespace = serde_json::from_value(json!({"metadata": {"name": format!("n{number}")}}))?;
        namespaces.create(&PostParams::default(), &namespace).await?;
    }
    let (started, before) = (Instant::now(), server.cpu_time()?);
    let create = async |index: usize| {
        let api = Api::<PrivateCloudProfile>::namespaced(client.clone(), &format!("n{}", index % NAMESPACES));
        let body = serde_json::to_vec(&child(index)?)?;
        let request = kube::core::Request::new(api.resource_url()).create(&PostParams::default(), body)?;
        // Do not parse the response, which is as large as the rendered profile.
        client.request_text(request).await?;
        Ok::<_, anyhow::Error>(())
    };
    futures::stream::iter(0..CHILDREN).map(create).buffer_unordered(MAX_CONCURRENCY).try_collect::<Vec<()>>().await?;
    wait_for_rendering(&client, TYPES + 1).await?;
    println!(
        "{CHILDREN} private profiles created and rendered in {:.1} s, {:.1} s of CPU time; resident {empty} MB before, {} MB now, on disk {} MB",
        started.elapsed().as_secs_f64(),
        server.cpu_time()? - before,
        megabytes(server.resident()?),
        disk_megabytes(dir.path())?
    );
    tokio::time::sleep(IDLE_TIME).await;
    println!("{} s later: resident {} MB", IDLE_TIME.as_secs(), megabytes(server.resident()?));

    let mut updates = Updates::watch(&client).await?;
    let mut machines: Vec<Value> = (0..TYPES).map(machine).collect();
    machines.push(machine(TYPES));
    let patch = json!({"spec": {"machineTypes": machines}});
    let (started, before) = (Instant::now(), server.cpu_time()?);
    profiles.patch(PARENT, &PatchParams::default(), &Patch::Merge(patch)).await?;
    println!("the parent update took {:.2} s", started.elapsed().as_secs_f64());
    let peak = updates.wait(&server).await?;
    let (elapsed, spent) = (started.elapsed(), server.cpu_time()? - before);
    println!(
        "all statuses updated after {:.1} s, {spent:.1} s of CPU time ({:.2} ms each); resident {} MB at peak, {} MB now, on disk {} MB",
        elapsed.as_secs_f64(),
        spent * 1e3 / CHILDREN as f64,
        megabytes(peak),
        megabytes(server.resident()?),
        disk_megabytes(dir.path())?
    );
    wait_for_rendering(&client, TYPES + 2).await?;
    tokio::time::sleep(IDLE_TIME).await;
    println!(
        "{} s later: resident {} MB, on disk {} MB",
        IDLE_TIME.as_secs(),
        megabytes(server.resident()?),
        disk_megabytes(dir.path())?
    );
    Ok(())
}

fn megabytes(kib: u64) -> u64 {
    kib * 1024 / 1_000_000
}

fn disk_megabytes(dir: &Path) -> Result<u64> {
    let mut bytes = 0;
    let mut pending = vec![dir.to_owned()];
    while let Some(current) = pending.pop() {
        for entry in std::fs::read_dir(current)? {
            let entry = entry?;
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => pending.push(entry.path()),
                Ok(metadata) => bytes += metadata.len(),
                // Log segments can be deleted during the scan.
                Err(_) => {}
            }
        }
    }
    Ok(bytes / 1_000_000)
}

/// Polls until every rendered profile has `types` machine types.
async fn wait_for_rendering(client: &Client, types: usize) -> Result<()> {
    let started = Instant::now();
    while let Err(error) = check_rendered(client, types).await {
        ensure!(started.elapsed() < TIMEOUT, "timed out after {TIMEOUT:?}: {error}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

async fn check_rendered(client: &Client, types: usize) -> Result<()> {
    let api = Api::<CachedProfile>::all(client.clone());
    let (mut token, mut seen) = (None::<String>, 0);
    loop {
        let params = ListParams { limit: Some(PAGE_SIZE), continue_token: token.take(), ..ListParams::default() };
        let request = kube::core::Request::new(api.resource_url()).list(&params)?;
        let text = client.request_text(request).await?;
        let page: Value = serde_json::from_str(&text)?;
        for item in page["items"].as_array().context("no items")? {
            let rendered = item["status"]["cloudProfile"]["spec"]["machineTypes"].as_array().map_or(0, Vec::len);
            ensure!(rendered == types, "{} shows {rendered} machine types of {types}", item["metadata"]["name"]);
            seen += 1;
        }
        token = page["metadata"]["continue"].as_str().filter(|token| !token.is_empty()).map(str::to_owned);
        if token.is_none() {
            ensure!(seen == CHILDREN, "found only {seen} profiles");
            return Ok(());
        }
    }
}

/// A metadata watch for updates to private profiles.
struct Updates {
    events: futures::stream::BoxStream<
        'static,
        watcher::Result<watcher::Event<kube::core::PartialObjectMeta<CachedProfile>>>,
    >,
}

impl Updates {
    async fn watch(client: &Client) -> Result<Updates> {
        let api = Api::<kube::core::PartialObjectMeta<CachedProfile>>::all(client.clone());
        let mut events = watcher(api, watcher::Config::default()).boxed();
        while !matches!(events.try_next().await?.context("the watch ended")?, watcher::Event::InitDone) {}
        Ok(Updates { events })
    }

    /// Waits until every profile is updated. Returns the server's peak resident memory in KiB.
    async fn wait(&mut self, server: &Server) -> Result<u64> {
        let (mut seen, mut peak) = (HashSet::new(), 0);
        while seen.len() < CHILDREN {
            if let watcher::Event::Apply(profile) = self.events.try_next().await?.context("the watch ended")? {
                seen.insert((profile.namespace(), profile.name_any()));
            }
            if seen.len() % 50 == 0 {
                peak = peak.max(server.resident()?);
            }
        }
        Ok(peak)
    }
}
