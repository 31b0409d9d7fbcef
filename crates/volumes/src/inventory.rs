//! A summary of a volume's files, which has the same size for any volume.

use std::collections::BTreeMap;

use crate::failure::Failure;

/// The bytes that each file, directory or link counts beside its content.
pub(crate) const ENTRY_BYTES: u64 = 512;
const MAX_LINE_BYTES: usize = 128;
const TYPE_BITS: u64 = 0o170_000;
const REGULAR_FILE: u64 = 0o100_000;
const SOCKET: u64 = 0o140_000;

/// The summary of a volume or an archive. A transfer is verified if those of its source and its target are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The length of all files. A file with several names counts once.
    pub bytes: u64,
    pub entries: u64,
    /// A digest of the owners, modes and times, which does not depend on their order.
    pub digest: u64,
}

/// The metadata of a file that a transfer preserves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Attributes {
    pub(crate) mode: u64,
    pub(crate) user: u64,
    pub(crate) group: u64,
    /// The time of the last change, in seconds since 1970.
    pub(crate) modified: u64,
}

/// The reader of the lines that `stat -c '%f %u %g %Y %s %h'` prints. It skips empty ones.
#[derive(Default)]
pub(crate) struct Listing {
    inventory: Inventory,
    /// The sum of the listed lengths for each number of hard links.
    lengths: BTreeMap<u64, u64>,
    line: Vec<u8>,
}

impl Inventory {
    /// Returns the part of a claim's size that the files take.
    pub fn footprint(&self) -> u64 {
        self.bytes.saturating_add(self.entries.saturating_mul(ENTRY_BYTES))
    }

    /// Estimates the bytes of files in the first `streamed` bytes of the archive, which also has headers.
    pub fn bytes_in(&self, streamed: u64) -> u64 {
        let share = u128::from(streamed) * u128::from(self.bytes) / u128::from(self.footprint().max(1));
        u64::try_from(share).unwrap_or(u64::MAX).min(self.bytes)
    }

    pub(crate) fn add(&mut self, attributes: Attributes) {
        let mut hash = 0_u64;
        for number in [attributes.mode & 0o7777, attributes.user, attributes.group, attributes.modified] {
            hash = (hash ^ number).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            hash ^= hash >> 29;
        }
        self.digest = self.digest.wrapping_add(hash);
        self.entries += 1;
    }
}

impl Listing {
    pub(crate) fn push(&mut self, text: &[u8]) -> Result<(), Failure> {
        let malformed = || Failure::permanent("the host's BusyBox image lists files in an unknown format");
        for part in text.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if self.line.len() > MAX_LINE_BYTES {
                return Err(malformed());
            }
            if part.ends_with(b"\n") {
                self.add_line().ok_or_else(malformed)?;
                self.line.clear();
            }
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Inventory {
        let lengths = self.lengths.iter().map(|(links, sum)| sum / links);
        Inventory { bytes: lengths.fold(0, u64::saturating_add), ..self.inventory }
    }

    fn add_line(&mut self) -> Option<()> {
        if self.line == b"\n" {
            return Some(());
        }

        let mut fields = str::from_utf8(&self.line).ok()?.split_ascii_whitespace();
        let mode = u64::from_str_radix(fields.next()?, 16).ok()?;
        // An archive has 0 for a time before 1970, which BusyBox prints with a sign or as a huge number.
        let mut number = || fields.next()?.parse::<i128>().ok().map(|it| (it as i64).max(0).unsigned_abs());
        let attributes = Attributes { mode, user: number()?, group: number()?, modified: number()? };
        let length = number()?;
        let links = number()?.max(1);
        // A socket has no content, and its server creates it again.
        if mode & TYPE_BITS == SOCKET {
            return Some(());
        }
        self.inventory.add(attributes);
        if mode & TYPE_BITS == REGULAR_FILE {
            let sum = self.lengths.entry(links).or_default();
            *sum = sum.saturating_add(length);
        }
        Some(())
    }
}
