//! Records people's activity on the Cluster, and holds a request while it wakes the cluster. Every replica does this.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::names::{ACTIVE_AT, SLEEP};
use allotment_api::requests::Cluster;
use allotment_apiserver::server::NeededPods;
use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_lifecycle::{MIN_IDLE_TIME, Phase, Record, SleepPolicy, StoppedPods};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::Tenant;
use allotment_workloads::Kind;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;

use super::{VirtualClusters, request_of, webhook_pods};
use crate::names::Source;
use crate::views::Pod;

/// The time for which a request waits for its Pods. Clients give up after 30 seconds or more.
const WAKE_TIMEOUT: Duration = Duration::from_secs(25);
const WAKE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for which a request waits for the platform API.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The recent attempts to record activity, so that concurrent requests cause one write.
#[derive(Default)]
pub(crate) struct Reports(Mutex<BTreeMap<Tenant, Instant>>);

impl Reports {
    fn try_start(&self, tenant: &Tenant) -> bool {
        let mut recent = self.0.lock().ignore_poison();
        recent.retain(|_, started| started.elapsed() < MIN_IDLE_TIME / 2);
        !recent.contains_key(tenant) && recent.insert(tenant.clone(), Instant::now()).is_none()
    }
}

/// Returns whether a Cluster has an idle time, or sleeps.
pub(crate) fn is_followed(cluster: &Cluster) -> bool {
    [ACTIVE_AT, SLEEP].iter().any(|key| cluster.annotations().contains_key(*key))
}

/// Returns whether a Cluster's Pods may run. With a damaged record, that is unknown.
pub(crate) fn is_awake(cluster: &Cluster) -> bool {
    Record::of(cluster).is_ok_and(|record| !record.is_stopped())
}

impl VirtualClusters {
    pub(crate) fn cluster_of(&self, tenant: &Tenant) -> Option<Arc<Cluster>> {
        let context = self.directory.cluster(tenant)?;
        self.directory.controllers()?.cluster(&ObjectKey::new(context.namespace, context.name))
    }

    pub(crate) fn sleep_policy(&self, cluster: &Cluster) -> Option<SleepPolicy> {
        self.directory.controllers()?.try_with_index(|index| index.sleep_policy(cluster))
    }

    /// Implements `PodHost::record_activity`.
    pub(crate) async fn wake(&self, tenant: &Tenant, needs: NeededPods<'_>) -> Result<bool, String> {
        let deadline = Instant::now() + WAKE_TIMEOUT;
        let mut has_waited = false;
        while let Some(cluster) = self.cluster_of(tenant) {
            let record = Record::of(&cluster).map_err(|damage| damage.to_string())?;
            if record.is_sleep_requested()
                && let Some(ObjectKey { namespace, name }) = request_of(&cluster)
            {
                return Err(format!(
                    "the cluster sleeps and runs no Pod; run `allot wake cluster {name} -n {namespace}`"
                ));
            }
            self.report(tenant, &cluster).await;
            // A transfer can take much longer than a client waits.
            if let Some(holder) = record.holder() {
                let spares_pods = record.stopped_pods() == StoppedPods::WithClaims;
                if spares_pods && !self.needs_claim(tenant, needs).await {
                    break;
                }
                let pods = if spares_pods { "Pod with a claim" } else { "Pod" };
                return Err(format!("the cluster runs no {pods} until {holder} has copied its volumes"));
            }
            let is_ready = match record.phase() {
                Phase::Awake => true,
                Phase::Waking => record.pod_obstacle().is_some() || self.has_started(tenant, needs).await,
                _ => false,
            };
            if is_ready || Instant::now() >= deadline {
                break;
            }
            sleep(WAKE_POLL_INTERVAL).await;
            has_waited = true;
        }
        Ok(has_waited)
    }

    /// Implements `PodHost::keep_active`.
    pub(crate) async fn report_continuously(&self, tenant: &Tenant) {
        loop {
            sleep(MIN_IDLE_TIME / 2).await;
            if let Some(cluster) = self.cluster_of(tenant).filter(|it| is_followed(it) && is_awake(it)) {
                self.report(tenant, &cluster).await;
            }
        }
    }

    /// Returns whether a request is for a Pod that mounts a claim.
    async fn needs_claim(&self, tenant: &Tenant, needs: NeededPods<'_>) -> bool {
        let NeededPods::One(namespace, name) = needs else { return false };
        let pod = self.sources.get(tenant, &Source::new(Kind::Pod, namespace, name)).await;
        pod.ok().flatten().is_some_and(|pod| Pod(&pod).mounts_claim())
    }

    async fn has_started(&self, tenant: &Tenant, needs: NeededPods<'_>) -> bool {
        match needs {
            NeededPods::Webhooks => !matches!(webhook_pods::find_unready(&self.sources, tenant).await, Ok(Some(_))),
            NeededPods::One(namespace, name) => {
                let pod = self.sources.get(tenant, &Source::new(Kind::Pod, namespace, name)).await;
                pod.ok().flatten().is_none_or(|pod| pod.text("status.phase") != "Pending")
            }
            _ => false,
        }
    }

    /// Writes the current time, if [`Record::is_report_due`].
    pub(crate) async fn report(&self, tenant: &Tenant, cluster: &Cluster) {
        let (Some(server), Some(platform)) = (self.server(), self.directory.platform()) else { return };
        let Some(controllers) = self.directory.controllers() else { return };
        let Some(policy) = self.sleep_policy(cluster) else { return };
        // The leader reports damaged state, and a write here would hide it.
        let Ok(record) = Record::of(cluster) else { return };
        let now = server.clock().now();
        if !record.is_report_due(&policy, now) || !self.reports.try_start(tenant) {
            return;
        }
        let patch =
            Patch::Merge(json!({"metadata": {"uid": cluster.uid(), "annotations": {ACTIVE_AT: now.to_string()}}}));
        let api = kube::Api::<Cluster>::namespaced(platform, &cluster.namespace().unwrap_or_default());
        match timeout(REPORT_TIMEOUT, api.patch(&cluster.name_any(), &PatchParams::default(), &patch)).await {
            Ok(Ok(updated)) => controllers.observe_cluster(updated),
            failure => debug!(cluster = cluster.name_any(), ?failure, "failed to record activity"),
        }
    }
}
