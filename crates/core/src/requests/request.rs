//! The lifecycle of a ClusterRequest, from scheduling to deletion.
//!
//! The index can be stale, and by a different amount for each kind, so a missing object alone never causes a
//! rollback. If two schedulers reserve capacity for the same request, its single Grant decides which one stays.

use std::borrow::Cow;
use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::requests::{
    BoundClusterRef, Cluster, ClusterProviderRef, ClusterRequest, ClusterRequestGrant, ClusterRequestGrantSpec,
    GrantPhase, MirroredMetadata, MirroredRequest, Tenant,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use super::aggregate::Aggregated;
use super::binding::Binding;
use super::forecast::{Destination, destination};
use super::index::{ProfileEntry, RequestIndex, tenant_key};
use super::new_cluster::{free_name, new_cluster};
use super::plan::Plan;
use super::prefixes;
use super::released::{IDLE_GRACE_WAIVED_BY, waives_idle_grace};
use super::status::{Outcome, status_plan};
use super::undelete::{DELETED_REQUEST, await_revocation, give_back};
use super::upgrades;
use crate::api_groups::{CLAIMS, claim_requested, initial_claims};
use crate::lifetimes::{self, ACCESS_ENDED, EXEMPT_NAMESPACES, Limits};
use crate::metadata::{MOVED_FROM, annotate, annotation, apply_metadata, has_finalizer, is_forced, remove_finalizer};
use crate::write::{Body, Kind, ObjectKey, Write, apply_status, preconditions, write_json};

/// Returns the next write for a ClusterRequest.
///
/// `proposals` supplies random strings for prefixes and Cluster names. Each is a letter followed by nine characters of
/// an alphabet without vowels; see [`super::proposals`].
pub fn decide_request(
    index: &RequestIndex,
    key: &ObjectKey,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Plan {
    let Some(request) = index.requests.get(key) else { return Plan::Done { again: None } };
    let Some(uid) = request.metadata.uid.as_deref() else { return Plan::Done { again: None } };
    if request.metadata.deletion_timestamp.is_some() {
        return decide_deletion(index, key, request, uid);
    }
    match Binding::of(index, request, now) {
        Binding::None => decide_placed(index, key, destination(index, request, now), now, proposals),
        Binding::Reserved { cluster } => decide_grant(index, request, uid, cluster, now),
        Binding::Granted { grant, bound, cluster } => {
            decide_granted(index, request, uid, Granted { grant, bound, cluster }, now)
        }
        Binding::Unseen { until, .. } => Plan::Done { again: Timestamp::from_second(until).ok() },
        Binding::Lost { grant, bound } => mark_lost(request, &grant.spec.cluster_ref.uid)
            .map(Plan::RecordBinding)
            .or_else(|| grant_status(request, grant, GrantPhase::Lost))
            .unwrap_or_else(|| status_plan(index, request, &Outcome::Lost { grant, bound }, now)),
        Binding::Blocked { message } => status_plan(index, request, &Outcome::Waiting { message }, now),
    }
}

/// Plans the Grant for a request that has reserved capacity on a Cluster.
fn decide_grant(index: &RequestIndex, request: &ClusterRequest, uid: &str, key: &ObjectKey, now: Timestamp) -> Plan {
    let Some(cluster) = index.clusters.get(key) else { return Plan::Done { again: None } };
    let Some(tenant) = tenant_of(cluster, uid) else { return Plan::Done { again: None } };
    // Record the binding first, so that a Grant without this annotation is known to be forged.
    if let Some(plan) = record_binding(request, key) {
        return plan;
    }
    if let Some(write) = default_lifetime(index, request, now) {
        return Plan::RecordBinding(write);
    }
    let resolved = match index.resolve(request) {
        Ok(mut requirements) => {
            // A virtual cluster is dedicated even if the request allows sharing.
            requirements.dedicated |= tenant.prefix.is_empty();
            requirements.resolved(&request.spec.purposes)
        }
        // A Purpose was deleted after scheduling. Use the Cluster's settings instead.
        Err(_) => allotment_api::requests::ResolvedRequest {
            purposes: request.spec.purposes.clone(),
            dedicated: cluster.spec.dedicated.unwrap_or(false),
            deletion_policy: cluster.spec.deletion_policy.unwrap_or_default(),
            idle_grace: cluster.spec.idle_grace.clone().unwrap_or_default(),
            ..Default::default()
        },
    };
    let name = request.metadata.name.clone().unwrap_or_default();
    let mut grant = ClusterRequestGrant::new(
        &name,
        ClusterRequestGrantSpec {
            cluster_ref: BoundClusterRef {
                name: key.name.clone(),
                namespace: key.namespace.clone(),
                uid: cluster.metadata.uid.clone().unwrap_or_default(),
            },
            prefix: tenant.prefix.clone(),
            request_uid: uid.to_owned(),
            resolved,
        },
    );
    grant.metadata.namespace = request.metadata.namespace.clone();
    grant.metadata.owner_references = Some(vec![OwnerReference {
        api_version: names::API_VERSION.to_owned(),
        kind: Kind::ClusterRequest.as_str().to_owned(),
        name,
        uid: uid.to_owned(),
        controller: Some(true),
        block_owner_deletion: None,
    }]);
    let write = create(Kind::ClusterRequestGrant, ObjectKey::of(&grant.metadata), &grant);
    Plan::CreateGrant { write, grant: Box::new(grant) }
}

/// Sets the lifetime of a request that admission saw before its Purposes had one. It counts from the first grant.
fn default_lifetime(index: &RequestIndex, request: &ClusterRequest, now: Timestamp) -> Option<Write> {
    let metadata = &request.metadata;
    let mut limits = Limits::default();
    for (name, purpose) in request.spec.purposes.iter().filter_map(|name| index.purposes.get_key_value(name)) {
        limits.add(name, &purpose.spec);
    }
    let own = request.spec.lifetime.as_deref().and_then(lifetimes::parse);
    if own.is_some() {
        return None;
    }
    let default = limits.default?;
    let key = ObjectKey::of(metadata);
    let is_exempt = EXEMPT_NAMESPACES.contains(&key.namespace.as_str())
        || annotation(metadata, MOVED_FROM).is_some()
        || request.status.as_ref().is_some_and(|status| status.cluster_ref.is_some());
    if is_exempt {
        return None;
    }
    let spec = json!({"lifetime": lifetimes::format(lifetimes::age(request, now) + default)});
    let patch = Body::of(&json!({"metadata": preconditions(metadata), "spec": spec}));
    Some(Write::Patch { kind: Kind::ClusterRequest, key, patch })
}

/// A Grant and the Cluster that lists the request as a tenant.
struct Granted<'a> {
    grant: &'a ClusterRequestGrant,
    bound: ObjectKey,
    cluster: &'a Cluster,
}

/// Handles a request that has a Grant. The binding never changes.
fn decide_granted(
    index: &RequestIndex,
    request: &ClusterRequest,
    uid: &str,
    granted: Granted<'_>,
    now: Timestamp,
) -> Plan {
    let Granted { grant, bound, cluster } = granted;
    // Release capacity that a concurrent scheduler reserved on another Cluster.
    let elsewhere = index.tenants.by_request.get(uid).into_iter().flatten().find(|key| **key != bound);
    if let Some(plan) = elsewhere.and_then(|key| release(index, key, uid)) {
        return plan;
    }
    if let Some(plan) = record_binding(request, &bound) {
        return plan;
    }
    if let Some(write) = upgrades::start(index, request, cluster).or_else(|| claim_requested(index, request, cluster)) {
        return Plan::RecordBinding(write);
    }
    let requirements = index.resolve(request).ok().map(Box::new);
    let outcome = Outcome::Bound { index, grant, bound, cluster, requirements };
    grant_status(request, grant, GrantPhase::Bound).unwrap_or_else(|| status_plan(index, request, &outcome, now))
}

/// Returns the next write that moves an unbound request toward its destination.
pub(super) fn decide_placed(
    index: &RequestIndex,
    key: &ObjectKey,
    destination: Destination,
    now: Timestamp,
    proposals: &mut dyn Iterator<Item = String>,
) -> Plan {
    let Some(request) = index.requests.get(key) else { return Plan::Done { again: None } };
    let Some(uid) = request.metadata.uid.as_deref() else { return Plan::Done { again: None } };
    match destination {
        Destination::Refused(refusal) => {
            let findings_ttl_secs = index.findings_ttl_secs();
            status_plan(index, request, &Outcome::Refused { refusal, findings_ttl_secs }, now)
        }
        Destination::NoNamespace { message } => status_plan(index, request, &Outcome::Waiting { message }, now),
        Destination::Existing { cluster, requirements } => {
            if !has_finalizer(&request.metadata, names::REQUEST_FINALIZER) {
                // Record the likely Cluster together with the finalizer, which saves a write later.
                return Plan::AddFinalizer(adopt(request, &cluster));
            }
            let Some(chosen) = index.clusters.get(&cluster) else { return Plan::Done { again: None } };
            if index.undeleted_by(request).is_some() {
                if let Some(again) = await_revocation(chosen, now) {
                    return Plan::Done { again: Some(again) };
                }
                if let Some(write) = index.inherit_lifetime(request, chosen, now) {
                    return Plan::RecordBinding(write);
                }
                return Plan::TakeRoom { write: give_back(chosen, &tenant(key, uid, String::new())), cluster };
            }
            match prefix_for(&requirements, request, index.profile_of(chosen), &chosen.spec.tenants, proposals) {
                Some(prefix) => {
                    let tenant = tenant(key, uid, prefix);
                    let claims = initial_claims(index, request, chosen, &tenant);
                    reserve_capacity(cluster, chosen, tenant, claims)
                }
                None => Plan::Done { again: None },
            }
        }
        Destination::New { provider, profile, version, namespace, requirements } => {
            // Reuse the recorded name unless a Cluster has it. Such a Cluster belongs to another request, or this one
            // would be its tenant. Never reuse the name of a Cluster that the request was only going to join:
            // references to that Cluster must not resolve to a new one.
            let is_recorded = has_finalizer(&request.metadata, names::REQUEST_FINALIZER);
            let recorded = if is_recorded { generated_name(request) } else { None };
            let recorded = recorded.filter(|name| name.namespace == namespace && !index.clusters.contains_key(name));
            let Some(name) = recorded else {
                let purpose = request.spec.purposes.first().map_or("cluster", String::as_str);
                return record_name(index, request, &namespace, purpose, proposals);
            };
            let published = index.profile_named(&provider, &profile);
            let Some(prefix) = prefix_for(&requirements, request, published, &[], proposals) else {
                return Plan::Done { again: None };
            };
            let profile = ClusterProviderRef { name: provider, profile };
            let purposes = &request.spec.purposes;
            let mut cluster =
                new_cluster(index, purposes, &requirements, &name, profile, version, vec![tenant(key, uid, prefix)]);
            if let Ok(Some(source)) = index.source_of_request(request) {
                source.mark(&mut cluster);
            }
            let claims = cluster.spec.tenants.first().and_then(|it| initial_claims(index, request, &cluster, it));
            if let Some(claims) = claims {
                cluster.metadata.annotations.get_or_insert_default().insert(CLAIMS.to_owned(), claims);
            }
            Plan::CreateCluster { write: create(Kind::Cluster, name, &cluster), cluster: Box::new(cluster) }
        }
    }
}

/// Builds the request's entry for a Cluster's `spec.tenants`.
pub(super) fn tenant(key: &ObjectKey, uid: &str, prefix: String) -> Tenant {
    Tenant {
        request_uid: uid.to_owned(),
        namespace: key.namespace.clone(),
        name: key.name.clone(),
        unseen: !prefix.is_empty(),
        prefix,
        released: false,
    }
}

pub(super) fn prefix_for(
    requirements: &Aggregated,
    request: &ClusterRequest,
    profile: Option<&ProfileEntry>,
    tenants: &[Tenant],
    proposals: &mut dyn Iterator<Item = String>,
) -> Option<String> {
    if requirements.dedicated {
        return Some(String::new());
    }
    let proposed = request.spec.prefix.as_deref().filter(|prefix| !prefix.is_empty() && prefixes::can_scan(profile));
    prefixes::choose(proposed, tenants, proposals)
}

fn reserve_capacity(key: ObjectKey, cluster: &Cluster, tenant: Tenant, claims: Option<String>) -> Plan {
    let tenants: Vec<&Tenant> = cluster.spec.tenants.iter().chain([&tenant]).collect();
    let marks = [names::IDLE_SINCE, names::SPARE].into_iter();
    let mut changed: BTreeMap<&str, Option<String>> =
        marks.filter(|mark| annotation(&cluster.metadata, mark).is_some()).map(|mark| (mark, None)).collect();
    changed.extend(claims.map(|claims| (CLAIMS, Some(claims))));
    let changed = (!changed.is_empty()).then(|| json!(changed));
    Plan::TakeRoom { write: patch_tenants(&cluster.metadata, &tenants, changed), cluster: key }
}

/// Returns a conditional patch that replaces the Cluster's tenants and merges the annotations.
pub(super) fn patch_tenants(cluster: &ObjectMeta, tenants: &[&Tenant], annotations: Option<Value>) -> Write {
    let metadata = TenantsPatchMetadata { uid: &cluster.uid, resource_version: &cluster.resource_version, annotations };
    let patch = Body::of(&TenantsPatch { metadata, spec: TenantsPatchSpec { tenants } });
    Write::Patch { kind: Kind::Cluster, key: ObjectKey::of(cluster), patch }
}

/// A patch that borrows the tenant list, which can be long.
#[derive(Serialize)]
struct TenantsPatch<'a> {
    metadata: TenantsPatchMetadata<'a>,
    spec: TenantsPatchSpec<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TenantsPatchMetadata<'a> {
    uid: &'a Option<String>,
    resource_version: &'a Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    annotations: Option<Value>,
}

