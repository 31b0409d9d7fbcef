//! Renders a Cluster API Cluster, and its copies of the templates that a pool names.
//!
//! The templates are copied even within a namespace, because Cluster API makes a Cluster the owner of those that it
//! uses. The control plane owns every rendered object, so the garbage collector deletes them however it ends.

use std::collections::BTreeMap;

use allotment_api::controlplanes::names::{CLUSTER_API_GROUP, CLUSTER_NAME_LABEL, GROUP};
use allotment_api::nodes::{ClusterApiSource, InfrastructureRef};
use allotment_api::reasons::NodeReason;
use allotment_fields::Fields as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use serde_json::{Value, json};

use super::cluster_api::{BOOTSTRAP_API, CORE_API};
use super::machine_fields::MachineValues;
use super::{NodeNetwork, NodeProblem, SERVICE_DOMAIN};
use crate::controlplanes::ControlPlane;
use crate::write::merge_apply;

/// Label of the objects that the platform has created from templates. Its value is the cluster name.
pub const GENERATED_LABEL: &str = "controlplane.allotment.dev/generated-for";
pub const BOOTSTRAP_KIND: &str = "KubeadmConfigTemplate";

/// The values with which a cluster's objects are rendered.
#[derive(Clone, Copy, Debug)]
pub struct Templates<'a> {
    pub plane: &'a ControlPlane,
    /// The name of the Cluster and of its infrastructure cluster.
    pub cluster: &'a str,
    /// The pool's version, with a leading v.
    pub version: &'a str,
    pub network: &'a NodeNetwork,
}

impl Templates<'_> {
    /// Returns the text whose hash names a copy. Another name makes Cluster API replace the machines.
    ///
    /// It omits the template's content, which also changes when a provider's upgrade adds a default.
    pub fn identity(&self, kind: &str, namespace: &str, name: &str, values: &MachineValues) -> String {
        let endpoint = if kind == BOOTSTRAP_KIND { self.network.endpoint() } else { String::new() };
        format!("{kind} {namespace}/{name} {} {endpoint}{}", self.version, values.identity())
    }

    /// Returns a copy of a machine or bootstrap template.
    ///
    /// # Errors
    /// Fails if the template has no place for one of the `values`.
    pub fn render_copy(&self, template: &Value, name: &str, values: &MachineValues) -> Result<Value, NodeProblem> {
        let mut copy = json!({
            "apiVersion": template.field("apiVersion"),
            "kind": template.field("kind"),
            "spec": template.field("spec"),
        });
        self.substitute(&mut copy);
        // The values come second, so that a variable in one of them stays text.
        values.write_to(&mut copy)?;
        let discovery = copy.field("spec.template.spec.joinConfiguration.discovery");
        if copy.text("kind") == BOOTSTRAP_KIND && !discovery.has("file") {
            let join = json!({"discovery": {"bootstrapToken": {"apiServerEndpoint": self.network.endpoint()}}});
            merge_apply(&mut copy, &json!({"spec": {"template": {"spec": {"joinConfiguration": join}}}}));
        }
        copy.set("metadata", self.metadata(name));
        Ok(copy)
    }

    /// Returns the object that a cluster template describes. Its endpoint tells the provider that the API server exists.
    pub fn render_infrastructure_cluster(&self, template: &Value) -> Value {
        let content = template.field("spec.template");
        let kind = instance_kind(template.text("kind"));
        let metadata =
            json!({"labels": content.field("metadata.labels"), "annotations": content.field("metadata.annotations")});
        let mut object = json!({"apiVersion": template.field("apiVersion"), "kind": kind});
        merge_apply(&mut object, &json!({"metadata": metadata, "spec": content.field("spec")}));
        self.substitute(&mut object);
        if object.text("spec.controlPlaneEndpoint.host").is_empty() {
            merge_apply(&mut object, &json!({"spec": {"controlPlaneEndpoint": self.endpoint()}}));
        }
        merge_apply(&mut object, &json!({"metadata": self.metadata(self.cluster)}));
        object
    }

    pub fn render_cluster(&self, template: Option<&InfrastructureRef>) -> Value {
        let mut spec = self.network_fields();
        let control_plane = json!({"apiGroup": GROUP, "kind": "NestedControlPlane", "name": self.plane.name});
        spec.set("controlPlaneRef", control_plane);
        if let Some(InfrastructureRef { api_group, kind, .. }) = template {
            let infrastructure = json!({"apiGroup": api_group, "kind": instance_kind(kind), "name": self.cluster});
            spec.set("infrastructureRef", infrastructure);
        }
        json!({"apiVersion": CORE_API, "kind": "Cluster", "metadata": self.metadata(self.cluster), "spec": spec})
    }

    /// Returns the fields of the Cluster's spec that follow the network.
    pub fn network_fields(&self) -> Value {
        let network = json!({
            "pods": {"cidrBlocks": [self.network.pod_cidr]},
            "services": {"cidrBlocks": [self.network.service_cidr]},
            "serviceDomain": SERVICE_DOMAIN,
        });
        json!({"clusterNetwork": network, "controlPlaneEndpoint": self.endpoint()})
    }

    fn endpoint(&self) -> Value {
        json!({"host": self.network.host(), "port": self.network.api_server.port()})
    }

    /// The Cluster also owns the control plane, so the reference must not block a deletion in the foreground.
    fn metadata(&self, name: &str) -> Value {
        let owner = OwnerReference { controller: None, block_owner_deletion: None, ..self.plane.owner_reference() };
        let labels = json!({CLUSTER_NAME_LABEL: self.cluster, GENERATED_LABEL: self.cluster});
        json!({"name": name, "labels": labels, "ownerReferences": [owner]})
    }

    /// Replaces two of clusterctl's variables in all strings.
    fn substitute(&self, value: &mut Value) {
        match value {
            Value::String(text) => {
                *text = text.replace("${CLUSTER_NAME}", self.cluster).replace("${KUBERNETES_VERSION}", self.version);
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.substitute(item)),
            Value::Object(fields) => fields.values_mut().for_each(|field| self.substitute(field)),
            _ => {}
        }
    }
}

