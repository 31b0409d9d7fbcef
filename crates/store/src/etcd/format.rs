//! Raises the format of a store that an earlier release has created.
//!
//! The servers of that release stop working when they see the new format. So opening a store leaves its format alone,
//! and the caller raises it once those servers are gone.

use super::Etcd;
use super::engine::unavailable;
use super::layout::FORMAT;
use super::proto::{Compare, KeyValue, RangeRequest, RequestOp, TxnRequest};
use crate::StoreError;

impl Etcd {
    /// Returns whether the store has the format of this release, which earlier releases refuse.
    pub fn has_current_format(&self) -> bool {
        self.engine.mirror().format == FORMAT
    }

    /// Returns the number of servers that use the store, and cannot read the current format. A server that has failed
    /// counts for [`crate::EtcdOptions::lock_ttl`].
    ///
    /// # Errors
    /// Fails if etcd is not available.
    pub async fn outdated_servers(&self) -> Result<usize, StoreError> {
        let (key, range_end) = self.engine.layout.sessions();
        let link = self.engine.link().await?;
        let sessions = link.client.call(RangeRequest { range_end, ..RangeRequest::get(key) }).await;
        let sessions = sessions.map_err(|error| self.engine.not_written(&error))?;

        Ok(sessions.kvs.iter().filter(|session| is_outdated(session)).count())
    }

    /// Gives the store the current format. The watches of this release's servers continue.
    ///
    /// # Errors
    /// Fails if etcd does not accept the write.
    pub async fn raise_format(&self) -> Result<(), StoreError> {
        let engine = &self.engine;
        let link = engine.link().await?;
        let key = engine.layout.meta();

        let read = link.client.call(RangeRequest::get(key.clone())).await;
        let read = read.map_err(|error| engine.not_written(&error))?;
        engine.catch_up(&link, read.header.revision).await?;
        if self.has_current_format() {
            return Ok(());
        }

        let stored = read.kvs.first().ok_or_else(|| unavailable("the store in etcd was deleted"))?;
        let is_unchanged = Compare::modified_at(key.clone(), stored.mod_revision);
        let raise = RequestOp::put(key, link.meta.encode_raised());
        let written = link.client.call(TxnRequest::new(vec![is_unchanged], vec![raise])).await;
        let written = written.map_err(|error| engine.not_written(&error))?;
        engine.catch_up(&link, written.header.revision).await?;

        // The transaction also fails if another server has just raised the format.
        if self.has_current_format() { Ok(()) } else { Err(unavailable("another server changed the store's record")) }
    }
}

/// The sessions of format 2 and earlier have no value.
fn is_outdated(session: &KeyValue) -> bool {
    let format = std::str::from_utf8(&session.value).ok().and_then(|text| text.parse::<u32>().ok());
    format < Some(FORMAT)
}
