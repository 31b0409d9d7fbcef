//! API groups that the tenants of a shared cluster own. Logical clusters and kube-apiserver must enforce the same rules.

mod webhook_server;
mod webhooks;

use allotment_api::names::{API_VERSION, TENANT};
use allotment_core::api_groups::DELETE_CRD;
use allotment_core::requests::DELETE_RELEASED;
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use crate::existing::{SHARED, apply_example, grant_access, kubernetes};
use crate::garden::Verb::{Create, Delete, Get, List, Merge};
use crate::garden::{User, manifest};
use crate::harness::{
    Server, TestEnv, client, client_from, create_namespace, embedded_only, eventually, impersonate,
    kube_apiserver_in_soak,
};

const GROUP: &str = "own.example.com";
const OWNED: &str = "APIGroupsOwned";

/// A platform on which `jane` can edit the namespace `team`.
struct Fixture {
    admin: User,
    jane: User,
    purpose: &'static str,
}

fn object(api_version: &str, kind: &str, key: &str, spec: Value) -> Value {
    let mut object = manifest(kind, key, spec);
    object["apiVersion"] = json!(api_version);
    object
}

fn crd(kind: &str, group: &str, scope: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let spec = json!({"group": group, "scope": scope, "names": {"plural": plural, "kind": kind},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]});
    object("apiextensions.k8s.io/v1", "CustomResourceDefinition", &format!("{plural}.{group}"), spec)
}

fn custom(kind: &str, key: &str) -> Value {
    object(&format!("{GROUP}/v1"), kind, key, json!({}))
}

fn label(key: &str, value: &Value) -> crate::garden::Verb {
    Merge(json!({"metadata": {"labels": {key: value}}}))
}

fn crd_rule() -> Value {
    json!({"apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"],
        "verbs": ["get", "create", "patch", "delete"]})
}

fn group_rule() -> Value {
    json!({"apiGroups": [GROUP], "resources": ["*"], "verbs": ["*"]})
}

