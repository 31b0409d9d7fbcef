//! Table tests of the decisions.

use allotment_api::names::CREATED_BY;
use allotment_core::write::merge_apply;
use jiff::Timestamp;
use k8s_openapi::api::rbac::v1::PolicyRule;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::*;
use crate::names::{
    FINALIZER, INFO_ANNOTATION, MANAGED_LABEL, OPERATION_ANNOTATION, PROFILE_LABEL, PROVIDER_LABEL, REQUEST_ANNOTATION,
    SOURCE_ANNOTATION, TENANT, VERSION_LABEL, native_name,
};
use crate::settings::{Claims, Issuer, Settings};
use crate::state::{State, is_relevant};
use crate::views::AccessSpec;

const EPOCH: &str = "1970-01-01T00:00:00Z";

fn settings() -> Settings {
    let claims = Claims {
        username_claim: "sub".to_owned(),
        username_prefix: "sso:".to_owned(),
        groups_claim: "groups".to_owned(),
        groups_prefix: "team:".to_owned(),
    };
    Settings {
        provider: "allotment".to_owned(),
        namespaces: vec!["mcp=shop".parse().unwrap()],
        token_lifetime: std::time::Duration::from_secs(30 * 24 * 3600),
        issuer: Some(Issuer { url: "https://id".to_owned(), client_id: "allot".to_owned(), claims: Some(claims) }),
        cluster_roles: [("view".to_owned(), vec![PolicyRule { verbs: vec!["get".to_owned()], ..Default::default() }])]
            .into(),
    }
}

fn merged(mut base: Value, patch: &Value) -> Value {
    merge_apply(&mut base, patch);
    base
}

fn cluster(patch: Value) -> (Kind, Value) {
    let metadata =
        json!({"namespace": "mcp", "name": "dev", "finalizers": [FINALIZER], "labels": {PROVIDER_LABEL: "allotment"}});
    (Kind::Cluster, merged(json!({"metadata": metadata, "spec": {"profile": "allotment.mcp"}}), &patch))
}

fn access(patch: Value) -> (Kind, Value) {
    let base = json!({
        "metadata": {"namespace": "mcp", "name": "dev", "generation": 2, "creationTimestamp": EPOCH, "finalizers": [FINALIZER],
            "labels": {PROVIDER_LABEL: "allotment", PROFILE_LABEL: "allotment.mcp"}},
        "spec": {"clusterRef": {"name": "dev"}, "token": {}}, "status": {"phase": "Pending"},
    });
    (Kind::Access, merged(base, &patch))
}

/// Returns a native request for the OpenMCP object `mcp/dev`.
fn native(kind: Kind, source: Kind, patch: Value) -> (Kind, Value) {
    let base = json!({
        "metadata": {"namespace": "shop", "name": native_name(source, &ObjectKey::new("mcp", "dev")),
            "annotations": {SOURCE_ANNOTATION: format!("{}/mcp/dev", source.name()), CREATED_BY: TENANT}},
        "spec": {"purposes": ["mcp"], "requestedBy": {"username": TENANT}},
    });
    (kind, merged(base, &patch))
}

fn request(patch: Value) -> (Kind, Value) {
    native(Kind::NativeRequest, Kind::Cluster, patch)
}

/// Checks that the description of the next step contains `expected`.
#[track_caller]
fn check(kind: Kind, key: &ObjectKey, objects: &[(Kind, Value)], expected: &str) {
    let mut state = State::default();
    for (kind, object) in objects {
        let object: DynamicObject = serde_json::from_value(object.clone()).unwrap();
        if let Some(change) = is_relevant(*kind, &object).then(|| state.cache(*kind).apply(object)).flatten() {
            state.index(*kind, &change);
        }
    }
    let input =
        Input { settings: &settings(), state: &state, now: Timestamp::from_second(60).unwrap(), rejections: &[] };
    let step = match decide(&input, kind, key) {
        Plan::Done(_) => "done".to_owned(),
        Plan::Write(Write { kind, action, .. }) => match action {
            Action::Create(body) => format!("create {kind:?} {}", body["spec"]),
            Action::Patch(body) | Action::PatchStatus(body) => format!("patch {kind:?} {body}"),
            Action::Delete { .. } => format!("delete {kind:?}"),
        },
    };
    assert!(step.contains(expected), "expected {expected:?} in {step:?} for {objects:?}");
}

