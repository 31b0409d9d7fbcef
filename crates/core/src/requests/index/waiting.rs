//! Groups waiting requests that get the same decision: same namespace, requirements and status
//! (docs/adr/scheduling.md#pending-requests).
//!
//! The first few requests of a group represent it. If they need no write, neither do the others. When a representative
//! leaves, the next request is promoted and reconciled. A change therefore costs a few reconciles per group, regardless
//! of how many requests wait.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use allotment_api::names;
use allotment_api::reasons::{ApiGroupReason, RequestReason};
use allotment_api::requests::{ClusterRequest, KubernetesVersion};
use allotment_api::traits::TraitEntry;
use serde::Serialize;

use crate::metadata::annotation;
use crate::requests::copies::named_snapshot;
use crate::requests::limits::{is_from_operator, is_from_tenant};
use crate::requests::local_nodes::{may_use_local_nodes, node_count};
use crate::requests::queue::QueueOrder;
use crate::write::ObjectKey;

/// Requests that have no Cluster.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    /// The number of representatives per group.
    representatives: usize,
    positions: BTreeMap<ObjectKey, Position>,
    groups: BTreeMap<Arc<str>, Group>,
    /// The groups that request each Purpose.
    by_purpose: BTreeMap<String, BTreeSet<Arc<str>>>,
    /// The groups whose status reports that a `maxClusters` limit is reached.
    at_limit: BTreeSet<Arc<str>>,
    /// The first request of each group that may fit, with or without a status. A batch removes those that do not.
    contenders: BTreeSet<QueueOrder>,
}

#[derive(Clone, Debug)]
struct Position {
    group: Arc<str>,
    order: QueueOrder,
}

#[derive(Clone, Debug, Default)]
struct Group {
    purposes: Vec<String>,
    members: BTreeSet<QueueOrder>,
}

impl Waiting {
    /// Creates an empty index. Every group has at least one representative.
    pub(super) fn new(representatives: usize) -> Self {
        let representatives = representatives.max(1);
        Waiting {
            representatives,
            positions: BTreeMap::new(),
            groups: BTreeMap::new(),
            by_purpose: BTreeMap::new(),
            at_limit: BTreeSet::new(),
            contenders: BTreeSet::new(),
        }
    }

    /// Adds or updates a request. Returns the request that was promoted in its previous group, if any.
    pub(super) fn insert(&mut self, key: &ObjectKey, request: &ClusterRequest, alone: bool) -> Option<ObjectKey> {
        let mut position = Position { group: group_of(key, request, alone), order: QueueOrder::of(request) };
        if let Some(before) = self.positions.get(key)
            && before.group == position.group
            && before.order == position.order
        {
            return None;
        }
        let next = self.remove(key);
        match self.groups.get_key_value(&position.group) {
            // Share the key's allocation.
            Some((name, _)) => position.group = Arc::clone(name),
            None => {
                for purpose in &request.spec.purposes {
                    self.by_purpose.entry(purpose.clone()).or_default().insert(position.group.clone());
                }
                let reason = request.status.as_ref().map(|status| status.reason.as_str());
                // A request that a claimed API group keeps from a Cluster needs room for another one.
                let limits = [RequestReason::MaxClustersReached.as_str(), ApiGroupReason::APIGroupTaken.as_str()];
                if reason.is_some_and(|reason| limits.contains(&reason)) {
                    self.at_limit.insert(position.group.clone());
                }
                let group = Group { purposes: request.spec.purposes.clone(), members: BTreeSet::new() };
                self.groups.insert(position.group.clone(), group);
            }
        }
        if let Some(group) = self.groups.get_mut(&position.group) {
            group.members.insert(position.order.clone());
        }
        self.positions.insert(key.clone(), position);
        next
    }

    /// Removes a request. Returns the request that was promoted in its place, if any.
    pub(super) fn remove(&mut self, key: &ObjectKey) -> Option<ObjectKey> {
        let Position { group: name, order } = self.positions.remove(key)?;
        let group = self.groups.get_mut(&name)?;
        let was_representative = group.members.iter().nth(self.representatives - 1).is_none_or(|last| order <= *last);
        group.members.remove(&order);
        self.contenders.remove(&order);
        self.contenders.extend(group.members.first().filter(|first| order < **first).cloned());
        let next = group
            .members
            .iter()
            .nth(self.representatives - 1)
            .filter(|_| was_representative)
            .map(|next| next.key().clone());
        if group.members.is_empty()
            && let Some(group) = self.groups.remove(&name)
        {
            self.at_limit.remove(&name);
            for purpose in group.purposes {
                super::set_member(&mut self.by_purpose, purpose, &name, false);
            }
        }
        next
    }

    /// Records that the outcome for a request may have changed.
    ///
    /// Only a group's first request counts, because a change that affects the group enqueues it. Otherwise, each
    /// arrival would make a batch retry a first request that is backing off.
    pub(super) fn add_contender_for(&mut self, key: &ObjectKey) {
        if let Some(position) = self.positions.get(key)
            && let Some(first) = self.groups.get(&position.group).and_then(|group| group.members.first())
            && first.key() == key
            && !self.contenders.contains(first)
        {
            self.contenders.insert(first.clone());
        }
    }

