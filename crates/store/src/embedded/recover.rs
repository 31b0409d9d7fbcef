//! Read-only recovery: detects the format, loads the latest snapshot and replays the log. [`Recovered`] describes the
//! cleanup that the caller must perform.
//!
//! A power failure can leave a torn, unacknowledged write at the end of the last segment, which is safe to truncate.
//! Damage to the last write before a crash looks similar, and both become a [`DamagedTail`]. Any other corruption
//! prevents the store from opening.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::files::Files;
use super::frame::{Frames, HEADER_LEN};
use super::rescue::{MAX_REPORTED_GAPS, rescue};
use super::snapshot::Loader;
use super::tail::DamagedTail;
use super::{ENCRYPTED_FORMAT_VERSION, FORMAT, FORMAT_PREFIX, FORMAT_TMP, FORMAT_VERSION, LOCK};
use super::{OpenError, Report, SegmentReport, log_name, log_revision, snapshot_revision};
use crate::history::{Change, HistoryLimits};
use crate::objects::name_of;
use crate::record::*;
use crate::state::State;
use crate::{Event, EventKind, Revision, Tenant};

/// The recovered state, and the cleanup needed before the store accepts writes.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) state: State,
    /// The segment to append to.
    pub(super) log: String,
    /// Length of the segment's valid prefix, or 0 if its header is invalid.
    pub(super) log_len: u64,
    /// Size of the snapshot in bytes.
    pub(super) snapshot_len: u64,
    /// Files that are no longer needed.
    pub(super) obsolete: Vec<String>,
    /// Whether some data is not encrypted with the current key. Always `false` without a keyring.
    pub(super) is_stale: bool,
    pub(super) report: Report,
    /// The invalid end of the last segment.
    pub(super) tail: Option<DamagedTail>,
}

fn io(files: &dyn Files, action: &'static str, name: &str) -> impl FnOnce(io::Error) -> OpenError {
    let path = files.path(name);
    move |source| OpenError::Io { action, path, source }
}

/// Returns the directory's format version, or `None` if it is empty or its initialization was interrupted. The current
/// format is a superset of the older ones.
pub(super) async fn detect_format(files: &dyn Files) -> Result<Option<u32>, OpenError> {
    let names = files.names().await.map_err(io(files, "list", ""))?;
    if !names.iter().any(|name| name == FORMAT) {
        for name in &names {
            let unfinished =
                *name == log_name(1) && files.len(name).await.map_err(io(files, "stat", name))? <= HEADER_LEN as u64;
            if !unfinished && name != LOCK && name != FORMAT_TMP {
                return Err(OpenError::Foreign { path: files.path(""), found: name.clone() });
            }
        }
        return Ok(None);
    }
    let text = files.read(FORMAT, 0, 1024).await.map_err(io(files, "read", FORMAT))?;
    let text = String::from_utf8_lossy(&text);
    let version = text.strip_prefix(FORMAT_PREFIX).and_then(|version| version.trim_end().parse::<u32>().ok());
    match version {
        Some(1 | 2 | 4 | FORMAT_VERSION) => Ok(version),
        Some(3 | 5 | ENCRYPTED_FORMAT_VERSION) if files.keyring().is_some() => Ok(version),
        Some(3 | 5 | ENCRYPTED_FORMAT_VERSION) => {
            let cause = "the store is encrypted; pass its key file as --encryption-key-file";
            Err(io(files, "read", "")(io::Error::other(cause)))
        }
        Some(found) if found > ENCRYPTED_FORMAT_VERSION => {
            Err(OpenError::Newer { path: files.path(""), found, supported: ENCRYPTED_FORMAT_VERSION })
        }
        _ => Err(OpenError::Format { path: files.path(FORMAT) }),
    }
}

/// Corruption found in the log or the snapshot.
#[derive(Debug)]
pub(super) struct Damage {
    /// File, offset and reason.
    pub(super) description: String,
    /// The segments to discard, in order, each with the offset at which the loss starts.
    pub(super) lost: Vec<(String, u64)>,
    /// The snapshot's file name and losses, if it is corrupt.
    pub(super) snapshot: Option<(String, Losses)>,
    error: OpenError,
}

/// The data lost from a corrupt snapshot.
#[derive(Clone, Debug, Default)]
pub struct Losses {
    /// Number of lost objects, if known. Later writes in the log may have restored some of them.
    pub objects: Option<u64>,
    /// Number of unreadable bytes.
    pub bytes: u64,
    /// Descriptions of the missing key ranges. A long list is truncated.
    pub gaps: Vec<String>,
}

