//! Fills a ClusterSnapshot from an uploaded file.
//!
//! The objects stay in memory and the volumes stay uncommitted until the checksum is verified. The snapshot's marker
//! comes last, as in every snapshot, so a crash leaves only what the snapshot's controller deletes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use allotment_api::names::GROUP;
use allotment_api::requests::{ClusterSnapshot, SnapshotVolumes};
use allotment_apiserver::server::PendingBases;
use allotment_apiserver::service::StreamBody;
use allotment_apiserver::shares::BaseExcess;
use allotment_apiserver::status::ApiError;
use allotment_controllers::runtimes::logical::{SnapshotError, Snapshots as _};
use allotment_core::metadata::{annotation, has_finalizer};
use allotment_core::requests::{ImportTarget, Importer};
use allotment_core::snapshots::file::{ImportOptions, ImportReport, Manifest};
use allotment_core::snapshots::upload::{UPLOAD, UPLOAD_TIMEOUT, Upload, accepts_data, awaits_file};
use allotment_framework::is_conflict;
use allotment_machinery::printable::counted;
use allotment_store::Usage;
use allotment_volumes::Progress;
use futures::{StreamExt as _, stream};
use kube::ResourceExt as _;
use kube::api::PostParams;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::objects::{Destination, Objects, Rejection};
use super::reader::Reader;
use super::volumes::Unpacker;
use super::{Transfer, api_failure, refused, store_failure};
use crate::admission::lookup::Permission;
use crate::caller::forbidden;
use crate::snapshots::marker::Marker;
use crate::snapshots::{content, unavailable};

/// The interval at which the progress is recorded, which also shows that this replica is alive.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// The time for one change of the ClusterSnapshot, with its conflicts.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest wait for a compaction of etcd. An early one takes about half of that.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum images that a warning names.
const MAX_NAMED_IMAGES: usize = 10;

/// An upload that its snapshot has accepted.
struct Import<'a> {
    transfer: &'a Transfer,
    snapshot: &'a ClusterSnapshot,
    manifest: &'a Manifest,
    options: &'a ImportOptions,
    target: &'a ImportTarget,
    destination: Destination<'a>,
    unpacker: Unpacker<'a>,
}

impl Transfer {
    pub(super) async fn import(&self, body: StreamBody, options: &ImportOptions) -> Result<StreamBody, ApiError> {
        self.authorize_import().await?;
        let _share = self.shares.acquire(&self.caller.party(), &[]).await;
        let snapshot = self.read_snapshot().await?;
        let (reader, manifest) = Reader::open(body).await?;
        let target = self.select_target(&manifest).await?;
        let id = snapshot.desired_data_id();
        let destination = Destination {
            snapshots: &self.snapshots,
            namespace: &self.key.namespace,
            id: &id,
            user: &self.caller.user,
            version: &target.version,
        };
        destination.check_size(Usage { objects: manifest.objects, bytes: manifest.bytes })?;

        let import = Import {
            transfer: self,
            snapshot: &snapshot,
            manifest: &manifest,
            options,
            target: &target,
            destination,
            unpacker: Unpacker::new(self.volumes(), &snapshot),
        };
        import.claim().await?;
        let done = reader.done.clone();
        let stopping = self.snapshots.server.stopping();
        let result = tokio::select! {
            biased;
            () = stopping.cancelled() => Err(ApiError::unavailable("the platform is stopping; run the command again").into()),
            error = import.renew_until_lost(&done) => Err(error.into()),
            result = Box::pin(import.receive(reader)) => result,
        };
        match result {
            Ok(report) => Ok(stream::iter([Ok(serde_json::json!(report).to_string().into())]).boxed()),
            Err(rejection) => Err(import.abandon(rejection).await),
        }
    }

    /// Checks the permissions that a snapshot of a cluster needs too. A file can give its author full access to a copy.
    async fn authorize_import(&self) -> Result<(), ApiError> {
        let namespace = self.key.namespace.as_str();
        let needed =
            [("create", GROUP, "clustersnapshots"), ("create", GROUP, "accessrequests"), ("get", "", "secrets")];
        for (verb, group, resource) in needed {
            if !self.has_permission(Permission { verb, group, resource, namespace, name: "" }).await? {
                return Err(forbidden(format!(
                    "you cannot {verb} {resource} in namespace {namespace:?}, which an import needs; ask for the role \
                     edit there"
                )));
            }
        }
        self.check_blocks()
    }

