//! Reconciles an AccessRequest: observes the target cluster, decides, and applies one step at a time.

mod delivery;
mod handover;
mod lifetime;
mod prefixes;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::names::ACCESS_SECRET;
use allotment_api::reasons::{AccessReason, EventReason};
use allotment_api::requests::{AccessRequest, Cluster, Leftover};
use allotment_api::restored::id_of;
use allotment_core::access::departures::Unbinding;
use allotment_core::access::people::{account_users, namespaces_of};
use allotment_core::access::{
    AccessObserved, AccessPlan, Change, DriftCheck, LeftBehind, ObservedSecret, RemoteObservation, RemoteState,
    TargetCluster, decide_access, is_logical,
};
use allotment_framework::{
    ConcurrencyKey, Env, Next, ObjectKey, Operation, Reconcile, ReconcileError, emit_warning, error_chain,
    redacted_error,
};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{Client, ResourceExt};
use tracing::debug;

use self::delivery::TokenDelivery;
use self::prefixes::{CachedObstacle, ScanKey};
use super::secret;
use crate::area::Executor;
use crate::error::ControllerError;
use crate::moved::cluster_id;
use crate::providers::external::objects;
use crate::providers::{AdminAccess, ProviderError, ProviderRegistry};
use crate::remote::departures::Unbinder;
use crate::remote::rbac::{self, MANAGER};
use crate::remote::{PrefixPolicies, authorizer};
use crate::requests::cache::{AccessSecret, RequestsCache, State};

/// Maximum steps per reconcile before yielding to other keys. Granting and revoking need six each.
const MAX_STEPS: usize = 16;
/// Timeout for obtaining admin access to a cluster, reading it or changing it.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);
/// Requeue delay for an unreachable cluster.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Requeue delay just after the controller has started, when logical clusters are about to be served.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(25);
/// The most by which a drift check is early.
const DRIFT_CHECK_SPREAD_MILLIS: i64 = 120_000;

/// The digest of an endpoint that rejects the Secret's token, or soon will. It matches no Secret, so the token is
/// replaced.
const REJECTING_ENDPOINT: &str = "rejecting";

pub(crate) struct AccessController {
    client: Client,
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    providers: Arc<ProviderRegistry>,
    prefix_policies: Arc<PrefixPolicies>,
    env: Env,
    started: Timestamp,
    token_lifetime_secs: i64,
    /// The last successful check of the target cluster, by the AccessRequest's ID.
    last_checks: Mutex<BTreeMap<String, LastCheck>>,
    /// Recent prefix obstacles. Waiting requests share one scan this way.
    obstacles: Mutex<BTreeMap<ScanKey, CachedObstacle>>,
}

/// A successful check of the target cluster.
struct LastCheck {
    check: DriftCheck,
    /// The standing of the account's users then. It changes without a new generation, such as with a UserBlock.
    users: Option<String>,
}

/// A plan, and the inputs that it was made for.
struct Decision {
    request: Arc<AccessRequest>,
    users: Option<String>,
    plan: AccessPlan,
}

/// A cluster that a reconcile has modified, and the AccessRequest for which it did so.
struct ChangedCluster {
    key: ObjectKey,
    access_uid: String,
}

/// The state of the target cluster as observed in this reconcile.
enum Observation {
    NotRead,
    /// The cluster is unreachable, with the cause if it is known.
    Unreachable(Option<String>),
    NotEnforced(AccessReason, String),
    Gone,
    Read(RemoteState),
}

impl Observation {
    /// Records the endpoint that was written to the Secret. Without this, a provider that returns a different address
    /// on every call would cause endless rewrites.
    fn set_endpoint(&mut self, endpoint: Option<String>) {
        if let (Observation::Read(state), Some(endpoint)) = (self, endpoint) {
            state.endpoint = endpoint;
        }
    }
}

/// Describes an error for the requester. The server's message is omitted: it is untrusted and can echo credentials.
fn status_message(error: &ReconcileError) -> String {
    let own = match error {
        ReconcileError::Api(error) => return redacted_error(error),
        ReconcileError::Other(error) => error.downcast_ref::<ControllerError>(),
        ReconcileError::Stale(_) => None,
    };

    match own {
        Some(ControllerError::Provider(ProviderError::Api(error))) => redacted_error(error),
        Some(ControllerError::Provider(error)) => error_chain(error),
        Some(_) | None => error_chain(error),
    }
}

