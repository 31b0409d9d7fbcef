//! Strategies for Pods and PodTemplates (`k8s.io/kubernetes/pkg/registry/core/pod`, `pkg/apis/core/validation`). There
//! is no kubelet, so a pod stays Pending until a client updates its status.

mod annotations;
mod containers;
mod drivers;
mod environment;
mod mounts;
mod paths;
mod ports;
mod printer;
mod probes;
mod qos;
mod restarts;
mod scheduling;
mod secrets;
mod security;
mod spec;
mod subresources;
mod update;
mod volumes;
mod warnings;
mod windows;

use std::collections::BTreeMap;

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::metadata::validate_annotations;
use allotment_machinery::object::metadata_str;

use crate::builtin::core::resources::{aggregate_containers, entries};
use crate::builtin::print::{self, cells};
use crate::builtin::rules::accessors::{flag, int, is_set, items, items_mut, list, object, object_at, string};
use crate::builtin::rules::checks::validate_labels;
use crate::builtin::rules::{Errors, REVALIDATE_METADATA, Rules};
use crate::registry::Operation;

pub(crate) use annotations::MIRROR;
pub(crate) use scheduling::validate_node_selector;
pub(crate) use secrets::{check_ephemeral_secrets, check_mountable, referenced_secrets};
pub(crate) use volumes::validate_csi_driver_name;
pub(crate) use warnings::{claim_warnings, template_warnings, workload_name_warning};

/// Fields that field selectors support.
pub(crate) const FIELDS: &[&str] = &[
    "spec.nodeName",
    "spec.restartPolicy",
    "spec.schedulerName",
    "spec.serviceAccountName",
    "spec.hostNetwork",
    "status.phase",
    "status.podIP",
    "status.podIPs",
    "status.nominatedNodeName",
];

pub(crate) const POD: Rules = Rules {
    metadata: REVALIDATE_METADATA,
    tracks_generation: true,
    return_deleted_object: true,
    graceful_delete: true,
    keep_status_on_create: true,
    default: |pod| {
        // A negative grace period becomes 1 in pods, but not in templates.
        if let Some(spec) = pod.object_mut("spec")
            && int(spec, "terminationGracePeriodSeconds").is_some_and(|seconds| seconds < 0)
        {
            spec.insert("terminationGracePeriodSeconds", 1);
        }
    },
    prepare,
    validate,
    validate_create,
    validate_update: update::validate,
    validate_status: update::validate_status,
    subresource_validators: &[
        ("ephemeralcontainers", subresources::validate_ephemeral),
        ("resize", subresources::validate_resize),
    ],
    warn: warnings::pod_warnings,
    cells: Some(printer::cells),
    select,
    ..Rules::new("core/v1.Pod")
};

pub(crate) const POD_TEMPLATE: Rules = Rules {
    tracks_generation: true,
    return_deleted_object: true,
    warn: |operation, object| template_warnings(operation, object, &["template"]),
    prepare: |_, object| {
        if let Some(Value::Object(template)) = object.get_mut("template") {
            drop_disabled_fields(template);
        }
    },
    validate: |object, errors| {
        if let Some(template) = object.get("template").and_then(Value::as_object) {
            validate_template(template, &Path::new("template"), errors);
        }
    },
    cells: Some(|object, _| {
        let template = object_at(object, &["template"]);
        let [names, images] = print::containers(object_at(object, &["template", "spec"]));
        let labels = template.and_then(|template| object_at(template, &["metadata", "labels"]));
        vec![cells::name(object), names, images, print::labels(labels)]
    }),
    ..Rules::new("core/v1.PodTemplate")
};

/// The object that contains a pod spec.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SpecOwner<'a> {
    /// A pod with this name.
    Pod(&'a str),
    /// A pod template.
    Template,
}

impl<'a> SpecOwner<'a> {
    fn is_pod(self) -> bool {
        matches!(self, SpecOwner::Pod(_))
    }

    /// Returns the pod's name, if it is known.
    fn name(self) -> Option<&'a str> {
        match self {
            SpecOwner::Pod(name) => Some(name).filter(|name| !name.is_empty()),
            SpecOwner::Template => None,
        }
    }
}

fn select(pod: &Map, field: &str) -> Option<String> {
    (field == "spec.hostNetwork").then(|| object(pod, "spec").is_some_and(|spec| flag(spec, "hostNetwork")).to_string())
}

/// Sets the initial status and merges label keys into selectors. Admission has already set the service account, the
/// priority and the default tolerations.
fn prepare(operation: Operation<'_>, pod: &mut Map) {
    match operation {
        Operation::Create => {}
        Operation::Update { old, subresource: "status" } => return update::prepare_status(old, pod),
        Operation::Update { old, subresource: "ephemeralcontainers" } => subresources::prepare_ephemeral(old, pod),
        Operation::Update { old, subresource: "resize" } => subresources::prepare_resize(old, pod),
        Operation::Update { .. } => {}
    }
    if let Operation::Update { old, subresource } = operation {
        if subresource.is_empty() {
            preserve_priority(old, pod);
            default_pod_requests(Some(old), pod);
        }
        return drop_disabled_fields(pod);
    }
    default_pod_requests(None, pod);
    annotations::copy_app_armor_to_fields(pod);
    let existing =
        object(pod, "status").map(|status| string(status, "qosClass").to_owned()).filter(|class| !class.is_empty());
    let class = existing.unwrap_or_else(|| qos::class(pod).to_owned());
    let mut status = json!({"phase": "Pending", "qosClass": class});
    let created = metadata_str(pod, "creationTimestamp").unwrap_or_default();
    if object(pod, "spec").is_some_and(|spec| !list(spec, "schedulingGates").is_empty())
        && let Some(status) = status.as_object_mut()
    {
        let gated = json!({
            "type": "PodScheduled", "status": "False", "reason": "SchedulingGated", "lastProbeTime": (Value::Null),
            "lastTransitionTime": created, "message": "Scheduling is blocked due to non-empty scheduling gates"
        });
        status.insert("conditions", Value::Array(vec![gated]));
    }
    pod.insert("status", status);
    drop_disabled_fields(pod);
    scheduling::merge_label_keys(pod);
}

