//! Tests the validation of both kinds of profile.

use allotment_api::catalog::{Date, PrivateCloudProfileSpec, RemovedVersion};
use allotment_core::catalog::{
    Parent, PrivateWrite, ValidationResult, expire_private_profile, removed_by_write, removed_versions, required_verbs,
    validate_cloud_profile, validate_private_profile, without_expired,
};
use k8s_openapi::jiff::{Span, Timestamp};
use proptest::prelude::*;

use super::{at, cloud, create, parent, private, to_yaml};

const NOW: &str = "2026-06-01T00:00:00Z";
const PARENT: &str =
    "{type: t, kubernetes: {versions: [{version: 1.31.0}, {version: 1.30.2, expirationDate: '2026-07-01T00:00:00Z'}]},
    machineImages: [{name: i, versions: [{version: '1', expirationDate: '2026-07-01T00:00:00Z'}, {version: '2'}]}]}";

fn messages(report: &ValidationResult) -> Vec<String> {
    report.errors.iter().map(ToString::to_string).collect()
}

#[test]
fn rejects_unprintable_field_names_at_every_level() {
    let unprintable = "Invalid value: \"a\\\\u{1b}[2J\": field names must not contain unprintable characters";
    let check = |path: &str, entries: &str| {
        check_both(&entries.replace("BAD", "\"a\\e[2J\": 1"), &[&format!("{path}: {unprintable}")]);
    };
    check("spec", "more: {inner: [{BAD}]}");
    check("spec", "BAD");
    check("spec.limits", "limits: {BAD}");
    check("spec.machineImages[i]", "machineImages: [{name: i, BAD, versions: [{version: '1'}]}]");
    check("spec.machineImages[i].versions[1]", "machineImages: [{name: i, versions: [{version: '1', BAD}]}]");
    let runtimes = "machineImages: [{name: i, versions: [{version: '1', cri: [{name: c, BAD}]}]}]";
    check("spec.machineImages[i].versions[1].cri[c]", runtimes);
    check("spec.machineTypes[m]", "machineTypes: [{name: m, cpu: 1, memory: 1Gi, BAD}]");
    let storage = "machineTypes: [{name: m, cpu: 1, memory: 1Gi, storage: {class: c, type: t, size: 1Gi, BAD}}]";
    check("spec.machineTypes[m].storage", storage);
    check("spec.volumeTypes[v]", "volumeTypes: [{name: v, class: c, BAD}]");
    check("spec.regions[r]", "regions: [{name: r, BAD}]");
    check("spec.regions[r].zones[z]", "regions: [{name: r, zones: [{name: z, BAD}]}]");
    check("spec.regions[r].accessRestrictions[a]", "regions: [{name: r, accessRestrictions: [{name: a, BAD}]}]");
    let long = format!("{}: 1", "x".repeat(254));
    let preview = "x".repeat(32);
    let expect = format!(
        "spec: Invalid value: \"{preview}…\": field names must be no longer than 253 bytes: choose a shorter one"
    );
    check_both(&long, &[&expect]);

    // Fields and versions that only a CloudProfile can define.
    let cloud_errors = |entries: &str| {
        let spec = format!("{{type: t, {}}}", entries.replace("BAD", "\"a\\e[2J\": 1"));
        messages(&validate_cloud_profile(&cloud(&spec), None, at(NOW)))
    };
    assert_eq!(cloud_errors("kubernetes: {BAD}"), [format!("spec.kubernetes: {unprintable}")]);
    assert_eq!(
        cloud_errors("kubernetes: {versions: [{version: 1.30.1, BAD}]}"),
        [format!("spec.kubernetes.versions[1.30.1]: {unprintable}")]
    );
    assert_eq!(cloud_errors("seedSelector: {BAD}"), [format!("spec.seedSelector: {unprintable}")]);
    let bastion = "machineTypes: [{name: m, cpu: 1, memory: 1Gi}], bastion: {machineType: {name: m}, BAD}";
    assert_eq!(cloud_errors(bastion), [format!("spec.bastion: {unprintable}")]);
    assert_eq!(cloud_errors("providerConfig: {BAD}"), [""; 0]);
}

