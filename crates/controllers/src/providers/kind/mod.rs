//! The `kind` provider: each Cluster runs in containers on this machine, created by the `kind` command.
//!
//! # Flow
//! The provider records a cluster, creates it in a background job and adds its kubeconfig to the record. From then on
//! it probes the cluster like an existing one. Removal deletes the cluster, verifies that, and deletes the record.
//!
//! # Guarantees
//! A recorded cluster without a kubeconfig is created from scratch, after deleting anything that a crash left behind.
//! The user's own kubeconfig is never modified. The number of concurrent commands is limited.
//!
//! # Caveats
//! Clusters are local to this machine. After a failover to another machine, the records exist but the clusters do not.

mod command;
mod jobs;
mod nodes;
mod programs;
mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::reasons::{ClusterConditionReason, EventReason, ProviderReason};
use allotment_api::requests::{Cluster, KindVersion, SupportedVersion};
use allotment_core::providers::{
    Job, KindObserved, KindPlan, KindRemoval, ProbeResult, decide_kind, decide_kind_removal, kind_image, kind_traits,
    kind_versions, max_kind_clusters,
};
use allotment_core::requests::{SupportedVersions, Version};
use allotment_framework::{Env, emit_warning, error_chain};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::connection::ClusterConnection;
use super::{
    AdminAccess, ClusterContext, Config, ConfigSettings, Health, KIND, OfferedProfile, OfferedVersion, Offers,
    ProbeOutcome, Provider, ProviderError, Readiness, Removal,
};
use crate::instance::{CurrentInstance, Fence, FenceError};
use crate::moved::cluster_id;
use command::{Command, CommandError};
use jobs::Jobs;
use nodes::{Nodes, observe_nodes};
pub use programs::{MAX_OUTPUT_BYTES, NoPrograms, ProgramError, ProgramOutput, Programs};
use record::{Record, Records, kubeconfig_ref};

/// Maximum concurrent create and delete commands. Each uses most of a machine's resources.
const MAX_CONCURRENT_COMMANDS: usize = 2;
/// How long the result of a readiness check is cached.
const READY_TTL: Duration = Duration::from_secs(30);
const NOT_READY_TTL: Duration = Duration::from_secs(5);
/// Interval between probes of a ProviderConfig's clusters.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum steps per call. A new cluster needs three.
const MAX_STEPS: usize = 6;
/// Marks a job that creates a cluster.
const CREATES: bool = true;
/// Minimum token lifetime that kube-apiserver accepts.
const MIN_TOKEN_LIFETIME_SECS: i64 = 600;

/// The provider `builtin:kind`.
pub struct Kind {
    platform: Client,
    secrets: Api<Secret>,
    records: Records,
    env: Env,
    instance: CurrentInstance,
    command: Command,
    permits: Arc<Semaphore>,
    jobs: Mutex<Jobs>,
    clusters: Mutex<BTreeMap<String, TrackedCluster>>,
    tool: tokio::sync::Mutex<Tool>,
    /// The last output of `kind get clusters`.
    listed: Mutex<Option<BTreeSet<String>>>,
}

/// A cluster that this process manages.
#[derive(Debug)]
struct TrackedCluster {
    config: String,
    connection: Arc<ClusterConnection>,
    /// The last check of the nodes, once the API server has responded.
    node_check: Option<NodeCheck>,
    /// The state at the last probe of its ProviderConfig.
    reported: Option<ReportedState>,
}

#[derive(Clone, Debug)]
struct NodeCheck {
    /// The number of workers that the cluster should have.
    workers: i32,
    nodes: Nodes,
}

/// The inputs of a Cluster's health. A change of them causes a reconcile.
#[derive(Debug, PartialEq)]
struct ReportedState {
    probe: ProbeResult,
    job: Job,
    nodes: Option<Nodes>,
}

/// The settings of a cluster that has yet to be created.
struct DesiredCluster {
    version: KindVersion,
    workers: i32,
}

/// The cached readiness of the `kind` command.
#[derive(Debug)]
struct Tool {
    readiness: Readiness,
    due: Option<Instant>,
}

