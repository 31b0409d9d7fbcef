//! Leader election on a Lease (coordination.k8s.io/v1), modelled on client-go.
//!
//! # Flow
//! A [`LeaderElector`] polls the Lease until it is missing, released, or unchanged for its whole duration. It then
//! acquires the Lease with one compare-and-swap. The resulting [`Term`] lasts until renewal fails for too long or
//! another process holds the Lease. The leader releases the Lease at shutdown. Standbys also watch the Lease, so they
//! take over at once.
//!
//! # Guarantees
//! - Clocks of different machines are never compared. A standby measures how long the Lease has been unchanged. The
//!   leader measures its term from before it sent the renewal, and stops after two thirds of the lease duration.
//! - From that moment [`Term::fenced_client`] rejects writes, even if the process was paused and has not noticed yet.
//!   The monotonic clock stops while a machine is suspended, so the term also ends when the wall clock says so.
//! - Every request has a timeout, so one dead connection neither ends a term nor blocks failover.
//!
//! # Caveats
//! A write sent during one term can arrive during the next. Most writes are conditional, which makes this harmless. The
//! exceptions are:
//!
//! - creates, which fail if the name is taken;
//! - deletes, which carry a UID precondition;
//! - applies of webhook configurations, which are checked every minute;
//! - writes to logical clusters in an embedded store, which only one process has open.
//!
//! A suspension goes unnoticed if the wall clock is set back during it.

mod data_dir;

use std::convert::Infallible;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use futures::StreamExt;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{ObjectMeta, PostParams};
use kube::client::Body;
use kube::{Api, Client};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::{Env, LogThrottle, error_chain, is_conflict, log_failure, watch_object};

const MANAGER: &str = "allot-controllers";
/// Duration written to a released Lease. It bounds how long other candidates wait.
const RELEASED_SECS: i32 = 1;
/// The subject of a message about a Lease that is deleted or released.
const NO_HOLDER: &str = "no process";

/// The lease duration, from which the other intervals are derived in client-go's proportions.
#[derive(Clone, Copy, Debug)]
pub struct LeaseTiming {
    duration: Duration,
}

impl LeaseTiming {
    /// Creates a timing that replaces a dead leader shortly after `duration`, which is rounded up to whole seconds.
    pub fn new(duration: Duration) -> Self {
        let fraction = u64::from(duration.subsec_nanos() > 0);
        LeaseTiming { duration: Duration::from_secs(duration.as_secs().saturating_add(fraction)) }
    }

    /// Returns how long the leader stays active after its last renewal: 10 of 15 seconds.
    fn renew_deadline(self) -> Duration {
        self.duration * 2 / 3
    }

    /// Returns the interval between polls or renewals: 2 of 15 seconds.
    fn retry_period(self) -> Duration {
        self.duration * 2 / 15
    }

    /// Returns the timeout of one request, which leaves the leader time to retry on a new connection.
    fn request_timeout(self) -> Duration {
        self.renew_deadline() / 3
    }

    async fn with_timeout<T>(self, request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, kube::Error> {
        let limit = self.request_timeout();
        match timeout(limit, request).await {
            Ok(result) => result,
            Err(_) => Err(kube::Error::Service(Box::new(RequestTimeout(limit)))),
        }
    }

    fn seconds(self) -> i32 {
        i32::try_from(self.duration.as_secs()).unwrap_or(i32::MAX)
    }
}

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the API server did not respond within {0:?}")]
struct RequestTimeout(Duration);

/// A callback that returns the permanent ID of this process's data directory, or `None` if it has no data yet.
pub type DataDirId = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// The result of [`LeaderElector::acquire`].
#[derive(Debug)]
pub enum Acquired {
    /// This process is the leader.
    Term(Box<Term>),
    /// The attempt was cancelled.
    Stopped,
    /// This process must not lead, because it lacks the data directory that earlier leaders used.
    Elsewhere {
        /// The data directory ID recorded in the Lease.
        theirs: String,
        /// The data directory ID of this process.
        own: Option<String>,
    },
}

/// The result of one attempt to acquire the Lease.
enum Attempt {
    Acquired(Box<Term>),
    Held,
    /// The Lease is free, but other candidates have priority for now.
    Deferred,
    WrongDataDir {
        required: String,
        own: Option<String>,
    },
}

/// A candidate in a leader election.
#[derive(Clone)]
pub struct LeaderElector {
    leases: Api<Lease>,
    namespace: String,
    name: String,
    identity: String,
    env: Env,
    timing: LeaseTiming,
    throttle: LogThrottle,
    data_dir_id: DataDirId,
    /// The ConfigMap that keeps the data directory ID if the Lease is deleted.
    data_dir_record: Option<String>,
    /// Earliest time to acquire the Lease. Until then the elector only observes it.
    not_before: Option<Instant>,
    /// The elector also only observes the Lease until this token is cancelled.
    permission: Option<CancellationToken>,
}

impl fmt::Debug for LeaderElector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = formatter.debug_struct("LeaderElector");
        debug.field("name", &self.name).field("identity", &self.identity).finish_non_exhaustive()
    }
}

