//! Provisions and removes the Clusters of built-in providers, following the plans of `allotment_core::providers`.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::ClusterConditionReason;
use allotment_core::fleet::mark_new_cluster;
use allotment_core::instance::NotHolder;
use allotment_core::providers::{ProviderResponse, ProvisioningObserved, ProvisioningPlan, decide_provisioning};
use allotment_core::requests::record_local_nodes;
use allotment_framework::{ConcurrencyKey, Env, Next, ObjectKey, Reconcile, ReconcileError};
use allotment_macros::async_impl;
use kube::Client;

use crate::area::{Executor, Step, run_steps};
use crate::moved::cluster_id;
use crate::providers::{EXISTING, Health, KIND, ProviderRegistry, Removal};
use crate::requests::cache::{RequestsCache, State};

const MANAGER: &str = "allot-planes";
/// Maximum steps per reconcile. A new Cluster needs three.
const MAX_STEPS: usize = 8;
/// Interval for noticing a takeover, which no watch reports.
const TAKEOVER_POLL_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct ProvisioningController {
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    providers: Arc<ProviderRegistry>,
    env: Env,
}

impl ProvisioningController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, providers: Arc<ProviderRegistry>, env: Env) -> Self {
        let executor = Executor::new(client, MANAGER, cache.clone());
        // A Cluster that was deleted while no controller ran produces no watch event.
        for key in providers.built_in().iter().flat_map(|provider| provider.served_clusters()) {
            cache.queues.provisioning.add_to_backlog(key);
        }
        ProvisioningController { executor, cache, providers, env }
    }

    /// Decides and applies once. `response` is the provider's latest result in this reconcile.
    async fn step(
        &self,
        key: &ObjectKey,
        response: ProviderResponse,
    ) -> Result<Step<ProviderResponse>, ReconcileError> {
        let Some(cluster) = self.cache.read().clusters.get(key).cloned() else { return Ok(Step::AWAIT_CHANGE) };
        let Some(provider) = self.providers.of_cluster(&self.cache, &cluster) else { return Ok(Step::AWAIT_CHANGE) };
        let is_local = self.cache.read().may_start_local_nodes(&cluster);
        if is_local && let Some(write) = record_local_nodes(&cluster) {
            self.executor.apply(&write).await?;
            return Ok(Step::Continue(response));
        }
        let context = || self.providers.context(&self.cache, provider.as_ref(), &cluster);
        let published = self.cache.read().index.publishes_profile_of(&cluster);
        let awaits_takeover = self.providers.awaits_takeover(&self.cache, &cluster).await?;
        if awaits_takeover || [EXISTING, KIND].contains(&provider.package()) {
            self.cache.queues.provisioning.add_after(key.clone(), TAKEOVER_POLL_INTERVAL);
        }
        let observed = ProvisioningObserved {
            cluster: &cluster,
            finalizer: provider.finalizer(),
            published,
            remote: provider.is_remote(),
            answer: &response,
            now: self.env.now(),
        };
        Ok(match decide_provisioning(&observed) {
            ProvisioningPlan::Done { again } => Step::Done(again.map_or(Next::Change, Next::After)),
            plan @ (ProvisioningPlan::Serve | ProvisioningPlan::Remove) if awaits_takeover => {
                let reason = ClusterConditionReason::Taken;
                let message = NotHolder::Restored.to_string();
                Step::Continue(match plan {
                    ProvisioningPlan::Serve => ProviderResponse::Served(Health::Unhealthy { reason, message }),
                    _ if context().forced => ProviderResponse::Removed(Removal::Gone),
                    _ => ProviderResponse::Removed(Removal::Waiting { reason, message }),
                })
            }
            ProvisioningPlan::Serve => Step::Continue(ProviderResponse::Served(provider.ensure(&context()).await?)),
            ProvisioningPlan::Remove => Step::Continue(ProviderResponse::Removed(provider.remove(&context()).await?)),
            ProvisioningPlan::AddFinalizer(write) => {
                // The marks come first, so that the Cluster is never healthy without them.
                let mark = self.cache.read().needs_release(&cluster).then(|| mark_new_cluster(&cluster)).flatten();
                let mark = mark.or_else(|| self.cache.read().index.allow_local_nodes(&cluster));
                self.executor.apply(&mark.unwrap_or(write)).await?;
                Step::Continue(response)
            }
            ProvisioningPlan::WriteStatus(write) => {
                self.executor.apply(&write).await?;
                Step::Continue(response)
            }
            ProvisioningPlan::RemoveFinalizer(write) => {
                self.executor.apply(&write).await?;
                Step::AWAIT_CHANGE
            }
        })
    }
}

#[async_impl]
impl Reconcile for ProvisioningController {
    fn name(&self) -> &'static str {
        "provisioning"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        self.providers.concurrency_key(&self.cache, key)
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let uid = self.cache.read().clusters.get(key).map(|cluster| cluster_id(cluster));
        for provider in self.providers.built_in() {
            provider.stop_orphans(key, uid.as_deref()).await;
        }
        run_steps(MAX_STEPS, ProviderResponse::None, |response| self.step(key, response)).await
    }
}
