//! Copies a cluster's volumes into the data of a snapshot, watches that data, and deletes it
//! (docs/adr/volumes.md#snapshot-data).
//!
//! The checks come first. The entry in the snapshot's index then asks for the hold, which lasts until the snapshot has
//! recorded its outcome. All state is in that index and on the host, so any reconcile can continue the work.

use std::fmt;
use std::sync::Arc;

use allotment_api::reasons::HostCondition;
use allotment_api::requests::{Cluster, ClusterSnapshot, SnapshotVolumes};
use allotment_controllers::instance::read_instance;
use allotment_controllers::providers::{ClusterContext, SnapshotHosts, VolumeStep};
use allotment_core::metadata::is_forced;
use allotment_core::snapshots::volumes::{DataEntry, DataIndex, Presence};
use allotment_framework::ObjectKey;
use allotment_lifecycle::{Holder, MoveStatus, Record, STALL_TIMEOUT, SnapshotId, SnapshotRequest};
use allotment_macros::async_impl;
use allotment_volumes::{Failure, Place, Status, Transfer};
use jiff::Timestamp;
use kube::ResourceExt as _;

use crate::connections::has_passed;
use crate::host::Hosts;
use crate::lifecycle::hold::HoldState;
use crate::names::VirtualCluster;
use crate::snapshot_data::{ClaimSpec, DataRecord, DataStore, SnapshotData, find_missing_claim, unavailable};
use crate::volumes::Requester;

/// The leader's implementation of [`SnapshotHosts`].
pub(crate) struct HostedSnapshots {
    hosts: Arc<Hosts>,
    store: DataStore,
}

/// One reconcile of a version that is being taken.
struct Taking<'a> {
    hosts: &'a Hosts,
    store: &'a DataStore,
    snapshot: &'a ClusterSnapshot,
    id: &'a str,
    cluster: VirtualCluster,
}

impl fmt::Debug for HostedSnapshots {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("HostedSnapshots").finish_non_exhaustive()
    }
}

#[async_impl]
impl SnapshotHosts for HostedSnapshots {
    async fn take(&self, snapshot: &ClusterSnapshot, id: &str, source: &Cluster) -> VolumeStep {
        let replica = &self.hosts.leader.replica;
        let context = ClusterContext::of(source, None);
        let Some(tenant) = replica.directory.tenant(&ObjectKey::of(&source.metadata), &context.uid) else {
            return VolumeStep::Waiting("waiting for the source to be served".to_owned());
        };
        let cluster = VirtualCluster::new(&replica.platform, tenant, &context);
        let taking = Taking { hosts: &self.hosts, store: &self.store, snapshot, id, cluster };
        match Box::pin(taking.advance(source)).await {
            Ok(step) => step,
            Err(failure) if failure.is_transient => VolumeStep::Waiting(failure.message),
            Err(failure) => VolumeStep::Refused(failure.message),
        }
    }

    async fn observe(&self, snapshot: &ClusterSnapshot, id: &str, taken: &SnapshotVolumes) -> Presence {
        let entry = match DataIndex::of(snapshot) {
            Ok(mut index) => index.versions.remove(id),
            Err(damage) => return Presence::Lost(damage.to_string()),
        };
        let expected = entry.as_ref().map_or(&taken.host, |entry| &entry.host);
        let presence = self.locate(expected, id).await;
        // A restore can drop the entry, or bring back one from before a drain.
        if let Presence::OnHost(host) = &presence
            && entry.as_ref().is_none_or(|entry| entry.host != *host)
            && self.store.set_entry(snapshot, id, Some(DataEntry::new(host, taken.reserved_bytes))).await.is_err()
        {
            return Presence::Unknown;
        }
        presence
    }

    async fn release(&self, snapshot: &ClusterSnapshot, id: &str) -> Result<(), String> {
        self.hosts.leader.transfers.forget(&transfer_id(id)).await;
        let entry = DataIndex::known(snapshot).versions.remove(id);
        // The sweep of each host keeps the data that stays here for a while, and then deletes it.
        if !self.is_deletion_in_doubt(snapshot).await? {
            for host in entry.iter().flat_map(DataEntry::hosts) {
                if let Err(failure) = self.delete_on(host, id).await
                    && !is_forced(&snapshot.metadata)
                {
                    return Err(failure.message);
                }
            }
        }
        self.store.set_entry(snapshot, id, None).await.map_err(|failure| failure.message)
    }
}

impl HostedSnapshots {
    pub(crate) fn new(hosts: Arc<Hosts>) -> Self {
        let store = DataStore::new(hosts.leader.replica.clone(), hosts.leader.platform.clone());
        HostedSnapshots { hosts, store }
    }

    /// Looks for complete data on the expected host, and then on the others.
    async fn locate(&self, expected: &str, id: &str) -> Presence {
        let has_data = |host: &str| self.hosts.syncer(host).is_some_and(|it| it.complete_snapshot_data(id).is_some());
        if has_data(expected) {
            return Presence::OnHost(expected.to_owned());
        }
        let cause = match self.find_damage(expected, id).await {
            Ok(None) => return Presence::OnHost(expected.to_owned()),
            Ok(Some(cause)) => cause,
            Err(_) => return Presence::Unknown,
        };
        let mut others = self.hosts.all_configs().into_iter().map(|config| config.name_any());
        others.find(|host| has_data(host)).map_or(Presence::Lost(cause), Presence::OnHost)
    }