#[test]
fn validates_bastion_references() {
    let check = |bastion: &str, expect: &[&str]| {
        let text = format!(
            "{{type: t, machineTypes: [{{name: m, cpu: 1, memory: 1Gi}}, {{name: arm, cpu: 1, memory: 1Gi, architecture: arm64}}],
            machineImages: [{{name: i, versions: [{{version: '1', architectures: [amd64, arm64]}}, {{version: '2'}}]}}, {{name: j,
            versions: [{{version: '1'}}]}}], bastion: {bastion}}}"
        );
        assert_eq!(messages(&validate_cloud_profile(&cloud(&text), None, at(NOW))), expect, "{bastion}");
    };
    check("{machineType: {name: m}}", &[]);
    check("{machineImage: {name: i}}", &[]);
    check("{machineType: {name: arm}, machineImage: {name: i}}", &[]);
    check("{machineType: {name: arm}, machineImage: {name: i, version: '1'}}", &[]);
    check("{}", &["spec.bastion: Required value: set machineType, machineImage or both, or remove bastion"]);
    check(
        "{machineType: {name: q}, machineImage: {name: k, version: '1'}}",
        &[
            "spec.bastion.machineType.name: Invalid value: \"q\": is not in spec.machineTypes: add it there or \
             choose a listed one",
            "spec.bastion.machineImage.name: Invalid value: \"k\": is not in spec.machineImages: add it there or \
             choose a listed one",
        ],
    );
    check(
        "{machineImage: {name: i, version: '3'}}",
        &["spec.bastion.machineImage.version: Invalid value: \"3\": has no entry in spec.machineImages: add it \
             there, choose a listed version, or omit the version"],
    );
    check(
        "{machineType: {name: arm}, machineImage: {name: i, version: '2'}}",
        &["spec.bastion.machineImage.version: Invalid value: \"2\": does not support arm64, which machine type \
             \"arm\" requires: choose another one"],
    );
    check(
        "{machineType: {name: arm}, machineImage: {name: j}}",
        &["spec.bastion.machineImage.name: Invalid value: \"j\": does not support arm64, which machine type \
             \"arm\" requires: choose another one"],
    );
    // A preexisting error does not block updates.
    let previous = cloud("{type: t, bastion: {machineType: {name: q}}}");
    let report = validate_cloud_profile(
        &cloud("{type: t, limits: {maxNodesTotal: 3}, bastion: {machineType: {name: q}}}"),
        Some(&previous),
        at(NOW),
    );
    assert!(
        report.errors.is_empty()
            && report.warnings[0].ends_with("allowed because the stored object has the same error"),
        "{report:?}"
    );
}

#[test]
fn warns_about_unknown_unavailable_types() {
    let zones =
        "regions: [{name: r, zones: [{name: z, unavailableMachineTypes: [m, q, o], unavailableVolumeTypes: [v]}]}]";
    let path = "spec.regions[r].zones[z]";
    let expected = [
        format!("{path}.unavailableMachineTypes: the profile has no machine type q, o"),
        format!("{path}.unavailableVolumeTypes: the profile has no volume type v"),
    ];
    let machine = "machineTypes: [{name: m, cpu: 1, memory: 1Gi}]";
    let report = validate_cloud_profile(&cloud(&format!("{{type: t, {machine}, {zones}}}")), None, at(NOW));
    assert_eq!((messages(&report).len(), report.warnings), (0, expected.to_vec()));
    // A private profile's zone can refer to a type of the parent.
    let central = parent(&format!("{{type: t, {machine}}}"));
    let report = validate_private_profile(&private(&format!("{{parent: central, {zones}}}")), &create(&central, NOW));
    assert_eq!((messages(&report).len(), report.warnings), (0, expected.to_vec()));
    let valid =
        format!("{{type: t, {machine}, regions: [{{name: r, zones: [{{name: z, unavailableMachineTypes: [m]}}]}}]}}");
    assert_eq!(validate_cloud_profile(&cloud(&valid), None, at(NOW)).warnings, [""; 0]);
}

