//! Updates the indexes when an object changes, and marks the affected objects for reconciling.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::names;
use allotment_api::requests::{
    AccessPolicy, AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, ObjectRef, Profile,
    Purpose,
};
use allotment_api::traits::{COMPUTE, VIRTUAL};

use super::waiting::needs_own_group;
use super::{ProfileEntry, RequestIndex, in_namespace, set_member, tenant_key};
use crate::access::people::holder_of;
use crate::metadata::annotation;
use crate::requests::Filling;
use crate::requests::copies::supports_snapshots;
use crate::requests::expressions::Equivalences;
use crate::requests::limits::is_operator_created;
use crate::requests::released::asks_to_delete_released;
use crate::requests::versions::SupportedVersions;
use crate::requests::virtual_clusters::has_trait;
use crate::write::ObjectKey;

impl RequestIndex {
    pub(super) fn set_provider(&mut self, name: String, provider: Option<ClusterProvider>) {
        if self.providers.get(&name).map(access_inputs) != provider.as_ref().map(access_inputs) {
            self.enqueue_provider_access(&name);
        }
        self.garden.is_dirty |=
            self.providers.get(&name).map(location_inputs) != provider.as_ref().map(location_inputs);
        let existed = self.providers.contains_key(&name);
        let profiles = provider.as_ref().map(|provider| profiles_of(provider, &self.equivalences));
        let created_or_deleted = existed != provider.is_some();
        put(&mut self.providers, name.clone(), provider);
        let mut changed = BTreeSet::new();
        {
            let empty = BTreeMap::new();
            let old = self.profiles.get(&name);
            let old = old.unwrap_or(&empty);
            let new = profiles.as_ref().unwrap_or(&empty);
            changed
                .extend(old.keys().chain(new.keys()).filter(|profile| old.get(*profile) != new.get(*profile)).cloned());
        }
        put(&mut self.profiles, name.clone(), profiles);
        if changed.is_empty() && !created_or_deleted {
            return;
        }
        let affected = match created_or_deleted {
            // A Cluster's status distinguishes an unpublished profile from a missing provider.
            true => self.cluster_keys.by_provider.get(&name).cloned().unwrap_or_default(),
            false => changed
                .into_iter()
                .filter_map(|profile| self.cluster_keys.by_profile.get(&(name.clone(), profile)))
                .flatten()
                .cloned()
                .collect(),
        };
        self.reindex(affected);
        self.enqueue_waiting();
    }

    /// Enqueues the active and pending AccessRequests for a provider's Clusters.
    fn enqueue_provider_access(&mut self, provider: &str) {
        for key in self.cluster_keys.by_provider.get(provider).into_iter().flatten() {
            let Some(cluster) = self.clusters.get(key) else { continue };
            let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
            let by_request = cluster.spec.tenants.iter().map(tenant_key);
            let by_request = by_request.filter_map(|request| self.access_keys.by_request.get(&request));
            let direct = self.access_keys.by_cluster.get(key).into_iter().chain(self.access_keys.live.get(uid));
            self.dirty.access.extend(by_request.chain(direct).flatten().cloned());
        }
    }