/// The last observed Lease spec, and when it was first seen.
struct ObservedLease {
    spec: Option<LeaseSpec>,
    since: Instant,
}

impl ObservedLease {
    /// Returns the holder's identity, unless the Lease is missing or released.
    fn holder(&self) -> Option<&str> {
        let holder = self.spec.as_ref()?.holder_identity.as_deref()?;
        (!holder.is_empty()).then_some(holder)
    }

    /// Returns whether `identity` can acquire the Lease. It may be the holder already, if a response was lost.
    fn is_free(&self, identity: &str, now: Instant) -> bool {
        let Some(spec) = &self.spec else { return true };
        let held = self.holder().is_some_and(|holder| holder != identity);
        let seconds = u64::try_from(spec.lease_duration_seconds.unwrap_or(0)).unwrap_or(0);
        !held || now.duration_since(self.since) >= Duration::from_secs(seconds)
    }
}

impl LeaderElector {
    /// Creates an elector for the Lease `name` in `namespace`. `identity` must be unique and never reused.
    pub fn new(client: Client, namespace: &str, name: &str, identity: String, env: Env, timing: LeaseTiming) -> Self {
        LeaderElector {
            leases: Api::namespaced(client, namespace),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            identity,
            env,
            timing,
            throttle: LogThrottle::default(),
            data_dir_id: Arc::new(|| None),
            data_dir_record: None,
            not_before: None,
            permission: None,
        }
    }

    /// Returns a copy that does not acquire the Lease before `when`.
    #[must_use]
    pub fn not_before(&self, when: Instant) -> Self {
        LeaderElector { not_before: Some(when), ..self.clone() }
    }

    /// Makes the elector leave the Lease to other candidates until `permission` is cancelled.
    #[must_use]
    pub fn only_after(self, permission: CancellationToken) -> Self {
        LeaderElector { permission: Some(permission), ..self }
    }

    /// Waits until this process holds the Lease or `stop` is cancelled. Errors are logged and retried. Cancels
    /// `standby` as soon as another process is seen to hold the Lease.
    ///
    /// Not cancel-safe: dropping the future can leave an acquired Lease without a leader until it expires.
    pub async fn acquire(&self, stop: &CancellationToken, standby: &CancellationToken) -> Acquired {
        let released = Notify::new();
        tokio::select! {
            biased;
            acquired = self.poll(stop, standby, &released) => acquired,
            never = self.watch_releases(standby, &released) => match never {},
        }
    }

    /// Notifies `released` whenever the holder gives up the Lease. A deletion does not count, because the holder
    /// notices it only later. Errors are not logged: polling reports them, and needs no permission to watch.
    async fn watch_releases(&self, standby: &CancellationToken, released: &Notify) -> Infallible {
        standby.cancelled().await;
        let mut states = watch_object(self.leases.clone(), &self.name);
        loop {
            match states.next().await {
                Some(Ok(Some(lease))) if holder(&lease).is_empty() => released.notify_one(),
                Some(Ok(_)) => {}
                Some(Err(_)) | None => sleep(self.timing.retry_period()).await,
            }
        }
    }

    /// Tries to acquire the Lease periodically, and after each release.
    async fn poll(&self, stop: &CancellationToken, standby: &CancellationToken, released: &Notify) -> Acquired {
        let mut previous: Option<ObservedLease> = None;
        loop {
            match self.try_acquire(&mut previous).await {
                Ok(Attempt::Acquired(term)) => return Acquired::Term(term),
                Ok(Attempt::WrongDataDir { required, own }) => return Acquired::Elsewhere { theirs: required, own },
                Ok(Attempt::Held) => standby.cancel(),
                Ok(Attempt::Deferred) => {}
                Err(error) if is_conflict(&error) => {
                    debug!(lease = %self.name, "another candidate acquired the Lease first")
                }
                Err(error) => log_failure(&self.throttle, "failed to acquire the Lease, retrying", &error),
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return Acquired::Stopped,
                () = released.notified() => {}
                () = sleep_until(self.next_attempt(Instant::now())) => {}
            }
        }
    }

