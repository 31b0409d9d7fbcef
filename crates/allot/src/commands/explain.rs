//! `allot explain cluster`: shows a ClusterRequest's status and why candidates were rejected.
//!
//! `dry_run` handles `--dry-run`. The submodules explain control planes, Shoots and profiles.

pub(super) mod control_plane;
pub(crate) mod profile;
pub(crate) mod shoot;

use allotment_api::requests::{
    ClusterRequest, ClusterRequestGrant, ExtendedClusterRequest, Extensions as _, RequestStatusExtensions,
};
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::dry_run::complete_findings;
use allotment_client::scope::Scope;
use allotment_client::wait::STARTUP_TIMEOUT;
use allotment_client::{errors, hosts};
use allotment_core::lifetime::deadline;
use allotment_system::exit::Outcome;
use allotment_views::denial::Denial;
use allotment_views::lifetime::describe;
use allotment_views::offer::granted_lines;
use allotment_views::rejection::Rejections;
use anyhow::anyhow;
use jiff::Timestamp;
use kube::{Api, ResourceExt};
use serde_json::json;

use crate::cli::{DecisionFormat, ExplainRequest};
use crate::output;

/// Explains one request.
pub(crate) async fn run(target: &Target, arguments: ExplainRequest) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let namespace = arguments.namespace.clone().unwrap_or_else(|| platform.namespace.clone());
    explain_existing(&platform, &namespace, &arguments.name.unwrap_or_default(), arguments.output).await
}

/// Explains an existing request.
pub(super) async fn explain_existing(
    platform: &PlatformClient,
    namespace: &str,
    name: &str,
    format: DecisionFormat,
) -> Outcome {
    let requests = Api::<ExtendedClusterRequest>::namespaced(platform.client.clone(), namespace);
    let grants = Api::<ClusterRequestGrant>::namespaced(platform.client.clone(), namespace);
    let (request, grant) = futures::future::join(requests.get(name), grants.get_opt(name)).await;
    let mut hint = String::new();
    if matches!(&request, Err(kube::Error::Api(status)) if status.code == 404 && status.details.is_some()) {
        hint = format!(
            "\nhint: {}",
            Scope::new(platform.clone(), Some(namespace), STARTUP_TIMEOUT).describe_missing(name).await
        );
    }
    let mut request = request
        .map_err(|error| anyhow!("ClusterRequest {namespace}/{name}: {}{hint}", errors::explain(&error)))?
        .fold();
    // The request's status is useful even if the user cannot read the Grant.
    let grant = match grant {
        Err(kube::Error::Api(status)) if status.code == 403 => {
            let cause = format!("ClusterRequestGrant {namespace}/{name}: {}", status.message);
            output::note(&format!("not shown: {cause}; showing only the request's status"));
            GrantLookup::Forbidden
        }
        Ok(grant) => grant.map_or(GrantLookup::NotFound, |grant| GrantLookup::Found(Box::new(grant))),
        Err(error) => {
            return Err(anyhow!("ClusterRequestGrant {namespace}/{name}: {}", errors::explain(&error)).into());
        }
    };
    if format != DecisionFormat::Text {
        complete_findings(platform, &mut request).await;
    }
    let hosts = hosts::explain(platform, &request).await;
    match format {
        DecisionFormat::Json => output::data(&output::json(&hosts.add_to_value(as_value(&request, &grant)))?),
        DecisionFormat::Yaml => output::data(&output::yaml(&hosts.add_to_value(as_value(&request, &grant)))?),
        DecisionFormat::Text | DecisionFormat::Wide => {
            output::data(&hosts.add_to_text(as_text(&request, &grant, &hosts.advice, format == DecisionFormat::Wide)))
        }
    }
}

/// The result of fetching a request's Grant.
enum GrantLookup {
    Found(Box<ClusterRequestGrant>),
    NotFound,
    Forbidden,
}

