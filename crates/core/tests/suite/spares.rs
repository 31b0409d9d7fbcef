//! Tests for spare Clusters.

use allotment_core::requests::{ClusterPlan, Placement, PurposePlan, decide_cluster, decide_purpose};
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use crate::store::{Failure, Names, Scheduler, Store, converge, landscape, purpose, request};

const SPARE: &str = "cluster.openmcp.cloud/spare";

struct Fixture {
    store: Store,
    scheduler: Scheduler,
    names: Names,
}

/// Returns a converged and provisioned fixture in which Purpose `mcp` has the given spec.
fn fixture(spec: Value) -> Fixture {
    let mut store = landscape();
    store.put(purpose("mcp", spec));
    let mut fixture = Fixture { store, scheduler: Scheduler::default(), names: Names::default() };
    fixture.provision();
    fixture
}

impl Fixture {
    fn converge(&mut self) {
        converge(&mut self.store, &mut self.scheduler, &mut self.names);
    }

    fn provision(&mut self) {
        self.converge();
        self.store.provision();
        self.converge();
    }

    /// Returns the names of the used Clusters and of the spares.
    fn clusters(&self) -> (Vec<String>, Vec<String>) {
        let (spare, used): (Vec<_>, Vec<_>) =
            self.store.all("Cluster").partition(|(_, cluster)| cluster["metadata"]["annotations"].get(SPARE).is_some());
        let names = |list: Vec<(&ObjectKey, &Value)>| list.into_iter().map(|(key, _)| key.to_string()).collect();
        (names(used), names(spare))
    }

    fn create_request(&mut self, name: &str, spec: Value) -> Value {
        self.store.put(request("team", name, spec));
        self.converge();
        self.store.get("ClusterRequest", "team", name).expect("exists").clone()
    }

    fn advance(&mut self, seconds: i64) {
        self.store.now += seconds;
        // There are no requeue timers here, so reconcile every Cluster.
        let clusters: Vec<ObjectKey> = self.store.all("Cluster").map(|(key, _)| key.clone()).collect();
        for key in clusters {
            while let Some(result) = self.scheduler.step_cluster(&mut self.store, &key) {
                result.expect("no concurrent writes");
                self.scheduler.observe(&self.store, usize::MAX);
            }
        }
        self.converge();
    }
}

#[test]
fn request_takes_a_spare_and_pool_refills() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 2}));
    let (used, spares) = fixture.clusters();
    assert_eq!((used.len(), spares.len()), (0, 2));
    assert!(spares.iter().all(|key| key.starts_with("allot-clusters/mcp-")), "{spares:?}");
    let granted = fixture.create_request("r", json!({"purposes": ["mcp"]}));
    assert_eq!(granted["status"]["status"], "Granted");
    let (used, now) = fixture.clusters();
    assert_eq!((used.len(), now.len()), (1, 2), "the spare is replaced");
    assert!(spares.contains(&used[0]), "{used:?} was a spare");
    let grant = fixture.store.get("ClusterRequestGrant", "team", "r").expect("granted");
    assert_eq!(grant["spec"]["prefix"], "");
    let cluster = &fixture.store.all("Cluster").find(|(key, _)| key.to_string() == used[0]).expect("exists").1;
    assert!(cluster["metadata"]["annotations"].get(SPARE).is_none(), "the spare annotation is removed");
}

#[test]
fn prefers_ready_spares() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 1}));
    let (_, ready) = fixture.clusters();
    fixture.store.put(purpose("mcp", json!({"dedicated": true, "warm": 3})));
    fixture.converge();
    fixture.create_request("r", json!({"purposes": ["mcp"]}));
    assert_eq!(fixture.clusters().0, ready);
}

#[test]
fn spare_requires_exact_match() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 1}));
    let (_, spares) = fixture.clusters();
    for (name, spec) in [
        ("both", json!({"purposes": ["mcp", "workload"], "dedicated": true})),
        ("older", json!({"purposes": ["mcp"], "kubernetes": {"version": "1.30"}})),
    ] {
        let granted = fixture.create_request(name, spec);
        assert_eq!(granted["status"]["status"], "Granted", "{name}");
    }
    assert_eq!(fixture.clusters().1, spares, "the spare is still there");
}

