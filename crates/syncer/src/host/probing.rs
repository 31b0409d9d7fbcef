//! Decides when a host's probe runs again.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_core::providers::node_pool::NodesSummary;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_workloads::Kind;
use kube::ResourceExt as _;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::probe::{self, Outcome};
use super::{Hosts, Inputs, Plugin, Probe, verdict, visits};
use crate::connections::Connection;

/// The delay before a probe that failed runs again.
const PROBE_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// How often that delay doubles if only the check for visits fails, which gives 17 hours. A host that does not use the
/// feature can keep its port closed for good.
const MAX_DOUBLINGS: u32 = 10;

impl Hosts {
    /// Follows the add-on that enforces NetworkPolicies, and returns why the last probe says nothing about isolation.
    pub(super) fn follow_plugin(&self, name: &str, nodes: &NodesSummary) -> Option<String> {
        let plugin = match nodes {
            NodesSummary { enforces_policies: true, .. } => Plugin::Running,
            NodesSummary { policies_problem: Some(_), .. } => Plugin::Failing,
            NodesSummary { problem: Some(_), .. } => Plugin::Unknown,
            _ => Plugin::Off,
        };
        let has_stopped = self.with_host(name, |host| {
            let previous = std::mem::replace(&mut host.plugin, plugin);
            if plugin == Plugin::Off && previous != Plugin::Off {
                // The last probe may have measured the add-on, so it runs again.
                host.probe = None;
            }
            plugin == Plugin::Off && matches!(previous, Plugin::Running | Plugin::Failing)
        });
        nodes.policies_problem.clone().or_else(|| has_stopped.then(|| "network-policies is turned off".to_owned()))
    }

    /// Starts a probe unless one has the same inputs. Returns its outcome once it has one.
    pub(super) fn probe(&self, config: &HostConfig, connection: &Arc<Connection>, inputs: Inputs) -> Option<Outcome> {
        let name = config.name_any();
        let mut annotations = config.annotations().clone();
        annotations.remove(verdict::ANNOTATION);
        self.with_host(&name, |host| {
            // The add-on can start after the first probe.
            let has_plugin = host.plugin == Plugin::Running;
            let mut visit_failures = 0;
            if let Some(probe) = host.probe.as_ref().filter(|it| it.inputs == inputs && it.annotations == annotations) {
                let (outcome, at) = probe.outcome.lock().ignore_poison().clone()?;
                let is_isolated = |report: &str| probe::interpret(report, inputs.wiring.platform).isolated.is_ok();
                let lacks_isolation = has_plugin && !outcome.as_deref().is_ok_and(is_isolated);
                let is_recent = at.elapsed() < PROBE_RETRY_INTERVAL && (probe.had_plugin || !lacks_isolation);
                if is_recent {
                    return Some(outcome);
                }
                if probe.has_reached_platform() && !lacks_isolation {
                    if !has_failed_visits(&inputs, &outcome) || at.elapsed() < visit_retry_delay(probe.visit_failures) {
                        return Some(outcome);
                    }
                    visit_failures = probe.visit_failures.saturating_add(1);
                }
            }
            let stop = CancellationToken::new();
            let outcome = Arc::<Mutex<Option<_>>>::default();
            let result = outcome.clone();
            let queue = self.queue.clone();
            let key = ObjectKey::cluster_wide(&name);
            let publish = move |new: Option<Outcome>| {
                let timed = new.clone().map(|new| (new, Instant::now()));
                let old = std::mem::replace(&mut *result.lock().ignore_poison(), timed);
                if old.map(|(old, _)| old) != new {
                    queue.add(key.clone());
                }
            };
            self.spawn(&stop, probe::run(self.leader.clone(), connection.clone(), inputs.wiring.clone(), publish));
            host.probe = Some(Probe {
                inputs,
                annotations,
                had_plugin: has_plugin,
                visit_failures,
                outcome,
                _stop: stop.drop_guard(),
            });
            None
        })
    }
}

fn has_failed_visits(inputs: &Inputs, outcome: &Outcome) -> bool {
    let Some(address) = inputs.wiring.visits else { return false };
    let Ok(report) = outcome else { return false };
    let has_routes = inputs.optional_kinds.contains(&Kind::HTTPRoute);
    matches!(visits::decide(&inputs.spec, has_routes, address, report), Some(Err(_)))
}

fn visit_retry_delay(earlier_failures: u32) -> Duration {
    PROBE_RETRY_INTERVAL * 2_u32.pow(earlier_failures.min(MAX_DOUBLINGS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_check_for_visits_is_repeated_ever_more_rarely() {
        let minutes = [0, 1, 2, 10, u32::MAX].map(|failures| visit_retry_delay(failures).as_secs() / 60);
        assert_eq!(minutes, [1, 2, 4, 1024, 1024]);
    }
}
