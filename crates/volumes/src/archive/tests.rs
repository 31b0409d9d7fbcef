//! Tests of the archives that the scanner refuses. Those of `busybox` cover the archives that it accepts.

use super::header::append;
use super::*;

/// Builds an archive from lines with a type, a name, and a target or a content.
fn archive(entries: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for entry in entries.split(", ") {
        let fields: Vec<&str> = entry.split(' ').collect();
        let last = fields.get(2).copied().unwrap_or_default();
        match fields[0].as_bytes()[0] {
            type_ @ (b'1' | b'2') => append(&mut bytes, fields[1], type_, last, b""),
            type_ => append(&mut bytes, fields[1], type_, "", last.as_bytes()),
        }
    }
    bytes.extend([0; 2 * BLOCK]);
    bytes
}

fn scan(bytes: &[u8], limit: u64) -> Result<Inventory, Failure> {
    let mut scanner = Scanner::unpacking(limit);
    for chunk in bytes.chunks(300) {
        scanner.push(chunk, &mut Vec::new())?;
    }
    scanner.finish(&mut Vec::new())
}

#[test]
fn archive_cannot_leave_its_volume() {
    for (entries, expected) in [
        ("5 volume/, 5 volume/a/, 0 volume/a/f text, 1 volume/g volume/a/f, 2 volume/l /etc", "passes"),
        ("5 volume/, L x volume/long, 0 ignored text", "passes"),
        ("5 volume/, 0 scratch/links-1 text", "leads out"),
        ("5 volume/, L x volume/../scratch/batches, 0 volume/f 1", "leads out"),
        ("5 volume/, 0 /volume/f", "leads out"),
        ("5 volume/, 0 volume/f/ text", "leads out"),
        ("5 volume/, 1 volume/f /etc/passwd", "leads out"),
        ("5 volume/, 2 volume/l /transfer, 0 volume/l/f", "does not follow"),
        ("2 volume /", "does not follow"),
        ("5 volume/, 5 volume/a/ text", "has content"),
        ("5 volume/, 4 volume/disk", "create the device"),
        ("5 volume/, x volume/pax text", "unknown type"),
        ("5 volume/, L x volume/a, L x volume/b, 0 f", "too long"),
    ] {
        let verdict = scan(&archive(entries), u64::MAX).map_or_else(|it| it.message, |_| "passes".to_owned());
        assert!(verdict.contains(expected), "{entries}: {verdict}");
    }
}

#[test]
fn archive_must_be_whole_and_fit_its_claim() {
    let bytes = archive("5 volume/, 0 volume/f text");
    assert_eq!(scan(&bytes, 1028).map(|it| it.bytes), Ok(4));
    assert_eq!(scan(&bytes, 1027), Err(too_large(1027)));
    for length in (0..bytes.len()).step_by(128) {
        assert!(scan(&bytes[..length], u64::MAX).is_err(), "{length} bytes passed");
    }
    assert!(scan(&[&bytes[..], &bytes[..]].concat(), u64::MAX).is_err());
}
