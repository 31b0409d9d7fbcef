//! Name prefix enforcement on imported clusters: policy drift, competing platforms and preexisting names.

use std::time::Duration;

use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, Purpose};
use allotment_core::access::DENY_NODE_PORTS;
use k8s_openapi::api::admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use k8s_openapi::api::core::v1::{ConfigMap, Event, Namespace, ServiceAccount};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::existing::{SHARED, apply_example, count_access_objects, grant_access, kubernetes, request_cluster};
use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, code, create, create_namespace, embedded_only, impersonate,
    retry_forbidden, wait_for, wait_for_deletion,
};
use crate::requests::is_ready;

const POLICY_NAME: &str = "allotment-prefixes";

/// Requests the shared cluster with `prefix`, and returns a client that can manage namespaces.
async fn tenant(admin: &Client, name: &str, prefix: &str) -> Client {
    request_cluster(admin, name, json!({"purposes": [SHARED], "prefix": prefix})).await;
    wait_for(&Api::<ClusterRequest>::namespaced(admin.clone(), "team"), name, is_ready).await;
    connect(admin, name, name).await
}

/// Requests access, and returns its client once the imported cluster's authorizer has the new roles.
async fn connect(admin: &Client, name: &str, request: &str) -> Client {
    let caller = client_from(&grant_access(admin, name, request, permissions()).await).await;
    let namespaces = Api::<Namespace>::all(caller.clone());
    retry_forbidden(|| namespaces.get_opt("none")).await;
    caller
}

fn permissions() -> Value {
    json!([{"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get", "create", "delete"]}]}])
}

/// Dry-runs the creation of a namespace and returns the status code.
async fn try_create(caller: &Client, name: &str) -> u16 {
    let namespace: Namespace = serde_json::from_value(json!({"metadata": {"name": name}})).expect("a namespace");
    let dry = PostParams { dry_run: true, ..PostParams::default() };
    code(Api::<Namespace>::all(caller.clone()).create(&dry, &namespace).await)
}

/// Asserts that the caller can create only namespaces with `prefix`.
async fn assert_confined(caller: &Client, prefix: &str, when: &str) {
    for (name, expect) in [(format!("{prefix}a"), 200), ("bar".to_owned(), 403), ("other-a".to_owned(), 403)] {
        assert_eq!(try_create(caller, &name).await, expect, "{when}: creating {name} with prefix {prefix}");
    }
}