/// Returns the facts about a request's Secret. Prefers the Secret created for its provider, if the request owns it, and
/// otherwise searches by owner reference.
fn secret_facts(state: &State, key: &ObjectKey, request: &AccessRequest, uid: &str) -> Option<ObservedSecret> {
    if let Some(name) = request.annotations().get(ACCESS_SECRET)
        && let Some(secret) = state.secrets.get(&ObjectKey::new(key.namespace.clone(), name.clone()))
    {
        let facts = secret.facts(uid);
        if facts.owned {
            return Some(facts);
        }
    }
    state.secret_of(key, uid).map(|secret| secret.facts(uid))
}

impl AccessController {
    /// Creates a controller that requests tokens with the given lifetime.
    pub(crate) fn new(
        client: Client,
        cache: Arc<RequestsCache>,
        providers: Arc<ProviderRegistry>,
        prefix_policies: Arc<PrefixPolicies>,
        env: Env,
        token_lifetime_secs: i64,
    ) -> Self {
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        AccessController {
            client,
            executor,
            cache,
            providers,
            prefix_policies,
            started: env.now(),
            env,
            token_lifetime_secs,
            last_checks: Mutex::default(),
            obstacles: Mutex::default(),
        }
    }

    fn decide(&self, key: &ObjectKey, observation: &Observation) -> Option<Decision> {
        let state = self.cache.read();
        let request = state.access.get(key)?.clone();
        let facts = secret_facts(&state, key, &request, &request.uid().unwrap_or_default());
        let users = account_users(&state.index, &request);
        // A check from before the users' standing changed says nothing about the account.
        let looked =
            self.last_checks().get(id_of(&request.metadata)).filter(|last| last.users == users).map(|last| last.check);
        let observed = AccessObserved {
            request: &request,
            inside: match observation {
                Observation::NotRead => RemoteObservation::NotRead,
                Observation::Unreachable(message) => RemoteObservation::Unreachable(message.as_deref()),
                Observation::NotEnforced(reason, message) => RemoteObservation::Unguarded(*reason, message),
                Observation::Gone => RemoteObservation::Gone,
                Observation::Read(read) => RemoteObservation::Read(read),
            },
            secret: facts.as_ref(),
            looked,
            now: self.env.now(),
            token_lifetime_secs: self.lifetime_secs_of(&request),
        };
        let plan = if self.providers.was_admitted(&request) {
            decide_access(&state.index, &observed)
        } else {
            allotment_core::access::decide_unadmitted_access(&state.index, &observed)
        };
        drop(state);
        Some(Decision { request, users, plan })
    }

    /// Returns the requeue delay for an unreachable cluster. It doubles with each attempt after a start.
    fn retry_interval(&self) -> Duration {
        self.env.now().duration_since(self.started).unsigned_abs().clamp(MIN_RETRY_INTERVAL, RETRY_INTERVAL)
    }

