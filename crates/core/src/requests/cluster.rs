//! The lifecycle of a Cluster: settings inherited from its Purposes, idle cleanup, deletion and status.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::names;
use allotment_api::reasons::{ClusterConditionReason, ConditionType, ProviderReason};
use allotment_api::requests::{Cluster, ClusterSpec, ClusterStatus, DeletionPolicy, PurposeSpec};
use allotment_machinery::text::join_truncated;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use serde_json::json;

use super::aggregate::retention;
use super::displacement::gives_way;
use super::grace::end_of_grace;
use super::index::{RequestIndex, is_provisioned, tenant_key};
use super::new_cluster::ceilings;
use super::plan::{ClusterPlan, ConfirmAbsent};
use super::request::{mark_lost, patch_tenants, release_write, tenant_of, to_value};
use super::{retention, spares, survival};
use crate::access::{provider_leftovers, prune_leftovers};
use crate::api_groups::Claims;
use crate::conditions::{DesiredCondition, find, is_true, set};
use crate::dependents::{Item, blocked_message, describe};
use crate::fleet;
use crate::metadata::{
    add_finalizer, annotate, annotation, has_finalizer, is_forced, remove_finalizer, remove_finalizers, whole_seconds,
};
use crate::write::{Body, Kind, ObjectKey, Write, apply_status, merge_diff, patch_status, preconditions, write_json};

/// The annotation of the Cluster whose API server stores the platform's own objects, after `allot bootstrap`.
pub const STORES_LANDSCAPE: &str = "cluster.openmcp.cloud/stores-landscape";

/// Maximum number of objects that a message lists by name.
const MAX_LISTED_NAMES: usize = 10;
/// Interval at which a Cluster is reconciled while only what it hosts keeps it. Those objects do not enqueue it.
const HOSTING_POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(3);
/// Minimum interval between status writes that change only `observedGeneration`.
const GENERATION_UPDATE_INTERVAL: SignedDuration = SignedDuration::from_secs(1);
/// The interval grows by up to a second for this many tenants, because each write stores all of them again.
const TENANTS_PER_SECOND: usize = 5;
/// Maximum seconds by which the interval grows.
const MAX_EXTRA_INTERVAL_SECS: u32 = 9;

/// Returns the next write for a Cluster.
pub fn decide_cluster(index: &RequestIndex, key: &ObjectKey, now: Timestamp) -> ClusterPlan {
    let Some(cluster) = index.clusters.get(key) else { return ClusterPlan::Done { again: None } };
    if let Some(plan) = release_orphan(index, key, cluster) {
        return plan;
    }
    if survival::outlives_namespace(index, cluster) {
        let dependents = dependents(index, cluster);
        if dependents.is_empty()
            && let Some(plan) = survival::decide_orphan(cluster, now)
        {
            return plan;
        }
        return decide_status(index, cluster, &dependents, now, None);
    }
    if let Some(write) = retention::update(index, cluster, now) {
        return ClusterPlan::MarkIdle(write);
    }
    if let Some(until) = retention::recorded_end(cluster).filter(|until| now < *until) {
        return decide_status(index, cluster, &BTreeSet::new(), now, Some(until));
    }
    if cluster.metadata.deletion_timestamp.is_some() {
        return decide_deletion(index, cluster, &dependents(index, cluster), now);
    }
    if let Some(write) = add_finalizer(Kind::Cluster, &cluster.metadata, names::CLUSTER_FINALIZER) {
        return ClusterPlan::AddFinalizer(write);
    }
    if let Some(write) = inherit_from_purposes(index, cluster) {
        return ClusterPlan::FollowPurposes(write);
    }
    if gives_way(index, cluster, now) {
        return delete(cluster);
    }
    match decide_idle(index, cluster, !is_used(index, cluster), now) {
        // The status lists dependents only while the Cluster is terminating.
        ClusterPlan::Done { again } => decide_status(index, cluster, &BTreeSet::new(), now, again),
        plan => plan,
    }
}

