//! The defaults and constraints of LimitRanges (`k8s.io/kubernetes/plugin/pkg/admission/limitranger`).

use std::collections::BTreeSet;

use allotment_machinery::json::Map;
use allotment_machinery::object::metadata_mut;
use allotment_machinery::quantity::Quantity;

use super::compute::{Requirements, containers, resource_list};
use crate::builtin::core::resources::entries;
use crate::builtin::rules::accessors::{items, items_mut, object, string};

/// The annotation that records which defaults a Pod received.
const ANNOTATION: &str = "kubernetes.io/limit-ranger";
/// Constraints are compared with a precision of one thousandth, in nano-units.
const MILLI: i128 = 1_000_000;
/// Maximum product of the sizes of a namespace's LimitRanges and of one object. A usual Pod costs a few hundred.
const MAX_COST: usize = 250_000;
/// The length of a container's name that counts as one entry. Each LimitRange copies the name to the annotation.
const NAME_BYTES_PER_ENTRY: usize = 64;

/// Rejects a Pod or a claim that is too large for the LimitRanges. Every default and constraint applies to every
/// container, so two objects of permitted size could otherwise exhaust the server's memory.
pub(crate) fn check_cost(ranges: &[Map], subject: &Map) -> Result<(), String> {
    let limit_fields = ["default", "defaultRequest", "min", "max", "maxLimitRequestRatio"];
    let ranges_size: usize = ranges.iter().flat_map(limits).map(|limit| 1 + count_entries(limit, &limit_fields)).sum();
    let owner_size = |owner: &Map| {
        let own = object(owner, "resources").map_or(0, |resources| count_entries(resources, &["requests", "limits"]));
        1 + own + string(owner, "name").len() / NAME_BYTES_PER_ENTRY
    };
    let subject_size: usize = containers(subject).chain(object(subject, "spec")).map(owner_size).sum();
    if ranges_size.saturating_mul(subject_size) <= MAX_COST {
        return Ok(());
    }
    Err(format!(
        "the namespace's LimitRanges have {ranges_size} entries and the object has {subject_size} containers and \
         resources; their product must not exceed {MAX_COST}"
    ))
}

/// Sets the requests and limits that a Pod's containers omit.
pub(crate) fn apply_defaults(range: &Map, pod: &mut Map) {
    let Some(limit) = limits(range).find(|limit| string(limit, "type") == "Container") else { return };
    let Some(spec) = pod.object_mut("spec") else { return };
    let mut changes = Vec::new();
    for (list, noun) in [("containers", "container"), ("initContainers", "init container")] {
        for container in items_mut(spec, list) {
            for (source, field, word) in [("defaultRequest", "requests", "request"), ("default", "limits", "limit")] {
                let Some(defaults) = object(limit, source).filter(|defaults| !defaults.is_empty()) else { continue };
                let added = add_missing(container, field, defaults);
                if !added.is_empty() {
                    changes.push(format!("{} {word} for {noun} {}", added.join(", "), string(container, "name")));
                }
            }
        }
    }
    if !changes.is_empty()
        && let Some(annotations) = metadata_mut(pod).and_then(|metadata| metadata.object_mut("annotations"))
    {
        annotations.insert(ANNOTATION, format!("LimitRanger plugin set: {}", changes.join("; ")));
    }
}

/// Checks a Pod and each of its containers.
pub(crate) fn check_pod(range: &Map, pod: &Map) -> Result<(), String> {
    let mut violations = Vec::new();
    for limit in limits(range) {
        let subjects = match string(limit, "type") {
            "Container" => containers(pod).map(Requirements::of).collect(),
            "Pod" => vec![Requirements::of_pod(pod)],
            _ => continue,
        };
        for subject in &subjects {
            violations.extend(constraints(limit, "min").filter_map(|constraint| constraint.minimum(subject)));
            violations.extend(constraints(limit, "max").filter_map(|constraint| constraint.maximum(subject)));
            let ratios = constraints(limit, "maxLimitRequestRatio");
            violations.extend(ratios.filter_map(|constraint| constraint.ratio(subject)));
        }
    }
    aggregate(violations)
}

