//! A cluster that hosts control planes. All Seeds that refer to the same cluster share one [`Host`].
//!
//! Unless the cluster has control plane controllers of its own, the platform installs the CRDs and runs the
//! controllers against it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_api::controlplanes::{self, ComponentKind, ComponentSpec, NestedControlPlane, RuntimeKind, names};
use allotment_api::nodes::{self, NodePool};
use allotment_core::agent::Record;
use allotment_framework::{Env, ObjectKey, Operation, Queue, Synced, Tasks, is_conflict, run_watch};
use allotment_machinery::sync::IgnorePoison;
use allotment_machinery::version::Version;
use allotment_pki::KeySource;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, ListParams};
use kube::runtime::watcher::Event;
use kube::{Api, Client, CustomResourceExt, Resource, ResourceExt};
use serde_json::json;

use super::{FIELD_MANAGER, SHOOT_UID_LABEL, records};
use crate::ControllersBuilder;
use crate::controlplanes::{ControlPlaneOptions, PlaneObjects, Runtime};
use crate::instance::first_server;

/// CRD annotation with the UID of the `kube-system` namespace of the platform that runs the controllers.
const OPERATED_BY: &str = "agent.allotment.dev/operated-by";
/// CRD annotation with the version of that platform.
const INSTALLED_BY: &str = "agent.allotment.dev/installed-by";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The dependencies that all hosts share.
pub(super) struct HostContext {
    pub(super) platform: Client,
    pub(super) tasks: Tasks,
    pub(super) shoots: Arc<Queue<ObjectKey>>,
    pub(super) options: ControlPlaneOptions,
    pub(super) keys: Arc<dyn KeySource>,
    pub(super) env: Env,
}

pub(super) struct Host {
    pub(super) identity: String,
    /// A client that always uses the latest credentials.
    pub(super) client: Client,
    pub(super) context: Arc<HostContext>,
    latest: Arc<Mutex<Client>>,
    running: tokio::sync::Mutex<Option<Running>>,
}

/// What the Seeds of a cluster use. Nothing else is enabled, because runtimes and local nodes let the cluster's
/// administrators use the platform's machine.
#[derive(PartialEq)]
pub(super) struct Needs {
    pub(super) runtimes: BTreeSet<RuntimeKind>,
    pub(super) nodes: bool,
    pub(super) local_nodes: bool,
}

/// The tasks of a host. Dropping them leaves the control planes running.
struct Running {
    tasks: Tasks,
    runs_controllers: bool,
    enabled: Needs,
    runtimes: Vec<Arc<dyn Runtime>>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.tasks.stopping().cancel();
    }
}

