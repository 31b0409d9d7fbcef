//! Tests for provider-managed access: approval, validation of the provider's response, and revocation.

use allotment_api::requests::AccessType;
use allotment_core::access::ObservedSecret;
use allotment_core::write::ObjectKey;
use allotment_machinery::rbac::{PolicyRule, uncovered};
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::fixture::{Fixture, access, cluster_of, fixture, pods, rule_of};
use crate::store::purpose;

const FINALIZER: &str = "access.cluster.openmcp.cloud/local";
const LABEL: &str = "cluster.openmcp.cloud/access-by";
const SECRET: &str = "cluster.openmcp.cloud/access-secret";
/// The lifetime of the fake provider's tokens.
const TOKEN_LIFETIME_SECS: i64 = 3600;

/// Contract violations to inject into the fake provider.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Faults {
    generation: i64,
    type_: Option<&'static str>,
    cluster: bool,
    secret: Option<&'static str>,
    empty: bool,
    exec_plugin: bool,
    no_access: bool,
    lifetime: Option<i64>,
}

/// Returns a fixture whose profile uses `accessBy: Provider`.
pub(super) fn delegated_fixture() -> Fixture {
    let mut fixture = fixture();
    let types = json!(["Token", "OIDC"]);
    edit_profile(&mut fixture, &json!({"accessBy": "Provider", "accessTypes": types}));
    fixture
}

pub(super) fn edit_profile(fixture: &mut Fixture, change: &Value) {
    let mut provider = fixture.store.get("ClusterProvider", "", "local").expect("exists").clone();
    let profile = &mut provider["status"]["profiles"][0];
    for (name, value) in change.as_object().expect("an object") {
        profile[name.as_str()] = value.clone();
    }
    fixture.store.put(provider);
}

fn set_ready(fixture: &mut Fixture, is_ready: bool) {
    let status = if is_ready {
        json!({"ready": true, "reason": "AllGood"})
    } else {
        json!({"ready": false, "reason": "HeartbeatMissed", "message": "Lease expired"})
    };
    fixture.store.edit("ClusterProvider", "", "local", &json!({ "status": status }));
}

fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let list = object["status"]["conditions"].as_array().map_or(&[][..], Vec::as_slice);
    list.iter().find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