/// Asserts that both kinds of profile reject `entries` with the same errors.
#[track_caller]
fn check_both(entries: &str, expect: &[&str]) {
    let report = validate_cloud_profile(&cloud(&format!("{{type: t, {entries}}}")), None, at(NOW));
    assert_eq!(messages(&report), expect, "{entries}");
    let central = parent("{type: t}");
    let report = validate_private_profile(&private(&format!("{{parent: central, {entries}}}")), &create(&central, NOW));
    assert_eq!(messages(&report), expect, "{entries}");
}

#[test]
fn reports_field_cause_and_fix() {
    check_both(
        "machineTypes: [{name: a/b, cpu: 1, memory: 1Gi}, {cpu: 1, memory: 1Gi}, {name: c, cpu: x, gpu: -1},
          {name: d, cpu: 1, memory: 1Gi, architecture: riscv, storage: {class: c, size: 1Gi, minSize: 1Gi}}]",
        &[
            "spec.machineTypes[0].name: Invalid value: \"a/b\": must not contain '/': choose a name without it",
            "spec.machineTypes[1].name: Required value: must be set for every entry",
            "spec.machineTypes[c].cpu: Invalid value: \"x\": must be a quantity, such as 4, 500m or 8Gi",
            "spec.machineTypes[c].memory: Required value: must be set for every machine type",
            "spec.machineTypes[c].gpu: Invalid value: \"-1\": must not be negative",
            "spec.machineTypes[d].architecture: Unsupported value: \"riscv\": supported values: \"amd64\", \"arm64\"",
            "spec.machineTypes[d].storage.type: Required value: must be set if storage is set",
            "spec.machineTypes[d].storage: Required value: set either size or minSize",
        ],
    );
    check_both(
        "volumeTypes: [{name: v}, {name: w, class: c, minSize: big}], regions: [{name: r, zones: [{name: z}, {name: z}],
          labels: {'a b': c}}, {name: r}]",
        &[
            "spec.volumeTypes[v].class: Required value: specify a class, such as standard or premium",
            "spec.volumeTypes[w].minSize: Invalid value: \"big\": must be a quantity, such as 4, 500m or 8Gi",
            "spec.regions[r].zones[1].name: Duplicate value: \"z\": must be unique: remove one of the entries",
            "spec.regions[r].labels[a b]: Invalid value: \"a b\": name part must consist of alphanumeric characters, '-', '_' or '.', \
             and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for \
             validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')",
            "spec.regions[1].name: Duplicate value: \"r\": must be unique: remove one of the entries",
        ],
    );
    check_both(
        "machineImages: [{name: i, updateStrategy: never, versions: [{version: latest}, {version: '1', cri: [{name: c}, {name: c}],
          architectures: [amd64, amd64], kubeletVersionConstraint: new, classification: old}]}]",
        &[
            "spec.machineImages[i].updateStrategy: Unsupported value: \"never\": supported values: \"major\", \"minor\", \"patch\"",
            "spec.machineImages[i].versions[latest].version: Invalid value: \"latest\": must be a version, such as \
             \"15.4\" or \"15.4.20220818\", with an optional pre-release or build suffix",
            "spec.machineImages[i].versions[1].classification: Unsupported value: \"old\": supported values: \"unavailable\", \
             \"preview\", \"supported\", \"deprecated\", \"expired\"",
            "spec.machineImages[i].versions[1].architectures[1]: Duplicate value: \"amd64\"",
            "spec.machineImages[i].versions[1].cri[1].name: Duplicate value: \"c\": must be unique: remove one of \
             the entries",
            "spec.machineImages[i].versions[1].kubeletVersionConstraint: Invalid value: \"new\": must be a version \
             constraint, such as \"< 1.26\" or \">= 1.25, < 1.28\"",
        ],
    );
    check_both(
        "limits: {maxNodesTotal: 0}",
        &["spec.limits.maxNodesTotal: Invalid value: 0: must be at least 1; omit it for no limit"],
    );
}

