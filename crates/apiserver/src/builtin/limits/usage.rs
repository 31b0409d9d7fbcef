//! Computes what an object consumes of a ResourceQuota (`k8s.io/kubernetes/pkg/quota/v1/evaluator/core`).
//!
//! A *resource* is a stored collection, such as `pods`. A *quota name* is a key of `spec.hard`, such as `limits.cpu`.

use std::collections::BTreeMap;

use allotment_machinery::json::Map;
use allotment_machinery::quantity::Quantity;
use jiff::Timestamp;

use super::compute::{self, Requirements, ResourceList, resource_list};
use crate::builtin::rules::accessors::{int, is_set, items, list, object, object_at, string};

pub(super) const PODS: &str = "pods";
const SERVICES: &str = "services";
const CLAIMS: &str = "persistentvolumeclaims";
const DEVICE_CLAIMS: &str = "resourceclaims.resource.k8s.io";

/// The resources whose name is also a quota name for their count.
const NAMED_COUNTS: [&str; 7] =
    ["configmaps", "replicationcontrollers", "resourcequotas", "secrets", PODS, SERVICES, CLAIMS];
const COMPUTE: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];
const HUGE_PAGES: &str = "hugepages-";
const PER_STORAGE_CLASS: &str = ".storageclass.storage.k8s.io/";
const PER_DEVICE_CLASS: &str = ".deviceclass.resource.k8s.io/devices";
/// The most devices that a claim can be allocated, which a request for all devices counts as.
const MAX_DEVICES: i64 = 32;
const NANOS_PER_UNIT: i128 = 1_000_000_000;

/// Returns the resource whose objects consume a quota name, if any.
pub(super) fn consumer(name: &str) -> Option<&str> {
    if let Some(resource) = name.strip_prefix("count/") {
        return Some(resource).filter(|resource| !matches!(*resource, "events" | "events.events.k8s.io"));
    }
    let per_class = name.split_once(PER_STORAGE_CLASS).map(|(_, name)| name);
    let requested = name.strip_prefix("requests.");
    let compute = requested.unwrap_or(name);
    match name {
        _ if NAMED_COUNTS.contains(&name) => Some(name),
        "services.nodeports" | "services.loadbalancers" => Some(SERVICES),
        _ if matches!(per_class.unwrap_or(name), "requests.storage" | CLAIMS) => Some(CLAIMS),
        _ if name.ends_with(PER_DEVICE_CLASS) => Some(DEVICE_CLAIMS),
        _ if COMPUTE.contains(&name.strip_prefix("limits.").unwrap_or(compute)) => Some(PODS),
        _ if compute.starts_with(HUGE_PAGES) || requested.is_some_and(|name| name.contains('/')) => Some(PODS),
        _ => None,
    }
}

/// Returns whether all objects of a resource consume the same, so that their number determines the total.
pub(crate) fn is_counted_only(resource: &str) -> bool {
    !matches!(resource, PODS | SERVICES | CLAIMS | DEVICE_CLAIMS)
}

/// The properties of an object that quota scopes select.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ScopeAttributes {
    /// No scope selects the object.
    None,
    Pod {
        has_deadline: bool,
        best_effort: bool,
        cross_namespace_affinity: bool,
        priority_class: Option<String>,
    },
    Claim {
        attributes_classes: Vec<String>,
    },
}

/// One object's use of quotas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Consumption {
    pub(super) attributes: ScopeAttributes,
    usage: ResourceList,
    /// The end of a deleted Pod's grace period in Unix seconds, and the Pod's usage from then on.
    expiry: Option<(i64, ResourceList)>,
}

/// The summed consumption of a resource's objects, grouped so that a quota's scopes select whole groups.
#[derive(Debug, Default)]
pub(crate) struct Totals(pub(super) BTreeMap<ScopeAttributes, ResourceList>);

impl Totals {
    /// Returns the totals of a resource for which [`is_counted_only`] holds.
    pub(crate) fn of_count(resource: &str, count: usize) -> Self {
        let usage = counts(resource, i64::try_from(count).unwrap_or(i64::MAX));
        Totals(BTreeMap::from([(ScopeAttributes::None, usage)]))
    }

    pub(crate) fn add(&mut self, object: &Consumption, now: Timestamp) {
        compute::add(self.0.entry(object.attributes.clone()).or_default(), object.usage(now));
    }
}

impl Consumption {
    /// Returns the number of resources that the object uses.
    pub(crate) fn resources(&self) -> usize {
        self.usage.len()
    }

    /// Evaluates an object of `resource`.
    pub(crate) fn of(resource: &str, object: &Map) -> Self {
        let mut consumption =
            Consumption { attributes: ScopeAttributes::None, usage: counts(resource, 1), expiry: None };
        let empty = Map::new();
        let part = |name: &str| self::object(object, name).unwrap_or(&empty);
        match resource {
            PODS => consumption.add_pod(object, part("metadata"), part("spec"), part("status")),
            SERVICES => consumption.add_service(part("spec")),
            CLAIMS => consumption.add_claim(part("metadata"), part("spec"), part("status")),
            DEVICE_CLAIMS => consumption.add_devices(part("spec")),
            _ => {}
        }
        consumption
    }

    pub(super) fn usage(&self, now: Timestamp) -> &ResourceList {
        match &self.expiry {
            Some((end, usage)) if now.as_second() > *end => usage,
            _ => &self.usage,
        }
    }

