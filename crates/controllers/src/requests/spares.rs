//! Creates the spare Clusters that a Purpose asks for. Surplus spares are deleted like other idle Clusters.

use std::sync::Arc;
use std::time::Duration;

use allotment_core::requests::{PurposePlan, decide_purpose, proposals};
use async_trait::async_trait;
use kube::Client;

use super::scheduler::SchedulingLock;
use crate::cache::RequestsCache;
use crate::framework::{Env, Next, ObjectKey, Reconcile, ReconcileError, execute};

const MANAGER: &str = "allot-spares";
/// Maximum steps per reconcile. Each spare needs two.
const MAX_STEPS: usize = 8;

/// The controller for `Purpose.spec.warm`.
pub(crate) struct SparesController {
    client: Client,
    cache: Arc<RequestsCache>,
    env: Env,
    scheduling_lock: SchedulingLock,
}

impl SparesController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, env: Env, scheduling_lock: SchedulingLock) -> Self {
        SparesController { client, cache, env, scheduling_lock }
    }

    fn decide(&self, key: &ObjectKey) -> PurposePlan {
        let mut names = proposals(self.env.entropy.as_ref());
        decide_purpose(&self.cache.read().snapshot, &key.name, self.env.now(), &mut names)
    }
}

#[async_trait]
impl Reconcile for SparesController {
    fn name(&self) -> &'static str {
        "purposes"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        for _ in 0..MAX_STEPS {
            let mut plan = self.decide(key);
            let mut _guard = None;
            if matches!(plan, PurposePlan::RecordSpareName(_) | PurposePlan::CreateSpare(_)) {
                _guard = Some(self.scheduling_lock.lock().await);
                // Whoever chose before may have changed what is missing.
                plan = self.decide(key);
            }
            let write = match &plan {
                PurposePlan::Done { again } => {
                    return Ok(again.map_or(Next::Change, |at| Next::After(self.env.until(at))));
                }
                PurposePlan::RecordSpareName(write)
                | PurposePlan::CreateSpare(write)
                | PurposePlan::WriteStatus(write) => write,
            };
            match execute(&self.client, MANAGER, write).await? {
                Some(written) => self.cache.took(written),
                None => return Ok(Next::Change),
            }
        }
        Ok(Next::After(Duration::from_millis(1)))
    }
}
