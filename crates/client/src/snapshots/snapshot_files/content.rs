//! Reads the content of a snapshot file, which is decrypted here, so that its key never reaches the platform.

use std::io;

use allotment_core::snapshots::file::ADVICE;
use allotment_store::encrypted_file::{DecodeError, Decoder};
use allotment_store::{DecryptError, Keyring};
use allotment_system::exit::{Code, Failure};
use bytes::Bytes;
use tokio::fs::File;
use tokio::io::AsyncReadExt as _;

/// The size of one read of the file.
const PIECE_BYTES: usize = 256 << 10;

/// The content of a plain or encrypted file.
pub(super) struct Content {
    file: File,
    /// `None` after the end of the file.
    decoder: Option<Decoder>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl Content {
    pub(super) fn new(file: File, keyring: Option<Keyring>) -> Self {
        Content { file, decoder: Some(Decoder::new(keyring)) }
    }

    /// Returns the next piece, which is never empty, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        while let Some(mut decoder) = self.decoder.take() {
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            let is_at_end = self.file.read_buf(&mut piece).await? == 0;

            let content = if is_at_end {
                decoder.finish()?
            } else {
                let content = decoder.push(piece)?;
                self.decoder = Some(decoder);
                content
            };
            if !content.is_empty() {
                return Ok(Some(content.into()));
            }
        }
        Ok(None)
    }

    pub(super) fn into_file(self) -> File {
        self.file
    }
}

impl ReadError {
    /// Returns the failure of the import. `title` names the file.
    pub(super) fn into_failure(self, title: &str) -> Failure {
        match self {
            ReadError::Io(error) => Failure::new(Code::Failed, format!("cannot read {title}: {error}")),
            ReadError::Decode(DecodeError::Decrypt(error)) if error != DecryptError::Damaged => {
                Failure::new(Code::Failed, format!("cannot import {title}: {error}"))
            }
            ReadError::Decode(flaw) => Failure::new(Code::Denied, format!("cannot import {title}: {flaw}; {ADVICE}")),
        }
    }
}
