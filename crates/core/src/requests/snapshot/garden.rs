//! The reserved Seeds behind the profiles and Clusters of the provider `gardener`
//! (docs/adr/scheduling.md#reserved-seeds).
//!
//! The provider creates Shoots with its own permissions, so the placement rule sees only the template's project. The
//! scheduler therefore checks the request's namespace against the same original SeedBindings.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::gardener::{GardenerConfigSpec, PACKAGE};
use allotment_api::requests::Cluster;

use super::{ProfileEntry, Snapshot};
use crate::placement::Policy;
use crate::write::ObjectKey;

/// The objects of the platform's own garden.
#[derive(Clone, Debug, Default)]
pub(super) struct Garden {
    policy: Policy,
    /// The namespace of new Shoots, by ClusterProvider and ProviderConfig.
    templates: BTreeMap<(String, String), String>,
    /// The Seeds that each Shoot occupies, by name and namespace.
    shoots: BTreeMap<(String, String), Vec<String>>,
    /// Derives a Shoot's name from its Cluster's UID. Labels would not do, because a project's members can edit them.
    name_shoot: Option<fn(&str) -> String>,
    /// The UID and the Shoot's name of each of the provider's Clusters.
    shoot_names: BTreeMap<ObjectKey, (String, String)>,
    /// The provider's Clusters, by the name of their Shoot.
    clusters: BTreeMap<String, ObjectKey>,
    /// Whether the policy or a template has changed since the Clusters were indexed.
    is_dirty: bool,
}

/// A tainting SeedBinding whose Seeds a Shoot uses or may get.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reservation {
    /// The binding's namespace.
    namespace: String,
    /// Whether the binding applies to the Shoot's project. If not, the Shoot was on the Seed before the reservation.
    is_own: bool,
}

impl Garden {
    /// Returns the reservations whose Seeds a new Shoot in this namespace may get.
    fn reservations_for(&self, namespace: &str) -> Vec<Reservation> {
        let sources = self.policy.sources(namespace);
        let tainting = sources.iter().filter(|source| source.bindings.iter().any(|binding| binding.tainting));
        tainting.map(|source| Reservation { namespace: source.namespace.to_owned(), is_own: true }).collect()
    }

    /// Returns the reservations of the Shoots with this name, or `None` if there is no such Shoot. A Shoot that
    /// imitates the name in another project can only add reservations.
    fn reservations_of(&self, name: &str) -> Option<Vec<Reservation>> {
        let mut found: Option<Vec<Reservation>> = None;
        let from_first = self.shoots.range((name.to_owned(), String::new())..);
        for ((_, namespace), seeds) in from_first.take_while(|((other, _), _)| other == name) {
            let found = found.get_or_insert_default();
            if seeds.is_empty() {
                found.extend(self.reservations_for(namespace));
            }
            found.extend(seeds.iter().filter_map(|seed| self.policy.holder(seed)).map(|holder| Reservation {
                namespace: holder.key.namespace.clone(),
                is_own: self.policy.is_within(namespace, &holder.key.namespace),
            }));
        }
        found
    }
}

impl Snapshot {
    /// Sets the function that derives the name of a Cluster's Shoot from its UID. The snapshot must be empty.
    #[doc(hidden)]
    pub fn with_shoot_names(mut self, name_shoot: fn(&str) -> String) -> Self {
        self.garden.name_shoot = Some(name_shoot);
        self
    }

    /// Changes the Seeds, projects, groups or bindings. `update` returns whether the placement rule is affected. The
    /// indexes follow in [`Snapshot::take_dirty`].
    #[doc(hidden)]
    pub fn update_placement(&mut self, update: impl FnOnce(&mut Policy) -> bool) {
        self.garden.is_dirty |= update(&mut self.garden.policy);
    }

    /// Returns the Seeds, projects, groups and bindings.
    #[doc(hidden)]
    pub fn placement(&self) -> &Policy {
        &self.garden.policy
    }

    /// Stores a ProviderConfig of the provider `gardener`, or removes it.
    #[doc(hidden)]
    pub fn set_gardener_config(&mut self, name: &str, config: Option<&GardenerConfigSpec>) {
        let garden = &mut self.garden;
        garden.templates.retain(|(_, config), _| config != name);
        if let Some(config) = config.filter(|config| config.garden_kubeconfig_ref.is_none()) {
            let namespace = config.shoot_template.metadata.namespace.clone();
            garden.templates.insert((config.provider_ref.clone(), name.to_owned()), namespace);
        }
        garden.is_dirty = true;
        self.enqueue_waiting();
    }

    /// Stores the Seeds that a Shoot occupies, or removes the Shoot.
    #[doc(hidden)]
    pub fn set_shoot(&mut self, key: &ObjectKey, seeds: Option<Vec<String>>) {
        let id = (key.name.clone(), key.namespace.clone());
        match seeds {
            Some(seeds) => self.garden.shoots.insert(id, seeds),
            None => self.garden.shoots.remove(&id),
        };
        if let Some(cluster) = self.garden.clusters.get(&key.name).cloned()
            && self.reindex_cluster(&cluster)
        {
            self.enqueue_waiting();
        }
    }

