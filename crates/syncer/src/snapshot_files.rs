//! Streams the data of a snapshot's volumes into a file, and out of one (docs/adr/volumes.md#snapshot-files).
//!
//! # Guarantees
//! A file decides neither the host nor the groups of its data. They follow from its validated objects, the host's
//! settings and the team's quota.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::requests::{ClusterSnapshot, SnapshotVolumes};
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::json;
use allotment_store::Entry;
use allotment_volumes::{Chunks, Claim, Failure, Group, Sizes, Transfer};
use allotment_workloads::{Kind, Object};
use kube::{Api, Client, ResourceExt as _};
use tokio::time::Instant;

use crate::connections::within_timeout;

use crate::names::Source;
use crate::replica::{VirtualClusters, parse};
use crate::snapshot_data::{ClaimSpec, DataRecord, DataStore, SnapshotData, unavailable};
use crate::translate::mirror::default_storage_class;
use crate::volumes::{Import, Volumes, groups};

/// The time for which a step is repeated after a conflict or an outage. A client waits meanwhile.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum claims with data in one file. The record on the host has no room for many more.
const MAX_CLAIMS: usize = 512;
/// Maximum Pods whose placement rules are kept in memory. Further ones rarely name other claims.
const MAX_PODS: usize = 2048;

/// Access to the data of snapshots, for files. Every replica can make one.
#[derive(Clone)]
pub struct FileVolumes {
    replica: Arc<VirtualClusters>,
    platform: Client,
    store: DataStore,
    volumes: Volumes,
}

/// The data of one snapshot on its host.
pub struct FileData(SnapshotData);

/// The claims that an import must fill, before it has a host.
pub struct FileClaims {
    groups: Vec<Group>,
    specs: BTreeMap<String, ClaimSpec>,
}

impl FileClaims {
    /// Plans the data of these validated claims, which the validated `pods` mount.
    ///
    /// # Errors
    /// Fails if there are too many claims.
    pub fn plan(claims: &[Arc<Entry>], pods: &[Arc<Entry>]) -> Result<Self, Failure> {
        if claims.len() > MAX_CLAIMS {
            return Err(Failure::permanent(format!("the file has the data of more than {MAX_CLAIMS} claims")));
        }
        let mut specs = BTreeMap::new();
        let mut summaries = Vec::new();
        for claim in claims.iter().filter_map(|entry| parse(&entry.body())) {
            specs.insert(Source::of(Kind::PersistentVolumeClaim, &claim).copy_name(), ClaimSpec::of(&claim));
            // A parsed object can take many times its size.
            let metadata = json!({"namespace": (claim.namespace()), "name": (claim.name()), "uid": (claim.uid())});
            let modes = claim.field("spec.accessModes").clone();
            summaries.push(Object::new(json!({"metadata": metadata, "spec": {"accessModes": modes}})));
        }
        let pods = pods.iter().take(MAX_PODS).filter_map(|entry| parse(&entry.body()));
        Ok(FileClaims { groups: groups(&summaries, pods), specs })
    }
}

impl FileData {
    /// Returns each claim with the size of its files, which is 0 until the data is complete.
    pub fn claims(&self) -> impl Iterator<Item = (&Claim, u64)> {
        let record = &self.0.record;
        let size = |claim: &Claim| record.sizes.as_ref().and_then(|sizes| sizes.get(&claim.name)).copied();
        record.claims().map(move |claim| (claim, size(claim).unwrap_or_default()))
    }
}

impl FileVolumes {
    pub fn new(replica: Arc<VirtualClusters>, platform: Client) -> Self {
        let store = DataStore::new(replica.clone(), platform.clone());
        let volumes = Volumes::new(replica.clone(), platform.clone());
        FileVolumes { replica, platform, store, volumes }
    }

    /// Returns the complete data of a version that the caller may use.
    pub async fn find(&self, id: &str) -> Result<FileData, Failure> {
        self.store.find(id).await.map(FileData)
    }

    /// Returns the archive of a claim. The stream holds a share of `party` until it is dropped.
    pub async fn read(&self, party: &str, data: &FileData, claim: &Claim) -> Result<Chunks, Failure> {
        self.volumes.read(party, &data.0.place, claim).await
    }

    /// Reserves the storage for `claims` on the first of `hosts` that can take them, and returns that host.
    ///
    /// # Errors
    /// Fails with the refusal of the first host.
    pub async fn reserve(
        &self,
        snapshot: &ClusterSnapshot,
        hosts: &[&str],
        claims: &FileClaims,
    ) -> Result<String, Failure> {
        let mut refusal = None;
        for host in hosts {
            match self.reserve_on(snapshot, host, claims).await {
                Ok(()) => return Ok((*host).to_owned()),
                Err(failure) => refusal = refusal.or(Some(failure)),
            }
        }
        Err(refusal.unwrap_or_else(|| Failure::permanent("no host can take the data")))
    }

    /// Creates the namespace for the data, on the host that [`FileVolumes::reserve`] has returned.
    pub async fn create(
        &self,
        snapshot: &ClusterSnapshot,
        host: &str,
        claims: &FileClaims,
    ) -> Result<FileData, Failure> {
        let record = self.record_for(snapshot, host, claims).await?;
        retry(|| self.store.create(host, &record)).await.map(FileData)
    }

