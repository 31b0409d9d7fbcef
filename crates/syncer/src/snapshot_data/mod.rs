//! Finds, creates, commits and deletes the data of snapshots on hosts (docs/adr/volumes.md#snapshot-data).
//!
//! Each version of a snapshot has a namespace of its own on a host. To give it data:
//!
//! 1. [`DataStore::reserve`] checks the quota, and lists the version in the ClusterSnapshot's index.
//! 2. [`DataStore::create`] makes the namespace, with a [`DataRecord`].
//! 3. A transfer or a file fills the claims of [`DataStore::desired_claims`].
//! 4. [`DataStore::commit`] records the sizes. Only then does [`DataStore::find`] return the data.
//!
//! # Guarantees
//! The name of a namespace derives from the version's ID, and its record must have that ID. So no ClusterSnapshot leads
//! to the data of another.

mod record;

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::requests::{ClusterSnapshot, SnapshotVolumes};
use allotment_core::snapshots::volumes::{DATA_INDEX, DataEntry, DataIndex};
use allotment_fields::Fields as _;
use allotment_framework::{ObjectKey, error_chain};
use allotment_machinery::json::Value;
use allotment_store::Tenant;
use allotment_volumes::{Failure, Place, Sizes};
use allotment_workloads::{Kind, Object};
use jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::{Client, ResourceExt as _};
use tracing::warn;

use crate::api::rejection;
use crate::connections::{Connection, within_timeout};
use crate::host_namespace::HostNamespace;
use crate::names::{CLUSTER, CLUSTER_ID, NAMESPACE_PREFIX, VirtualCluster, digest};
use crate::replica::VirtualClusters;
use crate::translate::volume_history::holds_data;
use crate::translate::{namespace, remove_annotation};
use crate::views::Claim;
pub(crate) use record::{ClaimSpec, DATA_RECORD, DataRecord};

/// Access to the data of snapshots. Every replica can make one.
#[derive(Clone)]
pub(crate) struct DataStore {
    replica: Arc<VirtualClusters>,
    platform: Client,
}

/// The data of one version on one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotData {
    pub(crate) place: Place,
    pub(crate) record: DataRecord,
}

/// Returns the name of the namespace with a version's data. It is the same on all hosts.
pub(crate) fn data_namespace(platform: &str, id: &str) -> String {
    format!("{NAMESPACE_PREFIX}snapshot-{}", digest(format!("{platform}/{id}").as_bytes()))
}

/// Names a claim of the record that is not among the filled volumes in `claims`.
pub(crate) fn find_missing_claim<'a>(record: &'a DataRecord, claims: &[Object]) -> Option<&'a str> {
    let is_intact = |claim: &&Object| holds_data(claim) && Claim(claim).phase() != "Lost";
    let missing = record.claims().find(|wanted| claims.iter().filter(is_intact).all(|it| it.name() != wanted.name))?;
    Some(&missing.title)
}

impl SnapshotData {
    /// Returns the summary in the snapshot's status.
    pub(crate) fn summary(&self) -> SnapshotVolumes {
        let mut volumes = SnapshotVolumes::default();
        volumes.host.clone_from(&self.place.host);
        volumes.claims = i64::try_from(self.record.specs.len()).unwrap_or(i64::MAX);
        volumes.bytes = i64::try_from(self.record.bytes()).unwrap_or(i64::MAX);
        volumes.reserved_bytes = self.record.reserved_bytes();
        volumes
    }
}

impl DataStore {
    pub(crate) fn new(replica: Arc<VirtualClusters>, platform: Client) -> Self {
        DataStore { replica, platform }
    }

    pub(crate) fn place(&self, host: &str, id: &str) -> Place {
        Place { host: host.to_owned(), namespace: data_namespace(&self.replica.platform, id) }
    }

    /// Returns the complete data of a version. The caller must have checked that its user may read that version.
    ///
    /// The failure is permanent if the data is gone, or if the version has none.
    pub(crate) async fn find(&self, id: &str) -> Result<SnapshotData, Failure> {
        let controllers = self.replica.directory.controllers().filter(|controllers| controllers.has_snapshot());
        let entry = controllers.and_then(|it| it.try_with_index(|state| state.snapshot_data(id)));
        let entry = entry.ok_or_else(|| Failure::transient("the platform has not listed the snapshots yet"))?;
        let gone = || {
            Failure::permanent("the snapshot was replaced or deleted, or has lost its data; see `allot get snapshots`")
        };
        let host = entry.ok_or_else(gone)?.host;
        self.read(&host, id).await?.filter(|data| data.record.is_complete()).ok_or_else(gone)
    }

