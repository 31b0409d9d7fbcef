//! Locks across servers.
//!
//! A server queues for a lock by writing a *ticket* on the lease of its *session*. It holds the lock once no earlier
//! ticket conflicts, which it learns from the mirror. It keeps a ticket for later callers until the ticket is idle or
//! blocks another one, so an uncontended lock usually needs no request.
//!
//! While any guard exists, every write also checks that the session still exists in etcd, and no new session starts. A
//! write that was validated under a lost lock therefore fails.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::client::CallError;
use super::engine::{Engine, Link, unavailable};
use super::layout::FORMAT;
use super::proto::{KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, RequestOp, TxnRequest};
use crate::lock::LocalLocks;
use crate::{LockGuard, LockMode, StoreError};

/// How long a server keeps an unused ticket. If it fails meanwhile, others wait for its lease to expire.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a caller waits for the guards of a lost session. It may hold one of them itself.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to try releasing a session, which otherwise expires.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum wait for a lock, in lease lifetimes. It outlasts a holder that has failed.
const MAX_WAIT_TTLS: u32 = 6;
/// Renewals per lease lifetime, so that a failover does not lose the session.
const RENEWALS_PER_TTL: u32 = 5;
/// Maximum tickets to delete in one transaction. etcd's default limit is 128 operations.
const MAX_RELEASES: usize = 100;

const SHARED: &str = "shared";
const EXCLUSIVE: &str = "exclusive";

/// The tickets of all servers by lock name, in the order of their creation.
#[derive(Default)]
pub(super) struct Queues {
    by_name: BTreeMap<String, Vec<Ticket>>,
    changed: bool,
}

struct Ticket {
    key: Bytes,
    created_at: i64,
    lease: i64,
    mode: LockMode,
}

impl Ticket {
    fn conflicts(&self, others: &[Ticket]) -> bool {
        others.iter().any(|other| self.mode == LockMode::Exclusive || other.mode == LockMode::Exclusive)
    }
}

impl Queues {
    pub(super) fn insert(&mut self, name: &str, kv: &KeyValue) {
        let mode = if kv.value == SHARED { LockMode::Shared } else { LockMode::Exclusive };
        let ticket =
            Ticket { key: Bytes::copy_from_slice(&kv.key), created_at: kv.create_revision, lease: kv.lease, mode };
        let queue = self.by_name.entry(name.to_owned()).or_default();
        queue.insert(queue.partition_point(|earlier| earlier.created_at < ticket.created_at), ticket);
        self.changed = true;
    }

    pub(super) fn remove(&mut self, name: &str, key: &[u8]) {
        let Some(queue) = self.by_name.get_mut(name) else { return };
        queue.retain(|ticket| ticket.key != key);
        if queue.is_empty() {
            self.by_name.remove(name);
        }
    }

    /// Returns whether any server holds the lock or waits for it.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// Returns whether a ticket was added since the last call.
    pub(super) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.changed)
    }

    /// Returns the tickets before the one with `key`, that ticket, and the tickets after it.
    fn split(&self, name: &str, key: &Bytes) -> Option<(&[Ticket], &Ticket, &[Ticket])> {
        let queue = self.by_name.get(name)?;
        let index = queue.iter().position(|ticket| ticket.key == key)?;
        Some((&queue[..index], &queue[index], &queue[index + 1..]))
    }

    fn blocks_another(&self, name: &str, key: &Bytes) -> bool {
        self.split(name, key).is_some_and(|(_, ticket, later)| ticket.conflicts(later))
    }
}

/// This server's side of the locks.
#[derive(Default)]
pub(super) struct Locks {
    /// Excludes this server's callers from each other, so that they can share a ticket.
    local: LocalLocks,
    session: Mutex<Option<Session>>,
    /// Held while a session starts.
    starting: tokio::sync::Mutex<()>,
    /// Wakes the task that releases tickets.
    pub(super) cleanup: Notify,
}

struct Session {
    lease: i64,
    /// Whether the session grants no more locks. It is revoked once it has no guards.
    ending: bool,
    guards: usize,
    /// The tickets that this server wants to keep, by key.
    claims: BTreeMap<Bytes, Claim>,
    tickets_issued: u64,
}

struct Claim {
    name: String,
    /// Number of callers that hold or await the ticket.
    users: usize,
    last_used: Instant,
}

