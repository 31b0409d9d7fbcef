//! Moves the data of snapshots off a host that is drained with its volumes (docs/adr/volumes.md#moves).
//!
//! The snapshot's index first lists the new host beside the old one. Once the new host has verified data, one write
//! swaps the two. Whichever host is then the other one deletes its data. No Pod stops, and copies can start meanwhile.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::hosts::HostDrain;
use allotment_api::requests::ClusterSnapshot;
use allotment_core::snapshots::volumes::{DataEntry, DataIndex, DrainState, pending_id};
use allotment_framework::{Next, ObjectKey, Reconcile, ReconcileError};
use allotment_lifecycle::MoveOrder;
use allotment_macros::async_impl;
use allotment_volumes::{Failure, Status, Transfer};
use kube::ResourceExt as _;

use crate::host::Hosts;
use crate::lifecycle::move_checks::select_class;
use crate::snapshot_data::{DataRecord, DataStore, SnapshotData, find_missing_claim};

/// The interval while data moves. The check of each host also enqueues its snapshots.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The controller that moves the data. Its keys are those of ClusterSnapshots.
pub(crate) struct SnapshotDrains {
    hosts: Arc<Hosts>,
    store: DataStore,
}

/// One reconcile of one version's data.
struct Version<'a> {
    hosts: &'a Hosts,
    store: &'a DataStore,
    snapshot: &'a ClusterSnapshot,
    id: &'a str,
    entry: &'a DataEntry,
}

#[async_impl]
impl Reconcile for SnapshotDrains {
    fn name(&self) -> &'static str {
        "snapshot-drains"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Some(controllers) = self.hosts.leader.controllers() else { return Ok(Next::Change) };
        let snapshot = controllers.try_with_index(|state| state.cluster_snapshot(key).cloned()).flatten();
        // The snapshot's own controller deletes its data on both hosts, and reports a damaged index.
        let Some(snapshot) = snapshot.filter(|it| it.metadata.deletion_timestamp.is_none()) else {
            return Ok(Next::Change);
        };
        let Ok(index) = DataIndex::of(&snapshot) else { return Ok(Next::Change) };
        let mut next = Next::Change;
        for (id, entry) in &index.versions {
            let version = Version { hosts: &self.hosts, store: &self.store, snapshot: &snapshot, id, entry };
            let desired = Box::pin(version.advance()).await;
            if desired != *entry {
                let has_new_hosts = !desired.hosts().eq(entry.hosts());
                // The write fails if the snapshot has changed, and the next reconcile repeats it.
                let is_written = self.store.set_entry(&snapshot, id, Some(desired)).await.is_ok();
                return Ok(Next::After(if is_written && has_new_hosts { Duration::ZERO } else { POLL_INTERVAL }));
            }
            if entry.other_host.is_some() || entry.drain.progress.is_some() {
                next = Next::After(POLL_INTERVAL);
            }
        }
        Ok(next)
    }
}

impl SnapshotDrains {
    pub(crate) fn new(hosts: Arc<Hosts>) -> Self {
        let store = DataStore::new(hosts.leader.replica.clone(), hosts.leader.platform.clone());
        SnapshotDrains { hosts, store }
    }
}

