//! The scheduler: assigns each ClusterRequest to a Cluster, then writes its Grant and status.
//!
//! # Guarantees
//! Writes that select or create a Cluster are decided in sequence, each on the result of the previous one. Requests
//! that join existing Clusters or get dedicated ones are written as a batch, and all other writes run concurrently.
//! Conditional writes protect against a second scheduler. A request whose write is rejected does not block other
//! requests.

mod batch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::reasons::{ApiGroupReason, ConditionType, LifecycleCondition, LifecycleReason};
use allotment_core::requests::{Plan, decide_request, is_schedulable, proposals};
use allotment_framework::{
    Env, Next, ObjectKey, Reconcile, ReconcileError, emit, is_conflict, new_event, with_timeout,
};
use allotment_macros::async_impl;
use futures::{StreamExt, stream};
use k8s_openapi::api::core::v1::Event;
use kube::{Client, Resource};

use super::cache::{RequestsCache, State};
use crate::area::{Executor, Step, run_steps};
use batch::Batch;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

const MANAGER: &str = "allot-scheduler";
/// Maximum steps per reconcile. A request that creates its own Cluster needs seven.
const MAX_STEPS: usize = 16;
/// Maximum writes of a batch that are in flight at once.
const MAX_CONCURRENT_WRITES: usize = 64;
/// Maximum retries of another request's write after a conflict. A request that keeps changing must not block the rest.
const MAX_CONFLICT_RETRIES: usize = 3;

/// A lock held while a Cluster is selected or created, so that each decision sees the result of the previous one.
pub(crate) type SchedulingLock = Arc<tokio::sync::Mutex<()>>;

/// The controller for ClusterRequests.
pub(crate) struct Scheduler {
    client: Client,
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    env: Env,
    scheduling_lock: SchedulingLock,
    batch: Batch,
}

impl Scheduler {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, env: Env, scheduling_lock: SchedulingLock) -> Self {
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        Scheduler { client, executor, cache, env, scheduling_lock, batch: Batch::default() }
    }

    fn decide(&self, key: &ObjectKey) -> Plan {
        let mut names = proposals(self.env.entropy.as_ref());
        decide_request(&self.cache.read().index, key, self.env.now(), &mut names)
    }

    /// Selects or creates a Cluster for `key` under the scheduling lock, together with the other waiting requests.
    async fn schedule(&self, key: &ObjectKey) -> Result<(), ReconcileError> {
        let _membership = self.batch.join(key);
        let _guard = self.scheduling_lock.lock().await;
        let mut failed = BTreeSet::new();
        let mut conflicts: BTreeMap<Option<ObjectKey>, usize> = BTreeMap::new();
        let mut may_retry = |requests: &[ObjectKey]| {
            let count = conflicts.entry(requests.first().cloned()).or_default();
            *count += 1;
            *count <= MAX_CONFLICT_RETRIES
        };
        for _ in 0..MAX_STEPS {
            // An earlier batch may have changed the outcome or already scheduled this request.
            if !is_schedulable(&self.cache.read().index, key, self.env.now()) {
                return Ok(());
            }
            let mut names = proposals(self.env.entropy.as_ref());
            let revision = self.cache.placement_revision();
            let steps = self.cache.schedule(self.batch.scheduled_with(key), &failed, self.env.now(), &mut names);
            if steps.is_empty() {
                return Ok(());
            }
            if !self.cache.confirm_placement(&self.client, &steps, revision).await? {
                continue;
            }
            let writes = stream::iter(0..steps.len()).map(|index| self.executor.apply(steps[index].write()));
            let written: Vec<_> = writes.buffered(MAX_CONCURRENT_WRITES).collect().await;
            let mut own = Ok(true);
            for (step, written) in steps.iter().zip(written) {
                match written {
                    Ok(true) => {}
                    written if step.requests().contains(key) => own = written,
                    // A concurrent status write must not cost these requests their position.
                    Err(error) if is_conflict(&error) && may_retry(step.requests()) => {}
                    // The same write would probably fail again, so continue without these requests. Each will see the
                    // error in its own reconcile.
                    Ok(false) | Err(_) => {
                        step.requests().iter().for_each(|request| self.batch.exclude(request));
                        failed.extend(step.requests().iter().cloned());
                    }
                }
            }
            if !own? {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Returns an Event for each condition of the cached request whose changes are announced.
    fn condition_events(&self, key: &ObjectKey) -> Vec<Event> {
        let state = self.cache.read();
        let Some(request) = state.requests.get(key) else { return Vec::new() };
        let event = |found: &Condition| {
            let type_ = match LifecycleCondition::from_text(&found.type_) {
                Some(_) => match LifecycleReason::from_text(&found.reason) {
                    // The progress changes every second.
                    Some(LifecycleReason::CopyingVolumes) => return None,
                    Some(LifecycleReason::StateDamaged | LifecycleReason::TransferFailed) => "Warning",
                    _ => "Normal",
                },
                None if found.type_ == ConditionType::APIGroupsOwned.as_str() => (found.status == "False"
                    && found.reason != ApiGroupReason::Verifying.as_str())
                .then_some("Warning")?,
                None => (found.type_ == ConditionType::OutOfPolicy.as_str()).then_some("Warning")?,
            };
            Some(new_event(self.env.now(), request.object_ref(&()), type_, &found.reason, &found.message))
        };
        request.status.iter().flat_map(|status| &status.conditions).filter_map(event).collect()
    }

    async fn step(&self, key: &ObjectKey) -> Result<Step, ReconcileError> {
        // Each write enqueues the request, but the next step already decides on its result.
        self.cache.queues.requests.mark_observed(key);
        let plan = self.decide(key);
        Ok(match (&plan, plan.write()) {
            (_, Some(_)) if plan.is_scheduling() => {
                self.schedule(key).await?;
                Step::Continue(())
            }
            (Plan::RemoveFinalizer(write), _) => {
                self.executor.apply(write).await?;
                Step::AWAIT_CHANGE
            }
            (Plan::WriteStatus(write), _) => {
                let reported: Vec<_> = self.condition_events(key).into_iter().map(|event| event.message).collect();
                let step = Step::after_write(self.executor.apply(write).await?);
                for event in self.condition_events(key).iter().filter(|event| !reported.contains(&event.message)) {
                    with_timeout(emit(&self.client, event)).await?;
                }
                step
            }
            (_, Some(write)) => Step::after_write(self.executor.apply(write).await?),
            (Plan::Done { again }, None) => Step::done_until(*again, &self.env),
            (_, None) => Step::AWAIT_CHANGE,
        })
    }
}

#[async_impl]
impl Reconcile for Scheduler {
    fn name(&self) -> &'static str {
        "clusterrequests"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let result = run_steps(MAX_STEPS, (), |()| self.step(key)).await;
        if result.as_ref().is_err_and(ReconcileError::is_permanent_rejection) {
            self.cache.mark_rejected(key);
        }
        result
    }
}

#[cfg(test)]
mod tests;
