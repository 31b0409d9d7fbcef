//! Revokes access to logical clusters on a replica that does not lead
//! (docs/adr/access.md#revocation-on-every-replica).
//!
//! # Flow
//! The standby gives the leader a head start. If the revocation is then still due, it reads the cluster, confirms its
//! cached inputs with the platform's API server, and removes the access. Finally it asks the leader for a drift check.
//!
//! # Guarantees
//! - A stale or partial cache can delay a revocation, but cannot cause one.
//! - The cluster is read before the confirmation, and each write names the UID that was read. The standby therefore
//!   changes only objects that existed at a moment when the access was not allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_core::access::standby::{DueRevocation, due_revocation, next_expiry, request_drift_check};
use allotment_core::access::{Change, RemoteState, TargetCluster};
use allotment_framework::{
    Env, MAX_CONCURRENCY, Next, ObjectKey, Queue, Reconcile, ReconcileError, Tasks, run_controller, with_timeout,
};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_macros::async_impl;
use jiff::Timestamp;
use kube::Client;
use tokio::time::Instant;
use tracing::info;

use crate::area::{CachedVersions, Controllers, Executor};
use crate::moved::cluster_id;
use crate::remote::rbac::{self, MANAGER};
use crate::requests::cache::{RequestsCache, State};

/// The time that a revocation is left to the leader. A working leader needs less, so standbys normally write nothing.
const LEADER_HEAD_START: Duration = Duration::from_millis(250);
/// Maximum steps per reconcile. Narrowing needs two, and a third finds nothing left.
const MAX_STEPS: usize = 4;
/// A requeue with exponential backoff.
const RETRY: Next = Next::After(Duration::ZERO);

/// A function that returns an administrator's client for a Cluster, if this replica serves it.
type AdminOf = Box<dyn Fn(&TargetCluster) -> Option<Client> + Send + Sync>;

impl Controllers {
    /// Revokes access to the clusters for which `admin_of` returns a client, until `tasks` stop. Call it once, on the
    /// caches of a standby.
    pub fn revoke_as_standby(
        &self,
        tasks: &Tasks,
        client: &Client,
        env: &Env,
        admin_of: impl Fn(&TargetCluster) -> Option<Client> + Send + Sync + 'static,
    ) {
        let Some(cache) = self.shared_cache::<State>() else { return };
        let changed = Arc::<Queue<ObjectKey>>::default();
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        let notifier = LeaderNotifier { executor, cache: cache.clone(), env: env.clone() };
        tasks.spawn(run_controller(Arc::new(notifier), changed.clone(), MAX_CONCURRENCY));
        let revoker = Revoker {
            client: client.clone(),
            cache: cache.clone(),
            env: env.clone(),
            admin_of: Box::new(admin_of),
            progress: Mutex::default(),
            changed,
        };
        tasks.spawn(async move {
            // On a partial cache, every request would appear to be refused, and need a confirmation.
            cache.barrier.wait().await;
            run_controller(Arc::new(revoker), cache.queues.access.clone(), MAX_CONCURRENCY).await;
        });
    }
}

/// The controller that removes access from clusters.
struct Revoker {
    client: Client,
    cache: Arc<RequestsCache>,
    env: Env,
    admin_of: AdminOf,
    /// Only AccessRequests with a due revocation have an entry.
    progress: Mutex<BTreeMap<ObjectKey, Progress>>,
    /// The AccessRequests whose objects this replica has changed.
    changed: Arc<Queue<ObjectKey>>,
}

enum Progress {
    /// The leader's head start ends at this time.
    Pending(Instant),
    /// The cluster had nothing left of this revocation. It is not repeated, because a leader with another version or
    /// clock can keep granting the access.
    Enforced(DueRevocation),
}

/// The next writes to a cluster.
struct Plan {
    changes: Vec<Change>,
    /// The objects that must be current for the changes to be right.
    inputs: CachedVersions,
}

