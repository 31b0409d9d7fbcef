//! Checks that the simulation finds every [`allotment_sim::Bug`].

use std::io::Write as _;

use allotment_sim::{Bug, SyncerBug, simulate, simulate_catalog, simulate_placement, simulate_virtual};

/// Seeds within which every bug has to be found.
const MAX_SEED: u64 = 1_000;
/// Number of seeds to try, starting at the recorded one. Code changes alter a seed's trace.
const SEED_WINDOW: u64 = 100;
/// The seeds to try for a bug of the syncer. All but the last two have few steps.
const SYNCER_SEEDS: [u64; 10] = [15, 54, 109, 49, 10, 81, 89, 112, 1, 9];

/// For each bug, a seed that finds it and part of the expected violation.
const FOUND_AT: [(Bug, u64, &str); 14] = [
    (Bug::LostUpdate, 8, "lost the record of"),
    (Bug::DoubleGrant, 1, "was replaced by another"),
    (Bug::RevokeForgotten, 3, "bindings.rbac.authorization.k8s.io"),
    (Bug::StaleRead, 3, "released live ClusterRequest"),
    (Bug::EventDropped, 20, "is stuck terminating"),
    (Bug::WriteForgotten, 7, "was never a tenant of its Grant's Cluster"),
    (Bug::StatusBeforeGrant, 1, "reports Granted but has no Grant"),
    (Bug::FinalizerDropped, 3, "but its ServiceAccount remains"),
    (Bug::PrefixShared, 1, "has overlapping prefixes"),
    (Bug::RoomMiscounted, 1, "tenants, but its limit is"),
    (Bug::TokenKept, 3, "outlived its AccessRequest"),
    (Bug::QuarantineForgotten, 1, "lost the record of"),
    (Bug::ProfileFinalizerDropped, 1, "was deleted while Shoots use it"),
    (Bug::RenderingForgotten, 45, "remains although it is unused"),
];

/// Returns whether the first violation is the expected one and the seed passes without the bug.
fn is_found(bug: Bug, seed: u64, invariant: &str) -> bool {
    let run = if bug.affects_catalog() { simulate_catalog } else { simulate };
    run(seed, Some(bug)).violations.first().is_some_and(|first| first.contains(invariant))
        && run(seed, None).violations.is_empty()
}

#[test]
fn every_bug_has_an_invariant() {
    let mut recorded: Vec<Bug> = FOUND_AT.iter().map(|(bug, ..)| *bug).collect();
    recorded.sort();
    let mut all = Bug::ALL.to_vec();
    all.sort();
    assert_eq!(recorded, all);
}

#[test]
fn finds_injected_bugs_near_recorded_seeds() {
    let is_missed = |(bug, recorded, invariant): &&(Bug, u64, &str)| {
        let found = (*recorded..*recorded + SEED_WINDOW).find(|seed| is_found(*bug, *seed, invariant));
        if let Some(seed) = found.filter(|seed| seed != recorded) {
            // The harness hides `eprintln!` in a test that passes.
            let _ = writeln!(std::io::stderr(), "record seed {seed} for {bug:?} to make this test faster");
        }
        found.is_none()
    };
    let step = if std::env::var_os("ALLOTMENT_SOAK").is_some() { 1 } else { 5 };
    let missed: Vec<_> = FOUND_AT.iter().rev().step_by(step).filter(is_missed).collect();
    assert!(
        missed.is_empty(),
        "not found any more: {missed:?}; look for new seeds: cargo test -p allotment-sim looks_for -- --ignored --nocapture"
    );
}

#[test]
#[ignore = "soak(simulation): searches many seeds"]
#[expect(clippy::print_stderr, reason = "prints the seeds to record")]
fn looks_for_every_bug_within_a_thousand_seeds() {
    let found = |(bug, _, invariant): &(Bug, u64, &str)| (1..=MAX_SEED).find(|seed| is_found(*bug, *seed, invariant));
    let mut missed = Vec::new();
    for entry in &FOUND_AT {
        let seed = found(entry);
        eprintln!("{:?}: {seed:?}", entry.0);
        if seed.is_none() {
            missed.push(entry.0);
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}

#[test]
#[ignore = "soak(simulation): searches many seeds"]
fn lost_update_of_a_seed_exceeds_its_capacity() {
    let mut violations = (1..=SEED_WINDOW).flat_map(|seed| simulate_placement(seed, Some(Bug::LostUpdate)).violations);
    assert!(violations.any(|violation| violation.ends_with("which is full")));
}

#[test]
fn finds_injected_bugs_of_the_syncer() {
    let symptoms = [
        (SyncerBug::PodReplaced, "was deleted while its source exists"),
        (SyncerBug::SecretKept, "outlived its source"),
    ];
    assert_eq!(symptoms.map(|(bug, _)| bug), SyncerBug::ALL);
    for (bug, invariant) in symptoms {
        let is_found =
            |seed| simulate_virtual(seed, Some(bug)).violations.first().is_some_and(|it| it.contains(invariant));
        assert!(SYNCER_SEEDS.into_iter().any(is_found), "{bug:?} was not found");
    }
}
