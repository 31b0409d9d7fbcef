//! Decides when the routes of a waking cluster return to its Pods, and what a visitor gets until then
//! (docs/adr/visits.md).

use std::time::Duration;

use allotment_api::hosts::URLS;
use allotment_api::requests::Cluster;
use serde::{Deserialize, Serialize};

use super::{Phase, Policy, Record};
use crate::metadata::annotation;

/// The time for which ready backends wait for the other Pods. A web server is often ready before its database.
pub const DEPENDENCY_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which ready backends wait for other backends that are still starting.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(60);
/// The time in which the syncer asks the quotas again. Until then, a Pod shows the result of an earlier wake.
const QUOTA_DELAY: Duration = Duration::from_secs(2);
/// The time for which a controller may still create the Pods of a backend, once all other Pods are ready.
const CREATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The time after which a Pod that is not ready has failed to start.
pub const START_TIMEOUT: Duration = Duration::from_mins(5);

/// The reason why no route of a waking cluster can return to its Pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WakeFailure {
    /// A quota is full.
    NoRoom,
    /// The Pods fail, or do not become ready.
    NotReady,
}

/// The state of the best Pod behind a route's Service, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backend {
    WithoutPods,
    WithoutRoom,
    Failing,
    Starting,
    Ready,
}

/// The next step of a wake whose routes lead to the listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeStep {
    Wait,
    ReturnRoutes,
    /// The routes stay at the listener, which can say more than an ingress controller.
    Report(WakeFailure),
}

/// The state of a cluster, as far as a visitor may know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reception {
    /// The routes are returning to the Pods, so the visitor must ask again.
    Ready,
    /// The Pods run, and the routes return once the visit is recorded.
    Returning,
    /// The Pods start once the visit is recorded.
    Asleep,
    Starting,
    /// The application has not started.
    Failed,
    /// No visit can wake the cluster now.
    Unavailable,
}

/// Decides whether the routes can return. `are_all_ready` covers all Pods, and `elapsed` counts from the wake.
pub fn decide_wake(backends: &[Backend], are_all_ready: bool, elapsed: Duration) -> WakeStep {
    // A cluster without routes has no visitors.
    let Some(&best) = backends.iter().max() else { return WakeStep::ReturnRoutes };
    if best == Backend::Ready {
        let patience = if backends.contains(&Backend::Starting) {
            BACKEND_TIMEOUT
        } else if are_all_ready && backends.iter().all(|backend| *backend == Backend::Ready) {
            Duration::ZERO
        } else {
            DEPENDENCY_TIMEOUT
        };
        return if elapsed >= patience { WakeStep::ReturnRoutes } else { WakeStep::Wait };
    }
    match best {
        Backend::WithoutRoom if elapsed >= QUOTA_DELAY => WakeStep::Report(WakeFailure::NoRoom),
        Backend::Failing => WakeStep::Report(WakeFailure::NotReady),
        Backend::WithoutPods if are_all_ready && elapsed >= CREATION_TIMEOUT => WakeStep::Report(WakeFailure::NotReady),
        // A controller may create the Pods once a webhook has started.
        Backend::WithoutPods if elapsed >= BACKEND_TIMEOUT => WakeStep::Report(WakeFailure::NotReady),
        _ => WakeStep::Wait,
    }
}

/// Decides what the listener tells a visitor.
pub fn decide_reception(policy: &Policy, record: &Record) -> Reception {
    // An expired lifetime deletes the request.
    if !policy.has_request || policy.is_requested {
        return Reception::Unavailable;
    }
    if !record.is_listening() {
        // The ingress controller has not applied the route's last change yet.
        return if record.is_asleep() { Reception::Unavailable } else { Reception::Ready };
    }
    match (record.phase, record.failure) {
        (Phase::Awake, _) => Reception::Returning,
        (Phase::Waking, None) => Reception::Starting,
        (Phase::Waking, Some(WakeFailure::NotReady)) => Reception::Failed,
        (Phase::Waking, Some(WakeFailure::NoRoom)) => Reception::Unavailable,
        (Phase::Stopping | Phase::Asleep, _) if policy.on_visit => Reception::Asleep,
        (Phase::Stopping | Phase::Asleep, _) => Reception::Unavailable,
    }
}

/// Returns the host names in the URLs of a Cluster. They can be wildcards.
pub(crate) fn published_names(cluster: &Cluster) -> impl Iterator<Item = &str> {
    let urls = annotation(&cluster.metadata, URLS).unwrap_or_default().split(' ');
    let authorities = urls.filter_map(|url| url.strip_prefix("http://").or_else(|| url.strip_prefix("https://")));
    authorities.filter_map(|authority| authority.split(':').next())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::jiff::Timestamp;

    use super::*;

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
        for (backends, are_all_ready, seconds, expected) in cases {
            let step = decide_wake(backends, are_all_ready, Duration::from_secs(seconds));
            assert_eq!(step, expected, "{backends:?} after {seconds} s");
        }
    }

    #[test]
    fn requested_sleep_deletion_and_full_quota_win_over_a_visit() {
        let policy = Policy { has_request: true, on_visit: true, ..Policy::default() };
        let asleep = Record { phase: Phase::Asleep, listening_since: Some(Timestamp::UNIX_EPOCH), ..Record::default() };
        assert_eq!(decide_reception(&policy, &asleep), Reception::Asleep);
        let requested = Policy { is_requested: true, ..policy.clone() };
        assert_eq!(decide_reception(&requested, &asleep), Reception::Unavailable);
        assert_eq!(decide_reception(&Policy::default(), &asleep), Reception::Unavailable);
        let full = Record { phase: Phase::Waking, failure: Some(WakeFailure::NoRoom), ..asleep };
        assert_eq!(decide_reception(&policy, &full), Reception::Unavailable);
        assert_eq!(decide_reception(&policy, &Record::default()), Reception::Ready);
    }
}
