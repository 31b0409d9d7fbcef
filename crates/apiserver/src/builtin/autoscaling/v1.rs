//! HorizontalPodAutoscalers in `autoscaling/v1`, which has fields only for CPU utilization. Other v2 fields are kept in
//! JSON annotations (`conversion.go` in `k8s.io/kubernetes/pkg/apis/autoscaling/v1`).
//!
//! Objects are stored as v2. The hooks receive v1, but validation runs on v2 and reports v2 field paths.

use allotment_machinery::field::FieldError;
use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_mut;
use jiff::Timestamp;

use super::AUTOSCALER;
use super::annotations::{
    decode_metrics, encode_behavior, encode_condition, encode_metric, encode_source, encode_status, rename_keys,
    source_to_v2, status_to_v2, uncapitalize,
};
use crate::builtin::rules::Rules;
use crate::builtin::rules::accessors::{int, items, object, object_at, string};
use crate::builtin::types;
use crate::builtin::types::canonical;
use crate::registry::{MetadataChecks, Operation, Strategy};

const METRICS: &str = "autoscaling.alpha.kubernetes.io/metrics";
const CURRENT_METRICS: &str = "autoscaling.alpha.kubernetes.io/current-metrics";
const CONDITIONS: &str = "autoscaling.alpha.kubernetes.io/conditions";
const BEHAVIOR: &str = "autoscaling.alpha.kubernetes.io/behavior";

const V2_MESSAGE: &str = "autoscaling/v2.HorizontalPodAutoscaler";
const V1_RULES: Rules = Rules::new("autoscaling/v1.HorizontalPodAutoscaler");

/// The strategy for `autoscaling/v1`.
#[derive(Debug)]
pub(crate) struct AutoscalerV1;

impl Strategy for AutoscalerV1 {
    fn metadata_checks(&self) -> MetadataChecks {
        AUTOSCALER.metadata_checks()
    }

    fn default(&self, hpa: &mut Map) {
        // The round trip applies the v2 defaults and drops malformed annotations.
        *hpa = to_v1(&to_v2(hpa));
    }

    fn prepare(&self, operation: Operation<'_>, hpa: &mut Map) {
        V1_RULES.prepare(operation, hpa);
    }

    fn validate(&self, operation: Operation<'_>, hpa: &Map) -> Vec<FieldError> {
        let new = to_v2(hpa);
        match operation {
            Operation::Create => AUTOSCALER.validate(Operation::Create, &new),
            Operation::Update { old, subresource } => {
                AUTOSCALER.validate(Operation::Update { old: &to_v2(old), subresource }, &new)
            }
        }
    }

    fn cells(&self, hpa: &Map, now: Timestamp) -> Option<Vec<Value>> {
        AUTOSCALER.cells(&to_v2(hpa), now)
    }

    fn stores_other_form(&self) -> bool {
        true
    }

    fn to_stored(&self, hpa: &mut Map) {
        let has_minimum = hpa.get("spec").and_then(|spec| spec.get("minReplicas")).is_some();
        *hpa = to_v2(hpa);
        // An apply converts an object from which it has pruned fields. With the default, the field would count as kept.
        if !has_minimum && let Some(spec) = hpa.object_mut("spec") {
            spec.remove("minReplicas");
        }
    }

    fn to_shown(&self, hpa: &mut Map) {
        *hpa = to_v1(hpa);
    }
}

