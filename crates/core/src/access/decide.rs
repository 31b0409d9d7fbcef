//! Plans the next step for an AccessRequest.
//!
//! The `live-in` annotation records the target cluster before any object is created there, and is removed after the
//! last one is deleted. This lets the controller find those objects after a crash, and lets a terminating Cluster or
//! ClusterRequest wait for them.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::reasons::{AccessReason, Verdict};
use allotment_api::requests::{AccessInfo, AccessRequest, AccessType, OidcIssuer, SecretRef};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::authorize::{Allowed, Refused, UnverifiedPrefix, annotation, authorize, ttl_end};
use super::method::{AccessMethod, OidcUser, delegated_provider};
use super::plan::{
    AccessObserved, AccessPlan, LeftBehind, LeftoverObjects, ObservedSecret, PrefixScan, RemoteObservation,
    RemoteState, TargetCluster,
};
use super::remote_objects::{Changes, Subject};
use super::status::{self, Outcome};
use super::{delegated, holders, remote_objects, secret_reader};
use crate::metadata::{
    annotate, apply_metadata_with_labels, has_finalizer, is_forced, remove_finalizer, whole_seconds,
};
use crate::providers::one_line;
use crate::requests::Snapshot;
use crate::write::{Kind, ObjectKey, Write};

/// Percentage of a token's lifetime after which it is renewed.
const RENEW_AT_PERCENT: i64 = 80;
/// Maximum length of an error cause in a status message.
const MAX_CAUSE_BYTES: usize = 300;
/// Poll interval for a missing namespace. The target cluster's namespaces are not watched.
const NAMESPACE_POLL_INTERVAL_SECS: i64 = 10;
/// Poll interval for objects that conflict with a tenant's prefix. Each scan lists all cluster-scoped objects.
const PREFIX_POLL_INTERVAL_SECS: i64 = 60;
/// Interval between drift checks. The objects in the target cluster are not watched.
const DRIFT_CHECK_INTERVAL_SECS: i64 = 10 * 60;
/// Maximum length of an AccessRequest name that is used in its Secret's name.
const MAX_NAME_BYTES: usize = 240;

/// Returns the next step for an AccessRequest.
pub fn decide_access(snapshot: &Snapshot, observed: &AccessObserved<'_>) -> AccessPlan {
    let request = observed.request;
    let Some(uid) = request.metadata.uid.as_deref() else { return AccessPlan::Done { again: None } };
    if request.metadata.deletion_timestamp.is_some() {
        return revoke(snapshot, observed, None).unwrap_or_else(|| finish_deletion(request));
    }
    let allowed = match authorize(snapshot, request, observed.now) {
        Ok(allowed) => allowed,
        Err(refused) => return refuse(snapshot, observed, &refused),
    };
    if let Some(plan) = revoke_if_moved(snapshot, observed, &allowed) {
        return plan;
    }
    if let Some(plan) = holders::mark_member(snapshot, request).or_else(|| secret_reader::decide(snapshot, observed)) {
        return plan;
    }
    match &allowed.method {
        AccessMethod::Token => decide_platform_access(observed, &allowed, uid, Some(Subject::ServiceAccount)),
        AccessMethod::Personal(subject) => {
            decide_platform_access(observed, &allowed, uid, Some(Subject::Personal(subject)))
        }
        AccessMethod::Oidc(user) => decide_platform_access(observed, &allowed, uid, Some(Subject::User(user))),
        AccessMethod::ExistingOidc => decide_platform_access(observed, &allowed, uid, None),
        AccessMethod::Provider(provider) => delegated::fulfil(snapshot, observed, &allowed, provider),
    }
}

/// Returns the next step for an AccessRequest that bypassed admission, and whose creator is therefore unknown.
#[doc(hidden)]
pub fn decide_unadmitted_access(snapshot: &Snapshot, observed: &AccessObserved<'_>) -> AccessPlan {
    if observed.request.metadata.deletion_timestamp.is_some() {
        return decide_access(snapshot, observed);
    }
    let message = "the spec was written without the platform's admission webhooks, so spec.requestedBy cannot be \
                   trusted; delete and re-create the AccessRequest";
    refuse(snapshot, observed, &Refused::new(AccessReason::NotAllowed, message))
}