#[test]
fn deletes_surplus_spares_regardless_of_policy() {
    for policy in ["WhenIdle", "Retain"] {
        let mut fixture = fixture(json!({"dedicated": true, "warm": 3, "idleGrace": "2m", "deletionPolicy": policy}));
        assert_eq!(fixture.clusters().1.len(), 3);
        fixture
            .store
            .put(purpose("mcp", json!({"dedicated": true, "warm": 1, "idleGrace": "2m", "deletionPolicy": policy})));
        fixture.converge();
        fixture.advance(119);
        assert_eq!(fixture.clusters().1.len(), 3, "{policy}: a second early");
        fixture.advance(1);
        assert_eq!(fixture.clusters().1.len(), 1, "{policy}");
        fixture.advance(100_000);
        assert_eq!(fixture.clusters().1.len(), 1, "{policy}: the warm count is kept");
        fixture.store.delete(&("Purpose".to_owned(), ObjectKey::cluster_wide("mcp")));
        fixture.converge();
        fixture.advance(120);
        assert_eq!(fixture.clusters().1.len(), 0, "{policy}: the Purpose was deleted");
    }
}

#[test]
fn used_cluster_never_becomes_a_spare() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 1, "deletionPolicy": "Retain"}));
    fixture.create_request("r", json!({"purposes": ["mcp"]}));
    fixture.provision();
    let (used, spares) = fixture.clusters();
    fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "r")));
    fixture.converge();
    assert_eq!(fixture.clusters(), (used.clone(), spares.clone()), "kept, and not counted");
    fixture.create_request("next", json!({"purposes": ["mcp"]}));
    let (now, _) = fixture.clusters();
    assert!(now.contains(&used[0]) && now.contains(&spares[0]), "{now:?}: the next one got the spare");
}

#[test]
fn spares_respect_max_clusters() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 5, "maxClusters": 2}));
    assert_eq!(fixture.clusters().1.len(), 2);
    fixture.create_request("a", json!({"purposes": ["mcp"]}));
    fixture.create_request("b", json!({"purposes": ["mcp"]}));
    let third = fixture.create_request("c", json!({"purposes": ["mcp"]}));
    assert_eq!(third["status"]["reason"], "MaxClustersReached");
    assert_eq!((fixture.clusters().0.len(), fixture.clusters().1.len()), (2, 0));
}

#[test]
fn shared_spares_are_joined_and_replaced() {
    let mut fixture = fixture(json!({"dedicated": false, "warm": 1, "maxTenants": 2}));
    let (_, first) = fixture.clusters();
    for name in ["a", "b"] {
        fixture.create_request(name, json!({"purposes": ["mcp"]}));
    }
    let (used, spares) = fixture.clusters();
    assert_eq!(used, first, "both fit into the spare");
    assert_eq!(spares.len(), 1);
}

#[test]
fn replaces_mismatched_spare() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 1, "idleGrace": "1m"}));
    let (_, old) = fixture.clusters();
    fixture.store.put(purpose("mcp", json!({"dedicated": false, "warm": 1, "idleGrace": "1m"})));
    fixture.converge();
    fixture.advance(60);
    let (_, new) = fixture.clusters();
    assert_eq!(new.len(), 1);
    assert_ne!(new, old, "a shared Purpose cannot use a dedicated spare");
}

#[test]
fn replaces_spare_after_provisioning_deadline() {
    let mut store = landscape();
    store.put(purpose("mcp", json!({"dedicated": true, "warm": 1, "idleGrace": "1m"})));
    let mut fixture = Fixture { store, scheduler: Scheduler::default(), names: Names::default() };
    fixture.converge();
    let (_, overdue) = fixture.clusters();
    let again = match decide_purpose(&fixture.scheduler.index, "mcp", fixture.store.time(), &mut fixture.names) {
        PurposePlan::Done { again: Some(again) } => again,
        plan => panic!("{plan:?}"),
    };
    assert_eq!(again.as_second(), fixture.store.now + 1801, "requeued at the provisioning deadline");
    fixture.store.now += 1801;
    while let Some(result) = fixture.scheduler.step_purpose(&mut fixture.store, "mcp", &mut fixture.names) {
        result.expect("no concurrent writes");
        fixture.scheduler.observe(&fixture.store, usize::MAX);
    }
    fixture.advance(0);
    assert_eq!(fixture.clusters().1.len(), 2);
    fixture.advance(60);
    let (_, remaining) = fixture.clusters();
    assert!(remaining.len() == 1 && remaining != overdue, "{remaining:?}");
}

