//! Stops the Pods of a sleeping cluster, and starts stopped Pods again.
//!
//! A Pod is marked as stopped before its copy is deleted, and loses the mark only after the copy is gone. So no crash
//! lets a stopped Pod pass for a lost one. The Pod keeps its identity, and needs no webhook to start again.

use std::time::Duration;

use allotment_controllers::framework::{Next, ReconcileError};
use allotment_core::sleep::{Phase, Record};
use allotment_workloads::{Fields as _, Kind, Object, is_finished};

use super::{Result, Scope, Work};
use crate::names::Source;
use crate::replica::webhook_pods;
use crate::translate::reset::{SLEEPING, is_stopped, stop_pod, stop_reason};
use crate::translate::{dns, status};

const QUOTA_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The time for which changes of Pods are collected before the provider reconciles all of them.
const REPORT_DELAY: Duration = Duration::from_millis(50);

impl Scope<'_> {
    fn sleep(&self) -> Option<Record> {
        Some(Record::of(&*self.syncer.leader.controllers()?.cluster(&self.cluster.key)?))
    }

    /// Enqueues all Pods if the sleep has changed, beginning with the namespaces of CoreDNS and of webhooks.
    pub(super) async fn follow_sleep(&self) -> Result<()> {
        let Some(current) = self.sleep().map(|record| (record.phase, record.active_at)) else { return Ok(()) };
        if self.state.memory().sleep != current && matches!(current.0, Phase::Stopping | Phase::Waking) {
            let (sources, mut pods) = (&self.syncer.leader.replica.sources, self.keys(Kind::Pod).await?);
            let webhooks = webhook_pods::find_services(sources, &self.cluster.tenant).await;
            let webhooks = webhooks.map_err(ReconcileError::other)?;
            pods.sort_by_key(|pod| {
                (!dns::is_pod(&pod.namespace, &pod.name), webhooks.keys().all(|it| it.namespace != pod.namespace))
            });
            pods.into_iter().for_each(|pod| self.enqueue(&Work::Object(pod)));
        }
        self.state.memory().sleep = current;
        Ok(())
    }

    /// Lets the provider check whether the cluster has fallen asleep or woken up.
    pub(super) fn report_sleep(&self) {
        if self.sleep().is_some_and(|record| matches!(record.phase, Phase::Stopping | Phase::Waking)) {
            self.syncer.leader.controllers().inspect(|it| it.reconcile_cluster(&self.cluster.key, REPORT_DELAY));
        }
    }

    /// Marks a Pod as stopped if the cluster sleeps. Returns whether it has. The write causes the next reconcile.
    pub(super) async fn stop_if_asleep(&self, source: &Source, pod: &Object, copy: Option<&Object>) -> Result<bool> {
        // The result of a Pod that has just finished must arrive first.
        let has_result = copy.is_some_and(is_finished) && !is_finished(pod) && !is_stopped(pod);
        let is_done = stop_reason(pod).map_or(is_stopped(pod), |reason| reason == SLEEPING);
        if is_done || has_result || pod.is_terminating() || !self.sleep().is_some_and(|record| record.is_asleep()) {
            return Ok(false);
        }
        let (uid, has_copy, now) = (pod.uid(), copy.is_some() && !is_stopped(pod), self.now());
        let stop = |stored: &mut allotment_machinery::json::Value| {
            if stored.text("metadata.uid") == uid {
                stop_pod(stored, SLEEPING, has_copy, now);
            }
            true
        };
        let written = self.syncer.leader.replica.sources.rewrite(&self.cluster.tenant, source, &stop).await;
        written.map(|()| true).map_err(ReconcileError::other)
    }

    /// Removes the mark from a stopped Pod that has no copy, once the cluster is awake and its quotas have room.
    pub(super) async fn resume(&self, source: &Source, pod: &Object) -> Result<Next> {
        if self.sleep().is_none_or(|record| record.is_asleep()) {
            return self.delete_tokens(source).await.map(|()| Next::Change);
        }
        let (replica, tenant, mut resumed) = (&self.syncer.leader.replica, &self.cluster.tenant, pod.to_value());
        resumed.take("status.reason");
        resumed.take("status.message");
        let _lock = replica.lock_quotas(tenant).await.map_err(|error| ReconcileError::other(error.message))?;
        let exceeded = replica.exceeded_quota(tenant, Kind::Pod, pod.namespace(), [&resumed, pod]).await;
        if let Some(message) = exceeded.map_err(ReconcileError::other)? {
            self.tenant.set_status(Kind::Pod, pod, status::of_waiting(pod, &message, self.now())).await?;
            return Ok(Next::After(QUOTA_RETRY_INTERVAL));
        }
        self.tenant.update(Kind::Pod, "status", resumed).await?;
        Ok(Next::Change)
    }
}
