//! Chooses the requests and limits that a Pod leaves open, within the rules of the host's own policies.
//!
//! The syncer sets all defaults itself, because a LimitRange knows nothing of Pod-level resources or of volumes.

use std::collections::BTreeMap;

use allotment_api::hosts::ResourcePolicy;
use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::quantity::Quantity;
use allotment_workloads::Object;

use crate::names::PLATFORM;
use crate::settings::{BASIC_RESOURCES, Settings, quantity};
use crate::translate::{entries, items_mut};
use crate::views::{Container, Pod, Volume};

pub(crate) const REQUESTS: &str = "resources.requests";
pub(crate) const LIMITS: &str = "resources.limits";
const CPU: &str = "cpu";
const MEMORY: &str = "memory";
/// The CPU limit of the platform's containers, if they must have one. A lower one makes them start slowly.
const OWN_CPU_LIMIT: &str = "250m";
/// The most that an added container takes of each resource.
const ADDED_AMOUNTS: [(&str, &str); 3] = [(CPU, OWN_CPU_LIMIT), (MEMORY, "64Mi"), ("ephemeral-storage", "64Mi")];
/// Annotation on a namespace of OpenShift: the user IDs that its Pods can have, as `FIRST/COUNT` or `FIRST-LAST`.
const USER_RANGE: &str = "openshift.io/sa.scc.uid-range";
const MILLI: i128 = 1_000_000;
const MEBI: i128 = 1_000_000_000 << 20;

/// The amount of each resource that the host's RuntimeClass adds to every Pod.
pub(crate) type Overhead = BTreeMap<String, String>;

/// The demands of the host's own policies on the Pods in one namespace.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct HostRules {
    /// The items of the LimitRanges that the platform has not created.
    ranges: Vec<Value>,
    has_cpu_quota: bool,
    first_user: Option<i64>,
}

/// The request and the limit of one resource.
#[derive(Clone, Copy, Default)]
struct Amounts {
    request: Option<Quantity>,
    limit: Option<Quantity>,
}

impl Amounts {
    fn of(holder: &Value, resource: &str) -> Self {
        let amount = |list| quantity(holder.entry(list, resource)?);
        Amounts { request: amount(REQUESTS), limit: amount(LIMITS) }
    }

    fn write(self, container: &mut Value, resource: &str) {
        for (list, amount) in [(REQUESTS, self.request), (LIMITS, self.limit)] {
            amount.into_iter().for_each(|amount| container.set_entry(list, resource, amount.to_string()));
        }
    }
}

impl HostRules {
    pub(crate) fn new(namespace: Option<&Object>, ranges: &[Object], quotas: &[Object]) -> Self {
        let foreign = ranges.iter().filter(|range| range.label(PLATFORM).is_none());
        let users = namespace.and_then(|namespace| namespace.annotation(USER_RANGE));
        HostRules {
            ranges: foreign.flat_map(|range| range.list("spec.limits")).cloned().collect(),
            has_cpu_quota: quotas.iter().any(|quota| quota.entry("spec.hard", "limits.cpu").is_some()),
            first_user: users.and_then(|users| users.split(['/', '-']).next()?.parse().ok()),
        }
    }

    pub(crate) fn has_ranges(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Makes a container of the platform acceptable to the host.
    pub(crate) fn fit_own(&self, container: &mut Value) {
        for resource in BASIC_RESOURCES {
            let mut amounts = Amounts::of(container, resource);
            if resource == CPU && (self.has_cpu_quota || self.ratio(CPU).is_some()) {
                amounts.limit = amounts.limit.or(quantity(OWN_CPU_LIMIT).max(amounts.request));
            }
            self.fit(resource, 1, Amounts::default(), amounts).write(container, resource);
        }
        if let Some(user) = self.first_user {
            container.set("securityContext.runAsUser", user);
        }
    }

    /// Completes the `fixed` amounts of one of a Pod's `containers` with the permitted ones that are closest to `wanted`.
    fn fit(&self, resource: &str, containers: usize, fixed: Amounts, wanted: Amounts) -> Amounts {
        let bounds = |field: &'static str, is_minimum: bool| {
            self.amounts(field, resource).map(move |(range, amount)| match range.text("type") {
                "Pod" => rounded(resource, amount.nanos() / containers.max(1) as i128, is_minimum),
                _ => amount,
            })
        };
        let min = bounds("min", true).max();
        let max = bounds("max", false).min();
        let clamp = |amount: Option<Quantity>| lower(amount.max(min), max);
        let hosts_limit = self.amounts("default", resource).map(|(_, amount)| amount).min().or(max);
        let free_limit = wanted.limit.or(hosts_limit).and_then(|limit| clamp(Some(limit)).max(fixed.request));
        let mut limit = fixed.limit.or(free_limit);
        let mut request = fixed.request.or(lower(clamp(wanted.request), limit));
        if let Some(((ratio, low), high)) = self.ratio(resource).zip(request).zip(limit)
            && high.nanos().saturating_mul(1000) > low.nanos().saturating_mul(ratio)
        {
            if fixed.request.is_none() {
                request = Some(rounded(resource, high.nanos().saturating_mul(1000) / ratio, true).min(high));
            } else if fixed.limit.is_none() {
                limit = Some(rounded(resource, low.nanos().saturating_mul(ratio) / 1000, false).max(low));
            }
        }
        Amounts { request, limit }
    }

    /// Returns the highest permitted ratio of the limit to the request, in thousandths.
    fn ratio(&self, resource: &str) -> Option<i128> {
        self.amounts("maxLimitRequestRatio", resource).map(|(_, ratio)| (ratio.nanos() / MILLI).max(1000)).min()
    }

