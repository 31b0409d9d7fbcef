//! The chain from a virtual cluster through its host, a Shoot and a Seed to an imported cluster.

use std::sync::Arc;

use allotment_api::names::FORCE_DELETE;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, from_value, json};

use super::*;
use crate::nodes::Node;
use crate::requests::{ClusterPlan, Object, ObjectKind, STORES_LANDSCAPE, decide_cluster};

fn key(text: &str) -> ObjectKey {
    ObjectKey::parse(text).unwrap()
}

fn config(provider: &str, name: &str) -> Item {
    Item::Config { provider: provider.to_owned(), name: name.to_owned() }
}

fn edit(index: &mut RequestIndex, name: &str, change: impl FnOnce(&mut Value)) {
    let mut cluster = json!(index.cluster(&key(name)));
    change(&mut cluster);
    index.apply(Object::Cluster(Arc::new(from_value(cluster).unwrap())));
}

fn link_host(index: &mut RequestIndex, host: &Value) {
    index.link_host("pool", Some(&from_value(json!({"providerRef": "virtual", "host": host})).unwrap()));
}

fn landscape() -> RequestIndex {
    let mut index = RequestIndex::new().with_uid_hash(|uid| uid.repeat(8));
    for (id, provider, profile) in
        [("team/dev", "virtual", "pool"), ("ops/real", "gardener", "eu-workerless"), ("infra/base", "existing", "lab")]
    {
        let ObjectKey { namespace, name } = key(id);
        let object = json!({
            "metadata": {"namespace": namespace, "name": name, "uid": name, "finalizers": [CLUSTER_FINALIZER]},
            "spec": {"clusterProviderRef": {"name": provider, "profile": profile}, "dedicated": true,
                "deletionPolicy": "WhenIdle"}});
        edit(&mut index, id, |cluster| *cluster = object);
    }
    link_host(&mut index, &json!({"clusterRef": {"namespace": "ops", "name": "real"}}));
    index.link_config(config("gardener", "eu"), Some(Item::Namespace("garden-eu".into())));
    index.link_config(config("existing", "lab"), Some(Item::Secret(key("allot-planes/lab"))));
    index.set_shoot(&shoot_in("garden-eu"), Some(vec!["vault".into()]));
    let seed = json!({"metadata": {"name": "vault"},
        "spec": {"clusterRef": {"namespace": "infra", "name": "base"}, "provider": {"type": "t", "region": "r"}}});
    index.update_placement(|policy| policy.set_seed("vault", Some(Arc::new(from_value(seed).unwrap()))));
    index
}

fn shoot_in(namespace: &str) -> ObjectKey {
    ObjectKey::new(namespace, shoot_name(&"real".repeat(8)))
}

#[track_caller]
fn check(index: &RequestIndex, subject: Item, expected: &str) {
    assert_eq!(describe(&index.dependents(&subject), |it| it.namespace() != "garden-eu"), expected, "{subject}");
}

#[test]
fn follows_the_whole_chain() {
    let index = landscape();
    for (subject, expected) in [
        (Item::Host("pool".into()), "Cluster team/dev"),
        (Item::Cluster(key("ops/real")), "Cluster team/dev"),
        (Item::PartOf(key("ops/real")), "Cluster team/dev"),
        (Item::Namespace("ops".into()), "Cluster team/dev"),
        (config("gardener", "eu"), "Cluster team/dev"),
        (Item::Shoot(shoot_in("garden-eu")), "Cluster team/dev"),
        (Item::Namespace("garden-eu".into()), "Cluster team/dev"),
        (Item::Seed("vault".into()), "Cluster team/dev and 1 more"),
        (Item::Cluster(key("infra/base")), "Seed vault, Cluster team/dev and 1 more"),
        (Item::Secret(key("allot-planes/lab")), "Cluster team/dev and 1 more"),
        (Item::Shoot(shoot_in("garden-imitator")), ""),
        (config("other", "eu"), ""),
        (Item::Provider("virtual".into()), "Cluster team/dev"),
        (Item::Provider("gardener".into()), "Cluster team/dev"),
        (Item::Provider("other".into()), ""),
        (Item::Cluster(key("team/dev")), ""),
        (Item::Namespace("team".into()), ""),
    ] {
        check(&index, subject, expected);
    }
}

