//! Tests for the Cluster lifecycle.

use std::sync::Arc;

use allotment_core::requests::{ClusterPlan, decide_cluster, first_cluster_status};
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, purpose, request};

fn only_cluster(store: &Store) -> (ObjectKey, Value) {
    let (key, cluster) = store.all("Cluster").next().expect("a Cluster");
    (key.clone(), cluster.clone())
}

fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let conditions = object["status"]["conditions"].as_array().expect("conditions");
    conditions.iter().find(|condition| condition["type"] == kind).expect(kind)
}

fn granted(store: &mut Store) -> (Scheduler, Names) {
    store.put(request("team", "r", json!({"purposes": ["workload"]})));
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    converge(store, &mut scheduler, &mut names);
    store.provision();
    converge(store, &mut scheduler, &mut names);
    (scheduler, names)
}

/// Advances one second, so that throttled `observedGeneration` updates are written.
fn flush_status(store: &mut Store, scheduler: &mut Scheduler, names: &mut Names) {
    store.now += 1;
    let keys: Vec<ObjectKey> = store.all("Cluster").map(|(key, _)| key.clone()).collect();
    for key in &keys {
        scheduler.step_cluster(store, key).transpose().expect("no concurrent writes");
        let cluster = store.get("Cluster", &key.namespace, &key.name).expect("exists");
        assert_eq!(cluster["status"]["observedGeneration"], cluster["metadata"]["generation"], "{key}");
    }
    converge(store, scheduler, names);
}

fn object_id(kind: &str, namespace: &str, name: &str) -> (String, ObjectKey) {
    (kind.to_owned(), ObjectKey::new(namespace, name))
}

#[test]
fn first_status_is_the_one_that_the_controller_writes() {
    let mut store = landscape();
    let (scheduler, _) = granted(&mut store);
    let (key, _) = only_cluster(&store);
    let mut cluster = scheduler.index.cluster(&key).expect("the Cluster is cached").clone();
    let mut written = cluster.status.take().expect("a status");
    let mut reported = written.clone();
    reported.observed_generation = None;
    reported.conditions.retain(|condition| condition.type_ == "ClusterHealthy");

    let first = first_cluster_status(&scheduler.index, &cluster, reported.clone(), store.time());
    let mut first = first.expect("the scheduler created the Cluster");
    for status in [&mut first, &mut written] {
        status.conditions.sort_by(|a, b| a.type_.cmp(&b.type_));
    }
    assert_eq!(first, written);

    cluster.spec.deletion_policy = None;
    assert_eq!(first_cluster_status(&scheduler.index, &cluster, reported, store.time()), None);
}

#[test]
fn deletes_idle_cluster_after_grace_period() {
    let mut store = landscape();
    store.put(purpose("workload", json!({"idleGrace": "2m"})));
    let (mut scheduler, mut names) = granted(&mut store);
    store.delete(&object_id("ClusterRequest", "team", "r"));
    converge(&mut store, &mut scheduler, &mut names);
    flush_status(&mut store, &mut scheduler, &mut names);
    let (key, _) = only_cluster(&store);
    let again = match decide_cluster(&scheduler.index, &key, store.time()) {
        ClusterPlan::Done { again: Some(again) } => again,
        plan => panic!("{plan:?}"),
    };
    assert_eq!(again.as_second(), store.now + 119);
    store.now += 118;
    scheduler.observe(&store, usize::MAX);
    assert_eq!(scheduler.step_cluster(&mut store, &key), None, "a second early");
    store.now += 1;
    assert_eq!(scheduler.step_cluster(&mut store, &key), Some(Ok(())), "marked as draining");
    converge(&mut store, &mut scheduler, &mut names);
    assert_eq!(store.all("Cluster").count(), 0);
}

#[test]
fn crowded_cluster_reports_its_generation_within_ten_seconds() {
    let mut store = landscape();
    store.put(purpose("workload", json!({"maxTenants": 100})));
    let (mut scheduler, mut names) = granted(&mut store);
    for index in 0..50 {
        store.put(request("team", &format!("r{index}"), json!({"purposes": ["workload"]})));
    }
    converge(&mut store, &mut scheduler, &mut names);
    store.now += 5;
    let plan = decide_cluster(&scheduler.index, &only_cluster(&store).0, store.time());
    assert!(matches!(plan, ClusterPlan::Done { again: Some(_) }), "{plan:?}");
    store.now += 4;
    flush_status(&mut store, &mut scheduler, &mut names);
}

