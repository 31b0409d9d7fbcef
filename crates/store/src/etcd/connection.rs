//! Selects a member, checks that its data continues the mirror, watches it, and fails over to the next one.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::EtcdError;
use super::client::{CallError, Client, Endpoint};
use super::engine::{Engine, Link};
use super::layout::Meta;
use super::mirror::Mirror;
use super::pages::Pages;
use super::proto::{
    Compare, KeyValue, RangeRequest, RequestOp, TxnRequest, Unary, WatchCreateRequest, WatchProgressRequest,
    WatchRequest,
};
use crate::Revision;
use crate::state::State;

const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a member may take to connect or pass a health check. A needless failover interrupts no request.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay after all members have failed. It doubles in each round.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(50);
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The distance by which revisions advance after a restore. It exceeds what any other server has seen beyond this one.
const RESTORE_STEP: u64 = 1_000_000_000;

/// A member that responds and has a supported version.
struct Member<'a> {
    endpoint: &'a Endpoint,
    client: Client,
}

impl Member<'_> {
    async fn call<R: Unary>(&self, request: R) -> Result<R::Response, EtcdError> {
        self.client.call(request).await.map_err(|error| self.endpoint.unreachable(error))
    }
}

impl Engine {
    /// Connects for the first time. Returns the endpoint's index, the link, and the values to encrypt again.
    pub(super) async fn connect_first(&self) -> Result<(usize, Arc<Link>, Vec<KeyValue>), EtcdError> {
        let deadline = Instant::now() + self.options.open_timeout;
        let mut delay = MIN_RETRY_INTERVAL;
        loop {
            let mut errors = Vec::new();
            for (index, endpoint) in self.endpoints.iter().enumerate() {
                match self.connect(endpoint).await {
                    Ok((link, unsealed)) => return Ok((index, link, unsealed)),
                    Err(error @ EtcdError::Unreachable { .. }) => errors.push(error),
                    // Another member may be configured correctly.
                    Err(error @ (EtcdError::Tls { .. } | EtcdError::Version { .. })) => errors.insert(0, error),
                    Err(error) => return Err(error),
                }
            }
            if !matches!(errors.last(), Some(EtcdError::Unreachable { .. })) || Instant::now() + delay > deadline {
                return Err(errors.remove(0));
            }
            if delay == MIN_RETRY_INTERVAL {
                tracing::warn!(error = %errors[0], "waiting for etcd");
            }
            sleep(delay).await;
            delay = MAX_RETRY_INTERVAL.min(delay * 2);
        }
    }

    /// Keeps the mirror current for as long as the store is open.
    pub(super) async fn stay_connected(self: Arc<Self>, mut index: usize, mut link: Arc<Link>) {
        loop {
            self.set_link(Some(link.clone()));
            let Err(error) = tokio::select! {
                biased;
                result = self.watch(&link) => result,
                result = self.check_health(&link) => result,
                never = self.learn_quota(&link, &self.endpoints[index]) => Ok(never),
            };
            self.set_link(None);
            tracing::warn!(endpoint = self.endpoints[index].name(), %error, "the watch on etcd ended, reconnecting");
            (index, link) = self.reconnect(index).await;
            tracing::info!(endpoint = self.endpoints[index].name(), "connected to etcd");
        }
    }

    /// Tries the members in turn, starting after `failed`.
    async fn reconnect(&self, failed: usize) -> (usize, Arc<Link>) {
        let count = self.endpoints.len();
        let mut logged = vec![String::new(); count];
        let mut delay = MIN_RETRY_INTERVAL;
        loop {
            sleep(delay).await;
            for index in (1..=count).map(|step| (failed + step) % count) {
                match self.connect(&self.endpoints[index]).await {
                    Ok((link, _)) => return (index, link),
                    Err(error) if logged[index] == error.to_string() => (),
                    Err(error) => {
                        tracing::warn!(%error, "failed to connect to etcd, retrying");
                        logged[index] = error.to_string();
                    }
                }
            }
            delay = MAX_RETRY_INTERVAL.min(delay * 2);
        }
    }