/// One caller's use of a ticket.
struct Hold {
    engine: Arc<Engine>,
    lease: i64,
    key: Bytes,
    granted: bool,
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut session = self.engine.session();
        let Some(session) = session.as_mut().filter(|session| session.lease == self.lease) else { return };
        session.guards -= usize::from(self.granted);
        let Some(claim) = session.claims.get_mut(&self.key) else { return };
        claim.users -= 1;
        claim.last_used = Instant::now();
        if session.ending || self.engine.mirror().queues.blocks_another(&claim.name, &self.key) {
            self.engine.locks.cleanup.notify_one();
        }
    }
}

/// A running write that depends on the session.
///
/// Dropping it ends the session. etcd may still apply a write whose outcome is unknown, so its locks must be released
/// together with the session, which makes that write fail.
pub(super) struct Fence<'a> {
    engine: &'a Engine,
    lease: i64,
    completed: bool,
}

impl Fence<'_> {
    /// Returns the key that exists while the session does.
    pub(super) fn key(&self) -> Bytes {
        self.engine.layout.session(self.lease)
    }

    /// Records that etcd has processed the write.
    pub(super) fn complete(mut self) {
        self.completed = true;
    }
}

impl Drop for Fence<'_> {
    fn drop(&mut self) {
        if !self.completed {
            self.engine.end_session(self.lease);
        }
    }
}

impl Engine {
    pub(super) async fn lock(self: &Arc<Self>, name: &str, mode: LockMode) -> Result<LockGuard, StoreError> {
        let acquire = async {
            let local = self.locks.local.lock(name, mode).await;
            loop {
                if let Some(hold) = self.acquire(name, mode).await? {
                    return Ok(LockGuard::new((hold, local)));
                }
            }
        };
        let result = timeout(self.options.lock_ttl * MAX_WAIT_TTLS, acquire).await;
        result.map_err(|_| unavailable("timed out waiting for a lock"))?
    }

