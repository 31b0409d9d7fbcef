//! The cleanup controller for target clusters. It removes identities that outlived their AccessRequests or tenants,
//! deletes released data on request, ends the quarantine of unused prefixes, and keeps the name prefix policy in place.

mod api_groups;
mod departures;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::names::CLUSTER_FINALIZER;
use allotment_api::requests::{AccessRequest, Cluster};
use allotment_api::restored::id_of;
use allotment_core::access::released::{
    decide_dedicated_revocation, decide_revocation, mark_accounts_restored, mark_tenant_revoked, released_prefixes,
};
use allotment_core::access::{active_uids, is_accessed_by_provider, owner_uids, prune_leftovers, removal_of_leftovers};
use allotment_core::api_groups::Claims;
use allotment_core::requests::{can_be_undeleted, end_quarantine, is_provisioned, quarantined};
use allotment_framework::{ConcurrencyKey, Env, Next, ObjectKey, Reconcile, ReconcileError, error_chain};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt};
use tracing::{debug, info};

use crate::area::Executor;
use crate::moved::{MOVED_FROM, awaiting_reissue, cluster_id};
use crate::providers::{AdminAccess, ProviderRegistry};
use crate::remote::prefix_policy::{Due, POLICY_RESYNC_INTERVAL, PrefixPolicies};
use crate::remote::prefix_scan;
use crate::remote::{rbac, released, released_data, saved_accounts};
use crate::requests::cache::{RequestsCache, State};

const MANAGER: &str = "allot-insides";
/// Timeout for reading and sweeping one cluster.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);
/// Requeue delay if the cluster is unreachable, or a listed leftover belongs to an AccessRequest that is still active.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between scans for quarantined prefixes. No watch covers them, and a scan lists all cluster-scoped objects.
const PREFIX_SCAN_INTERVAL: Duration = Duration::from_secs(60);
/// Time for which a revoked identity can still write. kube-apiserver caches an authentication for 10 seconds, and ends a
/// request after 60.
const DELAYED_WRITE_TIMEOUT: Duration = Duration::from_secs(75);
/// The number of Clusters that wait for provisioning, above which the precautionary sweeps after a start wait too.
/// Serving the Clusters comes first.
const MAX_PROVISIONING_BACKLOG: usize = 256;
/// The longest time after the start for which those sweeps wait.
const MAX_SWEEP_DELAY: Duration = Duration::from_secs(60);
/// Maximum revocation passes per reconcile. The second is normally the last.
const MAX_REVOCATION_PASSES: usize = 4;

pub(crate) struct CleanupController {
    client: Client,
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    providers: Arc<ProviderRegistry>,
    prefix_policies: Arc<PrefixPolicies>,
    env: Env,
    /// Start time of this controller. Older Clusters may hold leftovers that no status lists.
    started: Timestamp,
    history: Mutex<History>,
}

/// Completed sweeps and scans, by Cluster UID.
#[derive(Default)]
struct History {
    swept: BTreeSet<String>,
    /// The Clusters whose bindings name nobody who had departed before the start.
    caught_up: BTreeSet<String>,
    /// The time at which each former tenant's revocation completed, by request UID. A restart repeats it, because a
    /// tenant could forge a record in its own namespace.
    revoked: BTreeMap<String, BTreeMap<String, Timestamp>>,
    /// The prefixes that the last scan found in use, and its time.
    scans: BTreeMap<String, (BTreeSet<String>, Timestamp)>,
    /// The prefixes for which the last pass found nothing more to delete.
    deleted: BTreeMap<String, BTreeSet<String>>,
    /// The inputs of the last review of API groups, and the time of the next.
    reviews: BTreeMap<String, (api_groups::Inputs, Timestamp)>,
}

impl History {
    fn awaits_catch_up(&self, uid: &str) -> bool {
        self.swept.contains(uid) && !self.caught_up.contains(uid)
    }
}

/// Marks AccessRequests for a drift check when it is dropped, which includes a sweep that fails or times out.
struct DriftCheck<'a> {
    cache: &'a RequestsCache,
    requests: Vec<ObjectKey>,
}

impl Drop for DriftCheck<'_> {
    fn drop(&mut self) {
        // After a panic, a write to the cache would panic again. The restarted controllers check every request.
        if self.cache.read_consistent().is_some() {
            self.requests.drain(..).for_each(|key| self.cache.mark_drift_of(key));
        }
    }
}

/// The pending cleanup of one cluster.
struct Work {
    sweep: bool,
    /// Quarantined prefixes to scan for now.
    prefixes: BTreeSet<String>,
    /// The quarantined prefixes whose objects their team has asked to delete.
    to_delete: BTreeSet<String>,
    /// Delay until the next scan or sweep, if none is due now.
    next_scan: Option<Duration>,
}

