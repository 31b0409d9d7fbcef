//! Encryption of stored values with the current key.

use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::engine::{Engine, unavailable};
use super::proto::{Compare, KeyValue, RequestOp, TxnRequest};
use crate::StoreError;

/// Maximum number of concurrent rewrites, which etcd commits together.
const MAX_CONCURRENT_REWRITES: usize = 32;

impl Engine {
    /// Returns the write that makes servers without the current key fail at startup, if there is a keyring.
    pub(super) fn put_key_check(&self) -> Option<RequestOp> {
        let key = self.layout.key_check();
        self.layout.keyring.is_some().then(|| RequestOp::put(key.clone(), self.layout.seal(&key, b"ok".to_vec())))
    }

    /// Encrypts `values` with the current key. After a failure the store still works, and the next start continues.
    pub(super) async fn reencrypt(&self, values: Vec<KeyValue>) {
        let Some(key_check) = self.put_key_check().filter(|_| !values.is_empty()) else { return };
        let count = values.len();
        let rewrite_all = async {
            self.send(TxnRequest::new(vec![Compare::absent(self.layout.key_check())], vec![key_check])).await?;
            stream::iter(values).map(Ok).try_for_each_concurrent(MAX_CONCURRENT_REWRITES, |kv| self.rewrite(kv)).await
        };
        match rewrite_all.await {
            Ok(()) => tracing::info!(count, "encrypted the stored values with the current key"),
            Err(error) => tracing::error!(
                %error,
                "failed to encrypt the stored values with the current key; keep the old keys and restart the server"
            ),
        }
    }

    /// Rewrites one value, unless another server has written it since it was loaded.
    async fn rewrite(&self, kv: KeyValue) -> Result<(), StoreError> {
        let value = self.layout.open(&kv).map_err(|_| unavailable("a value cannot be decrypted"))?.into_owned();
        let put = RequestOp::put(kv.key.clone(), self.layout.seal(&kv.key, value));
        self.send(TxnRequest::new(vec![Compare::modified_at(kv.key, kv.mod_revision)], vec![put])).await
    }

    async fn send(&self, transaction: TxnRequest) -> Result<(), StoreError> {
        self.link().await?.client.call(transaction).await.map(drop).map_err(|error| self.not_written(&error))
    }
}
