//! Applies a payload to a cluster once: accepts it, records the intent, runs the tasks and records the result.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use allotment_api::reasons::UpdaterReason;
use allotment_api::releases::ClusterVersionStatus;
use allotment_core::releases::apply::{
    Accepted, ApplyError, ClusterRecord, Inventory, ObjectState, Phase, Plan, Progress, StatusInputs, UpdaterRule,
    Warnings, decide_status,
};
use allotment_core::releases::{ObjectId, Payload, ProfileChoice, ProfileOrigin, Selector};
use allotment_framework::Env;
use kube::Client;
use serde::Serialize;
use tokio::time::sleep;
use tracing::{debug, warn};

use super::pass::Pass;
use super::record::Recorder;
use super::{discovery, fingerprint};

/// The interval between calls of the progress callback.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// The shortest interval between two writes of the progress to the ClusterVersion.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of a pass.
#[derive(Clone, Debug, Default)]
pub struct ApplyOptions {
    /// The requested manifests. The recorded profile and the ClusterVersion's spec take precedence.
    pub selector: Selector,
    /// The source of the requested profile. `None` means a flag. A defaulted profile never causes a mismatch.
    pub origin: Option<ProfileOrigin>,
    /// Wait only for the CRDs that other manifests need.
    pub no_wait: bool,
    /// Delete orphaned objects after all tasks have succeeded.
    pub prune: bool,
    /// Start even if CRDs or Namespaces are missing, because the release's operators create them.
    pub allow_missing: bool,
    /// Skip the checks against accidental takeovers and pruning.
    pub force: bool,
    /// Record that a fleet manages the release, so that other callers need `force`.
    pub is_fleet: bool,
    /// The time that the tasks have.
    pub timeout: Option<Duration>,
}

/// The result of a successful pass.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The version of the release. Empty for a plain directory.
    pub version: String,
    /// The profile in force.
    pub profile: ProfileChoice,
    /// An explanation, if another profile was requested.
    pub mismatch: Option<String>,
    /// The number of selected manifests.
    pub total: usize,
    /// The number of objects that were applied or deleted.
    pub written: usize,
    /// The objects that only earlier releases included.
    pub orphaned: Vec<ObjectId>,
    /// The orphaned objects that this pass deleted.
    pub pruned: Vec<ObjectId>,
    /// The deleted objects that still exist.
    pub deleting: Vec<ObjectId>,
}

/// Applies a payload. Repeating the call sends no write.
///
/// The future can be dropped at any point. The release then stays incomplete, and the next call resumes it.
///
/// # Errors
/// Fails if the cluster rejects the release, in which case nothing is written, or if a task fails or times out.
pub async fn apply(
    client: &Client,
    env: &Env,
    payload: &Payload,
    options: &ApplyOptions,
    on_progress: &(dyn Fn(&Progress) + Send + Sync),
) -> Result<Report, ApplyError> {
    let engine = Engine::one_shot(client, env, options, on_progress);
    Box::pin(engine.apply(Recorder::observe(client).await?, payload, None)).await
}

/// Applies and prunes a payload beside the cluster's release, without waiting for its workloads.
///
/// It records its objects in the ConfigMap `inventory` in `kube-system`, and leaves the ClusterVersion alone.
pub(crate) async fn apply_separately(
    client: &Client,
    env: &Env,
    payload: &Payload,
    inventory: &'static str,
) -> Result<Report, ApplyError> {
    let options = ApplyOptions { no_wait: true, prune: true, ..ApplyOptions::default() };
    let engine = Engine::one_shot(client, env, &options, &|_| {});
    Box::pin(engine.apply(Recorder::observe_separate(client, inventory).await?, payload, None)).await
}

pub(super) struct Engine<'a> {
    pub(super) client: &'a Client,
    pub(super) env: &'a Env,
    pub(super) options: &'a ApplyOptions,
    pub(super) on_progress: &'a (dyn Fn(&Progress) + Send + Sync),
    pub(super) rule: UpdaterRule,
    /// Whether another pass follows, so that an update that outlasts this one is not failing.
    pub(super) is_continuous: bool,
}

