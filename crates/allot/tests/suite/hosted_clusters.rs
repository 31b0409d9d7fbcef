//! A virtual cluster on a simulated host: unschedulable nodes, protected Ingresses, the count of Pods and the listener.

use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_testkit::simulated_node::SimulatedNode;
use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Node, Pod, Service};
use k8s_openapi::api::networking::v1::Ingress;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::create_cluster::check_command;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, create, eventually, kube_apiserver_in_soak, wait_for,
};

const TENANT_PODS: &str = "virtual.allotment.dev/namespace=default";

/// The cluster `dev` on the host `lab`, which has passed one probe and runs no further Pod.
struct Fixture {
    server: Server,
    hosts: Api<HostConfig>,
    host: Client,
    dev: Client,
    env: TestEnv,
}

impl Fixture {
    async fn new() -> Self {
        let env = TestEnv::new();
        let server = Server::start(&env).await;
        run(&env, "create cluster host --static --write-kubeconfig host", "Created");
        let host = client(&env.path().join("host")).await;
        let _node = SimulatedNode::start(host.clone()).await;
        let hosts = Api::all(client(&env.kubeconfig()).await);
        let ingress = json!({"classes": ["public"], "domain": "test", "namespaces": ["ingress"]});
        let quota = json!({"count/pods": 4, "services.loadbalancers": 1, "services.nodeports": 1});
        // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
        let address = format!("192.0.2.1:{}", allotment_testkit::ports::unused::<1>().expect("a port")[0]);
        let spec = json!({"providerRef": "virtual", "host": {"kubeconfigRef": {"name": "none"}}, "ingress": ingress,
            "quota": quota, "platformAddress": address});
        create(&hosts, json!({"metadata": {"name": "lab"}, "spec": spec})).await;
        run(&env, "create host lab --host-kubeconfig host", "is ready");
        let dev = client_from(&run(&env, "create cluster dev --pods --static --write-kubeconfig -", "Created")).await;
        Fixture { server, hosts, host, dev, env }
    }

    async fn wait_for_output(&self, line: &str, expected: &str) {
        eventually(async || {
            let output = run(&self.env, line, "");
            if output.contains(expected) { Ok(()) } else { Err(output) }
        })
        .await;
    }

    /// Sets the status of a pending host Pod with these labels, once there is one.
    async fn report(&self, labels: &str, status: &Value) -> Pod {
        let pending = ListParams::default().labels(labels).fields("status.phase=Pending");
        eventually(async || {
            let pod = Api::<Pod>::all(self.host.clone()).list(&pending).await?.items.pop();
            let pod = pod.ok_or_else(|| anyhow::anyhow!("no pending Pod has the labels {labels}"))?;
            let pods = Api::<Pod>::namespaced(self.host.clone(), &pod.namespace().unwrap_or_default());
            let patch = Patch::Merge(json!({"status": status}));
            anyhow::Ok(pods.patch_status(&pod.name_any(), &PatchParams::default(), &patch).await?)
        })
        .await
    }
}

#[track_caller]
fn run(env: &TestEnv, line: &str, expected: &str) -> String {
    check_command(allot(env).current_dir(env.path()).env("KUBECONFIG", env.kubeconfig()), line, 0, expected)
}

async fn patch<K: Clone + DeserializeOwned + std::fmt::Debug>(api: &Api<K>, name: &str, patch: Value) -> u16 {
    code(api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await)
}

fn template(restart_policy: &str) -> Value {
    json!({"metadata": {"generateName": "app-", "labels": {"app": "a"}},
        "spec": {"restartPolicy": restart_policy, "containers": [{"name": "main", "image": "app"}]}})
}

