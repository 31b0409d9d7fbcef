//! The marker that names the NestedControlPlane of a storage tenant, and the API server that stores it.
//!
//! The key spaces of Clusters, of the platform's control planes and of those on Seeds are otherwise indistinguishable.
//! The marker is in the key space itself, so it is backed up, restored and deleted with the data. No API serves it.

use allotment_controllers::runtimes::logical::TenantError;
use allotment_framework::ObjectKey;
use allotment_machinery::json;
use allotment_machinery::object::Encoded;
use allotment_store::{Entry, Expect, Key, Resource, Store, Tenant, Write};
use futures::future::try_join_all;
use serde::Deserialize;

use super::failed;
use crate::quotas::OWNER_MARKER;

/// A resource in the core group, which no CRD can define.
pub(super) const RESOURCE: &str = "ownermarkers";
/// The markers that are read at once. Their reads share round trips to a shared store.
const MAX_CONCURRENCY: usize = 64;

#[derive(Deserialize, PartialEq)]
struct Marker {
    /// The ID of the storage tenant. A marker that was copied to another tenant is ignored.
    tenant: String,
    host: String,
    /// `NAMESPACE/NAME`
    owner: String,
}

/// Writes a tenant's marker, unless it is up to date.
pub(super) async fn ensure(store: &dyn Store, id: &str, host: &str, owner: &ObjectKey) -> Result<(), TenantError> {
    let key = marker_key(&Tenant::logical(id));
    let desired = Marker { tenant: id.to_owned(), host: host.to_owned(), owner: owner.to_string() };
    let current = store.get(&key).await.map_err(failed)?;
    if current.as_deref().and_then(decode).as_ref() == Some(&desired) {
        return Ok(());
    }
    let expect = current.map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
    let body = encode(&desired).ok_or_else(|| failed(format!("cannot encode the owner of tenant {id}")))?;
    store.commit(Write::Put { key, expect, body }).await.map(drop).map_err(failed)
}

/// Returns the ID and the owner of each of the `tenants` whose marker names `host`.
pub(super) async fn hosted_by(
    store: &dyn Store,
    tenants: &[Tenant],
    host: &str,
) -> Result<Vec<(String, ObjectKey)>, TenantError> {
    let mut found = Vec::new();
    for batch in tenants.chunks(MAX_CONCURRENCY) {
        let markers = try_join_all(batch.iter().map(|tenant| read(store, tenant))).await?;
        let hosted = markers.into_iter().flatten().filter(|marker| marker.host == host);
        found.extend(hosted.filter_map(|marker| Some((marker.tenant, ObjectKey::parse(&marker.owner)?))));
        // Reads of the embedded store never wait, so they would keep the thread.
        tokio::task::yield_now().await;
    }
    Ok(found)
}

async fn read(store: &dyn Store, tenant: &Tenant) -> Result<Option<Marker>, TenantError> {
    let entry = store.get(&marker_key(tenant)).await.map_err(failed)?;
    Ok(entry.as_deref().and_then(decode).filter(|marker| marker.tenant == tenant.as_str()))
}

fn marker_key(tenant: &Tenant) -> Key {
    Key {
        tenant: tenant.clone(),
        resource: Resource::new(RESOURCE, ""),
        namespace: "".into(),
        name: OWNER_MARKER.into(),
    }
}

fn encode(marker: &Marker) -> Option<Encoded> {
    let id = marker.tenant.as_str();
    let host = marker.host.as_str();
    let owner = marker.owner.as_str();
    let object = json!({"metadata": {"name": OWNER_MARKER, "uid": id}, "tenant": id, "host": host, "owner": owner});
    Encoded::of(object.as_object()?)
}

fn decode(entry: &Entry) -> Option<Marker> {
    serde_json::from_slice(&entry.body()).ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use allotment_store::{Memory, Template};

    use super::*;
    use crate::tenants::copy_entry;

    #[tokio::test]
    async fn marker_applies_only_to_its_own_tenant_and_host() {
        let memory = Memory::default();
        let store: &dyn Store = &memory;
        let tenants = ["source", "target", "cluster"].map(Tenant::logical);
        for tenant in &tenants {
            let write = Write::Instantiate { tenant: tenant.clone(), template: Arc::new(Template::empty()) };
            store.commit(write).await.unwrap();
        }
        let owner = ObjectKey::new("team", "cp");
        ensure(store, "source", "a", &owner).await.unwrap();
        let revision = store.revision().await.unwrap();
        ensure(store, "source", "a", &owner).await.unwrap();
        assert_eq!(store.revision().await.unwrap(), revision, "an unchanged marker is not written again");

        let marker = store.get(&marker_key(&tenants[0])).await.unwrap().unwrap();
        copy_entry(store, &marker, &tenants[1]).await.unwrap();
        assert_eq!(hosted_by(store, &tenants, "a").await.unwrap(), [("source".to_owned(), owner.clone())]);
        assert!(hosted_by(store, &tenants, "b").await.unwrap().is_empty());

        ensure(store, "target", "b", &owner).await.unwrap();
        assert_eq!(hosted_by(store, &tenants, "b").await.unwrap(), [("target".to_owned(), owner)]);
    }
}
