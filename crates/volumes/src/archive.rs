//! Checks a tar archive while it streams by, in constant memory (docs/adr/volumes.md#archives).
//!
//! # Guarantees
//! An archive passes only in the form that BusyBox writes: depth first below the directory `volume`, and with its end
//! marker. So the platform and the `tar` that unpacks it agree on where each entry starts, and on its name and size.

mod header;
mod repairs;
#[cfg(test)]
mod tests;

use crate::failure::{Failure, quote};
use crate::inventory::Inventory;
use allotment_machinery::printable::format_bytes;
use header::{BLOCK, Header, Type};
use repairs::Repairs;

const ROOT_NAME: &[u8] = b"volume";
/// BusyBox refuses a longer name, including its final NUL.
const MAX_NAME_BYTES: u64 = 4095;
/// Other programs pad an archive to 20 blocks.
const MAX_END_BLOCKS: usize = 22;

/// The reader of one archive.
pub(crate) struct Scanner {
    /// The most that the archive's [`Inventory::footprint`] may be.
    limit: u64,
    /// The records of the next entry that have arrived: its long names and its header.
    records: Vec<u8>,
    /// The start of the block that is expected next in `records`.
    next_header: usize,
    long_name: Option<std::ops::Range<usize>>,
    long_target: Option<std::ops::Range<usize>>,
    /// The bytes of content and padding that the last entry still has.
    remaining: u64,
    /// The directory that the archive is in.
    directory: Vec<u8>,
    end_blocks: usize,
    inventory: Inventory,
    /// `None` unless the archive is being unpacked.
    repairs: Option<Repairs>,
}

impl Scanner {
    /// Returns a scanner that only checks.
    pub(crate) fn checking() -> Self {
        Scanner {
            limit: u64::MAX,
            records: Vec::new(),
            next_header: 0,
            long_name: None,
            long_target: None,
            remaining: 0,
            directory: Vec::new(),
            end_blocks: 0,
            inventory: Inventory::default(),
            repairs: None,
        }
    }

    /// Returns a scanner whose output is the archive with its [`Repairs`].
    pub(crate) fn unpacking(limit: u64) -> Self {
        Scanner { limit, repairs: Some(Repairs::default()), ..Scanner::checking() }
    }

    /// Reads the next bytes. `output` gets no part of an entry before its header has passed.
    pub(crate) fn push(&mut self, mut input: &[u8], output: &mut Vec<u8>) -> Result<(), Failure> {
        while !input.is_empty() {
            if self.remaining > 0 {
                let length = input.len().min(usize::try_from(self.remaining).unwrap_or(usize::MAX));
                let (content, rest) = input.split_at(length);
                if self.repairs.is_some() {
                    output.extend_from_slice(content);
                }
                self.remaining -= length as u64;
                input = rest;
                continue;
            }
            let wanted = self.next_header + BLOCK;
            let (part, rest) = input.split_at(input.len().min(wanted - self.records.len()));
            self.records.extend_from_slice(part);
            input = rest;
            if self.records.len() == wanted {
                self.read_header(output)?;
            }
        }
        Ok(())
    }

    /// Returns whether the archive's end marker has arrived.
    pub(crate) fn has_ended(&self) -> bool {
        self.end_blocks >= 2
    }

    /// Ends the output, if the archive is complete.
    pub(crate) fn finish(&mut self, output: &mut Vec<u8>) -> Result<Inventory, Failure> {
        if !self.has_ended() || self.inventory.entries == 0 || !self.records.is_empty() {
            return Err(Failure::transient("its archive ends too early"));
        }
        if let Some(repairs) = self.repairs.take() {
            repairs.finish(output);
        }
        Ok(self.inventory)
    }

