//! Crash consistency tests. They cut the power at every disk operation and check several outcomes of each cut. A
//! control test disables syncs to prove that the check can detect data loss.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_testutil::rng::Rng;
use tokio::task::JoinSet;

use super::suite::stress_options;
use crate::body::MIN_COMPRESS_BYTES;
use crate::conformance::{body, create_tenant, empty_template, key, template};
use crate::embedded::simulated::{Disk, DiskFaults};
use crate::{
    Embedded, Event, EventKind, Expect, HistoryLimits, Key, ListQuery, OpenError, Revision, Scope, Store, StoreError,
    Tenant, WatchScope, Write,
};

/// A tenant's ConfigMap data, by name.
type Contents = BTreeMap<String, String>;

/// One writer's record of its tenant's expected contents.
#[derive(Clone, Debug, Default)]
struct Ledger {
    tenant: String,
    acknowledged: Contents,
    /// The contents if the last write, whose outcome is unknown, was applied.
    unconfirmed: Option<Contents>,
    latest: Revision,
}

fn name_data(entry: &crate::Entry) -> (String, String) {
    let text = String::from_utf8_lossy(&entry.body()).into_owned();
    let data = text.rsplit('"').nth(1).unwrap_or_default().to_owned();
    (entry.name.to_string(), data)
}

fn scope(tenant: &str) -> Scope {
    Scope { tenant: Tenant::logical(tenant), ..scope_of(&key(tenant, "", "")) }
}

fn scope_of(key: &Key) -> Scope {
    Scope { tenant: key.tenant.clone(), resource: key.resource.clone(), namespace: None }
}

/// Issues random writes to one tenant, stopping at the first failure.
async fn write(store: Embedded, tenant: String, seed: u64, writes: u64) -> Ledger {
    let mut rng = Rng::congruential(seed);
    let mut ledger = Ledger { tenant: tenant.clone(), ..Ledger::default() };
    for count in 0..writes {
        let (write, after) = next_write(&store, &ledger, &mut rng, &format!("{seed}-{count}")).await;
        match store.commit(write).await {
            Ok(outcome) => {
                ledger.acknowledged = after;
                ledger.latest = outcome.revision;
            }
            Err(StoreError::Unknown { .. }) => {
                ledger.unconfirmed = Some(after);
                break;
            }
            Err(StoreError::Full { .. } | StoreError::ReadOnly { .. } | StoreError::Unavailable { .. }) => break,
            Err(error) => panic!("unexpected error for the only writer of {tenant}: {error}"),
        }
    }
    ledger
}

async fn next_write(store: &Embedded, ledger: &Ledger, rng: &mut Rng, data: &str) -> (Write, Contents) {
    let mut after = ledger.acknowledged.clone();
    let tenant = Tenant::logical(&ledger.tenant);
    match rng.below(12) {
        0 => (Write::DropTenant { tenant }, Contents::new()),
        choice if !store.tenants().await.expect("read succeeds").contains(&tenant) => {
            let filled = choice < 6;
            after.extend([("one".into(), "one".into()), ("two".into(), "two".into())].into_iter().filter(|_| filled));
            (Write::Instantiate { tenant, template: if filled { template() } else { empty_template() } }, after)
        }
        choice => {
            let key = key(&ledger.tenant, "a", ["one", "x", "y", "z"][rng.below(4)]);
            let current = store.get(&key).await.expect("read succeeds");
            let name = key.name.to_string();
            match current {
                Some(current) if choice < 4 => {
                    after.remove(&name);
                    (Write::Delete { key, expect: current.revision, last: None }, after)
                }
                current => {
                    let expect = current.map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
                    // One in four objects is large enough to be compressed.
                    let size = rng.below(300) + if rng.below(4) == 0 { MIN_COMPRESS_BYTES } else { 0 };
                    let data = format!("{data}-{}", "x".repeat(size));
                    after.insert(name, data.clone());
                    (Write::Put { key, expect, body: body(&data) }, after)
                }
            }
        }
    }
}

/// Runs four concurrent writers on `disk`.
async fn run_workload(disk: &Disk, seed: u64) -> Vec<Ledger> {
    let Ok(store) = Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await else {
        return Vec::new();
    };
    let mut tasks = JoinSet::new();
    for tenant in 0..4 {
        tasks.spawn(write(store.clone(), format!("t{tenant}"), seed + tenant, 12));
    }
    tasks.join_all().await
}

