//! The Shoot scheduler. It works in batches, so that many binds share one policy refresh and one write per Seed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_core::placement::{Choice, Scheduler, ShootEntry};
use allotment_framework::{
    Env, LogThrottle, MAX_CONCURRENCY, Next, ObjectKey, Operation, Reconcile, ReconcileError, is_conflict,
    is_not_found, log_failure,
};
use allotment_macros::async_impl;
use futures::future::join_all;
use futures::{StreamExt, stream};
use kube::Client;
use serde_json::json;

use super::cache::{ReducedShoot, State, all_shoots};
use super::shoots::preconditions;
use super::{BindError, Binder};
use crate::area::{Cache, Executor};
use crate::requests::cache::RequestsCache;

/// Maximum number of Shoots per batch.
const MAX_BATCH: usize = 1000;
/// Maximum number of Shoots per write of a Seed.
const MAX_RESERVATIONS: usize = 16;
/// The pause after a batch grows by this much with each of its binds, so that batches grow under load.
const PAUSE_PER_BIND: Duration = Duration::from_millis(5);
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// Delay before retrying a Shoot whose bind lost a race.
const RACE_RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Delay before retrying a Shoot whose bind failed.
const ERROR_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Interval for reading the tenants of pending Shoots again. Their changes do not reach this area's watches.
const TENANTS_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct ShootScheduler {
    pub(super) cache: Arc<Cache<State>>,
    /// The requests area, whose provider `gardener` creates Shoots.
    pub(super) requests: Option<Arc<RequestsCache>>,
    pub(super) client: Client,
    pub(super) executor: Executor<State>,
    pub(super) env: Env,
    pub(super) throttle: LogThrottle,
}

#[async_impl]
impl Reconcile for ShootScheduler {
    fn name(&self) -> &'static str {
        "shoot-scheduler"
    }

    async fn reconcile(&self, _: &ObjectKey) -> Result<Next, ReconcileError> {
        if let Some(requests) = &self.requests {
            requests.barrier.wait().await;
        }
        let waiting = Vec::from_iter(self.cache.read().snapshot.shoots_with_tenants().cloned());
        for key in self.refresh_tenants(waiting) {
            // The status controller returns the Shoot if it now has a feasible Seed.
            self.cache.queues.shoots.add(key);
        }
        let batch = self.cache.write().take_due(MAX_BATCH);
        self.refresh_tenants(batch.iter().map(|shoot| shoot.key.clone()));
        self.cache.write().is_scheduling = true;
        let result = self.schedule(&batch).await;
        let mut state = self.cache.write();
        state.is_scheduling = false;
        result.inspect_err(|_| batch.iter().for_each(|shoot| state.mark_due(shoot)))?;
        if state.has_due() {
            self.cache.queues.scheduler.add(all_shoots());
        }
        let has_tenants = state.snapshot.shoots_with_tenants().next().is_some();
        Ok(if has_tenants { Next::After(TENANTS_REFRESH_INTERVAL) } else { Next::Change })
    }
}

impl ShootScheduler {
    /// Reads which namespaces use these Shoots, and returns the Shoots for which that has changed. A request can be
    /// granted before a Seed is reserved, and its Shoot must not get that Seed afterwards.
    fn refresh_tenants(&self, shoots: impl IntoIterator<Item = ObjectKey>) -> Vec<ObjectKey> {
        let Some(requests) = &self.requests else { return Vec::new() };
        let refresh = |key: &ObjectKey| {
            let tenants = requests.read().index.users_of_shoot(&key.name);
            self.cache.write().snapshot.set_tenants(key, tenants)
        };
        shoots.into_iter().filter(refresh).collect()
    }

    async fn schedule(&self, batch: &[Arc<ShootEntry>]) -> Result<(), kube::Error> {
        let (assigned, unschedulable) = self.assign(batch);
        let binds = batch.len() - unschedulable.len();
        if binds > 0 {
            self.binder().refresh_policy(batch).await?;
            let seeds = stream::iter(assigned);
            seeds.for_each_concurrent(MAX_CONCURRENCY, |(seed, shoots)| self.bind_all(seed, shoots)).await;
        }
        unschedulable.into_iter().for_each(|key| self.cache.queues.shoots.add(key));
        if batch.len() < MAX_BATCH {
            tokio::time::sleep(MAX_PAUSE.min(PAUSE_PER_BIND * binds as u32)).await;
        }
        Ok(())
    }

    /// Returns the Shoots for each Seed, and those that have no feasible Seed.
    fn assign(&self, batch: &[Arc<ShootEntry>]) -> (BTreeMap<String, Vec<Arc<ShootEntry>>>, Vec<ObjectKey>) {
        let state = self.cache.read();
        let mut scheduler = Scheduler::new(&state.snapshot, self.env.now());
        let mut assigned = BTreeMap::<String, Vec<_>>::new();
        let mut unschedulable = Vec::new();
        for shoot in batch {
            match scheduler.place(shoot) {
                Ok(seed) => assigned.entry(seed.to_owned()).or_default().push(shoot.clone()),
                Err(_) => unschedulable.push(shoot.key.clone()),
            }
        }
        (assigned, unschedulable)
    }

    async fn bind_all(&self, seed: String, shoots: Vec<Arc<ShootEntry>>) {
        for chunk in shoots.chunks(MAX_RESERVATIONS) {
            match self.binder().reserve(&seed, chunk, Choice::Scheduler).await {
                Ok(()) => drop(join_all(chunk.iter().map(|shoot| self.bind(&seed, shoot))).await),
                Err(BindError::Api(error)) => chunk.iter().for_each(|shoot| self.retry(shoot, Some(&error))),
                Err(_) => chunk.iter().for_each(|shoot| self.retry(shoot, None)),
            }
        }
    }

    async fn bind(&self, seed: &str, shoot: &ShootEntry) {
        if !self.cache.read().snapshot.may_bind(shoot, seed, self.env.now()) {
            return self.retry(shoot, None);
        }
        let patch = json!({"metadata": preconditions(shoot), "spec": {"seedName": seed}}).to_string();
        if let Err(error) =
            self.executor.write_with(&shoot.key, &Operation::Patch(patch.into()), ReducedShoot::new).await
        {
            self.retry(shoot, Some(&error));
        }
    }

    /// Passes a Shoot to the status controller, which returns it if it still has a feasible Seed.
    fn retry(&self, shoot: &ShootEntry, error: Option<&kube::Error>) {
        let failure = error.filter(|error| !is_conflict(error) && !is_not_found(error));
        if let Some(error) = failure {
            log_failure(&self.throttle, "failed to bind a Shoot, retrying", error);
        }
        let delay = if failure.is_some() { ERROR_RETRY_INTERVAL } else { RACE_RETRY_INTERVAL };
        self.cache.queues.shoots.add_after(shoot.key.clone(), delay);
    }

    fn binder(&self) -> Binder<'_> {
        Binder { cache: &self.cache, client: &self.client, clock: &*self.env.clock }
    }
}
