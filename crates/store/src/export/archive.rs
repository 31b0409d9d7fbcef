//! The backup file: a store's content as a sequence of bytes.
//!
//! The payload of each [chunk](super::chunks) holds records. In an encrypted file, each payload is a [`Keyring`]
//! envelope that is bound to its position. The checksum covers the ciphertext, so verifying a file needs no key.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read};
use std::sync::Arc;

use bytes::Bytes;

use super::chunks::{ChunkDecoder, ChunkEncoder, Decoded, Framing, FramingError};
use super::{Collections, Export, Record};
use crate::history::SharedTemplate;
use crate::key::is_base;
use crate::objects::name_of;
use crate::record::{Input, TEMPLATE, put_bytes, put_entry, put_number, put_template};
use crate::{DecryptError, Entry, Keyring, Resource, Revision, Tenant};

/// The header of the format that this release writes. Earlier releases refuse it.
const HEADER: &[u8] = b"allotment-backup 3\n";
/// The header of the first format. The encrypted chunks of every format are bound to it.
const FIRST_HEADER: &[u8] = b"allotment-backup 1\n";
const FRAMING: Framing = Framing {
    magic: b"allotment-backup ",
    headers: &[FIRST_HEADER, b"allotment-backup 2\n", HEADER],
    max_chunk_bytes: MAX_CHUNK_BYTES,
};

/// Target payload size of a chunk, which limits the memory for writing a file.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum payload size of a chunk. It is far above the largest object, so a greater length is damage.
const MAX_CHUNK_BYTES: usize = 32 << 20;

/// Record: a tenant and the ID of its template, which may be empty. Precedes the tenant's objects.
const TENANT: u8 = 32;
/// Record: an object.
const OBJECT: u8 = 33;
/// Record: an object of the template that the tenant lacks.
const DELETED: u8 = 34;
/// The last record: the revision and the number of objects.
const END: u8 = 35;

