//! On-disk compatibility tests. Each `data/format-N` fixture was written by the first release of format N and must
//! never be regenerated.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::directory::private_temp_dir;
use crate::conformance::{body, create_tenant, key, template};
use crate::embedded::FORMAT_VERSION;
use crate::embedded::simulated::{Disk, DiskFaults};
use crate::{Embedded, EventKind, Expect, Options, Revision, Store, Tenant, WatchScope, Write};

/// The format versions that have a fixture.
const FORMATS: [u32; 3] = [1, 2, 6];

fn data(format: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/tests/data/format-{format}"))
}

/// Copies a directory's files and makes them accessible only by their owner.
fn copy(from: &Path, to: &Path) {
    for entry in from.read_dir().expect("lists") {
        let entry = entry.expect("lists");
        let file = to.join(entry.file_name());
        std::fs::copy(entry.path(), &file).expect("copies");
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).expect("sets its mode");
    }
}

/// Returns the objects that are compressed since format 2. One is in the snapshot and one is in the log.
fn compressed_objects() -> [(&'static str, String); 2] {
    ["early", "late"].map(|name| (name, name.repeat(8_000)))
}

#[tokio::test]
async fn opens_every_format_without_data_loss() {
    for format in FORMATS {
        let scratch = private_temp_dir();
        copy(&data(format), scratch.path());
        let store = Embedded::open(scratch.path(), Options::default()).await.expect("opens");
        let report = store.report().clone();
        assert!(report.snapshot.is_some() && report.segments.iter().any(|segment| segment.records > 0), "{report:?}");
        let tenants: Vec<_> = store.tenants().await.expect("read succeeds");
        assert_eq!(tenants, ["empty", "filled", "t"].map(Tenant::logical), "format {format}");
        let large = if format >= 2 { compressed_objects().len() as u64 } else { 0 };
        assert_eq!(report.objects, 3 + 9 + large, "format {format}");
        let format_now = std::fs::read_to_string(scratch.path().join("FORMAT")).expect("exists");
        assert_eq!(
            format_now,
            format!("allotment-store {FORMAT_VERSION}\n"),
            "the upgrade must lock out older releases"
        );
        if format >= 2 {
            for (name, data) in compressed_objects() {
                let entry = store.get(&key("t", "a", name)).await.expect("read succeeds").expect("exists");
                assert!(
                    entry.body().ends_with(format!("\"data\":\"{data}\"}}").as_bytes()),
                    "{name} has unexpected content"
                );
            }
        }
        let changed = store.get(&key("t", "a", "3")).await.expect("read succeeds").expect("exists");
        assert!(changed.body().ends_with(b"\"data\":\"changed\"}"));
        assert!(store.get(&key("t", "a", "4")).await.expect("read succeeds").is_none());
        let from = Revision(report.history_after);
        let mut watch = store.watch(WatchScope::All, from).await.expect("the history is preserved");
        let mut kinds = Vec::new();
        while watch.progress() < Revision(report.revision) {
            kinds.push(watch.next().await.expect("watch is open").kind);
        }
        assert!(kinds.contains(&EventKind::Modified) && kinds.contains(&EventKind::Deleted));
        create_tenant(&store, "new").await;
        store.close().await;
    }
}

#[tokio::test]
async fn format_upgrade_is_atomic() {
    let old = Disk::default();
    for entry in data(1).read_dir().expect("lists") {
        let entry = entry.expect("lists");
        old.set_bytes(&entry.file_name().to_string_lossy(), std::fs::read(entry.path()).expect("reads"));
    }
    let old = old.after_exit();
    let open = async |disk: &Disk| Embedded::open_on(Arc::new(disk.clone()), Options::default()).await;
    let intact = old.after_exit();
    open(&intact).await.expect("opens").close().await;
    let mut formats = BTreeSet::new();
    for cut in 1..=intact.operations() {
        for seed in 0..8 {
            let disk = old.after_exit();
            disk.set_faults(DiskFaults { cut_at: Some(cut), ..DiskFaults::default() });
            drop(open(&disk).await);
            let found = disk.after_power_cut(cut * 7 + seed);
            formats.insert(String::from_utf8(found.bytes("FORMAT").expect("exists")).expect("is text"));
            let store = open(&found).await.unwrap_or_else(|error| panic!("cut at {cut}: {error:?}"));
            assert_eq!(store.report().objects, 3 + 9, "cut at {cut}");
        }
    }
    let expected = ["allotment-store 1\n", "allotment-store 6\n"].map(str::to_owned);
    assert!(formats.iter().eq(&expected), "expected both formats: {formats:?}");
}

#[test]
fn current_format_has_a_fixture() {
    let latest = FORMATS[FORMATS.len() - 1];
    let text = std::fs::read_to_string(data(latest).join("FORMAT")).expect("exists");
    assert_eq!(text, format!("allotment-store {latest}\n"));
    assert_eq!(FORMAT_VERSION, latest, "add a fixture for the new format and keep the old ones");
}

#[tokio::test]
#[ignore = "generator: run it once to write the fixture of a new format"]
async fn generate_fixture_for_current_format() {
    let dir = data(FORMAT_VERSION);
    if dir.exists() {
        return;
    }
    let small = Options { snapshot_after_bytes: 600, ..Options::default() };
    let scratch = private_temp_dir();
    let store = Embedded::open(scratch.path(), small).await.expect("opens");
    let filled = Write::Instantiate { tenant: Tenant::logical("filled"), template: template() };
    store.commit(filled).await.expect("instantiates");
    for tenant in ["empty", "t", "gone"] {
        create_tenant(&store, tenant).await;
    }
    let put = async |store: &Embedded, name: String, expect, data: &str| {
        let write = Write::Put { key: key("t", "a", &name), expect, body: body(data) };
        store.commit(write).await.expect("writes").revision
    };
    let [early, late] = compressed_objects();
    put(&store, early.0.to_owned(), Expect::Absent, &early.1).await;
    let mut revisions = Vec::new();
    for name in 0..6 {
        revisions.push(put(&store, name.to_string(), Expect::Absent, "x").await);
    }
    store.commit(Write::DropTenant { tenant: Tenant::logical("gone") }).await.expect("drops");
    store.close().await;
    let store = Embedded::open(scratch.path(), Options::default()).await.expect("opens");
    put(&store, "3".to_owned(), Expect::Revision(revisions[3]), "changed").await;
    let delete = Write::Delete { key: key("t", "a", "4"), expect: revisions[4], last: None };
    store.commit(delete).await.expect("deletes");
    put(&store, late.0.to_owned(), Expect::Absent, &late.1).await;
    for name in 6..10 {
        put(&store, name.to_string(), Expect::Absent, "y").await;
    }
    store.close().await;
    std::fs::create_dir_all(&dir).expect("creates the directory");
    copy(scratch.path(), &dir);
    std::fs::remove_file(dir.join("lock")).expect("removes the lock file");
}
