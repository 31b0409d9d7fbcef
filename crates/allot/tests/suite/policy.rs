//! Checks that kube-apiserver, given the generated ValidatingAdmissionPolicy, enforces the same name prefix policy as
//! logical clusters.

use std::sync::Arc;

use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, Purpose};
use allotment_core::access::prefix_policy::{DENY_PREFIXED_CRDS, Policy, enforced_stamp, probe, table};
use allotment_core::access::{DENY_NODE_PORTS, NamesAllowed, names_allowed};
use allotment_core::requests::{Object, RequestIndex, owns};
use allotment_core::write::ObjectKey;
use k8s_openapi::api::authorization::v1::SelfSubjectAccessReview;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::core::v1::{Namespace, Service};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, RoleBinding};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use kube::runtime::wait::{Condition as _, conditions::is_crd_established};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::harness::{
    Server, TIMEOUT, TestEnv, client, code, create, create_namespace, external_only, impersonate,
    kube_apiserver_in_soak, retry_forbidden, wait_for,
};

/// One user for each class of caller that the policy distinguishes.
const CALLERS: [&str; 14] = [
    "system:serviceaccount:allot-access:access-u-mine",
    "system:serviceaccount:allot-access:access-u-other",
    "system:serviceaccount:allot-access:access-u-direct",
    "system:serviceaccount:allot-access:access-u-lost",
    "system:serviceaccount:allot-access:default",
    "system:serviceaccount:foo-app:default",
    "system:serviceaccount:foo-:x",
    "system:serviceaccount:bar-app:default",
    "system:serviceaccount:foo:default",
    "system:serviceaccount:kube-system:x",
    "system:serviceaccount:fooo-app:default",
    // A tenant whose prefix has not been scanned for conflicts, and an existing namespace with that prefix.
    "system:serviceaccount:allot-access:access-u-early",
    "system:serviceaccount:cert-manager:it",
    "alice",
];
/// The object names to test.
const NAMES: [&str; 5] = ["foo-app", "bar-app", "foo", "food", "kube-public"];

/// A certificate signing request for an arbitrary user and key.
const CERTIFICATE_REQUEST: &str = "\
    LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlITk1IVUNBUUF3RXpFUk1BOEdBMVVFQXd3SWMyOXRaV0p2Wkhr\
    d1dUQVRCZ2NxaGtqT1BRSUJCZ2dxaGtqTwpQUU1CQndOQ0FBVHozc0YzNG96WUs0dmZMNklTQk9qQnRaTDVlbnh5ZFNuUDJmZDMy\
    WG1xdi9SMWQzYkNDUENvCkN1VnhFWnBhZnhYWnl1K3c5ZU51UlV0U1BudE9Pemh3b0FBd0NnWUlLb1pJemowRUF3SURTQUF3UlFJ\
    aEFNZ2sKRjRERzFyYWMrWEt4NnNHeDRMazlFdTJYOExxK1FrSjM4RGZSZUlDQUFpQk5mT3cyU0l3K0F5K2RHSnZlTy9pUwpIck1U\
    a2JlbTN1aytHYjcycXRDVVJ3PT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==";

fn decode<T: serde::de::DeserializeOwned>(object: Value) -> Arc<T> {
    Arc::new(serde_json::from_value(object).expect("a valid object"))
}

