//! Tests a Shoot's profile reference, profile switches and use of profile entries.

use allotment_core::catalog::{
    Reference, VersionKey, check_switch, check_switch_usage, check_usage, last_matching_versions, offers, reference,
    used_kubernetes,
};
use allotment_machinery::field::FieldError;

use super::{at, cloud, shoot};

#[test]
fn resolves_reference_from_either_field() {
    let cloud_a = Some("{cloudProfile: {kind: CloudProfile, name: a}, cloudProfileName: a}");
    let private_p = Some("{cloudProfile: {kind: PrivateCloudProfile, name: p}}");
    let (a, b, p) = (Reference::cloud_profile("a"), Reference::cloud_profile("b"), Reference::private("p"));
    let differ = "set only one of them";
    for (old, new, expect) in [
        (None, "{cloudProfileName: a}", Ok(&a)),
        (None, "{cloudProfile: {name: a}}", Ok(&a)),
        (None, "{cloudProfile: {name: a}, cloudProfileName: a}", Ok(&a)),
        (None, "{cloudProfile: {kind: PrivateCloudProfile, name: p}}", Ok(&p)),
        (None, "{cloudProfile: {name: a}, cloudProfileName: b}", Err(differ)),
        (None, "{cloudProfile: {kind: PrivateCloudProfile, name: a}, cloudProfileName: a}", Err(differ)),
        (None, "{}", Err("Required value")),
        (None, "{cloudProfile: {kind: Seed, name: a}}", Err("Unsupported value")),
        (None, "{cloudProfile: {kind: CloudProfile}}", Err("spec.cloudProfile.name: Required value")),
        // Clients that know only one of the fields.
        (cloud_a, "{cloudProfileName: a}", Ok(&a)),
        (cloud_a, "{cloudProfileName: b}", Ok(&b)),
        (cloud_a, "{cloudProfile: {name: b}}", Ok(&b)),
        (cloud_a, "{cloudProfile: {kind: CloudProfile, name: a}, cloudProfileName: b}", Ok(&b)),
        (cloud_a, "{cloudProfile: {kind: CloudProfile, name: b}, cloudProfileName: a}", Ok(&b)),
        (cloud_a, "{cloudProfile: {kind: PrivateCloudProfile, name: p}, cloudProfileName: a}", Ok(&p)),
        (cloud_a, "{cloudProfile: {kind: CloudProfile, name: b}, cloudProfileName: c}", Err(differ)),
        (cloud_a, "{}", Err("Required value")),
        (private_p, "{cloudProfile: {kind: PrivateCloudProfile, name: p}, cloudProfileName: a}", Ok(&a)),
        (private_p, "{cloudProfile: {kind: PrivateCloudProfile, name: p}}", Ok(&p)),
        (private_p, "{}", Err("Required value")),
        (Some("{cloudProfileName: a}"), "{cloudProfileName: a}", Ok(&a)),
        (Some("{cloudProfileName: a?}"), "{cloudProfileName: a?}", Ok(&Reference::cloud_profile("a?"))),
        (
            cloud_a,
            "{cloudProfile: {name: A}}",
            Err("spec.cloudProfile.name: Invalid value: \"A\": a lowercase RFC 1123"),
        ),
        (
            cloud_a,
            "{cloudProfile: {name: a}, cloudProfileName: a?}",
            Err("spec.cloudProfileName: Invalid value: \"a?\""),
        ),
        (Some("{cloudProfileName: a?}"), "{cloudProfileName: a}", Ok(&a)),
    ] {
        let found = reference(&shoot(new), old.map(shoot).as_ref());
        match (&found, expect) {
            (Ok(found), Ok(expect)) => assert_eq!(found, expect, "{old:?} {new}"),
            (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{new}: {error}"),
            _ => panic!("{old:?} {new}: {found:?}"),
        }
    }
}

#[test]
fn switch_requires_same_root() {
    let parent_of = |name: &str| match name {
        "a1" | "a2" => Some("a".to_owned()),
        "b1" => Some("b".to_owned()),
        _ => None,
    };
    let (a, b) = (Reference::cloud_profile("a"), Reference::cloud_profile("b"));
    let (a1, a2, b1, lost) =
        (Reference::private("a1"), Reference::private("a2"), Reference::private("b1"), Reference::private("lost"));
    for (from, to, allowed) in [
        (&a, &a, true),
        (&a, &a1, true),
        (&a1, &a, true),
        (&a1, &a2, true),
        (&a, &b, false),
        (&a, &b1, false),
        (&a1, &b1, false),
        (&a1, &b, false),
        (&lost, &a, false),
        (&a, &lost, false),
        (&lost, &lost, true),
    ] {
        assert_eq!(check_switch(from, to, parent_of).is_ok(), allowed, "{from} to {to}");
    }
    // A CloudProfile is distinct from a private profile with the same name.
    assert!(check_switch(&Reference::cloud_profile("a1"), &a1, parent_of).is_err());
    assert_eq!(
        check_switch(&a1, &b, parent_of).expect_err("the roots differ").to_string(),
        "a Shoot on PrivateCloudProfile \"a1\" (root CloudProfile \"a\") cannot change to CloudProfile \"b\" (root \
         CloudProfile \"b\"): both profiles must have the same root CloudProfile; create a new Shoot instead"
    );
}

const PROFILE: &str = "{type: aws, kubernetes: {versions: [{version: 1.28.6}, {version: 1.27.1, expirationDate: '2024-01-02T00:00:00Z'}]},
    machineImages: [{name: suse, versions: [{version: '15.4'}, {version: '14.4', expirationDate: '2024-01-02T00:00:00Z'},
    {version: '16.4', architectures: [arm64]}]}], machineTypes: [{name: m5, cpu: 4, memory: 8Gi}, {name: g6, cpu: 4, memory: 8Gi,
    architecture: arm64}, {name: m4, cpu: 4, memory: 8Gi, usable: false}], volumeTypes: [{name: gp3, class: c}],
    regions: [{name: r, zones: [{name: ra}, {name: rb, unavailableMachineTypes: [m5]}]}]}";

