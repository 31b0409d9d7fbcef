//! Creates the spare Clusters that a Purpose asks for. Surplus spares are deleted like other idle Clusters.

use std::sync::Arc;

use allotment_core::requests::{PurposePlan, decide_purpose, proposals};
use allotment_framework::{Env, Next, ObjectKey, Reconcile, ReconcileError};
use allotment_macros::async_impl;
use kube::Client;

use super::cache::{RequestsCache, State};
use super::scheduler::SchedulingLock;
use crate::area::{Executor, Step, run_steps};

const MANAGER: &str = "allot-spares";
/// Maximum steps per reconcile. Each spare needs two.
const MAX_STEPS: usize = 8;

/// The controller for `Purpose.spec.warm`.
pub(crate) struct SparesController {
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    env: Env,
    scheduling_lock: SchedulingLock,
}

impl SparesController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, env: Env, scheduling_lock: SchedulingLock) -> Self {
        let executor = Executor::new(client, MANAGER, cache.clone());
        SparesController { executor, cache, env, scheduling_lock }
    }

    fn decide(&self, key: &ObjectKey) -> PurposePlan {
        let mut names = proposals(self.env.entropy.as_ref());
        decide_purpose(&self.cache.read().index, &key.name, self.env.now(), &mut names)
    }

    async fn step(&self, key: &ObjectKey) -> Result<Step, ReconcileError> {
        let mut plan = self.decide(key);
        let mut _guard = None;
        if matches!(plan, PurposePlan::RecordSpareName(_) | PurposePlan::CreateSpare(_)) {
            _guard = Some(self.scheduling_lock.lock().await);
            // The previous lock holder may have used or created a spare.
            plan = self.decide(key);
        }
        Ok(match &plan {
            PurposePlan::Done { again } => Step::done_until(*again, &self.env),
            PurposePlan::RecordSpareName(write) | PurposePlan::CreateSpare(write) | PurposePlan::WriteStatus(write) => {
                Step::after_write(self.executor.apply(write).await?)
            }
        })
    }
}

#[async_impl]
impl Reconcile for SparesController {
    fn name(&self) -> &'static str {
        "purposes"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        run_steps(MAX_STEPS, (), |()| self.step(key)).await
    }
}