#[derive(Serialize)]
struct TenantsPatchSpec<'a> {
    tenants: &'a [&'a Tenant],
}

fn record_name(
    index: &RequestIndex,
    request: &ClusterRequest,
    namespace: &str,
    purpose: &str,
    proposals: &mut dyn Iterator<Item = String>,
) -> Plan {
    match free_name(index, namespace, purpose, proposals) {
        Some(name) => {
            let text = name.to_string();
            let annotations = [(names::CLUSTER_NAME, text.clone()), (names::NEW_CLUSTER_NAME, text)];
            let finalizer = Some(names::REQUEST_FINALIZER);
            Plan::RecordClusterName(apply_metadata(Kind::ClusterRequest, &request.metadata, &annotations, finalizer))
        }
        None => Plan::Done { again: None },
    }
}

/// Returns the current or intended Cluster recorded on the request. Admission lets only the platform set it.
pub(super) fn bound_to(request: &ClusterRequest) -> Option<ObjectKey> {
    annotation(&request.metadata, names::CLUSTER_NAME).and_then(ObjectKey::parse)
}

/// Returns the name that was generated for the request's new Cluster.
fn generated_name(request: &ClusterRequest) -> Option<ObjectKey> {
    annotation(&request.metadata, names::NEW_CLUSTER_NAME).and_then(ObjectKey::parse)
}