fn with(kubernetes: &str, machine: &str, rest: &str) -> String {
    format!(
        "{{region: r, kubernetes: {{version: {kubernetes}}}, provider: {{type: aws, workers: [{{name: w, machine: {{{machine}}}{rest}}}]}}}}"
    )
}

fn messages(errors: &[FieldError]) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}

#[track_caller]
fn check(new: &str, old: Option<&str>, expect: &[&str]) {
    let name = Reference::cloud_profile("x");
    let errors = check_usage(&shoot(new), old.map(shoot).as_ref(), &cloud(PROFILE), &name, at("2025-01-01T00:00:00Z"));
    assert_eq!(messages(&errors), expect, "{new}");
}

const MACHINE: &str = "spec.provider.workers[w].machine";

#[test]
fn rejects_expired_unknown_and_incompatible_versions() {
    check(&with("1.28.6", "type: m5, image: {name: suse, version: '15.4'}", ", zones: [ra]"), None, &[]);
    check(&with("'1.28'", "type: m5", ""), None, &[]);
    check(
        &with("1.27.1", "type: m5", ""),
        None,
        &[
            "spec.kubernetes.version: Invalid value: \"1.27.1\": version 1.27.1 expired on 2024-01-02T00:00:00Z; CloudProfile \"x\" offers \
           1.28.6",
        ],
    );
    check(
        &with("'1.27'", "type: m5", ""),
        None,
        &[
            "spec.kubernetes.version: Invalid value: \"1.27\": every version of 1.27 expired: 1.27.1 on 2024-01-02T00:00:00Z; \
             CloudProfile \"x\" offers 1.28.6",
        ],
    );
    check(
        &with("'1.26'", "type: m5", ""),
        None,
        &[
            "spec.kubernetes.version: Invalid value: \"1.26\": there is no version 1.26; CloudProfile \"x\" offers 1.28.6",
        ],
    );
    let image = |version: &str, text: &str| format!("{MACHINE}.image.version: Invalid value: \"{version}\": {text}");
    check(
        &with("1.28.6", "type: m5, image: {name: suse, version: '14.4'}", ""),
        None,
        &[&image(
            "14.4",
            "version 14.4 of machine image \"suse\" expired on 2024-01-02T00:00:00Z; offered for amd64: 15.4",
        )],
    );
    check(
        &with("1.28.6", "type: m5, image: {name: suse, version: '1'}", ""),
        None,
        &[&image("1", "machine image \"suse\" has no version 1; offered for amd64: 15.4")],
    );
    check(
        &with("1.28.6", "type: m5, image: {name: suse, version: '16.4'}", ""),
        None,
        &[&image(
            "16.4",
            "version 16.4 of machine image \"suse\" does not support architecture amd64, only arm64; offered for \
             amd64: 15.4",
        )],
    );
    check(
        &with("1.28.6", "type: m5, image: {name: flat}", ""),
        None,
        &[&format!(
            "{MACHINE}.image.name: Invalid value: \"flat\": there is no machine image \"flat\"; CloudProfile \"x\" offers suse"
        )],
    );
    check(&with("1.28.6", "type: g6, architecture: arm64, image: {name: suse, version: '16.4'}", ""), None, &[]);
}

