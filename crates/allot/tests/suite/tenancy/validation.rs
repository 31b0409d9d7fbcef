//! Invalid objects are rejected with the field and the cause.

use serde_json::json;

use crate::garden::Verb::Create;
use crate::garden::{Garden, binding, builtin, manifest, member};

pub(super) async fn check(garden: &Garden) {
    names_and_members(garden, "Project", 56).await;
    names_and_members(garden, "ProjectGroup", 44).await;
    bindings(garden).await;
}

async fn names_and_members(garden: &Garden, kind: &str, max_length: usize) {
    let longest = garden.operator.can(Create, &manifest(kind, &"a".repeat(max_length), json!({}))).await;
    garden.operator.wait_for_reason(&longest, "Ready", "Reconciled").await;
    for (name, spec, expected) in [
        ("a".repeat(max_length + 1).as_str(), json!({}), "metadata.name: Too long"),
        ("a.b", json!({}), "metadata.name: Invalid"),
        ("a", json!({"namespace": "kube-system"}), "must start with garden"),
        ("a", json!({"members": [member("a", "king")]}), "spec.members[0].role: Unsupported"),
        ("a", json!({"members": [member("", "admin")]}), "spec.members[0].name: Required"),
        ("a", json!({"owner": {"kind": "Robot", "name": "a"}}), "spec.owner.kind: Unsupported"),
        ("a", json!({"owner": {"kind": "ServiceAccount", "name": "a"}}), "spec.owner.namespace: Required"),
    ] {
        garden.operator.cannot(Create, &manifest(kind, name, spec), &[expected]).await;
    }
}

async fn bindings(garden: &Garden) {
    garden.add_project("forms", "writer").await;
    let mut labeled = builtin("Namespace", "garden-fake");
    labeled["metadata"]["labels"] = json!({"gardener.cloud/role": "project", "project.gardener.cloud/name": "forms"});
    garden.admin.can(Create, &labeled).await;
    let nested = |selector| manifest("SeedBinding", "garden-forms/nested", json!({"seedSelector": selector}));
    let mut both = nested(json!({}));
    both["taintSeed"] = json!(false);
    for (object, expected) in [
        (both, "not in both"),
        (nested(json!(null)), "seedSelector: Required"),
        (nested(json!({"matchLabel": {"a": "b"}})), "spec.seedSelector.matchLabel: Forbidden"),
        (nested(json!({"matchExpressions": [{"key": "a", "operator": "Is"}]})), "matchExpressions[0].operator"),
        (binding("garden-forms/all", true, json!({})), "would reserve all Seeds"),
        (binding("garden-forms/a.b", false, json!({})), "metadata.name: Invalid"),
        (binding("default/stray", false, json!({})), "belongs to no Project"),
        (binding("garden-fake/stray", false, json!({})), "belongs to no Project"),
    ] {
        garden.operator.cannot(Create, &object, &[expected]).await;
    }
    let (writer, object) = (garden.user("writer").await, nested(json!({"providerTypes": ["none"]})));
    writer.can(Create, &object).await;
    let stored = writer.wait_for_reason(&object, "SeedsSelected", "BindingSelectsNoSeed").await;
    assert!(stored["spec"] == object["spec"] && stored["seedSelector"].is_null(), "{stored}");
}
