//! `allot sleep cluster` and `allot wake cluster`.

use allotment_api::reasons::LifecycleReason;
use allotment_client::clusters::changes::Change;
use allotment_client::connection::Target;
use allotment_system::exit::Outcome;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};

use super::change::run;
use crate::cli::{ChangedCluster, NodeCluster, SleepCluster};
use crate::output::{self, note};

const MAX_REPORTED_PODS: usize = 5;

pub(crate) async fn sleep(target: &Target, arguments: SleepCluster) -> Outcome {
    let after_idle = arguments.after_idle.as_deref();
    let on_visit = arguments.wake_on_visit;
    let changes_settings = after_idle.is_some() || on_visit.is_some();
    let change = if changes_settings {
        Change::IdleSleep { after_idle, on_visit }
    } else {
        Change::Sleep { interrupts_jobs: arguments.interrupt_jobs }
    };
    run(target, &arguments.cluster, change).await
}

pub(crate) async fn wake(target: &Target, arguments: ChangedCluster) -> Outcome {
    let outcome = run(target, &arguments, Change::Wake).await;
    // The Pods also explain a timeout.
    if !arguments.no_wait {
        report_unready_pods(target, &arguments).await;
    }
    outcome
}

/// A wake ends after a while even if some Pods do not start. This names them, if the user has access to the cluster.
async fn report_unready_pods(target: &Target, cluster: &ChangedCluster) {
    let selection =
        NodeCluster { cluster: Some(cluster.object.name.clone()), namespace: cluster.object.namespace.clone() };
    let Ok(connection) = super::selection::connect(target, &selection).await else { return };
    let Ok(pods) = Api::<Pod>::all(connection.client).list(&ListParams::default()).await else { return };
    for pod in pods.iter().filter_map(describe_unready).take(MAX_REPORTED_PODS) {
        note(&format!("warning: {}", output::sanitize(&pod)));
    }
}

fn describe_unready(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let is_ready = status.conditions.iter().flatten().any(|it| it.type_ == "Ready" && it.status == "True");
    let has_finished = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    let is_held = status.reason.as_deref() == Some(LifecycleReason::HeldForTransfer.as_str());
    if is_ready || has_finished || is_held || pod.metadata.deletion_timestamp.is_some() {
        return None;
    }
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let reason = containers.find_map(|container| container.state.as_ref()?.waiting.as_ref()?.reason.as_ref());
    let reason = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
    let name = pod.name_any();
    let namespace = pod.namespace().unwrap_or_default();
    Some(format!("Pod {namespace}/{name} is not ready{reason}; see `kubectl describe pod {name} -n {namespace}`"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_pod_that_should_be_ready_is_reported() {
        let describe = |status: Value| {
            let pod = json!({"metadata": {"name": "web", "namespace": "shop"}, "status": status});
            describe_unready(&serde_json::from_value(pod).unwrap())
        };
        let crashing = json!({"name": "web", "image": "", "imageID": "", "ready": false, "restartCount": 3,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}}});
        let warning = describe(json!({"phase": "Running", "containerStatuses": [crashing]})).unwrap();
        assert!(warning.starts_with("Pod shop/web is not ready (CrashLoopBackOff)"), "{warning}");
        assert_eq!(describe(json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]})), None);
        assert_eq!(describe(json!({"phase": "Succeeded"})), None);
        assert_eq!(describe(json!({"phase": "Pending", "reason": "HeldForTransfer"})), None);
    }
}
