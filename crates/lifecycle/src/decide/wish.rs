//! Decides whether a cluster's settings and activity ask for a sleep, before any obstacle
//! (docs/adr/virtual-clusters.md#sleep).

use jiff::Timestamp;

use super::{ROUTE_DELAY, after};
use crate::intent::SleepPolicy;
use crate::state::{Activity, Power, Sleep};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    /// The cluster is awake. It becomes idle at this time, unless it has more activity.
    Awake {
        idle_at: Option<Timestamp>,
    },
    /// The listener looks for visits from `since` until `until`.
    Listen {
        since: Timestamp,
        until: Timestamp,
    },
    /// The cluster sleeps, unless one of its objects keeps it awake.
    Doze(Sleep),
    Sleep(Sleep),
}

/// The reason why a sleep ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WakeCause {
    Activity,
    Command,
    SleepTurnedOff,
}

const STAY_AWAKE: Wish = Wish::Awake { idle_at: None };

pub(super) fn decide_wish(policy: &SleepPolicy, power: &Power, activity: Activity, now: Timestamp) -> Wish {
    let listening_since = policy.on_visit.then(|| power.listening_since().unwrap_or(now));
    let sleep = Sleep { is_requested: policy.is_requested, seen: activity, listening_since };
    if policy.is_requested {
        return Wish::Sleep(sleep);
    }

    let is_unused = policy.starts_asleep && activity == Activity::default();
    let sleeps_on = power.sleep().is_some_and(|current| find_wake_cause(policy, current, activity).is_none());
    if is_unused || sleeps_on {
        // Writes do not wake a cluster that waits for a visit, so an obstacle can appear during its sleep.
        return if policy.on_visit { Wish::Doze(sleep) } else { Wish::Sleep(sleep) };
    }

    let Some(idle_time) = policy.idle_time else { return STAY_AWAKE };
    match power {
        Power::Stopping { .. } | Power::Asleep { .. } => STAY_AWAKE,
        // The idle time starts once the Pods run, or cannot start.
        Power::Waking(wake) if wake.obstacle.is_none() => STAY_AWAKE,
        Power::Listening { seen, .. } if !policy.on_visit || *seen != activity => STAY_AWAKE,
        Power::Listening { since, .. } => {
            let until = after(*since, idle_time + ROUTE_DELAY);
            if until <= now { Wish::Doze(sleep) } else { Wish::Listen { since: *since, until } }
        }
        Power::Awake { .. } | Power::Waking(_) => {
            let last = activity.active_at.unwrap_or(now).max(activity.woken_at.unwrap_or(Timestamp::MIN));

            // The platform has not seen the visits of this idle time, so it listens for a second one.
            if policy.on_visit && power.listening_since().is_none() {
                let listen = Wish::Listen { since: now, until: after(now, idle_time + ROUTE_DELAY) };
                return once_idle(after(last, idle_time), listen, now);
            }
            // A replica may not have recorded the activity of its last interval.
            once_idle(after(last, idle_time + policy.report_interval()), Wish::Doze(sleep), now)
        }
    }
}

fn once_idle(idle_at: Timestamp, wish: Wish, now: Timestamp) -> Wish {
    if idle_at <= now { wish } else { Wish::Awake { idle_at: Some(idle_at) } }
}

fn find_wake_cause(policy: &SleepPolicy, sleep: &Sleep, activity: Activity) -> Option<WakeCause> {
    if sleep.seen.active_at != activity.active_at {
        return Some(WakeCause::Activity);
    }

    // Deleting the request removes its settings, which must not wake the cluster.
    if !policy.has_request {
        return None;
    }

    if sleep.is_requested || sleep.seen.woken_at != activity.woken_at {
        return Some(WakeCause::Command);
    }
    policy.idle_time.is_none().then_some(WakeCause::SleepTurnedOff)
}