#[test]
fn ca_bundle_error_hides_contents() {
    let key = "-----BEGIN PRIVATE KEY-----\\nc2VjcmV0\\n-----END PRIVATE KEY-----\\n";
    let report = validate_cloud_profile(&cloud(&format!("{{type: t, caBundle: \"{key}\"}}")), None, at(NOW));
    assert_eq!(
        messages(&report),
        ["spec.caBundle: Invalid value: block 1 contains a PRIVATE KEY, but only CERTIFICATE blocks are allowed: \
          remove it"]
    );
    let central = parent("{type: t}");
    let added = private(&format!("{{parent: central, caBundle: \"{key}\"}}"));
    assert_eq!(messages(&validate_private_profile(&added, &create(&central, NOW))).len(), 1);
}

#[test]
fn validates_cloud_profile_type_versions_and_dates() {
    let check = |text: &str, errors: &[&str], warnings: &[&str]| {
        let report = validate_cloud_profile(&cloud(text), None, at(NOW));
        assert_eq!((messages(&report), report.warnings), (errors.map_owned(), warnings.map_owned()), "{text}");
    };
    check("{}", &["spec.type: Required value: specify the provider type, such as aws, azure or gcp"], &[]);
    let full = |version: &str| {
        format!(
            "spec.kubernetes.versions[{version}].version: Invalid value: \"{version}\": must have the form \
             major.minor.patch, such as \"1.30.2\""
        )
    };
    let versions = "{type: t, kubernetes: {versions: [{version: '1.30'}, {version: v1.30.2}, {version: 1.30.2-rc.1}]}}";
    check(versions, &[&full("1.30"), &full("v1.30.2"), &full("1.30.2-rc.1")], &[]);
    let past = "{type: t, kubernetes: {versions: [{version: 1.31.0}, {version: 1.30.2, expirationDate: '2026-01-01T00:00:00Z'}]}}";
    let expected = "spec.kubernetes.versions[1.30.2].expirationDate: 2026-01-01T00:00:00Z is in the past: new Shoots \
                    on this profile cannot use 1.30.2";
    check(past, &[], &[expected]);
    let again = validate_cloud_profile(&cloud(past), Some(&cloud(past)), at(NOW));
    assert_eq!(again, ValidationResult::default(), "an unchanged date causes no warning");
}

/// Conversion of expected messages to owned strings.
trait MapOwned {
    fn map_owned(&self) -> Vec<String>;
}

impl MapOwned for [&str] {
    fn map_owned(&self) -> Vec<String> {
        self.iter().map(|text| (*text).to_owned()).collect()
    }
}

#[track_caller]
fn check_private(text: &str, old: Option<&str>, expect: &[&str]) {
    let (central, old) = (parent(PARENT), old.map(private));
    let write = PrivateWrite { old: old.as_ref(), ..create(&central, NOW) };
    assert_eq!(messages(&validate_private_profile(&private(text), &write)), expect.map_owned(), "{text}");
}

#[test]
fn rejects_inherited_fields() {
    let inherited = |field: &str| {
        format!("spec.{field}: Forbidden: {field} is inherited from the parent CloudProfile: remove this field")
    };
    check_private(
        "{parent: central, type: t, providerConfig: {}, seedSelector: {}, bastion: {}, more: kept}",
        None,
        &[&inherited("bastion"), &inherited("providerConfig"), &inherited("seedSelector"), &inherited("type")],
    );
    check_private(
        "{parent: central, kubernetes: {versions: [{version: 1.30.2, classification: supported, lifecycle: []}]},
          machineImages: [{name: i}]}",
        None,
        &[
            "spec.kubernetes.versions[1.30.2].classification: Forbidden: only expirationDate may be set for a \
             version of the parent: remove this field",
            "spec.kubernetes.versions[1.30.2].lifecycle: Forbidden: only expirationDate may be set for a version of \
             the parent: remove this field",
            "spec.machineImages[i].versions: Required value: list the versions to add or extend, or remove the image",
        ],
    );
}