    /// Connects to a member, and loads the mirror unless a watch can continue it.
    async fn connect(&self, endpoint: &Endpoint) -> Result<(Arc<Link>, Vec<KeyValue>), EtcdError> {
        let member = timeout(HEALTH_TIMEOUT, self.greet(endpoint)).await;
        let member = member.map_err(|_| endpoint.unreachable("the connection timed out"))??;
        let (known, is_first) = {
            let mirror = self.mirror();
            (mirror.meta, mirror.applied == 0)
        };
        if is_first {
            self.create_if_empty(&member).await?;
        }
        let floor = self.shared.revision().max(self.options.start_after);
        loop {
            let prefix = self.options.prefix.clone();
            let response = member.call(RangeRequest::get(self.layout.meta())).await?;
            let meta = match response.kvs.first().map(|kv| self.layout.decode_meta(kv)).transpose()? {
                Some(meta) if is_first || meta.id == known.id => meta,
                None if is_first => return Err(EtcdError::Foreign { prefix }),
                _ => return Err(EtcdError::Replaced { prefix }),
            };
            let revision = response.header.revision;
            if meta.revision(revision) < floor || (meta == known && !self.has_last_write(&member).await?) {
                self.raise_revisions(&member, meta, &response.kvs[0], floor, revision).await?;
                continue;
            }
            let resumes = meta == known && self.mirror().resumable;
            let unsealed = if resumes { Vec::new() } else { self.load(&member, meta, revision).await? };
            return Ok((Arc::new(Link { client: member.client, meta, retired: CancellationToken::new() }), unsealed));
        }
    }

