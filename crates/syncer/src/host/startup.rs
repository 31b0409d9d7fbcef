//! Tracks the start of a host whose nodes run on the platform's machine. Its Clusters are `Starting` meanwhile.

use std::sync::Arc;

use allotment_api::hosts::HostConfig;
use allotment_api::reasons::{ConditionType, HostReason};
use allotment_api::requests::Cluster;
use allotment_core::providers::is_starting;
use allotment_core::providers::node_pool::NodesSummary;
use kube::ResourceExt as _;

use super::{Hosts, node_pool, status};
use crate::connections::{self, Problem};

const CONTROL_PLANE_STARTS: &str = "the control plane is starting";

impl Hosts {
    /// Returns whether the Clusters of a host must wait for its start.
    pub(crate) fn is_starting(&self, name: &str) -> bool {
        let Some(config) = self.config(name) else { return false };
        self.start_progress(&config).is_some() || connections::is_starting(&config) || self.awaits_nodes(&config)
    }

    /// Returns the progress of a host whose control plane or local nodes start without an error.
    pub(super) fn start_progress(&self, config: &HostConfig) -> Option<String> {
        let cluster = self.cluster_of(config)?;
        let nodes = NodesSummary::of(&cluster).filter(|nodes| nodes.is_local && nodes.start_failure.is_none())?;
        if is_starting(&cluster) {
            return Some(nodes.starting.unwrap_or_else(|| CONTROL_PLANE_STARTS.to_owned()));
        }
        // The nodes also wait for a control plane that has failed.
        if is_healthy(&cluster) { nodes.starting } else { None }
    }

    /// Returns whether a host's local nodes may have stopped with the platform, and nothing has failed for good.
    pub(super) fn awaits_nodes(&self, config: &HostConfig) -> bool {
        let (Some(controllers), Some(cluster)) = (self.leader.controllers(), self.cluster_of(config)) else {
            return false;
        };
        let has_failed = NodesSummary::of(&cluster).is_some_and(|nodes| nodes.start_failure.is_some());
        let is_down = status::is_down(config, self.leader.env.now());
        !has_failed && !is_down && controllers.awaits_nodes(&cluster)
    }

    /// Returns the progress of a host whose problem ends by itself. An unreachable host has some while its Cluster has
    /// yet to report that its control plane has stopped.
    pub(super) fn presumed_start(&self, config: &HostConfig, problem: &Problem) -> Option<String> {
        if problem.reason == HostReason::Starting {
            return Some(problem.message.clone());
        }
        let is_unreachable = problem.reason == HostReason::HostUnavailable;
        let looks_healthy = self.cluster_of(config).is_some_and(|cluster| is_healthy(&cluster));
        (is_unreachable && looks_healthy && self.awaits_nodes(config)).then(|| CONTROL_PLANE_STARTS.to_owned())
    }

    /// Returns whether a host is known to be a Cluster of this platform, and the Clusters are not listed yet.
    pub(super) fn awaits_cache(&self, config: &HostConfig) -> bool {
        let has_snapshot = self.leader.controllers().is_some_and(|controllers| controllers.has_snapshot());
        let is_own_cluster = config.spec.host.cluster_ref.is_some() || node_pool::recorded_pool(config).is_some();
        (is_own_cluster || !config.spec.offered_teams().is_empty()) && !has_snapshot
    }

    /// Returns the Cluster of this platform that a host is.
    pub(super) fn cluster_of(&self, config: &HostConfig) -> Option<Arc<Cluster>> {
        self.leader.cluster_of(config)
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

fn is_healthy(cluster: &Cluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| ConditionType::ClusterHealthy.is_true(&status.conditions))
}