#[test]
fn parent_must_be_immutable_cloud_profile() {
    check_private("{parent: {kind: CloudProfile, name: central}}", Some("{parent: central}"), &[]);
    check_private("{parent: {name: central}}", Some("{parent: {kind: CloudProfile, name: central}}"), &[]);
    check_private("{}", None, &["spec.parent: Required value: specify the CloudProfile to extend"]);
    check_private(
        "{parent: {kind: PrivateCloudProfile, name: central}}",
        None,
        &["spec.parent.kind: Invalid value: \"PrivateCloudProfile\": multi-level inheritance is not supported: \
             specify a CloudProfile"],
    );
    check_private(
        "{parent: other}",
        Some("{parent: {name: central}}"),
        &["spec.parent: Invalid value: \"other\": is immutable and must remain \"central\": create a new \
           profile to use another parent"],
    );
}

pub(super) fn with_kubernetes(version: &str, date: &str) -> String {
    format!("{{parent: central, kubernetes: {{versions: [{{version: {version}, expirationDate: '{date}'}}]}}}}")
}

#[test]
fn new_dates_must_extend_parent() {
    let never = "spec.kubernetes.versions[1.31.0].expirationDate: Invalid value: \"2027-01-01T00:00:00Z\": \
                 CloudProfile \"central\" lists 1.31.0 without a date, so it never expires: remove the date";
    check_private(&with_kubernetes("1.31.0", "2027-01-01T00:00:00Z"), None, &[never]);
    let shorter = "spec.kubernetes.versions[1.30.2].expirationDate: Invalid value: \"2026-06-30T00:00:00Z\": \
                   CloudProfile \"central\" offers this version until 2026-07-01T00:00:00Z, and a date can only be \
                   extended: choose a later one";
    check_private(&with_kubernetes("1.30.2", "2026-06-30T00:00:00Z"), None, &[shorter]);
    check_private(&with_kubernetes("1.30.2", "2026-07-01T00:00:00Z"), None, &[]);
    check_private(&with_kubernetes("1.30.2", "2027-07-01T00:00:00Z"), None, &[]);
    // Stored dates pass even if the parent's date has become later. Reformatting a date does not make it new.
    check_private(
        &with_kubernetes("1.31.0", "2027-01-01T00:00:00Z"),
        Some(&with_kubernetes("1.31.0", "2027-01-01T01:00:00+01:00")),
        &[],
    );
    check_private(
        &with_kubernetes("1.30.2", "2026-06-30T00:00:00Z"),
        Some(&with_kubernetes("1.30.2", "2026-06-30T00:00:00Z")),
        &[],
    );
    check_private(
        &with_kubernetes("1.30.2", "2026-06-30T00:00:00Z"),
        Some(&with_kubernetes("1.30.2", "2026-06-29T00:00:00Z")),
        &[shorter],
    );
    check_private(
        "{parent: central, machineImages: [{name: i, versions: [{version: '2', expirationDate: '2027-01-01T00:00:00Z'},
          {version: '3', expirationDate: '2026-05-31T23:59:59Z'}]}]}",
        None,
        &[
            "spec.machineImages[i].versions[2].expirationDate: Invalid value: \"2027-01-01T00:00:00Z\": CloudProfile \
             \"central\" lists 2 without a date, so it never expires: remove the date",
            "spec.machineImages[i].versions[3].expirationDate: Invalid value: \"2026-05-31T23:59:59Z\": is in the \
             past: choose a future date or remove the version",
        ],
    );
}

const PAST: &str = "2026-05-01T00:00:00Z";

pub(super) fn image(version: &str, date: &str) -> String {
    format!(
        "{{parent: central, machineImages: [{{name: own, versions: [{{version: '{version}', expirationDate: '{date}'}}]}}]}}"
    )
}

