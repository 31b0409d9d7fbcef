//! The output and exit codes of `allot catalog` on files. These tests start no server.

use std::process::Output;

use allotment_machinery::yaml;
use serde_json::Value;

use crate::harness::{TestEnv, allot, embedded_only};

const CENTRAL: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata: {name: central}
spec:
  type: aws
  providerConfig: {ratio: 1.10, large: 123456789012345678901}
  kubernetes: {versions: [{version: 1.30.2}, {version: 1.29.1, expirationDate: '2026-01-01T00:00:00Z'}]}
  machineImages: [{name: suse, versions: [{version: 15.10}]}]
  machineTypes: [{name: m5.large, cpu: '4', memory: 8Gi}]
";

const TEAM: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: unrelated}
---
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata: {name: own, namespace: team}
spec:
  parent: central
  kubernetes: {versions: [{version: 1.29.1, expirationDate: 2027-06-1T00:00:00Z}]}
  machineTypes: [{name: m5.large, cpu: '2', memory: 8Gi}, {name: big, cpu: 64, memory: 1Ti}]
";

/// Writes `files` to a new directory and runs `allot catalog` on them.
#[track_caller]
fn catalog(files: &[(&str, &str)], arguments: &[&str]) -> (TestEnv, Output) {
    let env = TestEnv::new();
    for (name, text) in files {
        std::fs::write(env.path().join(name), text).expect("a file is written");
    }
    let names = files.iter().map(|(name, _)| *name);
    let output = allot(&env).current_dir(env.path()).arg("catalog").args(arguments).args(names).output();
    (env, output.expect("the command runs"))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Removes line numbers and the note about other kinds. The module `files` tests them.
fn without_input_details(bytes: &[u8]) -> String {
    let text = text(bytes);
    let lines = text.lines().filter(|line| !line.starts_with("skipped other kinds: "));
    lines.flat_map(|line| [line.rsplit_once(" (line ").map_or(line, |(message, _)| message), "\n"]).collect()
}

#[track_caller]
fn check(files: &[(&str, &str)], arguments: &[&str], code: i32, stdout: &str, stderr: &[&str]) {
    let (_env, output) = catalog(files, arguments);
    let (out, err) = (without_input_details(&output.stdout), without_input_details(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{out}{err}");
    assert_eq!(out, stdout, "{err}");
    assert_eq!(err.lines().collect::<Vec<_>>(), stderr, "{out}");
}

const AT: &str = "2025-01-01T00:00:00Z";
const PRIVATE_PROFILE: &str = "team.yaml: PrivateCloudProfile team/own";
const UNQUOTED_VERSION: &str = "central.yaml: CloudProfile central: spec.machineImages[suse].versions[15.10].version: 15.10: \
    must be a string, not a number: quote the version as \"15.10\"";
const MALFORMED_DATE: &str = "team.yaml: PrivateCloudProfile team/own: spec.kubernetes.versions[1.29.1].expirationDate: \"2027-06-1T00:00:00Z\": \
    must be an RFC 3339 timestamp: use \"2027-06-01T00:00:00Z\"";
const CONFLICT: &str = "team.yaml: PrivateCloudProfile team/own: spec.machineTypes[m5.large]: cpu differs from the parent's definition, which takes precedence \
                        (parent: {\"cpu\":\"4\"}, private: {\"cpu\":\"2\"})";

#[test]
fn render_prints_profiles_to_stdout_and_warnings_to_stderr() {
    embedded_only!("uses no server");
    let expect = "apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata:
  name: own
spec:
  kubernetes:
    versions:
    - version: 1.30.2
    - expirationDate: \"2027-06-01T00:00:00Z\"
      version: 1.29.1
  machineImages:
  - name: suse
    versions:
    - version: \"15.10\"
  machineTypes:
  - cpu: \"4\"
    memory: 8Gi
    name: m5.large
  - cpu: \"64\"
    memory: 1Ti
    name: big
  providerConfig:
    large: 123456789012345678901
    ratio: 1.10
  type: aws
";
    let warnings = [UNQUOTED_VERSION, MALFORMED_DATE, CONFLICT].map(|text| format!("warning: {text}"));
    let warnings: Vec<&str> = warnings.iter().map(String::as_str).collect();
    // Parents may come after their children.
    check(&[("team.yaml", TEAM), ("central.yaml", CENTRAL)], &["render", "--at", AT], 0, expect, &warnings);

    let (_env, output) =
        catalog(&[("central.yaml", CENTRAL), ("team.yaml", TEAM)], &["render", "--at", AT, "-o", "json"]);
    let parsed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!((&parsed["kind"], &parsed["metadata"]["name"]), (&Value::from("CloudProfile"), &Value::from("own")));
    assert!(
        text(&output.stdout).contains("\"large\": 123456789012345678901,\n      \"ratio\": 1.10\n"),
        "number text must be preserved"
    );
    let two = format!("{TEAM}---\n{}", TEAM.replace("name: own", "name: other"));
    let (_env, output) = catalog(&[("c", CENTRAL), ("t", &two)], &["render", "--at", AT, "-o", "json"]);
    let parsed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(
        (&parsed["kind"], &parsed["items"][1]["metadata"]["name"]),
        (&Value::from("List"), &Value::from("other"))
    );
    let (_env, output) = catalog(&[("c", CENTRAL), ("t", &two)], &["render", "--at", AT]);
    assert_eq!(yaml::parse_stream(&text(&output.stdout)).expect("YAML").len(), 2);
}

#[test]
fn render_prints_nothing_for_invalid_profiles() {
    embedded_only!("uses no server");
    let late = &["render", "--at", "2028-01-01T00:00:00Z"];
    let (_env, output) = catalog(&[("central.yaml", CENTRAL), ("team.yaml", TEAM)], late);
    let err = without_input_details(&output.stderr);
    assert_eq!((output.status.code(), text(&output.stdout)), (Some(1), String::new()), "{err}");
    let rejected = format!(
        "error: {PRIVATE_PROFILE}: spec.kubernetes.versions[1.29.1].expirationDate: Invalid value: \"2027-06-01T00:00:00Z\": is in the past: choose \
         a future date or remove the version\nerror: nothing was rendered: 1 error in the profiles\n"
    );
    assert!(err.ends_with(&rejected), "{err}");
    for (files, message) in [
        (
            &[("team.yaml", TEAM)][..],
            "spec.parent: Invalid value: \"central\": CloudProfile \"central\" is in none of the files: add its file",
        ),
        (&[("central.yaml", CENTRAL)], "nothing to render: the files contain no PrivateCloudProfile"),
        (
            &[("x.yaml", "kind: Pod\napiVersion: v1\n")],
            "x.yaml contains no CloudProfile or PrivateCloudProfile of core.gardener.cloud",
        ),
        (&[("x.yaml", "a: [")], "cannot read x.yaml: yaml: line 1"),
        (&[("a", CENTRAL), ("b", CENTRAL), ("team.yaml", TEAM)], "b: CloudProfile central: is defined more than once"),
        (&[("a", CENTRAL), ("b", TEAM), ("c", TEAM)], "c: PrivateCloudProfile team/own: is defined more than once"),
        (&[("a", CENTRAL), ("b", &TEAM.replace("central", "own"))], "CloudProfile \"own\" is in none of the files"),
        (
            &[("a", &CENTRAL.replace("type: aws", "a: b")), ("b", TEAM)],
            "a: CloudProfile central: spec.type: Required value",
        ),
        (
            &[("a", &CENTRAL.replace("cpu: '4'", "cpu: []")), ("b", TEAM)],
            "spec.machineTypes[m5.large]: invalid type: sequence, expected a quantity such as 4 or 8Gi",
        ),
    ] {
        let (_env, output) = catalog(files, &["render", "--at", AT]);
        let err = text(&output.stderr);
        assert_eq!((output.status.code(), text(&output.stdout)), (Some(1), String::new()), "{err}");
        assert!(err.contains(message), "expected {message:?} in: {err}");
    }
}

#[test]
fn namespaced_profile_is_read_without_provider_config() {
    embedded_only!("uses no server");
    let namespaced = TEAM
        .replace("kind: PrivateCloudProfile", "kind: NamespacedCloudProfile")
        .replace("parent: central", "parent: {kind: CloudProfile, name: central}\n  providerConfig: {dropped: true}");
    let (_env, output) = catalog(&[("central.yaml", CENTRAL), ("team.yaml", &namespaced)], &["render", "--at", AT]);
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{err}");
    let ignored = "warning: team.yaml: NamespacedCloudProfile team/own: spec.providerConfig: is ignored: providerConfig is inherited";
    assert!(err.contains(ignored), "{err}");
    assert!(out.contains("ratio: 1.10") && !out.contains("dropped"), "{out}");
    let private = namespaced.replace("NamespacedCloudProfile", "PrivateCloudProfile");
    let (_env, output) = catalog(&[("central.yaml", CENTRAL), ("team.yaml", &private)], &["render", "--at", AT]);
    let err = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{err}");
    assert!(err.contains("spec.providerConfig: Forbidden: providerConfig is inherited from the parent"), "{err}");
}

#[test]
fn lint_exit_code_reflects_findings() {
    embedded_only!("uses no server");
    let files = [("central.yaml", CENTRAL), ("team.yaml", TEAM)];
    let found = format!("error: {UNQUOTED_VERSION}\nerror: {MALFORMED_DATE}\nwarning: {CONFLICT}\n");
    check(&files, &["lint", "--at", AT], 1, &found, &["error: 2 errors in the profiles"]);
    let (central, team) = (CENTRAL.replace("15.10", "'15.10'"), TEAM.replace("06-1T", "06-01T"));
    let valid = [("central.yaml", central.as_str()), ("team.yaml", team.as_str())];
    check(&valid, &["lint", "--at", AT], 0, &format!("warning: {CONFLICT}\n"), &[]);
    check(
        &valid,
        &["lint", "--strict", "--at", AT],
        1,
        &format!("error: {CONFLICT}\n"),
        &["error: 1 error in the profiles"],
    );
    check(&valid[..1], &["lint", "--at", AT], 0, "", &[]);
    let twice = central.replace("  type: aws\n", "  type: aws\n  type: aws\n");
    let (_env, output) = catalog(&[("central.yaml", &twice)], &["lint", "--at", AT]);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stdout).contains("key \"type\" already set in map"), "{}", text(&output.stdout));
    let (_env, output) = catalog(&[("x.yaml", "a: [")], &["lint"]);
    assert_eq!((output.status.code(), text(&output.stdout)), (Some(2), String::new()), "{}", text(&output.stderr));
    let env = TestEnv::new();
    let output = allot(&env).args(["catalog", "lint", "not-there.yaml"]).output().expect("allot runs");
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("cannot read not-there.yaml"), "{}", text(&output.stderr));
    let exit_code = |arguments: &[&str]| allot(&env).args(arguments).output().expect("allot runs").status.code();
    assert_eq!(
        exit_code(&["catalog", "lint", "--no-such-flag", "x"]),
        Some(2),
        "lint exits with 2 whenever it cannot run"
    );
    assert_eq!(exit_code(&["--context", "x", "catalog", "lint"]), Some(2));
    assert_eq!(exit_code(&["catalog", "lint", "--help"]), Some(0));
    assert_eq!(exit_code(&["catalog", "render", "--no-such-flag"]), Some(64));
    assert_eq!(exit_code(&["catalog", "diff", "--exit-code", "--no-such-flag", "x"]), Some(2));
    assert_eq!(exit_code(&["catalog", "diff", "--no-such-flag", "x"]), Some(64));
    assert_eq!(exit_code(&["request", "catalog", "lint"]), Some(64));
}

