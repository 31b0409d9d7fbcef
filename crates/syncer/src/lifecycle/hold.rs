//! Stops a cluster's Pods while a snapshot or a move reads its volumes (docs/adr/volumes.md#the-hold).
//!
//! A hold is a part of the record of a sleep, so the syncer stops and resumes the Pods in the same way.
//!
//! # Guarantees
//! - One holder has a cluster at a time, and nothing wakes the cluster meanwhile.
//! - A hold starts only when the cluster has its turn, so no stopped Pod waits for another cluster's transfer.
//! - A hold ends in the first reconcile in which its holder does not ask for it, so it cannot outlive the holder.

use std::time::Duration;

use allotment_api::names::SLEEP;
use allotment_controllers::instance::read_instance;
use allotment_controllers::providers::ProviderError;
use allotment_core::instance::Instance;
use allotment_core::sleep::{HoldRequest, Holder, Phase, Record};
use allotment_framework::ObjectKey;
use allotment_store::StoreError;
use allotment_volumes::{Applicant, Failure};
use allotment_workloads::{Kind, Object};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::{Lifecycle, RECHECK_INTERVAL, Result, failed};
use crate::host::Hosts;
use crate::names::VirtualCluster;
use crate::replica::request_of;
use crate::translate::stop::describe_running_work;
use crate::views::Pod;

/// The time in which the Pods must stop. One Pod on a broken node must not keep the others stopped.
const STOP_TIMEOUT: SignedDuration = SignedDuration::from_mins(15);
/// The time for which stopped Pods wait for an obstacle that should pass by itself.
pub(crate) const STALL_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
/// The interval at which a waiting cluster asks for its turn.
const TURN_INTERVAL: Duration = Duration::from_secs(1);

/// The state of a hold, as one holder sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HoldState {
    /// The hold does not start, because this work would fail. The text is like `Job shop/seed`. No Pod has stopped.
    Blocked(String),
    /// Another holder has the cluster, or the Pods are stopping. The message says which.
    Waiting(String),
    /// No Pod with a claim runs. Data that was read under a hold with another ID may be outdated.
    Held { id: String },
}

impl HoldState {
    /// Returns the state of the hold that `request` asks for. `record` is the Cluster's.
    pub(crate) async fn observe(
        hosts: &Hosts,
        cluster: &VirtualCluster,
        record: &Record,
        request: &HoldRequest,
    ) -> std::result::Result<Self, ProviderError> {
        let Some(hold) = &record.hold else {
            return Ok(match find_running_work(hosts, cluster, record, request).await.map_err(failed)? {
                Some(work) => HoldState::Blocked(work),
                None if hosts.leader.transfers.turns.is_waiting(&cluster.uid) => {
                    HoldState::Waiting("waiting for other transfers to end; no Pod has been stopped".to_owned())
                }
                None => HoldState::stopping(record),
            });
        };
        if hold.holder != request.holder {
            return Ok(HoldState::Waiting(format!("waiting until {} has copied the volumes", hold.holder)));
        }
        // After a restore, the record can be older than the Pods on the host.
        let is_empty = hosts.syncer(&cluster.host).is_some_and(|it| it.has_stopped(&cluster.namespace, record));
        if record.phase != Phase::Asleep || !is_empty {
            return Ok(HoldState::stopping(record));
        }
        let instance = read_instance(&hosts.leader.platform).await?;
        Ok(HoldState::Held { id: content_id(&hold.id, &instance) })
    }

    fn stopping(record: &Record) -> Self {
        let obstacle = record.hold.as_ref().and(record.obstacle.clone());
        HoldState::Waiting(obstacle.unwrap_or_else(|| "waiting for the Pods to stop".to_owned()))
    }
}