#[test]
fn validates_machine_types_volumes_and_zones() {
    let machine = |name: &str, text: &str| format!("{MACHINE}.type: Invalid value: \"{name}\": {text}");
    check(
        &with("1.28.6", "type: x1", ""),
        None,
        &[&machine("x1", "there is no machine type \"x1\"; CloudProfile \"x\" offers m5, g6, m4")],
    );
    check(
        &with("1.28.6", "type: m4", ""),
        None,
        &[&machine("m4", "machine type \"m4\" is no longer usable: choose another one")],
    );
    check(
        &with("1.28.6", "type: g6, architecture: amd64", ""),
        None,
        &[&machine(
            "g6",
            "machine type \"g6\" has architecture arm64, but the pool requests amd64: change one of them",
        )],
    );
    check(
        &with("1.28.6", "type: m5", ", volume: {type: io1}, zones: [rb, rc]"),
        None,
        &[
            "spec.provider.workers[w].volume.type: Invalid value: \"io1\": there is no volume type \"io1\"; CloudProfile \"x\" offers gp3",
            "spec.provider.workers[w].zones[0]: Invalid value: \"rb\": machine type \"m5\" is not available in this zone: choose another \
             zone or type",
            "spec.provider.workers[w].zones[1]: Invalid value: \"rc\": region \"r\" has no such zone; it has ra, rb",
        ],
    );
    check(
        &with("1.28.6", "type: m5", "").replace("region: r,", "region: s,").replace("type: aws", "type: gcp"),
        None,
        &[
            "spec.provider.type: Invalid value: \"gcp\": CloudProfile \"x\" is for provider \"aws\": use that \
             provider or another profile",
            "spec.region: Invalid value: \"s\": there is no region \"s\"; CloudProfile \"x\" offers r",
        ],
    );
}

/// Asserts a Shoot's errors against a profile with kubelet constraints and minimum volume sizes.
#[track_caller]
fn check_pool(new: &str, old: Option<&str>, expect: &[&str]) {
    let profile = cloud(
        "{type: aws, kubernetes: {versions: [{version: 1.30.2}, {version: 1.29.1}, {version: 1.28.6, expirationDate: '2024-01-02T00:00:00Z'}]},
          machineImages: [{name: suse, versions: [{version: '15', kubeletVersionConstraint: '< 1.30'},
          {version: '16', kubeletVersionConstraint: '>= 1.30'}, {version: '17', architectures: [arm64]}, {version: '18'},
          {version: '19', expirationDate: '2024-01-02T00:00:00Z'}]}],
          machineTypes: [{name: m5, cpu: 4, memory: 8Gi}, {name: m6, cpu: 4, memory: 8Gi, storage: {class: c, type: gp3, minSize: 50Gi}}],
          volumeTypes: [{name: gp3, class: c, minSize: 30Gi}, {name: gp2, class: c}], regions: [{name: r, zones: [{name: ra}]}]}",
    );
    let name = Reference::cloud_profile("x");
    let errors = check_usage(&shoot(new), old.map(shoot).as_ref(), &profile, &name, at("2025-01-01T00:00:00Z"));
    assert_eq!(messages(&errors), expect, "{new}");
}

