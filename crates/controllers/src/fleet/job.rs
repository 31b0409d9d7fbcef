//! The background job that applies a release to one cluster until it succeeds.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::names::SKIP_ROLLOUT;
use allotment_api::reasons::ConditionType;
use allotment_api::releases::names::{INVENTORY, NAMESPACE};
use allotment_api::requests::Cluster;
use allotment_core::fleet::{Attempt, Revision, check_prefixes};
use allotment_core::releases::{ClusterProfile, ProfileOrigin};
use allotment_framework::{Env, ObjectKey, Tasks, error_chain};
use allotment_machinery::backoff::exponential;
use allotment_machinery::sync::IgnorePoison;
use kube::Client;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::payloads::LoadedRelease;
use crate::providers::ProviderRegistry;
use crate::releases::{ApplyOptions, Progress, apply, observe_record};
use crate::requests::cache::RequestsCache;

/// Minimum interval between progress reports, each of which causes status writes.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between checks of an unhealthy Cluster. They read only the cache.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// The dependencies of all jobs.
pub(super) struct JobContext {
    pub(super) tasks: Tasks,
    pub(super) cache: Arc<RequestsCache>,
    pub(super) providers: Arc<ProviderRegistry>,
    pub(super) env: Env,
}

/// A handle to a job. Dropping it cancels the job.
pub(super) struct Job {
    worker: Arc<Worker>,
    _cancel: DropGuard,
}

struct Worker {
    context: Arc<JobContext>,
    fleet: ObjectKey,
    cluster: Arc<Cluster>,
    release: Arc<LoadedRelease>,
    state: Mutex<Attempt>,
    /// The profile that the last attempt found recorded in the cluster.
    profile: Mutex<Option<String>>,
}

impl Job {
    /// Starts a job. Each attempt holds one of the `permits`.
    pub(super) fn start(
        context: &Arc<JobContext>,
        fleet: ObjectKey,
        cluster: Arc<Cluster>,
        release: Arc<LoadedRelease>,
        permits: Arc<Semaphore>,
    ) -> Self {
        let state = Mutex::new(Attempt::Running(String::new()));
        let worker =
            Arc::new(Worker { context: context.clone(), fleet, cluster, release, state, profile: Mutex::default() });
        let cancel = CancellationToken::new();
        let job = Job { worker: worker.clone(), _cancel: cancel.clone().drop_guard() };
        context.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = cancel.cancelled() => {}
                () = Box::pin(worker.run(&permits)) => {}
            }
        });
        job
    }

    pub(super) fn applies(&self, release: &LoadedRelease) -> bool {
        self.worker.release.desired == release.desired && self.worker.release.settings == release.settings
    }

    pub(super) fn attempt(&self) -> (Revision, Attempt) {
        let state = self.worker.state.lock().ignore_poison();
        (self.worker.release.desired.revision.clone(), state.clone())
    }

    pub(super) fn profile(&self) -> Option<String> {
        self.worker.profile.lock().ignore_poison().clone()
    }
}

impl Worker {
    async fn run(&self, permits: &Semaphore) {
        let started = Instant::now();
        while !self.is_healthy() {
            self.report(self.waiting(started, "the Cluster to be healthy"));
            sleep(HEALTH_INTERVAL).await;
        }
        let mut first_attempt = None;
        for retries in 0.. {
            let permit = permits.acquire().await;
            let outcome = self.attempt(*first_attempt.get_or_insert_with(Instant::now)).await;
            drop(permit);
            let succeeded = matches!(outcome, Attempt::Succeeded { .. });
            self.report(outcome);
            if succeeded {
                return;
            }
            sleep(exponential(MIN_RETRY_DELAY, MAX_RETRY_DELAY, retries)).await;
        }
    }

    /// Returns the state of a job that cannot reach its cluster. It fails when the release's timeout has passed.
    fn waiting(&self, since: Instant, what: &str) -> Attempt {
        if since.elapsed() < self.release.settings.timeout {
            return Attempt::Running(format!("waiting for {what}"));
        }
        Attempt::Failed(format!(
            "timed out waiting for {what}; repair the Cluster or annotate it with {SKIP_ROLLOUT}=true"
        ))
    }

