//! The pool controller on a real control plane. The test plays the kubelets.

use std::process::Command;

use allotment_api::controlplanes::names::API_VERSION;
use allotment_api::nodes::names::{POOL_LABEL, REMOVE};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{CertificateParams, DnType, KeyPair};
use serde_json::{Value, json};

use super::fixture::{ADDRESS, PlatformWithNodes, VERSION};
use crate::harness::{ALLOT, Kubectl, output};

const POOL: &str = "get npool a -o jsonpath={.status.replicas}:{.status.conditions[1].reason}";

#[test]
#[ignore = "soak(node): starts a control plane"]
fn a_pool_admits_labels_and_drains_only_its_own_nodes() {
    let Some(mut platform) = PlatformWithNodes::start_with("") else { return };
    let admin = platform.admin();
    for name in ["a", "b"] {
        let network = json!({"address": ADDRESS, "tunnel": false});
        let spec =
            json!({"controlPlane": "demo", "source": {"manual": {}}, "network": network, "labels": {"tier": name}});
        platform.apply(
            &json!({"apiVersion": API_VERSION, "kind": "NodePool", "metadata": {"name": name}, "spec": spec})
                .to_string(),
        );
    }
    admin.wait_for(POOL, "0:WaitingForControlPlane");
    admin.run("apply -f examples/control-planes/demo.yaml");
    admin.wait_for(POOL, "0:WaitingForNodes");
    assert!(platform.allot("explain controlplane demo -n default").contains("allot node join-command"));
    let cluster = platform.connect("demo");
    cluster.wait_for("get deployment coredns -n kube-system -o name", "deployment.apps/coredns");
    assert_eq!(cluster.run("get crds -o name"), "", "the add-ons must not use the cluster's ClusterVersion");

    let allot = |arguments: &str| output(cluster.configure(Command::new(ALLOT)).args(arguments.split(' ')), "");
    assert!(allot("node join-command").expect_err("two pools").contains("--pool"));
    let [a, b] = ["a", "b"].map(|pool| {
        let command = allot(&format!("node join-command --pool {pool}")).expect("a command");
        let mut config: Value = serde_json::from_str(&cluster.run("config view --raw -o json")).expect("JSON");
        config["users"][0]["user"] = json!({"token": command.split(' ').nth(4)});
        Kubectl::connect(&config.to_string())
    });
    request_certificate(&a, "one", "Approved");
    request_certificate(&b, "one", "Denied");
    create(&cluster, &json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "stray"}}));
    let status = json!({"nodeInfo": {"kubeletVersion": format!("v{VERSION}")}});
    create(&cluster, &json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "one"}, "status": status}));
    cluster.wait_for(&format!("get nodes -l {POOL_LABEL}=a,tier=a -o name"), "node/one");
    request_certificate(&b, "three", "Approved");
    create(&cluster, &json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "three"}, "status": status}));
    delete_pool_with_a_bare_pod(&admin, &cluster);
    request_certificate(&b, "two", "Denied");
    assert!(admin.run("get events").contains("belongs to no pool"));

    admin.run(r#"patch npool a --type=merge -p {"spec":{"addOns":{"disabled":["coredns"]}}}"#);
    cluster.wait_for("get deployments -n kube-system -o name", "");

    cluster.run(r#"run web --image=web:1 --overrides={"spec":{"nodeName":"one"}}"#);
    cluster.run(r#"patch pod web --subresource=status -p {"status":{"phase":"Running"}}"#);
    cluster.run("create pdb web --selector=run=web --min-available=1");
    assert!(allot("delete node stray").expect_err("no pool").contains("belongs to no NodePool"));
    assert!(allot("delete node one --timeout 1s").expect_err("the budget holds").contains(REMOVE));
    admin.wait_until("get npool a -o jsonpath={..message}", "", |it| it.contains("protects Pod default/web"));

    admin.run(r#"patch npool a --subresource=status --type=merge -p {"status":null}"#);
    platform.restart();
    admin.wait_for(POOL, "1:Draining");
    cluster.run(&format!("annotate node one {REMOVE}-"));
    cluster.wait_for("get node one -o jsonpath={.spec.unschedulable}", "");
    cluster.run("delete pdb web");
    allot("delete node one").expect("nothing blocks the drain");
    assert_eq!(allot("get nodes -o name").expect("a list"), "stray");

    admin.run("delete ncp demo");
    admin.wait_for("get capn -o name", "");
}

/// Deletes the pool `b`, whose node `three` must keep a Pod without a controller until its owner deletes it.
fn delete_pool_with_a_bare_pod(admin: &Kubectl, cluster: &Kubectl) {
    cluster.wait_for(&format!("get nodes -l {POOL_LABEL}=b -o name"), "node/three");
    cluster.wait_for("get serviceaccount default -o name", "serviceaccount/default");
    cluster.run(r#"run bare --image=web:1 --overrides={"spec":{"nodeName":"three"}}"#);

    admin.run("delete npool b --wait=false");
    admin.wait_until("get npool b -o jsonpath={..message}", "", |it| it.contains("waiting for the Pods default/bare"));
    assert_eq!(cluster.run("get pod bare -o jsonpath={.metadata.deletionTimestamp}"), "");

    cluster.run("delete pod bare --force");
    admin.wait_for("get npool b --ignore-not-found -o name", "");
}

fn create(cluster: &Kubectl, object: &Value) -> String {
    cluster.try_run("create --validate=false -o name -f -", &object.to_string()).expect("the object is created")
}

#[track_caller]
fn request_certificate(holder: &Kubectl, node: &str, verdict: &str) {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, format!("system:node:{node}"));
    params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
    let pem = KeyPair::generate().and_then(|key| params.serialize_request(&key)?.pem()).expect("a request");
    let request = json!({
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"generateName": "csr-"},
        "spec": {
            "request": STANDARD.encode(pem),
            "signerName": "kubernetes.io/kube-apiserver-client-kubelet",
            "usages": ["digital signature", "client auth"],
        },
    });
    holder.wait_for(&format!("get {} -o jsonpath={{.status.conditions[0].type}}", create(holder, &request)), verdict);
}
