//! Starts local machines beside a new API server, and removes them if it does not come up.

use allotment_api::controlplanes::ComponentKind;
use allotment_api::nodes::NodePool;
use allotment_core::controlplanes::SecretKind;
use allotment_core::nodes::early_start::{EarlyStart, starting_version};
use allotment_core::nodes::{Machine, NodeNetwork, NodeProblem, check_pools};
use allotment_framework::ObjectKey;
use allotment_machinery::version::Version;

use super::controller::{JoinSettings, Pass};

/// The settings of the machines that wait for an API server.
struct EarlySettings {
    network: NodeNetwork,
    api_version: Version,
    kubelet_version: String,
}

impl Pass<'_> {
    /// Creates or removes the waiting ones among a pool's `machines`. The cluster is unavailable because of `problem`.
    pub(super) async fn ensure_waiting_machines(
        &mut self,
        pool: &NodePool,
        machines: &[Machine],
        problem: &NodeProblem,
    ) -> Result<(), NodeProblem> {
        let early = self.observe_first_start(pool, problem);
        let plan = EarlyStart::decide(pool, machines, early.is_some());
        for name in &plan.remove {
            self.remove_machine(name).await?;
        }

        let Some(EarlySettings { network, api_version, kubelet_version }) = early else { return Ok(()) };
        let ca = self.secret(SecretKind::Ca).await?;
        let settings = JoinSettings { network, version: api_version, ca, may_join: false };
        for name in &plan.run {
            self.run_machine(&settings, pool, (name.as_str(), kubelet_version.as_str()), None).await?;
        }
        Ok(())
    }

    /// Returns `None` unless the pool will get machines as soon as the API server responds. The first reconcile after
    /// that reports an invalid pool or a missing kubelet.
    fn observe_first_start(&self, pool: &NodePool, problem: &NodeProblem) -> Option<EarlySettings> {
        let network = NodeNetwork::recorded(self.ncp).filter(|network| network.is_local)?;
        let name = self.ncp.spec.component_name(ComponentKind::ApiServer)?;
        let key = ObjectKey::new(&self.plane.namespace, name);
        let apiserver = self.controller.cache.read().component(ComponentKind::ApiServer, &key)?;
        let version = starting_version(self.ncp, &apiserver, problem)?;
        // The runtime starts another patch version if this one is not installed, and kube-proxy's image must match it.
        let installed = self.controller.nodes.local().ok()?.apiserver_version(&version.to_string())?;
        let api_version: Version = installed.parse().ok()?;

        let position = self.pools.iter().position(|other| other.metadata.name == pool.metadata.name)?;
        if check_pools(self.pools, &network)[position].is_err() {
            return None;
        }
        let kubelet_version = self.select_version(pool, &api_version).ok()?.to_string();
        Some(EarlySettings { network, api_version, kubelet_version })
    }
}