/// Builds an index with a shared Cluster that has a tenant in each state.
fn index() -> RequestIndex {
    let mut index = RequestIndex::new();
    let tenant = |name: &str, prefix: &str, released: bool| json!({"requestUID": format!("u-r-{name}"), "namespace": "team", "name": name, "prefix": prefix, "released": released});
    let version = "cluster.openmcp.cloud/v1alpha1";
    index.apply(Object::Cluster(decode::<Cluster>(
        json!({"apiVersion": version, "kind": "Cluster", "metadata": {"name": "c", "namespace": "n", "uid": "here"},
        "spec": {"clusterProviderRef": {"name": "p", "profile": "p"}, "kubernetes": {}, "purposes": ["w"], "dedicated": false,
            "tenants": [tenant("a", "foo-", false), tenant("b", "baz-", false), tenant("gone", "bar-", true),
                tenant("r", "kube-", false),
                {"requestUID": "u-r-new", "namespace": "team", "name": "new", "prefix": "cert-", "unseen": true}]}}),
    )));
    index.apply(Object::Purpose(decode(
        json!({"metadata": {"name": "w", "annotations": {DENY_NODE_PORTS: "true"}}, "spec": {}}),
    )));
    for name in ["a", "b", "new"] {
        index.apply(Object::Request(decode::<ClusterRequest>(json!({"apiVersion": version, "kind": "ClusterRequest",
            "metadata": {"name": name, "namespace": "team", "uid": format!("u-r-{name}")}, "spec": {"purposes": ["w"]}}))));
    }
    for (name, reference) in [
        ("mine", json!({"requestRef": {"name": "a"}})),
        ("other", json!({"requestRef": {"name": "b"}})),
        ("lost", json!({"requestRef": {"name": "gone"}})),
        ("early", json!({"requestRef": {"name": "new"}})),
        ("direct", json!({"clusterRef": {"name": "c", "namespace": "n"}})),
    ] {
        let mut spec = json!({"permissions": []});
        spec.as_object_mut().expect("an object").extend(reference.as_object().expect("an object").clone());
        let annotated = json!({"cluster.openmcp.cloud/live-in": "here", "cluster.openmcp.cloud/live-in-name": "n/c"});
        index.apply(Object::Access(decode::<AccessRequest>(json!({"apiVersion": version, "kind": "AccessRequest",
            "metadata": {"name": name, "namespace": "team", "uid": format!("u-{name}"), "annotations": annotated},
            "spec": spec}))));
    }
    index
}

/// Applies an object.
async fn apply(admin: &Client, object: &Value) -> DynamicObject {
    let text = |field: &str| object[field].as_str().expect("a string field");
    let (group, version) = text("apiVersion").split_once('/').unwrap_or(("", text("apiVersion")));
    let mut kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, text("kind")));
    if kind.kind.ends_with("Policy") {
        kind.plural = "validatingadmissionpolicies".to_owned();
    }
    let api: Api<DynamicObject> = match object["metadata"]["namespace"].as_str() {
        Some(namespace) => Api::namespaced_with(admin.clone(), namespace, &kind),
        None => Api::all_with(admin.clone(), &kind),
    };
    let name = object["metadata"]["name"].as_str().expect("a name");
    api.patch(name, &PatchParams::apply("test").force(), &Patch::Apply(object)).await.expect("the write succeeds")
}

/// Waits until the API server enforces the policy version `stamp`.
async fn wait_for_enforcement(admin: &Client, stamp: &str) {
    let probe: Namespace = serde_json::from_value(probe()).expect("a namespace");
    let params = PostParams { dry_run: true, ..PostParams::default() };
    let started = tokio::time::Instant::now();
    loop {
        let response = Api::<Namespace>::all(admin.clone()).create(&params, &probe).await;
        let message = match response {
            Err(kube::Error::Api(status)) => status.message,
            other => format!("{other:?}"),
        };
        if enforced_stamp(&message) == Some(stamp) {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "the policy is not enforced: {message}");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

/// A test case: a cluster-scoped RBAC object, and whether the tenant with prefix `foo-` may write it.
pub(crate) struct RbacCase {
    case: &'static str,
    object: Value,
    allowed: bool,
}

pub(crate) fn rbac_cases() -> Vec<RbacCase> {
    let account = |namespace: &str| json!({"kind": "ServiceAccount", "name": "x", "namespace": namespace});
    let named = |kind: &str, name: &str| json!({"kind": kind, "apiGroup": "rbac.authorization.k8s.io", "name": name});
    let binding = |case, subjects: Value, allowed| RbacCase {
        case,
        object: json!({"metadata": {"name": "foo-given"}, "subjects": subjects,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "foo-role"}}),
        allowed,
    };
    let role = |label: &'static str, allowed| RbacCase {
        case: label,
        object: json!({"metadata": {"name": "foo-given", "labels": {label: "true"}}, "rules": []}),
        allowed,
    };
    vec![
        binding("no subjects", json!([]), true),
        binding("to an account", json!([account("foo-app")]), true),
        binding("to two", json!([account("foo-app"), account("foo-")]), true),
        binding("to the accounts of a namespace", json!([named("Group", "system:serviceaccounts:foo-app")]), true),
        binding("to anonymous", json!([named("User", "system:anonymous")]), false),
        binding("to a user", json!([named("User", "alice")]), false),
        binding("to an account by its user name", json!([named("User", "system:serviceaccount:foo-app:x")]), false),
        binding("to a group", json!([named("Group", "system:unauthenticated")]), false),
        binding("to a group by that prefix", json!([named("Group", "foo-people")]), false),
        binding("to all accounts", json!([named("Group", "system:serviceaccounts")]), false),
        binding("to accounts of others", json!([named("Group", "system:serviceaccounts:bar-app")]), false),
        binding(
            "to accounts of a similarly named namespace",
            json!([named("Group", "system:serviceaccounts:foo")]),
            false,
        ),
        binding("to an account of a neighbour", json!([account("bar-app")]), false),
        binding("to an account outside all prefixes", json!([account("default")]), false),
        binding("to one of a similarly named namespace", json!([account("fooo-app")]), false),
        binding("to an identity of the platform", json!([account("allot-access")]), false),
        binding("to an account and a user", json!([account("foo-app"), named("User", "alice")]), false),
        role("x", true),
        role("rbac.authorization.k8s.io/other", true),
        role("rbac.authorization.k8s.io/aggregate-to-foo-view", true),
        role("rbac.authorization.k8s.io/aggregate-to-view", false),
        role("rbac.authorization.k8s.io/aggregate-to-bar-view", false),
        role("example.com/aggregate-to-monitoring", false),
        role("aggregate-to-admin", false),
    ]
}