    async fn greet<'a>(&self, endpoint: &'a Endpoint) -> Result<Member<'a>, EtcdError> {
        let member = Member { endpoint, client: Client::connect(endpoint, &self.options).await? };
        match member.client.status().await.map_err(|error| endpoint.unreachable(error))? {
            Some(status) if !is_supported(&status.version) => {
                Err(EtcdError::Version { endpoint: endpoint.name(), version: status.version })
            }
            // Only supported versions withhold their status.
            Some(_) | None => Ok(member),
        }
    }

    async fn create_if_empty(&self, member: &Member<'_>) -> Result<(), EtcdError> {
        // To count a range, etcd visits each of its keys.
        if member.call(RangeRequest::count(self.layout.meta())).await?.count > 0 {
            return Ok(());
        }
        let (key, range_end) = self.layout.all();
        if member.call(RangeRequest { range_end, ..RangeRequest::count(key) }).await?.count > 0 {
            return Ok(());
        }
        if !self.options.create {
            return Err(EtcdError::Empty { prefix: self.options.prefix.clone() });
        }
        let mut id = [0; 8];
        aws_lc_rs::rand::fill(&mut id).expect("the random source failed");
        let meta = Meta::encode(u64::from_le_bytes(id), self.options.start_after.0);
        let mut puts = vec![RequestOp::put(self.layout.meta(), meta)];
        puts.extend(self.put_key_check());
        member.call(TxnRequest::new(vec![Compare::absent(self.layout.meta())], puts)).await.map(drop)
    }

    /// Returns `false` if the member's history differs from the mirror's. If that history has been compacted, it cannot
    /// be compared, and the mirror must be loaded.
    async fn has_last_write(&self, member: &Member<'_>) -> Result<bool, EtcdError> {
        let write = self.mirror().last_write.clone();
        match member
            .client
            .call(RangeRequest { revision: write.revision, ..RangeRequest::get(write.key.clone()) })
            .await
        {
            Ok(response) => Ok(write.matches(response.kvs.first())),
            Err(CallError::Compacted) => {
                self.mirror().resumable = false;
                Ok(true)
            }
            Err(error) => Err(member.endpoint.unreachable(error)),
        }
    }

    /// Maps all of etcd's revisions, including past ones, to revisions above `floor`. Every server then loads again.
    async fn raise_revisions(
        &self,
        member: &Member<'_>,
        meta: Meta,
        stored: &KeyValue,
        floor: Revision,
        etcd_revision: i64,
    ) -> Result<(), EtcdError> {
        tracing::warn!(%floor, "etcd lacks revisions that clients have seen, as after a restore; raising all revisions");
        let base = floor.max(meta.revision(etcd_revision)).0 + etcd_revision.unsigned_abs() + RESTORE_STEP;
        let key = self.layout.meta();
        let put = RequestOp::put(key.clone(), meta.encode_rebased(stored, base));
        member.call(TxnRequest::new(vec![Compare::modified_at(key, stored.mod_revision)], vec![put])).await.map(drop)
    }

    /// Replaces the mirror with the keys at `revision`, which ends all watches. Returns the values to encrypt again.
    async fn load(&self, member: &Member<'_>, meta: Meta, revision: i64) -> Result<Vec<KeyValue>, EtcdError> {
        let mut mirror = Mirror::new(meta, revision);
        let mut state = State::new(meta.revision(revision).0, self.options.history);
        let mut unsealed = Vec::new();
        mirror.resident_tenants = self.options.resident_tenants;
        let mut pages = Pages::new(&member.client, &self.layout, revision, self.options.is_transfer());
        while let Some(page) = pages.next_page().await.map_err(|error| member.endpoint.unreachable(error))? {
            for kv in &page.kvs {
                mirror.load(&mut state, &self.layout, kv)?;
                if self.options.reencrypt && self.layout.needs_sealing(kv) {
                    // The copies do not retain the page's buffer.
                    let key = Bytes::copy_from_slice(&kv.key);
                    let value = Bytes::copy_from_slice(&kv.value);
                    unsealed.push(KeyValue { key, value, ..*kv });
                }
            }
        }
        let mut current = self.mirror();
        let previous = self.shared.write().replace(state);
        *current = mirror;
        drop((current, previous));
        self.changed.notify_waiters();
        Ok(unsealed)
    }

    /// Applies the events of the prefix to the mirror.
    async fn watch(&self, link: &Link) -> Result<Infallible, CallError> {
        let (key, range_end) = self.layout.all();
        let create = WatchCreateRequest { key, range_end, start_revision: self.mirror().applied + 1 };
        let progress = stream::unfold(self.progress.clone(), |requested| async move {
            requested.notified().await;
            Some((WatchRequest { create: None, progress: Some(WatchProgressRequest {}) }, requested))
        });
        let requests = stream::iter([WatchRequest { create: Some(create), progress: None }]).chain(progress);
        let mut responses = link.client.watch(requests.boxed()).await?;
        while let Some(response) = responses.message().await? {
            let mut mirror = self.mirror();
            if response.compact_revision > 0 {
                mirror.resumable = false;
                return Err(CallError::Compacted);
            } else if response.canceled {
                return Err(CallError::Rejected(response.cancel_reason));
            } else if !response.events.is_empty() {
                let applied = mirror.apply(&self.shared, &self.layout, &response.events);
                applied.map_err(|error| CallError::Rejected(error.to_string()))?;
            } else if !response.created {
                // Only a progress notification promises that all events up to its revision have been sent.
                mirror.advance(&self.shared, response.header.revision);
            }
            if mirror.queues.take_changed() {
                self.locks.cleanup.notify_one();
            }
            drop(mirror);
            self.changed.notify_waiters();
        }
        Err(CallError::Interrupted("etcd closed the stream".to_owned()))
    }

    /// Fails when the member stops serving consistent reads.
    async fn check_health(&self, link: &Link) -> Result<Infallible, CallError> {
        loop {
            let check = async {
                link.client.call(RangeRequest::count(self.layout.meta())).await?;
                match link.client.status().await? {
                    Some(status) => {
                        self.observe_size(&status);
                        Ok(status.errors.iter().any(|error| is_no_space_alarm(error)))
                    }
                    None if self.quota_exceeded.load(Ordering::Relaxed) => self.rejects_writes(link).await,
                    None => Ok(false),
                }
            };
            let timed_out = |_| CallError::Interrupted("the health check timed out".to_owned());
            self.set_quota_exceeded(timeout(HEALTH_TIMEOUT, check).await.map_err(timed_out)??);
            sleep(HEALTH_INTERVAL).await;
        }
    }

    /// Returns whether etcd is over its quota. It then rejects even a write whose condition cannot hold.
    pub(super) async fn rejects_writes(&self, link: &Link) -> Result<bool, CallError> {
        let key = self.layout.final_state();
        let never = vec![Compare::absent(key.clone()), Compare::exists(key.clone())];
        match link.client.call(TxnRequest::new(never, vec![RequestOp::put(key, "")])).await {
            Err(CallError::NoSpace) => Ok(true),
            result => result.map(|_| false),
        }
    }
}

/// Returns whether this version of etcd sends a progress notification only after all earlier events.
fn is_supported(version: &str) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|number| number.parse().ok()).collect();
    match numbers[..] {
        [3, 4, patch] => patch >= 31,
        [3, 5, patch] => patch >= 13,
        [major, minor, _] => (major, minor) >= (3, 6),
        _ => false,
    }
}

/// Returns whether an item of `errors` in etcd's status response is the alarm for an exceeded quota.
fn is_no_space_alarm(error: &str) -> bool {
    error.contains("NOSPACE")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_the_alarm_for_an_exceeded_quota() {
        assert!(is_no_space_alarm("memberID:10276657743932975437 alarm:NOSPACE "));
        assert!(!is_no_space_alarm("etcdserver: no leader"));
    }

    #[test]
    fn requires_ordered_progress_notifications() {
        for version in ["3.4.31", "3.5.13", "3.6.0", "3.7.0-alpha.0", "4.0.0"] {
            assert!(is_supported(version), "{version}");
        }
        for version in ["2.9.99", "3.3.99", "3.4.30", "3.5.12", "3.6", "unknown"] {
            assert!(!is_supported(version), "{version}");
        }
    }
}
