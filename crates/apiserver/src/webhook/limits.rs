//! The limits on the webhook calls of a tenant or of its API groups, and the connections that calls reuse.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1::SendRequest;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::target::Peer;
use crate::registry::Kind;
use crate::server::{Context, Seat};

/// Maximum requests of a tenant that call webhooks at the same time. Each holds an object of up to 3 MiB.
const MAX_REQUESTS: usize = 256;
/// Maximum calls of a tenant in flight. Each needs a connection.
const MAX_CALLS: usize = 32;
/// The same limits for each custom API group of a shared cluster. They are lower, because a team can own many groups.
const MAX_GROUP_REQUESTS: usize = 64;
const MAX_GROUP_CALLS: usize = 8;
/// Maximum idle connections of a tenant.
const MAX_IDLE_CONNECTIONS: usize = 16;
/// Age at which a connection is closed, so that a quiet tenant holds none.
pub(super) const CONNECTION_LIFETIME: Duration = Duration::from_secs(60);
/// Age up to which a connection is reused. The rest of its lifetime is enough for the longest call.
const MAX_REUSE_AGE: Duration = Duration::from_secs(25);

/// The webhook calls of one tenant.
#[derive(Debug)]
pub(crate) struct TenantCalls {
    common: CallLimits,
    /// The limits of the API groups that have their own, while they are in use.
    by_group: Mutex<BTreeMap<String, CallLimits>>,
    idle: Mutex<Vec<Connection>>,
}

/// The limits that some calls have in common. Clones share their permits.
#[derive(Clone, Debug)]
pub(super) struct CallLimits {
    requests: Arc<Semaphore>,
    pub(super) calls: Arc<Semaphore>,
    /// Limits name lookups. Each blocks a thread, even after its call has timed out.
    pub(super) lookups: Arc<Semaphore>,
}

/// An open connection to a webhook.
#[derive(Debug)]
pub(super) struct Connection {
    /// Identifies the host name and the CA bundle against which the peer was verified.
    pub(super) identity: [u8; 32],
    pub(super) address: Peer,
    pub(super) opened: Instant,
    pub(super) sender: SendRequest<Full<Bytes>>,
}

impl Default for TenantCalls {
    fn default() -> Self {
        let common = CallLimits::new(MAX_REQUESTS, MAX_CALLS);
        TenantCalls { common, by_group: Mutex::default(), idle: Mutex::default() }
    }
}

impl CallLimits {
    fn new(requests: usize, calls: usize) -> Self {
        let semaphore = |permits| Arc::new(Semaphore::new(permits));
        CallLimits { requests: semaphore(requests), calls: semaphore(calls), lookups: semaphore(calls) }
    }

    /// Returns whether a clone or a permit exists.
    fn is_in_use(&self) -> bool {
        [&self.requests, &self.calls, &self.lookups].into_iter().any(|semaphore| Arc::strong_count(semaphore) > 1)
    }
}

impl TenantCalls {
    /// Returns the limits for the calls about objects of a kind.
    pub(super) fn limits(&self, cx: &Context, kind: &Kind) -> CallLimits {
        // Custom groups can have different owners, whose webhooks must not wait for each other. The platform tenant may
        // be a shared cluster of another server.
        let is_platform = cx.tenant.tenant.is_platform();
        if !kind.custom || !(is_platform || cx.is_in_shared_cluster()) {
            return self.common.clone();
        }
        let new = || match is_platform {
            true => CallLimits::new(MAX_REQUESTS, MAX_CALLS),
            false => CallLimits::new(MAX_GROUP_REQUESTS, MAX_GROUP_CALLS),
        };
        let mut by_group = self.by_group.lock().ignore_poison();
        by_group.retain(|_, limits| limits.is_in_use());
        by_group.entry(kind.group.clone()).or_insert_with(new).clone()
    }

    /// Removes and returns an idle connection to one of `addresses`.
    pub(super) fn take_idle(&self, identity: &[u8; 32], addresses: &[Peer]) -> Option<Connection> {
        let mut idle = self.lock();
        idle.retain(|connection| !connection.sender.is_closed() && connection.opened.elapsed() < MAX_REUSE_AGE);
        let fits =
            |connection: &Connection| connection.identity == *identity && addresses.contains(&connection.address);
        let index = idle.iter().rposition(fits)?;
        Some(idle.remove(index))
    }

    /// Keeps a connection for later calls, in place of the least recently used one if necessary.
    pub(super) fn keep_idle(&self, connection: Connection) {
        let mut idle = self.lock();
        if idle.len() == MAX_IDLE_CONNECTIONS {
            idle.remove(0);
        }
        idle.push(connection);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().ignore_poison()
    }
}

/// A request's share of the server: a flow control seat until its first webhook call, and then a permit of its
/// [`CallLimits`].
#[derive(Default)]
pub(crate) struct RequestSlot {
    seat: Mutex<Option<Seat>>,
    permit: OnceLock<OwnedSemaphorePermit>,
}

impl RequestSlot {
    /// Holds the seat until the request ends or calls a webhook.
    pub(crate) fn hold(&self, seat: Option<Seat>) {
        *self.seat.lock().ignore_poison() = seat;
    }

    pub(super) fn has_seat(&self) -> bool {
        self.seat.lock().ignore_poison().is_some()
    }

    /// Takes a permit, unless the request has one, and releases its seat. Returns false if no permit is left.
    pub(super) fn take_permit(&self, limits: &CallLimits) -> bool {
        if self.permit.get().is_none() {
            let Ok(permit) = Arc::clone(&limits.requests).try_acquire_owned() else { return false };
            self.permit.get_or_init(|| permit);
        }
        self.hold(None);
        true
    }
}

impl fmt::Debug for RequestSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestSlot").finish_non_exhaustive()
    }
}
