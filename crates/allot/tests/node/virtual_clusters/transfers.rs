//! A snapshot with volumes on a real kubelet, with the transfer image and a real container runtime.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use rustix::fs::{XattrFlags, getxattr, setxattr};
use serde_json::json;

use super::platform::{BUSYBOX, PlatformWithHost};
use super::workloads::{DATABASE, apply, roll_out};
use crate::harness::Kubectl;

const ACL: &str = "system.posix_acl_access";
/// Lets user 7 write, and the file's group do nothing. Without it, the mode 0660 would let that group in.
const ACL_VALUE: &[u8] = b"\x02\0\0\0\x01\0\x06\0\xff\xff\xff\xff\x02\0\x06\0\x07\0\0\0\x04\0\0\0\xff\xff\xff\xff\
    \x10\0\x06\0\xff\xff\xff\xff\x20\0\0\0\xff\xff\xff\xff";
const OPENSHIFT_USER: u32 = 1_000_680_000;
const RESTARTS: &str = "get pods -o jsonpath={.items[*].status.containerStatuses[0].restartCount}";

/// Returns the node's directory with the volume of the database.
fn volume_of(cluster: &Kubectl) -> PathBuf {
    let name = cluster.run("get pvc data-db-0 -o jsonpath={.spec.volumeName}");
    Kubectl::at("default").run(&format!("get pv {name} -o jsonpath={{.spec.local.path}}")).into()
}

#[test]
#[ignore = "needs a kubelet"]
fn snapshot_keeps_attributes_and_stops_only_pods_with_claims() {
    let Some(platform) = PlatformWithHost::start() else { return };
    let base = platform.create_cluster("base");
    apply(&base, &DATABASE.replace("replicas: 2", "replicas: 1"));
    base.run(&format!("run bystander --image {BUSYBOX} -- sleep 1d"));
    roll_out(&base, "statefulset/db");
    base.run("wait pod/bystander --for condition=Ready");
    base.run("exec bystander -- busybox touch /dev/shm/kept");

    // The hole is larger than the claim.
    let file = volume_of(&base).join("table");
    fs::write(&file, "rows").expect("a file");
    fs::File::options().write(true).open(&file).and_then(|it| it.set_len(8 << 30)).expect("a hole");
    std::os::unix::fs::chown(&file, Some(OPENSHIFT_USER), None).expect("an owner");
    setxattr(&file, ACL, ACL_VALUE, XattrFlags::empty()).expect("an ACL");

    platform.allot("create snapshot golden --cluster base --with-volumes");
    base.wait_for(RESTARTS, "0 1");
    base.run("exec bystander -- busybox ls /dev/shm/kept");

    let copy = Kubectl::connect(&platform.allot("create cluster copy --from golden --static --write-kubeconfig -"));
    roll_out(&copy, "statefulset/db");
    assert_eq!(copy.run("exec db-0 -- busybox head -c 4 /volume/table"), "rows");
    let arrived = volume_of(&copy).join("table");
    let metadata = fs::metadata(&arrived).expect("the file");
    assert_eq!((metadata.uid(), metadata.len(), metadata.blocks() < 100), (OPENSHIFT_USER, 8 << 30, true));
    let mut acl = [0; ACL_VALUE.len()];
    getxattr(&arrived, ACL, &mut acl).expect("the ACL");
    assert_eq!(acl, ACL_VALUE);

    platform.allot("delete snapshot golden");
    platform.delete_clusters(&["base", "copy"]);
}

#[test]
#[ignore = "soak(node): waits for a failed mount"]
fn failed_mount_names_its_cause() {
    let Some(platform) = PlatformWithHost::start() else { return };
    let host = Kubectl::at("default");
    let add_volume = |name: &str, kind: &str| {
        let spec = json!({"storageClassName": "flaky", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
            "hostPath": {"path": format!("/var/lib/{name}"), "type": kind}});
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec});
        apply(&host, &volume.to_string());
    };
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "flaky"},
        "provisioner": "kubernetes.io/no-provisioner"});
    apply(&host, &class.to_string());
    platform.allot("create host lab --storage-class flaky");

    add_volume("flaky-source", "DirectoryOrCreate");
    let base = platform.create_cluster("base");
    let database = DATABASE.replace("replicas: 2", "replicas: 1");
    apply(&base, &database.replace("{accessModes", "{storageClassName: flaky, accessModes"));
    roll_out(&base, "statefulset/db");

    add_volume("flaky-target", "Directory");
    let unfinished = platform.try_allot("create snapshot golden --cluster base --with-volumes --timeout 1s");
    unfinished.expect_err("the target cannot be mounted");
    let status = "get clustersnapshot golden -o jsonpath={.status}";
    platform.admin().wait_until(status, "", |status| status.contains("is not a directory"));

    platform.allot("delete snapshot golden");
    roll_out(&base, "statefulset/db");
    platform.delete_clusters(&["base"]);
    host.run("delete pv/flaky-source pv/flaky-target storageclass/flaky --wait=false");
}