/// Writes each RBAC test case and CRD name as `caller`, and checks the prefix policy's decision.
pub(crate) async fn check_rbac_cases(caller: &Client, admin: &Client, prefix: Option<&str>) {
    check_crd_names(caller, admin, prefix).await;
    for RbacCase { case, object, allowed } in rbac_cases() {
        let expect = match prefix {
            None => 200,
            Some("foo-") if allowed => 200,
            Some(_) => 403,
        };
        if object.get("roleRef").is_some() {
            let object = serde_json::from_value(object).expect("a binding");
            check_create_and_patch::<ClusterRoleBinding>(
                (caller, admin),
                object,
                |object| object.subjects = None,
                case,
                expect,
            )
            .await;
        } else {
            let object = serde_json::from_value(object).expect("a role");
            let make_harmless = |object: &mut ClusterRole| object.metadata.labels = None;
            check_create_and_patch::<ClusterRole>((caller, admin), object, make_harmless, case, expect).await;
        }
    }
}

/// Checks that a tenant's CRD cannot gain a name with another prefix, and can keep one that it has.
async fn check_crd_names(caller: &Client, admin: &Client, prefix: Option<&str>) {
    let crd = |field: &str, value: Value| {
        let mut crd = json!({"metadata": {"name": "foo-qs.example.com"}, "spec": {"group": "example.com",
            "scope": "Cluster", "names": {"plural": "foo-qs", "singular": "q", "kind": "Q", "listKind": "QList"},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object"}}}]}});
        crd["spec"]["names"][field] = value;
        serde_json::from_value::<CustomResourceDefinition>(crd).expect("a CRD")
    };
    let expect = |allowed: bool| if prefix.is_none() || (allowed && prefix == Some("foo-")) { 200 } else { 403 };
    let (crds, all) = (Api::<CustomResourceDefinition>::all(caller.clone()), Api::all(admin.clone()));
    let dry = PostParams { dry_run: true, ..PostParams::default() };
    for (field, value, allowed) in [
        ("shortNames", json!(["qq", "foo-qq"]), true),
        ("kind", json!("Foo-Q"), true),
        ("shortNames", json!(["qq", "bar-qs"]), false),
        ("singular", json!("bar-q"), false),
        ("kind", json!("Bar-Q"), false),
        ("listKind", json!("Bar-QList"), false),
    ] {
        assert_eq!(code(crds.create(&dry, &crd(field, value.clone())).await), expect(allowed), "{field}: {value}");
    }

    // All callers share this CRD, because kube-apiserver can take minutes to delete one that it has just established.
    let name = "foo-kept.example.com";
    let mut kept = crd("shortNames", json!(["bar-old"]));
    kept.metadata.name = Some(name.to_owned());
    kept.spec.names.plural = "foo-kept".to_owned();
    all.patch(name, &PatchParams::apply("test"), &Patch::Apply(&kept)).await.expect("the write succeeds");
    wait_for(&all, name, |crd| is_crd_established().matches_object(Some(crd))).await;

    let dry = PatchParams::default().dry_run();
    for (short_names, allowed) in [(json!(["bar-old", "qq"]), true), (json!(["bar-new"]), false)] {
        let names = json!({"shortNames": short_names});
        let change = Patch::Merge(json!({"spec": {"names": names}, "status": {"acceptedNames": names}}));
        assert_eq!(code(crds.patch(name, &dry, &change).await), expect(allowed), "{names}");
        assert_eq!(code(crds.patch_status(name, &dry, &change).await), expect(allowed), "status: {names}");
    }
}

/// Checks the status code for creating `object`, and for patching a harmless version into it.
async fn check_create_and_patch<K>(
    (caller, admin): (&Client, &Client),
    object: K,
    make_harmless: fn(&mut K),
    case: &str,
    expect: u16,
) where
    K: kube::Resource<DynamicType = ()> + Clone + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned,
{
    let (params, delete_params) = (PostParams::default(), DeleteParams::default());
    let (caller_api, all) = (Api::<K>::all(caller.clone()), Api::<K>::all(admin.clone()));
    let name = object.meta().name.clone().expect("a name");
    let created = caller_api.create(&params, &object).await;
    if let Err(kube::Error::Api(status)) = &created {
        assert!(status.message.contains("this cluster is shared"), "{case}: {status:?}");
    }
    assert_eq!(code(created), expect, "{case}: create");
    let mut before = object.clone();
    make_harmless(&mut before);
    if expect == 200 {
        all.delete(&name, &delete_params).await.expect("delete succeeds");
    }
    all.create(&params, &before).await.expect("the write succeeds");
    let change = Patch::Merge(serde_json::to_value(&object).expect("JSON"));
    assert_eq!(code(caller_api.patch(&name, &PatchParams::default(), &change).await), expect, "{case}: patch");
    all.delete(&name, &delete_params).await.expect("delete succeeds");
}

/// Returns a CRD whose name starts with `plural`, and ends with its group.
fn crd_named(plural: &str) -> CustomResourceDefinition {
    let crd = json!({
        "metadata": {"name": format!("{plural}.example.com")}, "spec": {"group": "example.com", "scope": "Cluster",
            "names": {"plural": plural, "kind": "Widget"}, "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object"}}}]}});
    serde_json::from_value(crd).expect("a CRD")
}

