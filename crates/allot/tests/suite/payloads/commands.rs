//! The output and exit codes of `allot release lint|explain|list|diff|render` and `allot create manifests`.

use std::process::Command;

use allotment_core::releases::DEFAULT_PROFILE;
use allotment_testkit::payload;
use serde_json::json;

use super::{Workspace, column, config_map, manifest};
use crate::harness::embedded_only;

/// Writes a payload in which only the default profile has the ConfigMap `large`.
fn write_payload(workspace: &Workspace, directory: &str, password: &str) {
    let mut secret = manifest("Secret", "login", &[DEFAULT_PROFILE, "edge"]);
    secret["stringData"] = json!({"password": password});
    secret["metadata"]["annotations"]["exclude.release.openshift.io/hosted"] = "true".into();
    let mut pod = manifest("Pod", "{{.ClusterProfile}}", &[]);
    pod["spec"] = json!({"containers": [{"image": "{{.ReleaseImage}}"}]});
    let files = [
        ("bootstrap/pod.yaml", &*pod.to_string()),
        ("release-manifests/a.json", &*secret.to_string()),
        ("release-manifests/b.yaml", &*config_map("large")),
    ];
    payload::write(&workspace.path(directory), "1.0.0", &files).expect("the payload is written");
}

#[test]
fn flags_override_the_environment() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    write_payload(&workspace, "p", "one");
    for (variables, flags, origin, names) in [
        ("CLUSTER_PROFILE=", "", "default", &[DEFAULT_PROFILE, "login", "large"][..]),
        ("CLUSTER_PROFILE=edge", "", "environment", &["edge", "login"]),
        ("CLUSTER_PROFILE=other", "--profile edge", "flag", &["edge", "login"]),
        ("EXCLUDE_MANIFESTS=hosted", "", "default", &[DEFAULT_PROFILE, "large"]),
        ("EXCLUDE_MANIFESTS=hosted", "--exclude-manifests=", "default", &[DEFAULT_PROFILE, "login", "large"]),
    ] {
        let run = |command| workspace.json(&format!("{variables} release {command} --payload p {flags}"), 0);
        let mut explained = run("explain");
        explained["items"].as_array_mut().unwrap().retain(|item| item["included"] == true);
        assert_eq!(explained["profile"]["origin"], origin);
        assert_eq!(column(&explained, "/name"), names);
        assert_eq!(column(&run("render"), "/metadata/name"), names);
    }
    workspace.assert_error("CLUSTER_PROFILE=a/b release render p", 64, "CLUSTER_PROFILE: invalid profile");
    workspace.assert_error("release render p --profile egde", 1, "whose profiles are edge, self-managed");
    let expected = json!({
        "file": "release-manifests/a.json", "document": 1,
        "group": "", "kind": "Secret", "namespace": "", "name": "login",
        "included": false, "filter": "profile", "reason": "include.release.openshift.io/egde is not set",
    });
    assert_eq!(workspace.json("release explain p --profile egde --excluded", 0)["items"][0], expected);
}

#[test]
fn lint_and_diff_report_through_their_exit_codes() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    write_payload(&workspace, "p", "one");
    write_payload(&workspace, "q", "one");
    workspace.run("release lint p --strict", 0);
    assert_eq!(workspace.run("release diff p q", 0).0, "");
    for arguments in ["missing", "p --unknown", "p --feature-set x", "p --profile a/b", "p --profile unknown"] {
        workspace.run(&format!("release lint {arguments}"), 2);
        workspace.run(&format!("release diff q {arguments}"), 2);
    }

    write_payload(&workspace, "q", "two");
    workspace.write("q/release-manifests/c.yaml", manifest("ConfigMap", "small", &["edge"]).to_string());
    let expected = "~ Secret login\n    stringData.password: \"(redacted)\" -> \"(redacted)\"\n\
                    + ConfigMap small\n1 added, 1 changed, 0 removed\n";
    assert_eq!(workspace.run("release diff p q --profile edge", 1).0, expected);
    assert_eq!(column(&workspace.json("release diff q p --profile edge", 1), "/change"), ["changed", "removed"]);
    assert_eq!(column(&workspace.json("release lint q", 0), "/severity"), ["warning"]);
    assert_eq!(column(&workspace.json("release lint q --strict", 1), "/severity"), ["error"]);

    let mut deleted = manifest("ConfigMap", "small", &["edge"]);
    deleted["metadata"]["annotations"]["release.openshift.io/delete"] = "true".into();
    write_payload(&workspace, "r", "one");
    workspace.write("r/release-manifests/c.yaml", deleted.to_string());
    let expected = "! ConfigMap small\n0 added, 0 changed, 0 removed, 1 deleted\n";
    assert_eq!(workspace.run("release diff p r --profile edge", 1).0, expected);
    workspace.run("release diff r p --profile edge", 0);
    assert_eq!(column(&workspace.json("release diff q r --profile edge", 1), "/change"), ["changed", "deleted"]);
    assert_eq!(column(&workspace.json("release diff r q --profile edge", 1), "/change"), ["changed", "added"]);

    workspace.write("q/release-manifests/c.yaml", config_map("large"));
    assert_eq!(column(&workspace.json("release lint q", 1), "/rule"), ["Duplicate"]);
    workspace.assert_error("release diff p q", 2, "is a duplicate of release-manifests/b.yaml");
    workspace.run("release explain q", 0);
}