impl std::fmt::Debug for Kind {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Kind").field("command", &self.command).finish_non_exhaustive()
    }
}

impl Kind {
    /// Creates a provider that stores its records through `platform` and runs commands through `programs`.
    pub fn new(platform: Client, env: Env, programs: Arc<dyn Programs>) -> Self {
        let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
        let records = Records::new(secrets.clone());
        Kind {
            platform,
            secrets,
            records,
            env,
            instance: CurrentInstance::default(),
            command: Command::new(programs),
            permits: Arc::new(Semaphore::new(MAX_CONCURRENT_COMMANDS)),
            jobs: Mutex::default(),
            clusters: Mutex::default(),
            tool: tokio::sync::Mutex::new(Tool { readiness: Readiness::Ready, due: None }),
            listed: Mutex::default(),
        }
    }

    /// Limits the provider to the clusters that no other instance has taken over.
    #[must_use]
    pub fn with_instance(self, instance: CurrentInstance) -> Self {
        Kind { instance, ..self }
    }

    /// Fails if another instance has taken a cluster over, and records a takeover by this one.
    ///
    /// A cluster that does not respond counts as held, because a broken one must remain deletable.
    async fn hold(&self, context: &ClusterContext) -> Result<(), FenceError> {
        let connection = self.connection(context);
        connection.probe(&self.secrets, &kubeconfig_ref(&context.uid)).await?;
        let (ProbeResult::Seen(_), Some((client, _))) = connection.view() else { return Ok(()) };
        Fence::of_own_cluster(&self.instance, client).hold().await
    }

