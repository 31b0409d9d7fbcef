//! Tests for platform-managed OIDC access, which binds only the requesting user.

use serde_json::{Value, json};

use super::fixture::{Fixture, access, cluster_of, fixture, pods};

/// Returns a fixture whose profile has the given issuer and access types.
fn fixture_with_issuer(issuer: Value, types: Value) -> Fixture {
    let mut fixture = fixture();
    let mut provider = fixture.store.get("ClusterProvider", "", "local").expect("exists").clone();
    for (name, value) in [("oidc", issuer), ("accessTypes", types)] {
        if !value.is_null() {
            provider["status"]["profiles"][0][name] = value;
        }
    }
    fixture.store.put(provider);
    fixture
}

fn issuer() -> Value {
    json!({"issuer": "https://issuer.example.com", "clientID": "clusters", "usernamePrefix": "oidc:"})
}

fn request_access(fixture: &mut Fixture, type_: &str, user: &str) {
    fixture.store.put(access(
        "team",
        "a",
        json!({"requestRef": {"name": "own"}, "type": type_, "requestedBy": {"username": user, "groups": ["staff"]},
            "permissions": [{"namespace": "x", "rules": pods(&["get"])}]}),
    ));
}

#[test]
fn grants_only_supported_access_types() {
    let both = json!(["Token", "OIDC"]);
    let denied = ("Denied", "AccessTypeNotSupported");
    let granted = ("Granted", "Success");
    let issuer_with = |name: &str, value: &str| {
        let mut issuer = issuer();
        issuer[name] = json!(value);
        issuer
    };
    for (profile, types, requested, user, expect) in [
        (Value::Null, Value::Null, "Token", "jane", granted),
        (Value::Null, Value::Null, "OIDC", "jane", denied),
        (issuer(), Value::Null, "OIDC", "jane", denied),
        (issuer(), json!(["Token"]), "OIDC", "jane", denied),
        (issuer(), json!(["OIDC"]), "Token", "jane", denied),
        (Value::Null, both.clone(), "OIDC", "jane", denied),
        (issuer(), both.clone(), "OIDC", "jane", granted),
        (issuer(), both.clone(), "Token", "jane", granted),
        (issuer(), both.clone(), "OIDC", "", denied),
        (issuer(), both.clone(), "OIDC", "system:serviceaccount:team:bot", denied),
        (issuer_with("usernamePrefix", ""), both.clone(), "OIDC", "system:admin", denied),
        (issuer_with("usernamePrefix", "system:"), both.clone(), "OIDC", "jane", denied),
        (issuer_with("usernamePrefix", ""), both.clone(), "OIDC", "jane", granted),
        (issuer_with("requesterPrefix", "sso:"), both.clone(), "OIDC", "jane", denied),
        (issuer_with("requesterPrefix", "sso:"), both.clone(), "OIDC", "sso:", denied),
        (issuer_with("requesterPrefix", "sso:"), both.clone(), "OIDC", "sso:system:admin", denied),
        (issuer_with("requesterPrefix", "sso:"), both.clone(), "OIDC", "sso:jane", granted),
    ] {
        let mut fixture = fixture_with_issuer(profile.clone(), types.clone());
        request_access(&mut fixture, requested, user);
        let status = fixture.expect("team", "a", expect);
        if expect == granted {
            assert_eq!(status["access"]["type"], requested, "the granted type must match the request");
        } else {
            assert!(fixture.remote.is_empty() && fixture.secrets.is_empty(), "{profile} {types} {requested} {user:?}");
        }
    }
}

#[test]
fn binds_the_requester_but_no_groups() {
    let mut fixture = fixture_with_issuer(issuer(), json!(["OIDC"]));
    request_access(&mut fixture, "OIDC", "jane");
    let status = fixture.expect("team", "a", ("Granted", "Success"));
    assert!(status["access"].get("notAfter").is_none(), "OIDC access does not expire: {status}");
    let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
    let objects = &fixture.remote[&uid];
    let subjects: Vec<&Value> = objects.values().filter_map(|object| object.get("subjects")).collect();
    assert_eq!(subjects, [&json!([{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "oidc:jane"}])]);
    assert!(objects.keys().all(|(kind, key)| kind != "ServiceAccount" && key.name != "allot-access"), "{objects:?}");
    fixture.store.delete(&("AccessRequest".to_owned(), allotment_core::write::ObjectKey::new("team", "a")));
    fixture.run("team", "a");
    let remaining: Vec<&str> = fixture.remote[&uid].keys().map(|namespace| namespace.0.as_str()).collect();
    assert_eq!(remaining, ["Namespace"], "only the namespace remains");
    assert!(fixture.secrets.is_empty());
}

