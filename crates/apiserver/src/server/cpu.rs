//! Shares the CPU among the computations whose cost a tenant controls (docs/adr/shares.md#cpu-shares).
//!
//! # Flow
//! A write, an OpenAPI request or a background task runs in [`Context::metered`]. It declares the cost of its work with
//! [`Meter::spend`], or has it counted by [`Context::compute`]. Work within a small allowance runs inline. Beyond that,
//! the task waits for a seat, and runs for one slice on a thread that serves no requests.
//!
//! # Guarantees
//! - Expensive work occupies at most half of the cores. Clusters take turns, and so do the holders within a cluster.
//! - A task holds no seat while it waits for anything, so seats cannot deadlock with locks.
//! - An expensive request gives up its flow control seat. Its holder and its cluster can have only a limited number of
//!   such requests, and further ones get 429.
//!
//! # Caveats
//! - A slice ends only at a call of `spend` or `compute`. [`MAX_STEPS`] limits the length of one computation.
//! - In-process requests leave the serving threads but take no seat, because controllers limit their own concurrency.
//! - A single-threaded runtime, as in the simulation, runs the slices in place.

mod ledger;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use allotment_machinery::schema::{PatternAccount, PatternPool};
use allotment_machinery::sync::IgnorePoison;
use allotment_machinery::work;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::Instant;

use super::Context;
use super::flow_control::FlowControl;
use crate::auth::GROUP_MASTERS;
use crate::status::ApiError;
pub(super) use ledger::Ledger;
use ledger::Ticket;

/// The steps that a task may use inline, which take about a millisecond. Parsing a byte of JSON counts as one step.
pub(crate) const INLINE_STEPS: usize = 200_000;

/// The inline steps that a background task regains for each microsecond that it waits.
const REFILL_STEPS: usize = 20;

/// Maximum steps of one computation, which take about two seconds. It stops inputs that use many budgets, such as a
/// CRD with thousands of defaults.
const MAX_STEPS: usize = 500_000_000;

/// The time after which a task offers its seat to the next one.
const SLICE: Duration = Duration::from_millis(20);

/// Maximum size of the patterns that stay compiled, for the server and for one cluster.
const MAX_PATTERN_BYTES: usize = 64 << 20;
const MAX_PATTERN_BYTES_PER_CLUSTER: usize = 16 << 20;

/// The resources that all tenants' computations share.
#[derive(Debug)]
pub(super) struct Cpu {
    seats: FlowControl,
    patterns: Arc<PatternPool>,
    /// The time of all slices, including those of tenants that are gone.
    busy: Mutex<Duration>,
}

impl Default for Cpu {
    fn default() -> Self {
        Cpu {
            seats: FlowControl::for_computations(),
            patterns: PatternPool::new(MAX_PATTERN_BYTES, MAX_PATTERN_BYTES_PER_CLUSTER),
            busy: Mutex::default(),
        }
    }
}

impl Cpu {
    pub(super) fn pattern_account(&self) -> Arc<PatternAccount> {
        self.patterns.account()
    }
}

/// The CPU use of one request or background task.
#[derive(Debug)]
pub(crate) struct Meter {
    inline_steps: AtomicUsize,
    /// The limit to which a background task regains its allowance while it waits. `None` for a request.
    refill: Option<usize>,
    wants_slice: AtomicBool,
    /// The start of the running slice.
    slice: Mutex<Option<Instant>>,
    ticket: Mutex<Option<Ticket>>,
}

impl Default for Meter {
    /// Returns the meter of a request.
    fn default() -> Self {
        Meter {
            inline_steps: AtomicUsize::new(INLINE_STEPS),
            refill: None,
            wants_slice: AtomicBool::new(false),
            slice: Mutex::default(),
            ticket: Mutex::default(),
        }
    }
}

impl Meter {
    /// Creates the meter of a background task, whose allowance is `inline_steps`.
    pub(crate) fn background(inline_steps: usize) -> Self {
        Meter { inline_steps: AtomicUsize::new(inline_steps), refill: Some(inline_steps), ..Meter::default() }
    }

