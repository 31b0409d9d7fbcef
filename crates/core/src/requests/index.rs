//! An incrementally updated index of the objects that decisions read.
//!
//! Shared Clusters that accept requests are grouped by [`Shape`] and ordered by tenant count within a group. A decision
//! therefore examines a few dozen groups, regardless of the number of Clusters. All Clusters are also grouped by
//! [`ClusterClass`], to compute findings. The `select` module queries these indexes.

mod batch_queue;
mod change;
mod claims;
mod cluster_classes;
mod clusters;
mod garden;
mod hosts;
mod key_map;
mod location;
mod location_rule;
mod object;
mod open;
mod parts;
mod remote_seeds;
mod teams;
mod waiting;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use allotment_api::reasons::{ClusterConditionReason, ConditionType};
use allotment_api::requests::{
    AccessPolicy, AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, Profile, Purpose,
    PurposeSpec, Tenant,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::jiff::Timestamp;

use super::copies::CopyInputs;
use super::expressions::Equivalences;
use super::queue::{QueueOrder, Rank};
use super::versions::{SupportedVersions, Version};
use crate::conditions::{find, is_true};
use crate::dependents::Links;
use crate::selectors::selects;
use crate::write::ObjectKey;

pub(crate) use batch_queue::BatchQueue;
pub(crate) use cluster_classes::{ClusterClass, Origin};
pub(crate) use clusters::PlannedCluster;
pub use clusters::same_for_provider;
use garden::Garden;
pub(crate) use garden::Reservation;
pub use hosts::is_closed_to_others;
pub(crate) use key_map::KeyMap;
pub(crate) use location_rule::Violation;
pub use object::{Object, ObjectKind};
pub(crate) use open::Shape;
use parts::{AccessKeys, Classes, ClusterKeys, Dirty, OpenClusters, Tenants, WarmPool};
pub use teams::TeamEntry;
use waiting::Waiting;

/// Maximum number of tenants per Cluster, including released ones. They must all fit in one object.
pub const MAX_TENANT_RECORDS: usize = 1000;
/// Number of deleted Cluster UIDs to remember. Each is needed for only a minute.
const MAX_DELETED_CLUSTERS: usize = 1000;
/// Default time that a new Cluster has to become healthy.
pub(crate) const DEFAULT_PROVISIONING_DEADLINE_SECS: i64 = 30 * 60;

/// Default number of requests that are reconciled on behalf of a group of equivalent waiting requests. It exceeds the
/// worker count, so workers stay busy when capacity becomes available.
const DEFAULT_REPRESENTATIVES: usize = 32;

/// Rate limit for status writes that change only the findings.
const MAX_FINDING_UPDATES_PER_SEC: usize = 100;

/// The objects that need reconciling because one of their inputs changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirtyKeys {
    /// ClusterRequests, in queue order.
    pub requests: Vec<ObjectKey>,
    /// Clusters.
    pub clusters: Vec<ObjectKey>,
    /// AccessRequests.
    pub access: Vec<ObjectKey>,
    /// Purposes, by name.
    pub purposes: Vec<ObjectKey>,
}

/// A profile with parsed versions and canonical trait names.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ProfileEntry {
    pub(crate) ready: bool,
    pub(crate) traits: BTreeSet<String>,
    /// Whether the Clusters are virtual, so that each has one tenant.
    pub(crate) is_virtual: bool,
    /// Whether the provider can start a Cluster from a ClusterSnapshot.
    pub(crate) supports_copies: bool,
    /// The traits without those that opt in, if the profile has an `optInTrait` or is virtual.
    pub(crate) traits_without_opt_in: Option<BTreeSet<String>>,
    pub(crate) versions: SupportedVersions,
    /// The selectors that a request's namespace must match, from the ClusterProvider's `spec.restrictions`.
    pub(crate) allowed_namespaces: Vec<LabelSelector>,
    pub(crate) provider: String,
    pub(crate) profile: Profile,
}

