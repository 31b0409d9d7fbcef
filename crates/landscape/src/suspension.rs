//! Tells the API server whether the access of a restored platform is still suspended
//! (docs/adr/backups-and-snapshots.md#restored-access).
//!
//! A suspended request reads the instance itself, so a confirmation applies at once on every replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use allotment_api::reasons::AccessReason;
use allotment_apiserver::auth::Suspension;
use allotment_apiserver::status::ApiError;
use allotment_controllers::instance::read_instance;
use allotment_core::instance::{ACCESS_SUSPENDED, Instance};
use allotment_macros::async_impl;
use jiff::Timestamp;
use tokio::sync::Mutex;

use crate::directory::ClusterDirectory;

pub(crate) struct RestoredAccess {
    instance: Instance,
    directory: Arc<ClusterDirectory>,
    /// The number of reads that have started.
    reads: AtomicU64,
    /// The result of the last read. Its lock allows one read at a time, however many clients retry.
    is_confirmed: Mutex<bool>,
}

impl RestoredAccess {
    pub(crate) fn new(instance: Instance, directory: Arc<ClusterDirectory>) -> Self {
        RestoredAccess { instance, directory, reads: AtomicU64::new(0), is_confirmed: Mutex::new(false) }
    }

    /// A read that fails confirms nothing. Neither does the record of the original, which a leader has yet to replace.
    async fn read_confirmation(&self) -> bool {
        let Some(platform) = self.directory.platform.get() else { return false };
        let Ok(stored) = read_instance(platform).await else { return false };
        stored.id == self.instance.id && !stored.is_access_suspended
    }
}

#[async_impl]
impl Suspension for RestoredAccess {
    fn since(&self) -> Timestamp {
        self.instance.restored_at.unwrap_or(Timestamp::MAX)
    }

    async fn check_ended(&self) -> Result<(), ApiError> {
        let reads_at_arrival = self.reads.load(Ordering::SeqCst);
        let mut is_confirmed = self.is_confirmed.lock().await;

        // A read that started while this request waited for the lock is recent enough.
        let is_current = self.reads.load(Ordering::SeqCst) > reads_at_arrival;
        if !*is_confirmed && !is_current {
            self.reads.fetch_add(1, Ordering::SeqCst);
            *is_confirmed = self.read_confirmation().await;
        }

        if *is_confirmed { Ok(()) } else { Err(suspended()) }
    }
}

/// The code is not 401, on which clients discard their credentials and hide the message.
pub(crate) fn suspended() -> ApiError {
    ApiError::new(403, AccessReason::AccessSuspended.as_str(), ACCESS_SUSPENDED)
}
