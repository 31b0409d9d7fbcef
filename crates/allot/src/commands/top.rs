//! `allot top`: an overview of Clusters, Purposes, pending requests, providers and storage.
//!
//! Each kind is listed once with pagination, and only the displayed fields are kept in memory.

mod hosts;
mod rows;
mod shares;
mod storage;
mod table;

use allotment_client::connection::{PlatformClient, Target};
use allotment_client::overview;
use allotment_client::watch::{self, Output};
use allotment_server::env::system_env;
use allotment_system::exit::Outcome;
use allotment_views::overview::Overview;
use anyhow::anyhow;
use futures::FutureExt as _;
use k8s_openapi::jiff::Timestamp;

use crate::cli::{Section, Top, TopFormat};
use crate::output;

/// Prints the overview once, or repeatedly with `--watch`.
pub(crate) async fn run(target: &Target, arguments: Top) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    if let Some(interval) = arguments.watch {
        let kind = if arguments.output == TopFormat::Json { Output::Data } else { Output::Report };
        return watch::run(interval, kind, &|| refresh(&platform, &arguments).boxed_local()).await;
    }
    let mut snapshot = overview::read_overview(&platform, arguments.namespace.as_deref()).await?;
    let is_readable = match arguments.section {
        Some(Section::Storage | Section::Shares) if snapshot.storage.is_some() => {
            // These tables need no permission to list objects.
            snapshot.omissions.clear();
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
    let snapshot = overview::read_overview(platform, arguments.namespace.as_deref()).await?;
    output::data(&render(&snapshot, arguments, system_env().now())?)?;
    let mut omissions = snapshot.omissions.iter().filter(|_| arguments.output != TopFormat::Json);
    omissions.try_for_each(|cause| output::data(&format!("not shown: {cause}")))
}

fn render(snapshot: &Overview, arguments: &Top, now: Timestamp) -> anyhow::Result<String> {
    let mut sections = rows::sections(snapshot, arguments, now);
    Ok(match (arguments.output, arguments.watch) {
        (TopFormat::Json, Some(_)) => serde_json::to_string(&table::as_value(&sections, &snapshot.omissions))?,
        (TopFormat::Json, None) => output::json(&table::as_value(&sections, &snapshot.omissions))?,
        (format, _) => {
            let is_wide = format == TopFormat::Wide;
            let width = terminal_width().filter(|_| !is_wide);
            if let Some(width) = width {
                sections.iter_mut().for_each(|section| section.fit(width));
            }
            let text = table::as_text(&sections, is_wide);
            match snapshot.storage.as_ref().and_then(|report| report.store_problem.as_ref()) {
                Some(problem) => {
                    let warning = format!("WARNING: {}", output::sanitize(problem));
                    format!("{}\n\n{text}", table::wrap(&warning, width.unwrap_or(usize::MAX)))
                }
                None => text,
            }
        }
    })
}

/// Returns the number of columns if stdout is a terminal that reports its size.
fn terminal_width() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    Some(usize::from(size.ws_col)).filter(|width| *width > 0)
}
