//! Allocation of IP families, cluster IPs and node ports to Services (`k8s.io/kubernetes/pkg/registry/core/service`).
//!
//! This module is pure. [`crate::server`] tracks the existing allocations and prevents races. Only IPv4 is supported.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};

use super::validation;
use super::{HEADLESS, is_headless, needs_cluster_ip, needs_health_check_port, needs_node_port};
use crate::builtin::rules::Errors;
use crate::builtin::rules::accessors::{flag, int, is_set, items, items_mut, list, object, string, strings};
use crate::server::ServiceRange;

const ALREADY_ALLOCATED: &str = "provided IP is already allocated";
const OTHER_NETWORK: &str = "the provided network does not match the current range";
/// The default node port range of Kubernetes.
pub(crate) const NODE_PORTS: std::ops::RangeInclusive<u16> = 30_000..=32_767;

/// A cluster IP or node port, which only one Service in a cluster can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Allocation {
    /// A cluster IP.
    ClusterIp(Ipv4Addr),
    /// A node port.
    NodePort(u16),
}

/// The pool that cluster IPs and node ports are allocated from.
pub(crate) struct AllocationPool<'a> {
    pub(crate) range: ServiceRange,
    /// Returns whether another Service holds the IP or port.
    pub(crate) is_taken: &'a dyn Fn(Allocation) -> bool,
    /// Returns a random number that is less than the argument.
    pub(crate) random_below: &'a dyn Fn(u32) -> u32,
}

/// An allocation failure.
#[derive(Debug)]
pub(crate) enum AllocationError {
    /// A requested value is invalid or already allocated (422).
    Invalid(Vec<FieldError>),
    /// The range is exhausted (500).
    Full(String),
}

/// Returns the cluster IPs and node ports that a Service holds.
pub(crate) fn allocations(service: &Map) -> BTreeSet<Allocation> {
    let Some(spec) = object(service, "spec") else { return BTreeSet::new() };
    let addresses = strings(spec, "clusterIPs").filter_map(|ip| ip.parse().ok()).map(Allocation::ClusterIp);
    let ports = items(spec, "ports").filter_map(|(_, port)| int(port, "nodePort"));
    let ports = ports.chain(int(spec, "healthCheckNodePort")).filter_map(|port| u16::try_from(port).ok());
    addresses.chain(ports.filter(|port| *port != 0).map(Allocation::NodePort)).collect()
}

/// Allocates the IPs and ports that a new or updated Service needs, preserving its existing allocations.
pub(crate) fn allocate(old: Option<&Map>, service: &mut Map, pool: &AllocationPool<'_>) -> Result<(), AllocationError> {
    let old_spec = old.and_then(|old| object(old, "spec"));
    let Some(Value::Object(spec)) = service.get_mut("spec") else { return Ok(()) };
    if let Some(old_spec) = old_spec {
        preserve_allocated_values(old_spec, spec);
    }
    normalize_cluster_ips(old_spec, spec);
    init_ip_families(old_spec, spec)?;
    let mut allocator = Allocator { pool, allocated: BTreeSet::new() };
    allocate_cluster_ip(old_spec, spec, &mut allocator)?;
    if needs_node_port(spec) {
        allocate_node_ports(old_spec, spec, &mut allocator)?;
    }
    if needs_health_check_port(spec) && int(spec, "healthCheckNodePort").unwrap_or_default() == 0 {
        let port = allocator.next_port("health check node port")?;
        spec.insert("healthCheckNodePort", i64::from(port));
    } else if needs_health_check_port(spec) && !old_spec.is_some_and(needs_health_check_port) {
        let port = int(spec, "healthCheckNodePort").unwrap_or_default();
        allocator.allocate_port(port, &Path::new("spec").child("healthCheckNodePort"))?;
    }
    Ok(())
}

