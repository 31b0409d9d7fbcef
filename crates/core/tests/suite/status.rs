//! Tests for Purpose status, lost Clusters, and the counts that scheduling depends on.

use allotment_core::requests::{Forecast, PurposePlan, decide_purpose, forecast};
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, provider, purpose, request};

struct Fixture {
    store: Store,
    scheduler: Scheduler,
    names: Names,
}

impl Fixture {
    fn new(store: Store) -> Fixture {
        let mut fixture = Fixture { store, scheduler: Scheduler::default(), names: Names::default() };
        fixture.converge();
        fixture
    }

    fn converge(&mut self) {
        converge(&mut self.store, &mut self.scheduler, &mut self.names);
    }

    fn create_request(&mut self, name: &str, spec: Value) -> Value {
        self.store.put(request("team", name, spec));
        self.converge();
        self.status(name)
    }

    /// Returns the request's status message after convergence.
    fn converged_message(&mut self, name: &str) -> String {
        self.converge();
        self.status(name)["message"].as_str().unwrap_or_default().to_owned()
    }

    fn status(&self, name: &str) -> Value {
        self.store.get("ClusterRequest", "team", name).expect("exists")["status"].clone()
    }

    fn cluster_of(&self, name: &str) -> Value {
        let reference = &self.status(name)["clusterRef"];
        let text = |field: &str| reference[field].as_str().expect("a string");
        self.store.get("Cluster", text("namespace"), text("name")).expect("its Cluster").clone()
    }

    fn purpose_status(&self, name: &str) -> Value {
        self.store.get("Purpose", "", name).expect("exists")["status"].clone()
    }
}

fn condition<'a>(status: &'a Value, kind: &str) -> &'a Value {
    let list = status["conditions"].as_array().map_or(&[][..], Vec::as_slice);
    list.iter().find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

fn object_id(kind: &str, object: &Value) -> (String, ObjectKey) {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default().to_owned();
    (kind.to_owned(), ObjectKey::new(text("namespace"), text("name")))
}

#[test]
fn ranks_equal_profiles_by_strategy_first() {
    for (strategy, expect) in [("Balanced", ["old", "new", "old", "new"]), ("Pack", ["new", "new", "new", "new"])] {
        let mut store = Store::new();
        let profile = |name: &str, version: &str| json!({"name": name, "supportedVersions": [{"version": version}]});
        store.put(provider("p", json!([profile("old", "1.30.1"), profile("new", "1.31.0")])));
        store.put(purpose("own", json!({"dedicated": true, "strategy": strategy})));
        let mut fixture = Fixture::new(store);
        // Without tenants the newest version wins. After that, the tenant count decides.
        fixture.create_request("first", json!({"purposes": ["own"]}));
        assert_eq!(fixture.cluster_of("first")["spec"]["clusterProviderRef"]["profile"], "new");
        let chosen: Vec<String> = (0..4)
            .map(|index| {
                let name = format!("r{index}");
                fixture.create_request(&name, json!({"purposes": ["own"]}));
                fixture.cluster_of(&name)["spec"]["clusterProviderRef"]["profile"]
                    .as_str()
                    .expect("a string")
                    .to_owned()
            })
            .collect();
        assert_eq!(chosen, expect, "{strategy}");
    }
}

#[test]
fn released_tenants_do_not_count_for_a_profile() {
    let mut store = Store::new();
    let profile = |name: &str| json!({"name": name, "supportedVersions": [{"version": "1.30.1"}]});
    store.put(provider("p", json!([profile("a"), profile("b")])));
    store.put(purpose("own", json!({"dedicated": true, "deletionPolicy": "Retain"})));
    let mut fixture = Fixture::new(store);
    let profile_of =
        |fixture: &Fixture, name: &str| fixture.cluster_of(name)["spec"]["clusterProviderRef"]["profile"].clone();
    fixture.create_request("one", json!({"purposes": ["own"]}));
    assert_eq!(profile_of(&fixture, "one"), "a");
    fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "one")));
    fixture.converge();
    fixture.create_request("two", json!({"purposes": ["own"]}));
    assert_eq!(profile_of(&fixture, "two"), "a", "its Cluster is kept, and has no tenant");
    fixture.create_request("three", json!({"purposes": ["own"]}));
    assert_eq!(profile_of(&fixture, "three"), "b");
}