    /// Returns a fence if this server holds any lock.
    pub(super) fn fence(&self) -> Option<Fence<'_>> {
        let lease = self.session().as_ref().filter(|session| session.guards > 0)?.lease;
        Some(Fence { engine: self, lease, completed: false })
    }

    fn session(&self) -> MutexGuard<'_, Option<Session>> {
        self.locks.session.lock().ignore_poison()
    }

    fn end_session(&self, lease: i64) {
        if let Some(session) = self.session().as_mut().filter(|session| session.lease == lease) {
            session.ending = true;
        }
        self.locks.cleanup.notify_one();
        self.changed.notify_waiters();
    }

    /// Waits for the lock. Returns `None` if the session ends first.
    async fn acquire(self: &Arc<Self>, name: &str, mode: LockMode) -> Result<Option<Hold>, StoreError> {
        let Some((mut hold, is_new)) = self.claim(name, mode) else {
            self.start_session().await?;
            return Ok(None);
        };
        if is_new {
            let link = self.link().await?;
            let value = if mode == LockMode::Shared { SHARED } else { EXCLUSIVE };
            let put = RequestOp::put_leased(hold.key.clone(), value, hold.lease);
            match link.client.call(TxnRequest::new(Vec::new(), vec![put])).await {
                Ok(response) => self.catch_up(&link, response.header.revision).await?,
                // The ticket does not exist, which ends the session below.
                Err(CallError::LeaseExpired) => (),
                Err(error) => return Err(self.not_written(&error)),
            }
        }
        hold.granted = self.wait_for(|| self.try_grant(name, &hold)).await;
        if hold.granted {
            return Ok(Some(hold));
        }
        self.end_session(hold.lease);
        Ok(None)
    }

    /// Joins a suitable ticket that blocks no other, or else reserves a new one. Returns whether the ticket is new, or
    /// `None` if there is no usable session.
    fn claim(self: &Arc<Self>, name: &str, mode: LockMode) -> Option<(Hold, bool)> {
        let mut session = self.session();
        let session = session.as_mut().filter(|session| !session.ending)?;
        let mirror = self.mirror();
        let existing = mirror.queues.by_name.get(name).into_iter().flatten().find(|ticket| {
            (ticket.mode == LockMode::Exclusive || mode == LockMode::Shared)
                && session.claims.contains_key(&ticket.key)
                && !mirror.queues.blocks_another(name, &ticket.key)
        });
        let key = match existing {
            Some(ticket) => ticket.key.clone(),
            None => {
                session.tickets_issued += 1;
                self.layout.ticket(name, session.lease, session.tickets_issued)
            }
        };
        let new_claim = || Claim { name: name.to_owned(), users: 0, last_used: Instant::now() };
        session.claims.entry(key.clone()).or_insert_with(new_claim).users += 1;
        Some((Hold { engine: self.clone(), lease: session.lease, key, granted: false }, existing.is_none()))
    }

    /// Returns `true` and counts a guard if it is the ticket's turn, `false` if the ticket is lost, and otherwise `None`.
    fn try_grant(&self, name: &str, hold: &Hold) -> Option<bool> {
        let mut session = self.session();
        let Some(session) = session.as_mut().filter(|session| session.lease == hold.lease && !session.ending) else {
            return Some(false);
        };
        match self.mirror().queues.split(name, &hold.key) {
            None => Some(false),
            Some((earlier, ticket, _)) if ticket.conflicts(earlier) => None,
            Some(_) => {
                session.guards += 1;
                Some(true)
            }
        }
    }

    /// Starts a session after the previous one has ended, unless another caller does.
    pub(super) async fn start_session(&self) -> Result<(), StoreError> {
        let drained = self.wait_for(|| self.session().as_ref().is_none_or(|session| !session.ending).then_some(()));
        timeout(DRAIN_TIMEOUT, drained).await.map_err(|_| unavailable("this server is releasing lost locks"))?;
        let _starting = self.locks.starting.lock().await;
        if self.session().is_some() {
            return Ok(());
        }
        let link = self.link().await?;
        let start = async {
            let ttl = self.options.lock_ttl.as_secs().cast_signed();
            let lease = link.client.call(LeaseGrantRequest { ttl }).await?.id;
            // The value tells the servers of a later release which formats this one can read.
            let put = RequestOp::put_leased(self.layout.session(lease), FORMAT.to_string(), lease);
            link.client.call(TxnRequest::new(Vec::new(), vec![put])).await.map(|_| lease)
        };
        let lease = start.await.map_err(|error| self.not_written(&error))?;
        *self.session() = Some(Session { lease, ending: false, guards: 0, claims: BTreeMap::new(), tickets_issued: 0 });
        Ok(())
    }

    /// Revokes the session, which releases all its locks.
    pub(super) async fn close_session(&self, link: &Link) {
        let session = self.session().take();
        self.changed.notify_waiters();
        if let Some(session) = session {
            revoke(link, session.lease).await;
        }
    }

    pub(super) async fn renew_session(self: Arc<Self>) {
        let interval = self.options.lock_ttl / RENEWALS_PER_TTL;
        loop {
            sleep(interval).await;
            let Some(id) = self.session().as_ref().map(|session| session.lease) else { continue };
            let Ok(link) = self.link().await else { continue };
            let renewal = link.retired.run_until_cancelled(link.client.call(LeaseKeepAliveRequest { id })).await;
            if renewal.is_some_and(|renewal| renewal.is_ok_and(|lease| lease.ttl <= 0)) {
                tracing::warn!("this server's locks in etcd have expired");
                self.end_session(id);
            }
        }
    }

    /// Revokes a session that has ended, and deletes the tickets that this server no longer needs.
    pub(super) async fn release_claims(self: Arc<Self>) {
        loop {
            let _ = timeout(IDLE_TIMEOUT, self.locks.cleanup.notified()).await;
            let ended = self.session().take_if(|session| session.ending && session.guards == 0);
            if ended.is_some() {
                self.changed.notify_waiters();
            }
            let Ok(link) = self.link().await else { continue };
            if let Some(session) = ended {
                revoke(&link, session.lease).await;
            }
            let deletions = self.unneeded_tickets();
            if deletions.is_empty() {
                continue;
            }
            let release = link.retired.run_until_cancelled(link.client.call(TxnRequest::new(Vec::new(), deletions)));
            // After a failure, the next round finds the same tickets.
            if let Some(Ok(response)) = release.await
                && self.catch_up(&link, response.header.revision).await.is_ok()
            {
                self.locks.cleanup.notify_one();
            }
        }
    }

    /// Gives up the claims that are idle or in the way, and returns deletions for this session's unclaimed tickets.
    fn unneeded_tickets(&self) -> Vec<RequestOp> {
        let mut session = self.session();
        let Some(session) = session.as_mut().filter(|session| !session.ending) else { return Vec::new() };
        let mirror = self.mirror();
        session.claims.retain(|key, claim| {
            claim.users > 0
                || (claim.last_used.elapsed() < IDLE_TIMEOUT && !mirror.queues.blocks_another(&claim.name, key))
        });
        let tickets = mirror.queues.by_name.values().flatten();
        let unclaimed =
            tickets.filter(|ticket| ticket.lease == session.lease && !session.claims.contains_key(&ticket.key));
        unclaimed.take(MAX_RELEASES).map(|ticket| RequestOp::delete(ticket.key.clone())).collect()
    }
}

async fn revoke(link: &Link, id: i64) {
    let _ = timeout(REVOKE_TIMEOUT, link.client.call(LeaseRevokeRequest { id })).await;
}
