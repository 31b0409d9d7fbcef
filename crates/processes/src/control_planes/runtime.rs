//! Implements the controller's [`Runtime`] interface with local processes.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::controlplanes::{ApiEndpoint, ComponentKind, ComponentSpec, ComponentSummary, RuntimeKind};
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_controllers::controlplanes::{DesiredWorkload, NodeRuntime, Notifier, Progress, Runtime, RuntimeError};
use allotment_controllers::runtimes::etcd::Snapshot;
use allotment_core::controlplanes::update::has_untried_patches;
use allotment_core::controlplanes::{ControlPlane, Network, Problem, WorkloadState};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_macros::async_impl;
use allotment_system::files::create_private_dir;
use anyhow::{Context as _, Result};
use futures::future::{LocalBoxFuture, join_all};
use k8s_openapi::api::core::v1::{Container, Service};
use tokio::process::Command;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use tokio::time::timeout;

use super::child::Child;
use super::directory::{self, MemberId};
use super::etcd::{self, EtcdCluster};
use super::launch::{LOOPBACK, Launch, ProcessSpec, Template, image_version};
use super::members::Members;
use super::ports::Ports;
use super::programs::{self, Programs, Record};
use super::substitute::{self, FlagCheck};
use super::substitute_flags::KUBERNETES_VERSION;
use super::supervisor::Startup;
use super::{cgroup, handover, restore, unsupported, volumes};
use crate::assets::{Assets, Program};

const FLAG_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The runtime that runs control planes on this machine.
pub struct ProcessRuntime {
    root: PathBuf,
    pub(super) assets: Arc<Assets>,
    /// The path of this executable at startup. Linux reports another one after an upgrade has replaced the file.
    pub(super) executable: Option<PathBuf>,
    flag_check: FlagCheck,
    notifier: Arc<Mutex<Notifier>>,
    /// The supervised control planes, by UID.
    planes: Mutex<BTreeMap<String, Arc<AsyncMutex<Plane>>>>,
    port_reservation: Arc<Mutex<()>>,
}

pub(super) struct Plane {
    pub(super) members: Members,
    etcd: EtcdCluster,
}

impl Plane {
    /// Begins to stop a component. Returns whether it has stopped.
    fn stop(&self, kind: ComponentKind) -> Result<bool> {
        if kind == ComponentKind::Etcd {
            self.etcd.pause();
        }
        self.members.stop(kind)
    }
}

impl ProcessRuntime {
    /// Creates the runtime without touching the data directory.
    pub fn new(data_dir: &Path, assets: Arc<Assets>, flag_check: FlagCheck) -> Self {
        ProcessRuntime {
            root: directory::root(data_dir),
            assets,
            flag_check,
            executable: std::env::current_exe().ok(),
            notifier: Arc::default(),
            planes: Mutex::default(),
            port_reservation: Arc::default(),
        }
    }

    /// Returns a control plane's members, and adopts them on first use.
    pub(super) async fn supervised(&self, plane: &ControlPlane) -> Result<OwnedMutexGuard<Plane>> {
        let dir = directory::join(&self.root, &plane.uid)?;
        let create = || {
            let notifier = self.notifier.clone();
            let key = plane.key();
            let members = Members::new(dir, Arc::new(move || notifier.lock().ignore_poison().notify(&key)));
            Arc::new(AsyncMutex::new(Plane { members, etcd: EtcdCluster::default() }))
        };
        let entry = self.planes.lock().ignore_poison().entry(plane.uid.clone()).or_insert_with(create).clone();
        let mut supervised = entry.lock_owned().await;
        supervised.members.adopt()?;
        Ok(supervised)
    }

