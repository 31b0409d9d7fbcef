//! Updates the indexes when a Cluster changes, and marks the affected objects for reconciling.
//!
//! Tenants change often, so adding one does not reindex or enqueue the others.

use std::sync::Arc;

use allotment_api::reasons::ConditionType;
use allotment_api::requests::{Cluster, ClusterSpec, ClusterStatus, Tenant};
use allotment_lifecycle::Whereabouts;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{MAX_DELETED_CLUSTERS, RequestIndex, provisioning_start, set_member, tenant_key};
use crate::api_groups::CLAIMS;
use crate::conditions::find;
use crate::fleet;
use crate::metadata::annotation;
use crate::nodes::mounts;
use crate::providers::gardener::{ShootFault, ShootReport};
use crate::providers::node_pool::{node_problem, node_version};
use crate::requests::cluster::stores_landscape;
use crate::requests::copies::{copy_failure, copy_progress};
use crate::requests::request::tenant_of;
use crate::requests::spares::{counted_for, is_spare};
use crate::write::ObjectKey;

/// A dedicated Cluster that a batch is about to create.
pub(crate) struct PlannedCluster {
    /// A key that no other Cluster has. The Cluster may have no name yet.
    pub(crate) key: ObjectKey,
    pub(crate) purposes: Vec<String>,
    /// The names of the provider and the profile.
    pub(crate) profile: (String, String),
}

impl RequestIndex {
    pub(super) fn set_cluster(&mut self, key: ObjectKey, cluster: Option<Arc<Cluster>>) {
        let old = self.clusters.remove(&key);
        let new = cluster;
        self.index_claims(&key, new.as_deref());
        self.index_host_names(&key, old.as_deref(), new.as_deref());
        let change = Change::between(old.as_deref(), new.as_deref());
        self.index(&key, &change);
        self.record_deletion(&change);
        if !change.only_tenants {
            self.dirty.access.extend(self.access_keys.by_cluster.get(&key).into_iter().flatten().cloned());
            for uid in change.both().filter_map(|cluster| cluster.metadata.uid.as_ref()) {
                self.dirty.access.extend(self.access_keys.live.get(uid).into_iter().flatten().cloned());
            }
        }
        // Changes to messages alone do not affect the scheduling indexes.
        let needs_reindex = !change.only_tenants || !change.removed.is_empty() || !change.added.is_empty();
        let affected: Vec<ObjectKey> = change.removed.iter().chain(change.added).map(tenant_key).collect();
        let spares = self.purposes_with_changed_spares(&change);
        let eligibility_changed = !change.only_tenants && self.eligibility_changed(&change);
        if !change.only_tenants && self.profile_capacity_changed(&change) {
            self.enqueue_waiting();
        }
        match new {
            Some(new) => {
                self.clusters.insert(key.clone(), new);
                self.dirty.clusters.insert(key.clone());
            }
            None => _ = self.dirty.clusters.remove(&key),
        }
        for purpose in spares {
            self.dirty.clusters.extend(self.warm_pool.unused.get(&purpose).into_iter().flatten().cloned());
            self.dirty.purposes.insert(purpose);
        }
        if (needs_reindex && self.reindex_cluster(&key)) || eligibility_changed {
            // Requests for other Purposes can neither join this Cluster nor create one in its place.
            let both = old.iter().chain(self.clusters.get(&key));
            let purposes = both.flat_map(|cluster| &cluster.spec.purposes).cloned().collect();
            self.enqueue_waiting_for(purposes);
        }
        for request in affected {
            self.update_waiting(&request);
            self.dirty.access.extend(self.access_keys.by_request.get(&request).into_iter().flatten().cloned());
            if self.requests.contains_key(&request) {
                self.dirty.requests.insert(request);
            }
        }
    }

    /// Adds a tenant provisionally until [`RequestIndex::forget_assumed`], so that the rest of a batch sees it. Enqueues
    /// nothing. Returns the previous tenant count.
    pub(crate) fn assume(&mut self, key: &ObjectKey, tenant: Tenant) -> usize {
        let Some(cluster) = self.clusters.get_mut(key).map(Arc::make_mut) else { return 0 };
        let before = cluster.spec.tenants.len();
        self.tenants.by_request.set_member(tenant.request_uid.clone(), key, true);
        cluster.spec.tenants.push(tenant);
        let profile = profile_key(cluster);
        self.count_tenants(profile, 1, true);
        self.reindex_cluster(key);
        before
    }

