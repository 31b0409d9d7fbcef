//! Invariants that are checked after every write to the store.

use std::sync::{Arc, Mutex, MutexGuard};

use allotment_api::names;
use allotment_api::reasons::{RequestReason, Verdict};
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, Purpose, Tenant};
use allotment_machinery::env::Clock;
use allotment_machinery::rbac::{PolicyRule, uncovered};
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Event, EventKind, ObservedWrite, Observer};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::lifecycle;
use crate::model::{Change, Model, change};
use crate::placement::chain_invariants;
use crate::trace::Trace;
use crate::virtual_clusters::model::Write;

/// Maximum age of the cached state behind a decision, given late watches and retries. An invariant that no
/// compare-and-swap protects is violated only after this time.
pub(crate) const MAX_STALENESS: SignedDuration = SignedDuration::from_secs(30);
/// Write limit that detects a runaway loop. A healthy run needs a few hundred writes, or 2,000 with Pods.
const MAX_WRITES: u64 = 5_000;
/// The same for the life cycle, in which Pods start many times.
const MAX_LIFECYCLE_WRITES: u64 = 20_000;
/// The line in a trace at which a [`PlannedCrash`] has happened.
pub(crate) const CRASHED: &str = "crashed";
/// Annotation of Grants that the workload forges.
pub(crate) const FORGED: &str = "simulation/forged";

/// The results of a run so far.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) model: Model,
    pub(crate) trace: Trace,
    pub(crate) violations: Vec<String>,
    pub(crate) writes: u64,
    pub(crate) last_write: Option<Timestamp>,
    pub(crate) planned_crash: Option<PlannedCrash>,
}

/// A crash that follows a number of writes, to any store or volume.
#[derive(Debug)]
pub(crate) struct PlannedCrash {
    pub(crate) writes_left: usize,
    /// The token that kills the process.
    pub(crate) crashed: CancellationToken,
}

impl Report {
    /// Counts one write, and kills the process if that was its last.
    pub(crate) fn count_toward_crash(&mut self) {
        let Some(crash) = &mut self.planned_crash else { return };
        crash.writes_left = crash.writes_left.saturating_sub(1);
        if crash.writes_left == 0 {
            crash.crashed.cancel();
            self.planned_crash = None;
            self.trace.lines.push(CRASHED.to_owned());
        }
    }
}

/// A store observer that checks the invariants on every write.
#[derive(Debug)]
pub(crate) struct InvariantChecker {
    clock: Arc<dyn Clock>,
    report: Mutex<Report>,
    /// Cancelled when the run exceeds [`MAX_WRITES`].
    pub(crate) runaway: CancellationToken,
}

impl InvariantChecker {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        InvariantChecker { clock, report: Mutex::default(), runaway: CancellationToken::new() }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Locks the results. Never hold the guard across an await.
    pub(crate) fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock().ignore_poison()
    }
}

impl Observer for InvariantChecker {
    fn seen(&self, seen: ObservedWrite<'_>) {
        let now = self.clock.now();
        let mut report = self.report();
        report.writes += 1;
        report.last_write = Some(now);
        let max_writes = if report.model.lifecycle.is_some() { MAX_LIFECYCLE_WRITES } else { MAX_WRITES };
        if report.writes > max_writes {
            if report.writes == max_writes + 1 {
                let last: Vec<_> = report.trace.lines.iter().rev().take(8).cloned().collect();
                report.violations.push(format!("exceeded {max_writes} writes; last writes: {last:#?}"));
                self.runaway.cancel();
            }
            return;
        }
        report.trace.record(seen);
        report.count_toward_crash();
        match seen {
            ObservedWrite::Object(event) => {
                let mut violations = Vec::new();
                check_write(&mut report.model, event, now, &mut violations);
                lifecycle::check_freedoms(&mut report.model, event, &mut violations);
                report
                    .violations
                    .extend(violations.into_iter().map(|text| format!("at revision {}: {text}", event.revision)));
            }
            ObservedWrite::Dropped { tenant, .. } => report.model.remove_tenant(tenant.as_str()),
            ObservedWrite::Instantiated { .. } => {}
        }
    }
}