#[test]
fn lint_enforces_schema_size_limits() {
    embedded_only!("uses no server");
    let central = CENTRAL.replace("15.10", "'15.10'");
    let many: String = (0..5001).map(|n| format!("\n  - {{name: m{n}, cpu: 1, memory: 1Gi}}")).collect();
    let team = "apiVersion: core.gardener.cloud/v1beta1\nkind: PrivateCloudProfile\nmetadata: {name: own, namespace: team}\nspec:\n  \
        parent: central\n  machineTypes:"
        .to_owned() + &many;
    let files = [("central.yaml", central.as_str()), ("team.yaml", team.as_str())];
    let found = "error: team.yaml: PrivateCloudProfile team/own: spec.machineTypes: Too many: 5001: must have at most 5000 items\n";
    check(&files, &["lint", "--at", AT], 1, found, &["error: 1 error in the profiles"]);
    let long = format!("  type: aws\n  volumeTypes: [{{name: v, class: {}}}]\n", "c".repeat(254));
    let central = central.replace("  type: aws\n", &long);
    let found = "error: central.yaml: CloudProfile central: spec.volumeTypes[0].class: Too long: may not be more than 253 bytes\n";
    check(&[("central.yaml", central.as_str())], &["lint", "--at", AT], 1, found, &["error: 1 error in the profiles"]);
}

