//! The indexed objects that tenancy decisions read, and the objects that each change affects.
//!
//! Binding a Shoot within its policy affects nothing, so these controllers stay idle while the scheduler works.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::placement::Seed;
use allotment_api::requests::UserBlockSpec;
use allotment_api::restored::created_at;
use allotment_api::tenancy::{Membership, Project, ProjectGroup, SeedBinding};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::jiff::Timestamp;

use super::roles::team_of;
use super::{KnownPeople, RbacObject, Resource, Team, TeamKey, TeamKind};
use crate::access::blocks::UserBlocks;
use crate::placement::{Policy, selects};
use crate::write::ObjectKey;

/// An index from a name to the objects that refer to it.
type Index<T> = BTreeMap<String, BTreeSet<T>>;

/// The observed objects. In each setter, `None` removes the object.
#[derive(Debug, Default)]
pub struct Snapshot {
    pub(super) policy: Policy,
    pub(super) projects: BTreeMap<String, Arc<Project>>,
    pub(super) groups: BTreeMap<String, Group>,
    pub(super) bindings: BTreeMap<ObjectKey, Arc<SeedBinding>>,
    pub(super) namespaces: BTreeMap<String, Arc<Namespace>>,
    pub(super) rbac: BTreeMap<TeamKey, BTreeMap<(Resource, ObjectKey), RbacObject>>,
    /// The teams whose members were written without admission.
    pub(super) unadmitted: BTreeSet<TeamKey>,
    /// The SeedBindings that were written without admission.
    pub(super) unadmitted_bindings: BTreeSet<ObjectKey>,
    /// Whether the members of Projects can request clusters.
    pub(super) project_requests: bool,
    pub(super) blocks: UserBlocks,
    /// Whether the API server lets a blocked user read whatever their groups may read.
    pub(super) is_external: bool,
    pub(super) known_people: KnownPeople,
    /// The Seed of each Shoot.
    shoots: BTreeMap<ObjectKey, Option<String>>,
    shoots_by_seed: Index<ObjectKey>,
    /// The teams that name each namespace, oldest first.
    teams_by_namespace: Index<(Option<Timestamp>, TeamKey)>,
    groups_by_project: Index<String>,
    /// The bindings that are not copies.
    originals_by_name: Index<ObjectKey>,
    affected: Affected,
}

/// The objects that need reconciling after some changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Affected {
    /// Projects and ProjectGroups.
    pub teams: BTreeSet<TeamKey>,
    /// Names of ProjectGroups whose projects have changed. They can wait for further changes.
    pub group_statuses: BTreeSet<String>,
    /// SeedBindings.
    pub bindings: BTreeSet<ObjectKey>,
    /// Names of Seeds.
    pub seeds: BTreeSet<String>,
}

/// A ProjectGroup with its parsed membership records.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) records: BTreeMap<String, Membership>,
    pub(super) object: Arc<ProjectGroup>,
}

impl Group {
    pub(super) fn has_record_of(&self, project: &Project) -> bool {
        let record = project.metadata.name.as_ref().and_then(|name| self.records.get(name));
        record.is_some_and(|record| Some(&record.uid) == project.metadata.uid.as_ref())
    }
}

impl Snapshot {
    /// Returns the objects that were affected since the last call.
    pub fn take_affected(&mut self) -> Affected {
        std::mem::take(&mut self.affected)
    }

    /// Records a Project.
    pub fn set_project(&mut self, name: &str, project: Option<Arc<Project>>) {
        let changes_policy = self.policy.set_project(name, project.as_deref());
        let old = replace(&mut self.projects, name.to_owned(), project.clone());
        for (project, present) in versions(old, project) {
            self.index_team(project.as_ref().into(), present);
            if changes_policy {
                self.touch_policy_of(&project);
            }
        }
    }

