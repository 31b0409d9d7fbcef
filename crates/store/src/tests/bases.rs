//! Bases and their copies: the rules, sharing, crashes, repairs and transfers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::directory::private_temp_dir;
use super::encryption::keys;
use super::export::{collect, content, put, sample};
use super::suite::stress_options;
use crate::conformance::{body, create_tenant, key, noise};
use crate::embedded::simulated::{Disk, DiskFaults};
use crate::embedded::transfer;
use crate::{
    EVENT_COST, Embedded, Expect, Export, Files, HistoryLimits, Keyring, Memory, Options, Origin, Part, Store,
    StoreError, Template, Tenant, Write, repair, write_directory,
};

const NAMES: [&str; 3] = ["changed", "deleted", "shared"];

pub(crate) fn base() -> Tenant {
    Tenant::base("team", "1")
}

pub(crate) fn copy(tenant: &str) -> Write {
    Write::Instantiate { tenant: Tenant::logical(tenant), template: Arc::new(Template::of_base(&base())) }
}

/// Creates a base, the unchanged copy `0`, and the copy `1` with changes.
pub(crate) async fn fill(store: &dyn Store) {
    create_tenant(store, base().as_str()).await;
    for name in NAMES {
        put(store, base().as_str(), name, &noise(5_000, 1)).await;
    }
    for tenant in ["0", "1"] {
        store.commit(copy(tenant)).await.unwrap();
    }
    put(store, "1", "changed", "new").await;
    let key = key("1", "a", "deleted");
    let expect = store.get(&key).await.unwrap().unwrap().revision;
    store.commit(Write::Delete { key, expect, last: None }).await.unwrap();
}

/// Checks the result of [`fill`].
pub(crate) async fn check(store: &dyn Store) {
    let get = async |tenant, name| store.get(&key(tenant, "a", name)).await.unwrap();
    let base = base();
    for (tenant, name, is_shared) in [("0", "changed", true), ("1", "shared", true), ("1", "changed", false)] {
        let (own, original) = (get(tenant, name).await.unwrap(), get(base.as_str(), name).await.unwrap());
        assert_eq!(Arc::ptr_eq(&own, &original), is_shared, "{tenant} {name}");
    }
    assert!(get("1", "deleted").await.is_none());
    let unchanged = Tenant::logical("0");
    assert!(matches!(store.origin(&unchanged), Some(Origin::Base(found, _)) if found == base));
    assert_eq!(store.usage(&unchanged, &[]), store.usage(&base, &[]));
    assert_eq!(store.footprint(Part::Tenant(&unchanged)), 3 * EVENT_COST as u64);
    let added = Write::Put { key: key(base.as_str(), "a", "late"), expect: Expect::Absent, body: body("") };
    for write in [added, Write::DropTenant { tenant: base.clone() }] {
        assert!(matches!(store.commit(write).await, Err(StoreError::Conflict { .. })));
    }
}

#[tokio::test]
async fn base_is_freed_only_after_its_last_copy() {
    let store = Memory::default();
    fill(&store).await;
    check(&store).await;
    let object = Arc::downgrade(&store.get(&key("1", "a", "shared")).await.unwrap().unwrap());
    for tenant in [Tenant::logical("0"), Tenant::logical("1"), base()] {
        assert_eq!(store.bases(), [base()]);
        store.commit(Write::DropTenant { tenant }).await.unwrap();
    }
    assert_eq!((object.strong_count(), store.footprint(Part::All { template: 0 })), (0, 0));
    assert!(matches!(store.commit(copy("2")).await, Err(StoreError::NoTenant { tenant }) if tenant == base()));
}

#[tokio::test]
async fn copies_share_after_a_restart_and_encryption() {
    let mut disk = Disk::default();
    let open = async |disk: &Disk| Embedded::open_on(Arc::new(disk.clone()), Options::default()).await.unwrap();
    let store = open(&disk).await;
    sample().await.export().await.unwrap().import_into(&store).await.unwrap();
    assert_eq!(disk.bytes("FORMAT").unwrap(), b"allotment-store 6\n");
    fill(&store).await;
    store.close().await;
    let (expected, origin) = (content(&store.export().await.unwrap()), store.origin(&Tenant::logical("changed")));
    assert!(matches!(origin, Some(Origin::Template(usage)) if usage.objects == 3));
    let keyring = Keyring::parse(&Keyring::generate_line()).ok();
    // Encryption replaces the log with a snapshot, which the third round loads.
    for (keyring, format) in [(None, 6), (keyring.clone(), 7), (keyring, 7)] {
        disk = disk.with_keyring(keyring);
        let store = open(&disk).await;
        check(&store).await;
        assert_eq!(store.origin(&Tenant::logical("changed")), origin);
        store.close().await;
        assert_eq!(disk.bytes("FORMAT").unwrap(), format!("allotment-store {format}\n").as_bytes());
        let size: usize = disk.names().await.unwrap().iter().filter_map(|name| Some(disk.bytes(name)?.len())).sum();
        assert!(size < 25_000, "{size} bytes exceed the base and one final state");
        let (_, records) = transfer::read(Arc::new(disk.clone()), 0).await.unwrap();
        assert!(content(&collect(records).await) == expected, "format {format}");
    }
}