/// The indexed objects that decisions read.
#[derive(Clone, Debug)]
pub struct RequestIndex {
    pub(crate) providers: BTreeMap<String, ClusterProvider>,
    pub(crate) purposes: BTreeMap<String, Purpose>,
    equivalence_lists: BTreeMap<String, Vec<String>>,
    pub(crate) equivalences: Equivalences,
    pub(crate) namespaces: BTreeMap<String, BTreeMap<String, String>>,
    pub(crate) clusters: KeyMap<ObjectKey, Arc<Cluster>>,
    /// The names of former logins that a team can give to another person.
    pub(crate) released_names: BTreeSet<String>,
    pub(crate) requests: KeyMap<ObjectKey, Arc<ClusterRequest>>,
    /// The keys of `requests`, in order.
    pub(crate) request_keys: BTreeSet<ObjectKey>,
    /// The requests that ask for the deletion of their namespace's released data.
    pub(super) deleting_released: BTreeSet<ObjectKey>,
    pub(super) namespace_states: BTreeMap<String, super::survival::NamespaceState>,
    pub(crate) grants: KeyMap<ObjectKey, Arc<ClusterRequestGrant>>,
    pub(crate) access: BTreeMap<ObjectKey, Arc<AccessRequest>>,
    pub(crate) policies: BTreeMap<ObjectKey, Arc<AccessPolicy>>,
    /// By Cluster.
    parsed_claims: KeyMap<ObjectKey, claims::ParsedClaims>,
    /// By provider, then profile.
    pub(crate) profiles: BTreeMap<String, BTreeMap<String, ProfileEntry>>,
    dirty: Dirty,
    pub(crate) open: OpenClusters,
    pub(crate) classes: Classes,
    pub(crate) warm_pool: WarmPool,
    pub(crate) cluster_keys: ClusterKeys,
    pub(crate) tenants: Tenants,
    pub(crate) access_keys: AccessKeys,
    /// Requests that are not a tenant of any Cluster.
    waiting: Waiting,
    /// Requests for which the API server has rejected a write since they last changed.
    rejected: BTreeSet<ObjectKey>,
    /// The UIDs of recently deleted Clusters, oldest first.
    deleted_clusters: VecDeque<String>,
    garden: Garden,
    teams: teams::Teams,
    pub(crate) links: Links,
    pub(crate) hosts: BTreeMap<String, hosts::HostState>,
    pub(super) copies: CopyInputs,
    pub(super) restored_at: Option<Timestamp>,
    pub(super) takeover: Option<super::Takeover>,
    pub(crate) is_access_suspended: bool,
    pub(crate) provisioning_deadline_secs: i64,
}

impl Default for RequestIndex {
    fn default() -> Self {
        RequestIndex::with_provisioning_deadline(DEFAULT_PROVISIONING_DEADLINE_SECS)
    }
}

impl RequestIndex {
    /// Creates an empty index.
    pub fn new() -> Self {
        RequestIndex::default()
    }

    /// Creates an empty index in which a new Cluster has `seconds` to become healthy.
    pub fn with_provisioning_deadline(seconds: i64) -> Self {
        RequestIndex {
            providers: BTreeMap::new(),
            purposes: BTreeMap::new(),
            equivalence_lists: BTreeMap::new(),
            equivalences: Equivalences::default(),
            namespaces: BTreeMap::new(),
            clusters: KeyMap::default(),
            released_names: BTreeSet::new(),
            requests: KeyMap::default(),
            request_keys: BTreeSet::new(),
            deleting_released: BTreeSet::new(),
            namespace_states: BTreeMap::new(),
            grants: KeyMap::default(),
            access: BTreeMap::new(),
            policies: BTreeMap::new(),
            parsed_claims: KeyMap::default(),
            profiles: BTreeMap::new(),
            dirty: Dirty::default(),
            open: OpenClusters::default(),
            classes: Classes::default(),
            warm_pool: WarmPool::default(),
            cluster_keys: ClusterKeys::default(),
            tenants: Tenants::default(),
            access_keys: AccessKeys::default(),
            waiting: Waiting::new(DEFAULT_REPRESENTATIVES),
            rejected: BTreeSet::new(),
            deleted_clusters: VecDeque::new(),
            garden: Garden::default(),
            teams: teams::Teams::default(),
            links: Links::default(),
            hosts: BTreeMap::new(),
            copies: CopyInputs::default(),
            restored_at: None,
            takeover: None,
            is_access_suspended: false,
            provisioning_deadline_secs: seconds,
        }
    }

    /// Sets how many requests are reconciled on behalf of a group of equivalent waiting requests. The index must be
    /// empty.
    pub fn with_representatives(mut self, count: usize) -> Self {
        self.waiting = Waiting::new(count);
        self
    }

