//! A Cluster API infrastructure provider. Each TestMachine is a [`Machine`] that runs its bootstrap data.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use serde_json::{Value, json};

use super::parse_yaml;
use crate::harness::Kubectl;
use crate::workers::fixture::{Machine, Platform};

pub(super) const GROUP: &str = "infrastructure.cluster.x-k8s.io";
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Installs the CRDs, and runs the provider until the result is dropped.
pub(super) fn start(platform: &Platform) -> Sender<()> {
    for kind in ["TestMachine", "TestMachineTemplate"] {
        platform.apply(&render_crd(kind).to_string());
    }
    let (running, stopped) = mpsc::channel();
    let mut provider = Provider { api: platform.admin(), machines: BTreeMap::new() };
    std::thread::spawn(move || {
        while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let list = provider.get("testmachines").unwrap_or_default();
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
    /// Returns `None` if the TestMachine must wait for Cluster API, or if a request failed.
    fn reconcile(&mut self, object: &Value) -> Option<()> {
        let name = object["metadata"]["name"].as_str()?;
        if object["metadata"]["deletionTimestamp"].is_string() {
            self.machines.remove(name);
            return self.patch(name, &json!({"metadata": {"finalizers": null}}));
        }
        if object["status"]["initialization"]["provisioned"] == true {
            return Some(());
        }
        let id = format!("test://{name}");
        if !self.machines.contains_key(name) {
            let data = self.bootstrap_data(object)?;
            self.patch(name, &json!({"metadata": {"finalizers": [format!("{GROUP}/machine")]}}))?;
            let machine = Machine::start(name);
            machine.run(&format!("echo KUBELET_EXTRA_ARGS=--provider-id={id} > /etc/default/kubelet"));
            machine.run(&render_script(&data));
            self.machines.insert(name.to_owned(), machine);
        }
        let addresses = json!([{"type": "InternalIP", "address": self.machines[name].address}]);
        let status = json!({"initialization": {"provisioned": true}, "addresses": addresses});
        self.patch(name, &json!({"spec": {"providerID": id}, "status": status}))
    }

    fn bootstrap_data(&self, object: &Value) -> Option<Value> {
        let owner = object["metadata"]["ownerReferences"].as_array()?.iter().find(|it| it["kind"] == "Machine")?;
        let owner = self.get(&format!("machines.cluster.x-k8s.io {}", owner["name"].as_str()?))?;
        let secret = owner["spec"]["bootstrap"]["dataSecretName"].as_str()?;
        let get = format!("get secret {secret} -o go-template={{{{.data.value|base64decode}}}}");
        parse_yaml(&self.api.try_run(&get, "").ok()?).pop()
    }

    fn get(&self, what: &str) -> Option<Value> {
        serde_json::from_str(&self.api.try_run(&format!("get {what} -o json"), "").ok()?).ok()
    }

    fn patch(&self, name: &str, patch: &Value) -> Option<()> {
        self.api.try_run(&format!("patch testmachine {name} --type=merge -p {patch}"), "").ok().map(drop)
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
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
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
