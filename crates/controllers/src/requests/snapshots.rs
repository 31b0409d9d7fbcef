//! Takes and releases the data of ClusterSnapshots, following the plans of `allotment_core::snapshots`.

mod volumes;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::hosts;
use allotment_api::names::CLUSTER_NAME;
use allotment_api::reasons::SnapshotReason;
use allotment_api::requests::{Cluster, ClusterRequest, ClusterSnapshot, SnapshotContent};
use allotment_api::restored::id_of;
use allotment_core::loaded_images::LoadedImages;
use allotment_core::metadata::{annotation, has_finalizer, is_forced, whole_seconds};
use allotment_core::requests::{copied_snapshot, is_provisioned};
use allotment_core::snapshots::signatures::take_message;
use allotment_core::snapshots::upload::{awaits_file, observe_upload};
use allotment_core::snapshots::volumes::DataIndex;
use allotment_core::snapshots::{
    SnapshotPlan, Stored, decide_replacement, decide_snapshot, desired_while_deleting, needs_replacement, taken_id,
    volume_progress, with_details,
};
use allotment_framework::{
    Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit, error_chain, new_event, with_timeout,
    without_worker,
};
use allotment_macros::async_impl;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::ListParams;
use kube::{Api, Client, Resource as _, ResourceExt as _};
use serde_json::json;

use super::cache::{RequestsCache, State};
use super::scheduler::SchedulingLock;
use super::snapshot_volumes::SnapshotHosts;
use crate::area::{Executor, Registry, Step, run_steps};
use crate::contract::ClusterContext;
use crate::runtimes::logical::{LogicalRuntime, SnapshotError, SnapshotInfo, SnapshotRequest, Snapshots};

const MANAGER: &str = "allot-snapshots";
/// Maximum steps per reconcile. A new snapshot needs four.
const MAX_STEPS: usize = 8;
/// The delay before another attempt, while the source or the store is unavailable or a copy is unfinished.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The time that a deletion waits for unfinished copies. They take milliseconds unless their provider is down.
const COPY_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which data without a ClusterSnapshot is released. Only a removed finalizer or a restore leaves any.
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

/// Registers the controller and the sweep.
pub(super) fn register(
    registry: &mut Registry,
    cache: &Arc<RequestsCache>,
    runtime: Arc<LogicalRuntime>,
    hosts: Option<Arc<dyn SnapshotHosts>>,
    env: Env,
    scheduling_lock: SchedulingLock,
) {
    let client = registry.client.clone();
    let executor = Arc::new(Executor::new(client.clone(), MANAGER, cache.clone()));
    let controller =
        SnapshotController { client, executor, cache: cache.clone(), runtime, hosts, env, scheduling_lock };
    registry.task(controller.clone().sweep_periodically());
    registry.controller(cache, &cache.queues.snapshots, controller);
}

#[derive(Clone)]
struct SnapshotController {
    client: Client,
    executor: Arc<Executor<State>>,
    cache: Arc<RequestsCache>,
    runtime: Arc<LogicalRuntime>,
    /// Unset if the platform runs no virtual clusters.
    hosts: Option<Arc<dyn SnapshotHosts>>,
    env: Env,
    scheduling_lock: SchedulingLock,
}

#[async_impl]
impl Reconcile for SnapshotController {
    fn name(&self) -> &'static str {
        "clustersnapshots"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Some((mut snapshot, store)) = self.cached(key).zip(self.runtime.tenants().snapshots()) else {
            return Ok(Next::Change);
        };
        if self.cache.read().index.has_forged_id(&snapshot) {
            return self.hold(&snapshot).await;
        }
        if snapshot.metadata.deletion_timestamp.is_some() {
            return self.finalize(store, key).await;
        }
        let mut replacement = None;
        if needs_replacement(&snapshot) {
            replacement = Some(self.replace(store, &snapshot).await?);
            snapshot = self.cached(key).unwrap_or(snapshot);
        }
        let id = taken_id(&snapshot);
        let stored = self.describe(store, &snapshot, &id).await;
        let step = |stored| self.step(store, key, &id, stored, replacement.as_ref());
        let next = run_steps(MAX_STEPS, stored, step).await?;

        let mut is_done = self.release_volumes(key).await.is_none();
        let Some(snapshot) = self.cached(key) else { return Ok(next) };
        if snapshot.spec.serial.is_some() {
            is_done &= self.release(store, &snapshot, |id| !is_in_use(&snapshot, id), true).await?;
        }
        if !is_done || needs_replacement(&snapshot) {
            return Ok(Next::After(RETRY_INTERVAL));
        }
        let has_data = !DataIndex::known(&snapshot).versions.is_empty();
        Ok(if has_data && next == Next::Change { Next::After(volumes::CHECK_INTERVAL) } else { next })
    }
}

