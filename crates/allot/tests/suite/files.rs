//! The manifest reader of the commands, and the same YAML rules in request bodies.

use std::fs::{self, File};
use std::process::Output;

use allotment_machinery::yaml;
use http_body_util::BodyExt as _;

use crate::harness::{Server, TestEnv, allot, client, embedded_only};

const PROFILE: &str = "\
apiVersion: core.gardener.cloud/v1beta1
kind: CloudProfile
metadata:
  name: central
spec:
  type: aws
  kubernetes:
    versions:
    - version: 1.30.2
    - version: 1.29.1
      expirationDate: '2098-01-01T00:00:00Z'
";
const PRIVATE: &str = "\
apiVersion: core.gardener.cloud/v1beta1
kind: PrivateCloudProfile
metadata: {name: own, namespace: default}
spec:
  parent: {kind: CloudProfile, name: central}
  regions: [{name: south}]
";
const SHOOT: &str = "\
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata: {name: shop, namespace: default}
spec:
  cloudProfileName: central
  kubernetes: {version: '1.30'}
";
const REQUEST: &str = "\
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: ClusterRequest
metadata:
  name: build
spec:
  purposes: [mcp]
  kubernetes:
    version: '1.30'
";
const PURPOSE: &str = "\
apiVersion: cluster.openmcp.cloud/v1alpha1
kind: Purpose
metadata:
  name: workload
spec:
  maxTenants: 5
";

/// Runs a command in a directory where `in.yaml` has the content.
fn run(arguments: &str, content: impl AsRef<[u8]>) -> Output {
    let env = TestEnv::new();
    fs::write(env.path().join("in.yaml"), content).expect("a file is written");
    run_in(&env, arguments)
}

/// Runs a command with `in.yaml` as stdin.
fn run_in(env: &TestEnv, arguments: &str) -> Output {
    let stdin = File::open(env.path().join("in.yaml")).expect("the file exists");
    allot(env).current_dir(env.path()).args(arguments.split(' ')).stdin(stdin).output().expect("allot runs")
}

