//! `allot explain request --dry-run`: previews the decision for a new or changed ClusterRequest.
//!
//! The command sends a server-side dry run. Admission returns the predicted decision in warnings.

use std::sync::{Arc, Mutex, PoisonError};

use allotment_api::names;
use allotment_api::reasons::Verdict;
use allotment_api::requests::{ClusterRequest, Finding};
use anyhow::anyhow;
use kube::{Api, Resource};
use serde_json::{Value, json};

use super::explain;
use super::rejection::Rejections;
use super::request_spec;
use crate::cli::{ExplainFormat, ExplainRequest, Target};
use crate::client::{self, Platform};
use crate::exit::Outcome;
use crate::output;

/// The `generateName` prefix for requests without a name.
const GENERATE_NAME: &str = "dry-run-";

/// Previews the request described by the flags or the file.
pub(super) async fn run(target: &Target, arguments: ExplainRequest) -> Outcome {
    let manifest = request_spec::manifest(arguments.file.as_deref(), &arguments.spec_args)?;
    let received = Arc::default();
    let platform = Platform::connect_with_warnings(target, collect_into(&received)).await?;

    let metadata = |field: &str| manifest["metadata"][field].as_str().map(str::to_owned);
    let namespace = arguments.namespace.or_else(|| metadata("namespace")).unwrap_or_else(|| platform.namespace.clone());
    let name = arguments.name.or_else(|| metadata("name"));
    let mut dry_run = DryRun { platform: platform.clone(), received };
    let Some((preview, purposes)) = dry_run.preview(&namespace, name.as_deref(), manifest).await? else {
        // An identical request exists, so explain its actual state.
        return explain::explain_existing(&platform, &namespace, &name.unwrap_or_default(), arguments.output).await;
    };
    match arguments.output {
        ExplainFormat::Json => output::data(&output::json(&preview.as_value(&namespace, name, purposes))?),
        ExplainFormat::Yaml => output::data(&output::yaml(&preview.as_value(&namespace, name, purposes))?),
        ExplainFormat::Text => output::data(&preview.as_text(&namespace, name.as_deref(), &purposes)),
    }
}

/// A connection that collects the warnings of one dry run at a time.
pub(crate) struct DryRun {
    platform: Platform,
    received: Arc<Mutex<Vec<String>>>,
}

impl DryRun {
    pub(crate) fn new(platform: &Platform) -> anyhow::Result<Self> {
        let received = Arc::default();
        Ok(DryRun { platform: platform.with_warnings(collect_into(&received))?, received })
    }

    /// Returns the predicted decision and the request's Purposes, or `None` if an identical request exists.
    pub(crate) async fn preview(
        &mut self,
        namespace: &str,
        name: Option<&str>,
        mut manifest: Value,
    ) -> anyhow::Result<Option<(Preview, Value)>> {
        manifest["metadata"]["namespace"] = json!(namespace);
        match name {
            Some(name) => manifest["metadata"]["name"] = json!(name),
            None => manifest["metadata"]["generateName"] = json!(GENERATE_NAME),
        }
        let submitted = submit(&self.platform, &self.received, namespace, name, &manifest).await;
        let warnings = std::mem::take(&mut *self.received.lock().unwrap_or_else(PoisonError::into_inner));
        let Some(stored) = submitted? else { return Ok(None) };
        let preview = Preview::parse(warnings).ok_or_else(|| {
            anyhow!(
                "the server returned no scheduling preview: admission is not configured, or its cache has not \
                 synced; check that the controllers are running, then retry"
            )
        })?;
        Ok(Some((preview, stored["spec"]["purposes"].clone())))
    }
}

fn collect_into(received: &Arc<Mutex<Vec<String>>>) -> impl Fn(&str) + Clone + Send + Sync + use<> {
    let sink = received.clone();
    move |text: &str| sink.lock().unwrap_or_else(PoisonError::into_inner).push(text.to_owned())
}

/// Dry-runs a create, or an update if the request exists. Returns the object that would be stored, or `None` if the
/// existing request has the same spec.
async fn submit(
    platform: &Platform,
    received: &Mutex<Vec<String>>,
    namespace: &str,
    name: Option<&str>,
    manifest: &Value,
) -> anyhow::Result<Option<Value>> {
    let api_error = |error: &kube::Error| anyhow!("{}: {}", describe(namespace, name), client::explain(error));
    let created = send(platform, "POST", namespace, None, manifest).await;
    let Some(name) = name.filter(|_| matches!(&created, Err(kube::Error::Api(status)) if status.code == 409)) else {
        return created.map(Some).map_err(|error| api_error(&error));
    };
    let requests = Api::<ClusterRequest>::namespaced(platform.client.clone(), namespace);
    let existing = requests.get(name).await.map_err(|error| api_error(&error))?;
    let mut changed = serde_json::to_value(&existing)?;
    changed["spec"] = manifest["spec"].clone();
    let same =
        serde_json::from_value::<ClusterRequest>(changed.clone()).is_ok_and(|changed| changed.spec == existing.spec);
    if same {
        return Ok(None);
    }
    // Discard the warnings from the failed create.
    received.lock().unwrap_or_else(PoisonError::into_inner).clear();
    send(platform, "PUT", namespace, Some(name), &changed).await.map(Some).map_err(|error| api_error(&error))
}

