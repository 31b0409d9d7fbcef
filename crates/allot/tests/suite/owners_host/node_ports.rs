//! Fixed node ports, and the names that only the owner's Pods resolve.

use allotment_api::hosts::INACTIVE;
use allotment_api::requests::Cluster;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;

use super::*;
use crate::harness::kube_apiserver_in_soak;

async fn create_service(cluster: &Client, name: &str, ports: Value) -> kube::Result<Value> {
    let spec = json!({"type": "NodePort", "selector": {"a": "b"}, "ports": ports});
    let service: Service =
        serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec})).expect("a Service");
    Ok(json!(Api::default_namespaced(cluster.clone()).create(&PostParams::default(), &service).await?))
}

async fn wait_for_names(cluster: &Client, is_expected: impl Fn(&str) -> bool + Copy) {
    let config_maps = Api::<ConfigMap>::namespaced(cluster.clone(), "kube-system");
    wait_for(&config_maps, "coredns", |it: &ConfigMap| is_expected(&json!(it.data).to_string())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fixed_port_and_local_names_last_until_the_host_serves_tenants() {
    kube_apiserver_in_soak!();
    let laptop = Laptop::new().await;
    let dev = laptop.create_cluster("dev").await;
    let ports = json!([{"name": "a", "port": 80, "nodePort": 30080}, {"name": "b", "port": 81}]);
    let service = create_service(&dev, "web", ports.clone()).await.expect("the port is free");
    assert_eq!(service["spec"]["ports"][0]["nodePort"], 30080);
    assert_eq!(service["metadata"]["annotations"], Value::Null);
    let on_host = Api::<Service>::all(laptop.host.clone()).list(&ListParams::default()).await.expect("a list");
    assert!(on_host.iter().any(|copy| json!(copy)["spec"]["ports"] == service["spec"]["ports"]), "{service}");

    laptop.platform.operate("create snapshot golden --cluster dev", "");
    let copy = laptop.create_cluster("copy --from golden").await;
    let has_own_port = |it: &Service| json!(it)["spec"]["ports"][0]["nodePort"].as_i64().is_some_and(|it| it != 30080);
    wait_for(&Api::default_namespaced(copy.clone()), "web", has_own_port).await;
    let error = create_service(&copy, "rival", ports).await.expect_err("the port is taken").to_string();
    assert!(error.contains("Service default/web in cluster default/dev has the node port 30080"), "{error}");

    let pod = json!({"metadata": {"name": "app"}, "spec": {"containers": [{"name": "app", "image": "app"}]}});
    create(&Api::<Pod>::default_namespaced(dev.clone()), pod).await;
    wait_for_names(&dev, |files| files.contains("192.0.0.254") && files.contains("import")).await;
    let only_import = json!({"data": {"Corefile": ".:1053 {\n    import /etc/coredns/*.names\n}\n"}});
    let config_maps = Api::<ConfigMap>::namespaced(dev.clone(), "kube-system");
    let replaced = config_maps.patch("coredns", &PatchParams::default(), &Patch::Merge(only_import)).await;
    replaced.expect("the tenant can replace the Corefile");
    wait_for_event(&dev, "add the line `template IN TXT 0.names.invalid`").await;

    let patch = Patch::Merge(json!({"spec": {"owner": {"servesTenants": true}}}));
    laptop.hosts.patch("lab", &PatchParams::default(), &patch).await.expect("the host opens");
    laptop.wait_for_freedoms("ServesTenants").await;
    wait_for_names(&dev, |files| !files.contains("192.0.0.254")).await;
    wait_for_event(&dev, "node ports do not answer").await;
    eventually(async || match create_service(&dev, "web", json!([{"port": 80, "nodePort": 30081}])).await {
        Err(error) if error.to_string().contains("the host allocates node ports") => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;

    let platform = &laptop.platform;
    let clusters = Api::<Cluster>::all(laptop.admin.clone());
    eventually(async || {
        let all = clusters.list(&ListParams::default()).await?;
        let waiting = all.iter().filter(|cluster| cluster.annotations().contains_key(INACTIVE)).count();
        anyhow::ensure!(waiting == 2, "{waiting} clusters list inactive objects");
        anyhow::Ok(())
    })
    .await;
    platform.operate_until("create host lab --keep node-ports", 1, "Service default/web of cluster default/dev").await;
    let fix = "first run `allot create host lab --keep node-ports --yes`";
    platform.operate_until("share cluster dev --with bob --keep node-ports", 1, fix).await;
    platform.operate("get hosts", "serves tenants, with none of the owner's freedoms");
    platform.operate("create host lab --keep node-ports --yes", "clusters have the owner's freedoms node-ports");
}