    /// Removes the assumed tenants by truncating the list to its previous length.
    pub(crate) fn forget_assumed(&mut self, key: &ObjectKey, before: usize) {
        let Some(cluster) = self.clusters.get_mut(key).map(Arc::make_mut) else { return };
        let profile = profile_key(cluster);
        let assumed = cluster.spec.tenants.split_off(before);
        self.count_tenants(profile, assumed.len(), false);
        for tenant in assumed {
            self.tenants.by_request.set_member(tenant.request_uid, key, false);
        }
        self.reindex_cluster(key);
    }

    /// Adds a Cluster to the counts that limits and strategies read, or removes it from them. Enqueues nothing.
    pub(crate) fn count_planned(&mut self, cluster: &PlannedCluster, present: bool) {
        for purpose in &cluster.purposes {
            set_member(&mut self.cluster_keys.by_purpose, purpose.clone(), &cluster.key, present);
        }
        set_member(&mut self.cluster_keys.by_profile, cluster.profile.clone(), &cluster.key, present);
        self.count_tenants(cluster.profile.clone(), 1, present);
    }

    fn index(&mut self, key: &ObjectKey, change: &Change<'_>) {
        for (cluster, tenants, present) in [(change.old, change.removed, false), (change.new, change.added, true)] {
            let Some(cluster) = cluster else { continue };
            if !change.only_tenants {
                for purpose in &cluster.spec.purposes {
                    set_member(&mut self.cluster_keys.by_purpose, purpose.clone(), key, present);
                }
                for purpose in cluster.spec.purposes.iter().filter(|_| cluster.spec.deletion_policy.is_none()) {
                    set_member(&mut self.cluster_keys.manually_created, purpose.clone(), key, present);
                }
                set_member(
                    &mut self.cluster_keys.by_provider,
                    cluster.spec.cluster_provider_ref.name.clone(),
                    key,
                    present,
                );
                set_member(&mut self.cluster_keys.by_profile, profile_key(cluster), key, present);
                if let Some(host) = Whereabouts::known(cluster).origin {
                    set_member(&mut self.links.leaving, host, key, present);
                }
                if let Some(host) = Whereabouts::known(cluster).destination {
                    set_member(&mut self.links.arriving, host, key, present);
                }
                self.dirty.purposes.extend(cluster.spec.purposes.iter().cloned());
            }
            self.count_tenants(profile_key(cluster), tenants.iter().filter(|tenant| !tenant.released).count(), present);
            if let Some(purpose) = counted_for(cluster) {
                set_member(&mut self.warm_pool.unused, purpose.clone(), key, present);
            }
            match present && stores_landscape(cluster) {
                true => self.links.stores.insert(key.clone()),
                false => self.links.stores.remove(key),
            };
            match (is_spare(cluster), present) {
                (true, true) => _ = self.warm_pool.all.insert(key.clone()),
                (true, false) => _ = self.warm_pool.all.remove(key),
                (false, _) => {}
            }
            for tenant in tenants.iter().filter(|tenant| !tenant.released) {
                self.tenants.by_request.set_member(tenant.request_uid.clone(), key, present);
                let orphan = present && !self.is_claimed(&tenant_key(tenant), &tenant.request_uid);
                set_member(&mut self.tenants.orphans, key.clone(), &tenant.request_uid, orphan);
            }
        }
    }

    /// Updates the tenant count of a profile.
    fn count_tenants(&mut self, key: (String, String), count: usize, present: bool) {
        let total = self.tenants.count_by_profile.entry(key.clone()).or_default();
        *total = if present { total.saturating_add(count) } else { total.saturating_sub(count) };
        if *total == 0 {
            self.tenants.count_by_profile.remove(&key);
        }
    }

    /// Returns whether the request with this UID, or its Grant, exists.
    fn is_claimed(&self, request: &ObjectKey, uid: &str) -> bool {
        self.requests.get(request).is_some_and(|request| request.metadata.uid.as_deref() == Some(uid))
            || self.grants.get(request).is_some_and(|grant| grant.spec.request_uid == uid)
    }

