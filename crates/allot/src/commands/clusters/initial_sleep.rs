//! Tells the user of `allot create cluster` what `--asleep` and `--wake-on-visit` have done.

use std::time::Duration;

use allotment_api::reasons::{LifecycleCondition, LifecycleReason};
use allotment_api::requests::ClusterRequest;
use allotment_client::calls::scope::Scope;
use allotment_client::calls::wait::{self, WaitStatus};
use allotment_client::clusters::changes::describe_idle_sleep;
use allotment_views::request::{lifecycle_condition, wakes_on_visit};
use kube::ResourceExt as _;

use crate::cli::SleepFlags;
use crate::output::note;

/// The time for the platform to report the sleep. It is short, because a cluster that has woken already reports none.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Says whether a new cluster sleeps, and what wakes it.
pub(super) async fn report(scope: &Scope, request: &ClusterRequest) {
    let Some(settings) = &request.spec.sleep else { return };
    let name = request.name_any();
    if settings.start_asleep {
        note(&observe_sleep(scope, &name).await);
    } else if wakes_on_visit(request, &[]) {
        note(&describe_idle_sleep(&name, settings));
    }
}

/// Warns about the flags that the request was not created with.
pub(super) fn warn_of_ignored_flags(scope: &Scope, request: &ClusterRequest, flags: SleepFlags) {
    let command = format!("allot sleep cluster {}", scope.arguments(&request.name_any()));
    let settings = request.spec.sleep.clone().unwrap_or_default();
    if flags.asleep && !settings.start_asleep {
        note(&format!("warning: --asleep applies only to a new cluster. To stop the Pods, run `{command}`."));
    }
    if flags.wake_on_visit && settings.on_visit != Some(true) {
        note(&format!("warning: --wake-on-visit applies only to a new cluster. Run `{command} --wake-on-visit`."));
    }
}

/// Describes the state that the platform reports, because an object or the host can keep the cluster awake.
async fn observe_sleep(scope: &Scope, name: &str) -> String {
    let check = |request: &ClusterRequest| match lifecycle_condition(request, LifecycleCondition::Sleeping) {
        None | Some((LifecycleReason::StoppingPods, _)) => WaitStatus::Pending("waiting for the sleep".to_owned()),
        Some(_) => WaitStatus::Done,
    };
    let timeout = scope.remaining().min(REPORT_TIMEOUT);
    let request = wait::until(scope.api::<ClusterRequest>(), name, timeout, check).await.ok();
    match request.as_ref().and_then(|request| lifecycle_condition(request, LifecycleCondition::Sleeping)) {
        Some((LifecycleReason::Idle | LifecycleReason::SleepRequested, message)) => format!("It sleeps: {message}."),
        Some((_, message)) => format!("warning: cluster {name} does not sleep: {message}."),
        None => format!("It does not sleep yet. To follow it, run `allot explain cluster {}`.", scope.arguments(name)),
    }
}
