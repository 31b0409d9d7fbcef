//! Tracks the start of a host whose nodes run on the platform's machine. Its Clusters are `Starting` meanwhile.

use allotment_api::hosts::HostConfig;
use allotment_api::reasons::ConditionType;
use allotment_controllers::framework::ObjectKey;
use allotment_core::providers::is_starting;
use allotment_core::providers::node_pool::NodesSummary;
use kube::ResourceExt as _;

use super::{Hosts, status};

impl Hosts {
    /// Returns whether the Clusters of a host must wait for its start.
    pub(crate) fn is_starting(&self, name: &str) -> bool {
        let Some(config) = self.config(name) else { return false };
        if self.start_progress(&config).is_some() || status::is_starting(&config) {
            return true;
        }
        // The nodes may have stopped with the platform, and the stored statuses do not show that yet.
        let is_local = self.nodes_of(&config).is_some_and(|nodes| nodes.is_local);
        is_local && !self.with_host(name, |host| host.was_connected) && !status::is_down(&config, self.leader.env.now())
    }

    /// Returns what the control plane or the local nodes of a host wait for while they start without an error.
    pub(super) fn start_progress(&self, config: &HostConfig) -> Option<String> {
        let reference = config.spec.host.cluster_ref.as_ref()?;
        let key = ObjectKey::new(reference.namespace.as_ref()?, &reference.name);
        let cluster = self.leader.controllers()?.cluster(&key)?;
        let nodes = NodesSummary::of(&cluster).filter(|nodes| nodes.is_local && nodes.start_failure.is_none())?;
        if is_starting(&cluster) {
            return Some(nodes.starting.unwrap_or_else(|| "the control plane is starting".to_owned()));
        }
        // The nodes also wait for a control plane that has failed.
        let is_healthy =
            cluster.status.as_ref().is_some_and(|it| ConditionType::ClusterHealthy.is_true(&it.conditions));
        if is_healthy { nodes.starting } else { None }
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
