//! Tests the explanation of a Shoot's profile usage and its switch candidates.

use allotment_core::catalog::{
    Candidate, Reference, ResolvedProfile, UsedEntry, Verdict, candidates, check_usage, explain_usage, reference,
    render,
};
use allotment_core::write::ObjectKey;

use super::expiring::catalog;
use super::{at, shoot};

const NOW: &str = "2026-06-01T00:00:00Z";

const CATALOG: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata: {name: central}
spec:
  type: aws
  kubernetes: {versions: [
    {version: 1.28.6, expirationDate: '2026-05-01T00:00:00Z'}, {version: 1.29.1, expirationDate: '2026-06-20T00:00:00Z'},
    {version: 1.30.2, expirationDate: '2027-01-01T00:00:00Z'}, {version: 1.30.5}]}
  machineImages: [{name: suse, versions: [{version: '15.4', expirationDate: '2026-05-10T00:00:00Z'}, {version: '16.0', architectures: [arm64]}]}]
  machineTypes: [{name: m, cpu: '1', memory: 1Gi}, {name: old, cpu: '1', memory: 1Gi, usable: false}]
  volumeTypes: [{name: gp3, class: standard}, {name: gp2, class: standard, usable: false}]
  regions: [{name: eu, zones: [{name: a}, {name: b, unavailableMachineTypes: [m]}]}]
---
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata: {name: longer, namespace: team}
spec:
  parent: central
  kubernetes: {versions: [{version: 1.28.6, expirationDate: '2026-08-01T00:00:00Z'}]}
  machineTypes: [{name: own, cpu: '8', memory: 16Gi}]
---
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata: {name: going, namespace: team, deletionTimestamp: '2026-05-31T00:00:00Z', finalizers: [x]}
spec: {parent: central}
---
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata: {name: elsewhere, namespace: other}
spec: {parent: central}
";

/// Explains a Shoot in the namespace `team`.
fn explain(text: &str) -> (Vec<UsedEntry>, Vec<Candidate>) {
    let (catalog, shoot) = (catalog(CATALOG), shoot(text));
    let name = reference(&shoot, None).expect("a profile");
    let parent = &catalog.profile("central").expect("the object exists").parent;
    let private = catalog.private(&ObjectKey::new("team", name.name.clone()));
    let rendered = private.map(|private| render(parent, &private.spec).spec);
    let rendered = rendered.as_ref().unwrap_or(parent.spec());
    let resolved = ResolvedProfile { name: &name, parent, private: private.map(|private| &private.spec), rendered };
    let used = explain_usage(&shoot, &resolved, at(NOW));
    // The explanation has exactly the errors that admission returns for a new Shoot.
    let errors: usize = used.iter().map(|used| used.why.len()).sum();
    assert_eq!(errors, check_usage(&shoot, None, rendered, &name, at(NOW)).len(), "{used:#?}");
    assert!(used.iter().all(|used| used.why.is_empty() == (used.verdict == Verdict::Ok)));
    let found = candidates(&catalog, "team", &shoot, &name, at(NOW));
    (used, found)
}

#[track_caller]
fn check(shoot: &str, expect: &[(&str, &str, Verdict)]) {
    let (used, _) = explain(shoot);
    let found: Vec<_> = used.iter().map(|used| (used.path.as_str(), used.value.as_str(), used.verdict)).collect();
    assert_eq!(found, expect);
}

#[test]
fn reports_verdict_for_each_entry() {
    use Verdict::{Expired, Mismatch, Ok, Unavailable, Unknown, Unusable};
    check("{cloudProfileName: central}", &[]);
    check(
        "
cloudProfileName: central
kubernetes: {version: 1.28.6}
region: eu
provider: {type: aws, workers: [{name: w, machine: {type: m}, volume: {type: gp3}, zones: [a, b, c]}]}
",
        &[
            ("spec.provider.type", "aws", Ok),
            ("spec.kubernetes.version", "1.28.6", Expired),
            ("spec.region", "eu", Ok),
            ("spec.provider.workers[w].machine.type", "m", Ok),
            ("spec.provider.workers[w].volume.type", "gp3", Ok),
            ("spec.provider.workers[w].zones[0]", "a", Ok),
            ("spec.provider.workers[w].zones[1]", "b", Unavailable),
            ("spec.provider.workers[w].zones[2]", "c", Unknown),
        ],
    );
    check(
        "{cloudProfileName: central, kubernetes: {version: '1.28'}}",
        &[("spec.kubernetes.version", "1.28", Expired)],
    );
    check(
        "{cloudProfileName: central, kubernetes: {version: '1.99'}}",
        &[("spec.kubernetes.version", "1.99", Unknown)],
    );
    check(
        "
cloudProfileName: central
kubernetes: {version: 1.99.0}
region: us
provider:
  type: gcp
  workers:
  - {name: w, machine: {type: old, image: {name: suse, version: '15.4'}}, volume: {type: gp2}, dataVolumes: [{type: none}], zones: [a]}
  - {name: x, kubernetes: {version: 1.29.1}, machine: {type: none, image: {name: suse, version: '16.0'}}}
  - {name: v, machine: {type: m, architecture: arm64, image: {name: flat}}}
  - {name: z, machine: {type: '', image: {name: suse, version: '17.0'}}}
",
        &[
            ("spec.provider.type", "gcp", Mismatch),
            ("spec.kubernetes.version", "1.99.0", Unknown),
            ("spec.region", "us", Unknown),
            ("spec.provider.workers[w].machine.type", "old", Unusable),
            ("spec.provider.workers[w].machine.image", "suse 15.4", Expired),
            ("spec.provider.workers[w].volume.type", "gp2", Unusable),
            ("spec.provider.workers[w].dataVolumes[0].type", "none", Unknown),
            ("spec.provider.workers[x].kubernetes.version", "1.29.1", Mismatch),
            ("spec.provider.workers[x].machine.type", "none", Unknown),
            ("spec.provider.workers[x].machine.image", "suse 16.0", Mismatch),
            ("spec.provider.workers[v].machine.type", "m", Mismatch),
            ("spec.provider.workers[v].machine.image", "flat", Unknown),
            ("spec.provider.workers[z].machine.type", "", Unknown),
            ("spec.provider.workers[z].machine.image", "suse 17.0", Unknown),
        ],
    );
}

