//! Merges tar layers into a payload's files, honoring whiteouts. Other entries, such as a base image's, are skipped.

use std::cell::Cell;
use std::io::{self, BufReader, Read};

use allotment_core::releases::{PAYLOAD_DIRECTORIES, is_payload_path, retain_payload_files};
use anyhow::{Context as _, Result, bail, ensure};
use flate2::bufread::MultiGzDecoder;
use tar::{Archive, Entry, EntryType};

use super::files::{Budget, Files};
use super::zstd::ZstdDecoder;

/// The limit for all layers together, before and after decompression.
pub(super) const MAX_IMAGE_BYTES: u64 = 2 << 30;
/// The limit for the headers of one entry, which the tar reader holds in memory.
const MAX_HEADER_BYTES: u64 = 1 << 20;
const MAX_PATH_BYTES: usize = 4096;
const WHITEOUT_PREFIX: &str = ".wh.";
const OPAQUE_WHITEOUT: &str = ".wh..wh..opq";

/// The files that the layers so far contribute.
#[derive(Default)]
pub(super) struct Layers {
    files: Files,
    budget: Budget,
    unpacked_bytes: u64,
}

impl Layers {
    /// Applies a tar stream, which may be compressed with gzip or zstd, on top of the earlier ones.
    pub(super) fn add(&mut self, source: impl Read) -> Result<()> {
        let allowance = Cell::new(MAX_HEADER_BYTES);
        let mut archive = Archive::new(Limited { source: decompress(source)?, allowance: &allowance });
        // Whiteouts hide only the files of earlier layers.
        let mut added = Files::new();
        for entry in archive.entries()? {
            let mut entry = entry.map_err(invalid_archive)?;
            let header_bytes = MAX_HEADER_BYTES - allowance.replace(entry.size());
            self.unpacked_bytes = (self.unpacked_bytes + header_bytes).saturating_add(entry.size());
            ensure!(
                self.unpacked_bytes <= MAX_IMAGE_BYTES,
                "the unpacked size exceeds the limit of {} GiB",
                MAX_IMAGE_BYTES >> 30
            );
            self.add_entry(&mut entry, &mut added)?;
            io::copy(&mut entry, &mut io::sink())?;
            allowance.set(MAX_HEADER_BYTES);
        }
        // A checksum is verified only at the end of the stream.
        io::copy(&mut archive.into_inner().source.take(MAX_HEADER_BYTES), &mut io::sink())?;
        self.files.append(&mut added);
        Ok(())
    }

    pub(super) fn into_files(mut self) -> Files {
        retain_payload_files(&mut self.files);
        self.files
    }

    fn add_entry(&mut self, entry: &mut Entry<'_, impl Read>, added: &mut Files) -> Result<()> {
        let path = relative_path(&entry.path_bytes())?;
        let (parent, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        if name == OPAQUE_WHITEOUT {
            self.clear_directory(parent);
            return Ok(());
        }
        if let Some(hidden) = name.strip_prefix(WHITEOUT_PREFIX) {
            self.remove(&format!("{parent}{hidden}"));
            return Ok(());
        }
        let as_directory = format!("{path}/");
        let directory = PAYLOAD_DIRECTORIES.into_iter().find(|directory| as_directory.starts_with(directory));
        match entry.header().entry_type() {
            _ if directory.is_none() && !is_payload_path(&path) => {}
            EntryType::Directory => {
                self.files.remove(&path);
            }
            EntryType::Regular if is_payload_path(&path) => {
                added.insert(path.clone(), self.budget.read(&path, entry.size(), entry)?);
            }
            EntryType::Regular => self.remove(&path),
            EntryType::Symlink | EntryType::Link => bail!("{path} is a link; replace it with a copy of its target"),
            _ => bail!("{path} is not a regular file"),
        }
        added.extend(directory.map(|directory| (directory.to_owned(), Vec::new())));
        Ok(())
    }

    fn remove(&mut self, path: &str) {
        let directory = format!("{path}/");
        self.clear_directory(&directory);
        self.files.remove(&directory);
        self.files.remove(path);
    }

    fn clear_directory(&mut self, directory: &str) {
        let paths = self.files.range(directory.to_owned()..).map(|(path, _)| path);
        let inside: Vec<_> = paths.take_while(|path| path.starts_with(directory)).cloned().collect();
        for path in inside.iter().filter(|path| *path != directory) {
            self.files.remove(path);
        }
    }
}

/// Normalizes the path of an archive entry, and rejects one that leaves the archive's root.
pub(super) fn relative_path(bytes: &[u8]) -> Result<String> {
    ensure!(bytes.len() <= MAX_PATH_BYTES, "a path exceeds the limit of {MAX_PATH_BYTES} bytes");
    let path = String::from_utf8_lossy(bytes);
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let escapes = parts.contains(&"..") || (path.starts_with('/') && !parts.is_empty());
    ensure!(!escapes, "the path {path:?} escapes the archive; use relative paths without `..`");
    Ok(parts.join("/"))
}

/// Replaces the tar reader's own errors, because they quote the content of a file that may not be an archive at all.
pub(super) fn invalid_archive(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::Other => io::Error::other("not a valid tar archive; for a YAML file, pass its directory"),
        _ => error,
    }
}

fn decompress<'a>(mut source: impl Read + 'a) -> Result<Box<dyn Read + 'a>> {
    let mut magic = [0; 4];
    source.read_exact(&mut magic).context("not a valid tar archive")?;
    let source = BufReader::new(io::Cursor::new(magic).chain(source));
    match magic {
        [0x1f, 0x8b, ..] => Ok(Box::new(MultiGzDecoder::new(source))),
        [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => Ok(Box::new(ZstdDecoder::new(source))),
        _ => Ok(Box::new(source)),
    }
}

/// A reader whose limit can change while the archive owns it.
struct Limited<'a, R> {
    source: R,
    allowance: &'a Cell<u64>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        let Some(remaining) = self.allowance.get().checked_sub(length as u64) else {
            let message = format!("a tar header exceeds the limit of {} MiB", MAX_HEADER_BYTES >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        };
        self.allowance.set(remaining);
        Ok(length)
    }
}
