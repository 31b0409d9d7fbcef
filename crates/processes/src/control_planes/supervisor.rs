//! Keeps one member's process running as desired.
//!
//! The supervisor restarts a process that exits or fails a probe, with a backoff from 1 s to 60 s. It records its
//! state on disk, so that the next server adopts the process without restarting it or changing its status.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::controlplanes::Exit;
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::Problem;
use allotment_machinery::backoff;
use allotment_machinery::env::{Clock as _, Entropy as _};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_system::env::{RandomBytes, WallClock};
use allotment_system::files::write_private;
use anyhow::{Context as _, Result};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info, warn};

use super::child::{Child, rotate_log};
use super::directory::{MemberId, if_exists};
use super::launch::{Launch, ProcessSpec};
use super::{cgroup, log, ports};

const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
/// The longest backoff, and the uptime that resets it.
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// The interval between attempts to start a process, for example while its port is in use.
const START_RETRY_INTERVAL: Duration = Duration::from_millis(500);
const LOG_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A callback that requests a reconcile of the control plane.
pub(super) type OnChange = Arc<dyn Fn() + Send + Sync>;

/// The desired and observed state of a member.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct MemberState {
    pub(super) desired: Option<Launch>,
    pub(super) running: Option<ProcessSpec>,
    /// The [`Launch::peer_args`] of the latest start.
    pub(super) running_peer_args: Vec<String>,
    /// Whether the running process passes its readiness probe.
    pub(super) ready: bool,
    /// The version with which the member was last ready.
    pub(super) version: Option<String>,
    pub(super) restart_count: i32,
    pub(super) last_exit: Option<Exit>,
    #[serde(skip)]
    pub(super) problem: Option<Problem>,
    #[serde(skip)]
    pub(super) limits_error: Option<String>,
    #[serde(skip)]
    pub(super) startup: Startup,
}

/// The outcome of the starts with the desired spec.
#[derive(Clone, Default, PartialEq)]
pub(super) enum Startup {
    #[default]
    Pending,
    /// A process has failed, and none has been ready. The text describes the failure.
    Failed(String),
    Succeeded,
}

impl MemberState {
    /// Returns whether the process is ready and not about to be replaced.
    pub(super) fn is_ready(&self) -> bool {
        self.ready && self.running.as_ref() == self.desired_spec()
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.desired.is_none() && self.running.is_none()
    }

    pub(super) fn desired_spec(&self) -> Option<&ProcessSpec> {
        self.desired.as_ref().map(|launch| &launch.spec)
    }
}

/// The handle of a supervising task. Dropping it ends the task and leaves the process running.
pub(super) struct Supervisor {
    member: Arc<Supervised>,
    task: AbortOnDropHandle<()>,
}

struct Supervised {
    dir: PathBuf,
    id: MemberId,
    state: Mutex<MemberState>,
    desired_changed: Notify,
    on_change: OnChange,
}

impl Supervisor {
    /// Resumes from the member's record, and adopts its process if it is running.
    pub(super) fn start(dir: PathBuf, id: MemberId, on_change: OnChange) -> Result<Self> {
        let path = id.file(&dir, "json");
        let record = if_exists(fs::read(&path)).with_context(|| format!("cannot read {}", path.display()))?;
        // A damaged record costs one restart, because the next reconcile supplies the desired state again.
        let mut state: MemberState = record.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let adopted = Child::adopt(&dir, id).with_context(|| format!("cannot adopt {id} in {}", dir.display()))?;
        state.running = adopted.is_some().then(|| state.running.take().unwrap_or_default());
        state.ready &= adopted.is_some();
        let member = Arc::new(Supervised { dir, id, state: state.into(), desired_changed: Notify::new(), on_change });
        if let Some(child) = &adopted {
            member.apply_limits(child);
        }
        let task = AbortOnDropHandle::new(tokio::spawn(member.clone().supervise(adopted)));
        Ok(Supervisor { member, task })
    }

