//! The Shoots and reserved Seeds behind the profiles and Clusters of the provider `gardener`
//! (docs/adr/scheduling.md#locations).
//!
//! The provider creates Shoots with its own permissions, so the placement rule sees only the template's project. The
//! scheduler therefore checks the request's namespace against the same original SeedBindings.

use std::collections::BTreeMap;

use allotment_api::catalog::Shoot;
use allotment_api::gardener::{GardenerConfigSpec, PACKAGE};
use allotment_api::requests::Cluster;

use super::RequestIndex;
use super::location::Configs;
use crate::placement::{Policy, ShootEntry};
use crate::providers::gardener::machines::template_spec;
use crate::write::ObjectKey;

/// The objects of the platform's own garden.
#[derive(Clone, Debug, Default)]
pub(super) struct Garden {
    pub(super) policy: Policy,
    pub(super) configs: Configs,
    /// The ClusterProvider and the requirements of new Shoots, by ProviderConfig.
    templates: BTreeMap<String, (String, ShootEntry)>,
    /// The Seeds that each Shoot occupies, by name and namespace.
    shoots: BTreeMap<(String, String), Vec<String>>,
    /// Derives a Shoot's name from its Cluster's UID. Labels would not do, because a project's members can edit them.
    name_shoot: Option<fn(&str) -> String>,
    /// The UID and the Shoot's name of each of the provider's Clusters.
    shoot_names: BTreeMap<ObjectKey, (String, String)>,
    /// The provider's Clusters, by the name of their Shoot.
    pub(super) clusters: BTreeMap<String, ObjectKey>,
    /// Whether the policy or a location has changed since the Clusters were indexed.
    pub(super) is_dirty: bool,
    /// Whether there were SeedBindings at that time.
    had_bindings: bool,
}

/// A tainting SeedBinding whose Seeds a Shoot uses or may get.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reservation {
    /// The binding's namespace.
    pub(super) namespace: String,
    /// Whether the binding applies to the Shoot's project. If not, the Shoot was on the Seed before the reservation.
    pub(super) is_own: bool,
}

impl Garden {
    /// Returns the template of a ProviderConfig that uses the platform's own garden.
    pub(super) fn template(&self, provider: &str, config: &str) -> Option<&ShootEntry> {
        self.templates.get(config).filter(|(owner, _)| owner == provider).map(|(_, template)| template)
    }

    pub(super) fn shoot_name(&self, cluster: &Cluster) -> Option<&str> {
        self.shoot_names.get(&ObjectKey::of(&cluster.metadata)).map(|(_, name)| name.as_str())
    }

    /// Returns the Seeds of a Shoot in the template's project. One that imitates the name elsewhere proves nothing.
    pub(super) fn seeds_of(&self, template: &ShootEntry, name: &str) -> Option<&[String]> {
        self.shoots.get(&(name.to_owned(), template.key.namespace.clone())).map(Vec::as_slice)
    }

    /// Returns the reservations whose Seeds the named Shoot uses, or may get because it does not exist yet.
    pub(super) fn reservations(&self, template: Option<&ShootEntry>, shoot: Option<&str>) -> Vec<Reservation> {
        let mut found = shoot.map(|name| self.reservations_of(name)).unwrap_or_default();
        if let Some(template) = template.filter(|it| shoot.is_none_or(|name| self.seeds_of(it, name).is_none())) {
            found.extend(self.reservations_for(&template.key.namespace));
        }
        found
    }

    /// Returns the reservations whose Seeds a new Shoot in this namespace may get.
    fn reservations_for(&self, namespace: &str) -> Vec<Reservation> {
        let sources = self.policy.sources(namespace);
        let tainting = sources.iter().filter(|source| source.bindings.iter().any(|binding| binding.tainting));
        tainting.map(|source| Reservation { namespace: source.namespace.to_owned(), is_own: true }).collect()
    }

