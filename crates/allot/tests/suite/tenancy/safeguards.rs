//! Locked bindings, kept namespaces, reused names and the limit on a user's groups.

use allotment_api::tenancy::names::{ADOPTED_NAMESPACE, KEEP_NAMESPACE, LOCKED};
use futures::future::join_all;
use serde_json::{Value, json};

use super::{set, set_metadata};
use crate::garden::Verb::{Create, Delete, Get, Merge};
use crate::garden::{Garden, binding, builtin, manifest, shoot, team};
use crate::harness::{Server, TestEnv, kube_apiserver_in_soak};

#[tokio::test]
async fn customers_stay_within_their_limits() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::new(&env).await;
    tokio::join!(
        Box::pin(only_operators_weaken_a_locked_binding(&garden)),
        Box::pin(namespaces_outlive_their_project(&garden)),
        Box::pin(only_administrators_use_the_namespace_garden(&garden)),
        Box::pin(former_owner_cannot_read_a_successor(&garden)),
        Box::pin(concurrent_groups_stop_at_the_limit(&garden)),
    );
}

async fn only_administrators_use_the_namespace_garden(garden: &Garden) {
    let admin = &garden.admin;
    let mut project = team("Project", "garden", "keeper");
    project["spec"]["namespace"] = json!("garden");
    garden.operator.cannot(Create, &project, &["only an administrator may use namespace garden"]).await;

    let namespace = builtin("Namespace", "garden");
    let labels = json!({"gardener.cloud/role": "project", "project.gardener.cloud/name": "garden"});
    admin.can(set_metadata(json!({"labels": labels, "annotations": {KEEP_NAMESPACE: "false"}})), &namespace).await;
    admin.can(Create, &project).await;
    admin.wait_for_reason(&project, "Ready", "Reconciled").await;

    // The namespace has the scheduler's configuration, so it outlives the Project in any case.
    admin.can(Delete, &project).await;
    admin.wait_for(&project, Value::is_null).await;
    assert_eq!(admin.can(Get, &namespace).await["status"]["phase"], "Active");
}

async fn only_operators_weaken_a_locked_binding(garden: &Garden) {
    let (operator, owner) = (&garden.operator, garden.user("doctor").await);
    for name in ["inside", "outside"] {
        garden.add_seed(name, "eu", json!({"location": name})).await;
    }
    let (project, group) =
        (garden.add_project("ward", "doctor").await, garden.add_group("clinic", "doctor", &["ward"]).await);
    let locked = |key: &str, value: &str| {
        let mut locked = binding(key, false, json!({"location": "inside"}));
        locked["metadata"]["annotations"] = json!({LOCKED: value});
        locked
    };
    let imposed = locked("gardenprojectgroup-clinic/imposed", "true");
    owner.cannot(Create, &imposed, &["taint-seeds"]).await;
    operator.cannot(Create, &locked("gardenprojectgroup-clinic/imposed", "yes"), &["supported values"]).await;
    operator.can(Create, &imposed).await;
    let owners = json!([{"apiVersion": "v1", "kind": "Secret", "name": "gone", "uid": "1"}]);
    for verb in [
        Delete,
        Merge(json!({"seedSelector": {"matchLabels": {"location": "outside"}}})),
        set_metadata(json!({"annotations": null})),
        set_metadata(json!({"ownerReferences": owners})),
    ] {
        owner.cannot(verb, &imposed, &["locked SeedBinding", "taint-seeds"]).await;
    }
    owner.cannot(set(json!({"projects": []})), &group, &["locked SeedBinding", "taint-seeds"]).await;
    owner.cannot(Delete, &group, &["locked SeedBinding"]).await;
    owner.can(Create, &binding("gardenprojectgroup-clinic/wider", false, json!({"location": "outside"}))).await;
    let mut pinned = shoot("garden-ward/pinned", "eu");
    pinned["spec"]["seedName"] = json!("outside");
    owner.cannot(Create, &pinned, &["BindingSelectsNoSeed", "locked binding"]).await;

    operator.can(Create, &locked("garden-ward/own", "true")).await;
    owner.cannot(Delete, &project, &["locked SeedBinding"]).await;
    let namesake = binding("garden-ward/imposed", false, json!({}));
    // The platform copies the group's binding to the project, and removes that copy a moment after the original.
    garden.admin.wait_for(&namesake, Value::is_object).await;
    operator.can(Delete, &imposed).await;
    garden.admin.wait_for(&namesake, Value::is_null).await;
    owner.can(Create, &namesake).await;
    owner.can(Delete, &group).await;
}

