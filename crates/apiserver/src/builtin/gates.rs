//! The feature gates that are on by default in the newest version, and off in an earlier one
//! (docs/adr/api-server.md#kubernetes-versions).
//!
//! Kubernetes drops the fields of a disabled gate and rejects the values that only the gate allows, unless the stored
//! object uses them already. The strategies handle the gates that are off in every version.

use std::collections::BTreeSet;

use allotment_machinery::field::{FieldError, MAX_ERRORS, Path};
use allotment_machinery::json::{Map, Value};

use super::Minor;
use super::rules::Errors;
use super::rules::accessors::{is_set, items, object_at, string, strings};
use super::rules::addresses::{is_ambiguity, validate_endpoint_ip};

const CONTAINERS: &str = "containers|initContainers|ephemeralContainers";

/// A field that depends on a gate: the first version that enables the gate, its name, the field's owner and its path.
///
/// The owner is a kind or one of the parts in [`locate`]. A path passes through lists. A step can have alternatives,
/// separated by `|`, and `*` selects every entry of a map.
struct Gated(u8, &'static str, &'static str, &'static str);

#[rustfmt::skip]
const DROPPED: &[Gated] = &[
    Gated(31, "CustomResourceFieldSelectors", "CustomResourceDefinition", "spec.versions.selectableFields"),
    Gated(31, "JobSuccessPolicy", "Job", "spec.successPolicy"),
    Gated(31, "MatchLabelKeysInPodAffinity", "PodSpec", "affinity.*.*.matchLabelKeys|mismatchLabelKeys"),
    Gated(31, "MatchLabelKeysInPodAffinity", "PodSpec", "affinity.*.*.podAffinityTerm.matchLabelKeys|mismatchLabelKeys"),
    Gated(31, "RecursiveReadOnlyMounts", "Container", "volumeMounts.recursiveReadOnly"),
    Gated(31, "RecursiveReadOnlyMounts", "ContainerStatus", "volumeMounts"),
    Gated(31, "RecursiveReadOnlyMounts", "Node", "status.runtimeHandlers"),
    Gated(31, "ServiceTrafficDistribution", "Service", "spec.trafficDistribution"),
    Gated(32, "JobManagedBy", "Job", "spec.managedBy"),
    Gated(32, "RecoverVolumeExpansionFailure", "PersistentVolumeClaim", "status.allocatedResources|allocatedResourceStatuses"),
    Gated(33, "InPlacePodVerticalScaling", "Container", "resizePolicy"),
    Gated(33, "InPlacePodVerticalScaling", "ContainerStatus", "resources|allocatedResources"),
    Gated(33, "InPlacePodVerticalScaling", "Pod", "status.resize"),
    Gated(33, "ProcMountType", "Container", "securityContext.procMount"),
    Gated(33, "SELinuxChangePolicy", "PodSpec", "securityContext.seLinuxChangePolicy"),
    Gated(33, "SupplementalGroupsPolicy", "PodSpec", "securityContext.supplementalGroupsPolicy"),
    Gated(33, "SupplementalGroupsPolicy", "ContainerStatus", "user"),
    Gated(33, "SupplementalGroupsPolicy", "Node", "status.features"),
    Gated(33, "UserNamespacesSupport", "PodSpec", "hostUsers"),
    Gated(34, "DynamicResourceAllocation", "PodSpec", "resourceClaims"),
    Gated(34, "DynamicResourceAllocation", "Container", "resources.claims"),
    Gated(34, "DynamicResourceAllocation", "Pod", "status.resourceClaimStatuses"),
    Gated(34, "PodLevelResources", "PodSpec", "resources"),
    Gated(34, "PodObservedGenerationTracking", "Pod", "status.observedGeneration"),
    Gated(34, "PodObservedGenerationTracking", "Pod", "status.conditions.observedGeneration"),
    Gated(34, "VolumeAttributesClass", "PersistentVolume", "spec.volumeAttributesClassName"),
    Gated(34, "VolumeAttributesClass", "PersistentVolumeClaim", "spec.volumeAttributesClassName"),
    Gated(34, "VolumeAttributesClass", "PersistentVolumeClaim", "status.currentVolumeAttributesClassName|modifyVolumeStatus"),
    Gated(35, "ContainerRestartRules", "Container", "restartPolicyRules"),
    Gated(35, "ContainerRestartRules", "PodSpec", "containers.restartPolicy"),
    Gated(35, "ContainerRestartRules", "PodSpec", "initContainers.restartPolicy"),
    Gated(35, "DeploymentReplicaSetTerminatingReplicas", "Deployment", "status.terminatingReplicas"),
    Gated(35, "DeploymentReplicaSetTerminatingReplicas", "ReplicaSet", "status.terminatingReplicas"),
    Gated(35, "EnvFiles", "Container", "env.valueFrom.fileKeyRef"),
    Gated(35, "HPAConfigurableTolerance", "HorizontalPodAutoscaler", "spec.behavior.*.tolerance"),
    Gated(35, "HostnameOverride", "PodSpec", "hostnameOverride"),
    Gated(35, "ImageVolume", "PodSpec", "volumes.image"),
    Gated(35, "MutableCSINodeAllocatableCount", "CSIDriver", "spec.nodeAllocatableUpdatePeriodSeconds"),
    Gated(35, "MutableCSINodeAllocatableCount", "VolumeAttachment", "status.attachError|detachError.errorCode"),
    Gated(36, "DRAConsumableCapacity", "DeviceClaim", "constraints.distinctAttribute"),
    Gated(36, "DRAConsumableCapacity", "DeviceClaim", "requests.exactly|firstAvailable.capacity"),
    Gated(36, "DRAConsumableCapacity", "ResourceClaim", "status.allocation.devices.results.shareID|consumedCapacity"),
    Gated(36, "DRAConsumableCapacity", "ResourceClaim", "status.devices.shareID"),
    Gated(36, "DRAConsumableCapacity", "ResourceSlice", "spec.devices.allowMultipleAllocations"),
    Gated(36, "DRAConsumableCapacity", "ResourceSlice", "spec.devices.capacity.*.requestPolicy"),
    Gated(36, "DRADeviceBindingConditions", "ResourceClaim", "status.allocation.devices.results.bindingConditions|bindingFailureConditions"),
    Gated(36, "DRADeviceBindingConditions", "ResourceSlice", "spec.devices.bindingConditions|bindingFailureConditions|bindsToNode"),
    Gated(36, "DRADeviceTaints", "DeviceClaim", "requests.exactly|firstAvailable.tolerations"),
    Gated(36, "DRADeviceTaints", "ResourceSlice", "spec.devices.taints"),
    Gated(36, "DRAExtendedResource", "DeviceClass", "spec.extendedResourceName"),
    Gated(36, "DRAExtendedResource", "Pod", "status.extendedResourceClaimStatus"),
    Gated(36, "DRAPartitionableDevices", "ResourceSlice", "spec.sharedCounters|perDeviceNodeSelection"),
    Gated(36, "DRAPartitionableDevices", "ResourceSlice", "spec.devices.consumesCounters|nodeName|nodeSelector|allNodes"),
    Gated(36, "InPlacePodLevelResourcesVerticalScaling", "Pod", "status.resources|allocatedResources"),
    Gated(36, "NodeDeclaredFeatures", "Node", "status.declaredFeatures"),
    Gated(36, "ResourceHealthStatus", "ContainerStatus", "allocatedResourcesStatus"),
];

/// Returns whether a value depends on a gate.
type NeedsGate = fn(&Value) -> bool;

/// The fields with values that only a gate allows, and the rule without the gate.
const RESTRICTED: &[(Gated, NeedsGate, &str)] = &[
    (
        Gated(32, "RelaxedEnvironmentVariableValidation", "Container", "env|envFrom.name|prefix"),
        |name| !is_strict_variable_name(text(name)),
        "must consist of letters, digits, '_', '-' or '.', and must not start with a digit or '..'",
    ),
    (
        Gated(33, "PodLifecycleSleepActionAllowZero", "Container", "lifecycle.*.sleep.seconds"),
        |seconds| seconds.as_i64() == Some(0),
        "must be greater than 0",
    ),
    (
        Gated(33, "RelaxedDNSSearchValidation", "PodSpec", "dnsConfig.searches"),
        |domain| text(domain) == "." || text(domain).contains('_'),
        "must be an RFC 1123 subdomain",
    ),
    (
        Gated(34, "PreferSameTrafficDistribution", "Service", "spec.trafficDistribution"),
        |value| text(value).starts_with("PreferSame"),
        "must be PreferClose",
    ),
    (Gated(35, "ContainerRestartRules", "PodSpec", "containers.restartPolicy"), |_| true, "must not be set"),
    (
        Gated(35, "ContainerRestartRules", "PodSpec", "initContainers.restartPolicy"),
        |policy| text(policy) != "Always",
        "must be Always",
    ),
    (
        Gated(36, "RestartAllContainersOnContainerExits", "Container", "restartPolicyRules.action"),
        |action| text(action) == "RestartAllContainers",
        "must be Restart",
    ),
    (
        Gated(36, "RelaxedServiceNameValidation", "Service", "metadata.name"),
        is_relaxed_service_name,
        "must be a DNS-1035 label, which starts with a letter",
    ),
    (
        Gated(36, "RelaxedServiceNameValidation", "Ingress", "spec.defaultBackend.service.name"),
        is_relaxed_service_name,
        "must be a DNS-1035 label, which starts with a letter",
    ),
    (
        Gated(36, "RelaxedServiceNameValidation", "Ingress", "spec.rules.http.paths.backend.service.name"),
        is_relaxed_service_name,
        "must be a DNS-1035 label, which starts with a letter",
    ),
];

/// Drops the fields of a built-in kind whose gates are off in `minor`. Returns a warning for each outside the status.
pub(super) fn drop_gated_fields(kind: &str, minor: Minor, old: Option<&Map>, object: &mut Map) -> Vec<String> {
    let mut warnings = Vec::new();
    for gated @ Gated(_, gate, _, pattern) in DROPPED {
        let Some(steps) = gated.steps(kind, minor) else { continue };
        let needs_gate: NeedsGate = match *pattern {
            // Versions without the gate reject these instead.
            "containers.restartPolicy" | "initContainers.restartPolicy" if minor.is_before(34) => continue,
            "initContainers.restartPolicy" => |value| text(value) != "Always",
            "securityContext.procMount" => |value| text(value) != "Default",
            _ => |_| true,
        };
        let Some((path, _)) = new_uses(&steps, needs_gate, old, object).into_iter().next() else { continue };
        let Some((field, parents)) = steps.split_last() else { continue };
        if *gate == "ImageVolume" {
            visit_mut(object, &parents[..parents.len() - 1], &mut drop_image_volumes);
        } else if *gate == "ProcMountType" {
            visit_mut(object, parents, &mut |parent| {
                if let Some(value) = parent.get_mut(field) {
                    *value = "Default".into();
                }
            });
        } else {
            visit_mut(object, parents, &mut |parent| {
                parent.retain(|name, value| !(selects(field, name) && needs_gate(value)))
            });
        }
        if steps[0] != "status" {
            warnings.push(format!("{path}: ignored, because the feature gate {gate} is off in Kubernetes {minor}"));
        }
    }
    warnings
}

/// Rejects the values in a built-in kind that only a later version than `minor` allows.
pub(super) fn validate(kind: &str, minor: Minor, old: Option<&Map>, object: &Map) -> Vec<FieldError> {
    let mut errors = Vec::new();
    for (gated @ Gated(since, gate, ..), needs_gate, rule) in RESTRICTED {
        let Some(steps) = gated.steps(kind, minor) else { continue };
        for (path, value) in new_uses(&steps, *needs_gate, old, object) {
            errors.push(FieldError::invalid(&path, value, format!("{rule}, before Kubernetes 1.{since} ({gate})")));
        }
    }
    errors
}

/// Removes the errors of the gate `StrictIPCIDRValidation` if it is off, and returns them as warnings.
///
/// Only fields that Allotment does not interpret are exempt, because Rust and Go parse such addresses differently.
pub(super) fn allow_legacy_addresses(
    kind: &str,
    minor: Minor,
    old: Option<&Map>,
    object: &Map,
    errors: &mut Vec<FieldError>,
) -> Vec<String> {
    // After an upgrade, a stored address must not block changes of finalizers or the status.
    let is_stored = || old.is_some_and(|old| ["spec", "template"].iter().all(|name| old.get(name) == object.get(name)));
    // A long list may be truncated, and hide other errors.
    if errors.is_empty() || errors.len() > MAX_ERRORS || !(minor.is_before(36) || is_stored()) {
        return Vec::new();
    }
    let fields: &[&str] = match kind {
        "NetworkPolicy" => &[".ipBlock."],
        "Service" => &["spec.externalIPs[", "spec.LoadBalancerSourceRanges[", "/load-balancer-source-ranges]"],
        _ if locate("PodSpec", kind).is_some() => &["spec.hostAliases[", "spec.dnsConfig.nameservers["],
        _ => &[],
    };
    let is_legacy = |path: &Path| fields.iter().any(|field| path.to_string().contains(field));
    let allowed: Vec<_> = errors.extract_if(.., |error| is_ambiguity(error) && is_legacy(&error.path)).collect();
    // The strategy skips this check for an ambiguous address.
    if let Some(spec) = object_at(object, &["spec"]).filter(|_| kind == "Service" && errors.is_empty()) {
        let mut special = Errors::default();
        for (index, ip) in strings(spec, "externalIPs").enumerate() {
            validate_endpoint_ip(ip, &Path::new("spec").child("externalIPs").index(index), &mut special);
        }
        errors.extend(special.into_vec());
    }
    if minor.is_before(33) && kind != "Service" {
        return Vec::new();
    }
    allowed.iter().map(|error| format!("{}: from Kubernetes 1.36, the value {}", error.path, error.detail)).collect()
}

impl Gated {
    /// Returns the field's path from the root of a kind, if the kind has the field and the gate is off.
    fn steps(&self, kind: &str, minor: Minor) -> Option<Vec<&'static str>> {
        let Gated(since, _, owner, path) = *self;
        let prefix = minor.is_before(since).then(|| locate(owner, kind))??;
        Some(prefix.into_iter().chain([path]).flat_map(|part| part.split_terminator('.')).collect())
    }
}

