//! Lists what belongs to the Kubernetes cluster of a backup, and cannot move to another one.

use allotment_api::controlplanes::RuntimeKind;
use allotment_api::controlplanes::names::RUNTIME;
use allotment_api::names::SHARED_FILE;
use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_store::{Entry, Tenant};

const HEADING: &str = "On another Kubernetes cluster, the platform lacks:";
const ALWAYS: [&str; 2] = [
    "the ServiceAccounts, roles and bindings that people have created there; apply them again",
    "the tokens and certificates that the old cluster has signed; members run `allot login` again",
];

#[derive(Default)]
pub(super) struct Unmovable(Vec<String>);

impl Unmovable {
    /// Records one object of the backup.
    pub(super) fn observe(&mut self, tenant: &Tenant, entry: &Entry) {
        let Some((plural, _)) = entry.resource.as_str().split_once('.') else { return };
        if tenant.is_platform()
            && let Ok(object) = json::parse(&entry.body())
        {
            self.0.extend(describe_loss(plural, &object));
        }
    }

    pub(super) fn describe(&self) -> String {
        let lines: Vec<&str> = ALWAYS.into_iter().chain(self.0.iter().map(String::as_str)).collect();
        format!("{HEADING}\n  {}", lines.join("\n  "))
    }
}

fn describe_loss(plural: &str, object: &Value) -> Option<String> {
    let name = object.text("metadata.name");
    let key = format!("{}/{name}", object.text("metadata.namespace"));
    let annotation = |key| object.entry("metadata.annotations", key);
    match plural {
        "accessrequests" if annotation(SHARED_FILE) == Some("true") => {
            Some(format!("the shared kubeconfig of AccessRequest {key}; run `allot share cluster` again"))
        }
        "providerconfigs" if object.flag("spec.host.inCluster") => {
            Some(format!("the Pods and volumes of host {name}; the Pods start again, with empty volumes"))
        }
        "clusterproviders" if !object.text("spec.package").starts_with("builtin:") => Some(format!(
            "the ProviderConfigs of provider {name}, which may not recognize its Clusters by their new UIDs"
        )),
        "nestedcontrolplanes" => match annotation(RUNTIME)?.parse().ok()? {
            RuntimeKind::Kubernetes => {
                Some(format!("the data of control plane {key}; run `allot controlplane restore`"))
            }
            RuntimeKind::Logical => Some(format!("the TLS name of control plane {key}; get its kubeconfigs again")),
            RuntimeKind::Process => None,
        },
        _ => None,
    }
}
