//! The backup file: an [`Export`] as a sequence of bytes.
//!
//! A file consists of [`HEADER`], chunks, an empty chunk, and the SHA-256 of all of these. A chunk is a little-endian
//! length of 4 bytes and a payload of records. In an encrypted file, each payload is a [`Keyring`] envelope that is
//! bound to its position. The checksum covers the ciphertext, so verifying a file needs no key.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;

use aws_lc_rs::digest::{self, SHA256, SHA256_OUTPUT_LEN};
use bytes::Bytes;

use super::{Collections, Export};
use crate::embedded::record::{Input, TEMPLATE, put_bytes, put_entry, put_number, put_template};
use crate::history::SharedTemplate;
use crate::{DecryptError, Entry, Keyring, Resource, Revision, Tenant};

const HEADER: &[u8] = b"allotment-backup 1\n";
/// The part of the header that is the same in every version.
const MAGIC: &[u8] = b"allotment-backup ";

/// Target payload size of a chunk, which limits the memory for writing a file.
const CHUNK_BYTES: usize = 256 << 10;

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
#[non_exhaustive]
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

/// Verifies the checksum of a backup file, and returns whether the file is encrypted.
///
/// # Errors
/// Fails if the file is incomplete or damaged.
pub fn verify_archive(file: impl Read) -> Result<bool, ArchiveError> {
    let mut is_encrypted = false;
    read_chunks(file, |_, payload| {
        is_encrypted |= Keyring::is_sealed(payload);
        Ok(())
    })?;
    Ok(is_encrypted)
}

impl Export {
    /// Returns the pieces of a backup file. Each is encoded on demand, and encrypted if there is a keyring.
    pub fn into_archive(self, keyring: Option<Keyring>) -> impl Iterator<Item = Bytes> + Send + 'static {
        let mut payloads = payloads(self).zip(0..).map(move |(payload, index)| match &keyring {
            Some(keyring) => keyring.seal(&encryption_context(index), &payload),
            None => payload,
        });
        let mut checksum = digest::Context::new(&SHA256);
        checksum.update(HEADER);
        let mut pending = Some(checksum);
        let chunks = std::iter::from_fn(move || {
            let mut checksum = pending.take()?;
            let payload = payloads.next().unwrap_or_default();
            let mut chunk = [(payload.len() as u32).to_le_bytes().as_slice(), payload.as_slice()].concat();
            checksum.update(&chunk);
            if payload.is_empty() {
                chunk.extend_from_slice(checksum.finish().as_ref());
            } else {
                pending = Some(checksum);
            }
            Some(Bytes::from(chunk))
        });
        std::iter::once(Bytes::from_static(HEADER)).chain(chunks)
    }

    /// Reads a backup file.
    ///
    /// # Errors
    /// Fails if the file is incomplete or damaged, or its key is missing.
    pub fn from_archive(file: impl Read, keyring: Option<&Keyring>) -> Result<Self, ArchiveError> {
        let mut decoder = Decoder::default();
        read_chunks(file, |index, payload| {
            let decoded = if Keyring::is_sealed(payload) {
                decoder.decode(Input(&Keyring::open_with(keyring, &encryption_context(index), payload)?))
            } else {
                decoder.decode(Input(payload))
            };
            decoded.ok_or(ArchiveError::Damaged)
        })?;
        decoder.finish().ok_or(ArchiveError::Damaged)
    }
}

fn encryption_context(index: u64) -> Vec<u8> {
    [HEADER, index.to_le_bytes().as_slice()].concat()
}

/// A record that is not encoded yet.
enum Record {
    Template(Arc<SharedTemplate>),
    Tenant(Tenant, String),
    Object(Arc<Entry>),
    Deleted(Arc<Entry>),
    End(Revision, usize),
}

/// Returns the non-empty payloads of the chunks.
fn payloads(export: Export) -> impl Iterator<Item = Vec<u8>> + Send + 'static {
    let end = Record::End(export.revision, export.object_count());
    let templates = export.templates.clone().into_iter().map(Record::Template);
    let tenants: Vec<Tenant> = export.tenants().cloned().collect();
    let tenants = tenants.into_iter().flat_map(move |tenant| {
        let delta = export.delta(&export.tenants[&tenant]);
        let template = delta.template.map(|template| template.id.clone()).unwrap_or_default();
        let mut records = vec![Record::Tenant(tenant, template)];
        records.extend(delta.written.into_iter().cloned().map(Record::Object));
        records.extend(delta.deleted.into_iter().cloned().map(Record::Deleted));
        records
    });
    let mut records = templates.chain(tenants).chain([end]);
    std::iter::from_fn(move || {
        let mut payload = Vec::new();
        while payload.len() < CHUNK_BYTES
            && let Some(record) = records.next()
        {
            record.encode(&mut payload);
        }
        (!payload.is_empty()).then_some(payload)
    })
}

