//! Table cell formatters shared by several kinds (`k8s.io/kubernetes/pkg/printers/internalversion`).

pub(super) mod cells;
pub(super) mod columns;

use allotment_machinery::json::{Map, Value};
use allotment_machinery::selector::LabelSelector;

use crate::builtin::rules::accessors::{items, object, object_at, string};

/// Maximum number of list items in a cell.
const MAX_LIST_ITEMS: usize = 3;

const NONE: &str = "<none>";

/// Returns the integer at `path`, or 0 if it is unset.
pub(crate) fn number(map: &Map, path: &[&str]) -> i64 {
    let Some((last, parents)) = path.split_last() else { return 0 };
    object_at(map, parents).and_then(|map| map.get(last)).and_then(Value::as_i64).unwrap_or_default()
}

/// Returns `value`, or `<none>` if it is empty.
pub(crate) fn or_none(value: &str) -> Value {
    Value::from(if value.is_empty() { NONE } else { value })
}

/// Formats `ready/desired`.
pub(crate) fn ratio(ready: i64, desired: i64) -> Value {
    Value::from(format!("{ready}/{desired}"))
}

/// Returns the Containers and Images cells for a pod spec.
pub(crate) fn containers(spec: Option<&Map>) -> [Value; 2] {
    ["name", "image"].map(|field| {
        let containers = spec.into_iter().flat_map(|spec| items(spec, "containers"));
        Value::from(containers.map(|(_, container)| string(container, field)).collect::<Vec<_>>().join(","))
    })
}

/// Formats a label selector field.
pub(crate) fn selector(map: &Map, name: &str) -> Value {
    match LabelSelector::from_object(map.get(name)) {
        Ok(selector) => or_none(&selector.to_string()),
        Err(_) => Value::from("<error>"),
    }
}

/// Formats labels as comma-separated `key=value` pairs.
pub(crate) fn labels(labels: Option<&Map>) -> Value {
    let pairs = labels
        .into_iter()
        .flat_map(Map::iter)
        .map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
    or_none(&pairs.collect::<Vec<_>>().join(","))
}

/// Formats the first items of a list, followed by the number of omitted items.
pub(crate) fn list_with_more(values: &[String]) -> String {
    let listed = values.iter().take(MAX_LIST_ITEMS).map(String::as_str).collect::<Vec<_>>().join(",");
    match values.len().checked_sub(MAX_LIST_ITEMS) {
        Some(more) if more > 0 => format!("{listed} + {more} more..."),
        _ => listed,
    }
}

/// Formats the sorted addresses in a load balancer status.
pub(crate) fn load_balancer_addresses(object_with_status: &Map) -> String {
    let status = object_at(object_with_status, &["status", "loadBalancer"]);
    let addresses = status.into_iter().flat_map(|status| items(status, "ingress")).map(|(_, ingress)| {
        if string(ingress, "ip").is_empty() { string(ingress, "hostname") } else { string(ingress, "ip") }
    });
    let sorted: std::collections::BTreeSet<&str> = addresses.filter(|address| !address.is_empty()).collect();
    sorted.into_iter().collect::<Vec<_>>().join(",")
}

/// Returns the object's name, followed by `(default)` if `annotation` is `"true"`.
pub(crate) fn name_or_default(map: &Map, annotation: &str) -> Value {
    let metadata = object(map, "metadata");
    let name = metadata.map(|metadata| string(metadata, "name")).unwrap_or_default();
    let annotations = metadata.and_then(|metadata| object(metadata, "annotations"));
    let is_default = annotations.is_some_and(|annotations| string(annotations, annotation) == "true");
    Value::from(if is_default { format!("{name} (default)") } else { name.to_owned() })
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn truncates_long_lists() {
        let strings = |count: usize| (0..count).map(|number| number.to_string()).collect::<Vec<_>>();
        assert_eq!([0, 3, 5].map(|count| list_with_more(&strings(count))), ["", "0,1,2", "0,1,2 + 2 more..."]);
    }

    #[test]
    fn formats_containers_labels_and_selectors() {
        let spec = json!({
            "containers": [{"name": "a", "image": "x"}, {"name": "b", "image": "y"}], "labels": {"k": "v", "l": "w"},
            "selector": {"matchLabels": {"k": "v"}}, "empty": {}
        });
        let spec = spec.as_object().expect("an object");
        assert_eq!(containers(Some(spec)), [Value::from("a,b"), Value::from("x,y")]);
        assert_eq!(labels(object(spec, "labels")), Value::from("k=v,l=w"));
        assert_eq!(selector(spec, "selector"), Value::from("k=v"));
        assert_eq!(selector(spec, "empty"), Value::from("<none>"));
    }
}