#[test]
fn reapply_drops_expired_entries() {
    let central: Parent = parent(&PARENT.replace("2026-07-01", "2026-04-01"));
    let removed = [RemovedVersion {
        path: "spec.machineImages[own].versions[5]".to_owned(),
        version: "5".to_owned(),
        expired_at: Date::new(PAST),
        own_date: None,
        removed_at: Date::new("2026-05-02T00:00:00Z"),
    }];
    let check = |text: &str, old: Option<&str>, removed: &[RemovedVersion], used: bool, expect: Option<&str>| {
        let old = old.map(private);
        let write = PrivateWrite { old: old.as_ref(), removed, in_use: &|_, _| used, ..create(&central, NOW) };
        let remaining = without_expired(&private(text), &write);
        assert_eq!(remaining.as_ref().map(to_yaml), expect.map(|text| to_yaml(&private(text))), "{text}");
        let errors = validate_private_profile(remaining.as_ref().unwrap_or(&private(text)), &write).errors;
        (remaining, errors.len())
    };
    let empty = Some("{parent: central}");
    let (text, kubernetes) = (image("5", PAST), with_kubernetes("1.30.2", PAST));
    assert_eq!(check(&text, Some(&text), &[], false, empty).1, 0);
    assert_eq!(check(&kubernetes, Some(&kubernetes), &[], false, empty).1, 0);
    assert_eq!(check(&text, Some("{parent: central}"), &removed, false, empty).1, 0);
    // Without a removal record, the past date counts as new.
    assert_eq!(check(&text, Some("{parent: central}"), &[], false, None).1, 1);
    assert_eq!(check(&text, None, &[], false, None).1, 1);
    // A different date counts as new.
    assert_eq!(check(&image("5", "2026-05-01T00:00:01Z"), Some(&text), &removed, false, None).1, 1);
    // A Shoot uses the version.
    assert_eq!(check(&text, Some(&text), &[], true, None).1, 0);
    assert_eq!(check(&kubernetes, Some(&kubernetes), &[], true, empty).1, 0);
}

/// Expires a version with the given private and parent dates. Returns the parent and the removal records.
fn expire_and_record(private_date: &str, parent_date: &str) -> (Parent, Vec<RemovedVersion>) {
    let central = parent(&format!(
        "{{type: t, kubernetes: {{versions: [{{version: 1.30.2, expirationDate: '{parent_date}'}}]}}}}"
    ));
    let expiry = expire_private_profile(
        &private(&with_kubernetes("1.30.2", private_date)),
        &central,
        |_, _| Vec::new(),
        at(NOW),
    );
    let stored = private("{parent: central}");
    assert_eq!(expiry.spec.as_ref(), Some(&stored));
    // Admission and the controller produce the same records.
    let before = private(&with_kubernetes("1.30.2", private_date));
    let write = PrivateWrite { old: Some(&before), ..create(&central, NOW) };
    assert_eq!(removed_by_write(&before, &write), expiry.removed);
    assert_eq!(removed_by_write(&stored, &write), expiry.removed);
    // Round-trip the records through the annotation format.
    let text = serde_json::to_string(&removed_versions(&[], &expiry.removed)).expect("JSON");
    (central, serde_json::from_str(&text).expect("a list"))
}

#[test]
fn removal_record_matches_only_own_and_effective_date() {
    let check = |private_date: &str, parent_date: &str, reapplied: &[(&str, bool)]| {
        let (central, removed) = expire_and_record(private_date, parent_date);
        let stored = private("{parent: central}");
        for (date, is_known) in reapplied {
            let write = PrivateWrite { old: Some(&stored), removed: &removed, ..create(&central, NOW) };
            let manifest = private(&with_kubernetes("1.30.2", date));
            let remaining = without_expired(&manifest, &write);
            assert_eq!(remaining.is_some(), *is_known, "{private_date}, {parent_date}, again with {date}");
            let errors = messages(&validate_private_profile(remaining.as_ref().unwrap_or(&manifest), &write));
            assert_eq!(errors.is_empty(), *is_known, "{errors:?}");
        }
        let undated = private("{parent: central, kubernetes: {versions: [{version: 1.30.2}]}}");
        let write = PrivateWrite { old: Some(&stored), removed: &removed, ..create(&central, NOW) };
        assert_eq!(without_expired(&undated, &write), Some(stored.clone()));
    };
    let longer = [
        ("2026-05-01T00:00:00Z", true),
        ("2026-05-01T02:00:00+02:00", true),
        ("2026-05-01T00:00:00.000Z", true),
        ("2026-04-30T23:59:59Z", false),
        ("2026-05-01T00:00:01Z", false),
        ("2025-06-01T00:00:00Z", false),
        ("2024-01-01T00:00:00Z", false),
    ];
    check("2026-05-01T00:00:00Z", "2025-06-01T00:00:00Z", &longer);
    // The parent's date is later than the private profile's.
    let shorter = [
        ("2026-01-01T00:00:00Z", true),
        ("2026-01-01T01:00:00+01:00", true),
        ("2026-05-01T00:00:00Z", true),
        ("2026-01-01T00:00:01Z", false),
        ("2025-12-31T23:59:59Z", false),
        ("2026-05-01T00:00:01Z", false),
    ];
    check("2026-01-01T00:00:00Z", "2026-05-01T00:00:00Z", &shorter);
}