    /// Reads a version's record from a host, whether or not it is complete. Data that is being deleted does not count.
    pub(crate) async fn read(&self, host: &str, id: &str) -> Result<Option<SnapshotData>, Failure> {
        let connection = self.connect(host).await?;
        let found = self.read_namespace(&connection, id).await?.filter(|(namespace, _)| !namespace.is_terminating());
        Ok(found.map(|(_, record)| SnapshotData { place: self.place(host, id), record }))
    }

    /// Returns when a host began to delete a version's data, if it has not finished.
    pub(crate) async fn deleted_at(&self, host: &str, id: &str) -> Result<Option<Timestamp>, Failure> {
        let connection = self.connect(host).await?;
        let found = self.read_namespace(&connection, id).await?;
        Ok(found.and_then(|(namespace, _)| namespace.time("metadata.deletionTimestamp")))
    }

    /// Lists the claims that a host has for a version.
    pub(crate) async fn list_claims(&self, place: &Place) -> Result<Vec<Object>, Failure> {
        let connection = self.connect(&place.host).await?;
        request(&connection, connection.api.list(Kind::PersistentVolumeClaim, &place.namespace)).await
    }

    /// Lists a version in the index of its snapshot, if the storage quota has room for it.
    pub(crate) async fn reserve(
        &self,
        snapshot: &ClusterSnapshot,
        id: &str,
        host: &str,
        bytes: i64,
    ) -> Result<(), Failure> {
        let index = DataIndex::of(snapshot).map_err(|damage| Failure::permanent(damage.to_string()))?;
        let reserved = index.versions.get(id).map_or(0, |entry| entry.reserved_bytes);
        let growth = bytes.saturating_sub(reserved);
        let settings = &self.connect(host).await?.settings;
        // The write must be cached before another check starts.
        let _lock = self.replica.check_snapshot_storage(snapshot, settings, bytes, growth).await?;
        self.set_entry(snapshot, id, Some(DataEntry::new(host, bytes))).await
    }

    /// Changes or removes a version in the index, unless the snapshot has changed since it was read.
    pub(crate) async fn set_entry(
        &self,
        snapshot: &ClusterSnapshot,
        id: &str,
        entry: Option<DataEntry>,
    ) -> Result<(), Failure> {
        let mut index = DataIndex::of(snapshot).map_err(|damage| Failure::permanent(damage.to_string()))?;
        if index.versions.get(id) == entry.as_ref() {
            return Ok(());
        }
        match entry {
            Some(entry) => index.versions.insert(id.to_owned(), entry),
            None => index.versions.remove(id),
        };
        let ObjectKey { namespace, name } = ObjectKey::of(&snapshot.metadata);
        let patch = Patch::Merge(serde_json::json!({"metadata": {
            "uid": snapshot.uid(), "resourceVersion": snapshot.resource_version(),
            "annotations": {DATA_INDEX: index.encode()},
        }}));
        let api = kube::Api::<ClusterSnapshot>::namespaced(self.platform.clone(), &namespace);
        let updated = within_timeout(api.patch(&name, &PatchParams::default(), &patch)).await;
        let updated = updated.map_err(|_| Failure::transient("waiting to record the place of the data"))?;
        if let Some(controllers) = self.replica.directory.controllers() {
            controllers.observe_snapshot(updated);
        }
        Ok(())
    }

    /// Ensures the namespace for `record`, whose `sizes` must be unset, and returns what the host has.
    ///
    /// If the namespace is from the same attempt, its record stays, and can be complete. One from another attempt is
    /// deleted first, and the failure is transient until it is gone.
    pub(crate) async fn create(&self, host: &str, record: &DataRecord) -> Result<SnapshotData, Failure> {
        let connection = self.connect(host).await?;
        let owner = self.owner(host, &record.id);
        let on_host = HostNamespace { api: &connection.api, cache: None, cluster: &owner };
        let record = match self.read_namespace(&connection, &record.id).await? {
            Some((namespace, existing)) if namespace.is_terminating() || existing.attempt != record.attempt => {
                request(&connection, on_host.delete(Kind::Namespace, &namespace)).await?;
                return Err(Failure::transient("waiting for the host to delete the data of an earlier attempt"));
            }
            Some((_, existing)) => existing,
            None => {
                let [(_, mut desired), ..] = namespace::access(&owner, &connection.settings, &connection.user);
                // With these, the sweep of any release would take the namespace for that of a deleted cluster.
                remove_annotation(&mut desired, CLUSTER);
                remove_annotation(&mut desired, CLUSTER_ID);
                desired.set_entry("metadata.annotations", DATA_RECORD, record.encode()?);
                request(&connection, connection.api.create(Kind::Namespace, desired)).await?;
                record.clone()
            }
        };
        request(&connection, on_host.ensure_permissions(&connection.settings, &connection.user)).await?;
        Ok(SnapshotData { place: self.place(host, &record.id), record })
    }

