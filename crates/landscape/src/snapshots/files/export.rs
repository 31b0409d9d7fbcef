//! Streams a snapshot as a file.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::names::GROUP;
use allotment_api::requests::ClusterSnapshot;
use allotment_apiserver::service::StreamBody;
use allotment_apiserver::status::ApiError;
use allotment_core::snapshots::file::{self, Manifest, Volume};
use allotment_core::snapshots::volumes::is_version_of;
use allotment_core::write::ObjectKey;
use allotment_store::Entry;
use allotment_store::chunks::ChunkEncoder;
use allotment_syncer::{FileData, FileVolumes};
use allotment_volumes::{Failure, Share};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use super::pace::Pace;
use super::{Transfer, refused, store_failure, volume_failure};
use crate::admission::lookup::Permission;
use crate::caller::forbidden;
use crate::snapshots::marker::Marker;
use crate::snapshots::unavailable;

const CRDS: &str = "customresourcedefinitions.apiextensions.k8s.io";
/// Maximum size of a record with a part of an archive.
const DATA_BYTES: usize = 256 << 10;
/// The interval at which an export repeats its authorization. An external API server reports no changes.
const AUTHORIZATION_INTERVAL: Duration = Duration::from_secs(10);

/// The content of a file.
pub(super) struct Content {
    pub(super) manifest: Manifest,
    pub(super) objects: Vec<Arc<Entry>>,
    pub(super) data: Option<Data>,
}

/// The volumes of a file.
pub(super) struct Data {
    volumes: FileVolumes,
    found: FileData,
    /// The name under which the export takes its share. Another team's slow client must not use that of the owner.
    party: String,
}

/// A writer of records into a response.
struct Writer {
    encoder: ChunkEncoder,
    pieces: mpsc::Sender<Bytes>,
    pace: Pace,
}

impl Transfer {
    pub(super) async fn export(self) -> Result<StreamBody, ApiError> {
        self.authorize_export().await?;
        let party = self.caller.party();
        let share = self.shares.acquire(&party, &[]).await;
        let snapshot = self.read_snapshot().await?;
        let marker = self.read_marker(&snapshot).await?;
        let listed = self.snapshots.store().list_tenant(&marker.base()).await;
        let objects = listed.map_err(|error| store_failure(unavailable(error)))?.entries;
        if objects.len() as u64 != marker.objects {
            return Err(refused(format!(
                "snapshot {} was deleted or replaced just now; run the command again",
                self.key
            )));
        }

        let mut manifest = describe(&snapshot, &marker, &objects);
        let mut data = None;
        if marker.volumes.is_some() {
            let volumes = self.volumes();
            let found = volumes.find(&marker.id).await.map_err(volume_failure)?;
            manifest.volumes = Some(found.claims().map(|(claim, bytes)| volume(&claim.title, bytes)).collect());
            data = Some(Data { volumes, found, party });
        }
        let server = self.snapshots.server.clone();
        let interrupted = Box::pin(self.until_interrupted());
        Ok(encode(server.tasks(), Content { manifest, objects, data }, share, interrupted))
    }

    /// Returns the cause once the export must end.
    async fn until_interrupted(self) -> Failure {
        match self.snapshots.server.stopping().run_until_cancelled(self.until_denied()).await {
            Some(denial) => Failure::permanent(denial.message),
            None => Failure::transient("the platform is stopping; run the command again"),
        }
    }

    async fn until_denied(&self) -> ApiError {
        loop {
            sleep(AUTHORIZATION_INTERVAL).await;
            for result in [self.authorize_export().await, self.caller.check_impersonation(&self.platform).await] {
                // A short failure of the platform API must not end an export of hours.
                if let Err(error) = result
                    && error.code == 403
                {
                    return error;
                }
            }
        }
    }

    async fn authorize_export(&self) -> Result<(), ApiError> {
        let ObjectKey { namespace, name } = &self.key;
        let verb = ClusterSnapshot::USE_VERB;
        let permission = Permission { verb, group: GROUP, resource: "clustersnapshots", namespace, name };
        if !self.has_permission(permission).await? {
            return Err(forbidden(format!(
                "exporting ClusterSnapshot {} needs the verb {verb} on it; check the name, or ask an administrator of \
                 namespace {namespace:?} for a RoleBinding to the ClusterRole allotment:snapshots-use",
                self.key
            )));
        }
        self.check_blocks()
    }

