//! Tests Gardener's current fields: lifecycles, capabilities, node limits, runtimes and partial image versions.

use allotment_api::catalog::{CloudProfileSpec, PrivateCloudProfileSpec};
use allotment_core::catalog::{
    PrivateWrite, Reference, ResolvedProfile, Verdict, VersionKey, check_switch_usage, check_usage, diff,
    expire_private_profile, explain_usage, node_limit_warnings, render, validate_cloud_profile,
    validate_private_profile, withdraws,
};
use allotment_core::providers::gardener::offered_versions;

use super::{at, cloud, create, parent, private, shoot, to_yaml};

const NOW: &str = "2026-06-01T00:00:00Z";

const PROFILE: &str = "
type: t
limits: {maxNodesTotal: 10}
machineCapabilities: [{name: architecture, values: [amd64, arm64]}, {name: boot, values: [bios, uefi]}]
kubernetes:
  versions:
  - {version: 1.37.0, lifecycle: [{classification: preview, startTime: '2090-01-01T00:00:00Z'}]}
  - {version: 1.36.2, lifecycle: [{classification: preview}, {classification: supported, startTime: '2026-01-01T00:00:00Z'}]}
  - {version: 1.35.4, lifecycle: [{classification: supported}, {classification: expired, startTime: '2025-01-01T00:00:00Z'}]}
  - {version: 1.34.1, lifecycle: [{classification: deprecated}, {classification: expired, startTime: '2026-06-08T00:00:00Z'}]}
  - {version: 1.33.1, lifecycle: [{classification: expired}]}
machineImages:
- name: os
  versions:
  - {version: 14.0.0, classification: preview, architectures: [amd64]}
  - {version: 13.0.0, architectures: [amd64], lifecycle: [{classification: unavailable}]}
  - {version: 12.2.0, capabilityFlavors: [{architecture: [arm64]}]}
  - version: 12.1.0
    capabilityFlavors: [{architecture: [amd64], boot: [bios]}, {architecture: [arm64], boot: [uefi]}]
    cri: [{name: containerd, containerRuntimes: [{type: gvisor}]}]
  - {version: 11.04.1, architectures: [amd64], kubeletVersionConstraint: '< 1.36'}
  - {version: 10.1.1, architectures: [amd64]}
  - version: '10.1'
    architectures: [amd64]
    lifecycle: [{classification: supported}, {classification: expired, startTime: '2025-01-01T00:00:00Z'}]
machineTypes:
- {name: x86, cpu: 2, memory: 8Gi, capabilities: {architecture: [amd64]}}
- {name: uefi, cpu: 2, memory: 8Gi, capabilities: {architecture: [amd64], boot: [uefi]}}
- {name: arm, cpu: 2, memory: 8Gi, capabilities: {architecture: [arm64]}}
";

fn pool(kubernetes: &str, machine: &str, image: &str, rest: &str) -> String {
    format!(
        "{{kubernetes: {{version: '{kubernetes}'}}, provider: {{type: t, workers: [{{name: w,
          machine: {{type: {machine}, image: {{name: os, version: '{image}'}}}}{rest}}}]}}}}"
    )
}

/// Asserts that there is exactly one message and that it contains `expect`, or none if `expect` is empty.
#[track_caller]
fn assert_only(messages: &[impl ToString], expect: &str, input: &str) {
    let messages: Vec<String> = messages.iter().map(ToString::to_string).collect();
    let is_expected = match messages.as_slice() {
        [] => expect.is_empty(),
        [only] => !expect.is_empty() && only.contains(expect),
        _ => false,
    };
    assert!(is_expected, "{input}\nexpected {expect:?}, got {messages:#?}");
}

#[track_caller]
fn check_update(new: &str, old: Option<&str>, expect: &str) {
    let name = Reference::cloud_profile("x");
    assert_only(&check_usage(&shoot(new), old.map(shoot).as_ref(), &cloud(PROFILE), &name, at(NOW)), expect, new);
}

/// Checks a new Shoot, and that a stored Shoot with the same spec can still be updated.
#[track_caller]
fn check(new: &str, expect: &str) {
    check_update(new, None, expect);
    check_update(new, Some(new), "");
}

