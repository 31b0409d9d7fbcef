//! Tests for requests whose Cluster is a Shoot on a reserved Seed.

mod locations;
mod remote_gardens;

use std::sync::Arc;

use allotment_api::tenancy::names::PROJECT_UIDS;
use allotment_core::requests::RequestIndex;
use allotment_core::write::ObjectKey;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::store::{Names, Scheduler, Store, converge, landscape, provider, purpose, request};

/// The provider creates Shoots in project `ledger`. It is in the group `finance` with `payroll`, and `blog` is not.
struct Fixture {
    store: Store,
    scheduler: Scheduler,
    names: Names,
}

fn decode<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("a valid object")
}

impl Fixture {
    fn new(purpose_spec: Value) -> Self {
        let (mut store, mut scheduler) = (landscape(), Scheduler::default());
        let profile = json!({"name": "ledger-workerless", "providerConfigRef": {"name": "ledger"},
            "supportedVersions": [{"version": "1.36.9"}], "supportedTraits": [{"trait": "x"}]});
        store.put(provider("gardener", json!([profile])));
        store.put(purpose("p", purpose_spec));
        let mut index = RequestIndex::new().with_shoot_names(|uid| format!("s{uid}"));
        for name in ["ledger", "payroll", "blog"] {
            store.put(json!({"kind": "Namespace", "metadata": {"name": format!("garden-{name}")}}));
            let project = decode(json!({"metadata": {"name": name, "uid": name}, "spec": {}}));
            index.update_placement(|policy| policy.set_project(name, Some(&project)));
        }
        let seed = json!({"metadata": {"name": "vault"}, "spec": {"provider": {"type": "x", "region": "lab"}}});
        index.update_placement(|policy| policy.set_seed("vault", Some(Arc::new(decode(seed)))));
        let template = json!({"metadata": {"namespace": "garden-ledger"}, "spec": {}});
        index.set_gardener_config(
            "ledger",
            Some(&decode(json!({"providerRef": "gardener", "shootTemplate": template}))),
        );
        scheduler.index = index;
        let mut fixture = Fixture { store, scheduler, names: Names::default() };
        fixture.reserve(true);
        fixture.set_members(&["ledger", "payroll"]);
        fixture
    }

    fn converge(&mut self) {
        converge(&mut self.store, &mut self.scheduler, &mut self.names);
    }

    fn set_members(&mut self, projects: &[&str]) {
        let record = |name: &&str| ((*name).to_owned(), json!({"uid": name, "since": "2026-01-01T00:00:00.000000Z"}));
        let records = Value::Object(projects.iter().map(record).collect()).to_string();
        let group = json!({"metadata": {"name": "finance", "annotations": {PROJECT_UIDS: records}},
            "spec": {"projects": projects}});
        self.scheduler.index.update_placement(|policy| policy.set_group("finance", Some(&decode(group))));
        self.converge();
    }

    fn reserve(&mut self, is_tainting: bool) {
        let key = ObjectKey::new("gardenprojectgroup-finance", "private");
        let binding = decode(json!({"taintSeed": is_tainting, "seedSelector": {}}));
        self.scheduler.index.update_placement(|policy| policy.set_binding(&key, Some(&binding)));
    }

    fn restrict(&mut self, profiles: &[&str]) {
        let restrictions = json!([{"profiles": profiles, "allowedNamespaces": {}}]);
        self.store.edit("ClusterProvider", "", "gardener", &json!({"spec": {"restrictions": restrictions}}));
        self.converge();
    }

    /// Returns the name of the only Cluster's Shoot.
    fn shoot_name(&self) -> String {
        let (_, cluster) = self.store.all("Cluster").next().expect("a Cluster");
        format!("s{}", cluster["metadata"]["uid"].as_str().expect("a UID"))
    }

    fn bind_shoot(&mut self, namespace: &str, seed: &str) {
        let key = ObjectKey::new(namespace, self.shoot_name());
        self.scheduler.index.set_shoot(&key, Some(vec![seed.to_owned()]));
        self.converge();
    }

    fn request(&mut self, project: &str) -> &Value {
        let spec = json!({"purposes": ["p"], "traits": [{"trait": "x"}]});
        self.store.put(request(&format!("garden-{project}"), "r", spec));
        self.converge();
        self.reason(project)
    }

    fn reason(&self, project: &str) -> &Value {
        &self.store.get("ClusterRequest", &format!("garden-{project}"), "r").expect("the request")["status"]["reason"]
    }
}

#[test]
fn only_the_group_gets_new_shared_and_spare_clusters() {
    for spec in [
        json!({"dedicated": true}),
        json!({"dedicated": false}),
        json!({"dedicated": true, "warm": 1, "profiles": ["ledger-workerless"]}),
        json!({"dedicated": false, "warm": 1, "profiles": ["ledger-workerless"]}),
    ] {
        let mut fixture = Fixture::new(spec.clone());
        assert_eq!(fixture.request("blog"), "NamespaceNotAllowed", "{spec}");
        assert_eq!(fixture.request("payroll"), "Success", "{spec}");
        fixture.bind_shoot("garden-ledger", "vault");
        let status = &fixture.store.get("ClusterRequest", "garden-blog", "r").expect("the request")["status"];
        assert!(status["message"].as_str().is_some_and(|it| it.contains("reserved for other projects")), "{status}");
        assert!(status["message"].as_str().is_some_and(|it| it.contains("names the profile")), "{status}");
        assert!(["ledger", "finance", "vault"].iter().all(|name| !status.to_string().contains(name)), "{status}");
        fixture.set_members(&["ledger", "payroll", "blog"]);
        assert_eq!(fixture.reason("blog"), "Success", "{spec}");
    }
}

#[test]
fn only_a_restriction_that_names_the_profile_admits_others() {
    let mut fixture = Fixture::new(json!({}));
    fixture.restrict(&[]);
    assert_eq!(fixture.request("blog"), "NamespaceNotAllowed");
    fixture.restrict(&["ledger"]);
    assert_eq!(fixture.reason("blog"), "Success");
    assert_eq!(fixture.scheduler.index.tenants_of_shoot(&fixture.shoot_name()), [""; 0]);
    fixture.restrict(&[]);
    assert_eq!(fixture.scheduler.index.tenants_of_shoot(&fixture.shoot_name()), ["garden-blog"]);
}

#[test]
fn shoot_that_stays_on_a_reserved_seed_takes_no_outsiders() {
    let mut fixture = Fixture::new(json!({"maxClusters": 1}));
    assert_eq!(fixture.request("ledger"), "Success");
    fixture.bind_shoot("garden-ledger", "vault");
    // Neither an imitation of the Shoot nor a permission for its former project opens the Seed.
    fixture.bind_shoot("garden-blog", "elsewhere");
    fixture.set_members(&["payroll"]);
    fixture.restrict(&["ledger"]);
    assert_eq!(fixture.request("blog"), "MaxClustersReached");
    fixture.bind_shoot("garden-ledger", "elsewhere");
    assert_eq!(fixture.reason("blog"), "Success");
}

#[test]
fn pool_uses_reserved_seeds_only_if_it_lists_the_profile() {
    let mut fixture = Fixture::new(json!({"dedicated": true, "warm": 1, "traits": [{"trait": "x"}]}));
    assert_eq!(fixture.store.all("Cluster").count(), 0);
    fixture.reserve(false);
    fixture.converge();
    assert_eq!(fixture.store.all("Cluster").count(), 1);
}