#[test]
fn old_spare_that_lost_its_status_is_replaced_only_if_it_fails() {
    // The provider's first report, the seconds that pass after it, and the resulting number of spares.
    for (reason, waited, expected) in
        [(None, 1800, 1), (None, 1801, 2), (Some("NotReported"), 0, 1), (Some("Unreachable"), 0, 2)]
    {
        let mut fixture = fixture(json!({"dedicated": true, "warm": 1}));
        let key = fixture.store.all("Cluster").next().expect("a spare").0.clone();
        fixture.advance(3600);
        fixture.store.edit("Cluster", &key.namespace, &key.name, &json!({"status": null}));
        fixture.scheduler.observe(&fixture.store, usize::MAX);
        let plan = decide_purpose(&fixture.scheduler.index, "mcp", fixture.store.time(), &mut fixture.names);
        assert!(matches!(plan, PurposePlan::Done { .. } | PurposePlan::WriteStatus(_)), "{plan:?}");

        if let Some(reason) = reason {
            let health = json!({"type": "ClusterHealthy", "status": "False", "reason": reason, "message": "",
                "lastTransitionTime": fixture.store.time().to_string()});
            fixture.store.edit("Cluster", &key.namespace, &key.name, &json!({"status": {"conditions": [health]}}));
        }
        fixture.converge();
        fixture.store.now += waited;
        fixture.scheduler = Scheduler::default();
        fixture.converge();
        assert_eq!(fixture.clusters().1.len(), expected, "{reason:?} after {waited} s");
    }
}

#[test]
fn overdue_spare_in_use_is_not_requeued() {
    let mut store = landscape();
    store.put(purpose("mcp", json!({"dedicated": true, "warm": 1})));
    let mut fixture = Fixture { store, scheduler: Scheduler::default(), names: Names::default() };
    fixture.converge();
    let (key, spare) = fixture.store.all("Cluster").next().expect("a spare");
    let (key, uid) = (key.clone(), spare["metadata"]["uid"].clone());
    fixture.store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1", "kind": "AccessRequest",
        "metadata": {"name": "a", "namespace": "team", "annotations": {
            "cluster.openmcp.cloud/live-in": uid, "cluster.openmcp.cloud/live-in-name": key.to_string()}},
        "spec": {"clusterRef": {"name": key.name, "namespace": key.namespace}, "permissions": []}}));
    fixture.converge();
    fixture.advance(1802);
    let plan = decide_cluster(&fixture.scheduler.index, &key, fixture.store.time());
    assert!(matches!(plan, ClusterPlan::Done { again: None }), "{plan:?}");
}

#[test]
fn keeps_spares_of_unready_provider() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 1, "idleGrace": "1m"}));
    let (_, before) = fixture.clusters();
    fixture.store.edit("ClusterProvider", "", "local", &json!({"status": {"ready": false}}));
    fixture.converge();
    fixture.advance(3600);
    assert_eq!(fixture.clusters().1, before);
}

#[test]
fn limits_replacements_of_failing_spares() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 2}));
    for _ in 0..8 {
        let time = fixture.store.time().to_string();
        let condition = |kind: &str, status: &str| json!({"type": kind, "status": status, "reason": "Test", "message": "", "lastTransitionTime": time});
        let conditions = json!([condition("Provisioned", "True"), condition("ClusterHealthy", "False")]);
        let clusters: Vec<ObjectKey> = fixture.store.all("Cluster").map(|(key, _)| key.clone()).collect();
        for key in clusters {
            let status = json!({"status": {"conditions": conditions}});
            fixture.store.edit("Cluster", &key.namespace, &key.name, &status);
        }
        fixture.converge();
    }
    assert_eq!(fixture.clusters().1.len(), 4, "the limit is twice the warm count");
    let status = fixture.store.get("Purpose", "", "mcp").expect("exists")["status"].clone();
    assert_eq!(status["conditions"][0]["reason"], "Unhealthy", "{status}");
    let message = status["conditions"][0]["message"].as_str().unwrap_or_default();
    assert!(message.starts_with("4 of 4 spare Clusters are unhealthy"), "{message}");
}

#[test]
fn concurrent_schedulers_create_one_spare() {
    let mut store = landscape();
    store.put(purpose("mcp", json!({"dedicated": true, "warm": 1})));
    let (mut first, mut second, mut names) = (Scheduler::default(), Scheduler::default(), Names::default());
    first.observe(&store, usize::MAX);
    second.observe(&store, usize::MAX);
    assert_eq!(first.step_purpose(&mut store, "mcp", &mut names), Some(Ok(())), "the name is recorded");
    assert_eq!(second.step_purpose(&mut store, "mcp", &mut names), Some(Err(Failure::Conflict)));
    first.observe(&store, usize::MAX);
    second.observe(&store, usize::MAX);
    assert_eq!(first.step_purpose(&mut store, "mcp", &mut names), Some(Ok(())), "the spare is created");
    assert_eq!(second.step_purpose(&mut store, "mcp", &mut names), Some(Err(Failure::AlreadyExists)));
    assert_eq!(store.all("Cluster").count(), 1);
}

