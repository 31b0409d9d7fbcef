//! The store and the listener with which an `allot controllers` replica serves logical clusters.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::names::{DATA_DIR_ID, SYSTEM_NAMESPACE};
use allotment_api::tenancy::login::{Endpoint, LoginInfo};
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_framework::{LogThrottle, Tasks, error_chain};
use allotment_landscape::{BackupSettings, LEASE, LogicalClusters, LogicalClustersConfig};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_pki::RandomKeys;
use allotment_store::Keyring;
use allotment_system::data_dir::DataDir;
use allotment_system::exit::{Code, Failure};
use allotment_system::net::Listener;
use anyhow::Context as _;
use kube::Client;
use tokio::time::Instant;
use tracing::warn;

use super::Replica;
use super::startup_errors::check_reachable;
use crate::certificates::{self, Issuer};
use crate::env::system_env;
use crate::metrics::Metrics;
use crate::shared_identity::SharedIdentity;
use crate::storage::{Claimed, Storage};
use crate::transfer::{identity_object, restored};
use crate::{bootstrap, fatal, fleets, listen, service};

/// Delay between attempts to acquire a data directory or address that the previous leader still holds.
const CLAIM_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The ConfigMap in `allot-system` that keeps the data directory's ID if the Lease is deleted.
pub(super) const DATA_DIR_RECORD: &str = "allot-data-directory";
const RECORD_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The server for logical clusters.
pub(super) struct ClusterServer {
    pub(super) clusters: LogicalClusters,
    store: Storage,
    login: LoginInfo,
    /// The tasks for the listener and its connections.
    pub(super) tasks: Tasks,
    /// The listener, until it starts accepting connections.
    pending: Mutex<Option<PendingListener>>,
}

/// A bound listener that does not accept connections yet, and its certificates.
struct PendingListener {
    listener: Listener,
    tls: Arc<rustls::ServerConfig>,
    certificates: Arc<ServingCertificates>,
    issuer: Issuer,
    since: jiff::Timestamp,
}

impl Replica {
    /// Starts the logical cluster server, without accepting connections yet.
    pub(super) fn start_server(&self, claimed: Claimed) -> Result<ClusterServer, Failure> {
        let Claimed { listener, storage: store, identity, url, former_urls } = claimed;
        let env = system_env();
        let since = env.now();
        let names = certificates::server_names(&url, &former_urls, listener.address);
        let issuer = Issuer::new(&identity.authority, &names, self.leaf_lifetime);
        let certificates = issuer.serving_certificates(env.clone(), since)?;
        let own = Endpoint { url: url.clone(), ca: Some(identity.authority.certificate().to_pem()) };
        let login = LoginInfo {
            server: own,
            former_urls: former_urls.clone(),
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            encryption_keys: self.keyring.as_ref().map(Keyring::ids).unwrap_or_default(),
            ..self.login.clone()
        };
        let config = LogicalClustersConfig {
            store: store.store(),
            seams: env,
            keys: Arc::new(RandomKeys),
            root_ca_pem: identity.authority.certificate().to_pem().into(),
            created: identity.created()?,
            url: url.clone(),
            home: identity.authority.certificate().fingerprint(),
            programs: store.programs(),
        };
        let clusters = LogicalClusters::serve(config, None, Vec::new());
        clusters.serve_logins(login.clone(), self.token_lifetime);
        crate::openmcp::set_token_lifetime(&clusters, self.openmcp.as_ref());
        clusters.server().set_former_urls(login.former_urls.clone());
        clusters.set_tenant_limits(self.tenant_limits);
        clusters.server().set_share_limits(self.share_limits);
        clusters.set_simulate_rollouts(self.simulate_rollouts);
        clusters.server().set_webhook_allowed_addresses(self.webhook_allowed_addresses.clone());
        clusters.server().set_audit_log(self.audit_log.clone());
        self.metrics.set_server(clusters.server());
        clusters.set_fleet_options(fleets::options());
        clusters.set_serving_certificates(certificates.clone());
        // The listener opens after the caches have synced, but on etcd the owners of the clusters can still be unknown.
        clusters.hold_requests_until_synced();
        let tasks = Tasks::with_failure_signal(self.tasks.failure_signal().clone());
        fatal::monitor(&tasks, clusters.server(), &store);
        let listen = (!store.is_shared()).then_some(listener.address);
        let saved = SharedIdentity { identity, url, former_urls, listen, platform: Some(self.platform.clone()) };
        let backups = BackupSettings { identity: identity_object(&saved)?, keyring: self.keyring.clone() };
        self.external.serve_backups(&clusters, backups, &tasks);
        let tls = server_config(certificates.clone())?;
        let pending = Mutex::new(Some(PendingListener { listener, tls, certificates, issuer, since }));
        Ok(ClusterServer { clusters, store, login, tasks, pending })
    }