    /// Records a ProjectGroup.
    pub fn set_group(&mut self, name: &str, group: Option<Arc<ProjectGroup>>) {
        if let Some((indexed, group)) = self.groups.get_mut(name).zip(group.as_ref())
            && differs_only_in_status(&indexed.object, group)
        {
            indexed.object = Arc::clone(group);
            self.affected.group_statuses.insert(name.to_owned());
            return;
        }
        let changes_policy = self.policy.set_group(name, group.as_deref());
        let indexed = group.clone().map(|object| Group {
            name: name.to_owned(),
            namespace: object.namespace_name(),
            records: object.memberships(),
            object,
        });
        let old = replace(&mut self.groups, name.to_owned(), indexed).map(|old| old.object);
        for (group, present) in versions(old, group) {
            self.index_team(group.as_ref().into(), present);
            for project in &group.spec.projects {
                update(&mut self.groups_by_project, project, name.to_owned(), present);
                if changes_policy && let Some(project) = self.projects.get(project).cloned() {
                    self.touch_policy_of(&project);
                }
            }
            if changes_policy {
                self.touch_source(&group.namespace_name());
            }
        }
    }

    /// Records whether admission has seen a team's members. If not, the team's roles can only lose subjects.
    pub fn set_admitted(&mut self, team: TeamKey, is_admitted: bool) {
        let has_changed =
            if is_admitted { self.unadmitted.remove(&team) } else { self.unadmitted.insert(team.clone()) };
        if has_changed {
            self.touch_team(team);
        }
    }

    /// Records whether the members of Projects can request clusters.
    pub fn set_project_requests(&mut self, is_enabled: bool) {
        if std::mem::replace(&mut self.project_requests, is_enabled) != is_enabled {
            self.affected.teams.extend(self.projects.keys().map(|name| TeamKind::Project.named(name)));
        }
    }

    /// Records a UserBlock.
    pub fn set_block(&mut self, key: &ObjectKey, block: Option<&UserBlockSpec>) {
        if !self.blocks.set(key, block) {
            return;
        }
        self.touch_blocked_teams(&key.namespace);
    }

    /// Records the people whom the platform has seen in groups.
    pub fn set_known_people(&mut self, people: KnownPeople) {
        self.known_people = people;
        for namespace in self.blocks.namespaces() {
            self.touch_blocked_teams(&namespace);
        }
    }

    /// Marks the teams to which the blocks in a namespace apply.
    fn touch_blocked_teams(&mut self, namespace: &str) {
        self.touch_namespace(namespace);
        if namespace == SYSTEM_NAMESPACE {
            self.affected.teams.extend(self.teams_by_namespace.values().flatten().map(|(_, team)| team.clone()));
        }
    }

    /// Records whether the API server is one that knows nothing of UserBlocks. Call it before adding objects.
    pub fn set_external(&mut self, is_external: bool) {
        self.is_external = is_external;
    }

    /// Records a SeedBinding, which may be a copy.
    pub fn set_binding(&mut self, key: &ObjectKey, binding: Option<Arc<SeedBinding>>) {
        self.set_checked_binding(key, binding, true);
    }

    /// Records a SeedBinding, and whether admission has seen it.
    pub fn set_checked_binding(&mut self, key: &ObjectKey, binding: Option<Arc<SeedBinding>>, is_admitted: bool) {
        let held = &mut self.unadmitted_bindings;
        let changes_trust = if is_admitted { held.remove(key) } else { held.insert(key.clone()) };
        let changes_policy = self.policy.set_checked_binding(key, binding.as_deref(), is_admitted);
        let old = replace(&mut self.bindings, key.clone(), binding.clone());
        let is_original = binding.as_ref().is_some_and(|binding| !binding.is_copy());
        update(&mut self.originals_by_name, &key.name, key.clone(), is_original);
        self.affected.bindings.extend(is_original.then(|| key.clone()));
        self.touch_namespace(&key.namespace);
        let generation = |binding: &Option<Arc<SeedBinding>>| binding.as_ref()?.metadata.generation;
        if changes_policy || (is_original && generation(&old) != generation(&binding)) {
            // A binding with the same name may have gained or lost its effect.
            let mut keys = self.originals_by_name.get(&key.name).cloned().unwrap_or_default();
            keys.insert(key.clone());
            keys.iter().for_each(|key| self.touch_source(&key.namespace));
            let mut rivals = keys.iter().filter_map(|key| self.bindings.get(key)).chain(&old);
            if changes_trust || !is_admitted || rivals.any(|it| it.is_tainting()) {
                self.affected.seeds.extend(self.policy.seeds().map(|(name, _)| name.to_owned()));
                self.affected.bindings.extend(self.originals_by_name.values().flatten().cloned());
            }
        }
    }

