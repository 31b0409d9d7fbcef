//! Runs without injected bugs: all invariants hold, and each seed reproduces its trace.

use allotment_sim::{Outcome, simulate, simulate_catalog, simulate_chain, simulate_placement, simulate_virtual};

/// Number of seeds in a normal test run. Each takes a few seconds in a debug build.
const SEEDS: u64 = 6;
/// Seeds that once found a bug. Seed 35 found a busy loop in the API server's built-in controllers when all their
/// workers were blocked.
const REGRESSION_SEEDS: [u64; 1] = [35];
/// The seeds of the slow scenario with virtual clusters in a normal test run.
const VIRTUAL_SEEDS: [u64; 1] = [10];
/// Number of seeds in a soak test.
const SOAK: u64 = 2_000;

fn env_number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

#[expect(clippy::print_stderr, reason = "prints the violations of every failing seed")]
fn check_seeds(seeds: impl Iterator<Item = u64>, run: impl Fn(u64) -> Outcome) {
    let mut failed = Vec::new();
    for seed in seeds {
        let outcome = run(seed);
        if !outcome.violations.is_empty() {
            eprintln!("seed {seed}: {:#?}", outcome.violations);
            failed.push(seed);
        }
    }
    assert!(
        failed.is_empty(),
        "seeds {failed:?} failed; reproduce one with: cargo run -p allotment-sim --example seed -- N"
    );
}

#[test]
fn request_invariants_hold_under_faults() {
    check_seeds((1..=SEEDS).chain(REGRESSION_SEEDS), |seed| simulate(seed, None));
}

#[test]
fn catalog_invariants_hold_under_faults() {
    check_seeds(1..=SEEDS, |seed| simulate_catalog(seed, None));
}

#[test]
#[ignore = "soak(seeds): takes hours"]
fn request_invariants_hold_for_thousands_of_seeds() {
    let from = env_number("FROM", 1);
    check_seeds(from..from + env_number("SEEDS", SOAK), |seed| simulate(seed, None));
}

#[test]
#[ignore = "soak(seeds): takes hours"]
fn catalog_invariants_hold_for_thousands_of_seeds() {
    let from = env_number("FROM", 1);
    check_seeds(from..from + env_number("SEEDS", SOAK), |seed| simulate_catalog(seed, None));
}

#[test]
fn placement_invariants_hold_under_faults() {
    check_seeds(1..=SEEDS / 3, |seed| simulate_placement(seed, None));
}

#[test]
#[ignore = "soak(seeds): takes hours"]
fn placement_invariants_hold_for_thousands_of_seeds() {
    let from = env_number("FROM", 1);
    check_seeds(from..from + env_number("SEEDS", SOAK), |seed| simulate_placement(seed, None));
}

#[test]
fn chain_invariants_hold_under_faults() {
    check_seeds(1..=SEEDS / 2, |seed| simulate_chain(seed, None));
}

#[test]
#[ignore = "soak(seeds): takes hours"]
fn chain_invariants_hold_for_a_tenth_of_thousands_of_seeds() {
    let from = env_number("FROM", 1);
    // A seed of this scenario takes as long as ten of the others.
    check_seeds((from..from + env_number("SEEDS", SOAK)).step_by(10), |seed| simulate_chain(seed, None));
}

#[test]
fn syncer_invariants_hold_under_faults() {
    check_seeds(VIRTUAL_SEEDS.into_iter(), |seed| simulate_virtual(seed, None));
}

#[test]
#[ignore = "soak(slow): runs a slow scenario twice"]
fn seed_determines_trace_of_the_syncer() {
    let (first, second) = (simulate_virtual(2, None).trace, simulate_virtual(2, None).trace);
    assert_eq!(first.difference(&second), None);
}

#[test]
#[ignore = "soak(seeds): takes hours"]
fn syncer_invariants_hold_for_a_fifth_of_thousands_of_seeds() {
    let from = env_number("FROM", 1);
    check_seeds((from..from + env_number("SEEDS", SOAK)).step_by(5), |seed| simulate_virtual(seed, None));
}

#[test]
fn seed_determines_trace() {
    let mut digests = Vec::new();
    for seed in [3, 5, 11] {
        let (first, second) = (simulate(seed, None).trace, simulate(seed, None).trace);
        assert_eq!(first.difference(&second), None, "seed {seed}");
        digests.push(first.digest());
    }
    digests.dedup();
    assert_eq!(digests.len(), 3, "different seeds produced the same trace");
}
