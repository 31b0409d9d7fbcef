//! The members, blocks and quotas of Projects, and the AccessRequests that depend on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allotment_api::hosts::FINALIZER as VIRTUAL_FINALIZER;
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_api::requests::{AccessRequest, AccessSubject, Cluster, UserBlockSpec};
use allotment_api::restored::created_at;
use allotment_api::tenancy::names::{PROJECT_LABEL, team_of_invited};
use allotment_api::tenancy::{Project, Quota};
use k8s_openapi::jiff::Timestamp;

use super::RequestIndex;
use crate::access::blocks::UserBlocks;
use crate::access::is_logical;
use crate::access::people::namespaces_of;
use crate::metadata::has_finalizer;
use crate::tenancy::{KnownPeople, Team, TeamKey};
use crate::write::ObjectKey;

/// A Project, and whether it can be trusted.
#[derive(Clone, Debug)]
pub struct TeamEntry {
    pub project: Arc<Project>,
    /// Whether admission has checked the Project.
    pub is_admitted: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Teams {
    by_name: BTreeMap<String, TeamEntry>,
    /// The namespace, the creation time and the name. The oldest Project has the namespace.
    by_namespace: BTreeSet<(String, Option<Timestamp>, String)>,
    /// The holder of each AccessRequest that has one.
    pub(super) holders: BTreeMap<ObjectKey, AccessSubject>,
    blocks: UserBlocks,
    /// One member beside the creator, for each Project and ProjectGroup that has one.
    other_members: BTreeMap<String, String>,
    /// The groups among the members, for each Project and ProjectGroup that has one.
    member_groups: BTreeMap<TeamKey, BTreeSet<String>>,
    known_people: KnownPeople,
    trusts_issuer: bool,
}

impl RequestIndex {
    /// Stores a Project, or removes it.
    pub fn set_team(&mut self, name: &str, project: Option<Arc<Project>>, is_admitted: bool) {
        let new = project.map(|project| TeamEntry { project, is_admitted });
        let old = self.teams.by_name.remove(name);
        let claim = |it: &TeamEntry| (it.project.namespace_name(), created_at(&it.project.metadata), name.to_owned());
        old.iter().for_each(|old| _ = self.teams.by_namespace.remove(&claim(old)));
        self.teams.by_namespace.extend(new.iter().map(claim));
        if old.as_ref().map(people) != new.as_ref().map(people) {
            let namespace = new.as_ref().or(old.as_ref()).map(|it| it.project.namespace_name());
            let is_affected = |(key, subject): &(&ObjectKey, &AccessSubject)| {
                Some(&key.namespace) == namespace.as_ref() || team_of_invited(&subject.name) == Some(name)
            };
            self.dirty.access.extend(self.teams.holders.iter().filter(is_affected).map(|(key, _)| key.clone()));
        }
        self.update_released_names(old.as_ref().map(|it| &*it.project), new.as_ref().map(|it| &*it.project));
        self.teams.by_name.extend(new.map(|entry| (name.to_owned(), entry)));
    }

    /// Records the members of a Project or ProjectGroup, or that it is gone.
    pub fn set_members(&mut self, key: &TeamKey, team: Option<&Team<'_>>) {
        match team.and_then(Team::other_person) {
            Some(person) => self.teams.other_members.insert(key.to_string(), person.name.clone()),
            None => self.teams.other_members.remove(&key.to_string()),
        };

        let groups: BTreeSet<String> = team.into_iter().flat_map(Team::groups).map(str::to_owned).collect();
        if groups.is_empty() {
            self.teams.member_groups.remove(key);
        } else {
            self.teams.member_groups.insert(key.clone(), groups);
        }
    }

    /// Returns whether a group has a role in any Project or ProjectGroup.
    pub fn is_member_group(&self, group: &str) -> bool {
        self.teams.member_groups.values().any(|groups| groups.contains(group))
    }

    /// Records the people whom the platform has seen in groups.
    pub fn set_known_people(&mut self, people: KnownPeople) {
        self.teams.known_people = people;
    }

    pub fn known_people(&self) -> &KnownPeople {
        &self.teams.known_people
    }

    pub(crate) fn other_members(&self) -> impl Iterator<Item = (&String, &String)> {
        self.teams.other_members.iter()
    }

    /// Records that people can sign in at an OIDC issuer.
    pub fn trust_issuer(&mut self) {
        self.teams.trusts_issuer = true;
    }

    pub(crate) fn trusts_issuer(&self) -> bool {
        self.teams.trusts_issuer
    }

