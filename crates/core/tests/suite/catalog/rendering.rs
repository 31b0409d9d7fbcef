//! Tests rendering, field by field.

use allotment_api::catalog::{CloudProfileSpec, Conflict};
use allotment_core::catalog::{Parent, dropped_versions, errors_from_parent_change, render};

use super::{at, cloud, parent, private, to_yaml};

/// Asserts the rendered spec, and the conflicts in the form `path: parent | private`.
#[track_caller]
fn check(base: &str, added: &str, expect: &str, conflicts: &[&str]) {
    let rendered = render(&parent(base), &private(added));
    assert_eq!(to_yaml(&rendered.spec), to_yaml(&cloud(expect)), "{base} + {added}");
    let summary = |conflict: &Conflict| {
        assert!(conflict.reason.ends_with("takes precedence"), "{conflict:?}");
        format!("{}: {} | {}", conflict.path, conflict.parent_value, conflict.child_value)
    };
    assert_eq!(rendered.conflicts.iter().map(summary).collect::<Vec<_>>(), conflicts, "{base} + {added}");
    assert_eq!(rendered.faults, []);
}

#[test]
fn later_date_wins() {
    let base = |date: &str| {
        format!(
            "{{type: t, kubernetes: {{versions: [{{version: 1.30.2{date}}}]}}, \
                 machineImages: [{{name: i, versions: [{{version: '1'{date}}}]}}]}}"
        )
    };
    let early = ", expirationDate: '2026-01-01T00:00:00Z'";
    let late = ", expirationDate: '2027-01-01T00:00:00Z'";
    for (parent, private, expect) in [
        (early, late, late),
        (late, early, late),
        (early, "", early),
        ("", late, ""),
        // For equal instants, the parent's format is kept.
        (early, ", expirationDate: '2026-01-01T01:00:00+01:00'", early),
    ] {
        let private = base(private).replace("type: t", "parent: central");
        check(&base(parent), &private, &base(expect), &[]);
    }
}

#[test]
fn appends_new_entries_in_order() {
    check(
        "{type: t, machineTypes: [{name: b, cpu: 1, memory: 1Gi}], volumeTypes: [{name: v, class: c}],
          machineImages: [{name: i, versions: [{version: '2'}]}], regions: [{name: r, zones: [{name: z}]}]}",
        "{parent: central, machineTypes: [{name: c, cpu: 1, memory: 1Gi}, {name: a, cpu: 1, memory: 1Gi}],
          volumeTypes: [{name: u, class: c}], machineImages: [{name: p, versions: [{version: '9'}]},
          {name: i, versions: [{version: '3'}, {version: '1'}]}], regions: [{name: q}, {name: r, zones: [{name: x}]}]}",
        "{type: t, machineTypes: [{name: b, cpu: 1, memory: 1Gi}, {name: c, cpu: 1, memory: 1Gi}, {name: a, cpu: 1, memory: 1Gi}],
          volumeTypes: [{name: v, class: c}, {name: u, class: c}],
          machineImages: [{name: i, versions: [{version: '2'}, {version: '3'}, {version: '1'}]},
          {name: p, versions: [{version: '9'}]}], regions: [{name: r, zones: [{name: z}, {name: x}]}, {name: q}]}",
        &[],
    );
}

#[test]
fn inherits_provider_fields() {
    let base =
        "{type: t, providerConfig: {a: [1, x]}, seedSelector: {matchLabels: {a: b}}, bastion: {machineType: {name: m}},
                machineCapabilities: [{name: architecture}]}";
    check(base, "{parent: central}", base, &[]);
    // Admission rejects these fields. If they are stored anyway, rendering ignores them.
    check(base, "{parent: central, type: u, providerConfig: {}, seedSelector: {}, bastion: {}}", base, &[]);
    check(
        base,
        "{parent: central, machineCapabilities: [], more: 1}",
        base,
        &["spec.machineCapabilities: [{\"name\":\"architecture\"}] | []", "spec.more: null | 1"],
    );
}

