//! The life cycle of NodePools: adoption, status and deletion, also while their cluster is unavailable.

use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind};
use allotment_api::nodes::NodePool;
use allotment_api::nodes::names::FINALIZER;
use allotment_api::reasons::{ControlPlanePhase, NodeReason};
use allotment_core::controlplanes::ControlPlane;
use allotment_core::controlplanes::orphaning::Orphaning;
use allotment_core::controlplanes::ownership::is_paused;
use allotment_core::metadata::{has_finalizer, is_forced};
use allotment_core::nodes::validation::is_local;
use allotment_core::nodes::{ClusterReport, Machine, NodeNetwork, NodeProblem, PoolReport, Start};
use allotment_framework::{ObjectKey, ReconcileError};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt as _;
use tracing::debug;

use super::controller::{Outcome, Pass, PoolController, waiting};
use crate::controlplanes::Progress;

impl PoolController {
    /// Makes the control plane an owner of its pools. Returns false if it had to delete some instead.
    pub(super) async fn adopt(
        &self,
        ncp: &NestedControlPlane,
        plane: &ControlPlane,
        pools: &mut [NodePool],
    ) -> Result<bool, ReconcileError> {
        let is_stale = |pool: &&NodePool| owner(pool).is_some_and(|owner| owner.uid != plane.uid);
        let stale: Vec<NodePool> = pools.iter().filter(is_stale).cloned().collect();
        let mut is_adopted = stale.is_empty();
        self.reconcile_orphans(&plane.key(), stale).await?;
        let orphaning = self.cache.read().orphaning(ncp);
        if !is_adopted || is_paused(&ncp.metadata) || orphaning == Some(Orphaning::Pending) {
            return Ok(is_adopted);
        }
        for pool in pools.iter_mut().filter(|pool| pool.metadata.deletion_timestamp.is_none()) {
            if ncp.metadata.deletion_timestamp.is_some() && orphaning.is_none() {
                self.writes.delete(pool).await?;
                is_adopted = false;
                continue;
            }
            // The pool's creator can be its controller.
            let reference =
                owner(pool).is_none().then(|| OwnerReference { controller: None, ..plane.owner_reference() });
            let finalizer = (!has_finalizer(&pool.metadata, FINALIZER)).then(|| FINALIZER.to_owned());
            let adopt = |pool: &mut NodePool| {
                pool.owner_references_mut().extend(reference);
                pool.finalizers_mut().extend(finalizer);
            };
            self.writes.edit(pool, adopt).await?;
        }
        Ok(is_adopted)
    }

    /// Records that all local machines have stopped. Their start can take long, and until it ends, the cluster's API
    /// shows its Nodes and Pods as ready.
    pub(super) async fn record_outage(&self, plane: &ControlPlane, pools: &mut [NodePool]) -> kube::Result<()> {
        let has_started = |pool: &NodePool| is_local(&pool.spec.template) && Start::Unknown.has_ended(pool);
        let Some(machines) = &self.nodes.machines else { return Ok(()) };
        if !pools.iter().any(has_started) {
            return Ok(());
        }
        // The pass reports a failure to list the machines.
        let start = machines.list(plane).await.map_or(Start::Unknown, |machines| Start::of(&machines));
        if start != Start::Pending {
            return Ok(());
        }

        let problem = NodeProblem::new(NodeReason::WaitingForNodes, "the machines are starting");
        let cluster = ClusterReport { start, ..Err(problem.clone()).into() };
        for pool in pools.iter_mut().filter(|pool| has_started(pool)) {
            let status = PoolReport::blocked(pool, &problem).status(pool, &cluster, self.env.now());
            self.writes.edit(pool, |pool| pool.status = Some(status)).await?;
        }
        Ok(())
    }

    /// Handles pools whose control plane does not exist. Returns false while their machines are being removed.
    ///
    /// The garbage collector deletes those that had one, because it confirms the owner's absence without a cache.
    pub(super) async fn reconcile_orphans(
        &self,
        key: &ObjectKey,
        pools: Vec<NodePool>,
    ) -> Result<bool, ReconcileError> {
        let problem = waiting(format!("NestedControlPlane {} does not exist; create it", key.name));
        let mut is_done = true;
        for pool in pools {
            let outcome = match pool.metadata.deletion_timestamp {
                None => Outcome::blocked(&pool, &problem),
                Some(_) if self.purge(key, &pool).await.map_err(ReconcileError::other)? == Progress::Done => {
                    Outcome::Finalize
                }
                Some(_) => {
                    is_done = false;
                    continue;
                }
            };
            self.finish(pool, outcome, &Err(problem.clone()).into()).await?;
        }
        Ok(is_done)
    }

