//! Exports: consistency under writes, the backup file and imports.

use futures::FutureExt as _;
use std::sync::Arc;

use super::directory::private_temp_dir;
use crate::conformance::{body, create_tenant, key, noise, template};
use crate::embedded::simulated::Disk;
use crate::embedded::transfer;
use crate::{
    ArchiveError, DecryptError, Embedded, Expect, Export, Keyring, Memory, Options, Records, Store, StoreError, Tenant,
    WatchScope, Write, verify_archive, write_directory,
};

pub(crate) async fn put(store: &dyn Store, tenant: &str, name: &str, data: &str) {
    let key = key(tenant, "a", name);
    let expect = store.get(&key).await.unwrap().map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
    store.commit(Write::Put { key, expect, body: body(data) }).await.unwrap();
}

/// Returns a store with an empty tenant, and tenants that keep, change and delete the objects of their template.
pub(crate) async fn sample() -> Memory {
    let store = Memory::default();
    create_tenant(&store, "empty").await;
    for tenant in ["kept", "changed"] {
        store.commit(Write::Instantiate { tenant: Tenant::logical(tenant), template: template() }).await.unwrap();
    }
    put(&store, "changed", "one", "hunter2").await;
    put(&store, "changed", "compressed", &"hunter2".repeat(5_000)).await;
    let key = key("changed", "b", "two");
    let expect = store.get(&key).await.unwrap().unwrap().revision;
    store.commit(Write::Delete { key, expect, last: None }).await.unwrap();
    store
}

/// Returns the tenants and objects, without their revisions.
pub(crate) fn content(export: &Export) -> Vec<String> {
    let mut lines = Vec::new();
    for tenant in export.tenants() {
        lines.push(tenant.as_str().to_owned());
        for entry in export.objects(tenant) {
            lines.push(format!("{:?} {:?}", entry.key(tenant), entry.body_at(crate::Revision(0))));
        }
    }
    lines
}

fn archive(export: Export, keyring: Option<&Keyring>) -> Vec<u8> {
    let mut file = Vec::new();
    Records::from(export).write_archive(keyring.cloned(), &mut file).now_or_never().unwrap().unwrap();
    file
}

#[tokio::test]
async fn restores_a_backup_above_its_revision() {
    let source = sample().await;
    for name in 0..3 {
        put(&source, "kept", &format!("large-{name}"), &noise(150_000, name)).await;
    }
    let export = source.export().await.unwrap();
    let expected = content(&export);
    put(&source, "kept", "later", "x").await;
    let read = Export::from_archive(archive(export, None).as_slice(), None).unwrap();
    assert!(content(&read) == expected, "the file must hold the objects as they were at the export");

    let dir = private_temp_dir();
    let target = Embedded::open_above(dir.path(), Options::default(), None, read.import_revision()).await.unwrap();
    read.import_into(&target).await.unwrap();
    target.close().await;
    let target = Embedded::open(dir.path(), Options::default()).await.unwrap();
    let imported = target.export().await.unwrap();
    assert!(content(&imported) == expected, "the import must have the same objects");
    let mut entries = imported.tenants().flat_map(|tenant| imported.objects(tenant));
    assert!(entries.all(|entry| entry.revision > read.import_revision()));
    let resumed = target.watch(WatchScope::All, source.revision().await.unwrap()).await;
    assert!(matches!(resumed, Err(StoreError::Compacted { .. })), "{resumed:?}");
    let [kept, changed] = ["kept", "changed"].map(|tenant| imported.objects(&Tenant::logical(tenant)).pop().unwrap());
    assert!(Arc::ptr_eq(&kept, &changed), "tenants must still share their template");
    target.close().await;
}

#[tokio::test]
async fn encrypted_backup_needs_its_key() {
    let export = sample().await.export().await.unwrap();
    let [keyring, other] = [(); 2].map(|()| Keyring::parse(&Keyring::generate_line()).unwrap());
    let file = archive(export.clone(), Some(&keyring));
    assert!(!file.windows(7).any(|bytes| bytes == b"hunter2"));
    assert!(verify_archive(file.as_slice()).unwrap());
    assert!(!verify_archive(archive(export.clone(), None).as_slice()).unwrap());
    let read = |keyring| Export::from_archive(file.as_slice(), keyring);
    assert!(content(&read(Some(&keyring)).unwrap()) == content(&export));
    assert!(matches!(read(None), Err(ArchiveError::Decrypt(DecryptError::NoKeyring { .. }))));
    assert!(matches!(read(Some(&other)), Err(ArchiveError::Decrypt(DecryptError::UnknownKey { .. }))));
}