#[test]
fn preserves_numbers_in_provider_config() {
    for number in ["1.2088995980580641", "0.00023308445025757262", "9007199254740993", "1.5"] {
        let spec = format!(r#"{{"type": "t", "providerConfig": {{"n": {number}}}}}"#);
        let spec: CloudProfileSpec = serde_json::from_str(&spec).expect("a profile");
        let rendered = render(&Parent::new("central", spec), &private("parent: central"));
        let text = serde_json::to_value(&rendered.spec).expect("JSON")["providerConfig"]["n"].to_string();
        assert_eq!(text, number);
    }
}

#[test]
fn equivalent_entries_do_not_conflict() {
    let base = "{type: t, machineTypes: [{name: m, cpu: '1', gpu: '0', memory: 8Gi, usable: true,
                storage: {class: c, type: d, size: 20Gi}}], volumeTypes: [{name: v, class: c, minSize: 1Gi}],
                machineImages: [{name: i, versions: [{version: '1', architectures: [amd64, arm64]}, {version: '2'}]}]}";
    check(
        base,
        "{parent: central, machineTypes: [{name: m, cpu: 1000m, memory: 8192Mi, architecture: amd64,
          storage: {class: c, type: d, size: 20480Mi}}], volumeTypes: [{name: v, class: c, usable: true, minSize: 1024Mi}],
          machineImages: [{name: i, updateStrategy: major, versions: [{version: '1', architectures: [arm64, amd64]},
          {version: '2', architectures: [amd64], cri: [{name: containerd}]}]}]}",
        base,
        &[],
    );
}

#[test]
fn compares_container_runtimes_as_set() {
    let base = "{type: t, machineImages: [{name: i, versions: [{version: '1',
        cri: [{name: containerd, containerRuntimes: [{type: a}, {type: b}]}]}, {version: '2', cri: [{name: containerd}]}]}]}";
    check(
        base,
        "{parent: central, machineImages: [{name: i, versions: [{version: '1',
          cri: [{name: containerd, containerRuntimes: [{type: b}, {type: a}]}]},
          {version: '2', cri: [{name: containerd, containerRuntimes: []}]}]}]}",
        base,
        &[],
    );
    let fewer = "{parent: central, machineImages: [{name: i, versions: [{version: '1',
        cri: [{name: containerd, containerRuntimes: [{type: b}]}]}]}]}";
    check(
        base,
        fewer,
        base,
        &[
            "spec.machineImages[i].versions[1]: {\"cri\":[{\"containerRuntimes\":[{\"type\":\"a\"},{\"type\":\"b\"}],\"name\":\"containerd\"}]} | \
             {\"cri\":[{\"containerRuntimes\":[{\"type\":\"b\"}],\"name\":\"containerd\"}]}",
        ],
    );
}

#[test]
fn parent_wins_conflicts() {
    let base = "{type: t, machineTypes: [{name: m, cpu: 4, memory: 8Gi}, {name: k, cpu: 4, memory: 8Gi, capabilities: {a: [b]}}],
                volumeTypes: [{name: v, class: c, usable: false}],
                machineImages: [{name: custom, updateStrategy: minor, versions: [{version: 5.0.0, classification: supported}]}]}";
    check(
        base,
        "{parent: central, machineTypes: [{name: k, cpu: 4, memory: 8Gi}, {name: m, cpu: 2, gpu: 1, memory: 8Gi}],
          volumeTypes: [{name: v, class: c}], machineImages: [{name: custom, updateStrategy: major,
          versions: [{version: 5.0.0, architectures: [arm64], classification: preview}]}]}",
        base,
        &[
            "spec.machineImages[custom]: {\"updateStrategy\":\"minor\"} | {\"updateStrategy\":\"major\"}",
            "spec.machineImages[custom].versions[5.0.0]: {\"architectures\":[\"amd64\"],\"classification\":\"supported\"} | \
             {\"architectures\":[\"arm64\"],\"classification\":\"preview\"}",
            "spec.machineTypes[k]: {\"capabilities\":{\"a\":[\"b\"]}} | {\"capabilities\":null}",
            "spec.machineTypes[m]: {\"cpu\":\"4\",\"gpu\":null} | {\"cpu\":\"2\",\"gpu\":\"1\"}",
            "spec.volumeTypes[v]: {\"usable\":false} | {\"usable\":true}",
        ],
    );
}

