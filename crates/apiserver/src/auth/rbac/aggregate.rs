//! The ClusterRole aggregation controller. It sets an aggregated role's rules from the roles that its selectors match.
//!
//! The copied rules count against the tenant's quota. A role that does not fit gains no rules, but still loses the
//! revoked ones.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::object::{Encoded, metadata_mut};
use allotment_machinery::selector::LabelSelector;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Entry, Expect, ListQuery, Resource, Scope, StoreError, Tenant, Write};
use futures::FutureExt as _;
use jiff::Timestamp;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use super::RBAC_GROUP;
use crate::endpoints::MAX_OBJECT_BYTES;
use crate::server::{ApiServer, TenantState};

/// Maximum iterations per reconcile. Aggregation can be nested; the default roles are three levels deep.
const MAX_ROUNDS: usize = 8;

/// Delay before retrying after a store error.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Delay before retrying a tenant whose reconcile panicked or whose rules did not fit. Other tenants are not delayed.
const DEFERRED_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// A reconcile that takes longer than this indicates many roles, and is followed by [`BATCH_INTERVAL`].
const SLOW_RECONCILE: Duration = Duration::from_millis(5);

/// Delay that batches the changes of a tenant with many roles, because each reconcile reads all of them.
const BATCH_INTERVAL: Duration = Duration::from_millis(250);

/// The field manager of aggregated rules, as in kube-controller-manager. Manually written rules stay until a role
/// matches. Aggregated rules are removed with the last matching role.
const MANAGER: &str = "clusterrole-aggregation-controller";

/// Returns the desired rules of `role`, deduplicated and ordered by source role name. Returns `None` if the role has no
/// aggregation rule.
pub(super) fn aggregated_rules(role: &Value, roles: &[Value]) -> Option<Vec<Value>> {
    let selectors = role.at(&["aggregationRule", "clusterRoleSelectors"])?.as_array()?;
    let name = role.at(&["metadata", "name"])?.as_str()?;
    let (mut rules, mut seen) = (Vec::new(), HashSet::new());
    for selector in selectors {
        let Ok(selector) = LabelSelector::from_object(Some(selector)) else { continue };
        let labels = |role: &Value| role.at(&["metadata", "labels"]).and_then(Value::as_object).cloned();
        let mut sources: Vec<&Value> =
            roles.iter().filter(|source| selector.matches(labels(source).as_ref())).collect();
        sources.retain(|source| name_of(source) != name);
        sources.sort_by(|left, right| name_of(left).cmp(name_of(right)));
        for rule in sources.into_iter().filter_map(|source| source.get("rules")?.as_array()).flatten() {
            if seen.insert(rule) {
                rules.push(rule.clone());
            }
        }
    }
    Some(rules)
}

/// Returns the `managedFields` that assign a role's rules to this controller.
pub(super) fn managed_fields(now: Timestamp) -> Value {
    json!([{
        "manager": MANAGER, "operation": "Apply", "apiVersion": "rbac.authorization.k8s.io/v1",
        "time": (now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()),
        "fieldsType": "FieldsV1", "fieldsV1": {"f:rules": {}}
    }])
}

fn is_managed(role: &Value) -> bool {
    let entries = role.at(&["metadata", "managedFields"]).and_then(Value::as_array).unwrap_or_default();
    entries.iter().any(|entry| entry.get("manager").and_then(Value::as_str) == Some(MANAGER))
}

fn rules_of(role: &Value) -> &[Value] {
    role.get("rules").and_then(Value::as_array).unwrap_or_default()
}

/// Returns the role's current rules that are still desired.
fn remaining_rules(role: &Value, desired: &[Value]) -> Vec<Value> {
    let desired: HashSet<&Value> = desired.iter().collect();
    rules_of(role).iter().filter(|rule| desired.contains(rule)).cloned().collect()
}

/// Encodes the role with these rules, or returns `None` if it is up to date.
fn with_rules(role: &Value, rules: &[Value], now: Timestamp) -> Option<Encoded> {
    if rules_of(role) == rules || (rules.is_empty() && !is_managed(role)) {
        return None;
    }
    let mut object = role.as_object()?.clone();
    object.insert("rules", if rules.is_empty() { Value::Null } else { Value::Array(rules.to_vec()) });
    if !is_managed(role) {
        let metadata = metadata_mut(&mut object)?;
        let mut entries = metadata.get("managedFields").and_then(Value::as_array).unwrap_or_default().to_vec();
        entries.extend(managed_fields(now).as_array().unwrap_or_default().iter().cloned());
        metadata.insert("managedFields", entries);
    }
    Encoded::of(&object)
}

fn name_of(role: &Value) -> &str {
    role.at(&["metadata", "name"]).and_then(Value::as_str).unwrap_or_default()
}

/// The tenants whose aggregated roles may be out of date.
#[derive(Debug, Default)]
pub(crate) struct Aggregation {
    pending: Mutex<BTreeSet<Tenant>>,
    notify: Notify,
}

impl Aggregation {
    /// Enqueues a tenant after one of its ClusterRoles has changed.
    pub(crate) fn enqueue(&self, tenant: &Tenant) {
        self.pending.lock().ignore_poison().insert(tenant.clone());
        self.notify.notify_one();
    }