/// Restores allocated values that an update omits. Omitting a value does not release it.
fn preserve_allocated_values(old_spec: &Map, new_spec: &mut Map) {
    if needs_cluster_ip(old_spec) && needs_cluster_ip(new_spec) {
        for name in ["clusterIP", "clusterIPs"] {
            if let Some(value) = old_spec.get(name).filter(|_| !is_set(new_spec, name)) {
                new_spec.insert(name, value.clone());
            }
        }
    }
    if needs_node_port(old_spec) && needs_node_port(new_spec) {
        let used =
            |spec: &Map| items(spec, "ports").filter_map(|(_, port)| int(port, "nodePort")).collect::<BTreeSet<_>>();
        let still_used: BTreeSet<i64> = used(old_spec).intersection(&used(new_spec)).copied().collect();
        let mut by_name: BTreeMap<&str, Option<i64>> = BTreeMap::new();
        for (_, old) in items(old_spec, "ports") {
            by_name.entry(string(old, "name")).or_insert_with(|| int(old, "nodePort"));
        }
        for port in items_mut(new_spec, "ports").filter(|port| int(port, "nodePort").unwrap_or_default() == 0) {
            let previous = by_name.get(string(port, "name")).copied().flatten();
            if let Some(previous) = previous.filter(|previous| *previous != 0 && !still_used.contains(previous)) {
                port.insert("nodePort", previous);
            }
        }
    }
    if needs_health_check_port(old_spec)
        && needs_health_check_port(new_spec)
        && int(new_spec, "healthCheckNodePort").unwrap_or_default() == 0
        && let Some(previous) = old_spec.get("healthCheckNodePort")
    {
        new_spec.insert("healthCheckNodePort", previous.clone());
    }
}

/// Updates `clusterIPs` to match `clusterIP` if the client set or changed only the latter.
fn normalize_cluster_ips(old_spec: Option<&Map>, new_spec: &mut Map) {
    let first = string(new_spec, "clusterIP").to_owned();
    let Some(old_spec) = old_spec else {
        if !first.is_empty() && list(new_spec, "clusterIPs").is_empty() {
            new_spec.insert("clusterIPs", vec![Value::from(first)]);
        }
        return;
    };
    if string(old_spec, "clusterIP") == first || old_spec.get("clusterIPs") != new_spec.get("clusterIPs") {
        return;
    }
    if first.is_empty() {
        new_spec.remove("clusterIPs");
    } else {
        new_spec.insert("clusterIPs", vec![Value::from(first)]);
    }
}

/// Defaults `ipFamilies` and `ipFamilyPolicy`, and rejects values that the cluster does not support.
fn init_ip_families(old_spec: Option<&Map>, spec: &mut Map) -> Result<(), AllocationError> {
    if string(spec, "type") == "ExternalName" {
        return Ok(());
    }
    let selectorless_headless =
        string(spec, "clusterIP") == HEADLESS && object(spec, "selector").is_none_or(Map::is_empty);
    if !is_set(spec, "ipFamilyPolicy") {
        let previous = old_spec.and_then(|old_spec| old_spec.get("ipFamilyPolicy")).filter(|policy| !policy.is_null());
        let policy = match previous {
            Some(previous) => previous.clone(),
            None => Value::from(if selectorless_headless { "RequireDualStack" } else { "SingleStack" }),
        };
        spec.insert("ipFamilyPolicy", policy);
    }
    let mut errors = Errors::default();
    validation::validate_families(spec, &mut errors);
    if !errors.is_empty() {
        return Err(AllocationError::Invalid(errors.into_vec()));
    }
    let path = Path::new("spec");
    let policy = string(spec, "ipFamilyPolicy").to_owned();
    if policy == "SingleStack" {
        for (name, description) in [("clusterIPs", "cluster IPs"), ("ipFamilies", "IP families")] {
            if list(spec, name).len() == 2 {
                let detail = format!(
                    "must be 'RequireDualStack' or 'PreferDualStack' when multiple {description} are specified"
                );
                errors.push(FieldError::invalid(&path.child("ipFamilyPolicy"), &policy, detail));
            }
        }
    }
    let mut families: Vec<String> = strings(spec, "ipFamilies").map(str::to_owned).collect();
    for (index, ip) in strings(spec, "clusterIPs").enumerate().skip(families.len()) {
        match ip.parse::<IpAddr>() {
            Ok(IpAddr::V4(_)) => families.push("IPv4".to_owned()),
            Ok(IpAddr::V6(_)) => {
                let bad_value = spec.get("clusterIPs").unwrap_or(&Value::Null);
                let path = path.child("clusterIPs").index(index);
                errors.push(FieldError::invalid(&path, bad_value, "IPv6 is not configured on this cluster"));
            }
            Err(_) => {}
        }
    }
    if errors.is_empty() && !selectorless_headless {
        if policy == "RequireDualStack" {
            let detail = "this cluster is not configured for dual-stack services";
            errors.push(FieldError::invalid(&path.child("ipFamilyPolicy"), &policy, detail));
        }
        for (index, family) in families.iter().enumerate().filter(|(_, family)| *family != "IPv4") {
            let path = path.child("ipFamilies").index(index);
            errors.push(FieldError::invalid(&path, family, "not configured on this cluster"));
        }
    }
    if !errors.is_empty() {
        return Err(AllocationError::Invalid(errors.into_vec()));
    }
    if families.is_empty() {
        families.push("IPv4".to_owned());
    }
    if selectorless_headless && families.len() < 2 && policy != "SingleStack" {
        let other = if families[0] == "IPv4" { "IPv6" } else { "IPv4" };
        families.push(other.to_owned());
    }
    spec.insert("ipFamilies", families.into_iter().map(Value::from).collect::<Vec<_>>());
    Ok(())
}

