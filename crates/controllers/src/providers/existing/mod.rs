//! The `existing` provider: a Cluster adopts the running cluster that its ProviderConfig points to. Deleting the
//! Cluster removes the platform's objects and leaves the cluster running.
//!
//! # Flow
//! [`Provider::look`] periodically reads each ProviderConfig's kubeconfig and probes its cluster. Other operations use
//! the last probe result, so an unresponsive cluster does not block them. Adoption records the cluster's identity and
//! then writes a claim to the cluster, before anything else is created there.
//!
//! # Guarantees
//! Admin access is granted only to the recorded cluster. Removal deletes the record last, so an interrupted removal
//! resumes. Every write passes a [`Fence`].

mod claim;

mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::reasons::{ClusterConditionReason, EventReason};
use allotment_api::requests::Cluster;
use allotment_core::providers::{
    Claim, ExistingObserved, ExistingPlan, ExistingRemoval, ExistingRemovalObserved, ProbeResult, decide_existing,
    decide_existing_removal,
};
use allotment_framework::{Env, emit_warning, error_chain};
use allotment_machinery::sync::IgnorePoison;
use allotment_machinery::text::join_truncated;
use allotment_macros::async_impl;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use tokio::time::timeout;

use super::connection::ClusterConnection;
use super::secret_ref::SecretKeyRef;
use super::{
    AdminAccess, ClusterContext, Config, ConfigSettings, EXISTING, Endpoint, Health, OfferedProfile, OfferedVersion,
    Offers, ProbeOutcome, Provider, ProviderError, Removal,
};
use crate::instance::{CurrentInstance, Fence, FenceError, RecordKind};
use crate::moved::cluster_id;
use claim::TenantObjects;
use record::{Record, Records};

/// Maximum steps per call. Adopting a cluster needs five.
const MAX_STEPS: usize = 8;
/// Minimum token lifetime that kube-apiserver accepts (`ValidateTokenRequest` in
/// k8s.io/kubernetes/pkg/apis/authentication/validation).
const MIN_TOKEN_LIFETIME_SECS: i64 = 600;
/// Timeout for one attempt to remove the platform's objects.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum names per list in an Event, whose message is limited to 1024 bytes.
const MAX_NAMES_PER_EVENT: usize = 5;

/// The provider `builtin:existing`.
pub struct Existing {
    platform: Client,
    secrets: Api<Secret>,
    records: Records,
    env: Env,
    instance: CurrentInstance,
    /// Connections by ProviderConfig name.
    connections: Mutex<BTreeMap<String, Arc<ClusterConnection>>>,
}

impl std::fmt::Debug for Existing {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Existing").field("connections", &self.connections).finish_non_exhaustive()
    }
}

impl Existing {
    /// Creates a provider that reads kubeconfigs and stores records through `platform`.
    pub fn new(platform: Client, env: Env) -> Self {
        let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
        let records = Records::new(secrets.clone());
        Existing {
            platform,
            secrets,
            records,
            env,
            instance: CurrentInstance::default(),
            connections: Mutex::default(),
        }
    }

    /// Limits the provider to the clusters that `instance` holds.
    #[must_use]
    pub fn with_instance(self, instance: CurrentInstance) -> Self {
        Existing { instance, ..self }
    }

    /// Returns the last probe result, and the cluster that it describes.
    fn view(&self, connection: &ClusterConnection) -> (ProbeResult, Option<(Fence, Endpoint)>) {
        let (probe, remote) = connection.view();
        // The registry does not call a provider for a Cluster that awaits a takeover.
        let fence = |client| Fence::new(&self.instance, client, RecordKind::ClusterRole, None);
        (probe, remote.map(|(client, endpoint)| (fence(client), endpoint)))
    }

    fn connection(&self, config: &str) -> Arc<ClusterConnection> {
        let mut connections = self.connections.lock().ignore_poison();
        connections.entry(config.to_owned()).or_default().clone()
    }

