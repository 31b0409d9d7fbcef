//! Renders the status of a host's ProviderConfig. The findings of the previous probe stay until the next has finished,
//! so a restart or a failover does not withdraw the profile.

use std::net::SocketAddr;

use allotment_api::hosts::{HostConfig, HostStatus};
use allotment_api::reasons::{HostCondition, HostReason};
use allotment_core::nodes::ROOTLESS_RISK;
use allotment_core::providers::node_pool::NodesSummary;
use allotment_machinery::text::truncate;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::checks::{NodeState, no_nodes};
use super::features::Results;
use super::freedoms::Freedoms;
use super::offers::CheckedOffers;
use super::probe::{Outcome, interpret};
use super::shared_services::SharedServices;
use super::verdict::Verdict;
use super::visits;
use crate::connections::{FEATURES, Problem};
use crate::translate::namespace::PodSetup;

const MAX_MESSAGE_BYTES: usize = 2048;
/// A shorter outage, such as a restart of the host's API server, leaves the Clusters healthy.
const OUTAGE_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);
const ENFORCES_POLICIES: &str = "the host enforces NetworkPolicies";
const PROBE_CHECKS: [HostCondition; 2] = [HostCondition::PlatformReachable, HostCondition::NetworkIsolated];

/// Returns whether a host has not been ready for a while, for another reason than its nodes.
pub(super) fn is_down(config: &HostConfig, now: Timestamp) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| {
        condition.type_ == HostCondition::Ready.as_str()
            && condition.status == "False"
            && condition.reason != HostReason::NoNodes.as_str()
            && now.duration_since(condition.last_transition_time.0) >= OUTAGE_TIMEOUT
    })
}

/// The state of a host that is connected.
pub(super) struct Observed {
    pub(super) version: String,
    pub(super) identity: String,
    /// The address at which Pods reach the platform.
    pub(super) platform: SocketAddr,
    /// The address on which the platform listens for them.
    pub(super) listener: Option<SocketAddr>,
    /// The address at which the ingress controllers reach the platform, if the host publishes routes.
    pub(super) visits: Option<Result<SocketAddr, Problem>>,
    pub(super) best_node: Option<NodeState>,
    /// `None` if the host has no nodes.
    pub(super) is_rootless: Option<bool>,
    /// Whether a Pod of a cluster waits for free resources.
    pub(super) lacks_room: bool,
    pub(super) capacity: Option<super::capacity::Capacity>,
    pub(super) shared: SharedServices,
    pub(super) offers: CheckedOffers,
    pub(super) pull_secrets: Option<Result<(), Problem>>,
    pub(super) probe: Option<Outcome>,
}

pub(super) struct Builder {
    /// Whether the state of the nodes closes the host to new clusters.
    needs_nodes: bool,
    /// The progress of the host's local nodes, if they are starting.
    starting: Option<String>,
    /// The findings that the status does not have.
    pub(super) pod_setup: PodSetup,
    status: HostStatus,
    generation: Option<i64>,
    now: Timestamp,
}

impl Builder {
    pub(super) fn new(config: &HostConfig, now: Timestamp) -> Self {
        let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
        Builder {
            needs_nodes: false,
            starting: None,
            pod_setup: PodSetup::default(),
            status: config.status.clone().unwrap_or_default(),
            generation: config.metadata.generation,
            now,
        }
    }

    pub(super) fn nameservers(&self) -> &[String] {
        &self.status.nameservers
    }