impl SnapshotController {
    fn cached(&self, key: &ObjectKey) -> Option<Arc<ClusterSnapshot>> {
        self.cache.read().snapshots.get(key).cloned()
    }

    /// Returns what the store and the hosts have of a version.
    async fn describe(&self, store: &dyn Snapshots, snapshot: &ClusterSnapshot, id: &str) -> Stored {
        let stored = store.describe(id).await.transpose().map_or(Stored::Absent, |it| to_stored(snapshot, it));
        self.observe_volumes(snapshot, id, stored).await
    }

    async fn step(
        &self,
        store: &dyn Snapshots,
        key: &ObjectKey,
        id: &str,
        stored: Stored,
        replacement: Option<&Stored>,
    ) -> Result<Step<Stored>, ReconcileError> {
        // Such a change has caused another reconcile.
        let is_current = |it: &Arc<ClusterSnapshot>| taken_id(it) == id && it.metadata.deletion_timestamp.is_none();
        let Some(snapshot) = self.cached(key).filter(is_current) else { return Ok(Step::AWAIT_CHANGE) };
        let now = self.env.now();
        Ok(match decide_snapshot(&snapshot, &stored, now) {
            SnapshotPlan::Take => Step::Continue(self.take(store, &snapshot, id).await?),
            SnapshotPlan::Update(desired) => {
                self.update(&snapshot, &desired).await?;
                Step::Continue(stored)
            }
            SnapshotPlan::Report(desired) => {
                let desired = with_details(&self.cache.read().index, &snapshot, desired, replacement, now);
                self.report(&snapshot, &desired).await?;
                let is_changing = match stored {
                    Stored::Delayed(_) | Stored::TakingVolumes(_) => true,
                    // No write reports that the replica of an upload has died.
                    Stored::AwaitingFile(_) => !awaits_file(&snapshot),
                    _ => false,
                };
                Step::Done(if is_changing { Next::After(RETRY_INTERVAL) } else { Next::Change })
            }
        })
    }

    /// Stores the objects that the spec asks for beside the current ones. One write then switches to them.
    async fn replace(&self, store: &dyn Snapshots, snapshot: &ClusterSnapshot) -> Result<Stored, ReconcileError> {
        let id = snapshot.desired_data_id();
        let stored = match self.describe(store, snapshot, &id).await {
            Stored::Absent => self.take(store, snapshot, &id).await?,
            stored => stored,
        };
        if let Some(desired) = decide_replacement(snapshot, &stored) {
            self.update(snapshot, &desired).await?;
        }
        Ok(stored)
    }

    /// Releases the selected data of a snapshot. Returns `false` if it has kept some for an unfinished copy.
    async fn release(
        &self,
        store: &dyn Snapshots,
        snapshot: &ClusterSnapshot,
        is_selected: impl Fn(&str) -> bool,
        may_wait: bool,
    ) -> Result<bool, ReconcileError> {
        let uid = id_of(&snapshot.metadata).to_owned();
        let listed = if snapshot.spec.serial.is_some() {
            store.list().await.map_err(ReconcileError::other)?
        } else {
            Vec::new()
        };
        let later = listed.into_iter().map(|info| info.id).filter(|id| id.starts_with(&format!("{uid}-")));
        for id in later.chain([uid.clone()]).filter(|id| is_selected(id)).collect::<Vec<_>>() {
            // A provisioned copy has the objects, even if it still waits for the volumes.
            if may_wait && self.has_copy(&id, |copy| !is_provisioned(copy)).await {
                return Ok(false);
            }
            store.release(&id).await.map_err(ReconcileError::other)?;
        }
        Ok(true)
    }

