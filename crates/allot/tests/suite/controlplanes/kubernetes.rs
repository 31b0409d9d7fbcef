//! The kubernetes runtime's objects on the embedded API server. `tests/node` runs them on a kubelet.

use allotment_api::controlplanes::names::{
    API_VERSION, CONTROL_PLANE_NAME_LABEL, CONTROL_PLANE_UID_LABEL, TRUSTED_KEYS_PREFIX,
};
use allotment_api::controlplanes::{NestedAPIServer, NestedControlPlane, NestedControllerManager, NestedEtcd};
use allotment_api::nodes::{NestedScheduler, NodePool};
use allotment_core::nodes::NodeNetwork;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::Patch;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde_json::{Value, json};

use crate::harness::{Server, TestEnv, client, create, create_namespace, embedded_only, wait_for, wait_for_deletion};

fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(client: &Client) -> Api<K> {
    Api::namespaced(client.clone(), "n")
}

async fn start(env: &TestEnv, flags: &[&str]) -> (Server, Client) {
    let server = Server::start_with(env, &[&["--controlplane-runtime=kubernetes"], flags].concat()).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "n").await;
    (server, admin)
}

async fn create_control_plane(admin: &Client) -> NestedControlPlane {
    let object = |kind: &str, spec: Value| json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": "c"}, "spec": spec});
    create(&api::<NestedEtcd>(admin), object("NestedEtcd", json!({"replicas": 3}))).await;
    create(&api::<NestedAPIServer>(admin), object("NestedAPIServer", json!({}))).await;
    create(&api::<NestedControllerManager>(admin), object("NestedControllerManager", json!({}))).await;
    let references = json!({"etcd": {"name": "c"}, "apiserver": {"name": "c"}, "controllerManager": {"name": "c"}});
    create(&api(admin), object("NestedControlPlane", references)).await
}