impl CleanupController {
    pub(crate) fn new(
        client: Client,
        cache: Arc<RequestsCache>,
        providers: Arc<ProviderRegistry>,
        prefix_policies: Arc<PrefixPolicies>,
        env: Env,
    ) -> Self {
        let started = env.now();
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        CleanupController {
            client,
            executor,
            cache,
            providers,
            prefix_policies,
            env,
            started,
            history: Mutex::default(),
        }
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().ignore_poison()
    }

    fn forget(&self, uid: &str) {
        let mut history = self.history();
        history.swept.remove(uid);
        history.caught_up.remove(uid);
        history.revoked.remove(uid);
        history.scans.remove(uid);
        history.deleted.remove(uid);
        history.reviews.remove(uid);
        drop(history);
        self.prefix_policies.forget(uid);
    }

    fn prefixes_to_delete(&self, key: &ObjectKey, cluster: &Cluster) -> BTreeSet<String> {
        let mut to_delete = self.cache.read().index.prefixes_to_delete(cluster);
        // The platform did not create such a cluster, and does not store its data.
        if !to_delete.is_empty() && self.providers.may_be_proxied(&self.cache, key) {
            to_delete.clear();
        }
        to_delete
    }

    fn pending_work(&self, key: &ObjectKey, cluster: &Cluster, uid: &str) -> Work {
        let to_delete = self.prefixes_to_delete(key, cluster);
        let has_leftovers = cluster.status.as_ref().is_some_and(|status| !status.leftovers.is_empty());
        // A reattached logical cluster is older than its Cluster.
        let older = cluster.meta().creation_timestamp.as_ref().is_some_and(|created| created.0 < self.started)
            || cluster.annotations().contains_key(MOVED_FROM) && self.providers.keeps_prefixes(&self.cache, cluster);
        let marked = self.cache.take_sweep_mark(uid);
        let is_starting = self.started.saturating_add(MAX_SWEEP_DELAY).is_ok_and(|end| self.env.now() < end)
            && self.cache.queues.provisioning.len() > MAX_PROVISIONING_BACKLOG;
        let history = self.history();
        // Remove leftover identities before scanning, because they could still create objects.
        let mut prefixes = if has_leftovers { BTreeSet::new() } else { quarantined(cluster) };
        let is_deleted = to_delete.is_subset(history.deleted.get(uid).unwrap_or(&BTreeSet::new()));
        let last_scan = history.scans.get(uid).filter(|(scanned, _)| is_deleted && prefixes.is_subset(scanned));
        let due = last_scan.and_then(|(_, at)| at.saturating_add(PREFIX_SCAN_INTERVAL).ok());
        let next_scan = due.filter(|due| !prefixes.is_empty() && self.env.now() < *due);
        if next_scan.is_some() {
            prefixes.clear();
        }
        let next_scan = next_scan.map(|due| self.env.until(due));
        let is_unswept = older && !history.swept.contains(uid);
        let postpones = is_unswept && is_starting && prefixes.is_empty();
        let next_scan = postpones.then_some(RETRY_INTERVAL).or(next_scan);
        Work { sweep: has_leftovers || marked || (is_unswept && !postpones), prefixes, to_delete, next_scan }
    }

    /// Deletes the objects of AccessRequests that are no longer active in the cluster. Returns whether a listed
    /// leftover belongs to one that still is.
    async fn sweep(&self, cluster: &Cluster, uid: &str, admin: &AdminAccess) -> Result<bool, ReconcileError> {
        let leftovers = rbac::leftovers(cluster);
        let (objects, _) = rbac::read_all(&admin.client, &cluster_id(cluster), &leftovers).await?;
        let owners = &owner_uids(&objects) | &leftovers;
        let in_use = |requests: Vec<&AccessRequest>| {
            let moved = &awaiting_reissue(uid, &requests) & &owners;
            &active_uids(&owners, uid, requests.into_iter()) | &moved
        };
        let cached = in_use(self.cache.read().access_in(uid));
        // Confirm with a live read before treating an owner as inactive.
        let (active, inactive) = if cached.len() < owners.len() {
            let requests = Api::<AccessRequest>::all(self.client.clone()).list(&ListParams::default()).await?;
            let active = in_use(requests.items.iter().collect());
            let is_inactive = |id: &str| owners.contains(id) && !active.contains(id);
            let inactive = requests.iter().filter(|request| is_inactive(id_of(&request.metadata)));
            let inactive: Vec<ObjectKey> = inactive.map(|request| ObjectKey::of(&request.metadata)).collect();
            (active, inactive)
        } else {
            (cached, Vec::new())
        };
        // A request that was granted again meanwhile may lose the objects that it relies on.
        let drift_check = DriftCheck { cache: &self.cache, requests: inactive };
        rbac::change(&admin.client, &removal_of_leftovers(objects, &active)).await?;
        drop(drift_check);
        if let Some(write) = prune_leftovers(cluster, &active) {
            self.executor.apply(&write).await?;
        }
        self.history().swept.insert(uid.to_owned());
        Ok(!leftovers.is_disjoint(&active))
    }