/// Describes the request for messages.
fn describe(namespace: &str, name: Option<&str>) -> String {
    match name {
        Some(name) => format!("ClusterRequest {namespace}/{name}"),
        None => format!("a ClusterRequest in namespace {namespace}"),
    }
}

/// Sends a dry run with strict field validation, so that a misspelled field cannot silently change the result.
async fn send(
    platform: &Platform,
    method: &str,
    namespace: &str,
    name: Option<&str>,
    object: &Value,
) -> kube::Result<Value> {
    let mut url = format!("/apis/{}/namespaces/{namespace}/{}", names::API_VERSION, ClusterRequest::plural(&()));
    if let Some(name) = name {
        url = format!("{url}/{name}");
    }
    let url = format!("{url}?dryRun=All&fieldManager=allot&fieldValidation=Strict");
    let body = serde_json::to_vec(object).map_err(kube::Error::SerdeError)?;
    let request =
        http::Request::builder().method(method).uri(url).header("content-type", "application/json").body(body);
    platform.client.request(request.map_err(kube::Error::HttpError)?).await
}

/// The decision that the platform predicts.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Preview {
    /// The one-line summary, which starts with "would".
    pub(crate) summary: String,
    pub(crate) verdict: Option<Verdict>,
    reason: Option<String>,
    cluster: Option<String>,
    /// The `PROVIDER/PROFILE` of the Cluster that would be created.
    profile: Option<String>,
    pub(crate) message: Option<String>,
    pub(crate) prefix: Option<String>,
    findings: Vec<Finding>,
    omitted: usize,
    /// Warnings that are not part of the prediction.
    pub(crate) warnings: Vec<String>,
}

impl Preview {
    /// Parses the prediction from API warnings. Returns `None` if they contain none.
    fn parse(warnings: Vec<String>) -> Option<Self> {
        let mut preview = Preview::default();
        let mut total = 0_usize;
        for warning in warnings {
            let rest = |start: &str| warning.strip_prefix(start);
            if rest("would ").is_some() && preview.summary.is_empty() {
                preview.set_summary(&warning);
            } else if preview.summary.is_empty() {
                preview.warnings.push(warning);
            } else if let Some(message) = rest("why: ") {
                preview.message = Some(message.to_owned());
            } else if let Some(reason) = rest("spec.prefix: would not be honored: ") {
                preview.prefix = Some(reason.to_owned());
            } else if let Some(count) = rest("findings: ").and_then(|text| text.split(" of ").nth(1)) {
                total = count.parse().unwrap_or(0);
            } else if let Some(finding) = rest("finding: ").and_then(finding) {
                preview.findings.push(finding);
            } else {
                preview.warnings.push(warning);
            }
        }
        preview.omitted = total.saturating_sub(preview.findings.len());
        (!preview.summary.is_empty()).then_some(preview)
    }

    pub(crate) fn rejections(&self) -> Rejections {
        Rejections::new(self.verdict, self.reason.as_deref().unwrap_or_default(), &self.findings, self.omitted)
    }

    fn set_summary(&mut self, summary: &str) {
        summary.clone_into(&mut self.summary);
        let granted = ["would be Granted on Cluster ", "would stay Granted on Cluster "];
        if let Some(cluster) = granted.iter().find_map(|start| summary.strip_prefix(start)) {
            self.verdict = Some(Verdict::Granted);
            self.cluster = Some(cluster.to_owned());
        } else if let Some(profile) = summary.strip_prefix("would create a Cluster from ") {
            self.verdict = Some(Verdict::Granted);
            self.profile = Some(profile.to_owned());
        } else if let Some((verdict, reason)) = summary.strip_prefix("would be ").and_then(|rest| rest.split_once(": "))
        {
            self.verdict = Verdict::from_text(verdict);
            self.reason = Some(reason.to_owned());
        }
    }

    fn as_value(&self, namespace: &str, name: Option<String>, purposes: Value) -> Value {
        json!({
            "namespace": namespace, "name": name, "purposes": purposes, "dryRun": true, "answer": self.summary,
            "status": self.verdict, "reason": self.reason, "message": self.message, "cluster": self.cluster,
            "profile": self.profile, "prefixNotHonored": self.prefix, "findings": self.findings,
            "findingsOmitted": self.omitted, "warnings": self.warnings,
        })
    }

    fn as_text(&self, namespace: &str, name: Option<&str>, purposes: &Value) -> String {
        let purposes: Vec<&str> = purposes.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let mut lines = vec![format!("{} (dry run)", describe(namespace, name))];
        lines.push(format!("  purposes   {}", purposes.join(", ")));
        lines.push(format!("  answer     {}", self.summary));
        let details = [("why", &self.message), ("prefix", &self.prefix)];
        for (label, text) in details.into_iter().filter_map(|(label, text)| text.as_ref().map(|text| (label, text))) {
            let text = if label == "prefix" {
                format!("the requested prefix would not be honored: {text}")
            } else {
                text.clone()
            };
            lines.push(format!("  {label:<8}   {text}"));
        }
        lines.extend(self.warnings.iter().map(|warning| format!("  warning    {warning}")));
        lines.extend(self.rejections().as_lines());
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
        check("would create a Cluster from p/q", None, Some("p/q"));
        assert_eq!(parse(&["unknown field \"a\""]), None);
        assert_eq!(parse(&[]), None);
    }
}
