//! The throughput of a logical cluster of the oldest Kubernetes version, relative to one of the newest.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use kube::config::Kubeconfig;
use serde_json::json;
use tempfile::tempdir;

use super::baseline::in_turns;
use super::load::{concurrently, fetch, post};
use super::platform::start_platform;
use super::server::client;
use crate::figure::Figure;
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const PODS: &str = "/api/v1/namespaces/default/pods";
const OLDEST: &str = "1.30";
const NEWEST: &str = "1.36";
const ROUNDS: usize = 5;
const COUNT: usize = 5000;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let sides = in_turns(&[OLDEST, NEWEST], ROUNDS, async |version| measure(binary, version).await).await?;
    for (index, name) in ["Pod creates", "Pod GETs"].into_iter().enumerate() {
        Row::new(format!("{name} in a cluster of version {OLDEST}"), sides[0][index])
            .versus(&format!("version {NEWEST}"), sides[1][index], Ratio::AtLeast(0.95))
            .report()?;
    }
    Ok(())
}

/// Uses Pods, because they have the most fields that depend on the version.
async fn measure(binary: &Path, version: &str) -> Result<Vec<Figure>> {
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
    let creates = concurrently(0..count, async |number| {
        let container = json!({"name": "web", "image": "web", "env": [{"name": "PORT", "value": "80"}]});
        let pod = json!({"metadata": {"name": format!("p{number}")}, "spec": {"containers": [container]}});
        post(&client, PODS, pod.to_string()).await
    });
    let gets = concurrently(0..count, async |number| fetch(&client, &format!("{PODS}/p{number}")).await);
    Ok(vec![creates.await?, gets.await?])
}
