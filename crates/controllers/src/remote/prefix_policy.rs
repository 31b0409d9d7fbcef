//! Enforces name prefixes on shared Clusters that this process does not serve, with a ValidatingAdmissionPolicy.
//! `allotment_core::access` renders the policy.
//!
//! # Guarantees
//! A former leader never replaces a newer prefix table with an older one. It reads the policy, confirms its leadership,
//! and then writes conditionally. A new leader rewrites each policy once, so any such write still in flight conflicts.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use allotment_api::names::ACCESS_NAMESPACE;
use allotment_api::reasons::AccessReason;
use allotment_core::access::prefix_policy::{
    CapacityError, Isolation, POLICY_NAME, Policy, Table, enforced_stamp, probe, stamp_of, table, webhook_probe,
};
use allotment_framework::{
    DesiredObject, EnsureOutcome, Env, ObjectKey, Tasks, catch_panic, error_chain, is_conflict, is_not_found,
    redacted_error,
};
use allotment_machinery::sync::IgnorePoison;
use futures::StreamExt;
use jiff::Timestamp;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::authorization::v1::SelfSubjectAccessReview;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{ApiResource, DeleteParams, DynamicObject, PostParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::policy_watch::{self, Versions};
use crate::requests::cache::RequestsCache;

const MANAGER: &str = "allot-prefixes";
/// Interval between drift checks of the policy and its binding.
pub(crate) const POLICY_RESYNC_INTERVAL: Duration = Duration::from_secs(30);
/// Timeout for a stored policy to take effect. The API server compiles policies once per second.
const ENFORCEMENT_TIMEOUT: Duration = Duration::from_secs(5);
const ENFORCEMENT_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a new policy must be enforced without interruption. Other API server replicas enforce nothing until they
/// have it. They receive it within milliseconds and compile once per second.
const SETTLE_PERIOD: Duration = Duration::from_secs(2);
const SETTLE_POLL_INTERVAL: Duration = Duration::from_millis(100);
const STALE: &str = "an outdated prefix table is still enforced";
const GROUP_VERSION: &str = "admissionregistration.k8s.io/v1";

/// The reason why name prefixes are not enforced.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PolicyError {
    /// The API server is too old or has the API disabled.
    #[error(
        "the cluster does not serve ValidatingAdmissionPolicies ({GROUP_VERSION}, Kubernetes 1.30 or newer), \
         which enforce name prefixes; upgrade it or use a dedicated Cluster"
    )]
    NotServed,
    /// The policy is enforced, but its table has no capacity for this request.
    #[error(transparent)]
    NoRoom(#[from] CapacityError),
    /// The Cluster is not in the cache, so its tenants are unknown.
    #[error("the Cluster was deleted or recreated")]
    Unknown,
    /// The API server stores the policy but does not enforce it.
    #[error(
        "the cluster did not enforce ValidatingAdmissionPolicy {POLICY_NAME} within {limit} s: {0}",
        limit = ENFORCEMENT_TIMEOUT.as_secs()
    )]
    NotEnforced(&'static str),
    /// The API server exempts webhook configurations from policies.
    #[error(
        "the cluster does not apply admission policies to webhook configurations, so it cannot confine a tenant's \
         webhooks; upgrade its API server, remove those from spec.permissions, or request a dedicated cluster"
    )]
    WebhooksNotConfined,
    /// A request to the cluster failed.
    #[error("failed to install the name prefix policy")]
    Api(#[from] kube::Error),
    /// The leadership check failed.
    #[error("this process cannot confirm its leadership; the leader will update the name prefix policy")]
    NotLeader(#[source] kube::Error),
}

impl PolicyError {
    /// Returns a status message. It omits text from the server, which can mention other tenants.
    pub(crate) fn redacted(&self) -> String {
        match self {
            PolicyError::Api(error) => format!("{self}: {}", redacted_error(error)),
            other => other.to_string(),
        }
    }

    /// Returns the status reason for a blocked AccessRequest.
    pub(crate) fn reason(&self) -> AccessReason {
        match self {
            PolicyError::NoRoom(_) => AccessReason::PrefixTableFull,
            _ => AccessReason::PrefixNotEnforced,
        }
    }
}

/// The policy that was last enforced in a cluster.
#[derive(Clone, Debug)]
struct EnforcedPolicy {
    table: Table,
    stamp: String,
    versions: Versions,
    checked_at: Timestamp,
}

/// The time of a cluster's next policy check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// The cluster has no tenants to isolate.
    Never,
    Now,
    After(Duration),
}

