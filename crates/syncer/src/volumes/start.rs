//! Waits for transfer Pods to start, and says why they do not.

use std::time::Duration;

use allotment_core::nodes::ImageFault;
use allotment_fields::Fields as _;
use allotment_machinery::backoff::exponential;
use allotment_volumes::{Failure, TransferPod};
use allotment_workloads::Object;
use jiff::Timestamp;
use tokio::time::{Instant, sleep, timeout};

use super::Volumes;
use super::pods::PodState;
use super::site::Site;
use crate::host_namespace::read_warning;
use crate::translate::scheduling::scheduling_failure;

const START_TIMEOUT: Duration = Duration::from_secs(300);
/// The time for which a new namespace may reject a trial's Pod, while the host's controllers set it up.
const TRIAL_REJECTION_TIMEOUT: Duration = Duration::from_secs(3);
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(25);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval while the host rejects a Pod, or ends it at once.
const REJECTION_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which the Events of a Pod that does not run are read, and the time that the host has for them.
const EVENTS_INTERVAL: Duration = Duration::from_secs(2);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// A transfer Pod with the connection to its host.
#[derive(Clone, Copy)]
pub(super) struct Located<'a> {
    pub(super) site: &'a Site,
    pub(super) pod: &'a TransferPod,
}

/// The wait for one Pod.
struct Start<'a> {
    located: Located<'a>,
    began: Instant,
    /// The latest warning in the host's Events, and when those were read.
    warning: Option<String>,
    events_read: Instant,
}

enum Readiness {
    Running,
    /// The host may have named an obstacle.
    Waiting(Option<String>),
    Rejected(String),
}

impl Volumes {
    /// Returns once all of the Pods run. `report` gets what they wait for.
    pub(super) async fn await_pods(
        &self,
        pods: &[Located<'_>],
        report: &(dyn Fn(String) + Sync),
    ) -> Result<(), Failure> {
        let began = Instant::now();
        let mut starts: Vec<Start<'_>> =
            pods.iter().map(|located| Start { located: *located, began, warning: None, events_read: began }).collect();
        let mut kept_alive = began;
        let mut polls = 0;
        loop {
            let mut pause = exponential(FIRST_POLL_INTERVAL, POLL_INTERVAL, polls);
            let mut running = Vec::new();
            let mut obstacle = None;
            for start in &mut starts {
                match start.poll(self.now()).await? {
                    Readiness::Running => running.push(start.located.pod.mount(0)),
                    Readiness::Waiting(cause) => obstacle = obstacle.or(cause),
                    Readiness::Rejected(cause) => {
                        obstacle = Some(cause);
                        pause = REJECTION_INTERVAL;
                    }
                }
            }
            if running.len() == pods.len() {
                return Ok(());
            }

            let cause = obstacle.map(|cause| format!(": {cause}")).unwrap_or_default();
            if began.elapsed() >= START_TIMEOUT {
                return Err(Failure::permanent(format!("a transfer Pod has not started in five minutes{cause}")));
            }
            report(format!("a transfer Pod to start{cause}"));

            if kept_alive.elapsed() >= KEEP_ALIVE_INTERVAL {
                kept_alive = Instant::now();
                for mount in &running {
                    // The next poll replaces a Pod that has ended.
                    _ = self.contents().keep_alive(mount).await;
                }
            }
            sleep(pause).await;
            polls += 1;
        }
    }

    fn now(&self) -> Timestamp {
        self.replica.server().map_or(Timestamp::MIN, |server| server.clock().now())
    }
}

impl Start<'_> {
    /// Creates the Pod unless it exists. Fails if waiting cannot help.
    async fn poll(&mut self, now: Timestamp) -> Result<Readiness, Failure> {
        let Located { site, pod } = self.located;
        match site.ensure_pod(pod).await? {
            PodState::Running => Ok(Readiness::Running),
            PodState::Changing => Ok(Readiness::Waiting(None)),
            PodState::Starting(stored) => Ok(Readiness::Waiting(self.find_obstacle(&stored, now).await?)),
            // Elsewhere, a quota can reject a Pod until others have ended.
            PodState::Rejected(cause) if pod.is_trial() && self.began.elapsed() >= TRIAL_REJECTION_TIMEOUT => {
                Err(Failure::permanent(format!(
                    "host {} does not run transfer Pods: {cause}; they need user 0, the capabilities of the Pod Security \
                     level baseline, and an image with Bash in the host's spec.transferImage",
                    site.place.host
                )))
            }
            PodState::Rejected(cause) => Ok(Readiness::Rejected(cause)),
        }
    }

    async fn find_obstacle(&mut self, pod: &Object, now: Timestamp) -> Result<Option<String>, Failure> {
        let states = pod.list("status.containerStatuses").iter().map(|status| status.field("state.waiting"));
        let fault = states.clone().find_map(|state| ImageFault::of_reason(state.text("reason")));
        let waiting = states.clone().find_map(|state| state.field("message").as_str());
        let mut lacks_image = fault == Some(ImageFault::Unusable);

        if self.events_read.elapsed() >= EVENTS_INTERVAL {
            self.events_read = Instant::now();
            let read = timeout(EVENTS_INTERVAL, read_warning(self.located.site.api(), pod, now)).await;
            if let Ok(Some(warning)) = read {
                lacks_image |= fault.is_some() && warning.is_failure;
                self.warning = Some(warning.message);
            }
        }

        let cause = self.warning.as_deref().or(scheduling_failure(pod)).or(waiting);
        if lacks_image {
            return Err(self.cannot_pull(cause.unwrap_or_default()));
        }
        Ok(cause.map(str::to_owned))
    }

    fn cannot_pull(&self, cause: &str) -> Failure {
        let host = &self.located.site.place.host;
        let settings = self.located.site.settings();
        let fix =
            settings.audience().can(&format!("name a mirror with `allot create host {host} --transfer-image IMAGE`"));
        Failure::permanent(format!("host {host} cannot pull the image {}: {cause}; {fix}", settings.transfer_image))
    }
}
