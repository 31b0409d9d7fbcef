//! The report of a host's last completed probe. A full host cannot repeat the probe, so the status alone could not be
//! rebuilt. An annotation of the ProviderConfig therefore keeps the report.

use std::net::SocketAddr;

use allotment_api::hosts::HostConfig;
use allotment_api::reasons::HostCondition;
use allotment_api::restored::id_of;
use kube::ResourceExt as _;

use crate::connections::has_passed;
use crate::names::digest;

pub(super) const ANNOTATION: &str = "virtual.allotment.dev/last-probe";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Verdict {
    /// A digest of what was probed. The report proves nothing about another cluster, node pool or runtime.
    subject: String,
    pub(super) platform: SocketAddr,
    pub(super) report: String,
}

impl Verdict {
    /// Creates a verdict for the current spec. `identity` is that of the host cluster.
    pub(super) fn new(config: &HostConfig, identity: &str, platform: SocketAddr, report: &str) -> Self {
        let spec = &config.spec;
        let subject = serde_json::json!([
            id_of(&config.metadata),
            identity,
            spec.platform_address,
            spec.node_selector,
            spec.runtime_class_name
        ]);
        // The client runs its checks concurrently.
        let mut lines: Vec<&str> = report.lines().collect();
        lines.sort_by_key(|line| line.split(' ').next());
        Verdict { subject: digest(subject.to_string().as_bytes()), platform, report: lines.join("\n") }
    }

    /// Returns the last verdict, if it applies to the current spec and host cluster.
    pub(super) fn last(config: &HostConfig, identity: &str) -> Option<Self> {
        let Some(text) = config.annotations().get(ANNOTATION) else { return Verdict::of_status(config, identity) };
        let (subject, rest) = text.split_once('\n')?;
        let (platform, report) = rest.split_once('\n')?;
        Some(Verdict::new(config, identity, platform.parse().ok()?, report)).filter(|it| it.subject == subject)
    }

    /// Returns the value of the annotation.
    pub(super) fn encode(&self) -> String {
        format!("{}\n{}\n{}", self.subject, self.platform, self.report)
    }

    /// Reads a passed probe from the status, which is the only record that release 0.3 has.
    fn of_status(config: &HostConfig, identity: &str) -> Option<Self> {
        // A host that is not ready may have been replaced.
        if !has_passed(config, HostCondition::Ready) {
            return None;
        }
        let status = config.status.as_ref()?;
        let is_current = status.conditions.iter().all(|it| it.observed_generation == config.metadata.generation);
        let isolated = if has_passed(config, HostCondition::NetworkIsolated) { "ingress\negress\n" } else { "" };
        let mut report = format!("open\nplatform\n{isolated}");
        report.extend(status.nameservers.iter().map(|address| format!("nameserver {address}\n")));
        let platform = status.platform_address.as_ref()?.parse().ok()?;
        is_current.then(|| Verdict::new(config, identity, platform, &report))
    }
}
