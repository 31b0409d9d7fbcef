//! An in-memory directory with fault injection, for tests and simulations.
//!
//! A simulated power failure can occur during any operation. It drops, tears or reorders unsynced writes. The disk can
//! also fill up, become read-only, and fail writes and syncs.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_machinery::sync::IgnorePoison;
use async_trait::async_trait;

use super::files::{Capacity, FileWriter, Files};
use crate::Keyring;

/// The faults that a [`Disk`] injects.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskFaults {
    /// Cuts the power during the nth mutating operation, counting from 1.
    pub cut_at: Option<u64>,
    /// Fails the nth file sync, counting from 1. Later syncs do not persist the affected data either.
    pub fail_sync_at: Option<u64>,
    /// Fails every file sync in the same way.
    pub fail_syncs: bool,
    /// Fails the nth write halfway through, counting from 1.
    pub break_write_at: Option<u64>,
    /// Remaining free space in bytes.
    pub room: Option<usize>,
    /// Rejects all changes, like a file system that was remounted read-only after an error.
    pub read_only: bool,
    /// Fails file creation, like a file system that has run out of inodes.
    pub fail_creates: bool,
    /// Panics in every mutating operation, to simulate a bug in the store.
    pub panics: bool,
    /// Makes syncs report success without persisting anything.
    pub sync_lies: bool,
}

/// Size of an atomic disk write. It is small so that the short frames in tests can be torn.
const BLOCK_BYTES: usize = 32;

/// A simulated directory. Clones share the same files.
#[derive(Clone, Debug, Default)]
pub struct Disk(Arc<Mutex<Inner>>, Option<Keyring>);

#[derive(Clone, Debug, Default)]
struct Inner {
    faults: DiskFaults,
    operations: u64,
    writes: u64,
    syncs: u64,
    powered_off: bool,
    files: BTreeMap<u64, Content>,
    names: BTreeMap<String, u64>,
    /// The directory entries as of the last directory sync.
    durable_names: BTreeMap<String, u64>,
    /// Changes to directory entries since that sync.
    renames: Vec<Rename>,
    next_file: u64,
    /// The size of the file system, if it is limited.
    size: Option<u64>,
}

/// An atomic change to the directory: a create, a remove or a rename.
#[derive(Clone, Debug, Default)]
struct Rename {
    removed: Option<String>,
    added: Option<(String, u64)>,
}

impl Rename {
    fn apply(self, names: &mut BTreeMap<String, u64>) {
        if let Some(name) = self.removed {
            names.remove(&name);
        }
        names.extend(self.added);
    }
}

#[derive(Clone, Debug, Default)]
struct Content {
    data: Vec<u8>,
    durable: Vec<u8>,
    /// Ranges lost by a failed sync. The page cache considers them clean, but they never reached the disk.
    lost: Vec<Range<usize>>,
}

impl Content {
    fn sync(&mut self) {
        self.durable = self.data.clone();
        for lost in &self.lost {
            self.durable[lost.clone()].fill(0);
        }
    }

    fn truncate(&mut self, len: usize) {
        self.data.truncate(len);
        self.lost.retain_mut(|lost| {
            lost.end = lost.end.min(len);
            lost.start < lost.end
        });
    }

    /// Writes `bytes` at offset `at`, extending the file if necessary.
    fn write(&mut self, at: usize, bytes: &[u8]) {
        let end = at + bytes.len();
        if self.data.len() < end {
            self.data.resize(end, 0);
        }
        self.data[at..end].copy_from_slice(bytes);
    }

