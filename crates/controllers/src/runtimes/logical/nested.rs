//! The logical runtime for NestedControlPlanes. It runs each one as a tenant, like a cluster of the `local` provider.
//!
//! Etcd is the tenant's key space, the API server is its endpoint on the shared listener, and the controller manager is
//! its part of the server's built-in controllers. The tenant's ID is the control plane's UID.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::controlplanes::{ApiEndpoint, ComponentKind, RuntimeKind};
use allotment_api::reasons::ControlPlaneReason;
use allotment_core::controlplanes::{
    ControlPlane, LogicalSettings, Network, Problem, Readiness, SecretKind, Secrets, WorkloadState,
};
use allotment_core::quota::FULL_PERCENT;
use allotment_framework::{ObjectKey, without_worker};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use allotment_pki::{
    CaBundle, CertificatePair, KeySource as _, PkiError, PrivateKey, PublicKey, RandomKeys, ServiceAccountKeys,
};
use futures::future::join3;
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::Client;

use super::nested_orphans::{self, PendingRecords, SeedRecords};
use super::tenants::{NestedServer, NestedTenants};
use crate::contract::records;
use crate::controlplanes::{DesiredWorkload, Notifier, Progress, Runtime, RuntimeError};
use crate::providers::kubeconfig::UntrustedKubeconfig;

/// How often the runtime checks the store's health and the usage of each control plane.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// Delay before each attempt to scan the store for orphans. The scan skips the tenants that have started by then.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);

/// The host of the control planes that the platform API stores.
const PLATFORM_HOST: &str = "platform";

/// The Secrets that a logical API server loads.
const SERVER_SECRETS: [SecretKind; 4] =
    [SecretKind::Ca, SecretKind::ServiceAccount, SecretKind::ApiServer, SecretKind::Kubeconfig];

/// The [`Runtime`] that starts no processes. Keep one for the lifetime of the API server, so that a restart of the
/// controllers interrupts no control plane.
pub struct NestedLogicalRuntime {
    tenants: Arc<dyn NestedTenants>,
    /// The ID of the API server that stores the control planes, if it is known.
    host: Option<String>,
    /// The control planes by UID.
    planes: Mutex<BTreeMap<String, Applied>>,
    /// Unset if the host is unknown.
    orphans: Option<PendingRecords>,
    /// Set in a fork with a known host.
    seed: Option<SeedRecords>,
}

/// What the runtime has applied for one control plane.
struct Applied {
    key: ObjectKey,
    /// The components that have replicas.
    running: BTreeMap<ComponentKind, Running>,
    server: Option<ServerInput>,
    /// The key that signs tokens while the Secret with the real one is missing.
    temporary_key: Option<PrivateKey>,
    /// The probe result that the controller saw last.
    reported: Probe,
}

#[derive(Clone)]
struct Running {
    version: String,
    secrets_revision: String,
}

/// The inputs of the API server's configuration. Keys are parsed only when these change.
#[derive(Clone, PartialEq)]
struct ServerInput {
    version: String,
    seats: Option<usize>,
    secrets: Secrets,
}

#[derive(Clone, Default, PartialEq)]
struct Probe {
    store_problem: Option<String>,
    is_full: bool,
}

impl Applied {
    fn new(key: ObjectKey) -> Self {
        Applied { key, running: BTreeMap::new(), server: None, temporary_key: None, reported: Probe::default() }
    }
}

impl fmt::Debug for NestedLogicalRuntime {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("NestedLogicalRuntime").finish_non_exhaustive()
    }
}

impl NestedLogicalRuntime {
    /// Creates a runtime that hosts its control planes in `tenants`.
    pub fn new(tenants: Arc<dyn NestedTenants>) -> Self {
        NestedLogicalRuntime {
            tenants,
            host: Some(PLATFORM_HOST.to_owned()),
            planes: Mutex::default(),
            orphans: Some(PendingRecords::default()),
            seed: None,
        }
    }

