//! Decodes a zstd stream of any number of frames. A `zstd:chunked` layer has one per file, and skippable ones.

use std::error::Error;
use std::io::{self, BufRead, Read};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// The most history that a frame can make the decoder keep. The `zstd` program has the same default.
const MAX_WINDOW_BYTES: u64 = 128 << 20;

pub(super) struct ZstdDecoder<R> {
    source: R,
    frame: FrameDecoder,
}

impl<R: BufRead> ZstdDecoder<R> {
    pub(super) fn new(source: R) -> Self {
        let mut frame = FrameDecoder::new();
        frame.set_max_window_size(MAX_WINDOW_BYTES);
        ZstdDecoder { source, frame }
    }

    /// Decodes until there is output or the stream ends.
    fn fill(&mut self) -> Result<(), Box<dyn Error>> {
        while self.frame.can_collect() == 0 {
            if !self.frame.is_finished() {
                self.frame.decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1))?;
                continue;
            }
            if self.frame.get_checksum_from_data().is_some_and(|sum| Some(sum) != self.frame.get_calculated_checksum())
            {
                return Err("the checksum does not match".into());
            }
            if self.source.fill_buf()?.is_empty() {
                break;
            }
            match self.frame.reset(&mut self.source) {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame { length, .. })) => {
                    io::copy(&mut self.source.by_ref().take(length.into()), &mut io::sink())?;
                }
                result => result?,
            }
        }
        Ok(())
    }
}

impl<R: BufRead> Read for ZstdDecoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill()
            .map_err(|cause| io::Error::new(io::ErrorKind::InvalidData, format!("invalid zstd data: {cause}")))?;
        self.frame.read(buffer)
    }
}
