//! The warnings and views for settings that a runtime ignores.

use allotment_api::controlplanes::names::{API_VERSION, PROVIDER_GROUP, RUNTIME};
use serde_json::{Value, json};

use super::commands::allot;
use super::lifecycle::{create_example, use_example};
use crate::commands::{patch_for_warnings, post_for_warnings};
use crate::harness::{Server, TestEnv, client, kube_apiserver_in_soak};

const REPLICAS: &str = "the logical runtime does not apply spec.replicas: it runs one instance";

#[tokio::test]
async fn logical_control_plane_claims_no_etcd_and_warns_about_ignored_settings() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--controlplane-runtime", "logical"]).await;
    let admin = client(&env.kubeconfig()).await;
    create_example(&admin, "default", |_| {}).await;
    use_example(&admin, "default").await;

    let (base, three) = (format!("/apis/{API_VERSION}/namespaces/default"), json!({"replicas": 3}));
    let scaled = patch_for_warnings(&admin, &format!("{base}/nestedetcds/demo"), &json!({"spec": three})).await;
    assert_eq!(scaled, [REPLICAS]);
    allot(&env, "tree", 0, &["NestedEtcd default/demo built-in\n"]);
    let text = allot(&env, "explain controlplane demo", 0, &["version    built-in\n  replicas   1 (requested: 3)\n"]);
    assert!(!text.contains("probes"), "{text}");

    let create = async |kind: &str, query: &str, metadata: Value, spec: &Value| {
        let object = json!({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec});
        post_for_warnings(&admin, &format!("{base}/{}s{query}", kind.to_lowercase()), &object).await
    };
    let references = json!({"etcd": {"name": "before"}, "apiserver": {"name": "after"}});
    assert_eq!(create("NestedEtcd", "", json!({"name": "before"}), &three).await, [""; 0]);
    let in_pods = json!({"name": "plane", "annotations": {RUNTIME: "kubernetes"}});
    assert_eq!(create("NestedControlPlane", "?dryRun=All", in_pods, &references).await, [""; 0]);
    let adopting = create("NestedControlPlane", "", json!({"name": "plane"}), &references).await;
    assert_eq!(adopting, [format!("NestedEtcd before: {REPLICAS}")]);
    assert_eq!(create("NestedAPIServer", "", json!({"name": "after"}), &three).await, [REPLICAS]);

    let config = format!("/apis/{PROVIDER_GROUP}/v1alpha1/providerconfigs/nested?dryRun=All");
    let patch = json!({"spec": {"runtime": "process", "etcd": three, "apiserver": three}});
    let expected = "the process runtime does not apply spec.apiserver.replicas: one machine runs one kube-apiserver";
    assert_eq!(patch_for_warnings(&admin, &config, &patch).await, [expected]);
}