#[test]
fn lifecycle_decides_when_a_version_can_be_used() {
    for (kubernetes, image, expect) in [
        ("1.36.2", "12.1.0", ""),
        ("1.34", "12.1.0", ""),
        (
            "1.35.4",
            "12.1.0",
            "version 1.35.4 expired on 2025-01-01T00:00:00Z; CloudProfile \"x\" offers 1.36.2, 1.34.1",
        ),
        ("1.35", "12.1.0", "every version of 1.35 expired: 1.35.4 on 2025-01-01T00:00:00Z"),
        ("1.33.1", "12.1.0", "version 1.33.1 is expired"),
        ("1.37.0", "12.1.0", "version 1.37.0 is unavailable until 2090-01-01T00:00:00Z"),
        ("1.37", "12.1.0", "no version of 1.37 is available: 1.37.0 is unavailable until 2090"),
        ("1.36.2", "13.0.0", "version 13.0.0 of machine image \"os\" is unavailable;"),
    ] {
        check(&pool(kubernetes, "x86", image, ""), expect);
    }
    let spec = serde_json::to_value(cloud(PROFILE)).expect("JSON");
    let offered: Vec<_> = offered_versions(&spec, at(NOW)).into_iter().map(|it| (it.version, it.deprecated)).collect();
    assert_eq!(offered, [("1.34.1".to_owned(), true), ("1.36.2".to_owned(), false)]);
}

#[test]
fn private_profile_extends_a_lifecycle() {
    let child = private(
        "{parent: central, kubernetes: {versions: [{version: 1.35.4, expirationDate: '2027-01-01T00:00:00Z'}]},
          machineImages: [{name: os, versions: [{version: '10.1', lifecycle: [{classification: supported},
            {classification: expired, startTime: '2028-01-01T00:00:00Z'}]}]}]}",
    );
    let parent = parent(PROFILE);
    let result = validate_private_profile(&child, &create(&parent, NOW));
    assert_eq!((result.errors, result.warnings), (Vec::new(), Vec::new()));
    let rendered = render(&parent, &child).spec;
    let changed: Vec<String> = diff(parent.spec(), &rendered).into_iter().map(|it| it.path).collect();
    assert_eq!(
        changed,
        ["spec.kubernetes.versions[1.35.4].lifecycle", "spec.machineImages[os].versions[10.1].lifecycle"]
    );
    assert_eq!(validate_cloud_profile(&rendered, None, at(NOW)).errors, []);
    let (user, name) = (shoot(&pool("1.35.4", "x86", "10.1", "")), Reference::private("p"));
    assert_eq!(check_usage(&user, None, &rendered, &name, at(NOW)), []);
    assert_only(&check_usage(&user, None, &rendered, &name, at("2027-01-01T00:00:00Z")), "1.35.4 expired on 2027", "");
}

#[test]
fn capabilities_decide_which_image_fits() {
    for (machine, image, expect) in [
        ("arm, architecture: arm64", "12.2.0", ""),
        ("arm", "12.2.0", ""),
        ("arm", "12.1.0", ""),
        ("x86", "12.2.0", "does not support architecture amd64, only arm64"),
        ("arm", "10.1.1", "does not support architecture arm64, only amd64; offered for arm64: 12.2.0, 12.1.0"),
        ("arm, architecture: amd64", "12.1.0", "has architecture arm64, but the pool requests amd64"),
        ("uefi", "12.1.0", "has no flavor with boot uefi, which machine type \"uefi\" needs"),
        ("uefi", "12", "has no flavor with boot uefi"),
        ("uefi", "", ""),
    ] {
        check(&pool("1.36.2", machine, image, ""), expect);
    }
    let with = |machine, image| pool("1.36.2", machine, image, "");
    check_update(&with("uefi", "12.1.0"), Some(&with("x86", "12.1.0")), "has no flavor with boot uefi");
    check_update(&with("arm", "10.1.1"), Some(&with("x86", "10.1.1")), "does not support architecture arm64");
    // A pool keeps its expired image when only the machine type changes.
    check_update(&with("uefi", "10.1"), Some(&with("x86", "10.1")), "");
}