/// An allocator that records the values it takes from the pool for one Service.
struct Allocator<'a> {
    pool: &'a AllocationPool<'a>,
    allocated: BTreeSet<Allocation>,
}

impl Allocator<'_> {
    fn try_allocate(&mut self, allocation: Allocation) -> bool {
        !(self.pool.is_taken)(allocation) && self.allocated.insert(allocation)
    }

    fn next_ip(&mut self) -> Result<Ipv4Addr, AllocationError> {
        let (first, last) = self.pool.range.allocatable().into_inner();
        let count = last - first + 1;
        let start = (self.pool.random_below)(count);
        (0..count)
            .map(|step| Ipv4Addr::from(first + (start + step) % count))
            .find(|address| self.try_allocate(Allocation::ClusterIp(*address)))
            .ok_or_else(|| AllocationError::Full("failed to allocate a serviceIP: range is full".to_owned()))
    }

    fn next_port(&mut self, description: &str) -> Result<u16, AllocationError> {
        let count = NODE_PORTS.end() - NODE_PORTS.start() + 1;
        let start = u16::try_from((self.pool.random_below)(u32::from(count))).unwrap_or_default();
        (0..count)
            .map(|step| NODE_PORTS.start() + (start + step) % count)
            .find(|port| self.try_allocate(Allocation::NodePort(*port)))
            .ok_or_else(|| AllocationError::Full(format!("failed to allocate a {description}: range is full")))
    }

    /// Allocates a specific node port.
    fn allocate_port(&mut self, port: i64, path: &Path) -> Result<(), AllocationError> {
        let reject = |detail: String| Err(AllocationError::Invalid(vec![FieldError::invalid(path, port, detail)]));
        match u16::try_from(port).ok().filter(|port| NODE_PORTS.contains(port)) {
            None => reject(format!(
                "provided port is not in the valid range. The range of valid ports is {}-{}",
                NODE_PORTS.start(),
                NODE_PORTS.end()
            )),
            // A Service can use the same node port for several protocols.
            Some(port)
                if self.allocated.contains(&Allocation::NodePort(port))
                    || self.try_allocate(Allocation::NodePort(port)) =>
            {
                Ok(())
            }
            Some(_) => reject("provided port is already allocated".to_owned()),
        }
    }

    /// Allocates a specific cluster IP.
    fn allocate_ip(&mut self, text: &str, bad_value: &Value) -> Result<(), AllocationError> {
        let reason = match text.parse::<Ipv4Addr>() {
            Ok(address) if address == self.pool.range.first() => ALREADY_ALLOCATED,
            Ok(address) if !self.pool.range.allocatable().contains(&u32::from(address)) => OTHER_NETWORK,
            Ok(address) if !self.try_allocate(Allocation::ClusterIp(address)) => ALREADY_ALLOCATED,
            Ok(_) => return Ok(()),
            Err(_) => OTHER_NETWORK,
        };
        let detail = format!("failed to allocate IP {text}: {reason}");
        let path = Path::new("spec").child("clusterIPs");
        Err(AllocationError::Invalid(vec![FieldError::invalid(&path, bad_value, detail)]))
    }
}