    /// Adds or updates an object.
    pub fn apply(&mut self, object: Object) {
        match object {
            Object::Provider(provider) => {
                self.set_provider(ObjectKey::of(&provider.metadata).name, Some(Arc::unwrap_or_clone(provider)))
            }
            Object::Purpose(purpose) => {
                self.set_purpose(ObjectKey::of(&purpose.metadata).name, Some(Arc::unwrap_or_clone(purpose)))
            }
            Object::Equivalence(equivalence) => {
                let name = ObjectKey::of(&equivalence.metadata).name;
                self.set_equivalence(name, Some(Arc::unwrap_or_clone(equivalence).spec.traits));
            }
            Object::Namespace { name, labels } => self.set_namespace(name, Some(labels)),
            Object::Cluster(cluster) => self.set_cluster(ObjectKey::of(&cluster.metadata), Some(cluster)),
            Object::Request(request) => self.set_request(ObjectKey::of(&request.metadata), Some(request)),
            Object::Grant(grant) => self.set_grant(ObjectKey::of(&grant.metadata), Some(grant)),
            Object::Access(access) => self.set_access(ObjectKey::of(&access.metadata), Some(access)),
            Object::Policy(policy) => self.set_policy(ObjectKey::of(&policy.metadata), Some(policy)),
        }
    }

    /// Removes an object.
    pub fn delete(&mut self, kind: ObjectKind, key: &ObjectKey) {
        match kind {
            ObjectKind::Provider => self.set_provider(key.name.clone(), None),
            ObjectKind::Purpose => self.set_purpose(key.name.clone(), None),
            ObjectKind::Equivalence => self.set_equivalence(key.name.clone(), None),
            ObjectKind::Namespace => self.set_namespace(key.name.clone(), None),
            ObjectKind::Cluster => self.set_cluster(key.clone(), None),
            ObjectKind::Request => self.set_request(key.clone(), None),
            ObjectKind::Grant => self.set_grant(key.clone(), None),
            ObjectKind::Access => self.set_access(key.clone(), None),
            ObjectKind::Policy => self.set_policy(key.clone(), None),
        }
    }

    /// Replaces all objects of a kind. Objects of other kinds are passed to [`RequestIndex::apply`].
    pub fn reset(&mut self, kind: ObjectKind, objects: Vec<Object>) {
        let kept: BTreeSet<ObjectKey> = objects.iter().map(Object::key).collect();
        for key in self.keys(kind).into_iter().filter(|key| !kept.contains(key)) {
            self.delete(kind, &key);
        }
        for object in objects {
            self.apply(object);
        }
    }

    /// Returns and clears the set of objects that need reconciling.
    pub fn take_dirty(&mut self) -> DirtyKeys {
        self.reindex_garden();
        let purposes = std::mem::take(&mut self.dirty.waiting_for);
        if std::mem::take(&mut self.dirty.all_waiting) {
            self.dirty.requests.extend(self.waiting.representatives().cloned());
        } else {
            let affected = purposes.iter().flat_map(|purpose| self.waiting.representatives_for(purpose));
            self.dirty.requests.extend(affected.cloned());
        }
        let mut requests: Vec<ObjectKey> = std::mem::take(&mut self.dirty.requests).into_iter().collect();
        requests.sort_by_cached_key(|key| self.requests.get(key).map(|request| QueueOrder::of(request)));
        for key in &requests {
            self.waiting.add_contender_for(key);
        }
        DirtyKeys {
            requests,
            clusters: std::mem::take(&mut self.dirty.clusters).into_iter().collect(),
            access: std::mem::take(&mut self.dirty.access).into_iter().collect(),
            purposes: std::mem::take(&mut self.dirty.purposes).into_iter().map(ObjectKey::cluster_wide).collect(),
        }
    }

    /// Resets the dirty set to unbound requests and Purposes with spares. Used on a copy for what-if simulation.
    pub(crate) fn enqueue_only_unbound(&mut self) {
        self.take_dirty();
        self.dirty.requests.extend(self.requests.keys().filter(|key| !self.grants.contains_key(key)).cloned());
        self.dirty.purposes.extend(self.warm_pool.purposes.iter().cloned());
    }

    /// Returns the ClusterRequests that are not a tenant of any Cluster.
    pub fn waiting(&self) -> impl Iterator<Item = &ObjectKey> {
        self.waiting.all()
    }

    /// Returns one request of each group that waits because of a `maxClusters` limit.
    pub(crate) fn waiting_at_limit(&self) -> impl Iterator<Item = &ClusterRequest> {
        self.waiting.first_at_limit().filter_map(|key| self.request(key))
    }