    fn last_checks(&self) -> MutexGuard<'_, BTreeMap<String, LastCheck>> {
        self.last_checks.lock().ignore_poison()
    }

    /// Records the result of a completed reconcile: the target cluster is in sync or no longer exists.
    fn record_check(&self, request: &AccessRequest, users: Option<String>, observation: &Observation) {
        let uid = id_of(&request.metadata).to_owned();
        match observation {
            Observation::Read(_) => {
                // A new leader checks every request at once. Backdating spreads the repetitions of those checks.
                let spread = SignedDuration::from_millis(
                    uid.bytes().fold(0, |hash, byte| (hash * 31 + i64::from(byte)) % DRIFT_CHECK_SPREAD_MILLIS),
                );
                let at = self.env.now().saturating_sub(spread).unwrap_or(Timestamp::MIN);
                let check = DriftCheck { generation: request.metadata.generation, at };
                self.last_checks().insert(uid, LastCheck { check, users });
            }
            Observation::Gone => _ = self.last_checks().remove(&uid),
            Observation::NotRead | Observation::Unreachable(_) | Observation::NotEnforced(..) => {}
        }
    }

    fn cluster(&self, target: &TargetCluster) -> Option<Arc<Cluster>> {
        let cluster = self.cache.read().clusters.get(&target.key).cloned()?;
        // A recreated Cluster with the same name is another target.
        (cluster.uid().as_deref() == Some(&target.uid)).then_some(cluster)
    }

    /// Returns admin access to the Cluster, or `None` if it no longer exists.
    async fn admin(&self, target: &TargetCluster) -> Result<Option<AdminAccess>, ReconcileError> {
        let Some(cluster) = self.cluster(target) else { return Ok(None) };
        Ok(Some(self.providers.admin_access(&self.cache, &cluster).await?))
    }

    async fn observe(
        &self,
        request: &AccessRequest,
        target: &TargetCluster,
        namespaces: &std::collections::BTreeSet<String>,
    ) -> Observation {
        let uid = id_of(&request.metadata).to_owned();
        let attempt = async {
            let Some(admin) = self.admin(target).await? else { return Ok(Observation::Gone) };
            let endpoint = self.digest(request, &admin.endpoint);
            let state = rbac::read(&admin.client, &uid, namespaces, endpoint).await?;
            Ok::<_, ReconcileError>(Observation::Read(state))
        };
        match tokio::time::timeout(CLUSTER_TIMEOUT, attempt).await {
            Ok(Ok(observation)) => observation,
            Ok(Err(error)) => {
                debug!(cluster = %target.key, error = %error_chain(&error), "failed to read the target cluster");
                Observation::Unreachable(Some(status_message(&error)))
            }
            Err(_) => Observation::Unreachable(None),
        }
    }

    /// Ensures that a shared Cluster enforces name prefixes before any permissions are granted in it.
    async fn enforce_prefixes(
        &self,
        target: &TargetCluster,
        admin: &AdminAccess,
        access_uid: &str,
    ) -> Result<(), Observation> {
        // A recreated Cluster with the same name could have a provider that enforces prefixes itself.
        let Some(cluster) = self.cluster(target) else { return Err(Observation::Gone) };
        if self.providers.keeps_prefixes(&self.cache, &cluster) {
            return Ok(());
        }
        let enforce = self.prefix_policies.admit(&target.key, &target.uid, &admin.client, access_uid);
        match tokio::time::timeout(CLUSTER_TIMEOUT, enforce).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => {
                debug!(cluster = %target.key, error = %error_chain(&error), "not granting permissions: name prefixes are not enforced");
                Err(Observation::NotEnforced(error.reason(), error.redacted()))
            }
            Err(_) => Err(Observation::Unreachable(None)),
        }
    }

    /// Applies revocations, then grants. The cluster must be read again afterwards, whatever the outcome.
    async fn change(
        &self,
        target: &TargetCluster,
        admin: &AdminAccess,
        access_uid: &str,
        revocations: &[Change],
        grants: &[Change],
    ) -> Result<Observation, ReconcileError> {
        let Ok(revoked) = tokio::time::timeout(CLUSTER_TIMEOUT, rbac::change(&admin.client, revocations)).await else {
            return Ok(Observation::Unreachable(None));
        };
        revoked?;
        if grants.is_empty() {
            return Ok(Observation::NotRead);
        }
        // Only grants need the prefix policy. Revocations must work without it.
        if let Err(blocked) = self.enforce_prefixes(target, admin, access_uid).await {
            return Ok(blocked);
        }
        let Ok(granted) = tokio::time::timeout(CLUSTER_TIMEOUT, rbac::change(&admin.client, grants)).await else {
            return Ok(Observation::Unreachable(None));
        };
        granted?;

        // A logical cluster's authorizer reflects every acknowledged write.
        if self.cluster(target).is_some_and(|cluster| !is_logical(&cluster)) {
            authorizer::wait_for_roles(&admin.client, grants).await;
        }
        Ok(Observation::NotRead)
    }

    /// Takes users out of the bindings of the request's tenant, or leaves that to the cleanup controller.
    async fn unbind(
        &self,
        request: &AccessRequest,
        target: &TargetCluster,
        users: &[String],
    ) -> Result<(), ReconcileError> {
        let Some(cluster) = self.cluster(target) else { return Ok(()) };
        let namespace = namespaces_of(request).last().unwrap_or_default();
        let due = users.iter().flat_map(|user| Unbinding::for_departure(&cluster, namespace, user)).collect();

        let unbinder = Unbinder { cache: &self.cache, providers: &self.providers, executor: &self.executor };
        unbinder.apply_or_record(&cluster, &due).await.map(drop)
    }

    /// Reports objects that could not be removed, in an Event and in the Cluster's status.
    async fn report_leftovers(&self, request: &AccessRequest, left: &LeftBehind) -> Result<(), ReconcileError> {
        emit_warning(&self.client, &self.env, request, EventReason::LeftBehind, &left.to_string()).await?;
        let Some(before) = self.cluster(&left.cluster) else { return Ok(()) };
        let mut after = Cluster::clone(&before);
        let status = after.status.get_or_insert_default();
        let uid = id_of(&request.metadata).to_owned();
        if status.leftovers.iter().all(|leftover| leftover.uid != uid) {
            status.leftovers.push(Leftover {
                access_request: format!("{}/{}", request.namespace().unwrap_or_default(), request.name_any()),
                uid,
                not_after: left.not_after.map(Time),
            });
        }
        if let Some(operation) = Operation::update_status(before.as_ref(), &after)? {
            self.executor.write::<Cluster>(&left.cluster.key, &operation).await?;
        }
        Ok(())
    }
}

