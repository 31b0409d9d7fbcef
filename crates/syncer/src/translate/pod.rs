//! Renders the host Pod for a tenant's Pod.

pub(crate) mod drains;
pub(crate) mod resources;
#[cfg(test)]
mod tests;
pub(crate) mod update;

use allotment_fields::Fields as _;
use allotment_machinery::gotext::go_quote;
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_workloads::{Kind, Object};

use super::environment::{self, Network, TooManyVariables};
use super::namespace::SERVICE_ACCOUNT;
use super::network_policy::{POD_CLASS, pod_class};
use super::{dns, entries, items_mut, list_of, mounts, pick, scheduling, volumes};
use crate::names::{NAMESPACE, Source, VirtualCluster, tenant_key};
use crate::pull_secrets;
use crate::settings::Settings;
use crate::views::{Container, Pod};
use resources::HostRules;

/// The fields of a Pod's spec that are copied as they are.
pub(crate) const COPIED_FIELDS: &[&str] = &[
    "activeDeadlineSeconds",
    "hostUsers",
    "hostnameOverride",
    "os",
    "readinessGates",
    "resources",
    "restartPolicy",
    "securityContext",
    "shareProcessNamespace",
    "terminationGracePeriodSeconds",
];

pub(crate) const CONTAINER_LISTS: [&str; 3] = ["initContainers", "containers", "ephemeralContainers"];

pub(crate) const CONTAINER_FIELDS: &[&str] = &[
    "args",
    "command",
    "env",
    "envFrom",
    "image",
    "imagePullPolicy",
    "lifecycle",
    "livenessProbe",
    "name",
    "ports",
    "readinessProbe",
    "resizePolicy",
    "resources",
    "restartPolicy",
    "restartPolicyRules",
    "securityContext",
    "startupProbe",
    "stdin",
    "stdinOnce",
    "targetContainerName",
    "terminationMessagePath",
    "terminationMessagePolicy",
    "tty",
    "volumeDevices",
    "volumeMounts",
    "workingDir",
];

/// The inputs of a host Pod, apart from its source.
pub(crate) struct Inputs<'a> {
    pub(crate) cluster: &'a VirtualCluster,
    pub(crate) settings: &'a Settings,
    pub(crate) network: Network<'a>,
    /// The cluster's namespace on the host, and the rules in it.
    pub(crate) namespace: &'a Object,
    pub(crate) rules: &'a HostRules,
}

/// Rewrites the references of one Pod, and records them.
pub(crate) struct References<'a> {
    pub(super) pod: &'a Object,
    /// The ConfigMaps, Secrets and claims that the Pod uses.
    pub(crate) sources: Vec<Source>,
    /// The key of each token in the Pod's Secret, and the `serviceAccountToken` projection that asks for it.
    pub(crate) tokens: Vec<(String, Value)>,
    /// The annotations from which the downward API reads the tenant's values.
    annotations: Map,
}

impl<'a> References<'a> {
    fn new(pod: &'a Object) -> Self {
        References { pod, sources: Vec::new(), tokens: Vec::new(), annotations: Map::new() }
    }

    /// Returns everything that `pod` refers to.
    pub(crate) fn of(pod: &'a Object) -> Self {
        let mut references = References::new(pod);
        references.spec();
        references.sources.sort_unstable();
        references.sources.dedup();
        references
    }

    /// Returns the spec's copied fields, containers and volumes.
    fn spec(&mut self) -> Value {
        let source = Pod(self.pod).spec();
        let mut spec = pick(source, COPIED_FIELDS);
        for list in CONTAINER_LISTS {
            spec.set(list, list_of(source.list(list).iter().map(|container| self.container(container))));
        }
        let volumes = Pod(self.pod).volumes().map(|volume| volumes::volume(volume.0, self));
        spec.set("volumes", list_of(volumes));
        let mut secrets = source.list("imagePullSecrets").to_vec();
        for secret in &mut secrets {
            self.rename(Kind::Secret, secret, "name");
        }
        spec.set("imagePullSecrets", list_of(secrets));
        spec
    }

    fn container(&mut self, source: &Value) -> Value {
        let mut container = pick(source, CONTAINER_FIELDS);
        for variable in items_mut(&mut container, "env") {
            self.rename(Kind::ConfigMap, variable, "valueFrom.configMapKeyRef.name");
            self.rename(Kind::Secret, variable, "valueFrom.secretKeyRef.name");
            self.redirect(variable, "valueFrom.fieldRef.fieldPath");
        }
        for from in items_mut(&mut container, "envFrom") {
            self.rename(Kind::ConfigMap, from, "configMapRef.name");
            self.rename(Kind::Secret, from, "secretRef.name");
        }
        // A later source wins, so the Service variables come first and yield to the container's own.
        if !Container(&container).env_from().is_empty() {
            let variables = environment::variables_source(self.pod);
            let first = json!({"configMapRef": {"name": (variables.copy_name())}});
            container.set("envFrom", [&[first], Container(&container).env_from()].concat());
            self.sources.push(variables);
        }
        container
    }

