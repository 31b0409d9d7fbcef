//! Waits for a Pod of the probe, and says why it does not run.

use std::time::Duration;

use allotment_api::reasons::HostReason;
use allotment_core::nodes::{ImageFault, PodWarning};
use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object, is_finished};
use tokio::time::Instant;

use super::Outcome;
use super::findings::failed;
use crate::connections::Problem;
use crate::host_namespace::{HostNamespace, read_warning};
use crate::sync::Leader;
use crate::translate::scheduling::scheduling_failure;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const UNSCHEDULABLE_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The interval at which the Events of a Pod that does not run are read.
const EVENTS_INTERVAL: Duration = Duration::from_secs(2);
/// The time for each Pod, which may have to wait for its image. The wait for a node has no limit.
const POD_TIMEOUT: Duration = Duration::from_secs(180);

pub(super) struct Waiter<'a> {
    pub(super) host: HostNamespace<'a>,
    pub(super) leader: &'a Leader,
    /// Whether a Pod gets the whole timeout even if it keeps failing.
    pub(super) is_patient: bool,
}

impl Waiter<'_> {
    /// Returns the Pod once it `is_done` or has finished.
    pub(super) async fn wait(
        &self,
        name: &str,
        is_done: fn(&Object) -> bool,
        publish: &impl Fn(Option<Outcome>),
    ) -> Result<Object, Problem> {
        let mut deadline = Instant::now() + POD_TIMEOUT;
        let mut next_events = Instant::now() + EVENTS_INTERVAL;
        loop {
            let pod = fetch(self.host, name).await?;
            if let Some(cause) = scheduling_failure(&pod) {
                let cause = cause.trim_end_matches('.');
                let message = format!("no node takes the probe Pod ({cause}); add a node, or delete Pods");
                publish(Some(Err(Problem::new(HostReason::Unschedulable, message))));
                tokio::time::sleep(UNSCHEDULABLE_POLL_INTERVAL).await;
                deadline = Instant::now() + POD_TIMEOUT;
                continue;
            }
            publish(None);
            let state = state(&pod);
            let image_fault = state.split_once(' ').and_then(|(reason, _)| ImageFault::of_reason(reason));
            if image_fault == Some(ImageFault::Unusable) {
                let cause = self.warning(&pod).await.map_or(state, |warning| warning.message);
                return Err(cannot_pull(&cause));
            }
            if is_done(&pod) || is_finished(&pod) {
                return Ok(pod);
            }
            let is_late = Instant::now() > deadline;
            let has_failed_pull = image_fault == Some(ImageFault::FailedPull);
            let can_fail_early = has_failed_pull || !self.is_patient;
            if is_late || (can_fail_early && Instant::now() > next_events) {
                next_events = Instant::now() + EVENTS_INTERVAL;
                let warning = self.warning(&pod).await;
                if is_late || warning.as_ref().is_some_and(|warning| warning.is_failure) {
                    let cause = warning.map_or(state, |warning| warning.message);
                    if has_failed_pull {
                        return Err(cannot_pull(&cause));
                    }
                    return Err(failed(format!("the probe Pod did not run: {cause}; check the host's nodes")));
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn warning(&self, pod: &Object) -> Option<PodWarning> {
        read_warning(self.host.api, pod, self.leader.env.now()).await
    }
}

fn cannot_pull(cause: &str) -> Problem {
    failed(format!("the host cannot pull the probe's image: {cause}; set spec.busyboxImage"))
}

/// Returns a Pod, unless the host has drained, preempted, evicted or rejected it.
pub(super) async fn fetch(host: HostNamespace<'_>, name: &str) -> Result<Object, Problem> {
    let pod = host.fetch(Kind::Pod, name).await.map_err(|error| Problem::of_request(&error))?;
    let reason = match pod {
        Some(pod) if is_finished(&pod) && pod.has("status.reason") => pod.text("status.reason").to_owned(),
        Some(pod) if !pod.is_terminating() => return Ok(pod),
        _ => "Deleted".to_owned(),
    };
    let message = format!("the host stopped the probe Pod ({reason}); the probe runs again in a minute");
    Err(Problem::new(HostReason::Unschedulable, message))
}

/// Returns the reason and the message that explain a Pod's state best.
pub(super) fn state(pod: &Object) -> String {
    let containers =
        pod.list("status.initContainerStatuses").iter().filter(|it| it.int("state.terminated.exitCode") != Some(0));
    let containers = containers.chain(pod.list("status.containerStatuses"));
    let states = containers.flat_map(|it| [it.field("state.waiting"), it.field("state.terminated")]);
    let explained = states.chain(pod.condition("PodScheduled")).find(|state| state.has("reason"));
    explained.map_or_else(
        || pod.text("status.phase").to_owned(),
        |it| format!("{} {}", it.text("reason"), it.text("message")),
    )
}
