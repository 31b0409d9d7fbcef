//! `allot top`: an overview of Clusters, Purposes, pending requests, providers and storage.
//!
//! Each kind is listed once with pagination, and only the displayed fields are kept in memory.

use allotment_client::calls::watch::{self, Output};
use allotment_client::connection::{PlatformClient, Target};
use allotment_client::overview;
use allotment_server::env::system_env;
use allotment_system::exit::Outcome;
use allotment_views::overview::Overview;
use allotment_views::top::{self, Section};
use anyhow::anyhow;
use futures::FutureExt as _;
use k8s_openapi::jiff::Timestamp;

use crate::cli::{Top, TopFormat};
use crate::output;

/// Prints the overview once, or repeatedly with `--watch`.
pub(crate) async fn run(target: &Target, arguments: Top) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    if let Some(interval) = arguments.watch {
        let kind = if arguments.output == TopFormat::Json { Output::Data } else { Output::Report };
        return watch::run(interval, kind, &|| refresh(&platform, &arguments).boxed_local()).await;
    }
    if arguments.section == Some(Section::Teams) {
        return super::quotas::top_teams(&platform, &arguments).await;
    }
    let mut snapshot = overview::read_overview(&platform, arguments.namespace.as_deref()).await?;
    let is_readable = match arguments.section {
        Some(Section::Storage | Section::Shares) if snapshot.storage.is_some() => {
            // These tables need no permission to list objects.
            snapshot.omissions.clear();
            true
        }
        Some(Section::Pods) if snapshot.clusters.is_some() => {
            // This table needs only the Clusters, and a team's members can list no others.
            let is_limited = snapshot.partial && arguments.namespace.is_none();
            let limit = format!("the clusters outside namespace {}; select another with -n", platform.namespace);
            snapshot.omissions = Vec::from_iter(is_limited.then_some(limit));
            true
        }
        Some(Section::Purposes) if snapshot.purposes.is_some() => true,
        _ => !snapshot.is_all_forbidden(),
    };
    if !is_readable {
        // Print valid JSON for scripts, but still fail so that an empty result does not look healthy.
        if arguments.output == TopFormat::Json {
            output::data(&render(&snapshot, &arguments, system_env().now())?)?;
        }
        return Err(anyhow!(snapshot.omissions.swap_remove(0)).into());
    }
    snapshot.omissions.iter().for_each(|cause| output::note(&format!("not shown: {cause}")));
    output::data(&render(&snapshot, &arguments, system_env().now())?)
}

/// Prints one frame of `--watch`, which continues even if the user can list nothing.
async fn refresh(platform: &PlatformClient, arguments: &Top) -> Outcome {
    if arguments.section == Some(Section::Teams) {
        return super::quotas::top_teams(platform, arguments).await;
    }
    let snapshot = overview::read_overview(platform, arguments.namespace.as_deref()).await?;
    output::data(&render(&snapshot, arguments, system_env().now())?)?;
    let mut omissions = snapshot.omissions.iter().filter(|_| arguments.output != TopFormat::Json);
    omissions.try_for_each(|cause| output::data(&format!("not shown: {cause}")))
}

fn render(snapshot: &Overview, arguments: &Top, now: Timestamp) -> anyhow::Result<String> {
    let Top { section, sort, limit, .. } = *arguments;
    let options = top::Options { section, namespace: arguments.namespace.clone(), sort, limit };
    Ok(match (arguments.output, arguments.watch) {
        (TopFormat::Json, Some(_)) => top::as_value(snapshot, &options, now).to_string(),
        (TopFormat::Json, None) => output::json(&top::as_value(snapshot, &options, now))?,
        (TopFormat::Wide, _) => top::as_text(snapshot, &options, true, None, now),
        (TopFormat::Text, _) => top::as_text(snapshot, &options, false, terminal_width(), now),
    })
}

/// Returns the number of columns if stdout is a terminal that reports its size.
fn terminal_width() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    Some(usize::from(size.ws_col)).filter(|width| *width > 0)
}
