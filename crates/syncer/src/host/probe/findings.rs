//! Interprets the probe's report, which has one line for each finding.

use std::net::{IpAddr, SocketAddr};

use allotment_api::reasons::HostReason;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::names::dns1123_subdomain;

use crate::connections::Problem;
use crate::settings::quantity;
use crate::translate::entries;
use crate::translate::namespace::PodSetup;
use crate::translate::pod::resources::Overhead;

/// The line that says that the platform's address is a Node's.
pub(super) const PLATFORM_ON_NODE: &str = "platform-on-node";
/// The start of a line about a limit that the host has lowered, and the line that says that it has lowered none.
const LOWERED: &str = "lowered ";
const LIMITS_KEPT: &str = "limits-kept";
/// The line that says that the network plugin has refused a denied DNS query.
const REJECTS_NEW_PODS: &str = "rejects-new-pods";
/// The start of a line with one resource of a Pod's overhead.
const OVERHEAD: &str = "overhead ";

/// The optional results are missing from the report of an earlier release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Findings {
    pub(crate) reachable: Result<(), Problem>,
    pub(crate) isolated: Result<(), Problem>,
    pub(crate) dns: Option<Result<(), Problem>>,
    pub(crate) limits: Option<Result<(), Problem>>,
    /// The DNS servers of the node.
    pub(crate) nameservers: Vec<IpAddr>,
    pub(crate) pod_setup: PodSetup,
}

pub(crate) fn interpret(report: &str, platform: SocketAddr) -> Findings {
    let has = |finding: &str| report.lines().any(|line| line == finding);
    let unreachable = || {
        let mut message = format!(
            "a Pod on the host cannot connect to {platform}; open that port in this machine's firewall, or forward a port to it \
             and set spec.platformAddress"
        );
        if has(PLATFORM_ON_NODE) {
            message += "; the address is a node's, so Cilium also needs the setting policyCIDRMatchMode: nodes";
        }
        Problem::new(HostReason::PlatformUnreachable, message)
    };
    let not_enforced = || {
        let message = "the host does not enforce NetworkPolicies, so a cluster's Pods can reach all others; install a \
                       network plugin that does, or enable the add-on network-policies of local nodes, and run \
                       `allot create host NAME` to check again. Without its flag --allow-unisolated, the host serves \
                       only administrators";
        Problem::new(HostReason::NotEnforced, message)
    };
    let no_network = failed("one probe Pod cannot connect to another; check the host's network plugin".to_owned());
    let pods_connect = if has("open") { Ok(()) } else { Err(no_network) };
    // Where policies are enforced, only the query that followed a denied connection was certainly subject to them.
    let resolves = has(if has("egress") { "dns" } else { "early-dns" });
    let nameservers = nameservers(report);
    let domains = report.lines().filter_map(|line| line.strip_prefix("search ")).flat_map(str::split_whitespace);
    let domains = domains.map(|domain| domain.trim_end_matches('.')).filter(|it| dns1123_subdomain(it).is_empty());
    let lowered: Vec<&str> = report.lines().filter_map(|line| line.strip_prefix(LOWERED)).collect();
    Findings {
        reachable: pods_connect.clone().and_then(|()| has("platform").then_some(()).ok_or_else(unreachable)),
        isolated: pods_connect.and_then(|()| (has("ingress") && has("egress")).then_some(()).ok_or_else(not_enforced)),
        dns: has("queried").then(|| resolves.then_some(()).ok_or_else(|| no_dns(&nameservers))),
        limits: if lowered.is_empty() { has(LIMITS_KEPT).then_some(Ok(())) } else { Some(Err(lower_limits(&lowered))) },
        nameservers,
        pod_setup: PodSetup {
            searches: domains.map(str::to_owned).collect(),
            overhead: read_overhead(report),
            rejects_new_pods: has(REJECTS_NEW_PODS),
        },
    }
}

/// Returns the servers in a report or a `resolv.conf`.
pub(super) fn nameservers(text: &str) -> Vec<IpAddr> {
    text.lines().filter_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok()).collect()
}

/// Returns the report's lines about the overhead that the host has given to a Pod.
pub(super) fn overhead_lines(stored: &Value) -> impl Iterator<Item = String> {
    entries(stored, "spec.overhead").map(|(resource, amount)| format!("{OVERHEAD}{resource} {}", amount.text("")))
}

fn read_overhead(report: &str) -> Overhead {
    let entries = report.lines().filter_map(|line| line.strip_prefix(OVERHEAD)?.split_once(' '));
    entries.map(|(resource, amount)| (resource.to_owned(), amount.to_owned())).collect()
}

