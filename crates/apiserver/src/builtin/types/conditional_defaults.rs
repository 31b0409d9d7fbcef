//! Defaults that depend on other fields of the same message (`SetDefaults_*` in `k8s.io/kubernetes/pkg/apis/*/v1`).

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};

use crate::builtin::rules::accessors::{flag, is_set, items, items_mut, string};

type Defaulter = fn(&mut Map);

/// Defaulting functions, sorted by message name for binary search.
const DEFAULTERS: &[(&str, Defaulter)] = &[
    ("apps/v1.DaemonSetUpdateStrategy", default_rolling_update),
    ("apps/v1.DeploymentStrategy", default_rolling_update),
    ("apps/v1.StatefulSetSpec", default_claim_templates),
    ("apps/v1.StatefulSetUpdateStrategy", default_stateful_set_strategy),
    ("autoscaling/v2.HorizontalPodAutoscalerSpec", default_hpa_spec),
    ("batch/v1.Job", default_job),
    ("core/v1.Container", default_pull_policy),
    ("core/v1.EphemeralContainerCommon", default_pull_policy),
    ("core/v1.ImageVolumeSource", default_image_volume),
    ("core/v1.LimitRangeItem", default_limit_range_item),
    ("core/v1.Pod", default_pod),
    ("core/v1.PodSpec", default_service_account),
    ("core/v1.PodStatus", default_pod_ips),
    ("core/v1.ReplicationController", default_replication_controller),
    ("core/v1.Service", default_service),
    ("core/v1.Volume", default_volume),
    ("networking/v1.NetworkPolicySpec", default_policy_types),
    ("resource/v1.DeviceSubRequest", default_device_count),
    ("resource/v1.ExactDeviceRequest", default_device_count),
];

/// Applies the conditional defaults of the message `name` to `object`.
pub(crate) fn apply(name: &str, object: &mut Map) {
    if let Ok(index) = DEFAULTERS.binary_search_by(|(message, _)| (*message).cmp(name)) {
        DEFAULTERS[index].1(object);
    }
}

fn set_if_unset(object: &mut Map, name: &str, value: impl Into<Value>) {
    if !is_set(object, name) {
        object.put(name, value);
    }
}

fn default_device_count(request: &mut Map) {
    if string(request, "allocationMode") == "ExactCount" {
        set_if_unset(request, "count", 1_i64);
    }
}

/// Adds an empty `rollingUpdate`, which [`crate::builtin::types::defaults`] then fills in.
fn default_rolling_update(strategy: &mut Map) {
    if string(strategy, "type") == "RollingUpdate" {
        set_if_unset(strategy, "rollingUpdate", Map::new());
    }
}

fn default_stateful_set_strategy(strategy: &mut Map) {
    if string(strategy, "type").is_empty() {
        strategy.insert("type", "RollingUpdate");
        set_if_unset(strategy, "rollingUpdate", Map::new());
    }
}

fn default_claim_templates(spec: &mut Map) {
    for template in items_mut(spec, "volumeClaimTemplates") {
        set_if_unset(template, "apiVersion", "v1");
        set_if_unset(template, "kind", "PersistentVolumeClaim");
    }
}

fn default_hpa_spec(spec: &mut Map) {
    set_if_unset(
        spec,
        "metrics",
        json!([{"type": "Resource", "resource": {
            "name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}
        }}]),
    );
    let Some(Value::Object(behavior)) = spec.get_mut("behavior") else { return };
    let pods = json!({"type": "Pods", "value": 4, "periodSeconds": 15});
    let percent = json!({"type": "Percent", "value": 100, "periodSeconds": 15});
    let up = behavior.get_or_insert_with("scaleUp", || Value::Object(Map::new()));
    if let Value::Object(up) = up {
        set_if_unset(up, "stabilizationWindowSeconds", 0);
        set_if_unset(up, "selectPolicy", "Max");
        set_if_unset(up, "policies", Value::Array(vec![pods, percent.clone()]));
    }
    let down = behavior.get_or_insert_with("scaleDown", || Value::Object(Map::new()));
    if let Value::Object(down) = down {
        set_if_unset(down, "selectPolicy", "Max");
        set_if_unset(down, "policies", Value::Array(vec![percent]));
    }
}

fn default_job(job: &mut Map) {
    if let Some(spec) = job.object_mut("spec") {
        if !is_set(spec, "completions") && !is_set(spec, "parallelism") {
            spec.insert("completions", 1);
        }
        set_if_unset(spec, "parallelism", 1);
        let limit = if is_set(spec, "backoffLimitPerIndex") { i64::from(i32::MAX) } else { 6 };
        set_if_unset(spec, "backoffLimit", limit);
        set_if_unset(spec, "completionMode", "NonIndexed");
        set_if_unset(spec, "suspend", false);
        set_if_unset(spec, "manualSelector", false);
        let replacement_policy = if is_set(spec, "podFailurePolicy") { "Failed" } else { "TerminatingOrFailed" };
        set_if_unset(spec, "podReplacementPolicy", replacement_policy);
    }
}

