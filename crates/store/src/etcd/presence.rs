//! Tells whether servers use a store. A server is present for as long as it has a lock session.

use super::Etcd;
use super::proto::RangeRequest;
use crate::StoreError;

impl Etcd {
    /// Makes this server visible to [`Etcd::other_servers`] until it closes the store or stops responding. Call it
    /// regularly, because a session can expire. Taking a lock has the same effect.
    ///
    /// # Errors
    /// Fails if etcd rejects the write.
    pub async fn announce(&self) -> Result<(), StoreError> {
        self.engine.start_session().await
    }

    /// Returns the number of other servers that use the store. A server that has failed counts for
    /// [`crate::EtcdOptions::lock_ttl`].
    ///
    /// # Errors
    /// Fails if etcd is not available.
    pub async fn other_servers(&self) -> Result<u64, StoreError> {
        self.announce().await?;
        let (key, range_end) = self.engine.layout.sessions();
        let counted =
            self.engine.link().await?.client.call(RangeRequest { range_end, ..RangeRequest::count(key) }).await;
        let sessions = counted.map_err(|error| self.engine.not_written(&error))?.count;
        Ok(sessions.unsigned_abs().saturating_sub(1))
    }
}