async fn contents(store: &Embedded, tenant: &str, at: Option<Revision>) -> Result<Contents, StoreError> {
    let query = ListQuery { scope: scope(tenant), at, after: None, limit: 0 };
    Ok(store.list(query).await?.entries.iter().map(|entry| name_data(entry)).collect())
}

/// Reopens `disk` and returns all durability violations.
async fn violations(disk: &Disk, ledgers: &[Ledger]) -> Vec<String> {
    let opened = Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await;
    let store = match opened {
        Ok(store) => store,
        Err(error) => return vec![format!("failed to open: {error}")],
    };
    let mut errors = Vec::new();
    let latest = store.revision().await.expect("read succeeds");
    for ledger in ledgers {
        if latest < ledger.latest {
            errors.push(format!("revision {latest} is before {}, which was acknowledged", ledger.latest));
        }
        let found = contents(&store, &ledger.tenant, None).await.expect("lists");
        if found != ledger.acknowledged && Some(&found) != ledger.unconfirmed.as_ref() {
            errors.push(format!("{}: found {found:?}, expected {:?}", ledger.tenant, ledger.acknowledged));
        }
        errors.extend(check_history(&store, &ledger.tenant, &found, latest).await);
    }
    let probe = key("probe", "a", "x");
    let instantiate = Write::Instantiate { tenant: probe.tenant.clone(), template: empty_template() };
    let write = Write::Put { key: probe.clone(), expect: Expect::Absent, body: body("x") };
    for write in [instantiate, write] {
        if let Err(error) = store.commit(write).await {
            errors.push(format!("rejects writes: {error}"));
        }
    }
    store.close().await;
    match Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await {
        Ok(store) if store.get(&probe).await.is_ok_and(|found| found.is_some()) => (),
        other => errors.push(format!("lost a write made after recovery: {other:?}")),
    }
    errors
}

/// Checks that replaying the recovered history produces the current contents.
async fn check_history(store: &Embedded, tenant: &str, found: &Contents, latest: Revision) -> Option<String> {
    let from = Revision(store.report().history_after);
    let mut state = contents(store, tenant, Some(from)).await.ok()?;
    let mut watch = store.watch(WatchScope::Scope(scope(tenant)), from).await.ok()?;
    while watch.progress() < latest {
        let event: Arc<Event> = watch.next().await.ok()?;
        let (name, data) = name_data(&event.entry);
        let before = match event.kind {
            EventKind::Deleted => state.remove(&name),
            EventKind::Added | EventKind::Modified => state.insert(name, data),
        };
        if before != event.previous.as_ref().map(|entry| name_data(entry).1) {
            return Some(format!("{tenant}: the event {event:?} follows {before:?}"));
        }
    }
    (state != *found).then(|| format!("{tenant}: replaying the history gives {state:?}, but the store has {found:?}"))
}

/// Cuts the power at every operation of a workload. Returns the violations and the number of cuts.
async fn cut_everywhere(seed: u64, sync_lies: bool) -> (Vec<String>, u64) {
    let intact = Disk::new(DiskFaults { sync_lies, ..DiskFaults::default() });
    let ledgers = run_workload(&intact, seed).await;
    assert!(ledgers.iter().all(|ledger| ledger.unconfirmed.is_none() && ledger.latest.0 > 0));
    let operations = intact.operations();
    let mut errors = Vec::new();
    for cut in 1..=operations {
        let disk = Disk::new(DiskFaults { cut_at: Some(cut), sync_lies, ..DiskFaults::default() });
        let ledgers = run_workload(&disk, seed).await;
        for variant in 0..3 {
            let found = disk.after_power_cut(cut * 31 + variant);
            if variant == 0 {
                // Cut the power again during recovery.
                found.set_faults(DiskFaults { cut_at: Some(1 + cut % 4), ..DiskFaults::default() });
                // This open usually fails, as intended.
                drop(Embedded::open_on(Arc::new(found.clone()), stress_options(HistoryLimits::default())).await);
                let found = found.after_power_cut(cut);
                errors.extend(violations(&found, &ledgers).await.iter().map(|error| format!("{cut}, twice: {error}")));
            }
            let found = disk.after_power_cut(cut * 31 + variant);
            errors.extend(violations(&found, &ledgers).await.iter().map(|error| format!("{cut}.{variant}: {error}")));
        }
        // Crash only the process, then cut the power during or after recovery.
        let found = disk.after_exit();
        found.set_faults(DiskFaults { cut_at: Some(1 + cut % 9), sync_lies, ..DiskFaults::default() });
        violations(&found, &[]).await;
        let found = violations(&found.after_power_cut(cut), &ledgers).await;
        let found = found.iter().filter(|error| !error.contains("rejects writes"));
        errors.extend(found.map(|error| format!("{cut}, after an exit: {error}")));
    }
    (errors, operations)
}