/// Plans the status update. Provider-managed leftovers that have ended are pruned first.
fn decide_status(
    index: &RequestIndex,
    cluster: &Cluster,
    dependents: &BTreeSet<Item>,
    now: Timestamp,
    again: Option<Timestamp>,
) -> ClusterPlan {
    let again = again.into_iter().chain(next_hosting_check(index, cluster, now)).min();
    let Some((remaining, deadline)) = provider_leftovers(index, cluster, now) else {
        return write_status(index, cluster, dependents, now, again);
    };
    match prune_leftovers(cluster, &remaining) {
        Some(write) => ClusterPlan::WriteStatus(write),
        None => write_status(index, cluster, dependents, now, again.into_iter().chain(deadline).min()),
    }
}

/// Returns a write that drops released tenants whose prefixes are no longer in use.
///
/// `free` holds the prefixes that no object in the target cluster uses. A dedicated Cluster keeps its tenant record
/// permanently, and the owner of an API group keeps it until that claim ends.
pub fn end_quarantine(cluster: &Cluster, free: &BTreeSet<String>) -> Option<Write> {
    // With damaged claims, any former tenant may still own a group.
    let claims = Claims::of(cluster).ok()?;
    let free = free - &claims.owner_prefixes();
    let kept: Vec<_> = cluster
        .spec
        .tenants
        .iter()
        .filter(|tenant| !tenant.released || cluster.spec.dedicated != Some(false) || !free.contains(&tenant.prefix))
        .collect();
    (kept.len() < cluster.spec.tenants.len()).then(|| patch_tenants(&cluster.metadata, &kept, None))
}

/// Returns a write that records that no foreign object in the target cluster uses the tenant's prefix. The prefix is
/// enforced from then on. Returns `None` if this is already recorded.
pub(crate) fn mark_prefix_verified(cluster: &Cluster, request_uid: &str) -> Option<Write> {
    let mut tenants = cluster.spec.tenants.clone();
    let tenant = tenants.iter_mut().find(|tenant| tenant.request_uid == request_uid && tenant.unseen)?;
    tenant.unseen = false;
    Some(patch_tenants(&cluster.metadata, &tenants.iter().collect::<Vec<_>>(), None))
}

/// Returns the prefixes of released tenants, which the caller should scan the target cluster for.
pub fn quarantined(cluster: &Cluster) -> BTreeSet<String> {
    let released = cluster.spec.tenants.iter().filter(|tenant| tenant.released);
    released.filter(|_| cluster.spec.dedicated == Some(false)).map(|tenant| tenant.prefix.clone()).collect()
}

/// Releases a tenant whose request and Grant were both deleted.
fn release_orphan(index: &RequestIndex, key: &ObjectKey, cluster: &Cluster) -> Option<ClusterPlan> {
    let uid = index.tenants.orphans.get(key)?.first()?;
    let orphan = tenant_of(cluster, uid)?;
    Some(ClusterPlan::ReleaseOrphan {
        confirm: ConfirmAbsent { request: tenant_key(orphan), uid: orphan.request_uid.clone() },
        write: release_write(cluster, &orphan.request_uid, None)?,
    })
}

/// Returns whether the Cluster has users, or hosts anything.
pub(super) fn is_used(index: &RequestIndex, cluster: &Cluster) -> bool {
    has_users(index, cluster) || !hosted(index, cluster).is_empty()
}

fn hosted(index: &RequestIndex, cluster: &Cluster) -> BTreeSet<Item> {
    index.dependents(&Item::Cluster(ObjectKey::of(&cluster.metadata)))
}