impl Version<'_> {
    /// Takes the next step, and returns the entry that records it.
    async fn advance(&self) -> DataEntry {
        let mut desired = self.entry.clone();
        let drain = self.hosts.config(&desired.host).and_then(|config| config.spec.drain);
        let drain = drain.filter(|drain| MoveOrder::Drain(drain.clone()).has_volumes());
        let has_failed = drain.is_some() && desired.drain.failed_drain == drain;
        if !has_failed {
            desired.drain = DrainState::default();
        }
        let result = match (&drain, &self.entry.other_host) {
            (Some(drain), None) if !has_failed => self.start(drain, &mut desired).await,
            (Some(drain), Some(other)) if !has_failed && self.may_take(drain, other) => {
                let result = self.copy(other, &mut desired).await;
                if result.as_ref().is_err_and(|failure| !failure.is_transient) {
                    desired.drain.failed_drain = Some(drain.clone());
                }
                result
            }
            (_, Some(other)) => self.release(other, &mut desired).await,
            (_, None) => Ok(()),
        };
        match result {
            Err(failure) if !has_failed && failure.is_transient => desired.drain.progress = Some(failure.message),
            Err(failure) if !has_failed => desired.drain.obstacle = Some(failure.message),
            Ok(()) | Err(_) => {}
        }
        desired
    }

    /// Selects the new host, unless something refuses the transfer.
    async fn start(&self, drain: &HostDrain, desired: &mut DataEntry) -> Result<(), Failure> {
        let source = self.read_source().await?;
        if let Some(to) = &drain.to {
            self.hosts.listed_syncer(to)?;
        }
        let to = self.select_host(drain.to.as_deref())?;
        let record = self.record_on(&to, &source)?;
        self.hosts.leader.transfers.volumes.check(&self.transfer(&source, &to, &record), None).await?;
        desired.other_host = Some(to);
        Ok(())
    }

    /// Returns whether the drain still lets a host get the data.
    fn may_take(&self, drain: &HostDrain, host: &str) -> bool {
        let is_named = drain.to.as_deref().is_none_or(|to| to == host);
        // A host that is still being checked has no profile yet.
        let is_checked = self.hosts.listed_syncer(host).is_err_and(|failure| failure.is_transient);
        is_named && (is_checked || self.select_host(Some(host)).is_ok())
    }

    async fn copy(&self, to: &str, desired: &mut DataEntry) -> Result<(), Failure> {
        let source = self.read_source().await?;
        let target = self.store.create(to, &self.record_on(to, &source)?).await?;
        let transfers = &self.hosts.leader.transfers;
        if !target.record.is_complete() {
            // The reconciles poll.
            match transfers.drive(&self.transfer(&source, to, &target.record), || {}) {
                Status::Waiting(cause) => {
                    desired.drain.progress = Some(format!("waiting for {cause}"));
                    return Ok(());
                }
                Status::Running(progress) => {
                    desired.drain.progress = Some(format!("copied {progress} to host {to}"));
                    return Ok(());
                }
                Status::Failed(failure) => {
                    return Err(Failure::permanent(format!("{failure}. To try again, repeat the drain")));
                }
                Status::Done(sizes) => {
                    self.store.commit(&target, sizes).await?;
                }
            }
        }
        transfers.forget(&self.transfer_id(to)).await;
        if let Some(claim) = find_missing_claim(&target.record, &self.store.list_claims(&target.place).await?) {
            return Err(Failure::permanent(format!("the copy of claim {claim} was deleted on host {to}")));
        }
        desired.other_host = Some(std::mem::replace(&mut desired.host, to.to_owned()));
        Ok(())
    }

    /// Deletes the data on the host that has given it up, or that has not got all of it.
    async fn release(&self, other: &str, desired: &mut DataEntry) -> Result<(), Failure> {
        self.hosts.leader.transfers.forget(&self.transfer_id(other)).await;
        match self.hosts.listed_syncer(other) {
            Ok(_) => {
                // After a restore, the other host can be the only one with the data.
                if self.store.read(other, self.id).await?.is_some_and(|data| data.record.is_complete()) {
                    self.read_source().await?;
                }
                self.store.delete(other, self.id).await?;
            }
            Err(failure) if failure.is_transient => return Err(failure),
            // If the host returns, its sweep removes the data that the index does not list.
            Err(_) => {}
        }
        desired.other_host = None;
        Ok(())
    }

    /// Returns the data on the host from which copies read it, if none of it is missing.
    async fn read_source(&self) -> Result<SnapshotData, Failure> {
        let host = &self.entry.host;
        self.hosts.listed_syncer(host)?;
        if pending_id(self.snapshot).as_deref() == Some(self.id) {
            return Err(Failure::transient("waiting until the snapshot is complete"));
        }
        if let Some(data) = self.store.read(host, self.id).await?.filter(|data| data.record.is_complete())
            && find_missing_claim(&data.record, &self.store.list_claims(&data.place).await?).is_none()
        {
            return Ok(data);
        }
        Err(Failure::permanent(format!("host {host} no longer has all of its data; replace or delete the snapshot")))
    }

    fn select_host(&self, to: Option<&str>) -> Result<String, Failure> {
        let Some(controllers) = self.hosts.leader.controllers() else {
            return Err(Failure::permanent("the controllers are not running"));
        };
        let namespace = self.snapshot.namespace().unwrap_or_default();
        let same = self.hosts.names_of_same_cluster(&self.entry.host);
        let is_same = |name: &str| same.iter().any(|same| same == name);
        let selected = controllers.with_index(|it| it.select_data_host(&namespace, &self.entry.host, to, &is_same));
        selected.map_err(Failure::permanent)
    }

    /// Returns the description of the data on the host `to`, with that host's StorageClasses.
    fn record_on(&self, to: &str, source: &SnapshotData) -> Result<DataRecord, Failure> {
        let offered = self.hosts.listed_syncer(to)?.storage_classes();
        let mut record = source.record.clone();
        record.sizes = None;
        for claim in source.record.claims() {
            let Some(spec) = record.specs.get_mut(&claim.name) else { continue };
            let named = (!spec.is_default_class).then_some(spec.storage_class.as_str());
            let class = select_class(named, &offered, to).map_err(|cause| Failure::permanent(cause).of_claim(claim))?;
            spec.storage_class = class.to_owned();
        }
        Ok(record)
    }

    fn transfer(&self, source: &SnapshotData, to: &str, record: &DataRecord) -> Transfer {
        Transfer {
            id: self.transfer_id(to),
            team: self.snapshot.namespace().unwrap_or_default(),
            source: source.place.clone(),
            target: self.store.place(to, self.id),
            groups: record.groups.clone(),
            targets: self.store.desired_claims(to, record),
            is_source_shared: true,
            replaces_targets: true,
        }
    }

    /// Returns the ID of the transfer to a host. The data of a version never changes, so every attempt has the same.
    fn transfer_id(&self, to: &str) -> String {
        format!("drain/{}/{to}", self.id)
    }
}