#[test]
fn batch_creates_dedicated_clusters_together_within_the_limit() {
    let mut store = landscape();
    store.put(purpose("own", json!({"dedicated": true, "maxClusters": 3})));
    let keys = ["a", "b", "c", "d"].map(|name| {
        store.put(request("team", name, json!({"purposes": ["own"]})));
        ObjectKey::new("team", name)
    });
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    // The first batch records the names.
    for (writes, clusters) in [(3, 0), (3, 3), (0, 3)] {
        scheduler.observe(&store, usize::MAX);
        assert_eq!(scheduler.step_batch(&mut store, &keys, &mut names).len(), writes);
        assert_eq!(store.all("Cluster").count(), clusters);
    }
}

#[test]
fn new_tenant_cancels_idle_deletion() {
    let mut store = landscape();
    let (mut scheduler, mut names) = granted(&mut store);
    let (key, _) = only_cluster(&store);
    store.delete(&object_id("ClusterRequest", "team", "r"));
    converge(&mut store, &mut scheduler, &mut names);
    store.now += 200;
    store.put(request("team", "next", json!({"purposes": ["workload"]})));
    converge(&mut store, &mut scheduler, &mut names);
    store.now += 1000;
    scheduler.observe(&store, usize::MAX);
    assert_eq!(scheduler.step_cluster(&mut store, &key), None);
    assert_eq!(only_cluster(&store).0, key);
}

#[test]
fn stale_scheduler_cannot_join_draining_cluster() {
    let mut store = landscape();
    let (mut scheduler, mut names) = granted(&mut store);
    let (key, _) = only_cluster(&store);
    let mut stale = Scheduler::default();
    store.delete(&object_id("ClusterRequest", "team", "r"));
    converge(&mut store, &mut scheduler, &mut names);
    store.put(request("team", "late", json!({"purposes": ["workload"]})));
    stale.observe(&store, usize::MAX);
    store.now += 301;
    assert_eq!(scheduler.step_cluster(&mut store, &key), Some(Ok(())), "draining");
    let late_key = ObjectKey::new("team", "late");
    stale.step(&mut store, &late_key, &mut names).expect("a finalizer write").expect("no conflict");
    let events = store.log.len();
    // The stale scheduler sees its own finalizer write but not the draining annotation.
    let (id, object) = store.log[events - 1].clone();
    assert_eq!(id.1, late_key);
    stale.index.apply(allotment_core::requests::Object::Request(Arc::new(
        serde_json::from_value(object.expect("exists")).expect("a request"),
    )));
    assert_eq!(stale.step(&mut store, &late_key, &mut names), Some(Err(crate::store::Failure::Conflict)));
}

#[test]
fn deletion_waits_for_dependents() {
    let mut store = landscape();
    let (mut scheduler, mut names) = granted(&mut store);
    let (key, cluster) = only_cluster(&store);
    store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": "a", "namespace": "team", "annotations": {
            "cluster.openmcp.cloud/live-in": cluster["metadata"]["uid"], "cluster.openmcp.cloud/live-in-name": key.to_string()}},
        "spec": {"requestRef": {"name": "r"}, "permissions": []}}));
    store.delete(&("Cluster".to_owned(), key.clone()));
    converge(&mut store, &mut scheduler, &mut names);
    let blocked = condition(store.get("Cluster", &key.namespace, &key.name).expect("waits"), "DeletionBlocked").clone();
    assert_eq!((&blocked["status"], &blocked["reason"]), (&json!("True"), &json!("InUse")));
    assert_eq!(
        blocked["message"],
        "in use by AccessRequest team/a, ClusterRequest team/r; to delete it anyway, an administrator can set the \
         annotation cluster.openmcp.cloud/force-delete=true"
    );
    store.delete(&object_id("ClusterRequest", "team", "r"));
    converge(&mut store, &mut scheduler, &mut names);
    assert!(store.get("ClusterRequest", "team", "r").is_some(), "deletion waits for the AccessRequest");
    store.edit("AccessRequest", "team", "a", &json!({"metadata": {"annotations": null}}));
    converge(&mut store, &mut scheduler, &mut names);
    assert!(store.get("ClusterRequest", "team", "r").is_none());
    assert_eq!(store.all("Cluster").count(), 0);
}

