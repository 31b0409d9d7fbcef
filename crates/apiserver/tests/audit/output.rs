//! The audit log's queue and file.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use allotment_apiserver::audit::{AuditFile, AuditLog, Rotation};

use super::parse_policy;
use crate::fixture::{FixedClock, Fixture};
use crate::{CONFIG_MAPS, config_map};

/// An output that blocks until its sender is dropped, and then fails.
struct Stalled(mpsc::Receiver<()>);

impl Write for Stalled {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        self.0.recv().map(|()| 0).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn stalled_output_loses_events_instead_of_blocking_requests() {
    const REQUESTS: u64 = 80;
    let (fixture, (release, stalled)) = (Fixture::new().await, mpsc::channel());
    let policy = parse_policy("omitStages: [RequestReceived]\nrules: [{level: RequestResponse}]");
    fixture.server.set_audit_log(Some(AuditLog::start(policy, Stalled(stalled)).expect("a thread")));
    fixture.create(CONFIG_MAPS, config_map("m", &"x".repeat(250_000))).await;
    for _ in 1..REQUESTS {
        assert_eq!(fixture.get(&format!("{CONFIG_MAPS}/m")).await.code, 200);
    }
    let metric = async |name: &str| -> u64 {
        let text = fixture.server.render_metrics().await;
        text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("the metric")
    };
    assert_eq!(metric("apiserver_audit_event_total").await, REQUESTS);
    // The queue holds 16 MiB, and the first event has two objects.
    assert_eq!(metric("apiserver_audit_error_total").await, REQUESTS - 65);
    drop(release);
    fixture.server.flush_audit_log().await;
    assert_eq!(metric("apiserver_audit_error_total").await, REQUESTS);
}

#[test]
fn rotates_by_size_and_prunes_by_count_and_age() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = || {
        let paths = fs::read_dir(&dir).expect("readable").map(|entry| entry.expect("an entry").path());
        let describe = |path: std::path::PathBuf| {
            format!("{} {}", path.file_name().expect("a name").display(), fs::read_to_string(&path).expect("text"))
        };
        let mut files: Vec<String> = paths.map(describe).collect();
        files.sort();
        files
    };
    for name in ["audit-2026-06-01T00-00-00.000.log", "audit-2026-06-30T12-00-00.000.log", "audit-notes.log"] {
        fs::write(dir.path().join(name), "old").expect("writable");
    }
    let mut rotation = Rotation::default();
    (rotation.max_bytes, rotation.max_backups, rotation.max_age) = (4, 2, Duration::from_secs(24 * 3600));
    let path = dir.path().join("audit.log");
    let mut file = AuditFile::open(&path, rotation, Arc::new(FixedClock)).expect("writable");
    assert_eq!(files(), ["audit-2026-06-30T12-00-00.000.log old", "audit-notes.log old", "audit.log "]);

    for line in ["a;", "b;", "c;", "too long;", "d;"] {
        file.write_all(line.as_bytes()).expect("writable");
    }
    let rotated = ["audit-2026-07-01T00-00-00.001.log c;", "audit-2026-07-01T00-00-00.002.log too long;"];
    assert_eq!(files(), [rotated, ["audit-notes.log old", "audit.log d;"]].concat());
    assert_eq!(fs::metadata(&path).expect("the log").permissions().mode() & 0o777, 0o600);
}