    /// Waits for the Lease like [`Self::acquire`], but returns the holder's identity once a holder that
    /// `is_permanent` selects has proved to be alive. Errors are returned instead of retried.
    pub async fn acquire_unless_held(
        &self,
        is_permanent: fn(&str) -> bool,
    ) -> Result<Result<Box<Term>, String>, kube::Error> {
        let mut observed: Option<ObservedLease> = None;
        loop {
            let previous_change = observed.as_ref().map(|observed| observed.since);
            match self.try_acquire(&mut observed).await {
                Ok(Attempt::Acquired(term)) => return Ok(Ok(term)),
                Err(error) if !is_conflict(&error) => return Err(error),
                _ => {}
            }
            // Only a change between two attempts proves that the holder is alive.
            if let Some(observed) = &observed
                && previous_change.is_some_and(|previous| previous != observed.since)
                && let Some(holder) = observed.holder()
                && is_permanent(holder)
            {
                return Ok(Err(holder.to_owned()));
            }
            sleep(self.timing.retry_period() / 4).await;
        }
    }

    /// Returns the time of the next attempt, which is no later than `not_before`.
    fn next_attempt(&self, now: Instant) -> Instant {
        let next = now + self.timing.retry_period();
        match self.not_before {
            Some(when) if when > now => next.min(when),
            _ => next,
        }
    }

    async fn try_acquire(&self, previous: &mut Option<ObservedLease>) -> Result<Attempt, kube::Error> {
        let existing = self.timing.with_timeout(self.leases.get_opt(&self.name)).await?;
        let started = Moment::now(&self.env);
        let spec = existing.as_ref().and_then(|lease| lease.spec.clone());
        let observed = match previous.take() {
            Some(observed) if observed.spec == spec => observed,
            _ => ObservedLease { spec, since: started.monotonic },
        };
        let observed = previous.insert(observed);
        let free = observed.is_free(&self.identity, started.monotonic);
        if let Some(required) = self.required_data_dir_id(existing.as_ref()).await? {
            let own = (self.data_dir_id)();
            // A standby without data can still receive the leader's data directory.
            if own.as_ref() != Some(&required) && (free || own.is_some()) {
                return Ok(Attempt::WrongDataDir { required, own });
            }
        }
        if !free {
            return Ok(Attempt::Held);
        }
        let backs_off = self.not_before.is_some_and(|when| started.monotonic < when);
        let lacks_permission = self.permission.as_ref().is_some_and(|token| !token.is_cancelled());
        if backs_off || lacks_permission {
            return Ok(Attempt::Deferred);
        }
        let params = params();
        let lease = match existing {
            None => self.timing.with_timeout(self.leases.create(&params, &self.claim(None))).await?,
            Some(lease) => {
                self.timing.with_timeout(self.leases.replace(&self.name, &params, &self.claim(Some(lease)))).await?
            }
        };
        // The term counts from before the write, so it ends before a standby can consider the Lease expired.
        let until = started.after(self.timing.renew_deadline());
        let validity = Validity(Arc::new(Mutex::new(until)));
        Ok(Attempt::Acquired(Box::new(Term { elector: self.clone(), lease, validity })))
    }

    /// Returns the observed Lease, or a new one, with this process as its holder.
    fn claim(&self, before: Option<Lease>) -> Lease {
        let now = MicroTime(self.env.now());
        let new = before.is_none();
        let mut lease = before.unwrap_or_else(|| Lease {
            metadata: ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() },
            ..Lease::default()
        });
        self.record_data_dir_id(&mut lease);
        let spec = lease.spec.get_or_insert_with(LeaseSpec::default);
        let transitions = spec.lease_transitions.unwrap_or(0);
        spec.holder_identity = Some(self.identity.clone());
        spec.lease_duration_seconds = Some(self.timing.seconds());
        spec.acquire_time = Some(now.clone());
        spec.renew_time = Some(now);
        spec.lease_transitions = Some(if new { 0 } else { transitions.saturating_add(1) });
        lease
    }
}

/// Returns the holder's identity, which is empty after a release.
fn holder(lease: &Lease) -> &str {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default()
}

fn params() -> PostParams {
    PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() }
}

/// A point in time on both clocks. The monotonic clock stops during suspension, and the wall clock can be adjusted.
#[derive(Clone, Copy, Debug)]
struct Moment {
    monotonic: Instant,
    wall: jiff::Timestamp,
}

impl Moment {
    fn now(env: &Env) -> Self {
        Moment { monotonic: Instant::now(), wall: env.now() }
    }

    fn after(self, time: Duration) -> Self {
        let wall = jiff::SignedDuration::try_from(time).ok().and_then(|time| self.wall.checked_add(time).ok());
        Moment { monotonic: self.monotonic + time, wall: wall.unwrap_or(jiff::Timestamp::MAX) }
    }

    /// Returns whether either clock has reached this time.
    fn has_passed(self, env: &Env) -> bool {
        let now = Moment::now(env);
        now.monotonic >= self.monotonic || now.wall >= self.wall
    }
}

/// The end of a term, shared with its fenced clients.
#[derive(Clone, Debug)]
struct Validity(Arc<Mutex<Moment>>);

impl Validity {
    fn until(&self) -> Moment {
        *self.0.lock().ignore_poison()
    }