impl Lifecycle<'_> {
    /// Asks for the hold of a move. The move must ask again in every reconcile until it has read the volumes.
    pub(super) async fn hold_for_move(&mut self, interrupts_jobs: bool) -> Result<HoldState> {
        let request = HoldRequest::new(Holder::Move, interrupts_jobs);
        let record = Record::of(&self.object).map_err(failed)?;
        let state = HoldState::observe(self.hosts, self.cluster, &record, &request).await?;
        self.requested_hold = Some(request);
        Ok(state)
    }

    /// Returns the snapshot that reads the cluster's volumes, or is about to. A move without a hold must wait for it.
    pub(super) fn find_holding_snapshot(&self) -> Option<Holder> {
        self.snapshot_holds().into_iter().next().map(|request| request.holder)
    }

    fn snapshot_holds(&self) -> Vec<HoldRequest> {
        self.controllers.try_with_index(|it| it.snapshot_holds(&self.object)).unwrap_or_default()
    }

    /// Starts or continues a hold. Returns `false` if there is none, so that the rules of a sleep apply.
    pub(super) async fn reconcile_hold(&mut self, record: &Record) -> Result<bool> {
        let mut requests = self.snapshot_holds();
        requests.extend(self.requested_hold.take());
        let continues = record.hold.as_ref().is_some_and(|hold| requests.iter().any(|it| it.holder == hold.holder));
        let mut next = if continues {
            // A hold of an earlier leader continues without a turn if it must.
            self.take_turn();
            record.clone()
        } else {
            let Some(holder) = self.select_holder(record, requests).await? else {
                self.hosts.leader.transfers.turns.release(&self.cluster.uid);
                return Ok(false);
            };
            if !self.take_turn() {
                self.requeue(TURN_INTERVAL);
                return Ok(false);
            }
            let env = &self.hosts.leader.env;
            record.with_hold(holder, env.entropy.uid(), env.now())
        };
        // The syncer must have seen the record first, or it could still start a Pod.
        if record.phase == Phase::Stopping && self.has_stopped(&next).await? {
            next.phase = Phase::Asleep;
        }
        next.obstacle = if next.phase == Phase::Stopping { self.find_stop_obstacle().await? } else { None };
        // The syncer reports each change of a Pod. This covers its restart.
        self.requeue(if next.phase == record.phase { RECHECK_INTERVAL } else { Duration::ZERO });
        self.patch(json!({"metadata": {"annotations": {SLEEP: next.encode()}}})).await?;
        if next != *record {
            self.notify_holder(&next);
        }
        Ok(true)
    }

    pub(super) fn take_turn(&self) -> bool {
        let applicant = Applicant { uid: &self.cluster.uid, team: self.team(), host: &self.cluster.host };
        self.hosts.leader.transfers.turns.take(applicant)
    }

    /// Returns the namespace of the team whose share the cluster's transfers take.
    pub(super) fn team(&self) -> &str {
        self.object.spec.tenants.last().map_or(&self.cluster.key.namespace, |tenant| &tenant.namespace)
    }

    /// Returns the first holder that no running work blocks.
    async fn select_holder(&self, record: &Record, requests: Vec<HoldRequest>) -> Result<Option<Holder>> {
        for request in requests {
            if find_running_work(self.hosts, self.cluster, record, &request).await.map_err(failed)?.is_none() {
                return Ok(Some(request.holder));
            }
        }
        Ok(None)
    }

    fn notify_holder(&self, record: &Record) {
        if let Some(Holder::Snapshot { name, .. }) = record.hold.as_ref().map(|hold| &hold.holder)
            && let Some(request) = request_of(&self.object)
        {
            self.controllers.reconcile_snapshot(&ObjectKey::new(request.namespace, name));
        }
    }
}

/// Returns the identity of the volumes' content during a hold.
///
/// A restore brings back a hold that the original platform may have ended, so Pods may have run under the same ID.
fn content_id(hold: &str, instance: &Instance) -> String {
    match instance.restored_at.max(instance.taken_over_at) {
        Some(time) => format!("{hold}-{}", time.as_millisecond()),
        None => hold.to_owned(),
    }
}

/// Fails if the Pods have not stopped for a holder in time.
pub(crate) fn check_stop(record: &Record, holder: &Holder, now: Timestamp) -> std::result::Result<(), Failure> {
    let Some(hold) = record.hold.as_ref().filter(|hold| hold.holder == *holder) else { return Ok(()) };
    if record.phase == Phase::Stopping && now.duration_since(hold.since) > STOP_TIMEOUT {
        return Err(Failure::permanent(format!(
            "the cluster's Pods have not stopped within {} minutes; `kubectl get pods -A` shows which are Stopping",
            STOP_TIMEOUT.as_mins()
        )));
    }
    Ok(())
}

/// Names a Job or a Pod that a new hold would make fail, unless the request accepts that.
async fn find_running_work(
    hosts: &Hosts,
    cluster: &VirtualCluster,
    record: &Record,
    request: &HoldRequest,
) -> std::result::Result<Option<String>, StoreError> {
    if request.interrupts_jobs {
        return Ok(None);
    }
    let describe = |pod: &Object| {
        let mounts_claim = Pod(pod).mounts_claim();
        // A sleep or an earlier hold may already stop the Pod.
        let would_stop = (mounts_claim || request.holder.stops_all_pods()) && !record.stops_pod(mounts_claim);
        would_stop.then(|| describe_running_work(pod))?
    };
    hosts.leader.replica.sources.find_map(&cluster.tenant, Kind::Pod, describe).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn only_work_that_would_fail_blocks_a_hold() {
        let owner = "ownerReferences: [{kind: Job, name: seed, uid: u, controller: true}]";
        for (policy, status, expected) in [
            ("Never", "phase: Running", Some("Job shop/seed")),
            ("OnFailure", "phase: Pending", Some("Job shop/seed")),
            ("Never", "phase: Pending, reason: AwaitingQuota", None),
            ("Never", "phase: Succeeded", None),
            ("Always", "phase: Running", None),
        ] {
            let text = format!(
                "metadata: {{namespace: shop, name: a, {owner}}}, spec: {{restartPolicy: {policy}}}, status: {{{status}}}"
            );
            assert_eq!(describe_running_work(&object(Kind::Pod, &text)).as_deref(), expected, "{policy}, {status}");
        }
    }

    #[test]
    fn data_from_before_a_restore_or_a_takeover_is_not_reused() {
        let time = |second| Timestamp::from_second(second).unwrap();
        let restored = Instance::restored("new".to_owned(), time(1), false);
        let mut taken_over = restored.clone();
        taken_over.taken_over_at = Some(time(2));
        let ids = [Instance::default(), restored, taken_over].map(|instance| content_id("hold", &instance));
        assert_eq!(std::collections::BTreeSet::from(ids).len(), 3);
    }
}