fn check_write(model: &mut Model, event: &Event, now: Timestamp, violations: &mut Vec<String>) {
    if !event.tenant.is_platform() {
        match (Write::of(event), model.lifecycle.is_some()) {
            (Some(write), true) => lifecycle::check_cluster_write(model, write, now, violations),
            (Some(write), false) => model.virtual_clusters.apply(write, violations),
            (None, _) => {}
        }
        if let Some(object) = model.apply_remote(event) {
            check_remote(model, event, &object, violations);
        }
        return;
    }
    check_credentials(event, violations);
    lifecycle::check_platform_write(model, event, now, violations);
    let resource = event.entry.resource.as_str();
    if resource == "accessrequests.cluster.openmcp.cloud" {
        model.personal.extend(uid_if_personal(event));
    }
    let outcome =
        match resource {
            "clusters.cluster.openmcp.cloud" => change::<Cluster>(&mut model.clusters, event)
                .map(|change| check_cluster(model, &change, now, violations)),
            "clusterrequests.cluster.openmcp.cloud" => change::<ClusterRequest>(&mut model.requests, event)
                .map(|change| check_request(model, &change, violations)),
            "clusterrequestgrants.cluster.openmcp.cloud" => change::<ClusterRequestGrant>(&mut model.grants, event)
                .map(|change| check_grant(model, &change, violations)),
            "accessrequests.cluster.openmcp.cloud" => change::<AccessRequest>(&mut model.access, event)
                .map(|change| check_access(model, &change, now, violations)),
            "purposes.cluster.openmcp.cloud" => {
                change::<Purpose>(&mut model.purposes, event).map(|change| record_purpose(model, &change, now))
            }
            "secrets" => change::<Secret>(&mut model.secrets, event).map(drop),
            "namespaces" => change::<Namespace>(&mut model.namespaces, event).map(drop),
            _ => model.catalog.apply(event, now, violations).and(model.placement.apply(event, now, violations)),
        };
    violations.extend(outcome.err());
    chain_invariants::check(model, event, now, violations);
}

fn record_purpose(model: &mut Model, change: &Change<Purpose>, now: Timestamp) {
    let limit = change.after.as_ref().and_then(|purpose| purpose.spec.max_tenants);
    model.limits.entry(change.key.name.clone()).or_default().push((now, limit));
}

/// Returns the highest `maxTenants` of a Purpose within [`MAX_STALENESS`], or `None` if it was unlimited.
fn recent_max_tenants(model: &Model, purpose: &str, now: Timestamp) -> Option<i32> {
    let history = model.limits.get(purpose)?;
    let mut max = Some(0);
    for (at, (_, limit)) in history.iter().enumerate() {
        let ended = history.get(at + 1).is_some_and(|(next, _)| now.duration_since(*next) > MAX_STALENESS);
        if !ended {
            max = max.zip(*limit).map(|(max, limit)| max.max(limit));
        }
    }
    max
}

fn uid_of(metadata: &kube::api::ObjectMeta) -> &str {
    metadata.uid.as_deref().unwrap_or_default()
}

