//! Chooses a host's port for visits, and decides from the probe's report whether visits can wake its clusters.

use std::net::SocketAddr;

use allotment_api::hosts::{Freedom, HostConfig, HostConfigSpec};
use allotment_api::reasons::{HostCondition, HostReason};
use kube::ResourceExt as _;

use super::Hosts;
use super::probe::interpret;
use super::status::Observed;
use super::verdict::{self, Verdict};
use crate::connections::{Problem, visit_address};
use crate::translate::traffic::Entrance;

/// The start of the report's line with the port that was probed. A report without it has no finding.
pub(super) const PROBED_PORT: &str = "visit-port ";
/// The line that says that a Pod without egress rules has reached the port.
pub(super) const REACHED: &str = "visits";
/// The line that says that a Pod with a cluster's egress rules has reached the port.
const OPEN_TO_CLUSTERS: &str = "visits-open";
/// The starts of the lines that say whether a request through an entrance has reached the listener.
const ROUTED: &str = "routed ";
const UNROUTED: &str = "unrouted ";

impl Hosts {
    /// Listens for visits if the host publishes routes. Returns the address at which its ingress controllers connect.
    pub(super) fn ensure_visit_listener(
        &self,
        config: &HostConfig,
        observed: &Observed,
    ) -> Option<Result<SocketAddr, Problem>> {
        let name = config.name_any();
        if config.spec.ingress.is_none() {
            self.listeners.close_visits(&name);
            return None;
        }
        let configured = configured_port(&config.spec);
        // A restored ProviderConfig can lack its status.
        let probed = || probed_port(&Verdict::last(config, &observed.identity)?.report);
        let previous = visit_address(config).map(|address| address.port()).or_else(probed);
        let next_port = observed.platform.port().checked_add(1);
        let port = match observed.listener {
            // Without a node, nothing connects, and the previous port leaves the host's objects as they are.
            None if observed.best_node.is_none() => Ok(configured.or(previous)?),
            // An in-process host has no sockets.
            None => Ok(configured.or(next_port)?),
            // The gateway of local nodes without root forwards only the port for Pods and the next one.
            Some(listener) if listener.ip().is_loopback() && observed.is_rootless == Some(true) => {
                self.listeners.listen_for_visits(&name, configured.or(next_port), previous)
            }
            Some(_) => self.listeners.listen_for_visits(&name, configured, previous),
        };
        Some(port.map(|port| SocketAddr::new(observed.platform.ip(), port)))
    }
}

fn configured_port(spec: &HostConfigSpec) -> Option<u16> {
    u16::try_from(spec.ingress.as_ref()?.visit_port?).ok()
}

/// Returns the port that a host's spec sets, or else the one that the leader has published.
pub(super) fn known_port(config: &HostConfig) -> Option<u16> {
    config.spec.ingress.as_ref()?;
    configured_port(&config.spec).or(visit_address(config).map(|address| address.port()))
}

fn probed_port(report: &str) -> Option<u16> {
    report.lines().find_map(|line| line.strip_prefix(PROBED_PORT)?.parse().ok())
}

/// Returns the report's line for an entrance. `cause` says why its request has not arrived.
pub(super) fn render_finding(entrance: &Entrance, cause: Option<&str>) -> String {
    match cause {
        None => format!("{ROUTED}{entrance}"),
        Some(cause) => format!("{UNROUTED}{entrance}: {}", cause.replace('\n', " ")),
    }
}

/// Returns whether the request through an entrance has arrived, or `None` if the report does not say.
fn read_finding<'a>(report: &'a str, entrance: &Entrance) -> Option<Result<(), &'a str>> {
    let arrival = render_finding(entrance, None);
    if report.lines().any(|line| line == arrival) {
        return Some(Ok(()));
    }

    let failure = render_finding(entrance, Some(""));
    report.lines().find_map(|line| line.strip_prefix(&failure)).map(Err)
}

/// Completes a report whose probe still tries the entrances. Otherwise each restart would withdraw the condition, and
/// write to every sleeping cluster.
pub(super) fn with_earlier_findings(report: &str, earlier: &str) -> String {
    let is_finding = |line: &&str| line.starts_with(ROUTED) || line.starts_with(UNROUTED);
    let mut lines: Vec<&str> = report.lines().collect();
    if !lines.iter().any(is_finding) && probed_port(report) == probed_port(earlier) {
        lines.extend(earlier.lines().filter(is_finding));
    }
    lines.join("\n")
}

/// Returns whether the condition `Visits` is false only because of some entrances.
pub(crate) fn has_unrouted_entrance(config: &HostConfig) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|it| it.type_ == HostCondition::Visits.as_str() && it.reason == HostReason::NotRouted.as_str())
}

/// Returns whether the last probe has reached the listener through an entrance.
pub(crate) fn is_routed(config: &HostConfig, entrance: &Entrance) -> bool {
    let report = config.annotations().get(verdict::ANNOTATION).map_or("", String::as_str);
    read_finding(report, entrance) == Some(Ok(()))
}

/// Returns the result for the condition `Visits`, or `None` if the report lacks a finding. `has_routes` says whether the
/// platform can create HTTPRoutes.
pub(super) fn decide(
    spec: &HostConfigSpec,
    has_routes: bool,
    address: SocketAddr,
    report: &str,
) -> Option<Result<(), Problem>> {
    if let Err(problem) = decide_port(spec, address, report)? {
        return Some(Err(problem));
    }

    let mut faults = Vec::new();
    for entrance in spec.ingress.iter().flat_map(|ingress| Entrance::offered(ingress, has_routes)) {
        if let Err(cause) = read_finding(report, &entrance)? {
            faults.push(format!("{entrance} ({cause})"));
        }
    }
    if faults.is_empty() {
        return Some(Ok(()));
    }

    let message = format!(
        "no request reaches the listener for visits at {address} through {}, so the clusters with such routes stay awake; \
         to check again, run `allot create host NAME`",
        faults.join(" or ")
    );
    Some(Err(Problem::new(HostReason::NotRouted, message)))
}

