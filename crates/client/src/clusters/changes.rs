//! Upgrades a cluster, puts it to sleep and wakes it.

use allotment_api::names::UPGRADE_TO;
use allotment_api::nodes::names::DELETE_PODS;
use allotment_api::reasons::{
    ConditionType, LifecycleCondition, LifecycleReason, RequestReadyReason, Verdict, WarningReason,
};
use allotment_api::requests::{ClusterRequest, SleepSettings};
use allotment_core::conditions;
use allotment_system::exit::Failure;
use allotment_views::request::{granted, lifecycle_condition};
use anyhow::{anyhow, bail, ensure};
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams, ValidationDirective};
use serde_json::{Value, json};

use crate::calls::scope::{Scope, post_params};
use crate::calls::wait::{self, WaitStatus};
use crate::clusters::bound_cluster;

/// A change of a granted cluster.
#[derive(Clone, Copy, Debug)]
pub enum Change<'a> {
    Upgrade {
        version: &'a str,
        /// Whether the drain of the nodes may delete Pods that have no controller.
        deletes_pods: bool,
    },
    Sleep {
        interrupts_jobs: bool,
    },
    /// Changes the given settings of the idle sleep, and keeps the others.
    IdleSleep {
        /// A duration, or `never`.
        after_idle: Option<&'a str>,
        on_visit: Option<bool>,
    },
    Wake,
}

/// Returns a request that is granted.
pub async fn get(scope: &Scope, name: &str) -> anyhow::Result<ClusterRequest> {
    let Some(request) = scope.get::<ClusterRequest>(name).await? else { bail!(scope.describe_missing(name).await) };
    let is_granted = request.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Granted));
    ensure!(is_granted, "cluster {name} is not granted; run `allot explain cluster {}`", scope.arguments(name));
    Ok(request)
}

/// Returns the message of a dry run's warning if it concerns the upgrade. The other warnings forecast the request's status.
pub fn upgrade_finding(warning: &str) -> Option<&str> {
    match WarningReason::parse(warning)? {
        (WarningReason::ObjectNotAccepted | WarningReason::ObjectsNotChecked, message) => Some(message),
        _ => None,
    }
}

/// Applies a merge patch to a request, unless another one has taken its name.
pub(crate) async fn patch_request(
    scope: &Scope,
    request: &ClusterRequest,
    mut patch: Value,
    dry_run: bool,
) -> anyhow::Result<ClusterRequest> {
    let name = request.name_any();
    patch["metadata"]["uid"] = json!(request.uid());
    let field_manager = post_params().field_manager;
    let field_validation = Some(ValidationDirective::Strict);
    let params = PatchParams { field_manager, field_validation, dry_run, ..PatchParams::default() };
    let patched = scope.api::<ClusterRequest>().patch(&name, &params, &Patch::Merge(patch)).await;
    patched.map_err(|error| scope.error::<ClusterRequest>(&name, &error))
}

/// Lets the change in a merge patch delete Pods. Only a new value of the annotation counts.
pub(crate) fn accept_pod_deletions(patch: &mut Value) {
    patch["metadata"]["annotations"][DELETE_PODS] = json!(Timestamp::now().to_string());
}