/// Runs one reconcile of the fake provider on its cached, possibly stale, copy of the AccessRequest.
fn run_provider_on(fixture: &mut Fixture, cached: &Value, faults: Faults) {
    let (namespace, name) = ("team", cached["metadata"]["name"].as_str().expect("a name").to_owned());
    let Some(current) = fixture.store.get("AccessRequest", namespace, &name).cloned() else { return };
    if current["metadata"]["uid"] != cached["metadata"]["uid"] || cached["metadata"]["labels"][LABEL] != "local" {
        return;
    }
    let uid = cached["metadata"]["uid"].as_str().expect("a UID").to_owned();
    let target_uid =
        cached["metadata"]["annotations"]["cluster.openmcp.cloud/live-in"].as_str().unwrap_or_default().to_owned();
    let approved = condition(cached, "Approved");
    let is_approved = approved["status"] == "True"
        && approved["observedGeneration"] == cached["metadata"]["generation"]
        && cached["metadata"].get("deletionTimestamp").is_none();
    let finalizers = |object: &Value| object["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
    let has_finalizer = finalizers(&current).contains(&json!(FINALIZER));
    let generation = cached["metadata"]["generation"].as_i64().expect("a generation") + faults.generation;
    let report = |fixture: &mut Fixture, status: &str, access: Value| {
        let Some(current) = fixture.store.get("AccessRequest", namespace, &name) else { return };
        let mut conditions = current["status"]["conditions"].as_array().cloned().unwrap_or_default();
        conditions.retain(|condition| condition["type"] != "Provided");
        conditions.push(json!({"type": "Provided", "status": status, "reason": "Made", "message": "",
            "observedGeneration": generation, "lastTransitionTime": fixture.store.time().to_string()}));
        let patch = json!({"status": {"conditions": conditions, "access": access}});
        fixture.store.edit("AccessRequest", namespace, &name, &patch);
    };
    if !is_approved {
        if !has_finalizer {
            return;
        }
        for objects in fixture.remote.values_mut() {
            objects
                .retain(|_, object| object["metadata"]["labels"]["cluster.openmcp.cloud/access-request"] != json!(uid));
        }
        let secret_name = cached["metadata"]["annotations"][SECRET].as_str().unwrap_or_default();
        if let Some(secret) = fixture.secrets.get_mut(&ObjectKey::new(namespace, secret_name)) {
            secret.holds = None;
        }
        report(fixture, "False", Value::Null);
        let current = fixture.store.get("AccessRequest", namespace, &name).expect("exists").clone();
        let rest: Vec<Value> = finalizers(&current).into_iter().filter(|finalizer| finalizer != FINALIZER).collect();
        fixture.store.edit("AccessRequest", namespace, &name, &json!({"metadata": {"finalizers": rest}}));
        return;
    }
    if current["metadata"].get("deletionTimestamp").is_some() && !has_finalizer {
        return; // The API server rejects new finalizers on a terminating object.
    }
    if current["metadata"]["labels"][LABEL] != "local" && !has_finalizer {
        return; // Admission rejects the finalizer unless the request is delegated to this provider.
    }
    if !has_finalizer {
        let mut all = finalizers(&current);
        all.push(json!(FINALIZER));
        fixture.store.edit("AccessRequest", namespace, &name, &json!({"metadata": {"finalizers": all}}));
    }
    create_objects(fixture, cached, &uid, &target_uid);
    let lifetime = faults.lifetime.unwrap_or(TOKEN_LIFETIME_SECS);
    let type_ = faults.type_.unwrap_or_else(|| {
        cached["spec"]["type"].as_str().map_or("Token", |text| if text == "OIDC" { "OIDC" } else { "Token" })
    });
    let secret_name = cached["metadata"]["annotations"][SECRET].as_str().expect("set by the approval").to_owned();
    let secret = faults.secret.map_or(secret_name.clone(), str::to_owned);
    let end = Timestamp::from_second(fixture.store.now + lifetime).expect("a time");
    // The provider can update this Secret but cannot create one.
    if let Some(stored) = fixture.secrets.get_mut(&ObjectKey::new(namespace, secret_name)) {
        stored.holds = (!faults.empty).then_some(if type_ == "OIDC" { AccessType::Oidc } else { AccessType::Token });
        stored.fault = faults.exec_plugin.then(|| "it uses users[0].user.exec, which is not allowed".to_owned());
    }
    let cluster = if faults.cluster { "another".to_owned() } else { target_uid };
    let access_info =
        json!({"type": type_, "secretRef": {"name": secret}, "clusterUID": cluster, "notAfter": end.to_string()});
    report(fixture, "True", if faults.no_access { Value::Null } else { access_info });
}

/// Creates exactly the requested identity, roles and bindings in the target cluster.
fn create_objects(fixture: &mut Fixture, cached: &Value, uid: &str, target_uid: &str) {
    let remote = fixture.remote.entry(target_uid.to_owned()).or_default();
    let labels = json!({"cluster.openmcp.cloud/access-request": uid});
    remote.retain(|_, object| object["metadata"]["labels"] != labels);
    let name = format!("access-{uid}");
    let mut put = |kind: &str, namespace: &str, extra: Value| {
        let mut object =
            json!({"kind": kind, "metadata": {"name": name, "namespace": namespace, "labels": labels, "uid": name}});
        object.as_object_mut().expect("an object").extend(extra.as_object().expect("an object").clone());
        remote.insert((kind.to_owned(), ObjectKey::new(namespace, &name)), object);
    };
    put("ServiceAccount", "allot-access", json!({}));
    for permission in cached["spec"]["permissions"].as_array().into_iter().flatten() {
        let namespace = permission["namespace"].as_str().unwrap_or_default();
        let (role, binding) =
            if namespace.is_empty() { ("ClusterRole", "ClusterRoleBinding") } else { ("Role", "RoleBinding") };
        put(role, namespace, json!({"rules": permission["rules"]}));
        let subject = json!({"kind": "ServiceAccount", "namespace": "allot-access", "name": name});
        put(binding, namespace, json!({"roleRef": {"kind": role, "name": name}, "subjects": [subject]}));
    }
}

fn current(fixture: &Fixture) -> Value {
    fixture.store.get("AccessRequest", "team", "a").expect("exists").clone()
}

pub(super) fn run_provider(fixture: &mut Fixture) {
    let cached = current(fixture);
    run_provider_on(fixture, &cached, Faults::default());
}

fn request_access(fixture: &mut Fixture, extra: &Value) {
    let mut spec = json!({"requestRef": {"name": "own"}, "permissions": [{"namespace": "x", "rules": pods(&["get"])}]});
    spec.as_object_mut().expect("an object").extend(extra.as_object().expect("an object").clone());
    fixture.store.put(access("team", "a", spec));
}

fn target_uid(fixture: &Fixture) -> String {
    cluster_of(fixture, "own")["uid"].as_str().expect("a UID").to_owned()
}

#[test]
fn grants_only_after_approval_and_provider_response() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.expect("team", "a", ("Pending", "NotProvided"));
    let request = current(&fixture);
    assert_eq!(request["metadata"]["labels"][LABEL], "local");
    let approved = condition(&request, "Approved");
    assert_eq!((&approved["status"], &approved["observedGeneration"]), (&json!("True"), &json!(1)));
    assert!(
        fixture.actions.is_empty() && fixture.remote.is_empty(),
        "the platform must not create objects: {:?}",
        fixture.actions
    );
    let [role, binding] = fixture.provider_rbac.as_slice() else { panic!("{:?}", fixture.provider_rbac) };
    assert_eq!(
        role["rules"],
        json!([{"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["a-kubeconfig"],
            "verbs": ["get", "update", "patch"]}]),
        "the rule must be limited by name and must not allow create"
    );
    assert_eq!(request["metadata"]["annotations"][SECRET], "a-kubeconfig");
    let uid = request["metadata"]["uid"].as_str().expect("a UID");
    assert_eq!(binding["subjects"][0]["name"], "provider-local");
    assert_eq!(role["metadata"]["ownerReferences"][0]["uid"], uid, "the request owns the Role");
    run_provider(&mut fixture);
    let status = fixture.expect("team", "a", ("Granted", "Success"));
    assert_eq!(status["access"]["secretRef"]["name"], "a-kubeconfig", "the provider's status is preserved");
    assert_eq!(condition(&current(&fixture), "Ready")["status"], "True");
    let before = current(&fixture);
    let requeue_at = fixture.run("team", "a").expect("a requeue at token expiry");
    assert_eq!(requeue_at.as_second(), fixture.store.now + TOKEN_LIFETIME_SECS);
    assert_eq!(current(&fixture), before, "reconciling again must not write");
}