/// Loads the store, failing on any corruption.
pub(super) async fn load(files: &dyn Files, limits: HistoryLimits) -> Result<Recovered, OpenError> {
    load_within(files, limits, u64::MAX).await
}

/// Like [`load`], but objects get references instead of their bodies once `max_bytes` of the files have been read.
pub(super) async fn load_within(
    files: &dyn Files,
    limits: HistoryLimits,
    max_bytes: u64,
) -> Result<Recovered, OpenError> {
    match load_with(files, limits, false, BodyBudget(max_bytes)).await? {
        (recovered, None) => Ok(recovered),
        (_, Some(damage)) => Err(damage.error),
    }
}

/// Loads the data that a repair keeps: the valid snapshot frames and the valid prefix of the log.
pub(super) async fn load_valid_data(
    files: &dyn Files,
    limits: HistoryLimits,
) -> Result<(Recovered, Option<Damage>), OpenError> {
    load_with(files, limits, true, BodyBudget(u64::MAX)).await
}

/// The number of payload bytes whose bodies may still be loaded.
struct BodyBudget(u64);

impl BodyBudget {
    /// Returns the decoder for a frame's payload.
    fn input<'a>(&mut self, payload: &'a [u8], position: FramePosition) -> Input<'a> {
        self.0 = self.0.saturating_sub(payload.len() as u64);
        Input::new(payload).referring_to((self.0 == 0).then_some(position))
    }
}

async fn load_with(
    files: &dyn Files,
    limits: HistoryLimits,
    rescue_snapshot: bool,
    mut budget: BodyBudget,
) -> Result<(Recovered, Option<Damage>), OpenError> {
    let names = files.names().await.map_err(io(files, "list", ""))?;
    let mut snapshots: Vec<_> = names.iter().filter_map(|name| Some((snapshot_revision(name)?, name))).collect();
    let mut segments: Vec<_> = names.iter().filter_map(|name| Some((log_revision(name)?, name.clone()))).collect();
    snapshots.sort();
    segments.sort();
    let mut obsolete: Vec<String> = names.iter().filter(|name| name.ends_with(".tmp")).cloned().collect();
    let mut report = Report::default();

    // The latest snapshot provides the state. The older ones are obsolete.
    let mut state = State::new(0, limits);
    let mut snapshot_len = 0;
    let mut is_stale = false;
    let mut damage = None;
    if let Some((revision, name)) = snapshots.pop() {
        snapshot_len = files.len(name).await.map_err(io(files, "stat", name))?;
        let mut frames = Frames::new(files, name);
        state = match load_snapshot(&mut frames, revision, limits, &mut budget).await {
            Err(error @ OpenError::Damaged { .. }) if rescue_snapshot => {
                let rescued = rescue(files, name, revision, limits).await.map_err(io(files, "read", name))?;
                let losses = Losses { objects: rescued.lost_objects, bytes: rescued.lost_bytes, gaps: rescued.gaps };
                damage = Some(Damage { snapshot: Some((name.clone(), losses)), ..Damage::new(error, Vec::new()) });
                rescued.state
            }
            loaded => loaded?,
        };
        is_stale |= frames.has_stale_frame();
        report.snapshot = Some(((*name).clone(), snapshot_len));
    }
    let mut orphans = damage.is_some().then(OrphanedTenants::default);
    obsolete.extend(snapshots.into_iter().map(|(_, name)| name.clone()));

    // The snapshot already covers the segments that start at or before its revision.
    let covered = segments.partition_point(|(first, _)| *first <= state.revision);
    obsolete.extend(segments.drain(..covered).map(|(_, name)| name));
    // An interrupted log rotation can leave an empty segment.
    while let [.., _, (_, last)] = segments.as_slice() {
        if files.len(last).await.map_err(io(files, "stat", last))? > HEADER_LEN as u64 {
            break;
        }
        obsolete.extend(segments.pop().map(|(_, name)| name));
    }

    let mut log = log_name(state.revision + 1);
    let mut log_len = 0;
    if segments.is_empty() && damage.is_none() {
        let error = OpenError::Damaged { file: files.path(&log), offset: 0, reason: "the file is missing".to_owned() };
        damage = Some(Damage::new(error, Vec::new()));
    }
    let last = segments.len().saturating_sub(1);
    for (index, (first, name)) in segments.iter().enumerate() {
        let mut frames = Frames::new(files, name);
        match load_segment(&mut frames, *first, &mut state, index == last, orphans.as_mut(), &mut budget).await {
            Ok(segment) => {
                is_stale |= frames.has_stale_frame();
                log = name.clone();
                log_len = segment.bytes;
                report.segments.push(segment);
            }
            Err(OpenError::Damaged { file, offset, reason }) => {
                // A segment with a valid header keeps its valid prefix, and receives the next writes.
                if offset >= HEADER_LEN as u64 {
                    log = name.clone();
                    log_len = offset;
                }
                // Revisions have no gaps, so all later segments are lost too.
                let later = segments[index + 1..].iter().map(|(_, name)| (name.clone(), 0));
                let lost = [(name.clone(), offset)].into_iter().chain(later).collect();
                let found = Damage::new(OpenError::Damaged { file, offset, reason }, lost);
                damage = Some(match damage {
                    Some(before) => before.and(found),
                    None => found,
                });
                break;
            }
            Err(error) => return Err(error),
        }
    }
    if let Some(Damage { snapshot: Some((_, losses)), .. }) = &mut damage
        && let Some(orphans) = orphans
    {
        losses.gaps.extend(orphans.gaps());
    }
    report.describe(&state);
    let tail = match report.segments.last() {
        Some(last) => DamagedTail::inspect(files, last).await.map_err(io(files, "read", &last.name))?,
        None => None,
    };
    Ok((Recovered { state, log, log_len, snapshot_len, obsolete, is_stale, report, tail }, damage))
}

