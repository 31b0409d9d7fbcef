//! The long-running updater. The holder of the Lease keeps the cluster at the release that its ClusterVersion asks for.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::UpdaterReason;
use allotment_api::releases::names::{CLUSTER_VERSION, NAMESPACE};
use allotment_api::releases::{ClusterVersion, ReleaseRef};
use allotment_core::releases::apply::{
    ApplyError, ClusterRecord, Progress, Setting, UpdaterRule, with_idle_updater, with_rejection,
};
use allotment_core::releases::{Payload, PayloadSource};
use allotment_framework::{Acquired, Env, LeaderElector, LeaseTiming, LogThrottle, watch_object};
use allotment_machinery::backoff::exponential;
use futures::StreamExt;
use kube::{Api, Client};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::engine::{ApplyOptions, Engine, Report};
use super::objects::backoff;
use super::record::{Recorder, ensure_namespace, observe_record};

const INITIAL_BACKOFF: Duration = Duration::from_secs(1);

/// The updater of one cluster.
pub struct Updater<'a> {
    /// The cluster.
    pub client: Client,
    /// The clock and random source.
    pub env: Env,
    /// The loader for the payloads that the ClusterVersion names.
    pub source: &'a dyn PayloadSource,
    /// The payload that the updater was started with.
    pub payload: Option<Arc<Payload>>,
    /// The settings of every pass.
    pub options: ApplyOptions,
    /// Whether another system deploys the updater, so that payloads need not contain its Deployment.
    pub is_external: bool,
    /// The time between passes.
    pub interval: Duration,
    /// Receives the progress of each pass.
    pub on_progress: &'a (dyn Fn(&Progress) + Send + Sync),
    /// Receives the error of each failed pass.
    pub on_error: &'a (dyn Fn(&ApplyError) + Send + Sync),
}

/// The payload of the last pass, and the reference that it was loaded from.
type Loaded = Option<(String, Arc<Payload>)>;

