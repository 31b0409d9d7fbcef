//! The `nested` provider: each Cluster has a NestedControlPlane in `allot-planes`, which the control plane area runs.

mod pool;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::controlplanes::{NestedConfig, NestedConfigSpec};
use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind};
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::nodes::NodePool;
use allotment_api::reasons::ClusterConditionReason;
use allotment_api::requests::{Cluster, Profile};
use allotment_core::controlplanes::SecretKind;
use allotment_core::nodes::validation::is_local;
use allotment_core::providers::nested::{Inventory, Plan, decide};
use allotment_core::providers::node_pool::{health_with_pool, new_pool};
use allotment_framework::{ObjectKey, Operation, WatchOptions, with_timeout};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use serde_json::json;

use super::{
    AdminAccess, ClusterContext, Config, Health, Offers, Provider, ProviderError, Readiness, RemoteClient, Removal,
};
use crate::area::Registry;
use crate::contract::records;
use crate::controlplanes::{ControlPlaneOptions, PlaneObjects};
use crate::requests::cache::RequestsCache;

const MANAGER: &str = "allot-nested";
/// Interval between checks for newly installed programs.
const PROGRAM_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The provider `builtin:nested`.
pub(super) struct Nested {
    cache: Arc<RequestsCache>,
    options: ControlPlaneOptions,
    client: Client,
    secrets: Api<Secret>,
    /// Admin connections by Cluster UID, which saves a TLS handshake per call.
    connections: Mutex<BTreeMap<String, RemoteClient>>,
}

/// A plan, and the cached objects that it is based on.
struct Decision {
    plan: Plan,
    cluster: Arc<Cluster>,
    config: Option<Arc<NestedConfig>>,
}

impl fmt::Debug for Nested {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Nested").finish_non_exhaustive()
    }
}

impl Nested {
    /// Creates the provider and registers its watches.
    pub(super) fn register(registry: &mut Registry, cache: &Arc<RequestsCache>, options: ControlPlaneOptions) -> Self {
        registry.watch::<NestedConfig, _>(cache);
        registry
            .watch_with(cache, WatchOptions::default().namespace(PLANES_NAMESPACE), |plane: NestedControlPlane| plane);
        if options.nodes.is_some() {
            registry.watch_with(cache, WatchOptions::default().namespace(PLANES_NAMESPACE), |pool: NodePool| pool);
        }
        Nested {
            cache: cache.clone(),
            options,
            client: registry.client.clone(),
            secrets: Api::namespaced(registry.client.clone(), PLANES_NAMESPACE),
            connections: Mutex::default(),
        }
    }

    /// Looks for programs, so the caller must not hold the cache's lock.
    fn inventory(&self, selected: Option<RuntimeKind>) -> Inventory {
        let kind = selected.unwrap_or_else(|| self.options.provider_runtime());
        let runtime = self.options.runtime(kind);
        let has_program =
            |component, version: &str| runtime.is_none_or(|runtime| runtime.has_program(component, version));
        Inventory::new(kind, &self.options.channels, has_program, runtime.and_then(|runtime| runtime.install_command()))
    }

    fn decide(&self, context: &ClusterContext) -> Result<Decision, ProviderError> {
        let (key, state) = (key_of(context), self.cache.read());
        let cluster = state.clusters.get(&ObjectKey::new(&context.namespace, &context.name)).cloned();
        let plane = state.control_planes.get(&key).cloned();
        let config = state.nested_configs.get(&ObjectKey::cluster_wide(&context.profile)).cloned();
        drop(state);
        let cluster = cluster.ok_or_else(|| absent(context))?;
        let config = config.filter(|config| config.spec.provider_ref == context.provider);
        let spec = config.as_ref().map(|config| &config.spec);
        let inventory = |runtime: Option<RuntimeKind>| self.inventory(runtime.or_else(|| selected_runtime(spec?)));
        let plan = decide(&cluster, &key.name, plane.as_deref(), spec, inventory);
        Ok(Decision { plan, cluster, config })
    }

    fn objects(&self, context: &ClusterContext) -> PlaneObjects<'_> {
        PlaneObjects { client: &self.client, manager: MANAGER, key: key_of(context) }
    }

    fn connections(&self) -> MutexGuard<'_, BTreeMap<String, RemoteClient>> {
        self.connections.lock().ignore_poison()
    }
}