#[test]
fn keeps_stored_entry_until_effective_date() {
    // The parent extended or dropped its date after the private profile was stored.
    for central in [PARENT.to_owned(), PARENT.replace(", expirationDate: '2026-07-01T00:00:00Z'", "")] {
        let central = parent(&central);
        let manifest = private(&with_kubernetes("1.30.2", PAST));
        let write = PrivateWrite { old: Some(&manifest), ..create(&central, NOW) };
        assert_eq!(without_expired(&manifest, &write), None);
        assert_eq!(messages(&validate_private_profile(&manifest, &write)), [""; 0]);
        assert_eq!(removed_by_write(&manifest, &write), []);
    }
}

#[test]
fn preexisting_errors_become_warnings() {
    let central = parent("{type: t, kubernetes: {versions: [{version: 1.31.0}]}}");
    let stored = "parent: central, type: t, kubernetes: {versions: [{version: 1.29.0}]}";
    let (stored, changed) = (
        private(&format!("{{{stored}}}")),
        private(&format!("{{{stored}, machineTypes: [{{name: m, cpu: 1, memory: 1Gi}}]}}")),
    );
    let write = PrivateWrite { old: Some(&stored), ..create(&central, NOW) };
    let report = validate_private_profile(&changed, &write);
    assert_eq!(messages(&report), [""; 0]);
    assert!(
        report.warnings.iter().any(|text| text.contains("versions[1.29.0]")
            && text.ends_with("; allowed because the stored object has the same error")),
        "{report:?}"
    );
    assert_eq!(
        messages(&validate_private_profile(&changed, &create(&central, NOW))).len(),
        2,
        "a create gets errors instead of warnings"
    );
    let more = private("{parent: central, type: t, kubernetes: {versions: [{version: 1.29.0}, {version: 1.28.0}]}}");
    let report = messages(&validate_private_profile(&more, &write));
    assert!(matches!(report.as_slice(), [only] if only.contains("versions[1.28.0]")), "{report:?}");

    let old = cloud("{type: t, machineTypes: [{name: m, cpu: x, memory: 1Gi}]}");
    let new = cloud("{type: t, machineTypes: [{name: m, cpu: x, memory: 1Gi}], volumeTypes: [{name: v}]}");
    let report = validate_cloud_profile(&new, Some(&old), at(NOW));
    assert_eq!(
        (messages(&report), report.warnings.len()),
        (vec!["spec.volumeTypes[v].class: Required value: specify a class, such as standard or premium".to_owned()], 1)
    );
}

#[test]
fn finds_new_error_among_many_preexisting() {
    let all = |bad: usize, more: &str| {
        let entry = |number: usize| format!("{{name: m{number}, cpu: x, memory: 1Gi}}");
        cloud(&format!("{{type: t, machineTypes: [{}{more}]}}", (0..bad).map(entry).collect::<Vec<_>>().join(", ")))
    };
    let report = validate_cloud_profile(&all(300, ", {name: last, cpu: z, memory: 1Gi}"), Some(&all(300, "")), at(NOW));
    assert_eq!(messages(&report).len(), 1, "{report:?}");
    assert_eq!((report.warnings.len(), report.unkept), (allotment_machinery::field::MAX_ERRORS, 200));
}

#[test]
fn rejects_overlong_names() {
    let long = "n".repeat(254);
    let report = validate_cloud_profile(
        &cloud(&format!("{{type: t, volumeTypes: [{{name: {long}, class: c}}]}}")),
        None,
        at(NOW),
    );
    let preview = format!("{}…", "n".repeat(32));
    assert_eq!(
        messages(&report),
        [format!(
            "spec.volumeTypes[0].name: Invalid value: \"{preview}\": must be no longer than 253 bytes: choose a shorter one"
        )]
    );
    let valid = format!("{{type: t, volumeTypes: [{{name: {}, class: c}}]}}", "n".repeat(253));
    assert_eq!(messages(&validate_cloud_profile(&cloud(&valid), None, at(NOW))), [""; 0]);
}

