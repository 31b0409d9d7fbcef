//! The disk of a simulated node: a directory for each volume, and the faults that a test can inject.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use allotment_testutil::polling::eventually;

const NO_LIMIT: usize = usize::MAX;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The volumes of a node.
pub struct Storage {
    pub(super) dir: PathBuf,
    is_full: AtomicBool,
    fails_writes: AtomicBool,
    commands: AtomicUsize,
    throttle: Arc<Throttle>,
}

struct Throttle {
    /// The number of bytes after which a stream waits.
    limit: AtomicUsize,
    is_reached: AtomicBool,
}

impl Storage {
    pub(super) fn new(dir: &Path) -> Self {
        let throttle = Arc::new(Throttle { limit: AtomicUsize::new(NO_LIMIT), is_reached: AtomicBool::new(false) });
        Storage {
            dir: dir.to_owned(),
            is_full: AtomicBool::new(false),
            fails_writes: AtomicBool::new(false),
            commands: AtomicUsize::new(0),
            throttle,
        }
    }

    /// Returns the volume that a claim names in `spec.volumeName`. A new one is empty.
    pub fn volume(&self, name: &str) -> Volume {
        let dir = self.dir.join("volumes").join(name);
        fs::create_dir_all(&dir).expect("the volume's directory");
        Volume { dir }
    }

    /// Sets whether the disk is full. A command then cannot create a file in an empty volume.
    pub fn set_full(&self, is_full: bool) {
        self.is_full.store(is_full, Ordering::SeqCst);
    }

    /// Returns whether this machine has what [`Self::set_failing_writes`] needs: loop devices and `mkfs.ext4`.
    pub fn can_fail_writes() -> bool {
        let has_mkfs = ["/usr/sbin", "/sbin"].iter().any(|dir| Path::new(dir).join("mkfs.ext4").exists());
        has_mkfs && fs::File::open("/dev/loop-control").is_ok()
    }

    /// Sets whether an empty volume is on a real disk that loses what it gets beyond 2 MiB. Only a flush reports that.
    pub fn set_failing_writes(&self, fails_writes: bool) {
        self.fails_writes.store(fails_writes, Ordering::SeqCst);
    }

    /// Makes each stream into or out of a command wait after `bytes`, until the result is dropped.
    ///
    /// Choose more bytes than a checksum or a size takes, such as 64 KiB, and write a file that is much larger.
    #[must_use]
    pub fn stall_after(&self, bytes: usize) -> Stall {
        self.throttle.is_reached.store(false, Ordering::SeqCst);
        self.throttle.limit.store(bytes, Ordering::SeqCst);
        Stall(self.throttle.clone())
    }

    /// Returns how many commands have started in transfer Pods.
    pub fn count_commands(&self) -> usize {
        self.commands.load(Ordering::SeqCst)
    }

    pub(super) fn record_command(&self) {
        self.commands.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::SeqCst)
    }

    pub(super) fn fails_writes(&self) -> bool {
        self.fails_writes.load(Ordering::SeqCst)
    }

    /// Waits until a stream that has carried `bytes` may go on.
    pub(super) async fn wait_while_stalled(&self, bytes: usize) {
        while bytes >= self.throttle.limit.load(Ordering::SeqCst) {
            self.throttle.is_reached.store(true, Ordering::SeqCst);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// A guard that keeps streams waiting.
pub struct Stall(Arc<Throttle>);

impl Stall {
    /// Waits until a stream has stalled, so that its transfer has begun and cannot end.
    pub async fn reached(&self) {
        let is_reached = &self.0.is_reached;
        eventually(async || if is_reached.load(Ordering::SeqCst) { Ok(()) } else { Err("no stream has stalled") })
            .await;
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        self.0.limit.store(NO_LIMIT, Ordering::SeqCst);
    }
}

/// The files of one volume.
#[derive(Clone, Debug)]
pub struct Volume {
    dir: PathBuf,
}

impl Volume {
    pub fn path(&self) -> &Path {
        &self.dir
    }

    /// Writes a file, and creates its parent directories.
    pub fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        let path = self.dir.join(file);
        fs::create_dir_all(path.parent().unwrap_or(&self.dir)).expect("the file's directory");
        fs::write(path, content).expect("the write succeeds");
    }

    /// Returns the text of a file, or `None` if the volume lacks it.
    pub fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.dir.join(file)).ok()
    }

    pub fn is_empty(&self) -> bool {
        fs::read_dir(&self.dir).expect("the volume's directory").next().is_none()
    }
}
