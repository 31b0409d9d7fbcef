//! Deletion order, deletion of Clusters that are in use, and forced deletion.

use allotment_api::names::{CLUSTER_UID, PLANES_NAMESPACE};
use allotment_api::reasons::ConditionType;
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestGrant};
use k8s_openapi::api::core::v1::{Event, Namespace, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::access::setup_access;
use crate::harness::{
    Server, TestEnv, client, client_from, code, create, kube_apiserver_in_soak, until, wait_for, wait_for_deletion,
};

/// Returns the API and name of the Cluster assigned to a request.
async fn cluster_of(admin: &Client, namespace: &str, request: &str) -> (Api<Cluster>, String) {
    let grants = Api::<ClusterRequestGrant>::namespaced(admin.clone(), namespace);
    let bound = grants.get(request).await.expect("a Grant").spec.cluster_ref;
    (Api::namespaced(admin.clone(), &bound.namespace), bound.name)
}

fn is_blocked(cluster: &Cluster) -> bool {
    let conditions = cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    ConditionType::DeletionBlocked.is_true(conditions)
}

#[tokio::test]
async fn terminating_cluster_serves_tenants_across_restart() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (_, kubeconfig) = setup_access(&admin, "n").await;
    let (clusters, name) = cluster_of(&admin, "n", "r").await;
    clusters.delete(&name, &DeleteParams::default()).await.expect("delete succeeds");
    wait_for(&clusters, &name, is_blocked).await;
    server.kill();

    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (clusters, name) = cluster_of(&admin, "n", "r").await;
    wait_for(&clusters, &name, is_blocked).await;
    let namespaces = Api::<Namespace>::all(client_from(&kubeconfig).await);
    // The condition is from before the restart, and a logical cluster is served only after its first reconcile.
    until("the users are let in again", async || code(namespaces.list(&ListParams::default()).await) == 200).await;

    let requests = Api::<ClusterRequest>::namespaced(admin, "n");
    requests.delete("r", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "r").await;
    wait_for_deletion(&clusters, &name).await;
    let response = code(namespaces.list(&ListParams::default()).await);
    assert!([401, 404].contains(&response), "the token outlived its Cluster: {response}");
}

#[tokio::test]
async fn restart_removes_a_record_without_cluster_or_data() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    setup_access(&admin, "n").await;
    let (clusters, name) = cluster_of(&admin, "n", "r").await;
    let record_name = |uid: &str| {
        let hash = allotment_pki::sha256(uid.as_bytes());
        format!("c-{:016x}", u64::from_be_bytes(hash[..8].try_into().expect("eight bytes")))
    };
    let secrets = Api::<Secret>::namespaced(admin, PLANES_NAMESPACE);
    let live = record_name(&clusters.get(&name).await.expect("the Cluster").uid().expect("a UID"));
    let original = secrets.get(&live).await.expect("the record");

    // All three belong to earlier Clusters of the same name. The stray one is listed last, so it is removed last.
    let mut uids = ["a", "b", "c"];
    uids.sort_by_key(|uid| record_name(uid));
    let [with_data, in_other_store, stray] = uids;
    for (uid, changes) in [
        (with_data, json!({})),
        (in_other_store, json!({"tenant": "unknown", "home": "other"})),
        (stray, json!({"tenant": "unknown"})),
    ] {
        let mut labels = original.labels().clone();
        labels.insert(CLUSTER_UID.to_owned(), uid.to_owned());
        let metadata = json!({"name": record_name(uid), "labels": labels, "annotations": original.annotations()});
        create(&secrets, json!({"metadata": metadata, "data": original.data, "stringData": changes})).await;
    }
    server.kill();

    let _server = Server::start(&env).await;
    let secrets = Api::<Secret>::namespaced(client(&env.kubeconfig()).await, PLANES_NAMESPACE);
    wait_for_deletion(&secrets, &record_name(stray)).await;
    for kept in [live, record_name(with_data), record_name(in_other_store)] {
        assert_eq!(code(secrets.get(&kept).await), 200, "{kept}");
    }
}

/// Returns the only Event with this reason. Forced deletion emits it before the object disappears.
async fn event(admin: &Client, namespace: &str, reason: &str) -> Event {
    let events = Api::<Event>::namespaced(admin.clone(), namespace);
    let params = ListParams::default().fields(&format!("reason={reason}"));
    let mut found = events.list(&params).await.expect("list succeeds").items;
    assert_eq!(found.len(), 1, "{reason}: {found:#?}");
    found.remove(0)
}

fn force() -> Patch<serde_json::Value> {
    Patch::Merge(json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}}))
}

#[tokio::test]
async fn force_delete_is_immediate_and_emits_events() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (access, kubeconfig) = setup_access(&admin, "n").await;
    access.patch("a", &PatchParams::default(), &force()).await.expect("patch succeeds");
    access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, "a").await;
    let left_behind = event(&admin, "n", "LeftBehind").await;
    assert_eq!(
        (left_behind.type_.as_deref(), left_behind.involved_object.name.as_deref()),
        (Some("Warning"), Some("a"))
    );
    let message = left_behind.message.expect("a message");
    let (clusters, name) = cluster_of(&admin, "n", "r").await;
    assert!(message.contains("ServiceAccount allot-access/") && message.contains(&format!("n/{name}")), "{message}");
    // The next cleanup of the Cluster removes the leftover ServiceAccount, which invalidates its token.
    let namespaces = Api::<Namespace>::all(client_from(&kubeconfig).await);
    let started = tokio::time::Instant::now();
    while code(namespaces.list(&ListParams::default()).await) != 401 {
        assert!(started.elapsed() < crate::harness::TIMEOUT, "the leftover ServiceAccount was not removed");
    }

    clusters.patch(&name, &PatchParams::default(), &force()).await.expect("patch succeeds");
    clusters.delete(&name, &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&clusters, &name).await;
    let lost = event(&admin, "n", "DeletedByForce").await;
    assert_eq!((lost.type_.as_deref(), lost.involved_object.name.as_deref()), (Some("Warning"), Some(name.as_str())));
    assert!(lost.message.as_ref().expect("a message").contains("n/r"), "{:?}", lost.message);
    let requests = Api::<ClusterRequest>::namespaced(admin, "n");
    let reported = wait_for(&requests, "r", |request| {
        let conditions = request.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
        conditions.iter().any(|condition| condition.type_ == "Ready" && condition.reason == "ClusterLost")
    });
    reported.await;
}
