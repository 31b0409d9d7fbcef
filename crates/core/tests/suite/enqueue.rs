//! Tests that a change enqueues the affected objects and no others.

use allotment_core::requests::{DirtyKeys, Plan, decide_request};
use allotment_core::write::ObjectKey;
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, provider, purpose, request};

const VERSION: &str = "cluster.openmcp.cloud/v1alpha1";

/// Applies a change to a converged copy of the store and returns the enqueued objects.
fn enqueued_by(store: &Store, change: impl FnOnce(&mut Store)) -> DirtyKeys {
    let mut store = store.clone();
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    converge(&mut store, &mut scheduler, &mut names);
    scheduler.observe(&store, usize::MAX);
    scheduler.index.take_dirty();
    change(&mut store);
    scheduler.observe(&store, usize::MAX);
    scheduler.index.take_dirty()
}

fn names(keys: &[ObjectKey]) -> Vec<String> {
    keys.iter().map(ToString::to_string).collect()
}

fn namespace(name: &str, labels: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
}

fn access(namespace: &str, name: &str, to: &str) -> Value {
    json!({"apiVersion": VERSION, "kind": "AccessRequest", "metadata": {"name": name, "namespace": namespace},
        "spec": {"requestRef": {"namespace": to, "name": "target"}, "permissions": []}})
}

fn policy(namespace: &str, from: &str) -> Value {
    json!({"apiVersion": VERSION, "kind": "AccessPolicy", "metadata": {"name": "p", "namespace": namespace},
        "spec": {"from": [{"namespace": from}], "permissions": []}})
}

/// Returns a store with two granted requests and two waiting ones. `full` is blocked by `maxClusters`, and `odd`
/// requires a trait that no profile has.
fn scenario() -> Store {
    let mut store = landscape();
    store.put(purpose("one", json!({"dedicated": true, "maxClusters": 1})));
    store.put(purpose("chosen", json!({"dedicated": true, "allowedNamespaces": {"matchLabels": {"let": "in"}}})));
    store.put(namespace("team", json!({})));
    store.put(namespace("far", json!({})));
    store.put(request("team", "has", json!({"purposes": ["one"]})));
    store.put(request("team", "own", json!({"purposes": ["mcp"]})));
    store.now += 1;
    store.put(request("team", "full", json!({"purposes": ["one"]})));
    store.put(request("far", "odd", json!({"purposes": ["mcp"], "traits": [{"trait": "none/has/it"}]})));
    store.put(access("team", "a", "team"));
    store.put(access("far", "b", "team"));
    store
}

#[test]
fn only_purpose_spec_changes_enqueue_other_objects() {
    let store = scenario();
    for patch in [
        json!({"status": {"clusters": 7}}),
        json!({"metadata": {"annotations": {"cluster.openmcp.cloud/spare-name": "allot-clusters/x"}}}),
    ] {
        let dirty = enqueued_by(&store, |store| store.edit("Purpose", "", "one", &patch));
        assert_eq!(
            dirty,
            DirtyKeys { purposes: vec![ObjectKey::cluster_wide("one")], ..DirtyKeys::default() },
            "{patch}"
        );
    }
    let dirty = enqueued_by(&store, |store| store.edit("Purpose", "", "one", &json!({"spec": {"maxClusters": 2}})));
    assert_eq!(names(&dirty.requests), ["team/has", "far/odd", "team/full"].map(str::to_owned));
    assert_eq!(dirty.clusters.len(), 1);
}

#[test]
fn namespace_labels_enqueue_objects_in_the_namespace() {
    let store = scenario();
    let dirty = enqueued_by(&store, |store| store.put(namespace("far", json!({}))));
    assert_eq!(dirty, DirtyKeys::default(), "the labels are unchanged");
    let dirty = enqueued_by(&store, |store| store.put(namespace("far", json!({"let": "in"}))));
    assert_eq!((names(&dirty.requests), names(&dirty.access)), (vec!["far/odd".to_owned()], vec!["far/b".to_owned()]));
    let dirty = enqueued_by(&store, |store| store.put(namespace("new", json!({}))));
    assert_eq!(dirty, DirtyKeys::default(), "the namespace is empty");
}

#[test]
fn purpose_namespace_enqueues_waiting_requests() {
    let mut store = scenario();
    store.put(purpose("elsewhere", json!({"dedicated": true, "namespace": "later"})));
    store.put(request("team", "waits", json!({"purposes": ["elsewhere"]})));
    let dirty = enqueued_by(&store, |store| store.put(namespace("later", json!({}))));
    assert_eq!(names(&dirty.requests), ["team/waits".to_owned()]);
}

#[test]
fn policy_enqueues_cross_namespace_access() {
    let mut store = scenario();
    let dirty = enqueued_by(&store, |store| store.put(policy("team", "far")));
    assert_eq!(names(&dirty.access), ["far/b".to_owned()]);
    let dirty = enqueued_by(&store, |store| store.put(policy("far", "team")));
    assert_eq!(dirty, DirtyKeys::default());
    store.put(policy("team", "far"));
    let dirty = enqueued_by(&store, |store| store.put(policy("team", "far")));
    assert_eq!(dirty, DirtyKeys::default(), "the policy is unchanged");
}

