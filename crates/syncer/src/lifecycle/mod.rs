//! Takes a virtual Cluster through a sleep, a move or a takeover, as part of the provider's reconcile.
//!
//! Each step is recorded on the Cluster before it has an effect, and can be repeated.

pub(crate) mod hold;
pub(crate) mod move_checks;
mod move_transfer;
mod move_volumes;
mod moves;
mod sleep;
mod takeover;
mod visits;

use std::sync::Arc;
use std::time::Duration;

use allotment_api::hosts::HAS_VOLUMES;
use allotment_api::requests::Cluster;
use allotment_controllers::Controllers;
use allotment_controllers::providers::{ClusterContext, ProviderError};
use allotment_controllers::runtimes::logical::LogicalRuntime;
use allotment_core::requests::{HandledMove, Move};
use allotment_core::sleep::{HoldRequest, Record, active_at};
use allotment_core::state::DamagedState;
use allotment_workloads::Kind;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::host::Hosts;
use crate::names::VirtualCluster;
use crate::replica::Sources;
use crate::translate::claim_deletion::has_data;
use crate::translate::volume_history::holds_data;

/// The interval at which an obstacle is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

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
    /// The hold that a move has asked for in this reconcile.
    pub(crate) requested_hold: Option<HoldRequest>,
}

/// Whether the syncer of a Cluster's host may have it.
pub(crate) enum Handover {
    Now,
    /// The cluster moves, or the hosts are being checked.
    Later,
    /// The cluster cannot run until someone removes the cause in this message.
    Blocked(String),
    /// The Cluster's annotations do not say where its Pods may run, or whether they should.
    Damaged(DamagedState),
}

/// The state in the annotations of a Cluster.
struct State {
    moving: Move,
    handled_move: Option<HandledMove>,
    sleep: Record,
    active_at: Option<Timestamp>,
}

impl State {
    fn of(cluster: &Cluster) -> std::result::Result<Self, DamagedState> {
        Ok(State {
            moving: Move::of(cluster)?,
            handled_move: HandledMove::of(cluster)?,
            sleep: Record::of(cluster)?,
            active_at: active_at(cluster)?,
        })
    }
}

impl Lifecycle<'_> {
    /// Takes the next steps.
    pub(crate) async fn reconcile(mut self) -> Result<Handover> {
        let state = match State::of(&self.object) {
            Ok(state) => state,
            Err(damage) => {
                // The syncer could start Pods that sleep, or that still run on another host.
                self.hosts.remove_cluster(&self.cluster.key, |_| true);
                // A deletion waits for this report.
                self.report_volumes().await?;
                return Ok(Handover::Damaged(damage));
            }
        };
        self.runtime.record_images(self.context, &self.object).await?;
        let is_on_host = self.reconcile_move(state.moving, state.handled_move).await?;
        self.report_volumes().await?;
        if !self.reconcile_hold(&state.sleep).await? {
            self.reconcile_sleep(state.sleep, state.active_at).await?;
        }
        if is_on_host { self.reconcile_takeover().await } else { Ok(Handover::Later) }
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

    /// Applies a merge patch to the Cluster, unless that has changed since it was read.
    async fn patch(&mut self, mut patch: Value) -> Result<()> {
        let mut desired = json!(*self.object);
        allotment_core::write::merge_apply(&mut desired, &patch);
        let desired: Cluster = serde_json::from_value(desired).map_err(failed)?;
        if (desired.annotations(), &desired.spec) == (self.object.annotations(), &self.object.spec) {
            return Ok(());
        }
        patch["metadata"]["resourceVersion"] = json!(self.object.resource_version());
        let api = kube::Api::<Cluster>::namespaced(self.hosts.leader.platform.clone(), &self.cluster.key.namespace);
        let updated = api.patch(&self.cluster.key.name, &PatchParams::default(), &Patch::Merge(patch)).await?;
        self.controllers.observe_cluster(updated.clone());
        self.object = Arc::new(updated);
        Ok(())
    }
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> ProviderError {
    ProviderError::Runtime(Box::new(error))
}