#[test]
fn rejects_responses_that_do_not_match_the_approval() {
    let good = Faults::default();
    for (faults, spec, expected) in [
        (Faults { generation: -1, ..good }, json!({}), "its last response was for generation 0"),
        (Faults { type_: Some("OIDC"), ..good }, json!({}), "type is OIDC, expected Token"),
        (Faults { type_: Some("Token"), ..good }, json!({"type": "OIDC"}), "type is Token, expected OIDC"),
        (Faults { cluster: true, ..good }, json!({}), "clusterUID does not match Cluster"),
        (Faults { secret: Some("other"), ..good }, json!({}), "is \"other\", expected \"a-kubeconfig\""),
        (Faults { empty: true, ..good }, json!({}), "Secret \"a-kubeconfig\" does not have"),
        (
            Faults { exec_plugin: true, ..good },
            json!({}),
            "key kubeconfig of Secret \"a-kubeconfig\" cannot be trusted: it uses",
        ),
        (Faults { exec_plugin: true, ..good }, json!({"type": "OIDC"}), "users[0].user.exec"),
        (Faults { no_access: true, ..good }, json!({}), "status.access is missing"),
        (Faults { lifetime: Some(0), ..good }, json!({}), "is in the past"),
        (Faults { lifetime: Some(600), ..good }, json!({"ttl": "5m"}), "is after the end of spec.ttl"),
        (Faults { lifetime: Some(300), ..good }, json!({"ttl": "5m"}), ""),
        (good, json!({"type": "OIDC"}), ""),
    ] {
        let mut fixture = delegated_fixture();
        request_access(&mut fixture, &spec);
        fixture.run("team", "a");
        let cached = current(&fixture);
        run_provider_on(&mut fixture, &cached, faults);
        let expect = if expected.is_empty() { ("Granted", "Success") } else { ("Pending", "NotProvided") };
        let status = fixture.expect("team", "a", expect);
        let message = status["message"].as_str().expect("a message");
        assert!(message.contains(expected), "{faults:?}: {message}");
    }
}

