//! Moves, drains and takeovers.

use super::world::{self, Fact, NEW_HOST, OLD_HOST, World};
use crate::{
    Custody, Drain, Effect, Handover, Holder, HostSearch, MoveOutcome, MoveStatus, Need, OtherHosts, Outcome, Phase,
    Question, Reception, RequestedMove, Search, Selection, StoppedPods, Task,
};

fn copy() -> Need {
    Need::Outcome(Task::Copy { to: NEW_HOST.to_owned(), attempt: format!("id-{NEW_HOST}") })
}

fn check_hosts() -> Need {
    Need::Outcome(Task::CheckHosts { to: NEW_HOST.to_owned() })
}

fn requested() -> World {
    World::new(crate::Intent { requested_move: RequestedMove::To(world::target()), ..world::plain() })
}

fn copying(mut world: World) -> World {
    world.set(copy(), Fact::Outcome(Outcome::Running("copied 1 MiB".to_owned())));
    world.settle();
    assert_eq!(world.record.holder(), Some(Holder::Move));
    world
}

fn has_discarded(world: &World) -> bool {
    world.effects.iter().any(|effect| matches!(effect, Effect::DiscardTransfer { attempt: Some(_), .. }))
}

#[test]
fn visitors_of_an_awake_preview_wait_for_its_move() {
    let mut world = World::new(world::preview());
    world.set(Need::Answer(Question::HasUrls), Fact::Flag(true));
    world.set(copy(), Fact::Outcome(Outcome::Running("copied 1 MiB".to_owned())));
    world.settle_at(0);
    world.intent.requested_move = RequestedMove::To(world::target());

    // The Pods serve until the ingress controller has applied the routes.
    for (second, stopped, reception) in [
        (10, StoppedPods::None, Reception::Returning),
        (14, StoppedPods::None, Reception::Returning),
        (15, StoppedPods::All, Reception::Asleep),
    ] {
        world.record_activity(second);
        world.settle_at(second);
        assert_eq!((world.record.stopped_pods(), world.record.reception(&world.intent.sleep)), (stopped, reception));
        assert_eq!(world.record.listening_since(), Some(world::at(10)));
    }
}

#[test]
fn running_job_refuses_a_move_before_any_pod_stops() {
    let mut world = requested();
    world.set(Need::Finding(Search::RunningWork(StoppedPods::All)), Fact::Text(Some("Job shop/seed".to_owned())));

    world.step();

    assert!(matches!(world.record.move_outcome(&world::target()), Some(MoveOutcome::Refused(_))));
    assert!(!world.record.is_stopped());
}

#[test]
fn drain_without_volumes_waits_for_a_running_job() {
    let work = || Need::Finding(Search::RunningWork(StoppedPods::All));
    let blocked = || {
        let mut world = World::new(crate::Intent { drain: world::drain(false), ..world::plain() });
        world.set(work(), Fact::Text(Some("Job shop/seed".to_owned())));
        world.settle();
        assert_eq!((world.intent.host.as_str(), world.record.is_stopped()), (OLD_HOST, false));
        world
    };

    let mut finished = blocked();
    finished.clear(&work());
    finished.settle();
    assert_eq!(finished.intent.host, NEW_HOST);

    for (interrupt_jobs, host_is_lost) in [(true, false), (false, true)] {
        let mut world = blocked();
        let Drain::Set(drain) = &mut world.intent.drain else { panic!("the host is drained") };
        (drain.interrupt_jobs, drain.host_is_lost) = (interrupt_jobs, host_is_lost);
        world.settle();
        assert_eq!(world.intent.host, NEW_HOST);
    }
}

#[test]
fn drain_wins_over_a_request_unless_its_transfer_has_begun() {
    let mut waiting = requested();
    waiting.intent.drain = world::drain(false);
    waiting.step();
    assert!(matches!(waiting.record.move_status(), Some(MoveStatus::Leaving { has_volumes: false, .. })));

    let mut begun = copying(requested());
    begun.intent.drain = world::drain(false);
    begun.clear(&copy());
    begun.step();
    assert!(matches!(begun.record.move_status(), Some(MoveStatus::Leaving { has_volumes: true, .. })));
}

#[test]
fn failed_drain_stops_the_pods_only_once() {
    let mut world = copying(World::new(crate::Intent { drain: world::drain(true), ..world::plain() }));
    world.set(copy(), Fact::Outcome(Outcome::Failed("the disk is full".to_owned())));
    world.settle();
    assert!(has_discarded(&world));

    world.clear(&copy());
    world.settle_at(9000);
    assert_eq!((world.intent.host.as_str(), world.record.phase()), (OLD_HOST, Phase::Awake));

    let Drain::Set(drain) = &mut world.intent.drain else { panic!("the host is drained") };
    drain.interrupt_jobs = true;
    world.settle();
    assert_eq!(world.intent.host, NEW_HOST);
}

#[test]
fn transfer_that_stalls_gives_the_pods_back() {
    let mut world = copying(requested());
    world.set(check_hosts(), Fact::Outcome(Outcome::Stalled("host new is being checked".to_owned())));
    world.settle_at(10);
    world.settle_at(310);
    assert_eq!(world.record.holder(), Some(Holder::Move));

    world.settle_at(311);

    assert!(matches!(world.record.move_outcome(&world::target()), Some(MoveOutcome::Failed(_))));
    assert_eq!(world.record.phase(), Phase::Awake);
}

#[test]
fn transfer_waits_for_the_profile_of_its_new_host() {
    // The profile can disappear before the copy has ended, or just afterwards.
    for takes_place in [false, true] {
        let selection = Need::SelectedHost(HostSearch { to: Some(NEW_HOST.to_owned()), takes_place });
        let mut world = copying(requested());
        world.clear(&copy());
        world.set(selection.clone(), Fact::Selection(Selection::Unpublished("host new is not ready".to_owned())));

        let plan = world.settle_at(10);
        assert_eq!(world.record.holder(), Some(Holder::Move));
        assert!(plan.recheck.is_some());

        world.clear(&selection);
        world.settle_at(20);
        assert_eq!(world.intent.host, NEW_HOST);
        assert!(!has_discarded(&world));
    }
}

#[test]
fn hosts_that_are_not_listed_yet_end_no_transfer() {
    let mut world = copying(World::new(crate::Intent { drain: world::drain(true), ..world::plain() }));
    world.intent.drain = Drain::Unknown;

    let plan = world.settle();

    assert_eq!(world.record.holder(), Some(Holder::Move));
    assert!(plan.recheck.is_some());
}

#[test]
fn restore_ends_a_move_that_the_original_platform_has_finished() {
    let mut world = copying(requested());
    let stalled = Fact::Outcome(Outcome::Stalled("host old has not taken the cluster up yet".to_owned()));
    world.set(check_hosts(), stalled.clone());
    world.set(Need::Outcome(Task::CheckTransfer { to: NEW_HOST.to_owned() }), stalled);
    world.set(Need::Custody, Fact::Custody(Custody::AwaitingHandover));
    world.set(Need::Takeover, Fact::Text(Some("today".to_owned())));
    world.set(Need::OtherHosts, Fact::OtherHosts(OtherHosts::Running(NEW_HOST.to_owned())));

    // Without the transfer, the new host stops the Pods that it still runs.
    let plan = world.settle();
    assert!(has_discarded(&world));
    assert!(matches!(world.record.move_status(), Some(MoveStatus::Waiting(_))));
    assert!(matches!(plan.handover, Handover::Blocked(_)));

    world.clear(&Need::OtherHosts);
    assert_eq!(world.settle().handover, Handover::Now);
}