    /// Sets the checks of a connected host, and returns the verdict to record.
    pub(super) fn connected(&mut self, config: &HostConfig, observed: Observed) -> Option<Verdict> {
        let Observed {
            version,
            identity,
            platform,
            listener,
            visits,
            best_node,
            lacks_room,
            capacity,
            shared,
            offers,
            pull_secrets,
            probe,
            ..
        } = observed;
        self.status.version = Some(version);
        if let Some(capacity) = capacity {
            (self.status.capacity, self.status.free) = (capacity.total, capacity.free);
        }
        self.status.platform_address = Some(platform.to_string());
        self.status.listen_address = listener.map(|address| address.to_string());
        self.set_result(HostCondition::Connected, Ok(()), "the host's API server responds");
        self.set_optional(HostCondition::SharedServices, shared.result(), "all shared Services are usable");
        self.set_optional(HostCondition::Offers, offers.result(), "all offers are usable");
        self.set_optional(HostCondition::PullSecrets, pull_secrets, "all pull Secrets are usable");

        let probe = if best_node == Some(NodeState::Schedulable) { probe } else { Some(Err(no_nodes())) };
        let last = Verdict::last(config, &identity);
        let verdict = match &probe {
            Some(Ok(report)) => {
                let report = visits::with_earlier_findings(report, last.as_ref().map_or("", |it| it.report.as_str()));
                Some(Verdict::new(config, &identity, platform, &report))
            }
            _ => last,
        };
        let findings = verdict.as_ref().map(|it| interpret(&it.report, it.platform));
        if let Some(findings) = &findings {
            self.status.nameservers = findings.nameservers.iter().map(ToString::to_string).collect();
            self.pod_setup.clone_from(&findings.pod_setup);
        }
        let (dns, limits) = findings.clone().map(|it| (it.dns, it.limits)).unwrap_or_default();
        self.set_optional(HostCondition::Dns, dns, "a Pod on the host got a response from the nodes' DNS server");
        self.set_optional(HostCondition::LimitsKept, limits, "the host does not lower the limits of Pods");
        self.set_visits(config, visits, verdict.as_ref().map_or("", |it| it.report.as_str()));
        let obstacle = probe.clone().and_then(Result::err);
        let obstacle = obstacle.filter(|it| matches!(it.reason, HostReason::NoNodes | HostReason::Unschedulable));
        match (probe, findings) {
            // The verdict applies again, now that the add-on has started.
            (None, Some(findings)) if self.awaits_add_on() => {
                self.set_result(HostCondition::NetworkIsolated, findings.isolated, ENFORCES_POLICIES);
            }
            (None, _) => {}
            (Some(Err(problem)), _) if obstacle.is_none() => {
                PROBE_CHECKS.into_iter().for_each(|check| self.set_result(check, Err(problem.clone()), ""));
            }
            (Some(_), Some(findings)) => {
                self.set_result(
                    HostCondition::PlatformReachable,
                    findings.reachable.map_err(|problem| with_listener(problem, listener)),
                    "a Pod on the host reached the platform",
                );
                self.set_result(HostCondition::NetworkIsolated, findings.isolated, ENFORCES_POLICIES);
            }
            (Some(_), None) => PROBE_CHECKS.into_iter().for_each(|check| self.set_pending(check)),
        }
        // A proven host without nodes stays open, because only pending Pods make an autoscaler add one.
        self.needs_nodes = match best_node {
            Some(NodeState::Schedulable) => false,
            Some(NodeState::Unschedulable) | None => verdict.is_none(),
            Some(NodeState::NotReady) => true,
        };
        let pending =
            "no node has room for some Pods; add a node, or lower the requests of the pending Pods on the host";
        let obstacle = obstacle.or_else(|| lacks_room.then(|| Problem::new(HostReason::PodsPending, pending)));
        self.set_result(HostCondition::Schedulable, obstacle.map_or(Ok(()), Err), "a ready node accepts Pods");
        verdict
    }

    fn set_visits(&mut self, config: &HostConfig, listening: Option<Result<SocketAddr, Problem>>, report: &str) {
        self.status.visit_address = listening.clone().and_then(Result::ok).map(|address| address.to_string());
        let has_routes = self.get(HostCondition::Routes).is_some_and(|it| it.status == "True");
        let result = match listening {
            Some(Ok(address)) => visits::decide(&config.spec, has_routes, address, report),
            Some(Err(problem)) => Some(Err(problem)),
            None => None,
        };
        self.set_optional(
            HostCondition::Visits,
            result,
            "requests reach the listener through each IngressClass and Gateway",
        );
    }

    /// Sets the conditions of the optional features, and returns those that the host has. A feature without a result
    /// keeps its condition.
    pub(super) fn set_features(&mut self, results: Results) -> Vec<HostCondition> {
        for (feature, result) in results {
            let message = result.as_ref().cloned().unwrap_or_default();
            self.set_result(feature, result.map(drop), &message);
        }
        FEATURES.into_iter().filter(|feature| self.get(*feature).is_some_and(|it| it.status == "True")).collect()
    }

