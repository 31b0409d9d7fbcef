//! Deletes the finished Pods of Jobs when a cluster has reached `count/pods`, as Kubernetes' Pod garbage collector
//! does at its threshold.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_framework::ReconcileError;
use allotment_workloads::{Kind, Object, is_finished};
use jiff::Timestamp;

use super::{Result, Scope, Work};
use crate::replica;
use crate::views::Pod;

/// The time for which changes of Pods are collected, because a full cluster's Pods are all read.
const COLLECTION_DELAY: Duration = Duration::from_secs(1);
/// The part of the quota that is freed at once, so that a parallel Job does not wait for each Pod.
const FREED_PERCENT: usize = 10;

impl Scope<'_> {
    pub(super) fn enqueue_finished_pods(&self) {
        self.syncer.queue.add_after(Work::FinishedPods.key(&self.cluster.namespace), COLLECTION_DELAY);
    }

    pub(super) async fn delete_finished_pods(&self) -> Result<()> {
        let sources = &self.syncer.leader.replica.sources;
        let tenant = &self.cluster.tenant;
        let count = sources.count(tenant, Kind::Pod).await.map_err(ReconcileError::other)?;
        let Some(limit) = self.settings.limit("count/pods").filter(|limit| count >= *limit) else { return Ok(()) };
        let mut candidates = Vec::new();
        for entry in sources.entries(tenant, Kind::Pod, None).await.map_err(ReconcileError::other)? {
            let body = entry.body();
            self.turn.spend(body.len()).await;
            let rank = replica::parse(&body).as_ref().and_then(deletion_rank);
            candidates.extend(rank.map(|rank| (rank, entry.clone())));
        }
        candidates.sort_by_key(|(rank, _)| *rank);
        for (_, entry) in candidates.iter().take(count - limit + (limit * FREED_PERCENT).div_ceil(100)) {
            let Some(pod) = replica::parse(&entry.body()) else { continue };
            self.tenant.delete(Kind::Pod, &pod, None).await?;
        }
        Ok(())
    }
}

/// Returns the sort key of a Pod that can be deleted. A Job removes its finalizer once it has counted the Pod. Failed
/// Pods come last, because their logs matter more, and they determine the Job's backoff.
fn deletion_rank(pod: &Object) -> Option<(bool, Option<Timestamp>)> {
    let owner = pod.controller()?;
    let is_of_job = owner.api_version == Kind::Job.api_version() && owner.kind == Kind::Job.name();
    if !is_of_job || !is_finished(pod) || !pod.list("metadata.finalizers").is_empty() {
        return None;
    }
    let has_failed = Pod(pod).phase() == "Failed";
    Some((has_failed, pod.time("metadata.creationTimestamp")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn deletes_only_counted_pods_of_jobs_and_failed_ones_last() {
        let rank = |owner: &str, finalizer: &str, phase: &str| {
            let owner = format!("{{apiVersion: batch/v1, kind: {owner}, name: a, uid: a, controller: true}}");
            let metadata = format!("{{ownerReferences: [{owner}], finalizers: [{finalizer}]}}");
            deletion_rank(&object(Kind::Pod, &format!("metadata: {metadata}, status: {{phase: {phase}}}")))
        };
        assert!(rank("Job", "", "Succeeded").unwrap() < rank("Job", "", "Failed").unwrap());
        assert_eq!(rank("Job", "batch.kubernetes.io/job-tracking", "Succeeded"), None);
        assert_eq!([rank("Job", "", "Running"), rank("Workflow", "", "Succeeded")], [None; 2]);
    }
}