/// Returns the path of `owner` in a kind, in two parts.
fn locate(owner: &str, kind: &str) -> Option<[&'static str; 2]> {
    Some(match (owner, kind) {
        ("PodSpec", "Pod") => ["spec", ""],
        ("PodSpec", "PodTemplate") => ["template.spec", ""],
        ("PodSpec", "CronJob") => ["spec.jobTemplate.spec.template.spec", ""],
        ("PodSpec", "DaemonSet" | "Deployment" | "Job" | "ReplicaSet" | "ReplicationController" | "StatefulSet") => {
            ["spec.template.spec", ""]
        }
        ("Container", _) => [locate("PodSpec", kind)?[0], CONTAINERS],
        ("ContainerStatus", "Pod") => ["status", "containerStatuses|initContainerStatuses|ephemeralContainerStatuses"],
        ("DeviceClaim", "ResourceClaim") => ["spec", "devices"],
        ("DeviceClaim", "ResourceClaimTemplate") => ["spec.spec", "devices"],
        _ if owner == kind => ["", ""],
        _ => return None,
    })
}

/// Returns the values at a path that need the gate, or none if the old object has such a value.
fn new_uses<'a>(
    steps: &[&'a str],
    needs_gate: NeedsGate,
    old: Option<&Map>,
    object: &'a Map,
) -> Vec<(Path, &'a Value)> {
    let mut found = Vec::new();
    find(object, steps, needs_gate, &Path::root, &mut found);
    if !found.is_empty() && old.is_some_and(|old| !new_uses(steps, needs_gate, None, old).is_empty()) {
        found.clear();
    }
    found
}