#[tokio::test(flavor = "multi_thread")]
async fn full_tainted_or_empty_host_keeps_serving_its_clusters() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let nodes = Api::<Node>::all(fixture.host.clone());
    // Admission has tainted the new Node as not ready.
    patch(&nodes, "simulated", json!({"spec": {"taints": null}})).await;
    let daemons = Api::<DaemonSet>::default_namespaced(fixture.dev.clone());
    let spec = json!({"selector": {"matchLabels": {"app": "a"}}, "template": template("Always")});
    create(&daemons, json!({"metadata": {"name": "agent"}, "spec": spec})).await;
    let full = json!({"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/1 nodes are available: 1 Insufficient cpu."}]});
    let copy = fixture.report(TENANT_PODS, &full).await;
    fixture.wait_for_output("get hosts", "PodsPending").await;
    let copies = Api::<Pod>::namespaced(fixture.host.clone(), &copy.namespace().expect("a namespace"));
    let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": copy.name_any()},
        "target": {"name": "simulated"}});
    let _: Value = copies
        .create_subresource("binding", &copy.name_any(), &PostParams::default(), &binding)
        .await
        .expect("a binding");

    patch(&fixture.hosts, "lab", json!({"spec": {"quota": {"pods": 9}}})).await;
    // The Pod of an earlier probe may still exist.
    eventually(async || {
        fixture.report("probe", &full).await;
        run(&fixture.env, "get hosts", "").contains("Unschedulable").then_some(()).ok_or("the host is schedulable")
    })
    .await;
    run(&fixture.env, "doctor", "cannot schedule Pods (Unschedulable)");

    patch(&nodes, "simulated", json!({"spec": {"taints": [{"key": "private", "effect": "NoSchedule"}]}})).await;
    wait_for(&daemons, "agent", |it| it.status.as_ref().is_some_and(|status| status.number_misscheduled == 1)).await;
    let node = Api::<Node>::all(fixture.dev.clone()).get("simulated").await.expect("the Node stays");
    assert_eq!(json!(node.spec)["taints"][0]["key"], "virtual.allotment.dev/unavailable");
    assert_eq!(copies.get(&copy.name_any()).await.expect("the Pod stays").metadata.deletion_timestamp, None);

    nodes.delete("simulated", &DeleteParams::default()).await.expect("the Node exists");
    fixture.server.interrupt().await;
    fixture.server = Server::start(&fixture.env).await;
    let wipe = Patch::Merge(json!({"status": null}));
    let hosts = Api::<HostConfig>::all(client(&fixture.env.kubeconfig()).await);
    hosts.patch_status("lab", &PatchParams::default(), &wipe).await.expect("the write succeeds");
    fixture.wait_for_output("get hosts", "NoNodes").await;
    let listed: Value = serde_json::from_str(&run(&fixture.env, "get hosts -o json", "")).expect("JSON");
    assert_eq!([&listed[0]["ready"]["passed"], &listed[0]["checks"][2]["passed"]], [true; 2]);
    run(&fixture.env, "share cluster dev --with bob", "bob");
}

