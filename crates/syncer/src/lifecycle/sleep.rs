//! Records the phases of a sleep on the Cluster. The syncer follows that record, and stops or starts the Pods.

use std::time::Duration;

use allotment_api::hosts::URLS;
use allotment_api::names::{ACTIVE_AT, SLEEP};
use allotment_api::reasons::HostCondition;
use allotment_core::sleep::{Phase, Policy, Record, Verdict, decide};
use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object, is_finished};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use serde_json::json;

use super::{Lifecycle, RECHECK_INTERVAL, Result, failed};
use crate::connections::has_passed;
use crate::settings::Settings;
use crate::translate::services;
use crate::translate::stop::{Mark, describe_running_work, is_stopped};
use crate::views::Pod;

/// The time after which a cluster is awake, even if some of its Pods do not become ready.
const READINESS_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// The time for which a wake waits until the controllers have replaced outdated Pods.
const ROLLOUT_TIMEOUT: SignedDuration = SignedDuration::from_secs(5);
const ROLLOUT_INTERVAL: Duration = Duration::from_millis(100);

impl Lifecycle<'_> {
    pub(super) async fn reconcile_sleep(&mut self, record: Record, recorded: Option<Timestamp>) -> Result<()> {
        let Some(policy) = self.controllers.try_with_index(|it| it.sleep_policy(&self.object)) else {
            return Ok(());
        };
        let needs_activity = policy.idle_time.is_some() || policy.starts_asleep;
        if !needs_activity && !policy.is_requested && recorded.is_none() && record == Record::default() {
            return Ok(());
        }
        let now = self.hosts.leader.env.now();
        let mut active = self.last_activity(&policy, &record, recorded);
        let mut next = self.next_record(&policy, &record, active).await?;
        if record.awaits_visit() && !next.is_asleep() && self.is_rolling_out().await? {
            // The activity ends the sleep at a later reconcile, and dates the wait until then.
            let start = active.filter(|time| Some(*time) != record.active_at).unwrap_or(now);
            if now.duration_since(start) < ROLLOUT_TIMEOUT {
                self.requeue(ROLLOUT_INTERVAL);
                return self.patch(json!({"metadata": {"annotations": {ACTIVE_AT: start.to_string()}}})).await;
            }
        }
        if !next.is_asleep() && !next.is_checking_for_visits() {
            let has_changed = next.phase != record.phase || next.is_listening() != record.is_listening();
            let has_failed = next.failure.is_some() && record.failure.is_none();
            if !needs_activity {
                active = None;
            } else if active.is_none() || has_changed || has_failed {
                // The idle time starts again with each phase, and leaves the owner time to read about a failure.
                active = Some(now);
            }
        }
        // The Pods of a hold have yet to give up their room.
        let was_asleep = record.phase == Phase::Asleep && !record.resumes_after_hold();
        if next.is_asleep() && record.is_asleep() && (was_asleep || self.has_stopped(&next).await?) {
            next.phase = Phase::Asleep;
        }
        if next.phase == Phase::Stopping {
            next.obstacle = self.find_stop_obstacle().await?;
        }
        // The syncer reports each change of a Pod. This covers its restart.
        if matches!(next.phase, Phase::Stopping | Phase::Waking) {
            self.requeue(if next.phase == record.phase { RECHECK_INTERVAL } else { Duration::ZERO });
        }
        let annotations = json!({SLEEP: next.encode(), ACTIVE_AT: active.map(|time| time.to_string())});
        self.patch(json!({"metadata": {"annotations": annotations}})).await
    }

    /// Returns the last activity. A visit may have got an error before the cluster's syncer started, so that counts too.
    fn last_activity(&self, policy: &Policy, record: &Record, recorded: Option<Timestamp>) -> Option<Timestamp> {
        if !policy.on_visit || record.phase != Phase::Awake {
            return recorded;
        }
        match self.synced_since() {
            Some(start) => recorded.map(|time| time.max(start)),
            None if record.is_listening() => Some(self.hosts.leader.env.now()),
            None => recorded,
        }
    }

    async fn next_record(&self, policy: &Policy, record: &Record, active: Option<Timestamp>) -> Result<Record> {
        let env = &self.hosts.leader.env;
        match decide(policy, record, active, env.now()) {
            Verdict::Asleep(next) => {
                // A deleted cluster stops all the Pods that it can.
                let may_stay_awake = policy.has_request && !record.is_asleep();
                if may_stay_awake && let Some(loss) = self.find_loss().await? {
                    self.requeue(RECHECK_INTERVAL);
                    return self.awake(policy, record, Some(loss)).await;
                }

                // Admission has refused this, unless the Job has started since.
                let has_running_pods = !record.is_asleep() || record.spares_pods_without_claims();
                let must_spare_jobs = policy.is_requested && !policy.interrupts_jobs && has_running_pods;
                if must_spare_jobs && let Some(work) = self.find(Kind::Pod, describe_running_work).await? {
                    self.requeue(RECHECK_INTERVAL);
                    let obstacle = format!("{work} has not finished; to let it fail, pass --interrupt-jobs");
                    return self.awake(policy, record, Some(obstacle)).await;
                }
                Ok(next)
            }
            Verdict::Idle(mut next) => {
                if let Some(obstacle) = self.find_obstacle(policy, record, &next).await? {
                    self.requeue(policy.report_interval());
                    return self.awake(policy, record, Some(obstacle)).await;
                }
                next.end_of_check(policy).inspect(|end| self.requeue(env.until(*end)));
                // A fault of the host must not start the Pods of all its sleeping clusters at once.
                if next.awaits_visit() {
                    next.obstacle = self.find_host_obstacle().or_else(|| self.find_unheard_route(&next));
                }
                Ok(next)
            }
            Verdict::Awake(due) => {
                due.inspect(|due| self.requeue(env.until(*due)));
                // These obstacles last, so the condition names them without waiting for an idle time.
                let kept_by = match policy.on_visit && policy.idle_time.is_some() {
                    true => self.find_route_obstacle().await?.or(self.find_host_obstacle()),
                    false => None,
                };
                self.awake(policy, record, kept_by).await
            }
        }
    }

    /// Returns the record of a cluster that must be awake.
    async fn awake(&self, policy: &Policy, record: &Record, kept_by: Option<String>) -> Result<Record> {
        let mut next = Record::default();
        let now = self.hosts.leader.env.now();
        let keeps_listening = policy.on_visit && record.is_listening();
        if record.is_asleep() {
            next.phase = Phase::Waking;
            next.active_at = Some(now);
            if keeps_listening {
                next.listening_since = record.listening_since;
            }
            return Ok(next);
        }
        if record.phase == Phase::Waking
            && keeps_listening
            && let Some(waiting) = self.wait_for_backends(record).await?
        {
            return Ok(waiting);
        }
        if record.phase == Phase::Waking {
            let may_wait = record.active_at.is_some_and(|start| now.duration_since(start) < READINESS_TIMEOUT);
            let is_awaited = |pod: &Object| {
                let is_blocked = pod.condition("PodScheduled").is_some_and(|it| it.text("reason") == "Unschedulable");
                let may_start = !is_finished(pod) && !pod.is_terminating() && !is_blocked;
                matches!(Mark::of(pod), Some(Mark::Stopping | Mark::Sleeping | Mark::Moving | Mark::Held))
                    || (may_wait && may_start && !pod.is("Ready"))
            };
            if self.find(Kind::Pod, |pod| is_awaited(pod).then(String::new)).await?.is_some() {
                let blocked = |pod: &Object| {
                    if Mark::of(pod) != Some(Mark::Sleeping) {
                        return None;
                    }
                    let condition = pod.condition("PodScheduled").filter(|it| it.text("reason") == "Unschedulable")?;
                    let message = condition.text("message");
                    Some(format!("Pod {}/{} cannot start: {message}", pod.namespace(), pod.name()))
                };
                next.phase = Phase::Waking;
                next.active_at = record.active_at;
                next.obstacle = self.outage().or(self.find(Kind::Pod, blocked).await?);
                return Ok(next);
            }
        }
        next.obstacle = kept_by;
        Ok(next)
    }

    /// Says why Pods that should stop still run.
    pub(super) async fn find_stop_obstacle(&self) -> Result<Option<String>> {
        Ok(self.outage().or(self.find_loss().await?))
    }

    /// Describes the data that a stop of the cluster's Pods would erase.
    pub(super) async fn find_loss(&self) -> Result<Option<String>> {
        let Some(syncer) = self.hosts.syncer(&self.cluster.host) else { return Ok(None) };
        syncer.find_loss(self.cluster).await.map_err(failed)
    }

    pub(super) fn outage(&self) -> Option<String> {
        let host = &self.cluster.host;
        let is_down = self.hosts.config(host).is_none_or(|config| !has_passed(&config, HostCondition::Connected));
        let fix = self.hosts.audience(host).can("check `allot get hosts`");
        is_down.then(|| format!("host {host} is unavailable; {fix}"))
    }

    /// Returns whether the host has none of the Pods that `record` stops, and will get none.
    pub(super) async fn has_stopped(&self, record: &Record) -> Result<bool> {
        let is_active = |pod: &Object| {
            if !record.stops_pod(Pod(pod).mounts_claim()) {
                return None;
            }
            let must_give_up_room = Mark::of(pod) == Some(Mark::Held) && !record.resumes_after_hold();
            ((!is_stopped(pod) || must_give_up_room) && !pod.is_terminating()).then(String::new)
        };
        let is_empty =
            || self.hosts.syncer(&self.cluster.host).is_some_and(|it| it.has_stopped(&self.cluster.namespace, record));
        Ok(is_empty() && self.find(Kind::Pod, is_active).await?.is_none() && is_empty())
    }

    /// Says why the listener would miss a visit, if the cluster went on to the record `next`.
    async fn find_visit_obstacle(&self, record: &Record, next: &Record) -> Result<Option<String>> {
        if let Some(obstacle) = self.find_route_obstacle().await? {
            return Ok(Some(obstacle));
        }
        if record.is_asleep() {
            return Ok(None);
        }
        if let Some(obstacle) = self.find_unheard_route(next) {
            return Ok(Some(obstacle));
        }
        if next.is_checking_for_visits() || record.is_checking_for_visits() {
            let is_synced = self.synced_since().is_some();
            let is_starting = || (!is_synced).then(|| "the platform is still connecting to its host".to_owned());
            return Ok(self.outage().or_else(is_starting).or(self.find_host_obstacle()));
        }
        Ok(self.find_host_obstacle())
    }

    /// Describes an object that keeps an idle cluster awake.
    async fn find_obstacle(&self, policy: &Policy, record: &Record, next: &Record) -> Result<Option<String>> {
        const OPT_IN: &str = "to sleep anyway, set spec.sleep.afterIdle";
        if let Some(loss) = self.find_loss().await? {
            return Ok(Some(loss));
        }

        if policy.on_visit {
            if let Some(obstacle) = self.find_visit_obstacle(record, next).await? {
                return Ok(Some(obstacle));
            }
        } else if policy.is_default {
            if self.object.annotations().contains_key(URLS) {
                return Ok(Some(format!("it has published routes; {OPT_IN}")));
            }
            if let Some(service) = self.find_published_service().await? {
                return Ok(Some(format!("{service} is published; {OPT_IN}")));
            }
        }
        for kind in [Kind::CronJob, Kind::Job, Kind::Pod] {
            let describe = |object: &Object| {
                let name = || format!("{} {}/{}", kind.name(), object.namespace(), object.name());
                match kind {
                    _ if object.flag("spec.suspend") => None,
                    Kind::CronJob => policy.is_default.then(|| format!("{} is active; {OPT_IN}", name())),
                    Kind::Job if object.is("Complete") || object.is("Failed") => None,
                    Kind::Pod if is_finished(object) || object.text("spec.restartPolicy") == "Always" => None,
                    _ => Some(format!("{} has not finished", name())),
                }
            };
            if let Some(obstacle) = self.find(kind, describe).await? {
                return Ok(Some(obstacle));
            }
        }
        Ok(None)
    }

    /// Names a Service with a node port or a load balancer, whose traffic the platform cannot see.
    pub(super) async fn find_published_service(&self) -> Result<Option<String>> {
        let Some(config) = self.hosts.config(&self.cluster.host) else { return Ok(None) };
        let settings = Settings::new(&config.spec);
        let describe = |service: &Object| {
            services::is_active(&settings, service)
                .then(|| format!("Service {}/{}", service.namespace(), service.name()))
        };
        self.find(Kind::Service, describe).await
    }

    pub(super) async fn find(
        &self,
        kind: Kind,
        find: impl Fn(&Object) -> Option<String> + Sync,
    ) -> Result<Option<String>> {
        let find: &(dyn Fn(&Object) -> Option<String> + Sync) = &find;
        self.sources().find_map(&self.cluster.tenant, kind, find).await.map_err(failed)
    }
}
