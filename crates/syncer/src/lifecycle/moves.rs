//! Moves a Cluster to another host, for its request or for a drain (docs/adr/virtual-clusters.md#moves).
//!
//! One write names the new host and records the old one. No syncer has the cluster while that record exists. The Pods
//! get a mark before the old host stops them, and lose their addresses and volumes afterwards.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::hosts::HostDrain;
use allotment_api::names::MOVE;
use allotment_api::reasons::HostCondition;
use allotment_api::requests::{ClusterProviderRef, MoveTarget};
use allotment_core::requests::{HandledMove, Move, MoveOrder, MoveOutcome, MoveTransfer};
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};
use jiff::Timestamp;
use serde_json::json;

use super::{Lifecycle, RECHECK_INTERVAL, Result};
use crate::connections::has_passed;
use crate::names::SOURCE_UID;
use crate::sync::STOP_TIMEOUT;
use crate::translate::reset;
use crate::translate::stop::{Mark, stop_pod};

/// The interval at which the old host is asked for the cluster's Pods.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The interval while a move waits for something that passes by itself.
const WAIT_INTERVAL: Duration = Duration::from_secs(2);

/// The result of one reconcile of a move that has not named the new host before.
pub(super) enum Step {
    /// The Cluster names the new host.
    Committed,
    /// The volumes are being copied.
    Continues,
    /// The move has not started, for a cause that passes by itself.
    Waits(String),
    /// The move starts as soon as the hosts have passed their trials.
    Prepares(String),
    /// The move cannot go on, for this cause.
    Blocked(String),
}

