//! Validation of resource names, quantities, requests and limits (`k8s.io/kubernetes/pkg/apis/core/validation`).

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::names;
use allotment_machinery::quantity::Quantity;

use crate::builtin::rules::Errors;
use crate::builtin::rules::accessors::{items, object};
use crate::builtin::rules::checks::report_invalid;

const HUGE_PAGES: &str = "hugepages-";
/// The domain of native resources.
const NATIVE_DOMAIN: &str = "kubernetes.io/";
const REQUESTS: &str = "requests.";

/// Standard container resources, in addition to huge pages.
const CONTAINER_RESOURCES: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

/// Unqualified resource names that ResourceQuotas and LimitRanges accept.
const STANDARD_RESOURCES: [&str; 20] = [
    "cpu",
    "memory",
    "ephemeral-storage",
    "requests.cpu",
    "requests.memory",
    "requests.ephemeral-storage",
    "limits.cpu",
    "limits.memory",
    "limits.ephemeral-storage",
    "pods",
    "resourcequotas",
    "services",
    "replicationcontrollers",
    "secrets",
    "configmaps",
    "persistentvolumeclaims",
    "storage",
    "requests.storage",
    "services.nodeports",
    "services.loadbalancers",
];

/// Resources whose quantities must be integers.
const INTEGER_RESOURCES: [&str; 9] = [
    "pods",
    "resourcequotas",
    "services",
    "replicationcontrollers",
    "secrets",
    "configmaps",
    "persistentvolumeclaims",
    "services.nodeports",
    "services.loadbalancers",
];

fn is_huge_page(name: &str) -> bool {
    name.starts_with(HUGE_PAGES)
}

fn is_native(name: &str) -> bool {
    !name.contains('/') || name.contains(NATIVE_DOMAIN)
}

pub(crate) fn is_extended(name: &str) -> bool {
    let valid_in_quota = || names::qualified_name(&format!("{REQUESTS}{name}")).is_empty();
    !is_native(name) && !name.starts_with(REQUESTS) && valid_in_quota()
}

fn may_be_overcommitted(name: &str) -> bool {
    is_native(name) && !is_huge_page(name)
}

fn is_integer_resource(name: &str) -> bool {
    INTEGER_RESOURCES.contains(&name) || is_extended(name)
}

/// Checks that `name` is a qualified name, and a standard resource if it has no domain. Returns whether it is valid.
fn validate_resource_name(name: &str, path: &Path, errors: &mut Errors) -> bool {
    let messages = names::qualified_name(name);
    let valid = messages.is_empty();
    report_invalid(path, name, messages, errors);
    if valid && !name.contains('/') && !STANDARD_RESOURCES.contains(&name) && !is_huge_page(name) {
        let prefixed = ["count/", "requests.hugepages-", "limits.hugepages-"];
        if !prefixed.iter().any(|prefix| name.starts_with(prefix)) {
            errors.push(FieldError::invalid(path, name, "must be a standard resource type or fully qualified"));
            return false;
        }
    }
    valid
}

/// Validates the resource names in a LimitRange item. `for_containers` restricts them to container resources.
pub(crate) fn validate_range_list(for_containers: bool, owner: &Map, name: &str, path: &Path, errors: &mut Errors) {
    for (resource, _) in entries(owner, name) {
        let path = path.child(name).key(resource);
        if for_containers {
            validate_container_resource_name(resource, &path, errors);
        } else {
            validate_resource_name(resource, &path, errors);
        }
    }
}

/// Validates the resource names and quantities in a ResourceQuota.
pub(crate) fn validate_quota_list(owner: &Map, name: &str, path: &Path, errors: &mut Errors) {
    for (resource, value) in entries(owner, name) {
        let path = path.child(name).key(resource);
        validate_resource_name(resource, &path, errors);
        if !resource.contains('/') && !is_quota_resource(resource) {
            errors.push(FieldError::invalid(&path, resource, "must be a standard resource for quota"));
        }
        validate_quantity(resource, value, &path, errors);
    }
}

/// Returns whether a ResourceQuota accepts this unqualified resource name.
pub fn is_quota_resource(name: &str) -> bool {
    let huge = [HUGE_PAGES, "requests.hugepages-"].iter().any(|prefix| name.starts_with(prefix));
    huge || STANDARD_RESOURCES.contains(&name) && name != "storage"
}

