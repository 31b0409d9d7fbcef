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
use crate::translate::stop::{Mark, is_stopped};

/// The time after which a cluster is awake, even if some of its Pods do not become ready.
const READINESS_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

impl Lifecycle<'_> {
    pub(super) async fn reconcile_sleep(&mut self, record: Record, mut active: Option<Timestamp>) -> Result<()> {
        let Some(policy) = self.controllers.try_with_snapshot(|it| it.sleep_policy(&self.object)) else {
            return Ok(());
        };
        let env = &self.hosts.leader.env;
        if policy.idle_time.is_none() && !policy.is_requested && active.is_none() && record == Record::default() {
            return Ok(());
        }
        let now = env.now();
        let mut next = match decide(&policy, &record, active, now) {
            Verdict::Asleep(next) => next,
            Verdict::Idle(next) => match self.find_obstacle(&policy).await? {
                None => next,
                obstacle => {
                    self.requeue(policy.report_interval());
                    self.awake(&record, obstacle).await?
                }
            },
            Verdict::Awake(due) => {
                due.inspect(|due| self.requeue(env.until(*due)));
                let next = self.awake(&record, None).await?;
                if policy.idle_time.is_none() {
                    active = None;
                } else if active.is_none() || next.phase != record.phase {
                    // The idle time starts again with each phase.
                    active = Some(now);
                }
                next
            }
            _ => return Ok(()),
        };
        // The Pods of a hold have yet to give up their room.
        let was_asleep = record.phase == Phase::Asleep && !record.resumes_after_hold();
        if next.is_asleep() && record.is_asleep() && (was_asleep || self.has_stopped(&next).await?) {
            next.phase = Phase::Asleep;
        }
        if next.phase == Phase::Stopping {
            next.obstacle = self.outage();
        }
        // The syncer reports each change of a Pod. This covers its restart.
        if matches!(next.phase, Phase::Stopping | Phase::Waking) {
            self.requeue(if next.phase == record.phase { RECHECK_INTERVAL } else { Duration::ZERO });
        }
        let annotations = json!({SLEEP: next.encode(), ACTIVE_AT: active.map(|time| time.to_string())});
        self.patch(json!({"metadata": {"annotations": annotations}})).await
    }

    /// Returns the record of a cluster that must be awake.
    async fn awake(&self, record: &Record, kept_by: Option<String>) -> Result<Record> {
        let mut next = Record::default();
        let now = self.hosts.leader.env.now();
        if record.is_asleep() {
            next.phase = Phase::Waking;
            next.active_at = Some(now);
            return Ok(next);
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

    pub(super) fn outage(&self) -> Option<String> {
        let host = &self.cluster.host;
        let is_down = self.hosts.config(host).is_none_or(|config| !has_passed(&config, HostCondition::Connected));
        let fix = self.hosts.audience(host).can("check `allot get hosts`");
        is_down.then(|| format!("host {host} is unavailable; {fix}"))
    }

    /// Returns whether the host has no Pod of the cluster, and will get none.
    pub(super) async fn has_stopped(&self, record: &Record) -> Result<bool> {
        let is_active = |pod: &Object| {
            let must_give_up_room = Mark::of(pod) == Some(Mark::Held) && !record.resumes_after_hold();
            ((!is_stopped(pod) || must_give_up_room) && !pod.is_terminating()).then(String::new)
        };
        let is_empty =
            || self.hosts.syncer(&self.cluster.host).is_some_and(|it| it.has_no_pods(&self.cluster.namespace));
        Ok(is_empty() && self.find(Kind::Pod, is_active).await?.is_none() && is_empty())
    }

    /// Describes an object that keeps an idle cluster awake.
    async fn find_obstacle(&self, policy: &Policy) -> Result<Option<String>> {
        const OPT_IN: &str = "to sleep anyway, set spec.sleep.afterIdle";
        if policy.is_default && self.object.annotations().contains_key(URLS) {
            return Ok(Some(format!("it has published routes; {OPT_IN}")));
        }
        if policy.is_default
            && let Some(service) = self.find_published_service().await?
        {
            return Ok(Some(format!("{service} is published; {OPT_IN}")));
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
    async fn find_published_service(&self) -> Result<Option<String>> {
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
