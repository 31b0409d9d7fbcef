//! Tests of CRD validation, status and conversion into kinds.

use allotment_machinery::field::FieldError;
use allotment_machinery::json::{Map, Value, parse};
use allotment_machinery::schema::Interner;

use super::*;
use crate::registry::{Operation, Strategy};

const NOW: &str = "2026-01-01T00:00:00Z";

fn object(text: &str) -> Map {
    match parse(text.as_bytes()).expect(text) {
        Value::Object(map) => map,
        other => panic!("not an object: {other}"),
    }
}

const VERSION: &str = r#"{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"}}}"#;

/// Builds the CRD `things.example.org` with these names and versions, defaulted and prepared for create.
fn build_crd(names: &str, versions: &str) -> Map {
    let mut crd = object(&format!(
        r#"{{"metadata":{{"name":"things.example.org"}},"spec":{{"group":"example.org","scope":"Namespaced",
            "names":{names},"versions":[{versions}]}}}}"#
    ));
    CrdStrategy.default(&mut crd);
    CrdStrategy.prepare(Operation::Create, &mut crd);
    crd
}

fn simple() -> Map {
    build_crd(r#"{"plural":"things","kind":"Thing"}"#, VERSION)
}

fn messages(errors: &[FieldError]) -> Vec<String> {
    let mut messages: Vec<String> = errors.iter().map(ToString::to_string).collect();
    messages.sort();
    messages
}

#[track_caller]
fn assert_errors(crd: &Map, expect: &[&str]) {
    assert_eq!(messages(&CrdStrategy.validate(Operation::Create, crd)), expect);
}

#[test]
fn defaults_names_and_stored_versions() {
    let crd = simple();
    assert_errors(&crd, &[]);
    let names = crd.get("spec").and_then(|spec| spec.get("names")).expect("names");
    assert_eq!(names.to_string(), r#"{"kind":"Thing","listKind":"ThingList","plural":"things","singular":"thing"}"#);
    assert_eq!(crd.get("status").expect("a status").to_string(), r#"{"storedVersions":["v1"]}"#);
}

#[test]
fn rejects_inconsistent_names() {
    let crd = build_crd(r#"{"plural":"widgets","kind":"Same","listKind":"Same"}"#, VERSION);
    assert_errors(
        &crd,
        &[
            "metadata.name: Invalid value: \"things.example.org\": must be spec.names.plural+\".\"+spec.group",
            "spec.names.listKind: Invalid value: \"Same\": kind and listKind may not be the same",
        ],
    );
}

#[test]
fn schema_errors_use_kubernetes_field_paths() {
    let wrong = VERSION.replace(r#"{"type":"object"}"#, r#"{"type":"object","properties":{"a":{}}}"#);
    let detail = "openAPIV3Schema.properties[a].type: Required value: must not be empty for specified object fields";
    let names = r#"{"plural":"things","kind":"Thing"}"#;
    assert_errors(&build_crd(names, &wrong), &[&format!("spec.validation.{detail}")]);
    let other = VERSION.replace("\"v1\"", "\"v2\"").replace("\"storage\":true", "\"storage\":false");
    let both = format!("{other},{wrong}");
    assert_errors(&build_crd(names, &both), &[&format!("spec.versions[1].schema.{detail}")]);
}

#[test]
fn rejects_preserve_unknown_fields_and_its_defaults() {
    const PRESERVE: &str = "spec.preserveUnknownFields: Invalid value: true: cannot set to true, set \
        x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead";
    const DEFAULTS: &str =
        "spec.preserveUnknownFields: Invalid value: true: must be false in order to use defaults in the schema";
    let check = |properties: &str, expect: &[&str]| {
        let schema = format!(r#"{{"type":"object","properties":{properties}}}"#);
        let version = VERSION.replace(r#"{"type":"object"}"#, &schema);
        let mut crd = build_crd(r#"{"plural":"things","kind":"Thing"}"#, &version);
        crd.object_mut("spec").expect("a spec").insert("preserveUnknownFields", true);
        assert_errors(&crd, expect);
    };
    check(r#"{"a":{"type":"string"}}"#, &[PRESERVE]);
    check(r#"{"default":{"type":"string"}}"#, &[PRESERVE]);
    check(r#"{"a":{"type":"string","default":"b"}}"#, &[PRESERVE, DEFAULTS]);
    let nested =
        r#"{"a":{"type":"array","items":{"type":"object","properties":{"b":{"type":"string","default":"c"}}}}}"#;
    check(nested, &[PRESERVE, DEFAULTS]);
}

#[test]
fn validates_the_conversion_webhook() {
    let mut crd = simple();
    let conversion = object(
        r#"{"strategy":"Webhook","webhook":{"conversionReviewVersions":["v1"],"clientConfig":{"url":"http://x"}}}"#,
    );
    crd.object_mut("spec").expect("a spec").insert("conversion", conversion);
    assert_errors(
        &crd,
        &["spec.conversion.webhookClientConfig.url: Invalid value: \"http\": 'https' is the only allowed URL scheme; \
           desired format: https://host[/path]"],
    );
}

#[test]
fn scope_is_immutable_once_established() {
    let mut old = simple();
    assert!(establish(&mut old, &NamesInUse::default(), NOW));
    let mut new = old.clone();
    new.object_mut("spec").expect("a spec").insert("scope", "Cluster");
    let operation = Operation::Update { old: &old, subresource: "" };
    CrdStrategy.default(&mut new);
    CrdStrategy.prepare(operation, &mut new);
    let found = messages(&CrdStrategy.validate(operation, &new));
    assert_eq!(found, ["spec.scope: Invalid value: \"Cluster\": field is immutable"]);
}

#[test]
fn rejects_removing_a_stored_version() {
    let old = simple();
    let second = VERSION.replace("\"v1\"", "\"v2\"");
    let mut new = build_crd(r#"{"plural":"things","kind":"Thing"}"#, &second);
    let operation = Operation::Update { old: &old, subresource: "" };
    CrdStrategy.default(&mut new);
    CrdStrategy.prepare(operation, &mut new);
    assert_eq!(new.get("status").expect("a status").to_string(), r#"{"storedVersions":["v1","v2"]}"#);
    let found = messages(&CrdStrategy.validate(operation, &new));
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].starts_with("status.storedVersions[0]: Invalid value: \"v1\": missing from spec.versions;"));
}

#[test]
fn does_not_accept_names_in_use() {
    let mut crd = build_crd(r#"{"plural":"things","kind":"Thing","shortNames":["th"]}"#, VERSION);
    let mut used = NamesInUse::default();
    used.resources.insert("th".to_owned());
    used.kinds.insert("Thing".to_owned());
    assert!(!establish(&mut crd, &used, NOW));
    assert!(!is_established(&crd));
    let status = crd.get("status").expect("a status");
    let accepted = status.get("acceptedNames").expect("accepted names");
    assert_eq!(accepted.to_string(), r#"{"kind":"","listKind":"ThingList","plural":"things","singular":"thing"}"#);
    assert!(establish(&mut crd, &NamesInUse::default(), NOW), "once the names are free");
}

#[test]
fn establish_is_idempotent() {
    let mut crd = simple();
    assert!(establish(&mut crd, &NamesInUse::default(), NOW));
    let once = crd.clone();
    assert!(establish(&mut crd, &NamesInUse::default(), "2027-01-01T00:00:00Z"));
    assert_eq!(crd, once);
}

#[test]
fn deletion_adds_and_removes_the_cleanup_finalizer() {
    let mut crd = simple();
    establish(&mut crd, &NamesInUse::default(), NOW);
    begin_deletion(&mut crd, NOW);
    begin_deletion(&mut crd, NOW);
    let finalizers = crd.get("metadata").and_then(|metadata| metadata.get("finalizers")).expect("a finalizer");
    assert_eq!(finalizers.to_string(), format!("[\"{CLEANUP_FINALIZER}\"]"));
    assert!(is_terminating(&crd));
    finish_deletion(&mut crd, NOW);
    assert!(!is_terminating(&crd));
    assert!(crd.get("metadata").is_some_and(|metadata| metadata.get("finalizers").is_none()));
}

#[test]
fn protected_groups_require_approval() {
    let mut crd = simple();
    crd.object_mut("spec").expect("a spec").insert("group", "things.k8s.io");
    crd.object_mut("metadata").expect("metadata").insert("name", "things.things.k8s.io");
    assert_errors(
        &crd,
        &["metadata.annotations[api-approved.kubernetes.io]: Required value: protected groups must have approval \
           annotation \"api-approved.kubernetes.io\", see https://github.com/kubernetes/enhancements/pull/1111"],
    );
    let annotations = object(r#"{"api-approved.kubernetes.io":"https://example.org/1"}"#);
    crd.object_mut("metadata").expect("metadata").insert("annotations", annotations);
    assert_errors(&crd, &[]);
}

#[test]
fn sorts_versions_and_interns_schemas() {
    let version = |name: &str, storage: bool| {
        VERSION.replace("\"v1\"", &format!("\"{name}\"")).replace("\"storage\":true", &format!("\"storage\":{storage}"))
    };
    let names = ["v1alpha3", "foo", "v1", "v2", "v1beta1", "v11"];
    let versions: Vec<String> = names.iter().map(|name| version(name, *name == "v1")).collect();
    let crd = build_crd(r#"{"plural":"things","kind":"Thing"}"#, &versions.join(","));
    let interner = Interner::new();
    let kind = kind_from_crd(&crd, None, &interner).expect("a kind");
    let listed: Vec<&str> = kind.versions.iter().map(|version| version.name.as_str()).collect();
    assert_eq!(listed, ["v11", "v2", "v1", "v1beta1", "v1alpha3", "foo"]);
    assert_eq!(interner.len(), 1);
    assert!(kind.versions.iter().all(|version| !version.schema.reads_need_work()));
}

#[test]
fn terminating_crd_rejects_new_objects() {
    let mut crd = simple();
    establish(&mut crd, &NamesInUse::default(), NOW);
    let takes_new = |crd: &Map| kind_from_crd(crd, None, &Interner::default()).expect("a kind").strategy.takes_new();
    assert!(takes_new(&crd));
    begin_deletion(&mut crd, NOW);
    assert!(!takes_new(&crd));
}