/// Returns `None` if the report says nothing about the port of `address`.
///
/// The IP address does not count, because it changes with the leader.
fn decide_port(spec: &HostConfigSpec, address: SocketAddr, report: &str) -> Option<Result<(), Problem>> {
    if probed_port(report) != Some(address.port()) {
        return None;
    }
    let has = |finding: &str| report.lines().any(|line| line == finding);
    if !has(REACHED) {
        let message = format!(
            "a Pod on the host cannot connect to {address}, so clusters that wake on a visit stay awake; open or \
             forward that port, and run `allot create host NAME --visit-port {}` to keep it and to check again",
            address.port()
        );
        return Some(Err(Problem::new(HostReason::PlatformUnreachable, message)));
    }
    // Otherwise a cluster's Pods can reach their neighbors anyway, or all clusters are the owner's.
    let separates_tenants = interpret(report, address).isolated.is_ok() && !spec.serves_only_owner();
    if !separates_tenants {
        return Some(Ok(()));
    }
    // This freedom opens every port of the machine, at an address that the probe does not try.
    let fix = if spec.allows(Freedom::Machine) {
        "remove the freedom machine from spec.owner.keep"
    } else if has(OPEN_TO_CLUSTERS) {
        "give spec.platformAddress a private address that spec.egress does not include"
    } else {
        return Some(Ok(()));
    };
    let message = format!(
        "the Pods of clusters can reach the port for visits ({address}) and could wake each other, so clusters that \
         wake on a visit stay awake; {fix}"
    );
    Some(Err(Problem::new(HostReason::VisitPortOpen, message)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    const ISOLATED: &str = "open\nplatform\ningress\negress";
    const UNISOLATED: &str = "open\nplatform";

    /// Returns the reason of the condition, for a host whose port is 7445.
    fn reason(owner: &Value, network: &str, lines: &str) -> Option<HostReason> {
        let spec: HostConfigSpec = from_value(json!({"providerRef": "virtual", "host": {}, "owner": owner})).unwrap();
        let result = decide_port(&spec, "192.0.2.1:7445".parse().unwrap(), &format!("{network}\n{lines}"))?;
        Some(result.err().map_or(HostReason::Passed, |problem| problem.reason))
    }

    #[test]
    fn only_a_finding_about_the_current_port_counts() {
        for (lines, expected) in [
            ("visit-port 7445\nvisits", Some(HostReason::Passed)),
            ("visit-port 7445", Some(HostReason::PlatformUnreachable)),
            ("visit-port 7446\nvisits", None),
            ("", None),
        ] {
            assert_eq!(reason(&Value::Null, ISOLATED, lines), expected, "{lines}");
        }
    }

    #[test]
    fn every_offered_entrance_needs_a_finding() {
        let ingress = json!({"classes": ["a"], "domain": "test", "namespaces": ["edge"],
            "gateways": [{"namespace": "edge", "name": "b"}]});
        let spec: HostConfigSpec =
            from_value(json!({"providerRef": "virtual", "host": {}, "ingress": ingress})).unwrap();

        for (lines, has_routes, expected) in [
            ("routed IngressClass a\nrouted Gateway edge/b", true, Some(HostReason::Passed)),
            ("routed IngressClass a\nunrouted Gateway edge/b: cause", true, Some(HostReason::NotRouted)),
            ("routed IngressClass a", true, None),
            ("routed IngressClass a", false, Some(HostReason::Passed)),
            ("routed IngressClass ab", false, None),
        ] {
            let report = format!("{ISOLATED}\nvisit-port 7445\nvisits\n{lines}");
            let result = decide(&spec, has_routes, "192.0.2.1:7445".parse().unwrap(), &report);
            let reason = result.map(|it| it.err().map_or(HostReason::Passed, |problem| problem.reason));
            assert_eq!(reason, expected, "{lines}");
        }
    }

    #[test]
    fn findings_about_entrances_last_until_the_same_port_has_new_ones() {
        let earlier = "open\nvisit-port 1\nrouted IngressClass a";
        let failed = "visit-port 1\nunrouted IngressClass a: cause";

        assert_eq!(with_earlier_findings("visit-port 1", earlier), "visit-port 1\nrouted IngressClass a");
        assert_eq!(with_earlier_findings("visit-port 2", earlier), "visit-port 2");
        assert_eq!(with_earlier_findings(failed, earlier), failed);
    }

    #[test]
    fn open_port_fails_only_a_host_that_separates_tenants() {
        let open = "visit-port 7445\nvisits\nvisits-open";
        let closed = "visit-port 7445\nvisits";
        for (owner, network, lines, expected) in [
            (Value::Null, ISOLATED, open, HostReason::VisitPortOpen),
            (Value::Null, UNISOLATED, open, HostReason::Passed),
            (json!({}), ISOLATED, open, HostReason::Passed),
            (json!({"servesTenants": true}), ISOLATED, open, HostReason::VisitPortOpen),
            (json!({"servesTenants": true}), ISOLATED, closed, HostReason::Passed),
            (json!({"servesTenants": true, "keep": ["machine"]}), ISOLATED, closed, HostReason::VisitPortOpen),
        ] {
            assert_eq!(reason(&owner, network, lines), Some(expected), "{owner} {network} {lines}");
        }
    }
}
