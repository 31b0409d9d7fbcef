//! The return of a waking cluster's routes to its Pods, and the answer to a visitor until then (docs/adr/visits.md).

use std::time::Duration;

use crate::facts::Backends;
use crate::intent::SleepPolicy;
use crate::questions::Phase;
use crate::state::{Pods, Power, Record, WakeFailure};

/// The time after which a Pod that is not ready has failed to start.
pub const START_TIMEOUT: Duration = Duration::from_mins(5);
/// The time for which ready backends wait for the Pods that may never become ready.
pub(crate) const DEPENDENCY_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which they wait for other backends and servers. A web server is often ready before its database.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(60);
/// The time in which the syncer asks the quotas again. Until then, a Pod shows the result of an earlier wake.
const QUOTA_DELAY: Duration = Duration::from_secs(2);
/// The time for which a controller may still create the Pods of a backend, once all other Pods are ready.
const CREATION_TIMEOUT: Duration = Duration::from_secs(30);

/// The state of the best Pod behind a route's Service, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backend {
    WithoutPods,
    WithoutRoom,
    Failing,
    Starting,
    Ready,
}

/// The state of a cluster, as far as a visitor may know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reception {
    /// The routes are returning to the Pods, so the visitor must ask again.
    Ready,
    /// The Pods run, and the routes return once the visit is recorded.
    Returning,
    /// The Pods start once the visit is recorded, or once a transfer has ended.
    Asleep,
    Starting,
    /// The application has not started.
    Failed,
    /// No visit can wake the cluster now.
    Unavailable,
}

/// The next step of a wake whose routes lead to the listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WakeStep {
    Wait,
    ReturnRoutes,
    /// The routes stay at the listener, which can say more than an ingress controller.
    Report(WakeFailure),
}

impl Record {
    /// Returns what the listener tells a visitor.
    pub fn reception(&self, policy: &SleepPolicy) -> Reception {
        // An expired lifetime deletes the request.
        if !policy.has_request || policy.is_requested {
            return Reception::Unavailable;
        }
        if self.listening_since().is_none() {
            // The ingress controller has not applied the route's last change yet.
            return if self.is_stopped() { Reception::Unavailable } else { Reception::Ready };
        }

        match (self.phase(), self.wake_failure()) {
            (Phase::Awake, _) => Reception::Returning,
            (Phase::Waking, None) => Reception::Starting,
            (Phase::Waking, Some(WakeFailure::NotReady)) => Reception::Failed,
            (Phase::Waking, Some(WakeFailure::NoRoom)) => Reception::Unavailable,
            (Phase::Stopping | Phase::Asleep, _) if policy.on_visit => Reception::Asleep,
            (Phase::Stopping | Phase::Asleep, _) => Reception::Unavailable,
        }
    }

    /// Returns whether a request to the listener counts as activity.
    pub fn is_visit_activity(&self, policy: &SleepPolicy) -> bool {
        match self.reception(policy) {
            Reception::Asleep | Reception::Returning | Reception::Starting | Reception::Failed => true,
            // A cluster that has visitors stays awake, so that its Pods start as soon as the quota has room.
            Reception::Unavailable => {
                let may_wake = policy.has_request && !policy.is_requested;
                may_wake && self.wake_failure() == Some(WakeFailure::NoRoom)
            }
            Reception::Ready => false,
        }
    }

    fn wake_failure(&self) -> Option<WakeFailure> {
        match self.state.pods() {
            Pods::Free(Power::Waking(wake)) => wake.failure,
            _ => None,
        }
    }
}

/// Decides whether the routes can return.
pub(crate) fn decide_wake_step(backends: &Backends, since_wake: Duration) -> WakeStep {
    // A cluster without routes has no visitors.
    let Some(&best) = backends.states.iter().max() else { return WakeStep::ReturnRoutes };

    // A controller may create the Pods once a webhook has started.
    let creation_timeout = if backends.are_all_ready { CREATION_TIMEOUT } else { BACKEND_TIMEOUT };
    match best {
        Backend::Ready if since_wake >= patience(backends) => WakeStep::ReturnRoutes,
        Backend::Failing => WakeStep::Report(WakeFailure::NotReady),
        Backend::WithoutRoom if since_wake >= QUOTA_DELAY => WakeStep::Report(WakeFailure::NoRoom),
        Backend::WithoutPods if since_wake >= creation_timeout => WakeStep::Report(WakeFailure::NotReady),
        _ => WakeStep::Wait,
    }
}

/// Returns how long a ready backend waits for the rest of the cluster.
fn patience(backends: &Backends) -> Duration {
    if backends.awaits_dependency || backends.states.contains(&Backend::Starting) {
        return BACKEND_TIMEOUT;
    }

    let are_backends_ready = backends.states.iter().all(|backend| *backend == Backend::Ready);
    if backends.are_all_ready && are_backends_ready { Duration::ZERO } else { DEPENDENCY_TIMEOUT }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_backend_waits_a_minute_for_its_database() {
        let backends =
            Backends { states: vec![Backend::Ready], are_all_ready: false, awaits_dependency: true, cause: None };
        assert_eq!(decide_wake_step(&backends, Duration::from_secs(59)), WakeStep::Wait);
        assert_eq!(decide_wake_step(&backends, Duration::from_secs(60)), WakeStep::ReturnRoutes);
    }

    #[test]
    fn routes_return_once_the_backends_are_ready_and_wait_briefly_for_other_pods() {
        use Backend::{Failing, Ready, Starting, WithoutPods, WithoutRoom};
        use WakeStep::{Report, ReturnRoutes, Wait};
        let cases: [(&[Backend], bool, u64, WakeStep); 16] = [
            (&[], false, 0, ReturnRoutes),
            (&[Ready], true, 0, ReturnRoutes),
            (&[Ready], false, 9, Wait),
            (&[Ready], false, 10, ReturnRoutes),
            (&[Ready, WithoutPods], true, 9, Wait),
            (&[Ready, Failing], false, 10, ReturnRoutes),
            (&[Ready, Starting], false, 59, Wait),
            (&[Ready, Starting], false, 60, ReturnRoutes),
            (&[Starting, Failing], false, 3600, Wait),
            (&[Failing], false, 1, Report(WakeFailure::NotReady)),
            (&[WithoutRoom], false, 1, Wait),
            (&[WithoutRoom, WithoutPods], false, 2, Report(WakeFailure::NoRoom)),
            (&[WithoutPods], true, 29, Wait),
            (&[WithoutPods], true, 30, Report(WakeFailure::NotReady)),
            (&[WithoutPods], false, 59, Wait),
            (&[WithoutPods], false, 60, Report(WakeFailure::NotReady)),
        ];

        for (states, are_all_ready, seconds, expected) in cases {
            let backends = Backends { states: states.to_vec(), are_all_ready, awaits_dependency: false, cause: None };
            let step = decide_wake_step(&backends, Duration::from_secs(seconds));
            assert_eq!(step, expected, "{states:?} after {seconds} s");
        }
    }
}
