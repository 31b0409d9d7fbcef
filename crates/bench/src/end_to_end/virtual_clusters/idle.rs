//! The time to create a virtual cluster, and what it costs the platform and the host while nothing changes.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::bench::{Bench, HOST, POLL_INTERVAL, run_deployment};
use crate::end_to_end::platform::{MAX_CONCURRENCY, NAMESPACE, create_request_and_access, wait_for_clusters};
use crate::end_to_end::pod_usage::report_usage;
use crate::end_to_end::report;
use crate::end_to_end::rest::{get, http_get, items};
use crate::scale::scaled;

const CREATIONS: usize = 30;
const QUIET_PERIOD: Duration = Duration::from_secs(30);

pub(crate) async fn run(binary: &Path) -> Result<()> {
    let bench = Bench::start(binary).await?;
    bench.first_call().await?;
    bench.steady_state().await?;
    bench.idle_clusters().await
}

impl Bench<'_> {
    async fn first_call(&self) -> Result<()> {
        let mut times = [Vec::new(), Vec::new()];
        for number in 0..scaled(CREATIONS) {
            for (flags, times) in [" --pods", ""].into_iter().zip(&mut times) {
                let (name, started) = (format!("call-{number}-{}", flags.len()), Instant::now());
                get(&self.create_cluster(&name, flags).await?, "/api/v1/namespaces").await?;
                times.push(started.elapsed());
                self.delete_cluster(&name)?;
            }
        }
        report("create cluster --pods to first call", &mut times[0]);
        report("create cluster to first call", &mut times[1]);
        Ok(())
    }

    async fn steady_state(&self) -> Result<()> {
        run_deployment(&self.create_cluster("steady", " --pods").await?, "web", 1, POLL_INTERVAL).await?;
        tokio::time::sleep(QUIET_PERIOD / 2).await;
        let before = self.writes().await?;
        report_usage("a cluster's CoreDNS", &self.host, &["coredns"], QUIET_PERIOD).await?;
        let after = self.writes().await?;
        let [platform, host] = [0, 1].map(|side| after[side] - before[side]);
        println!("writes in {QUIET_PERIOD:?} with running Pods: {platform} on the platform, {host} on the host");
        self.delete_cluster("steady")?;
        self.wait_until_host_is_empty().await
    }

    /// Returns the platform's revision, and the host's count of writes to the kinds that the syncer can write.
    async fn writes(&self) -> Result<[u64; 2]> {
        let list = get(&self.platform, "/api/v1/namespaces").await?;
        let revision = list["metadata"]["resourceVersion"].as_str().context("no revision")?.parse()?;
        let is_write = |series: &str| {
            ["POST", "PUT", "PATCH", "APPLY", "DELETE"].iter().any(|verb| series.contains(&format!("verb=\"{verb}\"")))
                && !["leases", "nodes"].iter().any(|own| series.contains(&format!("resource=\"{own}\"")))
        };
        Ok([revision, self.host_metric("apiserver_request_total{", is_write).await?])
    }

    async fn host_metric(&self, name: &str, matches: impl Fn(&str) -> bool) -> Result<u64> {
        let metrics = self.host.request_text(http_get("/metrics")?).await?;
        let series = metrics.lines().filter(|line| line.starts_with(name) && matches(line));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
    }

    async fn idle_clusters(&self) -> Result<()> {
        self.require_compute().await?;
        wait_for_clusters(&self.platform, NAMESPACE, 0).await?;
        let (before, mut count) = (self.server.anonymous()?, 0);
        for total in [0, scaled(100), scaled(1000)] {
            let create = async |number| create_request_and_access(&self.platform, &format!("idle-{number}")).await;
            stream::iter(count..total).map(create).buffer_unordered(MAX_CONCURRENCY).try_collect::<()>().await?;
            wait_for_clusters(&self.platform, NAMESPACE, total).await?;
            tokio::time::sleep(QUIET_PERIOD / 2).await;
            let each = self.server.anonymous()?.saturating_sub(before).checked_div(total as u64).unwrap_or_default();
            let watches =
                self.host_metric("apiserver_longrunning_requests{", |it| it.contains("verb=\"WATCH\"")).await?;
            println!("{total} idle clusters: {each} KiB each, {watches} watches on the host from all clients");
            count = total;
        }
        let clusters = get(&self.platform, "/apis/cluster.openmcp.cloud/v1alpha1/clusters").await?;
        let mut profiles = items(&clusters).iter().map(|cluster| &cluster["spec"]["clusterProviderRef"]["profile"]);
        ensure!(profiles.all(|profile| profile == HOST), "a cluster is not virtual");
        Ok(())
    }
}
