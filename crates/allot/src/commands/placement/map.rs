//! `allot placement map`: shows which projects can reach which Seeds.

use allotment_api::reasons::PlacementReason;
use allotment_core::placement::views::{Diagram, PlacementMap, Reach, SeedSummary};

use super::state::{Scope, VisibleState};
use super::{bindings, names};
use crate::cli::{self, MapFormat, Target};
use crate::client::Platform;
use crate::exit::Outcome;
use crate::output;

pub(crate) async fn run(target: &Target, arguments: cli::PlacementMap) -> Outcome {
    let platform = Platform::connect(target).await?;
    let namespace = arguments.namespace.as_deref().unwrap_or(&platform.namespace);
    let mut state = VisibleState::read(&platform, Scope::of(namespace)).await?;
    if !state.is_complete && arguments.namespace.is_none() {
        state.unseen.push(format!("all projects, so the map is for namespace {namespace}; select another with -n"));
    }
    let map = PlacementMap::new(&state.snapshot, arguments.namespace.as_deref());
    let report = state.report(map);
    output::data(&match arguments.output {
        MapFormat::Table => tables(&report.view),
        MapFormat::Json => output::json(&report)?,
        MapFormat::Yaml => output::yaml(&report)?,
        MapFormat::Dot => Diagram::new(&report.view).to_dot(),
        MapFormat::Svg => Diagram::new(&report.view).to_svg(),
    })
}

fn tables(map: &PlacementMap) -> String {
    let projects: Vec<_> = map.reach.iter().map(project_row).collect();
    let seeds: Vec<_> = map.seeds.iter().map(seed_row).collect();
    let projects = output::table(&["PROJECTS", "BINDINGS", "SEEDS", "NOT SELECTED", "RESERVED FOR OTHERS"], &projects);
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