/// Revokes existing access first if the target Cluster or the party that manages the access has changed.
fn revoke_if_moved(snapshot: &Snapshot, observed: &AccessObserved<'_>, allowed: &Allowed) -> Option<AccessPlan> {
    let request = observed.request;
    let active_in = annotation(request, names::LIVE_IN);
    let delegate = delegated_provider(request);
    let cluster_changed = active_in.is_some_and(|active_in| active_in != allowed.target.uid);
    let manager_changed = match &allowed.method {
        AccessMethod::Provider(provider) => delegate.map_or(active_in.is_some(), |delegate| delegate != provider),
        _ => delegate.is_some(),
    };
    if !cluster_changed && !manager_changed {
        return None;
    }
    let message = format!("revoking the previous access before granting access to Cluster {}", allowed.target.key);
    let moving = Refused::new(AccessReason::NotProvided, message);
    let plan = revoke(snapshot, observed, Some(&moving));
    // Even after the revocation timeout, create nothing while the previous provider still has its finalizer.
    plan.or_else(|| manager_changed.then(|| report(observed, &Outcome::Refused(&moving), None)))
}

/// Plans platform-managed access. `subject` is `None` for existing OIDC access whose issuer is no longer published.
fn decide_platform_access(
    observed: &AccessObserved<'_>,
    allowed: &Allowed,
    uid: &str,
    subject: Option<Subject<'_>>,
) -> AccessPlan {
    let request = observed.request;
    if let Some(again) = requeue_if_current(observed, allowed, subject) {
        return AccessPlan::Done { again };
    }
    match observed.inside {
        RemoteObservation::NotRead | RemoteObservation::Gone => {
            AccessPlan::Observe { cluster: allowed.target.clone(), namespaces: remote_objects::namespaces(request) }
        }
        RemoteObservation::Unguarded(reason @ AccessReason::TokenRejected, server) => {
            let message = format!(
                "{server} rejects the ServiceAccount tokens of Cluster {}; if it is a proxy such as Rancher's, ask an \
                 operator to enable JWT authentication there, or to import the cluster by its API server's own address",
                allowed.target.key
            );
            report(observed, &Outcome::Refused(&Refused::new(reason, message)), None)
        }
        RemoteObservation::Unreachable(_) | RemoteObservation::Unguarded(..) if is_granted(request) => {
            AccessPlan::Done { again: None }
        }
        RemoteObservation::Unreachable(cause) => {
            let message = no_admin_access(request, allowed, cause);
            report(observed, &Outcome::Refused(&Refused::new(AccessReason::NoAdminAccess, message)), None)
        }
        RemoteObservation::Unguarded(reason, cause) => {
            let message = format!(
                "cannot grant access to shared Cluster {}: {}",
                allowed.target.key,
                one_line(cause, MAX_CAUSE_BYTES)
            );
            report(observed, &Outcome::Refused(&Refused::new(reason, message)), None)
        }
        RemoteObservation::Read(state) => match subject {
            Some(subject) => grant(observed, allowed, uid, subject, state),
            None => match existing_user(observed, allowed, state) {
                Some(user) => grant(observed, allowed, uid, Subject::User(&user), state),
                None => unknown_user(observed, allowed),
            },
        },
    }
}

/// Builds the `NoAdminAccess` message. Without a new cause, keeps the stored message so that the status does not flap.
///
/// The stored message is recognized by its first words, so they must not change.
fn no_admin_access(request: &AccessRequest, allowed: &Allowed, cause: Option<&str>) -> String {
    let message = format!("there is no admin access to Cluster {} at the moment", allowed.target.key);
    let stored = request.status.as_ref().filter(|status| status.reason == AccessReason::NoAdminAccess.as_str());
    match (cause, stored) {
        (Some(cause), _) => format!("{message}: {}", one_line(cause, MAX_CAUSE_BYTES)),
        (None, Some(stored)) if stored.message.starts_with(&message) => stored.message.clone(),
        (None, _) => message,
    }
}