#[tokio::test]
async fn power_failure_never_loses_acknowledged_writes() {
    for seed in [1, 100] {
        let (errors, cuts) = cut_everywhere(seed, false).await;
        assert!(
            errors.is_empty(),
            "seed {seed}: {} violations, the first: {:#?}",
            errors.len(),
            &errors[..errors.len().min(5)]
        );
        assert!(cuts > 50, "the workload is too short: {cuts} cuts");
    }
}

#[tokio::test]
async fn check_detects_missing_sync() {
    let (errors, _) = cut_everywhere(1, true).await;
    assert!(
        errors.iter().any(|error| error.contains("which was acknowledged")),
        "no lost revision was detected: {errors:?}"
    );
    assert!(errors.iter().any(|error| error.contains("expected")), "no lost object was found");
}

#[tokio::test]
async fn full_disk_rejects_writes_without_data_loss() {
    let intact = Disk::default();
    run_workload(&intact, 7).await;
    for room in (100..6000).step_by(397) {
        let disk = Disk::new(DiskFaults { room: Some(room), ..DiskFaults::default() });
        let ledgers = run_workload(&disk, 7).await;
        assert!(ledgers.iter().all(|ledger| ledger.unconfirmed.is_none()), "no write may have an unknown outcome");
        let errors = violations(&disk.after_exit(), &ledgers).await;
        assert!(errors.is_empty(), "{room} bytes free: {errors:#?}");
    }
}

#[tokio::test]
async fn failed_sync_loses_no_acknowledged_writes() {
    let intact = Disk::default();
    run_workload(&intact, 7).await;
    for sync in 3..intact.syncs() {
        let disk = Disk::new(DiskFaults { fail_sync_at: Some(sync), ..DiskFaults::default() });
        let ledgers = run_workload(&disk, 7).await;
        let restarted = disk.after_exit();
        let errors = violations(&restarted, &ledgers).await;
        assert!(errors.is_empty(), "sync {sync} failed: {errors:#?}");
        let errors = violations(&restarted.after_power_cut(sync), &ledgers).await;
        let errors: Vec<_> = errors.into_iter().filter(|error| !error.contains("rejects writes")).collect();
        assert!(errors.is_empty(), "power failure after failed sync {sync}: {errors:#?}");
    }
}

#[tokio::test]
async fn partial_write_fails_definitively() {
    let intact = Disk::default();
    run_workload(&intact, 7).await;
    for write in 3..intact.writes() {
        let disk = Disk::new(DiskFaults { break_write_at: Some(write), ..DiskFaults::default() });
        let ledgers = run_workload(&disk, 7).await;
        assert!(ledgers.iter().all(|ledger| ledger.unconfirmed.is_none()), "write {write}");
        for found in [disk.after_exit(), disk.after_power_cut(write)] {
            let errors = violations(&found, &ledgers).await;
            assert!(errors.is_empty(), "partial write {write}: {errors:#?}");
        }
    }
}

#[tokio::test]
async fn read_only_file_system_rejects_writes_without_data_loss() {
    let disk = Disk::default();
    let store =
        Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await.expect("opens");
    let put = |name: &str| Write::Put { key: key("t", "a", name), expect: Expect::Absent, body: body(name) };
    create_tenant(&store, "t").await;
    store.commit(put("one")).await.expect("creates");
    store.writable().await.expect("is writable");
    disk.set_faults(DiskFaults { read_only: true, ..DiskFaults::default() });
    for name in ["two", "three"] {
        let rejected = store.commit(put(name)).await;
        assert!(matches!(rejected, Err(StoreError::ReadOnly { .. })), "nothing was written: {rejected:?}");
    }
    assert!(matches!(store.writable().await, Err(StoreError::ReadOnly { .. })));
    assert!(store.get(&key("t", "a", "one")).await.expect("read succeeds").is_some());
    store.close().await;
    let reopened = Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await;
    assert!(matches!(reopened, Err(OpenError::Io { .. })), "{reopened:?}");
    disk.set_faults(DiskFaults::default());
    let store = Embedded::open_on(Arc::new(disk), stress_options(HistoryLimits::default())).await.expect("opens");
    assert_eq!(store.report().objects, 1);
    store.commit(put("two")).await.expect("writes again");
}