type ClusterState = Arc<tokio::sync::Mutex<Option<EnforcedPolicy>>>;

/// The name prefix policies of all shared Clusters.
pub(crate) struct PrefixPolicies {
    cache: Arc<RequestsCache>,
    env: Env,
    writer: FencedWriter,
    tasks: Tasks,
    clusters: Mutex<BTreeMap<String, ClusterState>>,
    /// Cancellation tokens of the running policy watches, by Cluster UID.
    watches: Arc<Mutex<BTreeMap<String, CancellationToken>>>,
}

/// A writer that confirms leadership before it changes a target cluster.
struct FencedWriter {
    /// The platform client, which rejects writes after leadership is lost.
    platform: Client,
    /// A unique ID for this leadership term, generated on first use.
    holder: OnceLock<String>,
}

impl FencedWriter {
    /// Fails if leadership was lost. Call it after reading the object, so that the next leader's read comes later.
    async fn confirm_leadership(&self) -> Result<(), PolicyError> {
        // This POST needs no permissions and stores nothing.
        let review =
            json!({"spec": {"resourceAttributes": {"verb": "get", "resource": "namespaces", "name": POLICY_NAME}}});
        let review: SelfSubjectAccessReview = serde_json::from_value(review).map_err(kube::Error::SerdeError)?;
        let reviews = Api::<SelfSubjectAccessReview>::all(self.platform.clone());
        reviews.create(&PostParams::default(), &review).await.map_err(PolicyError::NotLeader).map(drop)
    }

    /// Creates or repairs `object`, given its `existing` state.
    async fn ensure(
        &self,
        api: &Api<DynamicObject>,
        object: &Value,
        existing: Option<DynamicObject>,
    ) -> Result<EnsureOutcome, PolicyError> {
        let desired = DesiredObject { object, members: &["spec"], manager: MANAGER };
        if desired.differs(existing.as_ref())? {
            self.confirm_leadership().await?;
        }
        Ok(desired.repair(api, existing).await?)
    }
}

impl PrefixPolicies {
    /// Creates a manager that writes only while `platform` accepts writes, and runs its watches in `tasks`.
    pub(crate) fn new(tasks: Tasks, platform: Client, cache: Arc<RequestsCache>, env: Env) -> Self {
        let writer = FencedWriter { platform, holder: OnceLock::new() };
        let clusters = Mutex::default();
        let watches = Arc::default();
        PrefixPolicies { cache, env, writer, tasks, clusters, watches }
    }

    /// Waits until the cluster enforces the prefixes of all known tenants, including this AccessRequest.
    pub(crate) async fn admit(
        &self,
        key: &ObjectKey,
        uid: &str,
        admin: &Client,
        access_uid: &str,
    ) -> Result<(), PolicyError> {
        let Some(table) = self.ensure(key, uid, admin).await? else { return Ok(()) };
        table.check_capacity(access_uid)?;
        if table.confines_webhooks_of(access_uid) {
            Box::pin(check_webhooks_confined(admin)).await?;
        }
        Ok(())
    }