    fn jobs(&self) -> MutexGuard<'_, Jobs> {
        self.jobs.lock().ignore_poison()
    }

    fn clusters(&self) -> MutexGuard<'_, BTreeMap<String, TrackedCluster>> {
        self.clusters.lock().ignore_poison()
    }

    fn connection(&self, context: &ClusterContext) -> Arc<ClusterConnection> {
        let mut clusters = self.clusters();
        let tracked = clusters.entry(context.uid.clone()).or_insert_with(|| TrackedCluster {
            config: context.profile.clone(),
            connection: Arc::default(),
            node_check: None,
            reported: None,
        });
        tracked.connection.clone()
    }

    fn last_node_check(&self, uid: &str) -> Option<NodeCheck> {
        self.clusters().get(uid)?.node_check.clone()
    }

    async fn check_nodes(&self, uid: &str, connection: &ClusterConnection, workers: i32) -> Nodes {
        let nodes = observe_nodes(connection, workers).await;
        if let Some(tracked) = self.clusters().get_mut(uid) {
            tracked.node_check = Some(NodeCheck { workers, nodes: nodes.clone() });
        }
        nodes
    }

    fn is_listed(&self, name: &str) -> Option<bool> {
        let listed = self.listed.lock().ignore_poison();
        listed.as_ref().map(|names| names.contains(name))
    }

    /// Starts a job that waits for a permit and creates the cluster.
    fn start_create(&self, context: &ClusterContext, record: &Record) {
        let command = self.command.clone();
        let records = self.records.clone();
        let permits = self.permits.clone();
        let context = context.clone();
        let record = record.clone();
        let uid = context.uid.clone();
        self.jobs().start(&uid, CREATES, async move {
            let Ok(_permit) = permits.acquire_owned().await else {
                return Err("the provider is shutting down".to_owned());
            };
            let kubeconfig = command.create(&record).await.map_err(|error| error.to_string())?;
            records.store_kubeconfig(&context, &kubeconfig).await.map_err(|error| error_chain(&error))
        });
    }

    /// Starts a job that waits for a permit and deletes the cluster and its record.
    fn start_delete(&self, context: &ClusterContext, record: &Record) {
        let command = self.command.clone();
        let records = self.records.clone();
        let permits = self.permits.clone();
        let context = context.clone();
        let name = record.name.clone();
        let uid = context.uid.clone();
        self.jobs().start(&uid, !CREATES, async move {
            let Ok(_permit) = permits.acquire_owned().await else {
                return Err("the provider is shutting down".to_owned());
            };
            command.delete(&name).await.map_err(|error| error.to_string())?;
            records.delete(&context).await.map_err(|error| error_chain(&error))
        });
    }

    /// Reads the Cluster from the API server, bypassing the cache.
    async fn cluster(&self, context: &ClusterContext) -> Result<Option<Cluster>, ProviderError> {
        let live = Api::<Cluster>::namespaced(self.platform.clone(), &context.namespace).get_opt(&context.name).await?;
        Ok(live.filter(|cluster| cluster_id(cluster) == context.uid))
    }

    /// Returns the health of a cluster. If `may_act` is set, also takes the next steps to create it.
    async fn health(&self, context: &ClusterContext, may_act: bool) -> Result<Health, ProviderError> {
        let mut record = self.records.read(context).await?;
        let connection = self.connection(context);
        let desired = desired(context);
        for _ in 0..MAX_STEPS {
            // Without a ProviderConfig, there are no periodic probes.
            let needs_probe = context.config.is_none() || connection.last_probe() == ProbeResult::NotLooked;
            if record.as_ref().is_some_and(|record| record.is_created) && needs_probe {
                connection.probe(&self.secrets, &kubeconfig_ref(&context.uid)).await?;
            }
            let job = self.jobs().status(&context.uid);
            let probe = connection.last_probe();
            let listed = record.as_ref().and_then(|record| self.is_listed(&record.name));
            let plan = decide_kind(&KindObserved {
                going: context.going,
                not_offered: desired.as_ref().err().map(String::as_str),
                recorded: record.as_ref().map(|record| record.is_created),
                job: &job,
                sight: &probe,
                listed,
            });
            match (plan, &desired, &record) {
                (KindPlan::Say(health @ Health::Healthy { .. }), _, Some(record)) => {
                    if may_act && let Err(FenceError::NotHolder(cause)) = self.hold(context).await {
                        return Ok(Health::Unhealthy {
                            reason: ClusterConditionReason::Taken,
                            message: cause.to_string(),
                        });
                    }
                    let nodes = match self.last_node_check(&context.uid) {
                        Some(check) if !needs_probe => check.nodes,
                        _ => self.check_nodes(&context.uid, &connection, record.workers).await,
                    };
                    return Ok(match nodes {
                        Nodes::Ready => health,
                        Nodes::NotReady(message) => Health::Progressing { message },
                    });
                }
                (KindPlan::Say(health), ..) => return Ok(health),
                _ if !may_act => break,
                (KindPlan::Record, Ok(desired), _) => {
                    let created = self.records.create(context, &kind_image(&desired.version), desired.workers).await?;
                    // A stale cache can show a Cluster that has already been deleted.
                    let live = self.cluster(context).await?;
                    if live.is_none_or(|cluster| cluster.metadata.deletion_timestamp.is_some()) {
                        self.records.delete(context).await?;
                        break;
                    }
                    record = Some(created);
                }
                (KindPlan::Make, _, Some(record)) => self.start_create(context, record),
                (KindPlan::Record | KindPlan::Make, ..) => break,
            }
        }
        Ok(Health::Progressing { message: "the cluster has not been created yet".to_owned() })
    }

    /// Emits an Event for a cluster that a forced deletion left behind.
    async fn report_leftovers(&self, context: &ClusterContext, name: &str, cause: &str) -> Result<(), ProviderError> {
        if let Some(cluster) = self.cluster(context).await? {
            let message = format!(
                "deleted by force: kind cluster {name} may be left on the machine (run `kind delete cluster \
                 --name {name}`): {cause}"
            );
            emit_warning(&self.platform, &self.env, &cluster, EventReason::LeftBehind, &message).await?;
        }
        Ok(())
    }
}

