//! Takes a snapshot of a cluster with operators and copies it, beside installing them on kube-apiserver. It needs the
//! same variables as [`super::operators`].

use std::cell::Cell;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::json;
use tempfile::tempdir;
use tokio::time::{sleep, timeout};

use super::operators::{Manifest, apply, create_route, load, stages, start_kubernetes};
use super::platform::{
    SAMPLES, Secrets, api, create_request_with, object, remove, request_once, start_platform, wait_for_kubeconfig,
    watch_secrets,
};
use super::report;
use super::rest::http_get;
use super::server::client;
use crate::scale::scaled;

const COPIES: [usize; 2] = [100, 1000];
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time in which the server returns freed memory to the system.
const SETTLE_SECS: usize = 15;

pub(super) async fn run(binary: &Path) -> Result<()> {
    let (stages, dir) = (stages(&load()?)?, tempdir()?);
    let (server, platform) = start_platform(binary, dir.path()).await?;
    let mut events = watch_secrets(&platform).await?;
    let (_, source) = request_once(&platform, &mut events, "source").await?;
    install(&source, &stages).await?;
    take_under_load(&platform, &source).await?;

    let mut times = Vec::new();
    for index in 0..SAMPLES {
        let (name, started) = (format!("sample-{index}"), Instant::now());
        create_route(&copy(&platform, &mut events, &name).await?, 0, "").await?;
        times.push(started.elapsed());
        remove(&platform, &name).await?;
    }
    report("request to the first HTTPRoute in a copy", &mut times);
    let median = times[SAMPLES / 2];

    let settled_memory = async || {
        sleep(Duration::from_secs(scaled(SETTLE_SECS) as u64)).await;
        server.anonymous()
    };
    let (before, mut existing) = (settled_memory().await?, 0);
    for count in COPIES.map(scaled) {
        for index in existing..count {
            let copy = copy(&platform, &mut events, &format!("copy-{index}")).await?;
            copy.request_text(http_get("/apis/gateway.networking.k8s.io/v1/httproutes")?).await?;
        }
        existing = count;
        let after = settled_memory().await?;
        let each = after.saturating_sub(before) / count as u64;
        println!("{count} unchanged copies, each with access: {before} -> {after} KiB anonymous, {each} KiB each");
    }
    drop(server);

    let (_kubernetes, admin) = start_kubernetes(dir.path()).await?;
    let started = Instant::now();
    install(&admin, &stages).await?;
    let installed = started.elapsed();
    create_route(&admin, 0, "").await?;
    let total = started.elapsed();
    println!("running kube-apiserver: installed in {installed:.2?}, first HTTPRoute after {total:.2?}");
    println!("the median copy is {:.0} times as fast", total.div_duration_f64(median));
    Ok(())
}

async fn install(client: &Client, stages: &[Vec<Manifest>]) -> Result<()> {
    for stage in stages {
        apply(client, stage).await?;
    }
    Ok(())
}

/// Takes the snapshot `golden` while a client writes to the source.
async fn take_under_load(platform: &Client, source: &Client) -> Result<()> {
    let config_maps = Api::<ConfigMap>::namespaced(source.clone(), "default");
    let write = async |number: usize| {
        let data = json!({"number": number.to_string()});
        let content = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "counter"}, "data": data});
        let started = Instant::now();
        config_maps.patch("counter", &PatchParams::apply("figures"), &Patch::Apply(content)).await?;
        anyhow::Ok(started.elapsed())
    };
    let (mut before, mut during, is_taken) = (Vec::new(), Vec::new(), Cell::new(false));
    for number in 0..SAMPLES {
        before.push(write(number).await?);
    }
    let writes = async {
        while !is_taken.get() {
            during.push(write(SAMPLES + during.len()).await?);
        }
        anyhow::Ok(())
    };
    tokio::try_join!(writes, async { take(platform).await.map(|()| is_taken.set(true)) })?;
    report("writes to the source before the snapshot", &mut before);
    report("writes to the source during the snapshot", &mut during);
    Ok(())
}

async fn take(platform: &Client) -> Result<()> {
    let (snapshots, started) = (api(platform, "v1alpha1", "ClusterSnapshot"), Instant::now());
    let new = object("v1alpha1", "ClusterSnapshot", "golden", json!({"clusterRequestRef": {"name": "source"}}))?;
    let mut snapshot = snapshots.create(&PostParams::default(), &new).await?.data;
    while snapshot["status"]["content"].is_null() {
        ensure!(started.elapsed() < TIMEOUT, "the snapshot is not ready: {}", snapshot["status"]);
        sleep(Duration::from_millis(2)).await;
        snapshot = snapshots.get("golden").await?.data;
    }
    let content = &snapshot["status"]["content"];
    println!(
        "snapshot of {} objects, {} bytes: ready in {:.1?}",
        content["objects"],
        content["bytes"],
        started.elapsed()
    );
    Ok(())
}

/// Requests a copy and access to it, and returns a client with a new connection.
async fn copy(platform: &Client, events: &mut Secrets, name: &str) -> Result<Client> {
    create_request_with(platform, name, json!({"purposes": ["figures"], "snapshotRef": {"name": "golden"}})).await?;
    let kubeconfig = timeout(TIMEOUT, wait_for_kubeconfig(events, name)).await;
    client(kubeconfig.with_context(|| format!("the copy {name} was not granted"))??).await
}
