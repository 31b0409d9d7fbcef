//! Name prefixes on shared logical clusters: enforcement, quarantine and conflicts.

use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, Purpose};
use k8s_openapi::api::authorization::v1::SelfSubjectAccessReview;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::garden::{User, Verb};
use crate::harness::{
    Server, TestEnv, client, client_from, code, create, create_namespace, kube_apiserver_in_soak, wait_for,
    wait_for_deletion,
};
use crate::policy::check_rbac_cases;
use crate::requests::is_ready;

/// Requests a shared Cluster, and returns the Grant once it is ready.
pub(crate) async fn request_shared(admin: &Client, name: &str, prefix: &str) -> ClusterRequestGrant {
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    create(
        &requests,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": name}, "spec": {"purposes": ["workload"], "prefix": prefix}}),
    )
    .await;
    wait_for(&requests, name, is_ready).await;
    Api::<ClusterRequestGrant>::namespaced(admin.clone(), "team").get(name).await.expect("a Grant")
}

/// Returns a client that can manage namespaces and CRDs in the referenced cluster.
async fn grant_access(admin: &Client, namespace: &str, name: &str, reference: &Value) -> Client {
    let rule = json!({"apiGroups": ["", "apiextensions.k8s.io"],
        "resources": ["namespaces", "customresourcedefinitions"],
        "verbs": ["get", "list", "create", "update", "patch", "delete"]});
    grant_rule(admin, namespace, name, reference, &rule).await
}

/// Returns a client with the permissions of `rule` in the referenced cluster.
pub(crate) async fn grant_rule(admin: &Client, namespace: &str, name: &str, reference: &Value, rule: &Value) -> Client {
    let access = Api::<AccessRequest>::namespaced(admin.clone(), namespace);
    let mut spec = json!({"permissions": [{"rules": [rule]}]});
    spec.as_object_mut().expect("an object").extend(reference.as_object().expect("an object").clone());
    create(
        &access,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": name}, "spec": spec}),
    )
    .await;
    let request = wait_for(&access, name, is_granted).await;
    let secret = request.status.and_then(|status| status.access).expect("access").secret_ref.name;
    let secret = Api::<Secret>::namespaced(admin.clone(), namespace).get(&secret).await.expect("the Secret");
    client_from(std::str::from_utf8(&secret.data.expect("data")["kubeconfig"].0).expect("text")).await
}

fn namespace(metadata: Value) -> Namespace {
    serde_json::from_value(json!({"metadata": metadata})).expect("a namespace")
}

fn crd(plural: &str) -> CustomResourceDefinition {
    serde_json::from_value(json!({"metadata": {"name": format!("{plural}.example.com")}, "spec": {
        "group": "example.com", "scope": "Cluster", "names": {"plural": plural, "kind": "Widget"},
        "versions": [{"name": "v1", "served": true, "storage": true,
            "schema": {"openAPIV3Schema": {"type": "object"}}}]}}))
    .expect("a CRD")
}

#[tokio::test]
async fn tenant_cannot_write_outside_its_prefix() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let (first, other) = (request_shared(&admin, "one", "foo-").await, request_shared(&admin, "other", "bar-").await);
    assert_eq!(first.spec.cluster_ref, other.spec.cluster_ref, "the Cluster is shared");
    let target = grant_access(&admin, "team", "one", &json!({"requestRef": {"name": "one"}})).await;
    let neighbour = grant_access(&admin, "team", "other", &json!({"requestRef": {"name": "other"}})).await;

    let (namespaces, params) = (Api::<Namespace>::all(target.clone()), PostParams::default());
    for (metadata, expect) in [
        (json!({"name": "foo-app"}), 200),
        (json!({"generateName": "foo-"}), 200),
        (json!({"name": "bar-app"}), 403),
        (json!({"name": "foo"}), 403),
        (json!({"name": "app"}), 403),
        (json!({"generateName": "app-"}), 403),
    ] {
        assert_eq!(code(namespaces.create(&params, &namespace(metadata.clone())).await), expect, "{metadata}");
    }
    let rejected =
        namespaces.create(&params, &namespace(json!({"name": "app"}))).await.expect_err("the request is rejected");
    let message = rejected.to_string();
    assert!(message.contains("have to begin with \"foo-\"") && message.contains("team/one"), "{message}");

    let label = Patch::Merge(json!({"metadata": {"labels": {"a": "b"}}}));
    let neighbour_namespaces = Api::<Namespace>::all(neighbour);
    neighbour_namespaces.create(&params, &namespace(json!({"name": "bar-app"}))).await.expect("create succeeds");
    assert_eq!(code(namespaces.patch("bar-app", &PatchParams::default(), &label).await), 403);
    assert_eq!(code(namespaces.delete("bar-app", &DeleteParams::default()).await), 403);
    assert_eq!(code(namespaces.delete("default", &DeleteParams::default()).await), 403);
    assert_eq!(code(namespaces.patch("foo-app", &PatchParams::default(), &label).await), 200);
    assert_eq!(code(neighbour_namespaces.delete("foo-app", &DeleteParams::default()).await), 403);

    let crds = Api::<CustomResourceDefinition>::all(target.clone());
    assert_eq!(code(crds.create(&params, &crd("widgets")).await), 403);
    assert_eq!(code(crds.create(&params, &crd("foo-widgets")).await), 200);

    // Access reviews have no name and are not stored, so the policy allows them.
    let review = json!({"spec": {"resourceAttributes": {"verb": "get", "resource": "namespaces"}}});
    let review: SelfSubjectAccessReview = serde_json::from_value(review).expect("a review");
    let response = Api::<SelfSubjectAccessReview>::all(target).create(&params, &review).await.expect("a response");
    assert!(response.status.expect("a response").allowed);
}

