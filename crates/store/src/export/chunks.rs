//! The framing of backups and of other files that the platform streams. This module performs no I/O.
//!
//! A file consists of a header line, chunks, an empty chunk, and the SHA-256 of all of these. A chunk is a
//! little-endian length of 4 bytes and a payload.

use aws_lc_rs::digest::{self, SHA256, SHA256_OUTPUT_LEN};

const LENGTH_BYTES: usize = 4;

/// The parameters of one kind of file.
#[derive(Clone, Copy, Debug)]
pub struct Framing {
    /// The start of the header, which is the same in every version.
    pub magic: &'static [u8],
    /// The headers of the known versions. They all have the same length.
    pub headers: &'static [&'static [u8]],
    /// Maximum size of a payload. A greater length is damage.
    pub max_chunk_bytes: usize,
}

/// A flaw in a file's framing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FramingError {
    #[error("the file is of another kind")]
    Foreign,
    #[error("the file has the format of a newer release")]
    Newer,
    #[error("the file is truncated or damaged")]
    Truncated,
    /// A length or the checksum is wrong.
    #[error("the file is damaged")]
    Damaged,
}

/// The meaning of the bytes that a [`ChunkDecoder`] was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decoded {
    /// They are the header or a length.
    Framing,
    /// They are the payload of a chunk.
    Payload,
    /// They are the correct checksum, and nothing follows it.
    End,
}

/// An encoder of one file.
pub struct ChunkEncoder {
    /// Empty once it has been written.
    header: &'static [u8],
    checksum: digest::Context,
}

impl ChunkEncoder {
    /// Starts a file with this header.
    pub fn new(header: &'static [u8]) -> Self {
        ChunkEncoder { header, checksum: digest::Context::new(&SHA256) }
    }

    /// Returns the next piece of the file. The payload is the concatenation of `parts`, and must not be empty.
    pub fn chunk(&mut self, parts: &[&[u8]]) -> Vec<u8> {
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let mut piece = Vec::with_capacity(self.header.len() + LENGTH_BYTES + length);
        piece.extend_from_slice(std::mem::take(&mut self.header));
        piece.extend_from_slice(&(length as u32).to_le_bytes());
        for part in parts {
            piece.extend_from_slice(part);
        }
        self.checksum.update(&piece);
        piece
    }

    /// Returns the last piece of the file.
    pub fn finish(mut self) -> Vec<u8> {
        let mut piece = self.chunk(&[]);
        piece.extend_from_slice(self.checksum.finish().as_ref());
        piece
    }
}

/// A decoder of one file. The caller reads what [`ChunkDecoder::wanted`] asks for, until the end or an error.
pub struct ChunkDecoder {
    framing: Framing,
    next: Part,
    checksum: digest::Context,
}

#[derive(Clone, Copy)]
enum Part {
    Header,
    Length,
    Payload(usize),
    Checksum,
}

impl ChunkDecoder {
    /// Starts to read a file.
    pub fn new(framing: Framing) -> Self {
        ChunkDecoder { framing, next: Part::Header, checksum: digest::Context::new(&SHA256) }
    }

    /// Returns the number of bytes to read next.
    pub fn wanted(&self) -> usize {
        match self.next {
            Part::Header => self.framing.headers.first().map_or(0, |header| header.len()),
            Part::Length => LENGTH_BYTES,
            Part::Payload(length) => length,
            // The extra byte makes the comparison fail if anything follows the checksum.
            Part::Checksum => SHA256_OUTPUT_LEN + 1,
        }
    }

    /// Decodes the wanted bytes, of which there are fewer only at the end of the file.
    ///
    /// # Errors
    /// Fails if the file is not intact. The checksum is at the end, so earlier payloads may have been changed.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<Decoded, FramingError> {
        let mut decoded = Decoded::Framing;
        self.next = match self.next {
            Part::Header => {
                self.check_header(bytes)?;
                Part::Length
            }
            Part::Length => self.after_length(bytes)?,
            Part::Payload(length) if bytes.len() < length => return Err(FramingError::Truncated),
            Part::Payload(_) => {
                decoded = Decoded::Payload;
                Part::Length
            }
            Part::Checksum => return self.verify_checksum(bytes),
        };
        self.checksum.update(bytes);
        Ok(decoded)
    }

    fn check_header(&self, header: &[u8]) -> Result<(), FramingError> {
        let Framing { magic, headers, .. } = self.framing;
        if headers.contains(&header) {
            Ok(())
        } else if headers.iter().any(|known| known.starts_with(header)) {
            Err(FramingError::Truncated)
        } else if header.starts_with(magic) {
            Err(FramingError::Newer)
        } else {
            Err(FramingError::Foreign)
        }
    }

    fn after_length(&self, bytes: &[u8]) -> Result<Part, FramingError> {
        let prefix: [u8; LENGTH_BYTES] = bytes.try_into().map_err(|_| FramingError::Truncated)?;
        match u32::from_le_bytes(prefix) as usize {
            0 => Ok(Part::Checksum),
            length if length > self.framing.max_chunk_bytes => Err(FramingError::Damaged),
            length => Ok(Part::Payload(length)),
        }
    }

    fn verify_checksum(&self, stored: &[u8]) -> Result<Decoded, FramingError> {
        if stored.len() < SHA256_OUTPUT_LEN {
            return Err(FramingError::Truncated);
        }
        if stored != self.checksum.clone().finish().as_ref() {
            return Err(FramingError::Damaged);
        }
        Ok(Decoded::End)
    }
}

/// A decoder of a file that arrives in pieces of any size. It holds at most one chunk.
pub struct StreamDecoder {
    decoder: ChunkDecoder,
    /// The start of the bytes that the decoder wants.
    buffer: Vec<u8>,
}

impl StreamDecoder {
    /// Starts to read a file.
    pub fn new(framing: Framing) -> Self {
        StreamDecoder { decoder: ChunkDecoder::new(framing), buffer: Vec::new() }
    }

    /// Consumes `piece` up to the end of the next payload, and returns that. Returns `None` once `piece` is empty.
    ///
    /// # Errors
    /// See [`ChunkDecoder::decode`].
    pub fn next(&mut self, piece: &mut &[u8]) -> Result<Option<Vec<u8>>, FramingError> {
        loop {
            let missing = self.decoder.wanted() - self.buffer.len();
            let (taken, rest) = piece.split_at(missing.min(piece.len()));
            self.buffer.reserve_exact(missing);
            self.buffer.extend_from_slice(taken);
            *piece = rest;
            if taken.len() < missing {
                return Ok(None);
            }
            let bytes = std::mem::take(&mut self.buffer);
            if self.decoder.decode(&bytes)? == Decoded::Payload {
                return Ok(Some(bytes));
            }
        }
    }

    /// Verifies the checksum, after the last piece.
    ///
    /// # Errors
    /// Fails if the file is not intact.
    pub fn finish(&mut self) -> Result<(), FramingError> {
        match self.decoder.decode(&self.buffer)? {
            Decoded::End => Ok(()),
            Decoded::Framing | Decoded::Payload => Err(FramingError::Truncated),
        }
    }
}
