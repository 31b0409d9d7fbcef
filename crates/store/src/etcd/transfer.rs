//! Reads the objects in etcd as [`Records`], without holding them in memory.

use std::sync::Arc;

use futures::stream::{self, StreamExt as _};

use super::Etcd;
use super::client::CallError;
use super::compaction::HISTORY_LOCK;
use super::engine::{Engine, unavailable};
use super::layout::Meta;
use super::proto::RangeRequest;
use crate::export::Record;
use crate::{Entry, LockMode, Records, Revision, Store as _, StoreError, Tenant};

/// Maximum number of objects that are fetched at once.
const MAX_CONCURRENCY: usize = 16;

impl Etcd {
    /// Returns all objects at the latest revision. Bodies that the mirror lacks are fetched on demand, so the store
    /// must stay open.
    ///
    /// # Errors
    /// Fails if etcd is unreachable.
    pub async fn records(&self) -> Result<(Revision, Records), StoreError> {
        let engine = self.engine.clone();
        let meta = self.engine.link().await?.meta;

        // Without the lock, only an early compaction can fail the transfer. A full etcd must still be readable.
        let history = self.lock(HISTORY_LOCK, LockMode::Shared).await.ok();
        let export = self.export().await?;
        let revision = export.revision();
        let records = stream::iter(export.records()).map(move |record| {
            let _held_by_the_stream = &history;
            let engine = engine.clone();
            async move {
                Ok(match record {
                    Record::Object(tenant, entry) if entry.body.location().is_some() => {
                        let entry = engine.fetch(&tenant, &entry, meta, revision).await?;
                        Record::Object(tenant, entry)
                    }
                    record => record,
                })
            }
        });
        Ok((revision, Records::new(records.buffered(MAX_CONCURRENCY))))
    }
}

impl Engine {
    /// Returns `entry`, which was current at revision `at`, with its body.
    async fn fetch(&self, tenant: &Tenant, entry: &Entry, meta: Meta, at: Revision) -> Result<Arc<Entry>, StoreError> {
        let link = self.link().await?;
        let get = RangeRequest::get(self.layout.object(&entry.key(tenant)));
        let response = match link.client.call(RangeRequest { revision: meta.etcd_revision(at), ..get.clone() }).await {
            // The latest value serves as well, unless the object has changed.
            Err(CallError::Compacted) => link.client.call(get).await,
            response => response,
        };
        let response = response.map_err(|error| self.not_written(&error))?;
        let kv =
            response.kvs.first().filter(|kv| link.meta == meta && meta.revision(kv.mod_revision) == entry.revision);
        let kv = kv.ok_or_else(|| unavailable("etcd was compacted or restored during the transfer; try again"))?;
        let content = self.layout.decode_object(kv).map_err(|error| unavailable(&error.to_string()))?;
        Ok(Arc::new(Entry { body: content.at(entry.revision), ..entry.clone() }))
    }
}
