//! The stored form, including what release 0.5 wrote in the middle of its operations.

use std::collections::BTreeMap;

use allotment_api::names::{ACTIVE_AT, HANDLED_MOVE, MOVE, SLEEP};

use super::world::{self, NEW_HOST, World, cluster_with};
use crate::{Holder, MoveStatus, Phase, Record, Whereabouts};

const HELD_FOR_MOVE: &str = r#"{"phase":"Asleep","isRequested":false,"hold":{"holder":"move","id":"h","since":"1970-01-01T00:00:00Z","wasAsleep":false}}"#;
const COPYING: &str = r#"{"progress":"copied 1 MiB","transfer":{"to":"new","isRequested":true,"attempt":"h-new","reportedAt":"1970-01-01T00:00:00Z"}}"#;
const ARRIVING: &str = r#"{"from":"old","transfer":{"to":"new","isRequested":true,"attempt":"h-new"}}"#;

fn read(sleep: Option<&str>, moving: Option<&str>) -> Record {
    let annotations = BTreeMap::from([(SLEEP, sleep.map(str::to_owned)), (MOVE, moving.map(str::to_owned))]);
    Record::of(&cluster_with(annotations)).expect("an intact record")
}

#[test]
fn states_of_the_last_release_are_written_back_unchanged() {
    let preview = r#"{"phase":"Asleep","isRequested":false,"activeAt":"2027-01-01T00:00:00Z","listeningSince":"2027-01-01T00:30:00Z"}"#;
    let waking = r#"{"phase":"Waking","isRequested":false,"obstacle":"no room","activeAt":"2027-01-01T00:00:00Z","listeningSince":"2027-01-01T00:30:00Z","failure":"NoRoom"}"#;
    let snapshot = r#"{"phase":"Stopping","isRequested":true,"hold":{"holder":{"snapshot":{"name":"golden","id":"1"}},"id":"h","since":"1970-01-01T00:00:00Z","wasAsleep":true}}"#;
    let failed = r#"{"obstacle":"the disk is full","failedDrain":{"withVolumes":true}}"#;

    for (sleep, moving) in [
        (Some(preview), None),
        (Some(waking), Some(failed)),
        (Some(snapshot), Some(COPYING)),
        (Some(HELD_FOR_MOVE), Some(COPYING)),
        (Some(HELD_FOR_MOVE), Some(ARRIVING)),
        (None, Some(r#"{"from":"old","obstacle":"host old is unavailable"}"#)),
    ] {
        let written = read(sleep, moving).annotations();
        assert_eq!((written[SLEEP].as_deref(), written[MOVE].as_deref()), (sleep, moving));
    }
}

#[test]
fn hold_whose_move_has_ended_is_released() {
    let record = read(Some(HELD_FOR_MOVE), None);

    assert_eq!((record.holder(), record.phase()), (None, Phase::Waking));
}

#[test]
fn copies_arrive_although_an_administrator_has_removed_the_hold() {
    let mut world = World::new(crate::Intent { host: NEW_HOST.to_owned(), ..world::plain() });
    world.record = read(None, Some(ARRIVING));
    assert!(matches!(world.record.move_status(), Some(MoveStatus::Leaving { has_volumes: true, .. })));
    assert_eq!(world.record.holder(), Some(Holder::Move));

    world.settle();

    assert_eq!(world.record, Record::default());
}

#[test]
fn value_that_does_not_parse_is_an_error() {
    for key in [SLEEP, MOVE, HANDLED_MOVE, ACTIVE_AT] {
        for value in ["", "{\"phase\":", "{\"phase\": \"secret\", \"from\": 1}"] {
            let cluster = cluster_with(BTreeMap::from([(key, Some(value.to_owned()))]));

            let message = Record::of(&cluster).expect_err("a damaged record").to_string();

            assert!(message.starts_with(&format!("annotation {key} of Cluster")), "{message}");
            assert!(!message.contains("secret"), "{message}");
        }
    }
}

#[test]
fn hosts_stay_known_beside_a_damaged_sleep() {
    let cluster = cluster_with(BTreeMap::from([(SLEEP, Some("null".to_owned())), (MOVE, Some(ARRIVING.to_owned()))]));

    assert!(Record::of(&cluster).is_err());
    assert_eq!(Whereabouts::known(&cluster).origin.as_deref(), Some("old"));
}

#[test]
fn unknown_field_is_no_error() {
    assert_eq!(read(Some(r#"{"phase": "Asleep", "addedLater": true}"#), None).phase(), Phase::Asleep);
}
