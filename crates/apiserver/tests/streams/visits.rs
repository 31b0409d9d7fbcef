//! Writes to a cluster that sleeps until a visit.

use std::sync::atomic::Ordering;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;

use super::from_pods::enter;
use super::{CLUSTER, CORE, Cluster, soon};
use crate::admission::server::WebhookServer;

const JSON: &[(&str, &str)] = &[("content-type", "application/json")];
const DEPLOYMENTS: &str = "/clusters/virtual/apis/apps/v1/namespaces/default/deployments";

/// Returns a sleeping cluster with a webhook that fails open, and whose Pod `hook` is not ready.
async fn asleep(configurations: &str, resources: &[&str]) -> (Cluster, WebhookServer) {
    let cluster = Cluster::start().await;
    let server = WebhookServer::start(|_, _| json!({"allowed": true})).await;
    cluster.pod("hook", false).await;
    cluster.host.listen("hook", 8443, ([127, 0, 0, 1], server.port).into());
    let spec = json!({"selector": {"app": "web"}, "ports": [{"port": 443, "targetPort": "https"}]});
    cluster.fixture.create(&format!("{CORE}/services"), json!({"metadata": {"name": "hooks"}, "spec": spec})).await;

    let resources: Vec<Value> = resources.iter().map(|&resource| resource.into()).collect();
    let rule = json!({"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": resources});
    let service = json!({"namespace": "default", "name": "hooks"});
    let webhook = json!({"name": "hook.example.com", "rules": [rule], "failurePolicy": "Ignore",
        "clientConfig": {"service": service, "caBundle": (server.ca_bundle.as_str())},
        "sideEffects": "None", "admissionReviewVersions": ["v1"]});
    let path = format!("{CLUSTER}/apis/admissionregistration.k8s.io/v1/{configurations}");
    cluster.fixture.create(&path, json!({"metadata": {"name": "c"}, "webhooks": [webhook]})).await;
    cluster.host.awaits_visit.store(true, Ordering::SeqCst);
    (cluster, server)
}

fn is_asleep(cluster: &Cluster) -> bool {
    cluster.host.awaits_visit.load(Ordering::SeqCst)
}

/// Makes the webhook's Pod ready once the cluster has woken.
async fn start_webhook(cluster: &Cluster) {
    soon(cluster.host.woken.notified()).await;
    let status = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    assert_eq!(cluster.fixture.patch(&format!("{CORE}/pods/hook/status"), &status).await.code, 200);
}

async fn create(cluster: &Cluster, path: &str) {
    let response = cluster.send("POST", &format!("{CORE}/{path}"), JSON, r#"{"metadata": {"name": "a"}}"#).await;
    assert_eq!(response.status(), 201, "{path}");
}

async fn create_deployment(cluster: &Cluster) {
    let pod = json!({"containers": [{"name": "app", "image": "app"}]});
    let template = json!({"metadata": {"labels": {"app": "shop"}}, "spec": pod});
    let spec = json!({"selector": {"matchLabels": {"app": "shop"}}, "template": template});
    cluster.fixture.create(DEPLOYMENTS, json!({"metadata": {"name": "shop"}, "spec": spec})).await;
}

async fn wait_for_deployment(cluster: &Cluster, reason: &str) {
    let has_reason = |deployment: &Value| {
        let conditions = deployment.list("status.conditions");
        deployment.int("status.replicas") == Some(1)
            && conditions.iter().any(|it| it.text("reason").starts_with(reason))
    };
    cluster.fixture.wait_for(&format!("{DEPLOYMENTS}/shop"), |response| has_reason(&response.body)).await;
}

#[tokio::test]
async fn write_wakes_the_cluster_only_for_a_webhook_and_waits_for_it() {
    for configurations in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"] {
        let (cluster, server) = asleep(configurations, &["configmaps"]).await;
        create(&cluster, "secrets").await;
        create(&cluster, "configmaps?dryRun=All").await;
        assert!(is_asleep(&cluster), "{configurations}");

        tokio::join!(biased; create(&cluster, "configmaps"), start_webhook(&cluster));
        assert_eq!(server.take_requests().len(), 1, "{configurations}");
    }
}

/// Creates a managed account that may do everything, and returns its `Authorization` header.
async fn grant(cluster: &Cluster, name: &str, wakes: &str) -> String {
    let accounts = format!("{CORE}/serviceaccounts");
    let metadata = json!({"name": name, "annotations": {"allotment.dev/access-wakes": wakes}});
    cluster.fixture.create(&accounts, json!({"metadata": metadata})).await;

    let binding = json!({"metadata": {"name": name}, "roleRef": {"kind": "ClusterRole", "name": "alice"},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": name}]});
    cluster.fixture.create(&format!("{CLUSTER}/apis/rbac.authorization.k8s.io/v1/clusterrolebindings"), binding).await;

    let token = cluster.fixture.create(&format!("{accounts}/{name}/token"), json!({"spec": {}})).await;
    format!("Bearer {}", token.text("status.token"))
}

async fn create_as(cluster: &Cluster, authorization: &str, path: &str, name: &str) {
    let headers = [JSON[0], ("authorization", authorization)];
    let body = json!({"metadata": {"name": name}}).to_string();
    let response = cluster.send_anonymous("POST", &format!("{CORE}/{path}"), &headers, &body).await;
    assert_eq!(response.status(), 201, "{name}");
}

#[tokio::test]
async fn write_wakes_the_cluster_if_its_access_says_so() {
    let mut cluster = Cluster::start().await;
    cluster.fixture.server.set_managed_accounts("default", "access-");
    let argo = grant(&cluster, "access-argo", "true").await;
    let ci = grant(&cluster, "access-ci", "").await;
    cluster.host.awaits_visit.store(true, Ordering::SeqCst);

    create_as(&cluster, &ci, "configmaps", "other-access").await;
    create_as(&cluster, &argo, "configmaps?dryRun=All", "dry-run").await;
    assert!(is_asleep(&cluster));
    create_as(&cluster, &argo, "configmaps", "sync").await;
    assert!(!is_asleep(&cluster));

    cluster.host.awaits_visit.store(true, Ordering::SeqCst);
    let _listener = enter(&mut cluster).await;
    create_as(&cluster, &argo, "configmaps", "from-pod").await;
    assert!(is_asleep(&cluster));
}

#[tokio::test]
async fn new_pod_of_a_controller_wakes_the_cluster_for_its_injector() {
    let (cluster, server) = asleep("mutatingwebhookconfigurations", &["pods"]).await;
    create_deployment(&cluster).await;
    start_webhook(&cluster).await;
    wait_for_deployment(&cluster, "MinimumReplicas").await;
    assert_eq!(server.take_requests().len(), 1);
}

#[tokio::test]
async fn other_writes_of_controllers_wake_nothing_and_the_deadline_resumes_after_a_wake() {
    let (cluster, _server) = asleep("mutatingwebhookconfigurations", &["replicasets", "events"]).await;
    create_deployment(&cluster).await;
    wait_for_deployment(&cluster, "ClusterAsleep").await;
    assert!(is_asleep(&cluster));

    // The Pod that changes in this wake is not the Deployment's.
    cluster.host.awaits_visit.store(false, Ordering::SeqCst);
    cluster.pod("other", false).await;
    wait_for_deployment(&cluster, "DeploymentResumed").await;
}