    fn latest(&self) -> Arc<Cluster> {
        let cached = self.context.cache.read().clusters.get(&ObjectKey::of(&self.cluster.metadata)).cloned();
        cached.filter(|cached| cached.metadata.uid == self.cluster.metadata.uid).unwrap_or_else(|| self.cluster.clone())
    }

    fn is_healthy(&self) -> bool {
        self.latest().status.as_ref().is_some_and(|status| ConditionType::ClusterHealthy.is_true(&status.conditions))
    }

    async fn attempt(&self, first_attempt: Instant) -> Attempt {
        let cluster = self.latest();
        let admin = match self.context.providers.admin_access(&self.context.cache, &cluster).await {
            Ok(admin) => admin,
            // This says nothing about the release. After a restart, the provider may not have reached the cluster yet.
            Err(error) => {
                tracing::debug!(error = %error_chain(&error), "no admin access for applying a release, retrying");
                return self.waiting(first_attempt, "the provider to supply admin access");
            }
        };
        // Tenants come and go while a job retries.
        if let Err(message) = check_prefixes(&self.latest(), &self.release.objects) {
            return Attempt::Failed(message);
        }
        let progress = Mutex::new(String::new());
        let mut applying = std::pin::pin!(self.apply(&admin.client, &progress));
        loop {
            match tokio::time::timeout(PROGRESS_INTERVAL, &mut applying).await {
                Ok(Ok(profile)) => return Attempt::Succeeded { profile },
                Ok(Err(message)) => return Attempt::Failed(message),
                Err(_) => self.report(Attempt::Running(progress.lock().ignore_poison().clone())),
            }
        }
    }

    /// Makes one pass under the cluster's recorded profile, or else the configured one. Returns that profile.
    async fn apply(&self, client: &Client, progress: &Mutex<String>) -> Result<String, String> {
        // Adopting another inventory would make its objects orphans of the fleet's release, which pruning deletes.
        let record = observe_record(client).await.map_err(|error| error.to_string())?;
        if record.inventory.is_some() && !record.is_fleet() {
            return Err(format!(
                "the cluster has a release that no fleet applied; to keep its objects and continue, delete the \
                 ConfigMap {NAMESPACE}/{INVENTORY} there"
            ));
        }
        self.report_profile(record.profile());
        let settings = &self.release.settings;
        let options = ApplyOptions {
            selector: settings.selector.clone(),
            // A recorded profile overrides a default without an error. The fleet's plan handles mismatches.
            origin: Some(ProfileOrigin::Default),
            prune: settings.prune,
            // The release's operators may create CRDs that its other manifests need. A retry then succeeds.
            allow_missing: true,
            is_fleet: true,
            timeout: Some(settings.timeout),
            ..ApplyOptions::default()
        };
        let on_progress = |now: &Progress| *progress.lock().ignore_poison() = now.detailed();
        let report = apply(client, &self.context.env, &self.release.payload, &options, &on_progress).await;
        report.map(|report| report.profile.value.to_string()).map_err(|error| error.to_string())
    }

    fn report_profile(&self, found: Option<&str>) {
        // Tenants can edit the record, so only a valid name reaches the Cluster.
        let found = found.filter(|name| name.parse::<ClusterProfile>().is_ok());
        let mut profile = self.profile.lock().ignore_poison();
        if profile.as_deref() != found {
            *profile = found.map(str::to_owned);
            self.context.cache.queues.fleets.add(self.fleet.clone());
        }
    }

    /// Publishes a new state. A failure stands until an attempt succeeds.
    fn report(&self, new: Attempt) {
        let mut state = self.state.lock().ignore_poison();
        if *state != new && !matches!((&*state, &new), (Attempt::Failed(_), Attempt::Running(_))) {
            *state = new;
            self.context.cache.queues.fleets.add(self.fleet.clone());
        }
    }
}