#[test]
fn request_reports_terminating_cluster() {
    let mut fixture = Fixture::new(landscape());
    fixture.create_request("r", json!({"purposes": ["mcp"]}));
    fixture.store.provision();
    fixture.converge();
    assert_eq!(condition(&fixture.status("r"), "Ready")["reason"], "ClusterReady");
    let cluster = fixture.cluster_of("r");
    fixture.store.delete(&object_id("Cluster", &cluster));
    fixture.converge();
    let status = fixture.status("r");
    let ready = condition(&status, "Ready");
    assert_eq!((&ready["status"], &ready["reason"]), (&json!("False"), &json!("ClusterDeleting")), "{status}");
    assert_eq!(status["status"], "Granted", "grants never move");
}

#[test]
fn force_deleted_cluster_is_not_replaced() {
    for grant_first in [true, false] {
        let mut fixture = Fixture::new(landscape());
        fixture.create_request("r", json!({"purposes": ["mcp"]}));
        fixture.store.provision();
        fixture.converge();
        let cluster = fixture.cluster_of("r");
        let (_, key) = object_id("Cluster", &cluster);
        let force = json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}});
        fixture.store.edit("Cluster", &key.namespace, &key.name, &force);
        let grant = ("ClusterRequestGrant".to_owned(), ObjectKey::new("team", "r"));
        fixture.store.delete(&object_id("Cluster", &cluster));
        if grant_first {
            // Reconcile only the Cluster, which marks its tenants as lost. Then delete the Grant.
            fixture.scheduler.observe(&fixture.store, usize::MAX);
            while let Some(result) = fixture.scheduler.step_cluster(&mut fixture.store, &key) {
                result.expect("no concurrent writes");
                fixture.scheduler.observe(&fixture.store, usize::MAX);
            }
            fixture.store.delete(&grant);
            fixture.converge();
        } else {
            fixture.converge();
            assert_eq!(condition(&fixture.status("r"), "Ready")["reason"], "ClusterLost");
            fixture.store.delete(&grant);
            fixture.converge();
        }
        assert_eq!(fixture.store.all("Cluster").count(), 0, "the lost Cluster must not be replaced");
        let status = fixture.status("r");
        assert_eq!(status["status"], "Pending", "{status}");
        assert!(status["message"].as_str().is_some_and(|text| text.contains("delete and re-create")), "{status}");
        // A re-created request gets a new Cluster.
        fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "r")));
        fixture.converge();
        fixture.create_request("r", json!({"purposes": ["mcp"]}));
        assert_eq!(fixture.store.all("Cluster").count(), 1);
    }
}