/// Returns when to reconcile a Cluster that would be removed if it hosted nothing.
fn next_hosting_check(index: &RequestIndex, cluster: &Cluster, now: Timestamp) -> Option<Timestamp> {
    let is_retained =
        cluster.metadata.deletion_timestamp.is_none() && cluster.spec.deletion_policy != Some(DeletionPolicy::WhenIdle);
    let waits = !is_retained && !has_users(index, cluster) && !hosted(index, cluster).is_empty();
    now.checked_add(HOSTING_POLL_INTERVAL).ok().filter(|_| waits)
}

/// Returns whether the Cluster has an active tenant or AccessRequest.
fn has_users(index: &RequestIndex, cluster: &Cluster) -> bool {
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    index.access_keys.live.contains_key(uid) || cluster.spec.tenants.iter().any(|tenant| !tenant.released)
}

pub(super) fn stores_landscape(cluster: &Cluster) -> bool {
    annotation(&cluster.metadata, STORES_LANDSCAPE).is_some()
}

/// Returns the Cluster's active tenants and AccessRequests, and what it hosts.
fn dependents(index: &RequestIndex, cluster: &Cluster) -> BTreeSet<Item> {
    let tenants = cluster.spec.tenants.iter().filter(|tenant| !tenant.released).map(tenant_key).map(Item::Request);
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let access = index.access_keys.live.get(uid).into_iter().flatten().cloned().map(Item::Access);
    tenants.chain(access).chain(hosted(index, cluster)).collect()
}

/// Names the dependents in the Cluster's namespace, and the users in the namespaces that its spec already lists.
fn describe_dependents(cluster: &Cluster, dependents: &BTreeSet<Item>) -> String {
    describe(dependents, |item| {
        let is_listed = || cluster.spec.tenants.iter().any(|tenant| tenant.namespace == item.namespace());
        cluster.metadata.namespace.as_deref() == Some(item.namespace())
            || (matches!(item, Item::Request(_) | Item::Access(_)) && is_listed())
    })
}

fn decide_deletion(
    index: &RequestIndex,
    cluster: &Cluster,
    dependents: &BTreeSet<Item>,
    now: Timestamp,
) -> ClusterPlan {
    if is_forced(&cluster.metadata)
        && let Some(write) = mark_next_tenant_lost(index, cluster)
    {
        return ClusterPlan::NoteLost(write);
    }
    let metadata = &cluster.metadata;
    if is_forced(metadata) {
        let unavailable = unavailable_providers(index, cluster);
        let finalizers: Vec<&str> = [names::CLUSTER_FINALIZER]
            .into_iter()
            .chain(unavailable.iter().map(|(finalizer, ..)| *finalizer))
            .collect();
        if let Some(write) = remove_finalizers(Kind::Cluster, metadata, &finalizers) {
            let has_platform_finalizer = has_finalizer(metadata, names::CLUSTER_FINALIZER);
            return ClusterPlan::RemoveFinalizer {
                write,
                told: force_deletion_message(cluster, dependents, has_platform_finalizer, &unavailable),
            };
        }
    } else if dependents.is_empty()
        && let Some(write) = remove_finalizer(Kind::Cluster, metadata, names::CLUSTER_FINALIZER)
    {
        return ClusterPlan::RemoveFinalizer { write, told: None };
    }
    decide_status(index, cluster, dependents, now, None)
}

/// Returns `(finalizer, provider, cause)` for each unavailable external provider with a finalizer on the Cluster.
///
/// An available provider cleans up and removes its own finalizer, even during a forced deletion.
fn unavailable_providers<'a>(index: &RequestIndex, cluster: &'a Cluster) -> Vec<(&'a str, &'a str, String)> {
    let finalizers = cluster.metadata.finalizers.iter().flatten();
    let external =
        finalizers.filter_map(|name| Some((name.as_str(), name.strip_prefix(names::EXTERNAL_FINALIZER_PREFIX)?)));
    external.filter_map(|(finalizer, name)| Some((finalizer, name, unavailability(index, name)?))).collect()
}

