//! Renders the status of a host's ProviderConfig. The findings of the previous probe stay until the next has finished,
//! so a restart or a failover does not withdraw the profile.

use std::net::SocketAddr;

use allotment_api::hosts::{HostConfig, HostStatus};
use allotment_api::reasons::{HostCondition, HostReason};
use allotment_machinery::text::truncate;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::probe::Findings;
use crate::connections::Problem;

const MAX_MESSAGE_BYTES: usize = 2048;
/// A shorter outage, such as a restart of the host's API server, leaves the Clusters healthy.
const OUTAGE_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// Returns whether a host has not been ready for a while.
pub(super) fn is_down(config: &HostConfig, now: Timestamp) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| {
        condition.type_ == HostCondition::Ready.as_str()
            && condition.status == "False"
            && now.duration_since(condition.last_transition_time.0) >= OUTAGE_TIMEOUT
    })
}

pub(super) struct Builder {
    status: HostStatus,
    generation: Option<i64>,
    now: Timestamp,
}

impl Builder {
    pub(super) fn new(config: &HostConfig, now: Timestamp) -> Self {
        let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
        Builder { status: config.status.clone().unwrap_or_default(), generation: config.metadata.generation, now }
    }

    pub(super) fn nameservers(&self) -> &[String] {
        &self.status.nameservers
    }

    pub(super) fn connected(&mut self, version: String, platform: SocketAddr) {
        self.status.version = Some(version);
        self.status.platform_address = Some(platform.to_string());
        self.set_result(HostCondition::Connected, Ok(()), "the host's API server responds, and it has a ready node");
    }

    pub(super) fn disconnected(&mut self, problem: Problem) {
        self.set_result(HostCondition::Connected, Err(problem), "");
    }

    pub(super) fn probed(&mut self, findings: Findings) {
        self.set_result(HostCondition::PlatformReachable, findings.reachable, "a Pod on the host reached the platform");
        self.set_result(HostCondition::NetworkIsolated, findings.isolated, "the host enforces NetworkPolicies");
        if let Some(nameservers) = findings.nameservers {
            self.status.nameservers = nameservers.iter().map(ToString::to_string).collect();
        }
    }

    pub(super) fn finish(mut self) -> HostStatus {
        for check in [HostCondition::PlatformReachable, HostCondition::NetworkIsolated] {
            if self.get(check).is_none_or(|condition| condition.status == "Unknown") {
                self.set(
                    check,
                    "Unknown",
                    HostReason::Checking.as_str(),
                    "the probe has not finished",
                    self.generation,
                );
            }
        }
        let needed = [HostCondition::Connected, HostCondition::PlatformReachable].map(|check| self.get(check).cloned());
        let [connected, reachable] = needed;
        if let Some(cause) = connected.filter(|connected| connected.status != "True").or(reachable) {
            let message = if cause.status == "True" { "new clusters can use the host" } else { &cause.message };
            self.set(HostCondition::Ready, &cause.status, &cause.reason, message, cause.observed_generation);
        }
        self.status
    }

    fn get(&self, type_: HostCondition) -> Option<&Condition> {
        self.status.conditions.iter().find(|condition| condition.type_ == type_.as_str())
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
