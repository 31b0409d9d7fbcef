//! The syncer of one host. It serves all of the host's virtual clusters with one queue and a fixed number of watches.
//!
//! # Guarantees
//! - Every reconcile compares one source with its copy, so a crash or an outage at any point is repaired.
//! - A copy is deleted only if the cluster is served and the store does not have its source.
//! - A source is deleted, or marked as lost, only after a live read shows that the host does not have its copy.
//! - Clusters take turns, and an idle cluster has no task and no timer.

mod claims;
mod data;
mod mirror;
mod namespace;
mod objects;
mod pods;
mod state;
mod tokens;
mod watches;
mod work;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use allotment_controllers::Controllers;
use allotment_controllers::framework::{Env, Next, ObjectKey, Queue, Reconcile, ReconcileError};
use allotment_controllers::runtimes::logical::Tenants;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_machinery::time;
use allotment_macros::async_impl;
use allotment_store::Tenant;
use allotment_workloads::{Kind, Object};
use kube::Client;
use tokio::time::Instant;
use tracing::debug;

use crate::api::Api;
use crate::cache::Cache;
use crate::connections::Connection;
use crate::host_namespace::HostNamespace;
use crate::names::{Source, VirtualCluster};
use crate::policy::Policy;
use crate::replica::VirtualClusters;
use crate::settings::Settings;
use crate::translate::mirror::new_event;
use crate::translate::namespace::Wiring;
use state::ClusterState;
pub(crate) use watches::{OWNED_KINDS, SHARED_KINDS};
use work::Work;

/// The delay before the syncer offers the host a rejected object again, unless something that it waits for changes.
const REJECTION_RETRY_INTERVAL: Duration = Duration::from_secs(60);

type Result<T> = std::result::Result<T, ReconcileError>;

/// The clients and dependencies of one leader term.
pub(crate) struct Leader {
    pub(crate) replica: Arc<VirtualClusters>,
    /// A client for the platform API that rejects writes after the term.
    pub(crate) platform: Client,
    pub(crate) tenants: Arc<dyn Tenants>,
    pub(crate) env: Env,
    /// The controllers own the provider, so a strong reference would form a cycle.
    pub(crate) controllers: OnceLock<Weak<Controllers>>,
}

impl Leader {
    pub(crate) fn controllers(&self) -> Option<Arc<Controllers>> {
        self.controllers.get()?.upgrade()
    }
}

pub(crate) struct Syncer {
    leader: Arc<Leader>,
    name: String,
    connection: Arc<Connection>,
    wiring: Wiring,
    cache: Cache,
    /// Each key holds a host namespace and a [`Work`].
    queue: Arc<Queue<ObjectKey, u64>>,
    clusters: Mutex<Clusters>,
    started: Instant,
}

#[derive(Default)]
struct Clusters {
    by_namespace: BTreeMap<String, Arc<ClusterState>>,
    by_tenant: BTreeMap<Tenant, Arc<ClusterState>>,
}

/// The context of one reconcile.
struct Scope<'a> {
    syncer: &'a Syncer,
    state: &'a ClusterState,
    cluster: &'a VirtualCluster,
    settings: &'a Settings,
    host: HostNamespace<'a>,
    /// A client for the virtual cluster.
    tenant: Api,
}

impl Syncer {
    pub(crate) fn new(leader: Arc<Leader>, name: &str, connection: Arc<Connection>, wiring: Wiring) -> Self {
        let (cache, queue, clusters) = Default::default();
        Syncer { leader, name: name.to_owned(), connection, wiring, cache, queue, clusters, started: Instant::now() }
    }

    /// Starts syncing a cluster that is served, unless that has started.
    pub(crate) fn add(&self, cluster: &VirtualCluster) {
        let mut clusters = self.clusters.lock().ignore_poison();
        if !clusters.by_tenant.contains_key(&cluster.tenant) {
            let state = Arc::new(ClusterState::new(cluster.clone()));
            clusters.by_namespace.insert(cluster.namespace.clone(), state.clone());
            clusters.by_tenant.insert(cluster.tenant.clone(), state.clone());
            self.enqueue(&state, &Work::Resync);
        }
    }

    /// Stops syncing a cluster. Its namespace is deleted once its Cluster and its data are gone.
    pub(crate) fn remove(&self, cluster: &VirtualCluster) {
        let mut clusters = self.clusters.lock().ignore_poison();
        clusters.by_namespace.remove(&cluster.namespace);
        clusters.by_tenant.remove(&cluster.tenant);
        self.queue.add(Work::Namespace.key(&cluster.namespace));
    }

    fn state(&self, namespace: &str) -> Option<Arc<ClusterState>> {
        self.clusters.lock().ignore_poison().by_namespace.get(namespace).cloned()
    }