    /// Updates the orphan index after a request or Grant was created or deleted.
    pub(super) fn claim_changed(&mut self, request: &ObjectKey, uid: &str) {
        let Some(clusters) = self.tenants.by_request.get(uid).cloned() else { return };
        for cluster in clusters {
            // A tenant record with this UID may name a different request.
            let tenant = self.clusters.get(&cluster).and_then(|cluster| tenant_of(cluster, uid));
            if tenant.is_none_or(|tenant| tenant_key(tenant) != *request) {
                continue;
            }
            let orphan = !self.is_claimed(request, uid);
            set_member(&mut self.tenants.orphans, cluster.clone(), &uid.to_owned(), orphan);
            self.dirty.clusters.insert(cluster);
        }
    }

    fn record_deletion(&mut self, change: &Change<'_>) {
        let [old_uid, new_uid] =
            [change.old, change.new].map(|cluster| cluster.and_then(|cluster| cluster.metadata.uid.clone()));
        if let Some(old_uid) = old_uid.filter(|old_uid| Some(old_uid) != new_uid.as_ref()) {
            if self.deleted_clusters.len() == MAX_DELETED_CLUSTERS {
                self.deleted_clusters.pop_front();
            }
            self.deleted_clusters.push_back(old_uid);
        }
    }

    /// Returns whether the change affects which requests the Cluster accepts.
    fn eligibility_changed(&self, change: &Change<'_>) -> bool {
        let eligibility = |cluster: &Cluster| {
            let claims = annotation(&cluster.metadata, CLAIMS).map(str::to_owned);
            (self.unschedulable_reason(cluster), cluster.spec.purposes.clone(), claims)
        };
        change.old.map(eligibility) != change.new.map(eligibility) || change.postpones_deadline()
    }

    /// Returns whether the Cluster joins or leaves a profile with `maxClusters`, which affects any waiting request.
    fn profile_capacity_changed(&self, change: &Change<'_>) -> bool {
        let has_limit =
            |cluster: &&Cluster| self.profile_of(cluster).is_some_and(|profile| profile.profile.max_clusters.is_some());
        // A move that ends early frees the place that it had on its new host.
        let destination = change.old.and_then(|cluster| Whereabouts::known(cluster).destination);
        if destination.is_some()
            && destination != change.new.and_then(|cluster| Whereabouts::known(cluster).destination)
        {
            return true;
        }
        change.old.map(profile_key) != change.new.map(profile_key) && change.both().any(|cluster| has_limit(&cluster))
    }

    /// Returns the Purposes whose spares must be ranked again. Whether a spare is kept depends on all the others.
    fn purposes_with_changed_spares(&self, change: &Change<'_>) -> Vec<String> {
        let spare_state = |cluster: &Cluster| {
            let health = (fleet::is_usable(cluster), fleet::lacks_payload(cluster));
            counted_for(cluster).map(|purpose| (purpose.clone(), health, self.unschedulable_reason(cluster)))
        };
        let before = change.old.and_then(spare_state);
        let after = change.new.and_then(spare_state);
        let differs = before != after || (before.is_some() && change.postpones_deadline());
        [before, after].into_iter().flatten().map(|(purpose, ..)| purpose).filter(|_| differs).collect()
    }
}

fn profile_key(cluster: &Cluster) -> (String, String) {
    let reference = &cluster.spec.cluster_provider_ref;
    (reference.name.clone(), reference.profile.clone())
}

/// The creation, update or deletion of a Cluster.
struct Change<'a> {
    old: Option<&'a Cluster>,
    new: Option<&'a Cluster>,
    /// Whether only the tenants or informational fields differ.
    only_tenants: bool,
    /// The old state of the affected tenants: the changed ones if `only_tenants` is set, otherwise all.
    removed: &'a [Tenant],
    /// The new state of the affected tenants.
    added: &'a [Tenant],
}

impl<'a> Change<'a> {
    fn between(old: Option<&'a Cluster>, new: Option<&'a Cluster>) -> Self {
        let [mut removed, mut added] =
            [old, new].map(|cluster| cluster.map_or(&[][..], |cluster| cluster.spec.tenants.as_slice()));
        let only_tenants = old.zip(new).is_some_and(|(old, new)| equal_except_tenants(old, new));
        if only_tenants {
            // Tenants are appended or updated in place, so trim the common prefix and suffix.
            let front = removed.iter().zip(added).take_while(|(before, after)| before == after).count();
            (removed, added) = (&removed[front..], &added[front..]);
            let back =
                removed.iter().rev().zip(added.iter().rev()).take_while(|(before, after)| before == after).count();
            (removed, added) = (&removed[..removed.len() - back], &added[..added.len() - back]);
        }
        Change { old, new, only_tenants, removed, added }
    }

