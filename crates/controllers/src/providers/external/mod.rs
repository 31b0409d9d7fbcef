//! External providers: their identities, processes and heartbeats. `allotment_core::providers` defines their
//! permissions.
//!
//! # Flow
//! `ExternalProviders::serve` creates a provider's identity and starts its package through the [`Runner`]. The identity
//! can read the Secrets that its ProviderConfigs reference and that are labelled for it. `ExternalProviders::remove`
//! stops the process, revokes the permissions and deletes the Lease last, so the Lease marks an unfinished cleanup.

mod applied;
mod configs;
mod consents;
mod crd_webhook;
mod credentials;
mod deployment;
pub(crate) mod objects;
mod restart;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use allotment_api::names::{READ_BY, SYSTEM_NAMESPACE};
use allotment_api::reasons::EventReason;
use allotment_api::requests::{AccessBy, Cluster, ClusterProvider};
use allotment_core::providers::watchdog::Watchdog;
use allotment_core::providers::{ExternalIdentity, Heartbeat, PackageRef, Refusal, Removal, Run, external_group};
use allotment_framework::{Env, ObjectKey, ReconcileError, emit_warning, error_chain};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use async_trait::async_trait;
use kube::{Client, ResourceExt};
use tracing::debug;

use super::{AdminAccess, ProviderError};
use crate::area::Registry;
use crate::error::RunnerError;
use crate::requests::cache::RequestsCache;
use applied::AppliedObjects;
pub(crate) use applied::RECHECK_INTERVAL;
use configs::ConfigWatches;
use consents::{Consents, Readable};
use credentials::CredentialExchange;
pub use deployment::Deployments;

/// Maximum number of Secret names in one Event.
const MAX_SECRETS_PER_EVENT: usize = 8;

/// The package to run for a ClusterProvider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunSpec {
    /// The ClusterProvider's name.
    pub provider: String,
    /// The ClusterProvider's `spec.package`.
    pub package: String,
    /// The image pull Secrets in `allot-system`.
    pub pull_secrets: Vec<String>,
}

/// A callback that receives the name of a ClusterProvider whose process changed state.
pub type StateCallback = Arc<dyn Fn(&str) + Send + Sync>;

/// A launcher for external providers. All methods must be idempotent.
#[async_trait]
pub trait Runner: Debug + Send + Sync + 'static {
    /// Checks whether this runner can currently run `package`.
    ///
    /// # Errors
    /// Returns the cause and the fix if it cannot.
    fn admit(&self, package: PackageRef<'_>) -> Result<(), Refusal>;

    /// Sets the callback to invoke when a process starts, fails or exits.
    fn tell(&self, callback: StateCallback);

    /// Starts the provider if needed and returns its state.
    async fn ensure(&self, spec: &RunSpec) -> Result<Run, RunnerError>;

    /// Stops the provider. Its data is kept for a later start.
    async fn end(&self, provider: &str) -> Result<Removal, RunnerError>;

    /// Replaces the process of a hung provider. By default, this stops it, and a later [`Self::ensure`] starts it.
    async fn restart(&self, provider: &str) -> Result<(), RunnerError> {
        self.end(provider).await.map(drop)
    }

    /// Deletes the data of a stopped provider whose ClusterProvider was deleted.
    async fn forget(&self, provider: &str) -> Result<(), RunnerError>;
}

/// A runner that rejects every package.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoopRunner;

#[async_impl]
impl Runner for NoopRunner {
    fn admit(&self, package: PackageRef<'_>) -> Result<(), Refusal> {
        Err(match package {
            PackageRef::Image(image) => Refusal::needs_kubernetes(image),
            PackageRef::Executable(path) | PackageRef::BuiltIn(path) => Refusal::no_provider_dir(path),
        })
    }

    fn tell(&self, _callback: StateCallback) {}

    async fn ensure(&self, _spec: &RunSpec) -> Result<Run, RunnerError> {
        Ok(Run::Running)
    }

    async fn end(&self, _provider: &str) -> Result<Removal, RunnerError> {
        Ok(Removal::Gone)
    }