    /// Stores a UserBlock, or removes it.
    pub fn set_block(&mut self, key: &ObjectKey, block: Option<&UserBlockSpec>) {
        if !self.teams.blocks.set(key, block) {
            return;
        }

        let applies_to = |access: &AccessRequest| {
            key.namespace == SYSTEM_NAMESPACE || namespaces_of(access).any(|namespace| namespace == key.namespace)
        };
        let affected = self.teams.holders.keys().filter(|held| self.access.get(held).is_some_and(|it| applies_to(it)));
        self.dirty.access.extend(affected.cloned());
    }

    /// Returns the UserBlock that keeps a user out of a namespace.
    pub fn find_block(&self, namespace: &str, user: &str) -> Option<&ObjectKey> {
        self.teams.blocks.find(namespace, user)
    }

    /// Returns the UserBlock with this key.
    pub fn block(&self, key: &ObjectKey) -> Option<&UserBlockSpec> {
        self.teams.blocks.get(key)
    }

    /// Returns whether a user who is blocked in the namespace may be in the group.
    pub fn may_have_blocked_user(&self, namespace: &str, group: &str) -> bool {
        self.teams.blocks.may_be_in_group(namespace, group)
    }

    pub(crate) fn blocks(&self) -> &UserBlocks {
        &self.teams.blocks
    }

    pub fn team(&self, name: &str) -> Option<&TeamEntry> {
        self.teams.by_name.get(name)
    }

    /// Returns the team that has a namespace.
    pub fn team_in(&self, namespace: &str) -> Option<&TeamEntry> {
        let (claimed, _, name) = self.teams.by_namespace.range((namespace.to_owned(), None, String::new())..).next()?;
        self.team(name).filter(|_| claimed == namespace)
    }

    /// Returns the name of a namespace's team. A Project can name any namespace, so the namespace must name it too.
    pub fn owning_team(&self, namespace: &str) -> Option<&str> {
        let team = self.team_in(namespace).filter(|team| team.is_admitted)?;
        let name = self.namespaces.get(namespace)?.get(PROJECT_LABEL)?;
        (team.project.metadata.name.as_ref() == Some(name)).then_some(name.as_str())
    }

    pub fn teams(&self) -> impl Iterator<Item = &TeamEntry> {
        self.teams.by_name.values()
    }

    /// Returns the AccessRequests that end with a person or a group, and that holder.
    pub fn held_access(&self) -> impl Iterator<Item = (&Arc<AccessRequest>, &AccessSubject)> {
        self.teams.holders.iter().filter_map(|(key, holder)| Some((self.access.get(key)?, holder)))
    }

    /// Returns those that name their holder in `spec.subject`.
    pub fn personal_access(&self) -> impl Iterator<Item = (&Arc<AccessRequest>, &AccessSubject)> {
        self.held_access().filter(|(access, _)| access.spec.subject.is_some())
    }

    /// Returns the Clusters that can have personal access.
    pub(crate) fn logical_clusters(&self) -> impl Iterator<Item = (&ObjectKey, &Cluster)> {
        let keys = self.cluster_keys.by_provider.values().flatten();
        keys.filter_map(|key| Some((key, self.cluster(key).filter(|cluster| is_logical(cluster))?)))
    }

    /// Returns the virtual Clusters, each with the namespace whose request has it, or had it last.
    pub fn virtual_clusters(&self) -> impl Iterator<Item = (&ObjectKey, &Cluster, &str)> {
        self.cluster_keys.by_provider.values().flatten().filter_map(|key| {
            let cluster = self.cluster(key).filter(|cluster| has_finalizer(&cluster.metadata, VIRTUAL_FINALIZER))?;
            Some((key, cluster, cluster.spec.tenants.last()?.namespace.as_str()))
        })
    }

    /// Returns the quota that the request of a dedicated Cluster sets.
    pub fn cluster_quota(&self, cluster: &ObjectKey) -> Option<Quota> {
        self.request_of(self.cluster(cluster)?)?.spec.quota.clone()
    }

    /// Returns the number of a namespace's ClusterRequests that are not being deleted.
    pub fn count_requests(&self, namespace: &str) -> usize {
        let keys = self.request_keys.range(ObjectKey::new(namespace, "")..).take_while(|it| it.namespace == namespace);
        keys.filter(|key| self.request(key).is_some_and(|it| it.metadata.deletion_timestamp.is_none())).count()
    }
}

fn people(team: &TeamEntry) -> impl PartialEq {
    let spec = &team.project.spec;
    (&spec.members, &spec.owner, &spec.invitations, &spec.sign_in_timeout, team.is_admitted)
}