#[test]
fn reports_the_bound_user_and_reads_a_hyphen_as_no_prefix() {
    for (prefix, user) in [("-", "jane"), ("https://issuer.example.com#", "https://issuer.example.com#jane")] {
        let mut issuer = issuer();
        issuer["usernamePrefix"] = json!(prefix);
        let mut fixture = fixture_with_issuer(issuer, json!(["OIDC"]));
        request_access(&mut fixture, "OIDC", "jane");
        let status = fixture.expect("team", "a", ("Granted", "Success"));
        assert_eq!(status["message"], format!("Cluster is ready; the permissions are bound to user {user:?}"));
        let objects = fixture.remote.values().flat_map(|objects| objects.values());
        let bound: Vec<&Value> = objects.filter_map(|object| object.pointer("/subjects/0/name")).collect();
        assert_eq!(bound, [user]);
    }
}

#[test]
fn changing_type_replaces_identity_and_secret() {
    let mut fixture = fixture_with_issuer(issuer(), json!(["Token", "OIDC"]));
    request_access(&mut fixture, "Token", "jane");
    fixture.expect("team", "a", ("Granted", "Success"));
    for (type_, secret_action) in [("OIDC", "describe"), ("Token", "mint 500")] {
        let before = fixture.actions.len();
        let generation =
            fixture.store.get("AccessRequest", "team", "a").expect("exists")["metadata"]["generation"].clone();
        let generation = generation.as_i64().expect("a number") + 1;
        let patch = json!({"metadata": {"generation": generation}, "spec": {"type": type_}});
        fixture.store.edit("AccessRequest", "team", "a", &patch);
        let status = fixture.expect("team", "a", ("Granted", "Success"));
        assert_eq!(status["access"]["type"], type_);
        let actions = &fixture.actions[before..];
        let position = |expected: &str| actions.iter().position(|action| action == expected);
        assert!(
            position("delete Secret") < position(secret_action) && position("delete Secret").is_some(),
            "{actions:?}"
        );
        assert_eq!(actions.iter().any(|action| action == "delete ServiceAccount"), type_ == "OIDC", "{actions:?}");
        assert_eq!(fixture.secrets.len(), 1);
    }
}

#[test]
fn updates_issuer_and_keeps_it_when_unpublished() {
    let mut fixture = fixture_with_issuer(issuer(), json!(["OIDC"]));
    request_access(&mut fixture, "OIDC", "jane");
    fixture.expect("team", "a", ("Granted", "Success"));
    let mut provider = fixture.store.get("ClusterProvider", "", "local").expect("exists").clone();
    provider["status"]["profiles"][0]["oidc"]["issuer"] = json!("https://other.example.com");
    fixture.store.put(provider.clone());
    fixture.expect("team", "a", ("Granted", "Success"));
    let issuers: Vec<_> = fixture.secrets.values().filter_map(|secret| secret.issuer.clone()).collect();
    assert_eq!(issuers, [("https://other.example.com".to_owned(), "clusters".to_owned())]);
    let before = (fixture.remote.clone(), fixture.secrets.clone());
    provider["status"]["profiles"] = json!([]);
    fixture.store.put(provider);
    fixture.expect("team", "a", ("Granted", "Success"));
    fixture.store.edit("AccessRequest", "team", "a", &json!({"status": null}));
    fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!((fixture.remote.clone(), fixture.secrets.clone()), before);
}

#[test]
fn drift_check_updates_endpoint_in_secret() {
    for (type_, secret_action) in [("Token", "mint 500"), ("OIDC", "describe")] {
        let mut fixture = fixture_with_issuer(issuer(), json!(["Token", "OIDC"]));
        request_access(&mut fixture, type_, "jane");
        fixture.expect("team", "a", ("Granted", "Success"));
        let before = fixture.actions.len();
        fixture.endpoint = "moved".to_owned();
        // Force a drift check. The token would be renewed (400 s) before the next regular one (600 s).
        fixture.drift_checks.clear();
        fixture.expect("team", "a", ("Granted", "Success"));
        assert_eq!(fixture.actions[before..], [secret_action], "{type_}");
        assert!(fixture.secrets.values().all(|secret| secret.endpoint == "moved"));
        let requeue_at = fixture.run("team", "a").expect("a requeue time");
        assert_eq!(fixture.actions.len(), before + 1, "written once");
        assert!(requeue_at.as_second() <= fixture.store.now + 600);
    }
}

#[test]
fn updates_scopes_and_keeps_them_when_unpublished() {
    let mut fixture = fixture_with_issuer(issuer(), json!(["OIDC"]));
    request_access(&mut fixture, "OIDC", "jane");
    fixture.expect("team", "a", ("Granted", "Success"));
    let mut provider = fixture.store.get("ClusterProvider", "", "local").expect("exists").clone();
    provider["status"]["profiles"][0]["oidc"]["extraScopes"] = json!(["email", "groups"]);
    fixture.store.put(provider);
    fixture.expect("team", "a", ("Granted", "Success"));
    let scopes = |fixture: &Fixture| fixture.secrets.values().next().expect("exists").extra_scopes.clone();
    assert_eq!(scopes(&fixture), ["email", "groups"]);
    withdraw(&mut fixture);
    fixture.endpoint = "moved".to_owned();
    fixture.drift_checks.clear();
    fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!(scopes(&fixture), ["email", "groups"]);
    assert!(fixture.secrets.values().all(|secret| secret.endpoint == "moved"));
}