#[test]
fn never_deletes_the_cluster_that_stores_the_landscape() {
    let mut store = landscape();
    store.put(purpose("workload", json!({"idleGrace": "0s"})));
    let (mut scheduler, mut names) = granted(&mut store);
    let (key, _) = only_cluster(&store);
    let annotate = json!({"metadata": {"annotations": {allotment_core::requests::STORES_LANDSCAPE: "true"}}});
    store.edit("Cluster", &key.namespace, &key.name, &annotate);
    for id in [object_id("ClusterRequest", "team", "r"), object_id("Cluster", &key.namespace, &key.name)] {
        assert!(only_cluster(&store).1["metadata"]["deletionTimestamp"].is_null());
        store.delete(&id);
        for _ in 0..2 {
            converge(&mut store, &mut scheduler, &mut names);
            store.now += 1000;
        }
    }
    let cluster = only_cluster(&store).1;
    assert_eq!(cluster["spec"]["deletionPolicy"], "Retain");
    assert!(cluster["status"].to_string().contains("in use by the landscape that it stores"), "{cluster}");
}

#[test]
fn keeps_retained_and_manual_clusters() {
    let mut store = landscape();
    store.put(purpose("workload", json!({"deletionPolicy": "Retain"})));
    store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
        "metadata": {"name": "manual", "namespace": "team"},
        "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "purposes": ["mcp"]}}));
    let (mut scheduler, mut names) = granted(&mut store);
    store.delete(&object_id("ClusterRequest", "team", "r"));
    converge(&mut store, &mut scheduler, &mut names);
    flush_status(&mut store, &mut scheduler, &mut names);
    store.now += 1_000_000;
    let keys: Vec<ObjectKey> = store.all("Cluster").map(|(key, _)| key.clone()).collect();
    for key in &keys {
        assert_eq!(scheduler.step_cluster(&mut store, key), None, "{key}");
    }
    assert_eq!(keys.len(), 2);
    assert!(store.get("Cluster", "team", "manual").expect("kept")["spec"].get("deletionPolicy").is_none());
}

#[test]
fn manual_cluster_needs_matching_dedicated_field() {
    for (dedicated, purpose, expect) in [
        (json!(null), "workload", false),
        (json!(false), "workload", true),
        (json!(true), "workload", false),
        (json!(true), "mcp", true),
        (json!(false), "mcp", false),
    ] {
        let mut store = landscape();
        store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
            "metadata": {"name": "manual", "namespace": "team"},
            "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {"version": "1.36.3"},
                "purposes": [purpose], "dedicated": dedicated}}));
        store.put(request("team", "r", json!({"purposes": [purpose]})));
        converge(&mut store, &mut Scheduler::default(), &mut Names::default());
        let grant = store.get("ClusterRequestGrant", "team", "r").expect("granted");
        assert_eq!(grant["spec"]["clusterRef"]["name"] == "manual", expect, "{dedicated} {purpose}");
    }
}

#[test]
fn manual_cluster_rejects_other_namespaces() {
    for (cluster_namespace, from, spec, expect) in [
        ("mine", "team", json!({}), false),
        ("team", "team", json!({}), true),
        ("allot-clusters", "team", json!({}), true),
        ("mine", "team", json!({"namespace": "mine"}), true),
        ("allot-clusters", "team", json!({"namespace": "shared"}), false),
    ] {
        for dedicated in [false, true] {
            let mut store = landscape();
            for name in ["mine", "shared"] {
                store.put(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}));
            }
            let mut purposes = spec.clone();
            purposes["dedicated"] = json!(dedicated);
            store.put(purpose("p", purposes));
            store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
                "metadata": {"name": "manual", "namespace": cluster_namespace},
                "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {"version": "1.36.3"},
                    "purposes": ["p"], "dedicated": dedicated}}));
            store.put(request(from, "r", json!({"purposes": ["p"]})));
            converge(&mut store, &mut Scheduler::default(), &mut Names::default());
            let grant = store.get("ClusterRequestGrant", from, "r").expect("granted");
            assert_eq!(
                grant["spec"]["clusterRef"]["name"] == "manual",
                expect,
                "{cluster_namespace} {spec} {dedicated}"
            );
        }
    }
}