impl Damage {
    fn new(error: OpenError, lost: Vec<(String, u64)>) -> Self {
        let description = match &error {
            OpenError::Damaged { file, offset, reason } => format!("{file} at byte {offset}: {reason}"),
            other => other.to_string(),
        };
        Damage { description, lost, snapshot: None, error }
    }

    /// Combines snapshot corruption with corruption in the log that follows it.
    fn and(self, later: Damage) -> Self {
        Damage { description: format!("{}; {}", self.description, later.description), lost: later.lost, ..self }
    }
}

async fn load_snapshot(
    frames: &mut Frames<'_>,
    revision: u64,
    limits: HistoryLimits,
    budget: &mut BodyBudget,
) -> Result<State, OpenError> {
    let files = frames.files;
    let name = frames.name;
    let damaged =
        |offset, reason: &str| OpenError::Damaged { file: files.path(name), offset, reason: reason.to_owned() };
    let mut loader = Loader::new(limits);
    loop {
        let offset = frames.offset();
        let Some((header, payload)) = frames.next().await.map_err(io(files, "read", name))? else { break };
        let input = budget.input(payload, FramePosition { file: revision, offset });
        let valid = header.first == revision && loader.load(input, header.records).is_some();
        if !valid {
            return Err(damaged(offset, "invalid records"));
        }
    }
    let len = files.len(name).await.map_err(io(files, "stat", name))?;
    if frames.offset() != len {
        return Err(damaged(frames.offset(), "checksum mismatch"));
    }
    loader.finish().ok_or_else(|| damaged(len, "the snapshot is truncated"))
}

/// Replays the segment that starts at revision `first`. Only the last segment may end with a torn write.
async fn load_segment(
    frames: &mut Frames<'_>,
    first: u64,
    state: &mut State,
    is_last: bool,
    mut orphans: Option<&mut OrphanedTenants>,
    budget: &mut BodyBudget,
) -> Result<SegmentReport, OpenError> {
    let files = frames.files;
    let name = frames.name;
    let damaged = |offset, reason: String| OpenError::Damaged { file: files.path(name), offset, reason };
    let mut report = SegmentReport { name: name.to_owned(), ..SegmentReport::default() };
    if first != state.revision + 1 {
        let missing = format!("the log jumps from revision {} to {first}", state.revision);
        return Err(damaged(0, missing));
    }
    let mut has_header = false;
    loop {
        let offset = frames.offset();
        report.bytes = offset;
        let Some((header, payload)) = frames.next().await.map_err(io(files, "read", name))? else { break };
        if header.first != state.revision + 1 || (header.records > 0 && !has_header) {
            let reason = format!("revision {} follows {}", header.first, state.revision);
            return Err(damaged(offset, reason));
        }
        // A second empty frame is the seal.
        if header.records == 0 && has_header {
            break;
        }
        has_header = true;
        let input = budget.input(payload, FramePosition { file: first, offset });
        let replayed = replay(state, input, header.records, orphans.as_deref_mut());
        replayed.ok_or_else(|| damaged(offset, "invalid records".to_owned()))?;
        report.frames += u64::from(header.records > 0);
        report.records += u64::from(header.records);
    }
    let tail_start = frames.offset();
    let tail = frames.tail(tail_start).await.map_err(io(files, "read", name))?;
    report.torn = if tail.used > 0 { tail_start - report.bytes + tail.used } else { 0 };
    let torn_header = !has_header && tail.used > HEADER_LEN as u64;
    // A power failure tears only the last write, so a later segment or a later valid frame proves corruption.
    if report.torn > 0 && (!is_last || torn_header || tail.has_frame) {
        return Err(damaged(report.bytes, "checksum mismatch before the end of the log".to_owned()));
    }
    Ok(report)
}