impl Change<'_> {
    /// Writes the change into the request, and returns the result.
    pub async fn submit(
        self,
        scope: &Scope,
        request: &ClusterRequest,
        dry_run: bool,
    ) -> anyhow::Result<ClusterRequest> {
        patch_request(scope, request, self.patch(request), dry_run).await
    }

    fn patch(self, request: &ClusterRequest) -> Value {
        let sleep = match self {
            // The request can have the version from an earlier release, so that admission sees no change.
            Change::Upgrade { version, deletes_pods } => {
                let metadata = json!({"annotations": {UPGRADE_TO: version}});
                let mut patch = json!({"metadata": metadata, "spec": {"kubernetes": {"version": version}}});
                if deletes_pods {
                    accept_pod_deletions(&mut patch);
                }
                return patch;
            }
            Change::Sleep { interrupts_jobs } => {
                json!({"requested": true, "interruptJobs": interrupts_jobs.then_some(true)})
            }
            Change::IdleSleep { after_idle, on_visit } => {
                // Unset fields are not serialized, so the patch leaves them alone.
                let settings =
                    SleepSettings { after_idle: after_idle.map(str::to_owned), on_visit, ..SleepSettings::default() };
                json!(settings)
            }
            Change::Wake
                if lifecycle_condition(request, LifecycleCondition::Sleeping).is_none()
                    && request.spec.sleep.is_none() =>
            {
                return json!({});
            }
            Change::Wake => {
                // The field has whole seconds, and must change.
                let last = request.spec.sleep.as_ref().and_then(|it| Some(it.woken_at.as_ref()?.0.as_second()));
                let now = Timestamp::now().as_second();
                let time = Timestamp::from_second(now + i64::from(last == Some(now))).unwrap_or_default();
                json!({"requested": null, "interruptJobs": null, "wokenAt": time.to_string()})
            }
        };
        json!({"spec": {"sleep": sleep}})
    }

    /// Waits until a submitted change has its effect, and returns the request.
    pub async fn wait(self, scope: &Scope, submitted: &ClusterRequest) -> Result<ClusterRequest, Failure> {
        let name = submitted.name_any();
        let mut obstacle = None;
        let mut wake = WakeAttempt::default();
        let check = |request: &ClusterRequest| {
            let status = request.status.as_ref();
            if status.and_then(|status| status.observed_generation) < submitted.metadata.generation {
                return WaitStatus::Pending("waiting for the platform".to_owned());
            }
            let progress = self.progress(request);
            let progress = if matches!(self, Change::Wake) { wake.observe(request).and(progress) } else { progress };
            progress.unwrap_or_else(|found| {
                obstacle = Some(found);
                WaitStatus::Done
            })
        };
        let request = wait::until(scope.api(), &name, scope.deadline(), check).await?;
        match obstacle {
            None => Ok(request),
            Some(Obstacle::Reported(message)) => Err(anyhow!("cluster {name}: {message}").into()),
            Some(Obstacle::Unhealthy) => Err(anyhow!(describe_unhealthy(scope, &request).await).into()),
        }
    }

    /// Returns an error if waiting cannot help.
    fn progress(self, request: &ClusterRequest) -> Result<WaitStatus, Obstacle> {
        let reported = self.reported_progress(request).map_err(Obstacle::Reported)?;
        let concerns_pods = matches!(self, Change::Sleep { .. } | Change::Wake);
        if !concerns_pods {
            return Ok(reported);
        }

        // Only a healthy Cluster reports its Pods. The condition `Sleeping` of another is stale or missing.
        let ready = request.status.as_ref().and_then(|it| conditions::find(&it.conditions, ConditionType::Ready));
        let Some(ready) = ready else { return Ok(reported) };
        match RequestReadyReason::from_text(&ready.reason) {
            Some(
                RequestReadyReason::ClusterReady
                | RequestReadyReason::ClusterDeleting
                | RequestReadyReason::WaitingForRelease,
            ) => Ok(reported),
            Some(RequestReadyReason::ClusterUnhealthy) => Err(Obstacle::Unhealthy),
            Some(RequestReadyReason::ClusterLost | RequestReadyReason::CopyFailed) => {
                Err(Obstacle::Reported(ready.message.clone()))
            }
            // The Cluster is being created, or its control plane starts again.
            _ => Ok(WaitStatus::Pending(ready.message.clone())),
        }
    }

    /// Returns the progress according to the condition of the change, or its message if waiting cannot help.
    fn reported_progress(self, request: &ClusterRequest) -> Result<WaitStatus, String> {
        let is_upgrade = matches!(self, Change::Upgrade { .. });
        let type_ = if is_upgrade { LifecycleCondition::VersionApplied } else { LifecycleCondition::Sleeping };
        let (reason, message) =
            lifecycle_condition(request, type_).map(|(reason, text)| (reason, text.to_owned())).unzip();
        let status = request.status.clone().unwrap_or_default();
        Ok(match (self, reason) {
            (
                Change::Wake,
                Some(LifecycleReason::SleepNotSupported | LifecycleReason::KeptAwake | LifecycleReason::AwaitingVisit)
                | None,
            )
            | (Change::Sleep { .. }, Some(LifecycleReason::SleepRequested)) => WaitStatus::Done,
            (
                _,
                Some(
                    LifecycleReason::UpgradeRejected
                    | LifecycleReason::NewerVersion
                    | LifecycleReason::SleepNotSupported
                    | LifecycleReason::StateDamaged,
                ),
            ) => {
                return Err(message.unwrap_or_default());
            }
            (Change::IdleSleep { .. }, _) => WaitStatus::Done,
            // The message of the sleep would advise the command that is running.
            (Change::Wake, Some(LifecycleReason::SleepRequested)) => {
                WaitStatus::Pending("waiting for the platform".to_owned())
            }
            (Change::Upgrade { .. }, None) if ConditionType::Ready.is_true(&status.conditions) => WaitStatus::Done,
            (Change::Upgrade { .. }, None) => WaitStatus::Pending(status.message),
            _ => WaitStatus::Pending(message.unwrap_or_else(|| "waiting for the platform".to_owned())),
        })
    }

    /// Describes the result of [`Self::wait`].
    pub fn describe(self, request: &ClusterRequest) -> String {
        let name = request.name_any();
        match self {
            Change::Upgrade { .. } => {
                format!("Cluster {name} runs Kubernetes {}.", granted(request).map_or("", |granted| &granted.version))
            }
            Change::Sleep { .. } => {
                format!("Cluster {name} sleeps. It keeps its API and its volumes, but not the data in emptyDir.")
            }
            Change::IdleSleep { .. } => {
                let settings = request.spec.sleep.clone().unwrap_or_default();
                let effect = describe_idle_sleep(&name, &settings);
                if settings.requested {
                    return format!("{effect} It now sleeps on command, so first wake it with `allot wake cluster`.");
                }
                effect
            }
            Change::Wake => format!("Cluster {name} is awake."),
        }
    }
}

