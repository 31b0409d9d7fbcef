//! Watch fan-out throughput for a user of a logical cluster, to whom shares apply.

use std::path::Path;

use anyhow::{Result, ensure};
use futures::future::{try_join, try_join_all};
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, PostParams};
use serde_json::json;
use tempfile::tempdir;

use super::baseline::{Throughput, compare};
use super::platform::{OBJECT_BYTES, request_once, start_platform, watch_secrets};
use crate::scale::scaled;

const WATCHES: usize = 100;
const WRITES: usize = 3000;
const WRITERS: usize = 16;

pub(crate) async fn watches(binary: &Path) -> Result<()> {
    compare(binary, [&format!("events to {WATCHES} watches")], measure).await
}

async fn measure(binary: &Path) -> Result<[Throughput; 1]> {
    let (dir, count) = (tempdir()?, scaled(WRITES));
    let (server, platform) = start_platform(binary, dir.path()).await?;
    let (_, client) = request_once(&platform, &mut watch_secrets(&platform).await?, "watches").await?;
    let mut streams = Vec::new();
    for _ in 0..WATCHES {
        let request = http::Request::get("/api/v1/namespaces/default/configmaps?watch=1").body(Vec::new())?;
        streams.push(client.request_stream(request).await?);
    }
    let reads = streams.into_iter().map(|stream| async {
        let events = stream.lines().try_filter(|line| std::future::ready(line.contains("\"fan-out-")));
        let received = events.take(count).try_fold(0, |received, _| async move { Ok(received + 1) }).await?;
        ensure!(received == count, "a watch ended after {received} events");
        Ok(())
    });
    let maps = &Api::<ConfigMap>::namespaced(client.clone(), "default");
    let writes = futures::stream::iter(0..count).map(Ok).try_for_each_concurrent(WRITERS, |index| async move {
        let map = json!({"metadata": {"name": format!("fan-out-{index}")}, "data": {"k": "x".repeat(OBJECT_BYTES)}});
        maps.create(&PostParams::default(), &serde_json::from_value(map)?).await?;
        anyhow::Ok(())
    });
    let work = async { try_join(writes, try_join_all(reads)).await.map(drop) };
    Ok([Throughput::of(&server, WATCHES * count, work).await?])
}
