//! Applies the plans of the state machine.

use std::sync::Arc;

use allotment_api::reasons::ClusterConditionReason;
use allotment_api::requests::Cluster;
use allotment_controllers::providers::Health;
use allotment_framework::ObjectKey;
use allotment_lifecycle::{Effect, Handover, Plan};
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::{Lifecycle, Result, failed};
use crate::replica::request_of;

impl Lifecycle<'_> {
    /// Stores the next record and the next host, in one conditional write.
    pub(super) async fn write(&mut self, plan: &Plan) -> Result<()> {
        let stored = self.object.annotations();
        let mut annotations = plan.next.annotations();
        annotations.retain(|key, value| stored.get(*key) != value.as_ref());
        if annotations.is_empty() {
            return Ok(());
        }

        let mut patch = json!({"metadata": {"annotations": annotations}});
        if let Some(host) = &plan.new_host {
            patch["spec"] = json!({"clusterProviderRef": host});
        }
        self.patch(patch).await
    }

    pub(super) async fn apply_effects(&self, effects: &[Effect]) -> Result<()> {
        for effect in effects {
            match effect {
                Effect::KeepTurn => _ = self.take_turn(),
                Effect::ReleaseTurn => self.hosts.leader.transfers.turns.release(&self.cluster.uid),
                Effect::NotifySnapshot(name) => self.notify_snapshot(name),
                Effect::DiscardTransfer { to, attempt } => self.discard_transfer(to, attempt.as_deref()).await,
                Effect::MarkPodsUnknown => self.mark_pods_unknown().await?,
            }
        }
        Ok(())
    }

    /// Carries out the plan of a state that stays. Returns the cluster's health if its syncer cannot have it.
    pub(super) fn settle(&self, plan: Plan) -> Option<Health> {
        if let Some(delay) = plan.recheck {
            self.requeue(delay);
        }

        match plan.handover {
            Handover::Now => {
                self.hosts.follow_mounts(self.cluster);
                self.hosts.add_cluster(self.cluster.clone());
            }
            Handover::Later => {}
            Handover::Withdraw => self.withdraw(),
            Handover::Blocked(obstacle) => {
                let message = obstacle.to_string();
                return Some(Health::Unhealthy { reason: ClusterConditionReason::Unreachable, message });
            }
        }
        None
    }

    /// Takes the cluster from the syncer that has it.
    pub(super) fn withdraw(&self) {
        self.hosts.remove_cluster(&self.cluster.key, |_| true);
    }

    fn notify_snapshot(&self, name: &str) {
        if let Some(request) = request_of(&self.object) {
            self.controllers.reconcile_snapshot(&ObjectKey::new(request.namespace, name));
        }
    }

    /// Applies a merge patch to the Cluster, unless that has changed since it was read.
    pub(super) async fn patch(&mut self, mut patch: Value) -> Result<()> {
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
