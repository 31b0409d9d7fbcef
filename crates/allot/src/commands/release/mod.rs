//! The `allot release` commands and `allot create manifests`.

mod apply;
mod content;
mod diff;
mod dry_run;
mod fleet;
mod inspect;
mod lint;
mod metrics;
mod render;
mod selection;
mod status;
mod updater;

use allotment_client::connection::Target;
use allotment_system::exit::Outcome;

use crate::cli::Release;

pub(crate) use apply::Installation;
pub(crate) use render::create_manifests;
pub(crate) use selection::load;

/// Runs the selected subcommand.
pub(crate) async fn run(target: &Target, command: Release) -> Outcome {
    match command {
        Release::Lint(arguments) => lint::run(&arguments).await,
        Release::Explain(arguments) => inspect::explain(&arguments).await,
        Release::List(arguments) => inspect::list(&arguments).await,
        Release::Diff(arguments) => diff::run(&arguments).await,
        Release::Render(arguments) => render::run(&arguments).await,
        Release::Apply(arguments) => apply::run(target, &arguments).await,
        Release::Status(arguments) if arguments.all => {
            fleet::run(target, arguments.namespace.as_deref(), arguments.output).await
        }
        Release::Status(arguments) => status::run(target, &arguments).await,
        Release::Run(arguments) => updater::run(target, &arguments).await,
    }
}
