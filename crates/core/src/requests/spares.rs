//! Maintains the number of spare Clusters that a Purpose sets in `spec.warm`.
//!
//! A spare is a Cluster that is created ahead of demand. An annotation marks it, and the write that adds its first
//! tenant removes the annotation. The scheduler finds spares like any other available Cluster.
//!
//! # Guarantees
//! - A spare's name is recorded on the Purpose first, so lost responses, crashes and concurrent schedulers do not
//!   create duplicates.
//! - Surplus spares are deleted after their grace period, least useful first.
//! - If spares keep failing after they were provisioned, at most twice `warm` exist.
//! - A spare never takes capacity that a waiting request can use. See the `displacement` module.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::reasons::{ConditionType, SparesReason};
use allotment_api::requests::{Cluster, ClusterProviderRef, ClusterRequestSpec, Purpose, PurposeStatus};
use allotment_api::traits::LOCAL_NODES;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::aggregate::{Aggregated, aggregate};
use super::copies::copied_snapshot;
use super::displacement::is_claimed;
use super::filling::Filling;
use super::index::RequestIndex;
use super::local_nodes::may_use_local_nodes;
use super::new_cluster::{free_name, new_cluster};
use super::plan::PurposePlan;
use super::request::{create, to_value};
use super::select::{Consumer, opts_in, unmet_traits};
use super::virtual_clusters::Author;
use crate::conditions::DesiredCondition;
use crate::fleet;
use crate::metadata::{annotate, annotation, whole_seconds};
use crate::write::{Kind, ObjectKey, write_status};

/// Minimum interval between status writes that change only the counts, which change with every Cluster.
const COUNT_UPDATE_INTERVAL_SECS: i64 = 10;

/// Maximum number of spares as a multiple of `warm`, including temporarily unavailable ones.
const MAX_SPARE_FACTOR: usize = 2;

/// How useful a spare is, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Usefulness {
    /// The spare can serve the next request for its Purpose.
    Available,
    /// The spare matches its Purpose, but is unhealthy or its provider is not ready.
    Unavailable,
    /// The spare no longer matches its Purpose or missed its provisioning deadline.
    Useless,
}

/// The spares of a Purpose, best first.
struct Ranked<'a> {
    spares: Vec<(Usefulness, bool, &'a ObjectKey)>,
    warm: usize,
}

impl<'a> Ranked<'a> {
    /// Returns the spares that can serve requests now.
    fn available(&self) -> impl Iterator<Item = &'a ObjectKey> {
        self.spares.iter().filter(|(usefulness, ..)| *usefulness == Usefulness::Available).map(|(_, _, key)| *key)
    }

    /// Counts the available spares, without those that wait for a usable release payload or for their volumes.
    fn count_ready(&self, index: &RequestIndex) -> usize {
        let available = self.available().filter_map(|key| index.clusters.get(key));
        available.filter(|it| !fleet::lacks_payload(it) && !Filling::is_unfinished(it)).count()
    }

    /// Returns why the pool is not ready, if that is because a spare lacks its volumes. A failure comes first.
    fn describe_filling(&self, index: &RequestIndex) -> Option<(SparesReason, String)> {
        let mut description = None;
        for key in self.available() {
            match index.clusters.get(key).and_then(|cluster| Filling::of(cluster).ok().flatten()) {
                Some(Filling::Failure(cause)) => {
                    return Some((SparesReason::Unhealthy, format!("the volumes of {key} were not copied: {cause}")));
                }
                Some(Filling::Progress(_)) => {
                    description = Some((SparesReason::Making, "the volumes of the others are being copied".to_owned()));
                }
                None => {}
            }
        }
        description
    }

    /// Returns the spares that can serve requests now or after they recover.
    fn useful(&self) -> impl Iterator<Item = &'a ObjectKey> {
        self.spares.iter().filter(|(usefulness, ..)| *usefulness != Usefulness::Useless).map(|(_, _, key)| *key)
    }

    /// Returns whether the spare is among the best `warm` ones.
    fn keeps(&self, key: &ObjectKey) -> bool {
        self.useful().take(self.warm).any(|kept| kept == key)
    }
}