    async fn take(
        &self,
        store: &dyn Snapshots,
        snapshot: &ClusterSnapshot,
        id: &str,
    ) -> Result<Stored, ReconcileError> {
        if snapshot.spec.from_file {
            return Ok(observe_upload(snapshot, self.env.now()));
        }
        let namespace = snapshot.namespace().unwrap_or_default();
        let source_uid = annotation(&snapshot.metadata, ClusterSnapshot::SOURCE_UID).unwrap_or_default();
        let message = || take_message(&namespace, source_uid);
        if source_uid.is_empty() || !self.cache.read().index.is_signed(&snapshot.metadata, message) {
            let cause = "the snapshot may have been written without the platform's admission webhooks; create it again";
            return Ok(Stored::Refused(cause.to_owned()));
        }
        let source = self.read_source(&namespace, &snapshot.spec.cluster_request_ref.name).await?;
        let Some(cluster) = source.filter(|cluster| cluster.metadata.uid.as_deref() == Some(source_uid)) else {
            let cause = "the source was deleted before the snapshot was taken; take a snapshot of another cluster";
            return Ok(Stored::Refused(cause.to_owned()));
        };
        let Some(tenant) = self.runtime.read_record(&ClusterContext::of(&cluster, None)).await? else {
            return Ok(to_stored(snapshot, Err(SnapshotError::SourceNotServed)));
        };
        // The store keeps this for `to_content`, so that the status can be rebuilt without the source.
        let record = json!([cluster.spec.cluster_provider_ref, has_finalizer(&cluster.metadata, hosts::FINALIZER)]);
        let mut request = SnapshotRequest::new(id, &tenant.id, &namespace, &record.to_string());
        request.images = match LoadedImages::of(&cluster.metadata) {
            Ok(images) => images.0,
            Err(damage) => return Ok(Stored::Refused(damage.to_string())),
        };
        // The objects come last, so their marker also proves that the data is complete.
        if snapshot.spec.has_volumes()
            && let Some(unfinished) = self.take_volumes(snapshot, &cluster, &mut request).await
        {
            return Ok(unfinished);
        }
        Ok(to_stored(snapshot, without_worker(store.take(&request)).await))
    }

    /// Reads a request's Cluster from the API server, because a stale cache must not cause a permanent failure.
    async fn read_source(&self, namespace: &str, name: &str) -> Result<Option<Cluster>, kube::Error> {
        let requests = Api::<ClusterRequest>::namespaced(self.client.clone(), namespace);
        let request = with_timeout(requests.get_opt(name)).await?;
        let bound = request.and_then(|it| ObjectKey::parse(annotation(&it.metadata, CLUSTER_NAME)?));
        let Some(key) = bound else { return Ok(None) };
        let clusters = Api::<Cluster>::namespaced(self.client.clone(), &key.namespace);
        with_timeout(clusters.get_opt(&key.name)).await
    }

    async fn finalize(&self, store: &dyn Snapshots, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let mut obstacle = self.release_volumes(key).await;
        let is_terminating = |it: &Arc<ClusterSnapshot>| it.metadata.deletion_timestamp.is_some();
        let Some(snapshot) = self.cached(key).filter(is_terminating) else { return Ok(Next::Change) };
        let snapshot = &*snapshot;
        let metadata = &snapshot.metadata;
        let now = self.env.now();
        let may_wait = metadata.deletion_timestamp.as_ref().is_some_and(|since| now < since.0 + COPY_TIMEOUT);
        if !self.release(store, snapshot, |_| true, may_wait && !is_forced(metadata)).await? {
            obstacle.get_or_insert_with(|| "waiting for the copies that are being created".to_owned());
        }
        if let Some(obstacle) = obstacle {
            self.report(snapshot, &desired_while_deleting(snapshot, &obstacle, now)).await?;
            return Ok(Next::After(RETRY_INTERVAL));
        }
        self.remove_finalizer(snapshot).await
    }

    /// Leaves alone the data that a forged ID leads to. The sweep releases the snapshot's own data once it is deleted.
    async fn hold(&self, snapshot: &ClusterSnapshot) -> Result<Next, ReconcileError> {
        if snapshot.metadata.deletion_timestamp.is_some() {
            return self.remove_finalizer(snapshot).await;
        }
        Ok(Next::Change)
    }

    async fn remove_finalizer(&self, snapshot: &ClusterSnapshot) -> Result<Next, ReconcileError> {
        let mut desired = snapshot.clone();
        desired.finalizers_mut().retain(|name| name != ClusterSnapshot::FINALIZER);
        self.update(snapshot, &desired).await?;
        Ok(Next::Change)
    }

    /// Returns whether the version `id` has a copy that `is_selected` accepts and that is not terminating.
    async fn has_copy(&self, id: &str, is_selected: impl Fn(&Cluster) -> bool) -> bool {
        // The scheduler may be creating a copy that it chose before the deletion.
        let _guard = self.scheduling_lock.lock().await;
        let is_copy =
            |cluster: &Cluster| copied_snapshot(cluster) == Some(id) && cluster.metadata.deletion_timestamp.is_none();
        self.cache.read().clusters.iter().any(|(_, it)| is_copy(it) && is_selected(it))
    }

