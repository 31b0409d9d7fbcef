//! The encryption of a streamed file with the keys of its owner (docs/adr/backups-and-snapshots.md#exported-files).
//!
//! An encrypted file has the [framing](super::chunks) of a backup, with a [`Keyring`] envelope in each chunk. An envelope
//! is bound to the tag of the previous one, and says whether it is the last. Chunks can thus not be reordered, dropped
//! or taken from another file.

use std::io::{self, BufRead as _, Cursor, Read, Write};

use aws_lc_rs::aead::MAX_TAG_LEN;

use super::chunks::{ChunkEncoder, Framing, FramingError, StreamDecoder};
use crate::{DecryptError, Keyring};

const HEADER: &[u8] = b"allotment-encrypted 1\n";
const MAGIC: &[u8] = b"allotment-encrypted ";
const FRAMING: Framing = Framing { magic: MAGIC, headers: &[HEADER], max_chunk_bytes: 2 * PART_BYTES };

/// The size of the content in one chunk, which limits the memory for a file.
const PART_BYTES: usize = 256 << 10;
/// The first byte in an envelope that another follows.
const MORE: u8 = 0;
/// The first byte in the last envelope.
const LAST: u8 = 1;

/// The reason why an encrypted file cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error(transparent)]
    Framing(#[from] FramingError),
    #[error(transparent)]
    Decrypt(#[from] DecryptError),
}

/// An encoder of one encrypted file.
pub struct Encryptor {
    keyring: Keyring,
    chunks: ChunkEncoder,
    context: Vec<u8>,
    /// The content of the next chunk.
    part: Vec<u8>,
}

impl Encryptor {
    /// Starts a file that the keyring's current key encrypts.
    pub fn new(keyring: Keyring) -> Self {
        Encryptor { keyring, chunks: ChunkEncoder::new(HEADER), context: HEADER.to_vec(), part: Vec::new() }
    }

    /// Adds content, and returns the next piece of the file, which is empty until a chunk is full.
    pub fn push(&mut self, mut content: &[u8]) -> Vec<u8> {
        let mut piece = Vec::new();
        while !content.is_empty() {
            let room = PART_BYTES - self.part.len();
            let (taken, rest) = content.split_at(room.min(content.len()));
            self.part.extend_from_slice(taken);
            content = rest;

            if self.part.len() == PART_BYTES {
                piece.append(&mut self.take_chunk(MORE));
            }
        }
        piece
    }

    /// Returns the last piece of the file.
    pub fn finish(mut self) -> Vec<u8> {
        let last = self.take_chunk(LAST);
        [last, self.chunks.finish()].concat()
    }

    fn take_chunk(&mut self, position: u8) -> Vec<u8> {
        let plaintext = [&[position], self.part.as_slice()].concat();
        self.part.clear();

        let envelope = self.keyring.seal(&self.context, &plaintext);
        self.context = context_after(&envelope);
        self.chunks.chunk(&[&envelope])
    }
}

/// A decoder that decrypts an encrypted file, and passes any other through.
pub struct Decoder {
    keyring: Option<Keyring>,
    state: State,
}

enum State {
    /// The bytes so far, which are too few to tell the kind of the file.
    Start(Vec<u8>),
    Plain,
    Encrypted(Box<Envelopes>),
}

/// The position in an encrypted file.
struct Envelopes {
    chunks: StreamDecoder,
    context: Vec<u8>,
    has_ended: bool,
}

impl Decoder {
    /// Starts to read a file.
    pub fn new(keyring: Option<Keyring>) -> Self {
        Decoder { keyring, state: State::Start(Vec::new()) }
    }

    /// Consumes the next piece of the file, and returns the content that it completes.
    ///
    /// # Errors
    /// Fails if the file is damaged, or its key is missing.
    pub fn push(&mut self, piece: Vec<u8>) -> Result<Vec<u8>, DecodeError> {
        let start = match &mut self.state {
            State::Plain => return Ok(piece),
            State::Encrypted(envelopes) => return envelopes.open(self.keyring.as_ref(), &piece),
            State::Start(start) => start,
        };

        start.extend_from_slice(&piece);
        if start.len() < MAGIC.len() {
            return Ok(Vec::new());
        }

        let start = std::mem::take(start);
        self.state = if start.starts_with(MAGIC) { State::Encrypted(Box::new(Envelopes::new())) } else { State::Plain };
        self.push(start)
    }

    /// Returns the rest of the content, after the last piece.
    ///
    /// # Errors
    /// Fails if an encrypted file is incomplete.
    pub fn finish(self) -> Result<Vec<u8>, DecodeError> {
        match self.state {
            State::Start(start) => Ok(start),
            State::Plain => Ok(Vec::new()),
            State::Encrypted(mut envelopes) => {
                envelopes.chunks.finish()?;
                if envelopes.has_ended { Ok(Vec::new()) } else { Err(FramingError::Truncated.into()) }
            }
        }
    }
}

impl Envelopes {
    fn new() -> Self {
        Envelopes { chunks: StreamDecoder::new(FRAMING), context: HEADER.to_vec(), has_ended: false }
    }

    fn open(&mut self, keyring: Option<&Keyring>, mut piece: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let mut content = Vec::new();
        while let Some(envelope) = self.chunks.next(&mut piece)? {
            let plaintext = Keyring::open_with(keyring, &self.context, &envelope)?;
            self.context = context_after(&envelope);

            let (&position, part) = plaintext.split_first().ok_or(FramingError::Damaged)?;
            self.has_ended = position == LAST;
            content.extend_from_slice(part);
        }
        Ok(content)
    }
}

/// Returns the context of the next envelope. The tag depends on a random nonce, so no other file has it.
fn context_after(envelope: &[u8]) -> Vec<u8> {
    let tag = &envelope[envelope.len().saturating_sub(MAX_TAG_LEN)..];
    [HEADER, tag].concat()
}

/// A writer of a file, which is encrypted if there is a keyring.
pub struct Writer<W> {
    file: W,
    encryptor: Option<Encryptor>,
}

impl<W: Write> Writer<W> {
    /// Starts the file. It is incomplete until [`Writer::finish`].
    pub fn new(file: W, keyring: Option<Keyring>) -> Self {
        Writer { file, encryptor: keyring.map(Encryptor::new) }
    }

    /// Ends the file, and returns it.
    ///
    /// # Errors
    /// Fails if the write does.
    pub fn finish(mut self) -> io::Result<W> {
        if let Some(encryptor) = self.encryptor {
            self.file.write_all(&encryptor.finish())?;
        }
        Ok(self.file)
    }
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, content: &[u8]) -> io::Result<usize> {
        let Some(encryptor) = &mut self.encryptor else { return self.file.write(content) };
        self.file.write_all(&encryptor.push(content))?;
        Ok(content.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A reader of the content of a plain or encrypted file. A [`DecodeError`] becomes an I/O error.
pub struct Reader<R> {
    file: R,
    /// `None` after the end of the file.
    decoder: Option<Decoder>,
    content: Cursor<Vec<u8>>,
}

impl<R: Read> Reader<R> {
    /// Starts to read the file.
    pub fn new(file: R, keyring: Option<Keyring>) -> Self {
        Reader { file, decoder: Some(Decoder::new(keyring)), content: Cursor::default() }
    }

    /// Returns the content that the next piece of the file completes.
    fn decode_next(&mut self) -> io::Result<Vec<u8>> {
        let mut piece = Vec::with_capacity(PART_BYTES);
        self.file.by_ref().take(PART_BYTES as u64).read_to_end(&mut piece)?;

        let decoded = if piece.is_empty() {
            self.decoder.take().map(Decoder::finish)
        } else {
            self.decoder.as_mut().map(|decoder| decoder.push(piece))
        };
        Ok(decoded.transpose().map_err(io::Error::other)?.unwrap_or_default())
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.content.fill_buf()?.is_empty() && self.decoder.is_some() {
            self.content = Cursor::new(self.decode_next()?);
        }
        self.content.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key of the recording.
    const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

    fn keyring() -> Keyring {
        Keyring::parse(KEY).unwrap()
    }

    fn encrypt(content: &[u8]) -> Vec<u8> {
        let mut writer = Writer::new(Vec::new(), Some(keyring()));
        writer.write_all(content).unwrap();
        writer.finish().unwrap()
    }

    fn decode(file: &[u8], keyring: Option<Keyring>, piece_bytes: usize) -> Result<Vec<u8>, DecodeError> {
        let mut decoder = Decoder::new(keyring);
        let mut content = Vec::new();
        for piece in file.chunks(piece_bytes) {
            content.extend(decoder.push(piece.to_vec())?);
        }
        content.extend(decoder.finish()?);
        Ok(content)
    }

    fn envelopes(mut file: &[u8]) -> Vec<Vec<u8>> {
        let mut decoder = StreamDecoder::new(FRAMING);
        std::iter::from_fn(|| decoder.next(&mut file).unwrap()).collect()
    }

    #[test]
    fn reads_plain_and_encrypted_files_of_any_size() {
        for length in [0, 1, MAGIC.len(), PART_BYTES - 1, PART_BYTES, 2 * PART_BYTES + 1] {
            let content: Vec<u8> = (0..=250).cycle().take(length).collect();
            for file in [content.clone(), encrypt(&content)] {
                assert!(decode(&file, Some(keyring()), 7).unwrap() == content, "{length}");

                let mut read = Vec::new();
                Reader::new(file.as_slice(), Some(keyring())).read_to_end(&mut read).unwrap();
                assert!(read == content, "{length}");
            }
        }
    }

    #[test]
    fn reads_the_recording_of_format_1() {
        let file = include_bytes!("../tests/data/encrypted-file-1");
        assert_eq!(decode(file, Some(keyring()), 64).unwrap(), b"first part, last part");
    }

    #[test]
    fn names_the_missing_key() {
        let id = keyring().current();
        let other = Keyring::parse(&Keyring::generate_line()).unwrap();
        let file = encrypt(b"hunter2");

        assert_eq!(decode(&file, None, 64), Err(DecryptError::NoKeyring { id }.into()));
        assert_eq!(decode(&file, Some(other), 64), Err(DecryptError::UnknownKey { id }.into()));
    }

    #[test]
    fn rejects_changed_and_truncated_files() {
        let file = encrypt(b"hunter2");
        for at in MAGIC.len()..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert!(decode(&changed, Some(keyring()), 64).is_err(), "{at}");
            assert!(decode(&file[..at], Some(keyring()), 64).is_err(), "{at}");
        }
    }

    #[test]
    fn rejects_rearranged_chunks_with_a_correct_checksum() {
        let content = vec![7; 2 * PART_BYTES + 1];
        let own = envelopes(&encrypt(&content));
        let other = envelopes(&encrypt(&content));
        let is_accepted = |envelopes: &[&Vec<u8>]| {
            let mut encoder = ChunkEncoder::new(HEADER);
            let mut file: Vec<u8> = envelopes.iter().flat_map(|it| encoder.chunk(&[it.as_slice()])).collect();
            file.extend(encoder.finish());
            decode(&file, Some(keyring()), PART_BYTES).is_ok()
        };

        assert!(is_accepted(&[&own[0], &own[1], &own[2]]));
        assert!(!is_accepted(&[&own[0], &own[1]]));
        assert!(!is_accepted(&[&own[0], &own[2]]));
        assert!(!is_accepted(&[&own[1], &own[0], &own[2]]));
        assert!(!is_accepted(&[&own[0], &other[1], &other[2]]));
        assert!(!is_accepted(&[&own[0], &own[1], &own[2], &own[2]]));
    }
}
