//! Sleeps, visits and holds.

use super::world::{self, Fact, World, at};
use crate::{Backend, Need, Phase, Question, Reception, Search, SleepPolicy, StoppedPods};

const WORK: Need = Need::Finding(Search::UnfinishedWork);

fn found(text: &str) -> Fact {
    Fact::Text(Some(text.to_owned()))
}

fn sleeping(intent: crate::Intent) -> World {
    let mut world = World::new(intent);
    for second in [0, 110, 215] {
        world.settle_at(second);
    }
    assert_eq!(world.record.phase(), Phase::Asleep);
    world
}

#[test]
fn idle_cluster_sleeps_only_after_unrecorded_activity_has_aged_too() {
    let mut world = World::new(world::idle());
    world.settle_at(0);

    let plan = world.settle_at(109);
    assert_eq!((world.record.phase(), plan.recheck.map(|it| it.as_secs())), (Phase::Awake, Some(1)));

    world.settle_at(110);
    assert_eq!(world.record.phase(), Phase::Asleep);
}

#[test]
fn activity_or_a_command_ends_an_idle_sleep() {
    let causes: [fn(&mut World); 3] = [
        // A replica's clock can be behind.
        |world| world.record_activity(-1),
        |world| world.intent.sleep.woken_at = Some(at(1)),
        |world| world.intent.sleep.idle_time = None,
    ];
    for cause in causes {
        let mut world = sleeping(world::idle());
        cause(&mut world);
        world.settle();
        assert_eq!(world.record.phase(), Phase::Awake);
    }
}

#[test]
fn only_its_request_ends_a_requested_sleep() {
    let mut world = World::new(world::idle());
    world.intent.sleep.is_requested = true;
    world.settle_at(0);
    world.record_activity(5);
    world.settle_at(5);
    assert_eq!(world.record.phase(), Phase::Asleep);

    let own = std::mem::take(&mut world.intent.sleep);
    world.settle();
    assert_eq!(world.record.phase(), Phase::Asleep, "the deletion of the request wakes nothing");

    world.intent.sleep = SleepPolicy { is_requested: true, ..own.clone() };
    world.settle();
    world.intent.sleep = SleepPolicy { is_requested: false, ..own };
    world.settle();
    assert_eq!(world.record.phase(), Phase::Awake);
}

#[test]
fn cluster_starts_asleep_only_before_its_first_activity() {
    let mut world = World::new(world::plain());
    world.intent.sleep.starts_asleep = true;
    world.settle_at(0);
    assert_eq!(world.record.phase(), Phase::Asleep);

    world.record_activity(5);
    world.settle_at(5);
    world.settle_at(9000);
    assert_eq!(world.record.phase(), Phase::Awake);
}

#[test]
fn preview_sleeps_only_after_a_second_idle_time_without_a_visit() {
    let mut world = World::new(world::preview());
    let mut check = |second, visit: Option<i64>, phase, is_listening| {
        visit.inspect(|time| world.record_activity(*time));
        world.settle_at(second);
        assert_eq!((world.record.phase(), world.record.listening_since().is_some()), (phase, is_listening), "{second}");
    };

    check(0, None, Phase::Awake, false);
    check(99, None, Phase::Awake, false);
    check(100, None, Phase::Awake, true);
    check(150, Some(150), Phase::Awake, false);
    check(250, None, Phase::Awake, true);
    check(354, None, Phase::Awake, true);
    check(355, None, Phase::Asleep, true);
    check(400, Some(400), Phase::Awake, false);
}

#[test]
fn wake_waits_five_seconds_for_a_rollout_and_again_after_a_restart() {
    let mut world = sleeping(world::preview());
    world.set(Need::Answer(Question::IsRollingOut), Fact::Flag(true));
    world.record_activity(400);
    let mut check = |second, synced_since: Option<i64>, phase| {
        world.set(Need::SyncedSince, Fact::Time(synced_since.map(at)));
        world.settle_at(second);
        assert_eq!(world.record.phase(), phase, "{second}");
    };

    check(404, Some(0), Phase::Asleep);
    check(420, None, Phase::Asleep);
    check(425, Some(421), Phase::Asleep);
    check(426, Some(421), Phase::Awake);
}

#[test]
fn sleeping_preview_needs_no_write_and_no_timer() {
    let mut world = sleeping(world::preview());
    let before = world.record.clone();

    let plan = world.settle_at(9000);

    assert_eq!((plan.next, plan.recheck), (before, None));
}

#[test]
fn job_delays_the_sleep_of_a_preview_only_while_it_runs() {
    let mut world = World::new(world::preview());
    world.settle_at(0);

    // A CronJob runs for two seconds whenever the platform looks.
    for second in [100, 150, 205] {
        world.set(WORK, found("Job shop/tick"));
        world.settle_at(second);
        assert_eq!(world.record.listening_since(), Some(at(100)));
    }
    assert_eq!(world.record.pod_obstacle(), Some("Job shop/tick has not finished"));

    world.clear(&WORK);
    world.settle_at(207);
    assert_eq!(world.record.phase(), Phase::Asleep);
}