/// Returns the report's lines about the limits of a Pod that the host has stored.
pub(super) fn limit_changes(requested: &Value, stored: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for container in requested.list("spec.containers") {
        let stored = stored.list("spec.containers").iter().find(|it| it.text("name") == container.text("name"));
        for (resource, amount) in entries(container, "resources.limits") {
            let amount = amount.text("");
            let kept = stored.and_then(|it| it.entry("resources.limits", resource));
            let is_lower =
                |kept: &&str| quantity(kept).zip(quantity(amount)).is_some_and(|(a, b)| a.nanos() < b.nanos());
            lines.extend(kept.filter(is_lower).map(|kept| format!("{LOWERED}{resource} from {amount} to {kept}")));
        }
    }
    if lines.is_empty() { vec![LIMITS_KEPT.to_owned()] } else { lines }
}

fn no_dns(servers: &[IpAddr]) -> Problem {
    let servers: Vec<String> = servers.iter().map(IpAddr::to_string).collect();
    let message = format!(
        "a Pod got no response from the nodes' DNS servers ({}), so clusters resolve only their own names; check those \
         servers, or, if the nodes redirect queries to another address, add it to spec.egress",
        if servers.is_empty() { "none is configured".to_owned() } else { servers.join(", ") }
    );
    Problem::new(HostReason::DnsUnreachable, message)
}

fn lower_limits(changes: &[&str]) -> Problem {
    let message = format!(
        "the host lowered the limits of a probe Pod ({}), so it can stop Pods below the limits that they show; if it \
         sets limits to requests, as GKE Autopilot does, raise spec.defaultRequests to what containers may use",
        changes.join(", ")
    );
    Problem::new(HostReason::LimitsLowered, message)
}

pub(super) fn failed(message: String) -> Problem {
    Problem::new(HostReason::ProbeFailed, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::{parse, wiring};

    fn findings(report: &str) -> Findings {
        interpret(report, wiring().platform)
    }

    #[test]
    fn counts_a_denied_connection_only_if_the_open_port_works() {
        let check = |report: &str| {
            let Findings { reachable, isolated, .. } = findings(report);
            [reachable, isolated].map(|result| result.err().map_or(HostReason::Passed, |problem| problem.reason))
        };
        assert_eq!(check("open\nplatform\negress\ningress\n"), [HostReason::Passed; 2]);
        assert_eq!(check("open\nplatform\ningress\n"), [HostReason::Passed, HostReason::NotEnforced]);
        assert_eq!(check("open\negress\ningress\n"), [HostReason::PlatformUnreachable, HostReason::Passed]);
        assert_eq!(check("platform\negress\ningress\n"), [HostReason::ProbeFailed; 2]);
    }

    #[test]
    fn reads_the_resolver_of_the_node() {
        let found = findings("nameserver 192.0.2.53\nnameserver fe80::1%eth0\nsearch corp.test. . bad_name lan");
        assert_eq!(found.nameservers, [IpAddr::from([192, 0, 2, 53])]);
        assert_eq!(found.pod_setup.searches, ["corp.test", "lan"]);
    }

    #[test]
    fn counts_a_dns_response_only_under_the_policy() {
        let resolves = |report: &str| findings(report).dns.map(|result| result.is_ok());
        assert_eq!(resolves("queried\negress\ndns"), Some(true));
        assert_eq!(resolves("queried\negress\nearly-dns"), Some(false));
        assert_eq!(resolves("queried\nearly-dns"), Some(true));
        assert_eq!(resolves("egress"), None);
    }

    #[test]
    fn names_the_setting_of_cilium_only_for_the_address_of_a_node() {
        let advises = |report: &str| findings(report).reachable.unwrap_err().message.contains("policyCIDRMatchMode");
        assert!(advises(&format!("open\n{PLATFORM_ON_NODE}")) && !advises("open"));
    }

    #[test]
    fn reports_limits_that_the_host_has_lowered() {
        let pod =
            |limits: &str| parse(&format!("spec: {{containers: [{{name: a, resources: {{limits: {limits}}}}}]}}"));
        let requested = pod("{memory: 32Mi, ephemeral-storage: 64Mi}");
        let check = |stored: &str| findings(&limit_changes(&requested, &pod(stored)).join("\n")).limits.unwrap();
        assert_eq!(check("{memory: 512Mi, ephemeral-storage: 65536Ki}"), Ok(()));
        let message = check("{memory: 512Mi, ephemeral-storage: 10Mi}").unwrap_err().message;
        assert!(message.contains("(ephemeral-storage from 64Mi to 10Mi)") && message.contains("spec.defaultRequests"));
    }
}
