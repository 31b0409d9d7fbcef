//! Records the data of NestedControlPlanes that were deleted without their finalizer, and deletes it on request.
//!
//! A record is a Secret in `allot-planes`. It is written only after the deletion. It keeps the serving certificate, if
//! the runtime had loaded it, because a client would otherwise fail its handshake instead of getting 401. The runtime
//! finds a deletion that it missed through [`NestedTenants::unserved_for`].
//!
//! All records are on the platform. Only the runtime of the former host deletes data, because no other can confirm that
//! the control plane is gone.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::controlplanes::names::CLUSTER_NAME_LABEL;
use allotment_framework::{ObjectKey, Synced, Writer, is_conflict, run_watch};
use allotment_machinery::sync::IgnorePoison;
use allotment_pki::CertificatePair;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use kube::runtime::watcher::Event;
use kube::{Api, Client, ResourceExt as _};

use super::record::{TENANT, VERSION};
use super::{MANAGER, NestedTenants, PLANES_NAMESPACE};
use crate::contract::records::{self, entry};
use crate::controlplanes::{Notifier, RuntimeError};

/// The label of every record, and its annotation with the `namespace/name` of the former NestedControlPlane.
pub(super) const ORPHAN: &str = "controlplane.allotment.dev/orphan";
/// Annotation with which an administrator requests the deletion of a record's data.
pub(super) const DELETE_DATA: &str = "controlplane.allotment.dev/delete-data";
/// Label with a hash of the ID of the cluster that stored the NestedControlPlane. Absent if that is the platform.
const SEED: &str = "controlplane.allotment.dev/seed";

/// The records that are not stored yet, by tenant ID.
#[derive(Default)]
pub(super) struct PendingRecords(Mutex<BTreeMap<String, Secret>>);

impl PendingRecords {
    /// Adds a record, unless the tenant has one. `serving` is the Secret with the API server's certificate.
    pub(super) fn add(&self, key: &ObjectKey, id: &str, version: &str, serving: Option<&Secret>) {
        let name = record_name(id);
        let mut data = serving.and_then(|secret| secret.data.clone()).unwrap_or_default();
        for (field, text) in [(TENANT, id), (VERSION, version)] {
            data.insert(field.to_owned(), ByteString(text.as_bytes().to_vec()));
        }
        let metadata = ObjectMeta {
            name: Some(name.clone()),
            namespace: Some(PLANES_NAMESPACE.to_owned()),
            // The control plane controller watches only the Secrets that have a cluster name.
            labels: Some([(CLUSTER_NAME_LABEL.to_owned(), name), (ORPHAN.to_owned(), "true".to_owned())].into()),
            annotations: Some([(ORPHAN.to_owned(), key.to_string())].into()),
            ..ObjectMeta::default()
        };
        self.lock().entry(id.to_owned()).or_insert(Secret { metadata, data: Some(data), ..Secret::default() });
    }

    pub(super) fn owners(&self) -> Vec<ObjectKey> {
        self.lock().values().filter_map(owner).collect()
    }

    /// Stores the records of the control planes that had this key and left data. After an error, they stay pending.
    pub(super) async fn store(
        &self,
        platform: &Client,
        host: &Client,
        seed: Option<&str>,
        tenants: &dyn NestedTenants,
        key: &ObjectKey,
    ) -> Result<(), RuntimeError> {
        while let Some(mut record) = self.first_of(key) {
            record.labels_mut().extend(seed.map(|seed| (SEED.to_owned(), seed.to_owned())));
            let id = entry(&record, TENANT).unwrap_or_default();
            if tenants.has_storage(id).await.map_err(RuntimeError::other)?
                && !has_owner(host, key, id).await?
                && let Err(error) = Writer::new(MANAGER).create(&secrets(platform), &record).await
                && !is_conflict(&error)
            {
                return Err(error.into());
            }
            self.lock().remove(id);
        }
        Ok(())
    }

    fn first_of(&self, key: &ObjectKey) -> Option<Secret> {
        self.lock().values().find(|record| owner(record).as_ref() == Some(key)).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Secret>> {
        self.0.lock().ignore_poison()
    }
}

/// A cache of the platform's records for one Seed.
pub(super) struct SeedRecords {
    pub(super) platform: Client,
    /// The value of their label [`SEED`].
    pub(super) label: String,
    by_name: Mutex<BTreeMap<String, Arc<Secret>>>,
}

impl SeedRecords {
    pub(super) fn new(platform: Client, host: &str) -> Self {
        SeedRecords { platform, label: records::uid_hash(host), by_name: Mutex::default() }
    }