#[track_caller]
fn check(output: &Output, code: i32, expected: &str) {
    let text = String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(code) && text.contains(expected), "expected {expected:?}: {output:?}");
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn every_form_of_a_file_gives_the_same_result() {
    embedded_only!("uses no server");
    let plain = format!("{PROFILE}---\n{PRIVATE}");
    let expected = run("catalog render in.yaml", &plain);
    check(&expected, 0, "name: south");
    let [profile, private] = [PROFILE, PRIVATE].map(|text| yaml::parse(text).expect("YAML"));
    let list = |items: &str| format!(r#"{{"apiVersion": "v1", "kind": "List", "items": [{items}]}}"#);
    let forms: [Vec<u8>; _] = [
        utf16(&plain),
        [b"# caf\xe9\n", plain.as_bytes()].concat(),
        format!("\u{feff}{PROFILE}---\n\u{feff}{PRIVATE}").into(),
        plain.replace("[{name: south}]", "[\n  {name: south}\n]").into(),
        plain.replace("type: aws", "type:\taws").into(),
        format!("{profile}{private}").into(),
        list(&format!("{profile}, {}", list(&private.to_string()))).into(),
    ];
    for (index, form) in forms.iter().enumerate() {
        assert_eq!(run("catalog render -", form), expected, "form {index}");
    }
    let latin1_value = [PROFILE.as_bytes(), b"  providerConfig: caf\xe9\n"].concat();
    check(&run("catalog lint in.yaml", latin1_value), 0, "warning: in.yaml: line 12 is not valid UTF-8");
}

#[test]
fn reads_the_manifests_of_a_directory() {
    embedded_only!("uses no server");
    let env = TestEnv::new();
    fs::create_dir_all(env.path().join("old/none")).expect("directories");
    for (name, text) in [("in.yaml", PRIVATE), ("parent.yml", PROFILE), ("notes.txt", "["), ("old/a.json", "[")] {
        fs::write(env.path().join(name), text).expect("a file is written");
    }
    let output = run_in(&env, "catalog render .");
    check(&output, 0, "name: south");
    check(&output, 0, "skipped the subdirectory ./old");
    check(&run_in(&env, "catalog lint old/none"), 2, "old/none: the directory has no .yaml, .yml or .json files");
}

#[test]
fn every_command_reads_subdirectories_on_request() {
    embedded_only!("uses no server");
    let env = TestEnv::new();
    let write = |name, text| fs::write(env.path().join(name), text).expect("a file is written");
    fs::create_dir_all(env.path().join("a/b")).expect("directories");
    std::os::unix::fs::symlink("..", env.path().join("a/loop")).expect("a link");
    write("in.yaml", PRIVATE);
    write("a/b/parent.yaml", PROFILE);
    check(&run_in(&env, "catalog render ."), 1, "skipped the subdirectory ./a; pass -R");
    let output = run_in(&env, "catalog render --recursive .");
    check(&output, 0, "name: south");
    check(&output, 0, "./a/loop; it is a link");

    write("a/b/first.yaml", "[");
    write("a/second.yaml", "[");
    for (command, code) in [
        ("catalog lint", 2),
        ("catalog diff", 1),
        ("catalog expiring", 1),
        ("explain shoot -f", 1),
        ("explain cluster --dry-run -f", 1),
        ("simulate -f", 1),
        ("simulate --purpose mcp --purpose-file", 1),
        ("bootstrap --data-dir data -f", 1),
    ] {
        check(&run_in(&env, &format!("{command} a -R")), code, "cannot read a/b/first.yaml");
    }
}

#[test]
fn lint_reports_skipped_profiles_and_misspelled_fields() {
    embedded_only!("uses no server");
    for (from, to, expected) in [
        ("core.gardener", "gardener", "second: its apiVersion is gardener.cloud/v1beta1; use the group core.gardener"),
        ("CloudProfile", "Cloudprofile", "second: the kind is unknown; use CloudProfile (line 13)"),
        ("CloudProfile", "Profile", "core.gardener.cloud has no such kind"),
        ("kind:", "Kind:", "in.yaml: skipped object second: it has no kind"),
        ("apiVersion:", "apiversion:", "it has no apiVersion"),
        (
            "expirationDate",
            "expirationdate",
            "expirationdate: unknown field, which has no effect; use expirationDate (line 23)",
        ),
        ("expirationDate", "expires", "use expirationDate"),
        ("  type: aws", "  type: aws\n  region: []", "spec.region: unknown field, which has no effect; use regions"),
    ] {
        let text = format!("{PROFILE}---\n{}", PROFILE.replace("central", "second").replace(from, to));
        check(&run("catalog lint in.yaml", &text), 0, expected);
        check(&run("catalog lint --strict in.yaml", &text), 1, expected);
    }
    let labels = PROFILE.replace("name: central", "name: central\n  lables: {}");
    check(&run("catalog lint in.yaml", labels), 1, "metadata.lables: unknown field; use labels (line 5)");
    let mixed = format!("{PROFILE}---\n{SHOOT}---\n{PURPOSE}");
    check(&run("catalog lint --strict in.yaml", mixed), 0, "skipped other kinds: Purpose (1), Shoot (1)");
}

#[test]
fn errors_name_the_file_field_and_line() {
    embedded_only!("fails before it connects");
    let (purposes, request) = ("simulate --purpose-file in.yaml", "simulate -f in.yaml");
    let unquoted = |text: &str| text.replace("'1.30'", "1.30");
    let quote =
        "spec.kubernetes.version: Invalid value: 1.30: must be a string, not a number: quote the version as \"1.30\"";
    let binding =
        "apiVersion: core.gardener.cloud/v1beta1\nkind: SeedBinding\nmetadata: {name: a}\nspec:\n  seedSelecter: {}";
    let in_list = format!("kind: List\nitems:\n- {}", PURPOSE.replace("5", "many").replace('\n', "\n  "));
    for (arguments, text, expected) in [
        (
            purposes,
            PURPOSE.replace("maxT", "maxt"),
            "in.yaml: Purpose workload: spec.maxtenants: unknown field; use maxTenants (line 6)",
        ),
        (
            purposes,
            PURPOSE.replace("  maxT", "maxT"),
            "maxTenants: unknown field; remove it or correct its indentation",
        ),
        (purposes, in_list, "must be of type integer: \"string\" (line 8)"),
        (purposes, PURPOSE.replace("v1alpha1", "v2"), "is not served"),
        (purposes, PURPOSE.replace("workload", "Work"), "metadata.name: Invalid value"),
        (purposes, PURPOSE.repeat(2), "separate the objects with a `---` line"),
        (purposes, format!("{PURPOSE}---\n{}", PURPOSE.replace("Purpose", "purpose")), "use Purpose"),
        (purposes, PURPOSE.replace("kind: ", "kind:\u{a0}"), "line 2 has a no-break space"),
        (purposes, "# nothing\n".to_owned(), "in.yaml contains no objects"),
        (purposes, REQUEST.to_owned(), "in.yaml contains no Purpose"),
        (request, unquoted(REQUEST), &format!("in.yaml: ClusterRequest build: {quote} (line 8)")),
        (request, REQUEST.replace("cluster.", "clusters."), "convert-from-openmcp.md"),
        (request, binding.to_owned(), "spec.seedSelecter: unknown field; use seedSelector (line 5)"),
        ("explain cluster --dry-run -f in.yaml", unquoted(REQUEST), quote),
        ("explain shoot -f in.yaml", unquoted(SHOOT), &format!("{quote} (line 6)")),
        ("catalog expiring in.yaml", PROFILE.replace("v1beta1", "v1"), "is not served"),
    ] {
        check(&run(arguments, text), 1, expected);
    }
}

#[test]
fn a_field_without_a_value_counts_as_absent() {
    embedded_only!("fails when it connects");
    check(&run("simulate --purpose-file in.yaml", format!("{PURPOSE}  profiles:\n")), 1, "no platform found");
}

#[test]
fn rejects_endless_configuration_files() {
    embedded_only!("starts no server");
    for arguments in [
        "get clusters --kubeconfig /dev/zero",
        "up --listen 127.0.0.1:0 --data-dir data --audit-log-path - --audit-policy-file /dev/zero",
    ] {
        check(&run(arguments, ""), 1, "the input exceeds 33554432 bytes");
    }
}

#[test]
fn bootstrap_limits_the_sum_of_its_files() {
    embedded_only!("starts no server");
    let list = format!(r#"{{"apiVersion":"v1","kind":"A","metadata":{{"name":"a"}},"x":[{}1]}}"#, "1,".repeat(600_000));
    check(
        &run("bootstrap --data-dir data -f in.yaml -f in.yaml", list),
        1,
        "together, the files exceed 1000000 values",
    );
}

#[test]
fn rejects_input_past_the_limits() {
    embedded_only!("uses no server");
    let large = format!("{}{PROFILE}", " ".repeat(yaml::MAX_LENGTH));
    check(&run("catalog lint in.yaml", large), 2, "cannot read in.yaml: the input exceeds 33554432 bytes");
    let many = format!("[{}null]", "null,".repeat(yaml::MAX_NODES));
    check(&run("catalog lint in.yaml", many), 2, "more than 3000000 keys and values");
    let mappings = format!("{PROFILE}  providerConfig: [{}]", "{},".repeat(350_000));
    check(&run("catalog lint in.yaml", mappings), 2, "more than 350000 mappings");
    let object = format!("{PROFILE}  providerConfig: {}", "x".repeat(3 << 20));
    check(&run("catalog lint in.yaml", object), 1, "the API server accepts at most 3145728");
}

#[tokio::test]
async fn request_bodies_follow_the_same_rules() {
    embedded_only!("kube-apiserver has its own YAML parser");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let send = async |method: &str, url: &str, body: Vec<u8>| {
        let media = if method == "PATCH" { "application/apply-patch+yaml" } else { "application/yaml" };
        let request = http::Request::builder().method(method).uri(format!("{url}?dryRun=All&fieldManager=test"));
        let request = request.header("content-type", media).body(body.into()).expect("a request");
        let (head, body) = admin.send(request).await.expect("a response").into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        (head.status.as_u16(), format!("{:?} {}", head.headers, String::from_utf8_lossy(&body)))
    };
    let requests = "/apis/cluster.openmcp.cloud/v1alpha1/namespaces/default/clusterrequests";
    for (method, url) in [("POST", requests), ("PATCH", &format!("{requests}/build"))] {
        let lenient = REQUEST.replace("[mcp]", "[\n  \"mcp\"\n  ]").replace("name: ", "name:\t");
        for body in [utf16(REQUEST), [b"# caf\xe9\n", REQUEST.as_bytes()].concat(), lenient.into()] {
            let (code, text) = send(method, url, body).await;
            assert!(code == 201 && text.contains(r#""purposes":["mcp"]"#), "{method}: {text}");
        }
        let (code, text) = send(method, url, REQUEST.replace("'1.30'", "1.30").into()).await;
        assert!(code >= 400 && text.contains("quote the version"), "{method}: {text}");
    }
    let profiles = "/apis/core.gardener.cloud/v1beta1/cloudprofiles";
    let (code, text) = send("POST", profiles, PROFILE.replace("expirationDate", "expirationdate").into()).await;
    assert!(code == 201 && text.contains("has no effect; use expirationDate"), "{text}");
    let (code, text) = send("POST", profiles, PROFILE.replace("1.29.1", "1.29").into()).await;
    assert!(code == 422 && text.contains("quote the version"), "{text}");
    let private = "{apiVersion: core.gardener.cloud/v1beta1, kind: PrivateCloudProfile, metadata: {name: own}, spec: {\
        parent: absent, machineImages: [{name: os, versions: [{version: 16.4, expirationDate: '2023-08-8T23:59:59Z'}]}]}}";
    let url = "/apis/core.gardener.cloud/v1beta1/namespaces/default/privatecloudprofiles";
    let (_, text) = send("POST", url, format!("---\n{private}").into()).await;
    assert!(["quote the version", "RFC 3339", "in the past"].iter().all(|error| text.contains(error)), "{text}");
}