    fn set(&self, until: Moment) {
        *self.0.lock().ignore_poison() = until;
    }
}

/// A period of leadership.
#[derive(Debug)]
pub struct Term {
    elector: LeaderElector,
    lease: Lease,
    validity: Validity,
}

/// The error for a write attempted after leadership was lost.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("write rejected because this process no longer holds the Lease")]
pub struct TermEnded;

impl Term {
    /// Renews the Lease until leadership is lost, and returns the reason.
    pub async fn keep_renewing(&mut self) -> String {
        let timing = self.elector.timing;
        let env = self.elector.env.clone();
        loop {
            let remaining = self.validity.until().monotonic.saturating_duration_since(Instant::now());
            sleep(timing.retry_period().min(remaining)).await;
            let until = self.validity.until();
            let started = Moment::now(&env);
            if until.has_passed(&env) {
                return format!("the Lease could not be renewed for {:?}", timing.renew_deadline());
            }
            match timeout_at(until.monotonic, self.renew()).await {
                Ok(Ok(None)) => self.validity.set(started.after(timing.renew_deadline())),
                Ok(Ok(Some(holder))) => {
                    // The fenced clients must stop at once, because the new leader may already be writing.
                    self.validity.set(started);
                    return format!("{holder} holds the Lease");
                }
                Ok(Err(error)) => {
                    log_failure(&self.elector.throttle, "failed to renew the Lease, retrying", &error);
                }
                Err(_) => return format!("the Lease could not be renewed for {:?}", timing.renew_deadline()),
            }
        }
    }

    /// Renews the Lease once. Returns the new holder if leadership was lost.
    async fn renew(&mut self) -> Result<Option<String>, kube::Error> {
        self.elector.record_data_dir_id(&mut self.lease);
        let LeaderElector { leases, name, identity, env, timing, .. } = &self.elector;
        if let Some(spec) = &mut self.lease.spec {
            spec.renew_time = Some(MicroTime(env.now()));
        }
        match timing.with_timeout(leases.replace(name, &params(), &self.lease)).await {
            Ok(lease) => {
                self.lease = lease;
                Ok(None)
            }
            // The Lease was modified or deleted, or an earlier renewal succeeded but its response was lost.
            Err(error) if is_conflict(&error) || super::is_not_found(&error) => {
                let existing = timing.with_timeout(leases.get_opt(name)).await?;
                let Some(lease) = existing else { return Ok(Some(NO_HOLDER.to_owned())) };
                match lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()) {
                    // This process still leads. The next renewal starts from the current Lease.
                    Some(holder) if holder == identity => {
                        self.lease = lease;
                        Err(error)
                    }
                    None | Some("") => Ok(Some(NO_HOLDER.to_owned())),
                    Some(holder) => Ok(Some(holder.to_owned())),
                }
            }
            Err(error) => Err(error),
        }
    }

    /// Wraps `client` so that it rejects writes after the term has ended. Reads keep working.
    pub fn fenced_client(&self, client: Client) -> Client {
        let namespace = client.default_namespace().to_owned();
        let validity = self.validity.clone();
        let env = self.elector.env.clone();
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let client = client.clone();
            let validity = validity.clone();
            let env = env.clone();
            async move {
                if *request.method() != http::Method::GET && validity.until().has_passed(&env) {
                    return Err(kube::Error::Service(Box::new(TermEnded)));
                }
                client.send(request).await
            }
        });
        Client::new(service, namespace)
    }

    /// Ends the term and releases the Lease, so that a standby does not have to wait for it to expire.
    pub async fn release(self) {
        let LeaderElector { leases, name, identity, env, timing, .. } = &self.elector;
        let until = self.validity.until();
        // The fenced clients stop before a standby can take over.
        self.validity.set(Moment::now(env));
        let write = |mut lease: Lease| async move {
            let now = MicroTime(env.now());
            if let Some(spec) = &mut lease.spec {
                spec.holder_identity = Some(String::new());
                spec.lease_duration_seconds = Some(RELEASED_SECS);
                spec.renew_time = Some(now.clone());
                spec.acquire_time = Some(now);
            }
            leases.replace(name, &params(), &lease).await.map(drop)
        };
        let release = async {
            match write(self.lease.clone()).await {
                // The end of the term may have interrupted a renewal that the server stored.
                Err(error) if is_conflict(&error) => match leases.get_opt(name).await? {
                    Some(lease) if holder(&lease) == identity => write(lease).await,
                    _ => Ok(()),
                },
                result => result,
            }
        };
        // If this fails, the standbys wait until the Lease expires.
        match timeout_at(until.monotonic, timing.with_timeout(release)).await {
            Ok(Err(error)) if !is_conflict(&error) => {
                warn!(lease = %name, error = %error_chain(&error), "failed to release the Lease");
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests;