/// Recovers the OIDC user of existing access from the role bindings and the Secret.
fn existing_user(observed: &AccessObserved<'_>, allowed: &Allowed, state: &RemoteState) -> Option<OidcUser> {
    let secret = observed.secret.filter(|secret| secret.owned && secret.cluster_uid == allowed.target.uid)?;
    let (issuer, client_id) = secret.issuer.clone().filter(|_| secret.holds == Some(AccessType::Oidc))?;
    // Without permissions there are no bindings, and no user name is needed.
    let no_user = || observed.request.spec.permissions.is_empty().then(String::new);
    let name = remote_objects::sole_user(state).or_else(no_user)?;
    Some(OidcUser {
        name,
        issuer: OidcIssuer { issuer, client_id, extra_scopes: secret.extra_scopes.clone(), ..OidcIssuer::default() },
    })
}

/// Revokes any existing access when the OIDC user cannot be determined.
fn unknown_user(observed: &AccessObserved<'_>, allowed: &Allowed) -> AccessPlan {
    let message = format!(
        "the OIDC issuer of Cluster {} is unknown because its profile is not published; check its ClusterProvider",
        allowed.target.key
    );
    let refused = Refused::new(AccessReason::NoAdminAccess, message);
    revoke_platform_access(observed, Some(refused.reason))
        .unwrap_or_else(|| report(observed, &Outcome::Refused(&refused), None))
}

/// Reconciles the objects in a reachable target cluster, then the Secret, then the status.
fn grant(
    observed: &AccessObserved<'_>,
    allowed: &Allowed,
    uid: &str,
    subject: Subject<'_>,
    state: &RemoteState,
) -> AccessPlan {
    let request = observed.request;
    if let Some(plan) = verify_prefix(observed, allowed, state) {
        return plan;
    }
    if let Some(namespace) = remote_objects::missing_namespace(request, allowed, state) {
        let message = format!(
            "namespace {namespace:?} does not exist in Cluster {}; ask an operator to create it, or remove it from \
         spec.permissions",
            allowed.target.key
        );
        let refused = Refused::new(AccessReason::NamespaceNotFound, message);
        let again = observed.now.saturating_add(SignedDuration::from_secs(NAMESPACE_POLL_INTERVAL_SECS)).ok();
        return revoke_platform_access(observed, Some(refused.reason))
            .unwrap_or_else(|| report(observed, &Outcome::Refused(&refused), again));
    }
    if let Some(write) = record(request, allowed, observed.now) {
        return AccessPlan::Record(write);
    }
    let is_applied = is_granted(request) && observes_current(request);
    let users = allowed.users.as_deref();
    let Changes { revocations, grants } = remote_objects::changes(request, uid, subject, users, state, is_applied);
    if !revocations.is_empty() || !grants.is_empty() {
        return AccessPlan::Change { cluster: allowed.target.clone(), takes: revocations, gives: grants };
    }
    match subject {
        Subject::Personal(subject) => {
            let outcome = Outcome::Personal { subject, suspension: allowed.suspension };
            report(observed, &outcome, Some(next_check(observed.now, ttl_end(request))))
        }
        Subject::ServiceAccount => deliver(observed, allowed, uid, None, state),
        Subject::User(user) => deliver(observed, allowed, uid, Some(user), state),
    }
}