#[test]
fn reports_dates_from_both_profiles() {
    let dates = |text: &str| {
        let dates = explain(text).0.into_iter().find_map(|used| used.dates);
        let dates = dates.map(|dates| [dates.parent, dates.private, dates.holds]);
        dates.map(|dates| dates.map(|date| date.map_or_else(|| "-".to_owned(), |date| date.text()[..10].to_owned())))
    };
    let private_ref = "cloudProfile: {kind: PrivateCloudProfile, name: longer}";
    for (text, expect) in [
        (
            format!("{{{private_ref}, kubernetes: {{version: 1.28.6}}}}"),
            Some(["2026-05-01", "2026-08-01", "2026-08-01"]),
        ),
        (format!("{{{private_ref}, kubernetes: {{version: 1.29.1}}}}"), Some(["2026-06-20", "-", "2026-06-20"])),
        (
            "{cloudProfileName: central, kubernetes: {version: 1.28.6}}".to_owned(),
            Some(["2026-05-01", "-", "2026-05-01"]),
        ),
        ("{cloudProfileName: central, kubernetes: {version: 1.30.5}}".to_owned(), Some(["-", "-", "-"])),
        // A partial version reports the match that expires last.
        ("{cloudProfileName: central, kubernetes: {version: '1.29'}}".to_owned(), Some(["-", "-", "2026-06-20"])),
        ("{cloudProfileName: central, kubernetes: {version: '1.30'}}".to_owned(), Some(["-", "-", "-"])),
        ("{cloudProfileName: central, kubernetes: {version: 1.99.0}}".to_owned(), None),
        // These are neither versions in the profile nor partial versions.
        ("{cloudProfileName: central, kubernetes: {version: v1.30.2}}".to_owned(), None),
        ("{cloudProfileName: central, kubernetes: {version: 1.29.1+x}}".to_owned(), None),
    ] {
        assert_eq!(dates(&text), expect.map(|dates| dates.map(str::to_owned)), "{text}");
    }
}

#[test]
fn candidates_share_root_and_namespace() {
    let summarize = |text: &str| {
        let line = |candidate: Candidate| {
            (candidate.name, candidate.allowed, candidate.lacks.join("; "), candidate.refused.len())
        };
        explain(text).1.into_iter().map(line).collect::<Vec<_>>()
    };
    let terminating =
        |errors| ("going".to_owned(), false, format!("{} is being deleted", Reference::private("going")), errors);
    assert_eq!(
        summarize("{cloudProfileName: central, kubernetes: {version: 1.28.6}}"),
        [terminating(1), ("longer".to_owned(), true, String::new(), 0)]
    );
    let on_private = "
cloudProfile: {kind: PrivateCloudProfile, name: longer}
kubernetes: {version: 1.28.6}
provider: {type: aws, workers: [{name: w, machine: {type: own}}]}
";
    let found = summarize(on_private);
    assert_eq!(found.len(), 2, "{found:?}");
    assert_eq!((found[0].0.as_str(), found[0].1, found[0].3), ("central", false, 2), "{found:?}");
    assert!(found[0].2.starts_with("spec.provider.workers[w].machine.type: "), "{found:?}");
    assert!(!found[1].1 && found[1].2.contains("being deleted"), "{found:?}");
    assert_eq!(summarize("{cloudProfileName: nowhere, kubernetes: {version: 1.28.6}}"), []);
}

#[test]
fn rejects_candidates_with_terminating_parent() {
    let terminating = CATALOG.replacen(
        "metadata: {name: central}",
        "metadata: {name: central, deletionTimestamp: '2026-05-31T00:00:00Z'}",
        1,
    );
    let catalog = catalog(&terminating);
    let shoot = shoot("{cloudProfile: {kind: PrivateCloudProfile, name: going}, kubernetes: {version: 1.30.2}}");
    let name = reference(&shoot, None).expect("a profile");
    let found = candidates(&catalog, "team", &shoot, &name, at(NOW));
    let actual: Vec<(bool, &str)> =
        found.iter().map(|candidate| (candidate.allowed, candidate.lacks[0].as_str())).collect();
    let parent = "CloudProfile \"central\", the parent of PrivateCloudProfile \"longer\", is being deleted";
    assert_eq!(actual, [(false, "CloudProfile \"central\" is being deleted"), (false, parent)]);
}