    /// Waits until the cluster enforces the prefixes of all known tenants that fit in the table. Returns the table, or
    /// `None` if there are no tenants to isolate.
    ///
    /// Calls for one Cluster are serialized, so an older table never replaces a newer one.
    pub(crate) async fn ensure(
        &self,
        key: &ObjectKey,
        uid: &str,
        admin: &Client,
    ) -> Result<Option<Table>, PolicyError> {
        let state = self.state_of(uid);
        let mut enforced = state.lock().await;
        // Read the cache under the lock, so that the table is at least as new as the previous caller's.
        let neighbours = table(&self.cache.read().index, key, uid);
        let desired = match neighbours {
            Isolation::By(desired) => desired,
            Isolation::None => return Ok(None),
            Isolation::Unknown => return Err(PolicyError::Unknown),
        };
        let now = self.env.now();
        if enforced
            .as_ref()
            .is_some_and(|before| before.table.has_same_entries(&desired) && !self.is_due(before.checked_at))
        {
            return Ok(Some(desired));
        }
        let last = enforced.take();
        let (stamp, versions) = self.install(admin, key, &desired, last.as_ref()).await?;
        self.watch(key, uid, admin, versions.clone(), state.clone());
        *enforced = Some(EnforcedPolicy { table: desired.clone(), stamp, versions, checked_at: now });
        Ok(Some(desired))
    }

    /// Returns when the cluster's policy next needs a check.
    pub(crate) async fn due(&self, key: &ObjectKey, uid: &str) -> Due {
        let state = self.state_of(uid);
        let enforced = state.lock().await;
        let desired = table(&self.cache.read().index, key, uid).table();
        match (desired, enforced.as_ref()) {
            (None, _) => Due::Never,
            // No tenant has access yet.
            (Some(desired), None) if desired.is_empty() => Due::Never,
            (Some(desired), Some(before))
                if before.table.has_same_entries(&desired) && !self.is_due(before.checked_at) =>
            {
                Due::After(self.env.until(due(before.checked_at)))
            }
            (Some(_), _) => Due::Now,
        }
    }

    pub(crate) fn forget(&self, uid: &str) {
        locked(&self.clusters).remove(uid);
        if let Some(cancel) = locked(&self.watches).remove(uid) {
            cancel.cancel();
        }
    }

    fn is_due(&self, checked_at: Timestamp) -> bool {
        self.env.now() >= due(checked_at)
    }

    fn state_of(&self, uid: &str) -> ClusterState {
        let mut clusters = locked(&self.clusters);
        clusters.entry(uid.to_owned()).or_default().clone()
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().ignore_poison()
}

fn due(checked_at: Timestamp) -> Timestamp {
    checked_at.saturating_add(POLICY_RESYNC_INTERVAL).unwrap_or(Timestamp::MAX)
}

impl PrefixPolicies {
    /// Creates or repairs the policy and binding, and waits until they are enforced. Returns the policy's stamp and
    /// both resource versions.
    async fn install(
        &self,
        admin: &Client,
        key: &ObjectKey,
        table: &Table,
        last: Option<&EnforcedPolicy>,
    ) -> Result<(String, Versions), PolicyError> {
        if last.is_none() && !is_served(admin).await? {
            return Err(PolicyError::NotServed);
        }
        ensure_namespace(admin).await?;
        let holder = self.writer.holder.get_or_init(|| self.env.entropy.uid());
        let spec = |table: &Table, stamp: &str| {
            let [policy, _] = Policy { table, stamp, holder }.objects();
            policy["spec"].clone()
        };
        let policies = dynamic_api::<ValidatingAdmissionPolicy>(admin);
        let existing = policies.get_opt(POLICY_NAME).await?;
        let before = serde_json::to_value(&existing).map_err(kube::Error::SerdeError)?;
        // Reuse the stamp of an unchanged policy, to avoid a write.
        let same = stamp_of(&before).filter(|stamp| before["spec"] == spec(table, stamp)).map(str::to_owned);
        let stamp = same.unwrap_or_else(|| self.env.entropy.uid());
        // An update of our own table is not drift.
        let unmodified = last.is_none_or(|last| before["spec"] == spec(&last.table, &last.stamp));

        let [policy, binding] = Policy { table, stamp: &stamp, holder }.objects();
        let outcome = self.writer.ensure(&policies, &policy, existing).await?;
        log_outcome(key, &policy, &outcome, last.is_some(), unmodified);
        let mut created = matches!(outcome, EnsureOutcome::Made(_));
        let policy = outcome.object().resource_version().unwrap_or_default();
        let bindings = dynamic_api::<ValidatingAdmissionPolicyBinding>(admin);
        let existing = bindings.get_opt(POLICY_NAME).await?;
        let outcome = self.writer.ensure(&bindings, &binding, existing).await?;
        log_outcome(key, &binding, &outcome, last.is_some(), false);
        created |= matches!(outcome, EnsureOutcome::Made(_));
        let binding = outcome.object().resource_version().unwrap_or_default();
        wait_until_enforced(admin, &stamp, if created { SETTLE_PERIOD } else { Duration::ZERO }).await?;
        Ok((stamp, Versions { policy, binding }))
    }

