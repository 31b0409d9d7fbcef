//! The audit log's file and its rotation. Rotated files are named as kube-apiserver names them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::env::Clock;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use tracing::warn;

/// The UTC time in the name of a rotated file.
const TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%S%.3f";

/// The limits of an [`AuditFile`]. Zero disables a limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rotation {
    /// The size at which the file is rotated.
    pub max_bytes: u64,
    /// The number of rotated files to keep.
    pub max_backups: usize,
    /// The time for which rotated files are kept. It is checked at startup and at each rotation.
    pub max_age: Duration,
}

/// A file that only its owner can read, and that is renamed to `NAME-TIME.EXTENSION` when it is full.
///
/// Each write is appended entirely or not at all, so a full disk leaves no partial line.
#[derive(Debug)]
pub struct AuditFile {
    path: PathBuf,
    rotation: Rotation,
    clock: Arc<dyn Clock>,
}

impl AuditFile {
    /// Creates the file and its directory if necessary, and deletes outdated rotated files.
    ///
    /// # Errors
    /// Fails if the file is not writable.
    pub fn open(path: &Path, rotation: Rotation, clock: Arc<dyn Clock>) -> io::Result<Self> {
        let file = AuditFile { path: std::path::absolute(path)?, rotation, clock };
        fs::create_dir_all(file.dir())?;
        file.append()?;
        file.prune();
        Ok(file)
    }

    /// Opens the file for one batch, so that another program may move or delete it at any time.
    fn append(&self) -> io::Result<File> {
        OpenOptions::new().create(true).append(true).mode(0o600).open(&self.path)
    }

    fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    /// Returns the parts of a rotated file's name before and after the time.
    fn affixes(&self) -> (String, String) {
        let stem = self.path.file_stem().unwrap_or_default().to_string_lossy();
        let extension = self.path.extension().map(|extension| format!(".{}", extension.to_string_lossy()));
        (format!("{stem}-"), extension.unwrap_or_default())
    }

    /// Returns the rotated files, newest first.
    fn backups(&self) -> io::Result<Vec<(Timestamp, PathBuf)>> {
        let (prefix, suffix) = self.affixes();
        let time = |path: &Path| {
            let text = path.file_name()?.to_str()?.strip_prefix(&prefix)?.strip_suffix(&suffix)?;
            TimeZone::UTC.to_timestamp(DateTime::strptime(TIME_FORMAT, text).ok()?).ok()
        };
        let paths = fs::read_dir(self.dir())?.flatten().map(|entry| entry.path());
        let mut backups: Vec<_> = paths.filter_map(|path| Some((time(&path)?, path))).collect();
        backups.sort_by(|a, b| b.cmp(a));
        Ok(backups)
    }

    fn rotate(&self) -> io::Result<()> {
        // The name must sort last and be unused, even if the clock has gone back.
        let step = SignedDuration::from_millis(1);
        let earliest = self.backups()?.first().and_then(|(newest, _)| newest.checked_add(step).ok());
        let time = self.clock.now().max(earliest.unwrap_or(Timestamp::MIN));
        let (prefix, suffix) = self.affixes();
        fs::rename(&self.path, self.dir().join(format!("{prefix}{}{suffix}", time.strftime(TIME_FORMAT))))?;
        self.prune();
        Ok(())
    }

    fn prune(&self) {
        let Rotation { max_backups, max_age, .. } = self.rotation;
        let now = self.clock.now();
        for (index, (time, path)) in self.backups().unwrap_or_default().into_iter().enumerate() {
            let age = Duration::try_from(now.duration_since(time)).unwrap_or_default();
            // A limit of zero is no limit.
            let is_surplus = max_backups > 0 && index >= max_backups;
            let is_too_old = !max_age.is_zero() && age > max_age;
            if (is_surplus || is_too_old)
                && let Err(error) = fs::remove_file(&path)
            {
                warn!(path = %path.display(), %error, "failed to delete a rotated audit log");
            }
        }
    }
}

impl Write for AuditFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let mut file = self.append()?;
        let mut length = file.metadata()?.len();
        let max_bytes = self.rotation.max_bytes;
        if max_bytes > 0 && length > 0 && length + lines.len() as u64 > max_bytes {
            self.rotate()?;
            (file, length) = (self.append()?, 0);
        }
        if let Err(error) = file.write_all(lines) {
            // The first error is the one to report.
            let _ = file.set_len(length);
            return Err(error);
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
