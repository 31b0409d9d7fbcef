//! The shares of a cluster whose Pods run on a host: the syncer's memory and CPU time, and requests to the host
//! (docs/adr/virtual-clusters.md#shares-of-a-host).

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use allotment_store::Tenant;
use tokio::time::{Instant, sleep};

use super::rate::Rate;
use super::{Holder, Permit, Priority, RequestShare, Resource, json_cost};
use crate::server::{ApiServer, Context, TenantState};
use crate::status::ApiError;

/// The identity of the work that the platform does for a cluster on its host.
const USER: &str = "system:allot:syncer";
/// After a quiet period, a cluster can use this much time's worth of a rate at once.
const BURST_MILLIS: u64 = 5000;
/// A request counts once more for each this many bytes of its body.
const BYTES_PER_REQUEST: usize = 32 << 10;
/// The most that one poll is charged. A longer one means that the process was suspended.
const MAX_POLL_TIME: Duration = Duration::from_secs(2);

/// The shares of one cluster, and of its current owner.
#[derive(Clone, Debug)]
pub struct HostShare {
    server: ApiServer,
    tenant: Arc<TenantState>,
    holder: Arc<Holder>,
}

/// Memory of the syncer that counts toward a cluster until this is dropped.
#[derive(Debug, Default)]
pub struct HostMemory(Option<Permit>);

/// One reconcile of the syncer.
#[derive(Debug)]
pub struct HostWork {
    share: HostShare,
    priority: Priority,
    cx: Context,
}

impl ApiServer {
    /// Returns the shares of a cluster, if it is served.
    pub fn host_share(&self, tenant: &Tenant) -> Option<HostShare> {
        let state = self.tenant(tenant)?;
        let cache = &state.host_holder;
        let holder = cache.get(tenant, USER).unwrap_or_else(|| self.find_holder(tenant, USER, Some(cache)));
        Some(HostShare { server: self.clone(), tenant: state, holder })
    }
}

impl HostShare {
    /// Makes `memory` count `bytes` that are already allocated, whatever the limits.
    pub fn set_memory(&self, memory: &mut HostMemory, bytes: usize) {
        memory.0.take_if(|permit| !Arc::ptr_eq(permit.holder(), &self.holder));
        let permit = memory.0.get_or_insert_with(|| self.holder.charge(Resource::Syncer, 0));
        permit.shrink_to(bytes as u64);
        permit.merge(self.holder.charge(Resource::Syncer, bytes as u64 - permit.amount()));
    }

    /// Takes `bytes` of the syncer's memory.
    ///
    /// # Errors
    /// 429 with the limit.
    pub fn reserve(&self, bytes: usize, priority: Priority) -> Result<HostMemory, ApiError> {
        Ok(HostMemory(Some(self.holder.take(Resource::Syncer, bytes as u64, priority)?)))
    }

    /// Counts a client's request that the server is about to pass on to the host.
    ///
    /// # Errors
    /// 429 with the limit.
    pub fn admit_relayed(&self) -> Result<(), ApiError> {
        let rate = Rate::RelayedRequests;
        if self.delay(rate, Priority::Watch).is_some() {
            return Err(ApiError::too_many_requests(&format!(
                "exceeded share: a cluster can open {} streams or connections to Pods or create as many Services per \
                 second, and all clusters of its owner twice that; reuse connections, and retry",
                rate.per_cluster()
            )));
        }
        self.holder.consume(rate, 1.0);
        Ok(())
    }

    /// Charges the CPU time since `started`.
    pub fn charge_cpu(&self, started: Instant) {
        self.holder.consume(Rate::SyncerCpu, started.elapsed().min(MAX_POLL_TIME).as_secs_f64() * 100.0);
    }

    /// Waits until the cluster has CPU time for a reconcile.
    pub async fn start_work(self, priority: Priority) -> HostWork {
        if let Some(delay) = self.delay(Rate::SyncerCpu, priority) {
            sleep(delay).await;
        }
        let share = RequestShare::background(Arc::clone(&self.holder), priority);
        let cx = Context::background_with(self.server.clone(), Arc::clone(&self.tenant), share);
        HostWork { share: self, priority, cx }
    }

    /// Returns the time until the cluster is within a rate again. A higher priority has a larger burst, and so goes first.
    fn delay(&self, rate: Rate, priority: Priority) -> Option<Duration> {
        let burst = Duration::from_millis(priority.extend(BURST_MILLIS));
        let delay = self.holder.debt(rate).checked_sub(burst)?;
        self.server.ledger().throttled[rate as usize].fetch_add(1, Relaxed);
        Some(delay)
    }
}

impl HostWork {
    pub fn share(&self) -> &HostShare {
        &self.share
    }

    /// Runs the reconcile and charges its CPU time. Its expensive parts take turns with other expensive work.
    ///
    /// # Errors
    /// None in practice, because background work is never rejected.
    pub async fn run<T>(&self, future: impl Future<Output = T> + Send) -> Result<T, ApiError> {
        let mut future = pin!(future);
        let timed = poll_fn(|task| {
            let started = Instant::now();
            let poll = future.as_mut().poll(task);
            self.share.charge_cpu(started);
            poll
        });
        self.cx.metered(timed).await
    }

    /// Declares that the reconcile is about to do work like parsing `steps` bytes.
    pub async fn spend(&self, steps: usize) {
        self.cx.meter.spend(steps).await;
    }

    /// Declares that the reconcile is about to parse `json`, and to keep the result until it ends.
    ///
    /// # Errors
    /// 429 with the limit.
    pub async fn keep_parsed(&self, json: &[u8]) -> Result<(), ApiError> {
        self.spend(json.len()).await;
        self.keep(json_cost(json))
    }

    /// Declares that the reconcile is about to allocate `bytes`, and to keep them until it ends.
    ///
    /// # Errors
    /// 429 with the limit.
    pub fn keep(&self, bytes: u64) -> Result<(), ApiError> {
        self.cx.share.grow(bytes)
    }

    /// Waits until the reconcile may send the host a request with a body of `bytes`.
    pub async fn wait_to_send(&self, bytes: usize) {
        let delay = self.share.delay(Rate::SyncerRequests, self.priority);
        self.share.holder.consume(Rate::SyncerRequests, (1 + bytes / BYTES_PER_REQUEST) as f64);
        if let Some(delay) = delay {
            sleep(delay).await;
        }
    }
}
