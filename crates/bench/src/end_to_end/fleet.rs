//! Measures how the time to install and update a fleet grows with its size, and counts how often a payload is parsed.
//!
//! `FLEET_SIZES=2,4` selects other sizes.

use std::path::Path;
use std::time::{Duration, Instant};

use allotment_api::requests::{Cluster, ProviderConfig};
use allotment_testkit::payload;
use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use kube::api::{Api, Patch, PatchParams, PostParams};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, ResourceExt};
use serde_json::json;

use super::platform::{api, object, start_platform};

/// The size of each payload. Every cluster stores its own copy of the objects.
const DOCUMENTS: usize = 120;
const WAVE_SIZE: usize = 10;
const VERSIONS: [&str; 2] = ["1.0.0", "1.1.0"];
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) async fn run(binary: &Path) -> Result<()> {
    let payloads = tempfile::tempdir()?;
    for version in VERSIONS {
        let bytes = payload::generate(&payloads.path().join(version), version, DOCUMENTS)?;
        println!("payload {version}: {DOCUMENTS} documents, {bytes} bytes");
    }
    for size in std::env::var("FLEET_SIZES").as_deref().unwrap_or("10,30,100").split(',') {
        measure(binary, payloads.path(), size.parse()?).await?;
    }
    Ok(())
}

async fn measure(binary: &Path, payloads: &Path, size: usize) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    for (name, version, new_requests) in [("install", VERSIONS[0], size), ("update", VERSIONS[1], 0)] {
        let started = Instant::now();
        let patch = json!({"spec": {"release": {"payload": payloads.join(version), "maxUnavailable": WAVE_SIZE}}});
        Api::<ProviderConfig>::all(client.clone())
            .patch("local", &PatchParams::default(), &Patch::Merge(patch))
            .await?;
        for index in 0..new_requests {
            let request = object("v1alpha1", "ClusterRequest", &format!("r{index}"), json!({"purposes": ["figures"]}))?;
            api(&client, "v1alpha1", "ClusterRequest").create(&PostParams::default(), &request).await?;
        }
        tokio::time::timeout(ROLLOUT_TIMEOUT, wait_for_version(&client, version, size)).await??;
        let elapsed = started.elapsed();
        println!("{name} {size} clusters: {elapsed:.2?}, {:.1?} each", elapsed.div_f64(size as f64));
    }
    let parsed = std::fs::read_to_string(dir.path().join("log"))?.matches("parsed a fleet's payload").count();
    println!("{size} clusters: {parsed} parses for {} payloads, resident {} KiB", VERSIONS.len(), server.resident()?);
    ensure!(parsed == VERSIONS.len(), "each payload must be parsed once");
    Ok(())
}

async fn wait_for_version(client: &Client, version: &str, size: usize) -> Result<()> {
    let mut changes =
        watcher(Api::<Cluster>::all(client.clone()), watcher::Config::default()).applied_objects().boxed();
    let mut done = std::collections::BTreeSet::new();
    while done.len() < size {
        let cluster = changes.try_next().await?.context("the watch ended")?;
        if cluster.status.as_ref().and_then(|status| status.release.as_ref()?.version.as_deref()) == Some(version) {
            done.insert(cluster.name_any());
        }
    }
    Ok(())
}