async fn namespaces_outlive_their_project(garden: &Garden) {
    let (admin, owner) = (&garden.admin, garden.user("keeper").await);
    let mut existing = builtin("Namespace", "garden-adopted");
    existing["metadata"]["labels"] =
        json!({"gardener.cloud/role": "project", "project.gardener.cloud/name": "adopted"});
    admin.can(Create, &existing).await;
    let adopted = admin.can(Create, &team("Project", "adopted", "keeper")).await;
    let annotated = garden.add_project("annotated", "keeper").await;
    let forged = owner.can(set_metadata(json!({"annotations": {ADOPTED_NAMESPACE: "true"}})), &annotated).await;
    assert!(forged["metadata"]["annotations"][ADOPTED_NAMESPACE].is_null(), "{forged}");
    let keep = set_metadata(json!({"annotations": {KEEP_NAMESPACE: "true"}}));
    admin.can(keep, &builtin("Namespace", "garden-annotated")).await;
    for (project, namespace) in [(annotated, "garden-annotated"), (adopted, "garden-adopted")] {
        let records = owner.can(Create, &builtin("ConfigMap", &format!("{namespace}/records"))).await;
        owner.can(Delete, &project).await;
        admin.wait_for(&project, Value::is_null).await;
        owner.wait_for(&records, Value::is_null).await;
        admin.can(Get, &records).await;
        assert_eq!(admin.can(Get, &builtin("Namespace", namespace)).await["status"]["phase"], "Active");
    }
}

async fn former_owner_cannot_read_a_successor(garden: &Garden) {
    let (former, group) = (garden.user("former").await, garden.add_group("reused", "former", &[]).await);
    former.can(Delete, &group).await;
    garden.admin.wait_for(&group, Value::is_null).await;
    former.cannot(Get, &group, &["not found"]).await;
    // The role is revoked before the successor is stored.
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": {"name": "allotment:projectgroup:reused:owner"}});
    garden.admin.can(Create, &team("ProjectGroup", "reused", "next")).await;
    let binding = garden.admin.wait_for(&role, |_| true).await;
    assert!(!binding.to_string().contains("\"former\""), "{binding}");
    former.cannot(Get, &group, &["cannot get"]).await;
}

async fn concurrent_groups_stop_at_the_limit(garden: &Garden) {
    let user = garden.user("collector").await;
    let groups: Vec<Value> =
        (0..16).map(|index| manifest("ProjectGroup", &format!("many-{index}"), json!({}))).collect();
    user.can(Create, &groups[0]).await;
    let results = join_all(groups[1..].iter().map(|group| user.send(&Create, group))).await;
    assert_eq!(results.iter().flatten().count(), 9, "{results:?}");
    let extra = manifest("ProjectGroup", "many-more", json!({}));
    user.cannot(Create, &extra, &["limit of 10 ProjectGroups"]).await;
    garden
        .user("system:serviceaccount:gardenprojectgroup-many-0:robot")
        .await
        .cannot(Create, &extra, &["another user"])
        .await;
    user.can(Delete, &groups[0]).await;
    user.can(Create, &extra).await;

    let taken = manifest("ProjectGroup", "intruder", json!({"namespace": "gardenprojectgroup-many-more"}));
    garden.admin.wait_for_reason(&extra, "Ready", "Reconciled").await;
    garden.user("stranger").await.cannot(Create, &taken, &["belongs to another ProjectGroup;"]).await;
}
