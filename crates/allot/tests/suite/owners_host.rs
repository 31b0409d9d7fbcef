//! An owner's host with a simulated node: its freedoms, and how access for another person ends them.

mod mounts;
mod node_ports;

use allotment_api::hosts::{Freedom, GROUP, HostConfig, OwnerSettings, STOP_PODS};
use allotment_api::requests::{AccessPolicy, AccessRequest, ClusterRequest};
use allotment_core::nodes::MACHINE_ADDRESS;
use allotment_testkit::simulated_node::SimulatedNode;
use k8s_openapi::api::core::v1::{Event, Node, Pod, ResourceQuota, Service};
use k8s_openapi::api::networking::v1::{Ingress, NetworkPolicy};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use crate::harness::{
    client, client_from, code, create, create_namespace, eventually, impersonate, kube_apiserver_in_soak,
    retry_forbidden, wait_for,
};
use crate::teams::Fixture;

/// The label of the Pods of the host's ingress controller.
const CONTROLLER: &str = "ingress-controller";

/// A platform whose host `lab` serves only its owner.
struct Laptop {
    platform: Fixture,
    admin: Client,
    host: Client,
    hosts: Api<HostConfig>,
    _node: SimulatedNode,
}

impl Laptop {
    async fn new() -> Self {
        let platform = Fixture::new().await;
        let admin = client(&platform.env.kubeconfig()).await;
        platform.operate("create cluster lab --static --write-kubeconfig lab", "Created");
        let host = client(&platform.env.path().join("lab")).await;
        let node = SimulatedNode::start(host.clone()).await;
        create_namespace(&host, "ingress").await;
        let controller = json!({"selector": {"app": CONTROLLER}, "ports": [{"port": 80}]});
        let services = Api::<Service>::namespaced(host.clone(), "ingress");
        create(&services, json!({"metadata": {"name": "controller"}, "spec": controller})).await;
        let request = Api::<ClusterRequest>::default_namespaced(admin.clone()).get("lab").await;
        let cluster = request.expect("a request").status.and_then(|it| it.cluster_ref).expect("a Cluster");
        let [port] = allotment_testkit::ports::unused().expect("a port");
        // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
        let line = format!(
            "create host lab --cluster {}/{} --platform-address 192.0.2.1:{port} --domain localhost --ingress-class \
             public --ingress-namespace ingress --owner-only",
            cluster.namespace.expect("a namespace"),
            cluster.name
        );
        platform.operate(&line, "the host serves only the machine's owner, with every freedom");
        Laptop { platform, hosts: Api::all(admin.clone()), admin, host, _node: node }
    }

    async fn create_cluster(&self, name: &str) -> Client {
        let line = format!("create cluster {name} --pods --static --write-kubeconfig -");
        client_from(&self.platform.operate(&line, "Created")).await
    }

    /// Returns the host names of the Ingresses on the host.
    async fn published(&self) -> Vec<Value> {
        let all = Api::<Ingress>::all(self.host.clone()).list(&ListParams::default()).await.expect("a list");
        let own = all.iter().filter(|it| it.metadata.namespace.as_ref().is_some_and(|it| !it.contains("probe")));
        own.map(|ingress| json!(ingress.spec)["rules"][0]["host"].clone()).collect()
    }

    /// Returns the limits of the only cluster that has a namespace on the host, once it has one.
    async fn quota(&self) -> Value {
        eventually(async || {
            let all = Api::<ResourceQuota>::all(self.host.clone()).list(&ListParams::default()).await?;
            let mut quotas = all.iter().map(|quota| json!(quota));
            let own = quotas.find(|it| it["metadata"]["namespace"].as_str().is_some_and(|it| !it.contains("probe")));
            own.map(|quota| quota["spec"]["hard"].clone()).ok_or_else(|| anyhow::anyhow!("the host has no quota"))
        })
        .await
    }

    /// Returns the egress rules of the only cluster that has a namespace on the host, once it has some.
    async fn egress(&self) -> String {
        eventually(async || {
            let all = Api::<NetworkPolicy>::all(self.host.clone()).list(&ListParams::default()).await?;
            let own = all.iter().filter(|it| it.metadata.namespace.as_ref().is_some_and(|it| !it.contains("probe")));
            let rules: Vec<Value> = own.map(|policy| json!(policy.spec)["egress"].clone()).collect();
            anyhow::ensure!(!rules.is_empty(), "the host has no NetworkPolicy");
            anyhow::Ok(json!(rules).to_string())
        })
        .await
    }

