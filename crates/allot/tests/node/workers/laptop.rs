//! The commands that go from nothing to a Pod on one machine: `create cluster --nodes`, `create host local` and `demo --pods`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use super::fixture::PlatformWithNodes;
use crate::harness::{ALLOT, Kubectl, output};

/// Returns `allot` for a user who has never run it.
fn command(home: &Path, arguments: &str) -> Command {
    let mut command = Command::new(ALLOT);
    command.args(arguments.split(' ')).env("HOME", home).env("TMPDIR", home).env_remove("KUBECONFIG");
    command
}

/// Appends the flag for the channels that list the sandbox's version of Kubernetes.
fn with_channels(arguments: &str) -> String {
    format!("{arguments} --channels={}", std::env::var("NODE_CHANNELS").expect("a sandbox"))
}

/// Lists the sandbox's links, cgroups and Kubernetes programs.
fn machine_state() -> String {
    let script = "ip -brief link | cut -d' ' -f1; find /sys/fs/cgroup/pids/ -type d; \
                  cat /proc/[0-9]*/comm | grep -E 'kube|etcd|containerd|busybox|pasta'; true";
    output(Command::new("sh").args(["-c", script]), "").expect("the listing succeeds")
}

#[test]
#[ignore = "needs a sandbox for nodes"]
fn demo_runs_a_pod_and_leaves_nothing() {
    let Some(_) = Kubectl::host() else { return };
    let (home, before) = (TempDir::new().unwrap(), machine_state());
    assert_eq!(
        output(&mut command(home.path(), &with_channels("demo --pods")), "").as_deref(),
        Ok("Hello from Pod hello")
    );
    assert_eq!((machine_state(), home.path().read_dir().unwrap().count()), (before, 0));
}

#[test]
#[ignore = "soak(node): starts a cluster"]
fn interrupted_demo_leaves_nothing() {
    let Some(_) = Kubectl::host() else { return };
    let (home, before) = (TempDir::new().unwrap(), machine_state());
    let mut demo = command(home.path(), &with_channels("demo --pods")).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(demo.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("built the image")));
    assert_ne!(machine_state(), before);
    output(Command::new("sh").args(["-c", &format!("kill -INT {}", demo.id())]), "").unwrap();
    let rest: Vec<_> = lines.collect();
    assert_eq!(demo.wait().unwrap().code(), Some(130), "{rest:?}");
    assert_eq!((machine_state(), home.path().read_dir().unwrap().count()), (before, 0));
}

#[test]
#[ignore = "soak(node): starts a cluster"]
fn create_cluster_adds_the_flag_and_scales() {
    let Some(_) = Kubectl::host() else { return };
    let (home, before) = (TempDir::new().unwrap(), machine_state());
    let allot = |arguments: &str| output(&mut command(home.path(), arguments), "");
    let up = with_channels("up --detach");
    allot(&up).unwrap();
    allot("create cluster plain").unwrap();
    let error = allot("create cluster real --nodes 2").unwrap_err();
    assert!(error.contains("allot down && allot up --detach --local-nodes"), "{error}");
    allot("down").unwrap();

    let cluster = Kubectl::with_file(home.path().join(".kube/allot/real.kubeconfig"));
    for nodes in [2, 1] {
        allot(&format!("create cluster real --nodes {nodes}")).unwrap();
        let listed = cluster.run("get nodes --no-headers");
        assert_eq!((listed.lines().count(), listed.matches(" Ready ").count()), (nodes, nodes), "{listed}");
    }
    assert!(allot("create cluster plain --nodes 1").unwrap_err().contains("different spec"));
    allot("down").unwrap();
    allot(&up).unwrap();
    let admin = Kubectl::with_file(home.path().join(".local/share/allot/kubeconfig"));
    admin.wait_until("get clusterrequest real -o jsonpath={.status.message}", "", |it| it.contains("--local-nodes"));
    allot("delete cluster real").unwrap();
    assert_eq!(machine_state(), before);
    allot("down").unwrap();
}

#[test]
#[ignore = "soak(node): starts a cluster"]
fn a_cluster_gets_a_deleted_pool_back() {
    let Some(platform) = PlatformWithNodes::start() else { return };
    let cluster = Kubectl::connect(&platform.allot("create cluster real --nodes 1 --static --write-kubeconfig -"));
    let uids = "get nodes -o jsonpath={.items[*].metadata.uid}";
    let before = cluster.run(uids);
    platform.admin().run("delete nodepools --all --namespace allot-planes --wait=false");
    cluster.wait_until(uids, "", |after| !after.is_empty() && after != before);
    platform.allot("create cluster real --nodes 1");
    cluster.wait_until("get nodes --no-headers", "", |listed| listed.contains(" Ready "));
}

#[test]
#[ignore = "soak(node): starts a cluster"]
fn local_host_runs_pods_and_is_removed_with_its_cluster() {
    let Some(platform) = PlatformWithNodes::start() else { return };
    let (admin, before) = (platform.admin(), machine_state());
    platform.allot("create host local");
    platform.allot("create host local");
    let address =
        admin.run("get providerconfigs.virtual.cluster.openmcp.cloud local -o jsonpath={.status.platformAddress}");
    let network = admin.run("get ncp -n allot-planes -o jsonpath={.items[0].metadata.annotations}");
    assert!(network.contains(&format!("\"{}:", address.split_once(':').unwrap().0)), "{address} is not in {network}");

    let cluster = Kubectl::connect(&platform.allot("create cluster dev --pods --static --write-kubeconfig -"));
    cluster.run("create job hello --image localhost/busybox:allot -- busybox echo hello");
    cluster.wait_for("logs job/hello", "hello");
    // CoreDNS becomes ready once it has reached its cluster through the listener.
    cluster.wait_for("get deployment coredns -n kube-system -o jsonpath={.status.readyReplicas}", "1");
    assert!(platform.try_allot("delete host local").unwrap_err().contains("allot delete cluster dev"));
    platform.allot("delete cluster dev --now");
    platform.allot("delete host local");
    assert_eq!(machine_state(), before);
}

#[test]
#[ignore = "soak(node): starts a cluster"]
fn scale_down_keeps_a_node_with_a_hosted_volume() {
    let Some(platform) = PlatformWithNodes::start() else { return };
    let cluster = Kubectl::connect(&platform.allot("create cluster real --nodes 2 --static --write-kubeconfig -"));
    let volume = "{apiVersion: v1, kind: PersistentVolume, metadata: {name: data}, spec: {hostPath: {path: /data}, \
                  capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], claimRef: {namespace: allot-v-1, name: db}}}";
    cluster.try_run("create -f -", &format!("---\n{volume}")).unwrap();
    let admin = platform.admin();
    admin.run(r#"patch clusterrequest real --type merge -p {"spec":{"nodes":1}}"#);
    admin.wait_until("get clusterrequest real -o jsonpath={.status.message}", "", |it| it.contains("HoldsVolumes"));
    assert_eq!(cluster.run("get nodes --no-headers").matches(" Ready ").count(), 2);
    cluster.run("annotate nodes --all cluster.openmcp.cloud/force-delete=true");
    cluster.wait_until("get nodes --no-headers", "", |listed| listed.lines().count() == 1);
}
