//! Checksummed frames, the unit of I/O for the log and for snapshots.
//!
//! Each log frame is one atomic group commit. A frame is written only after the previous one is synced, so no valid
//! frame can follow a torn write. A valid frame after an invalid one therefore indicates corruption.
//!
//! A log segment starts with an empty frame. When the log is idle, the writer appends another empty frame, the *seal*,
//! to show that everything before it was synced. The next frame overwrites the seal. Preallocated zeros may follow the
//! last frame.
//!
//! The layout is little-endian, with sizes in bytes: magic (4), CRC-32C of the rest (4), payload length (4), record
//! count (4), first revision (8), payload. The magic is invalid UTF-8, so it cannot occur in an object's JSON.
//!
//! In an encrypted store, the payload of a frame with records is a [`Keyring`] envelope. The checksum covers the
//! ciphertext, so corruption is detected without the key, and a missing key is never mistaken for corruption.

use std::io;

use super::files::Files;
use crate::{DecryptError, Keyring};

const MAGIC: [u8; 4] = [0xff, b'A', 0xfe, b'L'];

pub(super) const HEADER_LEN: usize = 24;

/// Read size: large enough to amortize system calls, and small compared to the loaded objects.
const READ_CHUNK_BYTES: usize = 1 << 20;

/// Number of zeros that a complete frame can plausibly end in.
const MAX_TRAILING_ZEROS: usize = 4;

/// Returns a frame buffer with space reserved for the header.
pub(super) fn new_buffer() -> Vec<u8> {
    vec![0; HEADER_LEN]
}

/// Fills in the header of a buffer from [`new_buffer`].
pub(super) fn finalize(frame: &mut [u8], first: u64, records: u32) {
    let length = (frame.len() - HEADER_LEN) as u32;
    frame[..4].copy_from_slice(&MAGIC);
    frame[8..12].copy_from_slice(&length.to_le_bytes());
    frame[12..16].copy_from_slice(&records.to_le_bytes());
    frame[16..24].copy_from_slice(&first.to_le_bytes());
    let crc = crc32c::crc32c(&frame[8..]);
    frame[4..8].copy_from_slice(&crc.to_le_bytes());
}

/// Like [`finalize`], but first encrypts the payload if `files` has a keyring.
pub(super) fn finalize_for(files: &dyn Files, frame: &mut Vec<u8>, first: u64, records: u32) {
    if let Some(keyring) = files.keyring() {
        let envelope = keyring.seal(&encryption_context(first, records), &frame[HEADER_LEN..]);
        frame.truncate(HEADER_LEN);
        frame.extend_from_slice(&envelope);
    }
    finalize(frame, first, records);
}

/// Returns the context that binds an encrypted payload to its header.
fn encryption_context(first: u64, records: u32) -> Vec<u8> {
    [b"frame".as_slice(), &first.to_le_bytes(), &records.to_le_bytes()].concat()
}

/// A parsed frame header. Parsing does not verify the checksum.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    crc: u32,
    length: usize,
    /// Number of records in the payload.
    pub(super) records: u32,
    /// Revision of the first record.
    pub(super) first: u64,
}

impl Header {
    fn frame_len(&self) -> u64 {
        (HEADER_LEN + self.length) as u64
    }

    /// Returns the revision of the last record.
    pub(super) fn last(&self) -> u64 {
        self.first + u64::from(self.records.saturating_sub(1))
    }

    pub(super) fn parse(bytes: &[u8]) -> Option<Header> {
        let (magic, rest) = bytes.get(..HEADER_LEN)?.split_first_chunk::<4>()?;
        let (crc, rest) = rest.split_first_chunk::<4>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (records, rest) = rest.split_first_chunk::<4>()?;
        let first = u64::from_le_bytes(*rest.first_chunk::<8>()?);
        let length = u32::from_le_bytes(*length) as usize;
        (*magic == MAGIC).then_some(Header {
            crc: u32::from_le_bytes(*crc),
            length,
            records: u32::from_le_bytes(*records),
            first,
        })
    }
}

/// Returns whether `bytes` starts with a complete frame that has a valid checksum.
pub(super) fn is_frame(bytes: &[u8]) -> bool {
    Header::parse(bytes)
        .and_then(|header| Some((header, bytes.get(8..HEADER_LEN + header.length)?)))
        .is_some_and(|(header, covered)| crc32c::crc32c(covered) == header.crc)
}

/// Returns whether `bytes` starts with an invalid frame that seems to have been written to its end. `used` is the
/// length without trailing zeros.
pub(super) fn has_full_length(bytes: &[u8], used: usize) -> bool {
    // A compressed or encrypted payload can end in zeros.
    let ends = used..=bytes.len().min(used + MAX_TRAILING_ZEROS);
    if used <= HEADER_LEN || is_frame(bytes) {
        return false;
    }
    let field = |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
    // If the length itself is damaged, the checksum matches with the actual one.
    let matches = |end: usize| {
        let length = crc32c::crc32c(&((end - HEADER_LEN) as u32).to_le_bytes());
        crc32c::crc32c_append(length, &bytes[12..end]) == field(4)
    };
    HEADER_LEN + field(8) as usize <= *ends.end() || ends.into_iter().any(matches)
}

/// Returns the headers of all valid frames in `bytes`, at any offset.
pub(super) fn frames_in(bytes: &[u8]) -> Vec<Header> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
        match Header::parse(rest).filter(|_| is_frame(rest)) {
            Some(header) => {
                at += HEADER_LEN + header.length;
                found.push(header);
            }
            None => at += 1,
        }
    }
    found
}

