//! Compaction of etcd's history: at an interval, and earlier if the history takes much of the free space.

use std::sync::{Arc, Once};

use tokio::time::{Instant, sleep};

use super::EtcdOptions;
use super::client::CallError;
use super::engine::{Engine, Link};
use super::proto::{CompactionRequest, RangeRequest, RequestOp, TxnRequest};
use crate::DatabaseSpace;

/// The lock whose holders read old revisions. No server compacts early while it is held.
pub(super) const HISTORY_LOCK: &str = "history";
/// The number of periods into which [`EtcdOptions::min_history`] is divided.
const PERIODS_PER_MIN_HISTORY: u32 = 4;
/// The history is large once it takes this fraction of its room. That is half of one cluster's allowance, so a
/// compaction is due before any writer has to wait.
const LARGE_HISTORY_DIVISOR: u64 = 16;

impl Engine {
    /// Compacts etcd up to the revision of one interval ago. All servers do this, because repeating it is harmless.
    pub(super) async fn compact_periodically(self: Arc<Self>) {
        let interval = self.options.compaction_interval;
        let denial = Once::new();
        loop {
            let (meta, revision) = {
                let mirror = self.mirror();
                (mirror.meta, mirror.applied)
            };
            sleep(interval.unwrap_or(EtcdOptions::DEFAULT_COMPACTION_INTERVAL)).await;
            let Some(link) = self.link().await.ok().filter(|link| link.meta == meta) else { continue };
            let clean_up = async {
                // Watches have the final state of the last deleted object in its event.
                link.client
                    .call(TxnRequest::new(Vec::new(), vec![RequestOp::delete(self.layout.final_state())]))
                    .await?;
                if interval.is_some() { link.client.call(CompactionRequest::up_to(revision)).await } else { Ok(()) }
            };
            match clean_up.await {
                Ok(()) | Err(CallError::Compacted) => (),
                Err(CallError::Denied) => denial.call_once(|| {
                    tracing::error!(
                        "etcd lets only the role root compact its history, which otherwise grows until writes fail; \
                         start etcd with --auto-compaction-retention=5m and pass --etcd-compaction-interval=0s"
                    );
                }),
                Err(error) => tracing::warn!(%error, "failed to compact etcd, retrying after the next interval"),
            }
        }
    }

    /// Compacts a large history early, and returns compacted writes to their tenants' allowances.
    pub(super) async fn track_history(self: Arc<Self>) {
        loop {
            sleep(self.options.min_history / PERIODS_PER_MIN_HISTORY).await;
            let Ok(link) = self.link().await else { continue };

            // The next period tries again, and the periodic compaction reports lasting failures.
            if let Some(revision) = self.end_period(&link)
                && let Err(error) = link.client.call(CompactionRequest::up_to(revision)).await
            {
                tracing::debug!(%error, "failed to compact etcd early");
            }
            self.release_compacted(&link).await;
        }
    }

    /// Ends the current period of the accounts. Returns the revision up to which to compact now, if any.
    fn end_period(&self, link: &Link) -> Option<i64> {
        let now = Instant::now();
        let mut mirror = self.mirror();
        let applied = mirror.applied;
        mirror.accounts.end_period(applied, now);

        // After a restore, the link's revisions are not those of the mirror.
        if self.options.compaction_interval.is_none() || mirror.meta != link.meta {
            return None;
        }
        if mirror.queues.contains(HISTORY_LOCK) || !is_history_large(mirror.accounts.space()?) {
            return None;
        }
        mirror.accounts.newest_period_older_than(self.options.min_history, now)
    }

    /// Asks etcd which periods are gone. Another server, another program or etcd itself may have compacted them.
    async fn release_compacted(&self, link: &Link) {
        loop {
            let Some(last_revision) = self.mirror().accounts.oldest_period() else { return };

            // A compaction keeps its own revision readable.
            let probe = RangeRequest { revision: last_revision - 1, ..RangeRequest::count(self.layout.meta()) };
            let Err(CallError::Compacted) = link.client.call(probe).await else { return };
            self.mirror().accounts.release_until(last_revision);
        }
    }
}

fn is_history_large(space: DatabaseSpace) -> bool {
    let room = space.own.written + space.free_below(DatabaseSpace::WORKING_PERCENT);
    space.own.written >= room / LARGE_HISTORY_DIVISOR
}
