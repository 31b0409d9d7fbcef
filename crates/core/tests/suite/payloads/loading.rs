//! File order, encodings, templates and the errors of broken payloads.

use allotment_core::releases::{DEFAULT_PROFILE, Payload, PayloadError, Selector};
use allotment_machinery::json::Value;
use proptest::prelude::*;

use super::{FILE, IMAGE, config_map, load, selector};

const HEADER: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n";
const IMAGE_REFERENCES: (&str, &str) = (
    "release-manifests/image-references",
    "kind: ImageStream\nmetadata: {name: 4.1.0}\nspec: {tags: [{name: cli, from: {kind: DockerImage, name: cli-image}}]}",
);

fn objects(payload: &Payload) -> Vec<Value> {
    let decisions = payload.explain(&Selector::default()).expect("the templates render");
    decisions.iter().map(|decision| decision.manifest.object()).collect()
}

#[test]
fn orders_files_by_directory_and_then_bytewise() {
    let read = [
        "bootstrap/z.yaml",
        "manifests/z.yml",
        "release-manifests/10.yaml",
        "release-manifests/9.json",
        "release-manifests/Z.yaml",
        FILE,
    ];
    let ignored = ["root.yaml", "manifests/a", "manifests/a.yaml.orig", "manifests/._a.yaml", "manifests/sub/a.yaml"];
    let files: Vec<_> = read.iter().rev().chain(&ignored).map(|path| (*path, HEADER)).collect();
    let decisions = load(&files).unwrap().explain(&Selector::default()).unwrap();
    assert_eq!(decisions.iter().map(|decision| &decision.manifest.location.file).collect::<Vec<_>>(), read);
}

