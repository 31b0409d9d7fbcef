//! The usage record keeps a Seed within its capacity, whatever a cache has missed.

use allotment_api::reasons::PlacementReason;
use allotment_core::placement::{Choice, SeedPlan, Strategy, Usage, decide_seed, seed_metadata};

use super::*;

fn seed(snapshot: &Snapshot) -> Seed {
    Seed::clone(snapshot.policy.seed("x").expect("the Seed exists"))
}

fn record(snapshot: &mut Snapshot, usage: &Usage) {
    let seed = Seed { metadata: seed_metadata(&seed(snapshot), usage, Strategy::default()), ..seed(snapshot) };
    snapshot.set_seed("x", Some(Arc::new(seed)));
}

fn reserve(snapshot: &mut Snapshot, name: &str) -> Result<(), PlacementReason> {
    let (mut usage, shoot) = (snapshot.usage("x", NOW), shoot("team", name, &json!({})));
    usage.reserve(snapshot, &seed(snapshot), &shoot, Choice::Scheduler, NOW).map_err(|refusal| refusal.reason)?;
    record(snapshot, &usage);
    Ok(())
}

/// Returns a Seed whose only place is reserved for the pending Shoot `first`.
fn reserved() -> (Snapshot, ShootEntry) {
    let (mut snapshot, first) = (platform(), shoot("team", "first", &json!({})));
    add_seed(&mut snapshot, "x", &json!({"status": {"allocatable": {"shoots": 1}}}));
    store(&mut snapshot, &first);
    assert_eq!(reserve(&mut snapshot, "first"), Ok(()));
    (snapshot, first)
}

#[test]
fn reservation_admits_only_its_shoot_and_can_be_repeated() {
    let (mut snapshot, first) = reserved();
    assert_eq!(reserve(&mut snapshot, "second"), Err(PlacementReason::CapacityExhausted));
    assert_eq!(reserve(&mut snapshot, "first"), Ok(()));
    assert!(snapshot.may_bind(&first, "x", NOW));
    assert!(!snapshot.may_bind(&first, "x", Timestamp::from_second(45).unwrap()), "the write could outlive it");
}

#[test]
fn record_counts_a_bind_that_the_cache_has_missed() {
    let (mut snapshot, _) = reserved();
    let mut usage = snapshot.usage("x", NOW);
    usage.recount(&["first".to_owned()].into());
    assert!(!usage.has_reservations());
    record(&mut snapshot, &usage);
    assert_eq!(reserve(&mut snapshot, "second"), Err(PlacementReason::CapacityExhausted));
}

#[test]
fn reservation_ends_when_its_write_cannot_succeed() {
    let (snapshot, first) = reserved();
    let (mut changed, mut deleted, mut newer) = (snapshot.clone(), snapshot.clone(), first.clone());
    newer.version += 1;
    store(&mut changed, &newer);
    deleted.set_shoot(&first.key, None);
    for (snapshot, now) in [(changed, NOW), (deleted, NOW), (snapshot, Timestamp::MAX)] {
        assert_eq!(decide_seed(&snapshot, &seed(&snapshot), now), SeedPlan::Recount(Usage::default()));
    }
}

#[test]
fn migrating_shoot_keeps_its_place_until_the_data_has_moved() {
    let (mut snapshot, mut moving) = (platform(), shoot("team", "moving", &json!({"seedName": "y"})));
    add_seed(&mut snapshot, "x", &json!({"status": {"allocatable": {"shoots": 1}}}));
    moving.status = decode(json!({"seedName": "x", "technicalID": "shoot--team--moving"}));
    store(&mut snapshot, &moving);
    assert_eq!(reserve(&mut snapshot, "next"), Err(PlacementReason::CapacityExhausted));
    assert_eq!(feasible(&snapshot, &moving), ["x"]);

    moving.status.seed_name = Some("y".to_owned());
    store(&mut snapshot, &moving);
    assert_eq!((snapshot.bound("x"), snapshot.bound("y")), (0, 1));
    assert_eq!(reserve(&mut snapshot, "next"), Ok(()));
}
