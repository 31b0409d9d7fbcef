//! Reconciles one fleet at a time: loads its payload, writes to its Clusters, and starts and cancels their jobs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::requests::{Cluster, FleetRelease};
use allotment_core::fleet::{FleetObserved, Member, Step, decide_fleet, decide_leave};
use allotment_framework::{
    Env, MAX_CONCURRENCY, Next, ObjectKey, Reconcile, ReconcileError, emit, is_conflict, is_not_found, new_event,
    with_timeout,
};
use allotment_machinery::backoff::exponential;
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use futures::StreamExt;
use kube::{Client, Resource, ResourceExt};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::job::{Job, JobContext};
use super::payloads::{LoadedRelease, PayloadCache};
use crate::area::{Executor, Registry};
use crate::providers::ProviderRegistry;
use crate::requests::cache::{RequestsCache, State};

const MANAGER: &str = "allot-fleet";
/// Maximum number of a fleet's clusters that get a release at the same time.
const MAX_CONCURRENT_JOBS: usize = 32;
const MIN_RELOAD_DELAY: Duration = Duration::from_secs(1);
const MAX_RELOAD_DELAY: Duration = Duration::from_secs(120);

/// The controller for fleets. A key holds the ClusterProvider as its namespace and the ProviderConfig as its name.
pub(crate) struct FleetController {
    client: Client,
    executor: Executor<State>,
    context: Arc<JobContext>,
    payloads: PayloadCache,
    fleets: Mutex<BTreeMap<ObjectKey, Fleet>>,
}

/// The in-memory state of a fleet. Losing it only repeats work.
struct Fleet {
    spec: FleetRelease,
    release: Result<Arc<LoadedRelease>, LoadFailure>,
    /// Jobs by Cluster UID.
    jobs: BTreeMap<String, Job>,
    permits: Arc<Semaphore>,
}

struct LoadFailure {
    message: String,
    retries: u32,
    retry_at: Instant,
}

impl FleetController {
    pub(crate) fn new(
        registry: &Registry,
        cache: Arc<RequestsCache>,
        providers: Arc<ProviderRegistry>,
        env: Env,
    ) -> Self {
        FleetController {
            client: registry.client.clone(),
            executor: Executor::new(registry.client.clone(), MANAGER, cache.clone()),
            payloads: PayloadCache::new(providers.fleet_options().clone()),
            context: Arc::new(JobContext { tasks: registry.tasks.clone(), cache, providers, env }),
            fleets: Mutex::default(),
        }
    }

    /// Loads the release if the spec has changed or a retry is due.
    async fn refresh(&self, key: &ObjectKey, previous: Option<Fleet>, spec: FleetRelease) -> Fleet {
        let Some(mut fleet) = previous else {
            let release = self.load(key, &spec, 0).await;
            let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_JOBS));
            return Fleet { spec, release, jobs: BTreeMap::new(), permits };
        };
        let retries = match &fleet.release {
            _ if fleet.spec != spec => 0,
            Err(failure) if failure.retry_at <= Instant::now() => failure.retries.saturating_add(1),
            Ok(_) | Err(_) => return fleet,
        };
        fleet.release = self.load(key, &spec, retries).await;
        Fleet { spec, ..fleet }
    }

    async fn load(
        &self,
        key: &ObjectKey,
        spec: &FleetRelease,
        retries: u32,
    ) -> Result<Arc<LoadedRelease>, LoadFailure> {
        self.payloads.load(spec).await.map_err(|message| {
            if retries == 0 {
                tracing::warn!(provider_config = %key, error = ?message, "spec.release is not usable, retrying");
            }
            let retry_at = Instant::now() + exponential(MIN_RELOAD_DELAY, MAX_RELOAD_DELAY, retries);
            LoadFailure { message, retries, retry_at }
        })
    }

    /// Decides, makes the jobs match the plan, and returns the planned writes.
    fn plan(&self, key: &ObjectKey, fleet: &mut Fleet) -> Vec<Step> {
        let member = |cluster: Arc<Cluster>| {
            let job = cluster.metadata.uid.as_ref().and_then(|uid| fleet.jobs.get(uid));
            Member { attempt: job.map(Job::attempt), profile: job.and_then(Job::profile), cluster }
        };
        let clusters = self.context.cache.read().fleet_clusters(key);
        let members: Vec<Member> = clusters.into_iter().map(member).collect();
        let plan = decide_fleet(&FleetObserved {
            config: &key.name,
            desired: fleet.release.as_ref().map(|release| &release.desired).map_err(|failure| failure.message.as_str()),
            max_unavailable: fleet.spec.max_unavailable,
            members: &members,
            now: self.context.env.now(),
        });
        let release = fleet.release.as_ref().ok();
        let mut previous = std::mem::take(&mut fleet.jobs);
        for cluster in plan.apply_to {
            let uid = cluster.uid().unwrap_or_default();
            let running = previous.remove(&uid).filter(|job| release.is_none_or(|release| job.applies(release)));
            let start =
                || Some(Job::start(&self.context, key.clone(), cluster, release?.clone(), fleet.permits.clone()));
            if let Some(job) = running.or_else(start) {
                fleet.jobs.insert(uid, job);
            }
        }
        plan.steps
    }

    /// Applies all steps, even if one fails. Each change to a Cluster enqueues its fleet again.
    async fn apply_all(&self, steps: Vec<Step>) -> Result<(), kube::Error> {
        let writes = futures::stream::iter(steps).map(|step| self.apply(step)).buffer_unordered(MAX_CONCURRENCY);
        writes.collect::<Vec<_>>().await.into_iter().collect()
    }

    async fn apply(&self, step: Step) -> Result<(), kube::Error> {
        match self.executor.apply(&step.write).await {
            // The watch delivers the change that won the race.
            Err(error) if is_conflict(&error) || is_not_found(&error) => return Ok(()),
            result => result?,
        };
        let Some(event) = step.event else { return Ok(()) };
        let type_ = if event.warning { "Warning" } else { "Normal" };
        let event =
            new_event(self.context.env.now(), step.cluster.object_ref(&()), type_, event.reason, &event.message);
        with_timeout(emit(&self.client, &event)).await
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ObjectKey, Fleet>> {
        self.fleets.lock().ignore_poison()
    }
}

#[async_impl]
impl Reconcile for FleetController {
    fn name(&self) -> &'static str {
        "fleets"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let previous = self.lock().remove(key);
        let configured = || self.context.cache.read().fleet_config(key).map(|config| config.release().cloned());
        // Without their ProviderConfig, Clusters that wait for a release keep waiting.
        let Some(release) = configured() else { return Ok(Next::Change) };
        let Some(spec) = release else {
            drop(previous);
            let clusters = self.context.cache.read().fleet_clusters(key);
            let steps = clusters.iter().filter_map(decide_leave).collect();
            self.apply_all(steps).await?;
            return Ok(Next::Change);
        };
        let mut fleet = self.refresh(key, previous, spec).await;
        // Loading can be slow. A payload that was withdrawn in the meantime must not start a wave.
        let is_current = configured().flatten().as_ref() == Some(&fleet.spec);
        let steps = if is_current { self.plan(key, &mut fleet) } else { Vec::new() };
        let retry_at = fleet.release.as_ref().err().map(|failure| failure.retry_at);
        self.lock().insert(key.clone(), fleet);
        self.apply_all(steps).await?;
        Ok(retry_at.map_or(Next::Change, |at| Next::After(at.saturating_duration_since(Instant::now()))))
    }
}