    /// Returns how long a waiting request's findings can stay stale. Findings are informational, so the period grows
    /// with the number of waiting requests to keep the write rate constant.
    pub(crate) fn findings_ttl_secs(&self) -> i64 {
        i64::try_from(self.waiting.len() / MAX_FINDING_UPDATES_PER_SEC).unwrap_or(i64::MAX)
    }

    /// Returns a ClusterRequest's position in the scheduling queue.
    pub fn queue_order(&self, key: &ObjectKey) -> Option<QueueOrder> {
        self.requests.get(key).map(|request| QueueOrder::of(request))
    }

    /// Returns a ClusterRequest's position in the reconcile order.
    pub fn rank(&self, key: &ObjectKey) -> Option<Rank> {
        self.requests.get(key).map(|request| Rank::of(request))
    }

    /// Returns the Cluster with this key.
    pub fn cluster(&self, key: &ObjectKey) -> Option<&Cluster> {
        self.clusters.get(key).map(Arc::as_ref)
    }

    /// Returns whether a Cluster is known to be deleted, as opposed to not cached yet.
    pub(crate) fn is_deleted(&self, cluster_uid: &str) -> bool {
        self.deleted_clusters.iter().any(|uid| uid == cluster_uid)
    }

    /// Returns the ClusterRequest with this key.
    pub fn request(&self, key: &ObjectKey) -> Option<&ClusterRequest> {
        self.requests.get(key).map(Arc::as_ref)
    }

    /// Returns the Grant with this key.
    pub fn grant(&self, key: &ObjectKey) -> Option<&ClusterRequestGrant> {
        self.grants.get(key).map(Arc::as_ref)
    }

    /// Returns whether the namespace exists on the platform.
    pub fn has_namespace(&self, name: &str) -> bool {
        self.namespaces.contains_key(name)
    }

    /// Returns the ClusterProvider with this name.
    pub fn provider(&self, name: &str) -> Option<&ClusterProvider> {
        self.providers.get(name)
    }

    /// Returns all ClusterProviders, sorted by name.
    pub fn all_providers(&self) -> impl Iterator<Item = &ClusterProvider> {
        self.providers.values()
    }

    /// Returns the spec of the Purpose with this name.
    pub fn purpose(&self, name: &str) -> Option<&PurposeSpec> {
        self.purposes.get(name).map(|purpose| &purpose.spec)
    }

    /// Returns the trait equivalence classes.
    pub fn equivalences(&self) -> &Equivalences {
        &self.equivalences
    }

    /// Returns whether any profile publishes the trait or an equivalent one.
    pub fn publishes(&self, name: &str) -> bool {
        let canonical = self.equivalences.canonical(name);
        self.profiles.values().flat_map(BTreeMap::values).any(|profile| profile.traits.contains(canonical))
    }

    /// Returns whether any profile marks this version as deprecated.
    pub fn offers_deprecated(&self, version: &Version) -> bool {
        self.profiles.values().flat_map(BTreeMap::values).any(|profile| profile.versions.is_deprecated(version))
    }

    /// Returns a provider's Clusters.
    pub fn clusters_of_provider(&self, provider: &str) -> impl Iterator<Item = &ObjectKey> {
        self.cluster_keys.by_provider.get(provider).into_iter().flatten()
    }

    /// Counts a profile's Clusters, including terminating ones.
    pub(crate) fn clusters_of_profile(&self, provider: &str, profile: &str) -> usize {
        self.cluster_keys.by_profile.get(&(provider.to_owned(), profile.to_owned())).map_or(0, BTreeSet::len)
    }

    fn keys(&self, kind: ObjectKind) -> Vec<ObjectKey> {
        fn cluster_scoped<T>(map: &BTreeMap<String, T>) -> Vec<ObjectKey> {
            map.keys().map(ObjectKey::cluster_wide).collect()
        }
        match kind {
            ObjectKind::Provider => cluster_scoped(&self.providers),
            ObjectKind::Purpose => cluster_scoped(&self.purposes),
            ObjectKind::Equivalence => cluster_scoped(&self.equivalence_lists),
            ObjectKind::Namespace => cluster_scoped(&self.namespaces),
            ObjectKind::Cluster => self.clusters.keys().cloned().collect(),
            ObjectKind::Request => self.requests.keys().cloned().collect(),
            ObjectKind::Grant => self.grants.keys().cloned().collect(),
            ObjectKind::Access => self.access.keys().cloned().collect(),
            ObjectKind::Policy => self.policies.keys().cloned().collect(),
        }
    }

