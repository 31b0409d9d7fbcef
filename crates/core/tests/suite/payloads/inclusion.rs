//! The inclusion filters, the choice of profile, and the agreement between `explain` and `select`.

use std::collections::BTreeSet;

use allotment_core::releases::{
    CAPABILITY_SETS, DEFAULT_PROFILE, FeatureSet, ObjectId, Override, PayloadError, ProfileChoice, ProfileOrigin,
    Selector, enabled_capabilities, expand_capabilities,
};
use proptest::prelude::*;
use proptest::sample::select;

use super::{FILE, config_map, load, selector};

/// Annotations, and the start of `FILTER REASON` under [`cluster`].
const GOLDEN: &[(&str, &str)] = &[
    ("", "annotations NoAnnotations"),
    ("edge", "included"),
    ("edge;default", "included"),
    ("edge;default=false", "included"),
    ("default", "profile ProfileUnset"),
    ("Edge", "profile ProfileUnset"),
    ("edge-2", "profile ProfileUnset"),
    ("edge=True", "profile ProfileUnrecognized"),
    ("edge= true", "profile ProfileUnrecognized"),
    ("edge=yes", "profile ProfileUnrecognized"),
    ("edge=", "profile ProfileUnrecognized"),
    ("edge=false", "profile ProfileDisabled"),
    ("edge=false-except-for-the-config-operator", "profile ProfileDisabled"),
    ("delete", "profile ProfileUnset"),
    ("edge;delete", "included"),
    ("edge;create-only", "included"),
    ("edge;hosted", "exclude Excluded"),
    ("edge;hosted=True", "included"),
    ("edge;hosted=false", "included"),
    ("edge;other", "included"),
    ("edge;set=Default", "included"),
    ("edge;set=OKD,Default", "included"),
    ("edge;set=TechPreviewNoUpgrade", "feature-set OtherFeatureSet"),
    ("edge;set=DevPreviewNoUpgrade,CustomNoUpgrade", "feature-set OtherFeatureSet"),
    ("edge;set=OKD", "feature-set OtherFeatureSet"),
    ("edge;set=default", "feature-set UnknownFeatureSet"),
    ("edge;set=", "feature-set UnknownFeatureSet"),
    ("edge;set=Default,", "feature-set UnknownFeatureSet"),
    ("edge;set=Default, OKD", "feature-set UnknownFeatureSet"),
    ("edge;set=Default,Future", "feature-set UnknownFeatureSet"),
    ("edge;set=Default;gate=A", "feature-set-and-gate"),
    ("edge;set=Default;gate=", "feature-set-and-gate"),
    ("edge;gate=A", "included"),
    ("edge;gate=A,B", "included"),
    ("edge;gate= A , ,B,", "included"),
    ("edge;gate=", "included"),
    ("edge;gate=-C", "included"),
    ("edge;gate=A,-C", "included"),
    ("edge;gate=C", "feature-gate GateDisabled"),
    ("edge;gate=a", "feature-gate GateDisabled"),
    ("edge;gate=A,C", "feature-gate GateDisabled(\"C\")"),
    ("edge;gate=-A", "feature-gate GateEnabled"),
    ("edge;gate=A,-A", "feature-gate GateEnabled"),
    ("edge;major-version=4", "included"),
    ("edge;major-version=5, 4", "included"),
    ("edge;major-version=-5", "included"),
    ("edge;major-version=", "included"),
    ("edge;major-version=5", "major-version OtherMajorVersion"),
    ("edge;major-version=-4", "major-version OtherMajorVersion"),
    ("edge;major-version=5,-6", "major-version OtherMajorVersion"),
    ("edge;major-version=4,5,-5", "major-version InvalidMajorVersion"),
    ("edge;major-version=4.1", "major-version InvalidMajorVersion"),
    ("edge;major-version=+4", "major-version InvalidMajorVersion"),
    ("edge;needs=Ingress", "included"),
    ("edge;needs=Ingress+Own", "included"),
    ("edge;needs=", "included"),
    ("edge;needs=ingress", "capabilities"),
    ("edge;needs=Ingress,Own", "capabilities"),
    ("edge;needs=Ingress+", "capabilities"),
    ("edge;needs=Build+Ingress+Console", r#"capabilities CapabilitiesDisabled(["Build", "Console"])"#),
    // The first filter that fails gives the reason.
    ("hosted;set=OKD;gate=C;major-version=5;needs=Build", "exclude"),
    ("set=OKD;gate=C;major-version=5;needs=Build", "feature-set-and-gate"),
    ("set=OKD;major-version=5;needs=Build", "feature-set OtherFeatureSet"),
    ("gate=C;major-version=5;needs=Build", "feature-gate"),
    ("major-version=5;needs=Build", "major-version"),
    ("needs=Build", "profile"),
];

fn cluster() -> Selector {
    Selector {
        feature_gates: ["A".into(), "B".into()].into(),
        exclude: Some("hosted".into()),
        capabilities: Some(["Ingress".into(), "Own".into()].into()),
        ..selector("edge")
    }
}

#[track_caller]
fn check(file: &str, manifest: &str, selector: &Selector, expected: &str) {
    let decisions = load(&[(file, manifest)]).and_then(|payload| payload.explain(selector)).expect("a valid payload");
    let actual =
        decisions[0].exclusion.as_ref().map_or("included".into(), |reason| format!("{} {reason:?}", reason.filter()));
    assert!(actual.starts_with(expected), "{manifest}: expected {expected}, got {actual}");
}

#[test]
fn matches_the_golden_table() {
    for (annotations, expected) in GOLDEN {
        let manifest = config_map("a", annotations);
        check(FILE, &manifest, &cluster(), expected);
        check("bootstrap/a.yaml", &manifest, &cluster(), if annotations.is_empty() { "included" } else { expected });
    }
    check(FILE, &config_map("a", "edge;hosted;needs=Build"), &selector("edge"), "included");
    for feature_set in FeatureSet::ALL {
        check(
            FILE,
            &config_map("a", &format!("edge;set={feature_set}")),
            &Selector { feature_set, ..cluster() },
            "included",
        );
    }
}

#[test]
fn the_first_matching_override_applies() {
    let entry =
        |group, namespace, unmanaged| Override { id: ObjectId::new(group, "ConfigMap", namespace, "a"), unmanaged };
    for (name, annotations, overrides, expected) in [
        ("x/a", "edge", vec![entry("", "x", true)], "overrides"),
        ("x/a", "edge;needs=Build", vec![entry("", "x", true)], "capabilities"),
        ("x/b", "edge", vec![entry("", "x", true)], "included"),
        ("x/a", "edge", vec![entry("apps", "x", true), entry("", "", true)], "included"),
        ("x/a", "edge", vec![entry("", "x", false), entry("", "x", true)], "included"),
        ("a", "edge", vec![entry("", "ignored", true)], "overrides"),
    ] {
        check(FILE, &config_map(name, annotations), &Selector { overrides, ..cluster() }, expected);
    }
}

#[test]
fn resolves_capability_sets() {
    assert_eq!(
        CAPABILITY_SETS.map(|set| enabled_capabilities(Some(set), &[]).unwrap().len()),
        [0, 4, 8, 9, 12, 14, 16, 16, 17, 19]
    );
    assert_eq!(
        enabled_capabilities(None, &["Own".into()]).unwrap(),
        expand_capabilities(&["vCurrent".into(), "Own".into()])
    );
    assert!(enabled_capabilities(Some("v3"), &[]).unwrap_err().to_string().contains("None, v4.11"));
}

#[test]
fn the_first_source_that_is_not_empty_gives_the_profile() {
    for ([record, flag, environment], expected) in [
        (["a", "b", "c"], ("a", ProfileOrigin::Record)),
        (["", "b", "c"], ("b", ProfileOrigin::Flag)),
        (["", "", "c"], ("c", ProfileOrigin::Environment)),
        (["", "", ""], (DEFAULT_PROFILE, ProfileOrigin::Default)),
    ] {
        let choice = ProfileChoice::resolve(Some(record), Some(flag), Some(environment)).unwrap();
        assert_eq!((choice.value.as_str(), choice.origin), expected);
    }
    for invalid in [" ", "a/b", "-a", "a\nb: c", &"a".repeat(64)] {
        assert!(ProfileChoice::resolve(None, Some(invalid), None).is_err(), "{invalid:?}");
    }
}

#[test]
fn one_file_holds_variants_for_two_profiles() {
    let variants = [config_map("a", "default;both"), config_map("a", "edge;both")].join("\n---\n");
    let payload = load(&[(FILE, &variants), ("bootstrap/pod.yaml", &config_map("b", ""))]).unwrap();
    for (profile, document) in [(DEFAULT_PROFILE, 1), ("edge", 2)] {
        let release = payload.select(&selector(profile)).unwrap();
        assert_eq!(release.manifests.iter().map(|manifest| manifest.location.document).collect::<Vec<_>>(), [document]);
    }
    let error = |profile| payload.select(&selector(profile)).unwrap_err().to_string();
    assert!(
        error("both").starts_with(&format!("{FILE}, document 2: ConfigMap a is a duplicate of {FILE}, document 1"))
    );
    assert!(error("egde").contains("unknown to the payload, whose profiles are both, edge, self-managed"));
}

proptest! {
    #[test]
    fn select_and_explain_agree_with_the_table(rows in prop::collection::vec((0..30, select(GOLDEN)), 1..16)) {
        let text: String = rows.iter().map(|(name, (annotations, _))| config_map(&format!("n{name}"), annotations)).collect();
        let payload = load(&[(FILE, &text)]).unwrap();
        let expected: Vec<_> = rows.iter().filter(|(_, row)| row.1 == "included").map(|(name, _)| format!("n{name}")).collect();
        let has_duplicates = expected.iter().collect::<BTreeSet<_>>().len() < expected.len();

        let included = payload.explain(&cluster()).unwrap().into_iter().filter(|decision| decision.exclusion.is_none());
        let included: Vec<_> = included.map(|decision| decision.manifest).collect();
        prop_assert!(included.iter().map(|manifest| &manifest.id.name).eq(&expected));
        match payload.select(&cluster()) {
            Ok(release) => prop_assert!(release.manifests == included && !has_duplicates && !expected.is_empty()),
            Err(PayloadError::Duplicates(_)) => prop_assert!(has_duplicates),
            Err(_) => prop_assert!(expected.is_empty()),
        }
    }
}

#[test]
fn finds_capabilities_that_nothing_names() {
    let payload = super::load(&[(super::FILE, &super::config_map("a", "default;needs=Own+ingress"))]).unwrap();
    for (name, is_unknown) in [("Own", false), ("ingress", false), ("vCurrent", false), ("own", true), ("v4.1", true)] {
        let selector = Selector { capabilities: Some(expand_capabilities(&[name.into()])), ..Selector::default() };
        assert_eq!(payload.unknown_capability(&selector).is_some(), is_unknown, "{name}");
    }
}
