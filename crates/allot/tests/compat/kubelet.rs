//! Stands in for the scheduler, the kubelet and the provisioner of a recorded host, which is a logical cluster.

use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::Changes;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::objects::get;

/// The label of the copies of a virtual cluster's objects.
const TENANT_LABEL: &str = "virtual.allotment.dev/namespace";
/// The name of the Node that a `SimulatedNode` creates.
const NODE_NAME: &str = "simulated";

/// A task that binds claims and reports tenants' Pods as ready, until it is dropped.
pub(crate) struct Kubelet(JoinHandle<()>);

impl Kubelet {
    pub(crate) fn start(host: Client) -> Self {
        Kubelet(tokio::spawn(async move {
            let mut changes = Changes::watch(&host);
            loop {
                // The platform can delete an object at any time. The next round continues with the others.
                let _ = bind_claims(&host).await;
                let _ = start_pods(&host).await;
                changes.wait().await;
            }
        }))
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Returns a host's Pod for a recorded cluster, whose application has the cluster's name as its image.
pub(crate) async fn find_pod(host: &Client, cluster: &str) -> Option<Value> {
    let pods = get(host, "/api/v1/pods").await;
    pods.list("items").iter().find(|pod| pod["spec"]["containers"][0]["image"] == cluster).cloned()
}

/// Gives each claim a volume that is named after the claim's UID.
async fn bind_claims(host: &Client) -> kube::Result<()> {
    for claim in Api::<PersistentVolumeClaim>::all(host.clone()).list(&ListParams::default()).await? {
        if json!(claim.status)["phase"] == "Bound" {
            continue;
        }

        let claims = Api::<PersistentVolumeClaim>::namespaced(host.clone(), &claim.namespace().unwrap_or_default());
        let status = json!({"phase": "Bound", "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]});
        let bound = Patch::Merge(json!({"spec": {"volumeName": claim.uid()}, "status": status}));
        claims.patch(&claim.name_any(), &PatchParams::default(), &bound).await?;
        claims.patch_status(&claim.name_any(), &PatchParams::default(), &bound).await?;
    }
    Ok(())
}

async fn start_pods(host: &Client) -> kube::Result<()> {
    let pending = ListParams::default().labels(TENANT_LABEL).fields("status.phase=Pending");
    for pod in Api::<Pod>::all(host.clone()).list(&pending).await? {
        let pods = Api::<Pod>::namespaced(host.clone(), &pod.namespace().unwrap_or_default());
        let name = pod.name_any();

        if !json!(pod.spec).has("nodeName") {
            let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name},
                "target": {"name": NODE_NAME}});
            pods.create_subresource::<_, Value>("binding", &name, &PostParams::default(), &binding).await?;
        }

        let status = json!({"phase": "Running", "startTime": pod.creation_timestamp(), "podIP": "10.1.0.1",
            "podIPs": [{"ip": "10.1.0.1"}], "conditions": [{"type": "Ready", "status": "True"}]});
        pods.patch_status(&name, &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await?;
    }
    Ok(())
}
