//! The provider `virtual`: each Cluster is a logical cluster whose Pods run on a host.

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use allotment_api::hosts::{FINALIZER, Feature, Freedom, HostConfig, ID_PREFIX, PACKAGE};
use allotment_api::names::FORCE_DELETE;
use allotment_api::reasons::{ClusterConditionReason, HostCondition, HostReason};
use allotment_api::requests::{Cluster, NameRef, Profile, SupportedTrait, SupportedVersion};
use allotment_api::traits::{ADMINISTRATORS_ONLY, COMPUTE, VIRTUAL};
use allotment_controllers::Controllers;
use allotment_controllers::instance::read_instance;
use allotment_controllers::providers::local::Local;
use allotment_controllers::providers::{
    AdminAccess, ClusterContext, Config, ConfigSettings, Health, Offers, Provider, ProviderError, Readiness, Removal,
    SnapshotHosts,
};
use allotment_controllers::runtimes::logical::{LogicalRuntime, Tenants};
use allotment_core::nodes::mounts::MOUNTS_TRAIT;
use allotment_core::requests::{copied_snapshot, is_provisioned};
use allotment_framework::{Env, ObjectKey, Tasks};
use allotment_lifecycle::Record;
use allotment_macros::async_impl;
use allotment_pki::KeySource;
use allotment_store::Tenant;
use allotment_workloads::Kind;
use kube::{Client, ResourceExt as _};

use crate::connections::{Problem, has_passed, is_starting, is_taken, within_timeout};
use crate::host::{Hosts, PodListeners};
use crate::host_namespace::HostNamespace;
use crate::lifecycle::Lifecycle;
use crate::names::VirtualCluster;
use crate::replica::{VirtualClusters, webhook_pods};
use crate::snapshot_drains::SnapshotDrains;
use crate::snapshots::HostedSnapshots;
use crate::sync::Leader;
use crate::volumes::{Transfers, Volumes};

/// The delay before a ClusterProvider is reconciled again if the ProviderConfigs are not listed yet.
const LIST_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The dependencies of the provider for one leader term.
pub struct ProviderOptions {
    pub tasks: Tasks,
    /// A client for the platform API that rejects writes after the term.
    pub platform: Client,
    pub tenants: Arc<dyn Tenants>,
    pub keys: Arc<dyn KeySource>,
    pub env: Env,
    pub listeners: Arc<PodListeners>,
}

/// The provider `builtin:virtual`.
pub struct VirtualProvider {
    /// Manages the control planes.
    logical: Local,
    runtime: Arc<LogicalRuntime>,
    hosts: Arc<Hosts>,
}

impl fmt::Debug for VirtualProvider {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("VirtualProvider").finish_non_exhaustive()
    }
}

impl VirtualProvider {
    pub fn new(replica: Arc<VirtualClusters>, options: ProviderOptions) -> Self {
        let ProviderOptions { tasks, platform, tenants, keys, env, listeners } = options;
        let runtime =
            LogicalRuntime::new(platform.clone(), tenants.clone(), keys, env.clone()).with_id_prefix(ID_PREFIX);
        let transfers = Transfers::new(Volumes::new(replica.clone(), platform.clone()), tasks.clone());
        let leader = Arc::new(Leader { replica, platform, tenants, env, transfers, controllers: OnceLock::new() });
        let runtime = Arc::new(runtime);
        VirtualProvider {
            logical: Local::new(runtime.clone()),
            runtime,
            hosts: Arc::new(Hosts::new(leader, tasks, listeners)),
        }
    }

    /// Starts reconciling the hosts. `controllers` are those that use this provider.
    pub fn start(&self, controllers: &Arc<Controllers>) {
        self.hosts.leader.controllers.get_or_init(|| Arc::downgrade(controllers));
        self.hosts.start(Arc::new(SnapshotDrains::new(self.hosts.clone())));
    }

    /// Returns the hosts as the controller of ClusterSnapshots uses them.
    pub fn snapshot_hosts(&self) -> Arc<dyn SnapshotHosts> {
        Arc::new(HostedSnapshots::new(self.hosts.clone()))
    }

    fn profile(&self, config: &HostConfig) -> Profile {
        let name = config.name_any();
        let logical = Config { name: name.clone(), provider: String::new(), settings: ConfigSettings::Local };
        let versions = self.logical.offers(&[logical]).profiles.into_iter().flat_map(|profile| profile.versions);
        let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
        let is_shareable = !conditions.any(|it| it.type_ == HostCondition::Shareable.as_str());
        let is_isolated = has_passed(config, HostCondition::NetworkIsolated) && is_shareable;
        let is_open = (config.spec.allow_unisolated || is_isolated) && !config.spec.serves_only_owner();
        let traits = [COMPUTE, VIRTUAL].into_iter().chain((!is_open).then_some(ADMINISTRATORS_ONLY));
        let mut features = Feature::traits(config);
        features.extend(config.spec.allows(Freedom::Mounts).then(|| MOUNTS_TRAIT.to_owned()));
        let traits = traits.chain(config.spec.traits.iter().chain(&features).map(String::as_str));
        Profile {
            provider_config_ref: Some(NameRef { name: name.clone() }),
            name,
            supported_versions: versions
                .map(|it| SupportedVersion { version: it.version, deprecated: it.deprecated })
                .collect(),
            supported_traits: traits.map(|name| SupportedTrait { trait_: Some(name.to_owned()), name: None }).collect(),
            max_clusters: if config.spec.is_cordoned() { Some(0) } else { config.spec.max_clusters },
            ..Profile::default()
        }
    }