impl Lifecycle<'_> {
    /// Returns false while the cluster is between two hosts.
    pub(super) async fn reconcile_move(&mut self, state: Move, handled: Option<HandledMove>) -> Result<bool> {
        if let Some(from) = state.from.clone() {
            return self.finish_move(from, state).await;
        }
        let requested = self.find_pending_target(handled).await?;
        // A drain that is not known yet must not pass for one that has ended.
        if self.hosts.configs("").is_none() {
            if state.transfer.is_some() {
                self.hold_for_move(false).await?;
            }
            if state != Move::default() || requested.is_some() {
                self.requeue(POLL_INTERVAL);
            }
            return Ok(true);
        }
        let drain = self.hosts.config(&self.cluster.host).and_then(|config| config.spec.drain);
        let order = if self.context.going { None } else { state.next_order(requested.as_ref(), drain.as_ref()) };
        let is_withdrawn = |transfer: &MoveTransfer| !order.is_some_and(|order| transfer.serves(order));
        if let Some(transfer) = state.transfer.as_ref().filter(|transfer| is_withdrawn(transfer)) {
            self.record_move(&Move::default()).await?;
            self.discard_transfer(transfer).await;
            self.requeue(Duration::ZERO);
            return Ok(true);
        }
        let Some(mut order) = order else {
            let has_failed = drain.is_some() && state.failed_drain == drain;
            if !has_failed && state != Move::default() {
                self.record_move(&Move::default()).await?;
            }
            return Ok(true);
        };
        let mut step = match (&state.transfer, order) {
            (Some(transfer), _) => Box::pin(self.continue_transfer(&state, transfer, order)).await?,
            (None, MoveOrder::Drain(drain)) if !order.has_volumes() => self.start_move(drain).await?,
            (None, _) => Box::pin(self.start_transfer(order)).await?,
        };
        // The tenant can still move a cluster that the drain cannot move.
        let is_drain_blocked = !order.is_requested() && state.transfer.is_none() && matches!(step, Step::Blocked(_));
        if is_drain_blocked && let Some(target) = &requested {
            order = MoveOrder::Request(target);
            step = Box::pin(self.start_transfer(order)).await?;
        }
        match step {
            Step::Committed => return Ok(false),
            Step::Continues => {}
            // A waiting request would hide the drain's obstacle from the administrator.
            Step::Waits(cause) if order.is_requested() && drain.is_some() => {
                let cause = format!("its host is being drained, and the move cannot start now ({cause})");
                self.record_obstacle(&state, order, cause).await?;
            }
            Step::Waits(cause) | Step::Prepares(cause) => {
                let next = Move { progress: Some(cause), ..Move::default() };
                self.requeue(WAIT_INTERVAL);
                self.record_move(&next).await?;
            }
            Step::Blocked(cause) => self.record_obstacle(&state, order, cause).await?,
        }
        Ok(true)
    }

    /// Returns the request's `spec.moveTo`, unless it has been carried out.
    async fn find_pending_target(&mut self, handled: Option<HandledMove>) -> Result<Option<MoveTarget>> {
        let Some(requested) = self.controllers.try_with_index(|it| it.requested_move(&self.object)).flatten() else {
            return Ok(None);
        };
        let record = match requested {
            // The same value counts as a new one once the field has been removed.
            None if handled.is_some() => None,
            None => return Ok(None),
            Some(target) if handled.is_some_and(|handled| handled.target == target) => return Ok(None),
            // Without a record, the cluster would return here after a later drain.
            Some(target) if target.host == self.cluster.host => HandledMove::new(&target, MoveOutcome::Moved).encode(),
            Some(target) => return Ok(Some(target)),
        };
        self.patch(json!({"metadata": {"annotations": {HandledMove::ANNOTATION: record}}})).await?;
        Ok(None)
    }

    /// Ends a move that cannot go on. A drain tries again only if it has stopped no Pod, and a request never does.
    async fn record_obstacle(&mut self, state: &Move, order: MoveOrder<'_>, cause: String) -> Result<()> {
        let has_stopped_pods = self.is_held_for_move();
        self.requested_hold = None;
        match order {
            MoveOrder::Request(target) => {
                let outcome = if has_stopped_pods { MoveOutcome::Failed(cause) } else { MoveOutcome::Refused(cause) };
                let handled = HandledMove::new(target, outcome).encode();
                // A drain that has failed must not stop the Pods again because of this refusal.
                let mut next = Move::default();
                next.obstacle.clone_from(&state.obstacle);
                next.failed_drain.clone_from(&state.failed_drain);
                let annotations = json!({MOVE: next.encode(), HandledMove::ANNOTATION: handled});
                self.patch(json!({"metadata": {"annotations": annotations}})).await?;
            }
            MoveOrder::Drain(drain) => {
                let mut next = Move::default();
                if has_stopped_pods {
                    next.obstacle = Some(format!("{cause}. Its Pods return; to try again, repeat the drain"));
                    next.failed_drain = Some(drain.clone());
                } else {
                    next.obstacle = Some(cause);
                }
                self.record_move(&next).await?;
            }
        }
        if let Some(transfer) = &state.transfer {
            self.discard_transfer(transfer).await;
        }
        self.requeue(RECHECK_INTERVAL);
        Ok(())
    }

    /// Gives the Cluster its new host, without the content of its volumes.
    async fn start_move(&mut self, drain: &HostDrain) -> Result<Step> {
        let hosts = self.hosts;
        let from = &self.cluster.host;
        if !drain.host_is_lost {
            if hosts.config(from).is_none_or(|config| !has_passed(&config, HostCondition::Connected)) {
                return Ok(Step::Blocked(unavailable(from)));
            }
            if let Some(snapshot) = self.find_holding_snapshot() {
                return Ok(Step::Waits(format!("waiting until {snapshot} has copied the volumes")));
            }

            // The old host must keep the volumes, even if the cluster may go on without them.
            if hosts.syncer(from).is_none_or(|syncer| !syncer.is_listed()) {
                return Ok(Step::Waits(format!("host {from} is being checked")));
            }
            if let Some(loss) = self.find_loss().await? {
                return Ok(Step::Blocked(loss));
            }
        }
        // Each choice must count the previous ones toward maxClusters.
        let _selecting = hosts.selecting.lock().await;
        let to = match self.select_host(drain.to.as_deref()) {
            Ok(to) => to,
            Err(obstacle) => return Ok(Step::Blocked(obstacle)),
        };
        if let Some(obstacle) = self.prepare_volumes(drain, &to.profile).await? {
            return Ok(Step::Blocked(obstacle));
        }
        self.commit_move(to, None, MoveOrder::Drain(drain)).await
    }

    /// Selects the host `to`, or else the best one. The error names the obstacles.
    pub(super) fn select_host(&self, to: Option<&str>) -> std::result::Result<ClusterProviderRef, String> {
        let same = self.hosts.names_of_same_cluster(&self.cluster.host);
        let is_same = |name: &str| same.iter().any(|same| same == name);
        self.controllers.with_index(|it| it.select_host(&self.object, to, &is_same))
    }

    /// Makes the one write that names the new host.
    pub(super) async fn commit_move(
        &mut self,
        to: ClusterProviderRef,
        transfer: Option<MoveTransfer>,
        order: MoveOrder<'_>,
    ) -> Result<Step> {
        let state = Move { from: Some(self.cluster.host.clone()), transfer, ..Move::default() };
        let mut annotations = json!({MOVE: state.encode()});
        if let MoveOrder::Request(target) = order {
            annotations[HandledMove::ANNOTATION] = json!(HandledMove::new(target, MoveOutcome::Moved).encode());
        }
        self.patch(json!({"metadata": {"annotations": annotations}, "spec": {"clusterProviderRef": to}})).await?;
        self.requeue(Duration::ZERO);
        Ok(Step::Committed)
    }

    async fn finish_move(&mut self, from: String, mut state: Move) -> Result<bool> {
        let now = self.hosts.leader.env.now();
        self.hosts.remove_cluster(&self.cluster.key, |_| true);
        if let Some(transfer) = &state.transfer {
            self.hold_for_move(true).await?;
            if let Some(failure) = Box::pin(self.receive_volumes(transfer)).await? {
                self.requeue(if failure.is_transient { POLL_INTERVAL } else { RECHECK_INTERVAL });
                state.obstacle = (!failure.is_transient).then_some(failure.message);
                return self.record_move(&state).await.map(|()| false);
            }
        }
        let config = self.hosts.config(&from);
        // Only a forced deletion removes the ProviderConfig of a host that a cluster is leaving.
        let is_lost = config.as_ref().map_or(self.hosts.configs("").is_some(), |config| {
            config.spec.drain.as_ref().is_some_and(|drain| drain.host_is_lost)
        });
        let is_down = config.is_some_and(|config| !has_passed(&config, HostCondition::Connected));
        let syncer = if is_lost || is_down { None } else { self.hosts.syncer(&from) };
        let copies = match &syncer {
            Some(syncer) => syncer.observe_departure(self.cluster).await,
            // The Pods had stopped before the volumes were copied, so the old host is no longer needed.
            None => (is_lost || (is_down && state.transfer.is_some())).then(Vec::new),
        };
        let Some(copies) = copies else {
            self.requeue(if is_down { RECHECK_INTERVAL } else { POLL_INTERVAL });
            state.obstacle = is_down.then(|| unavailable(&from));
            return self.record_move(&state).await.map(|()| false);
        };
        let by_source: BTreeMap<&str, &Object> =
            copies.iter().filter_map(|copy| Some((copy.annotation(SOURCE_UID)?, copy))).collect();
        self.rewrite_all(Kind::Pod, &|pod| {
            let copy = by_source.get(pod.text("metadata.uid")).copied();
            stop_pod(pod, Mark::Moving, copy, now);
            true
        })
        .await?;
        if let Some(syncer) = &syncer
            && (!syncer.vacate(self.cluster, &copies).await || !copies.is_empty())
        {
            state.obstacle = find_stuck_node(&copies, &from, now);
            self.requeue(if state.obstacle.is_some() { RECHECK_INTERVAL } else { POLL_INTERVAL });
            return self.record_move(&state).await.map(|()| false);
        }
        // `allot delete host` reads the kept volumes from the host's status.
        self.hosts.recheck(&from);
        self.forget_host(&from).await?;
        self.requested_hold = None;
        self.record_move(&Move::default()).await.map(|()| true)
    }

    /// Removes the addresses and the volumes that the old host has assigned.
    async fn forget_host(&self, host: &str) -> Result<()> {
        self.leave_volumes(host).await?;
        self.rewrite_all(Kind::PersistentVolume, &|_| false).await?;
        self.rewrite_all(Kind::Ingress, &reset::reset_load_balancer).await?;
        // The API server maintains its own Service.
        let is_own =
            |it: &Value| (it.text("metadata.namespace"), it.text("metadata.name")) == ("default", "kubernetes");
        self.rewrite_all(Kind::Service, &|service| is_own(service) || reset::reset_service(service)).await
    }

    pub(super) async fn record_move(&mut self, state: &Move) -> Result<()> {
        self.patch(json!({"metadata": {"annotations": {MOVE: state.encode()}}})).await
    }
}

fn unavailable(host: &str) -> String {
    format!("host {host} is unavailable, so its Pods may still run; repair it, or pass --lost")
}

/// Describes a node that has not stopped a Pod, although its grace period has ended.
fn find_stuck_node(pods: &[Object], host: &str, now: Timestamp) -> Option<String> {
    let is_overdue = |pod: &&Object| pod.time("metadata.deletionTimestamp").is_some_and(|end| end + STOP_TIMEOUT < now);
    let node =
        pods.iter().filter(is_overdue).map(|pod| pod.text("spec.nodeName")).filter(|node| !node.is_empty()).min()?;
    Some(format!("node {node} of host {host} does not stop its Pods, so they may still run; repair it, or pass --lost"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn node_is_named_once_its_pod_is_overdue() {
        let pods = [object(Kind::Pod, "metadata: {deletionTimestamp: '1970-01-01T00:01:00Z'}, spec: {nodeName: n1}")];
        let obstacle = |second| find_stuck_node(&pods, "lab", Timestamp::from_second(second).unwrap());
        assert_eq!(obstacle(90), None);
        assert!(obstacle(91).is_some_and(|it| it.starts_with("node n1 of host lab") && it.ends_with("--lost")));
    }
}
