//! Runs the state machine of a virtual Cluster, as part of the provider's reconcile.
//!
//! The crate `lifecycle` makes every decision. This module observes the facts that it asks for, writes each transition
//! to the Cluster before it has an effect, and hands the cluster to the syncer of its host.

mod apply;
mod departure;
pub(crate) mod hold;
pub(crate) mod move_checks;
mod move_transfer;
mod move_volumes;
mod observe;
mod pods;
mod ports;
mod takeover;
mod visits;

use std::sync::Arc;
use std::time::Duration;

use allotment_api::hosts::HAS_VOLUMES;
use allotment_api::reasons::ClusterConditionReason;
use allotment_api::requests::Cluster;
use allotment_controllers::Controllers;
use allotment_controllers::providers::{ClusterContext, Health, ProviderError};
use allotment_controllers::runtimes::logical::LogicalRuntime;
use allotment_lifecycle::Record;
use allotment_workloads::Kind;
use kube::ResourceExt as _;
use serde_json::json;

use self::observe::Decided;
use crate::host::Hosts;
use crate::names::VirtualCluster;
use crate::replica::Sources;
use crate::translate::claim_deletion::has_data;
use crate::translate::volume_history::holds_data;

/// Maximum number of transitions in one reconcile. A move of a sleeping cluster needs the most, which is six.
const MAX_TRANSITIONS: usize = 10;
/// The delay after which a reconcile that has reached no lasting state is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

type Result<T> = std::result::Result<T, ProviderError>;

/// One reconcile of a Cluster that is served.
pub(crate) struct Lifecycle<'a> {
    pub(crate) hosts: &'a Hosts,
    pub(crate) runtime: &'a LogicalRuntime,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) context: &'a ClusterContext,
    pub(crate) cluster: &'a VirtualCluster,
    /// The Cluster, as of the latest write.
    pub(crate) object: Arc<Cluster>,
}

impl Lifecycle<'_> {
    /// Takes the next steps. Returns the cluster's health if something keeps it from running.
    pub(crate) async fn reconcile(mut self) -> Result<Option<Health>> {
        let mut record = match Record::of(&self.object) {
            Ok(record) => record,
            Err(damage) => {
                // The syncer could start Pods that sleep, or that still run on another host.
                self.withdraw();
                // A deletion waits for this report.
                self.report_volumes().await?;
                return Ok(Some(Health::Unhealthy {
                    reason: ClusterConditionReason::Failed,
                    message: damage.to_string(),
                }));
            }
        };
        self.runtime.record_images(self.context, &self.object).await?;
        self.report_volumes().await?;

        for _ in 0..MAX_TRANSITIONS {
            let Some(intent) = self.observe_intent() else { break };
            let Decided { plan, selection } = Box::pin(self.decide(&record, &intent)).await?;
            self.write(&plan).await?;
            drop(selection);
            self.apply_effects(&plan.effects).await?;

            if plan.next == record {
                return Ok(self.settle(plan));
            }
            // This reconcile is for the old host.
            if plan.new_host.is_some() {
                self.requeue(Duration::ZERO);
                return Ok(None);
            }
            record = plan.next;
        }

        self.requeue(RETRY_DELAY);
        Ok(None)
    }

    /// Records whether a deleted cluster has data, which decides how long its grace is.
    async fn report_volumes(&mut self) -> Result<()> {
        let tenants = &self.object.spec.tenants;
        let mut report = None;
        if !tenants.is_empty() && tenants.iter().all(|tenant| tenant.released) {
            report = Some(self.has_volumes().await?.to_string());
        }
        if self.object.annotations().get(HAS_VOLUMES) == report.as_ref() {
            return Ok(());
        }
        self.patch(json!({"metadata": {"annotations": {HAS_VOLUMES: report}}})).await
    }

    async fn has_volumes(&self) -> Result<bool> {
        let claims = self.claims().await?;
        if claims.is_empty() || claims.iter().any(has_data) {
            return Ok(!claims.is_empty());
        }

        // A claim that is still pending here can be bound on the host.
        let syncer = self.hosts.syncer(&self.cluster.host).filter(|syncer| syncer.is_listed());
        Ok(syncer.is_none_or(|syncer| syncer.volumes(&self.cluster.namespace).iter().any(|copy| holds_data(copy))))
    }

    /// Edits all objects of a kind in the store. `edit` returns false to delete one.
    async fn rewrite_all(
        &self,
        kind: Kind,
        edit: &(dyn Fn(&mut allotment_machinery::json::Value) -> bool + Sync),
    ) -> Result<()> {
        let sources = self.sources();
        let tenant = &self.cluster.tenant;
        for source in sources.keys(tenant, kind).await.map_err(failed)? {
            sources.rewrite(tenant, &source, edit).await.map_err(failed)?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn sources(&self) -> &Sources {
        &self.hosts.leader.replica.sources
    }

    fn requeue(&self, delay: Duration) {
        self.controllers.reconcile_cluster(&self.cluster.key, delay);
    }
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> ProviderError {
    ProviderError::Runtime(Box::new(error))
}