impl Updater<'_> {
    /// Runs until `stop` is cancelled, and then releases the Lease for the next updater.
    ///
    /// # Errors
    /// Fails before the first write if there is no release to apply, or if the updater's own payload is unusable.
    pub async fn run(&self, identity: String, timing: LeaseTiming, stop: &CancellationToken) -> Result<(), ApplyError> {
        self.run_inheriting(&[], identity, timing, stop).await
    }

    /// Works like [`Self::run`], but each pass takes the `unset` settings of the selector from the cluster's record.
    ///
    /// # Errors
    /// Fails like [`Self::run`].
    pub async fn run_inheriting(
        &self,
        unset: &[Setting],
        identity: String,
        timing: LeaseTiming,
        stop: &CancellationToken,
    ) -> Result<(), ApplyError> {
        self.check_startup(unset).await?;
        ensure_namespace(&self.client).await?;
        let elector =
            LeaderElector::new(self.client.clone(), NAMESPACE, CLUSTER_VERSION, identity, self.env.clone(), timing);
        while !stop.is_cancelled() {
            info!("waiting for the Lease {NAMESPACE}/{CLUSTER_VERSION}");
            let Acquired::Term(mut term) = elector.acquire(stop, &CancellationToken::new()).await else { break };
            info!("acquired the Lease");
            let client = term.fenced_client(self.client.clone());
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                cause = term.keep_renewing() => warn!(cause, "lost the Lease"),
                never = Box::pin(self.lead(&client, unset)) => match never {},
            }
            term.release().await;
        }
        Ok(())
    }

    async fn check_startup(&self, unset: &[Setting]) -> Result<(), ApplyError> {
        let record = observe_record(&self.client).await?;
        match &self.payload {
            _ if record.is_fleet() => Ok(()),
            Some(payload) => {
                match self.engine(&self.client, &self.options_for(&record, unset)).accept(&record, payload) {
                    // A cluster that has a release still needs it reconciled. The conditions report the rejection.
                    Err(error)
                        if record.profile().is_none()
                            || !error.is_rejection()
                            || error.reason == UpdaterReason::UpdaterNotInPayload =>
                    {
                        Err(error)
                    }
                    _ => Ok(()),
                }
            }
            None if record.cluster_version.is_none() => record.target(None).map(drop),
            None => Ok(()),
        }
    }

    async fn lead(&self, client: &Client, unset: &[Setting]) -> Infallible {
        let mut loaded = None;
        let mut failures = 0;
        let throttle = LogThrottle::default();
        let mut was_idle = false;
        loop {
            let recorder = match Recorder::observe(client).await {
                Ok(recorder) => recorder,
                Err(error) => {
                    sleep(self.next_delay(Err(error), &mut failures, &throttle)).await;
                    continue;
                }
            };
            let is_idle = recorder.record.is_fleet();
            if is_idle && !was_idle {
                info!("a fleet manages this cluster's release, so the updater stays idle");
            }
            was_idle = is_idle;
            let pass = async {
                if is_idle {
                    return self.idle(&recorder).await;
                }
                let result = self.sync(&recorder, &self.options_for(&recorder.record, unset), &mut loaded).await;
                sleep(self.next_delay(result, &mut failures, &throttle)).await;
            };
            tokio::select! {
                biased;
                () = spec_change(client, recorder.cluster_version()) => failures = 0,
                () = pass => {}
            }
        }
    }

    /// Waits for one interval on a fleet's cluster. Exiting would fail a rollout that contains the updater's Deployment.
    async fn idle(&self, recorder: &Recorder<'_>) {
        let mut writer = recorder.clone();
        if let Err(error) =
            writer.save_status(|status| *status = with_idle_updater(status, &recorder.record, self.env.now())).await
        {
            warn!(error = ?error.message, "failed to update the ClusterVersion's status, retrying");
        }
        sleep(self.interval).await;
    }

    /// Applies the target release. If that is rejected, reconciles the current one instead.
    ///
    /// The pass writes through the recorder that chose the target, so it cannot undo a release recorded since then.
    async fn sync(
        &self,
        recorder: &Recorder<'_>,
        options: &ApplyOptions,
        loaded: &mut Loaded,
    ) -> Result<Report, ApplyError> {
        let result = match recorder.record.target(self.payload.as_ref().map(|own| &own.info)) {
            Ok(target) => self.apply(recorder, options, &target, None, loaded).await,
            Err(error) => Err(error),
        };
        let rejection = match result {
            Err(error) if error.is_rejection() => error,
            result => return result,
        };
        let reconciled = match recorder.record.current() {
            Some(current) => self.apply(recorder, options, &current, Some(&rejection), loaded).await,
            None => Err(rejection.clone()),
        };
        if reconciled.is_err_and(|error| error.is_rejection()) {
            recorder.clone().save_status(|status| *status = with_rejection(status, &rejection, self.env.now())).await?;
        }
        Err(rejection)
    }

    async fn apply(
        &self,
        recorder: &Recorder<'_>,
        options: &ApplyOptions,
        ReleaseRef { version, image }: &ReleaseRef,
        rejection: Option<&ApplyError>,
        loaded: &mut Loaded,
    ) -> Result<Report, ApplyError> {
        let has_version = |payload: &Payload| version.is_empty() || payload.info.version == *version;
        let payload = match (&self.payload, &*loaded) {
            (Some(own), _) if own.info.image == *image && has_version(own) => own.clone(),
            (_, Some((from, last))) if [from, &last.info.image].contains(&image) && has_version(last) => last.clone(),
            _ => self.source.load(image).await.map_err(ApplyError::invalid)?,
        };
        if !has_version(&payload) {
            let found = &payload.info.version;
            return Err(ApplyError::invalid(format!(
                "{image} has the version {found:?}, not {version:?}; correct spec.desiredUpdate"
            )));
        }
        let result = Box::pin(self.engine(recorder.client, options).apply(recorder.clone(), &payload, rejection)).await;
        if !result.as_ref().is_err_and(ApplyError::is_rejection) {
            *loaded = Some((image.clone(), payload));
        }
        result
    }

    /// Logs the result of a pass, and returns the time until the next one.
    fn next_delay(&self, result: Result<Report, ApplyError>, failures: &mut u32, throttle: &LogThrottle) -> Duration {
        match result {
            Ok(Report { version, profile, written, .. }) => {
                if written > 0 {
                    info!(version, profile = %profile.value, written, "applied the release");
                }
                *failures = 0;
                self.interval
            }
            Err(error) if error.reason == UpdaterReason::TimedOut => {
                info!(cause = ?error.message, "starting another pass");
                INITIAL_BACKOFF
            }
            Err(error) => {
                (self.on_error)(&error);
                if throttle.record(&error.message).is_some() {
                    warn!(reason = %error.reason, error = ?error.message, "failed to apply the release, retrying");
                }
                *failures = failures.saturating_add(1);
                exponential(INITIAL_BACKOFF, self.interval, *failures - 1)
            }
        }
    }

    fn options_for(&self, record: &ClusterRecord, unset: &[Setting]) -> ApplyOptions {
        let mut options = self.options.clone();
        record.inherit(&mut options.selector, unset);
        options
    }

    fn engine<'e>(&'e self, client: &'e Client, options: &'e ApplyOptions) -> Engine<'e> {
        let rule = if self.is_external { UpdaterRule::External } else { UpdaterRule::Required };
        Engine { client, env: &self.env, options, on_progress: self.on_progress, rule, is_continuous: true }
    }
}

/// Waits until the ClusterVersion asks for something else than `seen` did. Its creation by the updater is no change.
async fn spec_change(client: &Client, seen: Option<ClusterVersion>) {
    let request = |object: Option<ClusterVersion>| {
        let mut spec = object.map(|object| object.spec).unwrap_or_default();
        spec.cluster_id.clear();
        spec
    };
    let seen = request(seen);
    let mut failures = 0;
    let mut events = watch_object(Api::<ClusterVersion>::all(client.clone()), CLUSTER_VERSION);
    while let Some(event) = events.next().await {
        match event.map(request) {
            Ok(current) if current != seen => return,
            Ok(_) => failures = 0,
            Err(_) => {
                sleep(backoff(failures)).await;
                failures += 1;
            }
        }
    }
}