    async fn wait_for_freedoms(&self, reason: &str) {
        let has_reason = |host: &HostConfig| {
            let mut conditions = host.status.iter().flat_map(|status| &status.conditions);
            conditions.any(|it| it.reason == reason && it.observed_generation == host.metadata.generation)
        };
        wait_for(&self.hosts, "lab", has_reason).await;
    }
}

async fn create_ingress(cluster: &Client, host: &str) {
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let rule = json!({"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}});
    let ingresses = Api::<Ingress>::default_namespaced(cluster.clone());
    create(&ingresses, json!({"metadata": {"name": "web"}, "spec": {"rules": [rule]}})).await;
}

async fn wait_for_event(client: &Client, text: &str) {
    eventually(async || {
        let events = Api::<Event>::all(client.clone()).list(&ListParams::default()).await?;
        let messages: Vec<String> = events.into_iter().filter_map(|event| event.message).collect();
        anyhow::ensure!(messages.iter().any(|message| message.contains(text)), "{messages:?}");
        anyhow::Ok(())
    })
    .await;
}

/// Returns the message with which a cluster rejects a Pod.
async fn reject_pod(cluster: &Client, spec: Value) -> String {
    let pod: Pod = serde_json::from_value(json!({"metadata": {"name": "app"}, "spec": spec})).expect("a Pod");
    let created = Api::default_namespaced(cluster.clone()).create(&PostParams::default(), &pod).await;
    created.expect_err("the Pod is rejected").to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_works_as_in_kind_until_a_colleague_gets_access() {
    kube_apiserver_in_soak!();
    let laptop = Laptop::new().await;
    let platform = &laptop.platform;
    let dev = laptop.create_cluster("dev").await;
    create_ingress(&dev, "chart-example.local").await;
    platform.operate_until("get clusters", 0, "http://chart-example.local").await;
    assert_eq!(laptop.quota().await.get("services"), None);
    let egress = laptop.egress().await;
    assert!(egress.contains(&MACHINE_ADDRESS.to_string()) && egress.contains(CONTROLLER), "{egress}");
    let blog = laptop.create_cluster("blog").await;
    create_ingress(&blog, "chart-example.local").await;
    wait_for_event(&blog, "because cluster default/dev holds it").await;

    let container = json!({"name": "main", "image": "app", "ports": [{"containerPort": 80, "hostPort": 80}]});
    let pod = reject_pod(&dev, json!({"hostNetwork": true, "containers": [container]})).await;
    let nodes = Api::<Node>::all(dev.clone());
    wait_for(&nodes, "simulated", |_| true).await;
    let label = Patch::Merge(json!({"metadata": {"labels": {"a": "b"}}}));
    let node = nodes.patch("simulated", &PatchParams::default(), &label).await.expect_err("a rejection").to_string();
    for message in [pod, node] {
        assert!(
            message.contains("--nodes 1") && !message.contains("tenant") && !message.contains("administrator"),
            "{message}"
        );
    }

    // A token for the owner's own pipeline is no other person.
    let access = Api::<AccessRequest>::default_namespaced(laptop.admin.clone());
    create(&access, json!({"metadata": {"name": "dev-ci"}, "spec": {"requestRef": {"name": "dev"}}})).await;
    wait_for(&access, "dev-ci", |it| it.status.as_ref().is_some_and(|status| status.reason == "Success")).await;
    platform.operate("get hosts", "OwnerOnly");
    platform.operate("explain cluster dev", "serves only the machine's owner");

    platform.operate("share cluster dev --with bob --keep registry", "any host name: chart-example.local");
    // The command has waited for the access, and the access for the withdrawal.
    assert_eq!(laptop.published().await, Vec::<Value>::new());
    assert_eq!(laptop.quota().await["services"], "50");
    let egress = laptop.egress().await;
    assert!(!egress.contains(&MACHINE_ADDRESS.to_string()) && !egress.contains(CONTROLLER), "{egress}");
    wait_for_event(&dev, "because the host serves tenants").await;
    wait_for_event(&laptop.admin, "because AccessRequest default/dev.bob gives another person access").await;
    platform.operate("get hosts", "serves tenants, with the owner's freedoms registry");

    platform.operate_until("create host lab --owner-only --yes", 1, "AccessRequest default/dev.bob").await;
    platform.operate("share cluster dev --with bob --revoke", "Revoked");
    platform.operate_until("create host lab --owner-only --yes", 0, "with every freedom").await;
    platform.operate_until("get clusters", 0, "http://chart-example.local").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn opening_needs_yes_only_if_a_pod_would_stop_and_names_the_pod_that_delays_it() {
    kube_apiserver_in_soak!();
    let laptop = Laptop::new().await;
    let platform = &laptop.platform;
    let pods = Api::<Pod>::default_namespaced(laptop.create_cluster("dev").await);
    for (name, image) in [("plain", "app"), ("pushed", "localhost:5001/app")] {
        let spec = json!({"containers": [{"name": "main", "image": image}]});
        create(&pods, json!({"metadata": {"name": name}, "spec": spec})).await;
    }
    let copy = eventually(async || {
        let copies = Api::<Pod>::all(laptop.host.clone()).list(&ListParams::default()).await?;
        let copy = copies.into_iter().find(|copy| copy.name_any().starts_with("pushed"));
        copy.ok_or_else(|| anyhow::anyhow!("the host has no copy"))
    })
    .await;

    let listed = "stop the Pods default/pushed in cluster dev (registry); to stop them, add --yes";
    for line in [
        "share cluster dev --with bob",
        "share cluster dev --user bob --keep mounts",
        "invite bob --team shop",
        "team add shop --user bob",
        "create team blog --owner bob",
        "create host lab --owner-only=false",
    ] {
        platform.operate_until(line, 1, listed).await;
    }

    // The console and kubectl get the same protection.
    let policy = json!({"metadata": {"name": "ops"}, "spec": {"from": [{"namespace": "ops"}]}});
    let policy: AccessPolicy = serde_json::from_value(policy).expect("a policy");
    let policies = Api::<AccessPolicy>::default_namespaced(laptop.admin.clone());
    let denial = policies.create(&PostParams::default(), &policy).await.expect_err("a denial").to_string();
    assert!(denial.contains(listed), "{denial}");
    let open = Patch::Merge(json!({"spec": {"owner": {"servesTenants": true}}}));
    assert_eq!(code(laptop.hosts.patch("lab", &PatchParams::default(), &open).await), 422);

    // The annotation accepts the loss. A command without `--yes` does not rely on it.
    let accept = Patch::Merge(json!({"metadata": {"annotations": {STOP_PODS: "true"}}}));
    laptop.hosts.patch("lab", &PatchParams::default(), &accept).await.expect("the host exists");
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    policies.create(&dry_run, &policy).await.expect("the policy is admitted");
    platform.operate_until("share cluster dev --with bob", 1, listed).await;

    // The consent of a command that has failed covers no later write.
    for line in ["invite bob --team missing --yes", "team add missing --user bob --yes"] {
        platform.operate_until(line, 1, "missing").await;
        assert_eq!(code(policies.create(&dry_run, &policy).await), 422, "{line}");
    }

    let owner = laptop.hosts.get("lab").await.expect("the host").spec.owner;
    assert_eq!(owner, Some(OwnerSettings::default()));
    platform.operate("share cluster dev --with bob --keep registry", "Shared");

    // The finalizer stands for a container that outlasts the shortened grace period.
    let on_host = Api::<Pod>::namespaced(laptop.host.clone(), &copy.namespace().expect("a namespace"));
    let hold = Patch::Merge(json!({"metadata": {"finalizers": ["example.com/slow"]}}));
    on_host.patch(&copy.name_any(), &PatchParams::default(), &hold).await.expect("the copy exists");
    platform.operate_until("share cluster dev --with eve --keep none", 1, listed).await;
    platform.operate("share cluster dev --with bob --keep none --yes", "Shared");
    laptop.wait_for_freedoms("Withdrawing").await;
    wait_for(&laptop.hosts, "lab", |host| !host.annotations().contains_key(STOP_PODS)).await;
    platform.operate_until("share cluster dev --with eve --timeout 2s", 1, "Pod default/pushed of Cluster").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn access_named_after_a_person_opens_the_host_without_the_annotation() {
    let laptop = Laptop::new().await;
    laptop.create_cluster("dev").await;
    let rules = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]);
    let spec = json!({"requestRef": {"name": "dev"}, "permissions": [{"rules": rules}]});
    let access = Api::<allotment_api::requests::AccessRequest>::default_namespaced(laptop.admin.clone());

    create(&access, json!({"metadata": {"name": "dev.bob"}, "spec": spec})).await;

    laptop.wait_for_freedoms("ServesTenants").await;
    wait_for_event(&laptop.admin, "because AccessRequest default/dev.bob gives another person access").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sharing_opens_the_host_although_the_access_was_for_a_program() {
    let laptop = Laptop::new().await;
    laptop.create_cluster("dev").await;
    let access = Api::<AccessRequest>::default_namespaced(laptop.admin.clone());
    let metadata = json!({"name": "dev.bob", "annotations": {"allotment.dev/shared-file": "false"}});
    create(&access, json!({"metadata": metadata, "spec": {"requestRef": {"name": "dev"}}})).await;
    wait_for(&access, "dev.bob", |it| it.status.as_ref().is_some_and(|status| status.reason == "Success")).await;
    laptop.platform.operate("get hosts", "OwnerOnly");

    laptop.platform.operate("share cluster dev --with bob --role view", "Shared");

    laptop.wait_for_freedoms("ServesTenants").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manifests_open_the_host_and_only_the_owner_widens_it() {
    let laptop = Laptop::new().await;
    let policies = Api::<AccessPolicy>::default_namespaced(laptop.admin.clone());
    create(&policies, json!({"metadata": {"name": "ops"}, "spec": {"from": [{"namespace": "ops"}]}})).await;
    laptop.wait_for_freedoms("ServesTenants").await;
    wait_for_event(&laptop.admin, "because AccessPolicy default/ops").await;
    policies.delete("ops", &DeleteParams::default()).await.expect("the policy exists");

    let rules = json!([{"apiGroups": [GROUP], "resources": ["providerconfigs"], "verbs": ["get", "patch"]}]);
    let metadata = json!({"name": "hosts"});
    create(&Api::<ClusterRole>::all(laptop.admin.clone()), json!({"metadata": metadata, "rules": rules})).await;
    let binding = json!({"metadata": metadata, "subjects": [{"kind": "User", "name": "carol"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "hosts"}});
    create(&Api::<ClusterRoleBinding>::all(laptop.admin.clone()), binding).await;
    let kubeconfig = std::fs::read_to_string(laptop.platform.env.kubeconfig()).expect("a kubeconfig");
    let as_carol = Api::<HostConfig>::all(impersonate(&kubeconfig, "carol").await);
    retry_forbidden(|| as_carol.get("lab")).await;
    let write = async |api: &Api<HostConfig>, spec: Value| {
        code(api.patch("lab", &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await)
    };
    assert_eq!(write(&as_carol, json!({"owner": {"keep": ["machine"]}})).await, 403);
    assert_eq!(write(&as_carol, json!({"owner": {"servesTenants": false}})).await, 403);
    assert_eq!(write(&laptop.hosts, json!({"owner": {"keep": ["machine"]}})).await, 200);
    assert_eq!(write(&as_carol, json!({"owner": {"keep": null}})).await, 200);
    assert_eq!(write(&as_carol, json!({"owner": null})).await, 422);
    assert_eq!(write(&laptop.hosts, json!({"owner": null})).await, 422);
    assert_eq!(write(&laptop.hosts, json!({"host": {"clusterRef": null, "inCluster": true}})).await, 422);
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_is_refused_every_freedom() {
    kube_apiserver_in_soak!();
    let laptop = Laptop::new().await;
    let jane = laptop.platform.member("jane", "--team shop");
    laptop.platform.operate_until("get hosts", 0, "serves tenants, with none of the owner's freedoms").await;
    let dev = client_from(&jane.can("create cluster dev --pods --static --write-kubeconfig -", "Created")).await;
    let services = Api::<Service>::default_namespaced(dev.clone());
    let service = |name: &str, kind: &str, port: Value| json!({"metadata": {"name": name}, "spec": {"type": kind, "selector": {"app": "a"}, "ports": [port]}});
    create(&services, service("web", "ClusterIP", json!({"port": 80}))).await;
    let container = |image: &str| json!([{"name": "main", "image": image}]);

    for freedom in Freedom::ALL {
        match freedom {
            Freedom::HostNames => {
                create_ingress(&dev, "app.localhost").await;
                wait_for_event(&dev, "app.localhost is not published").await;
                assert_eq!(laptop.published().await, Vec::<Value>::new());
            }
            Freedom::NodePorts => {
                let fixed = service("fixed", "NodePort", json!({"port": 80, "nodePort": 30080}));
                let fixed: Service = serde_json::from_value(fixed).expect("a Service");
                assert_eq!(code(services.create(&PostParams::default(), &fixed).await), 422);
            }
            Freedom::Machine => assert!(!laptop.egress().await.contains(&MACHINE_ADDRESS.to_string())),
            Freedom::Mounts => {
                let volumes = json!([{"name": "src", "hostPath": {"path": "/src"}}]);
                let message = reject_pod(&dev, json!({"containers": container("app"), "volumes": volumes})).await;
                assert!(message.contains("hostPath"), "{message}");
                jane.cannot("create cluster mounted --pods --mount .:/src", "use-local-nodes");
            }
            Freedom::Registry => {
                let message = reject_pod(&dev, json!({"containers": container("localhost:5001/app")})).await;
                assert!(message.contains("local registry"), "{message}");
            }
            Freedom::NoQuota => assert_eq!(laptop.quota().await["pods"], "50"),
            Freedom::PublishedNames => assert!(!laptop.egress().await.contains(CONTROLLER)),
        }
    }
}