    /// Returns whether the provisioning deadline is lifted or moves later, which can reopen an overdue Cluster.
    fn postpones_deadline(&self) -> bool {
        let before = self.old.and_then(provisioning_start);
        before.is_some_and(|before| self.new.and_then(provisioning_start).is_none_or(|after| before < after))
    }

    fn both(&self) -> impl Iterator<Item = &'a Cluster> {
        self.old.into_iter().chain(self.new)
    }
}

/// Returns whether two versions of a Cluster are equal for its provider. Ignores tenants and the platform's status.
pub fn same_for_provider(old: &Cluster, new: &Cluster) -> bool {
    let ObjectMeta { uid, deletion_timestamp, annotations, labels, finalizers, .. } = &old.metadata;
    let meta = &new.metadata;
    let empty = ClusterStatus::default();
    let before = old.status.as_ref();
    let after = new.status.as_ref();
    let before = before.unwrap_or(&empty);
    let after = after.unwrap_or(&empty);
    let healthy = |status| find(status, ConditionType::ClusterHealthy);
    let ClusterSpec {
        cluster_provider_ref,
        cluster_config_ref,
        kubernetes,
        purposes,
        dedicated,
        tenants: _,
        deletion_policy: _,
        idle_grace: _,
        ceilings: _,
    } = &old.spec;
    let spec = &new.spec;
    (uid, deletion_timestamp, annotations) == (&meta.uid, &meta.deletion_timestamp, &meta.annotations)
        && (labels, finalizers) == (&meta.labels, &meta.finalizers)
        && (cluster_provider_ref, cluster_config_ref) == (&spec.cluster_provider_ref, &spec.cluster_config_ref)
        && (kubernetes, purposes, dedicated) == (&spec.kubernetes, &spec.purposes, &spec.dedicated)
        && (before.phase, &before.kubernetes) == (after.phase, &after.kubernetes)
        && before.provider_status == after.provider_status
        && healthy(&before.conditions) == healthy(&after.conditions)
}

fn equal_except_tenants(old: &Cluster, new: &Cluster) -> bool {
    let ObjectMeta { uid, deletion_timestamp, annotations, finalizers, .. } = &old.metadata;
    let meta = &new.metadata;
    let ClusterSpec {
        cluster_provider_ref,
        cluster_config_ref,
        kubernetes,
        purposes,
        dedicated,
        tenants: _,
        deletion_policy,
        idle_grace,
        ceilings,
    } = &old.spec;
    let spec = &new.spec;
    (uid, deletion_timestamp, annotations, finalizers)
        == (&meta.uid, &meta.deletion_timestamp, &meta.annotations, &meta.finalizers)
        && (cluster_provider_ref, cluster_config_ref, kubernetes, purposes)
            == (&spec.cluster_provider_ref, &spec.cluster_config_ref, &spec.kubernetes, &spec.purposes)
        && (dedicated, deletion_policy, idle_grace, ceilings)
            == (&spec.dedicated, &spec.deletion_policy, &spec.idle_grace, &spec.ceilings)
        && same_status(old.status.as_ref(), new.status.as_ref())
        && fleet::waiting_message(old) == fleet::waiting_message(new)
        && fleet::lacks_payload(old) == fleet::lacks_payload(new)
        && provisioning_start(old) == provisioning_start(new)
        && node_problem(old) == node_problem(new)
        && mounts::problem(old) == mounts::problem(new)
        && node_version(old) == node_version(new)
        && ShootReport::of(old) == ShootReport::of(new)
        && ShootFault::of(old) == ShootFault::of(new)
        && copy_failure(old) == copy_failure(new)
        && copy_progress(old) == copy_progress(new)
}

/// Compares the status fields that other decisions depend on. Ignores reasons and messages.
fn same_status(old: Option<&ClusterStatus>, new: Option<&ClusterStatus>) -> bool {
    let (Some(old), Some(new)) = (old, new) else { return old.is_none() && new.is_none() };
    let conditions = || old.conditions.iter().zip(&new.conditions);
    old.kubernetes == new.kubernetes
        && old.conditions.len() == new.conditions.len()
        && conditions().all(|(old, new)| (&old.type_, &old.status) == (&new.type_, &new.status))
}
