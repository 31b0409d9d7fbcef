//! Tracks the start of a host whose nodes run on the platform's machine. Its Clusters are `Starting` meanwhile.

use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_api::reasons::{ConditionType, HostCondition, HostReason};
use allotment_controllers::framework::ObjectKey;
use allotment_core::providers::is_starting;
use allotment_core::providers::node_pool::NodesSummary;
use kube::ResourceExt as _;
use tokio::time::Instant;

use super::{Hosts, status};
use crate::connections::{Problem, has_passed};

/// The time in which a Cluster reports that its control plane is starting.
const CONTROL_PLANE_REPORT_DELAY: Duration = Duration::from_secs(10);
/// The time in which a Cluster reports that its nodes have stopped. Its API server still shows them as ready.
const NODES_REPORT_DELAY: Duration = Duration::from_millis(1500);
const CONTROL_PLANE_STARTS: &str = "the control plane is starting";

/// The first checks of a host in a leader term, when the stored statuses may be outdated.
#[derive(Default)]
pub(super) struct Contact {
    first_success: Option<Instant>,
    first_failure: Option<Instant>,
}

impl Contact {
    pub(super) fn record_success(&mut self) {
        self.first_success.get_or_insert_with(Instant::now);
    }

    /// Returns whether the failure is too early to count as an outage.
    fn record_failure(&mut self) -> bool {
        let first_failure = self.first_failure.get_or_insert_with(Instant::now);
        self.first_success.is_none() && first_failure.elapsed() < CONTROL_PLANE_REPORT_DELAY
    }

    /// Returns whether the host has responded, and its Cluster has had time to report stopped nodes.
    pub(super) fn is_established(&self) -> bool {
        self.first_success.is_some_and(|time| time.elapsed() >= NODES_REPORT_DELAY)
    }
}

impl Hosts {
    /// Returns whether the Clusters of a host must wait for its start.
    pub(crate) fn is_starting(&self, name: &str) -> bool {
        let Some(config) = self.config(name) else { return false };
        if self.start_progress(&config).is_some() || status::is_starting(&config) {
            return true;
        }
        // The nodes may have stopped with the platform, and the stored statuses do not show that yet.
        let is_local = self.nodes_of(&config).is_some_and(|nodes| nodes.is_local);
        let is_established = self.with_host(name, |host| host.contact.is_established());
        is_local && !is_established && !status::is_down(&config, self.leader.env.now())
    }

    /// Returns what the control plane or the local nodes of a host wait for while they start without an error.
    pub(super) fn start_progress(&self, config: &HostConfig) -> Option<String> {
        let reference = config.spec.host.cluster_ref.as_ref()?;
        let key = ObjectKey::new(reference.namespace.as_ref()?, &reference.name);
        let cluster = self.leader.controllers()?.cluster(&key)?;
        let nodes = NodesSummary::of(&cluster).filter(|nodes| nodes.is_local && nodes.start_failure.is_none())?;
        if is_starting(&cluster) {
            return Some(nodes.starting.unwrap_or_else(|| CONTROL_PLANE_STARTS.to_owned()));
        }
        // The nodes also wait for a control plane that has failed.
        let is_healthy =
            cluster.status.as_ref().is_some_and(|it| ConditionType::ClusterHealthy.is_true(&it.conditions));
        if is_healthy { nodes.starting } else { None }
    }

    /// Returns what a host waits for that worked before this term and does not respond yet. Its control plane may have
    /// stopped with the platform, which its Cluster reports only a moment later.
    pub(super) fn presumed_start(&self, config: &HostConfig, problem: &Problem) -> Option<String> {
        let is_early = self.with_host(&config.name_any(), |host| host.contact.record_failure());
        let has_worked = has_passed(config, HostCondition::Ready) || status::is_starting(config);
        let may_be_local = config.spec.host.cluster_ref.is_some() && self.nodes_of(config).is_none_or(|it| it.is_local);
        let is_unreachable = problem.reason == HostReason::HostUnavailable;
        (is_early && has_worked && may_be_local && is_unreachable).then(|| CONTROL_PLANE_STARTS.to_owned())
    }

    /// Reconciles the Clusters of a host if its start has begun or ended.
    pub(super) fn report_start(&self, config: &HostConfig) {
        let name = config.name_any();
        let is_starting = self.is_starting(&name);
        let reported = self.with_host(&name, |host| host.reported_start.replace(is_starting));
        if reported != Some(is_starting)
            && let Some(controllers) = self.leader.controllers()
        {
            controllers.profile_changed(&config.spec.provider_ref, &name);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_first_failures_of_a_term_are_presumed_to_be_a_start() {
        let mut unreachable = Contact::default();
        assert!(unreachable.record_failure());
        advance(CONTROL_PLANE_REPORT_DELAY).await;
        assert!(!unreachable.record_failure());

        let mut reached = Contact::default();
        reached.record_success();
        assert!(!reached.record_failure() && !reached.is_established());
        advance(NODES_REPORT_DELAY).await;
        assert!(reached.is_established());
    }
}
