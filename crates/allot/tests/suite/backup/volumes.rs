//! The volumes and the access of a virtual cluster whose lifetime comes from a backup.

use std::time::Instant;

use allotment_api::names::API_VERSION;
use allotment_api::requests::ClusterRequest;
use allotment_testkit::ports;
use allotment_testkit::simulated_node::SimulatedNode;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Secret};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::check;
use crate::garden::Garden;
use crate::garden::Verb::{Create, Delete, Merge};
use crate::harness::{
    Server, TestEnv, allot, client_from, code, create, eventually, is_external, kube_apiserver_in_soak,
    wait_for_deletion,
};

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"namespace": "default", "name": name}, "spec": spec})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn restored_deadline_ends_all_access_and_keeps_the_volume() {
    kube_apiserver_in_soak!();
    let (env, host_env) = (TestEnv::new(), TestEnv::new());
    let mut up = allot(&host_env);
    up.arg("up").arg("--kubeconfig").arg(host_env.kubeconfig());
    let (server, _host_server) = (Server::start(&env).await, Server::launch(&host_env, up, "log").await);
    let kubeconfig = check(&host_env, "create cluster host --static --write-kubeconfig -", 0, "");
    std::fs::write(env.path().join("host"), &kubeconfig).expect("a file");
    let host = client_from(&kubeconfig).await;
    let _node = SimulatedNode::start(host.clone()).await;
    let class = json!({"metadata": {"name": "disk", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "example.com/disk"});
    create(&Api::<StorageClass>::all(host.clone()), class).await;
    // An EndpointSlice cannot hold a loopback address. The host runs no Pod, so nothing connects to this one.
    let [port] = ports::unused().expect("a port");
    check(&env, &format!("create host lab --host-kubeconfig host --platform-address 192.0.2.1:{port}"), 0, "is ready");

    let garden = Garden::new(&env).await;
    let (admin, tenant) = (&garden.admin, garden.user("tenant").await);
    let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"name": "tenant", "namespace": "default"}, "subjects": [{"kind": "User", "name": "tenant"}],
        "roleRef": {"kind": "ClusterRole", "name": "edit"}});
    let purpose = json!({"apiVersion": API_VERSION, "kind": "Purpose", "metadata": {"name": "short"},
        "spec": {"dedicated": true, "idleGrace": "0s", "maxLifetime": "1h"}});
    admin.can(Create, &binding).await;
    admin.can(Create, &purpose).await;
    admin.wait_for(&purpose, |it| it["status"].is_object()).await;
    let (created, request) = (Instant::now(), object("ClusterRequest", "db", json!({})));
    check(&env, "create cluster db --pods --purpose short", 0, "Created cluster");
    let granted = tenant.wait_for(&request, |it| !it.is_null()).await;
    let name = granted["status"]["clusterRef"]["name"].as_str().expect("a Cluster");
    let rule = json!({"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": ["*"]});
    let direct = json!({"clusterRef": {"name": name}, "permissions": [{"rules": [rule]}], "secretFormat": "Flux"});
    let direct = tenant.can(Create, &object("AccessRequest", "direct", direct)).await;
    let connect = async || {
        tenant.wait_for(&direct, |it| it["status"]["status"] == "Granted").await;
        let secret = Api::<Secret>::namespaced(tenant.0.clone(), "default").get("direct-kubeconfig").await;
        let data = secret.expect("a Secret").data.expect("data");
        Api::<PersistentVolumeClaim>::namespaced(
            client_from(&String::from_utf8_lossy(&data["value"].0)).await,
            "default",
        )
    };
    let claims = connect().await;
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
    create(&claims, json!({"metadata": {"name": "data"}, "spec": spec})).await;
    let copies = Api::<PersistentVolumeClaim>::all(host.clone());
    let copy =
        eventually(async || copies.list(&ListParams::default()).await.expect("a list").items.pop().ok_or("no copy"))
            .await;
    let namespace = copy.namespace().expect("a namespace");
    let copies = Api::<PersistentVolumeClaim>::namespaced(host.clone(), &namespace);
    let bind = Patch::Merge(json!({"spec": {"volumeName": "volume"}}));
    copies.patch(&copy.name_any(), &PatchParams::default(), &bind).await.expect("the copy exists");

    let lifetime = format!("{}s", created.elapsed().as_secs() + 8);
    tenant.can(Merge(json!({"spec": {"lifetime": lifetime}})), &request).await;
    server.interrupt().await;
    check(&env, "backup saved --data-dir data", 0, "Wrote");
    std::fs::remove_dir_all(env.data()).expect("the directory exists");
    // In external mode, the requests are not in the backup.
    let warning = if is_external() { "Restored" } else { "these clusters will expire" };
    check(&env, "restore saved --data-dir data --take-over --keep-access", 0, warning);
    let _server = Server::start(&env).await;

    let cluster = object("Cluster", name, json!({}));
    tenant.wait_for(&direct, |it| it["status"]["reason"] == "NotAllowed").await;
    tenant.wait_for(&cluster, |it| it["status"].to_string().contains("its data stay until")).await;
    assert_eq!(code(claims.get("data").await), 401);
    wait_for_deletion(&Api::<ClusterRequest>::namespaced(admin.0.clone(), "default"), "db").await;
    check(&env, "extend cluster db --by 1h", 1, "the data is kept");
    check(&env, "explain cluster db", 1, "the data is kept");
    let report = allot(&env).env("KUBECONFIG", env.kubeconfig()).arg("doctor").output().expect("the command runs");
    let report = String::from_utf8_lossy(&report.stdout);
    assert!(report.contains("request default/db") && report.contains("its data stay until"), "{report}");

    let reopen = || Merge(json!({"metadata": {"annotations": {"allotment.dev/access-ended": null}}}));
    tenant.cannot(reopen(), &cluster, &["cannot patch"]).await;
    admin.can(reopen(), &cluster).await;
    assert_eq!(code(connect().await.get("data").await), 200);
    assert_eq!(copies.get(&copy.name_any()).await.expect("the copy is kept").uid(), copy.uid());

    tenant.can(Delete, &direct).await;
    admin.can(Delete, &cluster).await;
    wait_for_deletion(&Api::<Namespace>::all(host), &namespace).await;
}
