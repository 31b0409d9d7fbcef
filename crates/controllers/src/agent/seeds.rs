//! The controller that connects to each managed Seed and reports its health.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::nodes::SourceKind;
use allotment_api::placement::Seed;
use allotment_api::reasons::ClusterConditionReason as Reason;
use allotment_api::requests::ObjectRef;
use allotment_core::agent::{Hosting, Record, SeedFault, Site, hosting_cluster, seed_status};
use allotment_core::bypass::bypass_message;
use allotment_core::instance::NotHolder;
use allotment_core::providers::ProbeResult;
use allotment_framework::{ConcurrencyKey, Next, ObjectKey, Operation, Reconcile, ReconcileError, redacted_error};
use allotment_machinery::backoff::exponential;
use allotment_macros::async_impl;
use kube::{Client, ResourceExt};

use super::cache::{AgentCache, State};
use super::host::{Host, HostContext, Needs};
use crate::admission_check::Trust;
use crate::area::Executor;
use crate::instance::{Fence, FenceError, RecordKind};
use crate::providers::{AdminAccess, KubeconfigSecret, ProviderRegistry, probe_cluster};
use crate::requests::cache::RequestsCache;

const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(20);
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Failed probes that a ready Seed tolerates after a restart, while its Cluster may still be starting.
const MAX_STARTUP_FAILURES: u32 = 7;

pub(super) struct SeedController {
    pub(super) cache: Arc<AgentCache>,
    pub(super) executor: Executor<State>,
    pub(super) requests: Arc<RequestsCache>,
    pub(super) providers: Arc<ProviderRegistry>,
    pub(super) context: Arc<HostContext>,
    pub(super) trust: Trust,
}

#[async_impl]
impl Reconcile for SeedController {
    fn name(&self) -> &'static str {
        "seed-health"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        Some(ConcurrencyKey::new(&key.name, &key.name))
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let seed = self.cache.read().seeds.get(key).cloned();
        let references = seed.as_deref().map(|seed| (seed, &seed.spec.cluster_ref, &seed.spec.secret_ref));
        let (seed, access) = match references {
            Some((seed, Some(cluster), _)) => (seed, self.connect_to_cluster(cluster).await),
            Some((seed, _, Some(secret))) => (seed, self.connect_with_secret(&key.name, secret).await?),
            _ => {
                self.cache.write().links.remove(&key.name);
                self.enqueue_shoots(&key.name);
                return Ok(Next::Change);
            }
        };
        let probe = async { self.probe(seed, access?).await }.await;
        let (failures, is_conclusive) = self.publish(seed, &probe);
        let updated = Seed { status: Some(seed_status(seed, &probe, self.context.env.now())), ..seed.clone() };
        if let Some(update) = Operation::update_status(seed, &updated)?.filter(|_| is_conclusive) {
            self.executor.write::<Seed>(key, &update).await?;
        }
        let retry = |retries| exponential(MIN_RETRY_INTERVAL, MAX_RETRY_INTERVAL, retries);
        Ok(Next::After(failures.checked_sub(1).map_or(PROBE_INTERVAL, retry)))
    }
}

impl SeedController {
    async fn connect_to_cluster(&self, reference: &ObjectRef) -> Result<AdminAccess, SeedFault> {
        self.requests.barrier.wait().await;
        let key = hosting_cluster(reference);
        let fault = |reason, cause| SeedFault { reason, message: format!("spec.clusterRef: Cluster {key} {cause}") };
        let cluster = self.requests.read().clusters.get(&key).cloned();
        let cluster = cluster.ok_or_else(|| fault(Reason::ConfigNotUsable, "does not exist; create it"))?;
        if self.providers.awaits_takeover(&self.requests, &cluster).await.unwrap_or(false) {
            return Err(SeedFault { reason: Reason::Taken, message: NotHolder::Restored.to_string() });
        }
        let access = self.providers.admin_access(&self.requests, &cluster).await;
        access.map_err(|_| fault(Reason::Unreachable, "is not available; see its conditions"))
    }

    async fn connect_with_secret(
        &self,
        seed: &str,
        reference: &ObjectRef,
    ) -> kube::Result<Result<AdminAccess, SeedFault>> {
        let secret = KubeconfigSecret { namespace: reference.namespace.as_deref(), name: &reference.name, key: None };
        let cached = self.cache.read().links.get(seed).and_then(|link| link.remote.clone());
        let remote = secret.connect(&self.context.platform, cached).await?;
        self.cache.write().links.entry(seed.to_owned()).or_default().remote = remote.clone().ok();
        let fault = |cause| SeedFault { reason: Reason::ConfigNotUsable, message: format!("spec.secretRef: {cause}") };
        Ok(remote.map(|remote| AdminAccess::foreign(remote.client, remote.endpoint)).map_err(fault))
    }