    /// Returns one possible state of the file after a power failure.
    fn survive(&self, rng: &mut impl FnMut(usize) -> usize) -> Vec<u8> {
        if self.data.len() < self.durable.len() {
            return if rng(2) == 0 { self.durable.clone() } else { self.data.clone() };
        }
        // Blocks reach the disk in any order, and the file's length is persisted independently.
        let blocks = self.data.len().div_ceil(BLOCK_BYTES);
        let changed = |block: usize| self.block(&self.data, block) != self.block(&self.durable, block);
        let fresh: Vec<usize> = (0..blocks).filter(|block| changed(*block)).collect();
        let mode = rng(5);
        let pivot = rng(fresh.len() + 1);
        let mut persisted = self.durable.clone();
        persisted.resize(self.data.len(), 0);
        for (index, block) in fresh.iter().enumerate() {
            let written = match mode {
                0 => false,
                1 => index < pivot,
                // One block is lost, although later ones were written.
                2 => index != pivot,
                3 => rng(2) == 0,
                _ => true,
            };
            if written {
                let range = block * BLOCK_BYTES..((block + 1) * BLOCK_BYTES).min(self.data.len());
                persisted[range.clone()].copy_from_slice(&self.data[range]);
            }
        }
        let grown = self.data.len() - self.durable.len();
        match rng(3) {
            0 if mode == 0 => persisted.truncate(self.durable.len()),
            1 => persisted.truncate(self.durable.len() + rng(grown + 1)),
            _ => (),
        }
        persisted
    }

    /// Returns one block of `bytes`, padded with zeros.
    fn block(&self, bytes: &[u8], block: usize) -> [u8; BLOCK_BYTES] {
        let mut out = [0; BLOCK_BYTES];
        let part = &bytes[(block * BLOCK_BYTES).min(bytes.len())..((block + 1) * BLOCK_BYTES).min(bytes.len())];
        out[..part.len()].copy_from_slice(part);
        out
    }
}

impl Inner {
    fn check_power(&self) -> io::Result<()> {
        if self.powered_off { Err(io::Error::other("the power is off")) } else { Ok(()) }
    }

    /// Starts a mutating operation. Returns `Ok(true)` if the power fails during it.
    fn step(&mut self) -> io::Result<bool> {
        self.check_power()?;
        assert!(!self.faults.panics, "injected panic");
        if self.faults.read_only {
            return Err(io::Error::from(io::ErrorKind::ReadOnlyFilesystem));
        }
        self.operations += 1;
        self.powered_off = self.faults.cut_at == Some(self.operations);
        Ok(self.powered_off)
    }

    fn rename(&mut self, removed: Option<&str>, added: Option<(&str, u64)>) {
        let rename =
            Rename { removed: removed.map(str::to_owned), added: added.map(|(name, file)| (name.to_owned(), file)) };
        rename.clone().apply(&mut self.names);
        self.renames.push(rename);
    }

    /// Returns one possible set of directory entries after a power failure: the durable entries plus a prefix or a
    /// random subset of the unsynced changes.
    fn surviving_names(&self, rng: &mut impl FnMut(usize) -> usize) -> BTreeMap<String, u64> {
        let mut names = self.durable_names.clone();
        let any = rng(2) == 0;
        let first = rng(self.renames.len() + 1);
        for (index, rename) in self.renames.iter().enumerate() {
            if if any { rng(2) == 0 } else { index < first } {
                rename.clone().apply(&mut names);
            }
        }
        names
    }

    fn capacity(&self) -> Option<Capacity> {
        let total = self.size?;
        let files = self.names.values().filter_map(|file| self.files.get(file));
        Some(Capacity { total, free: total.saturating_sub(files.map(|file| file.data.len() as u64).sum()) })
    }

    fn find(&self, name: &str) -> io::Result<u64> {
        self.names.get(name).copied().ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))
    }

    fn content(&mut self, file: u64) -> &mut Content {
        self.files.entry(file).or_default()
    }
}

