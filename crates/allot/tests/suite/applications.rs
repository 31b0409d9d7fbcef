//! A virtual cluster accepts the manifests of public applications, in server dry runs.

use allotment_api::hosts::HostConfig;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_skip::shared_data;
use allotment_testkit::simulated_node::SimulatedNode;
use k8s_openapi::api::networking::v1::IngressClass;
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use crate::create_cluster::check_command;
use crate::harness::{Server, TestEnv, allot, client, client_from, create, embedded_only, eventually, wait_for};
use crate::manifests::{Installer, describe, read_objects};

const APPLICATIONS: usize = 20;
/// The only object that violates the Pod Security level `baseline`.
const NODE_EXPORTER: &str = "kube-prometheus-stack: DaemonSet kube-prometheus-stack-prometheus-node-exporter";
/// The fields that can cause a warning on an equipped host.
const WITHOUT_EFFECT: [&str; 5] =
    [".priorityClassName:", ".tolerations[", "metadata.annotations[", "].host:", "spec.hostnames["];
/// The warnings that kube-apiserver also gives for these manifests.
const UPSTREAM_WARNINGS: [&str; 1] = ["tls: failed to find any PEM data"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs xz"]
async fn only_node_exporter_is_rejected() {
    embedded_only!("virtual clusters admit the same objects in both modes");
    let Some(directory) = shared_data::find("applications") else { return };
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let run = |line, expected| {
        check_command(allot(&env).current_dir(env.path()).env("KUBECONFIG", env.kubeconfig()), line, 0, expected)
    };
    run("create cluster host --static --write-kubeconfig host", "Created");
    let (host, hosts) = (client(&env.path().join("host")).await, Api::all(client(&env.kubeconfig()).await));
    let _node = SimulatedNode::start(host.clone()).await;
    // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
    let address = format!("192.0.2.1:{}", allotment_testkit::ports::unused::<1>().expect("a port")[0]);
    let spec =
        json!({"providerRef": "virtual", "host": {"kubeconfigRef": {"name": "none"}}, "platformAddress": address});
    create(&hosts, json!({"metadata": {"name": "lab"}, "spec": spec})).await;
    run("create host lab --host-kubeconfig host", "is ready");
    let cluster = client_from(&run("create cluster dev --pods --static --write-kubeconfig -", "Created")).await;

    let mut applications = Vec::new();
    for file in directory.read_dir().expect("a directory").flatten() {
        if let Some(name) = file.file_name().to_string_lossy().strip_suffix(".yaml.xz") {
            applications.push(Application::prepare(&cluster, name, read_objects(&file.path(), name)).await);
        }
    }
    assert_eq!(applications.len(), APPLICATIONS);

    let bare = Findings::of(&mut applications).await;
    bare.assert_only_node_exporter_is_rejected();
    for inactive in
        ["harbor: Ingress", "helm-create: HTTPRoute", "wordpress: Service", "jenkins: PersistentVolumeClaim"]
    {
        assert!(bare.warnings.iter().any(|it| it.starts_with(inactive)), "no warning for {inactive}: {bare:#?}");
    }

    equip(&host, &hosts).await;
    wait_for(&Api::<IngressClass>::all(cluster), "public", |_| true).await;
    // Admission learns of each feature a moment after the host's status shows it.
    let equipped = eventually(async || {
        let findings = Findings::of(&mut applications).await;
        let is_expected =
            |warning: &str| WITHOUT_EFFECT.iter().chain(&UPSTREAM_WARNINGS).any(|it| warning.contains(it));
        let unexpected: Vec<&String> = findings.warnings.iter().filter(|warning| !is_expected(warning)).collect();
        if unexpected.is_empty() { Ok(findings) } else { Err(format!("unexpected warnings: {unexpected:#?}")) }
    });
    equipped.await.assert_only_node_exporter_is_rejected();
}

/// Gives the host volumes, metrics, load balancers, an IngressClass and a Gateway. No controller serves them.
async fn equip(host: &Client, hosts: &Api<HostConfig>) {
    let default = json!({"storageclass.kubernetes.io/is-default-class": "true"});
    let class = json!({"metadata": {"name": "standard", "annotations": default}, "provisioner": "example.com/disk"});
    create(&Api::<StorageClass>::all(host.clone()), class).await;
    let class = json!({"metadata": {"name": "public"}, "spec": {"controller": "example.com/ingress"}});
    create(&Api::<IngressClass>::all(host.clone()), class).await;
    for (group, version, plural, kind) in [
        ("gateway.networking.k8s.io", "v1", "httproutes", "HTTPRoute"),
        ("metrics.k8s.io", "v1beta1", "pods", "PodMetrics"),
    ] {
        let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
        let spec = json!({"group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
            "versions": [{"name": version, "served": true, "storage": true, "schema": schema}]});
        let metadata =
            json!({"name": format!("{plural}.{group}"), "annotations": {"api-approved.kubernetes.io": "unapproved"}});
        create(&Api::<CustomResourceDefinition>::all(host.clone()), json!({"metadata": metadata, "spec": spec})).await;
    }
    let ingress = json!({"classes": ["public"], "domain": "apps.example.test", "namespaces": ["ingress"],
        "gateways": [{"namespace": "ingress", "name": "gateway"}]});
    let spec = json!({"ingress": ingress, "quota": {"services.loadbalancers": 1, "services.nodeports": 4}});
    hosts.patch("lab", &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await.expect("a valid host");
    wait_for(hosts, "lab", |host| {
        let conditions = || host.status.iter().flat_map(|status| &status.conditions);
        ["Volumes", "Metrics", "Routes", "Visits"]
            .iter()
            .all(|name| conditions().any(|it| it.type_ == *name && it.status == "True"))
    })
    .await;
}

struct Application {
    name: String,
    installer: Installer,
    /// The objects other than namespaces and CRDs.
    objects: Vec<Value>,
}

impl Application {
    /// Creates the namespaces and CRDs, without which no dry run would succeed.
    async fn prepare(cluster: &Client, name: &str, objects: Vec<Value>) -> Self {
        let mut installer = Installer::new(cluster.clone(), name);
        let (prerequisites, objects): (Vec<Value>, _) =
            objects.into_iter().partition(|it| matches!(it.text("kind"), "Namespace" | "CustomResourceDefinition"));
        for object in &prerequisites {
            installer.apply(object).await.unwrap_or_else(|error| panic!("{name}: {}: {error}", describe(object)));
        }
        Application { name: name.to_owned(), installer, objects }
    }
}

/// The results of the dry runs, each as `APPLICATION: KIND NAME: MESSAGE`.
#[derive(Debug, Default)]
struct Findings {
    rejections: Vec<String>,
    warnings: Vec<String>,
}

impl Findings {
    async fn of(applications: &mut [Application]) -> Self {
        let mut findings = Findings::default();
        for Application { name, installer, objects } in applications {
            for object in objects {
                let result = installer.dry_run(object).await;
                let line = |message: String| format!("{name}: {}: {message}", describe(object));
                match result {
                    Ok(warnings) => findings.warnings.extend(warnings.into_iter().map(line)),
                    Err(message) => findings.rejections.push(line(message)),
                }
            }
        }
        findings
    }

    #[track_caller]
    fn assert_only_node_exporter_is_rejected(&self) {
        let is_expected =
            matches!(&self.rejections[..], [it] if it.starts_with(NODE_EXPORTER) && it.contains("baseline"));
        assert!(is_expected, "{self:#?}");
    }
}
