//! Creates a snapshot, and uploads its file.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::reasons::SnapshotReason;
use allotment_api::requests::{ClusterSnapshot, SnapshotContent};
use allotment_core::snapshots::file::{self, ImportOptions, ImportReport, Manifest};
use allotment_core::snapshots::upload::awaits_file;
use allotment_framework::client::StreamResponse;
use allotment_framework::is_conflict;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::Keyring;
use allotment_system::exit::{Code, Failure};
use allotment_system::terminal::note;
use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http::{Request, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use kube::ResourceExt as _;
use kube::client::Body;
use tokio::fs::File;
use tokio::io::AsyncSeekExt as _;

use super::content::Content;
use super::verifier::{Flaw, Verifier};
use super::{Bar, connect, failure_of, read_body};
use crate::calls::errors;
use crate::calls::scope::{Scope, post_params};
use crate::calls::wait::{self, WaitStatus};
use crate::snapshots::snapshot_objects::{remove, write_error};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// The time for deleting the snapshot of a failed import.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);

/// A file whose manifest has been read.
pub struct Source {
    content: Content,
    /// The bytes that were read from a pipe, and must be sent first.
    start: Vec<u8>,
    manifest: Manifest,
    /// The size of the file, or an estimate for a pipe.
    bytes: u64,
}

/// The import of one file.
pub struct Import<'a> {
    scope: &'a Scope,
    name: &'a str,
    /// The snapshot that this command has created, until its file has arrived.
    unfinished: Option<ClusterSnapshot>,
    has_arrived: bool,
}

/// The results of the task that reads the file.
#[derive(Default)]
struct Sent {
    bytes: u64,
    error: Option<io::Error>,
}

impl Source {
    /// Reads the manifest. A regular file is verified completely, so that a damaged one costs no upload.
    pub async fn open(mut file: File, keyring: Option<Keyring>, title: &str) -> Result<Self, Failure> {
        let unreadable = || format!("cannot read {title}");
        let flawed =
            |flaw: Flaw| Failure::new(Code::Denied, format!("cannot import {title}: {flaw}; {}", file::ADVICE));
        let metadata = file.metadata().await.with_context(unreadable)?;
        // Standard input can be a regular file, of which a part has been read.
        let offset =
            if metadata.is_file() { Some(file.stream_position().await.with_context(unreadable)?) } else { None };

        let mut content = Content::new(file, keyring.clone());
        let mut bar = Bar::start("verifying");
        let mut verifier = Verifier::new();
        let mut start = Vec::new();
        let mut bytes = 0;
        while let Some(piece) = content.next().await.map_err(|error| error.into_failure(title))? {
            verifier.push(&piece).map_err(flawed)?;
            if offset.is_some() {
                bytes += piece.len() as u64;
                bar.show(bytes, metadata.len());
                continue;
            }
            start.extend_from_slice(&piece);
            if let Some(manifest) = verifier.manifest() {
                return Ok(Source { content, start, bytes: manifest.total_bytes(), manifest: manifest.clone() });
            }
        }
        let manifest = verifier.finish().map_err(flawed)?;

        let mut file = content.into_file();
        file.seek(io::SeekFrom::Start(offset.unwrap_or_default())).await.with_context(unreadable)?;
        Ok(Source { content: Content::new(file, keyring), start, manifest, bytes })
    }

    /// Returns the whole file, and counts it in `sent`.
    fn into_pieces(self, sent: Arc<Mutex<Sent>>) -> impl Stream<Item = io::Result<Bytes>> + Send + 'static {
        let rest = stream::try_unfold(self.content, |mut content| async move {
            let piece = content.next().await.map_err(io::Error::other)?;
            Ok(piece.map(|piece| (piece, content)))
        });
        stream::iter([Ok(Bytes::from(self.start))]).chain(rest).map(move |piece: io::Result<Bytes>| {
            let mut sent = sent.lock().ignore_poison();
            match &piece {
                Ok(piece) => sent.bytes += piece.len() as u64,
                // The HTTP client reports only that the body has failed.
                Err(error) => sent.error = Some(io::Error::other(error.to_string())),
            }
            piece
        })
    }
}

impl<'a> Import<'a> {
    pub fn new(scope: &'a Scope, name: &'a str) -> Self {
        Import { scope, name, unfinished: None, has_arrived: false }
    }

    /// Fills the snapshot, and waits until it is ready. After an error or a cancellation, call [`Import::clean_up`].
    pub async fn run(&mut self, source: Source, options: &ImportOptions) -> Result<SnapshotContent, Failure> {
        let client = connect(&self.scope.platform).await?;
        self.ensure_snapshot(&source.manifest).await?;
        let report = self.upload(&client, source, options).await?;
        self.unfinished = None;
        self.has_arrived = true;
        for warning in &report.warnings {
            note(&format!("warning: {warning}"));
        }
        let check = |snapshot: &ClusterSnapshot| {
            let (reason, message) = snapshot.state();
            let is_pending =
                [SnapshotReason::Pending, SnapshotReason::AwaitingFile].iter().any(|it| it.as_str() == reason);
            if is_pending { WaitStatus::Pending(message.to_owned()) } else { WaitStatus::Done }
        };
        let snapshot = wait::until(self.scope.api(), self.name, self.scope.deadline(), check).await?;
        crate::snapshots::snapshot_objects::outcome(self.scope, &snapshot)
    }

