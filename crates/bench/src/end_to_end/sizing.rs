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
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, PostParams};
use kube::runtime::watcher;
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};
use tempfile::tempdir;
use tokio::process::Command;
use tokio::time::timeout;

use super::api::start_etcd;
use super::platform::{
    MAX_CONCURRENCY, OBJECT_BYTES, Secrets, create_request_and_access, request_once, start_platform_with, watch_secrets,
};
use super::server::Server;
use crate::procfs::resident;

const STEPS: usize = 2;
const CLUSTERS_PER_STEP: usize = 1000;
const CONFIG_MAPS: usize = 10_000;
const STEP_TIMEOUT: Duration = Duration::from_secs(600);
const KIB: f64 = 1024.0;

pub(super) async fn run(binary: &Path) -> Result<()> {
    let dir = tempdir()?;
    let etcd = Etcd::start(dir.path()).await?;
    let url = etcd.member.etcd_url();
    // Only the benchmark compacts, so that a step's whole history is measured.
    let flags = ["--etcd-servers", &url, "--etcd-compaction-interval", "0s"];
    let (leader, client) = start_platform_with(binary, dir.path(), &flags).await?;
    let mut events = watch_secrets(&client).await?;
    let (_, cluster) = request_once(&client, &mut events, "objects").await?;
    let measure = async || Usage::measure(&etcd, &leader, binary, &flags).await;

    let mut before = measure().await?;
    println!("at the start:\n{}", before.totals());
    for step in 0..STEPS {
        let numbers = step * CLUSTERS_PER_STEP..(step + 1) * CLUSTERS_PER_STEP;
        let started = Instant::now();
        timeout(STEP_TIMEOUT, create_clusters(&client, &mut events, numbers.clone())).await.context("no access")??;
        let rate = CLUSTERS_PER_STEP as f64 / started.elapsed().as_secs_f64();
        let after = measure().await?;
        println!("{} clusters, created at {rate:.0}/s:\n{}", numbers.end, after.totals());
        println!("{}", after.growth(&before, CLUSTERS_PER_STEP));
        before = after;
    }

    let started = Instant::now();
    let json_bytes = create_config_maps(cluster).await?;
    let rate = CONFIG_MAPS as f64 / started.elapsed().as_secs_f64();
    let after = measure().await?;
    println!("{CONFIG_MAPS} ConfigMaps with {json_bytes} bytes of JSON, created at {rate:.0}/s:\n{}", after.totals());
    println!("{}", after.growth(&before, CONFIG_MAPS));
    Ok(())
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

/// Creates the ConfigMaps, and returns the size of one as JSON.
async fn create_config_maps(cluster: Client) -> Result<usize> {
    let config_maps: Api<ConfigMap> = Api::namespaced(cluster, "default");
    let create = async |number: usize| {
        let body =
            json!({"metadata": {"name": format!("object-{number}")}, "data": {"text": "x".repeat(OBJECT_BYTES)}});
        config_maps.create(&PostParams::default(), &serde_json::from_value(body)?).await?;
        anyhow::Ok(())
    };
    futures::stream::iter(0..CONFIG_MAPS).map(create).buffer_unordered(MAX_CONCURRENCY).try_collect::<()>().await?;
    Ok(serde_json::to_vec(&config_maps.get("object-0").await?)?.len())
}

/// The resources that the installation uses. Sizes are in KiB.
struct Usage {
    keys: f64,
    revision: f64,
    /// The size of etcd's database with the history since the previous measurement.
    with_history: f64,
    /// The size of etcd's database after compaction and defragmentation.
    live: f64,
    /// The RSS of etcd before compaction, which includes the mapped database.
    etcd_memory: f64,
    /// The anonymous memory of the leader.
    leader_memory: f64,
    /// The anonymous memory of a new replica when it is ready.
    standby_memory: f64,
    startup: Duration,
}

impl Usage {
    /// Starts and stops a new replica, and compacts and defragments etcd.
    async fn measure(etcd: &Etcd, leader: &Server, binary: &Path, flags: &[&str]) -> Result<Usage> {
        let (dir, started) = (tempdir()?, Instant::now());
        let standby = Server::start_with(binary, dir.path(), flags).await?;
        let (startup, standby_memory) = (started.elapsed(), standby.anonymous()? as f64);
        drop(standby);
        let (leader_memory, etcd_memory) = (leader.anonymous()? as f64, resident(etcd.member.etcd_id())? as f64);
        let with_history = etcd.database_size().await?;
        let listed = etcd.query(&["get", "--prefix", "/allotment/", "--limit=1"]).await?;
        let (keys, revision) = (number(&listed, "/count")?, number(&listed, "/header/revision")?);
        etcd.etcdctl(&["compact", "--physical", &revision.to_string()]).await?;
        etcd.etcdctl(&["defrag"]).await?;
        let live = etcd.database_size().await?;
        Ok(Usage { keys, revision, with_history, live, etcd_memory, leader_memory, standby_memory, startup })
    }

    fn totals(&self) -> String {
        format!(
            "  total: {} keys, {:.1} MiB live; memory of etcd {:.0} MiB, the leader {:.0} MiB, a standby {:.0} MiB; \
             new replica ready in {:.2?}",
            self.keys,
            self.live / KIB,
            self.etcd_memory / KIB,
            self.leader_memory / KIB,
            self.standby_memory / KIB,
            self.startup
        )
    }

    /// Describes the growth since `before` for each of `count` items.
    fn growth(&self, before: &Usage, count: usize) -> String {
        let each = |after: f64, before: f64| (after - before) / count as f64;
        format!(
            "  each: {:.1} keys, {:.1} writes, {:.1} KiB live, {:.1} KiB with history; memory of etcd {:.1} KiB, \
             the leader {:.1} KiB, a standby {:.1} KiB",
            each(self.keys, before.keys),
            each(self.revision, before.revision),
            each(self.live, before.live),
            each(self.with_history, before.live),
            each(self.etcd_memory, before.etcd_memory),
            each(self.leader_memory, before.leader_memory),
            each(self.standby_memory, before.standby_memory)
        )
    }
}

/// An etcd member and its command-line client.
struct Etcd {
    member: Kubernetes,
    etcdctl: PathBuf,
}

impl Etcd {
    async fn start(dir: &Path) -> Result<Etcd> {
        let programs = std::env::var_os("ALLOTMENT_KUBERNETES").context("ALLOTMENT_KUBERNETES is not set")?;
        Ok(Etcd { member: start_etcd(dir).await?, etcdctl: Path::new(&programs).join("etcdctl") })
    }

    /// Returns the size in KiB that counts against etcd's quota.
    async fn database_size(&self) -> Result<f64> {
        Ok(number(&self.query(&["endpoint", "status"]).await?, "/0/Status/dbSize")? / KIB)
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

fn number(response: &Value, pointer: &str) -> Result<f64> {
    response.pointer(pointer).and_then(Value::as_f64).with_context(|| format!("etcdctl printed no {pointer}"))
}
