//! Repair of a corrupt or restored store directory.
//!
//! A repair keeps the valid data, quarantines the corrupt files, and bumps the revision so that lost revisions are
//! never reused. A corrupt log is truncated at the first bad frame. A corrupt snapshot is rebuilt from its valid frames
//! and the log that follows it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::files::Files;
use super::frame::{self, Header};
use super::recover::{self, Damage, Losses, Recovered};
use super::snapshot::StoreSnapshot;
use super::writer::{empty_frame, write_format};
use super::{FORMAT, LOG_TMP, OpenError, SNAPSHOT_TMP, lock, log_name, snapshot_name};
use crate::history::HistoryLimits;
use crate::key::REVISION_BUMP;
use crate::record::{BUMP, put_number};

/// Prefix of quarantined files. The store never reads them.
pub(super) const QUARANTINE_PREFIX: &str = "damaged-";

const COPY_CHUNK_BYTES: usize = 1 << 20;

/// The result or plan of a repair.
#[derive(Clone, Debug, Default)]
pub struct Repair {
    /// The file, offset and cause of the corruption, if any.
    pub damage: Option<String>,
    /// The losses from the snapshot, if it is corrupt.
    pub snapshot: Option<Losses>,
    /// The latest recovered revision.
    pub revision: u64,
    /// Number of recovered objects across all tenants.
    pub objects: u64,
    /// Number of readable writes discarded after the corruption in the log. The actual loss may be higher.
    pub lost_writes: u64,
    /// Number of bytes discarded from the log.
    pub lost_bytes: u64,
    /// Paths of the quarantined copies of corrupt files.
    pub aside: Vec<String>,
    /// The revision after the bump, if there is one.
    pub jumps_to: Option<u64>,
}

/// Plans a repair without modifying the directory.
pub(super) async fn plan(files: &Arc<dyn Files>, restored: bool) -> Result<Repair, OpenError> {
    Ok(inspect(&**files, restored).await?.0)
}

/// Repairs the directory. It is safe to rerun after a crash.
pub(super) async fn apply(files: &Arc<dyn Files>, restored: bool) -> Result<Repair, OpenError> {
    lock(&**files).await?;
    let (repair, recovered, damage) = inspect(&**files, restored).await?;
    let Some(target) = repair.jumps_to else { return Ok(repair) };
    let failed = |source| OpenError::Io { action: "repair", path: files.path(""), source };
    // The repair writes in the current format.
    write_format(&**files).await.map_err(failed)?;
    quarantine_and_bump(&**files, &recovered, damage.as_ref(), target).await.map_err(failed)?;
    Ok(repair)
}

async fn inspect(files: &dyn Files, restored: bool) -> Result<(Repair, Recovered, Option<Damage>), OpenError> {
    if recover::detect_format(files).await?.is_none() {
        return Err(OpenError::Format { path: files.path(FORMAT) });
    }
    let (recovered, damage) = recover::load_valid_data(files, HistoryLimits::default()).await?;
    let report = &recovered.report;
    let mut repair = Repair { revision: report.revision, objects: report.objects, ..Repair::default() };
    let mut latest = report.revision;
    if let Some(damage) = &damage {
        repair.damage = Some(damage.description.clone());
        if let Some((name, losses)) = &damage.snapshot {
            repair.snapshot = Some(losses.clone());
            repair.aside.push(files.path(&format!("{QUARANTINE_PREFIX}{name}")));
        }
        for (name, offset) in &damage.lost {
            let read = async {
                let len = files.len(name).await?;
                files.read(name, *offset, len.saturating_sub(*offset) as usize).await
            };
            let bytes =
                read.await.map_err(|source| OpenError::Io { action: "read", path: files.path(name), source })?;
            let found = frame::frames_in(&bytes);
            repair.lost_bytes += bytes.len() as u64;
            repair.lost_writes += found.iter().map(|header| u64::from(header.records)).sum::<u64>();
            latest = found.iter().map(Header::last).fold(latest, u64::max);
            repair.aside.push(files.path(&format!("{QUARANTINE_PREFIX}{name}")));
        }
    }
    repair.aside.extend(recovered.tail.iter().map(|tail| files.path(&tail.copy)));
    repair.jumps_to = (restored || damage.is_some()).then(|| latest + REVISION_BUMP);
    Ok((repair, recovered, damage))
}