    /// Returns the marker of the version that copies get now.
    async fn read_marker(&self, snapshot: &ClusterSnapshot) -> Result<Marker, ApiError> {
        let not_ready = |cause: &str| refused(format!("snapshot {} is not ready: {cause}", self.key));
        let id = snapshot.data_id();
        // A status must not lead to the data of another snapshot.
        if snapshot.usable_content().is_none() || !is_version_of(snapshot, id) {
            return Err(not_ready(snapshot.state().1));
        }
        let marker = self.snapshots.read(id).await.map_err(store_failure)?;
        marker.ok_or_else(|| not_ready("the store no longer holds it"))
    }
}

fn describe(snapshot: &ClusterSnapshot, marker: &Marker, objects: &[Arc<Entry>]) -> Manifest {
    let mut manifest = Manifest::default();
    manifest.source.clone_from(&snapshot.spec.cluster_request_ref.name);
    manifest.is_virtual = snapshot.usable_content().is_some_and(|content| content.is_virtual);
    manifest.version.clone_from(&marker.version);
    manifest.taken_at = Timestamp::from_second(marker.taken).unwrap_or_default();
    manifest.revision = marker.revision;
    manifest.objects = objects.len() as u64;
    manifest.bytes = marker.bytes;
    manifest.images = marker.images.keys().cloned().collect();
    manifest
}

fn volume(title: &str, bytes: u64) -> Volume {
    let (namespace, name) = title.split_once('/').unwrap_or_default();
    Volume::new(namespace, name, bytes)
}

/// Returns the pieces of a file. Each is produced when the client has taken the previous one.
///
/// A stalled client does not poll its response, so a task of its own has the content and the share, and ends the export.
pub(super) fn encode(
    tasks: &TaskTracker,
    content: Content,
    share: Share,
    interrupted: BoxFuture<'static, Failure>,
) -> StreamBody {
    let (pieces, mut receiver) = mpsc::channel(1);
    let writer = Writer { encoder: ChunkEncoder::new(file::HEADER), pieces, pace: Pace::new() };
    let task = tasks.spawn(async move {
        let _share = share;
        writer.write_file(content, interrupted).await
    });
    let records = stream::poll_fn(move |cx| receiver.poll_recv(cx)).map(Ok);
    let end = stream::once(task).map_err(|_| ApiError::internal("the export has failed"));
    records.chain(end).boxed()
}

impl Writer {
    /// Returns the last piece: the checksum, or else the cause of the failure. The response has long begun by then.
    async fn write_file(mut self, content: Content, interrupted: BoxFuture<'static, Failure>) -> Bytes {
        let client = self.pieces.clone();
        let result = tokio::select! {
            biased;
            () = client.closed() => Err(disconnected()),
            failure = interrupted => Err(failure),
            result = Box::pin(self.write_records(content)) => result,
        };
        match result {
            Ok(()) => self.encoder.finish().into(),
            Err(failure) => self.encoder.chunk(&[&[file::FAILURE], failure.message.as_bytes()]).into(),
        }
    }

    async fn write_records(&mut self, content: Content) -> Result<(), Failure> {
        let Content { manifest, mut objects, data } = content;
        self.write(&[&[file::MANIFEST], serde_json::json!(manifest).to_string().as_bytes()]).await?;
        // An import validates each custom resource against its CRD.
        objects.sort_by_key(|entry| entry.resource.as_str() != CRDS);
        for entry in objects {
            let resource = entry.resource.as_str();
            let damaged = || Failure::permanent(format!("{resource} {}/{} is damaged", entry.namespace, entry.name));
            let body = entry.encoded().ok_or_else(damaged)?;
            self.write(&[&[file::OBJECT], resource.as_bytes(), b"\n", &body.bytes]).await?;
        }
        let Some(Data { volumes, found, party }) = data else { return Ok(()) };
        let claims: Vec<_> = found.claims().map(|(claim, _)| claim.clone()).collect();
        for claim in claims {
            let mut archive = volumes.read(&party, &found, &claim).await?;
            while let Some(chunk) = archive.try_next().await? {
                for part in chunk.chunks(DATA_BYTES) {
                    self.write(&[&[file::DATA], part]).await?;
                }
            }
            self.write(&[&[file::END_OF_VOLUME]]).await?;
            self.pace.reset();
        }
        Ok(())
    }

    async fn write(&mut self, record: &[&[u8]]) -> Result<(), Failure> {
        // The encoder must see only records that are sent, so the wait comes first.
        let room =
            self.pace.wait(self.pieces.reserve()).await.map_err(|error| Failure::transient(error.to_string()))?;
        let room = room.map_err(|_| disconnected())?;
        let piece: Bytes = self.encoder.chunk(record).into();
        self.pace.record(piece.len());
        room.send(piece);
        Ok(())
    }
}

fn disconnected() -> Failure {
    Failure::transient("the client has disconnected")
}
