//! The roles of a team with groups, while one of their people is blocked.

use std::collections::BTreeSet;

use allotment_api::requests::UserBlockSpec;
use allotment_core::tenancy::Resource::Project;
use allotment_core::tenancy::decide_project;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::check;
use super::fixture::{Fixture, key};

const IN_TEAM: &str = "garden-loans/omar";
const ON_PLATFORM: &str = "allot-system/omar";
const ROBOTS: &str = "system:serviceaccounts:ci";
const HOUR: i64 = 3600;

/// Gives `loans` three groups, and lets three people sign in.
fn add_groups(api: &mut Fixture, is_external: bool) {
    api.is_external = is_external;
    api.restart();

    let group = |name: &str, role: &str| json!({"kind": "Group", "name": name, "role": role});
    let members = [group("developers", "admin"), group("auditors", "viewer"), group(ROBOTS, "admin")];
    api.put(Project, "loans", json!({"spec": {"members": members, "signInTimeout": "8h"}}));
    api.set_known_people(&[
        seen("jane", "developers", 0),
        seen("omar", "developers", 0),
        seen("ada", "auditors", HOUR),
    ]);
    api.converge();
}

fn seen(user: &str, group: &str, second: i64) -> Value {
    json!({"user": user, "groups": [group], "signedInAt": at(second).to_string()})
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).expect("a time")
}

fn block(user: &str, groups: &[&str]) -> UserBlockSpec {
    UserBlockSpec::new(user, groups.iter().map(|group| (*group).to_owned()).collect())
}

/// Checks the subjects of all bindings of `loans`, apart from its owner and the ServiceAccounts.
#[track_caller]
fn assert_bound(api: &mut Fixture, expected: &[&str]) {
    api.converge();

    let of_team = api.objects.iter().filter(|((_, key), _)| key.name.starts_with("allotment:project:loans:"));
    let subjects = of_team.flat_map(|(_, object)| object["subjects"].as_array().into_iter().flatten());
    let bound: BTreeSet<&str> = subjects.filter_map(|subject| subject["name"].as_str()).collect();
    assert_eq!(bound, expected.iter().copied().chain(["loans", ROBOTS]).collect());
}

#[test]
fn known_people_replace_the_groups_while_a_block_applies() {
    check(|api| {
        add_groups(api, true);
        for name in [IN_TEAM, ON_PLATFORM] {
            assert_bound(api, &["developers", "auditors"]);
            api.set_block(name, Some(block("omar", &[])));
            assert_bound(api, &["jane", "ada"]);
            api.set_block(name, None);
        }
    });
}

#[test]
fn sign_in_gives_and_takes_the_role_of_a_replaced_group() {
    check(|api| {
        add_groups(api, true);
        api.set_block(IN_TEAM, Some(block("omar", &[])));
        assert_bound(api, &["jane", "ada"]);

        api.set_known_people(&[seen("jane", "others", 1), seen("sam", "developers", 1), seen("omar", "auditors", 1)]);

        assert_bound(api, &["sam"]);
    });
}

#[test]
fn person_who_stops_signing_in_loses_the_role_without_another_change() {
    check(|api| {
        add_groups(api, true);
        api.set_block(IN_TEAM, Some(block("omar", &[])));
        api.converge();

        for (deadline, remaining) in [(at(8 * HOUR), &["ada"][..]), (at(9 * HOUR), &[])] {
            let plan = decide_project(&api.snapshot, &key("loans"), api.now).unwrap();
            assert_eq!(plan.not_before, Some(deadline));

            api.now = deadline;
            api.restart();
            assert_bound(api, remaining);
        }
    });
}

#[test]
fn group_stays_if_it_cannot_give_the_blocked_user_a_role() {
    check(|api| {
        add_groups(api, true);
        api.set_block(IN_TEAM, Some(block("omar", &["auditors"])));
        assert_bound(api, &["developers", "ada"]);

        api.set_block(IN_TEAM, Some(block("invited:shop:omar", &[])));
        api.set_block("garden-rival/omar", Some(block("omar", &[])));
        assert_bound(api, &["developers", "auditors"]);
    });
}

#[test]
fn embedded_api_server_keeps_the_groups() {
    check(|api| {
        add_groups(api, false);
        api.set_block(ON_PLATFORM, Some(block("omar", &[])));
        assert_bound(api, &["developers", "auditors"]);
    });
}