#[tokio::test]
async fn new_tenants_share_a_sync_and_accept_the_writes_that_follow_them() {
    let open = |disk| Embedded::open_on(Arc::new(disk), crate::Options::default());
    let disk = Disk::default();
    let store = open(disk.clone()).await.expect("opens");
    let first = create_tenant(&store, "first").await;
    let create = |id| Write::Instantiate { tenant: Tenant::logical(id), template: empty_template() };
    let put = |id| Write::Put { key: key(id, "a", "one"), expect: Expect::Absent, body: body("one") };
    let writes = [put("first"), create("a"), create("b"), create("c"), put("b"), create("d"), create("d")];
    let syncs = disk.syncs();
    let outcomes = futures::future::try_join_all(writes.map(|write| store.commit(write))).await.expect("commits");
    let revisions: Vec<u64> = outcomes.iter().map(|outcome| outcome.revision.0 - first.0).collect();
    assert_eq!(revisions, [1, 2, 3, 4, 5, 6, 6], "the repeated creation changes nothing");
    assert_eq!(disk.syncs() - syncs, 2);

    let recovered = open(disk.after_power_cut(1)).await.expect("opens");
    assert_eq!(recovered.tenants().await.expect("lists").len(), 5);
    assert!(recovered.get(&key("b", "a", "one")).await.expect("read succeeds").is_some());
}

#[tokio::test]
async fn stays_read_only_after_disk_failure_until_reopened() {
    let disk = Disk::default();
    let store =
        Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await.expect("opens");
    let put = |name: &str| Write::Put { key: key("t", "a", name), expect: Expect::Absent, body: body(name) };
    create_tenant(&store, "t").await;
    store.commit(put("one")).await.expect("creates");
    disk.set_faults(DiskFaults { fail_sync_at: Some(disk.syncs() + 1), ..DiskFaults::default() });
    let rejected = store.commit(put("two")).await;
    assert!(matches!(rejected, Err(StoreError::ReadOnly { .. })), "expected ReadOnly, got {rejected:?}");
    let rejected = store.commit(put("three")).await.expect_err("is rejected").to_string();
    assert_eq!(rejected, "the store is read-only: the disk failed", "no path is exposed");
    assert!(store.read_only().is_some());
    assert!(store.get(&key("t", "a", "one")).await.expect("read succeeds").is_some());
    assert!(store.get(&key("t", "a", "two")).await.expect("read succeeds").is_none());
    store.close().await;
    let store = Embedded::open_on(Arc::new(disk), stress_options(HistoryLimits::default())).await.expect("opens");
    assert_eq!(store.report().objects, 1);
    store.commit(put("two")).await.expect("writes again");
}

#[tokio::test]
async fn accepts_writes_when_log_rotation_fails() {
    let disk = Disk::default();
    let options = crate::Options { snapshot_after_bytes: 1, ..crate::Options::default() };
    let store = Embedded::open_on(Arc::new(disk.clone()), options).await.expect("opens");
    disk.set_faults(DiskFaults { fail_creates: true, ..DiskFaults::default() });
    create_tenant(&store, "t").await;
    for name in ["one", "two"] {
        let write = Write::Put { key: key("t", "a", name), expect: Expect::Absent, body: body(name) };
        store.commit(write).await.expect("creates");
    }
    store.close().await;
    disk.set_faults(DiskFaults::default());
    let store = Embedded::open_on(Arc::new(disk), options).await.expect("opens");
    assert_eq!((store.report().objects, store.report().segments.len()), (2, 1));
}

/// Dropping a tenant with an empty name produces a frame that ends in a zero, like the preallocated space.
#[tokio::test]
async fn untruncated_partial_write_is_unknown_only_if_it_ends_in_zero() {
    for (tenant, known) in [("t", true), ("", false)] {
        let disk = Disk::default();
        // Delay sealing so that the next disk write is the frame.
        let options = crate::Options { rest_after: Duration::from_secs(3600), ..crate::Options::default() };
        let store = Embedded::open_on(Arc::new(disk.clone()), options).await.expect("opens");
        create_tenant(&store, tenant).await;
        let faults = DiskFaults { break_write_at: Some(disk.writes() + 1), ..DiskFaults::default() };
        disk.set_faults(DiskFaults { fail_syncs: true, ..faults });
        let result = store.commit(Write::DropTenant { tenant: Tenant::logical(tenant) }).await;
        match result {
            Err(StoreError::Full { .. } | StoreError::ReadOnly { .. }) if known => {}
            Err(StoreError::Unknown { .. }) if !known => {}
            other => panic!("tenant {tenant:?}: {other:?}"),
        }
    }
}

