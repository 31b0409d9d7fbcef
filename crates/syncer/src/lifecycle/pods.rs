//! Observes the Pods and Jobs on which the sleep and the wake of a cluster depend.

use std::collections::BTreeSet;

use allotment_api::reasons::HostCondition;
use allotment_fields::Fields as _;
use allotment_lifecycle::{Record, StoppedPods};
use allotment_workloads::{Kind, Object, is_finished};
use jiff::{SignedDuration, Timestamp};

use super::{Lifecycle, Result, failed};
use crate::connections::has_passed;
use crate::replica::parse;
use crate::settings::Settings;
use crate::translate::services;
use crate::translate::stop::{Mark, is_stopped, runs_to_completion};
use crate::views::Pod;

/// The time for which work that cannot start keeps an idle cluster awake.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(30);

impl Lifecycle<'_> {
    /// Returns whether the host has none of these Pods, and will get none.
    pub(super) async fn has_stopped(&self, pods: StoppedPods, keeps_room: bool) -> Result<bool> {
        let is_active = |pod: &Object| {
            if !pods.includes(Pod(pod).mounts_claim()) || pod.is_terminating() {
                return false;
            }
            let must_give_up_room = Mark::of(pod) == Some(Mark::Held) && !keeps_room;
            !is_stopped(pod) || must_give_up_room
        };

        // The syncer can create a copy while the Pods are read, so the host is checked again afterwards.
        Ok(self.has_left_host(pods) && !self.has_pod(is_active).await? && self.has_left_host(pods))
    }

    pub(super) fn has_left_host(&self, pods: StoppedPods) -> bool {
        self.hosts.syncer(&self.cluster.host).is_some_and(|syncer| syncer.has_stopped(&self.cluster.namespace, pods))
    }

    /// Returns whether a Pod is still stopped. With `awaits_readiness`, one that can become ready counts too.
    pub(super) async fn has_starting_pods(&self, awaits_readiness: bool) -> Result<bool> {
        let is_awaited = |pod: &Object| {
            if matches!(Mark::of(pod), Some(Mark::Stopping | Mark::Sleeping | Mark::Moving | Mark::Held)) {
                return true;
            }
            let may_start = !is_finished(pod) && !pod.is_terminating() && scheduling_message(pod).is_none();
            awaits_readiness && may_start && !pod.is("Ready")
        };
        self.has_pod(is_awaited).await
    }

    pub(super) async fn find_pod_without_room(&self) -> Result<Option<String>> {
        let describe = |pod: &Object| {
            if Mark::of(pod) != Some(Mark::Sleeping) {
                return None;
            }
            Some(format!("{} cannot start: {}", title(Kind::Pod, pod), scheduling_message(pod)?))
        };
        self.find(Kind::Pod, describe).await
    }

    pub(super) async fn find_active_cron_job(&self) -> Result<Option<String>> {
        let describe = |cron_job: &Object| (!cron_job.flag("spec.suspend")).then(|| title(Kind::CronJob, cron_job));
        self.find(Kind::CronJob, describe).await
    }

    /// Names a Job or a Pod that runs, or that still has time to start.
    pub(super) async fn find_unfinished_work(&self) -> Result<Option<String>> {
        let now = self.hosts.leader.env.now();
        let active_at = Record::of(&self.object).map_err(failed)?.active_at();
        let mut first_pod = None;
        let mut busy_owners = BTreeSet::new();
        for entry in self.sources().entries(&self.cluster.tenant, Kind::Pod, None).await.map_err(failed)? {
            tokio::task::yield_now().await;
            let Some(pod) = parse(&entry.body()).filter(|pod| runs_to_completion(pod)) else { continue };
            if !shows_progress(&pod, now) && !awaits_first_wake(&pod, active_at) {
                continue;
            }

            busy_owners.extend(pod.controller().map(|owner| owner.uid.to_owned()));
            if !is_finished(&pod) {
                first_pod.get_or_insert_with(|| title(Kind::Pod, &pod));
            }
        }

        let describe = |job: &Object| {
            let is_active = !job.flag("spec.suspend") && !job.is("Complete") && !job.is("Failed");
            let is_new = is_recent(job.time("status.startTime").or(job.time("metadata.creationTimestamp")), now);
            (is_active && (is_new || busy_owners.contains(job.uid()))).then(|| title(Kind::Job, job))
        };
        Ok(self.find(Kind::Job, describe).await?.or(first_pod))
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

    async fn has_pod(&self, matches: impl Fn(&Object) -> bool + Sync) -> Result<bool> {
        Ok(self.find(Kind::Pod, |pod| matches(pod).then(String::new)).await?.is_some())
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

/// Returns whether a Pod that runs to completion has not been waiting for too long. A finished one counts for a while,
/// because its Job may be about to create the next.
fn shows_progress(pod: &Object, now: Timestamp) -> bool {
    if !is_finished(pod) {
        let has_running_container =
            pod.list("status.initContainerStatuses").iter().any(|container| container.has("state.running"));
        let has_started = pod.text("status.phase") == "Running" || has_running_container;
        return has_started || is_recent(pod.time("metadata.creationTimestamp"), now);
    }

    let ends = pod.list("status.containerStatuses").iter().filter_map(|it| it.time("state.terminated.finishedAt"));
    is_recent(ends.max(), now)
}

/// Returns whether a Pod has had no chance to start, because it was created during a sleep that a hold has prolonged.
fn awaits_first_wake(pod: &Object, active_at: Option<Timestamp>) -> bool {
    Mark::of(pod) == Some(Mark::Sleeping) && pod.time("metadata.creationTimestamp") > active_at
}

fn is_recent(time: Option<Timestamp>, now: Timestamp) -> bool {
    time.is_some_and(|time| now.duration_since(time) < START_TIMEOUT)
}

/// Says why the scheduler or a quota has no room for a Pod.
pub(super) fn scheduling_message(pod: &Object) -> Option<&str> {
    let condition = pod.condition("PodScheduled").filter(|it| it.text("reason") == "Unschedulable")?;
    Some(condition.text("message"))
}

fn title(kind: Kind, object: &Object) -> String {
    format!("{} {}/{}", kind.name(), object.namespace(), object.name())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn work_that_cannot_start_counts_for_a_limited_time() {
        let created = "2026-01-01T00:00:00Z";
        let start: Timestamp = created.parse().unwrap();
        let finished =
            format!("phase: Failed, containerStatuses: [{{state: {{terminated: {{finishedAt: '{created}'}}}}}}]");

        for (status, counts_late) in [
            ("phase: Pending", false),
            ("phase: Pending, initContainerStatuses: [{state: {running: {}}}]", true),
            ("phase: Running", true),
            (finished.as_str(), false),
        ] {
            let pod = object(Kind::Pod, &format!("metadata: {{creationTimestamp: '{created}'}}, status: {{{status}}}"));
            assert!(shows_progress(&pod, start + START_TIMEOUT / 2), "{status}");
            assert_eq!(shows_progress(&pod, start + START_TIMEOUT), counts_late, "{status}");
        }
    }
}