/// Dry-runs every kind of write with `name`. Returns each operation's label and status code.
async fn try_writes(caller: &Client, name: &str) -> Vec<(&'static str, u16)> {
    let (dry, change) = (PostParams { dry_run: true, ..PostParams::default() }, PatchParams::default().dry_run());
    let delete_params = DeleteParams { dry_run: true, ..DeleteParams::default() };
    let labels = Patch::Merge(json!({"metadata": {"labels": {"x": "y"}}}));
    let status = Patch::Merge(json!({"status": {"phase": "Active"}}));
    let namespace =
        |metadata: Value| serde_json::from_value::<Namespace>(json!({"metadata": metadata})).expect("a valid object");
    let role =
        |metadata: Value| serde_json::from_value::<ClusterRole>(json!({"metadata": metadata})).expect("a valid object");
    let (namespaces, roles) = (Api::<Namespace>::all(caller.clone()), Api::<ClusterRole>::all(caller.clone()));
    let crd = crd_named(name);
    let crds = Api::<CustomResourceDefinition>::all(caller.clone());
    let current = namespaces.get(name).await.expect("the object exists");
    let finalize = http::Request::put(format!("/api/v1/namespaces/{name}/finalize?dryRun=All"))
        .header("content-type", "application/json")
        .body(serde_json::to_vec(&current).expect("JSON"))
        .expect("a request");
    let selector = ListParams::default().labels(&format!("name={name}"));
    vec![
        ("create", code(roles.create(&dry, &role(json!({"name": format!("{name}-1")}))).await)),
        ("generate", code(namespaces.create(&dry, &namespace(json!({"generateName": format!("{name}-")}))).await)),
        ("define", code(crds.create(&dry, &crd).await)),
        ("patch", code(namespaces.patch(name, &change, &labels).await)),
        ("apply", code(roles.patch(&format!("{name}-2"), &PatchParams::apply("t").dry_run(), &Patch::Apply(json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": format!("{name}-2")}})))
            .await)),
        ("status", code(namespaces.patch_status(name, &change, &status).await)),
        ("finalize", code(caller.request::<Value>(finalize).await)),
        ("delete", code(roles.delete(name, &delete_params).await)),
        ("delete collection", code(roles.delete_collection(&delete_params, &selector).await)),
    ]
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn kube_apiserver_enforces_the_same_prefix_policy() {
    external_only!("uses only kube-apiserver");
    let env = TestEnv::new();
    env.kubernetes().await;
    let admin = client(&env.kubeconfig()).await;
    // Grant all permissions to all users, so that only the prefix policy can deny a request.
    let all = json!({"metadata": {"name": "all"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "Group", "apiGroup": "rbac.authorization.k8s.io", "name": "system:authenticated"}]});
    create(&Api::<ClusterRoleBinding>::all(admin.clone()), all).await;
    create_namespace(&admin, "allot-access").await;
    for name in NAMES {
        let labels = json!({"metadata": {"name": name, "labels": {"name": name}}});
        create(&Api::<ClusterRole>::all(admin.clone()), labels).await;
        if name != "kube-public" {
            create_namespace(&admin, name).await;
        }
    }
    let (index, key) = (index(), ObjectKey::new("n", "c"));
    let table = table(&index, &key, "here").table().expect("the Cluster is shared");
    for object in (Policy { table: &table, stamp: "first", holder: "test" }).objects() {
        let stored = apply(&admin, &object).await;
        // Any server-side default would cause a rewrite on every reconcile.
        assert_eq!(stored.data["spec"], object["spec"], "the server defaulted a field");
    }
    wait_for_enforcement(&admin, "first").await;

    let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig");
    for user in CALLERS {
        let caller = impersonate(&kubeconfig, user).await;
        let allowed = names_allowed(&index, &key, "here", user);
        for name in NAMES {
            let expect = match &allowed {
                NamesAllowed::Any => 200,
                NamesAllowed::Prefix { prefix, .. } if owns(prefix, name) => 200,
                NamesAllowed::Prefix { .. } | NamesAllowed::Unknown => 403,
            };
            for (case, code) in try_writes(&caller, name).await {
                // These operations append `-`, so `foo` then matches the prefix `foo-`.
                let begins = |prefix: &str| owns(prefix, &format!("{name}-"));
                let longer = matches!(&allowed, NamesAllowed::Prefix { prefix, .. } if begins(prefix));
                let expect = if longer && matches!(case, "create" | "generate" | "apply") { 200 } else { expect };
                assert_eq!(code, expect, "{user}: {case} {name}");
            }
        }
        let review: SelfSubjectAccessReview =
            serde_json::from_value(json!({"spec": {"resourceAttributes": {"verb": "get", "resource": "pods"}}}))
                .expect("a valid object");
        let reviews = Api::<SelfSubjectAccessReview>::all(caller);
        assert_eq!(
            code(reviews.create(&PostParams::default(), &review).await),
            200,
            "{user} must be able to create access reviews"
        );
    }
    for user in [CALLERS[0], CALLERS[5], CALLERS[2], CALLERS[9], CALLERS[13]] {
        let prefix = match names_allowed(&index, &key, "here", user) {
            NamesAllowed::Prefix { prefix, .. } => Some(prefix),
            _ => None,
        };
        check_rbac_cases(&impersonate(&kubeconfig, user).await, &admin, prefix.as_deref()).await;
    }
    let request = json!({"apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest",
        "metadata": {"name": "foo-user"}, "spec": {"signerName": "kubernetes.io/kube-apiserver-client",
            "usages": ["client auth"], "request": CERTIFICATE_REQUEST}});
    let approval = json!({"status": {"conditions": [{"type": "Approved", "status": "True", "reason": "Own"}]}});
    for (user, expect) in [(CALLERS[0], 403), (CALLERS[2], 200)] {
        let requests = Api::<CertificateSigningRequest>::all(impersonate(&kubeconfig, user).await);
        create(&requests, request.clone()).await;
        let approved =
            requests.patch_subresource("approval", "foo-user", &PatchParams::default(), &Patch::Merge(&approval)).await;
        assert_eq!(code(approved), expect, "{user} approves");
        requests.delete("foo-user", &DeleteParams::default()).await.expect("the caller owns the object");
    }
    let caller = impersonate(&kubeconfig, CALLERS[0]).await;
    let named = serde_json::from_value(json!({"metadata": {"name": "mine"}})).expect("a namespace");
    let rejected = Api::<Namespace>::all(caller)
        .create(&PostParams::default(), &named)
        .await
        .expect_err("the request is rejected");
    let message = rejected.to_string();
    assert!(message.contains("have to begin with \"foo-\", the prefix of ClusterRequest team/a"), "{message}");
}

#[tokio::test]
async fn policy_gives_tenants_no_node_ports() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (tenant, controller) = (CALLERS[0], CALLERS[9]);
    for namespace in ["foo-app", "other"] {
        create_namespace(&admin, namespace).await;
        let subjects = [tenant, controller, "alice"].map(|name| json!({"kind": "User", "name": name}));
        let binding = json!({"metadata": {"name": "all"}, "subjects": subjects,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}});
        create(&Api::<RoleBinding>::namespaced(admin.clone(), namespace), binding).await;
    }
    let table = table(&index(), &ObjectKey::new("n", "c"), "here").table().expect("the Cluster is shared");
    for object in (Policy { table: &table, stamp: "first", holder: "test" }).objects() {
        assert_eq!(apply(&admin, &object).await.data["spec"], object["spec"], "the server defaulted a field");
    }
    wait_for_enforcement(&admin, "first").await;

    let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig");
    let ports =
        |count: u16| json!(Vec::from_iter((1..=count).map(|port| json!({"name": format!("p{port}"), "port": port}))));
    let balancer = |allocates: bool, policy: &str, ports: Value| json!({"type": "LoadBalancer", "allocateLoadBalancerNodePorts": allocates, "externalTrafficPolicy": policy, "ports": ports});
    let node_port = json!({"type": "NodePort", "ports": ports(1)});
    for (user, namespace, spec, expected) in [
        (tenant, "foo-app", json!({"ports": ports(1)}), 200),
        (tenant, "foo-app", json!({"type": "ExternalName", "externalName": "example.com"}), 200),
        (tenant, "foo-app", balancer(false, "Cluster", ports(1)), 200),
        (tenant, "foo-app", balancer(false, "Cluster", json!([{"port": 1, "nodePort": 30001}])), 403),
        (tenant, "foo-app", balancer(false, "Local", ports(1)), 403),
        (tenant, "foo-app", json!({"type": "LoadBalancer", "ports": ports(1)}), 403),
        (tenant, "foo-app", node_port.clone(), 403),
        (tenant, "other", node_port.clone(), 403),
        ("alice", "foo-app", node_port.clone(), 403),
        ("alice", "other", node_port.clone(), 200),
        (controller, "other", node_port.clone(), 200),
    ] {
        let services = Api::<Service>::namespaced(impersonate(&kubeconfig, user).await, namespace);
        retry_forbidden(|| services.get_opt("none")).await;
        let service = decode::<Service>(json!({"metadata": {"generateName": "s-"}, "spec": spec}));
        match services.create(&PostParams::default(), &service).await {
            Err(error) if expected == 403 => {
                assert!(error.to_string().contains("get no node ports"), "{spec}: {error}")
            }
            result => assert_eq!(code(result), expected, "{user} in {namespace}: {spec}"),
        }
    }
    // An administrator can give a tenant a node port, which the tenant keeps.
    create(&Api::<Service>::namespaced(admin, "foo-app"), json!({"metadata": {"name": "given"}, "spec": node_port}))
        .await;
    let services = Api::<Service>::namespaced(impersonate(&kubeconfig, tenant).await, "foo-app");
    for (spec, expected) in [(json!({"selector": {"a": "b"}}), 200), (json!({"ports": ports(2)}), 403)] {
        let patch = Patch::Merge(json!({"spec": spec}));
        assert_eq!(code(services.patch("given", &PatchParams::default(), &patch).await), expected, "{spec}");
    }
}

