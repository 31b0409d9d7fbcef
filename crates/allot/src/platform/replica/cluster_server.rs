//! The store and the listener with which an `allot controllers` replica serves logical clusters.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::names::{DATA_DIR_ID, SYSTEM_NAMESPACE};
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_controllers::framework::Tasks;
use allotment_landscape::webhook::WebhookAddress;
use allotment_landscape::{LEASE, LogicalClusters, LogicalClustersConfig};
use allotment_pki::{RandomKeys, SubjectName};
use allotment_store::Embedded;
use anyhow::Context as _;
use tokio::net::TcpListener;
use tokio::time::Instant;
use tracing::warn;

use super::{Replica, check_reachable};
use crate::exit::{Code, Failure};
use crate::platform::certificates::{self, Issuer};
use crate::platform::metrics::Metrics;
use crate::platform::programs::MachinePrograms;
use crate::platform::{DataDir, fatal, fleets, listen, service, system_env};

/// Delay between attempts to acquire a data directory or address that the previous leader still holds.
const CLAIM_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The resources that the leader holds exclusively.
pub(super) struct Claimed {
    dir: DataDir,
    listener: TcpListener,
    store: Embedded,
}

/// The server for logical clusters.
pub(super) struct ClusterServer {
    pub(super) clusters: LogicalClusters,
    store: Embedded,
    /// The tasks for the listener and its connections.
    tasks: Tasks,
    /// The listener, until it starts accepting connections.
    pending: Option<PendingListener>,
}

/// A bound listener that does not accept connections yet, and its certificates.
struct PendingListener {
    listener: TcpListener,
    certificates: Arc<ServingCertificates>,
    issuer: Issuer,
    since: jiff::Timestamp,
}

impl Replica {
    /// Starts the logical cluster server, without accepting connections yet.
    pub(super) fn serve(&self, claimed: Claimed) -> Result<ClusterServer, Failure> {
        let Claimed { dir, listener, store } = claimed;
        let address = listener.local_addr().context("cannot determine the listen address")?;
        if self.url.is_none() {
            check_reachable("the previous listen address", address, "--url")?;
        }
        let url = self.url.clone().unwrap_or_else(|| format!("https://{address}"));
        let env = system_env();
        let since = env.now();
        let existing = dir.identity()?;
        let identity = existing.map_or_else(|| dir.new_identity(&RandomKeys, since.as_second()), Ok)?;
        let name = WebhookAddress::Url(url.clone()).server_name();
        let names = [name.as_str().into(), SubjectName::Ip(address.ip())];
        let issuer = Issuer::new(&identity.authority, &names, self.leaf_lifetime);
        let certificates = Arc::new(ServingCertificates::new(&issuer.serving(since)?)?);
        let config = LogicalClustersConfig {
            store: Arc::new(store.clone()),
            seams: env,
            keys: Arc::new(RandomKeys),
            root_ca_pem: identity.authority.certificate().to_pem().into(),
            created: identity.created()?,
            url,
            home: identity.authority.certificate().fingerprint(),
            programs: Arc::new(MachinePrograms),
        };
        let clusters = LogicalClusters::serve(config, None, Vec::new());
        clusters.set_tenant_limits(self.tenant_limits);
        clusters.set_simulate_rollouts(self.simulate_rollouts);
        clusters.server().set_webhook_allowed_addresses(self.webhook_allowed_addresses.clone());
        clusters.set_fleet_options(fleets::options());
        clusters.set_serving_certificates(certificates.clone());
        let tasks = Tasks::with_failure_signal(self.tasks.failure_signal().clone());
        fatal::monitor(&tasks, clusters.server(), &store);
        Ok(ClusterServer {
            clusters,
            store,
            tasks,
            pending: Some(PendingListener { listener, certificates, issuer, since }),
        })
    }

    /// Acquires the data directory and address, retrying while the previous leader shuts down.
    ///
    /// Gives up eventually, because a leader that cannot work would block the other replicas.
    pub(super) async fn claim(&self) -> Result<Claimed, Failure> {
        let (mut logged, start, limit) = (false, Instant::now(), self.lease_duration * 2 + fatal::SHUTDOWN_TIMEOUT);
        loop {
            let dir = DataDir::inspect(&self.dir)?;
            dir.check_platform(Some(&self.platform))?;
            match listen::claim(&dir, self.listen, listen::PortConflict::Fail).await {
                Ok((listener, store)) => {
                    dir.set_platform(&self.platform)?;
                    dir.set_address(listener.local_addr().context("cannot determine the listen address")?)?;
                    return Ok(Claimed { dir, listener, store });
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
    /// Starts accepting connections, unless the server already does.
    pub(super) fn listen(&mut self, metrics: &Metrics) -> Result<(), Failure> {
        let Some(PendingListener { listener, certificates, issuer, since }) = self.pending.take() else {
            return Ok(());
        };
        service::serve(&self.tasks, listener, server_config(certificates.clone())?, self.clusters.server());
        // External mode has no admin kubeconfig to rewrite. Issued kubeconfigs trust the CA, which does not change.
        let renewed = |_| std::future::ready(Ok(()));
        metrics.set_serving(true);
        self.tasks.spawn(certificates::renew(issuer, certificates, system_env(), since, renewed));
        Ok(())
    }
}

/// Stops serving logical clusters and unlocks the data directory.
pub(super) async fn close(served: Option<ClusterServer>) {
    let Some(ClusterServer { clusters, store, tasks, pending }) = served else { return };
    drop(pending);
    // Stop both concurrently: the listener waits for open requests, and watches end only when the server stops.
    tokio::join!(tasks.stop(), clusters.server().stop());
    store.close().await;
}

/// Returns the CA fingerprint that identifies a data directory, or `None` if the directory is new or unreadable.
pub(super) fn data_dir_id(dir: &Path) -> Option<String> {
    let identity = DataDir::inspect(dir).ok()?.identity().ok()??;
    Some(identity.authority.certificate().fingerprint())
}

pub(super) fn wrong_data_dir_message(dir: &Path, expected: &str, actual: Option<&str>) -> String {
    let path = dir.display();
    let problem = match actual {
        Some(actual) => format!("--data-dir {path} contains the clusters of another installation ({actual})"),
        None => format!("--data-dir {path} contains no clusters"),
    };
    format!(
        "{problem}. Use this platform's data directory ({expected}, according to annotation {DATA_DIR_ID} on Lease \
         {SYSTEM_NAMESPACE}/{LEASE}). If that directory is permanently lost, remove the annotation; the Clusters \
         that it stored then stay unhealthy until you delete them"
    )
}