/// Unpublishes the profile.
fn withdraw(fixture: &mut Fixture) {
    let mut provider = fixture.store.get("ClusterProvider", "", "local").expect("exists").clone();
    provider["status"]["profiles"] = json!([]);
    fixture.store.put(provider);
}

fn edit(fixture: &mut Fixture, generation: i64, spec: &Value) {
    let patch = json!({"metadata": {"generation": generation}, "spec": spec});
    fixture.store.edit("AccessRequest", "team", "a", &patch);
}

#[test]
fn applies_spec_changes_while_profile_is_unpublished() {
    let permission = |namespace: &str, verbs: &[&str]| json!({"namespace": namespace, "rules": pods(verbs)});
    for (requested, expect) in [
        (json!([permission("x", &["list"])]), vec!["x list"]),
        (json!([permission("y", &["get"])]), vec!["y get"]),
        (json!([permission("x", &["get", "list", "watch"])]), vec!["x get", "x list", "x watch"]),
        (json!([]), vec![]),
    ] {
        let mut fixture = fixture_with_issuer(issuer(), json!(["OIDC"]));
        request_access(&mut fixture, "OIDC", "jane");
        edit(&mut fixture, 1, &json!({"permissions": [permission("x", &["get", "list"])]}));
        fixture.expect("team", "a", ("Granted", "Success"));
        withdraw(&mut fixture);
        edit(&mut fixture, 2, &json!({ "permissions": requested }));
        let status = fixture.expect("team", "a", ("Granted", "Success"));
        assert_eq!(status["observedGeneration"], 2);
        let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
        let permissions: Vec<String> = fixture
            .effective(&uid)
            .into_iter()
            .flat_map(|(namespace, rule)| rule.verbs.into_iter().map(move |verb| format!("{namespace} {verb}")))
            .collect();
        assert_eq!(permissions, expect, "{requested}");
        let users = fixture.remote[&uid].values().filter_map(|object| object.get("subjects"));
        assert!(users.into_iter().all(|subjects| subjects[0]["name"] == "oidc:jane"), "no other user is bound");
    }
}

#[test]
fn switching_to_unknown_issuer_revokes_access() {
    let mut fixture = fixture_with_issuer(issuer(), json!(["Token", "OIDC"]));
    request_access(&mut fixture, "Token", "jane");
    fixture.expect("team", "a", ("Granted", "Success"));
    withdraw(&mut fixture);
    edit(&mut fixture, 2, &json!({"type": "OIDC"}));
    let status = fixture.expect("team", "a", ("Denied", "AccessTypeNotSupported"));
    assert!(status.get("access").is_none() && fixture.secrets.is_empty(), "{status}");
    let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
    let remaining: Vec<&str> =
        fixture.remote[&uid].keys().map(|namespace| namespace.0.as_str()).filter(|kind| *kind != "Namespace").collect();
    assert!(remaining.is_empty(), "{remaining:?}");
}

#[test]
fn does_not_report_unapplied_changes_as_granted() {
    let mut fixture = fixture_with_issuer(issuer(), json!(["OIDC"]));
    request_access(&mut fixture, "OIDC", "jane");
    fixture.expect("team", "a", ("Granted", "Success"));
    withdraw(&mut fixture);
    let uid = cluster_of(&fixture, "own")["uid"].as_str().expect("a UID").to_owned();
    fixture.unreachable.insert(uid.clone());
    edit(&mut fixture, 2, &json!({"permissions": []}));
    let status = fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!(status["observedGeneration"], 1, "generation 2 was not applied");
    fixture.store.edit("AccessRequest", "team", "a", &json!({"status": null}));
    fixture.expect("team", "a", ("Pending", "NoAdminAccess"));
    fixture.unreachable.clear();
    let status = fixture.expect("team", "a", ("Granted", "Success"));
    assert!(status["observedGeneration"] == 2 && fixture.effective(&uid).is_empty(), "{status}");
}

#[test]
fn denies_oidc_for_tenants_of_shared_clusters() {
    let mut fixture = fixture_with_issuer(issuer(), json!(["Token", "OIDC"]));
    let spec = json!({"requestRef": {"name": "shared"}, "type": "OIDC", "requestedBy": {"username": "jane"},
        "permissions": [{"namespace": "foo-x", "rules": pods(&["get"])}]});
    fixture.store.put(access("team", "a", spec));
    let status = fixture.expect("team", "a", ("Denied", "AccessTypeNotSupported"));
    assert!(status["message"].as_str().is_some_and(|text| text.contains("prefix")), "{status}");
}
