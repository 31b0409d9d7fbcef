//! Tests for requests from a project whose SeedBindings restrict it.

use std::sync::Arc;

use allotment_api::hosts::HostConfig;
use allotment_core::write::ObjectKey;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::{Fixture, decode};
use crate::store::{provider, request};

const DENIED: &str = "NamespaceNotAllowed";

fn in_eu() -> Value {
    json!({"matchLabels": {"area": "eu"}})
}

impl Fixture {
    /// Adds the Seed `annex`, which is the only one in the EU, and restricts `blog` to it. No Seed is reserved.
    fn restricted(purpose: Value) -> Self {
        let mut fixture = Fixture::new(purpose);
        let seed = json!({"metadata": {"name": "annex", "labels": {"area": "eu"}},
            "spec": {"provider": {"type": "x", "region": "lab"}, "clusterRef": {"name": "annex"}}});
        fixture.scheduler.index.update_placement(|policy| policy.set_seed("annex", Some(Arc::new(decode(seed)))));
        fixture.set_template(&json!({"region": "lab"}));
        fixture.reserve(false);
        fixture.bind_blog(Some(in_eu()));
        fixture
    }

    fn set_template(&mut self, spec: &Value) {
        let template = json!({"metadata": {"namespace": "garden-ledger"}, "spec": spec});
        let config = decode(json!({"providerRef": "gardener", "shootTemplate": template}));
        self.scheduler.index.set_gardener_config("ledger", Some(&config));
    }

    fn bind_blog(&mut self, selector: Option<Value>) {
        let (key, binding) =
            (ObjectKey::new("garden-blog", "eu"), selector.map(|it| decode(json!({"seedSelector": it}))));
        self.scheduler.index.update_placement(|policy| policy.set_binding(&key, binding.as_ref()));
        self.converge();
    }

    /// Adds the request `garden-blog/r`, which only the host `pool` matches. The platform itself is in the EU.
    fn request_pods(&mut self) {
        let mut platform = provider("local", json!([{"name": "local", "supportedVersions": [{"version": "1.36.9"}]}]));
        platform["metadata"]["labels"] = json!({"area": "eu", "seed.gardener.cloud/provider": "x"});
        self.store.put(platform);
        let profile = json!({"name": "pool", "supportedVersions": [{"version": "1.36.9"}],
            "supportedTraits": [{"trait": "pods"}]});
        self.store.put(provider("virtual", json!([profile])));
        self.store.put(request("garden-blog", "r", json!({"purposes": ["p"], "traits": [{"trait": "pods"}]})));
        self.converge();
    }

    fn set_host(&mut self, labels: &Value, cluster: &Value) {
        let host: HostConfig = decode(json!({"metadata": {"labels": labels},
            "spec": {"providerRef": "virtual", "host": {"clusterRef": cluster}}}));
        self.scheduler.index.set_host_location("pool", Some(&host));
        self.converge();
    }

    fn status(&self) -> &Value {
        &self.store.get("ClusterRequest", "garden-blog", "r").expect("the request")["status"]
    }

    /// Returns the reason of the request's `OutOfPolicy` condition, or else the request's own.
    fn outcome(&self) -> &Value {
        let mut conditions = self.status()["conditions"].as_array().into_iter().flatten();
        &conditions.find(|it| it["type"] == "OutOfPolicy").unwrap_or(self.status())["reason"]
    }

    fn has_offer(&self) -> bool {
        let metadata = decode(json!({"namespace": "garden-blog"}));
        !self.scheduler.index.review_offers(&metadata, Timestamp::UNIX_EPOCH)["p"].offers.is_empty()
    }
}

#[test]
fn new_shoot_needs_a_seed_that_the_template_and_the_requester_allow() {
    for (template, expected) in [
        (json!({"region": "lab"}), "Success"),
        (json!({"region": "far"}), DENIED),
        (json!({"region": "far", "purpose": "testing"}), "Success"),
        (json!({"region": "far", "seedName": "annex"}), "Success"),
        (json!({"region": "lab", "seedName": "vault"}), DENIED),
        (json!({"region": "lab", "seedSelector": {"matchLabels": {"area": "us"}}}), DENIED),
    ] {
        let mut fixture = Fixture::restricted(json!({}));
        fixture.set_template(&template);
        assert_eq!(fixture.has_offer(), expected == "Success", "{template}");
        fixture.request("blog");
        assert_eq!(fixture.outcome(), expected, "{template}");
        assert!(["ledger", "vault"].iter().all(|name| !fixture.status().to_string().contains(name)), "{template}");
    }
}