    pub(super) fn state(&self) -> MemberState {
        self.member.state.lock().ignore_poison().clone()
    }

    pub(super) fn has_panicked(&self) -> bool {
        self.task.is_finished()
    }

    /// Starts, replaces or stops the process in the background.
    pub(super) fn set_desired(&self, desired: Option<Launch>) -> Result<()> {
        let mut state = self.member.state.lock().ignore_poison();
        if state.desired != desired {
            let mut next = MemberState { desired, ..state.clone() };
            if next.desired_spec() != state.desired_spec() {
                next.startup = Startup::Pending;
            }
            // The next server must not resume from an older launch, which may create an etcd cluster. Stopping needs
            // no record, so that a control plane can be deleted to free a full disk.
            if let Err(error) = self.member.save(&next)
                && next.desired.is_some()
            {
                return Err(error);
            }
            *state = next;
            self.member.desired_changed.notify_one();
        }
        Ok(())
    }
}

impl Supervised {
    async fn supervise(self: Arc<Self>, mut adopted: Option<Child>) {
        let mut retries = 0;
        let log_file = self.id.file(&self.dir, "log");
        loop {
            let log_start = log::length(&log_file);
            let mut child = match adopted.take() {
                Some(child) => child,
                None => self.start_when_possible().await,
            };
            let started = Instant::now();
            let spec = self.state.lock().ignore_poison().running.clone().unwrap_or_default();
            let failure = self.watch(&mut child, &spec).await;
            self.update(|state| (state.ready, state.problem) = (false, failure.as_deref().map(|it| self.problem(it))));
            let code = child.stop().await;
            cgroup::remove(&self.dir, self.id);
            let Some(failure) = failure else {
                self.update(|state| state.running = None);
                retries = 0;
                continue;
            };
            let cause = log::last_error(&log_file, log_start).map(|cause| format!(": {cause}")).unwrap_or_default();
            self.update(|state| {
                if state.startup == Startup::Pending && state.desired_spec() == Some(&spec) {
                    state.startup = Startup::Failed(format!("{failure}{cause}"));
                }
                state.running = None;
                state.restart_count = state.restart_count.saturating_add(1);
                let at = Time(allotment_core::metadata::whole_seconds(WallClock.now()));
                state.last_exit = Some(Exit { code, at });
            });
            if started.elapsed() >= MAX_BACKOFF {
                retries = 0;
            }
            let mut random = [0];
            RandomBytes.fill(&mut random);
            let delay = restart_delay(retries, random[0]);
            retries = retries.saturating_add(1);
            warn!(dir = %self.dir.display(), "{} {failure}; restarting in {} s", self.id, delay.as_secs());
            // A corrected spec does not wait for the backoff.
            if timeout(delay, self.superseded(&spec)).await.is_ok() {
                retries = 0;
            }
        }
    }

    async fn start_when_possible(&self) -> Child {
        loop {
            // Record the process before it exists, under the lock, so that it cannot start after it was seen stopped.
            let launch = self.update(|state| {
                let obstacle = state.desired.as_ref().and_then(|launch| self.obstacle(launch));
                let launch = state.desired.clone().filter(|_| obstacle.is_none());
                state.running = launch.as_ref().map(|launch| launch.spec.clone());
                state.running_peer_args = launch.iter().flat_map(|launch| launch.peer_args.clone()).collect();
                state.problem = obstacle;
                launch
            });
            match launch.map(|launch| Child::start(&self.dir, self.id, &launch)) {
                Some(Ok(child)) => {
                    info!(dir = %self.dir.display(), pid = child.pid(), "started {}", self.id);
                    self.apply_limits(&child);
                    return child;
                }
                Some(Err(error)) => {
                    let problem = Problem::new(Reason::RuntimeFailed, format!("cannot start {}: {error}", self.id));
                    self.update(|state| (state.running, state.problem) = (None, Some(problem)));
                }
                None => {}
            }
            let is_desired = self.state.lock().ignore_poison().desired.is_some();
            tokio::select! {
                biased;
                () = self.desired_changed.notified() => {}
                () = sleep(START_RETRY_INTERVAL), if is_desired => {}
            }
        }
    }