impl Fixture {
    async fn new(env: &TestEnv, purpose: &'static str) -> Self {
        let admin = User(client(&env.kubeconfig()).await);
        create_namespace(&admin.0, "team").await;
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": {"name": "jane", "namespace": "team"}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
            "subjects": [{"kind": "User", "name": "jane"}]});
        admin.can(Create, &binding).await;
        let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig");
        Fixture { admin, jane: User(impersonate(&kubeconfig, "jane").await), purpose }
    }

    fn request(&self, name: &str, groups: &[&str]) -> Value {
        let spec = json!({"purposes": [self.purpose], "prefix": format!("{name}-"), "apiGroups": groups});
        object(API_VERSION, "ClusterRequest", &format!("team/{name}"), spec)
    }

    async fn permit(&self, groups: Value) {
        let patch = Merge(json!({"spec": {"tenantAPIGroups": groups, "maxClusters": 1}}));
        self.admin.can(patch, &object(API_VERSION, "Purpose", self.purpose, json!({}))).await;
    }

    async fn access(&self, user: &User, name: &str, request: &str, permissions: Value) -> User {
        User(client_from(&grant_access(&user.0, name, request, permissions).await).await)
    }

    async fn wait_for_status(&self, object: &Value, reason: &str, text: &str) {
        let has_text = |it: &Value| it["status"]["message"].as_str().is_some_and(|message| message.contains(text));
        self.jane.wait_for(object, |it| it["status"]["reason"] == reason && has_text(it)).await;
    }

    /// Creates an owner of [`GROUP`] with two CRDs, and a neighbor that has all permissions and objects of both.
    async fn populate(&self) -> (User, User) {
        self.permit(json!([{"group": "*.example.com"}])).await;
        self.admin.can(Create, &self.request("bar", &[])).await;
        let everything = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
        let permissions = json!([{"rules": everything}, {"namespace": "bar-a", "rules": everything}]);
        let neighbor = self.access(&self.admin, "bar", "bar", permissions).await;
        self.jane.can(Create, &self.request("foo", &[GROUP])).await;
        let permissions = json!([{"rules": [crd_rule()]}, {"namespace": "foo-a", "rules": [group_rule()]}]);
        let owner = self.access(&self.jane, "foo", "foo", permissions).await;
        for (kind, scope, key) in [("Widget", "Namespaced", "bar-a/w"), ("Gadget", "Cluster", "bar-g")] {
            owner.can(Create, &crd(kind, GROUP, scope)).await;
            owner.wait_for_reason(&crd(kind, GROUP, scope), "Established", "InitialNamesAccepted").await;
            eventually(async || neighbor.send(&Create, &custom(kind, key)).await).await;
        }
        owner.can(Create, &custom("Widget", "foo-a/w")).await;
        (owner, neighbor)
    }

    /// Checks each rule for writes. Only the policy stands between the neighbor and any object.
    async fn check_rules(&self, owner: &User, neighbor: &User) {
        let (widgets, mark) = (crd("Widget", GROUP, "Namespaced"), || label("a", &json!("b")));
        let namespaced = |kind: &str, group: &str| crd(kind, group, "Namespaced");
        let webhook = |strategy: &str, webhook: Value| {
            Merge(json!({"spec": {"conversion": {"strategy": strategy, "webhook": webhook}}}))
        };
        let config = json!({"conversionReviewVersions": ["v1"], "clientConfig": {"service": {"namespace": "foo-a", "name": "c"}}});
        let reference = json!({"apiVersion": "v1", "kind": "Namespace", "name": "foo-a", "uid": "1"});
        neighbor.can(Create, &namespaced("Bar-Thing", "used.example.com")).await;
        for (user, verb, object, text) in [
            (neighbor, Create, namespaced("Thing", GROUP), "only the owner of an API group"),
            (neighbor, Create, namespaced("Bar-Thing", GROUP), "only the owner of an API group"),
            (neighbor, mark(), widgets.clone(), "have to begin with"),
            (neighbor, Delete, widgets.clone(), "have to begin with"),
            (owner, Create, namespaced("Thing", "other.example.com"), "can create CRDs only in those"),
            (owner, Create, namespaced("Foo-Thing", "other.example.com"), "can create CRDs only in those"),
            (owner, Create, namespaced("Bar-Thing", GROUP), "have to begin with"),
            (owner, mark(), namespaced("Bar-Thing", "used.example.com"), "have to begin with"),
            (owner, webhook("Webhook", config.clone()), widgets.clone(), "set allNamespaces"),
            (owner, Merge(json!({"metadata": {"ownerReferences": [reference]}})), widgets.clone(), "garbage collector"),
            (owner, Delete, widgets.clone(), "other tenants"),
            (owner, Delete, crd("Gadget", GROUP, "Cluster"), "other tenants"),
            (owner, Get, custom("Widget", "bar-a/w"), "cannot get resource"),
        ] {
            user.cannot(verb, &object, &[text]).await;
        }

        self.jane.cannot(Create, &self.request("rbac", &["rbac.authorization.k8s.io"]), &["spec.apiGroups[0]"]).await;
        let rival = self.jane.can(Create, &self.request("rival", &[GROUP])).await;
        self.wait_for_status(&rival, "APIGroupTaken", "another tenant").await;
        self.jane.can(Delete, &rival).await;
        let late = self.jane.can(Create, &self.request("late", &["used.example.com"])).await;
        self.jane.wait_for_reason(&late, OWNED, "APIGroupInUse").await;

        let spec = json!({"requestRef": {"name": "foo"}, "permissions": [{"rules": [group_rule()]}]});
        let wide = self.jane.can(Create, &object(API_VERSION, "AccessRequest", "team/wide", spec)).await;
        self.wait_for_status(&wide, "ExceedsCeiling", "set allNamespaces").await;
        self.permit(json!([{"group": "*.example.com", "allNamespaces": true}])).await;
        self.wait_for_status(&wide, "Success", "").await;
        let controller = self.access(&self.jane, "controller", "foo", json!([{"rules": [group_rule()]}])).await;
        assert_eq!(controller.can(List, &custom("Widget", "all")).await.list("").len(), 2);
        controller.can(mark(), &custom("Gadget", "bar-g")).await;
        controller.cannot(Create, &custom("Gadget", "bar-h"), &["have to begin with"]).await;
        owner.can(webhook("Webhook", config), &widgets).await;
        owner.can(webhook("None", Value::Null), &widgets).await;
        self.permit(json!([{"group": "*.example.com"}])).await;
        self.wait_for_status(&wide, "ExceedsCeiling", "set allNamespaces").await;
    }
}

