//! The single writer, which implements group commit. It drains the queue, checks preconditions in memory, appends one
//! frame, syncs, publishes the changes and responds. New writes queue up in the meantime.
//!
//! Disk errors are not retried, because a second fsync can succeed without persisting anything. A write that may or may
//! not be durable fails with [`StoreError::Unknown`], and the store becomes read-only. The exception is a write that
//! does not fit on the disk and is rolled back: it fails alone.

mod rewrite;
mod space;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::files::{FileWriter, Files};
use super::frame;
use super::recover::{self, Recovered};
use super::snapshot::StoreSnapshot;
use super::{
    FORMAT, FORMAT_PREFIX, FORMAT_TMP, OpenError, Options, Report, SNAPSHOT_TMP, format_version, lock, log_name,
    snapshot_name, spawn,
};
use crate::history::Change;
use crate::key::is_base;
use crate::record::{put_change, put_template};
use crate::shared::{Pending, Proposal, Shared};
use crate::state::State;
use crate::{Outcome, StoreError, Tenant};
pub(super) use rewrite::advance;
pub(super) use space::SpaceGauge;

/// Size at which a batch is committed, so that the first of many large writes does not wait for all of them.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// Maximum number of writes in one frame.
const MAX_BATCH_WRITES: usize = 1024;

type Responder = oneshot::Sender<Result<Outcome, StoreError>>;

/// A request to the writer.
pub(super) enum Command {
    Write(Proposal, Responder),
    Close(oneshot::Sender<()>),
}

/// A recovered directory that is ready for writes.
#[derive(Debug)]
pub(super) struct Opened {
    files: Arc<dyn Files>,
    options: Options,
    log: Box<dyn FileWriter>,
    name: String,
    len: u64,
    snapshot_len: u64,
    templates: BTreeSet<String>,
}

/// Loads the directory and cleans up after a crash. Initializes the directory if it is new.
pub(super) async fn open(files: Arc<dyn Files>, options: Options) -> Result<(Opened, State, Report), OpenError> {
    recover::detect_format(&*files).await?;
    lock(&*files).await?;
    // Check again, because the previous lock holder may have just initialized the directory.
    let format = recover::detect_format(&*files).await?;
    let new = format.is_none();
    if new {
        let initialized = initialize(&*files).await;
        initialized.map_err(|source| OpenError::Io { action: "write to", path: files.path(""), source })?;
    }
    let recovered = recover::load(&*files, options.history).await?;
    let path = files.path(&recovered.log);
    let prepared = prepare_log(&*files, &recovered, new).await;
    let (log, len) = prepared.map_err(|source| OpenError::Io { action: "recover", path, source })?;
    if let Some(earlier) = format.filter(|format| *format < format_version(&*files)) {
        let upgraded = write_format(&*files).await;
        upgraded.map_err(|source| OpenError::Io { action: "write", path: files.path(FORMAT), source })?;
        tracing::info!(earlier, "raised the store's format, so earlier releases now refuse it");
    }
    let Recovered { state, log: name, snapshot_len, is_stale, report, .. } = recovered;
    let templates = state.templates.keys().cloned().collect();
    let mut opened = Opened { files, options, log, name, len, snapshot_len, templates };
    if is_stale {
        opened.encrypt(&state).await?;
    }
    Ok((opened, state, report))
}

async fn initialize(files: &dyn Files) -> io::Result<()> {
    create_segment(files, 1).await?;
    write_format(files).await
}

/// Atomically sets `FORMAT` to the current version, which is a superset of the older ones.
pub(super) async fn write_format(files: &dyn Files) -> io::Result<()> {
    let mut format = files.create(FORMAT_TMP).await?;
    format.write(format!("{FORMAT_PREFIX}{}\n", format_version(files)).as_bytes()).await?;
    format.sync().await?;
    files.rename(FORMAT_TMP, FORMAT).await?;
    files.sync_folder().await
}

/// Creates and syncs an empty log segment.
pub(super) async fn create_segment(files: &dyn Files, first: u64) -> io::Result<Box<dyn FileWriter>> {
    let mut log = files.create(&log_name(first)).await?;
    log.write(&empty_frame(first)).await?;
    log.sync().await?;
    files.sync_folder().await?;
    Ok(log)
}