#[test]
fn single_defined_architecture_is_the_default() {
    let profile = cloud(
        "{type: t, machineCapabilities: [{name: architecture, values: [arm64]}], kubernetes: {versions: [{version: 1.36.2}]},
          machineImages: [{name: os, versions: [{version: 1.0.0}]}], machineTypes: [{name: m, cpu: 2, memory: 8Gi}],
          bastion: {machineType: {name: m}, machineImage: {name: os}}}",
    );
    let result = validate_cloud_profile(&profile, None, at(NOW));
    assert_eq!((result.errors, result.warnings), (Vec::new(), Vec::new()));
    let user = shoot(&pool("1.36.2", "m, architecture: arm64", "1.0.0", ""));
    assert_eq!(check_usage(&user, None, &profile, &Reference::cloud_profile("x"), at(NOW)), []);
}

#[test]
fn image_version_can_be_a_prefix() {
    for (image, expect) in [
        ("12", ""),
        ("12.1", ""),
        ("v12", ""),
        ("10", ""),
        ("14.0.0", ""),
        ("1", "has no version 1;"),
        ("12.3", "has no version 12.3;"),
        ("12.2", "does not support architecture amd64, only arm64"),
        ("10.1", "version 10.1 of machine image \"os\" expired on 2025-01-01T00:00:00Z"),
        ("14", "no version of 14 is available: 14.0.0 is a preview"),
        ("11.4", "version 11.04.1 of machine image \"os\" requires kubelet version \"< 1.36\""),
    ] {
        check(&pool("1.36.2", "x86", image, ""), expect);
    }
}

#[test]
fn last_match_of_a_prefix_stays() {
    let with = |versions: &str| cloud(&format!("{{machineImages: [{{name: os, versions: [{versions}]}}]}}"));
    let old = with("{version: '12.1'}, {version: 12.1.1}, {version: 13.0.0}");
    for (remaining, requested, expect) in [
        ("{version: 12.1.1}", "12", false),
        ("{version: 13.0.0}", "12", true),
        ("{version: 12.1.1}", "12.1", true),
        ("{version: 12.1.1}", "9", false),
    ] {
        assert_eq!(withdraws(&old, &with(remaining), &VersionKey::Image("os", requested)), expect, "{requested}");
    }

    let child = private(
        "{parent: central, machineImages: [{name: os, versions: [{version: 20.1.0, expirationDate: '2026-01-01T00:00:00Z'},
          {version: 20.2.0}, {version: 12.9.0, expirationDate: '2026-01-01T00:00:00Z'}]}]}",
    );
    for (requested, kept) in [("20.1", &["20.1.0"][..]), ("20", &[]), ("12", &[]), ("12.9", &["12.9.0"])] {
        let shoots = |_: &str, version: &str| Vec::from_iter((version == requested).then(|| "s".to_owned()));
        let expiry = expire_private_profile(&child, &parent(PROFILE), shoots, at(NOW));
        assert_eq!(expiry.in_use.iter().map(|it| it.version.as_str()).collect::<Vec<_>>(), kept, "{requested}");
        assert_eq!(expiry.removed.len(), 2 - kept.len(), "{requested}");
    }
}

#[test]
fn image_must_support_the_container_runtime() {
    let gvisor = ", cri: {name: containerd, containerRuntimes: [{type: gvisor}]}";
    let lacks = "cri.containerRuntimes[0].type: Invalid value: \"gvisor\": version 10.1.1 of machine image \"os\" does not \
                 support this container runtime; it supports none; offered for gvisor: 12.1.0";
    for (image, cri, expect) in [
        ("12.1.0", gvisor, ""),
        ("12", gvisor, ""),
        ("10.1.1", ", cri: {name: containerd}", ""),
        ("10.1.1", gvisor, lacks),
        ("10", gvisor, lacks),
        ("12.1.0", ", cri: {name: cri-o}", "cri.name: Invalid value: \"cri-o\""),
    ] {
        check(&pool("1.36.2", "x86", image, cri), expect);
    }
    let with = |image, cri| pool("1.36.2", "x86", image, cri);
    check_update(&with("10.1.1", gvisor), Some(&with("10.1.1", "")), lacks);
    check_update(&with("10.1.1", gvisor), Some(&with("12.1.0", gvisor)), lacks);
}

