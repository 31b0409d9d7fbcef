//! Tracks free disk space, and reclaims the space of deleted objects when it runs low.
//!
//! The log only grows, even for a deletion. Only a snapshot frees space, and it needs room for a copy of all live
//! objects. The store therefore reports low space while that copy and a margin still fit. If another program fills the
//! disk, the log's preallocated space remains for small writes.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use tokio::time::Instant;

use super::Writer;
use crate::DiskSpace;
use crate::embedded::snapshot::StoreSnapshot;
use crate::embedded::{SNAPSHOT_TMP, frame, log_revision, snapshot_revision};
use crate::shared::Shared;

/// The writer measures the file system after this time or this many bytes, whichever comes first.
pub(super) const MEASURE_INTERVAL: Duration = Duration::from_millis(500);
const MEASURE_AFTER_BYTES: u64 = 256 << 10;

/// The range of the margin. The minimum holds the largest object twice, in the log and in a snapshot.
const MIN_MARGIN_BYTES: u64 = 4 << 20;
const MAX_MARGIN_BYTES: u64 = 64 << 20;

/// The least gain that justifies an early snapshot, and the space that such a snapshot must leave for the log.
const MIN_RECLAIM_BYTES: u64 = 128 << 10;

/// The latest measurement, shared with readers. It is empty if the file system does not report its capacity.
#[derive(Debug, Default)]
pub(in crate::embedded) struct SpaceGauge(Mutex<Option<Measurement>>);

#[derive(Clone, Copy, Debug)]
struct Measurement {
    at: Instant,
    available: u64,
    margin: u64,
    written_since: u64,
}

impl SpaceGauge {
    pub(in crate::embedded) fn get(&self, shared: &Shared) -> Option<DiskSpace> {
        let Measurement { available, margin, written_since, .. } = (*self.lock())?;
        let reserved = margin + shared.read().live_bytes();
        Some(DiskSpace { available: available.saturating_sub(written_since), reserved })
    }

    pub(super) fn is_known(&self) -> bool {
        self.lock().is_some()
    }

    pub(super) fn is_stale(&self) -> bool {
        self.lock()
            .is_some_and(|last| last.written_since >= MEASURE_AFTER_BYTES || last.at.elapsed() >= MEASURE_INTERVAL)
    }

    pub(super) fn record_write(&self, bytes: u64) {
        if let Some(last) = &mut *self.lock() {
            last.written_since += bytes;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Measurement>> {
        self.0.lock().ignore_poison()
    }
}

impl Writer {
    /// Updates the gauge from the file system.
    pub(in crate::embedded) async fn measure_space(&mut self) {
        let Some(capacity) = self.files.capacity().await else { return };
        let preallocated = self.files.len(&self.name).await.unwrap_or(0).saturating_sub(self.len);
        // A running snapshot uses the space that is reserved for it.
        let snapshot = self.files.len(SNAPSHOT_TMP).await.unwrap_or(0);
        *self.space.lock() = Some(Measurement {
            at: Instant::now(),
            available: capacity.free + preallocated + snapshot,
            margin: (capacity.total / 16).clamp(MIN_MARGIN_BYTES, MAX_MARGIN_BYTES).min(capacity.total / 2),
            written_since: 0,
        });
    }

    /// Measures the disk, and starts a snapshot if space is low and a snapshot would free some.
    pub(super) async fn manage_space(&mut self) {
        let is_idle = self.poll_snapshot();
        self.measure_space().await;
        let Some(space) = self.space.get(&self.shared) else { return };
        let DiskSpace { available, reserved } = space;
        match (std::mem::replace(&mut self.low_space, space.is_low()), space.is_low()) {
            (false, true) => tracing::warn!(available, reserved, "the disk is full; new data is rejected"),
            (true, false) => tracing::warn!(available, "the disk has space again; writes have resumed"),
            _ => {}
        }
        if !is_idle {
            return;
        }
        let live = self.shared.read().live_bytes();
        // An empty segment cannot be rotated. This also keeps an idle store from repeating a failed snapshot.
        if space.is_low()
            && self.len > frame::HEADER_LEN as u64
            && available >= live + MIN_RECLAIM_BYTES
            && self.written_bytes().await >= live + MIN_RECLAIM_BYTES.max(live / 16)
        {
            let snapshot = StoreSnapshot::capture(&self.shared.read()).without_history();
            self.start_snapshot(snapshot).await;
        } else if self.reserved == self.len {
            self.reserve(self.len).await;
        }
    }

    /// Captures a regular snapshot. Omits the history if the disk may have no room for it.
    pub(super) fn capture_snapshot(&self) -> StoreSnapshot {
        let snapshot = StoreSnapshot::capture(&self.shared.read());
        let history = self.options.history.bytes as u64;
        match self.space.get(&self.shared) {
            Some(space) if space.available < space.reserved.saturating_add(history) => snapshot.without_history(),
            _ => snapshot,
        }
    }

    /// Returns the size of the files that a new snapshot would replace.
    async fn written_bytes(&mut self) -> u64 {
        let mut bytes = self.len;
        for name in self.files.names().await.unwrap_or_default() {
            if name != self.name && log_revision(&name).or(snapshot_revision(&name)).is_some() {
                bytes += self.files.len(&name).await.unwrap_or(0);
            }
        }
        bytes
    }
}
