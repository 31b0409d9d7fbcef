//! The throughput of a logical cluster of the oldest Kubernetes version relative to the newest, and the time to upgrade.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::Result;
use kube::config::Kubeconfig;
use serde_json::json;
use tempfile::tempdir;

use super::load::{concurrently, create_config_map, fetch, post};
use super::platform::start_platform;
use super::pods::output;
use super::rounds::in_turns;
use super::server::client;
use crate::figure::{Figure, grouped, millis, plain};
use crate::row::{Ratio, Row};
use crate::scale::scaled;

const PODS: &str = "/api/v1/namespaces/default/pods";
const OLDEST: &str = "1.30";
const NEWEST: &str = "1.36";
const LATER_MINORS: std::ops::RangeInclusive<u8> = 31..=36;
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

/// Upgrades clusters from the oldest version to the newest, while a client writes and reads.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn upgrade(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let (server, _) = start_platform(binary, dir.path()).await?;
    let mut times = Vec::new();
    let mut requests = 0;
    let mut failures = 0;
    for round in 0..scaled(ROUNDS) {
        let name = format!("c{round}");
        let binary = binary.to_owned();
        let kubeconfig = server.kubeconfig.clone();
        let client = create_cluster(&binary, &kubeconfig, &name, OLDEST).await?;
        let upgrades = tokio::task::spawn_blocking(move || {
            let upgrade = |minor| {
                let started = Instant::now();
                allot(&binary, &kubeconfig, &format!("upgrade cluster {name} --version 1.{minor}"))?;
                Ok(started.elapsed())
            };
            LATER_MINORS.map(upgrade).collect::<Result<Vec<_>>>()
        });
        while !upgrades.is_finished() {
            let results = [create_config_map(&client, requests).await, fetch(&client, PODS).await];
            (requests, failures) =
                (requests + results.len(), failures + results.iter().filter(|it| it.is_err()).count());
        }
        times.extend(upgrades.await??);
    }
    let slowest = times.iter().max().copied().unwrap_or_default();
    Row::new(format!("`allot upgrade cluster` for a logical cluster, slowest of {}", times.len()), slowest)
        .under(millis(1000))
        .report()?;
    Row::new(format!("Failures among {} requests meanwhile", grouped(requests)), plain(failures as f64))
        .exactly(0)
        .report()
}

fn allot(binary: &Path, kubeconfig: &Path, line: &str) -> Result<String> {
    let mut command = Command::new(binary);
    command.env("HOME", kubeconfig.with_file_name("home")).env("KUBECONFIG", kubeconfig).args(line.split(' '));
    Ok(String::from_utf8(output(&mut command)?)?)
}

async fn create_cluster(binary: &Path, kubeconfig: &Path, name: &str, version: &str) -> Result<kube::Client> {
    let line = format!("create cluster {name} --version {version} --static --write-kubeconfig=-");
    client(Kubeconfig::from_yaml(&allot(binary, kubeconfig, &line)?)?).await
}

/// Uses Pods, because they have the most fields that depend on the version.
async fn measure(binary: &Path, version: &str) -> Result<Vec<Figure>> {
    let dir = tempdir()?;
    let (server, _) = start_platform(binary, dir.path()).await?;
    let client = create_cluster(binary, &server.kubeconfig, "test", version).await?;
    let count = scaled(COUNT);
    let creates = concurrently(0..count, async |number| {
        let container = json!({"name": "web", "image": "web", "env": [{"name": "PORT", "value": "80"}]});
        let pod = json!({"metadata": {"name": format!("p{number}")}, "spec": {"containers": [container]}});
        post(&client, PODS, pod.to_string()).await
    });
    let gets = concurrently(0..count, async |number| fetch(&client, &format!("{PODS}/p{number}")).await);
    Ok(vec![creates.await?, gets.await?])
}
