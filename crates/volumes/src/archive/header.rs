//! The header of an entry in a tar archive. Transfers write the POSIX format, and snapshot files of format 1 have GNU's.

use std::ops::Range;

use crate::inventory::Attributes;

pub(super) const BLOCK: usize = 512;
pub(super) const NAME: Range<usize> = 0..100;
const MODE: Range<usize> = 100..108;
const USER: Range<usize> = 108..116;
const GROUP: Range<usize> = 116..124;
pub(super) const SIZE: Range<usize> = 124..136;
const MODIFIED: Range<usize> = 136..148;
pub(super) const TYPE: usize = 156;
pub(super) const TARGET: Range<usize> = 157..257;
pub(super) const MAGIC: Range<usize> = 257..265;
const MAJOR: Range<usize> = 329..337;
const MINOR: Range<usize> = 337..345;
/// The first byte of the field in which other programs keep the start of a name.
const PREFIX: usize = 345;
const GNU_MAGIC: &[u8] = b"ustar  \0";
pub(super) const POSIX_MAGIC: &[u8] = b"ustar\x0000";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Entry(Type),
    Extension(Extension),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    File,
    HardLink,
    SymbolicLink,
    Directory,
    /// A FIFO, or the device 0:0 with which OverlayFS marks a deleted file. Neither needs a privilege.
    Special,
    Device,
}

/// A header whose content describes the next entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extension {
    LongName,
    LongTarget,
    /// The fields of the POSIX format.
    Fields,
}

pub(super) struct Header<'a> {
    pub(super) kind: Kind,
    pub(super) is_posix: bool,
    pub(super) name: &'a [u8],
    pub(super) target: &'a [u8],
    pub(super) attributes: Attributes,
    pub(super) size: u64,
}

impl<'a> Header<'a> {
    /// Parses a block. It leaves the checksum to `tar`, which fails at a wrong one.
    pub(super) fn parse(block: &'a [u8]) -> Option<Self> {
        let is_posix = block[MAGIC] == *POSIX_MAGIC;
        let is_known = is_posix || block[MAGIC] == *GNU_MAGIC;
        if !is_known || block[PREFIX] != 0 {
            return None;
        }

        let attributes = Attributes {
            mode: number(&block[MODE])?,
            user: number(&block[USER])?,
            group: number(&block[GROUP])?,
            modified: number(&block[MODIFIED])?.cast_signed(),
        };
        Some(Header {
            kind: kind_of(block)?,
            is_posix,
            name: until_nul(&block[NAME]),
            target: until_nul(&block[TARGET]),
            attributes,
            size: number(&block[SIZE])?,
        })
    }
}

fn kind_of(block: &[u8]) -> Option<Kind> {
    let is_whiteout = number(&block[MAJOR]) == Some(0) && number(&block[MINOR]) == Some(0);
    Some(match block[TYPE] {
        b'0' => Kind::Entry(Type::File),
        b'1' => Kind::Entry(Type::HardLink),
        b'2' => Kind::Entry(Type::SymbolicLink),
        b'3' if is_whiteout => Kind::Entry(Type::Special),
        b'3' | b'4' => Kind::Entry(Type::Device),
        b'5' => Kind::Entry(Type::Directory),
        b'6' => Kind::Entry(Type::Special),
        b'K' => Kind::Extension(Extension::LongTarget),
        b'L' => Kind::Extension(Extension::LongName),
        b'x' => Kind::Extension(Extension::Fields),
        _ => return None,
    })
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