#[tokio::test(flavor = "multi_thread")]
async fn probe_fails_only_after_a_second_failed_pull() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    patch(&fixture.hosts, "lab", json!({"spec": {"quota": {"pods": 9}}})).await;
    let waiting = json!({"containerStatuses": [{"name": "main", "image": "busybox", "imageID": "", "ready": false,
        "restartCount": 0, "state": {"waiting": {"reason": "ImagePullBackOff"}}}]});
    // The Pod of an earlier probe may still exist.
    let (events, name) = eventually(async || {
        let pod = fixture.report("probe", &waiting).await;
        let namespace = pod.namespace().expect("a namespace");
        let events = Api::<Event>::namespaced(fixture.host.clone(), &namespace);
        let involved = json!({"kind": "Pod", "namespace": namespace, "name": pod.name_any(), "uid": pod.uid()});
        let failed_at = Timestamp::now() - Duration::from_secs(60);
        let event = json!({"metadata": {"generateName": "pull-"}, "involvedObject": involved, "type": "Warning",
            "reason": "Failed", "message": "connection reset", "firstTimestamp": failed_at, "lastTimestamp": failed_at});
        let event = events.create(&PostParams::default(), &serde_json::from_value(event)?).await?;

        // The probe reads the Events every two seconds.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let current = Api::<Pod>::namespaced(fixture.host.clone(), &namespace).get(&pod.name_any()).await?;
        anyhow::ensure!(current.uid() == pod.uid() && current.metadata.deletion_timestamp.is_none(), "it was replaced");
        anyhow::Ok((events, event.name_any()))
    })
    .await;

    let listed = run(&fixture.env, "get hosts -o json", "");
    assert!(!listed.contains("cannot pull"), "{listed}");
    patch(&events, &name, json!({"message": "not found", "lastTimestamp": Timestamp::now()})).await;
    fixture.wait_for_output("get hosts -o json", "cannot pull the probe's image: not found").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_creates_count_and_counted_pods_of_a_job_make_room() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jobs = Api::<Job>::default_namespaced(fixture.dev.clone());
    create(&jobs, json!({"metadata": {"name": "work"}, "spec": {"completions": 5, "template": template("Never")}}))
        .await;
    for _ in 0..5 {
        fixture.report(TENANT_PODS, &json!({"phase": "Succeeded"})).await;
    }
    wait_for(&jobs, "work", |job| job.status.as_ref().is_some_and(|status| status.succeeded == Some(5))).await;

    let (pods, params) = (Api::<Pod>::default_namespaced(fixture.dev.clone()), PostParams::default());
    pods.delete_collection(&DeleteParams::default(), &ListParams::default()).await.expect("the deletion succeeds");
    let pod: Pod = serde_json::from_value(template("Never")).expect("a Pod");
    let created = join_all((0..20).map(|_| pods.create(&params, &pod))).await;
    assert_eq!(created.iter().flatten().count(), 3, "CoreDNS is the fourth");
    fixture.wait_for_output("get clusters", "count/pods=4/4").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_write_publishes_a_route_without_its_protection() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let annotate = |key: &str| json!({"metadata": {"annotations": {key: "true"}}});
    let services = Api::<Service>::default_namespaced(fixture.dev.clone());
    for name in ["web", "admin"] {
        create(
            &services,
            json!({"metadata": {"name": name}, "spec": {"selector": {"a": "b"}, "ports": [{"port": 80}]}}),
        )
        .await;
    }
    let copies = Api::<Service>::all(fixture.host.clone()).list(&ListParams::default()).await.expect("a list");
    let domain = copies.iter().find_map(|it| Some(format!("{}.test", it.namespace()?.strip_prefix("allot-v-")?)));
    let to = |service: &str| {
        let path = json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": service, "port": {"number": 80}}}});
        json!({"metadata": {"name": "web"}, "spec": {"rules": [{"host": domain, "http": {"paths": [path]}}]}})
    };
    let (ingresses, auth) =
        (Api::<Ingress>::default_namespaced(fixture.dev.clone()), "nginx.ingress.kubernetes.io/auth-url");
    let mut protected: Ingress = serde_json::from_value(to("web")).expect("an Ingress");
    protected.annotations_mut().insert(auth.to_owned(), "x".to_owned());
    let error = ingresses.create(&PostParams::default(), &protected).await.expect_err("a rejection").to_string();
    assert!(error.contains("auth-url]: Forbidden: this annotation may restrict access"), "{error}");
    create(&ingresses, to("web")).await;
    assert_eq!(patch(&ingresses, "web", annotate("nginx.ingress.kubernetes.io/ssl-redirect")).await, 200);
    assert_eq!(patch(&ingresses, "web", annotate(auth)).await, 422);
    assert_eq!(code(ingresses.patch_status("web", &PatchParams::default(), &Patch::Merge(annotate(auth))).await), 422);

    assert_eq!(patch(&services, "web", annotate("konghq.com/plugins")).await, 422);
    assert_eq!(patch(&services, "admin", annotate("konghq.com/plugins")).await, 200);
    assert_eq!(patch(&ingresses, "web", to("admin")).await, 422);

    let internal = annotate("service.beta.kubernetes.io/azure-load-balancer-internal");
    assert_eq!(patch(&services, "web", internal.clone()).await, 200);
    let mut expose = json!({"spec": {"type": "LoadBalancer"}});
    assert_eq!(patch(&services, "web", expose.clone()).await, 422);
    expose["metadata"] = json!({"annotations": null});
    assert_eq!(patch(&services, "web", expose).await, 200);
    assert_eq!(patch(&services, "web", internal).await, 422);
}

#[tokio::test(flavor = "multi_thread")]
async fn listener_for_pods_has_the_configured_address_and_a_certificate_for_the_service() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let address = format!("127.0.0.1:{}", allotment_testkit::ports::unused::<1>().expect("a port")[0]);
    assert_eq!(patch(&fixture.hosts, "lab", json!({"spec": {"listenAddress": address}})).await, 200);
    let listens =
        |host: &HostConfig| host.status.as_ref().is_some_and(|it| it.listen_address.as_ref() == Some(&address));
    wait_for(&fixture.hosts, "lab", listens).await;
    let services = Api::<Service>::default_namespaced(fixture.dev.clone());
    create(&services, json!({"metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}})).await;
    let cluster_ip = |service: &Service| service.spec.as_ref()?.cluster_ip.clone().filter(|ip| ip != "None");
    let service = wait_for(&services, "kubernetes", |service| cluster_ip(service).is_some()).await;

    let text = run(&fixture.env, "access dev --static", "");
    for (name, is_valid) in
        [(cluster_ip(&service).expect("an IP"), true), ("192.0.2.1".into(), true), ("192.0.2.99".into(), false)]
    {
        let mut kubeconfig = kube::config::Kubeconfig::from_yaml(&text).expect("a kubeconfig");
        let cluster = kubeconfig.clusters[0].cluster.as_mut().expect("a cluster");
        (cluster.server, cluster.tls_server_name) = (Some(format!("https://{address}")), Some(name.clone()));
        let config =
            kube::Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await.expect("a configuration");
        let response = Api::<Service>::default_namespaced(Client::try_from(config).expect("a client")).get("web").await;
        assert_eq!(response.is_ok(), is_valid, "{name}: {response:?}");
    }
}
