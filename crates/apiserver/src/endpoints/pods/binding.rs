//! The `pods/binding` subresource, which assigns a Pod to a node (`k8s.io/kubernetes/pkg/registry/core/pod/storage`).

use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_str;
use allotment_macros::async_impl;
use allotment_store::Expect;

use super::super::admission::Admission;
use super::super::node_admission;
use super::super::store::{self, WriteError};
use super::super::update::{MAX_ATTEMPTS, MODIFIED};
use super::{builtin_resource, check_name, pod, pod_subject, set_condition, success_status};
use crate::registry::Connect;
use crate::server::{AdmissionOperation, Context};
use crate::status::{ApiError, ErrorSubject};

/// The handler that creates Bindings.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Binding;

#[async_impl]
impl Connect for Binding {
    async fn create(&self, cx: &Context, object: Value, dry_run: bool) -> Result<Value, ApiError> {
        check_name(cx, &object, "Binding")?;
        let target = object.get("target").and_then(Value::as_object).cloned().unwrap_or_default();
        let node = check_target(&target)?.to_owned();
        let resource = builtin_resource(cx, "", "pods")?;
        for _ in 0..MAX_ATTEMPTS {
            let (entry, mut bound) = pod(cx, &resource).await?;
            check_preconditions(cx, &object, &bound)?;
            bind(cx, &object, &node, &mut bound)?;
            // The Pod gets the Binding's annotations, which must not replace those that a plugin protects. A plugin
            // can also reserve the scheduling for the platform.
            if object.has("metadata.annotations") || !cx.user.is_in_process() {
                let old = store::decode(&resource, &entry.body())?.into();
                let operation = AdmissionOperation::Update;
                let admission = Admission::new(cx, &resource, operation, &cx.info.namespace, &cx.info.name, dry_run);
                bound = admission.validate_side_effect(bound, &old).await?;
            }
            if target.get("kind").and_then(Value::as_str) == Some("Node") {
                node_admission::copy_topology_labels(cx, &mut bound).await?;
            }
            let encoded = store::encode(&resource, &bound)?;
            let key = entry.key(&cx.tenant.tenant);
            let _permit = cx.acquire_quota(&key, entry.usage(), encoded.bytes.len()).await?;
            if dry_run {
                return Ok(success_status());
            }
            let expect = Expect::Revision(entry.revision);
            match store::put(cx, key, expect, encoded).await {
                Ok(_) => return Ok(success_status()),
                Err(WriteError::Conflict(_)) => {}
                Err(WriteError::Failed(error)) => return Err(error),
            }
        }
        Err(ApiError::conflict(pod_subject(&cx.info.name), MODIFIED))
    }
}

/// Validates the binding's target and returns the node name.
fn check_target(target: &Map) -> Result<&str, ApiError> {
    let text = |name: &str| target.get(name).and_then(Value::as_str).unwrap_or_default();
    let path = Path::new("target");
    let mut errors = Vec::new();
    if !matches!(text("kind"), "" | "Node") {
        errors.push(FieldError::not_supported(&path.child("kind"), text("kind"), &["Node", "<empty>"]));
    }
    if text("name").is_empty() {
        errors.push(FieldError::required(&path.child("name"), ""));
    }
    // kube-apiserver does not wrap these errors in a Status, so they surface as 500.
    let messages: Vec<String> = errors.iter().map(ToString::to_string).collect();
    match messages.as_slice() {
        [] => Ok(text("name")),
        [only] => Err(ApiError::new(500, "", only.as_str())),
        all => Err(ApiError::new(500, "", format!("[{}]", all.join(", ")))),
    }
}

/// Checks the Binding's UID and resourceVersion, which are preconditions on the Pod.
fn check_preconditions(cx: &Context, binding: &Value, pod: &Map) -> Result<(), ApiError> {
    for (field, label) in [("uid", "UID"), ("resourceVersion", "ResourceVersion")] {
        let expected = binding.at(&["metadata", field]).and_then(Value::as_str).unwrap_or_default();
        let actual = metadata_str(pod, field).unwrap_or_default();
        if !expected.is_empty() && expected != actual {
            let namespace = &cx.info.namespace;
            let name = &cx.info.name;
            let reason = format!(
                "StorageError: invalid object, Code: 4, Key: /registry/pods/{namespace}/{name}, ResourceVersion: 0, \
                 AdditionalErrorMsg: Precondition failed: {label} in precondition: {expected}, {label} in object meta: \
                 {actual}"
            );
            return Err(ApiError::conflict(pod_subject(name), &reason));
        }
    }
    Ok(())
}

/// Assigns the Pod to `node` and copies the Binding's labels and annotations.
fn bind(cx: &Context, binding: &Value, node: &str, pod: &mut Map) -> Result<(), ApiError> {
    let name = cx.info.name.as_str();
    let spec = pod.get("spec").cloned().unwrap_or_default();
    let bound_to = spec.get("nodeName").and_then(Value::as_str).unwrap_or_default();
    let gated = spec.get("schedulingGates").and_then(Value::as_array).is_some_and(|gates| !gates.is_empty());
    let reason = match metadata_str(pod, "deletionTimestamp") {
        Some(_) => format!("pod {name} is being deleted, cannot be assigned to a host"),
        None if !bound_to.is_empty() => format!("pod {name} is already assigned to node {bound_to:?}"),
        None if gated => format!("pod {name} has non-empty .spec.schedulingGates"),
        None => String::new(),
    };
    if !reason.is_empty() {
        return Err(ApiError::conflict(ErrorSubject { group: "", resource: "pods/binding", name }, &reason));
    }
    if let Some(spec) = pod.object_mut("spec") {
        spec.insert("nodeName", node);
    }
    if let Some(status) = pod.object_mut("status") {
        status.remove("nominatedNodeName");
    }
    for field in ["annotations", "labels"] {
        let given = binding.at(&["metadata", field]).and_then(Value::as_object).filter(|given| !given.is_empty());
        let Some(given) = given else { continue };
        if let Some(existing) = pod.object_mut("metadata").and_then(|metadata| metadata.object_mut(field)) {
            for (key, value) in given.iter() {
                existing.insert(key, value.clone());
            }
        }
    }
    let scheduled = allotment_machinery::json!({"type": "PodScheduled", "status": "True"});
    set_condition(cx, pod, scheduled.as_object().cloned().unwrap_or_default());
    Ok(())
}