/// Allocates a cluster IP if the Service needs one and did not have one before.
fn allocate_cluster_ip(
    old_spec: Option<&Map>,
    spec: &mut Map,
    allocator: &mut Allocator<'_>,
) -> Result<(), AllocationError> {
    // An unknown Service type also gets an IP here. Validation rejects it later.
    if string(spec, "type") == "ExternalName" || is_headless(spec) || old_spec.is_some_and(needs_cluster_ip) {
        return Ok(());
    }
    if let Some(requested) = strings(spec, "clusterIPs").next().filter(|requested| !requested.is_empty()) {
        return allocator.allocate_ip(requested, spec.get("clusterIPs").unwrap_or(&Value::Null));
    }
    let address = allocator.next_ip()?.to_string();
    spec.insert("clusterIPs", vec![Value::from(address.as_str())]);
    spec.insert("clusterIP", address);
    Ok(())
}

/// The node ports assigned to a Service's ports.
#[derive(Default)]
struct NodePorts {
    /// The distinct node ports of each service port, in assignment order. The node port range limits their number.
    by_service_port: BTreeMap<i64, (Vec<i64>, BTreeSet<i64>)>,
    /// The pairs of protocol and node port that are in use.
    in_use: BTreeSet<(String, i64)>,
}

impl NodePorts {
    fn add(&mut self, number: i64, protocol: &str, node_port: i64) {
        let (ordered, seen) = self.by_service_port.entry(number).or_default();
        if seen.insert(node_port) {
            ordered.push(node_port);
        }
        self.in_use.insert((protocol.to_owned(), node_port));
    }

    /// Returns the first node port of service port `number` that `protocol` does not use yet.
    fn shared(&self, number: i64, protocol: &str) -> Option<i64> {
        let mut key = (protocol.to_owned(), 0);
        self.by_service_port.get(&number)?.0.iter().copied().find(|node_port| {
            key.1 = *node_port;
            !self.in_use.contains(&key)
        })
    }
}

