//! Tests for authorizing, granting and revoking access.

mod api_groups;
mod default_ceiling;
mod delegated;
mod departures;
mod epochs;
mod fixture;
mod gitops;
mod lifetimes;
mod oidc;
mod prefix_ownership;
mod renewal;
mod role_refs;
mod standby;
mod suspension;

use allotment_api::reasons::AccessReason;
use allotment_core::access::prefix_policy::table;
use allotment_core::access::{
    AccessObserved, AccessPlan, NamesAllowed, RemoteObservation, decide_access, names_allowed,
};
use allotment_core::write::ObjectKey;
use allotment_machinery::rbac::{PolicyRule, uncovered};
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};

use self::fixture::{Fixture, LIFETIME, access, cluster_of, fixture, pods, rule_of};
use crate::store::{landscape, purpose, request};

#[test]
fn grants_requested_permissions_and_renews_token() {
    let mut fixture = fixture();
    fixture.store.put(access(
        "team",
        "a",
        json!({"requestRef": {"name": "own"}, "permissions": [
        {"namespace": "mine", "rules": pods(&["get"])}, {"namespace": "mine", "rules": pods(&["list"])},
        {"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["list"]}]}]}),
    ));
    let requeue_at = fixture.run("team", "a").expect("a renewal time");
    let status = fixture.expect("team", "a", ("Granted", "Success"));
    let cluster = cluster_of(&fixture, "own");
    assert_eq!(status["access"]["clusterUID"], cluster["uid"]);
    assert_eq!(status["access"]["secretRef"]["name"], "a-kubeconfig");
    assert_eq!(requeue_at.as_second(), fixture.store.now + LIFETIME * 80 / 100);
    assert_eq!(status["access"]["renewAfter"], json!(requeue_at.to_string()));
    let effective = fixture.effective(cluster["uid"].as_str().expect("a UID"));
    let rules: Vec<String> = effective.iter().map(|(namespace, rule)| format!("{namespace}: {rule}")).collect();
    assert_eq!(
        rules,
        [
            ": {APIGroups:[\"\"], Resources:[\"namespaces\"], Verbs:[\"list\"]}",
            "mine: {APIGroups:[\"\"], Resources:[\"pods\"], Verbs:[\"get\"]}",
            "mine: {APIGroups:[\"\"], Resources:[\"pods\"], Verbs:[\"list\"]}",
        ]
    );
    let minted = fixture.actions.iter().filter(|action| action.starts_with("mint")).count();
    assert_eq!(minted, 1);
    let before = fixture.actions.len();
    fixture.run("team", "a");
    assert_eq!(fixture.actions.len(), before, "reconciling again must not write");

    fixture.store.now = requeue_at.as_second();
    fixture.run("team", "a");
    assert_eq!(fixture.actions[before..], ["mint 500"], "only the token is renewed");
}

#[test]
fn reports_reason_for_refusal() {
    let own = |permissions: Value| json!({"requestRef": {"name": "own"}, "permissions": permissions});
    let any = json!([{"rules": pods(&["get"])}]);
    for (spec, expect) in [
        (json!({"requestRef": {"name": "nope"}, "permissions": any}), ("Pending", "RequestNotFound")),
        (json!({"clusterRef": {"name": "nope"}, "permissions": any}), ("Pending", "ClusterNotFound")),
        (json!({"requestRef": {"name": "own", "namespace": "other"}, "permissions": any}), ("Denied", "NotAllowed")),
        (json!({"requestRef": {"name": "own", "namespace": "other"}, "permissions": []}), ("Denied", "NotAllowed")),
        (json!({"requestRef": {"name": "denied"}, "permissions": any}), ("Pending", "RequestNotGranted")),
        (
            json!({"requestRef": {"name": "own"}, "type": "OIDC", "permissions": any}),
            ("Denied", "AccessTypeNotSupported"),
        ),
        (json!({"requestRef": {"name": "shared"}, "permissions": any}), ("Denied", "ExceedsCeiling")),
        (
            json!({"requestRef": {"name": "shared"}, "permissions": [{"namespace": "bar-x", "rules": pods(&["get"])}]}),
            ("Denied", "ExceedsCeiling"),
        ),
        (
            json!({"requestRef": {"name": "shared"}, "permissions": [{"namespace": "foo-x", "rules": pods(&["*"])}]}),
            ("Granted", "Success"),
        ),
        (own(any.clone()), ("Granted", "Success")),
    ] {
        let mut fixture = fixture();
        fixture.store.put(request("team", "denied", json!({"purposes": ["nope"]})));
        fixture.converge_requests();
        fixture.store.put(access("team", "a", spec));
        fixture.expect("team", "a", expect);
    }
}

#[test]
fn cluster_ref_gets_prefixed_rules_only_on_dedicated_clusters() {
    for (request_name, expect) in [("shared", ("Denied", "ExceedsCeiling")), ("own", ("Granted", "Success"))] {
        let mut fixture = fixture();
        fixture.store.edit(
            "Purpose",
            "",
            "mcp",
            &json!({"spec": {"permissionCeiling": [
            {"apiGroups": [""], "resources": ["pods"], "verbs": ["get"], "scope": "PrefixedNamespaces"}]}}),
        );
        let cluster = cluster_of(&fixture, request_name);
        let namespace = cluster["namespace"].as_str().expect("a namespace").to_owned();
        fixture.store.put(access(
            &namespace,
            "a",
            json!({"clusterRef": {"name": cluster["name"]},
            "permissions": [{"namespace": "foo-x", "rules": pods(&["get"])}]}),
        ));
        fixture.expect(&namespace, "a", expect);
    }
}

#[test]
fn access_policies_control_cross_namespace_access() {
    let mut fixture = fixture();
    let cluster = cluster_of(&fixture, "own");
    let uid = cluster["uid"].as_str().expect("a UID").to_owned();
    fixture.store.put(access(
        "guest",
        "a",
        json!({"requestRef": {"name": "own", "namespace": "team"}, "permissions": [
        {"namespace": "x", "rules": pods(&["get", "list"])}]}),
    ));
    let policy = |name: &str, verbs: &[&str], from: Value| {
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessPolicy",
        "metadata": {"name": name, "namespace": "team"},
        "spec": {"from": [from], "names": ["own"], "permissions": [{"rules": pods(verbs)}]}})
    };
    fixture.expect("guest", "a", ("Denied", "NotAllowed"));
    fixture.store.put(policy("one", &["get"], json!({"namespace": "guest"})));
    fixture.expect("guest", "a", ("Denied", "NotAllowed"));
    fixture.store.put(policy("two", &["list"], json!({"namespaceSelector": {"matchLabels": {"trust": "yes"}}})));
    fixture.expect("guest", "a", ("Granted", "Success"));
    assert_eq!(fixture.effective(&uid).len(), 1);
    fixture.store.delete(&("AccessPolicy".to_owned(), ObjectKey::new("team", "two")));
    fixture.expect("guest", "a", ("Denied", "NotAllowed"));
    assert!(fixture.effective(&uid).is_empty());
    assert!(fixture.secrets.is_empty());
    assert!(fixture.status("guest", "a").get("access").is_none());
}

#[test]
fn ceiling_changes_revoke_and_restore_access() {
    let mut fixture = fixture();
    fixture.store.put(access(
        "team",
        "a",
        json!({"requestRef": {"name": "own"}, "permissions": [{"rules": pods(&["*"])}]}),
    ));
    fixture.expect("team", "a", ("Granted", "Success"));
    fixture.store.edit(
        "Purpose",
        "",
        "mcp",
        &json!({"spec": {"permissionCeiling": [
        {"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list"]}]}}),
    );
    fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
    assert_eq!(fixture.secrets.len(), 0);
    fixture.store.edit("Purpose", "", "mcp", &json!({"spec": {"permissionCeiling": null}}));
    fixture.expect("team", "a", ("Granted", "Success"));
}

#[test]
fn revocations_precede_grants() {
    let mut fixture = fixture();
    fixture.store.put(access(
        "team",
        "a",
        json!({"requestRef": {"name": "own"}, "permissions": [
        {"namespace": "a", "rules": pods(&["get"])}, {"namespace": "b", "rules": pods(&["get", "list"])},
        {"rules": pods(&["get"])}]}),
    ));
    fixture.expect("team", "a", ("Granted", "Success"));
    let before = fixture.actions.len();
    fixture.store.edit(
        "AccessRequest",
        "team",
        "a",
        &json!({"metadata": {"generation": 2}, "spec": {"permissions": [
        {"namespace": "a", "rules": pods(&["get", "list"])}, {"namespace": "b", "rules": pods(&["get"])},
        {"namespace": "c", "rules": pods(&["get"])}]}}),
    );
    fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!(
        fixture.actions[before..],
        [
            "apply ServiceAccount allot-access",
            "delete ClusterRoleBinding",
            "delete ClusterRole",
            "apply Role b",
            "create Namespace",
            "apply Role a",
            "create Role",
            "create RoleBinding",
            "apply ServiceAccount allot-access"
        ]
    );
    assert_eq!(fixture.status("team", "a")["observedGeneration"], 2);
}

#[test]
fn drift_check_repairs_deleted_objects() {
    let mut fixture = fixture();
    fixture.store.put(access(
        "team",
        "a",
        json!({"requestRef": {"name": "own"}, "permissions": [{"rules": pods(&["get"])}]}),
    ));
    fixture.expect("team", "a", ("Granted", "Success"));
    let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
    let (before, granted) = (fixture.effective(&uid), fixture.store.now);
    let find_object = |fixture: &Fixture, kind: &str| {
        fixture.remote[&uid]
            .keys()
            .find(|(object_kind, key)| object_kind == kind && key.name.starts_with("access-"))
            .cloned()
            .expect(kind)
    };
    // Use a token that never expires, so that only the drift check can find the change.
    for (kind, repaired) in
        [("ClusterRole", vec!["create ClusterRole"]), ("ClusterRoleBinding", vec!["create ClusterRoleBinding"])]
    {
        fixture.secrets.values_mut().for_each(|secret| secret.expires_at = Timestamp::MAX);
        fixture.expect("team", "a", ("Granted", "Success"));
        let id = find_object(&fixture, kind);
        fixture.remote.get_mut(&uid).expect("the target cluster").remove(&id);
        let actions = fixture.actions.len();
        fixture.store.now += 60;
        let requeue_at = fixture.run("team", "a").expect("a drift check time");
        assert_eq!(fixture.actions.len(), actions, "the drift check has not run yet");
        fixture.store.now = requeue_at.as_second();
        fixture.run("team", "a");
        assert_eq!(fixture.actions[actions..], repaired);
        assert_eq!(fixture.effective(&uid), before);
    }
    assert!(fixture.store.now - granted <= 2 * 600 + 120, "drift checks run every ten minutes");

    let (actions, revision) = (fixture.actions.len(), fixture.store.log.len());
    for _ in 0..5 {
        fixture.store.now = fixture.run("team", "a").expect("a drift check time").as_second();
    }
    assert_eq!(
        (fixture.actions.len(), fixture.store.log.len()),
        (actions, revision),
        "checks without drift must not write"
    );
}

#[test]
fn repairs_objects_written_for_an_older_generation() {
    let mut fixture = fixture();
    fixture.store.put(access(
        "team",
        "a",
        json!({"requestRef": {"name": "own"}, "permissions": [{"rules": pods(&["get", "list"])}]}),
    ));
    fixture.expect("team", "a", ("Granted", "Success"));
    let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
    let (wide, drift_checks) = (fixture.remote.clone(), fixture.drift_checks.clone());
    let narrow = json!({"metadata": {"generation": 2}, "spec": {"permissions": [{"rules": pods(&["get"])}]}});
    fixture.store.edit("AccessRequest", "team", "a", &narrow);
    fixture.expect("team", "a", ("Granted", "Success"));
    let narrowed = fixture.effective(&uid);

    // Simulate a process with a stale cache that restores the objects of generation 1.
    (fixture.remote, fixture.drift_checks) = (wide, drift_checks);
    fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!(fixture.effective(&uid), narrowed, "excess permissions remain");
}

#[test]
fn deletes_identity_then_secret_then_finalizer() {
    let mut fixture = fixture();
    fixture.store.put(access(
        "team",
        "a",
        json!({"requestRef": {"name": "own"}, "permissions": [
        {"namespace": "x", "rules": pods(&["get"])}]}),
    ));
    fixture.expect("team", "a", ("Granted", "Success"));
    let before = fixture.actions.len();
    fixture.store.delete(&("AccessRequest".to_owned(), ObjectKey::new("team", "a")));
    fixture.run("team", "a");
    assert!(fixture.store.get("AccessRequest", "team", "a").is_none());
    assert_eq!(
        fixture.actions[before..],
        ["delete ServiceAccount", "delete RoleBinding", "delete Role", "delete Secret", "forget"]
    );
    let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
    let remaining: Vec<&str> = fixture.remote[&uid].keys().map(|id| id.0.as_str()).collect();
    assert_eq!(remaining, ["Namespace", "Namespace"], "namespaces are kept");
}

#[test]
fn unreachable_cluster_does_not_block_deletion() {
    let mut fixture = fixture();
    fixture.store.put(access("team", "a", json!({"requestRef": {"name": "own"}, "permissions": []})));
    fixture.expect("team", "a", ("Granted", "Success"));
    fixture.unreachable.insert(cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned());
    fixture.store.delete(&("AccessRequest".to_owned(), ObjectKey::new("team", "a")));
    let before = fixture.actions.len();
    fixture.run("team", "a");
    assert!(fixture.store.get("AccessRequest", "team", "a").is_none());
    assert_eq!(fixture.actions[before..], ["delete Secret", "leave behind"]);
}

#[test]
fn cluster_outage_blocks_only_new_access() {
    let mut fixture = fixture();
    let cluster = cluster_of(&fixture, "own");
    fixture.store.put(access("team", "a", json!({"requestRef": {"name": "own"}, "permissions": []})));
    fixture.expect("team", "a", ("Granted", "Success"));
    fixture.store.edit("Cluster", "team", cluster["name"].as_str().expect("a name"), &json!({"status": {"conditions": [
        {"type": "ClusterHealthy", "status": "False", "reason": "X", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"},
        {"type": "Provisioned", "status": "True", "reason": "X", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]}}));
    fixture.expect("team", "a", ("Granted", "Success"));
    let mut fresh = self::fixture();
    fresh.unreachable.insert(cluster_of(&fresh, "own")["uid"].as_str().expect("a UID").to_owned());
    fresh.store.put(access("team", "a", json!({"requestRef": {"name": "own"}, "permissions": []})));
    fresh.expect("team", "a", ("Pending", "NoAdminAccess"));
}

#[test]
fn unenforced_prefixes_block_only_new_access() {
    let mut fixture = fixture();
    fixture.store.put(access("team", "a", json!({"requestRef": {"name": "own"}, "permissions": []})));
    let decide = |fixture: &mut Fixture| {
        fixture.scheduler.observe(&fixture.store, usize::MAX);
        let object = fixture.store.get("AccessRequest", "team", "a").expect("exists").clone();
        let request = serde_json::from_value(object).expect("an AccessRequest");
        let observed = AccessObserved {
            request: &request,
            inside: RemoteObservation::Unguarded(AccessReason::PrefixNotEnforced, "its API server is too old"),
            secret: None,
            looked: None,
            now: fixture.store.time(),
            token_lifetime_secs: 3600,
        };
        decide_access(&fixture.scheduler.index, &observed)
    };
    let AccessPlan::WriteStatus(write) = decide(&mut fixture) else { panic!("expected a status write") };
    fixture.store.apply(&write).expect("no concurrent writes");
    let status = fixture.store.get("AccessRequest", "team", "a").expect("exists")["status"].clone();
    assert_eq!((&status["status"], &status["reason"]), (&json!("Pending"), &json!("PrefixNotEnforced")));
    let message = status["message"].as_str().expect("a message");
    assert!(message.contains("to shared Cluster") && message.ends_with(": its API server is too old"), "{message}");
    assert!(matches!(decide(&mut fixture), AccessPlan::Done { .. }), "the status is written once");
    fixture.expect("team", "a", ("Granted", "Success"));
    assert!(matches!(decide(&mut fixture), AccessPlan::Done { .. }), "existing access is kept");
}

#[test]
fn narrows_permissions_while_prefixes_are_unenforced() {
    let initial = json!([{"apiGroups": [""], "resources": ["pods", "secrets"], "verbs": ["get", "list"]}]);
    for (namespace, requested, expect, observed) in [
        ("foo-a", pods(&["get"]), vec!["foo-a: pods get"], 2),
        ("foo-a", json!([]), vec![], 2),
        ("foo-b", pods(&["get"]), vec![], 1),
        // Removed permissions are revoked, added ones are withheld, and the intersection stays.
        ("foo-a", pods(&["get", "watch"]), vec!["foo-a: pods get"], 1),
        ("foo-a", pods(&["*"]), vec!["foo-a: pods get", "foo-a: pods list"], 1),
        ("foo-a", json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]), vec![], 1),
    ] {
        let mut fixture = fixture();
        let permissions = |namespace: &str, rules: &Value| json!([{"namespace": namespace, "rules": rules}]);
        let spec = json!({"requestRef": {"name": "shared"}, "permissions": permissions("foo-a", &initial)});
        fixture.store.put(access("team", "a", spec));
        fixture.expect("team", "a", ("Granted", "Success"));
        let uid = cluster_of(&fixture, "shared")["uid"].as_str().expect("a UID").to_owned();
        fixture.unenforced = true;
        let patch = json!({"metadata": {"generation": 2}, "spec": {"permissions": permissions(namespace, &requested)}});
        fixture.store.edit("AccessRequest", "team", "a", &patch);
        let status = fixture.expect("team", "a", ("Granted", "Success"));
        let effective_permissions = |fixture: &Fixture| {
            let effective_permissions = fixture.effective(&uid).into_iter().flat_map(|(namespace, rule)| {
                let describe = |rule: PolicyRule| format!("{namespace}: {} {}", rule.resources[0], rule.verbs[0]);
                rule.break_down().map(describe).collect::<Vec<_>>()
            });
            effective_permissions.collect::<std::collections::BTreeSet<_>>().into_iter().collect::<Vec<_>>()
        };
        assert_eq!(effective_permissions(&fixture), expect, "{namespace} {requested}");
        assert_eq!(status["observedGeneration"], observed, "{namespace} {requested}: only applied generations count");
        fixture.unenforced = false;
        let status = fixture.expect("team", "a", ("Granted", "Success"));
        assert_eq!(status["observedGeneration"], 2);
        let rules = requested.as_array().expect("a list").iter().map(rule_of);
        let all: Vec<String> = rules
            .flat_map(|rule| rule.break_down().collect::<Vec<_>>())
            .map(|rule| format!("{namespace}: {} {}", rule.resources[0], rule.verbs[0]))
            .collect();
        assert_eq!(effective_permissions(&fixture), all);
    }
}

#[test]
fn expires_after_ttl_until_spec_changes() {
    let mut fixture = fixture();
    fixture.store.put(access("team", "a", json!({"requestRef": {"name": "own"}, "ttl": "5m", "permissions": []})));
    let end = fixture.run("team", "a").expect("an expiry time");
    assert_eq!(end.as_second(), fixture.store.now + 300);
    assert!(fixture.actions.contains(&"mint 300".to_owned()), "no token outlives the access: {:?}", fixture.actions);
    assert_eq!(fixture.status("team", "a")["access"]["notAfter"], json!(end.to_string()));
    fixture.store.now = end.as_second();
    fixture.expect("team", "a", ("Denied", "Expired"));
    assert!(fixture.secrets.is_empty());
    fixture.store.now += 10_000;
    fixture.expect("team", "a", ("Denied", "Expired"));
    fixture.store.edit("AccessRequest", "team", "a", &json!({"metadata": {"generation": 2}, "spec": {"ttl": "6m"}}));
    fixture.expect("team", "a", ("Granted", "Success"));
}

#[test]
fn recreated_cluster_request_gets_new_credentials() {
    let mut fixture = fixture();
    fixture.store.put(access("team", "a", json!({"requestRef": {"name": "own"}, "permissions": []})));
    fixture.expect("team", "a", ("Granted", "Success"));
    let first = cluster_of(&fixture, "own")["uid"].clone();
    fixture.store.delete(&("ClusterRequest".to_owned(), ObjectKey::new("team", "own")));
    fixture.converge_requests();
    assert!(fixture.store.get("ClusterRequest", "team", "own").is_some(), "waits for the access");
    fixture.expect("team", "a", ("Pending", "RequestNotFound"));
    fixture.converge_requests();
    assert!(fixture.store.get("ClusterRequest", "team", "own").is_none());
    fixture.store.put(request("team", "own", json!({"purposes": ["mcp"]})));
    fixture.converge_requests();
    fixture.expect("team", "a", ("Pending", "ClusterNotReady"));
    fixture.store.provision();
    fixture.converge_requests();
    let status = fixture.expect("team", "a", ("Granted", "Success"));
    assert_ne!(status["access"]["clusterUID"], first, "a new Cluster, and new credentials");
}

#[test]
fn forged_grant_gives_no_access() {
    let mut fixture = fixture();
    let victim = cluster_of(&fixture, "own");
    fixture.store.put(request("guest", "mine", json!({"purposes": ["nope"]})));
    fixture.converge_requests();
    let uid = fixture.store.get("ClusterRequest", "guest", "mine").expect("exists")["metadata"]["uid"].clone();
    fixture.store.put(json!({"apiVersion": "cluster.openmcp.cloud/v1", "kind": "ClusterRequestGrant",
        "metadata": {"name": "mine", "namespace": "guest"},
        "spec": {"clusterRef": victim, "requestUID": uid, "resolved": {"purposes": ["mcp"], "dedicated": true}}}));
    fixture.store.put(access(
        "guest",
        "a",
        json!({"requestRef": {"name": "mine"}, "permissions": [{"rules": pods(&["*"])}]}),
    ));
    fixture.expect("guest", "a", ("Pending", "RequestNotGranted"));
    assert!(fixture.remote.is_empty());
}

fn subset(values: &'static [&'static str]) -> impl Strategy<Value = Vec<String>> {
    prop::collection::btree_set(prop::sample::select(values), 1..3)
        .prop_map(|set| set.into_iter().map(str::to_owned).collect())
}

