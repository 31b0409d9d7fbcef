//! Exports: consistency under writes, the backup file and imports.

use std::sync::Arc;

use super::directory::private_temp_dir;
use crate::conformance::{body, create_tenant, key, noise, template};
use crate::{
    ArchiveError, DecryptError, Embedded, Expect, Export, Keyring, Memory, Options, Store, StoreError, Tenant,
    WatchScope, Write, verify_archive,
};

async fn put(store: &dyn Store, tenant: &str, name: &str, data: &str) {
    let key = key(tenant, "a", name);
    let expect = store.get(&key).await.unwrap().map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
    store.commit(Write::Put { key, expect, body: body(data) }).await.unwrap();
}

/// Returns a store with an empty tenant, and tenants that keep, change and delete the objects of their template.
async fn sample() -> Memory {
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
fn content(export: &Export) -> Vec<String> {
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
    export.into_archive(keyring.cloned()).flatten().collect()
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