#[test]
fn lint_agrees_with_the_api_server() {
    embedded_only!("uses no server");
    let valid = CENTRAL.replace("15.10", "'15.10'");
    let check = |from: &str, to: &str, expect: Option<&str>| {
        let central = valid.replace(from, to);
        assert_ne!(central, valid, "{from}");
        let (_env, output) = catalog(&[("central.yaml", &central)], &["lint", "--at", AT]);
        let stdout = text(&output.stdout);
        let expect = expect.map(|expect| format!("error: central.yaml: CloudProfile central: {expect}"));
        assert_eq!(output.status.code(), Some(i32::from(expect.is_some())), "{to:.80}: {stdout}");
        assert!(stdout.starts_with(expect.as_deref().unwrap_or_default()), "{to:.80}: {stdout}");
        assert_eq!(stdout.lines().count(), usize::from(expect.is_some()), "{to:.80}: {stdout}");
    };
    let number = "spec.machineTypes[0].memory: Invalid value: \"number\": spec.machineTypes[0].memory in body must be of type integer,string";
    check("memory: 8Gi", "memory: 1.5", Some(number));
    check("cpu: '4'", "cpu: 1.5", None);
    check("cpu: '4'", "cpu: 4.0", None);
    check("  type: aws", "  limits: {maxNodesTotal: 5.0}\n  type: aws", None);
    check("  type: aws", "  limits: {maxNodesTotal: 5.5}\n  type: aws", Some("spec.limits: "));
    check("{name: central}", "{name: central, labels: {'a b': c}}", Some("metadata.labels: Invalid value: \"a b\""));
    check("{name: central}", "{name: central, labels: {a: 'c d'}}", Some("metadata.labels: Invalid value: \"c d\""));
    check(
        "{name: central}",
        "{name: central, annotations: {'a b': c}}",
        Some("metadata.annotations: Invalid value: \"a b\""),
    );
    check(
        "{name: central}",
        "{name: central, finalizers: ['a b']}",
        Some("metadata.finalizers: Invalid value: \"a b\""),
    );
    check("{name: central}", "{name: central, labels: [a]}", Some("metadata: invalid type: sequence"));
    let large = format!("{{name: central, annotations: {{a: {}}}}}", "x".repeat(300_000));
    check("{name: central}", &large, Some("metadata.annotations: Too long"));
    // The API server ignores the status on create.
    check("spec:", "status: {conditions: no list}\nspec:", None);
}