    async fn run_probes(&self, notifier: &Notifier) {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            // A replica can become the leader before it has loaded all tenants, so one check is not enough.
            self.adopt_served(notifier);
            if self.lock().is_empty() {
                continue;
            }
            let store_problem = self.tenants.store_problem().await;
            for (uid, applied) in self.lock().iter() {
                if applied.running.contains_key(&ComponentKind::Etcd)
                    && applied.reported != self.probe(uid, store_problem.clone())
                {
                    notifier.notify(&applied.key);
                }
            }
        }
    }

    /// Takes over the control planes that an earlier leader left served. Their reconcile stops those that were deleted.
    fn adopt_served(&self, notifier: &Notifier) {
        if let Some(host) = &self.host {
            self.adopt(self.tenants.served_for(host), notifier);
        }
    }

    /// Takes over the control planes that only the store knows, because they sleep or were deleted before this start.
    async fn adopt_unserved(&self, notifier: &Notifier) {
        let Some(host) = &self.host else { return };
        loop {
            tokio::time::sleep(SCAN_INTERVAL).await;
            match self.tenants.unserved_for(host).await {
                Ok(planes) => return self.adopt(planes, notifier),
                Err(error) => tracing::warn!(%error, "failed to list the stored control planes, retrying"),
            }
        }
    }

    fn adopt(&self, planes: Vec<(String, ObjectKey)>, notifier: &Notifier) {
        for (uid, key) in planes {
            self.lock().entry(uid).or_insert_with(|| {
                notifier.notify(&key);
                Applied::new(key)
            });
        }
    }

    /// Creates the key space if the control plane is new. Returns whether it exists.
    async fn ensure_storage(&self, plane: &ControlPlane) -> Result<bool, RuntimeError> {
        let exists = self.tenants.has_storage(&plane.uid).await.map_err(RuntimeError::other)?;
        if !exists && !plane.initialized {
            self.tenants.create_storage(&plane.uid).await.map_err(RuntimeError::other)?;
        }
        Ok(exists || !plane.initialized)
    }

    async fn ensure_server(&self, desired: &DesiredWorkload<'_>, seats: Option<usize>) -> Result<(), RuntimeError> {
        let plane = desired.plane;
        let loaded = self.with_plane(plane, |applied| applied.server.clone());
        let secret = |kind| desired.secrets.get(kind).or_else(|| loaded.as_ref()?.secrets.get(kind));
        let secrets = SERVER_SECRETS.iter().filter_map(|kind| Some((*kind, secret(kind)?.clone()))).collect();
        let input = ServerInput { version: desired.workload.version.clone(), seats, secrets };
        let serve = desired.component.spec.replicas() > 0 && self.running(plane, ComponentKind::Etcd).is_some();
        if loaded.as_ref() == Some(&input) && self.tenants.is_served(&plane.uid) == serve {
            return Ok(());
        }
        let (certificate, server) = input.parse(plane, self.token_keys(plane, &input)?)?;
        // A sleeping API server needs its certificate too, to respond with 503.
        self.tenants.set_certificate(&plane.uid, &certificate).map_err(RuntimeError::other)?;
        if serve {
            let has_controllers = self.running(plane, ComponentKind::ControllerManager).is_some();
            self.tenants.set_controllers_running(&plane.uid, has_controllers);
            without_worker(self.tenants.serve(&plane.uid, server)).await.map_err(RuntimeError::other)?;
        } else {
            self.tenants.suspend(&plane.uid).await;
        }
        self.with_plane(plane, |applied| applied.server = Some(input));
        Ok(())
    }

    /// Returns the keys for tokens. Without their Secret, it uses a temporary key, so that the data stays reachable.
    fn token_keys(&self, plane: &ControlPlane, input: &ServerInput) -> Result<ServiceAccountKeys, RuntimeError> {
        if input.secrets.contains_key(&SecretKind::ServiceAccount) || !plane.initialized {
            return Ok(input.load(plane, SecretKind::ServiceAccount, |public, private| {
                ServiceAccountKeys::new(PrivateKey::from_pem(private)?, &PublicKey::all_from_pem(public)?)
            })?);
        }
        let generated = RandomKeys.generate().map_err(RuntimeError::other)?;
        let key = self.with_plane(plane, |applied| applied.temporary_key.get_or_insert(generated).clone());
        ServiceAccountKeys::new(key, &[]).map_err(RuntimeError::other)
    }

    async fn stop(&self, plane: &ControlPlane, kind: ComponentKind) {
        match kind {
            ComponentKind::Etcd | ComponentKind::ApiServer => self.tenants.suspend(&plane.uid).await,
            ComponentKind::ControllerManager => self.tenants.set_controllers_running(&plane.uid, false),
            ComponentKind::Scheduler => {}
        }
        self.with_plane(plane, |applied| applied.running.remove(&kind));
    }

    fn probe(&self, uid: &str, store_problem: Option<String>) -> Probe {
        Probe { store_problem, is_full: self.tenants.percent_used(uid) >= FULL_PERCENT }
    }

    fn running(&self, plane: &ControlPlane, kind: ComponentKind) -> Option<Running> {
        self.lock().get(&plane.uid)?.running.get(&kind).cloned()
    }

    fn with_plane<T>(&self, plane: &ControlPlane, access: impl FnOnce(&mut Applied) -> T) -> T {
        access(self.lock().entry(plane.uid.clone()).or_insert_with(|| Applied::new(plane.key())))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Applied>> {
        self.planes.lock().ignore_poison()
    }
}