    /// Returns the failure for a user who has cancelled [`Import::run`].
    pub fn interruption(&self) -> Failure {
        if !self.has_arrived {
            return Failure::new(Code::Interrupted, "interrupted; the upload has ended, and nothing of it is kept");
        }
        let delete = format!("`allot delete snapshot {}`", self.scope.arguments(self.name));
        Failure::new(
            Code::Interrupted,
            format!("interrupted after the upload, so the snapshot stays; to remove it, run {delete}"),
        )
    }

    /// Deletes the snapshot that a failed import has created. Returns what the user must do if that fails.
    pub async fn clean_up(self) -> Option<String> {
        let snapshot = self.unfinished?;
        let scope = Scope::new(self.scope.platform.clone(), Some(&self.scope.namespace), CLEANUP_TIMEOUT);
        if let Ok(Ok(())) = tokio::time::timeout(CLEANUP_TIMEOUT, scope.delete(&snapshot)).await {
            return None;
        }
        Some(format!("to remove the unfinished snapshot, run `allot delete snapshot {}`", scope.arguments(self.name)))
    }

    /// Creates the snapshot, unless a manifest has created one that waits for its file. A failed one is replaced.
    async fn ensure_snapshot(&mut self, manifest: &Manifest) -> Result<(), Failure> {
        let Import { scope, name, .. } = *self;
        match scope.get::<ClusterSnapshot>(name).await? {
            Some(existing) if awaits_file(&existing) => return Ok(()),
            Some(failed) if failed.annotations().contains_key(ClusterSnapshot::FAILURE) => {
                remove(scope, &failed).await?
            }
            _ => {}
        }
        let mut desired = ClusterSnapshot::of_request(name, &manifest.source);
        desired.spec.from_file = true;
        let created: ClusterSnapshot = scope.api().create(&post_params(), &desired).await.map_err(|error| {
            if !is_conflict(&error) {
                return write_error(scope, name, &error);
            }
            let delete = format!("`allot delete snapshot {}`", scope.arguments(name));
            anyhow!("snapshot {}/{name} already exists; choose another name, or run {delete}", scope.namespace)
        })?;
        let is_known = created.spec.from_file;
        self.unfinished = Some(created);
        if !is_known {
            return Err(anyhow!("this platform has no snapshot files; upgrade it").into());
        }
        Ok(())
    }

    async fn upload(
        &self,
        client: &kube::Client,
        source: Source,
        options: &ImportOptions,
    ) -> Result<ImportReport, Failure> {
        let action = format!("cannot import snapshot {}", self.name);
        let total = source.bytes;
        let sent = Arc::<Mutex<Sent>>::default();
        let body = streaming_body(source.into_pieces(sent.clone())).await?;
        let path = format!("{}{}", file::route(&self.scope.namespace, self.name), options.to_query());
        let request = Request::put(path).extension(StreamResponse).body(body)?;
        let mut bar = Bar::start("uploading");
        let mut sending = Box::pin(client.send(request));
        let response = loop {
            match tokio::time::timeout(PROGRESS_INTERVAL, &mut sending).await {
                Ok(response) => break response,
                Err(_) => bar.show(sent.lock().ignore_poison().bytes, total),
            }
        };
        drop(bar);
        let unreadable = sent.lock().ignore_poison().error.take();
        if let Some(error) = unreadable {
            return Err(anyhow!("{action}: cannot read the file: {error}").into());
        }
        match response {
            Ok(response) if response.status().is_success() => {
                Ok(serde_json::from_slice(&read_body(response.into_body()).await).unwrap_or_default())
            }
            Ok(response) => Err(failure_of(&action, response).await),
            Err(error) => Err(self.explain_cut(&action, &error).await),
        }
    }

    /// Returns the failure of an upload that has no response. A refusal can be lost when the server closes the connection.
    async fn explain_cut(&self, action: &str, error: &kube::Error) -> Failure {
        let snapshot = self.scope.get::<ClusterSnapshot>(self.name).await.ok().flatten();
        match snapshot.as_ref().and_then(|snapshot| snapshot.annotations().get(ClusterSnapshot::FAILURE)) {
            Some(cause) => Failure::new(Code::Denied, format!("{action}: {cause}")),
            None => anyhow!("{action}: {}", errors::explain(error)).into(),
        }
    }
}

/// Returns a request body that is read on demand. kube makes such a body only for a response, so this asks for one.
async fn streaming_body(pieces: impl Stream<Item = io::Result<Bytes>> + Send + 'static) -> anyhow::Result<Body> {
    let mut frames = Some(pieces.map_ok(Frame::data).boxed());
    let service = tower::service_fn(move |_: Request<Body>| {
        let frames = frames.take().unwrap_or_else(|| stream::empty().boxed());
        std::future::ready(Ok::<_, Infallible>(Response::new(StreamBody::new(frames))))
    });
    Ok(kube::Client::new(service, "default").send(Request::new(Body::empty())).await?.into_body())
}