impl Revoker {
    fn progress(&self) -> MutexGuard<'_, BTreeMap<ObjectKey, Progress>> {
        self.progress.lock().ignore_poison()
    }

    fn find_due(&self, key: &ObjectKey, now: Timestamp) -> Option<DueRevocation> {
        let state = self.cache.read();
        due_revocation(&state.index, state.access.get(key)?, now)
    }

    /// Returns the rest of the leader's head start, or `None` if the revocation has been enforced.
    fn head_start(&self, key: &ObjectKey, due: &DueRevocation) -> Option<Duration> {
        let mut progress = self.progress();
        match progress.get(key) {
            Some(Progress::Enforced(enforced)) if enforced == due => None,
            Some(Progress::Pending(end)) => Some(end.saturating_duration_since(Instant::now())),
            Some(Progress::Enforced(_)) | None => {
                progress.insert(key.clone(), Progress::Pending(Instant::now() + LEADER_HEAD_START));
                Some(LEADER_HEAD_START)
            }
        }
    }

    /// Requeues for the end of the `ttl`, which causes no event.
    fn await_expiry(&self, key: &ObjectKey, now: Timestamp) -> Next {
        let state = self.cache.read();
        let expiry = state.access.get(key).and_then(|request| next_expiry(request, now));
        expiry.map_or(Next::Change, |expiry| Next::After(self.env.until(expiry)))
    }

    /// Plans from the current cache. Returns `None` if the revocation has changed since the cluster was read.
    fn plan(&self, key: &ObjectKey, due: &DueRevocation, objects: &RemoteState) -> Option<Plan> {
        let state = self.cache.read();
        let request = state.access.get(key)?;
        if due_revocation(&state.index, request, self.env.now())? != *due {
            return None;
        }
        let mut changes = due.changes(request, objects);
        // An apply removes the labels that it omits.
        if let Some(cluster) = state.clusters.get(&due.cluster.key) {
            rbac::set_cluster_id(changes.iter_mut(), &cluster_id(cluster));
        }
        let inputs = if due.is_final() { CachedVersions::default() } else { state.access_inputs(request) };
        Some(Plan { changes, inputs })
    }

    /// Applies plans until nothing is left to remove. Sets `has_written` before a write, whose outcome can be unknown.
    async fn converge(&self, key: &ObjectKey, has_written: &mut bool) -> Result<Next, ReconcileError> {
        let no_namespaces = BTreeSet::new();
        for _ in 0..MAX_STEPS {
            // With two readings of the clock, the `ttl` could end between the decision and the requeue.
            let now = self.env.now();
            let Some(due) = self.find_due(key, now) else {
                self.progress().remove(key);
                return Ok(self.await_expiry(key, now));
            };
            let Some(head_start) = self.head_start(key, &due) else { return Ok(self.await_expiry(key, now)) };
            if !head_start.is_zero() {
                return Ok(Next::After(head_start));
            }
            // The cluster may be logical, but not loaded yet. For any other cluster, the leader ends these retries.
            let Some(admin) = (self.admin_of)(&due.cluster) else { return Ok(RETRY) };
            let objects = with_timeout(rbac::read(&admin, &due.uid, &no_namespaces, String::new())).await?;
            let Some(plan) = self.plan(key, &due, &objects) else { continue };
            if plan.changes.is_empty() {
                if *has_written {
                    info!(request = %key, cluster = %due.cluster.key, "removed access ahead of the leader");
                }
                self.progress().insert(key.clone(), Progress::Enforced(due));
                return Ok(self.await_expiry(key, now));
            }
            if !plan.inputs.are_current(&self.client).await? {
                return Ok(RETRY);
            }
            *has_written = true;
            with_timeout(rbac::change(&admin, &plan.changes)).await?;
        }
        Ok(RETRY)
    }
}

#[async_impl]
impl Reconcile for Revoker {
    fn name(&self) -> &'static str {
        "revocations"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        // Only the leader repairs drift, so the marks would pile up here.
        self.cache.take_drift_mark(key);
        let mut has_written = false;
        let result = self.converge(key, &mut has_written).await;
        if has_written {
            self.changed.add(key.clone());
        }
        result
    }
}

/// The controller that reports a standby's changes to the leader.
///
/// A busy leader can miss a refusal that is soon lifted, and would then rely on the removed objects until its next
/// drift check. The report has its own queue, so that a slow admission webhook delays no revocation.
struct LeaderNotifier {
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    env: Env,
}

#[async_impl]
impl Reconcile for LeaderNotifier {
    fn name(&self) -> &'static str {
        "revocation-reports"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Some(request) = self.cache.read().access.get(key).cloned() else { return Ok(Next::Change) };
        if let Some(write) = request_drift_check(&request, self.env.entropy.uid()) {
            self.executor.apply(&write).await?;
        }
        Ok(Next::Change)
    }
}
