//! Lets a logical cluster pass the checks of a host, so that tests can get virtual clusters without a kubelet.
//!
//! A node [with volumes](SimulatedNode::with_volumes) also runs the commands of transfer Pods for real.

mod changes;
mod container;
mod exec;
mod gateway;
mod ingress;
mod storage;
mod transfer_pods;

use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use tokio::task::JoinSet;

pub use self::changes::Changes;
use self::gateway::Gateway;
pub use self::ingress::{ENDPOINTS_CONTROLLER, PODS_CONTROLLER};
pub use self::storage::{Stall, Storage, Volume};

const NODE_NAME: &str = "simulated";

/// A ready Node that reports a passed probe until it is dropped. It runs no tenant's Pod.
///
/// It needs a runtime with a worker thread if the test blocks on `allot create host`.
pub struct SimulatedNode {
    tasks: JoinSet<()>,
    storage: Option<Arc<Storage>>,
}

impl SimulatedNode {
    /// Creates the Node.
    ///
    /// # Panics
    /// Panics if the host rejects it.
    pub async fn start(host: Client) -> Self {
        let status = json!({"conditions": [{"type": "Ready", "status": "True"}],
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "allocatable": {"pods": "100", "cpu": "8", "memory": "16Gi"}});
        let metadata = json!({"name": NODE_NAME, "labels": {"kubernetes.io/os": "linux"}});
        let node: Node = serde_json::from_value(json!({"metadata": metadata, "status": status})).expect("a Node");
        Api::all(host.clone()).create(&PostParams::default(), &node).await.expect("the host accepts the Node");
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut changes = Changes::watch(&host);
            loop {
                // The host is unavailable while its platform restarts.
                let _ = finish_probes(&host).await;
                changes.wait().await;
            }
        });
        SimulatedNode { tasks, storage: None }
    }

    /// Creates a Node that keeps volumes in `dir`, and starts transfer Pods once the test has bound their claims.
    ///
    /// A logical cluster has no `exec`, so this rewrites the host's `kubeconfig` to lead through a gateway that has.
    /// Mark the test `#[ignore = "needs root and the transfer image"]`.
    ///
    /// # Panics
    /// Panics if the kubeconfig has no token.
    pub async fn with_volumes(kubeconfig: &Path, dir: &Path) -> Self {
        let storage = Arc::new(Storage::new(dir));
        let gateway = Gateway::connect(kubeconfig, storage.clone()).await.expect("a connection to the host");
        let host = gateway.administrator.clone();
        let mut node = SimulatedNode::start(host.clone()).await;
        node.tasks.spawn(gateway.listen(kubeconfig).await.expect("the gateway listens"));
        node.tasks.spawn(async move {
            let mut changes = Changes::watch(&host);
            loop {
                let _ = transfer_pods::start_pending(&host).await;
                changes.wait().await;
            }
        });
        node.storage = Some(storage);
        node
    }

    /// Returns the node's volumes.
    ///
    /// # Panics
    /// Panics unless the node was started [with volumes](Self::with_volumes).
    pub fn storage(&self) -> &Storage {
        self.storage.as_deref().expect("a node with volumes")
    }
}

async fn finish_probes(host: &Client) -> kube::Result<()> {
    let ended = |name: &str, message: &str| {
        json!([{"name": name, "image": "busybox", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"terminated": {"exitCode": 0, "message": message}}}])
    };
    let pending = ListParams::default().labels("probe").fields("status.phase=Pending");
    for pod in Api::<Pod>::all(host.clone()).list(&pending).await? {
        let pods = Api::<Pod>::namespaced(host.clone(), &pod.namespace().unwrap_or_default());
        let report = match ingress::visits_of(&pod) {
            Some(visits) => ingress::send_visits(host, &pod, visits).await?,
            None => Some("platform\nopen\ningress\negress\n".to_owned()),
        };
        let Some(report) = report else { continue };

        let containers = ended("probe", &report);
        let mut status = json!({"phase": "Succeeded", "containerStatuses": containers});
        if tries_visit_port(&pod) {
            status["initContainerStatuses"] = ended("resolver", "visits\n");
        }
        pods.patch_status(&pod.name_any(), &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await?;
    }
    Ok(())
}

/// Returns whether a Pod is the probe's target on a host that listens for visits.
fn tries_visit_port(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
    containers.flat_map(|container| container.env.iter().flatten()).any(|variable| variable.name == "VISIT_PORT")
}
