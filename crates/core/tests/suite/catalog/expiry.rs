//! Tests the removal of expired versions over years of simulated time.

use allotment_api::catalog::{Date, RemovedVersion};
use allotment_core::catalog::{
    Parent, PrivateWrite, expire_cloud_profile, expire_private_profile, expired_entries, removed_versions, render,
};
use k8s_openapi::jiff::Timestamp;

use super::{at, parent, private, to_yaml};

const PARENT: &str =
    "{type: t, kubernetes: {versions: [{version: 1.31.0}, {version: 1.30.2, expirationDate: '2026-01-01T00:00:00Z'},
    {version: 1.29.1, expirationDate: '2025-01-01T00:00:00Z'}]},
    machineImages: [{name: i, versions: [{version: '1', expirationDate: '2026-01-01T00:00:00Z'}, {version: '2'}]}]}";
const ADDED: &str =
    "{parent: central, kubernetes: {versions: [{version: 1.30.2, expirationDate: '2027-01-01T00:00:00Z'},
    {version: 1.29.1}]}, machineImages: [{name: i, versions: [{version: '1', expirationDate: '2026-06-01T00:00:00Z'}]},
    {name: own, versions: [{version: '5', expirationDate: '2026-03-01T00:00:00Z'}, {version: '6'}]}]}";

fn paths(removed: &[RemovedVersion]) -> Vec<&str> {
    removed.iter().map(|entry| entry.path.as_str()).collect()
}

#[test]
fn removes_entries_in_date_order() {
    let central = parent(PARENT);
    let mut spec = private(ADDED);
    let mut now = at("2024-06-01T00:00:00Z");
    let mut seen: Vec<(String, Vec<String>)> = Vec::new();
    // Advance the clock only to the requested requeue times.
    loop {
        let expiry = expire_private_profile(&spec, &central, |_, _| Vec::new(), now);
        seen.push((now.to_string(), paths(&expiry.removed).iter().map(|path| (*path).to_owned()).collect()));
        spec = expiry.spec.unwrap_or(spec);
        match expiry.next {
            Some(next) => now = next,
            None => break,
        }
    }
    let expect = [
        ("2024-06-01T00:00:00Z", &[][..]),
        ("2025-01-01T00:00:00Z", &["spec.kubernetes.versions[1.29.1]"]),
        // The grace period starts.
        ("2026-03-01T00:00:00Z", &[]),
        ("2026-03-01T00:00:02Z", &["spec.machineImages[own].versions[5]"]),
        ("2026-06-01T00:00:00Z", &["spec.machineImages[i].versions[1]"]),
        ("2027-01-01T00:00:00Z", &["spec.kubernetes.versions[1.30.2]"]),
    ];
    let seen: Vec<(&str, Vec<&str>)> =
        seen.iter().map(|(at, paths)| (at.as_str(), paths.iter().map(String::as_str).collect())).collect();
    assert_eq!(seen, expect.map(|(at, paths)| (at, paths.to_vec())));
    let remaining = "{parent: central, machineImages: [{name: own, versions: [{version: '6'}]}]}";
    assert_eq!(to_yaml(&spec), to_yaml(&private(remaining)), "empty images and an empty kubernetes field are removed");
}

#[test]
fn keeps_added_image_version_while_in_use() {
    let central = parent(PARENT);
    let now = at("2028-01-01T00:00:00Z");
    let shoots_using =
        |_: &str, version: &str| if version == "5" { vec!["s1".to_owned(), "s2".to_owned()] } else { Vec::new() };
    let expiry = expire_private_profile(&private(ADDED), &central, shoots_using, now);
    let remaining = expiry.spec.expect("some versions were removed");
    assert_eq!(
        to_yaml(&remaining.machine_images),
        to_yaml(
            &private(
                "{parent: central, machineImages: [{name: own, versions: [{version: '5',
            expirationDate: '2026-03-01T00:00:00Z'}, {version: '6'}]}]}"
            )
            .machine_images
        )
    );
    let in_use: Vec<(&str, &str, &[String])> = expiry
        .in_use
        .iter()
        .map(|entry| (entry.path.as_str(), entry.expired_at.text(), entry.shoots.as_slice()))
        .collect();
    let shoots = ["s1".to_owned(), "s2".to_owned()];
    assert_eq!(in_use, [("spec.machineImages[own].versions[5]", "2026-03-01T00:00:00Z", shoots.as_slice())]);
    assert_eq!(render(&central, &remaining).faults, []);
    // An extension is removed even while in use, because the parent still has the version.
    let all = |_: &str, _: &str| shoots.to_vec();
    let expiry = expire_private_profile(&private(ADDED), &central, all, now);
    assert!(paths(&expiry.removed).contains(&"spec.machineImages[i].versions[1]"));
}