    /// Fills a claim from an untrusted archive, and returns the size of its files.
    pub async fn fill(&self, data: &FileData, claim: &Claim, archive: Chunks) -> Result<u64, Failure> {
        let SnapshotData { place, record } = &data.0;
        let targets = self.store.desired_claims(&place.host, record);
        let target = targets.get(&claim.name).ok_or_else(|| Failure::permanent("it has no target").of_claim(claim))?;
        let team = record.snapshot_key().map(|key| key.namespace).unwrap_or_default();
        self.volumes.fill(Import { id: &record.attempt, team: &team, place, claim, target }, archive).await
    }

    /// Records that all claims are filled, and returns the summary for the snapshot's status.
    pub async fn commit(&self, data: &FileData, sizes: &Sizes) -> Result<SnapshotVolumes, Failure> {
        Ok(retry(|| self.store.commit(&data.0, sizes.clone())).await?.summary())
    }

    /// Starts the deletion of what a failed import has created on a host.
    pub async fn delete(&self, snapshot: &ClusterSnapshot, host: &str) -> Result<(), Failure> {
        self.store.delete(host, &snapshot.desired_data_id()).await
    }

    async fn reserve_on(&self, snapshot: &ClusterSnapshot, host: &str, claims: &FileClaims) -> Result<(), Failure> {
        let record = self.record_for(snapshot, host, claims).await?;
        record.encode()?;
        let place = self.store.place(host, &record.id);
        let transfer = Transfer {
            id: record.attempt.clone(),
            team: snapshot.namespace().unwrap_or_default(),
            // The source is the file, which has no rules.
            source: place.clone(),
            target: place,
            groups: record.groups.clone(),
            targets: self.store.desired_claims(host, &record),
            is_source_shared: false,
            replaces_targets: true,
        };
        self.volumes.check(&transfer, None).await?;
        // The progress of the upload changes the snapshot all the time.
        retry(|| async {
            let current = self.read_again(snapshot).await?;
            self.store.reserve(&current, &record.id, host, record.reserved_bytes()).await
        })
        .await
    }

    /// Returns the record of the data on a host, if a cluster there could have these claims.
    async fn record_for(
        &self,
        snapshot: &ClusterSnapshot,
        host: &str,
        claims: &FileClaims,
    ) -> Result<DataRecord, Failure> {
        let connection = self.replica.connections.get(&self.platform, host).await;
        let connection = connection.ok().flatten().ok_or_else(|| unavailable(host))?;
        let settings = &connection.settings;
        if let Some(limit) = settings.limit("persistentvolumeclaims").filter(|limit| claims.specs.len() > *limit) {
            return Err(Failure::permanent(format!(
                "the file has the data of {} claims, but a cluster on host {host} can have {limit}; {}",
                claims.specs.len(),
                settings.audience().ask("raise the quota")
            )));
        }
        let mut offered = settings.storage_classes.clone();
        if offered.is_empty() {
            let classes = within_timeout(connection.api.list(Kind::StorageClass, "")).await;
            offered.extend(default_storage_class(classes.map_err(|_| unavailable(host))?.into_iter()));
        }

        let mut specs = claims.specs.clone();
        for claim in claims.groups.iter().flat_map(|group| &group.claims) {
            let Some(spec) = specs.get_mut(&claim.name) else { continue };
            // The empty name stands for the default class, unless the host offers static volumes under it.
            if spec.storage_class.is_empty() && !offered.contains(&spec.storage_class) {
                spec.storage_class = offered.first().cloned().unwrap_or_default();
            }
            if !offered.contains(&spec.storage_class) {
                let message = format!(
                    "host {host} does not offer the StorageClass {:?}; pass --storage-class with one of {offered:?}",
                    spec.storage_class
                );
                return Err(Failure::permanent(message).of_claim(claim));
            }
        }
        let id = snapshot.desired_data_id();
        let mut record = DataRecord {
            snapshot: ObjectKey::of(&snapshot.metadata).to_string(),
            // A snapshot accepts only one upload.
            attempt: format!("file/{id}"),
            id,
            groups: claims.groups.clone(),
            specs,
            sizes: None,
        };
        record.mark_default_class(&offered);
        Ok(record)
    }

    async fn read_again(&self, snapshot: &ClusterSnapshot) -> Result<ClusterSnapshot, Failure> {
        let ObjectKey { namespace, name } = ObjectKey::of(&snapshot.metadata);
        let snapshots = Api::<ClusterSnapshot>::namespaced(self.platform.clone(), &namespace);
        let found = within_timeout(snapshots.get_opt(&name)).await;
        let found = found.map_err(|_| Failure::transient("the platform's API does not respond"))?;
        let is_same = |it: &ClusterSnapshot| it.uid() == snapshot.uid() && it.metadata.deletion_timestamp.is_none();
        found.filter(is_same).ok_or_else(|| Failure::permanent("the snapshot was deleted"))
    }
}

/// Repeats a step while it fails transiently, for at most [`RETRY_TIMEOUT`].
async fn retry<T, F: Future<Output = Result<T, Failure>>>(step: impl Fn() -> F) -> Result<T, Failure> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match step().await {
            Err(failure) if failure.is_transient && Instant::now() < deadline => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
