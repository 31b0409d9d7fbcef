//! The life cycle of virtual clusters: its short cases, its injected bugs and a few random scripts.

use allotment_sim::{Case, LifecycleBug, Script, Sweep, simulate_lifecycle};

/// The cases that no end-to-end test repeats. The soak run has the others too.
const REGULAR_CASES: [Case; 12] = [
    Case::RestoreBeforeMove,
    Case::CronJobBeforeTakeover,
    Case::WakeWhileStopping,
    Case::ResultDuringOutage,
    Case::DeleteBeforeTakeover,
    Case::RemovalWhileDeleted,
    Case::RestoreAfterRemoval,
    Case::CrashesInTransfers,
    Case::DeletedClaim,
    Case::RestoreDuringFinishedMove,
    Case::VisitAfterDeploy,
    Case::OpeningDuringOutage,
];
/// The bugs that only the soak run injects, because they need several transfers.
const SLOW_BUGS: [LifecycleBug; 2] = [LifecycleBug::ArchiveOutdated, LifecycleBug::ArchiveOfOtherTeam];
const SEEDS: [u64; 2] = [1, 2];
/// The platform restarts while a wake waits for a rollout (84), and while a sleeping cluster has a withdrawn name (93).
const PREVIEW_SEEDS: [u64; 2] = [84, 93];
/// The platform is restored from a backup in which a cluster is leaving its host.
const VOLUME_SEEDS: [u64; 1] = [140];

fn is_soak() -> bool {
    std::env::var_os("ALLOTMENT_SOAK").is_some()
}

fn violations(script: &Script) -> Vec<String> {
    simulate_lifecycle(script, None).violations
}

fn check_sweep(sweep: Sweep) {
    let crashes = sweep.check(1).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(crashes > 0, "the operation wrote nothing");
}

#[test]
fn invariants_hold_in_the_cases() {
    for case in if is_soak() { &Case::ALL[..] } else { &REGULAR_CASES } {
        assert_eq!(violations(&case.script()), [""; 0], "{case:?}");
    }
}

#[test]
fn unnoticed_restore_revives_an_ended_token() {
    let outcome = simulate_lifecycle(&Case::RestoreAfterRemoval.script(), Some(LifecycleBug::RestoreUnnoticed));
    assert!(outcome.violations.iter().any(|it| it.contains("works again")), "{:#?}", outcome.violations);
}

#[test]
fn invariants_hold_in_random_scripts() {
    let previews = PREVIEW_SEEDS.map(Script::with_visits);
    let volumes = VOLUME_SEEDS.map(Script::with_volumes);
    for script in SEEDS.map(Script::of_seed).into_iter().chain(previews).chain(volumes) {
        if !violations(&script).is_empty() {
            let shortest = script.shorten(|script| !violations(script).is_empty());
            panic!("{:#?} after {shortest}", violations(&shortest));
        }
    }
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn snapshot_survives_every_crash() {
    check_sweep(Sweep::Snapshot);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn replacement_of_a_snapshot_survives_every_crash() {
    check_sweep(Sweep::Replacement);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn deletion_of_a_snapshot_survives_every_crash() {
    check_sweep(Sweep::SnapshotDeletion);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn copy_survives_every_crash() {
    check_sweep(Sweep::Copy);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn move_survives_every_crash() {
    check_sweep(Sweep::Move);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn cancellation_survives_every_crash() {
    check_sweep(Sweep::Cancellation);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn drain_survives_every_crash() {
    check_sweep(Sweep::Drain);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn import_survives_every_crash() {
    check_sweep(Sweep::Import);
}

#[test]
#[ignore = "soak(simulation): crashes after every write"]
fn preview_wakes_and_sleeps_despite_every_crash() {
    check_sweep(Sweep::Visit);
}

#[test]
fn finds_injected_bugs() {
    for bug in LifecycleBug::ALL.into_iter().filter(|bug| is_soak() || !SLOW_BUGS.contains(bug)) {
        let (case, symptom) = bug.symptom();
        let found = simulate_lifecycle(&case.script(), Some(bug)).violations;
        assert!(found.first().is_some_and(|first| first.contains(symptom)), "{bug:?}: {found:?}");
    }
}