/// Returns a frame without records, used as a segment's header and as its seal.
pub(super) fn empty_frame(first: u64) -> Vec<u8> {
    let mut frame = frame::new_buffer();
    frame::finalize(&mut frame, first, 0);
    frame
}

async fn prepare_log(files: &dyn Files, recovered: &Recovered, new: bool) -> io::Result<(Box<dyn FileWriter>, u64)> {
    // A crash between a rename and the directory sync leaves entries that are not durable yet.
    if !new {
        files.sync_folder().await?;
    }
    for name in &recovered.obsolete {
        files.remove(name).await?;
    }
    let mut len = recovered.log_len;
    let mut log = files.append(&recovered.log, len).await?;
    if new {
        return Ok((log, len));
    }
    if let Some(tail) = &recovered.tail {
        tail.save(files).await?;
        tracing::warn!(copy = files.path(&tail.copy), "{tail}; discarding it");
    }
    if recovered.report.segments.last().is_some_and(|segment| segment.torn > 0) {
        log.truncate(len).await?;
    }
    // The recovered data may exist only in the page cache.
    log.sync().await?;
    if len == 0 {
        log.write(&empty_frame(recovered.state.revision + 1)).await?;
        log.sync().await?;
        len = frame::HEADER_LEN as u64;
    }
    if !recovered.obsolete.is_empty() {
        files.sync_folder().await?;
    }
    Ok((log, len))
}

/// The writes of one group commit.
struct Batch {
    frame: Vec<u8>,
    first: u64,
    changes: Vec<Change>,
    pending: Pending,
    responses: Vec<(Responder, Result<Outcome, StoreError>)>,
    templates: Vec<String>,
    /// The tenants that the batch creates.
    created: BTreeSet<Tenant>,
}

#[derive(Debug)]
pub(super) struct Writer {
    files: Arc<dyn Files>,
    options: Options,
    shared: Arc<Shared>,
    read_only_reason: Arc<OnceLock<Arc<str>>>,
    log: Box<dyn FileWriter>,
    name: String,
    len: u64,
    /// File offset at which the preallocated space ends.
    reserved: u64,
    /// Whether the log has been written since it was last sealed.
    needs_seal: bool,
    /// IDs of the templates that are already on disk.
    templates: BTreeSet<String>,
    /// Whether the format on disk allows bases.
    /// Reusable frame buffer.
    buffer: Vec<u8>,
    /// Log size in bytes that triggers the next snapshot.
    snapshot_at: u64,
    snapshot: Option<oneshot::Receiver<Option<u64>>>,
    stop: Arc<AtomicBool>,
    tasks: JoinSet<()>,
    space: Arc<SpaceGauge>,
    /// Whether space was low at the last check.
    low_space: bool,
}

impl Writer {
    pub(super) fn new(
        opened: Opened,
        shared: Arc<Shared>,
        read_only_reason: Arc<OnceLock<Arc<str>>>,
        space: Arc<SpaceGauge>,
    ) -> Self {
        let Opened { files, options, log, name, len, snapshot_len, templates } = opened;
        Writer {
            files,
            shared,
            read_only_reason,
            log,
            name,
            len,
            reserved: len,
            needs_seal: true,
            templates,
            buffer: Vec::new(),
            snapshot_at: options.snapshot_after_bytes.max(snapshot_len),
            options,
            snapshot: None,
            stop: Arc::default(),
            tasks: JoinSet::new(),
            space,
            low_space: false,
        }
    }