fn find<'a>(
    object: &'a Map,
    steps: &[&'a str],
    needs_gate: NeedsGate,
    parent: &dyn Fn() -> Path,
    found: &mut Vec<(Path, &'a Value)>,
) {
    let Some((step, rest)) = steps.split_first() else { return };
    let mut visit = |value: &'a Value, path: &dyn Fn() -> Path| {
        if rest.is_empty() && needs_gate(value) {
            found.push((path(), value));
        } else if let Value::Object(child) = value {
            find(child, rest, needs_gate, path, found);
        }
    };
    let all = object.iter().take_while(|_| *step == "*");
    for (name, value) in step.split('|').filter_map(|name| Some((name, object.get(name)?))).chain(all) {
        if let Value::Array(list) = value {
            for (index, item) in list.iter().enumerate() {
                visit(item, &|| parent().child(name).index(index));
            }
        } else {
            visit(value, &|| parent().child(name));
        }
    }
}

/// Calls `change` for each object at a path.
fn visit_mut(object: &mut Map, steps: &[&str], change: &mut dyn FnMut(&mut Map)) {
    let Some((step, rest)) = steps.split_first() else { return change(object) };
    for (_, value) in object.iter_mut().filter(|(name, _)| selects(step, name)) {
        let values = if let Value::Array(list) = value { list.as_mut_slice() } else { std::slice::from_mut(value) };
        values.iter_mut().filter_map(Value::as_object_mut).for_each(|child| visit_mut(child, rest, change));
    }
}