    /// Records a Seed.
    pub fn set_seed(&mut self, name: &str, seed: Option<Arc<Seed>>) {
        let old = self.policy.seed(name).cloned();
        self.policy.set_seed(name, seed.clone());
        if let Some(old) = &old
            && let Some(new) = &seed
            && old.spec == new.spec
            && old.metadata.labels == new.metadata.labels
        {
            return;
        }
        self.affected.seeds.insert(name.to_owned());
        let terminating = self.groups.values().filter(|group| group.object.metadata.deletion_timestamp.is_some());
        self.affected.group_statuses.extend(terminating.map(|group| group.name.clone()));
        // The Seed's Shoots also count in the status of bindings that do not select it.
        let has_shoots = self.shoots_by_seed.contains_key(name);
        for key in self.originals_by_name.values().flatten() {
            let selector = self.bindings.get(key).and_then(|binding| binding.selector());
            if has_shoots || selector.is_some_and(|it| old.iter().chain(&seed).any(|seed| selects(it, seed))) {
                self.affected.bindings.insert(key.clone());
            }
        }
    }

    /// Records a Shoot by its `spec.seedName`.
    pub fn set_shoot(&mut self, key: &ObjectKey, shoot: Option<Option<String>>) {
        if self.shoots.get(key) == shoot.as_ref() {
            return;
        }
        let old = replace(&mut self.shoots, key.clone(), shoot.clone());
        let project = self.policy.project_of(&key.namespace).and_then(|name| self.projects.get(name));
        if project.is_some_and(|project| project.metadata.deletion_timestamp.is_some()) {
            self.touch_namespace(&key.namespace);
        }
        for (name, present) in versions(old.flatten(), shoot.flatten()) {
            update(&mut self.shoots_by_seed, &name, key.clone(), present);
            let sources = self.policy.sources(&key.namespace);
            self.affected.bindings.extend(sources.foreign_holder(&name).map(|holder| holder.key.clone()));
            if self.policy.seed(&name).is_some_and(|seed| sources.excluding(seed).next().is_some()) {
                self.affected.bindings.extend(sources.bindings().map(|binding| binding.key.clone()));
            }
        }
    }

    /// Records a Namespace.
    pub fn set_namespace(&mut self, name: &str, namespace: Option<Arc<Namespace>>) {
        replace(&mut self.namespaces, name.to_owned(), namespace);
        self.touch_namespace(name);
    }

    /// Records an RBAC object, unless its name refers to no team.
    pub fn set_rbac(&mut self, resource: Resource, key: &ObjectKey, object: Option<RbacObject>) {
        let Some(team) = team_of(&key.name) else { return };
        let objects = self.rbac.entry(team.clone()).or_default();
        replace(objects, (resource, key.clone()), object);
        if objects.is_empty() {
            self.rbac.remove(&team);
        }
        self.affected.teams.insert(team);
    }

    /// Returns the oldest team that names the namespace.
    pub(super) fn owner_of(&self, namespace: &str) -> Option<&TeamKey> {
        self.teams_by_namespace.get(namespace)?.first().map(|(_, team)| team)
    }

    /// Returns the group whose objects the project receives.
    pub(super) fn sharing_group(&self, project: &str) -> Option<&Group> {
        let group = self.groups.get(self.policy.group_of(project)?)?;
        (self.owner_of(&group.namespace)?.name == group.name).then_some(group)
    }

    pub(super) fn groups_listing(&self, project: &str) -> impl Iterator<Item = &Group> {
        self.groups_by_project.get(project).into_iter().flatten().filter_map(|name| self.groups.get(name))
    }