    fn amounts(&self, field: &str, resource: &str) -> impl Iterator<Item = (&Value, Quantity)> {
        self.ranges.iter().filter_map(move |range| Some((range, quantity(range.entry(field, resource)?)?)))
    }
}

/// Returns `amount`, unless `bound` is lower.
fn lower(amount: Option<Quantity>, bound: Option<Quantity>) -> Option<Quantity> {
    amount.map(|amount| bound.map_or(amount, |bound| amount.min(bound)))
}

/// Returns a whole number of millicores or mebibytes.
fn rounded(resource: &str, nanos: i128, is_up: bool) -> Quantity {
    let (step, suffix) = if resource == CPU { (MILLI, "m") } else { (MEBI, "Mi") };
    let steps = nanos / step + i128::from(is_up && nanos % step != 0);
    quantity(&format!("{steps}{suffix}")).unwrap_or(Quantity::from_units(0))
}

/// Gives each container of a Pod's spec the requests and limits that it lacks.
pub(crate) fn apply_defaults(spec: &mut Value, settings: &Settings, rules: &HostRules) {
    // On a host of an earlier release, a higher limit could exceed a quota that the Pod used to fit.
    let volumes = if settings.resource_policy == ResourcePolicy::Fixed { &[] } else { spec.list("volumes") };
    let volumes = volumes.to_vec();
    let count = spec.list("containers").len();
    for resource in BASIC_RESOURCES {
        let of_pod = Amounts::of(spec, resource);
        let default = |defaults: &Map| quantity(defaults.get(resource)?.as_str()?);
        // The containers' requests must not add up to more than the Pod's.
        let request = if of_pod.request.is_some() { quantity("0") } else { default(&settings.default_requests) };
        let mut uncounted = volumes.as_slice();
        for list in ["containers", "initContainers"] {
            for container in items_mut(spec, list) {
                let own = Amounts::of(container, resource);
                let mut limit = None;
                if own.limit.is_none()
                    && let Some(default_limit) = default(&settings.default_limits)
                {
                    let base = raised(default_limit, own.request.or(of_pod.request), settings.resource_policy);
                    let sizes = volume_sizes(resource, Container(container), uncounted);
                    limit = Some(sizes.fold(base, |sum, size| sum.plus(&size)));
                    // The kubelet compares a Pod's disk usage with the sum of its limits, so a volume counts once.
                    if resource != MEMORY && list == "containers" {
                        uncounted = &[];
                    }
                }
                let wanted = Amounts { request, limit: of_pod.limit.or(limit) };
                // As in Kubernetes, a container with only a limit requests that limit.
                let fixed = Amounts { request: own.request.or(own.limit), limit: own.limit };
                rules.fit(resource, count, fixed, wanted).write(container, resource);
            }
        }
    }
}

/// Returns the limit of a container that has only a request.
fn raised(default: Quantity, request: Option<Quantity>, policy: ResourcePolicy) -> Quantity {
    match request {
        None => default,
        Some(request) if policy == ResourcePolicy::Fixed => default.max(request),
        Some(request) => default.plus(&request),
    }
}

/// Returns the size limits of the `emptyDir` volumes whose contents count toward a limit of the container.
fn volume_sizes(resource: &str, container: Container<'_>, volumes: &[Value]) -> impl Iterator<Item = Quantity> {
    let is_counted = move |volume: &Volume<'_>| match volume.empty_dir_medium() {
        "" => resource == "ephemeral-storage",
        "Memory" => resource == MEMORY && container.mounts_volume(*volume),
        _ => false,
    };
    volumes.iter().map(Volume).filter(is_counted).filter_map(|volume| quantity(volume.empty_dir_size_limit()))
}

/// Gives an added init container at most the amounts of `model`, a container of the same Pod. The Pod then keeps its
/// QoS class and its total.
pub(crate) fn model_on(container: &mut Value, model: &Value, rules: &HostRules) {
    for (resource, most) in ADDED_AMOUNTS {
        let Amounts { request, limit } = Amounts::of(model, resource);
        let [request, limit] = [request, limit].map(|amount| lower(amount, quantity(most)));
        Amounts { request, limit }.write(container, resource);
    }
    rules.fit_own(container);
}

/// Describes the limits of a container on the host that differ from those in the tenant's spec.
pub(crate) fn added_limits(declared: &Value, on_host: &Value) -> Option<String> {
    let is_added =
        |(resource, amount): &(&str, &Value)| Amounts::of(declared, resource).limit != quantity(amount.text(""));
    let limits = entries(on_host, LIMITS).filter(is_added);
    let limits: Vec<String> = limits.map(|(resource, amount)| format!("{resource}={}", amount.text(""))).collect();
    (!limits.is_empty()).then(|| format!("container {} has the limits {}", declared.text("name"), limits.join(", ")))
}

/// Returns a message for each limit that the host's admission has lowered in a new Pod. GKE Autopilot, for example,
/// sets limits to the requests.
pub(crate) fn lowered_limits(sent: &Value, created: &Value) -> Vec<String> {
    let mut messages = Vec::new();
    for container in Pod(sent).containers() {
        let name = container.name();
        let Some(admitted) = Pod(created).containers().find(|admitted| admitted.name() == name) else { continue };
        for resource in BASIC_RESOURCES {
            let wanted = Amounts::of(container.0, resource).limit;
            let Some(actual) = Amounts::of(admitted.0, resource).limit else { continue };
            if Some(actual) < wanted {
                messages.push(format!(
                    "the host lowered the {resource} limit of container {name} to {actual}; set \
                     resources.requests.{resource}, because the host's spec.defaultRequests is lower"
                ));
            }
        }
    }
    messages
}