    async fn forget(&self, _provider: &str) -> Result<(), RunnerError> {
        Ok(())
    }
}

/// The manager of all external providers.
pub struct ExternalProviders {
    client: Client,
    cache: Arc<RequestsCache>,
    env: Env,
    runner: Arc<dyn Runner>,
    configs: ConfigWatches,
    consents: Consents,
    exchange: Arc<CredentialExchange>,
    applied: AppliedObjects,
    /// The denied Secrets that were last reported, by ClusterProvider.
    denied: Mutex<BTreeMap<String, BTreeSet<String>>>,
    watchdogs: Mutex<BTreeMap<String, Watchdog>>,
}

impl Debug for ExternalProviders {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("ExternalProviders").field("runner", &self.runner).finish_non_exhaustive()
    }
}

impl ExternalProviders {
    /// Creates a manager that starts providers through `runner`, and registers the credential exchange.
    pub(crate) fn new(
        registry: &mut Registry,
        cache: Arc<RequestsCache>,
        env: Env,
        runner: Arc<dyn Runner>,
    ) -> Arc<Self> {
        let tasks = registry.tasks.clone();
        let client = registry.client.clone();
        let queue = cache.queues.providers.clone();
        runner.tell(Arc::new(move |provider: &str| queue.add(ObjectKey::cluster_wide(provider))));
        let exchange = Arc::new(CredentialExchange::new(client.clone(), env.clone()));
        registry.task(exchange.clone().run());
        let configs = ConfigWatches::new(tasks.clone(), client.clone(), cache.queues.providers.clone());
        let consents = Consents::new(tasks.clone(), client.clone(), cache.queues.providers.clone());
        let (applied, denied, watchdogs) = Default::default();
        Arc::new(ExternalProviders {
            client,
            cache,
            env,
            runner,
            configs,
            consents,
            exchange,
            applied,
            denied,
            watchdogs,
        })
    }

    /// Checks that a package can run as an external provider, and returns its API group.
    pub(crate) fn admit(&self, provider: &str, package: &str, built_in: &[&str]) -> Result<String, Refusal> {
        let read = PackageRef::parse(package);
        let group = external_group(provider, read, built_in)?;
        self.runner.admit(read)?;
        Ok(group)
    }

    /// Returns the provider's heartbeat, read from its Lease.
    pub(crate) fn heartbeat(&self, provider: &str) -> Heartbeat {
        let lease = self.cache.read().lease_of(provider);
        Heartbeat::read(lease.as_ref().and_then(|lease| lease.spec.as_ref()), self.env.now())
    }

    /// Returns whether objects or a process may exist for the provider.
    pub(crate) fn has_resources(&self, provider: &str) -> bool {
        self.cache.read().lease_of(provider).is_some() || self.applied.contains(provider)
    }

    /// Ensures that the provider's identity exists and its package is running.
    pub(crate) async fn serve(&self, provider: &ClusterProvider, group: String) -> Result<Run, ReconcileError> {
        let name = provider.name_any();
        let has_lease = self.cache.read().lease_of(&name).is_some();
        let referenced = self.configs.referenced_secrets(&name, &group);
        let configs_synced = referenced.is_some();
        let Readable { allowed: secrets, denied, synced } =
            self.consents.authorize(&name, referenced.unwrap_or_default());
        let all_synced = configs_synced && synced;
        self.report_denied_secrets(provider, denied).await;
        let profiles = provider.status.iter().flat_map(|status| &status.profiles);
        let fulfils_access = profiles.into_iter().any(|profile| profile.access_by == Some(AccessBy::Provider));
        let mut desired = ExternalIdentity { provider: name.clone(), group, secrets, fulfils_access }.objects();
        if has_lease && !all_synced {
            // The provider may predate this process. Keep its access to Secrets until the watches have synced.
            desired.retain(|object| !(object["kind"] == "Role" && object["metadata"]["namespace"] == SYSTEM_NAMESPACE));
        }
        if !(has_lease && self.applied.is_current(&self.client, &name, &desired).await?) {
            for object in &desired {
                if object["kind"] == "ClusterRoleBinding" {
                    crd_webhook::wait_until_installed(&self.client).await?;
                }
                objects::apply(&self.client, object).await?;
            }
            self.applied.insert(&name, desired);
        }
        let pull_secrets = provider.spec.package_pull_secret.iter().map(|secret| secret.name.clone()).collect();
        let run_spec = RunSpec { provider: name, package: provider.spec.package.clone(), pull_secrets };
        let run = self.runner.ensure(&run_spec).await?;
        if matches!(run, Run::Failed { .. }) {
            // The identity may have been deleted, so reapply it in the next reconcile.
            self.applied.remove(&run_spec.provider);
        }
        self.restart_if_hung(provider, &run).await?;
        Ok(run)
    }