#[tokio::test]
async fn logical_cluster_confines_the_owner_of_a_group_and_its_neighbors() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let fixture = Fixture::new(&env, "onboarding").await;
    let (owner, neighbor) = fixture.populate().await;
    fixture.check_rules(&owner, &neighbor).await;

    // The owner's own objects do not block a deletion.
    let widgets = crd("Widget", GROUP, "Namespaced");
    neighbor.can(Delete, &custom("Widget", "bar-a/w")).await;
    owner.can(Delete, &widgets).await;
    neighbor.wait_for(&widgets, Value::is_null).await;

    let large = |index: usize| {
        let mut large = crd(&format!("Large{index}x"), GROUP, "Namespaced");
        large["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["description"] = json!("x".repeat(1_200_000));
        large
    };
    for index in 0..13 {
        owner.can(Create, &large(index)).await;
    }
    owner.cannot(Create, &large(13), &["16 MiB in total"]).await;
}

#[tokio::test]
async fn onboarding_opens_other_tenants_objects_only_to_the_groups_of_before_an_upgrade() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let fixture = Fixture::new(&env, "onboarding").await;
    fixture.admin.can(Create, &fixture.request("bar", &[])).await;
    fixture.access(&fixture.admin, "bar", "bar", json!([])).await;
    fixture.jane.can(Create, &fixture.request("foo", &[GROUP])).await;
    let spec = json!({"requestRef": {"name": "foo"}, "permissions": [{"rules": [group_rule()]}]});
    fixture.access(&fixture.jane, "foo", "foo", json!([{"namespace": "foo-a", "rules": [group_rule()]}])).await;
    let wide = object(API_VERSION, "AccessRequest", "team/wide", spec);
    fixture.jane.can(Create, &wide).await;
    fixture.wait_for_status(&wide, "ExceedsCeiling", "set allNamespaces").await;

    // This is the state that release 0.5 leaves.
    fixture.permit(json!([{"group": "*", "allNamespaces": true}])).await;
    let marker = json!({"apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "landscape-made", "namespace": "allot-system"}});
    fixture.admin.can(Merge(json!({"data": {"migration": null}})), &marker).await;
    server.interrupt().await;

    let _server = Server::start(&env).await;
    let narrowed = json!([{"group": "*"}, {"group": GROUP, "allNamespaces": true}]);
    let purpose = object(API_VERSION, "Purpose", "onboarding", json!({}));
    let admin = User(client(&env.kubeconfig()).await);
    admin.wait_for(&purpose, |it| it["spec"]["tenantAPIGroups"] == narrowed).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn kube_apiserver_confines_the_owner_of_a_group_and_its_neighbors() {
    embedded_only!("the imported cluster is a kube-apiserver in both modes");
    let env = TestEnv::new();
    let (_server, kubernetes) = tokio::join!(Server::start(&env), kubernetes(&env));
    let fixture = Fixture::new(&env, SHARED).await;
    apply_example(&fixture.admin.0, &std::fs::read_to_string(kubernetes.kubeconfig()).expect("a kubeconfig")).await;
    let (owner, neighbor) = fixture.populate().await;
    fixture.check_rules(&owner, &neighbor).await;

    let (widgets, gadgets) = (crd("Widget", GROUP, "Namespaced"), crd("Gadget", GROUP, "Cluster"));
    neighbor.can(Delete, &custom("Widget", "bar-a/w")).await;
    for crd in [&widgets, &gadgets] {
        owner.can(label(DELETE_CRD, &json!("true")), crd).await;
    }
    neighbor.wait_for(&widgets, Value::is_null).await;
    neighbor.wait_for(&gadgets, is_blocked).await;
    neighbor.can(Get, &custom("Gadget", "bar-g")).await;
}

fn is_blocked(crd: &Value) -> bool {
    crd["metadata"]["annotations"]["allotment.dev/deletion-blocked"].as_str().is_some_and(|it| it.contains("1 found"))
}

#[tokio::test]
async fn group_of_a_deleted_owner_keeps_its_data_until_an_operator_hands_it_over() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let fixture = Fixture::new(&env, "onboarding").await;
    let (owner, neighbor) = fixture.populate().await;
    let (widgets, gadgets) = (crd("Widget", GROUP, "Namespaced"), crd("Gadget", GROUP, "Cluster"));
    let prefixed = owner.can(Create, &crd("Foo-Thing", GROUP, "Namespaced")).await;
    eventually(async || neighbor.send(&Create, &custom("Foo-Thing", "bar-a/t")).await).await;
    neighbor.can(Delete, &custom("Gadget", "bar-g")).await;

    // The team asks to delete all that it has released. Only the CRD without the neighbor's objects is deleted.
    let mut successor = fixture.request("next", &[GROUP]);
    successor["metadata"]["annotations"] = json!({DELETE_RELEASED: "true"});
    let successor = fixture.jane.can(Create, &successor).await;
    fixture.jane.can(Delete, &fixture.request("foo", &[])).await;
    neighbor.wait_for(&gadgets, Value::is_null).await;
    for (crd, object) in [(&widgets, custom("Widget", "bar-a/w")), (&prefixed, custom("Foo-Thing", "bar-a/t"))] {
        neighbor.wait_for(crd, is_blocked).await;
        neighbor.can(Get, &object).await;
    }
    fixture.wait_for_status(&successor, "APIGroupTaken", "former tenant").await;
    neighbor.cannot(Create, &crd("Bar-Thing", GROUP, "Namespaced"), &["only the owner of an API group"]).await;

    let cluster = fixture.admin.can(Get, &fixture.request("bar", &[])).await["status"]["clusterRef"].take();
    let key = format!("{}/operator", cluster["namespace"].as_str().expect("a namespace"));
    let spec = json!({"clusterRef": cluster, "permissions": [{"rules": [crd_rule()]}]});
    let access = fixture.admin.can(Create, &object(API_VERSION, "AccessRequest", &key, spec)).await;
    fixture.admin.wait_for_reason(&access, "Ready", "Success").await;
    let secrets = kube::Api::namespaced(fixture.admin.0.clone(), cluster["namespace"].as_str().expect("a namespace"));
    let secret = secrets.get("operator-kubeconfig").await.expect("the Secret exists");
    let operator = User(client_from(&crate::agent::fixture::secret_text(&secret, "kubeconfig")).await);
    for crd in [&widgets, &prefixed] {
        operator.can(label(TENANT, &successor["metadata"]["uid"]), crd).await;
    }
    fixture.jane.wait_for_reason(&successor, OWNED, "Owned").await;
    let next = fixture.access(&fixture.jane, "next", "next", json!([{"rules": [crd_rule()]}])).await;
    next.can(label("a", &json!("b")), &widgets).await;
    neighbor.can(Get, &custom("Widget", "bar-a/w")).await;
    neighbor.can(Get, &custom("Foo-Thing", "bar-a/t")).await;
}