#[test]
fn forecast_matches_scheduler_for_broken_bindings() {
    let lost = json!({"metadata": {"annotations": {"cluster.openmcp.cloud/lost-cluster": "u-gone"}}});
    let grant = ("ClusterRequestGrant".to_owned(), ObjectKey::new("team", "r"));
    // Each case has the expected waiting message, or `None` if the Cluster is reported as lost.
    for (case, expected) in [
        ("grant is gone and lost is noted", Some("delete and re-create")),
        ("grant of a cluster that never had it", Some("never assigned to this request")),
        ("grant of a deleted cluster that it only meant to join", Some("no record of joining it")),
        ("grant of a cluster without a record", Some("has no record of this request")),
        ("grant of another request", Some("belongs to another request")),
        ("cluster is gone", None),
        ("cluster is gone after its finalizer was removed", None),
    ] {
        let mut fixture = Fixture::new(landscape());
        fixture.create_request("other", json!({"purposes": ["workload"]}));
        fixture.create_request("r", json!({"purposes": ["workload"]}));
        fixture.store.provision();
        fixture.converge();
        let cluster = fixture.cluster_of("r");
        let (kind, key) = object_id("Cluster", &cluster);
        let force = json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}});
        match case {
            "cluster is gone" => {
                fixture.store.edit("Cluster", &key.namespace, &key.name, &force);
                fixture.store.delete(&(kind, key));
            }
            "cluster is gone after its finalizer was removed"
            | "grant of a deleted cluster that it only meant to join" => {
                if expected.is_some() {
                    fixture.store.edit("ClusterRequest", "team", "r", &json!({"status": null}));
                }
                fixture.store.edit("Cluster", &key.namespace, &key.name, &json!({"metadata": {"finalizers": null}}));
                fixture.store.delete(&(kind, key));
            }
            "grant is gone and lost is noted" => {
                fixture.store.edit("ClusterRequest", "team", "r", &lost);
                let tenants = json!({"spec": {"tenants": []}});
                fixture.store.edit("Cluster", &key.namespace, &key.name, &tenants);
                fixture.store.delete(&grant);
            }
            _ => {
                let change = match case {
                    "grant of a cluster that never had it" => {
                        json!({"clusterRef": {"name": "never", "uid": "u-never"}})
                    }
                    "grant of another request" => json!({"requestUID": "another"}),
                    _ => {
                        let tenants = json!({"spec": {"tenants": []}});
                        fixture.store.edit("Cluster", &key.namespace, &key.name, &tenants);
                        json!({})
                    }
                };
                fixture.store.edit("ClusterRequestGrant", "team", "r", &json!({ "spec": change }));
            }
        }
        fixture.converge();
        let status = fixture.status("r");
        let object = fixture.store.get("ClusterRequest", "team", "r").expect("exists").clone();
        let stored = serde_json::from_value(object).expect("a request");
        fixture.scheduler.observe(&fixture.store, usize::MAX);
        match (forecast(&fixture.scheduler.index, &stored, fixture.store.time()), expected) {
            (Forecast::Waiting { message }, Some(expected)) => {
                assert!(message.contains(expected), "{case}: {message}");
                assert_eq!((&status["status"], &status["message"]), (&json!("Pending"), &json!(message)), "{case}");
            }
            (Forecast::Lost { .. }, None) => {
                assert_eq!(condition(&status, "Ready")["reason"], "ClusterLost", "{case}: {status}");
            }
            (actual, _) => panic!("{case}: {actual}, and the status is {status}"),
        }
    }
}

#[test]
fn batch_skips_requests_with_lost_cluster() {
    let mut fixture = Fixture::new(landscape());
    fixture.create_request("other", json!({"purposes": ["workload"]}));
    fixture.store.provision();
    fixture.converge();
    // The request was bound in another request's batch and lost its Cluster before its own reconcile.
    let lost = request("team", "r", json!({"purposes": ["workload"]}));
    fixture.store.put(lost);
    let patch = json!({"metadata": {"annotations": {"cluster.openmcp.cloud/lost-cluster": "u-gone"}}});
    fixture.store.edit("ClusterRequest", "team", "r", &patch);
    fixture.scheduler.observe(&fixture.store, usize::MAX);
    let steps = fixture.scheduler.step_batch(&mut fixture.store, &[ObjectKey::new("team", "r")], &mut fixture.names);
    assert!(steps.is_empty(), "the request must not join another Cluster");
    assert!(fixture.converged_message("r").contains("delete and re-create"));
}

#[test]
fn does_not_reuse_name_of_deleted_cluster() {
    let mut fixture = Fixture::new(landscape());
    fixture.create_request("first", json!({"purposes": ["workload"]}));
    fixture.store.provision();
    fixture.converge();
    let likely = fixture.cluster_of("first");
    fixture.store.put(request("team", "r", json!({"purposes": ["workload"]})));
    fixture.scheduler.observe(&fixture.store, usize::MAX);
    let key = ObjectKey::new("team", "r");
    fixture
        .scheduler
        .step(&mut fixture.store, &key, &mut fixture.names)
        .expect("a write")
        .expect("the finalizer is added");
    let annotations =
        fixture.store.get("ClusterRequest", "team", "r").expect("exists")["metadata"]["annotations"].clone();
    let (kind, cluster) = object_id("Cluster", &likely);
    assert_eq!(
        annotations["cluster.openmcp.cloud/cluster-name"],
        cluster.to_string(),
        "the likely Cluster is recorded"
    );
    let force = json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}});
    fixture.store.edit("Cluster", &cluster.namespace, &cluster.name, &force);
    fixture.store.delete(&(kind, cluster.clone()));
    fixture.converge();
    let (_, bound) = object_id("Cluster", &fixture.cluster_of("r"));
    assert_ne!(bound, cluster, "old references must not resolve to the new Cluster");
}