#[test]
fn provider_gets_no_access_to_foreign_secrets() {
    let secret = |owned: bool, opaque: bool| ObservedSecret {
        name: "a-kubeconfig".to_owned(),
        uid: "foreign".to_owned(),
        owned,
        opaque,
        cluster_uid: String::new(),
        holds: Some(AccessType::Token),
        endpoint: String::new(),
        labels: std::collections::BTreeMap::new(),
        fault: None,
        issuer: None,
        extra_scopes: Vec::new(),
        service_account_uid: String::new(),
        issued_at: Timestamp::UNIX_EPOCH,
        expires_at: Timestamp::MAX,
    };
    // For example, a Cluster API admin kubeconfig with the same name, or a ServiceAccount token Secret that claims to
    // be owned by the request.
    for foreign in [secret(false, true), secret(true, false)] {
        let mut fixture = delegated_fixture();
        fixture.secrets.insert(ObjectKey::new("team", "a-kubeconfig"), foreign.clone());
        request_access(&mut fixture, &json!({}));
        fixture.expect("team", "a", ("Pending", "NotProvided"));
        let other = format!("access-{}", current(&fixture)["metadata"]["uid"].as_str().expect("a UID"));
        assert_eq!(current(&fixture)["metadata"]["annotations"][SECRET], other);
        assert_eq!(fixture.provider_rbac[0]["rules"][0]["resourceNames"], json!([other]));
        run_provider(&mut fixture);
        let status = fixture.expect("team", "a", ("Granted", "Success"));
        assert_eq!(status["access"]["secretRef"]["name"], other);
        assert_eq!(fixture.secrets[&ObjectKey::new("team", "a-kubeconfig")], foreign);
    }
}

#[test]
fn recreates_deleted_secret() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.run("team", "a");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    fixture.secrets.clear();
    let status = fixture.expect("team", "a", ("Pending", "NotProvided"));
    assert!(
        status["message"].as_str().is_some_and(|text| text.contains("does not have the expected keys")),
        "{status}"
    );
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
}

#[test]
fn reports_denial_then_waits_for_revocation() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.run("team", "a");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    let old = current(&fixture);
    let lower = |rules: Value| purpose("mcp", json!({"dedicated": true, "permissionCeiling": rules}));
    fixture.store.put(lower(json!([])));
    let status = fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
    assert!(status.get("access").is_some(), "the provider needs status.access to revoke");
    assert_eq!(condition(&current(&fixture), "Approved")["status"], "False");
    let live_in = "cluster.openmcp.cloud/live-in";
    assert!(current(&fixture)["metadata"]["annotations"].get(live_in).is_some(), "the target stays recorded");
    // A provider with a stale cache provides the access again. The platform must ignore that.
    run_provider_on(&mut fixture, &old, Faults::default());
    fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
    run_provider(&mut fixture);
    let status = fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
    let now = current(&fixture);
    assert!(status.get("access").is_none() && now["metadata"]["labels"].get(LABEL).is_none(), "{now}");
    assert!(now["metadata"]["annotations"].get(live_in).is_none());
    assert!(fixture.secrets.is_empty() && fixture.effective(&target_uid(&fixture)).is_empty());
    fixture.store.put(lower(Value::Null));
    fixture.expect("team", "a", ("Pending", "NotProvided"));
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
}

