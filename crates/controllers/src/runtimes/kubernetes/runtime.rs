//! The [`Runtime`] implementation.

use std::fmt;
use std::sync::Arc;

use allotment_api::controlplanes::{ComponentKind, RuntimeKind};
use allotment_api::reasons::NodeReason;
use allotment_core::controlplanes::joinable::{Addresses, NetworkPlan, service_host_name};
use allotment_core::controlplanes::kubernetes::{
    Exposure, MemberConfig, owned_metadata, render_disruption_budget, render_stateful_set,
};
use allotment_core::controlplanes::{ControlPlane, Network, WorkloadState};
use allotment_core::nodes::NodeProblem;
use allotment_macros::async_impl;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::{Client, ResourceExt as _};

use super::cache::{self, State};
use super::etcd::EtcdChecks;
use super::objects::Objects;
use crate::area::{Cache, Registry};
use crate::controlplanes::{
    ControlPlaneOptions, DesiredWorkload, NodeRuntime, Notifier, Progress, Runtime, RuntimeError,
};

/// Runs control planes on the cluster that the controllers are connected to.
pub(crate) struct KubernetesRuntime {
    client: Client,
    cache: Arc<Cache<State>>,
    exposure: Exposure,
    etcd: EtcdChecks,
}

impl KubernetesRuntime {
    /// Registers the runtime's watches and returns the runtime.
    pub(crate) fn register(
        registry: &mut Registry,
        notifier: Notifier,
        options: &ControlPlaneOptions,
    ) -> Arc<dyn Runtime> {
        Arc::new(KubernetesRuntime {
            client: registry.client.clone(),
            cache: cache::register(registry, notifier),
            exposure: options.exposure.clone(),
            etcd: EtcdChecks::default(),
        })
    }

    async fn remove_role(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<Progress, RuntimeError> {
        let objects = self.objects(plane).await;
        let name = plane.workload_name(kind);
        let mut gone = objects.delete_named::<StatefulSet>(&name).await?;
        gone &= objects.delete_named::<PodDisruptionBudget>(&name).await?;
        if kind == ComponentKind::Etcd {
            self.etcd.forget(plane);
            gone &= objects.delete_named::<Service>(&name).await?;
        }
        Ok(if gone && objects.observe(kind).pods.is_empty() { Progress::Done } else { Progress::Pending })
    }

    async fn objects<'a>(&'a self, plane: &'a ControlPlane) -> Objects<'a> {
        self.cache.barrier.wait().await;
        Objects { plane, client: &self.client, cache: &self.cache }
    }
}

#[async_impl]
impl Runtime for KubernetesRuntime {
    fn kind(&self) -> RuntimeKind {
        RuntimeKind::Kubernetes
    }

    async fn prepare(&self, plane: &ControlPlane, service: Option<&Service>) -> Result<Network, RuntimeError> {
        let objects = self.objects(plane).await;
        if let Some(service) = service {
            objects.apply(&self.exposure.render_service(plane, service)).await?;
        }
        let service = objects.get::<Service>(&plane.workload_name(ComponentKind::ApiServer));
        Ok(self.exposure.network(plane, service.as_deref())?)
    }

    async fn ensure(&self, desired: &DesiredWorkload<'_>) -> Result<WorkloadState, RuntimeError> {
        let DesiredWorkload { plane, component, workload, secrets_revision, .. } = *desired;
        let objects = self.objects(plane).await;
        let kind = workload.kind;
        let mut observed = objects.observe(kind);
        let mut set = render_stateful_set(plane, workload, component.owner_reference(), secrets_revision, &observed);
        if kind != ComponentKind::Etcd {
            apply_stateful_set(&objects, &set).await?;
            return Ok(objects.observe(kind).state(plane, kind));
        }

        objects.check_claims(kind)?;
        if let Some(service) = &workload.service {
            let metadata = owned_metadata(plane, workload.kind, component.owner_reference(), &service.metadata);
            objects.apply(&Service { metadata, ..service.clone() }).await?;
        }
        let stored = objects.get::<ConfigMap>(&MemberConfig::name(plane));
        let mut config =
            MemberConfig::decide(plane, component.spec.replicas().unsigned_abs(), stored.as_deref(), &observed);
        let report = self.etcd.run_if_due(&objects, desired, &observed, &mut config).await?;
        // A new Pod must find its peers in the ConfigMap.
        objects.apply(&config.render(plane)).await?;
        let overridden = config.configure(plane, set.spec.get_or_insert_default());
        apply_stateful_set(&objects, &set).await?;

        // The API server must not start while etcd could still bootstrap again. So a readiness that is newer than
        // the ConfigMap waits for the next reconcile.
        let applied = objects.observe(kind);
        if config.bootstrapped || !applied.is_ready() {
            observed = applied;
        }
        let mut state = observed.state(plane, kind);
        state.not_applied.extend(overridden);
        report.add_to(&mut state);
        Ok(state)
    }

    async fn observe(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<WorkloadState, RuntimeError> {
        Ok(self.objects(plane).await.observe(kind).state(plane, kind))
    }

    async fn remove(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<Progress, RuntimeError> {
        self.remove_role(plane, kind).await
    }

    fn nodes(&self) -> Option<&dyn NodeRuntime> {
        Some(self)
    }

    async fn purge(&self, plane: &ControlPlane) -> Result<Progress, RuntimeError> {
        for kind in ComponentKind::ALL.into_iter().rev() {
            if self.remove_role(plane, kind).await? == Progress::Pending {
                return Ok(Progress::Pending);
            }
        }
        let objects = self.objects(plane).await;
        let mut gone = objects.delete_named::<Service>(&plane.workload_name(ComponentKind::ApiServer)).await?;
        gone &= objects.delete_named::<ConfigMap>(&MemberConfig::name(plane)).await?;
        for claim in objects.observe(ComponentKind::Etcd).claims.values() {
            gone &= objects.delete(Some(claim)).await?;
        }
        Ok(if gone { Progress::Done } else { Progress::Pending })
    }
}

#[async_impl]
impl NodeRuntime for KubernetesRuntime {
    async fn host_name(&self, plane: &ControlPlane) -> Option<String> {
        let service = self.objects(plane).await.get::<Service>(&plane.workload_name(ComponentKind::ApiServer))?;
        service_host_name(&service, self.exposure.node_address.as_deref())
    }

    async fn addresses(&self, plane: &ControlPlane, plan: &NetworkPlan) -> Result<Addresses, NodeProblem> {
        let name = plane.workload_name(ComponentKind::ApiServer);
        let service = self.objects(plane).await.get::<Service>(&name);
        service.and_then(|service| plan.addresses_of(&service, self.exposure.node_address.as_deref())).ok_or_else(
            || {
                let message = format!(
                    "Service {name} has no IPv4 address or name for nodes; set spec.network.address in the NodePool"
                );
                NodeProblem::new(NodeReason::NoAddress, message)
            },
        )
    }
}

impl fmt::Debug for KubernetesRuntime {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("KubernetesRuntime").field("exposure", &self.exposure).finish_non_exhaustive()
    }
}

/// Applies a StatefulSet and its disruption budget.
async fn apply_stateful_set(objects: &Objects<'_>, set: &StatefulSet) -> Result<(), RuntimeError> {
    objects.apply(set).await?;
    match render_disruption_budget(set) {
        Some(budget) => objects.apply(&budget).await,
        None => objects.delete_named::<PodDisruptionBudget>(&set.name_any()).await.map(drop),
    }
}