/// Describes why a provider is unavailable. Returns `None` if it is running, even while it terminates.
fn unavailability(index: &RequestIndex, provider: &str) -> Option<String> {
    let Some(provider) = index.providers.get(provider) else { return Some("does not exist".to_owned()) };
    let status = provider.status.as_ref()?;
    let running = status.ready || status.reason == ProviderReason::Deleting.as_str();
    (!running).then(|| format!("is not ready ({})", status.reason))
}

/// Builds the Event message for a forced deletion: the dependents that lose the Cluster and the resources that may
/// remain.
fn force_deletion_message(
    cluster: &Cluster,
    dependents: &BTreeSet<Item>,
    has_platform_finalizer: bool,
    unavailable: &[(&str, &str, String)],
) -> Option<String> {
    let lost = (has_platform_finalizer && !dependents.is_empty()).then(|| {
        format!(
            "it was still in use by {}; credentials may keep working until the cluster is removed",
            describe_dependents(cluster, dependents)
        )
    });
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let leftovers = unavailable.iter().map(|(_, name, cause)| {
        format!(
            "ClusterProvider {name:?} {cause}, so its resources for this Cluster (profile {:?}, UID {uid}) may be \
             left behind; remove them manually",
            cluster.spec.cluster_provider_ref.profile
        )
    });
    let parts: Vec<String> = lost.into_iter().chain(leftovers).collect();
    (!parts.is_empty()).then(|| format!("force-deleted: {}", parts.join("; ")))
}

/// Returns a write that marks the next tenant's request as having lost this Cluster. The Grant is not enough, because
/// it can be deleted before the request.
fn mark_next_tenant_lost(index: &RequestIndex, cluster: &Cluster) -> Option<Write> {
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let live = cluster.spec.tenants.iter().filter(|tenant| !tenant.released);
    let requests = live.filter_map(|tenant| {
        let request = index.requests.get(&tenant_key(tenant))?;
        (request.metadata.uid.as_deref() == Some(tenant.request_uid.as_str())).then_some(request)
    });
    requests.filter_map(|request| mark_lost(request, uid)).next()
}

/// Copies `deletionPolicy`, `idleGrace` and `ceilings` from the Purposes.
///
/// A manually created Cluster inherits only the ceilings and is never deleted automatically. While a Purpose is
/// missing, its settings are unknown and the deletion policy is left unchanged. The Cluster that stores the landscape
/// is always retained.
fn inherit_from_purposes(index: &RequestIndex, cluster: &Cluster) -> Option<Write> {
    let spec = &cluster.spec;
    let purposes: Option<Vec<&PurposeSpec>> = spec.purposes.iter().map(|name| index.purpose(name)).collect();
    // Compare only the inherited fields, to avoid cloning the long tenant list.
    let old = ClusterSpec {
        deletion_policy: spec.deletion_policy,
        idle_grace: spec.idle_grace.clone(),
        ceilings: spec.ceilings.clone(),
        ..ClusterSpec::default()
    };
    let mut new =
        ClusterSpec { ceilings: ceilings(index, &spec.purposes, spec.dedicated, &spec.ceilings), ..old.clone() };
    if let Some(purposes) = purposes.filter(|purposes| spec.deletion_policy.is_some() && !purposes.is_empty()) {
        let (policy, grace) = retention(purposes.into_iter());
        (new.deletion_policy, new.idle_grace) = (Some(policy), Some(grace));
    }
    if stores_landscape(cluster) && new.deletion_policy.is_some() {
        new.deletion_policy = Some(DeletionPolicy::Retain);
    }
    let change = (new != old).then(|| merge_diff(&to_value(&old), &to_value(&new))).flatten()?;
    Some(Write::Patch {
        kind: Kind::Cluster,
        key: ObjectKey::of(&cluster.metadata),
        patch: Body::of(&json!({ "metadata": preconditions(&cluster.metadata), "spec": change })),
    })
}

