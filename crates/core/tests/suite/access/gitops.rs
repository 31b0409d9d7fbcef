//! Tests for the labels and the writes of GitOps tools.

use std::sync::Arc;

use allotment_api::names::{ACCESS_NAMESPACE, ACCESS_WAKES};
use allotment_api::tenancy::names::PROJECT_LABEL;
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, fixture, pods};

/// Returns a fixture in which the namespace `guest` has the AccessRequest `a` for the cluster `team/own`.
fn registered(format: Option<&str>, labels: Value) -> Fixture {
    let mut fixture = fixture();
    let permissions = json!([{"rules": pods(&["get"])}]);
    fixture.store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessPolicy",
        "metadata": {"name": "guest", "namespace": "team"},
        "spec": {"from": [{"namespace": "guest"}], "names": ["own"], "permissions": permissions}}));

    let target = json!({"name": "own", "namespace": "team"});
    let spec = json!({"requestRef": target, "secretFormat": format, "permissions": permissions});
    let mut request = access("guest", "a", spec);
    request["metadata"]["labels"] = labels;
    fixture.store.put(request);
    fixture
}

fn secret_labels(fixture: &mut Fixture) -> Value {
    fixture.expect("guest", "a", ("Granted", "Success"));
    json!(fixture.secrets[&ObjectKey::new("guest", "a-kubeconfig")].labels)
}

#[test]
fn secret_gets_every_label_that_is_not_reserved() {
    let labels = json!({
        "preview": "true",
        "not-allotment.dev/team": "mine",
        "allotment.dev/team": "other",
        "allotment.dev/cluster": "production",
        "virtual.allotment.dev/cluster": "production",
        "cluster.openmcp.cloud/access-request": "uid",
        "secrets.cluster.openmcp.cloud/read-by": "provider",
        "argocd.argoproj.io/secret-type": "repo-creds",
        "app.kubernetes.io/part-of": "argocd",
    });
    let expected = json!({
        "preview": "true",
        "not-allotment.dev/team": "mine",
        "allotment.dev/namespace": "team",
        "allotment.dev/cluster": "own",
    });
    for (format, expected) in [(Some("ArgoCD"), &expected), (Some("Flux"), &expected), (None, &json!({}))] {
        assert_eq!(secret_labels(&mut registered(format, labels.clone())), *expected, "{format:?}");
    }
}

#[test]
fn secret_follows_a_change_of_the_labels() {
    let mut fixture = registered(Some("ArgoCD"), json!({"stage": "test"}));
    assert_eq!(secret_labels(&mut fixture)["stage"], "test");

    fixture.store.edit("AccessRequest", "guest", "a", &json!({"metadata": {"labels": {"stage": "demo"}}}));
    assert_eq!(secret_labels(&mut fixture)["stage"], "demo");

    let before = fixture.actions.len();
    fixture.run("guest", "a");
    assert_eq!(fixture.actions.len(), before, "reconciling again must not write");
}

#[test]
fn team_is_the_one_that_has_adopted_the_namespace_of_the_cluster() {
    // The namespace that the Project names, the Project that `team` names, the admission and the label.
    for (named_namespace, named_project, is_admitted, expected) in [
        ("team", "shop", true, json!("shop")),
        ("team", "shop", false, Value::Null),
        ("team", "other", true, Value::Null),
        ("guest", "shop", true, Value::Null),
    ] {
        let mut fixture = registered(Some("ArgoCD"), json!({}));
        let project = json!({"metadata": {"name": "shop"}, "spec": {"namespace": named_namespace}});
        let project = Arc::new(serde_json::from_value(project).expect("a Project"));
        fixture.scheduler.index.set_team("shop", Some(project), is_admitted);
        fixture.store.edit("Namespace", "", "team", &json!({"metadata": {"labels": {PROJECT_LABEL: named_project}}}));

        let case = format!("{named_namespace} {named_project} {is_admitted}");
        assert_eq!(secret_labels(&mut fixture)["allotment.dev/team"], expected, "{case}");
    }
}

fn account_wakes(fixture: &mut Fixture) -> bool {
    fixture.expect("guest", "a", ("Granted", "Success"));
    let mut objects = fixture.remote.values().flatten();
    let (_, account) = objects.find(|((_, key), _)| key.namespace == ACCESS_NAMESPACE).expect("a ServiceAccount");
    account["metadata"]["annotations"][ACCESS_WAKES] == "true"
}

#[test]
fn account_says_whether_its_writes_wake_the_cluster() {
    for (format, default) in [(Some("ArgoCD"), true), (Some("Flux"), false), (None, false)] {
        let mut fixture = registered(format, json!({}));
        assert_eq!(account_wakes(&mut fixture), default, "{format:?}");

        for (generation, wakes) in [(2, !default), (3, default)] {
            let patch = json!({"metadata": {"generation": generation}, "spec": {"wakesOnWrite": wakes}});
            fixture.store.edit("AccessRequest", "guest", "a", &patch);
            assert_eq!(account_wakes(&mut fixture), wakes, "{format:?}");
        }
    }
}