    pub(super) fn remove_contender(&mut self, order: &QueueOrder) {
        self.contenders.remove(order);
    }

    /// Returns the first contender after `order`, or the first of all.
    pub(super) fn contender_after(&self, order: Option<&QueueOrder>) -> Option<&QueueOrder> {
        self.contenders.range::<QueueOrder, _>((order.map_or(Unbounded, Excluded), Unbounded)).next()
    }

    /// Returns the next request of the same group.
    pub(super) fn successor(&self, order: &QueueOrder) -> Option<&QueueOrder> {
        let group = self.groups.get(&self.positions.get(order.key())?.group)?;
        group.members.range::<QueueOrder, _>((Excluded(order), Unbounded)).next()
    }

    pub(super) fn len(&self) -> usize {
        self.positions.len()
    }

    /// Returns all waiting requests, ordered by namespace and name.
    pub(super) fn all(&self) -> impl Iterator<Item = &ObjectKey> {
        self.positions.keys()
    }

    pub(super) fn in_namespace<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a ObjectKey> {
        let from = self.positions.range(ObjectKey::new(namespace, "")..);
        from.map(|(key, _)| key).take_while(move |key| key.namespace == namespace)
    }

    /// Returns the first request of each group that waits because of a `maxClusters` limit.
    pub(super) fn first_at_limit(&self) -> impl Iterator<Item = &ObjectKey> {
        self.at_limit.iter().filter_map(|name| self.groups.get(name)?.members.first()).map(QueueOrder::key)
    }

    /// Returns the request's group if it waits because of a `maxClusters` limit.
    pub(super) fn group_at_limit(&self, key: &ObjectKey) -> Option<Arc<str>> {
        self.at_limit.get(&self.positions.get(key)?.group).cloned()
    }

    /// Returns the representatives of all groups.
    pub(super) fn representatives(&self) -> impl Iterator<Item = &ObjectKey> {
        self.groups.values().flat_map(|group| group.representatives(self.representatives))
    }

    /// Returns the representatives of the groups that request a Purpose.
    pub(super) fn representatives_for(&self, purpose: &str) -> impl Iterator<Item = &ObjectKey> {
        let groups = self.by_purpose.get(purpose).into_iter().flatten();
        groups.filter_map(|name| self.groups.get(name)).flat_map(|group| group.representatives(self.representatives))
    }
}

impl Group {
    fn representatives(&self, count: usize) -> impl Iterator<Item = &ObjectKey> {
        self.members.iter().take(count).map(QueueOrder::key)
    }
}

/// Returns an opaque key of all request fields that the next decision depends on.
///
/// Findings are excluded, because they are refreshed on a timer and differ in age within a group.
fn group_of(key: &ObjectKey, request: &ClusterRequest, alone: bool) -> Arc<str> {
    #[derive(Serialize)]
    struct GroupKey<'a> {
        namespace: &'a str,
        /// Set for a request that needs its own group.
        name: Option<&'a str>,
        kubernetes: &'a Option<KubernetesVersion>,
        dedicated: Option<bool>,
        purposes: &'a [String],
        traits: &'a [TraitEntry],
        from_tenant: bool,
        from_operator: bool,
        may_use_local_nodes: bool,
        has_nodes: bool,
        has_mounts: bool,
        snapshot: Option<String>,
        api_groups: &'a [String],
        undelete: Option<&'a str>,
        observed: bool,
        reason: &'a str,
        message: &'a str,
        conditions: Vec<[&'a str; 4]>,
    }
    let spec = &request.spec;
    let empty = Default::default();
    let status = request.status.as_ref().unwrap_or(&empty);
    let conditions = status.conditions.iter();
    let group_key = GroupKey {
        namespace: &key.namespace,
        name: alone.then_some(&key.name),
        kubernetes: &spec.kubernetes,
        dedicated: spec.dedicated,
        purposes: &spec.purposes,
        traits: &spec.traits,
        from_tenant: is_from_tenant(request),
        from_operator: is_from_operator(request),
        may_use_local_nodes: may_use_local_nodes(&request.metadata),
        has_nodes: node_count(request).is_some(),
        has_mounts: !spec.mounts.is_empty(),
        snapshot: named_snapshot(request).map(|key| key.to_string()),
        api_groups: &spec.api_groups,
        undelete: spec.undelete.as_ref().map(|deleted| deleted.name.as_str()),
        observed: status.observed_generation == request.metadata.generation,
        reason: &status.reason,
        message: &status.message,
        conditions: conditions.map(|c| [&*c.type_, &*c.status, &*c.reason, &*c.message]).collect(),
    };
    // Serialization cannot fail. If it did, a group of one would still be correct.
    serde_json::to_string(&group_key).unwrap_or_else(|_| key.to_string()).into()
}

/// Returns whether the decision for a request depends on more than its group key.
pub(super) fn needs_own_group(request: &ClusterRequest) -> bool {
    request.metadata.deletion_timestamp.is_some() || annotation(&request.metadata, names::LOST_CLUSTER).is_some()
}