/// Reconciles the Secret, then the status. The Secret has the issuer of `user`, or else a token.
fn deliver(
    observed: &AccessObserved<'_>,
    allowed: &Allowed,
    uid: &str,
    user: Option<&OidcUser>,
    state: &RemoteState,
) -> AccessPlan {
    let (request, subject) = (observed.request, user.map_or(Subject::ServiceAccount, Subject::User));
    let owned = observed.secret.filter(|secret| secret.owned);
    if let Some(secret) = owned.filter(|secret| secret.holds.is_some_and(|type_| type_ != access_type(Some(subject)))) {
        // An update would leave the keys of the previous access type in the Secret.
        let namespace = request.metadata.namespace.clone().unwrap_or_default();
        return AccessPlan::DeleteSecret { key: ObjectKey::new(namespace, &secret.name), uid: secret.uid.clone() };
    }
    let current =
        owned.filter(|secret| is_current(secret, &allowed.target, Some(subject), observed.now, ttl_end(request)));
    // A Cluster's address and CA can change at any time without an event.
    let valid = current.filter(|secret| secret.endpoint == state.endpoint).filter(|secret| {
        user.is_some() || remote_objects::identity(uid, state) == Some(secret.service_account_uid.as_str())
    });
    let name = || owned.map_or_else(|| secret_name(request, uid), |secret| secret.name.clone());
    match (valid, user) {
        (Some(secret), _) => {
            let again = next_check(observed.now, secret_deadline(secret, ttl_end(request)));
            let user = user.filter(|_| !request.spec.permissions.is_empty()).map(|user| user.name.as_str());
            let access = access_info(request, secret, &allowed.target);
            report(observed, &Outcome::Granted { access, user, suspension: allowed.suspension }, Some(again))
        }
        (None, None) => AccessPlan::Mint {
            cluster: allowed.target.clone(),
            service_account: remote_objects::service_account(uid),
            lifetime_secs: lifetime(observed),
            secret: name(),
        },
        (None, Some(user)) => {
            AccessPlan::Describe { cluster: allowed.target.clone(), issuer: user.issuer.clone(), secret: name() }
        }
    }
}

/// Verifies, before a tenant's first access, that no foreign object uses its prefix. Otherwise the tenant would gain
/// control of that object, and foreign ServiceAccounts would be restricted to the prefix.
fn verify_prefix(observed: &AccessObserved<'_>, allowed: &Allowed, state: &RemoteState) -> Option<AccessPlan> {
    let UnverifiedPrefix { prefix, tenant, mark_verified } = allowed.unverified.as_ref()?;
    if is_granted(observed.request) && annotation(observed.request, names::LIVE_IN) == Some(&allowed.target.uid) {
        // Access was already granted, so matching objects belong to the tenant. The verification record was lost, for
        // example in a restore from backup.
        return Some(AccessPlan::Record(mark_verified.clone()));
    }
    let kind = match &state.prefix {
        PrefixScan::NotLooked => {
            let (cluster, prefix, tenant) = (allowed.target.clone(), prefix.clone(), tenant.clone());
            return Some(AccessPlan::LookForNames { cluster, prefix, tenant });
        }
        PrefixScan::Free => return Some(AccessPlan::Record(mark_verified.clone())),
        PrefixScan::Borne(kind) => kind,
    };
    // Omit the object's name, so that requesters cannot use prefixes to discover other users' objects.
    let message = format!(
        "prefix {prefix:?} is already used by an object of kind {kind} in Cluster {} (see the Cluster's Events \
         for its name); re-create the ClusterRequest with another prefix, or ask an operator to delete the \
         object or, if it is yours, to label it {}={tenant}",
        allowed.target.key,
        names::TENANT,
    );
    let refused = Refused::new(AccessReason::PrefixTaken, message);
    let again = observed.now.saturating_add(SignedDuration::from_secs(PREFIX_POLL_INTERVAL_SECS)).ok();
    let revocation = revoke_platform_access(observed, Some(refused.reason));
    Some(revocation.unwrap_or_else(|| report(observed, &Outcome::Refused(&refused), again)))
}

fn access_type(subject: Option<Subject<'_>>) -> AccessType {
    match subject {
        Some(Subject::ServiceAccount | Subject::Personal(_)) => AccessType::Token,
        Some(Subject::User(_)) | None => AccessType::Oidc,
    }
}

