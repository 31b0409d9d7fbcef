//! Runs the tasks of a plan: writes the objects that have changed, and waits for them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use allotment_api::reasons::UpdaterReason;
use allotment_core::releases::ObjectId;
use allotment_core::releases::apply::{
    ApplyError, Entry, Inventory, Plan, Progress, Readiness, ReadinessCheck, Task, Wait,
};
use allotment_core::releases::graph::Mode;
use allotment_machinery::sync::IgnorePoison;
use futures::future::join_all;
use futures::{StreamExt, stream};
use kube::Client;
use kube::api::ObjectMeta;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::objects::Object;
use super::record::Recorder;
use super::{fingerprint, write};

/// The number of requests in flight. Watches do not count.
pub(super) const MAX_CONCURRENCY: usize = 16;
/// The number of chains that run at once while reconciling.
const RECONCILE_WORKERS: usize = 2;

/// One pass over a plan.
pub(super) struct Pass<'a> {
    pub(super) client: &'a Client,
    pub(super) plan: &'a Plan,
    pub(super) recorder: tokio::sync::Mutex<Recorder<'a>>,
    no_wait: bool,
    pub(super) requests: Semaphore,
    /// Signals that each task has finished.
    finished: Vec<CancellationToken>,
    /// Signals the first failure. The other chains of the stage continue until they would have to wait.
    failed: CancellationToken,
    state: Mutex<PassState>,
}

/// The results of a pass so far.
#[derive(Default)]
pub(super) struct PassState {
    pub(super) inventory: Inventory,
    pub(super) progress: Progress,
    /// The number of objects that were applied or deleted.
    pub(super) written: usize,
    pub(super) pruned: Vec<ObjectId>,
    /// The entries of the deletions and Jobs that have changed since the last checkpoint.
    pub(super) unsaved: BTreeMap<ObjectId, Entry>,
    errors: Vec<(usize, ApplyError)>,
    /// The checks that run after the last stage.
    deferred: Checks,
}

/// Tasks that are written, each with the check that it has yet to pass.
type Checks = Vec<(usize, ReadinessCheck)>;

/// The reason why a task did not finish.
enum Stop {
    Failed(ApplyError),
    OtherTaskFailed,
}

impl From<ApplyError> for Stop {
    fn from(error: ApplyError) -> Self {
        Stop::Failed(error)
    }
}

