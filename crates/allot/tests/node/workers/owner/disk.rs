//! A volume that outgrows its claim on a nearly full disk.

use serde_json::json;

use crate::workers::user::{Laptop, commands_of};

const EVENTS: &str = "kubectl get events --field-selector reason=VolumeOverrun";
const POD_UID: &str = "kubectl get pods --output jsonpath={.items[*].metadata.uid} --selector";

/// Runs a command as root of the node.
fn on_node(laptop: &Laptop, command: &str) {
    let shell = commands_of("docs/tasks/run-local-nodes.md", "nsenter").remove(0);
    laptop.run(&format!("cd $HOME/.local/share/allot/control-planes/*/nodes/machines/*; {shell} -ec '{command}'"));
}

/// Creates a claim and a Deployment, whose Pod writes `mebibytes` to it.
fn fill_volume(laptop: &Laptop, name: &str, request: &str, mebibytes: u32) {
    let metadata = json!({"name": name, "labels": {"test": "disk"}});
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": request}}});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
    let mounts = json!([{"name": "data", "mountPath": "/data"}]);
    let container =
        json!({"name": "main", "image": "busybox:1.37.0", "command": ["sleep", "1d"], "volumeMounts": mounts});
    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": name}});
    let pod = json!({"terminationGracePeriodSeconds": 1, "containers": [container], "volumes": [volume]});
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": pod});
    let spec = json!({"selector": {"matchLabels": {"app": name}}, "template": template});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec});
    laptop.run(&format!("echo '{claim}{deployment}' | kubectl create -f -"));
    let write = format!("kubectl exec deployment/{name} -- dd if=/dev/zero of=/data/file bs=1M count={mebibytes}");
    laptop.wait_for(&write, "records out");
}

/// Leaves a twentieth of a small disk free, with one volume above its claim. Returns the UIDs of both Pods.
pub(super) fn only_warns(laptop: &Laptop) -> Pods {
    on_node(laptop, "mkdir -p /var/lib/volumes; mount -t tmpfs -o size=40m tmpfs /var/lib/volumes");
    fill_volume(laptop, "modest", "32Mi", 28);
    fill_volume(laptop, "greedy", "1Mi", 10);
    let pods = Pods::read(laptop);
    laptop.wait_for(EVENTS, "the volume holds more than the 1Mi that its claim requests");
    assert!(!laptop.run(EVENTS).contains("modest"));
    pods
}

/// Checks that a host with tenants runs no Pod with that volume until the disk has room. It then restores the disk.
pub(super) fn stops_the_pod(laptop: &Laptop, before: &Pods) {
    laptop.wait_for(EVENTS, "stopping the Pod, because persistentvolumeclaim \"greedy\" holds more");
    laptop.wait_for("kubectl get pods --selector app=greedy --output json", "ask an administrator to free space");
    laptop.wait_for(&format!("{POD_UID} app=greedy | grep --invert-match {}", before.greedy), "-");
    laptop.fails("kubectl exec deployment/greedy -- true", &[]);
    assert_eq!(Pods::read(laptop).modest, before.modest);

    on_node(laptop, "mount -o remount,size=80m /var/lib/volumes");
    laptop.wait_for("kubectl exec deployment/greedy -- wc -c /data/file", "10485760");
    laptop.run("kubectl delete deployments,persistentvolumeclaims --selector test=disk");
    on_node(laptop, "umount --lazy /var/lib/volumes");
}

/// The UIDs of the two Pods.
#[derive(Debug, PartialEq)]
pub(super) struct Pods {
    modest: String,
    greedy: String,
}

impl Pods {
    pub(super) fn read(laptop: &Laptop) -> Self {
        let uid = |name: &str| laptop.run(&format!("{POD_UID} app={name}"));
        Pods { modest: uid("modest"), greedy: uid("greedy") }
    }
}
