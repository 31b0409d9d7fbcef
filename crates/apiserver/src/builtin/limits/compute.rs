//! Resource lists, and a Pod's total requests and limits (`k8s.io/component-helpers/resource`).

use std::collections::BTreeMap;

use allotment_machinery::json::Map;
use allotment_machinery::quantity::Quantity;

use crate::builtin::core::resources::{entries, parse_quantity};
use crate::builtin::rules::accessors::{items, object, object_at, string};

/// Quantities by resource name.
pub(super) type ResourceList = BTreeMap<String, Quantity>;

/// The requests and limits of a container, a Pod or a claim.
#[derive(Clone, Debug, Default)]
pub(super) struct Requirements {
    pub(super) requests: ResourceList,
    pub(super) limits: ResourceList,
}

/// Parses the resource list in `field`.
pub(crate) fn resource_list(owner: Option<&Map>, field: &str) -> ResourceList {
    let entries = owner.into_iter().flat_map(|owner| entries(owner, field));
    entries.filter_map(|(name, value)| Some((name.to_owned(), parse_quantity(value)?))).collect()
}

/// Returns the requests in a Pod's spec, including its overhead.
pub(crate) fn pod_requests(pod: &Map) -> ResourceList {
    let mut requests = Requirements::of_pod(pod).requests;
    add(&mut requests, &resource_list(object(pod, "spec"), "overhead"));
    requests
}

/// Adds two quantities. The sum has the format of the first one that is not zero.
pub(super) fn sum(left: Quantity, right: Quantity) -> Quantity {
    if left.nanos() == 0 { right } else { left.plus(&right) }
}

pub(super) fn add(list: &mut ResourceList, other: &ResourceList) {
    combine(list, other, sum);
}

/// Adds only the resources that `list` has, so the work does not depend on the size of `other`.
fn add_shared(list: &mut ResourceList, other: &ResourceList) {
    for (name, quantity) in list {
        if let Some(added) = other.get(name) {
            *quantity = sum(*quantity, *added);
        }
    }
}

fn raise(list: &mut ResourceList, other: &ResourceList) {
    combine(list, other, |current, new| if new > current { new } else { current });
}

fn combine(list: &mut ResourceList, other: &ResourceList, operation: impl Fn(Quantity, Quantity) -> Quantity) {
    for (name, quantity) in other {
        match list.get_mut(name) {
            Some(current) => *current = operation(*current, *quantity),
            None => _ = list.insert(name.clone(), *quantity),
        }
    }
}

/// Iterates over a Pod's containers and then its init containers.
pub(super) fn containers(pod: &Map) -> impl Iterator<Item = &Map> {
    let spec = object(pod, "spec").into_iter();
    spec.flat_map(|spec| items(spec, "containers").chain(items(spec, "initContainers"))).map(|(_, container)| container)
}

impl Requirements {
    /// Parses the `resources` field of `owner`.
    pub(super) fn of(owner: &Map) -> Self {
        let resources = object(owner, "resources");
        Requirements { requests: resource_list(resources, "requests"), limits: resource_list(resources, "limits") }
    }

    /// Returns the most that a Pod's spec needs at one time.
    pub(super) fn of_pod(pod: &Map) -> Self {
        Requirements::aggregate(pod, Requirements::of)
    }

    /// Returns the resources that a Pod occupies. They include its overhead, and what its containers still hold during
    /// a resize.
    pub(super) fn occupied_by(pod: &Map) -> Self {
        let statuses =
            |field: &'static str| object(pod, "status").into_iter().flat_map(move |owner| items(owner, field));
        let is_infeasible = statuses("conditions").any(|(_, condition)| {
            string(condition, "type") == "PodResizePending" && string(condition, "reason") == "Infeasible"
        });
        let running: BTreeMap<&str, &Map> = statuses("containerStatuses")
            .chain(statuses("initContainerStatuses"))
            .filter(|(_, status)| object(status, "resources").is_some())
            .map(|(_, status)| (string(status, "name"), status))
            .collect();
        let mut total = Requirements::aggregate(pod, |container| {
            let Some(status) = running.get(string(container, "name")) else { return Requirements::of(container) };
            let mut held = if is_infeasible { Requirements::default() } else { Requirements::of(container) };
            held.raise(&Requirements::of(status));
            raise(&mut held.requests, &resource_list(Some(status), "allocatedResources"));
            held
        });
        let mut overhead = resource_list(object(pod, "spec"), "overhead");
        add(&mut total.requests, &overhead);
        // Overhead does not turn an unlimited resource into a limited one.
        overhead.retain(|name, _| total.limits.get(name).is_some_and(|limit| limit.nanos() != 0));
        add(&mut total.limits, &overhead);
        total
    }

    /// Returns whether a Pod sets resources for all its containers together.
    pub(super) fn has_pod_level(pod: &Map) -> bool {
        object_at(pod, &["spec", "resources"]).is_some_and(|resources| {
            entries(resources, "requests").chain(entries(resources, "limits")).next().is_some()
        })
    }

    /// Init containers run one at a time, beside the sidecars that started before them. Sidecars then keep running.
    fn aggregate(pod: &Map, of_container: impl Fn(&Map) -> Requirements) -> Self {
        let Some(spec) = object(pod, "spec") else { return Requirements::default() };
        let (mut total, mut sidecars, mut startup) = <(Requirements, Requirements, Requirements)>::default();
        items(spec, "containers").for_each(|(_, container)| total.add(&of_container(container)));
        for (_, container) in items(spec, "initContainers") {
            let mut needed = of_container(container);
            if string(container, "restartPolicy") == "Always" {
                sidecars.add(&needed);
            } else {
                // The total already covers the resources that only sidecars use.
                add_shared(&mut needed.requests, &sidecars.requests);
                add_shared(&mut needed.limits, &sidecars.limits);
                startup.raise(&needed);
            }
        }
        total.add(&sidecars);
        total.raise(&startup);
        let pod_level = Requirements::of(spec);
        total.requests.extend(pod_level.requests);
        total.limits.extend(pod_level.limits);
        total
    }

    fn add(&mut self, other: &Requirements) {
        add(&mut self.requests, &other.requests);
        add(&mut self.limits, &other.limits);
    }

    fn raise(&mut self, other: &Requirements) {
        raise(&mut self.requests, &other.requests);
        raise(&mut self.limits, &other.limits);
    }
}
