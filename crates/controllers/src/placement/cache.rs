//! The placement area's cache, and the work that each change causes.

use std::collections::BTreeSet;
use std::sync::{Arc, RwLockWriteGuard};
use std::time::Duration;

use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile, CloudProfile, SeedSelector, Shoot, Stored};
use allotment_api::placement::Seed;
use allotment_api::tenancy::{Project, ProjectGroup, SeedBinding};
use allotment_core::catalog::PrivateKind;
use allotment_core::placement::{SchedulerConfig, ShootEntry, Snapshot, Strategy};
use allotment_framework::{Change, ObjectCache, ObjectKey, Queue};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use tracing::warn;

use crate::admission_check::Trust;
use crate::area::{CacheState, Cached};

/// Delay that lets one check of all bound Shoots cover a burst of policy changes.
const AUDIT_DELAY: Duration = Duration::from_millis(250);

/// Shoots, oldest first.
type ByAge = BTreeSet<(Option<Timestamp>, ObjectKey)>;

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) snapshot: Snapshot,
    /// Whether the scheduler is working on a batch.
    pub(super) is_scheduling: bool,
    /// The number of policy refreshes that callers have asked for.
    pub(super) refreshes_requested: u64,
    /// The number of those requests that are served. It is locked during a refresh.
    pub(super) refreshes_served: Arc<tokio::sync::Mutex<u64>>,
    pub(super) trust: Trust,
    /// The revision of `trust` at which all groups and bindings were last checked.
    checked_revision: Option<i64>,
    default_strategy: Strategy,
    /// The Shoots that have no Seed.
    pending: ByAge,
    /// The pending Shoots that need a new decision.
    due: ByAge,
    /// Whether all pending Shoots need a new decision.
    retry_all: bool,
    /// Whether the current update has changed an input of the rule.
    rule_changed: bool,
    seeds: ObjectCache<Seed>,
    shoots: ObjectCache<ReducedShoot>,
    projects: ObjectCache<Project>,
    groups: ObjectCache<ProjectGroup>,
    bindings: ObjectCache<SeedBinding>,
    profiles: ObjectCache<ReducedProfile>,
    private_profiles: ObjectCache<ReducedPrivateProfile>,
    namespaced_profiles: ObjectCache<ReducedNamespacedProfile>,
    config_maps: ObjectCache<ConfigMap>,
}

#[derive(Debug, Default)]
pub(super) struct Queues {
    /// Holds only [`all_shoots`], so that one batch runs at a time.
    pub(super) scheduler: Arc<Queue<ObjectKey>>,
    /// Holds only [`all_shoots`].
    pub(super) audit: Arc<Queue<ObjectKey>>,
    pub(super) shoots: Arc<Queue<ObjectKey>>,
    pub(super) seeds: Arc<Queue<ObjectKey>>,
}

#[derive(Debug, Resource)]
#[resource(inherit = Shoot)]
pub(super) struct ReducedShoot {
    metadata: ObjectMeta,
    entry: Arc<ShootEntry>,
}

#[derive(Debug, Resource)]
#[resource(inherit = CloudProfile)]
pub(super) struct ReducedProfile {
    metadata: ObjectMeta,
    /// `None` if the profile is undecodable.
    selector: Option<SeedSelector>,
}

#[derive(Debug, Resource)]
#[resource(inherit = CachedProfile)]
pub(super) struct ReducedPrivateProfile {
    metadata: ObjectMeta,
    /// `None` if the profile is undecodable.
    parent: Option<String>,
}

#[derive(Debug, Resource)]
#[resource(inherit = CachedNamespacedProfile)]
pub(super) struct ReducedNamespacedProfile {
    metadata: ObjectMeta,
    /// `None` if the profile is undecodable.
    parent: Option<String>,
}

/// Returns the key of work that concerns no single object.
pub(super) fn all_shoots() -> ObjectKey {
    ObjectKey::cluster_wide("shoots")
}

impl State {
    pub(super) fn new(default_strategy: Strategy, trust: Trust) -> Self {
        let mut state = State { default_strategy, trust, ..State::default() };
        state.snapshot.config.strategy = default_strategy;
        state
    }

