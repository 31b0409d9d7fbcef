//! Watch fan-out throughput. If `ALLOT_BASELINE` names another `allot` binary, each round measures it too.

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Result, ensure};
use futures::future::{try_join, try_join_all};
use futures::{AsyncBufReadExt, StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, PostParams};
use serde_json::json;
use tempfile::tempdir;

use super::{OBJECT_BYTES, ROUNDS, Server};

const WATCHES: usize = 100;
const WRITES: usize = 3000;
const WRITERS: usize = 16;

pub(crate) async fn watches(binary: &Path) -> Result<()> {
    let baseline = std::env::var_os("ALLOT_BASELINE").map(PathBuf::from);
    for _ in 0..ROUNDS {
        for binary in std::iter::once(binary).chain(baseline.as_deref()) {
            measure(binary).await?;
        }
    }
    Ok(())
}

async fn measure(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let server = Server::start(binary, dir.path()).await?;
    let client = server.client().await?;
    let mut streams = Vec::new();
    for _ in 0..WATCHES {
        let request = http::Request::get("/api/v1/namespaces/default/configmaps?watch=1").body(Vec::new())?;
        streams.push(client.request_stream(request).await?);
    }
    let reads = streams.into_iter().map(|stream| async {
        let events = stream.lines().try_filter(|line| std::future::ready(line.contains("\"fan-out-")));
        let received = events.take(WRITES).try_fold(0, |count, _| async move { Ok(count + 1) }).await?;
        ensure!(received == WRITES, "a watch ended after {received} events");
        Ok(())
    });
    let maps = &Api::<ConfigMap>::namespaced(client.clone(), "default");
    let writes = futures::stream::iter(0..WRITES).map(Ok).try_for_each_concurrent(WRITERS, |index| async move {
        let map = json!({"metadata": {"name": format!("fan-out-{index}")}, "data": {"k": "x".repeat(OBJECT_BYTES)}});
        maps.create(&PostParams::default(), &serde_json::from_value(map)?).await?;
        anyhow::Ok(())
    });
    let (started, cpu_before) = (Instant::now(), server.cpu_time()?);
    try_join(writes, try_join_all(reads)).await?;
    let rate = (WATCHES * WRITES) as f64 / started.elapsed().as_secs_f64();
    let cpu = server.cpu_time()? - cpu_before;
    println!("{}: {rate:.0} events/s to {WATCHES} watches, {cpu:.2} s of server CPU", binary.display());
    Ok(())
}