#[test]
fn ignores_response_to_earlier_approval() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.run("team", "a");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    fixture.store.put(purpose("mcp", json!({"dedicated": true, "permissionCeiling": []})));
    fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
    fixture.store.put(purpose("mcp", json!({"dedicated": true})));
    // The provider may be halfway through revocation, so its old response must not count.
    fixture.expect("team", "a", ("Pending", "NotProvided"));
    assert_eq!(*condition(&current(&fixture), "Provided"), Value::Null);
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
}

#[test]
fn unresponsive_provider_does_not_block_deletion() {
    for (is_ready, timeout) in [(true, 60), (false, 10)] {
        let mut fixture = delegated_fixture();
        request_access(&mut fixture, &json!({}));
        fixture.run("team", "a");
        run_provider(&mut fixture);
        fixture.expect("team", "a", ("Granted", "Success"));
        set_ready(&mut fixture, is_ready);
        fixture.expect("team", "a", ("Granted", "Success"));
        fixture.store.delete(&("AccessRequest".to_owned(), ObjectKey::new("team", "a")));
        let requeue_at = fixture.run("team", "a").expect("a revocation deadline");
        assert_eq!(requeue_at.as_second(), fixture.store.now + timeout);
        assert!(fixture.actions.is_empty(), "{:?}", fixture.actions);
        fixture.store.now = requeue_at.as_second();
        fixture.run("team", "a");
        assert!(fixture.store.get("AccessRequest", "team", "a").is_none(), "a finalizer blocked the deletion");
        assert_eq!(fixture.actions, ["delete Secret", "leave behind"]);
    }
}

#[test]
fn forced_deletion_does_not_wait() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.run("team", "a");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    let force = json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}});
    fixture.store.edit("AccessRequest", "team", "a", &force);
    fixture.store.delete(&("AccessRequest".to_owned(), ObjectKey::new("team", "a")));
    fixture.run("team", "a");
    assert!(fixture.store.get("AccessRequest", "team", "a").is_none());
    assert_eq!(fixture.actions, ["delete Secret", "leave behind"]);
}

#[test]
fn recovered_provider_removes_leftovers() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.run("team", "a");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    set_ready(&mut fixture, false);
    fixture.store.put(purpose("mcp", json!({"dedicated": true, "permissionCeiling": []})));
    let requeue_at = fixture.run("team", "a").expect("a revocation deadline");
    fixture.store.now = requeue_at.as_second();
    let status = fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
    assert_eq!(fixture.actions, ["delete Secret", "leave behind"]);
    assert!(status.get("access").is_none(), "{status}");
    let request = current(&fixture);
    assert_eq!(request["metadata"]["labels"][LABEL], "local", "the provider finds it by its label");
    assert!(request["metadata"]["annotations"].get("cluster.openmcp.cloud/live-in").is_none(), "nothing waits for it");
    set_ready(&mut fixture, true);
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Denied", "ExceedsCeiling"));
    assert!(current(&fixture)["metadata"]["labels"].get(LABEL).is_none());
    assert!(fixture.effective(&target_uid(&fixture)).is_empty());
}

#[test]
fn reports_missing_or_unready_provider() {
    for (change, expected) in [("gone", "which does not exist"), ("silent", "HeartbeatMissed")] {
        let mut fixture = delegated_fixture();
        request_access(&mut fixture, &json!({}));
        fixture.expect("team", "a", ("Pending", "NotProvided"));
        match change {
            "gone" => fixture.store.delete(&("ClusterProvider".to_owned(), ObjectKey::cluster_wide("local"))),
            _ => set_ready(&mut fixture, false),
        }
        let status = fixture.expect("team", "a", ("Pending", "NotProvided"));
        assert!(status["message"].as_str().is_some_and(|text| text.contains(expected)), "{status}");
    }
}

#[test]
fn changing_access_by_revokes_previous_access_first() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.run("team", "a");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    edit_profile(&mut fixture, &json!({"accessBy": "Platform"}));
    fixture.expect("team", "a", ("Pending", "NotProvided"));
    assert!(fixture.actions.is_empty(), "the platform must wait for revocation: {:?}", fixture.actions);
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    assert!(fixture.actions.iter().any(|action| action.starts_with("mint")), "{:?}", fixture.actions);
    edit_profile(&mut fixture, &json!({"accessBy": "Provider"}));
    fixture.expect("team", "a", ("Pending", "NotProvided"));
    assert!(fixture.effective(&target_uid(&fixture)).is_empty(), "revocation precedes delegation");
    let holds: Vec<_> = fixture.secrets.values().map(|secret| secret.holds).collect();
    assert_eq!(holds, [None], "the provider gets an empty Secret");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
}