    /// Says what a host lacks of a version's data. It asks the host itself, because the cache can be behind.
    async fn find_damage(&self, host: &str, id: &str) -> Result<Option<String>, Failure> {
        if self.is_removed(host) {
            return Ok(Some(format!("host {host}, which had the data of the volumes, was removed")));
        }
        require_connection(&self.hosts, host)?;
        let Some(data) = self.store.read(host, id).await?.filter(|data| data.record.is_complete()) else {
            return Ok(Some(format!("host {host} no longer has the data of the volumes")));
        };
        let claims = self.store.list_claims(&data.place).await?;
        let missing = find_missing_claim(&data.record, &claims);
        Ok(missing.map(|claim| format!("host {host} no longer has the data of claim {claim}")))
    }

    async fn delete_on(&self, host: &str, id: &str) -> Result<(), Failure> {
        // The data stays until the host is added again.
        if self.is_removed(host) || self.hosts.is_declared_lost(host) {
            return Ok(());
        }
        require_connection(&self.hosts, host)?;
        self.store.delete(host, id).await
    }

    fn is_removed(&self, host: &str) -> bool {
        let are_listed = self.hosts.configs("").is_some();
        are_listed && self.hosts.config(host).is_none()
    }

    /// Returns whether the snapshot was deleted while another instance of the platform may have used its data.
    async fn is_deletion_in_doubt(&self, snapshot: &ClusterSnapshot) -> Result<bool, String> {
        let Some(deleted) = &snapshot.metadata.deletion_timestamp else { return Ok(false) };
        let leader = &self.hosts.leader;
        let instance =
            read_instance(&leader.platform).await.map_err(|_| "waiting for the platform's API".to_owned())?;
        Ok(instance.predates_takeover(deleted.0, leader.env.now()))
    }
}

