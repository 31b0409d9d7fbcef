//! Per-tenant limits on webhook calls, and the connections that calls reuse.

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
use crate::server::Seat;

/// Maximum requests of a tenant that call webhooks at the same time. Each holds an object of up to 3 MiB.
const MAX_REQUESTS: usize = 256;
/// Maximum calls of a tenant in flight. Each needs a connection.
const MAX_CALLS: usize = 32;
/// Maximum idle connections of a tenant.
const MAX_IDLE_CONNECTIONS: usize = 16;
/// Age at which a connection is closed, so that a quiet tenant holds none.
pub(super) const CONNECTION_LIFETIME: Duration = Duration::from_secs(60);
/// Age up to which a connection is reused. The rest of its lifetime is enough for the longest call.
const MAX_REUSE_AGE: Duration = Duration::from_secs(25);

/// The webhook calls of one tenant.
#[derive(Debug)]
pub(crate) struct TenantCalls {
    requests: Arc<Semaphore>,
    pub(super) calls: Semaphore,
    /// Limits name lookups. Each blocks a thread, even after its call has timed out.
    pub(super) lookups: Arc<Semaphore>,
    idle: Mutex<Vec<Connection>>,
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
        let requests = Arc::new(Semaphore::new(MAX_REQUESTS));
        let lookups = Arc::new(Semaphore::new(MAX_CALLS));
        TenantCalls { requests, calls: Semaphore::new(MAX_CALLS), lookups, idle: Mutex::default() }
    }
}

impl TenantCalls {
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

/// A request's share of the server: a flow control seat until its first webhook call, and then one of its tenant's
/// permits.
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

    /// Exchanges the seat, if there is one, for a permit. Returns false if the tenant has no permit left.
    pub(super) fn release_seat(&self, tenant: &TenantCalls) -> bool {
        let mut seat = self.seat.lock().ignore_poison();
        if seat.is_some() {
            let Ok(permit) = Arc::clone(&tenant.requests).try_acquire_owned() else { return false };
            self.permit.get_or_init(|| permit);
            *seat = None;
        }
        true
    }
}

impl fmt::Debug for RequestSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestSlot").finish_non_exhaustive()
    }
}
