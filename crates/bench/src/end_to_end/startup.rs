//! The time from starting `allot up` until it accepts a ClusterRequest.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, ApiResource, DynamicObject, PostParams};
use kube::core::GroupVersionKind;
use serde_json::json;
use tempfile::tempdir;

use super::platform::{MAX_CONCURRENCY, OBJECT_BYTES, SAMPLES, object};
use super::rest::http_get;
use super::server::Server;
use super::{STARTS, report};

const STORED_OBJECTS: usize = 100_000;

pub(super) async fn ready(binary: &Path) -> Result<()> {
    let (mut fresh, mut again) = (Vec::new(), Vec::new());
    for _ in 0..STARTS {
        let dir = tempdir()?;
        fresh.push(start_to_accepted(binary, dir.path(), "first").await?);
        again.push(start_to_accepted(binary, dir.path(), "second").await?);
    }
    report("ready with a new data directory", &mut fresh);
    report("ready after a restart", &mut again);
    Ok(())
}

/// Measures startup after SIGKILL with many stored objects.
pub(super) async fn many(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let server = Server::start(binary, dir.path()).await?;
    let config_maps: Api<ConfigMap> = Api::namespaced(server.client().await?, "default");
    let create = async |number: usize| {
        let name = format!("object-{number}");
        let body = json!({"metadata": {"name": name}, "data": {"text": "x".repeat(OBJECT_BYTES)}});
        config_maps.create(&PostParams::default(), &serde_json::from_value(body)?).await?;
        Ok::<_, anyhow::Error>(())
    };
    futures::stream::iter(0..STORED_OBJECTS)
        .map(create)
        .buffer_unordered(MAX_CONCURRENCY)
        .try_collect::<Vec<()>>()
        .await?;
    drop(server);
    let mut times = Vec::new();
    for number in 0..SAMPLES {
        times.push(start_to_accepted(binary, dir.path(), &format!("request-{number}")).await?);
    }
    report("ready with 100,000 stored objects", &mut times);
    Ok(())
}

async fn start_to_accepted(binary: &Path, dir: &Path, name: &str) -> Result<Duration> {
    let started = Instant::now();
    let server = Server::start(binary, dir).await?;
    let client = server.client().await?;
    loop {
        let response = client.request_text(http_get("/readyz?verbose")?).await;
        if response.is_ok_and(|text| text.contains("readyz check passed")) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("cluster.openmcp.cloud", "v1alpha1", "ClusterRequest"));
    let requests: Api<DynamicObject> = Api::namespaced_with(client, "default", &resource);
    let body = object("v1alpha1", "ClusterRequest", name, json!({"purposes": ["workload"]}))?;
    requests.create(&PostParams::default(), &body).await?;
    Ok(started.elapsed())
}