    /// Returns the health of a cluster, given that of its control plane.
    fn with_host(&self, health: Health, context: &ClusterContext) -> Health {
        if matches!(health, Health::Healthy { .. })
            && self.hosts.config(&context.profile).is_some_and(|it| is_taken(&it))
        {
            let message = format!(
                "another instance of the platform holds host {}, or may hold it, so the state of the Pods is unknown; \
                 to replace that instance, an administrator can run `allot take-over`",
                context.profile
            );
            return Health::Unhealthy { reason: ClusterConditionReason::Taken, message };
        }
        if matches!(health, Health::Healthy { .. }) && self.hosts.is_starting(&context.profile) {
            let message = format!("host {} is starting, so no Pod runs yet", context.profile);
            return if self.is_provisioned(context) {
                Health::starting(message)
            } else {
                Health::Progressing { message }
            };
        }
        match (health, self.hosts.outage(&context.profile)) {
            (Health::Healthy { .. }, Some(message)) => {
                Health::Unhealthy { reason: ClusterConditionReason::Unreachable, message }
            }
            (health, _) => health,
        }
    }

    fn is_provisioned(&self, context: &ClusterContext) -> bool {
        let key = ObjectKey::new(&context.namespace, &context.name);
        self.hosts.leader.controllers().and_then(|it| it.cluster(&key)).is_some_and(|cluster| is_provisioned(&cluster))
    }

    fn is_asleep(&self, context: &ClusterContext) -> bool {
        let key = ObjectKey::new(&context.namespace, &context.name);
        let cluster = self.hosts.leader.controllers().and_then(|it| it.cluster(&key));
        cluster.is_some_and(|cluster| Record::of(&cluster).is_ok_and(|record| record.is_stopped()))
    }

    /// Returns whether the Cluster is a recent copy that has never been healthy. Later, webhooks are up to its users.
    fn is_new_copy(&self, context: &ClusterContext) -> bool {
        let controllers = self.hosts.leader.controllers.get().and_then(Weak::upgrade);
        let cluster = controllers.and_then(|it| it.cluster(&ObjectKey::new(&context.namespace, &context.name)));
        cluster
            .filter(|cluster| copied_snapshot(cluster).is_some() && !is_provisioned(cluster))
            .and_then(|cluster| cluster.creation_timestamp())
            .is_some_and(|created| webhook_pods::may_wait(created.0, self.hosts.leader.env.now()))
    }

    /// Takes the steps of a sleep or a move, and hands the cluster to the syncer of its host. If something blocks that, it
    /// returns the cluster's health.
    async fn hand_over(
        &self,
        context: &ClusterContext,
        cluster: VirtualCluster,
    ) -> Result<Option<Health>, ProviderError> {
        let hosts = &*self.hosts;
        let runtime = &*self.runtime;
        let stopped = || ProviderError::Unreachable("the controllers are not running".to_owned());
        let controllers = hosts.leader.controllers().ok_or_else(stopped)?;
        // The newer version of the Cluster causes another reconcile.
        let is_current = |it: &Arc<Cluster>| it.spec.cluster_provider_ref.profile == cluster.host;
        let Some(object) = controllers.cluster(&cluster.key).filter(is_current) else { return Ok(None) };
        let lifecycle = Lifecycle { hosts, runtime, controllers, context, cluster: &cluster, object };
        Box::pin(lifecycle.reconcile()).await
    }

    /// Returns whether the Cluster may end by a decision from before the platform's last restore or takeover.
    async fn is_deletion_in_doubt(&self, context: &ClusterContext) -> kube::Result<bool> {
        let leader = &self.hosts.leader;
        let key = ObjectKey::new(&context.namespace, &context.name);
        let instance = read_instance(&leader.platform).await?;
        let cluster = leader.controllers().and_then(|it| it.cluster(&key));
        Ok(cluster.is_some_and(|cluster| instance.doubts_deletion(&cluster.metadata, leader.env.now())))
    }