/// Drops the fields of a pod or pod template whose feature gates Kubernetes disables by default.
pub(crate) fn drop_disabled_fields(owner: &mut Map) {
    let Some(Value::Object(spec)) = owner.get_mut("spec") else { return };
    spec.remove("schedulingGroup");
    for list in containers::CONTAINER_LISTS {
        for container in items_mut(spec, list) {
            if let Some(Value::Object(lifecycle)) = container.get_mut("lifecycle") {
                lifecycle.remove("stopSignal");
            }
        }
    }
    for volume in items_mut(spec, "volumes") {
        let Some(Value::Object(projected)) = volume.get_mut("projected") else { continue };
        for source in items_mut(projected, "sources") {
            source.remove("clusterTrustBundle");
            source.remove("podCertificate");
        }
    }
}

/// Defaults the requests of a pod with pod-level limits to its containers' total, or else to the limits.
///
/// An update gets the defaults only if the stored pod has them, because the field is immutable.
fn default_pod_requests(old: Option<&Map>, pod: &mut Map) {
    let (Some(spec), Some(given)) = (object(pod, "spec"), object_at(pod, &["spec", "resources"])) else { return };
    if entries(given, "limits").next().is_none() {
        return;
    }
    let is_supported = |name: &str| matches!(name, "cpu" | "memory") || name.starts_with("hugepages-");
    let limits = entries(given, "limits").filter(|(name, _)| is_supported(name));
    let mut requests: BTreeMap<&str, Value> = limits.map(|(name, limit)| (name, limit.clone())).collect();
    for name in ["cpu", "memory"] {
        requests.extend(aggregate_containers(spec, "requests", name).map(|sum| (name, Value::from(sum.to_string()))));
    }
    requests.extend(entries(given, "requests").map(|(name, request)| (name, request.clone())));
    let requests: Map = requests.into_iter().map(|(name, request)| (name.to_owned(), request)).collect();
    if old.is_none_or(|old| object_at(old, &["spec", "resources", "requests"]) == Some(&requests))
        && let Some(resources) = pod.object_mut("spec").and_then(|spec| spec.object_mut("resources"))
    {
        resources.insert("requests", requests);
    }
}

/// Preserves the priority fields that admission computed, if the update omits them.
fn preserve_priority(old: &Map, pod: &mut Map) {
    let (Some(old_spec), Some(spec)) = (object(old, "spec"), pod.object_mut("spec")) else { return };
    for name in ["priority", "preemptionPolicy"] {
        if let Some(value) = old_spec.get(name).filter(|_| !is_set(spec, name)) {
            spec.insert(name, value.clone());
        }
    }
}

/// Validates a pod on both create and update.
fn validate(pod: &Map, errors: &mut Errors) {
    let Some(spec) = object(pod, "spec") else { return };
    let path = Path::new("spec");
    if let Some(pod_annotations) = annotations::get(pod) {
        annotations::validate(pod_annotations, spec, &Path::new("metadata").child("annotations"), errors);
    }
    spec::validate(spec, SpecOwner::Pod(metadata_str(pod, "name").unwrap_or_default()), &path, errors);
    for name in ["containers", "initContainers"] {
        for (index, container) in items(spec, name) {
            containers::validate_only_for_pod(container, &path.child(name).index(index), errors);
        }
    }
}

fn validate_create(pod: &Map, errors: &mut Errors) {
    let Some(spec) = object(pod, "spec") else { return };
    let path = Path::new("spec");
    if !list(spec, "ephemeralContainers").is_empty() {
        errors.push(FieldError::forbidden(&path.child("ephemeralContainers"), "cannot be set on create"));
    }
    if !string(spec, "nodeName").is_empty() && !list(spec, "schedulingGates").is_empty() {
        let detail = "cannot be set until all schedulingGates have been cleared";
        errors.push(FieldError::forbidden(&path.child("nodeName"), detail));
    }
    annotations::validate_profiles(pod, spec, &path, errors);
}

/// Validates the labels, annotations and spec of a pod template.
pub(crate) fn validate_template(template: &Map, path: &Path, errors: &mut Errors) {
    let empty = Map::new();
    let spec = object(template, "spec").unwrap_or(&empty);
    if let Some(metadata) = object(template, "metadata") {
        validate_labels(metadata, "labels", path, errors);
        if let Some(pod_annotations) = object(metadata, "annotations") {
            errors.extend(validate_annotations(pod_annotations, &path.child("annotations")));
            annotations::validate(pod_annotations, spec, &path.child("annotations"), errors);
        }
    }
    let path = path.child("spec");
    spec::validate(spec, SpecOwner::Template, &path, errors);
    annotations::validate_profiles(template, spec, &path, errors);
    if !list(spec, "ephemeralContainers").is_empty() {
        let detail = "ephemeral containers not allowed in pod template";
        errors.push(FieldError::forbidden(&path.child("ephemeralContainers"), detail));
    }
}
