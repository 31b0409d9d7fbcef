//! Charges a team for the Pods that still stop on a host, although no stored Pod counts for them
//! (docs/adr/virtual-clusters.md#one-check-before-the-host).
//!
//! A forced deletion, a final phase and the end of a cluster all free a stored Pod's room at once. Its copy can run for
//! another hour, because a kubelet never shortens a stop that it has begun.

use allotment_store::StoreError;
use allotment_workloads::{Kind, Object, is_finished};

use crate::budget::{Budget, Excess};
use crate::replica::{StoppingPod, VirtualClusters, parse};
use crate::translate::room;
use crate::usage::Amounts;

impl VirtualClusters {
    /// Repeats the check of a team's `budget` with these Pods. Only the leader, which starts all Pods, knows any.
    pub(super) async fn find_excess_with_stopping_pods(
        &self,
        team: &str,
        budget: &Budget<'_>,
        requested: &Amounts,
    ) -> Result<Option<Excess>, StoreError> {
        let Some(term) = self.term() else { return Ok(None) };

        let mut used = budget.used;
        for pod in term.stopping_pods(team) {
            if !self.has_counted_source(&pod).await? {
                used = used.plus(&pod.amounts);
            }
        }

        let excess = Budget { used, ..*budget }.find_excess(requested);
        let subject = || format!("{} with its deleted Pods that are still stopping", budget.subject);
        Ok(excess.map(|excess| Excess { subject: subject(), ..excess }))
    }

    async fn has_counted_source(&self, pod: &StoppingPod) -> Result<bool, StoreError> {
        let entry = self.sources.entry(&pod.tenant, &pod.source).await?;
        let source = entry.and_then(|entry| parse(&entry.body()));
        Ok(source.is_some_and(|source| holds_room_for(&source, &pod.source_uid)))
    }
}

fn holds_room_for(source: &Object, uid: &str) -> bool {
    source.uid() == uid && !is_finished(source) && room::counts_against_quota(Kind::Pod, source)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn only_the_copys_own_unfinished_source_holds_its_room() {
        for (status, uid, expected) in [
            ("status: {phase: Running}", "web-uid", true),
            ("status: {phase: Running}", "earlier-uid", false),
            ("status: {phase: Failed}", "web-uid", false),
            ("status: {phase: Pending, reason: Sleeping}", "web-uid", false),
        ] {
            assert_eq!(holds_room_for(&object(Kind::Pod, status), uid), expected, "{status}, {uid}");
        }
    }
}
