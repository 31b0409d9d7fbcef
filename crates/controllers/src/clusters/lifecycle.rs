//! The provider-independent lifecycle of a Cluster: finalizer, Purpose settings, idleness, draining, deletion and
//! status.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::EventReason;
use allotment_api::requests::ClusterRequest;
use allotment_core::requests::{ClusterPlan, ConfirmAbsent, decide_cluster};
use allotment_core::write::Write;
use async_trait::async_trait;
use kube::{Api, Client, ResourceExt};

use crate::cache::RequestsCache;
use crate::framework::{Env, Next, ObjectKey, Reconcile, ReconcileError, emit_warning, execute};

const MANAGER: &str = "allot-clusters";
/// Maximum steps per reconcile.
const MAX_STEPS: usize = 16;
/// Requeue delay when a tenant's request exists but is missing from the cache.
const STALE_CACHE_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct LifecycleController {
    client: Client,
    cache: Arc<RequestsCache>,
    env: Env,
}

impl LifecycleController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, env: Env) -> Self {
        LifecycleController { client, cache, env }
    }

    /// Carries the write out; false if its effect is known only once the watch tells of it.
    async fn write(&self, write: &Write) -> Result<bool, ReconcileError> {
        let written = execute(&self.client, MANAGER, write).await?;
        let seen = written.is_some();
        if let Some(written) = written {
            self.cache.took(written);
        }
        Ok(seen)
    }

    /// Confirms with a live read that the request no longer exists.
    async fn is_absent(&self, confirm: &ConfirmAbsent) -> Result<bool, ReconcileError> {
        let requests = Api::<ClusterRequest>::namespaced(self.client.clone(), &confirm.request.namespace);
        let live = requests.get_opt(&confirm.request.name).await?;
        Ok(live.is_none_or(|request| request.uid().as_deref() != Some(&confirm.uid)))
    }
}

#[async_trait]
impl Reconcile for LifecycleController {
    fn name(&self) -> &'static str {
        "clusters"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        for _ in 0..MAX_STEPS {
            let plan = decide_cluster(&self.cache.read().snapshot, key, self.env.now());
            let seen = match &plan {
                ClusterPlan::Done { again } => {
                    return Ok(again.map_or(Next::Change, |at| Next::After(self.env.until(at))));
                }
                ClusterPlan::ReleaseOrphan { confirm, write } => {
                    if !self.is_absent(confirm).await? {
                        return Ok(Next::After(STALE_CACHE_DELAY));
                    }
                    self.write(write).await?
                }
                ClusterPlan::Delete(write) => {
                    self.write(write).await?;
                    false
                }
                ClusterPlan::RemoveFinalizer { write, told } => {
                    let cluster = self.cache.read().clusters.get(key).cloned();
                    if let (Some(cluster), Some(told)) = (cluster, told) {
                        let reason = EventReason::DeletedByForce;
                        emit_warning(&self.client, &self.env, cluster.as_ref(), reason, told).await?;
                    }
                    self.write(write).await?;
                    false
                }
                ClusterPlan::AddFinalizer(write)
                | ClusterPlan::FollowPurposes(write)
                | ClusterPlan::MarkIdle(write)
                | ClusterPlan::MarkUsed(write)
                | ClusterPlan::MarkDraining(write)
                | ClusterPlan::NoteLost(write)
                | ClusterPlan::WriteStatus(write) => self.write(write).await?,
            };
            if !seen {
                return Ok(Next::Change);
            }
        }
        Ok(Next::After(Duration::from_millis(1)))
    }
}
