//! Runs without injected bugs: all invariants hold, and each seed reproduces its trace.

use allotment_sim::{Outcome, simulate, simulate_catalog, simulate_chain, simulate_placement, simulate_virtual};

/// Number of seeds in a normal test run. Each takes a few seconds in a debug build.
const SEEDS: u64 = 3;
/// Seeds that once found a bug. Seed 35 found a busy loop in the API server's built-in controllers when all their
/// workers were blocked. In seed 41, a sweep deleted the Role of an access that had just been granted again. In
/// seed 96, a relist kept a deleted ClusterRequest in the cache. In seed 1051, a request believed a forged Grant.
const REGRESSION_SEEDS: [u64; 4] = [35, 41, 96, 1051];
/// The seeds of the slow scenario with virtual clusters in a normal test run.
const VIRTUAL_SEEDS: [u64; 1] = [10];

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
        "seeds {failed:?} failed; reproduce one with: cargo run -p allotment-sim -- trace SCENARIO SEED"
    );
}

#[test]
fn request_invariants_hold_under_faults() {
    check_seeds(1..=SEEDS, |seed| simulate(seed, None));
}

#[test]
#[ignore = "soak(simulation): repeats the scenarios for more seeds"]
fn seeds_that_once_found_a_bug_pass() {
    check_seeds(REGRESSION_SEEDS.into_iter(), |seed| simulate(seed, None));
    // In seed 611, the provider `gardener` withdrew its profiles after a restart.
    check_seeds([611].into_iter(), |seed| simulate_chain(seed, None));
}

#[test]
fn catalog_invariants_hold_under_faults() {
    check_seeds(1..=SEEDS, |seed| simulate_catalog(seed, None));
}

#[test]
fn placement_invariants_hold_under_faults() {
    check_seeds([1, 2].into_iter(), |seed| simulate_placement(seed, None));
}

#[test]
fn chain_invariants_hold_under_faults() {
    check_seeds([1].into_iter(), |seed| simulate_chain(seed, None));
}

#[test]
fn syncer_invariants_hold_under_faults() {
    check_seeds(VIRTUAL_SEEDS.into_iter(), |seed| simulate_virtual(seed, None));
}

#[test]
#[ignore = "soak(simulation): runs a slow scenario twice"]
fn seed_determines_trace_of_the_syncer() {
    let (first, second) = (simulate_virtual(2, None).trace, simulate_virtual(2, None).trace);
    assert_eq!(first.difference(&second), None);
}

#[test]
fn seed_determines_trace() {
    let mut digests = Vec::new();
    for seed in [3, 5] {
        let (first, second) = (simulate(seed, None).trace, simulate(seed, None).trace);
        assert_eq!(first.difference(&second), None, "seed {seed}");
        digests.push(first.digest());
    }
    digests.dedup();
    assert_eq!(digests.len(), 2, "different seeds produced the same trace");
}
