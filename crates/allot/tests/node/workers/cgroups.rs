//! A local machine without a control plane. That is light enough for `cargo xtask cgroup-v2` to run it under emulation.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind};
use allotment_controllers::nodes::{DesiredMachine, LocalMachines as _};
use allotment_core::controlplanes::ControlPlane;
use allotment_pki::{CertificateAuthority, KeySource as _, RandomKeys};
use allotment_processes::assets::Assets;
use allotment_processes::nodes::{NamespaceMachines, ProgramImage, load_image, stop_all};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

use super::fixture::VERSION;
use crate::harness::{ALLOT, Kubectl};

const TIMEOUT: Duration = Duration::from_secs(600);
/// A static Pod that records its address and serves its memory limit. httpd would serve the cgroup's own file as empty.
const POD: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers:
  - name: web
    image: web:1
    args:
    - sh
    - -c
    - cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes > /node/limit; hostname -i > /node/address; exec httpd -f -h /node
    resources: {limits: {memory: 64Mi}}
    volumeMounts: [{name: node, mountPath: /node}]
  volumes: [{name: node, hostPath: {path: /tmp}}]
"#;
const POD_PIDS_LIMITS: &str = "find /sys/fs/cgroup -regex '.*/pod[^/]*/pids.max' -exec cat {} +";
const LEFTOVERS: &str = "{ find /sys/fs/cgroup -type d; ip link; } | grep -E 'allot-|kubepods'";

#[tokio::test]
#[ignore = "soak(node): starts a machine twice"]
async fn machine_limits_a_pod_and_removes_its_cgroups() {
    if Kubectl::host().is_none() {
        return;
    }
    let dir = tempfile::tempdir().unwrap().keep();
    let assets = Arc::new(Assets::new(std::env::var_os("NODE_PROGRAMS").map(PathBuf::from)));
    let machines = NamespaceMachines::new(&dir, assets.clone(), true).with_executable(ALLOT.into());
    let plane = ControlPlane::of(&NestedControlPlane::new("test", Default::default()), RuntimeKind::Process);
    let plane = ControlPlane { uid: "test".to_owned(), ..plane };
    let local = machines.ensure_network(&plane, Some("10.200.0.0/16")).await.unwrap();

    let (programs, entry_point) = (vec![assets.find_tool("busybox").unwrap()], vec!["busybox".to_owned()]);
    ProgramImage { name: "web:1".to_owned(), programs, scripts: &[], entry_point, user: 0 }
        .write(&dir.join("web.tar"))
        .unwrap();
    load_image(&dir, &plane.uid, &dir.join("web.tar"), None).await.unwrap();
    let root = dir.join("control-planes/test/nodes/machines/a/root");
    fs::create_dir_all(root.join("etc/kubernetes/manifests")).unwrap();
    fs::write(root.join("etc/kubernetes/manifests/web.yaml"), POD).unwrap();

    let network = json!({"apiServer": format!("{}:1", local.address), "podCidr": local.pod_cidr,
        "serviceCidr": "10.96.0.0/16", "dns": "10.96.0.10", "isLocal": true,
        "rootless": local.rootless.map(|has_cgroups| json!({"platformPort": 2, "hasCgroups": has_cgroups}))});
    assert_ne!(local.rootless, Some(false), "the user has no cgroup");
    let desired = DesiredMachine {
        name: "a",
        pool: "test",
        version: VERSION,
        network: &serde_json::from_value(network).unwrap(),
        pod_cidr: Some("10.200.0.0/24"),
        has_pod_network: true,
        mounts: None,
        ca: &new_ca(),
        registry: "registry.test",
        proxy_version: VERSION,
        may_join: true,
    };
    for is_last_start in [false, true] {
        let started = Instant::now();
        while memory_limit(&root) != Some(64 << 20) {
            assert_eq!(machines.ensure(&plane, &desired).await.unwrap().problem, None);
            assert!(started.elapsed() < TIMEOUT, "the Pod's limit is {:?}", memory_limit(&root));
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
        assert_eq!(shell(POD_PIDS_LIMITS), "4096");
        assert_eq!(shell(LEFTOVERS).contains(".scope/kubepods"), Path::new("/run/systemd/system").exists());
        if is_last_start {
            machines.purge(&plane).await.unwrap();
        } else {
            assert_eq!(stop_all(&dir).await.unwrap(), 1);
            fs::remove_file(root.join("tmp/address")).unwrap();
        }
        assert_eq!(shell(LEFTOVERS), "");
    }
}

fn memory_limit(root: &Path) -> Option<u64> {
    let address = fs::read_to_string(root.join("tmp/address")).ok()?;
    // An ordinary user's machine has no route to the Pod.
    if !rustix::process::geteuid().is_root() {
        return fs::read_to_string(root.join("tmp/limit")).ok()?.trim().parse().ok();
    }
    shell(&format!("timeout 10 busybox wget -qO- http://{}/limit", address.trim())).parse().ok()
}

fn new_ca() -> Secret {
    let (key, now) = (RandomKeys.generate().expect("a key"), allotment_system::env::now().as_second());
    let ca = CertificateAuthority::new("test", key, now, 24 * 3600).expect("a CA");
    let data = [("tls.crt", ca.certificate().to_pem()), ("tls.key", ca.pair().key_pem().to_string())];
    let data = data.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())));
    Secret { data: Some(data.into()), ..Secret::default() }
}

/// Returns a script's output, even if it fails.
fn shell(script: &str) -> String {
    let output = Command::new("sh").args(["-c", script]).output().expect("the shell starts");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