/// Returns the requeue time if granted access is up to date, or `None` if the target cluster must be read.
///
/// A generation is reported as `Granted` only after the target cluster accepted every change. A recent drift check by
/// this process shows that the objects are still intact.
fn requeue_if_current(
    observed: &AccessObserved<'_>,
    allowed: &Allowed,
    subject: Option<Subject<'_>>,
) -> Option<Option<Timestamp>> {
    let request = observed.request;
    let status = request.status.as_ref()?;
    let granted = is_granted(request) && observes_current(request);
    let same_cluster = annotation(request, names::LIVE_IN) == Some(allowed.target.uid.as_str());
    let last_check = observed.looked.filter(|check| check.generation == request.metadata.generation)?;
    let mut deadline = ttl_end(request);
    if !matches!(subject, Some(Subject::Personal(_))) {
        let secret = observed.secret.filter(|it| is_current(it, &allowed.target, subject, observed.now, deadline))?;
        status.access.as_ref().filter(|access| **access == access_info(request, secret, &allowed.target))?;
        deadline = secret_deadline(secret, deadline);
    }
    (granted && same_cluster && observed.now < next_check(last_check.at, None))
        .then(|| Some(next_check(last_check.at, deadline)))
}

fn observes_current(request: &AccessRequest) -> bool {
    request.status.as_ref().is_some_and(|status| status.observed_generation == request.metadata.generation)
}

/// Returns the time of the next drift check, or `deadline` if that is earlier.
fn next_check(last: Timestamp, deadline: Option<Timestamp>) -> Timestamp {
    let next = last.saturating_add(SignedDuration::from_secs(DRIFT_CHECK_INTERVAL_SECS)).unwrap_or(Timestamp::MAX);
    deadline.map_or(next, |deadline| deadline.min(next))
}

pub(super) fn is_granted(request: &AccessRequest) -> bool {
    request.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Granted))
}

/// Returns when the token should be renewed.
fn renew_after(secret: &ObservedSecret) -> Timestamp {
    let lifetime = secret.expires_at.as_second().saturating_sub(secret.issued_at.as_second());
    let part = SignedDuration::from_secs(lifetime.saturating_mul(RENEW_AT_PERCENT) / 100);
    secret.issued_at.saturating_add(part).unwrap_or(secret.expires_at)
}

fn is_current(
    secret: &ObservedSecret,
    target: &TargetCluster,
    subject: Option<Subject<'_>>,
    now: Timestamp,
    end: Option<Timestamp>,
) -> bool {
    if !secret.owned || secret.cluster_uid != target.uid || secret.holds != Some(access_type(subject)) {
        return false;
    }
    match subject {
        // A token that lasts until the end of `spec.ttl` needs no renewal.
        Some(Subject::ServiceAccount) => end.is_some_and(|end| end <= secret.expires_at) || now < renew_after(secret),
        None | Some(Subject::Personal(_)) => true,
        Some(Subject::User(user)) => {
            let (issuer, client) = (&user.issuer.issuer, &user.issuer.client_id);
            let same = secret.issuer.as_ref().is_some_and(|named| (&named.0, &named.1) == (issuer, client));
            same && secret.extra_scopes == user.issuer.extra_scopes
        }
    }
}

/// Returns when the Secret must be renewed or revoked.
fn secret_deadline(secret: &ObservedSecret, end: Option<Timestamp>) -> Option<Timestamp> {
    match end {
        _ if secret.holds == Some(AccessType::Oidc) => end,
        Some(end) if end <= secret.expires_at => Some(end),
        _ => Some(renew_after(secret)),
    }
}

fn lifetime(observed: &AccessObserved<'_>) -> i64 {
    let remaining = ttl_end(observed.request).map(|end| end.as_second() - observed.now.as_second());
    remaining.map_or(observed.token_lifetime_secs, |remaining| remaining.min(observed.token_lifetime_secs)).max(1)
}

/// Returns the preferred name of the AccessRequest's Secret.
pub(super) fn secret_name(request: &AccessRequest, uid: &str) -> String {
    match request.metadata.name.as_deref() {
        Some(name) if name.len() <= MAX_NAME_BYTES => format!("{name}-kubeconfig"),
        _ => fallback_secret_name(uid),
    }
}

