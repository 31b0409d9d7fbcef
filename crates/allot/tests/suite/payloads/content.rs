//! The lint rules for Lists, kinds and fields.

use allotment_core::releases::DEFAULT_PROFILE;
use allotment_core::write::merge_apply;
use serde_json::{Value, json};

use super::{Workspace, column, manifest};
use crate::harness::embedded_only;

fn object(api_version: &str, kind: &str, fields: Value) -> Value {
    let mut object = manifest(kind, "x", &[DEFAULT_PROFILE]);
    object["apiVersion"] = api_version.into();
    merge_apply(&mut object, &fields);
    object
}

#[test]
fn lint_names_the_file_and_the_field() {
    embedded_only!("uses no server");
    let workspace = Workspace::new();
    let crd = |fields| object("apiextensions.k8s.io/v1", "CustomResourceDefinition", fields);
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"port": {"type": "integer"}}}});
    let versions = json!([{"name": "v1", "served": true, "schema": schema}]);
    let spec = json!({"group": "a.example", "names": {"kind": "Relay"}, "versions": versions});
    workspace.write("p/a.json", crd(json!({"metadata": {"name": "relays.a.example"}, "spec": spec})).to_string());
    let pod = |spec| object("v1", "Pod", json!({"spec": spec}));
    for (document, rule, text) in [
        (json!({"apiVersion": "v1", "kind": "List", "items": []}), "List", "Cluster Version Operator"),
        (json!({"apiVersion": "v1", "kind": "PodList", "items": [pod(json!({}))]}), "List", "Cluster Version Operator"),
        (object("v1", "CONFIGMAP", json!({})), "UnknownKind", "use the kind ConfigMap"),
        (object("v1", "Deployment", json!({})), "UnknownKind", "apiVersion"),
        (object("a.example/v2", "Relay", json!({})), "UnknownKind", "version v1"),
        (pod(json!({"minReadySeconds": 1})), "UnknownField", "spec.minReadySeconds"),
        (crd(json!({"spec": {"validation": {}}})), "UnknownField", "spec.validation"),
        (object("a.example/v1", "Relay", json!({"prot": 1})), "UnknownField", "prot"),
        (object("a.example/v1", "Relay", json!({"port": "1"})), "InvalidField", "port"),
        (object("v1", "ConfigMap", json!({"metadata": {"label": {}}})), "InvalidField", "metadata.label"),
        (pod(json!({"containers": [{"name": "a"}, {"name": "a"}]})), "InvalidField", "duplicate"),
        (object("v1", "Secret", json!({"stringData": {"pin": 987654}})), "InvalidField", "stringData"),
    ] {
        workspace.write("p/b.json", document.to_string());
        let report = workspace.json("release lint p", 0);
        assert_eq!(column(&report, "/rule"), [rule], "{document}");
        let item = &report["items"][0];
        assert_eq!((&item["file"], &item["document"]), (&json!("b.json"), &json!(1)));
        assert!(item["message"].as_str().is_some_and(|it| it.contains(text) && !it.contains("987654")), "{item}");
    }
    workspace.run("release lint p --strict", 1);
}
