//! Computes a pod's QoS class from its requests and limits (`k8s.io/kubernetes/pkg/apis/core/v1/helper/qos`).

use std::collections::BTreeMap;

use allotment_machinery::json::Map;
use allotment_machinery::quantity::Quantity;

use crate::builtin::core::resources::{entries, parse_quantity};
use crate::builtin::rules::accessors::{items, object};

const QOS_RESOURCES: [&str; 2] = ["cpu", "memory"];

/// Returns `Guaranteed`, `Burstable` or `BestEffort`.
pub(crate) fn class(pod: &Map) -> &'static str {
    let Some(spec) = object(pod, "spec") else { return "BestEffort" };
    let mut sums: BTreeMap<(&str, &str), Quantity> = BTreeMap::new();
    let mut all_limited = true;
    // Pod-level resources take the place of the containers'.
    let pod_level = object(spec, "resources").map(|_| spec);
    let containers = items(spec, "containers").chain(items(spec, "initContainers")).map(|(_, container)| container);
    for owner in pod_level.into_iter().chain(containers.filter(|_| pod_level.is_none())) {
        let requirements = object(owner, "resources");
        let mut limited = 0;
        for kind in ["limits", "requests"] {
            for (name, quantity) in requirements.into_iter().flat_map(|requirements| entries(requirements, kind)) {
                let Some(quantity) =
                    parse_quantity(quantity).filter(|quantity| QOS_RESOURCES.contains(&name) && quantity.nanos() > 0)
                else {
                    continue;
                };
                limited += usize::from(kind == "limits");
                sums.entry((kind, name)).and_modify(|sum| *sum = sum.plus(&quantity)).or_insert(quantity);
            }
        }
        all_limited &= limited == QOS_RESOURCES.len();
    }
    let sum = |kind: &'static str, name: &'static str| sums.get(&(kind, name)).copied();
    match () {
        () if sums.is_empty() => "BestEffort",
        () if all_limited && QOS_RESOURCES.iter().all(|name| sum("limits", name) == sum("requests", name)) => {
            "Guaranteed"
        }
        () => "Burstable",
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json::parse;

    use super::*;

    #[test]
    fn computes_qos_class() {
        let class_of = |resources: &str| {
            let pod = format!(r#"{{"spec":{{"containers":[{{"resources":{resources}}}]}}}}"#);
            class(parse(pod.as_bytes()).expect("valid JSON").as_object().expect("an object"))
        };
        assert_eq!(class_of("{}"), "BestEffort");
        assert_eq!(class_of(r#"{"requests":{"cpu":"1"}}"#), "Burstable");
        assert_eq!(class_of(r#"{"requests":{"cpu":"1"},"limits":{"cpu":"1"}}"#), "Burstable");
        let both = r#"{"cpu":"1","memory":"1Gi"}"#;
        assert_eq!(class_of(&format!(r#"{{"requests":{both},"limits":{both}}}"#)), "Guaranteed");
        assert_eq!(
            class_of(&format!(r#"{{"requests":{{"cpu":"500m","memory":"1Gi"}},"limits":{both}}}"#)),
            "Burstable"
        );
    }
}