/// The reason why waiting for a change cannot help.
#[derive(Debug, PartialEq)]
enum Obstacle {
    /// The request's status explains it with this message.
    Reported(String),
    /// The platform does not know the state of the Pods. Only the Cluster has the cause.
    Unhealthy,
}

/// Returns the error message for a sleep or a wake of an unhealthy cluster.
async fn describe_unhealthy(scope: &Scope, request: &ClusterRequest) -> String {
    let name = request.name_any();
    let cluster = bound_cluster::cluster(&scope.platform, request).await;
    let cause = match cluster.as_ref().and_then(bound_cluster::health_problem) {
        Some(problem) => format!(": {problem}"),
        None => "; ask an administrator to run `allot doctor`".to_owned(),
    };

    format!(
        "cluster {name} is not healthy, so the state of its Pods is unknown{cause}\n\
         hint: the change stays requested. To follow it, run `allot explain cluster {}`.",
        scope.arguments(&name)
    )
}

/// The last report of a wake that a command waits for.
#[derive(Default)]
struct WakeAttempt {
    message: Option<String>,
}

impl WakeAttempt {
    /// Returns an error if the cluster falls asleep again, which it does an idle time after its Pods have failed.
    fn observe(&mut self, request: &ClusterRequest) -> Result<(), Obstacle> {
        match (lifecycle_condition(request, LifecycleCondition::Sleeping), &self.message) {
            (Some((LifecycleReason::Waking, message)), _) => self.message = Some(message.to_owned()),
            (Some((LifecycleReason::StoppingPods | LifecycleReason::Idle, _)), Some(message)) => {
                return Err(Obstacle::Reported(format!("it sleeps again before its Pods were ready: {message}")));
            }
            _ => {}
        }
        Ok(())
    }
}

