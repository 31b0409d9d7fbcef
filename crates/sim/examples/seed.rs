//! Runs one seed and prints its trace and invariant violations:
//! `cargo run -p allotment-sim --example seed -- SEED [BUG]`.
//!
//! Pass `catalog` or a catalog bug as `BUG` to run the catalog scenario, or `placement` or `chain` for those.
//! `virtual` or a bug of the syncer runs the scenario with virtual clusters.

use std::process::ExitCode;

use allotment_sim::{Bug, SyncerBug, simulate, simulate_catalog, simulate_chain, simulate_placement, simulate_virtual};

#[expect(clippy::print_stdout, clippy::print_stderr, reason = "this example prints its results")]
fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let Some(seed) = arguments.next().and_then(|text| text.parse().ok()) else {
        eprintln!("usage: seed SEED [BUG]; available bugs: {:?} and {:?}", Bug::ALL, SyncerBug::ALL);
        return ExitCode::from(2);
    };
    let argument = arguments.next();
    let is_catalog = argument.as_deref() == Some("catalog");
    let is_placement = argument.as_deref() == Some("placement");
    let is_chain = argument.as_deref() == Some("chain");
    let syncer_bug = SyncerBug::ALL.into_iter().find(|bug| Some(format!("{bug:?}")) == argument);
    let is_virtual = argument.as_deref() == Some("virtual") || syncer_bug.is_some();
    let bug = match argument.filter(|_| !is_catalog && !is_placement && !is_chain && !is_virtual) {
        None => None,
        Some(name) => match Bug::ALL.into_iter().find(|bug| format!("{bug:?}") == name) {
            Some(bug) => Some(bug),
            None => {
                eprintln!("unknown bug {name}; available bugs: {:?} and {:?}", Bug::ALL, SyncerBug::ALL);
                return ExitCode::from(2);
            }
        },
    };
    let is_catalog = is_catalog || bug.is_some_and(Bug::affects_catalog);
    let outcome = if is_placement {
        simulate_placement(seed, bug)
    } else if is_chain {
        simulate_chain(seed, bug)
    } else if is_virtual {
        simulate_virtual(seed, syncer_bug)
    } else if is_catalog {
        simulate_catalog(seed, bug)
    } else {
        simulate(seed, bug)
    };
    outcome.trace.lines.iter().for_each(|line| println!("{line}"));
    if outcome.violations.is_empty() {
        return ExitCode::SUCCESS;
    }
    outcome.violations.iter().for_each(|violation| eprintln!("violation: {violation}"));
    ExitCode::FAILURE
}