impl Disk {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().ignore_poison()
    }

    /// Creates an empty directory.
    pub fn new(faults: DiskFaults) -> Self {
        let disk = Disk::default();
        disk.inner().faults = faults;
        disk
    }

    /// Returns the same directory, as a store with `keyring` uses it.
    #[must_use]
    pub fn with_keyring(&self, keyring: Option<Keyring>) -> Disk {
        Disk(self.0.clone(), keyring)
    }

    /// Replaces the injected faults.
    pub fn set_faults(&self, faults: DiskFaults) {
        self.inner().faults = faults;
    }

    /// Returns the number of mutating operations so far.
    pub fn operations(&self) -> u64 {
        self.inner().operations
    }

    /// Returns the number of file writes so far.
    pub fn writes(&self) -> u64 {
        self.inner().writes
    }

    /// Returns the number of file syncs so far.
    pub fn syncs(&self) -> u64 {
        self.inner().syncs
    }

    /// Returns a fault-free copy of the disk as it could be after a power failure. `seed` selects the outcome.
    pub fn after_power_cut(&self, seed: u64) -> Disk {
        let mut state = seed.wrapping_mul(2).wrapping_add(1);
        let mut rng = move |bound: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            ((state >> 33) as usize) % bound
        };
        let inner = self.inner();
        let names = inner.surviving_names(&mut rng);
        let files = names.values().map(|file| {
            let data = inner.files.get(file).map(|content| content.survive(&mut rng)).unwrap_or_default();
            (*file, Content { durable: data.clone(), data, lost: Vec::new() })
        });
        let files = files.collect();
        let durable_names = names.clone();
        let survivor = Inner { files, names, durable_names, next_file: inner.next_file, ..Inner::default() };
        Disk(Arc::new(Mutex::new(survivor)), self.1.clone())
    }

    /// Limits the total size of all files. Unlike [`DiskFaults::room`], the store can see this limit.
    pub fn set_size(&self, bytes: u64) {
        self.inner().size = Some(bytes);
    }

    /// Returns a fault-free copy that keeps unsynced data, as after a process crash.
    #[cfg(test)]
    pub(crate) fn after_exit(&self) -> Disk {
        let inner = self.inner();
        let faults = DiskFaults::default();
        let fresh = Inner { powered_off: false, operations: 0, writes: 0, syncs: 0, faults, ..inner.clone() };
        Disk(Arc::new(Mutex::new(fresh)), self.1.clone())
    }

    /// Returns the contents of the file `name`.
    pub fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        let inner = self.inner();
        inner.names.get(name).and_then(|file| inner.files.get(file)).map(|content| content.data.clone())
    }

    /// Durably replaces the contents of the file `name`.
    #[cfg(test)]
    pub(crate) fn set_bytes(&self, name: &str, bytes: Vec<u8>) {
        let mut inner = self.inner();
        let file = match inner.names.get(name) {
            Some(file) => *file,
            None => {
                inner.next_file += 1;
                let file = inner.next_file;
                inner.names.insert(name.to_owned(), file);
                inner.durable_names.insert(name.to_owned(), file);
                file
            }
        };
        *inner.content(file) = Content { durable: bytes.clone(), data: bytes, lost: Vec::new() };
    }
}

#[async_trait]
impl Files for Disk {
    fn blocks(&self) -> bool {
        false
    }

    fn path(&self, name: &str) -> String {
        format!("disk/{name}")
    }

    fn keyring(&self) -> Option<&Keyring> {
        self.1.as_ref()
    }

    async fn lock(&self) -> io::Result<bool> {
        Ok(true)
    }

    async fn names(&self) -> io::Result<Vec<String>> {
        tokio::task::yield_now().await;
        let inner = self.inner();
        inner.check_power()?;
        Ok(inner.names.keys().cloned().collect())
    }

    async fn read(&self, name: &str, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        tokio::task::yield_now().await;
        let mut inner = self.inner();
        inner.check_power()?;
        let file = inner.find(name)?;
        let data = &inner.content(file).data;
        let start = (offset as usize).min(data.len());
        Ok(data[start..start.saturating_add(len).min(data.len())].to_vec())
    }

    async fn len(&self, name: &str) -> io::Result<u64> {
        let mut inner = self.inner();
        inner.check_power()?;
        let file = inner.find(name)?;
        Ok(inner.content(file).data.len() as u64)
    }

    async fn create(&self, name: &str) -> io::Result<Box<dyn FileWriter>> {
        tokio::task::yield_now().await;
        let mut inner = self.inner();
        let cut = inner.step()?;
        if inner.faults.fail_creates {
            return Err(io::Error::other("injected failure to create a file"));
        }
        inner.next_file += 1;
        let file = inner.next_file;
        inner.rename(None, Some((name, file)));
        if cut {
            return Err(io::Error::other("simulated power failure"));
        }
        Ok(Box::new(DiskFile { disk: self.clone(), file, end: 0 }))
    }