    fn take(&self) -> Option<Tenant> {
        self.pending.lock().ignore_poison().pop_first()
    }
}

/// Keeps aggregated roles up to date until the server stops.
pub(crate) async fn run_aggregation(server: ApiServer) {
    let stopping = server.stopping().clone();
    let mut deferred = BTreeMap::<Tenant, Instant>::new();
    let mut batching = BTreeMap::<Tenant, Instant>::new();
    loop {
        let retry_at = deferred.values().min().copied();
        tokio::select! {
            biased;
            () = stopping.cancelled() => return,
            () = server.aggregation().notify.notified() => {}
            () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {}
        }
        let now = Instant::now();
        deferred
            .extract_if(.., |_, retry_at| *retry_at <= now)
            .for_each(|(tenant, _)| server.aggregation().enqueue(&tenant));
        while let Some(tenant) = server.aggregation().take() {
            // An unknown tenant was removed, or will be enqueued again once it is registered.
            let Some(state) = server.known_tenant(&tenant) else { continue };
            let started = Instant::now();
            batching.retain(|_, until| *until > started);
            if let Some(until) = batching.get(&tenant) {
                deferred.insert(tenant, *until);
                continue;
            }
            let now = server.clock().now();
            let work = state.run_until_removed(reconcile_aggregates(&server, &state, now));
            let result = AssertUnwindSafe(work).catch_unwind().await;
            if started.elapsed() > SLOW_RECONCILE {
                batching.insert(tenant.clone(), Instant::now() + BATCH_INTERVAL);
            }
            let error = match result {
                Ok(None | Some(Ok(None))) => continue,
                Ok(Some(Ok(Some(role)))) => {
                    deferred.entry(tenant).or_insert_with_key(|tenant| {
                        tracing::warn!(tenant = tenant.as_str(), %role, "aggregated rules exceed a storage limit");
                        Instant::now() + DEFERRED_RETRY_INTERVAL
                    });
                    continue;
                }
                Ok(Some(Err(error))) => error,
                // Always retry: revoked rules stay in effect until aggregation succeeds.
                Err(_) => {
                    tracing::error!(tenant = tenant.as_str(), "ClusterRole aggregation panicked, retrying later");
                    deferred.insert(tenant, Instant::now() + DEFERRED_RETRY_INTERVAL);
                    continue;
                }
            };
            tracing::warn!(tenant = tenant.as_str(), %error, "failed to aggregate ClusterRoles, retrying");
            server.aggregation().enqueue(&tenant);
            tokio::select! {
                biased;
                () = stopping.cancelled() => return,
                () = sleep(RETRY_INTERVAL) => {}
            }
        }
    }
}

/// The result of one pass over a tenant's roles.
#[derive(Default)]
struct Round {
    changed: bool,
    /// The name of a role whose rules did not fit.
    incomplete: Option<Arc<str>>,
}

/// Updates a tenant's aggregated roles. Returns the name of a role whose rules did not fit, if any. Conflicts are
/// skipped, because the conflicting write triggers another reconcile.
async fn reconcile_aggregates(
    server: &ApiServer,
    state: &TenantState,
    now: Timestamp,
) -> Result<Option<Arc<str>>, StoreError> {
    let mut round = Round::default();
    for _ in 0..MAX_ROUNDS {
        round = reconcile_once(server, state, now).await?;
        if !round.changed {
            break;
        }
    }
    Ok(round.incomplete)
}

async fn reconcile_once(server: &ApiServer, state: &TenantState, now: Timestamp) -> Result<Round, StoreError> {
    let resource = Resource::new("clusterroles", RBAC_GROUP);
    let scope = Scope { tenant: state.tenant.clone(), resource, namespace: None };
    let page = server.store().list(ListQuery { scope, at: None, after: None, limit: 0 }).await?;
    let read = |entry: &Arc<Entry>| json::parse(&entry.body()).ok().map(|role| (Arc::clone(entry), role));
    let (entries, roles): (Vec<Arc<Entry>>, Vec<Value>) = page.entries.iter().filter_map(read).unzip();
    let mut round = Round::default();
    for (entry, role) in entries.iter().zip(&roles) {
        tokio::task::coop::consume_budget().await;
        let Some(rules) = aggregated_rules(role, &roles) else { continue };
        let Some(mut body) = with_rules(role, &rules, now) else { continue };
        let key = entry.key(&state.tenant);
        let permit = match body.bytes.len() {
            len if len > MAX_OBJECT_BYTES => None,
            len => server.acquire_quota(state, &key, entry.usage(), len).await.ok(),
        };
        if permit.is_none() {
            round.incomplete = Some(Arc::clone(&entry.name));
            let Some(smaller) = with_rules(role, &remaining_rules(role, &rules), now) else { continue };
            body = smaller;
        }
        match server.store().commit(Write::Put { key, expect: Expect::Revision(entry.revision), body }).await {
            Ok(_) => round.changed = true,
            Err(StoreError::Conflict { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(round)
}