/// Records the bound Cluster on the request. Returns `None` if it is already recorded.
fn record_binding(request: &ClusterRequest, cluster: &ObjectKey) -> Option<Plan> {
    let recorded =
        annotation(&request.metadata, names::CLUSTER_NAME).is_some_and(|recorded| cluster.matches_str(recorded));
    (!recorded).then(|| {
        let finalizer = Some(names::REQUEST_FINALIZER).filter(|name| has_finalizer(&request.metadata, name));
        let annotations = [(names::CLUSTER_NAME, cluster.to_string())];
        Plan::RecordBinding(apply_metadata(Kind::ClusterRequest, &request.metadata, &annotations, finalizer))
    })
}

/// Marks the request's Cluster as lost, in an annotation that outlives the Grant. Returns `None` if already marked.
pub(crate) fn mark_lost(request: &ClusterRequest, cluster_uid: &str) -> Option<Write> {
    let recorded = annotation(&request.metadata, names::LOST_CLUSTER).is_some();
    let annotations = BTreeMap::from([(names::LOST_CLUSTER, Some(cluster_uid.to_owned()))]);
    (!recorded).then(|| annotate(Kind::ClusterRequest, &request.metadata, &annotations))
}

/// Returns a write that adds the platform's finalizer and records the Cluster that the request is likely to join.
pub(super) fn adopt(request: &ClusterRequest, cluster: &ObjectKey) -> Write {
    let annotations = [(names::CLUSTER_NAME, cluster.to_string())];
    apply_metadata(Kind::ClusterRequest, &request.metadata, &annotations, Some(names::REQUEST_FINALIZER))
}

