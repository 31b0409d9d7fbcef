//! Makes spare Clusters give way to requests that wait because of a `maxClusters` limit
//! (docs/adr/scheduling.md#displacing-spares).
//!
//! # Guarantees
//! - A spare is deleted only if deleting spares lets a waiting request create its Cluster.
//! - A terminating spare counts as capacity that is about to be free, so no more spares go than a request needs.
//! - No Purpose creates a spare in the freed capacity while the request waits for it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use allotment_api::requests::{Cluster, ClusterRequest};
use k8s_openapi::jiff::Timestamp;

use super::aggregate::Aggregated;
use super::binding::Binding;
use super::cluster::is_used;
use super::index::{RequestIndex, is_provisioned};
use super::select::{Consumer, Search, has_profile};
use super::spares::is_spare;
use crate::fleet;
use crate::write::ObjectKey;

/// The new Cluster that a request gets once spares have given way.
pub(super) struct Room {
    pub(super) provider: String,
    pub(super) profile: String,
    pub(super) version: String,
    pub(super) requirements: Aggregated,
    /// The next spare to delete. `None` if enough capacity is free or about to be.
    next: Option<ObjectKey>,
}

impl Room {
    /// Returns `None` if the request needs no new Cluster, or if deleting spares would not give it one.
    pub(super) fn for_request(index: &RequestIndex, request: &ClusterRequest, now: Timestamp) -> Option<Room> {
        // An undelete needs no new Cluster, so no other one must give way to it.
        if index.undeleted_by(request).is_some() {
            return None;
        }
        Spares::of(index).room_for(request, now)
    }
}

/// Returns whether `cluster` is a spare that must be deleted for a waiting request.
pub(super) fn gives_way(index: &RequestIndex, cluster: &Cluster, now: Timestamp) -> bool {
    let is_at_limit = || {
        let reference = &cluster.spec.cluster_provider_ref;
        let is_full = |profile| index.profile_is_full(&reference.name, &reference.profile, profile, &[]);
        index.profile_of(cluster).is_some_and(is_full)
            || cluster.spec.purposes.iter().any(|purpose| index.purpose_is_full(purpose).is_some())
    };
    is_spare(cluster) && is_at_limit() && displaced(index, now).contains(&ObjectKey::of(&cluster.metadata))
}

/// Returns the spares to delete next.
pub(super) fn displaced(index: &RequestIndex, now: Timestamp) -> BTreeSet<ObjectKey> {
    if index.warm_pool.all.is_empty() || index.waiting_at_limit().next().is_none() {
        return BTreeSet::new();
    }
    let spares = Spares::of(index);
    waiting(index, now).filter_map(|request| spares.room_for(request, now)?.next).collect()
}

/// Returns whether a new spare of this Purpose and profile would count against a limit that a request waits for.
pub(super) fn is_claimed(index: &RequestIndex, purpose: &str, provider: &str, profile: &str, now: Timestamp) -> bool {
    let purpose_has_limit = index.purpose(purpose).is_some_and(|purpose| purpose.max_clusters.is_some());
    let entry = index.profiles.get(provider).and_then(|profiles| profiles.get(profile));
    let profile_has_limit = entry.is_some_and(|entry| entry.profile.max_clusters.is_some());
    if !purpose_has_limit && !profile_has_limit {
        return false;
    }
    let spares = Spares::of(index);
    waiting(index, now).any(|request| {
        spares.room_for(request, now).is_some_and(|room| {
            (purpose_has_limit && request.spec.purposes.iter().any(|name| name == purpose))
                || (profile_has_limit && room.provider == provider && room.profile == profile)
        })
    })
}

fn waiting(index: &RequestIndex, now: Timestamp) -> impl Iterator<Item = &ClusterRequest> {
    index.waiting_at_limit().filter(move |request| {
        request.metadata.deletion_timestamp.is_none() && matches!(Binding::of(index, request, now), Binding::None)
    })
}

/// The spares whose capacity a request can get.
struct Spares<'a> {
    index: &'a RequestIndex,
    terminating: Vec<&'a Cluster>,
    /// The other spares, with those that are not ready first.
    deletable: Vec<&'a Cluster>,
}

impl<'a> Spares<'a> {
    fn of(index: &'a RequestIndex) -> Self {
        let all = index.warm_pool.all.iter().filter_map(|key| index.cluster(key));
        let (terminating, mut deletable): (Vec<_>, Vec<_>) =
            all.filter(|spare| !is_used(index, spare)).partition(|spare| spare.metadata.deletion_timestamp.is_some());
        // Deleting a spare whose update failed would let the rollout continue on Clusters with tenants.
        deletable.retain(|spare| !fleet::has_failed_update(spare));
        deletable.sort_by_key(|spare| is_provisioned(spare) && index.unschedulable_reason(spare).is_none());
        Spares { index, terminating, deletable }
    }

    /// Leaves out one spare after another until the request's Purposes and one of its profiles have capacity.
    fn room_for(&self, request: &ClusterRequest, now: Timestamp) -> Option<Room> {
        let index = self.index;
        let from = request.metadata.namespace.as_deref().unwrap_or_default();
        let requirements = index.resolve(request).ok()?;
        let lacks_namespace = requirements.namespace.as_ref().is_some_and(|name| !index.has_namespace(name));
        let purposes = request.spec.purposes.iter().cloned().collect();
        let search = Search {
            purposes: &purposes,
            requirements: &requirements,
            from,
            is_restricted: index.is_restricted(from),
            copy_of: index.snapshot_uid_of(request),
            api_groups: &request.spec.api_groups,
            now,
        };
        if lacks_namespace
            || index.purpose_needing_operator(request).is_some()
            || index.best_existing(&search).is_some()
        {
            return None;
        }
        let full_profiles: Vec<_> = index.full_profiles(&requirements, from).collect();
        let mut freed = self.terminating.clone();
        let mut remaining = self.deletable.clone();
        let mut next = None;
        loop {
            let full: Vec<_> = request.spec.purposes.iter().filter(|name| self.stays_full(name, &freed)).collect();
            let best = index.best_profile(&requirements, Consumer::Request(from), &freed);
            let needs_profile = best.is_none();
            if let Some((provider, profile, version)) = best.filter(|_| full.is_empty()) {
                return Some(Room {
                    provider,
                    profile,
                    version: version.text,
                    requirements: requirements.clone(),
                    next,
                });
            }
            let relieved_limits = |spare: &Cluster| {
                let is_in_full_profile =
                    || full_profiles.iter().any(|(provider, name)| has_profile(spare, provider, name));
                full.iter().filter(|name| spare.spec.purposes.contains(name)).count()
                    + usize::from(needs_profile && is_in_full_profile())
            };
            let useful =
                remaining.iter().map(|spare| relieved_limits(spare)).enumerate().filter(|(_, count)| *count > 0);
            let (position, _) = useful.min_by_key(|(_, count)| Reverse(*count))?;
            let spare = remaining.remove(position);
            next.get_or_insert_with(|| ObjectKey::of(&spare.metadata));
            freed.push(spare);
        }
    }

    /// Returns whether a Purpose is at its limit even without the Clusters in `freed`.
    fn stays_full(&self, purpose: &str, freed: &[&Cluster]) -> bool {
        let limit = self.index.purpose(purpose).and_then(|spec| usize::try_from(spec.max_clusters?).ok());
        let freed = freed.iter().filter(|spare| spare.spec.purposes.iter().any(|name| name == purpose)).count();
        limit.is_some_and(|limit| self.index.count_clusters(purpose).saturating_sub(freed) >= limit)
    }
}
