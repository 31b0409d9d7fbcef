//! ClusterRole aggregation in clusters with many or large roles.

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::object::Encoded;
use allotment_store::{Expect, Key, Resource, Store as _, Tenant, Write};

use crate::fixture::{Fixture, JsonResponse};

fn path(cluster: &str, name: &str) -> String {
    format!("/clusters/{cluster}/apis/rbac.authorization.k8s.io/v1/clusterroles{name}")
}

fn part(name: &str, resource: &str) -> Value {
    json!({"metadata": {"name": name, "uid": name, "labels": {"part": "true"}},
        "rules": [{"verbs": ["list"], "apiGroups": [""], "resources": [resource]}]})
}

fn aggregate(name: &str) -> Value {
    json!({"metadata": {"name": name, "uid": name},
        "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"part": "true"}}]}})
}

fn rule_count(role: &JsonResponse) -> usize {
    role.body.get("rules").and_then(Value::as_array).map_or(0, <[Value]>::len)
}

#[tokio::test]
async fn permission_ends_while_another_cluster_aggregates() {
    let fixture = Fixture::new().await;
    fixture.tenant("a").await;
    fixture.tenant("b").await;
    fixture.create(&path("b", ""), aggregate("all")).await;
    fixture.create(&path("b", ""), part("secrets", "secrets")).await;
    fixture.wait_for(&path("b", "/all"), |role| rule_count(role) == 1).await;

    let parts = (0..1000).map(|n| part(&format!("part-{n}"), &format!("r{n}")));
    for role in parts.chain((0..2000).map(|n| aggregate(&format!("all-{n:04}")))) {
        let name = role.at(&["metadata", "name"]).and_then(Value::as_str).expect("a name").into();
        let resource = Resource::new("clusterroles", "rbac.authorization.k8s.io");
        let key = Key { tenant: Tenant::logical("a"), resource, namespace: "".into(), name };
        let body = Encoded::of(role.as_object().expect("an object")).expect("a stored object");
        fixture.store.commit(Write::Put { key, expect: Expect::Absent, body }).await.expect("a write");
    }
    fixture.wait_for(&path("a", "/all-0000"), |role| rule_count(role) > 0).await;
    fixture.delete(&path("b", "/secrets")).await;
    fixture.wait_for(&path("b", "/all"), |role| rule_count(role) == 0).await;
    assert_eq!(
        rule_count(&fixture.get(&path("a", "/all-1999")).await),
        0,
        "the revocation waited for the other cluster"
    );
}

#[tokio::test]
async fn role_whose_rules_fit_no_object_only_loses_rules() {
    let fixture = Fixture::new().await;
    fixture.tenant("a").await;
    fixture.create(&path("a", ""), aggregate("all")).await;
    for name in ["revoked", "z-kept"] {
        fixture.create(&path("a", ""), part(name, name)).await;
    }
    fixture.wait_for(&path("a", "/all"), |role| rule_count(role) == 2).await;
    // Together, these roles also exceed the cache of rules.
    let large = |name: &str| part(name, &name.repeat(1_000_000));
    for name in ["a", "b", "c", "d", "e"] {
        fixture.create(&path("a", ""), large(name)).await;
    }
    fixture.delete(&path("a", "/revoked")).await;
    fixture.wait_for(&path("a", "/all"), |role| !role.body.to_string().contains("revoked")).await;
    assert!(fixture.get(&path("a", "/all")).await.body.to_string().contains("z-kept"));
}
