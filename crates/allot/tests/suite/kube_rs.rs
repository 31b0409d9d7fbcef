//! Compatibility of the embedded API server with kube-rs: watchers, reflectors, controllers and finalizers.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::runtime::controller::{Action, Controller};
use kube::runtime::finalizer::{self, finalizer};
use kube::runtime::reflector::store;
use kube::runtime::wait::conditions::is_crd_established;
use kube::runtime::{WatchStreamExt as _, reflector, watcher};
use kube::{Api, Client, Resource as _, ResourceExt as _};
use serde_json::json;
use tokio::sync::oneshot;

use crate::harness::{
    Server, TIMEOUT, TestEnv, client, create, create_namespace, embedded_only, wait_for, wait_for_deletion,
};

const FINALIZER: &str = "rust.example.com/copies";

fn config_map(name: &str, value: &str) -> serde_json::Value {
    json!({"metadata": {"name": name, "labels": {"copied": "yes"}}, "data": {"value": value}})
}

#[tokio::test]
async fn watcher_supports_paginated_and_streaming_lists() {
    embedded_only!("tests the embedded API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "n").await;
    let maps = Api::<ConfigMap>::namespaced(admin.clone(), "n");
    for number in 0..25 {
        create(&maps, config_map(&format!("m{number:02}"), "1")).await;
    }
    // Test a list that needs several pages, then a streaming list.
    let selected = || watcher::Config::default().labels("copied=yes");
    for config in [selected().page_size(10), selected().streaming_lists()] {
        let (reader, writer) = store::<ConfigMap>();
        let stream = reflector(writer, watcher(maps.clone(), config)).applied_objects();
        let mut stream = std::pin::pin!(stream);
        let first = tokio::time::timeout(TIMEOUT, stream.by_ref().take(25).try_collect::<Vec<_>>()).await;
        assert_eq!(first.expect("in time").expect("the watch stays open").len(), 25);
        let patch = Patch::Merge(json!({"data": {"value": "2"}}));
        maps.patch("m07", &PatchParams::default(), &patch).await.expect("patched");
        let next =
            tokio::time::timeout(TIMEOUT, stream.try_next()).await.expect("in time").expect("the watch stays open");
        assert_eq!(next.expect("an object").name_any(), "m07");
        let cached = reader.find(|map| map.name_any() == "m07").expect("the object is cached");
        assert_eq!(cached.data.as_ref().expect("data")["value"], "2");
        let patch = Patch::Merge(json!({"data": {"value": "1"}}));
        maps.patch("m07", &PatchParams::default(), &patch).await.expect("patched back");
    }
}

/// Reconciles a ConfigMap into a Secret with the same data, and deletes the Secret in a finalizer.
async fn copy(map: Arc<ConfigMap>, client: Arc<Client>) -> Result<Action, finalizer::Error<kube::Error>> {
    let maps = Api::<ConfigMap>::namespaced((*client).clone(), "n");
    let secrets = Api::<Secret>::namespaced((*client).clone(), "n");
    finalizer(&maps, FINALIZER, map, |event| async move {
        match event {
            finalizer::Event::Apply(map) => {
                let name = map.name_any();
                let owner = map.controller_owner_ref(&()).expect("a UID");
                let desired: Secret = serde_json::from_value(json!({
                    "metadata": {"name": name, "ownerReferences": [owner]}, "stringData": map.data}))
                .expect("a Secret");
                match secrets.create(&PostParams::default(), &desired).await {
                    Err(kube::Error::Api(status)) if status.code == 409 => {
                        secrets.patch(&name, &PatchParams::default(), &Patch::Merge(&desired)).await?;
                    }
                    other => drop(other?),
                }
            }
            finalizer::Event::Cleanup(map) => {
                drop(secrets.delete(&map.name_any(), &DeleteParams::default()).await?);
            }
        }
        Ok(Action::await_change())
    })
    .await
}

#[tokio::test]
async fn controller_reconciles_owned_objects_and_runs_finalizer() {
    embedded_only!("tests the embedded API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "n").await;
    let maps = Api::<ConfigMap>::namespaced(admin.clone(), "n");
    let secrets = Api::<Secret>::namespaced(admin.clone(), "n");
    create(&maps, config_map("before", "1")).await;

    let (stop, stopped) = oneshot::channel::<()>();
    let controller = Controller::new(maps.clone(), watcher::Config::default().labels("copied=yes"))
        .owns(secrets.clone(), watcher::Config::default())
        .graceful_shutdown_on(async move { drop(stopped.await) })
        .run(copy, |_, _, _| Action::requeue(Duration::from_millis(100)), Arc::new(admin.clone()))
        .for_each(|_| std::future::ready(()));
    let steps = async {
        create(&maps, config_map("after", "1")).await;
        let has_value =
            |secret: &Secret, value: &str| secret.data.as_ref().is_some_and(|data| data["value"].0 == value.as_bytes());
        wait_for(&secrets, "before", |secret| has_value(secret, "1")).await;
        wait_for(&secrets, "after", |secret| has_value(secret, "1")).await;
        // A deleted owned object is recreated.
        let first = secrets.get("after").await.expect("the object exists").uid();
        secrets.delete("after", &DeleteParams::default()).await.expect("deleted");
        wait_for(&secrets, "after", |secret| secret.uid() != first).await;
        let patch = Patch::Merge(json!({"data": {"value": "2"}}));
        maps.patch("after", &PatchParams::default(), &patch).await.expect("patched");
        wait_for(&secrets, "after", |secret| has_value(secret, "2")).await;
        assert_eq!(maps.get("after").await.expect("the object exists").finalizers(), [FINALIZER]);
        maps.delete("after", &DeleteParams::default()).await.expect("deleted");
        wait_for_deletion(&maps, "after").await;
        wait_for_deletion(&secrets, "after").await;
        stop.send(()).expect("the controller runs");
    };
    tokio::time::timeout(TIMEOUT * 2, futures::future::join(controller, steps))
        .await
        .expect("the controller shuts down");
}

#[tokio::test]
async fn established_crd_is_served() {
    embedded_only!("tests the embedded API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let crds = Api::<CustomResourceDefinition>::all(admin.clone());
    create(
        &crds,
        json!({"metadata": {"name": "toys.rust.example.com"}, "spec": {
            "group": "rust.example.com", "scope": "Cluster", "names": {"plural": "toys", "kind": "Toy"},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object"}}}]}}),
    )
    .await;
    let established = kube::runtime::wait::await_condition(crds.clone(), "toys.rust.example.com", is_crd_established());
    tokio::time::timeout(TIMEOUT, established).await.expect("in time").expect("the watch stays open");
    let kind = kube::core::GroupVersionKind::gvk("rust.example.com", "v1", "Toy");
    let found = kube::discovery::pinned_kind(&admin, &kind);
    let (resource, _) = found.await.expect("the kind is in discovery");
    let toys = Api::<kube::core::DynamicObject>::all_with(admin, &resource);
    let toy = kube::core::DynamicObject::new("bear", &resource);
    toys.create(&PostParams::default(), &toy).await.expect("create succeeds");
}