/// Returns the Secret name to use if the preferred one is taken. It contains the UID, so it cannot be claimed in
/// advance.
pub fn fallback_secret_name(uid: &str) -> String {
    format!("access-{uid}")
}

/// Returns the Cluster that may contain objects of this AccessRequest.
pub(super) fn active_cluster(request: &AccessRequest) -> Option<TargetCluster> {
    annotation(request, names::LIVE_IN).map(|uid| TargetCluster {
        key: annotation(request, names::LIVE_IN_NAME).and_then(ObjectKey::parse).unwrap_or_default(),
        uid: uid.to_owned(),
    })
}

/// Returns a write that records the target Cluster, the responsible provider and the first grant time. Returns `None`
/// if they are already recorded.
pub(super) fn record(request: &AccessRequest, allowed: &Allowed, now: Timestamp) -> Option<Write> {
    let target = &allowed.target;
    let name = target.key.to_string();
    let delegate = match &allowed.method {
        AccessMethod::Provider(provider) => Some(provider.as_str()),
        _ => None,
    };
    let recorded = annotation(request, names::LIVE_IN) == Some(target.uid.as_str())
        && annotation(request, names::LIVE_IN_NAME) == Some(name.as_str())
        && annotation(request, names::GRANTED_AT).is_some()
        && delegated_provider(request) == delegate;
    if recorded && has_finalizer(&request.metadata, names::ACCESS_FINALIZER) {
        return None;
    }
    if annotation(request, names::EXPIRED).is_some() {
        // Clear the expiry of an earlier generation.
        let annotations = BTreeMap::from([(names::EXPIRED, None)]);
        return Some(annotate(Kind::AccessRequest, &request.metadata, &annotations));
    }
    let since = annotation(request, names::GRANTED_AT).map_or_else(|| whole_seconds(now).to_string(), str::to_owned);
    let annotations = [(names::LIVE_IN, target.uid.clone()), (names::LIVE_IN_NAME, name), (names::GRANTED_AT, since)];
    let labels: Vec<_> = delegate.map(|provider| (names::ACCESS_BY, provider.to_owned())).into_iter().collect();
    let finalizer = Some(names::ACCESS_FINALIZER);
    Some(apply_metadata_with_labels(Kind::AccessRequest, &request.metadata, &labels, &annotations, finalizer))
}

/// Revokes existing access, then reports the refusal. Delegated access is reported first, which notifies the provider.
fn refuse(snapshot: &Snapshot, observed: &AccessObserved<'_>, refused: &Refused) -> AccessPlan {
    revoke(snapshot, observed, Some(refused)).unwrap_or_else(|| report(observed, &Outcome::Refused(refused), None))
}

/// Returns the next revocation step, or `None` when revocation is complete.
fn revoke(snapshot: &Snapshot, observed: &AccessObserved<'_>, refused: Option<&Refused>) -> Option<AccessPlan> {
    match delegated_provider(observed.request) {
        Some(provider) => delegated::revoke(snapshot, observed, provider, refused),
        None => revoke_platform_access(observed, refused.map(|refused| refused.reason)),
    }
}

