//! The set-up of docs/tasks/provide-clusters-to-openmcp.md, under the stand-in for openmcp-operator.

use allotment_fields::Fields as _;
use allotment_testkit::openmcp::{
    self, ControlPlane, Controller, Resource, SYSTEM_NAMESPACE, connect_over_network, route_access,
};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::harness::{Server, TestEnv, client, client_from, embedded_only, eventually, kube_apiserver_in_soak};
use crate::openmcp::{read, wait_for_code};

const PAGE: &str = include_str!("../../../../docs/tasks/provide-clusters-to-openmcp.md");
const OPERATOR_CONFIG: &str = include_str!("../../../../examples/openmcp/operator-config.yaml");
const ONBOARDING_ACCESS: &str = include_str!("../../../../examples/openmcp/onboarding-access.yaml");
const CONTROL_PLANE: &str = include_str!("../../../../examples/openmcp/control-plane.yaml");

/// A platform with the page's set-up, and a running ControlPlane controller.
struct Landscape {
    admin: Client,
    controller: Controller,
    _server: Server,
}

impl Landscape {
    async fn start(env: &TestEnv) -> Landscape {
        let flags = openmcp::mapping_flags();
        let server = Server::start_with(env, &Vec::from_iter(flags.iter().map(String::as_str))).await;
        let admin = client(&env.kubeconfig()).await;
        openmcp::install(&admin).await.expect("the set-up applies");
        Controller::init(&admin, &connect_over_network).await.expect("the onboarding cluster is prepared");
        let controller = Controller::start(&admin, &connect_over_network).await.expect("the controller starts");
        Landscape { admin, controller, _server: server }
    }

    async fn create(&self, namespace: &str, name: &str) -> ControlPlane {
        let key = ControlPlane::new(namespace, name);
        let token = |role: &str| json!({"name": role, "roleRefs": [{"kind": "ClusterRole", "name": role}]});
        self.controller.create(&key, json!([token("admin"), token("view")])).await.expect("a ControlPlane");
        key
    }

    async fn connect(&self, key: &ControlPlane, token: &str) -> Client {
        client_from(&self.controller.kubeconfig(key, token).await.expect("a copy of the kubeconfig")).await
    }

    /// Reconciles a ControlPlane until it reports `text`.
    async fn wait_for_obstacle(&self, key: &ControlPlane, text: &str) {
        eventually(async || {
            let obstacle = self.controller.reconcile(key).await.expect("a reconcile").unwrap_or_default();
            if obstacle.contains(text) { Ok(()) } else { Err(obstacle) }
        })
        .await;
    }

    /// Hands an AccessRequest to the provider, and waits for a phase.
    async fn route(&self, namespace: &str, name: &str, phase: &str) -> Value {
        route_access(&self.admin, namespace, name).await.expect("the request is routed");
        eventually(async || {
            let access = Resource::openmcp(&self.admin, "AccessRequest", namespace).get(name).await.expect("a read");
            if access.text("status.phase") == phase { Ok(access) } else { Err(access) }
        })
        .await
    }

    /// Follows the page's steps to a kubeconfig for the onboarding cluster.
    async fn connect_to_onboarding(&self) -> Client {
        openmcp::apply(&self.admin, ONBOARDING_ACCESS).await.expect("the example applies");
        self.route(SYSTEM_NAMESPACE, "onboarding-admin", "Granted").await;
        let secrets = Api::<Secret>::namespaced(self.admin.clone(), SYSTEM_NAMESPACE);
        let data = secrets.get("onboarding-admin.kubeconfig").await.expect("a Secret").data.unwrap_or_default();
        client_from(str::from_utf8(&data["kubeconfig"].0).expect("text")).await
    }

    async fn count_native_requests(&self, namespace: &str) -> usize {
        let requests = Resource::new(&self.admin, "cluster.openmcp.cloud/v1alpha1", "ClusterRequest", namespace);
        requests.list().await.expect("a list").len()
    }
}