    /// Enqueues the Cluster when its policy or binding changes. If the watch fails or ends, the periodic resync detects
    /// any drift and restarts it.
    fn watch(&self, key: &ObjectKey, uid: &str, admin: &Client, versions: Versions, state: ClusterState) {
        let cancel = CancellationToken::new();
        match locked(&self.watches).entry(uid.to_owned()) {
            Entry::Occupied(_) => return,
            Entry::Vacant(vacant) => vacant.insert(cancel.clone()),
        };
        let admin = admin.clone();
        let key = key.clone();
        let uid = uid.to_owned();
        let cache = self.cache.clone();
        let watches = self.watches.clone();
        let cancelled = cancel.clone();
        let watch = async move {
            let changes = match policy_watch::changes(&admin, POLICY_NAME, &versions).await {
                Ok(changes) => changes,
                Err(error) => {
                    debug!(cluster = %key, error = %error_chain(&error), "failed to watch the name prefix policy");
                    return;
                }
            };
            let mut changes = pin!(changes);
            while let Some((part, version)) = changes.next().await {
                // A writer holds this lock until it has recorded the versions of its own writes.
                let mut enforced = state.lock().await;
                if let Some(enforced) = enforced.as_mut().filter(|last| last.versions.is_newer(part, &version)) {
                    enforced.checked_at = Timestamp::MIN;
                    cache.queues.cleanup.add(key.clone());
                }
            }
        };
        let watch =
            catch_panic("the name prefix policy watch", tokio::time::timeout(policy_watch::WATCH_TIMEOUT, watch));
        self.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = cancelled.cancelled() => {}
                _ = watch => drop(locked(&watches).remove(&uid)),
            }
        });
    }
}

