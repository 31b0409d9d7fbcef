//! Takes a moving cluster off its old host (docs/adr/virtual-clusters.md#moves).
//!
//! The Pods get a mark before the old host stops them, and lose their addresses and volumes afterwards.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_lifecycle::Outcome;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};
use jiff::Timestamp;

use super::{Lifecycle, Result};
use crate::names::SOURCE_UID;
use crate::sync::STOP_TIMEOUT;
use crate::translate::reset;
use crate::translate::stop::{Mark, stop_pod};

const STOPPING: &str = "waiting for the old host to stop the Pods";

impl Lifecycle<'_> {
    /// Stops the cluster's Pods on the host `from`. Without `asks_host`, they are presumed to have stopped.
    pub(super) async fn vacate(&self, from: &str, asks_host: bool) -> Result<Outcome> {
        self.withdraw();
        if !asks_host {
            self.mark_pods_moving(&[]).await?;
            return Ok(Outcome::Done);
        }

        let Some(syncer) = self.hosts.syncer(from) else { return Ok(Outcome::Running(STOPPING.to_owned())) };
        let Some(copies) = syncer.observe_departure(self.cluster).await else {
            return Ok(Outcome::Running(STOPPING.to_owned()));
        };
        self.mark_pods_moving(&copies).await?;
        if syncer.vacate(self.cluster, &copies).await && copies.is_empty() {
            return Ok(Outcome::Done);
        }

        let stuck_node = find_stuck_node(&copies, from, self.hosts.leader.env.now());
        Ok(stuck_node.map_or_else(|| Outcome::Running(STOPPING.to_owned()), Outcome::Failed))
    }

    /// Takes each Pod one step toward its stop. `copies` are those that the old host still has.
    async fn mark_pods_moving(&self, copies: &[Object]) -> Result<()> {
        let now = self.hosts.leader.env.now();
        let by_source: BTreeMap<&str, &Object> =
            copies.iter().filter_map(|copy| Some((copy.annotation(SOURCE_UID)?, copy))).collect();

        self.rewrite_all(Kind::Pod, &|pod| {
            let copy = by_source.get(pod.text("metadata.uid")).copied();
            stop_pod(pod, Mark::Moving, copy, now);
            true
        })
        .await
    }

    /// Removes the addresses and the volumes that the old host has assigned.
    pub(super) async fn forget_host(&self, host: &str) -> Result<()> {
        // `allot delete host` reads the kept volumes from the host's status.
        self.hosts.recheck(host);

        self.leave_volumes(host).await?;
        self.rewrite_all(Kind::PersistentVolume, &|_| false).await?;
        self.rewrite_all(Kind::Ingress, &reset::reset_load_balancer).await?;
        // The API server maintains its own Service.
        let is_own =
            |it: &Value| (it.text("metadata.namespace"), it.text("metadata.name")) == ("default", "kubernetes");
        self.rewrite_all(Kind::Service, &|service| is_own(service) || reset::reset_service(service)).await
    }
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
