//! Visits every kind of state that the machine can reach, under every request and every value of the facts that it reads.
//!
//! A crash loses only the effects of a plan, and a decision reads only the stored record. So a crash after any effect
//! leads to one of these states again.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_api::hosts::HostDrain;
use jiff::Timestamp;

use super::world::{self, NEW_HOST, OLD_HOST, World, after_crash, at, learn, values_of};
use crate::state::{Cargo, NextMove, State, Stop};
use crate::{
    Drain, Effect, Facts, Handover, HoldStatus, Holder, Intent, Outcome, Phase, Plan, ROUTE_DELAY, Record,
    RequestedMove, SleepPolicy, Task, decide,
};

/// A delay after which every idle time and timeout has passed.
const LONG: Duration = Duration::from_hours(1);
/// The longest wait on the way to a goal. Only an ingress controller needs time, and every timeout is longer.
const MAX_WAIT: Duration = ROUTE_DELAY;

/// A state that the machine has reached, and the time of that.
#[derive(Clone)]
struct Reached {
    record: Record,
    time: Timestamp,
}

fn intents() -> Vec<Intent> {
    let with = |base: fn() -> Intent, edit: fn(&mut Intent)| {
        let mut intent = base();
        edit(&mut intent);
        intent
    };
    vec![
        world::plain(),
        world::idle(),
        world::preview(),
        with(world::preview, |it| it.sleep.is_requested = true),
        with(world::plain, |it| it.sleep.is_requested = true),
        with(world::plain, |it| it.snapshots.push(world::snapshot())),
        with(world::preview, |it| it.snapshots.push(world::snapshot())),
        with(world::plain, |it| it.requested_move = RequestedMove::To(world::target())),
        with(world::plain, |it| it.drain = world::drain(false)),
        with(world::plain, |it| it.drain = Drain::Set(HostDrain { host_is_lost: true, ..HostDrain::default() })),
        with(world::preview, |it| it.drain = world::drain(true)),
        with(world::plain, |it| {
            it.snapshots.push(world::snapshot());
            it.requested_move = RequestedMove::To(world::target());
            it.drain = world::drain(true);
            it.sleep.is_requested = true;
        }),
        // A deleted cluster has no request.
        with(world::plain, |it| {
            it.sleep = SleepPolicy { is_requested: true, ..SleepPolicy::default() };
            it.requested_move = RequestedMove::Unknown;
            it.is_terminating = true;
        }),
    ]
}

/// Describes a state without its times, texts and IDs.
fn kind_of(record: &Record) -> String {
    let operation = match &record.state {
        State::Serving { .. } => "serving",
        State::Snapshotting { .. } => "snapshotting",
        State::Moving { .. } => "moving",
        State::Leaving(departure) if matches!(departure.cargo, Cargo::Volumes { .. }) => "leaving with volumes",
        State::Leaving(_) => "leaving",
    };
    let next_move = match record.state.next_move() {
        None => "none",
        Some(NextMove::Waiting(_)) => "waiting",
        Some(NextMove::Blocked(_)) => "blocked",
        Some(NextMove::FailedDrain { .. }) => "failed",
        Some(NextMove::Reserved(_)) => "reserved",
    };
    let flags = [
        record.listening_since().is_some(),
        record.is_sleep_requested(),
        record.keeps_room(),
        record.phase() == Phase::Waking && record.pod_obstacle().is_some(),
        record.active_at.is_some() && record.phase() == Phase::Awake,
        record.state.open_transfer().is_some_and(|transfer| transfer.is_requested),
    ];
    format!("{operation}, {:?}, next move {next_move}, {flags:?}", record.phase())
}

/// Returns the intent as the cluster's present host sees it. A drain does not follow a cluster to its new host.
fn on_host(intent: &Intent, record: &Record) -> Intent {
    match record.state {
        State::Leaving(_) => Intent { host: NEW_HOST.to_owned(), drain: Drain::Unset, ..intent.clone() },
        _ => intent.clone(),
    }
}

/// Calls `visit` with the plan for each combination of the facts that the decision reads.
fn for_each_plan(record: &Record, intent: &Intent, facts: Facts, now: Timestamp, visit: &mut dyn FnMut(&Facts, Plan)) {
    match decide(record, intent, &facts, now) {
        Ok(plan) => visit(&facts, plan),
        Err(need) => {
            for fact in values_of(&need) {
                let mut more = facts.clone();
                learn(&mut more, need.clone(), fact);
                for_each_plan(record, intent, more, now, visit);
            }
        }
    }
}