    /// Records which data directory and which Cluster hold the platform's data, and whether it was restored. Retries
    /// until that succeeds, because the controllers must not start without it.
    pub(super) async fn record_safeguards(&self, client: &Client, server: &ClusterServer) {
        let throttle = LogThrottle::default();
        let record = || async {
            self.elector.save_data_dir_record(client).await.context("cannot record the data directory")?;
            restored::publish(server.clusters.server().store().as_ref(), client).await?;
            match allotment_landscape::publish_login_info(client, &server.login).await {
                // The role of an earlier release lacks the permission, and everything else works without it.
                Err(kube::Error::Api(status)) if (400..429).contains(&status.code) => {
                    warn!(%status, "failed to publish the address for logins, which `allot invite` needs; restart to retry");
                }
                result => result.context("cannot publish the address for logins")?,
            }
            bootstrap::protect_platform_cluster(client).await
        };
        while let Err(error) = record().await {
            if throttle.record(&error.to_string()).is_some() {
                warn!(error = %error_chain(error.as_ref()), "failed to prepare for the controllers, retrying");
            }
            tokio::time::sleep(RECORD_RETRY_INTERVAL).await;
        }
    }

    /// Acquires the data directory and address, retrying while the previous leader shuts down.
    ///
    /// Gives up eventually, because a leader that cannot work would block the other replicas.
    pub(super) async fn claim(&self) -> Result<Claimed, Failure> {
        let mut logged = false;
        let start = Instant::now();
        let limit = self.lease_duration * 2 + fatal::SHUTDOWN_TIMEOUT;
        loop {
            let dir = DataDir::inspect(&self.dir)?.with_keyring(self.keyring.clone());
            dir.check_platform(Some(&self.platform))?;
            match listen::claim(&dir, self.listen, listen::PortConflict::Fail).await {
                Ok((listener, store)) => {
                    dir.set_platform(&self.platform)?;
                    let address = listener.address;
                    dir.set_address(address)?;
                    if self.url.is_none() {
                        check_reachable("the previous listen address", address, "--url")?;
                    }
                    return Claimed::embedded(&dir, (listener, store), dir.identity()?, self.url.clone());
                }
                Err(failure)
                    if matches!(failure.code, Code::DataDirInUse | Code::AddressInUse) && start.elapsed() < limit =>
                {
                    if !std::mem::replace(&mut logged, true) {
                        warn!(error = %format!("{:#}", failure.error), "waiting for another process to release the data directory or address");
                    }
                    tokio::time::sleep(CLAIM_RETRY_INTERVAL).await;
                }
                Err(failure) => return Err(failure),
            }
        }
    }
}

impl ClusterServer {
    pub(super) async fn expect_stored_clusters(&self) -> anyhow::Result<()> {
        self.clusters.server().expect_stored_tenants().await.context("cannot list the stored clusters")
    }

    /// Starts accepting connections, unless the server already does.
    pub(super) fn listen(&self, metrics: &Metrics) {
        let pending = self.pending.lock().ignore_poison().take();
        let Some(PendingListener { listener, tls, certificates, issuer, since }) = pending else { return };
        service::serve(&self.tasks, listener, tls, self.clusters.server());
        // External mode has no admin kubeconfig to rewrite. Issued kubeconfigs trust the CA, which does not change.
        let renewed = |_| std::future::ready(Ok(()));
        metrics.set_serving(true);
        self.tasks.spawn(certificates::renew(issuer, certificates, system_env(), since, renewed));
    }
}

/// Stops serving logical clusters and unlocks the data directory.
pub(super) async fn close(served: Option<ClusterServer>) {
    let Some(ClusterServer { clusters, store, tasks, pending, .. }) = served else { return };
    drop(pending);
    // Stop both concurrently: the listener waits for open requests, and watches end only when the server stops.
    tokio::join!(tasks.stop(), clusters.server().stop());
    store.close().await;
}

/// Returns the CA fingerprint that identifies a data directory, or `None` if the directory is new or unreadable.
pub(super) fn data_dir_id(dir: &DataDir) -> Option<String> {
    let identity = dir.identity().ok()??;
    Some(identity.authority.certificate().fingerprint())
}

pub(super) fn wrong_etcd_message(expected: &str) -> String {
    format!(
        "etcd does not hold this platform's clusters ({expected}, according to annotation {DATA_DIR_ID} on Lease \
         {SYSTEM_NAMESPACE}/{LEASE}, or to ConfigMap {DATA_DIR_RECORD} if the Lease was deleted). Check \
         --etcd-servers and --etcd-prefix, or move the clusters with \
         `allot store migrate`"
    )
}

pub(super) fn wrong_data_dir_message(dir: &Path, expected: &str, actual: Option<&str>) -> String {
    let path = dir.display();
    let problem = match actual {
        Some(actual) => format!("--data-dir {path} contains the clusters of another installation ({actual})"),
        None => format!("--data-dir {path} contains no clusters"),
    };
    format!(
        "{problem}. Use this platform's data directory ({expected}, according to annotation {DATA_DIR_ID} on Lease \
         {SYSTEM_NAMESPACE}/{LEASE}). If that directory is lost, restore a backup with `allot restore`. Without one, remove the annotation, or \
         ConfigMap {DATA_DIR_RECORD} if the Lease was deleted; the Clusters that it stored then stay unhealthy \
         until you delete them"
    )
}