    /// Repeats what the NodePool of the host's Cluster reports.
    pub(super) fn set_nodes(&mut self, nodes: NodesSummary) {
        let result = |problem: Option<String>| problem.map(|it| Err(Problem::new(HostReason::NodesDegraded, it)));
        self.set_optional(HostCondition::LimitsEnforced, result(nodes.limits_problem.clone()), "");
        self.set_optional(HostCondition::Shareable, result(nodes.sharing_problem.clone()), "");
        self.set_optional(HostCondition::AddOns, result(nodes.degradations().into_iter().next()), "");
    }

    /// Reports local nodes without root on a host that is known only by its kubeconfig.
    pub(super) fn set_rootless(&mut self, is_rootless: bool) {
        let result = is_rootless.then(|| Err(Problem::new(HostReason::NodesDegraded, ROOTLESS_RISK)));
        self.set_optional(HostCondition::Shareable, result, "");
    }

    /// Overrides the probe, because the add-on that enforces NetworkPolicies does not work.
    pub(super) fn set_not_isolated(&mut self, cause: &str) {
        let message =
            format!("the host does not enforce NetworkPolicies, so a cluster's Pods can reach all others: {cause}");
        self.set_result(HostCondition::NetworkIsolated, Err(Problem::new(HostReason::NotEnforced, message)), "");
    }

    /// Replaces the failures that are normal while local nodes start.
    pub(super) fn set_starting(&mut self, progress: &str) {
        let message = format!("the host is starting: {progress}");
        let reason = HostReason::Starting.as_str();
        if self.get(HostCondition::Connected).is_none_or(|condition| condition.status != "True") {
            self.set(HostCondition::Connected, "Unknown", reason, &message, self.generation);
        }
        // The restarted node has lost its rules. `False` also keeps tenants off the host meanwhile.
        if self.get(HostCondition::NetworkIsolated).is_some_and(|condition| condition.status != "Unknown") {
            let message = "the host enforces no NetworkPolicies until its add-ons have started";
            self.set(HostCondition::NetworkIsolated, "False", reason, message, self.generation);
        }
        self.set_optional(HostCondition::Schedulable, None, "");
        self.starting = Some(message);
    }

    fn awaits_add_on(&self) -> bool {
        self.get(HostCondition::NetworkIsolated).is_some_and(|it| it.reason == HostReason::Starting.as_str())
    }

    pub(super) fn set_kept_volumes(&mut self, kept: &[String]) {
        let type_ = HostCondition::VolumesKept;
        if kept.is_empty() {
            return self.status.conditions.retain(|condition| condition.type_ != type_.as_str());
        }
        let message = format!(
            "the host keeps volumes whose cluster or claim is gone or has moved ({}): {}",
            kept.len(),
            kept.join(", ")
        );
        self.set(type_, "True", HostReason::Retained.as_str(), &message, self.generation);
    }

    pub(super) fn set_freedoms(&mut self, freedoms: Option<Freedoms>) {
        let Some(Freedoms { reason, message }) = freedoms else {
            return self.set_optional(HostCondition::Freedoms, None, "");
        };
        let status = if reason == HostReason::Withdrawing { "False" } else { "True" };
        self.set(HostCondition::Freedoms, status, reason.as_str(), &message, self.generation);
    }

    pub(super) fn disconnected(&mut self, problem: Problem) {
        self.set_result(HostCondition::Connected, Err(problem), "");
        self.status.conditions.retain(|condition| condition.type_ != HostCondition::Schedulable.as_str());
    }

    pub(super) fn finish(mut self) -> HostStatus {
        for check in PROBE_CHECKS {
            if self.get(check).is_none_or(|condition| condition.status == "Unknown") {
                self.set_pending(check);
            }
        }
        if let Some(message) = self.starting.take() {
            self.set(HostCondition::Ready, "Unknown", HostReason::Starting.as_str(), &message, self.generation);
            return self.status;
        }
        let first = if self.needs_nodes { HostCondition::Schedulable } else { HostCondition::Connected };
        let failed = self.get(first).filter(|condition| condition.status != "True");
        if let Some(cause) = failed.or(self.get(HostCondition::PlatformReachable)).cloned() {
            let message = if cause.status == "True" { "new clusters can use the host" } else { &cause.message };
            self.set(HostCondition::Ready, &cause.status, &cause.reason, message, cause.observed_generation);
        }
        self.status
    }