    /// Revokes the ServiceAccounts of former tenants, which can create more meanwhile. Returns whether none is left.
    async fn revoke_released(
        &self,
        key: &ObjectKey,
        cluster: &Cluster,
        admin: &AdminAccess,
    ) -> Result<bool, ReconcileError> {
        let prefixes = released_prefixes(cluster);
        if prefixes.is_empty() {
            return Ok(true);
        }
        let uid = cluster.uid().unwrap_or_default();
        let former: Vec<_> = cluster.spec.tenants.iter().filter(|tenant| prefixes.contains(&tenant.prefix)).collect();
        let revoked = self.history().revoked.get(&uid).cloned().unwrap_or_default();
        let pending: BTreeSet<String> = former
            .iter()
            .filter(|tenant| !revoked.contains_key(&tenant.request_uid))
            .map(|tenant| tenant.prefix.clone())
            .collect();
        let is_complete = self.revoke_accounts(key, cluster, admin, &prefixes, &pending).await?;
        if is_complete {
            let with_time = |uid: &String| (uid.clone(), revoked.get(uid).copied().unwrap_or_else(|| self.env.now()));
            self.history().revoked.insert(uid, former.iter().map(|tenant| with_time(&tenant.request_uid)).collect());
        }
        Ok(is_complete)
    }

