//! Encryption of the embedded store: turning it on, key rotation, wrong keys and crashes.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use super::directory::private_temp_dir;
use crate::conformance::{body, key};
use crate::embedded::simulated::{Disk, DiskFaults};
use crate::{
    Embedded, Expect, Files, Keyring, OpenError, Options, Resource, Store, Template, TemplateEntry, Tenant, Write,
    check_with, plan_repair, repair_with,
};

const SECRET: &str = "hunter2";
/// The number of objects that [`fill`] leaves.
const OBJECTS: u64 = 3;

/// Returns a keyring with a key for each letter.
pub(super) fn keys(letters: &str) -> Option<Keyring> {
    let lines: String = letters.chars().map(|letter| format!("{}A=\n", letter.to_string().repeat(42))).collect();
    Keyring::parse(&lines).ok()
}

/// Writes the secret to a template, a compressed object, a small object and a deleted object.
async fn fill(store: &Embedded) {
    let resource = Resource::new("secrets", "");
    let entry = TemplateEntry { resource, namespace: "a".into(), name: "default".into(), body: body(SECRET) };
    let template = Arc::new(Template { id: "secret".into(), entries: vec![entry] });
    store.commit(Write::Instantiate { tenant: Tenant::logical("t"), template }).await.unwrap();
    for (name, data) in [("large", SECRET.repeat(5_000)), ("small", SECRET.into()), ("deleted", SECRET.into())] {
        store.commit(Write::Put { key: key("t", "a", name), expect: Expect::Absent, body: body(&data) }).await.unwrap();
    }
    let expect = store.revision().await.unwrap();
    store.commit(Write::Delete { key: key("t", "a", "deleted"), expect, last: None }).await.unwrap();
    store.close().await;
}

async fn open(disk: &Disk, letters: &str) -> Result<Embedded, OpenError> {
    Embedded::open_on(Arc::new(disk.with_keyring(keys(letters))), Options::default()).await
}

async fn is_readable(disk: &Disk) -> bool {
    let names = disk.names().await.unwrap();
    let mut files = names.iter().filter_map(|name| disk.bytes(name));
    files.any(|file| file.windows(SECRET.len()).any(|bytes| bytes == SECRET.as_bytes()))
}

fn content(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = dir.read_dir().unwrap().map(|entry| entry.unwrap());
    files.map(|file| (file.file_name().into_string().unwrap(), std::fs::read(file.path()).unwrap())).collect()
}

#[tokio::test]
async fn encrypts_the_log_and_snapshots() {
    for snapshot_after_bytes in [1, u64::MAX] {
        let disk = Disk::default().with_keyring(keys("a"));
        let options = Options { snapshot_after_bytes, ..Options::default() };
        fill(&Embedded::open_on(Arc::new(disk.clone()), options).await.unwrap()).await;
        assert!(!is_readable(&disk).await);
        assert_eq!(disk.bytes("FORMAT").unwrap(), b"allotment-store 7\n", "older releases must refuse the directory");
        let store = open(&disk, "a").await.unwrap();
        let large = store.get(&key("t", "a", "large")).await.unwrap().unwrap();
        assert!(large.has_body(&body(&SECRET.repeat(5_000)).at_revision(large.revision.0)));
        assert_eq!(store.report().objects, OBJECTS);
    }
}

#[tokio::test]
async fn rewrite_survives_power_failures_and_retires_the_old_key() {
    // The first case turns encryption on, and the second rotates the key.
    for (old, both) in [("", "b"), ("a", "ba")] {
        let before = Disk::default();
        fill(&open(&before, old).await.unwrap()).await;
        assert_eq!(is_readable(&before).await, old.is_empty());
        let intact = before.after_exit();
        open(&intact, both).await.unwrap().close().await;
        for cut in 1..=intact.operations() + 1 {
            for seed in 0..4 {
                let disk = before.after_exit();
                disk.set_faults(DiskFaults { cut_at: Some(cut), ..DiskFaults::default() });
                drop(open(&disk, both).await);
                let found = disk.after_power_cut(cut * 7 + seed);
                open(&found, both).await.unwrap_or_else(|error| panic!("cut at {cut}: {error:?}")).close().await;
                assert!(!is_readable(&found).await, "cut at {cut}");
                let store = open(&found, "b").await.unwrap_or_else(|error| panic!("cut at {cut}: {error:?}"));
                assert_eq!((store.report().objects, store.report().history_after), (OBJECTS, 0), "cut at {cut}");
            }
        }
    }
}

#[tokio::test]
async fn wrong_or_missing_key_is_not_damage_and_changes_nothing() {
    let scratch = private_temp_dir();
    let dir = scratch.path();
    fill(&Embedded::open_with(dir, Options::default(), keys("a")).await.unwrap()).await;
    let before = content(dir);
    for (letters, cause) in [("", "pass its key file"), ("b", "which is not in the encryption key file")] {
        let errors = [
            Embedded::open_with(dir, Options::default(), keys(letters)).await.unwrap_err(),
            check_with(dir, keys(letters)).await.unwrap_err(),
            plan_repair(dir, false, keys(letters)).await.unwrap_err(),
            repair_with(dir, true, keys(letters)).await.unwrap_err(),
        ];
        for error in errors {
            assert!(matches!(&error, OpenError::Io { source, .. } if source.to_string().contains(cause)), "{error:?}");
        }
        assert_eq!(content(dir), before);
    }
}

#[tokio::test]
async fn repairs_an_encrypted_log() {
    let scratch = private_temp_dir();
    let dir = scratch.path();
    fill(&Embedded::open_with(dir, Options::default(), keys("a")).await.unwrap()).await;
    let log = dir.join("log-00000000000000000001");
    let mut bytes = std::fs::read(&log).unwrap();
    // The last write is the deletion, and only the seal follows it.
    let at = bytes.len() - 30;
    bytes[at] ^= 1;
    std::fs::write(&log, bytes).unwrap();
    assert!(matches!(check_with(dir, keys("a")).await, Err(OpenError::Damaged { .. })));
    assert_eq!(repair_with(dir, false, keys("a")).await.unwrap().objects, OBJECTS + 1);
    assert_eq!(check_with(dir, keys("a")).await.unwrap().objects, OBJECTS + 1);
}

/// The fixture was written by the first release of format 3, and must never be regenerated.
#[tokio::test]
async fn opens_format_3() {
    let scratch = private_temp_dir();
    for (name, bytes) in content(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/data/format-3")) {
        let file = scratch.path().join(name);
        std::fs::write(&file, bytes).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
    }
    let report = check_with(scratch.path(), keys("a")).await.unwrap();
    assert!(report.snapshot.is_some() && report.segments[0].records > 0, "{report:?}");
    assert_eq!(report.objects, OBJECTS + 1);
}

#[tokio::test]
#[ignore = "generator: run it once to write the fixture"]
async fn generate_format_3_fixture() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/data/format-3");
    if dir.exists() {
        return;
    }
    fill(&Embedded::open(&dir, Options::default()).await.unwrap()).await;
    let store = Embedded::open_with(&dir, Options::default(), keys("a")).await.unwrap();
    store.commit(Write::Put { key: key("t", "a", "late"), expect: Expect::Absent, body: body(SECRET) }).await.unwrap();
    store.close().await;
    std::fs::remove_file(dir.join("lock")).unwrap();
}