/// Returns the settings for a Cluster, or a message that explains why it cannot be created.
fn desired(context: &ClusterContext) -> Result<DesiredCluster, String> {
    let Some(ConfigSettings::Kind(spec)) = context.config.as_ref().map(|config| &config.settings) else {
        let ClusterContext { profile, provider, .. } = context;
        return Err(format!("ProviderConfig {profile:?} of ClusterProvider {provider:?} does not exist; recreate it"));
    };
    let (versions, _) = kind_versions(spec);
    let supported: Vec<_> = versions
        .iter()
        .map(|offer| SupportedVersion { version: offer.version.clone(), deprecated: offer.deprecated })
        .collect();
    let not_offered = || {
        format!(
            "spec.kubernetes.version: {:?} is not offered, or is deprecated and must be given in full; see the \
             ClusterProvider's status for the supported versions",
            context.version
        )
    };
    let requested = match context.version.as_str() {
        "" => None,
        text => Some(Version::parse(text).ok_or_else(not_offered)?),
    };
    let chosen = SupportedVersions::of(&supported).choose(requested.as_ref()).map_err(|_| not_offered())?;
    let version = versions.into_iter().find(|offer| offer.version == chosen.text).ok_or_else(not_offered)?;
    Ok(DesiredCluster { version, workers: spec.workers.unwrap_or(0) })
}

#[async_impl]
impl Provider for Kind {
    fn package(&self) -> &'static str {
        KIND
    }

    fn finalizer(&self) -> &'static str {
        "kind.cluster.openmcp.cloud/cluster"
    }

    fn is_remote(&self) -> bool {
        true
    }

    async fn readiness(&self) -> (Readiness, Option<Duration>) {
        let mut tool = self.tool.lock().await;
        let remaining = tool.due.map_or(Duration::ZERO, |due| due.saturating_duration_since(Instant::now()));
        if !remaining.is_zero() {
            return (tool.readiness.clone(), Some(remaining));
        }
        let result = self.command.list().await;
        tool.readiness = readiness_from(&result);
        let ttl = if tool.readiness == Readiness::Ready { READY_TTL } else { NOT_READY_TTL };
        tool.due = Some(Instant::now() + ttl);
        *self.listed.lock().ignore_poison() = result.ok();
        (tool.readiness.clone(), Some(ttl))
    }

    fn offers(&self, configs: &[Config]) -> Offers {
        let mut offers = Offers::default();
        for config in configs {
            let ConfigSettings::Kind(spec) = &config.settings else { continue };
            let (versions, trouble) = kind_versions(spec);
            offers.unusable.extend(trouble.map(|trouble| format!("ProviderConfig {}: {trouble}", config.name)));
            let versions = versions
                .into_iter()
                .map(|KindVersion { version, deprecated, .. }| OfferedVersion { version, deprecated });
            offers.profiles.push(OfferedProfile {
                name: config.name.clone(),
                config: config.name.clone(),
                versions: versions.collect(),
                traits: kind_traits(spec),
                max_clusters: Some(max_kind_clusters(spec)),
                oidc: None,
            });
        }
        offers
    }

    async fn look(&self, config: &Config) -> Result<ProbeOutcome, ProviderError> {
        let matching: Vec<(String, Arc<ClusterConnection>)> = {
            let clusters = self.clusters();
            let matching = clusters.iter().filter(|(_, tracked)| tracked.config == config.name);
            matching.map(|(uid, tracked)| (uid.clone(), tracked.connection.clone())).collect()
        };
        let probes = matching.iter().map(|(uid, connection)| async move {
            // A cluster that is still being created has no kubeconfig to probe with.
            if connection.last_probe() != ProbeResult::NotLooked {
                connection.probe(&self.secrets, &kubeconfig_ref(uid)).await?;
            }
            if let Some(check) = self.last_node_check(uid) {
                self.check_nodes(uid, connection, check.workers).await;
            }
            Ok::<_, kube::Error>(())
        });
        futures::future::try_join_all(probes).await?;
        let mut changed = false;
        for (uid, connection) in matching {
            let nodes = self.last_node_check(&uid).map(|check| check.nodes);
            let probe = connection.last_probe();
            let job = self.jobs().status(&uid);
            let now = Some(ReportedState { probe, job, nodes });
            if let Some(tracked) = self.clusters().get_mut(&uid)
                && tracked.reported != now
            {
                tracked.reported = now;
                changed = true;
            }
        }
        Ok(ProbeOutcome { changed, again: Some(PROBE_INTERVAL) })
    }

    async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        self.health(context, true).await
    }

    async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        self.health(context, false).await
    }

    async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
        let Some(record) = self.records.read(context).await? else {
            self.clusters().remove(&context.uid);
            self.jobs().forget(&context.uid);
            return Ok(Removal::Gone);
        };
        let job = self.jobs().status(&context.uid);
        let removal = decide_kind_removal(&job, context.forced);
        if matches!(removal, KindRemoval::Delete) && record.is_created {
            match self.hold(context).await {
                // The cluster now belongs to another instance, so a forced deletion removes only the record.
                Err(FenceError::NotHolder(_)) if context.forced => {
                    self.records.delete(context).await?;
                    return Ok(Removal::Going);
                }
                Err(FenceError::NotHolder(cause)) => {
                    return Ok(Removal::Waiting { reason: ClusterConditionReason::Taken, message: cause.to_string() });
                }
                Err(FenceError::Request(error)) if !context.forced => return Err(error.into()),
                Ok(()) | Err(FenceError::Request(_)) => {}
            }
        }
        Ok(match removal {
            KindRemoval::Wait => Removal::Going,
            KindRemoval::EndJob => {
                self.jobs().abort(&context.uid);
                Removal::Going
            }
            KindRemoval::Delete => {
                self.start_delete(context, &record);
                Removal::Going
            }
            KindRemoval::LeaveBehind { why } => {
                self.jobs().abort(&context.uid);
                self.report_leftovers(context, &record.name, &why).await?;
                self.records.delete(context).await?;
                Removal::Going
            }
            KindRemoval::Say { message } => Removal::Waiting { reason: ClusterConditionReason::Failed, message },
        })
    }

    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
        let absent = || ProviderError::Absent { namespace: context.namespace.clone(), name: context.name.clone() };
        let is_created = self.records.read(context).await?.is_some_and(|record| record.is_created);
        if !is_created {
            return Err(absent());
        }
        let connection = self.connection(context);
        if connection.last_probe() == ProbeResult::NotLooked {
            connection.probe(&self.secrets, &kubeconfig_ref(&context.uid)).await?;
        }
        let (probe, client) = connection.view();
        if let Some((_, message)) = probe.failure() {
            return Err(ProviderError::Unreachable(message.to_owned()));
        }
        let (client, endpoint) = client.ok_or_else(absent)?;
        let client = Fence::of_own_cluster(&self.instance, client).client();
        Ok(AdminAccess { client, endpoint, shortest_token_secs: MIN_TOKEN_LIFETIME_SECS })
    }
}