#[test]
fn create_manifests_writes_only_the_included_files() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    write_payload(&workspace, "p", "one");
    workspace.run("create manifests p --dir out --profile unknown", 1);
    assert!(!workspace.path("out").exists());

    let create = "OPENSHIFT_INSTALL_EXPERIMENTAL_CLUSTER_PROFILE=edge create manifests --payload p --dir out";
    assert!(workspace.run(create, 0).1.contains("is experimental"));
    assert_eq!(workspace.json(create, 0)["files"], json!(["out/bootstrap/pod.yaml", "out/release-manifests/a.json"]));
    for directory in ["out", "p"] {
        workspace.assert_error(&format!("create manifests p --dir {directory}"), 1, "choose an empty --dir");
    }
    payload::write(&workspace.path("out"), "1.0.0", &[]).unwrap();
    workspace.run("release diff p out --profile edge", 0);
}

#[test]
#[ignore = "needs kubectl"]
fn the_kustomize_example_lints_clean() {
    embedded_only!("uses no server");
    const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/release-kustomize");
    let workspace = Workspace::new();
    for overlay in ["self-managed", "hosted"] {
        let mut kubectl = Command::new(std::env::var_os("KUBECTL").expect("KUBECTL is set"));
        let output = kubectl.arg("kustomize").arg(format!("{EXAMPLE}/overlays/{overlay}")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        workspace.write(&format!("p/0000_50_dns_{overlay}.yaml"), output.stdout);
    }
    std::fs::copy(format!("{EXAMPLE}/profiles.yaml"), workspace.path("p/profiles.yaml")).unwrap();
    assert_eq!(workspace.run("release lint p --strict", 0).0, "0 errors and 0 warnings in 2 profiles\n");
    let (differences, _) = workspace.run("release diff p --to-profile ibm-cloud-managed", 1);
    assert!(differences.contains("nodeSelector[node-role.kubernetes.io/worker]: (unset) -> \"\""), "{differences}");
}

#[test]
fn renders_openshift_operators_without_changing_them() {
    embedded_only!("uses no server");
    let Some(source) = payload::seven_operators() else { return };
    let workspace = Workspace::new();
    std::os::unix::fs::symlink(source, workspace.path("p")).unwrap();
    let report = workspace.json("release list p --profiles", 0);
    let profiles = ["hypershift", "ibm-cloud-managed", DEFAULT_PROFILE, "single-node-developer"];
    assert_eq!(column(&report, "/id"), profiles);
    assert_eq!(column(&report, "/manifests"), [43, 88, 121, 118]);
    for profile in profiles {
        workspace.write("rendered/all.yaml", workspace.run(&format!("release render p --profile {profile}"), 0).0);
        workspace.run(&format!("release diff p rendered --profile {profile}"), 0);
    }
}

#[test]
fn lint_reports_mistakes_that_apply_would_hit() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    let in_namespace = |namespace: &str| {
        let mut object = manifest("ConfigMap", "x", &[DEFAULT_PROFILE]);
        object["metadata"]["namespace"] = namespace.into();
        object.to_string()
    };
    let mut deleted = manifest("Namespace", "old", &[DEFAULT_PROFILE]);
    deleted["metadata"]["annotations"]["release.openshift.io/delete"] = "true".into();
    workspace.write("p/a.json", config_map("x") + &in_namespace("default"));
    workspace.write("p/b.json", deleted.to_string() + &in_namespace("old"));
    assert_eq!(column(&workspace.json("release lint p", 1), "/rule"), ["Duplicate", "DependencyExcluded"]);
    let (_, stderr) = workspace.run("release lint p --capabilities Consol", 1);
    assert!(stderr.contains("did you mean Console?"), "{stderr}");
}

#[test]
fn warns_about_a_subdirectory_beside_the_manifests() {
    let workspace = Workspace::new();
    for file in ["a.yaml", "shop/b.yaml", ".git/c.yaml"] {
        workspace.write(&format!("payload/{file}"), config_map("a"));
    }
    let (_, warnings) = workspace.run("release list payload", 0);
    assert!(warnings.contains("payload/shop; a payload has no sub") && !warnings.contains(".git"), "{warnings}");
}
