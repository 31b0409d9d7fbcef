//! Serves backups of the running platform, and restores the objects of an external API server from one
//! (docs/adr/backups-and-snapshots.md#objects-of-an-external-api-server).
//!
//! A backup holds those objects in one more storage tenant. The first leader on the restored store creates them on its
//! API server before it starts the controllers, and then drops that tenant.

mod age;
mod api_objects;
mod kinds;
mod render;
mod restore;
mod route;
mod signatures;
#[cfg(test)]
mod tests;

use allotment_store::{Store, StoreError, Tenant};

pub(crate) use self::age::watch_age;
pub(crate) use self::kinds::Kinds;
pub use self::restore::Handover;
pub(crate) use self::restore::{Restore, report};
pub use self::route::BackupSettings;
pub(crate) use self::route::Backups;

/// The storage tenant with the objects of an external API server.
pub const API_OBJECTS_TENANT: &str = ".api-objects";

/// Returns whether a restored store has objects that its API server still lacks.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn has_pending_objects(store: &dyn Store) -> Result<bool, StoreError> {
    Ok(store.tenants().await?.contains(&tenant()))
}

pub(crate) fn tenant() -> Tenant {
    Tenant::logical(API_OBJECTS_TENANT)
}