    /// Returns a Cluster's profile, if it is published.
    pub(crate) fn profile_of(&self, cluster: &Cluster) -> Option<&ProfileEntry> {
        let reference = &cluster.spec.cluster_provider_ref;
        self.profile_named(&reference.name, &reference.profile)
    }

    pub(crate) fn profile_named(&self, provider: &str, profile: &str) -> Option<&ProfileEntry> {
        self.profiles.get(provider)?.get(profile)
    }

    /// Returns whether a Cluster's profile is published.
    pub fn publishes_profile_of(&self, cluster: &Cluster) -> bool {
        self.profile_of(cluster).is_some()
    }

    /// Returns whether the Purpose allows requests from the namespace.
    pub(crate) fn namespace_allowed(&self, namespace: &str, purpose: &PurposeSpec) -> bool {
        if let Some(selector) = &purpose.allowed_namespaces {
            let no_labels = BTreeMap::new();
            return selects(selector, self.namespaces.get(namespace).unwrap_or(&no_labels));
        }

        // Every copy has the snapshot's Secrets, so only the Purpose's author can give them to other namespaces.
        purpose.snapshot_ref.as_ref().is_none_or(|snapshot| snapshot.namespace.as_deref() == Some(namespace))
    }

    /// Returns whether the profile's restrictions select the namespace. They deny a namespace that is not cached yet,
    /// because a selector such as `NotIn` would match its missing labels.
    pub(crate) fn restrictions_allow(&self, profile: &ProfileEntry, namespace: &str) -> bool {
        let is_selected = |selector| self.namespaces.get(namespace).is_some_and(|labels| selects(selector, labels));
        profile.allowed_namespaces.iter().all(is_selected)
    }
}

/// Counts a Cluster's tenants that are not released.
pub(crate) fn live_tenants(cluster: &Cluster) -> usize {
    cluster.spec.tenants.iter().filter(|tenant| !tenant.released).count()
}

/// Returns whether a Cluster ever had a dedicated tenant, which is one without a prefix. Such a Cluster is never
/// shared, regardless of its current spec.
pub(crate) fn once_dedicated(cluster: &Cluster) -> bool {
    cluster.spec.tenants.iter().any(|tenant| tenant.prefix.is_empty())
}

/// Returns the key of a tenant's ClusterRequest.
pub(crate) fn tenant_key(tenant: &Tenant) -> ObjectKey {
    ObjectKey::new(tenant.namespace.clone(), tenant.name.clone())
}

/// Returns the version that a Cluster runs, or the requested version if none is reported yet.
pub(crate) fn running_version(cluster: &Cluster) -> &str {
    let reported = cluster.status.as_ref().and_then(|status| status.kubernetes.as_ref()?.version.as_deref());
    reported.or(cluster.spec.kubernetes.version.as_deref()).unwrap_or_default()
}

/// Returns whether a Cluster has been healthy at least once.
pub fn is_provisioned(cluster: &Cluster) -> bool {
    is_true(cluster, ConditionType::Provisioned) || is_true(cluster, ConditionType::ClusterHealthy)
}

/// Returns the time from which a Cluster's provisioning deadline counts, if one applies.
///
/// An old Cluster that lost its status may be healthy, so its age counts only if its provider reports a failure.
pub(crate) fn provisioning_start(cluster: &Cluster) -> Option<Timestamp> {
    let conditions = &cluster.status.as_ref().filter(|_| !is_provisioned(cluster))?.conditions;
    let has_failed = find(conditions, ConditionType::ClusterHealthy).is_some_and(|health| {
        health.status == "False" && health.reason != ClusterConditionReason::NotReported.as_str()
    });
    match has_failed {
        true => cluster.metadata.creation_timestamp.as_ref().map(|created| created.0),
        false => find(conditions, ConditionType::Provisioned).map(|condition| condition.last_transition_time.0),
    }
}

pub(super) fn in_namespace<'a>(
    keys: &'a BTreeSet<ObjectKey>,
    namespace: &'a str,
) -> impl Iterator<Item = &'a ObjectKey> {
    keys.range(ObjectKey::new(namespace, "")..).take_while(move |key| key.namespace == namespace)
}

/// Adds a member to, or removes it from, the set under `key`. Empty sets are dropped.
fn set_member<K: Ord, V: Ord + Clone>(map: &mut BTreeMap<K, BTreeSet<V>>, key: K, member: &V, present: bool) {
    if present {
        map.entry(key).or_default().insert(member.clone());
    } else if let Some(set) = map.get_mut(&key) {
        set.remove(member);
        if set.is_empty() {
            map.remove(&key);
        }
    }
}
