//! The lifecycle of one `allot controllers` replica, which runs against an external API server.
//!
//! # Flow
//! Every replica serves the webhooks. Controllers run only during a leadership term. The store and the listener for
//! logical clusters start with the first term, and keep running after the Lease is lost until another leader is
//! observed. If a controller task panics, the replica releases the Lease and backs off before it competes again.
//!
//! # Guarantees
//! The data directory's lock, not the Lease, determines which replica serves logical clusters. A store has only one
//! process, and tenant requests do not involve the external API server. Logical clusters therefore stay available
//! during an API server outage. Scheduling and revocation resume when the outage ends.
//!
//! With etcd as the store, every replica serves the logical clusters, whatever its role.

mod cluster_server;
mod restored_store;
mod startup_errors;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allotment_api::controlplanes::RuntimeKind;
use allotment_api::tenancy::login::LoginInfo;
use allotment_apiserver::AddressRange;
use allotment_apiserver::audit::AuditLog;
use allotment_apiserver::shares::ShareLimits;
use allotment_controllers::Settings;
use allotment_core::quota::TenantLimits;
use allotment_framework::{
    Acquired, DataDirId, Env, LeaderElector, LeaseTiming, RestartBackoff, Tasks, Term, supervise,
};
use allotment_landscape::webhook::WebhookAddress;
use allotment_landscape::{ExternalConfig, ExternalLandscape};
use allotment_pki::{RandomKeys, SubjectName};
use allotment_store::{EtcdOptions, Keyring};
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure};
use allotment_system::net::{Listener, bind_flag};
use anyhow::Context as _;
use futures::future::{BoxFuture, LocalBoxFuture};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use self::cluster_server::{
    ClusterServer, DATA_DIR_RECORD, close, data_dir_id, wrong_data_dir_message, wrong_etcd_message,
};
use self::startup_errors::{check_reachable, install_timeout_message, missing_permissions_message};
use crate::control_planes::{self, ControlPlaneSettings};
use crate::env::system_env;
use crate::metrics::Metrics;
use crate::storage::{self, Claimed};
use crate::transfer::restored;
use crate::webhooks::{Endpoints, Webhooks};
use crate::{etcd, fatal, openmcp, rejections, upgrade, usage};

/// Time to wait for the Lease before starting as a standby.
const STANDBY_DELAY: Duration = Duration::from_secs(1);
/// Time for a new leader to get admission working before it gives up the Lease.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum time to delay the listener while existing logical clusters are restored.
const FIRST_RECONCILE_TIMEOUT: Duration = Duration::from_secs(10);
const DELAY_REPORT_INTERVAL: Duration = Duration::from_secs(20);
const FIRST_RECONCILE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The options for starting a [`Replica`].
pub struct ReplicaOptions {
    /// A client for the external API server.
    pub client: Client,
    pub rejections: rejections::CredentialRejections,
    /// The directory that stores logical clusters.
    pub data_dir: PathBuf,
    pub keyring: Option<Keyring>,
    /// The listen address for logical clusters. If unset, the previous address or the default is used.
    pub listen: Option<SocketAddr>,
    pub control_planes: ControlPlaneSettings,
    /// The advertised `https://HOST[:PORT]` of logical clusters. Defaults to the listen address.
    pub url: Option<String>,
    pub webhook_listen: SocketAddr,
    /// The advertised address of the webhooks. Defaults to `webhook_listen`.
    pub webhook_address: Option<WebhookAddress>,
    pub etcd: Option<EtcdOptions>,
    pub lease_duration: Duration,
    /// The environment name to pass to providers.
    pub environment: String,
    /// The lifetime of the serving certificate for logical clusters.
    pub leaf_lifetime: Duration,
    pub audit_log: Option<AuditLog>,
    /// The default storage quota of logical clusters.
    pub tenant_limits: TenantLimits,
    /// The shares of users. The memory limit is detected if it is unset.
    pub share_limits: ShareLimits,
    pub simulate_rollouts: bool,
    pub webhook_allowed_addresses: Vec<AddressRange>,
    pub settings: Settings,
    /// What `allot login` needs. The replica adds its own server.
    pub login: LoginInfo,
    /// The settings of the cluster provider for OpenMCP, if it runs.
    pub openmcp: Option<openmcp::Settings>,
}

/// A replica's role in leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The replica runs the controllers.
    Leader,
    /// The replica serves webhooks and waits for the Lease.
    Standby,
}