    /// Processes commands until the store is closed or all senders are dropped.
    pub(super) async fn run(mut self, mut queue: mpsc::Receiver<Command>) {
        let mut commands = Vec::new();
        let mut closing = Vec::new();
        while closing.is_empty() && self.wait(&mut queue, &mut commands).await > 0 {
            let mut batch = self.new_batch();
            for command in commands.drain(..) {
                match command {
                    Command::Close(done) => closing.push(done),
                    Command::Write(proposal, responder) => batch = self.stage(batch, proposal, responder).await,
                }
            }
            self.commit(batch).await;
            if self.space.is_stale() {
                self.manage_space().await;
            }
            if self.is_snapshot_due() {
                let snapshot = self.capture_snapshot();
                self.start_snapshot(snapshot).await;
            }
        }
        self.seal_log(true).await;
        queue.close();
        self.stop.store(true, Ordering::Relaxed);
        if let Some(snapshot) = self.snapshot.take() {
            // Wait until the snapshot task, finished or cancelled, has released the directory.
            let _ = snapshot.await;
        }
        drop(self);
        drop(queue);
        for done in closing {
            // The caller of `close` may have been cancelled.
            let _ = done.send(());
        }
    }

    /// Waits for queued commands and returns their number, or 0 if all senders are dropped. Seals the log if it becomes
    /// idle while waiting.
    async fn wait(&mut self, queue: &mut mpsc::Receiver<Command>, commands: &mut Vec<Command>) -> usize {
        if self.needs_seal {
            let received = match self.options.rest_after {
                Duration::ZERO if queue.is_empty() => None,
                rest_after => timeout(rest_after, queue.recv_many(commands, MAX_BATCH_WRITES)).await.ok(),
            };
            if let Some(received) = received {
                return received;
            }
            self.needs_seal = false;
            self.seal_log(false).await;
        }
        while self.space.is_known() {
            match timeout(space::MEASURE_INTERVAL, queue.recv_many(commands, MAX_BATCH_WRITES)).await {
                Ok(received) => return received,
                Err(_) => self.manage_space().await,
            }
        }
        queue.recv_many(commands, MAX_BATCH_WRITES).await
    }

    fn new_batch(&mut self) -> Batch {
        let mut frame = std::mem::take(&mut self.buffer);
        frame.clear();
        frame.resize(frame::HEADER_LEN, 0);
        let first = self.shared.revision().0 + 1;
        Batch {
            frame,
            first,
            changes: Vec::new(),
            pending: Pending::new(),
            responses: Vec::new(),
            templates: Vec::new(),
            created: BTreeSet::new(),
        }
    }

    /// Returns whether a write reads or changes state that [`Pending`] does not track: templates, bases or a whole tenant.
    fn needs_own_batch(&self, proposal: &Proposal) -> bool {
        match proposal {
            Proposal::Put { .. } | Proposal::Delete { .. } => false,
            Proposal::Instantiate { tenant, template } => tenant.is_base() || !self.templates.contains(&template.id),
            Proposal::DropTenant { .. } => true,
        }
    }

    /// Adds a write to the batch, and commits a full batch. A write to a new tenant waits until that tenant is published.
    async fn stage(&mut self, mut batch: Batch, proposal: Proposal, responder: Responder) -> Batch {
        let is_alone = self.needs_own_batch(&proposal);
        if (is_alone && !batch.changes.is_empty()) || batch.created.contains(proposal.tenant()) {
            self.commit(batch).await;
            batch = self.new_batch();
        }
        let revision = batch.first + batch.changes.len() as u64;
        let response = match self.shared.prepare(&batch.pending, proposal, revision) {
            Ok(prepared) => {
                prepared.add_to_pending(&mut batch.pending);
                if let Some(change) = prepared.change {
                    self.add(&mut batch, change);
                }
                Ok(prepared.outcome)
            }
            Err(error) => Err(error),
        };
        batch.responses.push((responder, response));
        if (is_alone && !batch.changes.is_empty()) || batch.frame.len() >= MAX_BATCH_BYTES {
            self.commit(batch).await;
            batch = self.new_batch();
        }
        batch
    }

    fn add(&self, batch: &mut Batch, change: Change) {
        if let Change::Instantiated(tenant, template) = &change {
            batch.created.insert(tenant.clone());
            if !is_base(&template.id) && !self.templates.contains(&template.id) {
                put_template(&mut batch.frame, template);
                batch.templates.push(template.id.clone());
            }
        }
        put_change(&mut batch.frame, &change);
        batch.changes.push(change);
    }