fn selects(step: &str, name: &str) -> bool {
    step == "*" || step.split('|').any(|alternative| alternative == name)
}

/// Removes the image volumes of a PodSpec, with their mounts.
fn drop_image_volumes(spec: &mut Map) {
    let images = items(spec, "volumes").filter(|(_, volume)| is_set(volume, "image"));
    let names: BTreeSet<String> = images.map(|(_, volume)| string(volume, "name").to_owned()).collect();
    let remove = |parent: &mut Map, field: &str| {
        let Some(Value::Array(list)) = parent.get_mut(field) else { return };
        list.retain(|item| item.as_object().is_none_or(|item| !names.contains(string(item, "name"))));
        if list.is_empty() {
            parent.remove(field);
        }
    };
    remove(spec, "volumes");
    visit_mut(spec, &[CONTAINERS], &mut |container| remove(container, "volumeMounts"));
}

fn is_strict_variable_name(name: &str) -> bool {
    let is_path = name == "." || name.starts_with("..");
    !is_path
        && !name.starts_with(|first: char| first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

fn is_relaxed_service_name(name: &Value) -> bool {
    text(name).starts_with(|first: char| first.is_ascii_digit())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn warns_about_a_dropped_field_and_keeps_one_that_is_stored() {
        let pod = json!({"spec": {"hostUsers": false, "containers": [{"restartPolicy": "Never"}]}});
        let (pod, minor) = (pod.as_object().unwrap(), Minor::OLDEST);
        let mut new = pod.clone();
        assert!(drop_gated_fields("Pod", minor, Some(pod), &mut new).is_empty());
        assert!(new == *pod && validate("Pod", minor, Some(pod), &new).is_empty());

        let warning =
            "spec.hostUsers: ignored, because the feature gate UserNamespacesSupport is off in Kubernetes 1.30";
        assert_eq!(drop_gated_fields("Pod", minor, None, &mut new), [warning]);
        assert!(new != *pod && validate("Pod", minor, None, &new).len() == 1);
    }

    #[test]
    fn every_step_names_a_field() {
        let fields: BTreeSet<&str> = crate::builtin::table().split_whitespace().collect();
        for Gated(_, gate, _, path) in DROPPED.iter().chain(RESTRICTED.iter().map(|entry| &entry.0)) {
            assert!(path.split(['.', '|']).all(|name| name == "*" || fields.contains(name)), "{gate}: {path}");
        }
    }
}
