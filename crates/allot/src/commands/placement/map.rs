//! `allot placement map`: shows which projects can reach which Seeds.

use allotment_api::reasons::PlacementReason;
use allotment_core::placement::Policy;
use allotment_core::placement::views::{Diagram, PlacementMap, Reach, SeedSummary};

use super::state::{Report, Scope, VisibleState};
use super::{bindings, names};
use crate::cli::{self, MapFormat, Target};
use crate::client::Platform;
use crate::commands::listing::ListError;
use crate::commands::reader::Reader;
use crate::exit::Outcome;
use crate::output;

/// The placement map and the policy behind it.
pub(crate) struct MapReport {
    pub(crate) report: Report<PlacementMap>,
    pub(crate) policy: Policy,
    /// Whether the policy has all projects, groups and bindings.
    pub(crate) is_complete: bool,
}

impl MapReport {
    /// Maps all projects that the user can see, or those of the project or group that owns `namespace`.
    pub(crate) async fn load(reader: &impl Reader, namespace: Option<&str>) -> Result<Self, ListError> {
        let own = namespace.unwrap_or(&reader.platform().namespace);
        let mut state = VisibleState::read(reader, Scope::of(own)).await?;
        if !state.is_complete && namespace.is_none() {
            state.unseen.push(format!("all projects, so the map is for namespace {own}; select another with -n"));
        }
        let map = PlacementMap::new(&state.snapshot, namespace);
        let (policy, is_complete) = (std::mem::take(&mut state.snapshot.policy), state.is_complete);
        Ok(MapReport { report: state.report(map), policy, is_complete })
    }
}

pub(crate) async fn run(target: &Target, arguments: cli::PlacementMap) -> Outcome {
    let platform = Platform::connect(target).await?;
    let report = MapReport::load(&platform, arguments.namespace.as_deref()).await?.report;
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

fn tables(map: &PlacementMap, lacks_bindings: bool) -> String {
    let projects: Vec<_> = map.reach.iter().map(project_row).collect();
    let seeds: Vec<_> = map.seeds.iter().map(seed_row).collect();
    let heading = match lacks_bindings {
        true => ["PROJECTS", "VISIBLE BINDINGS", "POSSIBLE SEEDS", "NOT SELECTED", "RESERVED, OWNER UNKNOWN"],
        false => ["PROJECTS", "BINDINGS", "SEEDS", "NOT SELECTED", "RESERVED FOR OTHERS"],
    };
    let projects = output::table(&heading, &projects);
    let seeds = output::table(&["SEED", "PROVIDER", "REGION", "AVAILABLE", "SHOOTS", "RESERVED BY"], &seeds);
    format!("{projects}\n\n{seeds}")
}

fn project_row(reach: &Reach) -> Vec<String> {
    let excluded = |reason| {
        let exclusions = reach.excluded.iter().filter(|exclusion| exclusion.reason == reason);
        names(&exclusions.flat_map(|exclusion| exclusion.seeds.clone()).collect::<Vec<_>>())
    };
    vec![
        if reach.projects.is_empty() { "<outside any project>".to_owned() } else { names(&reach.projects) },
        bindings(&reach.sources),
        names(&reach.seeds),
        excluded(PlacementReason::BindingSelectsNoSeed),
        excluded(PlacementReason::SeedReserved),
    ]
}

fn seed_row(seed: &SeedSummary) -> Vec<String> {
    let available = if seed.available { "yes" } else { "no" }.to_owned();
    let holder = names(seed.reserved_by.as_slice());
    vec![seed.name.clone(), seed.provider.clone(), seed.region.clone(), available, seed.load(), holder]
}