    /// Returns a Cluster's connection and kubeconfig reference. Probes the cluster if its ProviderConfig was deleted,
    /// because there are no periodic probes then.
    async fn connect(
        &self,
        context: &ClusterContext,
        record: Option<&Record>,
    ) -> Result<(Arc<ClusterConnection>, Option<SecretKeyRef>), ProviderError> {
        let connection = self.connection(&context.profile);
        match context.config.as_ref().map(|config| &config.settings) {
            Some(ConfigSettings::Existing(spec)) => {
                let secret_ref = SecretKeyRef::of(&spec.kubeconfig_ref).ok();
                // Probe first after a restart, so that a healthy Cluster is not briefly reported as unhealthy.
                if let Some(secret_ref) =
                    secret_ref.as_ref().filter(|_| connection.last_probe() == ProbeResult::NotLooked)
                {
                    connection.probe(&self.secrets, secret_ref).await?;
                }
                Ok((connection, secret_ref))
            }
            _ => {
                let secret_ref = record.map(|record| record.secret_ref.clone());
                match &secret_ref {
                    Some(secret_ref) => {
                        connection.probe(&self.secrets, secret_ref).await?;
                    }
                    None => {
                        let message = format!(
                            "ProviderConfig {:?} of ClusterProvider {:?} does not exist; recreate it",
                            context.profile, context.provider
                        );
                        connection.not_usable(message);
                    }
                }
                Ok((connection, secret_ref))
            }
        }
    }

    /// Confirms with a live read that the Cluster exists and is not terminating.
    async fn is_active(&self, context: &ClusterContext) -> Result<bool, ProviderError> {
        let live = self.cluster(context).await?;
        Ok(live.is_some_and(|cluster| cluster.metadata.deletion_timestamp.is_none()))
    }

    /// Reads the Cluster from the API server, bypassing the cache.
    async fn cluster(&self, context: &ClusterContext) -> Result<Option<Cluster>, ProviderError> {
        let live = Api::<Cluster>::namespaced(self.platform.clone(), &context.namespace).get_opt(&context.name).await?;
        Ok(live.filter(|cluster| cluster_id(cluster) == context.uid))
    }

    /// Emits an Event that lists the tenant objects of a released cluster.
    async fn report_tenant_objects(
        &self,
        context: &ClusterContext,
        objects: &TenantObjects,
    ) -> Result<(), ProviderError> {
        let TenantObjects { bindings, namespaces } = objects;
        if bindings.is_empty() && namespaces.is_empty() {
            return Ok(());
        }
        if let Some(cluster) = self.cluster(context).await? {
            let message = format!(
                "the cluster was released and name prefixes are no longer enforced, so the tenants' \
                 ClusterRoleBindings were deleted ({}); their namespaces were kept ({}): delete those that are \
                 no longer needed",
                summarize(bindings),
                summarize(namespaces)
            );
            emit_warning(&self.platform, &self.env, &cluster, EventReason::LeftBehind, &message).await?;
        }
        Ok(())
    }

    /// Emits an Event for objects left in an unreachable cluster.
    async fn report_leftovers(&self, context: &ClusterContext, cause: &str) -> Result<(), ProviderError> {
        if let Some(cluster) = self.cluster(context).await? {
            let message = format!(
                "deleted by force: the platform's objects (namespace allot-access, ClusterRole allot-cluster, objects \
                 labelled cluster.openmcp.cloud/access-request) remain in the cluster: {cause}"
            );
            emit_warning(&self.platform, &self.env, &cluster, EventReason::LeftBehind, &message).await?;
        }
        Ok(())
    }
}

/// Formats the first few names and the number of remaining ones.
fn summarize(names: &BTreeSet<String>) -> String {
    if names.is_empty() { "none".to_owned() } else { join_truncated(names, MAX_NAMES_PER_EVENT) }
}