    /// Checks the cluster and prepares it for control planes. The result includes its version.
    async fn probe(&self, seed: &Seed, access: AdminAccess) -> Result<(Hosting, String), SeedFault> {
        // The administrators of the cluster could start local nodes.
        if !self.trust.admits("seeds", Some(seed)) {
            let message = bypass_message("spec.machines or the reference to the cluster");
            return Err(SeedFault { reason: Reason::ConfigNotUsable, message });
        }
        let info = match probe_cluster(&access.client, &access.endpoint.server).await {
            ProbeResult::Seen(info) => info,
            failed => {
                let (reason, message) = failed.failure().unwrap_or((Reason::Unreachable, "the probe failed"));
                return Err(SeedFault { reason, message: message.to_owned() });
            }
        };
        let selected = seed.spec.settings.as_ref().and_then(|settings| settings.control_plane_runtime);
        let runtime = selected.unwrap_or(self.context.options.default_runtime);
        let site = Site { seed: seed.name_any(), cluster: info.identity, runtime };
        let client = self.hold(seed, access.client).await?;
        let host = self.attach(&site, &client);
        let needs = self.needs(seed, &site);
        let runs_controllers = host.ensure(client, needs).await.map_err(|error| SeedFault {
            reason: Reason::Failed,
            message: format!("cannot install the control plane CRDs: {}", redacted_error(&error)),
        })?;
        Ok((Hosting { site, runs_controllers }, info.version))
    }

    /// Confirms that this instance holds the Seed's cluster, and returns a client that keeps checking it.
    async fn hold(&self, seed: &Seed, client: Client) -> Result<Client, SeedFault> {
        let key = seed.spec.cluster_ref.as_ref().map(hosting_cluster);
        let cluster = key.and_then(|key| self.requests.read().clusters.get(&key).cloned());
        // Each instance has its own copy of a logical cluster.
        if cluster.is_some_and(|cluster| !self.providers.is_remote(&self.requests, &cluster)) {
            return Ok(client);
        }
        let fence = Fence::new(&self.providers.instance, client, RecordKind::ClusterRole, Some(&seed.metadata));
        match fence.hold().await {
            Ok(()) => Ok(fence.client()),
            Err(FenceError::NotHolder(cause)) => {
                // This stops the controllers that run against the cluster.
                self.cache.write().links.entry(seed.name_any()).or_default().host = None;
                Err(SeedFault { reason: Reason::Taken, message: cause.to_string() })
            }
            Err(FenceError::Request(error)) => {
                let message = format!("cannot record the cluster's holder: {}", redacted_error(&error));
                Err(SeedFault { reason: Reason::Unreachable, message })
            }
        }
    }

    /// Links a Seed to the one host of its cluster.
    fn attach(&self, site: &Site, client: &Client) -> Arc<Host> {
        let mut state = self.cache.write();
        let known =
            state.links.values().filter_map(|link| link.host.as_ref()).find(|host| host.identity == site.cluster);
        let new = || Arc::new(Host::new(site.cluster.clone(), client.clone(), self.context.clone()));
        let host = known.cloned().unwrap_or_else(new);
        state.links.entry(site.seed.clone()).or_default().host = Some(host.clone());
        host
    }

    /// Returns what the Seed's machines and the cluster's new and existing control planes need.
    fn needs(&self, seed: &Seed, site: &Site) -> Needs {
        let state = self.cache.read();
        let existing = state.records.values().flat_map(Record::sites).filter(|other| other.cluster == site.cluster);
        let runtimes = existing.chain([site]).map(|site| site.runtime).collect();
        let source = seed.spec.machine_source();
        Needs { runtimes, nodes: source.is_some(), local_nodes: source == Some(SourceKind::Local) }
    }

    /// Passes a probe result to the Shoots. Returns the consecutive failures, and whether the result counts.
    fn publish(&self, seed: &Seed, probe: &Result<(Hosting, String), SeedFault>) -> (u32, bool) {
        let mut state = self.cache.write();
        let link = state.links.entry(seed.name_any()).or_default();
        link.failures = if probe.is_ok() { 0 } else { link.failures.saturating_add(1) };
        let failures = link.failures;
        if link.probe.is_none() && seed.is_ready() && (1..=MAX_STARTUP_FAILURES).contains(&failures) {
            return (failures, false);
        }
        let probe = probe.clone().map(|(hosting, _)| hosting).map_err(|fault| fault.message);
        let machines = seed.spec.machines();
        let has_new_machines = probe.is_ok() && std::mem::replace(&mut link.machines, machines.clone()) != machines;
        if link.probe.replace(probe.clone()) != Some(probe) || has_new_machines {
            drop(state);
            self.enqueue_shoots(&seed.name_any());
        }
        (failures, true)
    }

    fn enqueue_shoots(&self, seed: &str) {
        let state = self.cache.read();
        let keys = state.shoots.iter().map(|(key, _)| key).chain(state.records.keys());
        for key in keys.filter(|key| state.seeds_of(key).any(|name| name == seed)) {
            self.cache.queues.shoots.add(key.clone());
        }
    }
}