    /// Stops the provider's process but keeps its identity and data.
    pub(crate) async fn halt(&self, provider: &str) -> Result<Removal, ReconcileError> {
        Ok(self.runner.end(provider).await?)
    }

    /// Emits an Event when ProviderConfigs newly reference a Secret that the provider may not read.
    async fn report_denied_secrets(&self, provider: &ClusterProvider, denied: BTreeSet<String>) {
        let name = provider.name_any();
        let before = {
            let mut reported = self.denied.lock().ignore_poison();
            if denied.is_empty() { reported.remove(&name) } else { reported.insert(name.clone(), denied.clone()) }
        };
        let before = before.unwrap_or_default();
        let Some(secret) = denied.iter().find(|secret| !before.contains(*secret)) else { return };
        let all: Vec<&str> = denied.iter().map(String::as_str).take(MAX_SECRETS_PER_EVENT).collect();
        let text = format!(
            "ProviderConfigs reference Secrets in {SYSTEM_NAMESPACE} that are not shared with this provider: {}; \
             run kubectl label secret {secret} -n {SYSTEM_NAMESPACE} {READ_BY}={name} (each Secret can be shared \
             with one ClusterProvider)",
            all.join(", ")
        );
        let result = emit_warning(&self.client, &self.env, provider, EventReason::SecretNotShared, &text).await;
        if let Err(error) = result {
            debug!(error = %error_chain(&error), provider = name, "failed to emit the Event for unshared Secrets");
        }
    }

    /// Stops the provider and deletes its identity. Also deletes its data if the ClusterProvider is `deleted`.
    pub(crate) async fn remove(&self, provider: &str, deleted: bool) -> Result<Removal, ReconcileError> {
        if self.runner.end(provider).await? == Removal::Going {
            return Ok(Removal::Going);
        }
        if deleted {
            self.runner.forget(provider).await?;
        }
        self.configs.forget(provider);
        self.exchange.forget(provider);
        let identity = ExternalIdentity {
            provider: provider.to_owned(),
            group: String::new(),
            secrets: Default::default(),
            fulfils_access: false,
        };
        // The Lease is created first and deleted last. Permissions are revoked before the objects that they cover, so
        // the provider cannot add its finalizers back.
        let objects = identity.objects();
        let Some((lease, others)) = objects.split_first() else { return Ok(Removal::Gone) };
        let mut remaining = false;
        for object in others.iter().rev() {
            remaining |= !objects::force_delete(&self.client, object).await?;
        }
        if remaining || !objects::force_delete(&self.client, lease).await? {
            return Ok(Removal::Going);
        }
        self.applied.remove(provider);
        self.denied.lock().ignore_poison().remove(provider);
        self.watchdogs.lock().ignore_poison().remove(provider);
        Ok(Removal::Gone)
    }

    /// Requests admin access to a Cluster from its external provider.
    pub(crate) async fn admin_access(&self, cluster: &Cluster) -> Result<AdminAccess, ProviderError> {
        let provider = &cluster.spec.cluster_provider_ref.name;
        let alive = self.heartbeat(provider).is_alive();
        self.exchange.admin_access(provider, &cluster.uid().unwrap_or_default(), alive).await
    }
}
