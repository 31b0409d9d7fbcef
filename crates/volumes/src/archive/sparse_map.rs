//! The map with which the content of a sparse file starts: lines with the number of regions, and then with the offset
//! and the length of each region.
//!
//! `tar` reads as many blocks as the regions need, whatever the header says. So both must agree, or `tar` would look for
//! the next header elsewhere than the scanner.

use super::entry::decimal;
use super::header::BLOCK;
use crate::inventory::Size;

/// The digits of the largest offset.
const MAX_LINE_BYTES: usize = 19;

/// The reader of one map, which keeps no regions.
pub(super) struct SparseMap {
    /// The file's length, and its data in the regions so far.
    size: Size,
    /// The entry's bytes after the blocks that have been read, with the padding.
    remaining: u64,
    /// The bytes that the regions so far take in the archive.
    padded_data: u64,
    next: Line,
    digits: Vec<u8>,
}

/// The meaning of the next line. `regions` includes the one that it describes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Line {
    Count,
    Offset { regions: u64 },
    Length { regions: u64, offset: u64 },
    None,
}

impl SparseMap {
    /// Starts the map of a file with this length, whose entry has `entry_size` bytes.
    pub(super) fn new(length: u64, entry_size: u64) -> Self {
        SparseMap {
            size: Size { length, data: 0 },
            remaining: entry_size.next_multiple_of(BLOCK as u64),
            padded_data: 0,
            next: Line::Count,
            digits: Vec::new(),
        }
    }

    /// Reads the next block. Returns `None` if the map is invalid.
    pub(super) fn push(&mut self, block: &[u8]) -> Option<()> {
        self.remaining = self.remaining.checked_sub(BLOCK as u64)?;
        for byte in block {
            if *byte != b'\n' {
                self.digits.push(*byte);
                if self.digits.len() > MAX_LINE_BYTES {
                    return None;
                }
                continue;
            }

            let number = decimal(&self.digits)?;
            self.digits.clear();
            self.next = self.read_line(number)?;
            if self.next == Line::None {
                return (self.padded_data == self.remaining).then_some(());
            }
        }
        Some(())
    }

    /// Returns the file's size, once the map has ended.
    pub(super) fn size(&self) -> Option<Size> {
        (self.next == Line::None).then_some(self.size)
    }

    /// Returns the entry's bytes that have not been read.
    pub(super) fn remaining(&self) -> u64 {
        self.remaining
    }

    /// Takes the number in a line, and returns the meaning of the following one.
    fn read_line(&mut self, number: u64) -> Option<Line> {
        let regions = match self.next {
            Line::Count => number,
            Line::Offset { regions } => return Some(Line::Length { regions, offset: number }),
            Line::Length { regions, offset } => {
                if offset + number > self.size.length {
                    return None;
                }
                self.size.data = self.size.data.checked_add(number)?;
                self.padded_data = self.padded_data.checked_add(number.next_multiple_of(BLOCK as u64))?;
                regions - 1
            }
            Line::None => 0,
        };
        Some(if regions == 0 { Line::None } else { Line::Offset { regions } })
    }
}
