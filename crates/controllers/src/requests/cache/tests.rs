//! Tests of the order of the queues, the Secret index and the marks for drift checks.

use allotment_framework::FailureSignal;
use k8s_openapi::api::core::v1::Secret;
use kube::runtime::watcher::Event;
use serde_json::json;

use super::*;

fn cache() -> RequestsCache {
    RequestsCache::new(State::new(Duration::from_secs(1800)), FailureSignal::default())
}

#[tokio::test(start_paused = true)]
async fn dequeues_requests_by_priority_and_age() {
    let cache = cache();
    for index in (0..40).rev() {
        let request = json!({"metadata": {"namespace": "team", "name": format!("r{index:02}"), "uid": format!("u{index}"),
            "resourceVersion": format!("{}", 100 - index), "creationTimestamp": format!("2026-01-01T00:00:{index:02}Z")},
            "spec": {"purposes": ["mcp"], "priority": if index == 37 { 100 } else { 0 }}});
        cache.apply_event(Event::Apply(serde_json::from_value::<ClusterRequest>(request).expect("a request")));
    }
    let mut taken = Vec::new();
    for _ in 0..3 {
        taken.push(cache.queues.requests.take().await.name);
    }
    assert_eq!(taken, ["r37", "r00", "r01"]);
}

#[tokio::test]
async fn running_clusters_stay_in_the_backlog_when_their_provider_is_listed() {
    let cache = cache();
    for (name, status) in [("a", "True"), ("b", "True"), ("new", "False")] {
        let cluster = json!({"metadata": {"namespace": "n", "name": name},
            "spec": {"clusterProviderRef": {"name": "p", "profile": "p"}},
            "status": {"conditions": [{"type": "Provisioned", "status": status, "reason": "", "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z"}]}});
        cache.apply_event(Event::Apply(serde_json::from_value::<Cluster>(cluster).expect("a Cluster")));
    }
    let provider = json!({"metadata": {"name": "p"}, "spec": {"package": "builtin:local"}});
    cache.apply_event(Event::Apply(serde_json::from_value::<ClusterProvider>(provider).expect("a provider")));
    assert_eq!(cache.queues.provisioning.backlog_len(), 2);
    assert_eq!(cache.queues.provisioning.take().await.name, "new");
}

fn secret(name: &str, owner_uid: &str, version: &str) -> AccessSecret {
    let owner = json!({"apiVersion": "v1", "kind": "AccessRequest", "name": "a", "uid": owner_uid});
    let secret = json!({"metadata": {"namespace": "team", "name": name, "uid": name, "resourceVersion": version,
        "ownerReferences": [owner]}});
    AccessSecret::read(&serde_json::from_value::<Secret>(secret).expect("a Secret"))
}

#[test]
fn prefers_the_owned_secret() {
    let cache = cache();
    let key = ObjectKey::new("team", "a");
    let found = |uid: &str| cache.read().secret_of(&key, uid).map(|secret| secret.name_any());
    cache.apply_event(Event::Apply(secret("a-kubeconfig", "new", "1")));
    cache.apply_event(Event::Apply(secret("access-old", "old", "2")));
    assert_eq!(found("new").as_deref(), Some("a-kubeconfig"));
    cache.apply_event(Event::Delete(secret("access-old", "old", "2")));
    assert_eq!(found("new").as_deref(), Some("a-kubeconfig"));
    cache.apply_event(Event::Apply(secret("a-earlier", "old", "3")));
    assert_eq!(found("new").as_deref(), Some("a-kubeconfig"));
    cache.apply_event(Event::Delete(secret("a-kubeconfig", "new", "1")));
    assert_eq!(found("new").as_deref(), Some("a-earlier"), "falls back to the Secret of an earlier request");
    cache.apply_event(Event::Delete(secret("a-earlier", "old", "3")));
    assert_eq!(found("new"), None);
}

#[test]
fn each_report_of_a_standby_causes_one_drift_check() {
    let cache = cache();
    for (version, report, is_marked) in
        [("1", None, false), ("2", Some("x"), true), ("3", Some("x"), false), ("4", Some("y"), true)]
    {
        let annotations = report.map(|report| json!({allotment_api::names::DRIFT_CHECK: report}));
        let metadata = json!({"namespace": "team", "name": "a", "uid": "u", "resourceVersion": version, "annotations": annotations});
        let request = json!({"metadata": metadata, "spec": {"permissions": []}});
        cache.apply_event(Event::Apply(serde_json::from_value::<AccessRequest>(request).expect("a request")));
        assert_eq!(cache.take_drift_mark(&ObjectKey::new("team", "a")).is_some(), is_marked, "version {version}");
    }
}