fn check_cluster(model: &mut Model, change: &Change<Cluster>, now: Timestamp, violations: &mut Vec<String>) {
    let key = &change.key;
    let Some(after) = &change.after else {
        if let Some(before) = &change.before {
            check_cluster_deleted(model, change, before, now, violations);
        }
        return;
    };
    let uid = uid_of(&after.metadata).to_owned();
    let mut before = change.before.as_ref().map(|before| before.spec.tenants.as_slice()).unwrap_or_default();
    if model.lifecycle.is_some() && is_undelete(before, &after.spec.tenants) {
        model.tenancies.retain(|(cluster, _)| *cluster != uid);
        before = &[];
    }
    let spare = after.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(names::SPARE));
    if spare && !after.spec.tenants.is_empty() {
        violations.push(format!("Cluster {key} is marked as a spare but has tenants"));
    }
    for old in before {
        // A request can return with another prefix, so UID and prefix together identify a record.
        let same = |tenant: &&Tenant| tenant.request_uid == old.request_uid && tenant.prefix == old.prefix;
        match after.spec.tenants.iter().find(same) {
            // A quarantine ends when no object in the shared Cluster uses the prefix.
            None if old.released && after.spec.dedicated == Some(false) && !model.uses_prefix(&uid, &old.prefix) => {}
            None => {
                let namespace = &old.namespace;
                let name = &old.name;
                let prefix = &old.prefix;
                violations.push(format!("Cluster {key} lost the record of {namespace}/{name}, prefix {prefix:?}"));
            }
            Some(new) if old.released && !new.released => {
                violations.push(format!("Cluster {key}: released tenant {} became active again", old.request_uid));
            }
            Some(new) if new.released && !old.released => check_release(model, change, old, violations),
            Some(_) => {}
        }
    }
    let mut has_new_tenants = false;
    for tenant in &after.spec.tenants {
        if before.iter().all(|old| old.request_uid != tenant.request_uid) {
            has_new_tenants = true;
            violations.extend(chain_invariants::check_opt_in(model, after, tenant));
        }
        model.tenancies.insert((uid.clone(), tenant.request_uid.clone()));
    }
    if after.spec.dedicated == Some(true) && model.tenancies.iter().filter(|(cluster, _)| *cluster == uid).count() > 1 {
        violations.push(format!("dedicated Cluster {key} had more than one tenant"));
    }
    if after.spec.dedicated == Some(false) {
        let mut prefixes: Vec<&str> = after.spec.tenants.iter().map(|tenant| tenant.prefix.as_str()).collect();
        prefixes.sort_unstable();
        let clash = |pair: &[&str]| pair[1].starts_with(pair[0]);
        if prefixes.windows(2).any(clash) || prefixes.contains(&"") {
            violations.push(format!("Cluster {key} has overlapping prefixes: {prefixes:?}"));
        }
    }
    if has_new_tenants {
        let live = after.spec.tenants.iter().filter(|tenant| !tenant.released).count();
        let limits = after.spec.purposes.iter().filter_map(|purpose| recent_max_tenants(model, purpose, now));
        if let Some(max) = limits.min().filter(|max| live > *max as usize) {
            violations.push(format!("Cluster {key} has {live} tenants, but its limit is {max}"));
        }
        if after.metadata.deletion_timestamp.is_some() {
            violations.push(format!("Cluster {key} took a tenant while it was being deleted"));
        }
    }
}

/// Returns whether a new request replaces the released one of its own namespace.
fn is_undelete(before: &[Tenant], after: &[Tenant]) -> bool {
    let ([old], [new]) = (before, after) else { return false };
    old.released && !new.released && old.namespace == new.namespace && old.request_uid != new.request_uid
}

/// Checks that a tenant is released only if its request is deleted or is granted another Cluster.
fn check_release(model: &Model, change: &Change<Cluster>, tenant: &Tenant, violations: &mut Vec<String>) {
    let key = allotment_core::write::ObjectKey::new(&tenant.namespace, &tenant.name);
    let is_live = model.requests.get(&key).is_some_and(|request| {
        uid_of(&request.metadata) == tenant.request_uid && request.metadata.deletion_timestamp.is_none()
    });
    let elsewhere = model.grants.get(&key).is_some_and(|grant| {
        let placement = change.after.as_ref().map(|cluster| uid_of(&cluster.metadata));
        grant.spec.request_uid == tenant.request_uid && Some(grant.spec.cluster_ref.uid.as_str()) != placement
    });
    if is_live && !elsewhere {
        violations.push(format!("Cluster {} released live ClusterRequest {key}", change.key));
    }
}

fn check_cluster_deleted(
    model: &Model,
    change: &Change<Cluster>,
    before: &Cluster,
    now: Timestamp,
    violations: &mut Vec<String>,
) {
    let key = &change.key;
    let forced = before.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(names::FORCE_DELETE));
    if forced {
        return;
    }
    if let Some(tenant) = before.spec.tenants.iter().find(|tenant| !tenant.released) {
        violations.push(format!("Cluster {key} was deleted while {}/{} was a tenant", tenant.namespace, tenant.name));
    }
    let uid = uid_of(&before.metadata);
    for (access_uid, (cluster, since)) in &model.granted_since {
        if cluster == uid && now.duration_since(*since) > MAX_STALENESS {
            violations.push(format!("Cluster {key} was deleted while AccessRequest {access_uid} had access"));
        }
    }
}

