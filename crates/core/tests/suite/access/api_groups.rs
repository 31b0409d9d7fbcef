//! Tests for API groups that tenants own: claims, scheduling, ceilings and the end of a claim.

use std::collections::BTreeSet;

use allotment_api::requests::Cluster;
use allotment_core::access::prefix_policy::table;
use allotment_core::api_groups::{
    CLAIMS, Claims, ObservedCrd, WebhookOwners, WebhookRemoval, crds_to_delete, review_claims,
};
use allotment_core::fleet::check_prefixes;
use allotment_core::releases::ObjectId;
use allotment_core::requests::end_quarantine;
use allotment_core::write::ObjectKey;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, cluster_of, fixture};
use crate::store::request;

const GROUP: &str = "a.example.com";

/// Returns a fixture in which `team/owner`, with the prefix `own-`, has claimed [`GROUP`] beside `team/shared`.
fn claimed() -> Fixture {
    let mut fixture = fixture();
    let ceiling = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["*"], "scope": "PrefixedNamespaces"}]);
    edit_purpose(&mut fixture, json!({"tenantAPIGroups": [{"group": "*.example.com"}], "permissionCeiling": ceiling}));
    create(&mut fixture, "owner", json!({"prefix": "own-", "apiGroups": [GROUP]}));
    fixture
}

fn edit_purpose(fixture: &mut Fixture, spec: Value) {
    fixture.store.edit("Purpose", "", "workload", &json!({"spec": spec}));
    fixture.converge_requests();
}

fn create(fixture: &mut Fixture, name: &str, mut spec: Value) {
    spec["purposes"] = json!(["workload"]);
    fixture.store.put(request("team", name, spec));
    fixture.converge_requests();
}

fn cluster(fixture: &Fixture) -> Cluster {
    let name = cluster_of(fixture, "shared")["name"].take();
    let stored = fixture.store.get("Cluster", "allot-clusters", name.as_str().expect("a name"));
    serde_json::from_value(stored.expect("the Cluster").clone()).expect("a Cluster")
}

fn set(items: &[&str]) -> BTreeSet<String> {
    items.iter().map(|item| (*item).to_owned()).collect()
}

fn crd(name: &str, tenant: Option<&str>) -> ObservedCrd {
    ObservedCrd { name: name.to_owned(), tenant: tenant.map(str::to_owned), asks_for_deletion: false }
}

fn review(fixture: &mut Fixture, crds: &[ObservedCrd], aggregated: &[&str], revoked: &[&str]) {
    let cluster = cluster(fixture);
    let write = review_claims(&cluster, Claims::of(&cluster).expect("claims"), crds, &set(aggregated), &set(revoked))
        .write(&cluster);
    fixture.store.apply(&write).expect("no concurrent writes");
    fixture.converge_requests();
}

/// Returns the reason of the request's condition, or of its status if it has none.
fn reason(fixture: &Fixture, name: &str) -> Value {
    let status = &fixture.store.get("ClusterRequest", "team", name).expect("the request")["status"];
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.find(|it| it["type"] == "APIGroupsOwned").unwrap_or(status)["reason"].clone()
}

fn uid(fixture: &Fixture, name: &str) -> String {
    let request = fixture.store.get("ClusterRequest", "team", name).expect("the request");
    request["metadata"]["uid"].as_str().expect("a UID").to_owned()
}

fn release(fixture: &mut Fixture) {
    fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "owner")));
    fixture.converge_requests();
}

#[test]
fn request_gets_only_permitted_groups() {
    let mut fixture = claimed();
    edit_purpose(&mut fixture, json!({"tenantAPIGroups": [{"group": "*.io"}]}));
    for (name, spec, expected) in [
        ("unlisted", json!({"apiGroups": ["example.org"]}), "APIGroupNotPermitted"),
        ("reserved", json!({"apiGroups": ["rbac.authorization.k8s.io"]}), "APIGroupNotPermitted"),
        ("listed", json!({"apiGroups": ["example.io"]}), "Verifying"),
        ("dedicated", json!({"apiGroups": ["example.org"], "dedicated": true}), "Dedicated"),
    ] {
        create(&mut fixture, name, spec);
        assert_eq!(reason(&fixture, name), expected, "{name}");
    }
}