#[test]
fn forced_deletion_marks_request_as_lost() {
    let mut store = landscape();
    let (mut scheduler, mut names) = granted(&mut store);
    let (key, _) = only_cluster(&store);
    store.delete(&("Cluster".to_owned(), key.clone()));
    store.edit(
        "Cluster",
        &key.namespace,
        &key.name,
        &json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}}),
    );
    // The scheduler saw the deletion, so it does not wait even though the Grant is new.
    converge(&mut store, &mut scheduler, &mut names);
    assert_eq!(store.all("Cluster").count(), 0);
    let request = store.get("ClusterRequest", "team", "r").expect("exists");
    assert_eq!(request["status"]["status"], "Granted");
    assert_eq!(condition(request, "Ready")["reason"], "ClusterLost");
    assert_eq!(store.get("ClusterRequestGrant", "team", "r").expect("kept")["status"]["phase"], "Lost");
}

#[test]
fn forced_deletion_skips_unavailable_provider() {
    let unready = json!({"ready": false, "reason": "HeartbeatMissed"});
    let terminating = json!({"ready": false, "reason": "Deleting"});
    for (provider, forced, released) in [
        (Some(unready.clone()), true, true),
        (None, true, true),
        (Some(unready), false, false),
        (None, false, false),
        // A running provider must do its own cleanup.
        (Some(json!({"ready": true, "reason": "AllGood"})), true, false),
        (Some(terminating), true, false),
    ] {
        let mut store = landscape();
        store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
            "metadata": {"name": "c", "namespace": "home", "uid": "u-c", "finalizers":
                ["cluster.openmcp.cloud/cluster", "provider.cluster.openmcp.cloud/far", "example.com/other"]},
            "spec": {"clusterProviderRef": {"name": "far", "profile": "x"}, "purposes": [], "dedicated": false}}));
        if let Some(status) = &provider {
            store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterProvider",
                "metadata": {"name": "far"}, "spec": {"package": "far"}, "status": status}));
        }
        let key = ObjectKey::new("home", "c");
        store.delete(&("Cluster".to_owned(), key.clone()));
        if forced {
            let force = json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}});
            store.edit("Cluster", &key.namespace, &key.name, &force);
        }
        let mut scheduler = Scheduler::default();
        scheduler.observe(&store, usize::MAX);
        let event = match decide_cluster(&scheduler.index, &key, store.time()) {
            ClusterPlan::RemoveFinalizer { told, .. } => told,
            plan => panic!("{plan:?}"),
        };
        let reports_provider =
            event.as_ref().is_some_and(|event| event.contains("ClusterProvider \"far\"") && event.contains("UID uid-"));
        assert_eq!(reports_provider, released, "{provider:?} forced {forced}: {event:?}");
        converge(&mut store, &mut scheduler, &mut Names::default());
        let cluster = store.get("Cluster", "home", "c").expect("another finalizer remains");
        let kept = match released {
            true => json!(["example.com/other"]),
            false => json!(["provider.cluster.openmcp.cloud/far", "example.com/other"]),
        };
        assert_eq!(cluster["metadata"]["finalizers"], kept, "{provider:?} forced {forced}");
        let blocked = condition(cluster, "DeletionBlocked")["message"].as_str().expect("a string");
        let waits = !released && !forced;
        assert_eq!(blocked.contains("far") && blocked.contains("force-delete"), waits, "{provider:?}: {blocked}");
    }
}