    /// Checks all groups and bindings again if the key has changed. A standby can see them before it sees the key.
    pub(super) fn check_policy(&mut self) {
        let revision = self.trust.revision();
        if std::mem::replace(&mut self.checked_revision, revision) == revision {
            return;
        }
        for (key, group) in Vec::from_iter(self.groups.iter().map(|(key, it)| (key.clone(), it.clone()))) {
            self.set_group(&key, Some(&group));
        }
        for (key, binding) in Vec::from_iter(self.bindings.iter().map(|(key, it)| (key.clone(), it.clone()))) {
            self.set_binding(&key, Some(&binding));
        }
    }

    fn set_group(&mut self, key: &ObjectKey, group: Option<&ProjectGroup>) {
        let is_admitted = self.trust.admits("projectgroups", group);
        self.rule_changed |= self.snapshot.policy.set_checked_group(&key.name, group, is_admitted);
    }

    fn set_binding(&mut self, key: &ObjectKey, binding: Option<&SeedBinding>) {
        let is_admitted = self.trust.admits("seedbindings", binding);
        self.rule_changed |= self.snapshot.policy.set_checked_binding(key, binding, is_admitted);
    }

    pub(super) fn mark_due(&mut self, shoot: &ShootEntry) {
        self.due.insert(rank(shoot));
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty() || (self.retry_all && !self.pending.is_empty())
    }

    /// Removes up to `limit` due Shoots and returns them, oldest first.
    ///
    /// A retry of all Shoots starts only when the previous one is complete, so old Shoots cannot starve new ones.
    pub(super) fn take_due(&mut self, limit: usize) -> Vec<Arc<ShootEntry>> {
        let mut batch: ByAge = std::iter::from_fn(|| self.due.pop_first()).take(limit).collect();
        if self.due.is_empty() && std::mem::take(&mut self.retry_all) {
            self.due = &self.pending - &batch;
            batch.extend(std::iter::from_fn(|| self.due.pop_first()).take(limit - batch.len()));
        }
        batch
            .iter()
            .filter_map(|(_, key)| self.snapshot.shoot(key))
            .filter(|shoot| shoot.is_pending())
            .cloned()
            .collect()
    }
}

impl CacheState for State {
    type Queues = Queues;

    fn after_update(mut state: RwLockWriteGuard<'_, Self>, queues: &Queues) {
        if std::mem::take(&mut state.rule_changed) {
            state.retry_all = true;
            queues.audit.add_after(all_shoots(), AUDIT_DELAY);
        }
        if state.has_due() {
            queues.scheduler.add(all_shoots());
        }
    }
}

impl Cached<State> for ReducedShoot {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.shoots
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let after = change.after.as_ref().map(|shoot| &shoot.entry);
        state.snapshot.set_shoot(&change.key, after.cloned());
        if let Some(before) = change.before.as_ref().map(|shoot| &shoot.entry) {
            state.pending.remove(&rank(before));
            state.due.remove(&rank(before));
            let mut vacated = before.occupied_seeds().filter(|seed| after.is_none_or(|after| !after.occupies(seed)));
            let is_limited = |seed| state.snapshot.policy.seed(seed).is_some_and(|seed| seed.capacity().is_some());
            state.retry_all |= vacated.any(is_limited);
        }
        if let Some(shoot) = after.filter(|shoot| shoot.is_pending()) {
            state.pending.insert(rank(shoot));
            state.mark_due(shoot);
        }
    }

    fn enqueue(_: &State, queues: &Queues, change: &Change<Self>) {
        if change.after.as_ref().is_some_and(|shoot| shoot.entry.seed.is_some() || shoot.entry.is_held()) {
            queues.shoots.add(change.key.clone());
        }
        let [before, after] = [&change.before, &change.after]
            .map(|shoot| shoot.as_ref().map(|shoot| [&shoot.entry.seed, &shoot.entry.status.seed_name]));
        if before != after {
            let seeds = before.into_iter().chain(after).flatten().flatten();
            seeds.for_each(|seed| queues.seeds.add(ObjectKey::cluster_wide(seed)));
        }
    }
}

impl Cached<State> for Seed {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.seeds
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let was_full = state.snapshot.is_full(&change.key.name);
        state.rule_changed |= state.snapshot.set_seed(&change.key.name, change.after.clone());
        state.retry_all |= was_full || state.snapshot.is_full(&change.key.name);
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.seeds)
    }
}