    pub(super) fn set_purpose(&mut self, name: String, purpose: Option<Purpose>) {
        match purpose.as_ref().and_then(|purpose| purpose.spec.warm) {
            Some(1..) => _ = self.warm_pool.purposes.insert(name.clone()),
            Some(_) | None => _ = self.warm_pool.purposes.remove(&name),
        }
        self.dirty.purposes.insert(name.clone());
        // The status and the spare's name change whenever a spare is used, and affect no other object.
        let unchanged = self.purpose(&name) == purpose.as_ref().map(|purpose| &purpose.spec)
            && self.purposes.get(&name).map(is_operator_created) == purpose.as_ref().map(is_operator_created);
        let groups = |purpose: Option<&Purpose>| {
            purpose.map(|purpose| purpose.spec.tenant_api_groups.clone()).unwrap_or_default()
        };
        if !unchanged && groups(self.purposes.get(&name)) != groups(purpose.as_ref()) {
            // The owners of API groups gain or lose permissions, although their Clusters do not change.
            let clusters =
                self.cluster_keys.by_purpose.get(&name).into_iter().flatten().filter_map(|key| self.clusters.get(key));
            let requests = clusters.flat_map(|cluster| &cluster.spec.tenants).map(tenant_key);
            self.dirty
                .access
                .extend(requests.filter_map(|key| self.access_keys.by_request.get(&key)).flatten().cloned());
        }
        if !unchanged && self.purposes.get(&name).map(ceiling_inputs) != purpose.as_ref().map(ceiling_inputs) {
            // The ceiling applies at once, although only a leader copies it to the Clusters.
            let clusters =
                self.cluster_keys.by_purpose.get(&name).into_iter().flatten().filter_map(|key| self.clusters.get(key));
            let active = clusters.filter_map(|cluster| self.access_keys.live.get(cluster.metadata.uid.as_ref()?));
            self.dirty.access.extend(active.flatten().cloned());
        }
        put(&mut self.purposes, name.clone(), purpose);
        if unchanged {
            return;
        }
        let affected = self.cluster_keys.by_purpose.get(&name).cloned().unwrap_or_default();
        self.reindex(affected);
        self.enqueue_waiting();
    }

    pub(super) fn set_equivalence(&mut self, name: String, traits: Option<Vec<String>>) {
        put(&mut self.equivalence_lists, name, traits);
        self.equivalences = Equivalences::of(self.equivalence_lists.values().map(Vec::as_slice));
        for (name, provider) in &self.providers {
            self.profiles.insert(name.clone(), profiles_of(provider, &self.equivalences));
        }
        // Spares may no longer satisfy their Purpose.
        self.dirty.clusters.extend(self.warm_pool.unused.values().flatten().cloned());
        self.enqueue_waiting();
    }

    pub(super) fn set_namespace(&mut self, name: String, labels: Option<BTreeMap<String, String>>) {
        if self.namespaces.get(&name) == labels.as_ref() {
            return;
        }
        put(&mut self.namespaces, name.clone(), labels);
        // Namespace labels determine which requests a Purpose or profile allows, and which manually created Clusters
        // a Purpose counts.
        self.dirty.requests.extend(self.waiting.in_namespace(&name).cloned());
        if self.garden.policy.has_bindings() {
            // A restriction can admit the namespace to a reserved Seed, which its granted requests report.
            self.dirty.requests.extend(in_namespace(&self.request_keys, &name).cloned());
        }
        let counts = |purpose: &str| {
            self.cluster_keys
                .manually_created
                .get(purpose)
                .is_some_and(|keys| in_namespace(keys, &name).next().is_some())
        };
        let affected = self.purposes.iter().filter(|(purpose, found)| {
            found.spec.namespace.as_ref() == Some(&name) || (found.spec.allowed_namespaces.is_some() && counts(purpose))
        });
        let affected: Vec<String> = affected.map(|(purpose, _)| purpose.clone()).collect();
        self.dirty.purposes.extend(affected.iter().cloned());
        self.enqueue_waiting_for(affected);
        // AccessPolicies also select namespaces by label.
        let access = self.access.range(ObjectKey::new(name.clone(), "")..);
        let access = access.map(|(key, _)| key).take_while(|key| key.namespace == name).cloned();
        self.dirty.access.extend(access);
    }

    pub(super) fn set_policy(&mut self, key: ObjectKey, policy: Option<Arc<AccessPolicy>>) {
        let unchanged =
            self.policies.get(&key).map(|policy| &policy.spec) == policy.as_ref().map(|policy| &policy.spec);
        let namespace = key.namespace.clone();
        put(&mut self.policies, key, policy);
        if unchanged {
            return;
        }
        // A policy affects AccessRequests from other namespaces whose target is in the policy's namespace.
        for index in [&self.access_keys.by_request, &self.access_keys.by_cluster] {
            let referred = index.range(ObjectKey::new(namespace.clone(), "")..);
            let referred = referred.take_while(|(target, _)| target.namespace == namespace);
            let access = referred.flat_map(|(_, access)| access).filter(|access| access.namespace != namespace);
            self.dirty.access.extend(access.cloned());
        }
    }

