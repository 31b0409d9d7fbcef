//! A Cluster API infrastructure provider. Each ExampleMachine is a [`Machine`] that runs its bootstrap data.
//!
//! Its `spec.image`, such as `node-v1.33.4` or `node-v1.33.4-r2`, selects the version of the kubelet. An ExampleCluster
//! only has a finalizer.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use serde_json::{Value, json};

use super::parse_yaml;
use crate::harness::Kubectl;
use crate::workers::fixture::{Machine, VERSION};

pub(super) const GROUP: &str = "infrastructure.cluster.x-k8s.io";
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Installs the CRDs, and runs the provider until the result is dropped.
pub(super) fn start(api: Kubectl) -> Sender<()> {
    for kind in ["ExampleMachine", "ExampleMachineTemplate", "ExampleCluster", "ExampleClusterTemplate"] {
        api.try_run("apply -f -", &render_crd(kind).to_string()).expect("a valid CRD");
    }
    let (running, stopped) = mpsc::channel();
    let mut provider = Provider { api, machines: BTreeMap::new() };
    std::thread::spawn(move || {
        while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let list = provider.get("exampleclusters,examplemachines --all-namespaces").unwrap_or_default();
            for object in list["items"].as_array().into_iter().flatten() {
                provider.reconcile(object);
            }
        }
    });
    running
}

struct Provider {
    api: Kubectl,
    machines: BTreeMap<String, Machine>,
}

impl Provider {
    /// Returns `None` if the ExampleMachine must wait for Cluster API, or if a request failed.
    fn reconcile(&mut self, object: &Value) -> Option<()> {
        let name = object["metadata"]["name"].as_str()?;
        let finalizer = json!({"metadata": {"finalizers": [format!("{GROUP}/example")]}});
        if object["metadata"]["deletionTimestamp"].is_string() {
            self.machines.remove(name);
            return self.patch(object, &json!({"metadata": {"finalizers": null}}));
        }
        if object["status"]["initialization"]["provisioned"] == true {
            return Some(());
        }
        if object["kind"] == "ExampleCluster" {
            object["metadata"]["ownerReferences"].as_array()?.iter().find(|it| it["kind"] == "Cluster")?;
            self.patch(object, &finalizer)?;
            return self.patch(object, &json!({"status": {"initialization": {"provisioned": true}}}));
        }
        let id = format!("test://{name}");
        if !self.machines.contains_key(name) {
            let data = self.bootstrap_data(object)?;
            self.patch(object, &finalizer)?;
            let machine = Machine::start(name);
            machine.run(&format!("echo KUBELET_EXTRA_ARGS=--provider-id={id} > /etc/default/kubelet"));
            let image = object["spec"]["image"].as_str().unwrap_or(VERSION);
            let version = image.trim_start_matches("node-v").split('-').next()?;
            machine.run(&format!("PATH=$NODE_PROGRAMS/{version}:$PATH\n{}", render_script(&data)));
            self.machines.insert(name.to_owned(), machine);
        }
        let addresses = json!([{"type": "InternalIP", "address": self.machines[name].address}]);
        let status = json!({"initialization": {"provisioned": true}, "addresses": addresses});
        self.patch(object, &json!({"spec": {"providerID": id}, "status": status}))
    }

    fn bootstrap_data(&self, object: &Value) -> Option<Value> {
        let owner = object["metadata"]["ownerReferences"].as_array()?.iter().find(|it| it["kind"] == "Machine")?;
        let namespace = object["metadata"]["namespace"].as_str()?;
        let owner = self.get(&format!("machines.cluster.x-k8s.io {} -n {namespace}", owner["name"].as_str()?))?;
        let secret = owner["spec"]["bootstrap"]["dataSecretName"].as_str()?;
        let get = format!("get secret {secret} -n {namespace} -o go-template={{{{.data.value|base64decode}}}}");
        parse_yaml(&self.api.try_run(&get, "").ok()?).pop()
    }

    fn get(&self, what: &str) -> Option<Value> {
        serde_json::from_str(&self.api.try_run(&format!("get {what} -o json"), "").ok()?).ok()
    }

    fn patch(&self, object: &Value, patch: &Value) -> Option<()> {
        let (kind, metadata) = (object["kind"].as_str()?, &object["metadata"]);
        let (namespace, name) = (metadata["namespace"].as_str()?, metadata["name"].as_str()?);
        self.api.try_run(&format!("patch {kind} {name} -n {namespace} --type=merge -p {patch}"), "").ok().map(drop)
    }
}

/// Translates the part of cloud-init's format that the kubeadm bootstrap provider uses by default.
fn render_script(data: &Value) -> String {
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let mut script = String::new();
    for file in data["write_files"].as_array().expect("files") {
        let (path, content) = (text(&file["path"]), text(&file["content"]));
        writeln!(script, "install -D --mode 600 /dev/stdin {path} << 'END'\n{content}\nEND").expect("a string grows");
    }
    script + &data["runcmd"].as_array().expect("commands").iter().map(text).collect::<Vec<_>>().join("\n")
}

fn render_crd(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let schema =
        json!({"openAPIV3Schema": if kind == "ExampleMachineTemplate" { machine_template_schema() } else { any }});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{GROUP}"), "labels": {"cluster.x-k8s.io/v1beta2": "v1"}},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

/// Returns a schema like that of a real provider: typed, closed and immutable.
fn machine_template_schema() -> Value {
    let object = |properties: Value| json!({"type": "object", "properties": properties});
    let text = json!({"type": "string"});
    let volume = object(json!({"size": {"type": "integer", "minimum": 8}, "type": text}));
    let machine = object(json!({"image": text, "instanceType": text, "rootVolume": volume}));
    let mut spec = object(json!({"template": object(json!({"spec": machine}))}));
    spec["x-kubernetes-validations"] = json!([{"rule": "self == oldSelf"}]);
    object(json!({"spec": spec}))
}