impl Host {
    pub(super) fn new(identity: String, client: Client, context: Arc<HostContext>) -> Self {
        let latest = Arc::new(Mutex::new(client));
        let shared = latest.clone();
        let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let client = lock(&shared).clone();
            async move { client.send(request).await }
        });
        Host { identity, client: Client::new(service, "default"), context, latest, running: Default::default() }
    }

    /// Switches to `client` and starts or restarts the tasks. Returns whether the cluster has its own controllers.
    pub(super) async fn ensure(&self, client: Client, mut needed: Needs) -> kube::Result<bool> {
        *lock(&self.latest) = client;
        let mut running = self.running.lock().await;
        if let Some(current) = running.as_ref() {
            needed.runtimes.extend(&current.enabled.runtimes);
            needed.nodes |= current.enabled.nodes;
            needed.local_nodes |= current.enabled.local_nodes;
            if current.tasks.failure_signal().reason().is_none() && needed == current.enabled {
                return Ok(current.runs_controllers);
            }
        }
        let runs_controllers = !self.claim_crds(&needed).await?;
        if let Some(old) = running.take() {
            old.tasks.stop().await;
        }
        *running = Some(self.start(runs_controllers, needed));
        Ok(runs_controllers)
    }

    /// Returns the runtimes that keep this cluster's control planes on the platform's machine.
    pub(super) async fn runtimes(&self) -> Vec<Arc<dyn Runtime>> {
        self.running.lock().await.as_ref().map(|running| running.runtimes.clone()).unwrap_or_default()
    }

    pub(super) fn objects(&self, record: &Record) -> PlaneObjects<'_> {
        PlaneObjects { client: &self.client, manager: FIELD_MANAGER, key: record.key() }
    }

    pub(super) async fn create(&self, shoot: &ObjectKey, record: &Record, version: &str) -> kube::Result<()> {
        self.ensure_namespace(record).await?;
        let etcd = self.installed_etcd(record.site.runtime).await;
        let components = BTreeMap::from(ComponentKind::REFERENCED.map(|kind| {
            let version = if kind == ComponentKind::Etcd { etcd.clone() } else { Some(version.to_owned()) };
            (kind, ComponentSpec { version, ..ComponentSpec::default() })
        }));
        let metadata = records::metadata(record.key(), shoot, record);
        self.objects(record).create(metadata, record.site.runtime, components, version).await.map(drop)
    }

    pub(super) async fn ensure_namespace(&self, record: &Record) -> kube::Result<()> {
        let metadata = json!({"name": record.namespace, "labels": {SHOOT_UID_LABEL: record.shoot_uid}});
        let body = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}).to_string();
        let key = ObjectKey::cluster_wide(&record.namespace);
        match Operation::Create(&body).send::<Namespace>(&self.client, FIELD_MANAGER, &key).await {
            Err(error) if !is_conflict(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Deletes a control plane with its data, and then its namespace. Returns whether the control plane is gone.
    pub(super) async fn remove(&self, record: &Record, uses_cluster_api: bool) -> kube::Result<bool> {
        if !self.objects(record).delete().await? {
            return Ok(false);
        }
        // A control plane deletes its pools, but they are created first.
        let pools = self.pools(record).await?;
        for pool in &pools {
            self.delete_pool(record, &pool.name_any()).await?;
        }
        // An infrastructure provider needs the objects in the namespace until it has deleted the machines.
        if uses_cluster_api && !(self.objects(record).delete_cluster().await? && pools.is_empty()) {
            return Ok(false);
        }
        // The namespace can predate the Shoot, or hold the control plane of another one.
        let namespaces = Api::<Namespace>::all(self.client.clone());
        let planes = Api::<NestedControlPlane>::namespaced(self.client.clone(), &record.namespace);
        if let Some(namespace) = namespaces.get_opt(&record.namespace).await?
            && namespace.labels().contains_key(SHOOT_UID_LABEL)
            && namespace.metadata.deletion_timestamp.is_none()
            && planes.list_metadata(&ListParams::default().limit(1)).await?.items.is_empty()
        {
            namespaces.delete(&record.namespace, &DeleteParams::default()).await?;
        }
        Ok(true)
    }

    /// Returns the newest etcd that a local runtime has. Without one, the default channel decides.
    async fn installed_etcd(&self, kind: RuntimeKind) -> Option<String> {
        let runtime = self.runtimes().await.into_iter().find(|runtime| runtime.kind() == kind)?;
        let versions = self.context.options.channels.versions(ComponentKind::Etcd).map(|(version, _)| version);
        let mut releases = versions.filter(|version| !version.is_pre_release()).map(ToString::to_string);
        releases.rfind(|version| runtime.has_program(ComponentKind::Etcd, version))
    }

    /// Installs or updates the CRDs. Returns false if they belong to another installation.
    async fn claim_crds(&self, needs: &Needs) -> kube::Result<bool> {
        let platform = first_server(&self.context.platform).await?;
        let crds = Api::<CustomResourceDefinition>::all(self.client.clone());
        let existing = crds.get_metadata_opt(NestedControlPlane::crd_name()).await?;
        if existing.as_ref().is_some_and(|existing| existing.annotations().get(OPERATED_BY) != Some(&platform)) {
            return Ok(false);
        }
        let installed_by = existing.and_then(|crd| crd.annotations().get(INSTALLED_BY)?.parse::<Version>().ok());
        let is_newer = installed_by > VERSION.parse().ok();
        let of_nodes = if needs.nodes { nodes::crds() } else { Vec::new() };
        for mut crd in controlplanes::crds().into_iter().chain(of_nodes).filter(|crd| crd.spec.group == names::GROUP) {
            // Downgrading a CRD would drop stored fields.
            if is_newer && crds.get_metadata_opt(&crd.name_any()).await?.is_some() {
                continue;
            }
            crd.annotations_mut().insert(INSTALLED_BY.to_owned(), VERSION.to_owned());
            crd.annotations_mut().insert(OPERATED_BY.to_owned(), platform.clone());
            let key = ObjectKey::of(&crd.metadata);
            let body = json!(crd).to_string();
            Operation::Apply(&body).send::<CustomResourceDefinition>(&self.client, FIELD_MANAGER, &key).await?;
        }
        Ok(true)
    }

    fn start(&self, runs_controllers: bool, enabled: Needs) -> Running {
        let HostContext { tasks, options, keys, env, .. } = self.context.as_ref();
        let tasks = tasks.child();
        let planes = Api::<NestedControlPlane>::all(self.client.clone());
        tasks.spawn(run_watch(planes, SHOOT_UID_LABEL, Synced::default(), self.enqueue_shoot()));
        if enabled.nodes {
            let pools = Api::<NodePool>::all(self.client.clone());
            tasks.spawn(run_watch(pools, SHOOT_UID_LABEL, Synced::default(), self.enqueue_shoot()));
        }
        let mut runtimes = Vec::new();
        if !runs_controllers {
            let local = options.runtimes.iter().filter(|runtime| enabled.runtimes.contains(&runtime.kind()));
            runtimes.extend(local.filter_map(|runtime| runtime.fork_for(&self.identity, &self.context.platform)));
            let mut options = options.clone();
            (options.runtimes, options.disabled) = (runtimes.clone(), BTreeSet::new());
            let mut nodes = options.nodes.take().unwrap_or_default();
            nodes.machines.take_if(|_| !enabled.local_nodes);
            options.nodes = enabled.nodes.then_some(nodes);
            ControllersBuilder::new(&tasks, &self.client, env).control_planes(&options, keys.clone()).start();
        }
        Running { tasks, runs_controllers, enabled, runtimes }
    }

    /// Returns a handler that enqueues the Shoot of each changed object.
    fn enqueue_shoot<K: Resource>(&self) -> impl Fn(Event<K>) + use<K> {
        let shoots = self.context.shoots.clone();
        move |event| {
            if let Event::Apply(object) | Event::InitApply(object) | Event::Delete(object) = event
                && let Some(shoot) = records::shoot_of(object.meta())
            {
                shoots.add(shoot);
            }
        }
    }
}

fn lock(client: &Mutex<Client>) -> MutexGuard<'_, Client> {
    client.lock().ignore_poison()
}
