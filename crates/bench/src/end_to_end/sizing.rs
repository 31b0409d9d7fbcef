//! Measures what a default cluster and a typical object cost on etcd, for `docs/operations/sizing.md`. It needs
//! `ALLOTMENT_KUBERNETES`.
//!
//! Each step adds to the previous one and reports the difference, so fixed costs do not count.

use std::collections::HashSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use allotment_testkit::kubernetes::Kubernetes;
use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use kube::runtime::watcher;
use kube::{Client, ResourceExt as _};
use serde_json::Value;
use tempfile::tempdir;
use tokio::process::Command;
use tokio::time::timeout;

use super::kubernetes::{start_etcd, upstream_programs};
use super::load::{concurrently, create_config_map};
use super::platform::{
    MAX_CONCURRENCY, Secrets, create_request_and_access, request_once, start_platform_with, watch_secrets,
};
use super::rest::wait_for_last_write;
use super::server::Server;
use crate::figure::{grouped, growth, plain, rate};
use crate::procfs::resident;
use crate::row::Row;
use crate::scale::scaled;

const CLUSTERS: usize = 2000;
const CONFIG_MAPS: usize = 10_000;
const STEP_TIMEOUT: Duration = Duration::from_secs(600);

#[tokio::main]
pub(crate) async fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let etcd = Etcd::start(dir.path()).await?;
    let url = etcd.member.etcd_url();
    // Only the benchmark compacts, so that a step's whole history is measured.
    let flags = ["--etcd-servers", &url, "--etcd-compaction-interval", "0s"];
    let (leader, client) = start_platform_with(binary, dir.path(), &flags).await?;
    let mut events = watch_secrets(&client).await?;
    let (_, cluster) = request_once(&client, &mut events, "objects").await?;
    let measure = async || Usage::measure(&etcd, &leader, binary, &flags).await;

    let (empty, count, started) = (measure().await?, scaled(CLUSTERS), Instant::now());
    timeout(STEP_TIMEOUT, create_clusters(&client, &mut events, 0..count)).await.context("no access")??;
    Row::new(format!("Creating {} clusters with access", grouped(count)), rate(count, started.elapsed())).report()?;
    let with_clusters = measure().await?;
    with_clusters.report_growth(&empty, "cluster", count)?;

    let count = scaled(CONFIG_MAPS);
    let creates = concurrently(0..count, async |number| create_config_map(&cluster, number).await).await?;
    Row::new(format!("Creating {} objects", grouped(count)), creates).report()?;
    measure().await?.report_growth(&with_clusters, "object", count)
}

/// Requests the numbered clusters with access, and waits for all their kubeconfigs.
async fn create_clusters(client: &Client, events: &mut Secrets, numbers: Range<usize>) -> Result<()> {
    let mut pending: HashSet<String> = numbers.map(|number| format!("cluster-{number}")).collect();
    let create = async |name: String| create_request_and_access(client, &name).await;
    let creates = futures::stream::iter(pending.clone()).map(create).buffer_unordered(MAX_CONCURRENCY);
    let granted = async {
        while !pending.is_empty() {
            let event = events.try_next().await?.context("the watch ended")?;
            let (watcher::Event::Apply(secret) | watcher::Event::InitApply(secret)) = event else { continue };
            for owner in secret.owner_references() {
                pending.remove(&owner.name);
            }
        }
        Ok(())
    };
    tokio::try_join!(creates.try_collect::<()>(), granted)?;
    Ok(())
}

/// The resources that the installation uses. Sizes are in KiB.
struct Usage {
    keys: u64,
    revision: u64,
    /// The size of etcd's database with the history since the previous measurement.
    with_history: u64,
    /// The size of etcd's database after compaction and defragmentation.
    live: u64,
    /// The RSS of etcd before compaction, which includes the mapped database.
    etcd_memory: u64,
    /// The anonymous memory of the leader.
    leader_memory: u64,
    /// The anonymous memory of a new replica when it is ready.
    standby_memory: u64,
    startup: Duration,
}

impl Usage {
    /// Starts and stops a new replica, and compacts and defragments etcd.
    async fn measure(etcd: &Etcd, leader: &Server, binary: &Path, flags: &[&str]) -> Result<Usage> {
        wait_for_last_write(&leader.client().await?).await?;
        let (dir, started) = (tempdir()?, Instant::now());
        let standby = Server::start_with(binary, dir.path(), flags).await?;
        let (startup, standby_memory) = (started.elapsed(), standby.anonymous()?);
        // A killed replica would keep the installation lock until its lease expires, and delay the next one.
        standby.terminate()?;
        let (leader_memory, etcd_memory) = (leader.anonymous()?, resident(etcd.member.etcd_id())?);
        let with_history = etcd.database_size().await?;
        let listed = etcd.query(&["get", "--prefix", "/allotment/", "--limit=1"]).await?;
        let (keys, revision) = (number(&listed, "/count")?, number(&listed, "/header/revision")?);
        etcd.etcdctl(&["compact", "--physical", &revision.to_string()]).await?;
        etcd.etcdctl(&["defrag"]).await?;
        let live = etcd.database_size().await?;
        Ok(Usage { keys, revision, with_history, live, etcd_memory, leader_memory, standby_memory, startup })
    }

    /// Reports the growth since `before` for each of `count` items.
    fn report_growth(&self, before: &Usage, item: &str, count: usize) -> Result<()> {
        for (name, total) in [
            ("Keys in etcd", plain(self.keys as f64 - before.keys as f64)),
            ("Writes", plain((self.revision - before.revision) as f64)),
            ("Compacted database size", growth(before.live, self.live)),
            ("Database size with history", growth(before.live, self.with_history)),
            ("RSS of etcd", growth(before.etcd_memory, self.etcd_memory)),
            ("Anonymous memory of the leader", growth(before.leader_memory, self.leader_memory)),
            ("Anonymous memory of a new standby", growth(before.standby_memory, self.standby_memory)),
        ] {
            Row::new(format!("{name}, per {item}"), total.per(count)).report()?;
        }
        Row::new("Startup of a new replica afterwards", self.startup).report()
    }
}

/// An etcd member and its command-line client.
struct Etcd {
    member: Kubernetes,
    etcdctl: PathBuf,
}

impl Etcd {
    async fn start(dir: &Path) -> Result<Etcd> {
        Ok(Etcd { member: start_etcd(dir).await?, etcdctl: upstream_programs()?.join("etcdctl") })
    }

    /// Returns the size in KiB that counts against etcd's quota.
    async fn database_size(&self) -> Result<u64> {
        Ok(number(&self.query(&["endpoint", "status"]).await?, "/0/Status/dbSize")? / 1024)
    }

    async fn query(&self, arguments: &[&str]) -> Result<Value> {
        Ok(serde_json::from_slice(&self.etcdctl(&[arguments, &["--write-out=json"]].concat()).await?)?)
    }

    async fn etcdctl(&self, arguments: &[&str]) -> Result<Vec<u8>> {
        let mut command = Command::new(&self.etcdctl);
        command.args(["--endpoints", &self.member.etcd_url(), "--command-timeout=2m"]).args(arguments);
        let output = command.output().await.with_context(|| format!("cannot run {}", self.etcdctl.display()))?;
        ensure!(output.status.success(), "etcdctl {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(output.stdout)
    }
}

fn number(response: &Value, pointer: &str) -> Result<u64> {
    response.pointer(pointer).and_then(Value::as_u64).with_context(|| format!("etcdctl printed no {pointer}"))
}