    /// Completes a pending restore, and returns the control plane's ports.
    fn ensure_directory(&self, plane: &mut Plane) -> Result<Ports> {
        let dir = &plane.members.dir;
        create_private_dir(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        if restore::is_pending(dir) {
            if !plane.members.stop_in_order()? {
                return Err(Problem::new(Reason::Starting, "the control plane is stopping to restore a backup").into());
            }
            restore::complete(dir).context("cannot restore the backup")?;
            plane.etcd = EtcdCluster::default();
        }
        if Ports::load(dir)?.is_none() && Record::load(dir)? == Record::Missing {
            Record::Undecided.save(dir)?;
        }
        let _guard = self.port_reservation.lock().ignore_poison();
        Ports::reserve(&self.root, dir)
    }

    async fn ensure_workload(&self, desired: &DesiredWorkload<'_>) -> Result<WorkloadState> {
        let DesiredWorkload { plane, component, workload, secrets_revision, external_etcd, .. } = *desired;
        let kind = workload.kind;
        let replicas = component.spec.replicas().unsigned_abs();
        let mut supervised = self.supervised(plane).await?;
        let ports = self.ensure_directory(&mut supervised)?;
        if replicas == 0 {
            supervised.stop(kind)?;
            return Ok(supervised.members.observe(plane, kind));
        }

        let Plane { members, etcd } = &mut *supervised;
        let pod = workload.stateful_set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
        let pod = pod.context("the template has no pod")?;
        let container = pod.containers.iter().find(|container| container.name == kind.program());
        let container = container.with_context(|| format!("the template has no container {}", kind.program()))?;
        // Renewed certificates must reach the running process even if its update fails below.
        let mounts = volumes::ensure(&members.dir, desired, container, pod.volumes.as_deref().unwrap_or_default())?;
        let version = container.image.as_deref().and_then(|it| image_version(kind, it)).unwrap_or(&workload.version);
        check_container(kind, container, version, &workload.version)?;
        let (program, is_substitute) = self.select_program(members, desired, ports, version).await?;
        let uid = handover::original_uid(&members.dir)?.unwrap_or_else(|| plane.uid.clone());
        let plane = &ControlPlane { uid, ..plane.clone() };
        let program = &program;
        let template =
            Template { plane, container, program, is_substitute, ports, mounts, secrets_revision, external_etcd };

        let first = MemberId::first(kind);
        let spec = template.spec(first);
        if has_untried_patches(component) {
            check_startup(members, kind, &template)?;
        }
        let is_changed = |old: &ProcessSpec| old.args != spec.args || old.program != spec.program;
        if members.state(first).desired_spec().map_or(!component.spec.patches.is_empty(), is_changed) {
            check_flags(&members.dir, kind, &spec, self.flag_check).await?;
        }
        let mut state = if kind == ComponentKind::Etcd {
            etcd.ensure(members, &template, replicas).await?
        } else {
            let uses_etcd = kind == ComponentKind::ApiServer && !external_etcd;
            let peer_args = if uses_etcd { vec![etcd::servers_flag(&members.dir, ports)?] } else { Vec::new() };
            let current = members.state(first);
            let revision = current.desired_spec().map_or(0, |spec| spec.peer_revision);
            let restarts = uses_etcd && etcd.has_outgrown(&current);
            let spec = ProcessSpec { peer_revision: revision.wrapping_add(restarts.into()), ..spec };
            members.set_desired(first, Some(Launch { spec, peer_args, needs_data: false }))?;
            members.observe(plane, kind)
        };
        state.not_applied.extend(unsupported::fallback(version, &program.version));
        state.not_applied.extend(unsupported::not_applied(kind, &component.spec, &template));
        Ok(state)
    }

    pub(super) async fn stop(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<Progress, RuntimeError> {
        let stopped = self.supervised(plane).await.and_then(|it| it.stop(kind)).map_err(runtime_error)?;
        Ok(if stopped { Progress::Done } else { Progress::Pending })
    }

    /// Submits the data. The runtime switches to it before it starts any member again.
    async fn submit_snapshot(&self, plane: &ControlPlane, version: &str, snapshot: Snapshot) -> Result<()> {
        let ports = self.ensure_directory(&mut *self.supervised(plane).await?)?;
        let etcdutl = self.find_program(ComponentKind::Etcd, version).await??.path.with_file_name("etcdutl");
        let data_dir = self.root.parent().unwrap_or(&self.root);
        restore::Restore::unpack(data_dir, &etcdutl, snapshot, ports).await?.submit(&plane.uid).map(drop)
    }

    /// Returns the program that runs a component, and whether it is a substitute.
    async fn select_program(
        &self,
        members: &Members,
        desired: &DesiredWorkload<'_>,
        ports: Ports,
        version: &str,
    ) -> Result<(Program, bool)> {
        let kind = desired.workload.kind;
        let installed = self.find_program(kind, version).await?;
        if kind == ComponentKind::Etcd {
            return Ok((installed?, false));
        }
        match programs::ensure(members, desired, ports, installed.is_ok()).await? {
            Programs::Upstream => Ok((installed.map_err(|missing| substitute::cannot_replace(kind, missing))?, false)),
            Programs::Substitutes if kind == ComponentKind::Scheduler => {
                Err(substitute::has_no_nodes(&self.assets).into())
            }
            Programs::Substitutes => {
                let path = self.executable.clone().context("cannot find the path of this executable")?;
                Ok((Program { path, version: version.to_owned() }, true))
            }
        }
    }

    pub(super) async fn find_program(&self, kind: ComponentKind, version: &str) -> Result<Result<Program, Problem>> {
        let assets = self.assets.clone();
        let version = version.to_owned();
        // The lookup may run programs to learn their versions.
        Ok(tokio::task::spawn_blocking(move || assets.find(kind.program(), &version)).await?)
    }
}

#[async_impl]
impl Runtime for ProcessRuntime {
    fn kind(&self) -> RuntimeKind {
        RuntimeKind::Process
    }

    fn has_program(&self, kind: ComponentKind, version: &str) -> bool {
        // Beside any installed Kubernetes, the substitutes would win requests for the newest version.
        let offers_substitutes = || self.assets.installed(ComponentKind::ApiServer.program()).next().is_none();
        self.assets.find(kind.program(), version).is_ok_and(|program| program.version == version)
            || (kind != ComponentKind::Etcd && version == KUBERNETES_VERSION && offers_substitutes())
    }

    async fn ignored_settings(
        &self,
        role: ComponentKind,
        spec: &ComponentSpec,
        running: &[ComponentSummary],
    ) -> Vec<String> {
        let assets = self.assets.clone();
        let spec = spec.clone();
        let running = running.to_vec();
        let predict = move || unsupported::predict(&assets, role, &spec, &running);
        tokio::task::spawn_blocking(predict).await.unwrap_or_default()
    }

    fn fork(&self) -> Option<Arc<dyn Runtime>> {
        Some(Arc::new(ProcessRuntime {
            flag_check: self.flag_check,
            root: self.root.clone(),
            assets: self.assets.clone(),
            executable: self.executable.clone(),
            notifier: Arc::default(),
            planes: Mutex::default(),
            port_reservation: self.port_reservation.clone(),
        }))
    }

    fn install_command(&self) -> Option<String> {
        Some(self.assets.install_command())
    }

    async fn run(&self, notifier: Notifier) {
        /// Ends supervision when the controllers stop, because another replica may take over.
        struct Supervision<'a>(&'a ProcessRuntime);
        impl Drop for Supervision<'_> {
            fn drop(&mut self) {
                self.0.planes.lock().ignore_poison().clear();
            }
        }
        let _supervision = Supervision(self);
        *self.notifier.lock().ignore_poison() = notifier;
        // Changes before this point went to the previous notifier.
        let planes: Vec<_> = self.planes.lock().ignore_poison().values().cloned().collect();
        for plane in planes {
            (plane.lock().await.members.on_change)();
        }
        std::future::pending().await
    }

