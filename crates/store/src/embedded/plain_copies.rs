//! Tells the plain copies of damaged data from the encrypted ones.
//!
//! A crash leaves such a copy, and can cut or zero any part of it. Only a sign of plain text therefore counts. If a
//! missing envelope did, a crash could keep an encrypted platform from starting.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use super::frame::{HEADER_LEN, Header, is_frame};
use super::tail::read_keys;
use crate::Keyring;
use crate::record::Input;

/// The start of a file is enough, because turning encryption on begins new files. This covers 16 frames of a snapshot.
const MAX_INSPECTED_BYTES: u64 = 4 << 20;
/// Text that every object has, and that is too long to occur in ciphertext by chance.
const OBJECT_TEXT: &[u8] = br#""metadata""#;

/// Returns whether a `damaged-*` file of a store holds data that is not encrypted.
///
/// # Errors
/// Fails if the file is unreadable.
pub fn is_plain_copy(path: &Path) -> io::Result<bool> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_INSPECTED_BYTES).read_to_end(&mut bytes)?;

    let shows_plain_text = |rest: &[u8]| rest.starts_with(OBJECT_TEXT) || starts_with_plain_frame(rest);
    Ok((0..bytes.len()).any(|at| shows_plain_text(&bytes[at..])))
}

/// Finds the records of a frame whose objects are compressed, and so show no text.
fn starts_with_plain_frame(bytes: &[u8]) -> bool {
    if Header::parse(bytes).is_none_or(|header| header.records == 0) {
        return false;
    }

    let payload = &bytes[HEADER_LEN..];
    if is_frame(bytes) {
        return !Keyring::is_sealed(payload);
    }

    let mut keys = Vec::new();
    read_keys(Input::new(payload), &mut keys);
    !keys.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::{body, create_tenant, key};
    use crate::embedded::frame::{finalize, new_buffer};
    use crate::record::HEAD;
    use crate::{Embedded, Expect, Options, Store as _, Write};

    /// Returns a log with two frames of records.
    async fn write_log(keyring: Option<Keyring>) -> Vec<u8> {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("store");
        let store = Embedded::open_with(&dir, Options::default(), keyring).await.unwrap();
        create_tenant(&store, "t").await;
        let write = Write::Put { key: key("t", "a", "b"), expect: Expect::Absent, body: body("value") };
        store.commit(write).await.unwrap();
        store.close().await;
        std::fs::read(dir.join(crate::embedded::log_name(1))).unwrap()
    }

    fn is_plain(bytes: &[u8]) -> bool {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        is_plain_copy(file.path()).unwrap()
    }

    #[tokio::test]
    async fn finds_whole_and_torn_plain_frames() {
        let mut log = write_log(None).await;
        assert!(is_plain(&log));

        // A snapshot's frame has other records than the log.
        let mut snapshot = [new_buffer(), vec![HEAD]].concat();
        finalize(&mut snapshot, 1, 1);
        assert!(is_plain(&snapshot));

        // A compressed object shows no text.
        while let Some(at) = log.windows(OBJECT_TEXT.len()).position(|text| text == OBJECT_TEXT) {
            log[at] = b'x';
        }
        let has_records = |at: &usize| Header::parse(&log[*at..]).is_some_and(|header| header.records > 0);
        let last = (0..log.len()).rfind(has_records).unwrap();
        assert!(is_plain(&log[last..log.len() - HEADER_LEN - 2]));
        assert!(is_plain(br#"{"metadata":{"name":"no header"}}"#));
    }

    #[tokio::test]
    async fn no_damage_makes_an_encrypted_log_look_plain() {
        let log = write_log(Some(Keyring::parse(&Keyring::generate_line()).unwrap())).await;
        for at in 0..log.len() {
            let mut flipped = log.clone();
            flipped[at] ^= 0x60;
            let zeroed = [&log[..at], &[0; 64]].concat();
            for damaged in [&log[..at], &log[at..], &flipped, &zeroed] {
                assert!(!is_plain(damaged), "byte {at}");
            }
        }
    }
}