    fn read_header(&mut self, output: &mut Vec<u8>) -> Result<(), Failure> {
        let block = &self.records[self.next_header..];
        if self.next_header == 0 && *block == [0; BLOCK] && self.end_blocks < MAX_END_BLOCKS {
            self.end_blocks += 1;
            self.records.clear();
            return Ok(());
        }
        if self.end_blocks > 0 {
            return Err(malformed("it goes on after its end"));
        }
        let header = Header::parse(block).ok_or_else(|| malformed("a header is damaged, or of an unknown type"))?;
        let long = match header.type_ {
            Type::LongName => &mut self.long_name,
            Type::LongTarget => &mut self.long_target,
            _ => return self.read_entry(&header, output),
        };
        if long.is_some() || header.size > MAX_NAME_BYTES {
            return Err(malformed("a name is too long"));
        }
        let start = self.next_header + BLOCK;
        *long = Some(start..start + header.size as usize);
        self.next_header = start + (header.size as usize).next_multiple_of(BLOCK);
        Ok(())
    }

    fn read_entry(&mut self, header: &Header, output: &mut Vec<u8>) -> Result<(), Failure> {
        let text = |long: Option<std::ops::Range<usize>>, short: std::ops::Range<usize>| {
            let short = self.next_header + short.start..self.next_header + short.end;
            header::until_nul(&self.records[long.unwrap_or(short)])
        };
        let mut name = text(self.long_name.clone(), header::NAME);
        let target = text(self.long_target.clone(), header::TARGET);
        if header.type_ == Type::Directory {
            name = name.strip_suffix(b"/").unwrap_or(name);
        }
        check_entry(header, name, target)?;
        enter(&mut self.directory, name, header.type_)?;

        self.inventory.add(header.attributes);
        self.inventory.bytes = self.inventory.bytes.saturating_add(header.size);
        if self.inventory.footprint() > self.limit {
            return Err(too_large(self.limit));
        }
        if let Some(repairs) = &mut self.repairs {
            match header.type_ {
                Type::Directory => repairs.add_directory(&self.records),
                Type::SymbolicLink => repairs.add_link(name, header.attributes),
                _ => {}
            }
            repairs.flush_if_full(output);
            output.extend_from_slice(&self.records);
        }
        self.remaining = header.size.next_multiple_of(BLOCK as u64);
        self.records.clear();
        self.next_header = 0;
        self.long_name = None;
        self.long_target = None;
        Ok(())
    }
}

/// Describes files that do not fit a claim of this size.
pub(crate) fn too_large(limit: u64) -> Failure {
    Failure::permanent(format!(
        "its files are larger than its size of {}, with each sparse file at its full length; delete files, or use a \
         larger claim",
        format_bytes(limit)
    ))
}

fn check_entry(header: &Header, name: &[u8], target: &[u8]) -> Result<(), Failure> {
    if header.type_ == Type::Device {
        return Err(Failure::permanent(format!("no Pod may create the device {}; delete it", quote(name))));
    }
    let has_valid_target = match header.type_ {
        Type::HardLink => is_in_volume(target),
        Type::SymbolicLink => !target.is_empty(),
        // BusyBox takes an empty file with a target for a hard link.
        _ => target.is_empty(),
    };
    if !is_in_volume(name) || !has_valid_target {
        return Err(malformed(&format!("the entry {} leads out of the volume", quote(name))));
    }
    if header.size > 0 && header.type_ != Type::File {
        return Err(malformed(&format!("the entry {} is no file, but has content", quote(name))));
    }
    Ok(())
}

fn is_in_volume(name: &[u8]) -> bool {
    let mut parts = name.split(|byte| *byte == b'/');
    parts.next() == Some(ROOT_NAME) && parts.all(|part| !matches!(part, b"" | b"." | b".."))
}

/// Moves `directory` to an entry. Its parent must be a directory that the archive has not left, and so is no link.
fn enter(directory: &mut Vec<u8>, name: &[u8], type_: Type) -> Result<(), Failure> {
    let parent = &name[..name.iter().rposition(|byte| *byte == b'/').unwrap_or(0)];
    let is_in_order = if parent.is_empty() {
        directory.is_empty() && type_ == Type::Directory
    } else {
        directory.strip_prefix(parent).is_some_and(|below| below.is_empty() || below.starts_with(b"/"))
    };
    if !is_in_order {
        return Err(malformed(&format!("the entry {} does not follow its directory", quote(name))));
    }
    directory.clear();
    directory.extend_from_slice(if type_ == Type::Directory { name } else { parent });
    Ok(())
}

fn malformed(cause: &str) -> Failure {
    Failure::permanent(format!("its archive is not valid: {cause}"))
}