impl Taking<'_> {
    async fn advance(&self, source: &Cluster) -> Result<VolumeStep, Failure> {
        let lifecycle = Record::of(source).map_err(damaged)?;
        let is_moving = matches!(lifecycle.move_status(), Some(MoveStatus::Leaving { .. }));
        let entry = DataIndex::of(self.snapshot).map_err(damaged)?.versions.remove(self.id);
        if entry.as_ref().is_some_and(|entry| is_moving || entry.host != self.cluster.host) {
            return Err(Failure::permanent("the source has moved to another host meanwhile; take the snapshot again"));
        }
        if entry.is_none() && (is_moving || lifecycle.holder() == Some(Holder::Move)) {
            return Ok(VolumeStep::Waiting("waiting for the source to arrive on its new host".to_owned()));
        }
        require_connection(self.hosts, &self.cluster.host)?;

        let snapshot = SnapshotId { name: self.snapshot.name_any(), id: self.id.to_owned() };
        let request = SnapshotRequest { snapshot, interrupts_jobs: self.snapshot.spec.interrupt_jobs };
        let state = HoldState::observe(self.hosts, &self.cluster, &lifecycle, &request).await;
        match state.map_err(|_| Failure::transient("waiting for the source's objects"))? {
            HoldState::Blocked(work) => Err(Failure::permanent(format!(
                "{work} is running, and would fail when the Pods stop; wait until it has finished, or accept that with \
                 --interrupt-jobs (spec.interruptJobs)"
            ))),
            HoldState::Overdue(obstacle) => Err(Failure::permanent(obstacle.to_string())),
            HoldState::Waiting(cause) if entry.is_some() => Ok(VolumeStep::Waiting(cause)),
            HoldState::Held { id: attempt } if entry.is_some() => self.copy(attempt).await,
            HoldState::Waiting(_) | HoldState::Held { .. } => {
                let record = self.plan(String::new()).await?;
                self.check_trial(&record)?;
                self.reserve(&record).await?;
                Ok(VolumeStep::Waiting("waiting for the Pods to stop".to_owned()))
            }
        }
    }

    /// Checks the claims that have data now.
    async fn plan(&self, attempt: String) -> Result<DataRecord, Failure> {
        let volumes = &self.hosts.leader.transfers.volumes;
        let plan = volumes.plan(&self.cluster).await?;
        let mut record = DataRecord {
            snapshot: ObjectKey::of(&self.snapshot.metadata).to_string(),
            id: self.id.to_owned(),
            attempt,
            groups: plan.groups,
            specs: plan.copies.iter().map(|(name, copy)| (name.clone(), ClaimSpec::of(copy))).collect(),
            sizes: None,
        };
        let syncer = self.hosts.syncer(&self.cluster.host).ok_or_else(|| unavailable(&self.cluster.host))?;
        record.mark_default_class(&syncer.storage_classes());
        record.encode()?;
        volumes.check(&self.transfer(&record), None).await?;
        Ok(record)
    }

    fn check_trial(&self, record: &DataRecord) -> Result<(), Failure> {
        let leader = &self.hosts.leader;
        // A repeated replacement has the same ID.
        let id = format!("{}/{}", transfer_id(self.id), self.snapshot.metadata.generation.unwrap_or_default());
        let requester = Requester { id, nonce: leader.env.entropy.uid(), notify: self.notifier() };
        leader.transfers.trials.check(&self.transfer(record), requester)
    }

    /// Reserves the storage of the claims. That asks for the hold.
    async fn reserve(&self, record: &DataRecord) -> Result<(), Failure> {
        self.store.reserve(self.snapshot, self.id, &self.cluster.host, record.reserved_bytes()).await
    }

    /// Returns a function that causes the snapshot's next reconcile.
    fn notifier(&self) -> impl Fn() + Send + Sync + use<> {
        let controllers = self.hosts.leader.controllers.get().cloned().unwrap_or_default();
        let key = ObjectKey::of(&self.snapshot.metadata);
        move || {
            if let Some(controllers) = controllers.upgrade() {
                controllers.reconcile_snapshot(&key);
            }
        }
    }

    /// Copies the volumes while the hold with the ID `attempt` lasts.
    async fn copy(&self, attempt: String) -> Result<VolumeStep, Failure> {
        let host = &self.cluster.host;
        let transfers = &self.hosts.leader.transfers;
        let existing = self.store.read(host, self.id).await?.filter(|data| data.record.attempt == attempt);
        let record = match existing {
            Some(data) if data.record.is_complete() => return Ok(complete(&data)),
            Some(data) => data.record,
            None => {
                // Pods may have written to the claims since an earlier attempt, and others may have got a volume.
                transfers.forget(&transfer_id(self.id)).await;
                let deleted_at = self.store.deleted_at(host, self.id).await?;
                check_deletion(&self.store.place(host, self.id), deleted_at, self.hosts.leader.env.now())?;
                let record = self.plan(attempt).await?;
                self.reserve(&record).await?;
                record
            }
        };
        let data = self.store.create(host, &record).await?;
        match transfers.drive(&self.transfer(&data.record), self.notifier()) {
            Status::Waiting(cause) => Ok(VolumeStep::Waiting(format!("waiting for {cause}"))),
            Status::Running(progress) => Ok(VolumeStep::Waiting(format!("copying the volumes: {progress}"))),
            Status::Failed(failure) => Ok(VolumeStep::Refused(failure.message)),
            Status::Done(sizes) => {
                let committed = self.store.commit(&data, sizes).await?;
                transfers.forget(&transfer_id(self.id)).await;
                Ok(complete(&committed))
            }
        }
    }

    fn transfer(&self, record: &DataRecord) -> Transfer {
        let host = &self.cluster.host;
        Transfer {
            id: transfer_id(self.id),
            team: self.snapshot.namespace().unwrap_or_default(),
            source: Place { host: host.clone(), namespace: self.cluster.namespace.clone() },
            target: self.store.place(host, self.id),
            groups: record.groups.clone(),
            targets: self.store.desired_claims(host, record),
            is_source_shared: false,
            replaces_targets: true,
        }
    }
}

/// Returns the ID of a version's transfer. Each attempt gets a new namespace, so no claim outlasts it.
fn transfer_id(id: &str) -> String {
    format!("snapshot/{id}")
}

/// Fails if the stopped Pods have waited too long for the host to delete the data of an earlier attempt.
fn check_deletion(place: &Place, deleted_at: Option<Timestamp>, now: Timestamp) -> Result<(), Failure> {
    if deleted_at.is_none_or(|time| now.duration_since(time) <= STALL_TIMEOUT) {
        return Ok(());
    }
    let Place { host, namespace } = place;
    Err(Failure::permanent(format!(
        "host {host} does not finish deleting the data of an earlier attempt in its namespace {namespace}; take the \
         snapshot again"
    )))
}

fn complete(data: &SnapshotData) -> VolumeStep {
    let claims = data.record.claims().map(|claim| claim.uid.clone()).collect();
    VolumeStep::Complete { volumes: data.summary(), claims }
}

/// Fails at once for a host that is known to be down, so that no worker waits for it.
fn require_connection(hosts: &Hosts, host: &str) -> Result<(), Failure> {
    if hosts.config(host).is_some_and(|config| has_passed(&config, HostCondition::Connected)) {
        return Ok(());
    }
    Err(unavailable(host))
}

fn damaged(damage: impl fmt::Display) -> Failure {
    Failure::permanent(damage.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stuck_deletion_ends_the_snapshot_and_so_its_hold() {
        let place = Place { host: "lab".to_owned(), namespace: "data".to_owned() };
        let start = Timestamp::UNIX_EPOCH;
        assert_eq!(check_deletion(&place, None, Timestamp::MAX), Ok(()));
        assert_eq!(check_deletion(&place, Some(start), start + STALL_TIMEOUT), Ok(()));
        let failure = check_deletion(&place, Some(start), start + STALL_TIMEOUT * 2).unwrap_err();
        assert!(!failure.is_transient, "{failure}");
    }
}