/// Copies the corrupt files, removes the lost data from newest to oldest, and bumps the revision. In this order, a
/// crash leaves corruption that another repair can fix.
async fn quarantine_and_bump(
    files: &dyn Files,
    recovered: &Recovered,
    damage: Option<&Damage>,
    target: u64,
) -> io::Result<()> {
    let lost = damage.map_or(&[][..], |damage| &damage.lost);
    let snapshot = damage.and_then(|damage| damage.snapshot.as_ref()).map(|(name, _)| name);
    for name in lost.iter().map(|(name, _)| name).chain(snapshot) {
        copy(files, name, &format!("{QUARANTINE_PREFIX}{name}")).await?;
    }
    if let Some(tail) = &recovered.tail {
        tail.save(files).await?;
    }
    files.sync_folder().await?;
    if snapshot.is_some() {
        // The rename atomically replaces or supersedes the corrupt snapshot. The new snapshot includes the replayed
        // log, so the existing segments become obsolete.
        let rebuilt = StoreSnapshot::capture(&recovered.state);
        rebuilt.write(files, SNAPSHOT_TMP, &AtomicBool::new(false)).await?;
        files.rename(SNAPSHOT_TMP, &snapshot_name(rebuilt.revision)).await?;
        files.sync_folder().await?;
    }
    for (name, offset) in lost.iter().rev() {
        if *name != recovered.log || *offset == 0 {
            files.remove(name).await?;
        }
    }
    files.sync_folder().await?;
    let first = recovered.report.revision + 1;
    let mut bump = frame::new_buffer();
    bump.push(BUMP);
    put_number(&mut bump, target);
    frame::finalize_for(files, &mut bump, first, 1);
    // The active segment may have been lost entirely.
    if snapshot.is_none() && files.names().await?.contains(&recovered.log) {
        let mut log = files.append(&recovered.log, recovered.log_len).await?;
        log.truncate(recovered.log_len).await?;
        log.write(&bump).await?;
        return log.sync().await;
    }
    // Create the segment and its bump record atomically. Without the bump, the directory would appear intact.
    let mut log = files.create(LOG_TMP).await?;
    log.write(&empty_frame(first)).await?;
    log.write(&bump).await?;
    log.sync().await?;
    files.rename(LOG_TMP, &log_name(first)).await?;
    files.sync_folder().await
}