/// Moves an unused Cluster from idle to draining to deleted. Surplus spares are deleted regardless of the policy.
///
/// Each step is a conditional write, like adding a tenant, so no request can join a Cluster that is being removed.
fn decide_idle(index: &RequestIndex, cluster: &Cluster, unused: bool, now: Timestamp) -> ClusterPlan {
    let metadata = &cluster.metadata;
    let marks = [names::IDLE_SINCE, names::DRAINING];
    let kept = match spares::is_spare(cluster) {
        true => spares::is_kept(index, cluster, now),
        false => cluster.spec.deletion_policy != Some(DeletionPolicy::WhenIdle),
    };
    if !unused || kept {
        let removed: BTreeMap<&str, Option<String>> =
            marks.into_iter().filter(|mark| annotation(metadata, mark).is_some()).map(|mark| (mark, None)).collect();
        return match removed.is_empty() {
            // Requeue at the provisioning deadline, when a spare that never became healthy stops counting.
            true => ClusterPlan::Done {
                again: index.provisioning_deadline(cluster).filter(|at| now < *at && spares::is_spare(cluster)),
            },
            false => ClusterPlan::MarkUsed(annotate(Kind::Cluster, metadata, &removed)),
        };
    }
    let mark =
        |name| annotate(Kind::Cluster, metadata, &BTreeMap::from([(name, Some(whole_seconds(now).to_string()))]));
    let since = annotation(metadata, names::IDLE_SINCE).and_then(|text| text.parse::<Timestamp>().ok());
    let Some(since) = since else { return ClusterPlan::MarkIdle(mark(names::IDLE_SINCE)) };
    let deadline = end_of_grace(cluster, since);
    if now < deadline && !index.skips_idle_grace(cluster) {
        return ClusterPlan::Done { again: Some(deadline) };
    }
    if annotation(metadata, names::DRAINING).is_none() {
        return ClusterPlan::MarkDraining(mark(names::DRAINING));
    }
    delete(cluster)
}

/// Plans a conditional deletion, which fails if a request has joined the Cluster meanwhile.
fn delete(cluster: &Cluster) -> ClusterPlan {
    let metadata = &cluster.metadata;
    ClusterPlan::Delete(Write::Delete {
        kind: Kind::Cluster,
        key: ObjectKey::of(metadata),
        uid: metadata.uid.clone().unwrap_or_default(),
        resource_version: metadata.resource_version.clone(),
    })
}

fn write_status(
    index: &RequestIndex,
    cluster: &Cluster,
    dependents: &BTreeSet<Item>,
    now: Timestamp,
    again: Option<Timestamp>,
) -> ClusterPlan {
    let empty = ClusterStatus::default();
    let old = cluster.status.as_ref().unwrap_or(&empty);
    let mut new = desired_status(index, cluster, old, dependents, now);
    if new == *old {
        return ClusterPlan::Done { again };
    }
    if let Some(next_write) = throttled_until(cluster, old, &new).filter(|next_write| now < *next_write) {
        return ClusterPlan::Done { again: Some(again.map_or(next_write, |again| again.min(next_write))) };
    }
    new.last_reconcile_time = Some(Time(whole_seconds(now)));
    // A condition is the only part of the status that the platform ever removes.
    let is_kept = |condition: &Condition| new.conditions.iter().any(|kept| kept.type_ == condition.type_);
    if !old.conditions.iter().all(is_kept) {
        let write = patch_status(Kind::Cluster, &cluster.metadata, &to_value(old), &to_value(&new));
        return write.map_or(ClusterPlan::Done { again }, ClusterPlan::WriteStatus);
    }
    let owned = OwnedStatus {
        conditions: PLATFORM_CONDITIONS.iter().filter_map(|kind| find(&new.conditions, *kind)).collect(),
        last_reconcile_time: new.last_reconcile_time.as_ref(),
        observed_generation: new.observed_generation,
    };
    ClusterPlan::WriteStatus(apply_status(Kind::Cluster, &cluster.metadata, |text| write_json(&owned, text)))
}