    pub(super) fn set_request(&mut self, key: ObjectKey, request: Option<Arc<ClusterRequest>>) {
        self.dirty.access.extend(self.access_keys.by_request.get(&key).into_iter().flatten().cloned());
        self.rejected.remove(&key);
        let new_uid = request.as_ref().and_then(|request| request.metadata.uid.clone());
        match request.is_some() {
            true => self.dirty.requests.insert(key.clone()),
            false => self.dirty.requests.remove(&key),
        };
        if request.as_deref().is_some_and(asks_to_delete_released) {
            if !self.deletes_released(&key.namespace) {
                let released = self.clusters_released_by(&key.namespace);
                self.dirty.clusters.extend(released);
            }
            self.deleting_released.insert(key.clone());
        } else {
            self.deleting_released.remove(&key);
        }
        let exists = request.is_some();
        let old = self.requests.put(key.clone(), request.clone());
        match (old.is_some(), exists) {
            (false, true) => _ = self.request_keys.insert(key.clone()),
            (true, false) => _ = self.request_keys.remove(&key),
            (true, true) | (false, false) => {}
        }
        let old_uid = old.and_then(|request| request.metadata.uid.clone());
        self.update_waiting(&key);
        self.claims_changed(&key, old_uid, new_uid);
    }

    /// Updates the orphan index if a request or Grant was created, replaced or deleted.
    fn claims_changed(&mut self, key: &ObjectKey, old_uid: Option<String>, new_uid: Option<String>) {
        let changed = old_uid != new_uid;
        for uid in [old_uid, new_uid].into_iter().flatten().filter(|_| changed) {
            self.claim_changed(key, &uid);
        }
    }

    pub(super) fn set_grant(&mut self, key: ObjectKey, grant: Option<Arc<ClusterRequestGrant>>) {
        self.dirty.access.extend(self.access_keys.by_request.get(&key).into_iter().flatten().cloned());
        let new_uid = grant.as_ref().map(|grant| grant.spec.request_uid.clone());
        let old_uid = self.grants.put(key.clone(), grant).map(|grant| grant.spec.request_uid.clone());
        self.claims_changed(&key, old_uid, new_uid);
        self.update_waiting(&key);
        if self.requests.contains_key(&key) {
            self.dirty.requests.insert(key);
        }
    }

    pub(super) fn set_access(&mut self, key: ObjectKey, access: Option<Arc<AccessRequest>>) {
        let old = self.access.remove(&key);
        let holder = access.as_deref().and_then(holder_of);
        put(&mut self.teams.holders, key.clone(), holder);
        if let Some(provider) = old.as_ref().and_then(|old| released_by(old, access.as_deref())) {
            // The provider has finished its cleanup, so a leftover entry may need pruning.
            let listed = |key: &&ObjectKey| self.clusters.get(*key).is_some_and(|cluster| has_leftovers(cluster));
            let clusters = self.cluster_keys.by_provider.get(provider).into_iter().flatten().filter(listed).cloned();
            self.dirty.clusters.extend(clusters);
        }
        for (access, present) in [(&old, false), (&access, true)] {
            if let Some(access) = access {
                self.index_access(&key, access, present);
            }
        }
        match access {
            Some(access) => {
                self.access.insert(key.clone(), access);
                self.dirty.access.insert(key);
            }
            None => _ = self.dirty.access.remove(&key),
        }
    }