#[test]
fn cluster_enqueues_requests_for_its_purposes() {
    let store = scenario();
    let drain = |purpose: &str| {
        enqueued_by(&store, |store| {
            let cluster = store.all("Cluster").find(|(_, cluster)| cluster["spec"]["purposes"] == json!([purpose]));
            let key = cluster.expect("exists").0.clone();
            let drained =
                json!({"metadata": {"annotations": {"cluster.openmcp.cloud/draining": "2027-01-01T00:00:00Z"}}});
            store.edit("Cluster", &key.namespace, &key.name, &drained);
        })
    };
    assert_eq!(names(&drain("mcp").requests), ["team/own", "far/odd"].map(str::to_owned));
    assert_eq!(names(&drain("one").requests), ["team/has", "team/full"].map(str::to_owned));
}

#[test]
fn cluster_of_limited_profile_enqueues_all_waiting_requests() {
    let mut store = scenario();
    let profile = json!({"name": "few", "maxClusters": 1, "supportedVersions": [{"version": "1.30.1"}]});
    store.put(provider("other", json!([profile])));
    let cluster = json!({"apiVersion": VERSION, "kind": "Cluster", "metadata": {"name": "c", "namespace": "far"},
        "spec": {"clusterProviderRef": {"name": "other", "profile": "few"}, "purposes": ["platform"]}});
    let dirty = enqueued_by(&store, |store| store.put(cluster.clone()));
    assert_eq!(names(&dirty.requests), ["far/odd".to_owned(), "team/full".to_owned()]);
}

#[test]
fn irrelevant_provider_changes_enqueue_nothing() {
    let store = scenario();
    let patch = json!({"status": {"lastReconcileTime": "2027-01-01T00:00:00Z"}, "metadata": {"labels": {"a": "b"}}});
    let dirty = enqueued_by(&store, |store| store.edit("ClusterProvider", "", "local", &patch));
    assert_eq!((dirty.requests, dirty.clusters), (Vec::new(), Vec::new()));
    let stopped = json!({"status": {"ready": false}});
    let dirty = enqueued_by(&store, |store| store.edit("ClusterProvider", "", "local", &stopped));
    assert_eq!((dirty.requests.len(), dirty.clusters.len()), (4, 2), "all objects depend on this provider");
}

#[test]
fn count_changes_enqueue_purposes() {
    let mut store = scenario();
    // The Purpose still has spares after `warm` drops to zero.
    store.put(purpose("warm", json!({"dedicated": true, "warm": 1})));
    let (mut scheduler, mut proposals) = (Scheduler::default(), Names::default());
    converge(&mut store, &mut scheduler, &mut proposals);
    store.edit("Purpose", "", "warm", &json!({"spec": {"warm": 0}}));
    let dirty =
        enqueued_by(&store, |store| store.edit("ClusterProvider", "", "local", &json!({"status": {"ready": false}})));
    assert!(names(&dirty.purposes).contains(&ObjectKey::cluster_wide("warm").to_string()), "{:?}", dirty.purposes);
    // A manually created Cluster starts to count when the Purpose allows its namespace.
    store.put(json!({"apiVersion": VERSION, "kind": "Cluster", "metadata": {"name": "c", "namespace": "far"},
        "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "purposes": ["chosen"]}}));
    let dirty = enqueued_by(&store, |store| store.put(namespace("far", json!({"let": "in"}))));
    assert_eq!(dirty.purposes, [ObjectKey::cluster_wide("chosen")]);
}

#[test]
fn throttles_findings_but_not_verdicts() {
    let mut store = scenario();
    let (mut scheduler, mut proposals) = (Scheduler::default(), Names::default());
    for index in 0..250 {
        store.put(request(
            "far",
            &format!("r{index}"),
            json!({"purposes": ["mcp"], "traits": [{"trait": "none/has/it"}]}),
        ));
    }
    converge(&mut store, &mut scheduler, &mut proposals);
    let key = ObjectKey::new("far", "r7");
    let profiles = |names: &[&str]| {
        let profile = |name: &&str| json!({"name": name, "supportedVersions": [{"version": "1.36.3"}]});
        json!({"status": {"profiles": names.iter().map(profile).collect::<Vec<_>>()}})
    };
    store.edit("ClusterProvider", "", "local", &profiles(&["local", "more"]));
    scheduler.observe(&store, usize::MAX);
    let now = store.time();
    let decide = |scheduler: &Scheduler, now| decide_request(&scheduler.index, &key, now, &mut Names::default());
    let after = |seconds| now + SignedDuration::from_secs(seconds);
    assert_eq!(decide(&scheduler, now), Plan::Done { again: Some(after(2)) }, "252 wait");
    assert!(matches!(decide(&scheduler, after(2)), Plan::WriteStatus(_)), "the findings TTL has ended");
    store.now += 2;
    store.edit("ClusterProvider", "", "local", &json!({"status": {"ready": false}}));
    scheduler.observe(&store, usize::MAX);
    assert!(matches!(decide(&scheduler, now), Plan::WriteStatus(_)), "the reason changed");
    converge(&mut store, &mut scheduler, &mut proposals);
    let again = store.time() + SignedDuration::from_secs(10);
    assert_eq!(
        decide(&scheduler, store.time()),
        Plan::Done { again: Some(again) },
        "findings are refreshed periodically"
    );
}