#[test]
fn enforces_kubelet_version_constraint() {
    let pool = |kubernetes: &str, image: &str, pool_fields: &str| {
        with(kubernetes, &format!("type: m5, image: {{name: suse, version: '{image}'}}"), pool_fields)
    };
    let error = |image: &str, constraint: &str, kubelet: &str, offered: &str| {
        format!(
            "{MACHINE}.image.version: Invalid value: \"{image}\": version {image} of machine image \"suse\" requires \
             kubelet version \"{constraint}\" but the pool uses {kubelet}; offered for {kubelet}: {offered}"
        )
    };
    check_pool(&pool("1.29.1", "15", ""), None, &[]);
    check_pool(&pool("1.30.2", "16", ""), None, &[]);
    check_pool(&pool("1.30.2", "15", ""), None, &[&error("15", "< 1.30", "1.30.2", "16, 18")]);
    check_pool(&pool("1.29.1", "16", ""), None, &[&error("16", ">= 1.30", "1.29.1", "15, 18")]);
    // No version that matches `1.29` satisfies the constraint.
    check_pool(&pool("'1.29'", "16", ""), None, &[&error("16", ">= 1.30", "1.29", "15, 18")]);
    check_pool(&pool("'1.29'", "15", ""), None, &[]);
    check_pool(&pool("'1'", "15", ""), None, &[]);
    // The pool's version overrides the Shoot's.
    let pool_fields = ", kubernetes: {version: 1.29.1}";
    check_pool(&pool("1.30.2", "15", pool_fields), None, &[]);
    check_pool(&pool("1.30.2", "16", pool_fields), None, &[&error("16", ">= 1.30", "1.29.1", "15, 18")]);
    // A stored combination passes. Changing the kubelet or the image triggers the check.
    let stored = pool("1.30.2", "15", "");
    check_pool(&stored, Some(&stored), &[]);
    check_pool(&pool("1.30.2", "15", ", zones: [ra]"), Some(&stored), &[]);
    let before = pool("1.29.1", "15", "");
    check_pool(&stored, Some(&before), &[&error("15", "< 1.30", "1.30.2", "16, 18")]);
    check_pool(&pool("1.30.2", "18", ""), Some(&stored), &[]);
    // An expired image causes only one error.
    let expired = "version 19 of machine image \"suse\" expired on 2024-01-02T00:00:00Z; offered for amd64: 15, 16, 18";
    check_pool(
        &pool("1.30.2", "19", ""),
        None,
        &[&format!("{MACHINE}.image.version: Invalid value: \"19\": {expired}")],
    );
}

#[test]
fn enforces_minimum_volume_size() {
    let pool =
        |machine: &str, volume: &str| with("1.30.2", &format!("type: {machine}"), &format!(", volume: {{{volume}}}"));
    let error = |size: &str, detail: &str| {
        format!(
            "spec.provider.workers[w].volume.size: Invalid value: \"{size}\": {detail}: increase the size or choose \
             another type"
        )
    };
    for volume in [
        "type: gp3, size: 30Gi",
        "type: gp3, size: 30720Mi",
        "type: gp3",
        "size: 1Gi",
        "type: gp2, size: 1Gi",
        "type: gp3, size: big",
    ] {
        check_pool(&pool("m5", volume), None, &[]);
    }
    let type_min = "a volume of type \"gp3\" must be at least 30Gi";
    check_pool(&pool("m5", "type: gp3, size: 20Gi"), None, &[&error("20Gi", type_min)]);
    check_pool(&pool("m5", "type: gp3, size: 30G"), None, &[&error("30G", type_min)]);
    let machine_min = "with machine type \"m6\" a volume of type \"gp3\" must be at least 50Gi";
    check_pool(&pool("m6", "type: gp3, size: 40Gi"), None, &[&error("40Gi", machine_min)]);
    check_pool(&pool("m6", "type: gp2, size: 1Gi"), None, &[]);
    let stored = pool("m5", "type: gp3, size: 20Gi");
    check_pool(&stored, Some(&stored), &[]);
    check_pool(&pool("m5", "type: gp3, size: 20480Mi"), Some(&stored), &[]);
    check_pool(&pool("m5", "type: gp3, size: 25Gi"), Some(&stored), &[&error("25Gi", type_min)]);
    check_pool(&stored, Some(&pool("m5", "type: gp2, size: 20Gi")), &[&error("20Gi", type_min)]);
    check_pool(
        &pool("m6", "type: gp3, size: 40Gi"),
        Some(&pool("m5", "type: gp3, size: 40Gi")),
        &[&error("40Gi", machine_min)],
    );
}