    fn index_access(&mut self, key: &ObjectKey, access: &AccessRequest, present: bool) {
        let target_key = |reference: &Option<ObjectRef>| {
            reference.as_ref().map(|reference| {
                let namespace = reference.namespace.clone().unwrap_or_else(|| key.namespace.clone());
                ObjectKey::new(namespace, reference.name.clone())
            })
        };
        if let Some(request) = target_key(&access.spec.request_ref) {
            set_member(&mut self.access_keys.by_request, request.clone(), key, present);
            // A terminating ClusterRequest waits for its AccessRequests to be revoked.
            if self.requests.contains_key(&request) {
                self.dirty.requests.insert(request);
            }
        }
        if let Some(cluster) = target_key(&access.spec.cluster_ref) {
            set_member(&mut self.access_keys.by_cluster, cluster, key, present);
        }
        if let Some(uid) = annotation(&access.metadata, names::LIVE_IN) {
            set_member(&mut self.access_keys.live, uid.to_owned(), key, present);
            if let Some(cluster) = annotation(&access.metadata, names::LIVE_IN_NAME).and_then(ObjectKey::parse)
                && self.clusters.contains_key(&cluster)
            {
                self.dirty.clusters.insert(cluster);
            }
        }
    }

    /// Updates the `waiting` index for a request.
    pub(super) fn update_waiting(&mut self, key: &ObjectKey) {
        let group_before = self.waiting.group_at_limit(key);
        let request = self.requests.get(key);
        let unbound = request.filter(|request| {
            request.metadata.uid.as_ref().is_some_and(|uid| !self.tenants.by_request.contains_key(uid))
        });
        let next = match unbound {
            Some(request) => {
                let alone = needs_own_group(request)
                    || self.grants.contains_key(key)
                    || self.rejected.contains(key)
                    || self.has_unsigned_reference(key);
                self.waiting.insert(key, request, alone)
            }
            None => self.waiting.remove(key),
        };
        self.dirty.requests.extend(next);
        if self.waiting.group_at_limit(key) != group_before {
            // A spare may have to give way, or a Purpose may create the spare that it held back.
            self.enqueue_displaceable_spares();
            self.dirty.purposes.extend(self.warm_pool.purposes.iter().cloned());
        }
    }

    /// Enqueues all spares if a request waits for the capacity that they might use.
    fn enqueue_displaceable_spares(&mut self) {
        if self.waiting.first_at_limit().next().is_some() {
            self.dirty.clusters.extend(self.warm_pool.all.iter().cloned());
        }
    }

    /// Records that the API server rejects writes to this request. Until it changes, the request does not represent
    /// other waiting requests.
    pub fn record_rejected_write(&mut self, key: &ObjectKey) {
        if self.requests.contains_key(key) {
            self.rejected.insert(key.clone());
            self.update_waiting(key);
        }
    }

    /// Enqueues all waiting requests, and the Purposes that publish offers, or want or still have spares.
    pub(super) fn enqueue_waiting(&mut self) {
        self.dirty.all_waiting = true;
        self.dirty.purposes.extend(self.purposes.keys().cloned());
        self.enqueue_displaceable_spares();
        self.dirty.purposes.extend(self.warm_pool.purposes.iter().chain(self.warm_pool.unused.keys()).cloned());
    }

    /// Enqueues what a change of a ClusterSnapshot affects, given the Purposes that name it.
    pub(in crate::requests) fn enqueue_copies(&mut self, purposes: &[String]) {
        self.dirty
            .clusters
            .extend(purposes.iter().filter_map(|name| self.warm_pool.unused.get(name)).flatten().cloned());
        self.enqueue_waiting();
    }

    /// Enqueues the requests of unfilled copies, because they report whether their snapshot's data still exists.
    pub(in crate::requests) fn enqueue_unfilled(&mut self) {
        for cluster in self.cluster_keys.by_provider.values().flatten().filter_map(|key| self.clusters.get(key)) {
            if Filling::is_unfinished(cluster) {
                self.dirty.requests.extend(cluster.spec.tenants.iter().map(tenant_key));
            }
        }
    }

    /// Enqueues the requests that wait for any of these Purposes, and the Purposes that want spares.
    pub(super) fn enqueue_waiting_for(&mut self, purposes: Vec<String>) {
        self.dirty.purposes.extend(purposes.iter().cloned());
        self.dirty.waiting_for.extend(purposes);
        self.enqueue_displaceable_spares();
        self.dirty.purposes.extend(self.warm_pool.purposes.iter().cloned());
    }