#[test]
fn minimums_must_fit_the_node_limit() {
    let nodes = |first: u32, second: u32| {
        format!(
            "{{provider: {{type: t, workers: [{{name: a, machine: {{type: x86}}, minimum: {first}, maximum: 100}},
              {{name: b, machine: {{type: x86}}, minimum: {second}, maximum: 10}}]}}}}"
        )
    };
    let over = "the pools need at least 11 nodes, but limits.maxNodesTotal of CloudProfile \"x\" is 10";
    check(&nodes(5, 5), "");
    check(&nodes(6, 5), over);
    check_update(&nodes(6, 5), Some(&nodes(50, 5)), "");
    check_update(&nodes(6, 5), Some(&nodes(5, 5)), over);
    let (profile, name, user) = (cloud(PROFILE), Reference::cloud_profile("x"), shoot(&nodes(6, 5)));
    assert_only(&check_switch_usage(&user, &profile, &name), over, "a switch");
    assert_only(
        &node_limit_warnings(&user, None, &profile, &name),
        "workers[a].maximum: the pool cannot reach 100",
        "",
    );
    assert_only(&node_limit_warnings(&user, Some(&user), &profile, &name), "", "unchanged");
}

#[test]
fn explanation_agrees_with_admission() {
    let (parent, name) = (parent(PROFILE), Reference::cloud_profile("x"));
    let resolved = ResolvedProfile { name: &name, parent: &parent, private: None, rendered: parent.spec() };
    for (user, field, verdict, date) in [
        (pool("1.35.4", "x86", "12", ""), "kubernetes.version", Verdict::Expired, Some("2025-01-01T00:00:00Z")),
        (pool("1.37.0", "x86", "12", ""), "kubernetes.version", Verdict::Unavailable, None),
        (pool("1.36.2", "x86", "12", ""), "machine.image", Verdict::Ok, None),
        (pool("1.36.2", "x86", "10.1", ""), "machine.image", Verdict::Expired, Some("2025-01-01T00:00:00Z")),
        (pool("1.36.2", "uefi", "12", ""), "machine.image", Verdict::Mismatch, None),
        (pool("1.36.2", "x86", "12", ", cri: {name: other}"), "cri", Verdict::Mismatch, None),
        (pool("1.36.2", "x86", "12", ", minimum: 11"), "workers", Verdict::Mismatch, None),
    ] {
        let used = explain_usage(&shoot(&user), &resolved, at(NOW));
        let entry = used.iter().find(|entry| entry.path.ends_with(field)).expect(field);
        let holds = entry.dates.as_ref().and_then(|dates| dates.holds.as_ref()).map(|date| date.text());
        assert_eq!((entry.verdict, holds), (verdict, date), "{user}");
    }
}

#[test]
fn invalid_fields_are_rejected_unless_already_stored() {
    assert_eq!(validate_cloud_profile(&cloud(PROFILE), None, at(NOW)).errors, []);
    let expired = "[{classification: expired}]";
    for (from, to, expect) in [
        (expired, "[{classification: gone}]", "lifecycle[0].classification: Unsupported value"),
        (expired, "[{classification: supported}, {classification: expired}]", "lifecycle[1].startTime: Required"),
        (expired, "[{classification: supported, startTime: soon}]", "must be an RFC 3339 timestamp"),
        (expired, "[{classification: expired}], classification: preview", "cannot be combined with"),
        (expired, "expired", "lifecycle: Invalid value: must be a list of stages"),
        ("[{classification: preview}, ", "[{classification: deprecated}, ", "must not follow deprecated"),
        (
            "{classification: preview}, ",
            "{classification: preview, startTime: '2027-01-01T00:00:00Z'}, ",
            "must not be before",
        ),
        ("[amd64], boot: [uefi]", "[amd64], boot: [efi]", "capabilities.boot[0]: Unsupported value: \"efi\""),
        ("[amd64], boot: [uefi]", "[amd64], disk: [ssd]", "capabilities: Unsupported value: \"disk\""),
        ("[amd64], boot: [uefi]", "[amd64, arm64]", "must name one architecture"),
        ("name: arm,", "name: arm, architecture: amd64,", "differs from arm64"),
        ("version: 12.2.0,", "version: 12.2.0, architectures: [amd64],", "is in none of the capabilityFlavors"),
        ("{name: architecture, values: [amd64, arm64]}, ", "", "add the capability \"architecture\""),
    ] {
        let text = PROFILE.replacen(from, to, 1);
        let profile: CloudProfileSpec = cloud(&text);
        assert_only(&validate_cloud_profile(&profile, None, at(NOW)).errors, expect, to);
        assert_eq!(validate_cloud_profile(&profile, Some(&profile), at(NOW)).errors, [], "{to}");
        assert_eq!(cloud(&to_yaml(&profile)), profile, "{to} is written back unchanged");
    }
}