/// A running replica.
pub struct Replica {
    external: Arc<ExternalLandscape>,
    elector: LeaderElector,
    dir: PathBuf,
    keyring: Option<Keyring>,
    /// The UID of the `kube-system` namespace, which identifies the external API server.
    platform: String,
    listen: Option<SocketAddr>,
    url: Option<String>,
    /// The server for the logical clusters in etcd, which runs in every role.
    shared: Option<ClusterServer>,
    lease_duration: Duration,
    leaf_lifetime: Duration,
    tenant_limits: TenantLimits,
    share_limits: ShareLimits,
    simulate_rollouts: bool,
    webhook_allowed_addresses: Vec<AddressRange>,
    audit_log: Option<AuditLog>,
    login: LoginInfo,
    token_lifetime: Duration,
    openmcp: Option<openmcp::Settings>,
    webhooks: Webhooks,
    metrics: Metrics,
    tasks: Tasks,
    stop: CancellationToken,
}

/// The reason that a leadership term ended.
enum TermEnd {
    Lost(String),
    /// A controller task panicked.
    Panicked(String),
    Stopped,
    Failed(Failure),
}

impl Replica {
    /// Runs the startup checks and starts the webhooks. Cancelling `stop` makes the readiness probe fail.
    pub fn start(options: ReplicaOptions, stop: CancellationToken) -> LocalBoxFuture<'static, Result<Self, Failure>> {
        Box::pin(async move {
            // Validate local options before changing anything on the API server.
            let dir = DataDir::inspect(&options.data_dir)?.with_keyring(options.keyring.clone());
            dir.check_platform(None)?;
            dir.undo_fs_group();
            let uses_etcd = options.etcd.is_some();
            let token_lifetime = options.settings.access_token_lifetime;
            storage::check_storage(&dir, uses_etcd)?;
            if !uses_etcd {
                dir.identity()?;
            }
            let control_planes = control_planes::options(
                &options.control_planes,
                RuntimeKind::Kubernetes,
                dir.root(),
                options.leaf_lifetime,
                uses_etcd,
            )?;
            if options.webhook_address.is_none() {
                check_reachable("--webhook-listen", options.webhook_listen, "--webhook-url or --webhook-service")?;
            }
            if options.url.is_none()
                && !uses_etcd
                && let Some(listen) = options.listen
            {
                check_reachable("--listen", listen, "--url")?;
            }
            let Listener { socket, address } = bind_flag("--webhook-listen", options.webhook_listen).await?;
            let is_shared_address = options.webhook_address.is_some();
            let advertised =
                options.webhook_address.unwrap_or_else(|| WebhookAddress::Url(format!("https://{address}")));
            let env = system_env();
            let identity = lease_identity(&env);
            let names = [advertised.server_name().as_str().into(), SubjectName::Ip(address.ip())];
            let config = ExternalConfig {
                client: options.client.clone(),
                seams: env.clone(),
                keys: Arc::new(RandomKeys),
                address: advertised,
                settings: options.settings,
                environment: options.environment,
                identity,
            };
            let external = ExternalLandscape::connect(config).await.map_err(anyhow::Error::from)?;
            let missing = external.missing_permissions().await.map_err(anyhow::Error::from)?;
            if !missing.is_empty() {
                return Err(Failure::new(Code::Failed, missing_permissions_message(external.user(), &missing)));
            }
            external.check_kinds().await.map_err(anyhow::Error::from)?;
            let external = external.with_gardener().await.map_err(anyhow::Error::from)?;
            let external = external.with_virtual_clusters().await.map_err(anyhow::Error::from)?;
            let external = external.with_scheduling_strategy(options.control_planes.scheduling_strategy);
            let external = external.with_tenancy().await.map_err(anyhow::Error::from)?;
            let external = Arc::new(external.with_control_planes(control_planes).await.map_err(anyhow::Error::from)?);
            external.namespaces().await.map_err(anyhow::Error::from)?;
            let system = Api::<Namespace>::all(options.client.clone()).get("kube-system").await;
            let platform = system.context("cannot read the kube-system namespace, which identifies the API server")?;
            let platform = platform.metadata.uid.unwrap_or_default();
            let claimed = match etcd::open_optional(options.etcd.clone()).await? {
                Some(etcd) => {
                    Some(Claimed::etcd(&dir, etcd, options.listen, options.url.clone(), Some(&platform)).await?)
                }
                None => None,
            };
            let store_id: DataDirId = match &claimed {
                Some(claimed) => {
                    dir.set_address(claimed.listener.address)?;
                    let id = claimed.identity.authority.certificate().fingerprint();
                    Arc::new(move || Some(id.clone()))
                }
                None => Arc::new(move || data_dir_id(&dir)),
            };
            let elector = external.leader_elector(LeaseTiming::new(options.lease_duration), store_id);
            let mut elector = elector.with_data_dir_record(DATA_DIR_RECORD);
            let tasks = Tasks::default();
            if let Some(claimed) = &claimed {
                elector = elector.only_after(upgrade::finish(&tasks, &claimed.storage));
            }
            let metrics = Metrics::new(options.rejections);
            external.authenticator().set_address_shared(is_shared_address);
            let endpoints = Endpoints::new(options.client.clone(), metrics.clone(), stop.clone());
            let webhooks = Webhooks::start(&tasks, external.clone(), socket, names.to_vec(), endpoints);
            let mut replica = Replica {
                external,
                elector,
                dir: options.data_dir,
                keyring: options.keyring,
                platform,
                listen: options.listen,
                url: options.url,
                shared: None,
                lease_duration: options.lease_duration,
                leaf_lifetime: options.leaf_lifetime,
                tenant_limits: options.tenant_limits,
                share_limits: crate::memory::with_detected_limit(options.share_limits),
                simulate_rollouts: options.simulate_rollouts,
                webhook_allowed_addresses: options.webhook_allowed_addresses,
                audit_log: options.audit_log,
                openmcp: options.openmcp,
                login: options.login,
                token_lifetime,
                webhooks,
                metrics,
                tasks,
                stop,
            };
            if let Some(claimed) = claimed {
                let server = replica.start_server(claimed)?;
                server.expect_stored_clusters().await?;
                restored::adopt(&server.clusters, &options.client).await?;
                server.clusters.serve_shared_clusters();
                replica.external.serve_pods(&server.clusters, &server.tasks);
                replica.shared = Some(server);
            }
            if let Err(failure) = replica.adopt_restored_store(&options.client).await {
                close(replica.shared.take()).await;
                return Err(failure);
            }
            Ok(replica)
        })
    }

    /// Takes part in leader election until the replica is stopped or fails. Calls `on_role` after each role change.
    pub fn run<'a>(self, on_role: Box<dyn FnMut(Role) + Send + 'a>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let failure_signal = self.tasks.failure_signal().clone();
            fatal::run_supervised(&failure_signal, self.election_loop(on_role)).await
        })
    }

    async fn election_loop(mut self, mut on_role: impl FnMut(Role)) -> Result<(), Failure> {
        let mut served = None;
        let mut backoff = RestartBackoff::default();
        let mut elector = self.elector.clone();
        let result = loop {
            let standby = self.tasks.child();
            let mut term = match self.stand_by(&elector, &standby, &mut served, &mut on_role).await {
                Ok(Some(term)) => term,
                Ok(None) => break Ok(()),
                Err(failure) => break Err(failure),
            };
            info!("acquired the leader Lease");
            let tasks = Tasks::default();
            let since = Instant::now();
            let end = self.lead(&mut term, &tasks, &standby, &mut served, &mut on_role).await;
            if matches!(end, TermEnd::Stopped | TermEnd::Failed(_)) {
                close(served.take()).await;
            }
            elector = self.elector.clone();
            match end {
                TermEnd::Lost(cause) if served.is_some() => {
                    warn!(%cause, "lost the leader Lease: controllers stopped, serving clusters until another replica takes over");
                }
                TermEnd::Lost(cause) => warn!(%cause, "lost the leader Lease: controllers stopped"),
                TermEnd::Panicked(cause) => {
                    // Wait long enough for a standby to notice the free Lease. Keep serving clusters until it does.
                    term.release().await;
                    let wait = backoff.next_delay(since.elapsed()).max(self.lease_duration / 5);
                    elector = self.elector.not_before(Instant::now() + wait);
                    error!(
                        ?wait,
                        "internal error: {cause}; released the leader Lease and backing off. Please report this \
                         bug with the log above"
                    );
                }
                TermEnd::Stopped => {
                    term.release().await;
                    break Ok(());
                }
                TermEnd::Failed(failure) => {
                    term.release().await;
                    break Err(failure);
                }
            }
        };
        close(served.or(self.shared.take())).await;
        self.tasks.stop().await;
        result
    }

    /// Waits for a fatal failure in the tasks that serve clusters or webhooks.
    async fn fatal_error(&self) -> Failure {
        fatal::failure(&self.tasks.failure_signal().triggered().await)
    }

    /// Waits for the Lease, and closes `served` as soon as another replica becomes leader.
    ///
    /// Returns `None` if the replica is stopped first. Fails if it has the wrong data directory or cannot serve
    /// webhooks.
    async fn stand_by(
        &self,
        elector: &LeaderElector,
        tasks: &Tasks,
        served: &mut Option<ClusterServer>,
        on_role: &mut impl FnMut(Role),
    ) -> Result<Option<Term>, Failure> {
        let synced = CancellationToken::new();
        let give_up = self.stop.child_token();
        let other_leader = CancellationToken::new();
        let acquired = {
            let mut acquired = std::pin::pin!(elector.acquire(&give_up, &other_leader));
            let sync_caches = supervise(
                tasks,
                |group: Tasks| {
                    let synced = synced.clone();
                    async move {
                        self.external.stand_by(&group).await;
                        if let Some(server) = &self.shared {
                            self.external.share_caches(&server.clusters);
                            server.listen(&self.metrics);
                        }
                        synced.cancel();
                        if let Some(server) = &self.shared {
                            restored_store::wait_until_restored(server.clusters.server().store().as_ref()).await;
                            self.external.revoke_as_standby(&server.clusters, &group);
                        }
                        std::future::pending::<Infallible>().await
                    }
                },
                || self.external.clear_caches(),
            );
            let report_standby = async {
                synced.cancelled().await;
                if let Err(failure) = self.webhooks.served().await {
                    return failure;
                }
                tokio::select! {
                    biased;
                    failure = self.webhooks.failed() => return failure,
                    () = other_leader.cancelled() => on_role(Role::Standby),
                }
                self.webhooks.failed().await
            };
            let mut standby = std::pin::pin!(async {
                tokio::time::sleep(STANDBY_DELAY).await;
                tokio::select! {
                    biased;
                    failure = report_standby => failure,
                    never = sync_caches => match never {},
                }
            });
            let mut release_clusters = std::pin::pin!(async {
                other_leader.cancelled().await;
                if served.is_some() {
                    info!("another replica is the leader, releasing the logical clusters");
                    self.metrics.set_serving(false);
                }
                close(served.take()).await;
            });
            let mut released = false;
            let result = loop {
                tokio::select! {
                    biased;
                    acquired = &mut acquired => break Ok(acquired),
                    failure = self.fatal_error() => break Err(failure),
                    failure = &mut standby => break Err(failure),
                    () = &mut release_clusters, if !released => released = true,
                }
            };
            if other_leader.is_cancelled() && !released {
                release_clusters.await;
            }
            match result {
                Ok(acquired) => Ok(acquired),
                Err(failure) => {
                    // Finish any attempt in flight, so that an acquired Lease is not abandoned.
                    give_up.cancel();
                    if let Acquired::Term(term) = acquired.await {
                        term.release().await;
                    }
                    Err(failure)
                }
            }
        };
        // A new leader keeps revoking access as a standby until its own caches have synced.
        let keeps_revoking = self.shared.is_some() && synced.is_cancelled();
        if !keeps_revoking {
            tasks.stop().await;
        }
        match acquired? {
            Acquired::Term(term) if self.stop.is_cancelled() => {
                term.release().await;
                Ok(None)
            }
            Acquired::Term(term) => Ok(Some(*term)),
            Acquired::Stopped => Ok(None),
            Acquired::Elsewhere { theirs, .. } if self.shared.is_some() => {
                Err(Failure::new(Code::DataDirForeign, wrong_etcd_message(&theirs)))
            }
            Acquired::Elsewhere { theirs, own } => {
                // An unreadable directory has no ID either, and must not be reported as empty.
                DataDir::inspect(&self.dir)?.with_keyring(self.keyring.clone()).identity()?;
                Err(Failure::new(Code::DataDirForeign, wrong_data_dir_message(&self.dir, &theirs, own.as_deref())))
            }
        }
    }

    /// Runs the controllers until the term ends. Only the logical cluster server keeps running afterwards.
    async fn lead(
        &self,
        term: &mut Term,
        tasks: &Tasks,
        standby: &Tasks,
        served: &mut Option<ClusterServer>,
        on_role: &mut impl FnMut(Role),
    ) -> TermEnd {
        let client = self.external.leader_client(term);
        if let Some(server) = &self.shared {
            server.clusters.begin_term(term);
        }
        let virtual_clusters = OnceLock::new();
        let end = {
            let leading = async {
                let started = self.start_term(&client, tasks, standby, served).await;
                if let Err(failure) = started {
                    return failure;
                }
                if let Some(server) = served.as_ref().or(self.shared.as_ref()) {
                    virtual_clusters.get_or_init(|| server.clusters.virtual_clusters());
                }
                self.metrics.set_leader(true);
                on_role(Role::Leader);
                self.external.reconcile_installation(&client).await;
                Failure::new(Code::Failed, "reconciliation of CRDs and webhooks stopped unexpectedly")
            };
            let stopped = async {
                self.stop.cancelled().await;
                if let Some(virtual_clusters) = virtual_clusters.get() {
                    virtual_clusters.return_routes().await;
                }
            };
            tokio::select! {
                biased;
                cause = term.keep_renewing() => TermEnd::Lost(cause),
                () = stopped => TermEnd::Stopped,
                failure = self.fatal_error() => TermEnd::Failed(failure),
                cause = tasks.failure_signal().triggered() => TermEnd::Panicked(cause),
                failure = self.webhooks.failed() => TermEnd::Failed(failure),
                failure = leading => TermEnd::Failed(failure),
            }
        };
        self.metrics.set_leader(false);
        tokio::join!(standby.stop(), tasks.stop());
        self.external.clear_caches();
        end
    }

    /// Installs CRDs and webhooks, serves logical clusters and starts the controllers. Returns when all are ready.
    async fn start_term(
        &self,
        client: &Client,
        tasks: &Tasks,
        standby: &Tasks,
        served: &mut Option<ClusterServer>,
    ) -> Result<(), Failure> {
        let install = async {
            self.external.install_webhooks(client).await.map_err(anyhow::Error::from)?;
            self.webhooks.served().await?;
            self.external.install(client).await.map_err(anyhow::Error::from)?;
            Ok::<(), Failure>(())
        };
        let install = async {
            let timed_out = |_| Failure::new(Code::Failed, install_timeout_message());
            tokio::time::timeout(INSTALL_TIMEOUT, install).await.map_err(timed_out)?
        };
        let serve = async {
            // Reuse the server from an earlier term. It has held the directory lock ever since.
            if served.is_none() && self.shared.is_none() {
                let server = served.insert(self.start_server(self.claim().await?)?);
                server.expect_stored_clusters().await?;
            }
            Ok(())
        };
        report_delay("the webhooks and CRDs", futures::future::try_join(install, serve)).await?;
        let not_running = || Failure::new(Code::Failed, "the logical cluster server is not running");
        let server = served.as_ref().or(self.shared.as_ref()).ok_or_else(not_running)?;
        self.record_safeguards(client, server).await;
        let clusters = &server.clusters;
        self.external.restore_objects(client, clusters, &|control_plane| Ok(self.hand_over(control_plane)?)).await;
        self.external.migrate(client).await.map_err(anyhow::Error::from)?;
        // A replica on a shared store has done this at its start.
        if self.shared.is_none() {
            restored::suspend_access(clusters, client).await?;
        }
        clusters.check_issuer(client).await?;
        let controllers = self.external.run_controllers(tasks, client, clusters);
        report_delay("the controllers' caches", controllers.synced()).await;
        if self.shared.is_some() {
            clusters.set_controllers(&controllers);
        }
        standby.stop().await;
        // Delay new connections until the first reconciles finish. Otherwise requests would be denied briefly
        // because no provider is ready.
        let start = Instant::now();
        while !controllers.initial_reconciles_done() {
            if start.elapsed() >= FIRST_RECONCILE_TIMEOUT {
                warn!("existing clusters are still starting, and return 503 until they are ready");
                break;
            }
            tokio::time::sleep(FIRST_RECONCILE_POLL_INTERVAL).await;
        }
        tasks.spawn(crate::group_quotas::run(client.clone()));
        openmcp::start_external(tasks, client, self.openmcp.as_ref(), &self.login);
        tasks.spawn(usage::publish(client.clone(), clusters.server().clone()));
        server.listen(&self.metrics);
        Ok(())
    }
}

/// Runs a step of a leader's start, and names it in the log if it is slow.
async fn report_delay<T>(what: &str, step: impl Future<Output = T>) -> T {
    let mut step = Box::pin(step);
    loop {
        match tokio::time::timeout(DELAY_REPORT_INTERVAL, &mut step).await {
            Ok(result) => return result,
            Err(_) => info!("still waiting for {what}"),
        }
    }
}

/// Returns a new identity for leader election, which starts with the host's name.
pub(crate) fn lease_identity(env: &Env) -> String {
    // Container runtimes set the variable, but shells and systemd do not export it.
    let host = std::env::var("HOSTNAME").or_else(|_| std::fs::read_to_string("/proc/sys/kernel/hostname"));
    format!("{}_{}", host.unwrap_or_default().trim(), env.entropy.uid())
}