/// Returns one state of each kind, and checks every plan on the way.
fn explore() -> BTreeMap<String, Reached> {
    let first = Reached { record: Record::default(), time: at(0) };
    let mut reached = BTreeMap::from([(kind_of(&first.record), first.clone())]);
    let mut unexplored = vec![first];

    while let Some(Reached { record, time }) = unexplored.pop() {
        for intent in intents() {
            let intent = on_host(&intent, &record);
            for now in [time, time + LONG] {
                for_each_plan(&record, &intent, Facts::default(), now, &mut |facts, plan| {
                    check_plan(&record, &intent, facts, &plan);

                    // The requests of the next decision must count as new ones.
                    let next = Reached { record: Record { handled_move: None, ..plan.next }, time: now };
                    reached.entry(kind_of(&next.record)).or_insert_with(|| {
                        unexplored.push(next.clone());
                        next
                    });
                });
            }
        }
    }
    reached
}

fn check_plan(before: &Record, intent: &Intent, facts: &Facts, plan: &Plan) {
    let after = &plan.next;
    let context = || format!("{before:?}\nunder {intent:?}\nwith {facts:?}\ngives {plan:?}");
    let is_leaving = |record: &Record| matches!(record.state, State::Leaving(_));

    if after == before {
        let is_underway = matches!(after.phase(), Phase::Stopping | Phase::Waking) || is_leaving(after);
        assert!(!is_underway || plan.recheck.is_some(), "a lost event would end all progress: {}", context());
        assert!(!is_leaving(after) || plan.handover == Handover::Withdraw, "two hosts have it: {}", context());
        return;
    }

    assert_eq!(after_crash(after), *after, "the stored form loses something: {}", context());
    assert_ne!(plan.handover, Handover::Now, "a syncer gets a state that does not stay: {}", context());
    assert_eq!(plan.new_host.is_some(), is_leaving(after) && !is_leaving(before), "{}", context());

    let was_asleep = before.state.pods().sleep().is_some();
    assert!(!(was_asleep && intent.sleep.is_requested) || after.is_stopped(), "it wakes: {}", context());

    let Some(transfer) = before.state.open_transfer() else { return };
    if is_leaving(after) {
        let was_stopped = matches!(&before.state, State::Moving { hold, .. } if hold.stop == Stop::Complete);
        let copy = Task::Copy { to: transfer.to.clone(), attempt: format!("id-{}", transfer.to) };
        assert!(was_stopped && facts.outcome(copy) == Ok(Outcome::Done), "its data stays behind: {}", context());
    } else if after.state.open_transfer().is_none() {
        let discards = plan.effects.iter().any(|effect| matches!(effect, Effect::DiscardTransfer { .. }));
        assert!(discards, "its copies stay on the new host: {}", context());
    }
}

/// Lets a cluster without obstacles follow an intent, and checks that it gets there.
fn check_convergence(reached: &Reached, intent: &Intent) {
    let intent = on_host(intent, &reached.record);
    let context = format!("from {:?}\nunder {intent:?}", reached.record);
    let must_move = intent.move_order(&reached.record).is_some();
    let expected_host = if must_move || intent.host == NEW_HOST { NEW_HOST } else { OLD_HOST };

    let mut world = World::new(intent.clone());
    world.record = reached.record.clone();
    world.now = reached.time;
    loop {
        let plan = world.settle();

        // A snapshot lets go once it has had the volumes.
        let has_volumes = matches!(world.record.hold_status(world.now), Some(HoldStatus::Stopped { .. }));
        if has_volumes && matches!(world.record.holder(), Some(Holder::Snapshot(_))) {
            world.intent.snapshots.clear();
            continue;
        }

        let is_calm = matches!(world.record.phase(), Phase::Awake | Phase::Asleep) && world.record.holder().is_none();
        if is_calm && world.intent.snapshots.is_empty() && world.intent.host == expected_host {
            assert_eq!(plan.handover, Handover::Now, "{context}");
            break;
        }

        world.now += plan.recheck.unwrap_or_else(|| panic!("{:?} is stuck\n{context}", world.record));
        assert!(world.now <= reached.time + MAX_WAIT, "{:?} waits for a timeout\n{context}", world.record);
    }

    if intent.sleep.is_requested {
        assert_eq!(world.record.phase(), Phase::Asleep, "{context}");
    } else if intent.sleep.idle_time.is_none() {
        assert_eq!(world.record.phase(), Phase::Awake, "{context}");
    }
}

#[test]
fn every_state_is_safe_and_leads_to_what_was_asked_for() {
    let reached = explore();
    for operation in ["serving,", "snapshotting,", "moving,", "leaving,", "leaving with volumes,"] {
        assert!(reached.keys().any(|kind| kind.starts_with(operation)), "the search has missed {operation}");
    }

    for state in reached.values() {
        for intent in intents() {
            check_convergence(state, &intent);
        }
    }
}