    async fn select_target(&self, manifest: &Manifest) -> Result<ImportTarget, ApiError> {
        let update = Permission { verb: "update", group: GROUP, resource: "purposes", namespace: "", name: "" };
        let is_administrator = self.has_permission(update).await?;
        let importer = Importer { namespace: &self.key.namespace, groups: &self.caller.user.groups, is_administrator };
        self.with_state(|state| state.import_target(importer, manifest))?.map_err(refused)
    }
}

impl Import<'_> {
    /// Records the start of the upload, unless the snapshot has had another.
    async fn claim(&self) -> Result<(), ApiError> {
        let key = &self.transfer.key;
        self.update(|current| {
            if !awaits_file(current) {
                return Err(refused(format!(
                    "snapshot {key} does not wait for a file; delete it, or use another name"
                )));
            }
            // The controller may not have seen the snapshot yet, and must get to delete its data.
            if !has_finalizer(&current.metadata, ClusterSnapshot::FINALIZER) {
                current.finalizers_mut().push(ClusterSnapshot::FINALIZER.to_owned());
            }
            self.record_progress(current, 0);
            Ok(())
        })
        .await
    }

    /// Records the progress. Returns once the snapshot no longer wants the data, or may count the upload as dead.
    async fn renew_until_lost(&self, done: &AtomicU64) -> ApiError {
        let mut renewed = Instant::now();
        loop {
            sleep(RENEW_INTERVAL).await;
            match self.renew(done.load(Ordering::Relaxed)).await {
                Ok(()) => renewed = Instant::now(),
                Err(error) if error.code < 500 || renewed.elapsed() > UPLOAD_TIMEOUT => return error,
                Err(_) => {}
            }
        }
    }

    async fn renew(&self, done: u64) -> Result<(), ApiError> {
        self.update(|current| {
            // The controller can see the marker before the upload has ended.
            if annotation(&current.metadata, ClusterSnapshot::TAKEN).is_some() {
                return Ok(());
            }
            if !accepts_data(current) || current.desired_data_id() != self.destination.id {
                let failure = annotation(&current.metadata, ClusterSnapshot::FAILURE);
                return Err(refused(failure.unwrap_or("the snapshot was deleted or replaced during the upload")));
            }
            self.record_progress(current, done);
            Ok(())
        })
        .await
    }

    fn record_progress(&self, snapshot: &mut ClusterSnapshot, done: u64) {
        let total = self.manifest.total_bytes();
        // An archive is larger than its files.
        let progress = Progress { done: done.min(total), total };
        let upload = Upload::new(progress.to_string(), self.transfer.snapshots.server.clock().now());
        snapshot.annotations_mut().insert(UPLOAD.to_owned(), upload.encode());
    }

    async fn receive(&self, mut reader: Reader) -> Result<ImportReport, Rejection> {
        self.sweep().await.map_err(store_failure)?;
        let mut objects = self.destination.receive(&mut reader, self.manifest, self.options).await?;
        let mut unpacked = None;
        if let Some(listed) = &self.manifest.volumes {
            unpacked = Some(self.unpacker.unpack(&mut reader, listed, &objects, self.target).await?);
        }
        reader.finish().await?;
        self.wait_for_compaction(&objects).await;
        let mut volumes = None;
        if let Some(unpacked) = &unpacked {
            volumes = Some(self.unpacker.commit(unpacked).await?);
        }
        self.store(&mut objects, volumes).await.map_err(store_failure)?;
        // This write makes the controller look, and fails if the snapshot has given up meanwhile.
        self.renew(self.manifest.total_bytes()).await?;

        let mut report = ImportReport { warnings: objects.warnings() };
        report.warnings.extend(self.describe_differences());
        Ok(report)
    }

    /// Waits until the objects fit the namespace's allowance of writes to etcd, because a failure would waste the upload.
    async fn wait_for_compaction(&self, objects: &Objects<'_>) {
        let Destination { snapshots, namespace, .. } = self.destination;
        let deadline = Instant::now() + COMPACTION_TIMEOUT;
        while Instant::now() < deadline {
            let room = snapshots.server.check_base_in_etcd(namespace, &objects.kept, PendingBases::default());
            let Err(BaseExcess::Written(_)) = room else { return };
            sleep(RENEW_INTERVAL).await;
        }
    }

    /// Erases the namespace's released snapshots, which would count against the limit while the objects arrive.
    async fn sweep(&self) -> Result<(), SnapshotError> {
        let Destination { snapshots, namespace, .. } = self.destination;
        let _local = snapshots.namespaces.exclusive(namespace.to_owned()).await;
        let _fence = snapshots.fence(namespace).await.map_err(unavailable)?;
        snapshots.sweep(namespace).await.map_err(unavailable)
    }

    /// Writes the objects and then the marker.
    async fn store(&self, objects: &mut Objects<'_>, volumes: Option<SnapshotVolumes>) -> Result<(), SnapshotError> {
        let Destination { snapshots, namespace, id, version, .. } = self.destination;
        let _local = snapshots.namespaces.exclusive(namespace.to_owned()).await;
        let _fence = snapshots.fence(namespace).await.map_err(unavailable)?;
        // Released snapshots would count against the limit.
        snapshots.sweep(namespace).await.map_err(unavailable)?;
        let base = self.destination.base();
        objects.release();
        let reservation = snapshots.reserve(namespace, &base, &objects.kept)?;
        snapshots.write_objects(&base, &objects.filter, &objects.kept, reservation).await?;

        // Copies prefer the host that has the data.
        let host = volumes.as_ref().map(|volumes| &volumes.host);
        let profiles = &self.target.profiles;
        let profile = profiles.iter().find(|profile| Some(&profile.profile) == host).or(profiles.first());
        let marker = Marker {
            id: id.to_owned(),
            namespace: namespace.to_owned(),
            record: serde_json::json!([profile, self.manifest.is_virtual]).to_string(),
            // A digest from a file could name an image that another team has loaded.
            images: BTreeMap::new(),
            revision: self.manifest.revision,
            taken: self.manifest.taken_at.min(snapshots.server.clock().now()).as_second().max(0),
            version: version.to_owned(),
            objects: objects.kept.len() as u64,
            secrets: objects.of_resource("secrets").count() as u64,
            bytes: snapshots.store().usage(&base, &[]).bytes,
            claims: Some(content::claim_uids(&objects.kept).len() as u64),
            volumes,
        };
        snapshots.write_marker(&marker).await
    }

    fn describe_differences(&self) -> Vec<String> {
        let Manifest { version, images, .. } = self.manifest;
        let mut warnings = Vec::new();
        if *version != self.target.version {
            warnings.push(format!(
                "the file is from Kubernetes {version}, which this platform does not offer you, so its copies run {}",
                self.target.version
            ));
        }
        if !images.is_empty() {
            let named: Vec<&str> = images.iter().take(MAX_NAMED_IMAGES).map(String::as_str).collect();
            warnings.push(format!(
                "the source had {}, which a file does not hold; run `allot load image` in each copy for {}",
                counted(images.len(), "loaded image"),
                named.join(", ")
            ));
        }
        warnings
    }

    /// Marks the snapshot as failed, deletes its data, and returns the response.
    async fn abandon(&self, rejection: Rejection) -> ApiError {
        let mut is_taken = false;
        let recorded = self.update(|current| {
            is_taken = annotation(&current.metadata, ClusterSnapshot::TAKEN).is_some();
            if accepts_data(current) && current.desired_data_id() == self.destination.id {
                current.annotations_mut().insert(ClusterSnapshot::FAILURE.to_owned(), rejection.public_cause.clone());
            }
            Ok(())
        });
        let is_unknown = recorded.await.is_err_and(|error| error.code >= 500);
        // The import may be complete, and then its data must stay. If not, its controller finds the upload dead.
        if is_taken || is_unknown {
            return rejection.error;
        }
        if let Err(error) = self.transfer.snapshots.release(self.destination.id).await {
            warn!(%error, snapshot = %self.transfer.key, "failed to release the objects of a failed import");
        }
        self.unpacker.discard().await;
        rejection.error
    }

    /// Changes the snapshot with a conditional write. An error below 500 means that it is gone, or that `edit` refuses.
    async fn update(
        &self,
        mut edit: impl FnMut(&mut ClusterSnapshot) -> Result<(), ApiError> + Send,
    ) -> Result<(), ApiError> {
        let api = self.transfer.api();
        let name = &self.transfer.key.name;
        let attempts = async {
            loop {
                let current = api.get_opt(name).await.map_err(api_failure)?;
                let current = current.filter(|current| current.uid() == self.snapshot.uid());
                let current = current.ok_or_else(|| refused("the snapshot was deleted during the upload"))?;
                let mut desired = current.clone();
                edit(&mut desired)?;
                if desired == current {
                    return Ok(());
                }
                match api.replace(name, &PostParams::default(), &desired).await {
                    Err(error) if is_conflict(&error) => {}
                    result => return result.map(drop).map_err(api_failure),
                }
            }
        };
        timeout(UPDATE_TIMEOUT, attempts).await.map_err(api_failure)?
    }
}