    async fn prepare(&self, plane: &ControlPlane, _: Option<&Service>) -> Result<Network, RuntimeError> {
        let mut supervised = self.supervised(plane).await.map_err(runtime_error)?;
        let port = self.ensure_directory(&mut supervised).map_err(runtime_error)?.apiserver();
        Ok(Network {
            endpoint: ApiEndpoint { host: LOOPBACK.to_owned(), port: port.into() },
            internal_url: format!("https://{LOOPBACK}:{port}"),
            ..Network::default()
        })
    }

    async fn ensure(&self, desired: &DesiredWorkload<'_>) -> Result<WorkloadState, RuntimeError> {
        self.ensure_workload(desired).await.map_err(runtime_error)
    }

    async fn observe(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<WorkloadState, RuntimeError> {
        let supervised = self.supervised(plane).await.map_err(runtime_error)?;
        match kind {
            ComponentKind::Etcd => {
                supervised.etcd.pause();
                supervised.etcd.observe(&supervised.members, plane).map_err(runtime_error)
            }
            _ => Ok(supervised.members.observe(plane, kind)),
        }
    }

    async fn remove(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<Progress, RuntimeError> {
        self.stop(plane, kind).await
    }

    fn nodes(&self) -> Option<&dyn NodeRuntime> {
        Some(self)
    }

    async fn restore(&self, plane: &ControlPlane, version: &str, snapshot: Snapshot) -> Result<(), RuntimeError> {
        self.submit_snapshot(plane, version, snapshot).await.map_err(runtime_error)
    }

    async fn purge(&self, plane: &ControlPlane) -> Result<Progress, RuntimeError> {
        let supervised = self.supervised(plane).await.map_err(runtime_error)?;
        if !supervised.members.stop_in_order().map_err(runtime_error)? {
            return Ok(Progress::Pending);
        }
        directory::remove(&supervised.members.dir).map_err(runtime_error)?;
        self.planes.lock().ignore_poison().remove(&plane.uid);
        Ok(Progress::Done)
    }
}

impl fmt::Debug for ProcessRuntime {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ProcessRuntime").field("root", &self.root).finish_non_exhaustive()
    }
}

/// Stops all control planes in a data directory, keeps their data, and returns how many were running.
///
/// The server must have exited, or it restarts them.
pub fn stop_all(data_dir: &Path) -> LocalBoxFuture<'_, Result<usize>> {
    Box::pin(async move {
        let dirs = directory::entries(&directory::root(data_dir))?;
        let results = join_all(dirs.iter().filter(|dir| dir.is_dir()).map(|dir| stop_plane(dir))).await;
        results.into_iter().map(|was_running| was_running.map(usize::from)).sum()
    })
}