fn allocate_node_ports(
    old_spec: Option<&Map>,
    spec: &mut Map,
    allocator: &mut Allocator<'_>,
) -> Result<(), AllocationError> {
    let old_ports: BTreeSet<i64> = old_spec
        .into_iter()
        .flat_map(|old_spec| items(old_spec, "ports"))
        .filter_map(|(_, port)| int(port, "nodePort"))
        .collect();
    let allocates = string(spec, "type") == "NodePort" || flag(spec, "allocateLoadBalancerNodePorts");
    for (index, port) in items(spec, "ports") {
        if let Some(requested) =
            int(port, "nodePort").filter(|requested| *requested != 0 && !old_ports.contains(requested))
        {
            allocator.allocate_port(requested, &Path::new("spec").child("ports").index(index).child("nodePort"))?;
        }
    }
    // Service ports that differ only in protocol share a node port.
    let mut assigned = NodePorts::default();
    for (_, port) in items(spec, "ports") {
        if let (Some(number), Some(node_port)) =
            (int(port, "port"), int(port, "nodePort").filter(|node_port| *node_port != 0))
        {
            assigned.add(number, string(port, "protocol"), node_port);
        }
    }
    for port in items_mut(spec, "ports").filter(|_| allocates) {
        if int(port, "nodePort").unwrap_or_default() != 0 {
            continue;
        }
        let (number, protocol) = (int(port, "port").unwrap_or_default(), string(port, "protocol").to_owned());
        let node_port = match assigned.shared(number, &protocol).filter(|_| old_spec.is_none()) {
            Some(node_port) => node_port,
            None => i64::from(allocator.next_port("nodePort")?),
        };
        assigned.add(number, &protocol, node_port);
        port.insert("nodePort", node_port);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json::parse;

    use super::*;

    /// Allocates with `taken` already in use. Returns the resulting spec or the error message.
    fn run(old: Option<&str>, new: &str, taken: &[Allocation]) -> String {
        let service = |spec: &str| -> Map {
            let text = format!(r#"{{"spec":{spec}}}"#);
            parse(text.as_bytes()).expect(spec).as_object().expect("an object").clone()
        };
        let (old, mut new) = (old.map(service), service(new));
        let pool = AllocationPool {
            range: ServiceRange::default(),
            is_taken: &|allocation| taken.contains(&allocation),
            random_below: &|_| 0,
        };
        match allocate(old.as_ref(), &mut new, &pool) {
            Ok(()) => new.get("spec").map(ToString::to_string).unwrap_or_default(),
            Err(AllocationError::Invalid(errors)) => {
                errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
            }
            Err(AllocationError::Full(reason)) => reason,
        }
    }

    #[test]
    fn allocates_next_free_ip() {
        let taken = [Allocation::ClusterIp(Ipv4Addr::new(10, 0, 0, 2))];
        assert_eq!(
            run(None, r#"{"type":"ClusterIP"}"#, &taken),
            r#"{"clusterIP":"10.0.0.3","clusterIPs":["10.0.0.3"],"ipFamilies":["IPv4"],"ipFamilyPolicy":"SingleStack","type":"ClusterIP"}"#
        );
        assert!(run(None, r#"{"type":"ClusterIP","clusterIP":"10.0.0.2"}"#, &taken).contains("already allocated"));
        assert!(run(None, r#"{"type":"ClusterIP","clusterIP":"10.0.0.1"}"#, &[]).contains("already allocated"));
        for address in ["10.9.0.1", "10.0.0.0", "10.0.255.255"] {
            let spec = format!(r#"{{"type":"ClusterIP","clusterIP":"{address}"}}"#);
            assert!(run(None, &spec, &[]).contains("does not match the current range"), "{address}");
        }
        assert!(
            run(None, r#"{"type":"ClusterIP","ipFamilies":["IPv6"]}"#, &[]).contains("not configured on this cluster")
        );
    }

    #[test]
    fn headless_without_selector_is_dual_stack() {
        assert_eq!(
            run(None, r#"{"type":"ClusterIP","clusterIP":"None"}"#, &[]),
            r#"{"clusterIP":"None","clusterIPs":["None"],"ipFamilies":["IPv4","IPv6"],"ipFamilyPolicy":"RequireDualStack","type":"ClusterIP"}"#
        );
        assert_eq!(run(None, r#"{"type":"ExternalName"}"#, &[]), r#"{"type":"ExternalName"}"#);
    }

    #[test]
    fn allocates_shares_and_preserves_node_ports() {
        let spec = r#"{"type":"NodePort","clusterIP":"None","ports":[{"port":1,"protocol":"TCP"},{"port":1,"protocol":"UDP"},{"port":2,"protocol":"TCP"}]}"#;
        let assigned = run(None, spec, &[Allocation::NodePort(30_000)]);
        assert_eq!(assigned.matches(r#""nodePort":30001"#).count(), 2, "{assigned}");
        assert_eq!(assigned.matches(r#""nodePort":30002"#).count(), 1, "{assigned}");
        let old = r#"{"type":"NodePort","clusterIP":"None","clusterIPs":["None"],"ports":[{"port":1,"protocol":"TCP","nodePort":30005}]}"#;
        let new = r#"{"type":"NodePort","ports":[{"port":2,"protocol":"TCP"}]}"#;
        assert!(run(Some(old), new, &[]).contains(r#""nodePort":30005"#), "an omitted node port is preserved");
        let with_node_port =
            |port: u16| format!(r#"{{"type":"NodePort","clusterIP":"None","ports":[{{"port":1,"nodePort":{port}}}]}}"#);
        assert!(run(None, &with_node_port(30_000), &[Allocation::NodePort(30_000)]).contains("already allocated"));
        assert!(run(None, &with_node_port(80), &[]).contains("The range of valid ports is 30000-32767"));
    }

    #[test]
    fn reports_full_range() {
        let pool = AllocationPool { range: ServiceRange::default(), is_taken: &|_| true, random_below: &|_| 5 };
        let mut service =
            parse(br#"{"spec":{"type":"ClusterIP"}}"#).expect("valid JSON").as_object().expect("an object").clone();
        assert!(matches!(allocate(None, &mut service, &pool), Err(AllocationError::Full(_))));
    }
}