impl GrantLookup {
    /// Returns the Cluster reference from the Grant, or from the request's status if reading the Grant is forbidden.
    fn cluster(&self, request: &ClusterRequest) -> serde_json::Value {
        let from_status = request.status.as_ref().and_then(|status| status.cluster_ref.as_ref());
        match self {
            GrantLookup::Found(grant) => json!(grant.spec.cluster_ref),
            GrantLookup::Forbidden => json!(from_status),
            GrantLookup::NotFound => serde_json::Value::Null,
        }
    }

    fn grant(&self) -> Option<&ClusterRequestGrant> {
        match self {
            GrantLookup::Found(grant) => Some(grant),
            GrantLookup::NotFound | GrantLookup::Forbidden => None,
        }
    }
}

fn as_value(request: &ClusterRequest, grant: &GrantLookup) -> serde_json::Value {
    let status = request.status.clone().unwrap_or_default();
    json!({
        "namespace": request.namespace(),
        "name": request.name_any(),
        "current": status.observed_generation == request.metadata.generation,
        "status": status.status,
        "reason": status.reason,
        "message": status.message,
        "grantSeen": !matches!(grant, GrantLookup::Forbidden),
        "cluster": grant.cluster(request),
        "prefix": grant.grant().map(|grant| &grant.spec.prefix),
        "resolved": grant.grant().map(|grant| &grant.spec.resolved),
        "granted": RequestStatusExtensions::of(request).granted,
        "expiresAt": deadline(request),
        "conditions": status.conditions,
        "findings": status.findings,
        "findingsOmitted": status.findings_omitted.unwrap_or(0),
    })
}

fn as_text(request: &ClusterRequest, grant: &GrantLookup, advice: &[String], wide: bool) -> String {
    let status = request.status.clone().unwrap_or_default();
    let mut lines = vec![format!("ClusterRequest {}/{}", request.namespace().unwrap_or_default(), request.name_any())];
    lines.push(format!("  purposes   {}", request.spec.purposes.join(", ")));
    let verdict = status.status.map_or("not decided yet", |verdict| verdict.as_str());
    match (status.reason.as_str(), Denial::of(&status)) {
        ("", _) => lines.push(format!("  status     {verdict}")),
        (reason, Some(denial)) => {
            lines.push(format!("  status     {verdict} ({reason})"));
            lines.extend(denial.with_advice(advice).as_lines());
        }
        (reason, None) => lines.push(format!("  status     {verdict} ({reason}): {}", status.message)),
    }
    if status.observed_generation != request.metadata.generation {
        lines.push("             this status is outdated; the latest spec has not been scheduled yet".to_owned());
    }
    match grant {
        GrantLookup::Found(grant) => {
            let cluster = &grant.spec.cluster_ref;
            lines.push(format!("  cluster    {}/{} ({})", cluster.namespace, cluster.name, cluster.uid));
            let dedicated = grant.spec.prefix.is_empty();
            let prefix = if dedicated { "none, the cluster is dedicated" } else { &grant.spec.prefix };
            lines.push(format!("  prefix     {prefix}"));
        }
        GrantLookup::Forbidden => {
            if let Some(cluster) = &status.cluster_ref {
                let namespace = cluster.namespace.as_deref().unwrap_or_default();
                lines.push(format!("  cluster    {namespace}/{}", cluster.name));
            }
        }
        GrantLookup::NotFound => {}
    }
    lines.extend(RequestStatusExtensions::of(request).granted.iter().flat_map(granted_lines));
    lines.extend(describe(request, Timestamp::now()).map(|deadline| format!("  expires    {deadline}")));
    for condition in &status.conditions {
        let text = format!("{}={} ({}) {}", condition.type_, condition.status, condition.reason, condition.message);
        lines.push(format!("  condition  {}", text.trim_end()));
    }
    lines.extend(Rejections::of(&status).as_lines(wide));
    lines.join("\n")
}