pub(crate) fn validate_container_resource_name(name: &str, path: &Path, errors: &mut Errors) {
    validate_resource_name(name, path, errors);
    if !name.contains('/') {
        if !CONTAINER_RESOURCES.contains(&name) && !is_huge_page(name) {
            errors.push(FieldError::invalid(path, name, "must be a standard resource for containers"));
        }
    } else if !is_native(name) && !is_extended(name) {
        errors.push(FieldError::invalid(path, name, "doesn't follow extended resource name standard"));
    }
}

/// Checks that a quantity is not negative, and is an integer if the resource requires one.
pub(crate) fn validate_quantity(name: &str, value: &Value, path: &Path, errors: &mut Errors) {
    const UNIT: i128 = 1_000_000_000;
    let Some(quantity) = parse_quantity(value) else { return };
    if quantity.is_negative() {
        errors.push(FieldError::invalid(path, value, "must be greater than or equal to 0"));
    }
    if is_integer_resource(name) && quantity.nanos() % UNIT != 0 {
        errors.push(FieldError::invalid(path, value, "must be an integer"));
    }
}

/// Checks that a huge page quantity is a positive multiple of the page size.
fn validate_huge_pages(name: &str, value: &Value, path: &Path, errors: &mut Errors) {
    let Some(size) = name.strip_prefix(HUGE_PAGES) else { return };
    let (Some(quantity), Ok(size)) = (parse_quantity(value), size.parse::<Quantity>()) else { return };
    if size.nanos() <= 0 || quantity.nanos() <= 0 || quantity.nanos() % size.nanos() != 0 {
        let bad_value = value.as_str().unwrap_or_default();
        errors.push(FieldError::invalid(
            path,
            bad_value,
            format!("{bad_value} is not positive integer multiple of {name}"),
        ));
    }
}

pub(crate) fn parse_quantity(value: &Value) -> Option<Quantity> {
    value.as_str()?.parse().ok()
}

/// Iterates over the entries of the resource list `name`.
pub(crate) fn entries<'a>(owner: &'a Map, name: &str) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
    object(owner, name).into_iter().flat_map(Map::iter)
}

/// Validates a container's requests and limits.
pub(crate) fn validate_requirements(requirements: &Map, path: &Path, errors: &mut Errors) {
    validate_requests_and_limits(requirements, validate_container_resource_name, path, errors);
}

/// Validates pod-level requests and limits.
pub(crate) fn validate_pod_requirements(requirements: &Map, path: &Path, errors: &mut Errors) {
    const POD_RESOURCES: [&str; 3] = ["cpu", "hugepages-", "memory"];
    let validate_name = |name: &str, path: &Path, errors: &mut Errors| {
        if validate_resource_name(name, path, errors) && !is_huge_page(name) && !matches!(name, "cpu" | "memory") {
            errors.push(FieldError::not_supported(path, name, &POD_RESOURCES));
        }
    };
    validate_requests_and_limits(requirements, validate_name, path, errors);
}

fn validate_requests_and_limits(
    requirements: &Map,
    validate_name: fn(&str, &Path, &mut Errors),
    path: &Path,
    errors: &mut Errors,
) {
    let limits_path = path.child("limits");
    let requests_path = path.child("requests");
    for (name, value) in entries(requirements, "limits") {
        validate_name(name, &limits_path.key(name), errors);
        validate_quantity(name, value, &limits_path.key(name), errors);
        validate_huge_pages(name, value, &limits_path.key(name), errors);
    }
    for (name, value) in entries(requirements, "requests") {
        validate_name(name, &requests_path.key(name), errors);
        validate_quantity(name, value, &requests_path.key(name), errors);
        let limit = object(requirements, "limits").and_then(|limits| limits.get(name));
        match limit.map(|limit| (limit, parse_quantity(value).cmp(&parse_quantity(limit)))) {
            None if may_be_overcommitted(name) => {}
            None => {
                let detail = "Limit must be set for non overcommitable resources";
                errors.push(FieldError::required(&limits_path, detail));
            }
            Some((limit, order)) => {
                let limit_text = limit.as_str().unwrap_or_default();
                if order.is_ne() && !may_be_overcommitted(name) {
                    let detail = format!("must be equal to {name} limit of {limit_text}");
                    errors.push(FieldError::invalid(&requests_path, value, detail));
                } else if order.is_gt() {
                    let detail = format!("must be less than or equal to {name} limit of {limit_text}");
                    errors.push(FieldError::invalid(&requests_path, value, detail));
                }
            }
        }
        validate_huge_pages(name, value, &requests_path.key(name), errors);
    }
    let names = || entries(requirements, "limits").chain(entries(requirements, "requests")).map(|(name, _)| name);
    if names().any(is_huge_page) && !names().any(|name| matches!(name, "cpu" | "memory")) {
        errors.push(FieldError::forbidden(path, "HugePages require cpu or memory"));
    }
}

