//! A platform under callgrind, and the rounds in which its counts repeat.
//!
//! How much work the platform batches depends on what overlaps, so each operation waits until the platform sleeps. Its
//! timers work by the clock instead, so a round lasts whole seconds, and the work of as many idle seconds is subtracted.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use http::Method;
use kube::Client;
use serde_json::json;
use tempfile::{TempDir, tempdir_in};
use tokio::time::sleep;

use super::grants::start_shared;
use super::rest::{send, wait_until};
use super::server::Server;
use crate::callgrind::{Callgrind, Counts, Profile};
use crate::procfs::is_asleep;
use crate::scale::{scaled, shortened};

/// The operations that fill the caches before a count.
pub(super) const WARM_UP: usize = 10;
/// The scheduler spreads the grants, so after the warm-up, each round adds the second tenant to another Cluster. It
/// then also writes that Cluster's status at once, which it does at most once a second.
pub(super) const SHARED_CLUSTERS: usize = WARM_UP;
pub(super) const ROUNDS: usize = SHARED_CLUSTERS - 1;
const IDLE_ROUNDS: usize = 21;
const TENANTS_PER_CLUSTER: usize = 1000;
/// The platform checks its CRDs five seconds after its start.
const STARTUP_PERIOD: Duration = Duration::from_secs(6);
/// The time in which the platform writes the statuses that it has postponed during the warm-up.
const COOLING_PERIOD: Duration = Duration::from_millis(1100);
/// Events follow 250 ms after the last decision.
const TRAILING_PERIOD: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// This provider searches the `PATH` for programs every second, which takes more system calls than a grant.
const NESTED_PROVIDER: &str = "/apis/cluster.openmcp.cloud/v1alpha1/clusterproviders/nested";

pub(super) struct CountedPlatform {
    pub(super) client: Client,
    server: Server,
    callgrind: Callgrind,
    /// The work in one second without requests.
    idle: Counts,
    _dir: TempDir,
}

impl CountedPlatform {
    pub(super) async fn start(binary: &Path, shared_clusters: usize) -> Result<CountedPlatform> {
        let dir = memory_dir()?;
        let callgrind = Callgrind::new(binary)?;
        let (server, client) =
            start_shared(&callgrind.program(), dir.path(), shared_clusters, TENANTS_PER_CLUSTER).await?;
        send(&client, Method::DELETE, NESTED_PROVIDER, &json!({})).await?;
        sleep(shortened(STARTUP_PERIOD)).await;
        let mut platform = CountedPlatform { client, server, callgrind, idle: Counts::default(), _dir: dir };
        platform.idle = platform.count_idle_second().await?;
        Ok(platform)
    }

    /// Returns the counts for one operation. Each round has `operations`, and `operate` gets consecutive numbers from zero.
    pub(super) async fn count(
        &self,
        operations: usize,
        mut operate: impl AsyncFnMut(usize) -> Result<()>,
    ) -> Result<Profile> {
        for number in 0..WARM_UP {
            operate(number).await?;
            self.wait_until_asleep().await?;
        }
        let mut start = self.reset().await?;
        let mut rounds = Vec::new();
        for round in 0..scaled(ROUNDS) {
            let first = WARM_UP + round * operations;
            for number in first..first + operations {
                operate(number).await?;
                self.wait_until_asleep().await?;
            }
            let end = self.finish_round().await?;
            let Profile { text, counts } = self.callgrind.take()?;
            let idle = self.idle.clone().times((end - start) as f64);
            rounds.push(Profile { text, counts: counts.without(&idle).per(operations) });
            start = end;
        }
        Ok(Profile::typical(rounds))
    }

    async fn count_idle_second(&self) -> Result<Counts> {
        let mut start = self.reset().await?;
        let mut rounds = Vec::new();
        for _ in 0..scaled(IDLE_ROUNDS) {
            let end = self.finish_round().await?;
            let Profile { text, counts } = self.callgrind.take()?;
            rounds.push(Profile { text, counts: counts.per((end - start) as usize) });
            start = end;
        }
        Ok(Profile::typical(rounds).counts)
    }

    /// Discards the work so far. Returns the second at which the next round starts.
    async fn reset(&self) -> Result<u64> {
        sleep(COOLING_PERIOD).await;
        let start = self.finish_round().await?;
        self.callgrind.take()?;
        Ok(start)
    }

    /// Waits for the trailing work, and then for the next second of the clock, which it returns. Timestamps have whole
    /// seconds, so an operation that spans two of them can cause another write.
    async fn finish_round(&self) -> Result<u64> {
        sleep(TRAILING_PERIOD).await;
        self.wait_until_asleep().await?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let next = now.as_secs() + 1;
        sleep(Duration::from_secs(next) - now).await;
        Ok(next)
    }

    async fn wait_until_asleep(&self) -> Result<()> {
        // The client returns its connection to the pool meanwhile, so that the next request opens no other.
        sleep(POLL_INTERVAL).await;
        let pid = self.server.child.id();
        // One pass can miss a thread that another one wakes.
        wait_until("the platform to sleep", POLL_INTERVAL, async || Ok(is_asleep(pid)? && is_asleep(pid)?)).await
    }
}

/// Returns a directory in which a sync takes no time. On a disk, its duration decides which writes share a commit.
pub(super) fn memory_dir() -> Result<TempDir> {
    tempdir_in("/dev/shm").context("cannot create a directory in /dev/shm")
}