const LOG: &str = "log-00000000000000000001";

/// Returns a disk whose log has six frames and a seal, and their offsets. The first frame creates a tenant.
async fn six_frames() -> (Disk, Vec<usize>) {
    let disk = Disk::default();
    let store = Embedded::open_on(Arc::new(disk.clone()), crate::Options::default()).await.expect("opens");
    create_tenant(&store, "t").await;
    for name in ["1", "2", "3", "4", "5"] {
        let write = Write::Put { key: key("t", "a", name), expect: Expect::Absent, body: body(name) };
        store.commit(write).await.expect("creates");
    }
    store.close().await;
    let bytes = disk.bytes(LOG).expect("exists");
    let mut offsets = vec![0];
    while let Some(header) = bytes.get(offsets[offsets.len() - 1]..).filter(|rest| !rest.is_empty()) {
        let length = u32::from_le_bytes(header[8..12].try_into().expect("four bytes"));
        offsets.push(offsets[offsets.len() - 1] + 24 + length as usize);
    }
    assert_eq!(offsets.pop(), Some(bytes.len()));
    assert_eq!(offsets.remove(0), 0);
    assert_eq!(offsets.len(), 7);
    (disk, offsets)
}

/// Opens a copy of `disk` with its log replaced.
async fn open_with(disk: &Disk, log: Vec<u8>) -> (Disk, Result<Embedded, OpenError>) {
    let disk = disk.after_exit();
    disk.set_bytes(LOG, log);
    let opened = Embedded::open_on(Arc::new(disk.clone()), crate::Options::default()).await;
    (disk, opened)
}

#[tokio::test]
async fn corruption_in_sealed_log_fails_open() {
    let (disk, offsets) = six_frames().await;
    let intact = disk.bytes(LOG).expect("exists");
    for at in 0..intact.len() {
        let mut bytes = intact.clone();
        bytes[at] ^= 0x55;
        let (corrupt, result) = open_with(&disk, bytes.clone()).await;
        let frame = offsets.iter().rposition(|start| *start <= at);
        match (result, frame) {
            // A corrupt seal is tolerated because it contains no data.
            (Ok(store), Some(6)) => {
                assert_eq!(store.report().objects, 5);
                assert!(store.report().segments[0].torn > 0);
            }
            (Err(OpenError::Damaged { file, offset, .. }), frame) if frame != Some(6) => {
                let start = frame.map_or(0, |frame| offsets[frame] as u64);
                assert_eq!((file.as_str(), offset), ("disk/log-00000000000000000001", start));
                assert_eq!(corrupt.bytes(LOG).expect("exists"), bytes, "files must be unchanged");
            }
            (other, _) => panic!("byte {at}: {other:?}"),
        }
    }
    for len in 0..intact.len() {
        let store = open_with(&disk, intact[..len].to_vec()).await.1.expect("opens");
        let frames = offsets.iter().filter(|start| **start <= len).count().saturating_sub(2);
        assert_eq!(store.report().objects, frames as u64, "{len} bytes");
    }
}

/// Without a seal, corruption in the last frame is indistinguishable from a torn write.
#[tokio::test]
async fn truncates_and_reports_corrupt_tail_of_unsealed_log() {
    let (disk, offsets) = six_frames().await;
    let intact = disk.bytes(LOG).expect("exists");
    for padding in [0, 1, 1000] {
        for at in offsets[5]..offsets[6] {
            let mut bytes = intact[..offsets[6]].to_vec();
            bytes[at] ^= 0x55;
            bytes.resize(bytes.len() + padding, 0);
            let (corrupt, result) = open_with(&disk, bytes).await;
            let store = result.expect("opens");
            assert_eq!(store.report().objects, 4);
            let segment = &store.report().segments[0];
            assert_eq!((segment.bytes, segment.torn > 0), (offsets[5] as u64, true), "byte {at}");
            store.close().await;
            let remaining = corrupt.bytes(LOG).expect("exists");
            assert_eq!(remaining[..offsets[5]], intact[..offsets[5]], "the valid prefix is kept");
            assert_eq!(remaining.len(), offsets[5] + 24, "the log is sealed");
        }
        let mut bytes = intact[..offsets[6]].to_vec();
        bytes.resize(bytes.len() + padding, 0);
        let store = open_with(&disk, bytes).await.1.expect("opens");
        assert_eq!(
            (store.report().objects, store.report().segments[0].torn),
            (5, 0),
            "trailing zeros are not corruption"
        );
    }
}

