//! `allot placement map`: shows which projects can reach which Seeds.

use allotment_client::catalog::placement;
use allotment_client::connection::{PlatformClient, Target};
use allotment_core::placement::views::Diagram;
use allotment_system::exit::Outcome;
use allotment_views::placement::tables;

use crate::cli::{self, MapFormat};
use crate::output;

pub(crate) async fn run(target: &Target, arguments: cli::PlacementMap) -> Outcome {
    let platform = PlatformClient::connect(target).await?;
    let report = placement::read_map(&platform, arguments.namespace.as_deref()).await?.report;
    if report.lacks_bindings {
        output::note("warning: the reach is uncertain; a reserved Seed may be in reach, and any other out of reach");
    }
    output::data(&match arguments.output {
        MapFormat::Table => tables(&report.view, report.lacks_bindings),
        MapFormat::Json => output::json(&report)?,
        MapFormat::Yaml => output::yaml(&report)?,
        MapFormat::Dot => Diagram::new(&report.view).to_dot(),
        MapFormat::Svg => Diagram::new(&report.view).to_svg(),
    })
}
