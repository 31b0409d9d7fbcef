//! `allot top`: an overview of Clusters, Purposes, pending requests and providers.
//!
//! Each kind is listed once with pagination, and only the displayed fields are kept in memory.

mod rows;
mod snapshot;
mod watch;

use anyhow::anyhow;
use k8s_openapi::jiff::Timestamp;

use crate::cli::{Target, Top, TopFormat};
use crate::client::Platform;
use crate::exit::Outcome;
use crate::output;
use crate::platform::system_env;
use snapshot::Snapshot;

/// Prints the overview once, or repeatedly with `--watch`.
pub(crate) async fn run(target: &Target, arguments: Top) -> Outcome {
    let platform = Platform::connect(target).await?;
    if let Some(interval) = arguments.watch {
        return watch::run(&platform, &arguments, interval).await;
    }
    let mut snapshot = Snapshot::read(&platform, arguments.namespace.as_deref()).await?;
    if snapshot.is_all_forbidden() {
        // Print valid JSON for scripts, but still fail so that an empty result does not look healthy.
        if arguments.output == TopFormat::Json {
            output::data(&render(&snapshot, &arguments, system_env().now())?)?;
        }
        return Err(anyhow!(snapshot.omissions.swap_remove(0)).into());
    }
    snapshot.omissions.iter().for_each(|cause| output::note(&format!("not shown: {cause}")));
    output::data(&render(&snapshot, &arguments, system_env().now())?)
}

fn render(snapshot: &Snapshot, arguments: &Top, now: Timestamp) -> anyhow::Result<String> {
    let sections = rows::sections(snapshot, arguments, now);
    Ok(match (arguments.output, arguments.watch) {
        (TopFormat::Json, Some(_)) => serde_json::to_string(&rows::as_value(&sections, &snapshot.omissions))?,
        (TopFormat::Json, None) => output::json(&rows::as_value(&sections, &snapshot.omissions))?,
        (format, _) => rows::as_text(&sections, format == TopFormat::Wide),
    })
}
