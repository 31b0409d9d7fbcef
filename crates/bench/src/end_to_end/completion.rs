//! Measures shell completion with 10,000 clusters in one namespace, from starting `allot` until it exits. The goal is
//! 100 ms. The command keeps no cache, so every sample asks the platform.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::process::Command;

use super::platform::{
    MAX_CONCURRENCY, NAMESPACE, SAMPLES, create_request_and_access, start_platform, wait_for_clusters,
};
use super::report;
use crate::scale::scaled;

const CLUSTERS: usize = 10_000;

pub(super) async fn run(binary: &Path) -> Result<()> {
    let (dir, count) = (tempfile::tempdir()?, scaled(CLUSTERS));
    let (server, client) = start_platform(binary, dir.path()).await?;
    let names: Vec<String> = (0..count).map(|number| format!("r{number}")).collect();
    let creates = futures::stream::iter(&names).map(|name| create_request_and_access(&client, name));
    creates.buffer_unordered(MAX_CONCURRENCY).try_collect::<Vec<()>>().await?;
    wait_for_clusters(&client, NAMESPACE, count).await?;

    for (label, line, expected) in [
        ("all cluster names", format!("allot delete cluster -n {NAMESPACE} "), count),
        ("the last cluster name", format!("allot delete cluster -n {NAMESPACE} r{}", count - 1), 1),
        ("a Purpose", "allot create cluster dev --purpose work".to_owned(), 1),
    ] {
        let mut command = Command::new(binary);
        command.args(["complete", "--", &line]).env("KUBECONFIG", &server.kubeconfig);
        let mut times = Vec::new();
        for _ in 0..SAMPLES {
            let started = Instant::now();
            let output = command.output().await?;
            times.push(started.elapsed());
            let found = String::from_utf8(output.stdout)?.lines().count();
            ensure!(found == expected, "{line:?} has {found} completions instead of {expected}");
        }
        report(&format!("complete {label}, with {count} clusters"), &mut times);
    }
    Ok(())
}