    fn get(&self, type_: HostCondition) -> Option<&Condition> {
        self.status.conditions.iter().find(|condition| condition.type_ == type_.as_str())
    }

    fn set_pending(&mut self, type_: HostCondition) {
        let obstacle = self.get(HostCondition::Schedulable).filter(|condition| condition.status == "False");
        let message = obstacle.map_or("the probe has not finished", |it| &it.message).to_owned();
        self.set(type_, "Unknown", HostReason::Checking.as_str(), &message, self.generation);
    }

    /// Sets a condition that does not affect readiness, or removes it if there is no result.
    fn set_optional(&mut self, type_: HostCondition, result: Option<Result<(), Problem>>, passed: &str) {
        match result {
            Some(result) => self.set_result(type_, result, passed),
            None => self.status.conditions.retain(|condition| condition.type_ != type_.as_str()),
        }
    }

    fn set_result(&mut self, type_: HostCondition, result: Result<(), Problem>, passed: &str) {
        match result {
            Ok(()) => self.set(type_, "True", HostReason::Passed.as_str(), passed, self.generation),
            Err(problem) => self.set(type_, "False", problem.reason.as_str(), &problem.message, self.generation),
        }
    }

    fn set(&mut self, type_: HostCondition, status: &str, reason: &str, message: &str, generation: Option<i64>) {
        let unchanged = self.get(type_).filter(|condition| condition.status == status);
        let condition = Condition {
            type_: type_.to_string(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: truncate(message, MAX_MESSAGE_BYTES).to_string(),
            observed_generation: generation,
            last_transition_time: unchanged.map_or(Time(self.now), |condition| condition.last_transition_time.clone()),
        };
        match self.status.conditions.iter_mut().find(|existing| existing.type_ == condition.type_) {
            Some(existing) => *existing = condition,
            None => self.status.conditions.push(condition),
        }
    }
}

fn with_listener(mut problem: Problem, listener: Option<SocketAddr>) -> Problem {
    problem
        .message
        .extend(listener.map(|it| format!("; the platform listens on {it}, which spec.listenAddress changes")));
    problem
}

#[cfg(test)]
mod tests {
    use kube::ResourceExt as _;

    use super::*;
    use crate::connections::has_passed;
    use crate::host::verdict::ANNOTATION;
    use crate::translate::tests::wiring;

    const ISOLATED: &str = "open\nplatform\ningress\negress\nnameserver 192.0.2.53";
    const OPEN: Option<NodeState> = Some(NodeState::Schedulable);

    /// Returns whether the host is ready, isolated and schedulable, and whether it is down later.
    fn reconcile(config: &mut HostConfig, identity: &str, best_node: Option<NodeState>, probe: Outcome) -> [bool; 4] {
        apply(config, observe(identity, best_node, Some(probe)))
    }

    fn observe(identity: &str, best_node: Option<NodeState>, probe: Option<Outcome>) -> Observed {
        Observed {
            version: String::new(),
            identity: identity.to_owned(),
            platform: wiring().platform,
            listener: None,
            visits: None,
            best_node,
            is_rootless: None,
            lacks_room: false,
            capacity: Default::default(),
            shared: SharedServices::default(),
            offers: CheckedOffers::default(),
            pull_secrets: None,
            probe,
        }
    }

    fn apply(config: &mut HostConfig, observed: Observed) -> [bool; 4] {
        let mut status = Builder::new(config, Timestamp::UNIX_EPOCH);
        let verdict = status.connected(config, observed);
        config.annotations_mut().extend(verdict.map(|it| (ANNOTATION.to_owned(), it.encode())));
        config.status = Some(status.finish());
        let [ready, isolated, schedulable] =
            [HostCondition::Ready, HostCondition::NetworkIsolated, HostCondition::Schedulable]
                .map(|it| has_passed(config, it));
        [ready, isolated, schedulable, is_down(config, Timestamp::UNIX_EPOCH + OUTAGE_TIMEOUT)]
    }

    fn probed(report: &str) -> HostConfig {
        let mut config = HostConfig::new("lab", Default::default());
        reconcile(&mut config, "a", OPEN, Ok(report.to_owned()));
        config
    }

    fn full() -> Outcome {
        Err(Problem::new(HostReason::Unschedulable, ""))
    }