#[test]
fn forged_grant_is_not_reported_as_lost() {
    for schedulable in [true, false] {
        let mut store = landscape();
        // The request either has capacity on another Cluster or is denied.
        let purposes = if schedulable { json!(["workload"]) } else { json!(["nowhere"]) };
        store.put(request("team", "r", json!({"purposes": purposes})));
        let uid = store.get("ClusterRequest", "team", "r").expect("exists")["metadata"]["uid"].clone();
        let forged = json!({"apiVersion": "cluster.openmcp.cloud/v1", "kind": "ClusterRequestGrant",
            "metadata": {"name": "r", "namespace": "team"},
            "spec": {"clusterRef": {"name": "gone", "namespace": "allot-clusters", "uid": "u-gone"},
                "prefix": "evil-", "requestUID": uid, "resolved": {"purposes": ["workload"], "dedicated": false}}});
        if schedulable {
            let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
            scheduler.observe(&store, usize::MAX);
            let key = ObjectKey::new("team", "r");
            while store.all("Cluster").count() == 0 {
                scheduler.step(&mut store, &key, &mut names).expect("a write").expect("done");
                scheduler.observe(&store, usize::MAX);
            }
        }
        store.put(forged);
        store.now += 3600;
        converge(&mut store, &mut Scheduler::default(), &mut Names::default());
        let status = &store.get("ClusterRequest", "team", "r").expect("exists")["status"];
        assert_eq!((&status["status"], &status["reason"]), (&json!("Pending"), &json!("Scheduling")), "{status}");
        assert!(status["message"].as_str().expect("a string").contains("delete the Grant"), "{status}");
    }
}

#[test]
fn withdrawn_cluster_keeps_tenants_but_accepts_no_more() {
    let mut store = landscape();
    let (mut scheduler, mut names) = granted(&mut store);
    let (key, _) = only_cluster(&store);
    store.edit("ClusterProvider", "", "local", &json!({"status": {"profiles": []}}));
    store.put(request("team", "new", json!({"purposes": ["workload"]})));
    converge(&mut store, &mut scheduler, &mut names);
    let cluster = store.get("Cluster", &key.namespace, &key.name).expect("kept");
    assert_eq!(condition(cluster, "Withdrawn")["status"], "True");
    assert_eq!(store.get("ClusterRequest", "team", "r").expect("exists")["status"]["status"], "Granted");
    let denied = &store.get("ClusterRequest", "team", "new").expect("exists")["status"];
    assert_eq!((&denied["status"], &denied["reason"]), (&json!("Denied"), &json!("NoReadyProvider")));
    assert_eq!(crate::store::all_findings(&scheduler, &store, "team", "new")[0].reason, "Withdrawn");
}

#[test]
fn inherited_settings_outlive_the_purpose() {
    let mut store = landscape();
    let (mut scheduler, mut names) = granted(&mut store);
    let (key, _) = only_cluster(&store);
    store.edit(
        "Purpose",
        "",
        "workload",
        &json!({"spec": {"deletionPolicy": "Retain", "idleGrace": "1h",
        "permissionCeiling": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]}}),
    );
    converge(&mut store, &mut scheduler, &mut names);
    let spec = store.get("Cluster", &key.namespace, &key.name).expect("exists")["spec"].clone();
    assert_eq!((&spec["deletionPolicy"], &spec["idleGrace"]), (&json!("Retain"), &json!("1h")));
    assert_eq!(spec["ceilings"][0]["rules"][0]["resources"], json!(["pods"]));
    let grant = store.get("ClusterRequestGrant", "team", "r").expect("exists")["spec"].clone();
    store.delete(&object_id("Purpose", "", "workload"));
    converge(&mut store, &mut scheduler, &mut names);
    assert_eq!(store.get("Cluster", &key.namespace, &key.name).expect("exists")["spec"], spec);
    assert_eq!(store.get("ClusterRequestGrant", "team", "r").expect("exists")["spec"], grant);
}

#[test]
fn stale_release_conflicts_with_new_tenant() {
    let mut store = landscape();
    let (mut scheduler, mut names) = granted(&mut store);
    let key = ObjectKey::new("team", "r");
    store.delete(&object_id("ClusterRequest", "team", "r"));
    scheduler.observe(&store, usize::MAX);
    assert_eq!(scheduler.step(&mut store, &key, &mut names), Some(Ok(())), "the Grant is deleted");
    scheduler.observe(&store, usize::MAX);
    store.put(request("team", "other", json!({"purposes": ["workload"]})));
    converge(&mut store, &mut Scheduler::default(), &mut Names(1000));
    store.put(request("team", "third", json!({"purposes": ["workload"]})));
    assert_eq!(
        scheduler.step(&mut store, &key, &mut names),
        Some(Err(crate::store::Failure::Conflict)),
        "a tenant joined concurrently"
    );
    let (_, cluster) = only_cluster(&store);
    let live =
        cluster["spec"]["tenants"].as_array().expect("tenants").iter().filter(|tenant| tenant["name"] == "other");
    assert_eq!(live.count(), 1);
}