/// Checks the requests of a PersistentVolumeClaim.
pub(crate) fn check_claim(range: &Map, claim: &Map) -> Result<(), String> {
    let mut subject = object(claim, "spec").map(Requirements::of).unwrap_or_default();
    subject.limits.clear();
    let mut violations = Vec::new();
    for limit in limits(range).filter(|limit| string(limit, "type") == "PersistentVolumeClaim") {
        violations.extend(constraints(limit, "min").filter_map(|constraint| constraint.minimum(&subject)));
        violations.extend(constraints(limit, "max").filter_map(|constraint| constraint.maximum_request(&subject)));
    }
    aggregate(violations)
}

fn limits(range: &Map) -> impl Iterator<Item = &Map> {
    object(range, "spec").into_iter().flat_map(|spec| items(spec, "limits")).map(|(_, limit)| limit)
}

fn count_entries(owner: &Map, fields: &[&str]) -> usize {
    fields.iter().map(|field| entries(owner, field).count()).sum()
}

/// Adds the defaults that `resources.<field>` lacks, and returns their names.
fn add_missing<'a>(container: &mut Map, field: &str, defaults: &'a Map) -> Vec<&'a str> {
    let Some(list) = container.object_mut("resources").and_then(|resources| resources.object_mut(field)) else {
        return Vec::new();
    };
    let missing: Vec<_> = defaults.iter().filter(|(name, _)| !list.contains_key(name)).collect();
    for (name, value) in &missing {
        list.insert(*name, (*value).clone());
    }
    missing.into_iter().map(|(name, _)| name).collect()
}

/// Joins distinct messages like Kubernetes' aggregate errors.
fn aggregate(mut violations: Vec<String>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    violations.retain(|violation| seen.insert(violation.clone()));
    match violations.as_slice() {
        [] => Ok(()),
        [only] => Err(only.clone()),
        all => Err(format!("[{}]", all.join(", "))),
    }
}

/// One bound on one resource. Each check returns the violation, if there is one.
struct Constraint<'a> {
    /// The type of the limit, such as `Container`.
    kind: &'a str,
    resource: String,
    bound: Quantity,
}

fn constraints<'a>(limit: &'a Map, field: &str) -> impl Iterator<Item = Constraint<'a>> + use<'a> {
    let kind = string(limit, "type");
    resource_list(Some(limit), field).into_iter().map(move |(resource, bound)| Constraint { kind, resource, bound })
}

fn millis(quantity: &Quantity) -> i128 {
    quantity.rounded_up(MILLI).nanos() / MILLI
}

impl Constraint<'_> {
    fn minimum(&self, subject: &Requirements) -> Option<String> {
        let is_below = |value: &&Quantity| millis(value) < millis(&self.bound);
        let problem = match subject.requests.get(&self.resource) {
            None => ".  No request is specified".to_owned(),
            Some(request) if is_below(&request) => format!(", but request is {request}"),
            Some(_) => format!(", but limit is {}", subject.limits.get(&self.resource).filter(is_below)?),
        };
        Some(self.violation("minimum", &problem))
    }

    fn maximum(&self, subject: &Requirements) -> Option<String> {
        let problem = match subject.limits.get(&self.resource) {
            None => ".  No limit is specified".to_owned(),
            Some(limit) if millis(limit) > millis(&self.bound) => format!(", but limit is {limit}"),
            Some(_) if subject.requests.contains_key(&self.resource) => return self.maximum_request(subject),
            Some(_) => return None,
        };
        Some(self.violation("maximum", &problem))
    }

    fn maximum_request(&self, subject: &Requirements) -> Option<String> {
        let problem = match subject.requests.get(&self.resource) {
            None => ".  No request is specified".to_owned(),
            Some(request) if millis(request) > millis(&self.bound) => format!(", but request is {request}"),
            Some(_) => return None,
        };
        Some(self.violation("maximum", &problem))
    }

    fn ratio(&self, subject: &Requirements) -> Option<String> {
        let Constraint { kind, resource, bound } = self;
        let [request, limit] = [&subject.requests, &subject.limits].map(|list| list.get(resource).map_or(0, millis));
        let ratio = limit as f64 / request as f64;
        let problem = match (request, limit) {
            (0, _) => "no request is specified or request is 0".to_owned(),
            (_, 0) => "no limit is specified or limit is 0".to_owned(),
            _ if ratio * 1000.0 > millis(bound) as f64 => format!("provided ratio is {ratio:.6}"),
            _ => return None,
        };
        Some(format!("{resource} max limit to request ratio per {kind} is {bound}, but {problem}"))
    }

    fn violation(&self, extreme: &str, problem: &str) -> String {
        format!("{extreme} {} usage per {} is {}{problem}", self.resource, self.kind, self.bound)
    }
}
