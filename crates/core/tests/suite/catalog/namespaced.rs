//! Tests the rules that only a NamespacedCloudProfile has: its references, verbs and expired versions.

use allotment_api::catalog::PrivateCloudProfileSpec;
use allotment_core::catalog::{
    FieldVerb, PastEntries, PrivateKind, Reference, ReferenceFields, expire_private_profile, reference, render,
    required_verbs, validate_private_profile,
};

use super::{at, create, parent, private, shoot};

const NOW: &str = "2026-06-01T00:00:00Z";

const PROFILE: &str = "
type: t
limits: {maxNodesTotal: 10}
kubernetes:
  versions:
  - {version: 1.36.0}
  - {version: 1.35.0, expirationDate: '2090-01-01T00:00:00Z'}
  - {version: 1.34.0, expirationDate: '2026-02-01T00:00:00Z'}
machineImages: [{name: os, versions: [{version: 2.0.0}, {version: 1.0.0, expirationDate: '2026-02-01T00:00:00Z'}]}]
";

/// Decodes the fields of a spec. `PAST` stands for an expiration date before `NOW`.
fn namespaced(fields: &str) -> PrivateCloudProfileSpec {
    let fields = fields.replace("PAST", "expirationDate: '2026-01-01T00:00:00Z'");
    PrivateCloudProfileSpec { overrides_parent: true, ..private(&format!("{{parent: {{name: central}}, {fields}}}")) }
}

#[test]
fn reference_tells_the_kinds_apart() {
    let uses = |kind: &str, name: &str| shoot(&format!("{{cloudProfile: {{kind: {kind}, name: '{name}'}}}}"));
    let stored = uses("NamespacedCloudProfile", "own");
    let found = reference(&stored, None).expect("a reference");
    assert_ne!(found, Reference::private("own"));
    assert_eq!(found.to_string(), "NamespacedCloudProfile \"own\"");
    assert_eq!(ReferenceFields::desired(&found, &stored, None), ReferenceFields::of(&stored));
    for kind in PrivateKind::ALL {
        for old in [None, Some(&stored)] {
            let error = reference(&uses(kind.as_str(), &found.name), old).expect_err("an invalid name");
            assert_eq!(error.path.to_string(), "spec.cloudProfile.name");
        }
    }
}

#[test]
fn changed_fields_require_their_verbs() {
    let parent = parent(PROFILE);
    let limit = |nodes: u32| format!("limits: {{maxNodesTotal: {nodes}}}");
    for (old, new, expect) in [
        ("", "machineTypes: [{name: large}]", ""),
        ("", "kubernetes: {versions: [{version: 1.36.0}]}", "modify-spec-kubernetes"),
        ("", "machineImages: [{name: os, updateStrategy: patch}]", "modify-spec-machineimages"),
        ("providerConfig: {a: b}", "", "modify-spec-providerconfig"),
        ("providerConfig: {a: b}", "providerConfig: {a: b}", ""),
        ("", limit(10).as_str(), ""),
        ("", limit(11).as_str(), "raise-spec-limits"),
        (limit(30).as_str(), limit(20).as_str(), ""),
        (limit(30).as_str(), limit(31).as_str(), "raise-spec-limits"),
        (limit(5).as_str(), "", ""),
    ] {
        let (before, after) = (namespaced(old), namespaced(new));
        let versions = required_verbs(Some(&before), &after);
        let verbs = FieldVerb::for_namespaced(&versions, Some(&before), &after, Some(&parent));
        assert_eq!(Vec::from_iter(verbs.iter().map(|verb| verb.name)).join(" "), expect, "{old} to {new}");
    }
}

#[test]
fn write_drops_only_new_entries_with_a_past_date() {
    let parent = parent(PROFILE);
    let spec = namespaced(
        "kubernetes: {versions: [{version: 1.20.0, PAST}]}, machineImages: [
        {name: os, updateStrategy: patch, versions: [{version: 2.0.0, PAST}]},
        {name: own, updateStrategy: patch, versions: [{version: 1.0.0, PAST}]},
        {name: other, versions: [{version: 1.0.0, PAST}]}]",
    );
    let past = PastEntries::find(&spec, None, at(NOW));
    assert_eq!(past.warnings(&[]).len(), 4);
    let remaining = past.remaining();
    assert_eq!(
        remaining,
        namespaced("machineImages: [{name: os, updateStrategy: patch}, {name: own, updateStrategy: patch}]")
    );
    assert_eq!(validate_private_profile(&remaining, &create(&parent, NOW)).errors, []);
    let images = render(&parent, &remaining).spec.machine_images;
    assert_eq!((images.len(), images[0].update_strategy.as_deref()), (1, Some("patch")));

    assert!(PastEntries::find(&spec, Some(&spec), at(NOW)).keys().is_empty());
    let private = PrivateCloudProfileSpec { overrides_parent: false, ..spec };
    assert!(PastEntries::find(&private, None, at(NOW)).keys().is_empty());
}

#[test]
fn removal_never_changes_whether_a_version_is_usable() {
    let parent = parent(PROFILE);
    for (fields, is_removed) in [
        ("kubernetes: {versions: [{version: 1.36.0, PAST}]}", false),
        ("kubernetes: {versions: [{version: 1.35.0, PAST}]}", false),
        ("kubernetes: {versions: [{version: 1.34.0, PAST}]}", true),
        ("machineImages: [{name: os, versions: [{version: 1.0.0}]}]", true),
        ("machineImages: [{name: os, versions: [{version: 1.0.0, architectures: [amd64]}]}]", false),
        ("machineImages: [{name: own, versions: [{version: 1.0.0, PAST}]}]", true),
    ] {
        let expiry = expire_private_profile(&namespaced(fields), &parent, |_, _| Vec::new(), at(NOW));
        assert_eq!(expiry.spec.is_some(), is_removed, "{fields}");
    }
}

#[test]
fn lifecycle_that_only_sets_a_date_is_no_conflict() {
    let conflicts = |first: &str| {
        let stages = format!("[{{classification: {first}}}, {{classification: expired, startTime: '{NOW}'}}]");
        let spec = namespaced(&format!("kubernetes: {{versions: [{{version: 1.36.0, lifecycle: {stages}}}]}}"));
        render(&parent(PROFILE), &spec).conflicts.len()
    };
    assert_eq!((conflicts("supported"), conflicts("preview")), (0, 1));
}