/// Says when a cluster with these settings sleeps, and what wakes it.
pub fn describe_idle_sleep(name: &str, settings: &SleepSettings) -> String {
    let on_visit = settings.on_visit == Some(true);
    match settings.after_idle.as_deref() {
        Some(SleepSettings::NEVER) => format!("Cluster {name} does not sleep when it is idle."),
        time if on_visit => format!(
            "Cluster {name} sleeps after two idle times{} without a visit, and then loses the data in emptyDir. A visit \
             to one of its URLs wakes it, but most writes do not.",
            time.map(|time| format!(" of {time}")).unwrap_or_default()
        ),
        Some(time) => {
            let exception = if settings.on_visit.is_none() { ", unless its Purpose sets wakeOnVisit" } else { "" };
            format!(
                "Cluster {name} sleeps after {time} without a write or a connection to a Pod, and then loses the data in \
                 emptyDir. HTTP traffic neither keeps it awake nor wakes it{exception}."
            )
        }
        None => format!("Cluster {name} does not wake on a visit."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_with_reason(reason: LifecycleReason) -> ClusterRequest {
        let condition = json!({"type": "Sleeping", "status": "False", "reason": reason.as_str(), "message": "",
            "lastTransitionTime": "2027-01-01T00:00:00Z"});
        let request = json!({"metadata": {"name": "dev"}, "spec": {"purposes": ["mcp"]},
            "status": {"conditions": [condition]}});
        serde_json::from_value(request).unwrap()
    }

    #[test]
    fn cluster_that_awaits_a_visit_is_awake() {
        let request = request_with_reason(LifecycleReason::AwaitingVisit);
        assert_eq!(allotment_views::request::lifecycle_state(&request), None);
        assert!(matches!(Change::Wake.progress(&request), Ok(WaitStatus::Done)));
        assert!(matches!(Change::Sleep { interrupts_jobs: false }.progress(&request), Ok(WaitStatus::Pending(_))));
        for reason in [LifecycleReason::Idle, LifecycleReason::Waking] {
            assert!(matches!(Change::Wake.progress(&request_with_reason(reason)), Ok(WaitStatus::Pending(_))));
        }
    }

    #[test]
    fn only_a_healthy_cluster_confirms_a_wake_or_a_sleep() {
        let sleep = Change::Sleep { interrupts_jobs: false };
        for (change, stale) in
            [(Change::Wake, LifecycleReason::AwaitingVisit), (sleep, LifecycleReason::SleepRequested)]
        {
            let progress = |reason: &str| {
                let ready = json!({"type": "Ready", "status": "False", "reason": reason, "message": "",
                    "lastTransitionTime": "2027-01-01T00:00:00Z"});
                let mut request = request_with_reason(stale);
                request.status.as_mut().unwrap().conditions.push(serde_json::from_value(ready).unwrap());
                change.progress(&request)
            };

            assert!(matches!(progress("ClusterUnhealthy"), Err(Obstacle::Unhealthy)));
            assert!(matches!(progress("ClusterLost"), Err(Obstacle::Reported(_))));
            assert!(matches!(progress("Starting"), Ok(WaitStatus::Pending(_))));
        }
    }

    #[test]
    fn wake_fails_if_the_cluster_falls_asleep_again() {
        let mut wake = WakeAttempt::default();
        assert_eq!(wake.observe(&request_with_reason(LifecycleReason::Idle)), Ok(()));
        assert_eq!(wake.observe(&request_with_reason(LifecycleReason::Waking)), Ok(()));
        assert!(wake.observe(&request_with_reason(LifecycleReason::Idle)).is_err());
    }

    #[test]
    fn sleep_on_command_promises_no_wake_on_a_visit() {
        let sleep = json!({"requested": true, "onVisit": true});
        let request = json!({"metadata": {"name": "dev"}, "spec": {"purposes": ["mcp"], "sleep": sleep}});
        let request = serde_json::from_value(request).unwrap();
        let change = Change::IdleSleep { after_idle: None, on_visit: Some(true) };
        assert!(change.describe(&request).contains("allot wake cluster"));
        assert!(!allotment_views::request::wakes_on_visit(&request, &[]));
    }

    #[test]
    fn findings_of_an_upgrade_are_recognized_with_and_without_a_code() {
        assert_eq!(upgrade_finding("a webhook does not accept this"), None);
        assert_eq!(upgrade_finding("ObjectNotAccepted: any words"), Some("any words"));
        assert_eq!(upgrade_finding("would stay Granted on Cluster a/b"), None);
    }
}
