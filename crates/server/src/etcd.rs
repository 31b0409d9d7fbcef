//! Connects to etcd, and gives an exit code to each failure.

use allotment_store::{Etcd, EtcdError, EtcdOptions};
use allotment_system::exit::{Code, Failure};

/// Opens the store, and maps an error to its exit code.
pub(crate) async fn open_etcd(options: EtcdOptions) -> Result<Etcd, Failure> {
    Etcd::open(options).await.map_err(|error| {
        let code = match error {
            EtcdError::Foreign { .. } => Code::DataDirForeign,
            EtcdError::NewerFormat { .. } => Code::DataDirNewer,
            EtcdError::Empty { .. } | EtcdError::Decrypt { .. } | EtcdError::Damaged { .. } => Code::DataDirUnusable,
            _ => Code::Failed,
        };
        Failure { code, error: error.into() }
    })
}

/// Connects to etcd, if there are options for it.
pub(crate) async fn open_optional(options: Option<EtcdOptions>) -> Result<Option<Etcd>, Failure> {
    let Some(options) = options else { return Ok(None) };
    open_etcd(options).await.map(Some)
}