    async fn revoke_accounts(
        &self,
        key: &ObjectKey,
        cluster: &Cluster,
        admin: &AdminAccess,
        prefixes: &BTreeSet<String>,
        pending: &BTreeSet<String>,
    ) -> Result<bool, ReconcileError> {
        for _ in 0..MAX_REVOCATION_PASSES {
            let (accounts, bindings) = released::read(&admin.client).await?;
            let Some(plan) = decide_revocation(prefixes, pending, &accounts, &bindings) else { return Ok(true) };
            if !self.are_released(key, cluster, prefixes).await? {
                break;
            }
            released::apply(&admin.client, &plan).await?;
            let accounts = plan.accounts.len();
            let bindings = plan.bindings.len();
            info!(cluster = %key, accounts, bindings, "revoked the ServiceAccounts of former tenants");
            if plan.is_last {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Confirms with a live read that the prefixes are released. A stale cache could miss their new tenant.
    async fn are_released(
        &self,
        key: &ObjectKey,
        cluster: &Cluster,
        prefixes: &BTreeSet<String>,
    ) -> Result<bool, ReconcileError> {
        let live = Api::<Cluster>::namespaced(self.client.clone(), &key.namespace).get(&key.name).await?;
        Ok(live.uid() == cluster.uid() && prefixes.is_subset(&released_prefixes(&live)))
    }

    /// Deletes objects with these released prefixes. Returns whether nothing was left to do.
    async fn delete_released(
        &self,
        key: &ObjectKey,
        cluster: &Cluster,
        admin: &AdminAccess,
        prefixes: &BTreeSet<String>,
    ) -> Result<bool, ReconcileError> {
        if prefixes.is_empty() {
            return Ok(true);
        }
        let is_logical = self.providers.keeps_prefixes(&self.cache, cluster);
        let claims = Claims::of(cluster).map_err(ReconcileError::other)?;
        let objects = released_data::find(&admin.client, prefixes, cluster, &claims, is_logical).await?;
        if !self.are_released(key, cluster, prefixes).await? {
            return Ok(false);
        }
        if released_data::delete(&admin.client, objects).await? {
            info!(cluster = %key, ?prefixes, "deleting the objects of former tenants, as their namespace has asked");
            return Ok(false);
        }
        self.history().deleted.insert(cluster.uid().unwrap_or_default(), prefixes.clone());
        Ok(true)
    }

    /// Deletes the ServiceAccounts that the former tenant of a dedicated Cluster could have tokens for, and creates
    /// them again after an undelete.
    async fn revoke_dedicated(&self, key: &ObjectKey, cluster: &Cluster, uid: &str) -> Result<Next, ReconcileError> {
        let restored = mark_accounts_restored(cluster);
        if mark_tenant_revoked(cluster).is_none() && restored.is_none() {
            return Ok(Next::Change);
        }
        // After a restart, the cluster may not be served yet.
        let Ok(admin) = self.providers.admin_access(&self.cache, cluster).await else {
            return Ok(Next::After(RETRY_INTERVAL));
        };
        if let Some(write) = restored {
            saved_accounts::restore(&admin.client).await?;
            self.executor.apply(&write).await?;
            return Ok(Next::Change);
        }
        for _ in 0..MAX_REVOCATION_PASSES {
            let accounts = released::read_accounts(&admin.client).await?;
            let plan = decide_dedicated_revocation(&self.cache.read().index, uid, &accounts);
            if can_be_undeleted(cluster) {
                saved_accounts::save(&admin.client, &plan.accounts).await?;
            }
            released::apply(&admin.client, &plan).await?;
            released::remove_finalizers(&admin.client, &plan).await?;
            if plan.is_last {
                let current = self.cache.read().clusters.get(key).cloned();
                let current = current.filter(|current| current.uid().as_deref() == Some(uid));
                if let Some(write) = current.and_then(|current| mark_tenant_revoked(&current)) {
                    self.executor.apply(&write).await?;
                }
                info!(cluster = %key, "revoked the ServiceAccounts of the former tenant");
                return Ok(Next::Change);
            }
        }
        Ok(Next::After(RETRY_INTERVAL))
    }

    /// Ends the quarantine of prefixes that no object uses any more.
    async fn scan_prefixes(
        &self,
        key: &ObjectKey,
        cluster: &Cluster,
        admin: &AdminAccess,
        prefixes: BTreeSet<String>,
    ) -> Result<(), ReconcileError> {
        let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
        // A logical cluster checks a write's credentials again after it has received the body.
        let is_local = self.providers.keeps_prefixes(&self.cache, cluster);
        let revoked = self.history().revoked.get(uid).filter(|_| !is_local).cloned().unwrap_or_default();
        let writable = writable_prefixes(cluster, &revoked, self.env.now());
        let claims = Claims::of(cluster).map_err(ReconcileError::other)?;
        let held = &writable | &claims.owner_prefixes();
        let free = &prefix_scan::unused_prefixes(&admin.client, prefixes.clone()).await? - &held;
        let current = self.cache.read().clusters.get(key).cloned();
        let current = current.filter(|current| current.uid().as_deref() == Some(uid));
        if let Some(write) = current.and_then(|current| end_quarantine(&current, &free)) {
            self.executor.apply(&write).await?;
        }
        // Record the scan only after the write, so that a failed write is retried soon.
        self.history().scans.insert(uid.to_owned(), (&prefixes - &free, self.env.now()));
        Ok(())
    }
}

#[async_impl]
impl Reconcile for CleanupController {
    fn name(&self) -> &'static str {
        "cleanup"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        self.providers.concurrency_key(&self.cache, key)
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        // A failure of one part must not keep the other from running.
        let cleaned = self.clean_contents(key).await;
        let unbound = self.unbind_departed(key).await;
        Ok(earliest(cleaned?, unbound?))
    }
}

impl CleanupController {
    /// Runs the work that needs a provisioned Cluster.
    async fn clean_contents(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Some(cluster) = self.cache.read().clusters.get(key).cloned() else { return Ok(Next::Change) };
        let uid = cluster.uid().unwrap_or_default();
        if !cluster.finalizers().iter().any(|finalizer| finalizer == CLUSTER_FINALIZER) {
            // The Cluster is being torn down with its contents, or has not been adopted yet.
            self.forget(&uid);
            return Ok(Next::Change);
        }
        if !is_provisioned(&cluster) || is_accessed_by_provider(&self.cache.read().index, &cluster) {
            return Ok(Next::Change);
        }
        let next = match self.providers.keeps_prefixes(&self.cache, &cluster) {
            // Only logical clusters enforce prefixes themselves. On others, Pods depend on the ServiceAccounts.
            true => match tokio::time::timeout(CLUSTER_TIMEOUT, self.revoke_dedicated(key, &cluster, &uid)).await {
                Ok(Ok(next)) => next,
                failed => {
                    if let Ok(Err(error)) = failed {
                        debug!(cluster = %key, error = %error_chain(&error), "failed to revoke the former tenant");
                    }
                    Next::After(RETRY_INTERVAL)
                }
            },
            false => self.ensure_policy(key, &cluster, &uid).await,
        };
        let swept = self.clean_up(key, &cluster, &uid).await?;
        Ok(earliest(earliest(next, swept), self.review_api_groups(key, &cluster, &uid).await))
    }
}

/// Returns the prefixes of the former tenants whose delayed writes can still arrive.
fn writable_prefixes(cluster: &Cluster, revoked: &BTreeMap<String, Timestamp>, now: Timestamp) -> BTreeSet<String> {
    let is_recent = |at: &Timestamp| at.saturating_add(DELAYED_WRITE_TIMEOUT).is_ok_and(|end| now < end);
    let recent = cluster.spec.tenants.iter().filter(|tenant| revoked.get(&tenant.request_uid).is_some_and(is_recent));
    recent.map(|tenant| tenant.prefix.clone()).collect()
}

fn earliest(first: Next, second: Next) -> Next {
    match (first, second) {
        (Next::After(first), Next::After(second)) => Next::After(first.min(second)),
        (Next::Change, next) | (next, Next::Change) => next,
    }
}

impl CleanupController {
    /// Ensures the name prefix policy. Failures are only logged here; the affected AccessRequests report them.
    async fn ensure_policy(&self, key: &ObjectKey, cluster: &Cluster, uid: &str) -> Next {
        match self.prefix_policies.due(key, uid).await {
            Due::Never => return Next::Change,
            Due::After(time) => return Next::After(time),
            Due::Now => {}
        }
        let attempt = Box::pin(async {
            let admin = self.providers.admin_access(&self.cache, cluster).await.map_err(|error| error_chain(&error))?;
            self.prefix_policies.ensure(key, uid, &admin.client).await.map_err(|error| error_chain(&error))
        });
        let result = tokio::time::timeout(CLUSTER_TIMEOUT, attempt).await;
        match result.unwrap_or_else(|_| Err("timed out".to_owned())) {
            Ok(_) => Next::After(POLICY_RESYNC_INTERVAL),
            Err(error) => {
                debug!(cluster = %key, %error, "failed to enforce the name prefix policy");
                Next::After(RETRY_INTERVAL)
            }
        }
    }

    /// Runs the sweep and the prefix scan if they are due.
    async fn clean_up(&self, key: &ObjectKey, cluster: &Cluster, uid: &str) -> Result<Next, ReconcileError> {
        let work = self.pending_work(key, cluster, uid);
        if !work.sweep && work.prefixes.is_empty() {
            return Ok(work.next_scan.map_or(Next::Change, Next::After));
        }
        // Yields whether work remains. The box keeps this large future out of the reconciles that have no work.
        let attempt = Box::pin(async {
            let admin = self.providers.admin_access(&self.cache, cluster).await?;
            let still_active = work.sweep && self.sweep(cluster, uid, &admin).await?;
            if !work.prefixes.is_empty() {
                if !self.revoke_released(key, cluster, &admin).await?
                    || !self.delete_released(key, cluster, &admin, &work.to_delete).await?
                {
                    return Ok(true);
                }
                self.scan_prefixes(key, cluster, &admin, work.prefixes.clone()).await?;
            }
            Ok::<_, ReconcileError>(still_active)
        });
        match tokio::time::timeout(CLUSTER_TIMEOUT, attempt).await {
            Ok(Ok(true)) => Ok(Next::After(RETRY_INTERVAL)),
            Ok(Ok(false)) if work.prefixes.is_empty() => Ok(work.next_scan.map_or(Next::Change, Next::After)),
            Ok(Ok(false)) => Ok(Next::After(PREFIX_SCAN_INTERVAL)),
            failed => {
                if let Ok(Err(error)) = failed {
                    debug!(cluster = %key, error = %error_chain(&error), "failed to sweep the cluster");
                }
                if work.sweep {
                    self.cache.restore_sweep_mark(key, uid);
                }
                Ok(Next::After(RETRY_INTERVAL))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::requests::Tenant;

    use super::*;

    #[test]
    fn quarantine_outlasts_delayed_writes() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let tenant =
            |name: &str| Tenant { request_uid: name.to_owned(), prefix: format!("{name}-"), ..Tenant::default() };
        let mut cluster = Cluster::new("c", Default::default());
        cluster.spec.tenants = ["early", "late", "unverified"].map(tenant).to_vec();
        let revoked = BTreeMap::from([("early".to_owned(), at(0)), ("late".to_owned(), at(60))]);
        for (now, expected) in [(70, &["early-", "late-"][..]), (120, &["late-"]), (180, &[])] {
            assert_eq!(Vec::from_iter(writable_prefixes(&cluster, &revoked, at(now))), expected);
        }
    }
}
