//! Tests how a project's SeedBindings reach a Shoot in another garden.

use allotment_api::gardener::ShootTemplate;
use allotment_core::providers::gardener::{SeedRequirements, candidate_seeds};
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use super::{Fixture, decode};

const DENIED: &str = "NamespaceNotAllowed";

fn labels(labels: &Value) -> Value {
    json!({"matchLabels": labels})
}

impl Fixture {
    /// Moves the profile to another garden, which has Seeds in `eu` and `ch`, and gives `blog` these bindings.
    fn remote(purpose: Value, selectors: &[Value]) -> Self {
        let mut fixture = Fixture::new(purpose);
        fixture.scheduler.index.set_gardener_config("ledger", None);
        let mut profiles =
            fixture.store.get("ClusterProvider", "", "gardener").expect("it exists")["status"]["profiles"].clone();
        profiles[0]["seedLabels"] =
            json!([{"area": "eu", "tier": "gold", "seed.gardener.cloud/provider": "x"}, {"area": "ch"}]);
        fixture.store.edit("ClusterProvider", "", "gardener", &json!({"status": {"profiles": profiles}}));
        for (index, selector) in selectors.iter().enumerate() {
            fixture.set_binding(index, selector);
        }
        fixture
    }

    fn set_binding(&mut self, index: usize, selector: &Value) {
        let key = ObjectKey::new("garden-blog", format!("b{index}"));
        let binding = decode(json!({"seedSelector": selector}));
        self.scheduler.index.update_placement(|policy| policy.set_binding(&key, Some(&binding)));
        self.converge();
    }

    fn requirements(&self) -> Result<Option<SeedRequirements>, String> {
        let (_, cluster) = self.store.all("Cluster").next().expect("a Cluster");
        self.scheduler.index.seed_requirements_of_new_shoot(&decode(cluster.clone()))
    }

    fn is_out_of_policy(&self) -> bool {
        self.store.get("ClusterRequest", "garden-blog", "r").expect("the request")["status"]
            .to_string()
            .contains("OutOfPolicy")
    }
}

#[test]
fn bindings_become_one_selector_or_leave_the_location_unknown() {
    let eu = labels(&json!({"area": "eu"}));
    let either = json!({"matchExpressions": [{"key": "area", "operator": "In", "values": ["ch", "eu"]}]});
    let not = |key: &str| json!({"matchExpressions": [{"key": key, "operator": "NotIn", "values": ["us"]}]});
    for (bindings, expected) in [
        (vec![eu.clone()], Some(eu.clone())),
        (vec![eu.clone(), labels(&json!({"area": "ch"}))], Some(either)),
        (vec![eu.clone(), labels(&json!({"area": "eu", "tier": "gold"}))], Some(eu.clone())),
        (vec![not("area")], Some(not("area"))),
        (vec![json!({"providerTypes": ["x"]})], Some(labels(&json!({"seed.gardener.cloud/provider": "x"})))),
        (vec![eu.clone(), labels(&json!({"tier": "gold"}))], None),
        (vec![labels(&json!({"area": "us"}))], None),
        (vec![not("country")], None),
    ] {
        let mut fixture = Fixture::remote(json!({"dedicated": true}), &bindings);
        assert_eq!(fixture.request("blog"), if expected.is_some() { "Success" } else { DENIED }, "{bindings:?}");
        let Some(expected) = expected else { continue };

        let mut shoot = json!({});
        fixture.requirements().expect("a location").expect("a selector").impose_on(&mut shoot);
        assert_eq!(shoot["spec"]["seedSelector"], expected);
        assert!(!fixture.is_out_of_policy(), "{bindings:?}");
    }
}

#[test]
fn shared_cluster_and_contrary_labels_get_no_selector() {
    let eu = [labels(&json!({"area": "eu"}))];
    assert_eq!(Fixture::remote(json!({"dedicated": false}), &eu).request("blog"), DENIED);

    let mut fixture = Fixture::remote(json!({"dedicated": true}), &eu);
    fixture.store.edit("ClusterProvider", "", "gardener", &json!({"metadata": {"labels": {"area": "us"}}}));
    assert_eq!(fixture.request("blog"), DENIED);
}