#[test]
fn keeps_last_version_for_unpinned_image() {
    let spec = private(
        "{parent: central, machineImages: [{name: own, versions: [{version: '5', expirationDate: '2026-03-01T00:00:00Z'},
        {version: '6', expirationDate: '2026-04-01T00:00:00Z'}]}, {name: i, versions: [{version: '9',
        expirationDate: '2026-03-01T00:00:00Z'}]}]}",
    );
    let central = parent(PARENT);
    let check = |now: &str, usage: &'static [(&str, &str)], removed: &[&str]| {
        let shoots_using = |image: &str, version: &str| {
            usage.iter().filter(|used| **used == (image, version)).map(|_| "s".to_owned()).collect::<Vec<_>>()
        };
        let expiry = expire_private_profile(&spec, &central, shoots_using, at(now));
        assert_eq!(paths(&expiry.removed), removed, "{now}, {usage:?}");
        let in_use = |image: &str, version: &str| usage.contains(&(image, version));
        let write = PrivateWrite { parent: &central, old: Some(&spec), removed: &[], in_use: &in_use, now: at(now) };
        let expired: Vec<String> = expired_entries(&spec, &write).iter().map(ToString::to_string).collect();
        assert_eq!(expired, removed, "applied again: {now}, {usage:?}");
    };
    let [five, six, nine] = ["own].versions[5]", "own].versions[6]", "i].versions[9]"]
        .map(|path| -> &'static str { format!("spec.machineImages[{path}").leak() });
    let unpinned = &[("own", ""), ("i", "")];
    // Another version remains, in the private profile or its parent.
    check("2026-03-02T00:00:00Z", unpinned, &[nine, five]);
    check("2027-01-01T00:00:00Z", unpinned, &[nine]);
    check("2027-01-01T00:00:00Z", &[("own", ""), ("own", "6")], &[nine, five]);
    check("2027-01-01T00:00:00Z", &[], &[nine, five, six]);
}

#[test]
fn waits_for_grace_period() {
    let central = parent(PARENT);
    let check = |now: &str, used_version: &str, is_removed: bool, is_in_use: bool| {
        let shoots_using =
            |_: &str, version: &str| if version == used_version { vec!["s".to_owned()] } else { Vec::new() };
        let expiry = expire_private_profile(&private(ADDED), &central, shoots_using, at(now));
        let path = "spec.machineImages[own].versions[5]";
        assert_eq!(paths(&expiry.removed).contains(&path), is_removed, "{now}");
        assert_eq!(expiry.in_use.iter().any(|entry| entry.path == path), is_in_use, "{now}");
    };
    check("2026-03-01T00:00:00Z", "", false, false);
    check("2026-03-01T00:00:01.999Z", "", false, false);
    // A Shoot was stored during the grace period.
    check("2026-03-01T00:00:01.999Z", "5", false, true);
    check("2026-03-01T00:00:02Z", "5", false, true);
    check("2026-03-01T00:00:02Z", "", true, false);
}

#[test]
fn parent_version_outlives_all_extensions() {
    let central = parent(PARENT);
    let (first, second) = (private(ADDED), private(&ADDED.replace("2027-01-01", "2030-01-01")));
    let check = |now: &str, used: &str, removed: &[&str], next: Option<&str>| {
        let expiry = expire_cloud_profile(&central, [&first, &second], |key| key.to_string() == used, at(now));
        assert_eq!(paths(&expiry.removed), removed, "{now}");
        assert_eq!(expiry.next, next.map(|text| text.parse::<Timestamp>().expect("a time")), "{now}");
        if let Some(remaining) = expiry.spec {
            let remaining = Parent::new("central", remaining);
            for profile in [&first, &second] {
                let profile = expire_private_profile(profile, &central, |_, _| Vec::new(), at(now)).spec;
                assert_eq!(render(&remaining, &profile.expect("the extension also expired")).faults, [], "{now}");
            }
        }
    };
    check("2024-06-01T00:00:00Z", "", &[], Some("2025-01-01T00:00:00Z"));
    check("2025-06-01T00:00:00Z", "", &["spec.kubernetes.versions[1.29.1]"], Some("2026-06-01T00:00:00Z"));
    check("2025-06-01T00:00:00Z", "spec.kubernetes.versions[1.29.1]", &[], Some("2026-06-01T00:00:00Z"));
    let all =
        ["spec.kubernetes.versions[1.29.1]", "spec.kubernetes.versions[1.30.2]", "spec.machineImages[i].versions[1]"];
    check("2029-12-31T00:00:00Z", "", &[all[0], all[2]], Some("2030-01-01T00:00:00Z"));
    check("2030-01-01T00:00:00Z", "", &[all[0], all[2]], Some("2030-01-01T00:00:02Z"));
    check("2030-01-01T00:00:01Z", all[1], &[all[0], all[2]], None);
    check("2030-01-01T00:00:02Z", "", &all, None);
}