fn rules() -> impl Strategy<Value = Value> {
    let rule =
        (subset(&["", "apps", "*"]), subset(&["pods", "secrets", "*"]), subset(&["get", "list", "*"]), any::<bool>());
    let rule = rule.prop_map(|(groups, resources, verbs, prefixed)| {
        json!({"apiGroups": groups, "resources": resources, "verbs": verbs,
            "scope": if prefixed { "PrefixedNamespaces" } else { "Any" }})
    });
    prop::collection::vec(rule, 0..3).prop_map(|rules| json!(rules))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn permissions_never_exceed_request_or_ceiling(
        requested in prop::collection::vec((prop::option::of(prop::sample::select(&["foo-a", "bar-b"][..])), rules()), 0..3),
        ceiling in prop::option::of(rules()),
        raised in prop::option::of(rules()),
    ) {
        let mut store = landscape();
        store.put(purpose("p", json!({"permissionCeiling": ceiling})));
        store.put(request("team", "r", json!({"purposes": ["p"], "prefix": "foo-"})));
        let mut fixture = Fixture::new(store);
        let uid = cluster_of(&fixture, "r")["uid"].as_str().expect("a UID").to_owned();
        for name in ["foo-a", "bar-b"] {
            let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "uid": name}});
            let id = ("Namespace".to_owned(), ObjectKey::cluster_wide(name));
            fixture.remote.entry(uid.clone()).or_default().insert(id, object);
        }
        let permissions: Vec<Value> = requested.iter().map(|(namespace, rules)| {
            let mut rules = rules.clone();
            for rule in rules.as_array_mut().expect("a list") {
                rule.as_object_mut().expect("a rule").remove("scope");
            }
            match namespace {
                Some(namespace) => json!({"namespace": namespace, "rules": rules}),
                None => json!({"rules": rules}),
            }
        }).collect();
        fixture.store.put(access("team", "a", json!({"requestRef": {"name": "r"}, "permissions": permissions})));
        for ceiling in [ceiling, raised] {
            fixture.store.edit("Purpose", "", "p", &json!({"spec": {"permissionCeiling": ceiling}}));
            fixture.run("team", "a");
            for (namespace, rule) in fixture.effective(&uid) {
                let requested_rules: Vec<PolicyRule> = permissions.iter()
                    .filter(|permission| permission["namespace"].as_str().unwrap_or_default() == namespace)
                    .flat_map(|permission| permission["rules"].as_array().cloned().unwrap_or_default())
                    .map(|rule| rule_of(&rule)).collect();
                prop_assert!(uncovered(&requested_rules, std::slice::from_ref(&rule)).is_empty(), "{rule} was not requested");
                if let Some(ceiling) = &ceiling {
                    let permitted: Vec<PolicyRule> = ceiling.as_array().into_iter().flatten()
                        .filter(|rule| rule["scope"] == "Any" || namespace.starts_with("foo-"))
                        .map(rule_of).collect();
                    prop_assert!(uncovered(&permitted, std::slice::from_ref(&rule)).is_empty(), "{rule} exceeds the ceiling in {namespace:?}");
                }
            }
            let granted = fixture.status("team", "a")["status"] == "Granted";
            prop_assert_eq!(granted, fixture.secrets.len() == 1);
            prop_assert!(granted || fixture.effective(&uid).is_empty());
        }
    }
}