    /// Replaces the name at `path`, if there is one, with that of the object's copy.
    pub(super) fn rename(&mut self, kind: Kind, holder: &mut Value, path: &str) {
        if holder.has(path) {
            let source = Source::new(kind, self.pod.namespace(), holder.text(path));
            holder.set(path, source.copy_name());
            self.sources.push(source);
        }
    }

    /// Points the downward API field at `path` to an annotation, if its value on the host would differ.
    pub(super) fn redirect(&mut self, holder: &mut Value, path: &str) {
        let pod = self.pod;
        let field = holder.text(path);
        // The other fields, such as the node and the address, are the same for the Pod and its copy.
        if !field.starts_with("metadata.") && field != "spec.serviceAccountName" {
            return;
        }
        let key = tenant_key(field);
        self.annotations.get_or_insert_with(&key, || downward_value(pod, field).into());
        holder.set(path, format!("metadata.annotations['{key}']"));
    }
}

/// Returns what the downward API shows for a field.
fn downward_value(pod: &Object, field: &str) -> String {
    match field.strip_suffix("']").and_then(|rest| rest.split_once("['")) {
        Some((map, key)) => pod.entry(map, key).unwrap_or_default().to_owned(),
        None if pod.map(field).is_some() => {
            let line = |(key, value): (&str, &Value)| format!("{key}={}", go_quote(value.text("")));
            entries(pod, field).map(line).collect::<Vec<_>>().join("\n")
        }
        None => pod.text(field).to_owned(),
    }
}

/// Returns the host Pod, including the ephemeral containers, which only an update can add.
pub(crate) fn host_pod(pod: &Object, inputs: &Inputs<'_>) -> Result<Value, TooManyVariables> {
    let mut references = References::new(pod);
    let mut spec = references.spec();
    // The Pod gets no token for the host. The tokens for its own cluster come from a Secret, which its volumes name.
    spec.set("serviceAccountName", SERVICE_ACCOUNT);
    spec.set("automountServiceAccountToken", false);
    // The host's variables would name the copies of the Services in all of the cluster's namespaces.
    spec.set("enableServiceLinks", false);
    resources::apply_defaults(&mut spec, inputs.settings, inputs.rules);
    if dns::is_pod(pod.namespace(), pod.name()) {
        for container in items_mut(&mut spec, "containers") {
            inputs.rules.fit_own(container);
        }
    }
    mounts::apply(pod, &mut spec, inputs.settings.mounts());
    environment::apply(pod, &mut spec, inputs)?;
    pull_secrets::attach(&mut spec, inputs.settings);
    scheduling::apply(pod, &mut spec, inputs.settings);

    let mut copy = inputs.cluster.copy_of(Kind::Pod, pod);
    // The tenant's labels get other keys, so that no controller or policy of the host obeys them.
    for (key, value) in host_labels(pod.namespace(), pod.labels()) {
        copy.set_entry("metadata.labels", &key, value);
    }
    copy.set_entry("metadata.labels", POD_CLASS, pod_class(pod));
    for (key, value) in references.annotations {
        copy.set_entry("metadata.annotations", &key, value);
    }
    if pod.controller().is_some() {
        drains::set_owner(&mut copy, inputs.namespace);
    }
    copy.set("spec", spec);
    Ok(copy)
}

/// Adapts a Pod of the platform that has no source to the host. The platform replaces it after an eviction.
pub(crate) fn own_pod(mut pod: Value, settings: &Settings, namespace: &Object, rules: &HostRules) -> Value {
    let spec = pod.field_mut("spec");
    for list in ["initContainers", "containers"] {
        for container in items_mut(spec, list) {
            rules.fit_own(container);
        }
    }
    pull_secrets::attach(spec, settings);
    drains::set_owner(&mut pod, namespace);
    pod
}

/// Returns the host's labels for a Pod with these labels, which is also the selector for such Pods.
pub(super) fn host_labels(namespace: &str, labels: Option<&Map>) -> Map {
    let labels = labels.into_iter().flat_map(Map::iter).map(|(key, value)| (tenant_key(key), value.clone()));
    labels.chain([(NAMESPACE.to_owned(), namespace.into())]).collect()
}

/// Returns a security context that meets every Pod Security level.
pub(crate) fn unprivileged() -> Value {
    json!({
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "readOnlyRootFilesystem": true,
        "runAsNonRoot": true,
        "runAsUser": 65534_i64,
        "seccompProfile": {"type": "RuntimeDefault"},
    })
}
