//! The time to create a virtual cluster, and what it costs the platform and the host while nothing changes.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::bench::{Bench, POLL_INTERVAL, run_deployment};
use super::first_pod::measure_first_pod;
use crate::end_to_end::pod_usage::report_usage;
use crate::end_to_end::rest::{get, store_revision};
use crate::figure::{millis, p50, plain};
use crate::row::Row;
use crate::scale::{scaled, shortened};

const CREATIONS: usize = 30;
const QUIET_PERIOD: Duration = Duration::from_secs(15);

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let bench = Bench::start(binary).await?;
    bench.first_call().await?;
    measure_first_pod(&bench).await?;
    bench.steady_state().await
}

impl Bench<'_> {
    async fn first_call(&self) -> Result<()> {
        let mut times = [Vec::new(), Vec::new()];
        for number in 0..scaled(CREATIONS) {
            for (flags, times) in [" --pods", ""].into_iter().zip(&mut times) {
                let name = format!("call-{number}-{}", flags.len());
                let started = Instant::now();
                get(&self.create_cluster(&name, flags).await?, "/api/v1/namespaces").await?;
                times.push(started.elapsed());
                self.delete_cluster(&name)?;
            }
        }
        Row::new(format!("`allot create cluster --pods` to first call, p50 of {}", times[0].len()), p50(&times[0]))
            .under(millis(100))
            .beside("without `--pods`", p50(&times[1]))
            .report()
    }

    async fn steady_state(&self) -> Result<()> {
        run_deployment(&self.create_cluster("steady", " --pods").await?, "web", 1, POLL_INTERVAL).await?;
        tokio::time::sleep(QUIET_PERIOD / 2).await;
        let before = self.writes().await?;
        report_usage("a cluster's CoreDNS", &self.host, &["coredns"], shortened(QUIET_PERIOD)).await?;
        let after = self.writes().await?;
        for (index, side) in ["platform", "host"].into_iter().enumerate() {
            let writes = plain((after[index] - before[index]) as f64);
            Row::new(format!("Writes to the {side} in {QUIET_PERIOD:?} with running Pods"), writes)
                .exactly(0)
                .report()?;
        }
        Ok(())
    }

    /// Returns the platform's revision, and the host's count of writes to the kinds that the syncer can write.
    pub(super) async fn writes(&self) -> Result<[u64; 2]> {
        let revision = store_revision(&self.platform).await?;
        let is_write = |series: &str| {
            ["POST", "PUT", "PATCH", "APPLY", "DELETE"].iter().any(|verb| series.contains(&format!("verb=\"{verb}\"")))
                && !["leases", "nodes"].iter().any(|own| series.contains(&format!("resource=\"{own}\"")))
        };
        Ok([revision, self.host_metric("apiserver_request_total{", is_write).await?])
    }
}
