//! The kinds that decide which requests can use a Shoot on a reserved Seed.

use std::convert::identity;
use std::sync::Arc;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::placement::Seed;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::placement::ShootEntry;
use kube::Resource;
use kube::api::ObjectMeta;

use super::{RequestsCache, State};
use crate::framework::{Cached, Change, ObjectCache, Registry, WatchOptions};

#[derive(Debug, Default)]
pub(super) struct Objects {
    seeds: ObjectCache<Seed>,
    projects: ObjectCache<Project>,
    groups: ObjectCache<ProjectGroup>,
    bindings: ObjectCache<SeedBinding>,
    shoots: ObjectCache<ShootSeeds>,
}

/// The identity of a Shoot, and the Seeds that it occupies.
#[derive(Debug, Resource)]
#[resource(inherit = Shoot)]
struct ShootSeeds {
    metadata: ObjectMeta,
    seeds: Vec<String>,
}

/// Adds the watches to the requests area, and returns its cache. It does nothing without the provider `gardener`.
///
/// The options are those of the placement area, so that both share the connections. The scheduler waits for these lists
/// too, because a missing binding would open a reserved Seed.
pub(crate) fn watch_placement(
    registry: &mut Registry,
    bindings: WatchOptions<SeedBinding>,
    shoots: WatchOptions<Stored<Shoot>>,
) -> Option<Arc<RequestsCache>> {
    let cache = registry.cache::<State>().filter(|cache| cache.read().has_gardener)?;
    registry.watch::<Seed, _>(&cache);
    registry.watch::<Project, _>(&cache);
    registry.watch::<ProjectGroup, _>(&cache);
    registry.watch_with(&cache, bindings, identity);
    registry.watch_with(&cache, shoots, ShootSeeds::new);
    Some(cache)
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
        ShootSeeds { metadata, seeds: ShootEntry::from(shoot).occupied_seeds().map(str::to_owned).collect() }
    }
}

impl Cached<State> for Seed {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.seeds
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.update_placement(|policy| policy.set_seed(&change.key.name, change.after.clone()));
    }
}

impl Cached<State> for Project {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.projects
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.update_placement(|policy| policy.set_project(&change.key.name, change.after.as_deref()));
    }
}

impl Cached<State> for ProjectGroup {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.groups
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.update_placement(|policy| policy.set_group(&change.key.name, change.after.as_deref()));
    }
}

impl Cached<State> for SeedBinding {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.bindings
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.update_placement(|policy| policy.set_binding(&change.key, change.after.as_deref()));
    }
}

impl Cached<State> for ShootSeeds {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.placement.shoots
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_shoot(&change.key, change.after.as_ref().map(|shoot| shoot.seeds.clone()));
    }
}