fn check_request(model: &Model, change: &Change<ClusterRequest>, violations: &mut Vec<String>) {
    let (key, Some(after)) = (&change.key, &change.after) else { return };
    let Some(status) = &after.status else { return };
    let before = change.before.as_ref().and_then(|before| before.status.as_ref());
    check_reason("ClusterRequest", key, status.status, &status.reason, violations);
    // The other messages name the Cluster of the request's own Grant.
    let is_refusal = ![RequestReason::Success, RequestReason::Scheduling].iter().any(|it| it.as_str() == status.reason);
    let mut foreign = model.clusters.keys().filter(|cluster| is_refusal && cluster.namespace != key.namespace);
    let is_foreign = |name: &str| name.split_once('/').is_some_and(|(namespace, _)| namespace != key.namespace);
    if status.findings.iter().any(|finding| is_foreign(&finding.cluster))
        || foreign.any(|cluster| status.message.contains(&cluster.name))
    {
        violations.push(format!("the status of ClusterRequest {key} names a Cluster in another namespace"));
    }
    let newly_granted =
        status.status == Some(Verdict::Granted) && before.is_none_or(|before| before.status != Some(Verdict::Granted));
    if !newly_granted {
        return;
    }
    let uid = uid_of(&after.metadata);
    match model.grants.get(key).filter(|grant| grant.spec.request_uid == uid) {
        None => violations.push(format!("ClusterRequest {key} reports Granted but has no Grant")),
        Some(grant) => {
            let placement = (grant.spec.cluster_ref.uid.clone(), uid.to_owned());
            if !model.tenancies.contains(&placement) {
                violations
                    .push(format!("ClusterRequest {key} is Granted but was never a tenant of its Grant's Cluster"));
            }
        }
    }
}

fn check_reason(
    kind: &str,
    key: &allotment_core::write::ObjectKey,
    verdict: Option<Verdict>,
    reason: &str,
    violations: &mut Vec<String>,
) {
    let is_camel_case = reason.starts_with(|first: char| first.is_ascii_uppercase())
        && reason.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if verdict.is_some() && !is_camel_case {
        violations.push(format!("{kind} {key} is {verdict:?} without a machine-readable reason: {reason:?}"));
    }
}

fn check_grant(model: &mut Model, change: &Change<ClusterRequestGrant>, violations: &mut Vec<String>) {
    let Some(after) = &change.after else { return };
    if after.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(FORGED)) {
        model.forged.insert(uid_of(&after.metadata).to_owned());
    }
    if let Some(before) = &change.before
        && (before.spec != after.spec || before.metadata.uid != after.metadata.uid)
    {
        violations.push(format!("ClusterRequestGrant {} was replaced by another", change.key));
    }
}

/// The model's type has no field for the subject.
fn uid_if_personal(event: &Event) -> Option<String> {
    let access: Value = serde_json::from_slice(&event.entry.body()).ok()?;
    access["spec"].get("subject")?;
    Some(access["metadata"]["uid"].as_str()?.to_owned())
}

fn check_access(model: &mut Model, change: &Change<AccessRequest>, now: Timestamp, violations: &mut Vec<String>) {
    let key = &change.key;
    let Some(after) = &change.after else {
        if let Some(before) = &change.before {
            check_access_deleted(model, key, before, violations);
            model.granted_since.remove(uid_of(&before.metadata));
        }
        return;
    };
    let uid = uid_of(&after.metadata).to_owned();
    let requested = model.requested.entry(uid.clone()).or_default();
    for permission in &after.spec.permissions {
        if !requested.contains(permission) {
            requested.push(permission.clone());
        }
    }
    let Some(status) = &after.status else {
        model.granted_since.remove(&uid);
        return;
    };
    check_reason("AccessRequest", key, status.status, &status.reason, violations);
    let Some(info) = status.access.as_ref().filter(|_| status.status == Some(Verdict::Granted)) else {
        model.granted_since.remove(&uid);
        return;
    };
    if model.granted_since.get(&uid).is_some_and(|(cluster, _)| *cluster == info.cluster_uid) {
        return;
    }
    model.ever_granted.insert(uid.clone());
    model.granted_since.insert(uid, (info.cluster_uid.clone(), now));
    let secret = allotment_core::write::ObjectKey::new(&key.namespace, &info.secret_ref.name);
    if !model.secrets.contains_key(&secret) {
        violations.push(format!("AccessRequest {key} reports Granted but has no Secret"));
    }
    if let Some(reference) = &after.spec.request_ref {
        let namespace = reference.namespace.clone().unwrap_or_else(|| key.namespace.clone());
        let request = allotment_core::write::ObjectKey::new(namespace, &reference.name);
        let bound = |request: &ClusterRequest| {
            model.tenancies.contains(&(info.cluster_uid.clone(), uid_of(&request.metadata).to_owned()))
        };
        if model.requests.get(&request).is_some_and(|request| !bound(request)) {
            violations.push(format!("AccessRequest {key} is Granted on a Cluster where {request} was never a tenant"));
        }
    }
}