/// Returns whether the platform has created the object.
pub fn is_generated(object: &Value) -> bool {
    object.entry("metadata.labels", GENERATED_LABEL).is_some()
}

/// Checks that an existing Cluster can get machines for `plane`.
pub fn check_cluster(cluster: &Value, plane: &ControlPlane) -> Result<(), NodeProblem> {
    let name = cluster.text("metadata.name");
    let reference = cluster.field("spec.controlPlaneRef");
    let message = if cluster.field("metadata.deletionTimestamp").is_string() {
        format!("Cluster API is deleting its Cluster {name}; see that Cluster's conditions")
    } else if reference.text("kind") != "NestedControlPlane" || reference.text("name") != plane.name.as_str() {
        format!("the Cluster API Cluster {name} has another control plane; recreate this one with another name")
    } else {
        return Ok(());
    };
    Err(NodeProblem::new(NodeReason::ClusterApiUnavailable, message))
}

/// Returns the kind of the object that a template describes.
pub fn instance_kind(template_kind: &str) -> &str {
    template_kind.strip_suffix("Template").unwrap_or(template_kind)
}

/// Returns the API group, the kind and the name of each template that `source` names.
pub fn named_templates(source: &ClusterApiSource) -> Vec<(&str, &str, &str)> {
    let references = std::iter::once(&source.infrastructure_ref).chain(&source.cluster_template);
    let bootstrap_group = BOOTSTRAP_API.split('/').next().unwrap_or_default();
    let bootstrap = source.bootstrap_template.as_deref().map(|name| (bootstrap_group, BOOTSTRAP_KIND, name));
    references.map(|it| (&*it.api_group, &*it.kind, &*it.name)).chain(bootstrap).collect()
}

/// Returns the resource of a kind that ends with `Template` or `Cluster`, as Cluster API's contract prescribes it.
pub fn resource_of(kind: &str) -> String {
    format!("{}s", kind.to_ascii_lowercase())
}

/// Returns the API version that the labels of a provider's CRD name for the newest contract.
pub fn contract_version(labels: &BTreeMap<String, String>) -> Option<&str> {
    let versions = |contract| labels.get(&format!("{CLUSTER_API_GROUP}/{contract}")).filter(|it| !it.is_empty());
    versions("v1beta2").or_else(|| versions("v1beta1"))?.rsplit('_').next()
}
