//! The runner: its tenants, its identity, its backoff and its Events.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use allotment_apiserver::auth::UserInfo;
use allotment_apiserver::server::{ApiServer, Quota, QuotaPolicy, QuotaScope};
use allotment_store::{Store as _, StoreError, Tenant, Usage};

use super::*;
use crate::admission::server::WebhookServer;
use crate::fixture::TestHost;

const ADMISSION: &str = "/clusters/pods/apis/admissionregistration.k8s.io/v1";

fn pod_creation() -> Value {
    json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]})
}

async fn add_webhook(cluster: &Cluster, server: &WebhookServer, url_path: &str) {
    cluster.0.server.set_webhook_allowed_addresses(vec!["127.0.0.1".parse().expect("a range")]);
    let webhook = json!({
        "name": "pods.example.com", "clientConfig": (server.client_config(url_path)), "rules": [(pod_creation())],
        "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30
    });
    let configuration = json!({"metadata": {"name": "pods"}, "webhooks": [webhook]});
    cluster.0.create(&format!("{ADMISSION}/validatingwebhookconfigurations"), configuration).await;
}

async fn failure(cluster: &Cluster, kind: Kind) -> String {
    cluster.get(kind, "web").await.condition("ReplicaFailure").map_or("", |it| it.text("message")).to_owned()
}

fn count(events: &[Object]) -> i64 {
    events.iter().filter_map(|event| event.int("count")).sum()
}

#[tokio::test(start_paused = true)]
async fn only_tenants_with_a_host_get_pods_and_only_others_are_simulated() {
    let cluster = Cluster::new().await;
    cluster.0.tenant("plain").await;
    let mut deployment = workload(json!({"template": {"spec": (pod_spec(BROKEN))}}));
    deployment.set_entry("metadata.labels", "allotment.dev/simulated", "true");
    for (tenant, pods, ready) in [("plain", 0, Some(1)), ("pods", 1, None)] {
        let path = |kind: Kind, name| format!("/clusters/{tenant}{}", kind.path("default", name));
        cluster.0.create(&path(Kind::Deployment, ""), deployment.clone()).await;
        cluster.settle().await;
        assert_eq!(cluster.0.get(&path(Kind::Pod, "")).await.body.list("items").len(), pods);
        assert_eq!(cluster.0.get(&path(Kind::Deployment, "web")).await.body.int("status.readyReplicas"), ready);
    }
}

#[tokio::test(start_paused = true)]
async fn converged_cluster_has_no_writes_even_after_a_restart() {
    let cluster = Cluster::with(Kind::Deployment, json!({"replicas": 3})).await;
    let revision = cluster.0.revision().await;
    wait(1800).await;
    cluster.0.server.stop().await;
    let cluster = Cluster(Fixture::with_pod_host(cluster.0.store).await);
    wait(60).await;
    assert_eq!(cluster.0.revision().await, revision);
    assert_eq!(cluster.images().await, "v1 v1 v1");
}

#[tokio::test(start_paused = true)]
async fn restart_reconciles_changes_that_the_runner_missed() {
    let cluster = Cluster::with(Kind::Deployment, json!({})).await;
    cluster.0.server.stop().await;
    let without_host = Fixture::with_store(cluster.0.store).await;
    without_host.tenant("pods").await;
    without_host.patch(&path(Kind::Deployment, "web"), &json!({"spec": {"replicas": 0}})).await;
    without_host.server.stop().await;
    let cluster = Cluster(Fixture::with_pod_host(without_host.store).await);
    wait(1).await;
    assert_eq!(cluster.images().await, "");
}