#[test]
fn accepts_unchanged_values() {
    let outdated = with("1.27.1", "type: x1, image: {name: flat, version: '1'}", ", volume: {type: io1}, zones: [rc]")
        .replace("region: r,", "region: s,");
    check(&outdated, Some(&outdated), &[]);
    let more = outdated.replace("zones: [rc]", "zones: [rc], maximum: 5");
    check(&more, Some(&outdated), &[]);
    // All values of a new pool are validated.
    let pool = outdated.replace("name: w,", "name: v,");
    assert!(pool != outdated);
    let errors = check_usage(
        &shoot(&pool),
        Some(&shoot(&outdated)),
        &cloud(PROFILE),
        &Reference::cloud_profile("x"),
        at("2025-01-01T00:00:00Z"),
    );
    assert_eq!(errors.len(), 4, "{:?}", messages(&errors));
    // A changed version is validated too.
    let old = with("1.28.6", "type: m5, image: {name: suse, version: '15.4'}", "");
    check(
        &old.replace("15.4", "14.4"),
        Some(&old),
        &[
            "spec.provider.workers[w].machine.image.version: Invalid value: \"14.4\": version 14.4 of machine image \"suse\" expired on \
         2024-01-02T00:00:00Z; offered for amd64: 15.4",
        ],
    );
}

#[test]
fn switch_target_must_have_all_used_entries() {
    let used =
        shoot(&with("1.27.1", "type: m4, image: {name: suse, version: '14.4'}", ", volume: {type: gp3}, zones: [ra]"));
    let target = Reference::private("p");
    assert_eq!(check_switch_usage(&used, &cloud(PROFILE), &target), []);
    let errors = messages(&check_switch_usage(&used, &cloud("{type: aws, machineImages: [{name: suse}]}"), &target));
    let fields: Vec<&str> = errors.iter().filter_map(|text| text.split(": ").next()).collect();
    assert_eq!(
        fields,
        [
            "spec.region",
            "spec.provider.workers[w].machine.type",
            "spec.provider.workers[w].machine.image.version",
            "spec.provider.workers[w].volume.type"
        ]
    );
    assert!(errors[0].contains("PrivateCloudProfile \"p\" offers none"), "{errors:?}");
}

#[test]
fn empty_version_is_unset() {
    let pool = |version: &str| with("", "type: m5", &format!(", kubernetes: {{version: '{version}'}}"));
    assert_eq!(used_kubernetes(&shoot(&pool(""))).collect::<Vec<_>>(), Vec::<&str>::new());
    assert_eq!(used_kubernetes(&shoot(&pool("1.28.6"))).collect::<Vec<_>>(), ["1.28.6"]);
    check(&pool(""), None, &[]);
    check(&with("", "type: m5", ""), Some(&pool("1.28.6")), &[]);
}

#[test]
fn supports_shoots_with_only_cloud_profile_name() {
    let old = with("1.27.1", "type: m5", "").replacen('{', "{cloudProfileName: x, ", 1);
    let (before, after) = (shoot(&old), shoot(&old.replace("1.27.1", "1.28.6")));
    let resolved = reference(&after, Some(&before)).expect("a reference");
    assert_eq!(resolved, Reference::cloud_profile("x"));
    assert_eq!(check_switch(&reference(&before, None).expect("a reference"), &resolved, |_| None), Ok(()));
    assert_eq!(check_usage(&after, Some(&before), &cloud(PROFILE), &resolved, at("2025-01-01T00:00:00Z")), []);
}

#[test]
fn validates_new_or_changed_provider_type() {
    let check = |old: Option<&str>, new: &str, expect: usize| {
        let old = old.map(shoot);
        let found = check_usage(
            &shoot(new),
            old.as_ref(),
            &cloud("{type: aws}"),
            &Reference::cloud_profile("c"),
            at("2025-01-01T00:00:00Z"),
        );
        let types = found.iter().filter(|error| error.path.to_string() == "spec.provider.type").count();
        assert_eq!(types, expect, "{new}");
    };
    check(None, "{provider: {type: gcp}}", 1);
    check(Some("{}"), "{provider: {type: gcp}}", 1);
    check(Some("{provider: {type: aws}}"), "{provider: {type: gcp}}", 1);
    check(Some("{provider: {type: gcp}}"), "{provider: {type: gcp}}", 0);
    check(Some("{}"), "{provider: {type: aws}}", 0);
}

