//! The kubernetes runtime, with upstream etcd, kube-apiserver and kube-controller-manager in Pods.

use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::controlplanes::names::API_VERSION;
use allotment_core::controlplanes::Channels;
use serde_json::{Value, json};

use crate::harness::{Kubectl, allot, import_image, import_image_with};

const WRITE_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const KUBECONFIG: &str = "get secret c-kubeconfig -o go-template={{.data.value|base64decode}}";
const DATA_LOSS: &str = r#"get ncp c -o jsonpath={.status.conditions[?(@.type=="DataLoss")].status}"#;

/// Imports local programs under the names of the images in the templates.
pub(crate) fn import_images() {
    static IMPORTED: Once = Once::new();
    IMPORTED.call_once(|| {
        let programs = PathBuf::from(std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set"));
        for kind in ComponentKind::REFERENCED {
            let version = Channels::embedded().head(kind, "stable").expect("a version");
            let tag = if kind == ComponentKind::Etcd { format!("{version}-0") } else { format!("v{version}") };
            let extra = (kind == ComponentKind::Etcd).then(|| programs.join("etcdutl"));
            let name = format!("registry.k8s.io/{}:{tag}", kind.program());
            import_image_with(&name, &programs.join(kind.program()), extra.as_deref());
        }
        // BusyBox's shell has the other commands built in.
        let [assets, node] =
            ["NODE_ASSETS", "ALLOTMENT_NODE"].map(|name| PathBuf::from(std::env::var_os(name).expect(name)));
        std::os::unix::fs::symlink(assets.join("debian/bin/busybox"), node.join("sh")).expect("a link");
        import_image("registry.k8s.io/build-image/debian-base:bookworm-v1.0.6", &node.join("sh"));
    });
}

/// Creates control plane `c` in a new namespace, exposed on a node port, and connects to it.
fn create(host: &Kubectl, etcd_replicas: u32, port: u16) -> Kubectl {
    import_images();
    let object = |kind: &str, spec: Value| json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": "c"}, "spec": spec});
    let expose = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "c-apiserver"},
        "spec": {"type": "NodePort", "ports": [{"port": 6443, "nodePort": port}]}});
    // An API server that has lost its etcd uses the whole grace period.
    let stop_soon = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "c-apiserver"},
        "spec": {"template": {"spec": {"terminationGracePeriodSeconds": 3}}}});
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": host.namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}},
        object("NestedEtcd", json!({"replicas": etcd_replicas})),
        object("NestedAPIServer", json!({"patches": [expose, stop_soon]})),
        object("NestedControllerManager", json!({})),
        object("NestedControlPlane", json!({"etcd": {"name": "c"}, "apiserver": {"name": "c"},
            "controllerManager": {"name": "c"}, "controlPlaneEndpoint": {"host": "10.244.0.1", "port": port}})),
    ]});
    host.try_run("create -f -", &objects.to_string()).expect("the objects are created");
    host.wait_for("get ncp c -o jsonpath={.status.ready}", "true");
    let guest = Kubectl::connect(&host.run(KUBECONFIG));
    assert_eq!(guest.run("config view -o jsonpath={..server}"), format!("https://10.244.0.1:{port}"));
    guest.wait_for("create deployment kept --image=none -o name", "deployment.apps/kept");
    guest
}

pub(crate) fn scale_etcd(host: &Kubectl, replicas: u32) {
    host.run(&format!(r#"patch netcd c --type=merge -p {{"spec":{{"replicas":{replicas}}}}}"#));
    wait_for_etcd(host, replicas);
}

pub(crate) fn wait_for_etcd(host: &Kubectl, replicas: u32) {
    let members: Vec<_> = (0..replicas).map(|ordinal| format!("c-etcd-{ordinal}")).collect();
    let expected = format!("{}:{}", replicas > 0, members.join(" "));
    host.wait_for("get netcd c -o jsonpath={.status.ready}:{.status.members[*].name}", &expected);
}

fn lose_first_volume(host: &Kubectl) {
    host.run("delete pvc data-c-etcd-0 --wait=false");
    host.run("delete pod c-etcd-0 --timeout=5m");
    host.wait_for("get netcd c -o jsonpath={.status.ready}", "false");
}

pub(crate) fn delete(host: &Kubectl) {
    host.run("delete ncp c --wait=false");
    host.wait_for("get ncp,netcd,nkas,nkcm,statefulsets,pods,services,pvc,pdb,secrets -o name", "");
}

/// Writes to the cluster while `work` runs, and checks that every acknowledged write survives.
fn with_writes(guest: &Kubectl, work: impl FnOnce() + Send) {
    let mut acknowledged = Vec::new();
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        for number in (0..).take_while(|_| !work.is_finished()) {
            acknowledged.extend(guest.try_run(&format!("create configmap write-{number} -o name"), ""));
            std::thread::sleep(WRITE_INTERVAL);
        }
    });
    assert!(!acknowledged.is_empty());
    guest.wait_for("get deployment kept -o name", "deployment.apps/kept");
    let stored = guest.run("get configmaps -o name");
    acknowledged.retain(|name| stored.lines().all(|line| line != name));
    assert_eq!(acknowledged, [""; 0], "acknowledged writes were lost");
}