#[test]
fn creates_recorded_cluster_after_crash() {
    let mut store = landscape();
    store.put(request("team", "r", json!({"purposes": ["mcp"]})));
    let (mut scheduler, mut names) = (Scheduler::default(), Names::default());
    scheduler.observe(&store, usize::MAX);
    scheduler
        .step(&mut store, &ObjectKey::new("team", "r"), &mut names)
        .expect("a write")
        .expect("the name is recorded");
    let mut fixture = Fixture { store, scheduler: Scheduler::default(), names };
    fixture.converge();
    assert_eq!(fixture.store.all("Cluster").count(), 1);
}

#[test]
fn purpose_reports_counts_and_missing_spares() {
    for (spec, reason, expected) in [
        (json!({"warm": 2}), "AllGood", "2 of 2"),
        (json!({"warm": 2, "maxClusters": 1}), "MaxClustersReached", "maxClusters"),
        (json!({"warm": 1, "namespace": "nowhere"}), "NamespaceNotFound", "\"nowhere\""),
        (json!({"warm": 1, "traits": [{"trait": "x"}]}), "NoProfileFits", "no profile"),
    ] {
        let mut store = landscape();
        store.put(purpose("p", spec.clone()));
        let fixture = Fixture::new(store);
        let status = fixture.purpose_status("p");
        let ready = condition(&status, "SparesReady");
        assert_eq!(ready["reason"], reason, "{spec}: {status}");
        assert_eq!(ready["status"] == "True", reason == "AllGood");
        assert!(ready["message"].as_str().is_some_and(|text| text.contains(expected)), "{status}");
        let count = fixture.store.all("Cluster").count();
        assert_eq!((&status["clusters"], &status["spares"]), (&json!(count), &json!(count)), "{status}");
    }
    let mut fixture = Fixture::new(landscape());
    assert_eq!(*condition(&fixture.purpose_status("mcp"), "SparesReady"), Value::Null, "the Purpose has no spares");
    // Writes that change only the counts are throttled.
    let before = fixture.store.log.len();
    for index in 0..20 {
        fixture.create_request(&format!("r{index}"), json!({"purposes": ["mcp"]}));
    }
    let written = fixture.store.log[before..].iter().filter(|(object_id, _)| object_id.0 == "Purpose").count();
    assert_eq!(written, 0, "count updates must be throttled");
    let mut names = Names::default();
    let plan = decide_purpose(&fixture.scheduler.index, "mcp", fixture.store.time(), &mut names);
    let PurposePlan::Done { again: Some(again) } = plan else { panic!("{plan:?}") };
    fixture.store.now = again.as_second();
    fixture
        .scheduler
        .step_purpose(&mut fixture.store, "mcp", &mut names)
        .expect("a write")
        .expect("no concurrent writes");
    fixture.converge();
    assert_eq!(fixture.purpose_status("mcp")["clusters"], 20);
    let plan = decide_purpose(&fixture.scheduler.index, "mcp", fixture.store.time(), &mut names);
    assert_eq!(plan, PurposePlan::Done { again: None }, "a converged Purpose needs no write");
}

#[test]
fn manual_clusters_count_only_in_allowed_namespaces() {
    for (namespace, allowed, expect) in [
        ("elsewhere", Value::Null, ("Pending", "MaxClustersReached")),
        ("elsewhere", json!({"matchLabels": {"may": "yes"}}), ("Granted", "Success")),
        ("team", json!({"matchLabels": {"may": "yes"}}), ("Pending", "MaxClustersReached")),
        ("allot-clusters", json!({"matchLabels": {"may": "yes"}}), ("Pending", "MaxClustersReached")),
    ] {
        let mut store = landscape();
        for (name, labels) in [("team", json!({"may": "yes"})), ("elsewhere", json!({}))] {
            store.put(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}));
        }
        store.put(purpose("p", json!({"dedicated": true, "maxClusters": 1, "allowedNamespaces": allowed})));
        store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
            "metadata": {"name": "by-hand", "namespace": namespace},
            "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {}, "purposes": ["p"]}}));
        let mut fixture = Fixture::new(store);
        let status = fixture.create_request("r", json!({"purposes": ["p"]}));
        let actual = (status["status"].as_str().expect("a string"), status["reason"].as_str().expect("a string"));
        assert_eq!(actual, expect, "{namespace} {allowed}");
    }
}