#[test]
fn live_tenants_outside_the_project_depend_on_its_shoot() {
    let mut index = landscape();
    index.link_host("pool", None);
    let tenants = [("blog", false), ("former", true), ("garden-eu", false)]
        .map(|(team, released)| json!({"requestUID": team, "namespace": team, "name": "sh", "released": released}));
    edit(&mut index, "ops/real", |it| it["spec"]["tenants"] = json!(tenants));
    check(&index, Item::Shoot(shoot_in("garden-imitator")), "");
    check(&index, Item::Shoot(key("garden-eu/other")), "");
    check(&index, Item::Provider("gardener".into()), "");
    for (field, value, expected) in [
        ("deletionTimestamp", json!("1970-01-01T00:00:00Z"), "ClusterRequest blog/sh"),
        ("finalizers", json!(["provider"]), ""),
    ] {
        edit(&mut index, "ops/real", |it| it["metadata"][field] = value);
        check(&index, Item::Shoot(shoot_in("garden-eu")), expected);
        check(&index, Item::Namespace("garden-eu".into()), expected);
    }
}

#[test]
fn chain_ends_at_a_cycle_and_at_a_cluster_that_was_given_up() {
    let mut index = landscape();
    edit(&mut index, "ops/real", |it| it["metadata"]["deletionTimestamp"] = json!("1970-01-01T00:00:00Z"));
    check(&index, Item::PartOf(key("ops/real")), "Cluster team/dev");
    edit(&mut index, "ops/real", |it| it["metadata"]["finalizers"] = json!(["provider"]));
    check(&index, Item::PartOf(key("ops/real")), "");
    link_host(&mut index, &json!({"clusterRef": {"namespace": "team", "name": "dev"}}));
    check(&index, Item::Cluster(key("team/dev")), "");
    check(&index, Item::Namespace("ops".into()), "");
}

#[test]
fn hosting_cluster_is_not_idle_and_its_status_names_no_other_team() {
    let mut index = landscape();
    let decide = |index: &RequestIndex| decide_cluster(index, &key("ops/real"), Timestamp::UNIX_EPOCH);
    assert!(matches!(decide(&index), ClusterPlan::WriteStatus(_)));
    let mut empty = index.clone();
    empty.delete(ObjectKind::Cluster, &key("team/dev"));
    assert!(matches!(decide(&empty), ClusterPlan::MarkIdle(_)));

    edit(&mut index, "ops/real", |it| it["metadata"]["deletionTimestamp"] = json!("1970-01-01T00:00:00Z"));
    assert!(matches!(decide(&index), ClusterPlan::WriteStatus(_)));
    edit(&mut index, "ops/real", |it| it["metadata"]["annotations"] = json!({FORCE_DELETE: "true"}));
    let ClusterPlan::RemoveFinalizer { told: Some(event), .. } = decide(&index) else { panic!("not forced") };
    assert!(event.contains("in use by 1 dependent;"), "{event}");

    edit(&mut empty, "ops/real", |it| it["metadata"]["annotations"] = json!({STORES_LANDSCAPE: "true"}));
    check(&empty, Item::Shoot(shoot_in("garden-eu")), "the landscape that it stores");
}

#[test]
fn node_stays_for_the_hosted_volumes_on_its_disk() {
    let node = Node::parse(&json!({"metadata": {"name": "a-2"}}));
    let forced = Node::parse(&json!({"metadata": {"name": "a-2", "annotations": {FORCE_DELETE: "true"}}}));
    for (namespace, phase, source, label, value, stays) in [
        ("allot-v-1", "Bound", "local", "kubernetes.io/hostname", "a-2", true),
        ("allot-v-1", "Bound", "local", "kubernetes.io/hostname", "a-1", false),
        ("allot-v-1", "Released", "local", "kubernetes.io/hostname", "a-2", false),
        ("default", "Bound", "local", "kubernetes.io/hostname", "a-2", false),
        ("shoot--blog--web", "Bound", "csi", "example.com/node", "a-2", true),
        ("allot-v-1", "Bound", "csi", "topology.kubernetes.io/zone", "z", false),
        ("allot-system", "Bound", "hostPath", "topology.kubernetes.io/zone", "z", true),
    ] {
        let term = json!({"matchExpressions": [{"key": label, "operator": "In", "values": [value]}]});
        let all = [json!({"status": {"phase": phase}, "spec": {"claimRef": {"namespace": namespace}, source: {},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}})];
        assert_eq!(volumes::removal_problem(&node, Ok(&all), None).is_some(), stays, "{all:?}");
        let in_doubt = |node| volumes::removal_problem(node, Ok(&all), "2030-01-01T00:00:00Z".parse().ok());
        assert_eq!(in_doubt(&node).is_some(), stays || namespace == "default", "{all:?}");
        assert_eq!(in_doubt(&forced), None);
    }
}