    /// Declares that the caller is about to do `steps` of work. A request can be rejected here, so it must not call
    /// this after its write is stored.
    pub(crate) async fn spend(&self, steps: usize) {
        let left = self.inline_steps.load(Ordering::Relaxed).saturating_sub(steps);
        self.inline_steps.store(left, Ordering::Relaxed);
        if left == 0 && self.slice.lock().ignore_poison().is_none_or(|started| started.elapsed() > SLICE) {
            self.wants_slice.store(true, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
    }

    /// Declares work that is too expensive to run inline, or whose cost is unknown.
    pub(crate) async fn spend_all(&self) {
        self.spend(usize::MAX).await;
    }

    /// Returns whether the request counts toward the limit on expensive requests.
    pub(crate) fn has_ticket(&self) -> bool {
        self.ticket.lock().ignore_poison().is_some()
    }

    /// Stops counting the request toward that limit, until it next needs a slice.
    pub(crate) fn release_ticket(&self) {
        *self.ticket.lock().ignore_poison() = None;
    }
}

impl Context {
    /// Runs `future`, and moves its expensive parts off the threads that serve requests.
    ///
    /// # Errors
    /// 429 if a client has too many expensive requests. A background task never fails.
    pub(crate) async fn metered<T>(&self, future: impl Future<Output = T> + Send) -> Result<T, ApiError> {
        let mut future = pin!(future);
        let meter = &self.meter;
        let mut waiting_since: Option<Instant> = None;
        loop {
            let inline = poll_fn(|task| {
                if meter.wants_slice.load(Ordering::Relaxed) {
                    return Poll::Ready(None);
                }
                if let Some((limit, since)) = meter.refill.zip(waiting_since) {
                    let regained = since.elapsed().as_micros().min(limit as u128) as usize * REFILL_STEPS;
                    let steps = meter.inline_steps.load(Ordering::Relaxed) + regained;
                    meter.inline_steps.store(steps.min(limit), Ordering::Relaxed);
                }
                let poll = future.as_mut().poll(task);
                waiting_since = meter.refill.map(|_| Instant::now());
                poll.map(Some)
            });
            if let Some(output) = inline.await {
                return Ok(output);
            }
            if let Poll::Ready(output) = Box::pin(self.run_slice(future.as_mut())).await? {
                return Ok(output);
            }
            waiting_since = None;
            tokio::task::yield_now().await;
        }
    }

    /// Runs schema validation or expressions. `computation` must have no side effects: if it outgrows the inline
    /// allowance, it is interrupted and repeated in a slice.
    pub(crate) async fn compute<T>(&self, computation: impl Fn() -> T) -> T {
        let run = move |steps| self.tenant.patterns.scope(|| work::limited(steps, &computation));
        let allowance = self.meter.inline_steps.load(Ordering::Relaxed);
        if allowance > 0 {
            let (output, left) = run(allowance);
            self.meter.inline_steps.store(left, Ordering::Relaxed);
            if left > 0 {
                return output;
            }
        }
        self.meter.spend_all().await;
        run(MAX_STEPS).0
    }

    /// Waits for a seat, and polls `future` once.
    async fn run_slice<T>(
        &self,
        mut future: Pin<&mut (dyn Future<Output = T> + Send + '_)>,
    ) -> Result<Poll<T>, ApiError> {
        let cpu = &self.server.shared.cpu;
        let meter = &self.meter;
        let holder = match meter.refill {
            Some(_) => Some(self.user.name.clone()),
            None if self.user.is_in_process() => None,
            None => Some(self.ensure_ticket()?),
        };
        let _seat = match holder {
            Some(holder) => Some(cpu.seats.acquire(&self.tenant.tenant, &holder).await?),
            None => None,
        };
        let slice = poll_fn(|task| {
            let started = Instant::now();
            meter.wants_slice.store(false, Ordering::Relaxed);
            *meter.slice.lock().ignore_poison() = Some(started);
            let poll = run_blocking(|| future.as_mut().poll(task));
            *meter.slice.lock().ignore_poison() = None;
            *cpu.busy.lock().ignore_poison() += started.elapsed();
            self.tenant.cpu.record(started.elapsed());
            Poll::Ready(poll)
        });
        Ok(slice.await)
    }

    /// Takes a ticket unless the request has one, and returns its holder. The ticket replaces the flow control seat, so
    /// that waiting requests keep no seat from cheap ones.
    fn ensure_ticket(&self) -> Result<String, ApiError> {
        let mut held = self.meter.ticket.lock().ignore_poison();
        if let Some(ticket) = held.as_ref() {
            return Ok(ticket.holder().to_owned());
        }
        let ticket = self.tenant.cpu.admit(self.holder(), self.user.is_in(GROUP_MASTERS))?;
        self.slot.hold(None);
        Ok(held.insert(ticket).holder().to_owned())
    }

    /// Names the tenant of a shared cluster that a request counts against, or else its user. A tenant therefore gains
    /// nothing from more ServiceAccounts.
    fn holder(&self) -> String {
        let account = self.user.account().strip_prefix("system:serviceaccount:").and_then(|name| name.split_once(':'));
        let target = (self.info.resource != "namespaces").then_some(self.info.namespace.as_str());
        // The identities of tenants are ServiceAccounts. Other users do not queue behind the tenant that they write to.
        let mut namespaces = account.map(|(namespace, _)| namespace).into_iter().chain(account.and(target));
        match namespaces.find_map(|namespace| self.tenant_prefix(namespace)) {
            Some(prefix) => format!("the tenant with the prefix {prefix:?}"),
            None => format!("the user {:?}", self.user.name),
        }
    }
}

/// Runs `work` after handing the other tasks of this thread to another one.
pub(super) fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}
