//! Where a Shoot can be placed, and which projects can reach which Seeds.

use allotment_api::reasons::PlacementReason;
use allotment_core::catalog::join_truncated;
use allotment_core::placement::Policy;
use allotment_core::placement::views::{
    BindingSource, Explanation, Outcome, PlacementMap, Reach, SeedSummary, SeedVerdict,
};
use serde::Serialize;

use crate::format;

/// Maximum number of names in a table cell. JSON output is not truncated.
const MAX_NAMES: usize = 6;

pub type PlacementReport = Report<Explanation>;

impl PlacementReport {
    /// Describes the outcome.
    pub fn outcome(&self) -> String {
        let depends_on_bindings = match &self.view.outcome {
            Outcome::Schedulable { .. } | Outcome::Unschedulable(_) => true,
            Outcome::Rejected(refusal) => refusal.reason == PlacementReason::SeedReserved,
            Outcome::Bound { .. } | Outcome::Delegated { .. } => false,
        };
        if self.lacks_bindings && depends_on_bindings {
            return "unknown: cannot read the SeedBindings".to_owned();
        }
        match &self.view.outcome {
            Outcome::Bound { seed } => format!("bound to Seed {seed}"),
            Outcome::Schedulable { seed } => format!("would be bound to Seed {seed}"),
            Outcome::Unschedulable(refusal) => format!("pending: {refusal}"),
            Outcome::Rejected(refusal) => format!("would be rejected: {refusal}"),
            Outcome::Delegated { scheduler } => format!("left to the scheduler {scheduler}"),
        }
    }

    /// Returns whether a failed filter is certain. An unreadable binding may reserve the Seed for this very project.
    pub fn is_known(&self, reason: PlacementReason) -> bool {
        !self.lacks_bindings || reason != PlacementReason::SeedReserved
    }

    /// Returns the lines for the head of the text output.
    pub fn summary(&self) -> Vec<String> {
        let mut lines = vec![format!("  placement  {}", self.outcome())];
        if !self.view.sources.is_empty() {
            lines.push(format!("  bindings   {}", bindings(&self.view.sources)));
        }
        lines
    }

    /// Returns a table with a row for each feasible Seed and each failed filter, unless there are no Seeds.
    pub fn table(&self) -> Option<String> {
        let mut rows = Vec::new();
        for SeedVerdict { seed, failures } in &self.view.seeds {
            let failures: Vec<_> = failures.iter().filter(|failure| self.is_known(failure.reason)).collect();
            let row = |verdict: &str, detail| {
                vec![seed.name.clone(), seed.region.clone(), seed.load(), verdict.to_owned(), detail]
            };
            if matches!(&self.view.outcome, Outcome::Bound { seed: host } if *host == seed.name) {
                rows.push(row("bound", String::new()));
            } else if failures.is_empty() && self.lacks_bindings {
                rows.push(row("unknown", "depends on SeedBindings that you cannot read".to_owned()));
            } else if failures.is_empty() {
                rows.push(row("feasible", String::new()));
            }
            for failure in failures {
                rows.push(row(failure.reason.as_str(), format!("{}; {}", failure.cause, failure.remedy)));
            }
        }
        (!rows.is_empty()).then(|| format::table(&["SEED", "REGION", "SHOOTS", "VERDICT", "DETAIL"], &rows))
    }
}

/// A view and the inputs that it lacks.
#[derive(Serialize)]
pub struct Report<T> {
    #[serde(flatten)]
    pub view: T,
    pub unseen: Vec<String>,
    /// Whether SeedBindings are among them. If so, a Seed may be in reach or out of reach despite the view.
    #[serde(rename = "lacksBindings", skip_serializing_if = "std::ops::Not::not")]
    pub lacks_bindings: bool,
}

pub fn names(names: &[String]) -> String {
    if names.is_empty() { "<none>".to_owned() } else { join_truncated(names, MAX_NAMES) }
}

fn bindings(sources: &[BindingSource]) -> String {
    let texts = sources.iter().map(ToString::to_string);
    texts.reduce(|group, project| format!("{group} and {project}")).unwrap_or_else(|| "<none>".to_owned())
}

/// The placement map and the policy behind it.
pub struct MapReport {
    pub report: Report<PlacementMap>,
    pub policy: Policy,
    /// Whether the policy has all projects, groups and bindings.
    pub is_complete: bool,
}

pub fn tables(map: &PlacementMap, lacks_bindings: bool) -> String {
    let projects: Vec<_> = map.reach.iter().map(project_row).collect();
    let seeds: Vec<_> = map.seeds.iter().map(seed_row).collect();
    let heading = match lacks_bindings {
        true => ["PROJECTS", "VISIBLE BINDINGS", "POSSIBLE SEEDS", "NOT SELECTED", "RESERVED, OWNER UNKNOWN"],
        false => ["PROJECTS", "BINDINGS", "SEEDS", "NOT SELECTED", "RESERVED FOR OTHERS"],
    };
    let projects = format::table(&heading, &projects);
    let seeds = format::table(&["SEED", "PROVIDER", "REGION", "AVAILABLE", "SHOOTS", "RESERVED BY"], &seeds);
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
