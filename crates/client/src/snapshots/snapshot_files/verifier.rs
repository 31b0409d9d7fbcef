//! Checks the framing, the records and the checksum of a file while it streams by.

use allotment_core::snapshots::file::{self, Manifest, Record, RecordDecoder, RecordError};
use allotment_store::chunks::{Framing, FramingError, StreamDecoder};

const FRAMING: Framing =
    Framing { magic: file::MAGIC, headers: file::HEADERS, max_chunk_bytes: file::MAX_RECORD_BYTES };

/// A flaw of a file.
#[derive(Debug, thiserror::Error)]
pub(super) enum Flaw {
    #[error(transparent)]
    Framing(#[from] FramingError),
    #[error(transparent)]
    Record(#[from] RecordError),
}

/// The verifier of one file.
pub(super) struct Verifier {
    chunks: StreamDecoder,
    records: RecordDecoder,
    manifest: Option<Manifest>,
}

impl Verifier {
    pub(super) fn new() -> Self {
        Verifier { chunks: StreamDecoder::new(FRAMING), records: RecordDecoder::default(), manifest: None }
    }

    /// Checks the next piece.
    pub(super) fn push(&mut self, mut piece: &[u8]) -> Result<(), Flaw> {
        while let Some(payload) = self.chunks.next(&mut piece)? {
            if let Record::Manifest(manifest) = self.records.decode(payload)? {
                self.manifest = Some(manifest);
            }
        }
        Ok(())
    }

    /// Returns the manifest, once it has passed.
    pub(super) fn manifest(&self) -> Option<&Manifest> {
        self.manifest.as_ref()
    }

    /// Returns the bytes of the objects and archives so far.
    pub(super) fn done(&self) -> u64 {
        self.records.done()
    }

    /// Checks that the file is complete and unchanged, and returns its manifest.
    pub(super) fn finish(mut self) -> Result<Manifest, Flaw> {
        self.chunks.finish()?;
        self.records.finish()?;
        Ok(self.manifest.ok_or(RecordError::Unexpected)?)
    }
}