/// The state of a Purpose's pool of spares.
enum PoolState {
    /// The pool is full. `again` is the next provisioning deadline.
    Full { again: Option<Timestamp> },
    /// A spare is missing, and this is the next write toward creating it.
    Next(PurposePlan),
    /// A spare is missing and cannot be created.
    Missing(SparesReason, String),
}

/// Returns the next write for a Purpose: creates missing spares if possible, then updates the status.
///
/// See [`super::decide_request`] for `proposals`.
pub fn decide_purpose(
    index: &RequestIndex,
    name: &str,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> PurposePlan {
    let Some(purpose) = index.purposes.get(name) else { return PurposePlan::Done { again: None } };
    if purpose.metadata.deletion_timestamp.is_some() {
        return PurposePlan::Done { again: None };
    }
    let requirements = spare_requirements(index, name);
    let ranked = rank(index, name, requirements.as_ref(), now);
    let (condition, again) = match pool_state(index, name, purpose, requirements.as_ref(), &ranked, now, proposals) {
        PoolState::Next(plan) => return plan,
        PoolState::Full { again } => {
            let ready = ranked.count_ready(index);
            let message = format!("{ready} of {} spare Clusters are available", ranked.warm);
            if ready < ranked.warm
                && let Some((reason, cause)) = ranked.describe_filling(index)
            {
                ((reason, format!("{message}, because {cause}")), again)
            } else if ready < ranked.warm {
                let fix = "the others lack a usable release payload; correct spec.release of their ProviderConfig";
                ((SparesReason::Unhealthy, format!("{message}, because {fix}")), again)
            } else {
                ((SparesReason::AllGood, message), again)
            }
        }
        PoolState::Missing(reason, message) => {
            // An existing spare may still miss its provisioning deadline.
            let overdue = ranked.useful().filter_map(|key| index.provisioning_deadline(index.clusters.get(key)?));
            ((reason, message), overdue.min())
        }
    };
    decide_status(index, name, purpose, &ranked, condition, now, again)
}

fn pool_state(
    index: &RequestIndex,
    name: &str,
    purpose: &Purpose,
    requirements: Option<&Aggregated>,
    ranked: &Ranked<'_>,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> PoolState {
    if ranked.available().count() >= ranked.warm {
        let overdue = ranked.available().filter_map(|key| index.provisioning_deadline(index.clusters.get(key)?));
        return PoolState::Full { again: overdue.min() };
    }
    let source = match index.copy_source(None, &[name.to_owned()]) {
        Ok(source) => source,
        Err(refusal) => {
            let message = format!("cannot create a spare Cluster: {}", refusal.message);
            return PoolState::Missing(SparesReason::NoProfileFits, message);
        }
    };
    let Some(requirements) = requirements else {
        let message =
            "cannot create a spare Cluster: the Purpose's traits can never be satisfied; fix spec.traits".to_owned();
        return PoolState::Missing(SparesReason::Contradiction, message);
    };
    // Stop if spares fail as fast as they are created.
    let useful = ranked.useful().count();
    if useful >= ranked.warm.saturating_mul(MAX_SPARE_FACTOR) {
        let message = format!(
            "{} of {useful} spare Clusters are unhealthy or their provider is not ready, so no more are created; \
             check their conditions, then repair or delete them",
            useful - ranked.available().count()
        );
        return PoolState::Missing(SparesReason::Unhealthy, message);
    }
    // A spare has no requester, so even a dedicated one cannot use the request's namespace.
    let namespace = requirements.namespace.as_deref().unwrap_or(names::CLUSTERS_NAMESPACE);
    if requirements.namespace.is_some() && !index.namespaces.contains_key(namespace) {
        let message = format!(
            "cannot create a spare Cluster: namespace {namespace:?} does not exist; create it or change spec.namespace"
        );
        return PoolState::Missing(SparesReason::NamespaceNotFound, message);
    }
    if let Some((_, count)) = index.purpose_is_full(name) {
        let message = format!(
            "cannot create a spare Cluster: spec.maxClusters is reached (current count: {count}); raise it or lower \
         spec.warm"
        );
        return PoolState::Missing(SparesReason::MaxClustersReached, message);
    }
    let Some((provider, profile, version)) = index.best_profile(requirements, Consumer::Pool, &[]) else {
        let message = "cannot create a spare Cluster: no profile of a ready ClusterProvider both matches the Purpose and has \
         capacity";
        let mut profiles = index.profiles.values().flat_map(BTreeMap::values);
        let hint = match profiles.any(|profile| index.is_limited(profile)) {
            true => {
                "; to use a profile that is limited to some namespaces or to administrators, list it in spec.profiles"
            }
            false => "",
        };
        let lacks_verb = index.publishes(LOCAL_NODES) && !may_use_local_nodes(&purpose.metadata);
        let verb =
            if lacks_verb { "; for local nodes, the Purpose's author needs the verb use-local-nodes" } else { "" };
        return PoolState::Missing(SparesReason::NoProfileFits, format!("{message}{hint}{verb}"));
    };
    if is_claimed(index, name, &provider, &profile, now) {
        let message = "cannot create a spare Cluster yet: a waiting request needs the capacity under maxClusters";
        return PoolState::Missing(SparesReason::MaxClustersReached, message.to_owned());
    }
    let recorded = annotation(&purpose.metadata, names::SPARE_NAME).and_then(ObjectKey::parse);
    match recorded.filter(|key| key.namespace == namespace && !index.clusters.contains_key(key)) {
        Some(key) => {
            let dedicated = requirements.is_dedicated_on(index.profile_named(&provider, &profile));
            let requirements = &Aggregated { dedicated, ..requirements.clone() };
            let profile = ClusterProviderRef { name: provider, profile };
            let purposes = [name.to_owned()];
            let mut spare = new_cluster(index, &purposes, requirements, &key, profile, version.text, Vec::new());
            spare.metadata.annotations.get_or_insert_default().insert(names::SPARE.to_owned(), "true".to_owned());
            if let Some(source) = source {
                source.mark(&mut spare);
            }
            PoolState::Next(PurposePlan::CreateSpare(create(Kind::Cluster, key, &spare)))
        }
        None => match free_name(index, namespace, name, proposals) {
            Some(key) => {
                let annotations = BTreeMap::from([(names::SPARE_NAME, Some(key.to_string()))]);
                let write = annotate(Kind::Purpose, &purpose.metadata, &annotations);
                PoolState::Next(PurposePlan::RecordSpareName(write))
            }
            None => PoolState::Missing(
                SparesReason::Making,
                "failed to generate an unused name for a spare Cluster".to_owned(),
            ),
        },
    }
}

/// Plans a status write if the status changed. Changes to the counts alone are throttled.
fn decide_status(
    index: &RequestIndex,
    name: &str,
    purpose: &Purpose,
    ranked: &Ranked<'_>,
    (reason, message): (SparesReason, String),
    now: Timestamp,
    again: Option<Timestamp>,
) -> PurposePlan {
    let old = purpose.status.clone().unwrap_or_default();
    let count = |count: usize| Some(i64::try_from(count).unwrap_or(i64::MAX));
    let generation = purpose.metadata.generation;
    let condition =
        DesiredCondition::new(ConditionType::SparesReady, reason == SparesReason::AllGood, reason.as_str(), message);
    let conditions = match ranked.warm {
        0 => Vec::new(),
        _ => vec![condition.to_condition(&old.conditions, generation, now)],
    };
    let new = PurposeStatus {
        observed_generation: generation,
        last_reconcile_time: old.last_reconcile_time.clone(),
        clusters: count(index.count_clusters(name)),
        spares: count(ranked.count_ready(index)),
        conditions,
        offers: index.public_offers(name),
    };
    if new == old {
        return PurposePlan::Done { again };
    }
    let only_counts = PurposeStatus { clusters: old.clusters, spares: old.spares, ..new.clone() } == old;
    let last_write = old.last_reconcile_time.as_ref().map(|time| time.0);
    let next_write =
        last_write.and_then(|at| at.saturating_add(SignedDuration::from_secs(COUNT_UPDATE_INTERVAL_SECS)).ok());
    if let Some(next_write) = next_write.filter(|next_write| only_counts && now < *next_write) {
        return PurposePlan::Done { again: again.into_iter().chain([next_write]).min() };
    }
    let new = PurposeStatus { last_reconcile_time: Some(Time(whole_seconds(now))), ..new };
    let old = to_value(&old);
    let new = to_value(&new);
    match write_status(Kind::Purpose, &purpose.metadata, &old, &new, new.clone()) {
        Some(write) => PurposePlan::WriteStatus(write),
        None => PurposePlan::Done { again },
    }
}

/// Returns the requirements of a request for only this Purpose. Spares are created to match them.
fn spare_requirements(index: &RequestIndex, name: &str) -> Option<Aggregated> {
    let request = ClusterRequestSpec { purposes: vec![name.to_owned()], ..ClusterRequestSpec::default() };
    let mut requirements = aggregate(&request, &[(name, index.purpose(name)?)], &index.equivalences).ok()?;
    let author =
        Author { is_operator: true, may_use_local_nodes: may_use_local_nodes(&index.purposes.get(name)?.metadata) };
    index.add_exclusions(&mut requirements, &request.purposes, author);
    if let Some(source) = index.copy_source(None, &request.purposes).ok()? {
        index.require_copy(&mut requirements, &source).ok()?;
    }
    Some(requirements)
}

/// Ranks a Purpose's spares. `requirements` is `None` if the Purpose contradicts itself or lacks its snapshot.
fn rank<'a>(index: &'a RequestIndex, name: &str, requirements: Option<&Aggregated>, now: Timestamp) -> Ranked<'a> {
    let warm = index.purpose(name).and_then(|purpose| usize::try_from(purpose.warm?).ok()).unwrap_or(0);
    let keys = index.warm_pool.unused.get(name).into_iter().flatten();
    let copy_of = index.copy_source(None, &[name.to_owned()]).ok().flatten().map(|source| source.uid);
    let mut spares: Vec<_> = keys
        .filter_map(|key| {
            let cluster = index.clusters.get(key)?;
            let usefulness = requirements
                .filter(|_| copied_snapshot(cluster) == copy_of)
                .map_or(Usefulness::Useless, |requirements| usefulness(index, cluster, requirements, now));
            Some((usefulness, !fleet::is_usable(cluster) || Filling::is_unfinished(cluster), key))
        })
        .collect();
    spares.sort_unstable();
    Ranked { spares, warm }
}