/// The platform's part of a Cluster's status.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OwnedStatus<'a> {
    conditions: Vec<&'a Condition>,
    last_reconcile_time: Option<&'a Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    observed_generation: Option<i64>,
}

/// Adds the platform's part to the status that a provider has `reported` for a Cluster.
///
/// Returns `None` unless the scheduler created the Cluster and it is not terminating. Any other Cluster may need
/// another write before its status.
pub fn first_cluster_status(
    index: &RequestIndex,
    cluster: &Cluster,
    reported: ClusterStatus,
    now: Timestamp,
) -> Option<ClusterStatus> {
    let metadata = &cluster.metadata;
    let is_scheduled = cluster.spec.deletion_policy.is_some() && has_finalizer(metadata, names::CLUSTER_FINALIZER);
    if !is_scheduled || metadata.deletion_timestamp.is_some() {
        return None;
    }
    let updated = Cluster { status: Some(reported), ..cluster.clone() };
    Some(desired_status(index, &updated, updated.status.as_ref()?, &BTreeSet::new(), now))
}

/// Returns the earliest time to write a status that changes only `observedGeneration`, or `None` for other changes.
///
/// Every new tenant bumps the generation, and a status write for each would cost more than scheduling it.
fn throttled_until(cluster: &Cluster, old: &ClusterStatus, new: &ClusterStatus) -> Option<Timestamp> {
    let mut normalized = new.clone();
    normalized.observed_generation = old.observed_generation;
    for (condition, previous) in normalized.conditions.iter_mut().zip(&old.conditions) {
        condition.observed_generation = previous.observed_generation;
    }
    let last_write = old.last_reconcile_time.as_ref().filter(|_| normalized == *old)?;
    let extra_secs = u32::try_from(cluster.spec.tenants.len() / TENANTS_PER_SECOND).ok()?.min(MAX_EXTRA_INTERVAL_SECS);
    // The last write has whole seconds. Without jitter, all busy Clusters would be written at the same moment.
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let millis_per_sec = 500 + uid.bytes().fold(0, |hash, byte| (hash * 31 + u32::from(byte)) % 500);
    let extra = SignedDuration::from_millis((extra_secs * millis_per_sec).into());
    last_write.0.checked_add(GENERATION_UPDATE_INTERVAL + extra).ok()
}

/// The conditions that the platform owns. The provider owns all others.
pub const PLATFORM_CONDITIONS: [ConditionType; 5] = [
    ConditionType::Provisioned,
    ConditionType::Withdrawn,
    ConditionType::DeletionBlocked,
    ConditionType::Ready,
    ConditionType::OutOfPolicy,
];

/// Computes the platform's part of the status and preserves the provider's part.
fn desired_status(
    index: &RequestIndex,
    cluster: &Cluster,
    old: &ClusterStatus,
    dependents: &BTreeSet<Item>,
    now: Timestamp,
) -> ClusterStatus {
    let desired = [
        provisioned(cluster),
        withdrawn(index, cluster),
        deletion_blocked(index, cluster, dependents),
        ready(cluster, old),
    ];
    let generation = cluster.metadata.generation;
    // Keep the stored order, which the API server determines when it merges both controllers' applies.
    let mut new = old.clone();
    let violation = index.cluster_out_of_policy(cluster);
    new.conditions.retain(|it| violation.is_some() || it.type_ != ConditionType::OutOfPolicy.as_str());
    for condition in desired.iter().chain(&violation) {
        set(&mut new.conditions, condition.to_condition(&old.conditions, generation, now));
    }
    new.observed_generation = generation;
    new
}

fn provisioned(cluster: &Cluster) -> DesiredCondition {
    match is_provisioned(cluster) {
        true => {
            let reason = ClusterConditionReason::WasHealthy.as_str();
            DesiredCondition::new(
                ConditionType::Provisioned,
                true,
                reason,
                "the Cluster has been healthy at least once",
            )
        }
        false => {
            let reason = ClusterConditionReason::NotReported.as_str();
            DesiredCondition::new(ConditionType::Provisioned, false, reason, "the Cluster has not become healthy yet")
        }
    }
}