/// Returns the next step in revoking platform-managed access: the identity, the Secret, then the annotations.
fn revoke_platform_access(observed: &AccessObserved<'_>, reason: Option<AccessReason>) -> Option<AccessPlan> {
    let request = observed.request;
    let active_in = active_cluster(request);
    let clear_annotations =
        || annotate(Kind::AccessRequest, &request.metadata, &revocation_annotations(&request.metadata, reason));
    let unreachable = match (&active_in, observed.inside) {
        (Some(_), _) if is_forced(&request.metadata) => true,
        (Some(cluster), RemoteObservation::NotRead) => {
            return Some(AccessPlan::Observe {
                cluster: cluster.clone(),
                namespaces: remote_objects::namespaces(request),
            });
        }
        (Some(cluster), RemoteObservation::Read(state)) if !state.objects.is_empty() => {
            let takes = remote_objects::removal(state);
            return Some(AccessPlan::Change { cluster: cluster.clone(), takes, gives: Vec::new() });
        }
        (Some(_), RemoteObservation::Unreachable(_)) => true,
        // This state does not list the objects, so read the target cluster again.
        (Some(cluster), RemoteObservation::Unguarded(..)) => {
            return Some(AccessPlan::Observe {
                cluster: cluster.clone(),
                namespaces: remote_objects::namespaces(request),
            });
        }
        (Some(_), RemoteObservation::Read(_) | RemoteObservation::Gone) | (None, _) => false,
    };
    if let Some(secret) = observed.secret.filter(|secret| secret.owned) {
        let namespace = request.metadata.namespace.clone().unwrap_or_default();
        return Some(AccessPlan::DeleteSecret {
            key: ObjectKey::new(namespace, secret.name.clone()),
            uid: secret.uid.clone(),
        });
    }
    let cluster = active_in?;
    if unreachable {
        let access = request.status.as_ref().and_then(|status| status.access.as_ref());
        let not_after = access.and_then(|access| access.not_after.clone());
        let uid = request.metadata.uid.as_deref().unwrap_or_default();
        let what = match access.map(|access| access.type_) {
            Some(AccessType::Oidc) => LeftoverObjects::Bindings(remote_objects::object_name(uid)),
            Some(AccessType::Token) | None => LeftoverObjects::ServiceAccount(remote_objects::service_account(uid)),
        };
        let left = LeftBehind { cluster, what, not_after: not_after.map(|time| time.0) };
        return Some(AccessPlan::LeaveBehind { left, write: clear_annotations() });
    }
    Some(AccessPlan::Forget(clear_annotations()))
}

/// Returns the annotation changes that complete a revocation. An expiry is recorded for the current generation.
pub(super) fn revocation_annotations(
    metadata: &ObjectMeta,
    reason: Option<AccessReason>,
) -> BTreeMap<&'static str, Option<String>> {
    let removed = [names::LIVE_IN, names::LIVE_IN_NAME, names::GRANTED_AT, names::ACCESS_SECRET];
    let mut annotations: BTreeMap<&str, Option<String>> = removed.into_iter().map(|name| (name, None)).collect();
    if crate::metadata::annotation(metadata, names::READABLE_SECRET).is_some() {
        annotations.insert(names::READABLE_SECRET, None);
    }
    if reason == Some(AccessReason::Expired) {
        annotations.insert(names::EXPIRED, metadata.generation.map(|generation| generation.to_string()));
    }
    annotations
}

fn finish_deletion(request: &AccessRequest) -> AccessPlan {
    match remove_finalizer(Kind::AccessRequest, &request.metadata, names::ACCESS_FINALIZER) {
        Some(write) => AccessPlan::RemoveFinalizer(write),
        None => AccessPlan::Done { again: None },
    }
}

fn access_info(request: &AccessRequest, secret: &ObservedSecret, target: &TargetCluster) -> AccessInfo {
    let end = ttl_end(request);
    let (type_, not_after, renew_after) = match secret.holds {
        Some(AccessType::Oidc) => (AccessType::Oidc, end, None),
        Some(AccessType::Token) | None => {
            let not_after = end.map_or(secret.expires_at, |end| end.min(secret.expires_at));
            (AccessType::Token, Some(not_after), Some(renew_after(secret)))
        }
    };
    let stored = |time| Time(whole_seconds(time));
    AccessInfo {
        type_,
        secret_ref: SecretRef { name: secret.name.clone() },
        cluster_uid: target.uid.clone(),
        not_after: not_after.map(stored),
        renew_after: renew_after.map(stored),
    }
}

/// Plans a status write, or a requeue at `again` if the status is up to date.
fn report(observed: &AccessObserved<'_>, outcome: &Outcome<'_>, again: Option<Timestamp>) -> AccessPlan {
    match status::write(observed.request, outcome, observed.now) {
        Some(write) => AccessPlan::WriteStatus(write),
        None => AccessPlan::Done { again },
    }
}