async fn create_claim(admin: &Client, uid: &str) {
    let labels = json!({CONTROL_PLANE_NAME_LABEL: "c", CONTROL_PLANE_UID_LABEL: uid});
    let claim = json!({"metadata": {"name": "data-c-etcd-0", "labels": labels},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    create(&api::<PersistentVolumeClaim>(admin), claim).await;
}

async fn wait_for_endpoint(admin: &Client, url: &str) {
    let has_url =
        |secret: &Secret| secret.data.iter().flatten().any(|(_, text)| String::from_utf8_lossy(&text.0).contains(url));
    wait_for(&api(admin), "c-kubeconfig", has_url).await;
}

#[tokio::test]
async fn applies_repairs_and_deletes_workloads() {
    embedded_only!("the test acts as the StatefulSet controller");
    let env = TestEnv::new();
    let flags = ["--controlplane-service-type=LoadBalancer", "--image-registry=mirror.example"];
    let (_server, admin) = start(&env, &flags).await;
    let ncp = create_control_plane(&admin).await;
    let (services, sets) = (api::<Service>(&admin), api::<StatefulSet>(&admin));
    wait_for(&services, "c-apiserver", |_| true).await;
    let address = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": [{"hostname": "c.example"}]}}}));
    services.patch_status("c-apiserver", &Default::default(), &address).await.expect("the write succeeds");
    wait_for_endpoint(&admin, "https://c.example:6443").await;

    for (name, replicas, state) in
        [("c-etcd", 3, "new"), ("c-apiserver", 1, "existing"), ("c-controller-manager", 1, "existing")]
    {
        let set = wait_for(&sets, name, |_| true).await;
        assert!(json!(set).to_string().contains(r#""image":"mirror.example/"#));
        let config = api::<ConfigMap>(&admin).get("c-etcd-members").await.expect("the ConfigMap exists");
        assert_eq!(json!(config.data)["ETCD_INITIAL_CLUSTER_STATE"], state, "when {name} starts");
        let status =
            json!({"observedGeneration": set.metadata.generation, "replicas": replicas, "readyReplicas": replicas});
        sets.patch_status(name, &Default::default(), &Patch::Merge(json!({"status": status})))
            .await
            .expect("the write succeeds");
    }
    wait_for(&api(&admin), "c", NestedControlPlane::is_ready).await;
    let budgets = api::<PodDisruptionBudget>(&admin).list(&Default::default()).await.expect("list succeeds");
    assert_eq!(budgets.iter().map(|budget| budget.name_any()).collect::<Vec<_>>(), ["c-etcd"]);

    let drift = Patch::Merge(json!({"spec": {"replicas": 2}}));
    sets.patch("c-etcd", &Default::default(), &drift).await.expect("the write succeeds");
    wait_for(&sets, "c-etcd", |set| json!(set.spec)["replicas"] == 3).await;

    let claims = api::<PersistentVolumeClaim>(&admin);
    create_claim(&admin, &ncp.uid().expect("a UID")).await;
    api::<NestedEtcd>(&admin).delete("c", &Default::default()).await.expect("the write succeeds");
    wait_for_deletion(&api::<NestedEtcd>(&admin), "c").await;
    assert_eq!(sets.get_opt("c-etcd").await.expect("get succeeds"), None);
    assert_eq!(claims.get("data-c-etcd-0").await.expect("the data stays").metadata.deletion_timestamp, None);
    api::<NestedControlPlane>(&admin).delete("c", &Default::default()).await.expect("the write succeeds");
    wait_for_deletion(&api::<NestedControlPlane>(&admin), "c").await;
    wait_for_deletion(&claims, "data-c-etcd-0").await;
}

#[tokio::test]
async fn leaves_foreign_objects_alone() {
    embedded_only!("`tests/node` covers external mode");
    let env = TestEnv::new();
    let flags = ["--controlplane-service-type=NodePort", "--controlplane-node-address=nodes.example"];
    let (_server, admin) = start(&env, &flags).await;
    create_claim(&admin, "earlier").await;
    let (services, etcds) = (api::<Service>(&admin), api::<NestedEtcd>(&admin));
    let foreign = create(&services, json!({"metadata": {"name": "c-etcd"}, "spec": {"ports": [{"port": 1}]}})).await;
    create_control_plane(&admin).await;
    let reports = |text: &'static str| move |etcd: &NestedEtcd| json!(etcd.status).to_string().contains(text);
    wait_for(&etcds, "c", reports("PersistentVolumeClaim data-c-etcd-0 does not belong")).await;
    api::<PersistentVolumeClaim>(&admin)
        .delete("data-c-etcd-0", &Default::default())
        .await
        .expect("the write succeeds");
    wait_for(&etcds, "c", reports("Service c-etcd does not belong")).await;
    wait_for_endpoint(&admin, "https://nodes.example:3").await;

    api::<NestedControlPlane>(&admin).delete("c", &Default::default()).await.expect("the write succeeds");
    wait_for_deletion(&api::<NestedControlPlane>(&admin), "c").await;
    assert_eq!(services.get("c-etcd").await.expect("the Service stays"), foreign);
}

/// Marks a StatefulSet as ready once it has replicas and a matching Pod template, and returns the template.
async fn roll_out(admin: &Client, name: &str, matches: impl Fn(&str) -> bool) -> String {
    let template = |set: &StatefulSet| json!(set.spec)["template"].to_string();
    let set = wait_for(&api(admin), name, |set| matches(&template(set)) && json!(set.spec)["replicas"] != 0).await;
    let replicas = json!(set.spec)["replicas"].take();
    let status =
        json!({"observedGeneration": set.metadata.generation, "replicas": replicas, "readyReplicas": replicas});
    let patch = Patch::Merge(json!({"status": status}));
    api::<StatefulSet>(admin).patch_status(name, &Default::default(), &patch).await.expect("the write succeeds");
    template(&set)
}

#[tokio::test]
async fn workloads_differ_only_while_a_pool_exists() {
    embedded_only!("the test acts as the StatefulSet controller");
    let env = TestEnv::new();
    let (_server, admin) = start(&env, &[]).await;
    let (planes, pools) = (api::<NestedControlPlane>(&admin), api::<NodePool>(&admin));
    create_control_plane(&admin).await;
    roll_out(&admin, "c-etcd", |_| true).await;
    let apiserver = roll_out(&admin, "c-apiserver", |_| true).await;
    let manager = roll_out(&admin, "c-controller-manager", |_| true).await;
    let ncp = wait_for(&planes, "c", NestedControlPlane::is_ready).await;
    // With any other revision, an upgrade from version 0.2 would restart the API server.
    let keys =
        ["ca", "proxy", "etcd", "sa"].map(|name| ncp.annotations()[&format!("{TRUSTED_KEYS_PREFIX}{name}")].clone());
    assert!(apiserver.contains(&URL_SAFE_NO_PAD.encode(&allotment_pki::sha256(keys.join("\n").as_bytes())[..12])));
    assert!(!apiserver.contains("--kubelet-certificate-authority") && !manager.contains("cidr"));

    // No API server runs here, so the pool's controller must not look for one outside this machine.
    let [closed] = allotment_testkit::ports::unused().expect("a port");
    let endpoint = Patch::Merge(json!({"spec": {"controlPlaneEndpoint": {"host": "127.0.0.1", "port": closed}}}));
    planes.patch("c", &Default::default(), &endpoint).await.expect("the write succeeds");
    let spec = json!({"controlPlane": "c", "source": {"manual": {}}, "network": {"address": "192.0.2.1"}});
    create(&pools, json!({"apiVersion": API_VERSION, "kind": "NodePool", "metadata": {"name": "p"}, "spec": spec}))
        .await;
    let ncp = wait_for(&planes, "c", |ncp| json!(ncp.status).to_string().contains("Joinable")).await;
    assert!(NodeNetwork::of(&ncp).is_err(), "the old API server does not count");
    roll_out(&admin, "c-apiserver", |template| template.contains("proxy-server")).await;
    wait_for(&planes, "c", |ncp| NodeNetwork::of(ncp).is_ok()).await;
    roll_out(&admin, "c-controller-manager", |template| template.contains("--cluster-cidr=10.244.0.0/16")).await;
    roll_out(&admin, "c-scheduler", |template| template.contains("/kube-scheduler:v")).await;
    wait_for(&planes, "c", NestedControlPlane::is_ready).await;

    pools.delete("p", &Default::default()).await.expect("the write succeeds");
    // The pool's controller cannot reach the cluster. The pool is already gone if it had no finalizer yet.
    let _ = pools.patch("p", &Default::default(), &Patch::Merge(json!({"metadata": {"finalizers": null}}))).await;
    roll_out(&admin, "c-apiserver", |template| template == apiserver).await;
    roll_out(&admin, "c-controller-manager", |template| template == manager).await;
    wait_for_deletion(&api::<NestedScheduler>(&admin), "c").await;
    for name in ["c-scheduler", "c-konnectivity"] {
        wait_for_deletion(&api::<Secret>(&admin), name).await;
    }
    wait_for(&planes, "c", |ncp| ncp.is_ready() && !json!(ncp.status).to_string().contains("Joinable")).await;
}
