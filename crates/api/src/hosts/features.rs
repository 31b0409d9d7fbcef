//! The optional features that a host offers to its clusters.

use super::HostConfig;
use crate::reasons::HostCondition;
use crate::traits::{DOMAIN_PREFIX, FEATURE_PREFIX, HTTP_PORT_PREFIX};

/// An optional feature of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Claims get volumes.
    Volumes,
    /// Ingresses are published.
    Ingress,
    /// HTTPRoutes are published.
    Routes,
    /// LoadBalancer Services get an outside address.
    LoadBalancers,
    /// NodePort Services open their ports.
    NodePorts,
    /// NetworkPolicies are enforced.
    NetworkPolicies,
    /// `kubectl top` and autoscalers get the usage of Pods.
    Metrics,
    /// A drain of the host obeys disruption budgets.
    DisruptionBudgets,
}

impl Feature {
    /// All features, in the order of their display.
    pub const ALL: &[Feature] = &[
        Feature::Volumes,
        Feature::Ingress,
        Feature::Routes,
        Feature::LoadBalancers,
        Feature::NodePorts,
        Feature::NetworkPolicies,
        Feature::Metrics,
        Feature::DisruptionBudgets,
    ];

    /// Returns the last segment of the feature's trait.
    pub fn as_str(self) -> &'static str {
        match self {
            Feature::Volumes => "volumes",
            Feature::Ingress => "ingress",
            Feature::Routes => "routes",
            Feature::LoadBalancers => "load-balancers",
            Feature::NodePorts => "node-ports",
            Feature::NetworkPolicies => "network-policies",
            Feature::Metrics => "metrics",
            Feature::DisruptionBudgets => "disruption-budgets",
        }
    }

    /// Returns the condition of the host that must be true for the feature.
    pub fn condition(self) -> Option<HostCondition> {
        match self {
            Feature::Volumes => Some(HostCondition::Volumes),
            Feature::Routes => Some(HostCondition::Routes),
            Feature::NetworkPolicies => Some(HostCondition::NetworkIsolated),
            Feature::Metrics => Some(HostCondition::Metrics),
            Feature::DisruptionBudgets => Some(HostCondition::DisruptionBudgets),
            Feature::Ingress | Feature::LoadBalancers | Feature::NodePorts => None,
        }
    }

    /// Returns whether a host's settings enable the feature, and its check has passed.
    pub fn is_offered(self, host: &HostConfig) -> bool {
        let is_enabled = match (self, &host.spec.ingress) {
            (Feature::Ingress, ingress) => ingress.as_ref().is_some_and(|it| !it.classes.is_empty()),
            (Feature::Routes, _) if host.spec.is_protected() => false,
            (Feature::Routes, ingress) => ingress.as_ref().is_some_and(|it| !it.gateways.is_empty()),
            (Feature::LoadBalancers, _) => host.spec.has_quota("services.loadbalancers"),
            (Feature::NodePorts, _) => host.spec.has_quota("services.nodeports"),
            _ => true,
        };
        let mut conditions = host.status.iter().flat_map(|status| &status.conditions);
        let has_passed = |check: HostCondition| conditions.any(|it| it.type_ == check.as_str() && it.status == "True");
        is_enabled && self.condition().is_none_or(has_passed)
    }

    /// Returns the traits with which a host's profile tells tenants its features and its domain.
    pub fn traits(host: &HostConfig) -> Vec<String> {
        let offered = Feature::ALL.iter().filter(|feature| feature.is_offered(host));
        let domain = host.spec.ingress.as_ref().map(|ingress| format!("{DOMAIN_PREFIX}{}", ingress.domain));
        let port = host.spec.ingress.as_ref().and_then(|it| Some(format!("{HTTP_PORT_PREFIX}{}", it.http_port?)));
        offered.map(|feature| format!("{FEATURE_PREFIX}{}", feature.as_str())).chain(domain).chain(port).collect()
    }
}
