//! Tests for the Clusters that a restore brings back.

use allotment_api::names::{DRAINING, LOCAL_FINALIZER};
use allotment_core::lifetimes::EXPIRED;
use allotment_core::requests::{DELETE_RELEASED, RETENTION, SKIP_IDLE_GRACE, Takeover};
use allotment_core::write::ObjectKey;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, purpose, request};

/// A platform whose controllers restart for each step, and its first Cluster.
struct Platform {
    store: Store,
    names: Names,
    restored_at: Option<Timestamp>,
    takeover: Option<Takeover>,
    cluster: ObjectKey,
}

impl Platform {
    fn new(spec: Value, requests: &[&str]) -> Self {
        let (names, restored_at, cluster) = Default::default();
        let mut platform = Platform { store: landscape(), names, restored_at, takeover: None, cluster };
        platform.store.put(purpose("p", spec));
        requests.iter().for_each(|name| platform.request(name));
        platform.run(0);
        platform.store.provision();
        platform.run(0);
        platform.cluster = platform.store.all("Cluster").next().expect("a Cluster").0.clone();
        platform
    }

    fn request(&mut self, name: &str) {
        self.store.put(request("team", name, json!({"purposes": ["p"]})));
    }

    fn run(&mut self, after_secs: i64) -> Scheduler {
        self.store.now += after_secs;
        let mut scheduler = Scheduler::default();
        scheduler.observe(&self.store, usize::MAX);
        scheduler.index.set_restored_at(self.restored_at);
        scheduler.index.set_takeover(self.takeover);
        converge(&mut self.store, &mut scheduler, &mut self.names);
        scheduler
    }

    fn cluster(&self) -> Option<&Value> {
        self.store.get("Cluster", &self.cluster.namespace, &self.cluster.name)
    }

    fn edit_request(&mut self, name: &str, metadata: Value) {
        self.store.edit("ClusterRequest", "team", name, &json!({"metadata": metadata}));
    }

    fn edit_cluster(&mut self, metadata: Value) {
        self.store.edit("Cluster", &self.cluster.namespace, &self.cluster.name, &json!({"metadata": metadata}));
    }

    fn play(&mut self, steps: &str) {
        for step in steps.split(' ') {
            match step {
                "restore" => self.restored_at = Some(self.store.time()),
                "drill" => (self.restored_at, self.takeover) = (Some(self.store.time()), Some(Takeover::Pending)),
                "take-over" => self.takeover = Some(Takeover::Done(self.store.time())),
                "run" => _ = self.run(0),
                "days" => _ = self.run(RETENTION.as_secs() - 100),
                "delete" => self.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "r"))),
                "delete-cluster" => self.store.delete(&("Cluster".to_owned(), self.cluster.clone())),
                "drain" => self.edit_cluster(json!({"annotations": {DRAINING: "true"}})),
                "waive" => self.edit_request("r", json!({"annotations": {SKIP_IDLE_GRACE: "true"}})),
                "own" => {
                    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"});
                    self.edit_request("r", json!({"ownerReferences": [owner]}));
                }
                "expire" => {
                    let uid = self.store.get("ClusterRequest", "team", "r").expect("r")["metadata"]["uid"].clone();
                    self.edit_request("r", json!({"annotations": {EXPIRED: uid}}));
                    self.play("delete");
                }
                other => panic!("unknown step {other}"),
            }
            self.store.now += 1;
        }
    }
}

#[test]
fn only_a_decision_after_the_restore_deletes_a_cluster_at_once() {
    for (dedicated, steps, is_kept) in [
        (true, "expire", false),
        (true, "restore delete", false),
        (true, "restore expire run delete-cluster", false),
        (true, "restore expire", true),
        (true, "restore days days expire", true),
        (true, "waive restore expire", true),
        (true, "own restore delete", true),
        (true, "delete restore", true),
        (true, "delete run drain restore", true),
        (true, "delete-cluster restore expire", true),
        (true, "restore delete run restore", true),
        (true, "restore expire run days restore", true),
        (false, "restore delete", true),
        (true, "drill take-over delete", false),
        (true, "drill delete run take-over delete-cluster", false),
        (true, "drill delete take-over", true),
        (true, "drill delete run delete-cluster run days take-over", true),
        (true, "drill expire run days days days take-over", true),
    ] {
        let mut platform = Platform::new(json!({"dedicated": dedicated, "idleGrace": "5s"}), &["r"]);
        platform.play(steps);
        platform.play("run days");
        assert_eq!(platform.cluster().is_some(), is_kept, "{steps}");
        if let Some(cluster) = platform.cluster() {
            assert!(cluster["status"].to_string().contains("its data stay until"), "{steps}: {cluster}");
            assert!(cluster["metadata"]["annotations"][DRAINING].is_null(), "{steps}");
        }
        platform.run(100);
        platform.run(5);
        assert_eq!(platform.cluster(), None, "{steps}");
    }
}

#[test]
fn restored_spare_is_granted_only_if_the_backup_has_all_its_data() {
    for (finalizer, is_granted) in [(LOCAL_FINALIZER, true), (allotment_api::hosts::FINALIZER, false)] {
        let mut platform = Platform::new(json!({"dedicated": true, "warm": 1, "idleGrace": "5s"}), &[]);
        platform.edit_cluster(json!({"finalizers": [finalizer]}));
        platform.play("run restore");
        platform.request("r");
        platform.play("run days");
        let cluster = platform.cluster().expect("the former spare");
        assert_eq!(cluster["spec"]["tenants"][0]["name"] == "r", is_granted, "{cluster}");
        assert!(cluster["metadata"]["deletionTimestamp"].is_null(), "{cluster}");
    }
}

#[test]
fn restored_request_deletes_no_released_data() {
    let mut platform = Platform::new(json!({"dedicated": false}), &["old", "r"]);
    let mut cluster = platform.cluster().expect("the Cluster").clone();
    cluster["spec"]["tenants"][1]["unseen"] = json!(false);
    platform.store.put(cluster);
    platform.play("restore expire");
    platform.request("new");
    for (name, prefixes) in [("old", 0), ("new", 1)] {
        platform.edit_request(name, json!({"annotations": {DELETE_RELEASED: "true"}}));
        let snapshot = platform.run(0).index;
        let cluster = snapshot.cluster(&platform.cluster).expect("the Cluster");
        assert_eq!(snapshot.prefixes_to_delete(cluster).len(), prefixes, "{name}");
    }
}
