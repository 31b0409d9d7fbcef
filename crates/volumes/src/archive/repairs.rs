//! Makes up for what BusyBox does not restore: the times of directories, and the owners and times of symbolic links.
//!
//! The repairs travel as further entries of the archive, in numbered batches below `scratch`. The last entry has their
//! number, so it also tells the container that the archive was complete.

use std::collections::BTreeMap;

use super::header::{BLOCK, append};
use crate::inventory::Attributes;

/// The size of a batch. The names in it must fit the arguments of one command.
const BATCH_BYTES: usize = 96 << 10;

#[derive(Default)]
pub(super) struct Repairs {
    /// The records of directories. Unpacking them again sets their times, after their entries have changed those.
    directories: Vec<u8>,
    /// The names of links, quoted for the shell.
    links: BTreeMap<Attributes, Vec<u8>>,
    bytes: usize,
    batches: usize,
}

impl Repairs {
    pub(super) fn add_directory(&mut self, records: &[u8]) {
        self.directories.extend_from_slice(records);
        self.bytes += records.len();
    }

    pub(super) fn add_link(&mut self, name: &[u8], attributes: Attributes) {
        let names = self.links.entry(attributes).or_default();
        let before = names.len();
        names.extend_from_slice(b" '");
        for byte in name {
            match byte {
                b'\'' => names.extend_from_slice(br"'\''"),
                _ => names.push(*byte),
            }
        }
        names.push(b'\'');
        self.bytes += names.len() - before + size_of::<Attributes>();
    }

    /// Appends a full batch. `output` must end between two entries.
    pub(super) fn flush_if_full(&mut self, output: &mut Vec<u8>) {
        if self.bytes >= BATCH_BYTES {
            self.flush(output);
        }
    }

    /// Appends the last batch, the number of batches and the end marker.
    pub(super) fn finish(mut self, output: &mut Vec<u8>) {
        self.flush(output);
        append(output, "scratch/batches", b'0', "", format!("{}\n", self.batches).as_bytes());
        output.extend_from_slice(&[0; 2 * BLOCK]);
    }

    fn flush(&mut self, output: &mut Vec<u8>) {
        self.batches += 1;
        self.bytes = 0;
        let mut directories = std::mem::take(&mut self.directories);
        directories.extend_from_slice(&[0; 2 * BLOCK]);
        append(output, &format!("scratch/directories-{}", self.batches), b'0', "", &directories);
        let mut script = Vec::new();
        for (attributes, names) in std::mem::take(&mut self.links) {
            let Attributes { user, group, modified, .. } = attributes;
            script.extend_from_slice(format!("repair_links {user}:{group} @{modified}").as_bytes());
            script.extend_from_slice(&names);
            script.push(b'\n');
        }
        append(output, &format!("scratch/links-{}", self.batches), b'0', "", &script);
    }
}