/// Returns the path of a recording, which must never be regenerated.
pub(crate) fn recording(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/data").join(name)
}

/// Each recording has a snapshot file with the result of [`fill`], and a log that creates the copy `2`.
#[tokio::test]
async fn opens_the_recordings_of_formats_4_and_5() {
    for (name, keyring) in [("format-4", None), ("format-5", keys("a"))] {
        let disk = Disk::default();
        for file in recording(name).read_dir().unwrap().map(Result::unwrap) {
            disk.set_bytes(&file.file_name().to_string_lossy(), std::fs::read(file.path()).unwrap());
        }
        let disk = disk.after_exit().with_keyring(keyring);
        let store = Embedded::open_on(Arc::new(disk), Options::default()).await.unwrap();
        check(&store).await;
        assert_eq!(store.report().objects, 11);
    }
}

#[tokio::test]
async fn restores_the_recordings_of_backup_format_2() {
    for (name, keyring) in [("backup-2", None), ("backup-2-encrypted", keys("a"))] {
        let (file, store) = (std::fs::read(recording(name)).unwrap(), Memory::default());
        Export::from_archive(file.as_slice(), keyring.as_ref()).unwrap().import_into(&store).await.unwrap();
        check(&store).await;
    }
}

#[tokio::test]
async fn copies_share_after_a_restore() {
    let source = sample().await;
    fill(&source).await;
    let export = source.export().await.unwrap();
    let mut file = Vec::new();
    crate::Records::from(export.clone()).write_archive(None, &mut file).await.unwrap();
    assert!(file.starts_with(b"allotment-backup 3\n"));
    let (restored, imported, dir) = (collect(export.into()).await, Memory::default(), private_temp_dir());
    restored.import_into(&imported).await.unwrap();
    check(&imported).await;
    write_directory(dir.path(), None, restored.import_revision(), restored.into()).await.unwrap();
    repair(dir.path(), true).await.unwrap();
    assert_eq!(std::fs::read(dir.path().join("FORMAT")).unwrap(), b"allotment-store 6\n");
    let written = Embedded::open(dir.path(), Options::default()).await.unwrap();
    check(&written).await;
    written.close().await;
}

#[tokio::test]
async fn power_cut_leaves_a_whole_copy_or_none() {
    let open =
        async |disk: &Disk| Embedded::open_on(Arc::new(disk.clone()), stress_options(HistoryLimits::default())).await;
    let run = async |disk: &Disk| {
        let store = open(disk).await.ok()?;
        store.commit(Write::Instantiate { tenant: base(), template: Arc::new(Template::empty()) }).await.ok()?;
        for name in NAMES {
            let (key, body) = (key(base().as_str(), "a", name), body(&noise(1000, 1)));
            store.commit(Write::Put { key, expect: Expect::Absent, body }).await.ok()?;
        }
        store.commit(copy("0")).await.ok()
    };
    for cut in 1.. {
        let disk = Disk::new(DiskFaults { cut_at: Some(cut), ..DiskFaults::default() });
        let is_acknowledged = run(&disk).await.is_some();
        let disk = disk.after_power_cut(cut);
        let store = open(&disk).await.unwrap();
        let objects = store.usage(&Tenant::logical("0"), &[]).objects;
        assert!(objects == 3 || (objects == 0 && !is_acknowledged), "cut at {cut}");
        assert!(store.bases().is_empty() || disk.bytes("FORMAT").unwrap() == b"allotment-store 6\n", "cut at {cut}");
        if is_acknowledged {
            break;
        }
    }
}

#[tokio::test]
async fn repair_of_a_base_costs_its_copies_only_the_damaged_objects() {
    let dir = private_temp_dir();
    let open = async || Embedded::open(dir.path(), Options::default()).await.unwrap();
    let store = open().await;
    create_tenant(&store, base().as_str()).await;
    // Each of the large objects fills a frame.
    for (name, len) in [("a", 300_000), ("b", 300_000), ("c", 1), ("d", 1), ("e", 1)] {
        put(&store, base().as_str(), name, &noise(len, 1)).await;
    }
    for tenant in ["0", "1"] {
        store.commit(copy(tenant)).await.unwrap();
    }
    let deleted = key("1", "a", "d");
    let expect = store.get(&deleted).await.unwrap().unwrap().revision;
    store.commit(Write::Delete { key: deleted, expect, last: None }).await.unwrap();
    store.close().await;
    // This replaces the log with a snapshot.
    Embedded::open_above(dir.path(), Options::default(), None, crate::Revision(100)).await.unwrap().close().await;
    let mut files = dir.path().read_dir().unwrap().map(Result::unwrap);
    let file = files.find(|file| file.file_name().to_string_lossy().starts_with("snapshot-")).unwrap().path();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[450_000] ^= 1;
    std::fs::write(file, bytes).unwrap();

    assert_eq!(repair(dir.path(), false).await.unwrap().snapshot.unwrap().objects, Some(3));
    let store = open().await;
    for (tenant, expected) in [("0", "acde"), ("1", "ace")] {
        let entries = store.list_tenant(&Tenant::logical(tenant)).await.unwrap().entries;
        assert_eq!(entries.iter().map(|entry| &*entry.name).collect::<String>(), expected);
    }
    store.close().await;
}
