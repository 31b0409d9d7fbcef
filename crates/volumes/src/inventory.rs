//! A summary of a volume's files, which has the same size for any volume.

use std::collections::BTreeMap;

use crate::failure::Failure;

/// The bytes of a claim's size that each file, directory or link takes beside its content.
const ENTRY_BYTES: u64 = 512;
/// The usual bytes of an archive for each entry beside its content: two headers, the attributes and the padding.
const ARCHIVE_ENTRY_BYTES: u64 = 1792;
/// The unit in which `find` counts blocks.
const BLOCK_BYTES: u64 = 512;
const MAX_LINE_BYTES: usize = 128;

/// The summary of a volume or an archive.
#[derive(Clone, Copy, Debug, Default)]
pub struct Inventory {
    /// The data in all files, without their holes. For a volume, it depends on how the storage counts blocks.
    pub bytes: u64,
    pub files: Fingerprint,
}

/// A summary of the files of a volume. A transfer is verified if the fingerprints of its source and its target are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fingerprint {
    pub entries: u64,
    /// The length of all files, with their holes. A file with several names counts once.
    pub length: u64,
    /// A digest of the modes and times, which does not depend on their order.
    pub modes: u64,
    /// A digest of the users and groups.
    pub owners: u64,
}

/// The metadata of a file that a fingerprint covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Attributes {
    pub(crate) mode: u64,
    pub(crate) user: u64,
    pub(crate) group: u64,
    /// The time of the last change, in whole seconds since 1970. Not all storage keeps fractions.
    pub(crate) modified: i64,
}

/// The size of a regular file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) length: u64,
    /// The length without the holes.
    pub(crate) data: u64,
}

/// The reader of the lines that the scripts' function `list` prints.
#[derive(Default)]
pub(crate) struct Listing {
    /// It lacks the sizes.
    entries: Inventory,
    /// The sum of the listed sizes for each number of hard links.
    sizes: BTreeMap<u64, Size>,
    has_forced_owner: bool,
    line: Vec<u8>,
}

impl Inventory {
    /// Returns the part of a claim's size that the files take.
    pub fn footprint(&self) -> u64 {
        self.bytes.saturating_add(self.files.entries.saturating_mul(ENTRY_BYTES))
    }

    /// Estimates the bytes of files in the first `streamed` bytes of the archive, which also has headers.
    pub fn bytes_in(&self, streamed: u64) -> u64 {
        let archive = u128::from(self.bytes) + u128::from(self.files.entries) * u128::from(ARCHIVE_ENTRY_BYTES);
        let share = u128::from(streamed) * u128::from(self.bytes) / archive.max(1);
        u64::try_from(share).unwrap_or(u64::MAX).min(self.bytes)
    }

    pub(crate) fn add_entry(&mut self, attributes: Attributes) {
        let Attributes { mode, user, group, modified } = attributes;
        let files = &mut self.files;
        files.entries += 1;
        files.modes = files.modes.wrapping_add(digest([mode & 0o7777, modified.cast_unsigned()]));
        files.owners = files.owners.wrapping_add(digest([user, group]));
    }

    pub(crate) fn add_size(&mut self, size: Size) {
        self.files.length = self.files.length.saturating_add(size.length);
        self.bytes = self.bytes.saturating_add(size.data);
    }
}

impl Listing {
    pub(crate) fn push(&mut self, text: &[u8]) -> Result<(), Failure> {
        let malformed = || Failure::permanent("the host's transfer image lists files in an unknown format");
        for part in text.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if self.line.len() > MAX_LINE_BYTES {
                return Err(malformed());
            }
            if !part.ends_with(b"\n") {
                continue;
            }

            match self.line.as_slice() {
                b"\n" => {}
                b"forced-owner\n" => self.has_forced_owner = true,
                _ => self.add_file().ok_or_else(malformed)?,
            }
            self.line.clear();
        }
        Ok(())
    }

    pub(crate) fn inventory(&self) -> Inventory {
        let mut inventory = self.entries;
        for (links, sum) in &self.sizes {
            inventory.add_size(Size { length: sum.length / links, data: sum.data / links });
        }
        inventory
    }

    /// Returns whether the volume's storage gives every file the same owner.
    pub(crate) fn has_forced_owner(&self) -> bool {
        self.has_forced_owner
    }

    fn add_file(&mut self) -> Option<()> {
        let fields: Vec<&str> = str::from_utf8(&self.line).ok()?.split_ascii_whitespace().collect();
        let [type_, mode, user, group, modified, length, blocks, links] = fields[..] else { return None };
        // A socket has no content, and its server creates it again.
        if type_ == "s" {
            return Some(());
        }

        self.entries.add_entry(Attributes {
            mode: u64::from_str_radix(mode, 8).ok()?,
            user: user.parse().ok()?,
            group: group.parse().ok()?,
            modified: modified.parse().ok()?,
        });

        if type_ == "f" {
            let length: u64 = length.parse().ok()?;
            let allocated = blocks.parse::<u64>().ok()?.saturating_mul(BLOCK_BYTES);
            let sum = self.sizes.entry(links.parse::<u64>().ok()?.max(1)).or_default();
            sum.length = sum.length.saturating_add(length);
            sum.data = sum.data.saturating_add(length.min(allocated));
        }
        Some(())
    }
}

fn digest(numbers: [u64; 2]) -> u64 {
    let mut hash = 0_u64;
    for number in numbers {
        hash = (hash ^ number).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        hash ^= hash >> 29;
    }
    hash
}