#[async_impl]
impl Runtime for NestedLogicalRuntime {
    fn kind(&self) -> RuntimeKind {
        RuntimeKind::Logical
    }

    fn fork(&self) -> Option<Arc<dyn Runtime>> {
        Some(Arc::new(NestedLogicalRuntime {
            host: None,
            orphans: None,
            ..NestedLogicalRuntime::new(self.tenants.clone())
        }))
    }

    fn fork_for(&self, host: &str, platform: &Client) -> Option<Arc<dyn Runtime>> {
        Some(Arc::new(NestedLogicalRuntime {
            host: Some(host.to_owned()),
            seed: Some(SeedRecords::new(platform.clone(), host)),
            ..NestedLogicalRuntime::new(self.tenants.clone())
        }))
    }

    async fn copy_data(&self, source: &ControlPlane, target: &ControlPlane) -> Result<(), RuntimeError> {
        self.tenants.copy_storage(&source.uid, &target.uid).await.map_err(RuntimeError::other)
    }

    async fn run(&self, notifier: Notifier) {
        // A control plane may have been deleted while the controllers were stopped.
        self.lock().values().for_each(|applied| notifier.notify(&applied.key));
        self.orphans.iter().flat_map(PendingRecords::owners).for_each(|key| notifier.notify(&key));
        let watch = async {
            if let Some(seed) = &self.seed {
                seed.watch(&notifier).await;
            }
        };
        join3(watch, self.run_probes(&notifier), self.adopt_unserved(&notifier)).await;
    }

    async fn prepare(&self, plane: &ControlPlane, _service: Option<&Service>) -> Result<Network, RuntimeError> {
        let url: http::Uri = self.tenants.endpoint(&plane.uid).server.parse().map_err(RuntimeError::other)?;
        let host = url.host().unwrap_or_default();
        let port = url.port_u16().unwrap_or(443);
        Ok(Network {
            endpoint: ApiEndpoint { host: host.trim_matches(['[', ']']).to_owned(), port: port.into() },
            tls_server_name: Some(plane.server_name()),
            internal_url: format!("https://{host}:{port}"),
            extra_sans: Vec::new(),
        })
    }

