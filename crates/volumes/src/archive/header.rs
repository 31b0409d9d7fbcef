//! The header of an entry in a tar archive, in the GNU format.

use std::ops::Range;

use crate::inventory::Attributes;

pub(super) const BLOCK: usize = 512;
pub(super) const NAME: Range<usize> = 0..100;
pub(super) const TARGET: Range<usize> = 157..257;
const MODE: Range<usize> = 100..108;
const USER: Range<usize> = 108..116;
const GROUP: Range<usize> = 116..124;
const SIZE: Range<usize> = 124..136;
const MODIFIED: Range<usize> = 136..148;
const CHECKSUM: Range<usize> = 148..156;
const TYPE: usize = 156;
const MAGIC: Range<usize> = 257..265;
const MAJOR: Range<usize> = 329..337;
const MINOR: Range<usize> = 337..345;
/// The first byte of the field in which another format keeps the start of a name.
const PREFIX: usize = 345;
const GNU_MAGIC: &[u8] = b"ustar  \0";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    File,
    HardLink,
    SymbolicLink,
    Directory,
    /// A FIFO, or the device 0:0 with which OverlayFS marks a deleted file. Neither needs a privilege.
    Special,
    Device,
    /// A record whose content is the name of the next entry.
    LongName,
    LongTarget,
}

pub(super) struct Header {
    pub(super) type_: Type,
    pub(super) attributes: Attributes,
    pub(super) size: u64,
}

impl Header {
    /// Parses a block. It leaves the checksum to `tar`, which stops at a wrong one.
    pub(super) fn parse(block: &[u8]) -> Option<Header> {
        if block.len() != BLOCK || block[MAGIC] != *GNU_MAGIC || block[NAME.start] == 0 || block[PREFIX] != 0 {
            return None;
        }
        let type_ = match block[TYPE] {
            b'0' => Type::File,
            b'1' => Type::HardLink,
            b'2' => Type::SymbolicLink,
            b'3' if number(&block[MAJOR]) == Some(0) && number(&block[MINOR]) == Some(0) => Type::Special,
            b'3' | b'4' => Type::Device,
            b'5' => Type::Directory,
            b'6' => Type::Special,
            b'K' => Type::LongTarget,
            b'L' => Type::LongName,
            _ => return None,
        };
        let attributes = Attributes {
            mode: number(&block[MODE])?,
            user: number(&block[USER])?,
            group: number(&block[GROUP])?,
            modified: number(&block[MODIFIED])?,
        };
        Some(Header { type_, attributes, size: number(&block[SIZE])? })
    }
}

/// Appends an entry of root whose name and target are short.
pub(super) fn append(output: &mut Vec<u8>, name: &str, type_: u8, target: &str, content: &[u8]) {
    let mut block = [0_u8; BLOCK];
    let mut put = |field: Range<usize>, text: &[u8]| {
        block[field].iter_mut().zip(text).for_each(|(place, byte)| *place = *byte);
    };
    put(NAME, name.as_bytes());
    put(TARGET, target.as_bytes());
    put(MODE, b"0000700");
    for field in [USER, GROUP, MODIFIED] {
        put(field, b"0");
    }
    put(SIZE, format!("{:011o}", content.len()).as_bytes());
    put(MAGIC, GNU_MAGIC);
    put(CHECKSUM, b"        ");
    block[TYPE] = type_;
    let checksum: u32 = block.iter().copied().map(u32::from).sum();
    block[CHECKSUM].copy_from_slice(format!("{checksum:06o}\0 ").as_bytes());
    output.extend_from_slice(&block);
    output.extend_from_slice(content);
    output.resize(output.len() + content.len().next_multiple_of(BLOCK) - content.len(), 0);
}

pub(super) fn until_nul(field: &[u8]) -> &[u8] {
    field.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// Reads an octal number, or the binary one of a file with 64 GiB or more.
fn number(field: &[u8]) -> Option<u64> {
    if let Some(digits) = field.strip_prefix(&[0x80]) {
        let value = digits.iter().fold(0_u128, |sum, digit| (sum << 8) | u128::from(*digit));
        return i64::try_from(value).ok().map(i64::unsigned_abs);
    }
    let digit = |sum: u64, byte: &u8| matches!(byte, b'0'..=b'7').then(|| sum * 8 + u64::from(byte - b'0'));
    until_nul(field).iter().try_fold(0, digit)
}