#[tokio::test]
async fn corrupt_snapshot_or_missing_segment_fails_open() {
    let disk = Disk::default();
    run_workload(&disk, 3).await;
    let store =
        Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await.expect("opens");
    let report = store.report().clone();
    store.close().await;
    let (snapshot, len) = report.snapshot.expect("the workload triggers a snapshot");
    for at in (0..len as usize).step_by(7) {
        let corrupt = disk.after_exit();
        let mut bytes = corrupt.bytes(&snapshot).expect("exists");
        bytes[at] ^= 0x55;
        corrupt.set_bytes(&snapshot, bytes);
        let result = Embedded::open_on(Arc::new(corrupt), stress_options(HistoryLimits::default())).await;
        assert!(matches!(result, Err(OpenError::Damaged { .. })), "byte {at}: {result:?}");
        let corrupt = disk.after_exit();
        let bytes = corrupt.bytes(&snapshot).expect("exists");
        corrupt.set_bytes(&snapshot, bytes[..at].to_vec());
        let result = Embedded::open_on(Arc::new(corrupt), stress_options(HistoryLimits::default())).await;
        assert!(matches!(result, Err(OpenError::Damaged { .. })), "{at} bytes: {result:?}");
    }
    let corrupt = disk.after_exit();
    for segment in &report.segments {
        crate::Files::remove(&corrupt, &segment.name).await.expect("removes");
    }
    let result = Embedded::open_on(Arc::new(corrupt), stress_options(HistoryLimits::default())).await;
    assert!(matches!(result, Err(OpenError::Damaged { .. })), "{result:?}");
}

#[tokio::test]
async fn writer_panic_is_reported_without_data_loss() {
    let disk = Disk::new(DiskFaults::default());
    let options = stress_options(HistoryLimits::default());
    let store = Embedded::open_on(Arc::new(disk.clone()), options).await.expect("opens");
    create_tenant(&store, "t").await;
    let put = |name: &str| Write::Put { key: key("t", "n", name), expect: Expect::Absent, body: body("x") };
    store.commit(put("before")).await.expect("is written");
    assert!(
        tokio::time::timeout(Duration::from_millis(10), store.ended()).await.is_err(),
        "the writer is still running"
    );
    disk.set_faults(DiskFaults { panics: true, ..DiskFaults::default() });
    let lost = store.commit(put("lost")).await;
    assert!(matches!(lost, Err(StoreError::Unknown { .. })), "{lost:?}");
    store.ended().await;
    assert!(store.writable().await.is_err());
    let reopened = Embedded::open_on(Arc::new(disk.after_exit()), options).await.expect("opens");
    assert!(reopened.get(&key("t", "n", "before")).await.expect("read succeeds").is_some());
}

#[tokio::test(start_paused = true)]
async fn power_cut_while_an_idle_store_reclaims_space_loses_nothing() {
    let options = crate::Options { snapshot_after_bytes: 1 << 30, ..stress_options(HistoryLimits::default()) };
    for cut in 1..16 {
        let disk = Disk::default();
        disk.set_size(1 << 30);
        let store = Embedded::open_on(Arc::new(disk.clone()), options).await.expect("opens");
        create_tenant(&store, "t").await;
        let mut last = None;
        for count in 0..40 {
            let body = body(&"x".repeat(10_000 + count));
            let put =
                Write::Put { key: key("t", "n", "a"), expect: last.map_or(Expect::Absent, Expect::Revision), body };
            last = Some(store.commit(put).await.expect("is written").revision);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        disk.set_size(650_000);
        let cut_at = disk.operations() + cut;
        disk.set_faults(DiskFaults { cut_at: Some(cut_at), ..DiskFaults::default() });
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(cut > 8 || disk.operations() >= cut_at, "the store reclaims no space");
        for seed in 0..16 {
            let reopened = Embedded::open_on(Arc::new(disk.after_power_cut(seed)), options).await.expect("opens");
            let entry = reopened.get(&key("t", "n", "a")).await.expect("read succeeds");
            assert_eq!(entry.map(|entry| entry.revision), last, "cut {cut}, seed {seed}");
        }
    }
}