#[tokio::test(start_paused = true)]
async fn quota_rejections_back_off_and_keep_the_status_current() {
    let cluster = Cluster::new().await;
    cluster.create(Kind::ResourceQuota, json!({"metadata": {"name": "q"}, "spec": {"hard": {"pods": "3"}}})).await;
    cluster.create(Kind::Deployment, workload(json!({"replicas": 400}))).await;
    wait(20).await;
    let attempts = count(&cluster.events("FailedCreate").await);
    assert_eq!(attempts, 7, "one attempt after 0, 0.25, 0.75, 1.75, 3.75, 7.75 and 15.75 seconds");
    cluster.settle().await;
    assert_eq!(count(&cluster.events("FailedCreate").await), attempts, "changes of Pods cause no attempt");
    assert_eq!(cluster.get(Kind::Deployment, "web").await.int("status.readyReplicas"), Some(3));
    assert!(failure(&cluster, Kind::Deployment).await.contains("exceeded quota: q"));

    cluster.0.delete(&path(Kind::ResourceQuota, "q")).await;
    cluster.edit(Kind::Deployment, json!({"replicas": 4})).await;
    assert_eq!(
        (cluster.images().await.as_str(), failure(&cluster, Kind::Deployment).await.as_str()),
        ("v1 v1 v1 v1", "")
    );
}

#[tokio::test(start_paused = true)]
async fn retries_of_a_rejected_pod_pause_while_the_cluster_awaits_a_visit() {
    let host = Arc::new(TestHost::default());
    let store = Memory::new(0, HistoryLimits::default());
    let cluster = Cluster(Fixture::with_test_host(store, "1.36.0", Arc::clone(&host)).await);
    // Unlike a webhook, a quota needs no socket, so the clock can be paused.
    cluster.create(Kind::ResourceQuota, json!({"metadata": {"name": "q"}, "spec": {"hard": {"pods": "0"}}})).await;
    cluster.settle().await;
    host.awaits_visit.store(true, Ordering::SeqCst);

    cluster.create(Kind::ReplicaSet, workload(json!({}))).await;
    wait(300).await;
    assert_eq!(count(&cluster.events("FailedCreate").await), 5, "the first attempt and four retries");
    assert!(failure(&cluster, Kind::ReplicaSet).await.contains("exceeded quota: q"));
    cluster.0.delete(&path(Kind::ResourceQuota, "q")).await;
    wait(60).await;
    assert_eq!(cluster.images().await, "");

    // The wake changes none of the ReplicaSet's inputs, so only its poll every 15 seconds can notice it.
    host.awaits_visit.store(false, Ordering::SeqCst);
    wait(16).await;
    assert_eq!(cluster.images().await, "v1");
}

#[tokio::test(start_paused = true)]
async fn storage_quota_limits_pods() {
    #[derive(Debug)]
    struct MaxObjects(u64);
    impl QuotaPolicy for MaxObjects {
        fn quota(&self, _: &Tenant, _: Option<&str>) -> Option<Quota> {
            let (scope, limit) = (QuotaScope::AllExcept(Vec::new()), Usage { objects: self.0, bytes: 1 << 30 });
            Some(Quota { scope, limit, exempt: Usage::default(), setting: "the limit" })
        }

        fn report(&self, _: &ApiServer, _: Result<(), StoreError>) -> Vec<u8> {
            Vec::new()
        }
    }
    let cluster = Cluster::with(Kind::ReplicaSet, json!({"replicas": 0})).await;
    let used = cluster.0.store.usage(&Tenant::logical("pods"), &[]).objects;
    cluster.0.server.set_quota_policy(Arc::new(MaxObjects(used + 2)));
    cluster.edit(Kind::ReplicaSet, json!({"replicas": 10})).await;
    assert_eq!(cluster.images().await, "v1 v1");
}

#[tokio::test(start_paused = true)]
async fn writes_need_no_rbac_but_are_subject_to_policies() {
    let cluster = Cluster::new().await;
    cluster.0.delete(&path(Kind::ClusterRoleBinding, "system:controller:replicaset-controller")).await;
    let validation = json!({"expression": "false", "messageExpression": "request.userInfo.username"});
    let spec = json!({"matchConstraints": {"resourceRules": [(pod_creation())]}, "validations": [validation]});
    let policy = json!({"metadata": {"name": "p"}, "spec": spec});
    cluster.0.create(&format!("{ADMISSION}/validatingadmissionpolicies"), policy).await;
    let binding = json!({"metadata": {"name": "p"}, "spec": {"policyName": "p", "validationActions": ["Deny"]}});
    cluster.0.create(&format!("{ADMISSION}/validatingadmissionpolicybindings"), binding).await;
    cluster.create(Kind::ReplicaSet, workload(json!({}))).await;
    wait(1).await;
    let message = failure(&cluster, Kind::ReplicaSet).await;
    assert!(message.ends_with("system:serviceaccount:kube-system:replicaset-controller"), "{message}");
    let fields = cluster.0.get(&path(Kind::ReplicaSet, "web")).await.body.take_field("metadata.managedFields");
    assert!(fields.list("").iter().any(|entry| entry.text("manager") == "kube-controller-manager"), "{fields}");

    let mut request = cluster.0.request("DELETE", &path(Kind::Pod, "any"), &Value::Null);
    request.extensions_mut().insert(UserInfo::service_account("kube-system", "replicaset-controller", ""));
    assert_eq!(cluster.0.execute(request).await.code, 403);
}