#[test]
fn cluster_steps() {
    let deleted =
        |finalizers: &[&str]| cluster(json!({"metadata": {"deletionTimestamp": EPOCH, "finalizers": finalizers}}));
    let annotated = |key: &str, value: &str| json!({"metadata": {"annotations": {key: value}}});
    let foreign = json!({"metadata": {"name": "allotment.mcp"}, "spec": {"providerRef": {"name": "kind"}}});
    for (objects, expected) in [
        (vec![cluster(json!({"metadata": {"finalizers": null}}))], FINALIZER),
        (vec![cluster(json!({"spec": {"tenancy": "Shared"}}))], r#""dedicated":true"#),
        (vec![cluster(json!({"spec": {"profile": "kind"}}))], "done"),
        (vec![cluster(json!({})), (Kind::Profile, foreign)], "done"),
        (vec![cluster(annotated(OPERATION_ANNOTATION, "ignore"))], "done"),
        (vec![cluster(annotated(OPERATION_ANNOTATION, "reconcile"))], r#""openmcp.cloud/operation":null"#),
        (vec![cluster(annotated(REQUEST_ANNOTATION, "shop/a"))], "ClusterLost"),
        (
            vec![cluster(json!({"spec": {"kubernetes": {"version": "1.35"}}})), request(json!({}))],
            "patch NativeRequest",
        ),
        (vec![cluster(json!({})), request(json!({}))], "create NativeAccess"),
        // Another tenant cannot substitute its own request.
        (vec![cluster(json!({})), request(annotated(CREATED_BY, "eve"))], "create NativeRequest"),
        (vec![cluster(json!({})), request(json!({"metadata": {"name": "openmcp-a"}}))], "create NativeRequest"),
        (vec![deleted(&[FINALIZER, "a/b"]), request(json!({}))], "waiting for the finalizers a/b"),
        (vec![deleted(&[FINALIZER]), request(json!({}))], "delete NativeRequest"),
        (vec![deleted(&[FINALIZER])], r#""finalizers":[]"#),
        (vec![request(json!({}))], "done"),
    ] {
        check(Kind::Cluster, &ObjectKey::new("mcp", "dev"), &objects, expected);
    }
    let versioned = |version: &str| json!({"spec": {"kubernetes": {"version": version}}});
    let key = ObjectKey::new("mcp", "dev");
    let granted = json!({"status": {"status": "Granted"}});
    check(Kind::Cluster, &key, &[cluster(versioned("1.33")), request(versioned("1.99"))], "patch NativeRequest");
    let name = format!("shop/{}", native_name(Kind::Cluster, &key));
    let labeled = json!({"metadata": {"labels": {VERSION_LABEL: ""},
        "annotations": {REQUEST_ANNOTATION: name, INFO_ANNOTATION: format!("ClusterRequest {name}")}}});
    let upgraded = [cluster(merged(versioned("1.33"), &labeled)), request(merged(versioned("1.34"), &granted))];
    check(Kind::Cluster, &key, &upgraded, "create NativeAccess");
    let configured = json!({"metadata": {"namespace": "a"}, "spec": {"clusterConfigs": [{"name": "a"}]}});
    check(Kind::Cluster, &ObjectKey::new("a", "dev"), &[cluster(configured)], "spec.clusterConfigs has no effect");
}

#[test]
fn access_steps() {
    let with_cluster = |patch| vec![access(patch), cluster(json!({})), request(json!({}))];
    let issued = || native(Kind::NativeAccess, Kind::Access, json!({}));
    let secret = json!({"metadata": {"namespace": "mcp", "name": "dev.kubeconfig", "labels": {MANAGED_LABEL: "allotment"},
        "ownerReferences": [{"apiVersion": "v1", "kind": "AccessRequest", "name": "dev", "uid": "1"}]}});
    let suspended = |ttl: &str| {
        access(json!({"metadata": {"annotations": {OPERATION_ANNOTATION: "ignore"}}, "spec": {"ttl": ttl}}))
    };
    let edited = |phase: &str, ttl: &str| {
        access(json!({"spec": {"ttl": ttl}, "status": {"phase": phase, "observedGeneration": 1}}))
    };
    let deleted = || access(json!({"metadata": {"deletionTimestamp": EPOCH}}));
    let terminating = native(Kind::NativeAccess, Kind::Access, json!({"metadata": {"deletionTimestamp": EPOCH}}));
    for (objects, expected) in [
        (with_cluster(json!({})), "create NativeAccess"),
        (with_cluster(json!({"status": {"phase": "Granted", "observedGeneration": 2}})), "create NativeAccess"),
        (with_cluster(json!({"status": {"phase": "Granted", "observedGeneration": 1}})), "done"),
        (with_cluster(json!({"status": null, "metadata": {"finalizers": null}})), "done"),
        (with_cluster(json!({"metadata": {"labels": {PROVIDER_LABEL: "kind"}}})), "done"),
        (with_cluster(json!({"metadata": {"labels": {PROFILE_LABEL: null}}})), "done"),
        (with_cluster(json!({"spec": {"ttl": "61s"}})), r#""ttl":"61s""#),
        (vec![edited("Granted", "61s"), issued()], "done"),
        (vec![edited("Granted", "1m"), issued()], "Expired"),
        (vec![edited("Unknown", "1m"), issued()], "delete NativeAccess"),
        (with_cluster(json!({"spec": {"ttl": "1m"}})), "Expired"),
        (with_cluster(json!({"spec": {"clusterRef": {"namespace": "a"}}})), "NamespaceNotMapped"),
        (vec![access(json!({}))], "ClusterNotFound"),
        (vec![access(json!({})), issued()], "delete NativeAccess"),
        (vec![suspended("61s"), issued()], "done"),
        (vec![suspended("1m"), issued()], "delete NativeAccess"),
        (vec![access(json!({"status": {"phase": "Denied"}})), issued()], "delete NativeAccess"),
        (vec![access(json!({"status": {"phase": "Denied"}})), (Kind::Secret, secret)], "delete Secret"),
        (vec![issued()], "delete NativeAccess"),
        (vec![deleted(), terminating], "done"),
        (vec![deleted()], r#""finalizers":[]"#),
    ] {
        check(Kind::Access, &ObjectKey::new("mcp", "dev"), &objects, expected);
    }
}

#[test]
fn profile_follows_its_purpose_and_outlasts_it_while_in_use() {
    let offers =
        json!([{"versions": ["1.36.1", "1.3"]}, {"versions": ["1.36.1"]}, {"versions": ["1.30.0"], "optInTrait": "a"}]);
    let purpose = (Kind::Purpose, json!({"metadata": {"name": "mcp"}, "status": {"offers": offers}}));
    let profile =
        (Kind::Profile, json!({"metadata": {"name": "allotment.mcp"}, "spec": {"providerRef": {"name": "allotment"}}}));
    for (objects, expected) in [
        (vec![purpose], r#""supportedVersions":[{"version":"1.36.1"}]"#),
        (vec![profile.clone(), cluster(json!({}))], r#""supportedVersions":[]"#),
        (vec![profile], "delete Profile"),
    ] {
        check(Kind::Profile, &ObjectKey::cluster_wide("allotment.mcp"), &objects, expected);
    }
}

fn oidc(patch: Value) -> Value {
    let subjects = json!([{"kind": "User", "name": "jane"}, {"kind": "Group", "name": "dev"}]);
    let bindings = json!([{"subjects": subjects, "roleRefs": [{"kind": "ClusterRole", "name": "view"}]}]);
    json!({"oidc": merged(json!({"name": "id", "issuer": "https://id", "clientID": "allot", "roleBindings": bindings}), &patch)})
}

#[test]
fn subjects_get_the_platforms_names() {
    let names = |settings: &Settings, patch| -> Vec<Value> {
        let grants = grants::translate(settings, AccessSpec(&oidc(patch))).unwrap().grants;
        grants.iter().map(|grant| grant.subject["name"].clone()).collect()
    };
    let mut settings = settings();
    assert_eq!(names(&settings, json!({})), ["sso:jane", "team:dev"]);
    settings.issuer.as_mut().unwrap().claims = None;
    assert_eq!(names(&settings, json!({"groupsPrefix": ""})), ["id:jane", "dev"]);
}

#[test]
fn only_roles_with_unknown_rules_are_bound_by_name() {
    let own = json!({"kind": "ClusterRole", "name": "own"});
    let namespaced = json!({"kind": "Role", "name": "view", "namespace": "a"});
    let references = json!([own, {"kind": "ClusterRole", "name": "view"}, namespaced, own]);
    let bindings = json!([{"subjects": [{"kind": "User", "name": "jane"}], "roleRefs": references}]);
    for spec in [json!({"token": {"roleRefs": references}}), oidc(json!({"roleBindings": bindings}))] {
        let grants = grants::translate(&settings(), AccessSpec(&spec)).unwrap().grants;
        assert_eq!(grants[0].role_refs, [own.clone(), namespaced.clone()]);
        assert_eq!(grants[0].permissions.len(), 1);
    }
}

#[test]
fn new_user_of_a_shared_cluster_does_not_reconcile_the_others() {
    let mut state = State::default();
    let mut apply = |(kind, object): (Kind, Value)| {
        let change = state.cache(kind).apply(serde_json::from_value(object).unwrap()).unwrap();
        state.index(kind, &change).iter().filter(|node| node.kind == Kind::Access).count()
    };
    apply(access(json!({})));
    assert_eq!(apply(cluster(json!({"metadata": {"resourceVersion": "1"}}))), 1);
    assert_eq!(apply(cluster(json!({"metadata": {"resourceVersion": "2", "finalizers": ["a/b"]}}))), 0);
    let granted = json!({"metadata": {"resourceVersion": "3", "annotations": {REQUEST_ANNOTATION: "shop/a"}}});
    assert_eq!(apply(cluster(granted)), 1);
}

#[test]
fn denials_and_ignored_fields_name_the_field() {
    let reference = |reference: Value| json!({"token": {"roleRefs": [reference]}});
    let bound = |subjects: Value| oidc(json!({"roleBindings": [{"subjects": subjects}]}));
    let many = (0..65).map(|index| json!({"kind": "User", "name": index.to_string()})).collect();
    for (spec, expected) in [
        (json!({}), "InvalidSpec: set exactly one"),
        (json!({"token": {}, "oidc": {}}), "InvalidSpec: set exactly one"),
        (json!({"token": {}, "ttl": "1d"}), "InvalidSpec: spec.ttl"),
        (json!({"token": {"permissions": 1}}), "InvalidSpec: spec.token"),
        (reference(json!({"kind": "Role", "name": "a"})), "InvalidSpec: spec.token.roleRefs[0]"),
        (reference(json!({"kind": "ClusterRole"})), "InvalidSpec: spec.token.roleRefs[0].name"),
        (oidc(json!({"issuer": "https://other"})), "IssuerNotTrusted"),
        (oidc(json!({"clientID": "other"})), "IssuerNotTrusted"),
        (oidc(json!({"usernameClaim": "email"})), "InvalidSpec: spec.oidc.usernameClaim"),
        (
            bound(json!([{"kind": "ServiceAccount", "name": "a"}])),
            "InvalidSpec: spec.oidc.roleBindings[0].subjects[0].kind",
        ),
        (bound(many), "InvalidSpec: spec.oidc.roleBindings has over 64"),
        (oidc(json!({"extraScopes": ["a"]})), "spec.oidc.extraScopes has no effect"),
        (oidc(json!({"usernamePrefix": "a:"})), "spec.oidc.usernamePrefix has no effect"),
        (json!({"token": {"permissions": [{"name": "a"}]}}), "spec.token.permissions[0].name has no effect"),
        (
            json!({"token": {"permissions": [{"disableAutomaticNamespaceCreation": true}]}}),
            "spec.token.permissions[0].disable",
        ),
    ] {
        let result = grants::translate(&settings(), AccessSpec(&spec));
        let text = result.map_or_else(|it| format!("{}: {}", it.reason, it.message), |it| it.ignored.concat());
        assert!(text.starts_with(expected), "{spec}: {text}");
    }
}