#[test]
fn cannot_override_parent_zone_restrictions() {
    let base = "{type: t, regions: [{name: r1, labels: {a: b}, accessRestrictions: [{name: eu}],
                zones: [{name: r1a, unavailableMachineTypes: [m, k]}]}]}";
    let region = |zones: &str| format!("{{parent: central, regions: [{{name: r1, zones: {zones}}}]}}");
    check(base, &region("[{name: r1a, unavailableMachineTypes: [k, m]}]"), base, &[]);
    check(
        base,
        &region("[{name: r1a}]"),
        base,
        &[
            "spec.regions[r1].zones[r1a]: {\"unavailableMachineTypes\":[\"k\",\"m\"]} | {\"unavailableMachineTypes\":[]}",
        ],
    );
    check(
        base,
        "{parent: central, regions: [{name: r1, labels: {a: c}, accessRestrictions: []}]}",
        base,
        &["spec.regions[r1]: {\"accessRestrictions\":[{\"name\":\"eu\"}],\"labels\":{\"a\":\"b\"}} | \
             {\"accessRestrictions\":[],\"labels\":{\"a\":\"c\"}}"],
    );
    let more = base.replace("[m, k]}]", "[m, k]}, {name: r1b, unavailableMachineTypes: [m]}]");
    check(base, &region("[{name: r1b, unavailableMachineTypes: [m]}]"), &more, &[]);
}

#[test]
fn lower_limit_wins() {
    for (base, private, expect) in [
        ("{maxNodesTotal: 10}", "{maxNodesTotal: 5}", "{maxNodesTotal: 5}"),
        ("{maxNodesTotal: 5}", "{maxNodesTotal: 10}", "{maxNodesTotal: 5}"),
        ("{maxNodesTotal: 5}", "{}", "{maxNodesTotal: 5}"),
        ("null", "{maxNodesTotal: 10}", "{maxNodesTotal: 10}"),
    ] {
        check(
            &format!("{{type: t, limits: {base}}}"),
            &format!("{{parent: central, limits: {private}}}"),
            &format!("{{type: t, limits: {expect}}}"),
            &[],
        );
    }
}

#[test]
fn unknown_limits_come_from_parent() {
    for (base, private, expect, conflicts) in [
        ("", "{more: 1}", "", &["spec.limits.more: null | 1"][..]),
        ("", "{maxNodesTotal: 5, more: 1}", ", limits: {maxNodesTotal: 5}", &["spec.limits.more: null | 1"]),
        (", limits: {}", "{more: 1}", ", limits: {}", &["spec.limits.more: null | 1"]),
        (", limits: {more: 1}", "{more: 1}", ", limits: {more: 1}", &[]),
        ("", "{}", "", &[]),
    ] {
        let private = format!("{{parent: central, limits: {private}}}");
        check(&format!("{{type: t{base}}}"), &private, &format!("{{type: t{expect}}}"), conflicts);
    }
}

#[test]
fn omits_and_reports_versions_missing_from_parent() {
    let base = parent("{type: t, kubernetes: {versions: [{version: 1.30.1}, {version: 1.30.3}, {version: 1.29.0}]}}");
    let child = private("{parent: central, kubernetes: {versions: [{version: 1.30.2}, {version: 1.31.0}]}}");
    let rendered = render(&base, &child);
    assert_eq!(to_yaml(&rendered.spec), to_yaml(base.spec()));
    let messages: Vec<String> = rendered.faults.iter().map(ToString::to_string).collect();
    assert_eq!(
        messages,
        [
            "spec.kubernetes.versions[1.30.2].version: Invalid value: \"1.30.2\": CloudProfile \"central\" has no \
             such version; its 1.30 versions are 1.30.1, 1.30.3; a private profile can only extend the parent's \
             versions",
            "spec.kubernetes.versions[1.31.0].version: Invalid value: \"1.31.0\": CloudProfile \"central\" has no \
             version of 1.31; a private profile can only extend the parent's versions",
        ]
    );
}