    async fn append(&self, name: &str, end: u64) -> io::Result<Box<dyn FileWriter>> {
        let inner = self.inner();
        inner.check_power()?;
        Ok(Box::new(DiskFile { disk: self.clone(), file: inner.find(name)?, end: end as usize }))
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        tokio::task::yield_now().await;
        let mut inner = self.inner();
        let cut = inner.step()?;
        let file = inner.find(from)?;
        inner.rename(Some(from), Some((to, file)));
        if cut { Err(io::Error::other("simulated power failure")) } else { Ok(()) }
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        tokio::task::yield_now().await;
        let mut inner = self.inner();
        let cut = inner.step()?;
        inner.find(name)?;
        inner.rename(Some(name), None);
        if cut { Err(io::Error::other("simulated power failure")) } else { Ok(()) }
    }

    async fn capacity(&self) -> Option<Capacity> {
        self.inner().capacity()
    }

    async fn sync_folder(&self) -> io::Result<()> {
        tokio::task::yield_now().await;
        let mut inner = self.inner();
        if inner.step()? {
            return Err(io::Error::other("simulated power failure"));
        }
        if !inner.faults.sync_lies {
            inner.durable_names = inner.names.clone();
            inner.renames.clear();
        }
        Ok(())
    }
}

#[derive(Debug)]
struct DiskFile {
    disk: Disk,
    file: u64,
    end: usize,
}

impl DiskFile {
    /// Writes at offset `at`. An injected fault or a full disk causes a partial write and an error.
    fn put(&self, at: usize, bytes: &[u8]) -> io::Result<()> {
        let mut inner = self.disk.inner();
        let cut = inner.step()?;
        inner.writes += 1;
        let breaks = inner.faults.break_write_at == Some(inner.writes);
        let free = inner.capacity().map_or(usize::MAX, |capacity| capacity.free as usize);
        let room = inner.faults.room.unwrap_or(free);
        let allocated = inner.content(self.file).data.len().saturating_sub(at);
        let fits = if cut || breaks { bytes.len() / 2 } else { bytes.len().min(allocated.saturating_add(room)) };
        if let Some(room) = &mut inner.faults.room {
            *room -= fits.saturating_sub(allocated);
        }
        inner.content(self.file).write(at, &bytes[..fits]);
        match fits == bytes.len() {
            true => Ok(()),
            false if cut => Err(io::Error::other("simulated power failure")),
            false if breaks => Err(io::Error::other("the disk failed to write")),
            false => Err(io::Error::from(io::ErrorKind::StorageFull)),
        }
    }
}

#[async_trait]
impl FileWriter for DiskFile {
    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        tokio::task::yield_now().await;
        self.put(self.end, bytes)?;
        self.end += bytes.len();
        Ok(())
    }

    async fn mark(&mut self, bytes: &[u8]) -> io::Result<()> {
        tokio::task::yield_now().await;
        self.put(self.end, bytes)
    }

    async fn reserve(&mut self, len: u64) -> io::Result<()> {
        tokio::task::yield_now().await;
        let allocated = self.disk.inner().content(self.file).data.len();
        let target_len = self.end + len as usize;
        self.put(allocated, &vec![0; target_len.saturating_sub(allocated)])
    }

    async fn sync(&mut self) -> io::Result<()> {
        // Yield so that other tasks run during the sync, as they would with a real disk.
        for _ in 0..4 {
            tokio::task::yield_now().await;
        }
        let mut inner = self.disk.inner();
        let cut = inner.step()?;
        inner.syncs += 1;
        let fails = inner.faults.fail_syncs || inner.faults.fail_sync_at == Some(inner.syncs);
        let lies = inner.faults.sync_lies;
        let content = inner.content(self.file);
        if fails {
            let data = &content.data;
            let durable = &content.durable;
            let changed = |at: usize| durable.get(at) != data.get(at);
            if let Some(first) = (0..data.len()).find(|at| changed(*at)) {
                content.lost.push(first..data.len());
            }
            return Err(io::Error::other("the disk failed to sync"));
        }
        if cut {
            return Err(io::Error::other("simulated power failure"));
        }
        if !lies {
            content.sync();
        }
        Ok(())
    }

    async fn truncate(&mut self, len: u64) -> io::Result<()> {
        tokio::task::yield_now().await;
        let mut inner = self.disk.inner();
        let cut = inner.step()?;
        inner.content(self.file).truncate(len as usize);
        self.end = len as usize;
        if cut { Err(io::Error::other("simulated power failure")) } else { Ok(()) }
    }
}