#[test]
fn rejects_unprintable_names() {
    for (name, preview) in [("\\u001b[2J", "\\\\u{1b}[2J"), ("a\\nb", "a\\\\nb"), ("a\\u202eb", "a\\\\u{202e}b")] {
        let report = validate_cloud_profile(
            &cloud(&format!("{{type: t, volumeTypes: [{{name: \"{name}\", class: c}}]}}")),
            None,
            at(NOW),
        );
        let expect =
            format!("spec.volumeTypes[0].name: Invalid value: \"{preview}\": must not contain unprintable characters");
        assert_eq!(messages(&report), [expect]);
    }
}

proptest! {
    /// Reapplies a manifest at random times while the controller removes expired versions or lags behind.
    #[test]
    fn reapply_always_succeeds_and_never_restores_entries(
        parent_day in 0..5_i64, date in prop::option::of(1..6_i64), is_image in any::<bool>(),
        steps in prop::collection::vec((0..3_i64, any::<bool>(), any::<bool>()), 1..12),
    ) {
        let day = |day: i64| format!("2026-06-{:02}T00:00:00Z", 2 + day);
        let parent_date = match parent_day {
            0 => String::new(),
            parent_day => format!(", expirationDate: '{}'", day(parent_day)),
        };
        let parent = parent(&format!("{{type: t, kubernetes: {{versions: [{{version: 1.30.2{parent_date}}}]}}}}"));
        let child_date = date.map(|date| format!(", expirationDate: '{}'", day(date))).unwrap_or_default();
        let text = match is_image {
            true => format!("machineImages: [{{name: own, versions: [{{version: '5'{child_date}}}]}}]"),
            false => format!("kubernetes: {{versions: [{{version: 1.30.2{child_date}}}]}}"),
        };
        let mut stored: Option<PrivateCloudProfileSpec> = None;
        let mut removed: Vec<RemovedVersion> = Vec::new();
        let mut was_removed = false;
        let mut now: Timestamp = at(NOW);
        for (step, (days, is_lagging, is_changed)) in steps.into_iter().enumerate() {
            now = now.checked_add(Span::new().hours(24 * days)).expect("a time");
            let another = if is_changed { format!(", machineTypes: [{{name: m{step}, cpu: 1, memory: 1Gi}}]") } else { String::new() };
            let manifest = private(&format!("{{parent: central, {text}{another}}}"));
            let (before, known) = (stored.clone(), removed.clone());
            let write = PrivateWrite { old: before.as_ref(), removed: &known, now, ..create(&parent, NOW) };
            let remaining = without_expired(&manifest, &write).unwrap_or_else(|| manifest.clone());
            let errors = messages(&validate_private_profile(&remaining, &write));
            prop_assume!(stored.is_some() || errors.is_empty());
            prop_assert_eq!(&errors, &Vec::<String>::new());
            if let Some(before) = &before {
                let previous = without_expired(before, &write).unwrap_or_else(|| before.clone());
                prop_assert_eq!(required_verbs(Some(&previous), &remaining), [], "an unchanged field requires no verb");
            }
            removed = removed_versions(&known, &removed_by_write(&manifest, &write));
            let is_present = remaining.kubernetes.is_some() || !remaining.machine_images.is_empty();
            prop_assert!(!(was_removed && is_present), "a removed entry was restored");
            was_removed |= !is_present;
            stored = Some(remaining);
            if !is_lagging {
                let expiry = expire_private_profile(stored.as_ref().expect("stored"), &parent, |_, _| Vec::new(), now);
                removed = removed_versions(&removed, &expiry.removed);
                was_removed |= expiry.spec.is_some();
                stored = expiry.spec.or(stored);
            }
            prop_assert_eq!(was_removed, !removed.is_empty(), "every removal is recorded");
        }
    }
}