/// Returns the labels of an object's pod template, or `None` if there are none.
pub(crate) fn template_labels(object: &Map) -> Option<Value> {
    let labels = object.get("spec")?.at(&["template", "metadata", "labels"])?;
    labels.as_object().is_some_and(|labels| !labels.is_empty()).then(|| labels.clone())
}

/// Sets the object's labels if it has none.
pub(crate) fn default_labels(object: &mut Map, labels: Option<Value>) {
    let Some(labels) = labels else { return };
    if let Some(metadata) = object.object_mut("metadata")
        && metadata.get("labels").and_then(Value::as_object).is_none_or(Map::is_empty)
    {
        metadata.insert("labels", labels);
    }
}

fn default_replication_controller(controller: &mut Map) {
    let labels = template_labels(controller);
    if let (Some(labels), Some(spec)) = (&labels, controller.object_mut("spec")) {
        set_if_unset(spec, "selector", labels.clone());
    }
    default_labels(controller, labels);
}

fn default_pull_policy(container: &mut Map) {
    if string(container, "imagePullPolicy").is_empty() {
        let policy = pull_policy_for(string(container, "image"));
        container.insert("imagePullPolicy", policy);
    }
}

fn default_image_volume(image: &mut Map) {
    if string(image, "pullPolicy").is_empty() {
        let policy = pull_policy_for(string(image, "reference"));
        image.insert("pullPolicy", policy);
    }
}

/// Returns `Always` for the `latest` tag, or if there is neither a tag nor a digest. Returns `IfNotPresent` otherwise,
/// including for an invalid image reference.
fn pull_policy_for(image: &str) -> &'static str {
    let (name, digest) = image.split_once('@').map_or((image, None), |(name, digest)| (name, Some(digest)));
    let last = name.rsplit('/').next().unwrap_or(name);
    let tag = last.split_once(':').map(|(_, tag)| tag);
    match (tag, digest) {
        _ if !is_image_reference(image) => "IfNotPresent",
        (Some("latest"), _) | (None, None) => "Always",
        _ => "IfNotPresent",
    }
}

/// Returns whether `image` is a valid reference (`github.com/distribution/reference`). Checks only the parts that
/// affect the pull policy: the characters of the host, path and tag.
fn is_image_reference(image: &str) -> bool {
    let name = image.split('@').next().unwrap_or_default();
    let (host, path) = match name.split_once('/') {
        Some((host, path)) if host.contains(['.', ':']) || host == "localhost" || host != host.to_lowercase() => {
            (host, path)
        }
        _ => ("", name),
    };
    let (path, tag) = match path.rsplit_once(':') {
        Some((path, tag)) => (path, Some(tag)),
        None => (path, None),
    };
    let is_lower_alnum = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_component = |part: &str| {
        let first = part.bytes().next();
        let last = part.bytes().next_back();
        let valid_ends = first.is_some_and(is_lower_alnum) && last.is_some_and(is_lower_alnum);
        valid_ends && part.bytes().all(|byte| is_lower_alnum(byte) || matches!(byte, b'.' | b'_' | b'-'))
    };
    let is_tag_char = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-');
    let is_valid_tag = |tag: &str| !tag.is_empty() && tag.len() <= 128 && tag.bytes().all(is_tag_char);
    let valid_host =
        host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b':' | b'[' | b']'));
    valid_host && path.split('/').all(is_component) && tag.is_none_or(is_valid_tag)
}

fn default_limit_range_item(item: &mut Map) {
    if string(item, "type") != "Container" {
        return;
    }
    let copy_missing = |item: &mut Map, from: &str, to: &str| {
        let Some(Value::Object(from)) = item.get(from).cloned() else { return };
        if let Some(to) = item.object_mut(to) {
            for (name, value) in from {
                to.get_or_insert_with(&name, || value);
            }
        }
    };
    copy_missing(item, "max", "default");
    copy_missing(item, "default", "defaultRequest");
    copy_missing(item, "min", "defaultRequest");
}

fn default_pod(pod: &mut Map) {
    let Some(spec) = pod.object_mut("spec") else { return };
    for list in ["containers", "initContainers"] {
        items_mut(spec, list).for_each(default_requests);
    }
    set_if_unset(spec, "enableServiceLinks", true);
    if flag(spec, "hostNetwork") {
        for list in ["containers", "initContainers"] {
            items_mut(spec, list).for_each(default_host_ports);
        }
    }
}