#[tokio::test]
async fn hanging_webhook_delays_neither_other_tenants_nor_namespace_deletion() {
    let (cluster, server) = (Cluster::new().await, WebhookServer::start(|_, _| Value::Null).await);
    add_webhook(&cluster, &server, "/hang").await;
    for index in 0..70 {
        let mut set = workload(json!({}));
        set.set("metadata.name", format!("web-{index}"));
        cluster.create(Kind::ReplicaSet, set).await;
    }
    let calls = std::cell::Cell::new(0);
    let is_hanging = |_: &_| {
        calls.set(calls.get() + server.take_requests().len());
        calls.get() >= 8
    };
    cluster.0.wait_for(&path(Kind::Pod, ""), is_hanging).await;

    cluster.0.tenant("pods-other").await;
    let other = |kind: Kind| format!("/clusters/pods-other{}", kind.path("default", ""));
    cluster.0.create(&other(Kind::Deployment), workload(json!({}))).await;
    cluster.0.wait_for(&other(Kind::Pod), |pods| pods.body.list("items").len() == 1).await;
    cluster.create(Kind::Namespace, json!({"metadata": {"name": "old"}})).await;
    cluster.0.delete(&path(Kind::Namespace, "old")).await;
    cluster.0.wait_for(&path(Kind::Namespace, "old"), |namespace| namespace.code == 404).await;
    assert_eq!(cluster.images().await, "");
}

#[tokio::test(start_paused = true)]
async fn events_are_combined_and_limited_and_expire() {
    let cluster = Cluster::with(Kind::ReplicaSet, json!({"replicas": 40})).await;
    cluster.0.server.start_event_expiry();
    let events = cluster.events("SuccessfulCreate").await;
    assert_eq!((events.len(), count(&events)), (10, 25));
    let is_combined =
        |event: &&Object| event.text("message").starts_with("(combined from similar events): Created pod: web-");
    assert_eq!(events.iter().find(is_combined).and_then(|event| event.int("count")), Some(16));
    assert_eq!(events[0].text("source.component"), "replicaset-controller");
    wait(62 * 60).await;
    assert_eq!(cluster.names(Kind::Event).await.len(), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "soak(slow): it creates 1,000 Pods"]
async fn large_rollout_does_not_delay_another_tenant() {
    let cluster = Cluster::new().await;
    cluster.0.tenant("pods-other").await;
    let other = |kind: Kind| format!("/clusters/pods-other{}", kind.path("default", ""));
    // The fixture's random source yields too few generated names for a ReplicaSet of this size.
    cluster.create(Kind::StatefulSet, workload(json!({"replicas": 1000, "podManagementPolicy": "Parallel"}))).await;
    cluster.0.create(&other(Kind::Deployment), workload(json!({}))).await;
    wait(1).await;
    let revision = |pod: &Value| pod.text("metadata.resourceVersion").parse::<u64>().expect("a number");
    let small = revision(&cluster.0.get(&other(Kind::Pod)).await.body.list("items")[0]);
    let large = cluster.list(Kind::Pod).await;
    assert_eq!(large.len(), 1000);
    assert!(large.iter().filter(|pod| revision(pod) < small).count() < 100);
    cluster.settle().await;
    assert_eq!(cluster.get(Kind::StatefulSet, "web").await.int("status.availableReplicas"), Some(1000));
}