#[test]
fn invalid_stored_lifecycle_removes_no_version() {
    let child = private(
        "{parent: central, machineImages: [{name: own, versions: [
          {version: 1.0.0, expirationDate: '2090-01-01T00:00:00Z',
           lifecycle: [{classification: supported}, {classification: expired, startTime: '2025-01-01T00:00:00Z'}]},
          {version: 2.0.0,
           lifecycle: [{classification: supported}, {classification: expired, starttime: '2090-01-01T00:00:00Z'}]},
          {version: 3.0.0,
           lifecycle: [{classification: supported}, {classification: expired, startTime: '2025-01-01T00:00:00Z'}]}]}]}",
    );
    let expiry = expire_private_profile(&child, &parent(PROFILE), |_: &str, _: &str| Vec::new(), at(NOW));
    assert_eq!(expiry.removed.iter().map(|it| it.version.as_str()).collect::<Vec<_>>(), ["3.0.0"]);
    let usable: Vec<bool> =
        child.machine_images[0].versions.iter().map(|it| it.lifecycle().is_usable(at(NOW))).collect();
    assert_eq!(usable, [true, true, false]);
}

#[test]
fn namespaced_profile_replaces_the_values_of_its_parent() {
    let text = "{parent: central, limits: {maxNodesTotal: 30}, kubernetes: {versions: [
        {version: 1.34.1, expirationDate: '2026-06-02T00:00:00Z'}, {version: 1.36.2, expirationDate: '2026-01-01T00:00:00Z'}]},
        machineImages: [{name: os, updateStrategy: patch, versions: [{version: 10.1.1, expirationDate: '2027-01-01T00:00:00Z'}]}],
        machineTypes: [{name: x86, cpu: 64, memory: 8Gi, architecture: amd64}]}";
    let (parent, child) = (parent(PROFILE), PrivateCloudProfileSpec { overrides_parent: true, ..private(text) });
    let result = validate_private_profile(&child, &create(&parent, NOW));
    assert_eq!(result.errors, []);
    assert_only(&result.warnings, "versions[1.36.2].expirationDate: 2026-01-01T00:00:00Z is in the past", text);
    let rendered = render(&parent, &child).spec;
    let versions = &rendered.kubernetes.as_ref().expect("versions").versions;
    assert_eq!(versions[3].lifecycle().expires().map(|date| date.text()), Some("2026-06-02T00:00:00Z"));
    assert!(!versions[1].lifecycle().is_usable(at(NOW)));
    assert_eq!(rendered.limits.as_ref().and_then(|limits| limits.max_nodes_total), Some(30));
    assert_eq!(rendered.machine_types[0], child.machine_types[0]);
    let image = &rendered.machine_images[0];
    assert_eq!(image.update_strategy.as_deref(), Some("patch"));
    assert_eq!(image.versions[5].expiration_date, child.machine_images[0].versions[0].expiration_date);

    // No manifest can select these rules for a PrivateCloudProfile.
    assert!(!private("{parent: central, overridesParent: true, overrides_parent: true}").overrides_parent);
    assert_eq!(validate_private_profile(&private(text), &create(&parent, NOW)).errors.len(), 3);
}

#[test]
fn pool_follows_its_control_plane_and_has_a_possible_size() {
    let profile = cloud(
        "{type: t, machineTypes: [{name: m}], kubernetes: {versions: [{version: 1.32.1}, {version: 1.34.1},
          {version: 1.34.2}, {version: 1.35.1}, {version: 1.36.1}]}}",
    );
    let with = |(plane, pool): (&str, &str)| {
        shoot(&format!(
            "{{kubernetes: {{version: '{plane}'}}, provider: {{type: t, workers: [{{name: w, machine: {{type: m}}, {pool}}}]}}}}"
        ))
    };
    let [v32, v34, v35] = ["1.32.1", "1.34.2", "1.35.1"].map(|it| format!("kubernetes: {{version: {it}}}"));
    let [v32, v34, v35] = [v32.as_str(), v34.as_str(), v35.as_str()];
    for (old, new, expect) in [
        (None, ("1.34.1", v34), "must not be newer than the control plane, which has 1.34.1"),
        (None, ("1.34", v34), ""),
        (None, ("1.35.1", v32), ""),
        (None, ("1.36.1", v32), "must be at most 3 minor versions older"),
        (Some(("1.35.1", v32)), ("1.36.1", v32), "upgrade the pool first"),
        (Some(("1.35.1", "minimum: 1")), ("1.35.1", v34), "would be a downgrade; set it to 1.35.1 or later"),
        (Some(("1.34.2", "minimum: 1")), ("1.35.1", v34), ""),
        (None, ("1.35.1", "minimum: 4, maximum: 3"), "minimum: Invalid value: 4: must not be above maximum"),
        (None, ("1.35.1", "minimum: -1"), "must not be negative"),
        // A stored mistake can be kept or corrected.
        (Some(("1.32.1", v35)), ("1.34.1", v35), ""),
        (Some(("1.34.2", v35)), ("1.34.2", v34), ""),
    ] {
        let name = Reference::cloud_profile("x");
        assert_only(&check_usage(&with(new), old.map(with).as_ref(), &profile, &name, at(NOW)), expect, new.1);
        assert_only(&check_usage(&with(new), Some(&with(new)), &profile, &name, at(NOW)), "", new.1);
    }
}

