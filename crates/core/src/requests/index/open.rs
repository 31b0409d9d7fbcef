//! Indexes the Clusters that accept requests by their eligibility. The `select` module chooses among them.

use std::collections::BTreeSet;

use allotment_api::requests::Cluster;

use super::{MAX_TENANT_RECORDS, RequestIndex, Reservation, live_tenants, once_dedicated, running_version, set_member};
use crate::requests::copies::copied_snapshot;
use crate::requests::select::manual_namespace;
use crate::requests::spares::is_spare;
use crate::write::ObjectKey;

/// The properties that determine whether a request can join a shared Cluster, apart from capacity and age.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shape {
    pub(crate) purposes: BTreeSet<String>,
    pub(crate) provider: String,
    pub(crate) profile: String,
    pub(crate) version: String,
    /// Whether the Cluster is a spare. Spares rank last; otherwise every request would use one up.
    pub(crate) spare: bool,
    /// The Cluster's namespace, if it was created manually.
    pub(crate) manual_namespace: Option<String>,
    pub(crate) reservations: Vec<Reservation>,
}

/// A Cluster's entry in the `shared` or `spares` index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    Shared { shape: Shape, tenants: usize },
    Spare { purposes: BTreeSet<String> },
}

impl Slot {
    /// Drops the tenant count, which affects ranking but not eligibility.
    fn without_tenant_count(self) -> Self {
        match self {
            Slot::Shared { shape, tenants: _ } => Slot::Shared { shape, tenants: 0 },
            Slot::Spare { purposes } => Slot::Spare { purposes },
        }
    }
}

impl RequestIndex {
    /// Updates a Cluster's index entries, or removes them if it was deleted.
    ///
    /// Returns whether the outcome of unbound requests can change. A different tenant count alone does not change it.
    pub(super) fn reindex_cluster(&mut self, key: &ObjectKey) -> bool {
        self.index_shoot_name(key);
        let class_changed = self.update_class(key);
        self.garden.is_dirty |= class_changed && self.locates_host(key);
        let slot = self.clusters.get(key).and_then(|cluster| self.slot_of(cluster));
        if self.open.slots.get(key) == slot.as_ref() {
            return class_changed;
        }
        let old_slot = self.open.slots.remove(key);
        for (slot, present) in [(&old_slot, false), (&slot, true)] {
            match slot {
                Some(Slot::Shared { shape, tenants }) => {
                    set_member(&mut self.open.shared, shape.clone(), &(*tenants, key.clone()), present);
                }
                Some(Slot::Spare { purposes }) => set_member(&mut self.open.dedicated, purposes.clone(), key, present),
                None => {}
            }
        }
        if let Some(slot) = slot.clone() {
            self.open.slots.insert(key.clone(), slot);
        }
        class_changed || old_slot.map(Slot::without_tenant_count) != slot.map(Slot::without_tenant_count)
    }

    /// Returns the slot of a Cluster that accepts requests. The provisioning deadline is checked during selection.
    pub(super) fn slot_of(&self, cluster: &Cluster) -> Option<Slot> {
        if self.unschedulable_reason(cluster).is_some() {
            return None;
        }
        let spec = &cluster.spec;
        let purposes: BTreeSet<String> = spec.purposes.iter().cloned().collect();
        match spec.dedicated {
            Some(true) => spec.tenants.is_empty().then_some(Slot::Spare { purposes }),
            Some(false) if once_dedicated(cluster) || copied_snapshot(cluster).is_some() => None,
            Some(false) => {
                let tenants = live_tenants(cluster);
                self.has_capacity(cluster).then(|| Slot::Shared {
                    shape: Shape {
                        purposes,
                        provider: spec.cluster_provider_ref.name.clone(),
                        profile: spec.cluster_provider_ref.profile.clone(),
                        version: running_version(cluster).to_owned(),
                        spare: is_spare(cluster),
                        manual_namespace: manual_namespace(cluster),
                        reservations: self.cluster_reservations(cluster),
                    },
                    tenants,
                })
            }
            None => None,
        }
    }

    /// Returns whether a shared Cluster can accept another tenant.
    pub(crate) fn has_capacity(&self, cluster: &Cluster) -> bool {
        let max_tenants = cluster
            .spec
            .purposes
            .iter()
            .filter_map(|name| usize::try_from(self.purpose(name)?.max_tenants?).ok())
            .min()
            .unwrap_or(MAX_TENANT_RECORDS);
        live_tenants(cluster) < max_tenants && cluster.spec.tenants.len() < MAX_TENANT_RECORDS
    }
}