#[test]
fn scheduler_avoids_a_cluster_on_which_the_group_is_claimed() {
    let mut fixture = claimed();
    create(&mut fixture, "second", json!({"apiGroups": [GROUP]}));
    assert_eq!(cluster_of(&fixture, "owner"), cluster_of(&fixture, "shared"));
    assert_ne!(cluster_of(&fixture, "second"), cluster_of(&fixture, "owner"));
    edit_purpose(&mut fixture, json!({"maxClusters": 2}));
    create(&mut fixture, "third", json!({"apiGroups": [GROUP]}));
    assert_eq!(reason(&fixture, "third"), "APIGroupTaken");
}

#[test]
fn batch_gives_a_group_to_one_request() {
    let mut fixture = claimed();
    edit_purpose(&mut fixture, json!({"maxClusters": 1}));
    for name in ["x", "y"] {
        fixture.store.put(request("team", name, json!({"purposes": ["workload"], "apiGroups": ["b.example.com"]})));
    }
    let keys = ["x", "y"].map(|name| ObjectKey::new("team", name));
    for _ in 0..4 {
        fixture.scheduler.observe(&fixture.store, usize::MAX);
        let snapshot = &mut fixture.scheduler.index;
        let now = fixture.store.time();
        for step in allotment_core::requests::schedule_batch(snapshot, keys.clone(), now, &mut fixture.names) {
            fixture.store.apply(step.write()).expect("no concurrent writes");
        }
    }
    assert_eq!(cluster(&fixture).spec.tenants.len(), 3);
    fixture.converge_requests();
    assert_eq!([reason(&fixture, "x"), reason(&fixture, "y")], ["Verifying", "APIGroupTaken"]);
}

#[test]
fn claim_is_confirmed_only_for_a_group_that_the_cluster_does_not_serve() {
    let own = uid(&claimed(), "owner");
    for (crds, aggregated, expected) in [
        (vec![crd("things.b.a.example.com", None)], vec!["example.com"], "Owned"),
        (vec![crd("things.a.example.com", Some(&own))], vec![], "Owned"),
        (vec![crd("things.a.example.com", Some(&own)), crd("own-xs.a.example.com", None)], vec![], "APIGroupInUse"),
        (vec![crd("things.a.example.com", Some("another"))], vec![], "APIGroupInUse"),
        (vec![], vec![GROUP], "APIGroupInUse"),
    ] {
        let mut fixture = claimed();
        review(&mut fixture, &crds, &aggregated, &[]);
        assert_eq!(reason(&fixture, "owner"), expected, "{crds:?} {aggregated:?}");
        let in_release = [ObjectId::new("apiextensions.k8s.io", "CustomResourceDefinition", "", "xs.a.example.com")];
        assert_eq!(check_prefixes(&cluster(&fixture), &in_release).is_err(), expected == "Owned");
    }
}

#[test]
fn granted_request_can_add_groups_up_to_the_limit() {
    let mut fixture = claimed();
    let ask = |fixture: &mut Fixture, name: &str, groups: Value| {
        fixture.store.edit("ClusterRequest", "team", name, &json!({"spec": {"apiGroups": groups}}));
        fixture.converge_requests();
        review(fixture, &[], &[], &[]);
        reason(fixture, name)
    };
    assert_eq!(ask(&mut fixture, "shared", json!([GROUP])), "APIGroupTaken");
    assert_eq!(ask(&mut fixture, "shared", json!(["example.org"])), "APIGroupNotPermitted");
    assert_eq!(ask(&mut fixture, "owner", json!(["b.example.com"])), "Owned");
    assert_eq!(Claims::of(&cluster(&fixture)).unwrap().owner(GROUP), Some("own-"), "a removed group stays");
    let many: Vec<String> = (0..7).map(|index| format!("g{index}.example.com")).collect();
    assert_eq!(ask(&mut fixture, "owner", json!(many)), "TooManyAPIGroups");
}

#[test]
fn damaged_claims_are_reported_and_not_replaced() {
    let mut fixture = claimed();
    let damaged = cluster(&fixture).metadata;
    let namespace = damaged.namespace.unwrap();
    let name = damaged.name.unwrap();
    fixture.store.edit("Cluster", &namespace, &name, &json!({"metadata": {"annotations": {CLAIMS: "{"}}}));
    fixture.store.edit("ClusterRequest", "team", "shared", &json!({"spec": {"apiGroups": [GROUP]}}));
    fixture.store.edit("ClusterRequest", "team", "owner", &json!({"spec": {"apiGroups": null}}));
    fixture.converge_requests();
    assert_eq!([reason(&fixture, "owner"), reason(&fixture, "shared")], ["StateDamaged"; 2]);
    assert_eq!(cluster(&fixture).metadata.annotations.unwrap()[CLAIMS], "{");
}