    /// Returns the reservations of the Shoots with this name. A Shoot that imitates the name in another project can
    /// only add reservations.
    fn reservations_of(&self, name: &str) -> Vec<Reservation> {
        let mut found = Vec::new();
        let from_first = self.shoots.range((name.to_owned(), String::new())..);
        for ((_, namespace), seeds) in from_first.take_while(|((other, _), _)| other == name) {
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

impl RequestIndex {
    /// Sets the function that derives the name of a Cluster's Shoot from its UID. The index must be empty.
    pub fn with_shoot_names(mut self, name_shoot: fn(&str) -> String) -> Self {
        self.garden.name_shoot = Some(name_shoot);
        self
    }

    /// Changes the Seeds, projects, groups or bindings. `update` returns whether the placement rule is affected. The
    /// indexes follow in [`RequestIndex::take_dirty`].
    pub fn update_placement(&mut self, update: impl FnOnce(&mut Policy) -> bool) {
        self.garden.is_dirty |= update(&mut self.garden.policy);
    }

    /// Returns the Seeds, projects, groups and bindings.
    pub fn placement(&self) -> &Policy {
        &self.garden.policy
    }

    /// Stores a ProviderConfig of the provider `gardener`, or removes it.
    pub fn set_gardener_config(&mut self, name: &str, config: Option<&GardenerConfigSpec>) {
        let garden = &mut self.garden;
        garden.templates.remove(name);
        if let Some(config) = config.filter(|config| config.garden_kubeconfig_ref.is_none()) {
            let mut shoot = Shoot::new("", template_spec(&config.shoot_template));
            shoot.metadata.namespace = Some(config.shoot_template.metadata.namespace.clone());
            garden.templates.insert(name.to_owned(), (config.provider_ref.clone(), shoot.into()));
        }
        garden.is_dirty = true;
        self.enqueue_waiting();
    }

    /// Stores the Seeds that a Shoot occupies, or removes the Shoot.
    pub fn set_shoot(&mut self, key: &ObjectKey, seeds: Option<Vec<String>>) {
        let id = (key.name.clone(), key.namespace.clone());
        if self.garden.shoots.get(&id) == seeds.as_ref() {
            return;
        }
        match seeds {
            Some(seeds) => self.garden.shoots.insert(id, seeds),
            None => self.garden.shoots.remove(&id),
        };
        if let Some(cluster) = self.garden.clusters.get(&key.name).cloned()
            && self.garden.policy.has_bindings()
        {
            self.garden.is_dirty |= self.locates_host(&cluster);
            self.reindex_cluster(&cluster);
            self.enqueue_relocated(&cluster);
            self.enqueue_waiting_for(self.cluster(&cluster).map(|it| it.spec.purposes.clone()).unwrap_or_default());
        }
    }

    /// Returns the Seeds that a Shoot occupies.
    pub(crate) fn seeds_of_shoot(&self, key: &ObjectKey) -> Option<&Vec<String>> {
        self.garden.shoots.get(&(key.name.clone(), key.namespace.clone()))
    }

    /// Returns the Shoots that occupy a Seed.
    pub(crate) fn shoots_on(&self, seed: &str) -> impl Iterator<Item = ObjectKey> {
        let shoots = self.garden.shoots.iter().filter(move |(_, seeds)| seeds.iter().any(|name| name == seed));
        shoots.map(|((name, namespace), _)| ObjectKey::new(namespace, name))
    }

    /// Returns the Cluster for which the provider created a Shoot. A Shoot that imitates the name in another project
    /// has none.
    pub fn cluster_of_shoot(&self, shoot: &ObjectKey) -> Option<&ObjectKey> {
        let key = self.garden.clusters.get(&shoot.name)?;
        let reference = &self.cluster(key)?.spec.cluster_provider_ref;
        let template = self.garden.template(&reference.name, self.config_name(&reference.name, &reference.profile))?;
        (template.key.namespace == shoot.namespace).then_some(key)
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

    /// Applies the changes of the policy and the locations to the indexes. One pass covers a whole list of objects.
    pub(super) fn reindex_garden(&mut self) {
        let garden = &mut self.garden;
        let had_bindings = std::mem::replace(&mut garden.had_bindings, garden.policy.has_bindings());
        if !std::mem::take(&mut garden.is_dirty) || !(had_bindings || garden.had_bindings) {
            return;
        }
        for key in Vec::from_iter(self.cluster_keys.by_provider.values().flatten().cloned()) {
            let indexed = self.classes.of_cluster.get(&key).map(|(_, class)| &class.reservations);
            if indexed != self.cluster(&key).map(|cluster| self.cluster_reservations(cluster)).as_ref() {
                self.reindex_cluster(&key);
            }
            self.enqueue_relocated(&key);
        }
        // A spare may no longer suit its Purpose.
        self.dirty.clusters.extend(self.warm_pool.unused.values().flatten().cloned());
        self.enqueue_waiting();
    }

    pub(super) fn has_shoot(&self, cluster: &Cluster) -> bool {
        self.provider(&cluster.spec.cluster_provider_ref.name).is_some_and(|provider| provider.spec.package == PACKAGE)
    }
}