/// Derives the provider's readiness from the result of listing clusters.
fn readiness_from(result: &Result<BTreeSet<String>, CommandError>) -> Readiness {
    let message = match result {
        Ok(_) => return Readiness::Ready,
        Err(CommandError::Program(ProgramError::NotFound { .. })) => {
            "the kind command is not in the PATH of the server: install kind (https://kind.sigs.k8s.io) and Docker or \
             Podman on its machine"
                .to_owned()
        }
        Err(error) => format!(
            "the kind command failed: {error}. Check that Docker or Podman is running on the server's machine \
             and that the server's user can access it"
        ),
    };
    Readiness::NotReady { reason: ProviderReason::ToolNotUsable, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_names_what_to_install() {
        let missing = Err(CommandError::Program(ProgramError::NotFound { program: "kind".into() }));
        let broken = Err(CommandError::Failed { subcommand: "get clusters".into(), message: "no docker".into() });
        let slow = Err(CommandError::Program(ProgramError::TooSlow { program: "kind".into(), limit_secs: 30 }));
        for (result, expected) in [
            (missing, &["install kind", "Docker", "PATH"][..]),
            (broken, &["no docker", "Docker or Podman"]),
            (slow, &["timed out after 30 s"]),
        ] {
            let Readiness::NotReady { reason, message } = readiness_from(&result) else {
                panic!("{result:?} is not ready")
            };
            assert_eq!(reason, ProviderReason::ToolNotUsable);
            assert!(expected.iter().all(|text| message.contains(text)), "{message}");
        }
        assert_eq!(readiness_from(&Ok(BTreeSet::new())), Readiness::Ready);
    }
}