    async fn ensure(&self, desired: &DesiredWorkload<'_>) -> Result<WorkloadState, RuntimeError> {
        let plane = desired.plane;
        let kind = desired.component.kind;
        let settings = LogicalSettings::new(kind, &desired.component.spec);
        let has_replicas = desired.component.spec.replicas() > 0;
        match kind {
            ComponentKind::Etcd if self.ensure_storage(plane).await? => {
                self.tenants.register(&plane.uid, plane.key(), requested_cluster(desired), settings.max_bytes);
                if let Some(shoot) = records::shoot_of(&desired.component.metadata) {
                    self.tenants.set_shoot(&plane.uid, shoot);
                }
                if let Some(host) = &self.host {
                    self.tenants.set_host(&plane.uid, host);
                    // A store that rejects writes must still serve reads. The next reconcile retries.
                    if let Err(error) = self.tenants.store_owner(&plane.uid, host, &plane.key()).await {
                        tracing::warn!(object = %plane.key(), %error, "failed to store the owner marker");
                    }
                }
            }
            ComponentKind::Etcd => return Ok(data_loss()),
            ComponentKind::ApiServer => self.ensure_server(desired, settings.seats).await?,
            ComponentKind::ControllerManager => self.tenants.set_controllers_running(&plane.uid, has_replicas),
            ComponentKind::Scheduler => return Ok(WorkloadState::default()),
        }
        if has_replicas {
            let version = desired.workload.version.clone();
            let secrets_revision = desired.secrets_revision.to_owned();
            self.with_plane(plane, |applied| applied.running.insert(kind, Running { version, secrets_revision }));
        } else {
            self.stop(plane, kind).await;
        }
        Ok(WorkloadState { not_applied: settings.not_applied, ..self.observe(plane, kind).await? })
    }

