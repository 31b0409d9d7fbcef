//! The cache of the tenancy area. Every kind feeds the [`Snapshot`], which says what to enqueue.

use std::sync::{Arc, RwLockWriteGuard};
use std::time::Duration;

use allotment_api::catalog::{Shoot, Stored};
use allotment_api::names::INITIALIZED_MARKER;
use allotment_api::placement::Seed;
use allotment_api::requests::UserBlock;
use allotment_api::tenancy::names::PROJECT_REQUESTS;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::tenancy::{KNOWN_PEOPLE, KnownPeople, RbacObject, Resource, Snapshot, TeamKind};
use allotment_framework::{Change, ObjectCache, ObjectKey, Queue};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, RoleBinding};
use kube::api::ObjectMeta;
use serde::Serialize;

use crate::admission_check::Trust;
use crate::area::{CacheState, Cached};

/// Delay before a status that summarizes many objects is updated, so that one write covers a burst of changes.
const STATUS_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) snapshot: Snapshot,
    trust: Trust,
    projects: ObjectCache<Project>,
    groups: ObjectCache<ProjectGroup>,
    bindings: ObjectCache<SeedBinding>,
    seeds: ObjectCache<Seed>,
    blocks: ObjectCache<UserBlock>,
    shoots: ObjectCache<ShootLocation>,
    namespaces: ObjectCache<Namespace>,
    config_maps: ObjectCache<ConfigMap>,
    cluster_roles: ObjectCache<ClusterRole>,
    cluster_role_bindings: ObjectCache<ClusterRoleBinding>,
    role_bindings: ObjectCache<RoleBinding>,
}

#[derive(Debug, Default)]
pub(super) struct Queues {
    pub(super) projects: Arc<Queue<ObjectKey>>,
    pub(super) groups: Arc<Queue<ObjectKey>>,
    pub(super) bindings: Arc<Queue<ObjectKey>>,
    pub(super) seeds: Arc<Queue<ObjectKey>>,
}

/// The identity and Seed of a Shoot.
#[derive(Debug, kube::Resource)]
#[resource(inherit = Shoot)]
pub(super) struct ShootLocation {
    metadata: ObjectMeta,
    seed: Option<String>,
}

impl From<Stored<Shoot>> for ShootLocation {
    fn from(shoot: Stored<Shoot>) -> Self {
        let (ObjectMeta { name, namespace, resource_version, .. }, seed) = match shoot {
            Stored::Read(shoot) => (shoot.metadata, shoot.spec.seed_name),
            Stored::Unread(shoot) => (shoot.metadata, shoot.spec["seedName"].as_str().map(str::to_owned)),
        };
        ShootLocation { metadata: ObjectMeta { name, namespace, resource_version, ..ObjectMeta::default() }, seed }
    }
}

impl State {
    pub(super) fn new(trust: Trust) -> Self {
        let mut snapshot = Snapshot::default();
        // Only an external API server can store objects without admission.
        snapshot.set_external(trust.0.is_some());
        State { snapshot, trust, ..State::default() }
    }

    fn check_admission(&mut self, kind: TeamKind, name: &str, team: Option<&impl Serialize>) {
        self.snapshot.set_admitted(kind.named(name), self.trust.admits(kind.plural(), team));
    }
}

impl CacheState for State {
    type Queues = Queues;

    fn after_update(mut state: RwLockWriteGuard<'_, Self>, queues: &Queues) {
        let affected = state.snapshot.take_affected();
        drop(state);
        for team in affected.teams {
            match team.kind {
                TeamKind::Project => queues.projects.add(ObjectKey::cluster_wide(team.name)),
                TeamKind::Group => queues.groups.add(ObjectKey::cluster_wide(team.name)),
            }
        }
        for group in affected.group_statuses {
            queues.groups.add_after(ObjectKey::cluster_wide(group), STATUS_DELAY);
        }
        for binding in affected.bindings {
            queues.bindings.add_after(binding, STATUS_DELAY);
        }
        for seed in affected.seeds {
            queues.seeds.add(ObjectKey::cluster_wide(seed));
        }
    }
}

impl Cached<State> for Project {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.projects
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.check_admission(TeamKind::Project, &change.key.name, change.after.as_deref());
        state.snapshot.set_project(&change.key.name, change.after.clone());
    }
}

impl Cached<State> for ProjectGroup {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.groups
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.check_admission(TeamKind::Group, &change.key.name, change.after.as_deref());
        state.snapshot.set_group(&change.key.name, change.after.clone());
    }
}

impl Cached<State> for SeedBinding {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.bindings
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let is_admitted = state.trust.admits("seedbindings", change.after.as_deref());
        state.snapshot.set_checked_binding(&change.key, change.after.clone(), is_admitted);
    }
}

impl Cached<State> for Seed {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.seeds
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_seed(&change.key.name, change.after.clone());
    }
}

impl Cached<State> for UserBlock {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.blocks
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_block(&change.key, change.after.as_ref().map(|block| &block.spec));
    }
}

impl Cached<State> for ShootLocation {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.shoots
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_shoot(&change.key, change.after.as_ref().map(|shoot| shoot.seed.clone()));
    }
}

impl Cached<State> for Namespace {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.namespaces
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_namespace(&change.key.name, change.after.clone());
    }
}

impl Cached<State> for ConfigMap {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.config_maps
    }

    fn index(state: &mut State, change: &Change<Self>) {
        if change.key.name == INITIALIZED_MARKER {
            let value = change.after.as_ref().and_then(|marker| marker.data.as_ref()?.get(PROJECT_REQUESTS));
            state.snapshot.set_project_requests(value.is_some_and(|value| value == "true"));
        }
        if change.key.name == KNOWN_PEOPLE {
            state.snapshot.set_known_people(KnownPeople::read(change.after.as_deref()));
        }
    }
}

impl Cached<State> for ClusterRole {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.cluster_roles
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_rbac(Resource::ClusterRole, &change.key, change.after.clone().map(RbacObject::ClusterRole));
    }
}

impl Cached<State> for ClusterRoleBinding {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.cluster_role_bindings
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_rbac(
            Resource::ClusterRoleBinding,
            &change.key,
            change.after.clone().map(RbacObject::ClusterRoleBinding),
        );
    }
}

impl Cached<State> for RoleBinding {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.role_bindings
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_rbac(Resource::RoleBinding, &change.key, change.after.clone().map(RbacObject::RoleBinding));
    }
}