    /// Persists and publishes a batch, then responds. Conflicts and no-ops also wait, because their results may depend
    /// on other writes in the batch.
    async fn commit(&mut self, mut batch: Batch) {
        let mut failed = None;
        if !batch.changes.is_empty() {
            match self.append(&mut batch).await {
                Ok(()) => {
                    self.templates.extend(batch.templates);
                    self.shared.publish(batch.changes);
                }
                Err(error) => failed = Some(error),
            }
        }
        self.buffer = batch.frame;
        if self.buffer.capacity() > MAX_BATCH_BYTES {
            self.buffer = Vec::new();
        }
        for (responder, response) in batch.responses {
            // The caller may have been cancelled.
            let _ = responder.send(failed.clone().map_or(response, Err));
        }
    }

    /// Seals the idle log and preallocates space. On shutdown, it trims and syncs the log instead of preallocating.
    ///
    /// Errors are ignored because correctness depends on neither step. The next write reports a full or failed disk.
    async fn seal_log(&mut self, shutdown: bool) {
        if self.read_only_reason.get().is_some() {
            return;
        }
        if shutdown {
            // Preallocated space would only make backups larger.
            let _ = self.log.truncate(self.len).await;
        }
        let seal = empty_frame(self.shared.revision().0 + 1);
        if let Err(error) = self.log.mark(&seal).await {
            tracing::debug!(%error, "failed to seal the log");
            return;
        }
        if shutdown {
            // Losing the seal in a power failure only affects how corruption is classified.
            let _ = self.log.sync().await;
        } else if self.reserved < self.len + self.options.log_reserve_bytes / 4 {
            self.reserve(self.len).await;
        }
    }

    /// Preallocates space after `end`, the current end of the log.
    async fn reserve(&mut self, end: u64) {
        if self.low_space && self.snapshot.is_some() {
            // The snapshot needs the remaining space.
            self.reserved = end;
            return;
        }
        // Advance even on failure, so that a full disk is not retried on every write.
        self.reserved = end + self.options.log_reserve_bytes;
        if let Err(error) = self.log.reserve(self.options.log_reserve_bytes).await {
            tracing::debug!(%error, "failed to preallocate log space");
        }
    }

    async fn append(&mut self, batch: &mut Batch) -> Result<(), StoreError> {
        if let Some(reason) = self.read_only_reason.get() {
            return Err(StoreError::ReadOnly { reason: reason.clone() });
        }
        frame::finalize_for(&*self.files, &mut batch.frame, batch.first, batch.changes.len() as u32);
        let end = self.len + batch.frame.len() as u64;
        let (result, fully_written) = match self.log.write(&batch.frame).await {
            Ok(()) => {
                self.needs_seal = true;
                // This write extends the file anyway, so preallocate now to make later syncs cheap.
                if end > self.reserved {
                    self.reserve(end).await;
                }
                (self.log.sync().await, true)
            }
            Err(error) => (Err(error), false),
        };
        let Err(error) = result else {
            self.space.record_write(end - self.len);
            self.len = end;
            return Ok(());
        };
        // If the truncation is durable, the write definitely did not happen.
        let truncated = self.trim_log().await;
        let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
        if is_full && !fully_written && truncated.is_ok() && self.space.is_known() {
            self.reserve(self.len).await;
            self.measure_space().await;
            return Err(StoreError::disk_full());
        }
        let action = if fully_written { "syncing" } else { "writing" };
        let reason = self.fail(&format!("{action} {}", self.files.path(&self.name)), &error);
        // A failed write also never stores its last byte, and that position holds a zero because a seal is shorter than
        // any frame with records. The frame can therefore be complete only if it ends in a zero, as it does after an
        // empty string.
        let unwritten = !fully_written && batch.frame.last() != Some(&0);
        Err(if truncated.is_ok() || unwritten {
            StoreError::ReadOnly { reason }
        } else {
            StoreError::Unknown { reason }
        })
    }

    /// Durably removes everything after the last committed frame, including the seal and the preallocated space.
    async fn trim_log(&mut self) -> io::Result<()> {
        (self.needs_seal, self.reserved) = (true, self.len);
        self.log.truncate(self.len).await?;
        self.log.sync().await
    }

