//! The kinds that decide which locations a namespace can use.

use std::convert::identity;
use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::gardener::PACKAGE;
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::placement::Seed;
use allotment_api::tenancy::names::COPIED_FROM;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::placement::{Policy, ShootEntry};
use allotment_core::requests::Step;
use allotment_core::tenancy::{KNOWN_PEOPLE, KnownPeople, Team, TeamKind};
use allotment_core::write::{Kind, Write};
use allotment_framework::{Change, ObjectCache, ObjectKey, WatchOptions};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ObjectMeta;
use kube::{Client, Resource};

use super::{Queues, RequestsCache, State};
use crate::admission_check::Trust;
use crate::area::{Cached, Refresher, Registry};

#[derive(Debug, Default)]
pub(super) struct Objects {
    seeds: ObjectCache<Seed>,
    projects: ObjectCache<Project>,
    groups: ObjectCache<ProjectGroup>,
    bindings: ObjectCache<SeedBinding>,
    shoots: ObjectCache<ShootSeeds>,
    config_maps: ObjectCache<ConfigMap>,
    trust: Trust,
    /// The number of changes that have affected the placement rule.
    revision: u64,
}

/// The identity of a Shoot, and the Seeds that it occupies.
#[derive(Debug, Resource)]
#[resource(inherit = Shoot)]
struct ShootSeeds {
    metadata: ObjectMeta,
    seeds: Vec<String>,
}

/// Adds the watches to the requests area, and returns its cache.
///
/// The options are those of the placement area, so that both share the connections. The scheduler waits for these lists
/// too, because a missing binding would open a reserved Seed.
pub(crate) fn watch_placement(
    registry: &mut Registry,
    bindings: WatchOptions<SeedBinding>,
    shoots: WatchOptions<Stored<Shoot>>,
    trust: Trust,
) -> Option<Arc<RequestsCache>> {
    let cache = registry.cache::<State>()?;
    cache.write().has_placement = true;
    cache.write().placement.trust = trust;
    registry.watch::<Seed, _>(&cache);
    registry.watch::<Project, _>(&cache);
    registry.watch::<ProjectGroup, _>(&cache);
    registry.watch_with(&cache, WatchOptions::<ConfigMap>::default().namespace(SYSTEM_NAMESPACE), identity);
    registry.watch_with(&cache, bindings, identity);
    registry.watch_with(&cache, shoots, ShootSeeds::new);
    Some(cache)
}

impl State {
    pub(crate) fn project(&self, key: &ObjectKey) -> Option<&Arc<Project>> {
        self.placement.projects.get(key)
    }
}

impl RequestsCache {
    /// Returns a number that changes with the placement rule.
    pub(crate) fn placement_revision(&self) -> u64 {
        self.read().placement.revision
    }

    /// Returns whether `steps`, which were decided at `revision`, respect every reservation that is stored by now.
    ///
    /// Only joining a Shoot's Cluster needs the reads. For a new Cluster, the Shoot scheduler checks the tenants.
    pub(crate) async fn confirm_placement(
        &self,
        client: &Client,
        steps: &[Step],
        revision: u64,
    ) -> Result<bool, kube::Error> {
        if !steps.iter().any(|step| self.read().joins_shoot(step)) {
            return Ok(true);
        }
        let refresher = Refresher { cache: self, client };
        refresher.refresh_kind(Some(format!("!{COPIED_FROM}")), identity::<SeedBinding>).await?;
        refresher.refresh_kind(None, identity::<ProjectGroup>).await?;
        refresher.refresh_kind(None, identity::<Seed>).await?;
        Ok(self.placement_revision() == revision)
    }
}

impl State {
    pub(super) fn projects(&self) -> &ObjectCache<Project> {
        &self.placement.projects
    }

    fn joins_shoot(&self, step: &Step) -> bool {
        let (Write::Patch { kind, key, .. } | Write::Apply { kind, key, .. }) = step.write() else { return false };
        let cluster = self.clusters.get(key).filter(|_| self.has_placement && *kind == Kind::Cluster);
        let provider = cluster.map(|cluster| ObjectKey::cluster_wide(&cluster.spec.cluster_provider_ref.name));
        provider.and_then(|key| self.providers.get(&key)).is_some_and(|provider| provider.spec.package == PACKAGE)
    }

    /// Passes the labels of a built-in provider's ProviderConfig, which state its location, to the index.
    pub(super) fn index_labels<K: Resource>(&mut self, package: &str, change: &Change<K>) {
        self.index.set_config_labels(package, &change.key.name, change.after.as_deref().map(K::meta));
    }

    fn update_policy(&mut self, update: impl FnOnce(&mut Policy) -> bool) {
        self.index.update_placement(|policy| {
            let has_changed = update(policy);
            self.placement.revision += u64::from(has_changed);
            has_changed
        });
    }
}

impl ShootSeeds {
    fn new(shoot: Stored<Shoot>) -> Self {
        let ObjectMeta { name, namespace, uid, resource_version, .. } = shoot.meta();
        let metadata = ObjectMeta {
            name: name.clone(),
            namespace: namespace.clone(),
            uid: uid.clone(),
            resource_version: resource_version.clone(),
            ..ObjectMeta::default()
        };
        // The status still names the Seed if `spec.seedName` was changed without admission.
        let shoot = ShootEntry::from(shoot);
        let host = shoot.status.seed_name.as_deref().filter(|seed| !shoot.occupies(seed));
        ShootSeeds { metadata, seeds: shoot.occupied_seeds().chain(host).map(str::to_owned).collect() }
    }
}

impl Cached<State> for Seed {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.seeds
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.update_policy(|policy| policy.set_seed(&change.key.name, change.after.clone()));
    }
}

impl Cached<State> for Project {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.projects
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.update_policy(|policy| policy.set_project(&change.key.name, change.after.as_deref()));
        let is_admitted = state.placement.trust.admits("projects", change.after.as_deref());
        state.index.set_team(&change.key.name, change.after.clone(), is_admitted);
        let team = change.after.as_deref().map(Team::from);
        state.index.set_members(&TeamKind::Project.named(&change.key.name), team.as_ref());
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        queues.add_departures(change);
        state.enqueue_owner_only_hosts(queues);
    }
}

impl Cached<State> for ProjectGroup {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.groups
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let is_admitted = state.placement.trust.admits("projectgroups", change.after.as_deref());
        state.update_policy(|policy| policy.set_checked_group(&change.key.name, change.after.as_deref(), is_admitted));
        let team = change.after.as_deref().map(Team::from);
        state.index.set_members(&TeamKind::Group.named(&change.key.name), team.as_ref());
    }

    fn enqueue(state: &State, queues: &Queues, _change: &Change<Self>) {
        state.enqueue_owner_only_hosts(queues);
    }
}

impl Cached<State> for ConfigMap {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.config_maps
    }

    fn index(state: &mut State, change: &Change<Self>) {
        if change.key.name == KNOWN_PEOPLE {
            state.index.set_known_people(KnownPeople::read(change.after.as_deref()));
        }
    }
}

impl Cached<State> for SeedBinding {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.bindings
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let is_admitted = state.placement.trust.admits("seedbindings", change.after.as_deref());
        state.update_policy(|policy| policy.set_checked_binding(&change.key, change.after.as_deref(), is_admitted));
    }
}

impl Cached<State> for ShootSeeds {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.shoots
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index.set_shoot(&change.key, change.after.as_ref().map(|shoot| shoot.seeds.clone()));
    }
}
