//! Webhooks that run in the cluster's Pods.

use allotment_machinery::json;
use allotment_machinery::json::Value;

use super::{CLUSTER, CORE, Cluster, SPDY, assert_fails};
use crate::admission::server::WebhookServer;

async fn configure(cluster: &Cluster, client_config: Value) {
    let rule = json!({"operations": ["CONNECT"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods/exec"]});
    let webhook = json!({"name": "hook.example.com", "clientConfig": client_config, "rules": [rule],
        "sideEffects": "None", "admissionReviewVersions": ["v1"]});
    let path = format!("{CLUSTER}/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations");
    cluster.fixture.delete(&path).await;
    cluster.fixture.create(&path, json!({"metadata": {"name": "c"}, "webhooks": [webhook]})).await;
}

#[tokio::test]
async fn service_is_called_through_the_host_and_other_targets_keep_the_address_checks() {
    let (cluster, webhook) = (Cluster::start().await, WebhookServer::start(|_, _| json!({"allowed": true})).await);
    let uid = cluster.pod("web", true).await;
    cluster.host.listen("web", 8443, ([127, 0, 0, 1], webhook.port).into());
    let create_service = async |name: &str, spec: Value| {
        cluster.fixture.create(&format!("{CORE}/services"), json!({"metadata": {"name": name}, "spec": spec})).await;
        let service = json!({"namespace": "default", "name": name});
        configure(&cluster, json!({"service": service, "caBundle": (webhook.ca_bundle.as_str())})).await;
    };
    let selecting = json!({"selector": {"app": "web"}, "ports": [{"port": 443, "targetPort": "https"}]});
    create_service("hooks", selecting.clone()).await;
    let exec = format!("{CORE}/pods/web/exec?command=ls&stdout=true");
    for _ in 0..2 {
        cluster.tunnel("POST", &exec, SPDY).await;
    }
    assert_eq!(*cluster.host.dialed.lock().expect("not poisoned"), [(uid, 8443)], "the connection is reused");
    let review = webhook.take_requests().remove(0);
    let fields = ["operation", "subResource", "options", "object"].map(|it| review.get(it).cloned().expect("a field"));
    let object = json!({"apiVersion": "v1", "kind": "PodExecOptions", "stdout": true, "command": ["ls"]});
    assert_eq!(fields, ["CONNECT".into(), "exec".into(), Value::Null, object]);

    let fails = async |message: &str| assert_fails(cluster.send("POST", &exec, SPDY, "").await, 500, message).await;
    create_service("misnamed", selecting).await;
    fails("tls: invalid peer certificate").await;
    create_service("manual", json!({"ports": [{"port": 443}]})).await;
    fails("it has no selector").await;
    create_service("external", json!({"type": "ExternalName", "externalName": "localhost"})).await;
    fails("is a loopback address").await;
    configure(&cluster, webhook.client_config("/")).await;
    fails("is a loopback address").await;
}