/// Checks that a deleted AccessRequest was revoked, or is listed as a leftover in the Cluster's status.
///
/// A second controller can create the objects of a request that is never Granted. Only the sweep removes those.
fn check_access_deleted(
    model: &Model,
    key: &allotment_core::write::ObjectKey,
    before: &AccessRequest,
    violations: &mut Vec<String>,
) {
    let name = format!("access-{}", uid_of(&before.metadata));
    let remains =
        model.remote.keys().any(|location| location.resource == "serviceaccounts" && location.key.name == name);
    let listed = model.clusters.values().flat_map(|cluster| cluster.status.iter().flat_map(|status| &status.leftovers));
    let forced = before.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(names::FORCE_DELETE));
    let was_granted = model.ever_granted.contains(uid_of(&before.metadata));
    if remains && was_granted && !forced && !listed.into_iter().any(|left| left.uid == uid_of(&before.metadata)) {
        violations.push(format!("AccessRequest {key} was deleted, but its ServiceAccount remains"));
    }
}

/// Checks that RBAC objects in a target cluster grant no more than was requested.
fn check_remote(model: &Model, event: &Event, object: &Value, violations: &mut Vec<String>) {
    let Some(uid) = event.entry.name.strip_prefix("access-") else { return };
    let resource = event.entry.resource.as_str();
    let namespace = &*event.entry.namespace;
    let location = format!("{resource} {namespace}/{} inside {}", event.entry.name, event.tenant.as_str());
    if resource.starts_with("roles.") || resource.starts_with("clusterroles.") {
        let requested = model.requested.get(uid).map(Vec::as_slice).unwrap_or_default();
        let in_namespace =
            requested.iter().filter(|permission| permission.namespace.as_deref().unwrap_or_default() == namespace);
        let held: Vec<PolicyRule> = in_namespace.flat_map(|permission| &permission.rules).map(rule).collect();
        let granted: Vec<k8s_openapi::api::rbac::v1::PolicyRule> =
            serde_json::from_value(object["rules"].clone()).unwrap_or_default();
        let granted: Vec<PolicyRule> = granted.iter().map(rule).collect();
        if !uncovered(&held, &granted).is_empty() {
            violations.push(format!("{location} grants more than was requested"));
        }
    }
    if resource.contains("bindings.") && event.kind != EventKind::Deleted {
        let subjects = object["subjects"].as_array().cloned().unwrap_or_default();
        let own = |subject: &Value| {
            if model.personal.contains(uid) {
                let group = format!("{}:{}", names::ACCESS_NAMESPACE, event.entry.name);
                return subject["kind"] == "Group" && subject["name"] == group;
            }
            subject["kind"] == "ServiceAccount"
                && subject["name"] == *event.entry.name
                && subject["namespace"] == names::ACCESS_NAMESPACE
        };
        if !subjects.iter().all(own) || object["roleRef"]["name"] != *event.entry.name {
            violations.push(format!("{location} binds the wrong subject or role"));
        }
    }
}

fn rule(rule: &k8s_openapi::api::rbac::v1::PolicyRule) -> PolicyRule {
    PolicyRule {
        api_groups: rule.api_groups.clone().unwrap_or_default(),
        resources: rule.resources.clone().unwrap_or_default(),
        resource_names: rule.resource_names.clone().unwrap_or_default(),
        non_resource_urls: rule.non_resource_urls.clone().unwrap_or_default(),
        verbs: rule.verbs.clone(),
    }
}

/// Checks that private keys appear only in Secrets in the credentials namespace.
fn check_credentials(event: &Event, violations: &mut Vec<String>) {
    // "PRIVATE KEY" in plain text and in base64 at each of its three alignments, then the key file names.
    const MARKERS: [&str; 6] =
        ["PRIVATE KEY", "UFJJVkFURSBLRV", "BSSVZBVEUgS0VZ", "QUklWQVRFIEtFW", "\"ca.key\"", "\"sa.key\""];
    let entry = &event.entry;
    if entry.resource.as_str() == "secrets" && &*entry.namespace == names::PLANES_NAMESPACE {
        return;
    }
    let body = entry.body();
    let text = std::str::from_utf8(&body).unwrap_or_default();
    if MARKERS.iter().any(|marker| text.contains(marker)) {
        let resource = entry.resource.as_str();
        violations.push(format!("{resource} {}/{} holds a private key", entry.namespace, entry.name));
    }
}