    /// Updates the cache and enqueues the former owner of each changed record, until the future is dropped.
    pub(super) async fn watch(&self, notifier: &Notifier) {
        let sink = |event: Event<Secret>| match event {
            Event::Init => self.lock().clear(),
            Event::Apply(record) | Event::InitApply(record) => {
                let key = owner(&record);
                self.lock().insert(record.name_any(), Arc::new(record));
                if let Some(key) = key {
                    notifier.notify(&key);
                }
            }
            Event::Delete(record) => {
                self.lock().remove(&record.name_any());
            }
            Event::InitDone => {}
        };
        let selector = format!("{SEED}={}", self.label);
        run_watch(secrets(&self.platform), &selector, Synced::default(), sink).await;
    }

    pub(super) fn records_of(&self, key: &ObjectKey) -> Vec<Arc<Secret>> {
        self.lock().values().filter(|record| owner(record).as_ref() == Some(key)).cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Secret>>> {
        self.by_name.lock().ignore_poison()
    }
}

/// Returns the key of a record's former NestedControlPlane, or `None` if the Secret is not a record.
pub(crate) fn owner(secret: &Secret) -> Option<ObjectKey> {
    let key = ObjectKey::parse(secret.annotations().get(ORPHAN)?)?;
    let name = record_name(entry(secret, TENANT)?);
    (ObjectKey::of(&secret.metadata) == ObjectKey::new(PLANES_NAMESPACE, name)).then_some(key)
}

/// Rejects the clients of a recorded orphan, or deletes its data and then its record if an administrator asked for it.
///
/// `host` stores the caller's control planes. `seed` is its label, unless it is the platform.
pub(super) async fn apply_record(
    platform: &Client,
    host: &Client,
    seed: Option<&str>,
    tenants: &dyn NestedTenants,
    record: &Secret,
) -> Result<(), RuntimeError> {
    let (Some(key), Some(id)) = (owner(record), entry(record, TENANT)) else { return Ok(()) };
    let keeps_data = record.annotations().get(DELETE_DATA).is_none_or(|value| value != "true");
    if record.labels().get(SEED).map(String::as_str) != seed {
        // The clients get 401 even if the Seed is unreachable.
        return if keeps_data && !tenants.is_served(id) { reject_clients(tenants, id, record).await } else { Ok(()) };
    }
    // A restore can bring the control plane back. It then keeps its data, and only the record is deleted.
    if !has_owner(host, &key, id).await? {
        if tenants.is_served(id) {
            return Err(RuntimeError::other(format!("waiting for orphan {} to stop serving", record.name_any())));
        }
        if keeps_data {
            return reject_clients(tenants, id, record).await;
        }
        tenants.remove(id).await.map_err(RuntimeError::other)?;
    }
    records::delete(&secrets(platform), record).await.map_err(RuntimeError::other)
}

/// Checks whether the tenant's control plane exists. It reads from the API server, because the cache may be stale.
async fn has_owner(host: &Client, key: &ObjectKey, id: &str) -> Result<bool, kube::Error> {
    let planes = Api::<NestedControlPlane>::namespaced(host.clone(), &key.namespace);
    Ok(planes.get_opt(&key.name).await?.is_some_and(|ncp| ncp.metadata.uid.as_deref() == Some(id)))
}

async fn reject_clients(tenants: &dyn NestedTenants, id: &str, record: &Secret) -> Result<(), RuntimeError> {
    if !tenants.has_storage(id).await.map_err(RuntimeError::other)? {
        return Ok(());
    }
    tenants.mark_orphaned(id);
    let (Some(chain), Some(key)) = (entry(record, "tls.crt"), entry(record, "tls.key")) else { return Ok(()) };
    let certificate = CertificatePair::from_pem(chain, key).map_err(RuntimeError::other)?;
    tenants.set_certificate(id, &certificate).map_err(RuntimeError::other)
}

fn record_name(id: &str) -> String {
    format!("n-{}", records::uid_hash(id))
}

fn secrets(platform: &Client) -> Api<Secret> {
    Api::namespaced(platform.clone(), PLANES_NAMESPACE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_of_a_record_is_not_a_record() {
        let (pending, key) = (PendingRecords::default(), ObjectKey::new("team", "a"));
        pending.add(&key, "uid", "1.36.0", None);
        let mut moved = pending.first_of(&key).expect("a record");
        let mut renamed = moved.clone();
        moved.metadata.namespace = Some("team".to_owned());
        renamed.metadata.name = Some("a-ca".to_owned());
        assert_eq!((owner(&moved), owner(&renamed)), (None, None));
    }
}
