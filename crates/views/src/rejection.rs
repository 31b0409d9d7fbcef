//! The candidates that the scheduler rejected for a request, and what would change the outcome.
//!
//! `allot explain request` and the console both show this model.

use allotment_api::reasons::{FindingReason, RequestReason, Verdict};
use allotment_api::requests::{ClusterRequestStatus, Finding};

use crate::format;

/// The explanation of one decision.
pub struct Rejections {
    pub candidates: Vec<Candidate>,
    /// The number of findings that the server left out.
    pub omitted: usize,
    /// The reasons with their remedies, starting with the request's own reason. A granted request has none.
    pub remedies: Vec<(String, &'static str)>,
}

/// A profile or Cluster, and one reason for its rejection.
pub struct Candidate {
    pub name: String,
    pub reason: String,
    pub detail: String,
}

impl Rejections {
    pub fn of(status: &ClusterRequestStatus) -> Self {
        let omitted = status.findings_omitted.and_then(|omitted| usize::try_from(omitted).ok()).unwrap_or(0);
        Rejections::new(status.status, &status.reason, &status.findings, omitted)
    }

    pub fn new(verdict: Option<Verdict>, reason: &str, findings: &[Finding], omitted: usize) -> Self {
        let mut remedies: Vec<(String, &'static str)> = Vec::new();
        let reasons = std::iter::once(reason).chain(findings.iter().map(|finding| finding.reason.as_str()));
        for reason in reasons.filter(|_| verdict != Some(Verdict::Granted)) {
            if !remedies.iter().any(|(known, _)| known == reason) {
                remedies.extend(remedy(reason).map(|remedy| (reason.to_owned(), remedy)));
            }
        }
        Rejections { candidates: findings.iter().map(Candidate::new).collect(), omitted, remedies }
    }

    pub fn as_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.candidates.is_empty() {
            let row = |it: &Candidate| vec![it.name.clone(), it.reason.clone(), it.detail.clone()];
            let rows: Vec<Vec<String>> = self.candidates.iter().map(row).collect();
            lines.extend([String::new(), format::table(&["CANDIDATE", "REASON", "DETAIL"], &rows)]);
        }
        if self.omitted > 0 {
            lines.push(format!("and {} more", self.omitted));
        }
        if !self.remedies.is_empty() {
            lines.extend([String::new(), "What would change the outcome:".to_owned()]);
            lines.extend(self.remedies.iter().map(|(reason, remedy)| format!("  {reason}: {remedy}")));
        }
        lines
    }
}

impl Candidate {
    fn new(finding: &Finding) -> Self {
        let name = match (finding.cluster.as_str(), finding.provider.as_str()) {
            ("", "") => "-".to_owned(),
            ("", provider) if finding.profile.is_empty() => format!("provider {provider}"),
            ("", provider) => format!("profile {provider}/{}", finding.profile),
            (cluster, _) => format!("cluster {cluster}"),
        };
        let detail = match finding.detail.as_str() {
            "" if finding.reason == FindingReason::Dedicated.as_str() => {
                "the request needs a dedicated cluster, or this cluster cannot be shared"
            }
            detail => detail,
        };
        Candidate { name, reason: finding.reason.clone(), detail: detail.to_owned() }
    }
}

/// Returns the change that removes the reason of a request or a finding, unless no user can make one.
fn remedy(reason: &str) -> Option<&'static str> {
    if matches!(
        RequestReason::from_text(reason),
        Some(RequestReason::ConflictingTraits | RequestReason::ImpossibleTraits)
    ) {
        return Some("Remove the traits that contradict each other or the traits of the Purposes.");
    }
    Some(match FindingReason::from_text(reason)? {
        FindingReason::UnknownPurpose => "Request a Purpose that exists, or ask an operator to create this one.",
        FindingReason::NamespaceNotAllowed => "Use an allowed namespace, or ask an operator to label this one.",
        FindingReason::NoReadyProvider => "Ask an operator to repair the provider; `allot top providers` shows why.",
        FindingReason::NoProfileWithTrait => {
            "Remove the unmet traits or make them optional, or ask an operator for a profile that has them."
        }
        FindingReason::VersionNotOffered => "Request one of the supported versions, or omit the version.",
        FindingReason::OnlyDeprecatedVersions => "Request another version, or give the deprecated version in full.",
        FindingReason::MaxClustersReached => {
            "Wait until a cluster is released, or ask an operator to raise maxClusters."
        }
        FindingReason::Full => "Wait until a tenant leaves, or ask an operator to raise the Purpose's maxTenants.",
        FindingReason::NotOpened => "Ask the Cluster's owner to set spec.dedicated, which opens it to requests.",
        FindingReason::Unhealthy => "Ask an operator to repair the Cluster.",
        FindingReason::Withdrawn => "Ask an operator to publish the Cluster's profile again.",
        FindingReason::PurposesNotCovered
        | FindingReason::Dedicated
        | FindingReason::Draining
        | FindingReason::Deleting => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_denial_has_a_remedy() {
        for reason in RequestReason::ALL.iter().filter(|reason| reason.verdict() == Verdict::Denied) {
            assert!(remedy(reason.as_str()).is_some(), "{reason}");
        }
    }

    #[test]
    fn lists_each_remedy_once_unless_granted() {
        let finding = |reason: &str| Finding { reason: reason.to_owned(), ..Finding::default() };
        let findings = ["Full", "Dedicated", "MaxClustersReached", "Full"].map(finding);
        let reasons = |verdict| -> Vec<String> {
            let rejections = Rejections::new(Some(verdict), "MaxClustersReached", &findings, 0);
            rejections.remedies.into_iter().map(|(reason, _)| reason).collect()
        };
        assert_eq!(reasons(Verdict::Pending), ["MaxClustersReached", "Full"]);
        assert!(reasons(Verdict::Granted).is_empty());
    }
}
