//! Stops the Pods of a sleeping cluster, and starts stopped Pods again.
//!
//! A Pod gets a mark before its copy is deleted, and loses the mark only after the copy is gone. So no crash lets a
//! stopped Pod pass for a lost one. The Pod keeps its identity, and needs no webhook to start again.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_lifecycle::{Phase, Record};
use allotment_workloads::{Kind, Object, is_finished};

use super::{Result, Scope, Work};
use crate::names::{SOURCE_UID, Source};
use crate::replica::webhook_pods;
use crate::translate::stop::{Mark, is_stopped, runs_to_completion, stop_pod};
use crate::translate::{dns, readiness};
use crate::views::Pod;

/// The time for which changes of Pods are collected before the provider reconciles all of them.
const REPORT_DELAY: Duration = Duration::from_millis(50);
/// The interval at which a Job's Pod checks the servers of a waking cluster.
const SERVERS_INTERVAL: Duration = Duration::from_millis(250);
/// The time in which the Pods of a sleep or a wake usually change the usage, so that one write reports both changes.
const USAGE_SETTLING_TIME: Duration = Duration::from_secs(2);

impl Scope<'_> {
    /// Returns `None` if the record is unknown or damaged. The syncer then begins no stop, and resumes no Pod.
    pub(super) fn sleep(&self) -> Option<Record> {
        let cluster = self.cached_cluster()?;
        Record::of(&cluster).ok()
    }

    /// Enqueues all Pods if the sleep has changed, beginning with the namespaces of CoreDNS and of webhooks.
    pub(super) async fn follow_sleep(&self) -> Result<()> {
        let Some(record) = self.sleep() else { return Ok(()) };
        let orders = record.pod_orders();
        let concerns_all_pods = orders.concern_all_pods(&self.state.memory().pod_orders);
        if concerns_all_pods {
            let sources = &self.syncer.leader.replica.sources;
            let mut pods = self.keys(Kind::Pod).await?;
            let webhooks = webhook_pods::find_services(sources, &self.cluster.tenant).await;
            let webhooks = webhooks.map_err(ReconcileError::other)?;
            pods.sort_by_key(|pod| {
                (!dns::is_pod(&pod.namespace, &pod.name), webhooks.keys().all(|it| it.namespace != pod.namespace))
            });
            pods.into_iter().for_each(|pod| self.enqueue(&Work::Object(pod)));

            // A wake reports the counts that have lagged during the sleep, even if no Pod changes the usage.
            self.syncer.queue.add_after(Work::Usage.key(&self.cluster.namespace), USAGE_SETTLING_TIME);
        }
        self.state.memory().pod_orders = orders;
        Ok(())
    }

    /// Lets the provider check whether the cluster has fallen asleep or woken up, or must wake for a Job.
    pub(super) fn report_sleep(&self) {
        let Some(record) = self.sleep() else { return };
        if matches!(record.phase(), Phase::Stopping | Phase::Waking) || record.listening_since().is_some() {
            self.reconcile_cluster_soon();
        }
    }

    pub(super) fn reconcile_cluster_soon(&self) {
        self.syncer.leader.controllers().inspect(|it| it.reconcile_cluster(&self.cluster.key, REPORT_DELAY));
    }

    /// Takes the next step if a Pod must stop for a sleep. Returns whether it has. Each step causes the next reconcile.
    pub(super) async fn stop_if_asleep(&self, source: &Source, pod: &Object, copy: Option<&Object>) -> Result<bool> {
        if !self.must_stop(pod) {
            return Ok(false);
        }
        if let Some(copy) = copy
            && self.is_last_protection(pod, copy).await?
        {
            return Ok(false);
        }

        let mut copy = copy.cloned();
        // The cache can lack a copy that has just been created.
        if copy.is_none() && runs_to_completion(pod) && !is_stopped(pod) {
            copy = self.host.fetch(Kind::Pod, &source.copy_name()).await?;
        }
        let copy = copy.filter(|copy| copy.annotation(SOURCE_UID) == Some(pod.uid()));
        if let Some(copy) = &copy
            && Mark::of(pod) == Some(Mark::Stopping)
            && !is_finished(copy)
        {
            if self.end_copy_with_cluster(copy).await? {
                return Ok(true);
            }
            if let Some(limit) = self.syncer.end_copy(copy).await? {
                let work = Work::Object(source.clone()).key(&self.cluster.namespace);
                self.syncer.queue.add_after(work, self.syncer.leader.env.until(limit));
            }
            return Ok(true);
        }
        // A Pod that has not been on the host must still pass the quotas.
        let has_room = copy.is_some() || pod.has("status.startTime") || Mark::of(pod).is_some();
        let goal = if has_room && self.keeps_room() { Mark::Held } else { Mark::Sleeping };
        self.rewrite(Kind::Pod, pod, |pod| stop_pod(pod, goal, copy.as_ref(), self.now())).await?;
        Ok(true)
    }

    fn keeps_room(&self) -> bool {
        self.sleep().is_some_and(|record| record.keeps_room())
    }

    fn must_stop(&self, pod: &Object) -> bool {
        let is_asleep = || self.sleep().is_some_and(|record| record.stopped_pods().includes(Pod(pod).mounts_claim()));
        match Mark::of(pod) {
            _ if pod.is_terminating() => false,
            // The copy may be ending already, so a wake cannot undo the stop.
            Some(Mark::Stopping) => true,
            Some(Mark::Sleeping) => false,
            Some(Mark::AwaitingQuota | Mark::Held) => is_asleep() && !self.keeps_room(),
            Some(Mark::Moving | Mark::Restarting) => is_asleep(),
            None => !is_stopped(pod) && is_asleep(),
        }
    }

    /// Lets a stopped Pod without a copy start again, once the cluster is awake and its quotas have room.
    pub(super) async fn resume(&self, source: &Source, pod: &Object) -> Result<Next> {
        self.delete_tokens(source).await?;
        if self.sleep().is_none_or(|record| record.stopped_pods().includes(Pod(pod).mounts_claim())) {
            return Ok(Next::Change);
        }
        if !matches!(Mark::of(pod), Some(Mark::Moving | Mark::Held)) {
            return self.request_room(Kind::Pod, pod).await;
        }
        self.rewrite(Kind::Pod, pod, |pod| Mark::Restarting.set(pod)).await?;
        Ok(Next::Change)
    }

    /// Delays a Pod that runs to completion until a waking cluster has its servers back, as a migration needs its database.
    pub(super) async fn wake_delay(&self, pod: &Object) -> Result<Option<Duration>> {
        let now = self.now();
        if !runs_to_completion(pod) || !self.sleep().is_some_and(|record| record.holds_back_jobs(now)) {
            return Ok(None);
        }

        let is_returning =
            |other: &Object| (!other.is_terminating() && readiness::is_returning(other, now)).then(String::new);
        let sources = &self.syncer.leader.replica.sources;
        let returning = sources.find_map(&self.cluster.tenant, Kind::Pod, is_returning).await;
        Ok(returning.map_err(ReconcileError::other)?.map(|_| SERVERS_INTERVAL))
    }

    /// Restarts a Pod in place if it has started before a restore, because the original platform may have stopped it
    /// for a sleep or a move since. Returns whether it has.
    pub(super) async fn restart_if_restored(&self, pod: &Object) -> Result<bool> {
        if pod.is_terminating() || !self.syncer.predates_takeover(pod.time("status.startTime")).await? {
            return Ok(false);
        }
        self.rewrite(Kind::Pod, pod, |pod| stop_pod(pod, Mark::Restarting, None, self.now())).await?;
        Ok(true)
    }
}