#[test]
fn ownership_extends_the_ceiling_only_as_far_as_the_purpose_permits() {
    let mut fixture = claimed();
    let all = |group: &str| json!([{"apiGroups": [group], "resources": ["*"], "verbs": ["*"]}]);
    let crds = json!([{"apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"], "verbs": ["create"]}]);
    for (name, tenant, permission) in [
        ("crds", "owner", json!({"rules": crds})),
        ("home", "owner", json!({"namespace": "own-a", "rules": all(GROUP)})),
        ("everywhere", "owner", json!({"rules": all(GROUP)})),
        ("neighbor", "owner", json!({"namespace": "foo-a", "rules": all(GROUP)})),
        ("unowned", "owner", json!({"rules": all("b.example.com")})),
        ("stranger", "shared", json!({"rules": all(GROUP)})),
        ("stranger-crds", "shared", json!({"rules": crds})),
    ] {
        fixture.store.put(access("team", name, json!({"requestRef": {"name": tenant}, "permissions": [permission]})));
    }
    let check = |fixture: &mut Fixture, expected: (&str, &str), names: &[&str]| {
        names.iter().for_each(|name| drop(fixture.expect("team", name, expected)));
    };
    let (granted, denied) = (("Granted", "Success"), ("Denied", "ExceedsCeiling"));
    check(&mut fixture, ("Pending", "ClusterNotReady"), &["crds", "home"]);
    review(&mut fixture, &[], &[], &[]);
    check(&mut fixture, granted, &["crds", "home"]);
    check(&mut fixture, denied, &["everywhere", "neighbor"]);
    edit_purpose(&mut fixture, json!({"tenantAPIGroups": [{"group": "*", "allNamespaces": true}]}));
    check(&mut fixture, granted, &["everywhere"]);
    check(&mut fixture, denied, &["unowned", "stranger", "stranger-crds"]);

    // Every Purpose of the Cluster must agree.
    let name = cluster(&fixture).metadata.name.expect("a name");
    fixture.store.edit("Cluster", "allot-clusters", &name, &json!({"spec": {"purposes": ["workload", "platform"]}}));
    check(&mut fixture, denied, &["crds", "home", "everywhere"]);
}

#[test]
fn claim_outlasts_its_owner_until_the_crds_are_deleted_or_handed_over() {
    let name = "things.a.example.com";
    let former = uid(&claimed(), "owner");
    for (crds, revoked, is_kept) in [
        (vec![crd(name, None)], vec!["own-"], true),
        (vec![crd(name, Some(&former))], vec!["own-"], true),
        (vec![], vec![], true),
        (vec![], vec!["own-"], false),
        (vec![crd(name, Some("successor"))], vec!["own-"], false),
    ] {
        let mut fixture = claimed();
        edit_purpose(&mut fixture, json!({"maxClusters": 1}));
        fixture.store.put(access("team", "a", json!({"requestRef": {"name": "owner"}, "permissions": []})));
        fixture.expect("team", "a", ("Granted", "Success"));
        review(&mut fixture, &[], &[], &[]);
        fixture.store.delete(&("AccessRequest".to_owned(), ObjectKey::new("team", "a")));
        fixture.run("team", "a");
        release(&mut fixture);
        create(&mut fixture, "next", json!({"apiGroups": [GROUP]}));
        review(&mut fixture, &crds, &[], &revoked);
        assert_eq!(
            reason(&fixture, "next"),
            if is_kept { "APIGroupTaken" } else { "Verifying" },
            "{crds:?} {revoked:?}"
        );
        assert_eq!(end_quarantine(&cluster(&fixture), &set(&["own-"])).is_none(), is_kept);
    }
}

#[test]
fn platform_deletes_only_crds_that_their_owner_gives_up() {
    let mut fixture = claimed();
    let labeled = |name: &str| ObservedCrd { asks_for_deletion: true, ..crd(name, None) };
    let crds = [
        labeled("as.a.example.com"),
        labeled("foo-bs.a.example.com"),
        labeled("cs.other.example.com"),
        crd("ds.a.example.com", None),
        crd("es.a.example.com", Some("successor")),
    ];
    let selected = |cluster: &Cluster, released: &[&str]| {
        Vec::from_iter(
            crds_to_delete(cluster, &Claims::of(cluster).unwrap(), &crds, &set(released))
                .into_iter()
                .map(|(name, _)| name.to_owned()),
        )
    };
    assert!(selected(&cluster(&fixture), &[]).is_empty(), "the claim is not confirmed");
    review(&mut fixture, &[], &[], &[]);
    assert_eq!(selected(&cluster(&fixture), &[]), ["as.a.example.com"]);
    release(&mut fixture);
    let mut cluster = cluster(&fixture);
    assert_eq!(selected(&cluster, &["own-"]), ["as.a.example.com", "ds.a.example.com"]);
    cluster.metadata.annotations.get_or_insert_default().remove(CLAIMS);
    assert!(selected(&cluster, &["own-"]).is_empty());
}

