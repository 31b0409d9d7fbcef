//! Manifests that server-side apply alone would merge into invalid objects.

use serde_json::{Value, json};

use super::fixture::{Cluster, column, manifest, payload, typed_crd, workload};
use crate::harness::{Server, TestEnv, embedded_only};

const APPS: &str = "/apis/apps/v1/namespaces/default";

#[tokio::test]
async fn repairs_objects_on_a_logical_cluster() {
    embedded_only!("the audit log test runs the same steps on kube-apiserver");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    repair_objects(&Cluster::logical(&env, &[]).await).await;
}

pub(super) async fn repair_objects(cluster: &Cluster<'_>) {
    changes_strategies(cluster).await;
    restores_replaced_fields_and_keeps_added_ones(cluster).await;
    handles_nulls_and_alternatives_in_custom_resources(cluster).await;
}

fn release(cluster: &Cluster<'_>, manifests: &[Value]) -> String {
    payload(cluster.env, "1.0.0", &Vec::from_iter(manifests.iter().map(|it| ("10_a", it.clone()))))
}

#[track_caller]
fn apply(cluster: &Cluster<'_>, release: &str) {
    cluster.run(&["apply", release, "--no-wait"]);
    assert_eq!(cluster.run(&["apply", release, "--no-wait"])["written"], 0);
}

async fn changes_strategies(cluster: &Cluster<'_>) {
    let cases = [
        ("Deployment", "strategy", "Recreate"),
        ("StatefulSet", "updateStrategy", "OnDelete"),
        ("DaemonSet", "updateStrategy", "OnDelete"),
    ];
    let before = cases.map(|(kind, ..)| workload(kind, "ledger", json!({"minReadySeconds": 1}), json!({})));
    let after = cases.map(|(kind, field, name)| workload(kind, "ledger", json!({field: {"type": name}}), json!({})));
    let (before, after) = (release(cluster, &before), release(cluster, &after));
    apply(cluster, &before);
    assert_eq!(
        column(&cluster.run(&["apply", &after, "--dry-run"])["items"][0]["fields"], "path"),
        ["spec.minReadySeconds", "spec.strategy.rollingUpdate", "spec.strategy.type"]
    );
    assert_eq!(cluster.get(&format!("{APPS}/deployments/ledger")).await["metadata"]["generation"], 1);
    for (release, is_rollback) in [(after, false), (before, true)] {
        apply(cluster, &release);
        for (kind, field, name) in cases {
            let live = cluster.get(&format!("{APPS}/{}s/ledger", kind.to_lowercase())).await;
            assert_eq!(live["spec"][field]["type"], if is_rollback { "RollingUpdate" } else { name }, "{kind}");
        }
    }
}

async fn restores_replaced_fields_and_keeps_added_ones(cluster: &Cluster<'_>) {
    let container = json!({
        "env": [{"name": "SCOPE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}],
        "livenessProbe": {"httpGet": {"port": 80}},
        "ports": [{"name": "web", "containerPort": 80}],
    });
    let spec = json!({"template": {"spec": {"volumes": [{"name": "data", "configMap": {"name": "data"}}]}}});
    let mut agent = workload("Deployment", "agent", spec, container);
    let (valid, path) = (release(cluster, &[agent.clone()]), format!("{APPS}/deployments/agent"));
    apply(cluster, &valid);
    let mut expected = cluster.get(&path).await["spec"].take();
    expected["replicas"] = json!(3);
    let variables = expected["template"]["spec"]["containers"][0]["env"].as_array_mut().expect("a list");
    variables.push(json!({"name": "ADDED", "value": "1"}));
    for (pointer, replacement) in [
        ("/containers/0/env/0", json!({"name": "SCOPE", "value": "test"})),
        ("/containers/0/livenessProbe", json!({"exec": {"command": ["true"]}})),
        ("/containers/0/livenessProbe", json!({"tcpSocket": {"port": 80}})),
        ("/containers/0/ports/0/containerPort", json!(81)),
        ("/volumes/0", json!({"name": "data", "emptyDir": {}})),
    ] {
        let mut edited = expected.clone();
        *edited["template"]["spec"].pointer_mut(pointer).expect(pointer) = replacement;
        cluster.send("PATCH", &path, json!({"spec": edited})).await;
        apply(cluster, &valid);
        assert_eq!(cluster.get(&path).await["spec"], expected, "{pointer}");
    }
    agent["spec"]["minReadySeconds"] = json!(-1);
    cluster.fails(&["apply", &release(cluster, &[agent]), "--no-wait"], "spec.minReadySeconds");
    assert_eq!(cluster.get(&path).await["spec"], expected);
}

async fn handles_nulls_and_alternatives_in_custom_resources(cluster: &Cluster<'_>) {
    const RELAY: &str = "/apis/typed.example/v1/relays/main";
    let text = json!({"type": "string"});
    let source = json!({"type": "object", "properties": {"file": text, "url": text},
        "oneOf": [{"required": ["file"]}, {"required": ["url"]}]});
    let fields = json!({"peers": {"type": "array", "items": text}, "note": {"type": "string", "nullable": true},
        "routes": {"type": "array", "items": {"type": "object", "additionalProperties": text}}, "source": source});
    let spec = json!({"peers": null, "note": null, "routes": [{"a.example": null}], "source": {"file": "a"}});
    let relay = manifest("typed.example/v1", "Relay", "main", json!({"spec": spec}));
    let release = release(cluster, &[typed_crd("Relay", json!({"type": "object", "properties": fields})), relay]);
    let expected = json!({"note": null, "routes": [{}], "source": {"file": "a"}});
    apply(cluster, &release);
    assert_eq!(cluster.get(RELAY).await["spec"], expected);
    cluster.send("PATCH", RELAY, json!({"spec": {"source": {"file": null, "url": "b"}}})).await;
    apply(cluster, &release);
    assert_eq!(cluster.get(RELAY).await["spec"], expected);
}