    async fn update(&self, snapshot: &ClusterSnapshot, desired: &ClusterSnapshot) -> Result<(), kube::Error> {
        let Some(operation) = Operation::update(snapshot, desired)? else { return Ok(()) };
        self.executor.write::<ClusterSnapshot>(&ObjectKey::of(&snapshot.metadata), &operation).await.map(drop)
    }

    /// Writes a changed status, and records it in an Event.
    async fn report(&self, snapshot: &ClusterSnapshot, desired: &ClusterSnapshot) -> Result<(), kube::Error> {
        let Some(operation) = Operation::update_status(snapshot, desired)? else { return Ok(()) };
        self.executor.write::<ClusterSnapshot>(&ObjectKey::of(&snapshot.metadata), &operation).await?;
        let is_taking = has_progress(desired);
        // Progress changes every second, so only its start is an Event.
        if is_taking && has_progress(snapshot) {
            return Ok(());
        }
        let is_normal =
            is_taking || desired.usable_content().is_some() || desired.metadata.deletion_timestamp.is_some();
        let type_ = if is_normal { "Normal" } else { "Warning" };
        let (reason, message) = desired.state();
        let event = new_event(self.env.now(), desired.object_ref(&()), type_, reason, message);
        with_timeout(emit(&self.client, &event)).await
    }

    async fn sweep_periodically(self) {
        self.cache.barrier.wait().await;
        loop {
            if let Err(error) = self.sweep().await {
                tracing::warn!(error = %error_chain(&error), "failed to release the data of deleted ClusterSnapshots");
            }
            tokio::time::sleep(SWEEP_INTERVAL).await;
        }
    }

    /// Releases the data whose ClusterSnapshot is gone.
    async fn sweep(&self) -> Result<(), ReconcileError> {
        let Some(store) = self.runtime.tenants().snapshots() else { return Ok(()) };
        let stored = store.list().await.map_err(ReconcileError::other)?;
        let snapshots: Vec<_> = self.cache.read().snapshots.iter().map(|(_, snapshot)| snapshot.clone()).collect();
        let cached: BTreeSet<String> = snapshots.iter().map(|snapshot| taken_id(snapshot)).collect();
        for SnapshotInfo { id, namespace, .. } in stored {
            if cached.contains(&id) {
                continue;
            }
            // An object exists before its data, so a later list proves that it is gone.
            let api = Api::<ClusterSnapshot>::namespaced(self.client.clone(), &namespace);
            let live = with_timeout(api.list(&ListParams::default())).await?;
            if live.iter().all(|snapshot| !is_in_use(snapshot, &id)) {
                store.release(&id).await.map_err(ReconcileError::other)?;
                tracing::info!(%namespace, uid = %id, "released the data of a deleted ClusterSnapshot");
            }
        }
        Ok(())
    }
}

/// Returns whether a snapshot's status reports the progress of its volumes or of its file.
fn has_progress(snapshot: &ClusterSnapshot) -> bool {
    volume_progress(snapshot).is_some() || snapshot.state().0 == SnapshotReason::AwaitingFile.as_str()
}

/// Returns whether copies get the data with this ID, or are about to.
fn is_in_use(snapshot: &ClusterSnapshot, id: &str) -> bool {
    id == snapshot.data_id() || id == taken_id(snapshot) || id == snapshot.desired_data_id()
}

fn to_stored(snapshot: &ClusterSnapshot, result: Result<SnapshotInfo, SnapshotError>) -> Stored {
    match result.and_then(to_content) {
        Ok(mut content) => {
            content.data_id.take_if(|id| Some(&*id) == snapshot.metadata.uid.as_ref());
            Stored::Present(content)
        }
        Err(error @ (SnapshotError::SourceNotServed | SnapshotError::Unavailable(_))) => {
            Stored::Delayed(error.to_string())
        }
        Err(error) => Stored::Refused(error.to_string()),
    }
}

fn to_content(info: SnapshotInfo) -> Result<SnapshotContent, SnapshotError> {
    let mut content = SnapshotContent::default();
    (content.cluster_provider_ref, content.is_virtual) =
        serde_json::from_str(&info.record).map_err(|error| SnapshotError::Unreadable(error.to_string()))?;
    [content.objects, content.secrets, content.bytes] =
        [info.objects, info.secrets, info.bytes].map(|count| i64::try_from(count).unwrap_or(i64::MAX));
    content.taken_at = Some(Time(whole_seconds(info.taken)));
    content.images = info.images;
    content.claims = info.claims.and_then(|claims| i64::try_from(claims).ok());
    content.volumes = info.volumes;
    content.revision = info.revision.to_string();
    (content.version, content.data_id) = (info.version, Some(info.id));
    Ok(content)
}