async fn stop_plane(dir: &Path) -> Result<bool> {
    let mut was_running = false;
    for id in ComponentKind::ALL.into_iter().rev().flat_map(MemberId::with_sidecars) {
        if let Some(mut child) = Child::adopt(dir, id).with_context(|| format!("cannot read {}", dir.display()))? {
            child.stop().await;
            cgroup::remove(dir, id);
            was_running = true;
        }
    }
    Ok(was_running)
}

/// Rejects patches that would run another program on this machine, or bypass the version skew rules.
fn check_container(kind: ComponentKind, container: &Container, image: &str, template: &str) -> Result<(), Problem> {
    let program = kind.program();
    let cause = if container.command.iter().flatten().next().is_some_and(|it| !Path::new(it).ends_with(program)) {
        format!("the process runtime runs only {program}; remove the command, and use --assets for another build")
    } else if image.split('.').take(2).ne(template.split('.').take(2)) {
        format!("the image has version {image}, but the template has {template}; set spec.version instead")
    } else {
        return Ok(());
    };
    Err(Problem::new(Reason::PatchInvalid, format!("spec.patches: {cause}")))
}

/// Rejects changed patches with which a member has failed to start, so that the controller restores the previous ones.
///
/// A failure after a version change is not blamed on them, because the new program may have changed the data.
fn check_startup(members: &Members, kind: ComponentKind, template: &Template<'_>) -> Result<(), Problem> {
    for (id, state) in members.active(kind) {
        let peer_revision = state.desired_spec().map_or(0, |spec| spec.peer_revision);
        let spec = ProcessSpec { peer_revision, ..template.spec(id) };
        if let Startup::Failed(failure) = &state.startup
            && state.desired_spec() == Some(&spec)
            && state.version.as_ref() == Some(&spec.version)
        {
            let log = id.file(&members.dir, "log");
            let message = format!("spec.patches: {id} {failure}; see {}, and correct the patch", log.display());
            return Err(Problem::new(Reason::PatchInvalid, message));
        }
    }
    Ok(())
}

/// Lets the program parse its new flags, so that a mistyped one does not take down the running process.
async fn check_flags(dir: &Path, kind: ComponentKind, spec: &ProcessSpec, check: FlagCheck) -> Result<()> {
    if spec.is_substitute {
        return Ok(substitute::check_flags(kind, &spec.args, check)?);
    }
    let mut command = Command::new(&spec.program);
    command.arg("--version").args(&spec.args).env_clear().current_dir(dir).stdin(Stdio::null()).kill_on_drop(true);
    let failure = || format!("cannot run {}", spec.program.display());
    let output = timeout(FLAG_CHECK_TIMEOUT, command.output()).await.with_context(failure)?.with_context(failure)?;
    if output.status.success() {
        return Ok(());
    }
    let log = String::from_utf8_lossy(&output.stderr);
    // Kubernetes prefixes the cause, and etcd prints it before its usage.
    let cause = log.lines().find_map(|line| line.strip_prefix("Error: ")).or(log.lines().next()).unwrap_or_default();
    let message =
        format!("spec.patches: {} {} rejects its flags: {cause}; correct the patch", kind.program(), spec.version);
    Err(Problem::new(Reason::PatchInvalid, message).into())
}

pub(super) fn runtime_error(error: anyhow::Error) -> RuntimeError {
    error.downcast().map_or_else(|error| RuntimeError::other(format!("{error:#}")), RuntimeError::Blocked)
}
