//! Observes the hold of a cluster, for the snapshot or the move that reads its volumes (docs/adr/volumes.md#the-hold).

use allotment_controllers::instance::read_instance;
use allotment_core::instance::Instance;
use allotment_lifecycle::{HoldStatus, Holder, Obstacle, Record, SnapshotRequest, StoppedPods};
use allotment_store::StoreError;
use allotment_volumes::Applicant;
use allotment_workloads::{Kind, Object};

use super::{Lifecycle, Result, failed};
use crate::host::Hosts;
use crate::names::VirtualCluster;
use crate::translate::stop::describe_running_work;
use crate::views::Pod;

const STOPPING: &str = "waiting for the Pods to stop";

/// The state of a hold, as one snapshot sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HoldState {
    /// The hold does not start, because this work would fail. The text is like `Job shop/seed`. No Pod has stopped.
    Blocked(String),
    /// Another holder has the cluster, or the Pods are stopping. The message says which.
    Waiting(String),
    /// The Pods have had their time to stop.
    Overdue(Obstacle),
    /// No Pod with a claim runs. Data that was read under a hold with another ID may be outdated.
    Held { id: String },
}

impl HoldState {
    /// Returns the state of the hold that `request` asks for. `record` is the Cluster's.
    pub(crate) async fn observe(
        hosts: &Hosts,
        cluster: &VirtualCluster,
        record: &Record,
        request: &SnapshotRequest,
    ) -> Result<Self> {
        match record.holder() {
            None => return HoldState::observe_queue(hosts, cluster, record, request).await,
            Some(Holder::Snapshot(snapshot)) if snapshot == request.snapshot => {}
            Some(other) => return Ok(HoldState::Waiting(format!("waiting until {other} has copied the volumes"))),
        }

        // After a restore, the record can be older than the Pods on the host.
        let syncer = hosts.syncer(&cluster.host);
        let is_empty = syncer.is_some_and(|syncer| syncer.has_stopped(&cluster.namespace, record.stopped_pods()));
        Ok(match record.hold_status(hosts.leader.env.now()) {
            Some(HoldStatus::Stopped { id }) if is_empty => HoldState::Held { id: read_content_id(hosts, id).await? },
            Some(HoldStatus::Overdue(obstacle)) => HoldState::Overdue(obstacle),
            _ => HoldState::Waiting(record.pod_obstacle().unwrap_or(STOPPING).to_owned()),
        })
    }

    /// Says why a cluster that nothing holds has no hold for the request yet.
    async fn observe_queue(
        hosts: &Hosts,
        cluster: &VirtualCluster,
        record: &Record,
        request: &SnapshotRequest,
    ) -> Result<Self> {
        let spares_jobs = !request.interrupts_jobs && !record.is_stopped();
        if spares_jobs
            && let Some(work) = find_running_work(hosts, cluster, StoppedPods::WithClaims).await.map_err(failed)?
        {
            return Ok(HoldState::Blocked(work));
        }

        if hosts.leader.transfers.turns.is_waiting(&cluster.uid) {
            return Ok(HoldState::Waiting("waiting for other transfers to end; no Pod has been stopped".to_owned()));
        }
        Ok(HoldState::Waiting(STOPPING.to_owned()))
    }
}

impl Lifecycle<'_> {
    pub(super) fn take_turn(&self) -> bool {
        let applicant = Applicant { uid: &self.cluster.uid, team: self.team(), host: &self.cluster.host };
        self.hosts.leader.transfers.turns.take(applicant)
    }

    /// Returns the namespace of the team whose share the cluster's transfers take.
    pub(super) fn team(&self) -> &str {
        self.object.spec.tenants.last().map_or(&self.cluster.key.namespace, |tenant| &tenant.namespace)
    }
}

pub(super) async fn read_content_id(hosts: &Hosts, hold: &str) -> Result<String> {
    Ok(content_id(hold, &read_instance(&hosts.leader.platform).await?))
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

/// Names a Job or a Pod that would fail if these Pods stopped.
pub(super) async fn find_running_work(
    hosts: &Hosts,
    cluster: &VirtualCluster,
    pods: StoppedPods,
) -> std::result::Result<Option<String>, StoreError> {
    let describe = |pod: &Object| pods.includes(Pod(pod).mounts_claim()).then(|| describe_running_work(pod))?;
    hosts.leader.replica.sources.find_map(&cluster.tenant, Kind::Pod, describe).await
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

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