    fn enqueue(&self, state: &ClusterState, work: &Work) {
        let rank = state.next_rank(self.started.elapsed().as_secs(), self.queue.is_empty());
        self.queue.add_ranked(work.key(&state.cluster.namespace), rank);
    }

    fn enqueue_all(&self, work: &Work) {
        let states: Vec<_> = self.clusters.lock().ignore_poison().by_tenant.values().cloned().collect();
        states.iter().for_each(|state| self.enqueue(state, work));
    }
}

#[async_impl]
impl Reconcile for Syncer {
    fn name(&self) -> &'static str {
        "syncer"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next> {
        let Some(work) = Work::of(key) else { return Ok(Next::Change) };
        let Some(state) = self.state(&key.namespace) else {
            return if work == Work::Namespace { self.sweep(&key.namespace).await } else { Ok(Next::Change) };
        };
        let (cluster, tenants) = (&state.cluster, &self.leader.tenants);
        if !tenants.is_served(cluster.tenant.as_str()) {
            return Ok(Next::After(Duration::ZERO));
        }
        let scope = Scope {
            syncer: self,
            state: &state,
            cluster,
            settings: &self.connection.settings,
            host: HostNamespace { api: &self.connection.api, cache: Some(&self.cache), cluster },
            tenant: Api(tenants.admin(cluster.tenant.as_str())),
        };
        let done = match work {
            Work::Resync => return Box::pin(scope.resync()).await,
            Work::Namespace => Box::pin(scope.sync_namespace()).await,
            Work::Dns => Box::pin(scope.sync_dns()).await,
            Work::Usage => Box::pin(scope.report_usage()).await,
            Work::Unused => {
                scope.enqueue_unused_data();
                Ok(())
            }
            Work::Nodes => Box::pin(scope.sync_nodes()).await,
            Work::Classes => Box::pin(scope.sync_classes()).await,
            Work::Object(source) => match source.kind {
                Kind::Pod => return Box::pin(scope.sync_pod(&source)).await,
                Kind::Service => return Box::pin(scope.sync_service(&source)).await,
                Kind::Ingress => return Box::pin(scope.sync_ingress(&source)).await,
                Kind::PersistentVolumeClaim => return Box::pin(scope.sync_claim(&source)).await,
                Kind::ConfigMap | Kind::Secret => Box::pin(scope.sync_data(&source)).await,
                Kind::Event => Box::pin(scope.sync_event(&source.name)).await,
                _ => Ok(()),
            },
        };
        done.map(|()| Next::Change)
    }
}

impl Scope<'_> {
    async fn read(&self, source: &Source) -> Result<Option<Object>> {
        self.syncer.leader.replica.sources.get(&self.cluster.tenant, source).await.map_err(ReconcileError::other)
    }

    async fn list(&self, kind: Kind, namespace: Option<&str>) -> Result<Vec<Object>> {
        let sources = &self.syncer.leader.replica.sources;
        sources.list(&self.cluster.tenant, kind, namespace).await.map_err(ReconcileError::other)
    }

    async fn keys(&self, kind: Kind) -> Result<Vec<Source>> {
        self.syncer.leader.replica.sources.keys(&self.cluster.tenant, kind).await.map_err(ReconcileError::other)
    }

    fn now(&self) -> jiff::Timestamp {
        self.syncer.leader.env.now()
    }

    fn enqueue(&self, work: &Work) {
        self.syncer.enqueue(self.state, work);
    }

    /// Returns why the host's current settings do not permit an object.
    fn violations(&self, kind: Kind, object: &Object) -> Option<String> {
        let classes = self.storage_classes();
        let policy = Policy { cluster: self.cluster, settings: self.settings, storage_classes: Some(&classes) };
        policy.check(kind, object).message()
    }

    /// Records a warning about an object, once for each message.
    async fn warn(&self, kind: Kind, object: &Object, reason: &str, message: &str) {
        let event = new_event(kind, object, reason, message, &time::format(self.now()));
        if let Err(error) = self.tenant.create(Kind::Event, event).await {
            debug!(%error, "did not record an Event");
        }
    }

    /// Returns the host's message, with the tenant's names, if `error` is a rejection. Otherwise returns the error.
    fn rejection(&self, error: ReconcileError, namespace: &str, sources: &[Source]) -> Result<String> {
        match &error {
            ReconcileError::Api(cause) => crate::api::rejection(cause).map(|message| {
                format!("the host rejected the request: {}", self.cluster.restore_names(message, namespace, sources))
            }),
            _ => None,
        }
        .ok_or(error)
    }

    /// Tells the tenant why an object has no copy, and schedules the next attempt.
    async fn report_rejection(&self, source: &Source, object: &Object, message: &str) -> Next {
        self.warn(source.kind, object, "FailedSync", message).await;
        Next::After(REJECTION_RETRY_INTERVAL)
    }
}