    /// Starts the deletion of a cluster's namespace. The host finishes it.
    async fn delete_namespace(&self, context: &ClusterContext) -> Result<(), Problem> {
        let Leader { replica, platform, .. } = &*self.hosts.leader;
        // Without a ProviderConfig, the namespace stays until the host is added again.
        let Some(connection) = replica.connections.get(platform, &context.profile).await? else { return Ok(()) };
        within_timeout(async { Ok(connection.hold().await) }).await.map_err(|error| Problem::of_request(&error))??;
        let cluster = VirtualCluster::new(&replica.platform, Tenant::logical(ID_PREFIX), context);
        let host = HostNamespace { api: &connection.api, cache: None, cluster: &cluster };
        let delete = async {
            match connection.api.get(Kind::Namespace, "", &cluster.namespace).await? {
                Some(namespace) if cluster.owns(&namespace) && !namespace.is_terminating() => {
                    host.shorten_grace_periods().await?;
                    host.delete(Kind::Namespace, &namespace).await
                }
                _ => Ok(()),
            }
        };
        within_timeout(delete).await.map_err(|error| Problem::of_request(&error))
    }
}

/// Returns whether a host has a profile. One that has worked before keeps it while it starts, so new requests wait.
fn takes_clusters(config: &HostConfig) -> bool {
    has_passed(config, if is_starting(config) { HostCondition::PlatformReachable } else { HostCondition::Ready })
}

#[async_impl]
impl Provider for VirtualProvider {
    fn package(&self) -> &'static str {
        PACKAGE
    }

    fn finalizer(&self) -> &'static str {
        FINALIZER
    }

    async fn readiness(&self) -> (Readiness, Option<Duration>) {
        (Readiness::Ready, self.hosts.configs("").is_none().then_some(LIST_POLL_INTERVAL))
    }

    fn offers(&self, _configs: &[Config]) -> Offers {
        Offers::default()
    }

    fn own_profiles(&self, provider: &str) -> Vec<Profile> {
        let configs = self.hosts.configs(provider).unwrap_or_default();
        configs.iter().filter(|config| takes_clusters(config)).map(|it| self.profile(it)).collect()
    }

    fn own_problems(&self, provider: &str) -> Option<Vec<String>> {
        // Users can read this message, so it leaves out the cause, which can describe the host.
        let problem = |config: &HostConfig| format!("host {} is not ready; see `allot get hosts`", config.name_any());
        Some(self.hosts.configs(provider)?.iter().filter(|it| !takes_clusters(it)).map(problem).collect())
    }

    async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let health = self.logical.ensure(context).await?;
        let replica = &self.hosts.leader.replica;
        if let Health::Healthy { .. } = health
            && let Some(tenant) =
                replica.directory.tenant(&ObjectKey::new(&context.namespace, &context.name), &context.uid)
        {
            let cluster = VirtualCluster::new(&replica.platform, tenant.clone(), context);
            if let Some(blocked) = self.hand_over(context, cluster).await? {
                return Ok(blocked);
            }
            // A write that needs a webhook wakes a copy that starts asleep.
            let awaits_webhooks = self.is_new_copy(context) && !self.is_asleep(context);
            if awaits_webhooks && self.hosts.outage(&context.profile).is_none() {
                let unready = webhook_pods::find_unready(&replica.sources, &tenant).await;
                if let Some(message) = unready.map_err(|error| ProviderError::Runtime(Box::new(error)))? {
                    return Ok(Health::Progressing { message });
                }
            }
        }
        Ok(self.with_host(health, context))
    }

    async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        Ok(self.with_host(self.logical.observe(context).await?, context))
    }

    /// Removes the control plane first, so that the syncer cannot create the namespace again.
    async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
        self.hosts.remove_cluster(&ObjectKey::new(&context.namespace, &context.name), |it| it.uid == context.uid);
        let removal = self.logical.remove(context).await?;
        // The syncer sweeps the namespace of a doubtful or forced deletion, and keeps its volumes for a while.
        if self.is_deletion_in_doubt(context).await? {
            return Ok(removal);
        }
        let Some(problem) = self.delete_namespace(context).await.err().filter(|_| !context.forced) else {
            return Ok(removal);
        };
        if problem.reason == HostReason::Taken {
            return Ok(Removal::Waiting { reason: ClusterConditionReason::Taken, message: problem.message });
        }
        let message = format!(
            "host {} is unavailable, so the cluster's Pods and volumes cannot be deleted yet; {}, or set the \
             annotation {FORCE_DELETE}=true to leave them until the host is back",
            context.profile,
            self.hosts.audience(&context.profile).can("check `allot get hosts`")
        );
        Ok(Removal::Waiting { reason: ClusterConditionReason::Unreachable, message })
    }

    async fn stop_orphans(&self, cluster: &ObjectKey, uid: Option<&str>) {
        let is_served = |it: &VirtualCluster| self.hosts.leader.tenants.is_served(it.tenant.as_str());
        self.hosts.remove_cluster(cluster, |it| uid.is_none() || !is_served(it));
    }

    fn keeps_prefixes(&self) -> bool {
        true
    }

    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
        self.logical.admin_access(context).await
    }
}