    async fn observe(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<WorkloadState, RuntimeError> {
        let Some(running) = self.running(plane, kind) else { return Ok(WorkloadState::default()) };
        let mut state = WorkloadState {
            readiness: Readiness::Ready,
            version: Some(running.version),
            program: Some(RuntimeKind::Logical.to_string()),
            secrets_revision: Some(running.secrets_revision),
            ..WorkloadState::default()
        };
        let not_ready = |reason, message: &str| Readiness::NotReady(Problem::new(reason, message));
        match kind {
            ComponentKind::Etcd => {
                let probe = self.probe(&plane.uid, self.tenants.store_problem().await);
                if let Some(problem) = &probe.store_problem {
                    state.readiness = not_ready(ControlPlaneReason::ProbeFailed, problem);
                }
                state.quota_exceeded = probe.is_full.then(|| {
                    format!(
                        "the storage is at least {FULL_PERCENT}% full (see `allot top storage`); delete objects, or \
                         raise the NestedEtcd's spec.resources.limits.memory or --tenant-max-objects"
                    )
                });
                self.with_plane(plane, |applied| applied.reported = probe);
            }
            _ if self.tenants.is_served(&plane.uid) => {}
            ComponentKind::ApiServer => {
                state.readiness = not_ready(ControlPlaneReason::WaitingForEtcd, "etcd is not running");
            }
            ComponentKind::ControllerManager | ComponentKind::Scheduler => {
                state.readiness = not_ready(ControlPlaneReason::WaitingForAPIServer, "the API server is not running");
            }
        }
        Ok(state)
    }

    async fn remove(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<Progress, RuntimeError> {
        if self.running(plane, kind).is_some() {
            self.stop(plane, kind).await;
        }
        Ok(Progress::Done)
    }

    async fn stop_orphans(&self, key: &ObjectKey, live_uid: Option<&str>) {
        let is_orphan = |uid: &String, applied: &mut Applied| applied.key == *key && Some(uid.as_str()) != live_uid;
        let orphans: Vec<_> = self.lock().extract_if(.., is_orphan).collect();
        for (uid, applied) in orphans {
            if let Some(pending) = &self.orphans {
                let server = applied.server.as_ref();
                let serving = server.and_then(|server| server.secrets.get(&SecretKind::ApiServer)).map(Arc::as_ref);
                pending.add(key, &uid, server.map_or("", |server| server.version.as_str()), serving);
            }
            tracing::warn!(object = %key, uid, "a control plane was deleted without its finalizer; keeping its data");
            self.tenants.mark_orphaned(&uid);
            self.tenants.suspend(&uid).await;
        }
    }

    async fn reconcile_orphans(
        &self,
        host: &Client,
        key: &ObjectKey,
        stored: &[Arc<Secret>],
    ) -> Result<(), RuntimeError> {
        let Some(pending) = &self.orphans else { return Ok(()) };
        // A Secret on a Seed must not be able to delete data in the platform's store, so a fork ignores `stored`.
        let (platform, seed, stored) = match &self.seed {
            Some(seed) => (&seed.platform, Some(seed.label.as_str()), seed.records_of(key)),
            None => (host, None, stored.to_vec()),
        };
        let mut result = pending.store(platform, host, seed, self.tenants.as_ref(), key).await;
        for record in &stored {
            let applied = nested_orphans::apply_record(platform, host, seed, self.tenants.as_ref(), record).await;
            result = result.and(applied);
        }
        result
    }

    async fn purge(&self, plane: &ControlPlane) -> Result<Progress, RuntimeError> {
        self.tenants.remove(&plane.uid).await.map_err(RuntimeError::other)?;
        self.lock().remove(&plane.uid);
        let has_storage = self.tenants.has_storage(&plane.uid).await.map_err(RuntimeError::other)?;
        Ok(if has_storage { Progress::Pending } else { Progress::Done })
    }
}

impl ServerInput {
    fn parse(
        &self,
        plane: &ControlPlane,
        service_account_keys: ServiceAccountKeys,
    ) -> Result<(CertificatePair, NestedServer), Problem> {
        let authorities = match self.load(plane, SecretKind::Ca, |bundle, _| CaBundle::from_pem(bundle)) {
            Err(problem) if problem.reason == ControlPlaneReason::CAMissing => {
                self.issued_bundle(plane).ok_or(problem)?
            }
            result => result?,
        };
        let server =
            NestedServer { version: self.version.clone(), authorities, service_account_keys, seats: self.seats };
        Ok((self.load(plane, SecretKind::ApiServer, CertificatePair::from_pem)?, server))
    }

    /// Returns the copy of the CA bundle in the admin kubeconfig. A supplied kubeconfig may trust any other CA.
    fn issued_bundle(&self, plane: &ControlPlane) -> Option<CaBundle> {
        let secret = self.secrets.get(&SecretKind::Kubeconfig).filter(|secret| plane.owns(&secret.metadata))?;
        let kubeconfig = UntrustedKubeconfig::read(records::entry(secret, "value")?).ok()?;
        CaBundle::from_pem(&kubeconfig.certificate_authority).ok()
    }

    /// Parses a Secret's `tls.crt` and `tls.key`.
    fn load<T>(
        &self,
        plane: &ControlPlane,
        kind: SecretKind,
        parse: impl FnOnce(&str, &str) -> Result<T, PkiError>,
    ) -> Result<T, Problem> {
        let name = plane.secret_name(kind);
        let Some(secret) = self.secrets.get(&kind) else {
            return Err(Problem::new(ControlPlaneReason::CAMissing, format!("Secret {name} is missing; restore it")));
        };
        let entry = |key| records::entry(secret, key).unwrap_or_default();
        parse(entry("tls.crt"), entry("tls.key")).map_err(|error| {
            Problem::new(ControlPlaneReason::CAInvalid, format!("Secret {name} is invalid: {error}; correct it"))
        })
    }
}

/// Returns the Cluster for which the provider `nested` created the component.
fn requested_cluster(desired: &DesiredWorkload<'_>) -> Option<ObjectKey> {
    let cluster = desired.component.metadata.annotations.as_ref()?.get(records::CLUSTER)?;
    ObjectKey::parse(cluster).filter(|_| desired.plane.namespace == super::PLANES_NAMESPACE)
}

fn data_loss() -> WorkloadState {
    let message = "the server's data directory does not hold this control plane; start the server with the original \
                   --data-dir, or restore it from a backup";
    WorkloadState {
        readiness: Readiness::NotReady(Problem::new(ControlPlaneReason::DataLoss, message)),
        data_loss: Some(message.to_owned()),
        ..WorkloadState::default()
    }
}
