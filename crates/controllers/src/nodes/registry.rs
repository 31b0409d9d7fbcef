//! Opens the port of the add-on `registry`, and decides whether the cluster announces it.

use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;
use allotment_core::nodes::images::REGISTRY;
use allotment_core::nodes::{AddOnWorkload, NodeProblem, registry};

use super::add_ons::{is_available, read, unavailable};
use super::controller::{Cluster, Pass};

/// The state of a cluster's registry before the add-ons are applied.
pub(super) enum RegistryState {
    Off,
    /// The port is not open yet, or the Pod is not available.
    Starting,
    Failed(NodeProblem),
    Serving,
}

impl Pass<'_> {
    /// Makes the gateway listen for the registry, or stop listening.
    pub(super) async fn publish_registry(
        &self,
        cluster: &Cluster,
        pools: &[&NodePool],
    ) -> Result<RegistryState, NodeProblem> {
        let network = &cluster.settings.network;
        if !network.is_local {
            return Ok(RegistryState::Off);
        }
        let port = registry::enabling_pool(pools).map(registry::port_of);
        let listening = self.controller.nodes.local()?.publish_registry(&self.plane, network, port).await?;
        let Some(port) = port else { return Ok(RegistryState::Off) };
        let Some(result) = listening.get(&registry::address(port)) else { return Ok(RegistryState::Starting) };
        if let Some(cause) = result {
            return Ok(RegistryState::Failed(registry::port_problem(port, cause)));
        }
        let deployment = read(&cluster.client, AddOnWorkload::REGISTRY).await?;
        Ok(if deployment.as_ref().is_some_and(is_available) { RegistryState::Serving } else { RegistryState::Starting })
    }

    /// Combines the check of the registry's Deployment with its state.
    pub(super) fn check_registry(
        &mut self,
        state: &RegistryState,
        deployment: Result<(), NodeProblem>,
    ) -> Result<(), NodeProblem> {
        let result = match state {
            RegistryState::Failed(problem) => Err(problem.clone()),
            RegistryState::Serving => deployment,
            RegistryState::Off | RegistryState::Starting => {
                deployment.and(Err(unavailable(format!("{REGISTRY}: it does not serve at its port yet"))))
            }
        };
        // A user waits, and no watch covers the Pod or the gateway.
        if result.as_ref().is_err_and(|problem| problem.reason == NodeReason::AddOnUnavailable) {
            self.hurry();
        }
        result
    }
}