#[test]
fn diff_lists_changes_and_conflicts_by_key() {
    embedded_only!("uses no server");
    let team = TEAM.replace("06-1T", "06-01T");
    let central = CENTRAL.replace("15.10", "'15.10'");
    let files = [("central.yaml", central.as_str()), ("team.yaml", team.as_str())];
    let expect = "--- CloudProfile central
+++ PrivateCloudProfile team/own
~ spec.kubernetes.versions[1.29.1].expirationDate: 2026-01-01T00:00:00Z -> 2027-06-01T00:00:00Z
+ spec.machineTypes[big]
! spec.machineTypes[m5.large]: parent value {\"cpu\":\"4\"} overrides child value {\"cpu\":\"2\"}: cpu differs from the parent's definition, which takes precedence
";
    let warning = format!("warning: {CONFLICT}");
    check(&files, &["diff", "--at", AT], 0, expect, &[&warning]);
    check(&files, &["diff", "--at", AT, "--exit-code"], 1, expect, &[&warning]);

    let (_env, output) = catalog(&files, &["diff", "--at", AT, "-o", "json"]);
    let parsed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let profile = &parsed["profiles"][0];
    assert_eq!(
        (&profile["parent"], &profile["namespace"], &profile["name"]),
        (&"central".into(), &"team".into(), &"own".into())
    );
    assert_eq!(profile["differences"][0]["after"], "2027-06-01T00:00:00Z");
    assert_eq!(profile["differences"][1]["value"]["memory"], "1Ti");
    assert_eq!(profile["conflicts"][0]["path"], "spec.machineTypes[m5.large]");

    let empty = "apiVersion: core.gardener.cloud/v1beta1\nkind: PrivateCloudProfile\nmetadata: {name: own, namespace: team}\n\
                 spec: {parent: central}\n";
    let same = "PrivateCloudProfile team/own does not differ from CloudProfile central";
    check(&[files[0], ("team.yaml", empty)], &["diff", "--at", AT, "--exit-code"], 0, "", &[same]);

    let env = TestEnv::new();
    let missing =
        |arguments: &[&str]| allot(&env).args(["catalog", "diff"]).args(arguments).output().expect("allot runs");
    let output = missing(&["own"]);
    let hint = "error: cannot read own: No such file or directory (os error 2); to compare PrivateCloudProfiles on the \
     server, pass their namespace with -n\n";
    assert_eq!((output.status.code(), text(&output.stderr).as_str()), (Some(1), hint));
    assert_eq!(missing(&["own", "--exit-code"]).status.code(), Some(2));
}

#[test]
fn lint_validates_api_version_and_metadata() {
    embedded_only!("uses no server");
    let check = |from: &str, to: &str, expect: &str| {
        let team = TEAM.replace("06-1T", "06-01T").replace(from, to);
        let central = CENTRAL.replace("15.10", "'15.10'");
        let (_env, output) = catalog(&[("central.yaml", &central), ("team.yaml", &team)], &["lint", "--at", AT]);
        assert_eq!(output.status.code(), Some(1), "{to}: {}", text(&output.stdout));
        assert!(text(&output.stdout).contains(expect), "{to}: {}", text(&output.stdout));
    };
    check("name: own", "name: Own", "PrivateCloudProfile team/Own: metadata.name: Invalid value: \"Own\"");
    check("namespace: team", "namespace: no", "metadata.namespace: Invalid value: must be a string");
    check("name: own", "name: own, annotations: {a: true}", "metadata.annotations[a]: Invalid value: must be a string");
    check("cloud/v1beta1", "cloud/v1alpha1", "apiVersion: \"core.gardener.cloud/v1alpha1\" is not served");
    check("machineTypes:", "regions: [{name: no}]\n  machineTypes:", "expected a string: put it in quotes");
    check("parent: central", "parent: own", "CloudProfile \"own\" is in none of the files");
}

#[test]
fn control_characters_in_names_are_escaped() {
    embedded_only!("uses no server");
    let team = TEAM.replace("name: big", "name: \"big\\e[2J\\n--- forged\"");
    let files = [("central.yaml", CENTRAL), ("team.yaml", team.as_str())];
    for arguments in [["diff", "--at", AT], ["lint", "--at", AT]] {
        let (_env, output) = catalog(&files, &arguments);
        let all = format!("{}{}", text(&output.stdout), text(&output.stderr));
        assert!(!all.contains('\u{1b}') && !all.contains("\n--- forged"), "{all:?}");
        assert!(all.contains(r"u{1b}[2J"), "{all}");
    }
}

#[test]
fn reads_kubectl_lists() {
    embedded_only!("uses no server");
    let indented = |text: &str| {
        let documents = text.split("---\n").filter(|text| text.contains("core.gardener.cloud"));
        let item = |text: &str| {
            let lines: Vec<String> = text.trim().lines().map(|line| format!("  {line}")).collect();
            format!("- {}\n", lines.join("\n").trim_start())
        };
        documents.map(item).collect::<String>()
    };
    let (central, team) = (indented(CENTRAL), indented(TEAM));
    let list = format!("apiVersion: v1\nkind: List\nitems:\n{central}{team}");
    let found =
        "all.yaml: CloudProfile central: spec.machineImages[suse].versions[15.10].version: 15.10: must be a string";
    let (_env, output) = catalog(&[("all.yaml", &list)], &["lint", "--at", AT]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output.stderr));
    assert!(text(&output.stdout).contains(found), "{}", text(&output.stdout));

    // Items of a typed list may omit their kind, and a list may share a file with other documents.
    let bare = |text: &str| {
        let items = text.replace("apiVersion: core.gardener.cloud/v1beta1\n  kind: CloudProfile\n  ", "");
        format!("apiVersion: core.gardener.cloud/v1beta1\nkind: CloudProfileList\nitems:\n{items}")
    };
    assert!(!bare(&central).contains("kind: CloudProfile\n"));
    let stream = format!("{TEAM}---\n{}", bare(&central));
    let (_env, output) = catalog(&[("all.yaml", &stream)], &["render", "--at", AT]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(text(&output.stdout).contains("name: own"), "{}", text(&output.stdout));
    let none = "apiVersion: v1\nkind: List\nitems: []\n";
    let (_env, output) = catalog(&[("none.yaml", none)], &["lint"]);
    assert_eq!(output.status.code(), Some(2), "{}", text(&output.stdout));
}

const SHOOTS: &str = "
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata: {name: old, namespace: other}
spec: {cloudProfileName: central, kubernetes: {version: 1.29.1}}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata: {name: extended, namespace: team}
spec: {cloudProfile: {kind: PrivateCloudProfile, name: own}, kubernetes: {version: 1.29.1}}
---
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata: {name: lost, namespace: team}
spec: {cloudProfile: {kind: PrivateCloudProfile, name: none}, kubernetes: {version: 1.29.1}}
";

#[test]
fn expiring_lists_versions_by_date_with_their_shoots() {
    embedded_only!("uses no server");
    let (central, team) = (CENTRAL.replace("15.10", "'15.10'"), TEAM.replace("06-1T", "06-01T"));
    let files = [("central.yaml", central.as_str()), ("team.yaml", team.as_str()), ("shoots.yaml", SHOOTS)];
    let dangling = "not shown: Shoot team/lost: PrivateCloudProfile team/none not found";
    let at = ["expiring", "--at", "2027-05-20T00:00:00Z"];
    let expect = "\
VERSION             EXPIRES                IN         PROFILES   SHOOTS
kubernetes 1.29.1   2026-01-01T00:00:00Z   504d ago   central    other/old
kubernetes 1.29.1   2027-06-01T00:00:00Z   12d        team/own   team/extended
";
    check(&files, &at, 0, expect, &[dangling]);
    // NamespacedCloudProfile is accepted both as a kind and in Shoot references.
    let [namespaced_team, namespaced_shoots] =
        [&team, SHOOTS].map(|text| text.replace("PrivateCloudProfile", "NamespacedCloudProfile"));
    let namespaced_team = namespaced_team.replace("parent: central", "parent: {kind: CloudProfile, name: central}");
    let namespaced_files = [files[0], ("team.yaml", &namespaced_team), ("shoots.yaml", &namespaced_shoots)];
    check(&namespaced_files, &at, 0, expect, &[&dangling.replace("Private", "Namespaced")]);
    let near: String = expect.lines().take(2).map(|line| format!("{line}\n")).collect();
    check(&files, &[at.as_slice(), &["--within", "11d"]].concat(), 0, &near, &[dangling]);
    let (_env, output) = catalog(&files, &[at.as_slice(), &["-o", "json"]].concat());
    let parsed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(parsed["until"], "2027-06-19T00:00:00Z");
    assert_eq!(parsed["versions"][1]["shoots"][0], "team/extended");
    assert_eq!((&parsed["versions"][0]["expired"], &parsed["versions"][1]["expired"]), (&true.into(), &false.into()));
    check(&files[..1], &["expiring", "--at", AT], 0, "", &["no versions expire before 2025-01-31T00:00:00Z"]);
    let none = "error: the files contain no CloudProfile; add the file that defines it";
    check(&files[1..2], &["expiring", "--at", AT], 1, "", &[none]);
}

#[test]
fn examples_lint_and_render() {
    embedded_only!("uses no server");
    let examples = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/catalog/");
    let read = |name: &str| std::fs::read_to_string(format!("{examples}{name}")).expect("an example");
    let (central, team, longer, shoot) =
        (read("central.yaml"), read("team.yaml"), read("longer.yaml"), read("shoot.yaml"));
    for private in [&team, &longer] {
        let files = [("central.yaml", central.as_str()), ("private.yaml", private)];
        check(&files, &["lint", "--strict", "--at", "2027-01-01T00:00:00Z"], 0, "", &[]);
        let (_env, output) = catalog(&files, &["render", "-o", "json", "--at", "2027-01-01T00:00:00Z"]);
        let rendered: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        assert_eq!(rendered["spec"]["machineTypes"][1]["name"], "m5.xlarge");
        assert_eq!(rendered["spec"]["type"], "example");
    }
    let files = [("central.yaml", central.as_str()), ("longer.yaml", &longer), ("shoot.yaml", &shoot)];
    let (_env, output) = catalog(&files, &["expiring", "-o", "json", "--at", "2097-12-31T00:00:00Z"]);
    let parsed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(parsed["versions"][0]["shoots"][0], "team-green/shop", "{parsed}");
}

#[test]
fn commands_follow_lifecycles_and_the_dates_of_a_namespaced_profile() {
    embedded_only!("uses no server");
    let central = "
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata: {name: central}
spec:
  type: aws
  limits: {maxNodesTotal: 3}
  kubernetes:
    versions:
    - {version: 1.31.0}
    - {version: 1.30.2, expirationDate: '2098-01-01T00:00:00Z'}
    - {version: 1.29.1, lifecycle: [{classification: supported}, {classification: expired, startTime: '2025-01-08T00:00:00Z'}]}
";
    let team = "
apiVersion: core.gardener.cloud/v1beta1
kind: NamespacedCloudProfile
metadata: {name: own, namespace: team}
spec:
  parent: {kind: CloudProfile, name: central}
  limits: {maxNodesTotal: 30}
  kubernetes: {versions: [{version: 1.30.2, expirationDate: '2025-01-22T00:00:00Z'}]}
";
    let files = [("central.yaml", central), ("team.yaml", team)];
    check(&files, &["lint", "--strict", "--at", AT], 0, "", &[]);
    let expiring = "\
VERSION             EXPIRES                IN    PROFILES   SHOOTS
kubernetes 1.29.1   2025-01-08T00:00:00Z   7d    central    -
kubernetes 1.30.2   2025-01-22T00:00:00Z   21d   team/own   -
";
    check(&files, &["expiring", "--within", "90d", "--at", AT], 0, expiring, &[]);
    let (_env, output) = catalog(&files, &["render", "--at", AT]);
    assert!(text(&output.stdout).contains("maxNodesTotal: 30"), "{}", text(&output.stderr));
}