impl Cached<State> for Project {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.projects
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.rule_changed |= state.snapshot.policy.set_project(&change.key.name, change.after.as_deref());
    }
}

impl Cached<State> for ProjectGroup {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.groups
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.set_group(&change.key, change.after.as_deref());
    }
}

impl Cached<State> for SeedBinding {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.bindings
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.set_binding(&change.key, change.after.as_deref());
    }
}

impl Cached<State> for ReducedProfile {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.profiles
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let selector = change.after.as_ref().and_then(|profile| profile.selector.clone());
        state.rule_changed |= state.snapshot.set_profile(&change.key.name, selector);
    }
}

impl Cached<State> for ReducedPrivateProfile {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.private_profiles
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let parent = change.after.as_ref().and_then(|profile| profile.parent.clone());
        state.rule_changed |= state.snapshot.set_parent(&change.key, parent);
    }
}

impl Cached<State> for ReducedNamespacedProfile {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.namespaced_profiles
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let parent = change.after.as_ref().and_then(|profile| profile.parent.clone());
        state.rule_changed |= state.snapshot.set_parent(&PrivateKind::Namespaced.key(&change.key), parent);
    }
}

impl Cached<State> for ConfigMap {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.config_maps
    }

    fn index(state: &mut State, _: &Change<Self>) {
        let config = SchedulerConfig::read(state.default_strategy, state.config_maps.iter().map(|(_, map)| &**map));
        if config != state.snapshot.config {
            config.errors.iter().for_each(|error| warn!("{error}"));
            state.snapshot.config = config;
            state.retry_all = true;
        }
    }

    fn enqueue(state: &State, queues: &Queues, _: &Change<Self>) {
        state.seeds.iter().for_each(|(key, _)| queues.seeds.add(key.clone()));
    }
}

impl ReducedShoot {
    pub(super) fn checked(shoot: Stored<Shoot>, trust: &Trust) -> Self {
        ReducedShoot { metadata: identity(shoot.meta()), entry: Arc::new(trust.shoot_entry(shoot)) }
    }

    /// Converts the response to a conditional write of a Shoot that was admitted.
    pub(super) fn new(shoot: Stored<Shoot>) -> Self {
        ReducedShoot::checked(shoot, &Trust::default())
    }

    /// Converts the response to a conditional write of a Shoot that bypassed admission.
    pub(super) fn held(shoot: Stored<Shoot>) -> Self {
        ReducedShoot { metadata: identity(shoot.meta()), entry: Arc::new(ShootEntry::from(shoot).held()) }
    }
}

impl ReducedProfile {
    pub(super) fn new(profile: Stored<CloudProfile>) -> Self {
        let selector = match &profile {
            Stored::Read(profile) => Some(profile.spec.seed_selector.as_deref().cloned().unwrap_or_default()),
            Stored::Unread(_) => None,
        };
        ReducedProfile { metadata: identity(profile.meta()), selector }
    }
}

impl ReducedPrivateProfile {
    pub(super) fn new(profile: Stored<CachedProfile>) -> Self {
        let parent = match &profile {
            Stored::Read(profile) => Some(profile.spec.parent.name.clone()),
            Stored::Unread(_) => None,
        };
        ReducedPrivateProfile { metadata: identity(profile.meta()), parent }
    }
}

impl ReducedNamespacedProfile {
    pub(super) fn new(profile: Stored<CachedNamespacedProfile>) -> Self {
        let ReducedPrivateProfile { metadata, parent } = ReducedPrivateProfile::new(profile.into());
        ReducedNamespacedProfile { metadata, parent }
    }
}

fn rank(shoot: &ShootEntry) -> (Option<Timestamp>, ObjectKey) {
    (shoot.created, shoot.key.clone())
}

fn identity(metadata: &ObjectMeta) -> ObjectMeta {
    ObjectMeta {
        namespace: metadata.namespace.clone(),
        name: metadata.name.clone(),
        uid: metadata.uid.clone(),
        resource_version: metadata.resource_version.clone(),
        ..ObjectMeta::default()
    }
}
