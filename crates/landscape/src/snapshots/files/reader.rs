//! Reads the records of an uploaded file, with one of them in memory at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use allotment_apiserver::service::StreamBody;
use allotment_apiserver::status::ApiError;
use allotment_core::snapshots::file::{self, Manifest, Record, RecordDecoder, RecordError};
use allotment_store::chunks::{Framing, StreamDecoder};
use bytes::{Buf as _, Bytes};
use futures::StreamExt as _;
use tokio::time::timeout;

use super::pace::Pace;
use super::refused;

pub(super) const FRAMING: Framing =
    Framing { magic: file::MAGIC, headers: file::HEADERS, max_chunk_bytes: file::MAX_RECORD_BYTES };

/// The time for which the rest of a refused file is read. The user waits for the error meanwhile.
const DAMAGE_SEARCH_TIMEOUT: Duration = Duration::from_secs(30);

/// The reader of one upload.
pub(super) struct Reader {
    body: StreamBody,
    pace: Pace,
    /// The rest of the body's last frame.
    rest: Bytes,
    chunks: StreamDecoder,
    records: RecordDecoder,
    /// The bytes of the objects and archives so far.
    pub(super) done: Arc<AtomicU64>,
}

impl Reader {
    /// Reads the manifest.
    pub(super) async fn open(body: StreamBody) -> Result<(Self, Manifest), ApiError> {
        let chunks = StreamDecoder::new(FRAMING);
        let mut reader = Reader {
            body,
            pace: Pace::new(),
            rest: Bytes::new(),
            chunks,
            records: RecordDecoder::default(),
            done: Arc::default(),
        };
        match reader.next().await? {
            Record::Manifest(manifest) => Ok((reader, manifest)),
            _ => Err(unexpected()),
        }
    }

    /// Returns the next record, which the manifest must have announced. Only [`Reader::finish`] proves that it is intact.
    pub(super) async fn next(&mut self) -> Result<Record, ApiError> {
        let payload = self.next_payload().await?.ok_or_else(unexpected)?;
        let record = self.records.decode(payload).map_err(flawed)?;
        self.done.store(self.records.done(), Ordering::Relaxed);
        if record == Record::EndOfVolume {
            self.pace.reset();
        }
        Ok(record)
    }

    /// Checks that the file ends here, with the checksum of all its records.
    pub(super) async fn finish(mut self) -> Result<(), ApiError> {
        match self.next_payload().await? {
            None => self.records.finish().map_err(flawed),
            Some(_) => Err(unexpected()),
        }
    }

    /// Reads the rest of a file that was refused, and returns its flaw if it is damaged.
    ///
    /// The checksum comes last, so a changed byte first shows as an invalid object or archive.
    pub(super) async fn find_damage(&mut self) -> Option<ApiError> {
        let read_to_end = async {
            while self.next_payload().await?.is_some() {}
            Ok(())
        };
        timeout(DAMAGE_SEARCH_TIMEOUT, read_to_end).await.ok()?.err()
    }

    async fn next_payload(&mut self) -> Result<Option<Vec<u8>>, ApiError> {
        loop {
            let mut piece = &self.rest[..];
            let payload = self.chunks.next(&mut piece).map_err(flawed)?;
            let consumed = self.rest.len() - piece.len();
            self.rest.advance(consumed);
            if payload.is_some() {
                return Ok(payload);
            }
            let frame = self.pace.wait(self.body.next()).await.map_err(|error| refused(error.to_string()))?;
            match frame {
                Some(Ok(frame)) => {
                    self.pace.record(frame.len());
                    self.rest = frame;
                }
                Some(Err(_)) => return Err(refused("the upload was interrupted; run the command again")),
                None => return self.chunks.finish().map(|()| None).map_err(flawed),
            }
        }
    }
}

/// Returns the error for a record that the manifest does not announce at this place.
pub(super) fn unexpected() -> ApiError {
    flawed(RecordError::Unexpected)
}

fn flawed(flaw: impl std::fmt::Display) -> ApiError {
    refused(format!("{flaw}; {}", file::ADVICE))
}