/// Cleans up a terminating request: waits for access to be revoked, deletes the Grant, then releases capacity.
fn decide_deletion(index: &RequestIndex, key: &ObjectKey, request: &ClusterRequest, uid: &str) -> Plan {
    if !has_finalizer(&request.metadata, names::REQUEST_FINALIZER) {
        return Plan::Done { again: None };
    }
    let forced = is_forced(&request.metadata);
    let is_active = |access: &ObjectKey| {
        let metadata = index.access.get(access).map(|access| &access.metadata);
        metadata.is_some_and(|metadata| annotation(metadata, names::LIVE_IN).is_some())
    };
    if !forced && index.access_keys.by_request.get(key).into_iter().flatten().any(is_active) {
        return Plan::Done { again: None };
    }
    if let Some(grant) = index.grants.get(key).filter(|grant| grant.spec.request_uid == uid) {
        if grant.metadata.deletion_timestamp.is_some() && !forced {
            return Plan::Done { again: None };
        }
        if grant.metadata.deletion_timestamp.is_none() {
            return Plan::DeleteGrant(Write::Delete {
                kind: Kind::ClusterRequestGrant,
                key: key.clone(),
                uid: grant.metadata.uid.clone().unwrap_or_default(),
                resource_version: None,
            });
        }
    }
    let clusters = index.tenants.by_request.get(uid).into_iter().flatten();
    if let Some(plan) = clusters.filter_map(|cluster| release(index, cluster, uid)).next() {
        return plan;
    }
    match remove_finalizer(Kind::ClusterRequest, &request.metadata, names::REQUEST_FINALIZER) {
        Some(write) => Plan::RemoveFinalizer(write),
        None => Plan::Done { again: None },
    }
}