/// A sequential reader of the frames in one file.
#[derive(Debug)]
pub(super) struct Frames<'a> {
    pub(super) files: &'a dyn Files,
    pub(super) name: &'a str,
    /// File offset of the end of `buffer`.
    read: u64,
    buffer: Vec<u8>,
    /// Offset of the next frame in `buffer`.
    start: usize,
    /// The decrypted payload of the latest frame.
    plaintext: Vec<u8>,
    has_stale_frame: bool,
    /// Minimum size of a read.
    read_ahead: usize,
}

impl<'a> Frames<'a> {
    pub(super) fn new(files: &'a dyn Files, name: &'a str) -> Self {
        Frames { read_ahead: READ_CHUNK_BYTES, ..Frames::at(files, name, 0) }
    }

    /// Returns a reader for a single frame.
    pub(super) fn at(files: &'a dyn Files, name: &'a str, offset: u64) -> Self {
        let buffer = Vec::new();
        let plaintext = Vec::new();
        Frames { files, name, read: offset, buffer, start: 0, plaintext, has_stale_frame: false, read_ahead: 0 }
    }

    /// Returns whether there is a keyring, and a frame that was read is plain or is encrypted with an earlier key.
    pub(super) fn has_stale_frame(&self) -> bool {
        self.has_stale_frame
    }

    /// Returns the file offset of the next frame.
    pub(super) fn offset(&self) -> u64 {
        self.read - (self.buffer.len() - self.start) as u64
    }

    /// Buffers at least `len` bytes after `start`. Returns `false` if the file ends first.
    async fn fill(&mut self, len: usize) -> io::Result<bool> {
        while self.buffer.len() - self.start < len {
            self.buffer.drain(..self.start);
            self.start = 0;
            let more = self.files.read(self.name, self.read, (len - self.buffer.len()).max(self.read_ahead)).await?;
            if more.is_empty() {
                return Ok(false);
            }
            self.read += more.len() as u64;
            self.buffer.extend_from_slice(&more);
        }
        Ok(true)
    }

    /// Returns the next frame, or `None` at the end of the file or at invalid data. Compare [`Frames::offset`] with the
    /// file's length to distinguish the two.
    ///
    /// A missing key is an error that wraps a [`DecryptError`].
    pub(super) async fn next(&mut self) -> io::Result<Option<(Header, &[u8])>> {
        let Some(header) = self.peek().await? else { return Ok(None) };
        let payload = self.start + HEADER_LEN..self.start + HEADER_LEN + header.length;
        self.start = payload.end;
        let payload = &self.buffer[payload];
        let keyring = self.files.keyring();
        self.has_stale_frame |= header.records > 0 && keyring.is_some_and(|keyring| !keyring.is_current(payload));
        if !Keyring::is_sealed(payload) {
            return Ok(Some((header, payload)));
        }
        self.plaintext = match Keyring::open_with(keyring, &encryption_context(header.first, header.records), payload) {
            Ok(plaintext) => plaintext,
            // The key is right, so this is corruption. The caller rejects a frame that lacks its records.
            Err(DecryptError::Damaged) => Vec::new(),
            Err(error) => return Err(io::Error::other(error)),
        };
        Ok(Some((header, self.plaintext.as_slice())))
    }

    /// Returns the next frame's header if the frame is valid, without advancing.
    async fn peek(&mut self) -> io::Result<Option<Header>> {
        if !self.fill(HEADER_LEN).await? {
            return Ok(None);
        }
        let Some(header) = self.header() else { return Ok(None) };
        // A corrupt length must not cause a read or an allocation beyond the end of the file.
        let remaining = self.files.len(self.name).await?.saturating_sub(self.offset());
        let complete = header.frame_len() <= remaining && self.fill(HEADER_LEN + header.length).await?;
        let is_valid = complete && is_frame(&self.buffer[self.start..]);
        Ok(is_valid.then_some(header))
    }

    /// Parses the buffered bytes at the current position as a header.
    fn header(&self) -> Option<Header> {
        Header::parse(&self.buffer[self.start..])
    }

    /// Skips invalid data up to the next valid frame or the end of the file. Returns the number of bytes skipped.
    pub(super) async fn resync(&mut self) -> io::Result<u64> {
        let from = self.offset();
        if !self.fill(1).await? {
            return Ok(0);
        }
        self.start += 1;
        loop {
            let magic = self.buffer[self.start..].iter().position(|byte| *byte == MAGIC[0]);
            self.start = magic.map_or(self.buffer.len(), |at| self.start + at);
            if !self.fill(HEADER_LEN).await? {
                self.start = self.buffer.len();
                return Ok(self.offset() - from);
            }
            if self.buffer[self.start] == MAGIC[0] {
                if self.peek().await?.is_some() {
                    return Ok(self.offset() - from);
                }
                self.start += 1;
            }
        }
    }

    /// Inspects the bytes from `offset` to the end of the file.
    pub(super) async fn tail(&mut self, offset: u64) -> io::Result<Tail> {
        let remaining = self.files.len(self.name).await?.saturating_sub(offset);
        let rest = self.files.read(self.name, offset, remaining as usize).await?;
        let used = rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let has_frame = (1..used).any(|at| rest[at] == MAGIC[0] && is_frame(&rest[at..]));
        Ok(Tail { used: used as u64, has_frame })
    }
}

/// A summary of the bytes after the last valid frame.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tail {
    /// Length without trailing zeros.
    pub(super) used: u64,
    /// Whether the tail contains a valid frame.
    pub(super) has_frame: bool,
}