#[test]
fn reads_the_forms_that_kubectl_reads() {
    let yaml = format!("{HEADER}data:\n  sign: =\n  text: |\n    größe {{{{.X}}}}\n    ---\n");
    let json = r#"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"sign":"=","text":"größe {{.X}}\n---\n"}}"#;
    let marked = format!("\u{feff}{yaml}---\n\u{feff}{yaml}");
    let item = json.replace(r#""apiVersion":"v1","kind":"ConfigMap","#, "");
    let forms: [Vec<u8>; _] = [
        format!("# comment\n---\n{yaml}---\n--- # empty\n{yaml}...\n").into(),
        marked.clone().into(),
        marked.replace('\n', "\r\n").into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        format!("\u{feff}{json}{json}").into(),
        format!("{json}\n---\n{yaml}").into(),
        format!("apiVersion: v1\nkind: List\nitems: [{json}, {json}]").into(),
        format!("apiVersion: v1\nkind: ConfigMapList\nitems: [{item}, {item}]").into(),
    ];
    let expected = vec![allotment_machinery::json::parse(json.as_bytes()).unwrap(); 2];
    for (index, bytes) in forms.iter().enumerate() {
        assert_eq!(objects(&Payload::load("", "", [("a.yaml", bytes)]).unwrap()), expected, "form {index}");
    }
    for bytes in [&b"a: b\nc: \xf6"[..], b"a: b\n\0", b"\xff\xfe\n\0a"] {
        let error = Payload::load("", "", [("a.yaml", bytes)]).unwrap_err().to_string();
        assert!(error.starts_with("a.yaml: line 2 is not valid UTF-"), "{error}");
    }
}

#[test]
fn lists_every_error_with_its_document() {
    let documents = [
        "a: [\n",
        "",
        "apiVersion: v1\n",
        "text\n",
        &format!("{HEADER}  annotations: {{a: true, release.openshift.io/delete: 'false'}}\n"),
        &HEADER.repeat(2),
        &HEADER.replace("name: a", "name: ../a"),
    ];
    let Err(PayloadError::Invalid(problems)) = load(&[
        ("manifests/t.yaml", "---\na: {{.One}}\n---\nb: {{index .Two \"x\"}}"),
        ("profiles.yaml", "id: a"),
        (FILE, &documents.join("---\n")),
        ("release-manifests/b.json", &(config_map("b", "") + "\n{\"kind\":")),
        (IMAGE_REFERENCES.0, &IMAGE_REFERENCES.1.replace("4.1.0", "4.0.0")),
    ]) else {
        panic!("the payload is invalid");
    };
    let expected = [
        "t.yaml, document 1: line 2: unknown template variable .One",
        "t.yaml, document 2: line 4: unknown template variable .Two",
        "profiles.yaml: expected a list",
        "a.yaml, document 1: yaml: line",
        "a.yaml, document 3: kind is required",
        "a.yaml, document 3: metadata.name is required",
        "a.yaml, document 4: expected a Kubernetes object",
        "a.yaml, document 5: metadata.annotations[a] must be a string, not boolean",
        "a.yaml, document 5: metadata.annotations[release.openshift.io/delete] is \"false\"",
        "a.yaml, document 6: kind and metadata appear twice",
        "a.yaml, document 7: metadata.name: invalid value",
        "b.json, document 2: yaml: line",
        "image-references: metadata.name is \"4.0.0\"",
    ];
    assert_eq!(problems.len(), expected.len(), "{problems:#?}");
    for (problem, expected) in problems.iter().zip(expected) {
        assert!(problem.to_string().contains(expected), "{problem}");
    }
}

#[test]
fn rejects_unusable_payloads() {
    let aliases = format!("{HEADER}a: &a {}\nb: [{}]", "x".repeat(1000), "*a,".repeat(100));
    for (path, text, expected) in [
        (FILE, HEADER, "release-metadata: the file is missing"),
        ("release-manifests/release-metadata", r#"{"version": "v1"}"#, "not a semantic version"),
        ("a.yaml", "# empty", "has no manifests"),
        ("a.yaml", &config_map("a", "default;create-only=True"), "create-only] is \"True\""),
        ("a.yaml", &aliases, "aliases enlarge the file"),
        ("a.yaml", &"a\n---\n".repeat(2000), "too many errors"),
    ] {
        let error = Payload::load("", "", [(path, text)]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn renders_templates() {
    let render =
        |template: &str| load(&[IMAGE_REFERENCES, ("manifests/a.yaml", &format!("{HEADER}value: '{template}'"))]);
    for (template, expected) in [
        ("{{.ReleaseImage}}", IMAGE),
        ("{{ .ClusterProfile }}", DEFAULT_PROFILE),
        (r#"{{index .Images "cli"}} {{.Images.cli}}"#, "cli-image cli-image"),
        (r#"{{ "{{ eq $a \"b\" }}" }}{{`}}`}}"#, r#"{{ eq $a "b" }}}}"#),
        (r#"a {{- /* " }} */ -}} b"#, "ab"),
    ] {
        assert_eq!(objects(&render(template).unwrap())[0].get("value"), Some(&expected.into()));
    }
    for (template, expected) in [
        ("{{.clusterProfile}}", "unknown template variable .clusterProfile"),
        (r#"{{index .Images "pod"}}"#, "no entry \"pod\""),
        ("{{if .ClusterProfile}}", "unsupported"),
        ("{{.ReleaseImage", "not closed"),
    ] {
        assert!(render(template).unwrap_err().to_string().contains(expected), "{template}");
    }
}

#[test]
fn renders_the_bootstrap_pod_with_and_without_a_profile() {
    let pod = "apiVersion: v1\nkind: Pod\n\
               metadata: {name: bootstrap-cluster-version-operator, namespace: openshift-cluster-version}\n\
               spec: {containers: [{env: [{name: CLUSTER_PROFILE, value: \"{{.ClusterProfile}}\"}]}]}";
    let payload = load(&[("bootstrap/pod.yaml", pod), (FILE, &config_map("a", "default;edge"))]).unwrap();
    for (selector, profile) in [(Selector::default(), DEFAULT_PROFILE), (selector("edge"), "edge")] {
        let release = payload.select(&selector).unwrap();
        assert_eq!(release.manifests.len(), 1);
        assert!(release.bootstrap[0].object().to_string().contains(&format!(r#""value":"{profile}""#)));
    }
}

proptest! {
    #[test]
    fn malformed_text_never_panics(text in r#"(\{\{|\}\}|/\*|\*/|\n---|\.Images|[-"`\\ é\n{}:#]){0,24}"#) {
        prop_assert!(load(&[("manifests/a.yaml", &text), (FILE, &text)]).is_err());
    }
}
