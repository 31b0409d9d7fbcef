//! Chooses a host's port for visits, and decides from the probe's report whether visits can wake its clusters.

use std::net::SocketAddr;

use allotment_api::hosts::{Freedom, HostConfig, HostConfigSpec};
use allotment_api::reasons::HostReason;
use kube::ResourceExt as _;

use super::Hosts;
use super::probe::interpret;
use super::status::Observed;
use super::verdict::Verdict;
use crate::connections::{Problem, visit_address};

/// The start of the report's line with the port that was probed. A report without it has no finding.
pub(super) const PROBED_PORT: &str = "visit-port ";
/// The line that says that a Pod without egress rules has reached the port.
pub(super) const REACHED: &str = "visits";
/// The line that says that a Pod with a cluster's egress rules has reached the port.
const OPEN_TO_CLUSTERS: &str = "visits-open";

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

/// Returns the result for the condition `Visits`, or `None` if the report says nothing about the port of `address`.
///
/// The IP address does not count, because it changes with the leader.
pub(super) fn decide(spec: &HostConfigSpec, address: SocketAddr, report: &str) -> Option<Result<(), Problem>> {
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
        let result = decide(&spec, "192.0.2.1:7445".parse().unwrap(), &format!("{network}\n{lines}"))?;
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
