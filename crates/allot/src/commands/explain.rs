//! `allot explain cluster`: shows a ClusterRequest's status and why candidates were rejected.
//!
//! `dry_run` handles `--dry-run`. The submodules explain control planes, Shoots and profiles.

pub(super) mod control_plane;
pub(crate) mod profile;
pub(crate) mod shoot;

use allotment_api::requests::{AccessRequest, ClusterRequest, ClusterRequestGrant};
use allotment_client::access::credentials;
use allotment_client::calls::dry_run::complete_findings;
use allotment_client::calls::scope::Scope;
use allotment_client::calls::wait::STARTUP_TIMEOUT;
use allotment_client::calls::{errors, listing};
use allotment_client::clusters::summaries::list_sleep_defaults;
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::hosts;
use allotment_core::instance::ACCESS_SUSPENDED;
use allotment_system::exit::Outcome;
use allotment_views::request::{GrantLookup, as_text, as_value};
use anyhow::anyhow;
use jiff::Timestamp;
use kube::Api;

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
    let requests = Api::<ClusterRequest>::namespaced(platform.client.clone(), namespace);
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
        .map_err(|error| anyhow!("{}{hint}", errors::about(&format!("ClusterRequest {namespace}/{name}"), &error)))?;
    // The request's status is useful even if the user cannot read the Grant.
    let grant = match grant {
        Err(kube::Error::Api(status)) if status.code == 403 => {
            let cause = format!("ClusterRequestGrant {namespace}/{name}: {}", status.message);
            output::note(&format!("not shown: {cause}; showing only the request's status"));
            GrantLookup::Forbidden
        }
        Ok(grant) => grant.map_or(GrantLookup::NotFound, |grant| GrantLookup::Found(Box::new(grant))),
        Err(error) => {
            return Err(errors::about(&format!("ClusterRequestGrant {namespace}/{name}"), &error).into());
        }
    };
    if format != DecisionFormat::Text {
        complete_findings(platform, &mut request).await;
    }
    let hosts = hosts::explain(platform, &request).await;
    let purposes = list_sleep_defaults(platform, std::slice::from_ref(&request)).await?;
    let is_suspended = has_suspended_access(platform, namespace, name).await;

    let value = || {
        let mut value = hosts.add_to_value(as_value(&request, &grant, &purposes));
        if is_suspended {
            value["accessSuspended"] = true.into();
        }
        value
    };
    match format {
        DecisionFormat::Json => output::data(&output::json(&value())?),
        DecisionFormat::Yaml => output::data(&output::yaml(&value())?),
        DecisionFormat::Text | DecisionFormat::Wide => {
            let is_wide = format == DecisionFormat::Wide;
            let mut text = as_text(&request, &grant, &purposes, &hosts.advice, is_wide, Timestamp::now());
            if is_suspended {
                text += &format!("\n  access     {ACCESS_SUSPENDED}");
            }
            output::data(&hosts.add_to_text(text))
        }
    }
}

/// Returns whether a restore has suspended an AccessRequest for the cluster, as far as the user can see them.
async fn has_suspended_access(platform: &PlatformClient, namespace: &str, cluster: &str) -> bool {
    let requests = listing::all::<AccessRequest>(platform, Some(namespace)).await.unwrap_or_default();
    let suspended = requests.iter().filter(|access| credentials::is_suspended(access));
    let mut targets = suspended.filter_map(|access| access.spec.request_ref.as_ref());
    targets.any(|target| target.name == cluster && target.namespace.as_deref().unwrap_or(namespace) == namespace)
}
