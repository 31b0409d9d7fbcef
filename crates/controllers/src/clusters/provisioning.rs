//! Provisions and removes the Clusters of built-in providers, following the plans of `allotment_core::providers`.

use std::sync::Arc;
use std::time::Duration;

use allotment_core::providers::{Answer, PlaneObserved, PlanePlan, decide_plane};
use allotment_core::write::Write;
use async_trait::async_trait;
use kube::Client;

use crate::cache::RequestsCache;
use crate::framework::{ConcurrencyKey, Env, Next, ObjectKey, Reconcile, ReconcileError, execute};
use crate::providers::{Provider, ProviderRegistry};

const MANAGER: &str = "allot-planes";
/// Maximum steps per reconcile. A new Cluster needs three.
const MAX_STEPS: usize = 8;

pub(crate) struct ProvisioningController {
    client: Client,
    cache: Arc<RequestsCache>,
    providers: Arc<ProviderRegistry>,
    env: Env,
}

impl ProvisioningController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, providers: Arc<ProviderRegistry>, env: Env) -> Self {
        ProvisioningController { client, cache, providers, env }
    }

    async fn write(&self, write: &Write) -> Result<(), ReconcileError> {
        if let Some(written) = execute(&self.client, MANAGER, write).await? {
            self.cache.took(written);
        }
        Ok(())
    }
}

#[async_trait]
impl Reconcile for ProvisioningController {
    fn name(&self) -> &'static str {
        "provisioning"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        self.providers.concurrency_key(&self.cache, key)
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let mut answer = Answer::None;
        for _ in 0..MAX_STEPS {
            // Looked up each time: what follows a write is decided on what is there by then.
            let Some(cluster) = self.cache.read().clusters.get(key).cloned() else { return Ok(Next::Change) };
            let Some(provider) = self.providers.of_cluster(&self.cache, &cluster) else { return Ok(Next::Change) };
            let context =
                |provider: &Arc<dyn Provider>| self.providers.context(&self.cache, provider.as_ref(), &cluster);
            let (finalizer, now) = (provider.finalizer(), self.env.now());
            let published = self.cache.read().snapshot.publishes_profile_of(&cluster);
            let (remote, answer_now) = (provider.is_remote(), &answer);
            let observed = PlaneObserved { cluster: &cluster, finalizer, published, remote, answer: answer_now, now };
            match decide_plane(&observed) {
                PlanePlan::Done { again } => return Ok(again.map_or(Next::Change, Next::After)),
                PlanePlan::Serve => answer = Answer::Served(provider.ensure(&context(&provider)).await?),
                PlanePlan::Remove => answer = Answer::Removed(provider.remove(&context(&provider)).await?),
                PlanePlan::AddFinalizer(write) | PlanePlan::WriteStatus(write) => self.write(&write).await?,
                PlanePlan::RemoveFinalizer(write) => {
                    self.write(&write).await?;
                    return Ok(Next::Change);
                }
            }
        }
        Ok(Next::After(Duration::from_millis(1)))
    }
}