/// Syncs `podIP` with the first of `podIPs`. The former takes precedence.
fn default_pod_ips(status: &mut Map) {
    let first = items(status, "podIPs").next().map_or("", |(_, first)| string(first, "ip"));
    match string(status, "podIP") {
        address if address == first => {}
        "" => {
            let first = first.to_owned();
            status.insert("podIP", first);
        }
        address => {
            let addresses = json!([{"ip": address}]);
            status.insert("podIPs", addresses);
        }
    }
}

/// Syncs `serviceAccountName` with its deprecated alias `serviceAccount`. The former takes precedence.
fn default_service_account(spec: &mut Map) {
    let name = string(spec, "serviceAccountName").to_owned();
    let alias = string(spec, "serviceAccount").to_owned();
    let account = if name.is_empty() { alias } else { name };
    if !account.is_empty() {
        spec.insert("serviceAccount", account.as_str());
        spec.insert("serviceAccountName", account);
    }
}

/// Defaults each missing resource request to its limit.
fn default_requests(container: &mut Map) {
    let Some(resources) = container.object_mut("resources") else { return };
    let Some(Value::Object(limits)) = resources.get("limits").cloned() else { return };
    if let Some(requests) = resources.object_mut("requests") {
        for (name, value) in limits {
            requests.get_or_insert_with(&name, || value);
        }
    }
}

fn default_host_ports(container: &mut Map) {
    for port in items_mut(container, "ports") {
        let number = port.get("containerPort").cloned().unwrap_or_default();
        if port.get("hostPort").and_then(Value::as_i64).unwrap_or_default() == 0 {
            port.insert("hostPort", number);
        }
    }
}

fn default_service(service: &mut Map) {
    let Some(spec) = service.object_mut("spec") else { return };
    let affinity = match string(spec, "sessionAffinity") {
        "" => "None",
        value => value,
    };
    match affinity {
        "None" => {
            spec.remove("sessionAffinityConfig");
        }
        "ClientIP" => {
            let value = spec.get("sessionAffinityConfig").and_then(|config| config.at(&["clientIP", "timeoutSeconds"]));
            if value.is_none_or(Value::is_null) {
                spec.insert("sessionAffinityConfig", json!({"clientIP": {"timeoutSeconds": 10_800}}));
            }
        }
        _ => {}
    }
    for port in items_mut(spec, "ports") {
        set_if_unset(port, "protocol", "TCP");
        let number = port.get("port").cloned().unwrap_or_default();
        let unset = port
            .get("targetPort")
            .is_none_or(|target| target.is_null() || target.as_i64() == Some(0) || target.as_str() == Some(""));
        if unset {
            port.insert("targetPort", number);
        }
    }
    let kind = match string(spec, "type") {
        "" => "ClusterIP".to_owned(),
        value => value.to_owned(),
    };
    let has_external_ips = spec.get("externalIPs").and_then(Value::as_array).is_some_and(|ips| !ips.is_empty());
    let external = matches!(kind.as_str(), "LoadBalancer" | "NodePort") || kind == "ClusterIP" && has_external_ips;
    if external && string(spec, "externalTrafficPolicy").is_empty() {
        spec.insert("externalTrafficPolicy", "Cluster");
    }
    if matches!(kind.as_str(), "ClusterIP" | "NodePort" | "LoadBalancer") {
        set_if_unset(spec, "internalTrafficPolicy", "Cluster");
    }
    if kind == "LoadBalancer" {
        set_if_unset(spec, "allocateLoadBalancerNodePorts", true);
        default_ip_modes(service);
    }
}

fn default_ip_modes(service: &mut Map) {
    let Some(Value::Object(status)) = service.get_mut("status") else { return };
    let Some(Value::Object(balancer)) = status.get_mut("loadBalancer") else { return };
    for ingress in items_mut(balancer, "ingress") {
        if !string(ingress, "ip").is_empty() {
            set_if_unset(ingress, "ipMode", "VIP");
        }
    }
}

/// Defaults a volume without a source to `emptyDir`.
fn default_volume(volume: &mut Map) {
    if volume.iter().all(|(name, value)| name == "name" || value.is_null()) {
        volume.insert("emptyDir", Map::new());
    }
}

fn default_policy_types(spec: &mut Map) {
    let has_items =
        |spec: &Map, list: &str| spec.get(list).and_then(Value::as_array).is_some_and(|items| !items.is_empty());
    if !has_items(spec, "policyTypes") {
        let egress = has_items(spec, "egress").then_some("Egress");
        let types = std::iter::once("Ingress").chain(egress).map(Value::from);
        spec.insert("policyTypes", types.collect::<Vec<_>>());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaulters_are_sorted_and_name_known_messages() {
        assert!(DEFAULTERS.windows(2).all(|pair| pair[0].0 < pair[1].0));
        for (name, _) in DEFAULTERS {
            assert!(crate::builtin::types::message(name).is_some(), "{name}");
        }
    }
}