/// Returns a fixture in which the owner has the access `team/hooks` to its webhooks, in all namespaces.
fn with_webhook_access() -> Fixture {
    let mut fixture = claimed();
    review(&mut fixture, &[], &[], &[]);
    edit_purpose(&mut fixture, json!({"tenantAPIGroups": [{"group": "*", "allNamespaces": true}]}));
    let rule = json!({"apiGroups": ["admissionregistration.k8s.io"], "resources": ["mutatingwebhookconfigurations"],
        "verbs": ["create"]});
    for (name, tenant) in [("hooks", "owner"), ("stranger", "shared")] {
        let spec = json!({"requestRef": {"name": tenant}, "permissions": [{"rules": [rule]}]});
        fixture.store.put(access("team", name, spec));
    }
    fixture.expect("team", "hooks", ("Granted", "Success"));
    fixture.expect("team", "stranger", ("Denied", "ExceedsCeiling"));
    fixture
}

fn removal(fixture: &mut Fixture, name: &str) -> Option<WebhookRemoval> {
    fixture.converge_requests();
    let configuration = json!({"metadata": {"name": name}, "webhooks": [{"rules": [{"apiGroups": [GROUP]}]}]});
    let owners = WebhookOwners::of(&fixture.scheduler.index, &cluster(fixture));
    owners.decide_removal(&configuration, fixture.store.time())
}

#[test]
fn webhooks_end_with_the_owners_access_or_request_but_not_with_a_status() {
    let name = "own-tenant-webhooks";
    let mut fixture = with_webhook_access();
    assert_eq!(removal(&mut fixture, name), None);
    fixture.store.edit("AccessRequest", "team", "hooks", &json!({"status": null}));
    assert_eq!(removal(&mut fixture, name), None);
    fixture.store.edit("AccessRequest", "team", "hooks", &json!({"spec": {"permissions": []}}));
    assert!(removal(&mut fixture, name).is_some_and(|removal| !removal.deletes));

    fixture.store.delete(&("AccessRequest".to_owned(), ObjectKey::new("team", "hooks")));
    fixture.run("team", "hooks");
    release(&mut fixture);
    assert!(removal(&mut fixture, name).is_some_and(|removal| removal.deletes));
    for others in ["own-by-an-administrator", "foo-tenant-webhooks"] {
        assert_eq!(removal(&mut fixture, others), None, "{others}");
    }
}

#[test]
fn webhooks_end_although_their_annotations_leave_no_room_for_the_cause() {
    let mut fixture = with_webhook_access();
    fixture.store.edit("AccessRequest", "team", "hooks", &json!({"spec": {"permissions": []}}));
    let with_room = removal(&mut fixture, "own-tenant-webhooks").unwrap();
    assert!(with_room.patch["metadata"]["annotations"].is_object());

    let metadata = json!({"name": "own-tenant-webhooks", "annotations": {"a": "x".repeat(256 * 1024 - 1)}});
    let full = json!({"metadata": metadata, "webhooks": [{"rules": [{"apiGroups": [GROUP]}]}]});
    let owners = WebhookOwners::of(&fixture.scheduler.index, &cluster(&fixture));
    let without_room = owners.decide_removal(&full, fixture.store.time()).unwrap();
    assert_eq!(without_room.patch, json!({"metadata": {"resourceVersion": ""}, "webhooks": null}));
}

#[test]
fn damaged_claims_remove_no_webhook_and_keep_them_confined() {
    let mut fixture = with_webhook_access();
    let metadata = cluster(&fixture).metadata;
    let key = ObjectKey::of(&metadata);
    fixture.store.edit("Cluster", &key.namespace, &key.name, &json!({"metadata": {"annotations": {CLAIMS: "{"}}}));
    assert_eq!(removal(&mut fixture, "own-tenant-webhooks"), None);
    let table = table(&fixture.scheduler.index, &key, &metadata.uid.unwrap()).table().unwrap();
    let access = fixture.store.get("AccessRequest", "team", "hooks").unwrap();
    assert!(table.confines_webhooks_of(access["metadata"]["uid"].as_str().unwrap()));
}
