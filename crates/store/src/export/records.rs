//! The content of a store as a stream, so that a backup or restore holds only a few objects at a time.

use std::future::ready;
use std::io::{self, Read, Write};
use std::sync::Arc;

use allotment_machinery::object::Encoded;
use bytes::Bytes;
use futures::stream::{self, BoxStream, Stream, StreamExt as _, TryStreamExt as _};

use super::archive::{ArchiveReader, ArchiveWriter};
use super::{ArchiveError, Export};
use crate::history::SharedTemplate;
use crate::{Entry, Key, Keyring, OpenError, Revision, StoreError, Tenant};

/// A part of a store's content. A template precedes its tenants, and each tenant is directly followed by its objects.
/// Bases come first, each followed by its copies.
pub(crate) enum Record {
    Template(Arc<SharedTemplate>),
    Tenant(Tenant, Option<Arc<SharedTemplate>>),
    /// An object that the tenant does not share with its template.
    Object(Tenant, Arc<Entry>),
    /// An object that the tenant shares with its template. In a copy that is read from a directory, it may lack its body.
    Inherited(Tenant, Arc<Entry>),
    /// An object of the template that the tenant lacks.
    Deleted(Tenant, Arc<Entry>),
    /// The revision at which the objects were read.
    Revision(Revision),
}

/// The objects of all tenants at one revision, which are read from their source on demand.
pub struct Records {
    pub(crate) stream: BoxStream<'static, Result<Record, TransferError>>,
}

/// The totals of [`Records`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The revision at which the objects were read.
    pub revision: Revision,
    pub tenants: usize,
    pub objects: usize,
}

/// An error reading or writing [`Records`].
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Directory(#[from] OpenError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Records {
    pub(crate) fn new(stream: impl Stream<Item = Result<Record, TransferError>> + Send + 'static) -> Self {
        Records { stream: stream.boxed() }
    }

    /// Reads a backup file with blocking I/O. The checksum is at its end, so only a complete pass verifies the file.
    pub fn from_archive(file: impl Read + Send + 'static, keyring: Option<Keyring>) -> Self {
        Records::new(stream::iter(ArchiveReader::new(file, keyring)).err_into())
    }

    /// Keeps `guard`, such as a temporary directory, until the records are dropped.
    #[must_use]
    pub fn holding(self, guard: impl Send + 'static) -> Self {
        Records::new(self.stream.inspect(move |_| {
            let _held = &guard;
        }))
    }

    /// Omits the tenants for which `is_omitted` returns `true`.
    #[must_use]
    pub fn without_tenants(self, is_omitted: fn(&Tenant) -> bool) -> Self {
        Records::new(self.stream.try_filter(move |record| {
            ready(match record {
                Record::Tenant(tenant, _)
                | Record::Object(tenant, _)
                | Record::Inherited(tenant, _)
                | Record::Deleted(tenant, _) => !is_omitted(tenant),
                Record::Template(_) | Record::Revision(_) => true,
            })
        }))
    }

    /// Adds a tenant that has one object. The records must not have that tenant yet.
    #[must_use]
    pub fn with_tenant(self, key: Key, body: Encoded) -> Self {
        let tenant = key.tenant.clone();
        let entry = Arc::new(Entry::of(key, Revision(1), body));
        let added = [Record::Tenant(tenant.clone(), None), Record::Object(tenant, entry)];
        Records::new(self.stream.chain(stream::iter(added).map(Ok)))
    }

    /// Puts a tenant with these objects before the others. The records must not have that tenant yet.
    #[must_use]
    pub fn after_tenant(
        self,
        tenant: Tenant,
        objects: impl Stream<Item = io::Result<(Key, Encoded)>> + Send + 'static,
    ) -> Self {
        let head = stream::iter([Ok(Record::Tenant(tenant, None))]);
        let objects = objects.err_into().map_ok(|(key, body)| {
            let tenant = key.tenant.clone();
            Record::Object(tenant, Arc::new(Entry::of(key, Revision(1), body)))
        });
        Records::new(head.chain(objects).chain(self.stream))
    }

    /// Replaces each object for which `edit` returns a new body.
    #[must_use]
    pub fn edit(self, mut edit: impl FnMut(&Tenant, &Entry) -> io::Result<Option<Encoded>> + Send + 'static) -> Self {
        Records::new(self.stream.map(move |record| {
            let record = record?;
            let (Record::Object(tenant, entry) | Record::Inherited(tenant, entry)) = &record else { return Ok(record) };
            let Some(body) = edit(tenant, entry)? else { return Ok(record) };
            Ok(Record::Object(tenant.clone(), Arc::new(Entry::of(entry.key(tenant), entry.revision, body))))
        }))
    }

    /// Passes every object to `visit`, and counts the objects of the tenants for which `is_counted` returns `true`.
    ///
    /// # Errors
    /// Fails if the source is unreadable or damaged. The caller must then discard what `visit` has seen.
    pub async fn scan(
        mut self,
        is_counted: fn(&Tenant) -> bool,
        visit: &mut dyn FnMut(&Tenant, &Arc<Entry>),
    ) -> Result<Summary, TransferError> {
        let mut summary = Summary::default();
        while let Some(record) = self.stream.try_next().await? {
            match record {
                Record::Tenant(tenant, _) => summary.tenants += usize::from(is_counted(&tenant)),
                Record::Object(tenant, entry) | Record::Inherited(tenant, entry) => {
                    summary.objects += usize::from(is_counted(&tenant));
                    visit(&tenant, &entry);
                }
                Record::Revision(revision) => summary.revision = revision,
                Record::Template(_) | Record::Deleted(..) => {}
            }
        }
        Ok(summary)
    }

    /// Writes a backup file with blocking I/O. It is encrypted if there is a keyring.
    ///
    /// # Errors
    /// Fails if the source is unreadable or `out` fails. The file is then truncated.
    pub async fn write_archive(self, keyring: Option<Keyring>, out: &mut dyn Write) -> Result<(), TransferError> {
        let mut pieces = self.into_archive(keyring);
        while let Some(piece) = pieces.try_next().await? {
            out.write_all(&piece)?;
        }
        Ok(())
    }

    /// Returns the pieces of a backup file. Each is encoded on demand, and encrypted if there is a keyring.
    pub fn into_archive(self, keyring: Option<Keyring>) -> BoxStream<'static, Result<Bytes, TransferError>> {
        let pieces = stream::try_unfold(Some((self.stream, ArchiveWriter::new(keyring))), |state| async move {
            let Some((mut records, mut writer)) = state else { return Ok(None) };
            while let Some(record) = records.try_next().await? {
                if let Some(piece) = writer.push(&record) {
                    return Ok(Some((piece, Some((records, writer)))));
                }
            }
            Ok(Some((writer.finish(), None)))
        });
        pieces.boxed()
    }
}

impl From<Export> for Records {
    fn from(export: Export) -> Self {
        Records::new(stream::iter(export.records()).map(Ok))
    }
}
