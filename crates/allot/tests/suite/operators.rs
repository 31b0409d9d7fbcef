//! The install manifests of public operators apply to a granted logical cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::yaml;
use allotment_skip::shared_data;
use kube::Client;

use crate::create_cluster::check_command;
use crate::harness::{Server, TestEnv, allot, client_from, embedded_only};

const PROJECTS: [&str; 11] = [
    "cert-manager",
    "cluster-api",
    "crossplane",
    "flux",
    "gateway-api",
    "istio",
    "keda",
    "kueue",
    "metrics-server",
    "openmcp-operator",
    "strimzi",
];

#[tokio::test]
#[ignore = "needs xz"]
async fn operators_install() {
    embedded_only!("logical clusters are the same in both modes");
    check_install(&PROJECTS).await;
}

#[tokio::test]
#[ignore = "soak(slow): its CRDs are 4 MB"]
async fn prometheus_operator_installs() {
    embedded_only!("logical clusters are the same in both modes");
    check_install(&["prometheus-operator"]).await;
}

/// Installs each project in a cluster of its own, and fails with every object that is rejected.
async fn check_install(projects: &[&str]) {
    let Some(directory) = shared_data::find("operators") else { return };
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let mut rejected = Vec::new();
    for project in projects {
        let line = format!("create cluster {project} --write-kubeconfig -");
        let kubeconfig = check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), &line, 0, "");
        let mut installer = Installer { client: client_from(&kubeconfig).await, resources: BTreeMap::new() };
        for object in read_objects(&directory.join(format!("{project}.yaml.xz"))) {
            if let Err(error) = installer.apply(&object).await {
                let (kind, name) = (text(&object, &["kind"]), text(&object, &["metadata", "name"]));
                rejected.push(format!("{project}: {kind} {name}: {error}"));
            }
        }
    }
    assert!(rejected.is_empty(), "{}", rejected.join("\n"));
}

fn text<'a>(object: &'a Value, path: &[&str]) -> &'a str {
    object.at(path).and_then(Value::as_str).unwrap_or_default()
}

/// Returns a project's objects and the namespaces that they need, in the order of installation.
fn read_objects(file: &Path) -> Vec<Value> {
    let output = Command::new("xz").arg("-dc").arg(file).output().expect("xz is installed");
    assert!(output.status.success(), "cannot decompress {}", file.display());
    let documents = yaml::parse_stream(std::str::from_utf8(&output.stdout).expect("UTF-8")).expect("YAML");
    let objects: Vec<Value> = documents.into_iter().map(|it| it.value).filter(|value| !value.is_null()).collect();
    assert!(!objects.is_empty(), "{} has no objects", file.display());
    let namespaces: BTreeSet<&str> = objects.iter().map(|object| text(object, &["metadata", "namespace"])).collect();
    let namespace = |name: &str| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
    let mut all: Vec<Value> = namespaces.into_iter().filter(|name| !name.is_empty()).map(namespace).collect();
    all.extend(objects);
    // Nothing serves the webhooks, so they would reject the objects that follow them.
    all.sort_by_key(|object| match text(object, &["kind"]) {
        "Namespace" => 0,
        "CustomResourceDefinition" => 1,
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" | "APIService" => 3,
        _ => 2,
    });
    all
}

/// Applies objects as `kubectl apply --server-side` does.
struct Installer {
    client: Client,
    /// The discovery documents, by path.
    resources: BTreeMap<String, Value>,
}

impl Installer {
    async fn apply(&mut self, object: &Value) -> Result<(), kube::Error> {
        let path = format!("{}?fieldManager=test&fieldValidation=Strict", self.path(object).await?);
        let request = http::Request::patch(path).header("content-type", "application/apply-patch+yaml");
        self.client.request_text(request.body(object.to_vec()).expect("a valid request")).await.map(drop)
    }

    async fn path(&mut self, object: &Value) -> Result<String, kube::Error> {
        let (version, kind) = (text(object, &["apiVersion"]), text(object, &["kind"]));
        let base = if version.contains('/') { format!("/apis/{version}") } else { format!("/api/{version}") };
        if !self.resources.contains_key(&base) {
            let body = self.client.request_text(http::Request::get(&base).body(Vec::new()).expect("a request")).await?;
            self.resources.insert(base.clone(), json::parse(body.as_bytes()).expect("JSON"));
        }
        let resources = self.resources[&base].get("resources").and_then(Value::as_array).unwrap_or_default();
        let resource = resources.iter().find(|it| text(it, &["kind"]) == kind && !text(it, &["name"]).contains('/'));
        let resource = resource.unwrap_or_else(|| panic!("{kind} of {version} is not served"));
        let scope =
            match (resource.get("namespaced").and_then(Value::as_bool), text(object, &["metadata", "namespace"])) {
                (Some(true), "") => "/namespaces/default".to_owned(),
                (Some(true), namespace) => format!("/namespaces/{namespace}"),
                _ => String::new(),
            };
        Ok(format!("{base}{scope}/{}/{}", text(resource, &["name"]), text(object, &["metadata", "name"])))
    }
}