#[test]
fn limits_errors_for_many_pools() {
    let pools = |zone: &str| {
        let pool = |number: usize| {
            let zones: Vec<String> = (0..3).map(|index| format!("{zone}{index}")).collect();
            format!("{{name: p{number}, machine: {{type: m4}}, zones: [{}]}}", zones.join(", "))
        };
        let all: Vec<String> = (0..30_000).map(pool).collect();
        shoot(&format!("{{region: r, provider: {{type: aws, workers: [{}]}}}}", all.join(", ")))
    };
    let (old, new) = (pools("a"), pools("b"));
    let found =
        check_usage(&new, Some(&old), &cloud(PROFILE), &Reference::cloud_profile("c"), at("2025-01-01T00:00:00Z"));
    assert!(found.len() <= allotment_machinery::field::MAX_ERRORS, "{}", found.len());
    assert_eq!(
        check_usage(&old, Some(&old), &cloud(PROFILE), &Reference::cloud_profile("c"), at("2025-01-01T00:00:00Z")),
        []
    );
}

#[test]
fn partial_version_keeps_last_match() {
    let profile = cloud(
        "{type: t, kubernetes: {versions: [{version: 1.30.1, expirationDate: '2026-01-01T00:00:00Z'}, {version: 1.30.2,
          expirationDate: '2026-02-01T00:00:00Z'}, {version: 1.31.0}]},
          machineImages: [{name: i, versions: [{version: '1', expirationDate: '2026-01-01T00:00:00Z'}]}]}",
    );
    let kept = |requested: &[VersionKey<'_>], now: &str| {
        let kept = last_matching_versions(&profile, &requested.iter().copied().collect(), at(now));
        kept.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let (minor, image) = (VersionKey::Kubernetes("1.30"), VersionKey::Image("i", ""));
    let both = ["spec.kubernetes.versions[1.30.1]", "spec.kubernetes.versions[1.30.2]"];
    assert_eq!(kept(&[minor], "2026-01-15T00:00:00Z"), Vec::<String>::new(), "an unexpired match remains");
    assert_eq!(kept(&[minor], "2026-03-01T00:00:00Z"), both);
    let used = VersionKey::Kubernetes("1.30.2");
    assert_eq!(kept(&[minor, used], "2026-03-01T00:00:00Z"), Vec::<String>::new(), "a pinned match remains");
    assert_eq!(kept(&[image], "2026-03-01T00:00:00Z"), ["spec.machineImages[i].versions[1]"]);
    assert_eq!(
        kept(&[VersionKey::Kubernetes("1.29"), VersionKey::Image("j", "")], "2026-03-01T00:00:00Z"),
        Vec::<String>::new()
    );
    assert!(offers(&profile, &minor) && offers(&profile, &image) && offers(&profile, &used));
    assert!(!offers(&profile, &VersionKey::Kubernetes("1.29")) && !offers(&profile, &VersionKey::Image("i", "2")));
}

#[test]
fn rejects_new_duplicate_pool_names() {
    let pools = |names: &[&str]| {
        let pool = |name: &&str| format!("{{name: {name}, machine: {{type: m5}}}}");
        shoot(&format!(
            "{{provider: {{type: aws, workers: [{}]}}}}",
            names.iter().map(pool).collect::<Vec<_>>().join(", ")
        ))
    };
    let check = |old: Option<&[&str]>, new: &[&str], expect: &[&str]| {
        let old = old.map(pools);
        let found = check_usage(
            &pools(new),
            old.as_ref(),
            &cloud(PROFILE),
            &Reference::cloud_profile("c"),
            at("2025-01-01T00:00:00Z"),
        );
        assert_eq!(messages(&found), expect, "{new:?}");
    };
    let duplicate = "spec.provider.workers[1].name: Duplicate value: \"w\": must be unique: rename one of the pools";
    check(None, &["w", "v"], &[]);
    check(None, &["w", "w"], &[duplicate]);
    check(Some(&["w"]), &["w", "w"], &[duplicate]);
    check(Some(&["w", "w"]), &["w", "w"], &[]);
    check(Some(&["w", "w"]), &["w"], &[]);
}