#[test]
fn spare_or_shared_shoot_must_already_be_on_an_allowed_seed() {
    let spare = json!({"dedicated": true, "warm": 1, "traits": [{"trait": "x"}], "profiles": ["ledger-workerless"]});
    for purpose in [spare, json!({"dedicated": false})] {
        // The last Shoot is the requester's own imitation.
        for (shoot, joins) in [
            (None, false),
            (Some(("garden-ledger", "vault")), false),
            (Some(("garden-ledger", "annex")), true),
            (Some(("garden-blog", "annex")), false),
        ] {
            let mut fixture = Fixture::restricted(purpose.clone());
            if purpose["warm"].is_null() {
                fixture.request("ledger");
            }
            let name = fixture.shoot_name();
            shoot.inspect(|(namespace, seed)| fixture.bind_shoot(namespace, seed));
            assert_eq!(fixture.request("blog"), "Success");
            let tenants = fixture.scheduler.index.tenants_of_shoot(&name);
            assert_eq!(tenants.contains(&"garden-blog".to_owned()), joins, "{purpose}, {shoot:?}");
        }
    }
}

#[test]
fn labels_must_prove_the_location() {
    let not_in_us = json!({"matchExpressions": [{"key": "area", "operator": "NotIn", "values": ["us"]}]});
    for (selector, labels, expected) in [
        (in_eu(), json!({"area": "eu"}), "Success"),
        (in_eu(), json!({"area": "us"}), DENIED),
        (in_eu(), json!({"app.kubernetes.io/managed-by": "Helm"}), DENIED),
        (in_eu(), json!({"name.seed.gardener.cloud/annex": "true"}), "Success"),
        (in_eu(), json!({"name.seed.gardener.cloud/vault": "true", "area": "eu"}), DENIED),
        (not_in_us.clone(), json!({"area": "eu"}), "Success"),
        (not_in_us, json!({}), DENIED),
        (json!({"providerTypes": ["x"]}), json!({"seed.gardener.cloud/provider": "y"}), DENIED),
        (json!({"providerTypes": ["x"]}), json!({}), DENIED),
        (json!({}), json!({}), "Success"),
    ] {
        let mut fixture = Fixture::restricted(json!({}));
        fixture.bind_blog(Some(selector.clone()));
        fixture.set_host(&labels, &Value::Null);
        fixture.request_pods();
        fixture.converge();
        assert_eq!(fixture.outcome(), expected, "{selector}, {labels}");
    }
}

#[test]
fn decision_and_report_follow_labels_and_bindings() {
    let mut fixture = Fixture::restricted(json!({}));
    fixture.request_pods();
    assert_eq!(fixture.outcome(), DENIED);
    fixture.store.edit("ClusterProvider", "", "virtual", &json!({"metadata": {"labels": {"area": "eu"}}}));
    fixture.converge();
    assert_eq!(fixture.outcome(), "Success");
    fixture.set_host(&json!({"area": "us"}), &Value::Null);
    assert_eq!([fixture.outcome(), fixture.reason("blog")], ["LocationNotAllowed", "Success"]);
    fixture.set_host(&json!({"area": "us"}), &json!({"namespace": "allot-clusters", "name": "annex"}));
    assert_eq!(fixture.outcome(), "Success", "the host is the Seed's own Cluster");
    fixture.bind_blog(Some(json!({"matchLabels": {"area": "us"}})));
    assert_eq!(fixture.outcome(), "LocationNotAllowed");
    fixture.bind_blog(None);
    assert_eq!(fixture.outcome(), "Success");
}

#[test]
fn host_inherits_the_location_and_the_reservation_of_its_shoot() {
    let mut fixture = Fixture::restricted(json!({"dedicated": true}));
    fixture.request("ledger");
    fixture.bind_shoot("garden-ledger", "vault");
    let shoot = fixture.shoot_name();
    let cluster = fixture.store.get("ClusterRequest", "garden-ledger", "r").expect("the request");
    fixture.set_host(&json!({"area": "eu"}), &cluster["status"]["clusterRef"].clone());
    fixture.request_pods();
    assert_eq!(fixture.outcome(), DENIED, "a label does not override the Seed");
    fixture.reserve(true);
    fixture.bind_shoot("garden-ledger", "annex");
    assert!(fixture.status().to_string().contains("reserved for other projects"), "{}", fixture.status());
    for (is_reserved, expected) in [(false, "Success"), (true, "SeedReserved"), (false, "Success")] {
        fixture.reserve(is_reserved);
        fixture.converge();
        assert_eq!(fixture.outcome(), expected);
    }
    let users = vec!["garden-blog".to_owned(), "garden-ledger".to_owned()];
    assert_eq!(fixture.scheduler.index.users_of_shoot(&shoot), users.into());
}