/// An error reading a backup file.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The file does not start like a backup.
    #[error("the file was not written by `allot backup`")]
    Foreign,
    /// The file has an unknown version.
    #[error("the file has a newer format; use a newer release")]
    Newer,
    /// The file ends early.
    #[error("the file is truncated or damaged; use another backup")]
    Truncated,
    /// The checksum does not match, or the content is invalid.
    #[error("the file is damaged; use another backup")]
    Damaged,
    /// The file is intact, but cannot be decrypted.
    #[error(transparent)]
    Decrypt(#[from] DecryptError),
    /// Reading failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

fn archive_error(error: FramingError) -> ArchiveError {
    match error {
        FramingError::Foreign => ArchiveError::Foreign,
        FramingError::Newer => ArchiveError::Newer,
        FramingError::Truncated => ArchiveError::Truncated,
        FramingError::Damaged => ArchiveError::Damaged,
    }
}

/// Verifies the checksum of a backup file, and returns whether the file is encrypted.
///
/// # Errors
/// Fails if the file is incomplete or damaged.
pub fn verify_archive(file: impl Read) -> Result<bool, ArchiveError> {
    let mut chunks = Chunks::new(file);
    let mut is_encrypted = false;
    while let Some(payload) = chunks.next()? {
        is_encrypted |= Keyring::is_sealed(&payload);
    }
    Ok(is_encrypted)
}

impl Export {
    /// Reads a backup file.
    ///
    /// # Errors
    /// Fails if the file is incomplete or damaged, or its key is missing.
    pub fn from_archive(file: impl Read, keyring: Option<&Keyring>) -> Result<Self, ArchiveError> {
        let mut export =
            Export { revision: Revision(0), templates: Vec::new(), tenants: BTreeMap::new(), bases: BTreeMap::new() };
        for record in ArchiveReader::new(file, keyring.cloned()) {
            match record? {
                Record::Template(template) => export.templates.push(template),
                Record::Tenant(tenant, template) => {
                    if let Some(base) = template.as_ref().filter(|template| is_base(&template.id)) {
                        export.bases.insert(tenant.clone(), base.clone());
                    }
                    let inherited = template.map(|template| template.collections.clone()).unwrap_or_default();
                    export.tenants.insert(tenant, inherited);
                }
                Record::Object(tenant, entry) => {
                    let collections = export.tenants.entry(tenant).or_default();
                    collections.entry(entry.resource.clone()).or_default().put(entry);
                }
                Record::Deleted(tenant, entry) => {
                    let collections = export.tenants.entry(tenant).or_default();
                    collections.entry(entry.resource.clone()).or_default().remove(name_of(&entry));
                }
                Record::Revision(revision) => export.revision = revision,
                Record::Inherited(..) => {}
            }
        }
        Ok(export)
    }
}

fn encryption_context(index: u64) -> Vec<u8> {
    [FIRST_HEADER, index.to_le_bytes().as_slice()].concat()
}

/// An encoder of a backup file.
pub(super) struct ArchiveWriter {
    encoder: ChunkEncoder,
    keyring: Option<Keyring>,
    /// The index and the payload of the next chunk.
    index: u64,
    payload: Vec<u8>,
    revision: Revision,
    objects: u64,
}

impl ArchiveWriter {
    pub(super) fn new(keyring: Option<Keyring>) -> Self {
        ArchiveWriter {
            encoder: ChunkEncoder::new(HEADER),
            keyring,
            index: 0,
            payload: Vec::new(),
            revision: Revision(0),
            objects: 0,
        }
    }

    /// Adds a record, and returns the next piece of the file if a chunk is full.
    pub(super) fn push(&mut self, record: &Record) -> Option<Bytes> {
        let out = &mut self.payload;
        match record {
            Record::Template(template) => put_template(out, template),
            Record::Tenant(tenant, template) => {
                out.push(TENANT);
                put_bytes(out, tenant.as_str().as_bytes());
                put_bytes(out, template.as_ref().map_or("", |template| &template.id).as_bytes());
            }
            Record::Object(_, entry) => {
                self.objects += 1;
                out.push(OBJECT);
                put_bytes(out, entry.resource.as_str().as_bytes());
                put_number(out, entry.revision.0);
                put_entry(out, entry);
            }
            Record::Inherited(..) => self.objects += 1,
            Record::Deleted(_, entry) => {
                out.push(DELETED);
                for text in [entry.resource.as_str(), &*entry.namespace, &*entry.name] {
                    put_bytes(out, text.as_bytes());
                }
            }
            Record::Revision(revision) => self.revision = *revision,
        }
        (self.payload.len() >= CHUNK_BYTES).then(|| self.take_chunk().into())
    }

    /// Returns the last piece of the file.
    pub(super) fn finish(mut self) -> Bytes {
        self.payload.push(END);
        put_number(&mut self.payload, self.revision.0);
        put_number(&mut self.payload, self.objects);
        let last = self.take_chunk();
        [last, self.encoder.finish()].concat().into()
    }

    fn take_chunk(&mut self) -> Vec<u8> {
        let mut payload = std::mem::take(&mut self.payload);
        if let Some(keyring) = &self.keyring {
            payload = keyring.seal(&encryption_context(self.index), &payload);
        }
        self.index += 1;
        self.encoder.chunk(&[&payload])
    }
}

/// A reader of a file's chunks.
struct Chunks<R> {
    file: R,
    decoder: ChunkDecoder,
    /// The number of chunks that were returned.
    count: u64,
}

impl<R: Read> Chunks<R> {
    fn new(file: R) -> Self {
        Chunks { file, decoder: ChunkDecoder::new(FRAMING), count: 0 }
    }

    /// Returns the next payload, or `None` once the checksum has been verified. Do not call it again after that.
    fn next(&mut self) -> Result<Option<Vec<u8>>, ArchiveError> {
        loop {
            let bytes = self.read(self.decoder.wanted())?;
            match self.decoder.decode(&bytes).map_err(archive_error)? {
                Decoded::Framing => {}
                Decoded::Payload => {
                    self.count += 1;
                    return Ok(Some(bytes));
                }
                Decoded::End => return Ok(None),
            }
        }
    }

    /// Reads `len` bytes, or fewer at the end of the file.
    fn read(&mut self, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(len);
        self.file.by_ref().take(len as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

/// An iterator over the records of a backup file. It ends with an error unless the whole file is intact.
pub(super) struct ArchiveReader<R> {
    /// `None` after the end of the file, or an error.
    chunks: Option<Chunks<R>>,
    keyring: Option<Keyring>,
    /// The plain payload of the current chunk, and the offset of its next record.
    payload: Vec<u8>,
    offset: usize,
    decoder: Decoder,
}

impl<R: Read> ArchiveReader<R> {
    pub(super) fn new(file: R, keyring: Option<Keyring>) -> Self {
        ArchiveReader {
            chunks: Some(Chunks::new(file)),
            keyring,
            payload: Vec::new(),
            offset: 0,
            decoder: Decoder::default(),
        }
    }

    /// Decodes a record or reads a chunk. Returns `false` at the end of the file.
    fn advance(&mut self, chunks: &mut Chunks<R>) -> Result<bool, ArchiveError> {
        let result = if self.offset < self.payload.len() {
            self.decode_record()
        } else {
            let Some(payload) = chunks.next()? else {
                return if self.decoder.has_ended { Ok(false) } else { Err(ArchiveError::Damaged) };
            };
            self.open_chunk(chunks.count - 1, payload)
        };
        if result.is_err() {
            // A wrong checksum takes precedence, so that a damaged file is never reported as a wrong key.
            while chunks.next()?.is_some() {}
        }
        result.map(|()| true)
    }

    fn decode_record(&mut self) -> Result<(), ArchiveError> {
        let mut input = Input::new(&self.payload[self.offset..]);
        let decoded = self.decoder.decode(&mut input);
        self.offset = self.payload.len() - input.remaining();
        decoded.ok_or(ArchiveError::Damaged)
    }

    /// Makes the chunk at `index` the current one, and decrypts it if necessary.
    fn open_chunk(&mut self, index: u64, mut payload: Vec<u8>) -> Result<(), ArchiveError> {
        if Keyring::is_sealed(&payload) {
            payload = Keyring::open_with(self.keyring.as_ref(), &encryption_context(index), &payload)?;
        }
        self.payload = payload;
        self.offset = 0;
        Ok(())
    }
}

impl<R: Read> Iterator for ArchiveReader<R> {
    type Item = Result<Record, ArchiveError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.decoder.decoded.is_empty() {
            let mut chunks = self.chunks.take()?;
            match self.advance(&mut chunks) {
                Ok(true) => self.chunks = Some(chunks),
                Ok(false) => return None,
                Err(error) => {
                    self.decoder.decoded.clear();
                    return Some(Err(error));
                }
            }
        }
        self.decoder.decoded.pop_front().map(Ok)
    }
}

/// A decoder of the records in a file's payloads.
#[derive(Default)]
struct Decoder {
    /// The records that have not been returned yet.
    decoded: VecDeque<Record>,
    templates: Vec<Arc<SharedTemplate>>,
    /// The latest complete base, and the objects of the one that is being read.
    base: Option<Arc<SharedTemplate>>,
    base_entries: Vec<Arc<Entry>>,
    /// The tenant of the objects that follow, and the objects of its template that no record has replaced or deleted.
    tenant: Option<(Tenant, Collections)>,
    objects: u64,
    has_ended: bool,
}

impl Decoder {
    /// Decodes one record. Returns `None` if it is invalid.
    fn decode(&mut self, input: &mut Input<'_>) -> Option<()> {
        let record = match input.byte()? {
            _ if self.has_ended => return None,
            TEMPLATE => {
                let template = Arc::new(input.template()?);
                self.templates.push(template.clone());
                Record::Template(template)
            }
            TENANT => {
                self.end_tenant();
                let tenant = Tenant::logical(input.text()?);
                let template = match input.text()? {
                    "" => None,
                    id => Some(self.templates.iter().chain(&self.base).find(|template| template.id == id)?.clone()),
                };
                let inherited = template.as_ref().map(|template| template.collections.clone()).unwrap_or_default();
                self.tenant = Some((tenant.clone(), inherited));
                Record::Tenant(tenant, template)
            }
            OBJECT => {
                let resource = Resource::stored(input.text()?);
                let revision = input.number()?;
                let entry = input.entry()?.entry(resource, revision, None, None);
                let (tenant, inherited) = self.tenant.as_mut()?;
                if let Some(objects) = inherited.get_mut(&entry.resource) {
                    objects.remove(name_of(&entry));
                }
                if tenant.is_base() {
                    self.base_entries.push(entry.clone());
                }
                self.objects += 1;
                Record::Object(tenant.clone(), entry)
            }
            DELETED => {
                let resource = input.text()?;
                let namespace = input.text()?;
                let name = input.text()?;
                let (tenant, inherited) = self.tenant.as_mut()?;
                let entry = inherited.get_mut(resource)?.remove((namespace, name))?;
                Record::Deleted(tenant.clone(), entry)
            }
            END => {
                self.end_tenant();
                self.has_ended = true;
                let revision = input.number()?;
                let objects = input.number()?;
                if objects != self.objects {
                    return None;
                }
                Record::Revision(Revision(revision))
            }
            _ => return None,
        };
        self.decoded.push_back(record);
        Some(())
    }

    /// Completes the current tenant. Only now is it known which objects it inherits from its template.
    fn end_tenant(&mut self) {
        let Some((tenant, inherited)) = self.tenant.take() else { return };
        if tenant.is_base() {
            let entries = std::mem::take(&mut self.base_entries);
            self.base = Some(Arc::new(SharedTemplate::from_entries(tenant.as_str().to_owned(), entries)));
        }
        for entry in inherited.values().flat_map(|objects| objects.iter_from(0)) {
            self.objects += 1;
            self.decoded.push_back(Record::Inherited(tenant.clone(), entry.clone()));
        }
    }
}
