//! The lint rules.

use allotment_core::releases::{LintRule, LintScope, Payload, lint_payload};
use serde_json::json;

use super::{FILE, config_map, load, object, selector};

const MAP: &str = "v1 ConfigMap team/a";
const NAMESPACE: &str = "v1 Namespace team";
const CRD: &str = "apiextensions.k8s.io/v1 CustomResourceDefinition widgets.example.com";
const WIDGET: &str = "example.com/v1 Widget team/a";

/// Lints objects with their annotations, and expects findings of the form `DOCUMENT RULE PROFILE...`.
#[track_caller]
fn check(objects: &[(&str, &str)], expected: &[&str]) {
    let document = |(id, annotations): &(&str, &str)| {
        let mut object = object(id, annotations);
        object["spec"] = json!({"group": "example.com", "names": {"kind": "Widget"}});
        object.to_string()
    };
    let payload = load(&[(FILE, &objects.iter().map(document).collect::<String>())]).expect("a valid payload");
    let findings = lint_payload(&payload, &selector("edge"), LintScope::AllProfiles).expect("lint runs");
    let actual = findings.iter().map(|finding| {
        let start = format!("{} {:?}", finding.document.unwrap_or_default(), finding.rule);
        finding.profiles.iter().fold(start, |text, profile| format!("{text} {profile}"))
    });
    assert_eq!(actual.collect::<Vec<_>>(), expected);
}

#[test]
fn checks_profiles_and_variants() {
    check(&[(MAP, "default"), (MAP, "edge")], &[]);
    check(&[(MAP, "")], &["1 NoProfile"]);
    check(&[(NAMESPACE, "default"), (MAP, "delete")], &["2 NoProfile"]);
    check(&[(MAP, "edge")], &["1 NoDefaultProfile"]);
    check(&[(MAP, "default;edge"), (MAP, "edge")], &["2 Duplicate edge"]);
    check(&[(NAMESPACE, "default;edge"), (MAP, "default;edge=True")], &["2 InvalidAnnotation edge"]);
    let namespace = (NAMESPACE, "default;edge;lab");
    check(&[namespace, (MAP, "default"), (MAP, "edge")], &["2 MissingVariant lab"]);
    check(&[namespace, (MAP, "default;lab=false"), (MAP, "edge")], &[]);
    check(&[namespace, (MAP, "default;set=Default"), (MAP, "default;set=OKD")], &[]);
}

#[test]
fn checks_namespaces_and_crds() {
    let both = "default;edge";
    check(&[(NAMESPACE, both), (CRD, both), (WIDGET, both)], &[]);
    check(&[(NAMESPACE, both), (CRD, "default"), (WIDGET, both)], &["3 DependencyExcluded edge"]);
    check(&[(NAMESPACE, "default"), (MAP, both)], &["2 DependencyExcluded edge"]);
    check(&[(NAMESPACE, "default"), (MAP, "default;edge;delete")], &[]);
    check(&[(WIDGET, both)], &["1 DependencyMissing edge self-managed-high-availability"; 2]);
}

#[test]
fn checks_declarations_and_the_updater() {
    let rules = |payload: Payload, profile| -> Vec<LintRule> {
        let findings = lint_payload(&payload, &selector(profile), LintScope::SelectedProfile).unwrap();
        findings.iter().map(|finding| finding.rule).collect()
    };
    let manifest = config_map("a", "default;edge;lab");
    let updater = object("apps/v1 Deployment openshift-cluster-version/cluster-version-operator", "default;edge");
    let payload = load(&[("manifests/updater.yaml", &updater.to_string()), (FILE, &manifest)]).unwrap();
    assert_eq!(rules(payload.clone(), "edge"), []);
    assert_eq!(rules(payload, "lab"), [LintRule::UpdaterNotInPayload]);

    let plain = Payload::load("", "", [("a.yaml", manifest.as_str()), ("profiles.yaml", "[{id: edge}, {id: lab}]")]);
    assert_eq!(rules(plain.unwrap(), "lab"), [LintRule::UndeclaredProfile]);

    let keys: Vec<_> = (0..40).chain([0, 39]).map(|number| format!("k{number}: a")).collect();
    let repeated = manifest.replacen('{', &format!("{{data: {{{}}}, ", keys.join(", ")), 1);
    assert_eq!(rules(load(&[(FILE, &repeated)]).unwrap(), "lab"), [LintRule::RepeatedKey; 2]);
}