#[test]
fn rebuilds_wiped_status_without_revoking() {
    let mut fixture = delegated_fixture();
    request_access(&mut fixture, &json!({}));
    fixture.run("team", "a");
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
    let before = fixture.effective(&target_uid(&fixture));
    fixture.store.edit("AccessRequest", "team", "a", &json!({"status": null}));
    fixture.expect("team", "a", ("Pending", "NotProvided"));
    assert_eq!(fixture.effective(&target_uid(&fixture)), before);
    run_provider(&mut fixture);
    fixture.expect("team", "a", ("Granted", "Success"));
}

#[derive(Clone, Debug)]
enum Step {
    Platform,
    Provider { lag: usize },
    Permissions(usize),
    Ceiling(Option<usize>),
    Type(&'static str),
    Wipe,
    Wait(i64),
    Unready(bool),
    Delete,
    Forge,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => Just(Step::Platform),
        4 => (0..4_usize).prop_map(|lag| Step::Provider { lag }),
        1 => (0..3_usize).prop_map(Step::Permissions),
        2 => prop::option::of(0..3_usize).prop_map(Step::Ceiling),
        1 => prop::sample::select(&["Token", "OIDC"][..]).prop_map(Step::Type),
        1 => Just(Step::Wipe),
        1 => (1..90_i64).prop_map(Step::Wait),
        1 => any::<bool>().prop_map(Step::Unready),
        1 => Just(Step::Delete),
        1 => Just(Step::Forge),
    ];
    prop::collection::vec(step, 1..40)
}

fn verbs(index: usize) -> Value {
    pods([&["get"][..], &["get", "list"], &["*"]][index])
}