#[test]
fn dry_run_selects_the_spare() {
    let fixture = fixture(json!({"dedicated": true, "warm": 1}));
    let manifest = request("team", "r", json!({"purposes": ["mcp"]}));
    let manifest = serde_json::from_value(manifest).expect("a request");
    let aggregated = fixture.scheduler.index.resolve(&manifest).expect("fits");
    let placement = fixture.scheduler.index.place(&manifest, &aggregated, fixture.store.time());
    assert!(matches!(&placement, Placement::Existing { cluster } if fixture.clusters().1 == [cluster.to_string()]));
}

fn older() -> Value {
    json!({"purposes": ["mcp"], "kubernetes": {"version": "1.30"}})
}

#[test]
fn spare_gives_way_to_a_request_that_it_cannot_serve() {
    for dedicated in [true, false] {
        let mut fixture = fixture(json!({"dedicated": dedicated, "warm": 2, "maxClusters": 2, "idleGrace": "1h"}));
        let (_, before) = fixture.clusters();
        assert_eq!(fixture.create_request("old", older())["status"]["status"], "Granted");
        let (used, spares) = fixture.clusters();
        assert_eq!((used.len(), spares), (1, before[1..].to_vec()), "only one spare is deleted");
    }
}

#[test]
fn spare_of_another_purpose_gives_way_in_a_full_profile() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 2}));
    let mut profiles = fixture.store.get("ClusterProvider", "", "local").expect("exists")["status"]["profiles"].clone();
    profiles[0]["maxClusters"] = json!(2);
    fixture.store.edit("ClusterProvider", "", "local", &json!({"status": {"profiles": profiles}}));
    assert_eq!(fixture.create_request("r", json!({"purposes": ["workload"]}))["status"]["status"], "Granted");
    assert_eq!((fixture.clusters().0.len(), fixture.clusters().1.len()), (1, 1));

    fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "r")));
    fixture.converge();
    fixture.advance(300);
    assert_eq!((fixture.clusters().0.len(), fixture.clusters().1.len()), (0, 2), "the pool refills");
}

#[test]
fn spares_stay_if_deleting_them_would_not_help() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 1, "maxClusters": 1}));
    let (_, before) = fixture.clusters();
    fixture.create_request("fills-platform", json!({"purposes": ["platform"]}));
    for (name, spec, reason) in [
        ("unknown", json!({"purposes": ["mcp"], "kubernetes": {"version": "1.99"}}), "VersionNotOffered"),
        ("both", json!({"purposes": ["mcp", "platform"]}), "MaxClustersReached"),
    ] {
        assert_eq!(fixture.create_request(name, spec)["status"]["reason"], reason);
        assert_eq!(fixture.clusters().1, before, "{name}");
    }
}

#[test]
fn freed_capacity_is_kept_for_the_request_during_a_slow_deletion() {
    let mut fixture = fixture(json!({"dedicated": true, "warm": 2, "maxClusters": 2}));
    let spares: Vec<ObjectKey> = fixture.store.all("Cluster").map(|(key, _)| key.clone()).collect();
    let set_finalizers = |store: &mut Store, key: &ObjectKey, finalizers: Value| {
        store.edit("Cluster", &key.namespace, &key.name, &json!({"metadata": {"finalizers": finalizers}}));
    };
    for key in &spares {
        set_finalizers(&mut fixture.store, key, json!(["example.com/slow"]));
    }
    assert_eq!(fixture.create_request("old", older())["status"]["reason"], "MaxClustersReached");
    let terminating = fixture.store.all("Cluster").filter(|(_, it)| it["metadata"].get("deletionTimestamp").is_some());
    assert_eq!(terminating.map(|(key, _)| key).collect::<Vec<_>>(), [&spares[0]]);

    // The Purpose is reconciled before the request.
    set_finalizers(&mut fixture.store, &spares[0], json!([]));
    fixture.scheduler.observe(&fixture.store, usize::MAX);
    while let Some(result) = fixture.scheduler.step_purpose(&mut fixture.store, "mcp", &mut fixture.names) {
        result.expect("no concurrent writes");
        fixture.scheduler.observe(&fixture.store, usize::MAX);
    }
    assert_eq!(fixture.clusters().1.len(), 1, "no spare takes the capacity");

    fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "old")));
    fixture.converge();
    assert_eq!(fixture.clusters().1.len(), 2, "the pool refills once the request is withdrawn");
}