impl<'a> Pass<'a> {
    pub(super) fn new(recorder: Recorder<'a>, plan: &'a Plan, inventory: Inventory, no_wait: bool) -> Self {
        let progress = Progress { total: plan.tasks.len(), ..Progress::default() };
        Pass {
            client: recorder.client,
            plan,
            recorder: tokio::sync::Mutex::new(recorder),
            no_wait,
            requests: Semaphore::new(MAX_CONCURRENCY),
            finished: plan.tasks.iter().map(|_| CancellationToken::new()).collect(),
            failed: CancellationToken::new(),
            state: Mutex::new(PassState { inventory, progress, ..PassState::default() }),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, PassState> {
        self.state.lock().ignore_poison()
    }

    pub(super) fn progress(&self) -> Progress {
        self.state().progress.clone()
    }

    /// Runs all stages. A failure ends its chain and prevents later stages, except while reconciling.
    pub(super) async fn run(&self) -> Result<(), ApplyError> {
        for stage in &self.plan.graph.stages {
            let workers = if self.is_reconciling() { RECONCILE_WORKERS } else { stage.len() };
            let chains: Vec<_> = stage.iter().map(|chain| self.run_chain(chain)).collect();
            stream::iter(chains).buffer_unordered(workers).collect::<()>().await;
            if !self.is_reconciling() {
                self.check_errors()?;
            }
        }
        let deferred = std::mem::take(&mut self.state().deferred);
        self.finish_all(deferred).await;
        self.check_errors()
    }

    /// Waits for all of the tasks at once. Returns whether all have finished.
    async fn finish_all(&self, checks: Checks) -> bool {
        let wait = |(index, check): (usize, ReadinessCheck)| async move {
            self.finish(index, Some(check)).await.map_err(|stop| self.record_stop(index, stop))
        };
        join_all(checks.into_iter().map(wait)).await.iter().all(Result::is_ok)
    }

    /// Writes a component's manifests, and then waits for its workloads, whose Pods can need a later manifest.
    async fn run_chain(&self, chain: &[usize]) {
        let is_delete = |index: usize| self.plan.tasks[index].manifest.is_delete();
        let mut rollouts = Checks::new();
        for (position, &index) in chain.iter().enumerate() {
            let mut result = self.run_task(index, &mut rollouts).await;
            // The write can need a webhook that one of the workloads serves.
            if result.is_err() && !rollouts.is_empty() && self.finish_all(std::mem::take(&mut rollouts)).await {
                result = self.run_task(index, &mut rollouts).await;
            }
            // Deletions never wait, so consecutive ones share a checkpoint.
            if is_delete(index) && !chain.get(position + 1).is_some_and(|&next| is_delete(next)) {
                result = result.and(self.checkpoint().await.map_err(Stop::from));
            }
            if let Err(stop) = result {
                self.record_stop(index, stop);
                if !self.is_reconciling() {
                    return;
                }
            }
        }
        self.finish_all(rollouts).await;
    }

    /// Stores the deletions and finished Jobs, which an interrupted pass must not repeat. Chains that arrive during a
    /// write share the next one.
    pub(super) async fn checkpoint(&self) -> Result<(), ApplyError> {
        let mut recorder = self.recorder.lock().await;
        let entries = std::mem::take(&mut self.state().unsaved);
        if entries.is_empty() {
            return Ok(());
        }
        let release = self.state().inventory.release.clone();
        recorder.save_entries(&release, &entries).await
    }

    async fn run_task(&self, index: usize, rollouts: &mut Checks) -> Result<(), Stop> {
        let task = &self.plan.tasks[index];
        if self.fingerprint(task) == fingerprint::COMPLETED {
            return self.finish(index, None).await;
        }
        for &prerequisite in &task.prerequisites {
            self.unless_failed(self.finished[prerequisite].cancelled()).await?;
        }
        let was_applied = self.write(task).await?;
        let check = ReadinessCheck::of(&task.manifest, self.plan.mode, &self.state().inventory.release.version);
        let is_barrier = task.is_prerequisite || (task.is_job() && was_applied);
        match check.filter(|_| task.is_prerequisite || !self.no_wait) {
            // An unhealthy workload must not keep the few workers from repairing other objects.
            Some(check) if self.is_reconciling() && !is_barrier => {
                self.state().deferred.push((index, check));
                Ok(())
            }
            Some(check @ (ReadinessCheck::Deployment | ReadinessCheck::DaemonSet | ReadinessCheck::StatefulSet)) => {
                rollouts.push((index, check));
                Ok(())
            }
            // An operator gates the manifests after it, and never becomes available if its workload has failed.
            Some(check @ (ReadinessCheck::Operator | ReadinessCheck::UpdatedOperator(_))) => {
                rollouts.push((index, check));
                self.finish_all(std::mem::take(rollouts)).await.then_some(()).ok_or(Stop::OtherTaskFailed)
            }
            check => self.finish(index, check).await,
        }
    }

    /// Brings the object in line with its manifest. Returns whether the manifest had to be applied.
    async fn write(&self, task: &Task) -> Result<bool, ApplyError> {
        let _permit = self.requests.acquire().await;
        if task.manifest.is_delete() {
            return self.delete(&task.id).await.map(|()| false);
        }
        let object = self.object(task)?;
        let failed = |error: kube::Error| object.error("apply", &error);
        let (live, was_applied) = match self.observe_current(task, &object).await.map_err(failed)? {
            Some(live) => (live, false),
            None => (write::send(task, &object).await.map_err(failed)?.metadata, true),
        };
        if was_applied {
            self.state().written += 1;
            self.set_fingerprint(task, fingerprint::of_applied(&live));
        }
        check_not_terminating(task, &live)?;
        Ok(was_applied)
    }

    /// Returns the object's metadata if it needs no write.
    pub(super) async fn observe_current(
        &self,
        task: &Task,
        object: &Object<'_>,
    ) -> Result<Option<ObjectMeta>, kube::Error> {
        match self.fingerprint(task) {
            _ if task.manifest.is_create_only() => object.metadata().await,
            recorded if recorded.is_empty() => Ok(None),
            recorded => Ok(object.metadata().await?.filter(|live| fingerprint::of_applied(live) == recorded)),
        }
    }

    pub(super) fn fingerprint(&self, task: &Task) -> String {
        self.state().inventory.objects.get(&task.id).map(|entry| entry.fingerprint.clone()).unwrap_or_default()
    }

    fn set_fingerprint(&self, task: &Task, fingerprint: String) {
        if let Some(entry) = self.state().inventory.objects.get_mut(&task.id) {
            entry.fingerprint = fingerprint;
        }
    }

    pub(super) async fn record_completion(&self, job: &Task) -> Result<(), ApplyError> {
        self.set_fingerprint(job, fingerprint::COMPLETED.to_owned());
        let entry = self.state().inventory.objects.get(&job.id).cloned();
        self.state().unsaved.extend(entry.map(|entry| (job.id.clone(), entry)));
        self.checkpoint().await
    }

    /// Waits until the object passes `check`, and marks the task as finished.
    async fn finish(&self, index: usize, check: Option<ReadinessCheck>) -> Result<(), Stop> {
        let task = &self.plan.tasks[index];
        let mut result = Ok(());
        if let Some(check) = check {
            result = self.wait(index, &check).await;
            self.state().progress.waiting.remove(&index);
            if result.is_ok() && check == ReadinessCheck::Job {
                self.record_completion(task).await?;
            }
        }
        if task.is_job() {
            result = result.and(Box::pin(self.ensure_ttl(task)).await.map_err(Stop::from));
        }
        result?;
        self.state().progress.done += 1;
        self.finished[index].cancel();
        Ok(())
    }

    async fn wait(&self, index: usize, check: &ReadinessCheck) -> Result<(), Stop> {
        let task = &self.plan.tasks[index];
        let object = self.object(task)?;
        let on_wait = |reason: String| {
            let wait = Wait { component: task.component().to_owned(), detail: format!("{}: {reason}", task.id) };
            self.state().progress.waiting.insert(index, wait);
        };
        let permit = self.requests.acquire().await;
        let readiness = object.readiness(check).await.map_err(|error| object.error("read", &error))?;
        drop(permit);
        match readiness {
            Readiness::Ready => Ok(()),
            Readiness::Failed(cause) => Err(ApplyError::failed(format!("{}: {cause}", task.id)).into()),
            Readiness::Waiting(reason) => {
                on_wait(reason);
                Ok(self.unless_failed(object.wait(check, on_wait)).await??)
            }
        }
    }

    pub(super) fn object<'t>(&'t self, task: &'t Task) -> Result<Object<'t>, ApplyError> {
        let kind = self.plan.kinds.get(&task.id).ok_or_else(|| {
            let message = format!("{} needs the {}", task.id, task.missing.join(" and the "));
            ApplyError::new(UpdaterReason::PrerequisiteMissing, message)
        })?;
        Ok(Object::new(self.client, &task.id, task.manifest.version(), &kind.plural))
    }

    async fn unless_failed<T>(&self, wait: impl Future<Output = T>) -> Result<T, Stop> {
        tokio::select! {
            biased;
            result = wait => Ok(result),
            () = self.failed.cancelled() => Err(Stop::OtherTaskFailed),
        }
    }

    fn record_stop(&self, index: usize, stop: Stop) {
        if let Stop::Failed(error) = stop {
            self.state().errors.push((index, error));
            self.failed.cancel();
        }
    }

    fn check_errors(&self) -> Result<(), ApplyError> {
        let mut errors = std::mem::take(&mut self.state().errors);
        errors.sort_by_key(|(index, _)| *index);
        let Some((_, first)) = errors.first() else { return Ok(()) };
        let lines =
            errors.iter().map(|(index, error)| format!("{}: {error}", self.plan.tasks[*index].manifest.location));
        Err(ApplyError::new(first.reason, lines.collect::<Vec<_>>().join("\n")))
    }

    fn is_reconciling(&self) -> bool {
        matches!(self.plan.mode, Mode::Reconciling { .. })
    }
}

pub(super) fn check_not_terminating(task: &Task, live: &ObjectMeta) -> Result<(), ApplyError> {
    match live.deletion_timestamp {
        Some(_) => Err(ApplyError::failed(format!("{} is terminating; apply again after it is deleted", task.id))),
        None => Ok(()),
    }
}