#[tokio::test]
async fn rejects_every_truncation_and_bit_flip() {
    let export = sample().await.export().await.unwrap();
    for keyring in [None, Some(Keyring::parse(&Keyring::generate_line()).unwrap())] {
        let file = archive(export.clone(), keyring.as_ref());
        let read = |file: &[u8]| Export::from_archive(file, keyring.as_ref()).unwrap_err();
        for at in 0..file.len() {
            assert!(matches!(read(&file[..at]), ArchiveError::Truncated), "cut at {at}");
            let mut flipped = file.clone();
            flipped[at] ^= 0x10;
            assert!(!matches!(read(&flipped), ArchiveError::Decrypt(_)), "byte {at} is damage, not a wrong key");
        }
        assert!(matches!(read(&[file.as_slice(), b"x"].concat()), ArchiveError::Damaged));
    }
}

/// Passes the records through a backup file.
pub(crate) async fn collect(records: Records) -> Export {
    let mut file = Vec::new();
    records.write_archive(None, &mut file).await.unwrap();
    Export::from_archive(file.as_slice(), None).unwrap()
}

#[test]
fn damaged_length_is_rejected_without_reading_on() {
    let file = std::io::Read::chain(b"allotment-backup 1\n\xff\xff\xff\x7f".as_slice(), std::io::repeat(0));
    assert!(matches!(verify_archive(file), Err(ArchiveError::Damaged)));
}

#[tokio::test]
async fn streams_a_backup_into_a_directory() {
    let source = sample().await;
    for name in 0..4 {
        put(&source, "kept", &format!("large-{name}"), &noise(150_000, name)).await;
    }
    let keyring = Keyring::parse(&Keyring::generate_line()).unwrap();
    let export = source.export().await.unwrap();
    let (file, revision) = (archive(export.clone(), Some(&keyring)), export.import_revision());
    let read = || Records::from_archive(std::io::Cursor::new(file.clone()), Some(keyring.clone()));
    let summary = read().scan(|_| true, &mut |_, _| {}).await.unwrap();
    assert_eq!((summary.revision, summary.tenants, summary.objects), (export.revision(), 3, export.object_count()));

    // One tenant inherits this object, and the other has replaced it.
    let edited = read().edit(|_, entry| Ok((&*entry.name == "one").then(|| body("edited"))));
    let dir = private_temp_dir();
    write_directory(dir.path(), Some(keyring.clone()), revision, edited).await.unwrap();
    for tenant in ["kept", "changed"] {
        put(&source, tenant, "one", "edited").await;
    }
    let target = Embedded::open_with(dir.path(), Options::default(), Some(keyring.clone())).await.unwrap();
    let imported = target.export().await.unwrap();
    assert!(content(&imported) == content(&source.export().await.unwrap()), "the store must have the same objects");
    for entry in imported.tenants().flat_map(|tenant| imported.objects(tenant)) {
        let version = format!("\"resourceVersion\":\"{}\"", entry.revision);
        assert!(entry.revision > revision && String::from_utf8_lossy(&entry.body()).contains(&version), "{entry:?}");
    }
    put(&target, "kept", "later", "x").await;
    target.close().await;
}

#[tokio::test]
async fn reads_bodies_from_the_snapshot_and_the_log_on_demand() {
    let disk = Disk::default();
    let options = Options { snapshot_after_bytes: 1, ..Options::default() };
    let store = Embedded::open_on(Arc::new(disk.clone()), options).await.unwrap();
    sample().await.export().await.unwrap().import_into(&store).await.unwrap();
    while !crate::Files::names(&disk).await.unwrap().iter().any(|name| name.starts_with("snapshot-")) {
        put(&store, "empty", "waiting", "x").await;
    }
    store.close().await;
    let store = Embedded::open_on(Arc::new(disk.clone()), Options::default()).await.unwrap();
    for (tenant, name) in [("kept", "one"), ("changed", "logged"), ("kept", "logged")] {
        put(&store, tenant, name, &name.repeat(10_000)).await;
    }
    store.close().await;
    let expected = content(&store.export().await.unwrap());
    for max_resident_bytes in [0, 1000, u64::MAX] {
        let (_, records) = transfer::read(Arc::new(disk.after_exit()), max_resident_bytes).await.unwrap();
        assert!(content(&collect(records).await) == expected, "with {max_resident_bytes} resident bytes");
    }
    let copy = disk.after_exit();
    let (_, records) = transfer::read(Arc::new(copy.clone()), 0).await.unwrap();
    copy.set_bytes(&store.report().segments.last().unwrap().name, Vec::new());
    assert!(records.write_archive(None, &mut Vec::new()).await.is_err(), "the bodies were held in memory");
}