    /// Returns the claims that hold a version's data on a host, by their name.
    pub(crate) fn desired_claims(&self, host: &str, record: &DataRecord) -> BTreeMap<String, Value> {
        let owner = self.owner(host, &record.id);
        let mut claims = BTreeMap::new();
        for (name, spec) in &record.specs {
            let mut claim = owner.object(name);
            spec.render(&mut claim);
            claims.insert(name.clone(), claim);
        }
        claims
    }

    /// Records that every claim is filled and verified, and returns the complete data.
    pub(crate) async fn commit(&self, data: &SnapshotData, sizes: Sizes) -> Result<SnapshotData, Failure> {
        let connection = self.connect(&data.place.host).await?;
        let found = self.read_namespace(&connection, &data.record.id).await?;
        let is_same = |(namespace, record): &(Object, DataRecord)| {
            !namespace.is_terminating() && record.attempt == data.record.attempt
        };
        let Some((namespace, mut record)) = found.filter(is_same) else {
            return Err(Failure::permanent("the data was deleted on the host before it was complete"));
        };
        record.sizes = Some(sizes);
        let mut committed = namespace.to_value();
        committed.set_entry("metadata.annotations", DATA_RECORD, record.encode()?);
        request(&connection, connection.api.update(Kind::Namespace, "", committed)).await?;
        Ok(SnapshotData { place: data.place.clone(), record })
    }

    /// Starts the deletion of a version's data on a host. The host finishes it.
    pub(crate) async fn delete(&self, host: &str, id: &str) -> Result<(), Failure> {
        let connection = self.connect(host).await?;
        match self.read_namespace(&connection, id).await? {
            Some((namespace, _)) if !namespace.is_terminating() => {
                request(&connection, connection.api.delete(Kind::Namespace, &namespace, None)).await
            }
            _ => Ok(()),
        }
    }

    async fn read_namespace(&self, connection: &Connection, id: &str) -> Result<Option<(Object, DataRecord)>, Failure> {
        let owner = self.owner(&connection.config.name_any(), id);
        let found = request(connection, connection.api.get(Kind::Namespace, "", &owner.namespace)).await?;
        // A namespace with another mark is neither read nor deleted, and makes the creation fail.
        let Some(namespace) = found.filter(|namespace| owner.owns(namespace)) else { return Ok(None) };
        Ok(DataRecord::of(&namespace)?.filter(|record| record.id == id).map(|record| (namespace, record)))
    }

    /// Returns the identity whose mark the objects in a version's namespace have.
    fn owner(&self, host: &str, id: &str) -> VirtualCluster {
        VirtualCluster {
            tenant: Tenant::logical("snapshot"),
            key: ObjectKey::cluster_wide("snapshot"),
            uid: id.to_owned(),
            platform: self.replica.platform.clone(),
            host: host.to_owned(),
            namespace: data_namespace(&self.replica.platform, id),
        }
    }

    async fn connect(&self, host: &str) -> Result<Arc<Connection>, Failure> {
        match self.replica.connections.get(&self.platform, host).await {
            Ok(Some(connection)) => Ok(connection),
            Ok(None) => Err(Failure::permanent(format!("host {host} does not exist"))),
            Err(_) => Err(unavailable(host)),
        }
    }
}

/// Returns the failure for a host that does not respond. Tenants read it, so it leaves out the cause.
pub(crate) fn unavailable(host: &str) -> Failure {
    Failure::transient(format!("waiting for host {host}, which is unavailable; see `allot get hosts`"))
}

async fn request<T>(connection: &Connection, requests: impl Future<Output = kube::Result<T>>) -> Result<T, Failure> {
    within_timeout(requests).await.map_err(|error| {
        let host = connection.config.name_any();
        warn!(host, error = error_chain(&error), "a request for the data of a snapshot failed");
        if rejection(&error).is_none() {
            return unavailable(&host);
        }
        Failure::permanent(format!("host {host} rejects the snapshot's data; the platform's log has the cause"))
    })
}
