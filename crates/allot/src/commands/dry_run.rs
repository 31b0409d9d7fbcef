//! `allot explain cluster --dry-run`: previews the decision for a new or changed ClusterRequest.

use std::sync::Arc;

use allotment_client::calls::dry_run::{DryRun, ask_for_all_findings, collect_into};
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::hosts;
use allotment_system::exit::Outcome;
use allotment_views::host::HostDetails;

use super::{explain, request_spec};
use crate::cli::{DecisionFormat, ExplainRequest};
use crate::output;

/// Previews the request described by the flags or the file.
pub(super) async fn run(target: &Target, arguments: ExplainRequest) -> Outcome {
    let mut manifest = request_spec::manifest(arguments.file.as_deref(), arguments.read, &arguments.spec_args)?;
    if !matches!(arguments.output, DecisionFormat::Text) {
        ask_for_all_findings(&mut manifest);
    }
    let received = Arc::default();
    let platform = PlatformClient::connect_with_warnings(target, collect_into(&received)).await?;

    let metadata = |field: &str| manifest["metadata"][field].as_str().map(str::to_owned);
    let namespace = arguments.namespace.or_else(|| metadata("namespace")).unwrap_or_else(|| platform.namespace.clone());
    let name = arguments.name.or_else(|| metadata("name"));
    let spec = serde_json::from_value(manifest["spec"].clone()).unwrap_or_default();
    let mut dry_run = DryRun { platform: platform.clone(), received };
    let Some((preview, purposes)) = dry_run.preview(&namespace, name.as_deref(), manifest).await? else {
        // An identical request exists, so explain its actual state.
        return explain::explain_existing(&platform, &namespace, &name.unwrap_or_default(), arguments.output).await;
    };
    let advice = hosts::advice(&platform, &spec, preview.reason.as_deref().unwrap_or_default()).await;
    let hosts = HostDetails { advice, ..HostDetails::default() };
    match arguments.output {
        DecisionFormat::Json => {
            output::data(&output::json(&hosts.add_to_value(preview.as_value(&namespace, name, purposes)))?)
        }
        DecisionFormat::Yaml => {
            output::data(&output::yaml(&hosts.add_to_value(preview.as_value(&namespace, name, purposes)))?)
        }
        DecisionFormat::Text | DecisionFormat::Wide => {
            let wide = arguments.output == DecisionFormat::Wide;
            output::data(&hosts.add_to_text(preview.as_text(
                &namespace,
                name.as_deref(),
                &purposes,
                &hosts.advice,
                wide,
            )))
        }
    }
}
