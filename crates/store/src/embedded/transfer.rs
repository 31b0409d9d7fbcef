//! Reads and writes a store directory as [`Records`], without holding its objects in memory.
//!
//! The I/O blocks the calling thread, so only commands may use this module.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use futures::stream::{self, TryStreamExt as _};

use super::directory::Directory;
use super::files::{FileWriter, Files};
use super::frame::{self, Frames, HEADER_LEN};
use super::{FORMAT, OpenError, Options, log_name, open_existing, recover, snapshot_name, snapshot_revision, writer};
use crate::body::MAX_RESIDENT_BYTES;
use crate::export::{Record, Records, TransferError, template_of};
use crate::history::{Change, HistoryLimits, SharedTemplate};
use crate::key::is_base;
use crate::model::EMPTY_TEMPLATE;
use crate::record::{FramePosition, Input, put_change, put_template};
use crate::{Entry, Event, EventKind, Export, Keyring, Revision, Tenant};

/// Target payload size of a frame.
const FRAME_BYTES: usize = 256 << 10;

/// Verifies the store in `dir`, and returns its revision and objects. The files must not change while those are read.
///
/// # Errors
/// See [`crate::Embedded::open_with`].
pub async fn read_directory(dir: &Path, keyring: Option<Keyring>) -> Result<(Revision, Records), OpenError> {
    read(open_existing(dir, keyring)?, MAX_RESIDENT_BYTES).await
}

pub(crate) async fn read(files: Arc<dyn Files>, max_resident_bytes: u64) -> Result<(Revision, Records), OpenError> {
    if recover::detect_format(&*files).await?.is_none() {
        return Err(OpenError::Format { path: files.path(FORMAT) });
    }
    let limits = HistoryLimits { events: 1, ..HistoryLimits::default() };
    let recovered = recover::load_within(&*files, limits, max_resident_bytes).await?;
    let snapshot = recovered.report.snapshot.and_then(|(name, _)| snapshot_revision(&name));
    let start = (Export::capture(&recovered.state).records(), BodyReader { files, snapshot, latest: None });
    let records = Records::new(stream::try_unfold(start, |(mut records, mut bodies)| async move {
        let record = match records.next() {
            None => return Ok(None),
            Some(Record::Object(tenant, entry)) => Record::Object(tenant, bodies.resolve(entry).await?),
            Some(Record::Deleted(tenant, entry)) => Record::Deleted(tenant, bodies.resolve(entry).await?),
            Some(record) => record,
        };
        Ok(Some((record, (records, bodies))))
    }));
    Ok((Revision(recovered.state.revision), records))
}

/// A reader of the bodies that recovery left in the files.
struct BodyReader {
    files: Arc<dyn Files>,
    /// The revision of the snapshot.
    snapshot: Option<u64>,
    /// The payload of the frame that was read last.
    latest: Option<(FramePosition, Vec<u8>)>,
}

impl BodyReader {
    async fn resolve(&mut self, entry: Arc<Entry>) -> io::Result<Arc<Entry>> {
        let Some((position, remaining)) = entry.body.location().and_then(FramePosition::parse) else {
            return Ok(entry);
        };
        let changed = || io::Error::other("the store's files changed while they were read");
        let payload = match self.latest.take() {
            Some((latest, payload)) if latest == position => payload,
            _ => {
                let FramePosition { file, offset } = position;
                let name = if Some(file) == self.snapshot { snapshot_name(file) } else { log_name(file) };
                let mut frames = Frames::at(&*self.files, &name, offset);
                frames.next().await?.ok_or_else(changed)?.1.to_vec()
            }
        };
        let (_, payload) = self.latest.insert((position, payload));
        let start = payload.len().checked_sub(remaining).ok_or_else(changed)?;
        let stored = Input::new(&payload[start..]).entry().ok_or_else(changed)?;
        Ok(stored.entry(entry.resource.clone(), entry.revision.0, Some(&entry), None))
    }
}

/// Creates a store in the empty directory `dir` whose log holds `records`, at revisions above `revision`.
///
/// # Errors
/// Fails if a record cannot be read or written. The store then holds only some of the objects.
pub async fn write_directory(
    dir: &Path,
    keyring: Option<Keyring>,
    revision: Revision,
    mut records: Records,
) -> Result<(), TransferError> {
    let files: Arc<dyn Files> = Arc::new(Directory::open(dir, keyring)?);
    writer::advance(files.clone(), Options::default(), revision.0).await?;
    let first = revision.0 + 1;
    let failed = |source| OpenError::Io { action: "write", path: files.path(&log_name(first)), source };
    let file = writer::create_segment(&*files, first).await.map_err(failed)?;
    let frame = frame::new_buffer();
    let templates = BTreeMap::new();
    let mut log = LogWriter { files: &*files, file, frame, first, next: first, templates };
    while let Some(record) = records.stream.try_next().await? {
        log.add(record)?;
        if log.frame.len() >= HEADER_LEN + FRAME_BYTES {
            log.flush().await.map_err(failed)?;
        }
    }
    Ok(log.finish().await.map_err(failed)?)
}

/// A writer of a log that no store has open.
struct LogWriter<'a> {
    files: &'a dyn Files,
    file: Box<dyn FileWriter>,
    frame: Vec<u8>,
    /// The revision of the frame's first record.
    first: u64,
    /// The revision of the next record.
    next: u64,
    /// The templates that the log already has.
    templates: BTreeMap<String, Arc<SharedTemplate>>,
}

impl LogWriter<'_> {
    fn add(&mut self, record: Record) -> Result<(), TransferError> {
        let change = match record {
            Record::Tenant(tenant, Some(base)) if is_base(&base.id) => Change::Instantiated(tenant, base),
            Record::Tenant(tenant, source) => {
                let id = source.as_ref().map_or(EMPTY_TEMPLATE, |source| &source.id);
                if !self.templates.contains_key(id) {
                    let template = SharedTemplate::new(&template_of(source.as_deref())?, self.next);
                    put_template(&mut self.frame, &template);
                    self.templates.insert(id.to_owned(), Arc::new(template));
                }
                Change::Instantiated(tenant, self.templates[id].clone())
            }
            Record::Object(tenant, entry) => self.change(tenant, EventKind::Added, &entry),
            Record::Deleted(tenant, entry) => self.change(tenant, EventKind::Deleted, &entry),
            Record::Template(_) | Record::Inherited(..) | Record::Revision(_) => return Ok(()),
        };
        put_change(&mut self.frame, &change);
        self.next += 1;
        Ok(())
    }

    fn change(&self, tenant: Tenant, kind: EventKind, entry: &Entry) -> Change {
        let revision = Revision(self.next);
        let body = entry.body.content(entry.revision).at(revision);
        let entry = Arc::new(Entry { revision, body, ..entry.clone() });
        Change::Object(Arc::new(Event { tenant, revision, kind, entry, previous: None }))
    }

    async fn flush(&mut self) -> io::Result<()> {
        if self.next > self.first {
            frame::finalize_for(self.files, &mut self.frame, self.first, (self.next - self.first) as u32);
            self.file.write(&self.frame).await?;
            self.frame.truncate(HEADER_LEN);
            self.first = self.next;
        }
        Ok(())
    }

    /// Seals and syncs the log.
    async fn finish(mut self) -> io::Result<()> {
        self.flush().await?;
        self.file.write(&writer::empty_frame(self.next)).await?;
        self.file.sync().await
    }
}