#[tokio::test]
async fn tenant_cannot_bind_cluster_roles_to_unconfined_subjects() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let no_ceiling = Patch::Merge(json!({"spec": {"permissionCeiling": null}}));
    Api::<Purpose>::all(admin.clone())
        .patch("workload", &PatchParams::default(), &no_ceiling)
        .await
        .expect("no ceiling");
    let cluster_ref = request_shared(&admin, "one", "foo-").await.spec.cluster_ref;
    // Grant all permissions, so that only the prefix policy can deny a request.
    let all = json!({"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]});
    let owner =
        grant_rule(&admin, &cluster_ref.namespace, "owner", &json!({"clusterRef": {"name": cluster_ref.name}}), &all)
            .await;
    let tenant = grant_rule(&admin, "team", "one", &json!({"requestRef": {"name": "one"}}), &all).await;
    check_rbac_cases(&tenant, &owner, Some("foo-")).await;
    check_rbac_cases(&owner, &owner, None).await;
}

#[tokio::test]
async fn released_prefix_is_quarantined_until_unused() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let first = request_shared(&admin, "first", "foo-").await;
    let cluster_ref = first.spec.cluster_ref.clone();
    let target = grant_access(&admin, "team", "first", &json!({"requestRef": {"name": "first"}})).await;
    let app = namespace(json!({"name": "foo-app"}));
    Api::<Namespace>::all(target).create(&PostParams::default(), &app).await.expect("create succeeds");
    // A second tenant keeps the Cluster alive.
    request_shared(&admin, "stays", "bar-").await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    requests.delete("first", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "first").await;

    let second = request_shared(&admin, "second", "foo-").await;
    assert_eq!(second.spec.cluster_ref, cluster_ref);
    assert_ne!(second.spec.prefix, "foo-", "the first tenant's objects still use the prefix");
    let status = requests.get("second").await.expect("the object exists").status.expect("a status");
    let honored =
        status.conditions.iter().find(|condition| condition.type_ == "PrefixHonored").expect("the condition is set");
    assert_eq!((honored.status.as_str(), honored.reason.as_str()), ("False", "Quarantined"));

    let cleaner =
        grant_access(&admin, &cluster_ref.namespace, "cleaner", &json!({"clusterRef": {"name": cluster_ref.name}}))
            .await;
    let namespaces = Api::<Namespace>::all(cleaner);
    namespaces.delete("foo-app", &DeleteParams::default()).await.expect("access by clusterRef has no prefix");
    wait_for_deletion(&namespaces, "foo-app").await;
    // Prefixes are scanned at startup and then periodically, so restart the server.
    server.kill();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let clusters = Api::<Cluster>::namespaced(admin.clone(), &cluster_ref.namespace);
    wait_for(&clusters, &cluster_ref.name, |cluster: &Cluster| {
        cluster.spec.tenants.iter().all(|tenant| !tenant.released)
    })
    .await;
    let third = request_shared(&admin, "third", "foo-").await;
    assert_eq!((third.spec.cluster_ref, third.spec.prefix.as_str()), (cluster_ref, "foo-"));
}

