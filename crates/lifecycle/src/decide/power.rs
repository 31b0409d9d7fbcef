//! Puts a cluster that no operation holds to sleep, and wakes it. The syncer follows the state, and stops or starts the Pods.

use std::time::Duration;

use jiff::Timestamp;

use super::wish::{Wish, decide_wish};
use super::{Decision, POLL_INTERVAL, RECHECK_INTERVAL};
use crate::facts::{Need, Question, Search};
use crate::obstacle::Obstacle;
use crate::questions::StoppedPods;
use crate::state::{Activity, Power, Sleep};

/// The time for which a wake waits until the controllers have replaced outdated Pods.
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(5);
const ROLLOUT_INTERVAL: Duration = Duration::from_millis(100);

impl Decision<'_> {
    /// Returns the next power, and puts the next activity in the plan.
    pub(super) fn decide_power(&mut self, power: &Power) -> Result<Power, Need> {
        let activity = self.observe_activity(power)?;
        self.plan.next.active_at = activity.active_at;

        let next = match decide_wish(&self.intent.sleep, power, activity, self.now) {
            Wish::Awake { idle_at } => self.stay_awake(power, idle_at)?,
            Wish::Listen { since, until } => self.listen(power, since, until, activity)?,
            Wish::Doze(sleep) => self.doze(power, sleep)?,
            Wish::Sleep(sleep) => self.sleep(power, sleep)?,
        };

        if self.awaits_rollout(power, &next)? {
            return Ok(power.clone());
        }
        if matches!(next, Power::Awake { .. } | Power::Waking(_)) {
            self.update_idle_time(power, &next);
        }
        if matches!(next, Power::Stopping { .. } | Power::Waking(_)) {
            self.recheck_after(RECHECK_INTERVAL);
        }
        Ok(next)
    }

    /// Returns the last activity. A visit may have got an error before the cluster's syncer started, so that counts too.
    pub(super) fn observe_activity(&self, power: &Power) -> Result<Activity, Need> {
        let policy = &self.intent.sleep;
        let recorded = self.plan.next.active_at;
        let has_unseen_visits = policy.on_visit && matches!(power, Power::Awake { .. } | Power::Listening { .. });
        if !has_unseen_visits {
            return Ok(Activity { active_at: recorded, woken_at: policy.woken_at });
        }

        let active_at = match (self.facts.synced_since()?, power) {
            (Some(start), _) => recorded.map(|time| time.max(start)),
            (None, Power::Listening { .. }) => Some(self.now),
            (None, _) => recorded,
        };
        Ok(Activity { active_at, woken_at: policy.woken_at })
    }

    fn stay_awake(&mut self, power: &Power, idle_at: Option<Timestamp>) -> Result<Power, Need> {
        if let Some(time) = idle_at {
            self.recheck_at(time);
        }

        // These obstacles last, so the condition names them without waiting for an idle time.
        let policy = &self.intent.sleep;
        let will_listen = policy.on_visit && policy.idle_time.is_some();
        let kept_by = if will_listen { self.find_listener_obstacle()? } else { None };
        self.wake(power, kept_by)
    }

    /// Stops the Pods for a sleep that someone has asked for, or that goes on.
    fn sleep(&mut self, power: &Power, sleep: Sleep) -> Result<Power, Need> {
        if power.sleep().is_none()
            && let Some(obstacle) = self.find_rejection()?
        {
            self.recheck_after(RECHECK_INTERVAL);
            return self.wake(power, Some(obstacle));
        }
        self.stop(power, sleep, None)
    }

    fn find_rejection(&self) -> Result<Option<Obstacle>, Need> {
        let policy = &self.intent.sleep;
        // A deleted cluster stops all the Pods that it can.
        if !policy.has_request {
            return Ok(None);
        }
        if let Some(loss) = self.facts.find(Search::Loss)? {
            return Ok(Some(Obstacle::Loss(loss)));
        }

        // Admission has refused this, unless the Job has started since.
        if policy.is_requested && !policy.interrupts_jobs {
            return Ok(self.facts.find(Search::RunningWork(StoppedPods::All))?.map(Obstacle::WorkInSleep));
        }
        Ok(None)
    }

    /// Begins or continues a sleep. `unheard` says why a visit would not end it.
    pub(super) fn stop(&mut self, power: &Power, sleep: Sleep, unheard: Option<Obstacle>) -> Result<Power, Need> {
        // The syncer must have seen the state first, or it could still start a Pod.
        let has_stopped = match power {
            Power::Asleep { .. } => true,
            Power::Stopping { .. } => {
                self.facts.ask(Question::HasStopped { pods: StoppedPods::All, keeps_room: false })?
            }
            Power::Awake { .. } | Power::Listening { .. } | Power::Waking(_) => false,
        };

        if has_stopped {
            return Ok(Power::Asleep { sleep, obstacle: self.report_any(unheard) });
        }
        Ok(Power::Stopping { sleep, obstacle: self.report_stop_obstacle()? })
    }

    /// Says why Pods that should stop still run.
    pub(super) fn report_stop_obstacle(&mut self) -> Result<Option<String>, Need> {
        let obstacle = match self.facts.find(Search::Outage)? {
            Some(outage) => Some(Obstacle::Fault(outage)),
            None => self.facts.find(Search::Loss)?.map(Obstacle::Loss),
        };
        Ok(self.report_any(obstacle))
    }

    /// Delays the wake of a preview while its controllers replace Pods, so that it starts only the new version.
    fn awaits_rollout(&mut self, power: &Power, next: &Power) -> Result<bool, Need> {
        let Some(sleep) = power.sleep() else { return Ok(false) };
        let ends_wait_for_visit = sleep.listening_since.is_some() && next.sleep().is_none();
        if !ends_wait_for_visit || !self.facts.ask(Question::IsRollingOut)? {
            return Ok(false);
        }

        // A new activity ends the sleep in a later decision, and dates the wait until then.
        let new_activity = self.plan.next.active_at.filter(|time| Some(*time) != sleep.seen.active_at);
        let start = new_activity.unwrap_or(self.now);
        // The controllers do not run while the platform is down. Without a syncer, no Pod could start anyway.
        let synced_since = self.facts.synced_since()?;
        if self.elapsed(start.max(synced_since.unwrap_or(self.now))) >= ROLLOUT_TIMEOUT {
            return Ok(false);
        }

        self.plan.next.active_at = Some(start);
        self.recheck_after(if synced_since.is_some() { ROLLOUT_INTERVAL } else { POLL_INTERVAL });
        Ok(true)
    }

    /// Starts the idle time again with each phase. After a failure, that leaves the owner time to read about it.
    fn update_idle_time(&mut self, power: &Power, next: &Power) {
        let is_same_phase = match (power, next) {
            (Power::Awake { .. }, Power::Awake { .. }) => true,
            (Power::Waking(old), Power::Waking(new)) => {
                let has_failed = old.failure.is_none() && new.failure.is_some();
                !has_failed && old.listening_since == new.listening_since
            }
            _ => false,
        };

        let keeps_running = is_same_phase && self.plan.next.active_at.is_some();
        if !keeps_running || !self.intent.sleep.needs_activity() {
            self.restart_idle_time();
        }
    }

    pub(super) fn restart_idle_time(&mut self) {
        self.plan.next.active_at = self.intent.sleep.needs_activity().then_some(self.now);
    }
}