    /// Returns the namespaces whose requests use the Shoot with this name, except those that an operator has allowed
    /// on its profile.
    #[doc(hidden)]
    pub fn tenants_of_shoot(&self, name: &str) -> Vec<String> {
        let Some(cluster) = self.garden.clusters.get(name).and_then(|key| self.cluster(key)) else { return Vec::new() };
        let is_allowed = |namespace: &str| {
            let profile = self.profile_of(cluster);
            profile.is_some_and(|profile| profile.is_restricted_by_name && self.restrictions_allow(profile, namespace))
        };
        let tenants = cluster.spec.tenants.iter().filter(|tenant| !tenant.released && !is_allowed(&tenant.namespace));
        Vec::from_iter(tenants.map(|tenant| tenant.namespace.clone()).collect::<BTreeSet<_>>())
    }

    /// Returns the Cluster for which the provider created a Shoot. A Shoot that imitates the name in another project
    /// has none.
    #[doc(hidden)]
    pub fn cluster_of_shoot(&self, shoot: &ObjectKey) -> Option<&ObjectKey> {
        let key = self.garden.clusters.get(&shoot.name)?;
        let config = self.profile_of(self.cluster(key)?)?.gardener_config.as_ref()?;
        (*self.garden.templates.get(config)? == shoot.namespace).then_some(key)
    }

    /// Returns the reservations whose Seeds a new Cluster of the profile may get.
    pub(crate) fn profile_reservations(&self, profile: &ProfileEntry) -> Vec<Reservation> {
        let namespace = profile.gardener_config.as_ref().and_then(|config| self.garden.templates.get(config));
        namespace.map(|namespace| self.garden.reservations_for(namespace)).unwrap_or_default()
    }

    /// Returns the reservations whose Seeds a Cluster uses, or may get because its Shoot has no Seed yet.
    pub(crate) fn cluster_reservations(&self, cluster: &Cluster) -> Vec<Reservation> {
        if !self.has_shoot(cluster) {
            return Vec::new();
        }
        let name = self.garden.shoot_names.get(&ObjectKey::of(&cluster.metadata));
        let of_shoot = name.and_then(|(_, name)| self.garden.reservations_of(name));
        of_shoot.or_else(|| Some(self.profile_reservations(self.profile_of(cluster)?))).unwrap_or_default()
    }

    /// Returns whether requests from the namespace can use a Cluster of the profile that has these reservations.
    ///
    /// A restriction that names the profile is an operator's permission for the namespaces that it selects. It does not
    /// extend to a Seed that is reserved for others than the Shoot's own project or group.
    pub(crate) fn may_enter(&self, profile: &ProfileEntry, reservations: &[Reservation], namespace: &str) -> bool {
        let admits = |reservation: &Reservation| {
            (reservation.is_own && profile.is_restricted_by_name)
                || self.garden.policy.is_within(namespace, &reservation.namespace)
        };
        self.restrictions_allow(profile, namespace) && reservations.iter().all(admits)
    }

    /// Records the name of a Cluster's Shoot, or forgets it.
    pub(super) fn index_shoot_name(&mut self, key: &ObjectKey) {
        let cluster = self.cluster(key).filter(|cluster| self.has_shoot(cluster));
        let uid = cluster.and_then(|cluster| cluster.metadata.uid.clone());
        let garden = &mut self.garden;
        if garden.shoot_names.get(key).map(|(uid, _)| uid) == uid.as_ref() {
            return;
        }
        if let Some((_, name)) = garden.shoot_names.remove(key) {
            garden.clusters.remove(&name);
        }
        if let Some((uid, name_shoot)) = uid.zip(garden.name_shoot) {
            let name = name_shoot(&uid);
            garden.clusters.insert(name.clone(), key.clone());
            garden.shoot_names.insert(key.clone(), (uid, name));
        }
    }

    /// Applies the changes of the policy and the templates to the indexes. One pass covers a whole list of objects.
    pub(super) fn reindex_garden(&mut self) {
        let garden = &mut self.garden;
        if !std::mem::take(&mut garden.is_dirty) || (garden.templates.is_empty() && garden.clusters.is_empty()) {
            return;
        }
        for key in Vec::from_iter(garden.shoot_names.keys().cloned()) {
            self.reindex_cluster(&key);
        }
        // A spare may no longer suit its Purpose.
        self.dirty_clusters.extend(self.unused_spares.values().flatten().cloned());
        self.enqueue_waiting();
    }

    fn has_shoot(&self, cluster: &Cluster) -> bool {
        self.provider(&cluster.spec.cluster_provider_ref.name).is_some_and(|provider| provider.spec.package == PACKAGE)
    }
}
