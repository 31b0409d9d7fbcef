//! The time from no cluster to a Ready Pod, beside a Deployment on the host itself.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use futures::{AsyncBufReadExt as _, TryStreamExt as _};
use http::Method;
use kube::Client;
use serde_json::json;

use super::bench::{Bench, DEPLOYMENTS, IMAGE, run_deployment};
use crate::end_to_end::report;
use crate::end_to_end::rest::{get, http_get, send};
use crate::scale::scaled;

const ROUNDS: usize = 32;
/// Deleting a host namespace takes seconds and loads the host, so this many rounds run before the host is emptied.
const BATCH_ROUNDS: usize = 8;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The interval at which the kubelet polls its containers.
const RELIST_INTERVAL: Duration = Duration::from_secs(1);

/// The times of one side, from its start.
#[derive(Default)]
struct Times {
    on_host: Vec<Duration>,
    ready: Vec<Duration>,
}

pub(crate) async fn run(binary: &Path) -> Result<()> {
    let bench = Bench::start(binary).await?;
    let (mut direct, mut virtual_, rounds) = (Times::default(), Times::default(), scaled(ROUNDS));
    let names: Vec<_> = (0..rounds).map(|round| (format!("pod-{round}"), pause(round, rounds))).collect();
    for batch in names.chunks(BATCH_ROUNDS) {
        for (name, pause) in batch {
            tokio::time::sleep(*pause).await;
            direct.measure(&bench.host, name, async || Ok(bench.host.clone())).await?;
            tokio::time::sleep(*pause).await;
            virtual_.measure(&bench.host, name, async || bench.create_cluster(name, " --pods").await).await?;
        }
        batch.iter().try_for_each(|(name, _)| bench.delete_cluster(name))?;
        send(&bench.host, Method::DELETE, DEPLOYMENTS, &json!({})).await?;
        bench.wait_until_host_is_empty().await?;
    }
    let (virtual_, direct) = (virtual_.report("from no cluster"), direct.report("on the host"));
    println!("ratio of the means: {:.2}", virtual_.div_duration_f64(direct));
    Ok(())
}

/// Returns the pause before a measurement. The previous one has ended just after a poll of the kubelet, so the rounds
/// cover all moments between two polls evenly. That has the mean of random moments, and far less variance. The whole
/// interval in addition lets the previous cluster's CoreDNS start.
fn pause(round: usize, rounds: usize) -> Duration {
    RELIST_INTERVAL.mul_f64(1.0 + (round as f64 + 0.5) / rounds as f64)
}

impl Times {
    async fn measure(&mut self, host: &Client, name: &str, connect: impl AsyncFn() -> Result<Client>) -> Result<()> {
        let list = get(host, "/api/v1/pods?limit=1").await?;
        let version = list["metadata"]["resourceVersion"].as_str().context("the list has no version")?;
        let watch = http_get(&format!("/api/v1/pods?watch=1&resourceVersion={version}"))?;
        let (events, started) = (host.request_stream(watch).await?.lines(), Instant::now());
        let on_host = async {
            let is_new = |line: &String| std::future::ready(line.contains(r#""type":"ADDED""#) && line.contains(IMAGE));
            std::pin::pin!(events.try_filter(is_new)).try_next().await?.context("the watch ended")?;
            Ok(started.elapsed())
        };
        let ready = async {
            run_deployment(&connect().await?, name, 1, POLL_INTERVAL).await?;
            anyhow::Ok(started.elapsed())
        };
        let (on_host, ready) = tokio::try_join!(on_host, ready)?;
        self.on_host.push(on_host);
        self.ready.push(ready);
        Ok(())
    }

    /// Prints the times, and returns the mean time to a Ready Pod.
    fn report(mut self, side: &str) -> Duration {
        let mean = |times: &[Duration]| times.iter().sum::<Duration>().div_f64(times.len() as f64);
        let (on_host, ready) = (mean(&self.on_host), mean(&self.ready));
        println!("{side}, mean: the host has the Pod after {on_host:.0?}, and it is Ready after {ready:.2?}");
        report(&format!("{side} to a Ready Pod"), &mut self.ready);
        ready
    }
}