    fn add_pod(&mut self, pod: &Map, metadata: &Map, spec: &Map, status: &Map) {
        self.attributes = ScopeAttributes::Pod {
            has_deadline: int(spec, "activeDeadlineSeconds").is_some(),
            best_effort: string(status, "qosClass") == "BestEffort" && !Requirements::has_pod_level(pod),
            cross_namespace_affinity: has_cross_namespace_affinity(spec),
            priority_class: non_empty(spec, "priorityClassName"),
        };
        // A Pod that has ended occupies nothing but still counts as an object.
        let ended = || ResourceList::from([("count/pods".to_owned(), Quantity::from_units(1))]);
        if matches!(string(status, "phase"), "Succeeded" | "Failed") {
            self.usage = ended();
            return;
        }
        let deleted = string(metadata, "deletionTimestamp").parse::<Timestamp>().ok();
        let deletion = deleted.zip(int(metadata, "deletionGracePeriodSeconds"));
        self.expiry = deletion.map(|(deleted, grace)| (deleted.as_second().saturating_add(grace), ended()));
        self.usage.extend(compute_usage(Requirements::occupied_by(pod)));
    }

    fn add_service(&mut self, spec: &Map) {
        let kind = string(spec, "type");
        let allocates = spec.get("allocateLoadBalancerNodePorts").and_then(|value| value.as_bool()) != Some(false);
        let node_ports = items(spec, "ports").filter(|(_, port)| match kind {
            "NodePort" => true,
            "LoadBalancer" => allocates || int(port, "nodePort").unwrap_or_default() != 0,
            _ => false,
        });
        let node_ports = i64::try_from(node_ports.count()).unwrap_or(i64::MAX);
        self.usage.insert("services.nodeports".to_owned(), Quantity::from_units(node_ports));
        self.usage.insert("services.loadbalancers".to_owned(), Quantity::from_units((kind == "LoadBalancer").into()));
    }

    fn add_claim(&mut self, metadata: &Map, spec: &Map, status: &Map) {
        let target = object(status, "modifyVolumeStatus");
        let classes = [
            non_empty(spec, "volumeAttributesClassName"),
            non_empty(status, "currentVolumeAttributesClassName"),
            target.and_then(|target| non_empty(target, "targetVolumeAttributesClassName")),
        ];
        self.attributes = ScopeAttributes::Claim { attributes_classes: classes.into_iter().flatten().collect() };
        let mut usage = ResourceList::from([(CLAIMS.to_owned(), Quantity::from_units(1))]);
        if let Some(requested) = Requirements::of(spec).requests.remove("storage") {
            let allocated = resource_list(Some(status), "allocatedResources").remove("storage");
            let storage = allocated.filter(|allocated| *allocated > requested).unwrap_or(requested);
            usage.insert("requests.storage".to_owned(), storage.rounded_up(NANOS_PER_UNIT));
        }
        let annotated = object(metadata, "annotations")
            .and_then(|annotations| non_empty(annotations, "volume.beta.kubernetes.io/storage-class"));
        if let Some(class) = annotated.or_else(|| non_empty(spec, "storageClassName")) {
            self.usage.extend(usage.iter().map(|(name, used)| (format!("{class}{PER_STORAGE_CLASS}{name}"), *used)));
        }
        self.usage.extend(usage);
    }

    /// Of a request's alternatives, the largest in each class counts.
    fn add_devices(&mut self, spec: &Map) {
        for (_, request) in object(spec, "devices").into_iter().flat_map(|devices| items(devices, "requests")) {
            let mut largest = ResourceList::new();
            let alternatives = items(request, "firstAvailable").map(|(_, alternative)| alternative);
            for choice in alternatives.chain(object(request, "exactly")) {
                let is_all = string(choice, "allocationMode") == "All";
                let count = Quantity::from_units(if is_all { MAX_DEVICES } else { int(choice, "count").unwrap_or(1) });
                let name = format!("{}{PER_DEVICE_CLASS}", string(choice, "deviceClassName"));
                largest.entry(name).and_modify(|largest| *largest = count.max(*largest)).or_insert(count);
            }
            compute::add(&mut self.usage, &largest);
        }
    }
}

/// Converts requests and limits to quota names.
pub(super) fn compute_usage(Requirements { requests, limits }: Requirements) -> ResourceList {
    let mut usage = ResourceList::new();
    for (name, quantity) in requests {
        usage.insert(format!("requests.{name}"), quantity);
        if COMPUTE.contains(&name.as_str()) || name.starts_with(HUGE_PAGES) {
            usage.insert(name, quantity);
        }
    }
    let limits = limits.into_iter().filter(|(name, _)| COMPUTE.contains(&name.as_str()));
    usage.extend(limits.map(|(name, quantity)| (format!("limits.{name}"), quantity)));
    usage
}

fn counts(resource: &str, count: i64) -> ResourceList {
    let alias = NAMED_COUNTS.contains(&resource).then(|| resource.to_owned());
    alias.into_iter().chain([format!("count/{resource}")]).map(|name| (name, Quantity::from_units(count))).collect()
}

fn non_empty(owner: &Map, field: &str) -> Option<String> {
    Some(string(owner, field)).filter(|text| !text.is_empty()).map(str::to_owned)
}

fn has_cross_namespace_affinity(spec: &Map) -> bool {
    let affinities = ["podAffinity", "podAntiAffinity"].map(|field| object_at(spec, &["affinity", field]));
    affinities.into_iter().flatten().any(|affinity| {
        let required = items(affinity, "requiredDuringSchedulingIgnoredDuringExecution").map(|(_, term)| term);
        let preferred = items(affinity, "preferredDuringSchedulingIgnoredDuringExecution")
            .filter_map(|(_, weighted)| object(weighted, "podAffinityTerm"));
        required.chain(preferred).any(|term| !list(term, "namespaces").is_empty() || is_set(term, "namespaceSelector"))
    })
}
