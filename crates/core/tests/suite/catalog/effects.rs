//! Tests the effects of a CloudProfile change on private profiles that remain valid.

use allotment_core::catalog::{Effect, Parent, effects};
use allotment_core::write::ObjectKey;

use super::{at, parent, private};

const BEFORE: &str = "{type: t, kubernetes: {versions: [{version: 1.31.0}, {version: 1.30.2}]},
    machineImages: [{name: i, versions: [{version: '1', architectures: [arm64], expirationDate: '2027-01-01T00:00:00Z'},
    {version: '2'}]}], machineTypes: [{name: small, cpu: '2', gpu: '0', memory: 8Gi}], regions: [{name: here}]}";

/// Asserts the effects on one private profile in January 2026.
#[track_caller]
fn check(after: &str, child: &str, expect: &[(&str, Effect)]) {
    let (before, after): (Parent, Parent) = (parent(BEFORE), parent(after));
    let (key, child) = (ObjectKey::new("team", "mine"), private(child));
    let result = effects(&before, &after, [(&key, &child)], at("2026-01-15T00:00:00Z"));
    let actual: Vec<(&str, Effect)> = result.keys().map(|(path, effect)| (path.as_str(), *effect)).collect();
    assert_eq!(actual, expect, "{child:?}");
    assert!(result.values().all(|children| *children == [&key]));
}

#[test]
fn reports_new_conflicts() {
    let child = "{parent: central, machineTypes: [{name: large, cpu: '16', gpu: '0', memory: 64Gi}]}";
    let large = |cpu: &str| {
        BEFORE.replace(
            "machineTypes: [",
            &format!("machineTypes: [{{name: large, cpu: '{cpu}', gpu: '0', memory: 65536Mi}}, "),
        )
    };
    check(&large("12"), child, &[("spec.machineTypes[large]", Effect::Overruled)]);
    check(&large("16"), child, &[]);
    check(&large("12"), "{parent: central}", &[]);
    // Existing conflicts are not reported again.
    let other = "{parent: central, machineTypes: [{name: small, cpu: '4', gpu: '0', memory: 8Gi}]}";
    check(&BEFORE.replace("memory: 8Gi", "memory: 9Gi"), other, &[]);
    check(&BEFORE.replace("memory: 8Gi", "memory: 8192Mi"), other, &[]);
    check(&BEFORE.replace("cpu: '2'", "cpu: '4'"), other, &[]);
    // The overruled entry takes effect once the parent drops its own.
    let without = BEFORE.replace("machineTypes: [{name: small, cpu: '2', gpu: '0', memory: 8Gi}], ", "");
    check(&without, other, &[("spec.machineTypes[small]", Effect::StandsAlone)]);
    check(&without, "{parent: central, machineTypes: [{name: small, cpu: '2', gpu: '0', memory: 8Gi}]}", &[]);
}

#[test]
fn reports_redefined_region_dropped_by_parent() {
    let with_regions = |regions: &str| BEFORE.replace("[{name: here}]", regions);
    let before = "[{name: here}, {name: there, zones: [{name: a, unavailableMachineTypes: [small]}]}]";
    let (with, without) = (parent(&with_regions(before)), parent(BEFORE));
    let key = ObjectKey::new("team", "mine");
    let effects_of = |zones: &str| {
        let child = private(&format!("{{parent: central, regions: [{{name: there, zones: [{zones}]}}]}}"));
        let result = effects(&with, &without, [(&key, &child)], at("2026-01-15T00:00:00Z"));
        result.into_keys().collect::<Vec<_>>()
    };
    assert_eq!(effects_of("{name: a}"), [("spec.regions[there]".to_owned(), Effect::StandsAlone)]);
    assert_eq!(effects_of("{name: a, unavailableMachineTypes: [small]}"), []);
}

#[test]
fn reports_extended_version_dropped_by_parent() {
    let dropped = BEFORE.replace("{version: '1', architectures: [arm64], expirationDate: '2027-01-01T00:00:00Z'},", "");
    let path = "spec.machineImages[i].versions[1]";
    let extends =
        |rest: &str| format!("{{parent: central, machineImages: [{{name: i, versions: [{{version: '1'{rest}}}]}}]}}");
    check(&dropped, &extends(", expirationDate: '2028-01-01T00:00:00Z'"), &[(path, Effect::StandsAlone)]);
    check(&dropped, &extends(", expirationDate: '2028-01-01T00:00:00Z', architectures: [arm64]"), &[]);
    check(&dropped, "{parent: central}", &[]);
}

#[test]
fn reports_versions_that_expire_in_parent() {
    let ended = BEFORE.replace("{version: 1.30.2}", "{version: 1.30.2, expirationDate: '2026-01-14T00:00:00Z'}");
    let extends = |date: &str| {
        format!("{{parent: central, kubernetes: {{versions: [{{version: 1.30.2, expirationDate: '{date}'}}]}}}}")
    };
    let path = "spec.kubernetes.versions[1.30.2]";
    check(&ended, &extends("2026-02-01T00:00:00Z"), &[(path, Effect::GivesLonger)]);
    check(&ended, &extends("2026-01-15T00:00:00Z"), &[(path, Effect::Goes)]);
    check(&ended, "{parent: central}", &[]);
    // The parent adds an expired version that the private profile defines without a date.
    let child = "{parent: central, machineImages: [{name: i, versions: [{version: '3'}]}]}";
    let added =
        BEFORE.replace("{version: '2'}", "{version: '2'}, {version: '3', expirationDate: '2026-01-01T00:00:00Z'}");
    check(&added, child, &[("spec.machineImages[i].versions[3]", Effect::Goes)]);
    let ends_later = BEFORE.replace("{version: 1.30.2}", "{version: 1.30.2, expirationDate: '2026-01-16T00:00:00Z'}");
    check(&ends_later, &extends("2026-02-01T00:00:00Z"), &[]);
}