fn withdrawn(index: &RequestIndex, cluster: &Cluster) -> DesiredCondition {
    let reference = &cluster.spec.cluster_provider_ref;
    let name = &reference.name;
    let profile = &reference.profile;
    let (status, reason, message) = if index.profile_of(cluster).is_some() {
        (false, ClusterConditionReason::Published, format!("ClusterProvider {name:?} publishes profile {profile:?}"))
    } else if index.providers.contains_key(name) {
        let message = format!(
            "ClusterProvider {name:?} does not publish profile {profile:?}; the Cluster accepts no new requests"
        );
        (true, ClusterConditionReason::ProfileNotPublished, message)
    } else {
        let message = format!("ClusterProvider {name:?} does not exist; the Cluster accepts no new requests");
        (true, ClusterConditionReason::ProviderNotFound, message)
    };
    DesiredCondition::new(ConditionType::Withdrawn, status, reason.as_str(), message)
}

fn deletion_blocked(index: &RequestIndex, cluster: &Cluster, dependents: &BTreeSet<Item>) -> DesiredCondition {
    let condition = |status, reason: ClusterConditionReason, message: String| {
        DesiredCondition::new(ConditionType::DeletionBlocked, status, reason.as_str(), message)
    };
    let kept = retention::describe(index, cluster);
    if cluster.metadata.deletion_timestamp.is_none() {
        let message = kept.unwrap_or_else(|| "the Cluster is not being deleted".to_owned());
        return condition(false, ClusterConditionReason::NotDeleting, message);
    }
    if dependents.is_empty() && survival::outlives_namespace(index, cluster) {
        return condition(true, ClusterConditionReason::InUse, survival::describe());
    }
    if let Some(message) = kept {
        return condition(true, ClusterConditionReason::InUse, message);
    }
    if dependents.is_empty() {
        let message = match unavailable_providers(index, cluster).first() {
            None => "the Cluster is not in use".to_owned(),
            Some((_, name, cause)) => format!(
                "the Cluster is not in use, but deletion is waiting for ClusterProvider {name:?}, which {cause}; \
                 to skip the provider's cleanup, set the annotation {}=true",
                names::FORCE_DELETE
            ),
        };
        return condition(false, ClusterConditionReason::NotInUse, message);
    }
    condition(true, ClusterConditionReason::InUse, blocked_message(&describe_dependents(cluster, dependents)))
}

/// Joins up to [`MAX_LISTED_NAMES`] names and appends a count of the rest.
pub(crate) fn list_names(all: impl Iterator<Item = String>) -> String {
    join_truncated(all, MAX_LISTED_NAMES)
}

fn ready(cluster: &Cluster, old: &ClusterStatus) -> DesiredCondition {
    let healthy = find(&old.conditions, ConditionType::ClusterHealthy);
    let (status, reason, message) = match healthy {
        _ if cluster.metadata.deletion_timestamp.is_some() => {
            (Some(false), ClusterConditionReason::Deleting, "the Cluster is being deleted".to_owned())
        }
        Some(_) if fleet::waiting_message(cluster).is_some() => (
            Some(false),
            ClusterConditionReason::WaitingForRelease,
            "the Cluster is waiting for its release".to_owned(),
        ),
        Some(_) if is_true(cluster, ConditionType::ClusterHealthy) => {
            (Some(true), ClusterConditionReason::AllGood, "the Cluster is ready".to_owned())
        }
        Some(condition) => (Some(false), ClusterConditionReason::NotHealthy, condition.message.clone()),
        None => (
            None,
            ClusterConditionReason::NotReported,
            "the provider has not reported the Cluster's health yet".to_owned(),
        ),
    };
    DesiredCondition { kind: ConditionType::Ready, status, reason: reason.as_str(), message }
}
