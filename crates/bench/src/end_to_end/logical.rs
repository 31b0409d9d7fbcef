//! Benchmarks of logical clusters: nested control planes next to the `local` provider, and the cost of quotas.

use std::path::Path;
use std::time::{Duration, Instant};

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, names};
use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams, PostParams};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, ResourceExt};
use serde_json::{Value, from_value, json};
use tempfile::tempdir;

use super::baseline::{Throughput, compare};
use super::platform::{
    MAX_CONCURRENCY, NAMESPACE, OBJECT_BYTES, request_once, sample_latency, start_platform, watch_secrets,
};
use super::report;
use super::server::Server;
use crate::scale::scaled;

const QUIET_PERIOD: Duration = Duration::from_secs(5);
const WRITES: usize = 30_000;
const READS: usize = 60_000;

/// Measures the time from the first create to a ready control plane, the memory of each, and the writes while idle.
pub(crate) async fn control_planes(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, client) = start_platform(binary, dir.path()).await?;
    println!("provider local, including access and the first call:");
    sample_latency(&client, &mut watch_secrets(&client).await?, "local").await?;

    let planes = Api::<NestedControlPlane>::namespaced(client.clone(), NAMESPACE);
    let mut events = watcher(planes.clone(), watcher::Config::default()).applied_objects().boxed();
    let mut create_ready = async |name: &str| -> Result<Duration> {
        let started = Instant::now();
        let components = ComponentKind::ALL.map(|kind| create(&client, kind.kind(), name, json!({})));
        futures::future::try_join_all(components).await?;
        let references = ComponentKind::ALL.iter().map(|kind| (kind.field(), json!({"name": name})));
        create(&client, "NestedControlPlane", name, references.collect()).await?;
        loop {
            let plane = events.try_next().await?.context("the watch ended")?;
            if plane.is_ready() && plane.name_any() == name {
                return Ok(started.elapsed());
            }
        }
    };
    println!("first control plane: {:.1?}", create_ready("first").await?);
    let before = server.resident()?;
    let mut times = Vec::new();
    for count in [100, 1000] {
        while times.len() < count {
            times.push(create_ready(&format!("cp{}", times.len())).await?);
        }
        report(&format!("{count} control planes, time to ready of the last 100"), &mut times[count - 100..]);
        tokio::time::sleep(QUIET_PERIOD).await;
        println!("{count} control planes: {} KiB each", server.resident()?.saturating_sub(before) / count as u64);
    }
    let revision = async || -> Result<u64> {
        Ok(planes.list(&ListParams::default().limit(1)).await?.metadata.resource_version.unwrap_or_default().parse()?)
    };
    let settled = revision().await?;
    tokio::time::sleep(QUIET_PERIOD).await;
    println!("writes in {QUIET_PERIOD:?} while idle: {}", revision().await? - settled);
    Ok(())
}

async fn create(client: &Client, kind: &str, name: &str, spec: Value) -> Result<()> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(names::GROUP, "v1alpha4", kind));
    let object = DynamicObject::new(name, &resource).data(json!({"spec": spec}));
    Api::namespaced_with(client.clone(), NAMESPACE, &resource).create(&PostParams::default(), &object).await?;
    Ok(())
}

/// Measures create and GET throughput as a user of a logical cluster, to whom quotas and shares apply.
pub(crate) async fn quota(binary: &Path) -> Result<()> {
    let map = json!({"metadata": {"generateName": "m-"}, "data": {"text": "x".repeat(OBJECT_BYTES)}});
    let (map, params): (ConfigMap, _) = (from_value(map)?, PostParams::default());
    compare(binary, ["creates", "GETs"], async |binary| {
        let dir = tempdir()?;
        let (server, client) = start_platform(binary, dir.path()).await?;
        let (_, inside) = request_once(&client, &mut watch_secrets(&client).await?, "quota").await?;
        let maps = Api::namespaced(inside, "default");
        let creates = throughput(&server, scaled(WRITES), || maps.create(&params, &map)).await?;
        Ok([creates, throughput(&server, scaled(READS), || maps.get("kube-root-ca.crt")).await?])
    })
    .await
}

/// Makes `count` concurrent calls.
async fn throughput<F>(server: &Server, count: usize, call: impl Fn() -> F) -> Result<Throughput>
where
    F: Future<Output = kube::Result<ConfigMap>>,
{
    let calls = futures::stream::iter(0..count).map(|_| call()).buffer_unordered(MAX_CONCURRENCY);
    Throughput::of(server, count, calls.map_ok(drop).err_into().try_collect()).await
}
