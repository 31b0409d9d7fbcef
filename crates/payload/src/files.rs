//! The files of a payload in memory: their size limits, digest and parallel parsing.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Mutex;
use std::thread;

use allotment_core::releases::{Payload, PayloadError, PayloadFile};
use allotment_machinery::sync::IgnorePoison;
use allotment_machinery::yaml;
use allotment_pki::sha256;
use anyhow::{Context as _, Result, ensure};

use super::digest::Digest;

const MAX_FILE_BYTES: u64 = yaml::MAX_LENGTH as u64;
const MAX_PAYLOAD_BYTES: u64 = 512 << 20;
const MAX_FILES: usize = 100_000;
const MAX_PARSER_THREADS: usize = 8;

/// File contents by relative path. A directory is an empty entry whose path ends with a slash.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// The amount that has been read for one payload.
#[derive(Default)]
pub(super) struct Budget {
    bytes: u64,
    files: usize,
}

impl Budget {
    /// Checks a file's size against the limits, and then reads it.
    pub(super) fn read(&mut self, path: &str, size: u64, source: impl Read) -> Result<Vec<u8>> {
        ensure!(size <= MAX_FILE_BYTES, "{path} exceeds the limit of {} MiB for one file", MAX_FILE_BYTES >> 20);
        self.bytes += size;
        self.files += 1;
        ensure!(self.bytes <= MAX_PAYLOAD_BYTES, "the manifests exceed the limit of {} MiB", MAX_PAYLOAD_BYTES >> 20);
        ensure!(self.files <= MAX_FILES, "the payload exceeds the limit of {MAX_FILES} files");
        let mut bytes = vec![0; usize::try_from(size)?];
        source.take(size).read_exact(&mut bytes).with_context(|| format!("{path} is truncated or unreadable"))?;
        Ok(bytes)
    }
}

/// Parses and hashes the files on several threads, freeing each one as soon as it is parsed.
pub(super) fn parse(image: &str, files: Files) -> Result<Payload, PayloadError> {
    let queue = Mutex::new(files.into_iter());
    let work = || {
        let files = std::iter::from_fn(|| queue.lock().ignore_poison().next());
        files.map(|(path, bytes)| (checksum_line(&path, &bytes), PayloadFile::parse(&path, &bytes))).collect::<Vec<_>>()
    };
    let threads = thread::available_parallelism().map_or(1, usize::from).min(MAX_PARSER_THREADS);
    let (mut checksums, parsed): (Vec<_>, Vec<_>) = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .unzip()
    });
    checksums.sort();
    Payload::new(image, &Digest::sha256(checksums.concat().as_bytes()).to_string(), parsed)
}

fn checksum_line(path: &str, bytes: &[u8]) -> String {
    format!("{} {path}\0", allotment_pki::hex(&sha256(bytes)))
}