/// Converts an autoscaler to v2 and applies the defaults.
fn to_v2(v1: &Map) -> Map {
    let mut v2 = v1.clone();
    let mut annotations = [METRICS, CURRENT_METRICS, CONDITIONS, BEHAVIOR].map(|name| take_annotation(&mut v2, name));
    let [metrics, current, conditions, behavior] = &mut annotations;
    if let Some(spec) = v2.object_mut("spec") {
        let mut entries = metrics.take().map(|metrics| decode_metrics(&metrics, source_to_v2)).unwrap_or_default();
        if let Some(utilization) =
            spec.remove("targetCPUUtilizationPercentage").filter(|utilization| !utilization.is_null())
        {
            let target = json!({"type": "Utilization", "averageUtilization": utilization});
            entries.push(json!({"type": "Resource", "resource": {"name": "cpu", "target": target}}));
        }
        set_or_remove(spec, "metrics", Some(Value::Array(entries)).filter(|entries| entries.as_array() != Some(&[])));
        set_or_remove(spec, "behavior", behavior.take().map(|behavior| rename_keys(&behavior, uncapitalize)));
    }
    if let Some(status) = v2.object_mut("status") {
        let utilization = status.remove("currentCPUUtilizationPercentage").filter(|utilization| !utilization.is_null());
        let mut entries = current.take().map(|current| decode_metrics(&current, status_to_v2)).unwrap_or_default();
        if let Some(utilization) = utilization.filter(|_| entries.is_empty()) {
            let current = json!({"averageUtilization": utilization});
            entries.push(json!({"type": "Resource", "resource": {"name": "cpu", "current": current}}));
        }
        set_or_remove(
            status,
            "currentMetrics",
            Some(Value::Array(entries)).filter(|entries| entries.as_array() != Some(&[])),
        );
        set_or_remove(status, "conditions", conditions.take().filter(|conditions| conditions.as_array().is_some()));
    }
    if let Some(message) = types::message(V2_MESSAGE) {
        let kind = (v2.remove("apiVersion"), v2.remove("kind"));
        // Annotations can hold any JSON. If decoding fails, drop the fields that came from them.
        let original = v2.clone();
        if canonical::decode_with_metadata(message, &mut v2).is_err() {
            v2 = original;
            if let Some(spec) = v2.object_mut("spec") {
                spec.remove("metrics");
                spec.remove("behavior");
            }
            if let Some(status) = v2.object_mut("status") {
                status.remove("currentMetrics");
                status.remove("conditions");
            }
            let _ = canonical::decode_with_metadata(message, &mut v2);
        }
        types::defaults::apply(message, &mut v2);
        set_or_remove(&mut v2, "apiVersion", kind.0);
        set_or_remove(&mut v2, "kind", kind.1);
    }
    v2
}

/// Converts an autoscaler to v1.
fn to_v1(v2: &Map) -> Map {
    let mut v1 = v2.clone();
    for name in [METRICS, CURRENT_METRICS, CONDITIONS, BEHAVIOR] {
        take_annotation(&mut v1, name);
    }
    if let Some(spec) = v1.object_mut("spec") {
        spec.remove("behavior");
        spec.remove("metrics");
        set_or_remove(spec, "targetCPUUtilizationPercentage", cpu_utilization(v2, &["spec", "metrics"], "target"));
    }
    if let Some(status) = v1.object_mut("status") {
        status.remove("currentMetrics");
        status.remove("conditions");
        status.get_or_insert_with("currentReplicas", || Value::from(0));
        let utilization = cpu_utilization(v2, &["status", "currentMetrics"], "current");
        set_or_remove(status, "currentCPUUtilizationPercentage", utilization);
    }
    let empty = Map::new();
    let path = |name: &str| object(v2, name);
    let spec = path("spec").unwrap_or(&empty);
    let status = path("status").unwrap_or(&empty);
    let others: Vec<String> = items(spec, "metrics")
        .filter(|(_, metric)| !is_cpu_utilization(metric, "target"))
        .filter_map(|(_, metric)| encode_metric(metric, encode_source))
        .collect();
    let current: Vec<String> =
        items(status, "currentMetrics").filter_map(|(_, metric)| encode_metric(metric, encode_status)).collect();
    let conditions: Vec<String> =
        items(status, "conditions").map(|(_, condition)| encode_condition(condition)).collect();
    for (name, list) in [(METRICS, others), (CURRENT_METRICS, current), (CONDITIONS, conditions)] {
        if !list.is_empty() {
            annotate(&mut v1, name, format!("[{}]", list.join(",")));
        }
    }
    if let Some(behavior) = object(spec, "behavior") {
        annotate(&mut v1, BEHAVIOR, encode_behavior(behavior));
    }
    v1
}