    /// Returns the projects to which the bindings in a namespace may apply.
    pub(super) fn projects_using(&self, namespace: &str) -> Vec<Arc<Project>> {
        let names = match self.owner_of(namespace) {
            Some(TeamKey { kind: TeamKind::Project, name }) => Some(std::slice::from_ref(name)),
            Some(TeamKey { name, .. }) => self.groups.get(name).map(|group| group.object.spec.projects.as_slice()),
            None => None,
        };
        names.into_iter().flatten().filter_map(|name| self.projects.get(name)).cloned().collect()
    }

    pub(super) fn shoots_in(&self, namespace: &str) -> impl Iterator<Item = (&ObjectKey, &Option<String>)> {
        in_namespace(&self.shoots, namespace)
    }

    pub(super) fn shoots_on(&self, seed: &str) -> impl Iterator<Item = &ObjectKey> {
        self.shoots_by_seed.get(seed).into_iter().flatten()
    }

    fn index_team(&mut self, team: Team<'_>, present: bool) {
        let created = created_at(team.metadata);
        update(&mut self.teams_by_namespace, &team.namespace, (created, team.key.clone()), present);
        self.touch_namespace(&team.namespace);
        self.touch_team(team.key);
    }

    fn touch_team(&mut self, team: TeamKey) {
        if team.kind == TeamKind::Project {
            self.affected.group_statuses.extend(self.groups_by_project.get(&team.name).into_iter().flatten().cloned());
        }
        self.affected.teams.insert(team);
    }

    fn touch_namespace(&mut self, namespace: &str) {
        for (_, team) in self.teams_by_namespace.get(namespace).cloned().unwrap_or_default() {
            self.touch_team(team);
        }
    }

    /// Marks the bindings in a namespace and the projects that use them.
    fn touch_source(&mut self, namespace: &str) {
        self.touch_bindings_in(namespace);
        for project in self.projects_using(namespace) {
            self.touch_namespace(&project.namespace_name());
        }
    }

    /// Marks a project whose sources may have changed, and the bindings that report on its Shoots.
    fn touch_policy_of(&mut self, project: &Project) {
        let Team { key, namespace, .. } = project.into();
        if self.shoots_in(&namespace).next().is_some() {
            let seeds = in_namespace(&self.shoots, &namespace).filter_map(|(_, seed)| seed.as_deref());
            self.affected.bindings.extend(seeds.filter_map(|seed| self.policy.holder(seed)).map(|it| it.key.clone()));
            let groups: Vec<_> = self.groups_listing(&key.name).map(|group| group.namespace.clone()).collect();
            groups.iter().chain([&namespace]).for_each(|source| self.touch_bindings_in(source));
        }
        self.touch_team(key);
    }

    fn touch_bindings_in(&mut self, namespace: &str) {
        let originals = in_namespace(&self.bindings, namespace).filter(|(_, binding)| !binding.is_copy());
        self.affected.bindings.extend(originals.map(|(key, _)| key.clone()));
    }
}

/// Iterates over the objects of one namespace, in name order.
pub(super) fn in_namespace<'a, V>(
    objects: &'a BTreeMap<ObjectKey, V>,
    namespace: &str,
) -> impl Iterator<Item = (&'a ObjectKey, &'a V)> {
    objects.range(ObjectKey::new(namespace, "")..).take_while(move |(key, _)| key.namespace == namespace)
}

/// Yields the old version with `false`, then the new version with `true`.
fn versions<T>(old: Option<T>, new: Option<T>) -> impl Iterator<Item = (T, bool)> {
    old.map(|old| (old, false)).into_iter().chain(new.map(|new| (new, true)))
}

fn replace<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) -> Option<V> {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    }
}

fn update<T: Ord>(index: &mut Index<T>, name: &str, entry: T, present: bool) {
    if present {
        index.entry(name.to_owned()).or_default().insert(entry);
    } else if index.get_mut(name).is_some_and(|entries| entries.remove(&entry) && entries.is_empty()) {
        index.remove(name);
    }
}

fn differs_only_in_status(old: &ProjectGroup, new: &ProjectGroup) -> bool {
    let mut metadata = old.metadata.clone();
    metadata.resource_version.clone_from(&new.metadata.resource_version);
    old.status != new.status && old.spec == new.spec && metadata == new.metadata
}