fn usefulness(index: &RequestIndex, cluster: &Cluster, requirements: &Aggregated, now: Timestamp) -> Usefulness {
    let fits = index.profile_of(cluster).is_none_or(|profile| {
        let provider = &cluster.spec.cluster_provider_ref.name;
        unmet_traits(profile, requirements).is_empty()
            && opts_in(requirements, provider, profile)
            && index.may_use(Consumer::Pool, requirements, provider, profile)
    });
    // A host's profile is withdrawn during an outage, and its spares can serve requests again afterwards.
    let profile = index.profile_of(cluster);
    let may_be_virtual = profile.is_none() && cluster.spec.dedicated == Some(true);
    let dedicated = may_be_virtual || requirements.is_dedicated_on(profile);
    if !fits || cluster.spec.dedicated != Some(dedicated) || index.is_overdue(cluster, now) {
        return Usefulness::Useless;
    }
    if index.unschedulable_reason(cluster).is_some() { Usefulness::Unavailable } else { Usefulness::Available }
}

/// Returns whether a Cluster was created as a spare and never had a tenant.
pub fn is_spare(cluster: &Cluster) -> bool {
    annotation(&cluster.metadata, names::SPARE).is_some()
        && cluster.spec.deletion_policy.is_some()
        && cluster.spec.tenants.is_empty()
}

/// Returns the Purpose whose `warm` count includes this spare. Draining and terminating spares do not count.
pub(crate) fn counted_for(cluster: &Cluster) -> Option<&String> {
    let is_leaving =
        cluster.metadata.deletion_timestamp.is_some() || annotation(&cluster.metadata, names::DRAINING).is_some();
    cluster.spec.purposes.first().filter(|_| is_spare(cluster) && !is_leaving && cluster.spec.purposes.len() == 1)
}

/// Returns whether the spare is needed to satisfy its Purpose's `warm` count.
pub(crate) fn is_kept(index: &RequestIndex, cluster: &Cluster, now: Timestamp) -> bool {
    let key = ObjectKey::of(&cluster.metadata);
    counted_for(cluster).is_some_and(|purpose| {
        let requirements = spare_requirements(index, purpose);
        // Deleting a spare whose update failed would let the rollout continue on Clusters with tenants.
        rank(index, purpose, requirements.as_ref(), now).keeps(&key) || fleet::has_failed_update(cluster)
    })
}
