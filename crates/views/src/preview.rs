//! The decision that a dry run of a ClusterRequest predicts.

use allotment_api::reasons::Verdict;
use allotment_api::requests::{ClusterRequestStatus, Finding};
use serde_json::{Value, json};

use crate::denial::Denial;
use crate::rejection::Rejections;

/// Describes the request for messages.
pub fn describe(namespace: &str, name: Option<&str>) -> String {
    match name {
        Some(name) => format!("ClusterRequest {namespace}/{name}"),
        None => format!("a ClusterRequest in namespace {namespace}"),
    }
}

/// The decision that the platform predicts.
#[derive(Debug, Default, PartialEq)]
pub struct Preview {
    /// The one-line summary, which starts with "would".
    pub summary: String,
    pub verdict: Option<Verdict>,
    pub reason: Option<String>,
    cluster: Option<String>,
    /// The `PROVIDER/PROFILE` of the Cluster that would be created.
    profile: Option<String>,
    pub message: Option<String>,
    pub prefix: Option<String>,
    findings: Vec<Finding>,
    omitted: usize,
    /// Warnings that are not part of the prediction.
    pub warnings: Vec<String>,
}

/// One warning of a forecast. Each line starts with a label.
enum Line<'a> {
    Summary,
    Why(&'a str),
    /// The reason code for a prefix that the request would not get.
    PrefixNotHonored(&'a str),
    /// The number of findings, including those that no warning lists.
    TotalFindings(usize),
    Finding(Finding),
}

impl<'a> Line<'a> {
    fn parse(warning: &'a str) -> Option<Self> {
        if warning.starts_with("would ") {
            return Some(Line::Summary);
        }
        if let Some(reason) = warning.strip_prefix("spec.prefix: would not be honored: ") {
            return Some(Line::PrefixNotHonored(reason));
        }
        let (label, text) = warning.split_once(": ")?;
        match label {
            "why" => Some(Line::Why(text)),
            "findings" => {
                let (_listed, total) = text.split_once(" of ")?;
                Some(Line::TotalFindings(total.parse().unwrap_or(0)))
            }
            "finding" => finding(text).map(Line::Finding),
            _ => None,
        }
    }
}

/// Returns whether a warning about a change of an AccessRequest has the released form `would be denied: REASON: message`.
pub fn forecasts_denial(warning: &str) -> bool {
    warning.starts_with("would be denied: ")
}

impl Preview {
    /// Parses the prediction from API warnings. Returns `None` if they contain none.
    pub fn parse(warnings: Vec<String>) -> Option<Self> {
        let mut preview = Preview::default();
        let mut total = 0_usize;
        for warning in warnings {
            // The forecast starts with its summary. Earlier warnings belong to other checks.
            let has_started = !preview.summary.is_empty();
            match Line::parse(&warning) {
                Some(Line::Summary) if !has_started => preview.set_summary(&warning),
                Some(Line::Why(message)) if has_started => preview.message = Some(message.to_owned()),
                Some(Line::PrefixNotHonored(reason)) if has_started => preview.prefix = Some(reason.to_owned()),
                Some(Line::TotalFindings(count)) if has_started => total = count,
                Some(Line::Finding(finding)) if has_started => preview.findings.push(finding),
                _ => preview.warnings.push(warning),
            }
        }
        preview.omitted = total.saturating_sub(preview.findings.len());
        (!preview.summary.is_empty()).then_some(preview)
    }

    pub fn rejections(&self) -> Rejections {
        Rejections::new(self.verdict, self.reason.as_deref().unwrap_or_default(), &self.findings, self.omitted)
    }

    /// Returns the short answer, unless the request would be granted.
    pub fn denial(&self) -> Option<Denial> {
        Denial::new(self.verdict, self.reason.as_deref()?, self.message.as_deref()?, &self.rejections())
    }

    /// Replaces the findings of a stored status with those of this preview, if both have the same reason.
    pub fn complete(self, status: &mut ClusterRequestStatus) {
        if self.reason.as_ref() == Some(&status.reason) {
            status.findings_omitted = i64::try_from(self.omitted).ok();
            status.findings = self.findings;
        }
    }

    fn set_summary(&mut self, summary: &str) {
        summary.clone_into(&mut self.summary);
        let granted = ["would be Granted on Cluster ", "would stay Granted on Cluster "];
        if let Some(cluster) = granted.iter().find_map(|start| summary.strip_prefix(start)) {
            self.verdict = Some(Verdict::Granted);
            self.cluster = Some(cluster.trim_end_matches(", which is gone").to_owned());
        } else if let Some(profile) = summary.strip_prefix("would create a Cluster from ") {
            self.verdict = Some(Verdict::Granted);
            self.profile = Some(profile.to_owned());
        } else if let Some((verdict, reason)) = summary.strip_prefix("would be ").and_then(|rest| rest.split_once(": "))
        {
            self.verdict = Verdict::from_text(verdict);
            self.reason = Some(reason.to_owned());
        }
    }

    pub fn as_value(&self, namespace: &str, name: Option<String>, purposes: Value) -> Value {
        json!({
            "namespace": namespace, "name": name, "purposes": purposes, "dryRun": true, "answer": self.summary,
            "status": self.verdict, "reason": self.reason, "message": self.message, "cluster": self.cluster,
            "profile": self.profile, "prefixNotHonored": self.prefix, "findings": self.findings,
            "findingsOmitted": self.omitted, "warnings": self.warnings,
        })
    }

    pub fn as_text(
        &self,
        namespace: &str,
        name: Option<&str>,
        purposes: &Value,
        advice: &[String],
        wide: bool,
    ) -> String {
        let purposes: Vec<&str> = purposes.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let mut lines = vec![format!("{} (dry run)", describe(namespace, name))];
        lines.push(format!("  purposes   {}", purposes.join(", ")));
        lines.push(format!("  answer     {}", self.summary));
        match self.denial() {
            Some(denial) => lines.extend(denial.with_advice(advice).as_lines()),
            None => lines.extend(self.message.iter().map(|message| format!("  why        {message}"))),
        }
        lines.extend(
            self.prefix.iter().map(|it| format!("  prefix     the requested prefix would not be honored: {it}")),
        );
        lines.extend(self.warnings.iter().map(|warning| format!("  warning    {warning}")));
        lines.extend(self.rejections().as_lines(wide));
        lines.join("\n")
    }
}

/// Parses `[PROVIDER/PROFILE [NAMESPACE/CLUSTER]] REASON[: DETAIL]`.
fn finding(text: &str) -> Option<Finding> {
    let (head, detail) = text.split_once(": ").map_or((text, ""), |(head, detail)| (head, detail));
    let mut words: Vec<&str> = head.split(' ').collect();
    let reason = words.pop()?.to_owned();
    let (provider, profile) = words.first().and_then(|word| word.split_once('/')).unwrap_or_default();
    let cluster = words.get(1).copied().unwrap_or_default();
    let owned = str::to_owned;
    Some(Finding {
        provider: owned(provider),
        profile: owned(profile),
        cluster: owned(cluster),
        reason,
        detail: owned(detail),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(warnings: &[&str]) -> Option<Preview> {
        Preview::parse(warnings.iter().map(|text| (*text).to_owned()).collect())
    }

    #[test]
    fn recognizes_the_denial_of_a_change_of_access() {
        assert!(forecasts_denial("would be denied: ExceedsCeiling: the Purpose does not allow it"));
        assert!(!forecasts_denial("spec.ttl: would be denied: never"));
    }

    #[test]
    fn parses_decision_and_findings() {
        let preview = parse(&[
            "spec.traits[0].trait: UnknownTrait: no profile publishes \"x/y\"",
            "would be Denied: NoProfileWithTrait",
            "why: no ready provider offers trait \"x/y\"",
            "findings: 3 of 40",
            "finding: p/q NoProfileWithTrait: not or(x/y, z)",
            "finding: p/q n/c Dedicated",
            "finding: UnknownPurpose: nope",
            "something else",
        ])
        .expect("a preview");
        assert_eq!((preview.verdict, preview.reason.as_deref()), (Some(Verdict::Denied), Some("NoProfileWithTrait")));
        assert_eq!(preview.message.as_deref(), Some("no ready provider offers trait \"x/y\""));
        assert_eq!((preview.findings.len(), preview.omitted, preview.warnings.len()), (3, 37, 2));
        let first = &preview.findings[0];
        assert_eq!((first.provider.as_str(), first.profile.as_str(), first.cluster.as_str()), ("p", "q", ""));
        assert_eq!(first.detail, "not or(x/y, z)");
        assert_eq!((preview.findings[1].cluster.as_str(), preview.findings[1].reason.as_str()), ("n/c", "Dedicated"));
        assert_eq!((preview.findings[2].provider.as_str(), preview.findings[2].detail.as_str()), ("", "nope"));
    }

    #[test]
    fn parses_cluster_or_profile_of_granted_request() {
        let check = |text: &str, cluster: Option<&str>, profile: Option<&str>| {
            let preview = parse(&[text, "spec.prefix: would not be honored: Taken"]).expect("a preview");
            assert_eq!((preview.cluster.as_deref(), preview.profile.as_deref()), (cluster, profile), "{text}");
            assert_eq!((preview.verdict, preview.prefix.as_deref()), (Some(Verdict::Granted), Some("Taken")), "{text}");
        };
        check("would be Granted on Cluster n/c", Some("n/c"), None);
        check("would stay Granted on Cluster n/c", Some("n/c"), None);
        check("would stay Granted on Cluster n/c, which is gone", Some("n/c"), None);
        check("would create a Cluster from p/q", None, Some("p/q"));
        assert_eq!(parse(&["unknown field \"a\""]), None);
        assert_eq!(parse(&[]), None);
    }
}