async fn copy(files: &dyn Files, from: &str, to: &str) -> io::Result<()> {
    let mut copy = files.create(to).await?;
    let mut offset = 0;
    loop {
        let bytes = files.read(from, offset, COPY_CHUNK_BYTES).await?;
        if bytes.is_empty() {
            return copy.sync().await;
        }
        copy.write(&bytes).await?;
        offset += bytes.len() as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::{body, create_tenant, key, noise, template};
    use crate::embedded::simulated::{Disk, DiskFaults};
    use crate::{Embedded, Expect, Options, Revision, Store, StoreError, Tenant, WatchScope, Write};

    async fn open(disk: &Disk) -> Result<Embedded, OpenError> {
        Embedded::open_on(Arc::new(disk.clone()), Options::default()).await
    }

    /// Returns a disk with a snapshot and a log segment of several writes, the segment's name and its frame offsets.
    async fn disk_with_log() -> (Disk, String, Vec<usize>) {
        let disk = Disk::default();
        let small = Options { snapshot_after_bytes: 400, ..Options::default() };
        let store = Embedded::open_on(Arc::new(disk.clone()), small).await.expect("opens");
        create_tenant(&store, "t").await;
        for name in 0..5 {
            put(&store, &format!("{name:02}")).await;
        }
        store.close().await;
        let store = open(&disk).await.expect("opens");
        for name in 5..12 {
            put(&store, &format!("{name:02}")).await;
        }
        store.close().await;
        let segment = store_segment(&disk).await;
        let bytes = disk.bytes(&segment).expect("exists");
        let offsets = frame_offsets(&bytes);
        (disk, segment, offsets)
    }

    /// Returns the offset of each frame in an intact file.
    fn frame_offsets(bytes: &[u8]) -> Vec<usize> {
        let mut offsets = vec![0];
        while offsets[offsets.len() - 1] < bytes.len() {
            let at = offsets[offsets.len() - 1];
            let length = u32::from_le_bytes(bytes[at + 8..at + 12].try_into().expect("four bytes"));
            offsets.push(at + frame::HEADER_LEN + length as usize);
        }
        offsets.pop();
        offsets
    }

    async fn store_segment(disk: &Disk) -> String {
        let names = disk.names().await.expect("lists");
        names.into_iter().filter(|name| name.starts_with("log-")).max().expect("a log")
    }

    async fn put(store: &Embedded, name: &str) -> Revision {
        let write = Write::Put { key: key("t", "a", name), expect: Expect::Absent, body: body(name) };
        store.commit(write).await.expect("creates").revision
    }

    fn files(disk: &Disk) -> Arc<dyn Files> {
        Arc::new(disk.clone())
    }

    fn corrupt_frame(disk: &Disk, segment: &str, at: usize) -> (Disk, Vec<u8>) {
        let corrupt = disk.after_exit();
        let mut bytes = disk.bytes(segment).expect("exists");
        bytes[at + 20] ^= 0x55;
        corrupt.set_bytes(segment, bytes.clone());
        (corrupt, bytes)
    }

    #[tokio::test]
    async fn truncates_and_quarantines_corrupt_log() {
        let (disk, segment, offsets) = disk_with_log().await;
        let intact = open(&disk.after_exit()).await.expect("opens").report().clone();
        assert!(offsets.len() > 4 && intact.snapshot.is_some(), "fixture is too small: {offsets:?}");
        for (index, at) in offsets[..offsets.len() - 1].iter().enumerate() {
            let (corrupt, bytes) = corrupt_frame(&disk, &segment, *at);
            assert!(matches!(open(&corrupt).await, Err(OpenError::Damaged { .. })));
            let planned = plan(&files(&corrupt), false).await.expect("can be repaired");
            assert_eq!(corrupt.bytes(&segment).expect("exists"), bytes, "a plan changes nothing");
            let repair = apply(&files(&corrupt), false).await.expect("repairs");
            assert_eq!(format!("{repair:?}"), format!("{planned:?}"), "the repair matches its plan");
            // The write in the corrupt frame cannot be counted. The segment's header frame contains no write.
            let kept = repair.objects as usize;
            assert_eq!(repair.lost_writes as usize + kept + usize::from(index > 0), 12, "frame {index}");
            assert_eq!(repair.lost_bytes as usize, bytes.len() - at);
            assert_eq!(corrupt.bytes(&format!("damaged-{segment}")).expect("quarantined copy exists"), bytes);

            let store = open(&corrupt).await.expect("opens");
            assert_eq!(store.report().objects, repair.objects);
            let target = Revision(repair.jumps_to.expect("revision is bumped"));
            assert!(target.0 > intact.revision + REVISION_BUMP / 2);
            assert_eq!(store.revision().await.expect("read succeeds"), target);
            let stale = store.watch(WatchScope::All, Revision(intact.revision)).await;
            assert!(matches!(stale, Err(StoreError::Compacted { .. })), "{stale:?}");
            assert_eq!(put(&store, "after").await, Revision(target.0 + 1));
            store.close().await;
            assert_eq!(open(&corrupt).await.expect("opens").report().objects, repair.objects + 1);
            let second_repair = apply(&files(&corrupt), false).await.expect("has nothing to do");
            assert_eq!((second_repair.damage, second_repair.jumps_to), (None, None));
        }
    }

    #[tokio::test]
    async fn log_repair_resumes_after_power_failure() {
        let (disk, segment, offsets) = disk_with_log().await;
        let (corrupt, bytes) = corrupt_frame(&disk, &segment, offsets[2]);
        let intact = corrupt.after_exit();
        apply(&files(&intact), false).await.expect("repairs");
        for cut in 1..=intact.operations() {
            for seed in 0..4 {
                let disk = corrupt.after_exit();
                disk.set_faults(DiskFaults { cut_at: Some(cut), ..DiskFaults::default() });
                drop(apply(&files(&disk), false).await);
                let found = disk.after_power_cut(cut * 7 + seed);
                let repair = apply(&files(&found), false).await.expect("repair resumes");
                let store = open(&found).await.expect("opens");
                assert_eq!(store.report().objects, repair.objects, "cut at {cut}");
                let kept = found.bytes(&format!("damaged-{segment}")).expect("quarantined copy exists");
                assert_eq!(kept, bytes, "cut at {cut}");
            }
        }
    }

    #[tokio::test]
    async fn repairs_missing_segment_and_restored_backup() {
        let (disk, segment, _) = disk_with_log().await;
        let without_segment = disk.after_exit();
        Files::remove(&without_segment, &segment).await.expect("removes");
        let repair = apply(&files(&without_segment), false).await.expect("repairs");
        assert!(repair.damage.is_some_and(|damage| damage.ends_with("the file is missing")));
        assert_eq!(open(&without_segment).await.expect("opens").report().objects, repair.objects);

        let restored = disk.after_exit();
        let repair = apply(&files(&restored), true).await.expect("revision is bumped");
        assert_eq!((repair.damage, repair.aside.len(), repair.objects), (None, 0, 12));
        let store = open(&restored).await.expect("opens");
        assert_eq!(store.revision().await.expect("read succeeds").0, repair.jumps_to.expect("revision is bumped"));
        assert_eq!(store.report().objects, 12);
        let foreign = plan(&files(&Disk::default()), false).await;
        assert!(matches!(foreign, Err(OpenError::Format { .. })), "{foreign:?}");
    }

    /// Number of fixture objects in the snapshot.
    const SNAPSHOT_OBJECTS: usize = 12;
    const LOG_OBJECTS: usize = 3;

    /// Returns a payload that is incompressible for even numbers and compresses to half for odd ones.
    fn text(name: usize) -> String {
        let noise = noise(60_000, name as u64);
        format!("{name:02}-{}", noise.repeat(1 + name % 2))
    }

    fn name(name: usize) -> String {
        format!("{name:02}")
    }

    /// Returns a disk with a multi-frame snapshot, the snapshot's name and its frame offsets. The log after it has
    /// creates, one update and one delete. The snapshot's history has up to `history_len` events.
    async fn disk_with_snapshot(history_len: usize) -> (Disk, String, Vec<usize>) {
        let disk = Disk::default();
        let history = HistoryLimits { events: history_len, ..HistoryLimits::default() };
        let eager_snapshots = Options { history, snapshot_after_bytes: 1, ..Options::default() };
        let store = Embedded::open_on(Arc::new(disk.clone()), Options { history, ..Options::default() }).await;
        let store = store.expect("opens");
        create_tenant(&store, "t").await;
        for number in 0..SNAPSHOT_OBJECTS {
            put_text(&store, number, &text(number), Expect::Absent).await;
        }
        store.close().await;
        let store = Embedded::open_on(Arc::new(disk.clone()), eager_snapshots).await.expect("opens");
        // This write triggers the snapshot.
        create_tenant(&store, "second").await;
        while !disk.names().await.expect("lists").iter().any(|name| name.starts_with("snapshot-")) {
            tokio::task::yield_now().await;
        }
        store.close().await;
        let store = open(&disk).await.expect("opens");
        for number in SNAPSHOT_OBJECTS..SNAPSHOT_OBJECTS + LOG_OBJECTS {
            put_text(&store, number, &text(number), Expect::Absent).await;
        }
        let first = store.get(&key("t", "a", &name(0))).await.expect("read succeeds").expect("exists");
        put_text(&store, 0, "changed", Expect::Revision(first.revision)).await;
        let second = store.get(&key("t", "a", &name(1))).await.expect("read succeeds").expect("exists");
        let delete = Write::Delete { key: key("t", "a", &name(1)), expect: second.revision, last: None };
        store.commit(delete).await.expect("deletes");
        store.close().await;
        let names = disk.names().await.expect("lists");
        let snapshot = names.into_iter().find(|name| name.starts_with("snapshot-")).expect("a snapshot");
        let bytes = disk.bytes(&snapshot).expect("exists");
        let offsets = frame_offsets(&bytes);
        (disk, snapshot, offsets)
    }

    async fn put_text(store: &Embedded, number: usize, text: &str, expect: Expect) {
        let write = Write::Put { key: key("t", "a", &name(number)), expect, body: body(text) };
        store.commit(write).await.expect("writes");
    }

    /// Returns the numbers of the surviving objects and asserts that each has its latest content.
    async fn kept(store: &Embedded) -> Vec<usize> {
        let mut kept = Vec::new();
        for number in 0..SNAPSHOT_OBJECTS + LOG_OBJECTS {
            if let Some(entry) = store.get(&key("t", "a", &name(number))).await.expect("read succeeds") {
                let expected = if number == 0 { "changed".to_owned() } else { text(number) };
                let body = String::from_utf8_lossy(&entry.body()).into_owned();
                assert!(body.contains(&format!("\"{expected}\"")), "{number} has unexpected content");
                kept.push(number);
            }
        }
        kept
    }

    #[tokio::test]
    async fn keeps_valid_frames_of_corrupt_snapshot() {
        for history_len in [1, 6, 1000] {
            let (disk, snapshot, offsets) = disk_with_snapshot(history_len).await;
            assert!(offsets.len() > 2, "fixture has too few frames: {offsets:?}");
            let intact = open(&disk.after_exit()).await.expect("opens").report().clone();
            let mut max_kept = 0;
            for at in &offsets {
                let (corrupt, bytes) = corrupt_frame(&disk, &snapshot, *at + 4);
                assert!(matches!(open(&corrupt).await, Err(OpenError::Damaged { .. })));
                let planned = plan(&files(&corrupt), false).await.expect("can be repaired");
                assert_eq!(corrupt.bytes(&snapshot).expect("exists"), bytes, "a plan changes nothing");
                let repair = apply(&files(&corrupt), false).await.expect("repairs");
                assert_eq!(format!("{repair:?}"), format!("{planned:?}"), "the repair matches its plan");
                assert_eq!(corrupt.bytes(&format!("damaged-{snapshot}")).expect("quarantined copy exists"), bytes);

                let store = open(&corrupt).await.expect("opens");
                let kept = kept(&store).await;
                assert_eq!(kept.len() as u64, repair.objects);
                assert!(
                    [0, SNAPSHOT_OBJECTS, SNAPSHOT_OBJECTS + LOG_OBJECTS - 1]
                        .iter()
                        .all(|number| kept.contains(number)),
                    "log writes must survive: {kept:?}"
                );
                assert!(!kept.contains(&1), "the log deletes this object");
                let losses = repair.snapshot.expect("snapshot losses are reported");
                // The log updates object 0 and deletes object 1, so losing them from the snapshot has no visible
                // effect.
                let missing = SNAPSHOT_OBJECTS + LOG_OBJECTS - 1 - kept.len();
                if let Some(lost) = losses.objects {
                    let lost = lost as usize;
                    assert!((missing..=missing + 2).contains(&lost), "{lost} lost, {missing} missing");
                    assert_eq!(lost > 0, !losses.gaps.is_empty(), "{losses:?}");
                }
                max_kept = max_kept.max(kept.len());
                let target = repair.jumps_to.expect("revision is bumped");
                assert!(target > intact.revision + REVISION_BUMP / 2);
                assert_eq!(store.revision().await.expect("read succeeds").0, target);
                put(&store, "after").await;
                store.close().await;
                assert_eq!(open(&corrupt).await.expect("opens").report().objects, repair.objects + 1);
                let second_repair = apply(&files(&corrupt), false).await.expect("has nothing to do");
                assert_eq!((second_repair.damage, second_repair.jumps_to), (None, None));
            }
            assert!(
                max_kept >= (SNAPSHOT_OBJECTS + LOG_OBJECTS) / 2,
                "at most {max_kept} objects survived with a history of {history_len} events"
            );
        }
    }

    fn leb128(number: u64) -> Vec<u8> {
        let mut out = Vec::new();
        put_number(&mut out, number);
        out
    }

    #[tokio::test]
    async fn detects_wrong_uncompressed_length_despite_valid_checksum() {
        let disk = Disk::default();
        let store = open(&disk).await.expect("opens");
        create_tenant(&store, "t").await;
        put(&store, "before").await;
        let text = "x".repeat(200_000);
        put_text(&store, 0, &text, Expect::Absent).await;
        store.close().await;
        let log = store_segment(&disk).await;
        let bytes = disk.bytes(&log).expect("exists");
        let offsets = frame_offsets(&bytes);
        // The last frame is the seal.
        let frame = offsets[offsets.len() - 2];
        let compressed = &bytes[frame..offsets[offsets.len() - 1]];
        assert!(compressed.len() < 2_000, "expected a compressed frame, got {} bytes", compressed.len());
        let len = leb128(body(&text).bytes.len() as u64);
        let at = compressed
            .windows(len.len())
            .position(|bytes| bytes == len)
            .expect("the frame contains the uncompressed length");
        for wrong in [leb128(200_001), leb128(0x1f_ffff), leb128(1 << 20), vec![0x80, 0x80, 0], vec![0xff, 0x80, 0]] {
            assert_eq!(wrong.len(), len.len(), "the frame length must not change");
            let mut frame_bytes = compressed.to_vec();
            frame_bytes[at..at + len.len()].copy_from_slice(&wrong);
            let first = u64::from_le_bytes(compressed[16..24].try_into().expect("eight bytes"));
            frame::finalize(&mut frame_bytes, first, 1);
            let corrupt = disk.after_exit();
            corrupt.set_bytes(&log, [&bytes[..frame], &frame_bytes, &bytes[frame + compressed.len()..]].concat());
            let error = open(&corrupt).await.expect_err("is damaged").to_string();
            assert!(error.contains(&format!("damaged at byte {frame}: invalid records")), "{error}");
            let repair = apply(&files(&corrupt), false).await.expect("repairs");
            assert_eq!((repair.objects, repair.lost_writes), (1, 1));
            let store = open(&corrupt).await.expect("opens");
            assert!(store.get(&key("t", "a", "before")).await.expect("read succeeds").is_some());
        }
    }

    #[tokio::test]
    async fn detects_bit_flips_in_compressed_objects() {
        let (disk, segment, offsets) = disk_with_log().await;
        let store = open(&disk).await.expect("opens");
        put_text(&store, 40, &"x".repeat(100_000), Expect::Absent).await;
        put(&store, "after").await;
        store.close().await;
        let segment = store_segment(&disk).await.max(segment);
        let bytes = disk.bytes(&segment).expect("exists");
        let frame = offsets[offsets.len() - 1];
        let length = u32::from_le_bytes(bytes[frame + 8..frame + 12].try_into().expect("four bytes")) as usize;
        for at in frame..frame + frame::HEADER_LEN + length {
            let corrupt = disk.after_exit();
            let mut bytes = bytes.clone();
            bytes[at] ^= 0x10;
            corrupt.set_bytes(&segment, bytes);
            assert!(matches!(open(&corrupt).await, Err(OpenError::Damaged { .. })), "byte {at}");
        }
    }

    async fn instantiate(store: &Embedded, tenant: &str) {
        let write = Write::Instantiate { tenant: Tenant::logical(tenant), template: template() };
        store.commit(write).await.expect("creates the tenant");
    }

    /// Returns a disk and the name of its single-frame snapshot, which contains a template. The log creates three more
    /// tenants from that template and drops one of them.
    async fn disk_with_template() -> (Disk, String) {
        let disk = Disk::default();
        let store = open(&disk).await.expect("opens");
        instantiate(&store, "first").await;
        store.close().await;
        let eager_snapshots = Options { snapshot_after_bytes: 1, ..Options::default() };
        let store = Embedded::open_on(Arc::new(disk.clone()), eager_snapshots).await.expect("opens");
        create_tenant(&store, "bare").await;
        while !disk.names().await.expect("lists").iter().any(|name| name.starts_with("snapshot-")) {
            tokio::task::yield_now().await;
        }
        store.close().await;
        let store = open(&disk).await.expect("opens");
        for tenant in ["second", "third", "gone"] {
            instantiate(&store, tenant).await;
        }
        let write = Write::Put { key: key("second", "a", "own"), expect: Expect::Absent, body: body("own") };
        store.commit(write).await.expect("creates");
        store.commit(Write::DropTenant { tenant: Tenant::logical("gone") }).await.expect("drops");
        store.close().await;
        let names = disk.names().await.expect("lists");
        (disk, names.into_iter().find(|name| name.starts_with("snapshot-")).expect("a snapshot"))
    }

    #[tokio::test]
    async fn reports_lost_template_and_keeps_its_tenants() {
        let (disk, snapshot) = disk_with_template().await;
        let (corrupt, _) = corrupt_frame(&disk, &snapshot, 4);
        let repair = apply(&files(&corrupt), false).await.expect("repairs");
        let gaps = repair.snapshot.expect("snapshot losses are reported").gaps;
        let reported: Vec<_> = gaps.iter().filter(|gap| gap.starts_with("objects from")).map(String::as_str).collect();
        let expected = ["objects from template three in tenant second", "objects from template three in tenant third"];
        assert_eq!(reported, expected, "{gaps:?}");

        let store = open(&corrupt).await.expect("opens");
        let tenants = store.tenants().await.expect("read succeeds");
        assert_eq!(tenants, ["second", "third"].map(Tenant::logical), "only live tenants from the log survive");
        assert!(store.get(&key("second", "a", "own")).await.expect("read succeeds").is_some());
        let write = Write::Put { key: key("third", "a", "own"), expect: Expect::Absent, body: body("own") };
        store.commit(write).await.expect("the tenant is writable");
        // The store has lost the template, so it logs it again for the next tenant.
        instantiate(&store, "fourth").await;
        store.close().await;
        assert_eq!(open(&corrupt).await.expect("opens").report().objects, 2 + 3);
    }

    #[tokio::test]
    async fn snapshot_repair_resumes_after_power_failure() {
        let (disk, snapshot, offsets) = disk_with_snapshot(6).await;
        let (corrupt, bytes) = corrupt_frame(&disk, &snapshot, offsets[1] + 4);
        let intact = corrupt.after_exit();
        let expected = apply(&files(&intact), false).await.expect("repairs").objects;
        for cut in 1..=intact.operations() {
            let disk = corrupt.after_exit();
            disk.set_faults(DiskFaults { cut_at: Some(cut), ..DiskFaults::default() });
            drop(apply(&files(&disk), false).await);
            let found = disk.after_power_cut(cut * 7);
            let repair = apply(&files(&found), false).await.expect("repair resumes");
            let store = open(&found).await.expect("opens");
            assert_eq!((repair.objects, store.report().objects), (expected, expected), "cut at {cut}");
            assert!(
                store.revision().await.expect("read succeeds").0 > REVISION_BUMP,
                "cut at {cut}: revision was not bumped"
            );
            let aside = found.bytes(&format!("damaged-{snapshot}")).expect("quarantined copy exists");
            assert_eq!(aside, bytes, "cut at {cut}");
        }
    }
}