    pub(crate) fn reindex(&mut self, keys: BTreeSet<ObjectKey>) {
        for key in &keys {
            self.reindex_cluster(key);
            for tenant in self.clusters.get(key).into_iter().flat_map(|cluster| &cluster.spec.tenants) {
                let request = tenant_key(tenant);
                if self.requests.contains_key(&request) {
                    self.dirty.requests.insert(request);
                }
            }
        }
        self.dirty.clusters.extend(keys);
    }
}

/// Returns the Purpose fields that the permission ceilings of its Clusters depend on.
fn ceiling_inputs(purpose: &Purpose) -> impl PartialEq {
    (&purpose.spec.permission_ceiling, purpose.spec.dedicated)
}

/// Returns the ClusterProvider fields that access decisions depend on.
fn access_inputs(provider: &ClusterProvider) -> impl PartialEq + use<> {
    let status = provider.status.clone().unwrap_or_default();
    let profiles = status.profiles.into_iter();
    let types: Vec<_> =
        profiles.map(|profile| (profile.name, profile.access_types, profile.access_by, profile.oidc)).collect();
    (status.ready, status.reason, status.message, types)
}

/// Returns the ClusterProvider fields that locations and reservations depend on.
fn location_inputs(provider: &ClusterProvider) -> impl PartialEq {
    (&provider.metadata.labels, &provider.spec)
}

fn profiles_of(provider: &ClusterProvider, equivalences: &Equivalences) -> BTreeMap<String, ProfileEntry> {
    let status = provider.status.clone().unwrap_or_default();
    // A terminating provider accepts no new Clusters.
    let ready = status.ready && provider.metadata.deletion_timestamp.is_none();
    let entry = |profile: Profile| {
        let traits = profile.supported_traits.iter().filter_map(|supported| supported.key());
        let traits: BTreeSet<String> = traits.map(|name| equivalences.canonical(name).to_owned()).collect();
        let is_virtual = has_trait(&profile, VIRTUAL);
        let implied = [COMPUTE, VIRTUAL].into_iter().filter(|_| is_virtual);
        let opt_in = implied.chain(profile.opt_in_trait.as_deref());
        let opt_in: BTreeSet<String> = opt_in.map(|name| equivalences.canonical(name).to_owned()).collect();
        let restrictions = provider.spec.restrictions.iter().filter(|restriction| restriction.applies_to(&profile));
        let entry = ProfileEntry {
            ready,
            provider: provider.metadata.name.clone().unwrap_or_default(),
            allowed_namespaces: restrictions.map(|restriction| restriction.allowed_namespaces.clone()).collect(),
            is_virtual,
            supports_copies: supports_snapshots(&provider.spec.package),
            traits_without_opt_in: (!opt_in.is_empty()).then(|| &traits - &opt_in),
            traits,
            versions: SupportedVersions::of(&profile.supported_versions),
            profile: profile.clone(),
        };
        (profile.name, entry)
    };
    status.profiles.into_iter().map(entry).collect()
}

/// Returns the ClusterProvider whose finalizer this update removed from an AccessRequest.
fn released_by<'a>(old: &'a AccessRequest, new: Option<&AccessRequest>) -> Option<&'a str> {
    let finalizers = |access: &'a AccessRequest| access.metadata.finalizers.iter().flatten();
    let provider = finalizers(old).find_map(|finalizer| finalizer.strip_prefix(names::PROVIDER_ACCESS_FINALIZER))?;
    let expected = names::provider_access_finalizer(provider);
    let remains = new.is_some_and(|new| new.metadata.finalizers.iter().flatten().any(|name| *name == expected));
    (!remains).then_some(provider)
}

fn has_leftovers(cluster: &Cluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| !status.leftovers.is_empty())
}

fn put<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => _ = map.insert(key, value),
        None => _ = map.remove(&key),
    }
}