/// Releases the request's capacity on a Cluster. Returns `None` if it has none there.
fn release(index: &RequestIndex, key: &ObjectKey, uid: &str) -> Option<Plan> {
    let cluster = index.clusters.get(key)?;
    let tenant = tenant_of(cluster, uid)?;
    let request = index.request(&tenant_key(tenant)).filter(|request| request.metadata.uid.as_deref() == Some(uid));
    // A dedicated Cluster outlives its request, so it records what the request meant for it.
    let mut marks = BTreeMap::new();
    if tenant.prefix.is_empty()
        && let Some(request) = request
    {
        if waives_idle_grace(request) {
            marks.insert(IDLE_GRACE_WAIVED_BY, Some(uid.to_owned()));
        }
        if let Some(release) = index.render_release(request, cluster) {
            marks.insert(DELETED_REQUEST, Some(release));
        }
        if lifetimes::of(request).is_some() {
            marks.insert(ACCESS_ENDED, Some("true".to_owned()));
        }
        if index.is_deletion_current(request, cluster) {
            marks.extend(index.confirmation(&cluster.metadata));
        }
    }
    let write = release_write(cluster, uid, (!marks.is_empty()).then(|| json!(marks)))?;
    Some(Plan::ReleaseRoom { cluster: key.clone(), write })
}

/// Marks the tenant as released. The entry stays, to quarantine its prefix and to prevent reuse of a dedicated Cluster.
pub(crate) fn release_write(cluster: &Cluster, uid: &str, annotations: Option<Value>) -> Option<Write> {
    let mut tenants = cluster.spec.tenants.clone();
    let tenant = tenants.iter_mut().find(|tenant| tenant.request_uid == uid && !tenant.released)?;
    tenant.released = true;
    Some(patch_tenants(&cluster.metadata, &tenants.iter().collect::<Vec<_>>(), annotations))
}

fn grant_status(request: &ClusterRequest, grant: &ClusterRequestGrant, phase: GrantPhase) -> Option<Plan> {
    let old = grant.status.as_ref();
    // The copy of the request is written once and does not track later edits.
    let stored = old.and_then(|old| old.request.as_ref());
    if stored.is_some() && old.and_then(|old| old.phase) == Some(phase) {
        return None;
    }
    // Neither field is ever removed, so an apply is enough.
    let status = GrantStatusRef { phase, request: stored.map_or_else(|| Cow::Owned(mirror(request)), Cow::Borrowed) };
    let write = apply_status(Kind::ClusterRequestGrant, &grant.metadata, |text| write_json(&status, text));
    Some(Plan::WriteGrantStatus(write))
}

/// Returns the status that the scheduler gives a new Grant of this request.
pub fn first_grant_status(request: &ClusterRequest) -> impl Serialize + use<> {
    GrantStatusRef { phase: GrantPhase::Bound, request: Cow::Owned(mirror(request)) }
}

fn mirror(request: &ClusterRequest) -> MirroredRequest {
    let ObjectKey { namespace, name } = ObjectKey::of(&request.metadata);
    MirroredRequest { metadata: MirroredMetadata { name, namespace }, spec: request.spec.selection() }
}

/// The Grant status in a borrowed form for serialization.
#[derive(Serialize)]
struct GrantStatusRef<'a> {
    phase: GrantPhase,
    request: Cow<'a, MirroredRequest>,
}

/// Returns the Cluster's active tenant with the given request UID.
pub fn tenant_of<'a>(cluster: &'a Cluster, request_uid: &str) -> Option<&'a Tenant> {
    cluster.spec.tenants.iter().find(|tenant| tenant.request_uid == request_uid && !tenant.released)
}

/// Returns a write that creates the object.
pub(crate) fn create<T: serde::Serialize>(kind: Kind, key: ObjectKey, object: &T) -> Write {
    Write::Create { kind, key, object: Body::of(object) }
}

/// Converts an API object to JSON. This cannot fail, because all map keys are strings.
pub(crate) fn to_value<T: serde::Serialize>(object: &T) -> Value {
    serde_json::to_value(object).unwrap_or_default()
}
