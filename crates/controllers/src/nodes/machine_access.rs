//! Opens and closes the connections between a cluster with local nodes and the platform's machine.

use std::collections::BTreeSet;

use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;
use allotment_core::controlplanes::ControlPlane;
use allotment_core::nodes::{MachineAccess, NodeNetwork, NodePort, NodeProblem, registry};
use allotment_fields::Fields as _;
use allotment_machinery::sync::IgnorePoison as _;

use super::Listening;
use super::controller::{Cluster, Pass, PoolController};
use super::load_balancers::service_reference;

/// The Events about node ports in one reconcile. The next one continues.
const MAX_EVENTS: usize = 16;

impl PoolController {
    pub(super) fn machine_access(&self, pools: &[NodePool]) -> MachineAccess {
        let trust = self.cache.read().trust.clone();
        MachineAccess::of(pools, |pool| trust.check_pool(pool).is_ok())
    }

    /// Applies the pools' settings. It needs no API server, and must succeed before any status is written, because a
    /// host takes `observedGeneration` as the proof that a withdrawn freedom has ended.
    pub(super) async fn apply_machine_access(
        &self,
        ncp: &NestedControlPlane,
        plane: &ControlPlane,
        pools: &[NodePool],
    ) -> Result<(), NodeProblem> {
        let (Some(machines), Some(network)) = (&self.nodes.machines, NodeNetwork::recorded(ncp)) else { return Ok(()) };
        if !network.is_local {
            return Ok(());
        }
        let apply = async {
            // The add-ons open the registry's port, but they need the API server.
            if !pools.iter().any(registry::is_enabled) {
                machines.publish_registry(plane, &network, None).await?;
            }
            machines.set_access(plane, &network, &self.machine_access(pools)).await
        };
        let Err(problem) = apply.await else { return Ok(()) };
        // A failure must not block the removal of the nodes.
        let Some(pool) = pools.iter().find(|pool| pool.metadata.deletion_timestamp.is_none()) else { return Ok(()) };
        let message = format!("cannot apply spec.source.local: {}", problem.message);
        self.emit(pool, NodeReason::MachineFailed, &message).await;
        Err(problem)
    }
}

impl Pass<'_> {
    /// Gives a Service one Event for each node port that does not answer on the machine.
    pub(super) async fn report_node_ports(&mut self, cluster: &Cluster, ports: &[NodePort<'_>], listening: &Listening) {
        let is_rootless = cluster.settings.network.rootless.is_some();
        let previous = cluster.connection.port_warnings.lock().ignore_poison().clone();
        let mut reported = BTreeSet::new();
        let mut emitted = 0;
        for port in ports {
            let result = port.forward().map(|forward| listening.get(&forward.listen));
            if result == Some(None) {
                self.hurry();
            }
            let failure = result.flatten().and_then(Option::as_deref);
            let Some(message) = port.problem(failure, is_rootless) else { continue };
            let warning = format!("{} {message}", port.service.text("metadata.uid"));
            if !previous.contains(&warning) {
                if emitted == MAX_EVENTS {
                    continue;
                }
                emitted += 1;
                self.warn(cluster, service_reference(port.service), NodeReason::NodePortUnreachable, &message).await;
            }
            reported.insert(warning);
        }
        *cluster.connection.port_warnings.lock().ignore_poison() = reported;
    }
}
