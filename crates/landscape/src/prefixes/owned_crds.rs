//! The checks of an owned API group's CRDs that need the contents of a logical cluster.

use allotment_apiserver::status::ApiError;
use allotment_core::api_groups::{CRD_GROUP, CRD_RESOURCE, GroupOwners, TenantWrite, deletion_refusal};
use allotment_store::{ListQuery, Page, Resource, Scope, Store, Tenant};

// A CRD without a prefix counts toward the quota that all tenants of the cluster share, so each gets only a part.
const MAX_CRDS: usize = 200;
const MAX_CRD_BYTES: u64 = 16 << 20;

/// Returns the denial message for a write of one of the tenant's own CRDs.
pub(super) async fn refusal(
    store: &dyn Store,
    cluster: &Tenant,
    owners: &GroupOwners,
    write: &TenantWrite<'_>,
) -> Result<Option<String>, ApiError> {
    if write.object.is_null() {
        let (plural, group) = write.name.split_once('.').unwrap_or_default();
        let objects = list(store, cluster, Resource::new(plural, group)).await?.entries;
        return Ok(deletion_refusal(write.prefix, &mut objects.iter().map(|it| (&*it.namespace, &*it.name))));
    }
    let size = write.object.to_vec().len() as u64;
    let crds = list(store, cluster, Resource::new(CRD_RESOURCE, CRD_GROUP)).await?.entries;
    let is_other = |name: &str| name != write.name && owners.is_own_crd(&TenantWrite { name, ..*write });
    let others: Vec<u64> = crds.iter().filter(|crd| is_other(&crd.name)).map(|crd| crd.usage().bytes).collect();
    let is_full = others.len() >= MAX_CRDS || others.iter().sum::<u64>() + size > MAX_CRD_BYTES;
    let grows = write.old.is_null() || size > write.old.to_vec().len() as u64;
    Ok((is_full && grows).then(|| {
        format!(
            "this cluster is shared: a tenant's API groups can have {MAX_CRDS} CRDs with {} MiB in total; delete unused \
             CRDs, or request a dedicated cluster",
            MAX_CRD_BYTES >> 20
        )
    }))
}

async fn list(store: &dyn Store, cluster: &Tenant, resource: Resource) -> Result<Page, ApiError> {
    let scope = Scope { tenant: cluster.clone(), resource, namespace: None };
    let page = store.list(ListQuery { scope, at: None, after: None, limit: 0 }).await;
    page.map_err(|error| ApiError::unavailable(error.to_string()))
}
