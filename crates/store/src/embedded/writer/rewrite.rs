//! Replaces all files of a store before the writer starts, to encrypt them with the current key or to advance the
//! revision.
//!
//! The steps are those of a regular snapshot, so a crash leaves either the old files or the new ones in effect. The next
//! start then repeats the rewrite, or removes the old files.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::{Opened, create_segment, write_snapshot};
use crate::embedded::repair::QUARANTINE_PREFIX;
use crate::embedded::snapshot::StoreSnapshot;
use crate::embedded::{Files, OpenError, Options, SNAPSHOT_TMP, frame, log_name};
use crate::state::State;

/// Advances the store in `files` to `revision` if it is behind. Initializes the directory if it is new.
pub(in crate::embedded) async fn advance(
    files: Arc<dyn Files>,
    options: Options,
    revision: u64,
) -> Result<(), OpenError> {
    let (mut opened, mut state, _) = super::open(files, options).await?;
    if state.revision >= revision {
        return Ok(());
    }
    state.bump_revision(revision);
    let rewritten = opened.rewrite(&state).await;
    rewritten.map_err(|source| OpenError::Io { action: "write to", path: opened.files.path(""), source })
}

impl Opened {
    /// Encrypts all data with the current key.
    pub(super) async fn encrypt(&mut self, state: &State) -> Result<(), OpenError> {
        let rewritten = self.rewrite(state).await;
        rewritten.map_err(|source| OpenError::Io { action: "encrypt", path: self.files.path(""), source })?;
        let names = self.files.names().await.unwrap_or_default();
        for name in names.iter().filter(|name| name.starts_with(QUARANTINE_PREFIX)) {
            let file = self.files.path(name);
            tracing::warn!(file, "this copy of damaged data is not encrypted with the current key; delete it");
        }
        Ok(())
    }

    /// Replaces the log and the snapshot with a snapshot of `state` and an empty segment.
    async fn rewrite(&mut self, state: &State) -> io::Result<()> {
        let snapshot = StoreSnapshot::capture(state);
        let name = log_name(snapshot.revision + 1);
        if name != self.name {
            // Recovery accepts a torn seal only in the last segment.
            self.log.truncate(self.len).await?;
            self.log.sync().await?;
            self.log = create_segment(&*self.files, snapshot.revision + 1).await?;
            (self.name, self.len) = (name, frame::HEADER_LEN as u64);
        }
        let written = write_snapshot(&*self.files, &snapshot, &AtomicBool::new(false)).await;
        if written.is_err() {
            // A partial snapshot would keep the disk full. If this fails too, the next start removes it.
            let _ = self.files.remove(SNAPSHOT_TMP).await;
        }
        self.snapshot_len = written?.unwrap_or_default();
        self.files.sync_folder().await
    }
}
