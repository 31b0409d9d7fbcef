//! Replicas on one etcd member, and the clusters and objects that fill them.

use std::collections::HashSet;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use allotment_fields::Fields as _;
use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use http::uri::Authority;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::watcher;
use kube::{Client, Config, ResourceExt as _};
use tempfile::{TempDir, tempdir};
use tokio::time::timeout;

use super::etcd::Etcd;
use crate::end_to_end::load::{CONFIG_MAPS_PATH, concurrently, create_config_map, fetch};
use crate::end_to_end::platform::{MAX_CONCURRENCY, create_request_and_access, start_platform_with, watch_secrets};
use crate::end_to_end::rest::{WAIT_TIMEOUT, get, wait_until};
use crate::end_to_end::server::Server;

/// The ConfigMaps of each cluster. With its 29 other keys, a cluster then has about 100 objects.
pub(super) const OBJECTS_PER_CLUSTER: usize = 71;
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The times from the start of a replica's process.
pub(super) struct Startup {
    /// Until an existing cluster has listed its objects there.
    pub(super) first_response: Duration,
    pub(super) ready: Duration,
}

pub(super) struct Installation {
    /// At the start, the first one is the leader.
    pub(super) replicas: Vec<Server>,
    pub(super) etcd: Etcd,
    /// The text of each cluster's kubeconfig.
    pub(super) clusters: Vec<String>,
    dir: TempDir,
}

impl Installation {
    pub(super) async fn start(binary: &Path, replicas: usize) -> Result<Installation> {
        let dir = tempdir()?;
        let etcd = Etcd::start(dir.path()).await?;
        let (leader, _) = start_platform_with(binary, dir.path(), &["--etcd-servers", &etcd.member.etcd_url()]).await?;
        let mut installation = Installation { replicas: vec![leader], etcd, clusters: Vec::new(), dir };
        while installation.replicas.len() < replicas {
            installation.replicas.push(installation.start_replica(binary).await?);
        }
        Ok(installation)
    }

    /// Starts a replica with an empty directory, and waits until it is ready.
    pub(super) async fn start_replica(&self, binary: &Path) -> Result<Server> {
        self.start_replica_in(binary, &TempDir::new_in(&self.dir)?.keep()).await
    }

    /// Like [`Installation::start_replica`], while a client of an existing cluster tries to use the new replica.
    pub(super) async fn time_startup(&self, binary: &Path) -> Result<(Server, Startup)> {
        let dir = TempDir::new_in(&self.dir)?.keep();
        let started = Instant::now();
        let ready = async {
            let replica = self.start_replica_in(binary, &dir).await?;
            anyhow::Ok((replica, started.elapsed()))
        };
        let first_response = async {
            self.wait_for_response(&dir).await?;
            anyhow::Ok(started.elapsed())
        };
        let ((replica, ready), first_response) = tokio::try_join!(ready, first_response)?;
        Ok((replica, Startup { first_response, ready }))
    }

    /// Waits until the replica in `dir` serves the last cluster, with that cluster's own credential.
    async fn wait_for_response(&self, dir: &Path) -> Result<()> {
        // The replica writes its kubeconfig only when it is ready, but records its address before it listens.
        let file = dir.join("data").join("address");
        wait_until("the replica's address", STARTUP_POLL_INTERVAL, async || Ok(file.exists())).await?;
        let address: Authority = std::fs::read_to_string(&file)?.trim().parse()?;
        let kubeconfig = Kubeconfig::from_yaml(self.clusters.last().context("there is no cluster")?)?;
        let client = connect_to(kubeconfig, Some(address)).await?;
        let responds = async || Ok(fetch(&client, CONFIG_MAPS_PATH).await.is_ok());
        wait_until("the replica's first response", STARTUP_POLL_INTERVAL, responds).await
    }

    async fn start_replica_in(&self, binary: &Path, dir: &Path) -> Result<Server> {
        let replica = Server::start_with(binary, dir, &["--etcd-servers", &self.etcd.member.etcd_url()]).await?;
        replica.ready_client().await?;
        Ok(replica)
    }

    /// Requests clusters with access. Returns the time until all have their kubeconfigs.
    pub(super) async fn add_clusters(&mut self, count: usize) -> Result<Duration> {
        let admin = self.replicas[0].client().await?;
        let mut events = watch_secrets(&admin).await?;
        let first = self.clusters.len();
        let started = Instant::now();
        let mut pending: HashSet<String> = (first..first + count).map(|number| format!("cluster-{number}")).collect();
        let create = async |name: String| create_request_and_access(&admin, &name).await;
        let creates = futures::stream::iter(pending.clone()).map(create).buffer_unordered(MAX_CONCURRENCY);
        let granted = async {
            while !pending.is_empty() {
                let event = timeout(WAIT_TIMEOUT, events.try_next()).await.context("no access")??;
                let event = event.context("the watch ended")?;
                let (watcher::Event::Apply(secret) | watcher::Event::InitApply(secret)) = event else { continue };
                if secret.owner_references().iter().any(|owner| pending.remove(&owner.name)) {
                    let kubeconfig = secret.data.and_then(|mut data| data.remove("kubeconfig"));
                    self.clusters.push(String::from_utf8(kubeconfig.context("a Secret has no kubeconfig")?.0)?);
                }
            }
            Ok(())
        };
        tokio::try_join!(creates.try_collect::<()>(), granted)?;
        Ok(started.elapsed())
    }

    /// Creates the objects of the numbered clusters, through all replicas and with each cluster's own credential.
    pub(super) async fn fill(&self, clusters: Range<usize>) -> Result<Duration> {
        let started = Instant::now();
        concurrently(clusters, async |cluster| {
            let client = self.connect(cluster).await?;
            for number in 0..OBJECTS_PER_CLUSTER {
                create_config_map(&client, number).await?;
            }
            Ok(())
        })
        .await?;
        Ok(started.elapsed())
    }

    /// Fails unless every cluster accepts its credential and has its objects.
    pub(super) async fn check_objects(&self) -> Result<()> {
        let path = format!("{CONFIG_MAPS_PATH}?fieldSelector=metadata.name!=kube-root-ca.crt");
        concurrently(0..self.clusters.len(), async |cluster| {
            let list = get(&self.connect(cluster).await?, &path).await?;
            let is_filled = |item: &&serde_json::Value| item["data"]["text"].is_string();
            let count = list.list("items").iter().filter(is_filled).count();
            ensure!(count == OBJECTS_PER_CLUSTER, "cluster {cluster} has {count} of its objects");
            Ok(())
        })
        .await
        .map(drop)
    }

    async fn connect(&self, cluster: usize) -> Result<Client> {
        connect(Kubeconfig::from_yaml(&self.clusters[cluster])?, &self.replicas[cluster % self.replicas.len()]).await
    }
}

/// Connects to `replica` instead of the kubeconfig's host, as a load balancer would. The client never retries.
pub(super) async fn connect(kubeconfig: Kubeconfig, replica: &Server) -> Result<Client> {
    let options = KubeConfigOptions::default();
    let own = Config::from_custom_kubeconfig(Kubeconfig::read_from(&replica.kubeconfig)?, &options).await?;
    connect_to(kubeconfig, own.cluster_url.authority().cloned()).await
}

async fn connect_to(kubeconfig: Kubeconfig, address: Option<Authority>) -> Result<Client> {
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    let mut url = config.cluster_url.into_parts();
    url.authority = address;
    config.cluster_url = http::Uri::from_parts(url)?;
    config.default_retry = false;
    Ok(Client::try_from(config)?)
}