#[async_impl]
impl Reconcile for AccessController {
    fn name(&self) -> &'static str {
        "accessrequests"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        let cluster = self.cache.read().cluster_of_access(key)?;
        self.providers.concurrency_key(&self.cache, &cluster)
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        if let Some(uid) = self.cache.take_drift_mark(key) {
            self.last_checks().remove(&uid);
        }
        let mut changed = BTreeMap::new();
        let result = self.converge(key, &mut changed).await;
        // Objects created from a stale cache may already be orphaned. If the request has moved or been deleted, either
        // the cache shows that now or a later watch event triggers the sweep.
        for (cluster_uid, cluster) in changed {
            self.cache.sweep_if_vacated(key, &cluster.access_uid, &cluster.key, &cluster_uid);
        }
        result
    }
}

impl AccessController {
    /// Applies plans until the request converges. Records each modified cluster in `changed`, by its UID.
    async fn converge(
        &self,
        key: &ObjectKey,
        changed: &mut BTreeMap<String, ChangedCluster>,
    ) -> Result<Next, ReconcileError> {
        let mut observation = Observation::NotRead;
        for _ in 0..MAX_STEPS {
            let Some(Decision { request, users, plan }) = self.decide(key, &observation) else {
                return Ok(Next::Change);
            };
            match plan {
                AccessPlan::Done { again } => {
                    self.record_check(&request, users, &observation);
                    let is_blocked = matches!(observation, Observation::Unreachable(_) | Observation::NotEnforced(..));
                    let retry = is_blocked.then(|| self.retry_interval());
                    let planned = again.map(|at| self.env.until(at));
                    let again = planned.into_iter().chain(retry).min();
                    return Ok(again.map_or(Next::Change, Next::After));
                }
                AccessPlan::Observe { cluster, namespaces } => {
                    observation = self.observe(&request, &cluster, &namespaces).await;
                    self.hand_over(&request, &cluster, &observation).await?;
                    if matches!(observation, Observation::Read(_)) && self.has_stale_token(&request, &cluster).await {
                        observation.set_endpoint(Some(REJECTING_ENDPOINT.to_owned()));
                    }
                }
                AccessPlan::LookForNames { cluster, prefix, tenant } => {
                    observation = self.check_prefix(observation, &cluster, &prefix, &tenant).await?;
                }
                AccessPlan::Change { cluster, mut takes, mut gives } => {
                    let Some(admin) = self.admin(&cluster).await? else { continue };
                    let Some(id) = self.cluster(&cluster).as_deref().map(cluster_id) else { continue };
                    rbac::set_cluster_id(takes.iter_mut().chain(&mut gives), &id);
                    let access_uid = id_of(&request.metadata).to_owned();
                    // A change that was planned from a stale cache can undo what the last check saw.
                    self.last_checks().remove(&access_uid);
                    let record = ChangedCluster { key: cluster.key.clone(), access_uid: access_uid.clone() };
                    changed.insert(cluster.uid.clone(), record);
                    observation = self.change(&cluster, &admin, &access_uid, &takes, &gives).await?;
                }
                AccessPlan::Mint { cluster, service_account, lifetime_secs, secret, labels } => {
                    match self.write_token(&request, &cluster, &service_account, lifetime_secs, &secret, labels).await?
                    {
                        TokenDelivery::Written(endpoint) => observation.set_endpoint(Some(endpoint)),
                        TokenDelivery::Rejected(server) => {
                            observation = Observation::NotEnforced(AccessReason::TokenRejected, server);
                        }
                        TokenDelivery::ClusterGone => {}
                    }
                }
                AccessPlan::Describe { cluster, issuer, secret } => {
                    let written = self.write_issuer(&request, &cluster, &issuer, &secret).await?;
                    observation.set_endpoint(written);
                }
                AccessPlan::MakeSecret { cluster, secret } => {
                    self.write_secret(&request, secret::empty(&request, &secret, &cluster)).await?;
                }
                AccessPlan::DeleteSecret { key: secret, uid } => {
                    // Revoke first, so that nobody can access a later Secret with the same name.
                    self.revoke_secret_roles(&request).await?;
                    self.delete_secret(&secret, &uid).await?;
                    self.cache.evict::<AccessSecret>(&secret, &uid);
                }
                AccessPlan::Approve { rights, write } => {
                    for object in &rights {
                        objects::apply(&self.client, object).await?;
                    }
                    self.executor.apply(&write).await?;
                }
                AccessPlan::LeaveBehind { left, write } => {
                    self.report_leftovers(&request, &left).await?;
                    self.revoke_secret_roles(&request).await?;
                    self.executor.apply(&write).await?;
                    observation = Observation::NotRead;
                }
                AccessPlan::RemoveFinalizer(write) => {
                    self.executor.apply(&write).await?;
                    self.last_checks().remove(id_of(&request.metadata));
                    return Ok(Next::Change);
                }
                AccessPlan::Unbind { cluster, users, write } => {
                    self.unbind(&request, &cluster, &users).await?;
                    self.executor.apply(&write).await?;
                }
                AccessPlan::Forget(write) => {
                    self.revoke_secret_roles(&request).await?;
                    self.executor.apply(&write).await?;
                    // The request may move to a different Cluster next.
                    observation = Observation::NotRead;
                }
                AccessPlan::Record(write) | AccessPlan::WriteStatus(write) => {
                    self.executor.apply(&write).await?;
                }
            }
        }
        Ok(Next::After(Duration::from_millis(1)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::remote::PolicyError;

    fn api_error(code: u16, reason: &str) -> kube::Error {
        let message = "spec.variables[0].expression: Invalid value: {'their/name'}";
        let status = json!({"code": code, "reason": reason, "message": message, "status": "Failure"});
        kube::Error::Api(Box::new(serde_json::from_value(status).expect("a status")))
    }

    #[test]
    fn status_omits_server_messages() {
        for (text, expected) in [
            (
                status_message(&ReconcileError::Api(api_error(503, "ServiceUnavailable"))),
                "the API server returned 503 ServiceUnavailable",
            ),
            (status_message(&ReconcileError::Api(api_error(500, "their/name"))), "the API server returned 500"),
            (
                status_message(&ProviderError::Api(api_error(403, "Forbidden")).into()),
                "the API server returned 403 Forbidden",
            ),
            (
                PolicyError::Api(api_error(422, "Invalid")).redacted(),
                "failed to install the name prefix policy: the API server returned 422 Invalid",
            ),
        ] {
            assert_eq!(text, expected);
        }
        let not_leader = PolicyError::NotLeader(api_error(403, "Forbidden")).redacted();
        assert!(
            not_leader.starts_with("this process cannot confirm") && !not_leader.contains("their/name"),
            "{not_leader}"
        );
    }
}