/// The facts that every status of a pass reports.
#[derive(Clone, Copy)]
struct Inputs<'a> {
    status: StatusInputs<'a>,
    warnings: &'a Warnings,
}

impl<'a> Engine<'a> {
    /// Returns the engine for a single pass.
    pub(super) fn one_shot(
        client: &'a Client,
        env: &'a Env,
        options: &'a ApplyOptions,
        on_progress: &'a (dyn Fn(&Progress) + Send + Sync),
    ) -> Self {
        // An updater is idle on a fleet's cluster, so it does no harm if it is left behind.
        let rule = if options.is_fleet { UpdaterRule::External } else { UpdaterRule::RequiredIfRecorded };
        Engine { client, env, options, on_progress, rule, is_continuous: false }
    }

    /// Returns whether a pass would record another release. Fails, without writing, if the cluster rejects that one.
    pub(super) async fn changes_release(&self, record: &ClusterRecord, payload: &Payload) -> Result<bool, ApplyError> {
        let accepted = self.accept(record, payload)?;
        if record.inventory.as_ref().is_some_and(|stored| stored.release.is_same(&accepted.record)) {
            return Ok(false);
        }
        self.plan(&accepted, &record.inventory.clone().unwrap_or_default()).await.map(|_| true)
    }

    pub(super) fn accept(&self, record: &ClusterRecord, payload: &Payload) -> Result<Accepted, ApplyError> {
        let ApplyOptions { selector, origin, prune, force, is_fleet, .. } = self.options;
        let mut accepted = record.accept(payload, selector, origin.unwrap_or(ProfileOrigin::Flag), self.rule)?;
        if *is_fleet {
            (accepted.record.is_fleet, accepted.record.is_forced) = (true, false);
        }
        if let Some(cause) = accepted.unknown_capability.as_ref().filter(|_| *prune && !force) {
            return Err(ApplyError::invalid(format!("cannot prune: {cause}")));
        }
        if !force && !is_fleet {
            record.check_takeover(&accepted.record, *prune)?;
            if !self.is_continuous {
                record.check_one_shot(&accepted.record, *prune)?;
            }
        }
        Ok(accepted)
    }

    /// Accepts and plans a release without writing. Also returns the inventory to store before the first task.
    pub(super) async fn prepare(
        &self,
        record: &ClusterRecord,
        payload: &Payload,
    ) -> Result<(Accepted, Plan, Inventory), ApplyError> {
        let accepted = self.accept(record, payload)?;
        let stored = record.inventory.clone().unwrap_or_default();
        let plan = self.plan(&accepted, &stored).await?;
        let hash = &accepted.record.hash;
        let intent = stored.begin(&accepted, &plan.tasks, &plan.kinds, |task| fingerprint::of_manifest(task, hash))?;
        Ok((accepted, plan, intent))
    }

    /// Runs one pass. `rejection` is the reason why the cluster does not get another, requested release.
    pub(super) async fn apply(
        &self,
        mut recorder: Recorder<'_>,
        payload: &Payload,
        rejection: Option<&ApplyError>,
    ) -> Result<Report, ApplyError> {
        let (accepted, plan, intent) = self.prepare(&recorder.record, payload).await?;
        let warnings = recorder.observe_warnings(&payload.info).await;
        warnings.of_update().for_each(|warning| warn!("{warning}"));
        recorder.save_inventory(&intent).await?;
        let generation = recorder.ensure_cluster_version().await?;
        let status = StatusInputs { accepted: &accepted, inventory: &intent, rejection, generation };
        let inputs = Inputs { status, warnings: &warnings };
        let progress = Progress { total: plan.tasks.len(), ..Progress::default() };
        self.report(&mut recorder, inputs, Phase::Running, &progress).await?;

        let unmanaged = recorder.record.unmanaged();
        let pass = Pass::new(recorder, &plan, intent.clone(), self.options.no_wait);
        let result = tokio::select! {
            biased;
            result = self.run(&pass, &unmanaged) => result,
            never = self.show_progress(&pass) => match never {},
            never = self.report_progress(inputs, &pass) => match never {},
        };

        let mut state = std::mem::take(&mut *pass.state());
        let mut recorder = pass.recorder.into_inner();
        (self.on_progress)(&state.progress);
        state.inventory.release.complete |= result.is_ok();
        state.inventory.release.installed |= result.is_ok();
        let inputs = Inputs { status: StatusInputs { inventory: &state.inventory, ..status }, ..inputs };
        let recorded = self.record_result(&mut recorder, inputs, &state.progress, &result).await;
        result.and(recorded)?;
        Ok(Report {
            version: accepted.record.version,
            profile: accepted.profile,
            mismatch: accepted.mismatch,
            total: plan.tasks.len(),
            written: state.written,
            orphaned: state.inventory.in_state(ObjectState::Orphaned),
            pruned: state.pruned,
            deleting: state.inventory.in_state(ObjectState::Deleting),
        })
    }

