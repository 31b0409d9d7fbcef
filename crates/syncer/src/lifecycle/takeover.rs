//! Observes whether another instance of the platform has a cluster's Pods (docs/adr/backups-and-snapshots.md#takeovers).
//!
//! The original platform may have moved the cluster after the backup. The host that the backup names must then neither
//! start the Pods a second time, nor pass its volumes off as the newest.

use allotment_api::hosts::HostConfig;
use allotment_api::reasons::{HostCondition, HostReason};
use allotment_controllers::instance::read_instance;
use allotment_fields::Fields as _;
use allotment_lifecycle::{Custody, OtherHosts};
use allotment_machinery::time;
use allotment_workloads::{Kind, Object, is_finished};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::{Lifecycle, Result};
use crate::connections::{has_passed, has_reason, is_taken};
use crate::sync::Syncer;
use crate::translate::status;
use crate::translate::volume_history::{Left, is_superseded_by, used_since};

const UNKNOWN: &str = "another instance of the platform may run or stop this Pod; see `allot explain cluster`";

impl Lifecycle<'_> {
    pub(super) fn observe_custody(&self) -> Custody {
        if self.hosts.config(&self.cluster.host).is_some_and(|config| is_taken(&config)) {
            return Custody::Taken;
        }
        if self.hosts.has_cluster(self.cluster) { Custody::Synced } else { Custody::AwaitingHandover }
    }

    /// Identifies the restore or takeover through which the platform has inherited the cluster.
    pub(super) async fn describe_takeover(&self) -> Result<Option<String>> {
        Ok(self.read_takeover().await?.map(time::format))
    }

    pub(super) async fn check_other_hosts(&self) -> Result<OtherHosts> {
        let hosts = self.hosts;
        let Some(takeover) = self.read_takeover().await? else { return Ok(OtherHosts::Clear) };
        let Some(own) = hosts.syncer(&self.cluster.host).filter(|syncer| syncer.is_listed()) else {
            let is_down = hosts.config(&self.cluster.host).is_none_or(|config| is_unreachable(&config));
            return Ok(if is_down { OtherHosts::OwnHostDown } else { OtherHosts::Checking });
        };

        for config in hosts.all_configs().iter().filter(|config| config.name_any() != self.cluster.host) {
            let found = self.check_other_host(&own, config, takeover).await?;
            if found != OtherHosts::Clear {
                return Ok(found);
            }
        }
        Ok(OtherHosts::Clear)
    }

    pub(super) async fn mark_pods_unknown(&self) -> Result<()> {
        // The syncer would overwrite the marks.
        self.withdraw();

        let now = self.hosts.leader.env.now();
        self.rewrite_all(Kind::Pod, &|pod| {
            if pod.text("status.phase") == "Running" {
                pod.set("status", status::of_unknown(pod, UNKNOWN, now));
            }
            true
        })
        .await
    }

    async fn read_takeover(&self) -> Result<Option<Timestamp>> {
        let now = self.hosts.leader.env.now();
        let instance = read_instance(&self.hosts.leader.platform).await?;
        let is_inherited = self.object.creation_timestamp().is_some_and(|time| instance.predates_takeover(time.0, now));
        Ok(if is_inherited { instance.taken_over_at.max(instance.restored_at) } else { None })
    }

    /// Checks a host that the original platform may have moved the cluster to.
    async fn check_other_host(&self, own: &Syncer, config: &HostConfig, takeover: Timestamp) -> Result<OtherHosts> {
        let name = config.name_any();
        let namespace = &self.cluster.namespace;
        if config.spec.drain.as_ref().is_some_and(|drain| drain.host_is_lost) {
            return Ok(OtherHosts::Clear);
        }
        if is_unreachable(config) {
            // A host that is down holds back only the clusters whose Pods have gone somewhere.
            let ran_before = |pod: &Object| {
                let is_earlier = pod.time("status.startTime").is_some_and(|started| started <= takeover);
                (is_earlier && !is_finished(pod)).then(String::new)
            };
            if !own.has_no_pods(namespace) || self.find(Kind::Pod, ran_before).await?.is_none() {
                return Ok(OtherHosts::Clear);
            }
            return Ok(OtherHosts::Unavailable(name));
        }

        let Some(other) = self.hosts.syncer(&name).filter(|syncer| syncer.is_listed()) else {
            return Ok(if is_taken(config) { OtherHosts::Taken(name) } else { OtherHosts::Checking });
        };
        if !other.has_no_pods(namespace) {
            return Ok(OtherHosts::Running(name));
        }

        // A host that was lost has not learned that the cluster has left it.
        let others = other.volumes(namespace);
        for copy in own.volumes(namespace).iter().filter(|copy| Left::of(copy).is_none()) {
            let newer = others.iter().find(|other| other.name() == copy.name() && is_superseded_by(copy, other));
            if let Some(left_at) = newer.and_then(used_since) {
                own.mark_left(copy, left_at).await?;
            }
        }
        Ok(OtherHosts::Clear)
    }
}

/// Returns whether a host has failed its last check, or belongs to another provider.
fn is_unreachable(config: &HostConfig) -> bool {
    let is_checking = has_reason(config, HostCondition::Connected, HostReason::Checking);
    !has_passed(config, HostCondition::Connected) && !is_taken(config) && !is_checking
}