async fn wait_for_code(caller: &Client, name: &str, expect: u16, when: &str) {
    let started = tokio::time::Instant::now();
    loop {
        let got = try_create(caller, name).await;
        if got == expect {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "{when}: creating {name} returned {got}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn modified_or_deleted_policy_is_restored() {
    embedded_only!("the imported cluster is a kube-apiserver in both modes");
    let env = TestEnv::new();
    let (server, kubernetes) = tokio::join!(Server::start(&env), kubernetes(&env));
    let admin = client(&env.kubeconfig()).await;
    let admin_kubeconfig = std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig");
    let target = client_from(&admin_kubeconfig).await;
    create_namespace(&admin, "team").await;
    apply_example(&admin, &admin_kubeconfig).await;
    let unset = Patch::Merge(json!({"metadata": {"annotations": {DENY_NODE_PORTS: null}}}));
    Api::<Purpose>::all(admin.clone())
        .patch(SHARED, &PatchParams::default(), &unset)
        .await
        .expect("the Purpose exists");
    let first = tenant(&admin, "one", "one-").await;
    assert_confined(&first, "one-", "at first").await;

    // A watch restores the policy and its binding long before the periodic resync.
    let policies = Api::<ValidatingAdmissionPolicy>::all(target.clone());
    let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(target.clone());
    let denies_node_ports = async || {
        json!(policies.get(POLICY_NAME).await.expect("the object exists")).to_string().contains("no node ports")
    };
    assert!(denies_node_ports().await, "a new platform denies them by default");
    let started = tokio::time::Instant::now();
    policies.delete(POLICY_NAME, &DeleteParams::default()).await.expect("the write succeeds");
    wait_for(&policies, POLICY_NAME, |_| true).await;
    bindings.delete(POLICY_NAME, &DeleteParams::default()).await.expect("the write succeeds");
    wait_for(&bindings, POLICY_NAME, |_| true).await;
    let is_weakened = |policy: &ValidatingAdmissionPolicy| {
        let variables = policy.spec.iter().flat_map(|spec| spec.variables.iter().flatten());
        variables
            .into_iter()
            .any(|variable| variable.name.starts_with("accounts") && variable.expression.contains("'any'"))
    };
    let mut edited = policies.get(POLICY_NAME).await.expect("the object exists");
    let spec = edited.spec.as_mut().expect("a spec");
    for variable in spec.variables.iter_mut().flatten().filter(|variable| variable.name.starts_with("accounts")) {
        variable.expression = variable.expression.replace("'one-'", "'any'");
    }
    assert!(is_weakened(&edited));
    // An update could conflict with the controller manager, which writes the policy's status.
    let weaken = Patch::Merge(json!({"spec": edited.spec}));
    policies.patch(POLICY_NAME, &PatchParams::default(), &weaken).await.expect("the write succeeds");
    wait_for(&policies, POLICY_NAME, |found| !is_weakened(found)).await;
    assert!(started.elapsed() < Duration::from_secs(20), "it took {:?}", started.elapsed());
    wait_for_code(&first, "bar", 403, "after the repair").await;
    let upgraded = Patch::Merge(json!({"data": {"strictDefaults": "false"}}));
    let markers = Api::<ConfigMap>::namespaced(admin.clone(), "allot-system");
    markers.patch("landscape-made", &PatchParams::default(), &upgraded).await.expect("the marker exists");
    let second = tenant(&admin, "two", "two-").await;
    assert!(denies_node_ports().await, "the record of an earlier release's defaults has no effect");
    assert_confined(&first, "one-", "after a manual edit").await;
    assert_confined(&second, "two-", "after a manual edit").await;

    // Delete the policy while the platform is down, and wait until enforcement stops.
    server.kill();
    policies.delete(POLICY_NAME, &DeleteParams::default()).await.expect("the write succeeds");
    bindings.delete(POLICY_NAME, &DeleteParams::default()).await.expect("the write succeeds");
    wait_for_code(&first, "bar", 200, "without the policy").await;
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let third = tenant(&admin, "three", "three-").await;
    for (caller, prefix) in [(&first, "one-"), (&second, "two-"), (&third, "three-")] {
        assert_confined(caller, prefix, "after the restart").await;
    }

    // Release the cluster and import it again. No state from the first import may interfere.
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    let grant = Api::<ClusterRequestGrant>::namespaced(admin.clone(), "team").get("one").await.expect("a Grant");
    let clusters = Api::<Cluster>::namespaced(admin.clone(), &grant.spec.cluster_ref.namespace);
    // Releasing removes the policy, so it must also remove the tenants' ClusterRoleBindings.
    create_namespace(&target, "one-stays").await;
    let role_bindings = Api::<ClusterRoleBinding>::all(target.clone());
    for (name, account) in [("one-robot", "one-stays"), ("robot", "kube-system")] {
        let binding = json!({"metadata": {"name": name, "finalizers": ["example.com/stay"]},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"kind": "ServiceAccount", "name": "robot", "namespace": account}]});
        create(&role_bindings, binding).await;
    }
    let robot = impersonate(&admin_kubeconfig, "system:serviceaccount:one-stays:robot").await;
    wait_for_code(&robot, "one-x", 200, "with the new binding").await;
    assert_eq!(
        (try_create(&robot, "one-x").await, try_create(&robot, "bar").await),
        (200, 403),
        "the prefix applies while the policy exists"
    );
    for name in ["one", "two", "three"] {
        requests.delete(name, &DeleteParams::default()).await.expect("delete succeeds");
        wait_for_deletion(&requests, name).await;
    }
    clusters.delete(&grant.spec.cluster_ref.name, &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&clusters, &grant.spec.cluster_ref.name).await;
    wait_for_deletion(&role_bindings, "one-robot").await;
    wait_for_code(&robot, "one-x", 403, "after release").await;
    wait_for_code(&robot, "bar", 403, "after release").await;
    role_bindings.get("robot").await.expect("other bindings are preserved");
    let events = Api::<Event>::namespaced(admin.clone(), &grant.spec.cluster_ref.namespace);
    let messages =
        events.list(&ListParams::default()).await.expect("Events").items.into_iter().filter_map(|event| event.message);
    let messages: Vec<_> = messages.filter(|message| message.contains("one-robot")).collect();
    assert!(messages.iter().any(|message| message.contains("one-stays")), "{messages:?}");
    let namespaces = Api::<Namespace>::all(target.clone());
    namespaces.delete("one-stays", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&namespaces, "one-stays").await;
    wait_for_deletion(&policies, POLICY_NAME).await;
    wait_for_deletion(&bindings, POLICY_NAME).await;
    wait_for_deletion(&Api::<Namespace>::all(target.clone()), "allot-access").await;
    let again = tenant(&admin, "again", "one-").await;
    assert_confined(&again, "one-", "after the second import").await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn second_platform_cannot_import_the_same_cluster() {
    embedded_only!("the imported cluster is a kube-apiserver in both modes");
    let (env, other) = (TestEnv::new(), TestEnv::new());
    let (_server, _other_server, kubernetes) =
        tokio::join!(Server::start(&env), Server::start(&other), kubernetes(&env));
    let (admin, other_admin) = (client(&env.kubeconfig()).await, client(&other.kubeconfig()).await);
    let admin_kubeconfig = std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig");
    let target = client_from(&admin_kubeconfig).await;
    for admin in [&admin, &other_admin] {
        create_namespace(admin, "team").await;
    }
    apply_example(&admin, &admin_kubeconfig).await;
    let first = tenant(&admin, "one", "one-").await;
    apply_example(&other_admin, &admin_kubeconfig).await;
    request_cluster(&other_admin, "unrelated", json!({"purposes": [SHARED], "prefix": "one-"})).await;
    let other_requests = Api::<ClusterRequest>::namespaced(other_admin.clone(), "team");
    let request = wait_for(&other_requests, "unrelated", |found: &ClusterRequest| {
        found.status.as_ref().is_some_and(|status| !status.conditions.is_empty())
    })
    .await;
    assert!(!is_ready(&request), "the cluster belongs to the first platform: {request:?}");
    let policies = Api::<ValidatingAdmissionPolicy>::all(target.clone());
    let before = policies.get(POLICY_NAME).await.expect("the object exists").metadata.resource_version;
    let second = tenant(&admin, "two", "two-").await;
    assert_confined(&first, "one-", "with a second platform").await;
    assert_confined(&second, "two-", "with a second platform").await;
    assert_ne!(policies.get(POLICY_NAME).await.expect("the object exists").metadata.resource_version, before);
    assert!(!is_ready(&other_requests.get("unrelated").await.expect("the object exists")));
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn preexisting_names_block_a_prefix() {
    embedded_only!("the imported cluster is a kube-apiserver in both modes");
    let env = TestEnv::new();
    let (_server, kubernetes) = tokio::join!(Server::start(&env), kubernetes(&env));
    let admin = client(&env.kubeconfig()).await;
    let admin_kubeconfig = std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig");
    let target = client_from(&admin_kubeconfig).await;
    create_namespace(&admin, "team").await;
    create_namespace(&target, "cert-manager").await;
    create(&Api::<ServiceAccount>::namespaced(target.clone(), "cert-manager"), json!({"metadata": {"name": "it"}}))
        .await;
    create(&Api::<ConfigMap>::namespaced(target.clone(), "cert-manager"), json!({"metadata": {"name": "m"}})).await;
    let all = json!({"metadata": {"name": "it"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "it", "namespace": "cert-manager"}]});
    create(&Api::<ClusterRoleBinding>::all(target.clone()), all).await;
    apply_example(&admin, &admin_kubeconfig).await;

    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    request_cluster(&admin, "one", json!({"purposes": [SHARED], "prefix": "cert-"})).await;
    wait_for(&requests, "one", is_ready).await;
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let rules = json!([{"namespace": "cert-manager",
        "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}]);
    let access_request = |name: &str| {
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
            "metadata": {"name": name}, "spec": {"requestRef": {"name": "one"}, "permissions": rules}})
    };
    create(&access, access_request("one")).await;
    let rejected = wait_for(&access, "one", |found: &AccessRequest| {
        found.status.as_ref().is_some_and(|status| status.reason == "PrefixTaken")
    })
    .await;
    let message = rejected.status.expect("a status").message;
    assert!(message.contains("kind Namespace") && message.contains("ClusterRequest with another prefix"), "{message}");
    assert_eq!(count_access_objects(&target).await, 0, "no access objects may be created");

    // Another tenant's access activates the policy. Preexisting ServiceAccounts stay unrestricted.
    let other = tenant(&admin, "other", "foo-").await;
    assert_confined(&other, "foo-", "with a conflicting prefix").await;
    let cert_manager = impersonate(&admin_kubeconfig, "system:serviceaccount:cert-manager:it").await;
    assert_eq!(try_create(&cert_manager, "anything").await, 200, "the ServiceAccount belongs to no tenant");

    // A new request gets a different prefix, and access.
    requests.delete("one", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "one").await;
    access.delete("one", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, "one").await;
    request_cluster(&admin, "one", json!({"purposes": [SHARED], "prefix": "cert-"})).await;
    wait_for(&requests, "one", is_ready).await;
    let grant = Api::<ClusterRequestGrant>::namespaced(admin.clone(), "team").get("one").await.expect("a Grant");
    assert_ne!(grant.spec.prefix, "cert-");
    let again = connect(&admin, "again", "one").await;
    assert_confined(&again, &grant.spec.prefix, "with the new prefix").await;
    assert!(is_granted(&access.get("again").await.expect("the object exists")));

    // The preexisting ServiceAccount can still modify its namespace, and the tenant cannot.
    let label = Patch::Merge(json!({"metadata": {"labels": {"a": "b"}}}));
    let namespaces = Api::<Namespace>::all(cert_manager);
    assert_eq!(code(namespaces.patch("cert-manager", &PatchParams::default(), &label).await), 200);
    assert_eq!(code(Api::<Namespace>::all(again).delete("cert-manager", &DeleteParams::default()).await), 403);
}
