//! The provider-independent lifecycle of a Cluster: finalizer, Purpose settings, idleness, draining, deletion and
//! status.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::EventReason;
use allotment_api::requests::ClusterRequest;
use allotment_core::requests::{ClusterPlan, ConfirmAbsent, decide_cluster, is_retained};
use allotment_framework::{Env, Next, ObjectKey, Reconcile, ReconcileError, emit_warning};
use allotment_macros::async_impl;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, ResourceExt};

use crate::area::{Executor, Step, run_steps};
use crate::requests::cache::{RequestsCache, State};

const MANAGER: &str = "allot-clusters";
/// Maximum steps per reconcile.
const MAX_STEPS: usize = 16;
/// Requeue delay when a tenant's request exists but is missing from the cache.
const STALE_CACHE_DELAY: Duration = Duration::from_secs(1);
/// How long a new Cluster's first status waits for that of its provider, and the requeue delay meanwhile.
const FIRST_STATUS_TIMEOUT_SECS: i64 = 5;
const FIRST_STATUS_DELAY: Duration = Duration::from_millis(250);

pub(crate) struct LifecycleController {
    client: Client,
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    env: Env,
}

impl LifecycleController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, env: Env) -> Self {
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        LifecycleController { client, executor, cache, env }
    }

    /// Confirms with a live read that the request no longer exists.
    async fn is_absent(&self, confirm: &ConfirmAbsent) -> Result<bool, ReconcileError> {
        let requests = Api::<ClusterRequest>::namespaced(self.client.clone(), &confirm.request.namespace);
        let live = requests.get_opt(&confirm.request.name).await?;
        Ok(live.is_none_or(|request| request.uid().as_deref() != Some(&confirm.uid)))
    }

    /// Returns whether a built-in provider is about to report on a new Cluster. A write now would conflict with the
    /// provider's, and its status would be outdated at once.
    fn awaits_first_report(&self, key: &ObjectKey) -> bool {
        let cluster = self.cache.read().clusters.get(key).filter(|cluster| cluster.status.is_none()).cloned();
        let age =
            cluster.and_then(|cluster| cluster.creation_timestamp()).map(|at| self.env.now().duration_since(at.0));
        age.is_some_and(|age| age.as_secs() < FIRST_STATUS_TIMEOUT_SECS) && self.cache.queues.provisioning.contains(key)
    }

    /// Returns whether a retained Cluster is being deleted with its namespace, and the cache does not know that yet.
    async fn lags_behind_namespace(&self, key: &ObjectKey) -> Result<bool, ReconcileError> {
        let is_at_stake = {
            let snapshot = &self.cache.read().index;
            let cluster = snapshot.cluster(key).filter(|cluster| cluster.metadata.deletion_timestamp.is_some());
            cluster.is_some_and(is_retained) && !snapshot.is_namespace_terminating(&key.namespace)
        };
        if !is_at_stake {
            return Ok(false);
        }
        let namespace = Api::<Namespace>::all(self.client.clone()).get_opt(&key.namespace).await?;
        Ok(namespace.is_some_and(|namespace| namespace.metadata.deletion_timestamp.is_some()))
    }

    async fn step(&self, key: &ObjectKey) -> Result<Step, ReconcileError> {
        // Each write enqueues the Cluster, but the next step already decides on its result.
        self.cache.queues.clusters.mark_observed(key);
        if self.lags_behind_namespace(key).await? {
            return Ok(Step::Done(Next::After(STALE_CACHE_DELAY)));
        }
        let plan = decide_cluster(&self.cache.read().index, key, self.env.now());
        Ok(match &plan {
            ClusterPlan::Done { again } => Step::done_until(*again, &self.env),
            ClusterPlan::ReleaseOrphan { confirm, write } => {
                if !self.is_absent(confirm).await? {
                    return Ok(Step::Done(Next::After(STALE_CACHE_DELAY)));
                }
                Step::after_write(self.executor.apply(write).await?)
            }
            ClusterPlan::Delete(write) => {
                self.executor.apply(write).await?;
                Step::AWAIT_CHANGE
            }
            ClusterPlan::RemoveFinalizer { write, told: warning } => {
                let cluster = self.cache.read().clusters.get(key).cloned();
                if let (Some(cluster), Some(warning)) = (cluster, warning) {
                    let reason = EventReason::DeletedByForce;
                    emit_warning(&self.client, &self.env, cluster.as_ref(), reason, warning).await?;
                }
                self.executor.apply(write).await?;
                Step::AWAIT_CHANGE
            }
            ClusterPlan::AddFinalizer(write)
            | ClusterPlan::FollowPurposes(write)
            | ClusterPlan::MarkIdle(write)
            | ClusterPlan::MarkUsed(write)
            | ClusterPlan::MarkDraining(write)
            | ClusterPlan::NoteLost(write)
            | ClusterPlan::WriteStatus(write) => Step::after_write(self.executor.apply(write).await?),
        })
    }
}

#[async_impl]
impl Reconcile for LifecycleController {
    fn name(&self) -> &'static str {
        "clusters"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        if self.awaits_first_report(key) {
            return Ok(Next::After(FIRST_STATUS_DELAY));
        }
        run_steps(MAX_STEPS, (), |()| self.step(key)).await
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::requests::Cluster;
    use http::{Request, Response};
    use jiff::Timestamp;
    use kube::client::Body;
    use kube::runtime::watcher::Event;
    use serde_json::{Value, json};

    use super::*;
    use allotment_framework::{FailureSignal, fixed_env};

    /// Returns a controller whose requests fail, and the key of a Cluster that is queued for provisioning.
    fn fixture(age_secs: i64, status: Value) -> (LifecycleController, ObjectKey) {
        let env = fixed_env();
        let created = Timestamp::from_second(env.now().as_second() - age_secs).unwrap().to_string();
        let cluster = json!({
            "metadata": {"namespace": "n", "name": "c", "uid": "u", "resourceVersion": "1",
                "creationTimestamp": created},
            "spec": {"clusterProviderRef": {"name": "p", "profile": "p"}}, "status": status});
        let cache = Arc::new(RequestsCache::new(State::new(Duration::from_secs(1800)), FailureSignal::default()));
        cache.apply_event(Event::Apply(serde_json::from_value::<Cluster>(cluster).unwrap()));
        let service = tower::service_fn(|_: Request<Body>| async {
            Err::<Response<Body>, _>(std::io::Error::other("unexpected request"))
        });
        (LifecycleController::new(Client::new(service, "default"), cache, env), ObjectKey::new("n", "c"))
    }

    #[tokio::test]
    async fn waits_only_for_a_new_cluster_without_status() {
        for (age_secs, status, waits) in [
            (FIRST_STATUS_TIMEOUT_SECS - 1, Value::Null, true),
            (FIRST_STATUS_TIMEOUT_SECS, Value::Null, false),
            (0, json!({}), false),
        ] {
            let (controller, key) = fixture(age_secs, status);
            assert_eq!(controller.awaits_first_report(&key), waits, "after {age_secs} seconds");
        }
    }

    #[tokio::test]
    async fn writes_nothing_until_provisioning_has_run() {
        let (controller, key) = fixture(0, Value::Null);
        assert_eq!(controller.reconcile(&key).await.unwrap(), Next::After(FIRST_STATUS_DELAY));
        let provisioning = &controller.cache.queues.provisioning;
        assert_eq!(provisioning.take().await, key);
        assert!(controller.awaits_first_report(&key), "provisioning is in progress");
        provisioning.done(&key);
        assert!(!controller.awaits_first_report(&key));
    }
}
