//! Budgets, drains, pull Secrets and Service variables.

use allotment_api::reasons::HostCondition;

use super::*;
use crate::translate::environment::SERVICE_VARIABLES;
use crate::translate::pod::drains::OVERDUE;
use crate::translate::tests::parse;

const BUDGET: Kind = Kind::PodDisruptionBudget;
const DELAY: Duration = Duration::from_secs(100);

/// Returns a fixture whose host has budgets and pull Secrets. `v-quiet` plays the platform's API.
async fn fixture() -> Fixture {
    let mut fixture = Fixture::without_clusters(1 << 30, "9").await;
    let (old, mut connection) = (&fixture.syncer.leader, Connection::clone(&fixture.syncer.connection));
    connection.settings.features = vec![HostCondition::DisruptionBudgets];
    connection.settings.max_drain_delay = DELAY;
    connection.settings.image_pull_secrets = vec!["registry".into(), "kubeconfig".into()];
    let (replica, tenants, env) = (old.replica.clone(), old.tenants.clone(), old.env.clone());
    let (platform, id) = (fixture.api("v-quiet").client, replica.platform.clone());
    let transfers = Transfers::new(Volumes::new(replica.clone(), platform.clone()), Default::default());
    let leader = Leader { replica, platform, tenants, env, transfers, controllers: OnceLock::new() };
    fixture.syncer = Arc::new(Syncer::new(Arc::new(leader), "other", Arc::new(connection), wiring()));
    let tasks = Tasks::default();
    fixture.syncer.tasks().into_iter().for_each(|task| tasks.spawn(task));
    let (tenant, namespace) = (Tenant::logical("v-busy"), namespace("v-busy"));
    fixture.syncer.add(&VirtualCluster { tenant, platform: id, host: "other".into(), namespace, ..cluster() });
    fixture
}

async fn create(fixture: &Fixture, id: &str, kind: Kind, object: &str) -> Object {
    fixture.api(id).create(kind, parse(object)).await.unwrap()
}

async fn patch(fixture: &Fixture, id: &str, path: &str, patch: &str) {
    fixture.api(id).send(Method::PATCH, path, Some(parse(patch))).await.unwrap();
}

/// Returns the copy of a source once the syncer has settled.
async fn copy(fixture: &Fixture, kind: Kind, source_namespace: &str, name: &str) -> Option<Object> {
    sleep(Duration::from_secs(5)).await;
    let name = Source::new(kind, source_namespace, name).copy_name();
    fixture.api("host").get(kind, &namespace("v-busy"), &name).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn tenant_cannot_extend_the_delay_of_a_drain() {
    let fixture = fixture().await;
    create(&fixture, "host", Kind::Node, "metadata: {name: one}").await;
    fixture.create_pod("v-busy", "first", 0).await;
    let pod = copy(&fixture, Kind::Pod, "default", "first").await.unwrap();
    let binding =
        parse(&format!("{{apiVersion: v1, kind: Binding, metadata: {{name: {}}}, target: {{name: one}}}}", pod.name()));
    let path = format!("{}/binding", Kind::Pod.path(pod.namespace(), pod.name()));
    fixture.api("host").send(Method::POST, &path, Some(binding)).await.unwrap();
    let budget = "{metadata: {name: all, namespace: default}, spec: {minAvailable: 1, selector: {}}}";
    let first = create(&fixture, "v-busy", BUDGET, budget).await;
    assert_eq!(copy(&fixture, BUDGET, "default", "all").await.unwrap().int("spec.minAvailable"), Some(1));
    let is_overdue = async || copy(&fixture, Kind::Pod, "default", "first").await.unwrap().label(OVERDUE).is_some();

    patch(&fixture, "host", &Kind::Node.path("", "one"), "spec: {unschedulable: true}").await;
    sleep(DELAY / 2).await;
    assert!(!is_overdue().await);
    fixture.api("v-busy").delete(BUDGET, &first, None).await.unwrap();
    assert_eq!(copy(&fixture, BUDGET, "default", "all").await, None);
    create(&fixture, "v-busy", BUDGET, budget).await;
    sleep(DELAY / 2).await;
    assert!(is_overdue().await);
    let events = fixture.api("v-busy").send(Method::GET, &Kind::Event.path("default", ""), None).await.unwrap();
    assert!(events.list("items").iter().any(|event| event.text("reason") == "DrainDelayExceeded"));

    patch(&fixture, "host", &Kind::Node.path("", "one"), "spec: {unschedulable: false}").await;
    assert!(!is_overdue().await);
}

#[tokio::test(start_paused = true)]
async fn only_listed_pull_secrets_reach_the_host_and_follow_their_source() {
    let fixture = fixture().await;
    create(&fixture, "v-quiet", Kind::Namespace, "metadata: {name: allot-planes}").await;
    let pull = "kubernetes.io/dockerconfigjson";
    for (name, type_) in [("registry", pull), ("unlisted", pull), ("kubeconfig", "Opaque")] {
        let metadata = format!("metadata: {{name: {name}, namespace: allot-planes}}");
        create(
            &fixture,
            "v-quiet",
            Kind::Secret,
            &format!("{{{metadata}, type: {type_}, data: {{.dockerconfigjson: e30=}}}}"),
        )
        .await;
    }
    fixture.create_pod("v-busy", "first", 0).await;
    let secret = copy(&fixture, Kind::Secret, "", "registry").await.unwrap();
    let pod = copy(&fixture, Kind::Pod, "default", "first").await.unwrap();
    assert_eq!((pod.list("spec.imagePullSecrets")[0].text("name"), secret.text("type")), (secret.name(), pull));
    for name in ["unlisted", "kubeconfig"] {
        assert_eq!(copy(&fixture, Kind::Secret, "", name).await, None, "{name}");
    }
    patch(&fixture, "v-quiet", &Kind::Secret.path("allot-planes", "registry"), "data: {.dockerconfigjson: eyB9}").await;
    sleep(Duration::from_secs(600)).await;
    assert_eq!(
        copy(&fixture, Kind::Secret, "", "registry").await.unwrap().entry("data", ".dockerconfigjson"),
        Some("eyB9")
    );
}

#[tokio::test(start_paused = true)]
async fn service_variables_follow_the_services_and_end_with_their_last_pod() {
    let fixture = fixture().await;
    let spec = "spec: {containers: [{name: main, image: app, envFrom: [{configMapRef: {name: later}}]}]}";
    create(&fixture, "v-busy", Kind::Pod, &format!("{{metadata: {{name: first, namespace: default}}, {spec}}}")).await;
    let variables = async || copy(&fixture, Kind::ConfigMap, "default", SERVICE_VARIABLES).await;
    assert!(!variables().await.unwrap().has("data.WEB_SERVICE_PORT"));
    create(
        &fixture,
        "v-busy",
        Kind::Service,
        "{metadata: {name: web, namespace: default}, spec: {ports: [{port: 80}]}}",
    )
    .await;
    assert_eq!(variables().await.unwrap().text("data.WEB_SERVICE_PORT"), "80");
    fixture.delete_pod("first").await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(variables().await, None);
}
