//! The throughput of a logical cluster of the oldest Kubernetes version, relative to one of the newest.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use http::Method;
use kube::config::Kubeconfig;
use serde_json::json;
use tempfile::tempdir;

use super::baseline::{Throughput, compare_sides};
use super::platform::{MAX_CONCURRENCY, start_platform};
use super::rest::{get, send};
use super::server::client;
use crate::scale::scaled;

const PODS: &str = "/api/v1/namespaces/default/pods";
const COUNT: usize = 5000;

pub(super) async fn run(binary: &Path) -> Result<()> {
    compare_sides(&["1.30", "1.36"], ["Pod create", "Pod GET"], async |version| measure(binary, version).await).await
}

/// Uses Pods, because they have the most fields that depend on the version.
async fn measure(binary: &Path, version: &str) -> Result<[Throughput; 2]> {
    let dir = tempdir()?;
    let (server, _) = start_platform(binary, dir.path()).await?;
    let mut create = Command::new(binary);
    create.env("HOME", dir.path()).env("KUBECONFIG", &server.kubeconfig);
    let output = create
        .args(["create", "cluster", "test", "--version", version, "--static", "--write-kubeconfig=-"])
        .output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let client = client(Kubeconfig::from_yaml(str::from_utf8(&output.stdout)?)?).await?;
    let count = scaled(COUNT);
    let numbers = || futures::stream::iter(0..count).map(Ok);
    let creates = numbers().try_for_each_concurrent(MAX_CONCURRENCY, async |number| {
        let container = json!({"name": "web", "image": "web", "env": [{"name": "PORT", "value": "80"}]});
        let pod = json!({"metadata": {"name": format!("p{number}")}, "spec": {"containers": [container]}});
        send(&client, Method::POST, PODS, &pod).await.map(drop)
    });
    let gets = numbers().try_for_each_concurrent(MAX_CONCURRENCY, async |number| {
        get(&client, &format!("{PODS}/p{number}")).await.map(drop)
    });
    Ok([Throughput::of(&server, count, creates).await?, Throughput::of(&server, count, gets).await?])
}