#[tokio::test]
async fn shipped_purpose_gives_tenants_no_crds_and_no_lower_pod_security() {
    const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
    const VERSION: &str = "pod-security.kubernetes.io/enforce-version";
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (tenant, controller) = (CALLERS[0], CALLERS[9]);
    let binding = |users: &[&str]| {
        let subjects = Vec::from_iter(users.iter().map(|name| json!({"kind": "User", "name": name})));
        json!({"metadata": {"name": "all"}, "subjects": subjects,
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}})
    };
    create(&Api::<ClusterRoleBinding>::all(admin.clone()), binding(&[tenant, controller])).await;
    for name in ["foo-app", "other"] {
        let metadata = json!({"name": name, "labels": {ENFORCE: "baseline"}});
        create(&Api::<Namespace>::all(admin.clone()), json!({"metadata": metadata})).await;
        create(&Api::<RoleBinding>::namespaced(admin.clone(), name), binding(&["alice"])).await;
    }
    let old_crd = "foo-olds.example.com";
    create(&Api::<CustomResourceDefinition>::all(admin.clone()), json!(crd_named("foo-olds"))).await;
    wait_for(&Api::all(admin.clone()), old_crd, |crd| is_crd_established().matches_object(Some(crd))).await;

    let mut workload = wait_for(&Api::<Purpose>::all(admin.clone()), "workload", |_| true).await;
    workload.metadata.name = Some("w".to_owned());
    let mut index = index();
    index.apply(Object::Purpose(Arc::new(workload)));
    let table = table(&index, &ObjectKey::new("n", "c"), "here").table().expect("the Cluster is shared");
    for object in (Policy { table: &table, stamp: "first", holder: "test" }).objects() {
        apply(&admin, &object).await;
    }
    wait_for_enforcement(&admin, "first").await;

    let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig");
    let (dry, dry_patch) = (PostParams { dry_run: true, ..PostParams::default() }, PatchParams::default().dry_run());
    for (user, name, labels, expected) in [
        (tenant, "foo-app", json!({"team": "a", "pod-security.kubernetes.io/warn": "baseline"}), 200),
        (tenant, "foo-app", json!({ENFORCE: "restricted", VERSION: "latest"}), 200),
        (tenant, "foo-app", json!({ENFORCE: "privileged"}), 403),
        (tenant, "foo-app", json!({ENFORCE: null}), 403),
        (tenant, "foo-app", json!({VERSION: "v1.0"}), 403),
        ("alice", "foo-app", json!({"team": "a"}), 200),
        ("alice", "foo-app", json!({ENFORCE: "privileged"}), 403),
        ("alice", "other", json!({ENFORCE: "privileged"}), 200),
        (controller, "foo-app", json!({ENFORCE: "privileged"}), 200),
    ] {
        let namespaces = Api::<Namespace>::all(impersonate(&kubeconfig, user).await);
        retry_forbidden(|| namespaces.get(name)).await;
        let patch = Patch::Merge(json!({"metadata": {"labels": labels}}));
        match namespaces.patch(name, &dry_patch, &patch).await {
            Err(error) if expected == 403 => assert!(error.to_string().contains("only to restricted"), "{error}"),
            result => assert_eq!(code(result), expected, "{user} in {name}: {labels}"),
        }
    }
    let as_tenant = impersonate(&kubeconfig, tenant).await;
    for (labels, expected) in [(json!({}), 200), (json!({ENFORCE: "baseline"}), 403)] {
        let namespace = decode::<Namespace>(json!({"metadata": {"name": "foo-new", "labels": labels}}));
        assert_eq!(code(Api::<Namespace>::all(as_tenant.clone()).create(&dry, &namespace).await), expected, "{labels}");
    }

    let crds = Api::<CustomResourceDefinition>::all(as_tenant);
    let denial = crds.create(&dry, &crd_named("foo-news")).await.expect_err("the tenant owns no group");
    assert!(denial.to_string().contains(DENY_PREFIXED_CRDS), "{denial}");
    for (patch, expected) in
        [(json!({"metadata": {"labels": {"a": "b"}}}), 200), (json!({"spec": {"names": {"shortNames": ["o"]}}}), 403)]
    {
        assert_eq!(code(crds.patch(old_crd, &dry_patch, &Patch::Merge(&patch)).await), expected, "{patch}");
    }
    assert_eq!(code(crds.delete(old_crd, &DeleteParams::default()).await), 200);
}