fn set_or_remove(map: &mut Map, name: &str, value: Option<Value>) {
    match value {
        Some(value) => drop(map.insert(name, value)),
        None => drop(map.remove(name)),
    }
}

fn take_annotation(hpa: &mut Map, name: &str) -> Option<Value> {
    let metadata = metadata_mut(hpa)?;
    let annotations = metadata.object_mut("annotations")?;
    let text = annotations.remove(name);
    if annotations.is_empty() {
        metadata.remove("annotations");
    }
    json::parse(text?.as_str()?.as_bytes()).ok()
}

fn annotate(hpa: &mut Map, name: &str, text: String) {
    let annotations =
        metadata_mut(hpa).map(|metadata| metadata.get_or_insert_with("annotations", || Value::Object(Map::new())));
    if let Some(Value::Object(annotations)) = annotations {
        annotations.insert(name, text);
    }
}

fn is_cpu_utilization(metric: &Map, value_field: &str) -> bool {
    let resource = object(metric, "resource").filter(|_| string(metric, "type") == "Resource");
    resource.is_some_and(|resource| {
        string(resource, "name") == "cpu"
            && object(resource, value_field).and_then(|value| int(value, "averageUtilization")).is_some()
    })
}

/// Returns the value of the first CPU utilization metric.
fn cpu_utilization(hpa: &Map, list: &[&str], value_field: &str) -> Option<Value> {
    let owner = object_at(hpa, &list[..1])?;
    let mut entries = items(owner, list[1]);
    let (_, metric) = entries.find(|(_, metric)| is_cpu_utilization(metric, value_field))?;
    int(object_at(metric, &["resource", value_field])?, "averageUtilization").map(Value::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Map {
        json::parse(text.as_bytes()).expect("valid JSON").as_object().expect("an object").clone()
    }

    /// The expected annotations are those of kube-apiserver 1.36.
    #[test]
    fn v2_fields_round_trip_through_annotations() {
        let v2 = parsed(
            r#"{"metadata":{"name":"c","annotations":{"x":"y"}},"spec":{"scaleTargetRef":{"kind":"Deployment","name":"d","apiVersion":"apps/v1"},
            "minReplicas":1,"maxReplicas":3,"metrics":[
            {"type":"Resource","resource":{"name":"memory","target":{"type":"AverageValue","averageValue":"1Gi"}}},
            {"type":"External","external":{"metric":{"name":"q","selector":{"matchLabels":{"a":"b"}}},"target":{"type":"Value","value":"3"}}},
            {"type":"Object","object":{"describedObject":{"kind":"Service","name":"s","apiVersion":"v1"},"target":{"type":"AverageValue","averageValue":"7"},"metric":{"name":"o"}}},
            {"type":"ContainerResource","containerResource":{"name":"cpu","target":{"type":"Utilization","averageUtilization":10},"container":"k"}},
            {"type":"Pods","pods":{"metric":{"name":"p"},"target":{"type":"AverageValue","averageValue":"9"}}},
            {"type":"Resource","resource":{"name":"cpu","target":{"type":"Utilization","averageUtilization":60}}}],
            "behavior":{"scaleDown":{"stabilizationWindowSeconds":60,"selectPolicy":"Max","policies":[{"type":"Percent","value":100,"periodSeconds":15}],"tolerance":"100m"}}},
            "status":{"desiredReplicas":2,"currentReplicas":1,
            "currentMetrics":[{"type":"Resource","resource":{"name":"cpu","current":{"averageValue":"4m","averageUtilization":40}}}],
            "conditions":[{"type":"AbleToScale","status":"True","lastTransitionTime":"2026-01-01T00:00:00Z","reason":"r","message":"m"}]}}"#,
        );
        let v1 = to_v1(&v2);
        assert_eq!(int(object(&v1, "spec").expect("a spec"), "targetCPUUtilizationPercentage"), Some(60));
        assert_eq!(int(object(&v1, "status").expect("a status"), "currentCPUUtilizationPercentage"), Some(40));
        let annotations = object_at(&v1, &["metadata", "annotations"]).expect("annotations");
        assert_eq!(
            string(annotations, METRICS),
            r#"[{"type":"Resource","resource":{"name":"memory","targetAverageValue":"1Gi"}},{"type":"External","external":{"metricName":"q","metricSelector":{"matchLabels":{"a":"b"}},"targetValue":"3"}},{"type":"Object","object":{"target":{"kind":"Service","name":"s","apiVersion":"v1"},"metricName":"o","targetValue":"0","averageValue":"7"}},{"type":"ContainerResource","containerResource":{"name":"cpu","targetAverageUtilization":10,"container":"k"}},{"type":"Pods","pods":{"metricName":"p","targetAverageValue":"9"}}]"#
        );
        assert_eq!(
            string(annotations, CURRENT_METRICS),
            r#"[{"type":"Resource","resource":{"name":"cpu","currentAverageUtilization":40,"currentAverageValue":"4m"}}]"#
        );
        assert_eq!(
            string(annotations, CONDITIONS),
            r#"[{"type":"AbleToScale","status":"True","lastTransitionTime":"2026-01-01T00:00:00Z","reason":"r","message":"m"}]"#
        );
        assert_eq!(
            string(annotations, BEHAVIOR),
            r#"{"ScaleUp":null,"ScaleDown":{"StabilizationWindowSeconds":60,"SelectPolicy":"Max","Policies":[{"Type":"Percent","Value":100,"PeriodSeconds":15}],"Tolerance":"100m"}}"#
        );
        let mut back = to_v2(&v1);
        // The conversion adds the v2 defaults.
        back.object_mut("spec").and_then(|spec| spec.object_mut("behavior")).expect("a behaviour").remove("scaleUp");
        assert_eq!(back, v2);
    }

    #[test]
    fn defaults_to_cpu_utilization() {
        let spec = r#""scaleTargetRef":{"kind":"Deployment","name":"d","apiVersion":"apps/v1"},"maxReplicas":3"#;
        let mut hpa = parsed(&format!(
            r#"{{"metadata":{{"name":"a","annotations":{{"{BEHAVIOR}":"nonsense"}}}},"spec":{{{spec}}}}}"#
        ));
        AutoscalerV1.default(&mut hpa);
        AutoscalerV1.prepare(Operation::Create, &mut hpa);
        let expect = parsed(&format!(
            r#"{{"metadata":{{"name":"a"}},"spec":{{{spec},"minReplicas":1,"targetCPUUtilizationPercentage":80}},
            "status":{{"currentReplicas":0,"desiredReplicas":0}}}}"#
        ));
        assert_eq!(hpa, expect);
    }

    #[test]
    fn errors_use_v2_field_paths() {
        let hpa = parsed(
            r#"{"spec":{"scaleTargetRef":{"kind":"Deployment","name":"d","apiVersion":"apps/v1"},
            "minReplicas":-1,"targetCPUUtilizationPercentage":-5}}"#,
        );
        let errors: Vec<String> =
            AutoscalerV1.validate(Operation::Create, &hpa).iter().map(ToString::to_string).collect();
        assert_eq!(
            errors,
            [
                "spec.minReplicas: Invalid value: -1: must be greater than or equal to 1",
                "spec.maxReplicas: Required value: must be set and greater than 0",
                "spec.metrics[0].resource.target.averageUtilization: Invalid value: -5: must be greater than 0",
            ]
        );
    }
}