    /// Returns the reason why the process must not start now.
    fn obstacle(&self, launch: &Launch) -> Option<Problem> {
        let id = self.id;
        if launch.needs_data && !id.has_data(&self.dir).unwrap_or(false) {
            return Some(Problem::new(Reason::ProbeFailed, format!("{id} has lost its data and awaits replacement")));
        }
        let port = launch.spec.ports.clone().find(|port| !ports::is_free(*port))?;
        let message = format!("{id} needs 127.0.0.1:{port}, which is in use; stop the process that listens there");
        Some(Problem::new(Reason::PortInUse, message))
    }

    /// Waits until the process must go. Returns how it failed, or `None` if it is no longer desired.
    async fn watch(&self, child: &mut Child, spec: &ProcessSpec) -> Option<String> {
        let was_ready = self.state.lock().ignore_poison().ready;
        let set_ready = |ready: bool| {
            self.update(|state| {
                state.ready = ready;
                if state.is_ready() {
                    state.startup = Startup::Succeeded;
                }
                state.version = Some(spec.version.clone());
                state.problem = (!ready).then(|| self.problem("fails its readiness probe"));
            });
        };
        let rotate_logs = async {
            loop {
                if let Err(error) = rotate_log(&self.dir, self.id) {
                    debug!(dir = %self.dir.display(), %error, "cannot rotate the log of {}", self.id);
                }
                sleep(LOG_CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = self.superseded(spec) => None,
            code = child.wait() => Some(format!("exited with code {code}")),
            probe = spec.probes.run(was_ready, set_ready) => Some(format!("failed its {probe} probe")),
            never = rotate_logs => never,
        }
    }

    async fn superseded(&self, spec: &ProcessSpec) {
        while self.state.lock().ignore_poison().desired_spec() == Some(spec) {
            self.desired_changed.notified().await;
        }
    }

    fn apply_limits(&self, child: &Child) {
        self.update(|state| {
            let process = state.running.as_ref().zip(child.pid());
            let error = process.and_then(|(spec, pid)| spec.limits.apply(&self.dir, self.id, pid).err());
            state.limits_error = error.map(|error| format!("{error:#}"));
        });
    }

    fn problem(&self, failure: &str) -> Problem {
        let log = self.id.file(&self.dir, "log");
        Problem::new(Reason::ProbeFailed, format!("{} {failure}; see {}", self.id, log.display()))
    }

    /// Changes the state. If it differs, records it and requests a reconcile.
    fn update<T>(&self, change: impl FnOnce(&mut MemberState) -> T) -> T {
        let mut state = self.state.lock().ignore_poison();
        let before = state.clone();
        let result = change(&mut state);
        if *state != before {
            if let Err(error) = self.save(&state) {
                warn!("{error:#}");
            }
            (self.on_change)();
        }
        result
    }

    fn save(&self, state: &MemberState) -> Result<()> {
        let path = self.id.file(&self.dir, "json");
        write_private(&path, &serde_json::to_vec(state)?).with_context(|| format!("cannot write {}", path.display()))
    }
}

/// Returns the backoff with up to 20 % of jitter, so that members that fail together do not restart together.
fn restart_delay(retries: u32, random: u8) -> Duration {
    let delay = backoff::exponential(INITIAL_BACKOFF, MAX_BACKOFF * 5 / 6, retries);
    delay + delay / 5 * u32::from(random) / u32::from(u8::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_from_one_second_to_a_minute() {
        let delays = [(0, 0), (0, 255), (3, 0), (99, 0), (99, 255)];
        let millis = delays.map(|(retries, random)| restart_delay(retries, random).as_millis());
        assert_eq!(millis, [1000, 1200, 8000, 50_000, 60_000]);
    }
}