#[test]
fn prefix_used_by_foreign_objects_blocks_access() {
    let mut fixture = fixture();
    let cluster_ref = cluster_of(&fixture, "shared");
    let text = |field: &str| cluster_ref[field].as_str().expect("a string").to_owned();
    let (key, uid) = (ObjectKey::new(text("namespace"), text("name")), text("uid"));
    let allowed = |fixture: &Fixture, user: &str| {
        let names = names_allowed(&fixture.scheduler.index, &key, &uid, &format!("system:serviceaccount:{user}"));
        let table = table(&fixture.scheduler.index, &key, &uid).table().expect("the Cluster is shared");
        assert_eq!(table.is_empty(), names == NamesAllowed::Any, "{user}");
        names
    };
    let namespace =
        |name: &str| (("Namespace".to_owned(), ObjectKey::new("", name)), json!({"metadata": {"name": name}}));
    let (id, foreign) = namespace("foo-other");
    fixture.remote.entry(uid.clone()).or_default().insert(id.clone(), foreign);
    let requested =
        json!({"requestRef": {"name": "shared"}, "permissions": [{"namespace": "foo-a", "rules": pods(&["get"])}]});
    fixture.store.put(access("team", "a", requested.clone()));
    let status = fixture.expect("team", "a", ("Pending", "PrefixTaken"));
    let message = status["message"].as_str().expect("a message");
    assert!(message.contains("kind Namespace") && message.contains("\"foo-\""), "{message}");
    assert!(!message.contains("foo-other"), "the object name must not leak: {message}");
    assert_eq!(fixture.remote[&uid].len(), 1, "nothing was created");
    assert_eq!(allowed(&fixture, "foo-other:default"), NamesAllowed::Any, "existing ServiceAccounts are unrestricted");

    fixture.remote.get_mut(&uid).expect("the target cluster").remove(&id);
    fixture.expect("team", "a", ("Granted", "Success"));
    assert!(matches!(allowed(&fixture, "foo-a:default"), NamesAllowed::Prefix { .. }));
    // From now on, objects with the prefix belong to the tenant.
    let (id, own) = namespace("foo-own");
    fixture.remote.get_mut(&uid).expect("the target cluster").insert(id, own);
    fixture.store.put(access("team", "b", requested.clone()));
    fixture.expect("team", "b", ("Granted", "Success"));

    // If the verification record is lost, as in a restore, granted access is kept and the record is restored.
    let stored_tenants = |fixture: &Fixture| {
        let cluster = fixture.store.get("Cluster", &key.namespace, &key.name).expect("exists");
        cluster["spec"]["tenants"].clone()
    };
    let mut tenants = stored_tenants(&fixture);
    tenants[0]["unseen"] = json!(true);
    fixture.store.edit("Cluster", &key.namespace, &key.name, &json!({"spec": {"tenants": tenants.clone()}}));
    fixture.drift_checks.clear();
    let actions = fixture.actions.len();
    fixture.expect("team", "a", ("Granted", "Success"));
    let deletions = fixture.actions[actions..].iter().filter(|action| action.starts_with("delete")).collect::<Vec<_>>();
    assert!(deletions.is_empty(), "{deletions:?}");
    assert_eq!(stored_tenants(&fixture)[0]["unseen"], Value::Null);

    // A request that was not granted yet waits until the objects are labeled with their tenant.
    fixture.store.edit("Cluster", &key.namespace, &key.name, &json!({"spec": {"tenants": tenants.clone()}}));
    fixture.store.put(access("team", "c", requested));
    fixture.expect("team", "c", ("Pending", "PrefixTaken"));
    let own = fixture.remote.get_mut(&uid).expect("the target cluster").values_mut();
    own.filter(|object| object["metadata"]["name"] == "foo-own" || object["metadata"]["name"] == "foo-a").for_each(
        |object| object["metadata"]["labels"] = json!({"cluster.openmcp.cloud/tenant": tenants[0]["requestUID"]}),
    );
    fixture.expect("team", "c", ("Granted", "Success"));
}