#[tokio::test]
async fn reserved_prefixes_are_never_assigned() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    for (name, prefix, target) in
        [("one", "allot-", "allot-access"), ("two", "kube-", "kube-system"), ("three", "system-", "kube-public")]
    {
        let grant = request_shared(&admin, name, prefix).await;
        assert_ne!(grant.spec.prefix, prefix);
        let request =
            Api::<ClusterRequest>::namespaced(admin.clone(), "team").get(name).await.expect("the object exists");
        let conditions = request.status.expect("decided").conditions;
        let honored =
            conditions.iter().find(|condition| condition.type_ == "PrefixHonored").expect("the condition is set");
        assert_eq!((honored.status.as_str(), honored.reason.as_str()), ("False", "Taken"));
        assert!(honored.message.contains("is reserved for system objects"), "{}", honored.message);
        create(
            &access,
            json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
            "metadata": {"name": name}, "spec": {"requestRef": {"name": name}, "permissions": [{"namespace": target,
                "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}]}}),
        )
        .await;
        let rejected = wait_for(&access, name, |access: &AccessRequest| access.status.is_some()).await;
        assert_eq!(rejected.status.expect("decided").reason, "ExceedsCeiling", "{name}");
    }
}

#[tokio::test]
async fn prefix_of_existing_names_gives_no_access() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let cluster_ref = request_shared(&admin, "first", "bar-").await.spec.cluster_ref;
    let owner =
        grant_access(&admin, &cluster_ref.namespace, "owner", &json!({"clusterRef": {"name": cluster_ref.name}})).await;
    create_namespace(&owner, "foo-unrelated").await;
    assert_eq!(request_shared(&admin, "second", "foo-").await.spec.prefix, "foo-");
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    create(
        &access,
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": "second"}, "spec": {"requestRef": {"name": "second"}, "permissions": [{"namespace": "foo-unrelated",
            "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}]}}),
    )
    .await;
    let rejected = wait_for(&access, "second", |found: &AccessRequest| {
        found.status.as_ref().is_some_and(|status| status.reason == "PrefixTaken")
    })
    .await;
    let message = rejected.status.expect("a status").message;
    assert!(message.contains("kind Namespace") && message.contains("ClusterRequest with another prefix"), "{message}");

    // A new request gets a different prefix, and access.
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    requests.delete("second", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "second").await;
    let third = request_shared(&admin, "third", "foo-").await;
    assert_eq!(third.spec.cluster_ref, cluster_ref);
    assert_ne!(third.spec.prefix, "foo-", "existing objects use the prefix");
    let target = grant_access(&admin, "team", "third", &json!({"requestRef": {"name": "third"}})).await;
    let label = Patch::Merge(json!({"metadata": {"labels": {"a": "b"}}}));
    let namespaces = Api::<Namespace>::all(target);
    assert_eq!(code(namespaces.patch("foo-unrelated", &PatchParams::default(), &label).await), 403);
}

#[tokio::test]
async fn prefix_of_bound_accounts_gives_no_access_unless_a_tenant_bound_them() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    let all = json!({"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]});
    let purpose =
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Purpose", "metadata": {"name": "workload"}});
    let ceiling = json!([{"scope": "Any", "apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
    User(admin.clone()).can(Verb::Merge(json!({"spec": {"permissionCeiling": ceiling}})), &purpose).await;
    let cluster = request_shared(&admin, "first", "bar-").await.spec.cluster_ref;
    let tenant = grant_access(&admin, "team", "first", &json!({"requestRef": {"name": "first"}})).await;
    create_namespace(&tenant, "bar-app").await;
    let owner =
        grant_rule(&admin, &cluster.namespace, "owner", &json!({"clusterRef": {"name": cluster.name}}), &all).await;
    let (admin, owner) = (User(admin), User(owner));
    for (name, namespace, subject, is_taken) in [
        ("one", None, json!({"kind": "ServiceAccount", "namespace": "one-app", "name": "a"}), true),
        ("two", None, json!({"kind": "User", "name": "system:serviceaccount:two-app:a"}), true),
        ("three", Some("default"), json!({"kind": "Group", "name": "system:serviceaccounts:three-app"}), true),
        ("four", Some("bar-app"), json!({"kind": "ServiceAccount", "namespace": "four-app", "name": "a"}), false),
    ] {
        let kind = if namespace.is_some() { "RoleBinding" } else { "ClusterRoleBinding" };
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": kind, "subjects": [subject],
            "metadata": {"name": name, "namespace": namespace}, "roleRef": {"kind": "ClusterRole", "name": "view"}});
        owner.can(Verb::Create, &binding).await;
        assert_eq!(request_shared(&admin.0, name, &format!("{name}-")).await.spec.cluster_ref, cluster);
        let access = admin.can(Verb::Create, &crate::local_nodes::access(name, "requestRef", name)).await;
        let (field, expected) = if is_taken { ("reason", "PrefixTaken") } else { ("status", "Granted") };
        admin.wait_for(&access, |access| access["status"][field] == expected).await;
    }
}