    async fn plan(&self, accepted: &Accepted, stored: &Inventory) -> Result<Plan, ApplyError> {
        let groups = api_groups(accepted, stored);
        let kinds = discovery::observe_kinds(self.client, &groups).await?;
        let namespaces = discovery::observe_namespaces(self.client).await?;
        let mut seed = [0; 8];
        self.env.entropy.fill(&mut seed);
        let plan = Plan::new(&accepted.release, accepted.mode(u64::from_le_bytes(seed)), kinds, namespaces.as_ref())?;
        debug!(mode = ?plan.mode, tasks = plan.tasks.len(), "planned a pass");
        if !self.options.allow_missing {
            plan.kinds.unavailable.first().map_or(Ok(()), |group| Err(discovery::unavailable(group)))?;
            plan.check_prerequisites()?;
        }
        Ok(plan)
    }

    async fn run(&self, pass: &Pass<'_>, unmanaged: &[ObjectId]) -> Result<(), ApplyError> {
        let work = async {
            pass.run().await?;
            pass.sweep(self.options.prune, unmanaged).await
        };
        let Some(limit) = self.options.timeout else { return work.await };
        tokio::time::timeout(limit, work).await.unwrap_or_else(|_| {
            Err(ApplyError::new(UpdaterReason::TimedOut, format!("timed out with {}", pass.progress().detailed())))
        })
    }

    async fn show_progress(&self, pass: &Pass<'_>) -> Infallible {
        loop {
            (self.on_progress)(&pass.progress());
            sleep(PROGRESS_INTERVAL).await;
        }
    }

    async fn report_progress(&self, inputs: Inputs<'_>, pass: &Pass<'_>) -> Infallible {
        loop {
            sleep(STATUS_INTERVAL).await;
            let mut recorder = pass.recorder.lock().await;
            if let Err(error) = self.report(&mut recorder, inputs, Phase::Running, &pass.progress()).await {
                debug!(%error, "failed to report the progress");
            }
        }
    }

    async fn record_result(
        &self,
        recorder: &mut Recorder<'_>,
        inputs: Inputs<'_>,
        progress: &Progress,
        result: &Result<(), ApplyError>,
    ) -> Result<(), ApplyError> {
        let continues = self.is_continuous && !inputs.status.inventory.release.complete;
        let phase = match result {
            Err(error) if error.reason != UpdaterReason::TimedOut || !continues => Phase::Failed(error),
            _ => Phase::Ended,
        };
        recorder.save_inventory(inputs.status.inventory).await?;
        self.report(recorder, inputs, phase, progress).await
    }

    async fn report(
        &self,
        recorder: &mut Recorder<'_>,
        inputs: Inputs<'_>,
        phase: Phase<'_>,
        progress: &Progress,
    ) -> Result<(), ApplyError> {
        let decide = |status: &mut ClusterVersionStatus| {
            let mut new = decide_status(status, inputs.status, phase, progress, self.env.now());
            inputs.warnings.report(&mut new, &status.conditions, self.env.now());
            *status = new;
        };
        recorder.save_status(decide).await
    }
}

fn api_groups(accepted: &Accepted, stored: &Inventory) -> BTreeSet<String> {
    let included = accepted.release.manifests.iter().map(|manifest| &manifest.id);
    included.chain(&accepted.release.unmanaged).chain(stored.objects.keys()).map(|id| id.group.clone()).collect()
}