async fn is_served(admin: &Client) -> Result<bool, kube::Error> {
    match admin.list_api_group_resources(GROUP_VERSION).await {
        Ok(resources) => {
            let served = |name: &str| resources.resources.iter().any(|resource| resource.name == name);
            Ok(served("validatingadmissionpolicies") && served("validatingadmissionpolicybindings"))
        }
        Err(error) if is_not_found(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn ensure_namespace(admin: &Client) -> Result<(), kube::Error> {
    let namespaces = Api::<Namespace>::all(admin.clone());
    if namespaces.get_metadata_opt(ACCESS_NAMESPACE).await?.is_some() {
        return Ok(());
    }
    let namespace = Namespace {
        metadata: kube::core::ObjectMeta { name: Some(ACCESS_NAMESPACE.to_owned()), ..Default::default() },
        ..Namespace::default()
    };
    match namespaces.create(&params(), &namespace).await {
        Err(error) if !is_conflict(&error) => Err(error),
        _ => Ok(()),
    }
}

fn dynamic_api<K: Resource<DynamicType = ()>>(admin: &Client) -> Api<DynamicObject> {
    Api::all_with(admin.clone(), &ApiResource::erase::<K>(&()))
}

/// Logs the installation of an object or the correction of drift.
fn log_outcome(key: &ObjectKey, object: &Value, outcome: &EnsureOutcome, was_installed: bool, unmodified: bool) {
    let kind = object["kind"].as_str().unwrap_or_default();
    match outcome {
        EnsureOutcome::Made(_) if was_installed => {
            warn!(cluster = %key, kind, name = POLICY_NAME, "recreated the deleted name prefix policy");
        }
        EnsureOutcome::Mended(repair) if !unmodified && !repair.members.is_empty() => {
            warn!(cluster = %key, kind, name = POLICY_NAME, "repaired the modified name prefix policy");
        }
        EnsureOutcome::Made(_) => info!(cluster = %key, kind, name = POLICY_NAME, "installed the name prefix policy"),
        EnsureOutcome::Mended(..) | EnsureOutcome::Same(_) => {}
    }
}

/// Sends dry-run probes until the policy with this stamp has rejected them continuously for `settle`.
async fn wait_until_enforced(admin: &Client, stamp: &str, settle: Duration) -> Result<(), PolicyError> {
    let probe: Namespace = serde_json::from_value(probe()).map_err(kube::Error::SerdeError)?;
    let params = PostParams { dry_run: true, ..params() };
    let namespaces = Api::<Namespace>::all(admin.clone());
    let started = tokio::time::Instant::now();
    let mut since = None;
    loop {
        let failure = match namespaces.create(&params, &probe).await {
            Ok(_) => Some("the probe request was admitted"),
            Err(kube::Error::Api(status)) => match enforced_stamp(&status.message) {
                Some(seen) if seen == stamp => None,
                Some(_) => Some(STALE),
                None => {
                    debug!(
                        code = status.code,
                        message = status.message,
                        "another admission check rejected the probe request"
                    );
                    Some("another admission check rejected the probe request")
                }
            },
            Err(error) => return Err(error.into()),
        };
        let pause = match failure {
            None if since.get_or_insert_with(tokio::time::Instant::now).elapsed() >= settle => return Ok(()),
            None => SETTLE_POLL_INTERVAL,
            Some(failure) if started.elapsed() >= ENFORCEMENT_TIMEOUT => return Err(PolicyError::NotEnforced(failure)),
            Some(_) => {
                since = None;
                ENFORCEMENT_POLL_INTERVAL
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// Checks with a dry run that the enforced policy also sees the writes of webhook configurations.
async fn check_webhooks_confined(admin: &Client) -> Result<(), PolicyError> {
    let probe: DynamicObject = serde_json::from_value(webhook_probe()).map_err(kube::Error::SerdeError)?;
    let params = PostParams { dry_run: true, ..params() };
    match dynamic_api::<ValidatingWebhookConfiguration>(admin).create(&params, &probe).await {
        Ok(_) => Err(PolicyError::WebhooksNotConfined),
        Err(kube::Error::Api(status)) if enforced_stamp(&status.message).is_some() => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn params() -> PostParams {
    PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() }
}

/// Deletes the name prefix policy and its binding from a cluster that the platform stops managing.
///
/// # Errors
/// Fails if a request to the cluster fails.
pub(crate) async fn remove_prefix_policy(admin: &Client) -> Result<(), kube::Error> {
    // Delete the binding first, so that it never refers to a missing policy.
    ignore_not_found(
        Api::<ValidatingAdmissionPolicyBinding>::all(admin.clone()).delete(POLICY_NAME, &DeleteParams::default()).await,
    )?;
    ignore_not_found(
        Api::<ValidatingAdmissionPolicy>::all(admin.clone()).delete(POLICY_NAME, &DeleteParams::default()).await,
    )
}

fn ignore_not_found<T>(result: Result<T, kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(error) if !is_not_found(&error) => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