#[test]
fn region_must_offer_a_new_access_restriction() {
    let profile = cloud("{regions: [{name: eu, accessRestrictions: [{name: eu-only}]}, {name: us}]}");
    let with = |region: &str| shoot(&format!("{{region: {region}, accessRestrictions: [{{name: eu-only}}]}}"));
    let errors = |new, old| check_usage(&new, old, &profile, &Reference::cloud_profile("x"), at(NOW));
    let stored = with("us");
    assert_only(&errors(with("eu"), None), "", "eu");
    assert_only(&errors(with("us"), None), "region \"us\" of CloudProfile \"x\" does not offer this restriction", "us");
    assert_only(&errors(with("us"), Some(&stored)), "", "stored");
}

#[test]
fn upgrade_uses_an_expired_version_only_to_get_past_its_minor() {
    let with = |version: &str| format!("{{kubernetes: {{version: '{version}'}}}}");
    check_update(&with("1.35.4"), Some(&with("1.34.1")), "");
    check_update(&with("1.35.4"), Some(&with("1.35.1")), "version 1.35.4 expired on");
    check_update(&with("1.35.4"), Some(&with("1.33.1")), "version 1.35.4 expired on");
}

#[test]
fn accepts_the_spellings_that_gardener_accepts() {
    let profile = cloud(
        "{type: t, kubernetes: {versions: [{version: 1.36.1}, {version: 1.35.1, classification: expired},
            {version: 1.34.1, classification: unavailable}]},
          machineImages: [{name: os, versions: [{version: v3.0.0, kubeletVersionConstraint: 1.32 - 1.36}]}],
          machineTypes: [{name: m, cpu: 0.5, memory: 1Gi}]}",
    );
    assert_eq!(validate_cloud_profile(&profile, None, at(NOW)).errors, []);
    for (version, expect) in [("1.36.1", ""), ("1.35.1", "is expired"), ("1.34.1", "is unavailable")] {
        let user = shoot(&pool(version, "m", "3", ""));
        assert_only(&check_usage(&user, None, &profile, &Reference::cloud_profile("x"), at(NOW)), expect, version);
    }
}

#[test]
fn namespaced_profile_cannot_start_to_redefine_an_image_version() {
    let parent = parent(PROFILE);
    let with = |fields: &str| PrivateCloudProfileSpec {
        overrides_parent: true,
        ..private(&format!(
            "{{parent: central, machineImages: [{{name: os, versions: [{{version: 10.1.1, {fields}}}]}}]}}"
        ))
    };
    let stored = with("architectures: [arm64]");
    for (old, new, is_accepted) in [
        (None, with("architectures: [arm64]"), false),
        (None, with("classification: deprecated"), false),
        (None, with("lifecycle: [{classification: expired, startTime: '2090-01-01T00:00:00Z'}]"), true),
        (Some(&stored), with("architectures: [arm64], expirationDate: '2090-01-01T00:00:00Z'"), true),
        (Some(&stored), with("architectures: [amd64]"), false),
    ] {
        let errors = validate_private_profile(&new, &PrivateWrite { old, ..create(&parent, NOW) }).errors;
        assert_only(&errors, if is_accepted { "" } else { "the parent defines this version" }, &to_yaml(&new));
    }
}