    /// Removes the machines that a control plane has left, for example because it lost its finalizer.
    async fn purge(&self, key: &ObjectKey, pool: &NodePool) -> Result<Progress, NodeProblem> {
        if pool.spec.template.source.local.is_none() {
            return self.delete_machine_deployment(pool).await;
        }
        let local = self.nodes.machines.as_ref().zip(owner(pool));
        let Some((machines, owner)) = local else { return self.delete_machine_deployment(pool).await };
        let ObjectKey { namespace, name } = key.clone();
        let uid = owner.uid.clone();
        let cluster_name = name.clone();
        let runtime = RuntimeKind::Process;
        machines.purge(&ControlPlane { namespace, name, uid, cluster_name, runtime, initialized: true }).await
    }

    /// Writes a pool's status, or removes its finalizer.
    pub(super) async fn finish(
        &self,
        mut pool: NodePool,
        outcome: Outcome,
        cluster: &ClusterReport,
    ) -> kube::Result<()> {
        let edit = |pool: &mut NodePool| match outcome {
            Outcome::Report(report) => pool.status = Some(report.status(pool, cluster, self.env.now())),
            Outcome::Finalize => pool.metadata.finalizers.iter_mut().for_each(|all| all.retain(|it| it != FINALIZER)),
        };
        self.writes.edit(&mut pool, edit).await
    }
}

impl Pass<'_> {
    /// Does what is possible without the cluster's API server, which is unavailable because of `problem`.
    pub(super) async fn reconcile_offline(&mut self, problem: &NodeProblem) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        for pool in self.pools {
            outcomes.push(match self.maintain(pool, problem).await {
                Ok(Progress::Done) if pool.metadata.deletion_timestamp.is_some() => Outcome::Finalize,
                Ok(_) => Outcome::blocked(pool, problem),
                Err(failure) => Outcome::blocked(pool, &failure),
            });
        }
        if !is_paused(&self.ncp.metadata) {
            self.remove_waiting_orphans().await;
        }
        outcomes
    }

    /// Removes the waiting machines of pools that lost their finalizer. The others may run Pods, so they stay for now.
    async fn remove_waiting_orphans(&mut self) {
        for machine in self.orphaned_machines() {
            // No pool can report a failure, and the next reconcile repeats the removal.
            if machine.is_waiting
                && let Err(problem) = self.remove_machine(&machine.name).await
            {
                debug!(machine = %machine.name, error = %problem.message, "failed to remove a waiting machine");
            }
        }
    }

    /// Returns whether every pool is terminating.
    pub(super) fn is_last(&self) -> bool {
        self.pools.iter().all(|pool| pool.metadata.deletion_timestamp.is_some())
    }

    /// Keeps a pool's machines running, or removes them if no drain could keep their Pods running. Returns whether they
    /// are gone.
    async fn maintain(&mut self, pool: &NodePool, problem: &NodeProblem) -> Result<Progress, NodeProblem> {
        if is_paused(&self.ncp.metadata) {
            return Ok(Progress::Pending);
        }
        self.observe_machines().await?;
        let machines: Vec<_> = self.machines.iter().filter(|it| it.pool == pool.name_any()).cloned().collect();
        let phase = self.ncp.status.as_ref().and_then(|status| status.common.phase.as_deref());
        let network = NodeNetwork::recorded(self.ncp);
        let never_ran = network.is_none() || !self.plane.initialized;
        let is_down = self.is_last() || never_ran || phase == Some(ControlPlanePhase::Sleeping.as_str());
        let is_empty = pool.metadata.deletion_timestamp.is_some() || pool.spec.template.replicas() == 0;
        if is_down && is_empty {
            // Without the cluster's API server, it is unknown which nodes hold volumes.
            if !is_forced(&pool.metadata) && self.controller.guard.blocker_of_part(&self.ncp.metadata).is_some() {
                return Ok(Progress::Pending);
            }
            let mut progress = self.controller.delete_machine_deployment(pool).await?;
            for machine in &machines {
                if self.remove_machine(&machine.name).await? == Progress::Pending {
                    progress = Progress::Pending;
                }
            }
            return Ok(progress);
        }
        self.ensure_waiting_machines(pool, &machines, problem).await?;
        // The machines follow a rotation of the CA, during which the API server restarts.
        if !is_down
            && !machines.is_empty()
            && let Some(network) = network
            && let Ok(settings) = self.join_settings(network).await
        {
            for machine in machines.iter().filter(|machine| !machine.is_waiting) {
                self.run_machine(&settings, pool, (&machine.name, &machine.version), None).await?;
            }
        }
        Ok(Progress::Pending)
    }

    /// Removes the machines of pools that lost their finalizer.
    pub(super) async fn remove_orphaned_machines(&mut self) -> Result<(), NodeProblem> {
        for machine in self.orphaned_machines() {
            self.remove_machine(&machine.name).await?;
        }
        Ok(())
    }

    /// Returns the machines whose pool does not exist.
    fn orphaned_machines(&self) -> Vec<Machine> {
        let has_pool = |machine: &Machine| self.pools.iter().any(|pool| pool.name_any() == machine.pool);
        self.machines.iter().filter(|machine| !has_pool(machine)).cloned().collect()
    }
}

fn owner(pool: &NodePool) -> Option<&OwnerReference> {
    pool.owner_references().iter().find(|owner| owner.kind == "NestedControlPlane")
}