#[test]
fn parent_gaining_same_entry_does_not_change_result() {
    let without = "{type: t, machineTypes: [{name: a, cpu: 1, memory: 1Gi}]}";
    let with = "{type: t, machineTypes: [{name: a, cpu: 1, memory: 1Gi}, {name: m, cpu: 4, memory: 8Gi}]}";
    let added = "{parent: central, machineTypes: [{name: m, cpu: 4000m, memory: 8Gi}]}";
    let (before, after) = (render(&parent(without), &private(added)), render(&parent(with), &private(added)));
    assert_eq!((before.conflicts.len(), after.conflicts.len()), (0, 0));
    assert_eq!(before.spec, after.spec);
    check(
        with,
        "{parent: central, machineTypes: [{name: m, cpu: 1, memory: 8Gi}]}",
        with,
        &["spec.machineTypes[m]: {\"cpu\":\"4\"} | {\"cpu\":\"1\"}"],
    );
}

#[test]
fn parent_change_reports_dropped_versions_and_errors() {
    let before = parent(
        "{type: t, kubernetes: {versions: [{version: 1.31.0}, {version: 1.30.2, expirationDate: '2026-01-01T00:00:00Z'}]},
          machineImages: [{name: i, versions: [{version: '1'}, {version: '2'}]}]}",
    );
    let after = parent(
        "{type: t, kubernetes: {versions: [{version: 1.31.0}]}, machineImages: [{name: i, versions: [{version: '2'}]}]}",
    );
    let dropped: Vec<String> = dropped_versions(before.spec(), after.spec()).iter().map(ToString::to_string).collect();
    assert_eq!(dropped, ["spec.kubernetes.versions[1.30.2]", "spec.machineImages[i].versions[1]"]);
    let broken = |added: &str, now: &str| errors_from_parent_change(&before, &after, &private(added), at(now)).len();
    let extends =
        "{parent: central, kubernetes: {versions: [{version: 1.30.2, expirationDate: '2027-01-01T00:00:00Z'}]}}";
    assert_eq!(broken(extends, "2026-06-01T00:00:00Z"), 1);
    assert_eq!(broken(extends, "2027-01-01T00:00:00Z"), 0, "an expired entry is removed automatically");
    // An image version that the parent drops becomes an addition of the private profile.
    assert_eq!(
        broken("{parent: central, machineImages: [{name: i, versions: [{version: '1'}]}]}", "2026-06-01T00:00:00Z"),
        0
    );
    // This profile was already invalid.
    assert_eq!(broken("{parent: central, kubernetes: {versions: [{version: 1.29.0}]}}", "2026-06-01T00:00:00Z"), 0);
}

#[test]
fn truncates_long_conflict_values() {
    let long = "ä".repeat(10_000);
    let base = parent(&format!("{{type: t, more: '{long}'}}"));
    let conflicts = render(&base, &private(&format!("{{parent: central, more: 'x{long}'}}"))).conflicts;
    assert!(
        conflicts.iter().all(|conflict| conflict.parent_value.len() < 1_100 && conflict.child_value.ends_with('…')),
        "{conflicts:?}"
    );
    assert_eq!(conflicts.len(), 1);
}

#[test]
fn limits_detailed_version_errors() {
    let versions = |numbers: std::ops::Range<u32>| {
        numbers.map(|number| format!("{{version: 1.30.{number}}}")).collect::<Vec<_>>().join(", ")
    };
    let parent = parent(&format!("{{type: t, kubernetes: {{versions: [{}]}}}}", versions(0..400)));
    let private = private(&format!("{{parent: central, kubernetes: {{versions: [{}]}}}}", versions(1_000..1_300)));
    let faults = allotment_core::catalog::render(&parent, &private).faults;
    assert_eq!(faults.len(), 300);
    let (first, last) = (faults[0].to_string(), faults[299].to_string());
    assert!(
        first.contains("its 1.30 versions are 1.30.0, ")
            && first.contains(", 1.30.19 and 380 more; a private profile can only"),
        "{first}"
    );
    let path = "spec.kubernetes.versions[1.30.1299].version: Invalid value: \"1.30.1299\": ";
    assert_eq!(last, format!("{path}CloudProfile \"central\" has no such version"));
}