#[test]
fn own_bindings_do_not_remove_a_locked_one_from_the_selector() {
    let eu = labels(&json!({"area": "eu"}));
    let mut fixture = Fixture::remote(json!({"dedicated": true}), &[eu.clone(), labels(&json!({"tier": "gold"}))]);
    let locked = decode(json!({"metadata": {"annotations": {"allotment.dev/locked": "true"}}, "seedSelector": eu}));
    let key = ObjectKey::new("garden-blog", "locked");
    fixture.scheduler.index.update_placement(|policy| policy.set_binding(&key, Some(&locked)));
    let location = json!({"metadata": {"labels": {"area": "eu", "tier": "gold"}}});
    fixture.store.edit("ClusterProvider", "", "gardener", &location);
    assert_eq!(fixture.request("blog"), "Success");

    let mut shoot = json!({});
    fixture.requirements().expect("a location").expect("a selector").impose_on(&mut shoot);
    assert_eq!(shoot["spec"]["seedSelector"], eu);
}

#[test]
fn shoot_is_not_created_if_its_binding_has_changed_to_an_unknown_place() {
    let mut fixture = Fixture::remote(json!({"dedicated": true}), &[labels(&json!({"area": "eu"}))]);
    fixture.request("blog");
    fixture.set_binding(0, &labels(&json!({"area": "us"})));
    assert!(fixture.requirements().expect_err("no location").contains("has no known location"));
}

#[test]
fn later_bindings_are_checked_against_the_selector_of_the_shoot() {
    let mut fixture = Fixture::remote(json!({"dedicated": true}), &[labels(&json!({"area": "eu"}))]);
    fixture.request("blog");
    let report = json!({"name": "s", "seedRequirements": fixture.requirements().expect("a location")});
    let (_, cluster) = fixture.store.all("Cluster").next().expect("a Cluster");
    let key = ObjectKey::of(&decode(cluster["metadata"].clone()));
    fixture.store.provision();
    fixture.store.edit("Cluster", &key.namespace, &key.name, &json!({"status": {"providerStatus": {"shoot": report}}}));

    for (selector, is_violated) in [
        (json!({"matchExpressions": [{"key": "area", "operator": "In", "values": ["ch", "eu"]}]}), false),
        (labels(&json!({"area": "ch"})), true),
        (labels(&json!({"area": "eu", "tier": "gold"})), true),
        (labels(&json!({"area": "eu"})), false),
    ] {
        fixture.set_binding(0, &selector);
        assert_eq!(fixture.is_out_of_policy(), is_violated, "{selector}");
    }
}

#[test]
fn other_selector_only_narrows_the_requirements() {
    let requirements = SeedRequirements::of_shoot(&json!({"spec": {"seedSelector": labels(&json!({"area": "eu"}))}}));
    let mut shoot = json!({"spec": {"seedSelector": labels(&json!({"area": "us"}))}});
    requirements.impose_on(&mut shoot);
    assert_eq!(
        shoot["spec"]["seedSelector"]["matchExpressions"],
        json!([{"key": "area", "operator": "In", "values": ["eu"]}])
    );
}

#[test]
fn seeds_outside_the_region_count_only_if_it_has_none() {
    let seed = |name: &str, provider: &str, region: &str| {
        decode(
            json!({"metadata": {"name": name, "labels": {"id": name}}, "spec": {"provider": {"type": provider, "region": region}}}),
        )
    };
    let seeds = [seed("a", "x", "west"), seed("b", "x", "east"), seed("c", "y", "west")];
    for (mut spec, expected) in [
        (json!({"region": "west"}), "a"),
        (json!({"region": "north"}), "ab"),
        (json!({"region": "west", "purpose": "testing"}), "ab"),
        (json!({"region": "west", "seedName": "b"}), "b"),
        (json!({"region": "west", "seedSelector": labels(&json!({"id": "c"}))}), ""),
    ] {
        spec["provider"] = json!({"type": "x"});
        let template: ShootTemplate = decode(json!({"metadata": {"namespace": "p"}, "spec": spec}));
        let found = candidate_seeds(&template, &Default::default(), &seeds);
        assert_eq!(String::from_iter(found.iter().map(|labels| labels["id"].as_str())), expected, "{spec}");
    }
}
