//! Learns etcd's quota, and makes a full etcd accept writes again.
//!
//! The quota applies to each member's file, which only a defragmentation shrinks. A member whose file reaches the quota
//! raises an alarm, and all members then reject writes until somebody disarms it.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use allotment_etcd::admin::{AlarmRequest, DefragmentRequest};
use tokio::time::{Instant, sleep};

use super::EtcdError;
use super::client::{CallError, Client, Endpoint};
use super::engine::{Engine, Link};
use super::proto::{CompactionRequest, StatusRequest, StatusResponse};

/// etcd's default for `--quota-backend-bytes`.
const DEFAULT_QUOTA: u64 = 2 << 30;
/// The interval at which a member that has not told its quota is asked again.
const QUOTA_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The largest write that etcd accepts by default.
const MAX_WRITE_BYTES: u64 = 1536 << 10;
/// A file is nearly full if less than this fraction of the quota is left.
const MARGIN_DIVISOR: u64 = 20;
/// A defragmentation blocks the member, so it must free at least this fraction of the file.
const MIN_GAIN_DIVISOR: u64 = 16;
/// The shortest pause between two attempts.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after an attempt, as a multiple of its duration. Attempts that fail therefore rarely block a member.
const PAUSE_FACTOR: u32 = 4;
/// A compaction or a defragmentation reads the whole file.
const MAINTENANCE_TIMEOUT: Duration = Duration::from_secs(300);
/// The revision of an empty etcd. Compacting up to it discards nothing.
const FIRST_REVISION: i64 = 1;

/// The sizes of one member's database, in bytes.
#[derive(Clone, Copy, Debug)]
struct File {
    size: u64,
    in_use: u64,
    quota: u64,
}

impl File {
    fn is_nearly_full(self) -> bool {
        let margin = (self.quota / MARGIN_DIVISOR).max(MAX_WRITE_BYTES);
        self.size + margin > self.quota
    }

    fn is_fragmented(self) -> bool {
        self.in_use + self.size / MIN_GAIN_DIVISOR < self.size
    }
}

impl Engine {
    /// Learns the quota of the member to which `link` leads. It changes only with a restart, which ends the link.
    pub(super) async fn learn_quota(&self, link: &Link, endpoint: &Endpoint) -> Infallible {
        loop {
            let Some(quota) = self.read_quota(link, endpoint).await else {
                self.mirror().accounts.quota.get_or_insert(DEFAULT_QUOTA);
                sleep(QUOTA_RETRY_INTERVAL).await;
                continue;
            };

            // A negative value turns the quota off.
            self.mirror().accounts.quota = u64::try_from(quota).ok();
            std::future::pending::<Infallible>().await;
        }
    }

    async fn read_quota(&self, link: &Link, endpoint: &Endpoint) -> Option<i64> {
        let status = link.client.status().await.ok().flatten();
        match status.map(|status| status.db_size_quota) {
            // Before etcd 3.6, only the metrics have the quota.
            None | Some(0) => endpoint.read_quota_metric(&self.options).await,
            quota => quota,
        }
    }

    /// Records the size of the connected member's database.
    pub(super) fn observe_size(&self, status: &StatusResponse) {
        let file = self.file_of(status);
        self.mirror().accounts.set_used(file.in_use);
        self.needs_defragmentation.store(file.is_nearly_full() && file.is_fragmented(), Ordering::Relaxed);
    }

    /// Frees space whenever etcd is full, or is about to be although its data fits. All servers do this, because a
    /// full etcd grants no lock.
    pub(super) async fn recover_when_full(self: Arc<Self>) {
        let mut logged = String::new();
        loop {
            sleep(RECOVERY_INTERVAL).await;
            let is_full = self.quota_exceeded.load(Ordering::Relaxed);
            if !is_full && !self.needs_defragmentation.load(Ordering::Relaxed) {
                logged.clear();
                continue;
            }

            let started = Instant::now();
            let failure = self.recover(is_full).await.map(|error| error.to_string());
            if let Some(error) = failure.filter(|error| *error != logged) {
                tracing::error!(
                    error,
                    "failed to free space in etcd; run `etcdctl compact`, `etcdctl defrag --cluster` and `etcdctl \
                     alarm disarm` with etcd's role root"
                );
                logged = error;
            }
            sleep(started.elapsed() * PAUSE_FACTOR).await;
        }
    }

    /// Treats one member after the other, so that a majority keeps serving. Returns the last failure.
    pub(super) async fn recover(&self, is_full: bool) -> Option<EtcdError> {
        let mut failure = None;
        for endpoint in &self.endpoints {
            let result = match Client::connect(endpoint, &self.options).await {
                Ok(client) => self.recover_member(&client, is_full).await.map_err(|error| endpoint.unreachable(error)),
                Err(error) => Err(error),
            };
            failure = result.err().or(failure);
        }
        failure
    }

    async fn recover_member(&self, client: &Client, is_full: bool) -> Result<(), CallError> {
        // A physical compaction also waits for another server's maintenance of this member, and updates the size in use.
        let may_discard_history = is_full && self.options.compaction_interval.is_some();
        let latest = client.call(StatusRequest {}).await?.header.revision;
        let revision = if may_discard_history { latest } else { FIRST_REVISION };
        match client.call_within(MAINTENANCE_TIMEOUT, CompactionRequest { revision, physical: true }).await {
            Ok(()) | Err(CallError::Compacted) => (),
            Err(error) => return Err(error),
        }

        let mut status = client.call(StatusRequest {}).await?;
        let file = self.file_of(&status);
        if file.is_fragmented() && (is_full || file.is_nearly_full()) {
            tracing::warn!(size = file.size, in_use = file.in_use, "defragmenting a member of etcd");
            client.call_within(MAINTENANCE_TIMEOUT, DefragmentRequest {}).await?;
            status = client.call(StatusRequest {}).await?;
        }

        if is_full && !self.file_of(&status).is_nearly_full() {
            disarm(client, status.header.member_id).await?;
        }
        Ok(())
    }

    fn file_of(&self, status: &StatusResponse) -> File {
        let reported = u64::try_from(status.db_size_quota).ok().filter(|quota| *quota > 0);
        let quota = reported.or_else(|| self.mirror().accounts.quota);
        File {
            size: status.db_size.unsigned_abs(),
            in_use: status.db_size_in_use.unsigned_abs(),
            quota: quota.unwrap_or(u64::MAX),
        }
    }
}

/// Ends a member's alarm for its quota. Other alarms, such as that for corruption, need a person.
async fn disarm(client: &Client, member_id: u64) -> Result<(), CallError> {
    for alarm in client.call(AlarmRequest::default()).await?.alarms {
        if alarm.member_id == member_id && alarm.is_no_space() {
            client.call(AlarmRequest::deactivate(&alarm)).await?;
        }
    }
    Ok(())
}