    #[test]
    fn unschedulable_host_keeps_its_verdict_without_its_status_or_its_annotation() {
        let losses: [fn(&mut HostConfig); 2] = [|it| it.status = None, |it| it.metadata.annotations = None];
        for node in [OPEN, Some(NodeState::Unschedulable), None] {
            for lose in losses {
                for (report, is_isolated) in [(ISOLATED, true), ("open\nplatform\nnameserver 192.0.2.53", false)] {
                    let mut config = probed(report);
                    lose(&mut config);
                    assert_eq!(
                        reconcile(&mut config, "a", node, full()),
                        [true, is_isolated, false, false],
                        "{node:?}"
                    );
                    assert_eq!(config.status.unwrap().nameservers, ["192.0.2.53"]);
                }
            }
        }
    }

    #[test]
    fn verdict_proves_nothing_about_another_cluster_or_other_nodes() {
        let mut moved = probed(ISOLATED);
        moved.spec.node_selector.insert("pool".to_owned(), "other".to_owned());
        for (config, identity) in
            [(HostConfig::new("lab", Default::default()), "a"), (probed(ISOLATED), "b"), (moved, "a")]
        {
            for node in [OPEN, None] {
                assert_eq!(reconcile(&mut config.clone(), identity, node, full()), [false; 4]);
            }
        }
    }

    #[test]
    fn failed_dns_query_is_reported_but_does_not_close_the_host() {
        for (lines, resolves) in [("queried", false), ("queried\ndns", true)] {
            let config = probed(&format!("{ISOLATED}\n{lines}"));
            assert!(has_passed(&config, HostCondition::Ready));
            let dns = config.status.unwrap().conditions.into_iter().find(|it| it.type_ == "Dns").unwrap();
            assert_eq!((dns.status == "True", dns.message.contains("(192.0.2.53)")), (resolves, !resolves));
        }
    }

    #[test]
    fn visits_follow_their_listener_and_never_close_the_host() {
        let at = |port: u16| Some(Ok(SocketAddr::new(wiring().platform.ip(), port)));
        let taken = Some(Err(Problem::new(HostReason::ListenFailed, "")));
        let mut config = probed(&format!("{ISOLATED}\nvisit-port 7445\nvisits"));
        for (listening, address, reason) in [
            (at(7445), Some("192.0.2.1:7445"), Some("Passed")),
            (at(7446), Some("192.0.2.1:7446"), None),
            (taken, None, Some("ListenFailed")),
            (None, None, None),
        ] {
            // The next probe is still running.
            apply(&mut config, Observed { visits: listening, ..observe("a", OPEN, None) });
            assert!(has_passed(&config, HostCondition::Ready));
            let status = config.status.as_ref().unwrap();
            let condition = status.conditions.iter().find(|it| it.type_ == "Visits");
            assert_eq!(status.visit_address.as_deref(), address);
            assert_eq!(condition.map(|it| it.reason.as_str()), reason);
        }
    }

    #[test]
    fn starting_host_is_neither_ready_nor_down() {
        let mut config = probed(ISOLATED);
        let mut status = Builder::new(&config, Timestamp::UNIX_EPOCH);
        status.disconnected(Problem::new(HostReason::HostUnavailable, "connection refused"));
        status.set_starting("the control plane is starting");
        config.status = Some(status.finish());

        assert!(crate::connections::is_starting(&config) && !is_down(&config, Timestamp::UNIX_EPOCH + OUTAGE_TIMEOUT));
        assert!(!has_passed(&config, HostCondition::Ready) && !has_passed(&config, HostCondition::NetworkIsolated));
        assert_eq!(reconcile(&mut config, "a", OPEN, Ok(ISOLATED.to_owned())), [true, true, true, false]);
    }

    #[test]
    fn failures_still_close_the_host() {
        assert_eq!(
            reconcile(&mut probed(ISOLATED), "a", Some(NodeState::NotReady), full()),
            [false, true, false, false]
        );
        assert_eq!(reconcile(&mut probed("open"), "a", OPEN, full()), [false, false, false, true]);
        let failed = Err(Problem::new(HostReason::ProbeFailed, ""));
        assert_eq!(reconcile(&mut probed(ISOLATED), "a", OPEN, failed), [false, false, true, true]);
    }
}