#[test]
fn page_shows_the_tested_settings() {
    embedded_only!("it starts no platform");
    assert!(PAGE.contains(OPERATOR_CONFIG), "the page must show examples/openmcp/operator-config.yaml");
    for flag in openmcp::mapping_flags() {
        let (name, value) = flag.split_once('=').expect("a value");
        assert!(PAGE.contains(&format!("{name} '{value}'")), "the page lacks {flag}");
    }
}

#[tokio::test]
async fn teams_get_separate_control_planes_and_delete_them() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let landscape = Landscape::start(&env).await;
    let controller = &landscape.controller;
    let onboarding = landscape.connect_to_onboarding().await;
    openmcp::apply(&onboarding, CONTROL_PLANE).await.expect("the example applies");
    let shop = ControlPlane::new("team-a", "shop");
    let namesake = landscape.create("team-b", "shop").await;
    controller.settle(&[shop.clone(), namesake.clone()]).await.expect("both become ready");
    for tenant in ["openmcp-onboarding", "openmcp-team-a", "openmcp-team-b"] {
        assert_eq!(landscape.count_native_requests(tenant).await, 1, "{tenant}");
    }

    // The example binds a ClusterRole that its team creates afterwards.
    let owner = landscape.connect(&shop, "admin").await;
    let deployer = landscape.connect(&shop, "deployer").await;
    assert_eq!(read(&deployer).await, 403);
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}]);
    let roles = Resource::new(&owner, "rbac.authorization.k8s.io/v1", "ClusterRole", "");
    roles.create(json!({"metadata": {"name": "deployer"}, "rules": rules})).await.expect("a ClusterRole");
    wait_for_code(&deployer, 200).await;

    // Neither another team's cluster nor the onboarding cluster is within a team's reach.
    let namespace = namesake.platform_namespace();
    let requests = Resource::openmcp(&landscape.admin, "AccessRequest", &namespace);
    let token = json!({"roleRefs": [{"kind": "ClusterRole", "name": "view"}]});
    for target in [
        json!({"name": "shop", "namespace": shop.platform_namespace()}),
        json!({"name": "managedcontrolplane--onboarding", "namespace": SYSTEM_NAMESPACE}),
    ] {
        let name = target.text("name");
        let access = json!({"metadata": {"name": name}, "spec": {"requestRef": target, "token": token}});
        requests.create(access).await.expect("an AccessRequest");
        let denied = landscape.route(&namespace, name, "Denied").await;
        assert!(denied["status"].to_string().contains("AccessPolicy"), "{denied}");
    }
    let stranger = landscape.create("team-c", "shop").await;
    landscape.wait_for_obstacle(&stranger, "NamespaceNotMapped").await;

    for key in [&shop, &stranger] {
        controller.control_planes(&key.namespace).delete(&key.name).await.expect("a deletion");
    }
    controller.settle(&[shop, stranger]).await.expect("both are deleted");
    assert_eq!(read(&owner).await, 401);
    assert_eq!(landscape.count_native_requests("openmcp-team-a").await, 0);
    assert_eq!(read(&landscape.connect(&namesake, "view").await).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): creates 200 clusters"]
async fn team_holds_200_control_planes_and_blocks_no_other() {
    let env = TestEnv::new();
    let landscape = Landscape::start(&env).await;
    let controller = &landscape.controller;
    let mut keys = Vec::new();
    for index in 0..200 {
        keys.push(landscape.create("team-a", &format!("shop-{index}")).await);
    }
    controller.settle(&keys).await.expect("all become ready");
    for key in &keys {
        assert_eq!(read(&landscape.connect(key, "view").await).await, 200, "{key}");
    }

    let surplus = landscape.create("team-a", "surplus").await;
    landscape.wait_for_obstacle(&surplus, "limit of 200 requests").await;
    let neighbor = landscape.create("team-b", "shop").await;
    controller.settle(&[neighbor]).await.expect("another team has its own limit");

    // A deletion makes room without any further step.
    controller.control_planes("team-a").delete(&keys[0].name).await.expect("a deletion");
    controller.settle(&[keys[0].clone(), surplus]).await.expect("the waiting ControlPlane becomes ready");
}