impl Record {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Record::Template(template) => put_template(out, template),
            Record::Tenant(tenant, template) => {
                out.push(TENANT);
                put_bytes(out, tenant.as_str().as_bytes());
                put_bytes(out, template.as_bytes());
            }
            Record::Object(entry) => {
                out.push(OBJECT);
                put_bytes(out, entry.resource.as_str().as_bytes());
                put_number(out, entry.revision.0);
                put_entry(out, entry);
            }
            Record::Deleted(entry) => {
                out.push(DELETED);
                for text in [entry.resource.as_str(), &*entry.namespace, &*entry.name] {
                    put_bytes(out, text.as_bytes());
                }
            }
            Record::End(revision, objects) => {
                out.push(END);
                put_number(out, revision.0);
                put_number(out, *objects as u64);
            }
        }
    }
}

/// Passes each payload and its index to `visit`, until that fails. A wrong checksum takes precedence over an error of
/// `visit`, so that a damaged file is never reported as a wrong key.
fn read_chunks(
    mut file: impl Read,
    mut visit: impl FnMut(u64, &[u8]) -> Result<(), ArchiveError>,
) -> Result<(), ArchiveError> {
    // A damaged length allocates no more than the file holds.
    let mut read = |len: usize| {
        let mut bytes = Vec::new();
        file.by_ref().take(len as u64).read_to_end(&mut bytes).map(|_| bytes)
    };
    let header = read(HEADER.len())?;
    match header.as_slice() {
        HEADER => {}
        start if HEADER.starts_with(start) => return Err(ArchiveError::Truncated),
        other if other.starts_with(MAGIC) => return Err(ArchiveError::Newer),
        _ => return Err(ArchiveError::Foreign),
    }
    let mut checksum = digest::Context::new(&SHA256);
    checksum.update(HEADER);
    let mut visited = Ok(());
    for index in 0.. {
        let prefix: [u8; 4] = read(4)?.try_into().map_err(|_| ArchiveError::Truncated)?;
        let len = u32::from_le_bytes(prefix) as usize;
        let payload = Some(read(len)?).filter(|payload| payload.len() == len).ok_or(ArchiveError::Truncated)?;
        checksum.update(&prefix);
        checksum.update(&payload);
        if payload.is_empty() {
            break;
        }
        visited = visited.and_then(|()| visit(index, &payload));
    }
    match read(SHA256_OUTPUT_LEN + 1)? {
        stored if stored.len() < SHA256_OUTPUT_LEN => Err(ArchiveError::Truncated),
        stored if stored.as_slice() != checksum.finish().as_ref() => Err(ArchiveError::Damaged),
        _ => visited,
    }
}

/// A builder that reconstructs an [`Export`] from records.
#[derive(Default)]
struct Decoder {
    templates: Vec<Arc<SharedTemplate>>,
    tenants: BTreeMap<Tenant, Collections>,
    /// The tenant of the objects that follow.
    tenant: Option<Tenant>,
    /// The revision and the number of objects.
    end: Option<(u64, u64)>,
}

impl Decoder {
    /// Decodes one payload. Returns `None` if it is invalid.
    fn decode(&mut self, mut input: Input<'_>) -> Option<()> {
        while let Some(kind) = input.byte() {
            match kind {
                _ if self.end.is_some() => return None,
                TEMPLATE => self.templates.push(Arc::new(input.template()?)),
                TENANT => {
                    let tenant = Tenant::logical(input.text()?);
                    let collections = match input.text()? {
                        "" => Collections::new(),
                        id => self.templates.iter().find(|template| template.id == id)?.collections.clone(),
                    };
                    self.tenants.insert(tenant.clone(), collections);
                    self.tenant = Some(tenant);
                }
                OBJECT => {
                    let (resource, revision) = (Resource::stored(input.text()?), input.number()?);
                    let entry = input.entry()?.entry(resource.clone(), revision, None, None);
                    self.collections()?.entry(resource).or_default().put(entry);
                }
                DELETED => {
                    let (resource, namespace, name) = (input.text()?, input.text()?, input.text()?);
                    self.collections()?.get_mut(resource)?.remove((namespace, name))?;
                }
                END => self.end = Some((input.number()?, input.number()?)),
                _ => return None,
            }
        }
        Some(())
    }

    fn collections(&mut self) -> Option<&mut Collections> {
        self.tenants.get_mut(self.tenant.as_ref()?)
    }

    /// Returns the export, or `None` if records are missing.
    fn finish(self) -> Option<Export> {
        let (revision, objects) = self.end?;
        let export = Export { revision: Revision(revision), templates: self.templates, tenants: self.tenants };
        (export.object_count() as u64 == objects).then_some(export)
    }
}