#[async_impl]
impl Provider for Nested {
    fn package(&self) -> &'static str {
        crate::requests::cache::NESTED
    }

    fn finalizer(&self) -> &'static str {
        "nested.cluster.openmcp.cloud/plane"
    }

    async fn readiness(&self) -> (Readiness, Option<Duration>) {
        (Readiness::Ready, self.options.runtime(RuntimeKind::Process).map(|_| PROGRAM_POLL_INTERVAL))
    }

    fn offers(&self, _configs: &[Config]) -> Offers {
        Offers::default()
    }

    fn own_profiles(&self, provider: &str) -> Vec<Profile> {
        let is_active = |config: &NestedConfig| {
            config.spec.provider_ref == provider && config.metadata.deletion_timestamp.is_none()
        };
        let state = self.cache.read();
        let active = state.nested_configs.iter().filter(|(_, config)| is_active(config));
        let configs: Vec<_> = active.map(|(key, config)| (key.name.clone(), config.clone())).collect();
        drop(state);
        configs.iter().filter_map(|(name, config)| self.profile(name, &config.spec)).collect()
    }

    fn is_remote(&self) -> bool {
        true
    }

    async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let objects = self.objects(context);
        let Decision { plan, cluster, config } = self.decide(context)?;
        let metadata = records::metadata(objects.key.name.clone(), context);
        let template = config.as_ref().and_then(|config| config.spec.node_pool.as_ref());
        let missing_pool = template.filter(|_| self.pool(context).is_none()).map(|template| {
            let may_be_local = self.cache.read().may_start_local_nodes(&cluster);
            let pool = new_pool(may_be_local, metadata.clone(), template, self.requested_nodes(&cluster));
            pool.map(|pool| self.with_personal_defaults(pool, &cluster))
        });
        match (&plan, missing_pool) {
            // With the pool first, a new control plane starts with its final flags.
            (Plan::Create { .. } | Plan::Report(Health::Healthy { .. }), Some(Ok(pool))) => {
                self.write_pool(context, &Operation::Create(&json!(pool).to_string())).await?;
            }
            (Plan::Create { .. }, Some(Err(health))) => return Ok(health),
            _ => {}
        }
        let written = match plan {
            Plan::Report(_) => None,
            Plan::Create { runtime, components } => {
                objects.create(metadata, runtime, components, &context.version).await?
            }
            Plan::SetVersion(version) => {
                self.mark_checked_upgrade(context, &version).await?;
                objects.set_version(&version, &context.version).await?
            }
        };
        if let Some(plane) = written {
            self.cache.apply_response(plane);
        }
        self.update_pool(context, &cluster).await?;
        self.observe(context).await
    }

    async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let Decision { plan, cluster, .. } = self.decide(context)?;
        Ok(match (plan, self.pool(context)) {
            (Plan::Report(health), Some(pool)) => health_with_pool(&cluster, health, &pool),
            (Plan::Report(health), None) => health,
            (Plan::Create { .. } | Plan::SetVersion(_), _) => {
                Health::Progressing { message: "waiting for the control plane".to_owned() }
            }
        })
    }

    async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
        self.connections().remove(&context.uid);
        let objects = self.objects(context);
        let is_stopped = objects.delete().await?;
        let is_gone = is_stopped && self.delete_pool(context).await?;
        if is_stopped && self.may_use_cluster_api(context) && !objects.delete_cluster().await? && !context.forced {
            let message = format!(
                "waiting for Cluster API to delete the machines; an administrator can see the conditions of its Cluster {}",
                objects.key
            );
            return Ok(Removal::Waiting { reason: ClusterConditionReason::Deleting, message });
        }
        // A forced deletion does not wait. The control plane controller finishes on its own.
        Ok(if is_gone || context.forced { Removal::Gone } else { Removal::Going })
    }

    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
        let cached = self.connections().get(&context.uid).cloned();
        let connection = connect(&self.secrets, context, cached).await?;
        self.connections().insert(context.uid.clone(), connection.clone());
        Ok(AdminAccess::foreign(connection.client, connection.endpoint))
    }
}

/// Returns an admin client for a Cluster of this provider. It needs no running provider, so a standby can use it.
///
/// # Errors
/// Fails if the control plane has no usable kubeconfig.
pub async fn nested_admin_client(platform: &Client, cluster: &Cluster) -> Result<Client, ProviderError> {
    let secrets = Api::namespaced(platform.clone(), PLANES_NAMESPACE);
    Ok(connect(&secrets, &ClusterContext::of(cluster, None), None).await?.client)
}

async fn connect(
    secrets: &Api<Secret>,
    context: &ClusterContext,
    cached: Option<RemoteClient>,
) -> Result<RemoteClient, ProviderError> {
    let name = SecretKind::Kubeconfig.name(&key_of(context).name);
    let secret = with_timeout(secrets.get_opt(&name)).await?.ok_or_else(|| absent(context))?;
    let text = records::entry(&secret, "value").ok_or_else(|| records::invalid(&secret, "missing key value"))?;

    let unusable = |fault| ProviderError::Kubeconfig { whose: format!("Secret {PLANES_NAMESPACE}/{name}"), fault };
    RemoteClient::new(text, cached).map_err(unusable)
}

/// Returns the runtime that a ProviderConfig names, or that its nodes need.
fn selected_runtime(config: &NestedConfigSpec) -> Option<RuntimeKind> {
    config.runtime.or(config.node_pool.as_ref().is_some_and(is_local).then_some(RuntimeKind::Process))
}

/// Returns the key of a Cluster's objects.
fn key_of(context: &ClusterContext) -> ObjectKey {
    control_plane_key(&context.uid)
}

/// Returns the key of the control plane and the pool of the Cluster with this UID.
pub(crate) fn control_plane_key(uid: &str) -> ObjectKey {
    ObjectKey::new(PLANES_NAMESPACE, format!("c-{}", records::uid_hash(uid)))
}

fn absent(context: &ClusterContext) -> ProviderError {
    ProviderError::Absent { namespace: context.namespace.clone(), name: context.name.clone() }
}