/// Tenants whose template was lost, mapped to the template ID. They keep their key space and later writes.
#[derive(Debug, Default)]
struct OrphanedTenants(BTreeMap<Tenant, String>);

impl OrphanedTenants {
    /// Describes the missing objects.
    fn gaps(&self) -> Vec<String> {
        let listed = self.0.iter().take(MAX_REPORTED_GAPS);
        let mut gaps: Vec<_> = listed
            .map(|(tenant, template)| format!("objects from template {template} in tenant {}", tenant.as_str()))
            .collect();
        if self.0.len() > MAX_REPORTED_GAPS {
            gaps.push(format!("objects from lost templates in {} more tenants", self.0.len() - MAX_REPORTED_GAPS));
        }
        gaps
    }

    /// Skips a record that refers to lost data. A tenant with a lost template still gets its key space.
    fn skip(&mut self, state: &mut State, change: Record) {
        state.skip_revision();
        if let Record::MissingTemplate(tenant, template) = change {
            state.space(&tenant);
            self.0.insert(tenant, template);
        }
    }
}

/// Applies the records of one frame. Returns `None` if they are invalid.
///
/// During a repair, `orphans` is set and records that refer to lost data are skipped.
fn replay(
    state: &mut State,
    mut input: Input<'_>,
    records: u32,
    mut orphans: Option<&mut OrphanedTenants>,
) -> Option<()> {
    let mut remaining = records;
    while remaining > 0 {
        let kind = input.byte()?;
        // A template consumes no revision, and the frame's header does not count it.
        if kind == TEMPLATE {
            let template = Arc::new(input.template()?);
            state.templates.insert(template.id.clone(), template);
            continue;
        }
        if kind == BUMP {
            let target = input.number()?;
            if target <= state.revision {
                return None;
            }
            state.bump_revision(target);
            remaining -= 1;
            continue;
        }
        match decode_record(state, kind, &mut input)? {
            Record::Change(change) => {
                if let Change::Dropped(tenant) = &change
                    && let Some(orphans) = &mut orphans
                {
                    orphans.0.remove(tenant);
                }
                state.apply(state.revision + 1, change);
            }
            // Outside a repair, a reference to missing data is corruption.
            missing => orphans.as_mut()?.skip(state, missing),
        }
        remaining -= 1;
    }
    input.is_empty().then_some(())
}

/// A decoded log record.
enum Record {
    Change(Change),
    /// The deletion of an object that does not exist.
    MissingObject,
    /// The creation of a tenant from an unknown template.
    MissingTemplate(Tenant, String),
}

/// Decodes one record. Returns `None` if it is malformed.
fn decode_record(state: &State, kind: u8, input: &mut Input<'_>) -> Option<Record> {
    let name = input.text()?;
    let tenant = state.tenant(name);
    match kind {
        PUT | DELETE => {
            let resource = state.resource(name, input.text()?);
            let raw = input.entry()?;
            let objects = state.spaces.get(&tenant).and_then(|space| space.collections.get(&resource));
            let name = (raw.namespace, raw.name);
            let (found, neighbor) = match objects {
                Some(collection) => collection.objects.lookup(name),
                None => (None, None),
            };
            let previous = found.cloned();
            let kind = match (kind, &previous) {
                (PUT, None) => EventKind::Added,
                (PUT, Some(_)) => EventKind::Modified,
                (_, Some(_)) => EventKind::Deleted,
                (_, None) => return Some(Record::MissingObject),
            };
            let revision = state.revision + 1;
            let entry = raw.entry(resource, revision, previous.as_deref(), neighbor);
            debug_assert_eq!(name_of(&entry), name);
            let revision = Revision(revision);
            let event = Event { tenant, revision, kind, entry, previous };
            Some(Record::Change(Change::Object(Arc::new(event))))
        }
        INSTANTIATE => {
            let template_id = input.text()?;
            Some(match state.template(template_id) {
                Some(template) => Record::Change(Change::Instantiated(tenant, template)),
                None => Record::MissingTemplate(tenant, template_id.to_owned()),
            })
        }
        DROP => Some(Record::Change(Change::Dropped(tenant))),
        _ => None,
    }
}
