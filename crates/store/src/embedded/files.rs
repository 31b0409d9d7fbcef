//! The file system interface of the embedded backend. [`super::directory`] implements it on disk.
//!
//! Tests use a simulated implementation that loses unsynced data on power failure.

use std::fmt::Debug;
use std::io;

use async_trait::async_trait;

use crate::Keyring;

/// A directory of files, without subdirectories.
#[async_trait]
pub trait Files: Debug + Send + Sync + 'static {
    /// Returns whether calls block the current thread. If so, the store runs them on dedicated threads. Otherwise it
    /// runs them as tasks on the runtime that opened it.
    fn blocks(&self) -> bool;

    /// Returns the path of `name` for use in messages.
    fn path(&self, name: &str) -> String;

    /// Locks the file `lock` until this value is dropped. Returns `false` if another process holds the lock.
    async fn lock(&self) -> io::Result<bool>;

    /// Lists all file names.
    async fn names(&self) -> io::Result<Vec<String>>;

    /// Reads `len` bytes at `offset`. Returns fewer only at the end of the file.
    async fn read(&self, name: &str, offset: u64, len: usize) -> io::Result<Vec<u8>>;

    /// Returns the file's length in bytes.
    async fn len(&self, name: &str) -> io::Result<u64>;

    /// Creates a file, truncating it if it exists.
    async fn create(&self, name: &str) -> io::Result<Box<dyn FileWriter>>;

    /// Opens a file for writing at offset `end`, which must not exceed its length.
    async fn append(&self, name: &str, end: u64) -> io::Result<Box<dyn FileWriter>>;

    /// Renames a file, replacing `to` if it exists.
    async fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    async fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes creations, renames and removals durable.
    async fn sync_folder(&self) -> io::Result<()>;

    /// Returns the size and free space of the file system. Without them, the store needs a restart after a full disk.
    async fn capacity(&self) -> Option<Capacity> {
        None
    }

    /// Returns the keys with which the store encrypts what it writes to this directory, if it is to do so.
    fn keyring(&self) -> Option<&Keyring> {
        None
    }
}

/// The size of a file system, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    pub total: u64,
    /// The space that an unprivileged process can allocate.
    pub free: u64,
}

/// An append-only file. Space after the write position may be preallocated.
#[async_trait]
pub trait FileWriter: Debug + Send {
    /// Appends all of `bytes`. A failed call may write some bytes, but never the last one. The caller relies on this to
    /// prove that a frame is incomplete.
    async fn write(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Writes `bytes` without advancing the write position, so the next write overwrites them.
    async fn mark(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Extends the file with zeros to `len` bytes past the write position. Later writes into this space do not change
    /// the file size, which makes syncing them cheaper.
    async fn reserve(&mut self, len: u64) -> io::Result<()>;

    /// Makes all previous writes durable.
    async fn sync(&mut self) -> io::Result<()>;

    /// Truncates the file to `len` bytes and moves the write position there.
    async fn truncate(&mut self, len: u64) -> io::Result<()>;
}