fn ceiling_of(fixture: &Fixture) -> Option<Vec<PolicyRule>> {
    let ceiling = &fixture.store.get("Purpose", "", "mcp").expect("exists")["spec"]["permissionCeiling"];
    ceiling.as_array().map(|rules| rules.iter().map(rule_of).collect())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    #[test]
    fn access_never_exceeds_or_outlives_approval(steps in steps()) {
        let mut fixture = delegated_fixture();
        request_access(&mut fixture, &json!({}));
        let target_uid = target_uid(&fixture);
        let mut cached: Vec<Value> = Vec::new();
        let mut provider_runs = 0;
        for step in &steps {
            let stored = fixture.store.get("AccessRequest", "team", "a").cloned();
            cached.extend(stored.clone());
            match step {
                Step::Platform => _ = fixture.run("team", "a"),
                Step::Provider { lag } => {
                    if let Some(old) = cached.len().checked_sub(lag + 1).and_then(|at| cached.get(at)).cloned() {
                        run_provider_on(&mut fixture, &old, Faults::default());
                        provider_runs += 1;
                    }
                }
                Step::Ceiling(ceiling) => {
                    let rules = ceiling.map_or(Value::Null, verbs);
                    fixture.store.edit("Purpose", "", "mcp", &json!({"spec": {"permissionCeiling": rules}}));
                }
                Step::Wait(seconds) => fixture.store.now += seconds,
                Step::Unready(unready) => set_ready(&mut fixture, !unready),
                Step::Permissions(_) | Step::Type(_) | Step::Wipe | Step::Delete | Step::Forge if stored.is_none() => {}
                Step::Permissions(index) => {
                    let generation = stored.map_or(1, |it| it["metadata"]["generation"].as_i64().unwrap_or(1) + 1);
                    let permissions = json!([{"namespace": "x", "rules": verbs(*index)}]);
                    let patch = json!({"metadata": {"generation": generation}, "spec": {"permissions": permissions}});
                    fixture.store.edit("AccessRequest", "team", "a", &patch);
                }
                Step::Type(type_) => {
                    let generation = stored.map_or(1, |it| it["metadata"]["generation"].as_i64().unwrap_or(1) + 1);
                    let patch = json!({"metadata": {"generation": generation}, "spec": {"type": type_}});
                    fixture.store.edit("AccessRequest", "team", "a", &patch);
                }
                Step::Wipe => fixture.store.edit("AccessRequest", "team", "a", &json!({"status": null})),
                Step::Delete => fixture.store.delete(&("AccessRequest".to_owned(), ObjectKey::new("team", "a"))),
                Step::Forge => {
                    // Forge a granted status, as if admission had accepted it.
                    let forged = |kind: &str| json!({"type": kind, "status": "True", "reason": "Success", "message": "",
                        "observedGeneration": 1, "lastTransitionTime": "2026-01-01T00:00:00Z"});
                    let access = json!({"type": "Token", "secretRef": {"name": "foreign"}, "clusterUID": target_uid,
                        "notAfter": "2099-01-01T00:00:00Z"});
                    let status = json!({"status": "Granted", "reason": "Success", "access": access,
                        "conditions": [forged("Ready"), forged("Approved"), forged("Provided")]});
                    fixture.store.edit("AccessRequest", "team", "a", &json!({ "status": status }));
                }
            }
            if matches!(step, Step::Platform) && let Some(object) = fixture.store.get("AccessRequest", "team", "a") {
                let granted = object["status"]["status"] == "Granted";
                let named = object["status"]["access"]["secretRef"]["name"].as_str().unwrap_or_default();
                let owned = fixture.secrets.get(&ObjectKey::new("team", named)).is_some_and(|secret| secret.owned);
                prop_assert!(!granted || (provider_runs > 0 && owned), "granted without a provider response: {object}");
                if let (true, Some(ceiling)) = (granted, ceiling_of(&fixture)) {
                    let requested: Vec<PolicyRule> = object["spec"]["permissions"][0]["rules"].as_array()
                        .into_iter().flatten().map(rule_of).collect();
                    prop_assert!(uncovered(&ceiling, &requested).is_empty(), "granted beyond the ceiling: {object}");
                }
            }
        }
        // After the provider recovers, exactly the approved access must exist.
        set_ready(&mut fixture, true);
        for _ in 0..6 {
            fixture.run("team", "a");
            if let Some(object) = fixture.store.get("AccessRequest", "team", "a").cloned() {
                run_provider_on(&mut fixture, &object, Faults::default());
            }
        }
        fixture.run("team", "a");
        let Some(object) = fixture.store.get("AccessRequest", "team", "a").cloned() else {
            let left = fixture.actions.iter().any(|action| action == "leave behind");
            prop_assert!(fixture.secrets.is_empty(), "a Secret outlived its AccessRequest");
            prop_assert!(left || fixture.effective(&target_uid).is_empty(), "leftovers were not reported: {:?}", fixture.actions);
            return Ok(());
        };
        let effective = fixture.effective(&target_uid);
        let granted = object["status"]["status"] == "Granted";
        prop_assert_eq!(granted, !effective.is_empty(), "{}", object);
        // An empty Secret may remain while the provider has not responded.
        let filled = fixture.secrets.values().any(|secret| secret.holds.is_some());
        prop_assert_eq!(granted, filled, "{}", object);
        prop_assert_eq!(condition(&object, "Approved")["status"] == "True", granted, "{}", object);
        let requested: Vec<PolicyRule> = object["spec"]["permissions"][0]["rules"].as_array()
            .into_iter().flatten().map(rule_of).collect();
        for (_, rule) in effective {
            prop_assert!(uncovered(&requested, std::slice::from_ref(&rule)).is_empty(), "{rule} was not requested");
            if let Some(ceiling) = ceiling_of(&fixture) {
                prop_assert!(uncovered(&ceiling, std::slice::from_ref(&rule)).is_empty(), "{rule} exceeds the ceiling");
            }
        }
        let before = fixture.store.log.len();
        fixture.run("team", "a");
        prop_assert_eq!(fixture.store.log.len(), before, "reconciling again must not write");
    }
}