#[test]
fn job_wakes_a_sleeping_preview() {
    let mut world = sleeping(world::preview());
    world.set(WORK, found("Job shop/migrate"));

    world.settle();

    assert_eq!(world.record.phase(), Phase::Awake);
}

#[test]
fn wake_holds_back_jobs_for_a_limited_time() {
    let mut world = sleeping(world::idle());
    world.record_activity(300);
    world.now = at(300);

    world.step();

    assert!(world.record.holds_back_jobs(at(359)));
    assert!(!world.record.holds_back_jobs(at(360)));
}

#[test]
fn pods_are_reconciled_although_no_pod_has_delayed_the_wake() {
    let mut world = sleeping(world::idle());
    let asleep = world.record.pod_orders();

    world.record_activity(300);
    world.settle_at(300);

    let awake = world.record.pod_orders();
    assert!(awake.concern_all_pods(&asleep));
    assert!(!awake.concern_all_pods(&awake));
}

#[test]
fn only_a_cluster_that_slept_before_a_hold_sleeps_after_it() {
    let after_snapshot = |mut world: World, activity: Option<i64>, stopped| {
        world.intent.snapshots.push(world::snapshot());
        world.settle();
        activity.inspect(|time| world.record_activity(*time));
        world.settle();
        assert_eq!(world.record.stopped_pods(), stopped);

        world.intent.snapshots.clear();
        world.settle();
        world.record.phase()
    };

    assert_eq!(after_snapshot(sleeping(world::idle()), None, StoppedPods::All), Phase::Asleep);
    assert_eq!(after_snapshot(sleeping(world::idle()), Some(300), StoppedPods::All), Phase::Awake);
    assert_eq!(after_snapshot(World::new(world::idle()), None, StoppedPods::WithClaims), Phase::Awake);
}

#[test]
fn visitors_of_an_awake_preview_wait_for_its_snapshot() {
    let mut world = World::new(world::preview());
    world.set(Need::Answer(Question::HasUrls), Fact::Flag(true));
    world.settle_at(0);
    let mut check = |second, has_snapshot: bool, stopped, reception| {
        world.intent.snapshots = Vec::from_iter(has_snapshot.then(world::snapshot));
        world.record_activity(second);
        world.settle_at(second);
        assert_eq!((world.record.stopped_pods(), world.record.reception(&world.intent.sleep)), (stopped, reception));
    };

    // The Pods serve until the ingress controller has applied the routes, however many visitors come.
    check(10, true, StoppedPods::None, Reception::Returning);
    check(14, true, StoppedPods::None, Reception::Returning);
    check(15, true, StoppedPods::WithClaims, Reception::Asleep);
    check(60, false, StoppedPods::None, Reception::Ready);
}

#[test]
fn requested_sleep_deletion_and_full_quota_win_over_a_visit() {
    let mut world = sleeping(world::preview());
    let policy = world.intent.sleep.clone();
    let requested = SleepPolicy { is_requested: true, ..policy.clone() };
    assert_eq!(world.record.reception(&policy), Reception::Asleep);
    for other in [&requested, &SleepPolicy::default()] {
        assert_eq!(world.record.reception(other), Reception::Unavailable);
        assert!(!world.record.is_visit_activity(other));
    }

    world.record_activity(300);
    world.now = at(300);
    world.step();
    world.set(Need::Backends { since_wake: std::time::Duration::from_secs(2) }, Fact::Backend(Backend::WithoutRoom));
    world.settle_at(302);
    assert_eq!(world.record.reception(&policy), Reception::Unavailable);
    assert!(world.record.is_visit_activity(&policy), "its Pods must start as soon as there is room");
}

#[test]
fn report_is_due_until_the_cluster_has_a_newer_activity() {
    let mut world = sleeping(world::preview());
    let policy = world.intent.sleep.clone();
    assert!(world.record.is_report_due(&policy, at(216)));

    world.record_activity(216);
    assert!(!world.record.is_report_due(&policy, at(9000)));

    world.settle_at(216);
    assert!(!world.record.is_report_due(&policy, at(225)));
    assert!(world.record.is_report_due(&policy, at(226)));
}

#[test]
fn routes_wait_for_a_closed_port_but_not_for_ever() {
    let closed_port = Need::Answer(Question::HasClosedPort);
    for (opens, second) in [(true, 9001), (false, 9120)] {
        let mut world = sleeping(world::preview());
        world.set(closed_port.clone(), Fact::Flag(true));
        world.record_activity(9000);
        world.settle_at(9000);
        world.settle_at(second - 1);
        assert!(world.record.listening_since().is_some());

        if opens {
            world.clear(&closed_port);
        }
        world.settle_at(second);
        assert_eq!((world.record.phase(), world.record.listening_since()), (Phase::Awake, None));
    }
}

#[test]
fn platform_that_stops_ends_the_second_idle_time_and_begins_none() {
    let mut world = World::new(world::preview());
    world.settle_at(0);
    world.settle_at(100);
    assert!(world.record.listening_since().is_some());

    world.set(Need::SyncedSince, Fact::Time(None));
    for second in [101, 900] {
        world.settle_at(second);
        assert_eq!((world.record.phase(), world.record.listening_since()), (Phase::Awake, None));
    }
}