#[async_impl]
impl Provider for Existing {
    fn package(&self) -> &'static str {
        EXISTING
    }

    fn finalizer(&self) -> &'static str {
        "existing.cluster.openmcp.cloud/cluster"
    }

    fn is_remote(&self) -> bool {
        true
    }

    fn offers(&self, configs: &[Config]) -> Offers {
        let mut offers = Offers::default();
        for config in configs {
            let ConfigSettings::Existing(spec) = &config.settings else { continue };
            let probe = self.connection(&config.name).last_probe();
            let versions = match &probe {
                ProbeResult::NotLooked => {
                    offers.settled = false;
                    Vec::new()
                }
                ProbeResult::Seen(seen) => vec![OfferedVersion { version: seen.version.clone(), deprecated: false }],
                // Publish the profile for any existing Cluster, but without versions so that no new one uses it.
                ProbeResult::NotUsable { .. } | ProbeResult::Unreachable { .. } | ProbeResult::Refused { .. } => {
                    Vec::new()
                }
            };
            if let Some((_, message)) = probe.failure() {
                offers.unusable.push(format!("ProviderConfig {}: {message}", config.name));
            }
            offers.profiles.push(OfferedProfile {
                name: config.name.clone(),
                config: config.name.clone(),
                versions,
                traits: probe.traits(&spec.traits),
                max_clusters: Some(1),
                oidc: spec.oidc.clone(),
            });
        }
        offers
    }

    async fn look(&self, config: &Config) -> Result<ProbeOutcome, ProviderError> {
        let ConfigSettings::Existing(spec) = &config.settings else { return Ok(ProbeOutcome::default()) };
        let connection = self.connection(&config.name);
        match SecretKeyRef::of(&spec.kubeconfig_ref) {
            // A Cluster reconcile may have probed in between, so compare with the last reported result.
            Ok(secret_ref) => {
                let outcome = connection.probe(&self.secrets, &secret_ref).await?;
                Ok(ProbeOutcome { changed: connection.take_changed(), ..outcome })
            }
            // Only a change to the ProviderConfig can fix this, and that triggers a new probe.
            Err(message) => {
                connection.not_usable(message);
                Ok(ProbeOutcome { changed: connection.take_changed(), again: None })
            }
        }
    }

    fn forget(&self, config: &str) {
        self.connections.lock().ignore_poison().remove(config);
    }

    async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let mut record = self.records.read(context).await?;
        let (connection, secret_ref) = self.connect(context, record.as_ref()).await?;
        let (probe, remote) = self.view(&connection);
        let mut claim = Claim::NotRead;
        for _ in 0..MAX_STEPS {
            let taken = record.as_ref().map(|record| record.identity.as_str());
            let observed =
                ExistingObserved { asked: &context.version, going: context.going, sight: &probe, taken, claim: &claim };
            let plan = decide_existing(&observed);
            let (Some((fence, _)), Some(secret_ref)) = (&remote, &secret_ref) else {
                return Ok(match plan {
                    ExistingPlan::Say(health) => health,
                    _ => Health::Progressing { message: "the cluster is being probed".to_owned() },
                });
            };
            if matches!(plan, ExistingPlan::Claim | ExistingPlan::Say(Health::Healthy { .. })) {
                match fence.hold().await {
                    Ok(()) => {}
                    Err(FenceError::Request(error)) => return Ok(unreachable(&error)),
                    Err(FenceError::NotHolder(cause)) => {
                        let message = cause.to_string();
                        return Ok(Health::Unhealthy { reason: ClusterConditionReason::Taken, message });
                    }
                }
            }
            let client = &fence.client();
            match plan {
                ExistingPlan::Say(health) => {
                    let moved = record.as_ref().filter(|record| record.secret_ref != *secret_ref);
                    if let (Some(record), Health::Healthy { .. }) = (moved, &health) {
                        self.records
                            .write(context, &Record { secret_ref: secret_ref.clone(), ..record.clone() })
                            .await?;
                    }
                    return Ok(health);
                }
                // An incomplete claim counts as free, so that it is written again.
                ExistingPlan::ReadClaim => match claim::read_claim(client, context, 2).await {
                    Ok(read) => claim = read,
                    Err(error) => return Ok(unreachable(&error)),
                },
                ExistingPlan::Take { identity } => {
                    match claim::check_identities(client, context, self.cluster(context).await?.as_ref()).await {
                        Ok(None) => {}
                        Ok(Some(message)) => {
                            return Ok(Health::Unhealthy { reason: ClusterConditionReason::Taken, message });
                        }
                        Err(error) => return Ok(unreachable(&error)),
                    }
                    let adopted = Record { identity, secret_ref: secret_ref.clone() };
                    self.records.write(context, &adopted).await?;
                    // A stale cache can show a deleted Cluster. Check after writing the record, because any later
                    // deletion will find the record.
                    if !self.is_active(context).await? {
                        self.records.delete(context).await?;
                        let message = "the Cluster was deleted before the existing cluster was adopted".to_owned();
                        return Ok(Health::Progressing { message });
                    }
                    record = Some(adopted);
                }
                ExistingPlan::Claim => match claim::write_claim(client, context).await {
                    Ok(()) => claim = Claim::NotRead,
                    Err(error) => return Ok(unreachable(&error)),
                },
            }
        }
        Ok(Health::Progressing { message: "the cluster is being adopted".to_owned() })
    }

    async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let record = self.records.read(context).await?;
        let (connection, _) = self.connect(context, record.as_ref()).await?;
        let (probe, client) = connection.view();
        let taken = record.as_ref().map(|record| record.identity.as_str());
        let claim = match (&probe, client) {
            (ProbeResult::Seen(_), Some((client, _))) => match claim::read_claim(&client, context, 1).await {
                Ok(claim) => claim,
                Err(error) => return Ok(unreachable(&error)),
            },
            _ => Claim::NotRead,
        };
        let observed =
            ExistingObserved { asked: &context.version, going: context.going, sight: &probe, taken, claim: &claim };
        match decide_existing(&observed) {
            ExistingPlan::Say(health) => Ok(health),
            ExistingPlan::ReadClaim | ExistingPlan::Take { .. } | ExistingPlan::Claim => {
                Ok(Health::Progressing { message: "the cluster has not been adopted yet".to_owned() })
            }
        }
    }

    async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
        let Some(record) = self.records.read(context).await? else { return Ok(Removal::Gone) };
        let (connection, _) = self.connect(context, Some(&record)).await?;
        let (probe, remote) = self.view(&connection);
        let mut failed = None;
        loop {
            let leaving = ExistingRemovalObserved {
                sight: &probe,
                taken: &record.identity,
                failed: failed.as_deref(),
                forced: context.forced,
            };
            match decide_existing_removal(&leaving) {
                ExistingRemoval::Wait => return Ok(Removal::Going),
                ExistingRemoval::TakeOut => {
                    let Some((fence, _)) = &remote else { return Ok(Removal::Going) };
                    let object = self.cluster(context).await?;
                    let release = async {
                        let removed = claim::release(&fence.client(), context, object.as_ref()).await?;
                        fence.release().await.map(|()| removed)
                    };
                    match timeout(REMOVAL_TIMEOUT, release).await {
                        Ok(Ok(tenant_objects)) => {
                            self.report_tenant_objects(context, &tenant_objects).await?;
                            self.records.delete(context).await?;
                            return Ok(Removal::Gone);
                        }
                        Ok(Err(error)) => failed = Some(error_chain(&error)),
                        // Removing many objects can take several attempts.
                        Err(_) if !context.forced => return Ok(Removal::Going),
                        Err(_) => failed = Some(format!("timed out after {} s", REMOVAL_TIMEOUT.as_secs())),
                    }
                }
                ExistingRemoval::LeaveBehind { why } => {
                    self.report_leftovers(context, &why).await?;
                    self.records.delete(context).await?;
                    return Ok(Removal::Gone);
                }
                ExistingRemoval::Say { reason, message } => return Ok(Removal::Waiting { reason, message }),
            }
        }
    }

    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
        let absent = || ProviderError::Absent { namespace: context.namespace.clone(), name: context.name.clone() };
        let record = self.records.read(context).await?.ok_or_else(absent)?;
        let (connection, _) = self.connect(context, Some(&record)).await?;
        let (probe, remote) = self.view(&connection);
        let ProbeResult::Seen(seen) = &probe else {
            let (_, message) = probe.failure().unwrap_or((ClusterConditionReason::NotHealthy, ""));
            return Err(ProviderError::Unreachable(message.to_owned()));
        };
        if seen.identity != record.identity {
            let message = "the ProviderConfig now points to a different cluster than the adopted one".to_owned();
            return Err(ProviderError::Unreachable(message));
        }
        let (fence, endpoint) = remote.ok_or_else(absent)?;
        Ok(AdminAccess { client: fence.client(), endpoint, shortest_token_secs: MIN_TOKEN_LIFETIME_SECS })
    }
}

/// Returns the health of a cluster that passed its last probe but failed a request.
fn unreachable(error: &kube::Error) -> Health {
    Health::Unhealthy { reason: ClusterConditionReason::Unreachable, message: error_chain(error) }
}