#[test]
#[ignore = "needs a kubelet"]
fn scales_and_heals_but_never_starts_empty() {
    let Some(host) = Kubectl::node("lifecycle") else { return };
    let guest = create(&host, 1, 30001);
    guest.wait_for("get pods -o jsonpath={..ownerReferences[0].kind}", "ReplicaSet");

    with_writes(&guest, || {
        let identities = "get pods c-etcd-0 c-apiserver-0 -o jsonpath={.items[*].metadata.uid}{..restartCount}";
        let before = host.run(identities);
        scale_etcd(&host, 3);
        assert_eq!(host.run(identities), before, "scaling restarted a Pod");
        host.wait_for("get pdb c-etcd -o jsonpath={.status.disruptionsAllowed}", "1");
        lose_first_volume(&host);
        wait_for_etcd(&host, 3);
        // Only the replaced member remains, so it must have received everything.
        scale_etcd(&host, 1);
        host.wait_for("get pvc,pdb -o name", "persistentvolumeclaim/data-c-etcd-0");
    });

    let dir = tempfile::tempdir().expect("a directory");
    let backup = dir.path().join("backup").display().to_string();
    host.allot(&format!("cp backup c {backup}"));
    lose_first_volume(&host);
    host.wait_for(DATA_LOSS, "True");
    allot(&format!("cp restore {backup}"));
    guest.wait_for("get deployment kept -o name", "deployment.apps/kept");
    delete(&host);
}

#[test]
#[ignore = "soak(node): takes minutes"]
fn data_survives_five_members_sleep_and_rotation() {
    let Some(host) = Kubectl::node("soak") else { return };
    let guest = create(&host, 3, 30002);
    with_writes(&guest, || {
        scale_etcd(&host, 5);
        scale_etcd(&host, 0);
        scale_etcd(&host, 1);
        host.run("delete netcd c --timeout=5m");
        let etcd = json!({"apiVersion": API_VERSION, "kind": "NestedEtcd", "metadata": {"name": "c"}, "spec": {}});
        host.try_run("create -f -", &etcd.to_string()).expect("the object is created");
        wait_for_etcd(&host, 1);
    });
    host.run("annotate ncp c controlplane.allotment.dev/rotate=ca");
    host.wait_for(r"get ncp c -o jsonpath={.metadata.annotations.controlplane\.allotment\.dev/rotate}", "");
    Kubectl::connect(&host.run(KUBECONFIG)).wait_for("get deployment kept -o name", "deployment.apps/kept");
    delete(&host);
}

#[test]
#[ignore = "soak(node): takes minutes"]
fn requested_cluster_keeps_its_access_through_rotations() {
    let Some((team, planes)) = Kubectl::node("team-a").zip(Kubectl::node("allot-planes")) else { return };
    import_images();
    let create = "create cluster real --trait infrastructure/vendor/nested --timeout=5m --static --write-kubeconfig -";
    let guest = Kubectl::connect(&team.allot(create));
    guest.wait_for("create deployment kept --image=none -o name", "deployment.apps/kept");
    guest.wait_for("get pods -o jsonpath={..ownerReferences[0].kind}", "ReplicaSet");

    let name = planes.run("get ncp -o jsonpath={.items[0].metadata.name}");
    for target in ["ca", "sa"] {
        planes.allot(&format!("certs {name} --rotate {target}"));
    }
    assert!(guest.try_run("get pods", "").is_err_and(|error| error.contains("unknown authority")));
    let guest = Kubectl::connect(&team.allot("access real --wait"));
    guest.wait_for("get deployment kept -o name", "deployment.apps/kept");

    team.allot("delete cluster real");
    planes.wait_for("get ncp,statefulsets,pods,pvc -o name", "");
}