/// Returns whether a quantity has a fractional part.
pub(crate) fn is_fraction(value: &Value) -> bool {
    const UNIT: i128 = 1_000_000_000;
    parse_quantity(value).is_some_and(|quantity| quantity.nanos() % UNIT != 0)
}

/// Returns the peak of a resource over a pod's containers. This is the larger of the sum of regular and sidecar
/// containers, and the highest demand during initialization.
pub(crate) fn aggregate_containers(spec: &Map, kind: &str, name: &str) -> Option<Quantity> {
    let quantity_of = |container: &Map| parse_quantity(object(object(container, "resources")?, kind)?.get(name)?);
    let add = |sum: Option<Quantity>, next: Option<Quantity>| match (sum, next) {
        (Some(sum), Some(next)) => Some(sum.plus(&next)),
        (sum, next) => sum.or(next),
    };
    let running = items(spec, "containers").fold(None, |sum, (_, container)| add(sum, quantity_of(container)));
    let mut sidecars = None;
    let mut init_peak = None;
    for (_, container) in items(spec, "initContainers") {
        if container.get("restartPolicy").and_then(Value::as_str) == Some("Always") {
            sidecars = add(sidecars, quantity_of(container));
            init_peak = init_peak.max(sidecars);
        } else {
            init_peak = init_peak.max(add(sidecars, quantity_of(container)));
        }
    }
    add(running, sidecars).max(init_peak)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[track_caller]
    fn check(requirements: Value, expect: &[&str]) {
        let mut errors = Errors::default();
        validate_requirements(requirements.as_object().expect("an object"), &Path::new("r"), &mut errors);
        assert_eq!(errors.iter().map(ToString::to_string).collect::<Vec<_>>(), expect, "{requirements}");
    }

    #[test]
    fn requests_must_not_exceed_limits() {
        check(json!({"requests": {"cpu": "1"}, "limits": {"cpu": "1000m", "example.com/gpu": "1"}}), &[]);
        check(
            json!({"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}),
            &["r.requests: Invalid value: \"2\": must be less than or equal to cpu limit of 1"],
        );
        check(
            json!({"requests": {"example.com/gpu": "1"}, "limits": {"example.com/gpu": "2"}}),
            &["r.requests: Invalid value: \"1\": must be equal to example.com/gpu limit of 2"],
        );
        check(
            json!({"requests": {"example.com/gpu": "1"}}),
            &["r.limits: Required value: Limit must be set for non overcommitable resources"],
        );
    }

    #[test]
    fn validates_names_and_quantities() {
        check(
            json!({"limits": {"memory": "-1", "example.com/gpu": "500m", "pods": "1"}}),
            &[
                "r.limits[example.com/gpu]: Invalid value: \"500m\": must be an integer",
                "r.limits[memory]: Invalid value: \"-1\": must be greater than or equal to 0",
                "r.limits[pods]: Invalid value: \"pods\": must be a standard resource for containers",
            ],
        );
        check(json!({"limits": {"hugepages-2Mi": "2Mi"}}), &["r: Forbidden: HugePages require cpu or memory"]);
        check(
            json!({"limits": {"bogus": "1"}}),
            &[
                "r.limits[bogus]: Invalid value: \"bogus\": must be a standard resource type or fully qualified",
                "r.limits[bogus]: Invalid value: \"bogus\": must be a standard resource for containers",
            ],
        );
    }
}
