//! Names what a command would lose of a virtual cluster, for the admission of the platform's own objects.

use std::sync::Arc;

use allotment_store::{Store, StoreError, Tenant};
use allotment_workloads::Kind;

use crate::replica::{Sources, parse};
use crate::translate::claim_deletion::has_data;
use crate::translate::stop::describe_running_work;

/// Returns `NAMESPACE/NAME` for each claim that has a volume.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn claims_with_data(store: Arc<dyn Store>, tenant: &Tenant) -> Result<Vec<String>, StoreError> {
    let entries = Sources(store).entries(tenant, Kind::PersistentVolumeClaim, None).await?;
    let claims = entries.iter().filter_map(|entry| parse(&entry.body())).filter(has_data);
    Ok(claims.map(|claim| format!("{}/{}", claim.namespace(), claim.name())).collect())
}

/// Names a Job or a Pod that would fail if all Pods stopped, such as `Job shop/seed`.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn find_running_work(store: Arc<dyn Store>, tenant: &Tenant) -> Result<Option<String>, StoreError> {
    Sources(store).find_map(tenant, Kind::Pod, describe_running_work).await
}