    /// Makes the store read-only and returns a reason for clients. `action` is only logged, because it can contain
    /// server paths.
    fn fail(&self, action: &str, error: &io::Error) -> Arc<str> {
        tracing::error!(action, %error, "disk operation failed; the store is read-only until it is reopened");
        let reason = match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "the disk is full",
            ErrorKind::ReadOnlyFilesystem => "the file system is read-only",
            _ => "the disk failed",
        };
        self.read_only_reason.get_or_init(|| Arc::from(reason)).clone()
    }

    fn is_snapshot_due(&mut self) -> bool {
        if self.low_space || self.len < self.snapshot_at {
            return false;
        }
        // A finished snapshot moves the threshold.
        self.poll_snapshot() && self.len >= self.snapshot_at
    }

    /// Collects the result of the previous snapshot and returns whether a new one can start.
    fn poll_snapshot(&mut self) -> bool {
        let Some(snapshot) = &mut self.snapshot else { return self.read_only_reason.get().is_none() };
        match snapshot.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => return false,
            Ok(Some(len)) => self.snapshot_at = self.options.snapshot_after_bytes.max(len),
            Ok(None) | Err(oneshot::error::TryRecvError::Closed) => {
                self.snapshot_at = self.len + self.options.snapshot_after_bytes;
            }
        }
        self.snapshot = None;
        self.read_only_reason.get().is_none()
    }

    /// Rotates the log and starts writing a snapshot of the current state in the background.
    async fn start_snapshot(&mut self, snapshot: StoreSnapshot) {
        // Recovery accepts a torn seal only in the last segment. This also frees the preallocated space.
        if let Err(error) = self.trim_log().await {
            self.fail("closing a segment", &error);
            return;
        }
        match create_segment(&*self.files, snapshot.revision + 1).await {
            Ok(log) => {
                self.log = log;
                self.name = log_name(snapshot.revision + 1);
                self.len = frame::HEADER_LEN as u64;
                self.reserved = self.len;
            }
            Err(error) => {
                tracing::warn!(%error, "failed to rotate the log; continuing with the current segment");
                self.snapshot_at = self.len + self.options.snapshot_after_bytes;
                // Remove the new segment if it was created, because its revisions would overlap the current one.
                if let Err(error) = self.files.remove(&log_name(snapshot.revision + 1)).await
                    && error.kind() != ErrorKind::NotFound
                {
                    self.fail("removing an unfinished segment", &error);
                }
                return;
            }
        }
        let (done, result) = oneshot::channel();
        let files = self.files.clone();
        let stop = self.stop.clone();
        let task = async move {
            let written = write_snapshot(&*files, &snapshot, &stop).await;
            drop(snapshot);
            if written.is_err() {
                // A partial snapshot would keep the disk full. If this fails too, the next start removes it.
                let _ = files.remove(SNAPSHOT_TMP).await;
            }
            drop(files);
            let len = written.unwrap_or_else(|error| {
                tracing::warn!(%error, "failed to write a snapshot; keeping the log");
                None
            });
            // The writer may have stopped.
            let _ = done.send(len);
        };
        match spawn(self.files.blocks(), &mut self.tasks, "store-snapshot", task) {
            Ok(()) => self.snapshot = Some(result),
            Err(error) => tracing::warn!(%error, "failed to start the snapshot thread; keeping the log"),
        }
    }
}

/// Writes a snapshot and, once it is durable, removes the files that it supersedes.
async fn write_snapshot(files: &dyn Files, snapshot: &StoreSnapshot, stop: &AtomicBool) -> io::Result<Option<u64>> {
    let Some(len) = snapshot.write(files, SNAPSHOT_TMP, stop).await? else { return Ok(None) };
    let name = snapshot_name(snapshot.revision);
    files.rename(SNAPSHOT_TMP, &name).await?;
    files.sync_folder().await?;
    for old in files.names().await? {
        let stale = super::log_revision(&old).is_some_and(|first| first <= snapshot.revision)
            || super::snapshot_revision(&old).is_some_and(|revision| revision < snapshot.revision);
        if stale {
            files.remove(&old).await?;
        }
    }
    Ok(Some(len))
}