/// Duplicates occur only in objects that bypassed admission.
#[test]
fn duplicate_version_expires_at_later_date() {
    let check = |dates: [&str; 2], expect: bool| {
        let entry = |date: &str| match date {
            "" => "{version: 1.30.0}".to_owned(),
            date => format!("{{version: 1.30.0, expirationDate: '{date}'}}"),
        };
        let versions = dates.map(entry).join(", ");
        let now = at("2030-01-01T00:00:00Z");
        let central = parent(&format!("{{type: t, kubernetes: {{versions: [{versions}]}}}}"));
        let expiry = expire_cloud_profile(&central, [], |_| false, now);
        assert_eq!(!expiry.removed.is_empty(), expect, "{dates:?}");
        if expect {
            assert_eq!(expiry.removed[0].expired_at.text(), "2026-01-01T00:00:00Z");
        }
        let images = versions.replace("1.30.0", "'1'");
        let central = parent("{type: t}");
        let spec = private(&format!(
            "{{parent: central, machineImages: [{{name: i, versions: [{images}]}}, {{name: i, versions: [{{version: '2'}}]}}]}}"
        ));
        let expiry = expire_private_profile(&spec, &central, |_, _| Vec::new(), now);
        assert_eq!(expiry.spec.is_some(), expect, "{dates:?}");
    };
    check(["2024-01-01T00:00:00Z", "2026-01-01T00:00:00Z"], true);
    check(["2026-01-01T00:00:00Z", "2024-01-01T00:00:00Z"], true);
    check(["2024-01-01T00:00:00Z", "2099-01-01T00:00:00Z"], false);
    check(["2099-01-01T00:00:00Z", "2024-01-01T00:00:00Z"], false);
    check(["2024-01-01T00:00:00Z", ""], false);
    check(["", "2024-01-01T00:00:00Z"], false);
    check(["2024-01-01T00:00:00Z", "yesterday"], false);
}

#[test]
fn records_later_date_of_duplicate_version() {
    let central =
        parent("{type: t, kubernetes: {versions: [{version: 1.30.0, expirationDate: '2028-01-01T00:00:00Z'}]}}");
    let (early, late) = ("2024-01-01T00:00:00Z", "2026-01-01T00:00:00Z");
    for dates in [[early, late], [late, early]] {
        let versions = dates.map(|date| format!("{{version: 1.30.0, expirationDate: '{date}'}}")).join(", ");
        let spec = private(&format!("{{parent: central, kubernetes: {{versions: [{versions}]}}}}"));
        let expiry = expire_private_profile(&spec, &central, |_, _| Vec::new(), at("2030-01-01T00:00:00Z"));
        let known =
            expiry.removed.iter().map(|record| (record.expired_at.text(), record.own_date.as_ref().map(Date::text)));
        assert_eq!(known.collect::<Vec<_>>(), [("2028-01-01T00:00:00Z", Some(late))], "{dates:?}");
    }
}

#[test]
fn deduplicates_and_limits_removal_records() {
    let removed = |number: usize, day: usize| RemovedVersion {
        path: format!("spec.kubernetes.versions[1.{number}.0]"),
        version: format!("1.{number}.0"),
        expired_at: Date::new("2026-01-01T00:00:00Z"),
        own_date: None,
        removed_at: Date::new(format!("20{:02}-01-{:02}T00:00:00Z", 26 + day / 28, day % 28 + 1)),
    };
    let again = removed_versions(&[removed(1, 0), removed(2, 0)], &[removed(1, 5)]);
    assert_eq!(again, [removed(1, 5), removed(2, 0)]);
    let many: Vec<RemovedVersion> = (0..1_500).map(|number| removed(number, number)).collect();
    let kept = removed_versions(&many[..700], &many[700..]);
    assert_eq!(kept.len(), 1_000);
    assert!(kept.iter().all(|entry| entry.removed_at.at() >= many[500].removed_at.at()));
}
