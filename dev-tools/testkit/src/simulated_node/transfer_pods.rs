//! Schedules and starts the transfer Pods of a simulated node.

use allotment_fields::Fields as _;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use super::NODE_NAME;

/// Starts each pending Pod that has the transfer image, once its claims are bound.
///
/// The node cannot pull the tag `missing`.
pub(super) async fn start_pending(host: &Client) -> kube::Result<()> {
    let pending = ListParams::default().fields("status.phase=Pending");
    for pod in Api::<Pod>::all(host.clone()).list(&pending).await? {
        let namespace = pod.namespace().unwrap_or_default();
        let name = pod.name_any();
        let pod = json!(pod);
        if !is_transfer_pod(&pod) || !are_claims_bound(host, &namespace, &pod).await? {
            continue;
        }
        let pods = Api::<Pod>::namespaced(host.clone(), &namespace);
        if pod["spec"]["nodeName"].is_null() {
            let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name},
                "target": {"name": NODE_NAME}});
            pods.create_subresource::<_, Value>("binding", &name, &PostParams::default(), &binding).await?;
        }
        let patch = json!({"metadata": {"uid": pod["metadata"]["uid"]}, "status": next_status(&pod)});
        pods.patch_status(&name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    }
    Ok(())
}

fn is_transfer_pod(pod: &Value) -> bool {
    pod.list("spec.containers").iter().all(|it| it.text("image").contains("debian"))
}

fn claim_names(pod: &Value) -> Vec<&str> {
    let names = pod.list("spec.volumes").iter().map(|volume| volume.text("persistentVolumeClaim.claimName"));
    names.filter(|name| !name.is_empty()).collect()
}

async fn are_claims_bound(host: &Client, namespace: &str, pod: &Value) -> kube::Result<bool> {
    let claims = Api::<PersistentVolumeClaim>::namespaced(host.clone(), namespace);
    for name in claim_names(pod) {
        let claim = json!(claims.get_opt(name).await?);
        // A kubelet does not mount a claim that is being deleted.
        if claim["status"]["phase"] != "Bound" || !claim["metadata"]["deletionTimestamp"].is_null() {
            return Ok(false);
        }
    }
    Ok(true)
}

fn next_status(pod: &Value) -> Value {
    let container = &pod["spec"]["containers"][0];
    if !container.text("image").ends_with(":missing") {
        return running_status(pod);
    }
    let waiting = json!({"reason": "ErrImageNeverPull", "message": "the image is not present"});
    json!({"containerStatuses": [{"name": container["name"], "image": container["image"], "imageID": "", "ready": false,
        "restartCount": 0, "state": {"waiting": waiting}}]})
}

fn running_status(pod: &Value) -> Value {
    let started = &pod["metadata"]["creationTimestamp"];
    let mut containers = Vec::new();
    for container in pod.list("spec.containers") {
        containers.push(json!({"name": container["name"], "image": container["image"], "imageID": "", "ready": true,
            "started": true, "restartCount": 0, "state": {"running": {"startedAt": started}}}));
    }
    let conditions = ["PodScheduled", "ContainersReady", "Ready"].map(|name| json!({"type": name, "status": "True"}));
    json!({"phase": "Running", "startTime": started, "conditions": conditions, "containerStatuses": containers})
}
